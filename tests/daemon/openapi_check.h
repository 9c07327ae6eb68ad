// Compares exchanges with an OpenAPI document. It is stricter than JSON Schema: an object that has
// described fields may have no others.
#ifndef REPOTXN_TESTS_DAEMON_OPENAPI_CHECK_H_
#define REPOTXN_TESTS_DAEMON_OPENAPI_CHECK_H_

#include <fnmatch.h>

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/str_split.h"
#include "gtest/gtest.h"
#include "nlohmann/json.hpp"

namespace repotxn::testing {

class OpenApiCheck {
 public:
  using Json = nlohmann::json;

  explicit OpenApiCheck(Json document) : document_(std::move(document)) {}

  // `request` is "METHOD TARGET [BODY]".
  void Expect(const std::string& request, int status, const std::string& reply) const {
    const std::vector<std::string> parts = absl::StrSplit(request, absl::MaxSplits(' ', 2));
    const Json& operation = document_.at("paths")
                                .at(TemplateOf(parts[1].substr(0, parts[1].find('?'))))
                                .at(absl::AsciiStrToLower(parts[0]));
    const Json& responses = operation.at("responses");
    if (status >= 300) {
      const std::string target = responses.at("default").at("$ref");
      return ExpectContent(document_.at(Json::json_pointer(target.substr(1))), reply);
    }
    if (parts.size() > 2) ExpectContent(operation.at("requestBody"), parts[2]);
    ExpectContent(responses.at("2XX"), reply);
  }

 private:
  // The longest template that matches is the most specific one.
  std::string TemplateOf(const std::string& path) const {
    std::string best;
    for (const auto& item : document_.at("paths").items()) {
      std::string pattern = "/api" + item.key();
      for (size_t at = pattern.find('{'); at != std::string::npos; at = pattern.find('{'))
        pattern.replace(at, pattern.find('}') - at + 1, "*");
      if (fnmatch(pattern.c_str(), path.c_str(), 0) == 0 && item.key().size() > best.size())
        best = item.key();
    }
    return best;
  }

  static void ExpectContent(const Json& message, const std::string& text) {
    const Json& content = message.at("content");
    const Json value = Json::parse(text, nullptr, /*allow_exceptions=*/false);
    if (value.is_object()) return ExpectValue(content.at("application/json").at("schema"), value);
    EXPECT_GT(content.size(), content.count("application/json")) << "not JSON: " << text;
  }

  static void ExpectValue(const Json& schema, const Json& value) {
    if (!schema.contains("type")) return;
    // A single type iterates as a list of one.
    const Json& types = schema.at("type");
    ASSERT_TRUE(std::any_of(types.begin(), types.end(),
                            [&](const Json& type) {
                              return type == value.type_name() ||
                                     (type == "integer" && value.is_number_integer());
                            }))
        << value << " is no " << types;
    for (size_t i = 0; value.is_array() && i < value.size(); ++i)
      ExpectValue(schema.at("items"), value[i]);
    if (!value.is_object() || !schema.contains("properties")) return;
    for (const Json& name : schema.value("required", Json::array())) {
      EXPECT_TRUE(value.contains(name.get<std::string>())) << value << " lacks " << name;
    }
    for (const auto& field : value.items()) {
      ASSERT_TRUE(schema.at("properties").contains(field.key())) << "undescribed " << field.key();
      ExpectValue(schema.at("properties").at(field.key()), field.value());
    }
  }

  const Json document_;
};

}  // namespace repotxn::testing

#endif  // REPOTXN_TESTS_DAEMON_OPENAPI_CHECK_H_
