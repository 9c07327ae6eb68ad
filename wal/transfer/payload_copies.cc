#include "wal/transfer/payload_copies.h"

#include <algorithm>
#include <atomic>
#include <string>
#include <utility>

#include "absl/cleanup/cleanup.h"
#include "storage/base/steady_cond_var.h"
#include "storage/status_macros.h"
#include "wal/transfer/payload_message.h"
#include "wal/transfer/payload_reader.h"

namespace repotxn::wal {
namespace {

// A discard without an answer is repeated, so there is no reason to wait long.
constexpr absl::Duration kDiscardTimeout = absl::Seconds(10);

std::vector<PayloadFile> InOrder(absl::Span<const PayloadFile> files) {
  std::vector<PayloadFile> sorted(files.begin(), files.end());
  std::sort(sorted.begin(), sorted.end(), [](const auto& a, const auto& b) { return a.index < b.index; });
  sorted.erase(std::unique(sorted.begin(), sorted.end()), sorted.end());
  return sorted;
}

// At most as many files at once as fit into a request.
absl::Status ForEachRequest(absl::Span<const PayloadFile> files,
                            absl::FunctionRef<absl::Status(absl::Span<const PayloadFile>)> handle) {
  for (size_t first = 0; first < files.size(); first += kPayloadRequestFilesMax) {
    REPOTXN_RETURN_IF_ERROR(handle(files.subspan(first, kPayloadRequestFilesMax)));
  }
  return absl::OkStatus();
}

std::vector<PayloadRest> MissingOf(absl::Span<const PayloadFile> files, absl::Span<const int64_t> held) {
  std::vector<PayloadRest> missing;
  for (size_t i = 0; i < files.size(); ++i) {
    if (held[i] != kHeldWhole) missing.push_back({files[i], held[i]});
  }
  return missing;
}

bool IsResumed(absl::Span<const PayloadRest> rests) {
  return std::any_of(rests.begin(), rests.end(), [](const PayloadRest& rest) { return rest.offset > 0; });
}

}  // namespace

// One call of Stage(): lives until its last node has answered.
class PayloadCopies::Staging {
 public:
  Staging(const TransactionId& transaction, std::vector<PayloadFile> payload, uint64_t owner_epoch, size_t nodes,
          absl::Duration silence_max)
      : id(transaction), files(std::move(payload)), epoch(owner_epoch), timeout(silence_max), unanswered_(nodes) {}

  const TransactionId id;
  const std::vector<PayloadFile> files;
  const uint64_t epoch;
  const absl::Duration timeout;
  std::atomic<bool> is_called_off{false};
  // Grows with every byte in either direction.
  std::atomic<uint64_t> chunks{0};
  // Takes signs of life.
  const ByteSink alive = [this](absl::string_view) {
    ++chunks;
    return absl::OkStatus();
  };

  void Answered(const NodeName& node, bool has_acknowledged) ABSL_LOCKS_EXCLUDED(mutex_) {
    const storage::MutexLock lock(&mutex_);
    if (has_acknowledged) acknowledged_.push_back(node);
    --unanswered_;
    changed_.SignalAll();
  }

  std::vector<NodeName> Await(size_t wanted) ABSL_LOCKS_EXCLUDED(mutex_) {
    const storage::MutexLock lock(&mutex_);
    while (acknowledged_.size() < wanted && unanswered_ > 0) {
      const uint64_t before = chunks.load();
      const size_t unanswered_before = unanswered_;
      const bool is_over = changed_.WaitFor(&mutex_, timeout);
      if (is_over && chunks.load() == before && unanswered_ == unanswered_before) break;
    }
    return acknowledged_;
  }

