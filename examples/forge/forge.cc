#include "forge.h"

#include <absl/strings/str_cat.h>
#include <absl/strings/str_format.h>
#include <absl/strings/str_join.h>
#include <absl/strings/str_split.h>
#include <repotxn/storage/status_macros.h>
#include <repotxn/txn/git_operations.h>
#include <repotxn/txn/quota.h>

#include <ctime>
#include <tuple>

namespace forge {
namespace {

namespace protocol = repotxn::protocol;
namespace refs = repotxn::refs;
namespace txn = repotxn::txn;
using repotxn::ObjectId;
using repotxn::RepositoryId;

std::string PullRef(int number) { return absl::StrCat("refs/pull/", number, "/head"); }

// One repository in one transaction.
struct Repository {
  txn::Transaction& t;
  RepositoryId id;
  txn::KeySpace keys = txn::KeySpace::OfRepository(id);

  static absl::StatusOr<Repository> Open(txn::Transaction& t, const std::string& path) {
    REPOTXN_ASSIGN_OR_RETURN(const auto parsed, txn::RepositoryPath::Parse(path));
    REPOTXN_ASSIGN_OR_RETURN(const auto id, t.OpenRepository(parsed));
    return Repository{t, id};
  }
  absl::StatusOr<ObjectId> Tip(const std::string& ref) const {
    REPOTXN_ASSIGN_OR_RETURN(const auto name, refs::RefName::Parse(ref));
    REPOTXN_ASSIGN_OR_RETURN(const auto value, t.ReadRef(id, name));
    if (!value.is_object()) return absl::NotFoundError("no ref " + ref);
    return value.oid();
  }
  absl::Status SetRef(const std::string& ref, const ObjectId& oid) const {
    REPOTXN_ASSIGN_OR_RETURN(const auto name, refs::RefName::Parse(ref));
    return t.UpdateRef(id, {.name = name, .value = refs::RefValue::Object(oid)});
  }
  auto Scan(const std::string& prefix) const {
    return t.ScanKeys(keys, prefix, prefix + "\xff", 1000);
  }
  absl::StatusOr<int> Count(const std::string& key) const {
    REPOTXN_ASSIGN_OR_RETURN(const auto last, t.GetKey(keys, key));
    const int next = std::stoi(last.value_or("0")) + 1;
    REPOTXN_RETURN_IF_ERROR(t.PutKey(keys, key, absl::StrCat(next)));
    return next;
  }
  // Fails unless the pull request is in `state`, if one is given.
  absl::StatusOr<Pull> GetPull(int number, const std::string& state = "") const {
    REPOTXN_ASSIGN_OR_RETURN(const auto text, t.GetKey(keys, absl::StrCat("pull/", number)));
    if (!text) return absl::NotFoundError("no such pull request");
    const std::vector<std::string> row = absl::StrSplit(*text, absl::MaxSplits(' ', 3));
    if (!state.empty() && row[0] != state) return absl::FailedPreconditionError("it is " + row[0]);
    return Pull{row[0], row.at(1), row.at(2), row.at(3)};
  }
  absl::Status PutPull(int number, const Pull& pull) const {
    return t.PutKey(keys, absl::StrCat("pull/", number),
                    absl::StrJoin({pull.state, pull.target, pull.merge_commit, pull.title}, " "));
  }
  absl::Status MovePull(int number, const Repository& fork, const ObjectId& tip) const {
    REPOTXN_RETURN_IF_ERROR(txn::CopyCommits(t, fork.id, id, {tip}).status());
    return SetRef(PullRef(number), tip);
  }
  absl::StatusOr<txn::MergeResult> MergePull(int number, const ObjectId& into) const {
    REPOTXN_ASSIGN_OR_RETURN(const ObjectId head, Tip(PullRef(number)));
    return txn::Merge(t, id, into, head,
                      {.message = absl::StrCat("Merge pull request ", number, "\n"),
                       .author = {"Forge", "forge@example.org", std::time(nullptr)}});
  }
};

using Body = absl::FunctionRef<absl::Status(const Repository&)>;

// Runs `body` in a transaction, and again after each conflict.
txn::CommitResult In(txn::Store& store, const std::string& path, Body body) {
  return store.Run({}, [&](txn::Transaction& t) -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(const Repository repository, Repository::Open(t, path));
    return body(repository);
  });
}

absl::Status ProtectBranches(protocol::PendingPush& push) {
  const Repository pushed{push.transaction(), push.repository()};
  for (const protocol::PushedRef& ref : push.refs()) {
    REPOTXN_ASSIGN_OR_RETURN(const auto rule, pushed.t.GetKey(pushed.keys, "protect/" + ref.name));
    REPOTXN_ASSIGN_OR_RETURN(const bool is_allowed, rule ? push.IsFastForward(ref) : true);
    if (!is_allowed) push.Refuse(ref, "protected branch");
    if (!ref.name.starts_with("refs/heads/") && !ref.name.starts_with("refs/tags/"))
      push.Refuse(ref, "only branches and tags can be pushed");
  }
  return absl::OkStatus();
}

// Moves the pull requests of the pushed branches, in the transaction of the push.
absl::Status FollowPulls(protocol::PendingPush& push) {
  const Repository fork{push.transaction(), push.repository()};
  for (const protocol::PushedRef& ref : push.refs()) {
    REPOTXN_ASSIGN_OR_RETURN(const auto links, fork.Scan("source/" + ref.name + " "));
    for (const auto& [key, link] : links) {
      REPOTXN_ASSIGN_OR_RETURN(const auto base_id, RepositoryId::FromHex(link.substr(0, 32)));
      const Repository base{fork.t, base_id};
      const int number = std::stoi(link.substr(32));
      if (ref.is_delete() || !base.GetPull(number, "open").ok()) continue;
      REPOTXN_RETURN_IF_ERROR(base.MovePull(number, fork, ref.new_value));
      push.Print(absl::StrCat("updated pull request ", number, "\n"));
    }
  }
  return absl::OkStatus();
}

}  // namespace

