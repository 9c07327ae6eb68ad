#include "storage/os/temporary_file.h"

#include <fcntl.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include <cerrno>

#include "storage/base/errno_status.h"
#include "storage/os/descriptor_caches.h"

namespace repotxn::storage {

absl::StatusOr<TemporaryFile> TemporaryFile::Create(const std::string& directory,
                                                    int64_t free_bytes_min) {
  struct statvfs space = {};
  if (statvfs(directory.c_str(), &space) != 0) return ErrnoStatus(errno, "statvfs");
  if (space.f_bavail * space.f_frsize < static_cast<uint64_t>(free_bytes_min)) {
    return absl::ResourceExhaustedError("too little free space for a temporary file");
  }
  OwnedDescriptor file(OpenDescriptors(
      [&] { return open(directory.c_str(), O_TMPFILE | O_RDWR | O_EXCL | O_CLOEXEC, 0600); }));
  if (!file.is_open()) return ErrnoStatus(errno, "open");
  return TemporaryFile(std::move(file));
}

absl::Status TemporaryFile::WriteAt(int64_t offset, absl::string_view bytes) {
  const ssize_t written = pwrite(file_.get(), bytes.data(), bytes.size(), offset);
  if (written == static_cast<ssize_t>(bytes.size())) return absl::OkStatus();
  // A write to a regular file is short only when space runs out.
  return ErrnoStatus(written < 0 ? errno : ENOSPC, "pwrite");
}

absl::Status TemporaryFile::ReadAt(int64_t offset, absl::Span<char> out) {
  const ssize_t size = pread(file_.get(), out.data(), out.size(), offset);
  if (size == static_cast<ssize_t>(out.size())) return absl::OkStatus();
  return ErrnoStatus(size < 0 ? errno : EIO, "pread");
}

absl::StatusOr<int64_t> TemporaryFile::FreeBytes() const {
  struct statvfs space = {};
  if (fstatvfs(file_.get(), &space) != 0) return ErrnoStatus(errno, "fstatvfs");
  return static_cast<int64_t>(space.f_bavail * space.f_frsize);
}

}  // namespace repotxn::storage
