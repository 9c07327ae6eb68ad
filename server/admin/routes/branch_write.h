// What the commits and merges that the server makes have in common. Both move a branch as a push
// would. Thread-safe.
#ifndef REPOTXN_ADMIN_ROUTES_BRANCH_WRITE_H_
#define REPOTXN_ADMIN_ROUTES_BRANCH_WRITE_H_

#include <cstdint>
#include <optional>
#include <string>

#include "absl/functional/function_ref.h"
#include "server/admin/base/json_fields.h"
#include "server/admin/routes/shown_content.h"

namespace repotxn::admin {

// An author or committer. Without a time it gets that of the request.
struct Person {
  objects::Identity identity;
  bool has_time = false;

  objects::Identity At(absl::Time now) const {
    return has_time ? identity
                    : objects::Identity{identity.name, identity.email, absl::ToUnixSeconds(now)};
  }
};

struct BranchWrite {
  refs::RefName branch;
  std::optional<refs::RefValue> expected = {};
  std::optional<std::string> message = {};
  Person author = {};
  Person committer = {};

  // kFailedPrecondition unless `tip` is as expected. The zero id stands for a new branch.
  absl::Status CheckExpected(const ObjectId& tip) const;
};

absl::StatusOr<refs::RefName> ReadBranchName(JsonFields& fields, const std::string& field);
// Reads the remaining fields. A message or author that `*write` has already is a default, and
// otherwise the field is required.
absl::Status ReadBranchWrite(JsonFields& fields, BranchWrite* write);

// Gets the present tip, which is the zero id for a new branch, and returns the new one.
using TipMaker = absl::FunctionRef<absl::StatusOr<ObjectId>(
    const ShownContent& shown, const ObjectId& tip, absl::Time now, Json& details)>;

// `bytes` count against receive.maxInputSize.
Reply MoveBranch(const Matched& matched, const BranchWrite& write, int64_t bytes, TipMaker make,
                 int committed_status);

}  // namespace repotxn::admin

#endif  // REPOTXN_ADMIN_ROUTES_BRANCH_WRITE_H_
