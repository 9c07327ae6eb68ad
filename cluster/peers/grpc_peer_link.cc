#include "cluster/peers/grpc_peer_link.h"

#include <grpcpp/grpcpp.h>

#include <algorithm>
#include <atomic>
#include <cstdint>
#include <optional>
#include <set>
#include <stop_token>
#include <thread>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "cluster/base/pem.h"
#include "cluster/peer.grpc.pb.h"
#include "cluster/peers/last_release.h"
#include "cluster/peers/release_check.h"
#include "cluster/peers/server_certificates.h"
#include "storage/base/sync.h"
#include "storage/os/address_probe.h"
#include "storage/os/port_probe.h"
#include "storage/random.h"
#include "storage/status_macros.h"
#include "wal/transfer/peer_handlers.h"

namespace repotxn::cluster {
namespace {

using wal::ByteSink;
using wal::ByteSource;
using wal::NodeName;

// A head with a header and a chunk, with room for the rest of a part.
constexpr int kPartBytesMax = static_cast<int>(wal::kPeerHeaderBytesMax + wal::kPeerChunkBytesMax) + (64 << 10);
// What one stream may have under way before its reader takes it: enough for 1 GB/s at 2 ms, little enough for many
// streams.
constexpr int kWindowBytes = 2 << 20;
// Between two attempts to connect. A node that starts again is found within a moment.
constexpr int kReconnectMsMin = 50;
constexpr int kReconnectMsMax = 250;
// Threads that stay after a call to wait for the next. With only one, gRPC would start a thread for each call.
constexpr int kIdleThreadsMax = 8;
constexpr uint32_t kProtocol = 1;

bool IsLoopback(absl::string_view address) {
  return absl::StartsWith(address, "127.0.0.1:") || absl::StartsWith(address, "[::1]:");
}

#ifdef REPOTXN_TSAN
// ThreadSanitizer does not see that gRPC orders a request before its handler, and the handler before its reply and before the
// server's end. These addresses tell it. Each node has its own, so that they order no other threads of a server.
struct CallOrder {
  uint64_t request, reply;
};
CallOrder& OrderOfCallsTo(const NodeName& node) {
  static CallOrder orders[4096];
  return orders[std::hash<std::string>()(node.plain().text()) % std::size(orders)];
}
#endif

absl::StatusOr<GrpcPeerLink::Certificates> LoadCertificates(const GrpcPeerLink::Certificates& given) {
  GrpcPeerLink::Certificates pem;
  REPOTXN_ASSIGN_OR_RETURN(pem.authority, LoadPem(given.authority));
  REPOTXN_ASSIGN_OR_RETURN(pem.certificate, LoadPem(given.certificate));
  REPOTXN_ASSIGN_OR_RETURN(pem.key, LoadPem(given.key));
  return pem;
}

// Tells other nodes what this one belongs to, and compares what they tell.
class Belonging {
 public:
  explicit Belonging(GrpcPeerLink::Options options) : options_(std::move(options)) {}

  void Describe(pb::CallHead* head) const {
    const GrpcPeerLink::Identity own = Own();
    head->set_store(options_.store);
    head->set_etcd(own.etcd);
    head->set_epoch(own.epoch);
    head->set_protocol(kProtocol);
  }

  void Hear(const NodeName& node, const pb::CallHead& head) const {
    if (options_.on_identity && head.store() == options_.store) options_.on_identity(node, {head.etcd(), head.epoch()});
  }

  absl::Status CheckCaller(const pb::CallHead& head) const {
    if (head.store() != options_.store) {
      return absl::UnavailableError("the two nodes have different store ids in their cluster files");
    }
    if (head.etcd_prefix() != options_.etcd_prefix) {
      return absl::UnavailableError("the two nodes have different etcd prefixes in their cluster files");
    }
    const uint64_t etcd = Own().etcd;
    if (etcd == 0 || head.etcd() == 0 || head.etcd() == etcd || options_.methods_across_etcds.contains(head.method())) {
      return absl::OkStatus();
    }
    return absl::UnavailableError(absl::StrFormat("the two nodes belong to different etcd clusters, %x and %x", head.etcd(), etcd));
  }

