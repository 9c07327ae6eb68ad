#include "objects/read/object_lookup.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>


#include "objects/error_detail.h"
#include "objects/read/alternates.h"
#include "objects/read/object_set.h"
#include "objects/write/closure_check.h"
#include "storage/base/check.h"
#include "tests/objects/pack_builder.h"
#include "tests/support/memory_file_system.h"
#include "tests/support/status_matchers.h"

namespace repotxn::objects {
namespace {

using repotxn::testing::Deflated;
using repotxn::testing::IsOk;
using repotxn::testing::IsOkAndHolds;
using repotxn::testing::LooseText;
using repotxn::testing::MemoryFileSystem;
using repotxn::testing::OidOf;
using repotxn::testing::PackBuilder;
using repotxn::testing::StatusIs;
using storage::StorePath;
using ::testing::ElementsAre;
using ::testing::IsEmpty;

constexpr ObjectFormat kFormat = ObjectFormat::kSha1;

// Goal: a lookup answers from the files that count and from no others. Method: object directories
// in memory, changed under it as commits, removals and unlinks change them. An answer from a
// hidden, unlinked or foreign file fails.
class ObjectLookupTest : public ::testing::Test {
 protected:
  void SetUp() override {
    for (const StorePath& objects : {live_, pool_, quarantine_}) {
      ASSERT_THAT(storage::MakeDirectories(fs_, objects / "pack"), IsOk());
      ASSERT_THAT(storage::MakeDirectories(fs_, objects / "info"), IsOk());
    }
  }

  // Writes a pack of blobs with the given contents.
  void WritePack(const StorePath& objects, const std::string& name,
                 const std::vector<std::string>& blobs) {
    PackBuilder builder(kFormat);
    for (const std::string& blob : blobs) builder.Add(ObjectType::kBlob, blob);
    WriteParts(objects, name, builder);
  }
  // Whole files appear under their names, the index last, as when packs are linked.
  void WriteParts(const StorePath& objects, const std::string& name, const PackBuilder& builder) {
    WriteWhole(objects / ("pack/" + name + ".pack"), builder.Pack());
    WriteWhole(objects / ("pack/" + name + ".idx"), builder.Index());
  }
  void WriteWhole(const StorePath& path, const std::string& bytes) {
    const StorePath temporary = StorePath::Literal("staging/file");
    ASSERT_THAT(storage::WriteFile(fs_, temporary, bytes), IsOk());
    ASSERT_THAT(fs_.Rename(temporary, path), IsOk());
  }
  void RemovePack(const StorePath& objects, const std::string& name) {
    ASSERT_THAT(fs_.Remove(objects / ("pack/" + name + ".idx")), IsOk());
    ASSERT_THAT(fs_.Remove(objects / ("pack/" + name + ".pack")), IsOk());
  }
  ObjectId WriteLoose(const StorePath& objects, ObjectType type, const std::string& content) {
    const ObjectId oid = OidOf(type, content, kFormat);
    const StorePath path = objects / LooseObjectName(oid);
    EXPECT_THAT(storage::MakeDirectories(fs_, path.Parent()), IsOk());
    EXPECT_THAT(storage::WriteFile(fs_, path, Deflated(LooseText(type, content))), IsOk());
    return oid;
  }
  static ObjectId Blob(const std::string& content) {
    return OidOf(ObjectType::kBlob, content, kFormat);
  }
  std::shared_ptr<ObjectLookup> Open(ObjectLookup::Options options = {}) {
    options.open_packs = open_packs_;
    auto lookup = ObjectLookup::Open(&fs_, live_, std::move(options));
    EXPECT_THAT(lookup, IsOk());
    return *lookup;
  }

