// Checks of one repository: its files, its packs, what stock Git says of it, and whether a
// transaction sees the same.
//
// The caller makes sure that the directory does not change during a check.
#ifndef REPOTXN_TXN_VERIFY_REPOSITORY_CHECK_H_
#define REPOTXN_TXN_VERIFY_REPOSITORY_CHECK_H_

#include <functional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "refs/ref_value.h"
#include "services/verify/findings.h"
#include "storage/file_system.h"
#include "txn/store.h"

namespace repotxn::txn::verify {

// Files: no `*.lock`, no temporary file, no special file; every pack has idx and rev, every idx a
// pack; alternates are relative, stay in the store and exist. CheckRepository does this too.
// `is_live`, if set, returns false for a pack that is being added or has been removed.
using PackIsLive = std::function<bool(absl::string_view pack)>;
absl::Status CheckRepositoryFiles(storage::FileSystem& fs, const txn::RepositoryInfo& row,
                                  Findings& findings, const PackIsLive& is_live = nullptr);

// Compares refs and files with their checksums.
void CheckChecksums(txn::Store& store, const txn::RepositoryInfo& row, bool accept, Findings& findings);

// Checks the ref format and, where refs can only be read together, their files. Returns whether Git
// can read the refs. Damage that `findings` mention already is not added again.
bool CheckRefFiles(storage::FileSystem& fs, const txn::RepositoryInfo& row, Findings& findings);

// HEAD and the refs, in the form that CompareRefListings() takes.
std::string RefListing(const refs::RefValue& head,
                       const std::vector<std::pair<refs::RefName, refs::RefValue>>& refs);

// Runs `git fsck` in the absolute `directory`, a copy of the repository at `path`, and compares
// what Git lists with `listing`.
absl::Status CheckCopyWithGit(const std::string& directory, const std::string& path, const std::string& listing,
                              const storage::CancellationToken& cancellation, Findings& findings);

// Everything: files; `git fsck --full --strict` (content errors of old histories are told as notes,
// not as findings: pushing them is allowed); HEAD and `git for-each-ref` equal to what a read
// transaction sees.
absl::Status CheckRepository(storage::FileSystem& fs, txn::Store& store,
                             const txn::RepositoryInfo& row,
                             const storage::CancellationToken& cancellation, Findings& findings);

// Checks the files and objects of a deleted repository. One whose pool has left the store cannot be
// undeleted, and only gets a note.
absl::Status CheckDeletedRepository(storage::FileSystem& fs, txn::Store& store,
                                    const txn::RepositoryInfo& row,
                                    const storage::CancellationToken& cancellation, Findings& findings);

// Compares two listings "name value" (sorted lines), reporting each name on one side only and each
// differing value, at most 20. Pure.
void CompareRefListings(const std::string& repository, const std::string& seen_by_git,
                        const std::string& seen_by_transaction, Findings& findings);

// Lines of `git fsck` output that mean damage: missing, broken, corrupt or mismatching objects, bad
// refs. Dangling and unreachable objects are no damage; content warnings and errors of one object's
// own format are not either. Pure.
std::vector<std::string> DamageInFsckOutput(const std::string& output);

}  // namespace repotxn::txn::verify

#endif  // REPOTXN_TXN_VERIFY_REPOSITORY_CHECK_H_
