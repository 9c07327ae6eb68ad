#include "txn/staging/derived_staging.h"

#include <algorithm>

#include "absl/strings/match.h"
#include "objects/format/commit_graph.h"
#include "objects/format/derived_path.h"
#include "objects/format/multi_pack_index.h"
#include "objects/repack/graph_sealer.h"
#include "storage/status_macros.h"

namespace repotxn::txn {
namespace {

bool IsOfPackIndex(absl::string_view path) { return absl::StartsWith(path, objects::kMultiPackIndex); }

void StageRemoval(StagedRepository* repository, const std::string& path) {
  wal::ReplaceDerived removal;
  removal.id = repository->id;
  removal.path = path;
  removal.remove = true;
  repository->operations.push_back(std::move(removal));
}

// Takes back what the transaction has staged of the multi-pack-index, or of the commit-graph.
void UnstageIndex(StagedRepository* repository, bool of_packs) {
  std::erase_if(repository->operations, [of_packs](const wal::Operation& operation) {
    const auto* const derived = std::get_if<wal::ReplaceDerived>(&operation);
    return derived != nullptr && IsOfPackIndex(derived->path) == of_packs;
  });
}

// Whether the multi-pack-index names one of the packs, or nobody can tell.
absl::StatusOr<bool> NamesOneOf(storage::FileSystem& fs, const RepositoryState& live,
                                const std::set<std::string>& packs) {
  const storage::StorePath path = live.directory() / objects::kMultiPackIndex;
  const auto file = fs.OpenForRead(path);
  if (absl::IsNotFound(file.status())) return false;
  if (!file.ok()) return file.status();
  const auto names = objects::ReadPackNames(**file, path.text(), live.format());
  if (!names.ok()) return true;
  return std::any_of(names->begin(), names->end(), [&](const std::string& name) { return packs.contains(name); });
}

// `there` are the derived files of the repository.
absl::Status StageGraphWithout(ActiveTransaction& txn, storage::FileSystem& fs, const StagingOptions& staging,
                               StagedRepository* repository, const std::vector<ObjectId>& removed,
                               const std::vector<std::string>& there) {
  const RepositoryState& live = *repository->live;
  REPOTXN_ASSIGN_OR_RETURN(const auto graph, objects::CommitGraph::Open(&fs, live.directory(), live.format()));
  objects::CommitGraphReader reader(graph);
  absl::flat_hash_set<ObjectId> commits;
  for (const ObjectId& oid : removed) {
    if (reader.Find(oid)) commits.insert(oid);
  }
  REPOTXN_RETURN_IF_ERROR(reader.status());

  std::vector<std::string> files = {std::string(objects::kCommitGraphChain)};
  for (const std::string& hash : graph->LayerHashes()) files.push_back(objects::LayerPath(hash));
  objects::DerivedFiles written;
  std::shared_ptr<StagedObjects> scratch;
  if (!commits.empty()) {
    for (size_t n = 1; n < files.size(); ++n) {
      REPOTXN_ASSIGN_OR_RETURN(const auto file, fs.OpenForRead(live.directory() / files[n]));
      REPOTXN_ASSIGN_OR_RETURN(const bool is_sealed, objects::IsSealedLayer(*file, live.directory(), live.format()));
      if (!is_sealed) return absl::DataLossError("commit-graph is damaged");
    }
    REPOTXN_ASSIGN_OR_RETURN(scratch, txn.StageObjects(repository->live, live.format(), staging));
    REPOTXN_ASSIGN_OR_RETURN(objects::SealedGraph sealed,
                             objects::SealGraph(fs, {live.format(), live.directory(), live.directory(), scratch->directory(), &commits}));
    files = std::move(sealed.files);
    for (const std::string& path : files) {
      if (path == objects::kCommitGraphChain || !std::ranges::binary_search(there, path))
        written.changes.push_back({path, scratch->directory() / path});
    }
  }
  // A layer that the chain does not name may have removed commits too.
  for (const std::string& path : there) {
    if (!IsOfPackIndex(path) && std::ranges::count(files, path) == 0) written.changes.push_back({path, storage::StorePath(), true});
  }
  return StageDerivedFiles(txn, repository, written);
}

}  // namespace

void DeclareDerivedRead(StagedChanges* changes, const RepositoryId& id, absl::string_view index,
                        const std::vector<std::string>& there) {
  const auto declare = [&](absl::string_view path) {
    changes->reads.files.push_back({id, std::string(path.data(), path.size())});
  };
  const bool is_pack_index = index == objects::kMultiPackIndex;
  declare(index);
  if (!is_pack_index) declare(objects::kCommitGraphChain);
  for (const std::string& path : there) {
    if (IsOfPackIndex(path) == is_pack_index && objects::DerivedKindOf(path) == objects::DerivedKind::kPart) declare(path);
  }
}

absl::Status StageDropOfPackIndexes(ActiveTransaction& txn, StagedRepository* repository,
                                    const std::set<std::string>& removed_packs) {
  storage::FileSystem& fs = txn.fs();
  const RepositoryState& live = *repository->live;
  REPOTXN_ASSIGN_OR_RETURN(const std::vector<std::string> there, objects::ListDerivedFiles(fs, live.directory()));
  DeclareDerivedRead(&txn.changes(), repository->id, objects::kMultiPackIndex, there);
  // This call takes back what an unlink has staged of the index, so it decides for the unlink's packs too.
  std::set<std::string> gone = removed_packs;
  gone.insert(repository->unlink.left_packs.begin(), repository->unlink.left_packs.end());
  REPOTXN_ASSIGN_OR_RETURN(const bool is_stale, NamesOneOf(fs, live, gone));
  if (!removed_packs.empty() || is_stale) UnstageIndex(repository, /*of_packs=*/true);
  if (!is_stale) return absl::OkStatus();
  for (const std::string& path : there) {
    if (IsOfPackIndex(path)) StageRemoval(repository, path);
  }
  return absl::OkStatus();
}

absl::Status StageDropOfCommitGraph(ActiveTransaction& txn, StagedRepository* repository) {
  REPOTXN_ASSIGN_OR_RETURN(const std::vector<std::string> there,
                           objects::ListDerivedFiles(txn.fs(), repository->live->directory()));
  DeclareDerivedRead(&txn.changes(), repository->id, objects::kCommitGraph, there);
  UnstageIndex(repository, /*of_packs=*/false);
  for (const std::string& path : there) {
    if (!IsOfPackIndex(path)) StageRemoval(repository, path);
  }
  return absl::OkStatus();
}

absl::Status StagePruneOfCommitGraph(ActiveTransaction& txn, const StagingOptions& staging, StagedRepository* repository,
                                     const std::vector<ObjectId>& removed) {
  storage::FileSystem& fs = txn.fs();
  // The committed graph is not the one that this transaction would leave.
  if (!std::ranges::any_of(repository->operations, [](const wal::Operation& operation) {
        const auto* const derived = std::get_if<wal::ReplaceDerived>(&operation);
        return derived != nullptr && !IsOfPackIndex(derived->path);
      })) {
    REPOTXN_ASSIGN_OR_RETURN(const std::vector<std::string> there, objects::ListDerivedFiles(fs, repository->live->directory()));
    DeclareDerivedRead(&txn.changes(), repository->id, objects::kCommitGraph, there);
    if (StageGraphWithout(txn, fs, staging, repository, removed, there).ok()) return absl::OkStatus();
  }
  // A prune must also work with a full disk, or with a graph that cannot be trusted.
  return StageDropOfCommitGraph(txn, repository);
}

absl::Status StageDerivedFiles(ActiveTransaction& txn, StagedRepository* repository, const objects::DerivedFiles& written) {
  for (const objects::DerivedChange& change : written.changes) {
    if (change.is_removal) {
      StageRemoval(repository, change.path);
      continue;
    }
    if (txn.changes().payload == nullptr) txn.changes().payload = txn.stager().PayloadOf(txn.id());
    wal::ReplaceDerived put;
    put.id = repository->id;
    put.path = change.path;
    REPOTXN_ASSIGN_OR_RETURN(put.content.payload, txn.changes().payload->AddLinked(change.source));
    repository->operations.push_back(std::move(put));
  }
  return absl::OkStatus();
}

}  // namespace repotxn::txn
