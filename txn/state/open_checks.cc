#include "txn/state/open_checks.h"

#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "storage/fs/tree_walk.h"
#include "storage/status_macros.h"
#include "txn/format/catalogue.h"
#include "txn/format/layout.h"
#include "txn/format/store_file.h"

namespace repotxn::txn {

absl::StatusOr<bool> HasStoreData(storage::FileSystem& fs) {
  for (const storage::StorePath& directory : {layout::Log(), layout::RepositoryDirectories()}) {
    const auto entries = storage::ListOrEmpty(fs, directory, storage::Vanished::kMissingOrReplaced);
    REPOTXN_RETURN_IF_ERROR(entries.status());
    for (const storage::DirectoryEntry& entry : *entries) {
      // An unrelated directory may have a log/ too.
      if (directory != layout::Log() || absl::EndsWith(entry.name, ".seg")) return true;
    }
  }
  return false;
}

storage::StorePath StoreFileCopy() { return layout::Metadata() / "STORE"; }

absl::Status CheckStoreFileCopy(storage::FileSystem& fs, const std::string& content) {
  REPOTXN_ASSIGN_OR_RETURN(const std::string copy, storage::ReadOrEmpty(fs, StoreFileCopy()));
  if (!ParseStoreFile(copy).ok()) return absl::OkStatus();
  // A crash can interrupt a raise of the level, on the first line, between the two files.
  if (absl::EndsWith(content, copy.substr(copy.find('\n')))) return absl::OkStatus();
  return absl::DataLossError(
      "STORE differs from its copy meta/STORE: one is damaged, or meta/ belongs to another store. "
      "If meta/ is the right one, copy the intact file over the other");
}

absl::Status WriteStoreFileCopy(storage::FileSystem& fs, const std::string& content) {
  REPOTXN_ASSIGN_OR_RETURN(const std::string copy, storage::ReadOrEmpty(fs, StoreFileCopy()));
  return copy == content ? absl::OkStatus() : storage::WriteFile(fs, StoreFileCopy(), content);
}

absl::Status ExplainMetadataDamage(const absl::Status& status) {
  if (!absl::IsDataLoss(status)) return status;
  return absl::DataLossError(absl::StrCat("meta/ is damaged: ", status.message(),
                                          ". Restore a backup or run `repotxn rebuild-catalogue`"));
}

std::string CleanMarkerContent(const wal::LogPosition& position) {
  return absl::StrCat("lsn ", position.lsn.value(), "\nchain ", position.chain.ToHex(), "\n");
}

absl::StatusOr<bool> CheckCleanMarker(storage::FileSystem& fs, const wal::LogPosition& applied) {
  REPOTXN_ASSIGN_OR_RETURN(const std::string content,
                           storage::ReadOrEmpty(fs, layout::CleanMarker()));
  const std::string expected = CleanMarkerContent(applied);
  if (content == expected) return true;
  if (absl::StartsWith(expected, content.substr(0, content.find('\0')))) return false;
  return absl::DataLossError(
      absl::StrCat("CLEAN says \"", absl::CEscape(content.substr(0, 80)), "\" but meta/ says \"",
                   absl::CEscape(expected),
                   "\". If meta/ is behind, restore a backup or run `repotxn rebuild-catalogue`; "
                   "if CLEAN is damaged, remove it"));
}

absl::Status CheckLogReachesRows(storage::MetadataStore& metadata, wal::Lsn end) {
  bool has_later_row = false;
  REPOTXN_RETURN_IF_ERROR(metadata.Scan(OutcomeKey(end.Next()), storage::PrefixEnd("o/"),
                                        [&](absl::string_view, absl::string_view) {
                                          has_later_row = true;
                                          return false;
                                        }));
  if (!has_later_row) return absl::OkStatus();
  return absl::DataLossError(
      absl::StrCat("log/ ends at LSN ", end.value(),
                   " but meta/ records later commits: a segment is missing, truncated or damaged"));
}

}  // namespace repotxn::txn
