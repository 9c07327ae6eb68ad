#include "server/admin/base/backup_json.h"

#include <string>
#include <vector>

#include "absl/time/time.h"
#include "server/admin/base/position.h"

namespace repotxn::admin {
namespace {

std::string ExactBackupTime(absl::Time time) {
  return absl::FormatTime("%Y-%m-%dT%H:%M:%E*SZ", time, absl::UTCTimeZone());
}

Json BackupsJson(const std::vector<txn::BackupInfo>& backups) {
  Json list = Json::array();
  for (const txn::BackupInfo& backup : backups) list.push_back(BackupResultJson(backup));
  return list;
}

Json ArchiveGapsJson(const std::vector<txn::ArchiveGap>& gaps) {
  Json list = Json::array();
  for (const txn::ArchiveGap& gap : gaps) {
    list.push_back({{"incarnation", gap.incarnation.ToHex()},
                    {"first_lsn", gap.first.value()},
                    {"last_lsn", gap.last.value()},
                    {"reason", gap.reason}});
  }
  return list;
}

}  // namespace

Json BackupResultJson(const txn::BackupInfo& backup) {
  Json json = {{"id", backup.id},
               {"incarnation", backup.incarnation.ToHex()},
               {"lsn", backup.lsn.value()},
               {"position", PositionText(backup.incarnation, backup.lsn)},
               {"time", ExactBackupTime(backup.time)},
               {"files", backup.files},
               {"bytes", backup.bytes},
               {"bytes_written", backup.bytes_written}};
  if (!backup.problem.empty()) json["problem"] = backup.problem;
  if (!backup.damaged_source.empty()) json["damaged_source"] = backup.damaged_source;
  for (const RepositoryId& id : backup.damaged_repositories) {
    json["damaged_repositories"].push_back(id.ToHex());
  }
  return json;
}

Json BackupResultJson(const txn::BackupListing& listing) {
  Json ranges = Json::array();
  for (const txn::RestorableRange& range : listing.ranges) {
    ranges.push_back({{"incarnation", range.incarnation.ToHex()},
                      {"first_lsn", range.first.value()},
                      {"last_lsn", range.last.value()},
                      {"first_time", ExactBackupTime(range.first_time)},
                      {"last_time", ExactBackupTime(range.last_time)}});
  }
  Json histories = Json::array();
  for (const txn::BackupHistory& history : listing.histories) {
    histories.push_back({{"name", history.name},
                         {"incarnation", history.incarnation.ToHex()},
                         {"last_lsn", history.last.value()},
                         {"last_time", ExactBackupTime(history.last_time)},
                         {"abandoned", history.is_abandoned}});
  }
  return {{"backups", BackupsJson(listing.backups)},
          {"ranges", ranges},
          {"gaps", ArchiveGapsJson(listing.gaps)},
          {"problems", listing.problems},
          {"histories", histories}};
}

Json BackupResultJson(const std::vector<txn::RepositorySpan>& spans) {
  Json list = Json::array();
  for (const txn::RepositorySpan& span : spans) {
    list.push_back({{"path", span.path},
                    {"id", span.id.ToHex()},
                    {"incarnation", span.incarnation.ToHex()},
                    {"first_lsn", span.first.value()},
                    {"last_lsn", span.last.value()},
                    {"position", PositionText(span.incarnation, span.last)},
                    {"until", ExactBackupTime(span.until)},
                    {"latest", span.is_latest}});
  }
  return list;
}

Json BackupResultJson(const txn::BackupVerifyReport& report) {
  Json json = {{"ok", report.ok()},
               {"files", report.files},
               {"bytes", report.bytes},
               {"findings", Json::array()}};
  for (const txn::BackupFinding& finding : report.findings) {
    json["findings"].push_back({{"file", finding.file},
                                {"problem", finding.problem},
                                {"backups", finding.backups},
                                {"entries", ArchiveGapsJson(finding.entries)}});
  }
  json.update(BackupResultJson(report.listing));
  return json;
}

Json BackupResultJson(const txn::PruneBackupsReport& report) {
  return {{"removed", BackupsJson(report.removed)},
          {"kept", BackupsJson(report.kept)},
          {"files_removed", report.files_removed},
          {"bytes_freed", report.bytes_freed},
          {"warnings", report.warnings}};
}

Json BackupResultJson(const txn::RestoreReport& report) {
  Json repositories = Json::array();
  for (const txn::RestoredRepository& each : report.repositories) {
    repositories.push_back({{"id", each.id.ToHex()}, {"path", each.path}, {"backup", each.backup}});
    if (!each.problem.empty()) repositories.back()["problem"] = each.problem;
  }
  return {{"backup", report.backup},
          {"lsn", report.lsn.value()},
          {"newest_lsn", report.newest_lsn.value()},
          {"repositories", repositories},
          {"time", ExactBackupTime(report.time)},
          {"entries_replayed", report.entries_replayed},
          {"files", report.files},
          {"bytes", report.bytes},
          {"source_incarnation", report.source_incarnation.ToHex()},
          {"incarnation", report.incarnation.ToHex()},
          {"warnings", report.warnings}};
}

}  // namespace repotxn::admin
