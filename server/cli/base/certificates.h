// Makes the certificates of a cluster, with P-256 keys. Thread-safe.
#ifndef REPOTXN_CLI_BASE_CERTIFICATES_H_
#define REPOTXN_CLI_BASE_CERTIFICATES_H_

#include <cstdint>
#include <string>

#include "absl/status/statusor.h"
#include "absl/time/time.h"

namespace repotxn::cli {

// PEM texts.
struct KeyPair {
  std::string certificate;
  std::string key;
};

enum class CertificateUse : uint8_t {
  kNode,   // Both ends of the peer link. The name is a node's.
  kHttps,  // A server only, so that it cannot call as a node. The name is a host or an address.
};

// Every kHttps certificate has this name too, because a proxy checks one name for all its servers.
inline constexpr const char* kSharedHttpsName = "repotxn.internal";

// Both are valid from a day before `now`, for clocks that are behind, and for ten years. They fail
// with kInvalidArgument if a name or the authority cannot be used.
absl::StatusOr<KeyPair> MakeAuthority(const std::string& name, absl::Time now);
absl::StatusOr<KeyPair> IssueCertificate(const KeyPair& authority, CertificateUse use,
                                         const std::string& name, absl::Time now);

// Returns the authority's certificate, extended to last as long as one that is issued `now`. Its
// name and key stay, so the old and the new one accept the same certificates. One that lacks less
// than a day, or that another authority has signed, is returned as it is. kInvalidArgument.
absl::StatusOr<std::string> ExtendAuthority(const KeyPair& authority, absl::Time now);

// Whether `host` is an IPv4 or IPv6 address, without brackets.
bool IsIpAddress(const std::string& host);

}  // namespace repotxn::cli

#endif  // REPOTXN_CLI_BASE_CERTIFICATES_H_
