// The serial model: what each call of Transaction returns and changes when it runs alone.
//
// It follows the contracts in txn/transaction.h and shares no code with the library. Besides the
// rows of history.h it keeps stamps that record the last call to change something of a repository:
// "pushed" (a pack was added), "rewritten" (one was removed or added again),
// "merged", "pruned", "indexed" and "renewed" (a grace period may have started again).
// The rows "logged:OBJECT" name the objects that a ref has been set to, and "first:OBJECT" those
// with which it was created. A prune writes "removed:OBJECT" for each object that it may remove,
// and whoever relies on that object reads it.
#ifndef REPOTXN_FUZZ_SCENARIO_MODEL_H_
#define REPOTXN_FUZZ_SCENARIO_MODEL_H_

#include <functional>
#include <map>
#include <optional>
#include <string>

#include "fuzz/scenario/history.h"
#include "fuzz/scenario/model_graph.h"
#include "fuzz/scenario/row_view.h"

namespace repotxn::scenario {

// No call of the store returns this, so an operation that the model lacks is a finding.
inline constexpr const char* kNoRule = "a result for which the model has no rule";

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
  kExact,     // the snapshot decides, except for the unsettled rows
  kAny,       // either answer is right
  kAtCommit,  // an object that has-object found must still be there
};

// The state after the entry with a given LSN.
using PastRows = std::function<const Rows&(uint64_t)>;

class ModelTransaction {
 public:
  // The arguments must outlive it.
  ModelTransaction(const Rows* base, const TransactionRecord* record, PastRows past = {});

  // The rows of objects, links and repositories that concurrent commits have written by now.
  void set_unsettled(Names rows) { unsettled_ = std::move(rows); }

  // Runs the call and returns the right result. Where the API allows several, that is the
  // recorded one if it is among them.
  std::string Apply(const Call& call, CallMemo* memo, ObjectCheck check);
  // Applies what takes effect only at the commit.
  void Commit();

  const RowView& view() const { return view_; }
  // Whether the commit may fail with kFailedPrecondition.
  bool MayBeRefused() const;
  // Whether the base of a thin pack may have been gone at the snapshot, which is no race.
  bool has_doubtful_base() const { return has_doubtful_base_; }
  // Whether it has given a repository an object that was certainly missing.
  bool has_copied() const { return has_copied_; }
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
  std::string Fork(const Context& c);
  std::string Pool(const Context& c);

  // These are in store/model_networks.cc. Join() returns the pool, or nothing if it is refused.
  std::optional<std::string> NetworkPoolOf(const std::string& repository);
  std::optional<std::string> Join(const Context& c, const std::string& repository);
  void Relink(const Context& c, const std::string& member, const std::string& target);
  void MakeRoomBelow(const Context& c, const std::string& source);
  // Gives `to` the committed objects of `from`. Only a new pool is sure to keep them. Of those
  // repositories that are `former` alternates, it gets only what `users` or their ref history
  // reach.
  void LinkObjects(const Context& c, const Names& from, const std::string& to,
                   const Names& former = {}, const Names& users = {});
  bool FeedsPool(const std::string& member, const std::string& pool);
  void GiveUpPacks(const Context& c, const std::string& member);
  void HandOn(const Context& c, const std::string& pool);
  std::string ApplySharingCall(const Context& c);
  std::string SharePacks(const Context& c);

  // These are in store/model_host_calls.cc.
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
  bool IsSettled(const std::string& repository, const std::string& object) const;
  // These two return the repository's chain. The second is for calls that work on whole packs.
  Names UseObject(const std::string& repository, const std::string& object);
  Names UseAllObjects(const std::string& repository);
  Names ReadUses(const std::string& repository);
  std::string Push(const Context& c);
  std::string WriteObject(const Context& c);
  std::string Resolve(const Context& c);
  std::string Maintain(const Context& c);
  void Repack(const Context& c);

  std::string ListRefs(const Context& c);
  std::string SetRef(const Context& c, const std::string& value,
                     const std::optional<std::string>& expected);
  // Writes a ref; an empty value removes it.
  void WriteRef(const std::string& repository, const std::string& name, const std::string& value);
  std::string RestoreRefs(const Context& c);
  std::string SetReadOnly(const Context& c);
  bool IsSwitchedOn(const std::string& repository) const;
  std::string ReadAll(const Context& c, const std::string& result);
  std::string Snapshot(const Context& c);
  std::string Capture(const Context& c);

  RowView view_;
  const TransactionRecord* record_;
  PastRows past_;
  Names unsettled_;
  Names written_to_;
  Names pushed_to_;
  Names joined_;
  std::map<std::string, Rows> snapshot_refs_;
  Rows pruned_;  // object rows that the commit erases unless they were written again
  Names named_;  // The objects that any call has used.
  Names found_;  // "REPOSITORY:OBJECT" for each lookup that has found its object.
  // For each object that an unlink leaves readable only until the commit, the former members.
  std::map<std::string, Names> spares_;
  std::string once_;
  int writes_ = 0;
  bool has_maintained_ = false;
  bool has_copied_ = false;
  bool has_repacked_ = false;
  bool has_thin_pack_ = false;
  bool has_doubtful_base_ = false;
  bool has_foreign_pack_ = false;  // thin, and possibly checked against another repository
};

}  // namespace repotxn::scenario

#endif  // REPOTXN_FUZZ_SCENARIO_MODEL_H_
