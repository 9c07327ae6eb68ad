#include "services/restore/restore_filter.h"

#include <algorithm>
#include <type_traits>
#include <utility>
#include <variant>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "services/backup_directory/data_files.h"
#include "storage/status_macros.h"
#include "txn/apply/set_aside.h"
#include "txn/format/bundle.h"
#include "txn/format/layout.h"
#include "wal/format/format_level.h"
#include "wal/format/note_fields.h"

namespace repotxn::txn::backup {
namespace {

// Takes a row of a repository or of its alternates. No value: the row was removed.
absl::Status ApplyCatalogueRow(absl::string_view key, const std::optional<std::string>& value,
                               PlannedCatalogue* catalogue) {
  REPOTXN_ASSIGN_OR_RETURN(const RepositoryId id, RepositoryId::FromBytes(key.substr(2)));
  const bool is_repository = key == RepositoryKey(id);
  if (!value && is_repository) {
    catalogue->rows.erase(id);
  } else if (!value) {
    catalogue->pools.erase(id);
  } else if (is_repository) {
    REPOTXN_ASSIGN_OR_RETURN(catalogue->rows[id], DecodeRepositoryRow(*value));
  } else {
    REPOTXN_ASSIGN_OR_RETURN(catalogue->pools[id], DecodeIds(*value));
  }
  return absl::OkStatus();
}

// The repository whose files the operation changes, unless it changes the catalogue.
const RepositoryId* RepositoryOfFiles(const wal::Operation& operation) {
  return std::visit(
      []<typename T>(const T& each) -> const RepositoryId* {
        if constexpr (std::is_same_v<T, wal::PutFile> || std::is_same_v<T, wal::RemoveFile> ||
                      std::is_same_v<T, wal::MakeDirectory> ||
                      std::is_same_v<T, wal::RemoveDirectory> ||
                      std::is_same_v<T, wal::EditPackedRefs> || std::is_same_v<T, wal::AddPack> ||
                      std::is_same_v<T, wal::RemovePack> ||
                      std::is_same_v<T, wal::ReplaceDerived>) {
          return &each.id;
        } else {
          return nullptr;
        }
      },
      operation);
}

}  // namespace

absl::Status VisitBackupRows(
    Directory* directory, const Descriptor& backup,
    absl::FunctionRef<absl::Status(absl::string_view key, absl::string_view value)> visit) {
  const auto in = DataReader::OpenStream(directory, backup.rows);
  while (true) {
    REPOTXN_ASSIGN_OR_RETURN(const bool at_end, in->AtEnd());
    if (at_end) return absl::OkStatus();
    REPOTXN_ASSIGN_OR_RETURN(const std::string key, in->ReadRecord());
    REPOTXN_ASSIGN_OR_RETURN(const std::string value, in->ReadRecord());
    REPOTXN_RETURN_IF_ERROR(visit(key, value));
  }
}

absl::StatusOr<PlannedCatalogue> ReadPlannedCatalogue(Directory* directory,
                                                      const RestorePlan& plan) {
  PlannedCatalogue catalogue{plan.lsn, {}, {}};
  const auto is_wanted = [](absl::string_view key) {
    return absl::StartsWith(key, "r/") || absl::StartsWith(key, "a/");
  };
  const auto add_row = [&](absl::string_view key, absl::string_view value) {
    if (!is_wanted(key)) return absl::OkStatus();
    REPOTXN_ASSIGN_OR_RETURN(auto versioned, SplitVersion(value));
    return ApplyCatalogueRow(key, std::move(versioned.second), &catalogue);
  };
  const auto add_entry = [&](const wal::DecodedEntry& entry, PieceReader* payload) {
    for (const auto& [key, value] : CatalogueChanges(entry.manifest)) {
      if (is_wanted(key)) REPOTXN_RETURN_IF_ERROR(ApplyCatalogueRow(key, value, &catalogue));
    }
    return SkipPayload(entry.manifest, payload);
  };
  REPOTXN_RETURN_IF_ERROR(VisitBackupRows(directory, *plan.route.backup, add_row));
  REPOTXN_RETURN_IF_ERROR(VisitPlannedEntries(directory, plan, add_entry));
  return catalogue;
}

absl::StatusOr<RestoreFilter> RestoreFilter::OfPath(const PlannedCatalogue& catalogue,
                                                    const std::string& path) {
  const auto found = std::ranges::find_if(catalogue.rows, [&path](const auto& repository) {
    return !repository.second.is_removed() && repository.second.path == path;
  });
  if (found == catalogue.rows.end()) {
    return absl::NotFoundError(
        absl::StrCat("there was no repository ", path, " at LSN ", catalogue.lsn.value()));
  }
  RestoreFilter filter;
  REPOTXN_ASSIGN_OR_RETURN(filter.link_, layout::Repositories().Child(path + ".git"));
  std::set<RepositoryId>& wanted = filter.wanted_.emplace();
  for (std::vector<RepositoryId> left = {found->first}; !left.empty();) {
    const RepositoryId id = left.back();
    left.pop_back();
    const auto pools = catalogue.pools.find(id);
    if (!wanted.insert(id).second || pools == catalogue.pools.end()) continue;
    left.insert(left.end(), pools->second.begin(), pools->second.end());
  }
  return filter;
}

bool RestoreFilter::KeepsRow(absl::string_view key) const {
  // The objects in the bucket are the source's, which may still run, and may delete them.
  if (IsBucketRow(key)) return false;
  if (!wanted_) return true;
  if (absl::StartsWith(key, kRemovedPackPrefix)) {
    const auto row = DecodeRemovedPackKey(key);
    return !row.ok() || Keeps(row->id);
  }
  return !absl::StartsWith(key, kSetAsidePrefix) ||
         std::any_of(wanted_->begin(), wanted_->end(), [key](const RepositoryId& id) {
           return absl::StartsWith(key, SetAsidePrefix(id));
         });
}

bool RestoreFilter::KeepsFile(const storage::StorePath& path) const {
  if (!wanted_ || link_.IsWithin(path)) return true;
  return std::any_of(wanted_->begin(), wanted_->end(), [&path](const RepositoryId& id) {
    const storage::StorePath directory = layout::RepositoryDirectory(id);
    return path.IsWithin(directory) || directory.IsWithin(path);
  });
}

void RestoreFilter::Apply(wal::DecodedEntry* entry) const {
  static_assert(wal::kNoteFields == 9, "Drop what the new field says of other repositories.");
  std::erase_if(entry->manifest.operations, wal::IsBucketOperation);
  if (!wanted_) return;
  std::erase_if(entry->manifest.operations, [this](const wal::Operation& operation) {
    const RepositoryId* const id = RepositoryOfFiles(operation);
    return id != nullptr && !Keeps(*id);
  });
  const auto is_other = [this](const auto& change) { return !Keeps(change.id); };
  std::erase_if(entry->manifest.note.ref_changes, is_other);
  std::erase_if(entry->manifest.note.refs_packed, is_other);
  std::erase_if(entry->manifest.note.objects_removed, is_other);
  std::erase_if(entry->manifest.note.ref_formats, is_other);
  std::erase_if(entry->manifest.note.inventories, is_other);
  std::erase_if(entry->dropped, is_other);
}

}  // namespace repotxn::txn::backup
