#include "objects/read/file_check.h"

#include <limits>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "objects/error_detail.h"
#include "objects/format/checksum.h"
#include "objects/format/derived_path.h"
#include "objects/format/git_path.h"
#include "objects/format/pack_index.h"
#include "objects/format/trailing_checksum.h"
#include "objects/format/zlib_stream.h"
#include "objects/read/pack_set.h"
#include "storage/base/errno_status.h"
#include "storage/status_macros.h"

namespace repotxn::objects {
namespace {

// Deflate expands at most 1,032 times, so one piece inflates to about 4 MiB at most.
constexpr size_t kDeflatedPieceBytes = 4096;

class PacedFile final : public storage::ReadableFile {
 public:
  PacedFile(const storage::ReadableFile& file, const ReadPacer& pacer)
      : file_(file), pacer_(pacer) {}

  absl::StatusOr<size_t> ReadAt(int64_t offset, absl::Span<char> out) const override {
    REPOTXN_ASSIGN_OR_RETURN(const size_t read, file_.ReadAt(offset, out));
    if (pacer_) REPOTXN_RETURN_IF_ERROR(pacer_(static_cast<int64_t>(read)));
    return read;
  }
  absl::StatusOr<int64_t> Size() const override { return file_.Size(); }
  absl::StatusOr<storage::NameStamp> Names() const override { return file_.Names(); }

 private:
  const storage::ReadableFile& file_;
  const ReadPacer& pacer_;
};

absl::Status VerifyLooseFile(const storage::ReadableFile& file, absl::string_view name,
                             const ObjectId& oid) {
  ZlibStream stream;
  Checksum hash(oid.format());
  std::string piece(kDeflatedPieceBytes, '\0');
  int64_t offset = 0;
  while (!stream.is_finished()) {
    REPOTXN_ASSIGN_OR_RETURN(const size_t read, file.ReadAt(offset, absl::MakeSpan(piece)));
    std::string inflated;
    size_t used = 0;
    REPOTXN_RETURN_IF_ERROR(
        stream.Feed({piece.data(), read}, std::numeric_limits<size_t>::max(), &inflated, &used));
    if (used == 0 && !stream.is_finished()) return Damaged("object is truncated", name, offset);
    hash.Add(inflated);
    offset += static_cast<int64_t>(used);
  }
  REPOTXN_ASSIGN_OR_RETURN(const int64_t size, file.Size());
  if (offset != size) return Damaged("object has trailing bytes", name, offset);
  REPOTXN_ASSIGN_OR_RETURN(const std::string digest, hash.Digest());
  return digest == oid.bytes() ? absl::OkStatus()
                               : Damaged("object does not match its id", name, 0);
}

absl::Status VerifyGraphChain(storage::FileSystem& fs, const storage::StorePath& path) {
  const auto text = storage::ReadFile(fs, path, kCommitGraphChainBytesMax);
  if (!text.ok() && !absl::IsOutOfRange(text.status())) return text.status();
  if (text.ok() && ParseCommitGraphChain(*text)) return absl::OkStatus();
  return Damaged("commit-graph chain is malformed", path.text(), 0);
}

absl::Status VerifyPackIfHolding(storage::FileSystem& fs, const storage::StorePath& directory,
                                 const std::string& pack, absl::Span<const ObjectId> ids,
                                 const ReadPacer& pacer) {
  REPOTXN_ASSIGN_OR_RETURN(const auto index,
                           PackIndex::Open(fs, directory / PackFileName(pack, PathKind::kPackIndex),
                                           ids.front().format()));
  if (!index->HasAnyOf(ids).value_or(true)) return absl::OkStatus();
  REPOTXN_RETURN_IF_ERROR(VerifyPackFile(fs, directory, pack, PathKind::kPackIndex, pacer));
  return VerifyPackFile(fs, directory, pack, PathKind::kPack, pacer);
}

}  // namespace

std::string PackOfFile(absl::string_view name) {
  const GitPath file = ClassifyPath(name);
  const bool is_ours = IsPackContent(file.kind) && absl::StartsWith(file.pack, "pack-");
  return is_ours ? std::string(file.pack) : "";
}

std::optional<ObjectId> LooseObjectOfFile(absl::string_view name) {
  if (ClassifyPath(name).kind != PathKind::kLooseObject) return std::nullopt;
  name = absl::StripPrefix(name, "objects/");
  return ObjectId::FromHex(absl::StrCat(name.substr(0, 2), name.substr(3))).value();
}

bool IsObjectFile(absl::string_view name) {
  return !PackOfFile(name).empty() || LooseObjectOfFile(name) || DerivedKindOf(name);
}

absl::Status VerifyObjectFile(storage::FileSystem& fs, const storage::StorePath& path,
                              absl::string_view name, const ReadPacer& pacer) {
  if (name == kCommitGraphChain) return VerifyGraphChain(fs, path);
  REPOTXN_ASSIGN_OR_RETURN(const auto opened, fs.OpenForRead(path));
  const PacedFile file(*opened, pacer);
  if (const auto oid = LooseObjectOfFile(name)) return VerifyLooseFile(file, path.text(), *oid);

  // Most names contain a hash, whose length gives the format. Otherwise either may apply.
  const absl::string_view stem = name.substr(0, name.rfind('.'));
  const auto hash = ObjectId::FromHex(stem.substr(stem.rfind('-') + 1));
  absl::Status status =
      VerifyTrailingChecksum(file, path.text(), hash.ok() ? hash->format() : ObjectFormat::kSha1)
          .status();
  if (hash.ok() || !absl::IsDataLoss(status)) return status;
  return VerifyTrailingChecksum(file, path.text(), ObjectFormat::kSha256).status();
}

absl::Status VerifyPackFile(storage::FileSystem& fs, const storage::StorePath& directory,
                            absl::string_view pack, absl::string_view suffix,
                            const ReadPacer& pacer) {
  const std::string file = absl::StrCat(pack, suffix);
  return VerifyObjectFile(fs, directory / file, absl::StrCat("objects/pack/", file), pacer);
}

absl::Status VerifyFilesHolding(storage::FileSystem& fs, const storage::StorePath& objects,
                                absl::Span<const ObjectId> ids, const ReadPacer& pacer) {
  if (ids.empty()) return absl::OkStatus();
  REPOTXN_ASSIGN_OR_RETURN(const SharedPackSet set, ListPackSet(fs, objects));
  for (const std::string& pack : set->Names()) {
    REPOTXN_RETURN_IF_ERROR(
        storage::UnlessNotFound(VerifyPackIfHolding(fs, objects / "pack", pack, ids, pacer)));
  }
  for (const ObjectId& oid : ids) {
    const std::string file = oid.ToHex().insert(2, "/");
    REPOTXN_RETURN_IF_ERROR(
        storage::UnlessNotFound(VerifyObjectFile(fs, objects / file, "objects/" + file, pacer)));
  }
  return absl::OkStatus();
}

}  // namespace repotxn::objects
