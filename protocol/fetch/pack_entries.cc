#include "protocol/fetch/pack_entries.h"

#include <algorithm>
#include <bit>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "objects/format/whole_zlib.h"
#include "storage/status_macros.h"

namespace repotxn::protocol {
namespace {

constexpr uint32_t kNoSlot = PackEntries::kNoSlot;
// Git's default for pack.depth.
constexpr int kFetchDeltaDepthMax = 50;
// Copied deltas may continue the chains of other packs.
constexpr int kCopiedDeltaDepthMax = 200;
constexpr int kEarlierVersionsMax = 256;
// A delta cannot make an object of this size much smaller. Commits have little in common.
constexpr int64_t kUnsearchedObjectBytes = 64;
constexpr int64_t kUnsearchedCommitBytes = 1024;
constexpr int64_t kUnsearchedDeltaBytes = 1024;
// Entries are copied without a search while they add at most this share to the rest.
constexpr int64_t kUnsearchedShareDivisor = 5;
constexpr int64_t kTypicalEntryBytes = 256;
constexpr int kAgreeingPlacesMin = 4;
constexpr int64_t kListedRowsPerObject = 16;

bool MayShrink(std::optional<objects::ObjectType> type, int64_t size) {
  const bool is_commit = type == objects::ObjectType::kCommit;
  return size > (is_commit ? kUnsearchedCommitBytes : kUnsearchedObjectBytes);
}

bool IsWholeAndMayShrink(const objects::PackTable::Entry& entry) {
  return !entry.is_delta && MayShrink(entry.type, entry.size);
}

// Finds the most similar of the objects that were added before.
class SimilarObjects {
 public:
  explicit SimilarObjects(size_t count)
      : last_holders_(std::bit_ceil(std::min(count * kHoldersPerObject, kHoldersMax))) {}

  // kNoSlot if none is similar.
  uint32_t FindAndAdd(uint32_t slot, const ContentSketch& sketch) {
    std::pair<int, size_t> best;  // Of equally similar objects, the latest wins.
    const size_t mask = last_holders_.size() - 1;
    const auto self = static_cast<uint32_t>(added_.size());
    for (const uint32_t hash : sketch) {
      if (hash == 0) continue;
      Holder& holder = last_holders_[hash & mask];
      const bool is_shared = holder.hash == hash && holder.object != self;
      const size_t other = holder.object;
      holder = {hash, self};
      if (!is_shared) continue;
      int agreeing = 0;
      for (size_t i = 0; i < sketch.size(); ++i)
        agreeing += sketch[i] != 0 && sketch[i] == added_[other].second[i] ? 1 : 0;
      best = std::max(best, {agreeing, other});
    }
    added_.emplace_back(slot, sketch);
    return best.first < kAgreeingPlacesMin ? kNoSlot : added_[best.second].first;
  }

 private:
  struct Holder {
    uint32_t hash;
    uint32_t object;
  };
  static constexpr size_t kHoldersPerObject = 16;
  static constexpr size_t kHoldersMax = 1 << 20;

  std::vector<std::pair<uint32_t, ContentSketch>> added_;
  // A collision evicts, because one surviving hash is enough to find an object.
  std::vector<Holder> last_holders_;
};

class EntryChooser {
 public:
  EntryChooser(FetchObjectReader* reader, const PackPlan* plan, const FetchRequest* request)
      : reader_(*reader),
        plan_(*plan),
        is_thin_(request->accepts_thin_pack),
        stored_count_(plan->table == nullptr ? 0 : plan->table->count()) {}

  absl::StatusOr<PackEntries> Run() && {
    entries_.table = plan_.table;
    entries_.stored = plan_.stored;
    entries_.slots = plan_.stored.List();
    const uint32_t end = stored_count_ + static_cast<uint32_t>(plan_.objects.size());
    entries_.is_built = objects::ObjectBits(end);
    for (const PackPlan::Object& object : plan_.stored_versions) versions_[object.oid] = &object;
    entries_.built.reserve(plan_.objects.size());
    ReuseStoredEntries();
    for (uint32_t slot = stored_count_; slot < end; ++slot) {
      versions_[IdOf(slot)] = &plan_.objects[slot - stored_count_];
      entries_.slots.push_back(slot);
      Reserve(slot);
    }
    for (uint32_t slot = stored_count_; slot < end; ++slot)
      REPOTXN_RETURN_IF_ERROR(ReuseEntry(slot));

    int64_t stored_bytes = 0;
    for (const Target& target : targets_) stored_bytes += target.stored_bytes;
    similar_ = SimilarObjects(targets_.size());
    const bool is_much = stored_bytes > settled_bytes_ / kUnsearchedShareDivisor;
    for (const Target& target : targets_) {
      if (is_much || target.stored_bytes == 0) REPOTXN_RETURN_IF_ERROR(Search(target));
    }
    return std::move(entries_);
  }

