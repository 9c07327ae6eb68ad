#include "services/verify/open_store_verifier.h"

#include <algorithm>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "objects/format/derived_path.h"
#include "services/verify/catalogue_check.h"
#include "services/verify/layout_check.h"
#include "services/verify/repository_check.h"
#include "services/verify/repository_list.h"
#include "storage/base/status_payload.h"
#include "storage/status_macros.h"
#include "txn/format/damage.h"
#include "txn/state/file_hold.h"

namespace repotxn::txn::verify {
namespace {

// Turns a failure into a finding, unless it is about this machine rather than the store.
absl::Status ReportFailure(const absl::Status& status, absl::string_view check,
                           absl::string_view subject, Findings& findings) {
  if (status.ok() || absl::IsCancelled(status)) return status;
  if (absl::IsResourceExhausted(status)) {
    return storage::WithPayloadsOf({status.code(), absl::StrCat(subject, ": ", status.message())},
                                   status);
  }
  findings.Add(check, subject, status.message());
  return absl::OkStatus();
}

}  // namespace

absl::Status CheckAcceptsInOnePlace(const VerifyOptions& options) {
  if (options.repository || !(options.accept_files || options.accept_objects))
    return absl::OkStatus();
  return absl::InvalidArgumentError(absl::StrCat(
      "accepting gives up what was lost, so it needs a repository path: use `verify PATH --accept-",
      options.accept_objects ? "objects`" : "files`"));
}

absl::StatusOr<VerifyReport> OpenStoreVerifier::Run(const std::optional<RepositoryId>& only,
                                                    absl::FunctionRef<wal::Lsn()> low_water_mark) {
  REPOTXN_RETURN_IF_ERROR(CheckAcceptsInOnePlace(options_));
  REPOTXN_RETURN_IF_ERROR(CheckRunning());
  storage::ReportProgress(options_.progress, {"verifying the log"});
  REPOTXN_RETURN_IF_ERROR(CheckLayout(*fs_, findings_, /*is_open=*/true));
  REPOTXN_RETURN_IF_ERROR(VerifyEntries(low_water_mark));
  REPOTXN_ASSIGN_OR_RETURN(const int64_t count, VerifyCatalogue());
  storage::Progress progress = {"verifying repositories", 0, only ? 1 : count};
  storage::ReportProgress(options_.progress, progress);
  if (only) REPOTXN_RETURN_IF_ERROR(VerifyRepository(*only));
  // In id order, so that a repository that moves is visited exactly once.
  for (std::optional<RepositoryId> id = RepositoryId(); !only;) {
    REPOTXN_ASSIGN_OR_RETURN(id, inspector_.NextAfter(*id));
    if (!id) break;
    REPOTXN_RETURN_IF_ERROR(VerifyWithPools(*id));
    // New repositories come on top of the first count.
    progress.total = std::max(progress.total, ++progress.done);
    storage::ReportProgress(options_.progress, progress);
  }
  // A read that failed because the store closed must not pass for damage.
  REPOTXN_RETURN_IF_ERROR(CheckRunning());
  VerifyReport report = findings_.ToReport();
  if (const auto evicted = report.examined.find("evicted"); evicted != report.examined.end()) {
    report.notes.push_back({"bucket", absl::StrCat(evicted->second, " evicted"),
                            "their packs were not read; verify one by name to download it, or "
                            "scrub to read the bucket"});
  }
  return report;
}

absl::Status OpenStoreVerifier::CheckRunning() const {
  REPOTXN_RETURN_IF_ERROR(root_->CheckNotClosed());
  return storage::WaitLimit{.cancellation = options_.cancellation}.Check();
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

absl::StatusOr<int64_t> OpenStoreVerifier::VerifyCatalogue() {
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
    if (!awaited) awaited = inspector_.AwaitDirectoryWork(pacer_);
    return state_->rows()->ChangedSince(key, snapshot.lsn());
  };
  REPOTXN_RETURN_IF_ERROR(CheckCatalogue(*fs_, list.live, findings_, list.deleted, has_changed));
  REPOTXN_RETURN_IF_ERROR(awaited.value_or(absl::OkStatus()));
  return std::ssize(list.live) + std::ssize(list.deleted);
}

absl::Status OpenStoreVerifier::VerifyWithPools(const RepositoryId& id) {
  // The links of deleted repositories may form a circle, which this also ends.
  if (!verified_.insert(id).second) return absl::OkStatus();
  REPOTXN_ASSIGN_OR_RETURN(const auto pools, inspector_.AlternatesOf(id));
  for (const RepositoryId& pool : pools) REPOTXN_RETURN_IF_ERROR(VerifyWithPools(pool));
  return VerifyRepository(id);
}

absl::Status OpenStoreVerifier::VerifyRepository(const RepositoryId& id) {
  REPOTXN_RETURN_IF_ERROR(CheckRunning());
  const absl::StatusOr<RepositoryRow> row = inspector_.RowOf(id);
  if (absl::IsNotFound(row.status())) return absl::OkStatus();
  REPOTXN_RETURN_IF_ERROR(row.status());
  const std::string name = row->is_removed() ? DeletedName(row->path, id) : row->path;
  const absl::string_view check = row->is_removed() ? "deleted" : "repositories";

  Findings found;
  found.Looked(check);
  REPOTXN_RETURN_IF_ERROR(ReportFailure(Accept(id, name, found), "checksums", name, found));
  if (PackGate* const gate = state_->gate()) {
    const auto checked = gate->CheckCopies(id, PackGate::Check::kSizes, pacer_);
    REPOTXN_RETURN_IF_ERROR(ReportFailure(checked.status(), "bucket", name, found));
    for (const FileDamage& one : checked.value_or(PackGate::Checked()).damage)
      found.Add("bucket", name, DamageLine(one));
  }
  GitCheck git{.intact = &intact_, .skips_evicted = !options_.repository};
  const auto damage = inspector_.Scan(id, ScanDepth::kFsck, pacer_, &git);
  for (const FileDamage& one : damage.value_or(std::vector<FileDamage>())) {
    const Finding finding = FindingOf(one, id, name, check);
    found.Add(finding.check, finding.subject, finding.text);
  }
  for (const FileDamage& one : git.notes) {
    const Finding note = FindingOf(one, id, name, check);
    found.AddNote(note.check, note.subject, note.text);
  }
  if (git.is_head_no_commit)
    found.Add("refs", name, "HEAD is not a commit, so clones fail: correct it with `head set`");
  if (git.has_run) found.Looked("fsck");
  if (git.was_evicted) found.Looked("evicted");
  if (git.has_run && damage.ok() && damage->empty()) intact_.insert(id);
  found.Looked("refs", git.refs_compared);
  absl::Status status = damage.status();
  if (const auto repository = inspector_.Open(id); repository.ok()) {
    const storage::MutexLock latch((*repository)->latch());
    status.Update(CheckLeftovers(*fs_, id, found));
  }
  REPOTXN_RETURN_IF_ERROR(ReportFailure(status, check, name, found));
  // A purge removes the directory before its entry is published.
  if (!found.empty()) REPOTXN_RETURN_IF_ERROR(inspector_.AwaitDirectoryWork(pacer_));
  if (!absl::IsNotFound(inspector_.RowOf(id).status())) findings_.Merge(found, id);
  return absl::OkStatus();
}

absl::Status OpenStoreVerifier::Accept(const RepositoryId& id, const std::string& name,
                                       Findings& findings) {
  const auto tell = [&](absl::string_view check, absl::string_view subject,
                        const std::string& what) {
    const std::string text = what + "; accepted";
    const auto is_same = [&](const Finding& note) {
      return note.subject == subject && note.text == text;
    };
    if (absl::c_none_of(findings.notes(), is_same)) findings.AddNote(check, subject, text);
  };
  if (options_.accept_objects) {
    if (PackGate* const gate = state_->gate()) {
      REPOTXN_ASSIGN_OR_RETURN(const auto checked,
                               gate->CheckCopies(id, PackGate::Check::kAccept, pacer_));
      for (const FileDamage& one : checked.damage) {
        if (one.kind != DamageKind::kCopyUnreadable) continue;
        return absl::FailedPreconditionError(absl::StrCat("nothing was accepted: ", DamageLine(one),
                                                          "; make the object readable first"));
      }
    }
    // Objects that only the alternates hide are not lost.
    inspector_.RepairAlternates(id);
    // Accepting aborts transactions and calls for a new backup, so a healthy repository is spared.
    REPOTXN_ASSIGN_OR_RETURN(const auto damage, inspector_.Scan(id, ScanDepth::kChecksums, pacer_));
    REPOTXN_ASSIGN_OR_RETURN(const auto state, inspector_.Open(id));
    REPOTXN_ASSIGN_OR_RETURN(const auto inventory, state->SummaryOfInventory());
    // Nor is there anything to accept in a fork whose pool has lost the objects.
    const auto needs_no_entry = [&](const FileDamage& one) {
      return objects::DerivedKindOf(one.file).has_value() ||
             (inventory && one.kind == DamageKind::kMissingObject && state->CheckWritable().ok());
    };
    if (absl::c_all_of(damage, needs_no_entry)) return absl::OkStatus();
    REPOTXN_RETURN_IF_ERROR(CheckNoIndexNeedsRepair(*fs_, id, damage));
    REPOTXN_ASSIGN_OR_RETURN(const auto accepted, store_->AcceptDamage(id, Accepted::kEverything));
    for (const FileDamage& one : accepted) {
      const Finding note = FindingOf(one, id, name, "checksums");
      tell(note.check, note.subject, note.text);
    }
  }
  if (options_.accept_files || options_.accept_objects) {
    REPOTXN_ASSIGN_OR_RETURN(const auto changed, store_->CheckFiles(id, /*accept=*/true));
    for (const std::string& text : changed) tell("checksums", name, text);
  }
  return absl::OkStatus();
}

}  // namespace repotxn::txn::verify
