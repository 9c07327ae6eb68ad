// Any output of a proc-receive hook: the outcome does not depend on how it is cut, only offered
// commands are answered, and nothing in the answers can forge a line of the report.
#include <cstdint>
#include <cstdlib>
#include <string>

#include "protocol/hooks/proc_receive.h"

namespace {

namespace protocol = repotxn::protocol;

// What the hook and the client are sent.
std::string Exchange(absl::string_view output, size_t step) {
  const repotxn::ObjectId zero = repotxn::ObjectId::Zero(repotxn::ObjectFormat::kSha1);
  protocol::PushRequest request;
  request.capabilities.report_status_v2 = true;
  request.options = {"topic=x"};
  protocol::PushReport report;
  for (const char* name : {"refs/for/a", "refs/for/b", "refs/heads/main"}) {
    request.commands.push_back({zero, zero, name});
    report.refs.push_back({name, "", ""});
  }
  protocol::ProcReceiveExchange exchange(request, {0, 1});
  std::string sent;
  for (size_t at = 0; at < output.size(); at += step)
    sent += exchange.Take(output.substr(at, step));
  for (const std::string& error : exchange.Conclude(/*exited_with_zero=*/true, &report)) {
    sent += error;
  }
  if (!report.refs[2].is_applied() || !report.refs[2].rewrites.empty()) std::abort();
  for (const protocol::RefReport& ref : report.refs) {
    if (ref.refusal.find('\n') != std::string::npos) std::abort();
    for (const protocol::RefRewrite& rewrite : ref.rewrites) {
      if (rewrite.name.find_first_of(" \n") != std::string::npos) std::abort();
    }
  }
  return sent + protocol::EncodePushReport(report, request.capabilities);
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const absl::string_view output(reinterpret_cast<const char*>(data), size);
  if (Exchange(output, size) != Exchange(output, 1 + size % 7)) std::abort();
  return 0;
}
