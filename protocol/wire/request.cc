#include "protocol/request.h"

#include <algorithm>
#include <optional>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "protocol/wire/pkt_line.h"
#include "protocol/wire/pkt_reader.h"
#include "storage/status_macros.h"

namespace repotxn::protocol {
namespace {

absl::StatusOr<Request> MakeRequest(absl::string_view service, absl::string_view path) {
  Request request;
  REPOTXN_ASSIGN_OR_RETURN(request.service, ParseService(service));
  REPOTXN_ASSIGN_OR_RETURN(request.path,
                           txn::RepositoryPath::ParseUrl(absl::StripSuffix(path, "/")));
  return request;
}

}  // namespace

absl::StatusOr<Service> ParseService(absl::string_view name) {
  if (name == "git-upload-pack") return Service::kUploadPack;
  if (name == "git-receive-pack") return Service::kReceivePack;
  return absl::InvalidArgumentError(
      "unknown service: expected git-upload-pack or git-receive-pack");
}

Version ParseVersion(absl::string_view git_protocol) {
  Version version = Version::kV0;
  for (const absl::string_view parameter : absl::StrSplit(git_protocol, ':')) {
    if (parameter == "version=2") return Version::kV2;
    if (parameter == "version=1") version = Version::kV1;
  }
  return version;
}

absl::StatusOr<Request> ParseSshCommand(absl::string_view command, absl::string_view git_protocol) {
  const bool is_subcommand = absl::ConsumePrefix(&command, "git ");
  auto [service, path] = SplitFirstWord(command);
  // A valid path has no character that would need an escape inside the quotes.
  if (absl::ConsumePrefix(&path, "'") && !absl::ConsumeSuffix(&path, "'")) {
    return absl::InvalidArgumentError("invalid SSH command: expected <service> '<repository>'");
  }
  REPOTXN_ASSIGN_OR_RETURN(Request request,
                           MakeRequest(absl::StrCat(is_subcommand ? "git-" : "", service), path));
  request.version = ParseVersion(git_protocol);
  return request;
}

absl::StatusOr<Request> ReadGitRequest(Stream& stream) {
  // Without read-ahead, because the bytes after the packet belong to the session.
  PktReader reader(&stream, /*buffer_bytes=*/1);
  REPOTXN_ASSIGN_OR_RETURN(const std::optional<Pkt> pkt, reader.Next());
  if (!pkt || pkt->payload.empty()) {
    return absl::InvalidArgumentError("invalid git:// request: expected <service> <repository>");
  }
  const std::vector<absl::string_view> fields = absl::StrSplit(pkt->payload, '\0');
  const auto [service, path] = SplitFirstWord(absl::StripSuffix(fields[0], "\n"));
  REPOTXN_ASSIGN_OR_RETURN(Request request, MakeRequest(service, path));
  for (size_t i = 1; i < fields.size(); ++i) {
    absl::string_view field = fields[i];
    if (absl::ConsumePrefix(&field, "host=")) {
      request.host = std::string(field);
    } else {
      request.version = std::max(request.version, ParseVersion(field));
    }
  }
  return request;
}

std::string EncodeGitRequest(const Request& request) {
  const absl::string_view nul("\0", 1);
  const std::string payload = absl::StrCat(
      request.service == Service::kReceivePack ? "git-receive-pack /" : "git-upload-pack /",
      request.path.text(), ".git", nul, nul, "version=", static_cast<int>(request.version), nul);
  return absl::StrCat(absl::Hex(payload.size() + 4, absl::kZeroPad4), payload);
}

}  // namespace repotxn::protocol
