#include "objects/repack/pack_join.h"

#include <algorithm>
#include <array>
#include <functional>
#include <memory>
#include <queue>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/escaping.h"
#include "objects/format/checksum.h"
#include "objects/format/git_path.h"
#include "objects/format/indexed_pack.h"
#include "objects/read/object_reader.h"
#include "storage/base/big_endian.h"
#include "storage/status_macros.h"

namespace repotxn::objects {
namespace {

constexpr int64_t kJoinPieceBytes = 64 << 10;
constexpr int64_t kJoinIdsAtOnce = 512;
// A sync of the log can have to wait for all dirty data of its file system, so little may pile up.
constexpr int64_t kJoinUnsyncedBytesMax = 8 << 20;

absl::Status UnjoinablePack() { return absl::DataLossError("pack does not match its index"); }

// Writes a file that ends in its checksum. The first error sticks.
class SummedFile {
 public:
  SummedFile(storage::FileSystem& fs, const storage::StorePath& path, ObjectFormat format)
      : file_(fs.OpenForWrite(path, storage::OpenMode::kCreateNew, 0444)),
        status_(file_.status()),
        hash_(format) {}

  const absl::Status& status() const { return status_; }
  int64_t size() const { return written_ + std::ssize(buffer_); }
  void Append(absl::string_view bytes) {
    buffer_.append(bytes.data(), bytes.size());
    if (std::ssize(buffer_) >= kJoinPieceBytes) Flush();
  }
  void AppendNumber(uint32_t number) {
    AppendBigEndian32(number, &buffer_);
    if (std::ssize(buffer_) >= kJoinPieceBytes) Flush();
  }
  // Returns the checksum.
  absl::StatusOr<std::string> Finish() {
    Flush();
    REPOTXN_RETURN_IF_ERROR(status_);
    REPOTXN_ASSIGN_OR_RETURN(std::string digest, hash_.Digest());
    REPOTXN_RETURN_IF_ERROR((*file_)->Append(digest));
    REPOTXN_RETURN_IF_ERROR((*file_)->Close());
    return digest;
  }

 private:
  void Flush() {
    hash_.Add(buffer_);
    if (status_.ok()) status_ = (*file_)->Append(buffer_);
    if (status_.ok() && size() / kJoinUnsyncedBytesMax != written_ / kJoinUnsyncedBytesMax) {
      status_ = (*file_)->Sync();
    }
    written_ = size();
    buffer_.clear();
  }

  absl::StatusOr<std::unique_ptr<storage::WritableFile>> file_;
  absl::Status status_;
  Checksum hash_;
  std::string buffer_;
  int64_t written_ = 0;
};

// The entries of one source, in the order of their offsets.
class JoinSource {
 public:
  struct Entry {
    int64_t offset = 0;
    uint32_t row = 0;
    uint32_t crc = 0;
  };

  explicit JoinSource(std::shared_ptr<const Pack> pack) : pack_(std::move(pack)) {}

