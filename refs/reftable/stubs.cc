#include "refs/reftable/stubs.h"

#include "absl/strings/ascii.h"
#include "refs/loose_refs.h"
#include "refs/reftable/stack.h"
#include "storage/base/errno_status.h"
#include "storage/status_macros.h"

namespace repotxn::refs::reftable {
namespace {

absl::StatusOr<bool> HasKind(storage::FileSystem& fs, const storage::StorePath& path,
                             storage::FileKind kind) {
  const absl::StatusOr<storage::FileInfo> info = fs.Stat(path);
  if (storage::IsUnusableFile(info.status())) return false;
  REPOTXN_RETURN_IF_ERROR(info.status());
  return info->kind == kind;
}

// Without reftable/, such a file is a stray one in a repository of the files format.
absl::StatusOr<bool> HasBranchesStub(storage::FileSystem& fs,
                                     const storage::StorePath& repository) {
  REPOTXN_ASSIGN_OR_RETURN(
      const bool is_file, HasKind(fs, repository / kBranchesStubPath, storage::FileKind::kRegular));
  if (!is_file) return false;
  return HasKind(fs, repository / kDirectory, storage::FileKind::kDirectory);
}

}  // namespace

absl::StatusOr<bool> HasHeadStub(storage::FileSystem& fs, const storage::StorePath& repository) {
  const auto head = storage::ReadFile(fs, repository / kHeadText, kLooseRefBytesMax);
  if (storage::IsUnusableFile(head.status())) return false;
  REPOTXN_RETURN_IF_ERROR(head.status());
  return absl::StripAsciiWhitespace(*head) == absl::StripAsciiWhitespace(kHeadStub);
}

absl::StatusOr<bool> HasStubs(storage::FileSystem& fs, const storage::StorePath& repository) {
  REPOTXN_ASSIGN_OR_RETURN(const bool has_head_stub, HasHeadStub(fs, repository));
  if (has_head_stub) return true;
  return HasBranchesStub(fs, repository);
}

absl::Status RemoveBranchesStub(storage::FileSystem& fs, const storage::StorePath& repository) {
  REPOTXN_ASSIGN_OR_RETURN(const bool has_stub, HasBranchesStub(fs, repository));
  return has_stub ? fs.Remove(repository / kBranchesStubPath) : absl::OkStatus();
}

}  // namespace repotxn::refs::reftable