  const std::string& etcd_prefix() const { return options_.etcd_prefix; }

 private:
  GrpcPeerLink::Identity Own() const { return options_.identity ? options_.identity() : GrpcPeerLink::Identity(); }

  const GrpcPeerLink::Options options_;
};

// --- A call to another node, driven by its caller's thread ---

bool SaysStartingOrStopping(const pb::CallHead& answer, absl::string_view method) {
  if (answer.protocol() != 0) return answer.is_starting_or_stopping();
  return answer.code() == static_cast<int>(absl::StatusCode::kUnimplemented) && answer.message() == kNoHandlerMessage &&
         LastReleaseHas(method);
}

class OutgoingCall {
 public:
  OutgoingCall(const ByteSource& body, const ByteSink& reply, absl::Duration timeout)
      : body_(body), reply_(reply), timeout_(timeout) {}

  // Reads the first bytes of the body, before Run(). Returns whether they begin a long one.
  bool Prepare() {
    first_chunk_ = NextChunk();
    return first_chunk_.ok() && first_chunk_->size() >= wal::kPeerChunkBytesMax;
  }

  absl::StatusOr<std::string> Run(pb::Peer::Stub* stub, pb::CallHead head, const Timeouts& timeouts) {
    timeout_ = timeouts.Stretch(timeout_);
    // The first part takes the beginning of the call along.
    context_.set_initial_metadata_corked(true);
    stream_ = stub->PrepareAsyncCall(&context_, &queue_);
    stream_->StartCall(nullptr);
    method_ = head.method();
    *sent_.mutable_head() = std::move(head);
    Send(std::move(first_chunk_));
    Read();
    while (under_way_ > 0) HandleNext();
    queue_.Shutdown();
    return Outcome();
  }

  // From any thread.
  void CallOff() { context_.TryCancel(); }

  // After Run().
  bool was_answered() const { return answer_.has_value(); }
  const pb::CallHead& answer() const { return *answer_; }
  // How long it had waited in vain when it gave up; zero if it did not time out.
  absl::Duration silence() const { return has_timed_out_ ? timeout_ : absl::ZeroDuration(); }

 private:
  enum Event : intptr_t { kWrite = 1, kRead, kFinish };
  static void* Tag(Event event) { return reinterpret_cast<void*>(event); }  // NOLINT(performance-no-int-to-ptr)

  void Read() {
    ++under_way_;
    stream_->Read(&received_, Tag(kRead));
  }

  void HandleNext() {
    void* tag = nullptr;
    bool ok = false;
    const gpr_timespec deadline = gpr_time_add(
        gpr_now(GPR_CLOCK_MONOTONIC), gpr_time_from_micros(absl::ToInt64Microseconds(timeout_), GPR_TIMESPAN));
    if (queue_.AsyncNext(&tag, &ok, deadline) == grpc::CompletionQueue::TIMEOUT) {
      has_timed_out_ = true;
      Abort(absl::UnavailableError("timed out waiting for the node"));
      queue_.Next(&tag, &ok);
    }
    --under_way_;
    if (tag == Tag(kWrite) && ok && !sent_.last()) {
      sent_.Clear();
      Send(NextChunk());
    }
    if (tag != Tag(kRead)) return;
    if (ok) {
      Receive();
      Read();
    } else {
      ++under_way_;
      stream_->Finish(&status_, Tag(kFinish));
    }
  }

  absl::StatusOr<std::string> NextChunk() { return body_ ? body_() : std::string(); }

  // Adds the next bytes of the body to `sent_` and sends it.
  void Send(absl::StatusOr<std::string> chunk) {
    if (!chunk.ok()) return Abort(chunk.status());
    sent_.set_last(chunk->empty());
    sent_.set_chunk(*std::move(chunk));
    ++under_way_;
    stream_->Write(sent_, Tag(kWrite));
  }

