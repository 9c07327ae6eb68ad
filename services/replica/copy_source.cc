// The sending side of services/replica/store_copy.h.
#include <algorithm>
#include <cstdint>
#include <memory>
#include <optional>
#include <set>
#include <functional>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_set.h"
#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "services/replica/replica_engine.h"
#include "services/replica/store_copy.h"
#include "services/scan/copy_stream.h"
#include "services/scan/copy_walk.h"
#include "services/scan/disputes.h"
#include "storage/base/errno_status.h"
#include "storage/fs/file_digest.h"
#include "storage/log.h"
#include "storage/status_macros.h"
#include "txn/format/layout.h"
#include "txn/retention/checkpointer.h"
#include "txn/state/committed_state.h"
#include "txn/state/store_root.h"
#include "wal/format/byte_order.h"
#include "wal/format/format_level.h"

namespace repotxn::txn {
namespace {

constexpr size_t kPieceBytes = 256 << 10;
constexpr absl::string_view kCopyMethods[] = {kCopyBeginMethod,  kCopyRowsMethod, kCopyListMethod,
                                              kCopyDigestMethod, kCopyReadMethod, kCopyEndMethod,
                                              kCopyTreesMethod};

absl::Status NoCopySession() {
  return absl::FailedPreconditionError("no copy session is open for this node");
}

// Collects small items, so that each does not become a message of its own.
class Gatherer {
 public:
  explicit Gatherer(const wal::ByteSink& sink) : sink_(sink) {}
  std::string* out() { return &piece_; }
  absl::Status Pass(size_t bytes_min = kPieceBytes) {
    if (piece_.empty() || piece_.size() < bytes_min) return absl::OkStatus();
    const absl::Status passed = sink_(piece_);
    piece_.clear();
    return passed;
  }

