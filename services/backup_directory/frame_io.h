// Writes and reads the frames of services/backup_directory/backup_format.h. Errors about a file
// begin with its name, and a missing file is kDataLoss. Not thread-safe. The directory must outlive
// the objects.
#ifndef REPOTXN_TXN_BACKUP_FRAME_IO_H_
#define REPOTXN_TXN_BACKUP_FRAME_IO_H_

#include <functional>
#include <memory>
#include <string>
#include <utility>

#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "services/backup_directory/backup_format.h"
#include "services/backup_directory/directory.h"

namespace repotxn::txn::backup {

using PieceSink = absl::FunctionRef<absl::Status(absl::string_view)>;

// Prefixes the message with the path.
absl::Status AboutFile(const storage::StorePath& path, const absl::Status& status);
// Passes the first `size` bytes of `file` to `sink`. kDataLoss if it is shorter.
absl::Status ReadPieces(const storage::ReadableFile& file, int64_t size, PieceSink sink);

class FrameWriter {
 public:
  // The checksums are seeded with `id`.
  FrameWriter(std::unique_ptr<FileOutput> file, FileId id) : file_(std::move(file)), id_(id) {}

  // Adds bytes to the current extent.
  absl::Status Append(absl::string_view bytes);
  // Ends the current extent.
  absl::StatusOr<Extent> EndExtent();
  // Writes one frame of any size as an extent of its own.
  absl::StatusOr<Extent> AppendFrame(absl::string_view content);
  // DirectorySession::Publish() must follow.
  absl::Status Close();

  FileId id() const { return id_; }
  int64_t size() const { return size_ + std::ssize(pending_); }

 private:
  absl::Status WriteFrame(absl::string_view content);
  absl::Status Flush();

  const std::unique_ptr<FileOutput> file_;
  const FileId id_;
  std::string pending_;  // Content that is not in a frame yet.
  std::string buffer_;   // Frames that are not in the file yet.
  int64_t size_ = 0;
  int64_t extent_offset_ = 0;
};

class FrameReader {
 public:
  static absl::StatusOr<std::shared_ptr<FrameReader>> Open(Directory* directory,
                                                           const storage::StorePath& path,
                                                           FileId id);

  // Takes the first frame off `*extent` and returns its content, which is kept in `*buffer`.
  absl::StatusOr<absl::string_view> ReadFrame(Extent* extent, std::string* buffer) const;

  int64_t size() const { return size_; }

 private:
  FrameReader(std::unique_ptr<storage::ReadableFile> file, storage::StorePath path, FileId id,
              int64_t size)
      : file_(std::move(file)), path_(std::move(path)), id_(id), size_(size) {}
  absl::Status ReadExactly(int64_t offset, size_t bytes, std::string* buffer) const;

  const std::unique_ptr<storage::ReadableFile> file_;
  const storage::StorePath path_;
  const FileId id_;
  const int64_t size_;
};

// Reads bytes that arrive in pieces. Reading past the end is kDataLoss.
class PieceReader {
 public:
  // `next` returns an empty piece at the end. It may keep the piece in the buffer that it is given.
  using Source = std::function<absl::StatusOr<absl::string_view>(std::string* buffer)>;
  explicit PieceReader(Source next) : next_(std::move(next)) {}
  // Reads the content of an extent.
  PieceReader(std::shared_ptr<FrameReader> file, const Extent& extent);
  PieceReader(const PieceReader&) = delete;
  PieceReader& operator=(const PieceReader&) = delete;

  absl::StatusOr<bool> AtEnd();
  absl::Status Copy(int64_t bytes, PieceSink sink);
  absl::Status Skip(int64_t bytes);
  absl::StatusOr<std::string> Read(int64_t bytes);
  absl::StatusOr<std::string> ReadRecord();

 private:
  const Source next_;
  std::string buffer_;
  absl::string_view left_;
};

}  // namespace repotxn::txn::backup

#endif  // REPOTXN_TXN_BACKUP_FRAME_IO_H_
