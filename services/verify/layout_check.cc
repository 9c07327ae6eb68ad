#include "services/verify/layout_check.h"

#include <set>
#include <string>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "storage/fs/tree_walk.h"
#include "storage/status_macros.h"
#include "storage/store_path.h"
#include "txn/format/layout.h"
#include "txn/rebuild_catalogue.h"

namespace repotxn::txn::verify {
namespace {

using storage::StorePath;

// What a store's root may hold (docs/internals/formats.md, store layout).
const std::set<std::string>& RootNames() {
  static const std::set<std::string>* const names = new std::set<std::string>{
      "STORE", "NODE", "CLEAN",   "LOCK",           "repositories", "log", "payload",
      "snapshots", "staging", "pending-delete", "lost-found",   "meta", "RESERVE",
      "lost+found", "RESERVE.d"};
  return *names;
}

absl::Status CheckEmpty(storage::FileSystem& fs, absl::string_view directory,
                        absl::string_view text, Findings& findings) {
  findings.Looked("left-over");
  // Absent is as good as empty: opening makes it.
  const auto entries = storage::ListOrEmpty(fs, StorePath::Literal(directory));
  REPOTXN_RETURN_IF_ERROR(entries.status());
  for (const storage::DirectoryEntry& entry : *entries) {
    const std::string subject = absl::StrCat(directory, "/", entry.name);
    if (absl::StartsWith(subject, "lost-found/adopt-")) {
      findings.AddNote("left-over", subject,
                       "set aside by an adoption; remove it when no longer needed");
      continue;
    }
    if (absl::StartsWith(subject, absl::StrCat("lost-found/", txn::kOldCataloguePrefix))) {
      findings.AddNote(
          "left-over", subject,
          "the meta/ that rebuild-catalogue replaced; remove it when no longer needed");
      continue;
    }
    if (absl::StartsWith(subject, "lost-found/repair-disputed-")) {
      findings.AddNote("left-over", subject, "the other nodes disagree about this repository; keep it, and see `cluster status`");
      continue;
    }
    if (absl::StartsWith(subject, "lost-found/repair-")) {
      findings.AddNote("left-over", subject,
                       "replaced by a repair; remove it when no longer needed");
      continue;
    }
    findings.Add("left-over", subject, text);
  }
  return absl::OkStatus();
}

}  // namespace

absl::StatusOr<bool> WasClosedCleanly(storage::FileSystem& fs) {
  return storage::Exists(fs, txn::layout::CleanMarker());
}

absl::Status CheckLayout(storage::FileSystem& fs, Findings& findings, bool is_open) {
  REPOTXN_ASSIGN_OR_RETURN(const auto root, fs.List(StorePath()));
  for (const storage::DirectoryEntry& entry : root) {
    findings.Looked("layout");
    if (RootNames().count(entry.name) == 0) {
      findings.Add("layout", entry.name, "does not belong to a store");
    }
  }
  if (!is_open) {
    REPOTXN_RETURN_IF_ERROR(
        CheckEmpty(fs, "staging", "left behind by a transaction that has ended", findings));
    REPOTXN_RETURN_IF_ERROR(
        CheckEmpty(fs, "snapshots", "left behind by a snapshot that is no longer in use", findings));
  }
  REPOTXN_RETURN_IF_ERROR(CheckEmpty(
      fs, "lost-found", "blocked a committed change and was moved aside", findings));
  return absl::OkStatus();
}

}  // namespace repotxn::txn::verify
