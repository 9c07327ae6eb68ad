// Goal: a mirror that is built only from consumed entries equals the store.
#include <algorithm>
#include <map>
#include <random>
#include <set>

#include "objects/child/git_program.h"
#include "storage/status_macros.h"
#include "tests/txn/git_store.h"
#include "tests/txn/replicas.h"
#include "tests/txn/world.h"
#include "txn/apply/payload_retention.h"
#include "txn/consumers.h"

namespace repotxn::testing {
namespace {

// Everything that can be read of a store, as a map from name to value.
using StoreFacts = std::map<std::string, std::string>;

std::string FileFact(uint32_t mode, const std::string& content) {
  return absl::StrCat(mode, " ", content.size(), " ", std::hash<std::string>()(content));
}

std::string KeyFactName(const txn::KeySpace& space, const std::string& key) {
  return absl::StrCat(space.repository ? space.repository->ToHex() : "", " key ", space.partition,
                      " ", key);
}

StoreFacts ReadStoreFacts(txn::Store& store) {
  StoreFacts facts;
  const auto reader = store.Begin({}).value();
  std::vector<txn::KeySpace> spaces = {txn::KeySpace::OfStore(), txn::KeySpace::OfPartition(7)};
  const auto live = store.ListRepositories("", "", 1000).value();
  for (const txn::RepositoryInfo& info : live) {
    const std::string id = info.id.ToHex();
    spaces.push_back(txn::KeySpace::OfRepository(info.id));
    facts[id] = info.path;
    facts[id + " kind"] = absl::StrCat(static_cast<int>(info.format), " ", info.partition);
    facts[id + " refs in"] = std::string(RefFormatName(reader->ReadRefFormat(info.id).value()));
    facts[id + " ref HEAD"] = reader->ReadRef(info.id, Ref("HEAD")).value().ToString();
    const auto all = reader->ListRefs(info.id, "").value();
    for (const auto& [name, value] : all) facts[id + " ref " + name.text()] = value.ToString();
    const auto pools = reader->Alternates(info.id).value();
    for (const RepositoryId& pool : pools) facts[id + " pools"] += pool.ToHex();
    auto paths = reader->ListDirectory(info.id, "").value();
    for (size_t i = 0; i < paths.size(); ++i) {
      const auto file = reader->ReadFile(info.id, paths[i]);
      facts[id + " file " + paths[i]] = file.ok() ? FileFact(file->mode, file->content) : "/";
      if (file.ok()) continue;
      const auto names = reader->ListDirectory(info.id, paths[i]).value();
      for (const std::string& name : names) paths.push_back(paths[i] + "/" + name);
    }
  }
  const auto deleted = store.ListDeletedRepositories().value();
  for (const txn::RepositoryInfo& info : deleted) facts["deleted " + info.id.ToHex()] = info.path;
  for (const txn::KeySpace& space : spaces) {
    const auto rows = reader->ScanKeys(space, "", "", 1000).value();
    for (const auto& [key, value] : rows) facts[KeyFactName(space, key)] = value;
  }
  std::vector<std::string> groups = {""};
  for (size_t i = 0; i < groups.size(); ++i) {
    const auto entries = reader->ListGroup(groups[i]).value();
    for (const txn::GroupEntry& entry : entries) {
      if (entry.repository) continue;
      groups.push_back(i == 0 ? entry.name : groups[i] + "/" + entry.name);
      facts["group " + groups.back()] = "";
    }
  }
  return facts;
}

// Also checks that each change can be applied where it stands.
class ConsumedMirror {
 public:
  void CatchUp(txn::Store& store) {
    while (true) {
      const auto entries = store.NextEntries("mirror", {.wait = absl::ZeroDuration()});
      ASSERT_THAT(entries, IsOk());
      if (entries->empty()) return;
      for (const txn::ConsumedEntry& entry : *entries) Apply(entry);
      ASSERT_THAT(store.AcknowledgeEntries("mirror", entries->back().lsn), IsOk());
    }
  }
  StoreFacts Visible() const {
    StoreFacts visible = facts_;
    std::erase_if(visible, [&](const auto& fact) {
      return facts_.contains("deleted " + fact.first.substr(0, 32));
    });
    return visible;
  }
  const std::set<txn::ConsumedCatalogueChange::Kind>& kinds() const { return kinds_; }

