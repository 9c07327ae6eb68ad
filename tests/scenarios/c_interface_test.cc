// Plays scenarios through the C interface, and compares each result with that of the C++ runner.
#include <gtest/gtest.h>

#include <algorithm>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <future>
#include <sstream>

#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "fuzz/scenario/run/runner.h"
#include "fuzz/scenario/sample_objects.h"
#include "fuzz/scenario/search/mutator.h"
#include "fuzz/scenario/vocabulary.h"
#include "storage/status_macros.h"
#include "tests/capi/c_support.h"
#include "tests/runner/labels.h"
#include "tests/support/sampling.h"
#include "tests/support/temp_directory.h"

REPOTXN_LABEL("*.StoredScenariosGiveTheSameResults", kNoSanitizer);

namespace repotxn::scenario::through_c {
namespace {

using enum Verb;
using testing::Bytes, testing::Defaults, testing::Owned, testing::Take, testing::Text;
using Words = std::vector<std::string>;

bool IsAmong(Verb verb, std::initializer_list<Verb> verbs) {
  return std::ranges::count(verbs, verb) > 0;
}

// Rewrites a scenario for both runners. The C interface cannot pause a step, drive the background
// or crash, and it takes objects instead of packs. Steps without a C function are left out.
Scenario Expressible(const Scenario& scenario) {
  Scenario steps;
  for (const Step& step : scenario) {
    const Words& a = step.arguments;
    if (step.verb == kPush) {
      const auto end = std::ssize(steps);
      for (auto* sample = FindSample(a[1]); sample != nullptr;
           sample = FindSample(sample->parent)) {
        steps.insert(steps.begin() + end, Step{step.slot, kWriteObject, {a[0], sample->name}});
        if (a[2] == "thin") break;
      }
    } else if (IsAmong(step.verb, {kCrash, kCommitAsync})) {
      steps.push_back({step.slot, step.verb == kCrash ? kReopen : kCommit});
    } else if (std::ranges::count(a, "partition") == 0 &&
               IsAmong(
                   step.verb,
                   {kOpen,          kDescribe,       kCreate,       kEnsure,      kDelete,
                    kMove,          kUndelete,       kFork,         kForkNetwork, kHasObject,
                    kWriteObject,   kResolve,        kReadRef,      kListRefs,    kSetRef,
                    kSwapRef,       kReadFile,       kPutFile,      kRemoveFile,  kListDirectory,
                    kGetKey,        kPutKey,         kDeleteKey,    kScanKeys,    kBegin,
                    kBeginReadOnly, kBeginId,        kBeginRequest, kCommit,      kAbort,
                    kOutcome,       kRequestOutcome, kReopen})) {
      steps.push_back({step.slot, step.verb, a});
    }
  }
  for (int line = 0; Step & step : steps) step.line = ++line;
  return steps;
}

repotxn_ref_value ValueOf(const std::string& word) {
  repotxn_ref_value value = {};
  if (const SampleObject* sample = FindSample(word)) {
    sample->hex.copy(value.oid.hex, sample->hex.size());
  } else if (word != "-" && !IsUnsetTarget(word)) {
    value.target = Bytes(word);
  }
  return value;
}

std::string Show(const repotxn_ref_value& value) {
  return OrDash(SampleName(value.oid.hex) + Text(value.target));
}
std::string Show(const repotxn_ref& ref) { return Text(ref.name) + "=" + Show(ref.value); }
std::string Show(const repotxn_row& row) { return Text(row.key) + "=" + Text(row.value); }
std::string Show(repotxn_bytes name) { return Text(name); }
template <typename List>
std::string ShowAll(const List& list) {
  std::string result = "ok";
  for (size_t i = 0; i < list.count; ++i) result += " " + Show(list.items[i]);
  return result;
}

absl::Status WriteSample(repotxn_tx* tx, repotxn_id id, const SampleObject& sample,
                         repotxn_oid* oid) {
  const repotxn_oid parent = ValueOf(sample.parent).oid;
  if (sample.name == "tag") {
    const std::string tag = absl::StrCat("object ", parent.hex, "\ntype commit\ntag v\n",
                                         "tagger A <a@example.org> 1700000000 +0000\n\nv\n");
    return Take(repotxn_object_write(tx, id, REPOTXN_TAG, Bytes(tag), oid));
  }
  const std::string message = sample.name + "\n";
  auto commit = Defaults<repotxn_commit>();
  commit.parents = {&parent, !sample.parent.empty()};
  commit.author = {Bytes("A"), Bytes("a@example.org"), 1700000000, {}};
  commit.message = Bytes(message);
  // Like the C++ runner, it writes no tree for a commit that is going to fail.
  if (!sample.parent.empty() && !Take(repotxn_resolve(tx, id, Bytes(parent.hex), oid)).ok()) {
    commit.tree = parent;
  } else {
    const repotxn_edit edit{Bytes("f"), Bytes(sample.name), {}, false, 0};
    REPOTXN_RETURN_IF_ERROR(Take(repotxn_tree_edit(tx, id, nullptr, &edit, 1, &commit.tree)));
  }
  return Take(repotxn_commit_write(tx, id, &commit, oid));
}

class Player {
 public:
  Player() { EXPECT_EQ(Reopen(), "ok"); }

