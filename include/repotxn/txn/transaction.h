// A transaction over a list of repositories: reads one snapshot, stages changes, commits them all or none.
//
//   auto result = store->Run({}, [](Transaction& txn) -> absl::Status {
//     REPOTXN_ASSIGN_OR_RETURN(RepositoryId id, txn.OpenRepository(path));
//     return txn.UpdateRef(id, {.name = name, .value = refs::RefValue::Object(oid)});
//   });
//
// Reads are served at snapshot_lsn(), merged with the transaction's own staged writes; each read is declared and
// checked at commit (serializable over declared reads). Nothing staged is visible to anyone before commit, no lock is
// held in between, and a transaction that is dropped leaves nothing behind.
//
// Errors, common to all calls
//   kInvalidArgument     malformed name, path or value; nothing staged. Never retry.
//   kNotFound            the repository, ref or file is absent at the snapshot.
//   kPermissionDenied    a write in a read-only transaction.
//   kFailedPrecondition  the transaction has ended (Commit or Abort was called), or an expected old value differs.
//   kAborted             a conflict with a concurrent commit, which any call may report (locks::ConflictDetailOf()); or
//                        the store ended the transaction, because it was idle for StoreOptions::idle_lease, kept too
//                        much memory (kTooOld), or was aborted through Store::activity(). Begin a new one.
//
// In a cluster, a commit that changes nothing, and a refusal by a commit, a write or OpenRepository(), have passed Confirm().
// Inside Store::Run() that holds for the error that the body returns.
//
// Durability: none before Commit() or CommitAsync() reports kCommitted.
// Single-threaded (one caller at a time). If it outlives its Store, its calls fail with kUnavailable.
#ifndef REPOTXN_TXN_TRANSACTION_H_
#define REPOTXN_TXN_TRANSACTION_H_

#include <any>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <type_traits>
#include <utility>
#include <vector>

#include "../refs/ref_name.h"
#include "../refs/ref_update.h"
#include "../refs/ref_value.h"
#include "../storage/id128.h"
#include "../storage/object_id.h"
#include "../storage/ref_format.h"
#include "../txn/outcome.h"
#include "../txn/repository_objects.h"
#include "../txn/repository_path.h"
#include "../wal/lsn.h"
#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"

namespace repotxn::txn {

class ActiveTransaction;
class ObjectStaging;
class TransactionCommitter;
class TransactionManager;
class WriteSnapshot;
struct CapturedChanges;
struct WriteSnapshotOptions;

enum class Access : uint8_t { kReadOnly, kReadWrite };

// One file of a repository: its content and permission bits.
struct FileValue {
  // With this mode, PutFile() keeps that of an existing file, gives a new hook 0755, and refuses a hook that would stay
  // switched off. Its permission bits are 0644, so `mode |= 0111` gives 0755.
  static constexpr uint32_t kUnsetFlag = 1U << 31;
  static constexpr uint32_t kUnsetMode = kUnsetFlag | 0644;

  std::string content;
  uint32_t mode = kUnsetMode;

  // The mode that a new file gets.
  uint32_t mode_if_new() const { return mode & ~kUnsetFlag; }