 private:
  using Kind = txn::ConsumedCatalogueChange::Kind;

  void Apply(const txn::ConsumedEntry& entry) {
    for (const auto& change : entry.file_changes) {
      EXPECT_EQ(std::ssize(change.content.value_or("")), change.size);
    }
    if (entry.lsn <= applied_) return;  // A crash lost the acknowledgement.
    applied_ = entry.lsn;
    for (const auto& change : entry.catalogue_changes) Apply(change);
    for (const auto& change : entry.ref_format_changes) {
      facts_[change.repository.ToHex() + " refs in"] = std::string(RefFormatName(change.format));
    }
    for (const auto& change : entry.file_changes) Apply(change);
    for (const auto& change : entry.ref_changes) {
      const std::string name = change.repository.ToHex() + " ref " + change.ref;
      facts_[name] = change.new_value.ToString();
      if (change.new_value.is_absent()) facts_.erase(name);
    }
    for (const auto& change : entry.key_changes) {
      facts_.erase(KeyFactName(change.space, change.key));
      if (change.value) facts_[KeyFactName(change.space, change.key)] = *change.value;
    }
  }
  void Apply(const txn::ConsumedFileChange& change) {
    const std::string name = change.repository.ToHex() + " file " + change.path;
    if (change.kind == txn::ConsumedFileChange::Kind::kDirectoryCreated) {
      facts_[name] = "/";
      return;
    }
    EXPECT_EQ(facts_.lower_bound(name + "/"), facts_.lower_bound(name + "0")) << name;
    facts_.erase(name);
    if (change.content) facts_[name] = FileFact(change.mode, *change.content);
  }
  void Apply(const txn::ConsumedCatalogueChange& change) {
    const std::string id = change.repository.ToHex(), pools = id + " pools";
    kinds_.insert(change.kind);
    switch (change.kind) {
      case Kind::kGroupRemoved:
        facts_.erase("group " + change.path);
        break;
      case Kind::kGroupCreated:
        facts_["group " + change.path] = "";
        break;
      case Kind::kCreated:
      case Kind::kAdopted:
        facts_[id] = change.path;
        facts_[id + " kind"] = absl::StrCat(static_cast<int>(change.format), " ", change.partition);
        facts_[id + " refs in"] = "files";
        facts_[id + " ref HEAD"] = "ref: " + change.head_target;
        break;
      case Kind::kUndeleted:
        EXPECT_EQ(facts_.erase("deleted " + id), 1u);
        facts_[id] = change.path;
        break;
      case Kind::kMoved:
        EXPECT_EQ(std::exchange(facts_[id], change.path), change.old_path);
        break;
      case Kind::kUnlinked:
        if (facts_[pools].erase(facts_[pools].find(change.pool.ToHex()), 32).empty()) {
          facts_.erase(pools);
        }
        break;
      case Kind::kLinked:
        EXPECT_TRUE(facts_.contains(change.pool.ToHex()));
        facts_[pools] += change.pool.ToHex();
        break;
      case Kind::kDeleted:
        facts_["deleted " + id] = change.path;
        break;
      case Kind::kPurged:
      case Kind::kUnadopted:
        EXPECT_EQ(facts_.erase("deleted " + id), 1u);
        facts_.erase(facts_.lower_bound(id), facts_.lower_bound(id + "~"));
        break;
    }
  }

  StoreFacts facts_;
  wal::Lsn applied_;
  std::set<Kind> kinds_;
};

// Random transactions over few names. Many operations are refused, which changes nothing.
class MirrorWorkload {
 public:
  explicit MirrorWorkload(uint64_t seed) : random_(seed) {}
  size_t Below(size_t bound) { return random_() % bound; }

