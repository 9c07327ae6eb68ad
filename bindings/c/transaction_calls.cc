// Begins and commits transactions for the C interface.
#include <array>
#include <string>
#include <utility>

#include "absl/time/clock.h"
#include "bindings/c/arguments.h"
#include "bindings/c/handles.h"
#include "bindings/c/results.h"
#include "storage/status_macros.h"
#include "txn/calls/first_attempt.h"

namespace repotxn::capi {
namespace {

struct TransactionSettings {
  void Annotate(txn::Transaction& transaction) const {
    if (!actor.empty() || !origin.empty()) transaction.SetActor(actor, origin);
  }

  txn::RunOptions run;
  std::string actor, origin;
};

absl::StatusOr<TransactionSettings> SettingsOf(const repotxn_tx_options* options) {
  Input in;
  const auto given = in.Sized("options", options);
  TransactionSettings settings;
  settings.actor = in.Text("actor", given.actor);
  settings.origin = in.Text("origin", given.origin);
  txn::RunOptions& run = settings.run;
  run.retries_max = static_cast<int>(in.Number("retries", given.retries, run.retries_max));
  if (given.read_only) run.begin.access = txn::Access::kReadOnly;
  if (given.timeout_ms != 0) run.begin.deadline = absl::Now() + in.Timeout(given.timeout_ms);
  run.begin.cancellation = repotxn_cancel::TokenOf(given.cancel);
  run.begin.request_id = in.Text("request id", given.request_id);
  run.begin.transaction_id = TransactionId(std::to_array(given.transaction_id.bytes));
  run.begin.at_least = wal::Lsn(given.at_least_lsn);
  run.begin.allows_stale_reads = given.allows_stale_reads;
  REPOTXN_RETURN_IF_ERROR(in.status());
  return settings;
}

void Presume(int32_t state, repotxn_outcome* outcome) {
  if (outcome != nullptr) *outcome = {state, 0, 0, {}};
}

absl::Status Commit(repotxn_outcome* outcome, absl::FunctionRef<txn::CommitResult()> commit) {
  // After an exception nobody can tell how far the commit has got.
  Presume(REPOTXN_OUTCOME_UNKNOWN, outcome);
  const txn::CommitResult result = commit();
  if (outcome != nullptr) *outcome = ToC(result);
  REPOTXN_DCHECK(result.committed() || !result.status.ok());
  return result.status;
}

absl::Status Answer(const txn::CommitResult& result, repotxn_outcome* outcome) {
  *outcome = ToC(result);
  return result.outcome == txn::CommitOutcome::kUnknown ? result.status : absl::OkStatus();
}

absl::Status CheckOwned(const repotxn_tx& tx) {
  if (tx.owned != nullptr) return absl::OkStatus();
  return absl::FailedPreconditionError(
      "cannot commit the transaction of a callback: it commits when the callback has returned");
}

repotxn_error* BeginWith(decltype(&txn::BeginFirstAttempt) begin, repotxn_store* store,
                         const repotxn_tx_options* options, repotxn_tx** tx, repotxn_id* id) {
  return Call({{"store", store}, {"tx", tx}}, [&]() -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(const TransactionSettings settings, SettingsOf(options));
    REPOTXN_ASSIGN_OR_RETURN(auto owned, begin(store->open->store(), settings.run));
    txn::Transaction& transaction = *owned;
    settings.Annotate(transaction);
    if (id != nullptr) *id = ToC(transaction.id());
    *tx = new repotxn_tx{transaction, store->open, std::move(owned)};
    return absl::OkStatus();
  });
}

}  // namespace

extern "C" repotxn_error* repotxn_run(repotxn_store* store, const repotxn_tx_options* options,
                                      repotxn_body_fn body, void* context,
                                      repotxn_outcome* outcome) {
  bool is_repeat = false;
  return repotxn_run_request(store, options, body, context, outcome, &is_repeat);
}

extern "C" repotxn_error* repotxn_run_request(repotxn_store* store,
                                              const repotxn_tx_options* options,
                                              repotxn_body_fn body, void* context,
                                              repotxn_outcome* outcome, bool* is_repeat) {
  Presume(REPOTXN_OUTCOME_NOT_COMMITTED, outcome);
  if (is_repeat != nullptr) *is_repeat = false;
  return Call({{"store", store}, {"body", body}, {"is_repeat", is_repeat}}, [&]() -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(const TransactionSettings settings, SettingsOf(options));
    const auto attempt = [&](txn::Transaction& transaction) {
      settings.Annotate(transaction);
      repotxn_tx lent{transaction};
      return TakeError(body(context, &lent));
    };
    return Commit(outcome, [&] {
      txn::CommitResult result = store->open->store().Run(settings.run, attempt);
      *is_repeat = result.is_repeat;
      return result;
    });
  });
}

