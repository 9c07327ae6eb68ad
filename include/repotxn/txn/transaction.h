// A transaction over a list of repositories: reads one snapshot, stages changes, commits them all or none.
//
//   auto result = store->Run({}, [](Transaction& txn) -> absl::Status {
//     REPOTXN_ASSIGN_OR_RETURN(RepositoryId id, txn.OpenRepository(path));
//     return txn.UpdateRef(id, {.name = name, .value = refs::RefValue::Object(oid)});
//   });
//
// Each call sees the store at snapshot_lsn(), together with what the transaction has staged. Nobody else sees a staged
// change before the commit, and no lock is held until then. A call that fails stages nothing, and a transaction that is
// destroyed leaves nothing behind.
//
// Conflicts. The transaction records what it reads, even if it finds nothing; the comments call that a declared read.
// The commit fails with kAborted if another commit has changed, since the snapshot, something that this one has read or
// written. A call on a repository also conflicts with deleting it, moving it and making it read-only.
// A transaction that changes nothing is serialized at its snapshot, and its commit has no such conflicts.
// docs/library/transactions.md explains the rule, and docs/internals/invariants.md lists the locks of each call.
//
// Give a call that repacks, merges or indexes packs, or that changes what a repository borrows from, a transaction of
// its own. Beside other changes it may be refused with kFailedPrecondition, or leave their new packs as they are.
// Likewise, commit a new repository before you move or delete it, and any change of a repository before you fork it.
//
// Errors, common to all calls
//   kInvalidArgument     a name, path, key, value or file is malformed, or beyond its limit (docs/reference/limits.md).
//   kNotFound            the repository is missing or deleted at the snapshot, or the file is missing.
//   kResourceExhausted   the transaction as a whole is too large, or the disk is full.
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

// The content and the permission bits of one of a bare repository's own files. A hook is `hooks/NAME`, or a script or
// program that is named NAME or lies in `NAME.d/`.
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
  // The hash function of its objects.
  ObjectFormat format = ObjectFormat::kSha1;
  // The branch that HEAD names.
  std::string head_target = "refs/heads/main";
  // How its refs are stored. kReftable has the requirements and the errors of Transaction::SetRefFormat().
  RefFormat ref_format = RefFormat::kFiles;
};

struct PackMergeOptions {
  // Merges the large packs too.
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
  // Prunes the objects that a repack, this one included, first found unreachable before this time, unless an object
  // that stays names them. InfinitePast prunes none, and InfiniteFuture all that the next two fields do not keep. While
  // the repository or a borrower has no inventory, nothing is pruned; without `honors_prune_expire`, the call then
  // fails with kFailedPrecondition.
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
  // How the fork stores its refs. Unset: as the source does.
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

// Where a key is kept. The key space of the store is shared by all. That of a partition takes
// RepositoryInfo::partition, which a repository shares with its forks; C and Go lack it. The keys of a repository
// cannot be reached while it is deleted. An undelete brings them back, and the purge removes them.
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

  // The id is the same in every attempt of Store::Run().
  const TransactionId& id() const;
  // The last commit that the transaction sees.
  wal::Lsn snapshot_lsn() const;

  // The conflict that the previous attempt of Store::Run() lost, or OK. It has the locks::ConflictDetail, but only the
  // reason as its message.
  const absl::Status& previous_conflict() const;

  // Moves the snapshot of the whole transaction, all its repositories included, to the newest committed LSN, when
  // nothing that it has read or staged changed meanwhile; kAborted with the conflict otherwise, and the transaction stays as
  // it was.
  absl::Status Extend();

  // Looks up a path, which is a declared read even if nothing is there. The id stays valid in later transactions.
  absl::StatusOr<RepositoryId> OpenRepository(const RepositoryPath& path);
  // Returns the repository's path, object format and partition.
  absl::StatusOr<RepositoryInfo> Describe(const RepositoryId& id);
  // Creates an empty repository with a new id, and the groups above it that are missing.
  // kAlreadyExists: the path is a repository or a group, one of its parents is a repository, or something that the
  // store did not create is at that place below repositories/.
  absl::StatusOr<RepositoryId> CreateRepository(const RepositoryPath& path, const CreateOptions& options);
  // Opens the repository at `path`, or creates it. The loser of a race gets the winner's id when it is retried.
  absl::StatusOr<RepositoryId> EnsureRepository(const RepositoryPath& path, const CreateOptions& options);
  // Frees the path at once, in constant time. The content and the keys stay until the repository is purged, after
  // StoreOptions::undelete_retention. It conflicts with any change of the refs, files, packs, keys or members.
  // kFailedPrecondition: a live repository borrows from it, or this transaction created it.
  absl::Status DeleteRepository(const RepositoryId& id);
  // Renames a repository, without copying anything or disturbing its readers. It conflicts with any change of the refs,
  // files or packs. kAlreadyExists: as for CreateRepository().
  absl::Status MoveRepository(const RepositoryId& id, const RepositoryPath& to);
  // Brings back a deleted repository at `path`.
  // kNotFound: it is not deleted, or it was purged. kFailedPrecondition: one of its pools is deleted, or its chain
  // would exceed the limits of LinkAlternate(). kAlreadyExists: as for CreateRepository().
  absl::Status UndeleteRepository(const RepositoryId& id, const RepositoryPath& path);

