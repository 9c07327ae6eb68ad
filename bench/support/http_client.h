// One HTTP request on a connection of its own, from bytes that stand ready: the client's share of
// the time is as small as it gets, and the same for whoever answers.
#ifndef REPOTXN_BENCH_HTTP_CLIENT_H_
#define REPOTXN_BENCH_HTTP_CLIENT_H_

#include <string>

#include "absl/status/statusor.h"

namespace repotxn::bench {

// The whole answer, headers included, to a POST of a Git request ("git-receive-pack",
// "git-upload-pack") for the repository at `path` on 127.0.0.1. kUnavailable when nobody listens.
absl::StatusOr<std::string> PostToGit(int port, const std::string& path, const std::string& service,
                                      const std::string& body);

}  // namespace repotxn::bench

#endif  // REPOTXN_BENCH_HTTP_CLIENT_H_
