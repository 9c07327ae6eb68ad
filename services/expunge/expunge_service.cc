#include "services/expunge/expunge_service.h"

#include <algorithm>
#include <stop_token>
#include <utility>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/str_cat.h"
#include "services/backup_directory/directory_session.h"
#include "services/expunge/expunge_run.h"
#include "services/expunge/messages.h"
#include "storage/status_macros.h"
#include "txn/state/file_hold.h"

namespace repotxn::txn {
namespace {

// A link ends a call that is silent for long.
constexpr absl::Duration kExpungeHeartbeat = absl::Seconds(1);

absl::StatusOr<std::vector<ObjectId>> CheckedObjects(std::vector<ObjectId> objects,
                                                     ObjectFormat format) {
  if (objects.empty() || std::ssize(objects) > kExpungedObjectsMax) {
    return absl::InvalidArgumentError(
        absl::StrCat("invalid number of objects: expected 1 to ", kExpungedObjectsMax));
  }
  for (const ObjectId& oid : objects) {
    if (oid.empty() || oid.format() != format) {
      return absl::InvalidArgumentError(absl::StrCat("invalid object id ", oid.ToHex(),
                                                     ": expected ", 2 * ObjectIdBytes(format),
                                                     " hex digits"));
    }
    if (oid.IsZero() || oid == objects::EmptyTree(format)) {
      return absl::InvalidArgumentError(
          absl::StrCat("cannot expunge ", oid.ToHex(), ": Git knows this id without storing it"));
    }
  }
  std::sort(objects.begin(), objects.end());
  objects.erase(std::unique(objects.begin(), objects.end()), objects.end());
  return objects;
}

}  // namespace

absl::string_view ExpungeHolderKindName(ExpungeHolder::Kind kind) {
  using enum ExpungeHolder::Kind;
  switch (kind) {
    case kRef:
      return "ref";
    case kDeletedFork:
      return "deleted fork";
    case kRepository:
      return "repository";
    case kReader:
      return "reader";
    case kConsumer:
      return "consumer";
    case kArchive:
      return "archive";
    case kLog:
      return "log";
    case kFile:
      return "file";
    case kNode:
      return "node";
  }
  return "holder";
}

ExpungeService::ExpungeService(const expunge::StoreParts& parts) : parts_(parts), sweeper_(parts) {
  if (parts_.link == nullptr) return;
  parts_.link->Serve(expunge::kExpungeMethod,
                     [this](const wal::PeerRequest& request, const wal::ByteSource&,
                            const wal::ByteSink& reply) { return Answer(request, reply); });
}

void ExpungeService::Stop() {
  if (closing_.request_stop() && parts_.link != nullptr)
    parts_.link->Serve(expunge::kExpungeMethod, nullptr);
  const storage::MutexLock lock(&mutex_);
  while (running_ > 0) ended_.Wait(&mutex_);
}

std::shared_ptr<void> ExpungeService::Listen(Listener listener) {
  return sweeper_.Listen(std::move(listener));
}

absl::StatusOr<std::string> ExpungeService::Answer(const wal::PeerRequest& request,
                                                   const wal::ByteSink& reply) {
  REPOTXN_ASSIGN_OR_RETURN(const auto decoded, expunge::DecodeNodeRequest(request.header));
  absl::Duration due = storage::MonotonicNow() + kExpungeHeartbeat;
  const auto pace = [&]() -> absl::Status {
    if (closing_.stop_requested()) return absl::UnavailableError("store is closing");
    if (storage::MonotonicNow() < due) return absl::OkStatus();
    due = storage::MonotonicNow() + kExpungeHeartbeat;
    return reply(".");
  };
  REPOTXN_ASSIGN_OR_RETURN(const auto answer, sweeper_.Run(decoded, pace));
  return expunge::EncodeNodeAnswer(answer);
}

absl::StatusOr<ExpungeReport> ExpungeService::Expunge(const RepositoryPath& path,
                                                      const std::vector<ObjectId>& objects,
                                                      const ExpungeOptions& options) {
  {
    const storage::MutexLock lock(&mutex_);
    if (closing_.stop_requested()) return absl::UnavailableError("store is closed");
    ++running_;
  }
  const auto leave = absl::MakeCleanup([this] {
    const storage::MutexLock lock(&mutex_);
    --running_;
    ended_.SignalAll();
  });
  REPOTXN_RETURN_IF_ERROR(parts_.role->CheckNotOutsideCluster());
  REPOTXN_RETURN_IF_ERROR(parts_.pipeline->refusal());
  REPOTXN_RETURN_IF_ERROR(parts_.pipeline->CatchUp(options.cancellation));
  expunge::NodeRequest request;
  REPOTXN_ASSIGN_OR_RETURN(request.repository, parts_.state->IdOf(path));
  REPOTXN_ASSIGN_OR_RETURN(
      const RepositoryInfo info,
      parts_.state->Describe(request.repository, ScopedSnapshot(parts_.state->registry()).lsn()));
  REPOTXN_ASSIGN_OR_RETURN(request.objects, CheckedObjects(objects, info.format));
  if (!options.backup_directory.empty())
    REPOTXN_RETURN_IF_ERROR(backup::OpenBackupDirectory(options.backup_directory).status());

  storage::CancellationSource either;
  const auto cancel = [&either] { either.request_stop(); };
  const std::stop_callback on_close(closing_.get_token(), cancel);
  const std::stop_callback on_request(options.cancellation, cancel);
  ExpungeOptions limited = options;
  limited.cancellation = either.get_token();
  auto report = expunge::RunExpunge(parts_, sweeper_, std::move(request), limited);
  if (!report.ok() && closing_.stop_requested()) return absl::UnavailableError("store is closing");
  return report;
}

}  // namespace repotxn::txn
