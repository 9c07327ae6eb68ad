#include <functional>
#include <map>
#include <set>
#include <sstream>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "locks/check_result.h"
#include "locks/verdict.h"
#include "storage/base/check.h"
#include "storage/base/client_message.h"
#include "tests/support/prune_all.h"
#include "tests/txn/git_world.h"
#include "txn/activity.h"
#include "txn/commit/conflict_text.h"
#include "txn/fork_network.h"

namespace host_with_printers {

// A host of an earlier release had to write these itself.
std::ostream& operator<<(std::ostream& out, repotxn::wal::Lsn lsn) {
  return out << "#" << lsn.value();
}
template <typename Tag>
std::ostream& operator<<(std::ostream& out, const repotxn::Id128<Tag>&) {
  return out << "id";
}

TEST(PrintingTest, TheOperatorsOfAHostComeFirst) {
  std::ostringstream out;
  out << repotxn::wal::Lsn(7) << repotxn::RepositoryId();
  EXPECT_EQ(out.str(), "#7id");
}

}  // namespace host_with_printers

namespace repotxn::testing {
namespace {

TEST(PrintingTest, IdsPathsLsnsAndDetailsCanBePrinted) {
  std::ostringstream out;
  out << wal::Lsn(7) << " " << Path("team/app") << " " << Branch("a") << " " << TransactionId()
      << " " << MakeCommit(1).oid << " "
      << locks::ConflictDetail{locks::ConflictRule::kKeyWritten, "k", wal::Lsn(1), wal::Lsn(2), {}};
  EXPECT_EQ(
      out.str(),
      absl::StrCat("7 team/app refs/heads/a ", std::string(32, '0'), " ", MakeCommit(1).oid.ToHex(),
                   " key was written after the snapshot (k) at LSN 2, after LSN 1"));
}

// team/app has a tagged blob and an unreachable one. team/fork borrows from it.
class RaceScene {
 public:
  using Body = std::function<absl::Status(txn::Transaction&)>;

  RaceScene() {
    Win([this](txn::Transaction& t) -> absl::Status {
      REPOTXN_ASSIGN_OR_RETURN(app, t.CreateRepository(Path("team/app"), {}));
      REPOTXN_ASSIGN_OR_RETURN(pool, t.CreateRepository(Path("team/pool"), {}));
      REPOTXN_ASSIGN_OR_RETURN(auto* objects, t.Objects(app));
      REPOTXN_ASSIGN_OR_RETURN(kept, objects->WriteBlob("kept"));
      REPOTXN_ASSIGN_OR_RETURN(garbage, objects->WriteBlob("garbage"));
      REPOTXN_RETURN_IF_ERROR(t.MakeDirectory(app, "custom"));
      return Tag(t, app, "v1", kept);
    });
    Win([this](txn::Transaction& t) -> absl::Status {
      REPOTXN_ASSIGN_OR_RETURN(fork, t.ForkRepository(app, Path("team/fork"), {.network = false}));
      return absl::OkStatus();
    });
  }

  static absl::Status Tag(txn::Transaction& t, const RepositoryId& id, const std::string& name,
                          const ObjectId& oid) {
    return t.UpdateRef(id, {Ref("refs/tags/" + name), std::nullopt, refs::RefValue::Object(oid)});
  }
  txn::Store& store() { return world_.store(); }
  txn::KeySpace keys() const { return txn::KeySpace::OfRepository(app); }
  txn::CommitResult Win(const Body& body, const std::string& actor = "ann") {
    txn::CommitResult result = store().Run({}, [&](txn::Transaction& t) {
      t.SetActor(actor, "test");
      return body(t);
    });
    EXPECT_OK(result.status);
    return result;
  }

  RepositoryId app, pool, fork;
  ObjectId kept, garbage;

