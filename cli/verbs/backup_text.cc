#include "cli/verbs/backup_text.h"

#include <cstdint>
#include <set>
#include <string>

#include "absl/strings/str_cat.h"
#include "cli/base/progress_line.h"
#include "cli/verbs/show_reply.h"

namespace repotxn::cli {
namespace {

using admin::Json;

std::string BackupField(const Json& item, const char* name) {
  return PrintableValue(item.at(name));
}

std::string BackupSize(const Json& item, const char* name) {
  return ProgressAmount(item.at(name).get<int64_t>(), storage::Progress::Unit::kBytes);
}

std::string BackupLine(const Json& backup) {
  return absl::StrCat(BackupField(backup, "id"), "  LSN ", BackupField(backup, "lsn"), "  ",
                      BackupField(backup, "time"), "  ", BackupSize(backup, "bytes"), " (",
                      BackupSize(backup, "bytes_written"), " new)");
}

std::string BackupLsnRange(const Json& range) {
  return absl::StrCat("LSN ", BackupField(range, "first_lsn"), " to ",
                      BackupField(range, "last_lsn"));
}

void WriteBackupWarnings(const Json& body, std::ostream& out) {
  for (const Json& warning : body.at("warnings")) {
    out << "warning: " << PrintableValue(warning) << "\n";
  }
}

}  // namespace

void WriteBackupCreated(const Json& body, std::ostream& out) {
  out << "created backup " << BackupLine(body) << "\n"
      << "directory: " << BackupField(body, "directory") << "\n";
  WriteBackupWarnings(body, out);
}

void WriteBackupListing(const Json& body, std::ostream& out) {
  std::set<std::string> incarnations;
  for (const char* const list : {"backups", "ranges", "gaps"}) {
    for (const Json& item : body.at(list)) incarnations.insert(BackupField(item, "incarnation"));
  }
  const auto line_end = [&](const Json& item) {
    return incarnations.size() > 1 ? "  incarnation " + BackupField(item, "incarnation") + "\n"
                                   : "\n";
  };
  if (body.at("backups").empty()) out << "no backups\n";
  for (const Json& backup : body.at("backups")) {
    out << "backup " << BackupLine(backup) << line_end(backup);
    if (backup.contains("problem")) out << "  damaged: " << BackupField(backup, "problem") << "\n";
  }
  for (const Json& range : body.at("ranges")) {
    out << "restorable: " << BackupLsnRange(range) << ", " << BackupField(range, "first_time")
        << " to " << BackupField(range, "last_time") << line_end(range);
  }
  for (const Json& gap : body.at("gaps")) {
    out << "gap: " << BackupLsnRange(gap) << ": " << BackupField(gap, "reason") << line_end(gap);
  }
  for (const Json& problem : body.at("problems")) {
    out << "unreadable: " << PrintableValue(problem) << "\n";
  }
}

void WriteBackupFindings(const Json& body, std::ostream& out) {
  WriteBackupListing(body, out);
  for (const Json& finding : body.at("findings")) {
    out << "damaged: " << BackupField(finding, "file") << ": " << BackupField(finding, "problem")
        << "\n";
    for (const Json& id : finding.at("backups")) {
      out << "  needed by backup " << PrintableValue(id) << "\n";
    }
    for (const Json& entries : finding.at("entries")) {
      out << "  needed for " << BackupLsnRange(entries) << "\n";
    }
  }
  const size_t problems = body.at("findings").size();
  out << "files checked: " << BackupField(body, "files") << " (" << BackupSize(body, "bytes")
      << "); problems: " << problems << "\n";
}

void WriteBackupsPruned(const Json& body, std::ostream& out) {
  const bool is_dry_run = body.at("dry_run").get<bool>();
  for (const Json& backup : body.at("removed")) {
    out << (is_dry_run ? "would remove " : "removed ") << BackupLine(backup) << "\n";
  }
  out << "backups kept: " << body.at("kept").size() << "; "
      << (is_dry_run ? "would free " : "freed ") << BackupSize(body, "bytes_freed") << "\n";
}

void WriteBackupRestored(const Json& body, std::ostream& out) {
  const bool is_store = body.contains("target");
  const Json& source = is_store ? body : body.at("source");
  out << "restored " << BackupField(body, is_store ? "target" : "path") << " as of LSN "
      << BackupField(source, "lsn") << ", " << BackupField(source, "time") << "\n"
      << "from backup " << BackupField(source, "backup")
      << "; archived entries replayed: " << BackupField(source, "entries_replayed") << "\n";
  if (is_store) {
    out << "new incarnation: " << BackupField(body, "incarnation") << "\n";
  } else {
    for (const Json& note : body.at("notes")) out << "note: " << PrintableValue(note) << "\n";
  }
  WriteBackupWarnings(source, out);
}

}  // namespace repotxn::cli