  void Receive() {
    if (!received_.chunk().empty()) {
      const absl::Status taken = reply_ ? reply_(received_.chunk())
                                        : absl::InvalidArgumentError("the node sent an unexpected stream");
      if (!taken.ok()) Abort(taken);
    }
    if (received_.has_head()) answer_ = std::move(*received_.mutable_head());
  }

  void Abort(absl::Status error) {
    if (error_.ok()) error_ = std::move(error);
    context_.TryCancel();
  }

  absl::StatusOr<std::string> Outcome() {
    if (!error_.ok()) return error_;
    if (!answer_.has_value()) return absl::UnavailableError(status_.error_message());
    if (answer_->code() == 0) return std::move(*answer_->mutable_header());
    if (SaysStartingOrStopping(*answer_, method_)) return wal::StartingOrStoppingError();
    return absl::Status(static_cast<absl::StatusCode>(answer_->code()), answer_->message());
  }

  const ByteSource& body_;
  const ByteSink& reply_;
  absl::Duration timeout_;
  std::string method_;
  bool has_timed_out_ = false;
  grpc::ClientContext context_;
  grpc::CompletionQueue queue_;
  std::unique_ptr<grpc::ClientAsyncReaderWriter<pb::CallPart, pb::CallPart>> stream_;
  int under_way_ = 0;  // operations whose event has not come
  absl::StatusOr<std::string> first_chunk_;
  pb::CallPart sent_;
  pb::CallPart received_;
  std::optional<pb::CallHead> answer_;
  absl::Status error_;
  grpc::Status status_;
};

// --- Calls of other nodes, each on a thread of the server ---

// gRPC is not built with ThreadSanitizer, so every report with one of its frames is suppressed. That would hide the races of
// our handlers, so under TSan they run on another thread. A report also has the stack that started its thread, which is why a
// thread in between starts it.
template <typename Work>
void RunVisiblyToTsan(const Work& work) {
#ifdef REPOTXN_TSAN
  std::thread([&work] { std::thread(work).join(); }).join();
#else
  work();
#endif
}

class Answering final : public pb::Peer::Service {
 public:
  // Sees each request before its handler does, and may refuse it.
  using Admit = std::function<absl::Status(const NodeName& caller, const pb::CallHead&)>;

  // `is_proved`: callers have certificates.
  Answering(NodeName name, bool is_proved, const Belonging* belonging, Admit admit)
      : name_(std::move(name)), is_proved_(is_proved), belonging_(belonging), admit_(std::move(admit)) {}

  wal::PeerHandlers& handlers() { return handlers_; }

  grpc::Status Call(grpc::ServerContext* context,
                    grpc::ServerReaderWriter<pb::CallPart, pb::CallPart>* stream) override {
    pb::CallPart part;
    if (!stream->Read(&part)) return grpc::Status::CANCELLED;
    absl::StatusOr<std::string> answer;
    pb::CallPart last;
    pb::CallHead& head = *last.mutable_head();
    RunVisiblyToTsan([&] {
      REPOTXN_TSAN_ACQUIRE(&OrderOfCallsTo(name_).request);
      answer = Answer(context, stream, &part);
      belonging_->Describe(&head);
      REPOTXN_TSAN_RELEASE(&OrderOfCallsTo(name_).reply);
    });
    head.set_is_starting_or_stopping(wal::IsStartingOrStopping(answer.status()));
    head.set_code(static_cast<int>(head.is_starting_or_stopping() ? absl::StatusCode::kUnimplemented : answer.status().code()));
    if (answer.ok()) {
      head.set_header(*answer);
    } else {
      head.set_message(std::string(answer.status().message()));
    }
    return stream->Write(last) ? grpc::Status::OK : grpc::Status::CANCELLED;
  }

