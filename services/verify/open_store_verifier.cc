#include "services/verify/open_store_verifier.h"

#include <algorithm>
#include <utility>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/str_cat.h"
#include "objects/format/git_path.h"
#include "objects/read/alternates.h"
#include "objects/read/object_reader.h"
#include "objects/read/object_set.h"
#include "services/scan/scoped_snapshot.h"
#include "services/verify/catalogue_check.h"
#include "services/verify/layout_check.h"
#include "services/verify/repository_check.h"
#include "services/verify/repository_list.h"
#include "storage/fs/tree_walk.h"
#include "storage/log.h"
#include "storage/status_macros.h"
#include "txn/apply/ref_storage_check.h"
#include "txn/format/layout.h"

namespace repotxn::txn::verify {
namespace {

constexpr int kCopyAttemptsMax = 100;

absl::string_view CheckNameFor(const RepositoryRow& row) {
  return row.is_removed() ? "deleted" : "repositories";
}

// Turns a failure into a finding, unless it is about this machine rather than the store.
absl::Status ReportFailure(const absl::Status& status, absl::string_view check,
                           absl::string_view subject, Findings& findings) {
  if (status.ok() || absl::IsResourceExhausted(status) || absl::IsCancelled(status)) return status;
  findings.Add(check, subject, status.message());
  return absl::OkStatus();
}

absl::StatusOr<std::string> ListingAt(RepositoryState& repository, wal::Lsn at) {
  REPOTXN_ASSIGN_OR_RETURN(const auto head, repository.ReadRef(refs::RefName::Head(), at));
  REPOTXN_ASSIGN_OR_RETURN(auto named, repository.ListRefs("", at));
  std::vector<std::pair<refs::RefName, refs::RefValue>> all;
  all.reserve(named.size());
  for (refs::NamedRef& ref : named) all.emplace_back(std::move(ref.name), std::move(ref.value));
  return RefListing(head, all);
}

}  // namespace

absl::StatusOr<VerifyReport> OpenStoreVerifier::Run(const std::optional<RepositoryId>& only,
                                                    absl::FunctionRef<wal::Lsn()> low_water_mark) {
  REPOTXN_RETURN_IF_ERROR(CheckRunning());
  storage::ReportProgress(options_.progress, {"verifying the log"});
  REPOTXN_RETURN_IF_ERROR(CheckLayout(*fs_, findings_, /*is_open=*/true));
  REPOTXN_RETURN_IF_ERROR(VerifyEntries(low_water_mark));
  REPOTXN_RETURN_IF_ERROR(VerifyCatalogue());
  storage::Progress progress = {"verifying repositories", 0,
                                only ? 1 : store_->Metrics().repositories};
  storage::ReportProgress(options_.progress, progress);
  if (only) REPOTXN_RETURN_IF_ERROR(VerifyRepository(*only));
  // In id order, so that a repository that moves is visited exactly once.
  for (std::string after; !only;) {
    REPOTXN_ASSIGN_OR_RETURN(
        const auto rows,
        state_->rows()->Scan("r/", after, ScopedSnapshot(state_->registry()).lsn(), 1));
    if (rows.empty()) break;
    after = rows.front().key;
    REPOTXN_ASSIGN_OR_RETURN(const auto id, RepositoryId::FromBytes(after.substr(2)));
    REPOTXN_RETURN_IF_ERROR(VerifyRepository(id));
    // Deleted and new repositories come on top of the first count.
    progress.total = std::max(progress.total, ++progress.done);
    storage::ReportProgress(options_.progress, progress);
  }
  // A read that failed because the store closed must not pass for damage.
  REPOTXN_RETURN_IF_ERROR(CheckRunning());
  return findings_.ToReport();
}

absl::Status OpenStoreVerifier::CheckRunning() const {
  REPOTXN_RETURN_IF_ERROR(root_->CheckNotClosed());
  return storage::WaitLimit{.cancellation = options_.cancellation}.Check();
}

absl::Status OpenStoreVerifier::AwaitDirectoryWork() {
  const bool is_published = state_->publisher()->AwaitCommitted(
      deferred_->newest_started(), {.cancellation = options_.cancellation});
  REPOTXN_RETURN_IF_ERROR(CheckRunning());
  return is_published ? absl::OkStatus()
                      : absl::UnavailableError("cannot verify the store: its log has stopped");
}

absl::Status OpenStoreVerifier::VerifyEntries(absl::FunctionRef<wal::Lsn()> low_water_mark) {
  findings_.Looked("log", 0);
  const wal::Lsn last = store_->committed_lsn();
  for (wal::Lsn next = low_water_mark().Next(); next <= last;) {
    const auto cursor = log_->Follow(next);
    absl::Status status = cursor.status();
    for (; status.ok() && next <= last; next = next.Next()) {
      REPOTXN_RETURN_IF_ERROR(CheckRunning());
      status = (*cursor)->Next().status();
      if (!status.ok()) break;
      findings_.Looked("log");
    }
    if (status.ok()) break;
    // A checkpoint may have removed the entry or its manifest.
    const wal::Lsn mark = low_water_mark();
    if (mark < next) {
      return ReportFailure(
          {status.code(), absl::StrCat("entry ", next.value(), ": ", status.message())}, "log",
          "log", findings_);
    }
    next = mark.Next();
  }
  return absl::OkStatus();
}

absl::Status OpenStoreVerifier::VerifyCatalogue() {
  const ScopedSnapshot snapshot(state_->registry());
  // A repository that is set aside fails this call, but does not hold the symlinks back.
  absl::Status materialized = store_->Materialize();
  if (!materialized.ok() && store_->Metrics().materialized_lsn < snapshot.lsn().value()) {
    return materialized;
  }
  REPOTXN_ASSIGN_OR_RETURN(const RepositoryList list,
                           ListAllRepositories(*store_, {.cancellation = options_.cancellation}));
  std::optional<absl::Status> awaited;
  const auto has_changed = [&](absl::string_view key) {
    if (!awaited) awaited = AwaitDirectoryWork();
    return state_->rows()->ChangedSince(key, snapshot.lsn());
  };
  REPOTXN_RETURN_IF_ERROR(CheckCatalogue(*fs_, list.live, findings_, list.deleted, has_changed));
  return awaited.value_or(absl::OkStatus());
}

absl::Status OpenStoreVerifier::VerifyRepository(const RepositoryId& id) {
  for (int attempt = 0; attempt < kCopyAttemptsMax; ++attempt) {
    REPOTXN_RETURN_IF_ERROR(CheckRunning());
    REPOTXN_ASSIGN_OR_RETURN(const auto row,
                             state_->RowOf(id, ScopedSnapshot(state_->registry()).lsn()));
    if (!row) return absl::OkStatus();  // Purged meanwhile.
    RepositoryInfo info;
    info.id = id;
    info.format = row->format;
    info.path = row->is_removed() ? DeletedName(row->path, id) : row->path;

    const storage::StorePath target = snapshots_->NewPath();
    REPOTXN_ASSIGN_OR_RETURN(const std::string absolute, fs_->AbsolutePath(target));
    const absl::Cleanup remove = [&] {
      if (const absl::Status removed = storage::RemoveTree(*fs_, target); !removed.ok()) {
        storage::LogWarning(
            absl::StrCat(target.text(), " stays until the next open: ", removed.message()));
      }
    };
    REPOTXN_RETURN_IF_ERROR(storage::MakeDirectories(*fs_, target / "objects/pack"));
    REPOTXN_ASSIGN_OR_RETURN(Copy copy, MakeCopy(info, *row, target));
    if (copy.is_outdated) continue;
    if (copy.listing) {
      const absl::Status ran = CheckCopyWithGit(absolute, info.path, *copy.listing,
                                                options_.cancellation, copy.findings);
      REPOTXN_RETURN_IF_ERROR(ReportFailure(ran, CheckNameFor(*row), info.path, copy.findings));
    }
    findings_.Looked(CheckNameFor(*row));
    findings_.Merge(copy.findings, id);
    return absl::OkStatus();
  }
  return absl::AbortedError(
      absl::StrCat("cannot verify repository ", id.ToHex(), ": its alternates keep changing"));
}

absl::StatusOr<OpenStoreVerifier::Copy> OpenStoreVerifier::MakeCopy(
    const RepositoryInfo& info, const RepositoryRow& row, const storage::StorePath& target) {
  Copy copy;
  CheckChecksums(*store_, info, options_.accept_files, copy.findings);
  const std::shared_ptr<RepositoryState> repository = state_->OpenState(info.id, row);
  std::optional<ScopedSnapshot> snapshot;
  Findings of_files;
  absl::Status status;
  bool are_refs_intact = true;
  {
    // The snapshot is taken under the latch, so that the disk cannot be ahead of it.
    const storage::MutexLock latch(repository->latch());
    snapshot.emplace(state_->registry());
    status = snapshots_->LinkAt(repository.get(), snapshot->lsn(), target);
    if (IsSettledAfter(status)) are_refs_intact = CheckRefFiles(*fs_, info, copy.findings);
    status.Update(CheckRepositoryFiles(*fs_, info, of_files, [&](absl::string_view pack) {
      return !state_->condemned().Contains(info.id, pack) &&
             repository->HadPackAt(pack, snapshot->lsn()).value_or(false);
    }));
  }
  const wal::Lsn at = snapshot->lsn();
  status.Update(CompareAlternates(info.id, at, of_files));
  const std::vector<RepositoryId> chain = state_->ChainOf(info.id, at, &status);
  for (const RepositoryId& id : chain) status.Update(LinkObjects(id, row.format, at, target));
  auto listing = ListingAt(*repository, at);
  status.Update(listing.status());

  REPOTXN_RETURN_IF_ERROR(AwaitDirectoryWork());
  const ScopedSnapshot now(state_->registry());
  REPOTXN_ASSIGN_OR_RETURN(const auto newest, state_->RowOf(info.id, now.lsn()));
  const bool is_relinked = state_->rows()->ChangedSince(AlternatesKey(info.id), at);
  copy.is_outdated = !newest || (is_relinked && !of_files.empty());
  if (copy.is_outdated) return copy;
  for (const RepositoryId& pool : chain) {
    REPOTXN_ASSIGN_OR_RETURN(const auto pool_row, state_->RowOf(pool, now.lsn()));
    if (pool_row) continue;
    copy.is_outdated = state_->rows()->ChangedSince(RepositoryKey(pool), at);
    if (!copy.is_outdated && !newest->is_removed()) continue;
    copy.findings.AddNote("deleted", info.path, "not checked: its pool has left the store");
    return copy;
  }
  copy.findings.Merge(of_files, info.id);
  if (!are_refs_intact && IsSettledAfter(status)) return copy;
  REPOTXN_RETURN_IF_ERROR(ReportFailure(status, CheckNameFor(row), info.path, copy.findings));
  if (status.ok()) copy.listing = *std::move(listing);
  return copy;
}

// The copy follows the catalogue, so Git would not notice a wrong alternates file.
absl::Status OpenStoreVerifier::CompareAlternates(const RepositoryId& id, wal::Lsn at,
                                                  Findings& findings) {
  REPOTXN_ASSIGN_OR_RETURN(const auto pools, state_->AlternatesOf(id, at));
  const storage::StorePath directory = layout::RepositoryDirectory(id) / "objects";
  const storage::StorePath file = directory / "info/alternates";
  REPOTXN_ASSIGN_OR_RETURN(const std::string text,
                           storage::ReadOrEmpty(*fs_, file, objects::kAlternatesBytesMax));
  const auto lines = objects::ParseAlternates(text, directory, "");
  const auto names = [](const storage::StorePath& line, const RepositoryId& pool) {
    return line == layout::RepositoryDirectory(pool) / "objects";
  };
  if (!lines.ok() || !std::equal(lines->begin(), lines->end(), pools.begin(), pools.end(), names)) {
    findings.Add("alternates", file.text(), "does not list the pools that the catalogue records");
  }
  return absl::OkStatus();
}

absl::Status OpenStoreVerifier::LinkObjects(const RepositoryId& id, ObjectFormat format,
                                            wal::Lsn at, const storage::StorePath& target) {
  const storage::StorePath source = layout::RepositoryDirectory(id) / "objects";
  // Git reports a missing file if the snapshot needs it. Pools may have the same files.
  const auto link = [&](absl::string_view name) -> absl::Status {
    REPOTXN_RETURN_IF_ERROR(CheckRunning());
    REPOTXN_ASSIGN_OR_RETURN(const auto from, source.Child(name));
    REPOTXN_ASSIGN_OR_RETURN(const auto to, (target / "objects").Child(name));
    REPOTXN_RETURN_IF_ERROR(storage::MakeDirectories(*fs_, to.Parent()));
    const absl::Status linked = fs_->Link(from, to);
    return absl::IsNotFound(linked) || absl::IsAlreadyExists(linked) ? absl::OkStatus() : linked;
  };
  // Loose objects come first: one that disappears is in a pack by then.
  REPOTXN_ASSIGN_OR_RETURN(const auto loose, objects::ListLooseObjects(*fs_, source, format));
  for (const ObjectId& oid : loose) REPOTXN_RETURN_IF_ERROR(link(objects::LooseObjectName(oid)));

  REPOTXN_ASSIGN_OR_RETURN(const auto entries, storage::ListOrEmpty(*fs_, source / "pack"));
  for (const storage::DirectoryEntry& entry : entries) {
    const objects::GitPath file = objects::ClassifyInPacks(entry.name);
    if (file.kind != objects::PathKind::kPackIndex) continue;
    // A removed pack would hide an object that is missing from its replacement.
    const wal::Lsn removal = state_->condemned().RemovalOf(id, file.pack);
    if (removal != wal::Lsn::Zero() && removal <= at) continue;
    for (const objects::PathKind kind : objects::kPackFiles) {
      REPOTXN_RETURN_IF_ERROR(link("pack/" + objects::PackFileName(file.pack, kind)));
    }
  }
  return absl::OkStatus();
}

}  // namespace repotxn::txn::verify
