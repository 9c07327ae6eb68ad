#include "services/backup_directory/frame_io.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "storage/base/check.h"
#include "storage/status_macros.h"
#include "wal/format/byte_order.h"

namespace repotxn::txn::backup {
namespace {

// Smaller frames are collected before they are written.
constexpr size_t kBufferedFrameBytes = 256 << 10;

}  // namespace

absl::Status AboutFile(const storage::StorePath& path, const absl::Status& status) {
  if (status.ok()) return status;
  if (absl::IsNotFound(status)) return absl::DataLossError(path.text() + ": file is missing");
  return {status.code(), absl::StrCat(path.text(), ": ", status.message())};
}

absl::Status ReadPieces(const storage::ReadableFile& file, int64_t size, PieceSink sink) {
  std::string buffer(std::min(static_cast<size_t>(size), kFrameBytesMax), '\0');
  for (int64_t offset = 0; offset < size; offset += std::ssize(buffer)) {
    buffer.resize(std::min(buffer.size(), static_cast<size_t>(size - offset)));
    REPOTXN_ASSIGN_OR_RETURN(const size_t read, file.ReadAt(offset, absl::MakeSpan(buffer)));
    if (read < buffer.size()) return absl::DataLossError("file is truncated");
    REPOTXN_RETURN_IF_ERROR(sink(buffer));
  }
  return absl::OkStatus();
}

absl::Status FrameWriter::Append(absl::string_view bytes) {
  while (!bytes.empty()) {
    const absl::string_view piece = bytes.substr(0, kFrameBytesMax - pending_.size());
    bytes.remove_prefix(piece.size());
    if (piece.size() == kFrameBytesMax) {
      REPOTXN_RETURN_IF_ERROR(WriteFrame(piece));
      continue;
    }
    wal::AppendBytes(piece, &pending_);
    if (pending_.size() < kFrameBytesMax) continue;
    REPOTXN_RETURN_IF_ERROR(WriteFrame(pending_));
    pending_.clear();
  }
  return absl::OkStatus();
}

absl::StatusOr<Extent> FrameWriter::EndExtent() {
  if (!pending_.empty()) REPOTXN_RETURN_IF_ERROR(WriteFrame(pending_));
  pending_.clear();
  const int64_t offset = std::exchange(extent_offset_, size_);
  return Extent{id_, offset, size_ - offset};
}

absl::StatusOr<Extent> FrameWriter::AppendFrame(absl::string_view content) {
  REPOTXN_DCHECK(size() == extent_offset_);
  REPOTXN_RETURN_IF_ERROR(WriteFrame(content));
  return EndExtent();
}

absl::Status FrameWriter::WriteFrame(absl::string_view content) {
  AppendFrameHeader(id_, size_, content, &buffer_);
  size_ += static_cast<int64_t>(kFrameHeaderBytes + content.size());
  if (content.size() >= kBufferedFrameBytes) {
    REPOTXN_RETURN_IF_ERROR(Flush());
    return file_->Append(content);
  }
  wal::AppendBytes(content, &buffer_);
  return buffer_.size() >= kBufferedFrameBytes ? Flush() : absl::OkStatus();
}

absl::Status FrameWriter::Flush() {
  if (!buffer_.empty()) REPOTXN_RETURN_IF_ERROR(file_->Append(buffer_));
  buffer_.clear();
  return absl::OkStatus();
}

absl::Status FrameWriter::Close() {
  REPOTXN_DCHECK(pending_.empty());
  REPOTXN_RETURN_IF_ERROR(Flush());
  return file_->Finish();
}

absl::StatusOr<std::shared_ptr<FrameReader>> FrameReader::Open(Directory* directory,
                                                               const storage::StorePath& path,
                                                               FileId id) {
  auto file = directory->OpenForRead(path);
  const absl::StatusOr<int64_t> size = file.ok() ? (*file)->Size() : file.status();
  if (!size.ok()) return AboutFile(path, size.status());
  return std::shared_ptr<FrameReader>(new FrameReader(*std::move(file), path, id, *size));
}

absl::Status FrameReader::ReadExactly(int64_t offset, size_t bytes, std::string* buffer) const {
  buffer->resize(bytes);
  REPOTXN_ASSIGN_OR_RETURN(const size_t read, file_->ReadAt(offset, absl::MakeSpan(*buffer)));
  return read == bytes ? absl::OkStatus() : absl::DataLossError("file is truncated");
}

absl::StatusOr<absl::string_view> FrameReader::ReadFrame(Extent* extent,
                                                         std::string* buffer) const {
  REPOTXN_RETURN_IF_ERROR(AboutFile(path_, ReadExactly(extent->offset, kFrameHeaderBytes, buffer)));
  const size_t content_bytes = wal::Load32(*buffer, 0);
  const auto bytes = static_cast<int64_t>(kFrameHeaderBytes + content_bytes);
  if (content_bytes == 0 || content_bytes > kFrameBytesMax || bytes > extent->bytes) {
    return AboutFile(path_, absl::DataLossError(absl::StrCat(
                                "damaged or truncated frame at offset ", extent->offset)));
  }
  REPOTXN_RETURN_IF_ERROR(
      AboutFile(path_, ReadExactly(extent->offset, static_cast<size_t>(bytes), buffer)));
  auto content = DecodeFrame(id_, extent->offset, *buffer);
  if (!content.ok()) return AboutFile(path_, content.status());
  extent->offset += bytes;
  extent->bytes -= bytes;
  return content;
}

PieceReader::PieceReader(std::shared_ptr<FrameReader> file, const Extent& extent)
    : next_([file = std::move(file),
             left = extent](std::string* buffer) mutable -> absl::StatusOr<absl::string_view> {
        if (left.bytes == 0) return absl::string_view();
        return file->ReadFrame(&left, buffer);
      }) {}

absl::StatusOr<bool> PieceReader::AtEnd() {
  if (!left_.empty()) return false;
  REPOTXN_ASSIGN_OR_RETURN(left_, next_(&buffer_));
  return left_.empty();
}

absl::Status PieceReader::Copy(int64_t bytes, PieceSink sink) {
  while (bytes > 0) {
    REPOTXN_ASSIGN_OR_RETURN(const bool at_end, AtEnd());
    if (at_end) return absl::DataLossError("backup data ends unexpectedly");
    const absl::string_view piece = left_.substr(0, static_cast<size_t>(bytes));
    left_.remove_prefix(piece.size());
    bytes -= std::ssize(piece);
    REPOTXN_RETURN_IF_ERROR(sink(piece));
  }
  return absl::OkStatus();
}

absl::Status PieceReader::Skip(int64_t bytes) {
  return Copy(bytes, [](absl::string_view) { return absl::OkStatus(); });
}

absl::StatusOr<std::string> PieceReader::Read(int64_t bytes) {
  std::string out;
  REPOTXN_RETURN_IF_ERROR(Copy(bytes, [&out](absl::string_view piece) {
    wal::AppendBytes(piece, &out);
    return absl::OkStatus();
  }));
  return out;
}

absl::StatusOr<std::string> PieceReader::ReadRecord() {
  REPOTXN_ASSIGN_OR_RETURN(const std::string length, Read(4));
  return Read(wal::Load32(length, 0));
}

}  // namespace repotxn::txn::backup
