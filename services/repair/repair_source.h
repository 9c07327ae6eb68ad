// Answers the calls with which other nodes compare a repository with this one, and repair theirs
// from it. services/repair/peer_repair.h describes them.
//
// It serves them from its construction to its destruction. Thread-safe. The arguments must outlive
// it.
#ifndef REPOTXN_SERVICES_REPAIR_REPAIR_SOURCE_H_
#define REPOTXN_SERVICES_REPAIR_REPAIR_SOURCE_H_

#include <string>

#include "services/replica/replica_engine.h"
#include "services/scan/repository_inspector.h"
#include "txn/state/publisher.h"
#include "txn/state/store_root.h"
#include "wal/peer_link.h"
#include "wal/transfer/peer_handlers.h"

namespace repotxn::txn {

inline constexpr absl::string_view kScrubDigestMethod = "scrub.digest3";
inline constexpr absl::string_view kScrubListMethod = "scrub.list3";
inline constexpr absl::string_view kScrubReadMethod = "scrub.read";
inline constexpr absl::string_view kScrubRefsMethod = "scrub.refs";
inline constexpr absl::string_view kScrubDirectoriesMethod = "scrub.dirs";

class RepairSource {
 public:
  RepairSource(StoreRoot* root, RepositoryInspector* inspector, ReplicaEngine* replica,
               wal::PeerLink* link);

  // What this node answers when it is asked for a digest. Errors: those of the file system.
  absl::StatusOr<std::string> QuickDigest(const RepositoryId& id);
  // Both return kUnavailable if the node does not get there within seconds. At the present end of
  // the log, the disk is not ahead of it any more.
  absl::Status CatchUp(wal::Lsn lsn);
  absl::Status CatchUpWithLog();

 private:
  absl::StatusOr<std::string> Answer(const wal::PeerRequest& request, const wal::ByteSink& reply);
  absl::StatusOr<std::string> AnswerList(const RepositoryId& id, wal::Lsn at_least,
                                         const wal::ByteSink& reply);
  absl::Status AnswerRefs(const RepositoryId& id, const wal::ByteSink& reply);

  storage::FileSystem* const fs_;
  storage::Clock* const clock_;
  RepositoryInspector* const inspector_;
  Publisher* const publisher_;
  ReplicaEngine* const replica_;
  wal::ServedMethods served_;
};

}  // namespace repotxn::txn

#endif  // REPOTXN_SERVICES_REPAIR_REPAIR_SOURCE_H_