  friend bool operator==(const FileValue& a, const FileValue& b) {
    return a.content == b.content && a.mode_if_new() == b.mode_if_new();
  }
};

// A catalogue row as a transaction sees it.
struct RepositoryInfo {
  RepositoryId id;
  std::string path;
  ObjectFormat format = ObjectFormat::kSha1;
  wal::Lsn version;  // LSN of the row's last change
  uint64_t partition = 0;
};

struct CreateOptions {
  ObjectFormat format = ObjectFormat::kSha1;
  std::string head_target = "refs/heads/main";
  // Reftable has the needs and the errors of Transaction::SetRefFormat().
  RefFormat ref_format = RefFormat::kFiles;
};

struct PackMergeOptions {
  bool all = false;
};
// What a merge does.
struct PackMerge {
  int64_t packs_before = 0;
  int64_t packs_merged = 0;   // into one
  int64_t loose_objects = 0;  // taken into it
  int64_t objects = 0;        // in that one
};

struct RepackOptions {
  // Objects that a repack, this one included, first found unreachable before this time are removed, unless one that stays
  // names them. InfinitePast: none.
  absl::Time expire_before = absl::InfinitePast();
  // Keeps them longer if gc.pruneExpire or extensions.preciousObjects of the repository or of a borrower says so.
  bool honors_prune_expire = true;
  // Keeps the objects that the ref history names for changes at or after this time. Unset: those that housekeeping keeps
  // (StoreOptions::ref_history_objects_kept). InfiniteFuture: none.
  std::optional<absl::Time> history_since = std::nullopt;
  // Removes these objects in spite of the three fields above, unless a ref or an object that stays names them.
  std::vector<ObjectId> expire_now = {};
  // Searches all objects for deltas, also those that were searched before or arrived in a large push. That takes long.
  bool aggressive = false;
};
// What a repack does.
struct Repack {
  int64_t packs_before = 0, packs_after = 0;
  int64_t reachable = 0;  // objects, in one pack
  int64_t cruft = 0;      // unreachable ones that stay, in another
  int64_t borrowed = 0;   // objects given up, since a pool has them
  int64_t removed = 0;    // objects that are gone
  int64_t borrowers = 0;  // repositories whose needs counted as reachable
  // The last paths of those borrowers that are deleted. They keep what they use until they are purged.
  std::vector<std::string> deleted_borrowers = {};
};

// What was written of the files that Git derives from objects and refs.
struct DerivedIndexes {
  bool has_commit_graph = false, has_multi_pack_index = false, has_bitmap = false;  // afterwards
  bool is_changed = false;
  // Commits whose changed-path filter Git did not compute within its limits. Another call tries again.
  int64_t missing_path_filters = 0;
};

struct ForkOptions {
  // Refs that the fork begins with: those whose names begin with one of these. HEAD comes along if it is symbolic.
  std::vector<std::string> ref_prefixes = {"refs/heads/", "refs/tags/"};
  // Unset: that of the source.
  std::optional<RefFormat> ref_format = std::nullopt;
  // The source joins a fork network first, unless it is in one (txn/fork_network.h). False asks for a plain fork, which borrows from
  // the source itself: whoever can read the fork can then read, by id, all that the source gets later.
  bool network = true;
};

// One name in a group: a repository, or (no id) a group.
struct GroupEntry {
  std::string name;
  std::optional<RepositoryId> repository;
  friend bool operator==(const GroupEntry&, const GroupEntry&) = default;
};

// Where a key lives: in the store, in a partition, or in a repository (and then it goes when the repository is purged,
// cannot be reached while it is removed, and meets its deletion).
struct KeySpace {
  uint64_t partition = 0;
  std::optional<RepositoryId> repository;

  static KeySpace OfStore() { return {}; }
  static KeySpace OfPartition(uint64_t partition) { return {partition, std::nullopt}; }
  static KeySpace OfRepository(const RepositoryId& id) { return {0, id}; }
};
// Content that a transaction may give to one file: it waits in memory until it is materialized.
inline constexpr int64_t kFileBytesMax = 64 << 20;
inline constexpr size_t kKeyBytesMax = 1 << 10;
inline constexpr size_t kValueBytesMax = 1 << 20;

class Transaction {
 public:
  // An uncommitted transaction is aborted.
  ~Transaction();
  Transaction(const Transaction&) = delete;
  Transaction& operator=(const Transaction&) = delete;

  const TransactionId& id() const;
  wal::Lsn snapshot_lsn() const;

  // In a replay by Store::Run: the conflict that the attempt before lost with (kAborted with its detail); else OK.
  const absl::Status& previous_conflict() const;

