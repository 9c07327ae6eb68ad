#include "storage/posix_file_system.h"

#include <dirent.h>
#include <fcntl.h>
#include <linux/openat2.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <climits>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <utility>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "storage/base/check.h"
#include "storage/base/critical_section.h"
#include "storage/base/errno_status.h"
#include "storage/base/status_payload.h"
#include "storage/base/sync.h"
#include "storage/fs/directory_scope.h"
#include "storage/fs/posix_file.h"
#include "storage/os/descriptor.h"
#include "storage/os/descriptor_caches.h"
#include "storage/os/lock_holders.h"
#include "storage/os/standard_streams.h"
#include "storage/status_macros.h"

namespace repotxn::storage {
namespace {

// The kernel asks for another try when a rename raced with its walk; a walk that always races is an
// error.
constexpr int kOpenTriesMax = 100;
// Descriptors that one call of SyncFiles() holds.
constexpr size_t kSyncedAtOnce = 16;

int OpenBeneath(int root, const char* path, uint64_t flags, uint64_t mode) {
  struct open_how how = {};
  how.flags = flags | O_CLOEXEC;
  how.mode = mode;
  how.resolve = RESOLVE_BENEATH | RESOLVE_NO_SYMLINKS | RESOLVE_NO_MAGICLINKS;
  for (int tries = 0;; ++tries) {
    const long fd = OpenDescriptors([&] { return syscall(SYS_openat2, root, path, &how, sizeof(how)); });
    if (fd >= 0) return static_cast<int>(fd);
    const bool again = errno == EINTR || errno == EAGAIN;
    if (!again || tries >= kOpenTriesMax) return -1;
  }
}

FileKind KindOf(mode_t mode) {
  if (S_ISREG(mode)) return FileKind::kRegular;
  if (S_ISDIR(mode)) return FileKind::kDirectory;
  if (S_ISLNK(mode)) return FileKind::kSymlink;
  return FileKind::kOther;
}

FileInfo InfoOf(const struct stat& st) {
  FileInfo info;
  info.kind = KindOf(st.st_mode);
  info.size = st.st_size;
  info.mode = st.st_mode & 07777;
  info.link_count = static_cast<int64_t>(st.st_nlink);
  info.inode = st.st_ino;
  info.modified = absl::TimeFromTimespec(st.st_mtim);
  return info;
}

// An empty name stands for `fd` itself.
absl::StatusOr<FileInfo> StatAt(int fd, const char* name, const StorePath& path) {
  REPOTXN_OUTSIDE_CRITICAL_SECTION();
  struct stat st = {};
  if (fstatat(fd, name, &st, AT_SYMLINK_NOFOLLOW | AT_EMPTY_PATH) != 0) return ErrnoStatus(errno, "stat", path);
  return InfoOf(st);
}

// The directory that holds a path, and the last component for the *at calls. The root itself is "."
// of the root.
struct Place {
  DirectoryScope::Directory owned;  // null when the directory is the root
  int directory = -1;
  std::string name;
};

class PosixFileLock final : public FileLock {
 public:
  explicit PosixFileLock(OwnedDescriptor fd) : fd_(std::move(fd)) {}
  int descriptor() const override { return fd_.get(); }

 private:
  const OwnedDescriptor fd_;
};

class PosixFileSystem final : public FileSystem {
 public:
  PosixFileSystem(OwnedDescriptor root, std::string absolute_root, bool is_share)
      : root_(std::move(root)), absolute_root_(std::move(absolute_root)), is_share_(is_share) {}