 private:
  using PackPointer = std::shared_ptr<const objects::Pack>;
  // An object for which a base is sought.
  struct Target {
    uint32_t slot = 0;
    int64_t stored_bytes = 0;  // Of its stored entry, or 0 if that cannot be sent.
    int64_t rank = 0;
  };

  const ObjectId& IdOf(uint32_t slot) const {
    return slot < stored_count_ ? plan_.table->IdOf(slot) : plan_.objects[slot - stored_count_].oid;
  }

  // kNoSlot for a base that the client has. No value if it will lack the object.
  std::optional<uint32_t> FindBase(const ObjectId& oid) const {
    if (oid.empty()) return std::nullopt;
    const auto number = plan_.table == nullptr ? std::nullopt : plan_.table->Find(oid.bytes());
    if (number) return FindStoredBase(*number);
    if (const auto it = versions_.find(oid); it != versions_.end())
      return stored_count_ + static_cast<uint32_t>(it->second - plan_.objects.data());
    if (is_thin_ && plan_.known_to_client.contains(oid)) return kNoSlot;
    return std::nullopt;
  }

  std::optional<uint32_t> FindStoredBase(uint32_t number) const {
    if (plan_.stored.Has(number)) return number;
    if (is_thin_ && plan_.stored_known_to_client.Has(number)) return kNoSlot;
    return std::nullopt;
  }

  // The length of the chain that `slot` would have on `base`. No value if that would be a cycle.
  std::optional<int> DepthOn(std::optional<uint32_t> base, uint32_t slot) const {
    if (!base) return std::nullopt;
    int depth = 0;
    for (uint32_t at = *base; at != kNoSlot; at = entries_.BaseOf(at), ++depth) {
      if (at == slot) return std::nullopt;
    }
    return depth;
  }

  // The slot counts as whole until it is set.
  PackEntries::Built& Reserve(uint32_t slot) {
    entries_.is_built.Add(slot);
    return entries_.built[slot];
  }

  absl::Status Set(uint32_t slot, EntryMemo::Pointer data, const ObjectId& base) {
    PackEntries::Built& built = Reserve(slot);
    if (built.data != nullptr) built_bytes_ -= built.data->compressed.size();
    built_bytes_ += data->compressed.size();
    built = {std::move(data), base, FindBase(base).value_or(kNoSlot)};
    return built_bytes_ > reader_.budget().pack_bytes ? FetchIsLarge() : absl::OkStatus();
  }

  // A client that sends no thin packs takes another file as the base, if that is all it has.
  bool MayHaveBetterBase(uint32_t slot, const ObjectId& base, int64_t delta_bytes) const {
    if (delta_bytes <= kUnsearchedDeltaBytes) return false;
    const auto it = versions_.find(IdOf(slot));
    return it != versions_.end() && !it->second->previous.empty() && base != it->second->previous &&
           base != it->second->in_parent;
  }

  void ReuseStoredEntries() {
    for (const uint32_t slot : entries_.slots) {
      const objects::PackTable::Entry& entry = plan_.table->EntryOf(slot);
      const uint32_t base = plan_.table->entries()[entry.base].object;
      const int64_t bytes = entry.end - entry.offset;
      if (entry.is_delta && !FindStoredBase(base)) {
        Reserve(slot);
        targets_.push_back({slot});
      } else if (!plan_.trusts_pack[entry.pack] &&
                 (entry.is_delta ? MayHaveBetterBase(slot, IdOf(base), bytes)
                                 : IsWholeAndMayShrink(entry))) {
        targets_.push_back({slot, bytes, -entry.size});
      } else {
        settled_bytes_ += bytes;
      }
    }
    // Large objects go first, because a delta that removes is small. Those with earlier versions
    // follow from old to new.
    for (Target& target : targets_) {
      if (const auto it = versions_.find(IdOf(target.slot)); it != versions_.end())
        target.rank = it->second - plan_.stored_versions.data() + 1;
    }
    std::ranges::stable_sort(targets_, {}, &Target::rank);
  }

