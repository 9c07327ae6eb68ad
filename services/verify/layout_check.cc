#include "services/verify/layout_check.h"

#include <algorithm>
#include <string>
#include <utility>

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
constexpr absl::string_view kRootNames[] = {
    "STORE",      "NODE",    "CLEAN",     "LOCK",       "repositories",
    "log",        "payload", "snapshots", "staging",    "pending-delete",
    "lost-found", "meta",    "RESERVE",   "lost+found", "RESERVE.d"};

// What the store keeps in lost-found/ on purpose, by prefix. The first that matches counts.
constexpr std::pair<absl::string_view, absl::string_view> kKeptOnPurpose[] = {
    {"adopt-", "set aside by an adoption; remove it when no longer needed"},
    {txn::kOldCataloguePrefix,
     "the meta/ that rebuild-catalogue replaced; remove it when no longer needed"},
    {"repair-disputed-",
     "the other nodes disagree about this repository; keep it, and see `cluster status`"},
    {"repair-", "replaced by a repair; remove it when no longer needed"},
};

absl::Status CheckEmpty(storage::FileSystem& fs, absl::string_view directory,
                        absl::string_view text, Findings& findings) {
  findings.Looked("left-over");
  // Absent is as good as empty: opening makes it.
  const auto entries = storage::ListOrEmpty(fs, StorePath::Literal(directory));
  REPOTXN_RETURN_IF_ERROR(entries.status());
  for (const storage::DirectoryEntry& entry : *entries) {
    const std::string subject = absl::StrCat(directory, "/", entry.name);
    const auto kept = std::ranges::find_if(
        kKeptOnPurpose, [&](const auto& each) { return absl::StartsWith(entry.name, each.first); });
    if (directory == "lost-found" && kept != std::end(kKeptOnPurpose)) {
      findings.AddNote("left-over", subject, kept->second);
    } else {
      findings.Add("left-over", subject, text);
    }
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
    if (!std::ranges::contains(kRootNames, entry.name)) {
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
