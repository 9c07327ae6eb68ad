#include "protocol/fetch/pack_writer.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "objects/format/checksum.h"
#include "objects/format/indexed_pack.h"
#include "protocol/fetch/fetch_relay.h"
#include "protocol/wire/pkt_line.h"
#include "storage/base/check.h"
#include "storage/base/client_message.h"
#include "storage/status_macros.h"

namespace repotxn::protocol {
namespace {

// Less than kBulkPieceBytes, so that a piece with its framing usually fits one Read().
constexpr size_t kStoredPieceBytes = 192 << 10;
constexpr int64_t kStoredWindowBytes = 64 << 10;
// Reading over a gap of this size is cheaper than another system call.
constexpr int64_t kStoredGapBytesMax = 4096;

class PackOutput final : public FetchOutput {
 public:
  PackOutput(std::string head, PackEntries entries,
             std::shared_ptr<const objects::BitmappedPacks> packs, ObjectFormat format)
      : packs_(std::move(packs)),
        entries_(std::move(entries)),
        checksum_(format),
        framed_(std::move(head)) {}

  absl::Status Prepare(const FetchRequest& request, storage::FileSystem& fs) {
    const size_t count = entries_.slots.size();
    if (entries_.built.size() < count) {
      REPOTXN_ASSIGN_OR_RETURN(auto files, packs_->OpenReader(fs));
      files_ = std::make_unique<objects::PackTable::Reader>(std::move(files));
      window_.resize(kStoredWindowBytes);
    }
    if (count > 0) offsets_.resize(entries_.slots.back() + size_t{1});
    uses_offsets_ = request.accepts_offset_deltas;
    band_bytes_max_ = request.band_bytes_max;
    if (request.shows_progress)
      Frame(Band::kProgress, absl::StrCat("Enumerating objects: ", count, ", done.\n"));
    piece_ = objects::StartPackOf(count);
    return absl::OkStatus();
  }

  absl::StatusOr<size_t> Read(absl::Span<char> buffer, absl::Time deadline) override {
    if (absl::Now() >= deadline) return FetchTookTooLong();
    // The head waits for the first piece, so that Git can take over if that is damaged.
    if (!is_finished_ && (position_ == 0 || framed_read_ == framed_.size())) {
      framed_.erase(0, std::exchange(framed_read_, 0));
      if (const absl::Status status = FrameNextPiece(); !status.ok()) {
        failure_ = storage::Rewrapped(absl::StatusCode::kUnknown, "cannot read a pack: ", status);
        if (position_ == 0) return failure_;
        Frame(Band::kFatal, "aborting: a pack on the server is damaged or unreadable");
        is_finished_ = true;
      }
    }
    if (framed_read_ == framed_.size()) REPOTXN_RETURN_IF_ERROR(failure_);
    const size_t size = framed_.copy(buffer.data(), buffer.size(), framed_read_);
    framed_read_ += size;
    return size;
  }

 private:
  using Entry = objects::PackTable::Entry;

  const objects::PackTable& table() const { return packs_->table(); }

  // A client without side bands gets the bare pack, and no messages.
  void Frame(Band band, absl::string_view bytes) {
    if (band_bytes_max_ > 0) return AppendBand(band, bytes, &framed_, band_bytes_max_);
    if (band == Band::kData) absl::StrAppend(&framed_, bytes);
  }

  absl::Status FrameNextPiece() {
    while (next_ < entries_.slots.size() && piece_.size() < kStoredPieceBytes)
      REPOTXN_RETURN_IF_ERROR(AppendNext());
    is_finished_ = next_ == entries_.slots.size();
    checksum_.Add(piece_);
    if (is_finished_) {
      REPOTXN_ASSIGN_OR_RETURN(const std::string digest, checksum_.Digest());
      piece_ += digest;
    }
    Frame(Band::kData, piece_);
    if (is_finished_ && band_bytes_max_ > 0) AppendFlush(&framed_);
    position_ += piece_.size();
    piece_.clear();
    return absl::OkStatus();
  }

  // Appends the next object or a base that it waits for, or the next part of a large one.
  absl::Status AppendNext() {
    if (chain_.empty()) {
      for (uint32_t slot = entries_.slots[next_];
           slot != PackEntries::kNoSlot && offsets_[slot] == 0; slot = entries_.BaseOf(slot)) {
        chain_.push_back(slot);
        REPOTXN_DCHECK(chain_.size() <= entries_.slots.size());
      }
    }
    if (!chain_.empty()) {
      const uint32_t slot = chain_.back();
      if (copied_ == 0) offsets_[slot] = position_ + piece_.size();
      if (entries_.is_built.Has(slot)) {
        AppendBuilt(slot);
      } else {
        REPOTXN_RETURN_IF_ERROR(AppendStored(slot));
      }
      if (copied_ == 0) chain_.pop_back();
    }
    if (chain_.empty()) ++next_;
    return absl::OkStatus();
  }