  MemoryFileSystem fs_;
  std::shared_ptr<OpenPacks> open_packs_ = std::make_shared<OpenPacks>(OpenPacks::Limits());
  const StorePath live_ = StorePath::Literal("r/live.git/objects");
  const StorePath pool_ = StorePath::Literal("r/pool.git/objects");
  const StorePath quarantine_ = StorePath::Literal("staging/1/objects");
};

TEST_F(ObjectLookupTest, FindsPackedAndLooseObjects) {
  WritePack(live_, "pack-1", {"a", "b"});
  const ObjectId loose = WriteLoose(live_, ObjectType::kTag, "tag text");
  const auto lookup = Open();

  EXPECT_THAT(lookup->Exists(Blob("a")), IsOkAndHolds(true));
  EXPECT_THAT(lookup->Type(loose), IsOkAndHolds(ObjectType::kTag));
  EXPECT_THAT(lookup->Exists(Blob("c")), IsOkAndHolds(false));
  const auto absent = lookup->Type(Blob("c"));
  EXPECT_THAT(absent, StatusIs(absl::StatusCode::kNotFound));
  EXPECT_EQ(ErrorDetail(absent.status(), "oid"), Blob("c").ToHex());
  EXPECT_THAT(lookup->Exists(EmptyTree(ObjectFormat::kSha256)),
              StatusIs(absl::StatusCode::kInvalidArgument));
  EXPECT_THAT(lookup->Exists(ObjectId()), StatusIs(absl::StatusCode::kInvalidArgument));
}

TEST_F(ObjectLookupTest, KnowsTheEmptyTreeWithoutAFileButNotTheEmptyBlob) {
  const auto lookup = Open();

  EXPECT_EQ(EmptyTree(kFormat), OidOf(ObjectType::kTree, "", kFormat));
  EXPECT_EQ(EmptyTree(ObjectFormat::kSha256), OidOf(ObjectType::kTree, "", ObjectFormat::kSha256));
  EXPECT_THAT(lookup->Exists(EmptyTree(kFormat)), IsOkAndHolds(true));
  EXPECT_THAT(lookup->Info(EmptyTree(kFormat)), IsOkAndHolds(ObjectInfo{ObjectType::kTree, 0}));
  EXPECT_THAT(lookup->Exists(Blob("")), IsOkAndHolds(false));
}

TEST_F(ObjectLookupTest, ListsAgainOnlyWhenAFileHasGone) {
  WritePack(live_, "pack-1", {"a"});
  const auto lookup = Open();
  WritePack(live_, "pack-2", {"a", "b"});
  EXPECT_THAT(lookup->Exists(Blob("a")), IsOkAndHolds(true));
  EXPECT_THAT(lookup->Exists(Blob("b")), IsOkAndHolds(false));

  // Repacked: the object is elsewhere now, and still there.
  RemovePack(live_, "pack-1");
  EXPECT_THAT(lookup->Exists(Blob("a")), IsOkAndHolds(true));

  RemovePack(live_, "pack-2");
  EXPECT_THAT(lookup->Exists(Blob("a")), IsOkAndHolds(false));
  EXPECT_EQ(open_packs_->size(), 0);
}

TEST_F(ObjectLookupTest, FindsALooseObjectThatHasBeenPackedSince) {
  const ObjectId loose = WriteLoose(live_, ObjectType::kBlob, "l");
  const auto lookup = Open();
  WritePack(live_, "pack-1", {"l"});
  ASSERT_THAT(fs_.Remove(live_ / LooseObjectName(loose)), IsOk());

  EXPECT_THAT(lookup->Exists(loose), IsOkAndHolds(true));
}

TEST_F(ObjectLookupTest, IgnoresAPackWhoseIndexIsNotThereYet) {
  PackBuilder builder(kFormat);
  builder.Add(ObjectType::kBlob, "a");
  ASSERT_THAT(storage::WriteFile(fs_, live_ / "pack/pack-1.pack", builder.Pack()), IsOk());
  const auto lookup = Open();

  EXPECT_THAT(lookup->Exists(Blob("a")), IsOkAndHolds(false));
}

// Hard case A4: a removed pack that is still in its place answers nothing.
TEST_F(ObjectLookupTest, NeverAnswersFromAPackOutsideItsSet) {
  WritePack(live_, "pack-1", {"a", "lost"});
  WritePack(live_, "pack-2", {"a"});
  const PackLister lister = Hiding(OrDirectory(fs_, nullptr), [](const ListedPack& pack) { return pack.name == "pack-1"; });
  const auto lookup = Open({.list_packs = lister});
  ASSERT_OK_AND_ASSIGN(const auto set, ObjectSet::Open(fs_, {live_}, kFormat, lister));

  EXPECT_THAT(lookup->Exists(Blob("a")), IsOkAndHolds(true));
  EXPECT_THAT(lookup->Exists(Blob("lost")), IsOkAndHolds(false));
  EXPECT_THAT(set->Contains(Blob("a")), IsOkAndHolds(true));
  EXPECT_THAT(set->Contains(Blob("lost")), IsOkAndHolds(false));
}

TEST_F(ObjectLookupTest, LooksIntoTheQuarantineFirstAndThenIntoTheLiveDirectory) {
  WritePack(live_, "pack-1", {"live"});
  WritePack(quarantine_, "pack-2", {"new"});
  const auto live = Open();
  const auto both = ObjectLookup::WithQuarantine(live, &fs_, quarantine_, {});

  EXPECT_THAT(both->Exists(Blob("new")), IsOkAndHolds(true));
  EXPECT_THAT(both->Exists(Blob("live")), IsOkAndHolds(true));
  EXPECT_THAT(both->Exists(Blob("none")), IsOkAndHolds(false));
  EXPECT_THAT(live->Exists(Blob("new")), IsOkAndHolds(false));
  const auto created = ObjectLookup::WithQuarantine(nullptr, &fs_, quarantine_, {});
  EXPECT_THAT(created->Exists(Blob("new")), IsOkAndHolds(true));
  EXPECT_THAT(created->Exists(Blob("live")), IsOkAndHolds(false));
}

// ALT-11, C067
TEST_F(ObjectLookupTest, FollowsAlternates) {
  WritePack(pool_, "pack-1", {"borrowed"});
  ASSERT_THAT(Open()->Exists(Blob("borrowed")), IsOkAndHolds(false));

  ASSERT_THAT(storage::WriteFile(fs_, live_ / "info/alternates", FormatAlternates(live_, {pool_})),
              IsOk());
  EXPECT_THAT(Open()->Exists(Blob("borrowed")), IsOkAndHolds(true));
  EXPECT_EQ(Open()->sets().back()->objects, pool_);
}

// C064
TEST_F(ObjectLookupTest, DoesNotCallAbsentWhatAnUnreadableChainMayHold) {
  ASSERT_THAT(storage::WriteFile(fs_, live_ / "info/alternates", "../../gone.git/objects\n"),
              IsOk());

  EXPECT_THAT(ObjectLookup::Open(&fs_, live_, {}), StatusIs(absl::StatusCode::kFailedPrecondition));
}

TEST_F(ObjectLookupTest, IgnoresPacksWhoseStemIsNotAName) {
  for (const char* stem : {"", ".", "..", "pack-1"}) WritePack(live_, stem, {"a"});

  ASSERT_OK_AND_ASSIGN(const auto set, ListPackSet(fs_, live_));
  EXPECT_THAT(set->Names(), ElementsAre("pack-1"));
}

TEST_F(ObjectLookupTest, ASetHasWhatIsPackedWhileItIsListed) {
  const ObjectId loose = WriteLoose(live_, ObjectType::kBlob, "l");
  const auto list_and_pack = [&](const StorePath& objects) {
    auto listed = ListPackSet(fs_, objects);
    WritePack(live_, "pack-1", {"l"});
    fs_.Remove(live_ / LooseObjectName(loose)).IgnoreError();
    return listed;
  };
  ASSERT_OK_AND_ASSIGN(const auto set, ObjectSet::Open(fs_, {live_}, kFormat, list_and_pack));

  EXPECT_THAT(set->Contains(loose), IsOkAndHolds(true));
}

TEST_F(ObjectLookupTest, ReportsDamageOnlyWhenNoSoundCopyIsLeft) {
  WritePack(live_, "pack-1", {"a"});
  const auto lookup = Open();
  ASSERT_THAT(storage::WriteFile(fs_, live_ / "pack/pack-1.idx", "not an index"), IsOk());

  const auto damaged = lookup->Exists(Blob("a"));
  EXPECT_THAT(damaged, StatusIs(absl::StatusCode::kDataLoss));
  EXPECT_EQ(ErrorDetail(damaged.status(), "file"), "r/live.git/objects/pack/pack-1.idx");
  // Nor is anything else called absent: that index may have held it.
  EXPECT_THAT(lookup->Exists(Blob("zzz")), StatusIs(absl::StatusCode::kDataLoss));

  WriteLoose(live_, ObjectType::kBlob, "a");
  EXPECT_THAT(Open()->Exists(Blob("a")), IsOkAndHolds(true));
}

TEST_F(ObjectLookupTest, ReadsTheSoundCopyWhenThePackedOneIsDamaged) {
  WritePack(live_, "pack-1", {std::string(500, 'q')});
  WriteLoose(live_, ObjectType::kBlob, std::string(500, 'q'));
  ASSERT_THAT(fs_.FlipBit(live_ / "pack/pack-1.pack", 20, 3), IsOk());
  const auto lookup = Open();

  ASSERT_OK_AND_ASSIGN(const ObjectContent object, lookup->Read(Blob(std::string(500, 'q'))));
  EXPECT_EQ(object.content, std::string(500, 'q'));
}

TEST_F(ObjectLookupTest, DoesNotAnswerFromAPackWhoseOtherNameIsLeft) {
  WritePack(live_, "pack-1", {"a"});
  const auto lookup = Open();
  ASSERT_THAT(fs_.Link(live_ / "pack/pack-1.pack", StorePath::Literal("linked.pack")), IsOk());
  ASSERT_THAT(lookup->Exists(Blob("a")), IsOkAndHolds(true));

  RemovePack(live_, "pack-1");

  EXPECT_THAT(lookup->Exists(Blob("a")), IsOkAndHolds(false));
}

TEST_F(ObjectLookupTest, ManyRepositoriesShareWhatMayBeOpen) {
  open_packs_ = std::make_shared<OpenPacks>(OpenPacks::Limits{.packs = 5});
  std::vector<std::shared_ptr<ObjectLookup>> lookups;
  for (int i = 0; i < 20; ++i) {
    ASSERT_OK_AND_ASSIGN(const StorePath objects, StorePath::Parse("r/" + std::to_string(i) + ".git/objects"));
    ASSERT_THAT(storage::MakeDirectories(fs_, objects / "pack"), IsOk());
    WritePack(objects, "pack-1", {"of " + std::to_string(i)});
    ObjectLookup::Options options;
    options.open_packs = open_packs_;
    ASSERT_OK_AND_ASSIGN(auto lookup, ObjectLookup::Open(&fs_, objects, options));
    lookups.push_back(std::move(lookup));
  }

  for (int round = 0; round < 2; ++round) {
    for (size_t i = 0; i < lookups.size(); ++i) {
      EXPECT_THAT(lookups[i]->Exists(Blob("of " + std::to_string(i))), IsOkAndHolds(true));
      EXPECT_THAT(lookups[i]->Exists(Blob("of nobody")), IsOkAndHolds(false));
      EXPECT_LE(open_packs_->size(), 5);
    }
  }
}

TEST_F(ObjectLookupTest, KeepsFewPacksOpenAndStillFindsAll) {
  for (int i = 0; i < 20; ++i) {
    WritePack(live_, "pack-" + std::to_string(i), {"blob " + std::to_string(i)});
  }
  open_packs_ = std::make_shared<OpenPacks>(OpenPacks::Limits{.packs = 3});
  const auto lookup = Open();
  const int64_t evictions = ProbeCount("an open pack makes room");

  for (int round = 0; round < 2; ++round) {
    for (int i = 0; i < 20; ++i) {
      EXPECT_THAT(lookup->Exists(Blob("blob " + std::to_string(i))), IsOkAndHolds(true));
      EXPECT_LE(open_packs_->size(), 3);
    }
  }

  EXPECT_GT(ProbeCount("an open pack makes room"), evictions);
}

TEST_F(ObjectLookupTest, PeelsChainsOfTagsWithinTheBound) {
  PackBuilder builder(kFormat);
  const ObjectId commit = builder.Add(
      ObjectType::kCommit, "tree " + EmptyTree(kFormat).ToHex() + "\nauthor a\ncommitter c\n\nm\n");
  std::vector<ObjectId> tags = {commit};
  for (int i = 0; i <= kTagChainMax; ++i) {
    tags.push_back(builder.Add(ObjectType::kTag, "object " + tags.back().ToHex() + "\ntype " +
                                                     (i == 0 ? "commit" : "tag") + "\ntag t\n"));
  }
  const ObjectId liar =
      builder.Add(ObjectType::kTag, "object " + commit.ToHex() + "\ntype tree\ntag t\n");
  const ObjectId dangling =
      builder.Add(ObjectType::kTag, "object " + Blob("nowhere").ToHex() + "\ntype blob\ntag t\n");
  WriteParts(live_, "pack-1", builder);
  const auto lookup = Open();

  ASSERT_OK_AND_ASSIGN(const auto self, lookup->Peel(commit));
  EXPECT_EQ(self.oid, commit);
  EXPECT_EQ(self.tags, 0);
  ASSERT_OK_AND_ASSIGN(const auto longest, lookup->Peel(tags[kTagChainMax]));
  EXPECT_EQ(longest.oid, commit);
  EXPECT_EQ(longest.type, ObjectType::kCommit);
  EXPECT_EQ(longest.tags, kTagChainMax);
  EXPECT_THAT(lookup->Peel(tags.back()), StatusIs(absl::StatusCode::kResourceExhausted));
  EXPECT_THAT(lookup->Peel(liar), StatusIs(absl::StatusCode::kDataLoss));
  EXPECT_THAT(lookup->Peel(dangling), StatusIs(absl::StatusCode::kNotFound));
  EXPECT_THAT(lookup->CommitParents(commit), IsOkAndHolds(IsEmpty()));
  EXPECT_THAT(lookup->CommitParents(liar), StatusIs(absl::StatusCode::kFailedPrecondition));
}

// Goal: the tips of a transaction without new objects are judged by existence and, under
// refs/heads/, by type.
TEST_F(ObjectLookupTest, TipsMustExistAndBranchesMustBeCommits) {
  const ObjectId blob = WriteLoose(live_, ObjectType::kBlob, "b");
  const ObjectId commit = WriteLoose(live_, ObjectType::kCommit, "tree ...");
  const ObjectId tag = WriteLoose(live_, ObjectType::kTag, "object ...");
  const auto lookup = Open();
  const std::vector<Tip> tips = {
      {"refs/heads/good", commit},
      {"refs/heads/blob", blob},
      {"refs/heads/tag", tag},
      {"refs/tags/blob", blob},
      {"refs/heads/absent", Blob("absent")},
      {"refs/notes/absent", Blob("absent")},
      {"refs/heads/gone", ObjectId::Zero(kFormat)},
      {"refs/heads/gone-too", ObjectId()},
      {"refs/heads/other", EmptyTree(ObjectFormat::kSha256)},
      {"refs/headsX", blob},
  };

  EXPECT_THAT(CheckTips(*lookup, tips),
              IsOkAndHolds(ElementsAre(
                  TipFault{1, TipFaultKind::kNotACommit}, TipFault{2, TipFaultKind::kNotACommit},
                  TipFault{4, TipFaultKind::kMissing}, TipFault{5, TipFaultKind::kMissing},
                  TipFault{8, TipFaultKind::kOtherFormat})));
  EXPECT_EQ(TipFaultReason(TipFaultKind::kMissing), "missing necessary objects");
}

}  // namespace
}  // namespace repotxn::objects
