#include "txn/format/damage.h"

#include <set>

#include "absl/strings/str_cat.h"
#include "objects/format/git_path.h"

namespace repotxn::txn {
namespace {

constexpr absl::string_view kDamageSubject = "file ";

struct DamageWording {
  enum Form : uint8_t {
    kFree,       // It cannot continue a sentence.
    kPredicate,  // It continues a sentence that begins with the name of the file.
    kSentence,   // The same, and the problem has kDamageSubject in place of the name.
  };
  Form form = kFree;
  const char* words = "";
};

DamageWording WordingOf(DamageKind kind) {
  switch (kind) {
    case DamageKind::kMissing:
      return {DamageWording::kSentence, "is missing"};
    case DamageKind::kChanged:
      return {DamageWording::kPredicate, "differs from what was committed"};
    case DamageKind::kNotExecutable:
      return {DamageWording::kPredicate, "is no longer executable"};
    case DamageKind::kWrongRefs:
      return {DamageWording::kPredicate};
    case DamageKind::kBadRefStorage:
      return {DamageWording::kSentence};
    case DamageKind::kMissingObject:
      return {DamageWording::kPredicate, "refers to the missing object "};
    case DamageKind::kMissingLayer:
      return {DamageWording::kPredicate, "refers to the missing layer "};
    case DamageKind::kWrongAlternates:
      return {DamageWording::kFree, "does not list the pools that the catalogue records"};
    case DamageKind::kDiffersFromPeer:
      return {DamageWording::kPredicate, "differs from node "};
    case DamageKind::kCopyLost:
      return {DamageWording::kFree, "its copy in the bucket "};
    case DamageKind::kCopyUnreadable:
      return {DamageWording::kFree, "its copy in the bucket is unreadable: "};
    case DamageKind::kFailsFsck:
    case DamageKind::kOther:
      break;
  }
  return {};
}

}  // namespace

FileDamage MakeDamage(DamageKind kind, absl::string_view file, absl::string_view detail) {
  const DamageWording wording = WordingOf(kind);
  const absl::string_view subject = wording.form == DamageWording::kSentence ? kDamageSubject : "";
  return {std::string(file), absl::StrCat(subject, wording.words, detail), kind};
}

FileDamage MissingObjectDamage(absl::string_view file, absl::string_view ref,
                               absl::string_view object) {
  FileDamage damage = MakeDamage(DamageKind::kMissingObject, file, object);
  if (!ref.empty()) damage.problem = absl::StrCat(ref, " ", damage.problem);
  return damage;
}

void AddUnnamed(const std::vector<FileDamage>& found, std::vector<FileDamage>* damage) {
  std::set<std::string> named;
  for (const FileDamage& one : *damage) named.insert(one.file);
  for (const FileDamage& one : found) {
    if (named.insert(one.file).second) damage->push_back(one);
  }
}

std::string DamageLine(const FileDamage& damage) {
  return absl::StrCat(damage.file, ": ", damage.problem);
}

std::string DamageSentence(const FileDamage& damage) {
  const DamageWording::Form form = WordingOf(damage.kind).form;
  const bool names_ref = damage.kind == DamageKind::kMissingObject &&
                         objects::AreaOfPath(damage.file) == objects::PathArea::kReftable;
  if (form == DamageWording::kFree || names_ref) return DamageLine(damage);
  const size_t skipped = form == DamageWording::kSentence ? kDamageSubject.size() : 0;
  return absl::StrCat(damage.file, " ", absl::ClippedSubstr(damage.problem, skipped));
}

std::vector<std::string> DamageSentences(const std::vector<FileDamage>& damage) {
  std::vector<std::string> sentences;
  sentences.reserve(damage.size());
  for (const FileDamage& one : damage) sentences.push_back(DamageSentence(one));
  return sentences;
}

}  // namespace repotxn::txn
