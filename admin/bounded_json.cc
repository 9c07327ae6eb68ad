#include "admin/bounded_json.h"

#include <set>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "objects/error_detail.h"

namespace repotxn::admin {
namespace {

// Stops the parser at the first syntax error or exceeded limit.
class JsonLimitChecker final : public Json::json_sax_t {
 public:
  explicit JsonLimitChecker(size_t depth_max) : depth_max_(depth_max) {}

  const absl::Status& status() const { return status_; }

  bool null() override { return true; }
  bool boolean(bool) override { return true; }
  bool number_integer(number_integer_t) override { return true; }
  bool number_unsigned(number_unsigned_t) override { return true; }
  bool number_float(number_float_t, const string_t&) override { return true; }
  bool string(string_t&) override { return true; }
  bool binary(binary_t&) override { return true; }
  bool start_object(size_t) override { return Enter(); }
  bool end_object() override { return Leave(); }
  bool start_array(size_t) override { return Enter(); }
  bool end_array() override { return Leave(); }

  bool key(string_t& name) override {
    if (!fields_.back().insert(name).second) {
      status_ = objects::WithDetail(absl::InvalidArgumentError("duplicate field"), "field", name);
      return false;
    }
    if (fields_.back().size() <= kObjectFieldsMax) return true;
    return Fail(absl::StrCat("an object has too many fields; expected at most ", kObjectFieldsMax));
  }

  bool parse_error(size_t position, const std::string&, const Json::exception&) override {
    return Fail(absl::StrCat("the body is not a JSON object: syntax error at byte ", position));
  }

 private:
  bool Enter() {
    fields_.emplace_back();
    if (fields_.size() <= depth_max_) return true;
    return Fail(
        absl::StrCat("the body is nested too deeply; expected at most ", depth_max_, " levels"));
  }

  bool Leave() {
    fields_.pop_back();
    return true;
  }

  bool Fail(absl::string_view message) {
    status_ = absl::InvalidArgumentError(message);
    return false;
  }

  const size_t depth_max_;
  std::vector<std::set<std::string>> fields_;  // One element per open array or object.
  absl::Status status_;
};

}  // namespace

absl::StatusOr<Json> ParseBoundedJson(absl::string_view text, size_t depth_max) {
  JsonLimitChecker checker(depth_max);
  if (!Json::sax_parse(text.begin(), text.end(), &checker)) return checker.status();
  return absl::StatusOr<Json>(
      absl::in_place, Json::parse(text.begin(), text.end(), nullptr, /*allow_exceptions=*/false));
}

}  // namespace repotxn::admin
