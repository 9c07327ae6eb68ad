// Presents a repotxn_request as the request and the response that the code of repotxnd works on.
// It takes one call at a time, except for client_state() and Cancel().
#ifndef REPOTXN_CAPI_HOST_EXCHANGE_H_
#define REPOTXN_CAPI_HOST_EXCHANGE_H_

#include <functional>
#include <stop_token>
#include <string>

#include "bindings/c/arguments.h"
#include "server/daemon/base/hosted_request.h"
#include "server/daemon/http/http_message.h"

namespace repotxn::capi {

class HostExchange final : public daemon::ResponseWriter {
 public:
  // Check the status of `in` before using it.
  HostExchange(const repotxn_request& given, Input& in);

  daemon::HttpRequest& request() { return request_; }
  void Cancel() { cancellation_.request_stop(); }

  void Start(int status, absl::string_view content_type,
             const daemon::HeaderList& headers) override;
  absl::Status Write(absl::string_view bytes) override { return write_(bytes); }
  bool is_started() const override { return is_started_; }
  void Abort() override { http_.cut_off(context_); }
  daemon::ClientState client_state() override;

 private:
  absl::Status Send(const daemon::HostCall& call, bool* is_unreachable) const;

  const repotxn_http http_;
  void* const context_;
  const txn::ByteSink write_;
  storage::CancellationSource cancellation_;
  const std::stop_callback<std::function<void()>> on_cancel_;
  daemon::HostedRequest hosted_;
  daemon::HttpRequest request_;
  bool is_started_ = false;
};

}  // namespace repotxn::capi

#endif  // REPOTXN_CAPI_HOST_EXCHANGE_H_
