#include "objects/write/repository_skeleton.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "storage/status_macros.h"

namespace repotxn::objects {
namespace {

SkeletonEntry Directory(absl::string_view path) {
  return {std::string(path.data(), path.size()), true, ""};
}

SkeletonEntry File(absl::string_view path, std::string content) {
  return {std::string(path.data(), path.size()), false, std::move(content)};
}

}  // namespace

std::string SkeletonConfig(ObjectFormat format) {
  // Format version 1 exists for extensions; without one, version 0 is what every Git reads.
  if (format == ObjectFormat::kSha1) {
    return "[core]\n\trepositoryformatversion = 0\n\tfilemode = true\n\tbare = true\n";
  }
  return "[core]\n\trepositoryformatversion = 1\n\tfilemode = true\n\tbare = true\n"
         "[extensions]\n\tobjectformat = sha256\n";
}

std::vector<SkeletonEntry> RepositorySkeleton(ObjectFormat format,
                                              absl::string_view default_branch) {
  return {
      File("HEAD", absl::StrCat("ref: ", default_branch, "\n")),
      File("config", SkeletonConfig(format)),
      Directory("objects"),
      Directory("objects/info"),
      Directory("objects/pack"),
      Directory("refs"),
      Directory("refs/heads"),
      Directory("refs/tags"),
  };
}

absl::Status FillUpSkeleton(storage::FileSystem& fs, const storage::StorePath& directory, ObjectFormat format) {
  for (const SkeletonEntry& entry : RepositorySkeleton(format)) {
    const storage::StorePath path = directory / entry.path;
    if (entry.is_directory) {
      REPOTXN_RETURN_IF_ERROR(storage::MakeDirectories(fs, path));
    } else {
      REPOTXN_RETURN_IF_ERROR(storage::WriteFile(fs, path, entry.content));
    }
  }
  return absl::OkStatus();
}

absl::Status WriteSkeleton(storage::FileSystem& fs, const storage::StorePath& directory,
                           ObjectFormat format, absl::string_view default_branch) {
  REPOTXN_RETURN_IF_ERROR(fs.MakeDirectory(directory));
  for (const SkeletonEntry& entry : RepositorySkeleton(format, default_branch)) {
    const storage::StorePath path = directory / entry.path;
    if (entry.is_directory) {
      REPOTXN_RETURN_IF_ERROR(fs.MakeDirectory(path));
    } else {
      REPOTXN_RETURN_IF_ERROR(storage::WriteFile(fs, path, entry.content));
    }
  }
  return absl::OkStatus();
}

}  // namespace repotxn::objects
