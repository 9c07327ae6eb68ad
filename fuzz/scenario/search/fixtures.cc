#include "fuzz/scenario/search/fixtures.h"

#include <map>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_replace.h"
#include "fuzz/scenario/model/model.h"
#include "fuzz/scenario/search/relation.h"
#include "storage/base/check.h"

namespace repotxn::scenario {
namespace {

using WordList = std::vector<std::string>;

struct FixtureSpec {
  const char* name;
  const char* setup;
  WordList letters;
  Subject focus;  // Arguments of this subject take all their samples, and other items only one.
  std::set<std::string> row_types;
  std::map<Argument, WordList> words = {};  // These replace the samples.
  std::set<Verb> verbs = {};                // If it has any, other operations are left out.
};

// B is mostly a fork, because only repositories of one partition share a conflict history.
const std::vector<FixtureSpec>& FixtureSpecs() {
  using enum Argument;
  static const auto* const specs = new std::vector<FixtureSpec>{
      {"refs",
       "create A a; push A tag full; set-ref A refs/heads/a/b c1; set-ref A refs/heads/main c1;"
       "fork A B b; materialize",
       {"A", "B"},
       Subject::kRefs,
       {"ref"},
       {{kRef,
         {"refs/heads/main", "refs/heads/a", "refs/heads/a/b", "refs/heads/a/b/c", "refs/heads/a/c",
          "refs/tags/v", "HEAD"}}}},
      {"few-refs",
       "T4 create A a; T4 write-object A c1; T4 write-object A c2; T4 set-ref A refs/tags/v c1;"
       "T4 set-ref A refs/heads/a-b c1; T4 commit",
       {"A"},
       Subject::kRefs,
       {"ref"}},
      {"files",
       "T4 create A a; T4 put-file A d/f old; T4 make-dir A d/e; T4 commit; fork A B b; "
       "materialize",
       {"A", "B"},
       Subject::kFile,
       {"file", "format"}},
      {"few-files",
       "T4 create A a; T4 put-file A d-x old; T4 commit",
       {"A"},
       Subject::kFile,
       {"file"}},
      {"file-on-top",
       "T4 create A a; T4 put-file A d old; T4 commit",
       {"A"},
       Subject::kFile,
       {"file"}},
      // The store has rules of its own for these names.
      {"special-files",
       "create A a",
       {"A"},
       Subject::kFile,
       {"file", "format"},
       {{kFile, {"reftable", "reftable/tables.list", "config"}}, {kDirectory, {"-", "reftable"}}},
       {Verb::kPutFile, Verb::kRemoveFile, Verb::kMakeDirectory, Verb::kRemoveDirectory,
        Verb::kReadFile, Verb::kListDirectory, Verb::kMigrate}},
      {"keys",
       "create A a; T4 fork A B b; T4 put-key A k old; T4 put-key A m old; T4 put-key store k old;"
       "T4 commit; materialize",
       {"A", "B"},
       Subject::kKeys,
       {"key"},
       {{kSpace, {"A", "B", "store"}}}},
      {"paths",
       "T4 create A a; T4 create B g/a; T4 create C b; T4 ensure-group g/h; T4 commit; delete C",
       {"A", "B", "C"},
       Subject::kPaths,
       {"path"}},
      {"few-paths", "create A b", {"A"}, Subject::kPaths, {"path"}},
      // Nothing needs c2 and c4, so a prune of A removes them.
      {"garbage",
       "create A a; push A c2 full; set-ref A refs/heads/main c1; push A c4 full; fork A B b",
       {"A", "B"},
       Subject::kObjects,
       {"removed", "rewritten", "indexed"},
       {{kRef, {"refs/tags/v"}},
        {kReader, InfoOf(kReader).samples},
        {kRepackKind, {"prune", "keep", "history"}}}},
      // B has its own copy of c2, which C needs. The deleted D alone needs c4.
      {"links",
       "create A a; push A c2 full; push A c4 full; set-ref A refs/heads/main c1; fork A B b;"
       "push B c2 thin; fork B C c; set-ref C refs/heads/main c2; fork A D d;"
       "set-ref D refs/heads/main c4; delete D; create E e",
       {"A", "B", "C", "D", "E"},
       Subject::kObjects,
       {"removed", "pools", "member"},
       {{kObject, {"c2", "c3"}}, {kRefValue, {"c2", "-"}}}},
      // B and A each have a copy of c2, and either may give up its own.
      {"copies",
       "create A a; push A c2 full; set-ref A refs/heads/main c1; fork A B b; push B c2 thin;"
       "set-ref B refs/heads/main c2",
       {"A", "B"},
       Subject::kObjects,
       {"removed"},
       {{kObject, {"c3"}}, {kRefValue, {"c2", "-"}}}},
      // B was in use before it had a pool, so the store may have cached that.
      {"late-link",
       "create A a; push A c2 full; create B b; push B c4 full; set-ref B refs/heads/main c4; link "
       "B A",
       {"A", "B"},
       Subject::kObjects,
       {"removed"},
       {{kObject, {"c2", "c3"}}, {kRefValue, {"c2"}}}},
      // C reaches the garbage of A only through B.
      {"far-link",
       "create A a; push A c2 full; set-ref A refs/heads/main c1; fork A B b; fork B C c",
       {"A", "C"},
       Subject::kObjects,
       {"removed"},
       {{kObject, {"c3"}}, {kRefValue, {"c2"}}}},
      {"second-parent",
       "create A a; push A c2 full; set-ref A refs/heads/main c1; fork A B b",
       {"A", "B"},
       Subject::kObjects,
       {"removed"},
       {{kObject, {"c5"}}, {kRefValue, {"c5"}}},
       {Verb::kPush, Verb::kSetRef, Verb::kRepack, Verb::kUnlink}},
      {"shared-blob",
       "create A a; push A blob full; fork A B b",
       {"A", "B"},
       Subject::kObjects,
       {"removed"},
       {{kObject, {"c6"}}, {kRefValue, {"c6"}}},
       {Verb::kPush, Verb::kSetRef, Verb::kRepack, Verb::kUnlink}},
      // One more link reaches the limit of a chain.
      {"chain",
       "create A a; fork A B b; fork B C c; fork C D d; create E e; create F f",
       {"A", "D", "E", "F"},
       Subject::kNone,
       {"member"}},
      {"network",
       "create A a; push A c2 full; set-ref A refs/heads/main c1; set-sharing A on;"
       "fork-network A B b; push A c4 full",
       {"A", "B", kNetworkLetter},
       Subject::kObjects,
       {"removed", "rewritten"},
       {{kObject, {"c2", "c3", "c4"}}, {kRefValue, {"c2", "c4", "-"}}}},
  };
  return *specs;
}

// In each, B has refs that need its own packs, and sees objects that it does not reach.
std::vector<FixtureSpec> PairFixtureSpecs() {
  using enum Argument;
  const auto spec = [](const char* name, const char* setup, WordList letters) {
    return FixtureSpec{name,
                       setup,
                       std::move(letters),
                       Subject::kObjects,
                       {},
                       {{kObject, {"c3", "c4"}},
                        {kRefValue, {"c4", "-"}},
                        {kRef, {"refs/heads/main"}},
                        {kReader, {"ancestor"}},
                        {kRepackKind, {"prune", "keep"}}}};
  };
  return {
      spec("plain",
           "create A a; push A c3 full; create B b; push B c2 full; set-ref B refs/heads/main c2; "
           "push B c4 full",
           {"B", "A"}),
      spec("chain",
           "create A a; push A c1 full; set-ref A refs/heads/main c1; fork A B b; push B c2 thin;"
           "set-ref B refs/heads/main c2; fork B C c; push A c4 full; set-ref A refs/tags/v c4",
           {"B", "A", "C"}),
      // A is between B and the network, and has got c4 after the fork.
      spec("half-converted",
           "create D d; fork D A a; push A c1 full; set-ref A refs/heads/main c1; fork A B b; push "
           "B c2 thin;"
           "set-ref B refs/heads/main c2; push A c4 full; set-ref A refs/tags/v c4; merge A all; "
           "join-network D",
           {"B", "A", kNetworkLetter}),
      // B also has an unused copy of the pool's c4.
      spec("network",
           "create A a; push A c1 full; push A c4 full; set-ref A refs/heads/main c1; fork-network "
           "A B b;"
           "set-sharing B on; push B c2 thin; set-ref B refs/heads/main c2; push B c4 full",
           {"B", "A", kNetworkLetter}),
      spec("last-member",
           "create B b; push B c1 full; push B c4 full; set-sharing B on; join-network B; push B "
           "c2 thin;"
           "set-ref B refs/heads/main c2",
           {"B", kNetworkLetter}),
      // B sees the pool twice: directly, and through C. Its c2 shares a pack with an unused c4.
      spec("two-ways",
           "create A a; push A c1 full; set-ref A refs/heads/main c1; fork-network A C c;"
           "push A c2 thin; push A c4 full; set-ref A refs/heads/main c2; merge A all;"
           "fork-network A B b; set-sharing A on; share-packs A; link B C",
           {"B", "C", kNetworkLetter}),
      // A repack of B leaves its objects to D, which it sees only through A.
      spec("far-copies",
           "create D d; fork D A a; fork A B b; push B c2 full; set-ref B refs/heads/main c2;"
           "push D c3 full",
           {"B", "A", "D"}),
  };
}

// Values are many, and most have the same effect as another.
bool IsValueIn(const FixtureSpec& spec, Argument argument) {
  return argument == Argument::kContent || argument == Argument::kLimit ||
         (argument == Argument::kRefValue && spec.focus != Subject::kObjects);
}

WordList WordsFor(const FixtureSpec& spec, Argument argument) {
  constexpr size_t kModesMax = 3;
  if (const auto own = spec.words.find(argument); own != spec.words.end()) return own->second;
  if (argument == Argument::kRepository || argument == Argument::kSpace) return spec.letters;
  if (argument == Argument::kNewRepository) return {kFreshLetter};
  const WordList& samples = InfoOf(argument).samples;
  const Subject subject = SubjectOf(argument);
  if (IsValueIn(spec, argument) ||
      (subject == Subject::kNone ? samples.size() <= kModesMax : subject == spec.focus))
    return samples;
  return {argument == Argument::kPath ? kFreshPath : samples.front()};
}

Scenario AllStepsOf(const FixtureSpec& spec, Verb verb) {
  Scenario steps = {{0, verb}};
  for (const Argument argument : InfoOf(verb).arguments) {
    const WordList words = WordsFor(spec, argument);
    for (const Step& shorter : std::exchange(steps, {})) {
      for (const std::string& word : words) {
        if (word != kNetworkLetter || TakesNetworkPool(verb, shorter.arguments.size()))
          steps.emplace_back(shorter).arguments.push_back(word);
      }
    }
  }
  return steps;
}

// Lists the types of row that are created, changed or removed.
std::string EffectsIn(const RowView& view) {
  std::set<std::string> effects;
  for (const auto& [row, write] : view.writes()) {
    if (RowType(row) == "logged" || RowType(row) == "first") continue;
    const char* const how = !write.value ? "-" : view.PeekBase(row).empty() ? "+" : "=";
    const bool is_symbolic = write.value.value_or("").starts_with("refs/");
    effects.insert(absl::StrCat(how, RowType(row), is_symbolic ? "@" : ""));
  }
  return absl::StrJoin(effects, "");
}

void AddMoves(const FixtureSpec& spec, Verb verb, Fixture* fixture) {
  std::set<std::string> seen;
  for (Step& step : AllStepsOf(spec, verb == Verb::kAddPack ? Verb::kPush : verb)) {
    Scenario steps = {step};
    if (verb == Verb::kAddPack)
      steps = {{0, Verb::kStage, step.arguments}, {0, verb, {step.arguments[0]}}};
    if (verb == Verb::kCapture)
      steps = {{0, Verb::kSnapshot, {step.arguments[0], "command"}}, step};
    std::string items, kind = InfoOf(verb).name;
    for (size_t i = 0; i < step.arguments.size(); ++i) {
      const Argument argument = InfoOf(step.verb).arguments[i];
      if (IsValueIn(spec, argument)) continue;
      const bool is_mode =
          SubjectOf(argument) == Subject::kNone && !NamesRepository(argument, step.arguments[i]);
      absl::StrAppend(is_mode ? &kind : &items, " ", step.arguments[i]);
    }
    if (verb == Verb::kCapture) step.verb = Verb::kSetRef;
    Prediction prediction = Predict(step, &fixture->state);
    const std::string& result = prediction.result;
    REPOTXN_DCHECK(result != kNoRule);
    const bool has_found = prediction.is_ok() && result != "ok -" && result != "ok no";
    const std::string effects = EffectsIn(prediction.view);
    absl::StrAppend(&kind, " ", has_found && result != "ok" ? "found" : result, effects);
    // A scan that reaches its limit returns the same as one that does not, but reads less.
    if (verb == Verb::kScanKeys) kind += step.arguments.back();
    if (seen.insert(kind + items).second)
      fixture->moves.push_back(
          {std::move(steps), step, std::move(prediction), std::move(kind), effects});
  }
}

// The moves point into the fixture, which must therefore stay where it is.
void Populate(const FixtureSpec& spec, Fixture& fixture) {
  fixture.name = spec.name;
  fixture.row_types = spec.row_types;
  fixture.setup = Parse(absl::StrReplaceAll(spec.setup, {{";", "\n"}})).value();
  for (const Step& step : fixture.setup) {
    const Prediction prediction = Predict(step, &fixture.state);
    REPOTXN_DCHECK(prediction.is_ok());
    fixture.state = prediction.view.Result();
  }
  for (const VerbInfo& info : AllVerbs()) {
    if (!spec.verbs.empty() && !spec.verbs.contains(info.verb)) continue;
    if (info.is_call() || info.kind == VerbKind::kStore) AddMoves(spec, info.verb, &fixture);
  }
}

}  // namespace

size_t FixtureCount() { return FixtureSpecs().size(); }

const Fixture& FixtureAt(size_t index) {
  static auto* const fixtures = new std::vector<Fixture>(FixtureCount());
  Fixture& fixture = fixtures->at(index);
  if (fixture.name.empty()) Populate(FixtureSpecs()[index], fixture);
  return fixture;
}

const std::vector<Fixture>& PairFixtures() {
  static const auto* const fixtures = [] {
    const std::vector<FixtureSpec> specs = PairFixtureSpecs();
    auto* const all = new std::vector<Fixture>(specs.size());
    for (size_t i = 0; i < specs.size(); ++i) Populate(specs[i], (*all)[i]);
    return all;
  }();
  return *fixtures;
}

std::string RowType(const std::string& row) {
  const size_t colon = row.find(':');
  if (row.starts_with("path:") || row.starts_with("member:")) return row.substr(0, colon);
  return row.substr(colon + 1, row.find(':', colon + 1) - colon - 1);
}

std::set<std::string> SharedRowTypes(const Move& reader, const Move& writer) {
  std::set<std::string> types;
  const RowView& view = reader.prediction.view;
  for (const auto& [row, write] : writer.prediction.view.writes()) {
    if (view.HasRead(row, /*is_ensure=*/false) || view.writes().contains(row))
      types.insert(RowType(row));
  }
  return types;
}

}  // namespace repotxn::scenario
