// What the nodes of a cluster ask each other about the bucket. A single node asks only itself.
//
// Each request begins with the incarnation, since its LSNs mean nothing in another one:
//
//   bucket.read     a repository id and a Bundle; the reply's body has its bytes from the disk
//   bucket.suspect  a repository id, whose objects the owner should check
//   bucket.unused   rows of retired objects, as in a store copy; the reply has '1' or '0' for each
//   bucket.fill     an LSN, from which on nothing is evicted; the node brings all its packs back
//   bucket.grant    nothing more; an operator has claimed the bucket for this cluster
//
// Thread-safe. The arguments must outlive it. `replica` and `link` are null on a single node.
#ifndef REPOTXN_SERVICES_CACHE_CACHE_PEERS_H_
#define REPOTXN_SERVICES_CACHE_CACHE_PEERS_H_

#include <functional>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "services/bucket_cache.h"
#include "services/cache/bucket_records.h"
#include "services/cache/bundle_transfer.h"
#include "services/replica/replica_engine.h"
#include "txn/retention/checkpointer.h"
#include "wal/peer_link.h"
#include "wal/transfer/peer_handlers.h"

namespace repotxn::txn::cache {

class CachePeers {
 public:
  struct Hooks {
    std::function<void(const RepositoryId&)> suspect;
    std::function<absl::Status(const CacheControl&)> fill;
    std::function<void()> grant;
  };

  CachePeers(BucketRecords* records, Checkpointer* checkpointer, ReplicaEngine* replica,
             wal::PeerLink* link, Hooks hooks)
      : records_(records),
        checkpointer_(checkpointer),
        replica_(replica),
        link_(link),
        hooks_(std::move(hooks)) {}

  void Start();
  // No call of another node runs any more when it returns.
  void Stop() { served_.reset(); }

  bool is_cluster() const { return replica_ != nullptr; }
  // One for the disk of each other node. A node that lacks the files gives kDataLoss.
  absl::StatusOr<std::vector<Source>> Disks(const RepositoryId& id,
                                            const storage::CancellationToken& cancel);
  // Tells the owner, as far as it can be reached.
  void Suspect(const RepositoryId& id);
  // Those of `retired` that no node can need, whatever crashes. kUnavailable if one does not
  // answer.
  absl::StatusOr<std::vector<Row>> Unused(std::vector<Row> retired);
  absl::Status FillAll(const CacheControl& control);
  // Passes an operator's claim to the members that answer. No node can ask for it, because an image
  // of that node could too.
  void GrantToMembers(const storage::CancellationToken& cancel);

 private:
  // Members, and nodes that join or only read.
  absl::StatusOr<std::set<wal::NodeName>> Others();
  absl::StatusOr<std::string> Ask(const wal::NodeName& node, absl::string_view method,
                                  absl::string_view header, const wal::ByteSink& reply);
  absl::StatusOr<std::string> Answer(const wal::PeerRequest& request, const wal::ByteSink& reply);
  absl::StatusOr<bool> IsUnusedHere(absl::string_view row);
  absl::Status FillFrom(wal::Lsn lsn, const wal::ByteSink& reply);

  BucketRecords* const records_;
  Checkpointer* const checkpointer_;
  ReplicaEngine* const replica_;
  wal::PeerLink* const link_;
  const Hooks hooks_;
  std::optional<wal::ServedMethods> served_;
};

}  // namespace repotxn::txn::cache

#endif  // REPOTXN_SERVICES_CACHE_CACHE_PEERS_H_
