// Certificates and keys as texts.
//
// Thread-safe.
#ifndef REPOTXN_CLUSTER_PEM_H_
#define REPOTXN_CLUSTER_PEM_H_

#include <string>

#include "absl/status/statusor.h"

namespace repotxn::cluster {

// `pem` itself, or what is in the file of that name. kNotFound when that cannot be read, or is empty.
absl::StatusOr<std::string> LoadPem(const std::string& pem);

}  // namespace repotxn::cluster

#endif  // REPOTXN_CLUSTER_PEM_H_