  // Moves the snapshot of the whole transaction, all its repositories included, to the newest committed LSN, when
  // nothing that it has read or staged changed meanwhile; kAborted with the conflict otherwise, and the transaction stays as
  // it was.
  absl::Status Extend();

  // Catalogue. A path that is looked up, found or not, is a declared read.
  absl::StatusOr<RepositoryId> OpenRepository(const RepositoryPath& path);
  absl::StatusOr<RepositoryInfo> Describe(const RepositoryId& id);
  // Strict: kAlreadyExists when the path is a repository or a group, or a repository stands at one of its ancestors.
  // Also when something that the store did not make is at that place below repositories/.
  // Missing ancestors become groups. The id is drawn here.
  absl::StatusOr<RepositoryId> CreateRepository(const RepositoryPath& path, const CreateOptions& options);
  // Idempotent: the repository at `path`, made when there is none. Whoever loses a race gets the winner's in a replay.
  absl::StatusOr<RepositoryId> EnsureRepository(const RepositoryPath& path, const CreateOptions& options);
  // Takes constant time; the path is free at once. The repository can be brought back until the undelete time has
  // passed (StoreOptions::undelete_retention), then it is purged.
  // kFailedPrecondition: live repositories borrow objects from it, or this transaction created it.
  absl::Status DeleteRepository(const RepositoryId& id);
  // kAlreadyExists: as CreateRepository(). Nothing is copied; open readers are not disturbed.
  absl::Status MoveRepository(const RepositoryId& id, const RepositoryPath& to);
  // kNotFound: no repository with this id was deleted, or it was purged. kFailedPrecondition: one that it borrowed from
  // is gone, or its chain has outgrown the limits of LinkAlternate(). kAlreadyExists: `path` is taken.
  absl::Status UndeleteRepository(const RepositoryId& id, const RepositoryPath& path);

  // Makes `path` and its missing ancestors groups. kAlreadyExists when one of them is a repository.
  absl::Status EnsureGroup(absl::string_view path);
  // kFailedPrecondition while anything lives below.
  absl::Status RemoveGroup(absl::string_view path);
  // What is directly below a group ("" is the top), by name.
  absl::StatusOr<std::vector<GroupEntry>> ListGroup(absl::string_view path);

