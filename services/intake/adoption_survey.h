// Looks at a bare repository that may be adopted: everything that its adoption needs to know. Changes nothing.
//
// Thread-safe (no state).
#ifndef REPOTXN_TXN_ADOPTION_SURVEY_H_
#define REPOTXN_TXN_ADOPTION_SURVEY_H_

#include <map>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "services/scan/fsck_verdict.h"
#include "storage/file_system.h"
#include "storage/ref_format.h"
#include "txn/adoption.h"

namespace repotxn::txn {

struct Survey {
  storage::StorePath source;
  AdoptionReport report;  // without path, id and LSN
  std::string head_target;
  // Repository directories whose objects it borrows, first level, in order.
  std::vector<storage::StorePath> lenders;
  // Packs (stems) that hold open objects: they are set aside, and what else they hold is packed anew.
  std::vector<std::string> split_packs;
  // Packs (stems) without a reverse index, which every pack of a store has: they get one.
  std::vector<std::string> packs_without_rev;
  // Packs not named pack-<hash>, as new stem -> old stem. They are linked under the new stem, and the old names set aside.
  std::map<std::string, std::string> renamed_packs;
  RefFormat ref_format = RefFormat::kFiles;
  // The packs that the repository keeps as they are, by the stems that they will have.
  std::vector<std::string> packs = {};
};

// What stands in the way of the adoption is in report.refusals; the dear steps (content, closure) are left out once
// there is one. Errors: those of the disk and of Git children; kNotFound when there is no directory `source`.
// If a store has held the repository (`was_stored`), history that is complete but that Git cannot clone is only noted.
absl::StatusOr<Survey> SurveyRepository(storage::FileSystem& fs, const storage::StorePath& source,
                                        absl::Time now, const AdoptOptions& options, int lock_descriptor,
                                        bool was_stored = false);

// The first step of a survey alone, which judges the files and `config` and runs no program.
absl::StatusOr<AdoptionReport> SurveyFiles(storage::FileSystem& fs, const storage::StorePath& source);

// Runs `git fsck` in `repository`, which hashes its objects and those of its alternates. It finds nothing in a file system
// without a disk.
absl::StatusOr<FsckVerdict> RunFsck(storage::FileSystem& fs, const storage::StorePath& repository,
                                    const AdoptOptions& options, int lock_descriptor);
// The reason for which `verdict` refuses a repository, with paths relative to `shown`, or nothing. Missing objects are left to
// the survey, which names the refs that need them.
std::string RefusalByFsck(const FsckVerdict& verdict, storage::FileSystem& fs, const storage::StorePath& shown);

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_ADOPTION_SURVEY_H_
