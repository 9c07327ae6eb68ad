// The `next` of a listing. JSON cannot carry every name, and a client must be able to pass the
// token back as it got it.
#ifndef REPOTXN_ADMIN_BASE_PAGE_TOKEN_H_
#define REPOTXN_ADMIN_BASE_PAGE_TOKEN_H_

#include <cstdint>
#include <optional>
#include <string>

#include "server/admin/base/call.h"
#include "storage/object_id.h"

namespace repotxn::admin {

// Sets `next` to `name`, or to an encoding of it. A name that is not UTF-8 is also in `next_hex`.
void SetPageToken(Json& body, const std::string& name);

// The name that a token stands for. Any other text is a name itself.
std::string NameOfPageToken(const std::string& token);

// The `next` of a directory or log: "COMMIT.COUNT". It names the commit so that later pages do not
// depend on what is pushed meanwhile. A client may have made it up, so check the commit as a `rev`.
struct CommitPageToken {
  // Nothing unless `text` is a result of ToString(), and so has at most 75 bytes.
  static std::optional<CommitPageToken> Parse(absl::string_view text);
  std::string ToString() const;

  ObjectId commit;
  int32_t skipped = 0;  // It is not negative.
};

}  // namespace repotxn::admin

#endif  // REPOTXN_ADMIN_BASE_PAGE_TOKEN_H_