 private:
  storage::Mutex mutex_{storage::MutexRank::kLeaf};
  storage::SteadyCondVar changed_;
  std::vector<NodeName> acknowledged_ ABSL_GUARDED_BY(mutex_);
  size_t unanswered_ ABSL_GUARDED_BY(mutex_);
};

PayloadCopies::PayloadCopies(PeerLink* link, storage::FileSystem* file_system, PayloadStore* store, Options options)
    : link_(link),
      file_system_(file_system),
      store_(store),
      options_(std::move(options)),
      arrivals_(file_system, store),
      service_(link, file_system, store, &arrivals_, options_.is_needed),
      calls_(options_.calls) {}

PayloadCopies::~PayloadCopies() { CallOff(std::nullopt); }

std::vector<NodeName> PayloadCopies::Stage(const TransactionId& id, absl::Span<const PayloadFile> files,
                                           uint64_t epoch, absl::Span<const NodeName> nodes, size_t wanted,
                                           absl::Duration timeout) {
  const auto staging = std::make_shared<Staging>(id, InOrder(files), epoch, nodes.size(), timeout);
  {
    const storage::MutexLock lock(&mutex_);
    std::erase_if(stagings_, [](const auto& s) { return s.expired(); });
    stagings_.push_back(staging);
  }
  for (const NodeName& node : nodes) {
    discards_.Cancel({node, id, epoch});
    const auto finish = [this, staging, node](const absl::Status& sent) {
      if (!sent.ok() && options_.on_refusal) options_.on_refusal(node, sent);
      staging->Answered(node, sent.ok());
    };
    const bool is_added = calls_.Add(node, id, [this, staging, node, finish] { finish(Send(*staging, node)); });
    if (!is_added) finish(absl::ResourceExhaustedError("too many calls are queued for this node"));
  }
  return staging->Await(wanted);
}

absl::Status PayloadCopies::Send(Staging& staging, const NodeName& node) {
  if (discards_.MayStillRun({node, staging.id, staging.epoch})) {
    return absl::UnavailableError("the node has not confirmed that it discarded an earlier attempt's payload");
  }
  return ForEachRequest(staging.files,
                        [&](absl::Span<const PayloadFile> files) { return SendFiles(staging, node, files); });
}

absl::Status PayloadCopies::SendFiles(Staging& staging, const NodeName& node, absl::Span<const PayloadFile> files) {
  std::vector<PayloadRest> rests = MissingOf(files, std::vector<int64_t>(files.size(), 0));
  int64_t room = options_.unasked_bytes_max;
  for (const PayloadRest& rest : rests) room = rest.bytes() > room ? -1 : room - rest.bytes();
  if (room >= 0) return SendRests(staging, node, std::move(rests));

  REPOTXN_ASSIGN_OR_RETURN(rests, Ask(staging, node, files));
  if (rests.empty()) return absl::OkStatus();
  const bool is_resumed = IsResumed(rests);
  const absl::Status sent = SendRests(staging, node, std::move(rests));
  if (!is_resumed || !absl::IsDataLoss(sent)) return sent;
  // What the node had was not the beginning of this file, and is gone.
  REPOTXN_ASSIGN_OR_RETURN(rests, Ask(staging, node, files));
  return SendRests(staging, node, std::move(rests));
}

absl::StatusOr<std::vector<PayloadRest>> PayloadCopies::Ask(const Staging& staging, const NodeName& node,
                                                            absl::Span<const PayloadFile> files) {
  const PayloadRequest question{staging.id, staging.epoch,
                                MissingOf(files, std::vector<int64_t>(files.size(), 0))};
  REPOTXN_ASSIGN_OR_RETURN(const std::string answer,
                           link_->Call(node, kPayloadHeldMethod, EncodePayloadRequest(question), nullptr, staging.alive,
                                       staging.timeout));
  REPOTXN_ASSIGN_OR_RETURN(const std::vector<int64_t> held, DecodeHeld(answer, files));
  return MissingOf(files, held);
}

absl::Status PayloadCopies::SendRests(Staging& staging, const NodeName& node, std::vector<PayloadRest> rests) {
  const std::string header = EncodePayloadRequest({staging.id, staging.epoch, rests});
  PayloadReader reader(file_system_, store_, staging.id, std::move(rests));
  const ByteSource body = [&]() -> absl::StatusOr<std::string> {
    if (staging.is_called_off.load()) return absl::CancelledError("payload is no longer needed");
    ++staging.chunks;
    absl::StatusOr<std::string> bytes = reader.Next();
    if (bytes.ok()) bytes_sent_.fetch_add(static_cast<int64_t>(bytes->size()), std::memory_order_relaxed);
    return bytes;
  };
  return link_->Call(node, kPayloadStageMethod, header, body, staging.alive, staging.timeout).status();
}

void PayloadCopies::CallOff(std::optional<TransactionId> id) {
  const storage::MutexLock lock(&mutex_);
  for (const std::weak_ptr<Staging>& known : stagings_) {
    const std::shared_ptr<Staging> staging = known.lock();
    if (staging != nullptr && (!id.has_value() || staging->id == *id)) staging->is_called_off.store(true);
  }
}

void PayloadCopies::Discard(const TransactionId& id, uint64_t epoch, absl::Span<const NodeName> nodes) {
  CallOff(id);
  for (const NodeName& node : nodes) SendDiscard(discards_.Begin({node, id, epoch}));
}

void PayloadCopies::RepeatDiscards(uint64_t epoch, absl::Span<const NodeName> nodes) {
  for (const PendingDiscards::Call& call : discards_.TakeRepeats(epoch, nodes)) SendDiscard(call);
}

void PayloadCopies::SendDiscard(const PendingDiscards::Call& call) {
  // Behind what is being sent to the node; not made when too much waits there.
  const bool is_added = calls_.Add(call.key.node, call.key.id, [this, call] {
    const auto& [node, id, epoch] = call.key;
    const auto answer = link_->Call(node, kPayloadDiscardMethod, EncodePayloadRequest({id, epoch, {}}), nullptr, nullptr,
                                    kDiscardTimeout);
    const bool is_answered = answer.ok() || absl::IsFailedPrecondition(answer.status());
    discards_.End(call, is_answered ? PendingDiscards::Result::kAnswered : PendingDiscards::Result::kUnanswered);
    if (!answer.ok() && options_.on_refusal) options_.on_refusal(node, answer.status());
  });
  if (!is_added) discards_.End(call, PendingDiscards::Result::kNotSent);
}

absl::Status PayloadCopies::Fetch(const TransactionId& id, absl::Span<const PayloadFile> files,
                                  absl::Span<const NodeName> nodes, absl::Duration timeout) {
  {
    const storage::MutexLock lock(&mutex_);
    while (!fetching_.insert(id).second) fetched_.Wait(&mutex_);
  }
  const absl::Cleanup done = [&] {
    const storage::MutexLock lock(&mutex_);
    fetching_.erase(id);
    fetched_.SignalAll();
  };
  // No node's: a node that stages the same files meanwhile is not disturbed.
  const std::unique_ptr<PayloadArrival> arrival = arrivals_.Begin(id, "");
  return ForEachRequest(InOrder(files), [&](absl::Span<const PayloadFile> some) -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(const std::vector<int64_t> held, arrival->Held(some));
    REPOTXN_RETURN_IF_ERROR(arrival->Expect(MissingOf(some, held)));
    return FetchMissing(*arrival, id, nodes, timeout);
  });
}

