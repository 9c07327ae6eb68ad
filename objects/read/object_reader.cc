#include "objects/read/object_reader.h"

#include <algorithm>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/types/span.h"
#include "objects/error_detail.h"
#include "objects/format/git_path.h"
#include "objects/format/raw_commit.h"
#include "objects/format/tree_search.h"
#include "objects/format/zlib_stream.h"
#include "storage/fs/bytes_file.h"
#include "storage/status_macros.h"

namespace repotxn::objects {
namespace {

// "commit 9223372036854775807\0" and room to spare.
constexpr size_t kLooseHeaderBytesMax = 32;
// Enough of a loose file to inflate its header: a block's code tables come before the first byte.
constexpr size_t kLoosePrefixBytes = 4096;
// Two varints.
constexpr int64_t kDeltaPrefixBytes = 20;

// Keeping every link would let one read push all else out of the cache.
bool IsCachedDepth(int depth) { return depth > 0 && depth % 16 == 0; }

absl::Status BadLoose() { return absl::DataLossError("loose object is damaged"); }

struct LooseHeader {
  ObjectInfo info;
  size_t bytes = 0;  // with the NUL
};

absl::StatusOr<LooseHeader> ParseLooseHeader(absl::string_view inflated) {
  const size_t end = inflated.substr(0, kLooseHeaderBytesMax).find('\0');
  if (end == absl::string_view::npos) return BadLoose();
  const absl::string_view text = inflated.substr(0, end);
  const size_t blank = text.find(' ');
  if (blank == absl::string_view::npos) return BadLoose();
  LooseHeader header;
  const auto type = ParseObjectType(text.substr(0, blank));
  if (!type.ok()) return BadLoose();
  header.info.type = *type;
  const absl::string_view digits = text.substr(blank + 1);
  // SimpleAtoi takes signs and blanks; Git does not write them.
  const bool is_number =
      !digits.empty() && std::all_of(digits.begin(), digits.end(), absl::ascii_isdigit);
  if (!is_number || !absl::SimpleAtoi(digits, &header.info.size)) return BadLoose();
  header.bytes = end + 1;
  return header;
}

absl::Status At(absl::Status status, const storage::StorePath& path) {
  return absl::IsDataLoss(status) ? WithDetail(std::move(status), "file", path.text()) : status;
}

}  // namespace

Pack::Pack(std::unique_ptr<PackIndex> index, std::unique_ptr<PackFile> file, storage::NameStamp names)
    : index_(std::move(index)), file_(std::move(file)), names_(names) {}

absl::StatusOr<std::shared_ptr<const Pack>> Pack::Open(storage::FileSystem& fs,
                                                       const storage::StorePath& directory,
                                                       absl::string_view name,
                                                       ObjectFormat format) {
  return OpenWithIndex(fs, directory, name, format, "");
}

absl::StatusOr<std::shared_ptr<const Pack>> Pack::OpenForPass(storage::FileSystem& fs, const storage::StorePath& directory,
                                                              absl::string_view name, ObjectFormat format) {
  REPOTXN_ASSIGN_OR_RETURN(auto index, PackIndex::OpenWhole(fs, directory / PackFileName(name, PathKind::kPackIndex), format));
  REPOTXN_ASSIGN_OR_RETURN(auto file, PackFile::Open(fs, directory / PackFileName(name, PathKind::kPack), format));
  return FromParts(std::move(index), std::move(file));
}

absl::StatusOr<std::shared_ptr<const Pack>> Pack::OpenWithIndex(storage::FileSystem& fs, const storage::StorePath& directory,
                                                                absl::string_view name, ObjectFormat format, std::string index) {
  REPOTXN_ASSIGN_OR_RETURN(const storage::StorePath idx,
                           directory.Child(PackFileName(name, PathKind::kPackIndex)));
  REPOTXN_ASSIGN_OR_RETURN(const storage::StorePath pack,
                           directory.Child(PackFileName(name, PathKind::kPack)));
  // Most who open a pack want a few objects, and must not wait for the whole index.
  constexpr int64_t kUnpagedIndexBytesMax = 64 << 10;
  const int64_t resident_bytes_max = index.empty() ? kUnpagedIndexBytesMax : PackIndex::kResidentBytesMax;
  std::unique_ptr<storage::ReadableFile> index_file;
  if (index.empty()) {
    REPOTXN_ASSIGN_OR_RETURN(index_file, fs.OpenForRead(idx));
  } else {
    index_file = std::make_unique<storage::BytesFile>(std::move(index));
  }
  REPOTXN_ASSIGN_OR_RETURN(auto parsed, PackIndex::FromFile(std::move(index_file), idx.text(), format, resident_bytes_max));
  REPOTXN_ASSIGN_OR_RETURN(auto file, PackFile::Open(fs, pack, format));
  REPOTXN_ASSIGN_OR_RETURN(auto opened, FromParts(std::move(parsed), std::move(file)));
  // After its names were noted: it had this one then.
  REPOTXN_RETURN_IF_ERROR(fs.Stat(pack).status());
  return opened;
}

absl::StatusOr<bool> Pack::HasItsNames() const {
  REPOTXN_ASSIGN_OR_RETURN(const storage::NameStamp names, file_->Names());
  return names == names_;
}

absl::StatusOr<std::shared_ptr<const Pack>> Pack::FromParts(std::unique_ptr<PackIndex> index,
                                                            std::unique_ptr<PackFile> file) {
  if (index->count() != file->count()) {
    return WithDetail(WithDetail(Damaged("pack and index disagree", file->name(), 8), "expected",
                                 absl::StrCat(index->count())),
                      "found", absl::StrCat(file->count()));
  }
  REPOTXN_ASSIGN_OR_RETURN(const storage::NameStamp names, file->Names());
  return std::shared_ptr<const Pack>(new Pack(std::move(index), std::move(file), names));
}

absl::StatusOr<int64_t> Pack::BaseOffset(const Link& link) const {
  if (link.header.kind == PackEntryKind::kOffsetDelta) return link.offset - link.header.distance;
  REPOTXN_ASSIGN_OR_RETURN(const std::optional<int64_t> base, index_->Find(link.header.base));
  // A finished pack holds the bases of all its deltas.
  if (!base) return Damaged("delta base is not in the pack", file_->name(), link.offset);
  return *base;
}

absl::StatusOr<Pack::Chain> Pack::ChainOf(int64_t offset, ObjectCache* cache, bool needs_content) const {
  std::vector<Link> links;
  for (int64_t at = offset; std::ssize(links) < kDeltaDepthMax;) {
    REPOTXN_ASSIGN_OR_RETURN(const PackEntryHeader header, file_->ReadHeader(at));
    links.push_back({at, header});
    if (!header.IsDelta()) return Chain{std::move(links), static_cast<ObjectType>(header.kind), 0, nullptr};
    REPOTXN_ASSIGN_OR_RETURN(at, BaseOffset(links.back()));
    if (cache == nullptr) continue;
    const std::optional<CachedObject> base = cache->Find({cache_scope_, at});
    if (!base || (needs_content && base->content == nullptr)) continue;
    if (base->depth + std::ssize(links) >= kDeltaDepthMax) break;
    return Chain{std::move(links), base->type, base->depth + 1, base->content};
  }
  return Damaged("delta chain is too deep or cyclic", file_->name(), offset);
}

absl::StatusOr<ObjectInfo> Pack::Info(int64_t offset) const { return InfoThrough(nullptr, offset); }

absl::StatusOr<ObjectInfo> Pack::InfoThrough(ObjectCache* cache, int64_t offset) const {
  // Most commits and tags are stored whole and need no chain.
  REPOTXN_ASSIGN_OR_RETURN(const PackEntryHeader wanted, file_->ReadHeader(offset));
  if (!wanted.IsDelta()) return ObjectInfo{static_cast<ObjectType>(wanted.kind), wanted.size};
  return InfoOfDelta(cache, offset, wanted);
}

absl::StatusOr<ObjectInfo> Pack::InfoOfDelta(ObjectCache* cache, int64_t offset, const PackEntryHeader& wanted) const {
  REPOTXN_ASSIGN_OR_RETURN(const Chain chain, ChainOf(offset, cache, false));
  int depth = chain.last_depth;
  // The first link was not looked for, and may be in the cache with its content.
  for (auto link = chain.links.rbegin(); cache != nullptr && link->offset != offset; ++link, ++depth) {
    if (IsCachedDepth(depth)) cache->Keep({cache_scope_, link->offset}, {.type = chain.type, .depth = depth});
  }
  REPOTXN_ASSIGN_OR_RETURN(const std::string prefix, file_->Inflate(offset, wanted, kDeltaPrefixBytes));
  const auto size = DeltaResultSize(prefix);
  if (!size.ok()) return Damaged(size.status().message(), file_->name(), offset);
  return ObjectInfo{chain.type, *size};
}

absl::StatusOr<ObjectInfo> Pack::InfoAndKeep(ObjectCache& cache, int64_t offset) const {
  const std::optional<CachedObject> kept = cache.Find({cache_scope_, offset});
  if (kept && kept->size >= 0) return ObjectInfo{kept->type, kept->size};
  REPOTXN_ASSIGN_OR_RETURN(const PackEntryHeader header, file_->ReadHeader(offset));
  // An entry has to know its depth, which only the whole chain tells.
  if (header.IsDelta()) return InfoOfDelta(&cache, offset, header);
  const ObjectInfo info{static_cast<ObjectType>(header.kind), header.size};
  if (info.type == ObjectType::kCommit) cache.Keep({cache_scope_, offset}, {.type = info.type, .size = info.size});
  return info;
}

absl::StatusOr<ObjectContent> Pack::Read(int64_t offset, int64_t bytes_max) const {
  return ReadThrough(nullptr, offset, bytes_max, nullptr);
}

absl::StatusOr<ObjectContent> Pack::ReadThrough(ObjectCache* cache, int64_t offset, int64_t bytes_max, std::string* stream) const {
  if (stream != nullptr) stream->clear();
  REPOTXN_ASSIGN_OR_RETURN(const Chain chain, ChainOf(offset, cache, true));
  return Resolve(chain, cache, bytes_max, stream);
}

absl::StatusOr<ObjectContent> Pack::ReadAndKeep(ObjectCache& cache, int64_t offset, int64_t bytes_max) const {
  REPOTXN_ASSIGN_OR_RETURN(const Chain chain, ChainOf(offset, &cache, true));
  REPOTXN_ASSIGN_OR_RETURN(ObjectContent object, Resolve(chain, &cache, bytes_max, nullptr));
  Keep(cache, offset, object, chain.last_depth + static_cast<int>(chain.links.size()) - 1);
  return object;
}

std::optional<CachedObject> Pack::FindKept(ObjectCache& cache, int64_t offset) const {
  std::optional<CachedObject> kept = cache.Find({cache_scope_, offset});
  if (kept && kept->content == nullptr) kept.reset();
  return kept;
}

void Pack::Keep(ObjectCache& cache, int64_t offset, const ObjectContent& object, int depth) const {
  if (!cache.MayKeep(object.content.size())) return;
  CachedObject kept{.type = object.type, .content = ShareBytes(object.content), .depth = depth};
  if (object.type == ObjectType::kTree) kept.entries = IndexTree(object.content, index_->format());
  cache.Keep({cache_scope_, offset}, std::move(kept));
}

absl::StatusOr<ObjectContent> Pack::Resolve(const Chain& chain, ObjectCache* cache, int64_t bytes_max, std::string* stream) const {
  if (chain.links.front().header.IsDelta()) stream = nullptr;
  for (const Link& link : chain.links) {
    if (link.header.size > bytes_max) {
      return absl::OutOfRangeError("object exceeds the size limit");
    }
  }
  ObjectContent object{chain.type, ""};
  int depth = chain.last_depth;
  for (auto link = chain.links.rbegin(); link != chain.links.rend(); ++link, ++depth) {
    REPOTXN_ASSIGN_OR_RETURN(std::string piece, cache != nullptr && stream == nullptr
                                                    ? file_->InflateNear(link->offset, link->header)
                                                    : file_->InflateAll(link->offset, link->header, stream));
    if (!link->header.IsDelta()) {
      object.content = std::move(piece);
      continue;
    }
    auto result = ApplyDelta(link == chain.links.rbegin() ? *chain.base : object.content, piece, bytes_max);
    if (absl::IsDataLoss(result.status())) {
      return Damaged(result.status().message(), file_->name(), link->offset);
    }
    if (!result.ok()) return result.status();
    object.content = *std::move(result);
    if (cache != nullptr && IsCachedDepth(depth)) Keep(*cache, link->offset, object, depth);
  }
  return object;
}

std::string LooseObjectName(const ObjectId& oid) {
  const std::string hex = oid.ToHex();
  return absl::StrCat(hex.substr(0, 2), "/", hex.substr(2));
}

absl::StatusOr<ObjectInfo> ParseLooseInfo(absl::string_view file_prefix) {
  ZlibStream stream;
  std::string head;
  size_t used = 0;
  // What follows the header may be cut off or damaged: only the header is asked for.
  const absl::Status fed = stream.Feed(file_prefix, kLooseHeaderBytesMax, &head, &used);
  if (!fed.ok() && !absl::IsDataLoss(fed)) return fed;
  REPOTXN_ASSIGN_OR_RETURN(const LooseHeader header, ParseLooseHeader(head));
  return header.info;
}

absl::StatusOr<ObjectContent> ParseLooseObject(absl::string_view file, int64_t bytes_max) {
  REPOTXN_ASSIGN_OR_RETURN(const ObjectInfo info, ParseLooseInfo(file));
  if (info.size > bytes_max) return absl::OutOfRangeError("object exceeds the size limit");
  ZlibStream stream;
  std::string inflated;
  size_t used = 0;
  const size_t most = static_cast<size_t>(info.size) + kLooseHeaderBytesMax;
  REPOTXN_RETURN_IF_ERROR(stream.Feed(file, most, &inflated, &used));
  if (!stream.is_finished() || used != file.size()) return BadLoose();
  REPOTXN_ASSIGN_OR_RETURN(const LooseHeader header, ParseLooseHeader(inflated));
  if (inflated.size() - header.bytes != static_cast<size_t>(info.size)) return BadLoose();
  return ObjectContent{info.type, inflated.substr(header.bytes)};
}

absl::StatusOr<ObjectInfo> LooseObjectInfo(storage::FileSystem& fs,
                                           const storage::StorePath& path) {
  REPOTXN_ASSIGN_OR_RETURN(const auto file, fs.OpenForRead(path));
  std::string prefix(kLoosePrefixBytes, '\0');
  REPOTXN_ASSIGN_OR_RETURN(const size_t got,
                           file->ReadAt(0, absl::MakeSpan(&prefix[0], prefix.size())));
  prefix.resize(got);
  auto info = ParseLooseInfo(prefix);
  return info.ok() ? info : At(info.status(), path);
}

absl::StatusOr<ObjectContent> ReadLooseObject(storage::FileSystem& fs,
                                              const storage::StorePath& path, int64_t bytes_max) {
  // Stored, not deflated, content is a little longer than itself.
  const int64_t file_bytes_max = bytes_max + bytes_max / 1000 + 4096;
  REPOTXN_ASSIGN_OR_RETURN(const std::string bytes, storage::ReadFile(fs, path, file_bytes_max));
  auto object = ParseLooseObject(bytes, bytes_max);
  return object.ok() ? std::move(object) : At(object.status(), path);
}

absl::StatusOr<TagTarget> ParseTagTarget(absl::string_view content, ObjectFormat format) {
  const absl::Status bad = absl::DataLossError("tag is malformed");
  const size_t hex_digits = 2 * ObjectIdBytes(format);
  constexpr absl::string_view kObject = "object ";
  constexpr absl::string_view kType = "\ntype ";
  if (!absl::StartsWith(content, kObject)) return bad;
  content.remove_prefix(kObject.size());
  if (content.size() < hex_digits) return bad;
  TagTarget target;
  const auto oid = ObjectId::FromHex(content.substr(0, hex_digits), format);
  if (!oid.ok()) return bad;
  target.oid = *oid;
  content.remove_prefix(hex_digits);
  if (!absl::StartsWith(content, kType)) return bad;
  content.remove_prefix(kType.size());
  const auto type = ParseObjectType(content.substr(0, content.find('\n')));
  if (!type.ok()) return bad;
  target.type = *type;
  return target;
}

absl::StatusOr<std::vector<ObjectId>> ParseCommitParents(absl::string_view content,
                                                         ObjectFormat format) {
  std::vector<ObjectId> parents;
  RawCommit commit;
  REPOTXN_RETURN_IF_ERROR(ParseRawCommit(
      content, format, &commit, [&](const ObjectId& parent) { parents.push_back(parent); }));
  return parents;
}

}  // namespace repotxn::objects
