// Describes the route table as an OpenAPI 3.1 document. Pure and thread-safe.
#ifndef REPOTXN_ADMIN_ROUTES_OPENAPI_H_
#define REPOTXN_ADMIN_ROUTES_OPENAPI_H_

#include <vector>

#include "server/admin/routes/routes.h"

namespace repotxn::admin {

inline constexpr const char* kOpenApiResource = "openapi.json";

// Adds routes to a document, such as those that only a cluster node has. Each needs a row in
// RouteShapes(). Their handlers are not used.
void DescribeRoutes(const std::vector<RouteRule>& rules, Json& document);

}  // namespace repotxn::admin

#endif  // REPOTXN_ADMIN_ROUTES_OPENAPI_H_
