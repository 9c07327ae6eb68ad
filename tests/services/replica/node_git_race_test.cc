// The races of node_race_test.cc for operations that stock Git has a hand in: packs that come, are merged, repacked, lent and given
// up, and what a child wrote. Two stores on a real disk, one log.
//
// The oracle is a second set of repositories in the same stores, on which the two operations run one after the other. At the end
// stock Git judges every repository on both nodes, and both have the same files.
#include <functional>
#include <memory>
#include <ostream>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "services/replica/replica_engine.h"
#include "tests/runner/labels.h"
#include "tests/support/memory_peer_link.h"
#include "tests/support/memory_sequencer.h"
#include "tests/support/prune_all.h"
#include "tests/txn/git_store.h"
#include "txn/capture.h"
#include "txn/staging/staged_objects.h"
#include "txn/state/store_root.h"
#include "txn/write_snapshot.h"

REPOTXN_LABEL("Race/*", kSlow);

namespace repotxn::testing {
namespace {

using txn::CommitOutcome;
using txn::CommitResult;
using txn::Transaction;

constexpr int kCommitsMade = 5;

// A repository in which three commits came one by one and a fourth is reached by nobody; a fork of it; the name of a pool to be.
struct GitCast {
  std::string group;
  RepositoryId repository, fork;
};

class TwoStores {
 public:
  TwoStores() : engine_(MemoryEngine::Waiting::kNever), store_id_(*StoreId::FromHex(std::string(32, 'a'))) {
    storage::SetLogLevel(storage::LogLevel::kNone);
    git_.Run(absl::StrCat("git init -q -b main work\ncd work\nfor i in $(seq 0 ", kCommitsMade - 1,
                          "); do echo content $i > f$i; git add .; git commit -qm $i; done\n",
                          "git rev-list --reverse main > ../commits\nmkdir ../n0 ../n1"));
    commits_ = absl::StrSplit(git_.Run("cat commits"), '\n', absl::SkipEmpty());
    for (size_t n = 0; n < commits_.size(); ++n) {
      packs_.push_back(git_.Run(absl::StrCat("printf '%s\\n%s\\n' ", commits_[n], " '", n == 0 ? "" : "^" + commits_[n - 1],
                                             "' | git -C work pack-objects -q --revs --thin --stdout")));
    }
    for (size_t i = 0; i < members_.size(); ++i) Open(i);
    EXPECT_THAT(replica(0).Found({Name(0), Name(1)}), IsOk());
    EXPECT_THAT(replica(0).TakeOver(), IsOk());
  }

  static wal::NodeName Name(size_t node) { return *wal::NodeName::Parse(absl::StrCat("n", node)); }
  txn::Store& store(size_t node) { return *members_[node].store; }
  txn::ReplicaEngine& replica(size_t node) { return *txn::ReplicaEngine::Of(&store(node)); }
  ObjectId Oid(size_t n) const { return *ObjectId::FromHex(commits_[n]); }

  void MoveLog(size_t from, size_t to, bool is_planned) {
    if (is_planned) {
      EXPECT_THAT(replica(from).HandOver(Name(to)), IsOk());
    }
    EXPECT_THAT(replica(to).TakeOver(), IsOk());
  }
  void FollowAll() {
    for (size_t i = 0; i < members_.size(); ++i) {
      absl::StatusOr<int> applied = 1;
      while (applied.ok() && *applied > 0) applied = replica(i).Follow();
      EXPECT_THAT(applied, IsOk());
    }
  }