  // In a pack much larger than the plan, looks for the base only among the planned objects and
  // their previous versions, which avoids reading a reverse index. Empty if it is another object.
  absl::StatusOr<ObjectId> CandidateAt(const PackPointer& pack, int64_t offset) {
    const auto [it, is_new] = candidates_.try_emplace(pack);
    const objects::PackIndex& index = pack->index();
    const bool is_small = index.count() <= kListedRowsPerObject * std::ssize(plan_.objects);
    for (int64_t row = 0; is_new && is_small && row < index.count(); ++row) {
      REPOTXN_ASSIGN_OR_RETURN(const int64_t at, index.OffsetAt(row));
      REPOTXN_ASSIGN_OR_RETURN(it->second[at], index.IdAt(row));
    }
    for (size_t i = 0; is_new && !is_small && i < plan_.objects.size(); ++i) {
      const PackPlan::Object& object = plan_.objects[i];
      for (const ObjectId& oid : {object.oid, object.previous, object.in_parent}) {
        REPOTXN_ASSIGN_OR_RETURN(const std::optional<int64_t> found, index.Find(oid));
        if (found) it->second[*found] = oid;
      }
    }
    const auto found = it->second.find(offset);
    return found == it->second.end() ? ObjectId() : found->second;
  }

  // Inflates the entry to find its end, which also verifies its checksum. No value if the stream is
  // damaged, or longer than a sensible compressor makes it.
  absl::StatusOr<std::optional<std::string>> ReadCompressed(
      const objects::PackFile& file, int64_t offset, const objects::PackEntryHeader& header) {
    REPOTXN_RETURN_IF_ERROR(reader_.Charge(header.size));
    const auto size = static_cast<size_t>(header.size);
    std::string bytes(size + size / 8 + 64, '\0');
    REPOTXN_ASSIGN_OR_RETURN(const size_t read,
                             file.ReadStored(offset + header.header_bytes, absl::MakeSpan(bytes)));
    size_t used = 0;
    if (!objects::InflateWhole({bytes.data(), read}, size, &used)) return std::nullopt;
    bytes.resize(used);
    return bytes;
  }

  // Takes the stored entry of an object outside the table, if the client can use it.
  absl::Status ReuseEntry(uint32_t slot) {
    targets_.push_back({slot});
    REPOTXN_ASSIGN_OR_RETURN(const auto place, reader_.lookup().Locate(IdOf(slot)));
    const auto& [pack, offset] = place;
    if (pack == nullptr) return absl::OkStatus();
    REPOTXN_ASSIGN_OR_RETURN(const objects::PackEntryHeader header,
                             pack->file().ReadHeader(offset));
    ObjectId base = header.base;
    if (header.kind == objects::PackEntryKind::kOffsetDelta) {
      REPOTXN_ASSIGN_OR_RETURN(base, CandidateAt(pack, offset - header.distance));
    }
    const std::optional<int> depth = header.IsDelta() ? DepthOn(FindBase(base), slot) : 0;
    if (!depth || *depth > kCopiedDeltaDepthMax) return absl::OkStatus();
    REPOTXN_ASSIGN_OR_RETURN(auto compressed, ReadCompressed(pack->file(), offset, header));
    if (!compressed) return absl::OkStatus();
    EntryMemo::Object entry = {.size = static_cast<size_t>(header.size),
                               .compressed = *std::move(compressed)};
    if (!header.IsDelta()) entry.type = static_cast<objects::ObjectType>(header.kind);
    if (header.IsDelta() ? MayHaveBetterBase(slot, base, std::ssize(entry.compressed))
                         : MayShrink(entry.type, header.size)) {
      targets_.back().stored_bytes = std::ssize(entry.compressed);
    } else {
      targets_.pop_back();
      settled_bytes_ += std::ssize(entry.compressed);
    }
    return Set(slot, std::make_shared<EntryMemo::Object>(std::move(entry)), base);
  }

