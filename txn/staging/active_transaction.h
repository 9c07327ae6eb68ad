// One transaction as the store sees it: who it is, which snapshot it reads, what it has staged and
// whether it has ended. Whatever works for a transaction takes this one object.
//
// It must not outlive the objects of its TransactionContext, which a transaction of Store::Begin()
// keeps through TransactionLife::Keep(). Thread-compatible: other threads use only life() and
// record(). Private to txn/ and services/.
#ifndef REPOTXN_TXN_STAGING_ACTIVE_TRANSACTION_H_
#define REPOTXN_TXN_STAGING_ACTIVE_TRANSACTION_H_

#include <map>
#include <memory>
#include <optional>
#include <string>
#include <type_traits>
#include <utility>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "locks/intent_queue.h"
#include "storage/status_macros.h"
#include "txn/apply/entry_applier.h"
#include "txn/commit/commit_pipeline.h"
#include "txn/commit/conflict_log.h"
#include "txn/commit/freshness.h"
#include "txn/commit/outcome_table.h"
#include "txn/staging/object_stager.h"
#include "txn/staging/recorded_steps.h"
#include "txn/staging/staged_changes.h"
#include "txn/staging/write_directories.h"
#include "txn/state/committed_state.h"
#include "txn/state/transaction_life.h"
#include "txn/state/transaction_record.h"
#include "txn/transaction.h"

namespace repotxn::txn {

// The objects of a store that its transactions work with.
struct TransactionContext {
  CommittedState* committed;
  EntryApplier* applier;
  CommitPipeline* pipeline;
  OutcomeTable* outcomes;
  ObjectStager* stager;
};

// What an attempt of Store::Run() gets from those before it, and leaves for the next. Run() owns
// one for all its attempts. Any other transaction is a single attempt and has its own.
struct Attempt {
  absl::Status previous_conflict;
  bool has_retry = false;  // Another attempt follows a conflict.
  // Without the turn, a commit is put off if others stand in line for one of its keys.
  bool has_turn = true;

  std::optional<CommitResult> result;  // Of Commit(), which the body of Run() may call itself.
  bool was_put_off = false;
  // The caller left before the outcome was known, so the commit itself lets the id go.
  bool is_detached = false;

  // The lines to stand in, for all commits that have lost or were put off.
  std::vector<locks::IntentQueue::Claim> lines;
  RecordedSteps steps;
  // The repositories whose packs are held. A retry, which may have a turn, thus downloads nothing.
  std::map<RepositoryId, PackHold> pack_holds;
  // See txn/commit/pack_jobs.h. They outlast an attempt, so that no merge begins before the next.
  std::vector<std::shared_ptr<const void>> pack_claims;
  // The last conflict, in case the deadline leaves no time for the retry.
  std::optional<ConflictLog::Entry> unexplained;
};

// A call of the owner: while it lasts nobody takes its snapshot away. May be nested.
class ActiveCall {
 public:
  explicit ActiveCall(ActiveTransaction& txn);
  ~ActiveCall();
  ActiveCall(const ActiveCall&) = delete;
  ActiveCall& operator=(const ActiveCall&) = delete;

  // kFailedPrecondition once the transaction has ended, or why it was ended.
  const absl::Status& CheckOpen() const { return entered_; }
  // The same, and kPermissionDenied for a write in a read-only one, or kFailedPrecondition in a
  // step of RunOnce().
  absl::Status CheckWritable() const;
  bool HoldsSnapshot() const;
  // Says that a host is likely to answer its client with this call's refusal. CheckWritable()
  // implies it.
  void MarkAsDeciding() const { is_deciding_ = true; }
  // Returns `error` as the caller gets it. `subject` is that of ReportCallError().
  absl::Status Report(absl::Status error, const RepositoryId* subject) const;

 private:
  ActiveTransaction& txn_;
  const absl::Status entered_;
  mutable bool is_deciding_ = false;
};

// The host's code runs, or sets the pace, directly inside a call. The transaction can be ended
// meanwhile, so the call must check for that before it reads its snapshot again. Unless it
// `needs_snapshot`, its Git processes go on.
class HostWait {
 public:
  HostWait(ActiveTransaction& txn, bool needs_snapshot);
  ~HostWait();
  HostWait(const HostWait&) = delete;
  HostWait& operator=(const HostWait&) = delete;

 private:
  ActiveTransaction& txn_;
  const bool needs_snapshot_;
  const int nested_calls_;
};

class ActiveTransaction {
 public:
  struct Identity {
    TransactionId id;
    Access access = Access::kReadWrite;
    storage::WaitLimit limit = {};
    bool is_attempt = false;  // Of Run(), which keeps the id live between its attempts.
    // The host chose the id, so it may have used it on another node too.
    bool is_id_given = false;
    std::shared_ptr<TransactionRecord> record = nullptr;
    // Null if no answer needs a confirmation: outside a cluster, and in a read-only transaction.
    std::shared_ptr<RequestFreshness> freshness = nullptr;
  };

