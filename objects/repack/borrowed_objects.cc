#include "objects/repack/borrowed_objects.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "absl/container/flat_hash_set.h"
#include "objects/child/id_file.h"
#include "objects/read/object_links.h"
#include "objects/read/object_set.h"
#include "storage/status_macros.h"

namespace repotxn::objects {
namespace {

// Own objects, and all that stays within reach.
struct Kept {
  std::unique_ptr<ObjectSet> own;
  std::unique_ptr<ObjectSet> borrowed;
  const absl::flat_hash_set<ObjectId>* never_borrowed = nullptr;

  // The empty tree as well: Git's own check wants it to be there once something names it.
  absl::StatusOr<bool> Holds(const ObjectId& oid) const {
    REPOTXN_ASSIGN_OR_RETURN(const bool is_own, own->Holds(oid));
    if (is_own || never_borrowed->contains(oid)) return is_own;
    return borrowed->Holds(oid);
  }
};

absl::StatusOr<Kept> OpenKept(storage::FileSystem& fs, const BorrowedObjects& request,
                              const ObjectPackingOptions& options) {
  Kept kept;
  kept.never_borrowed = &request.never_borrowed;
  REPOTXN_ASSIGN_OR_RETURN(
      kept.own, ObjectSet::Open(fs, {request.objects, request.snapshot / "objects"}, options.format,
                                options.list_packs));
  REPOTXN_ASSIGN_OR_RETURN(kept.borrowed,
                           ObjectSet::Open(fs, request.kept, options.format, options.list_packs));
  return kept;
}

// Step 1: writes the roots to `roots`, some of them more than once.
absl::Status FindRoots(storage::FileSystem& fs, const BorrowedObjects& request, const Kept& kept,
                       const ObjectPackingOptions& options, IdFile& roots) {
  RecentIds recent;
  const auto consider = [&](const ObjectId& oid) -> absl::Status {
    if (!recent.Insert(oid)) return absl::OkStatus();
    REPOTXN_ASSIGN_OR_RETURN(const bool is_kept, kept.Holds(oid));
    return is_kept ? absl::OkStatus() : roots.Append(oid);
  };
  for (const ObjectId& tip : request.tips) REPOTXN_RETURN_IF_ERROR(consider(tip));
  const auto visit = [&](const ObjectId&, ObjectType, absl::Span<const ObjectId> links) {
    for (const ObjectId& link : links) REPOTXN_RETURN_IF_ERROR(consider(link));
    return absl::OkStatus();
  };
  REPOTXN_RETURN_IF_ERROR(ScanLinksIn(fs, request.snapshot, options, kept.own->HexLines(), visit));
  return roots.Finish();
}

// Step 2: writes what the roots reach and is not kept, each id once.
absl::Status FindBorrowed(const IdFile& roots, const Kept& kept, const std::string& snapshot,
                          const ObjectPackingOptions& options, IdFile& borrowed) {
  REPOTXN_ASSIGN_OR_RETURN(InputSource lines, roots.Lines());
  REPOTXN_RETURN_IF_ERROR(WalkObjects(
      snapshot, std::move(lines), options, [&](const ObjectId& oid, absl::string_view name) -> absl::Status {
        REPOTXN_ASSIGN_OR_RETURN(const bool is_kept, kept.Holds(oid));
        return is_kept ? absl::OkStatus() : borrowed.Append(oid, name);
      }));
  return borrowed.Finish();
}

}  // namespace

absl::StatusOr<PackedObjects> PackBorrowedObjects(storage::FileSystem& fs,
                                                  const BorrowedObjects& request,
                                                  const ObjectPackingOptions& options) {
  REPOTXN_ASSIGN_OR_RETURN(const std::string snapshot, fs.AbsolutePath(request.snapshot));
  REPOTXN_ASSIGN_OR_RETURN(const Kept kept, OpenKept(fs, request, options));
  REPOTXN_ASSIGN_OR_RETURN(const auto roots,
                           IdFile::Create(&fs, request.snapshot / "borrowed-roots"));
  REPOTXN_RETURN_IF_ERROR(FindRoots(fs, request, kept, options, *roots));
  if (roots->count() == 0) return PackedObjects();
  REPOTXN_ASSIGN_OR_RETURN(const auto borrowed,
                           IdFile::Create(&fs, request.snapshot / "borrowed-objects"));
  REPOTXN_RETURN_IF_ERROR(FindBorrowed(*roots, kept, snapshot, options, *borrowed));
  return PackIdFile(fs, request.snapshot, *borrowed, options);
}

}  // namespace repotxn::objects
