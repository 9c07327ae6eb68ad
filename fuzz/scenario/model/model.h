// The serial model: what each call of Transaction returns and changes when it runs alone.
//
// It follows the contracts in txn/transaction.h and shares no code with the library. Besides the
// rows of history.h it keeps stamps that record the last call to change something of a repository:
// "pushed" (a pack was added), "rewritten" (one was removed or added again),
// "merged", "pruned", "indexed" and "renewed" (a grace period may have started again).
// The rows "logged:OBJECT" have the time at which a ref was last set to that object or left it, and
// "first:OBJECT" name those with which the repository was created. A prune writes "removed:OBJECT"
// for each object that it may remove, and whoever relies on that object reads it.
#ifndef REPOTXN_FUZZ_SCENARIO_MODEL_MODEL_H_
#define REPOTXN_FUZZ_SCENARIO_MODEL_MODEL_H_

#include <functional>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "fuzz/scenario/history.h"
#include "fuzz/scenario/model/model_graph.h"
#include "fuzz/scenario/model/object_sight.h"
#include "fuzz/scenario/model/row_view.h"

namespace repotxn::scenario {

// No call of the store returns this, so an operation that the model lacks is a finding.
inline constexpr const char* kNoRule = "a result for which the model has no rule";
// This row exists once any repository has got a blob from write-blob.
inline constexpr const char* kBlobsRow = "any:blobs";

// What a call saw when it first ran, kept for its replays at later LSNs.
struct CallMemo {
  // What the API takes from the snapshot without validating it, such as a fork's refs.
  std::optional<Rows> taken;
  // What the call depends on without returning it. A replay must find the same.
  std::optional<Rows> relied_on;
  // The objects that it has linked into each repository.
  std::map<std::string, Rows> linked;
};

// Object lookups are not isolated: they see packs and links that changed after the snapshot.
enum class ObjectCheck : uint8_t {
  kExact,  // the snapshot and the concurrent states bound the answer
  kAny,    // either answer is right, as in a replay
};

// The state after the entry with a given LSN.
using PastRows = std::function<const Rows&(uint64_t)>;

class ModelTransaction {
 public:
  // The arguments must outlive it.
  ModelTransaction(const Rows* base, const TransactionRecord* record, PastRows past = {});

  // What concurrent commits have done by now.
  void set_sight(ObjectSight sight) { sight_ = std::move(sight); }

  // Runs the call and returns the right result. Where the API allows several, that is the
  // recorded one if it is among them.
  std::string Apply(const Call& call, CallMemo* memo, ObjectCheck check);
  // Applies what takes effect only at the commit.
  void Commit();

  const RowView& view() const { return view_; }
  // Whether the commit may, and must, fail with kFailedPrecondition.
  bool MayBeRefused() const;
  bool MustBeRefused() const;
  // Whether a write snapshot has a change that was neither captured nor discarded.
  bool has_stray_edit() const { return has_stray_edit_; }
  // A lookup whose object is no longer there after the calls so far, or null.
  const Call* FindLostLookup() const;
  // Whether the base of a thin pack may have been gone at the snapshot, which is no race.
  bool has_doubtful_base() const { return has_doubtful_base_; }
  // Whether it is sure to give a repository an object, or to prune one.
  bool ChangesObjects() const { return has_added_ || PrunesObjects(); }
  // Whether the read-only switch of a repository may, and must, refuse the commit.
  bool MayBeDenied() const;
  bool MustBeDenied() const;

 private:
  // One call in progress.
  struct Context {
    const Call& call;
    CallMemo& memo;
    ObjectCheck check;

    const std::string& operator[](size_t i) const { return call.arguments.at(i); }
    const Rows& Take(const Rows& rows) const;
    // `result`, unless `rows` differ from those of the first run.
    std::string RelyOn(const Rows& rows, const std::string& result) const;
    std::string Stamp() const;
  };

  bool IsLive(const std::string& repository);
  bool IsCreatedHere(const std::string& repository) const;
  bool HasWritten(const std::string& prefix) const;

  std::string Dispatch(const Context& c);
  std::string Create(const std::string& repository, const std::string& path,
                     const std::string& format = kFiles);
  std::string Delete(const std::string& repository);
  std::string Move(const std::string& repository, const std::string& path);
  // The manual promises that a deletion or a move loses to any change inside the repository,
  // although a serial order would exist.
  std::string RelyOnContents(const Context& c, const std::string& result);
  std::string Undelete(const Context& c);
  void Place(const std::string& repository, const std::string& path);

  std::string Link(const std::string& member, const std::string& pool);
  std::string Unlink(const Context& c);
  void DropUnusedSpares();
  // The objects that the ref history of `member` and its borrowers is sure to keep when it leaves
  // `former` and still sees `kept`.
  Names PromisedToHistory(const Context& c, const std::string& member, const Names& former,
                          const Names& kept);
  std::string Fork(const Context& c);
  std::string Pool(const Context& c);

