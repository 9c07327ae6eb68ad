#include "protocol/fetch/fetch_reader.h"

#include <optional>
#include <utility>

#include "objects/format/raw_commit.h"
#include "objects/format/whole_zlib.h"
#include "storage/status_macros.h"

namespace repotxn::protocol {
namespace {

constexpr int64_t kFetchObjectBytesMax = 4 << 20;
constexpr int kFetchCommitsWalkedMax = 16384;

}  // namespace

absl::Status FetchIsLarge() { return absl::OutOfRangeError("the fetch exceeds its budget"); }

absl::Status FetchObjectReader::Prefer(const objects::BitmappedPacks* packs) {
  REPOTXN_ASSIGN_OR_RETURN(auto reader, packs->OpenReader(*lookup_->file_system()));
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
  if (table_ == nullptr) return lookup_->ReadAtMost(oid, kFetchObjectBytesMax);
  if (const WholeObjectMemo::Pointer whole = whole_->Find(oid)) {
    size_t used = 0;
    if (auto content = objects::InflateWhole(whole->compressed, whole->size, &used))
      return objects::ObjectContent{whole->type, *std::move(content)};
  }
  const std::optional<uint32_t> number = table_->Find(oid.bytes());
  if (!number) return lookup_->ReadAtMost(oid, kFetchObjectBytesMax);
  REPOTXN_ASSIGN_OR_RETURN(const auto content, table_reader_->Read(*number, kFetchObjectBytesMax));
  return objects::ObjectContent{table_->TypeOf(*number), *content};
}

absl::StatusOr<objects::ObjectContent> FetchObjectReader::Read(const ObjectId& oid) {
  REPOTXN_ASSIGN_OR_RETURN(objects::ObjectContent object, ReadUncharged(oid));
  REPOTXN_RETURN_IF_ERROR(Charge(std::ssize(object.content)));
  return object;
}

absl::StatusOr<CommitMemo::Entry> FetchObjectReader::ReadCommit(const ObjectId& oid) {
  if (++commits_read_ > kFetchCommitsWalkedMax) return FetchIsLarge();
  if (std::optional<CommitMemo::Entry> known = commits_->Find(oid)) return *std::move(known);
  REPOTXN_ASSIGN_OR_RETURN(const objects::ObjectContent object, Read(oid));
  if (object.type != objects::ObjectType::kCommit)
    return absl::UnimplementedError("expected a commit");
  objects::RawCommit raw;
  CommitMemo::Entry entry;
  REPOTXN_RETURN_IF_ERROR(
      objects::ParseRawCommit(object.content, oid.format(), &raw,
                              [&](const ObjectId& parent) { entry.parents.push_back(parent); }));
  entry.tree = raw.tree;
  entry.time = raw.CommitterTime();
  commits_->Add(oid, entry);
  return entry;
}

absl::StatusOr<WholeObjectMemo::Pointer> FetchObjectReader::ReadCompressed(const ObjectId& oid) {
  return whole_->Get(oid, [&] { return Read(oid); });
}

}  // namespace repotxn::protocol
