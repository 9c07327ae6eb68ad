#include "txn/restore_repository.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "services/intake/restored_keys.h"
#include "services/intake/scratch_directory.h"
#include "services/intake/stored_export.h"
#include "services/restore/path_history.h"
#include "storage/status_macros.h"
#include "txn/current_answers.h"
#include "txn/store.h"

namespace repotxn::txn {
namespace {

absl::Status RestorePathTaken(const RepositoryPath& path) {
  return absl::AlreadyExistsError(absl::StrCat("the path ", path.text(), " is already in use"));
}

absl::StatusOr<RestoreReport> RestoreLastState(const std::string& directory,
                                               const std::string& target,
                                               const RestoreOptions& options) {
  absl::StatusOr<RestoreReport> newest = RestoreBackup(directory, target, options);
  if (!absl::IsNotFound(newest.status())) return newest;
  REPOTXN_ASSIGN_OR_RETURN(const auto last, backup::FindLastPresence(directory, options));
  absl::StatusOr<RestoreReport> restored = RestoreBackup(directory, target, last.options);
  if (absl::IsDataLoss(restored.status())) {
    // The caller has not chosen that backup, so any other that leads to the LSN will do.
    RestoreOptions any = last.options;
    any.backup.clear();
    restored = RestoreBackup(directory, target, any);
  }
  REPOTXN_ASSIGN_OR_RETURN(RestoreReport report, std::move(restored));
  report.warnings.insert(report.warnings.end(), last.warnings.begin(), last.warnings.end());
  return report;
}

absl::StatusOr<RestoreReport> RestoreWithRepository(const std::string& directory,
                                                    const std::string& target,
                                                    const RestoreOptions& options) {
  const bool has_point = !options.backup.empty() || options.lsn || options.time;
  if (has_point) return RestoreBackup(directory, target, options);
  REPOTXN_ASSIGN_OR_RETURN(RestoreReport report, RestoreLastState(directory, target, options));
  const auto earlier = backup::EarlierHolderWarnings(directory, options, report);
  report.warnings.insert(report.warnings.end(), earlier.begin(), earlier.end());
  return report;
}

class ScratchStoreRepository final : public BackedUpRepository {
 public:
  absl::Status Restore(const std::string& directory, const RestoreRepositoryOptions& options) {
    REPOTXN_ASSIGN_OR_RETURN(const RepositoryPath path,
                             RepositoryPath::Parse(options.source.only_repository));
    auto scratch = ScratchDirectory::Create(options.scratch_directory);
    if (!scratch.ok()) {
      return {scratch.status().code(),
              absl::StrCat("cannot use the scratch directory ", options.scratch_directory, ": ",
                           scratch.status().message())};
    }
    scratch_ = *std::move(scratch);
    REPOTXN_ASSIGN_OR_RETURN(report_,
                             RestoreWithRepository(directory, scratch_->path(), options.source));
    if (options.source.dry_run) return absl::OkStatus();

    StoreOptions idle;
    idle.background_thread = false;
    idle.reserve_bytes = 0;
    REPOTXN_ASSIGN_OR_RETURN(store_, Store::Open(scratch_->path(), idle));
    REPOTXN_RETURN_IF_ERROR(ReadKeys(path));
    const BackupControl& control = options.source.control;
    auto opened = OpenStoredExport(*store_, path, {control.progress, control.cancellation});
    if (absl::IsDataLoss(opened.status())) {
      return absl::DataLossError(absl::StrCat("the repository is damaged in backup ",
                                              report_.backup, ": ", opened.status().message(),
                                              "; choose an older backup with --backup"));
    }
    REPOTXN_ASSIGN_OR_RETURN(export_, std::move(opened));
    return absl::OkStatus();
  }

  const RestoreReport& report() const override { return report_; }

  ByteSource source() override {
    if (export_ == nullptr) {
      return [](absl::Span<char>) -> absl::StatusOr<size_t> {
        return absl::FailedPreconditionError("a dry run has restored nothing to read");
      };
    }
    return [this, rest = export_->source()](absl::Span<char> out) -> absl::StatusOr<size_t> {
      if (keys_sent_ == keys_.size()) return rest(out);
      const size_t size = keys_.copy(out.data(), out.size(), keys_sent_);
      keys_sent_ += size;
      return size;
    };
  }

