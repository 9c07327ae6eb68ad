#include "tests/support/memory_peer_link.h"

#include <algorithm>
#include <atomic>
#include <mutex>
#include <string>
#include <utility>

#include "storage/status_macros.h"

namespace repotxn::testing {

using wal::ByteSink;
using wal::ByteSource;
using wal::NodeName;
using wal::PeerHandlers;
using wal::PeerRequest;

namespace {

absl::Status Broken() { return absl::UnavailableError("the link between the nodes is broken"); }

}  // namespace

// One call under way, between the functions of the caller and those that the handler gets.
class MemoryCall {
 public:
  using Passing = std::function<absl::StatusOr<size_t>(size_t bytes)>;

  MemoryCall(const ByteSource& body, const ByteSink& reply, Passing there, Passing back)
      : body_(body), reply_(reply), there_(std::move(there)), back_(std::move(back)) {}

  absl::StatusOr<std::string> Read() {
    const std::lock_guard<std::mutex> lock(mutex_);
    if (is_broken_) return Broken();
    if (unread_.empty() && body_ && !is_at_end_) {
      absl::StatusOr<std::string> chunk = body_();
      if (!chunk.ok()) return Break(chunk.status());
      unread_ = *std::move(chunk);
      is_at_end_ = unread_.empty();
    }
    const absl::StatusOr<size_t> passed = there_(unread_.size());
    if (!passed.ok()) return Break(passed.status());
    std::string piece = unread_.substr(0, *passed);
    unread_.erase(0, *passed);
    return piece;
  }

  absl::Status Write(absl::string_view bytes) {
    const std::lock_guard<std::mutex> lock(mutex_);
    while (!bytes.empty()) {
      if (is_broken_) return Broken();
      if (!reply_) return Break(absl::InvalidArgumentError("the node sent an unexpected stream"));
      const absl::StatusOr<size_t> passed = back_(bytes.size());
      if (!passed.ok()) return Break(passed.status());
      const absl::Status taken = reply_(bytes.substr(0, *passed));
      if (!taken.ok()) return Break(taken);
      bytes.remove_prefix(*passed);
    }
    return absl::OkStatus();
  }

  void CallOff() { is_broken_ = true; }

  // What the caller gets when this was the handler's answer.
  absl::StatusOr<std::string> Outcome(absl::StatusOr<std::string> answer) {
    const std::lock_guard<std::mutex> lock(mutex_);
    if (!error_.ok()) return error_;
    if (is_broken_) return Broken();
    if (answer.ok() && answer->size() > wal::kPeerHeaderBytesMax) return absl::InternalError("reply is too long");
    return answer;
  }

 private:
  // Ends the call with `error` for the caller; returns what the handler gets.
  absl::Status Break(absl::Status error) {
    error_ = std::move(error);
    is_broken_ = true;
    return Broken();
  }

  const ByteSource& body_;
  const ByteSink& reply_;
  const Passing there_;
  const Passing back_;
  // Held while the caller's functions run, whatever they lock: no rank fits.
  std::mutex mutex_;
  std::string unread_;
  bool is_at_end_ = false;
  absl::Status error_;
  std::atomic<bool> is_broken_{false};
};

class MemoryPeerLink final : public wal::PeerLink {
 public:
  MemoryPeerLink(MemoryNetwork* network, NodeName self, std::shared_ptr<PeerHandlers> handlers)
      : network_(network), self_(std::move(self)), handlers_(std::move(handlers)) {}
  ~MemoryPeerLink() override { network_->Disconnect(self_, handlers_); }

  absl::StatusOr<std::string> Call(const NodeName& node, absl::string_view method, absl::string_view header,
                                   const ByteSource& body, const ByteSink& reply, absl::Duration /*timeout*/) override {
    if (header.size() > wal::kPeerHeaderBytesMax) return absl::InvalidArgumentError("header is too long");
    const MemoryNetwork::Direction there(self_, node);
    const MemoryNetwork::Direction back(node, self_);
    REPOTXN_ASSIGN_OR_RETURN(const std::shared_ptr<PeerHandlers> handlers, network_->Reach(there));
    MemoryCall call(
        body, reply, [&](size_t bytes) { return network_->Pass(there, bytes); },
        [&](size_t bytes) { return network_->Pass(back, bytes); });
    absl::StatusOr<std::string> answer = handlers->Answer(
        PeerRequest{std::string(method), self_, std::string(header)}, [&call] { return call.Read(); },
        [&call](absl::string_view bytes) { return call.Write(bytes); }, [&call] { call.CallOff(); });
    answer = call.Outcome(std::move(answer));
    const absl::Status returned = network_->Return(there);
    return returned.ok() ? answer : returned;
  }

