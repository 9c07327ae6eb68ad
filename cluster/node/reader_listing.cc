#include "cluster/node/reader_listing.h"

#include <optional>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "cluster/base/reader_rows.h"
#include "cluster/node/ownership.h"
#include "storage/base/check.h"
#include "storage/log.h"
#include "storage/status_macros.h"

namespace repotxn::cluster {

ReaderListing::ReaderListing(const NodeOptions& options, wal::NodeName self,
                             wal::Sequencer* sequencer, storage::Clock* clock)
    : options_(options),
      self_(std::move(self)),
      keys_(options.store),
      sequencer_(sequencer),
      clock_(clock) {
  REPOTXN_DCHECK(options.is_reader);
}

absl::Status ReaderListing::Start() {
  const auto rows = sequencer_->Read({keys_.record(), "", 0}, kAnswerTimeout);
  if (rows.ok() && !rows->empty()) {
    REPOTXN_ASSIGN_OR_RETURN(const wal::ReplicaRecord record,
                             wal::DecodeRecord(rows->front().value));
    for (const wal::NodeName& member : record.replicas) {
      if (member.plain() != self_.plain()) continue;
      return absl::FailedPreconditionError(absl::StrCat(
          "node ", member.plain().text(),
          " is a member and cannot start as a reader: run `cluster remove` first, or rename it"));
    }
  }
  // A row that the last process has left would lapse, so it is announced in any case.
  absl::Status listed = Announce();
  if (listed.ok()) listed = PutPositionIfAbsent();
  if (!listed.ok()) {
    storage::LogWarning(absl::StrCat("cannot list the reader; trying again: ", listed.message()));
  }
  return worker_.Start([this] {
    absl::Duration pause;
    while (worker_.Sleep(pause)) pause = Renew().ok() ? options_.lease : RoundTime(options_);
  });
}

absl::Status ReaderListing::Announce() {
  const NodeAddresses& own = options_.nodes.at(options_.self);
  return sequencer_->Announce(ReaderKey(keys_, self_), absl::StrCat(own.peer, " ", own.url),
                              ReaderPatience(options_.lease));
}

absl::Status ReaderListing::Withdraw() { return sequencer_->Withdraw(ReaderKey(keys_, self_)); }

absl::Status ReaderListing::PutPositionIfAbsent() {
  const txn::ReplicaEngine* const replica = replica_.load();
  const wal::LogPosition applied =
      replica != nullptr ? replica->View().applied : wal::LogPosition();
  wal::Proposal proposal;
  proposal.expectations = {{keys_.position(self_), std::nullopt}};
  proposal.changes = {{keys_.position(self_), wal::EncodeReplicaPosition(applied), ""}};
  return sequencer_->Propose(proposal, kAnswerTimeout).status();
}

absl::Status ReaderListing::Renew() {
  const absl::Duration begun = clock_->Monotonic();
  const std::vector<wal::KeyRange> ranges = {{ReaderKey(keys_, self_), "", 0},
                                             {keys_.position(self_), "", 0},
                                             {keys_.node(self_), "", 0},
                                             {keys_.head(), "", 0}};
  REPOTXN_ASSIGN_OR_RETURN(const auto reads, sequencer_->ReadCurrent(ranges, kAnswerTimeout));
  const auto &reader = reads[0], &position = reads[1], &alive = reads[2], &head = reads[3];
  if (reader.empty() || position.empty()) {
    {
      const storage::MutexLock lock(&mutex_);
      listed_until_ = -absl::InfiniteDuration();
    }
    REPOTXN_RETURN_IF_ERROR(Announce());
    REPOTXN_RETURN_IF_ERROR(PutPositionIfAbsent());
    return absl::UnavailableError("the reader was not listed");
  }
  // Both announcements are renewed together, so the short one proves that the long one is fresh.
  if (alive.empty()) return absl::UnavailableError("the reader is not announced");
  if (head.empty()) return absl::UnavailableError("cluster is not initialized yet");
  REPOTXN_ASSIGN_OR_RETURN(const wal::LogHead newest, wal::DecodeHead(head.front().value));
  const absl::Duration now = clock_->Monotonic();
  const storage::MutexLock lock(&mutex_);
  if (now >= listed_until_) listed_since_ = newest.position.lsn;
  listed_until_ = begun + ReaderPatience(options_.lease) / 2;
  return absl::OkStatus();
}

bool ReaderListing::Covers(wal::Lsn committed) const {
  const absl::Duration now = clock_->Monotonic();
  const storage::MutexLock lock(&mutex_);
  return now < listed_until_ && committed >= listed_since_;
}

}  // namespace repotxn::cluster
