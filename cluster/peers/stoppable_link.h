// A link whose calls end at a stop request. Thread-safe. The link must outlive it.
#ifndef REPOTXN_CLUSTER_PEERS_STOPPABLE_LINK_H_
#define REPOTXN_CLUSTER_PEERS_STOPPABLE_LINK_H_

#include <string>
#include <utility>

#include "cluster/peers/grpc_peer_link.h"
#include "storage/wait_limit.h"

namespace repotxn::cluster {

class StoppableLink final : public wal::PeerLink {
 public:
  StoppableLink(GrpcPeerLink* link, storage::CancellationToken stop)
      : link_(link), stop_(std::move(stop)) {}

  absl::StatusOr<std::string> Call(const wal::NodeName& node, absl::string_view method,
                                   absl::string_view header, const wal::ByteSource& body,
                                   const wal::ByteSink& reply, absl::Duration timeout) override {
    return link_->CallUnlessCancelled(node, method, header, body, reply, timeout, stop_);
  }
  bool IsGone(const wal::NodeName& node, absl::Duration timeout) override {
    return link_->IsGone(node, timeout);
  }
  void Serve(absl::string_view method, Handler handler) override {
    link_->Serve(method, std::move(handler));
  }

 private:
  GrpcPeerLink* const link_;
  const storage::CancellationToken stop_;
};

}  // namespace repotxn::cluster

#endif  // REPOTXN_CLUSTER_PEERS_STOPPABLE_LINK_H_
