// Compacts etcd's history, if the setting and etcd's contents allow it, and clears a NOSPACE alarm.
//
// Compaction applies to all of etcd. It keeps at least a second of history unless etcd is short of
// space, so that the watches of other stores continue. A node whose watch is cancelled reads the
// rows and watches again.
//
// Thread-compatible. The sequencer and the clock must outlive it.
#ifndef REPOTXN_CLUSTER_ETCD_COMPACTOR_H_
#define REPOTXN_CLUSTER_ETCD_COMPACTOR_H_

#include <cstdint>
#include <deque>
#include <optional>
#include <set>
#include <string>
#include <utility>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "cluster/etcd/etcd_sequencer.h"
#include "cluster/survey.h"
#include "storage/clock.h"
#include "storage/wait_limit.h"

namespace repotxn::cluster {

class EtcdCompactor {
 public:
  // A stop request ends a survey or a defragmentation early, and prevents further compaction.
  EtcdCompactor(EtcdSequencer* etcd, EtcdCompaction setting, storage::Clock* clock,
                storage::CancellationToken stop = {})
      : etcd_(etcd), setting_(setting), clock_(clock), stop_(std::move(stop)) {}

  // Finds out who uses etcd, unless that was done within `age_max`.
  void Survey(absl::Duration age_max);
  // The number of stores in etcd, as far as this node may see them. At least 1.
  int64_t stores() const { return stores_; }
  // Why this node does not compact, or empty if it does.
  std::string obstacle() const;

  // Compacts if enough has accumulated at `revision`, etcd's current one. `bytes_trimmed` is a
  // running total of the bytes that this store has deleted.
  void CompactIfDue(const EtcdUsage& usage, int64_t revision, int64_t bytes_trimmed);
  // For a full etcd: compacts, defragments each member, and disarms the alarm if that made enough
  // room. Waits longer after each attempt. Can block for as long as defragmentation takes.
  void ClearAlarm(int64_t quota_bytes);

 private:
  struct Sample {
    absl::Duration time;
    int64_t revision = 0;
    int64_t garbage = 0;  // A running total of the bytes that compaction can free.
  };

  // The prefix of all keys of the store that has `key`, or empty if it belongs to none.
  absl::StatusOr<std::string> FindStoreOf(const std::string& key);
  absl::StatusOr<std::optional<std::string>> FindRecord(const std::string& directory);
  // The first key at or after `from`, or another key of the same store.
  absl::StatusOr<std::optional<std::string>> NextKeyFrom(const std::string& from);
  // Counts the stores. Returns whether there is any other key.
  absl::StatusOr<bool> FindOtherKeys();
  bool MayCompactNow();
  absl::Status Reclaim(int64_t quota_bytes);

  EtcdSequencer* const etcd_;
  const EtcdCompaction setting_;
  storage::Clock* const clock_;
  const storage::CancellationToken stop_;

  absl::StatusOr<bool> has_other_keys_ = absl::UnavailableError("not listed yet");
  int64_t stores_ = 1;
  std::set<std::string> directories_;  // Of the stores that surveys have found.
  absl::Duration surveyed_at_ = -absl::InfiniteDuration();
  absl::Duration survey_took_;

  std::deque<Sample> samples_;  // The first is the newest that is old enough, if any is.
  Sample compacted_;            // With the time of the last attempt.
  absl::Status failure_;        // Of the last attempt.
  absl::Duration reclaimed_at_ = -absl::InfiniteDuration();
  absl::Duration reclaim_delay_;
};

}  // namespace repotxn::cluster

#endif  // REPOTXN_CLUSTER_ETCD_COMPACTOR_H_