 private:
  absl::Status ReadKeys(const RepositoryPath& path) {
    REPOTXN_ASSIGN_OR_RETURN(const auto transaction, store_->Begin(LocalReading()));
    REPOTXN_ASSIGN_OR_RETURN(const RepositoryId id, transaction->OpenRepository(path));
    REPOTXN_ASSIGN_OR_RETURN(keys_, EncodeRestoredKeys(*transaction, id));
    return absl::OkStatus();
  }

  // Each uses the one before it.
  std::unique_ptr<ScratchDirectory> scratch_;
  std::unique_ptr<Store> store_;
  std::unique_ptr<RepositoryExport> export_;

  RestoreReport report_;
  std::string keys_;
  size_t keys_sent_ = 0;
};

absl::Status CheckPathIsFreeHere(Store& store, const RepositoryPath& path) {
  REPOTXN_ASSIGN_OR_RETURN(const auto transaction, store.Begin(LocalReading()));
  const absl::Status found = transaction->OpenRepository(path).status();
  if (found.ok()) return RestorePathTaken(path);
  return absl::IsNotFound(found) ? absl::OkStatus() : found;
}

absl::StatusOr<RestoreRepositoryReport> PlanRepositoryRestore(
    Store& store, const std::string& directory, const RepositoryPath& path,
    const RestoreRepositoryOptions& options) {
  const bool is_current = TryToCatchUpWithCluster(store);
  REPOTXN_RETURN_IF_ERROR(CheckPathIsFreeHere(store, path));
  REPOTXN_ASSIGN_OR_RETURN(const auto repository, BackedUpRepository::Open(directory, options));
  RestoreRepositoryReport report{repository->report(), {}};
  if (!is_current) report.source.warnings.emplace_back(kMayLackCommits);
  return report;
}

}  // namespace

absl::StatusOr<std::unique_ptr<BackedUpRepository>> BackedUpRepository::Open(
    const std::string& directory, const RestoreRepositoryOptions& options) {
  auto repository = std::make_unique<ScratchStoreRepository>();
  REPOTXN_RETURN_IF_ERROR(repository->Restore(directory, options));
  return repository;
}

absl::Status CheckRestorePathIsFree(Store& store, const RepositoryPath& path) {
  REPOTXN_RETURN_IF_ERROR(CatchUpWithCluster(store));
  return CheckPathIsFreeHere(store, path);
}

absl::StatusOr<ImportReport> ImportBackedUpRepository(Store& store, const RepositoryPath& path,
                                                      const ByteSource& stream,
                                                      ImportOptions options) {
  REPOTXN_ASSIGN_OR_RETURN(const RestoredKeys keys, ReadRestoredKeys(stream));
  options.is_restore = true;
  options.also_stage = [&keys](Transaction& transaction, const RepositoryId& id) -> absl::Status {
    for (const auto& [key, value] : keys) {
      REPOTXN_RETURN_IF_ERROR(transaction.PutKey(KeySpace::OfRepository(id), key, value));
    }
    return absl::OkStatus();
  };
  REPOTXN_ASSIGN_OR_RETURN(ImportReport report, store.imports()->Import(path, stream, options));
  // A repository with the same refs may still have other files and keys.
  const absl::Status verdict = report.ToStatus();
  if (absl::IsAlreadyExists(verdict)) return RestorePathTaken(path);
  REPOTXN_RETURN_IF_ERROR(verdict);
  return report;
}

absl::StatusOr<RestoreRepositoryReport> RestoreRepository(Store& store,
                                                          const std::string& directory,
                                                          const RepositoryPath& path,
                                                          const RestoreRepositoryOptions& options) {
  if (options.source.dry_run) return PlanRepositoryRestore(store, directory, path, options);
  REPOTXN_RETURN_IF_ERROR(CheckRestorePathIsFree(store, path));
  REPOTXN_ASSIGN_OR_RETURN(const auto repository, BackedUpRepository::Open(directory, options));
  const ImportOptions import_options = {.actor = options.actor,
                                        .origin = options.origin,
                                        .progress = options.source.control.progress,
                                        .cancellation = options.source.control.cancellation};
  REPOTXN_ASSIGN_OR_RETURN(
      ImportReport imported,
      ImportBackedUpRepository(store, path, repository->source(), import_options));
  return RestoreRepositoryReport{repository->report(), std::move(imported)};
}

}  // namespace repotxn::txn
