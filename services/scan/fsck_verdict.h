// What the output of `git fsck` means. Import, adoption and verification all judge objects by it.
//
// Git serves many objects that `git fsck` calls errors, and its exit code does not tell them from
// damage, so each line is classified. An error that is not known counts as damage.
//
// Pure and thread-safe.
#ifndef REPOTXN_SERVICES_SCAN_FSCK_VERDICT_H_
#define REPOTXN_SERVICES_SCAN_FSCK_VERDICT_H_

#include <cstdint>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "objects/git_child.h"

namespace repotxn::txn {

// Every line counts, so the output must not be cut short of this.
inline constexpr int64_t kFsckOutputBytesMax = int64_t{1} << 30;

struct FsckVerdict {
  // Lines about files that are not what was written, and about refs that Git cannot use.
  std::vector<std::string> damage;
  // Lines about objects that the refs need and that Git cannot load.
  std::vector<std::string> missing;
  // Lines about intact objects that Git cannot parse, or that give another object a wrong type.
  // They do harm only if a ref reaches them.
  std::vector<std::string> unparsable;
  // What Git complains about but serves, such as a malformed date. Each kind is named once.
  std::vector<std::string> notes;
};

// For the command whose result JudgeFsck() takes.
std::vector<std::string> FsckArguments();
std::vector<std::string> FsckSettings();

FsckVerdict JudgeFsck(const objects::GitResult& result);
// The same, but kResourceExhausted if Git was killed or met a shortage, which proves no damage.
absl::StatusOr<FsckVerdict> JudgeFinishedFsck(const objects::GitResult& result);

}  // namespace repotxn::txn

#endif  // REPOTXN_SERVICES_SCAN_FSCK_VERDICT_H_