 private:
  GitWorld world_;
};

using RaceMove = absl::Status (*)(RaceScene&, txn::Transaction&);

const std::map<std::string, RaceMove>& RaceMoves() {
  static const std::map<std::string, RaceMove> moves = {
      {"put", [](auto& s, auto& t) { return t.PutFile(s.app, "custom/note", {"x"}); }},
      {"list", [](auto& s, auto& t) { return t.ListDirectory(s.app, "custom").status(); }},
      {"rmdir", [](auto& s, auto& t) { return t.RemoveDirectory(s.app, "custom"); }},
      {"tag a", [](auto& s, auto& t) { return s.Tag(t, s.fork, "a", s.kept); }},
      {"tag a/b", [](auto& s, auto& t) { return s.Tag(t, s.fork, "a/b", s.kept); }},
      {"tag garbage", [](auto& s, auto& t) { return s.Tag(t, s.fork, "old", s.garbage); }},
      {"list tags", [](auto& s, auto& t) { return t.ListRefs(s.fork, "refs/tags/").status(); }},
      {"delete fork", [](auto& s, auto& t) { return t.DeleteRepository(s.fork); }},
      {"move fork", [](auto& s, auto& t) { return t.MoveRepository(s.fork, Path("team/new")); }},
      {"create", [](auto&, auto& t) { return t.CreateRepository(Path("team/new"), {}).status(); }},
      {"list group", [](auto&, auto& t) { return t.ListGroup("team").status(); }},
      {"delete pool", [](auto& s, auto& t) { return t.DeleteRepository(s.pool); }},
      {"link", [](auto& s, auto& t) { return t.LinkAlternate(s.app, s.pool); }},
      {"unlink", [](auto& s, auto& t) { return t.UnlinkAlternate(s.fork, s.app); }},
      {"get key", [](auto& s, auto& t) { return t.GetKey(s.keys(), "frozen").status(); }},
      {"put key", [](auto& s, auto& t) { return t.PutKey(s.keys(), "frozen", "yes"); }},
      {"put odd key", [](auto& s, auto& t) { return t.PutKey(s.keys(), "g\n'\xff", ""); }},
      {"scan", [](auto& s, auto& t) { return t.ScanKeys(s.keys(), "a", "z", 9).status(); }},
      {"scan all", [](auto& s, auto& t) { return t.ScanKeys(s.keys(), "", "", 9).status(); }},
      {"prune", [](auto& s, auto& t) { return t.RepackObjects(s.app, PruneAll()).status(); }},
      {"write tree", [](RaceScene& s, txn::Transaction& t) {
         const std::string tree = absl::StrCat("100644 f", std::string(1, '\0'), s.garbage.bytes());
         return t.Objects(s.app).value()->Write(objects::ObjectType::kTree, tree).status();
       }}};
  return moves;
}

TEST(ConflictMessageTest, WhatItsOwnUnlinkGaveUpIsLostToNobody) {
  for (const bool relinks : {false, true}) {
    RaceScene s;
    RepositoryId sibling;
    ObjectId theirs;
    s.Win([&](txn::Transaction& t) -> absl::Status {
      REPOTXN_ASSIGN_OR_RETURN(sibling,
                               t.ForkRepository(s.app, Path("team/sibling"), {.network = false}));
      return t.LinkAlternate(s.pool, s.app);
    });
    s.Win([&](txn::Transaction& t) -> absl::Status {
      theirs = t.Objects(s.app).value()->WriteBlob("theirs").value();
      REPOTXN_RETURN_IF_ERROR(s.Tag(t, s.app, "v2", theirs));
      return t.UnlinkAlternate(s.pool, s.app);
    });
    const auto t = s.store().Begin({}).value();
    ASSERT_OK(t->UnlinkAlternate(s.fork, s.app));
    if (relinks) {
      ASSERT_OK(t->UnlinkAlternate(sibling, s.app));
      ASSERT_OK(t->LinkAlternate(s.pool, sibling));
    }
    auto* const objects = t->Objects(relinks ? s.pool : s.fork).value();
    ASSERT_OK(objects->ReadBlob(s.kept));
    for (const bool is_pruned : {false, true}) {
      if (is_pruned) s.Win([&](auto& rival) { return RaceMoves().at("prune")(s, rival); });
      const absl::Status read = objects->ReadBlob(theirs).status();
      EXPECT_THAT(read, StatusIs(absl::StatusCode::kNotFound)) << relinks << is_pruned;
      EXPECT_EQ(read.message(), absl::StrCat("object ", theirs.ToHex(), " does not exist"));
    }
  }
}

TEST(ConflictMessageTest, EveryRuleSaysWhatWasLostWhereAndToWhom) {
  using enum locks::ConflictRule;
  const struct {
    const char *loser, *winner;
    locks::ConflictRule rule;
    const char *lost, *deed;  // The deed is a regular expression.
  } races[] = {
      {"put", "put", kEntryWritten, "path 'custom/note' in team/app", "changed it"},
      {"create", "create", kEntryWritten, "path 'team/new'", "created it"},
      {"list", "put", kChildrenWritten, "directory 'custom' in team/app",
       "changed path 'custom/note' in team/app"},
      {"list group", "create", kChildrenWritten, "group 'team'", "created path 'team/new'"},
      {"delete fork", "tag a", kSubtreeWritten, "repository team/fork",
       "created ref 'refs/tags/a' in team/fork"},
      {"put", "rmdir", kAncestorRemoved, "path 'custom' in team/app", "removed it"},
      {"tag a", "delete fork", kAncestorRemoved, "repository team/fork", "removed it"},
      {"tag a", "move fork", kAncestorRemoved, "repository team/fork (now team/new)", "changed it"},
      {"list group", "delete fork", kChildrenWritten, "group 'team'",
       "moved or deleted path 'team/fork'"},
      {"scan all", "put key", kKeyRangeWritten, "all keys in team/app",
       "changed key 'frozen' in team/app"},
      {"tag a", "tag a", kRefWritten, "ref 'refs/tags/a' in team/fork", "changed it"},
      {"list tags", "tag a", kRefPrefixWritten, "ref prefix 'refs/tags/' in team/fork",
       "created ref 'refs/tags/a' in team/fork"},
      {"unlink", "tag a", kRefPrefixWritten, "all refs in team/fork",
       "created ref 'refs/tags/a' in team/fork"},
      {"tag a/b", "tag a", kRefAbove, "ref 'refs/tags/a/b' in team/fork",
       "created ref 'refs/tags/a' in team/fork"},
      {"tag a", "tag a/b", kRefBelow, "ref 'refs/tags/a' in team/fork",
       "created ref 'refs/tags/a/b' in team/fork"},
      {"get key", "put key", kKeyWritten, "key 'frozen' in team/app", "changed it"},
      {"scan", "put odd key", kKeyRangeWritten, "key range 'a..z' in team/app",
       R"(changed key 'g\\n\\'\\xff' in team/app)"},
      {"delete pool", "link", kLinkWritten, "the links to team/pool",
       "created the link from team/app to team/pool"},
      {"tag garbage", "prune", kObjectRemoved, "object OID in team/fork",
       "pruned objects in team/app"},
      {"prune", "tag garbage", kObjectUsed, "object OID in team/app",
       "created ref 'refs/tags/old' in team/fork"},
      {"prune", "write tree", kObjectUsed, "object OID in team/app",
       "created path 'objects/pack/pack-[0-9a-f]+.pack' in team/app"},
  };
  std::set<locks::ConflictRule> rules = {kTooOld, kRequestUsed};  // The next test has these.
  for (const auto& race : races) {
    SCOPED_TRACE(absl::StrCat(race.loser, " loses to ", race.winner));
    RaceScene scene;
    ASSERT_OK_AND_ASSIGN(const auto loser, scene.store().Begin({}));
    ASSERT_OK(RaceMoves().at(race.loser)(scene, *loser));
    ASSERT_OK(loser->PutKey(txn::KeySpace::OfStore(), "writes", "too"));
    const txn::CommitResult won =
        scene.Win([&](auto& t) { return RaceMoves().at(race.winner)(scene, t); });
    // A later commit to the same repository must not be blamed.
    scene.Win([&](auto& t) { return scene.Tag(t, scene.app, "later", scene.kept); }, "bystander");
    const absl::Status lost = loser->Commit().status;

    const std::string start =
        absl::StrCat(locks::ConflictRuleText(race.rule), ": ",
                     absl::StrReplaceAll(race.lost, {{"OID", scene.garbage.ToHex()}}),
                     "; transaction ", won.transaction_id.ToHex(), " by 'ann' ");
    const std::string message(lost.message());
    EXPECT_EQ(message.substr(0, start.size()), start);
    EXPECT_THAT(message, ::testing::ContainsRegex(
                             absl::StrCat("'ann' ", race.deed, " at LSN ", won.lsn.value(), "$")));
    EXPECT_EQ(storage::ClientMessage(lost), locks::ConflictRuleText(race.rule));
    const auto detail = locks::ConflictDetailOf(lost).value_or(locks::ConflictDetail());
    EXPECT_EQ(detail.rule, race.rule);
    EXPECT_EQ(detail.conflicting_lsn, won.lsn);
    EXPECT_EQ(detail.conflicting_transaction, won.transaction_id);
    EXPECT_EQ(scene.store().Metrics().conflicts, 1);
    EXPECT_THAT(scene.store().activity()->RecentConflicts(9),
                ::testing::ElementsAre(::testing::Field(&txn::Conflict::message, message)));
    rules.insert(race.rule);
  }
  EXPECT_EQ(locks::ConflictRuleText(static_cast<locks::ConflictRule>(rules.size() + 1)),
            locks::ConflictRuleText(kNone))
      << "a rule has no row";
}

// A request id is held while its transaction is open, so only the store's own fences can lose on
// it.
TEST(ConflictMessageTest, RulesWithoutARepositoryAreWordedToo) {
  txn::ConflictLog::Entry conflict;
  conflict.key = conflict.written = locks::LockKey::Request("r1");
  conflict.effect = locks::Effect::kCreate;
  conflict.result.conflicting_lsn = wal::Lsn(4);
  EXPECT_EQ(txn::DescribeLoss(conflict, [](const RepositoryId& id) { return id.ToHex(); }),
            "request 'r1'; a transaction created it at or before LSN 4");
  EXPECT_EQ(locks::ToStatus({locks::ConflictRule::kTooOld, "", {}, {}, {}}).message(),
            "snapshot is older than the conflict history");
}

TEST(ConflictMessageTest, SeveralCallsThatMeetOneConflictCountItOnce) {
  RaceScene scene;
  ASSERT_OK_AND_ASSIGN(const auto loser, scene.store().Begin({}));
  const auto put = [&](txn::Transaction& t) { return RaceMoves().at("put")(scene, t); };
  ASSERT_OK(put(*loser));
  scene.Win(put);
  const absl::Status first = loser->DryRun();
  EXPECT_THAT(std::string(first.message()), ::testing::HasSubstr("by 'ann'"));
  EXPECT_EQ(scene.store().Metrics().conflicts, 1);
  EXPECT_EQ(loser->Extend(), first);
  EXPECT_EQ(loser->Commit().status, first);
  EXPECT_EQ(scene.store().Metrics().conflicts, 1);
}

TEST(ConflictMessageTest, RunRetriesWhenATipThatItHasReadIsPruned) {
  RaceScene scene;
  scene.Win([&](auto& t) { return scene.Tag(t, scene.app, "tip", scene.garbage); });
  const txn::CommitResult result = scene.Win([&](txn::Transaction& t) {
    REPOTXN_ASSIGN_OR_RETURN(const refs::RefValue tip, t.ReadRef(scene.app, Ref("refs/tags/tip")));
    if (tip.oid() == scene.garbage) {
      scene.Win([&](auto& rival) { return scene.Tag(rival, scene.app, "tip", scene.kept); });
      scene.Win([&](auto& rival) { return RaceMoves().at("prune")(scene, rival); }, "pruner");
    }
    return scene.Tag(t, scene.app, "copy", tip.oid());
  });
  EXPECT_EQ(result.attempts, 2);
  EXPECT_THAT(scene.store().activity()->RecentConflicts(9),
              ::testing::ElementsAre(::testing::Field(&txn::Conflict::winner_actor, "pruner")));
}

TEST(ConflictMessageTest, APruneLosesToEachEntryOfANewTree) {
  for (const char used : {'a', 'b', 'c'}) {
    RaceScene scene;
    ASSERT_OK_AND_ASSIGN(const auto loser, scene.store().Begin({}));
    ASSERT_OK(RaceMoves().at("prune")(scene, *loser));
    std::string tree;
    for (const char name : {'a', 'b', 'c'}) {
      absl::StrAppend(&tree, "100644 ", std::string{name, '\0'},
                      (name == used ? scene.garbage : scene.kept).bytes());
    }
    const txn::CommitResult won = scene.Win([&](txn::Transaction& t) {
      return t.Objects(scene.app).value()->Write(objects::ObjectType::kTree, tree).status();
    });
    const auto detail = locks::ConflictDetailOf(loser->Commit().status);
    ASSERT_TRUE(detail) << used;
    EXPECT_EQ(detail->conflicting_transaction, won.transaction_id);
  }
}

TEST(ConflictMessageTest, AnErrorThatARetryWouldRepeatKeepsItsCodeAndIsCounted) {
  RaceScene scene;
  ASSERT_OK_AND_ASSIGN(const auto loser, scene.store().Begin({}));
  scene.Win([&](auto& t) { return RaceMoves().at("prune")(scene, t); });
  EXPECT_TRUE(absl::IsFailedPrecondition(scene.Tag(*loser, scene.app, "never", MakeCommit(1).oid)));
  EXPECT_EQ(scene.store().Metrics().conflicts, 0);
  const absl::Status lost = scene.Tag(*loser, scene.app, "late", scene.garbage);
  EXPECT_TRUE(absl::IsFailedPrecondition(lost)) << lost;
  EXPECT_FALSE(locks::ConflictDetailOf(lost));
  EXPECT_THAT(std::string(lost.message()),
              ::testing::HasSubstr("by 'ann' pruned objects in team/app"));
  EXPECT_EQ(scene.store().Metrics().conflicts, 1);
}

TEST(ConflictMessageTest, TheRefInTheWayIsFoundBehindManyThatHaveGone) {
  RaceScene scene;
  const auto set_many = [&](const ObjectId& oid) {
    for (int batch = 0; batch < 3; ++batch) {
      scene.Win(
          [&](txn::Transaction& t) {
            for (int i = 0; i < 400; ++i)
              REPOTXN_RETURN_IF_ERROR(scene.Tag(t, scene.app, absl::StrCat("a/", batch, i), oid));
            return absl::OkStatus();
          },
          "bystander");
    }
  };
  ASSERT_OK_AND_ASSIGN(const auto loser, scene.store().Begin({}));
  ASSERT_OK(scene.Tag(*loser, scene.app, "a", scene.kept));
  set_many(scene.kept);
  const txn::CommitResult won =
      scene.Win([&](auto& t) { return scene.Tag(t, scene.app, "a/b", scene.kept); });
  set_many(ObjectId::Zero(scene.kept.format()));
  const absl::Status lost = loser->DryRun();
  EXPECT_THAT(std::string(lost.message()),
              ::testing::HasSubstr("by 'ann' created ref 'refs/tags/a/b'"));
  EXPECT_EQ(locks::ConflictDetailOf(lost).value().conflicting_transaction, won.transaction_id);
  EXPECT_EQ(loser->Commit().status, lost);
  EXPECT_EQ(scene.store().Metrics().conflicts, 1);
}

TEST(ConflictMessageTest, AWidenedLockIsNotTakenForAWrite) {
  const PlantedBug small_bound("locks.escalate_early");
  for (const bool is_winner_wide : {true, false}) {
    RaceScene scene;
    const auto tag = [&](txn::Transaction& t, bool is_wide) {
      for (int i = 0; i < (is_wide ? 5 : 1); ++i)
        REPOTXN_RETURN_IF_ERROR(
            scene.Tag(t, scene.app, absl::StrCat(is_wide ? "many" : "one", i), scene.kept));
      return absl::OkStatus();
    };
    ASSERT_OK_AND_ASSIGN(const auto loser, scene.store().Begin({}));
    ASSERT_OK(tag(*loser, !is_winner_wide));
    scene.Win([&](auto& t) { return tag(t, is_winner_wide); });
    EXPECT_THAT(
        std::string(loser->Commit().status.message()),
        ::testing::HasSubstr(
            is_winner_wide ? "that its lock was widened to ref prefix 'refs/tags/' in team/app"
                           : "(the locks of this transaction were widened)"));
    EXPECT_TRUE(scene.store().activity()->RecentConflicts(1).at(0).is_widened);
  }
}

TEST(ConflictMessageTest, ARepositoryIsNamedWhileItsCreationIsBeingSynced) {
  RaceScene scene;
  ASSERT_OK_AND_ASSIGN(const auto loser, scene.store().Begin({}));
  ASSERT_OK(loser->DeleteRepository(scene.pool));
  ASSERT_OK_AND_ASSIGN(const auto winner, scene.store().Begin({}));
  ASSERT_OK(winner->ForkRepository(scene.pool, Path("team/young"), {.network = false}));
  // Without background threads, nobody writes this entry yet.
  winner->CommitAsync(nullptr);
  EXPECT_THAT(std::string(loser->Commit().status.message()),
              ::testing::HasSubstr("the link from team/young to team/pool"));
  EXPECT_EQ(scene.store().committed_lsn(), loser->snapshot_lsn());
}

TEST(ConflictMessageTest, RunWordsOnlyTheConflictThatItReturns) {
  for (const bool ends_by_deadline : {false, true}) {
    World world;
    txn::StoreOptions store_options = World::Options();
    store_options.intent_queue = false;
    ASSERT_OK(world.Open(store_options));
    const RepositoryId id = world.Create("team/app");
    txn::RunOptions options;
    options.retries_max = ends_by_deadline ? 5 : 1;
    if (ends_by_deadline) options.begin.deadline = world.clock().Now() + absl::Milliseconds(15);
    std::vector<std::string> previous;
    const txn::CommitResult result = world.store().Run(options, [&](txn::Transaction& t) {
      previous.emplace_back(t.previous_conflict().message());
      EXPECT_OK(world.Set(id, Branch("a"), World::At(static_cast<int>(previous.size()))).status);
      return t.UpdateRef(id, {Branch("a"), std::nullopt, World::At(9)});
    });
    EXPECT_THAT(previous, ::testing::ElementsAre("", "ref was written after the snapshot"));
    EXPECT_THAT(
        std::string(result.status.message()),
        ::testing::MatchesRegex("ref was written after the snapshot: ref 'refs/heads/a' in "
                                "team/app; transaction [0-9a-f]+ changed it at LSN [0-9]+"));
  }
}

TEST(ConflictMessageTest, AWinnerIsNamedAfterThousandsOfOtherCommits) {
  World world;
  txn::StoreOptions options = World::Options();
  options.segment_bytes = 1 << 20;
  ASSERT_OK(world.Open(options));
  const auto put = [&](const char* actor, const char* key) {
    const auto transaction = world.Begin();
    transaction->SetActor(actor, "test");
    REPOTXN_RETURN_IF_ERROR(transaction->PutKey(txn::KeySpace::OfStore(), key, ""));
    return transaction->Commit().status;
  };
  const auto loser = world.Begin();
  ASSERT_OK(loser->GetKey(txn::KeySpace::OfStore(), "k"));
  ASSERT_OK(put("ann", "k"));
  for (int i = 0; i < 4100; ++i) ASSERT_OK(put("bystander", "other"));
  EXPECT_THAT(std::string(loser->Extend().message()), ::testing::HasSubstr("by 'ann' changed it"));
}

TEST(ConflictMessageTest, TheStoresOwnEntriesHaveAnActor) {
  RaceScene scene;
  ASSERT_OK(scene.store().CreateConsumer("c", {}));
  ASSERT_OK(scene.store().RunHousekeeping(Path("team/app"),
                                          {.all = true, .grace = absl::ZeroDuration()}));
  ASSERT_OK(txn::ConvertForksToNetwork(scene.store(), Path("team/app")));
  ASSERT_OK_AND_ASSIGN(const auto entries,
                       scene.store().NextEntries("c", {.wait = absl::ZeroDuration()}));
  std::set<std::string> origins;
  for (const txn::ConsumedEntry& entry : entries) {
    EXPECT_EQ(entry.actor, "repotxn") << entry.lsn;
    origins.insert(entry.origin);
  }
  EXPECT_TRUE(origins.contains("housekeeping"));
  EXPECT_TRUE(origins.contains("fork network"));
}

TEST(ConflictMessageTest, APoolNamesItsBorrowersToTheHostAlone) {
  RaceScene scene;
  const absl::Status refused = scene.store().Begin({}).value()->DeleteRepository(scene.app);
  const std::string released =
      "repository is an alternate of 1 other repositories: unlink them first";
  EXPECT_EQ(refused.message(), released + " (team/fork)");
  EXPECT_EQ(txn::MessageForClient(refused), released);
}

}  // namespace
}  // namespace repotxn::testing
