// Wherever a transaction waits for the host, it burdens neither other repositories nor their
// writers.
#include <fcntl.h>

#include <algorithm>
#include <functional>
#include <map>
#include <string>
#include <thread>
#include <utility>

#include "absl/strings/str_format.h"
#include "protocol/server.h"
#include "storage/os/descriptor.h"
#include "tests/txn/slow_peer_world.h"
#include "txn/activity.h"
#include "txn/export.h"
#include "txn/git_operations.h"
#include "txn/import.h"

namespace repotxn::testing {
namespace {

class HostWaitsTest : public ::testing::TestWithParam<std::string>, protected SlowPeerWorld {
 protected:
  HostWaitsTest() {
    world_.git().Run(
        "git init -q -b main --object-format=sha256 work && cd work\n"
        "commit() { echo $1 >$1; git add $1; git commit -qm $1; git tag $1; }\n"
        "commit base; commit ours; git checkout -q base; commit theirs; commit pushed");
    for (const std::string name : {"ours", "theirs"})
      EXPECT_OK(world_.Push("work", name, "own", "refs/heads/" + name));
    Write(other_, "seen");
  }

  ObjectId Oid(const std::string& name) {
    return world_.git().Oid("git -C work rev-parse " + name);
  }
  absl::Status Wait() {
    if (meanwhile_) std::exchange(meanwhile_, nullptr)();
    return absl::OkStatus();
  }
  absl::Status ReadOther(txn::Transaction& t) {
    REPOTXN_ASSIGN_OR_RETURN(auto* const git, t.Objects(other_));
    REPOTXN_ASSIGN_OR_RETURN(const ObjectId blob, git->Resolve("t"));
    EXPECT_THAT(git->ReadBlob(blob), IsOkAndHolds("seen"));
    return absl::OkStatus();
  }

  // Runs `meanwhile` at the place that the parameter names, and returns the result of the work
  // around it.
  absl::Status WaitWith(std::function<void()> meanwhile) {
    meanwhile_ = std::move(meanwhile);
    absl::Status status = GetParam().starts_with("push ") ? WaitInPush(GetParam().substr(5))
                          : GetParam() == "import"        ? WaitInImport()
                                                          : WaitInCall();
    EXPECT_EQ(meanwhile_, nullptr);
    return status;
  }

  absl::Status WaitInCall() {
    t_ = store().Begin({}).value();
    txn::Transaction& t = *t_;
    // An earlier call on the other repository must leave no hold behind.
    REPOTXN_RETURN_IF_ERROR(ReadOther(t));
    const auto wait = [this](const auto&...) { return Wait(); };
    const auto source = [this](absl::Span<char>) -> absl::StatusOr<size_t> {
      REPOTXN_RETURN_IF_ERROR(Wait());
      return size_t{0};
    };
    const auto after = [this](const absl::Status& status) { return status.ok() ? Wait() : status; };
    const objects::Identity me{"a", "a@example.org", 1};
    const std::map<std::string, std::function<absl::Status()>> places = {
        {"between calls", wait},
        {"between pages", [&] { return after(t.ScanRefs(own_, "", "", 1).status()); }},
        {"between updates",
         [&] {
           return after(t.UpdateRef(
               own_, {.name = Ref("refs/tags/v"), .value = refs::RefValue::Object(Oid("ours"))}));
         }},
        {"write snapshot", [&] { return after(t.OpenWriteSnapshot({own_}, {}).status()); }},
        {"RunOnce", [&] { return t.RunOnce("ask", [&] { return after(ReadOther(t)); }); }},
        {"nested RunOnce",
         [&] { return t.RunOnce("outer", [&] { return t.RunOnce("inner", wait); }); }},
        {"blob sink", [&] { return txn::ReadBlobStream(t, own_, Oid("ours:ours"), wait); }},
        {"blob source", [&] { return txn::WriteBlobStream(t, own_, source).status(); }},
        {"Git input",
         [&] { return txn::RunGit(t, own_, {"version"}, {.input = source}).status(); }},
        {"Git output",
         [&] { return txn::RunGit(t, own_, {"version"}, {.output = wait}).status(); }},
        {"pack source",
         [&] {
           const auto pack = objects::TextSource(PushedPack());
           return store()
               .StageObjects(t.id(), Path("own"), world_.format())
               .value()
               ->IndexPack(
                   [&](absl::Span<char> out) -> absl::StatusOr<size_t> {
                     REPOTXN_RETURN_IF_ERROR(Wait());
                     return pack(out);
                   },
                   {});
         }},
        {"fsck warnings",
         [&] {
           const std::string pack = world_.git().Run(
               "cd work && printf 'object %s\\ntype commit\\ntag t\\n\\n' $(git rev-parse ours) |\n"
               "git hash-object -w -t tag --literally --stdin | git pack-objects -q --stdout");
           return store()
               .StageObjects(t.id(), Path("own"), world_.format())
               .value()
               ->IndexPack(objects::TextSource(pack),
                           {.fsck_objects = true,
                            .on_fsck_warnings = [this](absl::string_view) { EXPECT_OK(Wait()); }});
         }},
        {"merge",
         [&] {
           return txn::Merge(t, own_, Oid("ours"), Oid("theirs"),
                             {.message = "m\n", .author = me, .edit_commit = wait})
               .status();
         }},
        {"rebase",
         [&] {
           return txn::Rebase(t, own_, Oid("ours"), Oid("theirs"),
                              {.committer = me, .edit_commit = wait})
               .status();
         }},
    };
    REPOTXN_RETURN_IF_ERROR(places.at(GetParam())());
    return ReadOther(t);
  }