 private:
  // `part`: the first one of the request.
  absl::StatusOr<std::string> Answer(grpc::ServerContext* context,
                                     grpc::ServerReaderWriter<pb::CallPart, pb::CallPart>* stream,
                                     pb::CallPart* part) {
    wal::PeerRequest request;
    REPOTXN_ASSIGN_OR_RETURN(request.from, CallerOf(*context, part->head().from()));
    if (part->head().to() != name_.text() && part->head().method() != kLinkHelloMethod) {
      return absl::UnavailableError("the node's disk has been replaced");
    }
    belonging_->Hear(request.from, part->head());
    REPOTXN_RETURN_IF_ERROR(admit_(request.from, part->head()));
    REPOTXN_RETURN_IF_ERROR(belonging_->CheckCaller(part->head()));
    request.method = std::move(*part->mutable_head()->mutable_method());
    request.header = std::move(*part->mutable_head()->mutable_header());
    bool is_unread = true;
    const ByteSource body = [&]() -> absl::StatusOr<std::string> {
      if (!is_unread && part->last()) return std::string();
      if (!is_unread && !stream->Read(part)) {
        return absl::UnavailableError("the caller disconnected");
      }
      is_unread = false;
      return std::move(*part->mutable_chunk());
    };
    const ByteSink reply = [&](absl::string_view bytes) {
      pb::CallPart sent;
      for (; !bytes.empty(); bytes.remove_prefix(sent.chunk().size())) {
        sent.set_chunk(std::string(bytes.substr(0, wal::kPeerChunkBytesMax)));
        if (!stream->Write(sent)) return absl::UnavailableError("the caller disconnected");
      }
      return absl::OkStatus();
    };
    absl::StatusOr<std::string> answer = handlers_.Answer(request, body, reply, [context] { context->TryCancel(); });
    if (answer.ok() && answer->size() > wal::kPeerHeaderBytesMax) return absl::InternalError("reply is too long");
    return answer;
  }

  absl::StatusOr<NodeName> CallerOf(const grpc::ServerContext& context, const std::string& claimed) const {
    REPOTXN_ASSIGN_OR_RETURN(NodeName name, NodeName::Parse(claimed));
    if (!is_proved_) return name;
    const std::vector<grpc::string_ref> proved =
        context.auth_context()->FindPropertyValues(GRPC_PEER_DNS_PROPERTY_NAME);
    if (std::find(proved.begin(), proved.end(), name.plain().text()) != proved.end()) return name;
    return absl::PermissionDeniedError("the caller's certificate does not match its node name");
  }

  const NodeName name_;
  const bool is_proved_;
  const Belonging* const belonging_;
  const Admit admit_;
  wal::PeerHandlers handlers_;
};

}  // namespace

class GrpcPeerLink::Impl {
 public:
  explicit Impl(const Options& options)
      : name_(options.name),
        is_proved_(!options.certificates.is_empty()),
        timeouts_(options.lease),
        belonging_(options),
        answering_(name_, is_proved_, &belonging_, std::bind_front(&Impl::Admit, this)) {}

