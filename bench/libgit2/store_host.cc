#include "bench/libgit2/store_host.h"

#include <set>
#include <string>
#include <utility>

#include "absl/strings/str_split.h"
#include "storage/status_macros.h"
#include "txn/git_operations.h"
#include "txn/repository_objects.h"

namespace repotxn::bench {
namespace {

txn::BeginOptions ReadOnly() {
  txn::BeginOptions options;
  options.access = txn::Access::kReadOnly;
  return options;
}

absl::Status ServeFile(txn::RepositoryObjects& git, const ObjectId& at, const std::string& path,
                       AnswerDigest* answer) {
  REPOTXN_ASSIGN_OR_RETURN(const std::string content, git.ReadPath(at, path));
  UseContent(content, answer);
  return absl::OkStatus();
}

absl::Status ServeTree(txn::RepositoryObjects& git, const ObjectId& at, const std::string& path,
                       AnswerDigest* answer) {
  REPOTXN_ASSIGN_OR_RETURN(const auto directory, git.FindPath(at, path));
  REPOTXN_ASSIGN_OR_RETURN(const auto entries, git.ReadTree(directory.oid));
  if (answer) {
    for (const auto& entry : entries) answer->Add(entry.name).Add(entry.oid.bytes());
  }
  return absl::OkStatus();
}

absl::Status ServeConflicts(txn::Transaction& txn, const RepositoryId& id, const ObjectId& ours,
                            const ObjectId& theirs, AnswerDigest* answer) {
  REPOTXN_ASSIGN_OR_RETURN(const auto merged,
                           txn::Merge(txn, id, ours, theirs, {.only_checks = true}));
  if (merged.conflicts.empty()) return absl::InternalError("a prepared conflict is missing");
  if (answer) {
    for (const std::string& path : merged.conflicts) answer->Add(path);
  }
  return absl::OkStatus();
}

absl::Status ServeLog(txn::RepositoryObjects& git, ObjectId at, AnswerDigest* answer) {
  for (int n = 0; n < kLogCommits; ++n) {
    REPOTXN_ASSIGN_OR_RETURN(const objects::Commit commit, git.ReadCommit(at));
    if (answer) {
      answer->Add(commit.tree.bytes())
          .Add(commit.message)
          .Add(commit.author.time)
          .Add(commit.committer.time);
      for (const ObjectId& parent : commit.parents) answer->Add(parent.bytes());
    }
    at = commit.parents.front();
  }
  return absl::OkStatus();
}

#if __has_include("objects/read/commit_log.h")
absl::StatusOr<std::vector<ObjectId>> ListChanges(txn::Transaction& txn, const RepositoryId& id,
                                                  const ObjectId& tip, const std::string& path,
                                                  HostCall call) {
  objects::LogOptions options{.path = path, .limit = kHistoryCommits};
  if (call == HostCall::kFileChanges)
    options = {.path = path, .follows_first_parent = true, .visits_max = kChangesCommits};
  REPOTXN_ASSIGN_OR_RETURN(auto* git, txn.Objects(id));
  return git->Log(tip, options);
}
#else
// This file is also built with releases that have no Log().
absl::StatusOr<std::vector<ObjectId>> ListChanges(txn::Transaction& txn, const RepositoryId& id,
                                                  const ObjectId& tip, const std::string& path,
                                                  HostCall call) {
  std::vector<ObjectId> listed;
  if (call == HostCall::kFileHistory) {
    const std::string limit = std::to_string(-kHistoryCommits);
    REPOTXN_ASSIGN_OR_RETURN(const auto run,
                             txn::RunGit(txn, id, {"rev-list", limit, tip.ToHex(), "--", path}));
    for (const absl::string_view hex : absl::StrSplit(run.output, '\n', absl::SkipEmpty())) {
      REPOTXN_ASSIGN_OR_RETURN(listed.emplace_back(), ObjectId::FromHex(hex));
    }
    return listed;
  }
  REPOTXN_ASSIGN_OR_RETURN(auto* git, txn.Objects(id));
  ObjectId at = tip, child;
  objects::TreeEntry of_child;
  for (int n = 0; n <= kChangesCommits; ++n) {
    REPOTXN_ASSIGN_OR_RETURN(const objects::Commit commit, git->ReadCommit(at));
    const auto entry = git->FindPath(commit.tree, path).value_or(objects::TreeEntry());
    if (std::exchange(of_child, entry) != entry && n > 0) listed.push_back(child);
    if (n < kChangesCommits) child = std::exchange(at, commit.parents.front());
  }
  return listed;
}
#endif

#if __has_include("objects/read/tree_diff.h")
absl::Status ServeComparison(txn::Transaction& txn, const RepositoryId& id, const ObjectId& one,
                             const ObjectId& other, HostCall call, AnswerDigest* answer) {
  if (call == HostCall::kAheadBehind) {
    REPOTXN_ASSIGN_OR_RETURN(auto* git, txn.Objects(id));
    REPOTXN_ASSIGN_OR_RETURN(const auto counts, git->CountAheadBehind(one, other));
    if (answer) answer->Add(counts.ahead).Add(counts.behind);
    return absl::OkStatus();
  }
  REPOTXN_ASSIGN_OR_RETURN(
      const auto diff,
      txn::Diff(txn, id, one, other, {.finds_renames = call == HostCall::kRenamedFiles}));
  if (!answer) return absl::OkStatus();
  std::set<std::string> paths = {""};
  for (const objects::ChangedFile& file : diff.files) paths.insert({file.old_path, file.path});
  for (const std::string& path : paths) answer->Add(path);
  return absl::OkStatus();
}

absl::StatusOr<txn::MergeResult> PickOnto(txn::Transaction& txn, const RepositoryId& id,
                                          const ObjectId& onto, const ObjectId& commit,
                                          const objects::Identity& committer) {
  return txn::CherryPick(txn, id, onto, commit, {.committer = committer});
}
#else
// Earlier releases have Git compare, and pick by a rebase.
absl::Status ServeComparison(txn::Transaction& txn, const RepositoryId& id, const ObjectId& one,
                             const ObjectId& other, HostCall call, AnswerDigest* answer) {
  const std::string a = one.ToHex(), b = other.ToHex();
  if (call == HostCall::kAheadBehind) {
    REPOTXN_ASSIGN_OR_RETURN(
        const auto run,
        txn::RunGit(txn, id, {"rev-list", "--count", "--left-right", a + "..." + b}));
    for (const auto count : absl::StrSplit(run.output, '\t')) {
      if (answer) answer->Add(std::stoll(std::string(count)));
    }
    return absl::OkStatus();
  }
  REPOTXN_ASSIGN_OR_RETURN(const auto run,
                           txn::RunGit(txn, id, {"diff-tree", "-r", "-z", "--name-only", a, b}));
  const std::set<std::string> paths = absl::StrSplit(run.output, '\0');
  for (const std::string& path : paths) {
    if (answer) answer->Add(path);
  }
  return absl::OkStatus();
}

absl::StatusOr<txn::MergeResult> PickOnto(txn::Transaction& txn, const RepositoryId& id,
                                          const ObjectId& onto, const ObjectId& commit,
                                          const objects::Identity& committer) {
  return txn::Rebase(txn, id, onto, commit, {.committer = committer});
}
#endif

absl::Status ServeIds(const absl::StatusOr<std::vector<ObjectId>>& ids, AnswerDigest* answer) {
  if (ids.ok() && answer) {
    for (const ObjectId& id : *ids) answer->Add(id.bytes());
  }
  return ids.status();
}

class StoreHost final : public Host {
 public:
  StoreHost(const Workload& workload, txn::Store* store, std::vector<RepositoryId> ids)
      : Host(workload.threads), workload_(workload), store_(store), ids_(std::move(ids)) {}

