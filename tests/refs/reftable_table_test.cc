// One reftable file: the writer against the reader, and the reader against the specification.
#include <algorithm>
#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "refs/reftable/table.h"
#include "refs/reftable/table_writer.h"
#include "tests/refs/table_builder.h"
#include "tests/support/status_matchers.h"

namespace repotxn::refs::reftable {
namespace {

using ::repotxn::testing::StatusIs;
using ::repotxn::testing::TableBuilder;
using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;

std::vector<std::string> NamesInTable(const Table& table) {
  std::vector<std::string> names;
  for (TableCursor cursor(table, ""); !cursor.done(); cursor.Next()) {
    names.emplace_back(cursor.name());
  }
  return names;
}

// Why a SHA-1 table is refused.
std::string RefusalOfTable(std::string bytes) {
  const auto table = Table::Parse(std::move(bytes), ObjectFormat::kSha1);
  EXPECT_THAT(table, StatusIs(absl::StatusCode::kDataLoss));
  return std::string(table.status().message());
}

// Each of the four kinds of record in turn, in blocks so small that the index has several levels.
std::string TableOfAllKinds(ObjectFormat format, const std::vector<std::string>& names) {
  TableWriter writer({format, 5, 500, 256});
  for (size_t i = 0; i < names.size(); ++i) {
    const size_t size = i % 4 == 3 ? 9 : i % 4 * ObjectIdBytes(format);
    writer.Add({names[i], 5 + i % 496, static_cast<Record::Kind>(i % 4),
                std::string(size, static_cast<char>('a' + i % 26))});
  }
  return std::move(writer).Finish();
}

std::vector<std::string> AscendingNames(size_t count) {
  std::vector<std::string> names;
  names.reserve(count);
  for (size_t i = 0; i < count; ++i) {
    names.push_back(absl::StrCat("refs/", 1000 + 2 * i, std::string(i * 7 % 50, 'x')));
  }
  return names;
}

TEST(ReftableEncodingTest, VarintsAreThoseOfTheSpecification) {
  const std::pair<uint64_t, std::string> cases[] = {
      {0, {'\0'}},
      {127, "\x7f"},
      {128, {'\x80', '\0'}},
      {16511, "\xff\x7f"},
      {16512, {'\x80', '\x80', '\0'}},
      {UINT64_MAX, "\x80\xfe\xfe\xfe\xfe\xfe\xfe\xfe\xfe\x7f"}};
  for (const auto& [value, bytes] : cases) {
    std::string written;
    AppendVarint(value, &written);
    EXPECT_EQ(written, bytes);
    Input input(bytes);
    EXPECT_EQ(input.Varint(), value);
    EXPECT_TRUE(input.ok() && input.empty());
  }
  for (const char* bad : {"", "\x80", "\x80\xfe\xfe\xfe\xfe\xfe\xfe\xfe\xff\x01"}) {
    Input input(bad);
    input.Varint();
    EXPECT_FALSE(input.ok());
  }
}

TEST(ReftableTableTest, CursorFindsEveryRecordAndEveryGap) {
  for (const ObjectFormat format : {ObjectFormat::kSha1, ObjectFormat::kSha256}) {
    for (const size_t count : {0u, 1u, 3u, 4u, 9u, 12u, 17u, 200u}) {
      const std::vector<std::string> names = AscendingNames(count);
      ASSERT_OK_AND_ASSIGN(const Table table, Table::Parse(TableOfAllKinds(format, names), format));

      EXPECT_EQ(NamesInTable(table), names);
      EXPECT_EQ(table.layout().ref_records, count);
      EXPECT_TRUE(TableCursor(table, "s").done());
      for (size_t i = 0; i < count; ++i) {
        for (const std::string& from : {names[i], absl::StrCat("refs/", 999 + 2 * i)}) {
          if (i == 0 && from != names[i]) continue;
          const TableCursor cursor(table, from);
          ASSERT_FALSE(cursor.done());
          const Record record = cursor.record();
          ASSERT_EQ(record.name, names[i]);
          ASSERT_EQ(record.update_index, 5 + i);
          ASSERT_EQ(static_cast<size_t>(record.kind), i % 4);
          ASSERT_EQ(record.value, std::string(i % 4 == 3 ? 9 : i % 4 * ObjectIdBytes(format),
                                              static_cast<char>('a' + i % 26)));
        }
      }
    }
  }
}

TEST(ReftableTableTest, WriterMakesTheBytesOfTheSpecification) {
  TableWriter writer({});
  writer.Add({"refs/a", 1, Record::Kind::kObject, std::string(20, '\x11')});
  TableBuilder builder(4096);
  builder.Add('r', {TableBuilder::Ref("refs/a")});

  EXPECT_EQ(std::move(writer).Finish(), builder.Finish({}));
  EXPECT_EQ(TableWriter({}).Finish(), TableBuilder(4096).Finish({}));
}

TEST(ReftableTableTest, ReadsUnalignedBlocksInBothVersions) {
  for (const char version : {'\1', '\2'}) {
    for (const uint64_t block_bytes : {0u, 4096u}) {
      TableBuilder builder(block_bytes, 1, version);
      const uint64_t first = builder.Add('r', {TableBuilder::Ref("a"), TableBuilder::Ref("b")});
      const uint64_t second = builder.Add('r', {TableBuilder::Ref("c")});
      const uint64_t index =
          builder.Add('i', {TableBuilder::Index("b", first), TableBuilder::Index("c", second)});
      const std::string bytes = builder.Finish({.ref_index = index});

      ASSERT_OK_AND_ASSIGN(const Table table, Table::Parse(bytes, ObjectFormat::kSha1));
      EXPECT_THAT(NamesInTable(table), ElementsAre("a", "b", "c"));
      EXPECT_THAT(Table::Parse(bytes, ObjectFormat::kSha256).status().ToString(),
                  HasSubstr("expected sha256"));
    }
  }
}

TEST(ReftableTableTest, ReadsALogOnlyTableWithOrWithoutTheHeaderInItsBlock) {
  for (const bool is_separate : {false, true}) {
    TableBuilder builder;
    if (is_separate) builder.SeparateHeader();
    const uint64_t logs = builder.Add('g', {TableBuilder::Log("a", 1, std::string(20, 'i'), "m")});

    ASSERT_OK_AND_ASSIGN(const Table table,
                         Table::Parse(builder.Finish({.logs = logs}), ObjectFormat::kSha1));
    EXPECT_EQ(table.layout().log_records, 1u);
    EXPECT_THAT(NamesInTable(table), IsEmpty());
  }
}

TEST(ReftableTableTest, RefusesMalformedBlocks) {
  const auto refusal = [](const std::vector<std::string>& records, uint64_t block_bytes = 0) {
    TableBuilder builder(block_bytes);
    builder.Add('r', records);
    return RefusalOfTable(builder.Finish({}));
  };
  const std::string a = TableBuilder::Ref("a");
  const std::string b = TableBuilder::Ref("b");

  EXPECT_THAT(refusal({}), HasSubstr("number of restart points"));
  EXPECT_THAT(refusal({b, a}), HasSubstr("ascending"));
  EXPECT_THAT(refusal({a, a}), HasSubstr("ascending"));
  EXPECT_THAT(refusal({TableBuilder::Ref("")}), HasSubstr("ascending"));
  EXPECT_THAT(refusal({a, absl::StrCat("\1", b.substr(1))}), HasSubstr("malformed key"));
  EXPECT_THAT(refusal({a.substr(0, 9), a.substr(9)}), HasSubstr("not at a record"));
  EXPECT_THAT(refusal({a, ""}), HasSubstr("not at a record"));
  EXPECT_THAT(refusal({a.substr(0, 9)}), HasSubstr("malformed record"));
  EXPECT_THAT(refusal({TableBuilder::Entry("a", 4, std::string(81, '\0'))}),
              HasSubstr("malformed record"));
  // An update index above the header's range.
  EXPECT_THAT(refusal({TableBuilder::Entry("a", 0, "\1")}), HasSubstr("malformed record"));
  EXPECT_THAT(refusal({a, b}, 64), HasSubstr("longer than the block size"));
}

// Git searches the index, so it would miss refs that we list.
TEST(ReftableTableTest, RefusesAnIndexThatDoesNotLeadToEveryBlock) {
  TableBuilder builder;
  const std::string a = TableBuilder::Index("a", builder.Add('r', {TableBuilder::Ref("a")}));
  const uint64_t second = builder.Add('r', {TableBuilder::Ref("b")});
  const std::string b = TableBuilder::Index("b", second);
  const auto refusal = [&builder](const std::vector<std::string>& records) {
    TableBuilder copy = builder;
    const uint64_t index = copy.Add('i', records);
    return RefusalOfTable(copy.Finish({.ref_index = index}));
  };

  EXPECT_THAT(refusal({a}), HasSubstr("incomplete"));
  EXPECT_THAT(refusal({b}), HasSubstr("malformed record"));
  EXPECT_THAT(refusal({a, TableBuilder::Index("c", second)}), HasSubstr("malformed record"));
  EXPECT_THAT(refusal({a, TableBuilder::Index("b", 0)}), HasSubstr("malformed record"));
  EXPECT_THAT(RefusalOfTable(builder.Finish({.ref_index = second})), HasSubstr("another position"));

  // The second level lists only half of the first.
  const uint64_t low = builder.Add('i', {a});
  const uint64_t high = builder.Add('i', {b});
  builder.Add('i', {TableBuilder::Index("a", low)});
  EXPECT_THAT(RefusalOfTable(builder.Finish({.ref_index = high})), HasSubstr("incomplete"));
}

// The format has no checksum for ref blocks, so a change to a name or an id can pass here.
TEST(ReftableTableTest, FlippedBitIsRefusedUnlessItLeavesAValidRefBlock) {
  const std::string bytes = TableOfAllKinds(ObjectFormat::kSha1, AscendingNames(20));
  const size_t index = LoadBigEndian(absl::string_view(bytes).substr(bytes.size() - 44, 8));
  ASSERT_GT(index, 0u);
  for (size_t at = 0; at < bytes.size(); ++at) {
    ASSERT_TRUE(absl::IsDataLoss(Table::Parse(bytes.substr(0, at), ObjectFormat::kSha1).status()));
    std::string flipped = bytes;
    flipped[at] = static_cast<char>(flipped[at] ^ (1 << at % 8));
    const auto table = Table::Parse(flipped, ObjectFormat::kSha1);
    if (absl::IsDataLoss(table.status())) continue;
    ASSERT_OK(table);
    ASSERT_TRUE(at >= 28 && at < index) << at;
    const std::vector<std::string> names = NamesInTable(*table);
    ASSERT_EQ(names.size(), 20u) << at;
    ASSERT_TRUE(std::is_sorted(names.begin(), names.end())) << at;
  }
}

}  // namespace
}  // namespace repotxn::refs::reftable
