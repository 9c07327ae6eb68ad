// The contract of RefBackend and RefImage, for each backend and each object format.
#include "refs/ref_backend.h"

#include <algorithm>
#include <cstdint>
#include <memory>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "refs/ref_list.h"
#include "refs/ref_reader.h"
#include "tests/refs/plain_ref_directory.h"
#include "tests/refs/ref_model.h"
#include "tests/refs/ref_test_util.h"
#include "tests/support/fault_file_system.h"
#include "tests/support/memory_file_system.h"
#include "tests/support/status_matchers.h"

namespace repotxn::refs {
namespace {

using ::repotxn::testing::After;
using ::repotxn::testing::CrashSurvival;
using ::repotxn::testing::FaultFileSystem;
using ::repotxn::testing::IsOkAndHolds;
using ::repotxn::testing::LinkTo;
using ::repotxn::testing::MemoryFileSystem;
using ::repotxn::testing::PlainRefDirectory;
using ::repotxn::testing::PutBytes;
using ::repotxn::testing::RefBatch;
using ::repotxn::testing::RefGenerator;
using ::repotxn::testing::RefMap;
using ::repotxn::testing::RefSeedCount;
using ::repotxn::testing::RefsOf;
using ::repotxn::testing::RewriteAs;
using ::repotxn::testing::SharedRefImage;
using ::repotxn::testing::StatusIs;
using ::repotxn::testing::WritesOf;
using ::testing::ElementsAre;
using ::testing::IsEmpty;

class RefBackendTest : public ::testing::TestWithParam<std::tuple<RefFormat, ObjectFormat>> {
 protected:
  static RefFormat format() { return std::get<0>(GetParam()); }
  static RefFormat other() {
    return format() == RefFormat::kFiles ? RefFormat::kReftable : RefFormat::kFiles;
  }
  static ObjectFormat hash() { return std::get<1>(GetParam()); }

  void SetUp() override {
    ASSERT_OK_AND_ASSIGN(image_, RewriteAs(format(), directory_, hash(), model_));
  }

  void Write(const RefBatch& batch) {
    ASSERT_OK_AND_ASSIGN(image_, image_->Write(directory_, WritesOf(batch), false));
    model_ = After(model_, batch);
  }

  // A durable repository with loose and packed refs, or with several tables.
  void Populate() {
    Write({{"refs/tags/loose", {objects_.back()}}, {"refs/x/link", {LinkTo("refs/heads/main")}}});
    for (const uint64_t size : {14u, 3u}) Write(generator_.Batch(model_, size));
    ASSERT_OK(fs_.SyncAll());
  }

  absl::StatusOr<SharedRefImage> Load(storage::FileSystem& fs) const {
    return LoadRefImage(fs, directory_.path(), hash());
  }

  // The refs of an image, with the peeled ids that loose files do not store.
  RefMap Peeled(const RefImage& image) const {
    RefMap found = RefsOf(image);
    for (const auto& [name, value] : image.singles()) {
      if (!value.is_object()) continue;
      found[name] = RefValue::Object(value.oid(), generator_.Peel(value.oid()).value());
    }
    return found;
  }

  void ExpectLoads(storage::FileSystem& fs, RefFormat expected_format, const RefMap& expected) {
    ASSERT_OK_AND_ASSIGN(const SharedRefImage loaded, Load(fs));
    EXPECT_EQ(loaded->backend().format(), expected_format);
    EXPECT_TRUE(loaded->faults().empty());
    EXPECT_EQ(Peeled(*loaded), expected);
  }

  absl::StatusOr<SharedRefImage> Convert(const RefImage& from, const RefBatch& batch, RefFormat to,
                                         RefDirectory& directory) const {
    const auto peel = [this](const ObjectId& oid) { return generator_.Peel(oid); };
    return ConvertRefs(from, WritesOf(batch), peel, RefBackend::Of(to), directory);
  }