  absl::Status Listen(const Options& options) {
    REPOTXN_RETURN_IF_ERROR(storage::CheckCanListen(options.listen_address));
    const int silence_ms = static_cast<int>(absl::ToInt64Milliseconds(std::max(options.silence_max, options.lease)));
    grpc::ServerBuilder builder;
    builder.AddListeningPort(options.listen_address,
                             is_proved_ ? server_certificates_.MakeCredentials() : grpc::InsecureServerCredentials(), &port_);
    builder.RegisterService(&answering_);
    builder.SetMaxReceiveMessageSize(kPartBytesMax);
    builder.SetSyncServerOption(grpc::ServerBuilder::NUM_CQS, 1);
    builder.SetSyncServerOption(grpc::ServerBuilder::MIN_POLLERS, 1);
    builder.SetSyncServerOption(grpc::ServerBuilder::MAX_POLLERS, kIdleThreadsMax);
    builder.SetResourceQuota(grpc::ResourceQuota("peers").SetMaxThreads(options.calls_max + 1));
    for (const auto& [name, value] : StreamLimits()) builder.AddChannelArgument(name, value);
    builder.AddChannelArgument(GRPC_ARG_ALLOW_REUSEPORT, 0);
    builder.AddChannelArgument(GRPC_ARG_KEEPALIVE_TIME_MS, silence_ms / 4);
    builder.AddChannelArgument(GRPC_ARG_KEEPALIVE_TIMEOUT_MS, silence_ms - silence_ms / 4);
    builder.AddChannelArgument(GRPC_ARG_KEEPALIVE_PERMIT_WITHOUT_CALLS, 1);
    server_ = builder.BuildAndStart();
    if (server_ != nullptr && port_ > 0) return absl::OkStatus();
    return absl::UnavailableError(
        "cannot listen: the address is in use, or the certificate does not match the key");
  }

  void SetCertificates(const Certificates& pem) ABSL_LOCKS_EXCLUDED(mutex_) {
    server_certificates_.Set(pem);
    const storage::MutexLock lock(&mutex_);
    credentials_ = is_proved_ ? grpc::SslCredentials({pem.authority, pem.key, pem.certificate}) : grpc::InsecureChannelCredentials();
    // Calls under way keep their connection.
    for (auto& [name, node] : nodes_) node = Connect(name, node->address);
  }

  // Whether the last call to the node went unanswered. If so, the next one gets a new connection, which need not wait for a pause
  // between two attempts of the old one.
  bool RenewIfUnanswered(const NodeName& name) ABSL_LOCKS_EXCLUDED(mutex_) {
    const storage::MutexLock lock(&mutex_);
    const auto known = nodes_.find(name.plain());
    if (known == nodes_.end() || !unanswered_.contains(known->first)) return false;
    if (known->second->usual.channel->GetState(/*try_to_connect=*/false) == GRPC_CHANNEL_TRANSIENT_FAILURE) {
      known->second = Connect(known->first, known->second->address);
    }
    return true;
  }

  bool is_proved() const { return is_proved_; }
  int port() const { return port_; }
  wal::PeerHandlers& handlers() { return answering_.handlers(); }

  absl::Status SetPeers(const Addresses& addresses) ABSL_LOCKS_EXCLUDED(mutex_) {
    for (const auto& [name, address] : addresses) {
      if (!is_proved_ && !IsLoopback(address)) {
        return absl::InvalidArgumentError(
            "peer addresses other than loopback require TLS certificates");
      }
    }
    const storage::MutexLock lock(&mutex_);
    std::map<NodeName, std::shared_ptr<Node>> nodes;
    for (const auto& [name, address] : addresses) {
      const auto known = nodes_.find(name);
      nodes[name] = known != nodes_.end() && known->second->address == address ? known->second : Connect(name, address);
    }
    nodes_.swap(nodes);
    return absl::OkStatus();
  }

  // The answer shows whether the node may be too old, so other nodes cost no further call.
  absl::StatusOr<std::string> Call(const NodeName& to, pb::CallHead head, OutgoingCall* call, absl::Duration timeout,
                                   const storage::CancellationToken& cancellation) {
    const auto ask = [&](absl::string_view method) { return Ask(to, std::min(timeout, kRoundTripTimeout), cancellation, method); };
    REPOTXN_RETURN_IF_ERROR(releases_.Recheck(to, ask));
    absl::StatusOr<std::string> answer = Exchange(to, std::move(head), call, cancellation);
    if (call->was_answered() && call->answer().protocol() == 0) REPOTXN_RETURN_IF_ERROR(releases_.Check(to, ask));
    return answer;
  }

