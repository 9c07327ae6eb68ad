#include "server/daemon/cluster/rerouted_response.h"

#include "gtest/gtest.h"

namespace repotxn::daemon {
namespace {

class GoneClient final : public ResponseFilter {
 public:
  using ResponseFilter::ResponseFilter;
  ClientState client_state() override { return ClientState::kGone; }
};

TEST(ReroutedResponseTest, HoldsTheResponseBackAndSeesThatTheClientLeft) {
  BufferedResponse sent;
  GoneClient client(&sent);
  ReroutedResponse held(&client);

  held.Reply(503, "text/plain", "no");
  held.notes().result = kResultUnknown;

  EXPECT_EQ(held.response().status(), 503);
  EXPECT_EQ(held.response().body(), "no");
  EXPECT_FALSE(sent.is_started());
  EXPECT_EQ(held.client_state(), ClientState::kGone);
  EXPECT_EQ(sent.notes().result, kResultUnknown);
}

}  // namespace
}  // namespace repotxn::daemon
