#include "cluster/etcd/etcd_client.h"

#include <algorithm>
#include <stop_token>

#include "absl/strings/match.h"
#include "cluster/etcd.grpc.pb.h"
#include "cluster/etcd/etcd_members.h"
#include "cluster/etcd/etcd_sending.h"
#include "cluster/etcd/etcd_watch.h"
#include "grpcpp/grpcpp.h"
#include "storage/status_macros.h"

namespace repotxn::cluster {
namespace {

// As many fit into the buffers of one stream, both ways, before anybody reads.
constexpr size_t kRenewalsMax = 500;

// Renews leases over one stream: writes all requests, then reads all answers.
class LeaseRenewal final : public EtcdSending {
 public:
  // The leases that etcd does not know are appended to `gone`.
  LeaseRenewal(absl::Span<const int64_t> leases, std::vector<int64_t>* gone) : leases_(leases), result_(gone) {}

  void Start(EtcdConnection* connection, grpc::ClientContext* context, grpc::CompletionQueue* queue) override {
    stream_ = connection->leases.AsyncLeaseKeepAlive(context, queue, tag());
  }

  bool Advance(bool succeeded) override {
    if (step_ == Step::kFinish) return true;
    if (step_ == Step::kRead && succeeded) {
      ++answers_;
      if (response_.ttl() <= 0) gone_.push_back(response_.id());
    }
    if (step_ == Step::kRead && !succeeded) {
      step_ = Step::kFinish;
      stream_->Finish(&status_, tag());
    } else if (step_ == Step::kWrite && succeeded && written_ < leases_.size()) {
      request_.set_id(leases_[written_++]);
      stream_->Write(request_, tag());
    } else if (step_ == Step::kWrite && succeeded) {
      step_ = Step::kClose;
      stream_->WritesDone(tag());
    } else {
      step_ = Step::kRead;
      stream_->Read(&response_, tag());
    }
    return false;
  }

  grpc::Status status() const override {
    if (!status_.ok() || answers_ == leases_.size()) return status_;
    return {grpc::StatusCode::UNAVAILABLE, "response is truncated"};
  }

  uint64_t cluster_id() const override { return response_.header().cluster_id(); }
  void Deliver() override { result_->insert(result_->end(), gone_.begin(), gone_.end()); }

 private:
  enum class Step { kWrite, kClose, kRead, kFinish };

  EtcdSending* tag() { return this; }

