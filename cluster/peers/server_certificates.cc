#include "cluster/peers/server_certificates.h"

#include <string>
#include <type_traits>
#include <utility>

namespace repotxn::cluster {
namespace {

// gRPC's C++ interface has no credentials with a callback, so this wraps those of its core. The
// base class is abstract in older versions, and takes the core's credentials in newer ones.
template <typename Base, bool kIsAbstract = std::is_abstract_v<Base>>
class CoreCredentials final : public Base {
 public:
  explicit CoreCredentials(grpc_server_credentials* core) : Base(core) {}
};

template <typename Base>
class CoreCredentials<Base, true> final : public Base {
 public:
  explicit CoreCredentials(grpc_server_credentials* core) : core_(core) {}
  ~CoreCredentials() override { grpc_server_credentials_release(core_); }
  CoreCredentials(const CoreCredentials&) = delete;
  CoreCredentials& operator=(const CoreCredentials&) = delete;

  // The link checks its callers itself.
  void SetAuthMetadataProcessor(const std::shared_ptr<grpc::AuthMetadataProcessor>&) override {}

 private:
  int AddPortToServer(const std::string& address, grpc_server* server) override {
    return grpc_server_add_http2_port(server, address.c_str(), core_);
  }

  grpc_server_credentials* const core_;
};

}  // namespace

void ServerCertificates::Set(GrpcPeerLink::Certificates pem) {
  const storage::MutexLock lock(&mutex_);
  pem_ = std::move(pem);
  is_fetched_ = false;
}

std::shared_ptr<grpc::ServerCredentials> ServerCertificates::MakeCredentials() {
  grpc_ssl_server_credentials_options* const options =
      grpc_ssl_server_credentials_create_options_using_config_fetcher(
          GRPC_SSL_REQUEST_AND_REQUIRE_CLIENT_CERTIFICATE_AND_VERIFY, &Fetch, this);
  return std::make_shared<CoreCredentials<grpc::ServerCredentials>>(
      grpc_ssl_server_credentials_create_with_options(options));
}

grpc_ssl_certificate_config_reload_status ServerCertificates::Fetch(
    void* self, grpc_ssl_server_certificate_config** config) {
  auto* const certificates = static_cast<ServerCertificates*>(self);
  const storage::MutexLock lock(&certificates->mutex_);
  // With a new answer gRPC frees its TLS context, even if another handshake is about to use it.
  if (std::exchange(certificates->is_fetched_, true))
    return GRPC_SSL_CERTIFICATE_CONFIG_RELOAD_UNCHANGED;
  const GrpcPeerLink::Certificates pem = certificates->pem_;
  const grpc_ssl_pem_key_cert_pair pair{pem.key.c_str(), pem.certificate.c_str()};
  *config = grpc_ssl_server_certificate_config_create(pem.authority.c_str(), &pair, 1);
  return GRPC_SSL_CERTIFICATE_CONFIG_RELOAD_NEW;
}

}  // namespace repotxn::cluster