  RefMap Selected(const std::string& prefix, const std::string& from = "") const {
    RefMap selected(model_.lower_bound(from), model_.end());
    std::erase_if(selected, [&](const auto& ref) { return !ref.first.starts_with(prefix); });
    return selected;
  }

  // Any beginning of a name in the model, from none of it to all.
  std::string Prefix() {
    const std::string name = generator_.NameIn(model_);
    return name.substr(0, generator_.Below(20));
  }

  // Runs `action`, and returns what crashes before each of its disk changes would leave.
  template <typename Action>
  std::vector<std::unique_ptr<MemoryFileSystem>> CrashesDuring(Action action) {
    std::vector<std::unique_ptr<MemoryFileSystem>> crashes;
    const auto crash = [&] {
      crashes.push_back(fs_.CrashClone({.survival = CrashSurvival::kEverything}));
      for (uint64_t i = 0; i < RefSeedCount(); ++i) {
        crashes.push_back(
            fs_.CrashClone({.survival = CrashSurvival::kRandom, .seed = crashes.size()}));
      }
    };
    fs_.SetMutationHook([&](int64_t, absl::string_view op, const storage::StorePath&) {
      // These change only the temporary file.
      if (op != "create" && op != "append") crash();
    });
    action();
    fs_.SetMutationHook(nullptr);
    crash();
    return crashes;
  }

