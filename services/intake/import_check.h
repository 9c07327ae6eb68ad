// Decides what of a received repository may enter the store. It applies the survey of an adoption
// to the private copy, which it may change.
//
// A fault of the repository is either a refusal in the report or an error for which
// IsFaultOfImportedRepository() holds. Thread-compatible. The arguments of the constructor must
// outlive it.
#ifndef REPOTXN_SERVICES_INTAKE_IMPORT_CHECK_H_
#define REPOTXN_SERVICES_INTAKE_IMPORT_CHECK_H_

#include <map>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "services/intake/unpacked_repository.h"
#include "txn/adoption.h"
#include "txn/format/entry_effects.h"
#include "txn/import.h"
#include "txn/state/store_root.h"

namespace repotxn::txn {

bool IsFaultOfImportedRepository(const absl::Status& status);
// Puts `name` in front of the message of such a fault.
absl::Status AboutImported(absl::string_view name, const absl::Status& status);

class ImportCheck {
 public:
  ImportCheck(StoreRoot* root, UnpackedRepository* unpacked, const ImportOptions& options,
              ImportReport* report)
      : root_(*root),
        fs_(*root->file_system()),
        unpacked_(*unpacked),
        options_(options),
        report_(*report) {}

  // Call these in order, until the report has a refusal. A fault of the refs is kept for Judge().
  // With `logs_all_refs`, refs that cannot fit in one log entry are refused before they take
  // memory.
  absl::Status Load(bool logs_all_refs);
  absl::Status IndexObjects();
  absl::Status Judge();

  // The files and directories to write, and the objects not to copy (sorted).
  const std::map<std::string, FileState>& files() const { return files_; }
  const std::vector<ObjectId>& open_objects() const { return survey_.open_objects; }

 private:
  absl::Status TakeStoredFiles();
  absl::Status HashObjects();
  // False if Git cannot pack what the refs reach either.
  absl::StatusOr<bool> DropUnreachableObjects(absl::string_view cause);
  absl::Status RunSurvey();
  absl::Status ReadFiles();
  absl::Status ReadOneFile(const std::string& name, const storage::StorePath& path);
  void Refuse(std::vector<AdoptionFinding> refusals);
  void NoteNotCopied(std::string name, absl::string_view reason);

  StoreRoot& root_;
  storage::FileSystem& fs_;
  UnpackedRepository& unpacked_;
  const ImportOptions& options_;
  ImportReport& report_;
  absl::Status loaded_;
  AdoptionReport survey_;
  std::map<std::string, FileState> files_;
  int64_t file_bytes_ = 0;
};

}  // namespace repotxn::txn

#endif  // REPOTXN_SERVICES_INTAKE_IMPORT_CHECK_H_