  absl::Status Load() {
    entries_.resize(static_cast<size_t>(pack_->index().count()));
    for (uint32_t row = 0; row < entries_.size(); ++row) {
      entries_[row].row = row;
      REPOTXN_ASSIGN_OR_RETURN(entries_[row].offset, pack_->index().OffsetAt(row));
      REPOTXN_ASSIGN_OR_RETURN(entries_[row].crc, pack_->index().CrcAt(row));
    }
    std::ranges::sort(entries_, {}, &Entry::offset);
    return absl::OkStatus();
  }
  const std::vector<Entry>& entries() const { return entries_; }
  int64_t EndOf(size_t entry) const {
    if (entry + 1 < entries_.size()) return entries_[entry + 1].offset;
    return pack_->file().size() - static_cast<int64_t>(ObjectIdBytes(pack_->file().format()));
  }
  // The piece of `entry` that begins at `offset`. It is valid until the next call.
  absl::StatusOr<absl::string_view> Piece(size_t entry, int64_t offset) {
    const int64_t bytes = std::min(EndOf(entry) - offset, kJoinPieceBytes);
    if (bytes <= 0 || offset >= pack_->file().size()) return UnjoinablePack();
    if (offset < window_begin_ || offset + bytes > window_end_) {
      REPOTXN_ASSIGN_OR_RETURN(const size_t got,
                               pack_->file().ReadStored(offset, absl::MakeSpan(window_)));
      window_begin_ = offset;
      window_end_ = offset + static_cast<int64_t>(got);
      if (offset + bytes > window_end_) return UnjoinablePack();
    }
    return absl::string_view(window_.data() + (offset - window_begin_), static_cast<size_t>(bytes));
  }
  absl::StatusOr<size_t> BaseOf(size_t entry, const PackEntryHeader& header) const {
    int64_t offset = entries_[entry].offset - header.distance;
    if (header.kind == PackEntryKind::kIdDelta) {
      REPOTXN_ASSIGN_OR_RETURN(const auto found, pack_->index().Find(header.base));
      offset = found.value_or(-1);
    }
    const auto base = std::ranges::lower_bound(entries_, offset, {}, &Entry::offset);
    if (base == entries_.end() || base->offset != offset) return UnjoinablePack();
    return static_cast<size_t>(base - entries_.begin());
  }

 private:
  const std::shared_ptr<const Pack> pack_;
  std::vector<Entry> entries_;
  std::string window_ = std::string(kJoinPieceBytes, '\0');
  int64_t window_begin_ = 0;
  int64_t window_end_ = 0;
};

class PackJoin {
 public:
  PackJoin(storage::FileSystem& fs, const PacksInDirectory& sources,
           const storage::StorePath& unnamed, const ObjectPackingOptions& options)
      : fs_(fs),
        sources_(sources),
        unnamed_(unnamed),
        format_(options.format),
        limit_{.cancellation = options.cancellation},
        pack_(fs, unnamed, options.format) {}

  absl::StatusOr<PackedObjects> Run() {
    REPOTXN_RETURN_IF_ERROR(NumberObjects());
    pack_.Append(StartPackOf(objects_.size()));
    for (size_t source = 0; source < rows_.size(); ++source)
      REPOTXN_RETURN_IF_ERROR(CopySource(source));
    if (written_.size() != objects_.size()) return UnjoinablePack();
    REPOTXN_ASSIGN_OR_RETURN(const std::string checksum, pack_.Finish());
    const std::string name = "pack-" + absl::BytesToHexString(checksum);
    const auto path = [&](PathKind kind) { return unnamed_.Parent() / PackFileName(name, kind); };
    REPOTXN_RETURN_IF_ERROR(WriteIndex(path(PathKind::kPackIndex), checksum));
    REPOTXN_RETURN_IF_ERROR(WriteReverseIndex(path(PathKind::kReverseIndex), checksum));
    REPOTXN_RETURN_IF_ERROR(fs_.Rename(unnamed_, path(PathKind::kPack)));
    return PackedObjects{name, std::ssize(objects_)};
  }

 private:
  struct Object {
    int64_t offset = 0;  // Zero until it is written.
    uint32_t crc = 0;
    int32_t depth = 0;
  };

  // Visits the rows of all sources in the order of their ids.
  absl::Status MergeIds(
      absl::FunctionRef<void(const ObjectId&, size_t source, bool is_first_copy)> visit) const {
    using Head = std::pair<ObjectId, size_t>;
    std::priority_queue<Head, std::vector<Head>, std::greater<>> heads;
    std::vector<std::vector<ObjectId>> ids(indexes_.size());
    std::vector<int64_t> next(indexes_.size());
    const auto advance = [&](size_t source) -> absl::Status {
      const int64_t row = next[source]++;
      if (row == indexes_[source]->count()) return absl::OkStatus();
      if (row % kJoinIdsAtOnce == 0) {
        REPOTXN_ASSIGN_OR_RETURN(ids[source], indexes_[source]->Ids(row, kJoinIdsAtOnce));
      }
      heads.emplace(ids[source][static_cast<size_t>(row % kJoinIdsAtOnce)], source);
      return absl::OkStatus();
    };
    for (size_t source = 0; source < ids.size(); ++source) REPOTXN_RETURN_IF_ERROR(advance(source));
    for (Head last; !heads.empty();) {
      const Head head = heads.top();
      heads.pop();
      if (head <= last) return UnjoinablePack();
      visit(head.first, head.second, head.first != last.first);
      last = head;
      REPOTXN_RETURN_IF_ERROR(advance(head.second));
    }
    return absl::OkStatus();
  }

