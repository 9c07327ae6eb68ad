#include "cluster/read_index.h"

#include <algorithm>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <stop_token>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "cluster/base/timeouts.h"
#include "cluster/health/node_recovery.h"
#include "services/replica/replica_engine.h"
#include "storage/base/sync.h"
#include "storage/base/worker.h"
#include "storage/clock.h"
#include "storage/status_macros.h"
#include "txn/current_answers.h"
#include "wal/replicated/replica_rows.h"
#include "wal/sequencer.h"

namespace repotxn::cluster {
namespace {

// The request is the number of the caller's configuration and the names that it takes for members,
// separated by spaces. The reply is an LSN in decimal, after kUnconfirmedMark if the node has no
// etcd.
constexpr absl::string_view kReadIndexMethod = "node.read_index";
constexpr absl::string_view kUnconfirmedMark = "?";

// How long etcd may take before the other nodes are asked as well.
constexpr absl::Duration kAskPeersAfter = absl::Milliseconds(250);
constexpr absl::Duration kSourceRetryPause = absl::Milliseconds(50);
// A call that overruns its timeout by more than this was probably suspended with the process.
constexpr absl::Duration kCallOverrunMax = absl::Milliseconds(250);
// An entry normally arrives through the follower's watch within this time.
constexpr absl::Duration kPullAfter = absl::Milliseconds(10);

// A read without a deadline waits this long for etcd, and as long again for the entries.
constexpr absl::Duration kReadPatience = absl::Seconds(10);

// A call that one thread repeats on demand. Rounds are numbered from 1.
struct IndexSource {
  std::function<absl::StatusOr<ReadPoint>()> ask;
  absl::Duration timeout;
  wal::NodeName node;  // That is asked, if any.
  uint64_t wanted = 0, started = 0, finished = 0, answered = 0;
  ReadPoint answer;  // Of the round `answered`.
  // Renewed by each failure. It expires, so that a resumed process does not trust an old verdict.
  absl::Duration down_until = -absl::InfiniteDuration();
  absl::Duration down_since;  // The start of the first failed round, while it is down.
  storage::Worker worker;

  bool IsDown() const { return storage::MonotonicNow() < down_until; }
};

}  // namespace

class ReadIndex::Impl {
 public:
  Impl(txn::Store* store, wal::Sequencer* sequencer, wal::PeerLink* link,
       std::vector<wal::NodeName> nodes, absl::Duration lease, std::function<wal::Lsn()> known)
      : store_(store),
        replica_(txn::ReplicaEngine::Of(store)),
        sequencer_(sequencer),
        link_(link),
        nodes_(std::move(nodes)),
        known_(std::move(known)),
        follows_crash_(store->recovery_report().follows_crash),
        lease_(lease),
        timeouts_(lease),
        // A latency of a third of the lease is not an outage.
        etcd_timeout_(std::min(lease, kDefaultLease) / 2 + absl::Milliseconds(100)) {
    etcd_.ask = [this] { return ReadHead(); };
    etcd_.timeout = etcd_timeout_;
    puller_.ask = [this] { return Pull(); };
    link_->Serve(kReadIndexMethod,
                 [this](const wal::PeerRequest& request, const wal::ByteSource&,
                        const wal::ByteSink&) { return AnswerPeer(request.header); });
  }

  // The sources join their threads as they are destroyed.
  ~Impl() { Stop(); }

  void Stop() {
    {
      const storage::MutexLock lock(&mutex_);
      if (std::exchange(is_stopped_, true)) return;
      etcd_.worker.RequestStop();
      puller_.worker.RequestStop();
      for (auto& [name, peer] : peers_) peer.worker.RequestStop();
      finished_.SignalAll();
    }
    link_->Serve(kReadIndexMethod, nullptr);
    puller_.worker.Stop();
  }

  absl::StatusOr<ReadPoint> Locate(absl::Duration timeout, const std::stop_token& cancel = {}) {
    const absl::Duration until = storage::MonotonicNow() + timeout;
    while (true) {
      REPOTXN_ASSIGN_OR_RETURN(ReadPoint point, Poll(until - storage::MonotonicNow(), cancel));
      if (point.doubt.ok()) return point;
      // The loss of one machine often silences a member and etcd's leader together.
      if (storage::MonotonicNow() >= until || OutageLength() >= ElectionTime()) return point.doubt;
      const storage::MutexLock lock(&mutex_);
      Pause();
    }
  }

