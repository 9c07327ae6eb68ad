// Counters of the server and of its store, as Prometheus text.
//
// Thread-safe.
#ifndef REPOTXN_DAEMON_METRICS_H_
#define REPOTXN_DAEMON_METRICS_H_

#include <array>
#include <atomic>
#include <cstdint>
#include <string>
#include <vector>

#include "absl/time/time.h"
#include "protocol/result.h"
#include "services/bucket_cache.h"
#include "services/replica/replica_engine.h"
#include "txn/activity.h"
#include "txn/backup.h"
#include "txn/store.h"

namespace repotxn::daemon {

// What a request was for; the label `kind`.
enum class RequestKind : uint8_t { kAdvertise, kPush, kFetch, kRest, kProbe, kOther };
inline constexpr size_t kRequestKinds = 6;
const char* RequestKindName(RequestKind kind);

class RequestMetrics {
 public:
  // Upper bounds of the latency buckets in seconds; one more for what is above.
  static constexpr std::array<double, 10> kBounds = {0.001, 0.005, 0.01, 0.05, 0.1,
                                                     0.5,   1,     5,    30,   300};

  void Begin() { in_flight_.fetch_add(1, std::memory_order_relaxed); }
  // `status` is the HTTP status that was answered.
  void End(RequestKind kind, int status, absl::Duration latency);
  void CountRefusedPush() { refused_pushes_.fetch_add(1, std::memory_order_relaxed); }
  int64_t in_flight() const { return in_flight_.load(std::memory_order_relaxed); }

  // Appends the text of these counters.
  void AppendText(std::string* out) const;

 private:
  struct PerKind {
    std::array<std::atomic<int64_t>, 6> by_class{};  // status / 100
    std::array<std::atomic<int64_t>, kBounds.size() + 1> buckets{};
    std::atomic<int64_t> total_microseconds{0};
  };
  std::atomic<int64_t> in_flight_{0};
  std::atomic<int64_t> refused_pushes_{0};
  std::array<PerKind, kRequestKinds> kinds_;
};

struct HttpServerStats;
void AppendHttpMetrics(const HttpServerStats& stats, int64_t dropped_log_lines, std::string* out);
void AppendFetchMetrics(const protocol::FetchMetrics& metrics, std::string* out);
// Appends how far each consumer of committed entries lags.
void AppendConsumerMetrics(const std::vector<txn::ConsumerInfo>& consumers, std::string* out);
// Appends the text of a store's counters.
void AppendStoreMetrics(const txn::StoreMetrics& metrics, std::string* out);

// Counts the reasons by code and severity, so that a new code needs no metric of its own.
void AppendStatusMetrics(const std::vector<txn::HealthReason>& reasons, std::string* out);

// The version, the free disk space, and what the Git program cannot read.
void AppendHostMetrics(txn::Activity& activity, std::string* out);

void AppendReadMetrics(int64_t forwarded, int64_t unconfirmed, std::string* out);

void AppendScrubMetrics(const txn::ScrubOverview& scrub, std::string* out);

void AppendBackupMetrics(const txn::BackupStatus& status, std::string* out);

// Appends nothing for a store that uses no bucket.
void AppendBucketMetrics(const txn::CacheStatus& status, std::string* out);

// Of a node of a cluster.
struct ClusterMetrics {
  bool is_owner = false, follows = false, is_writable = false;
  uint64_t epoch = 0;
  int64_t forwarded_writes = 0;
  txn::ReplicaMetrics replica;
  absl::Time certificate_expiry = absl::InfiniteFuture();
};
void AppendClusterMetrics(const ClusterMetrics& metrics, std::string* out);

struct EtcdMetrics {
  int64_t file_bytes, used_bytes, quota_bytes, retained_bytes, retention_bytes;
  bool is_full;
};
void AppendEtcdMetrics(const EtcdMetrics& usage, std::string* out);

}  // namespace repotxn::daemon

#endif  // REPOTXN_DAEMON_METRICS_H_
