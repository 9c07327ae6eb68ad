// Writes what is kept of a repository's objects into two new packs: what is reached, and a cruft pack of what is not; and
// says what goes.
//
// Steps
//   1  A walk from the tips, in this process (objects/read/reachability.h) or else by `git rev-list --objects`.
//      What it meets among the repository's own objects, and is in no alternate,
//      is *reachable*. A tip that an alternate has needs no walk: closure holds there, unless history is cut in it.
//   2  The other own objects are *unreachable*; what an alternate has too is given up (*borrowed*). Each has a time: that of
//      the youngest pack that holds it, by RepackRequest::now, or of a cruft
//      pack by its list of times (objects/format/cruft_times.h). Of what is not reached only that is given up which would expire here,
//      since nothing keeps it in the alternate; to tell, all tips are walked. A young object that the alternates hold
//      only as cruft is not given up.
//   3  Those with a time before the cut-off *expire*, unless one that does not names them, directly or not: a second walk, from all
//      that are young enough.
//   4  `git pack-objects` writes both packs, which are verified (objects/repack/object_packing.h); the cruft pack gets its times.
//      Objects of packs that stay are left out.
//   5  Proof, when anything goes: every object in the two packs is read once more, and none names what goes. Walks are trusted for
//      speed, this for safety.
//
// The commit-graph is off: it hides holes. Memory: about 200 bytes per own object, and what the walk needs.
//
// Durability: nothing is synced; the caller stages the packs as payload. If we die here, what was made lies in staging/, which
// is wiped at open.
//
// Thread-safe: each call is independent; one call for one snapshot at a time.
#ifndef REPOTXN_OBJECTS_REPACK_H_
#define REPOTXN_OBJECTS_REPACK_H_

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "objects/repack/borrowed_objects.h"
#include "storage/file_system.h"
#include "storage/object_id.h"

namespace repotxn::objects {

struct RepackRequest {
  // Object snapshot (objects/write/quarantine.h) of the repository: Git runs there, and the packs are written to its objects/pack.
  storage::StorePath snapshot;
  // The repository's own object directory (…/<id>.git/objects), and its packs ("pack-<hex>"): all that it has but
  // `linked_packs`, and no loose objects.
  storage::StorePath objects;
  std::vector<std::string> packs;
  // Object directories that it borrows from, its whole chain.
  std::vector<storage::StorePath> alternates;
  // Must stay with all they name: values of refs, and what borrowers name.
  std::vector<ObjectId> tips;
  // Whether history is cut in the repository or one that it borrows from.
  bool is_chain_shallow = false;
  // Unreachable objects with a time before it expire; InfinitePast: none.
  absl::Time expire_before = absl::InfinitePast();
  // The time of the objects outside cruft packs, which may have been reachable until `tips` were read. Unset: the
  // modification time of their pack, as in stock Git.
  std::optional<absl::Time> now = std::nullopt;
  // Objects that are not given up even if an alternate has them. Sorted. Only with `is_chain_shallow`.
  std::vector<ObjectId> never_borrowed = {};
  // Leaves large packs in place unless they hold an expired or borrowed object, or too much that is unreachable. The
  // unreachable objects of such a pack do not age.
  bool is_incremental = false;
  // With `is_incremental`: one unreachable object is too much.
  bool collects_all_garbage = false;
  // Unreachable objects that do not expire, and keep what they name. Sorted. They need not exist.
  std::vector<ObjectId> unexpiring = {};
  // Unreachable objects that expire whatever their time, unless they are `unexpiring`. Sorted. They need not exist.
  std::vector<ObjectId> expiring = {};
  // Does no work that grows with the alternates: walks end where their history begins, and only those of their objects are
  // checked that are given up. An own copy of an object that is reached only through them then counts as unreachable.
  bool stays_out_of_alternates = false;
  // Those of `packs` whose objects are to be searched for deltas and compressed anew, unless another pack has them too.
  // The stored deltas of all others are reused. Sorted.
  std::vector<std::string> unsearched = {};
  // Called before a pack is written, with an estimate of its size and that of any temporary pack. An error ends the repack.
  std::function<absl::Status(int64_t bytes, int64_t objects)> before_writing = nullptr;
  // An error of `before_writing` does not end the repack. It does what fits instead, and may call that several times.
  bool does_what_fits = false;
  // The caller takes RepackedObjects::linked_cruft_packs.
  bool links_garbage = false;
  // Packs of the repository that are not among `packs`, because an alternate has them too. They stay.
  std::vector<std::string> linked_packs = {};
  // If the repository has outgrown its alternates, it keeps or copies all that `tips` reach, unless that takes more than so many
  // bytes. It has outgrown them if it would at most double.
  int64_t whole_history_bytes_max = 0;
  // Gives up a young unreachable object that an alternate has too, unless one of `unexpiring` leads to it.
  bool sheds_unused_copies = false;
  // Whether `unexpiring` has all that refs have left since `expire_before`. Otherwise an old copy may have been in use until
  // just now, and the cruft of an alternate, which expires sooner, cannot stand in for it.
  bool knows_dropped_tips = false;
  // The repository is about to lose an alternate, so it gives up nothing, and its copies do not expire by age.
  bool keeps_copies = false;
  // Those of `packs` that the caller replaces itself. They count as kept, and what only they hold goes into no new pack.
  // Not with `is_incremental` or `does_what_fits`.
  std::vector<std::string> replaced_packs = {};
};

struct RepackedObjects {
  // Stems of new packs in <snapshot>/objects/pack; empty: there is none of this kind, or the old one serves.
  std::string reachable_pack, cruft_pack;
  // Packs of the request that stay: they hold just what a new one would, or the repack is incremental.
  std::vector<std::string> kept_packs;
  int64_t reachable = 0, cruft = 0;
  std::vector<ObjectId> borrowed;  // sorted
  std::vector<ObjectId> expired;   // sorted
  // Those of `kept_packs` that were searched, and stay because that made them no smaller.
  std::vector<std::string> searched_packs = {};
  // Those of `kept_packs` that hold only unreachable objects. They are linked into the snapshot as cruft packs.
  std::vector<std::string> linked_cruft_packs = {};
  // The new packs have objects that were not searched, for lack of room.
  bool has_left_out_search = false;
  // The error of `before_writing` if some of the work was left undone. The result is valid all the same.
  absl::Status put_off = {};
  // The objects of `reachable_pack` that only the alternates had.
  int64_t copied = 0;
};

// Errors
//   kDataLoss            an object is missing or damaged; detail "oid", "stderr".
//   kInternal            what stays names what was to go: nothing is to be removed.
//   kResourceExhausted, kDeadlineExceeded  no space or process; the timeout passed.
// After an error what was made lies in the snapshot, and goes with it.
absl::StatusOr<RepackedObjects> RepackObjects(storage::FileSystem& fs, const RepackRequest& request,
                                              const ObjectPackingOptions& options);

}  // namespace repotxn::objects

#endif  // REPOTXN_OBJECTS_REPACK_H_
