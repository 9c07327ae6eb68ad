#include "cluster/etcd/etcd_watch.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "storage/base/check.h"

namespace repotxn::cluster {

gpr_timespec DeadlineIn(absl::Duration timeout) {
  const gpr_timespec span = gpr_time_from_nanos(absl::ToInt64Nanoseconds(timeout), GPR_TIMESPAN);
  return gpr_time_add(gpr_now(GPR_CLOCK_MONOTONIC), span);
}

void AddEtcdMetadata(const std::string& token, bool needs_leader, grpc::ClientContext* context) {
  if (!token.empty()) context->AddMetadata("token", token);
  if (needs_leader) context->AddMetadata("hasleader", "true");
}

EtcdWatch::~EtcdWatch() {
  context_.TryCancel();
  queue_.Shutdown();
  void* tag = nullptr;
  bool succeeded = false;
  while (queue_.Next(&tag, &succeeded)) {
  }
}

absl::Status EtcdWatch::Start(etcdserverpb::Watch::Stub* stub, const std::string& token,
                              const std::string& begin, const std::string& end,
                              absl::Duration timeout) {
  REPOTXN_DCHECK(stream_ == nullptr);
  const gpr_timespec deadline = DeadlineIn(timeout);
  AddEtcdMetadata(token, /*needs_leader=*/true, &context_);
  stream_ = stub->AsyncWatch(&context_, &queue_, this);
  if (Await(deadline) == Progress::kDone) {
    etcdserverpb::WatchRequest request;
    etcdserverpb::WatchCreateRequest* const create = request.mutable_create_request();
    create->set_key(begin);
    create->set_range_end(end);
    create->add_filters(etcdserverpb::WatchCreateRequest::NODELETE);
    stream_->Write(request, this);
    if (Await(deadline) == Progress::kDone && Receive(deadline) == Progress::kDone &&
        response_.created()) {
      return absl::OkStatus();
    }
  }
  has_ended_ = true;
  if (response_.created() && response_.canceled()) {
    return absl::UnauthenticatedError(
        absl::StrCat("etcd refused the watch: ", response_.cancel_reason()));
  }
  return absl::UnavailableError("etcd did not create the watch");
}

absl::StatusOr<std::vector<wal::SequencerRow>> EtcdWatch::Next(absl::Duration timeout) {
  const gpr_timespec deadline = DeadlineIn(timeout);
  std::vector<wal::SequencerRow> rows;
  while (rows.empty()) {
    const Progress progress = Receive(deadline);
    if (progress == Progress::kEnded) return absl::UnavailableError("etcd ended the watch");
    if (progress == Progress::kPending) break;
    rows.reserve(static_cast<size_t>(response_.events_size()));
    for (etcdserverpb::Event& event : *response_.mutable_events()) {
      rows.push_back({std::move(*event.mutable_kv()->mutable_key()),
                      std::move(*event.mutable_kv()->mutable_value())});
    }
  }
  return rows;
}

EtcdWatch::Progress EtcdWatch::Await(gpr_timespec deadline) {
  void* tag = nullptr;
  bool succeeded = false;
  const auto next = queue_.AsyncNext(&tag, &succeeded, deadline);
  if (next == grpc::CompletionQueue::TIMEOUT) return Progress::kPending;
  return next == grpc::CompletionQueue::GOT_EVENT && succeeded ? Progress::kDone : Progress::kEnded;
}

EtcdWatch::Progress EtcdWatch::Receive(gpr_timespec deadline) {
  if (has_ended_) return Progress::kEnded;
  if (!std::exchange(is_reading_, true)) stream_->Read(&response_, this);
  const Progress progress = Await(deadline);
  if (progress == Progress::kPending) return progress;
  is_reading_ = false;
  has_ended_ = progress == Progress::kEnded || response_.canceled();
  return has_ended_ ? Progress::kEnded : Progress::kDone;
}

}  // namespace repotxn::cluster
