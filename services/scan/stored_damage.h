// Findings as bytes: in the scrubber's records, and in the answers of other nodes. Both are lists
// of rows (services/scan/copy_stream.h) that every release reads. Pure and thread-safe.
#ifndef REPOTXN_SERVICES_SCAN_STORED_DAMAGE_H_
#define REPOTXN_SERVICES_SCAN_STORED_DAMAGE_H_

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "txn/scrub.h"

namespace repotxn::txn {

// A row has a file and its problem. The format has no field for the kind, so the opening words of
// the problem stand for it. They belong to the format, and stay if a message is reworded.
std::string EncodeStoredDamage(const std::vector<FileDamage>& damage);
// Words that it does not know are kOther. Fails if a row is malformed.
absl::StatusOr<std::vector<FileDamage>> ParseStoredDamage(absl::string_view bytes);

// What a node says about its own disk.
struct PeerDamage {
  std::vector<std::string> lines;  // Only to be shown. Any bytes.
  bool is_metadata_damaged = false;
  bool was_fully_read = false;

  friend bool operator==(const PeerDamage&, const PeerDamage&) = default;
};
std::string EncodePeerDamage(const PeerDamage& damage);
// Ignores rows that it does not know. Fails if one is malformed.
absl::StatusOr<PeerDamage> ParsePeerDamage(absl::string_view bytes);

}  // namespace repotxn::txn

#endif  // REPOTXN_SERVICES_SCAN_STORED_DAMAGE_H_