 private:
  const wal::ByteSink& sink_;
  std::string piece_;
};

absl::StatusOr<std::string> ReadRequestBody(const wal::ByteSource& body) {
  std::string bytes;
  while (body) {
    REPOTXN_ASSIGN_OR_RETURN(const std::string piece, body());
    if (piece.empty()) break;
    bytes += piece;
  }
  return bytes;
}

// Sends the items of one repository, and the content of its files. Errors of the disk go to `unread`, since they concern only
// this repository.
absl::Status SendTree(CopyView& view, const RepositoryId& id, const std::set<std::string>& skipped, Gatherer* out,
                      absl::Status* unread) {
  absl::Status unsent;
  const auto send = [&](absl::string_view key, absl::string_view value) {
    AppendCopiedRow(key, value, out->out());
    unsent = out->Pass();
    return unsent;
  };
  std::string buffer;
  const auto visit = [&](const CopiedItem& item, absl::Time) -> absl::Status {
    std::string encoded;
    AppendCopiedItem(item, &encoded);
    REPOTXN_RETURN_IF_ERROR(send(kTreeItemKey, encoded));
    if (item.kind != storage::FileKind::kRegular) return absl::OkStatus();
    const auto file = view.OpenForRead(item.path);
    if (storage::HasVanished(file.status())) return send(kTreeGoneKey, "");
    REPOTXN_RETURN_IF_ERROR(file.status());
    // One more byte shows the end of a small file without a second read.
    buffer.resize(static_cast<size_t>(std::min<int64_t>(item.size + 1, kPieceBytes / 2)));
    for (int64_t offset = 0;;) {
      REPOTXN_ASSIGN_OR_RETURN(const size_t got, (*file)->ReadAt(offset, absl::MakeSpan(buffer)));
      if (got > 0) REPOTXN_RETURN_IF_ERROR(send(kTreeDataKey, absl::string_view(buffer).substr(0, got)));
      if (got < buffer.size()) return absl::OkStatus();
      offset += static_cast<int64_t>(got);
    }
  };
  const auto skips = [&skipped](const storage::StorePath& path) {
    return !skipped.empty() && skipped.contains(SplitRepositoryFile(path).name);
  };
  *unread = VisitCopiedItems(view, layout::RepositoryDirectory(id), skips, visit);
  return unsent;
}

// The request's header is the newest level that the receiver reads.
absl::Status CheckReceiverReads(const wal::PeerRequest& request, wal::FormatLevel level) {
  wal::FormatLevel newest = 0;
  if (!absl::SimpleAtoi(request.header, &newest)) return absl::InvalidArgumentError("invalid request: expected a format level");
  if (newest >= level) return absl::OkStatus();
  return absl::FailedPreconditionError(absl::StrCat("the store has format level ", level, ", but node ", request.from.plain().text(),
                                                    " reads only level ", newest, ": upgrade that node"));
}

}  // namespace

CopySource::CopySource(CommittedState* state, CopyViews* views, Checkpointer* checkpointer,
                       ReplicaEngine* replica, wal::PeerLink* link)
    : state_(state), views_(views), checkpointer_(checkpointer), replica_(replica), served_(link) {
  served_.Add(kCopyMethods, std::bind_front(&CopySource::Answer, this));
}

absl::StatusOr<std::string> CopySource::Answer(const wal::PeerRequest& request, const wal::ByteSource& body,
                                               const wal::ByteSink& reply) {
  if (request.method == kCopyBeginMethod) return Begin(request);
  if (request.method == kCopyEndMethod) return End(request);
  REPOTXN_RETURN_IF_ERROR(Hear(request));
  if (request.method == kCopyDigestMethod) return ReadThrough(request, {});
  if (request.method == kCopyReadMethod) return ReadThrough(request, reply);
  REPOTXN_RETURN_IF_ERROR(request.method == kCopyRowsMethod   ? SendRows(request.header, reply)
                          : request.method == kCopyListMethod ? SendList(request, body, reply)
                                                              : SendTrees(request, body, reply));
  return std::string();
}

absl::StatusOr<std::string> CopySource::Begin(const wal::PeerRequest& request) {
  REPOTXN_RETURN_IF_ERROR(CheckReceiverReads(request, state_->root().format_level()));
  // The hold first: what the checkpoint covers is still there when it is read.
  FileHold hold(state_->registry(), HoldOwner::kNodeCopy);
  REPOTXN_RETURN_IF_ERROR(checkpointer_->Checkpoint());
  Copy closed;  // removes its files outside the mutex
  {
    const storage::MutexLock lock(&mutex_);
    closed = std::exchange(copies_[request.from], Copy{std::move(hold), state_->root().clock()->Monotonic(), nullptr});
  }
  begun_.fetch_add(1, std::memory_order_relaxed);
  const wal::LogPosition position = checkpointer_->AppliedPosition();
  if (!replica_->log()->HoldLogFor(request.from, position).ok()) {
    storage::LogWarning(
        "cannot retain the log for a node that is copying the store; the copy may have to restart");
  }
  return wal::EncodeReplicaPosition(position);
}

absl::StatusOr<std::string> CopySource::End(const wal::PeerRequest& request) {
  std::shared_ptr<CopyView> closed;  // removes its files outside the mutex
  {
    const storage::MutexLock lock(&mutex_);
    const auto found = copies_.find(request.from);
    if (found == copies_.end()) return NoCopySession();
    closed = std::move(found->second.view);
    copies_.erase(found);
  }
  // It may have risen during the copy.
  const wal::FormatLevel level = state_->root().format_level();
  REPOTXN_RETURN_IF_ERROR(CheckReceiverReads(request, level));
  std::string reply;
  wal::Append64(state_->committed_lsn().value(), &reply);
  if (level > wal::kBaseFormatLevel) wal::Append32(level, &reply);
  return reply;
}

absl::Status CopySource::Hear(const wal::PeerRequest& request) {
  const storage::MutexLock lock(&mutex_);
  const auto found = copies_.find(request.from);
  if (found == copies_.end()) return NoCopySession();
  found->second.heard_at = state_->root().clock()->Monotonic();
  return absl::OkStatus();
}

void CopySource::EndSilent() {
  std::vector<std::shared_ptr<CopyView>> closed;  // remove their files outside the mutex
  const storage::MutexLock lock(&mutex_);
  const absl::Duration now = state_->root().clock()->Monotonic();
  std::erase_if(copies_, [&](const auto& each) {
    const bool is_silent = now - each.second.heard_at >= kCopySilenceMax;
    if (is_silent) closed.push_back(each.second.view);
    return is_silent;
  });
}

absl::Status CopySource::SendRows(absl::string_view prefix, const wal::ByteSink& reply) {
  Gatherer gatherer(reply);
  if (prefix == kDisputeRowPrefix) {
    REPOTXN_ASSIGN_OR_RETURN(const auto ids, Disputes(state_->file_system()).List());
    for (const RepositoryId& id : ids) AppendCopiedRow(absl::StrCat(prefix, id.bytes()), "", gatherer.out());
    return gatherer.Pass(1);
  }
  const auto send = [&gatherer](absl::string_view key, absl::string_view value) {
    AppendCopiedRow(key, value, gatherer.out());
    return gatherer.Pass();
  };
  REPOTXN_RETURN_IF_ERROR(VisitCopiedRows(*state_->metadata(), prefix, send));
  return gatherer.Pass(1);
}

absl::StatusOr<std::shared_ptr<CopyView>> CopySource::ViewOf(const wal::NodeName& node, bool anew) {
  std::shared_ptr<CopyView> opened;  // Whichever view it ends with removes its files outside the mutex.
  while (true) {
    {
      const storage::MutexLock lock(&mutex_);
      const auto found = copies_.find(node);
      if (found == copies_.end()) return NoCopySession();
      std::shared_ptr<CopyView>& view = found->second.view;
      if (view != nullptr && !anew) return view;
      if (opened != nullptr) {
        view.swap(opened);
        return view;
      }
    }
    opened = views_->Open();
  }
}

absl::Status CopySource::SendList(const wal::PeerRequest& request, const wal::ByteSource& body, const wal::ByteSink& reply) {
  REPOTXN_ASSIGN_OR_RETURN(const std::string ids, ReadRequestBody(body));
  absl::flat_hash_set<RepositoryId> skipped;
  for (size_t at = 0; at < ids.size(); at += RepositoryId::kBytes) {
    REPOTXN_ASSIGN_OR_RETURN(const RepositoryId id, RepositoryId::FromBytes(absl::string_view(ids).substr(at, RepositoryId::kBytes)));
    skipped.insert(id);
  }
  REPOTXN_ASSIGN_OR_RETURN(const std::shared_ptr<CopyView> view, ViewOf(request.from, /*anew=*/true));
  Gatherer gatherer(reply);
  const auto skips = [&skipped](const storage::StorePath& path) {
    const std::optional<RepositoryId> id = RepositoryOfDirectory(path);
    return id && skipped.contains(*id);
  };
  const auto send = [&gatherer](const CopiedItem& item, absl::Time) {
    AppendCopiedItem(item, gatherer.out());
    return gatherer.Pass();
  };
  REPOTXN_RETURN_IF_ERROR(VisitCopiedItems(*view, layout::Repositories(), skips, send));
  return gatherer.Pass(1);
}

absl::StatusOr<wal::Lsn> CopySource::InventoryLsnOf(const RepositoryId& id) {
  // The row of a repository that is not open is up to date.
  const auto open = state_->repositories()->IsOpen(id) ? state_->FindState(id) : nullptr;
  REPOTXN_ASSIGN_OR_RETURN(const auto inventory, open != nullptr ? open->Inventory() : state_->inventories()->Load(id));
  if (!inventory) return absl::NotFoundError("the repository has no inventory");
  return inventory->lsn;
}

absl::Status CopySource::SendTrees(const wal::PeerRequest& request, const wal::ByteSource& body, const wal::ByteSink& reply) {
  std::vector<std::pair<RepositoryId, std::set<std::string>>> wanted;
  auto reader = CopyStreamReader::OfRows([&wanted](absl::string_view key, absl::string_view name) -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(const RepositoryId id, RepositoryId::FromBytes(key));
    if (wanted.empty() || wanted.back().first != id) wanted.push_back({id, {}});
    if (!name.empty()) wanted.back().second.emplace(name);
    return absl::OkStatus();
  });
  REPOTXN_ASSIGN_OR_RETURN(const std::string rows, ReadRequestBody(body));
  REPOTXN_RETURN_IF_ERROR(reader.Feed(rows));
  REPOTXN_RETURN_IF_ERROR(reader.Finish());
  REPOTXN_ASSIGN_OR_RETURN(const std::shared_ptr<CopyView> view, ViewOf(request.from, /*anew=*/false));
  Gatherer gatherer(reply);
  for (const auto& [id, skipped] : wanted) {
    absl::Status unread;
    REPOTXN_RETURN_IF_ERROR(SendTree(*view, id, skipped, &gatherer, &unread));
    // Asked last, so that no file is newer than the answer.
    const absl::StatusOr<wal::Lsn> newest = InventoryLsnOf(id);
    std::string end;
    if (unread.ok() && newest.ok()) wal::Append64(newest->value(), &end);
    AppendCopiedRow(kTreeEndKey, end, gatherer.out());
  }
  return gatherer.Pass(1);
}

