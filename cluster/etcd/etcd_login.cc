#include "cluster/etcd/etcd_login.h"

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "storage/base/clean_text.h"
#include "storage/clock.h"
#include "storage/os/host_file.h"
#include "storage/text/text_file.h"

namespace repotxn::cluster {
namespace {

constexpr absl::Duration kLoginRefusalTime = absl::Seconds(1);
constexpr size_t kPasswordFileBytesMax = 4096;

}  // namespace

absl::StatusOr<std::string> EtcdLogin::Token(absl::Duration timeout, Authenticate authenticate) {
  if (user_.empty()) return std::string();
  storage::Clock* const clock = storage::Clock::System();
  {
    const absl::Duration deadline = clock->Monotonic() + timeout;
    const storage::MutexLock lock(&mutex_);
    while (is_authenticating_) {
      const absl::Duration left = deadline - clock->Monotonic();
      if (left <= absl::ZeroDuration()) {
        return absl::UnavailableError("etcd: timed out waiting for authentication");
      }
      finished_.WaitFor(&mutex_, left);
    }
    if (token_.has_value()) return *token_;
    if (!refusal_.ok() && clock->Monotonic() < refused_until_) return refusal_;
    is_authenticating_ = true;
  }
  const absl::StatusOr<std::string> password = ReadPassword();
  absl::StatusOr<std::string> token = password.ok() ? authenticate(*password) : password.status();
  const storage::MutexLock lock(&mutex_);
  is_authenticating_ = false;
  finished_.SignalAll();
  if (token.ok()) token_ = *token;
  if (absl::IsPermissionDenied(token.status())) {
    refusal_ = token.status();
    refused_until_ = clock->Monotonic() + kLoginRefusalTime;
  }
  return token;
}

void EtcdLogin::Forget(const std::string& token) {
  const storage::MutexLock lock(&mutex_);
  if (token_ == token) token_.reset();
}

absl::StatusOr<std::string> EtcdLogin::ReadPassword() const {
  if (password_file_.empty()) return password_;
  const auto unusable = [this](absl::string_view cause) {
    return absl::PermissionDeniedError(storage::CleanLine(
        absl::StrCat("cannot use the etcd password file ", password_file_, ": ", cause)));
  };
  const auto bytes = storage::ReadHostFile(password_file_, kPasswordFileBytesMax);
  if (!bytes.ok()) return unusable(bytes.status().message());
  const absl::StatusOr<std::string> text = storage::DecodeText(*bytes);
  if (!text.ok()) return unusable(text.status().message());
  std::string password = *text;
  while (absl::EndsWith(password, "\n")) password.pop_back();
  if (password.empty() || absl::StrContains(password, '\n')) {
    return unusable("expected one line with the password");
  }
  return password;
}

}  // namespace repotxn::cluster