absl::Status PayloadCopies::FetchMissing(PayloadArrival& arrival, const TransactionId& id,
                                         absl::Span<const NodeName> nodes, absl::Duration timeout) {
  // Parts may hold all the bytes already.
  if (arrival.Finish().ok()) return absl::OkStatus();
  // One that is silent holds nobody up for long while another may have it.
  const absl::Status fetched = FetchFromAny(arrival, id, nodes, timeout / 8);
  return absl::IsUnavailable(fetched) ? FetchFromAny(arrival, id, nodes, timeout) : fetched;
}

absl::Status PayloadCopies::FetchFromAny(PayloadArrival& arrival, const TransactionId& id,
                                         absl::Span<const NodeName> nodes, absl::Duration timeout) {
  bool were_all_asked = !nodes.empty();
  size_t missing_before = 0;
  // Again as long as somebody had something: one node may have what another lacks.
  do {
    missing_before = arrival.missing().size();
    for (const NodeName& node : SilentLast(nodes)) {
      const absl::Status fetched = FetchFrom(arrival, id, node, timeout);
      const bool is_silent = absl::IsUnavailable(fetched);
      NoteSilent(node, is_silent);
      if (!absl::IsDataLoss(fetched) && !is_silent) return fetched;
      if (is_silent) were_all_asked = false;
    }
  } while (arrival.missing().size() < missing_before);
  return were_all_asked ? absl::DataLossError("no node has this payload")
                        : absl::UnavailableError("no node that may have this payload could be reached");
}

std::vector<NodeName> PayloadCopies::SilentLast(absl::Span<const NodeName> nodes) const {
  std::vector<NodeName> answering, silent;
  const storage::MutexLock lock(&mutex_);
  for (const NodeName& node : nodes) (silent_.contains(node) ? silent : answering).push_back(node);
  answering.insert(answering.end(), silent.begin(), silent.end());
  return answering;
}

void PayloadCopies::NoteSilent(const NodeName& node, bool is_silent) {
  const storage::MutexLock lock(&mutex_);
  if (is_silent) {
    silent_.insert(node);
  } else {
    silent_.erase(node);
  }
}

absl::Status PayloadCopies::FetchFrom(PayloadArrival& arrival, const TransactionId& id, const NodeName& node,
                                      absl::Duration timeout) {
  for (int attempt = 1;; ++attempt) {
    const std::vector<PayloadRest> missing = arrival.missing();
    absl::Status taken;
    const ByteSink take = [&](absl::string_view bytes) {
      bytes_fetched_.fetch_add(static_cast<int64_t>(bytes.size()), std::memory_order_relaxed);
      return taken = arrival.Take(bytes);
    };
    const absl::Status answered =
        link_->Call(node, kPayloadFetchMethod, EncodePayloadRequest({id, 0, missing}), nullptr, take, timeout).status();
    if (taken.ok() && !answered.ok()) {
      return absl::IsDataLoss(answered) ? answered : absl::UnavailableError(answered.message());
    }
    if (taken.ok()) taken = arrival.Finish();
    // What was here was not the beginning of this file, and is gone: once more, from its start.
    if (!absl::IsDataLoss(taken) || !IsResumed(missing) || attempt == 2) return taken;
  }
}

}  // namespace repotxn::wal
