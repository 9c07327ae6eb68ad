#include "cluster/health/peer_hearsay.h"

#include <chrono>
#include <future>
#include <map>
#include <utility>

#include "absl/status/status.h"
#include "cluster/health/node_recovery.h"
#include "storage/base/thread.h"

namespace repotxn::cluster {

PeerHearsay::PeerHearsay(wal::SequencedReplicator* log, wal::PeerLink* link, storage::Clock* clock,
                         absl::Duration lease, std::vector<wal::NodeName> configured,
                         std::function<void()> on_news)
    : log_(log),
      link_(link),
      clock_(clock),
      lease_(lease),
      configured_(std::move(configured)),
      on_news_(std::move(on_news)),
      contact_at_(clock->Monotonic()) {}

void PeerHearsay::NoteContact() {
  const absl::Duration now = clock_->Monotonic();
  const storage::MutexLock lock(&mutex_);
  contact_at_ = now;
  heard_.reset();
}

std::optional<wal::ReplicaRecord> PeerHearsay::record() const {
  const std::optional<wal::ReplicaRecord> own = log_->record();
  const storage::MutexLock lock(&mutex_);
  return heard_ && (!own || own->epoch < heard_->epoch) ? heard_ : own;
}

void PeerHearsay::Ask(const wal::NodeName& node) {
  const std::optional<wal::ReplicaView> view = AskForView(link_, node);
  if (!view || !view->record) return;
  const std::optional<wal::ReplicaRecord> own = log_->record();
  if (own && view->record->epoch <= own->epoch) return;
  {
    const storage::MutexLock lock(&mutex_);
    // A hand-over names the next owner before that one has claimed the log.
    if (heard_ && (view->record->epoch < heard_->epoch || view->record == heard_)) return;
    heard_ = view->record;
  }
  if (view->record->owner != log_->self()) {
    log_->Lose(absl::UnavailableError("this node no longer owns the store"));
  }
  on_news_();
}

void PeerHearsay::Start(absl::Duration period) {
  worker_.StartAtOpening([this, period] { Run(period); });
}

void PeerHearsay::Run(absl::Duration period) {
  // One call for each peer at a time, so that a silent peer does not delay the others.
  std::map<wal::NodeName, std::future<void>> calls;
  while (true) {
    worker_.DiscardWake();
    if (!worker_.Wait(period)) return;
    {
      const absl::Duration now = clock_->Monotonic();
      const storage::MutexLock lock(&mutex_);
      if (now - contact_at_ < lease_ / 2) continue;
    }
    const std::optional<wal::ReplicaRecord> known = record();
    for (const wal::NodeName& node : known ? known->replicas : configured_) {
      if (node.plain() == log_->self().plain()) continue;
      std::future<void>& call = calls[node];
      if (call.valid() && call.wait_for(std::chrono::seconds(0)) != std::future_status::ready) {
        continue;
      }
      if (auto started = storage::StartTask([this, node] { Ask(node); }); started.ok())
        call = *std::move(started);
    }
  }
}

}  // namespace repotxn::cluster
