#include "services/intake/incremental_pack.h"

#include <memory>
#include <string>
#include <utility>

#include "absl/strings/str_split.h"
#include "objects/child/id_file.h"
#include "objects/read/alternates.h"
#include "objects/write/quarantine.h"
#include "services/intake/scratch_directory.h"
#include "services/intake/streamed_pack.h"
#include "storage/fs/tree_walk.h"
#include "storage/posix_file_system.h"
#include "storage/status_macros.h"

namespace repotxn::txn {
namespace {

// Those of `ids` that the repository of `command` has.
absl::StatusOr<std::vector<ObjectId>> KeepExisting(objects::GitCommand command,
                                                   const std::vector<ObjectId>& ids) {
  command.arguments = {"cat-file", "--batch-check=%(objectname)", "--buffer"};
  REPOTXN_ASSIGN_OR_RETURN(
      const objects::GitResult result,
      objects::RunGit(command, objects::TextSource(objects::RevisionLines(ids)),
                      {.output_bytes_max = 64 << 20}));
  std::vector<ObjectId> existing;
  for (const absl::string_view line : absl::StrSplit(result.output, '\n')) {
    if (const auto oid = ObjectId::FromHex(line); oid.ok()) existing.push_back(*oid);
  }
  return existing;
}

}  // namespace

absl::StatusOr<ByteSource> OpenIncrementalPack(storage::FileSystem& host,
                                               const storage::StorePath& source,
                                               const std::vector<storage::StorePath>& directories,
                                               ObjectFormat format, const ImportNeeds& needs,
                                               const DirectoryImportOptions& options) {
  if (options.scratch_directory.empty())
    return absl::NotFoundError("there is no scratch directory");
  std::string alternates;
  for (const storage::StorePath& directory : directories) {
    REPOTXN_ASSIGN_OR_RETURN(const std::string path, host.AbsolutePath(directory));
    alternates += objects::AbsoluteAlternateLine(path);
  }
  REPOTXN_ASSIGN_OR_RETURN(const std::string shallow,
                           storage::ReadOrEmpty(host, source / "shallow"));
  REPOTXN_ASSIGN_OR_RETURN(const std::shared_ptr<ScratchDirectory> scratch,
                           ScratchDirectory::Create(options.scratch_directory));
  REPOTXN_RETURN_IF_ERROR(storage::MakeRootDirectory(scratch->path()));
  REPOTXN_ASSIGN_OR_RETURN(const auto fs, storage::OpenPosixFileSystem(scratch->path()));
  const auto work = storage::StorePath::Literal("work");
  REPOTXN_RETURN_IF_ERROR(
      objects::MakeObjectSnapshot(*fs, work, {.format = format, .shallow = shallow}));
  REPOTXN_RETURN_IF_ERROR(storage::WriteFile(*fs, work / "objects/info/alternates", alternates));

  objects::GitCommand command;
  REPOTXN_ASSIGN_OR_RETURN(command.repository, fs->AbsolutePath(work));
  command.is_check = true;
  command.cancellation = options.cancellation;
  REPOTXN_ASSIGN_OR_RETURN(const std::vector<ObjectId> common, KeepExisting(command, needs.known));
  if (common.empty() && !needs.known.empty())
    return absl::NotFoundError("the source has none of the store's latest commits");
  command.arguments = {"--revs", "--thin", "--no-use-bitmap-index"};
  REPOTXN_ASSIGN_OR_RETURN(ByteSource pack,
                           OpenStreamedPack(command, objects::RevisionLines(needs.wanted, common)));
  return ByteSource([scratch, pack = std::move(pack)](absl::Span<char> out) { return pack(out); });
}

}  // namespace repotxn::txn
