#include "wal/replicated/replica_rows.h"

#include <string>
#include <vector>

#include "tests/wal/wal_fixtures.h"
#include "wal/replicated/replica_view.h"

namespace repotxn::wal {
namespace {

NodeName Name(absl::string_view text) { return *NodeName::Parse(text); }

// Goal: the sequencer compares values as bytes, so each has exactly one encoding, and what is damaged is never taken for another value.
class ReplicaRowsTest : public ::testing::Test {
 protected:
  ReplicaRowsTest() {
    record_.configuration = 3;
    record_.replicas = {Name("a"), Name("b"), Name("c")};
    record_.owner = Name("b");
    record_.epoch = 9;
    position_.lsn = Lsn(77);
    position_.chain.bytes[0] = 1;
  }
  SealedEntry Entry() { return SealEntry(*PrepareEntry(ManifestOf(1, 100)), Lsn(1), 9, ChainChecksum(), ""); }

  // No other bytes give the same value: none is ignored.
  template <typename Decode>
  static void EveryByteCounts(const std::string& bytes, const Decode& decode) {
    const auto value = decode(bytes);
    ASSERT_THAT(value, IsOk());
    for (size_t at = 0; at < bytes.size(); ++at) {
      std::string changed = bytes;
      changed[at] = static_cast<char>(changed[at] ^ 0x40);
      const auto other = decode(changed);
      if (other.ok()) {
        EXPECT_NE(*other, *value) << "byte " << at;
      }
    }
    EXPECT_THAT(decode(bytes + '\0'), StatusIs(absl::StatusCode::kDataLoss));
    for (size_t length = 0; length < bytes.size(); ++length) {
      EXPECT_THAT(decode(bytes.substr(0, length)), StatusIs(absl::StatusCode::kDataLoss)) << length;
    }
    std::string newer = bytes;
    newer[0] = 2;
    EXPECT_THAT(decode(newer), StatusIs(absl::StatusCode::kUnimplemented));
  }

  ReplicaRecord record_;
  LogPosition position_;
};

TEST_F(ReplicaRowsTest, KeysOfEntriesAreInTheOrderOfTheirLsns) {
  const ReplicaKeys keys(IdOf<StoreId>(1));

  EXPECT_LT(keys.log(Lsn(9)), keys.log(Lsn(10)));
  EXPECT_LT(keys.log(Lsn(0xff)), keys.log(Lsn(0x100)));
  EXPECT_EQ(keys.log(Lsn(0x1f)), "/repotxn/" + IdOf<StoreId>(1).ToHex() + "/log/000000000000001f");
}

TEST_F(ReplicaRowsTest, ComeOutAsTheyWentIn) {
  EXPECT_THAT(DecodeRecord(EncodeRecord(record_)), testing::IsOkAndHolds(record_));
  const LogHead head{position_, 9};
  EXPECT_THAT(DecodeHead(EncodeHead(head)), testing::IsOkAndHolds(head));
  EXPECT_THAT(DecodeReplicaPosition(EncodeReplicaPosition(position_)), testing::IsOkAndHolds(position_));
  const LogRow row{3, {Name("a"), Name("c")}, EntryBytes(Entry())};
  EXPECT_THAT(DecodeLogRow(EncodeLogRow(row)), testing::IsOkAndHolds(row));
  EXPECT_EQ(EncodeLogRow(row.configuration, row.holders, Entry()), EncodeLogRow(row));
}

TEST_F(ReplicaRowsTest, HaveOneEncodingEach) {
  EveryByteCounts(EncodeRecord(record_), DecodeRecord);
  EveryByteCounts(EncodeHead({position_, 9}), DecodeHead);
  EveryByteCounts(EncodeReplicaPosition(position_), DecodeReplicaPosition);
}

TEST_F(ReplicaRowsTest, RefuseRecordsThatNobodyWrites) {
  std::string strange_owner = EncodeRecord(record_);
  strange_owner[40] = 'd';
  EXPECT_THAT(DecodeRecord(strange_owner), StatusIs(absl::StatusCode::kDataLoss));
  std::string unsorted = EncodeRecord(record_);
  std::swap(unsorted[72], unsorted[104]);
  EXPECT_THAT(DecodeRecord(unsorted), StatusIs(absl::StatusCode::kDataLoss));
  std::string nobody = EncodeRecord(record_);
  nobody[4] = 0;
  EXPECT_THAT(DecodeRecord(nobody), StatusIs(absl::StatusCode::kDataLoss));
}

TEST_F(ReplicaRowsTest, EntriesContinueTheLogOrAreRefused) {
  const LogRow row{3, {}, EntryBytes(Entry())};
  ASSERT_OK_AND_ASSIGN(const SealedEntry entry, EntryOfRow(row, LogPosition()));
  EXPECT_EQ(EntryBytes(entry), row.entry);

  LogPosition other;
  other.chain.bytes[0] = 1;
  EXPECT_THAT(EntryOfRow(row, other), StatusIs(absl::StatusCode::kDataLoss));
  EXPECT_THAT(EntryOfRow(row, position_), StatusIs(absl::StatusCode::kDataLoss));
  for (size_t at = 0; at < row.entry.size(); ++at) {
    LogRow damaged = row;
    damaged.entry[at] = static_cast<char>(damaged.entry[at] ^ 0x40);
    EXPECT_FALSE(EntryOfRow(damaged, LogPosition()).ok()) << "byte " << at;
  }
}

TEST_F(ReplicaRowsTest, WhatANodeSaysOfItsLogComesOutAsItWentIn) {
  ReplicaView view;
  view.committed = position_;
  view.behind.lsn = Lsn(5);
  view.epoch = 12;
  EXPECT_THAT(DecodeReplicaView(EncodeReplicaView(view)), testing::IsOkAndHolds(view));
  view.record = record_;
  EXPECT_THAT(DecodeReplicaView(EncodeReplicaView(view)), testing::IsOkAndHolds(view));
  EXPECT_THAT(DecodeReplicaView(EncodeReplicaView(view).substr(0, 103)), StatusIs(absl::StatusCode::kDataLoss));
}

}  // namespace
}  // namespace repotxn::wal
