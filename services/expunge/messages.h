// What the node that runs an expunge asks of each node, and the answer.
//
// Each is a sequence of the records of services/backup_directory/backup_format.h, one for each
// field, with numbers in decimal. A list is its length and its items. Decoders return kDataLoss for
// malformed input. Thread-safe (pure functions).
#ifndef REPOTXN_SERVICES_EXPUNGE_MESSAGES_H_
#define REPOTXN_SERVICES_EXPUNGE_MESSAGES_H_

#include <cstdint>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "services/expunge.h"
#include "storage/id128.h"
#include "storage/object_id.h"
#include "wal/lsn.h"

namespace repotxn::txn::expunge {

inline constexpr absl::string_view kExpungeMethod = "expunge.step";

enum class Step : uint8_t {
  kLook,         // Reports what holds the objects, and changes nothing.
  kRenewLog,     // Begins a new log file, so that the present ones can go.
  kFirstSweep,   // Calls the listeners, and sweeps.
  kSweep,        // Frees what can be freed, and reports what is left.
  kListBackups,  // Searches the node's backup directory.
};

struct NodeRequest {
  Step step = Step::kLook;
  wal::Lsn lsn;  // A node that lacks this entry cannot sweep or look.
  RepositoryId repository;
  std::vector<ObjectId> objects;  // Sorted, not empty, and of one format.
};

struct NodeAnswer {
  // The old log files can go only after another entry is committed.
  bool awaits_entry = false;
  std::vector<ExpungeHolder> holders{};  // Without their nodes.
  std::vector<std::string> backups{};
  std::vector<std::string> warnings{};
};

std::string EncodeNodeRequest(const NodeRequest& request);
absl::StatusOr<NodeRequest> DecodeNodeRequest(absl::string_view bytes);
std::string EncodeNodeAnswer(const NodeAnswer& answer);
absl::StatusOr<NodeAnswer> DecodeNodeAnswer(absl::string_view bytes);

}  // namespace repotxn::txn::expunge

#endif  // REPOTXN_SERVICES_EXPUNGE_MESSAGES_H_