absl::StatusOr<std::unique_ptr<Forge>> Forge::Open(const std::string& root,
                                                   const std::string& socket) {
  auto forge = std::make_unique<Forge>();
  txn::StoreOptions options;
  options.create_if_missing = true;
  REPOTXN_ASSIGN_OR_RETURN(forge->store_, txn::Store::Open(root, options));
  const auto authorize = [](const protocol::Request& request) {
    const bool is_allowed = request.service == protocol::Service::kUploadPack ||
                            request.path.text().starts_with(request.actor + "/");
    return is_allowed ? absl::OkStatus() : absl::PermissionDeniedError("not your repository");
  };
  forge->server_.emplace(forge->store_.get(),
                         protocol::ServerOptions{
                             authorize, {.policy = ProtectBranches, .before_commit = FollowPulls}});
  REPOTXN_ASSIGN_OR_RETURN(forge->ssh_, SshListener::Start(socket, &*forge->server_));
  return forge;
}

absl::Status Forge::Close() {
  ssh_.reset();
  server_.reset();
  return store_->Close();
}

absl::Status Forge::Create(const std::string& path, const txn::CreateOptions& options) {
  REPOTXN_ASSIGN_OR_RETURN(const auto parsed, txn::RepositoryPath::Parse(path));
  const auto body = [&](auto& t) { return t.CreateRepository(parsed, options).status(); };
  return store_->Run({}, body).status;
}

absl::Status Forge::Fork(const std::string& from, const std::string& to) {
  REPOTXN_ASSIGN_OR_RETURN(const auto parsed, txn::RepositoryPath::Parse(to));
  const auto body = [&](const Repository& source) {
    return source.t.ForkRepository(source.id, parsed, {}).status();
  };
  return In(*store_, from, body).status;
}

