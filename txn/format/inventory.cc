#include "txn/format/inventory.h"

#include <algorithm>
#include <cstring>
#include <limits>
#include <variant>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "objects/format/git_path.h"
#include "objects/write/repository_skeleton.h"
#include "refs/ref_operations.h"
#include "storage/base/check.h"
#include "storage/store_path.h"
#include "txn/format/layout.h"
#include "wal/format/byte_order.h"
#include "wal/format/note_fields.h"

namespace repotxn::txn {
namespace {

constexpr size_t kInventoryHeaderBytes = 16;
constexpr size_t kInventoryItemBytes = 4 + 8 + storage::kSha256Bytes;  // Without the path.
constexpr uint64_t kExecutableItemBit = uint64_t{1} << 63;

absl::Status MalformedInventory() { return absl::DataLossError("malformed inventory"); }

InventoryChange& InventoryChangeOf(const RepositoryId& id, std::vector<InventoryChange>* changes) {
  const auto place = std::partition_point(changes->begin(), changes->end(),
                                          [&id](const auto& change) { return change.id < id; });
  if (place != changes->end() && place->id == id) return *place;
  InventoryChange& added = *changes->emplace(place);
  added.id = id;
  return added;
}

InventoryItem ItemOfPayload(const wal::PayloadFile& file) {
  return InventoryItem::OfDigest(file.size, file.sha256);
}

void AddItemChanges(const wal::Operation& operation, std::vector<InventoryChange>* changes) {
  const auto set = [changes](const RepositoryId& id, std::string path,
                             const std::optional<InventoryItem>& item) {
    InventoryChangeOf(id, changes).items.emplace_back(std::move(path), item);
  };
  if (const auto* pack = std::get_if<wal::AddPack>(&operation)) {
    for (const objects::PathKind kind : objects::kPackFiles) {
      set(pack->id, objects::PackFilePath(pack->name, kind),
          ItemOfPayload(layout::PayloadFileOf(*pack, kind)));
    }
  } else if (const auto* put = std::get_if<wal::PutFile>(&operation)) {
    InventoryItem item = put->content.is_payload()
                             ? ItemOfPayload(put->content.payload)
                             : InventoryItem::OfContent(put->content.inline_bytes);
    item.is_executable = IsExecutable(put->mode);
    set(put->id, put->path, item);
  } else if (const auto* remove = std::get_if<wal::RemoveFile>(&operation)) {
    set(remove->id, remove->path, std::nullopt);
  } else if (const auto* make = std::get_if<wal::MakeDirectory>(&operation)) {
    set(make->id, make->path, std::nullopt);
  } else if (const auto* rmdir = std::get_if<wal::RemoveDirectory>(&operation)) {
    set(rmdir->id, rmdir->path, std::nullopt);
  } else if (const auto* derived = std::get_if<wal::ReplaceDerived>(&operation)) {
    // It is no item, but a copy of the store skips a repository whose inventory has the same LSN.
    InventoryChangeOf(derived->id, changes);
  }
}

}  // namespace

InventoryItem InventoryItem::OfContent(absl::string_view content) {
  return {std::ssize(content), storage::Sha256Bytes(content)};
}

InventoryItem InventoryItem::OfDigest(int64_t size, absl::string_view sha256) {
  InventoryItem item{.size = size};
  REPOTXN_DCHECK(sha256.size() == item.digest.size());
  std::memcpy(item.digest.data(), sha256.data(), std::min(sha256.size(), item.digest.size()));
  return item;
}

bool IsPackItem(absl::string_view path) { return absl::StartsWith(path, "objects/"); }

RepositoryInventory RepositoryInventory::OfSkeleton(const wal::CreateRepository& created) {
  RepositoryInventory inventory;
  inventory.refs.Apply(
      {created.id, "HEAD", {}, {wal::LoggedRefValue::Kind::kSymbolic, created.head_target, ""}});
  inventory.Set("config", InventoryItem::OfContent(objects::SkeletonConfig(created.format)));
  return inventory;
}

absl::StatusOr<RepositoryInventory> RepositoryInventory::Decode(absl::string_view bytes) {
  if (bytes.size() < kInventoryHeaderBytes) return MalformedInventory();
  RepositoryInventory inventory;
  inventory.refs = {wal::Load64(bytes, 0), wal::Load64(bytes, 8)};
  bytes.remove_prefix(kInventoryHeaderBytes);
  uint64_t room = std::numeric_limits<int64_t>::max();  // The totals must not overflow.
  for (absl::string_view previous; !bytes.empty();) {
    if (bytes.size() < kInventoryItemBytes) return MalformedInventory();
    const size_t path_size = wal::Load32(bytes, 0);
    if (bytes.size() - kInventoryItemBytes < path_size) return MalformedInventory();
    const absl::string_view path = bytes.substr(4, path_size);
    const uint64_t field = wal::Load64(bytes, 4 + path_size);
    const uint64_t size = field & ~kExecutableItemBit;
    if (path <= previous || size > room || !storage::StorePath::Parse(path).ok()) {
      return MalformedInventory();
    }
    room -= size;
    InventoryItem item = InventoryItem::OfDigest(
        static_cast<int64_t>(size), bytes.substr(12 + path_size, storage::kSha256Bytes));
    item.is_executable = field != size;
    inventory.Set(std::string(path), item);
    previous = path;
    bytes.remove_prefix(kInventoryItemBytes + path_size);
  }
  return inventory;
}

std::string RepositoryInventory::Encode() const {
  std::string bytes;
  wal::Append64(refs.sum, &bytes);
  wal::Append64(refs.count, &bytes);
  for (const auto& [path, item] : items_) {
    wal::Append32(static_cast<uint32_t>(path.size()), &bytes);
    bytes += path;
    wal::Append64(static_cast<uint64_t>(item.size) | (item.is_executable ? kExecutableItemBit : 0),
                  &bytes);
    absl::StrAppend(&bytes, item.sha256());
  }
  return bytes;
}

const InventoryItem* RepositoryInventory::Find(absl::string_view path) const {
  const auto found = items_.find(std::string_view(path.data(), path.size()));
  return found == items_.end() ? nullptr : &found->second;
}

void RepositoryInventory::Set(const std::string& path, const std::optional<InventoryItem>& item) {
  auto place = items_.lower_bound(path);
  if (place != items_.end() && place->first == path) {
    Count(path, place->second, -1);
    place = items_.erase(place);
  }
  if (!item) return;
  Count(path, *item, 1);
  items_.emplace_hint(place, path, *item);
}

void RepositoryInventory::Count(absl::string_view path, const InventoryItem& item, int sign) {
  if (!IsPackItem(path)) {
    totals_.files += sign;
    totals_.file_bytes += sign * item.size;
    return;
  }
  if (absl::EndsWith(path, objects::PackSuffix(objects::PathKind::kPack))) totals_.packs += sign;
  totals_.pack_bytes += sign * item.size;
}

bool RepositoryInventory::LacksPacksOf(const RepositoryInventory& earlier) const {
  return std::ranges::any_of(earlier.items(), [this](const auto& item) {
    const InventoryItem* const now = Find(item.first);
    return IsPackItem(item.first) && (now == nullptr || *now != item.second);
  });
}

InventorySummary RepositoryInventory::Summary() const {
  InventorySummary summary = totals_;
  summary.lsn = lsn;
  summary.refs = static_cast<int64_t>(refs.count);
  return summary;
}

absl::Status ValidateInventories(const wal::Manifest& manifest) {
  RepositoryId previous;
  for (const wal::LoggedInventory& logged : manifest.note.inventories) {
    if (!(previous < logged.id)) return MalformedInventory();
    previous = logged.id;
    if (!logged.content.empty()) {
      const bool stands_alone = manifest.operations.empty() && manifest.note.ref_changes.empty();
      if (stands_alone && RepositoryInventory::Decode(logged.content).ok()) continue;
      return MalformedInventory();
    }
    const auto creates_it = [&logged](const wal::Operation& operation) {
      const auto* const created = std::get_if<wal::CreateRepository>(&operation);
      return created != nullptr && created->id == logged.id && !created->is_adopted();
    };
    if (logged.is_override || std::ranges::none_of(manifest.operations, creates_it)) {
      return MalformedInventory();
    }
  }
  return absl::OkStatus();
}

std::vector<InventoryChange> InventoryChanges(const wal::Manifest& manifest) {
  static_assert(wal::kNoteFields == 9, "Count any refs or files that the new field changes.");
  std::vector<InventoryChange> changes;
  std::vector<const wal::RemovePack*> removed_packs;
  for (const wal::Operation& operation : manifest.operations) {
    if (const auto* created = std::get_if<wal::CreateRepository>(&operation)) {
      InventoryChange& change = InventoryChangeOf(created->id, &changes);
      change.start = InventoryChange::Start::kCreation;
      if (created->is_adopted()) continue;
      change.base =
          std::make_shared<const RepositoryInventory>(RepositoryInventory::OfSkeleton(*created));
    } else if (const auto* removed = std::get_if<wal::RemovePack>(&operation)) {
      removed_packs.push_back(removed);
    } else if (!refs::IsRefOperation(operation)) {
      AddItemChanges(operation, &changes);
    }
  }
  // Publication removes packs after it has added the others, whatever the manifest's order.
  for (const wal::RemovePack* pack : removed_packs) {
    for (const objects::PathKind kind : objects::kPackFiles) {
      InventoryChangeOf(pack->id, &changes)
          .items.emplace_back(objects::PackFilePath(pack->name, kind), std::nullopt);
    }
  }
  for (const wal::RefChange& change : manifest.note.ref_changes) {
    InventoryChangeOf(change.id, &changes).refs.Apply(change);
  }
  for (const wal::LoggedInventory& logged : manifest.note.inventories) {
    InventoryChange& change = InventoryChangeOf(logged.id, &changes);
    change.start = InventoryChange::Start::kLogged;
    if (logged.content.empty()) continue;
    auto decoded = RepositoryInventory::Decode(logged.content);
    if (REPOTXN_NEVER(!decoded.ok())) continue;
    change.base = std::make_shared<const RepositoryInventory>(*std::move(decoded));
  }
  return changes;
}

}  // namespace repotxn::txn