  bool IsGone(const NodeName& node, absl::Duration /*timeout*/) override { return network_->Refuses({self_, node}); }

  void Serve(absl::string_view method, Handler handler) override { handlers_->Set(method, std::move(handler)); }

 private:
  MemoryNetwork* const network_;
  const NodeName self_;
  const std::shared_ptr<PeerHandlers> handlers_;
};

std::unique_ptr<wal::PeerLink> MemoryNetwork::Connect(const NodeName& node) {
  auto handlers = std::make_shared<PeerHandlers>();
  const storage::MutexLock lock(&mutex_);
  nodes_[node] = handlers;
  return std::make_unique<MemoryPeerLink>(this, node, std::move(handlers));
}

void MemoryNetwork::Disconnect(const NodeName& node, const std::shared_ptr<PeerHandlers>& handlers) {
  const storage::MutexLock lock(&mutex_);
  if (nodes_[node] == handlers) nodes_[node] = nullptr;
}

void MemoryNetwork::CutBoth(const NodeName& a, const NodeName& b) {
  Cut(a, b);
  Cut(b, a);
}

void MemoryNetwork::CutAfter(const NodeName& from, const NodeName& to, int64_t bytes) {
  const storage::MutexLock lock(&mutex_);
  cuts_[{from, to}] = bytes;
}

void MemoryNetwork::Heal(const NodeName& a, const NodeName& b) {
  const storage::MutexLock lock(&mutex_);
  for (const Direction& direction : {Direction(a, b), Direction(b, a)}) {
    cuts_.erase(direction);
    lost_answers_.erase(direction);
  }
}

void MemoryNetwork::LoseAnswer(const NodeName& caller, const NodeName& answering, int spared) {
  const storage::MutexLock lock(&mutex_);
  lost_answers_[{caller, answering}] = spared;
}

void MemoryNetwork::SetDown(const NodeName& node, bool is_down) {
  const storage::MutexLock lock(&mutex_);
  if (is_down) {
    down_.insert(node);
  } else {
    down_.erase(node);
  }
}

int64_t MemoryNetwork::BytesPassed(const NodeName& from, const NodeName& to) const {
  const storage::MutexLock lock(&mutex_);
  const auto passed = passed_.find({from, to});
  return passed == passed_.end() ? 0 : passed->second;
}

bool MemoryNetwork::IsUp(const NodeName& node) const {
  const auto known = nodes_.find(node);
  return known != nodes_.end() && known->second != nullptr && down_.count(node) == 0;
}

absl::StatusOr<std::shared_ptr<PeerHandlers>> MemoryNetwork::Reach(const Direction& request) {
  const storage::MutexLock lock(&mutex_);
  const auto node = nodes_.find(request.second);
  if (node == nodes_.end()) return absl::NotFoundError("unknown node");
  const auto cut = cuts_.find(request);
  if (!IsUp(request.first) || !IsUp(request.second) || (cut != cuts_.end() && cut->second < 0)) return Broken();
  return node->second;
}

bool MemoryNetwork::Refuses(const Direction& request) const {
  const storage::MutexLock lock(&mutex_);
  for (const Direction& direction : {request, Direction(request.second, request.first)}) {
    const auto cut = cuts_.find(direction);
    if (cut != cuts_.end() && cut->second < 0) return false;
  }
  return IsUp(request.first) && nodes_.contains(request.second) && !IsUp(request.second);
}

absl::StatusOr<size_t> MemoryNetwork::Pass(const Direction& direction, size_t bytes) {
  const storage::MutexLock lock(&mutex_);
  if (!IsUp(direction.first) || !IsUp(direction.second)) return Broken();
  size_t passing = std::min(bytes, chunk_bytes_);
  const auto cut = cuts_.find(direction);
  if (cut != cuts_.end()) {
    // The end of a stream needs a link too.
    if (cut->second <= 0) cut->second = -1;
    if (cut->second < 0) return Broken();
    passing = std::min(passing, static_cast<size_t>(cut->second));
    cut->second -= static_cast<int64_t>(passing);
  }
  passed_[direction] += static_cast<int64_t>(passing);
  return passing;
}

absl::Status MemoryNetwork::Return(const Direction& request) {
  const storage::MutexLock lock(&mutex_);
  const auto lost = lost_answers_.find(request);
  const bool is_lost = lost != lost_answers_.end() && lost->second-- == 0;
  if (is_lost) lost_answers_.erase(lost);
  const auto cut = cuts_.find({request.second, request.first});
  const bool is_cut = cut != cuts_.end() && cut->second <= 0;
  return is_lost || is_cut || !IsUp(request.first) || !IsUp(request.second) ? Broken() : absl::OkStatus();
}

}  // namespace repotxn::testing
