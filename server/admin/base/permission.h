// What a token permits: a right, and the repository paths that it applies to. See
// docs/server/access.md.
//
// Value types; thread-compatible.
#ifndef REPOTXN_ADMIN_PERMISSION_H_
#define REPOTXN_ADMIN_PERMISSION_H_

#include <cstdint>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"

namespace repotxn::admin {

// Each right includes the ones before it.
enum class Right : uint8_t { kNone, kRead, kPush, kAdmin };

// A path and everything below it, by whole components: "team" covers "team" and "team/app", but
// not "team2". The default value covers the whole store.
class PathPrefix {
 public:
  PathPrefix() = default;

  // Returns the errors of txn::RepositoryPath::Parse().
  static absl::StatusOr<PathPrefix> Parse(absl::string_view path);

  bool is_whole_store() const { return path_.empty(); }
  // Has no trailing slash. Empty for the whole store.
  const std::string& path() const { return path_; }

  bool Covers(absl::string_view path) const;
  // Whether the prefix lies strictly below `group`. The top of the store is "".
  bool IsBelow(absl::string_view group) const;

  // Returns kPermissionDenied unless Covers(path). The result does not depend on what the store
  // contains, so it reveals nothing.
  absl::Status Check(absl::string_view path) const;
  // Returns kPermissionDenied unless is_whole_store().
  absl::Status CheckWholeStore() const;

 private:
  std::string path_;
};

}  // namespace repotxn::admin

#endif  // REPOTXN_ADMIN_PERMISSION_H_
