#include "server/cli/base/certificates.h"

#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>

#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "server/http/tls_context.h"
#include "storage/base/openssl_object.h"
#include "storage/random.h"
#include "storage/status_macros.h"

namespace repotxn::cli {
namespace {

using storage::OpenSslObject;
using Extensions = std::vector<std::pair<int, std::string>>;

constexpr absl::Duration kCertificateLife = absl::Hours(10 * 365 * 24);
constexpr size_t kCommonNameMax = 64;

struct Signer {
  OpenSslObject<X509, X509_free> certificate;
  OpenSslObject<EVP_PKEY, EVP_PKEY_free> key;
};

OpenSslObject<BIO, BIO_free> BioOf(const std::string& text) {
  return OpenSslObject<BIO, BIO_free>(BIO_new_mem_buf(text.data(), static_cast<int>(text.size())));
}

std::string TextOfBio(BIO* memory) {
  char* bytes = nullptr;
  const auto size = BIO_get_mem_data(memory, &bytes);
  return {bytes, static_cast<size_t>(size)};
}

absl::StatusOr<Signer> ReadSigner(const KeyPair& authority) {
  Signer signer;
  signer.certificate.reset(
      PEM_read_bio_X509(BioOf(authority.certificate).get(), nullptr, nullptr, nullptr));
  // Without this OpenSSL would ask the terminal for the password of an encrypted key.
  pem_password_cb* const no_password = [](char*, int, int, void*) { return -1; };
  signer.key.reset(
      PEM_read_bio_PrivateKey(BioOf(authority.key).get(), nullptr, no_password, nullptr));
  if (signer.certificate == nullptr || signer.key == nullptr ||
      X509_check_private_key(signer.certificate.get(), signer.key.get()) != 1) {
    ERR_clear_error();
    return absl::InvalidArgumentError(
        "cannot use the authority: expected a PEM certificate and its unencrypted key");
  }
  return signer;
}

bool SetRandomSerial(X509* certificate) {
  const uint64_t serial = (storage::NextUint64(*storage::SystemRandom()) >> 1) | 1;
  return ASN1_INTEGER_set_uint64(X509_get_serialNumber(certificate), serial) == 1;
}

bool Describe(X509* certificate, X509* issuer, const std::string& name,
              const Extensions& extensions, absl::Time now) {
  const std::string common_name = name.substr(0, kCommonNameMax);
  bool is_done =
      X509_set_version(certificate, X509_VERSION_3) == 1 && SetRandomSerial(certificate) &&
      ASN1_TIME_set(X509_getm_notBefore(certificate), absl::ToTimeT(now - absl::Hours(24))) !=
          nullptr &&
      ASN1_TIME_set(X509_getm_notAfter(certificate), absl::ToTimeT(now + kCertificateLife)) !=
          nullptr &&
      X509_NAME_add_entry_by_txt(X509_get_subject_name(certificate), "CN", MBSTRING_ASC,
                                 reinterpret_cast<const unsigned char*>(common_name.c_str()), -1,
                                 -1, 0) == 1 &&
      X509_set_issuer_name(certificate, X509_get_subject_name(issuer)) == 1;
  X509V3_CTX context{};
  X509V3_set_ctx(&context, issuer, certificate, nullptr, nullptr, 0);
  for (const auto& [kind, value] : extensions) {
    const OpenSslObject<X509_EXTENSION, X509_EXTENSION_free> extension(
        X509V3_EXT_conf_nid(nullptr, &context, kind, value.c_str()));
    is_done =
        is_done && extension != nullptr && X509_add_ext(certificate, extension.get(), -1) == 1;
  }
  return is_done;
}

// Without a `signer` the certificate signs itself.
absl::StatusOr<KeyPair> MakeKeyPair(const Signer* signer, const std::string& name,
                                    const Extensions& extensions, absl::Time now) {
  Signer made;
  made.certificate.reset(X509_new());
  made.key.reset(EVP_PKEY_Q_keygen(nullptr, nullptr, "EC", "P-256"));
  if (signer == nullptr) signer = &made;
  const OpenSslObject<BIO, BIO_free> certificate(BIO_new(BIO_s_mem()));
  const OpenSslObject<BIO, BIO_free> key(BIO_new(BIO_s_mem()));
  X509* const subject = made.certificate.get();
  if (subject == nullptr || made.key == nullptr || X509_set_pubkey(subject, made.key.get()) != 1 ||
      !Describe(subject, signer->certificate.get(), name, extensions, now) ||
      X509_sign(subject, signer->key.get(), EVP_sha256()) <= 0 ||
      PEM_write_bio_X509(certificate.get(), subject) != 1 ||
      PEM_write_bio_PrivateKey(key.get(), made.key.get(), nullptr, nullptr, 0, nullptr, nullptr) !=
          1) {
    return absl::InvalidArgumentError(
        absl::StrCat("cannot make a certificate for ", name, ": ", http::TakeTlsError()));
  }
  return KeyPair{TextOfBio(certificate.get()), TextOfBio(key.get())};
}

}  // namespace

absl::StatusOr<KeyPair> MakeAuthority(const std::string& name, absl::Time now) {
  return MakeKeyPair(nullptr, name,
                     {{NID_basic_constraints, "critical,CA:TRUE"},
                      {NID_key_usage, "critical,keyCertSign,cRLSign"},
                      {NID_subject_key_identifier, "hash"}},
                     now);
}

absl::StatusOr<KeyPair> IssueCertificate(const KeyPair& authority, CertificateUse use,
                                         const std::string& name, absl::Time now) {
  REPOTXN_ASSIGN_OR_RETURN(const Signer signer, ReadSigner(authority));
  const bool is_node = use == CertificateUse::kNode;
  std::string names = absl::StrCat(!is_node && IsIpAddress(name) ? "IP:" : "DNS:", name);
  if (!is_node) absl::StrAppend(&names, ",DNS:", kSharedHttpsName);
  return MakeKeyPair(&signer, name,
                     {{NID_basic_constraints, "critical,CA:FALSE"},
                      {NID_key_usage, "critical,digitalSignature"},
                      {NID_ext_key_usage, is_node ? "serverAuth,clientAuth" : "serverAuth"},
                      {NID_subject_alt_name, names},
                      {NID_subject_key_identifier, "hash"},
                      {NID_authority_key_identifier, "keyid"}},
                     now);
}

absl::StatusOr<std::string> ExtendAuthority(const KeyPair& authority, absl::Time now) {
  REPOTXN_ASSIGN_OR_RETURN(const Signer signer, ReadSigner(authority));
  X509* const own = signer.certificate.get();
  const absl::Time expiry = now + kCertificateLife;
  if (X509_self_signed(own, /*verify_signature=*/0) != 1 ||
      ASN1_TIME_cmp_time_t(X509_get0_notAfter(own), absl::ToTimeT(expiry - absl::Hours(24))) > 0)
    return authority.certificate;
  // Browsers refuse two certificates with one serial number, but other tools can make an authority
  // that is referred to by it.
  const OpenSslObject<BIO, BIO_free> text(BIO_new(BIO_s_mem()));
  if ((X509_get0_authority_serial(own) == nullptr && !SetRandomSerial(own)) ||
      ASN1_TIME_set(X509_getm_notAfter(own), absl::ToTimeT(expiry)) == nullptr ||
      X509_sign(own, signer.key.get(), EVP_sha256()) <= 0 ||
      PEM_write_bio_X509(text.get(), own) != 1) {
    return absl::InvalidArgumentError(
        absl::StrCat("cannot extend the authority: ", http::TakeTlsError()));
  }
  // The operator may have appended other authorities.
  const std::string& old = authority.certificate;
  return absl::StrCat(TextOfBio(text.get()),
                      absl::ClippedSubstr(old, old.find("-----BEGIN", old.find("-----END"))));
}

bool IsIpAddress(const std::string& host) {
  const OpenSslObject<ASN1_OCTET_STRING, ASN1_OCTET_STRING_free> address(
      a2i_IPADDRESS(host.c_str()));
  return address != nullptr &&
         host.find_first_not_of("0123456789abcdefABCDEF.:") == std::string::npos;
}

}  // namespace repotxn::cli
