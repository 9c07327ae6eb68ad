// How a long call reports its progress.
//
// A callback is called on the thread of the call, with no lock held, and never after the call has
// returned. It may be called often and should return quickly. An empty callback is not called.
#ifndef REPOTXN_STORAGE_PROGRESS_H_
#define REPOTXN_STORAGE_PROGRESS_H_

#include <cstdint>
#include <functional>
#include <string>

namespace repotxn::storage {

struct Progress {
  enum class Unit : uint8_t { kItems, kBytes };

  std::string step;  // For people, such as "copying files". May contain any bytes.
  int64_t done = 0;
  int64_t total = 0;  // Zero if unknown.
  Unit unit = Unit::kItems;
};

using ProgressCallback = std::function<void(const Progress&)>;

inline void ReportProgress(const ProgressCallback& callback, const Progress& progress) {
  if (callback) callback(progress);
}

}  // namespace repotxn::storage

#endif  // REPOTXN_STORAGE_PROGRESS_H_