  absl::StatusOr<ReadPoint> Poll(absl::Duration timeout, const std::stop_token& cancel = {}) {
    const std::stop_callback wake(cancel, [this] {
      const storage::MutexLock waking(&mutex_);
      finished_.SignalAll();
    });
    const absl::Duration begun = storage::MonotonicNow();
    const std::vector<wal::NodeName> names = Peers();
    const ReadPoint local = {.lsn = store_->committed_lsn(), .doubt = CheckHasOwnWrites()};
    const storage::MutexLock lock(&mutex_);
    const Ticket own = TicketFor(&etcd_);
    std::vector<Ticket> others;
    others.reserve(names.size());
    for (const wal::NodeName& name : names) others.push_back(TicketFor(PeerSource(name)));
    while (!is_stopped_ && !cancel.stop_requested()) {
      if (own.IsAnswered()) return etcd_.answer;
      Request(own);
      const absl::Duration waited = storage::MonotonicNow() - begun;
      const bool asks_peers = etcd_.IsDown() || waited >= kAskPeersAfter;
      if (asks_peers) {
        if (std::optional<ReadPoint> point = PollPeers(others, local)) return *point;
      }
      if (waited >= timeout) break;
      finished_.WaitFor(&mutex_,
                        (asks_peers ? timeout : std::min(timeout, kAskPeersAfter)) - waited);
    }
    return Unconfirmed();
  }

  absl::StatusOr<ReadPoint> Confirm(absl::Duration timeout, const std::stop_token& cancel = {}) {
    const absl::Duration until = storage::MonotonicNow() + timeout;
    do {
      REPOTXN_ASSIGN_OR_RETURN(ReadPoint point, Poll(until - storage::MonotonicNow(), cancel));
      if (point.is_confirmed) return point;
      const storage::MutexLock lock(&mutex_);
      Pause();
    } while (storage::MonotonicNow() < until);
    return Unconfirmed();
  }

  bool AwaitApplied(wal::Lsn lsn, absl::Duration timeout) {
    const absl::Duration until = storage::MonotonicNow() + timeout;
    for (absl::Duration step = kPullAfter; store_->committed_lsn() < lsn;
         step = kSourceRetryPause) {
      const absl::Duration left = until - storage::MonotonicNow();
      if (left <= absl::ZeroDuration()) return false;
      txn::BeginOptions begin = txn::LocalReading();
      begin.at_least = lsn;
      begin.deadline = storage::Clock::System()->Now() + std::min(left, step);
      if (!absl::IsDeadlineExceeded(store_->Begin(begin).status())) break;
      if (!CanCatchUp()) continue;
      const storage::MutexLock lock(&mutex_);
      if (is_stopped_) break;
      Request(TicketFor(&puller_));
    }
    return store_->committed_lsn() >= lsn;
  }

  absl::StatusOr<wal::Lsn> CatchUp(const storage::WaitLimit& limit, bool is_patient) {
    const absl::Duration patience = ElectionTime();
    absl::Duration timeout = patience;
    if (limit.clock != nullptr) timeout = std::min(timeout, limit.deadline - limit.clock->Now());
    const absl::StatusOr<ReadPoint> point = is_patient && OutageLength() < patience
                                                ? Confirm(timeout, limit.cancellation)
                                                : Poll(timeout, limit.cancellation);
    if (!point.ok() || !point->is_confirmed) {
      REPOTXN_RETURN_IF_ERROR(limit.Check());
      return Unconfirmed();
    }
    // The log also looks empty while the node that has the store has yet to found it.
    if (point->lsn == wal::Lsn::Zero() && !replica_->log()->record())
      return absl::UnavailableError("cluster is not initialized yet");
    REPOTXN_RETURN_IF_ERROR(Reach(point->lsn, limit, patience, is_patient));
    return point->lsn;
  }

  absl::Status CatchUpForRead(const storage::WaitLimit& limit) {
    REPOTXN_RETURN_IF_ERROR(limit.Check());
    const absl::Duration patience =
        limit.clock != nullptr && limit.deadline != absl::InfiniteFuture()
            ? limit.deadline - limit.clock->Now()
            : std::max(kReadPatience, 2 * lease_);
    const absl::StatusOr<ReadPoint> point = Locate(patience, limit.cancellation);
    if (!point.ok()) REPOTXN_RETURN_IF_ERROR(limit.Check());
    REPOTXN_RETURN_IF_ERROR(point.status());
    return Reach(point->lsn, limit, patience, /*outwaits_faults=*/false);
  }

