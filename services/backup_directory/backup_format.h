// The files of a backup directory, formats 1 and 2.
//
//   store-<family>                          whose backups these are; empty
//   backups/<id>.backup                     one frame with a Descriptor
//   backups/<incarnation>-<shared LSN>-<LSN>-<chain>.split or .abandoned
//                                           a HistoryNote, which released versions ignore; empty
//   completed/<id>                          shows that the descriptor was written; empty
//   data/<file id>.data                     frames, shared between backups
//   archive/<incarnation>/<n>/<first LSN>-<last LSN>-<file id>.log
//                                           a segment of the log; n is first LSN / kBucketEntries
//   damaged/<file id>                       verification found that file damaged; empty
//   claims/<n>-<incarnation>                services/backup_directory/history_claims.h; empty
//   locks/, tmp/                            of running or killed commands; need not be copied
//   packs/                                  left to a pack cache that has the same URL
//
// A file appears whole (services/backup_directory/directory.h) and never changes. A descriptor
// follows the data files that it names, once they are durable, so a backup is whole or absent. It
// gives their sizes, so that an incomplete copy of the directory is detected. File ids are random.
//
// Integers are little-endian. A *record* is a length (4 bytes) and that many bytes. A *frame* is a
// length (4), a checksum (8) and the content. The checksum is XXH3-64 of the content, seeded with
// the file id (0 for a descriptor) plus the frame's offset.
// An *extent* is a run of frames in one file.
//
// A backup is a fuzzy copy of the store after the checkpoint `base`, and the entries from there to
// `end`. Replaying these over the copy gives the state at `end`. It consists of:
//
//   rows    for each row, a record with the key and one with the value
//   files   for each directory, link and other file a record with an Item, then the file's content
//   bulk    for each pack file or very large file a record with an Item, which names its extent
//   log     an extent with the entries (services/backup_directory/entry_stream.h)
//
// The first three are *streams*. A stream is cut into chunks at boundaries that depend on the
// content. A chunk is one frame, and is not written again if the previous backup has one with the
// same SHA-256. The list of a stream's chunks is cut in the same way; the descriptor names those.
//
// The text BackupInfo::damaged_source of a descriptor may end in "; damaged repositories:" and
// their ids in ascending order, each after a space. A released version shows it as part of the
// text.
//
// A segment is an extent with entries, a frame with a SegmentMark for each, and a last frame with a
// Segment. A segment without entries records why the archive lacks its LSNs.
//
// Only a segment can have format 2. It omits pack files that it or an earlier segment already has,
// and a frame before the last one lists a Splice for each.
//
// Decoders return kDataLoss for malformed input and kUnimplemented for a newer format.
// Thread-safe (pure functions).
#ifndef REPOTXN_TXN_BACKUP_BACKUP_FORMAT_H_
#define REPOTXN_TXN_BACKUP_BACKUP_FORMAT_H_

#include <array>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "absl/time/time.h"
#include "services/scan/copy_stream.h"
#include "storage/id128.h"
#include "storage/store_path.h"
#include "txn/backup.h"
#include "wal/format/entry_codec.h"

