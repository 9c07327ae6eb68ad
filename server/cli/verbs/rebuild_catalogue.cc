// The command `rebuild-catalogue` (txn/rebuild_catalogue.h).

#include "txn/rebuild_catalogue.h"

#include "absl/strings/str_cat.h"
#include "server/admin/base/retention_record.h"
#include "server/cli/base/answer.h"
#include "server/cli/verbs/store_verbs.h"
#include "storage/log.h"
#include "storage/os/host_checks.h"

namespace repotxn::cli {

Outcome RunRebuildCatalogue(const CommandLine& command, const std::string& root,
                            std::ostream& out) {
  const auto fs = OpenRoot(root);
  if (!fs.ok()) return Outcome::CannotOpen(fs.status());
  if (absl::Status user = storage::CheckNotRootBeside(root + "/STORE"); !user.ok()) {
    return Outcome::CannotOpen(user);
  }
  // The server's retention times are noted in the meta/ that is about to be replaced.
  const admin::RecordedRetention recorded = admin::ReadRecordedRetention(root);
  txn::StoreOptions options = OpenOptions();
  options.outcome_retention = recorded.outcome_retention;
  const auto report = txn::RebuildCatalogue({.file_system = fs->get()}, options);
  if (absl::IsFailedPrecondition(report.status())) return Outcome::Refused(report.status());
  if (!report.ok()) return Outcome::CannotOpen(report.status());
  options.unreachable_grace = recorded.unreachable_grace;
  options.ref_history_objects_kept = recorded.ref_history_objects_kept;
  if (const absl::Status noted = admin::RecordRetention(root, options); !noted.ok()) {
    storage::LogWarning(
        absl::StrCat("cannot record the server's retention times again: ", noted.message()));
  }
  if (command.json) {
    WriteJson(out, Json{{"committed_lsn", report->committed_lsn.value()},
                        {"repositories", report->repositories},
                        {"deleted_repositories", report->deleted_repositories},
                        {"notes", report->notes}});
    return {};
  }
  out << "rebuilt the catalogue at LSN " << report->committed_lsn.value() << ": "
      << report->repositories << " repositories, " << report->deleted_repositories << " deleted\n";
  for (const std::string& note : report->notes) out << Printable(note) << "\n";
  return {};
}

}  // namespace repotxn::cli