  bool CanCatchUp() const {
    if (replica_->is_stalled() || !store_->Health().ok()) return false;
    const storage::MutexLock lock(&mutex_);
    return !etcd_.IsDown();
  }

  std::vector<wal::NodeName> Peers() const {
    const auto record = LastRecord();
    std::vector<wal::NodeName> names = record ? record->replicas : nodes_;
    const wal::NodeName self = replica_->log()->self().plain();
    std::erase_if(names, [&](const wal::NodeName& name) { return name.plain() == self; });
    if (!record) return names;
    std::stable_partition(names.begin(), names.end(),
                          [&](const wal::NodeName& name) { return name == record->owner; });
    return names;
  }

 private:
  // The first round of a source that starts after a call.
  struct Ticket {
    IndexSource* source;
    uint64_t round;

    bool IsAnswered() const { return source->answered >= round; }
  };

  absl::Status Reach(wal::Lsn lsn, const storage::WaitLimit& limit, absl::Duration patience,
                     bool outwaits_faults) {
    const absl::Duration until = storage::MonotonicNow() + patience;
    while (!AwaitApplied(lsn, kSourceRetryPause)) {
      REPOTXN_RETURN_IF_ERROR(limit.Check());
      const bool gives_up = storage::MonotonicNow() >= until || !store_->Health().ok() ||
                            (!outwaits_faults && !CanCatchUp());
      const storage::MutexLock lock(&mutex_);
      if (gives_up || is_stopped_) return absl::UnavailableError("this node is behind the cluster");
      // After a failed append, AwaitApplied() returns at once until the node follows again.
      Request(TicketFor(&puller_));
      finished_.WaitFor(&mutex_, kPullAfter);
    }
    return absl::OkStatus();
  }

  // The record that etcd has shown, or else the one from before the restart.
  std::optional<wal::ReplicaRecord> LastRecord() const {
    auto record = replica_->log()->record();
    return record ? std::move(record) : replica_->log()->View().record;
  }

  // An owner acknowledges a write once etcd has it, so a crash can take it from the owner's own
  // log.
  absl::Status CheckHasOwnWrites() const {
    if (!follows_crash_ || replica_->log()->record()) return absl::OkStatus();
    const auto record = LastRecord();
    if (record && record->owner != replica_->log()->self()) return absl::OkStatus();
    return absl::UnavailableError(
        "this node may lack acknowledged writes: it has not reached etcd since its crash");
  }

  std::string DescribeMembers() const {
    const auto record = LastRecord();
    std::string text = absl::StrCat(record ? record->configuration : 0, " ",
                                    replica_->log()->self().plain().text());
    for (const wal::NodeName& name : Peers()) absl::StrAppend(&text, " ", name.plain().text());
    return text;
  }

  // A node that was away while a member joined would take the answers of the others for all.
  absl::Status CheckKnowsMembers(absl::string_view described) const {
    const std::vector<absl::string_view> words = absl::StrSplit(described, ' ');
    const auto record = LastRecord();
    uint64_t configuration = 0;
    if (!record || !absl::SimpleAtoi(words.front(), &configuration) ||
        configuration >= record->configuration) {
      return absl::OkStatus();
    }
    for (const wal::NodeName& member : record->replicas) {
      if (std::find(words.begin() + 1, words.end(), member.plain().text()) == words.end())
        return absl::UnavailableError("the members have changed, and etcd does not answer");
    }
    return absl::OkStatus();
  }

  // etcd elects a leader within the default lease, however short this cluster's is. In a longer
  // outage, waiting would only use up the threads that reads need.
  absl::Duration ElectionTime() const { return std::max(lease_, kDefaultLease); }

  absl::Duration OutageLength() const {
    const storage::MutexLock lock(&mutex_);
    return etcd_.IsDown() ? storage::MonotonicNow() - etcd_.down_since : absl::ZeroDuration();
  }

  static Ticket TicketFor(IndexSource* source) { return {source, source->started + 1}; }

  static absl::Status Unconfirmed() {
    return absl::UnavailableError(
        "cannot confirm the newest entry: etcd does not answer, or has lost entries");
  }

