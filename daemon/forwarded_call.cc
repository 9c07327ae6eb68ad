#include "daemon/forwarded_call.h"

#include <algorithm>

#include "absl/strings/str_cat.h"

namespace repotxn::daemon {

bool IsForwardedInCircles(const HttpRequest& request) {
  const absl::string_view nodes = request.Header(kForwardedHeader);
  return !nodes.empty() && std::count(nodes.begin(), nodes.end(), ',') + 1 >= kHopsMax;
}

bool ForwardedCall::Run(const HttpRequest& request, const BodyReader& body, ResponseWriter& out) {
  HttpRequest next = request;
  std::string& nodes = next.headers[kForwardedHeader];
  absl::StrAppend(&nodes, nodes.empty() ? "" : ",", from_);
  const ForwardOutcome outcome = ForwardToUrl(target_, next, body, out, stop_.get_token());
  if (outcome.status.ok()) return true;
  if (outcome.may_have_sent) ReportUnknownOutcome(out);
  return outcome.may_have_sent;
}

}  // namespace repotxn::daemon
