// Answers whether an object is in a repository, of which type, and what it names, without a Git
// child.
//
// Looks into pack indexes and loose files of one object directory and of everything it borrows
// from; WithQuarantine() puts a transaction's own object directory in front. Never answers from a
// commit-graph, which hides holes, nor from a condemned file [hard cases A4, A5]. The empty tree
// always exists.
//
// The list of packs is cached, and so is whether there are loose objects.
// A miss reads the directories again before it is believed, so packs
// that are linked behind our back are found; NotePackAdded() spares that. A hit is believed only
// while the pack's file is there, so a pack that is unlinked behind our back is not answered from;
// NotePackRemoved() also frees its handle.
//
// Presence of an object is a hint to a transaction, absence too: what a commit depends on is
// checked again at commit.
//
// Errors, of every question
//   kNotFound         (not Exists()) no such object; detail "oid".
//   kDataLoss         a damaged file; detail "file".
//   kInvalidArgument  an id of the other format.
// A damaged pack does not hide another copy of the object: it is reported only when no other file
// has it.
//
// Invariants
//   I1  No answer comes from a file for which `is_condemned` was true when it was asked during the
//   call.
//
// Thread-safe. `is_condemned` is called from any thread, with no latch of ours held.
//
// Lifetime: the file system must outlive it; a lookup with a quarantine keeps the live one alive.
#ifndef REPOTXN_OBJECTS_OBJECT_LOOKUP_H_
#define REPOTXN_OBJECTS_OBJECT_LOOKUP_H_

#include <array>
#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/container/inlined_vector.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "objects/object_type.h"
#include "objects/read/object_cache.h"
#include "objects/read/object_reader.h"
#include "objects/read/open_packs.h"
#include "storage/base/sync.h"
#include "storage/file_system.h"
#include "storage/object_id.h"
#include "storage/store_path.h"

namespace repotxn::objects {

class CommitGraph;
class PendingObjects;

// Most annotated tags that Peel() follows.
inline constexpr int kTagChainMax = 1000;
// Whether `status` is the error of Peel() beyond that. A full disk has the same code, but names no object.
bool IsTagChainTooLong(const absl::Status& status);

class ObjectLookup {
 public:
  // Whether the object file at this path (…/pack-x.pack, or a loose object) is condemned.
  using CondemnedPredicate = std::function<bool(const storage::StorePath&)>;

  struct Options {
    ObjectFormat format = ObjectFormat::kSha1;
    // Where open packs are kept, shared by the look-ups of one file system; unset: one of its own.
    std::shared_ptr<OpenPacks> open_packs = nullptr;
    // Largest object that Read() returns, in bytes.
    int64_t content_bytes_max = kContentBytesMax;
    // Unset: nothing is condemned.
    CondemnedPredicate is_condemned = nullptr;
    // For a short-lived lookup on a directory whose owner closes the shared packs.
    bool leaves_packs_open = false;
    // Asked about a condemned pack that has the object. An error says that the packs which replace
    // it are not in place, and is returned instead of kNotFound. Unset: they always are.
    std::function<absl::Status(const storage::StorePath&)> check_replaced = nullptr;
  };

  // A commit, tree or blob behind any number of annotated tags.
  struct Peeled {
    ObjectId oid;
    ObjectType type = ObjectType::kCommit;
    int tags = 0;  // number of tags passed; 0: the object itself
  };

  // Opens the object directory `objects` (…/<id>.git/objects) and its chain of alternates.
  //
  // Errors: kNotFound without that directory, kInvalidArgument or kFailedPrecondition as
  // ResolveChain().
  static absl::StatusOr<std::shared_ptr<ObjectLookup>> Open(storage::FileSystem* fs,
                                                            const storage::StorePath& objects,
                                                            Options options);
  // Lets go of the open packs of that directory.
  ~ObjectLookup();
  ObjectLookup(const ObjectLookup&) = delete;
  ObjectLookup& operator=(const ObjectLookup&) = delete;

