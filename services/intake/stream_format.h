// The repository stream, which carries one bare repository.
//
// It starts with the line "repotxn repository 1". Records follow, each a type byte, a 32-bit length
// and that many bytes. Numbers are big-endian.
//
//   'D'  a directory: its path
//   'F'  a file: 32 bits of permissions, then its path
//   'C'  more content of the last file, at most kStreamChunkBytes
//   'E'  the end: the SHA-256 of all bytes before this record
//
// The refs are in the files of their format, which `config` declares.
//
// Paths are relative to the repository. Links cannot be expressed. Below objects/ there may only be
// loose objects, pack/NAME.{pack,idx,promisor}, the same below borrowed/NUMBER/ for each alternate,
// and unindexed.pack, which the receiver indexes.
//
// Thread-compatible.
#ifndef REPOTXN_TXN_TRANSFER_STREAM_FORMAT_H_
#define REPOTXN_TXN_TRANSFER_STREAM_FORMAT_H_

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "absl/types/span.h"
#include "storage/base/checksum.h"
#include "storage/file_system.h"
#include "txn/object_staging.h"

namespace repotxn::txn {

inline constexpr size_t kStreamChunkBytes = 256 << 10;
inline constexpr absl::string_view kUnindexedPack = "objects/unindexed.pack";
inline constexpr absl::string_view kBorrowedObjects = "objects/borrowed";

// Whether a stream may have a file at `path` in an object directory.
bool IsStreamedObjectFile(absl::string_view path);

// The content of a file. The source keeps it open.
absl::StatusOr<ByteSource> OpenByteSource(storage::FileSystem& fs, const storage::StorePath& path);

struct StreamItem {
  std::string path;
  uint32_t mode = 0644;
  ByteSource content{};  // Empty for a directory.
};

class StreamEncoder {
 public:
  // Returns nothing after the last item.
  using ItemSource = std::function<absl::StatusOr<std::optional<StreamItem>>()>;

  explicit StreamEncoder(ItemSource items);
  // A ByteSource. After an error of an item it keeps failing, so the stream never gets its end.
  absl::StatusOr<size_t> Read(absl::Span<char> out);
  const absl::Status& status() const { return status_; }

 private:
  absl::Status Refill();
  void AddRecord(char type, absl::string_view payload);

  ItemSource items_;
  ByteSource content_;
  std::string chunk_;
  std::string buffer_;
  size_t sent_ = 0;
  storage::Sha256Stream hash_;
  bool has_ended_ = false;
  absl::Status status_;
};

// Applies the size limits of a stream, so that both of its ends refuse the same repositories.
class StreamLimits {
 public:
  // What comes from a store may have any size, since it must be possible to get it back.
  explicit StreamLimits(bool is_from_store) : is_from_store_(is_from_store) {}

  // kInvalidArgument, with a remedy, once a limit is exceeded.
  absl::Status AddEntry(absl::string_view path);
  // Counts bytes of the last entry.
  absl::Status AddBytes(int64_t bytes);

 private:
  bool is_from_store_;
  std::string path_;
  bool is_held_in_memory_ = false;
  int64_t entries_ = 0;
  int64_t held_entries_ = 0;
  int64_t held_bytes_ = 0;
  int64_t file_bytes_ = 0;
  int64_t table_bytes_ = 0;
};

// Writes the files of a stream below `directory`, which must exist and be empty. Syncs nothing.
class StreamUnpacker {
 public:
  StreamUnpacker(storage::FileSystem* fs, storage::StorePath directory, bool is_from_store = false)
      : fs_(fs), directory_(std::move(directory)), limits_(is_from_store) {}

  // Errors: kInvalidArgument for a malformed stream, and those of the disk. They are permanent.
  absl::Status Write(absl::string_view bytes);
  // kInvalidArgument unless the stream has ended.
  absl::Status Finish() const;

 private:
  absl::Status TakeRecords();
  absl::Status TakeRecord(char type, absl::string_view payload);
  absl::Status Create(absl::string_view path, std::optional<uint32_t> file_mode);

  storage::FileSystem* const fs_;
  const storage::StorePath directory_;
  std::string buffer_;
  storage::Sha256Stream hash_;
  StreamLimits limits_;
  std::unique_ptr<storage::WritableFile> file_;
  storage::StorePath last_parent_;
  bool has_begun_ = false;
  bool has_ended_ = false;
  absl::Status status_;
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_TRANSFER_STREAM_FORMAT_H_