  absl::StatusOr<std::string> Ask(const NodeName& to, absl::Duration timeout, const storage::CancellationToken& cancellation,
                                  absl::string_view method) {
    pb::CallHead head;
    head.set_method(std::string(method));
    const ByteSource no_body;
    const ByteSink no_reply;
    OutgoingCall call(no_body, no_reply, timeout);
    return Exchange(to, std::move(head), &call, cancellation);
  }

  absl::StatusOr<std::string> Exchange(const NodeName& to, pb::CallHead head, OutgoingCall* call,
                                       const storage::CancellationToken& cancellation) ABSL_LOCKS_EXCLUDED(mutex_) {
    const std::stop_callback cancel(cancellation, [call] { call->CallOff(); });
    std::shared_ptr<Node> node;
    {
      const storage::MutexLock lock(&mutex_);
      if (is_stopped_) return absl::UnavailableError("this node's link is stopped");
      const auto known = nodes_.find(to.plain());
      if (known == nodes_.end()) return absl::NotFoundError("unknown node: its address is not in this node's cluster file");
      node = known->second;
      calls_.insert(call);
    }
    head.set_from(name_.text());
    head.set_to(to.text());
    head.set_incarnation(incarnation_);
    head.set_etcd_prefix(belonging_.etcd_prefix());
    belonging_.Describe(&head);
    Connection& connection = call->Prepare() ? node->bulk : node->usual;
    const bool was_connected = connection.channel->GetState(/*try_to_connect=*/false) == GRPC_CHANNEL_READY;
    const uint64_t answers_before = connection.answers;
    REPOTXN_TSAN_RELEASE(&OrderOfCallsTo(to).request);
    absl::StatusOr<std::string> answer = call->Run(connection.stub.get(), std::move(head), timeouts_);
    REPOTXN_TSAN_ACQUIRE(&OrderOfCallsTo(to).reply);
    if (call->was_answered()) {
      ++connection.answers;
      belonging_.Hear(to, call->answer());
    }
    const bool is_silent = was_connected && connection.answers == answers_before && call->silence() >= timeouts_.round_trip();
    const storage::MutexLock lock(&mutex_);
    calls_.erase(call);
    if (connection.answers == answers_before) {
      unanswered_.insert(to.plain());
    } else {
      unanswered_.erase(to.plain());
    }
    if (const auto known = nodes_.find(to.plain()); is_silent && known != nodes_.end() && known->second == node) {
      known->second = Connect(known->first, node->address);
    }
    return answer;
  }

  bool IsGone(const NodeName& name, absl::Duration timeout) ABSL_LOCKS_EXCLUDED(mutex_) {
    std::string address;
    {
      const storage::MutexLock lock(&mutex_);
      const auto known = nodes_.find(name.plain());
      if (known == nodes_.end()) return false;
      address = known->second->address;
    }
    return storage::ProbeAddress(address, timeouts_.Stretch(timeout)) == storage::Presence::kRefused;
  }

  void Stop() ABSL_LOCKS_EXCLUDED(mutex_) {
    {
      const storage::MutexLock lock(&mutex_);
      is_stopped_ = true;
      for (OutgoingCall* call : calls_) call->CallOff();
    }
    // Nobody is given time to finish: whoever needs an answer asks again.
    if (server_ != nullptr) server_->Shutdown(gpr_now(GPR_CLOCK_REALTIME));
    REPOTXN_TSAN_ACQUIRE(&OrderOfCallsTo(name_).reply);
  }

 private:
  struct Connection {
    std::shared_ptr<grpc::Channel> channel;
    std::unique_ptr<pb::Peer::Stub> stub;
    std::atomic<uint64_t> answers = 0;
  };
  // Long bodies fill the buffers of their connection, and any other call on it would wait behind those.
  struct Node {
    std::string address;
    Connection usual, bulk;
  };

  absl::Status Admit(const NodeName& caller, const pb::CallHead& head) {
    RenewIfRestarted(caller, head.incarnation());
    if (head.protocol() != 0) return absl::OkStatus();
    return releases_.Recheck(caller, std::bind_front(&Impl::Ask, this, caller, kRoundTripTimeout, storage::CancellationToken()));
  }