absl::Status Forge::Protect(const std::string& path, const std::string& ref) {
  return In(*store_, path, [&](auto& r) { return r.t.PutKey(r.keys, "protect/" + ref, ""); })
      .status;
}

absl::Status Forge::SetQuota(const std::string& path, int64_t bytes) {
  return In(*store_, path, [&](auto& r) { return txn::SetQuota(r.t, r.id, bytes); }).status;
}

absl::StatusOr<int> Forge::OpenPull(const std::string& base, const std::string& target,
                                    const std::string& fork, const std::string& source,
                                    const std::string& title) {
  int number = 0;
  const auto body = [&](const Repository& into) -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(const Repository from, Repository::Open(into.t, fork));
    REPOTXN_ASSIGN_OR_RETURN(const ObjectId tip, from.Tip(source));
    REPOTXN_RETURN_IF_ERROR(into.Tip(target).status());
    REPOTXN_ASSIGN_OR_RETURN(number, into.Count("pulls"));
    REPOTXN_RETURN_IF_ERROR(into.MovePull(number, from, tip));
    const std::string link = absl::StrCat(into.id.ToHex(), number);
    REPOTXN_RETURN_IF_ERROR(from.t.PutKey(from.keys, "source/" + source + " " + link, link));
    return into.PutPull(number, {.state = "open", .target = target, .title = title});
  };
  REPOTXN_RETURN_IF_ERROR(In(*store_, base, body).status);
  return number;
}

absl::StatusOr<Pull> Forge::ReadPull(const std::string& base, int number) {
  REPOTXN_ASSIGN_OR_RETURN(const auto t, store_->Begin({}));
  REPOTXN_ASSIGN_OR_RETURN(const Repository repository, Repository::Open(*t, base));
  return repository.GetPull(number);
}

absl::StatusOr<Changes> Forge::Review(const std::string& base, int number) {
  REPOTXN_ASSIGN_OR_RETURN(const auto t, store_->Begin({}));
  REPOTXN_ASSIGN_OR_RETURN(const Repository r, Repository::Open(*t, base));
  REPOTXN_ASSIGN_OR_RETURN(const Pull pull, r.GetPull(number));
  REPOTXN_ASSIGN_OR_RETURN(const ObjectId target, r.Tip(pull.target));
  REPOTXN_ASSIGN_OR_RETURN(const ObjectId head, r.Tip(PullRef(number)));
  REPOTXN_ASSIGN_OR_RETURN(auto* const git, t->Objects(r.id));
  REPOTXN_ASSIGN_OR_RETURN(const auto commits, git->Log(head, {.exclude = {target}}));
  REPOTXN_ASSIGN_OR_RETURN(const auto bases, txn::MergeBase(*t, r.id, target, head));
  const ObjectId start = bases.empty() ? ObjectId() : bases.front();
  REPOTXN_ASSIGN_OR_RETURN(const auto diff,
                           txn::Diff(*t, r.id, start, head, {.makes_patch = true}));
  return Changes{commits, diff.patch};
}

absl::StatusOr<Merged> Forge::Merge(const std::string& base, int number) {
  txn::MergeResult merge;
  const txn::CommitResult result = In(*store_, base, [&](const Repository& r) -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(const Pull pull, r.GetPull(number, "open"));
    REPOTXN_ASSIGN_OR_RETURN(const ObjectId tip, r.Tip(pull.target));
    REPOTXN_ASSIGN_OR_RETURN(merge, r.MergePull(number, tip));
    if (!merge.succeeded())
      return absl::FailedPreconditionError("cannot merge: " + absl::StrJoin(merge.conflicts, ", "));
    REPOTXN_RETURN_IF_ERROR(r.SetRef(pull.target, merge.commit));
    return r.PutPull(number, {"merged", pull.target, merge.commit.ToHex(), pull.title});
  });
  REPOTXN_RETURN_IF_ERROR(result.status);
  return Merged{merge.commit.ToHex(), result.attempts};
}

