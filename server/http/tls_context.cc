#include "server/http/tls_context.h"

#include <openssl/err.h>
#include <openssl/ssl.h>

#include <new>
#include <system_error>

#include "absl/strings/str_cat.h"

namespace repotxn::http {
namespace {

absl::Status Unusable(const char* what, const std::string& file, const char* expected) {
  return absl::InvalidArgumentError(absl::StrCat("cannot use the TLS ", what, " ", file, ": ",
                                                 TakeTlsError(), "; expected ", expected));
}

}  // namespace

TlsContext::TlsContext() : context_(SSL_CTX_new(TLS_method())) {
  if (context_ == nullptr) throw std::bad_alloc();
  SSL_CTX_set_min_proto_version(context_, TLS1_2_VERSION);
  // HTTP's framing detects a truncated message, and many peers close without a TLS alert.
  SSL_CTX_set_options(context_, SSL_OP_IGNORE_UNEXPECTED_EOF | SSL_OP_NO_RENEGOTIATION);
  SSL_CTX_set_mode(context_, SSL_MODE_ENABLE_PARTIAL_WRITE | SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER |
                                 SSL_MODE_RELEASE_BUFFERS);
  // Sessions resume through tickets, which cost the server no memory.
  SSL_CTX_set_session_cache_mode(context_, SSL_SESS_CACHE_OFF);
  // By default OpenSSL asks for the passphrase of a key on the terminal.
  SSL_CTX_set_default_passwd_cb(context_, [](char*, int, int, void*) { return -1; });
}

TlsContext::~TlsContext() { SSL_CTX_free(context_); }

absl::StatusOr<TlsContext::Shared> TlsContext::ForServer(const std::string& cert_file,
                                                         const std::string& key_file) {
  auto tls = std::make_shared<const TlsContext>();
  ERR_clear_error();
  if (SSL_CTX_use_certificate_chain_file(tls->get(), cert_file.c_str()) != 1) {
    return Unusable("certificate", cert_file, "a PEM file that starts with the server's own");
  }
  if (SSL_CTX_use_PrivateKey_file(tls->get(), key_file.c_str(), SSL_FILETYPE_PEM) != 1 ||
      SSL_CTX_check_private_key(tls->get()) != 1) {
    return Unusable("key", key_file, "the certificate's key, in PEM and without a passphrase");
  }
  return tls;
}

absl::StatusOr<TlsContext::Shared> TlsContext::ForClient(const std::string& ca_file) {
  auto tls = std::make_shared<const TlsContext>();
  ERR_clear_error();
  SSL_CTX_set_verify(tls->get(), SSL_VERIFY_PEER, nullptr);
  const int loaded = ca_file.empty() ? SSL_CTX_set_default_verify_paths(tls->get())
                                     : SSL_CTX_load_verify_file(tls->get(), ca_file.c_str());
  if (loaded != 1) return Unusable("authorities", ca_file, "a PEM file of certificates");
  return tls;
}

std::string TakeTlsError() {
  const auto error = ERR_peek_error();
  ERR_clear_error();
  if (ERR_SYSTEM_ERROR(error)) return std::generic_category().message(ERR_GET_REASON(error));
  const char* const reason = ERR_reason_error_string(error);
  return reason != nullptr ? reason : "unknown error";
}

}  // namespace repotxn::http
