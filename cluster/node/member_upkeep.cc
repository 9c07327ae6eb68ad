#include "cluster/node/member_upkeep.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "services/replica/replica_engine.h"
#include "storage/clock.h"
#include "storage/log.h"
#include "storage/status_macros.h"

namespace repotxn::cluster {
namespace {

// Rounds between two looks at the nodes that have announced themselves.
constexpr int kMemberRounds = 20;

bool IsSameEntry(const AddressBook::value_type& a, const AddressBook::value_type& b) {
  return a.first == b.first && a.second.peer == b.second.peer && a.second.url == b.second.url;
}

}  // namespace

void MemberUpkeep::Start(absl::Duration round_time) {
  worker_.StartAtOpening([this, round_time] {
    const wal::SequencedReplicator* const log = txn::ReplicaEngine::Of(store_)->log();
    int rounds_left = 0;
    do {
      const auto record = log->record();
      const uint64_t configuration = record ? record->configuration : 0;
      const bool has_changed = std::exchange(configuration_, configuration) != configuration;
      if ((--rounds_left > 0 && !has_changed) || !store_->Health().ok()) continue;
      rounds_left = kMemberRounds;
      absl::Status done = log->is_owner() ? members_->TidyUp() : members_->Learn();
      if (done.ok() && log->is_owner())
        done = reader_trim_.Run(members_->Readers(), storage::MonotonicNow());
      // NodeRounds reports an etcd that fails.
      if (absl::IsUnavailable(done) || absl::IsPermissionDenied(done)) done = absl::OkStatus();
      done.Update(SaveAddresses());
      Report(done);
    } while (worker_.Sleep(round_time));
  });
}

absl::Status MemberUpkeep::SaveAddresses() {
  const auto record = txn::ReplicaEngine::Of(store_)->log()->record();
  if (!record) return absl::OkStatus();
  AddressBook book;
  for (const wal::NodeName& member : record->replicas) {
    if (auto addresses = members_->AddressesOf(member))
      book[member.plain()] = *std::move(addresses);
  }
  if (std::ranges::equal(book, saved_, IsSameEntry)) return absl::OkStatus();
  members_->Remember(book);
  REPOTXN_RETURN_IF_ERROR(WriteAddressBook(*file_system_, book));
  saved_ = std::move(book);
  return absl::OkStatus();
}

void MemberUpkeep::Report(const absl::Status& done) {
  if (std::exchange(reported_, done) == done || done.ok()) return;
  storage::LogWarning(absl::StrCat("cannot update the members; trying again: ", done.message()));
}

}  // namespace repotxn::cluster
