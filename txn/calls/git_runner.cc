#include "txn/calls/git_runner.h"

#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_replace.h"
#include "objects/child/git_errors.h"
#include "objects/error_detail.h"
#include "objects/format/git_path.h"
#include "objects/format/input_errors.h"
#include "objects/format/object_hash.h"
#include "objects/format/zlib_stream.h"
#include "objects/git_stream.h"
#include "objects/read/pending_objects.h"
#include "storage/base/check.h"
#include "storage/os/bulk_reader.h"
#include "storage/status_macros.h"
#include "txn/format/layout.h"
#include "txn/staging/child_limits.h"
#include "txn/staging/link_graph.h"
#include "txn/staging/transaction_internal.h"
#include "txn/staging/visible_objects.h"
#include "txn/staging/written_packs.h"
#include "txn/stored_objects.h"

namespace repotxn::txn {
namespace {

constexpr size_t kFirstOutputPieceBytes = 16 << 10;
constexpr int64_t kOwnCommandOutputBytesMax = 256 << 20;
// Up to this much, pending objects are copied for Git and stay pending. A series of merges then
// still commits one pack.
constexpr int64_t kCopiedPendingBytesMax = 1 << 20;
// Git exits with this code after a usage error, so it does not stand for a signal.
constexpr int kGitUsageExitCode = 129;

}  // namespace

absl::StatusOr<objects::GitResult> StreamGit(ActiveTransaction& txn, objects::GitCommand command,
                                             objects::InputSource input, absl::Duration timeout,
                                             const ByteSink& sink) {
  const storage::WaitLimit& limit = txn.limit();
  REPOTXN_RETURN_IF_ERROR(limit.Check());
  command.cancellation = limit.cancellation;
  // If the sink fails or throws, the destructor of the stream kills the child.
  REPOTXN_ASSIGN_OR_RETURN(const auto stream, objects::GitStream::Start(command, std::move(input),
                                                                        TimeLeft(limit, timeout)));
  std::string piece(kFirstOutputPieceBytes, '\0');
  while (true) {
    REPOTXN_ASSIGN_OR_RETURN(const size_t size, stream->ReadBulk(absl::MakeSpan(piece)));
    if (size == 0) break;
    REPOTXN_RETURN_IF_ERROR(sink(absl::string_view(piece.data(), size)));
    REPOTXN_RETURN_IF_ERROR(limit.Check());
    if (size == piece.size()) piece.resize(storage::BulkReader::kPieceBytes);
  }
  REPOTXN_ASSIGN_OR_RETURN(objects::GitResult result, stream->Finish());
  if (result.was_killed() && result.exit_code != kGitUsageExitCode)
    return objects::KilledGitStatus(result);
  return result;
}

ByteSink StringSink(std::string* output, int64_t bytes_max) {
  return [output, bytes_max](absl::string_view bytes) {
    if (std::ssize(*output) + std::ssize(bytes) > bytes_max) {
      return absl::ResourceExhaustedError(
          absl::StrCat("Git printed too much: expected at most ", bytes_max, " bytes"));
    }
    output->append(bytes.data(), bytes.size());
    return absl::OkStatus();
  };
}

absl::Status CheckGitSucceeded(const objects::GitCommand& command,
                               const objects::GitResult& result) {
  if (result.exit_code == 0) return absl::OkStatus();
  const std::string errors =
      objects::SanitisedErrors(result.errors, objects::kErrorLinesMax, command.repository);
  const std::string message = absl::StrCat(
      "git ", objects::QuoteInput(command.arguments.front()), " failed with exit code ",
      result.exit_code, errors.empty() ? "" : ": ", absl::StripTrailingAsciiWhitespace(errors));
  const bool is_short = objects::CauseOfGitErrors(result.errors).mentions_shortage;
  return objects::WithDetail(
      is_short ? absl::ResourceExhaustedError(message) : absl::FailedPreconditionError(message),
      "exit", absl::StrCat(result.exit_code));
}

absl::StatusOr<std::vector<std::string>> SettingsForObjects(ActiveTransaction& txn,
                                                            const RepositoryId& id) {
  REPOTXN_ASSIGN_OR_RETURN(const StagedRepository* const repository, txn.Touch(id));
  // Git would take an object in a lost pack for one that was never there.
  REPOTXN_RETURN_IF_ERROR(ObjectsOf(txn, *repository).status());
  REPOTXN_ASSIGN_OR_RETURN(const auto chain, LinkGraph(txn).Chain(id));
  for (const RepositoryId& each : chain) {
    const StagedRepository* const staged = txn.Find(each);
    if (staged != nullptr && staged->live == nullptr) continue;
    REPOTXN_RETURN_IF_ERROR(CheckDirectoriesAreWhole(txn, each));
    std::vector<std::string> settings = txn.applier().snapshots()->GitSettingsFor(
        layout::RepositoryDirectory(each) / "objects", repository->format());
    if (!settings.empty()) return settings;
  }
  return std::vector<std::string>();
}

absl::StatusOr<std::vector<std::pair<std::string, std::string>>> EnvironmentOfLiveObjects(
    Transaction& transaction, const RepositoryId& id) {
  ActiveTransaction& txn = ActiveTransaction::Of(transaction);
  REPOTXN_DCHECK(txn.is_read_only());
  REPOTXN_RETURN_IF_ERROR(txn.Open(id));
  std::vector<std::string> paths;
  const auto list = [&]() -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(const auto directories, PackForGit(txn, id));
    for (const storage::StorePath& directory : directories) {
      REPOTXN_ASSIGN_OR_RETURN(paths.emplace_back(), txn.fs().AbsolutePath(directory));
    }
    return absl::OkStatus();
  };
  REPOTXN_RETURN_IF_ERROR(txn.Read(list, &id));
  // The repository's alternates file may already lack a pool that the snapshot has.
  const auto quote = [](std::string* out, const std::string& path) {
    absl::StrAppend(out, "\"", absl::StrReplaceAll(path, {{"\\", "\\\\"}, {"\"", "\\\""}}), "\"");
  };
  return std::vector<std::pair<std::string, std::string>>{
      {"GIT_OBJECT_DIRECTORY", paths.front()},
      {"GIT_ALTERNATE_OBJECT_DIRECTORIES",
       absl::StrJoin(paths.begin() + 1, paths.end(), ":", quote)}};
}

