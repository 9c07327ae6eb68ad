#include "wal/transfer/payload_copies.h"

#include <algorithm>
#include <atomic>
#include <string>
#include <utility>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "storage/base/sync.h"
#include "storage/clock.h"
#include "storage/status_macros.h"
#include "wal/log/payload_journal.h"
#include "wal/transfer/payload_message.h"
#include "wal/transfer/payload_reader.h"

namespace repotxn::wal {
namespace {

// A discard without an answer is repeated, so there is no reason to wait long.
constexpr absl::Duration kDiscardTimeout = absl::Seconds(10);
constexpr int64_t kMediumPayloadBytesMax = 8 << 20;
// How long the sender keeps "payload.await" waiting, and how often it is asked while no byte arrives.
constexpr absl::Duration kAwaitAnswerTime = absl::Milliseconds(200);
constexpr int kAwaitsMax = 8;
static_assert(PeerCalls::kBatchBytesHigh + 2 * kJournaledPayloadBytesMax <= int64_t{kPeerHeaderBytesMax});

// How long the next batch gathers payload, after one of so many `items` and `bytes` has taken `time`. Under load that
// saves calls and syncs. A lone commit never waits, and neither does a backlog.
absl::Duration PauseAfterBatch(size_t items, int64_t bytes, absl::Duration time) {
  if (items < 2 || items >= PeerCalls::kBatchItemsMax / 4 || bytes >= PeerCalls::kBatchBytesHigh / 2) return absl::ZeroDuration();
  return std::min(time * (items - 1), absl::Milliseconds(10));
}

// Whether the files take at most `room` bytes, with `extra` for each.
bool FitInto(absl::Span<const PayloadFile> files, int64_t room, int64_t extra = 0) {
  for (const PayloadFile& file : files) room = file.size > room ? -1 : room - file.size - extra;
  return room >= 0;
}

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

std::vector<PayloadRest> WholeOf(absl::Span<const PayloadFile> files) {
  return MissingOf(files, std::vector<int64_t>(files.size(), 0));
}

bool IsResumed(absl::Span<const PayloadRest> rests) {
  return std::any_of(rests.begin(), rests.end(), [](const PayloadRest& rest) { return rest.offset > 0; });
}

}  // namespace

// One call of Stage(): lives until its last node has answered.
class PayloadCopies::Staging {
 public:
  using Progress = std::map<NodeName, std::atomic<uint64_t>*>;

  Staging(const TransactionId& transaction, std::vector<PayloadFile> payload, uint64_t owner_epoch, Progress nodes,
          absl::Duration silence_max)
      : id(transaction), files(std::move(payload)), epoch(owner_epoch), timeout(silence_max), progress_(std::move(nodes)) {
    for (const auto& [node, count] : progress_) unanswered_[node] = Step::kQueued;
  }

  const TransactionId id;
  const std::vector<PayloadFile> files;
  const uint64_t epoch;
  const absl::Duration timeout;
  std::atomic<bool> is_called_off{false};

  void NoteProgress(const NodeName& node) { ++*progress_.at(node); }
  // Takes signs of life.
  ByteSink Alive(const NodeName& node) {
    return [this, node](absl::string_view) {
      NoteProgress(node);
      return absl::OkStatus();
    };
  }

  // False: the node has withdrawn.
  bool Begin(const NodeName& node) ABSL_LOCKS_EXCLUDED(mutex_) {
    const storage::MutexLock lock(&mutex_);
    const auto step = unanswered_.find(node);
    if (step != unanswered_.end()) step->second = Step::kSending;
    return step != unanswered_.end();
  }

  void Answered(const NodeName& node, bool has_acknowledged) ABSL_LOCKS_EXCLUDED(mutex_) {
    if (has_acknowledged) NoteProgress(node);
    const storage::MutexLock lock(&mutex_);
    if (has_acknowledged) acknowledged_.push_back(node);
    unanswered_.erase(node);
    changed_.SignalAll();
  }

  // Waits a moment for the sending to a node to end, and returns whether it has. With `withdraws`, one that has not begun
  // never will.
  bool AwaitNode(const NodeName& node, bool withdraws) ABSL_LOCKS_EXCLUDED(mutex_) {
    const storage::MutexLock lock(&mutex_);
    if (const auto step = unanswered_.find(node); withdraws && step != unanswered_.end() && step->second == Step::kQueued) {
      unanswered_.erase(step);
      changed_.SignalAll();
    }
    while (unanswered_.contains(node) && !changed_.WaitFor(&mutex_, kAwaitAnswerTime)) {
    }
    return !unanswered_.contains(node);
  }

