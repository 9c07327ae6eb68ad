#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "cluster/survey.h"

namespace repotxn::cluster {
namespace {

std::string MebibytesText(int64_t bytes) {
  return absl::StrFormat("%.1f MiB", static_cast<double>(bytes) / (1 << 20));
}

}  // namespace

std::vector<std::string> RisksOfEtcdUsage(const EtcdUsage& usage) {
  std::vector<std::string> risks;
  const bool compacts = usage.not_compacted_because.empty();
  const std::string sizes = absl::StrCat(
      "its file has ", MebibytesText(usage.file_bytes), " (", MebibytesText(usage.used_bytes),
      " in use) of a quota of ", MebibytesText(usage.quota_bytes),
      usage.is_quota_assumed ? " (assumed; set etcd.quota)" : "");
  if (usage.is_full) {
    risks.push_back(absl::StrCat(
        "etcd is full (alarm NOSPACE) and refuses writes: ", sizes, "; ",
        compacts ? "if the nodes do not clear this, " : "",
        "run `etcdctl compact`, `etcdctl defrag --cluster` and `etcdctl alarm disarm`, or raise "
        "--quota-backend-bytes"));
  } else if (usage.was_full) {
    // The nodes clear the alarm themselves, so the refused writes could otherwise go unnoticed.
    risks.push_back(absl::StrCat("etcd was full and refused writes in the last ten minutes: ",
                                 sizes, "; raise --quota-backend-bytes if this recurs"));
  } else if (!compacts && usage.used_bytes > usage.quota_bytes / 2) {
    risks.push_back(absl::StrCat(
        "etcd is filling up: ", sizes, ", and this store does not compact its history because ",
        usage.not_compacted_because,
        "; run `etcdctl compact` or etcd with --auto-compaction-retention, or set etcd.compact"));
  } else if (usage.file_bytes > usage.quota_bytes / 4 * 3) {
    risks.push_back(absl::StrCat("etcd is nearly full: ", sizes, "; ",
                                 usage.used_bytes < usage.file_bytes / 2
                                     ? "run `etcdctl defrag --cluster`"
                                     : "lower etcd.retention or raise --quota-backend-bytes"));
  }
  for (const std::string& alarm : usage.alarms) {
    if (alarm == "NOSPACE") continue;
    risks.push_back(absl::StrCat("etcd has raised the alarm ", alarm,
                                 "; see `etcdctl alarm list` and etcd's log"));
  }
  if (usage.retained_bytes / 2 > usage.retention_bytes) {
    risks.push_back(absl::StrCat("the log in etcd has ", MebibytesText(usage.retained_bytes),
                                 ", above its limit of ", MebibytesText(usage.retention_bytes),
                                 "; check that a majority of the nodes can take checkpoints"));
  }
  return risks;
}

}  // namespace repotxn::cluster
