// Lists a history as `git rev-list` does. Private to the library. As thread-safe as the source.
#ifndef REPOTXN_OBJECTS_READ_COMMIT_LOG_H_
#define REPOTXN_OBJECTS_READ_COMMIT_LOG_H_

#include <vector>

#include "objects/read/object_graph.h"

namespace repotxn::objects {

// The caller has found the commit `tip` and all excluded objects in the repository.
// Errors: those of commit_table.h; kInvalidArgument for a malformed path or a negative number;
// kFailedPrecondition if a directory on the path gives way to a name with a slash, or the reverse.
absl::StatusOr<std::vector<ObjectId>> ListHistory(ObjectSource& source, const ObjectId& tip,
                                                  const LogOptions& options);

// The same for a page after the first. The order depends on all that the walk has seen, so only a
// walk from `tip` can find a page. This one goes on for as long again, and leaves the ids in
// `cache` for the pages that follow. `scope` must tell the repository and its shallow commits from
// all others.
absl::StatusOr<std::vector<ObjectId>> ListHistoryPage(ObjectSource& source, const ObjectId& tip,
                                                      const LogOptions& options, ObjectCache& cache,
                                                      absl::string_view scope);

}  // namespace repotxn::objects

#endif  // REPOTXN_OBJECTS_READ_COMMIT_LOG_H_