  // Alternates. `member` borrows the objects of `pool`, which may borrow itself; a chain has at most 4 links and
  // reaches at most 64 repositories.
  // kAlreadyExists: it does already. kFailedPrecondition: a circle, a chain too long, other object formats, or a
  // shallow commit of the pool whose parents the member lacks and that its own `shallow` file does not list.
  absl::Status LinkAlternate(const RepositoryId& member, const RepositoryId& pool);
  // First copies into `member` every object of the pool that an object of the member names, directly or not, whatever it
  // takes (Git children run); then the link is gone. Conflicts with whatever adds objects or refs to the member meanwhile.
  // It also copies what housekeeping keeps for the ref history of the member and its borrowers, so a push can still be undone.
  // Refs and packs that the transaction staged before this call count too, as do those of the member's borrowers. An object
  // that it has only looked up stays readable until the commit, and is stored only if a ref or an object names it by then.
  // The copy ends at the member's shallow commits, unless a borrower needs what is behind them. The commit proves that nothing
  // is lost, which reads the trees again.
  // kNotFound: no such link. kDataLoss: an object that is named exists nowhere.
  absl::Status UnlinkAlternate(const RepositoryId& member, const RepositoryId& pool);
  // Repositories that `id` borrows from directly, in order; and that borrow from it directly.
  absl::StatusOr<std::vector<RepositoryId>> Alternates(const RepositoryId& id);
  absl::StatusOr<std::vector<RepositoryId>> Members(const RepositoryId& pool);
  // A new repository in the partition of `source` that borrows its objects and begins with its refs at the snapshot
  // (they are no declared reads: later pushes to the source do not abort the fork). Refs that the source hides from fetches are
  // left out, so its `config` is a declared read.
  //
  // The fork joins the source's fork network, which is founded first if need be, and costs a read of the source's own packs. A plain
  // fork reads no object. It is made only without `options.network`, of a source that is in no network, and while the chain keeps
  // the limits of LinkAlternate().
  //
  // Errors: as CreateRepository(), LinkAlternate() and JoinNetwork(); kFailedPrecondition if `config` cannot be understood, or
  // the transaction has changed the source's refs, added objects to it, or linked it to more than the pool of its network.
  absl::StatusOr<RepositoryId> ForkRepository(const RepositoryId& source, const RepositoryPath& path,
                                              const ForkOptions& options);
  // A new repository in the partition of `member` that has all its objects and no refs, and from which `member` borrows from now on.
  // Reads every pack once (digests), copies none: files are linked. Loose objects are packed.
  absl::StatusOr<RepositoryId> CreatePool(const RepositoryId& member, const RepositoryPath& path);
  // Makes the repository a member of a fork network, if it is none, and returns the id of the network's pool. It joins the
  // network that it borrows from indirectly, or else founds one whose pool gets all objects that it can see. Afterwards it
  // borrows from the pool alone, and has what it, its borrowers and their ref history use of its former alternates. If it
  // borrowed before, it conflicts with concurrent pushes to it and to its borrowers. It works on a read-only repository.
  //
  // kFailedPrecondition: it is a pool, the transaction created it, or it borrows and the transaction has changed it, one of
  // its alternates or one of its borrowers. Also as LinkAlternate().
  absl::StatusOr<RepositoryId> JoinNetwork(const RepositoryId& id);
  // Moves the packs of a sharing member to the pool of its network, and returns how many. Housekeeping does so after each
  // repack. It moves none of any other repository, nor if the member is shallow, has a `.keep` file or another
  // alternate, or the transaction has changed its packs or links. It conflicts with no push.
  absl::StatusOr<int64_t> SharePacks(const RepositoryId& id);

  // Merges packs of the repository into one, without loss: every object of theirs is in the new pack, reachable or not, and
  // the old ones are removed; their files go when no older reader is left. Which: those that have to be so that each pack
  // holds at least twice as many objects as all smaller ones together, or all. Git children run; meets no push, whichever
  // comes first, only another removal of the same packs. Nothing to merge: no change.
  //
  // A pack with a `.keep` file stays as it is; a multi-pack-index that names a removed pack goes in the same entry.
  //
  // Errors: kFailedPrecondition the repository is created by the same transaction, or a file of a later Git that names packs
  // stands in the way; kDataLoss a damaged pack.
  absl::StatusOr<PackMerge> MergePacks(const RepositoryId& id, const PackMergeOptions& options);

  // Packs the repository anew: the objects that its refs, or any object or ref of a repository that borrows from it, reach go
  // into one pack; the others into a second with the time of each (a cruft pack), but for those that expire, which are removed.
  // Closure is proved: nothing that stays, here or in a borrower, names what goes. What a pool has is given up. Git
  // children run; pushes go on meanwhile, and what they use of the objects to be removed makes it begin anew (kAborted).
  //
  // Errors: kFailedPrecondition loose objects are there (MergePacks() first), a `.keep` (nothing expires then), the
  // repository is created by the same transaction, or packs were rewritten by it already; kDataLoss a missing or damaged
  // object. At the commit: kFailedPrecondition when objects are lost by it and the transaction changes anything else of any
  // repository, since that would not be looked at.
  absl::StatusOr<Repack> RepackObjects(const RepositoryId& id, const RepackOptions& options);
  // Brings commit-graph, multi-pack-index and bitmap up to date with refs and packs, and removes damaged or stale parts. Git
  // children run, and the transaction's snapshot moves forward to the packs that are there; what is pushed after that is
  // covered the next time, and a concurrent removal of a pack aborts it. A repository that borrows has neither
  // commit-graph nor bitmap, Git reads its pool's; a shallow one has none either. A pool without refs has no bitmap,
  // unless it is that of a fork network.
  // Changes nothing if the transaction has removed packs of the repository: commit a merge or repack first.
  //
  // Errors: kAborted something that was read has changed; kFailedPrecondition the repository is created by the same
  // transaction; kDataLoss a missing or damaged object.
  absl::StatusOr<DerivedIndexes> WriteDerivedIndexes(const RepositoryId& id);

