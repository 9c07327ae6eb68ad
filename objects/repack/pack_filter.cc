#include "objects/repack/pack_filter.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "objects/format/checksum.h"
#include "objects/format/git_path.h"
#include "objects/format/pack_index.h"
#include "objects/write/pack_limits.h"
#include "objects/write/pack_walk.h"
#include "storage/base/big_endian.h"
#include "storage/base/check.h"
#include "storage/clock.h"
#include "storage/status_macros.h"

namespace repotxn::objects {
namespace {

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
                     .cancellation = options.cancellation});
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
  // Git looks up every entry of every tree, on one thread at a time. With fsck it does so anyway.
  options.checks_links = options.fsck;
  REPOTXN_ASSIGN_OR_RETURN(const PackIndexer::Result indexed,
                           PackIndexer(options).Index(directory, format, std::move(source)));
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
    options.timeout = std::max(deadline - storage::MonotonicNow(), absl::Milliseconds(1));
    REPOTXN_ASSIGN_OR_RETURN(InputSource sent, TakeBackPack(fs, snapshot, format, indexed));
    REPOTXN_ASSIGN_OR_RETURN(
        name, IndexWithoutDuplicates(fs, snapshot, format, std::move(sent), options));
    table = open();
  }
  REPOTXN_RETURN_IF_ERROR(table.status());
  const auto lookup =
      ObjectLookup::WithQuarantine(stored, &fs, snapshot / "objects", {.format = format});
  REPOTXN_RETURN_IF_ERROR(CheckPackLimits(**table, *lookup));
  return name;
}

}  // namespace repotxn::objects