  absl::StatusOr<std::unique_ptr<ReadableFile>> OpenForRead(const StorePath& path) override;
  absl::StatusOr<std::unique_ptr<ReadableFile>> OpenPastCache(const StorePath& path) override;
  absl::StatusOr<std::unique_ptr<WritableFile>> OpenForWrite(const StorePath& path, OpenMode mode,
                                                             uint32_t permissions) override;
  absl::StatusOr<std::unique_ptr<WritableFile>> OpenLog(const StorePath& path) override;
  absl::StatusOr<FileInfo> Stat(const StorePath& path) override;
  absl::StatusOr<std::vector<DirectoryEntry>> List(const StorePath& path) override;
  absl::Status MakeDirectory(const StorePath& path, uint32_t permissions) override;
  absl::Status Remove(const StorePath& path) override;
  absl::Status RemoveDirectory(const StorePath& path) override;
  absl::Status Rename(const StorePath& from, const StorePath& to) override;
  absl::Status Link(const StorePath& from, const StorePath& to) override;
  absl::Status Symlink(absl::string_view target, const StorePath& path) override;
  absl::StatusOr<std::string> ReadLink(const StorePath& path) override;
  absl::Status SetModified(const StorePath& path, absl::Time time) override;
  absl::Status SetPermissions(const StorePath& path, uint32_t permissions) override;
  absl::Status SyncFile(const StorePath& path) override;
  absl::Status SyncFiles(absl::Span<const StorePath> paths) override;
  absl::Status SyncDirectory(const StorePath& path) override;
  absl::Status SyncAll() override;
  absl::StatusOr<std::unique_ptr<FileLock>> Lock(const StorePath& path,
                                                 absl::string_view holder_note) override;
  absl::StatusOr<int64_t> FreeBytes() override;
  absl::StatusOr<int64_t> FreeInodes() override;
  absl::StatusOr<std::string> AbsolutePath(const StorePath& path) override;
  bool TryOverwrite(const StorePath& path, absl::string_view content, uint32_t permissions) override;
  bool LooksUnchanged(const StorePath& path, const FileInfo& seen) override {
    // This may follow a symlink among the parents, but only the same file can pass.
    const absl::StatusOr<FileInfo> now = StatAt(root_.get(), path.text().c_str(), path);
    return now.ok() && now->LooksLike(seen);
  }

 private:
  absl::StatusOr<Place> Locate(const StorePath& path, absl::string_view operation) const;
  absl::StatusOr<OwnedDescriptor> Open(const StorePath& path, int flags,
                                       absl::string_view operation) const;
  // Open(), refusing what is no regular file. Never blocks on a FIFO.
  absl::StatusOr<OwnedDescriptor> OpenRegular(const StorePath& path, int flags,
                                              absl::string_view operation) const;
  absl::StatusOr<OwnedDescriptor> Create(const StorePath& path, uint32_t permissions) const;
  absl::StatusOr<OwnedDescriptor> OpenOrCreate(const StorePath& path, OpenMode mode,
                                               uint32_t permissions) const;
  absl::Status RemoveAt(const StorePath& path, int flags, absl::string_view operation) const;
  bool ToleratesChmodError(int error) const {
    return is_share_ && (error == EPERM || error == EACCES || error == EOPNOTSUPP ||
                         error == ENOSYS || error == EINVAL);
  }

