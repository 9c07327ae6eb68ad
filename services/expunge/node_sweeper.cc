#include "services/expunge/node_sweeper.h"

#include <algorithm>
#include <limits>
#include <set>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "objects/format/git_path.h"
#include "services/backup_directory/directory_session.h"
#include "services/expunge/fork_network.h"
#include "storage/base/guarded_call.h"
#include "storage/fs/tree_walk.h"
#include "storage/status_macros.h"
#include "txn/format/layout.h"
#include "txn/retention/log_holds.h"
#include "txn/retention/pack_deletion.h"
#include "txn/state/file_hold.h"
#include "wal/format/segment.h"
#include "wal/log/payload_journal.h"

namespace repotxn::txn::expunge {
namespace {

using Kind = ExpungeHolder::Kind;

// A server also writes backups into directories below its own.
absl::StatusOr<std::set<std::string>> ListBackupDirectories(const std::string& path,
                                                            const FileSearch::Pace& pace) {
  REPOTXN_ASSIGN_OR_RETURN(const auto directory, backup::OpenBackupDirectory(path));
  std::set<std::string> found;
  const auto add = [&](const storage::StorePath& file) {
    if (absl::StartsWith(file.Name(), backup::kFamilyFilePrefix)) {
      found.insert(file.Parent().IsRoot() ? path : absl::StrCat(path, "/", file.Parent().text()));
    }
    return pace();
  };
  REPOTXN_RETURN_IF_ERROR(directory->Walk(storage::StorePath(), add));
  // A mistyped prefix looks like an empty one.
  if (found.empty() && directory->is_bucket()) return absl::NotFoundError("there are none");
  return found;
}

std::string WhyReplacedPackStays(const SnapshotRegistry& registry,
                                 const std::optional<HoldTerms>& holder) {
  if (!holder) return "its replaced packs are not deleted yet";
  if (holder->owner == HoldOwner::kSnapshot || holder->owner == HoldOwner::kTransaction) {
    for (const auto& [id, use] : registry.Uses()) {
      if (use.Has(*holder))
        return absl::StrCat("an older transaction is still open; `txn abort ", id.ToHex(),
                            "` ends it");
    }
  }
  if (holder->owner == HoldOwner::kSnapshot) return "an older transaction is still open";
  const bool is_reader = holder->owner == HoldOwner::kReader;
  return absl::StrCat("an older ",
                      is_reader ? "fetch, ref listing or snapshot" : HoldOwnerName(holder->owner),
                      " still uses its packs");
}

}  // namespace

std::shared_ptr<void> NodeSweeper::Listen(Expunger::Listener listener) {
  const storage::MutexLock lock(&listeners_->mutex);
  const auto added = listeners_->all.insert(listeners_->all.end(), std::move(listener));
  return {listeners_.get(), [listeners = listeners_, added](void*) {
            const storage::MutexLock removing(&listeners->mutex);
            listeners->all.erase(added);
          }};
}

absl::Status NodeSweeper::CallListeners(const RepositoryId& id) {
  REPOTXN_ASSIGN_OR_RETURN(const auto members, ListForkNetwork(*parts_.state, id));
  std::vector<RepositoryInfo> network;
  for (const NetworkMember& member : members) {
    RepositoryInfo& info = network.emplace_back();
    info.id = member.id;
    info.path = member.row.path;
    info.format = member.row.format;
    info.partition = member.row.partition;
  }
  const storage::MutexLock lock(&listeners_->mutex);
  absl::Status status;
  for (const Expunger::Listener& listener : listeners_->all) {
    // This may be a thread that answers another node.
    status.Update(storage::GuardedCall("an expunge listener", [&] {
      listener(network);
      return absl::OkStatus();
    }));
  }
  return status;
}

absl::StatusOr<NodeAnswer> NodeSweeper::Run(const NodeRequest& request,
                                            const FileSearch::Pace& pace) {
  REPOTXN_RETURN_IF_ERROR(parts_.root->CheckNotClosed());
  NodeAnswer answer;
  if (request.step == Step::kListBackups) {
    SearchBackupDirectory(parts_.backups->directory(), request.objects, pace, &answer);
    return answer;
  }
  if (request.step == Step::kRenewLog) {
    REPOTXN_RETURN_IF_ERROR(parts_.pipeline->log()->RenewFiles());
    return answer;
  }
  if (parts_.state->committed_lsn() < request.lsn)
    return absl::UnavailableError(
        absl::StrCat("it has not reached LSN ", request.lsn.value(), " yet"));
  if (request.step == Step::kFirstSweep) REPOTXN_RETURN_IF_ERROR(CallListeners(request.repository));
  const bool sweeps = request.step != Step::kLook;
  std::string archive_error;
  if (sweeps) {
    REPOTXN_ASSIGN_OR_RETURN(archive_error, FreeFiles());
  }

  FileSearch search(parts_.root->file_system(), &request.objects, pace);
  // Files move from staging to payload, to a repository and to pending-delete. Searching in that
  // order meets each of them.
  REPOTXN_RETURN_IF_ERROR(SearchOtherFiles(search, &answer));
  REPOTXN_ASSIGN_OR_RETURN(const auto in_payload, SearchPayload(search, &answer));
  REPOTXN_RETURN_IF_ERROR(SearchRepositories(request, search, &answer));
  REPOTXN_ASSIGN_OR_RETURN(const auto deleted,
                           search.InTree(layout::PendingDelete(), /*with_unnamed=*/false));
  for (const storage::StorePath& file : deleted)
    answer.holders.push_back({Kind::kFile, file.text(), "it is being deleted"});
  REPOTXN_ASSIGN_OR_RETURN(const auto in_log, SearchLog(sweeps, search, &answer));
  if (const auto last = std::max(in_payload, in_log)) NameLogHolders(*last, archive_error, &answer);
  return answer;
}

absl::StatusOr<std::string> NodeSweeper::FreeFiles() {
  const absl::Status archived =
      parts_.root->options().archive_directory.empty()
          ? absl::FailedPreconditionError("run this command on a server with --archive-log")
          : parts_.backups->ArchiveNow();
  if (parts_.shared != nullptr) parts_.shared->TrySync();
  REPOTXN_RETURN_IF_ERROR(parts_.checkpointer->Checkpoint());
  if (parts_.replica != nullptr) {
    // Payload stays until every node has reported a checkpoint and the owner has trimmed the rows.
    REPOTXN_RETURN_IF_ERROR(parts_.replica->ReportAndTrim(std::numeric_limits<uint64_t>::max()));
    REPOTXN_RETURN_IF_ERROR(parts_.replica->RemoveDeadPayload());
    REPOTXN_RETURN_IF_ERROR(parts_.checkpointer->TrimBehindConsumers());
  }
  REPOTXN_RETURN_IF_ERROR(DeleteRemovedPacks(*parts_.state, *parts_.applier));
  parts_.root->leftovers()->RemoveSome(*parts_.root->file_system());
  REPOTXN_RETURN_IF_ERROR(parts_.applier->materializer()->EmptyPendingDelete());
  return std::string(archived.message());
}

absl::Status NodeSweeper::SearchOtherFiles(FileSearch& search, NodeAnswer* answer) {
  for (const storage::StorePath& directory : {layout::Staging(), layout::Snapshots()}) {
    REPOTXN_ASSIGN_OR_RETURN(const auto files, search.InTree(directory, /*with_unnamed=*/false));
    for (const storage::StorePath& file : files)
      answer->holders.push_back(
          {Kind::kReader, file.text(), "a running push or transaction has it"});
  }
  // A failed removal may have taken an index and left its pack.
  for (const auto& directory : {layout::Staging(), layout::Snapshots(), layout::Payload()}) {
    REPOTXN_ASSIGN_OR_RETURN(const auto entries,
                             storage::ListOrEmpty(*parts_.root->file_system(), directory));
    for (const storage::DirectoryEntry& entry : entries) {
      REPOTXN_ASSIGN_OR_RETURN(const storage::StorePath path, directory.Child(entry.name));
      if (!parts_.root->leftovers()->CheckFree(path).ok())
        answer->holders.push_back({Kind::kFile, path.text(), "it could not be deleted yet"});
    }
  }
  REPOTXN_ASSIGN_OR_RETURN(const auto kept,
                           search.InTree(layout::LostFound(), /*with_unnamed=*/true));
  for (const storage::StorePath& file : kept) {
    answer->holders.push_back(
        {Kind::kFile, file.text(), "it may have them; the store does not need it, so delete it"});
  }
  return absl::OkStatus();
}

absl::StatusOr<std::optional<wal::Lsn>> NodeSweeper::SearchPayload(FileSearch& search,
                                                                   NodeAnswer* answer) {
  std::optional<wal::Lsn> last;
  REPOTXN_ASSIGN_OR_RETURN(const auto files,
                           search.InTree(layout::Payload(), /*with_unnamed=*/false));
  for (const storage::StorePath& file : files) {
    const auto id = TransactionId::FromHex(file.Parent().Name());
    if (id.ok() && parts_.payloads->retention()->Has(*id)) {
      last = parts_.state->committed_lsn();
    } else if (wal::IsJournalFileName(file.Name())) {
      answer->holders.push_back({Kind::kLog, file.text(), "it stays until the next checkpoint"});
    } else {
      answer->holders.push_back({Kind::kReader, file.text(),
                                 parts_.replica != nullptr
                                     ? "it belongs to an uncommitted push; if it stays after that "
                                       "push has ended, run `cluster transfer`"
                                     : "a running push or transaction has it"});
    }
  }
  // The index of a pack may have travelled in the entry, so all older payload has to go.
  const wal::Renewal renewal = parts_.pipeline->log()->renewal();
  if (!last && renewal.last_old_file != 0 &&
      parts_.payloads->retention()->HasAny(renewal.last_old_lsn, wal::Lsn::Max())) {
    last = renewal.last_old_lsn;
  }
  return last;
}

absl::StatusOr<std::optional<wal::Lsn>> NodeSweeper::SearchLog(bool may_renew, FileSearch& search,
                                                               NodeAnswer* answer) {
  wal::Replicator& log = *parts_.pipeline->log();
  // Old files may have parts of a pack without its index, so a search cannot clear them.
  const uint64_t last_old_file = may_renew ? log.renewal().last_old_file : 0;
  bool holds = may_renew && last_old_file == 0;
  REPOTXN_ASSIGN_OR_RETURN(const auto entries, parts_.root->file_system()->List(layout::Log()));
  for (auto entry = entries.begin(); entry != entries.end() && !holds; ++entry) {
    if (wal::SegmentNumberOf(entry->name) <= last_old_file) continue;
    REPOTXN_ASSIGN_OR_RETURN(holds, search.FileHolds(layout::Log() / entry->name));
  }
  if (!may_renew) return holds ? std::optional(parts_.state->committed_lsn()) : std::nullopt;
  // The node has restarted, or the objects were pushed again.
  if (holds) REPOTXN_RETURN_IF_ERROR(log.RenewFiles());
  const wal::Renewal renewal = log.renewal();
  answer->awaits_entry = renewal.awaits_entry;
  return renewal.has_old_files ? std::optional(renewal.last_old_lsn) : std::nullopt;
}

void NodeSweeper::NameLogHolders(wal::Lsn last, const std::string& archive_error,
                                 NodeAnswer* answer) {
  const size_t before = answer->holders.size();
  for (const wal::ConsumerPosition& consumer : parts_.consumers->positions().consumers) {
    const auto holder = FindHolder(
        {.kind = FileRemoval::Kind::kPayload, .lsn = last, .needed_by = HoldStrength::kEntries},
        {TermsOf(consumer)});
    if (!holder) continue;
    if (holder->owner == HoldOwner::kConsumer) {
      answer->holders.push_back({Kind::kConsumer, consumer.name,
                                 "it keeps old log entries; let it catch up, or drop it"});
    } else if (holder->owner == HoldOwner::kNodeCopy) {
      answer->holders.push_back({Kind::kNode, consumer.name.substr(kCopyHoldPrefix.size()),
                                 "it copies the store, and needs old log entries for that"});
    } else if (holder->owner == HoldOwner::kBackup) {
      answer->holders.push_back(
          {Kind::kArchive, "backup", "a running backup keeps old log entries"});
    } else {
      answer->holders.push_back({Kind::kArchive, "log",
                                 absl::StrCat("old log entries are not archived yet",
                                              archive_error.empty() ? "" : ": ", archive_error)});
    }
  }
  if (answer->holders.size() > before) return;
  answer->holders.push_back({Kind::kLog, "old entries",
                             parts_.replica != nullptr ? "they stay until every node has them"
                                                       : "they are not freed yet"});
}

absl::Status NodeSweeper::SearchRepositories(const NodeRequest& request, FileSearch& search,
                                             NodeAnswer* answer) {
  storage::TreeWalk walk(*parts_.root->file_system(), layout::RepositoryDirectories(),
                         {.vanished = storage::Vanished::kMissingOrReplaced});
  while (walk.Next()) {
    if (walk.depth() < 2 || walk.kind() != storage::FileKind::kDirectory) continue;
    walk.Prune();
    REPOTXN_RETURN_IF_ERROR(
        SearchRepository(walk.path(), request.objects.front().format(), search, answer));
  }
  return walk.status();
}

absl::Status NodeSweeper::SearchRepository(const storage::StorePath& directory, ObjectFormat format,
                                           FileSearch& search, NodeAnswer* answer) {
  CommittedState& state = *parts_.state;
  const auto id = RepositoryId::FromHex(absl::StripSuffix(directory.Name(), ".git"));
  std::optional<RepositoryRow> row;
  if (id.ok()) {
    REPOTXN_ASSIGN_OR_RETURN(row, state.RowOf(*id, ScopedSnapshot(state.registry()).lsn()));
  }
  if (!row) {
    REPOTXN_ASSIGN_OR_RETURN(const auto files, search.InTree(directory, /*with_unnamed=*/false));
    if (!files.empty())
      answer->holders.push_back({Kind::kFile, directory.text(), "it belongs to no repository"});
    return absl::OkStatus();
  }
  if (row->format != format) return absl::OkStatus();
  const auto files = search.InObjects(directory / "objects");
  if (absl::IsDataLoss(files.status())) {
    answer->holders.push_back({Kind::kRepository, row->path,
                               absl::StrCat("it cannot be searched: ", files.status().message())});
    return absl::OkStatus();
  }
  REPOTXN_RETURN_IF_ERROR(files.status());
  for (const storage::StorePath& file : *files) {
    const objects::GitPath name = objects::ClassifyInPacks(file.Name());
    const wal::Lsn removed = name.kind == objects::PathKind::kPackIndex
                                 ? state.packs().RemovalOf(*id, name.pack)
                                 : wal::Lsn::Zero();
    if (name.kind == objects::PathKind::kPack) {
      // Its deletion has begun or failed, or a commit is putting it in place.
      answer->holders.push_back(
          {Kind::kFile, file.text(), "this pack has no index, so it cannot be searched"});
    } else if (removed != wal::Lsn::Zero()) {
      const auto holder = state.registry()->HolderOf(state.DeletionOfPack(*id, removed));
      answer->holders.push_back(
          {Kind::kReader, row->path, WhyReplacedPackStays(*state.registry(), holder)});
    } else if (row->is_removed()) {
      answer->holders.push_back(
          {Kind::kRepository, row->path, DeletedForkHolder(*id, *row).detail});
    } else if (storage::Exists(*state.file_system(), file).value_or(true)) {
      answer->holders.push_back(
          {Kind::kRepository, row->path, "it has its own copy; run an expunge there too"});
    } else {
      // A merge may have moved the objects into a pack that the search has not seen.
      answer->holders.push_back({Kind::kFile, file.text(), "it was replaced during the search"});
    }
  }
  return absl::OkStatus();
}

void SearchBackupDirectory(const std::string& path, const std::vector<ObjectId>& objects,
                           const FileSearch::Pace& pace, NodeAnswer* answer) {
  if (path.empty()) return;
  const auto warn = [answer](const std::string& where, const absl::Status& why) {
    answer->warnings.push_back(
        absl::StrCat("cannot search the backups in ", where, ": ", why.message()));
  };
  const auto directories = ListBackupDirectories(path, pace);
  if (!directories.ok()) return warn(path, directories.status());
  for (const std::string& directory : *directories) {
    const auto opened = backup::OpenBackupDirectory(directory);
    const auto found = opened.ok() ? SearchBackups(opened->get(), objects, pace) : opened.status();
    if (!found.ok()) {
      warn(directory, found.status());
      continue;
    }
    for (const std::string& name : *found)
      answer->backups.push_back(absl::StrCat(name, " in ", directory));
  }
}

}  // namespace repotxn::txn::expunge