  // Takes the newest committed LSN as its snapshot. The id must be live, and End() must follow.
  ActiveTransaction(const TransactionContext& context, Identity identity, absl::Duration now);
  ActiveTransaction(const ActiveTransaction&) = delete;
  ActiveTransaction& operator=(const ActiveTransaction&) = delete;

  // A Transaction owns this object, and is the handle with the public calls.
  static ActiveTransaction& Of(Transaction& handle) { return *handle.active_; }
  Transaction& handle() { return *handle_; }

  CommittedState& committed() const { return *context_.committed; }
  storage::FileSystem& fs() const { return *committed().file_system(); }
  StorePacks& packs() const { return committed().packs(); }
  EntryApplier& applier() const { return *context_.applier; }
  CommitPipeline& pipeline() const { return *context_.pipeline; }
  OutcomeTable& outcomes() const { return *context_.outcomes; }
  ObjectStager& stager() const { return *context_.stager; }

  const TransactionId& id() const { return identity_.id; }
  bool is_read_only() const { return identity_.access == Access::kReadOnly; }
  const storage::WaitLimit& limit() const { return identity_.limit; }
  bool is_attempt() const { return identity_.is_attempt; }
  bool is_id_given() const { return identity_.is_id_given; }
  const std::shared_ptr<TransactionRecord>& record() const { return identity_.record; }
  RequestFreshness* freshness() const { return identity_.freshness.get(); }
  void SkipConfirmations() { identity_.freshness = nullptr; }
  TransactionLife& life() const { return life_; }

  Attempt& attempt() const { return *attempt_; }
  // Goes on from the earlier attempts of Run(). `attempt` must outlive the transaction.
  void Resume(Attempt* attempt);
  bool is_in_step() const { return attempt_->steps.is_running(); }

  // Set for a transaction of housekeeping that only merges, repacks or writes indexes. The job must
  // outlive it.
  PackJob* job() const { return job_; }
  void set_job(PackJob* job) { job_ = job; }
  PackUse pack_use() const { return pack_use_; }
  void set_pack_use(PackUse use) { pack_use_ = use; }

  // Runs `body`, which gets the ActiveCall and returns a Status or a StatusOr. Every error passes
  // through here on its way to the caller, so a conflict is reported wherever it was noticed.
  template <typename Body>
  auto Call(Body body, const RepositoryId* subject = nullptr) {
    const ActiveCall call(*this);
    auto result = body(call);
    if (result.ok()) return result;
    if constexpr (std::is_same_v<decltype(result), absl::Status>) {
      result = call.Report(result, subject);
    } else {
      result = call.Report(result.status(), subject);
    }
    return result;
  }
  // A call that runs `body` only after ActiveCall::CheckOpen(), or CheckWritable().
  template <typename Body>
  auto Read(Body body, const RepositoryId* subject = nullptr) {
    const auto checked = [&](const ActiveCall& call) -> decltype(body()) {
      REPOTXN_RETURN_IF_ERROR(call.CheckOpen());
      return body();
    };
    return Call(checked, subject);
  }
  template <typename Body>
  auto Write(Body body, const RepositoryId* subject = nullptr) {
    const auto checked = [&](const ActiveCall& call) -> decltype(body()) {
      REPOTXN_RETURN_IF_ERROR(call.CheckWritable());
      return body();
    };
    return Call(checked, subject);
  }
  // The same with a body that gets the repository. To manage one is to write without
  // TouchToChange().
  template <typename Body>
  auto ReadRepository(const RepositoryId& id, Body body) {
    return Read([&] { return RunOn(Touch(id), body); });
  }
  template <typename Body>
  auto ManageRepository(const RepositoryId& id, Body body) {
    return Write([&] { return RunOn(Touch(id), body); });
  }
  template <typename Body>
  auto ChangeRepository(const RepositoryId& id, Body body) {
    return Write([&] { return RunOn(TouchToChange(id), body); });
  }
  // Calls that do nothing else, for work that is done on the transaction from outside.
  absl::Status CheckOpen() { return Read(absl::OkStatus); }
  absl::Status CheckWritable() { return Write(absl::OkStatus); }
  // Touch() as a call. After it, a missing repository is reported before any other refusal.
  absl::Status Open(const RepositoryId& id);

  StagedChanges& changes() { return changes_; }
  const StagedChanges& changes() const { return changes_; }
  locks::DeclaredReads& reads() { return changes_.reads; }
  const locks::DeclaredReads& reads() const { return changes_.reads; }
  // Null if the transaction has not touched it.
  const StagedRepository* Find(const RepositoryId& id) const { return changes_.Find(id); }
  // The repository as this transaction has it, opened on first use. kNotFound: absent (a declared
  // read), or removed by the transaction.
  absl::StatusOr<StagedRepository*> Touch(const RepositoryId& id);
  // The same for a call that changes the repository's refs, files or links, or adds objects.
  // kPermissionDenied: the transaction has made it read-only.
  absl::StatusOr<StagedRepository*> TouchToChange(const RepositoryId& id);
  // See ObjectStager::StageObjectsOf().
  absl::StatusOr<std::shared_ptr<StagedObjects>> StageObjects(std::shared_ptr<RepositoryState> live,
                                                              ObjectFormat format,
                                                              StagingOptions options = {}) const {
    return stager().StageObjectsOf(id(), std::move(live), format, std::move(options));
  }
  // The directories go when the transaction ends, and the host's handle when it is destroyed.
  WriteSnapshot* AddWriteSnapshot(std::unique_ptr<WriteDirectories> directories,
                                  std::unique_ptr<WriteSnapshot> handle);
  const std::vector<std::unique_ptr<WriteDirectories>>& write_snapshots() const {
    return write_snapshots_;
  }