  std::vector<NodeName> Await(size_t wanted) ABSL_LOCKS_EXCLUDED(mutex_) {
    const storage::MutexLock lock(&mutex_);
    while (acknowledged_.size() < wanted && !unanswered_.empty()) {
      const auto before = Outstanding();
      if (changed_.WaitFor(&mutex_, timeout) && Outstanding() == before) break;
    }
    return acknowledged_;
  }

 private:
  enum class Step : uint8_t { kQueued, kSending };

  // The nodes that have yet to answer, and their progress with any payload: this one may be queued behind that. A call
  // that hangs by itself is ended by the link.
  std::pair<size_t, uint64_t> Outstanding() const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
    uint64_t progress = 0;
    for (const auto& [node, step] : unanswered_) progress += progress_.at(node)->load();
    return {unanswered_.size(), progress};
  }

  const Progress progress_;
  storage::Mutex mutex_{storage::MutexRank::kLeaf};
  storage::CondVar changed_;
  std::vector<NodeName> acknowledged_ ABSL_GUARDED_BY(mutex_);
  std::map<NodeName, Step> unanswered_ ABSL_GUARDED_BY(mutex_);
};

PayloadCopies::PayloadCopies(PeerLink* link, storage::FileSystem* file_system, PayloadStore* store, Options options)
    : link_(link),
      file_system_(file_system),
      store_(store),
      options_(std::move(options)),
      arrivals_(file_system, store),
      service_(link, file_system, store, &arrivals_, options_.is_needed, options_.clock),
      calls_(options_.calls) {
  link->Serve(kPayloadAwaitMethod,
              [this](const PeerRequest& request, const ByteSource&, const ByteSink&) { return AnswerAwait(request); });
}

PayloadCopies::~PayloadCopies() {
  CallOff(std::nullopt);
  link_->Serve(kPayloadAwaitMethod, nullptr);
}

bool PayloadCopies::IsJournaled(absl::Span<const PayloadFile> files) const {
  return store_->journal() != nullptr && store_->journal()->is_open() &&
         FitInto(files, kJournaledPayloadBytesMax, kPayloadRequestFileBytes);
}

std::vector<NodeName> PayloadCopies::Stage(const TransactionId& id, absl::Span<const PayloadFile> files,
                                           uint64_t epoch, absl::Span<const NodeName> nodes, size_t wanted,
                                           absl::Duration timeout) {
  std::vector<PayloadFile> sorted = InOrder(files);
  std::shared_ptr<Staging> staging;
  {
    const storage::MutexLock lock(&mutex_);
    Staging::Progress progress;
    for (const NodeName& node : nodes) progress[node] = &progress_[node];
    staging = std::make_shared<Staging>(id, std::move(sorted), epoch, std::move(progress), timeout);
    std::erase_if(stagings_, [](const auto& s) { return s.expired(); });
    stagings_.push_back(staging);
  }
  int64_t bytes = 0;
  for (const PayloadFile& file : files) bytes += file.size + int64_t{kPayloadRequestFileBytes};
  PeerCalls::Lane lane = bytes <= kMediumPayloadBytesMax ? PeerCalls::Lane::kMedium : PeerCalls::Lane::kLarge;
  if (FitInto(files, options_.unasked_bytes_max)) lane = PeerCalls::Lane::kSmall;
  const bool is_batched = IsJournaled(files);
  for (const NodeName& node : nodes) {
    discards_.Cancel({node, id, epoch});
    const bool is_added =
        is_batched ? calls_.AddToBatch(node, id, staging, bytes, std::bind_front(&PayloadCopies::SendBatch, this, node))
                   : calls_.Add(node, id, [this, staging, node] { NoteSent(*staging, node, Send(*staging, node)); }, lane);
    if (!is_added) NoteSent(*staging, node, absl::ResourceExhaustedError("too many calls are queued for this node"));
  }
  return staging->Await(wanted);
}

void PayloadCopies::NoteSent(Staging& staging, const NodeName& node, const absl::Status& sent) {
  if (!sent.ok() && options_.on_refusal) options_.on_refusal(node, sent);
  staging.Answered(node, sent.ok());
}