  // Refs. Full names. A read of a symbolic ref (also a dangling one) gives its own value, unresolved; absent refs are
  // RefValue::Absent(), not an error.
  absl::StatusOr<refs::RefValue> ReadRef(const RepositoryId& id, const refs::RefName& name);
  // Refs below refs/ whose names begin with `prefix` (any bytes), sorted; "" is all of them. HEAD is not listed.
  absl::StatusOr<std::vector<std::pair<refs::RefName, refs::RefValue>>> ListRefs(const RepositoryId& id,
                                                                                absl::string_view prefix);
  // A page of ListRefs(): its first `limit` refs whose names sort after `after` (any bytes; "" for the first page). Pass the
  // last name to get the next page; one with fewer than `limit` refs is the last. Once the repository's refs are in memory,
  // the cost follows the page, plus the names that it passes over because they were deleted recently or created after the
  // snapshot. The whole prefix counts as read. kInvalidArgument: `limit` is not positive.
  absl::StatusOr<std::vector<std::pair<refs::RefName, refs::RefValue>>> ScanRefs(const RepositoryId& id,
                                                                                absl::string_view prefix,
                                                                                absl::string_view after, int limit);
  // kFailedPrecondition: expected old value differs at the snapshot, a directory/file conflict with an existing ref,
  // the new object is absent (or not a commit, for HEAD or below refs/heads/), or a deletion names a symbolic ref without
  // `no_deref`. kInvalidArgument: the value is unset or was made from an empty id, such as the commit of a failed merge.
  absl::Status UpdateRef(const RepositoryId& id, const refs::RefUpdate& update);
  // How the repository stores its refs. It makes no difference to the calls above. Counts as a read of `config`.
  absl::StatusOr<RefFormat> ReadRefFormat(const RepositoryId& id);
  // Migrates the refs to `format`; does nothing if they have it. It edits `config`, so it conflicts with readers and writers
  // of that file, but with no ref update. The directory is converted after the commit, like any other change; snapshot
  // directories of this repository wait meanwhile. The first reftable repository raises the store's format level to 3.
  //
  // Errors: kFailedPrecondition the Git program (objects/git_child.h) is older than 2.45, the repository has an ordinary file
  // or directory named `reftable`, or its `config` cannot be edited; kDataLoss a ref or another file is damaged.
  absl::Status SetRefFormat(const RepositoryId& id, RefFormat format);

  // Files of a repository. Not HEAD, packed-refs, refs/, objects/, logs/, *.lock, gc.pid, or reftable/ in a repository of that
  // format: kInvalidArgument.
  // PutFile() and MakeDirectory() create missing parents; kFailedPrecondition when a parent is a file.
  // A change that would make the repository unreadable to Git is refused (the rules are in docs/reference/limits.md): kInvalidArgument
  // for a file's path, content or mode; kFailedPrecondition for a removal, a directory, or a `shallow` that exposes a hole.
  absl::StatusOr<FileValue> ReadFile(const RepositoryId& id, absl::string_view path);
  absl::Status PutFile(const RepositoryId& id, absl::string_view path, FileValue value);
  // kNotFound when absent.
  absl::Status RemoveFile(const RepositoryId& id, absl::string_view path);
  absl::Status MakeDirectory(const RepositoryId& id, absl::string_view path);
  // kFailedPrecondition when not empty.
  absl::Status RemoveDirectory(const RepositoryId& id, absl::string_view path);
  // Names in a directory ("" is the repository itself; HEAD, refs/, objects/ and packed-refs are not listed).
  absl::StatusOr<std::vector<std::string>> ListDirectory(const RepositoryId& id, absl::string_view path);

