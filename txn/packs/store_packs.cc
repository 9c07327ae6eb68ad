#include "txn/packs/store_packs.h"

#include <algorithm>
#include <tuple>
#include <utility>

#include "absl/container/flat_hash_set.h"
#include "objects/format/git_path.h"
#include "objects/read/alternates.h"
#include "storage/base/check.h"
#include "storage/base/errno_status.h"
#include "storage/fs/directory_scope.h"
#include "storage/fs/tree_walk.h"
#include "storage/status_macros.h"
#include "txn/format/layout.h"

namespace repotxn::txn {
namespace {

// The index goes first, because Git takes a pack without one for unfinished.
constexpr objects::PathKind kUnlinkOrder[] = {
    objects::PathKind::kPackIndex, objects::PathKind::kReverseIndex, objects::PathKind::kPackBitmap,
    objects::PathKind::kCruftTimes, objects::PathKind::kPack};

absl::StatusOr<std::vector<RepositoryId>> PoolsOnDisk(storage::FileSystem* fs,
                                                      const RepositoryId& id) {
  REPOTXN_ASSIGN_OR_RETURN(const auto chain,
                           objects::ResolveChain(*fs, layout::RepositoryDirectory(id) / "objects"));
  std::vector<RepositoryId> pools(chain.size());
  std::ranges::transform(chain, pools.begin(),
                         [](const auto& pool) { return SplitRepositoryFile(pool).id; });
  return pools;
}

// Whoever opens all packs by name would fail over one that was lost, until the next scrub. For such
// work, one listing costs little.
absl::Status RelistIfAnyIsLost(storage::FileSystem& fs, StorePacks& packs, const RepositoryId& id) {
  // The caller meets the same error, unless it does not need the files.
  const objects::SharedPackSet set = packs.Newest(id).value_or(nullptr);
  if (set == nullptr || set->packs.empty()) return absl::OkStatus();
  REPOTXN_ASSIGN_OR_RETURN(const auto entries, storage::ListOrEmpty(fs, set->objects / "pack"));
  for (const auto& pack : set->packs) {
    for (const objects::PathKind kind : {objects::PathKind::kPack, objects::PathKind::kPackIndex}) {
      if (std::ranges::binary_search(entries, objects::PackFileName(pack->name, kind), {},
                                     &storage::DirectoryEntry::name))
        continue;
      packs.Relist(id);
      return absl::OkStatus();
    }
  }
  return absl::OkStatus();
}

}  // namespace

// Questions take only this object's mutex for as long as no repository of the chain changes.
class StorePacks::Supplier final : public objects::PackSupplier {
 public:
  Supplier(StorePacks* store, Repository repository)
      : store_(store), chain_{std::move(repository)} {}

  absl::StatusOr<Sets> Current() override {
    while (true) {
      Repository unlisted;
      {
        const storage::MutexLock lock(&mutex_);
        if (sets_ != nullptr && SumOfRevisions() == revisions_) return sets_;
        unlisted = Update();
        if (unlisted == nullptr) return sets_;
      }
      REPOTXN_RETURN_IF_ERROR(store_->List(*unlisted));
    }
  }

  absl::Status NoteMissingFile() override {
    Chain chain;
    {
      const storage::MutexLock lock(&mutex_);
      const storage::MutexLock store(&store_->mutex_);
      for (const Repository& each : chain_) {
        REPOTXN_RETURN_IF_ERROR(each->fault());
        if (!each->has_arriving()) chain.push_back(each);
      }
    }
    // No entry explains it, so another program, such as `git gc`, may have moved the objects.
    for (const Repository& each : chain) {
      REPOTXN_ASSIGN_OR_RETURN(const auto set, objects::ListPackSet(*store_->fs_, each->objects()));
      const storage::MutexLock store(&store_->mutex_);
      for (const auto& pack : set->packs) {
        if (!each->Knows(pack->name)) each->NeedListing();
      }
    }
    return absl::OkStatus();
  }

 private:
  // Revisions only rise, so the same sum means that none has.
  uint64_t SumOfRevisions() const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
    uint64_t sum = 0;
    for (const Repository& each : chain_) sum += each->revision();
    return sum;
  }

