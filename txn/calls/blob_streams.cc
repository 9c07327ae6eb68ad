// ReadBlobStream() and WriteBlobStream(). Small blobs are handled in memory, like any other object.
// Large ones pass through Git, which also resolves their deltas and detects hash collisions.
#include <optional>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "objects/child/git_errors.h"
#include "objects/format/git_path.h"
#include "objects/format/pack_index.h"
#include "objects/write/blob_pack.h"
#include "storage/base/check.h"
#include "storage/status_macros.h"
#include "txn/calls/git_runner.h"
#include "txn/calls/object_calls.h"
#include "txn/calls/stream_wait.h"
#include "txn/git_operations.h"
#include "txn/staging/child_limits.h"
#include "txn/staging/written_packs.h"

namespace repotxn::txn {
namespace {

constexpr size_t kBlobHeadStepBytes = 64 << 10;

struct FoundBlob {
  ObjectId oid;
  int64_t size = 0;
  std::optional<std::string> content = {};  // unless it has to be streamed
};

absl::StatusOr<FoundBlob> FindBlob(ObjectView& view, const ObjectId& oid) {
  FoundBlob blob;
  REPOTXN_ASSIGN_OR_RETURN(blob.oid, view.RequirePeeled(oid, objects::ObjectType::kBlob));
  REPOTXN_ASSIGN_OR_RETURN(const objects::ObjectInfo info, view.Info(blob.oid));
  blob.size = info.size;
  if (blob.size > kStreamedBlobBytesMin) return blob;
  absl::StatusOr<objects::ObjectContent> object = view.Read(blob.oid);
  // A small blob may be stored as a delta of a huge one.
  if (absl::IsOutOfRange(object.status())) return blob;
  REPOTXN_RETURN_IF_ERROR(object.status());
  blob.content = std::move(object->content);
  return blob;
}

absl::Status StreamBlobFromGit(ActiveTransaction& txn, const RepositoryId& id,
                               const FoundBlob& blob, const ByteSink& sink) {
  REPOTXN_ASSIGN_OR_RETURN(const ObjectScratch scratch,
                           ObjectScratch::Make(txn, id, /*reads_history=*/false));
  objects::GitCommand command = scratch.Command({"cat-file", "blob", blob.oid.ToHex()});
  command.settings.push_back(absl::StrCat("core.bigFileThreshold=", kStreamedBlobBytesMin));
  // Otherwise Git keeps all of a pack mapped that it has read.
  command.settings.push_back("core.packedGitWindowSize=16m");
  command.settings.push_back("core.packedGitLimit=64m");
  int64_t given = 0;
  const auto count = [&](absl::string_view bytes) {
    given += std::ssize(bytes);
    return sink(bytes);
  };
  // The sink sets the pace, so only the transaction's deadline applies.
  REPOTXN_ASSIGN_OR_RETURN(const objects::GitResult result,
                           AwaitGit(txn, id, /*needs_snapshot=*/false, command, nullptr,
                                    absl::InfiniteDuration(), count));
  if (result.exit_code == 0 && given == blob.size) return absl::OkStatus();
  const absl::Status damaged = absl::DataLossError(absl::StrCat(
      "cannot read blob ", blob.oid.ToHex(), ": got ", given, " of ", blob.size, " bytes; ",
      objects::SanitisedErrors(result.errors, objects::kErrorLinesMax, command.repository)));
  return objects::LocalGitFailureOr(result, "read the blob", damaged);
}

// Reads until the source ends or has given too much to keep in memory.
absl::StatusOr<std::string> ReadBlobHead(const ByteSource& source) {
  std::string head, piece(kBlobHeadStepBytes, '\0');
  while (std::ssize(head) <= kStreamedBlobBytesMin) {
    REPOTXN_ASSIGN_OR_RETURN(const size_t size, source(absl::MakeSpan(piece)));
    if (size == 0) break;
    head.append(piece, 0, size);
  }
  return head;
}

absl::StatusOr<ObjectId> OnlyObjectOf(storage::FileSystem& fs, const StagedObjects& pack) {
  const storage::StorePath file =
      pack.directory() / objects::PackFilePath(pack.pack_name(), objects::PathKind::kPackIndex);
  REPOTXN_ASSIGN_OR_RETURN(const auto index, objects::PackIndex::Open(fs, file, pack.format()));
  REPOTXN_DCHECK(index->count() == 1);
  ObjectId only;
  REPOTXN_RETURN_IF_ERROR(index->ForEach([&only](const ObjectId& oid, int64_t) {
    only = oid;
    return absl::OkStatus();
  }));
  return only;
}

// Stages `head` and then all of `rest` as one blob in a pack of its own.
absl::StatusOr<ObjectId> StageLargeBlob(ActiveTransaction& txn, const RepositoryId& id,
                                        absl::string_view head, const ByteSource& rest) {
  storage::FileSystem& fs = txn.fs();
  StagedRepository& repository = txn.changes().repositories.at(id);
  REPOTXN_ASSIGN_OR_RETURN(const auto spool, txn.StageObjects(nullptr, repository.format()));
  const auto content = [&](absl::Span<char> out) -> absl::StatusOr<size_t> {
    REPOTXN_RETURN_IF_ERROR(spool->context().check_space());
    if (head.empty()) return rest(out);
    const size_t size = head.copy(out.data(), out.size());
    head.remove_prefix(size);
    return size;
  };
  REPOTXN_ASSIGN_OR_RETURN(
      const objects::InputSource pack,
      objects::PackOneBlob(fs, spool->directory() / "blob", repository.format(), content));
  REPOTXN_ASSIGN_OR_RETURN(const StagedObjects* const staged,
                           AddWrittenPack(txn, &repository, pack, ""));
  REPOTXN_DCHECK(staged != nullptr);
  absl::StatusOr<ObjectId> oid = OnlyObjectOf(fs, *staged);
  if (!oid.ok()) repository.written_packs.pop_back();
  return oid;
}

}  // namespace

absl::Status ReadBlobStream(Transaction& transaction, const RepositoryId& id, const ObjectId& blob,
                            const ByteSink& sink) {
  if (!sink) return absl::InvalidArgumentError("invalid sink: expected a function");
  ActiveTransaction& txn = ActiveTransaction::Of(transaction);
  // This is a call of its own, so that a blob in memory holds no files while the sink takes it.
  REPOTXN_ASSIGN_OR_RETURN(const FoundBlob found, WithView(txn, id, [&blob](ObjectView& view) {
                             return FindBlob(view, blob);
                           }));
  const auto give = [&]() -> absl::Status {
    if (!found.content) return StreamBlobFromGit(txn, id, found, sink);
    return found.content->empty() ? absl::OkStatus() : AwaitSink(txn, sink, *found.content);
  };
  return txn.Read(give, &id);
}

absl::StatusOr<ObjectId> WriteBlobStream(Transaction& transaction, const RepositoryId& id,
                                         const ByteSource& source) {
  ActiveTransaction& txn = ActiveTransaction::Of(transaction);
  REPOTXN_RETURN_IF_ERROR(txn.Open(id));
  const auto write = [&]() -> absl::StatusOr<ObjectId> {
    REPOTXN_RETURN_IF_ERROR(txn.TouchToChange(id).status());
    const ByteSource limited = [&](absl::Span<char> out) -> absl::StatusOr<size_t> {
      REPOTXN_RETURN_IF_ERROR(txn.limit().Check());
      absl::StatusOr<size_t> size = AwaitSource(txn, source, out);
      if (txn.has_ended())
        return absl::FailedPreconditionError("a callback has ended the transaction");
      return size;
    };
    REPOTXN_ASSIGN_OR_RETURN(const std::string head, ReadBlobHead(limited));
    if (std::ssize(head) > kStreamedBlobBytesMin) return StageLargeBlob(txn, id, head, limited);
    REPOTXN_ASSIGN_OR_RETURN(RepositoryObjects* const git, transaction.Objects(id));
    return git->WriteBlob(head);
  };
  return txn.Write(write, &id);
}

}  // namespace repotxn::txn