  // Makes sure that a round that can answer `ticket` is running or will run.
  void Request(const Ticket& ticket) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
    IndexSource* const source = ticket.source;
    if (source->started >= ticket.round && source->started > source->finished) return;
    source->wanted = source->started + 1;
    // Without a thread, the read stays unconfirmed, and the next one tries again.
    source->worker.StartIfPossible([this, source] { Run(source); });
    source->worker.Wake();
  }

  // No value: an answer is still to come.
  std::optional<ReadPoint> PollPeers(const std::vector<Ticket>& tickets, const ReadPoint& local)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
    ReadPoint newest = local;
    newest.is_isolated = !tickets.empty();
    bool is_final = etcd_.IsDown();
    for (const Ticket& ticket : tickets) {
      if (!ticket.IsAnswered()) {
        Request(ticket);
        is_final = is_final && ticket.source->IsDown();
        newest.doubt.Update(absl::UnavailableError(
            absl::StrCat("this node may lack acknowledged writes: neither etcd nor node ",
                         ticket.source->node.plain().text(), " confirms the newest entry")));
        continue;
      }
      const ReadPoint& answer = ticket.source->answer;
      if (answer.is_confirmed) return answer;
      if (answer.lsn > newest.lsn) {
        newest.lsn = answer.lsn;
        newest.source = answer.source;
      }
      newest.is_isolated = false;
    }
    return is_final ? std::optional(newest) : std::nullopt;
  }

  IndexSource* PeerSource(const wal::NodeName& name) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
    if (const auto known = peers_.find(name); known != peers_.end()) return &known->second;
    IndexSource* const peer = &peers_[name];
    peer->ask = [this, name] { return AskPeer(name); };
    peer->timeout = PeerTimeout();
    peer->node = name;
    return peer;
  }

  // The node may have to finish one read of etcd before it starts ours.
  absl::Duration PeerTimeout() const { return 2 * etcd_timeout_; }

  void Pause() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
    const absl::Duration until = storage::MonotonicNow() + kSourceRetryPause;
    while (!is_stopped_ && storage::MonotonicNow() < until)
      finished_.WaitFor(&mutex_, until - storage::MonotonicNow());
  }

  void Run(IndexSource* source) {
    const storage::MutexLock lock(&mutex_);
    bool was_suspended = false;
    while (!is_stopped_) {
      // During an outage it keeps trying, so that callers need not wait to learn of the end.
      const bool retries = source != &puller_ && source->IsDown() && etcd_.IsDown();
      if (source->wanted <= source->started && !retries) {
        mutex_.Unlock();
        source->worker.Wait();
        mutex_.Lock();
        continue;
      }
      const uint64_t round = ++source->started;
      const absl::Duration begun = storage::MonotonicNow();
      mutex_.Unlock();
      const absl::StatusOr<ReadPoint> answer = source->ask();
      mutex_.Lock();
      source->finished = round;
      const absl::Duration round_max = timeouts_.Stretch(source->timeout) + kCallOverrunMax;
      was_suspended = !answer.ok() && !was_suspended && storage::MonotonicNow() - begun > round_max;
      if (answer.ok()) {
        source->answered = round;
        source->answer = *answer;
        source->down_until = -absl::InfiniteDuration();
      } else if (!was_suspended) {
        if (!source->IsDown()) source->down_since = begun;
        source->down_until = storage::MonotonicNow() + kSourceRetryPause + round_max;
      }
      finished_.SignalAll();
      if (answer.ok()) continue;
      mutex_.Unlock();
      source->worker.Sleep(kSourceRetryPause);
      mutex_.Lock();
    }
  }

  // An intact etcd has at least this entry from now on.
  wal::Lsn NewestKnown() const { return std::max(known_(), store_->committed_lsn()); }

  absl::StatusOr<ReadPoint> ReadHead() {
    const wal::Lsn known = NewestKnown();
    REPOTXN_ASSIGN_OR_RETURN(
        const auto reads,
        sequencer_->ReadCurrent({{replica_->log()->keys().head(), "", 0}}, etcd_timeout_));
    const std::vector<wal::SequencerRow>& rows = reads.front();
    wal::LogHead head;
    if (!rows.empty()) {
      REPOTXN_ASSIGN_OR_RETURN(head, wal::DecodeHead(rows.front().value));
    }
    // After a restore from a backup, only the nodes know the newest entry.
    if (head.position.lsn < known) return absl::DataLossError("etcd is behind the nodes");
    return ReadPoint{.lsn = head.position.lsn, .is_confirmed = true};
  }

  absl::StatusOr<ReadPoint> Pull() {
    REPOTXN_RETURN_IF_ERROR(replica_->Follow().status());
    return ReadPoint();
  }

  absl::StatusOr<ReadPoint> AskPeer(const wal::NodeName& name) {
    const wal::Lsn known = known_();
    const auto reply =
        link_->Call(name, kReadIndexMethod, DescribeMembers(), {}, {}, PeerTimeout());
    if (!reply.ok()) return reply.status();
    absl::string_view text = *reply;
    const bool is_confirmed = !absl::ConsumePrefix(&text, kUnconfirmedMark);
    uint64_t lsn = 0;
    if (!absl::SimpleAtoi(text, &lsn)) {
      return absl::DataLossError("invalid response from a node: expected an LSN");
    }
    // That node may not know yet that etcd has lost entries.
    return ReadPoint{.lsn = wal::Lsn(lsn),
                     .is_confirmed = is_confirmed && wal::Lsn(lsn) >= known,
                     .source = name};
  }

  absl::StatusOr<std::string> AnswerPeer(absl::string_view members) {
    absl::Status doubt = CheckHasOwnWrites();
    doubt.Update(CheckKnowsMembers(members));
    const wal::Lsn local = store_->committed_lsn();
    const storage::MutexLock lock(&mutex_);
    const Ticket ticket = TicketFor(&etcd_);
    while (!is_stopped_) {
      if (ticket.IsAnswered()) return absl::StrCat(etcd_.answer.lsn.value());
      if (etcd_.IsDown()) {
        REPOTXN_RETURN_IF_ERROR(doubt);
        return absl::StrCat(kUnconfirmedMark, local.value());
      }
      Request(ticket);
      finished_.Wait(&mutex_);
    }
    return absl::UnavailableError("the node is stopping");
  }

  txn::Store* const store_;
  txn::ReplicaEngine* const replica_;
  wal::Sequencer* const sequencer_;
  wal::PeerLink* const link_;
  const std::vector<wal::NodeName> nodes_;
  const std::function<wal::Lsn()> known_;
  const bool follows_crash_;
  const absl::Duration lease_;
  const Timeouts timeouts_;
  // Before the sequencer extends it for a long lease.
  const absl::Duration etcd_timeout_;

  // Also guards the sources, whose threads start only while is_stopped_ is false.
  mutable storage::Mutex mutex_{storage::MutexRank::kLeaf};
  storage::CondVar finished_;
  bool is_stopped_ ABSL_GUARDED_BY(mutex_) = false;
  IndexSource etcd_;
  // Reads the log for a waiting reader. Fetching a payload can outlast that reader's timeout.
  IndexSource puller_;
  std::map<wal::NodeName, IndexSource> peers_;
};