  wal::Lsn snapshot_lsn() const { return snapshot_lsn_; }
  // Extending the snapshot does not repeat object lookups, so removals since this LSN concern them.
  wal::Lsn first_snapshot_lsn() const { return first_snapshot_lsn_; }
  // The first snapshot that a long step has moved away from, or Lsn::Max().
  wal::Lsn advanced_from() const { return advanced_from_; }
  // That of DeferredWork, at begin.
  uint64_t deferred_generation() const { return deferred_generation_; }
  // The catalogue row of a repository, and it with all that it borrows from. Both are as at the
  // snapshot, without anything staged, and declare no read.
  absl::StatusOr<std::optional<RepositoryRow>> RowOf(const RepositoryId& id) const {
    return committed().RowOf(id, snapshot_lsn_);
  }
  absl::StatusOr<std::vector<RepositoryId>> ChainAtSnapshot(const RepositoryId& id) const {
    return committed().ChainOf(id, snapshot_lsn_);
  }

  // kAborted with the conflict if something that it read or staged was written after its snapshot.
  absl::Status Validate() const;
  // Sets the snapshot and the locks of `commit` without writing any payload.
  absl::Status DeriveFootprint(PendingCommit* commit) const;
  // OK if all that it has read was current at a moment during its request. kAborted if it was not,
  // after which a new snapshot is current. Otherwise the errors of Freshness::Source.
  absl::Status ConfirmReads(bool holds_snapshot) const;
  // Returns `refusal`, or the error of ConfirmReads().
  absl::Status ConfirmRefusal(absl::Status refusal, bool holds_snapshot) const;
  // See Transaction::Extend().
  absl::Status ExtendSnapshot();
  // The caller has validated the transaction since it took `snapshot`.
  void MoveSnapshot(const ScopedSnapshot& snapshot);

  // Runs `step`, which returns a Status or a StatusOr, inside a call (txn/staging/long_step.h). It
  // must not read refs, files or rows at the snapshot, which may be newer on return. After kAborted
  // every call of the transaction fails.
  template <typename Step>
  std::invoke_result_t<Step> RunLongStep(Step step) {
    std::invoke_result_t<Step> result;
    REPOTXN_RETURN_IF_ERROR(RunWithMovableSnapshot([&] { result = step(); }));
    return result;
  }
  // Declares that the following steps rewrite `packs` of a repository. Their removal is staged only
  // afterwards, so until then the packs, and the links and shallow files of the chain, are
  // validated in its place. A transaction that is no job also claims them until it ends.
  absl::Status GuardPacks(const RepositoryId& id, const std::vector<std::string>& packs);

  // Releases the snapshot, directories and id, and ends the Git children.
  void End(bool outcome_unknown);
  // Whether its owner has called End(). The store may end it too, which life() tells.
  bool has_ended() const { return has_ended_; }
  // See EndWithNextStream().
  void set_ends_with_stream() { ends_with_stream_ = true; }

 private:
  friend class ActiveCall;
  friend class HostWait;
  friend class Transaction;

  template <typename Body>
  static auto RunOn(const absl::StatusOr<StagedRepository*>& repository, Body& body)
      -> decltype(body(*repository)) {
    if (!repository.ok()) return repository.status();
    return body(*repository);
  }
  bool AwaitsCapture() const;
  absl::Status RunWithMovableSnapshot(absl::FunctionRef<void()> step);

  // This comes first, because it may keep the store that the other members need to the end.
  mutable TransactionLife life_;
  const TransactionContext context_;
  Identity identity_;
  Transaction* handle_ = nullptr;
  Attempt own_attempt_;
  Attempt* attempt_ = &own_attempt_;
  PackJob* job_ = nullptr;
  PackUse pack_use_ = PackUse::kClient;

  const uint64_t deferred_generation_;
  const wal::Lsn first_snapshot_lsn_;
  wal::Lsn snapshot_lsn_;
  wal::Lsn advanced_from_ = wal::Lsn::Max();
  std::vector<locks::DeclaredReads::OfRepository> guarded_files_;  // See GuardPacks().

  int nested_calls_ = 0;
  bool has_ended_ = false;
  bool ends_with_stream_ = false;

  StagedChanges changes_;
  std::vector<std::unique_ptr<WriteSnapshot>> write_snapshot_handles_;
  std::vector<std::unique_ptr<WriteDirectories>> write_snapshots_;
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_STAGING_ACTIVE_TRANSACTION_H_