  std::string Play(const Step& step) {
    const Words& a = step.arguments;
    if (step.verb == kReopen) return Reopen();
    if (IsAmong(step.verb, {kOutcome, kRequestOutcome})) {
      repotxn_outcome outcome;
      const int64_t now = absl::ToUnixMillis(absl::Now());
      repotxn_free(step.verb == kOutcome
                       ? repotxn_outcome_of(store_, NamedId(a[0]), &outcome)
                       : repotxn_outcome_of_request(store_, Bytes(a[0]), now, &outcome));
      constexpr const char* kStates[] = {"not-committed", "committed", "unknown", "pending"};
      return kStates[outcome.state];
    }
    std::string result;
    const auto body = [&](repotxn_tx* tx) -> repotxn_error* {
      const absl::StatusOr<std::string> word = Perform(tx, step.verb, a);
      result = word.ok() ? *word : WordOf(word.status());
      return nullptr;
    };
    if (step.slot == 0) {
      const absl::Status status = testing::RunBody(store_, body);
      return status.ok() ? result : WordOf(status);
    }
    testing::OwnedTx& tx = slots_[step.slot];
    if (IsAmong(step.verb, {kCommit, kAbort})) {
      result = step.verb == kCommit ? Commit(step.slot) : "ok";
      tx.reset();
      return result;
    }
    if (!tx) result = Begin(step);
    if (InfoOf(step.verb).is_call()) body(tx);
    return result;
  }

 private:
  static std::string Done(repotxn_error* error) { return WordOf(Take(error)); }

  std::string Reopen() {
    slots_.clear();
    const repotxn_store_options options = testing::SmallStore();
    return Done(repotxn_store_open(Bytes(directory_.path()), &options, store_.out()));
  }

  repotxn_id NamedId(const std::string& name) {
    if (!ids_.contains(name)) repotxn_free(repotxn_new_transaction_id(store_, &ids_[name]));
    return ids_[name];
  }

  std::string Begin(const Step& step) {
    auto options = Defaults<repotxn_tx_options>();
    options.read_only = step.verb == kBeginReadOnly;
    if (step.verb == kBeginRequest) options.request_id = Bytes(step.arguments[0]);
    if (step.verb == kBeginId) options.transaction_id = NamedId(step.arguments[0]);
    repotxn_id id;
    std::string result = Done(repotxn_begin(store_, &options, slots_[step.slot].out(), &id));
    if (result == "ok") ids_[absl::StrCat("T", step.slot)] = id;
    return result;
  }

  // Half of the slots commit asynchronously.
  std::string Commit(int slot) {
    repotxn_outcome outcome;
    repotxn_error* error = nullptr;
    if (slot % 2 == 0) {
      error = repotxn_tx_commit(slots_[slot], &outcome);
    } else {
      using Promise = std::promise<std::pair<repotxn_outcome, repotxn_error*>>;
      Promise promise;
      auto future = promise.get_future();
      const auto done = [](void* context, const repotxn_outcome* result, repotxn_error* failure) {
        Promise(std::move(*static_cast<Promise*>(context))).set_value({*result, failure});
      };
      error = repotxn_tx_commit_async(slots_[slot], done, &promise);
      if (error == nullptr) std::tie(outcome, error) = future.get();
    }
    if (error != nullptr) return Done(error);
    const repotxn_id& own = ids_[absl::StrCat("T", slot)];
    return std::ranges::equal(outcome.transaction_id.bytes, own.bytes) ? "committed" : "duplicate";
  }

