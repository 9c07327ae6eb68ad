#include "server/admin/base/retention_record.h"

#include <algorithm>
#include <cstdint>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/string_view.h"
#include "services/scan/offline_options.h"
#include "services/verify/closed_store.h"
#include "storage/file_system.h"
#include "storage/status_macros.h"

namespace repotxn::admin {
namespace {

// Backups carry the files that services/backup/backup_source.h lists.
constexpr absl::string_view kGraceRecordName = "UNREACHABLE_GRACE";
constexpr absl::string_view kOutcomeRecordName = "OUTCOME_RETENTION";
constexpr absl::string_view kHistoryObjectsRecordName = "REF_HISTORY_OBJECTS";
constexpr int64_t kRetentionRecordBytesMax = 32;

storage::StorePath RetentionDirectory() { return storage::StorePath::Literal("meta"); }

absl::Duration ReadRetentionFile(storage::FileSystem& fs, absl::string_view name,
                                 absl::Duration usual) {
  const absl::StatusOr<std::string> text =
      storage::ReadFile(fs, RetentionDirectory() / name, kRetentionRecordBytesMax);
  if (absl::IsNotFound(text.status())) return usual;
  int64_t seconds = 0;
  if (!text.ok() || !absl::SimpleAtoi(*text, &seconds)) return txn::kRetentionMax;
  return std::clamp(absl::Seconds(seconds), usual, txn::kRetentionMax);
}

absl::Status WriteRetentionFile(storage::FileSystem& fs, absl::string_view name,
                                absl::Duration time, absl::Duration usual) {
  time = std::clamp(absl::Ceil(time, absl::Seconds(1)), usual, txn::kRetentionMax);
  if (ReadRetentionFile(fs, name, usual) == time) return absl::OkStatus();
  const storage::StorePath path = RetentionDirectory() / name;
  // A crash may leave the file empty, which reads as the longest time.
  REPOTXN_RETURN_IF_ERROR(
      time == usual
          ? fs.Remove(path)
          : storage::WriteFileSynced(fs, path, absl::StrCat(absl::ToInt64Seconds(time), "\n")));
  return fs.SyncDirectory(RetentionDirectory());
}

}  // namespace

absl::Status RecordRetention(const std::string& root, const txn::StoreOptions& options) {
  REPOTXN_ASSIGN_OR_RETURN(const auto fs, txn::verify::OpenRoot(root));
  const txn::StoreOptions usual;
  REPOTXN_RETURN_IF_ERROR(WriteRetentionFile(*fs, kGraceRecordName, options.unreachable_grace,
                                             usual.unreachable_grace));
  REPOTXN_RETURN_IF_ERROR(
      WriteRetentionFile(*fs, kHistoryObjectsRecordName,
                         options.ref_history_objects_kept.value_or(options.unreachable_grace),
                         usual.unreachable_grace));
  return WriteRetentionFile(*fs, kOutcomeRecordName, options.outcome_retention,
                            usual.outcome_retention);
}

RecordedRetention ReadRecordedRetention(const std::string& root) {
  const txn::StoreOptions usual;
  const auto fs = txn::verify::OpenRoot(root);
  // Then the store cannot be opened either.
  if (!fs.ok()) return {usual.unreachable_grace, usual.outcome_retention, usual.unreachable_grace};
  return {ReadRetentionFile(**fs, kGraceRecordName, usual.unreachable_grace),
          ReadRetentionFile(**fs, kOutcomeRecordName, usual.outcome_retention),
          ReadRetentionFile(**fs, kHistoryObjectsRecordName, usual.unreachable_grace)};
}

}  // namespace repotxn::admin
