// Answers what became of a transaction or request. "Not committed" is said only behind a fence.
#include "txn/commit/outcome_table.h"

#include "absl/cleanup/cleanup.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "objects/error_detail.h"
#include "storage/status_macros.h"
#include "txn/format/transaction_id.h"

namespace repotxn::txn {
namespace {

// The outcome of an id that has no log entry of its own is recorded as that of a reserved request id. Every release can apply
// and expire such an entry.
constexpr absl::string_view kOutcomeRequestPrefix = "repotxn/outcome/";
// A push draws its id before the upload, which may take this long however briefly outcomes are kept.
constexpr absl::Duration kIdLifetimeMin = absl::Hours(1);

std::string OutcomeRequest(const TransactionId& id) { return absl::StrCat(kOutcomeRequestPrefix, id.ToHex()); }

CommitResult Answer(const TransactionId& id, CommitOutcome outcome, absl::Status status) {
  CommitResult result;
  result.outcome = outcome;
  result.transaction_id = id;
  result.status = std::move(status);
  return result;
}

CommitResult CommittedAt(const TransactionId& id, wal::Lsn lsn) {
  CommitResult result = Answer(id, CommitOutcome::kCommitted, absl::OkStatus());
  result.read_lsn = result.lsn = lsn;
  return result;
}

}  // namespace

TransactionId OutcomeTable::NewTransactionId() {
  return DrawTransactionId(*root_->random(), root_->clock()->Now());
}

absl::StatusOr<std::optional<OutcomeTable::KnownOutcome>> OutcomeTable::FindOutcome(const TransactionId& id) {
  const bool is_buffered = empty_commits_.IsBuffered(id);
  REPOTXN_ASSIGN_OR_RETURN(const auto row, state_->rows()->Get(TransactionKey(id), state_->committed_lsn()));
  if (row && row->version != wal::Lsn::Zero()) return KnownOutcome{CommittedAt(id, row->version), true};
  REPOTXN_ASSIGN_OR_RETURN(const auto recorded, RecordedRequest(OutcomeRequest(id), state_->committed_lsn()));
  if (recorded && !recorded->committed()) {
    return KnownOutcome{Answer(id, CommitOutcome::kNotCommitted, absl::NotFoundError("transaction was not committed")), true};
  }
  if (!recorded && !row && !is_buffered) return std::nullopt;
  KnownOutcome empty{CommittedAt(id, wal::Lsn::Zero()), recorded.has_value()};
  empty.result.read_lsn = state_->committed_lsn();
  return empty;
}

absl::StatusOr<std::optional<CommitResult>> OutcomeTable::FindEarlier(absl::string_view request_id, const TransactionId& id) {
  REPOTXN_RETURN_IF_ERROR(root_->CheckNotClosed());
  REPOTXN_ASSIGN_OR_RETURN(auto recorded, RecordedRequest(request_id, state_->committed_lsn()));
  if (recorded || id.IsZero()) return recorded;
  REPOTXN_ASSIGN_OR_RETURN(const auto known, FindOutcome(id));
  // That this id was fenced says nothing about other attempts of the request.
  if (known && (request_id.empty() || known->result.committed())) recorded = known->result;
  return recorded;
}

absl::Status OutcomeTable::CheckIdIsUnused(const TransactionId& id, bool is_retry) {
  if (REPOTXN_PLANT("check.id_reuse")) return absl::OkStatus();
  REPOTXN_ASSIGN_OR_RETURN(const auto known, FindOutcome(id));
  if (known) {
    return absl::FailedPreconditionError(absl::StrCat("transaction id already has the outcome \"",
                                                      CommitOutcomeName(known->result.outcome), "\": expected a new id"));
  }
  if (!is_retry && IsTooOld(id)) {
    return absl::FailedPreconditionError("transaction id is older than the retention time of outcomes: expected a new id");
  }
  return absl::OkStatus();
}

bool OutcomeTable::IsTooOld(const TransactionId& id) {
  // The earlier of the two, so that new ids stay usable after the clock is set back.
  return DrawnAt(id) < std::min(root_->clock()->Now() - std::max(root_->options().outcome_retention, kIdLifetimeMin),
                                expiry_.forgotten_before());
}

CommitResult OutcomeTable::ResultOfRefusedRun(const BeginOptions& options, bool holds_id, absl::Status failure) {
  const TransactionId& id = options.transaction_id;
  const auto answer = [&](CommitOutcome outcome) { return Answer(id, outcome, std::move(failure)); };
  if ((id.IsZero() && options.request_id.empty()) || REPOTXN_PLANT("rest.run_denies_commit"))
    return answer(CommitOutcome::kNotCommitted);
  if (root_->is_closed()) return answer(CommitOutcome::kUnknown);
  // Before the rows are read, since a transaction that ends in between has its row by then.
  const auto state = holds_id || id.IsZero() ? LiveTransactions::State::kFenced : live_.StateOf(id);
  if (CheckRequestId(options.request_id).ok()) {
    const auto recorded = RecordedRequest(options.request_id, state_->committed_lsn());
    if (!recorded.ok()) return answer(CommitOutcome::kUnknown);
    if (*recorded && (*recorded)->committed()) return **recorded;
  }
  if (id.IsZero()) return answer(CommitOutcome::kNotCommitted);
  const auto known = FindOutcome(id);
  if (!known.ok()) return answer(CommitOutcome::kUnknown);
  if (*known) return (*known)->result.committed() ? (*known)->result : answer(CommitOutcome::kNotCommitted);
  if (state == LiveTransactions::State::kLive) return answer(CommitOutcome::kPending);
  const bool is_lost = state == LiveTransactions::State::kUnknown || IsTooOld(id);
  return answer(is_lost ? CommitOutcome::kUnknown : CommitOutcome::kNotCommitted);
}

absl::Status OutcomeTable::CheckRequestId(absl::string_view request_id) {
  if (!absl::StartsWith(request_id, kOutcomeRequestPrefix)) return absl::OkStatus();
  return absl::InvalidArgumentError(absl::StrCat("request ids that start with ", kOutcomeRequestPrefix, " are reserved"));
}

CommitResult OutcomeTable::OutcomeOf(const TransactionId& id, absl::FunctionRef<bool()> is_follower, Recorder record) {
  if (root_->is_closed()) return Answer(id, CommitOutcome::kUnknown, root_->CheckNotClosed());
  // Fence, then look: whatever was committed before the fence has its row.
  const LiveTransactions::State state = live_.Fence(id);
  if (state == LiveTransactions::State::kLive) return Answer(id, CommitOutcome::kPending, absl::OkStatus());
  const auto unfence = absl::MakeCleanup([&] {
    if (state == LiveTransactions::State::kFenced) live_.Unfence(id);
  });
  const auto unknown = [&id](absl::Status why) { return Answer(id, CommitOutcome::kUnknown, std::move(why)); };
  while (true) {
    const auto found = FindOutcome(id);
    if (!found.ok()) return unknown(found.status());
    const std::optional<KnownOutcome>& known = *found;
    if (known && known->is_in_log) return known->result;
    if (state == LiveTransactions::State::kUnknown) {
      return unknown(absl::UnavailableError("outcome is unknown until the store is reopened"));
    }
    if (is_follower()) {
      return known ? known->result
                   : unknown(absl::UnavailableError(
                         "outcome is unknown on this node: query the node that owns the store"));
    }
    if (!known && DrawnAt(id) < expiry_.OldestKnown())
      return unknown(absl::OutOfRangeError("outcome is older than the retention time"));
    // The answer has to hold after a restart and on the next owner, so it goes through the log first.
    const absl::Status recorded = record(OutcomeRequest(id), /*is_fence=*/!known);
    if (!recorded.ok() && !absl::IsAborted(recorded)) return unknown(recorded);
  }
}

absl::StatusOr<std::optional<CommitResult>> OutcomeTable::RecordedRequest(absl::string_view request_id, wal::Lsn at) {
  if (request_id.empty()) return std::optional<CommitResult>();
  REPOTXN_ASSIGN_OR_RETURN(const std::optional<Row> row, state_->rows()->Get(RequestKey(request_id), at));
  if (!row) return std::optional<CommitResult>();
  REPOTXN_ASSIGN_OR_RETURN(const RequestRow request, DecodeRequestRow(row->value));
  if (request.committed) return std::optional<CommitResult>(CommittedAt(*request.committed, row->version));
  return std::optional<CommitResult>(
      Answer(TransactionId(), CommitOutcome::kNotCommitted,
             objects::WithDetail(absl::FailedPreconditionError(
                                     "request id can no longer be used: a query has reported it as not committed"),
                                 "fenced", "request")));
}

CommitResult OutcomeTable::OutcomeOfRequest(absl::string_view request_id, absl::Time issued_at, Recorder record) {
  if (absl::Status valid = CheckRequestId(request_id); !valid.ok()) {
    return Answer(TransactionId(), CommitOutcome::kUnknown, std::move(valid));
  }
  while (true) {
    auto recorded = RecordedRequest(request_id, state_->committed_lsn());
    if (!recorded.ok()) return Answer(TransactionId(), CommitOutcome::kUnknown, recorded.status());
    if (*recorded) return **std::move(recorded);
    if (live_.HasRequest(request_id)) {
      return Answer(TransactionId(), CommitOutcome::kPending, absl::OkStatus());
    }
    if (issued_at < expiry_.OldestKnown()) {
      return Answer(TransactionId(), CommitOutcome::kUnknown,
                    absl::OutOfRangeError("outcome is older than the retention time"));
    }
    // The fence is an entry of its own: it meets a commit of this request, so one of the two comes first.
    const absl::Status fenced = record(request_id, /*is_fence=*/true);
    if (fenced.ok()) {
      return Answer(TransactionId(), CommitOutcome::kNotCommitted,
                    absl::NotFoundError("request was not committed"));
    }
    if (!absl::IsAborted(fenced)) return Answer(TransactionId(), CommitOutcome::kUnknown, fenced);
  }
}

void OutcomeTable::LeaveCall(TransactionLife* life) {
  if (life->LeaveCall(root_->clock()->Monotonic())) Release(life);
}

void OutcomeTable::Release(TransactionLife* life) {
  if (!state_->registry()->Close(life) || life->is_attempt()) return;
  live_.KeepListed(life->id(), state_->registry()->RecordOfGitWait(life->id()));
  live_.GiveUp(life->id());
}

}  // namespace repotxn::txn