  // Key space: rows of the embedder's own, up to kKeyBytesMax and kValueBytesMax. Puts and deletes are blind: they meet
  // reads of the key, not one another. kNotFound: the repository of the space is absent.
  absl::StatusOr<std::optional<std::string>> GetKey(const KeySpace& space, absl::string_view key);
  absl::Status PutKey(const KeySpace& space, absl::string_view key, absl::string_view value);
  absl::Status DeleteKey(const KeySpace& space, absl::string_view key);
  // At most `limit` rows with keys in [first, end), in order; an empty `end` is no bound. Protected against phantoms as
  // far as it looked, also when it found nothing.
  absl::StatusOr<std::vector<std::pair<std::string, std::string>>> ScanKeys(const KeySpace& space,
                                                                           absl::string_view first,
                                                                           absl::string_view end, int limit);

  // Declares everything in the repository as read: refs, files, keys and objects that are added. For whoever lets a
  // program read it and cannot say what.
  absl::Status ReadWholeRepository(const RepositoryId& id);

  // Objects. Existence of an object is a dependency checked again at commit; absence is a hint.
  absl::StatusOr<bool> ObjectExists(const RepositoryId& id, const ObjectId& oid);
  // Reads and writes commits, trees, blobs and tags: see txn/repository_objects.h. The transaction owns the result.
  absl::StatusOr<RepositoryObjects*> Objects(const RepositoryId& id);
  // Adds the sealed pack of `staging` (kept alive by the caller until the outcome is known; may be given again to a
  // replay of the body). A staging without a pack adds nothing. kFailedPrecondition: the repository has a staged pack already.
  absl::Status AddPack(const RepositoryId& id, std::shared_ptr<ObjectStaging> staging);

  // Runs `action` at most once in a call of Store::Run, however often the body is played again, and gives the same
  // result, errors included, to every later call with the same `step`. For what reaches outside: asking a policy server,
  // running a hook. `action` returns absl::Status or an absl::StatusOr of something that can be copied. It may read through the
  // transaction, but a call that would stage a change fails with kFailedPrecondition.
  //
  // If what the step has read changes before a retry asks for its result, that call and Run fail with kAborted. A step that reads
  // the transaction's own changes or uses a write snapshot depends on all that the transaction had read by then. To run a step again
  // for another input, put the input into `step`. No retry follows a step that sets the actor or the push options, or that changes
  // a write snapshot.
  //
  // If the memory limit ends the attempt, the step keeps its Git processes and write snapshots, but its calls of the transaction
  // fail, and its reads count as changed. After such a failure Run returns kAborted instead of retrying. Outside of Run: once a
  // transaction, and the limit kills those processes. kInvalidArgument: the step had a result of another type.
  template <typename Action>
  std::invoke_result_t<Action&> RunOnce(absl::string_view step, Action&& action) {
    using Result = std::invoke_result_t<Action&>;
    static_assert(std::is_constructible_v<Result, absl::Status>, "a step returns Status or StatusOr");
    std::any result;
    const absl::Status status =
        RunOnceErased(step, [&action] { return std::any(Result(action())); }, &result);
    if (!status.ok()) return Result(status);
    if (Result* kept = std::any_cast<Result>(&result)) return *std::move(kept);
    return Result(absl::InvalidArgumentError("recorded step result has a different type"));
  }

  // Git children that write (txn/write_snapshot.h): private directories of these repositories, all at one LSN, to which
  // the snapshot of the whole transaction moves first. They go when the transaction ends.
  absl::StatusOr<WriteSnapshot*> OpenWriteSnapshot(std::vector<RepositoryId> ids, const WriteSnapshotOptions& options);
  // Stages what children left there, once; says what that was, a repository each. Nothing is staged after an error.
  absl::StatusOr<std::vector<CapturedChanges>> Capture(WriteSnapshot* snapshot);
  // Lets the transaction commit without what children have left there, or will. No capture can follow.
  absl::Status Discard(WriteSnapshot* snapshot);

