#include "services/replica/copy_repositories.h"

#include <algorithm>
#include <memory>
#include <optional>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_set.h"
#include "absl/strings/str_cat.h"
#include "objects/format/git_path.h"
#include "services/replica/arriving_repository.h"
#include "services/replica/uploaded_bundles.h"
#include "services/scan/damage_scan.h"
#include "services/scan/scrub_records.h"
#include "services/scan/twin_packs.h"
#include "storage/base/sync.h"
#include "storage/base/thread.h"
#include "storage/fs/tree_walk.h"
#include "storage/status_macros.h"
#include "txn/apply/set_aside.h"
#include "txn/format/catalogue.h"
#include "txn/format/layout.h"
#include "txn/retention/consumer_table.h"
#include "txn/state/inventory_table.h"
#include "wal/format/byte_order.h"

namespace repotxn::txn {
namespace {

// One call carries at most so many repositories, and ends with the one that passes the bytes.
constexpr size_t kTreesPerCall = 128;
constexpr int64_t kTreeBytesPerCall = 32 << 20;

// The row, or an empty text if there is none.
absl::StatusOr<std::string> RowOrEmpty(storage::MetadataStore& rows, const std::string& key) {
  absl::StatusOr<std::string> value = rows.Get(key);
  return absl::IsNotFound(value.status()) ? std::string() : value;
}

// The repositories whose directories are not what their inventories say, or hold more.
absl::StatusOr<std::set<RepositoryId>> UnsettledRepositories(storage::MetadataStore& rows) {
  std::set<RepositoryId> ids;
  for (const absl::string_view prefix : {kSetAsidePrefix, kRemovedPackPrefix}) {
    const auto add = [&](absl::string_view key, absl::string_view) {
      key.remove_prefix(prefix.size());
      const auto id = prefix == kSetAsidePrefix
                          ? RepositoryId::FromHex(key.substr(0, 2 * RepositoryId::kBytes))
                          : RepositoryId::FromBytes(key.substr(0, RepositoryId::kBytes));
      if (id.ok()) ids.insert(*id);
      return true;
    };
    REPOTXN_RETURN_IF_ERROR(rows.Scan(prefix, storage::PrefixEnd(prefix), add));
  }
  return ids;
}

// What this node's directories held at its last checkpoint.
class OwnRows {
 public:
  // Null if there are none, or they cannot be read. All files are then compared.
  static std::unique_ptr<OwnRows> Open(storage::FileSystem* fs) {
    auto own = std::make_unique<OwnRows>();
    return own->Load(fs).ok() ? std::move(own) : nullptr;
  }

  // Nothing if the directory may differ from the row, or there is no row.
  std::optional<RepositoryInventory> InventoryOf(const RepositoryId& id) const {
    if (doubted_.contains(id)) return std::nullopt;
    const std::string row = rows_->Get(InventoryKey(id)).value_or("");
    auto inventory = DecodeInventoryRow(row);
    if (!inventory.ok() || inventory->lsn > applied_) return std::nullopt;
    return *std::move(inventory);
  }

  bool HasSameLinks(const RepositoryId& id, const std::string& row) const {
    const absl::StatusOr<std::string> own = RowOrEmpty(*rows_, AlternatesKey(id));
    return own.ok() && *own == row && (row.empty() || wal::Load64(row, 0) <= applied_.value());
  }

 private:
  absl::Status Load(storage::FileSystem* fs) {
    REPOTXN_ASSIGN_OR_RETURN(
        rows_, storage::MetadataStore::OpenWith(fs, layout::Metadata(), {.start_read_only = true}));
    REPOTXN_ASSIGN_OR_RETURN(const wal::Positions positions, ConsumerTable::Load(rows_.get()));
    applied_ = positions.applied.lsn;
    REPOTXN_ASSIGN_OR_RETURN(doubted_, UnsettledRepositories(*rows_));
    REPOTXN_ASSIGN_OR_RETURN(const auto damage, ScrubRecords(rows_.get()).LoadDamage());
    for (const auto& [id, files] : damage) doubted_.insert(id);
    return absl::OkStatus();
  }

