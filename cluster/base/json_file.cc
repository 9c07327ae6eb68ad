#include "cluster/base/json_file.h"

#include <algorithm>
#include <map>
#include <sstream>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "nlohmann/json.hpp"
#include "storage/status_macros.h"
#include "storage/text/text_file.h"

namespace repotxn::cluster {
namespace {

absl::Status JsonLineError(int line, absl::string_view cause) {
  return absl::InvalidArgumentError(absl::StrCat("line ", line, ": ", cause));
}

// Returns the size of the comment or space that starts `text`, or 0.
size_t JsonFillerBytes(absl::string_view text) {
  if (absl::StartsWith(text, "#") || absl::StartsWith(text, "//")) {
    return std::min(text.find('\n'), text.size());
  }
  if (absl::StartsWith(text, "/*")) {
    const size_t end = text.find("*/", 2);
    return end == absl::string_view::npos ? 0 : end + 2;
  }
  return storage::LeadingSpaceBytes(text);
}

// Overwrites what JSON does not allow with spaces. Every other byte keeps its line.
std::string ToStrictJson(std::string text) {
  size_t comma = std::string::npos;  // The last token, if it is a comma that follows a value.
  char previous = '[';
  for (size_t i = 0; i < text.size();) {
    if (const size_t filler = JsonFillerBytes(absl::string_view(text).substr(i)); filler > 0) {
      for (const size_t end = i + filler; i < end; ++i) {
        if (text[i] != '\n') text[i] = ' ';
      }
      continue;
    }
    const char c = text[i];
    if (c == '/') break;  // The parser stops here, so the rest need not be searched again.
    if ((c == '}' || c == ']') && comma != std::string::npos) text[comma] = ' ';
    comma = c == ',' && !absl::StrContains("[{,:", previous) ? i : std::string::npos;
    previous = c;
    ++i;
    if (c != '"') continue;
    while (i < text.size() && text[i] != '"') i += text[i] == '\\' ? 2 : 1;
    ++i;
  }
  return text;
}

// Builds the tree from the events of the parser.
class JsonFileBuilder final : public nlohmann::json::json_sax_t {
 public:
  explicit JsonFileBuilder(std::string text) : text_(std::move(text)), stream_(text_) {}

  absl::StatusOr<JsonFileValue> Build() {
    if (!nlohmann::json::sax_parse(stream_, this)) return status_;
    return std::move(root_);
  }

  bool null() override { return AddOther(); }
  bool boolean(bool value) override { return AddOther(value ? "true" : "false"); }
  bool number_integer(number_integer_t) override { return AddOther(); }
  bool number_unsigned(number_unsigned_t value) override { return AddOther(absl::StrCat(value)); }
  bool number_float(number_float_t, const string_t&) override { return AddOther(); }
  bool binary(binary_t&) override { return AddOther(); }
  bool start_object(size_t) override { return Enter(Kind::kObject); }
  bool start_array(size_t) override { return Enter(Kind::kArray); }
  bool end_object() override { return Leave(); }
  bool end_array() override { return Leave(); }

  bool string(string_t& text) override {
    Add(Kind::kString).text = std::move(text);
    return true;
  }

  bool key(string_t& name) override {
    OpenValue& object = open_.back();
    const auto [first, is_new] = object.lines.emplace(absl::AsciiStrToLower(name), CurrentLine());
    if (!is_new) {
      return Fail(
          absl::StrCat("duplicate field ", name, ": it is already set on line ", first->second));
    }
    JsonFileValue& field = object.value->items.emplace_back();
    field.name = std::move(name);
    field.line = first->second;
    return true;
  }

  bool parse_error(size_t, const std::string&, const nlohmann::json::exception& error) override {
    absl::string_view cause = error.what();
    cause = cause.substr(0, cause.find("; last read"));
    if (const size_t dash = cause.find(" - "); dash != absl::string_view::npos) {
      cause.remove_prefix(dash + 3);
    }
    // This is all that the parser says of a bare word, or of single or typographic quotes.
    if (cause == "invalid literal") cause = "unexpected character; text needs plain double quotes";
    return Fail(absl::StrCat("invalid JSON: ", cause));
  }

 private:
  using Kind = JsonFileValue::Kind;

  struct OpenValue {
    // Stays valid, because its parent gets no other item until it is closed.
    JsonFileValue* value;
    std::map<std::string, int> lines;  // Of its fields, by lower-case name.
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

  JsonFileValue& Add(Kind kind) {
    JsonFileValue* const parent = open_.empty() ? nullptr : open_.back().value;
    const bool is_field = parent != nullptr && parent->kind == Kind::kObject;
    JsonFileValue& value = parent == nullptr ? root_
                           : is_field        ? parent->items.back()
                                             : parent->items.emplace_back();
    if (!is_field) value.line = CurrentLine();
    value.kind = kind;
    return value;
  }

  bool AddOther(std::string literal = "") {
    Add(Kind::kOther).literal = std::move(literal);
    return true;
  }

  bool Enter(Kind kind) {
    if (open_.size() == kJsonFileDepthMax) {
      return Fail(absl::StrCat("the file is nested too deeply; expected at most ",
                               kJsonFileDepthMax, " levels"));
    }
    open_.push_back({&Add(kind), {}});
    return true;
  }

  bool Leave() {
    open_.pop_back();
    return true;
  }

  bool Fail(absl::string_view cause) {
    status_ = JsonLineError(CurrentLine(), cause);
    return false;
  }

  const std::string text_;
  std::istringstream stream_;
  size_t counted_ = 0;  // `line_` is the line of this offset.
  int line_ = 1;
  JsonFileValue root_;
  std::vector<OpenValue> open_;
  absl::Status status_;
};

}  // namespace

const JsonFileValue* JsonFileValue::Find(absl::string_view field) const {
  for (const JsonFileValue& item : items) {
    if (absl::EqualsIgnoreCase(item.name, field)) return &item;
  }
  return nullptr;
}

absl::Status JsonFileValue::Error(absl::string_view cause) const {
  return JsonLineError(line, cause);
}

absl::StatusOr<JsonFileValue> ParseJsonFile(absl::string_view bytes) {
  REPOTXN_ASSIGN_OR_RETURN(std::string text, storage::DecodeText(bytes));
  return JsonFileBuilder(ToStrictJson(std::move(text))).Build();
}

}  // namespace repotxn::cluster
