// Reads the sealed commit-graph (graph_layout.h) of one repository, a page at a time. Each page is
// checked against the seal before it is used.
//
// What a graph says about a commit follows from that commit's id, so an old graph is never wrong.
// But it does not say that the repository still has the commit.
//
// Private to the library.
#ifndef REPOTXN_OBJECTS_FORMAT_COMMIT_GRAPH_H_
#define REPOTXN_OBJECTS_FORMAT_COMMIT_GRAPH_H_

#include <atomic>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/container/inlined_vector.h"
#include "absl/status/statusor.h"
#include "absl/types/span.h"
#include "objects/format/graph_layout.h"
#include "objects/format/page_table.h"
#include "storage/file_system.h"

namespace repotxn::objects {

// Whether every page of this layer is as it was sealed for `repository`. It reads the whole file.
absl::StatusOr<bool> IsSealedLayer(const storage::ReadableFile& file,
                                   const storage::StorePath& repository, ObjectFormat format,
                                   SealAge oldest = SealAge::kCurrent);

// It keeps no file open. Thread-safe. The file system must outlive it.
class CommitGraph {
 public:
  // Errors, besides those of the file system
  //   kNotFound            the repository has no graph.
  //   kFailedPrecondition  it has one that was not sealed for it, or with a seal older than
  //   `oldest`. kDataLoss            a part is damaged or missing.
  static absl::StatusOr<std::shared_ptr<CommitGraph>> Open(storage::FileSystem* fs,
                                                           const storage::StorePath& repository,
                                                           ObjectFormat format,
                                                           SealAge oldest = SealAge::kCurrent);

  // The commits have the places from 0 to commits() - 1.
  uint32_t commits() const { return commits_; }
  // The checksums that name the layers, the lowest first.
  std::vector<std::string> LayerHashes() const;
  int64_t missing_filters() const { return missing_filters_; }
  // That of the oldest seal.
  SealAge age() const { return age_; }
  // The code of an error that a reader has met, or kOk.
  absl::StatusCode failure() const { return failure_.load(std::memory_order_relaxed); }

  // The memory besides the pages, which go to an account.
  int64_t fixed_bytes() const;
  void ChargeTo(const PageTable::Account& account);

 private:
  friend class CommitGraphReader;
  struct Layer {
    storage::StorePath path;
    GraphLayout layout;
    uint32_t first_place = 0;
    std::string seal = {};
    std::unique_ptr<PageTable> pages = nullptr;
  };

  CommitGraph(storage::FileSystem* fs, ObjectFormat format) : fs_(fs), format_(format) {}
  absl::Status AddLayer(const storage::StorePath& repository, const std::string& hash,
                        SealAge oldest, std::string* bases);

  storage::FileSystem* const fs_;
  const ObjectFormat format_;
  std::vector<Layer> layers_;
  uint32_t commits_ = 0;
  int64_t missing_filters_ = 0;
  SealAge age_ = SealAge::kCurrent;
  std::atomic<absl::StatusCode> failure_{absl::StatusCode::kOk};
};

// One walk's access to a graph. A read that fails sets status() for good and gives a value that is
// harmless but wrong, so the caller checks once, before it uses its result. Not thread-safe.
class CommitGraphReader {
 public:
  using Parents = absl::InlinedVector<uint32_t, 2>;

  explicit CommitGraphReader(std::shared_ptr<CommitGraph> graph);

  const absl::Status& status() const { return status_; }
  uint32_t commits() const { return graph_->commits(); }

  std::optional<uint32_t> Find(const ObjectId& oid);
  ObjectId IdAt(uint32_t place);
  ObjectId TreeAt(uint32_t place);
  // It is above the levels of the parents.
  uint32_t LevelAt(uint32_t place);
  // It is at most kGraphTimeMax.
  uint64_t TimeAt(uint32_t place);
  Parents ParentsAt(uint32_t place);
  // False only if the path with these PathFilterHashes() is the same in the first parent.
  bool MayChange(uint32_t place, absl::Span<const uint32_t> hashes);

 private:
  using Layer = CommitGraph::Layer;

  const Layer& LayerOf(uint32_t place) const;
  // Returns `bytes` bytes, of at most PageTable::kRecordBytesMax.
  const char* Read(const Layer& layer, GraphChunk chunk, uint64_t offset, size_t bytes);
  uint32_t Word(const Layer& layer, GraphChunk chunk, uint64_t number);
  // The bytes after the tree.
  const char* RowWords(uint32_t place);
  absl::StatusOr<const char*> LoadPage(const Layer& layer, uint64_t offset);
  const char* Fail(absl::Status status);

  const std::shared_ptr<CommitGraph> graph_;
  const size_t id_bytes_;
  std::vector<std::unique_ptr<storage::ReadableFile>> files_;  // By layer, opened at a miss.
  absl::Status status_;
};

}  // namespace repotxn::objects

#endif  // REPOTXN_OBJECTS_FORMAT_COMMIT_GRAPH_H_
