#include "cluster/etcd/etcd_members.h"

#include <algorithm>
#include <list>
#include <optional>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "cluster/etcd/etcd_endpoint.h"
#include "cluster/etcd/etcd_watch.h"
#include "storage/base/check.h"
#include "storage/base/clean_text.h"
#include "storage/clock.h"
#include "storage/status_macros.h"

namespace repotxn::cluster {
namespace {

// Before a member that failed is asked again.
constexpr absl::Duration kPauseMin = absl::Milliseconds(5);
constexpr absl::Duration kPauseMax = absl::Milliseconds(50);
// A new token can be rejected too, if users or roles change at that moment.
constexpr int kEtcdTokensMax = 3;

grpc::ChannelArguments ArgumentsOfChannels(const Timeouts& timeouts) {
  const auto at_least = [](int floor_ms, absl::Duration time) {
    return std::max(floor_ms, static_cast<int>(absl::ToInt64Milliseconds(time)));
  };
  grpc::ChannelArguments arguments;
  // A member that restarts is found within a moment.
  arguments.SetInt(GRPC_ARG_INITIAL_RECONNECT_BACKOFF_MS, 100);
  arguments.SetInt(GRPC_ARG_MAX_RECONNECT_BACKOFF_MS, 200);
  // Despite its name, this limits an attempt to connect. A lost first packet costs a second.
  arguments.SetInt(GRPC_ARG_MIN_RECONNECT_BACKOFF_MS, at_least(3000, timeouts.connect()));
  // Notices a dead connection under a watch. etcd closes connections that ping every five seconds.
  arguments.SetInt(GRPC_ARG_KEEPALIVE_TIME_MS, 10'000);
  arguments.SetInt(GRPC_ARG_KEEPALIVE_TIMEOUT_MS, at_least(2000, 2 * timeouts.latency_max()));
  arguments.SetInt(GRPC_ARG_HTTP2_MAX_PINGS_WITHOUT_DATA, 0);
  // Otherwise a new channel would share the connection that it is meant to replace.
  arguments.SetInt(GRPC_ARG_USE_LOCAL_SUBCHANNEL_POOL, 1);
  // An answer that is refused for its size may belong to a transaction that was applied.
  arguments.SetMaxReceiveMessageSize(-1);
  // The members are on our own network, whatever proxy the environment names.
  arguments.SetInt(GRPC_ARG_ENABLE_HTTP_PROXY, 0);
  return arguments;
}

// Whether a new token would help. The codes differ between versions of etcd, the texts less so.
bool IsTokenRejected(absl::string_view message) {
  const auto texts = {"invalid auth token", "user name is empty", "revision of auth store is old",
                      "revision in header is old"};
  return std::any_of(texts.begin(), texts.end(),
                     [message](const char* text) { return absl::StrContains(message, text); });
}

// The member may notice first that the time is over, and does not use the code for it.
bool HasTimedOut(const grpc::Status& status) {
  return status.error_code() == grpc::StatusCode::DEADLINE_EXCEEDED ||
         absl::StrContains(status.error_message(), "deadline exceeded");
}

}  // namespace

// The sendings of one request.
class EtcdMembers::HedgedCall {
 public:
  HedgedCall(EtcdMembers* members, absl::Duration timeout, MakeSending make, std::string token)
      : members_(members),
        make_(make),
        token_(std::move(token)),
        send_until_(storage::MonotonicNow() + timeout),
        wait_until_(storage::MonotonicNow() + members->timeouts_.Stretch(timeout)),
        patience_(members->patience()),
        next_member_(members->current_),
        ready_at_(members->size(), -absl::InfiniteDuration()) {}

  ~HedgedCall() {
    for (Flight& flight : flights_) flight.context.TryCancel();
    while (!flights_.empty()) {
      if (const auto ended = Await(absl::InfiniteDuration())) flights_.erase(*ended);
    }
    queue_.Shutdown();
  }