  // Commit n with what it has beyond the one before, as branch `branch`.
  absl::Status Push(size_t node, Transaction& txn, const std::string& path, size_t n, const std::string& branch) {
    REPOTXN_ASSIGN_OR_RETURN(const auto staging, store(node).StageObjects(txn.id(), Path(path), ObjectFormat::kSha1));
    REPOTXN_RETURN_IF_ERROR(staging->IndexPack(objects::TextSource(packs_[n]), {}));
    REPOTXN_ASSIGN_OR_RETURN(const RepositoryId id, txn.OpenRepository(Path(path)));
    REPOTXN_RETURN_IF_ERROR(txn.AddPack(id, staging));
    return txn.UpdateRef(id, {.name = Branch(branch), .value = refs::RefValue::Object(Oid(n))});
  }
  GitCast SetTheStage(size_t owner, const std::string& group) {
    GitCast cast{group, {}, {}};
    const auto run = [&](const std::function<absl::Status(Transaction&)>& body) {
      EXPECT_THAT(store(owner).Run({}, body).status, IsOk());
    };
    const std::string path = group + "/r";
    run([&](Transaction& txn) -> absl::Status {
      REPOTXN_ASSIGN_OR_RETURN(cast.repository, txn.CreateRepository(Path(path), {}));
      return absl::OkStatus();
    });
    for (size_t n = 0; n < 4; ++n) {
      run([&](Transaction& txn) { return Push(owner, txn, path, n, n < 3 ? "main" : "gone"); });
    }
    run([&](Transaction& txn) {
      return txn.UpdateRef(cast.repository, {.name = Branch("gone"), .value = refs::RefValue::Absent()});
    });
    run([&](Transaction& txn) -> absl::Status {
      REPOTXN_ASSIGN_OR_RETURN(cast.fork, txn.ForkRepository(cast.repository, Path(group + "/f"), {.network = false}));
      return absl::OkStatus();
    });
    FollowAll();
    return cast;
  }

  // What a client can see of the group, without ids: refs, objects, who borrows from whom.
  std::string State(size_t node, const GitCast& cast) {
    auto begun = store(node).Begin({});
    EXPECT_THAT(begun, IsOk());
    Transaction& txn = **begun;
    const auto entries = txn.ListGroup(cast.group);
    EXPECT_THAT(entries, IsOk());
    std::string text;
    for (const txn::GroupEntry& entry : *entries) {
      const RepositoryId& id = *entry.repository;
      absl::StrAppend(&text, entry.name, " borrows from ", txn.Alternates(id)->size(), " has");
      for (size_t n = 0; n < commits_.size(); ++n) {
        if (*txn.ObjectExists(id, Oid(n))) absl::StrAppend(&text, " c", n);
      }
      const auto refs = txn.ListRefs(id, "");
      for (const auto& [name, value] : *refs) absl::StrAppend(&text, " ", name.text(), "=", value.ToString());
      text += "\n";
    }
    return text;
  }

  // Everything written and closed: stock Git finds no fault on either node, and no difference between them.
  void ExpectSoundAndAlikeAtRest() {
    FollowAll();
    for (Member& member : members_) {
      EXPECT_THAT(member.store->Close(), IsOk());
      member.store.reset();
    }
    EXPECT_EQ(git_.Run("for node in n0 n1; do find $node/repositories -name '*.git' -type d -prune | while read -r r; do\n"
                       "  git -C $r fsck --full --strict --no-dangling --no-progress 2>&1 | grep -v '^notice: ' || true\n"
                       "done; done"),
              "");
    EXPECT_EQ(git_.Run("diff -r n0/repositories n1/repositories 2>&1 || true"), "");
  }

 private:
  struct Member {
    std::unique_ptr<wal::Sequencer> sequencer;
    std::unique_ptr<wal::PeerLink> link;
    txn::Replication replication;
    std::unique_ptr<storage::FileSystem> fs;
    std::unique_ptr<txn::Store> store;
  };
  void Open(size_t node) {
    Member& member = members_[node];
    member.sequencer = engine_.Connect(Name(node).text());
    member.link = network_.Connect(Name(node));
    member.replication = {store_id_, Name(node), member.sequencer.get(), member.link.get()};
    member.fs = *storage::OpenPosixFileSystem(absl::StrCat(git_.path(), "/n", node));
    auto opened = txn::Store::Open({member.fs.get(), nullptr, nullptr, &member.replication}, GitStore::Options());
    ASSERT_THAT(opened, IsOk());
    member.store = *std::move(opened);
  }

