// Steps that the tests of the cache share. They need no Git, and so also work in memory.
#ifndef REPOTXN_TESTS_SERVICES_CACHE_CACHED_STORE_H_
#define REPOTXN_TESTS_SERVICES_CACHE_CACHED_STORE_H_

#include <cstdint>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "services/bucket_cache.h"
#include "storage/status_macros.h"
#include "tests/support/memory_bucket.h"
#include "tests/txn/world.h"
#include "txn/repository_objects.h"

namespace repotxn::testing {

using BucketCall = MemoryBucket::Call;

// Nothing waits to settle, and there is no grace period.
inline txn::StoreOptions WithBucket(txn::StoreOptions options,
                                    std::shared_ptr<storage::Bucket> bucket,
                                    int64_t cache_bytes = 0) {
  options.bucket = {.bucket = std::move(bucket),
                    .cache_bytes = cache_bytes,
                    .settle_time = absl::ZeroDuration(),
                    .grace = absl::ZeroDuration()};
  return options;
}

// Adds a pack with the blob `text`, to which refs/tags/<text> points. Creates the repository.
inline RepositoryId AddTaggedBlob(txn::Store& store, const std::string& path,
                                  const std::string& text) {
  RepositoryId id;
  const auto add = [&](txn::Transaction& txn) -> absl::Status {
    const auto existing = txn.OpenRepository(Path(path));
    REPOTXN_ASSIGN_OR_RETURN(id, existing.ok() ? existing : txn.CreateRepository(Path(path), {}));
    REPOTXN_ASSIGN_OR_RETURN(txn::RepositoryObjects* const objects, txn.Objects(id));
    REPOTXN_ASSIGN_OR_RETURN(const ObjectId blob, objects->WriteBlob(text));
    return txn.UpdateRef(id,
                         {.name = Ref("refs/tags/" + text), .value = refs::RefValue::Object(blob)});
  };
  EXPECT_OK(store.Run({}, add).status);
  return id;
}

inline absl::Status ReadTaggedBlob(txn::Transaction& txn, const std::string& path,
                                   const std::string& text) {
  REPOTXN_ASSIGN_OR_RETURN(const RepositoryId id, txn.OpenRepository(Path(path)));
  REPOTXN_ASSIGN_OR_RETURN(txn::RepositoryObjects* const objects, txn.Objects(id));
  REPOTXN_ASSIGN_OR_RETURN(const ObjectId blob, objects->Resolve(text));
  REPOTXN_ASSIGN_OR_RETURN(const std::string content, objects->ReadBlob(blob));
  return content == text ? absl::OkStatus() : absl::InternalError("wrong content: " + content);
}

inline absl::Status ReadTaggedBlob(txn::Store& store, const std::string& path,
                                   const std::string& text) {
  REPOTXN_ASSIGN_OR_RETURN(const auto txn, store.Begin({}));
  return ReadTaggedBlob(*txn, path, text);
}

inline RepositoryId IdAtPath(txn::Store& store, const std::string& path) {
  return store.Begin({}).value()->OpenRepository(Path(path)).value();
}

// Forks of this repository get links to its packs.
inline void CreateInNetwork(txn::Store& store, const std::string& path) {
  const auto create = [&](txn::Transaction& txn) {
    return txn.CreateRepository(Path(path), {}).status();
  };
  ASSERT_OK(store.Run({}, create).status);
  const RepositoryId id = IdAtPath(store, path);
  EXPECT_OK(
      store.Run({}, [&](txn::Transaction& txn) { return txn.JoinNetwork(id).status(); }).status);
}

inline void ForkAtPath(txn::Store& store, const std::string& source, const std::string& path) {
  const RepositoryId id = IdAtPath(store, source);
  const auto fork = [&](txn::Transaction& txn) {
    return txn.ForkRepository(id, Path(path), {.network = false}).status();
  };
  EXPECT_OK(store.Run({}, fork).status);
}

inline void PurgeAtPath(txn::Store& store, const std::string& path) {
  const RepositoryId id = IdAtPath(store, path);
  EXPECT_OK(store.Run({}, [&](txn::Transaction& txn) { return txn.DeleteRepository(id); }).status);
  EXPECT_OK(store.PurgeRepository(id));
}

inline void MergeAllPacks(txn::Store& store, const RepositoryId& id) {
  EXPECT_OK(
      store
          .Run({},
               [&](txn::Transaction& txn) { return txn.MergePacks(id, {.all = true}).status(); })
          .status);
}

inline void UploadAndEvict(txn::Store& store, const std::string& path) {
  EXPECT_OK(store.cache()->Upload({}));
  EXPECT_OK(store.cache()->Evict(Path(path)));
  EXPECT_FALSE(store.cache()->IsCached(Path(path)).value());
}

// The names of the objects that are no claims.
inline std::vector<std::string> BundlesIn(const MemoryBucket& bucket) {
  std::vector<std::string> names;
  for (const auto& [name, bytes] : bucket.objects()) {
    if (!absl::StrContains(name, "/claims/")) names.push_back(name);
  }
  return names;
}

inline void FlipLastByte(MemoryBucket& bucket, absl::string_view name) {
  std::string bytes = bucket.objects().at(std::string(name));
  bytes.back() ^= 1;
  bucket.Overwrite(name, bytes);
}

inline absl::Status BucketIsDown(BucketCall /*call*/, absl::string_view /*name*/) {
  return absl::UnavailableError("connection refused");
}

// Refuses to return the objects whose names begin with `prefix`, but still lists them.
inline MemoryBucket::Hook RefusesReads(std::string prefix) {
  return [prefix = std::move(prefix)](BucketCall call, absl::string_view name) {
    return call == BucketCall::kGet && absl::StartsWith(name, prefix)
               ? absl::PermissionDeniedError("archived")
               : absl::OkStatus();
  };
}

}  // namespace repotxn::testing

#endif  // REPOTXN_TESTS_SERVICES_CACHE_CACHED_STORE_H_
