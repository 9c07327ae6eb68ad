#include "protocol/fetch/pack_writer.h"

#include <cstdint>
#include <memory>
#include <optional>
#include <utility>

#include "absl/container/flat_hash_map.h"
#include "absl/strings/str_cat.h"
#include "objects/format/indexed_pack.h"
#include "objects/format/whole_zlib.h"
#include "objects/format/zlib_stream.h"
#include "protocol/fetch/delta_encoder.h"
#include "protocol/wire/pkt_line.h"
#include "storage/status_macros.h"

namespace repotxn::protocol {
namespace {

using objects::PackEntryKind;

// Git's default for pack.depth.
constexpr int kFetchDeltaDepthMax = 50;
// A delta cannot make an entry of this size much smaller.
constexpr size_t kUndeltifiedEntryBytes = 64;
constexpr int64_t kListedRowsPerObject = 16;

class FetchPackWriter {
 public:
  FetchPackWriter(FetchObjectReader* reader, const PackPlan* plan, const FetchRequest* request)
      : reader_(*reader), plan_(*plan), request_(*request) {
    for (const PackPlan::Object& object : plan_.objects) {
      progress_[object.oid].object = &object;
    }
  }

  absl::StatusOr<std::string> Run() && {
    for (const PackPlan::Object& object : plan_.objects) {
      REPOTXN_RETURN_IF_ERROR(Write(object.oid, 0));
    }
    return std::move(pack_);
  }

 private:
  using PackPointer = std::shared_ptr<const objects::Pack>;
  struct Progress {
    const PackPlan::Object* object = nullptr;
    bool is_begun = false;
    bool is_written = false;
    size_t offset = 0;
    int depth = 0;
  };
  struct Entry {
    PackEntryKind kind = PackEntryKind::kIdDelta;
    size_t size = 0;
    std::string compressed;
    ObjectId base = {};  // of a delta
  };