  absl::StatusOr<std::string> Perform(repotxn_tx* tx, Verb verb, const Words& a) {
    repotxn_id id = {};
    if (const auto name = names_.Resolve(a[0])) {
      std::memcpy(id.bytes, names_.IdOf(*name).bytes().data(), sizeof(id.bytes));
    }
    const auto found = [&] { return RepositoryId(std::to_array(id.bytes)); };
    switch (verb) {
      case kOpen:
        REPOTXN_RETURN_IF_ERROR(Take(repotxn_repository_open(tx, Bytes(a[0]), &id)));
        return "ok " + names_.NameOf(found());
      case kCreate:
      case kEnsure: {
        auto options = Defaults<repotxn_create_options>();
        options.may_exist = verb == kEnsure;
        REPOTXN_RETURN_IF_ERROR(Take(repotxn_repository_create(tx, Bytes(a[1]), &options, &id)));
        return "ok " + names_.Bind(a[0], found());
      }
      case kFork:
      case kForkNetwork: {
        auto options = Defaults<repotxn_fork_options>();
        options.plain = verb == kFork;
        REPOTXN_RETURN_IF_ERROR(Take(repotxn_repository_fork(tx, id, Bytes(a[2]), &options, &id)));
        return "ok " + names_.Bind(a[1], found());
      }
      default:
        return InfoOf(verb).kind == VerbKind::kRead ? Read(tx, id, verb, a)
                                                    : Write(tx, id, verb, a);
    }
  }

  static absl::StatusOr<std::string> Read(repotxn_tx* tx, repotxn_id id, Verb verb,
                                          const Words& a) {
    const repotxn_id* const space = a[0] == "store" ? nullptr : &id;
    Owned<repotxn_repository> info;
    Owned<repotxn_ref_value> ref;
    Owned<repotxn_refs> refs;
    Owned<repotxn_file> file;
    Owned<repotxn_strings> names;
    Owned<repotxn_bytes> value;
    Owned<repotxn_rows> rows;
    repotxn_oid oid;
    switch (verb) {
      case kDescribe:
        REPOTXN_RETURN_IF_ERROR(Take(repotxn_repository_describe(tx, id, info.out())));
        return "ok " + Text(info->path);
      case kHasObject:
        // An empty revision is invalid only in a repository that exists, and declares no read.
        if (Done(repotxn_resolve(tx, id, {}, &oid)) == "not-found") return "not-found";
        return Take(repotxn_resolve(tx, id, Bytes(FindSample(a[1])->hex), &oid)).ok() ? "ok yes"
                                                                                      : "ok no";
      case kResolve:
        REPOTXN_RETURN_IF_ERROR(Take(repotxn_resolve(tx, id, Bytes(a[1]), &oid)));
        return "ok " + SampleName(oid.hex);
      case kReadRef:
        REPOTXN_RETURN_IF_ERROR(Take(repotxn_ref_read(tx, id, Bytes(a[1]), ref.out())));
        return "ok " + Show(*ref);
      case kListRefs:
        REPOTXN_RETURN_IF_ERROR(Take(repotxn_ref_list(tx, id, Bytes(OrEmpty(a[1])), refs.out())));
        return ShowAll(*refs);
      case kReadFile:
        REPOTXN_RETURN_IF_ERROR(Take(repotxn_file_read(tx, id, Bytes(a[1]), file.out())));
        return "ok " + WordOf(txn::FileValue{Text(file->content), file->mode});
      case kListDirectory:
        REPOTXN_RETURN_IF_ERROR(Take(repotxn_file_list(tx, id, Bytes(OrEmpty(a[1])), names.out())));
        return ShowAll(*names);
      case kGetKey:
        REPOTXN_RETURN_IF_ERROR(Take(repotxn_key_get(tx, space, Bytes(a[1]), value.out())));
        return "ok " + (value ? Text(*value) : "-");
      case kScanKeys:
        REPOTXN_RETURN_IF_ERROR(Take(repotxn_key_scan(
            tx, space, Bytes(OrEmpty(a[1])), Bytes(OrEmpty(a[2])), std::stoi(a[3]), rows.out())));
        return ShowAll(*rows);
      default:
        return absl::UnimplementedError(InfoOf(verb).name);
    }
  }

