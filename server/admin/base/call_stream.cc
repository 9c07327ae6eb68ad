#include "server/admin/base/call_stream.h"

#include <algorithm>
#include <limits>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "server/admin/base/bounded_json.h"
#include "storage/status_macros.h"

namespace repotxn::admin {
namespace {

// The last line holds a whole reply, such as the findings for a large store.
constexpr size_t kStreamLineBytesMax = 256 << 20;
constexpr size_t kStreamDepthMax = 33;

absl::Status BrokenStream(absl::string_view expected) {
  return absl::DataLossError(absl::StrCat("invalid response stream: expected ", expected));
}

// Returns -1 unless the field is a whole number that is not negative.
int64_t StreamCount(const Json& object, const char* name) {
  const auto found = object.find(name);
  if (found == object.end() || !found->is_number_unsigned()) return -1;
  const auto count = found->get<uint64_t>();
  return count > uint64_t{std::numeric_limits<int64_t>::max()} ? -1 : static_cast<int64_t>(count);
}

absl::StatusOr<storage::Progress> ParseStreamProgress(const Json& fields) {
  const int64_t done = StreamCount(fields, "done");
  const int64_t total = StreamCount(fields, "total");
  if (done < 0 || total < 0 || !fields.value("step", Json()).is_string()) {
    return BrokenStream("progress with a step and two counts");
  }
  using enum storage::Progress::Unit;
  return storage::Progress{fields["step"].get<std::string>(), done, total,
                           fields.value("unit", Json()) == "bytes" ? kBytes : kItems};
}

}  // namespace

std::string ProgressStreamLine(const storage::Progress& progress) {
  Json line;
  line["progress"] = {
      {"step", progress.step},
      {"done", std::max<int64_t>(progress.done, 0)},
      {"total", std::max<int64_t>(progress.total, 0)},
      {"unit", progress.unit == storage::Progress::Unit::kBytes ? "bytes" : "items"}};
  return JsonText(line);
}

std::string DataStreamLine(size_t bytes) { return absl::StrCat("{\"data\":", bytes, "}\n"); }

std::string ReplyStreamLine(const Reply& reply) {
  return JsonText(Json{{"status", reply.status}, {"reply", reply.body}});
}

absl::Status CallStreamReader::Feed(absl::string_view bytes) {
  while (!bytes.empty()) {
    if (reply_) return BrokenStream("nothing after the reply");
    if (data_left_ > 0) {
      const absl::string_view data = bytes.substr(0, std::min<uint64_t>(data_left_, bytes.size()));
      REPOTXN_RETURN_IF_ERROR(call_.output(data));
      data_left_ -= data.size();
      bytes.remove_prefix(data.size());
      continue;
    }
    const size_t end = bytes.find('\n');
    absl::StrAppend(&line_, bytes.substr(0, end));
    if (line_.size() > kStreamLineBytesMax) return BrokenStream("a shorter line");
    if (end == absl::string_view::npos) break;
    bytes.remove_prefix(end + 1);
    REPOTXN_RETURN_IF_ERROR(TakeLine(std::exchange(line_, {})));
  }
  return absl::OkStatus();
}

absl::Status CallStreamReader::TakeLine(const std::string& text) {
  if (absl::StripAsciiWhitespace(text).empty()) return absl::OkStatus();
  absl::StatusOr<Json> parsed = ParseBoundedJson(text, kStreamDepthMax);
  if (!parsed.ok() || !parsed->is_object()) return BrokenStream("a JSON object on each line");
  Json& line = *parsed;
  if (line.contains("progress")) {
    REPOTXN_ASSIGN_OR_RETURN(const storage::Progress progress,
                             ParseStreamProgress(line["progress"]));
    storage::ReportProgress(call_.progress, progress);
  } else if (line.contains("data")) {
    if (!call_.output) return BrokenStream("no data for this call");
    const int64_t size = StreamCount(line, "data");
    if (size < 0) return BrokenStream("the size of the data");
    data_left_ = static_cast<uint64_t>(size);
  } else if (line.contains("status")) {
    const int64_t status = StreamCount(line, "status");
    if (status < 200 || status > 599 || !line["reply"].is_object()) {
      return BrokenStream("an HTTP status and a reply");
    }
    reply_ = Reply{static_cast<int>(status), std::move(line["reply"])};
  }
  return absl::OkStatus();
}

}  // namespace repotxn::admin
