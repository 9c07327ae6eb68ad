#include "services/scan/copy_stream.h"

#include <limits>

#include "storage/base/check.h"
#include "storage/status_macros.h"
#include "txn/format/layout.h"
#include "wal/format/byte_order.h"

namespace repotxn::txn {
namespace {

constexpr size_t kItemFixedBytes = 13;
constexpr uint32_t kModeMax = 0777;

absl::Status Malformed() { return absl::DataLossError("copy of the store is malformed"); }

uint8_t KindNumber(storage::FileKind kind) {
  switch (kind) {
    case storage::FileKind::kRegular: return 1;
    case storage::FileKind::kDirectory: return 2;
    case storage::FileKind::kSymlink: return 3;
    default: return 0;
  }
}

absl::StatusOr<storage::FileKind> KindOf(char number) {
  switch (number) {
    case 1: return storage::FileKind::kRegular;
    case 2: return storage::FileKind::kDirectory;
    case 3: return storage::FileKind::kSymlink;
    default: return Malformed();
  }
}

void AppendSized(absl::string_view bytes, std::string* out) {
  wal::Append32(static_cast<uint32_t>(bytes.size()), out);
  wal::AppendBytes(bytes, out);
}

// A field behind its length at `*offset`, which moves on; false: not whole yet.
absl::StatusOr<bool> TakeSized(absl::string_view bytes, size_t* offset, absl::string_view* field) {
  if (bytes.size() < *offset + 4) return false;
  const uint32_t size = wal::Load32(bytes, *offset);
  if (size > kCopiedFieldBytesMax) return Malformed();
  if (bytes.size() < *offset + 4 + size) return false;
  *field = bytes.substr(*offset + 4, size);
  *offset += 4 + size;
  return true;
}

// Two fields, one behind the other.
absl::StatusOr<bool> TakeTwo(absl::string_view bytes, size_t* offset, absl::string_view* first, absl::string_view* second) {
  REPOTXN_ASSIGN_OR_RETURN(const bool has_first, TakeSized(bytes, offset, first));
  if (!has_first) return false;
  return TakeSized(bytes, offset, second);
}

absl::StatusOr<CopiedItem> ItemOf(absl::string_view fixed, absl::string_view path, absl::string_view target) {
  CopiedItem item;
  REPOTXN_ASSIGN_OR_RETURN(item.kind, KindOf(fixed[0]));
  item.mode = wal::Load32(fixed, 1);
  const uint64_t size = wal::Load64(fixed, 5);
  if (item.mode > kModeMax || size > static_cast<uint64_t>(std::numeric_limits<int64_t>::max())) return Malformed();
  item.size = static_cast<int64_t>(size);
  auto parsed = storage::StorePath::Parse(path);
  if (!parsed.ok() || !parsed->IsWithin(layout::Repositories()) || *parsed == layout::Repositories()) return Malformed();
  item.path = *std::move(parsed);
  item.target = std::string(target.data(), target.size());
  return item;
}

}  // namespace

void AppendCopiedItem(const CopiedItem& item, std::string* out) {
  REPOTXN_DCHECK(item.kind != storage::FileKind::kOther);
  out->push_back(static_cast<char>(KindNumber(item.kind)));
  wal::Append32(item.mode & kModeMax, out);
  wal::Append64(static_cast<uint64_t>(item.size), out);
  AppendSized(item.path.text(), out);
  AppendSized(item.target, out);
}

void AppendCopiedRow(absl::string_view key, absl::string_view value, std::string* out) {
  AppendSized(key, out);
  AppendSized(value, out);
}

CopyStreamReader CopyStreamReader::OfItems(std::function<absl::Status(CopiedItem)> take) {
  return CopyStreamReader([take = std::move(take)](absl::string_view bytes) -> absl::StatusOr<size_t> {
    if (bytes.size() < kItemFixedBytes) return size_t{0};
    size_t offset = kItemFixedBytes;
    absl::string_view path, target;
    REPOTXN_ASSIGN_OR_RETURN(const bool is_whole, TakeTwo(bytes, &offset, &path, &target));
    if (!is_whole) return size_t{0};
    REPOTXN_ASSIGN_OR_RETURN(CopiedItem item, ItemOf(bytes.substr(0, kItemFixedBytes), path, target));
    REPOTXN_RETURN_IF_ERROR(take(std::move(item)));
    return offset;
  });
}

CopyStreamReader CopyStreamReader::OfRows(std::function<absl::Status(absl::string_view, absl::string_view)> take) {
  return CopyStreamReader([take = std::move(take)](absl::string_view bytes) -> absl::StatusOr<size_t> {
    size_t offset = 0;
    absl::string_view key, value;
    REPOTXN_ASSIGN_OR_RETURN(const bool is_whole, TakeTwo(bytes, &offset, &key, &value));
    if (!is_whole) return size_t{0};
    REPOTXN_RETURN_IF_ERROR(take(key, value));
    return offset;
  });
}

absl::Status CopyStreamReader::Feed(absl::string_view bytes) {
  wal::AppendBytes(bytes, &waiting_);
  size_t used = 0;
  while (used < waiting_.size()) {
    REPOTXN_ASSIGN_OR_RETURN(const size_t taken, take_one_(absl::string_view(waiting_).substr(used)));
    if (taken == 0) break;
    used += taken;
  }
  waiting_.erase(0, used);
  return absl::OkStatus();
}

absl::Status CopyStreamReader::Finish() const {
  return waiting_.empty() ? absl::OkStatus()
                          : absl::DataLossError("copy of the store is truncated");
}

wal::ByteSource StreamOfBytes(absl::string_view bytes) {
  if (bytes.empty()) return {};
  return [bytes]() mutable -> absl::StatusOr<std::string> {
    std::string piece(bytes.substr(0, wal::kPeerChunkBytesMax));
    bytes.remove_prefix(piece.size());
    return piece;
  };
}

absl::Status CallForStream(wal::PeerLink* link, const wal::NodeName& node, absl::string_view method, absl::string_view header,
                           absl::string_view body, CopyStreamReader reader, absl::Duration timeout) {
  const wal::ByteSink feed = [&reader](absl::string_view bytes) { return reader.Feed(bytes); };
  REPOTXN_RETURN_IF_ERROR(link->Call(node, method, header, StreamOfBytes(body), feed, timeout).status());
  return reader.Finish();
}

}  // namespace repotxn::txn
