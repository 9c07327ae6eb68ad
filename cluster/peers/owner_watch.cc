#include "cluster/peers/owner_watch.h"

#include <algorithm>

#include "storage/base/check.h"
#include "wal/transfer/peer_handlers.h"

namespace repotxn::cluster {
namespace {

constexpr int kRefusalsMin = 2;

}  // namespace

OwnerWatch::Finding OwnerWatch::Look(const wal::ReplicaRecord& record) {
  REPOTXN_DCHECK(record.owner != self_ && !record.owner.IsNone());
  if (record.epoch != epoch_) {
    epoch_ = record.epoch;
    has_answered_ = false;
    refusals_ = 0;
  }
  const auto answer = link_->Call(record.owner, kPingMethod, "", {}, {}, kPingTimeout);
  if (answer.ok()) {
    has_answered_ = true;
    unrefused_ = 0;
  }
  is_owner_writable_ = answer.ok() && answer->empty();
  const bool lacks_etcd = answer.ok() && *answer == kPingWithoutEtcd;
  if (!lacks_etcd && (answer.ok() || !has_answered_ || !IsGone(record.owner, answer.status()))) {
    refusals_ = 0;
    return answer.ok() ? Finding::kAnswers : Finding::kSilent;
  }
  if (++refusals_ < kRefusalsMin) return Finding::kSilent;
  const absl::Duration now = clock_->Monotonic();
  if (refusals_ == kRefusalsMin) gone_since_ = now;
  if (now - gone_since_ < TurnBehind(record)) return Finding::kSilent;
  return lacks_etcd ? Finding::kWithoutEtcd : Finding::kReplace;
}

bool OwnerWatch::IsGone(const wal::NodeName& owner, const absl::Status& answer) {
  // It listens again, and does not know yet what it knew before: a new process, which opens its store.
  if (wal::IsStartingOrStopping(answer)) return true;
  const absl::Duration now = clock_->Monotonic();
  if (unrefused_ == kQuickProbesMax && now < probed_at_ + kProbePeriod) return false;
  probed_at_ = now;
  const bool is_gone = link_->IsGone(owner, kPingTimeout);
  unrefused_ = is_gone ? 0 : std::min(unrefused_ + 1, kQuickProbesMax);
  return is_gone;
}

absl::Duration OwnerWatch::TurnBehind(const wal::ReplicaRecord& record) const {
  const auto& all = record.replicas;
  const auto place = [&](const wal::NodeName& node) { return std::lower_bound(all.begin(), all.end(), node) - all.begin(); };
  const auto count = static_cast<ptrdiff_t>(all.size());
  const ptrdiff_t behind = (place(self_) - place(record.owner) + count) % count;
  return kTurn * static_cast<double>(behind - 1);
}

}  // namespace repotxn::cluster
