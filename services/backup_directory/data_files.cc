#include "services/backup_directory/data_files.h"

#include <algorithm>
#include <array>
#include <utility>

#include "storage/base/checksum.h"
#include "storage/status_macros.h"
#include "wal/format/byte_order.h"

namespace repotxn::txn::backup {
namespace {

constexpr int64_t kBundleBytes = 32 << 20;
// A larger extent gets a file of its own, which can be freed as soon as no backup needs it.
constexpr int64_t kBundledExtentBytesMax = 4 << 20;
static_assert(kBundleBytes + 2 * kBundledExtentBytesMax <= kBundleFileBytesMax);
// Chunks average 16 KiB.
constexpr size_t kChunkBytesMin = 8 << 10;
constexpr size_t kChunkBytesMax = 64 << 10;
constexpr int kChunkBoundaryBits = 13;
// Bounds the table of known chunks to about 60 MiB, which covers 14 GB of streams.
constexpr size_t kKnownChunksMax = 900'000;
// The read-ahead of a file grows with what is read from it, so these bound a reader's memory.
constexpr size_t kOpenDataFilesMax = 32;
constexpr int64_t kSelectedBytesMax = 16 << 20;

// For a Gear hash, which depends on the last 64 bytes. The values are those of SplitMix64.
constexpr std::array<uint64_t, 256> kGearTable = [] {
  std::array<uint64_t, 256> table{};
  uint64_t state = 0;
  for (uint64_t& value : table) {
    value = state += 0x9e3779b97f4a7c15;
    value = (value ^ (value >> 30)) * 0xbf58476d1ce4e5b9;
    value = (value ^ (value >> 27)) * 0x94d049bb133111eb;
    value ^= value >> 31;
  }
  return table;
}();

// Returns nothing at the end of the list.
absl::StatusOr<std::optional<ChunkRef>> NextChunkRef(PieceReader* list) {
  REPOTXN_ASSIGN_OR_RETURN(const bool at_end, list->AtEnd());
  if (at_end) return std::nullopt;
  REPOTXN_ASSIGN_OR_RETURN(const std::string bytes, list->Read(kChunkRefBytes));
  return DecodeChunkRef(bytes);
}

}  // namespace

absl::Status DataReader::Select(const Extent& extent) {
  const FileId id = extent.file;
  if (open_.size() >= kOpenDataFilesMax || selected_bytes_ > kSelectedBytesMax) {
    std::erase_if(open_, [id](const auto& each) { return each.first != id; });
    selected_bytes_ = 0;
  }
  selected_bytes_ += extent.bytes;
  std::shared_ptr<FrameReader>& file = open_[id];
  if (file == nullptr) {
    REPOTXN_ASSIGN_OR_RETURN(file, FrameReader::Open(directory_, DataPath(id), id));
  }
  file_ = file;
  return absl::OkStatus();
}

absl::StatusOr<std::unique_ptr<PieceReader>> DataReader::Open(const Extent& extent) {
  if (extent.bytes > 0) REPOTXN_RETURN_IF_ERROR(Select(extent));
  return std::make_unique<PieceReader>(file_, extent);
}

absl::StatusOr<absl::string_view> DataReader::ReadChunk(Extent extent, std::string* buffer) {
  REPOTXN_RETURN_IF_ERROR(Select(extent));
  return file_->ReadFrame(&extent, buffer);
}

std::unique_ptr<PieceReader> DataReader::OpenChunks(Directory* directory,
                                                    std::vector<ChunkRef> chunks) {
  return std::make_unique<PieceReader>(
      [data = DataReader(directory), chunks = std::move(chunks),
       next = size_t{0}](std::string* buffer) mutable -> absl::StatusOr<absl::string_view> {
        if (next == chunks.size()) return absl::string_view();
        return data.ReadChunk(chunks[next++].extent, buffer);
      });
}

std::unique_ptr<PieceReader> DataReader::OpenStream(Directory* directory,
                                                    std::vector<ChunkRef> list) {
  return std::make_unique<PieceReader>(
      [data = DataReader(directory),
       refs = std::shared_ptr(OpenChunks(directory, std::move(list)))](
          std::string* buffer) mutable -> absl::StatusOr<absl::string_view> {
        REPOTXN_ASSIGN_OR_RETURN(const auto chunk, NextChunkRef(refs.get()));
        if (!chunk) return absl::string_view();
        return data.ReadChunk(chunk->extent, buffer);
      });
}

absl::Status DataWriter::ShareWith(const Descriptor& previous,
                                   std::map<FileId, DataFileUse> files) {
  shareable_ = std::move(files);
  for (const std::vector<ChunkRef>* list : {&previous.bulk, &previous.files, &previous.rows}) {
    const auto refs = DataReader::OpenChunks(directory_, *list);
    while (true) {
      REPOTXN_ASSIGN_OR_RETURN(const auto chunk, NextChunkRef(refs.get()));
      if (!chunk) break;
      if (shareable_.contains(chunk->extent.file)) Remember(*chunk);
    }
    for (const ChunkRef& chunk : *list) {
      if (shareable_.contains(chunk.extent.file)) Remember(chunk);
    }
  }
  return absl::OkStatus();
}

void DataWriter::Remember(const ChunkRef& chunk) {
  if (chunks_.size() < kKnownChunksMax) chunks_.emplace(chunk.digest, chunk.extent);
}

bool DataWriter::Share(const Extent& extent) {
  if (extent.bytes == 0) return true;
  const auto file = shareable_.find(extent.file);
  if (file == shareable_.end()) return false;
  DataFileUse& use = needed_[extent.file];
  use.size = file->second.size;
  use.used += extent.bytes;
  return true;
}

absl::Status DataWriter::EnsureOpen(std::unique_ptr<FrameWriter>* file) {
  if (*file != nullptr && (*file)->size() >= kBundleBytes) REPOTXN_RETURN_IF_ERROR(Close(file));
  if (*file != nullptr) return absl::OkStatus();
  const FileId id = NewFileId();
  REPOTXN_ASSIGN_OR_RETURN(auto output, session_->Create(DataPath(id)));
  *file = std::make_unique<FrameWriter>(std::move(output), id);
  return absl::OkStatus();
}

absl::Status DataWriter::Close(std::unique_ptr<FrameWriter>* file) {
  const std::unique_ptr<FrameWriter> closing = std::move(*file);
  if (closing == nullptr || closing->size() == 0) return absl::OkStatus();
  needed_[closing->id()] = {closing->size(), closing->size()};
  bytes_written_ += closing->size();
  return closing->Close();
}

absl::StatusOr<Extent> DataWriter::AddExtent(int64_t size,
                                             absl::FunctionRef<absl::Status(FrameWriter*)> fill) {
  std::unique_ptr<FrameWriter> own;
  std::unique_ptr<FrameWriter>* const file = size > kBundledExtentBytesMax ? &own : &extent_bundle_;
  REPOTXN_RETURN_IF_ERROR(EnsureOpen(file));
  REPOTXN_RETURN_IF_ERROR(fill(file->get()));
  REPOTXN_ASSIGN_OR_RETURN(const Extent extent, (*file)->EndExtent());
  REPOTXN_RETURN_IF_ERROR(Close(&own));
  return extent.bytes == 0 ? Extent() : extent;
}

absl::StatusOr<ChunkRef> DataWriter::AddChunk(absl::string_view content) {
  // Users choose this content, so equality must rest on a cryptographic hash.
  ChunkRef chunk{{}, storage::Sha256Bytes(content)};
  const auto known = chunks_.find(chunk.digest);
  if (known != chunks_.end() && Share(known->second)) {
    chunk.extent = known->second;
    return chunk;
  }
  REPOTXN_RETURN_IF_ERROR(EnsureOpen(&chunk_bundle_));
  REPOTXN_ASSIGN_OR_RETURN(chunk.extent, chunk_bundle_->AppendFrame(content));
  return chunk;
}

absl::StatusOr<std::map<FileId, DataFileUse>> DataWriter::Publish() {
  REPOTXN_RETURN_IF_ERROR(Close(&chunk_bundle_));
  REPOTXN_RETURN_IF_ERROR(Close(&extent_bundle_));
  REPOTXN_RETURN_IF_ERROR(session_->Publish());
  return needed_;
}

bool StreamWriter::Fill(Level* level, absl::string_view* bytes) {
  const size_t filled = level->chunk.size();
  const size_t end = std::min(bytes->size(), kChunkBytesMax - filled);
  size_t taken = std::min(end, kChunkBytesMin - std::min(filled, kChunkBytesMin));
  const char* const data = bytes->data();
  const uint64_t* const gear = kGearTable.data();
  uint64_t hash = level->hash;
  bool is_boundary = false;
  while (taken < end && !is_boundary) {
    hash = (hash << 1) + gear[static_cast<uint8_t>(data[taken++])];
    is_boundary = hash >> (64 - kChunkBoundaryBits) == 0;
  }
  level->hash = hash;
  level->chunk.append(data, taken);
  bytes->remove_prefix(taken);
  return is_boundary || level->chunk.size() == kChunkBytesMax;
}

absl::Status StreamWriter::Append(absl::string_view bytes) {
  while (!bytes.empty()) {
    if (Fill(&content_, &bytes)) REPOTXN_RETURN_IF_ERROR(EndContentChunk());
  }
  return absl::OkStatus();
}

absl::Status StreamWriter::AppendRecord(absl::string_view bytes) {
  std::string length;
  wal::Append32(static_cast<uint32_t>(bytes.size()), &length);
  REPOTXN_RETURN_IF_ERROR(Append(length));
  return Append(bytes);
}

absl::Status StreamWriter::EndContentChunk() {
  if (content_.chunk.empty()) return absl::OkStatus();
  REPOTXN_ASSIGN_OR_RETURN(const ChunkRef chunk, data_->AddChunk(content_.chunk));
  content_ = {};
  const std::string encoded = EncodeChunkRef(chunk);
  for (absl::string_view bytes = encoded; !bytes.empty();) {
    if (Fill(&list_, &bytes)) REPOTXN_RETURN_IF_ERROR(EndListChunk());
  }
  return absl::OkStatus();
}

absl::Status StreamWriter::EndListChunk() {
  if (list_.chunk.empty()) return absl::OkStatus();
  REPOTXN_ASSIGN_OR_RETURN(result_.emplace_back(), data_->AddChunk(list_.chunk));
  list_ = {};
  return absl::OkStatus();
}

absl::StatusOr<std::vector<ChunkRef>> StreamWriter::Finish() {
  REPOTXN_RETURN_IF_ERROR(EndContentChunk());
  REPOTXN_RETURN_IF_ERROR(EndListChunk());
  return std::move(result_);
}

}  // namespace repotxn::txn::backup
