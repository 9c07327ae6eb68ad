#include "storage/fs/posix_file.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdlib>
#include <cstring>
#include <utility>

#include "storage/base/check.h"
#include "storage/base/errno_status.h"
#include "storage/status_macros.h"

namespace repotxn::storage {
namespace {

// Alignment that every block device of today accepts for direct reads and writes.
constexpr size_t kDirectAlignment = 4096;
constexpr size_t kDirectBufferBytes = 256 << 10;
// Written at a time; larger than nearly every group of a log, and only touched as far as it is used.
constexpr size_t kDirectWriteBytes = 1 << 20;
static_assert(kDirectBufferBytes % kDirectAlignment == 0 && kDirectWriteBytes % kDirectAlignment == 0);

using AlignedBuffer = std::unique_ptr<char, void (*)(void*)>;

AlignedBuffer NewAlignedBuffer(size_t bytes) {
  return AlignedBuffer(static_cast<char*>(std::aligned_alloc(kDirectAlignment, bytes)), std::free);
}

// Some file systems take O_DIRECT at open and refuse the transfer with EINVAL: goes on without it. False when it was not set.
bool DropDirect(int fd) {
  const int flags = fcntl(fd, F_GETFL);
  return flags >= 0 && (flags & O_DIRECT) != 0 && fcntl(fd, F_SETFL, flags & ~O_DIRECT) == 0;
}

absl::StatusOr<size_t> ReadAll(int fd, int64_t offset, absl::Span<char> out,
                               const StorePath& path) {
  size_t done = 0;
  while (done < out.size()) {
    const ssize_t got =
        pread(fd, out.data() + done, out.size() - done, offset + static_cast<int64_t>(done));
    if (got < 0 && errno == EINTR) continue;
    if (got < 0) return ErrnoStatus(errno, "read", path);
    if (got == 0) break;
    done += static_cast<size_t>(got);
  }
  return done;
}

absl::Status WriteAll(int fd, int64_t offset, absl::string_view data, const StorePath& path) {
  while (!data.empty()) {
    const ssize_t put = pwrite(fd, data.data(), data.size(), offset);
    if (put < 0 && errno == EINTR) continue;
    if (put < 0) return ErrnoStatus(errno, "write", path);
    // A write of nothing for something would loop for ever.
    if (put == 0) return ErrnoStatus(ENOSPC, "write", path);
    data.remove_prefix(static_cast<size_t>(put));
    offset += put;
  }
  return absl::OkStatus();
}

absl::StatusOr<int64_t> SizeOf(int fd, const StorePath& path) {
  struct stat st = {};
  if (fstat(fd, &st) != 0) return ErrnoStatus(errno, "stat", path);
  return static_cast<int64_t>(st.st_size);
}

class PosixReadableFile : public ReadableFile {
 public:
  PosixReadableFile(OwnedDescriptor fd, StorePath path)
      : fd_(std::move(fd)), path_(std::move(path)) {}

  absl::StatusOr<size_t> ReadAt(int64_t offset, absl::Span<char> out) const override {
    return ReadAll(fd_.get(), offset, out, path_);
  }
  absl::StatusOr<int64_t> Size() const override { return SizeOf(fd_.get(), path_); }
  absl::StatusOr<NameStamp> Names() const override {
    struct stat st = {};
    if (fstat(fd_.get(), &st) != 0) return ErrnoStatus(errno, "stat", path_);
    return NameStamp{static_cast<int64_t>(st.st_nlink), absl::TimeFromTimespec(st.st_ctim)};
  }

 protected:
  const OwnedDescriptor fd_;
  const StorePath path_;
};

class DirectReadableFile final : public PosixReadableFile {
 public:
  using PosixReadableFile::PosixReadableFile;

