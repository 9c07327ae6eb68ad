// Rows in the metadata store, below kSharedPrefix:
//
//   row/<key>  origin (1 byte), flags (1; bit 0 lacks log, 1 created here, 2 member), length of the
//              consumer's name (1), the name, the shared row
#include "services/shared/shared_table.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "storage/log.h"
#include "storage/status_macros.h"
#include "txn/format/catalogue.h"
#include "wal/format/byte_order.h"

namespace repotxn::txn {
namespace {

constexpr absl::string_view kSharedItemPrefix = "row/";
constexpr uint64_t kItemLacksLog = 1, kItemIsCreatedHere = 2, kItemIsMember = 4;
constexpr size_t kItemHeaderBytes = 3;

std::string SharedItemKey(absl::string_view key) {
  return absl::StrCat(kSharedPrefix, kSharedItemPrefix, key);
}

std::string EncodeSharedItem(const SharedTable::Item& item) {
  std::string out;
  wal::AppendLittle(static_cast<uint64_t>(item.origin), 1, &out);
  wal::AppendLittle((item.lacks_log ? kItemLacksLog : 0) |
                        (item.is_created_here ? kItemIsCreatedHere : 0) |
                        (item.is_member ? kItemIsMember : 0),
                    1, &out);
  wal::AppendLittle(item.consumer.size(), 1, &out);
  return out + item.consumer + EncodeSharedRow(item.row);
}

absl::StatusOr<SharedTable::Item> DecodeSharedItem(absl::string_view bytes) {
  if (bytes.size() < kItemHeaderBytes ||
      wal::LoadLittle(bytes, 0, 1) > static_cast<uint64_t>(SharedTable::Origin::kJoined) ||
      bytes.size() - kItemHeaderBytes < wal::LoadLittle(bytes, 2, 1)) {
    return absl::DataLossError("stored shared row is malformed");
  }
  SharedTable::Item item;
  item.origin = static_cast<SharedTable::Origin>(wal::LoadLittle(bytes, 0, 1));
  item.lacks_log = (wal::LoadLittle(bytes, 1, 1) & kItemLacksLog) != 0;
  item.is_created_here = (wal::LoadLittle(bytes, 1, 1) & kItemIsCreatedHere) != 0;
  item.is_member = (wal::LoadLittle(bytes, 1, 1) & kItemIsMember) != 0;
  item.consumer = std::string(bytes.substr(kItemHeaderBytes, wal::LoadLittle(bytes, 2, 1)));
  REPOTXN_ASSIGN_OR_RETURN(item.row,
                           DecodeSharedRow(bytes.substr(kItemHeaderBytes + item.consumer.size())));
  return item;
}

// The row of a group after a consumer at `own` has joined it. No entry is skipped for either.
SharedRow JoinedRow(SharedRow group, const SharedRow& own) {
  if (own.is_dropped || (!group.is_dropped && group.position.lsn <= own.position.lsn)) return group;
  ++group.generation;
  group.position = own.position;
  group.is_dropped = false;
  return group;
}

}  // namespace

SharedTable::SharedTable(storage::MetadataStore* metadata, ConsumerTable* consumers,
                         storage::Clock* clock, wal::NodeName self,
                         std::function<void(bool)> on_pause)
    : metadata_(metadata),
      consumers_(consumers),
      clock_(clock),
      self_(std::move(self)),
      on_pause_(std::move(on_pause)) {}

absl::Status SharedTable::Load() {
  std::map<std::string, Item> items;
  REPOTXN_RETURN_IF_ERROR(metadata_->VisitPrefix(kSharedPrefix, [&](auto key, auto value) {
    key.remove_prefix(kSharedPrefix.size());
    if (!absl::ConsumePrefix(&key, kSharedItemPrefix) || !IsSharedKey(key)) return absl::OkStatus();
    REPOTXN_ASSIGN_OR_RETURN(items[std::string(key)], DecodeSharedItem(value));
    return absl::OkStatus();
  }));
  const storage::MutexLock lock(&mutex_);
  items_ = std::move(items);
  on_pause_(!items_[std::string(kSharedPauseKey)].row.is_removed);
  return absl::OkStatus();
}

void SharedTable::Seed(const SharedRows& rows, wal::Lsn log_start, wal::Positions* positions,
                       storage::MetadataBatch* batch) {
  for (const auto& [key, row] : rows) {
    Item item;
    item.row = row;
    absl::string_view name = key;
    if (absl::ConsumePrefix(&name, kSharedConsumerPrefix) && !row.is_removed && !row.is_dropped &&
        row.position.lsn >= log_start && wal::Acknowledge(positions, name, row.position).ok()) {
      item.consumer = std::string(name);
      if (row.large_files) batch->Put(absl::StrCat(kLargeFilesPrefix, name), "");
    }
    batch->Put(SharedItemKey(key), EncodeSharedItem(item));
  }
}

void SharedTable::Refresh(Item* item) {
  if (item->consumer.empty()) return;
  SharedRow& row = item->row;
  const std::optional<wal::ConsumerPosition> local = consumers_->Find(item->consumer);
  if (!local) {
    const uint64_t generation = std::max(row.generation, item->proposed_generation);
    *item = Item();
    row.generation = NextGeneration(generation, clock_->Now());
  } else if (item->lacks_log || local->acknowledged.lsn == row.position.lsn) {
    row.is_dropped |= local->dropped;
  } else if (local->acknowledged.lsn > row.position.lsn) {
    row.position = local->acknowledged;
    row.is_dropped = local->dropped;
  }
}

std::map<std::string, SharedTable::Item>::iterator SharedTable::Locate(absl::string_view name) {
  const auto found = std::find_if(items_.begin(), items_.end(), [name](const auto& each) {
    return !name.empty() && each.second.consumer == name;
  });
  if (found == items_.end()) return found;
  Refresh(&found->second);
  return found->second.consumer.empty() ? items_.end() : found;
}

absl::Status SharedTable::Save(const std::string& key, Item next, storage::MetadataBatch batch) {
  batch.Put(SharedItemKey(key), EncodeSharedItem(next));
  REPOTXN_RETURN_IF_ERROR(consumers_->WriteDurably(std::move(batch)));
  items_[key] = std::move(next);
  return absl::OkStatus();
}

absl::Status SharedTable::Place(const std::string& key, Item next, absl::string_view former,
                                bool is_retained) {
  const auto write = [&](const wal::LogPosition& position) {
    storage::MetadataBatch batch;
    batch.Put(SharedItemKey(key), EncodeSharedItem(next));
    return consumers_->Replace({next.consumer, position, next.row.is_dropped},
                               {next.row.large_files, is_retained, former}, std::move(batch));
  };
  next.lacks_log = false;
  absl::Status status = write(next.row.position);
  if (absl::IsOutOfRange(status)) {
    next.lacks_log = true;
    status = write(wal::LowWaterMark(consumers_->positions()));
  }
  REPOTXN_RETURN_IF_ERROR(status);
  items_[key] = std::move(next);
  return absl::OkStatus();
}

absl::Status SharedTable::Apply(const std::string& key, Item next) {
  Item& item = items_[key];
  const bool is_new_generation = next.row.generation != item.row.generation;
  absl::string_view name = key;
  if (!absl::ConsumePrefix(&name, kSharedConsumerPrefix)) {
    // The pause takes effect even if the disk is full.
    item = next;
    on_pause_(!next.row.is_removed);
    return is_new_generation ? Save(key, std::move(next)) : absl::OkStatus();
  }
  if (next.row.is_removed) {
    if (!next.consumer.empty()) REPOTXN_RETURN_IF_ERROR(consumers_->Remove(next.consumer));
    item = Item();
    item.row = next.row;
    return is_new_generation ? Save(key, item) : absl::OkStatus();
  }
  if (next.consumer.empty() && !consumers_->Find(name)) {
    next.consumer = std::string(name);
    return Place(key, std::move(next));
  }
  if (next.consumer.empty()) {
    item = std::move(next);
    return absl::OkStatus();
  }
  if (is_new_generation) return Place(key, std::move(next));
  if (next.row.position.lsn > item.row.position.lsn) next.is_read_here = false;
  item = next;
  const std::optional<wal::ConsumerPosition> local = consumers_->Find(next.consumer);
  if (!local) return absl::OkStatus();
  const bool is_reached = next.row.position.lsn >= local->acknowledged.lsn;
  const bool changes_state = local->dropped != next.row.is_dropped;
  if (next.lacks_log ? is_reached || changes_state : is_reached && changes_state) {
    return Place(key, std::move(next));
  }
  return consumers_->Advance(next.consumer, next.row.position);
}

absl::Status SharedTable::ResolveConflict(const std::string& key, const SharedRow& remote) {
  Item next = items_[key];
  const Origin origin = std::exchange(next.origin, Origin::kPublished);
  if (remote.generation == next.proposed_generation && remote.reader == self_) {
    next.row.generation = remote.generation;
    return Save(key, std::move(next));
  }
  next.row = origin == Origin::kJoined ? JoinedRow(remote, next.row) : remote;
  return Place(key, std::move(next));
}

absl::Status SharedTable::MergeRow(const std::string& key, const SharedRow& remote) {
  Item& item = items_[key];
  Refresh(&item);
  if (item.origin != Origin::kPublished) {
    if (remote.is_removed || remote.generation < item.row.generation) return absl::OkStatus();
    REPOTXN_RETURN_IF_ERROR(ResolveConflict(key, remote));
  }
  Item next = item;
  next.row = MergeSharedRows(item.row, remote);
  const bool is_kept = next.row.is_left ? item.is_member : item.is_joined && !item.row.is_dropped;
  if (next.row.is_removed && is_kept) {
    // Another node has left or dropped the group. This one keeps it alive.
    const SharedRow tombstone = std::exchange(next.row, item.row);
    // The group has had these entries already.
    if (tombstone.position.lsn > next.row.position.lsn && !next.row.is_dropped) {
      next.row.position = tombstone.position;
      REPOTXN_RETURN_IF_ERROR(consumers_->Advance(next.consumer, next.row.position));
    }
    next.row.generation = tombstone.generation + 1;
    next.row.reader = self_;
    next.origin = Origin::kJoined;
    return Save(key, std::move(next));
  }
  return Apply(key, std::move(next));
}

SharedRows SharedTable::Merge(const SharedRows& remote, bool is_complete) {
  const storage::MutexLock lock(&mutex_);
  const absl::Time now = clock_->Now();
  SharedRows all = remote;
  if (is_complete) {
    for (const auto& [key, item] : items_) all.try_emplace(key);
  }
  SharedRows changes;
  absl::Status status;
  for (const auto& [key, shown] : all) {
    const absl::Status merged = MergeRow(key, shown);
    status.Update(merged);
    if (!merged.ok()) continue;
    Item& item = items_[key];
    SharedRow row = item.row;
    if (item.origin != Origin::kPublished) {
      if (item.proposed_generation <= std::max(shown.generation, row.generation)) {
        item.proposed_generation = NextGeneration(std::max(shown.generation, row.generation), now);
      }
      row.generation = item.proposed_generation;
    } else if (IsExpiredTombstone(row, now)) {
      storage::MetadataBatch batch;
      batch.Delete(SharedItemKey(key));
      if (row != SharedRow()) status.Update(consumers_->WriteDurably(std::move(batch)));
      row = SharedRow();
      items_.erase(key);
    }
    if (row != shown) changes[key] = row;
  }
  if (!status.ok() && !is_failing_) {
    storage::LogWarning(absl::StrCat("cannot store replicated consumers: ", status.message()));
  }
  is_failing_ = !status.ok();
  return changes;
}

SharedRows SharedTable::Rows() {
  const storage::MutexLock lock(&mutex_);
  SharedRows rows;
  for (auto& [key, item] : items_) {
    Refresh(&item);
    if (item.origin == Origin::kPublished && item.row != SharedRow()) rows[key] = item.row;
  }
  return rows;
}

SharedTable::Item SharedTable::Get(const std::string& key) {
  const storage::MutexLock lock(&mutex_);
  const auto found = items_.find(key);
  if (found == items_.end()) return {};
  Refresh(&found->second);
  return found->second;
}

std::optional<SharedTable::Found> SharedTable::FindByConsumer(absl::string_view name) {
  const storage::MutexLock lock(&mutex_);
  const auto found = Locate(name);
  if (found == items_.end()) return std::nullopt;
  return Found{found->first, found->second};
}

SharedTable::Item SharedTable::NewItem(const std::string& key, absl::string_view name,
                                       Origin origin, const wal::LogPosition& position) {
  Item item;
  item.row = {.generation = items_[key].row.generation + 1,
              .is_removed = false,
              .position = position,
              .reader = self_};
  item.consumer = std::string(name);
  item.origin = origin;
  item.is_created_here = true;
  return item;
}

absl::Status SharedTable::Migrate(const wal::ConsumerPosition& local) {
  const std::string key = absl::StrCat(kSharedConsumerPrefix, local.name);
  const Item& known = items_[key];
  // The name is that of a group which another consumer of this node has joined.
  if (!known.consumer.empty()) return absl::OkStatus();
  Item item = NewItem(key, local.name, Origin::kJoined, local.acknowledged);
  item.row.is_dropped = local.dropped;
  item.row.large_files = consumers_->WantsLargeFiles(local.name);
  if (known.row.is_removed) return Save(key, std::move(item));
  item.origin = Origin::kPublished;
  item.row = JoinedRow(known.row, item.row);
  return Place(key, std::move(item));
}

absl::Status SharedTable::Create(absl::string_view name, const wal::LogPosition& position,
                                 bool large_files, bool is_replicated) {
  const storage::MutexLock lock(&mutex_);
  const std::string key = absl::StrCat(kSharedConsumerPrefix, name);
  const auto found = Locate(name);
  if (!is_replicated) {
    // The stored row may still name a consumer that was removed while the cluster was not running.
    if (items_.contains(key)) REPOTXN_RETURN_IF_ERROR(Save(key, items_[key]));
    return consumers_->Create(name, position, large_files);
  }
  if (found != items_.end() && !found->second.is_created_here) {
    Item next = found->second;
    next.is_created_here = true;
    return Save(found->first, std::move(next));
  }
  const std::optional<wal::ConsumerPosition> local = consumers_->Find(name);
  if (local && found == items_.end()) REPOTXN_RETURN_IF_ERROR(Migrate(*local));
  if (local || !items_[key].row.is_removed) {
    return absl::AlreadyExistsError("a consumer with this name already exists");
  }
  if (position.lsn < wal::LowWaterMark(consumers_->positions()).lsn) {
    return absl::OutOfRangeError("entry has been trimmed from the log");
  }
  Item item = NewItem(key, name, Origin::kCreated, position);
  item.row.large_files = large_files;
  return Place(key, std::move(item));
}

absl::Status SharedTable::Join(absl::string_view name, absl::string_view group,
                               const wal::LogPosition& head) {
  const storage::MutexLock lock(&mutex_);
  const std::string key = absl::StrCat(kSharedConsumerPrefix, group);
  const auto previous = Locate(name);
  if (previous != items_.end() && previous->first == key) {
    Item next = previous->second;
    previous->second.is_joined = next.is_joined = true;
    return std::exchange(next.is_member, true) ? absl::OkStatus() : Save(key, std::move(next));
  }
  std::optional<SharedRow> own;
  if (previous != items_.end()) {
    own = previous->second.row;
    Item left;
    left.row.generation = NextGeneration(own->generation, clock_->Now());
    left.row.is_left = true;
    left.row.position = own->position;
    REPOTXN_RETURN_IF_ERROR(Save(previous->first, std::move(left)));
  } else if (const auto local = consumers_->Find(name)) {
    own = SharedRow{.is_dropped = local->dropped, .position = local->acknowledged};
  }
  Refresh(&items_[key]);
  Item next = items_[key];
  const std::string former = std::exchange(next.consumer, std::string(name));
  if (next.row.is_removed) {
    next = NewItem(key, name, own ? Origin::kJoined : Origin::kCreated, own ? own->position : head);
    next.row.is_dropped = own && own->is_dropped;
  } else if (own) {
    next.row = JoinedRow(next.row, *own);
  }
  next.is_joined = next.is_member = true;
  return Place(key, std::move(next), former);
}

absl::Status SharedTable::Remove(absl::string_view name, const wal::LogPosition& head) {
  const storage::MutexLock lock(&mutex_);
  const auto found = Locate(name);
  REPOTXN_RETURN_IF_ERROR(consumers_->Remove(name));
  if (found == items_.end()) return absl::OkStatus();
  const bool was_joined = found->second.is_joined;
  Refresh(&found->second);
  if (was_joined) found->second.row.position = head;
  return Save(found->first, found->second);
}

bool SharedTable::NoteRead(absl::string_view name) {
  const storage::MutexLock lock(&mutex_);
  if (!consumers_->Find(name)) return true;
  const auto found = Locate(name);
  return found != items_.end() && !std::exchange(found->second.is_read_here, true);
}

SharedRows SharedTable::Lacking() {
  const storage::MutexLock lock(&mutex_);
  SharedRows rows;
  for (const auto& [key, item] : items_) {
    if (item.lacks_log) rows[key] = item.row;
  }
  return rows;
}

absl::Status SharedTable::Regain(const std::string& key, const SharedRow& row) {
  const storage::MutexLock lock(&mutex_);
  Item& item = items_[key];
  Refresh(&item);
  if (!item.lacks_log || item.row.position.lsn < row.position.lsn) return absl::OkStatus();
  return Place(key, item, "", /*is_retained=*/true);
}

}  // namespace repotxn::txn
