#include "objects/read/bitmapped_packs.h"

#include <algorithm>
#include <numeric>
#include <utility>

#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "objects/format/git_path.h"
#include "objects/format/multi_pack_index.h"
#include "objects/format/trailing_checksum.h"
#include "objects/read/file_check.h"
#include "storage/status_macros.h"

namespace repotxn::objects {
namespace {

// A clone may wait in silence while these are read.
constexpr int64_t kBitmappedPackBytesMax = int64_t{1} << 30;
// Each fetch opens them all.
constexpr size_t kBitmappedPacksMax = 64;
constexpr int64_t kTableBytesPerEntry = sizeof(PackTable::Entry) + sizeof(ObjectId) + 8;
constexpr int64_t kTableFixedBytes = 260 << 10;
// A load sorts the entries and hashes the packs. It is enough to know its time within a small
// factor.
constexpr absl::Duration kLoadTimePerEntry = absl::Microseconds(1);
constexpr absl::Duration kLoadTimePerByte = absl::Nanoseconds(1);
constexpr size_t kFetchReaderCacheBytes = 16 << 20;

}  // namespace

absl::StatusOr<std::optional<storage::StorePath>> BitmappedPacks::Find(const ObjectLookup& lookup) {
  for (const SharedPackSet& set : lookup.sets()) {
    const storage::StorePath packs = set->objects / "pack";
    REPOTXN_ASSIGN_OR_RETURN(const auto entries, lookup.file_system()->List(packs));
    for (const storage::DirectoryEntry& entry : entries) {
      if (absl::EndsWith(entry.name, PackSuffix(PathKind::kPackBitmap)) &&
          ClassifyInPacks(entry.name).kind == PathKind::kMultiPackPart) {
        return packs / entry.name;
      }
    }
  }
  return std::nullopt;
}

absl::StatusOr<std::unique_ptr<storage::ReadableFile>> BitmappedPacks::Measure(
    storage::FileSystem& fs, const storage::StorePath& bitmap, ObjectFormat format) {
  directory_ = bitmap.Parent();
  const absl::string_view index_name = kMultiPackIndex.substr(kPackDirectory.size() + 1);
  REPOTXN_ASSIGN_OR_RETURN(auto index, fs.OpenForRead(directory_ / index_name));
  REPOTXN_ASSIGN_OR_RETURN(const storage::FileInfo file, fs.Stat(bitmap));
  memory_bytes_ = kTableFixedBytes + file.size;
  REPOTXN_ASSIGN_OR_RETURN(packs_, ReadPackNames(*index, kMultiPackIndex, format));
  if (packs_.empty() || packs_.size() > kBitmappedPacksMax)
    return absl::OutOfRangeError("the index has no packs or too many");
  std::vector<int64_t> counts;
  int64_t stored_bytes = 0;
  for (const std::string& name : packs_) {
    if (FormatOfPackName(name) != format) return absl::UnimplementedError("irregular pack name");
    REPOTXN_ASSIGN_OR_RETURN(
        const auto pack,
        PackFile::Open(fs, directory_ / PackFileName(name, PathKind::kPack), format));
    counts.push_back(pack->count());
    stored_bytes += pack->size();
    memory_bytes_ += pack->count() * kTableBytesPerEntry;
    load_time_ += pack->count() * kLoadTimePerEntry + pack->size() * kLoadTimePerByte;
  }
  if (stored_bytes > kBitmappedPackBytesMax)
    return absl::OutOfRangeError("the packs are too large to keep their table");
  const int64_t largest = std::ranges::max(counts);
  is_scattered_ = std::reduce(counts.begin(), counts.end()) - largest > largest / 8;
  // Housekeeping prefers the pack with the most objects. CheckOrder() notices any other choice.
  const auto preferred = packs_.begin() + (std::ranges::max_element(counts) - counts.begin());
  std::rotate(packs_.begin(), preferred, preferred + 1);
  return index;
}

absl::StatusOr<BitmappedPacks::Cost> BitmappedPacks::Estimate(storage::FileSystem& fs,
                                                              const storage::StorePath& bitmap,
                                                              ObjectFormat format) {
  BitmappedPacks packs;
  REPOTXN_RETURN_IF_ERROR(packs.Measure(fs, bitmap, format).status());
  return Cost{packs.load_time_, packs.memory_bytes_, packs.is_scattered_};
}

absl::Status BitmappedPacks::LoadTable(storage::FileSystem& fs, ObjectFormat format,
                                       const storage::CancellationToken& cancellation) {
  const ReadPacer cancel = [&](int64_t) {
    return storage::WaitLimit{.cancellation = cancellation}.Check();
  };
  for (const std::string& name : packs_) {
    REPOTXN_RETURN_IF_ERROR(VerifyPackFile(fs, directory_, name, PathKind::kPack, cancel));
    REPOTXN_RETURN_IF_ERROR(VerifyPackFile(fs, directory_, name, PathKind::kPackIndex));
  }
  REPOTXN_ASSIGN_OR_RETURN(table_, PackTable::Open(fs, directory_, packs_, format, cancellation));
  table_->CloseFiles();
  return absl::OkStatus();
}

absl::Status BitmappedPacks::CheckOrder(const storage::ReadableFile& index) const {
  const uint32_t count = table_->count();
  REPOTXN_ASSIGN_OR_RETURN(const std::vector<uint32_t> rows,
                           ReadBitOrder(index, kMultiPackIndex, table_->format(), count));
  for (uint32_t object = 0; object < count; ++object) {
    if (rows[object] >= count || table_->by_id()[rows[object]] != object)
      return absl::UnimplementedError("the bitmap has another order of objects");
  }
  // A delta is sent against the first copy of its base. If that is always the stored base itself or
  // lies in an earlier pack, the deltas cannot form a cycle.
  for (const PackTable::Entry& entry : table_->entries()) {
    const PackTable::Entry& first = table_->EntryOf(entry.object);
    if (&first != &entry && first.pack == entry.pack)
      return absl::UnimplementedError("a pack has an object twice");
  }
  return absl::OkStatus();
}

absl::StatusOr<std::shared_ptr<const BitmappedPacks>> BitmappedPacks::Load(
    storage::FileSystem& fs, const storage::StorePath& bitmap, ObjectFormat format,
    int64_t memory_bytes_max, const storage::CancellationToken& cancellation) {
  auto packs = std::make_shared<BitmappedPacks>();
  REPOTXN_ASSIGN_OR_RETURN(const auto index, packs->Measure(fs, bitmap, format));
  if (packs->memory_bytes_ > memory_bytes_max)
    return absl::OutOfRangeError("the table would take too much memory");
  REPOTXN_ASSIGN_OR_RETURN(const auto file, fs.OpenForRead(bitmap));
  REPOTXN_ASSIGN_OR_RETURN(const int64_t file_bytes, file->Size());
  REPOTXN_RETURN_IF_ERROR(packs->LoadTable(fs, format, cancellation));
  REPOTXN_ASSIGN_OR_RETURN(const std::string checksum,
                           VerifyTrailingChecksum(*index, kMultiPackIndex, format));
  REPOTXN_RETURN_IF_ERROR(packs->CheckOrder(*index));
  REPOTXN_RETURN_IF_ERROR(VerifyTrailingChecksum(*file, bitmap.text(), format).status());
  REPOTXN_ASSIGN_OR_RETURN(const std::string bytes, storage::ReadFile(fs, bitmap, file_bytes));
  REPOTXN_ASSIGN_OR_RETURN(packs->bitmap_,
                           BitmapFile::Parse(bytes, format, packs->table_->count()));
  if (absl::BytesToHexString(packs->bitmap_.index_checksum()) != checksum)
    return absl::NotFoundError("the index of the bitmap has been replaced");
  for (size_t set = 0; set < packs->bitmap_.size(); ++set)
    packs->sets_[packs->table_->by_id()[packs->bitmap_.RowOf(set)]] = set;
  return packs;
}

bool BitmappedPacks::AddReachable(uint32_t commit, ObjectBits* bits) const {
  const auto set = sets_.find(commit);
  if (set != sets_.end()) bitmap_.AddTo(set->second, bits);
  return set != sets_.end();
}

absl::StatusOr<PackTable::Reader> BitmappedPacks::OpenReader(storage::FileSystem& fs) const {
  PackTable::Reader reader(table_.get(), kFetchReaderCacheBytes);
  for (const std::string& name : packs_) {
    REPOTXN_ASSIGN_OR_RETURN(auto file,
                             fs.OpenForRead(directory_ / PackFileName(name, PathKind::kPack)));
    reader.AddFile(std::move(file));
  }
  return reader;
}

}  // namespace repotxn::objects
