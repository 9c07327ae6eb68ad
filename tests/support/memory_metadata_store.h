// A MetadataStore in memory, for Environment::open_metadata. Thread-safe.
#ifndef REPOTXN_TESTS_SUPPORT_MEMORY_METADATA_STORE_H_
#define REPOTXN_TESTS_SUPPORT_MEMORY_METADATA_STORE_H_

#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "storage/base/sync.h"
#include "storage/kv/metadata_store.h"

namespace repotxn::testing {

// The contents, which outlive the stores opened on them.
class MemoryMetadata {
 public:
  // The result must not outlive this object.
  std::unique_ptr<storage::MetadataStore> Open();

  // From now on, a Get or Scan from a key with this prefix gives kUnavailable. nullopt ends that.
  void FailReads(std::optional<std::string> prefix);

  size_t unsynced_batches() const;
  // The contents after a crash that keeps only the first `kept` unsynced batches.
  std::unique_ptr<MemoryMetadata> CrashClone(size_t kept) const;

 private:
  class Handle;
  using Map = std::map<std::string, std::string>;

  mutable storage::Mutex mutex_{storage::MutexRank::kMetadata};
  Map current_ ABSL_GUARDED_BY(mutex_);
  std::vector<storage::MetadataBatch> batches_ ABSL_GUARDED_BY(mutex_);
  size_t synced_batches_ ABSL_GUARDED_BY(mutex_) = 0;
  std::optional<std::string> unreadable_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace repotxn::testing

#endif  // REPOTXN_TESTS_SUPPORT_MEMORY_METADATA_STORE_H_
