// Finds what goes together with an expunged commit, tree or tag: the objects that it reaches and
// that no ref of the fork network does. Thread-safe.
#ifndef REPOTXN_SERVICES_EXPUNGE_REACHED_OBJECTS_H_
#define REPOTXN_SERVICES_EXPUNGE_REACHED_OBJECTS_H_

#include <vector>

#include "absl/status/statusor.h"
#include "services/expunge/fork_network.h"

namespace repotxn::txn::expunge {

// Returns what `roots` reach, and those of `earlier`, unless a ref of `members` reaches it. All
// lists of ids are sorted. kCancelled; kDataLoss if an object on the way is missing or damaged.
absl::StatusOr<std::vector<ObjectId>> FindReachedObjects(const StoreParts& parts,
                                                         const std::vector<NetworkMember>& members,
                                                         const std::vector<ObjectId>& roots,
                                                         const std::vector<ObjectId>& earlier,
                                                         const storage::WaitLimit& limit);

// Once a commit is removed, nothing tells a repeated expunge which files to look for. So the store
// keeps a note of them under the sorted ids that were `named`, which any later owner of the log
// finds. Reading gives none if there is no note, and writing none removes it. A write is durable.
// Errors: those of a commit, and kDataLoss for a malformed note.
absl::StatusOr<std::vector<ObjectId>> ReadReachedNote(const StoreParts& parts,
                                                      const std::vector<ObjectId>& named);
absl::Status WriteReachedNote(const StoreParts& parts, const std::vector<ObjectId>& named,
                              const std::vector<ObjectId>& reached);

}  // namespace repotxn::txn::expunge

#endif  // REPOTXN_SERVICES_EXPUNGE_REACHED_OBJECTS_H_
