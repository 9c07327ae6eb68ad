#include "cli/rebuild_catalogue.h"

#include "cli/answer.h"
#include "storage/host_checks.h"
#include "txn/rebuild_catalogue.h"

namespace repotxn::cli {

Outcome RunRebuildCatalogue(const CommandLine& command, const std::string& root,
                            std::ostream& out) {
  const auto fs = OpenRoot(root);
  if (!fs.ok()) return Outcome::CannotOpen(fs.status());
  if (absl::Status user = storage::CheckNotRootBeside(root + "/STORE"); !user.ok()) {
    return Outcome::CannotOpen(user);
  }
  const auto report = txn::RebuildCatalogue({.file_system = fs->get()}, OpenOptions());
  if (absl::IsFailedPrecondition(report.status())) return Outcome::Refused(report.status());
  if (!report.ok()) return Outcome::CannotOpen(report.status());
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
