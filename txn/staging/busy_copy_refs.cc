#include "txn/staging/busy_copy_refs.h"

#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "objects/child/git_errors.h"
#include "refs/ref_reader.h"
#include "storage/status_macros.h"

namespace repotxn::txn {
namespace {

constexpr int kCopyRefLockMilliseconds = 2000;
constexpr absl::Duration kCopyRefsTimeout = absl::Minutes(1);

absl::Status RunRefCommand(objects::GitCommand git, std::vector<std::string> arguments,
                           std::string input = "") {
  git.arguments = std::move(arguments);
  REPOTXN_ASSIGN_OR_RETURN(
      const objects::GitResult result,
      objects::RunGit(git, objects::TextSource(std::move(input)), {.timeout = kCopyRefsTimeout}));
  if (result.exit_code == 0) return absl::OkStatus();
  return absl::FailedPreconditionError(absl::StripTrailingAsciiWhitespace(
      objects::SanitisedErrors(result.errors, 1, git.repository)));
}

}  // namespace

absl::StatusOr<AllRefs> ReadAllRefs(storage::FileSystem& fs, const storage::StorePath& directory,
                                    ObjectFormat format) {
  refs::RefReader reader(fs, directory, format);
  REPOTXN_ASSIGN_OR_RETURN(refs::RefListing listing, reader.List("refs/"));
  AllRefs all;
  REPOTXN_ASSIGN_OR_RETURN(all.values["HEAD"], reader.Head());
  for (refs::NamedRef& ref : listing.refs)
    all.values.emplace_hint(all.values.end(), ref.name.text(), std::move(ref.value));
  for (const refs::RefFault& fault : listing.faults) all.damaged.insert(fault.name);
  return all;
}

absl::Status WriteRefsWithGit(objects::GitCommand git, absl::Span<const CapturedRef> changes) {
  for (const char* const key :
       {"core.filesRefLockTimeout", "core.packedRefsTimeout", "reftable.lockTimeout"}) {
    git.settings.push_back(absl::StrCat(key, "=", kCopyRefLockMilliseconds));
  }
  // In one transaction Git neither reuses a deleted name for a directory, nor changes both HEAD and
  // its branch.
  std::string deletions, updates, head;
  for (const CapturedRef& ref : changes) {
    if (ref.after.is_absent()) absl::StrAppend(&deletions, "delete ", ref.name.text(), "\n");
    if (!ref.after.is_object()) continue;
    absl::StrAppend(ref.name.IsHead() ? &head : &updates, "update ", ref.name.text(), " ",
                    ref.after.oid().ToHex(), "\n");
  }
  for (const std::string* const lines : {&deletions, &updates, &head}) {
    if (lines->empty()) continue;
    REPOTXN_RETURN_IF_ERROR(RunRefCommand(git, {"update-ref", "--no-deref", "--stdin"}, *lines));
  }
  for (const CapturedRef& ref : changes) {
    if (!ref.after.is_symbolic()) continue;
    REPOTXN_RETURN_IF_ERROR(
        RunRefCommand(git, {"symbolic-ref", ref.name.text(), ref.after.target().text()}));
  }
  return absl::OkStatus();
}

}  // namespace repotxn::txn
