#include "admin/base/bounded_json.h"

#include <algorithm>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "objects/error_detail.h"
#include "storage/text/text_file.h"

namespace repotxn::admin {
namespace {

constexpr absl::string_view kNotJson = "the body is not a JSON object: ";

// Returns the size of the string that starts `text`, with its quotes.
size_t JsonStringBytes(absl::string_view text) {
  size_t end = 1;
  while (end < text.size() && text[end] != '"') end += text[end] == '\\' ? 2u : 1u;
  return std::min(end + 1, text.size());
}

// Outside strings, blanks out `#` comments and non-ASCII spaces, and lowercases literals. Every
// byte keeps its offset, so that errors point to the right place.
void NormalizeJsonSyntax(std::string& text) {
  for (size_t at = 0; at < text.size();) {
    const absl::string_view rest = absl::string_view(text).substr(at);
    const auto byte = static_cast<unsigned char>(rest[0]);
    size_t size = 1;
    if (byte == '"') {
      size = JsonStringBytes(rest);
    } else if (absl::StartsWith(rest, "/*")) {
      size = std::min(rest.find("*/", 2), rest.size()) + 2;
    } else if (byte == '#' || absl::StartsWith(rest, "//")) {
      size = std::min(rest.find('\n'), rest.size());
      text.replace(at, size, size, ' ');
    } else if (absl::ascii_isascii(byte)) {
      text[at] = absl::ascii_tolower(byte);
    } else if (const size_t space = storage::LeadingSpaceBytes(rest); space > 0) {
      size = space;
      text.replace(at, size, size, ' ');
    }
    at += size;
  }
}

// Extracts the cause from the library's message. The part that quotes the input is left out, since
// it has no bound.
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

// Builds a value, and stops the parser at the first syntax error or exceeded limit. The library's
// own builder searches an object for each new field, and copies all its values whenever it grows.
class BoundedJsonBuilder final : public Json::json_sax_t {
 public:
  BoundedJsonBuilder(absl::string_view text, size_t depth_max)
      : text_(text), depth_max_(depth_max), open_(1) {}

  const absl::Status& status() const { return status_; }
  // After a successful parse.
  Json TakeValue() { return std::move(open_.front().values.front()); }

  bool null() override { return Add(nullptr); }
  bool boolean(bool value) override { return Add(value); }
  bool number_integer(number_integer_t value) override { return Add(value); }
  bool number_unsigned(number_unsigned_t value) override { return Add(value); }
  bool number_float(number_float_t value, const string_t&) override { return Add(value); }
  bool string(string_t& value) override { return Add(value); }
  bool binary(binary_t&) override { return Fail("unexpected binary value"); }
  bool start_object(size_t) override { return Enter(); }
  bool start_array(size_t) override { return Enter(); }

  bool end_object() override {
    Container& container = open_.back();
    Json::object_t object;
    object.reserve(container.keys.size());
    for (size_t i = 0; i < container.keys.size(); ++i) {
      object.emplace_back(std::move(container.keys[i]), std::move(container.values[i]));
    }
    open_.pop_back();
    return Add(std::move(object));
  }

  bool end_array() override {
    Json array(std::move(open_.back().values));
    open_.pop_back();
    return Add(std::move(array));
  }

  bool key(string_t& name) override {
    Container& container = open_.back();
    if (!container.distinct_keys.insert(name).second) {
      status_ = objects::WithDetail(absl::InvalidArgumentError("duplicate field"), "field", name);
      return false;
    }
    container.keys.push_back(name);
    if (container.keys.size() <= kObjectFieldsMax) return true;
    return Fail(absl::StrCat("an object has too many fields; expected at most ", kObjectFieldsMax));
  }

  // `position` counts from 1.
  bool parse_error(size_t position, const std::string& last_token,
                   const Json::exception& error) override {
    const absl::string_view before = text_.substr(0, std::max<size_t>(position, 1) - 1);
    const size_t line_end = before.rfind('\n');
    const size_t column =
        line_end == absl::string_view::npos ? before.size() + 1 : before.size() - line_end;
    return Fail(absl::StrCat(kNotJson, "line ", 1 + std::count(before.begin(), before.end(), '\n'),
                             ", column ", column, ": ", JsonSyntaxCause(error.what(), last_token)));
  }

 private:
  struct Container {
    Json::array_t values;
    std::vector<std::string> keys;  // Of an object; one for each value.
    std::set<std::string> distinct_keys;
  };

  bool Add(Json value) {
    open_.back().values.push_back(std::move(value));
    return true;
  }

  bool Enter() {
    open_.emplace_back();
    if (open_.size() <= depth_max_ + 1) return true;
    return Fail(
        absl::StrCat("the body is nested too deeply; expected at most ", depth_max_, " levels"));
  }

  bool Fail(absl::string_view message) {
    status_ = absl::InvalidArgumentError(message);
    return false;
  }

  const absl::string_view text_;
  const size_t depth_max_;
  std::vector<Container> open_;  // The document, then each open array or object.
  absl::Status status_;
};

}  // namespace

absl::StatusOr<Json> ParseBoundedJson(absl::string_view text, size_t depth_max) {
  absl::StatusOr<std::string> decoded = storage::DecodeText(text);
  if (!decoded.ok())
    return absl::InvalidArgumentError(absl::StrCat(kNotJson, decoded.status().message()));
  NormalizeJsonSyntax(*decoded);
  BoundedJsonBuilder builder(*decoded, depth_max);
  if (!Json::sax_parse(*decoded, &builder, Json::input_format_t::json, /*strict=*/true,
                       /*ignore_comments=*/true)) {
    return builder.status();
  }
  return absl::StatusOr<Json>(absl::in_place, builder.TakeValue());
}

}  // namespace repotxn::admin
