#include "objects/read/commit_difference.h"

#include <algorithm>
#include <memory>
#include <optional>
#include <random>
#include <set>
#include <string>
#include <vector>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "gmock/gmock.h"
#include "objects/format/git_path.h"
#include "storage/base/big_endian.h"
#include "tests/support/memory_file_system.h"
#include "tests/support/status_matchers.h"

namespace repotxn::objects {
namespace {

using testing::IsOkAndHolds;
using testing::StatusIs;

// Commit n has at most two parents, below n. Before a push, the repository had those below
// `stored`.
struct NumberedHistory final : ObjectSource {
  static ObjectId Id(size_t number) {
    return *ObjectId::FromHex(absl::StrFormat("f%039d", number));
  }
  static size_t Number(const ObjectId& oid) { return std::stoul(oid.ToHex().substr(1)); }
  static std::vector<ObjectId> Ids(const std::vector<size_t>& numbers) {
    std::vector<ObjectId> ids(numbers.size());
    std::ranges::transform(numbers, ids.begin(), Id);
    return ids;
  }

  ObjectFormat format() const override { return ObjectFormat::kSha1; }
  absl::StatusOr<ObjectInfo> Info(const ObjectId& oid) override {
    if (Number(oid) == lost) return absl::NotFoundError("lost");
    return ObjectInfo{ObjectType::kCommit, 0};
  }
  absl::StatusOr<ObjectContent> Read(const ObjectId& oid) override {
    REPOTXN_RETURN_IF_ERROR(Info(oid).status());
    ++reads;
    std::string text = absl::StrCat("tree ", Id(0).ToHex(), "\n");
    for (const size_t parent : parents.at(Number(oid))) {
      absl::StrAppend(&text, "parent ", Id(parent).ToHex(), "\n");
    }
    absl::StrAppend(&text, "author A <a> 0 +0000\ncommitter A <a> ", times.at(Number(oid)),
                    " +0000\n\nmessage\n");
    return ObjectContent{ObjectType::kCommit, text};
  }
  absl::StatusOr<bool> IsShallow(const ObjectId& oid) override {
    return shallow.contains(Number(oid));
  }
  absl::StatusOr<std::shared_ptr<CommitGraph>> Graph() override { return graph; }

  void AddLine(size_t commits, size_t time_step) {
    for (size_t n = parents.size(); commits-- > 0; ++n) {
      parents.emplace_back(std::min<size_t>(n, 1), n - 1);
      times.push_back(n * time_step);
    }
  }

  // Gives the first `commits` a graph. If it `is_damaged`, only a walk that gets to the newest of
  // them finds that out.
  void WriteGraph(size_t commits, bool is_damaged = false) {
    GraphChunkBytes chunks;
    for (int byte = 0; byte < 256; ++byte) {
      AppendBigEndian32(byte < 0xf0 ? 0 : static_cast<uint32_t>(commits),
                        &chunks[GraphChunk::kFanout]);
    }
    std::string& rows = chunks[GraphChunk::kRows];
    for (size_t n = 0; n < commits; ++n) {
      absl::StrAppend(&chunks[GraphChunk::kIds], Id(n).bytes());
      absl::StrAppend(&rows, Id(0).bytes());
      for (size_t i = 0; i < 2; ++i) {
        AppendBigEndian32(
            i < parents[n].size() ? static_cast<uint32_t>(parents[n][i]) : kGraphNoParent, &rows);
      }
      AppendBigEndian32(static_cast<uint32_t>(n + 1) << 2, &rows);
      AppendBigEndian32(static_cast<uint32_t>(times[n]), &rows);
    }
    std::string layer = FormatSealedLayer(chunks, format(), GraphOwnerOf("r")).value();
    if (is_damaged) layer[layer.find(rows) + rows.size() - 1] ^= 1;
    const std::string hash = absl::BytesToHexString(layer.substr(layer.size() - 20));
    const storage::StorePath repository = storage::StorePath() / "r";
    ASSERT_OK(storage::MakeDirectories(fs, repository / kCommitGraphs));
    ASSERT_OK(storage::WriteFile(fs, repository / LayerPath(hash), layer));
    ASSERT_OK(storage::WriteFile(fs, repository / kCommitGraphChain, hash + "\n"));
    ASSERT_OK_AND_ASSIGN(graph, CommitGraph::Open(&fs, repository, format()));
  }

  std::set<size_t> Reach(std::vector<size_t> open) const {
    std::set<size_t> reached;
    while (!open.empty()) {
      const size_t commit = open.back();
      open.pop_back();
      if (!reached.insert(commit).second || shallow.contains(commit)) continue;
      open.insert(open.end(), parents[commit].begin(), parents[commit].end());
    }
    return reached;
  }

  // As a push does it: one difference for all calls, and the first ref before the others.
  absl::StatusOr<std::vector<ObjectId>> NewCommits(const std::vector<size_t>& tips) {
    return table.Run(*this, [&]() -> absl::StatusOr<std::vector<ObjectId>> {
      if (!difference || difference->is_outdated()) difference.emplace(&table, limits);
      const auto is_stored = [this](const ObjectId& oid) { return Number(oid) < stored; };
      REPOTXN_RETURN_IF_ERROR(stored == SIZE_MAX ? difference->Want(Ids(tips))
                                                 : difference->Want(Ids(tips), is_stored));
      for (const std::vector<size_t>& had : {{refs.front()}, refs}) {
        if (difference->is_in_doubt()) REPOTXN_RETURN_IF_ERROR(difference->Have(Ids(had)));
        REPOTXN_RETURN_IF_ERROR(difference->Walk([](uint32_t) { return absl::OkStatus(); }));
      }
      return difference->ListParentsFirst(Ids(tips));
    });
  }