absl::Status PayloadCopies::BeginSending(Staging& staging, const NodeName& node) {
  if (staging.is_called_off.load() || !staging.Begin(node)) return absl::CancelledError("payload is no longer needed");
  if (!discards_.MayStillRun({node, staging.id, staging.epoch})) return absl::OkStatus();
  return absl::UnavailableError("the node has not confirmed that it discarded an earlier attempt's payload");
}

void PayloadCopies::SendBatch(const NodeName& node, absl::Span<const std::any> stagings) {
  std::string batch;
  std::vector<Staging*> sent;
  int64_t bytes = 0;
  const auto add = [&](Staging& staging) -> absl::Status {
    REPOTXN_RETURN_IF_ERROR(BeginSending(staging, node));
    PayloadReader reader(file_system_, store_, staging.id, WholeOf(staging.files));
    std::string content, chunk;
    do {
      REPOTXN_ASSIGN_OR_RETURN(chunk, reader.Next());
      content += chunk;
    } while (!chunk.empty());
    AppendToBatch({{staging.id, staging.epoch, WholeOf(staging.files)}, content}, &batch);
    bytes += std::ssize(content);
    sent.push_back(&staging);
    return absl::OkStatus();
  };
  for (const std::any& item : stagings) {
    Staging& staging = **std::any_cast<std::shared_ptr<Staging>>(&item);
    if (const absl::Status added = add(staging); !added.ok()) NoteSent(staging, node, added);
  }
  if (sent.empty()) return;
  const absl::Duration begun = storage::Clock::System()->Monotonic();
  auto answer = link_->Call(node, kPayloadBatchMethod, batch, nullptr, nullptr, sent.front()->timeout);
  if (answer.ok() && answer->size() != sent.size()) answer = absl::InvalidArgumentError("malformed answer to a batch of payload");
  if (answer.ok()) bytes_sent_.fetch_add(bytes, std::memory_order_relaxed);
  for (size_t i = 0; i < sent.size(); ++i) {
    absl::Status outcome = answer.status();
    if (answer.ok()) outcome = {static_cast<absl::StatusCode>(static_cast<uint8_t>((*answer)[i])), "the node refused the payload"};
    NoteSent(*sent[i], node, outcome);
  }
  absl::SleepFor(PauseAfterBatch(sent.size(), bytes, storage::Clock::System()->Monotonic() - begun));
}

absl::Status PayloadCopies::Send(Staging& staging, const NodeName& node) {
  REPOTXN_RETURN_IF_ERROR(BeginSending(staging, node));
  return ForEachRequest(staging.files,
                        [&](absl::Span<const PayloadFile> files) { return SendFiles(staging, node, files); });
}

absl::Status PayloadCopies::SendFiles(Staging& staging, const NodeName& node, absl::Span<const PayloadFile> files) {
  if (FitInto(files, options_.unasked_bytes_max)) return SendRests(staging, node, WholeOf(files));

  REPOTXN_ASSIGN_OR_RETURN(std::vector<PayloadRest> rests, Ask(staging, node, files));
  if (rests.empty()) return absl::OkStatus();
  const bool is_resumed = IsResumed(rests);
  const absl::Status sent = SendRests(staging, node, std::move(rests));
  if (!is_resumed || !absl::IsDataLoss(sent)) return sent;
  // What the node had was not the beginning of this file, and is gone.
  REPOTXN_ASSIGN_OR_RETURN(rests, Ask(staging, node, files));
  return SendRests(staging, node, std::move(rests));
}

absl::StatusOr<std::vector<PayloadRest>> PayloadCopies::Ask(Staging& staging, const NodeName& node,
                                                            absl::Span<const PayloadFile> files) {
  const PayloadRequest question{staging.id, staging.epoch, WholeOf(files)};
  REPOTXN_ASSIGN_OR_RETURN(const std::string answer,
                           link_->Call(node, kPayloadHeldMethod, EncodePayloadRequest(question), nullptr, staging.Alive(node),
                                       staging.timeout));
  REPOTXN_ASSIGN_OR_RETURN(const std::vector<int64_t> held, DecodeHeld(answer, files));
  staging.NoteProgress(node);
  return MissingOf(files, held);
}

