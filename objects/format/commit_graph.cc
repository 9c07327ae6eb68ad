#include "objects/format/commit_graph.h"

#include <algorithm>
#include <cstring>
#include <utility>

#include "absl/strings/escaping.h"
#include "objects/format/derived_path.h"
#include "objects/format/git_path.h"
#include "objects/format/path_filter.h"
#include "storage/base/big_endian.h"
#include "storage/status_macros.h"

namespace repotxn::objects {
namespace {

absl::Status GraphIsDamaged() { return absl::DataLossError("commit-graph is damaged"); }
absl::Status GraphIsForeign() {
  return absl::FailedPreconditionError("commit-graph was not written for this repository");
}

absl::StatusOr<std::string> ReadGraphExtent(const storage::ReadableFile& file,
                                            GraphLayout::Extent extent) {
  std::string bytes(extent.size, '\0');
  if (bytes.empty()) return bytes;
  REPOTXN_ASSIGN_OR_RETURN(const size_t got,
                           file.ReadAt(static_cast<int64_t>(extent.begin), absl::MakeSpan(bytes)));
  if (got != bytes.size()) return GraphIsDamaged();
  return bytes;
}

bool IsSealedPage(absl::string_view seal, uint64_t number, absl::string_view page) {
  return GraphPageHash(seal.substr(0, kGraphSealHeaderBytes), number, page) ==
         LoadBigEndian64(&seal[kGraphSealHeaderBytes + 8 * number]);
}

struct LayerSeal {
  GraphLayout layout;
  std::string bytes;  // The seal, and then the checksum of the file.
};

absl::Status CheckGraphPage(const storage::ReadableFile& file, const LayerSeal& seal,
                            uint64_t number) {
  const uint64_t begin = number * PageTable::kPageBytes;
  const uint64_t size = std::min(PageTable::kPageBytes + PageTable::kRecordBytesMax,
                                 seal.layout[GraphChunk::kSeal].begin - begin);
  REPOTXN_ASSIGN_OR_RETURN(const std::string page, ReadGraphExtent(file, {begin, size}));
  return IsSealedPage(seal.bytes, number, page) ? absl::OkStatus() : GraphIsDamaged();
}

absl::StatusOr<LayerSeal> ReadLayerSeal(const storage::ReadableFile& file,
                                        const storage::StorePath& repository, ObjectFormat format,
                                        SealAge oldest) {
  REPOTXN_ASSIGN_OR_RETURN(const int64_t signed_size, file.Size());
  const auto size = static_cast<uint64_t>(signed_size);
  REPOTXN_ASSIGN_OR_RETURN(const std::string head,
                           ReadGraphExtent(file, {0, std::min(size, PageTable::kPageBytes)}));
  // Git may accept more than this parser, so only the lack of a seal is certain.
  const auto layout = GraphLayout::Parse(head, size, format);
  if (!layout.ok() || (*layout)[GraphChunk::kSeal].size == 0) return GraphIsForeign();
  const uint64_t begin = (*layout)[GraphChunk::kSeal].begin;
  LayerSeal seal{*layout, ""};
  REPOTXN_ASSIGN_OR_RETURN(seal.bytes, ReadGraphExtent(file, {begin, size - begin}));
  if (LoadBigEndian64(seal.bytes.data()) != GraphOwnerOf(repository.Name()))
    return GraphIsForeign();
  // The first page has the layout, and its hash also covers the header of the seal.
  REPOTXN_RETURN_IF_ERROR(CheckGraphPage(file, seal, 0));
  if (AgeOfSeal(seal.bytes) < oldest) return GraphIsForeign();
  return seal;
}

}  // namespace

absl::StatusOr<bool> IsSealedLayer(const storage::ReadableFile& file,
                                   const storage::StorePath& repository, ObjectFormat format,
                                   SealAge oldest) {
  const absl::StatusOr<LayerSeal> seal = ReadLayerSeal(file, repository, format, oldest);
  absl::Status status = seal.status();
  const uint64_t pages = seal.ok() ? PageTable::PagesOf(seal->layout[GraphChunk::kSeal].begin) : 0;
  for (uint64_t page = 1; page < pages && status.ok(); ++page)
    status = CheckGraphPage(file, *seal, page);
  if (absl::IsDataLoss(status) || absl::IsFailedPrecondition(status)) return false;
  REPOTXN_RETURN_IF_ERROR(status);
  return true;
}

absl::StatusOr<std::shared_ptr<CommitGraph>> CommitGraph::Open(storage::FileSystem* fs,
                                                               const storage::StorePath& repository,
                                                               ObjectFormat format,
                                                               SealAge oldest) {
  // A store writes only chains, and Git prefers this file to a chain.
  REPOTXN_ASSIGN_OR_RETURN(const bool is_whole, storage::Exists(*fs, repository / kCommitGraph));
  if (is_whole) return GraphIsForeign();
  const auto chain =
      storage::ReadFile(*fs, repository / kCommitGraphChain, kCommitGraphChainBytesMax);
  if (!absl::IsOutOfRange(chain.status())) REPOTXN_RETURN_IF_ERROR(chain.status());
  const auto hashes = ParseCommitGraphChain(chain.value_or(""));
  if (!hashes) return GraphIsDamaged();
  std::shared_ptr<CommitGraph> graph(new CommitGraph(fs, format));
  std::string bases;
  for (const std::string& hash : *hashes) {
    const absl::Status added = graph->AddLayer(repository, hash, oldest, &bases);
    REPOTXN_RETURN_IF_ERROR(absl::IsNotFound(added) ? GraphIsDamaged() : added);
  }
  return graph;
}

absl::Status CommitGraph::AddLayer(const storage::StorePath& repository, const std::string& hash,
                                   SealAge oldest, std::string* bases) {
  const storage::StorePath path = repository / LayerPath(hash);
  REPOTXN_ASSIGN_OR_RETURN(const auto file, fs_->OpenForRead(path));
  REPOTXN_ASSIGN_OR_RETURN(LayerSeal seal, ReadLayerSeal(*file, repository, format_, oldest));
  const GraphLayout& layout = seal.layout;
  // The places of parents count through all layers, so each must lie on those it was written for.
  const std::string checksum = seal.bytes.substr(layout[GraphChunk::kSeal].size);
  REPOTXN_ASSIGN_OR_RETURN(const std::string own_bases,
                           ReadGraphExtent(*file, layout[GraphChunk::kBases]));
  if (absl::BytesToHexString(checksum) != hash || own_bases != *bases ||
      layout.commits() >= kGraphNoParent - commits_)
    return GraphIsDamaged();

  *bases += checksum;
  age_ = std::min(age_, AgeOfSeal(seal.bytes));
  missing_filters_ += LoadBigEndian32(&seal.bytes[12]);
  layers_.push_back({path, layout, commits_, std::move(seal.bytes),
                     std::make_unique<PageTable>(layout[GraphChunk::kSeal].begin)});
  commits_ += layout.commits();
  return absl::OkStatus();
}

std::vector<std::string> CommitGraph::LayerHashes() const {
  std::vector<std::string> hashes;
  hashes.reserve(layers_.size());
  for (const Layer& layer : layers_)
    hashes.push_back(
        absl::BytesToHexString(layer.seal.substr(layer.layout[GraphChunk::kSeal].size)));
  return hashes;
}

int64_t CommitGraph::fixed_bytes() const {
  size_t bytes = sizeof(CommitGraph);
  // The table of pages is about as large as the seal.
  for (const Layer& layer : layers_) bytes += 2 * (sizeof(Layer) + layer.seal.size());
  return static_cast<int64_t>(bytes);
}

void CommitGraph::ChargeTo(const PageTable::Account& account) {
  for (const Layer& layer : layers_) layer.pages->ChargeTo(account);
}

CommitGraphReader::CommitGraphReader(std::shared_ptr<CommitGraph> graph)
    : graph_(std::move(graph)), id_bytes_(ObjectIdBytes(graph_->format_)) {}

const char* CommitGraphReader::Fail(absl::Status status) {
  static constexpr char kZeros[PageTable::kRecordBytesMax] = {};
  status_.Update(std::move(status));
  graph_->failure_.store(status_.code(), std::memory_order_relaxed);
  return kZeros;
}

absl::StatusOr<const char*> CommitGraphReader::LoadPage(const Layer& layer, uint64_t offset) {
  REPOTXN_RETURN_IF_ERROR(status_);
  files_.resize(graph_->layers_.size());
  auto& file = files_[static_cast<size_t>(&layer - graph_->layers_.data())];
  if (file == nullptr) {
    REPOTXN_ASSIGN_OR_RETURN(file, graph_->fs_->OpenForRead(layer.path));
  }
  return layer.pages->Load(*file, offset, [&](absl::string_view page) {
    return IsSealedPage(layer.seal, offset / PageTable::kPageBytes, page);
  });
}

inline const char* CommitGraphReader::Read(const Layer& layer, GraphChunk chunk, uint64_t offset,
                                           size_t bytes) {
  REPOTXN_DCHECK(bytes > 0 && bytes <= PageTable::kRecordBytesMax);
  const GraphLayout::Extent& extent = layer.layout[chunk];
  if (offset + bytes > extent.size) [[unlikely]]
    return Fail(GraphIsDamaged());
  if (const char* const found = layer.pages->Find(extent.begin + offset)) [[likely]]
    return found;
  const absl::StatusOr<const char*> loaded = LoadPage(layer, extent.begin + offset);
  return loaded.ok() ? *loaded : Fail(loaded.status());
}

inline uint32_t CommitGraphReader::Word(const Layer& layer, GraphChunk chunk, uint64_t number) {
  return LoadBigEndian32(Read(layer, chunk, 4 * number, 4));
}

inline const CommitGraph::Layer& CommitGraphReader::LayerOf(uint32_t place) const {
  REPOTXN_DCHECK(place < commits());
  const Layer* layer = graph_->layers_.data();
  while (place - layer->first_place >= layer->layout.commits()) ++layer;
  return *layer;
}

inline const char* CommitGraphReader::RowWords(uint32_t place) {
  const Layer& layer = LayerOf(place);
  const uint64_t row = (place - layer.first_place) * (id_bytes_ + kGraphRowWordsBytes);
  return Read(layer, GraphChunk::kRows, row + id_bytes_, kGraphRowWordsBytes);
}

std::optional<uint32_t> CommitGraphReader::Find(const ObjectId& oid) {
  const absl::string_view wanted = oid.bytes();
  if (wanted.size() != id_bytes_) return std::nullopt;
  const uint64_t wanted_head = LoadBigEndian64(wanted.data());
  const auto bucket = static_cast<uint8_t>(wanted[0]);
  for (const Layer& layer : graph_->layers_) {
    uint32_t low = bucket == 0 ? 0 : Word(layer, GraphChunk::kFanout, bucket - 1U);
    uint32_t high = std::min(Word(layer, GraphChunk::kFanout, bucket), layer.layout.commits());
    while (low < high) {
      const uint32_t row = low + (high - low) / 2;
      const char* const id = Read(layer, GraphChunk::kIds, row * id_bytes_, id_bytes_);
      const uint64_t head = LoadBigEndian64(id);
      const int order = head != wanted_head ? (head < wanted_head ? -1 : 1)
                                            : std::memcmp(id, wanted.data(), id_bytes_);
      if (order == 0) return layer.first_place + row;
      if (order < 0) {
        low = row + 1;
      } else {
        high = row;
      }
    }
  }
  return std::nullopt;
}

ObjectId CommitGraphReader::IdAt(uint32_t place) {
  const Layer& layer = LayerOf(place);
  const uint64_t offset = (place - layer.first_place) * id_bytes_;
  return *ObjectId::FromBytes({Read(layer, GraphChunk::kIds, offset, id_bytes_), id_bytes_});
}

ObjectId CommitGraphReader::TreeAt(uint32_t place) {
  const Layer& layer = LayerOf(place);
  const uint64_t offset = (place - layer.first_place) * (id_bytes_ + kGraphRowWordsBytes);
  return *ObjectId::FromBytes({Read(layer, GraphChunk::kRows, offset, id_bytes_), id_bytes_});
}

uint32_t CommitGraphReader::LevelAt(uint32_t place) {
  return LoadBigEndian32(RowWords(place) + 8) >> 2;
}

uint64_t CommitGraphReader::TimeAt(uint32_t place) {
  return LoadBigEndian64(RowWords(place) + 8) & kGraphTimeMax;
}

CommitGraphReader::Parents CommitGraphReader::ParentsAt(uint32_t place) {
  const char* const words = RowWords(place);
  const uint32_t first = LoadBigEndian32(words), second = LoadBigEndian32(words + 4);
  Parents parents;
  const auto add = [&](uint32_t parent) {
    if (parent >= commits()) Fail(GraphIsDamaged());
    if (status_.ok()) parents.push_back(parent);
  };
  if (first != kGraphNoParent) add(first);
  if (second < kGraphFlag) {
    if (second != kGraphNoParent) add(second);
    return parents;
  }
  for (uint32_t number = second - kGraphFlag, edge = 0; edge < kGraphFlag && status_.ok();) {
    edge = Word(LayerOf(place), GraphChunk::kEdges, number++);
    add(edge & ~kGraphFlag);
  }
  return parents;
}

bool CommitGraphReader::MayChange(uint32_t place, absl::Span<const uint32_t> hashes) {
  const Layer& layer = LayerOf(place);
  if (layer.layout[GraphChunk::kFilters].size == 0 ||
      !IsKnownFilterKind(Read(layer, GraphChunk::kFilters, 0, kGraphFiltersHeaderBytes)))
    return true;
  const uint32_t row = place - layer.first_place;
  const uint64_t begin = row == 0 ? 0 : Word(layer, GraphChunk::kFilterEnds, row - 1);
  const uint64_t end = Word(layer, GraphChunk::kFilterEnds, row);
  // An empty filter was not computed.
  return begin >= end || std::ranges::all_of(hashes, [&](uint32_t hash) {
           const uint64_t bit = hash % (8 * (end - begin));
           const uint64_t offset = kGraphFiltersHeaderBytes + begin + bit / 8;
           return (*Read(layer, GraphChunk::kFilters, offset, 1) >> bit % 8 & 1) != 0;
         });
}

}  // namespace repotxn::objects
