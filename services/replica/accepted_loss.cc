// Goes on after nodes of a replicated store are gone for good that others cannot do without: a majority of the replicas, or all that
// had the payload of some committed entry. Nothing of the kind happens by itself, since nobody can tell a node that is gone from one
// that is away.
//
//   1  The nodes that are said to be gone do not answer, all others do.
//   2  The one with the newest entry follows as far as the payload goes that can still be had. Every entry behind that place is lost,
//      also one that has no payload: it was made on top of the others.
//   3  The operator is told which these are, and confirms that by its digest. Whatever changes meanwhile changes the digest.
//   4  Everybody is held, and one proposal makes the log end there, under an epoch that nobody has heard of, with the nodes that are
//      left for its replicas.
//        Die before it: nothing has changed. Die after it: it is done; a node that is left owns the log soon.
//
// LSNs of lost entries are given again, under a new incarnation (wal/format/era.h). A node that comes back after all is no replica any more; when it has lost entries its log is
// another one, it says so, and begins with a copy once it is told to.
#include <algorithm>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "services/replica/log_restore.h"
#include "services/replica/take_restored_log.h"
#include "storage/base/checksum.h"
#include "storage/log.h"
#include "storage/status_macros.h"
#include "wal/format/manifest_codec.h"
#include "wal/format/note_fields.h"
#include "wal/transfer/peer_handlers.h"

