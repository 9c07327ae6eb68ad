// Holds back the response to a forwarded request, so that the caller can send another in its place.
// The request is still cancelled if its client leaves, and still appears in the access log.
//
// One thread writes the response. The writer of the client must outlive this one.
#ifndef REPOTXN_DAEMON_CLUSTER_REROUTED_RESPONSE_H_
#define REPOTXN_DAEMON_CLUSTER_REROUTED_RESPONSE_H_

#include "absl/status/status.h"
#include "absl/strings/string_view.h"
#include "server/daemon/http/http_message.h"

namespace repotxn::daemon {

class ReroutedResponse final : public ResponseWriter {
 public:
  explicit ReroutedResponse(ResponseWriter* client) : client_(client) {}

  void Start(int status, absl::string_view content_type, const HeaderList& headers) override {
    response_.Start(status, content_type, headers);
  }
  absl::Status Write(absl::string_view bytes) override { return response_.Write(bytes); }
  bool is_started() const override { return response_.is_started(); }

  ClientState client_state() override { return client_->client_state(); }
  void SetHeld(bool is_held) override { client_->SetHeld(is_held); }
  RequestNotes& notes() override { return client_->notes(); }

  const BufferedResponse& response() const { return response_; }

 private:
  ResponseWriter* const client_;
  BufferedResponse response_;
};

}  // namespace repotxn::daemon

#endif  // REPOTXN_DAEMON_CLUSTER_REROUTED_RESPONSE_H_
