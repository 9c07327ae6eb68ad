// Keeps what objects/config/confined_rules.h bars out of an import, for ImportOptions::is_confined.
// What the repository at the path already has may stay.
//
// Errors are those of the disk and the transaction. Thread-compatible. The arguments of the
// constructor must outlive it.
#ifndef REPOTXN_SERVICES_INTAKE_IMPORT_CONFINEMENT_H_
#define REPOTXN_SERVICES_INTAKE_IMPORT_CONFINEMENT_H_

#include <map>
#include <optional>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "objects/config/parsed_config.h"
#include "services/intake/unpacked_repository.h"
#include "txn/import.h"
#include "txn/transaction.h"

namespace repotxn::txn {

class ImportConfinement {
 public:
  ImportConfinement(storage::FileSystem* fs, UnpackedRepository* copy, const ImportOptions& options,
                    ImportReport* report)
      : fs_(*fs), copy_(*copy), options_(options), report_(*report) {}

  // Adds refusals to the report, or with ImportOptions::leaves_out changes the private copy. Call
  // it before anything obeys the copy's settings. `updated` is zero for a new repository.
  absl::Status Apply(Transaction& transaction, const RepositoryId& updated);

  // For the transaction that commits an update. kUnavailable if a file that Apply() has relied on
  // has changed, since the update could then bring back what an operator has just removed.
  absl::Status CheckIsCurrent(Transaction& transaction) const;

 private:
  absl::StatusOr<std::optional<FileValue>> ReadStored(Transaction& transaction,
                                                      const std::string& name) const;
  absl::Status ConfineSettings(Transaction& transaction, const std::string& name);
  absl::Status ConfineFile(Transaction& transaction, const std::string& name,
                           const storage::StorePath& path, const objects::ParsedConfig& settings);
  void Bar(const std::string& name, const std::string& why);

  storage::FileSystem& fs_;
  UnpackedRepository& copy_;
  const ImportOptions& options_;
  ImportReport& report_;
  RepositoryId updated_;
  std::map<std::string, std::optional<FileValue>> relied_on_;
};

}  // namespace repotxn::txn

#endif  // REPOTXN_SERVICES_INTAKE_IMPORT_CONFINEMENT_H_
