// Any bytes as the stream of a long call: what is read does not depend on where the input is cut,
// and reads the same when it is written again. The same bytes also stand for the output of a diff.
#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <cstdlib>
#include <string>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "objects/child/diff_output.h"
#include "server/admin/base/call_stream.h"

namespace repotxn::admin {
namespace {

// Everything before the first error, as a stream with all data first.
std::string RewriteCallStream(absl::string_view bytes, size_t step) {
  std::string data;
  std::string lines;
  Call call;
  call.progress = [&](const storage::Progress& progress) { lines += ProgressStreamLine(progress); };
  call.output = [&](absl::string_view piece) {
    absl::StrAppend(&data, piece);
    return absl::OkStatus();
  };
  CallStreamReader reader(&call);
  while (!bytes.empty() && reader.Feed(bytes.substr(0, step)).ok()) {
    bytes.remove_prefix(std::min(step, bytes.size()));
  }
  if (reader.reply()) lines += ReplyStreamLine(*reader.reply());
  return DataStreamLine(data.size()) + data + lines;
}

}  // namespace
}  // namespace repotxn::admin

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  using repotxn::admin::RewriteCallStream;
  const absl::string_view bytes(reinterpret_cast<const char*>(data), size);
  const std::string whole = RewriteCallStream(bytes, size);
  if (RewriteCallStream(bytes, 3) != whole || RewriteCallStream(whole, 7) != whole) std::abort();
  absl::string_view patch = bytes;
  if (const auto files = repotxn::objects::TakeChangedFiles(&patch); files.ok()) {
    for (const auto& file : *files) {
      if (!absl::StrContains(bytes, file.path)) std::abort();
    }
  }
  return 0;
}
