#include "storage/text/json_reader.h"

#include <algorithm>
#include <span>
#include <spanstream>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "nlohmann/json.hpp"
#include "storage/text/text_file.h"

namespace repotxn::storage {
namespace {

using Json = nlohmann::ordered_json;

// Extracts the cause from the library's message. The part that quotes the input is left out, since
// it has no bound and may hold a password.
std::string JsonSyntaxCause(absl::string_view what) {
  const size_t dash = what.find(" - ");
  if (dash == absl::string_view::npos) return "number out of range";
  what = what.substr(0, what.find("; last read: '")).substr(dash + 3);
  if (what == "invalid literal") {
    return "unexpected character; expected plain double quotes, plain spaces, true, false and null "
           "in lower case, and // or /* */ for comments";
  }
  if (absl::StartsWith(what, "unexpected '}'; expected string") ||
      absl::StartsWith(what, "unexpected ']'; expected '['")) {
    return "an item is missing, or a comma follows the last one";
  }
  return std::string(what);
}

// Builds a value, and stops the parser at the first fault. The library's own builder knows no lines
// and no limits, and copies all values of an object whenever that grows.
class JsonBuilder final : public Json::json_sax_t {
 public:
  JsonBuilder(absl::string_view text, const JsonReadOptions& options)
      : text_(text), options_(options), stream_(std::span(text)), open_(1) {}

  std::expected<Json, JsonFault> Build() {
    if (!Json::sax_parse(stream_, this, Json::input_format_t::json, /*strict=*/true,
                         /*ignore_comments=*/true)) {
      return std::unexpected(std::move(fault_));
    }
    return std::expected<Json, JsonFault>(std::in_place, std::move(open_.front().values.front()));
  }

  bool null() override { return Add(nullptr); }
  bool boolean(bool value) override { return Add(value); }
  bool number_integer(number_integer_t value) override { return Add(value); }
  bool number_unsigned(number_unsigned_t value) override { return Add(value); }
  bool number_float(number_float_t value, const string_t&) override { return Add(value); }
  bool string(string_t& value) override { return Add(value); }
  bool binary(binary_t&) override { return Fail("unexpected binary value"); }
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
      fault_.field = name;
      return Fail(absl::StrCat("duplicate field, already set on line ", first->second));
    }
    container.keys.push_back(name);
    container.lines.push_back(first->second);
    return container.keys.size() <= kJsonObjectFieldsMax ||
           Fail(absl::StrCat("an object has too many fields; expected at most ",
                             kJsonObjectFieldsMax));
  }

  // `position` counts from 1.
  bool parse_error(size_t position, const std::string&, const Json::exception& error) override {
    const absl::string_view before = text_.substr(0, std::max<size_t>(position, 1) - 1);
    // On the first line, npos + 1 is 0.
    const size_t column = 1 + before.size() - (before.rfind('\n') + 1);
    fault_.message = absl::StrCat("line ", 1 + std::ranges::count(before, '\n'), ", column ",
                                  column, ": invalid JSON: ", JsonSyntaxCause(error.what()));
    return false;
  }

 private:
  struct Container {
    Json::array_t values;
    std::vector<int> lines;         // One for each value.
    std::vector<std::string> keys;  // Of an object; one for each value.
    std::map<std::string, int> key_lines;
  };

  // The line of the last byte that the parser has read.
  int CurrentLine() {
    const auto position =
        static_cast<size_t>(stream_.rdbuf()->pubseekoff(0, std::ios_base::cur, std::ios_base::in));
    for (; counted_ + 1 < position; ++counted_) {
      if (text_[counted_] == '\n') ++line_;
    }
    return line_;
  }

  bool Add(Json value) {
    // key() has already noted the line of a field.
    if (open_.back().keys.empty()) open_.back().lines.push_back(CurrentLine());
    open_.back().values.push_back(std::move(value));
    return true;
  }

  bool Enter() {
    Add(nullptr);
    open_.emplace_back();
    return open_.size() <= options_.depth_max + 1 ||
           Fail(absl::StrCat("the JSON is nested too deeply; expected at most ", options_.depth_max,
                             " levels"));
  }

  // Replaces the null that Enter() has added. Moving a container does not move its items.
  bool Leave(Json container) {
    if (options_.lines != nullptr) {
      auto line = open_.back().lines.begin();
      for (const Json& item : container) (*options_.lines)[&item] = *line++;
    }
    open_.pop_back();
    open_.back().values.back() = std::move(container);
    return true;
  }

  bool Fail(absl::string_view cause) {
    fault_.message = absl::StrCat("line ", CurrentLine(), ": ", cause);
    return false;
  }

  const absl::string_view text_;
  const JsonReadOptions& options_;
  std::ispanstream stream_;  // Unlike a string, it tells how far the parser has read.
  size_t counted_ = 0;       // `line_` is the line of this offset.
  int line_ = 1;
  std::vector<Container> open_;  // The document, then each open array or object.
  JsonFault fault_;
};

}  // namespace

std::expected<Json, JsonFault> ReadJson(absl::string_view text, const JsonReadOptions& options) {
  const absl::StatusOr<std::string> decoded = DecodeText(text);
  if (!decoded.ok()) return std::unexpected(JsonFault{std::string(decoded.status().message())});
  return JsonBuilder(*decoded, options).Build();
}

}  // namespace repotxn::storage
