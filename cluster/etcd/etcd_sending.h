// One asynchronous request to one etcd member. Private to the etcd client, because it includes
// gRPC.
#ifndef REPOTXN_CLUSTER_ETCD_SENDING_H_
#define REPOTXN_CLUSTER_ETCD_SENDING_H_

#include <atomic>
#include <cstdint>
#include <memory>
#include <utility>

#include "cluster/etcd.grpc.pb.h"
#include "grpcpp/grpcpp.h"

namespace repotxn::cluster {

// A member's services over one connection. Thread-safe.
struct EtcdConnection {
  explicit EtcdConnection(const std::shared_ptr<grpc::Channel>& created)
      : channel(created),
        rows(created),
        watches(created),
        leases(created),
        maintenance(created),
        auth(created) {}

  const std::shared_ptr<grpc::Channel> channel;
  etcdserverpb::KV::Stub rows;
  etcdserverpb::Watch::Stub watches;
  etcdserverpb::Lease::Stub leases;
  etcdserverpb::Maintenance::Stub maintenance;
  etcdserverpb::Auth::Stub auth;
  std::atomic<uint64_t> answers = 0;  // Successful requests so far.
};

// Has one operation outstanding, with itself as the tag, from Start() until Advance() returns true.
// Single-threaded.
class EtcdSending {
 public:
  virtual ~EtcdSending() = default;

  virtual void Start(EtcdConnection* connection, grpc::ClientContext* context,
                     grpc::CompletionQueue* queue) = 0;
  // Handles the completion of the operation. Returns whether status() is final.
  virtual bool Advance(bool succeeded) = 0;
  virtual grpc::Status status() const = 0;
  // Of the member that has answered, or 0.
  virtual uint64_t cluster_id() const = 0;
  // Called on the one sending whose answer the caller gets.
  virtual void Deliver() = 0;
};

// `Begin` starts the call from the arguments of Start() and returns its reader.
template <typename Response, typename Begin>
class UnaryEtcdSending final : public EtcdSending {
 public:
  UnaryEtcdSending(Begin begin, Response* result) : begin_(std::move(begin)), result_(result) {}

  void Start(EtcdConnection* connection, grpc::ClientContext* context,
             grpc::CompletionQueue* queue) override {
    reader_ = begin_(connection, context, queue);
    reader_->Finish(&response_, &status_, static_cast<EtcdSending*>(this));
  }
  bool Advance(bool /*succeeded*/) override { return true; }
  grpc::Status status() const override { return status_; }
  uint64_t cluster_id() const override { return response_.header().cluster_id(); }
  void Deliver() override { *result_ = std::move(response_); }

 private:
  const Begin begin_;
  Response* const result_;
  std::unique_ptr<grpc::ClientAsyncResponseReader<Response>> reader_;
  Response response_;
  grpc::Status status_;
};

// Returns a function that makes sendings of a unary call whose answer goes to `result`.
template <typename Response, typename Begin>
auto UnaryEtcdCall(Response* result, Begin begin) {
  return [result, begin]() -> std::unique_ptr<EtcdSending> {
    return std::make_unique<UnaryEtcdSending<Response, Begin>>(begin, result);
  };
}

}  // namespace repotxn::cluster

#endif  // REPOTXN_CLUSTER_ETCD_SENDING_H_