  std::vector<std::vector<size_t>> parents;
  std::vector<size_t> times, refs;
  std::set<size_t> shallow;
  size_t stored = SIZE_MAX, lost = SIZE_MAX;
  int reads = 0;
  testing::MemoryFileSystem fs;
  std::shared_ptr<CommitGraph> graph;
  CommitDifference::Limits limits = {.older_max = 5};
  CommitTable table;
  std::optional<CommitDifference> difference;
};

TEST(CommitDifferenceTest, IsExactWithCorrectTimesAndMissesNothingWithWrongOnes) {
  constexpr size_t kCommits = 400;
  enum class Kind : uint8_t { kNoGraph, kWholeGraph, kOldGraph, kDamagedGraph, kShallow };
  int dropped_graphs = 0;
  for (unsigned seed = 0; seed < 30; ++seed) {
    std::vector<std::vector<ObjectId>> without_graph;
    for (const Kind kind : {Kind::kNoGraph, Kind::kWholeGraph, Kind::kOldGraph, Kind::kDamagedGraph,
                            Kind::kShallow}) {
      SCOPED_TRACE(absl::StrCat("seed ", seed, ", kind ", static_cast<int>(kind)));
      std::mt19937 random(seed);
      const bool has_wrong_times = seed % 3 == 0;
      NumberedHistory history;
      for (size_t n = 0; n < kCommits; ++n) {
        std::vector<size_t>& parents = history.parents.emplace_back();
        for (size_t i = 0, count = 1 + random() % 4 / 3; n > 0 && i < count; ++i) {
          parents.push_back(n - 1 - random() % std::min<size_t>(n, 12));
        }
        history.times.push_back(has_wrong_times ? random() % 1000 : n / (1 + seed * seed));
      }
      if (seed % 2 == 0) history.stored = 350;
      for (int i = 0; i < 4; ++i) history.refs.push_back(random() % 350);
      if (kind == Kind::kWholeGraph) history.WriteGraph(kCommits);
      if (kind == Kind::kOldGraph) history.WriteGraph(300);
      if (kind == Kind::kDamagedGraph) history.WriteGraph(kCommits, /*is_damaged=*/true);
      for (size_t n = seed; kind == Kind::kShallow && n < kCommits; n += 17)
        history.shallow.insert(n);
      const std::set<size_t> old = history.Reach(history.refs);

      for (size_t call = 0; call < 4; ++call) {
        const std::vector<size_t> tips = {random() % kCommits, kCommits - 1 - random() % 80};
        ASSERT_OK_AND_ASSIGN(const auto commits, history.NewCommits(tips));
        std::set<size_t> listed;
        for (const ObjectId& commit : commits) {
          const size_t number = history.Number(commit);
          for (const size_t parent : history.parents[number]) {
            ASSERT_TRUE(listed.contains(parent) || old.contains(parent) ||
                        history.shallow.contains(number));
          }
          ASSERT_TRUE(listed.insert(number).second);
        }
        const std::set<size_t> wanted = history.Reach(tips);
        std::set<size_t> expected = wanted;
        std::erase_if(expected, [&](size_t commit) { return old.contains(commit); });
        ASSERT_TRUE(std::ranges::includes(listed, expected));
        ASSERT_TRUE(std::ranges::includes(has_wrong_times ? wanted : expected, listed));
        if (kind == Kind::kNoGraph) without_graph.push_back(commits);
        if (kind == Kind::kWholeGraph || kind == Kind::kOldGraph) {
          ASSERT_EQ(commits, without_graph[call]);
        }
      }
      EXPECT_LE(history.reads, kind == Kind::kWholeGraph ? 0 : kind == Kind::kOldGraph ? 100 : 400);
      if (history.graph != nullptr && !history.table.uses_graph()) ++dropped_graphs;
    }
  }
  EXPECT_GT(dropped_graphs, 0);
}

TEST(CommitDifferenceTest, AFastForwardReadsOnlyItsOwnCommits) {
  NumberedHistory history;
  history.AddLine(997, 1);
  history.AddLine(3, 0);
  history.stored = 997;
  history.refs = {996, 500, 10};
  EXPECT_THAT(history.NewCommits({999}), IsOkAndHolds(history.Ids({997, 998, 999})));
  EXPECT_EQ(history.reads, 4);
}

TEST(CommitDifferenceTest, EndsSoonAlthoughAllTimesAreEqual) {
  NumberedHistory history;
  history.AddLine(1000, 0);
  history.parents.push_back({990});
  history.times.push_back(0);
  history.refs = {999};
  history.limits = {.commits_max = 40, .trailing_max = 5};
  EXPECT_THAT(history.NewCommits({1000}), IsOkAndHolds(history.Ids({1000})));
}

TEST(CommitDifferenceTest, MeetsNoMoreCommitsThanItsLimitAlsoInAGraph) {
  NumberedHistory history;
  history.AddLine(100, 1);
  history.WriteGraph(100);
  history.refs = {0};
  history.limits.commits_max = 99;
  EXPECT_THAT(history.NewCommits({99}), StatusIs(absl::StatusCode::kOutOfRange));
}

TEST(CommitDifferenceTest, AnOldGraphDoesNotHideThatAPushLacksACommit) {
  NumberedHistory history;
  history.AddLine(10, 1);
  history.WriteGraph(10);
  history.refs = {4};
  history.stored = 5;
  history.lost = 7;
  EXPECT_THAT(history.NewCommits({9}), StatusIs(absl::StatusCode::kDataLoss));
}

}  // namespace
}  // namespace repotxn::objects
