#include "protocol/fetch/stored_pack_output.h"

#include <algorithm>
#include <optional>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "objects/format/checksum.h"
#include "objects/format/indexed_pack.h"
#include "protocol/fetch/fetch_relay.h"
#include "protocol/fetch/pack_writer.h"
#include "protocol/wire/pkt_line.h"
#include "storage/base/check.h"
#include "storage/status_macros.h"

namespace repotxn::protocol {
namespace {

// Less than kBulkPieceBytes, so that a piece with its framing usually fits one Read().
constexpr size_t kStoredPieceBytes = 192 << 10;
constexpr int64_t kStoredWindowBytes = 64 << 10;
// Reading over a gap of this size is cheaper than another system call.
constexpr int64_t kStoredGapBytesMax = 4096;
constexpr size_t kUndeltifiedBytesMax = 32 << 20;
// Beyond one tree, many objects without their base are versions of each other, and Git makes a much
// smaller pack of them. So there may be this many, plus a share of all.
constexpr size_t kUndeltifiedObjectsFree = 64;
constexpr size_t kUndeltifiedShareDivisor = 16;

class StoredPackOutput final : public FetchOutput {
 public:
  StoredPackOutput(std::string head, std::shared_ptr<const objects::BitmappedPacks> packs,
                   ObjectFormat format)
      : packs_(std::move(packs)), checksum_(format), framed_(std::move(head)) {}

  absl::Status Prepare(const ObjectSelection& selection, const FetchRequest& request,
                       FetchObjectReader& reader) {
    selected_ = selection.stored().List();
    if (!selected_.empty()) {
      REPOTXN_ASSIGN_OR_RETURN(auto files, packs_->OpenReader(*reader.lookup().file_system()));
      files_ = std::make_unique<objects::PackTable::Reader>(std::move(files));
      if (request.accepts_offset_deltas) offsets_.resize(selected_.back() + size_t{1});
      REPOTXN_RETURN_IF_ERROR(Undeltify(selection, request, reader));
    }
    REPOTXN_ASSIGN_OR_RETURN(rest_, WriteFetchEntries(reader, selection.rest(), request));
    const size_t count = selected_.size() + selection.rest().objects.size();
    BeginPackSection(count, request, &framed_);
    piece_ = objects::StartPackOf(count);
    return absl::OkStatus();
  }

