// Brings an imported repository up to date. Each ref and file is merged from three values: that of
// the source, that of the store, and that of the last import.
//
// Thread-safe (no state). Errors are those of the transaction.
#ifndef REPOTXN_SERVICES_INTAKE_IMPORT_UPDATE_H_
#define REPOTXN_SERVICES_INTAKE_IMPORT_UPDATE_H_

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "services/intake/import_record.h"
#include "services/intake/unpacked_repository.h"
#include "txn/import.h"

namespace repotxn::txn {

// A source that ImportCheck has passed.
struct ImportedState {
  const std::vector<refs::NamedRef>& refs;
  const std::map<std::string, FileState>& files;
  const std::vector<AdoptionFinding>& left_out;
  const std::string& source_id;
};

ImportRecord RecordOfImport(const ImportedState& source);

// Writes a file or directory of such a source.
absl::Status StageImportedFile(Transaction& transaction, const RepositoryId& id,
                               const std::string& name, const FileState& file);

// What repository `id` needs for the refs of `source`. Nothing if it needs all objects.
absl::StatusOr<std::optional<ImportNeeds>> FindImportNeeds(Transaction& transaction,
                                                           const RepositoryId& id,
                                                           const UnpackedRepository& source);

struct StagedUpdate {
  int64_t refs = 0;
  int64_t files = 0;
  std::vector<AdoptionFinding> notes;
  // What both sides have changed. If there is any, the transaction must not commit.
  std::vector<AdoptionFinding> conflicts;
};

// Stages the refs, the files and the new record. The new objects must be staged already. All that
// it compares is a declared read, so a concurrent push makes the commit conflict.
absl::StatusOr<StagedUpdate> StageImportUpdate(Transaction& transaction, const RepositoryId& id,
                                               const ImportedState& source,
                                               const ImportOptions& options);

}  // namespace repotxn::txn

#endif  // REPOTXN_SERVICES_INTAKE_IMPORT_UPDATE_H_
