// The server's side of the exchange with a proc-receive hook, in pkt-lines:
//
//   server  "version=1" NUL capabilities, flush
//   hook    "version=1" NUL capabilities, flush
//   server  "<old> <new> <ref>" for each command, flush; then the push options and a flush, if the
//           hook asked for them
//   hook    "ok <ref>" followed by "option ..." lines, or "ng <ref> <reason>"; flush
//
// Pure; the hook's output may be cut at any byte. Not thread-safe.
#ifndef REPOTXN_PROTOCOL_PROC_RECEIVE_H_
#define REPOTXN_PROTOCOL_PROC_RECEIVE_H_

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/strings/string_view.h"
#include "protocol/push/push_report.h"
#include "protocol/push/push_request.h"
#include "protocol/wire/pkt_line.h"

namespace repotxn::protocol {

class ProcReceiveExchange {
 public:
  // Offers the commands of `request` with the indexes `commands`. `request` must outlive it.
  ProcReceiveExchange(const PushRequest& request, const std::vector<size_t>& commands);

  // What the hook is sent first.
  std::string Greeting() const;
  // Takes the hook's output, and an empty view at its end. Returns what to send next.
  std::string Take(absl::string_view bytes);
  // Nothing more will be sent or read.
  bool is_over() const { return state_ == State::kOver; }

  // Writes the hook's answers to `*report`, once it has ended. A command that falls through is no
  // longer delegated, and one without an answer is refused. Returns messages for the client.
  std::vector<std::string> Conclude(bool exited_with_zero, PushReport* report);

 private:
  enum class State : uint8_t { kVersion, kReport, kOver };
  struct Answer {
    size_t command = 0;
    bool is_given = false;
    bool falls_through = false;
    std::string refusal = {};
    std::vector<RefRewrite> rewrites = {};
  };

  void TakeEnd();
  void TakeVersion(absl::string_view line);
  // The commands and options, or nothing if the hook speaks another version.
  std::string TakeVersionFlush();
  void TakeStatus(absl::string_view line);
  void TakeOption(absl::string_view option);
  void Complain(absl::string_view text);

  const PushRequest& request_;
  std::vector<Answer> answers_;
  absl::flat_hash_map<absl::string_view, size_t> answer_of_;  // By ref name.
  PktDecoder decoder_;
  State state_ = State::kVersion;
  size_t bytes_taken_ = 0;
  int version_ = 0;
  bool wants_options_ = false;
  bool has_report_ = false;
  Answer* current_ = nullptr;  // Of the last line, if that was "ok" or one of its options.
  bool has_rewrite_ = false;   // That "ok" has had an option.
  std::vector<std::string> errors_;
};

}  // namespace repotxn::protocol

#endif  // REPOTXN_PROTOCOL_PROC_RECEIVE_H_
