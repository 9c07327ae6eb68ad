// The compact encoding of manifests. The tests are here because they derive ref operations as a
// transaction does.
#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "refs/ref_operations.h"
#include "tests/refs/ref_test_util.h"
#include "tests/support/status_matchers.h"
#include "wal/format/entry_codec.h"
#include "wal/format/manifest_codec.h"

namespace repotxn::refs {
namespace {

using ::repotxn::testing::IsOkAndHolds;
using ::repotxn::testing::RepositoryIdOf;
using ::repotxn::testing::StatusIs;
using ::testing::HasSubstr;

class CompactManifestTest : public ::testing::Test {
 protected:
  using Kind = wal::LoggedRefValue::Kind;

  static wal::RefChange Moved(const std::string& name, uint8_t repository = 1,
                              size_t id_bytes = 20) {
    return {RepositoryIdOf(repository),
            name,
            {Kind::kObject, std::string(id_bytes, '\x01'), ""},
            {Kind::kObject, std::string(id_bytes, '\xfe'), ""}};
  }
  static std::vector<wal::RefChange> ManyMoved(size_t count) {
    std::vector<wal::RefChange> changes;
    changes.reserve(count);
    for (size_t n = 0; n < count; ++n) changes.push_back(Moved(absl::StrCat("refs/tags/", n)));
    return changes;
  }
  static wal::Manifest With(std::vector<wal::RefChange> changes,
                            std::vector<wal::RefsPacked> packed = {}) {
    wal::Manifest manifest;
    manifest.operations = DeriveRefOperations(changes, packed);
    manifest.note.ref_changes = std::move(changes);
    manifest.note.refs_packed = std::move(packed);
    return manifest;
  }
  // Checks that the manifest survives, and returns the level of its compact encoding.
  static wal::FormatLevel RoundTrip(const wal::Manifest& manifest) {
    wal::FormatLevel level = 0;
    EXPECT_THAT(wal::DecodeManifestAndLevel(wal::EncodeCompactManifest(manifest), &level),
                IsOkAndHolds(manifest));
    return level;
  }
  static void ExpectEachNameOnce(const wal::Manifest& manifest) {
    EXPECT_EQ(RoundTrip(manifest), wal::kCompactFormatLevel);
    std::string bytes = wal::EncodeCompactManifest(manifest);
    size_t names = manifest.note.ref_changes.size();
    for (const wal::RefsPacked& packing : manifest.note.refs_packed) names += packing.refs.size();
    EXPECT_EQ(static_cast<size_t>(absl::StrReplaceAll({{"refs/", ""}}, &bytes)), names);
  }

  // Field 5 (operations) with an empty field 11 (ref_operations).
  const std::string omission_{"\x2a\x02\x5a\x00", 4};
};

TEST_F(CompactManifestTest, NamesEachKindOfChangeOnce) {
  wal::RefChange deleted = Moved("refs/heads/gone"), head = Moved("HEAD"), tag = Moved("refs/t");
  deleted.new_value = {};
  head.new_value = {Kind::kSymbolic, "refs/heads/main", ""};
  tag.new_value.peeled = std::string(20, '\x02');
  const wal::RefsPacked packing{RepositoryIdOf(1), {{"refs/p", std::string(20, '\x03'), ""}}};
  for (const wal::RefChange& change : {Moved("refs/a"), Moved("refs/a", 1, 32), deleted, head, tag})
    ExpectEachNameOnce(With({change}));
  ExpectEachNameOnce(With({}, {packing}));
  ExpectEachNameOnce(With({Moved("refs/z", 2, 32), tag, head, deleted}, {packing}));
}

TEST_F(CompactManifestTest, KeepsThePlacementOnBothSidesOfThePackedThreshold) {
  const size_t threshold = RefOperationOptions().packed_threshold;
  for (const size_t count : {threshold, threshold + 1}) {
    const wal::Manifest manifest = With(ManyMoved(count));
    ASSERT_EQ(std::holds_alternative<wal::EditPackedRefs>(manifest.operations[0]),
              count > threshold);
    ExpectEachNameOnce(manifest);
  }
}

TEST_F(CompactManifestTest, KeepsTheOrderOfOperations) {
  wal::Manifest manifest = With({Moved("refs/a", 1), Moved("refs/b", 2)});
  const wal::Operation file = wal::PutFile{RepositoryIdOf(1), "description", 0644, {"x", {}}};
  manifest.operations = {file, manifest.operations[1], file, manifest.operations[0], file};
  ExpectEachNameOnce(manifest);
}

TEST_F(CompactManifestTest, SpellsOutWhatTheNoteDoesNotGive) {
  const wal::Manifest plain = With({Moved("refs/a"), Moved("refs/b")});
  std::vector<wal::Manifest> odd(6, plain);
  std::get<wal::PutFile>(odd[0].operations[1]).mode = 0600;
  std::get<wal::PutFile>(odd[1].operations[1]).content.inline_bytes[0] = '0';
  std::swap(odd[2].operations[0], odd[2].operations[1]);
  odd[3].operations.insert(odd[3].operations.begin() + 1, wal::EnsureGroup{"between"});
  odd[4].operations.pop_back();
  odd[5].note = {};
  for (const wal::Manifest& manifest : odd) {
    EXPECT_EQ(RoundTrip(manifest), wal::kBaseFormatLevel);
    EXPECT_EQ(wal::EncodeCompactManifest(manifest), wal::EncodeManifest(manifest));
  }
}

TEST_F(CompactManifestTest, AcceptsOnlyItsOwnEncoding) {
  wal::RefChange deleted = Moved("refs/a");
  deleted.new_value = {};
  const std::string bytes = wal::EncodeCompactManifest(With({deleted}));
  ASSERT_THAT(bytes, HasSubstr(omission_));
  const std::string unknown_repository = "\x2a\x04\x5a\x02\x08\x01";
  const std::string needless_flag = "\x2a\x04\x5a\x02\x10\x01";
  for (const std::string& other : {omission_ + omission_, unknown_repository, needless_flag}) {
    EXPECT_THAT(wal::DecodeManifest(absl::StrReplaceAll(bytes, {{omission_, other}})),
                StatusIs(absl::StatusCode::kDataLoss));
  }
  std::string lower = bytes;
  lower[1] = wal::kCompactFormatLevel - 1;  // The value of the first field.
  EXPECT_THAT(wal::DecodeManifest(lower), StatusIs(absl::StatusCode::kDataLoss));
}

TEST_F(CompactManifestTest, IsInlineExactlyIfTheFullEncodingIs) {
  wal::Manifest manifest = With(ManyMoved(1'000));
  manifest.request_id.assign(20'000, 'r');
  const int64_t spare = wal::kManifestInlineBytesMax - wal::EncodedManifestBytes(manifest);
  ASSERT_GT(spare, 0);
  manifest.request_id.append(static_cast<size_t>(spare), 'r');
  ASSERT_OK_AND_ASSIGN(const wal::PreparedEntry entry, wal::PrepareCompactEntry(manifest));
  EXPECT_EQ(entry.body, wal::EncodeCompactManifest(manifest));
  manifest.request_id += 'r';
  EXPECT_THAT(wal::PrepareCompactEntry(manifest), StatusIs(absl::StatusCode::kResourceExhausted));
}

}  // namespace
}  // namespace repotxn::refs
