#include "bindings/c/results.h"

#include <utility>

#include "absl/strings/cord.h"
#include "absl/strings/str_cat.h"
#include "locks/verdict.h"
#include "storage/base/client_message.h"
#include "txn/format/lost_race.h"
#include "txn/state/usability.h"

namespace repotxn::capi {
namespace {

static_assert(REPOTXN_ABORTED == static_cast<int>(absl::StatusCode::kAborted));
static_assert(REPOTXN_UNAUTHENTICATED == static_cast<int>(absl::StatusCode::kUnauthenticated));

constexpr char kOutOfMemory[] = "out of memory";

ResultMemory* MemoryOf(void* result) { return static_cast<ResultMemory**>(result)[-1]; }

int32_t StateOf(txn::CommitOutcome outcome) {
  switch (outcome) {
    case txn::CommitOutcome::kCommitted:
      return REPOTXN_OUTCOME_COMMITTED;
    case txn::CommitOutcome::kNotCommitted:
      return REPOTXN_OUTCOME_NOT_COMMITTED;
    case txn::CommitOutcome::kPending:
      return REPOTXN_OUTCOME_PENDING;
    case txn::CommitOutcome::kUnknown:
      break;
  }
  return REPOTXN_OUTCOME_UNKNOWN;
}

}  // namespace

repotxn_bytes Output::Bytes(absl::string_view bytes) {
  char* const copy = static_cast<char*>(Allocate(bytes.size() + 1));
  copy[bytes.copy(copy, bytes.size())] = '\0';
  return {copy, bytes.size()};
}

repotxn_strings Output::Strings(const std::vector<std::string>& strings) {
  return {Array(strings, [this](const std::string& text) { return Bytes(text); }), strings.size()};
}

repotxn_oids Output::Oids(const std::vector<ObjectId>& oids) {
  return {Array(oids, [](const ObjectId& oid) { return ToC(oid); }), oids.size()};
}

repotxn_ref_value Output::RefValue(const refs::RefValue& value) {
  return {ToC(value.oid()), Bytes(value.is_symbolic() ? value.target().text() : "")};
}

repotxn_bytes Output::Hold(std::shared_ptr<const std::string> content) {
  REPOTXN_DCHECK(memory_->content == nullptr);
  memory_->content = std::move(content);
  return Borrow(*memory_->content);
}

repotxn_oid ToC(const ObjectId& oid) {
  repotxn_oid result = {};
  if (!oid.IsZero()) repotxn::internal::WriteHex(oid.bytes(), result.hex);
  return result;
}

repotxn_outcome ToC(const txn::CommitResult& result) {
  return {StateOf(result.outcome), result.attempts, result.lsn.value(), ToC(result.transaction_id)};
}

repotxn_error* OutOfMemory() noexcept {
  static repotxn_error error = {REPOTXN_RESOURCE_EXHAUSTED,
                                {kOutOfMemory, sizeof(kOutOfMemory) - 1},
                                nullptr,
                                {kOutOfMemory, sizeof(kOutOfMemory) - 1}};
  return &error;
}

repotxn_error* NewError(const absl::Status& status) noexcept try {
  if (status.ok()) return nullptr;
  // Many messages are constant, and have their names and values in payloads, which are text.
  std::string message(status.message());
  status.ForEachPayload([&](absl::string_view url, const absl::Cord& payload) {
    if (url == txn::kUnusablePayload || url == txn::kLostRacePayload ||
        url == storage::kClientMessagePayload)
      return;
    absl::StrAppend(&message, " (", std::string(payload), ")");
  });
  Output out;
  repotxn_error error = {static_cast<int32_t>(status.code()), out.Bytes(message), nullptr, {}};
  if (const auto conflict = locks::ConflictDetailOf(status)) {
    error.conflict = out.Copy(repotxn_conflict{
        out.Bytes(conflict->rule_text()), out.Bytes(conflict->key), conflict->snapshot_lsn.value(),
        conflict->conflicting_lsn.value(), ToC(conflict->conflicting_transaction)});
  }
  // The payloads of these errors may concern another repository too.
  const bool tells_more = storage::HasHostText(status) || error.conflict != nullptr;
  error.client_message = tells_more ? out.Bytes(storage::ClientMessage(status)) : error.message;
  repotxn_error* const result = out.Release(error);
  MemoryOf(result)->status = status;
  return result;
} catch (...) {
  return OutOfMemory();
}

absl::Status TakeError(repotxn_error* error) {
  if (error == nullptr) return absl::OkStatus();
  if (error == OutOfMemory()) return absl::ResourceExhaustedError(kOutOfMemory);
  absl::Status status = std::move(MemoryOf(error)->status);
  REPOTXN_DCHECK(!status.ok());
  repotxn_free(error);
  return status;
}

extern "C" void repotxn_free(void* result) {
  if (result != nullptr && result != OutOfMemory()) delete MemoryOf(result);
}

}  // namespace repotxn::capi