  // Between two attempts to connect, gRPC fails every call with the last attempt's error, even though the node is back.
  void RenewIfRestarted(const NodeName& name, uint64_t incarnation) ABSL_LOCKS_EXCLUDED(mutex_) {
    const storage::MutexLock lock(&mutex_);
    const auto known = nodes_.find(name.plain());
    if (known != nodes_.end() && std::exchange(incarnations_[name], incarnation) != incarnation) {
      known->second = Connect(known->first, known->second->address);
    }
  }

  // A window of a fixed size: one that grows with the line would have no bound.
  static std::map<std::string, int> StreamLimits() {
    return {{GRPC_ARG_HTTP2_BDP_PROBE, 0},
            {GRPC_ARG_HTTP2_STREAM_LOOKAHEAD_BYTES, kWindowBytes},
            {GRPC_ARG_HTTP2_MAX_PINGS_WITHOUT_DATA, 0},
            {GRPC_ARG_HTTP2_MAX_PING_STRIKES, 0}};
  }

  // Nothing is sent before the first call.
  std::shared_ptr<Node> Connect(const NodeName& name, const std::string& address) const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
    grpc::ChannelArguments arguments;
    for (const auto& [argument, value] : StreamLimits()) arguments.SetInt(argument, value);
    arguments.SetMaxReceiveMessageSize(kPartBytesMax);
    arguments.SetInt(GRPC_ARG_USE_LOCAL_SUBCHANNEL_POOL, 1);
    // Straight to this address, once: no proxy of the environment, no configuration out of the DNS, no second try
    // behind our back.
    arguments.SetInt(GRPC_ARG_ENABLE_HTTP_PROXY, 0);
    arguments.SetInt(GRPC_ARG_SERVICE_CONFIG_DISABLE_RESOLUTION, 1);
    arguments.SetInt(GRPC_ARG_ENABLE_RETRIES, 0);
    arguments.SetInt(GRPC_ARG_INITIAL_RECONNECT_BACKOFF_MS, kReconnectMsMin);
    // Despite its name, this limits an attempt to connect.
    arguments.SetInt(GRPC_ARG_MIN_RECONNECT_BACKOFF_MS, static_cast<int>(absl::ToInt64Milliseconds(timeouts_.connect())));
    arguments.SetInt(GRPC_ARG_MAX_RECONNECT_BACKOFF_MS, kReconnectMsMax);
    // The name that the server's certificate must have, whatever the address is.
    if (is_proved_) arguments.SetSslTargetNameOverride(name.text());
    auto node = std::make_shared<Node>();
    node->address = address;
    for (Connection* connection : {&node->usual, &node->bulk}) {
      connection->channel = grpc::CreateCustomChannel(address, credentials_, arguments);
      connection->stub = pb::Peer::NewStub(connection->channel);
    }
    return node;
  }

  const NodeName name_;
  const bool is_proved_;
  const uint64_t incarnation_ = storage::NextUint64(*storage::SystemRandom());
  const Timeouts timeouts_;
  const Belonging belonging_;
  ServerCertificates server_certificates_;
  ReleaseCheck releases_{storage::Clock::System()};
  Answering answering_;
  int port_ = 0;
  std::unique_ptr<grpc::Server> server_;

  storage::Mutex mutex_{storage::MutexRank::kLeaf};
  bool is_stopped_ ABSL_GUARDED_BY(mutex_) = false;
  std::map<NodeName, std::shared_ptr<Node>> nodes_ ABSL_GUARDED_BY(mutex_);
  std::shared_ptr<grpc::ChannelCredentials> credentials_ ABSL_GUARDED_BY(mutex_);
  std::map<NodeName, uint64_t> incarnations_ ABSL_GUARDED_BY(mutex_);
  std::set<NodeName> unanswered_ ABSL_GUARDED_BY(mutex_);
  std::set<OutgoingCall*> calls_ ABSL_GUARDED_BY(mutex_);
};