  void Step(txn::Store& store) {
    const auto live = store.ListRepositories("", "", 100).value();
    auto deleted = store.ListDeletedRepositories().value();
    // Ids may differ between runs, so they must not decide the order.
    std::sort(deleted.begin(), deleted.end(), [](const auto& a, const auto& b) {
      return std::tie(a.version, a.path) < std::tie(b.version, b.path);
    });
    if (Below(15) == 0) return store.PurgeRepository(Any(deleted)).IgnoreError();
    if (Below(15) == 0) {
      return store.Unadopt(Any(Below(2) == 0 ? live : deleted), absl::StrCat("out", random_()))
          .IgnoreError();
    }
    const txn::CommitResult result = store.Run({}, [&](txn::Transaction& txn) {
      RepositoryId id = Any(live);
      for (size_t left = Below(12); left > 0; --left) {
        (Below(3) == 0 ? ChangeCatalogue(txn, &id, Any(live), Any(deleted))
                       : ChangeContent(txn, id))
            .IgnoreError();
      }
      return absl::OkStatus();
    });
    EXPECT_THAT(result.status, IsOk());
  }

 private:
  RepositoryId Any(const std::vector<txn::RepositoryInfo>& all) {
    return all.empty() ? RepositoryId() : all[Below(all.size())].id;
  }
  std::string AnyName() {
    constexpr const char* kNames[] = {"a", "a/b", "a/b/c", "a-b", "d", "d/e"};
    return kNames[Below(std::size(kNames))];
  }
  std::string AnyContent() {
    constexpr size_t kSizes[] = {0, 1, 2, 30, 40, 500, (64 << 10) + 1};
    const char byte = static_cast<char>(random_());
    return std::string(kSizes[Below(std::size(kSizes))], byte);
  }
  absl::Status ChangeCatalogue(txn::Transaction& txn, RepositoryId* id, const RepositoryId& other,
                               const RepositoryId& deleted) {
    const txn::RepositoryPath path = Path(AnyName());
    switch (Below(9)) {
      case 0:
        *id = txn.CreateRepository(path, {.head_target = "refs/heads/trunk"}).value_or(other);
        return absl::OkStatus();
      case 1:
        return txn.ForkRepository(*id, path, {.network = false}).status();
      case 2:
        return Below(2) == 0 ? txn.DeleteRepository(other) : absl::OkStatus();
      case 3:
        return txn.UndeleteRepository(deleted, path);
      case 4:
        return txn.MoveRepository(other, path);
      case 5:
        return txn.LinkAlternate(other, *id);
      case 6: {
        REPOTXN_ASSIGN_OR_RETURN(const auto pools, txn.Alternates(other));
        return txn.UnlinkAlternate(other, pools.empty() ? *id : pools.front());
      }
      case 7:
        return txn.EnsureGroup("d");
      default:
        return txn.RemoveGroup(path.text());
    }
  }
  absl::Status ChangeContent(txn::Transaction& txn, const RepositoryId& id) {
    const std::string name = AnyName();
    const txn::KeySpace space =
        Below(2) == 0 ? txn::KeySpace::OfRepository(id) : txn::KeySpace::OfPartition(7 * Below(2));
    switch (Below(9)) {
      case 0:
      case 1:
        return txn.PutFile(id, name, {AnyContent(), Below(2) == 0 ? 0644u : 0755u});
      case 2:
      case 3:
        return txn.RemoveFile(id, name);
      case 4:
        return txn.MakeDirectory(id, name);
      case 5:
        return txn.RemoveDirectory(id, name);
      case 6:
        return txn.PutKey(space, name, AnyContent().substr(0, 30));
      case 7:
        return txn.DeleteKey(space, name);
      default:
        return txn.UpdateRef(id, {.name = Below(3) == 0 ? Ref("HEAD") : Branch(name),
                                  .value = Below(3) == 0 ? refs::RefValue::Absent()
                                                         : refs::RefValue::Symbolic(Branch("x")),
                                  .no_deref = true});
    }
  }

