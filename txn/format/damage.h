// Makes findings and puts them into words. Code decides by FileDamage::kind, and only these
// functions know the wording. Pure and thread-safe.
#ifndef REPOTXN_TXN_FORMAT_DAMAGE_H_
#define REPOTXN_TXN_FORMAT_DAMAGE_H_

#include <string>
#include <vector>

#include "absl/strings/string_view.h"
#include "txn/scrub.h"

namespace repotxn::txn {

// The problem consists of the words of `kind`, followed by `detail`.
FileDamage MakeDamage(DamageKind kind, absl::string_view file, absl::string_view detail = "");
// A kMissingObject. `ref` is empty unless `file` is a table.
FileDamage MissingObjectDamage(absl::string_view file, absl::string_view ref,
                               absl::string_view object);

// Whether the finding is about the bucket, and says nothing about this node's disk.
inline bool IsDamageInBucket(const FileDamage& damage) {
  return damage.kind == DamageKind::kCopyLost || damage.kind == DamageKind::kCopyUnreadable;
}

// Adds the first finding about each file that `damage` does not name yet.
void AddUnnamed(const std::vector<FileDamage>& found, std::vector<FileDamage>* damage);

// Returns "HEAD: file is missing".
std::string DamageLine(const FileDamage& damage);
// Returns "HEAD is missing", or the line if the problem is no statement about the file.
std::string DamageSentence(const FileDamage& damage);
std::vector<std::string> DamageSentences(const std::vector<FileDamage>& damage);

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_FORMAT_DAMAGE_H_
