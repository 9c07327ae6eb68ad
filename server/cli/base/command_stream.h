// An output stream of a command. It erases the progress line before it writes, and remembers why a
// write failed.
//
// Single-threaded.
#ifndef REPOTXN_CLI_COMMAND_STREAM_H_
#define REPOTXN_CLI_COMMAND_STREAM_H_

#include <cerrno>
#include <ostream>
#include <streambuf>

#include "server/cli/base/progress_line.h"

namespace repotxn::cli {

class CommandStream final : private std::streambuf, public std::ostream {
 public:
  // Both must outlive it.
  CommandStream(std::ostream* target, ProgressLine* line)
      : std::ostream(this), target_(*target), line_(*line) {}

  // The errno of the first write that failed, or 0.
  int write_error() const { return write_error_; }

 private:
  std::streamsize xsputn(const char* bytes, std::streamsize size) override {
    line_.Erase();
    errno = 0;
    return Check(target_.write(bytes, size)) ? size : 0;
  }
  int overflow(int byte) override {
    if (byte == EOF) return 0;
    const auto c = static_cast<char>(byte);
    return xsputn(&c, 1) == 1 ? byte : EOF;
  }
  int sync() override {
    errno = 0;
    return Check(target_.flush()) ? 0 : -1;
  }
  bool Check(const std::ostream& stream) {
    if (stream.fail() && write_error_ == 0) write_error_ = errno != 0 ? errno : EIO;
    return write_error_ == 0;
  }

  std::ostream& target_;
  ProgressLine& line_;
  int write_error_ = 0;
};

}  // namespace repotxn::cli

#endif  // REPOTXN_CLI_COMMAND_STREAM_H_