  std::unique_ptr<storage::MetadataStore> rows_;
  wal::Lsn applied_;
  std::set<RepositoryId> doubted_;
};

class RepositoryCopier {
 public:
  RepositoryCopier(storage::FileSystem* fs, storage::MetadataStore* catalogue,
                   const CopySession* source, const RepositoryCopyOptions& options)
      : fs_(fs), catalogue_(catalogue), source_(source), options_(options), twins_(fs) {}

  absl::StatusOr<CopiedRepositories> Run() {
    REPOTXN_RETURN_IF_ERROR(Survey());
    REPOTXN_RETURN_IF_ERROR(storage::RemoveTree(*fs_, Staged()));
    REPOTXN_RETURN_IF_ERROR(storage::MakeDirectories(*fs_, Staged()));
    {
      std::vector<std::jthread> threads;
      for (int stream = 1; stream < options_.streams; ++stream) {
        if (!storage::AddThread(&threads, [this, stream] { RunStream(stream); }).ok())
          RunStream(stream);
      }
      RunStream(0);
    }
    REPOTXN_RETURN_IF_ERROR(storage::RemoveTree(*fs_, Staged()));
    const storage::MutexLock lock(&mutex_);
    REPOTXN_RETURN_IF_ERROR(failure_);
    return std::move(copied_);
  }

 private:
  static storage::StorePath Staged() { return layout::Staging() / "copied-repositories"; }

  absl::Status Survey() {
    const auto add = [this](absl::string_view key, absl::string_view) {
      const auto id = RepositoryId::FromBytes(key.substr(kInventoryPrefix.size()));
      if (id.ok() && !options_.disputed.contains(*id)) ids_.push_back(*id);
      return true;
    };
    REPOTXN_RETURN_IF_ERROR(
        catalogue_->Scan(kInventoryPrefix, storage::PrefixEnd(kInventoryPrefix), add));
    REPOTXN_ASSIGN_OR_RETURN(unsettled_, UnsettledRepositories(*catalogue_));
    const storage::StorePath top = layout::RepositoryDirectories();
    REPOTXN_ASSIGN_OR_RETURN(const auto parents, storage::ListOrEmpty(*fs_, top));
    for (const storage::DirectoryEntry& parent : parents) {
      if (parent.kind != storage::FileKind::kDirectory) continue;
      REPOTXN_ASSIGN_OR_RETURN(const auto entries, fs_->List(top / parent.name));
      for (const storage::DirectoryEntry& entry : entries) {
        if (const auto id = RepositoryOfDirectory(top / parent.name / entry.name))
          here_.insert(*id);
      }
    }
    if (options_.replaces && !here_.empty()) own_ = OwnRows::Open(fs_);
    return absl::OkStatus();
  }

  void RunStream(int stream) {
    const absl::Status status = [&]() -> absl::Status {
      while (true) {
        REPOTXN_ASSIGN_OR_RETURN(const std::vector<ExpectedRepository> batch, NextBatch());
        if (batch.empty()) return absl::OkStatus();
        REPOTXN_RETURN_IF_ERROR(Bring(batch, Staged() / absl::StrCat(stream)));
      }
    }();
    const storage::MutexLock lock(&mutex_);
    failure_.Update(status);
  }

  // Nothing at the end, or once any stream has failed.
  std::optional<RepositoryId> NextId() ABSL_LOCKS_EXCLUDED(mutex_) {
    const storage::MutexLock lock(&mutex_);
    return failure_.ok() && next_ < ids_.size() ? std::optional(ids_[next_++]) : std::nullopt;
  }

  absl::StatusOr<std::vector<ExpectedRepository>> NextBatch() {
    std::vector<ExpectedRepository> batch;
    int64_t bytes = 0;
    while (batch.size() < kTreesPerCall && bytes < kTreeBytesPerCall) {
      const std::optional<RepositoryId> id = NextId();
      if (!id) break;
      REPOTXN_ASSIGN_OR_RETURN(std::optional<ExpectedRepository> wanted, Plan(*id));
      if (!wanted) continue;
      REPOTXN_RETURN_IF_ERROR(LeaveInBucket(&*wanted));
      for (const auto& [name, item] : wanted->inventory.items()) {
        if (!wanted->present.contains(name) && !wanted->evicted.contains(name)) bytes += item.size;
      }
      batch.push_back(*std::move(wanted));
    }
    return batch;
  }

