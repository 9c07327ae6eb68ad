// Keeps the token that etcd gave for a user's password, and gets another one when it is rejected.
//
// One thread authenticates at a time and the others wait for it, because etcd spends about 100 ms
// of CPU on each password. For the same reason a refusal is remembered for a second.
//
// Thread-safe. No error holds the password or the token.
#ifndef REPOTXN_CLUSTER_ETCD_LOGIN_H_
#define REPOTXN_CLUSTER_ETCD_LOGIN_H_

#include <optional>
#include <string>

#include "absl/base/thread_annotations.h"
#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "cluster/etcd/etcd_options.h"
#include "storage/base/sync.h"

namespace repotxn::cluster {

class EtcdLogin {
 public:
  // Returns the token for a password, or an empty one if etcd has authentication turned off.
  using Authenticate = absl::FunctionRef<absl::StatusOr<std::string>(const std::string& password)>;

  explicit EtcdLogin(const EtcdOptions& options)
      : user_(options.user), password_(options.password), password_file_(options.password_file) {}

  const std::string& user() const { return user_; }

  // The token to send; empty if none is needed. `timeout` limits the wait for another thread.
  // Errors: kPermissionDenied if the password file is unusable; those of `authenticate`.
  absl::StatusOr<std::string> Token(absl::Duration timeout, Authenticate authenticate)
      ABSL_LOCKS_EXCLUDED(mutex_);
  // Makes the next Token() authenticate again, unless `token` was already replaced.
  void Forget(const std::string& token) ABSL_LOCKS_EXCLUDED(mutex_);

 private:
  absl::StatusOr<std::string> ReadPassword() const;

  const std::string user_;
  const std::string password_;
  const std::string password_file_;

  storage::Mutex mutex_{storage::MutexRank::kLeaf};
  storage::CondVar finished_;
  bool is_authenticating_ ABSL_GUARDED_BY(mutex_) = false;
  std::optional<std::string> token_ ABSL_GUARDED_BY(mutex_);
  absl::Status refusal_ ABSL_GUARDED_BY(mutex_);
  absl::Duration refused_until_ ABSL_GUARDED_BY(mutex_);  // Monotonic.
};

}  // namespace repotxn::cluster

#endif  // REPOTXN_CLUSTER_ETCD_LOGIN_H_