  // A group is a directory of repository paths, such as "team" in "team/app". This call creates a group and its
  // parents, if they are missing. kAlreadyExists: one of them is a repository.
  absl::Status EnsureGroup(absl::string_view path);
  // Removes a group. kNotFound: there is none. kFailedPrecondition: it is not empty.
  absl::Status RemoveGroup(absl::string_view path);
  // Lists the direct children of a group, sorted by name; "" is the top. kNotFound: there is no such group.
  absl::StatusOr<std::vector<GroupEntry>> ListGroup(absl::string_view path);

  // Lets `member` borrow the objects of `pool`, through a link that Git calls an alternate. Any repository can be a
  // pool, and may itself borrow. A repository's chain is the repository with its direct and indirect pools. It is at
  // most 4 links deep, and has at most 64 repositories.
  // kAlreadyExists: the link exists. kFailedPrecondition: the link would make a cycle or too long a chain, the object
  // formats differ, or the pool has a shallow commit whose parents the member lacks and that the member's `shallow`
  // file does not list.
  absl::Status LinkAlternate(const RepositoryId& member, const RepositoryId& pool);
  // Copies into `member` all that it and its borrowers need from `pool`, and removes the link. That includes what
  // housekeeping keeps for their ref history, so a push can still be undone, and what the refs and packs that the
  // transaction has staged need. An object that the transaction has only looked up stays readable until the commit, and
  // is stored only if a ref or an object names it by then. It starts Git, and conflicts with any push to the member or
  // its borrowers.
  //
  // No history is copied from behind the member's shallow commits, unless a borrower that does not list such a commit
  // needs it, or a ref or the ref history leads there in another way. The commit reads the trees again, and fails with
  // kFailedPrecondition if a repository would lose an object that it names.
  //
  // kNotFound: there is no such link. kDataLoss: a needed object is missing.
  absl::Status UnlinkAlternate(const RepositoryId& member, const RepositoryId& pool);
  // Lists the pools that `id` borrows from directly, in order.
  absl::StatusOr<std::vector<RepositoryId>> Alternates(const RepositoryId& id);
  // Lists the live repositories that borrow directly from `pool`.
  absl::StatusOr<std::vector<RepositoryId>> Members(const RepositoryId& pool);
  // A new repository in the partition of `source` that borrows its objects and begins with its refs at the snapshot
  // (they are no declared reads, so later pushes to the source abort the fork only as stated below). Refs that the source
  // hides from fetches are left out, so its `config` is a declared read.
  //
  // The fork joins the source's fork network, which is founded first if need be, and costs a read of the source's own packs. A plain
  // fork reads no object. It is made only without `options.network`, of a source that is in no network, and while the chain keeps
  // the limits of LinkAlternate().
  //
  // Errors: as CreateRepository(), LinkAlternate() and JoinNetwork(); kFailedPrecondition if `config` cannot be understood, or
  // the transaction has changed the source's refs, added objects to it, or linked it to more than the pool of its network.
  // A source that borrows outside a network loses its links, and conflicts with pushes, as JoinNetwork() says. Its fork is also
  // refused if the transaction has moved it, or has read one of its objects.
  absl::StatusOr<RepositoryId> ForkRepository(const RepositoryId& source, const RepositoryPath& path,
                                              const ForkOptions& options);
  // Creates a repository that has all objects of `member` and no refs, in the same partition, and links `member` to it.
  // It reads each pack once and hard-links it, and packs the loose objects. A concurrent prune of the member need not
  // conflict, and the pool then has the pruned objects.
  // Errors: as CreateRepository() and LinkAlternate(); kFailedPrecondition if the member already borrows.
  absl::StatusOr<RepositoryId> CreatePool(const RepositoryId& member, const RepositoryPath& path);
  // Makes the repository a member of a fork network, if it is none, and returns the id of the network's pool. It joins the
  // network that it borrows from indirectly, or else founds one whose pool gets all objects that it can see. Afterwards it
  // borrows from the pool alone, and has what it, its borrowers and their ref history use of its former alternates. If it
  // borrowed before, it conflicts with concurrent pushes to it and to its borrowers. It works on a read-only repository.
  // When it joins an existing network, its copy ends at shallow commits as that of UnlinkAlternate() does.
  //
  // kFailedPrecondition: it is a pool, the transaction created it, or it borrows and the transaction has changed it, one of
  // its alternates or one of its borrowers, or has read an object of one of them. Also as LinkAlternate().
  absl::StatusOr<RepositoryId> JoinNetwork(const RepositoryId& id);
  // Moves the packs of a sharing member to the pool of its network, and returns how many. Housekeeping does so after each
  // repack. It moves none of any other repository, nor if the member is shallow, has a `.keep` file or another
  // alternate, or the transaction has changed its packs or links. It conflicts with no push.
  absl::StatusOr<int64_t> SharePacks(const RepositoryId& id);