  // Looks first into the object directory `quarantine`, then asks `live`. The quarantine's
  // alternates are not followed. `live` may be null for a repository that the transaction creates;
  // its format and limits are then `options`.
  static std::shared_ptr<ObjectLookup> WithQuarantine(std::shared_ptr<ObjectLookup> live,
                                                      storage::FileSystem* fs,
                                                      const storage::StorePath& quarantine,
                                                      Options options);

  // Looks first at `pending`, which must not change during a call, then asks `live`. Either may be
  // null.
  static std::shared_ptr<ObjectLookup> WithPending(std::shared_ptr<ObjectLookup> live,
                                                   std::shared_ptr<const PendingObjects> pending,
                                                   ObjectFormat format);

  // Looks first into `pack`, which has no file, then asks `live`, which may be null.
  static std::shared_ptr<ObjectLookup> WithPack(std::shared_ptr<ObjectLookup> live, std::shared_ptr<const Pack> pack);

  absl::StatusOr<bool> Exists(const ObjectId& oid);
  // Whether the first copy that is found is in a cruft pack.
  absl::StatusOr<bool> IsCruft(const ObjectId& oid);
  absl::StatusOr<ObjectInfo> Info(const ObjectId& oid);
  absl::StatusOr<ObjectType> Type(const ObjectId& oid);
  // kOutOfRange when larger than `content_bytes_max`.
  absl::StatusOr<ObjectContent> Read(const ObjectId& oid);
  // As Read(), with another limit.
  absl::StatusOr<ObjectContent> ReadAtMost(const ObjectId& oid, int64_t bytes_max);
  // As Read(), without a second look: kNotFound may be wrong of what others have just added.
  absl::StatusOr<ObjectContent> ReadListed(const ObjectId& oid);
  // The pack that holds `oid` and the offset in it; null if the object is not packed. Like
  // ReadListed(), it takes no second look.
  absl::StatusOr<std::pair<std::shared_ptr<const Pack>, int64_t>> Locate(const ObjectId& oid);
  // Follows annotated tags from `oid` to what is none, as `<oid>^{}` does; the final object exists,
  // and is of the type that the last tag says (else kDataLoss). kResourceExhausted beyond
  // kTagChainMax.
  absl::StatusOr<Peeled> Peel(const ObjectId& oid);
  // Parents as written in the commit; grafts, replace refs and `shallow` are not applied.
  // kFailedPrecondition when `oid` is no commit.
  absl::StatusOr<std::vector<ObjectId>> CommitParents(const ObjectId& oid);

  // As ReadAtMost(), but the content is known to have that id, and may come from the cache once a pack is found to list the
  // object. So it does not show that the file is sound. Without `looks_again`, a miss is believed as by ReadListed().
  absl::StatusOr<CachedObject> ReadCached(const ObjectId& oid, int64_t bytes_max, bool looks_again);
  // What the cache has for `oid`. The repository may lack that object.
  std::optional<CachedObject> FindCached(const ObjectId& oid);
  // `object` must come from ReadCached(), or HashObject() must have given it that id.
  void KeepCached(const ObjectId& oid, CachedObject object);
  // The cache of Options::open_packs behind all quarantines, or null if none was given.
  ObjectCache* shared_cache() { return Innermost().options_.open_packs != nullptr ? &Cache() : nullptr; }
  // The commit-graph of the nearest directory behind all quarantines that has a usable one, or null. It may be an old one.
  std::shared_ptr<CommitGraph> Graph();

  // The pack `name` ("pack-…", no suffix) was linked into the object directory given to Open().
  void NotePackAdded(absl::string_view name);
  // It was unlinked there.
  void NotePackRemoved(absl::string_view name);

  ObjectFormat format() const { return options_.format; }
  // The arguments of Open().
  storage::FileSystem* file_system() const { return fs_; }
  const storage::StorePath& directory() const { return objects_; }
  // Borrowed object directories now in use, nearest first.
  std::vector<storage::StorePath> alternates() const;

