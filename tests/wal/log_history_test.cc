#include "wal/replicated/log_history.h"

#include <algorithm>
#include <vector>

#include "gtest/gtest.h"
#include "tests/support/status_matchers.h"
#include "wal/replicated/log_comparison.h"
#include "wal/replicated/read_sizer.h"

namespace repotxn::wal {
namespace log_history_test {

// Each entry is the term of the owner that wrote it. Rival owners have different terms but may have
// the same epoch, which is half of the term.
using Terms = std::vector<int>;

LogPosition PositionAt(const Terms& terms, size_t lsn) {
  LogPosition position{Lsn(lsn), {}};
  for (size_t i = 0; i < lsn; ++i) position.chain.bytes[i] = static_cast<uint8_t>(terms[i]);
  return position;
}

// The log keeps no entry, and its history begins after `unknown` entries.
ComparedLog Trimmed(const Terms& terms, size_t unknown) {
  const LogPosition end = PositionAt(terms, terms.size());
  ComparedLog log{"log", end, end, nullptr, LogHistory::UnknownUpTo(PositionAt(terms, unknown))};
  for (size_t i = unknown; i < terms.size(); ++i) {
    log.history.Append(PositionAt(terms, i + 1), static_cast<uint64_t>(terms[i] / 2));
  }
  return log;
}

std::vector<Terms> AllLogs() {
  std::vector<Terms> logs = {{}};
  for (size_t i = 0; logs[i].size() < 4; ++i) {
    const int last = logs[i].empty() ? 0 : logs[i].back();
    for (int term = 2; term < 8; ++term) {
      if (term != last && term / 2 <= last / 2) continue;
      logs.push_back(logs[i]);
      logs.back().push_back(term);
    }
  }
  return logs;
}

TEST(LogHistoryTest, RelatesAllShortLogsAsTheirEntriesDo) {
  using Kind = LogRelation::Kind;
  const std::vector<Terms> logs = AllLogs();
  for (const Terms& old : logs) {
    for (const Terms& recent : logs) {
      if (old.size() >= recent.size()) continue;
      const Kind truth =
          std::equal(old.begin(), old.end(), recent.begin()) ? Kind::kPrefix : Kind::kDiverged;
      // Bits choose which of the two logs had an earlier release for its first entry.
      for (size_t unknown = 0; unknown < (old.empty() ? 1 : 4); ++unknown) {
        ASSERT_OK_AND_ASSIGN(const LogRelation found,
                             RelateLogs(Trimmed(old, unknown % 2), Trimmed(recent, unknown / 2)));
        ASSERT_TRUE(found.kind == truth || (unknown > 0 && found.kind == Kind::kUnknown))
            << ::testing::PrintToString(old) << ::testing::PrintToString(recent) << unknown;
      }
    }
  }
}

TEST(LogHistoryTest, SurvivesEncodingAndForgetsItsOldestEpochs) {
  LogHistory history;
  for (uint64_t i = 1; i <= LogHistory::kStartsMax + 1; ++i) history.Append({Lsn(i), {}}, i);
  EXPECT_EQ(history.StartOf(Lsn(1)), nullptr);
  EXPECT_FALSE(history.IsExact(history.StartOf(Lsn(2))));
  history.ForgetAfter(Lsn(9));
  EXPECT_EQ(history.StartOf(Lsn(10)), nullptr);
  ASSERT_OK_AND_ASSIGN(const LogHistory decoded, LogHistory::Decode(history.Encode()));
  EXPECT_EQ(decoded, history);
  EXPECT_TRUE(absl::IsDataLoss(LogHistory::Decode(history.Encode().substr(1)).status()));
}

TEST(ReadSizerTest, FindsWhatASlowLinkCarries) {
  constexpr int64_t kRowBytes = 30'000;
  constexpr int64_t kLinkBytes = 100'000;
  ReadSizer sizer;
  int64_t lost = 0;
  int64_t carried = 0;
  for (int read = 0; read < 200; ++read) {
    const int64_t rows = sizer.RowsToRead(256);
    if (rows * kRowBytes > kLinkBytes) {
      lost += kLinkBytes;
      sizer.NoteFailure();
    } else {
      carried += rows * kRowBytes;
      sizer.NoteAnswer(rows, rows * kRowBytes);
    }
  }
  EXPECT_LT(lost, carried / 4);
}

}  // namespace log_history_test
}  // namespace repotxn::wal
