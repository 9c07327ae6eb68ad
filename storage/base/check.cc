#include "storage/base/check.h"

#include <algorithm>
#include <atomic>
#include <bit>
#include <cstdio>
#include <cstdlib>
#include <functional>
#include <map>
#include <mutex>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "storage/log.h"

namespace repotxn {
namespace {

std::atomic<int64_t> broken_invariants{0}, stopping_invariants{0};
std::atomic<bool> survives_invariants{false};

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

void InvariantBroke(const char* condition, const char* file, int line, bool stops_commits) {
#ifdef REPOTXN_TESTING
  if (!survives_invariants.load()) CheckFailed(condition, file, line);
#endif
  if (stops_commits) ++stopping_invariants;
  const int64_t count = ++broken_invariants;
  // A check in a loop must not flood the log.
  if (count > 100 && !stops_commits && !std::has_single_bit(static_cast<uint64_t>(count))) return;
  const absl::string_view path = file;
  storage::LogError(absl::StrCat("broken invariant at ", path.substr(path.rfind('/') + 1), ":", line, ": ", condition));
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

int64_t BrokenInvariants() { return broken_invariants.load(); }
int64_t StoppingInvariants() { return stopping_invariants.load(); }

SurvivedInvariants::SurvivedInvariants() { survives_invariants = true; }

SurvivedInvariants::~SurvivedInvariants() {
  survives_invariants = false;
  broken_invariants = stopping_invariants = 0;
}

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
