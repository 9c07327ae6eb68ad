// Answers whether an object is in a repository, of which type, and what it names, without a Git
// child.
//
// Looks into the pack indexes and loose files of some sets of packs (objects/read/pack_set.h), and
// then asks the lookup behind it. Never answers from a commit-graph, which hides holes, nor from a
// pack outside its sets [hard cases A4, A5]. The empty tree always exists.
//
// A miss is final, and lists no directory. A hit is believed only while the pack's file is there. If
// a file has gone, the lookup asks for newer sets, since a merge may have replaced it.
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
// Thread-safe.
//
// Lifetime: the file system must outlive it; a lookup keeps the one behind it alive.
#ifndef REPOTXN_OBJECTS_OBJECT_LOOKUP_H_
#define REPOTXN_OBJECTS_OBJECT_LOOKUP_H_

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "objects/object_type.h"
#include "objects/read/object_cache.h"
#include "objects/read/object_reader.h"
#include "objects/read/open_packs.h"
#include "objects/read/pack_set.h"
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

// Where a lookup gets its packs from. Thread-safe.
class PackSupplier {
 public:
  // The sets of a repository and of all that it borrows from, nearest first.
  using Sets = std::shared_ptr<const std::vector<SharedPackSet>>;

  virtual ~PackSupplier() = default;
  // The same pointer while nothing changes.
  virtual absl::StatusOr<Sets> Current() = 0;
  // An object was not found, and may have been in a file that has gone. An error is returned in place of kNotFound.
  virtual absl::Status NoteMissingFile() = 0;
};

class ObjectLookup {
 public:
  struct Options {
    ObjectFormat format = ObjectFormat::kSha1;
    // Where open packs are kept, shared by the look-ups of one file system; unset: one of its own.
    std::shared_ptr<OpenPacks> open_packs = nullptr;
    // Asked at the first question, and again only if a file has gone. Unset: the directories are listed.
    PackLister list_packs = nullptr;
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
  // The same for a repository whose packs and pools are known without its directory.
  static std::shared_ptr<ObjectLookup> Of(std::unique_ptr<PackSupplier> supplier, storage::FileSystem* fs, Options options);
  ObjectLookup(const ObjectLookup&) = delete;
  ObjectLookup& operator=(const ObjectLookup&) = delete;

  // Looks first into the object directory `quarantine`, then asks `live`. The quarantine's
  // alternates are not followed. `live` may be null for a repository that the transaction creates;
  // its format is then that of `options`.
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
  // kOutOfRange when larger than kContentBytesMax.
  absl::StatusOr<ObjectContent> Read(const ObjectId& oid);
  // As Read(), with another limit.
  absl::StatusOr<ObjectContent> ReadAtMost(const ObjectId& oid, int64_t bytes_max);
  // The pack that holds `oid` and the offset in it; null if the object is not packed.
  absl::StatusOr<std::pair<std::shared_ptr<const Pack>, int64_t>> Locate(const ObjectId& oid);
  // Follows annotated tags from `oid` to what is none, as `<oid>^{}` does; the final object exists,
  // and is of the type that the last tag says (else kDataLoss). kResourceExhausted beyond
  // kTagChainMax.
  absl::StatusOr<Peeled> Peel(const ObjectId& oid);
  // Parents as written in the commit; grafts, replace refs and `shallow` are not applied.
  // kFailedPrecondition when `oid` is no commit.
  absl::StatusOr<std::vector<ObjectId>> CommitParents(const ObjectId& oid);

  // As ReadAtMost(), but the content is known to have that id, and may come from the cache once a pack is found to list the
  // object. So it does not show that the file is sound.
  absl::StatusOr<CachedObject> ReadCached(const ObjectId& oid, int64_t bytes_max);
  // What the cache has for `oid`. The repository may lack that object.
  std::optional<CachedObject> FindCached(const ObjectId& oid);
  // `object` must come from ReadCached(), or HashObject() must have given it that id.
  void KeepCached(const ObjectId& oid, CachedObject object);
  // The cache of Options::open_packs behind all quarantines, or null if none was given.
  ObjectCache* shared_cache() { return Innermost().options_.open_packs != nullptr ? &Cache() : nullptr; }
  // The commit-graph of the nearest directory behind all quarantines that has a usable one, or null. It may be an old one.
  std::shared_ptr<CommitGraph> Graph();

  ObjectFormat format() const { return options_.format; }
  storage::FileSystem* file_system() const { return fs_; }
  // What it searches now before it asks the lookup behind it: its own directory, and then the borrowed ones. Empty after an error.
  std::vector<SharedPackSet> sets() const;

 private:
  // Where a copy of an object was found.
  struct Found {
    std::shared_ptr<const Pack> pack;  // null: a loose object
    int64_t offset = 0;                // in the pack
    const storage::StorePath& file;
    const ObjectContent* pending = nullptr;  // if set, the other fields are unused
    // Where a loose object is. The lookup that was asked may be in memory and have no file system.
    storage::FileSystem* fs = nullptr;
    bool is_cruft = false;
  };
  // Reads what was found; an error makes the search go on, except kOutOfRange.
  using Visitor = absl::FunctionRef<absl::Status(const Found&)>;

  ObjectLookup(storage::FileSystem* fs, Options options);
  // Shows copies of `oid` to `visit` until it is content with one. kNotFound when there is none.
  absl::Status Visit(const ObjectId& oid, Visitor visit);
  absl::StatusOr<ObjectContent> ReadFound(const Found& found, ObjectCache* cache, int64_t bytes_max, std::string* stream);
  // The lookup behind all quarantines, whose cache outlives a transaction.
  ObjectLookup& Innermost() { return live_ != nullptr ? live_->Innermost() : *this; }
  ObjectCache& Cache() { return Innermost().open_packs_->cache(); }
  // These set `*lacks_file` if the object may have been in a file that has gone.
  absl::Status VisitSet(const PackSet& set, const ObjectId& oid, Visitor visit, bool* lacks_file);
  absl::Status VisitPack(const ListedPack& listed, const ObjectId& oid, Visitor visit, bool* lacks_file);
  absl::Status VisitLoose(const PackSet& set, const ObjectId& oid, Visitor visit);
  absl::StatusOr<std::shared_ptr<const Pack>> UsePack(const ListedPack& listed);

  // Constant after construction.
  storage::FileSystem* const fs_;  // null after WithPending() and WithPack()
  const Options options_;
  const std::shared_ptr<OpenPacks> open_packs_;
  const uint64_t cache_scope_ = ObjectCache::NewScope();
  std::shared_ptr<ObjectLookup> live_;  // behind a quarantine, or null
  std::shared_ptr<const PendingObjects> pending_;
  std::shared_ptr<const Pack> held_pack_;
  std::unique_ptr<PackSupplier> supplier_;  // null after WithPending() and WithPack()
  bool is_whole_repository_ = false;
};

}  // namespace repotxn::objects

#endif  // REPOTXN_OBJECTS_OBJECT_LOOKUP_H_
