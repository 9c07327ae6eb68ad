// Merges and Git commands in the C interface.
#include <string>
#include <tuple>
#include <utility>
#include <vector>

#include "bindings/c/arguments.h"
#include "bindings/c/handles.h"
#include "bindings/c/results.h"
#include "storage/status_macros.h"
#include "txn/git_operations.h"

namespace repotxn::capi {

static_assert(REPOTXN_FAST_FORWARD_ONLY == static_cast<int>(txn::MergeMethod::kFastForwardOnly));
static_assert(REPOTXN_CONTENT_CONFLICT == static_cast<int>(txn::MergeOutcome::kConflict));
static_assert(REPOTXN_UNRELATED == static_cast<int>(txn::MergeOutcome::kUnrelated));

extern "C" repotxn_error* repotxn_merge(repotxn_tx* tx, repotxn_id repository,
                                        const repotxn_oid* ours, const repotxn_oid* theirs,
                                        const repotxn_merge_options* options,
                                        repotxn_merge_result** result) {
  const auto body = [&]() -> absl::Status {
    Input in;
    const ObjectId into = in.Oid("ours", *ours), from = in.Oid("theirs", *theirs);
    const auto given = in.Sized("options", options);
    in.Expect(given.method >= 0 && given.method <= REPOTXN_FAST_FORWARD_ONLY, "method",
              "a merge commit, a squash or a fast-forward");
    txn::MergeOptions how{.method = static_cast<txn::MergeMethod>(given.method),
                          .message = in.Text("message", given.message),
                          .only_checks = given.only_checks};
    std::tie(how.author, how.committer) = in.Identities(given.author, given.committer);
    REPOTXN_RETURN_IF_ERROR(in.status());
    REPOTXN_ASSIGN_OR_RETURN(
        const auto merge, txn::Merge(tx->transaction, RepositoryOf(repository), into, from, how));
    Output out;
    *result = out.Release(repotxn_merge_result{static_cast<int32_t>(merge.outcome),
                                               ToC(merge.commit), out.Strings(merge.conflicts)});
    return absl::OkStatus();
  };
  return Call({{"tx", tx}, {"ours", ours}, {"theirs", theirs}, {"result", result}}, body);
}

extern "C" repotxn_error* repotxn_copy_commits(repotxn_tx* tx, repotxn_id from, repotxn_id to,
                                               const repotxn_oid* tip) {
  return Call({{"tx", tx}, {"tip", tip}}, [&]() -> absl::Status {
    Input in;
    const ObjectId id = in.Oid("tip", *tip);
    REPOTXN_RETURN_IF_ERROR(in.status());
    return txn::CopyCommits(tx->transaction, RepositoryOf(from), RepositoryOf(to), {id}).status();
  });
}

extern "C" repotxn_error* repotxn_git(repotxn_tx* tx, repotxn_id repository,
                                      repotxn_strings arguments, const repotxn_git_options* options,
                                      repotxn_git_result** result) {
  return Call({{"tx", tx}, {"result", result}}, [&]() -> absl::Status {
    Input in;
    const std::vector<std::string> words = in.Strings("arguments", arguments);
    const auto given = in.Sized("options", options);
    txn::GitOptions how{.stages_changes = given.stages_changes,
                        .checkout = in.Text("checkout", given.checkout),
                        .input = SourceOf(given.input, given.context),
                        .output = SinkOf(given.output, given.context),
                        .settings = in.Strings("settings", given.settings),
                        .allows_failure = given.allows_failure,
                        .discards_changes = given.discards_changes};
    if (given.tracks_command) how.tracking = txn::ReadTracking::kCommand;
    how.timeout = in.Timeout(given.timeout_ms, how.timeout);
    for (const std::string& variable : in.Strings("environment", given.environment)) {
      const size_t equals = variable.find('=');
      if (!in.Expect(equals != std::string::npos, "environment", "NAME=value")) break;
      how.environment.emplace_back(variable.substr(0, equals), variable.substr(equals + 1));
    }
    REPOTXN_RETURN_IF_ERROR(in.status());
    REPOTXN_ASSIGN_OR_RETURN(const auto run,
                             txn::RunGit(tx->transaction, RepositoryOf(repository), words, how));
    Output out;
    *result = out.Release(
        repotxn_git_result{run.exit_code, out.Bytes(run.output), out.Bytes(run.errors)});
    return absl::OkStatus();
  });
}

}  // namespace repotxn::capi
