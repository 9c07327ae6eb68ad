// A Bucket in memory, with hooks for faults and races. It aborts if a name is ever put with two
// different contents, even with a deletion in between.
//
// Thread-safe.
#ifndef REPOTXN_TESTS_SUPPORT_MEMORY_BUCKET_H_
#define REPOTXN_TESTS_SUPPORT_MEMORY_BUCKET_H_

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>

#include "storage/base/sync.h"
#include "storage/bucket.h"
#include "storage/clock.h"

namespace repotxn::testing {

class MemoryBucket final : public storage::Bucket {
 public:
  enum class Call { kPut, kGet, kList, kDelete };
  // Runs without the lock, and its error fails the call. For a listing, `name` is the prefix.
  using Hook = std::function<absl::Status(Call call, absl::string_view name)>;

  // `clock` dates the objects and must outlive the bucket. The default is the system's.
  explicit MemoryBucket(storage::Clock* clock = nullptr);

  // Runs before each call takes effect. A put does so in Finish().
  void SetHook(Hook hook);
  // Runs after each call has taken effect, so its error is a lost reply.
  void SetAfterHook(Hook hook);

  std::map<std::string, std::string> objects() const;
  // Damages or plants an object, without hooks, counts or the check of its content.
  void Overwrite(absl::string_view name, absl::string_view bytes);
  // Includes the calls that a hook failed.
  int64_t count(Call call) const;

  std::string url() const override { return "memory://bucket"; }
  absl::StatusOr<std::unique_ptr<storage::BucketUpload>> Put(
      absl::string_view name, const storage::CancellationToken& cancel) override;
  absl::Status Get(absl::string_view name, int64_t offset, int64_t size, Sink sink,
                   const storage::CancellationToken& cancel) override;
  absl::Status List(absl::string_view prefix, Visitor visit,
                    const storage::CancellationToken& cancel) override;
  absl::Status Delete(absl::string_view name, const storage::CancellationToken& cancel) override;

 private:
  class Upload;
  struct Object {
    std::shared_ptr<const std::string> bytes;
    absl::Time modified;
  };

  absl::Status Before(Call call, absl::string_view name, const storage::CancellationToken& cancel);
  absl::Status After(Call call, absl::string_view name);
  void RequireSameContent(const std::string& name, const std::string& bytes);

  storage::Clock* const clock_;
  mutable storage::Mutex mutex_{storage::MutexRank::kInnermost};
  std::map<std::string, Object> objects_ ABSL_GUARDED_BY(mutex_);
  std::map<std::string, size_t> first_hashes_ ABSL_GUARDED_BY(mutex_);
  std::map<Call, int64_t> counts_ ABSL_GUARDED_BY(mutex_);
  // These are shared instead of copied, so that a mutable lambda keeps its state.
  std::shared_ptr<Hook> hook_ ABSL_GUARDED_BY(mutex_);
  std::shared_ptr<Hook> after_hook_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace repotxn::testing

#endif  // REPOTXN_TESTS_SUPPORT_MEMORY_BUCKET_H_
