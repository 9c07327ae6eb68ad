// Sends the requests of a workload to one library, either to time them or to collect their answers.
#ifndef REPOTXN_BENCH_LIBGIT2_HOST_H_
#define REPOTXN_BENCH_LIBGIT2_HOST_H_

#include <cstdint>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "absl/time/time.h"
#include "bench/support/load.h"

namespace repotxn::bench {

// Hashes all that a request returned, in order.
class AnswerDigest {
 public:
  AnswerDigest& Add(absl::string_view bytes);
  AnswerDigest& Add(int64_t number);
  uint64_t value() const { return value_; }

 private:
  uint64_t value_ = 0;
};

// Reads every byte of a file, as a host that sends it does, and adds it to any `answer`.
void UseContent(absl::string_view content, AnswerDigest* answer);

using AnswerDigests = std::vector<uint64_t>;

// Thread-compatible. Each call continues with the requests that follow those of the last one.
class Host {
 public:
  explicit Host(int threads) : next_(static_cast<size_t>(threads)), threads_(threads) {}
  virtual ~Host() = default;

  LoadResult Run(absl::Duration duration);
  // Serves `count` requests of each thread. The result is ordered by thread.
  absl::StatusOr<AnswerDigests> Answers(int64_t count);
  // Serves the next request of the first thread, but on the caller's.
  absl::Status ServeOne() { return Serve(0, next_[0]++, nullptr); }

 private:
  // Is called by all threads at once. A timed request has no `answer`, because hashing would take
  // as long as some of the requests.
  virtual absl::Status Serve(int thread, int64_t number, AnswerDigest* answer) = 0;

  std::vector<int64_t> next_;
  LoadThreads threads_;
};

}  // namespace repotxn::bench

#endif  // REPOTXN_BENCH_LIBGIT2_HOST_H_
