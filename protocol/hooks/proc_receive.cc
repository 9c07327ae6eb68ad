#include "protocol/hooks/proc_receive.h"

#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "refs/ref_name.h"

namespace repotxn::protocol {
namespace {

constexpr size_t kProcReceiveBytesMax = 64 << 20;
constexpr size_t kProcReceiveErrorsMax = 20;

}  // namespace

ProcReceiveExchange::ProcReceiveExchange(const PushRequest& request,
                                         const std::vector<size_t>& commands)
    : request_(request) {
  for (const size_t i : commands) {
    answer_of_[request.commands[i].name] = answers_.size();
    answers_.push_back({.command = i});
  }
}

std::string ProcReceiveExchange::Greeting() const {
  std::vector<absl::string_view> capabilities;
  if (request_.capabilities.atomic) capabilities.emplace_back("atomic");
  if (request_.capabilities.push_options) capabilities.emplace_back("push-options");
  std::string line = "version=1";
  if (!capabilities.empty()) line += '\0' + absl::StrJoin(capabilities, " ");
  std::string out;
  AppendPkt(line + "\n", &out);
  AppendFlush(&out);
  return out;
}

std::string ProcReceiveExchange::Take(absl::string_view bytes) {
  std::string out;
  if (is_over()) return out;
  bytes_taken_ += bytes.size();
  if (bytes_taken_ > kProcReceiveBytesMax) Complain("proc-receive wrote more than 64 MiB");
  if (bytes.empty() || bytes_taken_ > kProcReceiveBytesMax) TakeEnd();
  decoder_.Feed(bytes);
  while (!is_over()) {
    const absl::StatusOr<std::optional<Pkt>> pkt = decoder_.Next();
    if (!pkt.ok()) {
      Complain("proc-receive wrote malformed output: expected pkt-lines");
      TakeEnd();
    } else if (!pkt->has_value()) {
      break;
    } else if ((*pkt)->kind == PktKind::kData) {
      const absl::string_view line = absl::StripSuffix((*pkt)->payload, "\n");
      state_ == State::kVersion ? TakeVersion(line) : TakeStatus(line);
    } else if (state_ == State::kVersion) {
      out = TakeVersionFlush();
    } else {
      has_report_ = true;
      state_ = State::kOver;
    }
  }
  return out;
}

void ProcReceiveExchange::TakeEnd() {
  if (state_ == State::kVersion) Complain("fail to negotiate version with proc-receive hook");
  if (state_ == State::kReport && !has_report_) Complain("proc-receive exited abnormally");
  state_ = State::kOver;
}

void ProcReceiveExchange::TakeVersion(absl::string_view line) {
  if (!absl::ConsumePrefix(&line, "version=")) return;
  const std::pair<absl::string_view, absl::string_view> parts =
      absl::StrSplit(line, absl::MaxSplits(absl::ByChar('\0'), 1));
  if (!absl::SimpleAtoi(parts.first, &version_)) version_ = 0;
  const std::vector<absl::string_view> capabilities = absl::StrSplit(parts.second, ' ');
  wants_options_ |= absl::c_linear_search(capabilities, "push-options");
}

std::string ProcReceiveExchange::TakeVersionFlush() {
  std::string out;
  // Git takes a hook that names no version for one of version 1.
  if (version_ != 0 && version_ != 1) {
    Complain(absl::StrCat("proc-receive version '", version_, "' is not supported"));
    state_ = State::kOver;
    return out;
  }
  state_ = State::kReport;
  for (const Answer& answer : answers_) {
    const PushCommand& command = request_.commands[answer.command];
    AppendPkt(
        absl::StrCat(command.old_value.ToHex(), " ", command.new_value.ToHex(), " ", command.name),
        &out);
  }
  AppendFlush(&out);
  if (!wants_options_) return out;
  for (const std::string& option : request_.options) AppendPkt(option, &out);
  AppendFlush(&out);
  return out;
}

void ProcReceiveExchange::TakeStatus(absl::string_view line) {
  has_report_ = true;
  const auto [word, rest] = SplitFirstWord(line);
  if (word.size() == line.size()) {
    return Complain(absl::StrCat("proc-receive reported incomplete status line: '", line, "'"));
  }
  if (word == "option") return TakeOption(rest);
  current_ = nullptr;
  has_rewrite_ = false;
  const auto [name, why] = SplitFirstWord(rest);
  if (word != "ok" && word != "ng") {
    return Complain(
        absl::StrCat("proc-receive reported bad status '", word, "' on ref '", name, "'"));
  }
  const auto found = answer_of_.find(name);
  if (found == answer_of_.end() || answers_[found->second].falls_through) {
    return Complain(absl::StrCat("proc-receive reported status on unexpected ref: ", name));
  }
  Answer& answer = answers_[found->second];
  answer.is_given = true;
  if (word == "ok") {
    current_ = &answer;
  } else {
    answer.refusal = why.empty() ? "failed" : CleanLine(why);
  }
}

void ProcReceiveExchange::TakeOption(absl::string_view option) {
  if (current_ == nullptr) {
    return Complain("proc-receive reported 'option' without a matching 'ok/ng' directive");
  }
  if (!std::exchange(has_rewrite_, true)) current_->rewrites.emplace_back();
  RefRewrite& rewrite = current_->rewrites.back();
  const auto [key, value] = SplitFirstWord(option);
  if (key == "refname") {
    // The name goes into the report and into the input of post-receive.
    if (!refs::RefName::Parse(value).ok()) {
      return Complain(absl::StrCat("proc-receive reported an invalid ref name: ", value));
    }
    rewrite.name = std::string(value);
  } else if (key == "old-oid" || key == "new-oid") {
    const auto oid = ObjectId::FromHex(value, request_.capabilities.object_format);
    if (oid.ok()) (key == "old-oid" ? rewrite.old_value : rewrite.new_value) = *oid;
  }
  rewrite.is_forced |= key == "forced-update";
  current_->falls_through |= key == "fall-through";
}

void ProcReceiveExchange::Complain(absl::string_view text) {
  if (errors_.size() < kProcReceiveErrorsMax) errors_.push_back(CleanLine(text));
}

std::vector<std::string> ProcReceiveExchange::Conclude(bool exited_with_zero, PushReport* report) {
  TakeEnd();
  bool has_failed = !exited_with_zero || !errors_.empty();
  for (Answer& answer : answers_) {
    RefReport& ref = report->refs[answer.command];
    ref.refusal = std::move(answer.refusal);
    if (!answer.is_given) {
      ref.refusal =
          std::string(has_report_ ? reason::kProcReceiveSilent : reason::kProcReceiveFailed);
    }
    ref.is_delegated = !answer.falls_through;
    ref.rewrites = std::move(answer.rewrites);
    has_failed |= !ref.ok();
  }
  // As in Git, an "ok" stands even if the hook fails afterwards, unless the push is atomic.
  if (has_failed && request_.capabilities.atomic) report->RefuseAll(reason::kProcReceiveFailed);
  return std::move(errors_);
}

}  // namespace repotxn::protocol