  // Returns a repository that has to be listed first, if there is one.
  Repository Update() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
    Chain chain;
    auto sets = std::make_shared<std::vector<objects::SharedPackSet>>();
    const storage::MutexLock store(&store_->mutex_);
    for (const Repository& each : chain_) {
      if (Repository unlisted = store_->AddChain(each->id(), &chain)) return unlisted;
    }
    for (const Repository& each : chain) sets->push_back(each->WithArriving());
    chain_ = std::move(chain);
    sets_ = std::move(sets);
    revisions_ = SumOfRevisions();
    return nullptr;
  }

  StorePacks* const store_;
  storage::Mutex mutex_{storage::MutexRank::kLeaf};
  Chain chain_ ABSL_GUARDED_BY(mutex_);
  Sets sets_ ABSL_GUARDED_BY(mutex_);
  uint64_t revisions_ ABSL_GUARDED_BY(mutex_) = 0;
};

StorePacks::StorePacks(storage::FileSystem* fs, PackKeeper* keeper, PoolsOf pools_of,
                       const objects::OpenPacks::Limits& limits)
    : fs_(fs),
      keeper_(keeper),
      pools_of_(pools_of ? std::move(pools_of) : std::bind_front(PoolsOnDisk, fs)),
      open_packs_(std::make_shared<objects::OpenPacks>(limits)) {}

const StorePacks::Repository& StorePacks::Get(const RepositoryId& id) {
  Repository& repository = repositories_[id];
  if (repository == nullptr) repository = std::make_shared<RepositoryPacks>(id);
  return repository;
}

std::shared_ptr<const RepositoryPacks> StorePacks::Pin(const RepositoryId& id) {
  const storage::MutexLock lock(&mutex_);
  return Get(id);
}

absl::Status StorePacks::List(RepositoryPacks& repository) {
  const uint64_t revision = repository.revision();
  REPOTXN_ASSIGN_OR_RETURN(std::vector<RepositoryId> pools, pools_of_(repository.id()));
  REPOTXN_ASSIGN_OR_RETURN(const auto listed, objects::ListPackSet(*fs_, repository.objects()));
  const storage::MutexLock lock(&mutex_);
  repository.TakeListing(*listed, std::move(pools), revision);
  return absl::OkStatus();
}

template <typename Use>
auto StorePacks::WithListing(const RepositoryId& id, Use use)
    -> decltype(use(std::declval<RepositoryPacks&>())) {
  Repository unlisted;
  while (true) {
    {
      const storage::MutexLock lock(&mutex_);
      const Repository& repository = Get(id);
      if (repository->is_listed()) return use(*repository);
      unlisted = repository;
    }
    REPOTXN_RETURN_IF_ERROR(List(*unlisted));
  }
}

StorePacks::Repository StorePacks::AddChain(const RepositoryId& id, Chain* chain) {
  Repository repository = Get(id);
  if (std::ranges::contains(*chain, repository)) return nullptr;
  chain->push_back(repository);
  if (!repository->is_listed()) return repository;
  for (const RepositoryId& pool : *repository->pools()) {
    if (Repository unlisted = AddChain(pool, chain)) return unlisted;
  }
  return nullptr;
}

absl::StatusOr<objects::SharedPackSet> StorePacks::Newest(const RepositoryId& id) {
  return Readable(id, wal::Lsn::Max(), wal::Lsn::Max());
}

absl::StatusOr<std::vector<std::string>> StorePacks::NewestNames(const RepositoryId& id) {
  REPOTXN_RETURN_IF_ERROR(RelistIfAnyIsLost(*fs_, *this, id));
  REPOTXN_ASSIGN_OR_RETURN(const objects::SharedPackSet set, Newest(id));
  return set->Names();
}

absl::StatusOr<objects::SharedPackSet> StorePacks::Readable(const RepositoryId& id, wal::Lsn at,
                                                            wal::Lsn held_since) {
  return WithListing(id, [&](RepositoryPacks& packs) -> absl::StatusOr<objects::SharedPackSet> {
    REPOTXN_RETURN_IF_ERROR(packs.fault());
    return packs.Readable(at, held_since);
  });
}

