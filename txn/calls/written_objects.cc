#include "txn/written_objects.h"

#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_split.h"
#include "objects/format/git_path.h"
#include "objects/format/pack_index.h"
#include "objects/git_child.h"
#include "objects/read/pending_objects.h"
#include "storage/status_macros.h"
#include "txn/calls/object_calls.h"
#include "txn/staging/transaction_internal.h"
#include "txn/staging/written_packs.h"

namespace repotxn::txn {
namespace {

absl::StatusOr<objects::IndexedPack> JoinWrittenPacks(storage::FileSystem& fs, ObjectView& view,
                                                      const StagedRepository& repository) {
  objects::PendingObjects all;
  if (repository.pending_objects != nullptr) all = *repository.pending_objects;
  for (const auto& pack : repository.written_packs) {
    REPOTXN_RETURN_IF_ERROR(pack->WritePack());
    const storage::StorePath file =
        pack->directory() / objects::PackFilePath(pack->pack_name(), objects::PathKind::kPackIndex);
    REPOTXN_ASSIGN_OR_RETURN(const auto index, objects::PackIndex::Open(fs, file, view.format()));
    REPOTXN_RETURN_IF_ERROR(index->ForEach([&](const ObjectId& oid, int64_t) -> absl::Status {
      REPOTXN_ASSIGN_OR_RETURN(objects::ObjectContent object, view.Read(oid));
      all.Add(oid, std::move(object));
      return absl::OkStatus();
    }));
  }
  return all.ToPack(view.format());
}

}  // namespace

bool IsCreatedBy(Transaction& transaction, const RepositoryId& id) {
  const StagedRepository* const repository = ActiveTransaction::Of(transaction).Find(id);
  return repository != nullptr && repository->live == nullptr;
}

absl::StatusOr<WrittenObjects> IndexWrittenObjects(Transaction& transaction, const RepositoryId& id,
                                                   const IndexPackOptions& options) {
  ActiveTransaction& txn = ActiveTransaction::Of(transaction);
  return WithView(txn, id, [&](ObjectView& view) -> absl::StatusOr<WrittenObjects> {
    const StagedRepository& repository = txn.changes().repositories.at(id);
    StagingOptions place{
        .waits_with_directory = true, .limit = txn.limit(), .holds_small_pack = true};
    const bool needs_more_than_live =
        absl::c_any_of(txn.changes().repositories, [&](const auto& other) {
          return other.second.alternates || (other.first != id && other.second.has_new_objects());
        });
    if (needs_more_than_live) {
      REPOTXN_ASSIGN_OR_RETURN(place.borrowed, PackForGit(txn, id));
      // These directories go with the attempt, and hooks may use the copy for longer.
      for (const auto& pack : repository.written_packs)
        std::erase(place.borrowed, pack->directory() / "objects");
    }
    REPOTXN_ASSIGN_OR_RETURN(place.shallow, ReadContentOrEmpty(txn, id, "shallow"));
    WrittenObjects written;
    for (const absl::string_view line : absl::StrSplit(*place.shallow, '\n')) {
      if (const auto oid = ObjectId::FromHex(line); oid.ok()) written.shallow.push_back(*oid);
    }
    REPOTXN_ASSIGN_OR_RETURN(written.staging,
                             txn.StageObjects(repository.live, view.format(), std::move(place)));
    REPOTXN_ASSIGN_OR_RETURN(objects::IndexedPack joined,
                             JoinWrittenPacks(txn.fs(), view, repository));
    REPOTXN_RETURN_IF_ERROR(
        written.staging->IndexPack(objects::TextSource(std::move(joined.pack)), options));
    return written;
  });
}

}  // namespace repotxn::txn