absl::StatusOr<std::string> CopySource::ReadThrough(const wal::PeerRequest& request, const wal::ByteSink& reply) {
  REPOTXN_ASSIGN_OR_RETURN(const storage::StorePath path, storage::StorePath::Parse(request.header));
  if (!path.IsWithin(layout::Repositories())) {
    return absl::InvalidArgumentError("invalid copy request: expected a path under repositories/");
  }
  std::shared_ptr<CopyView> view;
  {
    const storage::MutexLock lock(&mutex_);
    const auto found = copies_.find(request.from);
    if (found == copies_.end()) return NoCopySession();
    view = found->second.view;
  }
  // A witness may be asked for single files without a listing. A view keeps a ref from being overwritten meanwhile.
  if (view == nullptr && absl::StrContains(path.text(), "/refs/")) view = views_->Open();
  REPOTXN_ASSIGN_OR_RETURN(const auto file, view != nullptr             ? view->OpenForRead(path)
                                            : state_->gate() != nullptr ? state_->gate()->Stream(path)
                                                                        : state_->file_system()->OpenForRead(path));
  REPOTXN_ASSIGN_OR_RETURN(storage::FileDigest digest, storage::ReadThrough(*file, [&reply](absl::string_view bytes) {
                             return reply ? reply(bytes) : absl::OkStatus();
                           }));
  return std::move(digest.sha256);
}

}  // namespace repotxn::txn
