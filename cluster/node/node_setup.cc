#include "cluster/node/node_setup.h"

#include <string>
#include <utility>

#include "cluster/base/node_certificate.h"
#include "cluster/base/pem.h"
#include "storage/clock.h"
#include "storage/status_macros.h"

namespace repotxn::cluster {

absl::StatusOr<std::unique_ptr<EtcdSequencer>> MakeSequencer(const NodeOptions& options) {
  EtcdOptions etcd = EtcdOptionsOf(options);
  for (std::string* const pem : {&etcd.ca_certificates, &etcd.certificate, &etcd.private_key}) {
    if (pem->empty()) continue;
    REPOTXN_ASSIGN_OR_RETURN(*pem, LoadPem(*pem));
  }
  return EtcdSequencer::Create(etcd);
}

absl::StatusOr<LoadedCertificates> LoadNodeCertificates(const NodeOptions& options) {
  LoadedCertificates loaded;
  if (options.certificates.ca.empty()) return loaded;
  GrpcPeerLink::Certificates& pem = loaded.pem;
  REPOTXN_ASSIGN_OR_RETURN(pem.authority, LoadPem(options.certificates.ca));
  REPOTXN_ASSIGN_OR_RETURN(pem.certificate, LoadPem(options.certificates.certificate));
  REPOTXN_ASSIGN_OR_RETURN(pem.key, LoadPem(options.certificates.key));
  REPOTXN_ASSIGN_OR_RETURN(
      loaded.expiry, CheckNodeCertificate(options.self, pem.authority, pem.certificate, pem.key,
                                          storage::Clock::System()->Now()));
  return loaded;
}

GrpcPeerLink::Options LinkOptionsOf(const NodeOptions& options, const wal::NodeName& self,
                                    GrpcPeerLink::Certificates pem) {
  GrpcPeerLink::Options link;
  link.name = self;
  link.listen_address =
      options.listen_address.empty() ? options.nodes.at(options.self).peer : options.listen_address;
  for (const auto& [name, addresses] : options.nodes) link.peers[name] = addresses.peer;
  link.certificates = std::move(pem);
  link.lease = options.lease;
  if (options.etcd_prefix != kDefaultEtcdPrefix) link.etcd_prefix = options.etcd_prefix;
  link.store = options.store.ToHex();
  return link;
}

}  // namespace repotxn::cluster
