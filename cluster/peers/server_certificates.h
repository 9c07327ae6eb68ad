// The TLS side of a gRPC server whose certificates can be replaced while it listens. Private to the
// peer link, because it includes gRPC. Thread-safe.
#ifndef REPOTXN_CLUSTER_PEERS_SERVER_CERTIFICATES_H_
#define REPOTXN_CLUSTER_PEERS_SERVER_CERTIFICATES_H_

#include <memory>

#include "absl/base/thread_annotations.h"
#include "cluster/peers/grpc_peer_link.h"
#include "grpc/grpc_security.h"
#include "grpcpp/security/server_credentials.h"
#include "storage/base/sync.h"

namespace repotxn::cluster {

class ServerCertificates {
 public:
  // All three are PEM texts. New connections get them.
  void Set(GrpcPeerLink::Certificates pem) ABSL_LOCKS_EXCLUDED(mutex_);
  // Callers must show a certificate of the same authority. This object must outlive the server.
  // The result serves for one listening port.
  std::shared_ptr<grpc::ServerCredentials> MakeCredentials();

 private:
  // gRPC calls it before each handshake.
  static grpc_ssl_certificate_config_reload_status Fetch(
      void* self, grpc_ssl_server_certificate_config** config);

  storage::Mutex mutex_{storage::MutexRank::kInnermost};
  GrpcPeerLink::Certificates pem_ ABSL_GUARDED_BY(mutex_);
  bool is_fetched_ ABSL_GUARDED_BY(mutex_) = false;
};

}  // namespace repotxn::cluster

#endif  // REPOTXN_CLUSTER_PEERS_SERVER_CERTIFICATES_H_
