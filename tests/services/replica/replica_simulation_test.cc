// Three and five nodes of one store under chance: everything that a node, its disk, the sequencer and the links may do, in one thread
// and in an order that the seed decides. A seed that fails fails again: REPOTXN_SIMULATION_SEED=N runs it alone,
// REPOTXN_SIMULATION_SEEDS=N so many from 1 on. Those that once found something stand in kRemembered.
#include <algorithm>
#include <cstdlib>
#include <iterator>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "absl/strings/numbers.h"
#include "objects/child/git_program.h"
#include "objects/config/ref_format_config.h"
#include "refs/ref_backend.h"
#include "refs/ref_error.h"
#include "storage/base/check.h"
#include "tests/runner/labels.h"
#include "tests/support/sampling.h"
#include "tests/txn/replicas.h"

REPOTXN_LABEL("*.KeepsEveryAnswerAcrossRefMigrations", kNoSanitizer);

namespace repotxn::testing {
namespace {

using txn::CommitOutcome;
using txn::CommitResult;

// Seeds that found a fault.
constexpr uint64_t kRemembered[] = {1};

// What is known of a write that was tried.
struct Attempt {
  TransactionId id;
  std::string branch;
  int value = 0;
  CommitOutcome outcome = CommitOutcome::kUnknown;
  wal::Lsn lsn;
  std::optional<RefFormat> format;  // that it also migrates to
};

// An answer that did not pass the log, and the value that it implies.
struct Claim {
  std::string branch;
  std::string value;
  wal::Lsn from, to;  // The head of the log before and after the call.
};

class Simulation {
 public:
  int changes() const { return changes_; }

  int false_claims() const { return false_claims_; }
  int claims() const { return static_cast<int>(claims_.size()); }

  int migrations() const { return migrations_; }

  Simulation(size_t nodes, uint64_t seed, bool migrates = false)
      : nodes_(nodes, seed), random_(seed), is_open_(nodes, true), migrates_(migrates) {}

  void Run(int steps) {
    ASSERT_THAT(nodes_.Found(), IsOk());
    id_ = nodes_.Create(0, "r");
    chances_.answer_lost = chances_.lost = chances_.delayed = chances_.repeated = chances_.echoed = 15;
    chances_.arrival = chances_.stale_read = 50;
    for (const wal::NodeName& name : nodes_.names()) nodes_.engine().SetChances(name.text(), chances_);
    for (int step = 0; step < steps && !::testing::Test::HasFailure(); ++step) Step();
    Settle();
  }

 private:
  uint64_t Draw(uint64_t below) { return random_.Below(below); }

  void Step() {
    const size_t node = Draw(nodes_.size());
    if (!is_open_[node]) {
      if (Draw(4) == 0) Reopen(node);
      return;
    }
    switch (Draw(22)) {
      case 0: return Crash(node);
      case 1: return LoseDisk(node);
      case 2: return Ignore(nodes_.replica(node).TakeOver());
      case 3: return Ignore(nodes_.replica(node).HandOver(nodes_.names()[Draw(nodes_.size())]));
      case 4: return Ignore(nodes_.world(node).store().Checkpoint());
      case 5: return Ignore(nodes_.replica(node).ReportAndTrim(Draw(3) == 0 ? 5 : UINT64_MAX));
      case 6: return Ignore(nodes_.world(node).store().RunBackgroundWork());
      case 7: return nodes_.network().Cut(nodes_.names()[node], nodes_.names()[Draw(nodes_.size())]);
      case 8: return HealLinks();
      case 9: return Ignore(nodes_.replica(node).RemoveDeadPayload());
      case 10: case 11: case 12: case 13: return Follow(node);
      case 14: case 15: return ChangeMembers(node);
      default: return Write(node);
    }
  }
  static void Ignore(const absl::Status&) {}  // whatever may fail here may fail in life

