#include "cluster/base/pem.h"

#include <fstream>
#include <iterator>

#include "absl/status/status.h"
#include "absl/strings/match.h"

namespace repotxn::cluster {

absl::StatusOr<std::string> LoadPem(const std::string& pem) {
  if (absl::StrContains(pem, "-----BEGIN ")) return pem;
  std::ifstream file(pem, std::ios::binary);
  std::string text{std::istreambuf_iterator<char>(file), std::istreambuf_iterator<char>()};
  if (!file || text.empty()) return absl::NotFoundError("a certificate or key could not be read");
  return text;
}

}  // namespace repotxn::cluster
