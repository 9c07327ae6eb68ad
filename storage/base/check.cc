#include "storage/base/check.h"

#include <algorithm>
#include <atomic>
#include <cstdio>
#include <cstdlib>
#include <functional>
#include <map>
#include <mutex>
#include <string>
#include <vector>

namespace repotxn {
namespace {

struct Marks {
  std::mutex mutex;
  // Looked up without a copy of the name: code that must not allocate is probed too.
  std::map<std::string, int64_t, std::less<>> probes;
  std::vector<std::string> planted;  // Scopes nest, so the last one ends first.
  // Lets hot paths skip the mutex while nothing is planted.
  std::atomic<bool> has_planted{false};
};

Marks& GlobalMarks() {
  static Marks* marks = new Marks;
  return *marks;
}

}  // namespace

namespace internal {

void CheckFailed(const char* condition, const char* file, int line) {
  std::fprintf(stderr, "%s:%d: check failed: %s\n", file, line, condition);
  std::abort();
}

bool IsPlanted(absl::string_view name) {
  Marks& marks = GlobalMarks();
  if (!marks.has_planted.load()) return false;
  const std::lock_guard<std::mutex> lock(marks.mutex);
  return std::find(marks.planted.begin(), marks.planted.end(), name) != marks.planted.end();
}

void CountProbe(absl::string_view name) {
  Marks& marks = GlobalMarks();
  const std::lock_guard<std::mutex> lock(marks.mutex);
  const auto it = marks.probes.find(name);
  if (it != marks.probes.end()) {
    ++it->second;
  } else {
    marks.probes.emplace(std::string(name), 1);
  }
}

}  // namespace internal

int64_t ProbeCount(absl::string_view name) {
  Marks& marks = GlobalMarks();
  const std::lock_guard<std::mutex> lock(marks.mutex);
  const auto it = marks.probes.find(std::string(name));
  return it == marks.probes.end() ? 0 : it->second;
}

PlantedBug::PlantedBug(absl::string_view name) {
  Marks& marks = GlobalMarks();
  const std::lock_guard<std::mutex> lock(marks.mutex);
  marks.planted.emplace_back(name);
  marks.has_planted.store(true);
}

PlantedBug::~PlantedBug() {
  Marks& marks = GlobalMarks();
  const std::lock_guard<std::mutex> lock(marks.mutex);
  marks.planted.pop_back();
  marks.has_planted.store(!marks.planted.empty());
}

}  // namespace repotxn
