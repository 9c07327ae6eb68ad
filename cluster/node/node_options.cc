#include "cluster/node_options.h"

#include <algorithm>
#include <initializer_list>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "cluster/base/json_file.h"
#include "cluster/etcd/etcd_endpoint.h"
#include "cluster/etcd/etcd_options.h"
#include "storage/base/clean_text.h"
#include "storage/status_macros.h"
#include "storage/text/setting_value.h"
#include "storage/text/text_file.h"
#include "wal/replicated/replica_rows.h"

namespace repotxn::cluster {
namespace {

using JsonKind = JsonFileValue::Kind;

constexpr absl::Duration kNodeLeaseMin = absl::Seconds(1);
constexpr absl::Duration kNodeLeaseMax = absl::Minutes(5);

absl::Status Wrong(absl::string_view what) {
  return absl::InvalidArgumentError(absl::StrCat("node configuration: ", what));
}

bool IsHttpUrl(absl::string_view text) {
  return absl::StartsWithIgnoreCase(text, "http://") ||
         absl::StartsWithIgnoreCase(text, "https://");
}

absl::Status CheckFields(const JsonFileValue& object, absl::string_view where,
                         std::initializer_list<absl::string_view> known) {
  if (object.kind != JsonKind::kObject) {
    return object.Error(absl::StrCat(where, " is not an object"));
  }
  for (const JsonFileValue& field : object.items) {
    if (std::find(known.begin(), known.end(), absl::AsciiStrToLower(field.name)) == known.end()) {
      return field.Error(absl::StrCat(where, " has an unknown field ", field.name,
                                      "; expected one of ", absl::StrJoin(known, ", ")));
    }
  }
  return absl::OkStatus();
}

// An error at the line of a field, or of its object if the field is absent.
absl::Status FieldError(const JsonFileValue& object, const char* field, absl::string_view cause) {
  const JsonFileValue* const value = object.Find(field);
  return value != nullptr
             ? value->Error(absl::StrCat("invalid ", field, ": ", cause))
             : object.Error(absl::StrCat("the field ", field, " is missing: ", cause));
}

// Empty when it is absent.
absl::StatusOr<std::string> TextOf(const JsonFileValue& object, const char* field) {
  const JsonFileValue* const value = object.Find(field);
  if (value == nullptr) return std::string();
  if (value->kind != JsonKind::kString) return value->Error(absl::StrCat(field, " is not a string"));
  return std::string(storage::StripSpaces(value->text));
}

// Addresses are separated by spaces when a node announces them.
bool IsOneWord(absl::string_view text) {
  return !text.empty() && storage::NormalizeSpaces(text) == text &&
         text.find_first_of(" \t\r\n") == absl::string_view::npos;
}

absl::StatusOr<CertificateFiles> CertificatesOf(const JsonFileValue& object) {
  CertificateFiles files;
  REPOTXN_ASSIGN_OR_RETURN(files.ca, TextOf(object, "ca"));
  REPOTXN_ASSIGN_OR_RETURN(files.certificate, TextOf(object, "certificate"));
  REPOTXN_ASSIGN_OR_RETURN(files.key, TextOf(object, "key"));
  for (std::string* path : {&files.ca, &files.certificate, &files.key}) {
    *path = storage::ExpandHomeUnlessPresent(*path);
  }
  return files;
}

bool HasAllOrNone(const CertificateFiles& files) {
  return files.ca.empty() == files.certificate.empty() && files.ca.empty() == files.key.empty();
}

absl::StatusOr<NodeAddresses> AddressesOf(const JsonFileValue& node) {
  REPOTXN_RETURN_IF_ERROR(CheckFields(node, node.name, {"peer", "url"}));
  NodeAddresses addresses;
  REPOTXN_ASSIGN_OR_RETURN(addresses.peer, TextOf(node, "peer"));
  if (!IsOneWord(addresses.peer) || IsHttpUrl(addresses.peer)) {
    return FieldError(node, "peer", "expected HOST:PORT");
  }
  REPOTXN_ASSIGN_OR_RETURN(addresses.url, TextOf(node, "url"));
  if (!IsOneWord(addresses.url) || !IsHttpUrl(addresses.url)) {
    return FieldError(node, "url", "expected http://HOST:PORT or https://HOST:PORT");
  }
  const size_t scheme_bytes = addresses.url.find(':');
  addresses.url.replace(0, scheme_bytes, absl::AsciiStrToLower(addresses.url.substr(0, scheme_bytes)));
  return addresses;
}

// A reader lists itself beside the members.
size_t ListedNodesMax(const NodeOptions& options) { return wal::kReplicasMax + (options.is_reader ? 1 : 0); }

absl::Status ReadNodes(const JsonFileValue& file, NodeOptions* options) {
  const JsonFileValue* const nodes = file.Find("nodes");
  if (nodes == nullptr || nodes->kind != JsonKind::kObject || nodes->items.empty() ||
      nodes->items.size() > ListedNodesMax(*options)) {
    return FieldError(file, "nodes",
                      absl::StrCat("expected an object with 1 to ", ListedNodesMax(*options), " entries"));
  }
  for (const JsonFileValue& node : nodes->items) {
    const auto name = wal::NodeName::Parse(node.name);
    if (!name.ok() || *name != name->plain()) {
      return node.Error("invalid node name: expected 1 to 23 characters from [a-z0-9-]");
    }
    REPOTXN_ASSIGN_OR_RETURN(options->nodes[*name], AddressesOf(node));
  }
  REPOTXN_ASSIGN_OR_RETURN(const std::string self, TextOf(file, "node"));
  const auto name = wal::NodeName::Parse(absl::AsciiStrToLower(self));
  if (!name.ok() || !options->nodes.contains(*name)) {
    return FieldError(file, "node", "expected a name listed in nodes");
  }
  options->self = *name;
  return absl::OkStatus();
}

// Keeps `*bytes` if the field is absent.
absl::Status ReadByteSize(const JsonFileValue& object, const char* field, int64_t min, int64_t* bytes) {
  const JsonFileValue* const value = object.Find(field);
  if (value == nullptr) return absl::OkStatus();
  const auto size = storage::ParseByteSize(value->text + value->literal);
  if (!size.ok() || *size < min) {
    return FieldError(object, field, absl::StrCat("expected a size of at least ", min >> 10, " KiB, such as \"256MiB\""));
  }
  *bytes = *size;
  return absl::OkStatus();
}

absl::Status ReadEtcdSpace(const JsonFileValue& etcd, EtcdSpaceOptions* space) {
  const JsonFileValue* const compact = etcd.Find("compact");
  if (compact != nullptr && !absl::EqualsIgnoreCase(storage::StripSpaces(compact->text), "auto")) {
    const auto is_on = storage::ParseSwitch(compact->text + compact->literal);
    if (!is_on.ok()) return FieldError(etcd, "compact", "expected auto, on or off");
    space->compact = *is_on ? EtcdCompaction::kOn : EtcdCompaction::kOff;
  }
  REPOTXN_RETURN_IF_ERROR(ReadByteSize(etcd, "retention", EtcdSpaceOptions::kRetentionMin, &space->retention_bytes));
  return ReadByteSize(etcd, "quota", EtcdSpaceOptions::kQuotaMin, &space->quota_bytes);
}

absl::Status ReadEtcdUser(const JsonFileValue& etcd, NodeOptions* options) {
  REPOTXN_ASSIGN_OR_RETURN(options->etcd_user, TextOf(etcd, "user"));
  REPOTXN_ASSIGN_OR_RETURN(const std::string path, TextOf(etcd, "password_file"));
  options->etcd_password_file = storage::ExpandHomeUnlessPresent(path);
  if (const JsonFileValue* const password = etcd.Find("password")) {
    if (password->kind != JsonKind::kString) return password->Error("password is not a string");
    options->etcd_password = password->text;  // Its spaces count.
  }
  return absl::OkStatus();
}

absl::Status ReadEtcdPrefix(const JsonFileValue& etcd, NodeOptions* options) {
  REPOTXN_ASSIGN_OR_RETURN(std::string prefix, TextOf(etcd, "prefix"));
  if (prefix.empty()) return absl::OkStatus();
  if (prefix.back() != '/') prefix += '/';
  if (const absl::Status checked = CheckEtcdPrefix(prefix); !checked.ok()) {
    return etcd.Find("prefix")->Error(checked.message());
  }
  options->etcd_prefix = std::move(prefix);
  return absl::OkStatus();
}

absl::Status ReadEtcd(const JsonFileValue& file, NodeOptions* options) {
  const JsonFileValue* const etcd = file.Find("etcd");
  if (etcd == nullptr) return FieldError(file, "etcd", "expected an object with endpoints");
  REPOTXN_RETURN_IF_ERROR(CheckFields(*etcd, "etcd", {"endpoints", "ca", "certificate", "key", "user", "password",
                                                      "password_file", "prefix", "compact", "retention", "quota"}));
  REPOTXN_RETURN_IF_ERROR(ReadEtcdSpace(*etcd, &options->etcd_space));
  REPOTXN_ASSIGN_OR_RETURN(options->etcd_certificates, CertificatesOf(*etcd));
  REPOTXN_RETURN_IF_ERROR(ReadEtcdUser(*etcd, options));
  REPOTXN_RETURN_IF_ERROR(ReadEtcdPrefix(*etcd, options));
  const JsonFileValue* const endpoints = etcd->Find("endpoints");
  if (endpoints == nullptr || endpoints->kind != JsonKind::kArray || endpoints->items.empty()) {
    return FieldError(*etcd, "endpoints", "expected a list of HOST:PORT");
  }
  for (const JsonFileValue& endpoint : endpoints->items) {
    const absl::string_view address = storage::StripSpaces(endpoint.text);
    // Only gRPC's ipv4: and ipv6: targets can hold several addresses.
    if (!IsOneWord(address) ||
        (absl::StrContains(address, ',') && !absl::StartsWith(address, "ipv"))) {
      return endpoint.Error("invalid etcd endpoint: expected a string with one HOST:PORT");
    }
    if (const auto parsed = ParseEtcdEndpoint(address); !parsed.ok()) return endpoint.Error(parsed.status().message());
    options->endpoints.emplace_back(address);
  }
  const absl::Status checked = CheckEtcdOptions(EtcdOptionsOf(*options));
  return checked.ok() ? checked : etcd->Error(checked.message());
}

absl::Status ReadLease(const JsonFileValue& file, NodeOptions* options) {
  REPOTXN_ASSIGN_OR_RETURN(const std::string text, TextOf(file, "lease"));
  if (text.empty()) return absl::OkStatus();
  const auto lease = storage::ParseTimeSpan(text, kNodeLeaseMax, storage::BareNumber::kRefused);
  if (!lease.ok() || *lease < kNodeLeaseMin) {
    return FieldError(file, "lease", "expected a duration from 1s to 5m, with its unit");
  }
  options->lease = *lease;
  return absl::OkStatus();
}

absl::StatusOr<NodeOptions> ReadNodeFile(absl::string_view text) {
  REPOTXN_ASSIGN_OR_RETURN(const JsonFileValue file, ParseJsonFile(text));
  REPOTXN_RETURN_IF_ERROR(CheckFields(file, "the file", {"store", "node", "nodes", "listen", "etcd", "certificates", "lease", "reader"}));
  NodeOptions options;
  REPOTXN_ASSIGN_OR_RETURN(const std::string store, TextOf(file, "store"));
  const auto id = StoreId::FromHex(store);
  if (!id.ok()) return FieldError(file, "store", "expected 32 hex digits, the same on every node");
  options.store = *id;
  if (const JsonFileValue* const reader = file.Find("reader")) {
    const auto is_on = storage::ParseSwitch(reader->text + reader->literal);
    if (!is_on.ok()) return FieldError(file, "reader", "expected true or false");
    options.is_reader = *is_on;
  }
  REPOTXN_RETURN_IF_ERROR(ReadNodes(file, &options));
  REPOTXN_ASSIGN_OR_RETURN(options.listen_address, TextOf(file, "listen"));
  if (!options.listen_address.empty() &&
      (!IsOneWord(options.listen_address) || IsHttpUrl(options.listen_address) || !absl::StrContains(options.listen_address, ':'))) {
    return FieldError(file, "listen", "expected HOST:PORT");
  }
  REPOTXN_RETURN_IF_ERROR(ReadEtcd(file, &options));
  if (const JsonFileValue* const certificates = file.Find("certificates")) {
    REPOTXN_RETURN_IF_ERROR(CheckFields(*certificates, "certificates", {"ca", "certificate", "key"}));
    REPOTXN_ASSIGN_OR_RETURN(options.certificates, CertificatesOf(*certificates));
    if (!HasAllOrNone(options.certificates)) {
      return certificates->Error("certificates needs ca, certificate and key, or none of them");
    }
  }
  REPOTXN_RETURN_IF_ERROR(ReadLease(file, &options));
  REPOTXN_RETURN_IF_ERROR(CheckNodeOptions(options));
  return options;
}

}  // namespace

std::vector<wal::NodeName> NodeOptions::names() const {
  std::vector<wal::NodeName> all;
  for (const auto& [name, addresses] : nodes) all.push_back(name);
  return all;
}

EtcdOptions EtcdOptionsOf(const NodeOptions& options) {
  EtcdOptions etcd;
  etcd.endpoints = options.endpoints;
  etcd.ca_certificates = options.etcd_certificates.ca;
  etcd.certificate = options.etcd_certificates.certificate;
  etcd.private_key = options.etcd_certificates.key;
  etcd.lease = options.lease;
  etcd.user = options.etcd_user;
  etcd.password = options.etcd_password;
  etcd.password_file = options.etcd_password_file;
  etcd.prefix = options.etcd_prefix;
  return etcd;
}

absl::Status CheckNodeOptions(const NodeOptions& options) {
  if (!options.nodes.contains(options.self)) return Wrong("self must be one of nodes");
  if (options.nodes.size() > ListedNodesMax(options)) return Wrong(absl::StrCat("expected at most ", ListedNodesMax(options), " nodes"));
  for (const auto& [name, addresses] : options.nodes) {
    if (name.IsNone() || name != name.plain()) return Wrong("a node name must have 1 to 23 characters of [a-z0-9-]");
    if (addresses.peer.empty()) return Wrong(absl::StrCat("node ", name.text(), " needs a peer address (HOST:PORT)"));
  }
  if (const absl::Status etcd = CheckEtcdOptions(EtcdOptionsOf(options)); !etcd.ok()) return Wrong(etcd.message());
  if (!HasAllOrNone(options.certificates)) return Wrong("expected all of ca, certificate and key, or none");
  const EtcdSpaceOptions& space = options.etcd_space;
  if (space.retention_bytes < EtcdSpaceOptions::kRetentionMin) return Wrong("etcd retention must be at least 64 KiB");
  if (space.quota_bytes != 0 && space.quota_bytes < EtcdSpaceOptions::kQuotaMin) return Wrong("etcd quota must be at least 1 MiB");
  if (options.lease < kNodeLeaseMin || options.lease > kNodeLeaseMax) return Wrong("lease must be between 1s and 5m");
  return absl::OkStatus();
}

absl::StatusOr<NodeOptions> ParseNodeOptionsFile(absl::string_view name, absl::string_view text) {
  absl::StatusOr<NodeOptions> options = ReadNodeFile(text);
  if (options.ok()) {
    CertificateFiles &own = options->certificates, &etcd = options->etcd_certificates;
    for (std::string* path : {&own.ca, &own.certificate, &own.key, &etcd.ca, &etcd.certificate, &etcd.key, &options->etcd_password_file}) {
      *path = storage::FindBesideFile(*path, name);
    }
    return options;
  }
  return absl::InvalidArgumentError(storage::CleanLine(absl::StrCat(
      "node configuration", name.empty() ? "" : " ", name, ", ", options.status().message())));
}

absl::StatusOr<NodeOptions> ParseNodeOptions(absl::string_view text) {
  return ParseNodeOptionsFile("", text);
}

}  // namespace repotxn::cluster