  const std::vector<RefValue> objects_ = RefGenerator::InventedObjects(hash());
  RefGenerator generator_{7, objects_, false};
  MemoryFileSystem fs_;
  PlainRefDirectory directory_{fs_};
  RefMap model_ = generator_.First();
  SharedRefImage image_;
};

TEST_P(RefBackendTest, ImagesAndTheDirectoryFollowTheModel) {
  RefGenerator with_long_names(3, objects_);
  for (uint64_t round = 0; round < 20 * RefSeedCount(); ++round) {
    SCOPED_TRACE(round);
    const SharedRefImage old_image = image_;
    const RefMap old_model = model_;
    const RefBatch batch = with_long_names.Batch(model_, 1 + generator_.Below(20));
    ASSERT_NO_FATAL_FAILURE(Write(batch));

    ASSERT_EQ(RefsOf(*image_), model_);
    ASSERT_EQ(RefsOf(*old_image), old_model);
    for (const auto& [name, state] : batch) {
      ASSERT_THAT(image_->Read(name), IsOkAndHolds(state.value)) << name;
    }
    const std::string prefix = Prefix();
    const std::string from = Prefix();
    ASSERT_EQ(RefsOf(*image_, prefix, from), Selected(prefix, from)) << prefix << " " << from;
    ASSERT_GE(image_->bulk_size() + image_->singles().size(), model_.size());
    if (round % 5 == 4) ExpectLoads(fs_, format(), model_);
  }
  for (const auto& [name, content] : directory_.recorded()) {
    EXPECT_THAT(storage::ReadFile(fs_, directory_.PathOf(name)), IsOkAndHolds(content)) << name;
  }
  EXPECT_THAT(directory_.set_aside(), IsEmpty());
}

TEST_P(RefBackendTest, WalkStopsWhereTheVisitorSays) {
  Populate();
  for (size_t limit = 1; limit <= model_.size(); ++limit) {
    size_t visits = 0;
    image_->Walk("", "", [&](absl::string_view, const RefValue&) { return ++visits < limit; });
    EXPECT_EQ(visits, limit);
  }
}

TEST_P(RefBackendTest, ListShowsTheBulkUnderItsOverrides) {
  Write(generator_.Batch(model_, 60));
  Populate();
  for (int round = 0; round < 12; ++round) {
    const std::vector<std::string> prefixes = DisjointPrefixes({Prefix(), Prefix()});
    const auto matches = [&](const std::string& name) {
      return std::any_of(prefixes.begin(), prefixes.end(),
                         [&](const std::string& prefix) { return name.starts_with(prefix); });
    };
    const RefBatch unwritten = generator_.Batch(model_, 10);
    RefList list(image_, prefixes);
    std::vector<RefList::Override> overrides;
    for (const auto& [name, value] : image_->singles()) {
      if (matches(name)) overrides.push_back({name, value});
    }
    list.Apply(std::exchange(overrides, {}));
    for (const auto& [name, state] : unwritten) {
      if (matches(name)) overrides.push_back({name, state.value});
    }
    list.Apply(overrides);

    std::string expected;
    for (const auto& [name, value] : After(model_, unwritten)) {
      if (!matches(name)) continue;
      absl::StrAppend(&expected, name, " ", value.oid().ToHex(), " ", value.peeled().ToHex(), "\n");
    }
    std::string listed;
    EXPECT_TRUE(list.ForEach([&](const RefList::Ref& ref) {
      absl::StrAppend(&listed, ref.name, " ", ref.hex, " ", ref.peeled_hex, "\n");
      return true;
    }));
    EXPECT_EQ(listed, expected);
    EXPECT_EQ(list.empty(), expected.empty());
    EXPECT_TRUE(list.IsPackedPeelingKnown());
  }
}

TEST_P(RefBackendTest, ReaderFollowsBatchesAndConversions) {
  RefReader reader(fs_, directory_.path(), hash());
  for (int round = 0; round < 9; ++round) {
    const RefBatch batch = generator_.Batch(model_, 8);
    if (round % 3 == 2) {
      const RefFormat to = image_->backend().format() == format() ? other() : format();
      ASSERT_OK_AND_ASSIGN(image_, Convert(*image_, {}, to, directory_));
    }
    Write(batch);

    for (const auto& [name, state] : batch) {
      ASSERT_OK_AND_ASSIGN(const RefValue value, reader.Read(RefName::Parse(name).value()));
      EXPECT_TRUE(value.SameAs(state.value)) << name;
    }
    EXPECT_THAT(reader.Head(), IsOkAndHolds(model_.at("HEAD")));
    const std::string prefix = round % 2 == 0 ? "" : Prefix();
    ASSERT_OK_AND_ASSIGN(const RefListing listing, reader.List(prefix));
    std::vector<std::string> listed, expected;
    for (const auto& [name, value] : listing.refs) listed.push_back(name.text() + value.ToString());
    for (const auto& [name, value] : Selected(prefix, "refs/")) {
      expected.push_back(name + value.ToString());
    }
    EXPECT_EQ(listed, expected) << prefix;
  }
  Write({{"HEAD", {LinkTo("refs/heads/unborn")}}});
  ASSERT_OK_AND_ASSIGN(const ResolvedRef unborn, testing::ResolveIn(reader, RefName::Head()));
  EXPECT_EQ(unborn.name.text(), "refs/heads/unborn");
  EXPECT_TRUE(unborn.value.is_absent());
}

TEST_P(RefBackendTest, OneBatchTurnsARefIntoADirectoryAndBack) {
  Write({{"refs/heads/a", {objects_[1]}}});
  Write({{"refs/heads/a", {}}, {"refs/heads/a/b/c", {objects_[2]}}});
  ExpectLoads(fs_, format(), model_);
  Write({{"refs/heads/a", {objects_[3]}}, {"refs/heads/a/b/c", {}}});
  ExpectLoads(fs_, format(), model_);
}

TEST_P(RefBackendTest, RetryAfterAFailureOfAnyCallWritesTheLargerBatch) {
  Populate();
  // Large enough to merge all tables, so that a failed attempt removes some.
  const RefBatch batch = generator_.Batch(model_, 12);
  RefBatch larger = batch;
  // The retry also takes changes back, which makes packed-refs equal to the image's again.
  for (auto& [name, state] : larger) {
    state = {image_->Find(name), !image_->singles().contains(name)};
  }
  larger["refs/x/later"].value = objects_[1];
  const RefMap written = After(model_, batch);
  int64_t call = 1;
  for (;; ++call) {
    SCOPED_TRACE(call);
    const auto copy = fs_.CrashClone({});
    FaultFileSystem faulty(copy.get());
    PlainRefDirectory directory(faulty);
    faulty.AddRule({.occurrence = call, .status = absl::UnavailableError("injected")});
    const bool has_failed = !image_->Write(directory, WritesOf(batch), false).ok();
    const bool is_last = faulty.fault_count() == 0;
    faulty.ClearRules();

    ASSERT_OK_AND_ASSIGN(const SharedRefImage meanwhile, Load(faulty));
    for (const RefMap& either : {model_, written}) {
      for (const auto& ref : either) {
        const std::string& name = ref.first;
        const RefValue value = meanwhile->Find(name);
        const RefValue& wanted = batch.contains(name) ? batch.at(name).value : ref.second;
        ASSERT_TRUE(value.SameAs(wanted) || (has_failed && value.SameAs(image_->Find(name))))
            << name;
      }
    }
    // A batch is also repeated when it was written, but a later step failed.
    ASSERT_OK_AND_ASSIGN(const SharedRefImage retried,
                         image_->Write(directory, WritesOf(larger), true));
    ASSERT_EQ(RefsOf(*retried), After(model_, larger));
    ExpectLoads(faulty, format(), After(model_, larger));
    if (is_last) break;
  }
  EXPECT_GT(call, 10);
}

TEST_P(RefBackendTest, CrashInABatchSparesOtherRefsAndTheBatchCanBeRepeated) {
  Populate();
  const RefMap before = model_;
  const RefBatch batch = generator_.Batch(model_, 12);
  const auto crashes = CrashesDuring([&] { Write(batch); });

  ASSERT_GT(crashes.size(), 10u);
  for (const auto& crashed : crashes) {
    ASSERT_OK_AND_ASSIGN(const SharedRefImage loaded, Load(*crashed));
    const RefMap found = Peeled(*loaded);
    ASSERT_EQ(After(found, batch), model_);
    ASSERT_TRUE(format() == RefFormat::kFiles || found == before || found == model_);
    PlainRefDirectory directory(*crashed);
    ASSERT_OK(loaded->Write(directory, WritesOf(batch), false));
    ExpectLoads(*crashed, format(), model_);
  }
}

TEST_P(RefBackendTest, ConversionPeelsTagsAndLeavesOnlyTheNewFormat) {
  Populate();
  const RefBatch batch = generator_.Batch(model_, 10);
  model_ = After(model_, batch);
  // Unlike the image that wrote it, this one does not know what a loose tag points to.
  ASSERT_OK_AND_ASSIGN(image_, Load(fs_));

  for (const RefFormat to : {other(), other(), format()}) {
    ASSERT_OK_AND_ASSIGN(image_, Convert(*image_, batch, to, directory_));

    EXPECT_EQ(RefsOf(*image_), model_);
    ASSERT_OK_AND_ASSIGN(const SharedRefImage loaded, Load(fs_));
    EXPECT_EQ(RefsOf(*loaded), model_);
    EXPECT_EQ(loaded->backend().format(), to);
    EXPECT_TRUE(HasHead(fs_, directory_.path(), hash()));
    MemoryFileSystem fresh;
    PlainRefDirectory fresh_directory(fresh);
    ASSERT_OK(RewriteAs(to, fresh_directory, hash(), model_));
    EXPECT_EQ(fs_.DumpTree(), fresh.DumpTree());
    EXPECT_EQ(directory_.recorded(), fresh_directory.recorded());
  }
}

TEST_P(RefBackendTest, CrashInAConversionLeavesOldOrNewRefsAndItCanBeRepeated) {
  Populate();
  const RefBatch batch = generator_.Batch(model_, 4);
  const RefMap converted = After(model_, batch);
  const auto crashes =
      CrashesDuring([&] { ASSERT_OK(Convert(*image_, batch, other(), directory_)); });

  size_t old_ones = 0;
  for (const auto& crashed : crashes) {
    ASSERT_OK_AND_ASSIGN(const SharedRefImage loaded, Load(*crashed));
    const bool is_old = loaded->backend().format() == format();
    if (is_old) ++old_ones;
    ASSERT_EQ(Peeled(*loaded), is_old ? model_ : converted);
    PlainRefDirectory directory(*crashed);
    ASSERT_OK(Convert(*loaded, batch, other(), directory));
    ExpectLoads(*crashed, other(), converted);
    EXPECT_THAT(directory.set_aside(), IsEmpty());
  }
  EXPECT_GT(old_ones, 0u);
  EXPECT_LT(old_ones, crashes.size());
}

TEST_P(RefBackendTest, ConversionThatFailsBeforeWritingChangesNothing) {
  Populate();
  const std::string before = fs_.DumpTree();

  EXPECT_THAT(Convert(*EmptyRefImage(hash()), {}, other(), directory_),
              StatusIs(absl::StatusCode::kDataLoss));
  EXPECT_THAT(Convert(*image_, {{"HEAD", {}}}, other(), directory_),
              StatusIs(absl::StatusCode::kDataLoss));
  EXPECT_THAT(RefBackend::Of(other()).Rewrite(directory_, hash(),
                                              [this](auto add) {
                                                add("HEAD", objects_[0]);
                                                return absl::UnavailableError("cannot peel");
                                              }),
              StatusIs(absl::StatusCode::kUnavailable));
  EXPECT_EQ(fs_.DumpTree(), before);
}

TEST_P(RefBackendTest, ConversionSetsAsideWhatNoBackendWrote) {
  PutBytes(fs_, "r.git/refs/x/notes.lock", "text");

  ASSERT_OK(Convert(*image_, {}, other(), directory_));

  EXPECT_THAT(directory_.set_aside(), ElementsAre("refs/x/notes.lock"));
  ExpectLoads(fs_, other(), model_);
}

INSTANTIATE_TEST_SUITE_P(
    Backends, RefBackendTest,
    ::testing::Combine(::testing::Values(RefFormat::kFiles, RefFormat::kReftable),
                       ::testing::Values(ObjectFormat::kSha1, ObjectFormat::kSha256)),
    [](const auto& each) {
      return absl::StrCat(RefFormatName(std::get<0>(each.param)), "_",
                          ObjectFormatName(std::get<1>(each.param)));
    });

TEST(FilesBackendTest, DamagedLooseRefBlocksAConversionUntilItIsWritten) {
  MemoryFileSystem fs;
  PlainRefDirectory directory(fs);
  const std::vector<RefValue> objects = RefGenerator::InventedObjects(ObjectFormat::kSha1);
  const RefGenerator generator(1, objects, false);
  const auto peel = [&](const ObjectId& oid) { return generator.Peel(oid); };
  ASSERT_OK(RewriteAs(RefFormat::kFiles, directory, ObjectFormat::kSha1, generator.First()));
  PutBytes(fs, "r.git/refs/heads/main", "");
  // Without a header, packed-refs does not promise peeled ids.
  PutBytes(fs, "r.git/packed-refs", absl::StrCat(objects.back().oid().ToHex(), " refs/tags/v\n"));
  ASSERT_OK_AND_ASSIGN(const SharedRefImage image,
                       LoadRefImage(fs, directory.path(), ObjectFormat::kSha1));
  const RefBackend& to = RefBackend::Of(RefFormat::kReftable);

  EXPECT_THAT(image->Read("refs/heads/main"), StatusIs(absl::StatusCode::kDataLoss));
  EXPECT_THAT(ConvertRefs(*image, {}, peel, to, directory), StatusIs(absl::StatusCode::kDataLoss));
  const RefBatch repair = {{"refs/heads/main", {objects[1]}}};
  ASSERT_OK_AND_ASSIGN(const SharedRefImage converted,
                       ConvertRefs(*image, WritesOf(repair), peel, to, directory));
  EXPECT_EQ(RefsOf(*converted, "refs/"),
            (RefMap{{"refs/heads/main", objects[1]}, {"refs/tags/v", objects.back()}}));
}

}  // namespace
}  // namespace repotxn::refs
