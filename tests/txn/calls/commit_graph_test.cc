// A store uses only the commit-graphs that it has sealed, and keeps their filters where it can.
#include "objects/format/commit_graph.h"

#include <algorithm>
#include <filesystem>
#include <string>
#include <vector>

#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "objects/format/checksum.h"
#include "objects/read/ancestry.h"
#include "objects/read/commit_log.h"
#include "objects/read/graph_cache.h"
#include "objects/repack/derived_files.h"
#include "objects/repack/derived_watch.h"
#include "tests/txn/calls/random_history.h"
#include "tests/txn/git_store.h"
#include "txn/calls/object_calls.h"
#include "txn/git_operations.h"

namespace repotxn::testing {
namespace {

using objects::GraphChunk;
using ::testing::ElementsAre;
using ::testing::IsEmpty;

// Counts the commits that are read, and can deny that the repository has one.
class WatchedSource final : public objects::ObjectSource {
 public:
  explicit WatchedSource(ObjectSource* source) : source_(*source) {}

  ObjectFormat format() const override { return source_.format(); }
  absl::StatusOr<objects::ObjectInfo> Info(const ObjectId& oid) override {
    return oid == denied ? absl::NotFoundError("denied") : source_.Info(oid);
  }
  absl::StatusOr<objects::ObjectContent> Read(const ObjectId& oid) override {
    auto object = source_.Read(oid);
    if (object.ok()) ++(object->type == objects::ObjectType::kCommit ? commits : trees);
    return object;
  }
  absl::StatusOr<bool> IsShallow(const ObjectId& oid) override { return source_.IsShallow(oid); }
  absl::StatusOr<std::shared_ptr<objects::CommitGraph>> Graph() override { return source_.Graph(); }

  int commits = 0, trees = 0;
  ObjectId denied;

 private:
  ObjectSource& source_;
};

class CommitGraphTest : public ::testing::Test {
 protected:
  CommitGraphTest() {
    git().Write("stream", OddHistory(5).Tangle(200, OddHistory::Clocks::kWrong));
    git().Run(
        "git init -q --bare --object-format=sha256 source.git && cd source.git\n"
        "git fast-import --quiet <../stream");
    EXPECT_OK(world_.Push("source.git", "c199", "r", "refs/heads/main"));
    WriteIndexes();
    history_ = Log(id_, "").value();
    changes_ = Log(id_, "d/h").value();
  }

  GitSandbox& git() { return world_.git(); }
  storage::StorePath Live() const { return storage::StorePath::Parse(directory_).value(); }
  txn::DerivedIndexes WriteIndexes() {
    txn::DerivedIndexes written;
    EXPECT_OK(world_.Do([&](txn::Transaction& t) -> absl::Status {
      REPOTXN_ASSIGN_OR_RETURN(written, t.WriteDerivedIndexes(id_));
      return absl::OkStatus();
    }));
    return written;
  }
  absl::StatusOr<std::shared_ptr<objects::CommitGraph>> OpenGraph() {
    return objects::CommitGraph::Open(&git().fs(), Live(), world_.format());
  }

  template <typename Walk>
  auto Watch(const RepositoryId& id, Walk walk) {
    const auto t = world_.store().Begin({}).value();
    return txn::WithView(txn::ActiveTransaction::Of(*t), id, [&](txn::ObjectView& view) {
      WatchedSource source(&view);
      auto result = walk(source);
      commits_read_ = source.commits;
      trees_read_ = source.trees;
      return result;
    });
  }
  absl::StatusOr<std::vector<ObjectId>> Log(const RepositoryId& id, const std::string& path) {
    const ObjectId tip = git().Oid("git -C source.git rev-parse c199");
    return Watch(id, [&](WatchedSource& source) {
      return objects::ListHistory(source, tip, {.path = path});
    });
  }
  void ExpectRightAnswers() {
    EXPECT_THAT(Log(id_, "d/h"), IsOkAndHolds(changes_));
    EXPECT_THAT(Log(id_, ""), IsOkAndHolds(history_));
  }

