#include "protocol/push/push_request.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "refs/ref_name.h"
#include "storage/status_macros.h"

namespace repotxn::protocol {
namespace {

constexpr absl::string_view kShallowPrefix = "shallow ";
// A name that is too long refuses only its own command, as long as it fits in a line of the report.
constexpr size_t kReportedNameBytesMax = 32 << 10;

absl::Status Malformed(absl::string_view what) { return absl::InvalidArgumentError(what); }
absl::Status TooMuch(absl::string_view what, size_t limit) {
  return absl::ResourceExhaustedError(
      absl::StrCat("the push request has too many ", what, ": expected at most ", limit));
}

}  // namespace

bool PushRequest::has_pack() const {
  return std::any_of(commands.begin(), commands.end(),
                     [](const PushCommand& command) { return !command.is_delete(); });
}

absl::Status PushRequestParser::Feed(absl::string_view bytes) {
  if (state_ == State::kFailed) return Malformed("the push request was already refused");
  decoder_.Feed(bytes);
  while (!is_complete()) {
    absl::StatusOr<std::optional<Pkt>> pkt = decoder_.Next();
    absl::Status status = pkt.status();
    if (status.ok() && !pkt->has_value()) return absl::OkStatus();
    if (status.ok()) status = Take(**pkt);
    if (!status.ok()) {
      state_ = State::kFailed;
      return status;
    }
  }
  return absl::OkStatus();
}

absl::Status PushRequestParser::Finish() const {
  if (is_complete()) return absl::OkStatus();
  return Malformed("the push request's command list is truncated");
}

absl::Status PushRequestParser::Take(const Pkt& pkt) {
  bytes_taken_ += pkt.payload.size() + kPktHeaderBytes;
  if (bytes_taken_ > limits_.bytes_max) return TooMuch("bytes before its pack", limits_.bytes_max);
  switch (pkt.kind) {
    case PktKind::kFlush:
      return TakeFlush();
    case PktKind::kData:
      break;
    case PktKind::kDelimiter:
    case PktKind::kResponseEnd:
      return Malformed("unexpected delimiter or response-end packet in a push request");
  }
  absl::string_view line = pkt.payload;
  if (state_ == State::kOptions) return TakeOption(line);
  if (state_ != State::kCommands && absl::StartsWith(line, kShallowPrefix)) {
    state_ = State::kShallow;
    return TakeShallow(line);
  }
  return TakeCommand(line);
}

absl::Status PushRequestParser::TakeFlush() {
  if (state_ == State::kShallow && is_stateful_) {
    state_ = State::kComplete;
    return absl::OkStatus();
  }
  switch (state_) {
    case State::kStart:  // the probe
      state_ = State::kComplete;
      return absl::OkStatus();
    case State::kCommands:
      state_ = request_.capabilities.push_options ? State::kOptions : State::kComplete;
      return absl::OkStatus();
    case State::kOptions:
      state_ = State::kComplete;
      return absl::OkStatus();
    default:
      return Malformed("a push request has no command");
  }
}

absl::Status PushRequestParser::TakeShallow(absl::string_view line) {
  // One line too many is kept, and refused once the capabilities say how to tell the client.
  if (request_.shallow.size() > limits_.shallow_max) return absl::OkStatus();
  line.remove_prefix(kShallowPrefix.size());
  absl::StatusOr<ObjectId> id = ObjectId::FromHex(absl::StripSuffix(line, "\n"));
  if (!id.ok() || id->IsZero()) return Malformed("malformed shallow line in a push request");
  request_.shallow.push_back(*id);
  return absl::OkStatus();
}

absl::Status PushRequestParser::TakeCommand(absl::string_view line) {
  const size_t nul = line.find('\0');
  if (state_ != State::kCommands) {
    state_ = State::kCommands;
    if (nul != absl::string_view::npos) {
      REPOTXN_RETURN_IF_ERROR(TakeCapabilities(line.substr(nul + 1)));
    }
  } else if (nul != absl::string_view::npos) {
    return Malformed("malformed push request: expected capabilities only after the first command");
  }
  if (request_.shallow.size() > limits_.shallow_max) return TooMuch("shallow lines", limits_.shallow_max);
  if (request_.commands.size() >= limits_.commands_max) return TooMuch("refs", limits_.commands_max);
  line = absl::StripSuffix(line.substr(0, nul), "\n");

  const ObjectFormat format = request_.capabilities.object_format;
  const size_t hex = 2 * ObjectIdBytes(format);
  if (line.size() <= 2 * hex + 2 || line[hex] != ' ' || line[2 * hex + 1] != ' ') {
    return Malformed("malformed command in a push request");
  }
  absl::StatusOr<ObjectId> old_value = ObjectId::FromHex(line.substr(0, hex), format);
  absl::StatusOr<ObjectId> new_value = ObjectId::FromHex(line.substr(hex + 1, hex), format);
  if (!old_value.ok() || !new_value.ok()) return Malformed("malformed command in a push request");
  const absl::string_view name = line.substr(2 * hex + 2);
  if (name.size() > kReportedNameBytesMax) return TooMuch("bytes in a ref name", refs::kRefNameBytesMax);
  PushCommand command{*old_value, *new_value, std::string(name.data(), name.size())};
  if (!names_.insert(command.name).second) {
    return Malformed("the push request has multiple commands for the same ref");
  }
  request_.commands.push_back(std::move(command));
  return absl::OkStatus();
}

absl::Status PushRequestParser::TakeOption(absl::string_view line) {
  line = absl::StripSuffix(line, "\n");
  if (request_.options.size() >= limits_.options_max) return TooMuch("push options", limits_.options_max);
  if (line.size() > limits_.option_bytes_max) return TooMuch("bytes in a push option", limits_.option_bytes_max);
  if (line.find('\0') != absl::string_view::npos) {
    return Malformed("a push option contains a NUL byte");
  }
  request_.options.emplace_back(line.data(), line.size());
  return absl::OkStatus();
}

absl::Status PushRequestParser::TakeCapabilities(absl::string_view list) {
  PushCapabilities& known = request_.capabilities;
  for (absl::string_view word : absl::StrSplit(absl::StripSuffix(list, "\n"), ' ')) {
    if (word == "report-status") known.report_status = true;
    if (word == "report-status-v2") known.report_status_v2 = true;
    if (word == "side-band-64k") known.side_band_64k = true;
    if (word == "quiet") known.quiet = true;
    if (word == "atomic") known.atomic = true;
    if (word == "push-options") known.push_options = true;
    if (absl::ConsumePrefix(&word, "object-format=")) {
      absl::StatusOr<ObjectFormat> format = ParseObjectFormat(word);
      if (!format.ok()) return Malformed("unknown object format in a push request");
      known.object_format = *format;
    }
  }
  const size_t bytes = ObjectIdBytes(known.object_format);
  for (const ObjectId& id : request_.shallow) {
    if (id.bytes().size() != bytes) return Malformed("malformed shallow line in a push request");
  }
  return absl::OkStatus();
}

}  // namespace repotxn::protocol
