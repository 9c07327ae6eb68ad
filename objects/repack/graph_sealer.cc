#include "objects/repack/graph_sealer.h"

#include <algorithm>
#include <array>
#include <numeric>
#include <optional>
#include <utility>

#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "objects/format/checksum.h"
#include "objects/format/derived_path.h"
#include "objects/format/git_path.h"
#include "objects/format/graph_layout.h"
#include "storage/base/big_endian.h"
#include "storage/base/check.h"
#include "storage/status_macros.h"

namespace repotxn::objects {
namespace {

constexpr int64_t kSealedLayerBytesMax = int64_t{4} << 30;
constexpr uint32_t kLeftOut = UINT32_MAX;

absl::Status GraphIsInconsistent() { return absl::DataLossError("commit-graph is inconsistent"); }

// A layer in memory. Its rows count from zero.
class LayerBytes {
 public:
  LayerBytes(absl::string_view file, const GraphLayout& layout, ObjectFormat format)
      : file_(file), layout_(layout), id_bytes_(ObjectIdBytes(format)) {}

  uint32_t commits() const { return layout_.commits(); }
  absl::string_view operator[](GraphChunk chunk) const {
    return file_.substr(layout_[chunk].begin, layout_[chunk].size);
  }
  uint32_t Word(GraphChunk chunk, size_t number) const {
    return LoadBigEndian32(&(*this)[chunk][4 * number]);
  }
  absl::string_view Id(uint32_t row) const {
    return (*this)[GraphChunk::kIds].substr(row * id_bytes_, id_bytes_);
  }
  absl::string_view Tree(uint32_t row) const { return Row(row).substr(0, id_bytes_); }
  uint32_t Level(uint32_t row) const { return LoadBigEndian32(&Row(row)[id_bytes_ + 8]) >> 2; }
  uint64_t Time(uint32_t row) const {
    return LoadBigEndian64(&Row(row)[id_bytes_ + 8]) & kGraphTimeMax;
  }

  // False if the list has no end.
  bool ReadParents(uint32_t row, std::vector<uint32_t>* parents) const {
    const uint32_t first = LoadBigEndian32(&Row(row)[id_bytes_]);
    const uint32_t second = LoadBigEndian32(&Row(row)[id_bytes_ + 4]);
    parents->clear();
    if (first != kGraphNoParent) parents->push_back(first);
    if (second < kGraphFlag && second != kGraphNoParent) parents->push_back(second);
    if (second < kGraphFlag) return true;
    for (size_t n = second - kGraphFlag; 4 * n < (*this)[GraphChunk::kEdges].size(); ++n) {
      const uint32_t edge = Word(GraphChunk::kEdges, n);
      parents->push_back(edge & ~kGraphFlag);
      if (edge >= kGraphFlag) return true;
    }
    return false;
  }

 private:
  absl::string_view Row(uint32_t row) const {
    const size_t bytes = id_bytes_ + kGraphRowWordsBytes;
    return (*this)[GraphChunk::kRows].substr(row * bytes, bytes);
  }

  const absl::string_view file_;
  const GraphLayout layout_;
  const size_t id_bytes_;
};

void AppendParents(const std::vector<uint32_t>& parents, GraphChunkBytes* out) {
  std::string& rows = (*out)[GraphChunk::kRows];
  std::string& edges = (*out)[GraphChunk::kEdges];
  AppendBigEndian32(parents.empty() ? kGraphNoParent : parents[0], &rows);
  if (parents.size() <= 2) {
    AppendBigEndian32(parents.size() < 2 ? kGraphNoParent : parents[1], &rows);
    return;
  }
  AppendBigEndian32(kGraphFlag | static_cast<uint32_t>(edges.size() / 4), &rows);
  for (size_t n = 1; n < parents.size(); ++n)
    AppendBigEndian32(parents[n] | (n + 1 == parents.size() ? kGraphFlag : 0), &edges);
}

// Only Git reads the generation, as the sum of the time and an offset.
void AppendDates(uint32_t level, uint64_t time, uint64_t generation, GraphChunkBytes* out) {
  REPOTXN_DCHECK(time <= kGraphTimeMax && time <= generation);
  AppendBigEndian32(level << 2 | static_cast<uint32_t>(time >> 32), &(*out)[GraphChunk::kRows]);
  AppendBigEndian32(static_cast<uint32_t>(time), &(*out)[GraphChunk::kRows]);
  const uint64_t offset = generation - time;
  auto word = static_cast<uint32_t>(offset);
  if (offset >= kGraphFlag) {
    std::string& large = (*out)[GraphChunk::kLargeDateOffsets];
    AppendBigEndian32(static_cast<uint32_t>(offset >> 32), &large);
    AppendBigEndian32(word, &large);
    word = kGraphFlag | static_cast<uint32_t>(large.size() / 8 - 1);
  }
  AppendBigEndian32(word, &(*out)[GraphChunk::kDateOffsets]);
}

bool CopyFilter(const LayerBytes& layer, uint32_t row, GraphChunkBytes* out) {
  const absl::string_view all = layer[GraphChunk::kFilters];
  if (all.empty()) return true;
  const uint32_t begin = row == 0 ? 0 : layer.Word(GraphChunk::kFilterEnds, row - 1);
  const uint32_t end = layer.Word(GraphChunk::kFilterEnds, row);
  if (begin > end || end > all.size() - kGraphFiltersHeaderBytes) return false;
  std::string& filters = (*out)[GraphChunk::kFilters];
  if (filters.empty()) absl::StrAppend(&filters, all.substr(0, kGraphFiltersHeaderBytes));
  absl::StrAppend(&filters, all.substr(kGraphFiltersHeaderBytes + begin, end - begin));
  AppendBigEndian32(static_cast<uint32_t>(filters.size() - kGraphFiltersHeaderBytes),
                    &(*out)[GraphChunk::kFilterEnds]);
  return true;
}

// Takes the layers of one graph in order.
class GraphSealer {
 public:
  GraphSealer(storage::FileSystem& fs, const GraphSealing& sealing) : fs_(fs), sealing_(sealing) {}