 private:
  // Where a copy of an object was found.
  struct Found {
    std::shared_ptr<const Pack> pack;  // null: a loose object
    int64_t offset = 0;                // in the pack
    const storage::StorePath& file;
    const ObjectContent* pending = nullptr;  // if set, the other fields are unused
    // Where a loose object is. The lookup that was asked may be in memory and have no file system.
    storage::FileSystem* fs = nullptr;
  };
  // A pack's name, and the paths made of it.
  struct ListedPack {
    std::string name;          // no suffix
    storage::StorePath stem;   // …/pack/<name>
    storage::StorePath file;   // …/pack/<name>.pack
    // Once the pack has been opened, a bit for each first or second byte that none of its ids has. A busy repository has many
    // small packs, and this spares most searches in them.
    mutable std::array<std::atomic<uint64_t>, 4> unused_first_bytes{}, unused_second_bytes{};
  };
  // An object directory and its packs as last listed; never changed once made.
  struct Directory {
    storage::StorePath path;
    std::vector<std::shared_ptr<const ListedPack>> packs;
    bool may_have_loose = true;
  };
  using DirectoryList = absl::InlinedVector<std::shared_ptr<const Directory>, 2>;
  // Reads what was found; an error makes the search go on, except kOutOfRange.
  using Visitor = std::function<absl::Status(const Found&)>;

  ObjectLookup(storage::FileSystem* fs, storage::StorePath objects, Options options);
  absl::Status CheckFormat(const ObjectId& oid) const;
  // Shows copies of `oid` to `visit` until it is content with one. kNotFound when there is none after that many looks.
  absl::Status Visit(const ObjectId& oid, int looks_max, const Visitor& visit);
  absl::StatusOr<ObjectContent> ReadAfter(const ObjectId& oid, int looks_max, int64_t bytes_max);
  absl::StatusOr<ObjectContent> ReadFound(const Found& found, ObjectCache* cache, int64_t bytes_max, std::string* stream);
  // The lookup behind all quarantines, whose cache outlives a transaction.
  ObjectLookup& Innermost() { return live_ != nullptr ? live_->Innermost() : *this; }
  ObjectCache& Cache() { return Innermost().open_packs_->cache(); }
  static bool AreAlike(const DirectoryList& a, const DirectoryList& b);
  // `*is_in_condemned` becomes true when a condemned pack has the object.
  absl::Status VisitDirectory(const Directory& directory, const ObjectId& oid,
                              const Visitor& visit, bool* is_in_condemned);
  absl::Status VisitPack(const Directory& directory, const ListedPack& listed, const ObjectId& oid,
                         const Visitor& visit, bool* is_in_condemned);
  absl::Status VisitLoose(const Directory& directory, const ObjectId& oid, const Visitor& visit);
  bool IsCondemned(const storage::StorePath& file) const;
  absl::StatusOr<std::shared_ptr<const Pack>> UsePack(const Directory& directory, const ListedPack& listed);
  static absl::StatusOr<std::shared_ptr<const ListedPack>> Listed(const storage::StorePath& objects, absl::string_view name);
  DirectoryList Directories() const ABSL_LOCKS_EXCLUDED(mutex_);
  // Resolves the chain and lists packs anew.
  absl::StatusOr<DirectoryList> Refresh() ABSL_LOCKS_EXCLUDED(mutex_);
  absl::StatusOr<std::shared_ptr<const Directory>> ListPacks(const storage::StorePath& path);

  // Constant after construction.
  storage::FileSystem* const fs_;  // null after WithPending() and WithPack()
  const storage::StorePath objects_;
  const Options options_;
  const std::shared_ptr<OpenPacks> open_packs_;
  const uint64_t cache_scope_ = ObjectCache::NewScope();
  std::shared_ptr<ObjectLookup> live_;  // behind a quarantine, or null
  std::shared_ptr<const PendingObjects> pending_;
  std::shared_ptr<const Pack> held_pack_;
  bool follows_alternates_ = true;

  // Held for an instant, never over input or output.
  mutable storage::Mutex mutex_{storage::MutexRank::kLeaf};
  DirectoryList directories_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace repotxn::objects

#endif  // REPOTXN_OBJECTS_OBJECT_LOOKUP_H_
