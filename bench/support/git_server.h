// Git servers for both sides of a comparison: repotxnd's, and stock Git behind the same HTTP code.
//
// What is compared is then what takes the push or gives the objects, not who reads HTTP faster.
// Stock Git answers through `git http-backend`, as behind any web server. Everything that it writes
// is synced (core.fsync=all, in batches), and its automatic housekeeping is off.
//
// Thread-safe but for Start and Stop.
#ifndef REPOTXN_BENCH_GIT_SERVER_H_
#define REPOTXN_BENCH_GIT_SERVER_H_

#include <memory>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"

namespace repotxn::bench {

class GitServer {
 public:
  virtual ~GitServer() = default;
  // Lets clients push to "/bench/<name>.git". repotxnd creates it at the first push.
  virtual absl::Status Create(absl::string_view /*name*/) { return absl::OkStatus(); }
  // Does an operator's scheduled housekeeping between measurements. repotxnd needs none, because
  // it has its own in the background.
  virtual absl::Status Maintain() { return absl::OkStatus(); }
  virtual int port() const = 0;
  // Takes no more requests; afterwards Directory() may be read by stock Git.
  virtual absl::Status Stop() = 0;
  // Absolute.
  virtual std::string Directory(absl::string_view name) const = 0;

  static std::string PathOf(absl::string_view name);
  std::string UrlOf(absl::string_view name) const;
};

// The server of repotxnd, in this process, with the store at `root`.
absl::StatusOr<std::unique_ptr<GitServer>> StartOurServer(const std::string& root);

// Stock Git with the repositories below `root`. With `keeps_packs` it stores each push as a pack
// (receive.unpackLimit=1) instead of as loose objects.
absl::StatusOr<std::unique_ptr<GitServer>> StartStockServer(const std::string& root, bool keeps_packs = false);

}  // namespace repotxn::bench

#endif  // REPOTXN_BENCH_GIT_SERVER_H_
