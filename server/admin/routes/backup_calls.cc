#include "server/admin/routes/backup_calls.h"

#include <algorithm>
#include <cstdint>
#include <limits>
#include <optional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "objects/error_detail.h"
#include "server/admin/base/backup_json.h"
#include "server/admin/base/json_fields.h"
#include "server/admin/base/point_in_time.h"
#include "server/admin/base/position.h"
#include "server/admin/routes/routes.h"
#include "storage/base/check.h"
#include "storage/base/errno_status.h"
#include "storage/bucket.h"
#include "storage/status_macros.h"
#include "storage/text/setting_value.h"
#include "txn/backup.h"
#include "txn/current_answers.h"
#include "txn/restore_repository.h"

namespace repotxn::admin {
namespace {

txn::BackupControl BackupControlOf(const Call& call) { return {call.progress, call.cancellation}; }

// Every field is optional, so the body is too.
absl::StatusOr<JsonFields> BackupFieldsOf(const Call& call) {
  return JsonFields::Parse(call.body.empty() ? "{}" : call.body);
}

absl::StatusOr<std::string> ExistingBackupDirectory(const BackupHost& host,
                                                    const std::string& name) {
  REPOTXN_ASSIGN_OR_RETURN(std::string directory, host.paths.Resolve(name, "directory"));
  if (storage::IsBucketUrl(directory) || storage::IsPathPresent(directory)) return directory;
  return objects::WithDetail(
      absl::NotFoundError(absl::StrCat("the backup directory ", directory, " does not exist")),
      "field", "directory");
}

// Reads "directory", which must be the last field to be read.
absl::StatusOr<std::string> FinishWithBackupDirectory(const BackupHost& host, JsonFields& fields) {
  REPOTXN_ASSIGN_OR_RETURN(const std::string name, fields.StringOr("directory", ""));
  REPOTXN_RETURN_IF_ERROR(fields.Finish());
  return ExistingBackupDirectory(host, name);
}

template <typename Result>
absl::StatusOr<Reply> BackupReply(const absl::StatusOr<Result>& result, int status = 200) {
  if (!result.ok()) return result.status();
  return Reply{status, BackupResultJson(*result)};
}

absl::StatusOr<txn::RestoreOptions> RestorePointOf(JsonFields& fields, const Call& call) {
  txn::RestoreOptions options;
  options.control = BackupControlOf(call);
  REPOTXN_ASSIGN_OR_RETURN(options.backup, fields.StringOr("backup", ""));
  REPOTXN_ASSIGN_OR_RETURN(options.history, fields.StringOr("history", ""));
  // An LSN may be written as a number.
  const absl::StatusOr<std::optional<int64_t>> number = fields.OptionalInteger("at");
  if (number.ok() && !*number) return options;
  REPOTXN_ASSIGN_OR_RETURN(const std::string text,
                           number.ok() ? absl::StrCat(**number) : fields.String("at"));
  const absl::StatusOr<PointInTime> point = ParsePointInTime(text, absl::Now());
  if (!point.ok()) return FieldError(point.status().message(), "at");
  options.lsn = point->lsn;
  options.time = point->time;
  options.incarnation = point->incarnation;
  return options;
}

// A node that lags, or whose cluster is down, is still worth backing up.
Json CatchUpWithCluster(const BackupHost& host) {
  if (!host.catch_up || host.catch_up()) return Json::array();
  return Json::array({txn::kMayLackCommits});
}

// Makes the last few seconds restorable. A failure is a warning, since the older entries may be all
// that is needed.
void ArchiveOrWarn(txn::Store& store, Json& warnings) {
  if (const absl::Status archived = store.backups()->ArchiveNow(); !archived.ok()) {
    warnings.push_back(
        absl::StrCat("the newest entries are not in the archive: ", archived.message()));
  }
}

Json CatchUpArchive(txn::Store* store, const BackupHost& host) {
  if (store == nullptr || !store->backups()->Status().is_archiving) return Json::array();
  Json warnings = CatchUpWithCluster(host);
  ArchiveOrWarn(*store, warnings);
  return warnings;
}

// Whether `name` is the server's --backup-directory itself.
bool IsBackupRoot(const BackupHost& host, const std::string& name) {
  const absl::StatusOr<std::string> root = host.paths.Resolve("", "directory");
  return root.ok() && root == host.paths.Resolve(name, "directory");
}

// With `scratch`, it also restores the directory there.
absl::StatusOr<txn::BackupProof> VerifyBackupDirectory(txn::Store* store, const BackupHost& host,
                                                       const Call& call, const std::string& name,
                                                       const std::optional<std::string>& scratch) {
  REPOTXN_ASSIGN_OR_RETURN(const std::string directory, ExistingBackupDirectory(host, name));
  if (store != nullptr) REPOTXN_RETURN_IF_ERROR(store->backups()->CompareHistory(directory));
  txn::BackupProof proof;
  if (scratch) {
    REPOTXN_ASSIGN_OR_RETURN(proof, txn::ProveBackups(directory, *scratch, BackupControlOf(call)));
  } else {
    REPOTXN_ASSIGN_OR_RETURN(proof.verified, txn::VerifyBackups(directory, BackupControlOf(call)));
  }
  // A copy that stopped early, or a disk that is not mounted, must not pass.
  if (proof.verified.ok() && proof.verified.listing.backups.empty()) {
    proof.verified.findings.push_back({".", "the directory holds no backup", {}, {}});
  }
  return proof;
}

// A gap that no backup follows fails a restore of the newest state. The status says so only until
// the store has written a backup, which may have gone to another directory.
void AddUnreportedGaps(const StoreId& incarnation, txn::BackupVerifyReport& report) {
  for (const txn::ArchiveGap& gap : report.listing.gaps) {
    const auto follows = [&gap](const txn::BackupInfo& backup) {
      return backup.incarnation == gap.incarnation && backup.lsn >= gap.last;
    };
    if (gap.incarnation != incarnation || std::ranges::any_of(report.listing.backups, follows)) {
      continue;
    }
    report.findings.push_back({".", "no backup follows the gap in the archive", {}, {gap}});
  }
}

// Where a verification restores the directory, if it does.
absl::StatusOr<std::optional<std::string>> ProofScratchOf(const BackupHost& host,
                                                          JsonFields& fields) {
  REPOTXN_ASSIGN_OR_RETURN(const bool restores, fields.BoolOr("restore", false));
  REPOTXN_ASSIGN_OR_RETURN(const auto scratch, fields.OptionalString("scratch"));
  if (!scratch) return restores ? std::optional(host.scratch_directory) : std::nullopt;
  if (!restores) return FieldError("scratch requires restore", "scratch");
  REPOTXN_ASSIGN_OR_RETURN(std::string directory, host.paths.ResolveOnDisk(*scratch, "scratch"));
  return directory;
}

std::string BackupVerifyError(const absl::StatusOr<txn::BackupProof>& proof) {
  if (!proof.ok()) return std::string(proof.status().message());
  const std::vector<txn::BackupFinding>& findings = proof->verified.findings;
  if (findings.empty()) return "";
  return absl::StrCat(findings.front().file, ": ", findings.front().problem,
                      "; problems: ", findings.size());
}

Json RestoreSourceJson(const txn::RestoreReport& source) {
  Json json = BackupResultJson(source);
  json.erase("incarnation");  // That of the scratch store.
  return json;
}

Reply RestoredRepositoryReply(const txn::Store& store, const txn::ImportReport& report) {
  Json notes = Json::array();
  for (const txn::AdoptionFinding& note : report.notes) {
    notes.push_back(absl::StrCat(note.path, note.path.empty() ? "" : ": ", note.reason));
  }
  return {201,
          {{"outcome", "committed"},
           {"path", report.path},
           {"id", report.id.ToHex()},
           {"lsn", report.lsn.value()},
           {"position", PositionText(store.incarnation(), report.lsn)},
           {"refs", report.refs},
           {"objects", report.objects},
           {"notes", notes}}};
}

Reply WithRestoreSource(Reply reply, const txn::RestoreReport& source) {
  if (!reply.ok()) return reply;
  reply.body["source"] = RestoreSourceJson(source);
  return reply;
}

absl::StatusOr<Reply> RestoreRepositoryOnOwner(const BackupHost& host, const Call& call,
                                               const std::string& directory,
                                               const txn::RepositoryPath& path,
                                               const txn::RestoreRepositoryOptions& options) {
  REPOTXN_ASSIGN_OR_RETURN(const auto repository,
                           txn::BackedUpRepository::Open(directory, options));
  Call upload = call;
  upload.path = "backups/receive";
  upload.query = {{"path", path.text()}};
  upload.body.clear();
  upload.request_id.clear();
  // The receiver sees only a stream that breaks off.
  absl::Status read_error;
  upload.input = [&read_error, source = repository->source()](absl::Span<char> out) {
    absl::StatusOr<size_t> size = source(out);
    read_error.Update(size.status());
    return size;
  };
  absl::StatusOr<Reply> reply = host.send_to_owner(upload);
  REPOTXN_RETURN_IF_ERROR(read_error);
  REPOTXN_RETURN_IF_ERROR(reply.status());
  if (reply->status == 404) {
    return absl::FailedPreconditionError(
        "the server that commits cannot restore a repository: expected a newer version");
  }
  return WithRestoreSource(*std::move(reply), repository->report());
}

absl::StatusOr<Reply> RestoreOneRepository(txn::Store* store, const BackupHost& host,
                                           const Call& call, const std::string& directory,
                                           const txn::RepositoryPath& path,
                                           const txn::RestoreOptions& point) {
  const txn::RestoreRepositoryOptions options = {point, host.scratch_directory, call.actor,
                                                 call.origin};
  if (point.dry_run) {
    const Reply reply = {200, {{"path", path.text()}, {"dry_run", true}}};
    if (store == nullptr) {
      REPOTXN_ASSIGN_OR_RETURN(const auto found, txn::BackedUpRepository::Open(directory, options));
      return WithRestoreSource(reply, found->report());
    }
    REPOTXN_ASSIGN_OR_RETURN(const txn::RestoreRepositoryReport planned,
                             txn::RestoreRepository(*store, directory, path, options));
    return WithRestoreSource(reply, planned.source);
  }
  if (host.send_to_owner) {
    if (store != nullptr) REPOTXN_RETURN_IF_ERROR(txn::CheckRestorePathIsFree(*store, path));
    return RestoreRepositoryOnOwner(host, call, directory, path, options);
  }
  REPOTXN_DCHECK(store != nullptr);
  REPOTXN_ASSIGN_OR_RETURN(const txn::RestoreRepositoryReport report,
                           txn::RestoreRepository(*store, directory, path, options));
  return WithRestoreSource(RestoredRepositoryReply(*store, report.imported), report.source);
}

absl::Status WithRestoreRemedy(const absl::Status& status) {
  if (!absl::IsAlreadyExists(status)) return status;
  return absl::AlreadyExistsError(absl::StrCat(
      status.message(), "; restore beside it with --to NEW-PATH, or move it away first"));
}

absl::StatusOr<txn::RestoreReport> RestoreWholeStore(const std::string& directory,
                                                     const std::string& root,
                                                     const txn::RestoreOptions& options) {
  absl::StatusOr<txn::RestoreReport> report = txn::RestoreBackup(directory, root, options);
  if (!storage::IsOutOfSpace(report.status()) || !options.bucket.url.empty()) return report;
  return absl::ResourceExhaustedError(absl::StrCat(
      report.status().message(),
      "; to restore a store that is larger than the disk, run `backup restore` with --bucket URL"));
}

template <BackupRoute kRoute>
absl::StatusOr<Reply> WithBackupHost(const Matched& matched) {
  return kRoute(&matched.store, *matched.backup_host, matched.call);
}

}  // namespace

absl::StatusOr<Reply> ServeBackupCreate(txn::Store* store, const BackupHost& host,
                                        const Call& call) {
  REPOTXN_DCHECK(store != nullptr);
  REPOTXN_ASSIGN_OR_RETURN(JsonFields fields, BackupFieldsOf(call));
  REPOTXN_ASSIGN_OR_RETURN(const std::string name, fields.StringOr("directory", ""));
  REPOTXN_ASSIGN_OR_RETURN(const bool full, fields.BoolOr("full", false));
  REPOTXN_ASSIGN_OR_RETURN(const bool supersede, fields.BoolOr("supersede", false));
  REPOTXN_RETURN_IF_ERROR(fields.Finish());
  REPOTXN_ASSIGN_OR_RETURN(const std::string directory, host.paths.Resolve(name, "directory"));
  Json warnings = CatchUpWithCluster(host);
  const txn::CreateBackupOptions options = {full, BackupControlOf(call), supersede,
                                            host.catch_up && warnings.empty()};
  REPOTXN_ASSIGN_OR_RETURN(Reply reply,
                           BackupReply(store->backups()->Create(directory, options), 201));
  if (store->backups()->Status().is_archiving) {
    // A copy of the directory that is made next then has every entry up to the backup.
    ArchiveOrWarn(*store, warnings);
    if (!IsBackupRoot(host, name)) {
      warnings.push_back("the archive extends only the backups in --backup-directory itself");
    }
  }
  const std::string diverged = store->backups()->Status().diverged;
  if (!diverged.empty()) warnings.push_back(diverged);
  reply.body["directory"] = directory;
  reply.body["warnings"] = std::move(warnings);
  return reply;
}

absl::StatusOr<Reply> ServeBackupList(txn::Store* /*store*/, const BackupHost& host,
                                      const Call& call) {
  REPOTXN_ASSIGN_OR_RETURN(const std::string directory,
                           ExistingBackupDirectory(host, QueryOr(call, "directory", "")));
  REPOTXN_ASSIGN_OR_RETURN(Reply reply,
                           BackupReply(txn::ListBackups(directory, BackupControlOf(call))));
  const auto with_repositories = storage::ParseSwitch(QueryOr(call, "repositories", "false"));
  if (!with_repositories.ok()) {
    return FieldError(with_repositories.status().message(), "repositories");
  }
  if (!*with_repositories) return reply;
  REPOTXN_ASSIGN_OR_RETURN(const txn::RepositoryListing listing,
                           txn::ListBackedUpRepositories(directory, BackupControlOf(call)));
  reply.body["repositories"] = BackupResultJson(listing.spans);
  for (const std::string& problem : listing.problems) reply.body["problems"].push_back(problem);
  return reply;
}

absl::StatusOr<Reply> ServeBackupVerify(txn::Store* store, const BackupHost& host,
                                        const Call& call) {
  REPOTXN_ASSIGN_OR_RETURN(JsonFields fields, BackupFieldsOf(call));
  REPOTXN_ASSIGN_OR_RETURN(const std::string name, fields.StringOr("directory", ""));
  REPOTXN_ASSIGN_OR_RETURN(const auto scratch, ProofScratchOf(host, fields));
  REPOTXN_RETURN_IF_ERROR(fields.Finish());
  const auto hides_gaps = [&] {
    return store != nullptr && IsBackupRoot(host, name) && !store->backups()->Status().archive_gap;
  };
  const bool hid_gaps = hides_gaps();
  auto proof = VerifyBackupDirectory(store, host, call, name, scratch);
  if (proof.ok() && proof->verified.ok() && hid_gaps && hides_gaps()) {
    AddUnreportedGaps(store->incarnation(), proof->verified);
  }
  // A run that was cancelled, turned away by pruning or an outage, or left without scratch space
  // says nothing about the directory.
  const absl::Status& status = proof.status();
  const bool lacks_scratch =
      scratch && (absl::IsInvalidArgument(status) || absl::IsResourceExhausted(status));
  const bool has_verdict =
      !absl::IsCancelled(status) && !absl::IsUnavailable(status) && !lacks_scratch;
  if (store != nullptr && has_verdict && IsBackupRoot(host, name)) {
    store->backups()->NoteVerification(BackupVerifyError(proof));
  }
  REPOTXN_RETURN_IF_ERROR(status);
  Reply reply{200, BackupResultJson(proof->verified)};
  if (proof->restored) reply.body["restored"] = RestoreSourceJson(*proof->restored);
  return reply;
}

absl::StatusOr<Reply> ServeBackupPrune(txn::Store* store, const BackupHost& host,
                                       const Call& call) {
  txn::PruneBackupsOptions options;
  options.control = BackupControlOf(call);
  REPOTXN_ASSIGN_OR_RETURN(JsonFields fields, BackupFieldsOf(call));
  REPOTXN_ASSIGN_OR_RETURN(options.dry_run, fields.BoolOr("dry_run", false));
  REPOTXN_ASSIGN_OR_RETURN(const auto keep, fields.OptionalInteger("keep"));
  REPOTXN_ASSIGN_OR_RETURN(const auto seconds, fields.OptionalInteger("keep_seconds"));
  if (keep && (*keep < 1 || *keep > std::numeric_limits<int>::max())) {
    return FieldError("invalid number of backups: expected a positive number", "keep");
  }
  if (seconds && *seconds < 0) {
    return FieldError("invalid time: expected zero or more seconds", "keep_seconds");
  }
  if (keep) options.keep_last = static_cast<int>(*keep);
  if (seconds) options.keep_since = absl::Now() - absl::Seconds(*seconds);
  REPOTXN_ASSIGN_OR_RETURN(const std::string directory, FinishWithBackupDirectory(host, fields));
  // A server that has restarted on an empty disk must not prune the backups of the lost store.
  if (store != nullptr) {
    REPOTXN_RETURN_IF_ERROR(store->backups()->CheckOwnsDirectory(directory));
    REPOTXN_RETURN_IF_ERROR(store->backups()->CompareHistory(directory));
    options.own_incarnation = store->incarnation();
  }
  REPOTXN_ASSIGN_OR_RETURN(Reply reply, BackupReply(txn::PruneBackups(directory, options)));
  reply.body["dry_run"] = options.dry_run;
  return reply;
}

absl::StatusOr<Reply> ServeBackupRestore(txn::Store* store, const BackupHost& host,
                                         const Call& call) {
  REPOTXN_ASSIGN_OR_RETURN(JsonFields fields, BackupFieldsOf(call));
  REPOTXN_ASSIGN_OR_RETURN(txn::RestoreOptions point, RestorePointOf(fields, call));
  REPOTXN_ASSIGN_OR_RETURN(point.dry_run, fields.BoolOr("dry_run", false));
  REPOTXN_ASSIGN_OR_RETURN(point.allow_damaged, fields.BoolOr("allow_damaged", false));
  REPOTXN_ASSIGN_OR_RETURN(const auto target, fields.OptionalString("target"));
  REPOTXN_ASSIGN_OR_RETURN(const auto repository, fields.OptionalString("repository"));
  REPOTXN_ASSIGN_OR_RETURN(const auto to, fields.OptionalString("to"));
  REPOTXN_ASSIGN_OR_RETURN(const std::string directory, FinishWithBackupDirectory(host, fields));
  if (target.has_value() == repository.has_value() || (to && !repository)) {
    return FieldError("expected either target, or repository and optionally to", "target");
  }
  if (point.allow_damaged && repository) {
    return FieldError("only a restore of the whole store can allow damage", "allow_damaged");
  }
  if (store != nullptr) point.own_incarnation = store->incarnation();
  const Json warnings = CatchUpArchive(store, host);
  if (store != nullptr && point.history.empty() && point.backup.empty() &&
      IsBackupRoot(host, directory)) {
    REPOTXN_RETURN_IF_ERROR(store->backups()->CompareHistory(directory));
  }
  if (target) {
    const absl::StatusOr<std::string> root = host.paths.ResolveOnDisk(*target, "target");
    if (!root.ok()) {
      if (store == nullptr) return root.status();
      return FieldError(absl::StrCat(root.status().message(),
                                     "; to restore elsewhere, run repotxn without --server"),
                        "target");
    }
    point.bucket = host.restore_bucket;
    REPOTXN_ASSIGN_OR_RETURN(const txn::RestoreReport report,
                             RestoreWholeStore(directory, *root, point));
    Reply reply = point.dry_run ? Reply{200, RestoreSourceJson(report)}
                                : Reply{201, BackupResultJson(report)};
    reply.body["ok"] = std::ranges::all_of(report.repositories,
                                           [](const auto& each) { return each.problem.empty(); });
    reply.body["dry_run"] = point.dry_run;
    reply.body["target"] = *root;
    if (!point.bucket.url.empty()) reply.body["bucket"] = point.bucket.url;
    for (const Json& warning : warnings) reply.body["warnings"].push_back(warning);
    return reply;
  }
  REPOTXN_ASSIGN_OR_RETURN(const txn::RepositoryPath path, NewPath(to.value_or(*repository)));
  point.only_repository = *repository;
  absl::StatusOr<Reply> reply = RestoreOneRepository(store, host, call, directory, path, point);
  if (!reply.ok()) return WithRestoreRemedy(reply.status());
  if (!reply->ok()) return reply;
  for (const Json& warning : warnings) {
    Json& shown = reply->body["source"]["warnings"];
    if (std::find(shown.begin(), shown.end(), warning) == shown.end()) shown.push_back(warning);
  }
  return reply;
}

absl::StatusOr<Reply> ServeBackupReceive(txn::Store* store, const BackupHost& /*host*/,
                                         const Call& call) {
  REPOTXN_DCHECK(store != nullptr);
  REPOTXN_ASSIGN_OR_RETURN(const txn::RepositoryPath path, NewPath(QueryOr(call, "path", "")));
  if (!call.input) return absl::InvalidArgumentError("missing request body");
  const txn::ImportOptions options = {.actor = call.actor,
                                      .origin = call.origin,
                                      .progress = call.progress,
                                      .cancellation = call.cancellation};
  const auto report = txn::ImportBackedUpRepository(*store, path, call.input, options);
  if (!report.ok()) return WithRestoreRemedy(report.status());
  return RestoredRepositoryReply(*store, *report);
}

std::vector<RouteRule> BackupRoutes() {
  using enum Right;
  using enum PrefixRule;
  const RouteTraits get = {
      .query = {"directory", "repositories"}, .kind = CallKind::kLong, .is_local = true};
  const RouteTraits post = {.takes_body = true, .kind = CallKind::kLong, .is_local = true};
  const RouteTraits upload = {.query = {"path"}, .kind = CallKind::kUpload};
  return {
      {"GET", "backups", WithBackupHost<ServeBackupList>, kAdmin, kStore, get},
      {"POST", "backups", WithBackupHost<ServeBackupCreate>, kAdmin, kStore, post},
      {"POST", "backups/verify", WithBackupHost<ServeBackupVerify>, kAdmin, kStore, post},
      {"POST", "backups/prune", WithBackupHost<ServeBackupPrune>, kAdmin, kStore, post},
      {"POST", "backups/restore", WithBackupHost<ServeBackupRestore>, kAdmin, kStore, post},
      {"POST", "backups/receive", WithBackupHost<ServeBackupReceive>, kAdmin, kStore, upload},
  };
}

}  // namespace repotxn::admin
