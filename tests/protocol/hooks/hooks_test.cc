// Hooks and receive.* settings, through stateless pushes. The expected values are stock Git's.
#include <filesystem>
#include <thread>

#include "absl/strings/str_replace.h"
#include "gmock/gmock.h"
#include "tests/protocol/hooks/hooks_fixture.h"
#include "tests/runner/labels.h"

REPOTXN_LABEL("*.ConcurrentWritersTakeTurns", kThreads);

namespace repotxn::protocol {
namespace {

using absl::StrCat;
using ::testing::AllOf;
using ::testing::HasSubstr;
using ::testing::Not;
using ::testing::StartsWith;

// Prints its name, arguments and input.
constexpr const char* kEchoHook = "echo ${0##*/} \"$@\"; cat";
// Defines `pkt`, agrees on version 1 and then reads up to `flushes` flush packets to stderr.
std::string ProcReceiveHook(int flushes, const std::string& rest) {
  return StrCat(R"(pkt() { printf '%04x%s' $((${#1} + 4)) "$1"; }
take() {
  while n=$(dd bs=1 count=4 status=none) && [ "$n" != 0000 ]; do
    dd bs=1 count=$((0x$n - 4)) status=none | tr '\0\n' '  ' >&2; echo >&2
  done
}
take; printf '001aversion=1\0push-options0000'
for i in $(seq )",
                flushes, "); do take; done\n", rest, "\nprintf 0000");
}

TEST_F(HooksTest, RunInGitsOrder) {
  Configure("[receive]\ndenyDeletes = true");
  for (const char* name :
       {"pre-receive", "update", "reference-transaction", "post-receive", "post-update"}) {
    Install(name, kEchoHook);
  }
  SetRef("refs/heads/old", At("@1"));
  const Pushed pushed = Push({advance_, "@1 @0 refs/heads/old"});
  EXPECT_EQ(pushed.report, "ok refs/heads/main\nng refs/heads/old deletion prohibited\n");
  EXPECT_EQ(pushed.messages,
            "pre-receive\n@1 @2 refs/heads/main\n@1 @0 refs/heads/old\n"
            "update refs/heads/main @1 @2\n"
            "reference-transaction prepared\n@1 @2 refs/heads/main\n"
            "reference-transaction committed\n@1 @2 refs/heads/main\n"
            "post-receive\n@1 @2 refs/heads/main\n"
            "post-update refs/heads/main\n"
            "error: denying ref deletion for refs/heads/old\n");
  EXPECT_TRUE(pushed.result.has_refusal());
}

TEST_F(HooksTest, LearnWhoPushesWhere) {
  const std::string script =
      "echo $REMOTE_USER $REMOTE_ADDR $REPOTXN_REPOSITORY ${#REPOTXN_REPOSITORY_ID} "
      "[$GIT_PUSH_OPTION_COUNT] [${GIT_QUARANTINE_PATH:+q}] [$REPOTXN_LSN]";
  for (const char* name : {"pre-receive", "update", "post-receive"}) Install(name, script);
  const Pushed pushed = Push({advance_});
  EXPECT_EQ(pushed.messages, StrCat("ann 192.0.2.1 app 32 [0] [q] []\n"
                                    "ann 192.0.2.1 app 32 [] [] []\n"
                                    "ann 192.0.2.1 app 32 [0] [] [",
                                    pushed.result.commit->lsn.value(), "]\n"));
}

TEST_F(HooksTest, ReferenceTransactionRefusesTheWholePush) {
  Install("reference-transaction", "echo $1; test $1 != prepared");
  const Pushed pushed = Push({advance_, "@0 @2 refs/heads/b"});
  EXPECT_EQ(pushed.messages, "prepared\naborted\n");
  EXPECT_THAT(pushed.report, StartsWith("ng refs/heads/main ref updates aborted by hook\nng "));
  EXPECT_EQ(Refs(), unchanged_);
}

TEST_F(HooksTest, RetryRunsNoHookAgainUnlessTheUpdatesChange) {
  Install("update", "echo update; echo $1 >>log");
  Install("reference-transaction", "echo $1 $(cut -d' ' -f3)");
  Put("log", "first\n");
  int attempts = 0;
  options_.push.policy = [&](PendingPush&) {
    if (++attempts == 1) Put("log", "first\nrival\n");
    if (attempts == 2) SetRef("refs/heads/b", At("@1"));
    return absl::OkStatus();
  };
  Restart();
  EXPECT_THAT(Push({advance_, "@0 @2 refs/heads/b"}).messages,
              StartsWith("update\nupdate\nprepared refs/heads/main refs/heads/b\n"
                         "aborted refs/heads/main refs/heads/b\n"
                         "prepared refs/heads/main\ncommitted refs/heads/main\n"));
  EXPECT_EQ(attempts, 3);
  EXPECT_EQ(File("log"), "first\nrival\nrefs/heads/main\nrefs/heads/b\n");
}

TEST_F(HooksTest, AConflictOnAWriteOfPreparedRefusesThePush) {
  Install("reference-transaction", "[ $1 != prepared ] || echo hook >state");
  Put("state", "first\n");
  int attempts = 0;
  options_.push.policy = [&](PendingPush&) {
    if (++attempts == 1) Put("state", "rival\n");
    return absl::OkStatus();
  };
  Restart();
  EXPECT_THAT(Push({advance_}).report, StartsWith("ng refs/heads/main "));
  EXPECT_EQ(Refs(), unchanged_);
  EXPECT_EQ(File("state"), "rival\n");
  EXPECT_EQ(Push({advance_}).report, "ok refs/heads/main\n");
  EXPECT_EQ(File("state"), "hook\n");
}

TEST_F(HooksTest, PreparedAppendsToTheFileOfAnEarlierHookAndARival) {
  Install("update", "echo update >>log");
  Install("reference-transaction", "[ $1 != prepared ] || echo prepared >>log");
  Put("log", "first\n");
  int attempts = 0;
  options_.push.policy = [&](PendingPush&) {
    if (++attempts == 1) Put("log", "first\nrival\n");
    return absl::OkStatus();
  };
  Restart();
  EXPECT_EQ(Push({advance_}).report, "ok refs/heads/main\n");
  EXPECT_EQ(File("log"), "first\nrival\nupdate\nprepared\n");
}

TEST_F(HooksTest, PreparedMayWriteObjectsThatNeedThoseOfThePushAndOfEarlierHooks) {
  const std::string git =
      "git -c core.hooksPath=/dev/null -c user.name=A -c user.email=a@example.org ";
  Install("update", git + "tag -m first first $3");
  Install("reference-transaction",
          "[ $1 != prepared ] || " + git + "-c advice.nestedTag=false tag -m second second first");
  const Pushed pushed = Push({advance_});
  EXPECT_EQ(pushed.messages, "");
  EXPECT_EQ(pushed.report, "ok refs/heads/main\n");
  EXPECT_EQ(Git("rev-parse second^{}"), "@2\n");
  EXPECT_EQ(Git("fsck --no-progress"), "");
}

TEST_F(HooksTest, ExhaustedRetriesAreTold) {
  int rivals = 0;
  options_.push.retries_max = 1;
  options_.push.policy = [&](PendingPush&) {
    Configure(StrCat("# ", ++rivals));
    return absl::OkStatus();
  };
  Restart();
  EXPECT_TRUE(Push({advance_}).result.retries_exhausted());
}

TEST_F(HooksTest, WritesCommitWithThePushOrAfterIt) {
  Install("pre-receive", "git config hooks.seen yes; mkdir audit; cat >audit/last; rm old");
  Install("update",
          "git update-ref refs/backup/main $2; git tag -m note note $3; git pack-refs --all");
  Install("post-receive", "git update-ref refs/deployed/last main; git update-server-info");
  Configure("[user]\nname = Server\nemail = server@example.org");
  Put("old", "x");
  const Pushed pushed = Push({advance_});
  EXPECT_EQ(pushed.messages, "");
  EXPECT_EQ(store_->committed_lsn().value(), pushed.result.commit->lsn.value() + 1);
  EXPECT_EQ(Git("rev-parse backup/main deployed/last note^{}"), "@1\n@2\n@2\n");
  EXPECT_EQ(Git("config hooks.seen"), "yes\n");
  EXPECT_EQ(File("audit/last"), advance_ + "\n");
  EXPECT_EQ(File("old"), "absent");
  EXPECT_THAT(File("info/refs"), HasSubstr("@2\trefs/deployed/last\n"));
  EXPECT_EQ(Git("fsck --no-progress"), "");
}

TEST_F(HooksTest, PusherIsToldOfWritesThatAreNotKept) {
  Install("update", "touch seen; exit 1");
  EXPECT_THAT(Push({advance_}).messages, HasSubstr("what its hooks wrote was not kept"));
  EXPECT_EQ(File("seen"), "absent");

  Install("update", "touch seen seen.lock");
  Install("post-receive", "ln -s seen link; echo '[broken' >config; touch later");
  EXPECT_THAT(Push({advance_}).messages,
              StartsWith("warning: a hook's write was not kept: link (symlink)\n"
                         "warning: a hook's write was not kept: config ("));
  EXPECT_EQ(File("seen") + File("later"), "");
}

TEST_F(HooksTest, WriteBeforeTheCommitThatCannotBeKeptRefusesThePush) {
  for (const char* name : {"pre-receive", "update", "reference-transaction"}) {
    for (const auto& [script, named] : std::map<std::string, std::string>{
             {"ln -sf HEAD link", "link (symlink)"},
             {"echo '[broken' >config", "config ("},
             {"truncate -s 65M large", "large (too large)"},
             {"echo nonsense >refs/heads/bad", "damaged their copy"}}) {
      Install(name, "touch seen; " + script);
      const Pushed pushed = Push({advance_});
      EXPECT_THAT(pushed.report, StartsWith("ng refs/heads/main ")) << name << ": " << script;
      EXPECT_THAT(pushed.messages, AllOf(StartsWith("error: "), HasSubstr(named))) << name;
      EXPECT_EQ(File("seen"), "absent");
    }
    Install(name, "true");
  }
  EXPECT_EQ(Refs(), unchanged_);
}

TEST_F(HooksTest, CheckOfTheHooksRefusesBeforeAnyRuns) {
  Install("pre-receive", "echo ran");
  options_.push.check_hooks = [] { return absl::UnavailableError("other hooks"); };
  Restart();
  const Pushed pushed = Push({advance_});
  EXPECT_EQ(pushed.result.status, absl::UnavailableError("other hooks"));
  EXPECT_EQ(pushed.messages, "");
  EXPECT_EQ(Refs(), unchanged_);
}

TEST_F(HooksTest, HookCannotMakeItsRepositoryShare) {
  Install("update", "touch repotxn-shares-objects");
  EXPECT_THAT(Push({advance_}).messages, HasSubstr("not kept: repotxn-shares-objects"));
  EXPECT_EQ(File("repotxn-shares-objects"), "absent");
}

TEST_F(HooksTest, ShallowFetchesOfHooksAreKept) {
  Shell("git checkout -q --orphan up; for i in a b c; do git commit -q --allow-empty -m $i; done");
  const std::string source = StrCat(" file://", git_.Tree("work"), " up:refs/heads/up");
  Install("update", "git fetch -q --depth=1" + source);
  Install("post-receive", "git fetch -q --depth=2" + source);
  EXPECT_EQ(Push({advance_}).messages, "");
  EXPECT_EQ(File("shallow"), Shell("git rev-parse up~"));

  Install("update", "true");
  Install("post-receive", "git fetch -q --unshallow" + source);
  EXPECT_EQ(Push({"@0 @2 refs/heads/other"}).messages, "");
  EXPECT_EQ(File("shallow"), "absent");
  EXPECT_EQ(Git("rev-list --count up"), "3\n");
}

TEST_F(HooksTest, ConflictingWriteRefusesThePush) {
  Install("update", "git update-ref refs/backup/last $3");
  options_.push.policy = [&](PendingPush&) {
    SetRef("refs/backup/last", At("@1"));
    return absl::OkStatus();
  };
  Restart();
  EXPECT_THAT(Push({advance_}).report, HasSubstr("a hook wrote refs/backup/last, which changed"));
  EXPECT_EQ(Refs(), "@1 refs/backup/last\n" + unchanged_);
}

TEST_F(HooksTest, ConcurrentWritersTakeTurns) {
  Put("before", "0\n");
  Put("after", "0\n");
  Install("update", "echo $(($(cat before) + 1)) >before");
  Install("post-update", "echo $(($(cat after) + 1)) >after");
  EXPECT_EQ(Push({advance_}).messages, "");
  {
    std::vector<std::jthread> pushers;
    for (const char* name : {"a", "b", "c", "d"}) {
      pushers.emplace_back(
          [this, name] { EXPECT_EQ(Push({StrCat("@0 @2 refs/heads/", name)}).messages, ""); });
    }
  }
  EXPECT_EQ(File("before") + File("after"), "5\n5\n");
}

TEST_F(HooksTest, BackgroundJobKeepsItsRepositoryAndItsWrites) {
  Shell("mkfifo @H/go @H/done");
  Install("post-receive",
          "setsid sh -c 'cat @H/go; git rev-parse main >late; : >@H/done' >/dev/null 2>&1 &");
  EXPECT_EQ(Push({advance_}).report, "ok refs/heads/main\n");
  Shell(": >@H/go; cat @H/done");
  server_->Shutdown();
  EXPECT_EQ(File("late"), "@2\n");
  EXPECT_TRUE(std::filesystem::is_empty(git_.Tree("store/snapshots")));
}

TEST_F(HooksTest, JobOverTheLimitLosesItsRepositoryButRunsOn) {
  Shell("mkfifo @H/go @H/done");
  Install("post-receive", "(cat @H/go; ls HEAD >@H/done 2>&1) >/dev/null 2>&1 &");
  options_.push.hook_jobs_max = 0;
  Restart();
  Push({advance_});
  server_->Shutdown();
  EXPECT_THAT(Shell(": >@H/go; cat @H/done"), HasSubstr("No such file"));
}

TEST_F(HooksTest, ServerHooksComeFirstWhateverTheRepositorySays) {
  InstallOutside("server/update", "echo server; test $1 != refs/heads/no");
  InstallOutside("shared/update", "echo shared");
  Install("update", "echo own");
  Put("custom/update", "echo custom", 0755);
  options_.push.hooks_directory = git_.Tree("server");
  Restart();
  int count = 0;
  for (const auto& [path, messages] :
       std::map<std::string, std::string>{{"hooks", "server\nown\n"},
                                          {"@H/shared", "server\nshared\n"},
                                          {"./custom/", "server\ncustom\n"},
                                          {"/dev/null", "server\n"}}) {
    Configure("hooksPath = " + path);
    EXPECT_EQ(Push({StrCat("@0 @2 refs/heads/b", ++count)}).messages, messages) << path;
  }
  request_.path = *txn::RepositoryPath::Parse("new");
  pack_ = Shell("echo @2 | git pack-objects -q --revs --stdout");
  EXPECT_EQ(Push({"@0 @2 refs/heads/no"}).report, "ng refs/heads/no hook declined\n");
  EXPECT_EQ(Push({"@0 @2 refs/heads/yes"}).messages, "server\nCreated repository new\n");
}

TEST_F(HooksTest, HintsAtHooksThatDoNotRun) {
  Put("hooks/pre-receive", "exit 1");
  Shell("mkdir @H/shared @H/server; echo 'exit 1' >@H/shared/update; ln -s gone @H/server/update");
  const auto ignored = [](absl::string_view path, absl::string_view why) {
    return StrCat("hint: The '", path, "' hook was ignored because it's ", why, ".\n");
  };
  const auto missing = [](absl::string_view path) {
    return StrCat("hint: The repository's hooks were ignored because core.hooksPath '", path,
                  "' is not an existing directory.\n");
  };
  int count = 0;
  for (const auto& [config, messages] : std::map<std::string, std::string>{
           {"", ignored("hooks/pre-receive", "not set as executable")},
           {"[advice]ignoredHook = false", ""},
           {"hooksPath = @H/shared", ignored("@H/shared/update", "not set as executable")},
           {"hooksPath = @H/gone", missing("@H/gone")},
           {"hooksPath = gone", missing("gone")},
           {"hooksPath = config", missing("config")},
           {"hooksPath = hooks/", ignored("hooks/pre-receive", "not set as executable")},
           {"hooksPath = /dev/null", ""}}) {
    Configure(config);
    const Pushed pushed = Push({StrCat("@0 @2 refs/heads/b", ++count)});
    EXPECT_EQ(pushed.messages, messages) << config;
    EXPECT_TRUE(pushed.result.committed()) << config;
  }
  Configure("hooksPath = /dev/null");
  options_.push.hooks_directory = git_.Tree("server");
  Restart();
  EXPECT_EQ(Push({advance_}).messages,
            ignored("@H/server/update", "a symbolic link to a missing file"));
}

TEST_F(HooksTest, NamesAMissingInterpreter) {
  Install("pre-receive", "#!/no/such\n");
  EXPECT_EQ(Push({advance_}).messages,
            "hook pre-receive: the interpreter in the #! line was not found: /no/such\n");
  Install("pre-receive", "#!/bin/sh\r\nexit 0\r\n");
  EXPECT_THAT(Push({advance_}).messages, HasSubstr("/bin/sh (the line ends with a carriage"));
}

TEST_F(HooksTest, MayEditAConfigThatHasUnsupportedSettings) {
  server_.reset();
  store_.reset();
  Shell("git config -f @H/store/repositories/app.git/config receive.unpackLimit 100");
  ASSERT_OK_AND_ASSIGN(store_, txn::Store::Open(git_.Tree("store"), {.reserve_bytes = 0}));
  ASSERT_OK(
      store_->CheckFiles(store_->ListRepositories("app", "", 1)->front().id, /*accept=*/true));
  Restart();
  Install("post-receive", "git config own.key 1");
  EXPECT_EQ(Push({advance_}).messages, "");
  EXPECT_THAT(File("config"), AllOf(HasSubstr("key = 1"), HasSubstr("unpackLimit = 100")));
  Install("post-receive", "git config receive.unpackLimit 50");
  EXPECT_THAT(Push({"@0 @2 refs/heads/b"}).messages, HasSubstr("receive.unpackLimit"));
  EXPECT_THAT(File("config"), HasSubstr("unpackLimit = 100"));
}

TEST_F(HooksTest, ProcReceiveDoesNotEvadeServerHooks) {
  InstallOutside("server/update", "test $1 != refs/heads/no");
  InstallOutside("server/reference-transaction", "! grep -q refs/heads/main");
  options_.push.hooks_directory = git_.Tree("server");
  Restart();
  Configure("[receive]\nprocReceiveRefs = refs");
  Install("proc-receive",
          ProcReceiveHook(2, "git update-ref refs/heads/main @2; pkt 'ok refs/heads/main'"));
  EXPECT_EQ(Push({advance_, "@0 @2 refs/heads/no"}).report,
            "ng refs/heads/main ref updates aborted by hook\nng refs/heads/no hook declined\n");
  EXPECT_EQ(Refs(), unchanged_);
}

TEST_F(HooksTest, RepackingTheCopyCommitsNothing) {
  Install("post-update", "git repack -qadn; git pack-refs --all");
  const Pushed pushed = Push({advance_});
  EXPECT_EQ(pushed.messages, "");
  EXPECT_EQ(store_->committed_lsn(), pushed.result.commit->lsn);
}

TEST_F(HooksTest, GuardThatCannotRunRefuses) {
  Install("pre-receive", "#!/no/such/interpreter\n");
  EXPECT_EQ(Push({advance_}).report, "ng refs/heads/main pre-receive hook declined\n");
  Shell("ln -s loop @H/loop");
  Configure("hooksPath = @H/loop");
  EXPECT_EQ(Push({advance_}).result.status.code(), absl::StatusCode::kFailedPrecondition);
  Configure("hooksPath = none");
  options_.push.hooks_directory = git_.Tree("absent");
  Restart();
  EXPECT_EQ(Push({advance_}).result.status.code(), absl::StatusCode::kFailedPrecondition);
  EXPECT_EQ(Refs(), unchanged_);
}

TEST_F(HooksTest, ProcReceiveRewritesRefusesAndFallsThrough) {
  Configure("[receive]\nprocReceiveRefs = refs/for");
  EXPECT_EQ(Push({"@0 @2 refs/for/a"}).report, "ng refs/for/a fail to run proc-receive hook\n");
  Install("proc-receive", ProcReceiveHook(2, R"(git update-ref refs/changes/1 @2
pkt 'ok refs/for/a'; pkt 'option refname refs/changes/1'; pkt 'option forced-update'
pkt 'ng refs/for/b not today'; pkt 'ok refs/for/c'; pkt 'option fall-through')"));
  Install("update", kEchoHook);
  Install("post-receive", kEchoHook);
  const Pushed pushed =
      Push({"@0 @2 refs/for/a", "@0 @2 refs/for/b", "@0 @2 refs/for/c", "@0 @2 refs/for/d"},
           "push-options", {"topic=x"});
  EXPECT_EQ(pushed.report,
            "ok refs/for/a\noption refname refs/changes/1\noption forced-update\n"
            "ng refs/for/b not today\nok refs/for/c\n"
            "ng refs/for/d proc-receive failed to report status\n");
  EXPECT_EQ(pushed.messages,
            "version=1 push-options \n@0 @2 refs/for/a\n@0 @2 refs/for/b\n@0 @2 refs/for/c\n"
            "@0 @2 refs/for/d\ntopic=x\nupdate refs/for/c @0 @2\n"
            "post-receive\n@0 @2 refs/changes/1\n@0 @2 refs/for/c\n");
  EXPECT_EQ(Refs(), "@2 refs/changes/1\n@2 refs/for/c\n" + unchanged_);
}

TEST_F(HooksTest, BrokenProcReceiveRefusesItsRefsOrAnAtomicPush) {
  Configure("[receive]\nprocReceiveRefs = refs/for");
  for (const auto& [script, message] : std::map<std::string, std::string>{
           {"exit 0", "fail to negotiate version"},
           {"echo hello", "expected pkt-lines"},
           {"printf 000dversion=20000", "version '2' is not supported"},
           {ProcReceiveHook(2, "exit 1"), "exited abnormally"},
           {ProcReceiveHook(2, "pkt 'ok refs/heads/main'"), "unexpected ref"},
           {ProcReceiveHook(2, "pkt 'option fall-through'"), "without a matching"}}) {
    Install("proc-receive", script);
    const Pushed pushed = Push({"@0 @2 refs/for/a", advance_}, "atomic");
    EXPECT_THAT(pushed.messages, HasSubstr(message));
    EXPECT_THAT(pushed.report, AllOf(StartsWith("ng refs/for/a "),
                                     HasSubstr("main fail to run proc-receive hook")));
  }
  EXPECT_EQ(Refs(), unchanged_);
}

TEST_F(HooksTest, SymbolicRefMustAgreeWithItsTarget) {
  SetRef("refs/heads/master", refs::RefValue::Symbolic(*refs::RefName::Parse("refs/heads/main")));
  EXPECT_EQ(Push({"@1 @1 refs/heads/master", advance_}).report,
            "ng refs/heads/master inconsistent aliased update\n"
            "ng refs/heads/main inconsistent aliased update\n");
  EXPECT_EQ(Push({"@1 @2 refs/heads/master", advance_}, "atomic").report,
            "ok refs/heads/master\nok refs/heads/main\n");
  EXPECT_THAT(Push({"@2 @0 refs/heads/master"}).report, HasSubstr("current branch prohibited"));
}

TEST_F(HooksTest, SettingsDecideAsInGit) {
  const std::string cases[][3] = {
      {"receive.maxInputSize = 10", advance_, "ng refs/heads/main unpacker error\n"},
      {"receive.hideRefs = refs/heads", "@1 @0 refs/heads/main",
       "ng refs/heads/main deny deleting a hidden ref\n"},
      {"receive.denyDeletes = true", "@1 @0 refs/tags/t", "ok refs/tags/t\n"},
      {"receive.denyDeletes = false", "@0 @2 refs/stash", "ng refs/stash funny refname\n"},
      {"receive.denyCurrentBranch = refuse", advance_, "ok refs/heads/main\n"},
      {"receive.denyDeleteCurrent = warn", "@2 @0 refs/heads/main", "ok refs/heads/main\n"},
  };
  SetRef("refs/tags/t", At("@1"));
  for (const auto& [setting, command, report] : cases) {
    Configure("[" + absl::StrReplaceAll(setting, {{".", "]\n"}}));
    EXPECT_EQ(Push({command}).report, report) << setting;
  }
}

TEST_F(HooksTest, SettingsSwitchCapabilitiesAndHttpOff) {
  Configure("[receive]\nadvertiseAtomic = no\nadvertisePushOptions = no\n[transfer]\nadvertiseSID");
  StringStream shown;
  EXPECT_OK(server_->Advertise(request_, shown).status);
  EXPECT_THAT(shown.output(), AllOf(Not(HasSubstr("atomic")), Not(HasSubstr("push-options")),
                                    HasSubstr(" session-id=")));
  EXPECT_THAT(Push({advance_}, "push-options", {"x"}).report, HasSubstr("options are disabled"));

  Configure("[http]\nreceivepack = false");
  EXPECT_EQ(server_->Advertise(request_, shown).status.code(), absl::StatusCode::kPermissionDenied);
  EXPECT_EQ(Push({advance_}).result.status.code(), absl::StatusCode::kPermissionDenied);
  EXPECT_OK(server_->Serve(request_, shown).status);
}

TEST_F(HooksTest, ShallowUpdateExtendsTheShallowFile) {
  names_["@4"] = Shell(
                     "for i in 3 4; do git commit -q --allow-empty -m $i; done; "
                     "git rev-parse HEAD")
                     .substr(0, 40);
  pack_ = Shell("echo @4 | git pack-objects -q --stdout");
  const std::vector<std::string> commands = {"shallow @4", "shallow @2", "@0 @4 refs/heads/cut"};
  EXPECT_EQ(Push(commands).report, "ng refs/heads/cut shallow update not allowed\n");
  Configure("[receive]\nshallowUpdate = true");
  Install("update", "git rev-list $3; echo x | git hash-object -w --stdin >/dev/null");
  EXPECT_EQ(Push(commands).messages, "@4\n");
  EXPECT_EQ(File("shallow"), "@4\n");
  EXPECT_EQ(Git("rev-list cut"), "@4\n");
}

TEST_F(HooksTest, UpdateServerInfoListsPeeledTags) {
  Configure("[receive]\nupdateServerInfo = true");
  names_["@T"] = Shell("git tag -m v1 v1 @1; git rev-parse v1").substr(0, 40);
  pack_ = Shell("echo @T | git pack-objects -q --stdout");
  Push({"@0 @T refs/tags/v1", "@0 @1 refs/tags/v2"});
  EXPECT_EQ(File("info/refs"),
            "@1\trefs/heads/main\n@T\trefs/tags/v1\n@1\trefs/tags/v1^{}\n@1\trefs/tags/v2\n");
}

TEST_F(HooksTest, FsckMessagesArriveAsLines) {
  Configure("[receive]\nfsckObjects = true");
  names_["@B"] = Shell(
                     "git cat-file commit @2 | sed 's/^author.*/author a 1 +0000/' | "
                     "git hash-object -t commit -w --literally --stdin")
                     .substr(0, 40);
  pack_ = Shell("echo @B | git pack-objects -q --stdout");
  EXPECT_THAT(Push({"@0 @B refs/heads/b"}).messages,
              AllOf(HasSubstr("missingEmail"), HasSubstr("\nfatal: "), Not(HasSubstr("\\n"))));
}

TEST_P(HookFormatsTest, WritesAreKeptAtEveryStage) {
  // Git would run reference-transaction for the hooks' own updates too.
  const auto install = [&](const char* name, const char* script) {
    Install(name, StrCat("export GIT_CONFIG_PARAMETERS=\"'core.hooksPath=/dev/null'\"\n", script));
  };
  install("update", R"(git config core.logAllRefUpdates always; git update-ref refs/backup/a $2
git update-ref refs/backup/b $2; git tag -m note note $3; git pack-refs --all)");
  // It shares its copy with the update hook, so its writes are collected second.
  install("reference-transaction", R"([ $1 = prepared ] || exit 0
git update-ref -d refs/backup/a; git update-ref refs/backup/b @2)");
  install("post-receive", R"(git symbolic-ref HEAD refs/heads/new; git branch new main
git -c repack.writeBitmaps=false gc -q)");
  BeforeNextCommit([&] { SetRef("refs/other", At("@1")); });
  const Pushed pushed = Push({advance_});
  EXPECT_EQ(pushed.messages, "");
  EXPECT_EQ(Git("for-each-ref --format='%(refname) %(*objectname)' refs/tags"),
            "refs/tags/note @2\n");
  EXPECT_THAT(Refs(), StartsWith("@2 refs/backup/b\n@2 refs/heads/main\n@2 refs/heads/new\n"
                                 "@1 refs/other\n"));
  EXPECT_EQ(Git("symbolic-ref HEAD"), "refs/heads/new\n");
  EXPECT_EQ(Git("fsck --no-progress"), "");
}

TEST_P(HookFormatsTest, AChangedHookOrSettingAppliesToTheVeryNextPush) {
  ASSERT_EQ(Push({"@0 @1 refs/heads/a"}).report, "ok refs/heads/a\n");
  const std::string config = File("config");
  Put("config", config + "[receive]\ndenyDeletes = 1\n");
  ASSERT_OK(store_->RunBackgroundWork());
  EXPECT_THAT(Push({"@1 @0 refs/heads/a"}).report, StartsWith("ng "));
  Put("config", config + "[receive]\ndenyDeletes = 0\n");
  ASSERT_OK(store_->RunBackgroundWork());
  EXPECT_EQ(Push({"@1 @0 refs/heads/a"}).report, "ok refs/heads/a\n");

  // Only the listing of the missing directory can conflict with this.
  BeforeNextCommit([&] { Install("pre-receive", "exit 1"); });
  EXPECT_THAT(Push({advance_}).report, HasSubstr("the hooks changed during the push"));
  EXPECT_THAT(Push({advance_}).report, HasSubstr("declined"));
  Install("pre-receive", "exit 0");
  EXPECT_EQ(Push({advance_}).report, "ok refs/heads/main\n");
}

TEST_P(HookFormatsTest, AMigrationDuringThePushRunsNoHookTwiceAndLosesNoWrite) {
  Install("update", "echo update; git config --add hooks.seen $1; git update-ref refs/last $3");
  Install("post-receive", "echo post-receive; git rev-parse --show-ref-format");
  BeforeNextCommit([&] { Migrate(); });
  const Pushed pushed = Push({advance_});
  EXPECT_EQ(pushed.report, "ok refs/heads/main\n");
  EXPECT_EQ(pushed.messages, StrCat("update\npost-receive\n", RefFormatName(format_), "\n"));
  EXPECT_EQ(Refs(), "@2 refs/heads/main\n@2 refs/last\n");

  BeforeNextCommit([&] {
    Migrate();
    Migrate();
  });
  EXPECT_EQ(Push({"@0 @2 refs/heads/b"}).report, "ok refs/heads/b\n");
  EXPECT_EQ(Git("config --get-all hooks.seen"), "refs/heads/main\nrefs/heads/b\n");

  BeforeNextCommit([&] {
    Migrate();
    Put("config", File("config") + "[rival]\nkey = value\n");
  });
  EXPECT_THAT(Push({"@0 @2 refs/heads/c"}).report, HasSubstr("a hook wrote config, which changed"));
  EXPECT_EQ(Git("config rival.key"), "value\n");
}

TEST_P(HookFormatsTest, AHookThatMigratesItsCopyRefusesThePush) {
  // Git 2.47 would refuse to migrate a reflog.
  Install("update", StrCat("git -c core.logAllRefUpdates=false branch made $3; ",
                           "git refs migrate --ref-format=",
                           format_ == RefFormat::kFiles ? "reftable" : "files"));
  EXPECT_THAT(Push({advance_}).messages,
              AllOf(HasSubstr("nothing that the hooks wrote was kept"), HasSubstr("repo migrate")));
  EXPECT_EQ(Refs(), unchanged_);
  if (format_ != RefFormat::kFiles) Migrate();
  EXPECT_EQ(File("reftable/tables.list"), "absent");

  Install("update", "mkdir reftable; echo $1 >reftable/x");
  BeforeNextCommit([&] { Migrate(); });
  EXPECT_THAT(Push({"@0 @2 refs/heads/b"}).report, HasSubstr("a hook wrote reftable, which"));
  Migrate();
  EXPECT_EQ(Push({"@0 @2 refs/heads/b"}).messages, "");
  EXPECT_EQ(File("reftable/x"), "refs/heads/b\n");
}

TEST_P(HookFormatsTest, AnOldGitOnTheServerIsNamedToEveryClient) {
  const std::string old = git_.Tree("old/git");
  InstallOutside("old/git",
                 StrCat("#!/bin/sh\ncase \"$*\" in *version) echo git version 2.44.0;;\n",
                        "*) exec ", git_program_, " \"$@\";; esac\n"));
  ASSERT_OK(objects::SetGitProgram(old));
  const bool is_served = format_ == RefFormat::kFiles;
  for (const Service service : {Service::kUploadPack, Service::kReceivePack}) {
    for (const Version version : {Version::kV0, Version::kV2}) {
      StringStream stateless, session("0000");
      const Request request{service, request_.path, version, request_.actor};
      const absl::Status status = server_->Advertise(request, stateless).status;
      EXPECT_EQ(server_->Serve(request, session).status.ok(), is_served);
      EXPECT_EQ(status.ok(), is_served) << status;
      if (is_served) continue;
      EXPECT_THAT(session.output(), AllOf(HasSubstr("ERR the server's Git"), HasSubstr("2.45")));
      EXPECT_THAT(status.message(), HasSubstr("2.45"));
    }
  }
  EXPECT_EQ(Push({advance_}).result.committed(), is_served);
}

INSTANTIATE_TEST_SUITE_P(All, HookFormatsTest,
                         ::testing::Values(RefFormat::kFiles, RefFormat::kReftable));

}  // namespace
}  // namespace repotxn::protocol
