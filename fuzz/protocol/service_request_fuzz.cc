// An SSH command or git:// request is either invalid or names a valid path that is in the input.
#include <cstdint>
#include <cstdlib>
#include <string>

#include "protocol/request.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const std::string input(reinterpret_cast<const char*>(data), size);
  repotxn::protocol::StringStream stream(input);
  for (const auto& request : {repotxn::protocol::ParseSshCommand(input, input),
                              repotxn::protocol::ReadGitRequest(stream)}) {
    if (absl::IsInvalidArgument(request.status())) continue;
    if (!request.ok() || input.find(request->path.text()) == std::string::npos) std::abort();
    if (!repotxn::txn::RepositoryPath::Parse(request->path.text()).ok()) std::abort();
  }
  return 0;
}
