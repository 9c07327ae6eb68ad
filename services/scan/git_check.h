// Asks stock Git about a private copy of a repository: private to txn/. Thread-safe.
#ifndef REPOTXN_SERVICES_SCAN_GIT_CHECK_H_
#define REPOTXN_SERVICES_SCAN_GIT_CHECK_H_

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "objects/git_child.h"
#include "objects/read/file_check.h"
#include "refs/ref_value.h"
#include "storage/id128.h"
#include "txn/scrub.h"

namespace repotxn::txn {

// Git names objects and refs rather than files, so its findings stand under these names.
inline constexpr const char* kObjectsItem = "objects";
inline constexpr const char* kRefsItem = "refs";

// What Git has looked at, and what it says that is not damage.
struct GitCheck {
  bool has_run = false;
  int64_t refs_compared = 0;
  std::vector<FileDamage> notes{};
  // Set by the caller: repositories that this run has found intact, so that their borrowers need
  // not read them again.
  const std::set<RepositoryId>* intact = nullptr;
  // Set by the caller: Git does not check a repository whose packs would have to be downloaded.
  bool skips_evicted = false;
  bool was_evicted = false;
  // Nothing is lost, so this is no damage that a repair could mend. `git fsck` does not tell.
  bool is_head_no_commit = false;
};

// The values of HEAD and the refs by name, as Git prints them.
using RefListing = std::map<std::string, std::string>;
// `refs` includes HEAD. Like Git, it leaves out other symbolic refs that lead nowhere.
RefListing ListLikeGit(const std::map<std::string, refs::RefValue>& refs);

// Runs Git in the absolute `directory`, without derived files. It calls pacer(0) ten times a second
// on this thread, and an error kills Git. Errors: those of `pacer` and objects::RunGit().
absl::StatusOr<objects::GitResult> RunGitForScan(const std::string& directory,
                                                 std::vector<std::string> arguments,
                                                 const objects::ReadPacer& pacer);

// Runs `git fsck` in the absolute `directory`, and compares Git's refs with `expected` unless that
// is null. Errors: as above, and those of objects::RequireGitVerdict().
absl::StatusOr<std::vector<FileDamage>> CheckWithGit(const std::string& directory,
                                                     const RefListing* expected,
                                                     const objects::ReadPacer& pacer,
                                                     GitCheck* check);

// A check that reads only `packs`, which are files in `directory`: Git finds no fault in their
// objects, finds all that they refer to, and lists the `expected` refs. If not, CheckWithGit() has
// to say what is wrong. Errors: as above.
absl::StatusOr<bool> AreOwnObjectsAndRefsIntact(const std::string& directory,
                                                const std::vector<std::string>& packs,
                                                const RefListing& expected,
                                                const objects::ReadPacer& pacer);

// Names at most 20 refs that are on one side only or have different values.
std::vector<FileDamage> CompareRefListings(const RefListing& of_git, const RefListing& of_store);

}  // namespace repotxn::txn

#endif  // REPOTXN_SERVICES_SCAN_GIT_CHECK_H_
