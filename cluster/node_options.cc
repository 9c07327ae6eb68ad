#include "cluster/node_options.h"

#include <algorithm>
#include <initializer_list>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "nlohmann/json.hpp"
#include "storage/status_macros.h"
#include "wal/replicated/replica_rows.h"

namespace repotxn::cluster {
namespace {

using Json = nlohmann::json;

constexpr int kNodeFileDepthMax = 8;

absl::Status Wrong(absl::string_view what) {
  return absl::InvalidArgumentError(absl::StrCat("node configuration: ", what));
}

absl::Status CheckFields(const Json& object, absl::string_view where, std::initializer_list<const char*> known) {
  if (!object.is_object()) return Wrong(absl::StrCat(where, " is not an object"));
  for (const auto& [name, value] : object.items()) {
    const bool is_known = std::any_of(known.begin(), known.end(), [&name = name](const char* field) { return name == field; });
    if (!is_known) return Wrong(absl::StrCat(where, " has an unknown field ", name));
  }
  return absl::OkStatus();
}

// Empty when it is absent.
absl::StatusOr<std::string> TextOf(const Json& object, const char* field) {
  if (!object.contains(field)) return std::string();
  if (!object[field].is_string()) return Wrong(absl::StrCat(field, " is not a string"));
  return object[field].get<std::string>();
}

absl::StatusOr<CertificateFiles> CertificatesOf(const Json& object, absl::string_view where) {
  CertificateFiles files;
  REPOTXN_ASSIGN_OR_RETURN(files.ca, TextOf(object, "ca"));
  REPOTXN_ASSIGN_OR_RETURN(files.certificate, TextOf(object, "certificate"));
  REPOTXN_ASSIGN_OR_RETURN(files.key, TextOf(object, "key"));
  const int given = !files.ca.empty() + !files.certificate.empty() + !files.key.empty();
  if (given != 0 && given != 3) return Wrong(absl::StrCat(where, " needs ca, certificate and key, or none of them"));
  return files;
}

absl::Status ReadNodes(const Json& nodes, NodeOptions* options) {
  if (!nodes.is_object() || nodes.empty() || nodes.size() > wal::kReplicasMax) {
    return Wrong(absl::StrCat("invalid nodes: expected an object with 1 to ", wal::kReplicasMax,
                              " entries"));
  }
  for (const auto& [name, fields] : nodes.items()) {
    REPOTXN_ASSIGN_OR_RETURN(wal::NodeName node, wal::NodeName::Parse(name));
    if (node != node.plain()) {
      return Wrong("invalid node name: expected 1 to 23 characters from [a-z0-9-]");
    }
    REPOTXN_RETURN_IF_ERROR(CheckFields(fields, name, {"peer", "url"}));
    NodeAddresses addresses;
    REPOTXN_ASSIGN_OR_RETURN(addresses.peer, TextOf(fields, "peer"));
    REPOTXN_ASSIGN_OR_RETURN(addresses.url, TextOf(fields, "url"));
    if (addresses.peer.empty() || !absl::StartsWith(addresses.url, "http://")) {
      return Wrong(absl::StrCat("node ", name, " needs peer (HOST:PORT) and url (http://HOST:PORT)"));
    }
    options->nodes.emplace(std::move(node), std::move(addresses));
  }
  return absl::OkStatus();
}

absl::Status ReadEtcd(const Json& etcd, NodeOptions* options) {
  REPOTXN_RETURN_IF_ERROR(CheckFields(etcd, "etcd", {"endpoints", "ca", "certificate", "key"}));
  REPOTXN_ASSIGN_OR_RETURN(options->etcd_certificates, CertificatesOf(etcd, "etcd"));
  const Json endpoints = etcd.value("endpoints", Json::array());
  if (!endpoints.is_array() || endpoints.empty()) return Wrong("etcd needs endpoints, a list of HOST:PORT");
  for (const Json& endpoint : endpoints) {
    if (!endpoint.is_string()) return Wrong("etcd needs endpoints, a list of HOST:PORT");
    options->endpoints.push_back(endpoint.get<std::string>());
  }
  return absl::OkStatus();
}

}  // namespace

std::vector<wal::NodeName> NodeOptions::names() const {
  std::vector<wal::NodeName> all;
  for (const auto& [name, addresses] : nodes) all.push_back(name);
  return all;
}

absl::Status CheckNodeOptions(const NodeOptions& options) {
  if (!options.nodes.contains(options.self)) return Wrong("self must be one of nodes");
  if (options.nodes.size() > wal::kReplicasMax) return Wrong(absl::StrCat("expected at most ", wal::kReplicasMax, " nodes"));
  for (const auto& [name, addresses] : options.nodes) {
    if (name.IsNone() || name != name.plain()) return Wrong("a node name must have 1 to 23 characters of [a-z0-9-]");
    if (addresses.peer.empty()) return Wrong(absl::StrCat("node ", name.text(), " needs a peer address (HOST:PORT)"));
  }
  if (options.endpoints.empty()) return Wrong("expected at least one etcd endpoint (HOST:PORT)");
  // gRPC cannot reach a URL, so without another endpoint every call would time out.
  const auto is_url = [](const std::string& text) { return text.starts_with("http://") || text.starts_with("https://"); };
  if (std::all_of(options.endpoints.begin(), options.endpoints.end(), is_url)) {
    return Wrong("invalid etcd endpoint: expected HOST:PORT without http:// or https://");
  }
  for (const CertificateFiles* files : {&options.certificates, &options.etcd_certificates}) {
    if (files->ca.empty() != files->certificate.empty() || files->ca.empty() != files->key.empty()) {
      return Wrong("expected all of ca, certificate and key, or none");
    }
  }
  if (options.lease < absl::Seconds(1) || options.lease > absl::Minutes(5)) return Wrong("lease must be between 1s and 5m");
  return absl::OkStatus();
}

absl::StatusOr<NodeOptions> ParseNodeOptions(absl::string_view text) {
  // Parsing an unordered Json does not recurse, but copying parts of it below does.
  int deepest = 0;
  const auto note_depth = [&deepest](int depth, Json::parse_event_t, Json&) {
    deepest = std::max(deepest, depth);
    return true;
  };
  const Json json = Json::parse(text.begin(), text.end(), note_depth, /*allow_exceptions=*/false);
  if (deepest > kNodeFileDepthMax) {
    return Wrong(absl::StrCat("it is nested too deeply; expected at most ", kNodeFileDepthMax, " levels"));
  }
  if (json.is_discarded()) return Wrong("invalid JSON");
  REPOTXN_RETURN_IF_ERROR(CheckFields(json, "the file", {"store", "node", "nodes", "etcd", "certificates", "lease"}));
  NodeOptions options;
  REPOTXN_ASSIGN_OR_RETURN(const std::string store, TextOf(json, "store"));
  const auto id = StoreId::FromHex(store);
  if (!id.ok()) return Wrong("invalid store: expected 32 hex digits, the same on every node");
  options.store = *id;
  REPOTXN_RETURN_IF_ERROR(ReadNodes(json.value("nodes", Json()), &options));
  REPOTXN_ASSIGN_OR_RETURN(const std::string self, TextOf(json, "node"));
  const auto name = wal::NodeName::Parse(self);
  if (!name.ok() || !options.nodes.contains(*name)) {
    return Wrong("invalid node: expected a name listed in nodes");
  }
  options.self = *name;
  REPOTXN_RETURN_IF_ERROR(ReadEtcd(json.value("etcd", Json()), &options));
  const Json certificates = json.value("certificates", Json::object());
  REPOTXN_RETURN_IF_ERROR(CheckFields(certificates, "certificates", {"ca", "certificate", "key"}));
  REPOTXN_ASSIGN_OR_RETURN(options.certificates, CertificatesOf(certificates, "certificates"));
  REPOTXN_ASSIGN_OR_RETURN(const std::string lease, TextOf(json, "lease"));
  if (!lease.empty() && !absl::ParseDuration(lease, &options.lease)) {
    return Wrong("invalid lease: expected a duration such as 3s");
  }
  REPOTXN_RETURN_IF_ERROR(CheckNodeOptions(options));
  return options;
}

}  // namespace repotxn::cluster
