#include "services/intake/importer.h"

#include <algorithm>
#include <map>
#include <memory>
#include <set>
#include <utility>

#include "absl/cleanup/cleanup.h"
#include "absl/container/flat_hash_set.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "objects/child/git_errors.h"
#include "objects/format/git_path.h"
#include "objects/format/pack_index.h"
#include "objects/git_child.h"
#include "objects/repack/object_packing.h"
#include "objects/write/quarantine.h"
#include "services/adoption_remedy.h"
#include "services/intake/adoptee.h"
#include "services/intake/adoption_links.h"
#include "services/intake/release.h"
#include "services/intake/repository_finder.h"
#include "storage/log.h"
#include "storage/os/host_programs.h"
#include "storage/status_macros.h"
#include "txn/format/layout.h"
#include "txn/staging/active_transaction.h"
#include "txn/staging/delta_records.h"
#include "txn/staging/manifest_builder.h"
#include "txn/state/file_hold.h"
#include "txn/disk/leftovers.h"
#include "txn/store.h"

namespace repotxn::txn {

// What the earlier groups of one call took, or would have taken in a dry run.
struct AdoptedSoFar {
  std::set<std::string> paths;
  // Their directories below repositories/, which block no path any more.
  std::vector<storage::StorePath> vacated;
};

namespace {

using storage::StorePath;

// The path below the root that `source` means.
absl::StatusOr<StorePath> BelowRoot(storage::FileSystem& fs, absl::string_view source) {
  if (absl::StartsWith(source, "/")) {
    REPOTXN_ASSIGN_OR_RETURN(const std::string root, fs.AbsolutePath(StorePath()));
    if (!absl::ConsumePrefix(&source, root) || !absl::ConsumePrefix(&source, "/")) {
      return absl::InvalidArgumentError(
          "directory is not below the store's root; move it there first, on the same file system");
    }
  }
  while (absl::ConsumeSuffix(&source, "/")) {
  }
  return StorePath::Parse(source);
}

absl::Status CheckSourceExists(storage::FileSystem& fs, const StorePath& source) {
  absl::Status found = fs.Stat(source).status();
  // kFailedPrecondition: a parent is a file.
  if (!absl::IsNotFound(found) && !absl::IsFailedPrecondition(found)) return found;
  return absl::NotFoundError(absl::StrCat(
      "directory ", source.text(), " does not exist: expected a path relative to the store's root"));
}

// All objects of the packs to be split but the open ones, each once.
absl::StatusOr<std::vector<ObjectId>> ClosedObjects(storage::FileSystem& fs, const Survey& survey) {
  const std::vector<ObjectId>& open = survey.report.open_objects;
  absl::flat_hash_set<ObjectId> closed;
  for (const std::string& stem : survey.split_packs) {
    const StorePath path = survey.source / objects::PackFilePath(stem, objects::PathKind::kPackIndex);
    REPOTXN_ASSIGN_OR_RETURN(const auto index, objects::PackIndex::Open(fs, path, survey.report.format));
    REPOTXN_RETURN_IF_ERROR(index->ForEach([&](const ObjectId& oid, int64_t) {
      if (!std::binary_search(open.begin(), open.end(), oid)) closed.insert(oid);
      return absl::OkStatus();
    }));
  }
  std::vector<ObjectId> sorted(closed.begin(), closed.end());
  std::sort(sorted.begin(), sorted.end());
  return sorted;
}

// Makes the reverse index of a pack of the source in `snapshot`, which also hashes the pack anew, and stages it with the
// pack's own files, by link.
absl::StatusOr<wal::AddPack> StageReverseIndex(storage::FileSystem& fs, const Survey& survey, const std::string& name,
                                               const StorePath& snapshot, const objects::ObjectPackingOptions& packing,
                                               TransactionPayload* payload) {
  const StorePath packs = survey.source / "objects/pack";
  const StorePath staged = snapshot / "objects/pack";
  REPOTXN_ASSIGN_OR_RETURN(const std::string pack_file,
                           fs.AbsolutePath(packs / objects::PackFileName(name, objects::PathKind::kPack)));
  REPOTXN_ASSIGN_OR_RETURN(const std::string index_file,
                           fs.AbsolutePath(staged / objects::PackFileName(name, objects::PathKind::kPackIndex)));
  REPOTXN_ASSIGN_OR_RETURN(const std::string absolute, fs.AbsolutePath(snapshot));
  const objects::GitCommand command = objects::CheckCommand(absolute, {"index-pack", "--rev-index", "-o", index_file, pack_file}, packing);
  REPOTXN_ASSIGN_OR_RETURN(const objects::GitResult result, objects::RunGit(command, nullptr, {.timeout = packing.timeout}));
  if (result.exit_code != 0) {
    return objects::LocalGitFailureOr(result, "index the pack",
                                      absl::DataLossError(absl::StrCat("a pack is damaged: ", name)));
  }
  wal::AddPack pack;
  pack.name = name;
  for (const objects::PathKind kind : objects::kPackFiles) {
    const StorePath& directory = kind == objects::PathKind::kReverseIndex ? staged : packs;
    REPOTXN_ASSIGN_OR_RETURN(layout::PayloadFileOf(pack, kind), payload->AddLinked(directory / objects::PackFileName(name, kind)));
  }
  const StorePath times = packs / objects::PackFileName(name, objects::PathKind::kCruftTimes);
  REPOTXN_ASSIGN_OR_RETURN(const bool is_cruft, storage::Exists(fs, times));
  if (is_cruft) {
    REPOTXN_ASSIGN_OR_RETURN(pack.cruft_times, payload->AddLinked(times));
  }
  return pack;
}

// Stages the packs that the adoption adds or completes. `snapshot` is a free name in staging/.
absl::Status StageAdoptedPacks(StoreRoot& root, const StorePath& snapshot, absl::Duration timeout,
                               TransactionPayload* payload, Adoptee* adoptee) {
  storage::FileSystem& fs = *root.file_system();
  const Survey& survey = adoptee->survey;
  if (survey.split_packs.empty() && survey.packs_without_rev.empty() && survey.renamed_packs.empty()) {
    return absl::OkStatus();
  }
  objects::ObjectSnapshotOptions make;
  make.format = survey.report.format;
  make.live_repository = survey.source;
  REPOTXN_RETURN_IF_ERROR(objects::MakeObjectSnapshot(fs, snapshot, make));
  const objects::ObjectPackingOptions packing{.format = make.format, .timeout = timeout, .lock_fd = root.lock_descriptor()};
  std::map<std::string, std::string> names = survey.renamed_packs;
  for (const std::string& name : survey.packs_without_rev) names.emplace(name, name);
  for (const auto& [new_name, old_name] : names) {
    REPOTXN_ASSIGN_OR_RETURN(wal::AddPack pack, StageReverseIndex(fs, survey, old_name, snapshot, packing, payload));
    pack.name = new_name;
    adoptee->packs.push_back(std::move(pack));
  }
  if (survey.split_packs.empty()) return absl::OkStatus();
  REPOTXN_ASSIGN_OR_RETURN(const std::vector<ObjectId> closed, ClosedObjects(fs, survey));
  REPOTXN_ASSIGN_OR_RETURN(const objects::PackedObjects packed, objects::PackObjects(fs, snapshot, closed, packing));
  if (packed.pack_name.empty()) return absl::OkStatus();
  wal::AddPack pack;
  pack.name = packed.pack_name;
  for (const objects::PathKind kind : objects::kPackFiles) {
    REPOTXN_ASSIGN_OR_RETURN(layout::PayloadFileOf(pack, kind),
                             payload->AddLinked(snapshot / objects::PackFilePath(pack.name, kind)));
  }
  adoptee->packs.push_back(std::move(pack));
  return absl::OkStatus();
}

// Stages the creation of the repository from its directory, with its repairs and packs.
absl::Status StageAdoptee(Transaction& txn, Adoptee* adoptee) {
  const Survey& survey = adoptee->survey;
  CreateOptions create;
  create.format = survey.report.format;
  create.head_target = survey.head_target;
  REPOTXN_ASSIGN_OR_RETURN(adoptee->id, txn.CreateRepository(adoptee->path, create));
  StagedRepository& staged = ActiveTransaction::Of(txn).changes().repositories[adoptee->id];
  staged.created->adopted_from = adoptee->source.text();
  // Its `config` declares the format already. The entry raises the format level, and has the refs rewritten.
  if (survey.ref_format != create.ref_format) staged.ref_format = survey.ref_format;
  staged.created->set_aside.clear();
  for (const AdoptionFinding& finding : survey.report.set_aside) staged.created->set_aside.push_back(finding.path);
  // Not through PutFile(): adoption keeps settings and hooks that a new write may not add.
  staged.files = adoptee->repairs.files;
  for (const auto& [text, target] : adoptee->repairs.symbolic_refs) {
    REPOTXN_ASSIGN_OR_RETURN(const refs::RefName name, refs::RefName::Parse(text));
    REPOTXN_RETURN_IF_ERROR(txn.UpdateRef(
        adoptee->id, {.name = name, .expected = {}, .value = refs::RefValue::Symbolic(target), .no_deref = true}));
  }
  for (const std::string& name : survey.packs) staged.operations.push_back(OriginRecord(staged, name, PackOrigin::kSearched));
  for (const wal::AddPack& pack : adoptee->packs) {
    // Those that only got a reverse index have their record already.
    StagePack(pack, PackOrigin::kUnknown, &staged);
  }
  return absl::OkStatus();
}

// Refuses the other members if one is refused, and returns whether one is.
bool RefuseTogether(const AdoptionGroup& group) {
  const auto refused = std::find_if(group.begin(), group.end(), [](const Adoptee* each) { return each->is_refused(); });
  if (refused == group.end()) return false;
  const std::string reason = absl::StrCat("shares objects with ", (*refused)->source.text(), ", which cannot be adopted");
  for (Adoptee* adoptee : group) {
    if (!adoptee->is_refused()) adoptee->Refuse("", reason, RefusalKind::kSharesWithRefused);
  }
  return true;
}

// False for a link to something that cannot be a repository, and for the store's own links.
bool IsWorthReporting(storage::FileSystem& fs, const SkippedDirectory& skipped) {
  if (skipped.kind != SkippedDirectory::Kind::kSymlink) return true;
  if (absl::StrContains(fs.ReadLink(skipped.path).value_or(""), "@id/")) return false;
  const auto absolute = fs.AbsolutePath(skipped.path);
  if (!absolute.ok() || absl::EndsWith(skipped.path.Name(), ".git")) return true;
  const auto state = storage::LookUpProgram(*absolute);
  // A directory counts as absent.
  return !state.ok() || *state == storage::ProgramState::kAbsent || *state == storage::ProgramState::kDanglingLink;
}

// Searches the whole top-level directory that holds `source`, since borrowers may be anywhere in it.
absl::StatusOr<RepositoryTree> FindNeighbours(storage::FileSystem& fs, StorePath source, const AdoptOptions& options) {
  storage::ReportProgress(options.progress, {.step = "finding repositories"});
  while (!source.Parent().IsRoot()) source = source.Parent();
  return FindRepositoriesInTree(fs, source, options.cancellation);
}

absl::Status RefusalOf(const AdoptionReport& report) {
  const AdoptionFinding& first = report.refusals.front();
  const std::string remedy = RemedyFor(first);
  return absl::FailedPreconditionError(
      absl::StrCat("repository cannot be adopted: ", first.path.empty() ? report.source : first.path, ": ",
                   first.reason, remedy.empty() ? "" : "; ", remedy,
                   report.refusals.size() > 1 ? absl::StrCat(" (and ", report.refusals.size() - 1, " more)") : ""));
}

}  // namespace

absl::Status Importer::StageGroup(Transaction& txn, const AdoptionGroup& group) {
  txn.SetActor("repotxn", "adopt");
  std::map<StorePath, RepositoryId> ids;
  for (const Adoptee* adoptee : group) ActiveTransaction::Of(txn).changes().adopted_directories.insert(adoptee->source);
  for (Adoptee* adoptee : group) {
    REPOTXN_ASSIGN_OR_RETURN(const storage::FileInfo info, root_->file_system()->Stat(adoptee->source));
    if (info.kind != storage::FileKind::kDirectory) return absl::NotFoundError("source directory no longer exists");
    REPOTXN_RETURN_IF_ERROR(StageAdoptee(txn, adoptee));
    ids[adoptee->source] = adoptee->id;
  }
  for (const Adoptee* adoptee : group) {
    for (const StorePath& lender : adoptee->lenders) {
      const auto sibling = ids.find(lender);
      const RepositoryId pool = sibling != ids.end() ? sibling->second : *RepositoryOfDirectory(lender);
      if (sibling == ids.end()) REPOTXN_RETURN_IF_ERROR(state_->CheckNoObjectsRemoved(pool, adoptee->surveyed_at));
      REPOTXN_RETURN_IF_ERROR(txn.LinkAlternate(adoptee->id, pool));
    }
  }
  return absl::OkStatus();
}

CommitResult Importer::CommitGroup(const AdoptionGroup& group, const StorePath& staging, const AdoptOptions& options) {
  storage::FileSystem& fs = *root_->file_system();
  RunOptions run;
  run.begin.transaction_id = outcomes_->NewTransactionId();
  const std::shared_ptr<TransactionPayload> payload = payloads_->Of(run.begin.transaction_id);
  const auto prepare = [&]() -> absl::Status {
    REPOTXN_RETURN_IF_ERROR(storage::MakeDirectories(fs, staging));
    for (size_t i = 0; i < group.size(); ++i) {
      REPOTXN_RETURN_IF_ERROR(
          StageAdoptedPacks(*root_, staging / absl::StrCat(i), options.timeout, payload.get(), group[i]));
    }
    REPOTXN_RETURN_IF_ERROR(payload->Seal());
    // What was judged is what a crash leaves: from now on only names change.
    return fs.SyncAll();
  };
  if (absl::Status prepared = prepare(); !prepared.ok()) return NotCommitted(run.begin.transaction_id, std::move(prepared));
  CommitResult result = transactions_->Run(run, [&](Transaction& txn) { return StageGroup(txn, group); });
  if (!result.committed()) return result;
  for (Adoptee* adoptee : group) {
    adoptee->survey.report.id = adoptee->id;
    adoptee->survey.report.lsn = result.lsn;
    adoptee->survey.report.trash = layout::AdoptionTrash(adoptee->id).text();
  }
  return result;
}

absl::Status Importer::CheckPathIsAvailable(const Adoptee& adoptee, const AdoptionGroup& group,
                                            const AdoptedSoFar& so_far) {
  const std::string& path = adoptee.path.text();
  std::string other = CollidingPath(so_far.paths, adoptee.path);
  for (size_t i = 0; other.empty() && group[i] != &adoptee; ++i) {
    other = CollidingPath({group[i]->path.text()}, adoptee.path);
  }
  if (other == path) return absl::AlreadyExistsError("another directory in the tree gets the same path");
  if (!other.empty()) {
    return absl::AlreadyExistsError(
        absl::StrCat("a path cannot be both a repository and a group, and the tree also has ", other));
  }
  REPOTXN_ASSIGN_OR_RETURN(const auto txn, transactions_->Begin({}));
  auto& leaving = ActiveTransaction::Of(*txn).changes().adopted_directories;
  leaving.insert(so_far.vacated.begin(), so_far.vacated.end());
  for (const Adoptee* member : group) {
    if (member->source.IsWithin(layout::Repositories())) leaving.insert(member->source);
  }
  return txn->CreateRepository(adoptee.path, {}).status();
}

absl::Status Importer::Rehearse(const AdoptionGroup& group, const AdoptedSoFar& so_far) {
  REPOTXN_ASSIGN_OR_RETURN(const auto txn, transactions_->Begin({}));
  ActiveTransaction::Of(*txn).changes().adopted_directories.insert(so_far.vacated.begin(), so_far.vacated.end());
  REPOTXN_RETURN_IF_ERROR(StageGroup(*txn, group));
  REPOTXN_ASSIGN_OR_RETURN(const wal::Manifest manifest, BuildManifest(ActiveTransaction::Of(*txn), nullptr));
  return ValidateManifest(manifest);
}

void Importer::JudgeGroup(const AdoptionGroup& group, const StorePath& staging, const AdoptedSoFar& so_far,
                          const AdoptOptions& options) {
  for (Adoptee* adoptee : group) adoptee->surveyed_at = state_->committed_lsn();
  SurveyGroup(*root_, group, staging, options);
  for (Adoptee* adoptee : group) {
    if (adoptee->path.text().empty() && adoptee->is_refused()) continue;
    adoptee->RefuseUnlessOk(CheckPathIsAvailable(*adoptee, group, so_far));
  }
  if (RefuseTogether(group)) return;
  const absl::Status rehearsed = Rehearse(group, so_far);
  for (Adoptee* adoptee : group) adoptee->RefuseUnlessOk(rehearsed);
}

absl::Status Importer::AdoptAll(std::vector<Adoptee>* adoptees, const RepositoryTree& neighbours,
                                const AdoptOptions& options) {
  REPOTXN_RETURN_IF_ERROR(role_->CheckNotOutsideCluster());
  // The entry names a directory that the other nodes do not have.
  if (role_->is_replica()) {
    return absl::FailedPreconditionError("a cluster cannot adopt a repository; push it instead, or use `repo import`");
  }
  storage::FileSystem& fs = *root_->file_system();
  // Before anything moves, because a link may lead into another repository of the tree.
  RepairPlanner planner(&fs);
  for (Adoptee& adoptee : *adoptees) {
    if (options.cancellation.stop_requested()) return absl::CancelledError("interrupted; nothing was adopted");
    adoptee.PlanRepairs(&planner);
  }
  AdoptedSoFar so_far;
  absl::Status status;
  int64_t done = 0;
  for (const AdoptionGroup& group : LinkAdoptees(fs, neighbours, adoptees)) {
    storage::ReportProgress(options.progress, {group.front()->source.text(), done, std::ssize(*adoptees)});
    done += std::ssize(group);
    const StorePath staging = layout::Staging() / absl::StrCat("adopt-", outcomes_->NewTransactionId().ToHex());
    const auto wipe = absl::MakeCleanup([&] { RemoveTemporary(fs, staging, root_->leftovers()); });
    JudgeGroup(group, staging, so_far, options);
    if (options.cancellation.stop_requested()) {
      status = absl::CancelledError(absl::StrCat("interrupted; ", options.dry_run ? 0 : so_far.paths.size(),
                                                 " adopted, and the other repositories are untouched"));
      break;
    }
    if (group.front()->is_refused()) continue;
    if (!options.dry_run) {
      const CommitResult result = CommitGroup(group, staging, options);
      if (result.outcome == CommitOutcome::kUnknown) return result.status;
      // A full disk is no fault of this group, and the next one would fail too.
      if (!result.committed() && root_->space()->is_full()) return result.status;
      for (Adoptee* adoptee : group) adoptee->RefuseUnlessOk(result.status);
      if (!result.committed()) continue;
      for (const Adoptee* adoptee : group) {
        // The repository works without it, `status` lists it, and the background tries again.
        const absl::Status after = after_adoption_ ? after_adoption_(adoptee->id) : absl::OkStatus();
        if (!after.ok()) storage::LogWarning(after.message());
      }
    }
    for (const Adoptee* adoptee : group) {
      so_far.paths.insert(adoptee->path.text());
      if (adoptee->source.IsWithin(layout::Repositories())) so_far.vacated.push_back(adoptee->source);
    }
  }
  if (!options.dry_run && !so_far.paths.empty()) REPOTXN_RETURN_IF_ERROR(checkpointer_->Checkpoint());
  return status;
}

absl::StatusOr<AdoptionReport> Importer::Adopt(absl::string_view source, const RepositoryPath& path,
                                               const AdoptOptions& options) {
  storage::FileSystem& fs = *root_->file_system();
  REPOTXN_ASSIGN_OR_RETURN(const StorePath directory, BelowRoot(fs, source));
  REPOTXN_RETURN_IF_ERROR(CheckAdoptable(directory.text()));
  REPOTXN_RETURN_IF_ERROR(CheckSourceExists(fs, directory));
  REPOTXN_ASSIGN_OR_RETURN(const storage::FileInfo info, fs.Stat(directory));
  if (info.kind != storage::FileKind::kDirectory) {
    return absl::FailedPreconditionError("source is not a directory; if it is a link, move its target here");
  }
  REPOTXN_ASSIGN_OR_RETURN(const RepositoryTree neighbours, FindNeighbours(fs, directory, options));
  std::vector<Adoptee> adoptees;
  adoptees.emplace_back(directory).path = path;
  REPOTXN_RETURN_IF_ERROR(AdoptAll(&adoptees, neighbours, options));
  AdoptionReport report = adoptees[0].TakeReport();
  if (options.dry_run || report.refusals.empty()) return report;
  return adoptees[0].error.ok() ? RefusalOf(report) : adoptees[0].error;
}

absl::StatusOr<std::vector<AdoptionReport>> Importer::AdoptTree(absl::string_view root, absl::string_view prefix,
                                                                const AdoptOptions& options) {
  storage::FileSystem& fs = *root_->file_system();
  REPOTXN_ASSIGN_OR_RETURN(const StorePath top, BelowRoot(fs, root));
  REPOTXN_RETURN_IF_ERROR(CheckAdoptable(top.text()));
  REPOTXN_RETURN_IF_ERROR(CheckSourceExists(fs, top));
  REPOTXN_ASSIGN_OR_RETURN(RepositoryTree tree, FindRepositoriesInTree(fs, top, options.cancellation));
  REPOTXN_ASSIGN_OR_RETURN(const RepositoryTree neighbours, top.Parent().IsRoot() ? tree : FindNeighbours(fs, top, options));
  std::vector<Adoptee> adoptees;
  for (const StorePath& source : tree.repositories) {
    Adoptee& adoptee = adoptees.emplace_back(source);
    const auto path = PathForFoundRepository(top, source, prefix);
    adoptee.RefuseUnlessOk(path.status());
    if (path.ok()) adoptee.path = *path;
    // A path or prefix that the caller names is its own choice, as in CreateRepository().
    if (options.avoids_api_paths && (adoptee.path.text() + "/").starts_with("api/")) {
      adoptee.Refuse("", "the path api and all paths below it belong to the REST interface", RefusalKind::kPathTaken);
    }
  }
  // Before anything moves, because that can break a link.
  std::erase_if(tree.skipped, [&fs](const SkippedDirectory& skipped) { return !IsWorthReporting(fs, skipped); });
  REPOTXN_RETURN_IF_ERROR(AdoptAll(&adoptees, neighbours, options));
  if (adoptees.size() == 1 && tree.skipped.empty()) {
    // As with Adopt(), a path that is not available for the only repository is an error.
    const absl::Status& error = adoptees[0].error;
    if (absl::IsAlreadyExists(error) || absl::IsFailedPrecondition(error)) {
      const std::string remedy = RemedyFor(adoptees[0].refusals.front());
      return absl::Status(error.code(), absl::StrCat(adoptees[0].source.text(), ": ", error.message(),
                                                     remedy.empty() ? "" : "; ", remedy));
    }
  }
  std::vector<AdoptionReport> reports;
  for (Adoptee& adoptee : adoptees) reports.push_back(adoptee.TakeReport());
  for (const SkippedDirectory& skipped : tree.skipped) {
    AdoptionReport& report = reports.emplace_back();
    report.source = skipped.path.text();
    report.refusals.push_back({"", skipped.reason, RefusalKind::kExplained});
  }
  return reports;
}

absl::Status Importer::Unadopt(const RepositoryId& id, absl::string_view target) {
  REPOTXN_ASSIGN_OR_RETURN(const StorePath directory, BelowRoot(*root_->file_system(), target));
  REPOTXN_RETURN_IF_ERROR(CheckAdoptable(directory.text()));
  PackGate* const gate = state_->gate();
  REPOTXN_ASSIGN_OR_RETURN(const PackHold packs, gate != nullptr ? gate->HoldForRelease(id) : PackHold());
  bool is_deleted = false;
  const CommitResult result = transactions_->Run({}, [&](Transaction& txn) -> absl::Status {
    txn.SetActor("repotxn", "unadopt");
    REPOTXN_ASSIGN_OR_RETURN(is_deleted, PrepareRelease(*ref_packer_, *checkpointer_, txn, id, directory));
    return is_deleted ? absl::OkStatus() : StageRelease(txn, id, directory);
  });
  if (absl::IsAborted(result.status)) return absl::UnavailableError("repository is being written: nothing was changed");
  if (!result.committed()) return result.status;
  if (is_deleted) REPOTXN_RETURN_IF_ERROR(ReleaseDeleted(id, directory.text()));
  const absl::Status checkpointed = checkpointer_->Checkpoint();
  // The entry is durable, so recovery repeats the move if the checkpoint did not make it durable.
  if (storage::Exists(*root_->file_system(), directory).value_or(checkpointed.ok())) return absl::OkStatus();
  return absl::UnknownError(absl::StrCat(
      "repository was removed from the store, but its directory has not been moved yet: ",
      checkpointed.message()));
}

absl::Status Importer::ReleaseDeleted(const RepositoryId& id, absl::string_view target) {
  const ScopedSnapshot snapshot(state_->registry());
  REPOTXN_ASSIGN_OR_RETURN(const auto row, state_->RowOf(id, snapshot.lsn()));
  if (!row || !row->is_removed()) return absl::UnavailableError("repository was undeleted");
  REPOTXN_RETURN_IF_ERROR(CheckNoDeletedBorrower(*state_, id, snapshot.lsn()));
  const std::shared_ptr<RepositoryState> state = state_->repositories()->Find(id);
  if (state != nullptr && (state->has_dirty() || !state->fault().ok())) {
    return absl::UnavailableError(
        absl::StrCat("committed changes are not in its directory yet: ", state->fault().message()));
  }
  REPOTXN_ASSIGN_OR_RETURN(const bool is_released,
                           purger_->PurgeRepository(RemovedRow{row->removed_at_ns, id}, snapshot.lsn(),
                                                    std::string(target.data(), target.size())));
  return is_released ? absl::OkStatus()
                     : absl::UnavailableError("repository is in use by a reader");
}

}  // namespace repotxn::txn