  // The nearest earlier version that can be a base, or else the nearest such object in the stored
  // chain of deltas. Empty if there is none.
  ObjectId RelativeOf(uint32_t slot) const {
    auto version = versions_.find(IdOf(slot));
    for (int i = 0; i < kEarlierVersionsMax && version != versions_.end(); ++i) {
      for (const ObjectId& oid : {version->second->in_parent, version->second->previous}) {
        if (DepthOn(FindBase(oid), slot)) return oid;
      }
      version = versions_.find(version->second->previous);
    }
    if (slot >= stored_count_) return {};
    for (const auto* entry = &plan_.table->EntryOf(slot); entry->is_delta;) {
      entry = &plan_.table->entries()[entry->base];
      const std::optional<uint32_t> base = FindStoredBase(entry->object);
      if (base && DepthOn(base, slot)) return IdOf(entry->object);
    }
    return {};
  }

  // Returns whether the target has got a new delta.
  absl::StatusOr<bool> TryBase(const Target& target, ObjectId base) {
    const std::optional<uint32_t> found = FindBase(base);
    const std::optional<int> depth = DepthOn(found, target.slot);
    if (!found || !depth) return false;
    if (*depth > kFetchDeltaDepthMax) {
      // A full chain branches off where it last did, so each change is sent only about twice.
      uint32_t at = *found;
      for (int left = *depth; left > 1 && (left > kFetchDeltaDepthMax || !branches_.contains(at));
           --left) {
        at = entries_.BaseOf(at);
      }
      base = IdOf(at);
      branches_.insert(target.slot);
    }
    REPOTXN_ASSIGN_OR_RETURN(EntryMemo::Pointer delta, reader_.ReadDelta(IdOf(target.slot), base));
    if (delta == nullptr) return false;
    if (target.stored_bytes > 0 && std::ssize(delta->compressed) >= target.stored_bytes)
      return false;
    REPOTXN_RETURN_IF_ERROR(Set(target.slot, std::move(delta), base));
    return true;
  }

  absl::Status Search(const Target& target) {
    const ObjectId& oid = IdOf(target.slot);
    REPOTXN_ASSIGN_OR_RETURN(bool is_delta, TryBase(target, RelativeOf(target.slot)));
    if (is_delta) return absl::OkStatus();
    REPOTXN_ASSIGN_OR_RETURN(const ContentSketch sketch, reader_.ReadSketch(oid));
    if (const uint32_t similar = similar_.FindAndAdd(target.slot, sketch); similar != kNoSlot) {
      REPOTXN_ASSIGN_OR_RETURN(is_delta, TryBase(target, IdOf(similar)));
    }
    if (is_delta || target.stored_bytes > 0) return absl::OkStatus();
    REPOTXN_ASSIGN_OR_RETURN(EntryMemo::Pointer whole, reader_.ReadCompressed(oid));
    return Set(target.slot, std::move(whole), {});
  }

  FetchObjectReader& reader_;
  const PackPlan& plan_;
  const bool is_thin_;
  const uint32_t stored_count_;
  absl::flat_hash_map<ObjectId, const PackPlan::Object*> versions_;
  absl::flat_hash_map<PackPointer, absl::flat_hash_map<int64_t, ObjectId>> candidates_;
  std::vector<Target> targets_;
  SimilarObjects similar_{0};
  absl::flat_hash_set<uint32_t> branches_;
  int64_t settled_bytes_ = 0;  // Of the entries that are no targets.
  size_t built_bytes_ = 0;
  PackEntries entries_;
};

}  // namespace

absl::StatusOr<PackEntries> ChooseEntries(FetchObjectReader& reader, const PackPlan& plan,
                                          const FetchRequest& request) {
  return EntryChooser(&reader, &plan, &request).Run();
}

bool HasMuchToSearch(const PackPlan& plan) {
  int64_t whole = 0, others = std::ssize(plan.objects);
  int64_t unsearched_bytes = 0, other_bytes = others * kTypicalEntryBytes;
  for (const uint32_t object : plan.stored.List()) {
    const objects::PackTable::Entry& entry = plan.table->EntryOf(object);
    // Even a searched pack has not been compared with the older versions in the first one.
    const bool is_compared = entry.pack == 0 && plan.trusts_pack[0];
    (!is_compared && IsWholeAndMayShrink(entry) ? unsearched_bytes : other_bytes) +=
        entry.end - entry.offset;
    if (entry.type != objects::ObjectType::kCommit) ++(entry.is_delta ? others : whole);
  }
  // In a searched pack the newest versions are whole, and a short fetch has little else.
  return unsearched_bytes > other_bytes / kUnsearchedShareDivisor || whole > 2 * others;
}

}  // namespace repotxn::protocol
