#include "cluster/etcd/etcd_messages.h"

#include <algorithm>
#include <string>

#include "google/protobuf/descriptor.h"
#include "tests/support/status_matchers.h"

namespace repotxn::cluster {
namespace {

using ::repotxn::testing::StatusIs;
using wal::Decision;
using wal::Proposal;

bool HasWrite(const etcdserverpb::TxnRequest& request) {
  return std::any_of(request.success().begin(), request.success().end(),
                     [](const auto& operation) { return !operation.has_request_range(); });
}

// etcd answers a transaction of reads alone from what one member takes for the newest state; only the others are in its
// log.
TEST(EtcdMessages, EveryProposalIsAWrite) {
  EXPECT_TRUE(HasWrite(EncodeProposal({{{"a", "1"}}, {}, {{"b", "", 0}}})));
  EXPECT_TRUE(HasWrite(EncodeProposal({{}, {}, {{"b", "", 0}}})));
  EXPECT_TRUE(HasWrite(EncodeProposal({})));
  EXPECT_TRUE(HasWrite(EncodeProposal({{}, {{"a", "1", ""}}, {}})));
}

// Nobody knows then what was applied.
TEST(EtcdMessages, AnAnswerOfAnotherFormIsUnknown) {
  const Proposal proposal = {{}, {{"a", "1", ""}}, {{"a", "", 0}}};
  etcdserverpb::TxnResponse response;
  response.set_succeeded(true);
  response.add_responses()->mutable_response_put();
  EXPECT_THAT(DecodeDecision(proposal, response), StatusIs(absl::StatusCode::kUnavailable));

  response.add_responses()->mutable_response_put();
  EXPECT_THAT(DecodeDecision(proposal, response), StatusIs(absl::StatusCode::kUnavailable));

  response.mutable_responses(1)->mutable_response_range()->add_kvs()->set_key("a");
  ASSERT_OK_AND_ASSIGN(const Decision decision, DecodeDecision(proposal, response));
  EXPECT_TRUE(decision.is_applied);
  EXPECT_EQ(decision.reads.front().front().key, "a");
}

TEST(EtcdNamesTest, LeavesThoseOfEtcdAndOfFilesToTheHost) {
  const auto* const names = google::protobuf::DescriptorPool::generated_pool();
  EXPECT_EQ(names->FindMessageTypeByName("etcdserverpb.RangeRequest"), nullptr);
  for (const char* file : {"cluster/etcd.proto", "cluster/peer.proto", "cluster/promise.proto"})
    EXPECT_EQ(names->FindFileByName(file), nullptr) << file;
}

}  // namespace
}  // namespace repotxn::cluster
