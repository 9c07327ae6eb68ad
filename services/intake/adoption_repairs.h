// Converts what a store cannot keep as it is into an equivalent form: symbolic links, version 1
// pack indexes, extensions that only restate a default, and missing empty directories.
//
// The source must stay untouched until its adoption has committed. So the repairs are first applied
// to a *stand-in*, a tree of hard links in staging/, and that is surveyed. The adoption's log entry
// then sets the originals aside and writes their replacements.
//
// Thread-compatible.
#ifndef REPOTXN_TXN_MAINTENANCE_ADOPTION_REPAIRS_H_
#define REPOTXN_TXN_MAINTENANCE_ADOPTION_REPAIRS_H_

#include <map>
#include <memory>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "absl/time/time.h"
#include "refs/ref_name.h"
#include "storage/file_system.h"
#include "txn/adoption_plan.h"
#include "txn/format/entry_effects.h"

namespace repotxn::txn {

// All paths are relative to the repository.
struct AdoptionRepairs {
  std::map<std::string, FileState> files;  // Files and directories to write.
  std::map<std::string, refs::RefName> symbolic_refs;
  std::vector<std::string> reindexed_packs;  // Stems.
  bool lacks_directories = false;
  std::vector<AdoptionFinding> set_aside;
  std::vector<AdoptionFinding> notes;
  std::vector<AdoptionFinding> refusals;  // Links and special files that cannot be repaired.

  bool empty() const { return files.empty() && set_aside.empty() && !lacks_directories; }
};

class RepairPlanner {
 public:
  // `fs` must outlive the planner.
  explicit RepairPlanner(storage::FileSystem* fs) : fs_(fs) {}

  // Changes nothing. Errors: those of the disk.
  absl::StatusOr<AdoptionRepairs> Plan(const storage::StorePath& repository);

 private:
  absl::Status PlanBelow(const storage::StorePath& repository, AdoptionRepairs* repairs);
  absl::Status PlanFile(const storage::StorePath& file, const std::string& path,
                        AdoptionRepairs* repairs);
  absl::Status PlanLink(const storage::StorePath& link, const std::string& path,
                        AdoptionRepairs* repairs);
  // Plans `path` as a copy of `from` in `fs`, following links.
  absl::Status PlanCopy(storage::FileSystem& fs, const storage::StorePath& from,
                        const std::string& path, int depth, AdoptionRepairs* repairs);

  storage::FileSystem* const fs_;
  // Copied contents, each held once: thousands of repositories may link to the same hook.
  std::map<absl::string_view, std::shared_ptr<const std::string>> contents_;
};

// `config` without the extensions that change nothing in a bare repository but that older versions
// of Git refuse, such as refStorage=files. Unchanged if it has none or is malformed.
std::string WithoutNeedlessExtensions(const std::string& config);

// Creates the stand-in for `repository` at `target`, borrowing from the repository directories
// `lenders`. Errors: those of the disk; kDataLoss if Git cannot index a pack.
absl::Status BuildStandIn(storage::FileSystem& fs, const storage::StorePath& repository,
                          const AdoptionRepairs& repairs,
                          const std::vector<storage::StorePath>& lenders,
                          const storage::StorePath& target, absl::Duration timeout,
                          int lock_descriptor);

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_MAINTENANCE_ADOPTION_REPAIRS_H_