  absl::Status Run() {
    Send();
    while (true) {
      const absl::Duration send_at =
          std::max(hedge_at_, *std::min_element(ready_at_.begin(), ready_at_.end()));
      const bool may_send = std::max(send_at, storage::MonotonicNow()) < send_until_;
      if (may_send && send_at <= storage::MonotonicNow()) {
        Send();
      } else if (flights_.empty()) {
        if (!may_send) return failure_;
        Pause(send_at - storage::MonotonicNow());
      } else if (const auto ended = Await(may_send ? send_at - storage::MonotonicNow()
                                                   : absl::InfiniteDuration())) {
        absl::Status status = Finish(**ended);
        flights_.erase(*ended);
        if (!absl::IsUnavailable(status)) return status;
      }
    }
  }

  // After Run() has returned an answer.
  EtcdClient::Route route() const { return {answered_by_, sendings_ == 1}; }

 private:
  struct Flight {
    size_t member = 0;
    std::shared_ptr<EtcdConnection> connection;
    bool was_connected = false;
    uint64_t answers_before = 0;
    absl::Duration sent_at;
    grpc::ClientContext context;
    std::unique_ptr<EtcdSending> sending;  // Must be destroyed before its context.
  };

  // Sends to the next member that is ready. There must be one.
  void Send() {
    const absl::Duration now = storage::MonotonicNow();
    size_t member = next_member_;
    while (ready_at_[member] > now) member = (member + 1) % ready_at_.size();
    next_member_ = (member + 1) % ready_at_.size();
    if (!flights_.empty()) patience_ *= 1.5;
    ready_at_[member] = hedge_at_ = now + patience_;
    ++sendings_;

    Flight& flight = flights_.emplace_back();
    flight.member = member;
    flight.connection = members_->ConnectionTo(member);
    flight.was_connected = flight.connection->channel->GetState(false) == GRPC_CHANNEL_READY;
    flight.answers_before = flight.connection->answers;
    flight.sent_at = now;
    flight.context.set_deadline(DeadlineIn(wait_until_ - now));
    AddEtcdMetadata(token_, /*needs_leader=*/true, &flight.context);
    flight.sending = make_();
    flight.sending->Start(flight.connection.get(), &flight.context, &queue_);
  }

  // Handles at most one event. Returns the flight that it ended, if any.
  std::optional<std::list<Flight>::iterator> Await(absl::Duration timeout) {
    const gpr_timespec deadline = timeout == absl::InfiniteDuration()
                                      ? gpr_inf_future(GPR_CLOCK_MONOTONIC)
                                      : DeadlineIn(timeout);
    void* tag = nullptr;
    bool succeeded = false;
    if (queue_.AsyncNext(&tag, &succeeded, deadline) != grpc::CompletionQueue::GOT_EVENT) {
      return std::nullopt;
    }
    const auto flight = std::find_if(flights_.begin(), flights_.end(),
                                     [tag](const Flight& one) { return one.sending.get() == tag; });
    REPOTXN_DCHECK(flight != flights_.end());
    return flight->sending->Advance(succeeded) ? std::optional(flight) : std::nullopt;
  }

  absl::Status Finish(Flight& flight) {
    const grpc::Status ended = flight.sending->status();
    absl::Status status = members_->StatusOf(ended);
    if (status.ok()) status = members_->identity_.Check(flight.sending->cluster_id());
    const absl::Duration now = storage::MonotonicNow();
    if (!absl::IsUnavailable(status)) {
      ++flight.connection->answers;
      answered_by_ = flight.member;
      members_->NoteAnswer(flight.member, now - flight.sent_at);
      if (status.ok()) flight.sending->Deliver();
      return status;
    }
    // Any other failure says more about the cause than a timeout does.
    if (failure_.ok() || !HasTimedOut(ended)) failure_ = status;
    if (HasTimedOut(ended) && now - flight.sent_at >= members_->timeouts_.round_trip()) {
      HandleSilence(flight);
    }
    members_->MoveOnFrom(flight.member);
    hedge_at_ = now;
    ready_at_[flight.member] = now + pause_;
    if (sendings_ % ready_at_.size() == 0) pause_ = std::min(pause_ * 2, kPauseMax);
    return status;
  }