  static absl::StatusOr<std::string> Write(repotxn_tx* tx, repotxn_id id, Verb verb,
                                           const Words& a) {
    const repotxn_id* const space = a[0] == "store" ? nullptr : &id;
    switch (verb) {
      case kDelete:
        return Done(repotxn_repository_delete(tx, id));
      case kMove:
        return Done(repotxn_repository_move(tx, id, Bytes(a[1])));
      case kUndelete:
        return Done(repotxn_repository_undelete(tx, id, Bytes(a[1])));
      case kWriteObject: {
        repotxn_oid oid;
        REPOTXN_RETURN_IF_ERROR(WriteSample(tx, id, *FindSample(a[1]), &oid));
        return "ok " + SampleName(oid.hex);
      }
      case kSetRef:
      case kSwapRef: {
        const repotxn_ref_value old = ValueOf(a[2]);
        repotxn_ref_value value = ValueOf(a.back());
        if (a.back() == "-") std::strcpy(value.oid.hex, REPOTXN_ZERO_OID);
        const bool swaps = verb == kSwapRef;
        return Done(repotxn_ref_update(tx, id, Bytes(a[1]), &value, swaps ? &old : nullptr, swaps));
      }
      case kPutFile: {
        const auto file = a[1] == "config" ? ConfigOf(a[2], RefFormat::kFiles) : FileOf(a[2]);
        const uint32_t mode = a[2] == kModeless ? 0 : file.mode;
        return Done(repotxn_file_put(tx, id, Bytes(a[1]), Bytes(file.content), mode));
      }
      case kRemoveFile:
        return Done(repotxn_file_remove(tx, id, Bytes(a[1])));
      case kPutKey:
        return Done(repotxn_key_put(tx, space, Bytes(a[1]), Bytes(a[2])));
      case kDeleteKey:
        return Done(repotxn_key_delete(tx, space, Bytes(a[1])));
      default:
        return absl::UnimplementedError(InfoOf(verb).name);
    }
  }

  const testing::TempDirectory directory_;
  testing::OwnedStore store_;
  std::map<int, testing::OwnedTx> slots_;
  std::map<std::string, repotxn_id> ids_;
  RepositoryNames names_;
};

void ExpectSameResults(const Scenario& scenario) {
  SCOPED_TRACE(Format(scenario));
  const RunResult reference = RunScenario(scenario);
  ASSERT_FALSE(reference.finding) << Format(*reference.finding);
  Player player;
  for (const Step& step : scenario) {
    std::string expected = reference.results.at(step.line);
    if (expected == kSkipped) continue;
    // These have the same code, and in C only their messages differ.
    if (expected == "missing-object" || expected == "fenced") expected = "refused";
    ASSERT_EQ(player.Play(step), expected) << "line " << step.line;
  }
}

TEST(CInterfaceScenarioTest, StoredScenariosGiveTheSameResults) {
  InitializeProcess();
  int compared = 0;
  const char* const stored = REPOTXN_SOURCE_DIR "/tests/scenarios";
  for (const auto& file : std::filesystem::recursive_directory_iterator(stored)) {
    if (file.path().extension() != ".scenario") continue;
    std::ostringstream text;
    text << std::ifstream(file.path()).rdbuf();
    const Scenario scenario = Expressible(Parse(text.str()).value());
    ExpectSameResults(scenario);
    ++compared;
  }
  EXPECT_GE(compared, 150);
}

TEST(CInterfaceScenarioTest, GeneratedScenariosGiveTheSameResults) {
  InitializeProcess();
  for (int seed = 0; seed < 50; seed += testing::SampleStride()) {
    ExpectSameResults(Expressible(NewScenario(static_cast<uint64_t>(seed), false)));
  }
}

}  // namespace
}  // namespace repotxn::scenario::through_c
