// An in-memory table of all entries of some packs, for work that visits most of their objects.
//
// Objects are numbered in the order of the packs, then of their offsets. Of several copies the
// first one counts. This is the bit order of a multi-pack bitmap whose preferred pack is the first.
//
// Memory: about 80 bytes per entry, plus a cache of up to 64 MiB. Holds one descriptor per pack.
// Const calls may be concurrent.
#ifndef REPOTXN_OBJECTS_PACK_TABLE_H_
#define REPOTXN_OBJECTS_PACK_TABLE_H_

#include <cstdint>
#include <deque>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "objects/format/pack_file.h"
#include "objects/format/pack_index.h"
#include "objects/object_type.h"
#include "objects/read/object_links.h"
#include "storage/file_system.h"
#include "storage/object_id.h"
#include "storage/wait_limit.h"

namespace repotxn::objects {

class PackTable {
 public:
  using Content = std::shared_ptr<const std::string>;

  // One stored copy of an object.
  struct Entry {
    int64_t offset = 0;
    int64_t end = 0;
    int64_t size = 0;  // Of the inflated object or delta.
    uint32_t pack = 0;
    uint32_t object = 0;
    uint32_t base = 0;  // The entry that a delta applies to.
    uint32_t crc = 0;   // According to the index.
    uint8_t header_bytes = 0;
    bool is_delta = false;
    std::optional<ObjectType> type;  // Always set once the table is open.
  };

  // Reads objects, and remembers the latest as bases for the next. Not thread-safe.
  class Reader {
   public:
    // The table must outlive the reader.
    Reader(const PackTable* table, size_t cache_bytes_max)
        : table_(table), cache_bytes_max_(cache_bytes_max) {}

    // Call it with each pack of the table, in order.
    void AddFile(std::unique_ptr<storage::ReadableFile> file) { files_.push_back(std::move(file)); }
    uint32_t file_count() const { return static_cast<uint32_t>(files_.size()); }
    const storage::ReadableFile& file(uint32_t pack) const { return *files_[pack]; }
    // As PackTable::Read(), with another limit.
    absl::StatusOr<Content> Read(uint32_t object, int64_t bytes_max);
    // As PackTable::ReadWithBase(), for any copy.
    absl::StatusOr<std::string> ReadEntry(const Entry& entry, absl::string_view base,
                                          int64_t bytes_max) const;

   private:
    Content Remember(uint32_t entry, std::string content);
    // As ReadEntry(), through `blocks_`.
    absl::StatusOr<std::string> ReadNearOthers(const Entry& entry, absl::string_view base,
                                               int64_t bytes_max);

    const PackTable* table_;
    size_t cache_bytes_max_;
    std::vector<std::unique_ptr<storage::ReadableFile>> files_;
    absl::flat_hash_map<uint32_t, Content> cache_;  // By entry.
    std::deque<uint32_t> cache_order_;
    size_t cache_bytes_ = 0;
    // By pack and offset. Commits and trees are small and lie together, so a block saves many
    // reads.
    absl::flat_hash_map<std::pair<uint32_t, int64_t>, std::string> blocks_;
  };

  // Reads the indexes and entry headers of `packs` ("pack-<hex>") in `directory`. Checksums are
  // not verified. Errors: kDataLoss for a malformed pack or index, kOutOfRange for 2^31 entries,
  // kCancelled, and those of `fs`.
  static absl::StatusOr<std::unique_ptr<PackTable>> Open(
      storage::FileSystem& fs, const storage::StorePath& directory,
      const std::vector<std::string>& packs, ObjectFormat format,
      const storage::CancellationToken& cancellation);

  // The same for one pack that is open already.
  static absl::StatusOr<std::unique_ptr<PackTable>> FromFile(
      const PackIndex& index, std::unique_ptr<storage::ReadableFile> pack);

  ObjectFormat format() const { return format_; }
  const std::vector<Entry>& entries() const { return entries_; }
  const storage::ReadableFile& file(uint32_t pack) const { return reader_.file(pack); }
  // Afterwards only other readers can read the table's objects.
  void CloseFiles() { reader_ = Reader(this, 0); }

  uint32_t count() const { return static_cast<uint32_t>(ids_.size()); }
  const ObjectId& IdOf(uint32_t object) const { return ids_[object]; }
  const Entry& EntryOf(uint32_t object) const { return entries_[first_copy_[object]]; }
  ObjectType TypeOf(uint32_t object) const { return EntryOf(object).type.value_or(ObjectType{}); }
  // All objects in the order of their ids.
  const std::vector<uint32_t>& by_id() const { return by_id_; }
  // Looks up the raw bytes of an id.
  std::optional<uint32_t> Find(absl::string_view id) const;

  // The content is not hashed. Errors: kDataLoss, kCancelled, and kOutOfRange above 64 MiB.
  absl::StatusOr<Content> Read(uint32_t object);
  // The same without the cache. `base` is the content of the delta base, if the object has one.
  absl::StatusOr<std::string> ReadWithBase(uint32_t object, absl::string_view base) const;
  // Calls `visit` with each commit and tag, and each tree if `with_trees`. Errors: those of Read()
  // and `visit`.
  absl::Status VisitLinks(bool with_trees, const LinkVisitor& visit);

 private:
  PackTable();
  absl::Status AddPack(const PackIndex& index, std::vector<ObjectId>* ids);
  absl::Status ReadHeaders(const PackIndex& index, size_t first);
  absl::Status ResolveTypes();
  void NumberObjects(const std::vector<ObjectId>& ids);
  const storage::ReadableFile& last_file() const { return file(reader_.file_count() - 1); }

  ObjectFormat format_ = ObjectFormat::kSha1;
  storage::WaitLimit limit_;
  Reader reader_;
  std::vector<Entry> entries_;
  std::vector<ObjectId> ids_;
  std::vector<uint32_t> first_copy_;
  std::vector<uint32_t> by_id_;
  std::vector<uint32_t> fanout_;  // Where the ids with each two-byte prefix begin in by_id_.
};

}  // namespace repotxn::objects

#endif  // REPOTXN_OBJECTS_PACK_TABLE_H_