  std::string ReadLayer() { return git().Run("cat " + graphs_ + "/*.graph"); }
  void PlaceLayer(const std::string& name, const std::string& bytes) {
    world_.Close();
    git().Run(absl::StrCat("cd ", graphs_, " && rm -f * && echo ", name, " >commit-graph-chain"));
    git().Write(absl::StrCat(graphs_, "/graph-", name, ".graph"), bytes);
    world_.Open();
  }
  // Gives the layer a right checksum, and makes every commit a root.
  void PlaceWrongLayer(std::string layer) {
    const auto layout = objects::GraphLayout::Parse(layer, layer.size(), world_.format()).value();
    for (size_t row = 0; row < layout.commits(); ++row)
      layer.replace(layout[GraphChunk::kRows].begin + 48 * row + 32, 8, {"p\0\0\0p\0\0\0", 8});
    PlaceWithChecksum(std::move(layer));
  }
  // Seals the layer as release 0.8.0 did, with times and generations that say nothing.
  void PlaceOutdatedLayer(std::string layer) {
    const auto layout = objects::GraphLayout::Parse(layer, layer.size(), world_.format()).value();
    for (size_t row = 0; row < layout.commits(); ++row) {
      layer.replace(layout[GraphChunk::kRows].begin + 48 * row + 44, 4, 4, '\1');
      layer.replace(layout[GraphChunk::kDateOffsets].begin + 4 * row, 4, 4, '\0');
    }
    const size_t seal = layout[GraphChunk::kSeal].begin;
    layer.replace(seal + 8, 4, 4, '\0');
    using objects::PageTable;
    for (uint64_t page = 0; page < PageTable::PagesOf(seal); ++page) {
      const uint64_t hash = objects::GraphPageHash(
          layer.substr(seal, objects::kGraphSealHeaderBytes), page,
          layer.substr(0, seal).substr(page * PageTable::kPageBytes,
                                       PageTable::kPageBytes + PageTable::kRecordBytesMax));
      for (size_t n = 0; n < 8; ++n)
        layer[seal + objects::kGraphSealHeaderBytes + 8 * page + n] =
            static_cast<char>(hash >> (56 - 8 * n));
    }
    PlaceWithChecksum(std::move(layer));
  }
  void PlaceWithChecksum(std::string layer) {
    layer.resize(layer.size() - 32);
    objects::Checksum checksum(world_.format());
    checksum.Add(layer);
    const std::string digest = checksum.Digest().value();
    PlaceLayer(absl::BytesToHexString(digest), layer + digest);
  }
  std::vector<std::string> SettingsOfGit() {
    return objects::DerivedWatch(&git().fs()).SettingsFor(Live() / "objects", world_.format());
  }
  bool AreIndexesDue() {
    const auto needs = world_.store().PlanHousekeeping(GitStore::Path("r")).value().needs;
    return std::ranges::count(needs, txn::HousekeepingTask::kIndexes, &txn::TaskNeed::task) > 0;
  }

  GitStore world_{ObjectFormat::kSha256};
  const RepositoryId id_ = world_.Create("r");
  const std::string directory_ = GitStore::Directory(id_);
  const std::string graphs_ = directory_ + "/objects/info/commit-graphs";
  std::vector<ObjectId> history_, changes_;
  int commits_read_ = 0, trees_read_ = 0;
};

TEST_F(CommitGraphTest, SparesTheCommitsAndMostTreesAlsoInAFork) {
  RepositoryId fork;
  ASSERT_OK(world_.Do([&](txn::Transaction& t) -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(fork,
                             t.ForkRepository(id_, GitStore::Path("fork"), {.network = false}));
    return absl::OkStatus();
  }));
  for (const RepositoryId& id : {id_, fork}) {
    EXPECT_THAT(Log(id, "no/such/file"), IsOkAndHolds(IsEmpty()));
    EXPECT_EQ(commits_read_, 0);
    EXPECT_LE(trees_read_, 4);
  }
  EXPECT_THAT(SettingsOfGit(), IsEmpty());
  EXPECT_FALSE(AreIndexesDue());
}

TEST_F(CommitGraphTest, IsEnteredOnlyAtACommitThatTheRepositoryHas) {
  const ObjectId child = git().Oid("git -C source.git commit-tree -p c199 -m new c199^{tree}");
  ASSERT_OK(world_.Push("source.git", child.ToHex(), "r", "refs/heads/main", "^c199"));
  const auto ask = [&](const ObjectId& denied) {
    return Watch(id_, [&](WatchedSource& source) {
      source.denied = denied;
      return objects::Ancestry().IsAncestor(source, history_.back(), child);
    });
  };
  EXPECT_THAT(ask(ObjectId()), IsOkAndHolds(true));
  EXPECT_EQ(commits_read_, 1);
  EXPECT_THAT(ask(history_.front()), StatusIs(absl::StatusCode::kDataLoss));
}

TEST_F(CommitGraphTest, OneWithoutASealIsUsedByNobodyAndIsReplaced) {
  git().Run(absl::StrCat("rm -r ", graphs_, " && git -C ", directory_,
                         " commit-graph write --split --changed-paths"));
  PlaceWrongLayer(ReadLayer());
  ExpectRightAnswers();
  EXPECT_THAT(SettingsOfGit(), ElementsAre("core.commitGraph=false"));
  const std::string count = absl::StrCat(history_.size(), "\n");
  ASSERT_OK(world_.Do([&](txn::Transaction& t) -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(txn::WriteSnapshot* const snapshot, t.OpenWriteSnapshot({id_}, {}));
    EXPECT_EQ(snapshot->Run(snapshot->Command(id_, {"rev-list", "--count", "main"}))->output,
              count);
    return absl::OkStatus();
  }));
  EXPECT_TRUE(AreIndexesDue());
  WriteIndexes();
  ExpectRightAnswers();
  EXPECT_EQ(commits_read_, 0);
  EXPECT_THAT(SettingsOfGit(), IsEmpty());
}

