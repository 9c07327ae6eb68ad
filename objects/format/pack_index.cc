#include "objects/format/pack_index.h"

#include <algorithm>
#include <cstring>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/types/span.h"
#include "objects/error_detail.h"
#include "objects/format/page_table.h"
#include "objects/format/trailing_checksum.h"
#include "storage/base/big_endian.h"
#include "storage/base/check.h"
#include "storage/fs/bytes_file.h"
#include "storage/status_macros.h"

namespace repotxn::objects {
namespace {

constexpr uint32_t kPackIndexMagic = 0xff744f63;
constexpr int64_t kFanoutStart = 8;
constexpr int64_t kIdsStart = kFanoutStart + 256 * 4;
constexpr uint32_t kLargeOffsetFlag = 0x80000000;
static_assert(kIdsStart == 1032);

// Rows that a search reads at once.
constexpr int64_t kBlockRows = 64;
constexpr int kGuessesMax = 3;
constexpr int64_t kIdsSearchedAtOnce = 4096;
// More ids leave hardly a value of a byte unused.
constexpr int64_t kFilteredRowsMax = 1024;

}  // namespace

absl::StatusOr<std::unique_ptr<PackIndex>> PackIndex::Open(storage::FileSystem& fs,
                                                           const storage::StorePath& path,
                                                           ObjectFormat format) {
  REPOTXN_ASSIGN_OR_RETURN(std::unique_ptr<storage::ReadableFile> file, fs.OpenForRead(path));
  return FromFile(std::move(file), path.text(), format);
}

absl::StatusOr<std::unique_ptr<PackIndex>> PackIndex::OpenWhole(storage::FileSystem& fs, const storage::StorePath& path,
                                                                ObjectFormat format) {
  // This checks the size of a large file against its count of objects, before so much memory is taken.
  REPOTXN_ASSIGN_OR_RETURN(std::unique_ptr<PackIndex> index, Open(fs, path, format));
  if (index->file_ != nullptr) REPOTXN_RETURN_IF_ERROR(index->Load(index->size_));
  return index;
}

absl::StatusOr<std::unique_ptr<PackIndex>> PackIndex::FromFile(
    std::unique_ptr<storage::ReadableFile> file, std::string name, ObjectFormat format,
    int64_t resident_bytes_max) {
  std::unique_ptr<PackIndex> index(new PackIndex());
  index->file_ = std::move(file);
  index->name_ = std::move(name);
  index->format_ = format;
  index->hash_bytes_ = static_cast<int64_t>(ObjectIdBytes(format));
  REPOTXN_RETURN_IF_ERROR(index->Load(resident_bytes_max));
  return index;
}

absl::Status PackIndex::Load(int64_t resident_bytes_max) {
  REPOTXN_ASSIGN_OR_RETURN(size_, file_->Size());
  if (size_ < kIdsStart + 2 * hash_bytes_) return Damage("pack index is too short", size_);
  if (size_ <= resident_bytes_max) {
    std::string whole(static_cast<size_t>(size_), '\0');
    REPOTXN_RETURN_IF_ERROR(Read(0, whole.size(), whole.data()));
    resident_ = std::move(whole);
    file_.reset();
    pages_.reset();
  }
  REPOTXN_ASSIGN_OR_RETURN(const uint32_t magic, ReadU32(0));
  if (magic != kPackIndexMagic) {
    return WithDetail(absl::UnimplementedError("unsupported pack index version: expected 2"),
                      "file", name_);
  }
  REPOTXN_ASSIGN_OR_RETURN(const uint32_t version, ReadU32(4));
  if (version != 2) {
    return WithDetail(
        WithDetail(absl::UnimplementedError("unsupported pack index version: expected 2"), "file",
                   name_),
        "found", absl::StrCat(version));
  }
  REPOTXN_RETURN_IF_ERROR(LoadFanout());

  // The size fixes the number of large offsets, and must leave no remainder.
  const int64_t rest = size_ - LargeOffsetsStart() - 2 * hash_bytes_;
  if (rest < 0 || rest % 8 != 0) return Damage("pack index has the wrong size", size_);
  large_count_ = rest / 8;
  if (large_count_ > std::max<int64_t>(0, count_ - 1)) {
    return Damage("pack index has too many large offsets", LargeOffsetsStart());
  }
  if (resident_.empty()) pages_ = std::make_shared<PageTable>(static_cast<uint64_t>(size_));
  if (resident_.empty() || count_ > kFilteredRowsMax) return absl::OkStatus();
  unused_second_bytes_.fill(UINT64_MAX);
  for (int64_t row = 0; row < count_; ++row) {
    const auto byte = static_cast<uint8_t>(resident_[static_cast<size_t>(IdsStart() + row * hash_bytes_ + 1)]);
    unused_second_bytes_[byte / 64] &= ~(uint64_t{1} << byte % 64);
  }
  return absl::OkStatus();
}

absl::Status PackIndex::LoadFanout() {
  std::array<char, 256 * 4> bytes;
  REPOTXN_RETURN_IF_ERROR(Read(kFanoutStart, bytes.size(), bytes.data()));
  uint32_t previous = 0;
  for (size_t i = 0; i < fanout_.size(); ++i) {
    fanout_[i] = LoadBigEndian32(bytes.data() + 4 * i);
    if (fanout_[i] < previous) {
      return Damage("pack index fanout is not monotonic",
                    kFanoutStart + static_cast<int64_t>(4 * i));
    }
    if (fanout_[i] == previous) unused_first_bytes_[i / 64] |= uint64_t{1} << i % 64;
    previous = fanout_[i];
  }
  count_ = fanout_[255];
  return absl::OkStatus();
}

int64_t PackIndex::IdsStart() const { return kIdsStart; }
int64_t PackIndex::OffsetsStart() const { return kIdsStart + count_ * (hash_bytes_ + 4); }
int64_t PackIndex::LargeOffsetsStart() const { return OffsetsStart() + count_ * 4; }

absl::Status PackIndex::Damage(absl::string_view what, int64_t offset) const {
  return Damaged(what, name_, offset);
}

absl::Status PackIndex::Read(int64_t offset, size_t bytes, char* out) const {
  if (offset < 0 || offset > size_ || static_cast<int64_t>(bytes) > size_ - offset) {
    return Damage("pack index is truncated", size_);
  }
  if (!resident_.empty()) {
    std::memcpy(out, resident_.data() + offset, bytes);
    return absl::OkStatus();
  }
  REPOTXN_ASSIGN_OR_RETURN(const size_t got, file_->ReadAt(offset, absl::MakeSpan(out, bytes)));
  if (got != bytes) return Damage("pack index is truncated", offset);
  return absl::OkStatus();
}

const char* PackIndex::FindRecord(int64_t offset) const {
  REPOTXN_DCHECK(offset >= 0 && offset < size_);
  if (pages_ == nullptr) return resident_.empty() ? nullptr : resident_.data() + offset;
  const char* const found = pages_->Find(static_cast<uint64_t>(offset));
  if (found != nullptr || pages_->loaded_bytes() >= kPagedBytesMax) return found;
  // After an error the caller reads the file, and that names the damage.
  return pages_->Load(*file_, static_cast<uint64_t>(offset), [](absl::string_view) { return true; }).value_or(nullptr);
}

absl::Status PackIndex::ReadRecord(int64_t offset, size_t bytes, char* out) const {
  REPOTXN_DCHECK(bytes <= PageTable::kRecordBytesMax && offset + static_cast<int64_t>(bytes) <= size_);
  const char* const record = FindRecord(offset);
  if (record == nullptr) return Read(offset, bytes, out);
  std::memcpy(out, record, bytes);
  return absl::OkStatus();
}

absl::StatusOr<uint32_t> PackIndex::ReadU32(int64_t offset) const {
  char bytes[4];
  REPOTXN_RETURN_IF_ERROR(ReadRecord(offset, sizeof bytes, bytes));
  return LoadBigEndian32(bytes);
}

absl::StatusOr<std::optional<int64_t>> PackIndex::Find(const ObjectId& oid) const {
  const absl::string_view wanted = oid.bytes();
  if (static_cast<int64_t>(wanted.size()) != hash_bytes_) return std::optional<int64_t>();
  const uint8_t bucket = static_cast<uint8_t>(wanted[0]);
  int64_t low = bucket == 0 ? 0 : fanout_[bucket - 1];
  int64_t high = fanout_[bucket];
  const size_t hash_bytes = wanted.size();
  std::array<char, kBlockRows * 32> block;
  // Ids are spread evenly, so their next bytes tell where to read. Ids can also be chosen, so after some guesses it halves.
  const auto key_of = [](const char* id) { return static_cast<double>(LoadBigEndian32(id + 1)); };
  double low_key = 0, high_key = UINT32_MAX;
  for (int reads = 0; low < high; ++reads) {
    const double share = reads < kGuessesMax ? std::clamp((key_of(wanted.data()) - low_key) / std::max(high_key - low_key, 1.0), 0.0, 1.0) : 0.5;
    const int64_t rows = std::min(high - low, kBlockRows);
    const int64_t first = std::clamp(low + static_cast<int64_t>(share * static_cast<double>(high - low)) - rows / 2, low, high - rows);
    const int64_t start = IdsStart() + first * hash_bytes_;
    REPOTXN_DCHECK(start + rows * hash_bytes_ <= size_);
    // The block lies in at most two pages, which are those of its ends.
    static_assert(kBlockRows * 32 <= PageTable::kPageBytes);
    const int64_t last = (rows - 1) * hash_bytes_;
    const char* first_id = FindRecord(start);
    const char* last_id = FindRecord(start + last);
    if (first_id == nullptr || last_id == nullptr) {
      REPOTXN_RETURN_IF_ERROR(Read(start, static_cast<size_t>(rows) * hash_bytes, block.data()));
      first_id = block.data();
      last_id = first_id + last;
    }
    constexpr auto kPageBytes = static_cast<int64_t>(PageTable::kPageBytes);
    const int64_t in_first_page = kPageBytes - start % kPageBytes;
    int64_t before = 0;
    for (int64_t end = rows; before < end;) {
      const int64_t middle = (before + end) / 2;
      const int64_t at = middle * hash_bytes_;
      const char* const id = at < in_first_page ? first_id + at : last_id - (last - at);
      const uint64_t head = LoadBigEndian64(id), wanted_head = LoadBigEndian64(wanted.data());
      const int order = head != wanted_head ? (head < wanted_head ? -1 : 1) : std::memcmp(id, wanted.data(), hash_bytes);
      if (order == 0) {
        REPOTXN_ASSIGN_OR_RETURN(const int64_t offset, OffsetAt(first + middle));
        return std::optional<int64_t>(offset);
      }
      if (order < 0) {
        before = middle + 1;
      } else {
        end = middle;
      }
    }
    if (before == 0) {
      high = first;
      high_key = key_of(first_id);
    } else if (before == rows) {
      low = first + rows;
      low_key = key_of(last_id);
    } else {
      break;
    }
  }
  return std::optional<int64_t>();
}

absl::StatusOr<bool> PackIndex::HasAnyOf(absl::Span<const ObjectId> ids) const {
  for (const ObjectId& oid : ids) {
    REPOTXN_ASSIGN_OR_RETURN(const auto offset, Find(oid));
    if (offset) return true;
  }
  return false;
}

absl::StatusOr<ObjectId> PackIndex::IdAt(int64_t row) const {
  if (row < 0 || row >= count_) return absl::OutOfRangeError("pack index row out of range");
  char id[32];
  const size_t hash_bytes = static_cast<size_t>(hash_bytes_);
  REPOTXN_RETURN_IF_ERROR(ReadRecord(IdsStart() + row * hash_bytes_, hash_bytes, id));
  return ObjectId::FromBytes(absl::string_view(id, hash_bytes));
}

absl::StatusOr<int64_t> PackIndex::OffsetAt(int64_t row) const {
  if (row < 0 || row >= count_) return absl::OutOfRangeError("pack index row out of range");
  REPOTXN_ASSIGN_OR_RETURN(const uint32_t offset, ReadU32(OffsetsStart() + row * 4));
  if ((offset & kLargeOffsetFlag) == 0) return int64_t{offset};
  const int64_t large_row = offset & ~kLargeOffsetFlag;
  const int64_t place = LargeOffsetsStart() + large_row * 8;
  if (large_row >= large_count_) {
    return Damage("pack index refers to a missing large offset", place);
  }
  char bytes[8];
  REPOTXN_RETURN_IF_ERROR(ReadRecord(place, sizeof bytes, bytes));
  const uint64_t large = LoadBigEndian64(bytes);
  if (large > uint64_t{INT64_MAX}) return Damage("pack index offset is out of range", place);
  return static_cast<int64_t>(large);
}

absl::StatusOr<uint32_t> PackIndex::CrcAt(int64_t row) const {
  if (row < 0 || row >= count_) return absl::OutOfRangeError("pack index row out of range");
  return ReadU32(kIdsStart + count_ * hash_bytes_ + row * 4);
}

absl::StatusOr<std::vector<ObjectId>> PackIndex::Ids(int64_t first, int64_t n) const {
  std::vector<ObjectId> ids;
  if (first < 0 || first >= count_ || n <= 0) return ids;
  const int64_t rows = std::min(n, count_ - first);
  std::string bytes(static_cast<size_t>(rows * hash_bytes_), '\0');
  REPOTXN_RETURN_IF_ERROR(Read(IdsStart() + first * hash_bytes_, bytes.size(), bytes.data()));
  ids.reserve(static_cast<size_t>(rows));
  const size_t hash_bytes = static_cast<size_t>(hash_bytes_);
  for (size_t at = 0; at < bytes.size(); at += hash_bytes) {
    REPOTXN_ASSIGN_OR_RETURN(const ObjectId id,
                             ObjectId::FromBytes(absl::string_view(&bytes[at], hash_bytes)));
    ids.push_back(id);
  }
  return ids;
}

absl::Status PackIndex::ForEach(absl::FunctionRef<absl::Status(const ObjectId&, int64_t)> visit) const {
  for (int64_t first = 0; first < count_; first += kIdsSearchedAtOnce) {
    REPOTXN_ASSIGN_OR_RETURN(const std::vector<ObjectId> ids, Ids(first, kIdsSearchedAtOnce));
    for (size_t i = 0; i < ids.size(); ++i) REPOTXN_RETURN_IF_ERROR(visit(ids[i], first + static_cast<int64_t>(i)));
  }
  return absl::OkStatus();
}

absl::Status PackIndex::VerifyChecksum() const {
  if (file_ == nullptr) return VerifyTrailingChecksum(storage::BytesFile(resident_), name_, format_).status();
  // A page may be from before the file was repaired.
  std::array<char, PageTable::kPageBytes> bytes;
  for (int64_t at = 0; at < size_; at += std::ssize(bytes)) {
    const char* const page = pages_->Find(static_cast<uint64_t>(at));
    if (page == nullptr) continue;
    const auto length = static_cast<size_t>(std::min(std::ssize(bytes), size_ - at));
    REPOTXN_RETURN_IF_ERROR(Read(at, length, bytes.data()));
    if (std::memcmp(page, bytes.data(), length) != 0) return Damage("pack index has changed", at);
  }
  return VerifyTrailingChecksum(*file_, name_, format_).status();
}

absl::StatusOr<std::string> PackIndex::PackChecksum() const {
  std::string checksum(static_cast<size_t>(hash_bytes_), '\0');
  REPOTXN_RETURN_IF_ERROR(Read(size_ - 2 * hash_bytes_, checksum.size(), checksum.data()));
  return checksum;
}

}  // namespace repotxn::objects