  // Housekeeping makes this call and the next two for you, in the right order.
  //
  // Joins small packs and loose objects into one pack, and keeps every object, reachable or not. It takes enough packs
  // that each remaining one has at least twice as many objects as all smaller ones together. Cruft packs and those with
  // a `.keep` file stay. If there is nothing to merge, it changes nothing.
  //
  // The files of the old packs are deleted when their last reader has ended, and a multi-pack index that names one is
  // removed. The call may start Git. It conflicts with a removal of the same packs and with a new multi-pack index, but
  // not with a push.
  //
  // Errors: kFailedPrecondition if the transaction created the repository, or the repository has a chain of multi-pack
  // indexes; kDataLoss for a damaged or missing object.
  absl::StatusOr<PackMerge> MergePacks(const RepositoryId& id, const PackMergeOptions& options);

  // Packs what the repository and its borrowers need, drops what its pools have, and prunes the unreachable objects
  // that have expired. The other unreachable objects go into a cruft pack, which records the age of each. The call
  // proves that nothing which stays, here or in a borrower, names a pruned object. It starts Git. Pushes go on
  // meanwhile, and one that uses an object that was to be pruned aborts the repack.
  //
  // Errors: kFailedPrecondition if there are loose objects (call MergePacks() first) or a `.keep` file, or if the
  // transaction has created the repository or has already rewritten packs; kDataLoss for a damaged or missing object. A
  // repack that prunes objects, or leaves them to a pool, cannot commit together with a change of any repository's
  // refs, files, objects, links or path (kFailedPrecondition). Keys may be written.
  absl::StatusOr<Repack> RepackObjects(const RepositoryId& id, const RepackOptions& options);
  // Updates the commit-graph, the multi-pack index and the bitmap, and removes their damaged or stale parts. It starts
  // Git, and moves the snapshot forward as Extend() does. Later pushes are covered the next time, and a concurrent
  // removal of a pack aborts it. It changes nothing if the transaction has removed packs of the repository, so commit a
  // merge or a repack first.
  //
  // A shallow repository gets no commit-graph or bitmap. Nor does one that borrows, because Git reads those of its
  // pool, unless it has outgrown that pool (docs/server/forks.md). A pool without refs gets no bitmap, unless it is
  // that of a fork network.
  //
  // Errors: kAborted if something that the transaction has read has changed; kFailedPrecondition if the transaction
  // created the repository; kDataLoss for a damaged or missing object.
  absl::StatusOr<DerivedIndexes> WriteDerivedIndexes(const RepositoryId& id);

  // Reads a ref by its full name. A symbolic ref is not followed. A missing ref gives RefValue::Absent(), not an error.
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
  // Creates, moves or deletes a ref; see refs/ref_update.h.
  //
  // Errors
  //   kFailedPrecondition  the old value is not `expected`; the object is missing; HEAD or a branch would not name a
  //                        commit; a ref such as `a` blocks the name `a/b`; or a deletion names a symbolic ref
  //                        without `no_deref`.
  //   kInvalidArgument     the value is unset; its id is empty, as after a failed merge, or has another object format;
  //                        HEAD would be deleted; or a ref would point at itself.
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

