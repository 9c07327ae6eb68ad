// The file system of a store, in which an evicted file keeps its name, size and time.
//
// List() and Stat() answer from the marker (txn/format/bundle.h), which they hide. Opening or
// linking such a file fails with an error that satisfies IsEvicted(). So code that goes by names
// needs to know nothing of the cache, and no code can take an evicted pack for an absent one.
//
// A marker is durable before a file goes, and it stays when the file returns. It goes when its pack
// is removed, or its derived file is removed or replaced. A crash can thus leave any subset of a
// bundle's files beside the marker.
//
// Thread-safe. `disk` must outlive it.
#ifndef REPOTXN_TXN_PACKS_EVICTABLE_FILE_SYSTEM_H_
#define REPOTXN_TXN_PACKS_EVICTABLE_FILE_SYSTEM_H_

#include <array>
#include <atomic>
#include <cstdint>
#include <map>
#include <optional>
#include <string>

#include "absl/status/statusor.h"
#include "storage/base/sync.h"
#include "storage/fs/forwarding_file_system.h"
#include "txn/disk/leftovers.h"
#include "txn/format/bundle.h"

namespace repotxn::txn {

// What a disk has of one bundle.
struct LocalBundle {
  bool has_marker = false;
  bool is_evicted = false;  // It has a marker, and lacks a file.
  int64_t bytes = 0;        // Of the files that are here.
  storage::FileInfo info;   // Of the pack or the derived file.
};
using LocalBundles = std::map<std::string, LocalBundle>;  // By stem.

// Writes the marker of `bundle` below the directory of a repository, without a sync.
absl::Status WriteMarker(storage::FileSystem& disk, const storage::StorePath& repository,
                         const Bundle& bundle);

class EvictableFileSystem final : public storage::ForwardingFileSystem<> {
 public:
  using StorePath = storage::StorePath;

  // `leftovers` may be null, and must outlive the calls of Mark().
  explicit EvictableFileSystem(storage::FileSystem* disk, bool is_enabled = true,
                               Leftovers* leftovers = nullptr)
      : ForwardingFileSystem(disk), disk_(disk), leftovers_(leftovers), is_enabled_(is_enabled) {}

  // Until then it only forwards, which is right for a store that has never had a bucket.
  void Enable() { is_enabled_.store(true); }
  bool is_enabled() const { return is_enabled_.load(std::memory_order_relaxed); }
  // Shows what takes space: the markers, and no evicted file.
  storage::FileSystem* disk() const { return disk_; }

  // Leaves out small derived files. Empty if the repository has no directory.
  absl::StatusOr<LocalBundles> ListBundles(const RepositoryId& id);
  // kNotFound if there is none, and kDataLoss if it is damaged.
  absl::StatusOr<Bundle> ReadMarker(const RepositoryId& id, absl::string_view stem);
  // Makes `bundle` the marker, durably. With `seen`, it is kAborted if a derived file is another by
  // now. For a pack, the caller holds the repository's latch, as for the two calls that follow.
  absl::Status Mark(const RepositoryId& id, const Bundle& bundle, const storage::FileInfo* seen);
  // Removes the files of a bundle that still has its marker.
  absl::Status Evict(const RepositoryId& id, const Bundle& bundle);
  // Moves the synced files from the directory `from` into place, unless their marker has gone.
  // Files that are there already stay, unless `replaces`.
  absl::Status Install(const RepositoryId& id, const Bundle& bundle, const StorePath& from,
                       bool replaces);
  // Durably removes a marker. The files that are not here are missing from then on.
  absl::Status Unmark(const RepositoryId& id, absl::string_view stem);

  Readable OpenForRead(const StorePath& path) override;
  absl::StatusOr<storage::FileInfo> Stat(const StorePath& path) override;
  Entries List(const StorePath& path) override;
  absl::Status Remove(const StorePath& path) override;
  absl::Status Rename(const StorePath& from, const StorePath& to) override;
  absl::Status Link(const StorePath& from, const StorePath& to) override;
  absl::Status SetModified(const StorePath& path, absl::Time time) override;

 private:
  struct Place {
    RepositoryId id;
    std::string name, stem;
  };
  struct Stripe {
    // Keeps a derived file and its marker in step, since a commit replaces it without the latch.
    storage::Mutex mutex{storage::MutexRank::kLeaf};
    // Rises between the coming of a name and the going of the one that it stands for.
    std::atomic<uint64_t> swaps{0};
  };

  Stripe& StripeOf(const RepositoryId& id) {
    return stripes_[static_cast<uint8_t>(id.bytes()[0]) % stripes_.size()];
  }
  // Nothing unless the file can be part of a bundle.
  std::optional<Place> PlaceOf(const StorePath& path) const;
  // A listing that has a file or its marker, even if one replaces the other meanwhile.
  Entries ListDisk(const RepositoryId& id, const StorePath& path);
  // Calls `use`, and turns its kNotFound into the error of an evicted file if `path` is one.
  template <typename Use>
  auto UseFile(const StorePath& path, Use use) -> decltype(use());

  storage::FileSystem* const disk_;
  Leftovers* const leftovers_;
  std::atomic<bool> is_enabled_;
  std::atomic<uint64_t> temporaries_{0};
  // Rises before a marker goes whose file may be there.
  std::atomic<uint64_t> unmarkings_{0};
  std::array<Stripe, 64> stripes_;
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_PACKS_EVICTABLE_FILE_SYSTEM_H_
