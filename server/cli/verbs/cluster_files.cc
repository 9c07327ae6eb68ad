#include "server/cli/verbs/cluster_files.h"

#include <algorithm>
#include <map>
#include <set>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "server/cli/base/certificates.h"
#include "storage/id128.h"
#include "storage/os/address_probe.h"
#include "storage/os/host_file.h"
#include "storage/os/host_paths.h"
#include "storage/posix_file_system.h"
#include "storage/random.h"
#include "storage/status_macros.h"
#include "storage/text/setting_value.h"
#include "wal/node_name.h"
#include "wal/replicated/replica_rows.h"

namespace repotxn::cli {
namespace {

using FileTexts = std::map<std::string, std::string>;

// No node can have this name.
constexpr const char* kAuthorityDirectory = "_authority";
constexpr int64_t kSetupFileBytesMax = 1 << 20;

std::string HostAndPort(const std::string& host, int port) {
  return absl::StrContains(host, ':') ? absl::StrCat("[", host, "]:", port)
                                      : absl::StrCat(host, ":", port);
}

// On its own machine a host's name often resolves to loopback, where nobody else can call it.
std::string ListenAddress(const PlannedNode& node, int port) {
  return HostAndPort(IsIpAddress(node.host) || node.host == "localhost" ? node.host : "0.0.0.0",
                     port);
}

bool IsHostName(absl::string_view host) {
  const auto is_label = [](absl::string_view label) {
    return !label.empty() && label.size() < 64 && label.front() != '-' &&
           absl::c_all_of(label,
                          [](unsigned char c) { return absl::ascii_isalnum(c) || c == '-'; });
  };
  const std::vector<absl::string_view> labels = absl::StrSplit(host, '.');
  // A last label of digits is a mistyped address.
  return host.size() < 254 && absl::c_all_of(labels, is_label) &&
         labels.back().find_first_not_of("0123456789") != absl::string_view::npos;
}

bool ReadPort(absl::string_view digits, int* port) {
  return digits.find_first_not_of("0123456789") == absl::string_view::npos &&
         absl::SimpleAtoi(digits, port) && *port >= 1 && *port <= 65535;
}

absl::Status CheckPlannedNodes(const std::vector<PlannedNode>& nodes) {
  const auto members =
      static_cast<size_t>(std::ranges::count(nodes, false, &PlannedNode::is_reader));
  if (members == 0) return absl::InvalidArgumentError("expected a node that is not a reader");
  if (members > wal::kReplicasMax)
    return absl::InvalidArgumentError(
        absl::StrCat("expected at most ", wal::kReplicasMax, " nodes, apart from readers"));
  std::set<std::string> used;
  for (const PlannedNode& node : nodes) {
    for (const std::string& part :
         {"the name " + node.name, "the address " + HostAndPort(node.host, node.peer_port),
          "the address " + HostAndPort(node.host, node.http_port)}) {
      if (!used.insert(part).second) return absl::InvalidArgumentError(part + " is used twice");
    }
  }
  return absl::OkStatus();
}

absl::Status CheckPlannedEtcd(const ClusterPlan& plan) {
  if (plan.endpoints.empty())
    return absl::InvalidArgumentError("--etcd is missing: expected the endpoints of etcd");
  for (absl::string_view endpoint : plan.endpoints) {
    const bool has_scheme =
        absl::ConsumePrefix(&endpoint, "http://") || absl::ConsumePrefix(&endpoint, "https://");
    absl::ConsumeSuffix(&endpoint, "/");
    const auto parsed = ParsePlannedNode(absl::StrCat("etcd=", endpoint));
    if (!parsed.ok() ||
        HostAndPort(parsed->host, parsed->peer_port) != absl::AsciiStrToLower(endpoint)) {
      return absl::InvalidArgumentError(
          "invalid value for --etcd: expected a comma-separated list of HOST:PORT, each with or "
          "without http:// or https://");
    }
    // The nodes would refuse such a file, and this command does not write theirs a second time.
    if (!has_scheme && plan.etcd_ca.empty() && plan.etcd_certificate.empty() &&
        !storage::IsLoopbackHost(parsed->host)) {
      return absl::InvalidArgumentError(absl::StrCat(
          "etcd holds hooks and configuration, and would be reached in clear text: write https://",
          endpoint, " or give --etcd-ca, or write http://", endpoint, " to allow that"));
    }
  }
  if (plan.etcd_certificate.empty() != plan.etcd_key.empty())
    return absl::InvalidArgumentError("--etcd-certificate and --etcd-key must be given together");
  if (plan.etcd_user.empty() != plan.etcd_password_file.empty())
    return absl::InvalidArgumentError(
        "--etcd-user and --etcd-password-file must be given together");
  return absl::OkStatus();
}

absl::StatusOr<std::string> ReadInputFile(const std::string& path) {
  auto text = storage::ReadHostFile(storage::ExpandHomeUnlessPresent(path), kSetupFileBytesMax);
  if (text.ok() && !text->empty()) return text;
  return absl::InvalidArgumentError(
      absl::StrCat("cannot read ", path, ": expected a file of 1 byte to 1 MiB"));
}

// Returns the "etcd" of a cluster file, and adds the files that it names.
absl::StatusOr<admin::Json> PlanEtcd(const ClusterPlan& plan, FileTexts* files) {
  admin::Json etcd = {{"endpoints", plan.endpoints}};
  if (!plan.etcd_user.empty()) etcd["user"] = plan.etcd_user;
  if (!plan.etcd_prefix.empty()) etcd["prefix"] = plan.etcd_prefix;
  const struct {
    const char* field;
    const std::string& source;
    const char* copy;
  } inputs[] = {{"ca", plan.etcd_ca, "etcd-ca.pem"},
                {"certificate", plan.etcd_certificate, "etcd-client.pem"},
                {"key", plan.etcd_key, "etcd-client.key"},
                {"password_file", plan.etcd_password_file, "etcd.password"}};
  for (const auto& input : inputs) {
    if (input.source.empty()) continue;
    REPOTXN_ASSIGN_OR_RETURN((*files)[input.copy], ReadInputFile(input.source));
    etcd[input.field] = input.copy;
  }
  return etcd;
}

absl::Status PlaceDirectory(storage::FileSystem& root, const std::string& name,
                            const FileTexts& files) {
  const storage::StorePath partial = storage::StorePath::Literal(".partial");
  REPOTXN_RETURN_IF_ERROR(storage::RemoveTree(root, partial));
  REPOTXN_RETURN_IF_ERROR(root.MakeDirectory(partial, 0700));
  for (const auto& [file, text] : files) {
    const bool is_public =
        file.ends_with(".pem") || file.ends_with(".json") || file.ends_with(".conf");
    REPOTXN_RETURN_IF_ERROR(
        storage::WriteFileSynced(root, partial / file, text, is_public ? 0644 : 0600));
  }
  REPOTXN_RETURN_IF_ERROR(root.SyncDirectory(partial));
  REPOTXN_RETURN_IF_ERROR(root.Rename(partial, storage::StorePath() / name));
  return root.SyncDirectory(storage::StorePath());
}

// What all nodes have in common, and the key that signs their certificates.
absl::StatusOr<FileTexts> ReadOrMakeAuthority(storage::FileSystem& root, std::string store,
                                              absl::Time now) {
  const storage::StorePath directory = storage::StorePath::Literal(kAuthorityDirectory);
  FileTexts files;
  REPOTXN_ASSIGN_OR_RETURN(const bool exists, storage::Exists(root, directory));
  if (exists) {
    for (const char* const name : {"ca.pem", "ca.key", "store-id", "tokens"}) {
      REPOTXN_ASSIGN_OR_RETURN(files[name],
                               storage::ReadFile(root, directory / name, kSetupFileBytesMax));
    }
    return files;
  }
  REPOTXN_ASSIGN_OR_RETURN(const auto entries, root.List(storage::StorePath()));
  if (absl::c_any_of(entries, [](const auto& entry) { return entry.name != ".partial"; })) {
    return absl::AlreadyExistsError(
        "the directory has other files: expected a new one, or one that `cluster init` has "
        "written");
  }
  if (store.empty()) store = storage::NewId<StoreId>(*storage::SystemRandom()).ToHex();
  std::string token(24, '\0');
  storage::SystemRandom()->Fill(token.data(), token.size());
  REPOTXN_ASSIGN_OR_RETURN(const KeyPair authority, MakeAuthority("repotxn " + store, now));
  files = {{"ca.pem", authority.certificate},
           {"ca.key", authority.key},
           {"store-id", store + "\n"},
           {"tokens", absl::BytesToHexString(token) + " operator admin\n"}};
  REPOTXN_RETURN_IF_ERROR(PlaceDirectory(root, kAuthorityDirectory, files));
  return files;
}

// A certificate is valid only as long as its authority, so that is extended before it signs.
absl::Status RenewAuthority(storage::FileSystem& root, absl::Time now, KeyPair* authority) {
  REPOTXN_ASSIGN_OR_RETURN(const std::string extended, ExtendAuthority(*authority, now));
  if (std::exchange(authority->certificate, extended) == extended) return absl::OkStatus();
  const storage::StorePath directory = storage::StorePath::Literal(kAuthorityDirectory);
  REPOTXN_RETURN_IF_ERROR(storage::WriteFileSynced(root, directory / "ca.new", extended, 0644));
  REPOTXN_RETURN_IF_ERROR(root.Rename(directory / "ca.new", directory / "ca.pem"));
  return root.SyncDirectory(directory);
}

// A node whose file lacks the others would found a second cluster if etcd lost the store's record.
absl::Status CheckNamesOldNodes(storage::FileSystem& root, const ClusterPlan& plan) {
  REPOTXN_ASSIGN_OR_RETURN(const auto entries, root.List(storage::StorePath()));
  for (const auto& entry : entries) {
    const auto is_it = [&entry](const PlannedNode& node) { return node.name == entry.name; };
    if (!wal::NodeName::Parse(entry.name).ok() || absl::c_any_of(plan.nodes, is_it)) continue;
    const storage::StorePath file = storage::StorePath() / entry.name / (entry.name + ".json");
    if (!root.Stat(file).ok()) continue;
    return absl::AlreadyExistsError(absl::StrCat(
        "it has the files of node ", entry.name,
        ", which is not in the list: name all nodes, old and new, or remove the directory of one "
        "that has left the cluster"));
  }
  return absl::OkStatus();
}

admin::Json PlannedAddresses(const PlannedNode& node) {
  return {{"peer", HostAndPort(node.host, node.peer_port)}, {"url", node.url()}};
}

// `cluster` has the fields that are equal for all nodes. Names in the working directory come before
// those beside a configuration, so the files that differ between nodes have the node's name.
absl::StatusOr<FileTexts> PlanNode(const PlannedNode& node, admin::Json cluster, FileTexts files,
                                   const KeyPair& authority, absl::Time now) {
  const std::string& name = node.name;
  const std::string own = "node-" + name;
  const std::string https = "https-" + name;
  REPOTXN_ASSIGN_OR_RETURN(const KeyPair peer,
                           IssueCertificate(authority, CertificateUse::kNode, name, now));
  REPOTXN_ASSIGN_OR_RETURN(const KeyPair server,
                           IssueCertificate(authority, CertificateUse::kHttps, node.host, now));
  cluster["node"] = name;
  if (node.is_reader) {
    cluster["nodes"][name] = PlannedAddresses(node);
    cluster["reader"] = true;
  }
  cluster["listen"] = ListenAddress(node, node.peer_port);
  cluster["certificates"] = {
      {"ca", "ca.pem"}, {"certificate", own + ".pem"}, {"key", own + ".key"}};
  files["ca.pem"] = authority.certificate;
  files[own + ".pem"] = peer.certificate;
  files[own + ".key"] = peer.key;
  files[https + ".pem"] = server.certificate;
  files[https + ".key"] = server.key;
  files[name + ".json"] = cluster.dump(2, ' ', false, admin::Json::error_handler_t::replace) + "\n";
  files[name + ".conf"] =
      absl::StrCat("listen = \"", ListenAddress(node, node.http_port), "\"\ncluster = \"", name,
                   ".json\"\ntoken-file = tokens\ntls-cert = ", https, ".pem\ntls-key = ", https,
                   ".key\ntls-ca = ca.pem\n");
  return files;
}

}  // namespace

std::string PlannedNode::url() const { return "https://" + HostAndPort(host, http_port); }

absl::StatusOr<PlannedNode> ParsePlannedNode(absl::string_view text) {
  const auto invalid = [text](absl::string_view expected) {
    return absl::InvalidArgumentError(absl::StrCat("invalid node ", text, ": expected ", expected));
  };
  constexpr const char* kForm =
      "NAME=HOST[:PEER-PORT[:HTTP-PORT]], with an IPv6 address in brackets";
  const size_t equals = text.find('=');
  if (equals == absl::string_view::npos) return invalid(kForm);
  const auto name = wal::NodeName::Parse(text.substr(0, equals));
  if (!name.ok() || *name != name->plain())
    return invalid("a name of 1 to 23 characters from [a-z0-9-]");
  absl::string_view rest = text.substr(equals + 1);
  const bool is_bracketed = absl::ConsumePrefix(&rest, "[");
  PlannedNode node = {name->text(),
                      absl::AsciiStrToLower(rest.substr(0, rest.find(is_bracketed ? ']' : ':')))};
  rest.remove_prefix(node.host.size());
  if (is_bracketed && !(absl::ConsumePrefix(&rest, "]") && absl::StrContains(node.host, ':')))
    return invalid(kForm);
  if (!IsIpAddress(node.host) && !IsHostName(node.host)) return invalid(kForm);
  if (node.host == "0.0.0.0" || node.host == "::")
    return invalid("the address at which the other nodes reach it");
  const std::vector<absl::string_view> ports = absl::StrSplit(rest, ':');
  if (!ports[0].empty() || ports.size() > 3 ||
      (ports.size() > 1 && !ReadPort(ports[1], &node.peer_port)) ||
      (ports.size() > 2 && !ReadPort(ports[2], &node.http_port))) {
    return invalid(kForm);
  }
  return node;
}

absl::StatusOr<ClusterPlan> ReadClusterPlan(const AdminArguments& arguments) {
  ClusterPlan plan;
  plan.directory = arguments.Operand(0);
  if (plan.directory.empty() || ParsePlannedNode(plan.directory).ok())
    return absl::InvalidArgumentError("expected a directory before the nodes");
  for (size_t i = 1; i < arguments.operands.size(); ++i) {
    REPOTXN_ASSIGN_OR_RETURN(plan.nodes.emplace_back(), ParsePlannedNode(arguments.operands[i]));
  }
  const std::vector<std::string> readers =
      absl::StrSplit(arguments.Option("readers"), absl::ByAnyChar(", "), absl::SkipEmpty());
  for (const std::string& name : readers) {
    const auto node = std::ranges::find(plan.nodes, name, &PlannedNode::name);
    if (node == plan.nodes.end()) {
      return absl::InvalidArgumentError(
          "invalid value for --readers: expected names of the given nodes");
    }
    node->is_reader = true;
  }
  const std::string endpoints = arguments.Option("etcd");
  plan.endpoints = absl::StrSplit(endpoints, absl::ByAnyChar(", "), absl::SkipEmpty());
  plan.etcd_user = arguments.Option("etcd-user");
  plan.etcd_prefix = arguments.Option("etcd-prefix");
  plan.etcd_ca = arguments.Option("etcd-ca");
  plan.etcd_certificate = arguments.Option("etcd-certificate");
  plan.etcd_key = arguments.Option("etcd-key");
  plan.etcd_password_file = arguments.Option("etcd-password-file");
  plan.store_id = arguments.Option("store-id");
  if (!plan.store_id.empty() && !StoreId::FromHex(plan.store_id).ok())
    return absl::InvalidArgumentError("invalid value for --store-id: expected 32 hex digits");
  REPOTXN_RETURN_IF_ERROR(CheckPlannedNodes(plan.nodes));
  REPOTXN_RETURN_IF_ERROR(CheckPlannedEtcd(plan));
  return plan;
}

absl::StatusOr<std::vector<std::string>> WriteClusterFiles(const ClusterPlan& plan,
                                                           absl::Time now) {
  FileTexts shared;
  admin::Json cluster = {{"store", ""}, {"node", ""}};
  for (const PlannedNode& node : plan.nodes) {
    if (!node.is_reader) cluster["nodes"][node.name] = PlannedAddresses(node);
  }
  REPOTXN_ASSIGN_OR_RETURN(cluster["etcd"], PlanEtcd(plan, &shared));
  REPOTXN_ASSIGN_OR_RETURN(const std::string path, storage::AbsoluteHostPath(plan.directory));
  REPOTXN_RETURN_IF_ERROR(storage::MakeRootDirectory(path));
  REPOTXN_ASSIGN_OR_RETURN(const auto root, storage::OpenPosixFileSystem(path));
  REPOTXN_ASSIGN_OR_RETURN(FileTexts authority, ReadOrMakeAuthority(*root, plan.store_id, now));
  const std::string store(absl::StripAsciiWhitespace(authority["store-id"]));
  if (!plan.store_id.empty() && !absl::EqualsIgnoreCase(store, plan.store_id))
    return absl::AlreadyExistsError(
        absl::StrCat("the directory is for the store ", store,
                     ": another store, also a restored one, needs a new directory"));
  REPOTXN_RETURN_IF_ERROR(CheckNamesOldNodes(*root, plan));
  cluster["store"] = store;
  KeyPair signer = {authority["ca.pem"], authority["ca.key"]};
  shared["tokens"] = authority["tokens"];
  std::vector<std::string> written;
  for (const PlannedNode& node : plan.nodes) {
    REPOTXN_ASSIGN_OR_RETURN(const bool exists,
                             storage::Exists(*root, storage::StorePath() / node.name));
    if (exists) continue;
    REPOTXN_RETURN_IF_ERROR(RenewAuthority(*root, now, &signer));
    REPOTXN_ASSIGN_OR_RETURN(const FileTexts files, PlanNode(node, cluster, shared, signer, now));
    REPOTXN_RETURN_IF_ERROR(PlaceDirectory(*root, node.name, files));
    written.push_back(node.name);
  }
  if (!written.empty()) return written;
  return absl::AlreadyExistsError(
      "every node has its directory already; remove those that are to be written again");
}

}  // namespace repotxn::cli
