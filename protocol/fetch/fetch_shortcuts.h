// Decides which requests for a pack need no `git upload-pack` of their own: those that the server
// answers itself, and those that the pack cache has. Private to protocol/. Call it only for
// authorized requests.
//
// The response to a plain request is cached under all that it depends on (ResolvedFetch). Any other
// is cached under the version of its repository (txn/stored_objects.h), so any commit to the
// repository or its pools makes it unreachable. Whatever is doubtful is left to Git, which also
// reports the errors.
//
// Thread-safe.
#ifndef REPOTXN_PROTOCOL_FETCH_SHORTCUTS_H_
#define REPOTXN_PROTOCOL_FETCH_SHORTCUTS_H_

#include <array>
#include <atomic>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "protocol/fetch/fetch_output.h"
#include "protocol/fetch/fetch_policy.h"
#include "protocol/fetch/own_fetches.h"
#include "protocol/fetch/pack_cache.h"
#include "protocol/options.h"
#include "protocol/request.h"
#include "protocol/result.h"
#include "txn/store.h"

namespace repotxn::protocol {

struct FetchShortcut {
  // At most one of these is set: the whole response, or a reader of the cached one.
  std::string response;
  std::unique_ptr<FetchOutput> cached;
  // The state that they show.
  wal::Lsn lsn;

  // Set if Git's response may be cached.
  std::optional<PackCache::Key> key;
  std::string version;
  std::vector<ObjectId> wants;
  // Set if the server may be able to stream the response itself.
  std::shared_ptr<const ResolvedFetch> resolved;
  // Makes whoever sends the response count as a reader of the repository, for an expunge to see.
  std::shared_ptr<const wal::Lsn> files;
};

class FetchShortcuts {
 public:
  // `store` and `clock` must outlive it.
  FetchShortcuts(txn::Store* store, storage::Clock* clock, const UploadPackOptions& options);

  // The version of the repository; empty if it is unknown. A stateful session reads it before it
  // takes its snapshot, and gets shortcuts only while it is current.
  std::string CurrentVersion(const Request& request);

  // `session_version` is null for a stateless request.
  FetchShortcut Find(const Request& request, absl::string_view input,
                     const std::string* session_version);

  // Returns the response, which may also fill the cache. It is that of `output` unless the server
  // can stream it itself. The child of `output` must run in `snapshot`, which was the newest at
  // some time after the shortcut's version was read.
  std::unique_ptr<FetchOutput> Share(const Request& request, const FetchShortcut& shortcut,
                                     const txn::SnapshotDirectory& snapshot,
                                     std::unique_ptr<FetchOutput> output);

  void ClearCache() {
    cache_.Clear();
    own_.Clear();
  }
  void Close() { cache_.Close(); }
  FetchMetrics Metrics() const;
  // How Git should pack its answer (protocol/fetch/git_search.h). `input` is the
  // request, or empty if that is not known yet.
  absl::StatusOr<PackerOptions> PackerFor(const txn::RepositoryPath& path, Version version,
                                          absl::string_view input);

 private:
  struct View;
  absl::StatusOr<View> OpenView(const txn::RepositoryPath& path);
  absl::Status Search(const Request& request, absl::string_view input,
                      const std::string* session_version, FetchShortcut* shortcut);
  absl::StatusOr<bool> MayCache(const Request& request, const FetchShortcut& shortcut);
  std::string DamageVersion();
  // Whether the last request with a key in the same bucket had this key.
  bool IsRepeated(const PackCache::Key& key);

  txn::Store* const store_;
  const bool has_cache_;
  OwnFetches own_;
  std::atomic<int64_t> answered_{0};
  std::array<std::atomic<size_t>, 1024> recent_keys_{};
  PackCache cache_;
};

}  // namespace repotxn::protocol

#endif  // REPOTXN_PROTOCOL_FETCH_SHORTCUTS_H_
