// The disk by hand: the least that one durable file costs, and quiet before the clock starts.
#ifndef REPOTXN_BENCH_DISK_H_
#define REPOTXN_BENCH_DISK_H_

#include <cstdint>
#include <optional>
#include <string>

#include "absl/status/status.h"

namespace repotxn::bench {

// Replaces a file atomically: written beside its place and renamed; with `sync`, it and its
// directory are synced.
absl::Status ReplaceFile(const std::string& directory, const std::string& name,
                         const std::string& content, bool sync);

// Syncs the file system that `directory` is on, and no other.
absl::Status SyncFileSystem(const std::string& directory);

// How often the block device under `directory` has flushed its cache. Empty if there is no such device.
std::optional<int64_t> DeviceFlushes(const std::string& directory);

}  // namespace repotxn::bench

#endif  // REPOTXN_BENCH_DISK_H_
