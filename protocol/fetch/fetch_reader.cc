#include "protocol/fetch/fetch_reader.h"

#include <optional>
#include <utility>

#include "objects/format/object_hash.h"
#include "objects/format/whole_zlib.h"
#include "storage/status_macros.h"

namespace repotxn::protocol {
namespace {

constexpr int64_t kFetchObjectBytesMax = 4 << 20;
constexpr size_t kVerifiedBytesMax = 8 << 20;

absl::Status CompressEntry(absl::string_view bytes, EntryMemo::Object* entry) {
  entry->size = bytes.size();
  if (objects::AppendDeflated(bytes, &entry->compressed, objects::Effort::kUsual))
    return absl::OkStatus();
  return absl::ResourceExhaustedError("out of memory for a pack");
}

}  // namespace

absl::Status FetchIsLarge() { return absl::OutOfRangeError("the fetch exceeds its budget"); }

absl::Status FetchObjectReader::Prefer(const objects::BitmappedPacks* packs) {
  REPOTXN_ASSIGN_OR_RETURN(auto reader, packs->OpenReader(*lookup().file_system()));
  table_reader_ = std::make_unique<objects::PackTable::Reader>(std::move(reader));
  table_ = &packs->table();
  return absl::OkStatus();
}

absl::Status FetchObjectReader::Charge(int64_t bytes) {
  if (bytes > kFetchObjectBytesMax) return FetchIsLarge();
  bytes_ += bytes;
  return bytes_ > budget_.read_bytes ? FetchIsLarge() : absl::OkStatus();
}

absl::StatusOr<objects::ObjectContent> FetchObjectReader::ReadUncharged(const ObjectId& oid) {
  if (table_ == nullptr) return lookup().ReadAtMost(oid, kFetchObjectBytesMax);
  if (const EntryMemo::Pointer whole = entries_->Find({oid, {}})) {
    size_t used = 0;
    if (auto content = objects::InflateWhole(whole->compressed, whole->size, &used))
      return objects::ObjectContent{whole->type, *std::move(content)};
  }
  const std::optional<uint32_t> number = table_->Find(oid.bytes());
  if (!number) return lookup().ReadAtMost(oid, kFetchObjectBytesMax);
  REPOTXN_ASSIGN_OR_RETURN(const auto content, table_reader_->Read(*number, kFetchObjectBytesMax));
  return objects::ObjectContent{table_->TypeOf(*number), *content};
}

absl::StatusOr<objects::ObjectContent> FetchObjectReader::Read(const ObjectId& oid) {
  REPOTXN_ASSIGN_OR_RETURN(objects::ObjectContent object, ReadUncharged(oid));
  REPOTXN_RETURN_IF_ERROR(Charge(std::ssize(object.content)));
  return object;
}

absl::StatusOr<objects::CommitHeader> FetchObjectReader::ReadCommit(const ObjectId& oid) {
  if (++commits_read_ > kFetchCommitsWalkedMax) return FetchIsLarge();
  return commits_.Run(*this, [&] { return commits_.HeaderOf(oid); });
}

absl::StatusOr<objects::CommitHeader> FetchObjectReader::ReadHeader(const ObjectId& commit) {
  if (std::optional<CommitMemo::Entry> known = headers_->Find(commit)) return *std::move(known);
  absl::StatusOr<objects::CommitHeader> header = LookupSource::ReadHeader(commit);
  if (header.ok()) headers_->Add(commit, *header);
  return header;
}

absl::StatusOr<FetchObjectReader::Content> FetchObjectReader::ReadVerified(const ObjectId& oid) {
  if (const auto it = verified_.find(oid); it != verified_.end()) return it->second;
  REPOTXN_ASSIGN_OR_RETURN(objects::ObjectContent object, Read(oid));
  // All repositories share the memo, so the damage of one must not get in.
  REPOTXN_ASSIGN_OR_RETURN(const ObjectId found,
                           objects::HashObject(oid.format(), object.type, object.content));
  if (found != oid) return absl::DataLossError("an object does not match its id");
  if (verified_bytes_ > kVerifiedBytesMax) {
    verified_.clear();
    verified_bytes_ = 0;
  }
  verified_bytes_ += object.content.size();
  return verified_[oid] = std::make_shared<objects::ObjectContent>(std::move(object));
}

absl::StatusOr<EntryMemo::Pointer> FetchObjectReader::ReadCompressed(const ObjectId& oid) {
  if (EntryMemo::Pointer known = entries_->Find({oid, {}})) return known;
  REPOTXN_ASSIGN_OR_RETURN(const Content object, ReadVerified(oid));
  EntryMemo::Object entry = {object->type};
  REPOTXN_RETURN_IF_ERROR(CompressEntry(object->content, &entry));
  return entries_->Add({oid, {}}, std::move(entry));
}

absl::StatusOr<EntryMemo::Pointer> FetchObjectReader::ReadDelta(const ObjectId& oid,
                                                                const ObjectId& base) {
  EntryMemo::Pointer known = entries_->Find({oid, base});
  if (known == nullptr) {
    REPOTXN_ASSIGN_OR_RETURN(const Content from, ReadVerified(base));
    REPOTXN_ASSIGN_OR_RETURN(const Content to, ReadVerified(oid));
    const std::string delta = EncodeDelta(from->content, to->content);
    EntryMemo::Object entry = {to->type};
    if (from->type == to->type && delta.size() + base.bytes().size() <= to->content.size() * 2 / 3)
      REPOTXN_RETURN_IF_ERROR(CompressEntry(delta, &entry));
    known = entries_->Add({oid, base}, std::move(entry));
  }
  return known->compressed.empty() ? nullptr : known;
}

absl::StatusOr<ContentSketch> FetchObjectReader::ReadSketch(const ObjectId& oid) {
  if (const EntryMemo::Pointer known = entries_->Find({oid, oid})) return known->sketch;
  REPOTXN_ASSIGN_OR_RETURN(const Content object, ReadVerified(oid));
  return entries_->Add({oid, oid}, {.sketch = SketchOf(object->content)})->sketch;
}

}  // namespace repotxn::protocol