TEST_F(CommitGraphTest, ASealHoldsNeitherForOtherBytesNorForAnotherRepository) {
  git().Run(absl::StrCat("mkdir other.git && cp -r ", directory_, "/objects other.git"));
  EXPECT_THAT(
      objects::CommitGraph::Open(&git().fs(), storage::StorePath() / "other.git", world_.format()),
      StatusIs(absl::StatusCode::kFailedPrecondition));
  PlaceWrongLayer(ReadLayer());
  ExpectRightAnswers();
  EXPECT_THAT(SettingsOfGit(), ElementsAre("core.commitGraph=false"));
  WriteIndexes();
  ExpectRightAnswers();
  EXPECT_EQ(commits_read_, 0);
}

TEST_F(CommitGraphTest, OneWithAnOutdatedSealIsUsedByNobodyAndIsSealedAgain) {
  const std::string current = ReadLayer();
  PlaceOutdatedLayer(current);
  ExpectRightAnswers();
  EXPECT_THAT(SettingsOfGit(), ElementsAre("core.commitGraph=false"));
  EXPECT_TRUE(AreIndexesDue());

  // Without Git, the filters can only be the old ones. A member of a network may keep its graph so.
  git().Run("git init -q --bare --object-format=sha256 kept");
  objects::DerivedFilesRequest request;
  request.format = world_.format();
  request.snapshot = storage::StorePath() / "kept";
  request.live = Live();
  request.has_commit_graph = false;
  request.keeps_old_indexes = true;
  request.program = "false";
  ASSERT_OK_AND_ASSIGN(const auto kept, objects::WriteDerivedFiles(git().fs(), request));
  EXPECT_TRUE(kept.has_commit_graph);
  EXPECT_EQ(git().Run("cat kept/objects/info/commit-graphs/*.graph"), current);

  WriteIndexes();
  EXPECT_EQ(ReadLayer(), current);
  EXPECT_THAT(SettingsOfGit(), IsEmpty());
  EXPECT_FALSE(AreIndexesDue());
}

TEST_F(CommitGraphTest, DamageOrLossChangesNoAnswer) {
  const std::string name = git().Line("cat " + graphs_ + "/commit-graph-chain");
  const std::string layer = ReadLayer();
  ASSERT_GT(layer.size(), 3 * objects::PageTable::kPageBytes);
  for (size_t at = 0; at < layer.size(); at += 2000) {
    std::string damaged = layer;
    std::fill(&damaged[at], &damaged[std::min(at + 2000, layer.size())], '\0');
    PlaceLayer(name, damaged);
    ExpectRightAnswers();
  }
  // The graph is open, but most of its pages have not been read.
  PlaceLayer(name, layer);
  ASSERT_OK(Watch(id_, [](WatchedSource& source) { return source.Graph(); }));
  git().Run("rm " + graphs_ + "/*.graph");
  ExpectRightAnswers();
}

TEST_F(CommitGraphTest, APruneTakesOutItsCommitsAndKeepsTheFilters) {
  const auto add = [&](const std::string& ref, const std::string& parents) {
    const ObjectId oid = git().Oid(
        absl::StrCat("git -C source.git commit-tree ", parents, " -m ", ref, " c150^{tree}"));
    EXPECT_OK(world_.Push("source.git", oid.ToHex(), "r", "refs/heads/" + ref, "^c199"));
    return oid;
  };
  const auto prune = [&](const std::string& ref) {
    ASSERT_OK(world_.Do([&](txn::Transaction& t) {
      return t.UpdateRef(id_, {.name = Branch(ref), .value = refs::RefValue::Absent()});
    }));
    txn::RepackOptions options;
    options.history_since = options.expire_before = absl::InfiniteFuture();
    ASSERT_OK(
        world_.Do([&](txn::Transaction& t) { return t.RepackObjects(id_, options).status(); }));
  };
  // The first is in the lower layer, so the upper one gets other places and another base.
  const ObjectId lower = add("lower", "-p c199");
  git().Run("rm -r " + graphs_);
  WriteIndexes();
  const ObjectId upper = add("upper", "-p c199");
  const ObjectId kept = add("kept", "-p c199 -p c199~2 -p c199~4");
  WriteIndexes();
  const std::string both = ReadLayer();
  add("outside", "-p c199");
  prune("outside");
  EXPECT_EQ(ReadLayer(), both);

  for (const auto& [ref, oid] : {std::pair{"lower", lower}, std::pair{"upper", upper}}) {
    ASSERT_TRUE(absl::StrContains(ReadLayer(), oid.bytes()));
    prune(ref);
    EXPECT_FALSE(absl::StrContains(ReadLayer(), oid.bytes()));
    ASSERT_OK_AND_ASSIGN(const auto graph, OpenGraph());
    EXPECT_EQ(graph->missing_filters(), 0);
    EXPECT_EQ(graph->LayerHashes().size(), 2);
    EXPECT_TRUE(objects::CommitGraphReader(graph).Find(kept));
    ExpectRightAnswers();
    EXPECT_EQ(commits_read_, 0);
    git().Run("git -C " + directory_ + " commit-graph verify");
  }
}

