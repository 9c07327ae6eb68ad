// Where the parts of one layer of a commit-graph are. The format is that of
// gitformat-commit-graph(5), with one more chunk, the seal, which Git ignores.
//
// A graph can be wrong and still end in the right checksum. So a store seals the layers that Git
// writes for it, and uses no others. The seal is the last chunk, with big-endian numbers:
//
//   8 bytes     the hash of the name of the repository's directory, which has its id
//   4 bytes     its SealAge, which release 0.8.0 writes as zero and does not read
//   4 bytes     the number of commits that lack their changed-path filter
//   8 each      a hash of each page (page_table.h) of the bytes before the seal
//
// Private to the library. Thread-safe.
#ifndef REPOTXN_OBJECTS_FORMAT_GRAPH_LAYOUT_H_
#define REPOTXN_OBJECTS_FORMAT_GRAPH_LAYOUT_H_

#include <array>
#include <cstdint>
#include <string>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "storage/object_id.h"

namespace repotxn::objects {

// In the order in which they are written.
enum class GraphChunk : uint8_t {
  kFanout,
  kIds,
  kRows,  // For each commit its tree, and then kGraphRowWordsBytes.
  kDateOffsets,
  kLargeDateOffsets,
  kEdges,  // The parents after the first, of commits that have more than two.
  kFilterEnds,
  kFilters,
  kBases,
  kSeal,
};
inline constexpr size_t kGraphChunks = 10;

// Two parents, 30 bits of level and 34 of time.
inline constexpr size_t kGraphRowWordsBytes = 16;
// A row has RawCommit::WalkTime() if that is less than this. Otherwise only the commit tells it.
inline constexpr uint64_t kGraphTimeMax = (uint64_t{1} << 34) - 1;
inline constexpr uint32_t kGraphNoParent = 0x70000000;
// In the second parent it says that the rest is a row of kEdges, and there that the list ends. In
// kDateOffsets it says that the rest is a row of kLargeDateOffsets.
inline constexpr uint32_t kGraphFlag = 0x80000000;
inline constexpr size_t kGraphFiltersHeaderBytes = 12;
inline constexpr size_t kGraphSealHeaderBytes = 16;

// What a seal vouches for.
enum class SealAge : uint8_t {
  // The times and generations are as Git wrote them. After an odd date they are wrong, so such a
  // layer is good only for being sealed again.
  kOutdated = 0,
  kCurrent = 1,
};

class GraphLayout {
 public:
  struct Extent {
    uint64_t begin = 0, size = 0;
  };

  // `head` is the start of a file of `size` bytes, and has at least its table of chunks.
  // kDataLoss unless every chunk lies in the file and has a size that fits the others.
  static absl::StatusOr<GraphLayout> Parse(absl::string_view head, uint64_t size,
                                           ObjectFormat format);

  // The size is zero for a chunk that is absent.
  const Extent& operator[](GraphChunk chunk) const { return chunks_[static_cast<size_t>(chunk)]; }
  uint32_t commits() const { return commits_; }

 private:
  bool HasFittingSizes(size_t id_bytes, size_t bases) const;

  std::array<Extent, kGraphChunks> chunks_;
  uint32_t commits_ = 0;
};

// The first field of the seals of the repository whose directory has this name.
uint64_t GraphOwnerOf(absl::string_view directory_name);
SealAge AgeOfSeal(absl::string_view seal);
// What a seal with this header has for the page of that number.
uint64_t GraphPageHash(absl::string_view seal_header, uint64_t number, absl::string_view page);

// The contents of a layer's chunks. An empty one is left out.
struct GraphChunkBytes {
  std::string& operator[](GraphChunk chunk) { return all[static_cast<size_t>(chunk)]; }
  std::array<std::string, kGraphChunks> all;
};

// Returns the file of these chunks, with a new seal and its checksum.
absl::StatusOr<std::string> FormatSealedLayer(GraphChunkBytes chunks, ObjectFormat format,
                                              uint64_t owner);

}  // namespace repotxn::objects

#endif  // REPOTXN_OBJECTS_FORMAT_GRAPH_LAYOUT_H_
