#include "cluster/etcd/etcd_compactor.h"

#include <algorithm>
#include <optional>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "cluster/etcd/etcd_client.h"
#include "storage/kv/metadata_store.h"
#include "storage/log.h"
#include "storage/status_macros.h"

namespace repotxn::cluster {
namespace {

constexpr absl::Duration kKeyListTimeout = absl::Seconds(5);
constexpr absl::Duration kReclaimTimeout = absl::Minutes(1);
constexpr absl::Duration kReclaimDelayMin = absl::Seconds(1);
constexpr absl::Duration kReclaimDelayMax = absl::Minutes(2);
constexpr absl::Duration kHistoryMin = absl::Seconds(1);
constexpr absl::Duration kCompactionRetryDelay = absl::Seconds(5);
// Without pressure from bytes, compaction runs this often and keeps this many revisions.
constexpr absl::Duration kRoutineCompactionPeriod = absl::Seconds(25);
constexpr int64_t kRoutineRevisionsKept = 10'000;
// What a revision leaves behind apart from log entries, mostly the old value of `head`.
constexpr int64_t kBytesPerRevision = 256;
constexpr size_t kStoreIdDigits = 32;
constexpr const char* kUsualStoreRoot = "/repotxn/";

// The start of `key` up to the last "<store id>/" in it, or empty if there is none.
absl::string_view StoreDirectoryOf(absl::string_view key) {
  absl::string_view directory;
  size_t digits = 0;
  for (size_t i = 0; i < key.size(); ++i) {
    if (key[i] == '/' && digits >= kStoreIdDigits) directory = key.substr(0, i + 1);
    digits = absl::ascii_isxdigit(static_cast<unsigned char>(key[i])) ? digits + 1 : 0;
  }
  return directory;
}

}  // namespace

absl::StatusOr<std::string> EtcdCompactor::FindStoreOf(const std::string& key) {
  std::string directory(StoreDirectoryOf(key));
  // Under another prefix, a store is recognized by its record or, before it has one, by its nodes.
  if (directory.empty() || absl::StartsWith(directory, kUsualStoreRoot) ||
      absl::StartsWith(key, directory + "node/")) {
    return directory;
  }
  REPOTXN_ASSIGN_OR_RETURN(const auto record, FindRecord(directory));
  return record ? directory : "";
}

absl::StatusOr<std::optional<std::string>> EtcdCompactor::FindRecord(const std::string& directory) {
  const std::string record = directory + "record";
  return etcd_->client()->FirstKeyIn(record, record + '\0', kKeyListTimeout);
}

absl::StatusOr<std::optional<std::string>> EtcdCompactor::NextKeyFrom(const std::string& from) {
  // The ranges leave out the stores that are known, because etcd would visit all their entries.
  auto known = directories_.upper_bound(from);
  for (; known != directories_.end(); known = directories_.erase(known)) {
    REPOTXN_ASSIGN_OR_RETURN(auto key, etcd_->client()->FirstKeyIn(from, *known, kKeyListTimeout));
    if (key) return key;
    REPOTXN_ASSIGN_OR_RETURN(key, FindRecord(*known));
    if (key) return key;
  }
  return etcd_->client()->FirstKeyFrom(from, kKeyListTimeout);
}

absl::StatusOr<bool> EtcdCompactor::FindOtherKeys() {
  int64_t stores = 0;
  bool has_other_keys = false;
  std::string from(1, '\0');
  while (true) {
    if (stop_.stop_requested()) return absl::CancelledError("the node is stopping");
    REPOTXN_ASSIGN_OR_RETURN(const std::optional<std::string> key, NextKeyFrom(from));
    if (!key) break;
    REPOTXN_ASSIGN_OR_RETURN(const std::string directory, FindStoreOf(*key));
    if (!directory.empty()) {
      ++stores;
      directories_.insert(directory);
      from = storage::PrefixEnd(directory);
      continue;
    }
    // Other keys may be too many to walk through, so only the usual place is still searched.
    has_other_keys = true;
    if (*key >= kUsualStoreRoot) break;
    from = kUsualStoreRoot;
  }
  stores_ = std::max<int64_t>(stores, 1);
  return has_other_keys;
}

void EtcdCompactor::Survey(absl::Duration age_max) {
  const absl::Duration start = clock_->Monotonic();
  if (start - surveyed_at_ < age_max) return;
  const bool is_first = surveyed_at_ == -absl::InfiniteDuration();
  const bool was_allowed = has_other_keys_.ok() && !*has_other_keys_;
  has_other_keys_ = FindOtherKeys();
  surveyed_at_ = clock_->Monotonic();
  survey_took_ = surveyed_at_ - start;
  if (setting_ == EtcdCompaction::kAuto && (is_first || was_allowed) && !stop_.stop_requested() &&
      has_other_keys_.value_or(true)) {
    storage::LogInfo(absl::StrCat("this node does not compact etcd because ", obstacle()));
  }
}

std::string EtcdCompactor::obstacle() const {
  if (setting_ == EtcdCompaction::kOff) return "etcd.compact is off";
  if (setting_ == EtcdCompaction::kAuto) {
    if (!has_other_keys_.ok()) {
      return absl::StrCat("it cannot list all keys (", has_other_keys_.status().message(), ")");
    }
    if (*has_other_keys_) return "other programs have keys there";
  }
  return failure_.ok() ? "" : absl::StrCat("compaction failed (", failure_.message(), ")");
}

bool EtcdCompactor::MayCompactNow() {
  if (stop_.stop_requested()) return false;
  if (setting_ != EtcdCompaction::kAuto) return setting_ == EtcdCompaction::kOn;
  // A survey costs a request for each store, so it takes at most a small share of the time.
  Survey(has_other_keys_.value_or(true) ? kCompactionRetryDelay : 10 * survey_took_);
  return !has_other_keys_.value_or(true);
}

void EtcdCompactor::CompactIfDue(const EtcdUsage& usage, int64_t revision, int64_t bytes_trimmed) {
  const absl::Duration now = clock_->Monotonic();
  // The revision falls when etcd is restored from a backup.
  if (!samples_.empty() && revision < samples_.back().revision) samples_.clear();
  if (samples_.empty()) compacted_ = {now, 0, bytes_trimmed};
  samples_.push_back({now, revision, bytes_trimmed + revision * kBytesPerRevision});
  while (samples_.size() > 1 && now - samples_[1].time >= kHistoryMin) samples_.pop_front();
  if (!failure_.ok() && now - compacted_.time < kCompactionRetryDelay) return;

  const bool is_short = usage.used_bytes > usage.quota_bytes / 4;
  const bool is_waited = now - compacted_.time >= kRoutineCompactionPeriod;
  Sample target = is_short ? samples_.back() : samples_.front();
  const int64_t budget = usage.retention_bytes / (is_short ? 8 : 2);
  // Other stores' deletions are not counted here, so a shortage is a reason by itself.
  const bool is_due = (is_short && is_waited) || (target.garbage - compacted_.garbage > budget &&
                                                  (is_short || now - target.time >= kHistoryMin));
  if (!is_due) {
    if (!is_waited) return;
    target = {now, revision - kRoutineRevisionsKept, compacted_.garbage};
  }
  if (target.revision <= compacted_.revision || !MayCompactNow()) return;

  const absl::Status status = etcd_->CompactBehind(revision - target.revision);
  if (!status.ok() && failure_.ok()) {
    storage::LogWarning(absl::StrCat("cannot compact etcd: ", status.message()));
  }
  failure_ = status;
  if (status.ok()) compacted_ = target;
  compacted_.time = clock_->Monotonic();
}

void EtcdCompactor::ClearAlarm(int64_t quota_bytes) {
  const absl::Duration since = clock_->Monotonic() - reclaimed_at_;
  if (since < reclaim_delay_ || !MayCompactNow()) return;
  const bool is_first = since > 2 * reclaim_delay_ + kRoutineCompactionPeriod;
  const absl::Status status = Reclaim(quota_bytes);
  reclaimed_at_ = clock_->Monotonic();
  reclaim_delay_ =
      is_first || status.ok() ? kReclaimDelayMin : std::min(2 * reclaim_delay_, kReclaimDelayMax);
  if (status.ok()) {
    storage::LogWarning("etcd was full: compacted and defragmented it, and disarmed the alarm");
  } else if (is_first && !stop_.stop_requested()) {
    storage::LogWarning(absl::StrCat("cannot make room in etcd: ", status.message()));
  }
}

absl::Status EtcdCompactor::Reclaim(int64_t quota_bytes) {
  EtcdClient* const client = etcd_->client();
  // Defragmentation blocks a member, so it must not follow another node's success.
  REPOTXN_ASSIGN_OR_RETURN(const SpaceUse before, etcd_->Space());
  if (!before.is_full) return absl::AbortedError("the alarm is already disarmed");
  REPOTXN_RETURN_IF_ERROR(client->CompactAndDefragment(before.revision, kReclaimTimeout, stop_));
  const std::vector<etcdserverpb::StatusResponse> members = client->AskMembers();
  if (members.empty()) return absl::UnavailableError("no etcd member is reachable");
  for (const etcdserverpb::StatusResponse& member : members) {
    if (member.dbsize() <= quota_bytes / 4 * 3) continue;
    return absl::ResourceExhaustedError(
        absl::StrCat("a member still has ", member.dbsize(), " bytes after defragmentation"));
  }
  for (const etcdserverpb::StatusResponse& member : members) {
    REPOTXN_RETURN_IF_ERROR(client->DisarmNoSpace(member.header().member_id(), kKeyListTimeout));
  }
  REPOTXN_ASSIGN_OR_RETURN(const SpaceUse after, etcd_->Space());
  if (after.is_full) return absl::UnavailableError("an unreachable member has raised the alarm");
  return absl::OkStatus();
}

}  // namespace repotxn::cluster
