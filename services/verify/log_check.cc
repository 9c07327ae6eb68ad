#include "services/verify/log_check.h"

#include <map>
#include <string>

#include "absl/strings/str_cat.h"
#include "services/verify/closed_store.h"
#include "storage/status_macros.h"
#include "storage/store_path.h"
#include "txn/format/layout.h"
#include "txn/state/open_checks.h"
#include "wal/format/segment.h"
#include "wal/log/recovery.h"

namespace repotxn::txn::verify {
namespace {

using storage::StorePath;

constexpr absl::string_view kLog = "log";

// Most findings told of one log; after damage everything behind it is suspect anyway.
constexpr size_t kFindingsMax = 20;

bool IsDamage(const absl::Status& status) {
  return absl::IsDataLoss(status) || absl::IsUnimplemented(status);
}

absl::Status CheckEntries(storage::FileSystem& fs, const wal::RecoveryPlan::Source& source,
                          uint64_t salt, Findings& findings) {
  const StorePath path = txn::layout::Log() / wal::SegmentFileName(source.number);
  REPOTXN_ASSIGN_OR_RETURN(const auto file, fs.OpenForRead(path));
  for (const wal::ScannedEntry& entry : source.entries) {
    findings.Looked(kLog);
    const absl::Status status = ReadLogRecord(fs, *file, salt, entry).status();
    if (status.ok()) continue;
    if (!IsDamage(status)) return status;
    if (findings.list().size() < kFindingsMax) {
      findings.Add(kLog, path.text(),
                   absl::StrCat("entry ", entry.lsn.value(), ": ", status.message()));
    }
  }
  return absl::OkStatus();
}

}  // namespace

absl::StatusOr<LogSummary> CheckLog(storage::FileSystem& fs, Findings& findings,
                                    const storage::WaitLimit& limit) {
  LogSummary summary;
  findings.Looked(kLog, 0);
  const auto scanned = wal::ScanLog(&fs, txn::layout::Log());
  if (IsDamage(scanned.status())) {
    findings.Add(kLog, "log", scanned.status().message());
    return summary;
  }
  REPOTXN_RETURN_IF_ERROR(scanned.status());
  std::map<uint64_t, uint64_t> salts;
  for (const wal::ScannedFile& file : *scanned) {
    ++(file.header.has_value() ? summary.segments : summary.spare_segments);
    if (file.header.has_value()) salts[file.number] = file.header->salt;
  }
  const wal::LogPosition first = FirstPosition(*scanned);
  const auto plan = wal::PlanRecovery(first, *scanned);
  if (IsDamage(plan.status())) {
    findings.Add(kLog, "log", plan.status().message());
    return summary;
  }
  REPOTXN_RETURN_IF_ERROR(plan.status());
  summary.torn_bytes = plan->torn_bytes;
  summary.end = plan->end;
  for (const wal::RecoveryPlan::Source& source : plan->tail) {
    REPOTXN_RETURN_IF_ERROR(limit.Check());
    summary.entries += static_cast<int64_t>(source.entries.size());
    REPOTXN_RETURN_IF_ERROR(CheckEntries(fs, source, salts[source.number], findings));
  }
  if (summary.entries > 0) {
    summary.first_lsn = first.lsn.Next().value();
    summary.last_lsn = plan->end.lsn.value();
  }
  return summary;
}

absl::Status CheckLogEnd(storage::FileSystem& fs, const LogSummary& log, Findings& findings) {
  REPOTXN_ASSIGN_OR_RETURN(const std::string clean,
                           storage::ReadFile(fs, txn::layout::CleanMarker(), 4096));
  if (clean != CleanMarkerContent(log.end)) {
    findings.Add(kLog, "log",
                 absl::StrCat("ends at LSN ", log.end.lsn.value(),
                              ", which does not match the position recorded at the clean close"));
  }
  if (log.torn_bytes > 0)
    findings.Add(kLog, "log", "has a torn tail although it was closed cleanly");
  return absl::OkStatus();
}

}  // namespace repotxn::txn::verify
