#include "objects/read/pending_objects.h"

#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "objects/format/whole_zlib.h"

namespace repotxn::objects {

void PendingObjects::Add(const ObjectId& oid, ObjectContent&& object) {
  const int64_t bytes = kMapNodeBytes + std::ssize(object.content);
  if (objects_.try_emplace(oid, std::move(object)).second) memory_bytes_ += bytes;
}

void PendingObjects::Merge(PendingObjects&& other) {
  for (auto& [oid, object] : other.objects_) Add(oid, std::move(object));
}

const ObjectContent* PendingObjects::Find(const ObjectId& oid) const {
  const auto found = objects_.find(oid);
  return found == objects_.end() ? nullptr : &found->second;
}

absl::StatusOr<IndexedPack> PendingObjects::ToPack(ObjectFormat format) const {
  std::string pack = StartPack();
  std::vector<PackedEntry> entries;
  for (const auto& [oid, object] : objects_) {
    const size_t offset = pack.size();
    AppendPackEntryHeader(static_cast<PackEntryKind>(object.type), object.content.size(), &pack);
    if (!AppendDeflated(object.content, &pack, Effort::kUsual))
      return absl::ResourceExhaustedError("no memory to compress a written object");
    entries.push_back(
        {oid, static_cast<int64_t>(offset), PackedCrc(absl::string_view(pack).substr(offset))});
  }
  std::optional<IndexedPack> indexed;
  if (FinishPack(entries.size(), format, &pack))
    indexed = IndexPackedEntries(std::move(pack), entries, format);
  if (!indexed) return absl::ResourceExhaustedError("no memory to pack the written objects");
  return *std::move(indexed);
}

}  // namespace repotxn::objects
