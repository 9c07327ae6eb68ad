#include "cluster/base/pem.h"

#include <fstream>
#include <iterator>

#include "absl/status/status.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "storage/base/clean_text.h"

namespace repotxn::cluster {

absl::StatusOr<std::string> LoadPem(const std::string& pem) {
  if (absl::StrContains(pem, "-----BEGIN ")) return pem;
  std::ifstream file(pem, std::ios::binary);
  std::string text{std::istreambuf_iterator<char>(file), std::istreambuf_iterator<char>()};
  if (!file || text.empty()) return absl::NotFoundError(storage::CleanLine(absl::StrCat("a certificate or key could not be read: ", pem.substr(0, 200))));
  return text;
}

}  // namespace repotxn::cluster