TEST_F(CommitGraphTest, FiltersAreAddedInBoundedRunsAndStayDueUntilAllAreThere) {
  const auto write = [&](const std::string& name, bool completes) {
    git().Run(absl::StrCat("git init -q --bare --object-format=sha256 ", name));
    objects::DerivedFilesRequest request;
    request.format = world_.format();
    request.snapshot = storage::StorePath() / name;
    request.live = Live();
    request.packs = {git().Line("basename " + directory_ + "/objects/pack/*.pack .pack")};
    request.tips = {history_.front()};
    request.new_filters_max = 10;
    request.completes_filters = completes;
    const auto written = objects::WriteDerivedFiles(git().fs(), request);
    world_.Close();
    git().Run(absl::StrCat("rm -rf ", graphs_, " && cp -r ", name, "/objects/info/commit-graphs ",
                           graphs_));
    world_.Open();
    return written.value().missing_path_filters;
  };
  git().Run("rm -r " + graphs_);
  EXPECT_EQ(write("first", /*completes=*/false), std::ssize(history_) - 10);
  ExpectRightAnswers();
  EXPECT_TRUE(AreIndexesDue());
  EXPECT_EQ(write("second", /*completes=*/true), 0);
  ExpectRightAnswers();
  EXPECT_EQ(OpenGraph().value()->missing_filters(), 0);
}

TEST_F(CommitGraphTest, TheCacheKeepsOnlyTheGraphInUseOnceItIsFull) {
  const storage::StorePath objects = Live() / "objects", other = storage::StorePath() / "o/objects";
  for (const int64_t bytes_max : {1 << 20, 40 << 10}) {
    objects::GraphCache cache(bytes_max);
    const auto graph = cache.Get(&git().fs(), objects, world_.format());
    EXPECT_EQ(cache.Get(&git().fs(), other, world_.format()), nullptr);
    ASSERT_EQ(cache.Get(&git().fs(), objects, world_.format()), graph);
    objects::CommitGraphReader reader(graph);
    for (uint32_t place = 0; place < graph->commits(); ++place) EXPECT_GT(reader.LevelAt(place), 0);
    EXPECT_EQ(cache.Get(&git().fs(), other, world_.format()), nullptr);
    EXPECT_LE(cache.bytes(), bytes_max);
    EXPECT_EQ(cache.Get(&git().fs(), objects, world_.format()) == graph, bytes_max == 1 << 20);
  }
}

TEST_F(CommitGraphTest, LogChecksItsOptions) {
  const auto t = world_.store().Begin({}).value();
  txn::RepositoryObjects& git = *t->Objects(id_).value();
  const ObjectId tip = history_.front();
  EXPECT_THAT(git.Log(tip, {.path = "d/h"}), IsOkAndHolds(changes_));
  EXPECT_THAT(git.Log(tip, {.visits_max = 2}), IsOkAndHolds(ElementsAre(tip, history_[1])));
  for (const objects::LogOptions& bad : std::vector<objects::LogOptions>{
           {.path = "a//b"}, {.path = "/"}, {.limit = -1}, {.skip = -1}, {.visits_max = -1}})
    EXPECT_THAT(git.Log(tip, bad), StatusIs(absl::StatusCode::kInvalidArgument));
  EXPECT_THAT(git.Log(git.ReadCommit(tip)->tree, {}),
              StatusIs(absl::StatusCode::kFailedPrecondition));
  EXPECT_THAT(git.Log(ObjectId::Zero(git.format()), {}), StatusIs(absl::StatusCode::kNotFound));
}

}  // namespace
}  // namespace repotxn::testing
