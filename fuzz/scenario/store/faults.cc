#include "fuzz/scenario/store/faults.h"

#include <cerrno>
#include <string>
#include <utility>

#include "absl/algorithm/container.h"
#include "fuzz/scenario/scheduler.h"
#include "storage/base/check.h"
#include "storage/base/errno_status.h"
#include "txn/bucket_options.h"

namespace repotxn::scenario {

storage::FileSystem* Faults::Attach(storage::FileSystem* base, bool can_fail) {
  recovered_from_ = 0;
  is_closing_ = false;
  if (!can_fail) return base;
  files_ = std::make_unique<testing::FaultFileSystem>(base);
  for (testing::FaultRule& rule : std::exchange(for_recovery_, {}))
    files_->AddRule(std::move(rule));
  return files_.get();
}

void Faults::Add(const Step& step) {
  if (step.verb == Verb::kOutage) {
    if (!has_outage()) calls_until_outage_ = std::stoi(step.arguments[1]);
    loses_replies_ = step.arguments[0] == "replies";
    return;
  }
  REPOTXN_DCHECK(files_ != nullptr);
  has_rules_ = true;
  const std::string& calls = step.arguments[0];
  testing::FaultRule rule;
  rule.occurrence = std::stoi(step.arguments[1]);
  rule.status = storage::ErrnoStatus(step.arguments[2] == "EIO" ? EIO : ENOSPC, "injected");
  rule.is_sticky = step.verb == Verb::kFailFrom;
  // Every second write is torn.
  rule.partial_bytes = rule.occurrence % 2 == 0 ? 24 : 0;
  if (calls == "recovery") return for_recovery_.push_back(std::move(rule));
  if (calls == "rename") {
    rule.operation = testing::FileOperation::kRename;
  } else if (calls != "any") {
    rule.path_prefix = calls;
  }
  files_->AddRule(std::move(rule));
}

void Faults::Clear() {
  if (files_ != nullptr) files_->ClearRules();
  has_rules_ = false;
  calls_until_outage_ = INT64_MAX;
}

absl::Status Faults::OnBucketCall(bool is_reply) {
  if (is_reply != loses_replies_ || --calls_until_outage_ > 0) return absl::OkStatus();
  return absl::UnavailableError("injected outage");
}

int64_t Faults::count() const {
  if (files_ == nullptr) return 0;
  const Scheduler::NoPause no_pause;
  return files_->fault_count();
}

bool Faults::Excuses(const absl::Status& status) const {
  if (has_outage() && absl::IsUnavailable(status) && txn::IsEvicted(status)) return true;
  return (absl::IsUnavailable(status) || absl::IsResourceExhausted(status)) && is_disturbed();
}

bool Faults::ExcusesUseOfBucket(const absl::Status& status) const {
  return Excuses(status) || (has_outage() && absl::IsUnavailable(status));
}

bool Faults::MayStopTheStore() const {
  if (files_ == nullptr) return false;
  return absl::c_any_of(files_->FailedCalls(), [](const auto& call) {
    using enum testing::FileOperation;
    const auto& [operation, path] = call;
    return operation == kSync || operation == kSyncFile || operation == kSyncDirectory ||
           operation == kSyncAll || (operation == kWriteAt && path.starts_with("log/"));
  });
}

}  // namespace repotxn::scenario