absl::StatusOr<ObjectScratch> ObjectScratch::Make(ActiveTransaction& txn, const RepositoryId& id,
                                                  bool reads_history) {
  ObjectScratch scratch(txn);
  REPOTXN_ASSIGN_OR_RETURN(scratch.settings_, SettingsForObjects(txn, id));
  StagingOptions options{.shallow = ""};
  if (reads_history) {
    REPOTXN_ASSIGN_OR_RETURN(options.shallow, ReadContentOrEmpty(txn, id, "shallow"));
  }
  REPOTXN_ASSIGN_OR_RETURN(options.borrowed, PackForGit(txn, id, kCopiedPendingBytesMax));
  const ObjectFormat format = txn.changes().repositories.at(id).format();
  REPOTXN_ASSIGN_OR_RETURN(scratch.staging_, txn.StageObjects(nullptr, format, options));
  REPOTXN_RETURN_IF_ERROR(txn.fs().AbsolutePath(scratch.directory()).status());

  REPOTXN_ASSIGN_OR_RETURN(const auto chain, LinkGraph(txn).Chain(id));
  for (const RepositoryId& each : chain) {
    const StagedRepository* const staged = txn.Find(each);
    if (staged == nullptr || staged->pending_objects == nullptr) continue;
    REPOTXN_ASSIGN_OR_RETURN(const auto pack, staged->pending_objects->ToPack(format));
    // Two repositories may have written the same objects, and the files are read-only.
    const storage::StorePath packs = scratch.directory() / objects::kPackDirectory;
    REPOTXN_ASSIGN_OR_RETURN(
        const bool is_shown,
        storage::Exists(txn.fs(),
                        packs / objects::PackFileName(pack.name, objects::PathKind::kPack)));
    if (is_shown) continue;
    REPOTXN_RETURN_IF_ERROR(
        scratch.staging_->StageIndexedPack(pack.name, pack.pack, pack.index, pack.reverse_index));
  }
  return scratch;
}

objects::GitCommand ObjectScratch::Command(std::vector<std::string> arguments) const {
  objects::GitCommand command;
  command.repository = absolute_path();
  command.arguments = std::move(arguments);
  command.settings = settings_;
  command.lock_fd = txn_->committed().root().lock_descriptor();
  command.cancellation = txn_->limit().cancellation;
  return command;
}

absl::StatusOr<objects::GitResult> ObjectScratch::Run(const objects::GitCommand& command,
                                                      int exit_code_max) const {
  std::string output;
  REPOTXN_ASSIGN_OR_RETURN(objects::GitResult result,
                           StreamGit(*txn_, command, nullptr, kOwnCommandTimeout,
                                     StringSink(&output, kOwnCommandOutputBytesMax)));
  if (result.exit_code > exit_code_max) return CheckGitSucceeded(command, result);
  result.output = std::move(output);
  return result;
}

absl::StatusOr<ObjectId> ObjectScratch::Write(objects::ObjectType type,
                                              absl::string_view content) const {
  storage::FileSystem& fs = txn_->fs();
  REPOTXN_ASSIGN_OR_RETURN(const ObjectId oid,
                           objects::HashObject(staging_->format(), type, content));
  REPOTXN_ASSIGN_OR_RETURN(
      const std::string loose,
      objects::Deflate(absl::StrCat(objects::ObjectTypeName(type), " ", content.size(),
                                    absl::string_view("\0", 1), content)));
  const storage::StorePath file = directory() / "objects" / objects::LooseObjectName(oid);
  REPOTXN_RETURN_IF_ERROR(storage::MakeDirectories(fs, file.Parent()));
  REPOTXN_RETURN_IF_ERROR(storage::WriteFile(fs, file, loose));
  return oid;
}

std::shared_ptr<objects::ObjectLookup> ObjectScratch::Lookup() const {
  std::vector<storage::StorePath> directories = staging_->context().options.borrowed;
  directories.push_back(directory() / "objects");
  return LookupOver(txn_->committed(), directories, staging_->format(), nullptr);
}

}  // namespace repotxn::txn
