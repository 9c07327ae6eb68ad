#include "objects/repack/pack_copy.h"

#include <algorithm>
#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "objects/read/object_reader.h"

namespace repotxn::objects {
namespace {

class PackCopy {
 public:
  // The copy will have about so many bytes and objects at most.
  PackCopy(ObjectFormat format, size_t bytes, size_t objects) : format_(format), pack_(StartPack()) {
    pack_.reserve(bytes);
    objects_.reserve(objects);
    place_of_.reserve(objects);
  }

  // Notes what a source has. False: it is damaged.
  bool Add(const PackSource& source);
  // Writes every object once. False: it cannot be done in this way.
  bool WriteAll();
  std::optional<IndexedPack> Finish();

 private:
  static constexpr size_t kNone = SIZE_MAX;
  static constexpr size_t kDeadEndsMax = 8;  // an object, on average
  struct Stored {
    int64_t offset = 0;
    int64_t row = 0;
    size_t object = 0;
  };
  struct Copy {
    absl::string_view packed;
    uint32_t crc = 0;
    PackEntryHeader header;
    size_t base = kNone;  // place in objects_; of a delta
  };
  struct Object {
    ObjectId oid;
    std::vector<Copy> copies;  // deltas first
    size_t next_copy = 0;      // that is tried
    bool is_open = false;      // it waits for a base
    int64_t offset = 0;        // once it is written
    int chain = 0;             // deltas to the whole object behind it
  };

  size_t ObjectOf(const ObjectId& oid);
  // Entries of the source in the order of offsets; empty when they cannot be those of the file.
  std::vector<Stored> EntriesOf(const PackSource& source, int64_t end);
  // Place of the base of the entry at `offset`; kNone: the source has none.
  size_t BaseOf(const PackEntryHeader& header, int64_t offset, const std::vector<Stored>& entries) const;
  // Writes the object, or tells which one has to be written before it. False: all its copies are deltas of what waits for it.
  bool WriteOrAsk(size_t place, size_t* needed);
  void Write(Object* object, const Copy& copy);