absl::StatusOr<std::vector<std::string>> StorePacks::NamesAt(const RepositoryId& id, wal::Lsn at,
                                                             RemovedPacks removed) {
  REPOTXN_RETURN_IF_ERROR(RelistIfAnyIsLost(*fs_, *this, id));
  return WithListing(id, [&](RepositoryPacks& packs) { return packs.NamesAt(at, removed); });
}

bool StorePacks::HadPackAt(const RepositoryId& id, absl::string_view name, wal::Lsn at) const {
  const storage::MutexLock lock(&mutex_);
  const auto found = repositories_.find(id);
  return found == repositories_.end() || found->second->HadPackAt(name, at);
}

objects::PackLister StorePacks::Lister(wal::Lsn at,
                                       std::function<wal::Lsn(const RepositoryId&)> held_since) {
  return [this, at, held_since = std::move(held_since)](
             const storage::StorePath& objects) -> absl::StatusOr<objects::SharedPackSet> {
    const RepositoryFile file = SplitRepositoryFile(objects);
    if (file.name != "objects") return objects::ListPackSet(*fs_, objects);
    if (at == wal::Lsn::Max()) REPOTXN_RETURN_IF_ERROR(RelistIfAnyIsLost(*fs_, *this, file.id));
    return Readable(file.id, at, held_since ? held_since(file.id) : at);
  };
}

absl::StatusOr<std::shared_ptr<objects::ObjectLookup>> StorePacks::OpenLookup(
    const RepositoryId& id, ObjectFormat format) {
  Repository repository;
  {
    const storage::MutexLock lock(&mutex_);
    repository = Get(id);
    repository->has_lookup = true;
  }
  // Without the directory, every object would pass for one that was never there.
  REPOTXN_RETURN_IF_ERROR(fs_->Stat(repository->objects()).status());
  auto supplier = std::make_unique<Supplier>(this, repository);
  REPOTXN_RETURN_IF_ERROR(supplier->Current().status());
  return objects::ObjectLookup::Of(std::move(supplier), fs_,
                                   {.format = format, .open_packs = open_packs_});
}

StorePacks::Arrival StorePacks::Announce(const wal::AddPack& pack, wal::Lsn lsn, bool is_created) {
  const auto announce = [&](RepositoryPacks& packs) -> absl::StatusOr<Arrival> {
    packs.Announce(pack.name, pack.is_cruft(), lsn);
    if (packs.condemned().contains(pack.name)) return Arrival::kRemoved;
    return !packs.is_listed() || packs.live().contains(pack.name) ? Arrival::kLive : Arrival::kNew;
  };
  if (!is_created) {
    if (const auto arrival = WithListing(pack.id, announce); arrival.ok()) return *arrival;
  }
  const storage::MutexLock lock(&mutex_);
  RepositoryPacks& repository = *Get(pack.id);
  if (is_created) repository.TakeListing({repository.objects()}, {}, repository.revision());
  return *announce(repository);
}

void StorePacks::NotePlaced(const wal::AddPack& pack, ObjectFormat format) {
  const storage::StorePath stem = layout::PackFile(pack.id, pack.name, "");
  open_packs_->Drop(stem);
  if (const storage::MutexLock lock(&mutex_); !pack.index.is_inline() || !Get(pack.id)->has_lookup)
    return;
  // The next push will ask this index. After an error, it opens the pack itself.
  auto open =
      objects::Pack::OpenWithIndex(*fs_, stem.Parent(), pack.name, format, pack.index.inline_bytes);
  if (open.ok()) open_packs_->Keep(stem, *std::move(open));
}

template <typename Change>
void StorePacks::ChangeRemoved(const RepositoryId& id, Change change) {
  RepositoryPacks& repository = *Get(id);
  const int64_t before = std::ssize(repository.condemned());
  change(repository);
  const int64_t after = std::ssize(repository.condemned());
  if (after == before) return;
  removed_count_.fetch_add(after - before);
  if (before == 0) with_removed_.insert(id);
  if (after == 0) with_removed_.erase(id);
}

