#include "services/scan/stored_damage.h"

#include <utility>

#include "absl/strings/strip.h"
#include "services/scan/copy_stream.h"
#include "services/scan/git_check.h"
#include "storage/status_macros.h"
#include "txn/format/damage.h"

namespace repotxn::txn {
namespace {

constexpr absl::string_view kPeerFindingKey = "finding";
constexpr absl::string_view kPeerMetadataKey = "metadata";
constexpr absl::string_view kPeerFullyReadKey = "read";

constexpr absl::string_view kStoredMissingObject = "refers to the missing object ";
// Never reword these. The first that matches counts.
constexpr std::pair<DamageKind, absl::string_view> kStoredOpenings[] = {
    {DamageKind::kMissing, "file is missing"},
    {DamageKind::kBadRefStorage, "file "},
    {DamageKind::kChanged, "differs from what was committed"},
    {DamageKind::kNotExecutable, "is no longer executable"},
    {DamageKind::kMissingObject, kStoredMissingObject},
    {DamageKind::kMissingLayer, "refers to the missing layer "},
    {DamageKind::kWrongAlternates, "does not list the pools that the catalogue records"},
    {DamageKind::kDiffersFromPeer, "differs from node "},
    {DamageKind::kCopyUnreadable, "its copy in the bucket is unreadable: "},
    {DamageKind::kCopyLost, "its copy in the bucket "},
};

std::string StoredProblem(const FileDamage& damage) {
  const std::string words = MakeDamage(damage.kind, "").problem;
  std::string problem = damage.problem;
  const size_t at = problem.find(words);
  for (const auto& [kind, opening] : kStoredOpenings) {
    if (kind == damage.kind && at != std::string::npos)
      problem.replace(at, words.size(), std::string(opening));
  }
  return problem;
}

FileDamage ParseStoredFinding(absl::string_view file, absl::string_view problem) {
  if (file == kObjectsItem) return MakeDamage(DamageKind::kFailsFsck, file, problem);
  for (const auto& [kind, opening] : kStoredOpenings) {
    if (absl::ConsumePrefix(&problem, opening)) return MakeDamage(kind, file, problem);
  }
  // The finding of a table begins with the name of a ref, which has no blank.
  const absl::string_view word = problem.substr(0, problem.find(' '));
  absl::string_view rest = absl::ClippedSubstr(problem, word.size() + 1);
  if (!word.empty() && absl::ConsumePrefix(&rest, kStoredMissingObject))
    return MissingObjectDamage(file, word, rest);
  const bool has_wrong_refs = file == kRefsItem && (word == "are" || word == "have");
  return MakeDamage(has_wrong_refs ? DamageKind::kWrongRefs : DamageKind::kOther, file, problem);
}

}  // namespace

std::string EncodeStoredDamage(const std::vector<FileDamage>& damage) {
  std::string bytes;
  for (const FileDamage& one : damage) AppendCopiedRow(one.file, StoredProblem(one), &bytes);
  return bytes;
}

absl::StatusOr<std::vector<FileDamage>> ParseStoredDamage(absl::string_view bytes) {
  std::vector<FileDamage> damage;
  auto reader = CopyStreamReader::OfRows([&](absl::string_view file, absl::string_view problem) {
    damage.push_back(ParseStoredFinding(file, problem));
    return absl::OkStatus();
  });
  REPOTXN_RETURN_IF_ERROR(reader.Feed(bytes));
  REPOTXN_RETURN_IF_ERROR(reader.Finish());
  return damage;
}

std::string EncodePeerDamage(const PeerDamage& damage) {
  std::string bytes;
  if (damage.was_fully_read) AppendCopiedRow(kPeerFullyReadKey, "", &bytes);
  if (damage.is_metadata_damaged) AppendCopiedRow(kPeerMetadataKey, "", &bytes);
  for (const std::string& line : damage.lines) AppendCopiedRow(kPeerFindingKey, line, &bytes);
  return bytes;
}

absl::StatusOr<PeerDamage> ParsePeerDamage(absl::string_view bytes) {
  PeerDamage damage;
  auto reader = CopyStreamReader::OfRows([&](absl::string_view key, absl::string_view value) {
    if (key == kPeerFindingKey) damage.lines.emplace_back(value);
    if (key == kPeerMetadataKey) damage.is_metadata_damaged = true;
    if (key == kPeerFullyReadKey) damage.was_fully_read = true;
    return absl::OkStatus();
  });
  REPOTXN_RETURN_IF_ERROR(reader.Feed(bytes));
  REPOTXN_RETURN_IF_ERROR(reader.Finish());
  return damage;
}

}  // namespace repotxn::txn
