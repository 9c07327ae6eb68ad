#include "protocol/hooks/hook_workspace.h"

#include <algorithm>

#include "absl/container/flat_hash_set.h"
#include "absl/strings/str_cat.h"
#include "storage/base/clean_text.h"
#include "storage/base/client_message.h"
#include "storage/log.h"

namespace repotxn::protocol {
namespace {

constexpr size_t kHookWarningsMax = 10;
constexpr size_t kJobOutputBytes = 64 << 10;

}  // namespace

std::vector<std::string> WarningsOf(const txn::HookWrites& writes) {
  if (writes.is_damaged) {
    return {storage::CleanLine(
        absl::StrCat("nothing that the hooks wrote was kept, because they damaged their copy of "
                     "the repository: ",
                     writes.dropped.front()))};
  }
  std::vector<std::string> warnings;
  for (const std::string& dropped : writes.dropped) {
    if (warnings.size() == kHookWarningsMax) {
      warnings.push_back(absl::StrCat(writes.dropped.size() - kHookWarningsMax,
                                      " more writes of a hook were not kept"));
      break;
    }
    warnings.push_back(storage::CleanLine(absl::StrCat("a hook's write was not kept: ", dropped)));
  }
  return warnings;
}

HookWorkspace::~HookWorkspace() {
  if (copies_ != nullptr) copies_->Remove(directory_.get());
}

void HookWorkspace::Join(HookCopies* copies) {
  if (copies_ != nullptr || !directory_->repository()) return;
  copies_ = copies;
  copies_->Add(directory_.get());
}

absl::StatusOr<bool> HookWorkspace::Call(HookPlace place, const HookCall& call,
                                         absl::Duration timeout, const HookOutput& output) {
  DropJobOutput();
  place.directory = directory_->absolute_path();
  return CallHook(place, call, timeout, output, &remains_);
}

void HookWorkspace::DropJobOutput() {
  std::erase_if(remains_.outputs, [](const storage::OwnedDescriptor& pipe) {
    if (!storage::WaitReadable(pipe.get(), absl::ZeroDuration()).value_or(true)) return false;
    std::vector<char> buffer(kJobOutputBytes);
    return storage::ReadDescriptor(pipe.get(), absl::MakeSpan(buffer)).value_or(0) == 0;
  });
}

bool HookWorkspace::HasJobs(const std::vector<storage::RunningProcess>& processes) {
  DropJobOutput();
  if (!remains_.outputs.empty()) return true;
  const absl::flat_hash_set<int> groups(remains_.groups.begin(), remains_.groups.end());
  const std::string inside = storage::ResolvedPath(directory_->absolute_path()) + "/";
  return std::any_of(processes.begin(), processes.end(), [&](const storage::RunningProcess& each) {
    return groups.contains(each.group) || (each.working_directory + "/").starts_with(inside);
  });
}

HookWorkspace::Outcome HookWorkspace::CommitWrites(int retries_max) {
  if (!repository_) return {};
  if (copies_ == nullptr) return CollectAndCommit(retries_max);
  // A refresh between the collection and its commit would take the writes back.
  Outcome outcome;
  copies_->Exclusively(*directory_->repository(),
                       [&](HookCopies::Copies&) { outcome = CollectAndCommit(retries_max); });
  return outcome;
}

HookWorkspace::Outcome HookWorkspace::CollectAndCommit(int retries_max) {
  Outcome outcome;
  txn::RunOptions run;
  run.begin.transaction_id = store_->NewTransactionId();
  run.is_id_new = true;
  run.retries_max = retries_max;
  absl::StatusOr<txn::HookWrites> writes = directory_->Collect(run.begin.transaction_id);
  outcome.has_written = !writes.ok() || !writes->empty();
  txn::CommitResult result;
  result.status = writes.status();
  if (writes.ok() && !writes->empty()) {
    std::vector<std::string> left_out;
    result = store_->Run(run, [&](txn::Transaction& txn) {
      left_out.clear();
      txn.SetActor(client_.actor, client_.origin);
      return txn::StageHookWrites(txn, *repository_, *writes, &left_out);
    });
    writes->dropped.insert(writes->dropped.end(), left_out.begin(), left_out.end());
  }
  if (writes.ok()) outcome.warnings = WarningsOf(*writes);
  if (!result.status.ok()) {
    const bool is_unknown = result.outcome == txn::CommitOutcome::kUnknown;
    outcome.warnings.push_back(storage::CleanLine(
        absl::StrCat("the push is committed, but what its hooks wrote afterwards ",
                     is_unknown ? "may not have been" : "was not",
                     " kept: ", storage::ClientMessage(result.status))));
  }
  for (const std::string& warning : outcome.warnings) {
    storage::LogWarning(absl::StrCat(client_.path.text(), ": ", warning));
  }
  return outcome;
}

}  // namespace repotxn::protocol