wal::Lsn StorePacks::LastRelinkOfChain(const RepositoryId& id) {
  wal::Lsn last;
  std::vector<RepositoryId> chain = {id};
  for (size_t next = 0; next < chain.size(); ++next) {
    const RepositoryPacks& repository = *Get(chain[next]);
    // Publication cannot read the links, so any relink in the store may concern an unknown chain.
    if (!repository.pools()) return last_relink_;
    last = std::max(last, repository.relinked());
    for (const RepositoryId& pool : *repository.pools()) {
      if (!std::ranges::contains(chain, pool)) chain.push_back(pool);
    }
  }
  return last;
}

std::vector<const wal::AddPack*> StorePacks::Publish(const EntryEffects& effects, wal::Lsn lsn) {
  std::vector<const wal::AddPack*> restored;
  if (effects.packs.empty() && effects.removed_packs.empty() && effects.alternates.empty())
    return restored;
  const bool is_prune = !effects.objects_removed.empty();
  const bool is_merge = effects.only_merges_packs && !is_prune;
  if (!is_merge && !effects.removed_packs.empty() && keeper_ != nullptr) keeper_->NoteRepack(lsn);
  const storage::MutexLock lock(&mutex_);
  for (const wal::AddPack& pack : effects.packs) {
    ChangeRemoved(pack.id, [&](RepositoryPacks& packs) {
      if (packs.Add(pack.name, pack.is_cruft(), lsn)) restored.push_back(&pack);
    });
  }
  for (const ChangedAlternates& changed : effects.alternates) {
    const bool is_created =
        std::ranges::contains(effects.created, changed.id, &wal::CreateRepository::id);
    Get(changed.id)->SetPools(changed.alternates, is_created ? wal::Lsn() : lsn);
    if (!is_created) last_relink_ = lsn;
  }
  for (const wal::RemovePack& pack : effects.removed_packs) {
    // Without a prune, the objects stay in the repository or in a pool. A snapshot that is older
    // than the link to that pool would not look there.
    const wal::Lsn redundant = is_merge ? wal::Lsn() : is_prune ? lsn : LastRelinkOfChain(pack.id);
    ChangeRemoved(pack.id, [&](RepositoryPacks& packs) {
      if (!effects.only_merges_packs) packs.NoteObjectsGivenUp(lsn);
      packs.Remove(pack.name, lsn, redundant);
    });
  }
  if (effects.has_unlink && !REPOTXN_PLANT("check.stale_lookup")) ++unlinks_;
  return restored;
}

void StorePacks::LoadRemoval(const RepositoryId& id, const std::string& name, wal::Lsn lsn) {
  const storage::MutexLock lock(&mutex_);
  ChangeRemoved(id, [&](RepositoryPacks& packs) { packs.Remove(name, lsn, wal::Lsn::Max()); });
}

void StorePacks::Forget(const RepositoryId& id, const std::string& name) {
  const storage::MutexLock lock(&mutex_);
  ChangeRemoved(id, [&](RepositoryPacks& packs) { packs.Forget(name); });
}

int64_t StorePacks::RemovedBytes() const {
  int64_t bytes = 0;
  for (const PackRecord& record : RemovedUpTo(wal::Lsn::Max()))
    bytes += fs_->Stat(record.pack->file).value_or(storage::FileInfo()).size;
  return bytes;
}

wal::Lsn StorePacks::RemovalOf(const RepositoryId& id, absl::string_view name) const {
  if (removed_count() == 0) return wal::Lsn::Zero();
  const storage::MutexLock lock(&mutex_);
  if (!with_removed_.contains(id)) return wal::Lsn::Zero();
  const RepositoryPacks::Records& records = repositories_.at(id)->condemned();
  const auto found = records.find(name);
  return found == records.end() ? wal::Lsn::Zero() : found->second.removed;
}

std::vector<PackRecord> StorePacks::RemovedUpTo(wal::Lsn lsn, const RepositoryId* only) const {
  std::vector<PackRecord> records;
  if (removed_count() > 0) {
    const storage::MutexLock lock(&mutex_);
    const auto [first, end] = only != nullptr
                                  ? with_removed_.equal_range(*only)
                                  : std::pair(with_removed_.begin(), with_removed_.end());
    for (auto id = first; id != end; ++id) {
      for (const auto& [name, record] : repositories_.at(*id)->condemned()) {
        if (record.removed <= lsn) records.push_back(record);
      }
    }
  }
  std::ranges::sort(records, {},
                    [](const PackRecord& r) { return std::tie(r.removed, r.id, r.name()); });
  return records;
}

