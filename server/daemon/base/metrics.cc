#include "server/daemon/base/metrics.h"

#include <algorithm>
#include <map>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/types/span.h"
#include "server/daemon/http/http_server.h"

namespace repotxn::daemon {
namespace {

void AppendHead(absl::string_view name, absl::string_view type, absl::string_view help,
                std::string* out) {
  absl::StrAppend(out, "# HELP ", name, " ", help, "\n# TYPE ", name, " ", type, "\n");
}

// The lines of one histogram under a head that stands already. `labels`: "" or `name="value",`. `bounds` in seconds; `buckets`
// has one more, and is not cumulative.
template <typename Bounds, typename Buckets>
void AppendHistogram(absl::string_view name, absl::string_view labels, const Bounds& bounds, const Buckets& buckets,
                     double total_seconds, std::string* out) {
  int64_t count = 0;
  for (size_t b = 0; b <= bounds.size(); ++b) {
    count += buckets[b];
    absl::StrAppend(out, name, "_bucket{", labels, "le=\"");
    if (b < bounds.size()) {
      absl::StrAppend(out, bounds[b]);
    } else {
      absl::StrAppend(out, "+Inf");
    }
    absl::StrAppend(out, "\"} ", count, "\n");
  }
  labels.remove_suffix(labels.empty() ? 0 : 1);
  const std::string braces = labels.empty() ? "" : absl::StrCat("{", labels, "}");
  absl::StrAppend(out, name, "_sum", braces, " ", absl::StrFormat("%.9f", total_seconds), "\n", name,
                  "_count", braces, " ", count, "\n");
}

struct Sample {
  const char* name;
  const char* type;
  const char* help;
  double value;
};

void AppendSamples(absl::Span<const Sample> samples, std::string* out) {
  for (const Sample& sample : samples) {
    const std::string name = absl::StrCat("repotxn_", sample.name);
    AppendHead(name, sample.type, sample.help, out);
    absl::StrAppend(out, name, " ", absl::StrFormat("%.15g", sample.value), "\n");
  }
}

}  // namespace

const char* RequestKindName(RequestKind kind) {
  switch (kind) {
    case RequestKind::kAdvertise: return "advertise";
    case RequestKind::kPush: return "push";
    case RequestKind::kFetch: return "fetch";
    case RequestKind::kRest: return "rest";
    case RequestKind::kProbe: return "probe";
    case RequestKind::kOther: return "other";
  }
  return "other";
}

void RequestMetrics::End(RequestKind kind, int status, absl::Duration latency) {
  in_flight_.fetch_sub(1, std::memory_order_relaxed);
  PerKind& counters = kinds_[static_cast<size_t>(kind)];
  const size_t status_class = static_cast<size_t>(std::clamp(status / 100, 0, 5));
  counters.by_class[status_class].fetch_add(1, std::memory_order_relaxed);
  const double seconds = absl::ToDoubleSeconds(latency);
  size_t bucket = 0;
  while (bucket < kBounds.size() && seconds > kBounds[bucket]) ++bucket;
  counters.buckets[bucket].fetch_add(1, std::memory_order_relaxed);
  counters.total_microseconds.fetch_add(absl::ToInt64Microseconds(latency),
                                        std::memory_order_relaxed);
}

void RequestMetrics::AppendText(std::string* out) const {
  AppendHead("repotxn_requests_in_flight", "gauge", "HTTP requests being served.", out);
  absl::StrAppend(out, "repotxn_requests_in_flight ", in_flight(), "\n");
  AppendSamples({{"pushes_refused_total", "counter", "Pushes that were refused in whole or in part.",
                  static_cast<double>(refused_pushes_.load(std::memory_order_relaxed))}},
                out);
  AppendHead("repotxn_requests_total", "counter", "HTTP requests by kind and status class.", out);
  for (size_t k = 0; k < kRequestKinds; ++k) {
    for (size_t c = 1; c < kinds_[k].by_class.size(); ++c) {
      const int64_t count = kinds_[k].by_class[c].load(std::memory_order_relaxed);
      if (count == 0) continue;
      absl::StrAppend(out, "repotxn_requests_total{kind=\"",
                      RequestKindName(static_cast<RequestKind>(k)), "\",class=\"", c, "xx\"} ",
                      count, "\n");
    }
  }
  AppendHead("repotxn_request_seconds", "histogram", "HTTP request duration.", out);
  for (size_t k = 0; k < kRequestKinds; ++k) {
    const int64_t micros = kinds_[k].total_microseconds.load(std::memory_order_relaxed);
    AppendHistogram("repotxn_request_seconds",
                    absl::StrCat("kind=\"", RequestKindName(static_cast<RequestKind>(k)), "\","), kBounds,
                    kinds_[k].buckets, static_cast<double>(micros) * 1e-6, out);
  }
}

void AppendHttpMetrics(const HttpServerStats& stats, int64_t dropped_log_lines, std::string* out) {
  const auto number = [](int64_t value) { return static_cast<double>(value); };
  AppendSamples(
      {{"connections_open", "gauge", "Open HTTP connections.", number(stats.open_connections)},
       {"connections_dropped_total", "counter", "Idle connections closed to make room.",
        number(stats.dropped_connections)},
       {"requests_waiting", "gauge", "Requests in the queue.", number(stats.waiting_requests)},
       {"queue_refusals_total", "counter", "Requests refused by a full queue or its timeout.",
        number(stats.queue_refusals)},
       {"spooled_bytes", "gauge", "Bodies of slow clients in temporary files.", number(stats.spooled_bytes)},
       {"access_log_dropped_total", "counter", "Access log lines that could not be written.",
        number(dropped_log_lines)}},
      out);
}

void AppendFetchMetrics(const protocol::FetchMetrics& metrics, std::string* out) {
  const auto number = [](int64_t value) { return static_cast<double>(value); };
  AppendSamples(
      {{"fetches_in_process_total", "counter", "Fetch requests answered without a subprocess or the cache.",
        number(metrics.answered_in_process)},
       {"pack_cache_hits_total", "counter", "Fetch requests that got a cached or shared response.",
        number(metrics.cache_hits)},
       {"pack_cache_misses_total", "counter", "Cacheable fetch requests for which Git ran.",
        number(metrics.cache_misses)},
       {"pack_cache_hit_bytes_total", "counter", "Bytes served by hits.", number(metrics.cache_hit_bytes)},
       {"pack_cache_bytes", "gauge", "Disk space of the pack cache.", number(metrics.cache_bytes)}},
      out);
}

void AppendConsumerMetrics(const std::vector<txn::ConsumerInfo>& consumers, std::string* out) {
  if (consumers.empty()) return;
  const auto append = [&](absl::string_view name, absl::string_view help, auto value_of) {
    AppendHead(name, "gauge", help, out);
    for (const txn::ConsumerInfo& consumer : consumers) {
      // Names have no character that would need escaping.
      absl::StrAppend(out, name, "{consumer=\"", consumer.name, "\"} ", value_of(consumer), "\n");
    }
  };
  append("repotxn_consumer_lag_entries", "Entries that a consumer has not acknowledged.",
         [](const auto& consumer) { return consumer.lag_entries; });
  append("repotxn_consumer_lag_bytes", "Bytes of log that a consumer has not acknowledged.",
         [](const auto& consumer) { return consumer.lag_bytes; });
  append("repotxn_consumer_dropped", "1 if the consumer was dropped because it has missed entries.",
         [](const auto& consumer) { return consumer.is_dropped ? 1 : 0; });
}

namespace {

void AppendHousekeepingMetrics(const txn::StoreMetrics& metrics, std::string* out) {
  AppendHead("repotxn_housekeeping_tasks_total", "counter", "Housekeeping tasks by name and outcome.", out);
  for (const txn::HousekeepingTask task : txn::kAllHousekeeping) {
    for (size_t o = 0; o < txn::kTaskOutcomes; ++o) {
      const int64_t count = metrics.housekeeping_results[static_cast<size_t>(task)][o];
      absl::StrAppend(out, "repotxn_housekeeping_tasks_total{task=\"", txn::HousekeepingTaskName(task), "\",outcome=\"",
                      txn::TaskOutcomeName(static_cast<txn::TaskOutcome>(o)), "\"} ", count, "\n");
    }
  }
  const Sample samples[] = {
      {"repotxn_housekeeping_repositories_waiting", "gauge", "Repositories that need housekeeping.",
       static_cast<double>(metrics.repositories_needing_housekeeping)},
      {"repotxn_housekeeping_oldest_need_seconds", "gauge",
       "Longest time that a repository has been waiting for housekeeping.",
       absl::ToDoubleSeconds(metrics.housekeeping_oldest_need)},
      {"repotxn_housekeeping_paused", "gauge", "1 while background housekeeping is paused.",
       metrics.housekeeping_is_paused ? 1.0 : 0.0},
      {"repotxn_condemned_bytes", "gauge",
       "Bytes of removed packs that older readers still keep on disk.",
       static_cast<double>(metrics.condemned_bytes)},
  };
  for (const Sample& sample : samples) {
    AppendHead(sample.name, sample.type, sample.help, out);
    absl::StrAppend(out, sample.name, " ", static_cast<int64_t>(sample.value), "\n");
  }
}

// `labels` as above.
void AppendTimes(absl::string_view name, absl::string_view labels, const storage::TimeCounts& times, std::string* out) {
  std::array<double, storage::TimeCounts::kBounds> bounds;
  for (size_t b = 0; b < bounds.size(); ++b) bounds[b] = absl::ToDoubleSeconds(storage::TimeCounts::BoundOf(b));
  AppendHistogram(name, labels, bounds, times.buckets, absl::ToDoubleSeconds(times.total), out);
}

void AppendTimesOfCommits(const txn::StoreMetrics& metrics, std::string* out) {
  AppendHead("repotxn_critical_section_seconds", "histogram",
             "How long a commit held the mutexes of its partitions.", out);
  AppendTimes("repotxn_critical_section_seconds", "", metrics.critical_section, out);
  AppendHead("repotxn_commit_stage_seconds", "histogram",
             "Duration of commit stages: payload replication, waiting for a group, log append, "
             "directory work and publication.",
             out);
  AppendTimes("repotxn_commit_stage_seconds", "stage=\"payload\",", metrics.payload_staged, out);
  AppendTimes("repotxn_commit_stage_seconds", "stage=\"wait\",", metrics.group_awaited, out);
  AppendTimes("repotxn_commit_stage_seconds", "stage=\"log\",", metrics.group_appended, out);
  AppendTimes("repotxn_commit_stage_seconds", "stage=\"publish\",", metrics.entry_applied, out);
}

}  // namespace

void AppendStoreMetrics(const txn::StoreMetrics& metrics, std::string* out) {
  AppendHousekeepingMetrics(metrics, out);
  AppendTimesOfCommits(metrics, out);
  const auto number = [](auto value) { return static_cast<double>(value); };
  const Sample samples[] = {
      {"commits_total", "counter", "Transactions committed.", number(metrics.commits)},
      {"conflicts_total", "counter", "Commits aborted by a conflict.", number(metrics.conflicts)},
      {"writers_in_line", "gauge", "Writers queued for a contended key.",
       number(metrics.writers_in_line)},
      {"commits_waiting", "gauge", "Commits in admission queues.", number(metrics.commits_waiting)},
      {"commits_detached", "gauge", "Commits in progress whose callers have stopped waiting.",
       number(metrics.commits_detached)},
      {"transactions_ended_idle_total", "counter", "Transactions aborted for being idle.",
       number(metrics.transactions_ended_idle)},
      {"transactions_ended_too_old_total", "counter",
       "Transactions aborted because their snapshots exceeded the memory limit.",
       number(metrics.transactions_ended_too_old)},
      {"history_bytes", "gauge", "Bytes of conflict history in memory.",
       number(metrics.history_bytes)},
      {"retries_total", "counter", "Transaction retries.", number(metrics.retries)},
      {"retries_exhausted_total", "counter", "Transactions that gave up after conflicts.",
       number(metrics.retries_exhausted)},
      {"log_syncs_total", "counter", "Syncs of the log.", number(metrics.log_syncs)},
      {"materialized_batches_total", "counter", "Batches written into repositories.",
       number(metrics.materialized_batches)},
      {"ref_packings_total", "counter", "Times that loose refs were packed.",
       number(metrics.ref_packings)},
      {"checkpoints_total", "counter", "Checkpoints.", number(metrics.checkpoints)},
      {"discrepancies", "gauge",
       "Differences between catalogue and disk at the last reconciliation.",
       number(metrics.discrepancies)},
      {"reconciled_total", "counter", "Repairs made by reconciliation.",
       number(metrics.reconciled)},
      {"snapshots_made_total", "counter", "Snapshot directories created.",
       number(metrics.snapshots_made)},
      {"snapshots_shared_total", "counter", "Requests served from a shared snapshot directory.",
       number(metrics.snapshots_shared)},
      {"snapshots_live", "gauge", "Snapshot directories in use.", number(metrics.snapshots_live)},
      {"open_transactions", "gauge", "Transactions open.", number(metrics.open_transactions)},
      {"overlay_bytes", "gauge", "Bytes of versions in memory.", number(metrics.overlay_bytes)},
      {"repositories", "gauge", "Repositories.", number(metrics.repositories)},
      {"committed_lsn", "gauge", "Newest committed LSN.", number(metrics.committed_lsn)},
      {"materialized_lsn", "gauge", "Newest LSN written into repositories.",
       number(metrics.materialized_lsn)},
      {"applied_lsn", "gauge", "Newest LSN durable outside the log.", number(metrics.applied_lsn)},
      {"oldest_snapshot_lsn", "gauge", "Oldest snapshot LSN in use.",
       number(metrics.oldest_snapshot_lsn)},
      {"pack_merges_total", "counter", "Merges of the packs of a repository.",
       static_cast<double>(metrics.pack_merges)},
      {"packs_condemned", "gauge", "Removed packs that older readers still keep on disk.",
       static_cast<double>(metrics.packs_condemned)},
      {"waiting_packs", "gauge", "Committed packs that are only in memory and in the log.",
       number(metrics.waiting_packs)},
      {"waiting_pack_bytes", "gauge", "Disk space that the waiting packs will take.",
       number(metrics.waiting_bytes)},
      {"repositories_set_aside", "gauge", "Repositories whose directories cannot be written.",
       static_cast<double>(metrics.repositories_set_aside)},
      {"disk_full", "gauge", "1 while only reads and deletions are accepted for lack of space.",
       metrics.disk_is_full ? 1.0 : 0.0},
      {"background_failing", "gauge", "1 while materialization or checkpoints fail.",
       metrics.background_is_failing ? 1.0 : 0.0},
      {"poisoned", "gauge", "1 if a failure has stopped the store from accepting writes.",
       metrics.poisoned ? 1.0 : 0.0},
      {"crash_recovered", "gauge", "1 if the store had not been closed cleanly before this start.",
       metrics.follows_crash ? 1.0 : 0.0},
      {"entries_redone", "gauge", "Log entries that were replayed at this start.",
       number(metrics.entries_redone)},
  };
  for (const Sample& sample : samples) {
    const std::string name = absl::StrCat("repotxn_store_", sample.name);
    AppendHead(name, sample.type, sample.help, out);
    // Whole numbers in full: %g would cut an LSN to six digits.
    absl::StrAppend(out, name, " ", static_cast<int64_t>(sample.value), "\n");
  }
}

void AppendStatusMetrics(const std::vector<txn::HealthReason>& reasons, std::string* out) {
  AppendHead("repotxn_status_reasons", "gauge", "Reasons that `status` gives for this store.", out);
  // A code can have several reasons, and a scrape must not repeat a series.
  std::map<std::string, int> counts;
  for (const txn::HealthReason& reason : reasons) {
    ++counts[absl::StrFormat(R"({code="%s",severity="%s"})", reason.code,
                             reason.is_warning ? "warning" : "error")];
  }
  for (const auto& [labels, count] : counts)
    absl::StrAppend(out, "repotxn_status_reasons", labels, " ", count, "\n");
}

void AppendHostMetrics(txn::Activity& activity, std::string* out) {
  AppendHead("repotxn_build_info", "gauge", "Always 1; the label is the server's version.", out);
  absl::StrAppend(out, "repotxn_build_info{version=\"", REPOTXN_VERSION_TEXT, "\"} 1\n");
  AppendSamples({{"store_repositories_git_too_old", "gauge", "Repositories in a format that the server's Git cannot read.",
                  static_cast<double>(activity.RepositoriesGitCannotRead().count)}},
                out);
  // A zero in place of an error would look like a full disk.
  if (const auto free_bytes = activity.FreeBytes(); free_bytes.ok()) {
    AppendSamples({{"store_disk_free_bytes", "gauge", "Free space of the store's file system.",
                    static_cast<double>(*free_bytes)}},
                  out);
  }
}

void AppendScrubMetrics(const txn::ScrubOverview& scrub, std::string* out) {
  const auto number = [](auto value) { return static_cast<double>(value); };
  const Sample samples[] = {
      {"scrub_damaged_repositories", "gauge", "Repositories with damage that is not repaired.", number(scrub.repositories_damaged)},
      {"repositories_without_inventory", "gauge", "Repositories whose damage may go unnoticed.", number(scrub.repositories_without_inventory)},
      {"scrub_metadata_damaged", "gauge", "1 if meta/ is damaged.", scrub.metadata.ok() ? 0.0 : 1.0},
      {"scrub_repositories_total", "counter", "Scrubs of a repository.", number(scrub.repositories_checked)},
      {"scrub_read_bytes_total", "counter", "Bytes of object files verified.", number(scrub.bytes_read)},
      {"scrub_repaired_files_total", "counter", "Files repaired from another node.", number(scrub.files_repaired)},
      {"scrub_last_pass_timestamp_seconds", "gauge", "When the last pass over all repositories ended; 0 if none has.",
       number(absl::ToUnixSeconds(scrub.pass_completed_at.value_or(absl::UnixEpoch())))},
  };
  AppendSamples(samples, out);
}

void AppendBackupMetrics(const txn::BackupStatus& status, std::string* out) {
  const auto number = [](auto value) { return static_cast<double>(value); };
  const auto seconds = [&](absl::Time time) { return number(std::max<int64_t>(0, absl::ToUnixSeconds(time))); };
  const txn::BackupInfo last = status.last_backup.value_or(txn::BackupInfo());
  const Sample backups[] = {
      {"backup_last_timestamp_seconds", "gauge", "Time of this node's last backup; 0 if there is none.", seconds(last.time)},
      {"backup_last_lsn", "gauge", "LSN of that backup.", number(last.lsn.value())},
      {"backup_unreachable", "gauge", "1 if the bucket of the backups does not answer.", number(!status.unreachable.empty())},
      {"backup_missing", "gauge", "1 if the backup directory has no backup to restore from.", number(!status.missing_backup.empty())},
      {"backup_overdue", "gauge", "1 if the newest backup is older than --backup-max-age.", number(status.is_overdue)},
      {"backup_displaced", "gauge", "1 if restores take the history of another incarnation.", number(status.displaced_by.has_value())},
      {"backup_diverged", "gauge", "1 if copies of the store have written different histories.", number(!status.diverged.empty())},
      {"backup_failing", "gauge", "1 if the last attempt to back up failed.", number(!status.last_error.empty())},
      {"backup_failures_total", "counter", "Backups that failed.", number(status.backups_failed)},
      {"backup_verify_failing", "gauge", "1 if the last verification of the backup directory failed.", number(!status.verify_error.empty())},
      {"backup_verify_last_timestamp_seconds", "gauge", "Time of that verification; 0 if there was none.", seconds(status.verify_time)},
      {"backups_running", "gauge", "Backups in progress.", number(status.backups_running)},
  };
  AppendSamples(backups, out);
  if (!status.is_archiving) return;
  const Sample archive[] = {
      {"archive_lsn", "gauge", "Newest entry in the archive.", number(status.archived_lsn.value())},
      {"archive_last_timestamp_seconds", "gauge", "When the archive last caught up; 0 if it has not.", seconds(status.archived_time)},
      {"archive_lag_entries", "gauge", "Committed entries that are not archived yet.", number(status.archive_lag_entries)},
      {"archive_lag_bytes", "gauge", "Log and payload that is kept for the archive.", number(status.archive_lag_bytes)},
      {"archive_failing", "gauge", "1 if the last attempt to archive failed.", number(!status.archive_error.empty())},
      {"archive_failures_total", "counter", "Attempts to archive that failed.", number(status.archive_failures)},
      {"archive_gap", "gauge", "1 if the archive has a gap that no backup has followed.", number(status.archive_gap.has_value())},
  };
  AppendSamples(archive, out);
}

void AppendBucketMetrics(const txn::CacheStatus& status, std::string* out) {
  if (status.state == txn::CacheStatus::State::kNone || status.state == txn::CacheStatus::State::kDetached) return;
  const auto number = [](auto value) { return static_cast<double>(value); };
  const Sample samples[] = {
      {"bucket_unreachable", "gauge", "1 while the bucket of the packs cannot be read.", number(!status.is_reachable)},
      {"bucket_problems", "gauge", "Problems that `bucket status` lists.", number(status.problems.size())},
      {"bucket_cache_limit_bytes", "gauge", "The value of --cache-size; 0 if there is no limit.", number(status.cache_bytes_max)},
      {"bucket_cached_bytes", "gauge", "Packs and indexes on this node's disk.", number(status.cached_bytes)},
      {"bucket_cached_repositories", "gauge", "Repositories with a pack on this node's disk.", number(status.cached_repositories)},
      {"bucket_backlog_bytes", "gauge", "Packs and indexes that are not uploaded yet.", number(status.backlog_bytes)},
      {"bucket_unclaimed_bytes", "gauge", "Unneeded objects that wait for `bucket claim`.", number(status.unclaimed_bytes)},
      {"bucket_requests_waiting", "gauge", "Requests that wait for a download.", number(status.waiting)},
      {"bucket_cache_hits_total", "counter", "Fetches and pushes that needed no download.", number(status.hits)},
      {"bucket_cache_misses_total", "counter", "Fetches and pushes that needed a download.", number(status.misses)},
      {"bucket_uploaded_bytes_total", "counter", "Bytes uploaded to the bucket.", number(status.uploaded_bytes)},
      {"bucket_downloaded_bytes_total", "counter", "Bytes downloaded into the cache.", number(status.downloaded_bytes)},
      {"bucket_evicted_bytes_total", "counter", "Bytes evicted from the cache.", number(status.evicted_bytes)},
      {"bucket_deleted_bytes_total", "counter", "Bytes deleted from the bucket.", number(status.deleted_bytes)},
      {"bucket_calls_total", "counter", "Calls to the bucket; a large transfer counts once.", number(status.bucket_calls)},
      {"bucket_errors_total", "counter", "Reads of the bucket that failed after their retries.", number(status.bucket_errors)},
  };
  AppendSamples(samples, out);
}

void AppendEtcdMetrics(const EtcdMetrics& usage, std::string* out) {
  const auto number = [](int64_t value) { return static_cast<double>(value); };
  const Sample samples[] = {
      {"etcd_size_bytes", "gauge", "Size of the largest etcd database file; 0 if unknown.", number(usage.file_bytes)},
      {"etcd_in_use_bytes", "gauge", "Bytes in use in that file.", number(usage.used_bytes)},
      {"etcd_quota_bytes", "gauge", "Known or assumed quota of etcd.", number(usage.quota_bytes)},
      {"etcd_full", "gauge", "1 while etcd has the alarm NOSPACE.", usage.is_full ? 1.0 : 0.0},
      {"etcd_retained_bytes", "gauge", "Size of this store's log in etcd.", number(usage.retained_bytes)},
      {"etcd_retention_bytes", "gauge", "Limit on that size.", number(usage.retention_bytes)},
  };
  AppendSamples(samples, out);
}

void AppendReadMetrics(int64_t forwarded, int64_t unconfirmed, std::string* out) {
  const Sample samples[] = {
      {"forwarded_reads_total", "counter", "Reads that another node answered for this one.",
       static_cast<double>(forwarded)},
      {"unconfirmed_reads_total", "counter", "Reads that arrived while no reachable node had etcd.",
       static_cast<double>(unconfirmed)},
  };
  AppendSamples(samples, out);
}

void AppendClusterMetrics(const ClusterMetrics& metrics, std::string* out) {
  const txn::ReplicaMetrics& replica = metrics.replica;
  const auto number = [](auto value) { return static_cast<double>(value); };
  const Sample samples[] = {
      {"cluster_owner", "gauge", "1 while this node owns the log.", metrics.is_owner ? 1.0 : 0.0},
      {"cluster_epoch", "gauge", "Ownership epoch; increases with each change of owner.",
       number(metrics.epoch)},
      {"cluster_writable", "gauge", "1 while this node reaches an owner that commits.",
       metrics.is_writable ? 1.0 : 0.0},
      {"cluster_follows", "gauge", "1 while this node follows or owns the log.",
       metrics.follows ? 1.0 : 0.0},
      {"cluster_taken_over_total", "counter", "Times that this node became the owner.",
       number(replica.taken_over)},
      {"cluster_lost_total", "counter", "Times that this node lost ownership.",
       number(replica.lost)},
      {"cluster_behind_seconds", "gauge", "Time since this node last had every committed entry.",
       absl::ToDoubleSeconds(replica.behind)},
      {"cluster_payload_sent_bytes_total", "counter", "Payload bytes sent to other nodes.",
       number(replica.payload_bytes_sent)},
      {"cluster_payload_fetched_bytes_total", "counter",
       "Payload bytes fetched from other nodes after a commit.",
       number(replica.payload_bytes_fetched)},
      {"cluster_copies_served_total", "counter",
       "Full store copies that other nodes started from this node.", number(replica.copies_served)},
      {"cluster_certificate_expiry_seconds", "gauge",
       "When the node's certificate expires, in seconds since 1970; 0 without one.",
       metrics.certificate_expiry == absl::InfiniteFuture()
           ? 0.0
           : number(absl::ToUnixSeconds(metrics.certificate_expiry))},
      {"forwarded_writes_total", "counter", "Writes that this node forwarded to the owner.",
       number(metrics.forwarded_writes)},
  };
  AppendSamples(samples, out);
}

}  // namespace repotxn::daemon
