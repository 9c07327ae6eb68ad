#include "cluster/node_options.h"

#include <algorithm>
#include <initializer_list>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "cluster/etcd/etcd_endpoint.h"
#include "cluster/etcd/etcd_options.h"
#include "nlohmann/json.hpp"
#include "storage/base/clean_text.h"
#include "storage/status_macros.h"
#include "storage/text/json_reader.h"
#include "storage/text/setting_value.h"
#include "storage/text/text_file.h"
#include "wal/replicated/replica_rows.h"

namespace repotxn::cluster {
namespace {

using Json = nlohmann::ordered_json;
using storage::JsonLines;

constexpr size_t kNodeFileDepthMax = 8;
constexpr absl::Duration kNodeLeaseMin = absl::Seconds(1);
constexpr absl::Duration kNodeLeaseMax = absl::Minutes(5);

absl::Status Wrong(absl::string_view what) {
  return absl::InvalidArgumentError(absl::StrCat("node configuration: ", what));
}

bool IsHttpUrl(absl::string_view text) {
  return absl::StartsWithIgnoreCase(text, "http://") ||
         absl::StartsWithIgnoreCase(text, "https://");
}

absl::Status ErrorAt(const JsonLines& lines, const Json& value, absl::string_view cause) {
  const auto line = lines.find(&value);
  return absl::InvalidArgumentError(absl::StrCat("line ", line == lines.end() ? 1 : line->second, ": ", cause));
}

// Returns the field with this name in any letter case, or null.
const Json* FindField(const Json& object, absl::string_view name) {
  for (const auto& [key, value] : object.items()) {
    if (absl::EqualsIgnoreCase(key, name)) return &value;
  }
  return nullptr;
}

// A size or a switch may be written with or without quotes. A fraction needs them, and a unit.
std::string SpellingOf(const Json& value) {
  if (value.is_string()) return value.get<std::string>();
  return value.is_boolean() || value.is_number_unsigned() ? value.dump() : "";
}

absl::Status CheckFields(const JsonLines& lines, const Json& object, absl::string_view where,
                         std::initializer_list<absl::string_view> known) {
  if (!object.is_object()) {
    return ErrorAt(lines, object, absl::StrCat(where, " is not an object"));
  }
  for (const auto& [name, field] : object.items()) {
    if (std::find(known.begin(), known.end(), absl::AsciiStrToLower(name)) == known.end()) {
      return ErrorAt(lines, field, absl::StrCat(where, " has an unknown field ", name,
                                      "; expected one of ", absl::StrJoin(known, ", ")));
    }
  }
  return absl::OkStatus();
}

// An error at the line of a field, or of its object if the field is absent.
absl::Status FieldError(const JsonLines& lines, const Json& object, const char* field, absl::string_view cause) {
  const Json* const value = FindField(object, field);
  return value != nullptr
             ? ErrorAt(lines, *value, absl::StrCat("invalid ", field, ": ", cause))
             : ErrorAt(lines, object, absl::StrCat("the field ", field, " is missing: ", cause));
}

// Empty when it is absent.
absl::StatusOr<std::string> TextOf(const JsonLines& lines, const Json& object, const char* field) {
  const Json* const value = FindField(object, field);
  if (value == nullptr) return std::string();
  if (!value->is_string()) return ErrorAt(lines, *value, absl::StrCat(field, " is not a string"));
  return std::string(storage::StripSpaces(SpellingOf(*value)));
}

// Addresses are separated by spaces when a node announces them.
bool IsOneWord(absl::string_view text) {
  return !text.empty() && storage::NormalizeSpaces(text) == text &&
         text.find_first_of(" \t\r\n") == absl::string_view::npos;
}

absl::StatusOr<CertificateFiles> CertificatesOf(const JsonLines& lines, const Json& object) {
  CertificateFiles files;
  REPOTXN_ASSIGN_OR_RETURN(files.ca, TextOf(lines, object, "ca"));
  REPOTXN_ASSIGN_OR_RETURN(files.certificate, TextOf(lines, object, "certificate"));
  REPOTXN_ASSIGN_OR_RETURN(files.key, TextOf(lines, object, "key"));
  for (std::string* path : {&files.ca, &files.certificate, &files.key}) {
    *path = storage::ExpandHomeUnlessPresent(*path);
  }
  return files;
}

bool HasAllOrNone(const CertificateFiles& files) {
  return files.ca.empty() == files.certificate.empty() && files.ca.empty() == files.key.empty();
}

absl::StatusOr<NodeAddresses> AddressesOf(const JsonLines& lines, const Json& node, absl::string_view name) {
  REPOTXN_RETURN_IF_ERROR(CheckFields(lines, node, name, {"peer", "url"}));
  NodeAddresses addresses;
  REPOTXN_ASSIGN_OR_RETURN(addresses.peer, TextOf(lines, node, "peer"));
  if (!IsOneWord(addresses.peer) || IsHttpUrl(addresses.peer)) {
    return FieldError(lines, node, "peer", "expected HOST:PORT");
  }
  REPOTXN_ASSIGN_OR_RETURN(addresses.url, TextOf(lines, node, "url"));
  if (!IsOneWord(addresses.url) || !IsHttpUrl(addresses.url)) {
    return FieldError(lines, node, "url", "expected http://HOST:PORT or https://HOST:PORT");
  }
  const size_t scheme_bytes = addresses.url.find(':');
  addresses.url.replace(0, scheme_bytes, absl::AsciiStrToLower(addresses.url.substr(0, scheme_bytes)));
  return addresses;
}

// A reader lists itself beside the members.
size_t ListedNodesMax(const NodeOptions& options) { return wal::kReplicasMax + (options.is_reader ? 1 : 0); }

absl::Status ReadNodes(const JsonLines& lines, const Json& file, NodeOptions* options) {
  const Json* const nodes = FindField(file, "nodes");
  if (nodes == nullptr || !nodes->is_object() || nodes->empty() ||
      nodes->size() > ListedNodesMax(*options)) {
    return FieldError(lines, file, "nodes",
                      absl::StrCat("expected an object with 1 to ", ListedNodesMax(*options), " entries"));
  }
  for (const auto& [key, node] : nodes->items()) {
    const auto name = wal::NodeName::Parse(key);
    if (!name.ok() || *name != name->plain()) {
      return ErrorAt(lines, node, "invalid node name: expected 1 to 23 characters from [a-z0-9-]");
    }
    REPOTXN_ASSIGN_OR_RETURN(options->nodes[*name], AddressesOf(lines, node, key));
  }
  REPOTXN_ASSIGN_OR_RETURN(const std::string self, TextOf(lines, file, "node"));
  const auto name = wal::NodeName::Parse(absl::AsciiStrToLower(self));
  if (!name.ok() || !options->nodes.contains(*name)) {
    return FieldError(lines, file, "node", "expected a name listed in nodes");
  }
  options->self = *name;
  return absl::OkStatus();
}

// Keeps `*bytes` if the field is absent.
absl::Status ReadByteSize(const JsonLines& lines, const Json& object, const char* field, int64_t min, int64_t* bytes) {
  const Json* const value = FindField(object, field);
  if (value == nullptr) return absl::OkStatus();
  const auto size = storage::ParseByteSize(SpellingOf(*value));
  if (!size.ok() || *size < min) {
    return FieldError(lines, object, field, absl::StrCat("expected a size of at least ", min >> 10, " KiB, such as \"256MiB\""));
  }
  *bytes = *size;
  return absl::OkStatus();
}

absl::Status ReadEtcdSpace(const JsonLines& lines, const Json& etcd, EtcdSpaceOptions* space) {
  const Json* const compact = FindField(etcd, "compact");
  if (compact != nullptr && !absl::EqualsIgnoreCase(storage::StripSpaces(SpellingOf(*compact)), "auto")) {
    const auto is_on = storage::ParseSwitch(SpellingOf(*compact));
    if (!is_on.ok()) return FieldError(lines, etcd, "compact", "expected auto, on or off");
    space->compact = *is_on ? EtcdCompaction::kOn : EtcdCompaction::kOff;
  }
  REPOTXN_RETURN_IF_ERROR(ReadByteSize(lines, etcd, "retention", EtcdSpaceOptions::kRetentionMin, &space->retention_bytes));
  return ReadByteSize(lines, etcd, "quota", EtcdSpaceOptions::kQuotaMin, &space->quota_bytes);
}

absl::Status ReadEtcdUser(const JsonLines& lines, const Json& etcd, NodeOptions* options) {
  REPOTXN_ASSIGN_OR_RETURN(options->etcd_user, TextOf(lines, etcd, "user"));
  REPOTXN_ASSIGN_OR_RETURN(const std::string path, TextOf(lines, etcd, "password_file"));
  options->etcd_password_file = storage::ExpandHomeUnlessPresent(path);
  if (const Json* const password = FindField(etcd, "password")) {
    if (!password->is_string()) return ErrorAt(lines, *password, "password is not a string");
    options->etcd_password = SpellingOf(*password);  // Its spaces count.
  }
  return absl::OkStatus();
}

absl::Status ReadEtcdPrefix(const JsonLines& lines, const Json& etcd, NodeOptions* options) {
  REPOTXN_ASSIGN_OR_RETURN(std::string prefix, TextOf(lines, etcd, "prefix"));
  if (prefix.empty()) return absl::OkStatus();
  if (prefix.back() != '/') prefix += '/';
  if (const absl::Status checked = CheckEtcdPrefix(prefix); !checked.ok()) {
    return ErrorAt(lines, *FindField(etcd, "prefix"), checked.message());
  }
  options->etcd_prefix = std::move(prefix);
  return absl::OkStatus();
}

absl::Status ReadEtcd(const JsonLines& lines, const Json& file, NodeOptions* options) {
  const Json* const etcd = FindField(file, "etcd");
  if (etcd == nullptr) return FieldError(lines, file, "etcd", "expected an object with endpoints");
  REPOTXN_RETURN_IF_ERROR(CheckFields(lines, *etcd, "etcd", {"endpoints", "ca", "certificate", "key", "user", "password",
                                                      "password_file", "prefix", "compact", "retention", "quota"}));
  REPOTXN_RETURN_IF_ERROR(ReadEtcdSpace(lines, *etcd, &options->etcd_space));
  REPOTXN_ASSIGN_OR_RETURN(options->etcd_certificates, CertificatesOf(lines, *etcd));
  REPOTXN_RETURN_IF_ERROR(ReadEtcdUser(lines, *etcd, options));
  REPOTXN_RETURN_IF_ERROR(ReadEtcdPrefix(lines, *etcd, options));
  const Json* const endpoints = FindField(*etcd, "endpoints");
  if (endpoints == nullptr || !endpoints->is_array() || endpoints->empty()) {
    return FieldError(lines, *etcd, "endpoints", "expected a list of HOST:PORT");
  }
  for (const Json& endpoint : *endpoints) {
    const std::string address(endpoint.is_string() ? storage::StripSpaces(SpellingOf(endpoint)) : "");
    // Only gRPC's ipv4: and ipv6: targets can hold several addresses.
    if (!IsOneWord(address) ||
        (absl::StrContains(address, ',') && !absl::StartsWith(address, "ipv"))) {
      return ErrorAt(lines, endpoint, "invalid etcd endpoint: expected a string with one HOST:PORT");
    }
    if (const auto parsed = ParseEtcdEndpoint(address); !parsed.ok()) return ErrorAt(lines, endpoint, parsed.status().message());
    options->endpoints.emplace_back(address);
  }
  const absl::Status checked = CheckEtcdOptions(EtcdOptionsOf(*options));
  return checked.ok() ? checked : ErrorAt(lines, *etcd, checked.message());
}

absl::Status ReadLease(const JsonLines& lines, const Json& file, NodeOptions* options) {
  REPOTXN_ASSIGN_OR_RETURN(const std::string text, TextOf(lines, file, "lease"));
  if (text.empty()) return absl::OkStatus();
  const auto lease = storage::ParseTimeSpan(text, kNodeLeaseMax, storage::BareNumber::kRefused);
  if (!lease.ok() || *lease < kNodeLeaseMin) {
    return FieldError(lines, file, "lease", "expected a duration from 1s to 5m, with its unit");
  }
  options->lease = *lease;
  return absl::OkStatus();
}

absl::StatusOr<NodeOptions> ReadNodeFile(absl::string_view text) {
  JsonLines lines;
  const auto read = storage::ReadJson(text, {.depth_max = kNodeFileDepthMax, .ignore_name_case = true, .lines = &lines});
  if (!read.has_value()) {
    const auto& [message, field] = read.error();
    return absl::InvalidArgumentError(absl::StrCat(message, field.empty() ? "" : ": ", field));
  }
  const Json& file = *read;
  REPOTXN_RETURN_IF_ERROR(CheckFields(lines, file, "the file", {"store", "node", "nodes", "listen", "etcd", "certificates", "lease", "reader"}));
  NodeOptions options;
  REPOTXN_ASSIGN_OR_RETURN(const std::string store, TextOf(lines, file, "store"));
  const auto id = StoreId::FromHex(store);
  if (!id.ok()) return FieldError(lines, file, "store", "expected 32 hex digits, the same on every node");
  options.store = *id;
  if (const Json* const reader = FindField(file, "reader")) {
    const auto is_on = storage::ParseSwitch(SpellingOf(*reader));
    if (!is_on.ok()) return FieldError(lines, file, "reader", "expected true or false");
    options.is_reader = *is_on;
  }
  REPOTXN_RETURN_IF_ERROR(ReadNodes(lines, file, &options));
  REPOTXN_ASSIGN_OR_RETURN(options.listen_address, TextOf(lines, file, "listen"));
  if (!options.listen_address.empty() &&
      (!IsOneWord(options.listen_address) || IsHttpUrl(options.listen_address) || !absl::StrContains(options.listen_address, ':'))) {
    return FieldError(lines, file, "listen", "expected HOST:PORT");
  }
  REPOTXN_RETURN_IF_ERROR(ReadEtcd(lines, file, &options));
  if (const Json* const certificates = FindField(file, "certificates")) {
    REPOTXN_RETURN_IF_ERROR(CheckFields(lines, *certificates, "certificates", {"ca", "certificate", "key"}));
    REPOTXN_ASSIGN_OR_RETURN(options.certificates, CertificatesOf(lines, *certificates));
    if (!HasAllOrNone(options.certificates)) {
      return ErrorAt(lines, *certificates, "certificates needs ca, certificate and key, or none of them");
    }
  }
  REPOTXN_RETURN_IF_ERROR(ReadLease(lines, file, &options));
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
