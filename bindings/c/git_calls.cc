// Diffs, merges and Git commands in the C interface.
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
namespace {

absl::Status DeliverMerge(const absl::StatusOr<txn::MergeResult>& merge,
                          repotxn_merge_result** result) {
  REPOTXN_RETURN_IF_ERROR(merge.status());
  Output out;
  *result =
      out.Release(repotxn_merge_result{static_cast<int32_t>(merge->outcome), ToC(merge->commit),
                                       out.Strings(merge->conflicts), ToC(merge->stopped_at)});
  return absl::OkStatus();
}

}  // namespace

static_assert(REPOTXN_RENAMED == static_cast<int>(objects::ChangedFile::Kind::kRenamed));
static_assert(REPOTXN_FAST_FORWARD_ONLY == static_cast<int>(txn::MergeMethod::kFastForwardOnly));
static_assert(REPOTXN_CONTENT_CONFLICT == static_cast<int>(txn::MergeOutcome::kConflict));
static_assert(REPOTXN_UNRELATED == static_cast<int>(txn::MergeOutcome::kUnrelated));

extern "C" repotxn_error* repotxn_diff(repotxn_tx* tx, repotxn_id repository,
                                       const repotxn_oid* from, const repotxn_oid* to,
                                       const repotxn_diff_options* options,
                                       repotxn_diff_result** result) {
  return Call({{"tx", tx}, {"to", to}, {"result", result}}, [&]() -> absl::Status {
    Input in;
    const ObjectId before = from != nullptr ? in.Oid("from", *from) : ObjectId();
    const ObjectId after = in.Oid("to", *to);
    const auto given = in.Sized("options", options);
    txn::DiffOptions how{in.Text("path", given.path), !given.ignores_renames, given.counts_lines,
                         given.makes_patch};
    if (given.entries_max != 0) how.entries_max = given.entries_max;
    if (given.patch_bytes_max != 0) how.patch_bytes_max = given.patch_bytes_max;
    REPOTXN_RETURN_IF_ERROR(in.status());
    REPOTXN_ASSIGN_OR_RETURN(
        const auto diff, txn::Diff(tx->transaction, RepositoryOf(repository), before, after, how));
    Output out;
    const auto* const files = out.Array(diff.files, [&](const objects::ChangedFile& file) {
      return repotxn_changed_file{static_cast<int32_t>(file.kind),
                                  out.Bytes(file.path),
                                  out.Bytes(file.old_path),
                                  ToC(file.old_oid),
                                  ToC(file.oid),
                                  std::to_underlying(file.old_mode),
                                  std::to_underlying(file.mode),
                                  file.additions,
                                  file.deletions,
                                  file.is_binary};
    });
    *result = out.Release(repotxn_diff_result{files, diff.files.size(), out.Bytes(diff.patch)});
    return absl::OkStatus();
  });
}

extern "C" repotxn_error* repotxn_merge_base(repotxn_tx* tx, repotxn_id repository,
                                             const repotxn_oid* one, const repotxn_oid* other,
                                             repotxn_oids** bases) {
  return Call({{"tx", tx}, {"one", one}, {"other", other}, {"bases", bases}},
              [&]() -> absl::Status {
                Input in;
                const ObjectId first = in.Oid("one", *one), second = in.Oid("other", *other);
                REPOTXN_RETURN_IF_ERROR(in.status());
                REPOTXN_ASSIGN_OR_RETURN(
                    const auto found,
                    txn::MergeBase(tx->transaction, RepositoryOf(repository), first, second));
                Output out;
                *bases = out.Release(out.Oids(found));
                return absl::OkStatus();
              });
}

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
                          .allows_unrelated_histories = given.allows_unrelated_histories,
                          .only_checks = given.only_checks};
    std::tie(how.author, how.committer) = in.Identities(given.author, given.committer);
    REPOTXN_RETURN_IF_ERROR(in.status());
    return DeliverMerge(txn::Merge(tx->transaction, RepositoryOf(repository), into, from, how),
                        result);
  };
  return Call({{"tx", tx}, {"ours", ours}, {"theirs", theirs}, {"result", result}}, body);
}

extern "C" repotxn_error* repotxn_rebase(repotxn_tx* tx, repotxn_id repository,
                                         const repotxn_oid* onto, const repotxn_oid* head,
                                         const repotxn_rebase_options* options,
                                         repotxn_merge_result** result) {
  return Call({{"tx", tx}, {"onto", onto}, {"head", head}, {"result", result}},
              [&]() -> absl::Status {
                Input in;
                const ObjectId base = in.Oid("onto", *onto), tip = in.Oid("head", *head);
                const auto given = in.Sized("options", options);
                const txn::RebaseOptions how{.committer = in.Identity(given.committer),
                                             .upstream = in.Oid("upstream", given.upstream),
                                             .only_checks = given.only_checks};
                REPOTXN_RETURN_IF_ERROR(in.status());
                return DeliverMerge(
                    txn::Rebase(tx->transaction, RepositoryOf(repository), base, tip, how), result);
              });
}

extern "C" repotxn_error* repotxn_cherry_pick(repotxn_tx* tx, repotxn_id repository,
                                              const repotxn_oid* onto, const repotxn_oid* commit,
                                              const repotxn_cherry_pick_options* options,
                                              repotxn_merge_result** result) {
  return Call(
      {{"tx", tx}, {"onto", onto}, {"commit", commit}, {"result", result}}, [&]() -> absl::Status {
        Input in;
        const ObjectId base = in.Oid("onto", *onto), pick = in.Oid("commit", *commit);
        const auto given = in.Sized("options", options);
        const txn::CherryPickOptions how{.reverts = given.reverts,
                                         .parent = given.parent,
                                         .committer = in.Identity(given.committer),
                                         .message = in.Text("message", given.message),
                                         .only_checks = given.only_checks};
        REPOTXN_RETURN_IF_ERROR(in.status());
        return DeliverMerge(
            txn::CherryPick(tx->transaction, RepositoryOf(repository), base, pick, how), result);
      });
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