  absl::Status AddLayer(const std::string& hash) {
    const storage::StorePath path = sealing_.from / LayerPath(hash);
    REPOTXN_ASSIGN_OR_RETURN(const std::string file,
                             storage::ReadFile(fs_, path, kSealedLayerBytesMax));
    REPOTXN_ASSIGN_OR_RETURN(const GraphLayout layout,
                             GraphLayout::Parse(file, file.size(), sealing_.format));
    const LayerBytes layer(file, layout, sealing_.format);
    // A new seal must not vouch for damage.
    const absl::string_view hashed = absl::string_view(file).substr(0, file.size() - id_bytes_);
    REPOTXN_ASSIGN_OR_RETURN(const std::string digest, ChecksumOfBytes(sealing_.format, hashed));
    if (absl::BytesToHexString(digest) != hash || layer[GraphChunk::kBases] != old_bases_)
      return GraphIsInconsistent();
    const bool has_same_bases = old_bases_ == new_bases_;
    old_bases_ += digest;

    const absl::string_view seal = layer[GraphChunk::kSeal];
    const bool is_sealed = !seal.empty() && LoadBigEndian64(seal.data()) == owner_ &&
                           AgeOfSeal(seal) == SealAge::kCurrent;
    REPOTXN_ASSIGN_OR_RETURN(const std::vector<uint64_t> times, ReadTimes(layer, is_sealed));
    const uint32_t kept_before = kept_;
    if (!PlaceCommits(layer, times)) return GraphIsInconsistent();
    if (kept_ == kept_before) return absl::OkStatus();
    if (has_same_bases && kept_ == places_.size() && is_sealed && absl::EndsWith(file, digest)) {
      REPOTXN_ASSIGN_OR_RETURN(const storage::StorePath target, NoteLayer(file));
      return fs_.Link(path, target);
    }
    std::optional<GraphChunkBytes> chunks = CopyKept(layer, times);
    if (!chunks) return GraphIsInconsistent();
    REPOTXN_ASSIGN_OR_RETURN(const std::string sealed,
                             FormatSealedLayer(*std::move(chunks), sealing_.format, owner_));
    REPOTXN_ASSIGN_OR_RETURN(const storage::StorePath target, NoteLayer(sealed));
    return storage::WriteFile(fs_, target, sealed, 0444);
  }

  absl::StatusOr<SealedGraph> Finish() && {
    if (chain_.empty()) return SealedGraph();
    REPOTXN_RETURN_IF_ERROR(storage::WriteFile(fs_, sealing_.to / kCommitGraphChain, chain_, 0444));
    result_.files.emplace_back(kCommitGraphChain);
    return std::move(result_);
  }

 private:
  absl::StatusOr<std::vector<uint64_t>> ReadTimes(const LayerBytes& layer, bool is_sealed) const {
    std::vector<uint64_t> times(layer.commits());
    for (uint32_t row = 0; row < layer.commits(); ++row) {
      times[row] = layer.Time(row);
      if (is_sealed || !sealing_.time_of) continue;
      REPOTXN_ASSIGN_OR_RETURN(const uint64_t time,
                               sealing_.time_of(*ObjectId::FromBytes(layer.Id(row))));
      times[row] = std::min(time, kGraphTimeMax);
    }
    return times;
  }

