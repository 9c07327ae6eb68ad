#include "cluster/etcd_watch.h"

#include <utility>

#include "storage/check.h"

namespace repotxn::cluster {

gpr_timespec DeadlineIn(absl::Duration timeout) {
  const gpr_timespec span = gpr_time_from_nanos(absl::ToInt64Nanoseconds(timeout), GPR_TIMESPAN);
  return gpr_time_add(gpr_now(GPR_CLOCK_MONOTONIC), span);
}

EtcdWatch::~EtcdWatch() {
  context_.TryCancel();
  queue_.Shutdown();
  void* tag = nullptr;
  bool succeeded = false;
  while (queue_.Next(&tag, &succeeded)) {
  }
}

absl::Status EtcdWatch::Start(etcdserverpb::Watch::Stub* stub, const std::string& begin,
                              const std::string& end, absl::Duration timeout) {
  REPOTXN_DCHECK(stream_ == nullptr);
  const gpr_timespec deadline = DeadlineIn(timeout);
  // A member that loses its leader then ends the stream instead of falling silent.
  context_.AddMetadata("hasleader", "true");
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
