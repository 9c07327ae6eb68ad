#include "fuzz/scenario/store/faults.h"

#include <cerrno>
#include <string>
#include <utility>

#include "absl/algorithm/container.h"
#include "fuzz/scenario/scheduler.h"
#include "storage/base/check.h"
#include "storage/base/errno_status.h"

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
  REPOTXN_DCHECK(files_ != nullptr);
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
}

int64_t Faults::count() const {
  if (files_ == nullptr) return 0;
  const Scheduler::NoPause no_pause;
  return files_->fault_count();
}

bool Faults::Excuses(const absl::Status& status) const {
  return (absl::IsUnavailable(status) || absl::IsResourceExhausted(status)) && is_disturbed();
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
