// While one exists, the POSIX file system keeps the parent directories open that this thread uses.
// That saves two of the three system calls of most operations.
//
// A directory that another thread or process replaces is not noticed before the scope ends. So use
// one only for a short run of calls on the files of a few directories. Private to the library.
#ifndef REPOTXN_STORAGE_FS_DIRECTORY_SCOPE_H_
#define REPOTXN_STORAGE_FS_DIRECTORY_SCOPE_H_

#include <memory>
#include <utility>
#include <vector>

#include "storage/os/descriptor.h"
#include "storage/store_path.h"

namespace repotxn::storage {

class FileSystem;

class DirectoryScope {
 public:
  using Directory = std::shared_ptr<const OwnedDescriptor>;

  // The file systems that are used in it must outlive it. An inner scope does nothing.
  DirectoryScope() {
    if (Current() == nullptr) Current() = this;
  }
  ~DirectoryScope() {
    if (Current() == this) Current() = nullptr;
  }
  DirectoryScope(const DirectoryScope&) = delete;
  DirectoryScope& operator=(const DirectoryScope&) = delete;

  // The rest is for the file system. Outside a scope, nothing is kept.
  static bool IsActive() { return Current() != nullptr; }
  static Directory Find(const FileSystem* fs, const StorePath& path) {
    if (!IsActive()) return nullptr;
    for (const Kept& kept : Current()->kept_) {
      if (kept.fs == fs && kept.path == path) return kept.directory;
    }
    return nullptr;
  }
  static void Keep(const FileSystem* fs, const StorePath& path, Directory directory) {
    if (IsActive() && Current()->kept_.size() < kKeptMax)
      Current()->kept_.push_back({fs, path, std::move(directory)});
  }
  // This thread moves, removes or replaces `path`.
  static void Forget(const StorePath& path) {
    if (!IsActive()) return;
    std::erase_if(Current()->kept_, [&path](const Kept& kept) { return kept.path.IsWithin(path); });
  }

 private:
  struct Kept {
    const FileSystem* fs;
    StorePath path;
    Directory directory;
  };
  static constexpr size_t kKeptMax = 4;

  static DirectoryScope*& Current() {
    thread_local DirectoryScope* current = nullptr;
    return current;
  }

  std::vector<Kept> kept_;
};

}  // namespace repotxn::storage

#endif  // REPOTXN_STORAGE_FS_DIRECTORY_SCOPE_H_