  std::mt19937_64 random_;
};

// With --gtest_shuffle --gtest_repeat=N each repetition gets another seed.
uint64_t MirrorSeed() {
  const int seed = ::testing::UnitTest::GetInstance()->random_seed();
  return GTEST_FLAG_GET(shuffle) ? static_cast<uint64_t>(seed) : 1;
}

TEST(ConsumerMirrorTest, EqualsTheStoreAcrossCheckpointsCrashesAndPurges) {
  World world;
  ASSERT_THAT(world.Open(), IsOk());
  ASSERT_THAT(world.store().CreateConsumer("mirror", {.large_files = true}), IsOk());
  MirrorWorkload workload(MirrorSeed());
  ConsumedMirror mirror;
  for (int round = 0; round < 12; ++round) {
    for (int step = 0; step < 25; ++step) workload.Step(world.store());
    if (workload.Below(2) == 0) {
      ASSERT_THAT(world.store().Checkpoint(), IsOk());
    }
    if (workload.Below(2) == 0) {
      world.CrashAndKeep({CrashSurvival::kNothing});
      ASSERT_THAT(world.Open(), IsOk());
    }
    world.clock().Advance(absl::Hours(9));
    ASSERT_THAT(world.store().RunBackgroundWork(), IsOk());
    if (round % 3 == 0) continue;
    mirror.CatchUp(world.store());
    ASSERT_EQ(mirror.Visible(), ReadStoreFacts(world.store())) << "round " << round;
  }
  ASSERT_THAT(world.store().RunBackgroundWork(), IsOk());
  EXPECT_THAT(*world.fs().List(txn::layout::Payload()), ::testing::IsEmpty());
}

// Unlinking runs Git, which needs a real disk.
TEST(ConsumerMirrorTest, EqualsAStoreOnDisk) {
  GitStore site;
  ASSERT_THAT(site.store().CreateConsumer("mirror", {.large_files = true}), IsOk());
  MirrorWorkload workload(MirrorSeed());
  ConsumedMirror mirror;
  for (int step = 0; step < 400; ++step) {
    workload.Step(site.store());
    mirror.CatchUp(site.store());
    ASSERT_EQ(mirror.Visible(), ReadStoreFacts(site.store())) << "step " << step;
  }
  if (MirrorSeed() == 1) {
    EXPECT_THAT(mirror.kinds(), ::testing::SizeIs(10)) << "expected all kinds but adoption";
  }
}

TEST(ConsumerMirrorTest, FollowsRefFormats) {
  const objects::GitRequirementWaiver waiver;
  World world;
  ASSERT_THAT(world.Open(), IsOk());
  ASSERT_THAT(world.store().CreateConsumer("mirror", {}), IsOk());
  const RepositoryId id = world.Create("r");
  ConsumedMirror mirror;
  const auto expect_mirrored = [&](absl::FunctionRef<absl::Status(txn::Transaction&)> body) {
    ASSERT_THAT(world.store().Run({}, body).status, IsOk());
    mirror.CatchUp(world.store());
    EXPECT_EQ(mirror.Visible(), ReadStoreFacts(world.store()));
  };
  for (const RefFormat format : {RefFormat::kReftable, RefFormat::kFiles}) {
    const std::string name(RefFormatName(format));
    expect_mirrored([&](txn::Transaction& txn) { return txn.SetRefFormat(id, format); });
    EXPECT_EQ(mirror.Visible()[id.ToHex() + " refs in"], name);
    expect_mirrored([&](txn::Transaction& txn) {
      return txn.ForkRepository(id, Path(name + "-fork"), {.network = false}).status();
    });
    expect_mirrored([&](txn::Transaction& txn) {
      return txn.CreateRepository(Path(name), {.ref_format = format}).status();
    });
  }
}

TEST(ConsumerMirrorTest, DirectoryMayBeRemovedAndFilledAgainInOneEntry) {
  World world;
  ASSERT_THAT(world.Open(), IsOk());
  ASSERT_THAT(world.store().CreateConsumer("mirror", {}), IsOk());
  const RepositoryId id = world.Create("r");
  const auto refill = [&](txn::Transaction& txn) {
    if (txn.RemoveFile(id, "d/e").ok()) REPOTXN_RETURN_IF_ERROR(txn.RemoveDirectory(id, "d"));
    return txn.PutFile(id, "d/e", {"content"});
  };
  ASSERT_THAT(world.store().Run({}, refill).status, IsOk());
  ASSERT_THAT(world.store().Run({}, refill).status, IsOk());
  ConsumedMirror mirror;
  mirror.CatchUp(world.store());
  EXPECT_EQ(mirror.Visible(), ReadStoreFacts(world.store()));
}

TEST(ConsumerMirrorTest, LaggingConsumerOfARestartedFollowerMirrorsTheOwner) {
  Replicas nodes(3);
  ASSERT_THAT(nodes.Found(), IsOk());
  ASSERT_THAT(nodes.world(1).store().CreateConsumer("mirror", {.large_files = true}), IsOk());
  txn::Store& owner = nodes.world(0).store();
  const auto put_large_manifest = [](txn::Transaction& txn) {
    return txn.PutKey({}, "large", std::string(txn::kValueBytesMax, 'v'));
  };
  ASSERT_THAT(owner.Run({}, put_large_manifest).status, IsOk());
  MirrorWorkload workload(MirrorSeed());
  for (int round = 0; round < 3; ++round) {
    for (int step = 0; step < 20; ++step) workload.Step(owner);
    for (const size_t node : {1u, 2u, 0u, 1u, 1u}) {
      ASSERT_THAT(nodes.Follow(node), IsOk());
      ASSERT_THAT(nodes.world(node).store().Checkpoint(), IsOk());
      ASSERT_THAT(nodes.replica(node).ReportAndTrim(1000), IsOk());
    }
    nodes.Crash(1);
    ASSERT_THAT(nodes.Open(1), IsOk());
  }
  ConsumedMirror mirror;
  mirror.CatchUp(nodes.world(1).store());
  EXPECT_TRUE(mirror.Visible() == ReadStoreFacts(owner));
}

TEST(ConsumerMirrorTest, PacksCountWhenALargeFileKeepsThem) {
  wal::AddPack add;
  add.pack.size = 5000000;
  wal::PutFile put;
  put.content.payload.size = 70000;
  wal::Manifest manifest;
  manifest.operations = {add};
  EXPECT_EQ(txn::LargeFileBytes(manifest), 0);
  manifest.operations = {add, put};
  EXPECT_EQ(txn::LargeFileBytes(manifest), 5070000);
}

TEST(ConsumerMirrorTest, LargeFilesCountOnlyAgainstConsumersThatAskForThem) {
  World world;
  txn::StoreOptions options = World::Options();
  options.consumer_bytes_max = 150'000;
  ASSERT_THAT(world.Open(options), IsOk());
  txn::Store& store = world.store();
  const RepositoryId id = world.Create("r");
  ASSERT_THAT(store.CreateConsumer("large", {.large_files = true}), IsOk());
  ASSERT_THAT(store.CreateConsumer("plain", {}), IsOk());
  const wal::Lsn first = store.committed_lsn().Next();
  for (const char byte : {'a', 'b'}) {
    const auto put = [&](txn::Transaction& txn) {
      return txn.PutFile(id, "file", {std::string(100'000, byte)});
    };
    ASSERT_THAT(store.Run({}, put).status, IsOk());
  }
  EXPECT_EQ(store.NextEntries("large", {.bytes_max = 50'000}).value().size(), 1u);
  EXPECT_FALSE(store.NextEntries("plain", {}).value().at(1).file_changes.at(0).content);

  ASSERT_THAT(store.Checkpoint(), IsOk());
  ASSERT_THAT(store.RunBackgroundWork(), IsOk());
  EXPECT_TRUE(absl::IsOutOfRange(store.NextEntries("large", {}).status()));
  EXPECT_THAT(store.NextEntries("plain", {}), IsOk());
  EXPECT_THAT(*world.fs().List(txn::layout::Payload()), ::testing::IsEmpty());

  ASSERT_THAT(store.CreateConsumer("late", {.from = first, .large_files = true}), IsOk());
  const auto change = store.NextEntries("late", {}).value().at(0).file_changes.at(0);
  EXPECT_EQ(change.size, 100'000);
  EXPECT_FALSE(change.content);
}

}  // namespace
}  // namespace repotxn::testing