  // Nothing if the repository is unchanged, or has to be left to FileCopier.
  absl::StatusOr<std::optional<ExpectedRepository>> Plan(const RepositoryId& id) {
    const bool is_here = here_.contains(id);
    REPOTXN_ASSIGN_OR_RETURN(const std::string row, RowOrEmpty(*catalogue_, RepositoryKey(id)));
    if (row.empty() || (is_here && !options_.replaces)) return std::nullopt;
    REPOTXN_ASSIGN_OR_RETURN(const auto versioned, SplitVersion(row));
    REPOTXN_ASSIGN_OR_RETURN(const RepositoryRow repository, DecodeRepositoryRow(versioned.second));
    REPOTXN_ASSIGN_OR_RETURN(const std::string inventory, catalogue_->Get(InventoryKey(id)));
    ExpectedRepository wanted{.id = id, .format = repository.format, .inventory = {}};
    wanted.partition = repository.partition;
    REPOTXN_ASSIGN_OR_RETURN(wanted.inventory, DecodeInventoryRow(inventory));
    REPOTXN_ASSIGN_OR_RETURN(const std::string links, RowOrEmpty(*catalogue_, AlternatesKey(id)));
    if (!links.empty()) {
      REPOTXN_ASSIGN_OR_RETURN(const auto pools, SplitVersion(links));
      REPOTXN_ASSIGN_OR_RETURN(wanted.pools, DecodeIds(pools.second));
    }
    if (!is_here) return wanted;

    const auto own = own_ != nullptr ? own_->InventoryOf(id) : std::nullopt;
    if (own && own->lsn == wanted.inventory.lsn && own->refs == wanted.inventory.refs &&
        own->items() == wanted.inventory.items() && own_->HasSameLinks(id, links) &&
        !unsettled_.contains(id)) {
      REPOTXN_RETURN_IF_ERROR(NoteDone(id, 0, std::ssize(own->items())));
      return std::nullopt;
    }
    if (HasLooseObjects(id)) return std::nullopt;
    REPOTXN_RETURN_IF_ERROR(FindPresentPacks(own, &wanted));
    return wanted;
  }

  absl::Status LeaveInBucket(ExpectedRepository* wanted) {
    REPOTXN_ASSIGN_OR_RETURN(wanted->uploaded, ReadUploadedBundles(*catalogue_, wanted->id));
    // The record of a removed pack stays until the owner retires it.
    std::erase_if(wanted->uploaded, [wanted](const Bundle& bundle) {
      return IsPackStem(bundle.stem()) &&
             FilesInInventory(wanted->inventory, bundle.stem()) != bundle.files;
    });
    for (const Bundle& bundle : wanted->uploaded) {
      for (const BundledFile& file : bundle.files) {
        if (!wanted->present.contains(file.name)) wanted->evicted.insert(file.name);
      }
    }
    return absl::OkStatus();
  }

  bool HasLooseObjects(const RepositoryId& id) {
    const storage::StorePath objects = layout::RepositoryDirectory(id) / "objects";
    const auto entries = storage::ListOrEmpty(*fs_, objects);
    return !entries.ok() || std::ranges::any_of(*entries, [](const storage::DirectoryEntry& entry) {
      return objects::IsFanOutName(entry.name);
    });
  }

  absl::Status FindPresentPacks(const std::optional<RepositoryInventory>& own,
                                ExpectedRepository* wanted) {
    for (const auto& [name, item] : wanted->inventory.items()) {
      if (!IsPackItem(name)) continue;
      REPOTXN_RETURN_IF_ERROR(options_.advance(0, 0));
      const storage::StorePath path = layout::RepositoryDirectory(wanted->id) / name;
      const absl::StatusOr<storage::FileInfo> info = fs_->Stat(path);
      if (!info.ok() || info->size != item.size) continue;
      // A pack from before this node's checkpoint is as good as the scrubber knows it to be.
      const InventoryItem* const known = own ? own->Find(name) : nullptr;
      if ((known != nullptr && *known == item) ||
          Sha256OfFile(*fs_, path).value_or("") == item.sha256()) {
        wanted->present.insert(name);
      }
    }
    return absl::OkStatus();
  }