  GitSandbox git_;
  MemoryEngine engine_;
  MemoryNetwork network_;
  const StoreId store_id_;
  std::vector<std::string> commits_, packs_;
  std::vector<Member> members_{2};
};

struct GitOperation {
  std::string name;
  std::function<absl::Status(TwoStores&, size_t node, const GitCast&, Transaction&)> act;
};
void PrintTo(const GitOperation& operation, std::ostream* out) { *out << operation.name; }

std::vector<GitOperation> GitOperations() {
  return {
      {"AddPack", [](TwoStores& two, size_t node, const GitCast& cast, Transaction& txn) -> absl::Status {
         REPOTXN_RETURN_IF_ERROR(two.Push(node, txn, cast.group + "/r", 3, "topic"));
         // With a commit written on top of the push.
         REPOTXN_ASSIGN_OR_RETURN(txn::RepositoryObjects * git, txn.Objects(cast.repository));
         REPOTXN_ASSIGN_OR_RETURN(const ObjectId tree, git->EditTree(two.Oid(3), {objects::TreeEdit::Put("f0", "edited")}));
         const objects::Identity who{"A", "a@example.org"};
         REPOTXN_ASSIGN_OR_RETURN(const ObjectId commit, git->WriteCommit({tree, {two.Oid(3)}, who, who, "edit\n"}));
         return txn.UpdateRef(cast.repository, {.name = Branch("edit"), .value = refs::RefValue::Object(commit)});
       }},
      {"MergePacks", [](TwoStores&, size_t, const GitCast& cast, Transaction& txn) {
         return txn.MergePacks(cast.repository, {.all = true}).status();
       }},
      {"RepackObjects", [](TwoStores&, size_t, const GitCast& cast, Transaction& txn) {
         return txn.RepackObjects(cast.repository, PruneAll()).status();
       }},
      {"WriteDerivedIndexes", [](TwoStores&, size_t, const GitCast& cast, Transaction& txn) {
         return txn.WriteDerivedIndexes(cast.repository).status();
       }},
      {"UnlinkAlternate", [](TwoStores&, size_t, const GitCast& cast, Transaction& txn) {
         return txn.UnlinkAlternate(cast.fork, cast.repository);
       }},
      {"CreatePool", [](TwoStores&, size_t, const GitCast& cast, Transaction& txn) {
         return txn.CreatePool(cast.repository, Path(cast.group + "/pool")).status();
       }},
      {"JoinNetwork", [](TwoStores&, size_t, const GitCast& cast, Transaction& txn) {
         REPOTXN_RETURN_IF_ERROR(txn.JoinNetwork(cast.repository).status());
         return txn.SharePacks(cast.repository).status();
       }},
      {"Capture", [](TwoStores& two, size_t, const GitCast& cast, Transaction& txn) -> absl::Status {
         const txn::WriteSnapshotOptions options{.tracking = txn::ReadTracking::kCommand};
         REPOTXN_ASSIGN_OR_RETURN(txn::WriteSnapshot * trial, txn.OpenWriteSnapshot({cast.repository}, options));
         REPOTXN_RETURN_IF_ERROR(trial->Run(trial->Command(cast.repository, {"config", "a.b", "c"})).status());
         REPOTXN_RETURN_IF_ERROR(txn.Discard(trial));
         REPOTXN_ASSIGN_OR_RETURN(txn::WriteSnapshot * snapshot, txn.OpenWriteSnapshot({cast.repository}, options));
         REPOTXN_ASSIGN_OR_RETURN(
             const auto result,
             snapshot->Run(snapshot->Command(cast.repository, {"update-ref", "refs/heads/captured", two.Oid(1).ToHex()})));
         if (result.exit_code != 0) return absl::InternalError(result.errors);
         return txn.Capture(snapshot).status();
       }},
  };
}

// The attempts share a transaction id, and each sends its own pack to the other node before it is validated.
TEST(NodeRetryTest, ReplicatesTheObjectsOfTheLastAttempt) {
  TwoStores two;
  const GitCast cast = two.SetTheStage(0, "g");
  SeededRandom random(1);
  const CommitResult result = two.store(0).Run({}, [&](Transaction& txn) -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(txn::RepositoryObjects * git, txn.Objects(cast.repository));
    REPOTXN_RETURN_IF_ERROR(git->Resolve("main").status());
    if (txn.previous_conflict().ok()) {
      EXPECT_OK(two.store(0).Run({}, [&](Transaction& other) { return two.Push(0, other, "g/r", 3, "main"); }).status);
    }
    std::string content(100 << 10, '\0');  // too large to travel in the log entry
    for (char& byte : content) byte = static_cast<char>(random.Below(256));
    REPOTXN_ASSIGN_OR_RETURN(const ObjectId blob, git->WriteBlob(content));
    return txn.UpdateRef(cast.repository, {.name = refs::RefName::Literal("refs/tags/b"), .value = refs::RefValue::Object(blob)});
  });
  EXPECT_OK(result.status);
  EXPECT_EQ(result.attempts, 2);
  two.ExpectSoundAndAlikeAtRest();
}

class NodeGitRaceTest : public ::testing::TestWithParam<GitOperation> {
 protected:
  struct Open {
    std::unique_ptr<Transaction> txn;
    absl::StatusCode told;
  };
  Open Begin(size_t node, const GitCast& cast, const GitOperation& operation) {
    auto begun = two_.store(node).Begin({});
    EXPECT_THAT(begun, IsOk());
    Open open{*std::move(begun), absl::StatusCode::kOk};
    open.told = operation.act(two_, node, cast, *open.txn).code();
    return open;
  }
  // Where the log is, as its client does; what it was told.
  absl::StatusCode Play(size_t owner, const GitCast& cast, const GitOperation& operation) {
    return two_.store(owner).Run({}, [&](Transaction& txn) { return operation.act(two_, owner, cast, txn); }).status.code();
  }
  void ExpectEverywhere(const GitCast& cast, const std::string& state, absl::string_view when) {
    two_.FollowAll();
    for (size_t i = 0; i < 2; ++i) EXPECT_EQ(two_.State(i, cast), state) << "node " << i << " " << when;
  }

