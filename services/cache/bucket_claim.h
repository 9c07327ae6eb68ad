// Decides whether this node may write to the bucket and delete from it, without conditional writes.
//
// The owner works in *sessions*. It logs a new one when it begins and then periodically, and writes
// an empty object of that name, the *claim*. An object has its session in its name, and can be
// recorded only while that is current. So a late upload is never recorded, and an unrecorded object
// of an earlier session is garbage for good.
//
// A store that was restored from a backup has a generation of its own. A plain copy of a directory
// has the same one, and would delete what the other still needs. No local state tells the image
// of a machine from a restart, so the right to delete is kept in memory. A process deletes the
// objects of its own sessions, and *inherited* ones only after an operator has granted that.
//
// Two checks stop every deletion, until an operator chooses. A copy is not at the recorded *home*,
// which is a directory or a cluster's place in the sequencer, unless it is an image. And once two
// copies run, each finds a claim that its own log does not know.
//
// Thread-compatible, except where noted. The arguments must outlive it.
#ifndef REPOTXN_SERVICES_CACHE_BUCKET_CLAIM_H_
#define REPOTXN_SERVICES_CACHE_BUCKET_CLAIM_H_

#include <atomic>
#include <cstdint>
#include <optional>
#include <string>

#include "absl/status/statusor.h"
#include "services/cache/probation.h"
#include "services/cache/store_bucket.h"
#include "wal/sequencer.h"

namespace repotxn::txn::cache {

class BucketClaim {
 public:
  struct Origin {
    const wal::Sequencer* sequencer = nullptr;  // Null on a single node.
    bool was_closed_cleanly = false;
  };
  BucketClaim(BucketRecords* records, StoreBucket* bucket, const Origin& origin)
      : records_(records),
        bucket_(bucket),
        sequencer_(origin.sequencer),
        probation_(records, origin.was_closed_cleanly) {}

  enum class Want : uint8_t {
    kSession,  // Keeps the present one until it is due.
    kNewSession,
    kAttach,   // Also if the bucket was detached.
    kSoleUse,  // Makes this directory the home, and deletes the claims of others.
  };
  // Whether Ensure() has a bucket to work with.
  absl::StatusOr<bool> IsWanted();
  // Returns the attachment, whose current session is this object's. Attaches a configured bucket
  // that is new to the store, and calls off an unfinished detachment.
  absl::StatusOr<Attachment> Ensure(Want want, const storage::CancellationToken& cancel);
  // kFailedPrecondition if another copy of the store may use the same objects.
  absl::Status CheckSoleUse(const Attachment& attachment, const storage::CancellationToken& cancel);

  // Whether this process has uploaded the object.
  bool IsOwn(absl::string_view object) const;
  // kFailedPrecondition without a claim, and during a probation. Ask this before CheckSoleUse(), so
  // that the claims are listed after a probation has ended.
  absl::Status CheckMayDeleteInherited() const;
  bool MayDeleteInherited() const { return CheckMayDeleteInherited().ok(); }
  // An operator has claimed the bucket, here or on another node. These three are thread-safe.
  void Grant() { is_granted_.store(true); }
  bool is_granted() const { return is_granted_.load(); }
  bool is_claimed() const { return is_granted() || records_->options().claims_at_start; }

  // Removes the records of a bucket that is detached.
  absl::Status DropRecords();

 private:
  absl::StatusOr<std::string> Home();
  absl::StatusOr<Attachment> Attach(const std::optional<Attachment>& before,
                                    const storage::CancellationToken& cancel);
  absl::StatusOr<Attachment> Renew(const Attachment& before, Want want,
                                   const storage::CancellationToken& cancel);
  // Writes the claim of the session, and deletes the earlier ones.
  absl::Status PlaceClaim(const Attachment& attachment, const storage::CancellationToken& cancel);

  // One new claim answers all strangers, or two copies would answer each other without end.
  enum class Strangers : uint8_t { kNone, kSeen, kAnswered };

  BucketRecords* const records_;
  StoreBucket* const bucket_;
  const wal::Sequencer* const sequencer_;
  Probation probation_;
  Strangers strangers_ = Strangers::kNone;
  std::string session_;  // The last that this object has logged.
  std::atomic<bool> is_granted_{false};
  bool has_claim_ = false;
};

}  // namespace repotxn::txn::cache

#endif  // REPOTXN_SERVICES_CACHE_BUCKET_CLAIM_H_
