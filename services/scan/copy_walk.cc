#include "services/scan/copy_walk.h"

#include <algorithm>
#include <utility>

#include "absl/strings/match.h"
#include "services/scan/scrub_records.h"
#include "storage/base/errno_status.h"
#include "storage/fs/tree_walk.h"
#include "storage/status_macros.h"
#include "txn/apply/file_checksums.h"
#include "txn/format/catalogue.h"

namespace repotxn::txn {
namespace {

bool IsRowOfThisNode(absl::string_view key) {
  for (const absl::string_view prefix :
       {kFileChecksumPrefix, kScrubRowPrefix, kLargeFilesPrefix, kSharedPrefix, kLocalBackupPrefix,
        kOwedPathPrefix, kProbationKey, kLostConsumersPrefix}) {
    if (absl::StartsWith(key, prefix)) return true;
  }
  return key == kPositionsKey || key == kHousekeepingPausedKey;
}

}  // namespace

absl::Status VisitCopiedRows(
    storage::MetadataStore& metadata, absl::string_view prefix,
    absl::FunctionRef<absl::Status(absl::string_view key, absl::string_view value)> visit) {
  return metadata.VisitPrefix(prefix, [&](absl::string_view key, absl::string_view value) {
    return IsRowOfThisNode(key) ? absl::OkStatus() : visit(key, value);
  });
}

absl::Status VisitCopiedItems(
    CopyView& view, const storage::StorePath& directory,
    absl::FunctionRef<bool(const storage::StorePath& path)> skips,
    absl::FunctionRef<absl::Status(const CopiedItem& item, absl::Time modified)> visit) {
  storage::TreeWalk walk(
      [&view](const storage::StorePath& path) { return view.List(path); }, directory,
      {.vanished = storage::Vanished::kMissingOrReplaced, .skips_long_paths = true});
  while (walk.Next()) {
    walk.Prune();  // The kind may have changed since the listing, so Stat() decides.
    if (skips(walk.path())) continue;
    const auto info = view.Stat(walk.path());
    if (storage::HasVanished(info.status())) continue;
    REPOTXN_RETURN_IF_ERROR(info.status());
    if (info->kind == storage::FileKind::kOther) continue;
    CopiedItem item{info->kind, info->mode, info->size, walk.path(), ""};
    if (item.kind == storage::FileKind::kSymlink) {
      auto target = view.ReadLink(item.path);
      if (storage::HasVanished(target.status())) continue;
      REPOTXN_ASSIGN_OR_RETURN(item.target, std::move(target));
      item.mode = 0;
      item.size = 0;
    }
    REPOTXN_RETURN_IF_ERROR(visit(item, info->modified));
    if (item.kind == storage::FileKind::kDirectory) walk.DescendInto(item.path);
  }
  return walk.status();
}

bool IsVisitedBefore(const storage::StorePath& a, const storage::StorePath& b) {
  const auto rank = [](char c) { return c == '/' ? 0 : static_cast<unsigned char>(c); };
  return std::lexicographical_compare(a.text().begin(), a.text().end(), b.text().begin(),
                                      b.text().end(),
                                      [&](char x, char y) { return rank(x) < rank(y); });
}

}  // namespace repotxn::txn
