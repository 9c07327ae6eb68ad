// Every operation of a transaction raced with every other, in both orders.
//
// Two transactions begin at one snapshot; each performs its operation; they commit in one order, then, in a world of its
// own, in the other. The oracle is the same store, used serially: when both commit, what each was told and the whole
// final state must be those of running one after the other in commit order; when the second is aborted, the state must
// be that of the first alone, and running them serially must have told the second something else (or it stands in the
// list of conflicts by design, kByDesign).
#include <cstdlib>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "locks/verdict.h"
#include "tests/runner/labels.h"
#include "tests/support/sampling.h"
#include "tests/support/sanitizers.h"
#include "tests/txn/race_operations.h"

REPOTXN_LABEL("Race/*", kSlow);
REPOTXN_LABEL("RefFormatRaceTest.*", kSlow);

namespace repotxn::testing {
namespace {

// A store with the cast of every race.
struct Stage {
  explicit Stage(uint64_t seed, RefFormat format = RefFormat::kFiles) : world(seed) {
    EXPECT_THAT(world.Open(SmallOptions()), IsOk());
    cast = SetTheStage(world, format);
  }
  std::string State() { return NamedState(world); }
  World world;
  Cast cast;
};

// What two operations leave, run one after the other.
struct Serial {
  std::vector<std::string> told;
  std::vector<std::string> states;  // after the first, after both
};
Serial RunSerially(const Operation& first, const Operation& second) {
  Stage stage(3);
  Serial serial;
  for (const Operation* operation : {&first, &second}) {
    const auto txn = stage.world.Begin();
    serial.told.push_back(operation->act(stage.cast, *txn));
    EXPECT_THAT(txn->Commit().status, IsOk()) << operation->name;
    serial.states.push_back(stage.State());
  }
  return serial;
}

class RaceMatrixTest : public ::testing::TestWithParam<Operation> {};

// Pairs of which the second is aborted though a serial run would have told it the same: the check is by version and by
// key, not by value. "*" is any operation.
struct ByDesign {
  const char* first;
  const char* second;
};
constexpr ByDesign kByDesign[] = {
    // A move, a deletion and a reader of everything meet whatever happens in the repository.
    {"MoveRepository", "*"},
    {"*", "MoveRepository"},
    {"*", "DeleteRepository"},
    {"*", "ReadWholeRepository"},
    // Two writes of one key.
    {"CreateRef", "CreateRef"},
    {"CreateRefBelow", "CreateRefBelow"},
    {"CreateRefBelowDeleted", "CreateRefBelowDeleted"},
    {"CreateRefBelowDeleted", "DeleteRef"},
    {"DeleteRef", "CreateRefBelowDeleted"},
    {"DeleteRef", "DeleteRef"},
    {"SetHead", "SetHead"},
    {"UpdateRef", "UpdateRef"},
    {"UpdateRefExpecting", "UpdateRef"},
    {"PutFile", "PutFile"},
    {"PutFile", "RemoveFile"},
    {"RemoveFile", "PutFile"},
    {"PutNewFile", "PutNewFile"},
    {"PutFileInDirectory", "PutFileInDirectory"},
    // A listing meets every write of what it lists, be it of the content alone.
    {"PutFile", "ListDirectory"},
    // Who passes a directory or a group meets its removal, though it would make it anew.
    {"RemoveDirectory", "MakeDirectory"},
    {"RemoveDirectory", "PutFileInDirectory"},
    {"RemoveGroup", "CreateRepositoryInGroup"},
    // The loser of an Ensure gets the winner's repository in its replay.
    {"*", "EnsureRepository"},
    {"DeleteRepository", "EnsureRepositoryThatIs"},
    // A group appeared where no repository was seen.
    {"CreateRepositoryBelow", "OpenRepositoryThatIsNot"},
    {"EnsureGroupAtPath", "OpenRepositoryThatIsNot"},
    // New tips rely on the chain of alternates as it was.
    {"LinkAlternate", "CreateRef"},
    {"LinkAlternate", "CreateRefBelow"},
    {"LinkAlternate", "CreateRefBelowDeleted"},
    {"LinkAlternate", "UpdateRef"},
    {"LinkAlternate", "UpdateRefExpecting"},
    {"LinkAlternateBack", "ForkRepository"},
    // And so does who was told that an object is there.
    {"LinkAlternate", "ObjectExists"},
    // A link reads the borrowers of its member, whose chains it makes longer.
    {"ForkRepository", "LinkAlternateBack"},
    {"DeleteBorrower", "LinkAlternateBack"},
    // The lock on `config` also covers the ref format, which a fork inherits.
    {"SetRefFormat", "SetRefFormat"},
    {"SetRefFormatOfPool", "SetRefFormatOfPool"},
    {"SetRefFormat", "EditConfig"},
    {"EditConfig", "SetRefFormat"},
    {"EditConfig", "EditConfig"},
    {"EditConfig", "ReadRefFormat"},
    {"SetRefFormatOfPool", "ForkRepository"},
};

bool IsByDesign(const std::string& first, const std::string& second) {
  for (const ByDesign& pair : kByDesign) {
    const auto is = [](const char* pattern, const std::string& name) {
      return std::string(pattern) == "*" || name == pattern;
    };
    if (is(pair.first, first) && is(pair.second, second)) return true;
  }
  return false;
}

// `first` commits before `second`, both begun at one snapshot.
void Race(const Operation& first, const Operation& second) {
  SCOPED_TRACE(absl::StrCat(first.name, " before ", second.name));
  const Serial serial = RunSerially(first, second);
  Stage stage(3);
  const auto one = stage.world.Begin();
  const auto two = stage.world.Begin();
  const std::string told_one = first.act(stage.cast, *one);
  const std::string told_two = second.act(stage.cast, *two);
  EXPECT_EQ(told_one, serial.told[0]);
  EXPECT_THAT(one->Commit().status, IsOk());
  const txn::CommitResult late = two->Commit();
  if (late.committed() && late.lsn == wal::Lsn()) {
    // It changed nothing, so it ran at its snapshot: before the first.
    EXPECT_EQ(told_two, RunSerially(second, first).told[0]);
    EXPECT_EQ(stage.State(), serial.states[0]);
  } else if (late.committed()) {
    EXPECT_EQ(told_two, serial.told[1]);
    EXPECT_EQ(stage.State(), serial.states[1]);
  } else {
    EXPECT_THAT(late.status, StatusIs(absl::StatusCode::kAborted));
    EXPECT_TRUE(locks::ConflictDetailOf(late.status).has_value());
    EXPECT_EQ(stage.State(), serial.states[0]);
    EXPECT_TRUE(told_two != serial.told[1] || IsByDesign(first.name, second.name)) << "a false conflict";
  }
}

TEST_P(RaceMatrixTest, EqualsSerialExecutionInBothOrders) {
  const Operation& mine = GetParam();
  // Sanitizers make a race ten times as long, and see the same code in a seventh of the pairs.
  const int stride = REPOTXN_SANITIZED != 0 ? 7 * SampleStride() : 1;
  int pair = 0;
  bool is_past = false;  // each pair once
  for (const Operation& other : AllOperations()) {
    is_past = is_past || other.name == mine.name;
    if (!is_past || pair++ % stride != 0) continue;
    Race(mine, other);
    if (other.name != mine.name) Race(other, mine);
  }
}
INSTANTIATE_TEST_SUITE_P(Race, RaceMatrixTest, ::testing::ValuesIn(AllOperations()),
                         [](const auto& parameter) { return parameter.param.name; });

// Everything that the clients of a race see, and the state that it leaves apart from the text of `config`.
std::string RaceTranscript(const Operation& first, const Operation& second, RefFormat format) {
  Stage stage(3, format);
  const auto one = stage.world.Begin();
  const auto two = stage.world.Begin();
  std::vector<std::string> lines = {first.act(stage.cast, *one), second.act(stage.cast, *two)};
  for (Transaction* txn : {one.get(), two.get()}) {
    const txn::CommitResult result = txn->Commit();
    const auto conflict = locks::ConflictDetailOf(result.status);
    lines.push_back(absl::StrCat(Text(result.status), result.lsn == wal::Lsn() ? " " : " with an entry ",
                                 conflict ? conflict->rule_text() : ""));
  }
  EXPECT_THAT(stage.world.store().Materialize(), IsOk());
  for (const absl::string_view line : absl::StrSplit(stage.State(), '\n')) {
    if (!absl::StartsWith(line, "config ")) lines.emplace_back(line);
  }
  return absl::StrJoin(lines, "\n");
}

// REPOTXN_RACE_ALL=1 races every pair of operations. By default only those that reach the ref backend race.
class RefFormatRaceTest : public ::testing::Test {
 protected:
  static bool IsExhaustive() { return std::getenv("REPOTXN_RACE_ALL") != nullptr; }
  static std::vector<Operation> Operations() {
    if (!IsExhaustive()) return BackendOperations();
    std::vector<Operation> all = AllOperations();
    for (Operation& operation : RefFormatOperations()) all.push_back(std::move(operation));
    return all;
  }
  bool IsNextPairRaced(int stride = 1) { return IsExhaustive() || pairs_++ % (REPOTXN_SANITIZED != 0 ? 7 : stride) == 0; }

 private:
  const objects::GitRequirementWaiver waiver_;
  int pairs_ = 0;
};

TEST_F(RefFormatRaceTest, MigrationsEqualSerialExecution) {
  for (const Operation& mine : RefFormatOperations()) {
    for (const Operation& other : Operations()) {
      if (!IsNextPairRaced()) continue;
      Race(mine, other);
      Race(other, mine);
    }
  }
}

TEST_F(RefFormatRaceTest, VerdictsAreTheSameInBothFormats) {
  const std::vector<Operation> operations = Operations();
  for (const Operation& first : operations) {
    for (const Operation& second : operations) {
      const bool migrates = first.name == "SetRefFormat" || second.name == "SetRefFormat";
      if (!IsNextPairRaced(migrates ? 1 : 3)) continue;
      EXPECT_EQ(RaceTranscript(first, second, RefFormat::kReftable), RaceTranscript(first, second, RefFormat::kFiles))
          << first.name << " before " << second.name;
    }
  }
}

}  // namespace
}  // namespace repotxn::testing
