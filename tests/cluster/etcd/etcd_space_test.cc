#include <memory>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "cluster/etcd/etcd_client.h"
#include "cluster/etcd/etcd_compactor.h"
#include "cluster/etcd/etcd_messages.h"
#include "cluster/node_options.h"
#include "cluster/survey.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "tests/support/etcd_cluster.h"
#include "tests/support/status_matchers.h"

namespace repotxn::cluster {
namespace {

TEST(EtcdSpaceOptionsTest, ReadsTheFieldsAndRefusesBadValues) {
  const auto parse = [](absl::string_view fields) {
    return ParseNodeOptions(absl::StrCat(
        R"({"store": "0123456789abcdef0123456789abcdef", "node": "a",
            "nodes": {"a": {"peer": "127.0.0.1:1", "url": "http://127.0.0.1:2"}},
            "etcd": {"endpoints": ["127.0.0.1:3"], )",
        fields, "}}"));
  };
  ASSERT_OK_AND_ASSIGN(auto options,
                       parse(R"("compact": "On", "retention": "1 GiB", "quota": 8589934592)"));
  EXPECT_EQ(options.etcd_space.compact, EtcdCompaction::kOn);
  EXPECT_EQ(options.etcd_space.retention_bytes, 1 << 30);
  EXPECT_EQ(options.etcd_space.quota_bytes, int64_t{8} << 30);
  ASSERT_OK_AND_ASSIGN(options, parse(R"("compact": false)"));
  EXPECT_EQ(options.etcd_space.compact, EtcdCompaction::kOff);
  ASSERT_OK_AND_ASSIGN(options, parse(R"("compact": "auto")"));
  EXPECT_EQ(options.etcd_space.compact, EtcdCompaction::kAuto);

  for (const char* bad : {R"("compact": "often")", R"("compact": null)", R"("retention": "5m5s")",
                          R"("retention": 100)", R"("retention": -1)", R"("quota": [])"}) {
    EXPECT_THAT(parse(bad), testing::StatusIs(absl::StatusCode::kInvalidArgument)) << bad;
  }
}

TEST(EtcdUsageTest, NamesEachRiskWithItsRemedy) {
  const struct {
    EtcdUsage usage;  // Of a quota of 100, with a retention of 10.
    const char* risk;
  } cases[] = {
      {{.file_bytes = 70, .used_bytes = 60, .retained_bytes = 15}, nullptr},
      {{.file_bytes = 45, .used_bytes = 45, .not_compacted_because = "why"}, nullptr},
      {{.file_bytes = 60, .used_bytes = 60, .not_compacted_because = "why"}, "because why; run"},
      {{.file_bytes = 80, .used_bytes = 20}, "etcdctl defrag"},
      {{.file_bytes = 80, .used_bytes = 70}, "lower etcd.retention"},
      {{.alarms = {"NOSPACE"}, .is_full = true}, "etcdctl alarm disarm"},
      {{.was_full = true}, "was full"},
      {{.alarms = {"CORRUPT"}}, "alarm CORRUPT"},
      {{.retained_bytes = 30}, "checkpoints"},
  };
  for (auto [usage, risk] : cases) {
    usage.quota_bytes = 100;
    usage.retention_bytes = 10;
    if (risk == nullptr) {
      EXPECT_THAT(RisksOfEtcdUsage(usage), ::testing::IsEmpty());
    } else {
      EXPECT_THAT(RisksOfEtcdUsage(usage), ::testing::ElementsAre(::testing::HasSubstr(risk)));
    }
  }
}

TEST(EtcdCompactorTest, CompactsOnlyWhatTheSettingAndTheKeysAllow) {
  auto cluster = testing::EtcdCluster::Start({});
  if (absl::IsNotFound(cluster.status())) GTEST_SKIP() << "there is no etcd on this machine";
  ASSERT_OK(cluster);
  ASSERT_OK_AND_ASSIGN(const auto etcd,
                       EtcdSequencer::Create({.endpoints = (*cluster)->endpoints()}));
  constexpr absl::Duration kTimeout = absl::Seconds(10);
  const std::string id(32, 'a');
  const std::string own = absl::StrCat("/repotxn/", id, "/head");
  const struct {
    EtcdCompaction setting;
    std::string other_key;
    bool compacts;
    int64_t stores;
  } cases[] = {
      {EtcdCompaction::kAuto, absl::StrCat("/team/", id, "/record"), true, 2},
      {EtcdCompaction::kAuto, absl::StrCat("/sessions/", id, "/user"), false, 1},
      {EtcdCompaction::kAuto, "/other/key", false, 1},
      {EtcdCompaction::kAuto, "/repotxn/notes", false, 1},
      {EtcdCompaction::kAuto, "zzz", false, 1},
      {EtcdCompaction::kOn, "/other/key", true, 1},
      {EtcdCompaction::kOff, own, false, 1},
  };
  for (const auto& one : cases) {
    SCOPED_TRACE(one.other_key);
    ASSERT_OK(etcd->Propose({{}, {{one.other_key, "1", ""}}, {}}, kTimeout));
    ASSERT_OK(etcd->Propose({{}, {{own, "1", ""}}, {}}, kTimeout));
    ASSERT_OK_AND_ASSIGN(const SpaceUse space, etcd->Space());
    EtcdCompactor compactor(etcd.get(), one.setting, storage::Clock::System());
    const EtcdUsage usage{
        .used_bytes = 2 << 20, .quota_bytes = 4 << 20, .retention_bytes = 1 << 20};

    compactor.CompactIfDue(usage, space.revision, /*bytes_trimmed=*/0);
    compactor.CompactIfDue(usage, space.revision, /*bytes_trimmed=*/1 << 20);

    etcdserverpb::RangeRequest past = EncodeRange({own, "", 0});
    past.set_revision(space.revision - 1);
    EXPECT_EQ(absl::IsOutOfRange(etcd->client()->Range(past, kTimeout).status()), one.compacts);
    EXPECT_EQ(compactor.obstacle().empty(), one.compacts);
    EXPECT_EQ(compactor.stores(), one.stores);
    ASSERT_OK(etcd->Propose({{}, {{one.other_key, std::nullopt, ""}}, {}}, kTimeout));
  }
}

TEST(EtcdCompactorTest, FollowsTheStoresAndOtherKeysFromSurveyToSurvey) {
  auto cluster = testing::EtcdCluster::Start({});
  if (absl::IsNotFound(cluster.status())) GTEST_SKIP() << "there is no etcd on this machine";
  ASSERT_OK(cluster);
  ASSERT_OK_AND_ASSIGN(const auto etcd,
                       EtcdSequencer::Create({.endpoints = (*cluster)->endpoints()}));
  const auto key = [](char digit, const char* name) {
    return absl::StrCat("/repotxn/", std::string(32, digit), name);
  };
  const struct {
    wal::SequencerChange change;
    int64_t stores;
    bool has_other_keys;
  } steps[] = {
      {{key('5', "/record"), "1", ""}, 1, false},
      {{key('9', "/record"), "1", ""}, 2, false},
      {{key('1', "/record"), "1", ""}, 3, false},
      {{key('7', "/node/a"), "1", ""}, 4, false},
      {{key('5', "/head"), "1", ""}, 4, false},
      {{key('5', "/record"), std::nullopt, ""}, 4, false},
      {{key('5', "/head"), std::nullopt, ""}, 3, false},
      {{"/other", "1", ""}, 3, true},
      {{"/other", std::nullopt, ""}, 3, false},
      {{key('8', "x"), "1", ""}, 2, true},  // The survey ends at such a key.
      {{key('8', "x"), std::nullopt, ""}, 3, false},
      {{"zzz", "1", ""}, 3, true},
  };
  EtcdCompactor compactor(etcd.get(), EtcdCompaction::kAuto, storage::Clock::System());
  for (const auto& [change, stores, has_other_keys] : steps) {
    SCOPED_TRACE(change.key);
    ASSERT_OK(etcd->Propose({{}, {change}, {}}, absl::Seconds(10)));

    compactor.Survey(absl::ZeroDuration());

    EXPECT_EQ(compactor.stores(), stores);
    EXPECT_EQ(compactor.obstacle().empty(), !has_other_keys);
  }
}

TEST(EtcdCompactorTest, DoesNotDefragmentAfterAStopRequest) {
  auto cluster = testing::EtcdCluster::Start({});
  if (absl::IsNotFound(cluster.status())) GTEST_SKIP() << "there is no etcd on this machine";
  ASSERT_OK(cluster);
  ASSERT_OK_AND_ASSIGN(const auto etcd,
                       EtcdSequencer::Create({.endpoints = (*cluster)->endpoints()}));
  ASSERT_OK_AND_ASSIGN(const int64_t revision, etcd->Revision());
  storage::CancellationSource stop;
  ASSERT_OK(etcd->client()->CompactAndDefragment(revision, absl::Minutes(1), stop.get_token()));

  stop.request_stop();

  EXPECT_TRUE(absl::IsUnavailable(
      etcd->client()->CompactAndDefragment(revision, absl::Minutes(1), stop.get_token())));
}

}  // namespace
}  // namespace repotxn::cluster