  const ObjectFormat format_;
  std::string pack_;
  std::vector<PackedEntry> entries_;
  std::vector<Object> objects_;  // in the order in which they were met
  absl::flat_hash_map<ObjectId, size_t> place_of_;
};

size_t PackCopy::ObjectOf(const ObjectId& oid) {
  const auto [place, is_new] = place_of_.try_emplace(oid, objects_.size());
  if (is_new) objects_.emplace_back().oid = oid;
  return place->second;
}

std::vector<PackCopy::Stored> PackCopy::EntriesOf(const PackSource& source, int64_t end) {
  std::vector<Stored> entries;
  for (int64_t row = 0; row < source.index->count(); ++row) {
    const auto offset = source.index->OffsetAt(row);
    const auto oid = source.index->IdAt(row);
    if (!offset.ok() || !oid.ok() || *offset < kPackHeaderBytes || *offset >= end) return {};
    entries.push_back({*offset, row, ObjectOf(*oid)});
  }
  std::sort(entries.begin(), entries.end(), [](const Stored& a, const Stored& b) { return a.offset < b.offset; });
  const bool are_apart = std::adjacent_find(entries.begin(), entries.end(), [](const Stored& a, const Stored& b) {
                           return a.offset == b.offset;
                         }) == entries.end();
  return are_apart ? entries : std::vector<Stored>();
}

size_t PackCopy::BaseOf(const PackEntryHeader& header, int64_t offset, const std::vector<Stored>& entries) const {
  if (header.kind == PackEntryKind::kIdDelta) {
    const auto place = place_of_.find(header.base);
    return place == place_of_.end() ? kNone : place->second;
  }
  const auto base = std::lower_bound(entries.begin(), entries.end(), offset - header.distance,
                                     [](const Stored& entry, int64_t wanted) { return entry.offset < wanted; });
  return base != entries.end() && base->offset == offset - header.distance ? base->object : kNone;
}

bool PackCopy::Add(const PackSource& source) {
  const int64_t end = static_cast<int64_t>(source.file.size()) - static_cast<int64_t>(ObjectIdBytes(format_));
  if (source.index->format() != format_ || end < kPackHeaderBytes) return false;
  const std::vector<Stored> entries = EntriesOf(source, end);
  if (entries.empty()) return false;
  for (size_t i = 0; i < entries.size(); ++i) {
    const int64_t offset = entries[i].offset;
    const int64_t next = i + 1 < entries.size() ? entries[i + 1].offset : end;
    Copy copy;
    copy.packed = source.file.substr(static_cast<size_t>(offset), static_cast<size_t>(next - offset));
    const auto crc = source.index->CrcAt(entries[i].row);
    auto header = ParsePackEntryHeader(copy.packed, format_);
    if (!crc.ok() || PackedCrc(copy.packed) != *crc || !header.ok()) return false;
    copy.crc = *crc;
    copy.header = *std::move(header);
    std::vector<Copy>& copies = objects_[entries[i].object].copies;
    if (!copy.header.IsDelta()) {
      copies.push_back(std::move(copy));
      continue;
    }
    copy.base = BaseOf(copy.header, offset, entries);
    if (copy.base == kNone) return false;
    copies.insert(copies.begin(), std::move(copy));
  }
  return true;
}

bool PackCopy::WriteAll() {
  std::vector<size_t> open;  // each waits for the one behind it
  size_t dead_ends_left = kDeadEndsMax * objects_.size();
  for (size_t place = 0; place < objects_.size(); ++place) {
    open.push_back(place);
    while (!open.empty()) {
      size_t needed = kNone;
      if (!WriteOrAsk(open.back(), &needed)) {
        // It has another try later. Who waited for it takes the next copy of his.
        objects_[open.back()].next_copy = 0;
        open.pop_back();
        if (open.empty() || dead_ends_left-- == 0) return false;
        ++objects_[open.back()].next_copy;
      } else if (needed == kNone) {
        open.pop_back();
      } else {
        open.push_back(needed);
      }
    }
    if (static_cast<int64_t>(pack_.size()) > kIndexedPackBytesMax) return false;
  }
  return true;
}

bool PackCopy::WriteOrAsk(size_t place, size_t* needed) {
  Object& object = objects_[place];
  if (object.offset > 0) return true;
  for (; object.next_copy < object.copies.size(); ++object.next_copy) {
    const Copy& copy = object.copies[object.next_copy];
    if (copy.base == kNone) break;
    const Object& base = objects_[copy.base];
    if (base.offset == 0 && !base.is_open && copy.base != place) {
      object.is_open = true;
      *needed = copy.base;
      return true;
    }
    const bool has_whole = object.copies.back().base == kNone;
    // Chains of several packs may join into one that is too long to read. Git then merges them.
    if (base.offset > 0 && base.chain < (has_whole ? kDeltaChainMax : kDeltaDepthMax - 1)) break;
  }
  object.is_open = false;
  if (object.next_copy == object.copies.size()) return false;
  Write(&object, object.copies[object.next_copy]);
  return true;
}

void PackCopy::Write(Object* object, const Copy& copy) {
  object->offset = static_cast<int64_t>(pack_.size());
  PackedEntry entry{object->oid, object->offset, copy.crc};
  if (copy.base == kNone) {
    pack_.append(copy.packed.data(), copy.packed.size());
  } else {
    object->chain = objects_[copy.base].chain + 1;
    AppendOffsetDeltaHeader(static_cast<size_t>(copy.header.size), static_cast<size_t>(objects_[copy.base].offset), &pack_);
    const absl::string_view delta = copy.packed.substr(static_cast<size_t>(copy.header.header_bytes));
    pack_.append(delta.data(), delta.size());
    entry.crc = PackedCrc(absl::string_view(pack_).substr(static_cast<size_t>(object->offset)));
  }
  entries_.push_back(std::move(entry));
}

std::optional<IndexedPack> PackCopy::Finish() {
  if (entries_.empty() || !FinishPack(entries_.size(), format_, &pack_)) return std::nullopt;
  return IndexPackedEntries(std::move(pack_), entries_, format_);
}

}  // namespace

std::optional<IndexedPack> CopyPacks(absl::Span<const PackSource> sources, ObjectFormat format) {
  size_t bytes = 0, objects = 0;
  for (const PackSource& source : sources) {
    bytes += source.file.size();
    objects += static_cast<size_t>(source.index->count());
  }
  PackCopy copy(format, bytes, objects);
  for (const PackSource& source : sources) {
    if (!copy.Add(source)) return std::nullopt;
  }
  if (!copy.WriteAll()) return std::nullopt;
  return copy.Finish();
}

}  // namespace repotxn::objects