  void AppendBuilt(uint32_t slot) {
    PackEntries::Built& built = entries_.built.at(slot);
    const EntryMemo::Pointer data = std::move(built.data);
    if (built.base.empty()) {
      objects::AppendPackEntryHeader(static_cast<objects::PackEntryKind>(data->type), data->size,
                                     &piece_);
    } else {
      AppendDeltaHeader(slot, data->size, built.base);
    }
    piece_ += data->compressed;
  }

  absl::Status AppendStored(uint32_t slot) {
    const Entry& entry = table().EntryOf(slot);
    if (copied_ == 0) crc_ = 0;
    if (copied_ == 0 && entry.is_delta) {
      AppendDeltaHeader(slot, static_cast<size_t>(entry.size),
                        table().IdOf(table().entries()[entry.base].object));
    }
    REPOTXN_ASSIGN_OR_RETURN(const absl::string_view bytes, StoredBytes(entry));
    crc_ = objects::ExtendPackedCrc(crc_, bytes);
    const size_t replaced = copied_ == 0 && entry.is_delta ? entry.header_bytes : 0;
    REPOTXN_DCHECK(replaced <= bytes.size());
    piece_.append(bytes.data() + replaced, bytes.size() - replaced);
    copied_ += std::ssize(bytes);
    if (entry.offset + copied_ < entry.end) return absl::OkStatus();
    copied_ = 0;
    return crc_ == entry.crc ? absl::OkStatus() : absl::DataLossError("an entry is damaged");
  }

  void AppendDeltaHeader(uint32_t slot, size_t size, const ObjectId& base_id) {
    const uint32_t base = entries_.BaseOf(slot);
    if (uses_offsets_ && base != PackEntries::kNoSlot) {
      REPOTXN_DCHECK(offsets_[base] != 0);
      objects::AppendDistanceDeltaHeader(size, offsets_[slot] - offsets_[base], &piece_);
    } else {
      objects::AppendPackEntryHeader(objects::PackEntryKind::kIdDelta, size, &piece_);
      absl::StrAppend(&piece_, base_id.bytes());
    }
  }

  // The uncopied bytes of the current entry, up to a window. Those of its neighbors are read along.
  absl::StatusOr<absl::string_view> StoredBytes(const Entry& entry) {
    const int64_t begin = entry.offset + copied_;
    const int64_t end = std::min(entry.end, begin + kStoredWindowBytes);
    if (entry.pack != window_pack_ || begin < window_begin_ || end > window_end_) {
      window_pack_ = entry.pack;
      window_begin_ = begin;
      window_end_ = end;
      // A base that is sent ahead of its turn has other neighbors.
      for (size_t i = next_ + 1; chain_.size() == 1 && i < entries_.slots.size(); ++i) {
        if (entries_.slots[i] >= table().count()) break;
        const Entry& later = table().EntryOf(entries_.slots[i]);
        if (later.pack != entry.pack || later.end > begin + kStoredWindowBytes ||
            later.offset > window_end_ + kStoredGapBytesMax) {
          break;
        }
        window_end_ = later.end;
      }
      const absl::Span<char> span(window_.data(), static_cast<size_t>(window_end_ - begin));
      REPOTXN_ASSIGN_OR_RETURN(const size_t read, files_->file(entry.pack).ReadAt(begin, span));
      if (read != span.size()) return absl::DataLossError("it is truncated");
    }
    return absl::string_view(window_.data() + (begin - window_begin_),
                             static_cast<size_t>(end - begin));
  }

  const std::shared_ptr<const objects::BitmappedPacks> packs_;
  std::unique_ptr<objects::PackTable::Reader> files_;
  PackEntries entries_;
  size_t next_ = 0;
  std::vector<uint32_t> chain_;  // That slot, followed by its bases that are not sent yet.
  int64_t copied_ = 0;           // Of the current entry.
  uint32_t crc_ = 0;
  // Where each object begins in the new pack, or 0.
  std::vector<size_t> offsets_;
  bool uses_offsets_ = false;

  std::vector<char> window_;
  uint32_t window_pack_ = 0;
  int64_t window_begin_ = 0, window_end_ = 0;

  std::string piece_;
  size_t position_ = 0;  // Of `piece_` in the new pack.
  objects::Checksum checksum_;
  size_t band_bytes_max_ = 0;
  std::string framed_;
  size_t framed_read_ = 0;
  bool is_finished_ = false;
  absl::Status failure_;
};

}  // namespace

absl::StatusOr<std::unique_ptr<FetchOutput>> StreamPack(
    std::string head, PackEntries entries, std::shared_ptr<const objects::BitmappedPacks> packs,
    const FetchRequest& request, const objects::ObjectLookup& lookup) {
  auto output = std::make_unique<PackOutput>(std::move(head), std::move(entries), std::move(packs),
                                             lookup.format());
  REPOTXN_RETURN_IF_ERROR(output->Prepare(request, *lookup.file_system()));
  return output;
}

}  // namespace repotxn::protocol
