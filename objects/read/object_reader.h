// Reads one object, its type and size or its bounded content, from a pack or a loose file.
//
// Walks delta chains in a loop, never by recursion: at most kDeltaDepthMax entries. Deltas are
// inflated one at a time, so memory is one base, one delta and one result, each of at most
// `bytes_max`.
//
// A loose object is one zlib stream of "<type> <size>\0" and the content, at objects/<2 hex>/<rest
// of hex>.
//
// Errors, of every read
//   kNotFound    the file is gone (a pack unlinked, a loose object packed and pruned); look again.
//   kDataLoss    damage, detail "file", "offset"; also a delta chain that is too deep or runs in a
//   circle. kOutOfRange  content larger than `bytes_max`, or a chain whose bases and deltas are.
//
// Thread-compatible: const calls may be concurrent.
#ifndef REPOTXN_OBJECTS_OBJECT_READER_H_
#define REPOTXN_OBJECTS_OBJECT_READER_H_

#include <cstdint>
#include <memory>
#include <optional>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "objects/format/pack_file.h"
#include "objects/format/pack_index.h"
#include "objects/object_type.h"
#include "objects/read/object_cache.h"
#include "storage/file_system.h"

namespace repotxn::objects {

// Most entries of a delta chain. Git writes at most 50 by default and 4,095 at all.
inline constexpr int kDeltaDepthMax = 4096;
// Default bound on content, in bytes: commits and tags are far below it.
inline constexpr int64_t kContentBytesMax = 1 << 20;
// The largest commit, tree or tag that the store accepts, and reads to follow its links.
inline constexpr int64_t kLinkingBytesMax = int64_t{256} << 20;

// An open pack with its index.
class Pack {
 public:
  // Opens `pack-….idx` and `pack-….pack` below `directory` (objects/pack); `name` is the common
  // stem without suffix.
  static absl::StatusOr<std::shared_ptr<const Pack>> Open(storage::FileSystem& fs,
                                                          const storage::StorePath& directory,
                                                          absl::string_view name,
                                                          ObjectFormat format);
  // The same with PackIndex::OpenWhole().
  static absl::StatusOr<std::shared_ptr<const Pack>> OpenForPass(storage::FileSystem& fs, const storage::StorePath& directory,
                                                                 absl::string_view name, ObjectFormat format);
  // The same without reading the index file, unless `index`, its content, is empty.
  static absl::StatusOr<std::shared_ptr<const Pack>> OpenWithIndex(storage::FileSystem& fs, const storage::StorePath& directory,
                                                                   absl::string_view name, ObjectFormat format,
                                                                   std::string index);
  // From parts; the index must be the pack's (same number of objects, else kDataLoss).
  static absl::StatusOr<std::shared_ptr<const Pack>> FromParts(std::unique_ptr<PackIndex> index,
                                                               std::unique_ptr<PackFile> file);

  const PackIndex& index() const { return *index_; }
  // For keeping the index without the descriptor of the pack.
  const std::shared_ptr<const PackIndex>& shared_index() const { return index_; }
  const PackFile& file() const { return *file_; }
  // Whether the file has the names that it was opened with, of which it had at least one.
  absl::StatusOr<bool> HasItsNames() const;

  // Type and size of the object at `offset`, from headers alone.
  absl::StatusOr<ObjectInfo> Info(int64_t offset) const;
  // The object at `offset`.
  absl::StatusOr<ObjectContent> Read(int64_t offset, int64_t bytes_max = kContentBytesMax) const;
  // As Info() and Read(). They leave some links of a long chain in `cache`, unless it is null, and stop at those that they find
  // there. Asking for every object of a chain then takes linear time. Unless `stream` is null, it gets the object's zlib stream as
  // stored, or nothing for a delta or a large object.
  absl::StatusOr<ObjectInfo> InfoThrough(ObjectCache* cache, int64_t offset) const;
  absl::StatusOr<ObjectContent> ReadThrough(ObjectCache* cache, int64_t offset, int64_t bytes_max, std::string* stream) const;
  // As InfoThrough(), but the answer for a commit is also left in `cache`, and taken from there. A walk over the commit-graph never
  // reads the commits that it is asked about, so their content does not get there.
  absl::StatusOr<ObjectInfo> InfoAndKeep(ObjectCache& cache, int64_t offset) const;
  // As ReadThrough(), but the object itself is also left in `cache`.
  absl::StatusOr<ObjectContent> ReadAndKeep(ObjectCache& cache, int64_t offset, int64_t bytes_max) const;
  // The object at `offset`, if `cache` has its content.
  std::optional<CachedObject> FindKept(ObjectCache& cache, int64_t offset) const;

 private:
  // One entry of a delta chain, from the object wanted to the one stored whole.
  struct Link {
    int64_t offset;
    PackEntryHeader header;
  };
  struct Chain {
    std::vector<Link> links;  // never empty
    ObjectType type = ObjectType::kBlob;
    int last_depth = 0;  // of the last link; above 0 if its base was found in the cache
    SharedBytes base;    // the content of that base
  };
  Pack(std::unique_ptr<PackIndex> index, std::unique_ptr<PackFile> file, storage::NameStamp names);
  absl::StatusOr<Chain> ChainOf(int64_t offset, ObjectCache* cache, bool needs_content) const;
  absl::StatusOr<ObjectContent> Resolve(const Chain& chain, ObjectCache* cache, int64_t bytes_max, std::string* stream) const;
  void Keep(ObjectCache& cache, int64_t offset, const ObjectContent& object, int depth) const;
  absl::StatusOr<ObjectInfo> InfoOfDelta(ObjectCache* cache, int64_t offset, const PackEntryHeader& wanted) const;
  absl::StatusOr<int64_t> BaseOffset(const Link& link) const;

  const std::shared_ptr<const PackIndex> index_;
  const std::unique_ptr<PackFile> file_;
  const storage::NameStamp names_;
  const uint64_t cache_scope_ = ObjectCache::NewScope();
};

// Path of a loose object relative to its object directory: "ab/cdef…".
std::string LooseObjectName(const ObjectId& oid);

// Type and size of the loose object file at `path`.
absl::StatusOr<ObjectInfo> LooseObjectInfo(storage::FileSystem& fs, const storage::StorePath& path);
// The loose object file at `path`, whole.
absl::StatusOr<ObjectContent> ReadLooseObject(storage::FileSystem& fs,
                                              const storage::StorePath& path,
                                              int64_t bytes_max = kContentBytesMax);
// The two above on the bytes of the file.
absl::StatusOr<ObjectInfo> ParseLooseInfo(absl::string_view file_prefix);
absl::StatusOr<ObjectContent> ParseLooseObject(absl::string_view file, int64_t bytes_max);

// Object that an annotated tag names, and its declared type. kDataLoss when `content` is no tag.
struct TagTarget {
  ObjectId oid;
  ObjectType type = ObjectType::kCommit;
};
absl::StatusOr<TagTarget> ParseTagTarget(absl::string_view content, ObjectFormat format);
// Parents of a commit, in order. kDataLoss when `content` is no commit.
absl::StatusOr<std::vector<ObjectId>> ParseCommitParents(absl::string_view content,
                                                         ObjectFormat format);

}  // namespace repotxn::objects

#endif  // REPOTXN_OBJECTS_OBJECT_READER_H_
