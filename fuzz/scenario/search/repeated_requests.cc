#include "fuzz/scenario/search/repeated_requests.h"

#include <cstddef>
#include <iterator>
#include <string>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"

namespace repotxn::scenario {
namespace {

// Each gives the request q its outcome. The model does not know when an answer must be `pending`.
constexpr const char* kFirstRequests[] = {
    "T1 begin-request q; T1 put-file A f x; request-outcome q => pending; T1 commit",
    "T1 run-request q 1; T1 put-file A f x; request-outcome q => pending; T1 commit",
    "T1 begin-request q; T1 read-file A f; T1 commit",
    "T1 begin-request q; T1 put-key A k x; T1 commit-async; background",
    "T1 run-request q 2; T1 get-key A k; T1 put-file A f x; put-key A k y; T1 commit; T1 commit",
    // This one fences the id.
    "T1 begin-request q; T1 put-file A f x; T1 abort; request-outcome q",
};

// All of them stay within the retention time of q.
constexpr const char* kAroundFirstRequest[] = {
    "FIRST",
    "FIRST; materialize",
    "FIRST; crash lose",
    "FIRST; checkpoint; crash lose",
    "FIRST; clock 23h; checkpoint; background",
    "FIRST; reopen; clock 23h; background; reopen",
    // The record before it expires.
    "T3 begin-request p; T3 commit; clock 13h; FIRST; checkpoint; clock 13h; background",
    // So does an earlier use of the same id, which a crash may bring back.
    ("T3 begin-request q; T3 commit; checkpoint; clock 25h; background; FIRST; crash lose;"
     "checkpoint; clock 1h; background"),
    "FIRST; delete A; purge A; create A a",
};

constexpr const char* kRepetitions[] = {
    "T2 begin-request q; T2 put-file A f y; T2 commit",
    "T2 begin-request q; T2 commit",
    "T2 begin-request q; T2 put-file A f y; T2 commit-async; background",
    "T2 run-request q 1; T2 put-file A f y; T2 commit",
    // Without the first outcome, each of these would fail.
    "T2 run-request q 1; T2 abort",
    "T2 begin-request q; T2 put-file A d/f y; put-file A d y; T2 commit",
    "set-read-only A on; T2 begin-request q; T2 put-file A f y; T2 commit",
};

// The repetition begins before the first call has its outcome.
constexpr const char* kOverlappingRequests[] = {
    "T2 REPEAT; T2 put-file A f y; T1 begin-request q; T1 WRITE; T1 commit; T2 commit",
    "T1 begin-request q; T1 WRITE; T1 commit @publish; T2 REPEAT; T2 put-file A f y; T2 commit",
    "T1 begin-request q; T1 WRITE; T1 commit-async; T2 REPEAT; T2 put-file A f y; T2 commit",
};

}  // namespace

std::vector<ListedRace> ListRepeatedRequests(Extent extent) {
  RaceSelection races(extent);
  const auto add = [&races](const std::string& steps) {
    races.AddStory("repeated request", absl::StrCat("create A a;", steps, "; request-outcome q"));
  };
  for (size_t first = 0; first < std::size(kFirstRequests); ++first) {
    for (size_t around = 0; around < std::size(kAroundFirstRequest); ++around) {
      for (size_t again = 0; again < std::size(kRepetitions); ++again) {
        // The core has each first outcome with each repetition, and with each event between.
        if (!races.is_whole() && around != 0 && (first + around) % std::size(kRepetitions) != again)
          continue;
        add(absl::StrCat(
            absl::StrReplaceAll(kAroundFirstRequest[around], {{"FIRST", kFirstRequests[first]}}),
            ";", kRepetitions[again]));
      }
    }
  }
  for (const char* steps : kOverlappingRequests) {
    for (const char* repeat : {"begin-request q", "run-request q 1", "run-request q 2"}) {
      // With the same file, the conflict may name that instead of the request.
      for (const char* write : {"put-file A f x", "put-key store k x"})
        add(absl::StrReplaceAll(steps, {{"REPEAT", repeat}, {"WRITE", write}}));
    }
  }
  return races.Finish();
}

}  // namespace repotxn::scenario