  absl::StatusOr<size_t> ReadAt(int64_t offset, absl::Span<char> out) const override {
    const AlignedBuffer buffer = NewAlignedBuffer(kDirectBufferBytes);
    if (buffer == nullptr) return ErrnoStatus(ENOMEM, "read", path_);
    size_t done = 0;
    while (done < out.size()) {
      const int64_t at = offset + static_cast<int64_t>(done);
      const size_t skip = static_cast<size_t>(at) % kDirectAlignment;
      REPOTXN_ASSIGN_OR_RETURN(const size_t got,
                               ReadBlocks(at - static_cast<int64_t>(skip),
                                          absl::MakeSpan(buffer.get(), kDirectBufferBytes)));
      if (got <= skip) break;
      const size_t taken = std::min(got - skip, out.size() - done);
      std::memcpy(out.data() + done, buffer.get() + skip, taken);
      done += taken;
      if (got < kDirectBufferBytes) break;  // The end of the file.
    }
    return done;
  }

 private:
  // Reads whole blocks from an aligned offset. A short result is the end of the file: a direct read
  // that went on from there would not be aligned.
  absl::StatusOr<size_t> ReadBlocks(int64_t offset, absl::Span<char> out) const {
    while (true) {
      const ssize_t got = pread(fd_.get(), out.data(), out.size(), offset);
      if (got >= 0) return static_cast<size_t>(got);
      if (errno == EINTR) continue;
      if (errno != EINVAL || !DropDirect(fd_.get())) return ErrnoStatus(errno, "read", path_);
      const int error = posix_fadvise(fd_.get(), 0, 0, POSIX_FADV_DONTNEED);
      if (error != 0) return ErrnoStatus(error, "drop cache", path_);
    }
  }
};

class PosixWritableFile : public WritableFile {
 public:
  PosixWritableFile(OwnedDescriptor fd, StorePath path, int64_t size)
      : fd_(std::move(fd)), path_(std::move(path)), end_(size) {}

  absl::Status Append(absl::string_view data) override { return WriteAt(end_, data); }

  absl::Status WriteAt(int64_t offset, absl::string_view data) override {
    if (!fd_.is_open()) return ErrnoStatus(EBADF, "write", path_);
    REPOTXN_RETURN_IF_ERROR(WriteAll(fd_.get(), offset, data, path_));
    NoteWritten(offset + static_cast<int64_t>(data.size()));
    return absl::OkStatus();
  }

  absl::Status Truncate(int64_t size) override {
    while (ftruncate(fd_.get(), size) != 0) {
      if (errno != EINTR) return ErrnoStatus(errno, "truncate", path_);
    }
    end_ = size;
    return absl::OkStatus();
  }

  absl::StatusOr<int64_t> Size() const override { return SizeOf(fd_.get(), path_); }

  absl::Status Sync() override {
    // Not repeated on EINTR: whether a second call still sees the first one's errors is not
    // promised.
    if (fdatasync(fd_.get()) != 0) return ErrnoStatus(errno, "sync", path_);
    return absl::OkStatus();
  }

  absl::Status Close() override {
    // The descriptor is gone whatever close says; EINTR is no failure of the data.
    if (close(fd_.Release()) != 0 && errno != EINTR) return ErrnoStatus(errno, "close", path_);
    return absl::OkStatus();
  }

 protected:
  void NoteWritten(int64_t end) { end_ = std::max(end_, end); }

  OwnedDescriptor fd_;
  const StorePath path_;

 private:
  int64_t end_;  // where Append() goes
};

// Every write goes to the device in whole blocks, and is durable when it returns. The file's size is a multiple of a block's.
// The last block is written again with each record that begins in it. If we die here, it is old or new sector by sector, and
// the durable records in it are the same in both.
class PosixLogFile final : public PosixWritableFile {
 public:
  using PosixWritableFile::PosixWritableFile;

  absl::Status WriteAt(int64_t offset, absl::string_view data) override {
    if (buffer_ == nullptr) buffer_ = NewAlignedBuffer(kDirectWriteBytes);
    if (buffer_ == nullptr) return ErrnoStatus(ENOMEM, "write", path_);
    while (!data.empty()) {
      const size_t before = static_cast<size_t>(offset) % kDirectAlignment;
      const int64_t block = offset - static_cast<int64_t>(before);
      REPOTXN_RETURN_IF_ERROR(LoadBlock(block, before));
      const size_t taken = std::min(data.size(), kDirectWriteBytes - before);
      std::memcpy(buffer_.get() + before, data.data(), taken);
      REPOTXN_RETURN_IF_ERROR(WriteBlocks(block, before + taken));
      data.remove_prefix(taken);
      offset += static_cast<int64_t>(taken);
    }
    NoteWritten(offset);
    return absl::OkStatus();
  }

