#include "objects/repack/borrowed_objects.h"

#include <utility>

#include "objects/child/id_file.h"
#include "objects/read/object_set.h"
#include "storage/status_macros.h"

namespace repotxn::objects {

absl::StatusOr<PackedObjects> PackBorrowedObjects(storage::FileSystem& fs,
                                                  const BorrowedObjects& request,
                                                  const ObjectPackingOptions& options) {
  REPOTXN_ASSIGN_OR_RETURN(const std::string snapshot, fs.AbsolutePath(request.snapshot));
  REPOTXN_ASSIGN_OR_RETURN(const auto own,
                           ObjectSet::Open(fs, {request.objects, request.snapshot / "objects"}, options.format, options.list_packs));
  REPOTXN_ASSIGN_OR_RETURN(const auto kept, ObjectSet::Open(fs, request.kept, options.format, options.list_packs));
  // The empty tree is no exception: Git's own check wants it to be there once something names it.
  const auto append_unless_kept = [&](IdFile& ids, const ObjectId& oid, absl::string_view name) -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(bool is_kept, own->Holds(oid));
    if (!is_kept && !request.never_borrowed.contains(oid)) {
      REPOTXN_ASSIGN_OR_RETURN(is_kept, kept->Holds(oid));
    }
    return is_kept ? absl::OkStatus() : ids.Append(oid, name);
  };

  // Step 1: writes the roots, some of them more than once.
  REPOTXN_ASSIGN_OR_RETURN(const auto roots,
                           IdFile::Create(&fs, request.snapshot / "borrowed-roots"));
  RecentIds recent;
  const auto add_roots = [&](absl::Span<const ObjectId> ids) {
    for (const ObjectId& oid : ids) {
      if (recent.Insert(oid)) REPOTXN_RETURN_IF_ERROR(append_unless_kept(*roots, oid, ""));
    }
    return absl::OkStatus();
  };
  REPOTXN_RETURN_IF_ERROR(add_roots(request.tips));
  const auto add_links = [&](const ObjectId&, ObjectType, absl::Span<const ObjectId> links) { return add_roots(links); };
  REPOTXN_RETURN_IF_ERROR(ScanLinksIn(fs, request.snapshot, options, own->HexLines(), add_links));
  REPOTXN_RETURN_IF_ERROR(roots->Finish());
  if (roots->count() == 0) return PackedObjects();

  // Step 2: writes what the roots reach and is not kept, each id once.
  REPOTXN_ASSIGN_OR_RETURN(const auto borrowed,
                           IdFile::Create(&fs, request.snapshot / "borrowed-objects"));
  REPOTXN_ASSIGN_OR_RETURN(InputSource lines, roots->Lines());
  REPOTXN_RETURN_IF_ERROR(WalkObjects(snapshot, std::move(lines), options, [&](const ObjectId& oid, absl::string_view name) {
    return append_unless_kept(*borrowed, oid, name);
  }));
  REPOTXN_RETURN_IF_ERROR(borrowed->Finish());
  return PackIdFile(fs, request.snapshot, *borrowed, options);
}

}  // namespace repotxn::objects