namespace repotxn::txn::backup {

inline constexpr uint32_t kBackupFormat = 1;
inline constexpr uint32_t kSplicedSegmentFormat = 2;
inline constexpr size_t kFrameHeaderBytes = 12;
inline constexpr size_t kFrameBytesMax = 1 << 20;  // Except for a descriptor.
inline constexpr size_t kChunkRefBytes = 56;
inline constexpr size_t kSegmentBytes = 110;
inline constexpr size_t kSegmentMarkBytes = 24;
// A segment with entries does not cross a multiple of this.
inline constexpr uint64_t kBucketEntries = 10'000;

using FileId = uint64_t;
using ChunkDigest = std::array<uint8_t, 32>;

struct Extent {
  FileId file = 0;
  int64_t offset = 0;
  int64_t bytes = 0;  // With the frame headers.
};

struct ChunkRef {
  Extent extent;
  ChunkDigest digest{};
};

struct DataFileUse {
  int64_t size = 0;
  int64_t used = 0;  // About how much of it the backup needs.
};

struct Descriptor {
  // The id of the first store of a line of restores.
  StoreId family;
  uint64_t sequence = 0;  // Orders the backups of a directory, whatever the clocks said.
  uint32_t format_level = 0;
  BackupInfo info;  // `lsn` is that of `end`; `problem` is not stored.
  wal::LogPosition base, end;
  std::vector<ChunkRef> rows, files, bulk;
  Extent log;
  std::map<FileId, DataFileUse> data;
};

struct Item {
  CopiedItem file;
  int64_t modified_ns = 0;  // Zero if it does not matter.
  Extent extent;            // Of a bulk file.
  bool is_damaged = false;  // It differed from the inventory, or failed Git's checksum.
};

enum class GapReason : uint8_t { kNone, kAdoption, kUnreadable, kLag };

struct Segment {
  StoreId family, incarnation;
  wal::LogPosition before, last;  // The chains of a gap mean nothing.
  int64_t entry_bytes = 0;        // Of the extent.
  absl::Time last_time;           // Of the last entry.
  absl::Time written_at;
  GapReason gap = GapReason::kNone;
  bool has_predecessor = false;  // Its writer knew that the archive reaches `before`.
  bool has_splices = false;      // It has format 2.
};

struct SegmentMark {
  wal::ChainChecksum chain;
  absl::Time time;
};

struct SegmentName {
  wal::Lsn first, last;
  FileId id = 0;
};

// Frames that a reader inserts among the entries of a segment.
struct Splice {
  int64_t at = 0;      // The offset of the frame that follows them.
  SegmentName source;  // A segment of the same incarnation.
  int64_t offset = 0;  // In the source.
  int64_t bytes = 0;
};

// What a store has found out about the histories of its incarnation.
struct HistoryNote {
  enum class Kind : uint8_t {
    kSplit,      // A store at `position` has seen another history than its own after `shared`.
    kAbandoned,  // The entries after `shared` that lead to `position` were superseded.
  };
  Kind kind = Kind::kSplit;
  StoreId incarnation;
  wal::Lsn shared;
  wal::LogPosition position;
};

// The row by which a store knows its own backups, in whichever directory they are.
struct BackupLedger {
  StoreId incarnation;
  wal::Lsn complete_after;  // Backups up to this LSN may be missing from `positions`.
  std::vector<wal::LogPosition> positions;
};

// Appends the header of a frame with `content` that will start at `offset`.
void AppendFrameHeader(FileId file, int64_t offset, absl::string_view content, std::string* out);
// Returns the content of `frame`, which must be exactly one frame.
absl::StatusOr<absl::string_view> DecodeFrame(FileId file, int64_t offset, absl::string_view frame);
void AppendRecord(absl::string_view bytes, std::string* out);

std::string EncodeChunkRef(const ChunkRef& chunk);
absl::StatusOr<ChunkRef> DecodeChunkRef(absl::string_view bytes);
std::string EncodeDescriptor(const Descriptor& descriptor);
absl::StatusOr<Descriptor> DecodeDescriptor(absl::string_view bytes);
std::string EncodeItem(const Item& item);
// Accepts only paths below repositories/.
absl::StatusOr<Item> DecodeItem(absl::string_view bytes);
std::string EncodeSegment(const Segment& segment);
absl::StatusOr<Segment> DecodeSegment(absl::string_view bytes);
std::string EncodeSplices(const std::vector<Splice>& splices);
absl::StatusOr<std::vector<Splice>> DecodeSplices(absl::string_view bytes);
void AppendSegmentMark(const SegmentMark& mark, std::string* out);
absl::StatusOr<std::vector<SegmentMark>> DecodeSegmentMarks(absl::string_view bytes);
// The part of the status that a store keeps in a row.
std::string EncodeBackupStatus(const BackupStatus& status);
absl::StatusOr<BackupStatus> DecodeBackupStatus(absl::string_view bytes);
std::string EncodeBackupLedger(const BackupLedger& ledger);
absl::StatusOr<BackupLedger> DecodeBackupLedger(absl::string_view bytes);

std::string GapReasonText(GapReason reason);

inline constexpr absl::string_view kFamilyFilePrefix = "store-";
inline constexpr absl::string_view kPackCacheFolder = "packs";
inline storage::StorePath BackupsDirectory() { return storage::StorePath::Literal("backups"); }
inline storage::StorePath CompletedDirectory() { return storage::StorePath::Literal("completed"); }
inline storage::StorePath DataDirectory() { return storage::StorePath::Literal("data"); }
inline storage::StorePath ArchiveDirectory() { return storage::StorePath::Literal("archive"); }
inline storage::StorePath DamagedDirectory() { return storage::StorePath::Literal("damaged"); }
inline storage::StorePath ClaimsDirectory() { return storage::StorePath::Literal("claims"); }
inline storage::StorePath LocksDirectory() { return storage::StorePath::Literal("locks"); }
inline storage::StorePath TemporaryDirectory() { return storage::StorePath::Literal("tmp"); }

std::string FileIdText(FileId id);
std::string MakeBackupId(absl::Time time, uint32_t random);
storage::StorePath DescriptorPath(absl::string_view id);
storage::StorePath DataPath(FileId id);
storage::StorePath BucketPath(const StoreId& incarnation, wal::Lsn lsn);
storage::StorePath SegmentPath(const StoreId& incarnation, const SegmentName& name);
storage::StorePath HistoryNotePath(const HistoryNote& note);
// These return nothing for a name that the functions above do not produce.
std::optional<FileId> ParseFileId(absl::string_view text);
std::optional<FileId> ParseDataName(absl::string_view name);
std::optional<std::string> ParseDescriptorName(absl::string_view name);
std::optional<SegmentName> ParseSegmentName(absl::string_view name);
std::optional<HistoryNote> ParseHistoryNoteName(absl::string_view name);
// Whether the backup `a` was taken in an earlier second than `b`.
bool HasEarlierId(absl::string_view a, absl::string_view b);

}  // namespace repotxn::txn::backup

#endif  // REPOTXN_TXN_BACKUP_BACKUP_FORMAT_H_
