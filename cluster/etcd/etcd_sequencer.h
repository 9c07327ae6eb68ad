// The sequencer of a replicated store (wal/sequencer.h) on an etcd cluster, version 3.4 or later.
//
// A call goes to one member and, when that does not answer, also to the next one, until its time is over. So a proposal
// may be sent several times inside one Propose(): Q2 allows it. Timeouts are stretched for the lease (cluster/base/timeouts.h).
// A wrong password or a missing permission is kUnavailable with that cause, unless a method says otherwise.
//
// What the cluster needs: `--pre-vote`, a quota that is watched (Space()), compaction (CompactBehind(); etcd keeps
// every old value until then), and certificates for clients where the network is not closed.
//
// Thread-safe. Calls block their thread; none may be running when the object is destroyed.
#ifndef REPOTXN_CLUSTER_ETCD_SEQUENCER_H_
#define REPOTXN_CLUSTER_ETCD_SEQUENCER_H_

#include <atomic>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "absl/time/time.h"
#include "cluster/base/row_watch.h"
#include "cluster/etcd/etcd_contact.h"
#include "cluster/etcd/etcd_identity.h"
#include "cluster/etcd/etcd_options.h"
#include "cluster/etcd/etcd_prefix.h"
#include "wal/sequencer.h"

namespace repotxn::cluster {

class EtcdAnnouncer;
class EtcdClient;

// Of the member that has the most.
struct SpaceUse {
  int64_t file_bytes = 0;  // what the quota counts; shrinks only when an operator defragments the member
  int64_t used_bytes = 0;  // of them; the rest is used again before the file grows
  // The quota was passed: nothing is put any more until an operator has made space and disarmed the alarm.
  bool is_full = false;
  std::vector<std::string> alarms = {};  // their names, sorted
  int64_t quota_bytes = 0;               // the smallest; 0 before etcd 3.6
  int64_t revision = 0;
};

// Whether this version of etcd, such as "3.5.28", has the fix for stale reads from a paused member.
// False if the text is no version.
bool HasEtcdStaleReadFix(absl::string_view version);

class EtcdSequencer final : public wal::Sequencer {
 public:
  // Does not connect yet. Errors: those of CheckEtcdOptions().
  static absl::StatusOr<std::unique_ptr<EtcdSequencer>> Create(const EtcdOptions& options);
  // Takes the announcements away; up to a second when the cluster does not answer.
  ~EtcdSequencer() override;

  absl::StatusOr<wal::Decision> Propose(const wal::Proposal& proposal, absl::Duration timeout) override;
  absl::StatusOr<std::vector<wal::SequencerRow>> Read(const wal::KeyRange& range, absl::Duration timeout) override;
  absl::StatusOr<std::vector<std::vector<wal::SequencerRow>>> ReadMany(const std::vector<wal::KeyRange>& ranges,
                                                                       absl::Duration timeout) override;
  // A plain read if the last Space() has found HasEtcdStaleReadFix() at every endpoint. Otherwise it goes through etcd's
  // log, which costs the members a sync, and which a full etcd before 3.4.20 and 3.5.7 refuses.
  absl::StatusOr<std::vector<std::vector<wal::SequencerRow>>> ReadCurrent(const std::vector<wal::KeyRange>& ranges,
                                                                          absl::Duration timeout) override;
  absl::Status AwaitChange(const std::string& key, const std::optional<std::string>& known,
                           absl::Duration timeout) override;
  absl::Status Announce(const std::string& key, const std::string& value, absl::Duration time_to_live) override;
  absl::Status Withdraw(const std::string& key) override;
  // The cluster id and the prefix.
  std::string Location() const override;
  // Whether etcd answers the renewals of announced rows.
  const EtcdContact& contact() const;

  // Reads `key`. kPermissionDenied: the password is wrong, or the user may not read it. kUnavailable: no answer.
  absl::Status CheckAccess(const std::string& key, absl::Duration timeout);
  // Once it is bound, every call to another cluster is kUnavailable.
  EtcdIdentity* identity();
  // A moving average of the time that etcd's answers take.
  absl::Duration latency() const;

  // Delivers the rows that are put in `range` after this call. The watch must not outlive this object.
  // kUnavailable: it could not be created within `timeout`.
  absl::StatusOr<std::unique_ptr<RowWatch>> Watch(const wal::KeyRange& range, absl::Duration timeout);

  // kUnavailable: no member answers. Those that do not are left out.
  absl::StatusOr<SpaceUse> Space();

  // The current revision, for a user who may not call Space(). kUnavailable.
  absl::StatusOr<int64_t> Revision();

  // Lets go of the values that were replaced more than `revisions` changes of the whole cluster ago. Watches that lag
  // further are cancelled. Needs no permission for other keys. kUnavailable: perhaps not done; call it again some time.
  absl::Status CompactBehind(int64_t revisions);

  // For maintenance of etcd as a whole.
  EtcdClient* client() { return client_.get(); }

 private:
  explicit EtcdSequencer(const EtcdOptions& options);

  // Turns kPermissionDenied into the contract's kUnavailable.
  absl::Status Explain(const absl::Status& status) const;

  const EtcdPrefix prefix_;
  const size_t endpoints_;
  std::atomic<bool> are_reads_current_ = false;
  const std::unique_ptr<EtcdClient> client_;
  const std::unique_ptr<EtcdAnnouncer> announcer_;  // uses the client
};

}  // namespace repotxn::cluster

#endif  // REPOTXN_CLUSTER_ETCD_SEQUENCER_H_
