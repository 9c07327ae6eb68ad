#include "fuzz/scenario/search/borrower_races.h"

#include <iterator>
#include <string>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"

namespace repotxn::scenario {
namespace {

// The steps before the prune begins, and those of its rival.
struct BorrowerSteps {
  const char* before;
  const char* during;
  const char* word;
};

// Each makes B a borrower. The word is the repository to prune.
constexpr BorrowerSteps kBorrowers[] = {
    {"fork A B b; BEFORE", "USE", "A"},
    {"", "fork A B b; BEFORE; USE", "A"},
    {"fork A C c; fork A B b; fork A D d; BEFORE", "set-ref C refs/tags/v c1; USE; push D c4 full",
     "A"},
    {"fork A C c; fork C B b; BEFORE", "USE", "A"},
    {"fork A C c", "fork C B b; BEFORE; USE", "A"},
    {"create B b", "link B A; BEFORE; USE", "A"},
    {"create C c; fork C B b", "link C A; BEFORE; USE", "A"},
    {"fork A B b; BEFORE; delete B", "undelete B b; USE", "A"},
    {"fork-network A B b; BEFORE", "USE", "N"},
    {"join-network A", "fork A B b; BEFORE; USE", "N"},
};

// Each makes B need c2, which is garbage in its pool. The word is the kind of prune.
constexpr BorrowerSteps kBorrowerUses[] = {
    {"", "set-ref B refs/heads/main c2", "prune"},
    {"", "push B c3 thin", "prune"},
    {"", "set-ref B refs/tags/v c2; set-ref B refs/tags/v -", "history"},
    {"push B c2 thin; set-ref B refs/heads/main c2", "repack B keep", "prune"},
    {"push B c2 thin; push B c3 thin", "repack B keep", "prune"},
    {"", "set-ref B refs/tags/v c2; delete B", "prune"},
    {"push B c4 full", "push B tag thin; merge B all", "prune"},
    {"", "swap-ref B HEAD refs/heads/main c2; checkpoint; evict", "prune"},
    {"", "push B c4 full; push B c5 thin; push B blob full", "prune"},
};

constexpr const char* kPruneStages[] = {
    "T1 PRUNE; RIVAL; T1 commit",
    "T1 PRUNE; T1 commit @partition; RIVAL; resume",
    "T1 begin; RIVAL; T1 PRUNE; T1 commit",
    "RIVAL; PRUNE",
};

// The new borrower has its ref from the start, and no other repository has it at the commit.
constexpr const char* kPassingUses[] = {
    "T2 fork A B b; T2 set-ref B refs/heads/main c2; T2 commit",
    "set-ref A refs/tags/v c2; fork A B b; set-ref A refs/tags/v -",
    "T2 create B b; T2 link B A; T2 write-object B c3; T2 commit",
};

Scenario BorrowerRace(const BorrowerSteps& borrower, const BorrowerSteps& use, const char* stage) {
  std::string text = absl::StrCat(
      "create A a; push A c2 full; set-ref A refs/heads/main c1;", borrower.before, ";",
      absl::StrReplaceAll(stage, {{"RIVAL", borrower.during}}), "; has-object B c2");
  absl::StrReplaceAll({{"BEFORE", use.before},
                       {"USE", use.during},
                       {"PRUNE", absl::StrCat("repack ", borrower.word, " ", use.word)}},
                      &text);
  return Parse(absl::StrReplaceAll(text, {{";", "\n"}})).value();
}

}  // namespace

std::vector<Scenario> ListBorrowerRaces() {
  std::vector<Scenario> races;
  for (size_t stage = 0; stage < std::size(kPruneStages); ++stage) {
    for (size_t borrower = 0; borrower < std::size(kBorrowers); ++borrower) {
      for (size_t use = 0; use < std::size(kBorrowerUses); ++use) {
        // The whole product would take too long. This has each two of the three together, and all
        // stages of the plainest races.
        const bool is_plain = borrower == 0 || (stage < 2 && (borrower == 1 || use == 0));
        if (is_plain || (borrower + use) % std::size(kPruneStages) == stage)
          races.push_back(
              BorrowerRace(kBorrowers[borrower], kBorrowerUses[use], kPruneStages[stage]));
      }
    }
    for (const char* use : kPassingUses)
      races.push_back(BorrowerRace({"", "USE", "A"}, {"", use, "prune"}, kPruneStages[stage]));
  }
  return races;
}

}  // namespace repotxn::scenario