  // An object of the plan is a base only once it is written, which rules out cycles.
  bool IsUsableBase(const ObjectId& oid) const {
    const auto it = progress_.find(oid);
    if (it != progress_.end()) {
      return it->second.is_written && it->second.depth < kFetchDeltaDepthMax;
    }
    if (plan_.is_other_base && plan_.is_other_base(oid)) return true;
    return request_.accepts_thin_pack && plan_.known_to_client.contains(oid);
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

  // The stored entry, if the client can use it. May write its base first.
  absl::StatusOr<std::optional<Entry>> ReuseEntry(const ObjectId& oid, int nesting) {
    REPOTXN_ASSIGN_OR_RETURN(const auto place, reader_.lookup().Locate(oid));
    const auto& [pack, offset] = place;
    if (pack == nullptr) return std::nullopt;
    REPOTXN_ASSIGN_OR_RETURN(const objects::PackEntryHeader header,
                             pack->file().ReadHeader(offset));
    ObjectId base = header.base;
    if (header.kind == PackEntryKind::kOffsetDelta) {
      REPOTXN_ASSIGN_OR_RETURN(base, CandidateAt(pack, offset - header.distance));
    }
    if (header.IsDelta()) {
      if (progress_.contains(base) && nesting < kFetchDeltaDepthMax) {
        REPOTXN_RETURN_IF_ERROR(Write(base, nesting + 1));
      }
      if (!IsUsableBase(base)) return std::nullopt;
    }
    REPOTXN_ASSIGN_OR_RETURN(auto compressed, ReadCompressed(pack->file(), offset, header));
    if (!compressed) return std::nullopt;
    return Entry{header.kind, static_cast<size_t>(header.size), *std::move(compressed), base};
  }

  absl::StatusOr<std::optional<Entry>> Deltify(const objects::ObjectContent& object,
                                               const ObjectId& base) {
    REPOTXN_ASSIGN_OR_RETURN(const objects::ObjectContent from, reader_.Read(base));
    if (from.type != object.type) return std::nullopt;
    const std::string delta = EncodeDelta(from.content, object.content);
    if (delta.size() + base.bytes().size() > object.content.size() / 2) return std::nullopt;
    REPOTXN_ASSIGN_OR_RETURN(std::string compressed, objects::Deflate(delta));
    return Entry{PackEntryKind::kIdDelta, delta.size(), std::move(compressed), base};
  }

  // Empty if there is none.
  ObjectId BaseFor(const PackPlan::Object& object) const {
    if (IsUsableBase(object.in_parent)) return object.in_parent;
    ObjectId previous = object.previous;
    while (!IsUsableBase(previous) && progress_.contains(previous)) {
      previous = progress_.at(previous).object->previous;
    }
    return IsUsableBase(previous) ? previous : ObjectId();
  }

  absl::StatusOr<Entry> ChooseEntry(const ObjectId& oid, int nesting) {
    REPOTXN_ASSIGN_OR_RETURN(std::optional<Entry> best, ReuseEntry(oid, nesting));
    if (best && (!best->base.empty() || best->compressed.size() <= kUndeltifiedEntryBytes)) {
      return *std::move(best);
    }
    const ObjectId base = BaseFor(*progress_.at(oid).object);
    if (!base.empty()) {
      REPOTXN_ASSIGN_OR_RETURN(const objects::ObjectContent object, reader_.Read(oid));
      REPOTXN_ASSIGN_OR_RETURN(std::optional<Entry> delta, Deltify(object, base));
      if (delta && (!best || delta->compressed.size() < best->compressed.size())) {
        best = std::move(delta);
      }
    }
    if (best) return *std::move(best);
    REPOTXN_ASSIGN_OR_RETURN(const auto whole, reader_.ReadCompressed(oid));
    return Entry{static_cast<PackEntryKind>(whole->type), whole->size, whole->compressed};
  }

  absl::Status Write(const ObjectId& oid, int nesting) {
    Progress& progress = progress_.at(oid);
    if (std::exchange(progress.is_begun, true)) return absl::OkStatus();
    REPOTXN_ASSIGN_OR_RETURN(const Entry entry, ChooseEntry(oid, nesting));
    progress.is_written = true;
    progress.offset = pack_.size();
    const auto base = progress_.find(entry.base);
    if (base != progress_.end()) progress.depth = base->second.depth + 1;
    if (entry.base.empty()) {
      objects::AppendPackEntryHeader(entry.kind, entry.size, &pack_);
    } else if (base != progress_.end() && request_.accepts_offset_deltas) {
      objects::AppendOffsetDeltaHeader(entry.size, base->second.offset, &pack_);
    } else {
      objects::AppendPackEntryHeader(PackEntryKind::kIdDelta, entry.size, &pack_);
      absl::StrAppend(&pack_, entry.base.bytes());
    }
    pack_ += entry.compressed;
    return pack_.size() > reader_.budget().pack_bytes ? FetchIsLarge() : absl::OkStatus();
  }

  FetchObjectReader& reader_;
  const PackPlan& plan_;
  const FetchRequest& request_;
  // Gets no keys after construction, so references into it stay valid.
  absl::flat_hash_map<ObjectId, Progress> progress_;
  absl::flat_hash_map<PackPointer, absl::flat_hash_map<int64_t, ObjectId>> candidates_;
  std::string pack_;
};

}  // namespace

absl::StatusOr<std::string> WriteFetchEntries(FetchObjectReader& reader, const PackPlan& plan,
                                              const FetchRequest& request) {
  return FetchPackWriter(&reader, &plan, &request).Run();
}

void BeginPackSection(size_t objects, const FetchRequest& request, std::string* response) {
  AppendPkt("packfile\n", response);
  if (!request.shows_progress) return;
  AppendBand(Band::kProgress, absl::StrCat("Enumerating objects: ", objects, ", done.\n"),
             response);
}

}  // namespace repotxn::protocol
