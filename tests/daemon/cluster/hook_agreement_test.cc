#include "daemon/cluster/hook_agreement.h"

#include "gtest/gtest.h"

namespace repotxn::daemon {
namespace {

// One character for each member: its hooks, "-" for none, "?" if it has never answered, and "o" for
// an earlier release. Returns whether the first one takes pushes.
bool FirstTakesPushes(const std::string& members) {
  const auto digest = [](char hooks) { return hooks == '-' ? "" : std::string(1, hooks); };
  HookVotes votes;
  char name = 'a';
  for (const char hooks : members) {
    if (hooks == '?' || hooks == 'o') {
      ++(hooks == '?' ? votes.unknown : votes.abstaining);
    } else {
      votes.digests[wal::NodeName::Parse(std::string(1, name++)).value()] = digest(hooks);
    }
  }
  return OutvotedBy(votes, digest(members.front())).empty();
}

TEST(HookAgreementTest, NodeTakesPushesUnlessAMajorityMayHaveOtherHooks) {
  for (const char* members : {"1", "-", "111", "112", "11-", "--1", "11?", "1??", "-??", "1oo",
                              "-oo", "12", "1-", "1-?", "12o", "123", "1122", "11122"}) {
    EXPECT_TRUE(FirstTakesPushes(members)) << members;
  }
  for (const char* members :
       {"122", "-11", "1--", "12?", "-1?", "-1o", "-1", "-12", "11222", "1122?"}) {
    EXPECT_FALSE(FirstTakesPushes(members)) << members;
  }
}

}  // namespace
}  // namespace repotxn::daemon
