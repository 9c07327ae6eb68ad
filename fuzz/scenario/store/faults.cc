#include "fuzz/scenario/store/faults.h"

#include <cerrno>
#include <string>
#include <utility>

#include "absl/algorithm/container.h"
#include "fuzz/scenario/run/scheduler.h"
#include "storage/base/check.h"
#include "storage/base/errno_status.h"
#include "storage/status_macros.h"
#include "txn/bucket_options.h"

namespace repotxn::scenario {
namespace {

class FailingMetadata final : public storage::MetadataStore {
 public:
  FailingMetadata(std::unique_ptr<storage::MetadataStore> base, Faults* faults)
      : base_(std::move(base)), faults_(faults) {}

  absl::StatusOr<std::string> Get(absl::string_view key) override {
    REPOTXN_RETURN_IF_ERROR(faults_->OnMetadataRead());
    return base_->Get(key);
  }
  absl::Status Scan(absl::string_view begin, absl::string_view end, const Visitor& visit) override {
    REPOTXN_RETURN_IF_ERROR(faults_->OnMetadataRead());
    return base_->Scan(begin, end, visit);
  }
  absl::Status Write(const storage::MetadataBatch& batch, storage::MetadataSync sync) override {
    return base_->Write(batch, sync);
  }
  absl::Status Sync() override { return base_->Sync(); }
  absl::Status Close() override { return base_->Close(); }
  // As in RocksDB, a failed read does not stop later writes.
  bool CanResume() const override { return true; }

 private:
  const std::unique_ptr<storage::MetadataStore> base_;
  Faults* const faults_;
};

}  // namespace

std::unique_ptr<storage::MetadataStore> Faults::Attach(
    std::unique_ptr<storage::MetadataStore> base) {
  return std::make_unique<FailingMetadata>(std::move(base), this);
}

absl::Status Faults::OnMetadataRead() {
  const int64_t left = --read_fault_.reads_left;
  if (left > 0 || (left < 0 && !read_fault_.is_sticky)) return absl::OkStatus();
  ++failed_reads_;
  return storage::ErrnoStatus(EIO, "injected");
}

storage::FileSystem* Faults::Attach(storage::FileSystem* base, bool can_fail) {
  recovered_from_ = failed_reads_ = 0;
  read_fault_ = std::exchange(read_fault_for_recovery_, {});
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
  if (calls.ends_with("metadata")) {
    (calls == "metadata" ? read_fault_ : read_fault_for_recovery_) = {rule.occurrence,
                                                                      rule.is_sticky};
    return;
  }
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
  read_fault_ = {};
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
  return files_->fault_count() + failed_reads_;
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