  absl::Status NumberObjects() {
    for (const std::string& name : sources_.names) {
      const storage::StorePath path = sources_.directory / PackFileName(name, PathKind::kPackIndex);
      REPOTXN_ASSIGN_OR_RETURN(auto file, fs_.OpenForRead(path));
      // A small index is read whole, and so takes no descriptor.
      REPOTXN_ASSIGN_OR_RETURN(
          auto index, PackIndex::FromFile(std::move(file), path.text(), format_, kJoinPieceBytes));
      rows_.emplace_back().reserve(static_cast<size_t>(index->count()));
      indexes_.push_back(std::move(index));
    }
    uint32_t count = 0;
    REPOTXN_RETURN_IF_ERROR(MergeIds([&](const ObjectId& oid, size_t source, bool is_first_copy) {
      if (is_first_copy) fanout_[static_cast<uint8_t>(oid.bytes()[0])] = ++count;
      rows_[source].push_back(count - 1);
    }));
    objects_.resize(count);
    written_.reserve(count);
    return absl::OkStatus();
  }

  absl::Status CopySource(size_t number) {
    REPOTXN_ASSIGN_OR_RETURN(
        auto pack, Pack::OpenForPass(fs_, sources_.directory, sources_.names[number], format_));
    JoinSource source(std::move(pack));
    REPOTXN_RETURN_IF_ERROR(source.Load());
    if (source.entries().size() != rows_[number].size()) return UnjoinablePack();
    const auto row_of = [&](size_t entry) { return rows_[number][source.entries()[entry].row]; };
    std::vector<size_t> open;  // Each is a delta of the next. A pushed pack has its bases last.
    for (size_t next = 0; next < source.entries().size() || !open.empty();) {
      if (open.empty()) open.push_back(next++);
      if (std::ssize(open) > kDeltaDepthMax) return UnjoinablePack();
      const size_t entry = open.back();
      if (objects_[row_of(entry)].offset != 0) {
        open.pop_back();
        continue;
      }
      REPOTXN_ASSIGN_OR_RETURN(const auto start,
                               source.Piece(entry, source.entries()[entry].offset));
      REPOTXN_ASSIGN_OR_RETURN(const PackEntryHeader header, ParsePackEntryHeader(start, format_));
      const Object* base = nullptr;
      if (header.IsDelta()) {
        REPOTXN_ASSIGN_OR_RETURN(const size_t base_entry, source.BaseOf(entry, header));
        base = &objects_[row_of(base_entry)];
        if (base->offset == 0) {
          open.push_back(base_entry);
          continue;
        }
      }
      REPOTXN_ASSIGN_OR_RETURN(objects_[row_of(entry)], CopyEntry(source, entry, header, base));
      written_.push_back(row_of(entry));
    }
    return absl::OkStatus();
  }

