#include "fuzz/scenario/check/rest_check.h"

#include <climits>
#include <filesystem>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "storage/status_macros.h"
#include "txn/activity.h"
#include "txn/fork_network.h"
#include "txn/format/layout.h"

namespace repotxn::scenario {
namespace {

// One round may only finish an asynchronous deletion, and a round purges 16 repositories.
constexpr int kRestRoundsMax = 4;

// An open descriptor keeps the space of a deleted pack. Only scenarios with Git have real files.
absl::Status CheckNoDeletedPackIsOpen() {
  std::error_code error;
  for (const auto& descriptor : std::filesystem::directory_iterator("/proc/self/fd", error)) {
    if (std::filesystem::read_symlink(descriptor, error).native().ends_with(".pack (deleted)"))
      return absl::UnknownError("a deleted pack is still open");
  }
  return absl::OkStatus();
}

absl::Status FindWorkLeft(txn::Store& store, storage::FileSystem& fs,
                          const std::set<RepositoryId>& in_use) {
  REPOTXN_ASSIGN_OR_RETURN(const auto deleted, store.ListDeletedRepositories());
  for (const txn::RepositoryInfo& info : deleted) {
    if (!in_use.contains(info.id)) return absl::UnknownError(info.path + " is not purged");
  }
  const txn::StoreMetrics metrics = store.Metrics();
  if (metrics.repositories_set_aside > 0) return absl::UnknownError("a repository is set aside");
  if (const auto purged = fs.List(txn::layout::PendingDelete()); purged.ok() && !purged->empty())
    return absl::UnknownError("the files of a purged repository are still on disk");
  REPOTXN_ASSIGN_OR_RETURN(auto live, store.ListRepositories("", "", INT_MAX));
  REPOTXN_ASSIGN_OR_RETURN(const auto pools,
                           store.ListRepositories(txn::kNetworkPoolPrefix, "", INT_MAX));
  for (const txn::RepositoryInfo& pool : pools) {
    REPOTXN_ASSIGN_OR_RETURN(const auto reader, store.Begin({}));
    REPOTXN_ASSIGN_OR_RETURN(const auto members, reader->Members(pool.id));
    if (members.empty() && deleted.empty())
      return absl::UnknownError("the pool of a network has outlived its members");
    live.push_back(pool);
  }
  size_t directories = 0;
  REPOTXN_ASSIGN_OR_RETURN(const auto buckets, fs.List(txn::layout::RepositoryDirectories()));
  for (const storage::DirectoryEntry& bucket : buckets) {
    REPOTXN_ASSIGN_OR_RETURN(const auto entries,
                             fs.List(txn::layout::RepositoryDirectories() / bucket.name));
    directories += entries.size();
  }
  if (directories > live.size() + deleted.size())
    return absl::UnknownError("the directory of a purged repository is still in place");
  if (metrics.packs_condemned == 0) return absl::OkStatus();
  if (in_use.empty()) return absl::UnknownError("a pack is still condemned");
  for (const txn::RepositoryInfo& info : live) {
    if (in_use.contains(info.id)) continue;
    REPOTXN_ASSIGN_OR_RETURN(const auto summary,
                             store.Inventory(*txn::RepositoryPath::Parse(info.path)));
    REPOTXN_ASSIGN_OR_RETURN(const auto files,
                             fs.List(txn::layout::RepositoryDirectory(info.id) / "objects/pack"));
    std::set<std::string> packs;
    for (const storage::DirectoryEntry& file : files) {
      if (file.name.ends_with(".pack") || file.name.ends_with(".evicted"))
        packs.insert(file.name.substr(0, file.name.rfind('.')));
    }
    if (std::ssize(packs) + metrics.waiting_packs < summary.packs)
      return absl::UnknownError(absl::StrCat("a pack of ", info.path, " is missing"));
    if (std::ssize(packs) > summary.packs)
      return absl::UnknownError(absl::StrCat("a removed pack of ", info.path, " is still on disk"));
  }
  return absl::OkStatus();
}

}  // namespace

absl::Status CheckRecovers(txn::Store& store, Recorder& clock) {
  absl::Status left;
  for (int round = 0; round < kRestRoundsMax; ++round) {
    // The longest wait before a retry.
    clock.Advance(absl::Minutes(1));
    left = store.RunBackgroundWork();
    left.Update(store.Readiness());
    const txn::StoreMetrics metrics = store.Metrics();
    if (metrics.repositories_set_aside > 0 || metrics.background_is_failing)
      left.Update(
          absl::UnknownError(absl::StrJoin(store.activity()->RepositoriesSetAside(), "; ")));
    if (left.ok() || metrics.poisoned) break;
  }
  return left;
}

absl::Status CheckPayloadIsBounded(txn::Store& store, storage::FileSystem& fs, int64_t bytes_max) {
  REPOTXN_RETURN_IF_ERROR(store.RunBackgroundWork());
  int64_t bytes = 0;
  REPOTXN_ASSIGN_OR_RETURN(const auto transactions, fs.List(txn::layout::Payload()));
  for (const storage::DirectoryEntry& transaction : transactions) {
    const storage::StorePath directory = txn::layout::Payload() / transaction.name;
    REPOTXN_ASSIGN_OR_RETURN(const auto files, fs.List(directory));
    for (const storage::DirectoryEntry& file : files) {
      REPOTXN_ASSIGN_OR_RETURN(const storage::FileInfo info, fs.Stat(directory / file.name));
      bytes += info.size;
    }
  }
  if (bytes < bytes_max) return absl::OkStatus();
  return absl::UnknownError(absl::StrCat("no checkpoint follows ", bytes, " bytes of payload"));
}

absl::Status CheckComesToRest(txn::Store& store, storage::FileSystem& fs, Recorder& clock,
                              const std::set<RepositoryId>& in_use) {
  absl::Status left;
  for (int round = 0; round < kRestRoundsMax; ++round) {
    clock.Advance(kUndeleteRetention);
    REPOTXN_RETURN_IF_ERROR(store.RunBackgroundWork());
    left = FindWorkLeft(store, fs, in_use);
    if (in_use.empty() && fs.AbsolutePath(storage::StorePath()).ok())
      left.Update(CheckNoDeletedPackIsOpen());
    if (left.ok()) break;
  }
  REPOTXN_RETURN_IF_ERROR(left);
  REPOTXN_RETURN_IF_ERROR(store.Checkpoint());
  if (const int64_t bytes = store.Metrics().waiting_bytes; bytes != 0)
    return absl::UnknownError(absl::StrCat(bytes, " bytes of packs still wait or are claimed"));
  // The store's own work must leave nothing for reconciliation, which would take half an hour.
  REPOTXN_ASSIGN_OR_RETURN(const txn::ReconcileReport report, store.Reconcile({.dry_run = true}));
  if (!report.found.empty()) {
    const txn::Discrepancy& first = report.found.front();
    return absl::UnknownError(absl::StrCat(txn::DiscrepancyName(first.kind), " ", first.path));
  }
  for (const txn::HealthReason& reason : txn::CheckHealth(store)) {
    if (!reason.is_warning) return absl::UnknownError(reason.message);
  }
  return absl::OkStatus();
}

}  // namespace repotxn::scenario