absl::StatusOr<std::unique_ptr<GrpcPeerLink>> GrpcPeerLink::Create(Options options) {
  const bool is_in_range = !options.name.IsNone() && options.calls_max >= 1 && options.calls_max <= 4096 &&
                           options.silence_max >= absl::Seconds(8) && options.silence_max <= absl::Hours(1);
  if (!is_in_range) return absl::InvalidArgumentError("a peer link option is out of range");
  Certificates pem;
  if (!options.certificates.is_empty()) {
    REPOTXN_ASSIGN_OR_RETURN(pem, LoadCertificates(options.certificates));
  } else if (!IsLoopback(options.listen_address)) {
    return absl::InvalidArgumentError(
        "peer addresses other than loopback require TLS certificates");
  }
  auto impl = std::make_unique<Impl>(options);
  impl->SetCertificates(pem);
  REPOTXN_RETURN_IF_ERROR(impl->SetPeers(options.peers));
  impl->handlers().Set(kLinkHelloMethod,
                       [name = options.name](const wal::PeerRequest&, const ByteSource&, const ByteSink&) { return name.text(); });
  REPOTXN_RETURN_IF_ERROR(impl->Listen(options));
  return std::unique_ptr<GrpcPeerLink>(new GrpcPeerLink(std::move(impl)));
}

GrpcPeerLink::GrpcPeerLink(std::unique_ptr<Impl> impl) : impl_(std::move(impl)) {}
GrpcPeerLink::~GrpcPeerLink() { impl_->Stop(); }

int GrpcPeerLink::port() const { return impl_->port(); }
absl::Status GrpcPeerLink::SetPeers(const Addresses& peers) { return impl_->SetPeers(peers); }
void GrpcPeerLink::EndStart() { impl_->handlers().EndStart(); }
void GrpcPeerLink::Stop() { impl_->Stop(); }

absl::Status GrpcPeerLink::ReplaceCertificates(const Certificates& certificates) {
  if (!impl_->is_proved() || certificates.is_empty()) {
    return absl::InvalidArgumentError("a link cannot begin or cease to use certificates while it listens");
  }
  REPOTXN_ASSIGN_OR_RETURN(const Certificates pem, LoadCertificates(certificates));
  impl_->SetCertificates(pem);
  return absl::OkStatus();
}

bool GrpcPeerLink::CanReach(const NodeName& node, absl::Duration timeout) {
  if (!impl_->RenewIfUnanswered(node)) return true;
  return !absl::IsUnavailable(Call(node, kLinkHelloMethod, "", {}, {}, timeout).status());
}

absl::StatusOr<std::string> GrpcPeerLink::Call(const NodeName& node, absl::string_view method, absl::string_view header,
                                               const ByteSource& body, const ByteSink& reply,
                                               absl::Duration timeout) {
  return CallUnlessCancelled(node, method, header, body, reply, timeout, {});
}

absl::StatusOr<std::string> GrpcPeerLink::CallUnlessCancelled(const NodeName& node, absl::string_view method,
                                                              absl::string_view header, const ByteSource& body,
                                                              const ByteSink& reply, absl::Duration timeout,
                                                              const storage::CancellationToken& cancellation) {
  if (header.size() > wal::kPeerHeaderBytesMax) return absl::InvalidArgumentError("header is too long");
  pb::CallHead head;
  head.set_method(std::string(method));
  head.set_header(std::string(header));
  OutgoingCall call(body, reply, timeout);
  return impl_->Call(node, std::move(head), &call, timeout, cancellation);
}

bool GrpcPeerLink::IsGone(const NodeName& node, absl::Duration timeout) { return impl_->IsGone(node, timeout); }

void GrpcPeerLink::Serve(absl::string_view method, Handler handler) {
  impl_->handlers().Set(method, std::move(handler));
}

}  // namespace repotxn::cluster
