// Tells state of this process from state that it inherited through fork(), whose threads are gone.
// Thread-safe.
#ifndef REPOTXN_STORAGE_BASE_FORK_COUNT_H_
#define REPOTXN_STORAGE_BASE_FORK_COUNT_H_

#include <atomic>
#include <cstdint>
#include <memory>

namespace repotxn::storage {

// Constant within a process, and higher in one that is forked from it. Makes no system call.
uint64_t ForkCount();

// The T of this process, which is never destroyed. A forked process gets a new one. Racing callers
// may each construct a T, of which one is kept.
template <typename T>
T& PerProcess() {
  struct Slot {
    const uint64_t forks = ForkCount();
    T value;
  };
  static std::atomic<Slot*> current = nullptr;
  Slot* found = current.load();
  if (found != nullptr && found->forks == ForkCount()) return found->value;
  auto made = std::make_unique<Slot>();
  return current.compare_exchange_strong(found, made.get()) ? made.release()->value : found->value;
}

}  // namespace repotxn::storage

#endif  // REPOTXN_STORAGE_BASE_FORK_COUNT_H_