absl::Status Forge::Enqueue(const std::string& base, int number) {
  const auto body = [&](const Repository& r) -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(Pull pull, r.GetPull(number, "open"));
    REPOTXN_ASSIGN_OR_RETURN(const int place, r.Count("places"));
    pull.state = "queued";
    REPOTXN_RETURN_IF_ERROR(r.PutPull(number, pull));
    const std::string key = absl::StrFormat("queue/%s %010d", pull.target, place);
    return r.t.PutKey(r.keys, key, absl::StrCat(number));
  };
  return In(*store_, base, body).status;
}

absl::StatusOr<int> Forge::RunQueue(const std::string& base, const std::string& target,
                                    const std::function<bool()>& check) {
  std::vector<std::tuple<std::string, int, txn::MergeResult>> train;
  ObjectId start, tip, now;
  const auto build = [&](const Repository& r) -> absl::Status {
    train.clear();
    REPOTXN_ASSIGN_OR_RETURN(tip = start, r.Tip(target));
    REPOTXN_ASSIGN_OR_RETURN(const auto queue, r.Scan("queue/" + target + " "));
    for (const auto& [key, number] : queue) {
      REPOTXN_ASSIGN_OR_RETURN(const auto merge, r.MergePull(std::stoi(number), tip));
      if (merge.succeeded()) tip = merge.commit;
      train.emplace_back(key, std::stoi(number), merge);
    }
    return r.SetRef("refs/queue/head", tip);
  };
  const auto land = [&](const Repository& r) -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(now, r.Tip(target));
    if (now != start) return absl::OkStatus();
    for (const auto& [key, number, merge] : train) {
      REPOTXN_ASSIGN_OR_RETURN(Pull pull, r.GetPull(number, "queued"));
      pull.state = merge.succeeded() ? "merged" : "conflict";
      if (merge.succeeded()) pull.merge_commit = merge.commit.ToHex();
      REPOTXN_RETURN_IF_ERROR(r.PutPull(number, pull));
      REPOTXN_RETURN_IF_ERROR(r.t.DeleteKey(r.keys, key));
    }
    REPOTXN_RETURN_IF_ERROR(r.SetRef("refs/queue/head", ObjectId::Zero(tip.format())));
    return r.SetRef(target, tip);
  };
  for (int round = 1; round <= 10; ++round) {
    REPOTXN_RETURN_IF_ERROR(In(*store_, base, build).status);
    if (!check()) return absl::FailedPreconditionError("the check failed");
    REPOTXN_RETURN_IF_ERROR(In(*store_, base, land).status);
    if (now == start) return round;
  }
  return absl::AbortedError("the branch keeps moving");
}

absl::Status Forge::Mirror(const std::string& path, const std::string& url) {
  const auto body = [&](const Repository& r) -> absl::Status {
    const auto git = [&](const std::vector<std::string>& arguments) {
      return txn::RunGit(r.t, r.id, arguments,
                         {.stages_changes = true, .environment = {{"GIT_ALLOW_PROTOCOL", "git"}}});
    };
    const char *heads = "+refs/heads/*:refs/heads/*", *tags = "+refs/tags/*:refs/tags/*";
    REPOTXN_RETURN_IF_ERROR(git({"fetch", "-q", "--prune", "--", url, heads, tags}).status());
    REPOTXN_ASSIGN_OR_RETURN(const auto head, git({"ls-remote", "--symref", "--", url, "HEAD"}));
    if (!head.output.starts_with("ref: ")) return absl::OkStatus();
    const std::string branch = head.output.substr(5, head.output.find('\t') - 5);
    return git({"symbolic-ref", "--", "HEAD", branch}).status();
  };
  return In(*store_, path, body).status;
}

}  // namespace forge
