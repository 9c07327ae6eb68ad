#include "server/admin/routes/openapi.h"

#include <map>
#include <string>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "server/admin/routes/admin_api.h"
#include "server/admin/routes/route_shapes.h"
#include "storage/base/check.h"

namespace repotxn::admin {
namespace {

// Turns a shape of route_shapes.h into a JSON Schema. Shapes are constants, so it only asserts.
class ShapeReader {
 public:
  explicit ShapeReader(absl::string_view shape) : rest_(shape) {}

  // Reads up to the end of the text or of the enclosing braces.
  Json Object() {
    Json schema = {{"type", "object"}};
    while (!rest_.empty() && !Take("}")) {
      if (Take(" ")) continue;
      const std::string name = Word();
      if (Take("!")) schema["required"].push_back(name);
      const bool is_bytes =
          absl::StartsWith(rest_, ":bytes") || absl::StartsWith(rest_, ":[bytes]");
      Json type = Take(":") ? Type() : Json{{"type", "string"}};
      schema["properties"][name] = type;
      if (!is_bytes) continue;
      type["description"] = absl::StrCat("For bytes that are not UTF-8: ", name, " in hex");
      schema["properties"][name + "_hex"] = std::move(type);
    }
    return schema;
  }

 private:
  bool Take(absl::string_view text) { return absl::ConsumePrefix(&rest_, text); }

  std::string Word() {
    std::string word(rest_.substr(0, rest_.find_first_of(" !:?]}")));
    REPOTXN_DCHECK(!word.empty());
    rest_.remove_prefix(word.size());
    return word;
  }

  Json Type() {
    Json schema = Json::object();
    if (Take("{")) {
      schema = Object();
    } else if (Take("[")) {
      schema = {{"type", "array"}, {"items", Type()}};
      REPOTXN_DCHECK(absl::StartsWith(rest_, "]"));
      Take("]");
    } else if (const std::string word = Word(); word == "int") {
      schema = {{"type", "integer"}, {"format", "int64"}};
    } else if (word == "bytes") {
      schema["type"] = "string";
    } else if (word != "any") {
      REPOTXN_DCHECK(word == "bool" || word == "string" || word == "number");
      schema["type"] = word == "bool" ? "boolean" : word;
    }
    if (Take("?")) schema["type"] = Json::array({schema["type"], "null"});
    return schema;
  }

  absl::string_view rest_;
};

Json JsonContent(const std::string& shape) {
  return {{"application/json", {{"schema", ShapeReader(shape).Object()}}}};
}

Json BinaryContent() { return {{"application/octet-stream", Json::object()}}; }

Json ApiParameter(const std::string& name, const char* place) {
  return {{"name", name},
          {"in", place},
          {"schema", {{"type", name == "limit" ? "integer" : "string"}}}};
}

// Returns the path as a template, and adds its parameters.
std::string PathTemplateOf(absl::string_view resource, Json& parameters) {
  const auto placeholder = [&parameters](const std::string& name) {
    parameters.emplace_back(ApiParameter(name, "path"))
        .update({{"required", true},
                 {"description", "Slashes in it may be percent-encoded"},
                 {"x-multi-segment", true}});
    return "{" + name + "}";
  };
  // The first placeholder is named after one item of the collection.
  const absl::string_view collection = resource.substr(0, resource.find('/'));
  const std::string item =
      collection == "repositories" ? "repository" : std::string(absl::StripSuffix(collection, "s"));
  std::string path = absl::StrCat("/", resource);
  const bool has_owner = absl::StrContains(path, "/-/");
  if (has_owner) path.insert(path.find("/-/"), "/" + placeholder(item));
  if (path.back() == '*') path.replace(path.size() - 1, 1, placeholder(has_owner ? "name" : item));
  return path;
}

void DescribeRoute(const RouteRule& rule, const RouteShape& shape, Json& paths) {
  const RouteTraits& traits = rule.traits;
  const std::string method = absl::AsciiStrToLower(rule.method);
  Json parameters = Json::array();
  Json& operation = paths[PathTemplateOf(rule.resource, parameters)][method];
  for (const char* const name : traits.query) parameters.push_back(ApiParameter(name, "query"));
  if (method != "get") parameters.push_back(ApiParameter("Idempotency-Key", "header"));
  operation = {{"operationId", shape.operation},
               {"x-right", rule.needs == Right::kRead   ? "ro"
                           : rule.needs == Right::kPush ? "push"
                                                        : "admin"},
               {"x-batch", traits.joins_batch},
               {"parameters", std::move(parameters)}};
  if (traits.kind == CallKind::kUpload) {
    operation["requestBody"]["content"] = BinaryContent();
  } else if (!shape.body.empty()) {
    operation["requestBody"]["content"] = JsonContent(shape.body);
  }
  const Json error = {{"$ref", "#/components/responses/Error"}};
  operation["responses"]["2XX"] = {
      {"description", "Success"},
      {"content", traits.kind == CallKind::kDownload ? BinaryContent() : JsonContent(shape.reply)}};
  if (method != "get") operation["responses"]["202"] = error;
  operation["responses"]["default"] = error;
}

absl::StatusOr<Reply> ShowOpenApi(const Matched&) {
  Json document = Json::parse(R"({
    "openapi": "3.1.0",
    "info": {"title": "repotxn", "version": "1"},
    "servers": [{"url": "/api"}],
    "security": [{"token": []}, {}],
    "components": {
      "securitySchemes": {"token": {"type": "http", "scheme": "bearer"}},
      "responses": {"Error": {
        "description": "A failure or an unknown outcome. Refusals before the route runs are text"}}
    }})");
  Json& error = document["components"]["responses"]["Error"]["content"] = JsonContent(ErrorShape());
  error["text/plain"] = Json::object();
  DescribeRoutes(AdminRoutes(), document);
  return Reply{200, std::move(document)};
}

}  // namespace

void DescribeRoutes(const std::vector<RouteRule>& rules, Json& document) {
  const std::map<std::string, RouteShape> shapes = RouteShapes();
  for (const RouteRule& rule : rules) {
    const auto shape = shapes.find(absl::StrCat(rule.method, " ", rule.resource));
    if (REPOTXN_NEVER(shape == shapes.end())) continue;
    DescribeRoute(rule, shape->second, document["paths"]);
  }
}

std::vector<RouteRule> OpenApiRoutes() {
  return {{"GET",
           kOpenApiResource,
           ShowOpenApi,
           Right::kRead,
           PrefixRule::kHandler,
           {.is_local = true}}};
}

}  // namespace repotxn::admin
