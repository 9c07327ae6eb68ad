#include "services/scan/stored_damage.h"

#include <string>
#include <vector>

#include "gtest/gtest.h"
#include "services/scan/copy_stream.h"
#include "txn/format/damage.h"

namespace repotxn::txn {
namespace {

TEST(StoredDamageTest, GivesStoredWordsTheirKindAndWritesThemBack) {
  const FileDamage rows[] = {
      {"HEAD", "file is missing", DamageKind::kMissing},
      {"hooks/a b", "differs from what was committed", DamageKind::kChanged},
      {"hooks/update", "is no longer executable", DamageKind::kNotExecutable},
      {"refs", "are 1, but 2 were committed", DamageKind::kWrongRefs},
      {"config", "file declares the ref format files", DamageKind::kBadRefStorage},
      {"refs/heads/a", "refers to the missing object 01", DamageKind::kMissingObject},
      {"reftable/1.ref", "refs/heads/a refers to the missing object 01",
       DamageKind::kMissingObject},
      {"chain", "refers to the missing layer 01", DamageKind::kMissingLayer},
      {"alternates", "does not list the pools that the catalogue records",
       DamageKind::kWrongAlternates},
      {"objects", "missing blob 01", DamageKind::kFailsFsck},
      {"config", "differs from node b", DamageKind::kDiffersFromPeer},
      {"pack-1.pack", "its copy in the bucket is missing (x)", DamageKind::kCopyLost},
      {"pack-1.pack", "its copy in the bucket is unreadable: 403", DamageKind::kCopyUnreadable},
      {"HEAD", "I/O error", DamageKind::kOther},
  };
  for (const FileDamage& row : rows) {
    SCOPED_TRACE(row.problem);
    std::string bytes;
    AppendCopiedRow(row.file, row.problem, &bytes);
    const std::vector<FileDamage> parsed = ParseStoredDamage(bytes).value();
    ASSERT_EQ(parsed, std::vector{row});
    EXPECT_EQ(parsed[0].kind, row.kind);
    EXPECT_EQ(EncodeStoredDamage(parsed), bytes);
    bytes.pop_back();
    EXPECT_FALSE(ParseStoredDamage(bytes).ok());
  }
}

TEST(StoredDamageTest, ReadsThePeersOfOtherReleases) {
  std::string bytes;
  for (const char* key : {"read", "unknown", "finding", "metadata"})
    AppendCopiedRow(key, "x", &bytes);
  const PeerDamage expected = {{"x"}, true, true};
  EXPECT_EQ(ParsePeerDamage(bytes).value(), expected);
  EXPECT_EQ(ParsePeerDamage(EncodePeerDamage(expected)).value(), expected);
}

TEST(DamageSentenceTest, DependsOnTheKindAndNotOnTheWords) {
  EXPECT_EQ(DamageSentence(MakeDamage(DamageKind::kMissing, "HEAD")), "HEAD is missing");
  EXPECT_EQ(DamageSentence({"HEAD", "is a directory"}), "HEAD: is a directory");
  EXPECT_EQ(DamageSentence(MissingObjectDamage("reftable/1.ref", "HEAD", "01")),
            "reftable/1.ref: HEAD refers to the missing object 01");
}

}  // namespace
}  // namespace repotxn::txn