  void HandleSilence(const Flight& flight) {
    // After a restore, etcd holds back requests whose token is newer than its own state.
    members_->login_.Forget(token_);
    // After a partition, TCP can take many seconds to retransmit or to give up.
    if (flight.was_connected && flight.connection->answers == flight.answers_before) {
      members_->Reconnect(flight.member, flight.connection.get());
    }
  }

  // Not a plain sleep: gRPC makes progress on a connection only while some thread waits in it.
  void Pause(absl::Duration pause) {
    const std::shared_ptr<grpc::Channel> channel = members_->ConnectionTo(next_member_)->channel;
    channel->WaitForStateChange(channel->GetState(/*try_to_connect=*/true), DeadlineIn(pause));
  }

  EtcdMembers* const members_;
  const MakeSending make_;
  const std::string token_;
  const absl::Duration send_until_;
  const absl::Duration wait_until_;
  absl::Duration patience_;
  absl::Duration pause_ = kPauseMin;
  size_t next_member_;
  std::vector<absl::Duration> ready_at_;  // When each member may be asked again.
  absl::Duration hedge_at_;               // When any member may be asked again.
  size_t sendings_ = 0;
  size_t answered_by_ = 0;
  absl::Status failure_;
  grpc::CompletionQueue queue_;
  std::list<Flight> flights_;
};

EtcdMembers::EtcdMembers(const EtcdOptions& options)
    : options_(options), timeouts_(options.lease), login_(options) {
  for (size_t member = 0; member < size(); ++member) connections_.push_back(Connect(member));
}

std::shared_ptr<EtcdConnection> EtcdMembers::Connect(size_t member) const {
  const EtcdEndpoint endpoint = ParseEtcdEndpoint(options_.endpoints[member]).value();
  const bool is_tls = options_.has_tls_files() || endpoint.scheme == EtcdEndpoint::Scheme::kHttps;
  const auto credentials = is_tls
                               ? grpc::SslCredentials({options_.ca_certificates,
                                                       options_.private_key, options_.certificate})
                               : grpc::InsecureChannelCredentials();
  return std::make_shared<EtcdConnection>(
      grpc::CreateCustomChannel(endpoint.target, credentials, ArgumentsOfChannels(timeouts_)));
}

std::shared_ptr<EtcdConnection> EtcdMembers::ConnectionTo(size_t member) {
  const storage::MutexLock lock(&mutex_);
  return connections_[member];
}

void EtcdMembers::Reconnect(size_t member, const EtcdConnection* silent) {
  std::shared_ptr<EtcdConnection> other = Connect(member);
  const storage::MutexLock lock(&mutex_);
  if (connections_[member].get() == silent) connections_[member].swap(other);
}

void EtcdMembers::MoveOnFrom(size_t member) {
  current_.compare_exchange_strong(member, (member + 1) % size());
}

void EtcdMembers::NoteAnswer(size_t member, absl::Duration latency) {
  current_ = member;
  // Rises faster than it falls, so that a cluster that turns slow gets few duplicates.
  const int64_t average = latency_ns_;
  const int64_t change = absl::ToInt64Nanoseconds(latency) - average;
  latency_ns_ = average + change / (change > 0 ? 2 : 4);
}

absl::Duration EtcdMembers::patience() const {
  return std::max(options_.patience, std::min(2 * latency(), timeouts_.round_trip()));
}

absl::Status EtcdMembers::Call(absl::Duration timeout, MakeSending make, EtcdClient::Route* route) {
  EtcdClient::Route taken;
  absl::Status status = WithToken(timeout, [&](const std::string& token) {
    HedgedCall call(this, timeout, make, token);
    absl::Status answer = call.Run();
    taken = {call.route().member, taken.was_direct && call.route().was_direct};
    return answer;
  });
  if (route != nullptr) *route = taken;
  return status;
}

absl::Status EtcdMembers::CallOnce(absl::Duration timeout, BlockingCall call) {
  return WithToken(timeout, [&](const std::string& token) {
    const size_t member = current_;
    const std::shared_ptr<EtcdConnection> connection = ConnectionTo(member);
    grpc::ClientContext context;
    context.set_deadline(DeadlineIn(timeout));
    AddEtcdMetadata(token, /*needs_leader=*/true, &context);
    absl::Status status = StatusOf(call(connection.get(), &context));
    if (absl::IsUnavailable(status)) MoveOnFrom(member);
    return status;
  });
}

absl::Status EtcdMembers::CallMember(size_t member, absl::Duration timeout, BlockingCall call) {
  return WithToken(timeout, [&](const std::string& token) {
    const std::shared_ptr<EtcdConnection> connection = ConnectionTo(member);
    grpc::ClientContext context;
    context.set_deadline(DeadlineIn(timeout));
    context.set_wait_for_ready(true);
    AddEtcdMetadata(token, /*needs_leader=*/false, &context);
    return StatusOf(call(connection.get(), &context));
  });
}

absl::Status EtcdMembers::WithToken(
    absl::Duration timeout, absl::FunctionRef<absl::Status(const std::string& token)> attempt) {
  const auto authenticate = [&](const std::string& password) {
    return Authenticate(password, timeout);
  };
  for (int tokens = 1;; ++tokens) {
    REPOTXN_ASSIGN_OR_RETURN(const std::string token,
                             login_.Token(timeouts_.Stretch(timeout), authenticate));
    absl::Status status = attempt(token);
    if (!absl::IsUnauthenticated(status)) return status;
    if (login_.user().empty()) {
      return absl::PermissionDeniedError(
          "etcd requires authentication: set a user and password, or a client certificate");
    }
    login_.Forget(token);
    if (tokens == kEtcdTokensMax) return absl::UnavailableError(status.message());
  }
}

absl::StatusOr<std::string> EtcdMembers::Authenticate(const std::string& password,
                                                      absl::Duration timeout) {
  etcdserverpb::AuthenticateRequest request;
  request.set_name(login_.user());
  request.set_password(password);
  etcdserverpb::AuthenticateResponse response;
  const auto make = UnaryEtcdCall(&response, [&](auto* member, auto* context, auto* queue) {
    return member->auth.AsyncAuthenticate(context, request, queue);
  });
  absl::Status status = HedgedCall(this, timeout, make, "").Run();
  if (absl::IsFailedPrecondition(status)) return std::string();
  if (!status.ok()) return status;
  return response.token();
}

// Whatever is not known to be a refusal is unknown. etcd tells its errors apart by their texts.
absl::Status EtcdMembers::StatusOf(const grpc::Status& status) const {
  if (status.ok()) return absl::OkStatus();
  const std::string text = absl::StrCat("etcd: ", status.error_message());
  const std::string user = login_.user().empty()
                               ? "the client certificate's user"
                               : storage::CleanLine(absl::StrCat("user ", login_.user()));
  if (IsTokenRejected(text)) return absl::UnauthenticatedError(text);
  if (absl::StrContains(text, "authentication is not enabled")) {
    return absl::FailedPreconditionError(text);
  }
  if (absl::StrContains(text, "authentication failed")) {
    return absl::PermissionDeniedError(
        absl::StrCat("etcd: authentication failed for ", user, ": wrong user name or password"));
  }
  switch (status.error_code()) {
    case grpc::StatusCode::PERMISSION_DENIED:
      return absl::PermissionDeniedError(absl::StrCat("etcd: permission denied for ", user));
    case grpc::StatusCode::INVALID_ARGUMENT:
      return absl::InvalidArgumentError(text);
    case grpc::StatusCode::NOT_FOUND:
      return absl::NotFoundError(text);
    case grpc::StatusCode::OUT_OF_RANGE:
      return absl::OutOfRangeError(text);
    case grpc::StatusCode::RESOURCE_EXHAUSTED:
      if (absl::StrContains(text, "database space exceeded")) {
        return absl::ResourceExhaustedError(text);
      }
      // The client has no limit, so this is the member's: the request was not read.
      if (absl::StrContains(text, "message larger than max")) {
        return absl::InvalidArgumentError(text);
      }
      return absl::UnavailableError(text);  // Too busy.
    default:
      return absl::UnavailableError(text);
  }
}

}  // namespace repotxn::cluster
