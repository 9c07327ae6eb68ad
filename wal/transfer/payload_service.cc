#include "wal/transfer/payload_service.h"

#include <algorithm>
#include <memory>
#include <utility>
#include <vector>

#include "storage/status_macros.h"
#include "wal/transfer/payload_message.h"
#include "wal/transfer/payload_reader.h"

namespace repotxn::wal {
namespace {

// Reads of 256 KiB between two signs of life.
constexpr int kReadsPerSign = 64;
constexpr absl::Duration kTimePerSign = absl::Seconds(1);

std::function<void()> SignsOfLife(const ByteSink& reply) {
  return [&reply, reads = 0]() mutable {
    if (++reads % kReadsPerSign != 0) return;
    IgnoreBecause(reply("."), "what is found out about the file is worth it without the caller");
  };
}

}  // namespace

PayloadService::PayloadService(PeerLink* link, storage::FileSystem* file_system, PayloadStore* store,
                               PayloadArrivals* arrivals, std::function<bool(const TransactionId&)> is_needed, storage::Clock* clock)
    : link_(link), file_system_(file_system), store_(store), arrivals_(arrivals), is_needed_(std::move(is_needed)), clock_(clock) {
  link->Serve(kPayloadBatchMethod, [this](const PeerRequest& request, const ByteSource& /*body*/,
                                          const ByteSink& /*reply*/) { return Batch(request); });
  link->Serve(kPayloadHeldMethod, [this](const PeerRequest& request, const ByteSource& /*body*/,
                                         const ByteSink& reply) { return Held(request, reply); });
  link->Serve(kPayloadStageMethod, [this](const PeerRequest& request, const ByteSource& body,
                                          const ByteSink& reply) { return Stage(request, body, reply); });
  link->Serve(kPayloadFetchMethod, [this](const PeerRequest& request, const ByteSource& /*body*/,
                                          const ByteSink& reply) { return Fetch(request, reply); });
  link->Serve(kPayloadDiscardMethod, [this](const PeerRequest& request, const ByteSource& /*body*/,
                                            const ByteSink& /*reply*/) { return Discard(request); });
}

PayloadService::~PayloadService() {
  for (const absl::string_view method :
       {kPayloadHeldMethod, kPayloadStageMethod, kPayloadBatchMethod, kPayloadFetchMethod, kPayloadDiscardMethod}) {
    link_->Serve(method, nullptr);
  }
}

NodeName PayloadService::sender() {
  const storage::MutexLock lock(&mutex_);
  return sender_;
}

void PayloadService::ForgetSender() {
  const storage::MutexLock lock(&mutex_);
  sender_ = NodeName();
}

absl::Status PayloadService::Admit(const NodeName& sender, uint64_t epoch) {
  const storage::MutexLock lock(&mutex_);
  if (epoch < newest_epoch_) return absl::FailedPreconditionError("stale epoch");
  newest_epoch_ = epoch;
  sender_ = sender;
  return absl::OkStatus();
}

absl::StatusOr<std::string> PayloadService::Held(const PeerRequest& request, const ByteSink& reply) {
  REPOTXN_ASSIGN_OR_RETURN(const PayloadRequest asked, DecodePayloadRequest(request.header));
  REPOTXN_RETURN_IF_ERROR(Admit(request.from, asked.epoch));
  std::vector<PayloadFile> files;
  for (const PayloadRest& rest : asked.files) files.push_back(rest.file);
  const std::unique_ptr<PayloadArrival> arrival =
      arrivals_->Begin(asked.id, request.from.text(), SignsOfLife(reply));
  REPOTXN_ASSIGN_OR_RETURN(const std::vector<int64_t> held, arrival->Held(files));
  return EncodeHeld(held);
}

absl::StatusOr<std::string> PayloadService::Stage(const PeerRequest& request, const ByteSource& body,
                                                  const ByteSink& reply) {
  REPOTXN_ASSIGN_OR_RETURN(PayloadRequest sent, DecodePayloadRequest(request.header));
  REPOTXN_RETURN_IF_ERROR(Admit(request.from, sent.epoch));
  const std::unique_ptr<PayloadArrival> arrival =
      arrivals_->Begin(sent.id, request.from.text(), SignsOfLife(reply));
  REPOTXN_RETURN_IF_ERROR(arrival->Expect(std::move(sent.files)));
  const auto now = [this] { return clock_ != nullptr ? clock_->Monotonic() : absl::ZeroDuration(); };
  absl::Duration signed_at = now();
  while (true) {
    REPOTXN_ASSIGN_OR_RETURN(const std::string chunk, body());
    if (chunk.empty()) break;
    REPOTXN_RETURN_IF_ERROR(arrival->Take(chunk));
    if (now() - signed_at < kTimePerSign) continue;
    signed_at = now();
    REPOTXN_RETURN_IF_ERROR(reply("."));
  }
  REPOTXN_RETURN_IF_ERROR(arrival->Finish());
  return std::string();
}

absl::StatusOr<std::string> PayloadService::Batch(const PeerRequest& request) {
  REPOTXN_ASSIGN_OR_RETURN(std::vector<BatchedPayload> batch, DecodeBatch(request.header));
  std::vector<absl::Status> outcomes(batch.size());
  std::vector<std::unique_ptr<PayloadArrival>> arrivals(batch.size());
  // All begin before the disk can hold one up, so that a sender that gives up can call off each of them.
  for (size_t i = 0; i < batch.size(); ++i) {
    outcomes[i] = Admit(request.from, batch[i].request.epoch);
    if (outcomes[i].ok()) arrivals[i] = arrivals_->Begin(batch[i].request.id, request.from.text());
  }
  for (size_t i = 0; i < batch.size(); ++i) {
    if (outcomes[i].ok()) outcomes[i] = arrivals[i]->TakeWhole(std::move(batch[i].request.files), batch[i].content);
  }
  // The first to finish syncs the journal for all.
  std::string answer;
  for (size_t i = 0; i < batch.size(); ++i) {
    if (outcomes[i].ok()) outcomes[i] = arrivals[i]->Finish();
    answer.push_back(static_cast<char>(outcomes[i].code()));
  }
  return answer;
}

absl::StatusOr<std::string> PayloadService::Fetch(const PeerRequest& request, const ByteSink& reply) {
  REPOTXN_ASSIGN_OR_RETURN(PayloadRequest wanted, DecodePayloadRequest(request.header));
  PayloadReader reader(file_system_, store_, wanted.id, std::move(wanted.files));
  while (true) {
    const absl::StatusOr<std::string> chunk = reader.Next();
    // Not kNotFound: that is what a link says of a node that it does not know.
    if (absl::IsNotFound(chunk.status())) return absl::DataLossError("payload file is not on this node");
    REPOTXN_RETURN_IF_ERROR(chunk.status());
    if (chunk->empty()) return std::string();
    REPOTXN_RETURN_IF_ERROR(reply(*chunk));
  }
}

absl::StatusOr<std::string> PayloadService::Discard(const PeerRequest& request) {
  REPOTXN_ASSIGN_OR_RETURN(const PayloadRequest discarded, DecodePayloadRequest(request.header));
  REPOTXN_RETURN_IF_ERROR(Admit(request.from, discarded.epoch));
  if (is_needed_ && is_needed_(discarded.id)) {
    return absl::FailedPreconditionError("cannot discard the payload of a committed entry");
  }
  REPOTXN_RETURN_IF_ERROR(arrivals_->Remove(discarded.id));
  return std::string();
}

}  // namespace repotxn::wal
