#include "fuzz/scenario/run/client.h"

#include <algorithm>
#include <utility>

#include "absl/cleanup/cleanup.h"
#include "fuzz/scenario/check/observer.h"
#include "fuzz/scenario/run/scheduler.h"
#include "fuzz/scenario/sample_objects.h"
#include "fuzz/scenario/store/captured_edits.h"
#include "fuzz/scenario/store/host_calls.h"
#include "fuzz/scenario/store/object_readers.h"
#include "fuzz/scenario/store/settings.h"
#include "storage/status_macros.h"
#include "txn/capture.h"
#include "txn/fork_network.h"
#include "txn/format/layout.h"
#include "txn/git_operations.h"
#include "txn/read_only.h"
#include "txn/ref_history.h"
#include "txn/ref_selection.h"
#include "txn/shallow_push.h"
#include "txn/write_snapshot.h"

namespace repotxn::scenario {
namespace {

constexpr const char* kUnknownNetwork = "net-unknown";

txn::RepositoryPath PathOf(const std::string& word) { return *txn::RepositoryPath::Parse(word); }
refs::RefName RefOf(const std::string& word) { return *refs::RefName::Parse(word); }
RefFormat FormatOf(const std::string& word) { return *ParseRefFormat(word); }

txn::CreateOptions CreateOptionsOf(const std::string& format = kFiles) {
  return {.format = CurrentSettings().format, .ref_format = FormatOf(format)};
}

absl::StatusOr<std::string> Done(const absl::Status& status) {
  REPOTXN_RETURN_IF_ERROR(status);
  return "ok";
}

// The error of `value`, or what `show` makes of it.
template <typename T, typename Show>
absl::StatusOr<std::string> Shown(const absl::StatusOr<T>& value, Show show) {
  REPOTXN_RETURN_IF_ERROR(value.status());
  return show(*value);
}

txn::FileValue AsWritten(txn::FileValue file, const std::string& word) {
  if (word == kModeless) file.mode = txn::FileValue::kUnsetMode;
  return file;
}

// Builds a sample from its fields. Its parent has to exist.
absl::StatusOr<ObjectId> WriteSample(txn::RepositoryObjects& git, const SampleObject& sample) {
  const objects::Identity who{"A", "a@example.org", 1700000000};
  std::vector<ObjectId> parents;
  if (!sample.parent.empty()) parents.push_back(RefValueOf(sample.parent).oid());
  if (sample.name == "tag")
    return git.WriteTag({.target = parents[0], .name = "v", .tagger = who, .message = "v\n"});
  // The model has no place for a tree without its commit, so fail before writing one.
  if (!parents.empty()) {
    const absl::Status found = git.Info(parents[0]).status();
    if (absl::IsNotFound(found)) return MissingObject(sample.parent);
    REPOTXN_RETURN_IF_ERROR(found);
  }
  REPOTXN_ASSIGN_OR_RETURN(const ObjectId tree,
                           git.EditTree({}, {objects::TreeEdit::Put("f", sample.name)}));
  return git.WriteCommit({tree, parents, who, who, sample.name + "\n"});
}

// Reads the history of every ref, as a pre-receive hook may.
absl::Status RunHook(storage::FileSystem& fs, txn::ObjectStaging& staging) {
  const Scheduler::NoPause no_pause;
  REPOTXN_RETURN_IF_ERROR(staging.CompleteWithRefs());
  const std::string& absolute = staging.absolute_path();
  const storage::StorePath directory =
      txn::layout::Staging() / absolute.substr(absolute.rfind('/') + 1);
  REPOTXN_ASSIGN_OR_RETURN(const Rows rows, ReadBareRepository(fs, directory));
  return WalkWithGit(absolute, rows);
}

std::string ShowListed(const std::vector<std::pair<refs::RefName, refs::RefValue>>& refs) {
  std::string result = "ok";
  for (const auto& [name, value] : refs)
    absl::StrAppend(&result, " ", name.text(), "=", WordOf(value));
  return result;
}

// A symbolic ref has no id, and is shown as "-".
std::string ShowSelected(const txn::RefSelection& selection) {
  std::string result = "ok";
  selection.refs.ForEach([&](const refs::RefList::Ref& ref) {
    absl::StrAppend(&result, " ", ref.name, "=", OrDash(SampleName(std::string(ref.hex))));
    return true;
  });
  return result;
}

}  // namespace

absl::Status Client::Stage(const TransactionId& id, const std::string& path,
                           const std::string& object, const std::string& kind) {
  REPOTXN_ASSIGN_OR_RETURN(auto staging,
                           store_.StageObjects(id, PathOf(path), CurrentSettings().format));
  if (CurrentSettings().is_shallow)
    REPOTXN_RETURN_IF_ERROR(txn::AssumeShallow(*staging, {RefValueOf("c1").oid()}));
  const SampleObject& sample = *FindSample(object);
  txn::IndexPackOptions options;
  if (CurrentSettings().has_hooks) {
    // Only Git knows such a rule, so the store cannot index the pack itself.
    options.fsck_objects = true;
    options.fsck_severities = "missingEmail=warn";
  }
  absl::Status indexed = staging->IndexPack(
      objects::TextSource(kind == "thin" ? sample.thin_pack : sample.full_pack), options);
  // After a failed read the store hands the pack to Git too.
  if (absl::IsUnimplemented(indexed) && faults_.is_disturbed())
    return absl::UnavailableError("cannot run Git in memory");
  // The store hands an incomplete pack to Git for the error message, which fails in memory.
  if (!disk_.has_git() && (absl::IsUnimplemented(indexed) || absl::IsInvalidArgument(indexed)))
    return MissingObject(object);
  REPOTXN_RETURN_IF_ERROR(indexed);
  if (CurrentSettings().has_hooks) REPOTXN_RETURN_IF_ERROR(RunHook(disk_.files(), *staging));
  staging_ = std::move(staging);
  staged_arguments_ = {object, kind};
  return absl::OkStatus();
}

absl::StatusOr<std::string> Client::Bind(const absl::StatusOr<RepositoryId>& id,
                                         std::string* letter) {
  // After a failure the model must not take the letter for the repository that has it now.
  *letter = id.ok() ? names_.Bind(*letter, *id) : "NEW";
  REPOTXN_RETURN_IF_ERROR(id.status());
  return "ok " + *letter;
}

absl::StatusOr<std::string> Client::BindNew(txn::Transaction& txn,
                                            const absl::StatusOr<RepositoryId>& id,
                                            std::string* letter) {
  if (id.ok() && CurrentSettings().is_shallow) {
    const absl::Status found = txn.ReadFile(*id, "shallow").status();
    REPOTXN_RETURN_IF_ERROR(absl::IsNotFound(found) ? txn.PutFile(*id, "shallow", ShallowFile())
                                                    : found);
  }
  return Bind(id, letter);
}

absl::StatusOr<std::string> Client::Perform(txn::Transaction& txn, bool is_read_only, Call* call) {
  using enum Verb;
  for (const Verb verb : {kPush, kAddPack, kLink, kUnlink, kJoinNetwork, kRepack})
    may_lack_objects_ |= call->verb == verb;
  auto result = Dispatch(txn, is_read_only, call);
  // After a failed read the store leaves the packs to Git.
  if (absl::IsUnimplemented(result.status()) && faults_.is_disturbed())
    result = absl::UnavailableError("cannot run Git in memory");
  return result;
}

absl::StatusOr<std::string> Client::Dispatch(txn::Transaction& txn, bool is_read_only, Call* call) {
  using enum Verb;
  std::vector<std::string>& a = call->arguments;
  switch (call->verb) {
    case kOpen:
      return Shown(txn.OpenRepository(PathOf(a[0])),
                   [&](const auto& id) { return "ok " + names_.NameOf(id); });
    case kCreate:
      return BindNew(txn, txn.CreateRepository(PathOf(a[1]), CreateOptionsOf()), &a[0]);
    case kEnsure:
      return BindNew(txn, txn.EnsureRepository(PathOf(a[1]), CreateOptionsOf()), &a[0]);
    case kCreateAs:
      return BindNew(txn, txn.CreateRepository(PathOf(a[1]), CreateOptionsOf(a[2])), &a[0]);
    case kEnsureAs:
      return BindNew(txn, txn.EnsureRepository(PathOf(a[1]), CreateOptionsOf(a[2])), &a[0]);
    case kEnsureGroup:
      return Done(txn.EnsureGroup(a[0]));
    case kRemoveGroup:
      return Done(txn.RemoveGroup(a[0]));
    case kListGroup:
      return Shown(txn.ListGroup(OrEmpty(a[0])), [&](const auto& entries) {
        std::string result = "ok";
        for (const txn::GroupEntry& entry : entries)
          absl::StrAppend(&result, " ", entry.name, "=",
                          entry.repository ? names_.NameOf(*entry.repository) : kGroupRow);
        return result;
      });
    case kGetKey:
      return Shown(txn.GetKey(names_.SpaceOf(a[0]), a[1]),
                   [](const auto& value) { return "ok " + value.value_or("-"); });
    case kPutKey:
      return Done(txn.PutKey(names_.SpaceOf(a[0]), a[1], a[2]));
    case kPutKeys:
      if (std::exchange(has_long_keys_, true)) return kSkipped;
      for (const std::string& key : LongKeys(a[1]))
        REPOTXN_RETURN_IF_ERROR(txn.PutKey(names_.SpaceOf(a[0]), key, "x"));
      return "ok";
    case kDeleteKey:
      return Done(txn.DeleteKey(names_.SpaceOf(a[0]), a[1]));
    case kScanKeys:
      return Shown(
          txn.ScanKeys(names_.SpaceOf(a[0]), OrEmpty(a[1]), OrEmpty(a[2]), std::stoi(a[3])),
          [](const auto& rows) { return ListResult(rows); });
    case kExtend:
      return Done(txn.Extend());
    case kDryRun:
      // A single store is always current.
      REPOTXN_RETURN_IF_ERROR(txn.Confirm());
      return Done(txn.DryRun());
    case kOnce:
      return RunOnce(txn, a[0]);
    case kAnnotate:
      txn.SetActor(a[0], a[0]);
      txn.SetPushOptions({a[0]});
      return "ok";
    case kWriteObject:
    case kSetReadOnly:
    case kRestoreRefs:
    case kRestoreRef:
    case kCaptureFile:
    case kCaptureRemoval:
    case kCaptureDeletion:
    case kCaptureObject:
    case kGitSetRef:
    case kCopyCommits:
    case kSetQuota:
    case kSetSharing:
    case kWriteBlob:
    case kPush:
      if (is_read_only) return Done(txn.AddPack(names_.IdOf(a[0]), nullptr));
      [[fallthrough]];
    default:
      return PerformOnRepository(txn, names_.IdOf(a[0]), call);
  }
}

absl::StatusOr<std::string> Client::RunOnce(txn::Transaction& txn, const std::string& word) {
  // In both cases the store may forbid a retry, which would look like an ignored limit.
  if (has_stray_edit_ || (word == "write" && CurrentSettings().has_small_overlay()))
    return kSkipped;
  return txn.RunOnce("once", [&]() -> absl::StatusOr<std::string> {
    if (std::exchange(*has_run_once_, true)) return "ran twice";
    if (word == "write" && txn.PutKey(txn::KeySpace::OfStore(), "once", "x").ok())
      return "a write in a step";
    return "ok " + word;
  });
}

absl::StatusOr<std::string> Client::PerformOnRepository(txn::Transaction& txn,
                                                        const RepositoryId& id, Call* call) {
  using enum Verb;
  std::vector<std::string>& a = call->arguments;
  const auto word = [](const auto& value) { return "ok " + WordOf(value); };
  switch (call->verb) {
    case kDescribe:
      return Shown(txn.Describe(id), [&](const auto& info) {
        const bool is_right = info.id == id && info.format == CurrentSettings().format;
        return is_right ? "ok " + info.path : "the wrong id or format";
      });
    case kDelete:
      return Done(txn.DeleteRepository(id));
    case kMove:
      return Done(txn.MoveRepository(id, PathOf(a[1])));
    case kUndelete:
      return Done(txn.UndeleteRepository(id, PathOf(a[1])));
    case kLink:
      return Done(txn.LinkAlternate(id, names_.IdOf(a[1])));
    case kUnlink:
      return Done(txn.UnlinkAlternate(id, names_.IdOf(a[1])));
    case kAlternates:
      return Shown(txn.Alternates(id),
                   [&](const auto& ids) { return NamesResult(names_.NamesOf(ids)); });
    case kMembers:
      return Shown(txn.Members(id), [&](const auto& ids) {
        std::vector<std::string> members = names_.NamesOf(ids);
        std::sort(members.begin(), members.end());
        return NamesResult(members);
      });
    case kFork:
    case kForkAs:
    case kForkRefs:
    case kForkNetwork: {
      txn::ForkOptions options{.network = call->verb == kForkNetwork};
      if (call->verb == kForkAs) options.ref_format = FormatOf(a[3]);
      if (call->verb == kForkRefs) options.ref_prefixes = {a[3] == "-" ? "refs/" : a[3]};
      const auto fork = txn.ForkRepository(id, PathOf(a[2]), options);
      const auto pool = fork.ok() ? txn::NetworkOf(txn, *fork) : fork.status();
      // The model needs a name for a pool that the call may have founded.
      a.push_back(pool.ok() && *pool ? names_.BindNetwork(**pool) : kUnknownNetwork);
      return Bind(pool.ok() ? fork : pool.status(), &a[1]);
    }
    case kJoinNetwork: {
      const auto pool = txn.JoinNetwork(id);
      a.push_back(pool.ok() ? names_.BindNetwork(*pool) : kUnknownNetwork);
      return Shown(pool, [&](const auto&) { return "ok " + a.back(); });
    }
    case kSharePacks:
      return Shown(txn.SharePacks(id),
                   [](int64_t packs) { return packs > 0 ? "ok" : "ok unchanged"; });
    case kRefFormat:
      return Shown(txn.ReadRefFormat(id),
                   [](RefFormat format) { return absl::StrCat("ok ", RefFormatName(format)); });
    case kMigrate:
      return Done(txn.SetRefFormat(id, FormatOf(a[1])));
    case kPool:
      return Bind(txn.CreatePool(id, PathOf(a[2])), &a[1]);
    case kPush: {
      REPOTXN_ASSIGN_OR_RETURN(const txn::RepositoryInfo info, txn.Describe(id));
      const absl::Status staged = Stage(txn.id(), info.path, a[1], a[2]);
      // Staging is no call of the transaction, so it cannot say who has purged the repository.
      if (absl::IsAborted(staged)) REPOTXN_RETURN_IF_ERROR(txn.ListDirectory(id, "").status());
      REPOTXN_RETURN_IF_ERROR(staged);
      return Done(txn.AddPack(id, std::exchange(staging_, nullptr)));
    }
    case kAddPack:
      if (staging_ == nullptr) return kSkipped;
      a.insert(a.end(), staged_arguments_.begin(), staged_arguments_.end());
      return Done(txn.AddPack(id, std::exchange(staging_, nullptr)));
    case kHasObject:
      return Shown(txn.ObjectExists(id, RefValueOf(a[1]).oid()),
                   [](bool exists) { return exists ? "ok yes" : "ok no"; });
    case kWriteObject:
    case kResolve: {
      // Nothing can write a commit without its parent.
      if (CurrentSettings().is_shallow && a[1] == "c1") return kSkipped;
      REPOTXN_ASSIGN_OR_RETURN(txn::RepositoryObjects* const git, txn.Objects(id));
      return Shown(
          call->verb == kResolve ? git->Resolve(a[1]) : WriteSample(*git, *FindSample(a[1])),
          [](const ObjectId& oid) { return "ok " + SampleName(oid.ToHex()); });
    }
    case kReadObject:
      return ReadSample(txn, id, *FindSample(a[1]), a[2]);
    case kWriteBlob: {
      const std::string content = FileOf(a[1]).content;
      return Shown(
          txn::WriteBlobStream(txn, id, objects::TextSource(content)),
          [&](const ObjectId& oid) { return oid == BlobIdOf(content) ? "ok" : "the wrong id"; });
    }
    case kSetSharing:
      return Done(txn::SetSharing(txn, id, a[1] == "on"));
    case kIsSharing:
      return Shown(txn::IsSharing(txn, id), [](bool is_on) { return is_on ? "ok on" : "ok off"; });
    case kMerge:
      return Shown(txn.MergePacks(id, {.all = a[1] == "all"}), [](const auto& merge) {
        return merge.packs_merged > 0 ? "ok" : "ok unchanged";
      });
    case kRepack: {
      txn::RepackOptions options;
      options.expire_before = a[1] == "keep" ? absl::InfinitePast() : absl::InfiniteFuture();
      if (a[1] == "expire")
        options.expire_before = kScenarioEpoch + call->begun.clock - kGracePeriod;
      if (a[1] != "recent")
        options.history_since = a[1] == "history" ? absl::InfinitePast() : absl::InfiniteFuture();
      return Done(txn.RepackObjects(id, options).status());
    }
    case kSetReadOnly:
      return Done(txn::SetReadOnly(txn, id, a[1] == "on"));
    case kIsReadOnly:
      return Shown(txn::IsReadOnly(txn, id), [](bool is_on) { return is_on ? "ok on" : "ok off"; });
    case kRestoreRef:
    case kRestoreRefs: {
      const uint64_t now = txn.snapshot_lsn().value();
      const uint64_t lsn = now - std::min<uint64_t>(now, std::stoul(a[1]));
      a.push_back(absl::StrCat(lsn));
      txn::RefRestoreOptions options{.at = wal::Lsn(lsn)};
      if (call->verb == kRestoreRef) options.ref = RefOf(a[2]);
      REPOTXN_ASSIGN_OR_RETURN(const auto changes,
                               store_.ref_history()->StageRestore(txn, id, options));
      std::vector<std::pair<std::string, std::string>> listed;
      listed.reserve(changes.size());
      for (const txn::RefTransition& change : changes)
        listed.emplace_back(change.name.text(), OrEmpty(WordOf(change.new_value)));
      call->listing = ListResult(listed);
      return "ok";
    }
    case kWriteIndexes:
      return Shown(txn.WriteDerivedIndexes(id),
                   [](const auto& indexes) { return indexes.is_changed ? "ok" : "ok unchanged"; });
    case kReadRef:
      return Shown(txn.ReadRef(id, RefOf(a[1])), word);
    case kListRefs:
      return Shown(txn.ListRefs(id, OrEmpty(a[1])), ShowListed);
    case kScanRefs:
      return Shown(txn.ScanRefs(id, OrEmpty(a[1]), OrEmpty(a[2]), std::stoi(a[3])), ShowListed);
    case kSelectRefs:
      // The prefixes around it match nothing, and show whether only one of a list is locked.
      return Shown(txn::SelectRefs(txn, id, {"refs/A/", OrEmpty(a[1]), "refs/zz/"}), ShowSelected);
    case kSetRef:
      return Done(txn.UpdateRef(id, {.name = RefOf(a[1]), .value = RefValueOf(a[2])}));
    case kSwapRef:
    case kUpdateRef:
      return Done(txn.UpdateRef(id, {.name = RefOf(a[1]),
                                     .expected = RefValueOf(a[2]),
                                     .value = RefValueOf(a[3]),
                                     .no_deref = call->verb == kSwapRef}));
    case kReadFile:
      return Shown(txn.ReadFile(id, a[1]), word);
    case kPutFile: {
      if (a[1] != "config") return Done(txn.PutFile(id, a[1], AsWritten(FileOf(a[2]), a[2])));
      if (a[2] != kForeignConfig) {
        // Reading the format would hide whether PutFile does, so the step tries both.
        const absl::Status put =
            txn.PutFile(id, a[1], AsWritten(ConfigOf(a[2], RefFormat::kFiles), a[2]));
        if (!absl::IsFailedPrecondition(put) && !absl::IsInvalidArgument(put)) return Done(put);
        return Done(txn.PutFile(id, a[1], AsWritten(ConfigOf(a[2], RefFormat::kReftable), a[2])));
      }
      const absl::StatusOr<RefFormat> format = txn.ReadRefFormat(id);
      // Unless a fault was the cause, the write fails too, and its error is the result.
      if (!format.ok() && faults_.is_disturbed() && !absl::IsNotFound(format.status()))
        return format.status();
      return Done(txn.PutFile(id, a[1], ConfigOf(a[2], format.value_or(RefFormat::kFiles))));
    }
    case kRemoveFile:
      return Done(txn.RemoveFile(id, a[1]));
    case kMakeDirectory:
      return Done(txn.MakeDirectory(id, a[1]));
    case kRemoveDirectory:
      return Done(txn.RemoveDirectory(id, a[1]));
    case kListDirectory:
      return Shown(txn.ListDirectory(id, OrEmpty(a[1])),
                   [](const auto& names) { return NamesResult(names); });
    case kReadAll:
      return Done(txn.ReadWholeRepository(id));
    case kSnapshot: {
      txn::WriteSnapshotOptions options;
      if (a[1] == "command") options.tracking = txn::ReadTracking::kCommand;
      REPOTXN_ASSIGN_OR_RETURN(txn::WriteSnapshot* const snapshot,
                               txn.OpenWriteSnapshot({id}, options));
      snapshots_[id] = snapshot;
      return ShowSnapshot(txn, id, snapshot->path(id));
    }
    case kCapture:
      return Capture(txn, id, *call);
    case kCaptureFile:
    case kCaptureRemoval:
    case kCaptureDeletion:
    case kCaptureObject:
      return CaptureEdit(disk_.files(), txn, id, *call);
    case kStrayEdit:
      has_stray_edit_ |= a[1] == "snapshot";
      return MakeStrayEdit(disk_.files(), txn, id, a[1]);
    default:
      return PerformHostCall(store_, txn, names_, *call);
  }
}

absl::StatusOr<std::string> Client::ShowSnapshot(txn::Transaction& txn, const RepositoryId& id,
                                                 const storage::StorePath& directory) {
  REPOTXN_ASSIGN_OR_RETURN(const Rows rows, ReadBareRepository(disk_.files(), directory));
  if (may_lack_objects_) return ListResult(rows);
  const Scheduler::NoPause no_pause;
  REPOTXN_ASSIGN_OR_RETURN(const std::string absolute, disk_.files().AbsolutePath(directory));
  const absl::Status walked = WalkWithGit(absolute, rows);
  if (walked.ok()) return ListResult(rows);
  // A purge on demand does not wait for the transaction.
  REPOTXN_RETURN_IF_ERROR(txn.ListDirectory(id, "").status());
  return "a snapshot without its objects: " + walked.ToString();
}

absl::StatusOr<std::string> Client::Capture(txn::Transaction& txn, const RepositoryId& id,
                                            const Call& call) {
  txn::WriteSnapshot* const snapshot = std::exchange(snapshots_[id], nullptr);
  if (snapshot == nullptr) return kSkipped;
  // The transaction may go on after an error, and could not commit with a change that is left.
  absl::Cleanup discard = [&] { txn.Discard(snapshot).IgnoreError(); };
  REPOTXN_ASSIGN_OR_RETURN(
      const objects::GitResult git,
      snapshot->Run(snapshot->Command(id, {"update-ref", "--no-deref", call.arguments[1],
                                           FindSample(call.arguments[2])->hex})));
  if (git.exit_code != 0) return kSkipped;
  REPOTXN_RETURN_IF_ERROR(txn.Capture(snapshot).status());
  std::move(discard).Cancel();
  return "ok";
}

}  // namespace repotxn::scenario
