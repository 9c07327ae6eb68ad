#include "cluster/base/node_certificate.h"

#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>

#include <algorithm>
#include <vector>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/str_cat.h"
#include "storage/base/openssl_object.h"
#include "storage/status_macros.h"

namespace repotxn::cluster {
namespace {

constexpr absl::Duration kExpiryNotice = absl::Hours(30 * 24);

using storage::OpenSslObject;
using Certificate = OpenSslObject<X509, X509_free>;

OpenSslObject<BIO, BIO_free> ReaderOf(absl::string_view text) {
  return OpenSslObject<BIO, BIO_free>(BIO_new_mem_buf(text.data(), static_cast<int>(text.size())));
}

std::vector<Certificate> ParseCertificates(absl::string_view pem) {
  const auto reader = ReaderOf(pem);
  std::vector<Certificate> all;
  while (X509* const next = PEM_read_bio_X509(reader.get(), nullptr, nullptr, nullptr)) {
    all.emplace_back(next);
  }
  return all;
}

absl::Status BadCertificate(absl::string_view cause) {
  return absl::InvalidArgumentError(absl::StrCat("the certificate of this node ", cause));
}

// Returns when the first certificate of the verified chain expires.
absl::StatusOr<absl::Time> VerifyChain(const std::vector<Certificate>& chain,
                                       const std::vector<Certificate>& authorities, int purpose,
                                       absl::Time now) {
  const OpenSslObject<X509_STORE, X509_STORE_free> trusted(X509_STORE_new());
  for (const Certificate& one : authorities) X509_STORE_add_cert(trusted.get(), one.get());
  STACK_OF(X509)* const intermediates = sk_X509_new_null();
  const absl::Cleanup free_stack = [intermediates] { sk_X509_free(intermediates); };
  for (size_t i = 1; i < chain.size(); ++i) sk_X509_push(intermediates, chain[i].get());
  const OpenSslObject<X509_STORE_CTX, X509_STORE_CTX_free> context(X509_STORE_CTX_new());
  if (X509_STORE_CTX_init(context.get(), trusted.get(), chain.front().get(), intermediates) != 1) {
    return absl::ResourceExhaustedError("cannot check a certificate: out of memory");
  }
  X509_STORE_CTX_set_purpose(context.get(), purpose);
  X509_STORE_CTX_set_time(context.get(), 0, absl::ToTimeT(now));
  if (X509_verify_cert(context.get()) != 1) {
    const int error = X509_STORE_CTX_get_error(context.get());
    if (error == X509_V_ERR_INVALID_PURPOSE) {
      return BadCertificate("must allow the key usages serverAuth and clientAuth");
    }
    const bool is_of_time =
        error == X509_V_ERR_CERT_HAS_EXPIRED || error == X509_V_ERR_CERT_NOT_YET_VALID;
    return BadCertificate(absl::StrCat(
        is_of_time ? "or of its authority is not valid now: " : "is not accepted by the ca file: ",
        X509_verify_cert_error_string(error)));
  }
  absl::Time expiry = absl::InfiniteFuture();
  const STACK_OF(X509)* const verified = X509_STORE_CTX_get0_chain(context.get());
  for (int i = 0; i < sk_X509_num(verified); ++i) {
    struct tm end = {};
    ASN1_TIME_to_tm(X509_get0_notAfter(sk_X509_value(verified, i)), &end);
    expiry = std::min(expiry, absl::FromTM(end, absl::UTCTimeZone()));
  }
  return expiry;
}

}  // namespace

absl::StatusOr<absl::Time> CheckNodeCertificate(const wal::NodeName& node,
                                                absl::string_view authority,
                                                absl::string_view certificate,
                                                absl::string_view key, absl::Time now) {
  // Errors that stay in the thread's queue would be blamed on its next TLS call.
  const absl::Cleanup clear_errors = [] { ERR_clear_error(); };
  const std::vector<Certificate> authorities = ParseCertificates(authority);
  if (authorities.empty()) return absl::InvalidArgumentError("the ca file has no PEM certificate");
  const std::vector<Certificate> chain = ParseCertificates(certificate);
  if (chain.empty()) return BadCertificate("is not a PEM certificate");
  // The empty password keeps OpenSSL from asking for one on the terminal.
  char no_password[] = "";
  const OpenSslObject<EVP_PKEY, EVP_PKEY_free> parsed_key(
      PEM_read_bio_PrivateKey(ReaderOf(key).get(), nullptr, nullptr, no_password));
  if (parsed_key == nullptr) {
    return absl::InvalidArgumentError("the key of this node is not an unencrypted PEM key");
  }
  if (X509_check_private_key(chain.front().get(), parsed_key.get()) != 1) {
    return BadCertificate("does not match its key");
  }
  const std::string name = node.plain().text();
  if (X509_check_host(chain.front().get(), name.data(), name.size(),
                      X509_CHECK_FLAG_NEVER_CHECK_SUBJECT | X509_CHECK_FLAG_NO_WILDCARDS,
                      nullptr) != 1) {
    return BadCertificate(absl::StrCat("must have the subject alternative name DNS:", name));
  }
  REPOTXN_RETURN_IF_ERROR(VerifyChain(chain, authorities, X509_PURPOSE_SSL_CLIENT, now).status());
  return VerifyChain(chain, authorities, X509_PURPOSE_SSL_SERVER, now);
}

std::string ExpiryWarning(absl::Time expiry, absl::Time now) {
  if (expiry - now >= kExpiryNotice) return "";
  return absl::StrCat("has a certificate that ", expiry <= now ? "expired" : "expires", " at ",
                      absl::FormatTime("%Y-%m-%dT%H:%M:%SZ", expiry, absl::UTCTimeZone()),
                      ": replace it and send SIGHUP");
}

}  // namespace repotxn::cluster
