#include "cluster/health/etcd_binding.h"

#include <algorithm>
#include <map>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "cluster/peers/member_directory.h"
#include "storage/base/check.h"
#include "storage/base/errno_status.h"
#include "storage/base/unknown_outcome.h"
#include "storage/log.h"
#include "storage/status_macros.h"
#include "txn/format/layout.h"
#include "wal/format/byte_order.h"

namespace repotxn::cluster {
namespace {

constexpr absl::Duration kEtcdLookTimeout = absl::Seconds(1);
constexpr absl::Duration kBindingTimeout = absl::Seconds(10);

storage::StorePath EtcdBindingFile() { return txn::layout::Metadata() / "ETCD_ID"; }
std::string EtcdBindingText(uint64_t id) { return absl::StrFormat("%016x\n%016x\n", id, id); }

}  // namespace

absl::StatusOr<uint64_t> ReadEtcdBinding(storage::FileSystem& fs) {
  const absl::StatusOr<std::string> text = storage::ReadFile(fs, EtcdBindingFile(), 64);
  if (storage::HasVanished(text.status())) return 0;
  if (!absl::IsOutOfRange(text.status())) REPOTXN_RETURN_IF_ERROR(text.status());
  uint64_t id = 0;
  if (text.ok() && absl::SimpleHexAtoi(text->substr(0, 16), &id) && *text == EtcdBindingText(id))
    return id;
  return absl::DataLossError(
      "meta/ETCD_ID is damaged: expected etcd's cluster id on two lines; you may remove it if the "
      "cluster file names the same etcd as before");
}

EtcdBinding::EtcdBinding(storage::FileSystem* fs, EtcdSequencer* sequencer,
                         wal::SequencedReplicator* log, wal::PeerLink* link)
    : fs_(fs), sequencer_(sequencer), log_(log), link_(link), saved_(0) {
  // If this read fails, the id of the sequencer is only saved once more.
  saved_ = ReadEtcdBinding(*fs).value_or(0);
  served_.AddPlain(kEtcdBindingMethod,
                   [this](const std::string& header) { return Answer(header); });
}

absl::Status EtcdBinding::Bind(uint64_t id) {
  REPOTXN_DCHECK(id != 0);
  const storage::MutexLock lock(&mutex_);
  const storage::StorePath temporary = txn::layout::Staging() / "ETCD_ID";
  REPOTXN_RETURN_IF_ERROR(storage::WriteFileSynced(*fs_, temporary, EtcdBindingText(id)));
  REPOTXN_RETURN_IF_ERROR(fs_->Rename(temporary, EtcdBindingFile()));
  REPOTXN_RETURN_IF_ERROR(fs_->SyncDirectory(txn::layout::Metadata()));
  saved_.store(id);
  sequencer_->identity()->Bind(id);
  return absl::OkStatus();
}

void EtcdBinding::BindIfUnbound() {
  if (saved_.load() != 0 || !log_->record()) return;
  EtcdIdentity* const identity = sequencer_->identity();
  // It holds for this process even while the disk refuses the file.
  if (identity->bound() == 0) identity->Bind(identity->seen());
  if (identity->bound() == 0) return;
  if (const absl::Status saved = Bind(identity->bound());
      !saved.ok() && !has_warned_.exchange(true))
    storage::LogWarning(absl::StrCat("cannot save etcd's id; trying again: ", saved.message()));
}

absl::StatusOr<std::string> EtcdBinding::Answer(absl::string_view header) {
  EtcdIdentity* const identity = sequencer_->identity();
  if (header.size() == 16 && wal::Load64(header, 0) != 0) {
    // First, so that the node does not take the log in the new etcd as it finds it.
    log_->NoteEpoch(wal::Load64(header, 8));
    REPOTXN_RETURN_IF_ERROR(Bind(wal::Load64(header, 0)));
    storage::LogWarning(
        absl::StrFormat("this node now belongs to the etcd cluster %x", identity->bound()));
  } else if (!header.empty()) {
    return absl::InvalidArgumentError("invalid request: expected a cluster id and an epoch");
  } else if (identity->seen() == 0 || identity->seen() == identity->bound()) {
    // Another cluster may have taken its place since the last answer.
    absl::Status read = sequencer_->Read({log_->keys().record(), "", 0}, kEtcdLookTimeout).status();
    if (identity->seen() == 0) return read;
  }
  std::string ids;
  wal::Append64(identity->seen(), &ids);
  wal::Append64(identity->bound(), &ids);
  return ids;
}

absl::StatusOr<bool> EtcdBinding::BindAll(const wal::ReplicaViews& views) {
  const auto ask = [this](const wal::NodeName& node, absl::string_view header) {
    return node == log_->self()
               ? Answer(header)
               : link_->Call(node, kEtcdBindingMethod, header, {}, {}, kBindingTimeout);
  };
  std::map<uint64_t, std::vector<wal::NodeName>> by_etcd;
  std::vector<wal::NodeName> moving;
  uint64_t epoch = 0;
  for (const auto& [node, view] : views) {
    epoch = std::max(epoch, view.epoch);
    const absl::StatusOr<std::string> ids = ask(node, "");
    if (!ids.ok() || ids->size() != 16) {
      return absl::UnavailableError(absl::StrCat("cannot tell which etcd node ", node.text(),
                                                 " uses: ", ids.status().message()));
    }
    const uint64_t seen = wal::Load64(*ids, 0), bound = wal::Load64(*ids, 8);
    by_etcd[seen].push_back(node);
    if (bound != 0 && bound != seen) moving.push_back(node);
  }
  if (by_etcd.size() > 1) {
    const auto describe = [](std::string* out, const auto& etcd) {
      absl::StrAppendFormat(out, "%x for %s", etcd.first, PlainNames(etcd.second));
    };
    return absl::FailedPreconditionError(absl::StrCat(
        "the nodes use different etcd clusters (", absl::StrJoin(by_etcd, "; ", describe),
        "): give all of them the same endpoints first"));
  }
  if (moving.empty()) return false;
  // If most nodes stay, the log goes on where it is, and the others only join them.
  const bool moves_log = 2 * moving.size() >= views.size();
  std::string order;
  wal::Append64(by_etcd.begin()->first, &order);
  wal::Append64(moves_log ? epoch + 1 : 0, &order);
  for (const wal::NodeName& node : moving) {
    REPOTXN_RETURN_IF_ERROR(storage::WithUnknownOutcome(ask(node, order).status()));
  }
  return true;
}

}  // namespace repotxn::cluster
