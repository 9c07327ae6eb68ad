#include "fuzz/scenario/store/expunge.h"

#include "absl/strings/match.h"
#include "fuzz/scenario/sample_objects.h"
#include "fuzz/scenario/store/settings.h"
#include "services/expunge.h"
#include "storage/fs/tree_walk.h"
#include "storage/status_macros.h"
#include "txn/format/layout.h"

namespace repotxn::scenario {
namespace {

const std::string& SecretOf(const std::string& sample) { return FindSample(sample)->parts.front(); }

}  // namespace

std::string PerformExpunge(txn::Store& store, Recorder& recorder, const std::string& path,
                           Call call) {
  // Its housekeeping prunes the file `shallow`, which the model takes as fixed.
  if (CurrentSettings().is_shallow) return kSkipped;
  const uint64_t after_lsn = store.committed_lsn().value();
  const auto report = store.expunger()->Expunge(*txn::RepositoryPath::Parse(path),
                                                {*ObjectId::FromBytes(SecretOf(call.arguments[1]))},
                                                {.wait = absl::ZeroDuration()});
  call.result = recorder.WordFor(report.status());
  if (report.ok() && !report->is_gone) {
    call.result = "pending";
    for (const txn::ExpungeHolder& holder : report->holders) {
      using enum txn::ExpungeHolder::Kind;
      recorder.Explain(absl::StrCat("held by ", holder.name, ": ", holder.detail));
      if (holder.kind == kRef || holder.kind == kDeletedFork || holder.kind == kRepository)
        call.result = "refused";
      if (call.result == "pending" && absl::StrContains(holder.detail, "`bucket claim`"))
        call.result = "unclaimed";
    }
  }
  // After a fault, one of its repacks may have failed and still be committed later.
  if (call.result != "ok" && (recorder.faults().is_disturbed() || recorder.faults().has_outage()))
    call.result = kFailed;
  // It may have been moved or deleted during a pause.
  if (!absl::IsNotFound(report.status())) recorder.Require(report.status(), "expunge", call.line);
  recorder.Conclude(report.status(), &call);
  recorder.history().expunges.push_back({after_lsn, store.committed_lsn().value(), call});
  return call.result;
}

absl::Status CheckNoFileHolds(storage::FileSystem& fs, const BucketObjects& bucket,
                              const std::string& sample) {
  // The object is the first in its pack, and a repack copies its compressed bytes.
  constexpr size_t kPackHeaderBytes = 12;
  const std::string start =
      FindSample(sample)->thin_pack.substr(kPackHeaderBytes, sample == "tag" ? 40 : 11);
  for (const auto& [name, content] : bucket) {
    if (absl::StrContains(content, start) || absl::StrContains(content, SecretOf(sample)))
      return absl::UnknownError(absl::StrCat(name, " still has ", sample));
  }
  storage::TreeWalk walk(fs, storage::StorePath(), {});
  while (walk.Next()) {
    if (walk.kind() != storage::FileKind::kRegular) continue;
    REPOTXN_ASSIGN_OR_RETURN(const std::string content, storage::ReadFile(fs, walk.path()));
    // The entry of a repack lists the ids that it has removed.
    const bool may_name = walk.path().IsWithin(txn::layout::Log());
    if (absl::StrContains(content, start) ||
        (!may_name && absl::StrContains(content, SecretOf(sample))))
      return absl::UnknownError(absl::StrCat(walk.path().text(), " still has ", sample));
  }
  return walk.status();
}

}  // namespace repotxn::scenario