  absl::Status WaitInImport() {
    std::string stream;
    {
      REPOTXN_ASSIGN_OR_RETURN(const auto exported, txn::OpenExport(store(), Path("own"), {}));
      const txn::ByteSource source = exported->source();
      std::string piece(4096, '\0');
      while (const size_t size = source(absl::MakeSpan(piece)).value())
        stream.append(piece, 0, size);
    }
    const auto also_stage = [this](txn::Transaction& t, const RepositoryId&) -> absl::Status {
      if (!meanwhile_) return absl::OkStatus();
      REPOTXN_RETURN_IF_ERROR(Wait());
      return ReadOther(t);
    };
    REPOTXN_ASSIGN_OR_RETURN(const txn::ImportReport report,
                             store().imports()->Import(Path("copy"), objects::TextSource(stream),
                                                       {.also_stage = also_stage}));
    return report.verdict == txn::ImportVerdict::kImported ? absl::OkStatus()
                                                           : absl::UnknownError("not imported");
  }

  std::string PushedPack() {
    return world_.git().Run("echo theirs..pushed | git -C work pack-objects -q --revs --stdout");
  }

  absl::Status WaitInPush(const std::string& place) {
    protocol::ServerOptions options;
    options.push.allows_anonymous = true;
    const auto callback = [this](protocol::PendingPush& push) -> absl::Status {
      if (!meanwhile_) return absl::OkStatus();
      REPOTXN_RETURN_IF_ERROR(Wait());
      return ReadOther(push.transaction());
    };
    std::jthread beside;
    if (place == "authorize") {
      options.authorize = [this](const protocol::Request&) { return Wait(); };
    } else if (place == "policy" || place == "before_commit") {
      (place == "policy" ? options.push.policy : options.push.before_commit) = callback;
    } else {
      PutWaitingHook(place);
    }
    const std::string command =
        absl::StrCat(Oid("theirs").ToHex(), " ", Oid("pushed").ToHex(), " refs/heads/theirs",
                     std::string(1, '\0'), "report-status object-format=sha256");
    protocol::StringStream stream(
        absl::StrCat(absl::StrFormat("%04x", command.size() + 4), command, "0000", PushedPack()));
    if (has_hook_) {
      beside = std::jthread([this] {
        // The opening returns once the hook reads, and the closing lets it go on.
        const storage::OwnedDescriptor gate(
            open((world_.git().path() + "/gate").c_str(), O_WRONLY | O_CLOEXEC));
        EXPECT_OK(Wait());
      });
    }
    protocol::Server(&store(), options)
        .ServeStateless({.service = protocol::Service::kReceivePack, .path = Path("own")}, stream);
    return absl::StrContains(stream.output(), "ok refs/heads/theirs")
               ? absl::OkStatus()
               : absl::UnknownError(stream.output());
  }

