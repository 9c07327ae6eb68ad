#include "cluster/node/setup_check.h"

#include <atomic>
#include <memory>
#include <optional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "cluster/base/node_certificate.h"
#include "cluster/etcd/etcd_client.h"
#include "cluster/etcd/etcd_compactor.h"
#include "cluster/node/node_setup.h"
#include "storage/clock.h"
#include "storage/os/address_probe.h"
#include "storage/status_macros.h"
#include "wal/replicated/replica_rows.h"

namespace repotxn::cluster {
namespace {

constexpr absl::Duration kSetupTimeout = absl::Seconds(3);
// etcd derives it from the token "etcd-cluster" and the peer URL http://localhost:2380.
constexpr uint64_t kDefaultEtcdId = 0xcdf818194e3a8c32;

class SetupCheck {
 public:
  explicit SetupCheck(const NodeOptions& options) : options_(options), keys_(options.store) {}

  std::vector<SetupFinding> Run() && {
    const std::optional<GrpcPeerLink::Certificates> pem = CheckCertificate();
    for (const std::string& endpoint : options_.endpoints) CheckEndpoint(endpoint);
    if (etcd_ != nullptr) CheckStoreInEtcd();
    if (pem) CheckNodes(*pem);
    return std::move(findings_);
  }

 private:
  using enum SetupFinding::Result;

  void Add(std::string subject, SetupFinding::Result result, absl::string_view detail) {
    findings_.push_back({std::move(subject), result, std::string(detail)});
  }

  std::optional<GrpcPeerLink::Certificates> CheckCertificate() {
    absl::StatusOr<LoadedCertificates> loaded = LoadNodeCertificates(options_);
    if (!loaded.ok()) {
      Add("certificate", kError, loaded.status().message());
      return std::nullopt;
    }
    const std::string expiry = ExpiryWarning(loaded->expiry, storage::Clock::System()->Now());
    if (loaded->pem.is_empty()) {
      Add("certificate", kWarning, "there is none, so all nodes must be on loopback");
    } else if (!expiry.empty()) {
      Add("certificate", kWarning, absl::StrCat("the node ", expiry));
    } else {
      Add("certificate", kOk,
          absl::FormatTime("valid until %Y-%m-%d", loaded->expiry, absl::UTCTimeZone()));
    }
    return std::move(loaded->pem);
  }

  // Each one is asked by itself, because a client passes over an endpoint that fails.
  void CheckEndpoint(const std::string& endpoint) {
    const std::string subject = absl::StrCat("etcd ", endpoint);
    NodeOptions alone = options_;
    alone.endpoints = {endpoint};
    absl::StatusOr<std::unique_ptr<EtcdSequencer>> etcd = MakeSequencer(alone);
    const absl::Status access =
        etcd.ok() ? (*etcd)->CheckAccess(keys_.record(), kSetupTimeout) : etcd.status();
    if (!access.ok()) return Add(subject, kError, access.message());
    const uint64_t id = (*etcd)->identity()->seen();
    if (etcd_ != nullptr && id != etcd_id()) {
      return Add(subject, kError,
                 absl::StrFormat("it belongs to the cluster %x, but an earlier endpoint to %x", id,
                                 etcd_id()));
    }
    const auto members = (*etcd)->client()->AskMembers();
    const std::string version = members.empty() ? "unknown" : members.front().version();
    const std::string detail = absl::StrFormat("cluster id %x, version %s", id, version);
    if (members.empty()) {
      // Recent versions answer the status request only for root, but the member may also have
      // stopped.
      const absl::Status again = (*etcd)->CheckAccess(keys_.record(), kSetupTimeout);
      if (!again.ok()) return Add(subject, kError, again.message());
      Add(subject, kOk, absl::StrCat(detail, " (etcd may tell it only to root)"));
    } else {
      Add(subject, kOk, detail);
    }
    if (etcd_ != nullptr) return;
    etcd_ = *std::move(etcd);
    if (id != kDefaultEtcdId) return;
    Add("etcd cluster id", kWarning,
        "every etcd that is started with the default options has this id, so a node cannot tell "
        "them apart; start a new etcd with its own --initial-cluster-token");
  }