  // Gives each commit its new place and its generation. False unless the ids ascend and the levels
  // are right, on which the answers of a walk depend.
  bool PlaceCommits(const LayerBytes& layer, const std::vector<uint64_t>& times) {
    const size_t first = places_.size();
    for (uint32_t row = 0; row < layer.commits(); ++row) {
      if (row > 0 && layer.Id(row - 1) >= layer.Id(row)) return false;
      levels_.push_back(layer.Level(row));
    }
    places_.resize(levels_.size());
    generations_.resize(levels_.size());
    // In this order, a commit comes after its parents.
    std::vector<uint32_t> rows(layer.commits());
    std::iota(rows.begin(), rows.end(), 0);
    std::ranges::sort(rows, {}, [&](uint32_t row) { return levels_[first + row]; });
    std::vector<uint32_t> parents;
    for (const uint32_t row : rows) {
      if (!layer.ReadParents(row, &parents)) return false;
      bool is_left_out = sealing_.removed != nullptr &&
                         sealing_.removed->contains(*ObjectId::FromBytes(layer.Id(row)));
      uint32_t level = 1;
      // Git takes zero for a generation that was not computed.
      uint64_t generation = std::max<uint64_t>(times[row], 1);
      for (const uint32_t parent : parents) {
        if (parent >= levels_.size()) return false;
        level = std::max(level, levels_[parent] + 1);
        generation = std::max(generation, generations_[parent] + 1);
        is_left_out |= places_[parent] == kLeftOut;
      }
      if (level != levels_[first + row]) return false;
      generations_[first + row] = generation;
      if (is_left_out) places_[first + row] = kLeftOut;
    }
    for (size_t place = first; place < places_.size(); ++place) {
      if (places_[place] != kLeftOut) places_[place] = kept_++;
    }
    return true;
  }

  std::optional<GraphChunkBytes> CopyKept(const LayerBytes& layer,
                                          const std::vector<uint64_t>& times) const {
    const size_t first = places_.size() - layer.commits();
    GraphChunkBytes out;
    std::array<uint32_t, 256> buckets{};
    std::vector<uint32_t> parents;
    for (uint32_t row = 0; row < layer.commits(); ++row) {
      if (places_[first + row] == kLeftOut) continue;
      if (!layer.ReadParents(row, &parents) || !CopyFilter(layer, row, &out)) return std::nullopt;
      for (uint32_t& parent : parents) parent = places_[parent];
      REPOTXN_DCHECK(std::ranges::count(parents, kLeftOut) == 0);
      ++buckets[static_cast<uint8_t>(layer.Id(row)[0])];
      absl::StrAppend(&out[GraphChunk::kIds], layer.Id(row));
      absl::StrAppend(&out[GraphChunk::kRows], layer.Tree(row));
      AppendParents(parents, &out);
      AppendDates(layer.Level(row), times[row], generations_[first + row], &out);
    }
    uint32_t sum = 0;
    for (const uint32_t count : buckets) AppendBigEndian32(sum += count, &out[GraphChunk::kFanout]);
    out[GraphChunk::kBases] = new_bases_;
    return out;
  }

  // Adds a sealed layer to the result, and returns where its file belongs.
  absl::StatusOr<storage::StorePath> NoteLayer(absl::string_view file) {
    REPOTXN_ASSIGN_OR_RETURN(const GraphLayout layout,
                             GraphLayout::Parse(file, file.size(), sealing_.format));
    result_.missing_filters += LoadBigEndian32(&file[layout[GraphChunk::kSeal].begin + 12]);
    const absl::string_view checksum = file.substr(file.size() - id_bytes_);
    const std::string hash = absl::BytesToHexString(checksum);
    absl::StrAppend(&new_bases_, checksum);
    absl::StrAppend(&chain_, hash, "\n");
    REPOTXN_RETURN_IF_ERROR(storage::MakeDirectories(fs_, sealing_.to / kCommitGraphs));
    return sealing_.to / result_.files.emplace_back(LayerPath(hash));
  }

  storage::FileSystem& fs_;
  const GraphSealing& sealing_;
  const size_t id_bytes_ = ObjectIdBytes(sealing_.format);
  const uint64_t owner_ = GraphOwnerOf(sealing_.owner.Name());
  // By the old place of each commit so far.
  std::vector<uint32_t> levels_, places_;
  std::vector<uint64_t> generations_;
  uint32_t kept_ = 0;
  std::string old_bases_, new_bases_;  // The checksums of the layers so far.
  std::string chain_;
  SealedGraph result_;
};

}  // namespace

absl::StatusOr<SealedGraph> SealGraph(storage::FileSystem& fs, const GraphSealing& sealing) {
  REPOTXN_ASSIGN_OR_RETURN(
      const std::string chain,
      storage::ReadFile(fs, sealing.from / kCommitGraphChain, kCommitGraphChainBytesMax));
  const auto hashes = ParseCommitGraphChain(chain);
  if (!hashes) return GraphIsInconsistent();
  GraphSealer sealer(fs, sealing);
  for (const std::string& hash : *hashes) REPOTXN_RETURN_IF_ERROR(sealer.AddLayer(hash));
  return std::move(sealer).Finish();
}

}  // namespace repotxn::objects