absl::Status PayloadCopies::SendRests(Staging& staging, const NodeName& node, std::vector<PayloadRest> rests) {
  const std::string header = EncodePayloadRequest({staging.id, staging.epoch, rests});
  PayloadReader reader(file_system_, store_, staging.id, std::move(rests));
  int64_t chunks = 0;
  const ByteSource body = [&]() -> absl::StatusOr<std::string> {
    if (staging.is_called_off.load()) return absl::CancelledError("payload is no longer needed");
    // A link buffers one chunk and its end even for a node that is gone.
    if (++chunks > 2) staging.NoteProgress(node);
    absl::StatusOr<std::string> bytes = reader.Next();
    if (bytes.ok()) bytes_sent_.fetch_add(static_cast<int64_t>(bytes->size()), std::memory_order_relaxed);
    return bytes;
  };
  return link_->Call(node, kPayloadStageMethod, header, body, staging.Alive(node), staging.timeout).status();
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

absl::StatusOr<std::string> PayloadCopies::AnswerAwait(const PeerRequest& request) {
  REPOTXN_ASSIGN_OR_RETURN(const PayloadRequest awaited, DecodePayloadRequest(request.header));
  std::vector<std::shared_ptr<Staging>> found;
  {
    const storage::MutexLock lock(&mutex_);
    for (const std::weak_ptr<Staging>& known : stagings_) {
      if (auto staging = known.lock(); staging != nullptr && staging->id == awaited.id) found.push_back(std::move(staging));
    }
  }
  for (const std::shared_ptr<Staging>& staging : found) {
    // The node's log must not wait for the large payload of entries that are not even committed.
    const bool withdraws = !IsJournaled(staging->files);
    if (!staging->AwaitNode(request.from, withdraws)) return std::string(kStillSending);
  }
  return std::string();
}

void PayloadCopies::AwaitSender(const TransactionId& id, absl::Span<const PayloadFile> files, absl::Duration timeout) {
  if (arrivals_.HaveArrived(id, files)) return;
  for (int awaits = 0; awaits < kAwaitsMax && arrivals_.AwaitEnd(id, timeout); ++awaits) {
    const NodeName sender = service_.sender();
    if (sender.IsNone() || arrivals_.HaveArrived(id, files)) return;
    const auto answer = link_->Call(sender, kPayloadAwaitMethod, EncodePayloadRequest({id, 0, {}}), nullptr, nullptr, timeout / 2);
    if (!answer.ok()) break;
    if (*answer != kStillSending) return;
  }
  // The next entries are not to wait for a sender that gets nothing through.
  service_.ForgetSender();
}

std::optional<std::string> PayloadCopies::FetchWhole(const TransactionId& id, const std::vector<PayloadRest>& rests,
                                                     const NodeName& node, absl::Duration timeout) {
  std::string content;
  const ByteSink take = [&](absl::string_view bytes) {
    bytes_fetched_.fetch_add(std::ssize(bytes), std::memory_order_relaxed);
    absl::StrAppend(&content, bytes);
    return std::ssize(content) <= kJournaledPayloadBytesMax ? absl::OkStatus() : absl::DataLossError("too much payload arrived");
  };
  const auto answer = link_->Call(node, kPayloadFetchMethod, EncodePayloadRequest({id, 0, rests}), nullptr, take, timeout);
  NoteSilent(node, !answer.ok() && !absl::IsDataLoss(answer.status()));
  return answer.ok() ? std::optional(std::move(content)) : std::nullopt;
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
  AwaitSender(id, files, timeout);
  // No node's: a node that stages the same files meanwhile is not disturbed.
  const std::unique_ptr<PayloadArrival> arrival = arrivals_.Begin(id, "");
  return ForEachRequest(InOrder(files), [&](absl::Span<const PayloadFile> some) -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(const std::vector<int64_t> held, arrival->Held(some));
    std::vector<PayloadRest> missing = MissingOf(some, held);
    if (missing.empty()) return absl::OkStatus();
    // Readers, and nodes that catch up, have to keep pace with the owner. If the first node fails, all are asked below.
    if (!nodes.empty() && IsJournaled(some) && !IsResumed(missing)) {
      if (const auto content = FetchWhole(id, missing, SilentLast(nodes).front(), timeout / 8)) {
        const absl::Status taken = arrival->TakeWhole(missing, *content);
        if (!absl::IsDataLoss(taken) || !arrival->missing().empty()) return taken.ok() ? arrival->Finish() : taken;
      }
    }
    REPOTXN_RETURN_IF_ERROR(arrival->Expect(std::move(missing)));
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
