#include "txn/packs/repository_packs.h"

#include <algorithm>
#include <tuple>

#include "storage/base/check.h"
#include "txn/format/layout.h"
#include "txn/format/lost_race.h"

namespace repotxn::txn {

RepositoryPacks::RepositoryPacks(const RepositoryId& id)
    : id_(id), objects_(layout::RepositoryDirectory(id) / "objects") {}

void RepositoryPacks::TakeListing(const objects::PackSet& listed, std::vector<RepositoryId> pools,
                                  uint64_t revision) {
  if (is_listed_ || revision < listings_void_before_) return;
  Records found;
  for (const auto& pack : listed.packs) {
    auto known = live_.extract(pack->name);
    if (!known && Knows(pack->name)) continue;
    PackRecord& record = found[pack->name] = known ? std::move(known.mapped()) : PackRecord{id_};
    // An entry that was published during the listing knows better whether it is a cruft pack.
    if (record.revision <= revision && (!known || !arriving_.contains(pack->name)))
      record.pack = pack;
  }
  // The others are lost, unless the listing was too early for them.
  if (fault_.ok())
    absl::erase_if(live_, [&](const auto& each) { return each.second.revision <= revision; });
  live_.merge(found);
  if (!pools_) pools_ = std::move(pools);
  has_loose_objects_ = listed.has_loose_objects;
  is_listed_ = true;
  NoteChange({});
}

void RepositoryPacks::NeedListing() {
  is_listed_ = false;
  listings_void_before_ = ++revision_;
}

void RepositoryPacks::NoteChange(wal::Lsn lsn) {
  published_ = std::max(published_, lsn);
  changed_.store(std::max(changed(), lsn).value());
  newest_ = nullptr;
  ++revision_;
}

void RepositoryPacks::Announce(const std::string& name, bool is_cruft, wal::Lsn lsn) {
  // Deferred work is tried again, perhaps just after the publication.
  if (lsn <= published_) return;
  Arriving& arriving = arriving_.try_emplace(name, lsn, is_listed_).first->second;
  arriving.newest = std::max(arriving.newest, lsn);
  arriving.pack = std::make_shared<const objects::ListedPack>(objects_, name, is_cruft);
  changed_.store(std::max(changed(), lsn).value());
  ++revision_;
}

bool RepositoryPacks::Add(const std::string& name, bool is_cruft, wal::Lsn lsn) {
  NoteChange(lsn);
  const auto arriving = arriving_.find(name);
  // Without an announcement and a listing before it, the pack may have been there all along.
  const bool is_known = arriving != arriving_.end() && arriving->second.follows_listing;
  std::shared_ptr<const objects::ListedPack> pack;
  if (arriving != arriving_.end() && arriving->second.newest <= lsn)
    pack = std::move(arriving_.extract(arriving).mapped().pack);
  if (pack == nullptr || pack->is_cruft != is_cruft)
    pack = std::make_shared<const objects::ListedPack>(objects_, name, is_cruft);
  const auto old = condemned_.extract(name);
  const auto [place, is_new] = live_.try_emplace(name, PackRecord{id_});
  PackRecord& record = place->second;
  REPOTXN_DCHECK(is_new || old.empty());
  if (is_new) {
    record.added = lsn;
    record.absent_since = old ? old.mapped().removed : is_known ? wal::Lsn() : lsn;
  }
  record.pack = std::move(pack);
  record.revision = revision();
  return !old.empty();
}

void RepositoryPacks::Remove(const std::string& name, wal::Lsn lsn, wal::Lsn redundant_since) {
  REPOTXN_DCHECK(lsn > wal::Lsn::Zero());
  NoteChange(lsn);
  auto old = live_.extract(name);
  PackRecord& record = condemned_[name] =
      old ? std::move(old.mapped())
          : PackRecord{id_, std::make_shared<const objects::ListedPack>(objects_, name, false)};
  record.removed = lsn;
  record.redundant_since = redundant_since;
  if (lsn > last_removal_.first) last_removal_ = {lsn, name};
}

void RepositoryPacks::SetPools(std::vector<RepositoryId> pools, wal::Lsn relinked) {
  NoteChange(relinked);
  pools_ = std::move(pools);
  relinked_ = relinked;
}

bool RepositoryPacks::MayDelete(const PackRecord& record) const {
  // It may have been added again, and perhaps removed once more.
  const auto found = condemned_.find(record.name());
  return found != condemned_.end() && found->second.removed == record.removed &&
         !arriving_.contains(record.name());
}

void RepositoryPacks::NoteFilesGone(const std::string& name) {
  if (const auto found = condemned_.find(name); found != condemned_.end())
    found->second.has_files = false;
}

void RepositoryPacks::Forget(const std::string& name) {
  condemned_.erase(name);
  // A listing that is under way may have seen its files.
  if (!is_listed_) NeedListing();
}

objects::SharedPackSet RepositoryPacks::MakeSet(std::vector<const PackRecord*> records) const {
  REPOTXN_DCHECK(is_listed_);
  records.reserve(records.size() + live_.size());
  for (const auto& [name, record] : live_) records.push_back(&record);
  // What was just added is asked for soon.
  std::ranges::sort(records, [](const PackRecord* a, const PackRecord* b) {
    return std::tie(a->removed, b->added, a->name()) < std::tie(b->removed, a->added, b->name());
  });
  auto set = std::make_shared<objects::PackSet>(objects_);
  set->has_loose_objects = has_loose_objects_;
  set->packs.reserve(records.size());
  for (const PackRecord* const record : records) set->packs.push_back(record->pack);
  return set;
}

const objects::SharedPackSet& RepositoryPacks::Newest() {
  if (newest_ != nullptr) return newest_;
  std::vector<const PackRecord*> removed;
  if (REPOTXN_PLANT("lookup answers from condemned files")) {
    for (const auto& [name, record] : condemned_) removed.push_back(&record);
  }
  return newest_ = MakeSet(std::move(removed));
}

objects::SharedPackSet RepositoryPacks::WithArriving() {
  if (arriving_.empty()) return Newest();
  auto set = std::make_shared<objects::PackSet>(*Newest());
  for (const auto& [name, arriving] : arriving_) set->packs.push_back(arriving.pack);
  std::sort(set->packs.end() - std::ssize(arriving_), set->packs.end(),
            [](const auto& a, const auto& b) { return a->name < b->name; });
  return set;
}

objects::SharedPackSet RepositoryPacks::Readable(wal::Lsn at, wal::Lsn held_since) {
  if (last_removal_.first <= at) return Newest();
  std::vector<const PackRecord*> removed;
  for (const auto& [name, record] : condemned_) {
    if (record.removed > at && record.has_files &&
        (record.redundant_since > at || record.removed > held_since))
      removed.push_back(&record);
  }
  return removed.empty() ? Newest() : MakeSet(std::move(removed));
}

absl::StatusOr<std::vector<std::string>> RepositoryPacks::NamesAt(wal::Lsn at,
                                                                  RemovedPacks removed) const {
  REPOTXN_DCHECK(is_listed_);
  if (removed == RemovedPacks::kAbort && last_removal_.first > at) {
    return LostToPackChange("packs of the repository were removed concurrently", id_,
                            last_removal_.second);
  }
  std::vector<std::string> names;
  for (const Records* const records : {&live_, &condemned_}) {
    if (records == &condemned_ && removed != RemovedPacks::kIncluded) break;
    for (const auto& [name, record] : *records) {
      if (records == &condemned_ && record.removed <= at) continue;
      if (record.absent_since > at)
        return LostToPackChange("a pack was removed and added again concurrently", id_, name);
      if (record.added <= at) names.push_back(name);
    }
  }
  std::ranges::sort(names);
  return names;
}

bool RepositoryPacks::HadPackAt(absl::string_view name, wal::Lsn at) const {
  for (const Records* const records : {&live_, &condemned_}) {
    if (const auto found = records->find(name); found != records->end())
      return found->second.added <= at;
  }
  return !arriving_.contains(name);
}

}  // namespace repotxn::txn
