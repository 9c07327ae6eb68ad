#include "fuzz/scenario/store/host_calls.h"

#include <optional>
#include <utility>
#include <vector>

#include "absl/strings/str_split.h"
#include "fuzz/scenario/run/scheduler.h"
#include "fuzz/scenario/sample_objects.h"
#include "storage/status_macros.h"
#include "txn/git_operations.h"
#include "txn/quota.h"

namespace repotxn::scenario {
namespace {

// The default locks the whole repository, which would hide any lock that a command lacks.
constexpr txn::ReadTracking kUntracked = txn::ReadTracking::kCommand;

// Symbolic refs are left out, because Git does not list those that dangle.
absl::StatusOr<std::string> ListRefsWithGit(txn::Transaction& txn, const RepositoryId& id) {
  const char* const format = "--format=%(if)%(symref)%(then)%(else)%(refname) %(objectname)%(end)";
  std::string output;
  const auto sink = [&output](absl::string_view piece) {
    Scheduler::PassSink();
    absl::StrAppend(&output, piece);
    return absl::OkStatus();
  };
  REPOTXN_RETURN_IF_ERROR(
      txn::RunGit(txn, id, {"for-each-ref", format}, {.tracking = kUntracked, .output = sink})
          .status());
  Rows listed;
  for (const absl::string_view line : absl::StrSplit(output, '\n', absl::SkipEmpty())) {
    const std::pair<std::string, std::string> ref = absl::StrSplit(line, ' ');
    listed[ref.first] = SampleName(ref.second);
  }
  return ListResult(listed);
}

absl::StatusOr<std::string> SetRefWithGit(txn::Transaction& txn, const RepositoryId& id,
                                          const std::string& name, const std::string& object) {
  // Git has rules of its own for HEAD.
  if (name == "HEAD") return kSkipped;
  // What Git reads is not declared.
  REPOTXN_RETURN_IF_ERROR(txn.ReadRef(id, *refs::RefName::Parse(name)).status());
  REPOTXN_ASSIGN_OR_RETURN(const bool exists, txn.ObjectExists(id, RefValueOf(object).oid()));
  if (!exists) return MissingObject(object);
  REPOTXN_ASSIGN_OR_RETURN(
      const txn::GitRun git,
      txn::RunGit(txn, id, {"update-ref", "--no-deref", name, FindSample(object)->hex},
                  {.stages_changes = true, .tracking = kUntracked, .allows_failure = true}));
  return git.exit_code == 0 ? "ok" : "refused";
}

// Each sample commit changes the same file, so a merge and a rebase have the same outcome.
absl::StatusOr<std::string> Combine(txn::Transaction& txn, const RepositoryId& id,
                                    const ObjectId& ours, const ObjectId& theirs) {
  REPOTXN_ASSIGN_OR_RETURN(const auto bases, txn::MergeBase(txn, id, ours, theirs));
  REPOTXN_ASSIGN_OR_RETURN(const auto merge,
                           txn::Merge(txn, id, ours, theirs, {.only_checks = true}));
  REPOTXN_ASSIGN_OR_RETURN(const auto rebase,
                           txn::Rebase(txn, id, ours, theirs, {.only_checks = true}));
  // Like Git, a rebase tries even without a merge base.
  if (bases.empty() && merge.outcome == txn::MergeOutcome::kUnrelated &&
      rebase.outcome == txn::MergeOutcome::kConflict)
    return "ok unrelated";
  if (merge.outcome != rebase.outcome || bases.size() != 1) return "the calls disagree";
  return absl::StrCat("ok ", SampleName(bases.front().ToHex()),
                      merge.succeeded() ? "" : " conflict");
}

}  // namespace

absl::StatusOr<std::string> PerformHostCall(txn::Store& store, txn::Transaction& txn,
                                            const RepositoryNames& names, const Call& call) {
  const std::vector<std::string>& a = call.arguments;
  const RepositoryId& id = names.IdOf(a[0]);
  absl::Status status;
  switch (call.verb) {
    case Verb::kGitRefs:
      return ListRefsWithGit(txn, id);
    case Verb::kGitSetRef:
      return SetRefWithGit(txn, id, a[1], a[2]);
    case Verb::kCombine:
      return Combine(txn, id, RefValueOf(a[1]).oid(), RefValueOf(a[2]).oid());
    case Verb::kCopyCommits: {
      REPOTXN_ASSIGN_OR_RETURN(const int64_t commits, txn::CopyCommits(txn, names.IdOf(a[1]), id,
                                                                       {RefValueOf(a[2]).oid()}));
      return commits > 0 ? "ok" : "ok unchanged";
    }
    case Verb::kGitReadAll:
      status = txn::RunGit(txn, id, {"rev-parse", "--git-dir"}, {}).status();
      break;
    case Verb::kSetQuota:
      status = txn::SetQuota(txn, id, a[1] == "on" ? std::optional<int64_t>(1) : std::nullopt);
      break;
    case Verb::kReserve:
      REPOTXN_RETURN_IF_ERROR(txn.Describe(id).status());
      status = txn::QuotaReservation(&store).ReserveStaged(txn, id);
      if (txn::IsOverQuota(status)) return "refused";
      break;
    default:
      return absl::InternalError("the operation is not a call of Transaction");
  }
  REPOTXN_RETURN_IF_ERROR(status);
  return "ok";
}

}  // namespace repotxn::scenario
