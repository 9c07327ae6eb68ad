// Writes and reads the data files of backups, and the streams in them.
// Not thread-safe. The arguments of the constructors must outlive the objects.
#ifndef REPOTXN_TXN_BACKUP_DATA_FILES_H_
#define REPOTXN_TXN_BACKUP_DATA_FILES_H_

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "services/backup_directory/backup_format.h"
#include "services/backup_directory/directory.h"
#include "services/backup_directory/directory_session.h"
#include "services/backup_directory/frame_io.h"

namespace repotxn::txn::backup {

// A larger data file holds a single extent.
inline constexpr int64_t kBundleFileBytesMax = 40 << 20;

// Keeps the data files that it has read lately open. A stream alternates between the files of
// several backups, and opening one again would lose what was read ahead from a bucket.
class DataReader {
 public:
  explicit DataReader(Directory* directory) : directory_(directory) {}
  absl::StatusOr<std::unique_ptr<PieceReader>> Open(const Extent& extent);
  // Reads a list of chunks as one sequence of bytes. The result does not depend on a DataReader.
  static std::unique_ptr<PieceReader> OpenChunks(Directory* directory,
                                                 std::vector<ChunkRef> chunks);
  // The same for a stream, given the chunks of its chunk list.
  static std::unique_ptr<PieceReader> OpenStream(Directory* directory, std::vector<ChunkRef> list);

 private:
  absl::Status Select(const Extent& extent);
  absl::StatusOr<absl::string_view> ReadChunk(Extent extent, std::string* buffer);

  Directory* const directory_;
  std::shared_ptr<FrameReader> file_;
  std::map<FileId, std::shared_ptr<FrameReader>> open_;
  int64_t selected_bytes_ = 0;  // Since files were last closed.
};

// Collects the data of one backup, and tracks which data files it needs.
class DataWriter {
 public:
  DataWriter(Directory* directory, DirectorySession* session)
      : directory_(directory), session_(session) {}

  // Allows sharing the data of `previous` that is in `files`. After an error less may be shared.
  absl::Status ShareWith(const Descriptor& previous, std::map<FileId, DataFileUse> files);
  // Returns whether an extent of the previous backup may be used, and if so counts it as needed.
  bool Share(const Extent& extent);
  // `fill` appends about `size` bytes.
  absl::StatusOr<Extent> AddExtent(int64_t size,
                                   absl::FunctionRef<absl::Status(FrameWriter*)> fill);
  absl::StatusOr<ChunkRef> AddChunk(absl::string_view content);
  // Makes the new files durable, and returns all that the backup needs.
  absl::StatusOr<std::map<FileId, DataFileUse>> Publish();

  int64_t bytes_written() const { return bytes_written_; }

 private:
  absl::Status EnsureOpen(std::unique_ptr<FrameWriter>* file);
  absl::Status Close(std::unique_ptr<FrameWriter>* file);
  void Remember(const ChunkRef& chunk);

  Directory* const directory_;
  DirectorySession* const session_;
  std::map<FileId, DataFileUse> shareable_, needed_;
  absl::flat_hash_map<ChunkDigest, Extent> chunks_;
  // Chunks are replaced more often than packs, so the two are kept apart.
  std::unique_ptr<FrameWriter> chunk_bundle_, extent_bundle_;
  int64_t bytes_written_ = 0;
};

class StreamWriter {
 public:
  explicit StreamWriter(DataWriter* data) : data_(data) {}
  absl::Status Append(absl::string_view bytes);
  absl::Status AppendRecord(absl::string_view bytes);
  // Returns the chunks of the chunk list.
  absl::StatusOr<std::vector<ChunkRef>> Finish();

 private:
  struct Level {
    std::string chunk;
    uint64_t hash = 0;
  };
  // Moves bytes into the level's chunk. Returns true if that has reached a boundary.
  static bool Fill(Level* level, absl::string_view* bytes);
  absl::Status EndContentChunk();
  absl::Status EndListChunk();

  DataWriter* const data_;
  Level content_, list_;
  std::vector<ChunkRef> result_;
};

}  // namespace repotxn::txn::backup

#endif  // REPOTXN_TXN_BACKUP_DATA_FILES_H_
