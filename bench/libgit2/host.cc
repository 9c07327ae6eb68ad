#include "bench/libgit2/host.h"

#include <xxhash.h>

#include <atomic>
#include <string>

#include "storage/status_macros.h"

namespace repotxn::bench {

AnswerDigest& AnswerDigest::Add(absl::string_view bytes) {
  value_ = XXH3_64bits_withSeed(bytes.data(), bytes.size(), value_);
  return *this;
}

AnswerDigest& AnswerDigest::Add(int64_t number) { return Add(std::to_string(number)); }

void UseContent(absl::string_view content, AnswerDigest* answer) {
  AnswerDigest unused;
  [[maybe_unused]] const volatile uint64_t value = (answer ? *answer : unused).Add(content).value();
}

LoadResult Host::Run(absl::Duration duration) {
  return threads_.Run(duration, [this](int thread, int64_t) {
    return Serve(thread, next_[static_cast<size_t>(thread)]++, nullptr);
  });
}

absl::StatusOr<AnswerDigests> Host::Answers(int64_t count) {
  const auto each = static_cast<size_t>(count);
  AnswerDigests digests(next_.size() * each);
  // A fast thread may get a second unit of the load, so each unit takes the next thread's place.
  std::atomic<size_t> taken = 0;
  const auto serve_thread = [&](int, int64_t) -> absl::Status {
    const size_t thread = taken++;
    for (size_t done = 0; done < each; ++done) {
      AnswerDigest answer;
      REPOTXN_RETURN_IF_ERROR(Serve(static_cast<int>(thread), next_[thread]++, &answer));
      digests[thread * each + done] = answer.value();
    }
    return absl::OkStatus();
  };
  REPOTXN_RETURN_IF_ERROR(
      threads_.Run(absl::InfiniteDuration(), serve_thread, std::ssize(next_)).status);
  return digests;
}

}  // namespace repotxn::bench
