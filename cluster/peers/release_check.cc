#include "cluster/peers/release_check.h"

#include "absl/strings/cord.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "services/replica/level_agreement.h"
#include "storage/log.h"
#include "wal/format/format_level.h"
#include "wal/transfer/peer_handlers.h"

namespace repotxn::cluster {

absl::Status TooOldError(const wal::NodeName& node) {
  absl::Status status = absl::UnavailableError(absl::StrCat(
      "node ", node.plain().text(), " is refused because its release is before 0.8.0: upgrade it"));
  status.SetPayload(wal::kTooOldMark, absl::Cord());
  return status;
}

bool IsTooOld(const absl::Status& status) {
  return status.GetPayload(wal::kTooOldMark).has_value();
}

absl::Status ReleaseCheck::Check(const wal::NodeName& node, Ask ask) {
  const absl::Duration now = clock_->Monotonic();
  {
    const storage::MutexLock lock(&mutex_);
    const auto trusted = trusted_until_.find(node.plain());
    if (trusted != trusted_until_.end() && now < trusted->second) return absl::OkStatus();
  }
  const absl::StatusOr<std::string> answer = ask(txn::kNewestLevelMethod);
  wal::FormatLevel level = 0;
  const bool has_told = answer.ok() && absl::SimpleAtoi(*answer, &level);
  // Only 0.8.0 and later read the compact format, even if they are set not to write it. The first
  // release lacks the method, and says so in other words than a later one that is starting.
  const bool is_old =
      has_told ? level < wal::kCompactFormatLevel : absl::IsUnimplemented(answer.status());
  bool is_news = false;
  {
    const storage::MutexLock lock(&mutex_);
    if (is_old) {
      trusted_until_.erase(node.plain());
      is_news = refused_.insert(node.plain()).second;
    } else {
      refused_.erase(node.plain());
      if (has_told) trusted_until_[node.plain()] = now + kTrustTime;
    }
  }
  if (is_news) storage::LogError(TooOldError(node).message());
  return is_old ? TooOldError(node) : absl::OkStatus();
}

absl::Status ReleaseCheck::Recheck(const wal::NodeName& node, Ask ask) {
  {
    const storage::MutexLock lock(&mutex_);
    if (!refused_.contains(node.plain())) return absl::OkStatus();
  }
  return Check(node, ask);
}

}  // namespace repotxn::cluster
