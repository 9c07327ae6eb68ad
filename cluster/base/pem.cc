#include "cluster/base/pem.h"

#include "absl/status/status.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "storage/base/clean_text.h"
#include "storage/os/host_file.h"

namespace repotxn::cluster {

absl::StatusOr<std::string> LoadPem(const std::string& pem) {
  if (absl::StrContains(pem, "-----BEGIN ")) return pem;
  std::string text = storage::ReadHostFile(pem).value_or("");
  if (text.empty()) return absl::NotFoundError(storage::CleanLine(absl::StrCat("a certificate or key could not be read: ", pem.substr(0, 200))));
  return text;
}

}  // namespace repotxn::cluster
