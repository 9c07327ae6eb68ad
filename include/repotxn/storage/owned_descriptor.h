// A file descriptor with one owner. Thread-compatible.
#ifndef REPOTXN_STORAGE_OWNED_DESCRIPTOR_H_
#define REPOTXN_STORAGE_OWNED_DESCRIPTOR_H_

#include <utility>

namespace repotxn::storage {

// Closes its descriptor when destroyed. -1 is none.
class OwnedDescriptor {
 public:
  OwnedDescriptor() = default;
  explicit OwnedDescriptor(int fd) : fd_(fd) {}
  ~OwnedDescriptor() { Reset(); }
  OwnedDescriptor(OwnedDescriptor&& other) noexcept : fd_(other.Release()) {}
  OwnedDescriptor& operator=(OwnedDescriptor&& other) noexcept {
    if (this != &other) Reset(other.Release());
    return *this;
  }

  int get() const { return fd_; }
  bool is_open() const { return fd_ >= 0; }
  int Release() { return std::exchange(fd_, -1); }
  // Closes what is held and takes `fd`.
  void Reset(int fd = -1);

 private:
  int fd_ = -1;
};

}  // namespace repotxn::storage

#endif  // REPOTXN_STORAGE_OWNED_DESCRIPTOR_H_
