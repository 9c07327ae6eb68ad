#include "txn/retention/entry_changes.h"

#include <algorithm>
#include <map>
#include <set>
#include <utility>

#include "objects/write/repository_skeleton.h"
#include "refs/ref_operations.h"
#include "storage/status_macros.h"
#include "txn/format/catalogue.h"
#include "wal/format/format_level.h"
#include "wal/format/reserved_keys.h"

namespace repotxn::txn {
namespace {

struct CatalogueChangeDecoder {
  using Change = ConsumedCatalogueChange;
  using Result = std::optional<Change>;

  Result operator()(const wal::CreateRepository& op) const {
    return Change{.kind = op.is_adopted() ? Change::Kind::kAdopted : Change::Kind::kCreated,
                  .repository = op.id,
                  .path = op.path,
                  .format = op.format,
                  .partition = op.partition,
                  .head_target = op.is_adopted() ? "" : op.head_target};
  }
  Result operator()(const wal::SetPath& op) const {
    return Change{.kind = op.old_path.empty() ? Change::Kind::kUndeleted : Change::Kind::kMoved,
                  .repository = op.id,
                  .path = op.path,
                  .old_path = op.old_path};
  }
  Result operator()(const wal::RemoveRepository& op) const {
    auto kind = op.purge ? Change::Kind::kPurged : Change::Kind::kDeleted;
    if (!op.released_to.empty()) kind = Change::Kind::kUnadopted;
    return Change{.kind = kind, .repository = op.id, .path = op.path};
  }
  Result operator()(const wal::LinkAlternate& op) const {
    return Change{.kind = Change::Kind::kLinked, .repository = op.member, .pool = op.pool};
  }
  Result operator()(const wal::UnlinkAlternate& op) const {
    return Change{.kind = Change::Kind::kUnlinked, .repository = op.member, .pool = op.pool};
  }
  Result operator()(const wal::EnsureGroup& op) const {
    return Change{.kind = Change::Kind::kGroupCreated, .path = op.path};
  }
  Result operator()(const wal::RemoveGroup& op) const {
    return Change{.kind = Change::Kind::kGroupRemoved, .path = op.path};
  }
  template <typename Other>
  Result operator()(const Other&) const {
    return std::nullopt;
  }
};

// The log lists files by name and implies their parents. This puts the changes in an order in
// which they can be applied one by one.
class FileChangeList {
 public:
  using Change = ConsumedFileChange;

  void Remove(const RepositoryId& id, const std::string& path) {
    written_.erase({id, path});
    removed_.emplace(id, path);
  }
  void MakeDirectory(const RepositoryId& id, const std::string& path) {
    Add({Change::Kind::kDirectoryCreated, id, path});
  }
  void Add(Change change) {
    const size_t slash = change.path.rfind('/');
    if (slash != std::string::npos) MakeDirectory(change.repository, change.path.substr(0, slash));
    // A directory that was removed and made again may still have files, so it is not a removal.
    removed_.erase({change.repository, change.path});
    Change& slot = written_[{change.repository, change.path}];
    slot = std::move(change);
  }

  std::vector<Change> Take() {
    std::vector<Change> changes;
    for (auto name = removed_.rbegin(); name != removed_.rend(); ++name) {
      changes.push_back({Change::Kind::kRemoved, name->first, name->second});
    }
    for (auto& [name, change] : written_) changes.push_back(std::move(change));
    return changes;
  }

 private:
  std::set<std::pair<RepositoryId, std::string>> removed_;
  std::map<std::pair<RepositoryId, std::string>, Change> written_;
};

absl::StatusOr<ConsumedFileChange> DecodePutFile(const wal::PutFile& put, LargeFileReader read) {
  ConsumedFileChange change{ConsumedFileChange::Kind::kWritten, put.id, put.path, put.mode};
  if (put.content.is_payload()) {
    change.size = put.content.payload.size;
    REPOTXN_ASSIGN_OR_RETURN(change.content, read(put.content.payload));
  } else {
    change.size = std::ssize(put.content.inline_bytes);
    change.content = put.content.inline_bytes;
  }
  return change;
}

absl::StatusOr<ConsumedKeyChange> DecodeLoggedKey(wal::PartitionId partition,
                                                  absl::string_view logged) {
  std::optional<OwnedKey> owned = SplitLoggedKey(logged);
  if (!owned) return absl::DataLossError("log entry has a key that belongs to no key space");
  return ConsumedKeyChange{owned->repository ? KeySpace::OfRepository(*owned->repository)
                                             : KeySpace::OfPartition(partition),
                           std::move(owned->key)};
}

}  // namespace

std::vector<ConsumedCatalogueChange> DecodeCatalogueChanges(const wal::Manifest& manifest) {
  std::vector<ConsumedCatalogueChange> changes;
  for (const wal::Operation& operation : manifest.operations) {
    if (auto change = std::visit(CatalogueChangeDecoder(), operation)) {
      changes.push_back(*std::move(change));
    }
  }
  // The log is in id order, in which a link may precede the creation of its pool.
  std::stable_sort(changes.begin(), changes.end(), [](const auto& a, const auto& b) {
    if (a.kind != b.kind) return a.kind < b.kind;
    return a.kind == ConsumedCatalogueChange::Kind::kGroupRemoved ? b.path < a.path
                                                                  : a.path < b.path;
  });
  return changes;
}

absl::StatusOr<std::vector<ConsumedFileChange>> DecodeFileChanges(const wal::Manifest& manifest,
                                                                  LargeFileReader read) {
  FileChangeList list;
  for (const wal::Operation& operation : manifest.operations) {
    if (refs::IsRefOperation(operation)) continue;
    if (const auto* create = std::get_if<wal::CreateRepository>(&operation)) {
      if (create->is_adopted()) continue;
      const std::string config = objects::SkeletonConfig(create->format);
      list.Add({ConsumedFileChange::Kind::kWritten, create->id, "config", 0644, std::ssize(config),
                config});
    } else if (const auto* put = std::get_if<wal::PutFile>(&operation)) {
      REPOTXN_ASSIGN_OR_RETURN(ConsumedFileChange change, DecodePutFile(*put, read));
      list.Add(std::move(change));
    } else if (const auto* make = std::get_if<wal::MakeDirectory>(&operation)) {
      list.MakeDirectory(make->id, make->path);
    } else if (const auto* file = std::get_if<wal::RemoveFile>(&operation)) {
      list.Remove(file->id, file->path);
    } else if (const auto* directory = std::get_if<wal::RemoveDirectory>(&operation)) {
      list.Remove(directory->id, directory->path);
    }
  }
  return list.Take();
}

absl::StatusOr<std::vector<ConsumedKeyChange>> DecodeKeyChanges(const wal::Manifest& manifest) {
  std::vector<ConsumedKeyChange> changes;
  for (const wal::Operation& operation : manifest.operations) {
    if (wal::IsBucketOperation(operation)) continue;
    if (const auto* put = std::get_if<wal::PutKey>(&operation)) {
      if (wal::IsReservedKey(put->key)) continue;
      REPOTXN_ASSIGN_OR_RETURN(changes.emplace_back(), DecodeLoggedKey(put->partition, put->key));
      changes.back().value = put->value;
    } else if (const auto* erase = std::get_if<wal::DeleteKey>(&operation)) {
      if (wal::IsReservedKey(erase->key)) continue;
      REPOTXN_ASSIGN_OR_RETURN(changes.emplace_back(),
                               DecodeLoggedKey(erase->partition, erase->key));
    }
  }
  return changes;
}

}  // namespace repotxn::txn
