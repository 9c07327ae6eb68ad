// Any bytes as a layer of a commit-graph, without the checksum. The sealer refuses them or makes a
// graph whose levels are right. The reader stays within any graph, even one that was not checked.
#include <cstdint>
#include <string>

#include "absl/strings/escaping.h"
#include "objects/format/checksum.h"
#include "objects/format/commit_graph.h"
#include "objects/format/git_path.h"
#include "objects/format/path_filter.h"
#include "objects/repack/graph_sealer.h"
#include "storage/base/check.h"
#include "tests/support/memory_file_system.h"

namespace repotxn::objects {
namespace {

void PlaceFuzzedLayer(storage::FileSystem& fs, const storage::StorePath& repository,
                      const std::string& layer, ObjectFormat format) {
  const std::string hash =
      absl::BytesToHexString(layer.substr(layer.size() - ObjectIdBytes(format)));
  absl::Status status = storage::MakeDirectories(fs, repository / kCommitGraphs);
  status.Update(storage::WriteFile(fs, repository / LayerPath(hash), layer));
  status.Update(storage::WriteFile(fs, repository / kCommitGraphChain, hash + "\n"));
  REPOTXN_DCHECK(status.ok());
}

// Returns whether the graph could be read, and is consistent.
bool ReadFuzzedGraph(storage::FileSystem& fs, const storage::StorePath& repository,
                     ObjectFormat format) {
  const auto graph = CommitGraph::Open(&fs, repository, format);
  if (!graph.ok()) return false;
  CommitGraphReader reader(*graph);
  const std::vector<uint32_t> hashes = PathFilterHashes("d/e/f");
  bool is_consistent = true;
  for (uint32_t place = 0; place < reader.commits(); ++place) {
    is_consistent &= reader.Find(reader.IdAt(place)) == place;
    is_consistent &= !reader.TreeAt(place).empty() && reader.TimeAt(place) <= kGraphTimeMax;
    reader.MayChange(place, hashes);
    for (const uint32_t parent : reader.ParentsAt(place))
      is_consistent &= reader.LevelAt(parent) < reader.LevelAt(place);
  }
  return is_consistent && reader.status().ok();
}

void TryFuzzedGraph(std::string layer, ObjectFormat format) {
  testing::MemoryFileSystem fs;
  const storage::StorePath root, given = root / "given";
  Checksum checksum(format);
  checksum.Add(layer);
  layer += checksum.Digest().value();
  PlaceFuzzedLayer(fs, given, layer, format);
  ReadFuzzedGraph(fs, given, format);
  const auto layout = GraphLayout::Parse(layer, layer.size(), format);
  if (!layout.ok()) return;

  GraphChunkBytes chunks;
  for (size_t n = 0; n < kGraphChunks; ++n) {
    const GraphLayout::Extent extent = (*layout)[static_cast<GraphChunk>(n)];
    chunks.all[n] = layer.substr(extent.begin, extent.size);
  }
  const std::string unchecked = FormatSealedLayer(chunks, format, GraphOwnerOf("raw")).value();
  PlaceFuzzedLayer(fs, root / "raw", unchecked, format);
  ReadFuzzedGraph(fs, root / "raw", format);

  const std::string first = chunks[GraphChunk::kIds].substr(0, ObjectIdBytes(format));
  const absl::flat_hash_set<ObjectId> removed = {ObjectId::FromBytes(first).value()};
  for (const bool removes : {false, true}) {
    const storage::StorePath to = root / (removes ? "pruned" : "sealed");
    const auto sealed = SealGraph(fs, {format, to, given, to, removes ? &removed : nullptr});
    REPOTXN_DCHECK(!sealed.ok() || sealed->files.empty() || ReadFuzzedGraph(fs, to, format));
  }
}

}  // namespace
}  // namespace repotxn::objects

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const std::string layer(reinterpret_cast<const char*>(data), size);
  const bool is_sha256 = size > 5 && data[5] == 2;
  using enum repotxn::ObjectFormat;
  repotxn::objects::TryFuzzedGraph(layer, is_sha256 ? kSha256 : kSha1);
  return 0;
}