  void CheckStoreInEtcd() {
    // etcd checks the permission for a change whether or not the condition holds. No record is "-".
    const auto tried = etcd_->Propose({.expectations = {{keys_.record(), "-"}},
                                       .changes = {{keys_.claim(), "", ""}},
                                       .reads = {{keys_.record(), "", 0}}},
                                      kSetupTimeout);
    if (!tried.ok()) return Add("etcd keys", kError, tried.status().message());
    Add("etcd keys", kOk,
        absl::StrCat("may write below ", options_.etcd_prefix,
                     tried->reads.front().empty() ? "; the store is not there yet"
                                                  : "; the store is there"));
    EtcdCompactor compactor(etcd_.get(), options_.etcd_space.compact, storage::Clock::System());
    compactor.Survey(absl::ZeroDuration());
    std::string obstacle = compactor.obstacle();
    if (obstacle.empty() && !options_.etcd_user.empty() && options_.etcd_user != "root")
      obstacle = "newer versions let only root compact";
    if (obstacle.empty()) return;
    Add("etcd compaction", kWarning,
        absl::StrCat("etcd must run with --auto-compaction-retention, or it fills up; the node ",
                     "cannot compact it because ", obstacle));
  }

  void CheckNodes(GrpcPeerLink::Certificates pem) {
    GrpcPeerLink::Options settings = LinkOptionsOf(options_, options_.self, std::move(pem));
    const GrpcPeerLink::Options own = settings;
    settings.listen_address = GrpcPeerLink::Options().listen_address;
    settings.on_identity = [this](const wal::NodeName&, const GrpcPeerLink::Identity& identity) {
      etcd_of_peer_.store(identity.etcd);
    };
    const auto link = GrpcPeerLink::Create(std::move(settings));
    if (!link.ok()) return Add("nodes", kError, link.status().message());
    for (const auto& [name, addresses] : options_.nodes) {
      const std::string subject = absl::StrCat("node ", name.text());
      const absl::Status answered = Greet(link->get(), name);
      if (answered.ok()) {
        Add(subject, kOk, absl::StrCat("runs at ", addresses.peer));
      } else if (is_stranger_) {
        Add(subject, kError, absl::StrCat(addresses.peer, " answers, but ", answered.message()));
      } else if (name == options_.self && !absl::IsFailedPrecondition(answered)) {
        const absl::Status listens = GrpcPeerLink::Create(own).status();
        Add(subject, listens.ok() ? kOk : kError,
            listens.ok() ? absl::StrCat("can listen on ", own.listen_address) : listens.message());
      } else {
        ExplainSilence(subject, addresses.peer, answered);
      }
    }
  }

  // kFailedPrecondition if the node answers and belongs to another etcd.
  absl::Status Greet(GrpcPeerLink* link, const wal::NodeName& node) {
    etcd_of_peer_.store(0);
    is_stranger_ = false;
    REPOTXN_ASSIGN_OR_RETURN(const std::string answer,
                             link->Call(node, kLinkHelloMethod, "", {}, {}, kSetupTimeout));
    const auto named = wal::NodeName::Parse(answer);
    const bool has_other_name = named.ok() && named->plain() != node;
    const uint64_t theirs = etcd_of_peer_.load();
    is_stranger_ = has_other_name || (etcd_ != nullptr && theirs != 0 && theirs != etcd_id());
    if (!is_stranger_) return absl::OkStatus();
    if (has_other_name)
      return absl::FailedPreconditionError(absl::StrCat("it is node ", named->plain().text()));
    return absl::FailedPreconditionError(absl::StrFormat(
        "it belongs to the etcd %x, but the endpoints lead to %x; if etcd is being moved, restart "
        "all nodes with the new endpoints and run `cluster restore`",
        theirs, etcd_id()));
  }

  void ExplainSilence(const std::string& subject, const std::string& address,
                      const absl::Status& failure) {
    const storage::Presence presence = storage::ProbeAddress(address, kSetupTimeout);
    if (presence == storage::Presence::kListens) {
      Add(subject, kError,
          absl::StrCat(address, " is in use, but not by that node with a matching configuration ",
                       "and authority: ", failure.message()));
    } else if (presence == storage::Presence::kRefused) {
      Add(subject, kWarning, absl::StrCat("does not run at ", address, " yet"));
    } else {
      Add(subject, kError,
          absl::StrCat("cannot reach ", address, "; check the address, routes and firewalls"));
    }
  }

  uint64_t etcd_id() const { return etcd_->identity()->seen(); }

  const NodeOptions& options_;
  const wal::ReplicaKeys keys_;
  std::unique_ptr<EtcdSequencer> etcd_;  // At the first endpoint that has answered.
  std::atomic<uint64_t> etcd_of_peer_{0};
  bool is_stranger_ = false;  // The node that was greeted last has another name or etcd.
  std::vector<SetupFinding> findings_;
};

}  // namespace

std::vector<SetupFinding> CheckSetup(const NodeOptions& options) {
  if (const absl::Status valid = CheckNodeOptions(options); !valid.ok())
    return {{"file", SetupFinding::Result::kError, std::string(valid.message())}};
  return SetupCheck(options).Run();
}

}  // namespace repotxn::cluster
