#include "txn/apply/private_files.h"

#include <algorithm>
#include <string>

#include "absl/algorithm/container.h"
#include "refs/packed_refs.h"
#include "refs/reftable/stack.h"
#include "storage/fs/tree_walk.h"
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

absl::Status BreakLinksExcept(storage::FileSystem& fs, const storage::StorePath& snapshot,
                              absl::Span<const absl::string_view> kept) {
  REPOTXN_ASSIGN_OR_RETURN(const auto entries, fs.List(snapshot));
  for (const storage::DirectoryEntry& entry : entries) {
    if (absl::c_linear_search(kept, entry.name)) continue;
    REPOTXN_ASSIGN_OR_RETURN(const storage::StorePath path, snapshot.Child(entry.name));
    REPOTXN_RETURN_IF_ERROR(CopyTree(fs, path, path));
  }
  return absl::OkStatus();
}

}  // namespace

absl::Status CopyTree(storage::FileSystem& fs, const storage::StorePath& from,
                      const storage::StorePath& to) {
  storage::TreeWalk walk(fs, from, {.visits_root = true});
  while (walk.Next()) {
    REPOTXN_ASSIGN_OR_RETURN(const storage::StorePath target, walk.PathBelow(to));
    const auto info = fs.Stat(walk.path());
    if (!absl::IsNotFound(info.status())) REPOTXN_RETURN_IF_ERROR(info.status());
    const storage::FileKind kind = info.ok() ? info->kind : storage::FileKind::kOther;
    if (kind == storage::FileKind::kRegular)
      REPOTXN_RETURN_IF_ERROR(CopyToNewInode(fs, walk.path(), *info, target));
    if (kind != storage::FileKind::kDirectory) {
      walk.Prune();
    } else if (from != to) {
      REPOTXN_RETURN_IF_ERROR(storage::MakeDirectories(fs, target));
    }
  }
  return walk.status();
}

absl::Status BreakHardLinks(storage::FileSystem& fs, const storage::StorePath& snapshot) {
  return BreakLinksExcept(fs, snapshot, {"objects"});
}

absl::Status BreakHardLinksForGit(storage::FileSystem& fs, const storage::StorePath& snapshot,
                                  RefFormat format) {
  if (format == RefFormat::kFiles)
    return BreakLinksExcept(fs, snapshot, {"objects", refs::kPackedRefsPath});
  const storage::StorePath list = snapshot / refs::reftable::kListPath;
  REPOTXN_RETURN_IF_ERROR(CopyTree(fs, list, list));
  return BreakLinksExcept(fs, snapshot, {"objects", refs::reftable::kDirectory});
}

}  // namespace repotxn::txn
