#include "objects/write/quarantine.h"

#include "objects/read/alternates.h"
#include "objects/write/repository_skeleton.h"
#include "storage/status_macros.h"

namespace repotxn::objects {
namespace {

using storage::StorePath;

// `shallow` of a repository is a list of commits; this is some 800,000 of them.
constexpr int64_t kShallowCopyBytesMax = 32 << 20;

absl::Status WriteShallow(storage::FileSystem& fs, const StorePath& directory,
                          const ObjectSnapshotOptions& options) {
  if (options.shallow) {
    if (options.shallow->empty()) return absl::OkStatus();
    return storage::WriteFile(fs, directory / "shallow", *options.shallow);
  }
  if (!options.live_repository) return absl::OkStatus();
  const auto text = storage::ReadFile(fs, *options.live_repository / "shallow", kShallowCopyBytesMax);
  if (absl::IsNotFound(text.status())) return absl::OkStatus();
  if (!text.ok()) return text.status();
  return storage::WriteFile(fs, directory / "shallow", *text);
}

}  // namespace

absl::Status MakeObjectSnapshot(storage::FileSystem& fs, const StorePath& directory,
                                const ObjectSnapshotOptions& options) {
  if (options.has_packs) {
    REPOTXN_RETURN_IF_ERROR(FillUpSkeleton(fs, directory, options.format));
  } else {
    REPOTXN_RETURN_IF_ERROR(WriteSkeleton(fs, directory, options.format));
  }
  REPOTXN_RETURN_IF_ERROR(WriteShallow(fs, directory, options));
  if (!options.live_repository) return absl::OkStatus();
  return BorrowFrom(fs, directory, {*options.live_repository / "objects"});
}

absl::Status BorrowFrom(storage::FileSystem& fs, const StorePath& directory, const std::vector<StorePath>& borrowed) {
  std::string lines;
  for (const StorePath& objects : borrowed) {
    REPOTXN_ASSIGN_OR_RETURN(const std::string absolute, fs.AbsolutePath(objects));
    lines += AbsoluteAlternateLine(absolute);
  }
  return storage::WriteFile(fs, directory / "objects/info/alternates", lines);
}

}  // namespace repotxn::objects
