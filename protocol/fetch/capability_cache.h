// Remembers the capabilities that `git upload-pack` advertised.
//
// They depend only on the Git program, the object format and the settings, so repositories share
// entries. An entry also proves that this Git accepts those settings. Entries expire, because the
// program may be upgraded in place. Memory is bounded.
//
// Thread-safe.
#ifndef REPOTXN_PROTOCOL_CAPABILITY_CACHE_H_
#define REPOTXN_PROTOCOL_CAPABILITY_CACHE_H_

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>

#include "absl/base/thread_annotations.h"
#include "absl/container/flat_hash_map.h"
#include "absl/time/time.h"
#include "objects/config/parsed_config.h"
#include "storage/base/sync.h"
#include "storage/clock.h"
#include "storage/object_id.h"

namespace repotxn::protocol {

class CapabilityCache {
 public:
  static constexpr absl::Duration kLifetime = absl::Minutes(5);

  // `clock` must outlive it.
  explicit CapabilityCache(storage::Clock* clock) : clock_(clock) {}

  // For the Git program now in use.
  static std::string KeyOf(ObjectFormat format, const objects::ParsedConfig& config);

  std::optional<std::string> Find(const std::string& key) ABSL_LOCKS_EXCLUDED(mutex_);
  void Insert(const std::string& key, const std::string& capabilities) ABSL_LOCKS_EXCLUDED(mutex_);

 private:
  storage::Clock* const clock_;
  storage::Mutex mutex_{storage::MutexRank::kLeaf};
  absl::flat_hash_map<std::string, std::string> entries_ ABSL_GUARDED_BY(mutex_);
  size_t bytes_ ABSL_GUARDED_BY(mutex_) = 0;
  absl::Duration expiry_ ABSL_GUARDED_BY(mutex_);  // of all entries, on the monotonic clock
};

}  // namespace repotxn::protocol

#endif  // REPOTXN_PROTOCOL_CAPABILITY_CACHE_H_