 private:
  absl::Status Serve(int thread, int64_t number, AnswerDigest* answer) override {
    if (workload_.call == HostCall::kCreate)
      return Create(NewRepositoryName(thread, number), answer);
    const RepositoryId& id = ids_[static_cast<size_t>(workload_.RepositoryOf(thread, number))];
    if (!workload_.writes()) return Read(id, workload_.RequestAt(number), answer);

    REPOTXN_ASSIGN_OR_RETURN(const auto branch, refs::RefName::Parse(BranchOfThread(thread)));
    ObjectId tip;
    const auto result = store_->Run({}, [&](txn::Transaction& txn) -> absl::Status {
      REPOTXN_ASSIGN_OR_RETURN(tip, NewTip(txn, id, thread, number));
      return txn.UpdateRef(id, {.name = branch, .value = refs::RefValue::Object(tip)});
    });
    if (answer) answer->Add(tip.bytes());
    if (!result.status.ok() || !workload_.is_read_by_git) return result.status;
    return ReadWithGit(id, thread, number);
  }

  absl::Status ReadWithGit(const RepositoryId& id, int thread, int64_t number) {
    REPOTXN_ASSIGN_OR_RETURN(const auto reader, store_->Begin(ReadOnly()));
    const std::string file = BranchOfThread(thread) + ":" + workload_.RequestAt(number).name;
    REPOTXN_ASSIGN_OR_RETURN(const auto run, txn::RunGit(*reader, id, {"cat-file", "blob", file}));
    if (run.output == NewFileContent(thread, number)) return absl::OkStatus();
    return absl::DataLossError("Git does not see the last commit of " + file);
  }