  // These are in model_refusals.cc. They judge a call by the earlier ones of its transaction.
  bool IsForkRefused(const Context& c);
  bool IsMadeReadOnly(const std::string& repository) const {
    return made_read_only_.contains(repository);
  }
  // Whether the switch that the transaction has turned on refuses the call before any other check.
  bool IsDeniedAtOnce(const Context& c);

  // These are in model_networks.cc. Join() returns the pool, or nothing if it is refused.
  std::optional<std::string> NetworkPoolOf(const std::string& repository);
  std::optional<std::string> Join(const Context& c, const std::string& repository);
  void Relink(const Context& c, const std::string& member, const std::string& target);
  // Whether a call before `c` allows the store to refuse a change of the links of `repository`.
  bool MayBeInWay(const Context& c, const std::string& repository) const;
  void MakeRoomBelow(const Context& c, const std::string& source);
  // Gives `to` the committed objects of `from`. Of those repositories that are `former` alternates,
  // it gets only what `users` or their ref history reach. It is sure to get only the `promised`.
  void LinkObjects(const Context& c, const Names& from, const std::string& to,
                   const Names& promised, const Names& former = {}, const Names& users = {});
  // What the committed packs of `repositories` are sure to hold, and no call has touched.
  Names StoredObjects(const Names& repositories) const;
  bool FeedsPool(const std::string& member, const std::string& pool);
  void GiveUpPacks(const Context& c, const std::string& member);
  void HandOn(const Context& c, const std::string& pool);
  std::string ApplySharingCall(const Context& c);
  std::string SharePacks(const Context& c);

  // These are in model_host_calls.cc.
  std::string ApplyHostCall(const Context& c);
  std::string Combine(const Context& c);
  std::string CopyCommits(const Context& c);
  // Gives the repository what `tip` reaches and it does not see already.
  std::string AddMissingObjects(const Context& c, const std::string& tip);
  std::string CaptureEdit(const Context& c);
  std::string Reserve(const Context& c);

  // Whether the object is there; `observed` decides where both answers are right.
  bool Sees(const std::string& repository, const std::string& object, bool observed,
            ObjectCheck check);
  // The same for the calls of RepositoryObjects and Git, which find what the snapshot's refs reach.
  bool Reads(const Context& c, const std::string& repository, const std::string& object,
             bool observed);
  std::string LookUp(const Context& c);
  // These two return the repository's chain. The second is for calls that work on whole packs.
  Names UseObject(const std::string& repository, const std::string& object);
  Names UseAllObjects(const std::string& repository);
  Names ReadUses(const std::string& repository);
  std::string Push(const Context& c);
  std::string WriteObject(const Context& c);
  std::string Resolve(const Context& c);
  void AddObject(const Context& c, const std::string& object);

  // These are in model_repack.cc.
  std::string Maintain(const Context& c);
  void Repack(const Context& c);
  bool PrunesObjects() const;

  std::string ListRefs(const Context& c);
  std::string SetRef(const Context& c, const std::string& value,
                     const std::optional<std::string>& expected);
  // Writes a ref; an empty value removes it.
  void WriteRef(const std::string& repository, const std::string& name, const std::string& value);
  std::string RestoreRefs(const Context& c);
  std::string RestoreRef(const Context& c, const Rows& then, uint64_t point);
  std::string SetReadOnly(const Context& c);
  bool IsSwitchedOn(const std::string& repository) const;
  std::string ReadAll(const Context& c, const std::string& result);
  std::string Snapshot(const Context& c);
  std::string Capture(const Context& c);

  RowView view_;
  const TransactionRecord* record_;
  PastRows past_;
  ObjectSight sight_;
  Names written_to_;
  Names pushed_to_;
  Names joined_;
  Names linked_;         // It has given these a pool, other than by a join.
  Names given_objects_;  // Each of these is sure to have a staged object.
  Names made_read_only_;
  std::map<std::string, Rows> snapshot_refs_;
  Rows pruned_;  // object rows that the commit erases unless they were written again
  Names named_;  // The objects that any call has used.
  std::vector<const Call*> found_;  // The lookups that have found their objects.
  // The repository of each thin pack, and the object that it builds on.
  std::vector<std::pair<std::string, std::string>> bases_;
  // The repositories of which a call may have removed a pack, and whether that is sure.
  std::map<std::string, bool> replaced_;
  // For each object that an unlink leaves readable only until the commit, the former members.
  std::map<std::string, Names> spares_;
  std::string once_;
  int changes_ = 0;  // The writes other than those of keys and groups.
  bool has_added_ = false;
  bool has_repacked_ = false;
  bool has_stray_edit_ = false;
  bool may_drop_objects_ = false;
  bool has_doubtful_base_ = false;
  bool has_foreign_pack_ = false;  // thin, and possibly checked against another repository
};

}  // namespace repotxn::scenario

#endif  // REPOTXN_FUZZ_SCENARIO_MODEL_MODEL_H_
