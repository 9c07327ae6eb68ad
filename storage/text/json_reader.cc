#include "storage/text/json_reader.h"

#include <algorithm>
#include <map>
#include <sstream>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "nlohmann/json.hpp"
#include "storage/text/text_file.h"

namespace repotxn::storage {
namespace {

using Json = nlohmann::ordered_json;

// Returns the size of the comment or space that starts `text`, or 0.
size_t JsonFillerBytes(absl::string_view text) {
  if (absl::StartsWith(text, "#") || absl::StartsWith(text, "//")) {
    return std::min(text.find('\n'), text.size());
  }
  if (absl::StartsWith(text, "/*")) {
    const size_t end = text.find("*/", 2);
    return end == absl::string_view::npos ? 0 : end + 2;
  }
  return LeadingSpaceBytes(text);
}

// Lowercases literals, and overwrites with spaces what JSON does not allow. Every byte keeps its
// line and column, so that errors point to the right place.
void MakeStrictJson(std::string& text, bool allow_trailing_commas) {
  size_t comma = std::string::npos;  // The last token, if it is a comma that follows a value.
  char previous = '[';
  for (size_t i = 0; i < text.size();) {
    if (const size_t filler = JsonFillerBytes(absl::string_view(text).substr(i)); filler > 0) {
      for (const size_t end = i + filler; i < end; ++i) {
        if (text[i] != '\n') text[i] = ' ';
      }
      continue;
    }
    const char c = text[i] = absl::ascii_tolower(static_cast<unsigned char>(text[i]));
    if (c == '/') return;  // The parser stops here, so the rest need not be searched again.
    if (allow_trailing_commas && (c == '}' || c == ']') && comma != std::string::npos) {
      text[comma] = ' ';
    }
    comma = c == ',' && !absl::StrContains("[{,:", previous) ? i : std::string::npos;
    previous = c;
    ++i;
    if (c != '"') continue;
    while (i < text.size() && text[i] != '"') i += text[i] == '\\' ? 2U : 1U;
    ++i;
  }
}

// Extracts the cause from the library's message. The part that quotes the input is left out, since
// it has no bound and may hold a password.
std::string JsonSyntaxCause(absl::string_view what, const std::string& last_token) {
  const size_t dash = what.find(" - ");
  if (dash == absl::string_view::npos) return "number out of range";
  what.remove_prefix(dash + 3);
  constexpr absl::string_view kQuote = "; last read: '";
  const size_t quote = what.find(kQuote);
  if (quote == absl::string_view::npos) return std::string(what);
  const size_t quote_end = std::min(quote + kQuote.size() + last_token.size() + 1, what.size());
  return absl::StrCat(what.substr(0, quote), what.substr(quote_end));
}

// Builds a value, and stops the parser at the first fault. The library's own builder searches an
// object for each new field, and copies all its values whenever it grows.
class JsonBuilder final : public Json::json_sax_t {
 public:
  JsonBuilder(const std::string& text, const JsonReadOptions& options)
      : text_(text), options_(options), stream_(text), open_(1) {}

  std::optional<JsonFault> Build(Json* value) {
    if (!Json::sax_parse(stream_, this)) return std::move(fault_);
    *value = std::move(open_.front().values.front());
    return std::nullopt;
  }

  bool null() override { return AddScalar(nullptr); }
  bool boolean(bool value) override { return AddScalar(value); }
  bool number_integer(number_integer_t value) override { return AddScalar(value); }
  bool number_unsigned(number_unsigned_t value) override { return AddScalar(value); }
  bool number_float(number_float_t value, const string_t&) override { return AddScalar(value); }
  bool string(string_t& value) override { return AddScalar(value); }
  bool binary(binary_t&) override { return Fail(Kind::kSyntax, "unexpected binary value"); }
  bool start_object(size_t) override { return Enter(); }
  bool start_array(size_t) override { return Enter(); }
  bool end_array() override { return Leave(std::move(open_.back().values)); }