  absl::Status Bring(const std::vector<ExpectedRepository>& batch,
                     const storage::StorePath& directory) {
    std::string request;
    for (const ExpectedRepository& wanted : batch) {
      AppendCopiedRow(wanted.id.bytes(), "", &request);
      for (const auto* names : {&wanted.present, &wanted.evicted}) {
        for (const std::string& name : *names) AppendCopiedRow(wanted.id.bytes(), name, &request);
      }
    }
    auto next = batch.begin();
    std::optional<ArrivingRepository> arriving;
    auto items = CopyStreamReader::OfItems(
        [&arriving](const CopiedItem& item) { return arriving->TakeItem(item); });
    const auto take = [&](absl::string_view key, absl::string_view value) -> absl::Status {
      if (next == batch.end()) return absl::DataLossError("copy of the store is malformed");
      if (!arriving) REPOTXN_RETURN_IF_ERROR(arriving.emplace(fs_, &*next, directory).Begin());
      if (key == kTreeItemKey) return items.Feed(value);
      if (key == kTreeGoneKey) return arriving->DropItem();
      if (key == kTreeDataKey) {
        REPOTXN_RETURN_IF_ERROR(options_.advance(0, std::ssize(value)));
        return arriving->TakeData(value);
      }
      if (key != kTreeEndKey) return absl::DataLossError("copy of the store is malformed");
      bool is_installed = false;
      if (value.size() == 8) {
        REPOTXN_ASSIGN_OR_RETURN(is_installed, arriving->Install(wal::Lsn(wal::Load64(value, 0))));
      }
      if (is_installed) REPOTXN_RETURN_IF_ERROR(SharePacks(*next));
      REPOTXN_RETURN_IF_ERROR(is_installed
                                  ? NoteDone(next->id, arriving->files(), std::ssize(next->present))
                                  : arriving->Salvage());
      arriving.reset();
      ++next;
      return absl::OkStatus();
    };
    absl::Status status = source_->ReadTrees(request, take);
    if (arriving) status.Update(arriving->Salvage());
    return status;
  }

  absl::Status SharePacks(const ExpectedRepository& repository) {
    for (const auto& [name, item] : repository.inventory.items()) {
      if (repository.evicted.contains(name)) continue;
      const storage::StorePath path = layout::RepositoryDirectory(repository.id) / name;
      REPOTXN_RETURN_IF_ERROR(twins_.Share(repository.partition, path, path));
    }
    return absl::OkStatus();
  }

  absl::Status NoteDone(const RepositoryId& id, int64_t files_sent, int64_t files_kept) {
    {
      const storage::MutexLock lock(&mutex_);
      copied_.done.insert(id);
      copied_.files_sent += files_sent;
      copied_.files_kept += files_kept;
    }
    return options_.advance(1, 0);
  }

  storage::FileSystem* const fs_;
  storage::MetadataStore* const catalogue_;
  const CopySession* const source_;
  const RepositoryCopyOptions& options_;
  TwinPacks twins_;

  // These do not change once the streams run.
  std::vector<RepositoryId> ids_;
  std::set<RepositoryId> unsettled_;
  absl::flat_hash_set<RepositoryId> here_;
  std::unique_ptr<OwnRows> own_;

  storage::Mutex mutex_{storage::MutexRank::kLeaf};
  size_t next_ ABSL_GUARDED_BY(mutex_) = 0;
  absl::Status failure_ ABSL_GUARDED_BY(mutex_);
  CopiedRepositories copied_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace

absl::StatusOr<CopiedRepositories> CopyRepositories(storage::FileSystem* fs,
                                                    storage::MetadataStore* catalogue,
                                                    const CopySession* source,
                                                    const RepositoryCopyOptions& options) {
  return RepositoryCopier(fs, catalogue, source, options).Run();
}

}  // namespace repotxn::txn