  absl::Status Create(const std::string& name, AnswerDigest* answer) {
    REPOTXN_ASSIGN_OR_RETURN(const auto path, txn::RepositoryPath::Parse(name));
    RepositoryId id;
    const auto result = store_->Run({}, [&](txn::Transaction& txn) -> absl::Status {
      REPOTXN_ASSIGN_OR_RETURN(id, txn.CreateRepository(path, {}));
      return absl::OkStatus();
    });
    if (!result.status.ok() || !answer) return result.status;
    REPOTXN_ASSIGN_OR_RETURN(const auto txn, store_->Begin(ReadOnly()));
    REPOTXN_ASSIGN_OR_RETURN(const auto head, txn->ReadRef(id, refs::RefName::Literal("HEAD")));
    answer->Add(head.target().text());
    return absl::OkStatus();
  }

  absl::Status Read(const RepositoryId& id, const HostRequest& request, AnswerDigest* answer) {
    REPOTXN_ASSIGN_OR_RETURN(const auto txn, store_->Begin(ReadOnly()));
    if (workload_.call == HostCall::kListRefs) {
      REPOTXN_ASSIGN_OR_RETURN(const auto listed, txn->ListRefs(id, request.name));
      if (answer) {
        for (const auto& [name, value] : listed) answer->Add(name.text()).Add(value.oid().bytes());
      }
      return absl::OkStatus();
    }
    REPOTXN_ASSIGN_OR_RETURN(auto* git, txn->Objects(id));
    REPOTXN_ASSIGN_OR_RETURN(const ObjectId at, request.commit.empty()
                                                    ? git->Resolve(kMainBranch)
                                                    : ObjectId::FromHex(request.commit));
    if (workload_.call == HostCall::kReadFile) return ServeFile(*git, at, request.name, answer);
    if (workload_.call == HostCall::kListTree) return ServeTree(*git, at, request.name, answer);
    if (workload_.call == HostCall::kLog) return ServeLog(*git, at, answer);
    if (workload_.call == HostCall::kFileChanges || workload_.call == HostCall::kFileHistory)
      return ServeIds(ListChanges(*txn, id, at, request.name, workload_.call), answer);
    REPOTXN_ASSIGN_OR_RETURN(const ObjectId ancestor, ObjectId::FromHex(request.name));
    if (workload_.call == HostCall::kMergeBase)
      return ServeIds(txn::MergeBase(*txn, id, at, ancestor), answer);
    if (workload_.call == HostCall::kConflict)
      return ServeConflicts(*txn, id, at, ancestor, answer);
    if (workload_.call >= HostCall::kAheadBehind)
      return ServeComparison(*txn, id, at, ancestor, workload_.call, answer);
    REPOTXN_ASSIGN_OR_RETURN(const bool descends, git->IsAncestor(ancestor, at));
    if (answer) answer->Add(descends ? 1 : 0);
    return absl::OkStatus();
  }

  absl::StatusOr<ObjectId> NewTip(txn::Transaction& txn, const RepositoryId& id, int thread,
                                  int64_t number) {
    const HostRequest& request = workload_.RequestAt(number);
    if (workload_.call == HostCall::kMoveRef) return ObjectId::FromHex(request.commit);
    const objects::Identity author{kAuthorName, kAuthorEmail, kFirstCommitTime + number};
    if (workload_.call != HostCall::kCommit) {
      REPOTXN_ASSIGN_OR_RETURN(const ObjectId ours, ObjectId::FromHex(request.commit));
      REPOTXN_ASSIGN_OR_RETURN(const ObjectId theirs, ObjectId::FromHex(request.name));
      const txn::MergeOptions options{.message = kCommitMessage, .author = author};
      REPOTXN_ASSIGN_OR_RETURN(const auto merged,
                               workload_.call == HostCall::kMerge
                                   ? txn::Merge(txn, id, ours, theirs, options)
                               : workload_.call == HostCall::kPick
                                   ? PickOnto(txn, id, ours, theirs, author)
                                   : txn::Rebase(txn, id, ours, theirs, {.committer = author}));
      if (!merged.succeeded() && workload_.allows_conflicts) return ours;
      if (!merged.succeeded()) return absl::InternalError("a prepared merge failed");
      return merged.commit;
    }
    REPOTXN_ASSIGN_OR_RETURN(auto* git, txn.Objects(id));
    const auto tip = git->Resolve(BranchOfThread(thread));
    if (!tip.ok() && !absl::IsNotFound(tip.status())) return tip.status();
    objects::Commit commit{.author = author, .committer = author, .message = kCommitMessage};
    if (tip.ok()) commit.parents = {*tip};
    const auto edit = objects::TreeEdit::Put(request.name, NewFileContent(thread, number));
    REPOTXN_ASSIGN_OR_RETURN(commit.tree, git->EditTree(tip.value_or(ObjectId()), {edit}));
    return git->WriteCommit(commit);
  }

  const Workload workload_;
  txn::Store* const store_;
  const std::vector<RepositoryId> ids_;
};

}  // namespace

std::unique_ptr<Host> NewStoreHost(const Workload& workload, txn::Store* store,
                                   std::vector<RepositoryId> ids) {
  return std::make_unique<StoreHost>(workload, store, std::move(ids));
}

}  // namespace repotxn::bench
