// Names that are taken out of a packing at commit leave exactly their refs alone.
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "refs/ref_backend.h"
#include "refs/ref_image.h"
#include "refs/ref_operations.h"
#include "tests/refs/plain_ref_directory.h"
#include "tests/refs/ref_test_util.h"
#include "tests/support/memory_file_system.h"
#include "tests/support/status_matchers.h"
#include "txn/format/entry_effects.h"
#include "wal/format/manifest_codec.h"

namespace repotxn::testing {
namespace {

class RefDroppingTest : public ::testing::Test {
 protected:
  using Dropped = std::vector<wal::DroppedRef>;

  static wal::Manifest ManifestOf(std::vector<wal::RefChange> changes,
                                  std::vector<wal::RefsPacked> packed) {
    wal::Manifest manifest;
    manifest.operations = refs::DeriveRefOperations(changes, packed);
    manifest.note.ref_changes = std::move(changes);
    manifest.note.refs_packed = std::move(packed);
    return manifest;
  }
  static txn::EntryEffects EffectsOf(const wal::Manifest& manifest, const Dropped& dropped) {
    txn::EntryEffects effects = txn::MakeEffects(manifest, nullptr).value();
    txn::DropPackedRefs(dropped, &effects);
    return effects;
  }
  // Returns a line for each ref that the entry writes, with its value and its placement.
  static std::vector<std::string> Written(const wal::Manifest& manifest,
                                          const Dropped& dropped = {}) {
    std::vector<std::string> lines;
    const txn::EntryEffects effects = EffectsOf(manifest, dropped);
    for (const txn::RepositoryEffects& repository : effects.repositories) {
      EXPECT_TRUE(repository.files.empty());
      for (const auto& [name, state] : repository.refs) {
        lines.push_back(absl::StrCat(repository.id.ToHex(), " ", name, " ", state.value.ToString(),
                                     state.is_packed ? " packed" : ""));
      }
    }
    return lines;
  }
  wal::RefChange Change(const std::string& name, const refs::RefValue& to) const {
    return {id_, name, ValueOf(1).ToLogged(), to.ToLogged()};
  }

  const RepositoryId id_ = RepositoryIdOf(1);
  const RepositoryId other_ = RepositoryIdOf(2);
  const wal::PackedRef a_{"refs/heads/a", OidBytes(1), ""};
  const wal::PackedRef b_{"refs/heads/b", OidBytes(1), ""};
  const wal::PackedRef c_{"refs/heads/c", OidBytes(1), ""};
  const std::vector<wal::RefsPacked> packing_ = {{id_, {a_, b_, c_}}, {other_, {a_}}};
};

// The name is dropped only in its own repository (C022).
TEST_F(RefDroppingTest, DroppedNameIsNotWritten) {
  const wal::RefChange deletion = Change("refs/heads/d", refs::RefValue::Absent());

  EXPECT_EQ(Written(ManifestOf({deletion}, packing_), {{id_, a_.name}}),
            Written(ManifestOf({deletion}, {{id_, {b_, c_}}, {other_, {a_}}})));
}

TEST_F(RefDroppingTest, DroppingAllLeavesNothing) {
  const Dropped all = {{id_, a_.name}, {id_, b_.name}, {id_, c_.name}, {other_, a_.name}};

  EXPECT_THAT(Written(ManifestOf({}, packing_), all), ::testing::IsEmpty());
}

TEST_F(RefDroppingTest, DroppingNothingChangesNothing) {
  EXPECT_THAT(Written(ManifestOf({}, packing_), {}), ::testing::SizeIs(4));
}

TEST_F(RefDroppingTest, NameThatIsNotPackedChangesNothing) {
  const wal::Manifest manifest = ManifestOf({Change("refs/heads/z", ValueOf(2))}, packing_);
  const Dropped wrong = {{other_, b_.name}, {id_, "refs/heads/z"}, {RepositoryIdOf(9), a_.name}};

  EXPECT_EQ(Written(manifest, wrong), Written(manifest));
}

TEST_F(RefDroppingTest, DroppedRefsLeaveTheDecodedPacking) {
  ASSERT_OK_AND_ASSIGN(
      const wal::Manifest decoded,
      wal::DecodeManifest(wal::EncodeCompactManifest(ManifestOf({}, {{id_, {a_, b_}}}))));

  EXPECT_EQ(Written(decoded, {{id_, a_.name}}), Written(ManifestOf({}, {{id_, {b_}}})));
}

// A packing has read three refs at 1. Before it commits, a is deleted and b moves to 9 (C022).
TEST_F(RefDroppingTest, PackingRevivesNoDeletedRefAndUndoesNoUpdate) {
  MemoryFileSystem fs;
  const auto repository = storage::StorePath::Literal("r.git");
  PutBytes(fs, "r.git/HEAD", "ref: refs/heads/c\n");
  PutBytes(fs, "r.git/refs/heads/b", HexOfNumber(9) + "\n");
  PutBytes(fs, "r.git/refs/heads/c", HexOfNumber(1) + "\n");
  const txn::EntryEffects effects =
      EffectsOf(ManifestOf({}, {{id_, {a_, b_, c_}}}), {{id_, a_.name}, {id_, b_.name}});
  std::vector<refs::RefWrite> writes;
  for (const auto& [name, state] : effects.repositories.at(0).refs)
    writes.push_back({&name, &state});

  for (int replay = 0; replay < 2; ++replay) {
    ASSERT_OK_AND_ASSIGN(const auto image, refs::LoadRefImage(fs, repository, ObjectFormat::kSha1));
    PlainRefDirectory directory(fs);
    ASSERT_OK(image->Write(directory, writes, /*is_retry=*/replay > 0));

    ASSERT_OK_AND_ASSIGN(const std::string bytes,
                         storage::ReadFile(fs, repository / "packed-refs"));
    ASSERT_OK_AND_ASSIGN(const auto packed, refs::PackedRefs::Parse(bytes, ObjectFormat::kSha1));
    EXPECT_EQ(packed.size(), 1u);
    EXPECT_TRUE(packed.Find(c_.name).has_value());
    EXPECT_THAT(storage::ReadFile(fs, repository / b_.name), IsOkAndHolds(HexOfNumber(9) + "\n"));
    EXPECT_THAT(storage::Exists(fs, repository / a_.name), IsOkAndHolds(false));
  }
}

}  // namespace
}  // namespace repotxn::testing