  absl::StatusOr<size_t> Read(absl::Span<char> buffer, absl::Time deadline) override {
    if (absl::Now() >= deadline) return FetchTookTooLong();
    // The head waits for the first piece, so that Git can take over if that is damaged.
    if (!is_finished_ && (position_ == 0 || framed_read_ == framed_.size())) {
      framed_.erase(0, std::exchange(framed_read_, 0));
      if (const absl::Status status = FrameNextPiece(); !status.ok()) {
        failure_ = absl::UnknownError(absl::StrCat("cannot read a pack: ", status.message()));
        if (position_ == 0) return failure_;
        AppendBand(Band::kFatal, "aborting: a pack on the server is damaged or unreadable",
                   &framed_);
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
  uint32_t BaseOf(const Entry& entry) const { return table().entries()[entry.base].object; }

  absl::Status Undeltify(const ObjectSelection& selection, const FetchRequest& request,
                         FetchObjectReader& reader) {
    for (const uint32_t object : selected_) {
      const Entry& entry = table().EntryOf(object);
      if (!entry.is_delta || selection.stored().Has(BaseOf(entry))) continue;
      if (request.accepts_thin_pack && selection.known().Has(BaseOf(entry))) continue;
      whole_.emplace_back(object, nullptr);
    }
    const size_t one_tree = request.depth > 0 ? selection.paths() : 0;
    if (whole_.size() >
        one_tree + kUndeltifiedObjectsFree + selected_.size() / kUndeltifiedShareDivisor)
      return FetchIsLarge();
    size_t bytes = 0;
    for (auto& [object, whole] : whole_) {
      REPOTXN_ASSIGN_OR_RETURN(whole, reader.ReadCompressed(table().IdOf(object)));
      bytes += whole->compressed.size();
      if (bytes > kUndeltifiedBytesMax) return FetchIsLarge();
    }
    return absl::OkStatus();
  }

  absl::Status FrameNextPiece() {
    while (next_ < selected_.size() && piece_.size() < kStoredPieceBytes)
      REPOTXN_RETURN_IF_ERROR(AppendNext());
    if (next_ == selected_.size()) {
      const size_t size = std::min(rest_.size() - rest_sent_, kStoredPieceBytes);
      piece_.append(rest_, rest_sent_, size);
      rest_sent_ += size;
      is_finished_ = rest_sent_ == rest_.size();
    }
    checksum_.Add(piece_);
    if (is_finished_) {
      REPOTXN_ASSIGN_OR_RETURN(const std::string digest, checksum_.Digest());
      piece_ += digest;
    }
    AppendBand(Band::kData, piece_, &framed_);
    if (is_finished_) AppendFlush(&framed_);
    position_ += piece_.size();
    piece_.clear();
    return absl::OkStatus();
  }

  // Appends the next object, or the next part of a large one.
  absl::Status AppendNext() {
    const uint32_t object = selected_[next_];
    const Entry& entry = table().EntryOf(object);
    if (copied_ == 0) {
      if (!offsets_.empty()) offsets_[object] = position_ + piece_.size();
      if (next_whole_ < whole_.size() && whole_[next_whole_].first == object) {
        const WholeObjectMemo::Pointer whole = std::move(whole_[next_whole_++].second);
        objects::AppendPackEntryHeader(static_cast<objects::PackEntryKind>(whole->type),
                                       whole->size, &piece_);
        piece_ += whole->compressed;
        ++next_;
        return absl::OkStatus();
      }
      if (entry.is_delta) AppendDeltaHeader(object, entry);
      crc_ = 0;
    }
    REPOTXN_ASSIGN_OR_RETURN(const absl::string_view bytes, StoredBytes(entry));
    crc_ = objects::ExtendPackedCrc(crc_, bytes);
    const size_t replaced = copied_ == 0 && entry.is_delta ? entry.header_bytes : 0;
    REPOTXN_DCHECK(replaced <= bytes.size());
    piece_.append(bytes.data() + replaced, bytes.size() - replaced);
    copied_ += std::ssize(bytes);
    if (entry.offset + copied_ < entry.end) return absl::OkStatus();
    copied_ = 0;
    ++next_;
    return crc_ == entry.crc ? absl::OkStatus() : absl::DataLossError("an entry is damaged");
  }

  void AppendDeltaHeader(uint32_t object, const Entry& entry) {
    const uint32_t base = BaseOf(entry);
    const auto size = static_cast<size_t>(entry.size);
    if (base < offsets_.size() && offsets_[base] != 0) {
      objects::AppendDistanceDeltaHeader(size, offsets_[object] - offsets_[base], &piece_);
    } else {
      objects::AppendPackEntryHeader(objects::PackEntryKind::kIdDelta, size, &piece_);
      absl::StrAppend(&piece_, table().IdOf(base).bytes());
    }
  }

  // The uncopied bytes of the current entry, up to a window. Those of its neighbors are read along.
  absl::StatusOr<absl::string_view> StoredBytes(const Entry& entry) {
    const int64_t begin = entry.offset + copied_;
    const int64_t end = std::min(entry.end, begin + kStoredWindowBytes);
    if (entry.pack != window_pack_ || end > window_end_) {
      window_pack_ = entry.pack;
      window_begin_ = begin;
      window_end_ = end;
      for (size_t i = next_ + 1; i < selected_.size(); ++i) {
        const Entry& later = table().EntryOf(selected_[i]);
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
    REPOTXN_DCHECK(window_begin_ <= begin);  // Objects are numbered by their offsets.
    return absl::string_view(window_.data() + (begin - window_begin_),
                             static_cast<size_t>(end - begin));
  }

  const std::shared_ptr<const objects::BitmappedPacks> packs_;
  std::unique_ptr<objects::PackTable::Reader> files_;
  std::vector<uint32_t> selected_;
  std::vector<std::pair<uint32_t, WholeObjectMemo::Pointer>> whole_;  // Some of those, in order.
  std::string rest_;  // The entries that follow them.
  size_t next_ = 0, next_whole_ = 0, rest_sent_ = 0;
  int64_t copied_ = 0;  // Of the current entry.
  uint32_t crc_ = 0;
  // Where each object begins in the new pack, or 0. Empty if the client takes no offset deltas.
  std::vector<size_t> offsets_;

  std::vector<char> window_ = std::vector<char>(kStoredWindowBytes);
  uint32_t window_pack_ = 0;
  int64_t window_begin_ = 0, window_end_ = 0;

  std::string piece_;
  size_t position_ = 0;  // Of `piece_` in the new pack.
  objects::Checksum checksum_;
  std::string framed_;
  size_t framed_read_ = 0;
  bool is_finished_ = false;
  absl::Status failure_;
};

}  // namespace

absl::StatusOr<std::unique_ptr<FetchOutput>> StreamSelection(
    std::string head, const ObjectSelection& selection,
    std::shared_ptr<const objects::BitmappedPacks> packs, const FetchRequest& request,
    FetchObjectReader& reader) {
  auto output = std::make_unique<StoredPackOutput>(std::move(head), std::move(packs),
                                                   reader.lookup().format());
  REPOTXN_RETURN_IF_ERROR(output->Prepare(selection, request, reader));
  return output;
}

}  // namespace repotxn::protocol