bool StorePacks::HasRemovedUpTo(const RepositoryId& id, wal::Lsn lsn) const {
  if (removed_count() == 0 || lsn == wal::Lsn::Zero()) return false;
  const storage::MutexLock lock(&mutex_);
  return with_removed_.contains(id) &&
         std::ranges::any_of(repositories_.at(id)->condemned(),
                             [lsn](const auto& each) { return each.second.removed <= lsn; });
}

absl::Status StorePacks::DeleteFiles(const RepositoryId& id, std::vector<PackRecord>* packs) {
  {
    const storage::MutexLock lock(&mutex_);
    RepositoryPacks& repository = *Get(id);
    std::erase_if(*packs, [&](const PackRecord& pack) { return !repository.MayDelete(pack); });
  }
  if (packs->empty()) return absl::OkStatus();
  REPOTXN_DCHECK(keeper_ != nullptr);
  for (const PackRecord& pack : *packs) keeper_->Drop(id, pack.name());
  // Most have only waited in memory, and one listing shows which have not.
  const storage::DirectoryScope directories;
  REPOTXN_ASSIGN_OR_RETURN(const auto entries,
                           storage::ListOrEmpty(*fs_, packs->front().pack->stem.Parent()));
  absl::flat_hash_set<absl::string_view> with_files;
  for (const storage::DirectoryEntry& entry : entries)
    with_files.insert(absl::string_view(entry.name).substr(0, entry.name.rfind('.')));
  for (const PackRecord& pack : *packs) {
    if (with_files.contains(pack.name())) {
      const absl::Status written = keeper_->WriteOutBeforeDeletion(id, pack.removed);
      // This deletion may be the only way to get the space.
      if (!storage::IsOutOfSpace(written)) REPOTXN_RETURN_IF_ERROR(written);
      for (const objects::PathKind kind : kUnlinkOrder) {
        const absl::Status removed = fs_->Remove(layout::PackFile(id, pack.name(), kind));
        REPOTXN_RETURN_IF_ERROR(storage::UnlessNotFound(removed));
      }
    }
    open_packs_->Drop(pack.pack->stem);
    const storage::MutexLock lock(&mutex_);
    Get(id)->NoteFilesGone(pack.name());
  }
  return absl::OkStatus();
}

void StorePacks::Relist(const RepositoryId& id) {
  const storage::MutexLock lock(&mutex_);
  Get(id)->NeedListing();
}

void StorePacks::RelistAll() {
  const storage::MutexLock lock(&mutex_);
  for (const auto& [id, repository] : repositories_) repository->NeedListing();
}

void StorePacks::Reload(const RepositoryId& id) {
  open_packs_->DropBelow(layout::RepositoryDirectory(id));
  Relist(id);
}

void StorePacks::SetFault(const RepositoryId& id, absl::Status fault) {
  const storage::MutexLock lock(&mutex_);
  RepositoryPacks& repository = *Get(id);
  // A borrower may have listed the incomplete directory.
  if (fault.ok() && !repository.fault().ok()) repository.NeedListing();
  repository.set_fault(std::move(fault));
}

void StorePacks::Close(const RepositoryId& id, absl::string_view name) {
  open_packs_->Drop(layout::PackFile(id, name, ""));
}

void StorePacks::CloseAll(const RepositoryId& id) {
  std::vector<std::shared_ptr<const objects::ListedPack>> live;
  {
    const storage::MutexLock lock(&mutex_);
    for (const auto& [name, record] : Get(id)->live()) live.push_back(record.pack);
  }
  for (const auto& pack : live) open_packs_->Drop(pack->stem);
}

void StorePacks::CloseUnused(wal::Lsn oldest) {
  std::vector<std::shared_ptr<const objects::ListedPack>> unused;
  {
    const storage::MutexLock lock(&mutex_);
    absl::erase_if(repositories_, [&](const auto& each) {
      if (each.second.use_count() > 1) return false;
      for (const auto& [name, record] : each.second->live()) unused.push_back(record.pack);
      return each.second->IsAtRest(oldest);
    });
  }
  for (const auto& pack : unused) open_packs_->Drop(pack->stem);
}

}  // namespace repotxn::txn