  // Facts for the log: who, from where, with which push options.
  void SetActor(absl::string_view actor, absl::string_view origin);
  void SetPushOptions(std::vector<std::string> options);

  // Checks the locks without committing: OK, or kAborted. Unlike a commit, it does not notice a pruned object.
  absl::Status DryRun();
  // In a cluster, checks that what it has read was current at some moment since it began. Call it before you refuse a request
  // because of a value that you have read; Store::Run() does so by itself. Always OK on a single node and if read-only.
  // Errors: kAborted the snapshot was too old; kUnavailable etcd does not answer, or this node cannot catch up.
  absl::Status Confirm();
  // The locks that a commit would derive now, one per element: "S ref <repository id>/HEAD". For
  // diagnostics; the wording may change between releases. The pack of objects written through Objects() is not listed.
  absl::StatusOr<std::vector<std::string>> DescribeLocks();
  // Commits. Afterwards the transaction has ended whatever the outcome. See CommitResult.
  CommitResult Commit();
  // Commits without waiting for the log. `done` runs exactly once, with the result that Commit() would have returned;
  // kCommitted means durable and visible. A conflict is reported, not retried. `done` may be empty.
  //
  // The calling thread does everything up to the conflict check, including the sync of a large pack. Commits of one
  // thread therefore get their LSNs in call order. The transaction has ended when the call returns, and may be destroyed
  // then or by `done`. Later transactions may not see the change until `done` runs. The store must outlive this
  // call, even if `done` has run.
  //
  // Thread: callbacks run one at a time, in no fixed order, on a thread of the store that holds no lock, possibly before
  // this call returns. A callback may call any function of the store, including Commit(), CommitAsync() and Close(). It
  // must not destroy the store or wait for another callback. While it runs, other callbacks wait; commits do not.
  // An exception from it is logged. Once the store is destroyed, it runs on the calling thread. So it does, with
  // kResourceExhausted and nothing committed, if the store cannot start its threads for callbacks.
  // Without StoreOptions::background_thread, callbacks run inside Store::RunBackgroundWork(), Close() and ~Store().
  //
  // Back-pressure: the call waits for admission as Commit() does (StoreOptions::commits_in_flight_max; a full queue
  // gives kResourceExhausted). Outside a callback it also waits while that many callbacks are due, so do not hold a
  // lock that they need. The transaction's deadline and cancellation end these waits with kNotCommitted. They have no
  // effect once the entry has its LSN. In a cluster, a commit that gets no LSN waits as Confirm() does.
  //
  // Store::Close() and a replica's hand-over first write the entries that have an LSN; later commits get kUnavailable.
  // Close() returns after all callbacks have, unless a callback called it. If a write to the log fails or the node loses
  // ownership, the entries of that write are kUnknown and those queued behind it kNotCommitted. In a cluster, one with a
  // request id or a given transaction id is kUnknown in both cases.
  //
  // Inside Store::Run() the transaction ends with kFailedPrecondition and commits nothing.
  void CommitAsync(std::function<void(const CommitResult&)> done);
  void Abort();

 private:
  friend class ActiveTransaction;
  friend class RefHistory;
  friend class TransactionManager;
  Transaction(TransactionCommitter* committer, std::unique_ptr<ActiveTransaction> active);
  absl::Status RunOnceErased(absl::string_view step, absl::FunctionRef<std::any()> action, std::any* result);
  // See RefHistory::KeepObjects().
  absl::Status KeepObjectsOfHistory(const RepositoryId& id);

  TransactionCommitter* const committer_;
  const std::unique_ptr<ActiveTransaction> active_;
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_TRANSACTION_H_
