// Finds damage in a repository's directory: private to txn/.
//
// These functions take no locks, so a concurrent change can look like damage. RepositoryInspector
// confirms their findings. File names are relative to the repository. Thread-safe.
#ifndef REPOTXN_TXN_DAMAGE_SCAN_H_
#define REPOTXN_TXN_DAMAGE_SCAN_H_

#include <map>
#include <string>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "objects/read/file_check.h"
#include "services/scan/git_check.h"
#include "storage/file_system.h"
#include "txn/scrub.h"

namespace repotxn::txn {

inline constexpr absl::string_view kAlternatesFile = "objects/info/alternates";
// The name under which damage stands that concerns no single file.
inline constexpr const char* kWholeDirectory = ".";

// Returns false for a pack ("pack-<hex>") that is being added or has been removed.
using PackFilter = absl::FunctionRef<bool(absl::string_view pack)>;

// Whether a failed read says something about the file, rather than about this process.
bool IndicatesDamage(const absl::Status& status);

// The sorted names of the files that are part of the repository's replicated state.
absl::StatusOr<std::vector<std::string>> ListRepositoryFiles(storage::FileSystem& fs,
                                                             const storage::StorePath& repository,
                                                             PackFilter is_live);

// Checks the file at `path` as the content of `name`: the checksum of an object file, the syntax of
// refs and config. Other files only have to be readable. kDataLoss if it is damaged.
absl::Status VerifyRepositoryFile(storage::FileSystem& fs, const storage::StorePath& path,
                                  absl::string_view name, const objects::ReadPacer& pacer = {});

// Finds missing files, unparsable refs and config, and refs to missing objects. Does not read
// packs. Unless the directory `is_settled`, it may be between two ref formats.
absl::StatusOr<std::vector<FileDamage>> FindStructuralDamage(storage::FileSystem& fs,
                                                             const storage::StorePath& repository,
                                                             ObjectFormat format,
                                                             PackFilter is_live,
                                                             bool is_settled = true);

// Whether the finding is about a file that a restore writes again or does without.
bool IsMendedByRestore(const FileDamage& damage);
// Whether it is about a file that only speeds up Git.
bool IsDerivedDamage(const FileDamage& damage);

// Whether `name` is the index or reverse index of a pack whose own file `damage` does not name.
bool IsIndexOfIntactPack(absl::string_view name, const std::vector<FileDamage>& damage);

// File name to SHA-256. Object files verify themselves and have an empty digest.
using Inventory = std::map<std::string, std::string>;
// The files of the refs are replaced by one item, kRefsItem, with the digest of ReadRefContent().
absl::StatusOr<Inventory> TakeInventory(storage::FileSystem& fs,
                                        const storage::StorePath& repository, ObjectFormat format,
                                        PackFilter is_live);

// The digest of an item that is damaged.
inline constexpr const char* kUnreadableItem = "unreadable";

absl::StatusOr<std::string> Sha256OfFile(storage::FileSystem& fs, const storage::StorePath& path,
                                         const objects::ReadPacer& pacer = {});

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_DAMAGE_SCAN_H_