namespace repotxn::txn {
namespace {

constexpr int kHeldRowsAtOnce = 100;
constexpr absl::Duration kPatience = absl::Seconds(10);
constexpr size_t kDigestBytes = 8;

std::vector<LostEntry::Change> ChangesOf(const wal::Manifest& manifest) {
  static_assert(wal::kNoteFields == 9, "Name what is lost with the new field.");
  using enum LostEntry::Change::Kind;
  std::vector<LostEntry::Change> changes;
  for (const wal::RefChange& change : manifest.note.ref_changes) changes.push_back({kRef, change.id, change.name});
  for (const wal::Operation& operation : manifest.operations) {
    if (const auto* created = std::get_if<wal::CreateRepository>(&operation)) changes.push_back({kCreation, created->id, created->path});
    if (const auto* removed = std::get_if<wal::RemoveRepository>(&operation)) changes.push_back({kRemoval, removed->id, ""});
    if (const auto* file = std::get_if<wal::PutFile>(&operation)) changes.push_back({kFile, file->id, file->path});
  }
  return changes;
}

absl::StatusOr<LostEntry> Describe(const wal::LogRow& row) {
  REPOTXN_ASSIGN_OR_RETURN(const wal::EntryHeader header, wal::HeaderOfRow(row));
  LostEntry lost{header.lsn, header.transaction_id, std::nullopt, header.payload_size};
  if (header.body_is_payload) return lost;
  const absl::string_view body = absl::string_view(row.entry).substr(static_cast<size_t>(wal::kEntryHeaderBytes), header.body_bytes);
  REPOTXN_ASSIGN_OR_RETURN(const wal::Manifest manifest, wal::DecodeManifest(body));
  lost.changes = ChangesOf(manifest);
  for (const wal::PayloadFile& file : wal::PayloadFilesOf(manifest)) lost.payload_bytes += file.size;
  return lost;
}

std::string DigestOf(const AcceptedLoss& loss, const wal::LogPosition& kept, const wal::LogHead& head) {
  std::string text = wal::EncodeReplicaPosition(kept) + wal::EncodeHead(head);
  for (const wal::NodeName& node : loss.nodes) absl::StrAppend(&text, node.text(), ",");
  return absl::BytesToHexString(storage::Sha256(text).substr(0, kDigestBytes));
}

}  // namespace

absl::StatusOr<AcceptedLoss> LogRestore::FindLoss(const wal::DecidingRows& rows, const std::vector<wal::NodeName>& gone) {
  AcceptedLoss loss;
  for (const wal::NodeName& node : rows.record->replicas) {
    if (absl::c_linear_search(gone, node)) loss.nodes.push_back(node);
  }
  absl::StatusOr<int> applied = 1;
  while (applied.ok() && *applied > 0) applied = replica_->Follow();  // 2
  const wal::LogPosition kept = replica_->View().committed;
  const wal::Lsn head = rows.head->position.lsn;
  if (kept.lsn < head) {
    loss.why = applied.ok() ? "the node is not following the log"
                            : std::string(applied.status().message());
  }
  wal::Lsn next = kept.lsn.Next();
  while (next <= head) {
    REPOTXN_ASSIGN_OR_RETURN(const std::vector<wal::LogRow> found, replica_->log()->ReadEntries(next, kHeldRowsAtOnce));
    if (found.empty()) break;
    for (const wal::LogRow& row : found) {
      REPOTXN_ASSIGN_OR_RETURN(LostEntry lost, Describe(row));
      loss.trimmed_entries += lost.lsn.value() - next.value();
      next = lost.lsn.Next();
      loss.entries.push_back(std::move(lost));
    }
  }
  if (next <= head) loss.trimmed_entries += head.value() - next.value() + 1;
  loss.digest = DigestOf(loss, kept, *rows.head);
  return loss;
}

absl::StatusOr<AcceptedLoss> LogRestore::AcceptLoss(const std::vector<wal::NodeName>& nodes, const std::vector<wal::NodeName>& gone,
                                                    absl::string_view confirmed) {
  const wal::NodeName& self = replica_->log()->self();
  const auto is_silent = [](const absl::Status& asked) { return absl::IsUnavailable(asked) && !wal::IsOfRunningNode(asked); };
  std::vector<wal::NodeName> left;
  for (const wal::NodeName& node : nodes) {
    if (!absl::c_linear_search(gone, node)) {
      left.push_back(node);
    } else if (node == self || !is_silent(link_->Call(node, kLogViewMethod, "", {}, {}, kPatience).status())) {
      return absl::FailedPreconditionError(
          absl::StrCat("node ", node.text(), " is still reachable and cannot be declared lost"));
    }
  }
  REPOTXN_ASSIGN_OR_RETURN(wal::ReplicaViews views, Ask(kLogViewMethod, left));  // 1
  REPOTXN_ASSIGN_OR_RETURN(wal::DecidingRows rows, replica_->log()->ReadRows());
  const auto is_ahead = [&rows](const auto& view) { return wal::IsAheadOf(rows, view.second); };
  if (rows.record && !rows.record->HasReplica(self)) {
    return absl::FailedPreconditionError("this node is not a replica of the store");
  }
  if (!rows.record || !rows.head || std::any_of(views.begin(), views.end(), is_ahead)) {
    return absl::FailedPreconditionError("the etcd sequencer is behind the nodes: run `cluster restore` or call Recovery::Restore() first");
  }
  REPOTXN_ASSIGN_OR_RETURN(const wal::NodeName newest, wal::NewestReplica(rows, views, nodes));
  if (newest != self && views[newest].committed.lsn > views[self].committed.lsn) {
    return absl::FailedPreconditionError(
        absl::StrCat("node ", newest.text(),
                     " has the newest entry of the remaining nodes: send the request to it"));
  }
  REPOTXN_ASSIGN_OR_RETURN(AcceptedLoss loss, FindLoss(rows, gone));
  const size_t replicas_left = rows.record->replicas.size() - loss.nodes.size();
  if (loss.why.empty() && replicas_left >= rows.record->majority()) {
    return absl::FailedPreconditionError("nothing would be lost: the remaining nodes are a majority and have every entry");
  }
  if (confirmed.empty()) return loss;  // 3
  if (confirmed != loss.digest) {
    return absl::FailedPreconditionError(
        "confirmation digest does not match what would be lost: review the loss again");
  }
  REPOTXN_ASSIGN_OR_RETURN(views, Ask(kLogHoldMethod, left));  // 4
  REPOTXN_ASSIGN_OR_RETURN(rows, replica_->log()->ReadRows());
  if (DigestOf(loss, views[self].committed, *rows.head) != loss.digest) {
    return absl::AbortedError("the log advanced concurrently");
  }
  REPOTXN_RETURN_IF_ERROR(replica_->PrepareCut(views[self].committed));
  const wal::RestorePlan plan = wal::PlanLoss(rows, views, self, gone);
  REPOTXN_RETURN_IF_ERROR(replica_->Restore(rows, plan));
  storage::LogWarning(absl::StrCat("an operator accepted the loss of ", loss.nodes.size(), " nodes and ",
                                   loss.entries.size() + loss.trimmed_entries, " entries after LSN ",
                                   views[self].committed.lsn.value()));
  loss.is_accepted = true;
  REPOTXN_RETURN_IF_ERROR(TakeRestoredLog(*replica_, plan.record.epoch).status());
  return loss;
}

}  // namespace repotxn::txn
