#include "cluster/etcd_client.h"

#include <algorithm>
#include <atomic>
#include <utility>

#include "absl/functional/function_ref.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "cluster/etcd.grpc.pb.h"
#include "cluster/etcd_watch.h"
#include "grpcpp/grpcpp.h"
#include "storage/clock.h"
#include "storage/status_macros.h"

namespace repotxn::cluster {
namespace {

// Between two rounds through members that all refuse at once.
constexpr absl::Duration kPauseMin = absl::Milliseconds(5);
constexpr absl::Duration kPauseMax = absl::Milliseconds(50);
// As many fit into the buffers of one stream, both ways, before anybody reads.
constexpr size_t kRenewalsMax = 500;

// One member, and its services over one connection.
struct Member {
  explicit Member(const std::shared_ptr<grpc::Channel>& connection)
      : channel(connection), rows(connection), watches(connection), leases(connection), maintenance(connection) {}

  const std::shared_ptr<grpc::Channel> channel;
  etcdserverpb::KV::Stub rows;
  etcdserverpb::Watch::Stub watches;
  etcdserverpb::Lease::Stub leases;
  etcdserverpb::Maintenance::Stub maintenance;
};

grpc::ChannelArguments ArgumentsOfChannels() {
  grpc::ChannelArguments arguments;
  // A member that starts again is found within a moment.
  arguments.SetInt(GRPC_ARG_INITIAL_RECONNECT_BACKOFF_MS, 100);
  arguments.SetInt(GRPC_ARG_MAX_RECONNECT_BACKOFF_MS, 200);
  // So long an attempt may take. A lost first packet costs a second.
  arguments.SetInt(GRPC_ARG_MIN_RECONNECT_BACKOFF_MS, 3000);
  // Notices a connection that died in silence under a watch; calls have their time limits. No more often: etcd closes
  // connections that ping it every five seconds.
  arguments.SetInt(GRPC_ARG_KEEPALIVE_TIME_MS, 10'000);
  arguments.SetInt(GRPC_ARG_KEEPALIVE_TIMEOUT_MS, 2'000);
  arguments.SetInt(GRPC_ARG_HTTP2_MAX_PINGS_WITHOUT_DATA, 0);
  // An answer that we refuse for its size would be one to a transaction that was applied.
  arguments.SetMaxReceiveMessageSize(-1);
  // The members are in our own network, whatever the environment says of the web.
  arguments.SetInt(GRPC_ARG_ENABLE_HTTP_PROXY, 0);
  return arguments;
}

// Whatever is not known to be a refusal is unknown. etcd itself tells its errors apart by their texts.
absl::Status StatusOf(const grpc::Status& status) {
  if (status.ok()) return absl::OkStatus();
  const std::string text = absl::StrCat("etcd: ", status.error_message());
  switch (status.error_code()) {
    case grpc::StatusCode::INVALID_ARGUMENT:
      return absl::InvalidArgumentError(text);
    case grpc::StatusCode::NOT_FOUND:
      return absl::NotFoundError(text);
    case grpc::StatusCode::OUT_OF_RANGE:
      return absl::OutOfRangeError(text);
    case grpc::StatusCode::RESOURCE_EXHAUSTED:
      if (absl::StrContains(text, "database space exceeded")) return absl::ResourceExhaustedError(text);
      // Not ours to receive, so theirs: the request was not read.
      if (absl::StrContains(text, "message larger than max")) return absl::InvalidArgumentError(text);
      return absl::UnavailableError(text);  // too busy
    default:
      return absl::UnavailableError(text);
  }
}

}  // namespace

class EtcdClient::Members {
 public:
  using CallOfOne = absl::FunctionRef<grpc::Status(Member* member, grpc::ClientContext* context)>;

  explicit Members(const EtcdOptions& options) : patience_(options.patience) {
    const auto credentials =
        options.certificate.empty()
            ? grpc::InsecureChannelCredentials()
            : grpc::SslCredentials({options.ca_certificates, options.private_key, options.certificate});
    const grpc::ChannelArguments arguments = ArgumentsOfChannels();
    for (const std::string& endpoint : options.endpoints) {
      members_.push_back(std::make_unique<Member>(grpc::CreateCustomChannel(endpoint, credentials, arguments)));
    }
  }

  // One call to this member and no other: waits for its connection, and does not ask whether it has a leader.
  absl::Status CallMember(size_t member, absl::Duration timeout, CallOfOne call) {
    grpc::ClientContext context;
    context.set_deadline(DeadlineIn(timeout));
    context.set_wait_for_ready(true);
    return StatusOf(call(members_[member].get(), &context));
  }

  // One call to the member that answered last; if it does not answer, another one is next.
  absl::Status CallOnce(absl::Duration timeout, CallOfOne call, size_t* called = nullptr) {
    size_t member = current_.load();
    if (called != nullptr) *called = member;
    grpc::ClientContext context;
    context.set_deadline(DeadlineIn(timeout));
    // A member that has lost its leader says so instead of waiting for another one.
    context.AddMetadata("hasleader", "true");
    absl::Status status = StatusOf(call(members_[member].get(), &context));
    // Unless somebody else has moved on already.
    if (absl::IsUnavailable(status)) current_.compare_exchange_strong(member, (member + 1) % members_.size());
    return status;
  }

  // Until somebody answers.
  absl::Status Call(absl::Duration timeout, CallOfOne call, Route* route = nullptr) {
    storage::Clock* const clock = storage::Clock::System();
    const absl::Duration deadline = clock->Monotonic() + timeout;
    absl::Duration patience = patience_;
    absl::Duration pause = kPauseMin;
    for (size_t sent = 1;; ++sent) {
      size_t member = 0;
      absl::Status status = CallOnce(std::min(patience, deadline - clock->Monotonic()), call, &member);
      if (route != nullptr) *route = {member, sent == 1};
      if (!absl::IsUnavailable(status) || clock->Monotonic() >= deadline) return status;
      patience *= 1.5;
      if (sent % members_.size() != 0) continue;
      Pause(std::min(pause, deadline - clock->Monotonic()));
      pause = std::min(pause * 2, kPauseMax);
    }
  }

  // Waits, at most so long, for the connection of the next member to change. Not a mere sleep: gRPC gets on with
  // connecting only while some thread waits in it, and calls to a member that refused once return at once.
  void Pause(absl::Duration pause) {
    grpc::Channel* const channel = members_[current_]->channel.get();
    channel->WaitForStateChange(channel->GetState(/*try_to_connect=*/true), DeadlineIn(pause));
  }

  Member* current() { return members_[current_].get(); }
  size_t size() const { return members_.size(); }
  absl::Duration patience() const { return patience_; }

 private:
  const absl::Duration patience_;
  std::vector<std::unique_ptr<Member>> members_;  // constant after construction
  std::atomic<size_t> current_ = 0;
};

EtcdClient::EtcdClient(const EtcdOptions& options) : members_(std::make_unique<Members>(options)) {}
EtcdClient::~EtcdClient() = default;

absl::StatusOr<etcdserverpb::TxnResponse> EtcdClient::Txn(const etcdserverpb::TxnRequest& request,
                                                          absl::Duration timeout, Route* route) {
  etcdserverpb::TxnResponse response;
  const auto send = [&](Member* member, grpc::ClientContext* context) {
    return member->rows.Txn(context, request, &response);
  };
  REPOTXN_RETURN_IF_ERROR(members_->Call(timeout, send, route));
  return response;
}

absl::StatusOr<etcdserverpb::TxnResponse> EtcdClient::TxnOnce(const etcdserverpb::TxnRequest& request,
                                                              absl::Duration timeout) {
  etcdserverpb::TxnResponse response;
  const auto send = [&](Member* member, grpc::ClientContext* context) {
    return member->rows.Txn(context, request, &response);
  };
  REPOTXN_RETURN_IF_ERROR(members_->CallOnce(timeout, send));
  return response;
}

absl::StatusOr<etcdserverpb::RangeResponse> EtcdClient::Range(const etcdserverpb::RangeRequest& request,
                                                              absl::Duration timeout) {
  etcdserverpb::RangeResponse response;
  const auto send = [&](Member* member, grpc::ClientContext* context) {
    return member->rows.Range(context, request, &response);
  };
  REPOTXN_RETURN_IF_ERROR(members_->Call(timeout, send));
  return response;
}

absl::StatusOr<etcdserverpb::RangeResponse> EtcdClient::RangeAt(size_t member, etcdserverpb::RangeRequest request,
                                                                absl::Duration timeout) {
  request.set_serializable(true);
  etcdserverpb::RangeResponse response;
  const auto send = [&](Member* asked, grpc::ClientContext* context) {
    return asked->rows.Range(context, request, &response);
  };
  REPOTXN_RETURN_IF_ERROR(members_->CallMember(member, timeout, send));
  return response;
}

absl::Status EtcdClient::AwaitEvent(const std::string& key, int64_t revision, absl::Duration timeout) {
  etcdserverpb::WatchRequest request;
  request.mutable_create_request()->set_key(key);
  request.mutable_create_request()->set_start_revision(revision);
  const auto watch = [&](Member* member, grpc::ClientContext* context) {
    const auto stream = member->watches.Watch(context);
    stream->Write(request);
    etcdserverpb::WatchResponse response;
    // The first one says that the watch is there. It is cancelled when the revision is compacted: worth a look too.
    while (stream->Read(&response)) {
      if (response.events_size() == 0 && !response.canceled()) continue;
      context->TryCancel();
      stream->Finish();
      return grpc::Status::OK;
    }
    const grpc::Status ended = stream->Finish();
    // The member may notice first that the time is over, and does not have the code for it.
    const bool is_over = ended.error_code() == grpc::StatusCode::DEADLINE_EXCEEDED ||
                         absl::StrContains(ended.error_message(), "deadline exceeded");
    return is_over ? grpc::Status::OK : ended;
  };
  return members_->CallOnce(timeout, watch);
}

absl::StatusOr<std::unique_ptr<RowWatch>> EtcdClient::WatchPuts(const std::string& begin, const std::string& end,
                                                                absl::Duration timeout) {
  auto watch = std::make_unique<EtcdWatch>();
  REPOTXN_RETURN_IF_ERROR(watch->Start(&members_->current()->watches, begin, end, timeout));
  return watch;
}

absl::Status EtcdClient::Compact(int64_t revision, absl::Duration timeout) {
  etcdserverpb::CompactionRequest request;
  request.set_revision(revision);
  return members_->Call(timeout, [&](Member* member, grpc::ClientContext* context) {
    etcdserverpb::CompactionResponse response;
    return member->rows.Compact(context, request, &response);
  });
}

absl::StatusOr<int64_t> EtcdClient::GrantLease(int64_t seconds, absl::Duration timeout) {
  etcdserverpb::LeaseGrantRequest request;
  request.set_ttl(seconds);
  etcdserverpb::LeaseGrantResponse response;
  REPOTXN_RETURN_IF_ERROR(members_->Call(timeout, [&](Member* member, grpc::ClientContext* context) {
    return member->leases.LeaseGrant(context, request, &response);
  }));
  return response.id();
}

absl::Status EtcdClient::RevokeLease(int64_t lease, absl::Duration timeout) {
  etcdserverpb::LeaseRevokeRequest request;
  request.set_id(lease);
  const absl::Status status = members_->Call(timeout, [&](Member* member, grpc::ClientContext* context) {
    etcdserverpb::LeaseRevokeResponse response;
    return member->leases.LeaseRevoke(context, request, &response);
  });
  return absl::IsNotFound(status) ? absl::OkStatus() : status;
}

absl::StatusOr<std::vector<int64_t>> EtcdClient::RenewLeases(absl::Span<const int64_t> leases, absl::Duration timeout) {
  std::vector<int64_t> gone;
  for (size_t done = 0; done < leases.size(); done += kRenewalsMax) {
    const absl::Span<const int64_t> some = leases.subspan(done, kRenewalsMax);
    const size_t gone_before = gone.size();
    REPOTXN_RETURN_IF_ERROR(members_->Call(timeout, [&](Member* member, grpc::ClientContext* context) {
      gone.resize(gone_before);  // of a sending that was cut short
      const auto stream = member->leases.LeaseKeepAlive(context);
      for (const int64_t lease : some) {
        etcdserverpb::LeaseKeepAliveRequest request;
        request.set_id(lease);
        if (!stream->Write(request)) break;
      }
      stream->WritesDone();
      size_t answers = 0;
      for (etcdserverpb::LeaseKeepAliveResponse response; stream->Read(&response); ++answers) {
        if (response.ttl() <= 0) gone.push_back(response.id());
      }
      const grpc::Status ended = stream->Finish();
      return !ended.ok() || answers == some.size()
                 ? ended
                 : grpc::Status(grpc::StatusCode::UNAVAILABLE, "response is truncated");
    }));
  }
  return gone;
}

std::vector<etcdserverpb::StatusResponse> EtcdClient::AskMembers() {
  std::vector<etcdserverpb::StatusResponse> answers;
  for (size_t member = 0; member < members_->size(); ++member) {
    etcdserverpb::StatusResponse response;
    const auto ask = [&](Member* asked, grpc::ClientContext* context) {
      return asked->maintenance.Status(context, {}, &response);
    };
    if (members_->CallMember(member, members_->patience(), ask).ok()) answers.push_back(response);
  }
  return answers;
}

absl::StatusOr<std::optional<std::string>> EtcdClient::FirstKeyFrom(const std::string& from, absl::Duration timeout) {
  etcdserverpb::RangeRequest request;
  request.set_key(from);
  request.set_range_end(std::string(1, '\0'));  // No upper bound.
  request.set_limit(1);
  request.set_keys_only(true);
  etcdserverpb::RangeResponse response;
  REPOTXN_RETURN_IF_ERROR(members_->CallOnce(timeout, [&](auto* member, grpc::ClientContext* context) {
    return member->rows.Range(context, request, &response);
  }));
  if (response.kvs_size() == 0) return std::nullopt;
  return response.kvs(0).key();
}

absl::Status EtcdClient::CompactAndDefragment(int64_t revision, absl::Duration timeout) {
  etcdserverpb::CompactionRequest request;
  request.set_revision(revision);
  request.set_physical(true);  // Waits until the member has freed the pages.
  const auto is_up = [](auto* member, grpc::ClientContext* context) {
    etcdserverpb::StatusResponse response;
    return member->maintenance.Status(context, {}, &response);
  };
  const auto compact = [&](auto* member, grpc::ClientContext* context) {
    etcdserverpb::CompactionResponse response;
    return member->rows.Compact(context, request, &response);
  };
  const auto defragment = [](auto* member, grpc::ClientContext* context) {
    etcdserverpb::DefragmentResponse response;
    return member->maintenance.Defragment(context, {}, &response);
  };
  for (size_t member = 0; member < members_->size(); ++member) {
    if (!members_->CallMember(member, std::min(timeout, absl::Seconds(2)), is_up).ok()) continue;
    const absl::Status compacted = members_->CallMember(member, timeout, compact);
    if (!absl::IsOutOfRange(compacted)) REPOTXN_RETURN_IF_ERROR(compacted);
    REPOTXN_RETURN_IF_ERROR(members_->CallMember(member, timeout, defragment));
  }
  return absl::OkStatus();
}

absl::Status EtcdClient::DisarmNoSpace(uint64_t member_id, absl::Duration timeout) {
  etcdserverpb::AlarmRequest request;
  request.set_action(etcdserverpb::AlarmRequest::DEACTIVATE);
  request.set_memberid(member_id);
  request.set_alarm(etcdserverpb::AlarmRequest::NOSPACE);
  return members_->CallOnce(timeout, [&](auto* member, grpc::ClientContext* context) {
    etcdserverpb::AlarmResponse response;
    return member->maintenance.Alarm(context, request, &response);
  });
}

}  // namespace repotxn::cluster