  // `second` begins on node 0, which owns the log; `first` is committed on node 1, which takes it. It is node 0's again at the end.
  void Race(const GitOperation& first, const GitOperation& second, bool is_planned) {
    const std::string name = absl::StrCat(first.name, is_planned ? "-planned" : "-lost");
    const GitCast serial = two_.SetTheStage(0, name + "-serial");
    const absl::StatusCode told_first = Play(0, serial, first);
    const std::string after_first = two_.State(0, serial);
    const absl::StatusCode told_second = Play(0, serial, second);
    const std::string after_both = two_.State(0, serial);

    const GitCast cast = two_.SetTheStage(0, name);
    const Open late = Begin(0, cast, second);
    const Open later = Begin(0, cast, second);
    two_.MoveLog(0, 1, is_planned);
    EXPECT_EQ(Play(1, cast, first), told_first);

    ExpectOver(late, absl::StatusCode::kUnavailable);
    ExpectEverywhere(cast, after_first, "after the refusal");
    EXPECT_EQ(Play(1, cast, second), told_second);
    ExpectEverywhere(cast, after_both, "after the replay");
    two_.MoveLog(1, 0, is_planned);
    ExpectOver(later, absl::StatusCode::kAborted);
    ExpectEverywhere(cast, after_both, "at the end");
  }
  static void ExpectOver(const Open& open, absl::StatusCode code) {
    EXPECT_EQ(open.told, absl::StatusCode::kOk);
    const CommitResult result = open.txn->Commit();
    EXPECT_EQ(result.outcome, CommitOutcome::kNotCommitted);
    EXPECT_THAT(result.status, StatusIs(code));
  }

  TwoStores two_;
};

TEST_P(NodeGitRaceTest, EqualsSerialExecutionWhereverTheLogGoes) {
  bool is_planned = GetParam().name.size() % 2 == 0;  // each operation meets both
  for (const GitOperation& first : GitOperations()) {
    SCOPED_TRACE(absl::StrCat(first.name, " before ", GetParam().name, is_planned ? ", planned" : ", by loss"));
    Race(first, GetParam(), is_planned);
    is_planned = !is_planned;
  }
  two_.ExpectSoundAndAlikeAtRest();
}
INSTANTIATE_TEST_SUITE_P(Race, NodeGitRaceTest, ::testing::ValuesIn(GitOperations()),
                         [](const auto& parameter) { return parameter.param.name; });

TEST(FailoverHousekeepingTest, TheNewOwnerKnowsTheLastRepack) {
  TwoStores two;
  two.SetTheStage(0, "g");
  const txn::RepositoryPath path = Path("g/r");
  ASSERT_THAT(two.store(0).RunHousekeeping(path, {.all = true}), IsOk());
  two.FollowAll();
  two.MoveLog(0, 1, /*is_planned=*/false);
  const txn::RepositorySizes sizes = two.store(1).PlanHousekeeping(path).value().sizes;
  EXPECT_GT(sizes.repacked_at, absl::InfinitePast());
  EXPECT_FALSE(sizes.refs_changed_since_repack);
  EXPECT_EQ(sizes.packs_added, 0);
  EXPECT_TRUE(sizes.has_lent);
  two.ExpectSoundAndAlikeAtRest();
}

}  // namespace
}  // namespace repotxn::testing