  const absl::Span<const int64_t> leases_;
  std::vector<int64_t>* const result_;
  std::unique_ptr<
      grpc::ClientAsyncReaderWriter<etcdserverpb::LeaseKeepAliveRequest, etcdserverpb::LeaseKeepAliveResponse>>
      stream_;
  Step step_ = Step::kWrite;  // Of the outstanding operation.
  etcdserverpb::LeaseKeepAliveRequest request_;
  etcdserverpb::LeaseKeepAliveResponse response_;
  size_t written_ = 0;
  size_t answers_ = 0;
  std::vector<int64_t> gone_;
  grpc::Status status_;
};

}  // namespace

EtcdClient::EtcdClient(const EtcdOptions& options) : members_(std::make_unique<EtcdMembers>(options)) {}
EtcdClient::~EtcdClient() = default;

absl::Duration EtcdClient::latency() const { return members_->latency(); }
EtcdIdentity* EtcdClient::identity() { return members_->identity(); }

absl::Status EtcdClient::CheckClusterBeforeWrite(absl::Duration timeout) {
  const uint64_t bound = identity()->bound();
  if (bound == 0 || bound == identity()->seen()) return absl::OkStatus();
  etcdserverpb::RangeRequest request;
  request.set_key(members_->prefix() + "id");
  return Range(request, timeout).status();
}

absl::StatusOr<etcdserverpb::TxnResponse> EtcdClient::Txn(const etcdserverpb::TxnRequest& request,
                                                          absl::Duration timeout, Route* route) {
  REPOTXN_RETURN_IF_ERROR(CheckClusterBeforeWrite(timeout));
  etcdserverpb::TxnResponse response;
  const auto send = UnaryEtcdCall(&response, [&](auto* member, auto* context, auto* queue) {
    return member->rows.AsyncTxn(context, request, queue);
  });
  REPOTXN_RETURN_IF_ERROR(members_->Call(timeout, send, route));
  return response;
}

absl::StatusOr<etcdserverpb::TxnResponse> EtcdClient::TxnOnce(const etcdserverpb::TxnRequest& request,
                                                              absl::Duration timeout) {
  REPOTXN_RETURN_IF_ERROR(CheckClusterBeforeWrite(timeout));
  etcdserverpb::TxnResponse response;
  const auto send = [&](EtcdConnection* member, grpc::ClientContext* context) {
    return member->rows.Txn(context, request, &response);
  };
  REPOTXN_RETURN_IF_ERROR(members_->CallOnce(members_->timeouts().Stretch(timeout), send));
  REPOTXN_RETURN_IF_ERROR(identity()->Check(response.header().cluster_id()));
  return response;
}

absl::StatusOr<etcdserverpb::RangeResponse> EtcdClient::Range(const etcdserverpb::RangeRequest& request,
                                                              absl::Duration timeout) {
  etcdserverpb::RangeResponse response;
  const auto send = UnaryEtcdCall(&response, [&](auto* member, auto* context, auto* queue) {
    return member->rows.AsyncRange(context, request, queue);
  });
  REPOTXN_RETURN_IF_ERROR(members_->Call(timeout, send));
  return response;
}

absl::StatusOr<etcdserverpb::RangeResponse> EtcdClient::RangeAt(size_t member, etcdserverpb::RangeRequest request,
                                                                absl::Duration timeout) {
  request.set_serializable(true);
  etcdserverpb::RangeResponse response;
  const auto send = [&](EtcdConnection* asked, grpc::ClientContext* context) {
    return asked->rows.Range(context, request, &response);
  };
  REPOTXN_RETURN_IF_ERROR(members_->CallMember(member, members_->timeouts().Stretch(timeout), send));
  REPOTXN_RETURN_IF_ERROR(identity()->Check(response.header().cluster_id()));
  return response;
}

absl::Status EtcdClient::AwaitEvent(const std::string& key, int64_t revision, absl::Duration timeout) {
  etcdserverpb::WatchRequest request;
  request.mutable_create_request()->set_key(key);
  request.mutable_create_request()->set_start_revision(revision);
  const auto watch = [&](EtcdConnection* member, grpc::ClientContext* context) {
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
  std::unique_ptr<EtcdWatch> watch;
  REPOTXN_RETURN_IF_ERROR(members_->WithToken(timeout, [&](const std::string& token) {
    watch = std::make_unique<EtcdWatch>();
    return watch->Start(&members_->current()->watches, token, begin, end, members_->timeouts().Stretch(timeout));
  }));
  REPOTXN_RETURN_IF_ERROR(identity()->Check(watch->cluster_id()));
  return watch;
}

absl::Status EtcdClient::Compact(int64_t revision, absl::Duration timeout) {
  REPOTXN_RETURN_IF_ERROR(CheckClusterBeforeWrite(timeout));
  etcdserverpb::CompactionRequest request;
  request.set_revision(revision);
  etcdserverpb::CompactionResponse response;
  const auto send = UnaryEtcdCall(&response, [&](auto* member, auto* context, auto* queue) {
    return member->rows.AsyncCompact(context, request, queue);
  });
  return members_->Call(timeout, send);
}

absl::StatusOr<int64_t> EtcdClient::GrantLease(int64_t seconds, absl::Duration timeout) {
  REPOTXN_RETURN_IF_ERROR(CheckClusterBeforeWrite(timeout));
  etcdserverpb::LeaseGrantRequest request;
  request.set_ttl(seconds);
  etcdserverpb::LeaseGrantResponse response;
  const auto send = UnaryEtcdCall(&response, [&](auto* member, auto* context, auto* queue) {
    return member->leases.AsyncLeaseGrant(context, request, queue);
  });
  REPOTXN_RETURN_IF_ERROR(members_->Call(timeout, send));
  return response.id();
}

absl::Status EtcdClient::RevokeLease(int64_t lease, absl::Duration timeout) {
  etcdserverpb::LeaseRevokeRequest request;
  request.set_id(lease);
  etcdserverpb::LeaseRevokeResponse response;
  const auto send = UnaryEtcdCall(&response, [&](auto* member, auto* context, auto* queue) {
    return member->leases.AsyncLeaseRevoke(context, request, queue);
  });
  const absl::Status status = members_->Call(timeout, send);
  return absl::IsNotFound(status) ? absl::OkStatus() : status;
}

absl::StatusOr<std::vector<int64_t>> EtcdClient::RenewLeases(absl::Span<const int64_t> leases, absl::Duration timeout) {
  std::vector<int64_t> gone;
  for (size_t done = 0; done < leases.size(); done += kRenewalsMax) {
    const absl::Span<const int64_t> some = leases.subspan(done, kRenewalsMax);
    REPOTXN_RETURN_IF_ERROR(members_->Call(timeout, [&] { return std::make_unique<LeaseRenewal>(some, &gone); }));
  }
  return gone;
}

std::vector<etcdserverpb::StatusResponse> EtcdClient::AskMembers() {
  std::vector<etcdserverpb::StatusResponse> answers;
  for (size_t member = 0; member < members_->size(); ++member) {
    etcdserverpb::StatusResponse response;
    const auto ask = [&](EtcdConnection* asked, grpc::ClientContext* context) {
      return asked->maintenance.Status(context, {}, &response);
    };
    if (!members_->CallMember(member, members_->patience(), ask).ok()) continue;
    if (identity()->Check(response.header().cluster_id()).ok()) answers.push_back(response);
  }
  return answers;
}

absl::StatusOr<std::optional<std::string>> EtcdClient::FirstKeyFrom(const std::string& from, absl::Duration timeout) {
  return FirstKeyIn(from, "", timeout);
}

absl::StatusOr<std::optional<std::string>> EtcdClient::FirstKeyIn(const std::string& from, const std::string& end,
                                                                  absl::Duration timeout) {
  etcdserverpb::RangeRequest request;
  request.set_key(from);
  request.set_range_end(end.empty() ? std::string(1, '\0') : end);  // A zero byte means no upper bound.
  request.set_limit(1);
  request.set_keys_only(true);
  etcdserverpb::RangeResponse response;
  REPOTXN_RETURN_IF_ERROR(members_->CallOnce(timeout, [&](auto* member, grpc::ClientContext* context) {
    return member->rows.Range(context, request, &response);
  }));
  REPOTXN_RETURN_IF_ERROR(identity()->Check(response.header().cluster_id()));
  if (response.kvs_size() == 0) return std::nullopt;
  return response.kvs(0).key();
}

absl::Status EtcdClient::CompactAndDefragment(int64_t revision, absl::Duration timeout,
                                              const storage::CancellationToken& stop) {
  etcdserverpb::CompactionRequest request;
  request.set_revision(revision);
  request.set_physical(true);  // Waits until the member has freed the pages.
  const auto is_up = [this](auto* member, grpc::ClientContext* context) {
    etcdserverpb::StatusResponse response;
    const grpc::Status status = member->maintenance.Status(context, {}, &response);
    return identity()->Check(response.header().cluster_id()).ok() ? status : grpc::Status::CANCELLED;
  };
  const auto compact = [&](auto* member, grpc::ClientContext* context) {
    etcdserverpb::CompactionResponse response;
    return member->rows.Compact(context, request, &response);
  };
  const auto defragment = [](auto* member, grpc::ClientContext* context) {
    etcdserverpb::DefragmentResponse response;
    return member->maintenance.Defragment(context, {}, &response);
  };
  const auto call = [&](size_t member, absl::Duration limit, EtcdMembers::BlockingCall send) {
    return members_->CallMember(member, limit, [&](EtcdConnection* asked, grpc::ClientContext* context) {
      const std::stop_callback cancel(stop, [context] { context->TryCancel(); });
      return stop.stop_requested() ? grpc::Status::CANCELLED : send(asked, context);
    });
  };
  for (size_t member = 0; member < members_->size(); ++member) {
    if (!call(member, std::min(timeout, absl::Seconds(2)), is_up).ok() && !stop.stop_requested()) continue;
    const absl::Status compacted = call(member, timeout, compact);
    if (!absl::IsOutOfRange(compacted)) REPOTXN_RETURN_IF_ERROR(compacted);
    REPOTXN_RETURN_IF_ERROR(call(member, timeout, defragment));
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
