// The `next` of a listing that is ordered by name. JSON cannot carry every name, and a client must
// be able to pass the token back as it got it.
#ifndef REPOTXN_ADMIN_BASE_PAGE_TOKEN_H_
#define REPOTXN_ADMIN_BASE_PAGE_TOKEN_H_

#include <string>

#include "server/admin/base/call.h"

namespace repotxn::admin {

// Sets `next` to `name`, or to an encoding of it. A name that is not UTF-8 is also in `next_hex`.
void SetPageToken(Json& body, const std::string& name);

// The name that a token stands for. Any other text is a name itself.
std::string NameOfPageToken(const std::string& token);

}  // namespace repotxn::admin

#endif  // REPOTXN_ADMIN_BASE_PAGE_TOKEN_H_