  absl::StatusOr<Object> CopyEntry(JoinSource& source, size_t entry, const PackEntryHeader& header,
                                   const Object* base) {
    Object object{.offset = pack_.size()};
    size_t replaced = 0;
    if (base != nullptr) {
      object.depth = base->depth + 1;
      if (object.depth >= kDeltaDepthMax) return absl::DataLossError("delta chain is too long");
      std::string start;
      AppendDistanceDeltaHeader(static_cast<size_t>(header.size),
                                static_cast<size_t>(object.offset - base->offset), &start);
      object.crc = PackedCrc(start);
      pack_.Append(start);
      replaced = static_cast<size_t>(header.header_bytes);
    }
    uint32_t stored_crc = 0;
    for (int64_t at = source.entries()[entry].offset; at < source.EndOf(entry); replaced = 0) {
      REPOTXN_RETURN_IF_ERROR(limit_.Check());
      REPOTXN_RETURN_IF_ERROR(pack_.status());
      REPOTXN_ASSIGN_OR_RETURN(const absl::string_view piece, source.Piece(entry, at));
      stored_crc = ExtendPackedCrc(stored_crc, piece);
      object.crc =
          base == nullptr ? stored_crc : ExtendPackedCrc(object.crc, piece.substr(replaced));
      pack_.Append(piece.substr(replaced));
      at += std::ssize(piece);
    }
    if (stored_crc != source.entries()[entry].crc) return UnjoinablePack();
    return object;
  }

  // objects/format/pack_index.h has the layout.
  absl::Status WriteIndex(const storage::StorePath& path, const std::string& checksum) const {
    constexpr uint32_t kLargeOffset = 0x80000000;
    SummedFile index(fs_, path, format_);
    index.Append("\377tOc");
    index.AppendNumber(2);
    uint32_t total = 0;
    for (const uint32_t end : fanout_) index.AppendNumber(total = std::max(total, end));
    REPOTXN_RETURN_IF_ERROR(MergeIds([&index](const ObjectId& oid, size_t, bool is_first_copy) {
      if (is_first_copy) index.Append(oid.bytes());
    }));
    for (const Object& object : objects_) index.AppendNumber(object.crc);
    uint32_t large = kLargeOffset;
    for (const Object& object : objects_) {
      index.AppendNumber(object.offset < kLargeOffset ? static_cast<uint32_t>(object.offset)
                                                      : large++);
    }
    for (const Object& object : objects_) {
      if (object.offset < kLargeOffset) continue;
      index.AppendNumber(static_cast<uint32_t>(object.offset >> 32));
      index.AppendNumber(static_cast<uint32_t>(object.offset));
    }
    index.Append(checksum);
    return index.Finish().status();
  }

  // objects/format/indexed_pack.h has the layout.
  absl::Status WriteReverseIndex(const storage::StorePath& path,
                                 const std::string& checksum) const {
    SummedFile reverse(fs_, path, format_);
    reverse.Append("RIDX");
    reverse.AppendNumber(1);
    reverse.AppendNumber(format_ == ObjectFormat::kSha1 ? 1 : 2);
    for (const uint32_t row : written_) reverse.AppendNumber(row);
    reverse.Append(checksum);
    return reverse.Finish().status();
  }

  storage::FileSystem& fs_;
  const PacksInDirectory& sources_;
  const storage::StorePath& unnamed_;
  const ObjectFormat format_;
  const storage::WaitLimit limit_;
  SummedFile pack_;
  std::vector<std::unique_ptr<PackIndex>> indexes_;
  std::vector<std::vector<uint32_t>> rows_;  // The new row, by source and old row.
  std::array<uint32_t, 256> fanout_{};       // Zero for a byte with which no id begins.
  std::vector<Object> objects_;              // By new row.
  std::vector<uint32_t> written_;            // New rows in the order of their offsets.
};

}  // namespace

absl::StatusOr<PackedObjects> JoinPacks(storage::FileSystem& fs, const PacksInDirectory& sources,
                                        const storage::StorePath& output,
                                        const ObjectPackingOptions& options) {
  const storage::StorePath unnamed = output / "joined-objects";
  auto packed = PackJoin(fs, sources, unnamed, options).Run();
  // This only frees the space early. What remains goes with the directory.
  if (!packed.ok()) static_cast<void>(fs.Remove(unnamed).ok());
  return packed;
}

}  // namespace repotxn::objects
