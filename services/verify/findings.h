// What a verification found, in the order in which it looked.
//
// A check that was made is counted even when it found nothing, so that "0 findings" can be told
// from "looked at nothing".
//
// Single-threaded.
#ifndef REPOTXN_TXN_VERIFY_FINDINGS_H_
#define REPOTXN_TXN_VERIFY_FINDINGS_H_

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "absl/strings/string_view.h"
#include "txn/verify.h"

namespace repotxn::txn::verify {

using Finding = VerifyFinding;

class Findings {
 public:
  // Notes that `check` looked at `count` more things.
  void Looked(absl::string_view check, int64_t count = 1);
  void Add(absl::string_view check, absl::string_view subject, absl::string_view text);

  // Something worth knowing that is not wrong; does not count against the store.
  void AddNote(absl::string_view check, absl::string_view subject, absl::string_view text);

  // Appends everything in `other`, which is about the repository `id`.
  void Merge(const Findings& other, const RepositoryId& id);
  VerifyReport ToReport(const std::optional<VerifiedLog>& log = std::nullopt) const {
    return {findings_, notes_, looked_, log};
  }

  bool empty() const { return findings_.empty(); }
  const std::vector<Finding>& list() const { return findings_; }
  const std::vector<Finding>& notes() const { return notes_; }
  // Things looked at, by check.
  const std::map<std::string, int64_t>& looked() const { return looked_; }

 private:
  std::vector<Finding> findings_;
  std::vector<Finding> notes_;
  std::map<std::string, int64_t> looked_;
};

}  // namespace repotxn::txn::verify

#endif  // REPOTXN_TXN_VERIFY_FINDINGS_H_