  void PutWaitingHook(const std::string& name) {
    has_hook_ = true;
    world_.git().Run("mkfifo gate");
    std::string script = absl::StrCat("#!/bin/sh\ncd '", world_.git().path(),
                                      "'\nif mkdir waited 2>/dev/null; then cat gate; fi\n");
    EXPECT_OK(world_.Do([&](txn::Transaction& t) -> absl::Status {
      if (name == "proc-receive") {
        script += "printf '000eversion=1\\n00000018ok refs/heads/theirs0000'; cat >/dev/null\n";
        REPOTXN_RETURN_IF_ERROR(t.PutFile(
            own_, "config",
            {t.ReadFile(own_, "config")->content + "[receive]\nprocReceiveRefs = refs/heads\n"}));
      }
      return t.PutFile(own_, "hooks/" + name, {script, 0755});
    }));
  }

  // These run before the transaction begins, or after it has committed.
  static bool IsOutside() {
    return GetParam() == "push authorize" || GetParam().starts_with("push post-");
  }

  std::function<void()> meanwhile_;
  bool has_hook_ = false;
};

TEST_P(HostWaitsTest, ABystandersPacksAreMergedAwayAndTheSnapshotStaysReadable) {
  EXPECT_OK(WaitWith([&] {
    Write(other_, "newer");
    Merge(other_);
    EXPECT_EQ(PacksOf(other_), 1);
  }));
}

TEST_P(HostWaitsTest, WritersGoOn) {
  const absl::Status status = WaitWith([&] {
    Overwrite(20);
    EXPECT_LT(store().Metrics().overlay_bytes, 1 << 19);
    if (GetParam() != "write snapshot" && GetParam() != "pack source") return;
    // Nobody could abort it any more, since it is no longer listed.
    Merge(own_);
    EXPECT_EQ(PacksOf(own_), 1);
  });
  // A push is retried.
  EXPECT_EQ(status.code(), t_ == nullptr ? Code::kOk : Code::kAborted) << status;
}

TEST_P(HostWaitsTest, AnAbortFreesWhatItHolds) {
  const absl::Status status = WaitWith([&] {
    Write(other_, "newer");
    Prune(other_);
    Write(own_, "newer");
    Prune(own_);
    for (const txn::OpenTransaction& open : store().activity()->OpenTransactions())
      EXPECT_TRUE(IsOutside() || store().activity()->Abort(open.id, "").ok());
    EXPECT_EQ(PacksOf(other_), 1);
    EXPECT_TRUE(IsOutside() || PacksOf(own_) == 1) << PacksOf(own_);
  });
  EXPECT_EQ(status.ok(), IsOutside()) << status;
}

class EndedStepTest : public ::testing::Test, protected SlowPeerWorld {};

TEST_F(EndedStepTest, AVerdictFromAFailedReadIsNotReplayed) {
  for (const bool reads_late : {false, true}) {
    int steps = 0;
    const txn::CommitResult result = store().Run({}, [&](txn::Transaction& t) -> absl::Status {
      REPOTXN_RETURN_IF_ERROR(t.RunOnce("ask", [&] {
        ++steps;
        Overwrite(20);
        EXPECT_TRUE(!reads_late || absl::IsAborted(t.ReadFile(own_, "config").status()));
        return absl::OkStatus();
      }));
      return t.PutFile(own_, "description", {"allowed"});
    });
    EXPECT_EQ(result.status.code(), reads_late ? Code::kAborted : Code::kOk) << result.status;
    EXPECT_EQ(result.attempts, reads_late ? 1 : 2);
    EXPECT_EQ(steps, 1);
  }
}

// Outside a step, the host's own Git process misses packs, although no call fails.
TEST_F(EndedStepTest, AVerdictFromALostWriteSnapshotIsNoAnswer) {
  struct Row {
    bool is_step, is_ended;
    Code verdict, result;
    int hooks;
    bool is_captured = false;
  };
  for (const Row& row : {Row{true, true, Code::kPermissionDenied, Code::kPermissionDenied, 1},
                         Row{true, true, Code::kOk, Code::kOk, 1},
                         Row{true, false, Code::kPermissionDenied, Code::kPermissionDenied, 1},
                         Row{true, false, Code::kOk, Code::kOk, 1},
                         Row{false, true, Code::kPermissionDenied, Code::kOk, 2},
                         Row{false, true, Code::kPermissionDenied, Code::kOk, 2, true},
                         Row{false, false, Code::kPermissionDenied, Code::kPermissionDenied, 1}}) {
    int hooks = 0;
    const auto hook = [&] {
      if (++hooks > 1) return absl::OkStatus();
      if (row.is_ended) Overwrite(20);
      return absl::Status(row.verdict, "the hook's verdict");
    };
    const txn::CommitResult result = store().Run({}, [&](txn::Transaction& t) -> absl::Status {
      REPOTXN_ASSIGN_OR_RETURN(auto* const snapshot, t.OpenWriteSnapshot({own_}, {}));
      if (row.is_captured) REPOTXN_RETURN_IF_ERROR(t.Capture(snapshot).status());
      REPOTXN_RETURN_IF_ERROR(row.is_step ? t.RunOnce("hook", hook) : hook());
      return t.PutFile(own_, "description", {"allowed"});
    });
    EXPECT_EQ(result.status.code(), row.result) << row.is_step << row.is_ended << result.status;
    EXPECT_EQ(hooks, row.hooks);
  }
}

TEST_F(EndedStepTest, AWriteSnapshotKeepsItsPacksUntilTheStepEnds) {
  for (const bool opens_in_step : {false, true}) {
    const std::string content = absl::StrCat("old ", opens_in_step);
    Write(own_, content);
    const txn::CommitResult result = store().Run({}, [&](txn::Transaction& t) -> absl::Status {
      txn::WriteSnapshot* snapshot = nullptr;
      if (!opens_in_step) snapshot = t.OpenWriteSnapshot({own_}, {}).value();
      REPOTXN_RETURN_IF_ERROR(t.RunOnce("hook", [&]() -> absl::Status {
        if (opens_in_step) snapshot = t.OpenWriteSnapshot({own_}, {}).value();
        Overwrite(20);
        EXPECT_LT(store().Metrics().overlay_bytes, 1 << 19);
        Write(own_, "newer");
        Prune(own_);
        EXPECT_GT(PacksOf(own_), 1);
        REPOTXN_ASSIGN_OR_RETURN(const auto shown,
                                 snapshot->Run(snapshot->Command(own_, {"cat-file", "-p", "t"})));
        EXPECT_EQ(shown.output, content);
        // A command's own failure is a verdict like any other.
        REPOTXN_ASSIGN_OR_RETURN(const auto absent,
                                 snapshot->Run(snapshot->Command(own_, {"cat-file", "-p", "u"})));
        EXPECT_NE(absent.exit_code, 0);
        return absl::OkStatus();
      }));
      EXPECT_EQ(PacksOf(own_), 1);
      return t.PutFile(own_, "description", {content});
    });
    // The tag that Git has read in the step has moved.
    EXPECT_THAT(result.status, StatusIs(Code::kAborted));
    EXPECT_EQ(result.attempts, 2);
  }
}

TEST_F(EndedStepTest, APackIsStillReceivedAndTheRetryCommitsIt) {
  const std::string pack = world_.git().Run(
      "git init -q --bare --object-format=sha256 from\n"
      "seq 300000 | git -C from hash-object -w --stdin |\n"
      "git -C from pack-objects -q --compression=0 --stdout");
  const ObjectId sent = world_.git().Oid("seq 300000 | git -C from hash-object --stdin");
  txn::RunOptions options;
  options.begin.transaction_id = store().NewTransactionId();
  const std::shared_ptr<txn::ObjectStaging> staging =
      store().StageObjects(options.begin.transaction_id, Path("own"), world_.format()).value();
  const auto receive = [&]() -> absl::Status {
    const auto rest = objects::TextSource(pack);
    int reads = 0;
    const auto source = [&](absl::Span<char> out) {
      // By then the pack is known to be large, and Git has been started.
      if (++reads == 400) Overwrite(20);
      return rest(out.first(std::min<size_t>(out.size(), 4096)));
    };
    REPOTXN_RETURN_IF_ERROR(staging->IndexPack(source, {}));
    return staging->Seal();
  };
  const txn::CommitResult result = store().Run(options, [&](txn::Transaction& t) -> absl::Status {
    REPOTXN_RETURN_IF_ERROR(t.RunOnce("receive", receive));
    REPOTXN_RETURN_IF_ERROR(t.AddPack(own_, staging));
    return t.UpdateRef(own_, {.name = Ref("refs/tags/s"), .value = refs::RefValue::Object(sent)});
  });
  EXPECT_OK(result.status);
  EXPECT_EQ(result.attempts, 2);
}

TEST_F(EndedStepTest, AnAbortReachesAStepThatHasOutlastedItsAttempt) {
  const txn::CommitResult result = store().Run({}, [&](txn::Transaction& t) -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(auto* const snapshot, t.OpenWriteSnapshot({own_}, {}));
    absl::Status verdict = t.RunOnce("hook", [&] {
      Overwrite(20);
      Write(own_, "newer");
      Write(own_, "newest");
      Prune(own_);
      EXPECT_GT(PacksOf(own_), 1);
      EXPECT_OK(store().activity()->Abort(t.id(), ""));
      EXPECT_EQ(PacksOf(own_), 1);
      EXPECT_EQ(objects::RunGit(snapshot->Command(own_, {"version"}), nullptr, {}).status().code(),
                Code::kCancelled);
      return absl::PermissionDeniedError("the hook has missed a pack");
    });
    EXPECT_NE(verdict.code(), Code::kPermissionDenied);
    return verdict;
  });
  EXPECT_EQ(result.status.code(), Code::kCancelled) << result.status;
}

// No retry could use the result, so nothing is kept for the step.
TEST_F(EndedStepTest, OutsideRunAStepEndsWithItsTransaction) {
  t_ = store().Begin({}).value();
  txn::WriteSnapshot* const snapshot = t_->OpenWriteSnapshot({own_}, {}).value();
  std::function<void()> meanwhile;
  const auto sink = [&](absl::string_view) {
    if (meanwhile) std::exchange(meanwhile, nullptr)();
    return absl::OkStatus();
  };
  const absl::Status verdict = t_->RunOnce("hook", [&] {
    // A download survives, but must not spare later processes.
    meanwhile = [&] { Overwrite(20); };
    EXPECT_OK(txn::RunGit(*t_, own_, {"version"}, {.output = sink}));
    Write(own_, "newer");
    Write(own_, "newest");
    Prune(own_);
    EXPECT_EQ(PacksOf(own_), 1);
    EXPECT_EQ(snapshot->Run(snapshot->Command(own_, {"version"})).status().code(), Code::kAborted);
    return absl::PermissionDeniedError("the hook has missed a pack");
  });
  EXPECT_EQ(verdict.code(), Code::kAborted) << verdict;
}

TEST_F(EndedStepTest, ACapturedWriteSnapshotCostsNoRetry) {
  const txn::CommitResult result = store().Run({}, [&](txn::Transaction& t) -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(auto* const snapshot, t.OpenWriteSnapshot({own_}, {}));
    REPOTXN_RETURN_IF_ERROR(t.Capture(snapshot).status());
    REPOTXN_RETURN_IF_ERROR(t.RunOnce("ask", [&] {
      Overwrite(20);
      return absl::OkStatus();
    }));
    return t.PutFile(own_, "description", {"allowed"});
  });
  EXPECT_OK(result.status);
  EXPECT_EQ(result.attempts, 2);
}

INSTANTIATE_TEST_SUITE_P(Places, HostWaitsTest,
                         ::testing::Values("between calls", "between pages", "between updates",
                                           "write snapshot", "RunOnce", "nested RunOnce",
                                           "blob sink", "blob source", "Git input", "Git output",
                                           "pack source", "fsck warnings", "import", "merge",
                                           "rebase", "push authorize", "push policy",
                                           "push before_commit", "push pre-receive", "push update",
                                           "push proc-receive", "push reference-transaction",
                                           "push post-receive", "push post-update"));

}  // namespace
}  // namespace repotxn::testing
