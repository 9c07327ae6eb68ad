#include "objects/repack/pack_filter.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "objects/format/big_endian.h"
#include "objects/format/checksum.h"
#include "objects/format/git_path.h"
#include "objects/format/pack_index.h"
#include "objects/write/large_pack.h"
#include "objects/write/pack_limits.h"
#include "objects/write/pack_walk.h"
#include "storage/base/check.h"
#include "storage/clock.h"
#include "storage/status_macros.h"

namespace repotxn::objects {
namespace {

// With fewer objects there is little to gain over Git.
constexpr int64_t kLargePackObjectsMin = 5000;

absl::Duration TimeUntil(absl::Duration deadline) {
  return std::max(deadline - storage::MonotonicNow(), absl::Milliseconds(1));
}

// Gives `first` and then `second`. Each is released at its end, and so is not asked again.
InputSource JoinSources(InputSource first, InputSource second) {
  return [first = std::move(first),
          second = std::move(second)](absl::Span<char> out) mutable -> absl::StatusOr<size_t> {
    for (; first; first = std::exchange(second, nullptr)) {
      REPOTXN_ASSIGN_OR_RETURN(const size_t got, first(out));
      if (got > 0) return got;
    }
    return size_t{0};
  };
}

// Tries IndexLargePack(). If the result has no name, `source` gives the whole pack again.
absl::StatusOr<PackIndexer::Result> IndexWithoutGit(storage::FileSystem& fs,
                                                    const storage::StorePath& snapshot,
                                                    InputSource& source, ObjectLookup& stored,
                                                    const LargePackLimits& limits) {
  PackIndexer::Result result;
  std::string header(kPackHeaderBytes, '\0');
  REPOTXN_ASSIGN_OR_RETURN(const size_t header_bytes, source(absl::MakeSpan(header)));
  header.resize(header_bytes);
  source = JoinSources(TextSource(header), header.empty() ? nullptr : std::move(source));
  result.sent_objects = PackHeaderCount(header).value_or(0);
  if (result.sent_objects < kLargePackObjectsMin) return result;

  const storage::StorePath path = snapshot / kPackDirectory / "tmp_pack_received";
  REPOTXN_ASSIGN_OR_RETURN(const auto file,
                           fs.OpenForWrite(path, storage::OpenMode::kCreateNew, 0444));
  REPOTXN_ASSIGN_OR_RETURN(const auto copy, fs.OpenForRead(path));
  absl::Status received;
  const auto receive = [&](absl::Span<char> out) -> absl::StatusOr<size_t> {
    const absl::StatusOr<size_t> got = source(out);
    received.Update(got.ok() ? file->Append({out.data(), *got}) : got.status());
    return received.ok() ? got : received;
  };
  const auto indexed = IndexLargePack(receive, *copy, stored.format(), &stored, limits);
  REPOTXN_RETURN_IF_ERROR(received);
  REPOTXN_ASSIGN_OR_RETURN(result.sent_bytes, file->Size());
  REPOTXN_RETURN_IF_ERROR(file->Close());
  if (!indexed) {
    REPOTXN_ASSIGN_OR_RETURN(InputSource again, FileSource(fs, path));
    source = JoinSources(std::move(again), std::move(source));
    REPOTXN_RETURN_IF_ERROR(fs.Remove(path));
    return result;
  }
  result.pack_name = indexed->name;
  // The snapshot may have this pack already, in read-only files that only a rename replaces.
  const auto name_as = [&](PathKind kind) {
    return fs.Rename(path, snapshot / PackFilePath(result.pack_name, kind));
  };
  REPOTXN_RETURN_IF_ERROR(name_as(PathKind::kPack));
  REPOTXN_RETURN_IF_ERROR(storage::WriteFile(fs, path, indexed->reverse_index, 0444));
  REPOTXN_RETURN_IF_ERROR(name_as(PathKind::kReverseIndex));
  REPOTXN_RETURN_IF_ERROR(storage::WriteFile(fs, path, indexed->index, 0444));
  REPOTXN_RETURN_IF_ERROR(name_as(PathKind::kPackIndex));
  return result;
}

// Removes an indexed pack, and returns it as it was sent. The bases that completed a thin pack are
// left out, because Git does not judge those.
absl::StatusOr<InputSource> TakeBackPack(storage::FileSystem& fs,
                                         const storage::StorePath& snapshot, ObjectFormat format,
                                         const PackIndexer::Result& pack) {
  REPOTXN_ASSIGN_OR_RETURN(
      const std::shared_ptr<storage::ReadableFile> file,
      fs.OpenForRead(snapshot / PackFilePath(pack.pack_name, PathKind::kPack)));
  for (const PathKind kind : kPackFiles)
    REPOTXN_RETURN_IF_ERROR(fs.Remove(snapshot / PackFilePath(pack.pack_name, kind)));
  std::string header(kPackHeaderBytes - sizeof(uint32_t), '\0');
  REPOTXN_RETURN_IF_ERROR(file->ReadAt(0, absl::MakeSpan(header)).status());
  AppendBigEndian32(static_cast<uint32_t>(pack.sent_objects), &header);
  const int64_t end = pack.sent_bytes - static_cast<int64_t>(ObjectIdBytes(format));
  const auto hash = std::make_shared<Checksum>(format);
  // `frame` gives the header, and later the trailer.
  return [file, end, hash, frame = TextSource(header),
          at = int64_t{0}](absl::Span<char> out) mutable -> absl::StatusOr<size_t> {
    if (at == end) return frame(out);
    out = out.subspan(0, static_cast<size_t>(end - at));
    REPOTXN_ASSIGN_OR_RETURN(const size_t got,
                             at < kPackHeaderBytes ? frame(out) : file->ReadAt(at, out));
    hash->Add({out.data(), got});
    at += static_cast<int64_t>(got);
    if (at < end) return got;
    REPOTXN_ASSIGN_OR_RETURN(std::string trailer, hash->Digest());
    frame = TextSource(std::move(trailer));
    return got;
  };
}

// Has Git check the links.
absl::StatusOr<std::string> IndexWithoutDuplicates(storage::FileSystem& fs,
                                                   const storage::StorePath& snapshot,
                                                   ObjectFormat format, InputSource source,
                                                   PackIndexer::Options options) {
  REPOTXN_ASSIGN_OR_RETURN(const std::string directory, fs.AbsolutePath(snapshot));
  options.checks_links = true;
  const auto first = PackIndexer(options).Index(directory, format, std::move(source));
  if (first.ok()) return first->pack_name;
  if (!IsDuplicateObjectError(first.status())) return first.status();

  // Git notices duplicates last, when it writes the index. By then it has checked the links and
  // completed the pack, which it leaves under a temporary name beside the unfinished index.
  const storage::StorePath packs = snapshot / kPackDirectory;
  REPOTXN_ASSIGN_OR_RETURN(const auto entries, fs.List(packs));
  InputSource received;
  for (const storage::DirectoryEntry& entry : entries) {
    if (ClassifyInPacks(entry.name).kind != PathKind::kTemporary) continue;
    if (entry.name.starts_with("tmp_pack_")) {
      REPOTXN_ASSIGN_OR_RETURN(received, FileSource(fs, packs / entry.name));
    }
    REPOTXN_RETURN_IF_ERROR(fs.Remove(packs / entry.name));
  }
  if (!received) return first.status();
  options.checks_links = false;
  options.input_bytes_max = 0;
  REPOTXN_ASSIGN_OR_RETURN(const PackIndexer::Result second,
                           PackIndexer(options).Index(directory, format, std::move(received)));
  return FilterPack(fs, snapshot, second.pack_name, {},
                    {.format = format,
                     .timeout = options.timeout,
                     .lock_fd = options.lock_fd,
                     .cancellation = options.cancellation,
                     .program = options.program});
}

}  // namespace

absl::StatusOr<std::string> FilterPack(storage::FileSystem& fs, const storage::StorePath& snapshot,
                                       const std::string& name,
                                       const absl::flat_hash_set<ObjectId>& dropped,
                                       const ObjectPackingOptions& options) {
  REPOTXN_ASSIGN_OR_RETURN(
      const auto index,
      PackIndex::Open(fs, snapshot / PackFilePath(name, PathKind::kPackIndex), options.format));
  REPOTXN_ASSIGN_OR_RETURN(std::vector<ObjectId> ids, index->Ids(0, index->count()));
  ids.erase(std::unique(ids.begin(), ids.end()), ids.end());
  std::erase_if(ids, [&dropped](const ObjectId& oid) { return dropped.contains(oid); });
  if (std::ssize(ids) == index->count()) return name;
  REPOTXN_ASSIGN_OR_RETURN(const PackedObjects packed, PackObjects(fs, snapshot, ids, options));
  REPOTXN_DCHECK(packed.pack_name != name);
  for (const PathKind kind : kPackFiles)
    REPOTXN_RETURN_IF_ERROR(fs.Remove(snapshot / PackFilePath(name, kind)));
  return packed.pack_name;
}

absl::StatusOr<std::string> IndexPushedPack(storage::FileSystem& fs,
                                            const storage::StorePath& snapshot, ObjectFormat format,
                                            InputSource source, PackIndexer::Options options,
                                            const std::shared_ptr<ObjectLookup>& stored) {
  const absl::Duration deadline = storage::MonotonicNow() + options.timeout;
  REPOTXN_ASSIGN_OR_RETURN(const std::string directory, fs.AbsolutePath(snapshot));
  const auto lookup = [&] {
    return ObjectLookup::WithQuarantine(stored, &fs, snapshot / "objects", {.format = format});
  };
  PackIndexer::Result indexed;
  if (!options.fsck && options.streamed_bytes_min == 0) {
    LargePackLimits limits{.deadline = deadline, .cancellation = options.cancellation};
    if (options.input_bytes_max > 0) limits.pack_bytes_max = options.input_bytes_max;
    REPOTXN_ASSIGN_OR_RETURN(indexed, IndexWithoutGit(fs, snapshot, source, *lookup(), limits));
  }
  if (indexed.pack_name.empty()) {
    // Git looks up every entry of every tree, on one thread at a time. With fsck it does so anyway.
    options.checks_links = options.fsck;
    options.timeout = TimeUntil(deadline);
    REPOTXN_ASSIGN_OR_RETURN(indexed,
                             PackIndexer(options).Index(directory, format, std::move(source)));
  }
  std::string name = indexed.pack_name;
  if (indexed.is_empty) return name;

  const auto open = [&] {
    return PackTable::Open(fs, snapshot / kPackDirectory, {name}, format, options.cancellation);
  };
  auto table = open();
  const auto shallow = ReadShallow(fs, snapshot, format);
  const PackProof proof = table.ok() && shallow.ok()
                              ? WalkPack(**table, options.fsck ? nullptr : stored.get(), *shallow)
                              : PackProof::kNothing;
  if (proof == PackProof::kLinksAndLimits) return name;
  if (proof == PackProof::kNothing && !options.fsck) {
    if (table.ok()) table->reset();
    options.timeout = TimeUntil(deadline);
    REPOTXN_ASSIGN_OR_RETURN(InputSource sent, TakeBackPack(fs, snapshot, format, indexed));
    REPOTXN_ASSIGN_OR_RETURN(
        name, IndexWithoutDuplicates(fs, snapshot, format, std::move(sent), options));
    table = open();
  }
  REPOTXN_RETURN_IF_ERROR(table.status());
  REPOTXN_RETURN_IF_ERROR(CheckPackLimits(**table, *lookup()));
  return name;
}

}  // namespace repotxn::objects
