// What the source of a repository had at its last import: a digest of each ref and file.
//
// The record is in the repository's keys, so it is committed, replicated and backed up with what it
// describes. docs/internals/formats.md has the layout. A damaged record matches nothing, which
// turns updates into conflicts but loses no data.
//
// Thread-compatible. Errors are those of the transaction.
#ifndef REPOTXN_SERVICES_INTAKE_IMPORT_RECORD_H_
#define REPOTXN_SERVICES_INTAKE_IMPORT_RECORD_H_

#include <map>
#include <string>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "refs/ref_value.h"
#include "txn/format/entry_effects.h"
#include "txn/transaction.h"

namespace repotxn::txn {

// Each is empty for what is absent.
std::string ImportDigestOf(const refs::RefValue& value);
std::string ImportDigestOf(absl::string_view name, const FileState& file);
std::string ImportDigestOfSource(absl::string_view source_id);
// The name of that digest in a record, which no ref or file has.
inline constexpr absl::string_view kSourceItem = "/";
// Stands for the digest of a hook that was left out.
inline constexpr absl::string_view kLeftOutDigest = "----------------";

class ImportRecord {
 public:
  // Empty if the repository has none.
  static absl::StatusOr<ImportRecord> Read(Transaction& transaction, const RepositoryId& id);
  // Stages the keys that differ.
  absl::Status Write(Transaction& transaction, const RepositoryId& id) const;

  bool empty() const { return digests_.empty(); }
  // No ordinary file has the name of a ref, so both share one name space.
  std::string Find(absl::string_view name) const;
  void Set(absl::string_view name, absl::string_view digest);

 private:
  std::map<std::string, std::string> digests_;  // By the digest of the name.
};

}  // namespace repotxn::txn

#endif  // REPOTXN_SERVICES_INTAKE_IMPORT_RECORD_H_
