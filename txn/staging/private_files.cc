#include "txn/staging/private_files.h"

#include <algorithm>
#include <string>

#include "storage/status_macros.h"

namespace repotxn::txn {
namespace {

constexpr int64_t kCopyBufferBytes = 1 << 20;
// A copy is dated back by more than any timestamp granularity, so that a capture notices a write
// that keeps the size and follows at once.
constexpr absl::Duration kCopyBackdating = absl::Seconds(2);

// `from` and `to` may be the same path.
absl::Status CopyToNewInode(storage::FileSystem& fs, const storage::StorePath& from,
                            const storage::FileInfo& info, const storage::StorePath& to) {
  const auto source = fs.OpenForRead(from);
  if (absl::Status removed = fs.Remove(to); !absl::IsNotFound(removed))
    REPOTXN_RETURN_IF_ERROR(removed);
  // A child runs as the same user, so it could not read the file either.
  if (absl::IsPermissionDenied(source.status()) && (info.mode & 0400) == 0) return absl::OkStatus();
  REPOTXN_RETURN_IF_ERROR(source.status());
  REPOTXN_ASSIGN_OR_RETURN(const auto target,
                           fs.OpenForWrite(to, storage::OpenMode::kCreateNew, info.mode));
  std::string buffer(static_cast<size_t>(std::min(info.size, kCopyBufferBytes)), '\0');
  for (int64_t offset = 0; offset < info.size;) {
    REPOTXN_ASSIGN_OR_RETURN(const size_t size, (*source)->ReadAt(offset, absl::MakeSpan(buffer)));
    if (size == 0) return absl::DataLossError("file shrank while it was copied: " + from.text());
    REPOTXN_RETURN_IF_ERROR(target->Append(absl::string_view(buffer.data(), size)));
    offset += static_cast<int64_t>(size);
  }
  REPOTXN_RETURN_IF_ERROR(target->Close());
  return fs.SetModified(to, info.modified - kCopyBackdating);
}

}  // namespace

absl::Status CopyTree(storage::FileSystem& fs, const storage::StorePath& from,
                      const storage::StorePath& to) {
  const auto info = fs.Stat(from);
  if (absl::IsNotFound(info.status())) return absl::OkStatus();
  REPOTXN_RETURN_IF_ERROR(info.status());
  if (info->kind == storage::FileKind::kRegular) return CopyToNewInode(fs, from, *info, to);
  if (info->kind != storage::FileKind::kDirectory) return absl::OkStatus();
  if (from != to) REPOTXN_RETURN_IF_ERROR(storage::MakeDirectories(fs, to));
  REPOTXN_ASSIGN_OR_RETURN(const auto entries, fs.List(from));
  for (const storage::DirectoryEntry& entry : entries) {
    REPOTXN_ASSIGN_OR_RETURN(const storage::StorePath source, from.Child(entry.name));
    REPOTXN_ASSIGN_OR_RETURN(const storage::StorePath target, to.Child(entry.name));
    REPOTXN_RETURN_IF_ERROR(CopyTree(fs, source, target));
  }
  return absl::OkStatus();
}

absl::Status BreakHardLinks(storage::FileSystem& fs, const storage::StorePath& snapshot) {
  REPOTXN_ASSIGN_OR_RETURN(const auto entries, fs.List(snapshot));
  for (const storage::DirectoryEntry& entry : entries) {
    if (entry.name == "objects") continue;
    REPOTXN_ASSIGN_OR_RETURN(const storage::StorePath path, snapshot.Child(entry.name));
    REPOTXN_RETURN_IF_ERROR(CopyTree(fs, path, path));
  }
  return absl::OkStatus();
}

}  // namespace repotxn::txn
