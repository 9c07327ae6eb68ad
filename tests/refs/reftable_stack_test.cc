// A stack of reftables: compaction, damage, and tables from other programs.
#include <algorithm>
#include <bit>
#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "refs/ref_backend.h"
#include "refs/ref_error.h"
#include "refs/reftable/stack.h"
#include "refs/reftable/stubs.h"
#include "refs/reftable/table_writer.h"
#include "tests/refs/plain_ref_directory.h"
#include "tests/refs/read_hook_file_system.h"
#include "tests/refs/ref_model.h"
#include "tests/support/memory_file_system.h"
#include "tests/support/status_matchers.h"

namespace repotxn::refs::reftable {
namespace {

using ::repotxn::testing::After;
using ::repotxn::testing::IsOkAndHolds;
using ::repotxn::testing::MemoryFileSystem;
using ::repotxn::testing::PlainRefDirectory;
using ::repotxn::testing::ReadHookFileSystem;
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
using ::testing::HasSubstr;

class ReftableStackTest : public ::testing::Test {
 protected:
  static constexpr ObjectFormat kHash = ObjectFormat::kSha1;

  void SetUp() override {
    ASSERT_OK_AND_ASSIGN(image_, RewriteAs(RefFormat::kReftable, directory_, kHash, model_));
  }

  void Write(const RefBatch& batch) {
    ASSERT_OK_AND_ASSIGN(image_, image_->Write(directory_, WritesOf(batch), false));
    model_ = After(std::move(model_), batch);
  }
  static RefBatch Numbered(int begin, int end, const RefValue& value) {
    RefBatch batch;
    for (int i = begin; i < end; ++i) batch[absl::StrCat("refs/x/", i)].value = value;
    return batch;
  }
  // Returns the refs of the first table, of the first two, and of all three.
  std::vector<RefMap> WriteThreeTables() {
    std::vector<RefMap> models;
    for (const int count : {10, 3, 1}) {
      Write(Numbered(0, count, objects_[models.size()]));
      models.push_back(model_);
    }
    EXPECT_EQ(Tables().size(), 3u);
    return models;
  }

  std::string Read(absl::string_view name) {
    return storage::ReadFile(fs_, directory_.PathOf(name)).value();
  }
  void Put(absl::string_view name, absl::string_view bytes) {
    ASSERT_OK(storage::WriteFile(fs_, directory_.PathOf(name), bytes));
  }
  std::vector<NamedTable> Tables() {
    return Stack::Load(fs_, directory_.path(), kHash).value().tables();
  }
  absl::StatusOr<SharedRefImage> Load() { return LoadRefImage(fs_, directory_.path(), kHash); }

  // The file that Load() reports as damaged.
  std::string DamagedFile() {
    const absl::Status status = Load().status();
    const auto damage = RefFileDamageDetail(status);
    if (!absl::IsDataLoss(status) || !damage) return absl::StrCat("none: ", status.ToString());
    EXPECT_THAT(std::string(status.message()), HasSubstr(damage->file));
    return damage->file;
  }

  // Adds a table as another program would, without a checksum in its name.
  void AppendForeign(uint64_t index, const std::vector<Record>& records) {
    TableWriter writer({kHash, index, index, 64 << 10});
    for (const Record& record : records)
      writer.Add({record.name, index, record.kind, record.value});
    const std::string name = absl::StrCat(index, "-", index, "-0.ref");
    Put(PathOfTable(name), std::move(writer).Finish());
    Put(kListPath, absl::StrCat(Read(kListPath), name, "\n"));
    directory_.RecordChecksum(kListPath, Read(kListPath));
  }

