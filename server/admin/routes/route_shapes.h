// What the routes take and return, for the OpenAPI document. Pure and thread-safe.
//
// A shape lists the fields of an object, such as "path! lsn:int refs:[{name value}]". A field with
// `!` is always there. Without a type it is a string. The types are `string`, `int`, `number`,
// `bool`, `any`, `[TYPE]`, `{SHAPE}`, and `bytes`: a string with a twin NAME_hex, which for
// `[bytes]` is a list too. `{}` is any object, and `?` after a type admits null.
#ifndef REPOTXN_ADMIN_ROUTES_ROUTE_SHAPES_H_
#define REPOTXN_ADMIN_ROUTES_ROUTE_SHAPES_H_

#include <map>
#include <string>

namespace repotxn::admin {

struct RouteShape {
  const char* operation;  // A name for the method of a generated client.
  std::string reply;
  std::string body = {};
};

// By method and resource, such as "GET repositories/-/refs/*".
std::map<std::string, RouteShape> RouteShapes();

// Of every reply with an error.
std::string ErrorShape();

}  // namespace repotxn::admin

#endif  // REPOTXN_ADMIN_ROUTES_ROUTE_SHAPES_H_