  // Nothing is left to be synced, and no failure to be learned of.
  absl::Status Sync() override { return absl::OkStatus(); }

 private:
  // Puts the first `bytes` of a block into the buffer: mostly they are there, from the write before.
  absl::Status LoadBlock(int64_t block, size_t bytes) {
    if (bytes == 0 || (block == block_ && bytes <= known_)) return absl::OkStatus();
    known_ = 0;
    zeros_from_ = std::max(zeros_from_, kDirectAlignment);
    while (true) {
      const ssize_t got = pread(fd_.get(), buffer_.get(), kDirectAlignment, block);
      if (got >= static_cast<ssize_t>(bytes)) return absl::OkStatus();
      if (got >= 0) return ErrnoStatus(EIO, "read", path_);  // it ends before
      if (errno == EINTR || (errno == EINVAL && DropDirect(fd_.get()))) continue;
      return ErrnoStatus(errno, "read", path_);
    }
  }

  // Writes the first `bytes` of the buffer, filled up with zeros to a whole block, and keeps the last block when it is not full.
  absl::Status WriteBlocks(int64_t block, size_t bytes) {
    known_ = 0;
    const size_t whole = (bytes + kDirectAlignment - 1) / kDirectAlignment * kDirectAlignment;
    // A write finds the zeros of the write before.
    if (zeros_from_ > bytes) std::memset(buffer_.get() + bytes, 0, zeros_from_ - bytes);
    zeros_from_ = bytes;
    for (size_t done = 0; done < whole;) {
      const ssize_t put = pwrite(fd_.get(), buffer_.get() + done, whole - done, block + static_cast<int64_t>(done));
      if (put < 0 && (errno == EINTR || (errno == EINVAL && DropDirect(fd_.get())))) continue;
      if (put < 0) return ErrnoStatus(errno, "write", path_);
      // What follows must be aligned again.
      const size_t blocks = static_cast<size_t>(put) / kDirectAlignment * kDirectAlignment;
      if (blocks == 0) return ErrnoStatus(ENOSPC, "write", path_);
      done += blocks;
    }
    known_ = bytes % kDirectAlignment;
    block_ = block + static_cast<int64_t>(bytes - known_);
    std::memmove(buffer_.get(), buffer_.get() + (bytes - known_), known_);
    return absl::OkStatus();
  }

  AlignedBuffer buffer_{nullptr, std::free};
  int64_t block_ = 0;  // of which the buffer begins with the first known_ bytes
  size_t known_ = 0;
  size_t zeros_from_ = kDirectWriteBytes;  // the buffer is zero from here on
};

}  // namespace

std::unique_ptr<ReadableFile> NewPosixReadableFile(OwnedDescriptor fd, const StorePath& path) {
  return std::make_unique<PosixReadableFile>(std::move(fd), path);
}

std::unique_ptr<ReadableFile> NewDirectReadableFile(OwnedDescriptor fd, const StorePath& path) {
  return std::make_unique<DirectReadableFile>(std::move(fd), path);
}

absl::StatusOr<std::unique_ptr<WritableFile>> NewPosixWritableFile(OwnedDescriptor fd,
                                                                   const StorePath& path, bool is_empty) {
  REPOTXN_ASSIGN_OR_RETURN(const int64_t size, is_empty ? 0 : SizeOf(fd.get(), path));
  return std::make_unique<PosixWritableFile>(std::move(fd), path, size);
}

absl::StatusOr<std::unique_ptr<WritableFile>> NewPosixLogFile(OwnedDescriptor fd, const StorePath& path) {
  REPOTXN_ASSIGN_OR_RETURN(const int64_t size, SizeOf(fd.get(), path));
  if (size % static_cast<int64_t>(kDirectAlignment) != 0) {
    return ErrnoStatus(EINVAL, "open", path);
  }
  return std::make_unique<PosixLogFile>(std::move(fd), path, size);
}

}  // namespace repotxn::storage