  bool end_object() override {
    Container& container = open_.back();
    Json::object_t object;
    object.reserve(container.keys.size());
    for (size_t i = 0; i < container.keys.size(); ++i) {
      object.emplace_back(std::move(container.keys[i]), std::move(container.values[i]));
    }
    return Leave(std::move(object));
  }

  bool key(string_t& name) override {
    Container& container = open_.back();
    const auto [first, is_new] = container.key_lines.emplace(
        options_.ignore_name_case ? absl::AsciiStrToLower(name) : name, CurrentLine());
    if (!is_new) {
      fault_ = {Kind::kDuplicateField, "duplicate field", CurrentLine(), 0, name, first->second};
      return false;
    }
    if (options_.lines != nullptr) options_.lines->push_back(first->second);
    container.keys.push_back(name);
    if (container.keys.size() <= kJsonObjectFieldsMax) return true;
    return Fail(Kind::kLimit, absl::StrCat("an object has too many fields; expected at most ",
                                           kJsonObjectFieldsMax));
  }

  // `position` counts from 1.
  bool parse_error(size_t position, const std::string& last_token,
                   const Json::exception& error) override {
    const absl::string_view before = text_.substr(0, std::max<size_t>(position, 1) - 1);
    fault_.cause = absl::StartsWith(text_.substr(before.size()), "/*")
                       ? "invalid comment; missing closing '*/'"
                       : JsonSyntaxCause(error.what(), last_token);
    fault_.line = 1 + static_cast<int>(std::count(before.begin(), before.end(), '\n'));
    const size_t line_end = before.rfind('\n');
    fault_.column =
        line_end == absl::string_view::npos ? before.size() + 1 : before.size() - line_end;
    return false;
  }

 private:
  using Kind = JsonFault::Kind;

  struct Container {
    Json::array_t values;
    std::vector<std::string> keys;  // Of an object; one for each value.
    std::map<std::string, int> key_lines;
  };

  // The line of the last byte that the parser has read.
  int CurrentLine() {
    const auto position =
        static_cast<size_t>(stream_.rdbuf()->pubseekoff(0, std::ios_base::cur, std::ios_base::in));
    for (; counted_ + 1 < std::min(position, text_.size()); ++counted_) {
      if (text_[counted_] == '\n') ++line_;
    }
    return line_;
  }

  // key() has already noted the line of a field.
  void NoteValueLine() {
    if (options_.lines != nullptr && open_.back().keys.empty()) {
      options_.lines->push_back(CurrentLine());
    }
  }

  bool AddScalar(Json value) {
    NoteValueLine();
    open_.back().values.push_back(std::move(value));
    return true;
  }

  bool Enter() {
    NoteValueLine();
    open_.emplace_back();
    if (open_.size() <= options_.depth_max + 1) return true;
    return Fail(Kind::kLimit,
                absl::StrCat(options_.subject, " is nested too deeply; expected at most ",
                             options_.depth_max, " levels"));
  }

  bool Leave(Json container) {
    open_.pop_back();
    open_.back().values.push_back(std::move(container));
    return true;
  }

  bool Fail(Kind kind, std::string cause) {
    fault_ = {kind, std::move(cause), CurrentLine()};
    return false;
  }

  const absl::string_view text_;
  const JsonReadOptions& options_;
  std::istringstream stream_;  // Unlike a string, it tells how far the parser has read.
  size_t counted_ = 0;         // `line_` is the line of this offset.
  int line_ = 1;
  std::vector<Container> open_;  // The document, then each open array or object.
  JsonFault fault_;
};

}  // namespace

std::optional<JsonFault> ReadJson(absl::string_view text, const JsonReadOptions& options,
                                  nlohmann::ordered_json* value) {
  absl::StatusOr<std::string> decoded = DecodeText(text);
  if (!decoded.ok()) {
    return JsonFault{JsonFault::Kind::kEncoding, std::string(decoded.status().message())};
  }
  MakeStrictJson(*decoded, options.allow_trailing_commas);
  return JsonBuilder(*decoded, options).Build(value);
}

}  // namespace repotxn::storage
