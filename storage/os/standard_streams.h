// The descriptors of standard input, output and error.
//
// Thread-safe.
#ifndef REPOTXN_STORAGE_STANDARD_STREAMS_H_
#define REPOTXN_STORAGE_STANDARD_STREAMS_H_

#include <fcntl.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include <cstddef>

namespace repotxn::storage {

inline bool IsOutputTerminal() { return isatty(STDOUT_FILENO) != 0; }
inline bool IsErrorTerminal() { return isatty(STDERR_FILENO) != 0; }

// The width of the terminal on standard error, or 80 if it is unknown.
inline size_t ErrorTerminalColumns() {
  winsize size = {};
  return ioctl(STDERR_FILENO, TIOCGWINSZ, &size) == 0 && size.ws_col > 0 ? size.ws_col : 80U;
}

// Fills each closed standard descriptor with one that refuses writes. Otherwise a file of the store
// could get its number, and with it the program's output. Call it before opening anything.
inline bool OccupyClosedStandardStreams() {
  for (int stream = STDIN_FILENO; stream <= STDERR_FILENO; ++stream) {
    if (fcntl(stream, F_GETFD) < 0 && open("/dev/null", O_RDONLY) < 0) return false;
  }
  return true;
}

}  // namespace repotxn::storage

#endif  // REPOTXN_STORAGE_STANDARD_STREAMS_H_