  void Write(size_t node) {
    Attempt attempt;
    attempt.branch = absl::StrCat("b", Draw(4));
    attempt.value = static_cast<int>(Draw(3));
    std::optional<refs::RefValue> expected;
    if (Draw(4) == 0) expected = World::At(static_cast<int>(Draw(3)));
    Claim claim{attempt.branch, "", Head(), {}};
    const bool is_large = Draw(5) == 0;
    if (migrates_ && Draw(2) == 0) attempt.format = Draw(3) == 0 ? RefFormat::kFiles : RefFormat::kReftable;
    const CommitResult result = nodes_.world(node).store().Run({}, [&](txn::Transaction& txn) -> absl::Status {
      if (attempt.format) REPOTXN_RETURN_IF_ERROR(txn.SetRefFormat(id_, *attempt.format));
      if (is_large) {
        REPOTXN_RETURN_IF_ERROR(txn.PutFile(id_, "description", {.content = std::string(70'000, 'x')}));
      }
      REPOTXN_ASSIGN_OR_RETURN(const refs::RefValue found, txn.ReadRef(id_, Branch(attempt.branch)));
      claim.value = World::Name(found);
      return txn.UpdateRef(id_, {.name = Branch(attempt.branch), .expected = expected, .value = World::At(attempt.value)});
    });
    attempt.id = result.transaction_id;
    attempt.outcome = result.outcome;
    attempt.lsn = result.lsn;
    claim.to = Head();
    const bool is_empty = result.committed() && result.lsn == wal::Lsn::Zero();
    if (is_empty || refs::RefMismatchDetail(result.status)) claims_.push_back(claim);
    if (!is_empty) attempts_.push_back(attempt);
  }

  wal::Lsn Head() {
    for (const auto& [key, value] : nodes_.engine().rows()) {
      if (absl::EndsWith(key, "/head")) return wal::DecodeHead(value)->position.lsn;
    }
    return wal::Lsn::Zero();
  }

  static bool WasTrue(const Claim& claim, const std::map<wal::Lsn, const Attempt*>& history) {
    bool was_true = claim.value == World::Name(refs::RefValue::Absent());
    for (const auto& [lsn, attempt] : history) {
      if (lsn > claim.to || attempt->branch != claim.branch) continue;
      was_true = claim.value == World::Name(World::At(attempt->value)) || (was_true && lsn > claim.from);
    }
    return was_true;
  }

  void Follow(size_t node) {
    const absl::Status followed = nodes_.Follow(node);
    // Nobody is damaged here, and nobody may come to think so.
    EXPECT_FALSE(absl::IsDataLoss(followed)) << followed;
    if (absl::IsOutOfRange(followed) && MayClose(node)) {
      Crash(node);
      needs_copy_.insert(node);
    }
  }

  // One joins, one leaves, or both, as an owner would be asked to at a bad moment.
  void ChangeMembers(size_t node) {
    const wal::ReplicaRecord record = nodes_.record();
    wal::MemberChange change;
    if (const wal::NodeName& joins = nodes_.names()[Draw(nodes_.size())]; !record.HasReplica(joins)) change.joins = joins;
    if (change.joins.IsNone() || Draw(2) == 0) change.leaves = record.replicas[Draw(record.replicas.size())];
    if (nodes_.replica(node).ChangeMembers(change).ok()) ++changes_;
  }
  // Members whose disk is gone.
  std::vector<wal::NodeName> GoneMembers() {
    std::vector<wal::NodeName> gone = nodes_.record().replicas;
    std::erase_if(gone, [&](const wal::NodeName& member) {
      return std::find(nodes_.names().begin(), nodes_.names().end(), member) != nodes_.names().end();
    });
    return gone;
  }

  void Crash(size_t node) {
    if (!MayClose(node)) return;
    nodes_.Crash(node, {Draw(2) == 0 ? CrashSurvival::kNothing : CrashSurvival::kRandom, Draw(1 << 20)});
    is_open_[node] = false;
  }
  void LoseDisk(size_t node) {
    if (!MayClose(node)) return;
    // A majority of the members keep theirs.
    const wal::ReplicaRecord record = nodes_.record();
    const bool is_member = record.HasReplica(nodes_.names()[node]);
    if (is_member && record.replicas.size() - GoneMembers().size() <= record.majority()) return;
    nodes_.LoseDisk(node);
    nodes_.engine().SetChances(nodes_.names()[node].text(), chances_);
    is_open_[node] = false;
    needs_copy_.insert(node);
  }
  // A majority stays, so that the store goes on.
  bool MayClose(size_t node) const {
    const auto open = static_cast<size_t>(std::count(is_open_.begin(), is_open_.end(), true));
    return is_open_[node] && open > nodes_.size() / 2 + 1;
  }
  void Reopen(size_t node) {
    if (needs_copy_.contains(node)) {
      for (size_t from = 0; from < nodes_.size(); ++from) {
        if (from == node || !is_open_[from] || !nodes_.Copy(node, from).ok()) continue;
        needs_copy_.erase(node);
        break;
      }
      if (needs_copy_.contains(node)) return;
    }
    const absl::Status opened = nodes_.Open(node);
    ASSERT_THAT(opened, IsOk());
    is_open_[node] = true;
  }
  void HealLinks() {
    for (const wal::NodeName& a : nodes_.names()) {
      for (const wal::NodeName& b : nodes_.names()) nodes_.network().Heal(a, b);
    }
  }

  // All faults end; one node owns the log. Then everything that was ever answered must hold.
  void Settle() {
    if (::testing::Test::HasFailure()) return;
    HealLinks();
    for (const wal::NodeName& name : nodes_.names()) nodes_.engine().SetChances(name.text(), {});
    while (nodes_.engine().late_count() > 0) nodes_.engine().Arrive(0);
    for (size_t i = 0; i < nodes_.size(); ++i) {
      while (!is_open_[i] && !::testing::Test::HasFatalFailure()) Reopen(i);
    }
    for (size_t i = 0; i < nodes_.size(); ++i) {
      Follow(i);
      while (!is_open_[i] && !::testing::Test::HasFatalFailure()) Reopen(i);
    }
    MakeAllMembers();
    if (::testing::Test::HasFailure()) return;
    ASSERT_THAT(nodes_.replica(0).TakeOver(), IsOk());
    ASSERT_THAT(nodes_.FollowAll(), IsOk());
    ExpectHistory();
  }

  // Whoever is a member goes on, and takes in the others.
  void MakeAllMembers() {
    size_t owner = 0;
    while (!nodes_.record().HasReplica(nodes_.names()[owner])) ++owner;
    ASSERT_THAT(nodes_.replica(owner).TakeOver(), IsOk());
    std::vector<wal::NodeName> gone = GoneMembers();
    for (const wal::NodeName& name : nodes_.names()) {
      if (nodes_.record().HasReplica(name)) continue;
      wal::MemberChange change{name, {}};
      if (!gone.empty()) {
        change.leaves = gone.back();
        gone.pop_back();
      }
      ASSERT_THAT(nodes_.replica(owner).ChangeMembers(change), IsOk());
    }
    for (const wal::NodeName& name : gone) ASSERT_THAT(nodes_.replica(owner).ChangeMembers({{}, name}), IsOk());
    EXPECT_EQ(nodes_.record().replicas.size(), nodes_.size());
  }

  void ExpectHistory() {
    std::map<wal::Lsn, const Attempt*> history;
    for (Attempt& attempt : attempts_) {
      const CommitResult now = nodes_.world(0).store().OutcomeOf(attempt.id);
      EXPECT_NE(now.outcome, CommitOutcome::kUnknown) << now.status;
      EXPECT_TRUE(attempt.outcome == CommitOutcome::kUnknown || now.outcome == attempt.outcome) 
          << "an answer was taken back: " << txn::CommitOutcomeName(attempt.outcome) << " at " << attempt.lsn.value() << ", now "
          << txn::CommitOutcomeName(now.outcome) << " at " << now.lsn.value();
      EXPECT_TRUE(attempt.outcome != CommitOutcome::kCommitted || now.lsn == attempt.lsn);
      EXPECT_TRUE(!now.committed() || history.emplace(now.lsn, &attempt).second) << "two writes at one LSN";
    }
    for (const Claim& claim : claims_) false_claims_ += WasTrue(claim, history) ? 0 : 1;
    std::map<std::string, int> refs;
    for (const auto& [lsn, attempt] : history) refs[attempt->branch] = attempt->value;
    std::string expected = "HEAD ref: refs/heads/main\n";
    for (const auto& [branch, value] : refs) absl::StrAppend(&expected, "refs/heads/", branch, " c", value, "\n");
    for (size_t i = 0; i < nodes_.size(); ++i) EXPECT_EQ(nodes_.world(i).Refs(id_), expected) << "node " << i;
    if (migrates_) {
      RefFormat format = RefFormat::kFiles;
      for (const auto& [lsn, attempt] : history) {
        migrations_ += attempt->format.value_or(format) != format ? 1 : 0;
        format = attempt->format.value_or(format);
      }
      for (size_t i = 0; i < nodes_.size(); ++i) ExpectDirectoryHolds(i, format, expected);
      return;
    }
    std::string tree;
    for (size_t i = 0; i < nodes_.size(); ++i) {
      ASSERT_THAT(nodes_.world(i).store().Materialize(), IsOk());
      const std::string files = nodes_.world(i).fs().DumpTree(txn::layout::RepositoryDirectory(id_));
      if (i == 0) tree = files;
      EXPECT_EQ(files, tree) << "node " << i;
    }
  }

  // Each node writes its own tables, so only their content can be compared.
  void ExpectDirectoryHolds(size_t node, RefFormat format, const std::string& expected) {
    SCOPED_TRACE(absl::StrCat("node ", node));
    World& world = nodes_.world(node);
    ASSERT_THAT(world.store().Materialize(), IsOk());
    const storage::StorePath directory = txn::layout::RepositoryDirectory(id_);
    ASSERT_OK_AND_ASSIGN(const auto image, refs::LoadRefImage(world.fs(), directory, ObjectFormat::kSha1));
    EXPECT_EQ(image->backend().format(), format);
    std::string found;
    image->Walk("", "", [&found](absl::string_view name, const refs::RefValue& value) {
      absl::StrAppend(&found, name, " ", World::Name(value), "\n");
      return true;
    });
    EXPECT_EQ(found, expected);
    ASSERT_OK_AND_ASSIGN(const std::string config, storage::ReadFile(world.fs(), directory / "config"));
    ASSERT_OK_AND_ASSIGN(const RefFormat declared, objects::DeclaredRefFormat(config));
    EXPECT_EQ(declared, format);
    ASSERT_OK_AND_ASSIGN(const auto damage, world.store().CheckFiles(id_, /*accept=*/false));
    EXPECT_THAT(damage, ::testing::IsEmpty());
  }

  Replicas nodes_;
  SeededRandom random_;
  RepositoryId id_;
  std::vector<bool> is_open_;
  const bool migrates_;
  std::set<size_t> needs_copy_;
  std::vector<Attempt> attempts_;
  std::vector<Claim> claims_;
  int false_claims_ = 0;
  FaultChances chances_;
  int changes_ = 0;  // of the members
  int migrations_ = 0;
};

int64_t Setting(const char* name, int64_t fallback) {
  const char* const text = std::getenv(name);
  int64_t value = 0;
  return text != nullptr && absl::SimpleAtoi(text, &value) ? value : fallback;
}

TEST(ReplicaSimulationTest, KeepsEveryAnswerWhateverHappens) {
  std::vector<uint64_t> seeds(std::begin(kRemembered), std::end(kRemembered));
  for (int64_t seed = 1; seed <= Setting("REPOTXN_SIMULATION_SEEDS", 12 / SweepStride()); ++seed) seeds.push_back(static_cast<uint64_t>(seed));
  const int64_t alone = Setting("REPOTXN_SIMULATION_SEED", 0);
  if (alone != 0) seeds = {static_cast<uint64_t>(alone)};
  int changes = 0, claims = 0;
  for (const uint64_t seed : seeds) {
    SCOPED_TRACE(absl::StrCat("seed ", seed));
    Simulation simulation(seed % 3 == 0 ? 5 : 3, seed);
    simulation.Run(250);
    EXPECT_EQ(simulation.false_claims(), 0);
    if (HasFailure()) return;
    claims += simulation.claims();
    changes += simulation.changes();
  }
  EXPECT_GT(changes, 0) << "no members have changed";
  EXPECT_GT(claims, 0) << "every answer has passed the log";
}

TEST(ReplicaSimulationTest, FindsAnswersFromAnOldState) {
  const PlantedBug bug("replica.unconfirmed_answer");
  int false_claims = 0;
  for (uint64_t seed = 1; seed <= 12 && false_claims == 0; ++seed) {
    Simulation simulation(3, seed);
    simulation.Run(250);
    false_claims = simulation.false_claims();
  }
  EXPECT_GT(false_claims, 0);
}

TEST(ReplicaSimulationTest, KeepsEveryAnswerAcrossRefMigrations) {
  const objects::GitRequirementWaiver waiver;
  const int64_t alone = Setting("REPOTXN_SIMULATION_SEED", 0);
  const int64_t last = alone != 0 ? alone : Setting("REPOTXN_SIMULATION_SEEDS", 6);
  int migrations = 0;
  for (int64_t seed = std::max<int64_t>(alone, 1); seed <= last && !HasFailure(); ++seed) {
    SCOPED_TRACE(absl::StrCat("seed ", seed));
    Simulation simulation(seed % 3 == 0 ? 5 : 3, static_cast<uint64_t>(seed), /*migrates=*/true);
    simulation.Run(250);
    EXPECT_EQ(simulation.false_claims(), 0);
    migrations += simulation.migrations();
  }
  EXPECT_TRUE(alone != 0 || migrations > 0) << "no migration was committed";
}

}  // namespace
}  // namespace repotxn::testing