  const OwnedDescriptor root_;
  // For people and child processes only; no call of ours goes through it.
  const std::string absolute_root_;
  const bool is_share_;
  // The kernel reports an error once, but it concerns every later caller too.
  Mutex sync_all_mutex_{MutexRank::kInnermost};
  absl::Status sync_all_status_ ABSL_GUARDED_BY(sync_all_mutex_);
};

absl::StatusOr<Place> PosixFileSystem::Locate(const StorePath& path,
                                              absl::string_view operation) const {
  REPOTXN_OUTSIDE_CRITICAL_SECTION();
  Place place;
  place.directory = root_.get();
  place.name = path.IsRoot() ? "." : std::string(path.Name().data(), path.Name().size());
  const StorePath parent = path.Parent();
  if (parent.IsRoot()) return place;
  place.owned = DirectoryScope::Find(this, parent);
  if (place.owned == nullptr) {
    OwnedDescriptor opened(OpenBeneath(root_.get(), parent.text().c_str(), O_PATH | O_DIRECTORY, 0));
    if (!opened.is_open()) return ErrnoStatus(errno, operation, path);
    place.owned = std::make_shared<const OwnedDescriptor>(std::move(opened));
    DirectoryScope::Keep(this, parent, place.owned);
  }
  place.directory = place.owned->get();
  return place;
}

absl::StatusOr<OwnedDescriptor> PosixFileSystem::Open(const StorePath& path, int flags,
                                                      absl::string_view operation) const {
  REPOTXN_OUTSIDE_CRITICAL_SECTION();
  const char* const text = path.IsRoot() ? "." : path.text().c_str();
  // A symlink as the last component is refused with ELOOP by RESOLVE_NO_SYMLINKS; O_NOFOLLOW would
  // open it (O_PATH) or call it no directory.
  OwnedDescriptor fd(OpenBeneath(root_.get(), text, static_cast<uint64_t>(flags), 0));
  if (!fd.is_open()) return ErrnoStatus(errno, operation, path);
  return fd;
}

absl::StatusOr<OwnedDescriptor> PosixFileSystem::OpenRegular(const StorePath& path, int flags,
                                                             absl::string_view operation) const {
  REPOTXN_ASSIGN_OR_RETURN(OwnedDescriptor fd, Open(path, flags | O_NONBLOCK, operation));
  struct stat st = {};
  if (fstat(fd.get(), &st) != 0) return ErrnoStatus(errno, operation, path);
  if (S_ISDIR(st.st_mode)) return ErrnoStatus(EISDIR, operation, path);
  if (!S_ISREG(st.st_mode)) {
    return absl::InvalidArgumentError(absl::StrCat(operation, ": not a regular file"));
  }
  return fd;
}

absl::StatusOr<std::unique_ptr<ReadableFile>> PosixFileSystem::OpenForRead(const StorePath& path) {
  REPOTXN_ASSIGN_OR_RETURN(OwnedDescriptor fd, OpenRegular(path, O_RDONLY, "open"));
  return NewPosixReadableFile(std::move(fd), path);
}

absl::StatusOr<std::unique_ptr<ReadableFile>> PosixFileSystem::OpenPastCache(
    const StorePath& path) {
  absl::StatusOr<OwnedDescriptor> direct = OpenRegular(path, O_RDONLY | O_DIRECT, "open");
  if (direct.ok()) return NewDirectReadableFile(*std::move(direct), path);
  if (ErrnoOf(direct.status()) != EINVAL) return direct.status();
  // No direct reads here. A sync first would make dropping the cache complete, but a sync after a
  // failed one reports success for pages that never reached the disk; so drop what is clean and
  // read.
  REPOTXN_ASSIGN_OR_RETURN(OwnedDescriptor fd, OpenRegular(path, O_RDONLY, "open"));
  const int error = posix_fadvise(fd.get(), 0, 0, POSIX_FADV_DONTNEED);
  if (error != 0) return ErrnoStatus(error, "drop cache", path);
  return NewPosixReadableFile(std::move(fd), path);
}

absl::StatusOr<OwnedDescriptor> PosixFileSystem::Create(const StorePath& path,
                                                        uint32_t permissions) const {
  constexpr uint64_t kFlags = O_RDWR | O_CREAT | O_EXCL | O_NOFOLLOW;
  OwnedDescriptor fd(OpenBeneath(root_.get(), path.text().c_str(), kFlags, permissions & 07777));
  if (!fd.is_open()) return ErrnoStatus(errno, "create", path);
  // The process's umask is the embedder's business, not ours. Looking costs less than a change of the inode.
  if (struct stat st = {}; fstat(fd.get(), &st) == 0 && (st.st_mode & 07777) == (permissions & 07777)) return fd;
  if (fchmod(fd.get(), permissions & 07777) != 0 && !ToleratesChmodError(errno)) {
    return ErrnoStatus(errno, "create", path);
  }
  return fd;
}

absl::StatusOr<OwnedDescriptor> PosixFileSystem::OpenOrCreate(const StorePath& path, OpenMode mode,
                                                              uint32_t permissions) const {
  if (mode == OpenMode::kCreateNew) return Create(path, permissions);
  const int flags = mode == OpenMode::kCreateTruncate ? O_RDWR | O_TRUNC : O_RDWR;
  if (mode == OpenMode::kCreateTruncate) {
    // Nearly all of these files are new.
    absl::StatusOr<OwnedDescriptor> created = Create(path, permissions);
    if (!absl::IsAlreadyExists(created.status())) return created;
  }
  // Whoever removes and makes the file in turn can make both halves fail; give up in the end.
  for (int tries = 0;; ++tries) {
    absl::StatusOr<OwnedDescriptor> fd = OpenRegular(path, flags, "open");
    if (mode == OpenMode::kExisting || !absl::IsNotFound(fd.status())) return fd;
    fd = Create(path, permissions);
    if (!absl::IsAlreadyExists(fd.status()) || tries >= kOpenTriesMax) return fd;
  }
}

absl::StatusOr<std::unique_ptr<WritableFile>> PosixFileSystem::OpenForWrite(const StorePath& path,
                                                                            OpenMode mode,
                                                                            uint32_t permissions) {
  if (path.IsRoot()) return ErrnoStatus(EISDIR, "open", path);
  REPOTXN_ASSIGN_OR_RETURN(OwnedDescriptor fd, OpenOrCreate(path, mode, permissions));
  return NewPosixWritableFile(std::move(fd), path, mode == OpenMode::kCreateNew || mode == OpenMode::kCreateTruncate);
}

absl::StatusOr<std::unique_ptr<WritableFile>> PosixFileSystem::OpenLog(const StorePath& path) {
  absl::StatusOr<OwnedDescriptor> fd = OpenRegular(path, O_RDWR | O_DSYNC | O_DIRECT, "open");
  // Not every file system has direct writes.
  if (ErrnoOf(fd.status()) == EINVAL) fd = OpenRegular(path, O_RDWR | O_DSYNC, "open");
  REPOTXN_RETURN_IF_ERROR(fd.status());
  return NewPosixLogFile(*std::move(fd), path);
}

absl::StatusOr<FileInfo> PosixFileSystem::Stat(const StorePath& path) {
  if (const auto directory = DirectoryScope::Find(this, path)) return StatAt(directory->get(), "", path);
  if (DirectoryScope::IsActive() || path.Parent().IsRoot()) {
    REPOTXN_ASSIGN_OR_RETURN(const Place place, Locate(path, "stat"));
    return StatAt(place.directory, place.name.c_str(), path);
  }
  // In this way a missing file takes one system call.
  REPOTXN_ASSIGN_OR_RETURN(const OwnedDescriptor file, Open(path, O_PATH | O_NOFOLLOW, "stat"));
  return StatAt(file.get(), "", path);
}

// Kind from what readdir told, or from a stat where the file system does not tell. False when the
// entry is gone.
absl::StatusOr<bool> KindOfEntry(int directory, const struct dirent& entry, FileKind* kind) {
  if (entry.d_type != DT_UNKNOWN) {
    *kind = KindOf(static_cast<mode_t>(DTTOIF(entry.d_type)));
    return true;
  }
  struct stat st = {};
  if (fstatat(directory, entry.d_name, &st, AT_SYMLINK_NOFOLLOW) == 0) {
    *kind = KindOf(st.st_mode);
    return true;
  }
  if (errno == ENOENT) return false;
  return ErrnoStatus(errno, "list");
}

absl::StatusOr<std::vector<DirectoryEntry>> PosixFileSystem::List(const StorePath& path) {
  REPOTXN_ASSIGN_OR_RETURN(OwnedDescriptor fd, Open(path, O_RDONLY | O_DIRECTORY, "list"));
  const std::unique_ptr<DIR, int (*)(DIR*)> stream(fdopendir(fd.get()), closedir);
  if (stream == nullptr) return ErrnoStatus(errno, "list", path);
  fd.Release();  // The stream's now.
  std::vector<DirectoryEntry> entries;
  while (true) {
    errno = 0;
    const struct dirent* const entry = readdir(stream.get());
    if (entry == nullptr) break;
    const absl::string_view name = entry->d_name;
    if (name == "." || name == "..") continue;
    DirectoryEntry found;
    found.name = entry->d_name;
    REPOTXN_ASSIGN_OR_RETURN(const bool there,
                             KindOfEntry(dirfd(stream.get()), *entry, &found.kind));
    if (there) entries.push_back(std::move(found));
  }
  if (errno != 0) return ErrnoStatus(errno, "list", path);
  std::sort(entries.begin(), entries.end(),
            [](const auto& a, const auto& b) { return a.name < b.name; });
  return entries;
}

absl::Status PosixFileSystem::MakeDirectory(const StorePath& path, uint32_t permissions) {
  REPOTXN_ASSIGN_OR_RETURN(const Place place, Locate(path, "mkdir"));
  if (mkdirat(place.directory, place.name.c_str(), permissions & 07777) != 0) {
    return ErrnoStatus(errno, "mkdir", path);
  }
  // The usual umask takes nothing away, and looking costs far less than the way through /proc.
  struct stat st = {};
  const bool is_right = fstatat(place.directory, place.name.c_str(), &st, AT_SYMLINK_NOFOLLOW) == 0 &&
                        (st.st_mode & 07777) == (permissions & 07777);
  return is_right ? absl::OkStatus() : SetPermissions(path, permissions);
}

absl::Status PosixFileSystem::RemoveAt(const StorePath& path, int flags,
                                       absl::string_view operation) const {
  if (path.IsRoot()) return ErrnoStatus(EBUSY, operation, path);
  REPOTXN_ASSIGN_OR_RETURN(const Place place, Locate(path, operation));
  DirectoryScope::Forget(path);
  if (unlinkat(place.directory, place.name.c_str(), flags) != 0) {
    return ErrnoStatus(errno, operation, path);
  }
  return absl::OkStatus();
}

absl::Status PosixFileSystem::Remove(const StorePath& path) { return RemoveAt(path, 0, "remove"); }

absl::Status PosixFileSystem::RemoveDirectory(const StorePath& path) {
  return RemoveAt(path, AT_REMOVEDIR, "rmdir");
}

absl::Status PosixFileSystem::Rename(const StorePath& from, const StorePath& to) {
  if (from.IsRoot() || to.IsRoot()) return ErrnoStatus(EBUSY, "rename", to);
  REPOTXN_ASSIGN_OR_RETURN(const Place source, Locate(from, "rename"));
  REPOTXN_ASSIGN_OR_RETURN(const Place target, Locate(to, "rename"));
  DirectoryScope::Forget(from);
  DirectoryScope::Forget(to);
  if (renameat(source.directory, source.name.c_str(), target.directory, target.name.c_str()) != 0) {
    return ErrnoStatus(errno, "rename", to);
  }
  return absl::OkStatus();
}

absl::Status PosixFileSystem::Link(const StorePath& from, const StorePath& to) {
  REPOTXN_ASSIGN_OR_RETURN(const Place source, Locate(from, "link"));
  REPOTXN_ASSIGN_OR_RETURN(const Place target, Locate(to, "link"));
  // Without AT_SYMLINK_FOLLOW a symlink at the source is linked itself.
  if (linkat(source.directory, source.name.c_str(), target.directory, target.name.c_str(), 0) !=
      0) {
    return ErrnoStatus(errno, "link", to);
  }
  return absl::OkStatus();
}

absl::Status PosixFileSystem::Symlink(absl::string_view target, const StorePath& path) {
  REPOTXN_ASSIGN_OR_RETURN(const Place place, Locate(path, "symlink"));
  if (symlinkat(std::string(target).c_str(), place.directory, place.name.c_str()) != 0) {
    return ErrnoStatus(errno, "symlink", path);
  }
  return absl::OkStatus();
}

absl::StatusOr<std::string> PosixFileSystem::ReadLink(const StorePath& path) {
  REPOTXN_ASSIGN_OR_RETURN(const Place place, Locate(path, "readlink"));
  std::string target(PATH_MAX, '\0');
  const ssize_t size =
      readlinkat(place.directory, place.name.c_str(), target.data(), target.size());
  if (size < 0) return ErrnoStatus(errno, "readlink", path);
  target.resize(static_cast<size_t>(size));
  return target;
}

absl::Status PosixFileSystem::SetModified(const StorePath& path, absl::Time time) {
  REPOTXN_ASSIGN_OR_RETURN(const Place place, Locate(path, "set time"));
  const struct timespec times[2] = {{0, UTIME_OMIT}, absl::ToTimespec(time)};
  if (utimensat(place.directory, place.name.c_str(), times, AT_SYMLINK_NOFOLLOW) == 0) return absl::OkStatus();
  if (errno != EPERM) return ErrnoStatus(errno, "set time", path);
  // Only the owner may choose a time, and a container can get a new uid at each start. A pack must merely not look
  // older than it is, and whoever may write to a file may give it the present time.
  struct stat st = {};
  if (fstatat(place.directory, place.name.c_str(), &st, AT_SYMLINK_NOFOLLOW) == 0 &&
      absl::TimeFromTimespec(st.st_mtim) >= time) {
    return absl::OkStatus();
  }
  if (utimensat(place.directory, place.name.c_str(), nullptr, AT_SYMLINK_NOFOLLOW) == 0) return absl::OkStatus();
  return ErrnoStatus(errno, "set time", path);
}

absl::Status PosixFileSystem::SetPermissions(const StorePath& path, uint32_t permissions) {
  // The kernel has no chmod that refuses symlinks; a descriptor cannot be one. Through /proc, since
  // an O_PATH descriptor is all that a file without read permission allows.
  REPOTXN_ASSIGN_OR_RETURN(const OwnedDescriptor fd, Open(path, O_PATH, "chmod"));
  const std::string self = absl::StrCat("/proc/self/fd/", fd.get());
  if (chmod(self.c_str(), permissions & 07777) == 0 || ToleratesChmodError(errno)) return absl::OkStatus();
  const int error = errno;
  // The file of an earlier uid is right if it has the wanted bits, and beyond them only those that share it with its group.
  struct stat st = {};
  const bool is_right = error == EPERM && fstat(fd.get(), &st) == 0 && (permissions & 07777 & ~st.st_mode) == 0 &&
                        (st.st_mode & 07777 & ~(permissions | 0660)) == 0;
  return is_right ? absl::OkStatus() : ErrnoStatus(error, "chmod", path);
}

// A descriptor spares the lookups of the general way. Root takes the same steps as any user.
bool PosixFileSystem::TryOverwrite(const StorePath& path, absl::string_view content, uint32_t permissions) {
  const auto held = Open(path, O_RDONLY | O_NONBLOCK, "open");
  struct stat st = {};
  if (!held.ok() || fstat(held->get(), &st) != 0 || st.st_mode != (S_IFREG | permissions) || st.st_nlink != 1 ||
      st.st_size != std::ssize(content) || fchmod(held->get(), permissions | 0200) != 0) {
    return false;
  }
  const auto writable = Open(path, O_WRONLY | O_NONBLOCK, "open");
  return fchmod(held->get(), permissions) == 0 && writable.ok() &&
         pwrite(writable->get(), content.data(), content.size(), 0) == std::ssize(content);
}

absl::Status PosixFileSystem::SyncFile(const StorePath& path) {
  const absl::StatusOr<OwnedDescriptor> fd = OpenRegular(path, O_RDONLY, "sync");
  if (!fd.ok()) return BeforeSync(fd.status());
  // Not fdatasync: permissions and times that were set by path are to survive too.
  if (fsync(fd->get()) != 0) return ErrnoStatus(errno, "sync", path);
  return absl::OkStatus();
}

absl::Status PosixFileSystem::SyncFiles(absl::Span<const StorePath> paths) {
  while (!paths.empty()) {
    const absl::Span<const StorePath> some = paths.first(std::min(paths.size(), kSyncedAtOnce));
    std::vector<OwnedDescriptor> files;
    for (const StorePath& path : some) {
      absl::StatusOr<OwnedDescriptor> file = OpenRegular(path, O_RDONLY, "sync");
      if (!file.ok()) return BeforeSync(file.status());
      files.push_back(*std::move(file));
      // Gives it its blocks, and waits for nothing: the commit of the journal that the first fsync needs is then that of all.
      // What goes wrong fsync tells.
      if (some.size() > 1) sync_file_range(files.back().get(), 0, 0, SYNC_FILE_RANGE_WRITE);
    }
    for (size_t i = 0; i < some.size(); ++i) {
      if (fsync(files[i].get()) != 0) return ErrnoStatus(errno, "sync", some[i]);
    }
    paths.remove_prefix(some.size());
  }
  return absl::OkStatus();
}

absl::Status PosixFileSystem::SyncDirectory(const StorePath& path) {
  const absl::StatusOr<OwnedDescriptor> fd = Open(path, O_RDONLY | O_DIRECTORY, "sync directory");
  if (!fd.ok()) return BeforeSync(fd.status());
  if (fsync(fd->get()) != 0) return ErrnoStatus(errno, "sync directory", path);
  return absl::OkStatus();
}

absl::Status PosixFileSystem::SyncAll() {
  // Writeback errors are reported to descriptors that were open when they happened: the root's has
  // been since Open.
  const MutexLock lock(&sync_all_mutex_);
  if (sync_all_status_.ok() && syncfs(root_.get()) != 0) sync_all_status_ = ErrnoStatus(errno, "sync all");
  return sync_all_status_;
}

absl::StatusOr<std::unique_ptr<FileLock>> PosixFileSystem::Lock(const StorePath& path,
                                                                absl::string_view holder_note) {
  REPOTXN_ASSIGN_OR_RETURN(OwnedDescriptor fd, OpenOrCreate(path, OpenMode::kCreateOrKeep, 0644));
  // flock belongs to this opening of the file, not to the process: a second opening in this process
  // is refused like any other, closing it leaves the first one's lock, and children that inherit
  // the descriptor share it.
  while (flock(fd.get(), LOCK_EX | LOCK_NB) != 0) {
    if (errno == EWOULDBLOCK) {
      const auto holders = OtherHoldersOf(fd.get());
      const std::string who = holders.empty() ? "this process, or by one that it cannot see" : "process " + absl::StrJoin(holders, ", ");
      return WithPayloadsOf(absl::UnavailableError("locked by " + who), ErrnoStatus(EWOULDBLOCK, "lock"));
    }
    if (errno != EINTR) return ErrnoStatus(errno, "lock", path);
  }
  REPOTXN_ASSIGN_OR_RETURN(OwnedDescriptor note_fd, OpenRegular(path, O_RDWR | O_TRUNC, "lock"));
  REPOTXN_ASSIGN_OR_RETURN(const std::unique_ptr<WritableFile> note,
                           NewPosixWritableFile(std::move(note_fd), path, /*is_empty=*/true));
  // The note is for people. A store has to open on a full disk, so that something can be deleted.
  if (absl::Status noted = note->Append(holder_note); !IsOutOfSpace(noted)) REPOTXN_RETURN_IF_ERROR(noted);
  REPOTXN_RETURN_IF_ERROR(note->Close());
  return std::make_unique<PosixFileLock>(std::move(fd));
}

absl::StatusOr<struct statvfs> StatFileSystemOf(int descriptor) {
  struct statvfs st = {};
  while (fstatvfs(descriptor, &st) != 0) {
    if (errno != EINTR) return ErrnoStatus(errno, "free space");
  }
  return st;
}

absl::StatusOr<int64_t> PosixFileSystem::FreeBytes() {
  REPOTXN_ASSIGN_OR_RETURN(const auto st, StatFileSystemOf(root_.get()));
  return static_cast<int64_t>(st.f_bavail * st.f_frsize);
}

absl::StatusOr<int64_t> PosixFileSystem::FreeInodes() {
  REPOTXN_ASSIGN_OR_RETURN(const auto st, StatFileSystemOf(root_.get()));
  // Btrfs, for one, makes inodes as it needs them, and reports none.
  return st.f_files == 0 ? INT64_MAX : static_cast<int64_t>(std::min<uint64_t>(st.f_favail, INT64_MAX));
}

absl::StatusOr<std::string> PosixFileSystem::AbsolutePath(const StorePath& path) {
  if (path.IsRoot()) return absolute_root_;
  return absl::StrCat(absolute_root_ == "/" ? "" : absolute_root_, "/", path.text());
}

absl::StatusOr<std::unique_ptr<FileSystem>> OpenPosixRoot(absl::string_view root, bool is_share) {
  // A daemon may have closed them, and its messages must not end up in one of our files.
  if (!OccupyClosedStandardStreams()) return ErrnoStatus(errno, "open null device");
  const std::string given(root);
  const std::unique_ptr<char, void (*)(void*)> resolved(realpath(given.c_str(), nullptr), free);
  if (resolved == nullptr) return ErrnoStatus(errno, absl::StrCat("open store directory ", absl::CEscape(root)));
  // A real descriptor, not O_PATH: syncfs and fsync need one.
  OwnedDescriptor fd(OpenDescriptors([&] { return open(resolved.get(), O_RDONLY | O_DIRECTORY | O_CLOEXEC); }));
  if (!fd.is_open()) return ErrnoStatus(errno, absl::StrCat("open store directory ", absl::CEscape(root)));
  const OwnedDescriptor probe(OpenBeneath(fd.get(), ".", O_PATH, 0));
  if (!probe.is_open() && errno == ENOSYS) {
    return absl::UnimplementedError("the kernel does not support openat2");
  }
  return std::make_unique<PosixFileSystem>(std::move(fd), resolved.get(), is_share);
}

}  // namespace

absl::StatusOr<std::unique_ptr<FileSystem>> OpenPosixFileSystem(absl::string_view root) {
  return OpenPosixRoot(root, /*is_share=*/false);
}

absl::StatusOr<std::unique_ptr<FileSystem>> OpenPosixShare(absl::string_view root) {
  return OpenPosixRoot(root, /*is_share=*/true);
}

}  // namespace repotxn::storage