extern "C" repotxn_error* repotxn_committed_lsn(repotxn_store* store, uint64_t* lsn) {
  return Call({{"store", store}, {"lsn", lsn}}, [&] {
    REPOTXN_RETURN_IF_ERROR(store->open->CheckOpen());
    *lsn = store->open->store().committed_lsn().value();
    return absl::OkStatus();
  });
}

extern "C" repotxn_error* repotxn_begin(repotxn_store* store, const repotxn_tx_options* options,
                                        repotxn_tx** tx, repotxn_id* id) {
  const auto begin = [](txn::Store& in, const txn::RunOptions& run) { return in.Begin(run.begin); };
  return BeginWith(begin, store, options, tx, id);
}

extern "C" repotxn_error* repotxn_begin_first_attempt(repotxn_store* store,
                                                      const repotxn_tx_options* options,
                                                      repotxn_tx** tx, repotxn_id* id) {
  return BeginWith(txn::BeginFirstAttempt, store, options, tx, id);
}

extern "C" repotxn_error* repotxn_tx_confirm(repotxn_tx* tx) {
  return Call({{"tx", tx}}, [&] { return tx->transaction.Confirm(); });
}

extern "C" repotxn_error* repotxn_tx_commit(repotxn_tx* tx, repotxn_outcome* outcome) {
  Presume(REPOTXN_OUTCOME_NOT_COMMITTED, outcome);
  return Call({{"tx", tx}}, [&] {
    REPOTXN_RETURN_IF_ERROR(CheckOwned(*tx));
    return Commit(outcome, [&] { return tx->transaction.Commit(); });
  });
}

extern "C" repotxn_error* repotxn_tx_commit_async(repotxn_tx* tx, repotxn_done_fn done,
                                                  void* context) {
  return Call({{"tx", tx}, {"done", done}}, [&] {
    REPOTXN_RETURN_IF_ERROR(CheckOwned(*tx));
    // Closing waits only for earlier callbacks. A later one could free the last handle, and so
    // destroy the store on its own thread.
    REPOTXN_RETURN_IF_ERROR(tx->open->CheckOpen());
    tx->transaction.CommitAsync([done, context](const txn::CommitResult& result) {
      const repotxn_outcome outcome = ToC(result);
      done(context, &outcome, NewError(result.status));
    });
    return absl::OkStatus();
  });
}

extern "C" void repotxn_tx_free(repotxn_tx* tx) {
  if (tx != nullptr && tx->owned != nullptr) delete tx;
}

extern "C" repotxn_error* repotxn_new_transaction_id(repotxn_store* store, repotxn_id* id) {
  return Call({{"store", store}, {"id", id}}, [&] {
    REPOTXN_RETURN_IF_ERROR(store->open->CheckOpen());
    *id = ToC(store->open->store().NewTransactionId());
    return absl::OkStatus();
  });
}

extern "C" repotxn_error* repotxn_outcome_of(repotxn_store* store, repotxn_id id,
                                             repotxn_outcome* outcome) {
  Presume(REPOTXN_OUTCOME_UNKNOWN, outcome);
  return Call({{"store", store}, {"outcome", outcome}}, [&] {
    return Answer(store->open->store().OutcomeOf(TransactionId(std::to_array(id.bytes))), outcome);
  });
}

extern "C" repotxn_error* repotxn_outcome_of_request(repotxn_store* store, repotxn_bytes request_id,
                                                     int64_t issued_at_ms,
                                                     repotxn_outcome* outcome) {
  Presume(REPOTXN_OUTCOME_UNKNOWN, outcome);
  return Call({{"store", store}, {"request_id", request_id}, {"outcome", outcome}}, [&] {
    const absl::Time issued_at = absl::FromUnixMillis(issued_at_ms);
    return Answer(store->open->store().OutcomeOfRequest(View(request_id), issued_at), outcome);
  });
}

}  // namespace repotxn::capi
