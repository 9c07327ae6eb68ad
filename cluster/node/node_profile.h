// What an operator has given one node and should keep in order on all of them: its certificate, and
// settings that are not replicated. Thread-safe.
#ifndef REPOTXN_CLUSTER_NODE_NODE_PROFILE_H_
#define REPOTXN_CLUSTER_NODE_NODE_PROFILE_H_

#include <map>
#include <string>
#include <utility>

#include "absl/base/thread_annotations.h"
#include "absl/strings/str_cat.h"
#include "absl/time/time.h"
#include "cluster/base/node_certificate.h"
#include "cluster/base/node_report.h"
#include "storage/base/sync.h"
#include "storage/log.h"

namespace repotxn::cluster {

class NodeProfile {
 public:
  void SetSetting(const std::string& name, std::string value) ABSL_LOCKS_EXCLUDED(mutex_) {
    const storage::MutexLock lock(&mutex_);
    settings_[name] = std::move(value);
  }

  void SetCertificateExpiry(absl::Time expiry) ABSL_LOCKS_EXCLUDED(mutex_) {
    const storage::MutexLock lock(&mutex_);
    expiry_ = expiry;
    warn_at_ = absl::InfinitePast();
  }

  absl::Time certificate_expiry() const ABSL_LOCKS_EXCLUDED(mutex_) {
    const storage::MutexLock lock(&mutex_);
    return expiry_;
  }

  // Logs once a day while the certificate is about to expire. Call it now and then.
  void WarnOfExpiry(absl::Time now) ABSL_LOCKS_EXCLUDED(mutex_) {
    const storage::MutexLock lock(&mutex_);
    const std::string warning = now >= warn_at_ ? ExpiryWarning(expiry_, now) : "";
    if (warning.empty()) return;
    warn_at_ = now + absl::Hours(24);
    storage::LogWarning(absl::StrCat("this node ", warning));
  }

  void Describe(NodeReport* report) const ABSL_LOCKS_EXCLUDED(mutex_) {
    const storage::MutexLock lock(&mutex_);
    report->settings = settings_;
    if (expiry_ != absl::InfiniteFuture())
      report->certificate_expiry = absl::ToUnixSeconds(expiry_);
  }

 private:
  mutable storage::Mutex mutex_{storage::MutexRank::kLeaf};
  std::map<std::string, std::string> settings_ ABSL_GUARDED_BY(mutex_);
  absl::Time expiry_ ABSL_GUARDED_BY(mutex_) = absl::InfiniteFuture();
  absl::Time warn_at_ ABSL_GUARDED_BY(mutex_) = absl::InfinitePast();
};

}  // namespace repotxn::cluster

#endif  // REPOTXN_CLUSTER_NODE_NODE_PROFILE_H_
