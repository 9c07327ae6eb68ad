#include "txn/staging/live_objects.h"

#include <algorithm>
#include <utility>

#include "objects/child/pack_threads.h"
#include "objects/config/parsed_config.h"
#include "objects/format/git_path.h"
#include "storage/status_macros.h"
#include "txn/format/layout.h"
#include "txn/staging/delta_records.h"
#include "txn/state/committed_state.h"

namespace repotxn::txn {
objects::ObjectPackingOptions PackingOptions(const CommittedState& committed, ObjectFormat format,
                                             const storage::WaitLimit& limit) {
  objects::ObjectPackingOptions options;
  options.format = format;
  options.list_packs = committed.packs().Lister();
  options.lock_fd = committed.root().lock_descriptor();
  options.cancellation = limit.cancellation;
  return options;
}

absl::Status FollowDeltaSettings(RepositoryState& live, wal::Lsn at, const StagedObjects& staged, objects::ObjectPackingOptions* options) {
  if (const auto text = live.ReadFile("config", at).value_or(FileState()).content) {
    const auto config = objects::ParsedConfig::Parse(*text);
    if (config.ok()) options->big_file_threshold = config->Number("core.bigfilethreshold", -1).value_or(-1);
  }
  const auto attributes = live.ReadFile("info/attributes", at).value_or(FileState()).content;
  if (attributes == nullptr) return absl::OkStatus();
  options->has_attributes = true;
  storage::FileSystem& fs = *staged.context().fs;
  REPOTXN_RETURN_IF_ERROR(storage::MakeDirectories(fs, staged.directory() / "info"));
  return storage::WriteFile(fs, staged.directory() / "info/attributes", *attributes);
}

int64_t OwnPackThreadsAt(RepositoryState& live, wal::Lsn at) {
  return objects::OwnPackThreads([&](absl::string_view name) {
    const auto text = live.ReadFile(name, at).value_or(FileState()).content;
    return text != nullptr ? *text : std::string();
  });
}

absl::StatusOr<bool> PacksOf::Contains(const ObjectId& oid) {
  if (indexes_.empty()) {
    for (const std::string& name : names_) {
      REPOTXN_ASSIGN_OR_RETURN(
          auto index,
          objects::PackIndex::Open(*fs_, layout::PackFile(id_, name, objects::PathKind::kPackIndex), format_));
      indexes_.push_back(std::move(index));
    }
  }
  for (const auto& index : indexes_) {
    REPOTXN_ASSIGN_OR_RETURN(const auto offset, index->Find(oid));
    if (offset) return true;
  }
  return false;
}

void AddReadsOfUses(const RepositoryId& id, locks::DeclaredReads* reads) {
  reads->directories.push_back({id, std::string(objects::kPackDirectory)});
  reads->ref_prefixes.push_back({id, ""});
  reads->refs.push_back({id, "HEAD"});
  reads->links_to_pools.push_back(id);
}

absl::StatusOr<std::vector<ObjectId>> AllTips(RepositoryState* live, wal::Lsn at) {
  // The objects of a damaged ref would count as unreachable.
  REPOTXN_RETURN_IF_ERROR(live->CheckRefsAreReadable(at));
  std::vector<ObjectId> tips;
  REPOTXN_ASSIGN_OR_RETURN(const std::vector<refs::NamedRef> refs, live->ListRefs("", at));
  for (const refs::NamedRef& ref : refs) {
    if (ref.value.is_object()) tips.push_back(ref.value.oid());
  }
  REPOTXN_ASSIGN_OR_RETURN(const refs::RefValue head, live->ReadRef(refs::RefName::Head(), at));
  if (head.is_object()) tips.push_back(head.oid());
  std::sort(tips.begin(), tips.end());
  tips.erase(std::unique(tips.begin(), tips.end()), tips.end());
  return tips;
}

absl::Status StagePacked(const objects::PackedObjects& packed, std::shared_ptr<StagedObjects> staged, PackOrigin origin,
                         StagedRepository* repository, bool is_cruft) {
  if (packed.pack_name.empty()) return absl::OkStatus();
  // UsePack() would drop a pack that is held in memory.
  if (is_cruft || staged->pack_name() != packed.pack_name) staged->UsePack(packed.pack_name, is_cruft);
  REPOTXN_RETURN_IF_ERROR(staged->Seal());
  StagePack(staged->AddPackTo(repository->id), origin, repository);
  repository->more_objects.push_back(std::move(staged));
  return absl::OkStatus();
}

}  // namespace repotxn::txn
