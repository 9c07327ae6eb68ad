#include "txn/packs/waiting_file_system.h"

#include <algorithm>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/strip.h"
#include "storage/base/check.h"
#include "storage/base/errno_status.h"
#include "storage/status_macros.h"
#include "txn/format/layout.h"
#include "wal/log/payload_store.h"

namespace repotxn::txn {
namespace {

class WaitingFile final : public storage::ReadableFile {
 public:
  WaitingFile(std::shared_ptr<const WaitingPack> pack, size_t index)
      : pack_(std::move(pack)), bytes_(pack_->contents[index]) {}

  absl::StatusOr<size_t> ReadAt(int64_t offset, absl::Span<char> out) const override {
    const int64_t at = std::clamp<int64_t>(offset, 0, std::ssize(bytes_));
    return bytes_.copy(out.data(), out.size(), static_cast<size_t>(at));
  }
  absl::StatusOr<int64_t> Size() const override { return std::ssize(bytes_); }
  // Once the pack is written, this is like a file that another has replaced.
  absl::StatusOr<storage::NameStamp> Names() const override {
    return storage::NameStamp{pack_->has_left.load() ? 0 : 1, pack_->modified};
  }

 private:
  const std::shared_ptr<const WaitingPack> pack_;
  const std::string& bytes_;
};

}  // namespace

std::optional<WaitingFileSystem::File> WaitingFileSystem::FindFile(const StorePath& path) const {
  if (packs_->empty() || !absl::StrContains(path.text(), ".git/objects/pack/")) return std::nullopt;
  const RepositoryFile file = SplitRepositoryFile(path);
  absl::string_view name = file.name;
  if (!absl::ConsumePrefix(&name, "objects/pack/")) return std::nullopt;
  for (size_t index = 0; index < kWaitingFiles.size(); ++index) {
    if (!absl::ConsumeSuffix(&name, objects::PackSuffix(kWaitingFiles[index]))) continue;
    if (auto pack = packs_->Find(file.id, name)) return File{std::move(pack), index};
    break;
  }
  return std::nullopt;
}

PackKeeper::Packs WaitingFileSystem::PacksBelow(const StorePath& directory) const {
  if (packs_->empty()) return {};
  for (const auto& [end, rest] :
       {std::pair(".git/objects/pack", "x"), std::pair(".git/objects", "pack/x"),
        std::pair(".git", "objects/pack/x")}) {
    if (!absl::EndsWith(directory.text(), end)) continue;
    const RepositoryFile file = SplitRepositoryFile(directory / rest);
    if (file.name == "objects/pack/x") return packs_->PacksOf(file.id);
  }
  return {};
}

absl::Status WaitingFileSystem::SettleFile(const StorePath& path) {
  const std::optional<File> file = FindFile(path);
  return file ? packs_->Settle(file->pack->id) : absl::OkStatus();
}

absl::Status WaitingFileSystem::SettleDirectory(const StorePath& path) {
  const PackKeeper::Packs packs = PacksBelow(path);
  if (packs.empty()) return absl::OkStatus();
  // Something else at that path is moved away just so that the packs can be written.
  const auto info = disk_->Stat(path);
  if (!info.ok() || info->kind != storage::FileKind::kDirectory) return absl::OkStatus();
  return packs_->Settle(packs.front()->id);
}

WaitingFileSystem::Readable WaitingFileSystem::OpenForRead(const StorePath& path) {
  std::optional<File> file = FindFile(path);
  if (!file) return disk_->OpenForRead(path);
  return std::make_unique<WaitingFile>(std::move(file->pack), file->index);
}

WaitingFileSystem::Readable WaitingFileSystem::OpenPastCache(const StorePath& path) {
  return FindFile(path) ? OpenForRead(path) : disk_->OpenPastCache(path);
}

absl::StatusOr<storage::FileInfo> WaitingFileSystem::Stat(const StorePath& path) {
  const std::optional<File> file = FindFile(path);
  if (!file) return disk_->Stat(path);
  return storage::FileInfo{.kind = storage::FileKind::kRegular,
                           .size = std::ssize(file->pack->contents[file->index]),
                           .mode = wal::kPayloadPermissions,
                           .link_count = 1,
                           .modified = file->pack->modified};
}

bool WaitingFileSystem::LooksUnchanged(const StorePath& path, const storage::FileInfo& seen) {
  if (!FindFile(path)) return disk_->LooksUnchanged(path, seen);
  const absl::StatusOr<storage::FileInfo> now = Stat(path);
  return now.ok() && now->LooksLike(seen);
}

WaitingFileSystem::Entries WaitingFileSystem::List(const StorePath& path) {
  if (!absl::EndsWith(path.text(), "/objects/pack")) return disk_->List(path);
  // In this order, a pack that is written meanwhile is seen twice, instead of not at all.
  const PackKeeper::Packs packs = PacksBelow(path);
  auto listed = disk_->List(path);
  if (packs.empty() || REPOTXN_PLANT("waiting.unlisted")) return listed;
  if (!storage::HasVanished(listed.status())) REPOTXN_RETURN_IF_ERROR(listed.status());
  auto entries = std::move(listed).value_or(std::vector<storage::DirectoryEntry>());
  entries.reserve(entries.size() + kWaitingFiles.size() * packs.size());
  for (const auto& pack : packs) {
    for (const objects::PathKind kind : kWaitingFiles)
      entries.push_back({objects::PackFileName(pack->name, kind), storage::FileKind::kRegular});
  }
  std::ranges::sort(entries, {}, &storage::DirectoryEntry::name);
  const auto are_same = [](const auto& a, const auto& b) { return a.name == b.name; };
  entries.erase(std::unique(entries.begin(), entries.end(), are_same), entries.end());
  return entries;
}

absl::StatusOr<std::string> WaitingFileSystem::AbsolutePath(const StorePath& path) {
  REPOTXN_ASSIGN_OR_RETURN(std::string absolute, disk_->AbsolutePath(path));
  if (packs_->empty() || REPOTXN_PLANT("waiting.path_without_packs")) return absolute;
  if (const RepositoryFile file = SplitRepositoryFile(path / "x"); !file.name.empty())
    REPOTXN_RETURN_IF_ERROR(packs_->WriteOutWithPools(file.id));
  return absolute;
}

WaitingFileSystem::Writable WaitingFileSystem::OpenForWrite(const StorePath& path,
                                                            storage::OpenMode mode,
                                                            uint32_t permissions) {
  REPOTXN_RETURN_IF_ERROR(SettleFile(path));
  return disk_->OpenForWrite(path, mode, permissions);
}

absl::Status WaitingFileSystem::Remove(const StorePath& path) {
  REPOTXN_RETURN_IF_ERROR(SettleFile(path));
  return disk_->Remove(path);
}

absl::Status WaitingFileSystem::RemoveDirectory(const StorePath& path) {
  REPOTXN_RETURN_IF_ERROR(SettleDirectory(path));
  return disk_->RemoveDirectory(path);
}

absl::Status WaitingFileSystem::Rename(const StorePath& from, const StorePath& to) {
  for (const StorePath* const path : {&from, &to}) {
    REPOTXN_RETURN_IF_ERROR(SettleFile(*path));
    REPOTXN_RETURN_IF_ERROR(SettleDirectory(*path));
  }
  return disk_->Rename(from, to);
}

absl::Status WaitingFileSystem::Link(const StorePath& from, const StorePath& to) {
  if (!REPOTXN_PLANT("waiting.link_without_file")) REPOTXN_RETURN_IF_ERROR(SettleFile(from));
  REPOTXN_RETURN_IF_ERROR(SettleFile(to));
  return disk_->Link(from, to);
}

absl::Status WaitingFileSystem::SetModified(const StorePath& path, absl::Time time) {
  REPOTXN_RETURN_IF_ERROR(SettleFile(path));
  return disk_->SetModified(path, time);
}

absl::Status WaitingFileSystem::SetPermissions(const StorePath& path, uint32_t permissions) {
  REPOTXN_RETURN_IF_ERROR(SettleFile(path));
  return disk_->SetPermissions(path, permissions);
}

absl::Status WaitingFileSystem::SyncFile(const StorePath& path) {
  if (absl::Status settled = SettleFile(path); !settled.ok())
    return storage::BeforeSync(std::move(settled));
  return disk_->SyncFile(path);
}

absl::Status WaitingFileSystem::SyncFiles(absl::Span<const StorePath> paths) {
  for (const StorePath& path : paths) {
    if (absl::Status settled = SettleFile(path); !settled.ok())
      return storage::BeforeSync(std::move(settled));
  }
  return disk_->SyncFiles(paths);
}

bool WaitingFileSystem::TryOverwrite(const StorePath& path, absl::string_view content,
                                     uint32_t permissions) {
  return SettleFile(path).ok() && disk_->TryOverwrite(path, content, permissions);
}

}  // namespace repotxn::txn