  const std::vector<RefValue> objects_ = RefGenerator::InventedObjects(kHash);
  RefGenerator generator_{5, objects_, false};
  MemoryFileSystem fs_;
  PlainRefDirectory directory_{fs_};
  RefMap model_ = generator_.First();
  SharedRefImage image_;
};

TEST_F(ReftableStackTest, EachBatchAddsOneTableAndSizesStayGeometric) {
  std::vector<NamedTable> before = Tables();
  size_t most = 0;
  for (uint64_t round = 0; round < 120 * RefSeedCount(); ++round) {
    SCOPED_TRACE(round);
    Write(generator_.Batch(model_, round % 50 == 0 ? 100 : 1 + generator_.Below(3)));

    const std::vector<NamedTable> tables = Tables();
    ASSERT_LE(tables.size(), before.size() + 1);
    for (size_t i = 0; i + 1 < tables.size(); ++i) {
      ASSERT_EQ(tables[i].name, before[i].name);
      const Table& older = *tables[i].table;
      const Table& newer = *tables[i + 1].table;
      constexpr size_t kEmptyTableBytes = 92;
      ASSERT_GE(older.bytes().size() - kEmptyTableBytes,
                2 * (newer.bytes().size() - kEmptyTableBytes));
      ASSERT_GE(older.layout().ref_records, 2 * newer.layout().ref_records);
    }
    ASSERT_EQ(tables.back().table->layout().max_update_index, round + 2);
    ASSERT_EQ(image_->written_bytes(), tables.back().table->bytes().size());
    ASSERT_LE(tables.size(), static_cast<size_t>(std::bit_width(image_->bulk_size())));
    ASSERT_EQ(fs_.List(directory_.PathOf(kDirectory)).value().size(), tables.size() + 1);
    most = std::max(most, tables.size());
    before = tables;
  }
  EXPECT_GE(most, 4u);
  EXPECT_EQ(RefsOf(*Load().value()), model_);
}

TEST_F(ReftableStackTest, RecordsAreRewrittenALogarithmicNumberOfTimes) {
  size_t written = 0;
  for (int i = 0; i < 256; ++i) {
    Write(Numbered(i, i + 1, objects_[0]));
    written += image_->written_bytes();
  }
  // Rewriting the whole stack each time would take a million bytes.
  EXPECT_LT(written, size_t{256} * (100 + 8 * 30));
}

TEST_F(ReftableStackTest, DeletionsHideOlderTablesUntilAMergeRemovesBoth) {
  Write(Numbered(0, 128, objects_[0]));
  const std::string base = Tables().front().name;
  Write(Numbered(0, 1, RefValue::Absent()));
  EXPECT_EQ(Tables().front().name, base);

  for (int i = 1; i < 128; ++i) {
    Write(Numbered(i, i + 1, RefValue::Absent()));
    ASSERT_EQ(RefsOf(*image_), model_);
  }
  const std::vector<NamedTable> tables = Tables();
  EXPECT_LT(tables.front().table->layout().ref_records, 64u);
  for (TableCursor cursor(*tables.front().table, ""); !cursor.done(); cursor.Next()) {
    EXPECT_NE(cursor.record().kind, Record::Kind::kDeletion);
  }
}

TEST_F(ReftableStackTest, EmptyBatchesDoNotGrowTheStack) {
  for (int i = 0; i < 8; ++i) Write({});
  EXPECT_LE(Tables().size(), 2u);
  EXPECT_EQ(RefsOf(*Load().value()), model_);
}

TEST_F(ReftableStackTest, EveryTruncationAndEveryFlippedByteOfATableNamesIt) {
  WriteThreeTables();
  for (const NamedTable& each : Tables()) {
    const std::string path = PathOfTable(each.name);
    const std::string& bytes = each.table->bytes();
    for (size_t at = 0; at < bytes.size(); ++at) {
      Put(path, bytes.substr(0, at));
      ASSERT_EQ(DamagedFile(), path) << at;
      std::string flipped = bytes;
      flipped[at] = static_cast<char>(flipped[at] ^ (1 << at % 8));
      Put(path, flipped);
      ASSERT_EQ(DamagedFile(), path) << at;
    }
    ASSERT_OK(fs_.Remove(directory_.PathOf(path)));
    EXPECT_EQ(DamagedFile(), path);
    Put(path, bytes);
  }
  EXPECT_EQ(RefsOf(*Load().value()), model_);
}

TEST_F(ReftableStackTest, EveryFlippedBitOfTheListIsDamage) {
  WriteThreeTables();
  const std::string list = Read(kListPath);
  for (size_t bit = 0; bit < 8 * list.size(); ++bit) {
    std::string flipped = list;
    flipped[bit / 8] = static_cast<char>(flipped[bit / 8] ^ (1 << bit % 8));
    Put(kListPath, flipped);
    // If the line is still a plain name, the error names the table that it asks for.
    const std::string file = DamagedFile();
    ASSERT_TRUE(file == kListPath ||
                (file.starts_with("reftable/") && flipped.find(file.substr(9)) != flipped.npos))
        << file;
  }
}

// The loss of whole lines at the end is the only damage to the list that leaves a valid stack. It
// takes the checksum of the list to notice it.
TEST_F(ReftableStackTest, TruncatedListIsDamageUnlessItEndsAfterALine) {
  const std::vector<RefMap> models = WriteThreeTables();
  const std::string list = Read(kListPath);
  size_t lines = 0;
  for (size_t size = 0; size <= list.size(); ++size) {
    Put(kListPath, list.substr(0, size));
    if (size == 0 || list[size - 1] != '\n') {
      ASSERT_EQ(DamagedFile(), kListPath) << size;
    } else {
      ASSERT_EQ(RefsOf(*Load().value()), models[lines++]);
    }
  }
  EXPECT_EQ(lines, 3u);
}

TEST_F(ReftableStackTest, BatchOverAShortenedListKeepsTheLostTablesAndTheOldChecksum) {
  WriteThreeTables();
  const std::vector<NamedTable> tables = Tables();
  Put(kListPath, absl::StrCat(tables[0].name, "\n"));
  ASSERT_OK_AND_ASSIGN(image_, Load());
  // Even when the checksum of the list is expected to be out of date.
  directory_.set_replayed(RefDirectory::Replayed::kUpdates);

  Write(Numbered(50, 90, objects_[0]));

  EXPECT_THAT(directory_.set_aside(),
              ElementsAre(PathOfTable(tables[1].name), PathOfTable(tables[2].name)));
  EXPECT_THAT(directory_.MatchesChecksum(kListPath, Read(kListPath)), IsOkAndHolds(false));
}

TEST_F(ReftableStackTest, TableWhoseChangesAreReplayedIsALeftover) {
  WriteThreeTables();
  const std::vector<NamedTable> tables = Tables();
  Put(kListPath, absl::StrCat(tables[0].name, "\n", tables[1].name, "\n"));
  ASSERT_OK_AND_ASSIGN(image_, Load());
  directory_.set_replayed(RefDirectory::Replayed::kUpdates);

  Write(Numbered(0, 2, objects_[0]));

  EXPECT_THAT(directory_.set_aside(), ElementsAre());
  EXPECT_THAT(storage::Exists(fs_, directory_.PathOf(PathOfTable(tables[2].name))),
              IsOkAndHolds(false));
  EXPECT_THAT(directory_.MatchesChecksum(kListPath, Read(kListPath)), IsOkAndHolds(true));
}

TEST_F(ReftableStackTest, LinesThatAreLostRepeatedOrSwappedAreDamage) {
  WriteThreeTables();
  const std::vector<NamedTable> tables = Tables();
  for (const std::string order : {"12", "02", "2", "102", "021", "0012", "0122"}) {
    std::string list;
    for (const char digit : order) {
      absl::StrAppend(&list, tables[static_cast<size_t>(digit - '0')].name, "\n");
    }
    Put(kListPath, list);
    EXPECT_EQ(DamagedFile(), kListPath) << order;
  }
  for (const char* list : {"../HEAD\n", "..\n", "a/b\n", "a b\n"}) {
    Put(kListPath, list);
    EXPECT_EQ(DamagedFile(), kListPath) << list;
  }
  ASSERT_OK(fs_.Remove(directory_.PathOf(kListPath)));
  EXPECT_EQ(DamagedFile(), kListPath);
}

TEST_F(ReftableStackTest, EitherStubKeepsTheFormat) {
  Put("HEAD", "");
  EXPECT_EQ(RefsOf(*Load().value()), model_);
  Put("HEAD", kHeadStub);
  ASSERT_OK(fs_.Remove(directory_.PathOf(kBranchesStubPath)));
  EXPECT_EQ(RefsOf(*Load().value()), model_);
}

TEST_F(ReftableStackTest, NextBatchRemovesUnlistedTablesAndNoOtherFile) {
  Put("reftable/left.ref", "x");
  Put("reftable/notes", "x");

  Write(Numbered(0, 1, objects_[0]));

  EXPECT_THAT(storage::Exists(fs_, directory_.PathOf("reftable/left.ref")), IsOkAndHolds(false));
  EXPECT_EQ(Read("reftable/notes"), "x");
}

TEST_F(ReftableStackTest, LoadStartsAgainWhenACompactionRemovesATable) {
  WriteThreeTables();
  ReadHookFileSystem hooked(fs_);
  int compactions = 3;
  hooked.SetHook([&](absl::string_view op, const storage::StorePath& path) {
    if (op != "open" || !std::string(path.text()).ends_with(".ref") || compactions-- <= 0) return;
    Write(Numbered(0, 20, objects_[generator_.Below(8)]));
  });

  ASSERT_OK_AND_ASSIGN(const SharedRefImage loaded, LoadRefImage(hooked, directory_.path(), kHash));
  EXPECT_EQ(RefsOf(*loaded), model_);
  compactions = 1000;
  EXPECT_THAT(LoadRefImage(hooked, directory_.path(), kHash),
              StatusIs(absl::StatusCode::kUnavailable));
}

TEST_F(ReftableStackTest, RecordsThatAreNoValidRefsAreFaultsAndAreNeverListed) {
  const std::string id(20, 'i');
  const std::string zero(20, '\0');
  const std::string zero_peeled = id + zero;
  const std::string too_long = absl::StrCat("refs/x/", std::string(5000, 'l'));
  AppendForeign(7, {{"ORIG_HEAD", 0, Record::Kind::kObject, id},
                    {"refs/x/a\nb", 0, Record::Kind::kObject, id},
                    {"refs/x/link", 0, Record::Kind::kSymbolic, "../x"},
                    {too_long, 0, Record::Kind::kObject, id},
                    {"refs/x/peeled", 0, Record::Kind::kPeeled, zero_peeled},
                    {"refs/x/zero", 0, Record::Kind::kObject, zero}});
  ASSERT_OK_AND_ASSIGN(image_, Load());

  EXPECT_THAT(image_->Read("ORIG_HEAD"), StatusIs(absl::StatusCode::kInvalidArgument));
  ASSERT_EQ(image_->faults().size(), 6u);
  RefBatch deletions;
  for (const auto& [name, fault] : image_->faults()) {
    EXPECT_EQ(absl::IsDataLoss(fault), name != "ORIG_HEAD") << name;
    EXPECT_TRUE(image_->Find(name).is_absent()) << name;
    if (name != too_long && name != "ORIG_HEAD") deletions[name] = {};
  }
  EXPECT_EQ(RefsOf(*image_), model_);
  std::vector<std::string> listed;
  image_->WalkBulkAsText("", [&](const RefImage::Text& text) {
    listed.emplace_back(text.name);
    return true;
  });
  EXPECT_THAT(listed, ElementsAre("refs/heads/main"));
  const auto peel = [this](const ObjectId& oid) { return generator_.Peel(oid); };
  EXPECT_THAT(ConvertRefs(*image_, {}, peel, RefBackend::Of(RefFormat::kFiles), directory_),
              StatusIs(absl::StatusCode::kDataLoss));

  // A merge keeps the records that no batch has replaced.
  Write(deletions);
  EXPECT_EQ(Tables().size(), 1u);
  EXPECT_EQ(image_->faults().size(), 2u);
  EXPECT_EQ(Load().value()->faults(), image_->faults());
}

TEST_F(ReftableStackTest, MergeClosesAGapInTheUpdateIndexes) {
  Write(Numbered(0, 20, objects_[0]));
  AppendForeign(1000, {{"refs/x/0", 0, Record::Kind::kDeletion, ""}});
  model_.erase("refs/x/0");
  ASSERT_OK_AND_ASSIGN(image_, Load());

  Write(Numbered(1, 2, objects_[1]));

  EXPECT_EQ(Tables().size(), 2u);
  EXPECT_EQ(RefsOf(*Load().value()), model_);
}

TEST_F(ReftableStackTest, NoBatchWritesAnUpdateIndexThatCannotBeLoaded) {
  AppendForeign(uint64_t{1} << 62, {});
  ASSERT_OK_AND_ASSIGN(image_, Load());

  EXPECT_THAT(image_->Write(directory_, WritesOf(Numbered(0, 1, objects_[0])), false),
              StatusIs(absl::StatusCode::kDataLoss));
  EXPECT_EQ(RefsOf(*Load().value()), model_);
  AppendForeign(UINT64_MAX, {});
  EXPECT_THAT(Load(), StatusIs(absl::StatusCode::kDataLoss));
}

}  // namespace
}  // namespace repotxn::refs::reftable
