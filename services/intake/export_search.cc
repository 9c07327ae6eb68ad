#include "services/intake/export_search.h"

#include <utility>

#include "absl/container/flat_hash_set.h"
#include "absl/strings/str_cat.h"
#include "objects/format/git_path.h"
#include "objects/repack/fresh_deltas.h"
#include "objects/repack/path_hints.h"
#include "services/intake/streamed_pack.h"
#include "txn/current_answers.h"
#include "txn/staged_pack.h"
#include "txn/staging/active_transaction.h"
#include "txn/staging/live_objects.h"

namespace repotxn::txn {

absl::StatusOr<std::optional<ExportSearch>> ExportSearch::Plan(Store& store,
                                                               const RepositoryPath& path) {
  REPOTXN_ASSIGN_OR_RETURN(const auto reader, store.Begin(LocalReading()));
  REPOTXN_ASSIGN_OR_RETURN(const RepositoryId id, reader->OpenRepository(path));
  ExportSearch search;
  REPOTXN_ASSIGN_OR_RETURN(search.packs_, ListPackDeltas(*reader, id));
  if (!NeedSearchWhenCopied(search.packs_)) return std::nullopt;
  if (!search.Prepare(store, path, *reader, id).ok()) search.staging_ = nullptr;
  return search;
}

absl::Status ExportSearch::Prepare(Store& store, const RepositoryPath& path, Transaction& reader,
                                   const RepositoryId& id) {
  ActiveTransaction& txn = ActiveTransaction::Of(reader);
  REPOTXN_RETURN_IF_ERROR(txn.Open(id));
  RepositoryState& live = *txn.Find(id)->live;
  packing_.format = live.format();
  REPOTXN_ASSIGN_OR_RETURN(staging_,
                           store.StageObjects(store.NewTransactionId(), path, live.format()));
  REPOTXN_RETURN_IF_ERROR(staging_->MakeDirectory());
  return FollowDeltaSettings(live, reader.snapshot_lsn(),
                             dynamic_cast<const StagedObjects&>(*staging_), &packing_);
}

absl::StatusOr<ByteSource> ExportSearch::OpenWithScratchPack(objects::GitCommand command,
                                                             const std::string& revisions) {
  packing_.lock_fd = command.lock_fd;
  packing_.cancellation = command.cancellation;
  absl::flat_hash_set<std::string> searched;
  for (const PackDeltas& pack : packs_) {
    if (!pack.awaits_search())
      searched.insert(objects::PackFileName(pack.name, objects::PathKind::kPack));
  }
  REPOTXN_ASSIGN_OR_RETURN(const auto lookup, LookupWithStagedPack(*staging_));
  const auto is_searched = [&](const ObjectId& oid) {
    const auto place = lookup->Locate(oid);
    if (!place.ok() || place->first == nullptr) return false;
    const absl::string_view file = place->first->file().name();
    return searched.contains(file.substr(file.rfind('/') + 1));
  };

  const auto& staged = dynamic_cast<const StagedObjects&>(*staging_);
  storage::FileSystem* const fs = staged.context().fs;
  REPOTXN_ASSIGN_OR_RETURN(const auto fresh,
                           objects::IdFile::Create(fs, staged.directory() / "fresh-objects"));
  std::string first, rest;
  const auto visit = [&](const ObjectId& oid, absl::string_view path) {
    const bool is_fresh = !is_searched(oid);
    const std::string hint = objects::PathHint(path, packing_);
    absl::StrAppend(is_fresh ? &first : &rest, oid.ToHex(), " ", hint, "\n");
    return is_fresh ? fresh->Append(oid, hint) : absl::OkStatus();
  };
  REPOTXN_RETURN_IF_ERROR(
      objects::WalkObjects(command.repository, objects::TextSource(revisions), packing_, visit));
  REPOTXN_RETURN_IF_ERROR(fresh->Finish());
  REPOTXN_RETURN_IF_ERROR(objects::WriteScratchPack(*fs, staged.directory(), *fresh, packing_));
  command.repository = staging_->absolute_path();
  command.arguments.clear();
  return OpenStreamedPack(std::move(command), std::move(first) + std::move(rest));
}

absl::StatusOr<ByteSource> ExportSearch::OpenPack(objects::GitCommand command,
                                                  const std::string& revisions) {
  if (staging_ != nullptr) {
    absl::StatusOr<ByteSource> pack = OpenWithScratchPack(command, revisions);
    if (pack.ok() || absl::IsCancelled(pack.status())) return pack;
    staging_ = nullptr;
  }
  // An export must work on a full disk too. This needs no room, but searches every object.
  command.arguments.emplace_back("--no-reuse-delta");
  return OpenStreamedPack(std::move(command), revisions);
}

}  // namespace repotxn::txn