  // The next six calls work on the bare repository's own files, such as `config`. For the files of a commit, use
  // Objects(). The paths HEAD, packed-refs, refs/, objects/, logs/, *.lock and gc.pid are reserved, as is reftable/ in
  // a repository of that format, and give kInvalidArgument.
  //
  // A change that would make the repository unreadable to Git is refused (docs/reference/limits.md). That is
  // kInvalidArgument for a file's path, content or mode, and kFailedPrecondition for a removal, a directory, or a
  // `shallow` file with which a repository would lack an object that it names.
  //
  // Reads a file. kNotFound: it is missing, or is a directory.
  absl::StatusOr<FileValue> ReadFile(const RepositoryId& id, absl::string_view path);
  // Writes a file, and creates its parents. kFailedPrecondition: it is a directory, or a parent is a file.
  absl::Status PutFile(const RepositoryId& id, absl::string_view path, FileValue value);
  // Removes a file. kNotFound: it is missing, or is a directory.
  absl::Status RemoveFile(const RepositoryId& id, absl::string_view path);
  // Creates a directory and its parents, if they are missing. kFailedPrecondition: one of them is a file.
  absl::Status MakeDirectory(const RepositoryId& id, absl::string_view path);
  // Removes a directory. kNotFound: it is missing. kFailedPrecondition: it is not empty, or is a file.
  absl::Status RemoveDirectory(const RepositoryId& id, absl::string_view path);
  // Lists the names in a directory, sorted; "" is the top. HEAD, refs/, objects/ and packed-refs are left out. A
  // missing directory is not an error.
  absl::StatusOr<std::vector<std::string>> ListDirectory(const RepositoryId& id, absl::string_view path);

  // Keys hold your own data, up to kKeyBytesMax and kValueBytesMax. They are ordered bytewise, and must not be empty.
  // kNotFound: the repository of the key space is missing or deleted.
  //
  // Reads a key. The result has no value if the key does not exist.
  absl::StatusOr<std::optional<std::string>> GetKey(const KeySpace& space, absl::string_view key);
  // These two do not read the key, so concurrent writers do not conflict and the last commit wins. They do abort a
  // transaction that has read it. Deleting a missing key is not an error.
  absl::Status PutKey(const KeySpace& space, absl::string_view key, absl::string_view value);
  absl::Status DeleteKey(const KeySpace& space, absl::string_view key);
  // Reads at most `limit` keys with their values, in order, from `first` up to but not including `end`. An empty `end`
  // is no bound, and `limit` must be positive. It conflicts with any write in the range, even if it found nothing, or
  // only up to the last row if it reached `limit`.
  absl::StatusOr<std::vector<std::pair<std::string, std::string>>> ScanKeys(const KeySpace& space,
                                                                           absl::string_view first,
                                                                           absl::string_view end, int limit);

  // Counts the repository's refs, files, packs and keys as read. Use it if you let a program read the repository, and
  // cannot tell what that reads.
  absl::Status ReadWholeRepository(const RepositoryId& id);

  // Looks for an object in the repository and its pools. If it is found, the commit checks that it still exists. False
  // is only a hint, because a concurrent push that brings the object is no conflict.
  absl::StatusOr<bool> ObjectExists(const RepositoryId& id, const ObjectId& oid);
  // Reads and writes commits, trees, blobs and tags: see txn/repository_objects.h. The transaction owns the result.
  absl::StatusOr<RepositoryObjects*> Objects(const RepositoryId& id);
  // Adds the sealed pack of `staging`, if it has one. Keep the staging alive until the outcome is known; a retry may
  // use it again. If an object that the pack needs is pruned meanwhile, the commit fails with kFailedPrecondition.
  // kInvalidArgument: it was staged for another transaction or object format. kFailedPrecondition: the transaction has
  // already added a pack to this repository.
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

  // Makes private copies of these repositories, in which Git may write until the transaction ends. It first moves the
  // snapshot forward as Extend() does. txn/write_snapshot.h has the errors of this call and the next.
  absl::StatusOr<WriteSnapshot*> OpenWriteSnapshot(std::vector<RepositoryId> ids, const WriteSnapshotOptions& options);
  // Stages what Git has changed in the copies, and returns the changes of each repository. It can succeed only once.
  absl::StatusOr<std::vector<CapturedChanges>> Capture(WriteSnapshot* snapshot);
  // Lets the transaction commit without the changes in the copies, even those that Git makes later. No capture can
  // follow.
  absl::Status Discard(WriteSnapshot* snapshot);

  // Records who made the change and from where, for the log, the ref history and the messages of conflicts. The store's
  // own transactions have the actor "repotxn".
  void SetActor(absl::string_view actor, absl::string_view origin);
  // Records push options in the log, for consumers.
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
  // Commits, and waits until that is durable. The transaction ends whatever the outcome. A second call has the status
  // kFailedPrecondition and the outcome of the first, or kUnknown while that is pending.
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
  // Discards the changes of a transaction that has not ended.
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