ReadIndex::ReadIndex(txn::Store* store, wal::Sequencer* sequencer, wal::PeerLink* link,
                     std::vector<wal::NodeName> nodes, absl::Duration lease,
                     std::function<wal::Lsn()> known)
    : impl_(std::make_unique<Impl>(store, sequencer, link, std::move(nodes), lease,
                                   std::move(known))) {}
ReadIndex::~ReadIndex() = default;

absl::StatusOr<ReadPoint> ReadIndex::Locate(absl::Duration timeout) {
  return impl_->Locate(timeout);
}
absl::StatusOr<ReadPoint> ReadIndex::Poll(absl::Duration timeout) { return impl_->Poll(timeout); }
absl::StatusOr<ReadPoint> ReadIndex::Confirm(absl::Duration timeout) {
  return impl_->Confirm(timeout);
}
bool ReadIndex::AwaitApplied(wal::Lsn lsn, absl::Duration timeout) {
  return impl_->AwaitApplied(lsn, timeout);
}
absl::StatusOr<wal::Lsn> ReadIndex::CatchUp(const storage::WaitLimit& limit, bool is_patient) {
  return impl_->CatchUp(limit, is_patient);
}
absl::Status ReadIndex::CatchUpForRead(const storage::WaitLimit& limit) {
  return impl_->CatchUpForRead(limit);
}
bool ReadIndex::CanCatchUp() const { return impl_->CanCatchUp(); }
std::vector<wal::NodeName> ReadIndex::Peers() const { return impl_->Peers(); }
void ReadIndex::Stop() { impl_->Stop(); }

}  // namespace repotxn::cluster
