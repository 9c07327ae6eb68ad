#include "services/cache/downloader.h"

#include <algorithm>
#include <optional>
#include <set>
#include <utility>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/str_cat.h"
#include "objects/format/git_path.h"
#include "storage/bucket/bucket_file.h"
#include "storage/log.h"
#include "storage/status_macros.h"
#include "txn/format/layout.h"

namespace repotxn::txn::cache {
namespace {

constexpr size_t kBundlesDownloadedAtOnce = 4;

// One file of a bundle in the bucket. It is the end of `head`, so that nothing after it is fetched.
class StreamedFile final : public storage::ReadableFile {
 public:
  StreamedFile(std::unique_ptr<storage::ReadableFile> head, int64_t offset, int64_t size)
      : head_(std::move(head)), offset_(offset), size_(size) {}

  absl::StatusOr<size_t> ReadAt(int64_t offset, absl::Span<char> out) const override {
    absl::StatusOr<size_t> read = head_->ReadAt(offset_ + offset, out);
    // The bucket's kNotFound or kFailedPrecondition would pass for a file that was removed.
    return read.ok() ? read : MarkEvicted(absl::UnavailableError(read.status().message()));
  }
  absl::StatusOr<int64_t> Size() const override { return size_; }
  absl::StatusOr<storage::NameStamp> Names() const override { return head_->Names(); }

 private:
  const std::unique_ptr<storage::ReadableFile> head_;
  const int64_t offset_, size_;
};

}  // namespace

absl::Status Downloader::WriteAnyCopy(const RepositoryId& id, const std::vector<Bundle>& copies,
                                      const storage::StorePath& directory,
                                      std::atomic<int64_t>* done,
                                      const storage::CancellationToken& cancel) {
  absl::Status loss;
  // This node has missed a detachment, which has brought every pack to the members. The bucket is
  // only a last resort, and its errors mean nothing.
  if (peers_->is_cluster() && bucket_->IsDetached()) {
    const Bundle& bundle = copies.front();
    loss = absl::DataLossError(absl::StrCat("the bucket with ", bundle.stem(), " is detached"));
    loss = WriteFromPeers(id, bundle, loss, directory, done, cancel);
    if (loss.ok() ||
        WriteBundle(records_->files(), directory, bundle, FromBucket(bucket_, cancel), done).ok())
      return absl::OkStatus();
    return loss;
  }
  for (const Bundle& copy : copies) {
    bool is_damaged = false;
    // The damage may have happened on the way.
    for (int attempt = 0; attempt < 2; ++attempt) {
      absl::Status status =
          WriteBundle(records_->files(), directory, copy, FromBucket(bucket_, cancel), done);
      if (!IsFaultOfObject(status)) return status;
      const std::string text =
          absl::StrCat("the bucket's copy of ", copy.stem(), " ", status.message());
      if (IsRefusedObject(status)) {
        // This copy may be intact, so the files are not lost, whatever became of the others.
        loss = absl::UnavailableError(text);
        break;
      }
      loss.Update(absl::DataLossError(text));
      is_damaged = true;
    }
    REPOTXN_RETURN_IF_ERROR(bucket_->CheckIsOurs(cancel));
    if (is_damaged) evictor_->Doubt(copy.object);
    peers_->Suspect(id);
  }
  return WriteFromPeers(id, copies.front(), loss, directory, done, cancel);
}

absl::Status Downloader::WriteFromPeers(const RepositoryId& id, const Bundle& bundle,
                                        absl::Status loss, const storage::StorePath& directory,
                                        std::atomic<int64_t>* done,
                                        const storage::CancellationToken& cancel) {
  REPOTXN_ASSIGN_OR_RETURN(const std::vector<Source> disks, peers_->Disks(id, cancel));
  for (const Source& disk : disks) {
    absl::Status status = WriteBundle(records_->files(), directory, bundle, disk, done);
    if (status.ok()) return status;
    if (!absl::IsDataLoss(status))
      loss = absl::UnavailableError(absl::StrCat(loss.message(), "; ", status.message()));
  }
  return loss;
}

bool Downloader::LinkAnyTwin(const RepositoryId& id, const Bundle& bundle,
                             const storage::StorePath& directory) {
  if (!IsPackStem(bundle.stem()) || has_failed_link_sync_) return false;
  storage::FileSystem& disk = *records_->files().disk();
  const std::string pack = objects::PackFileName(bundle.stem(), objects::PathKind::kPack);
  // Each file is read once, and one that is under repair is not trusted under another name.
  std::set<uint64_t> inodes;
  const auto has_untried_file = [&](const RepositoryId& place) {
    const auto info = disk.Stat(layout::RepositoryDirectory(place) / pack);
    return info.ok() && inodes.insert(info->inode).second;
  };
  has_untried_file(id);
  // After any error, a download will do.
  for (const RepositoryId& twin : meter_->TwinsOf(id, bundle).value_or(std::set<RepositoryId>())) {
    if (!has_untried_file(twin)) continue;
    const auto links = LinkBundle(disk, directory, bundle, twin, records_->root().clock()->Now());
    if (!links.ok()) continue;
    // Until a checkpoint, the twin's files may be durable only in the log.
    if (!disk.SyncFiles(*links).ok()) has_failed_link_sync_ = true;
    return !has_failed_link_sync_;
  }
  return false;
}

absl::Status Downloader::Bring(RepositoryState* state, const std::vector<Bundle>& copies,
                               Purpose purpose, std::atomic<int64_t>* done,
                               const storage::CancellationToken& cancel) {
  EvictableFileSystem& files = records_->files();
  const Bundle& bundle = copies.front();
  const storage::StorePath directory =
      layout::Staging() / absl::StrCat("download-", directories_++);
  const absl::Cleanup remove = [&] {
    RemoveTemporary(files, directory, records_->root().leftovers());
  };
  return objects_.Run({bundle.object}, cancel, [&] {
    if (LinkAnyTwin(state->id(), bundle, directory)) {
      *done += bundle.bytes();
    } else {
      if (purpose == Purpose::kLink) return absl::NotFoundError("no fork has it on this disk");
      REPOTXN_RETURN_IF_ERROR(WriteAnyCopy(state->id(), copies, directory, done, cancel));
      downloaded_bytes_ += bundle.bytes();
    }
    return Install(state, bundle, purpose, directory);
  });
}

absl::Status Downloader::Install(RepositoryState* state, const Bundle& bundle, Purpose purpose,
                                 const storage::StorePath& directory) {
  EvictableFileSystem& files = records_->files();
  const std::string stem = bundle.stem();
  // Whoever unlinks a removed pack holds the latch, and takes the marker with it.
  const storage::MutexLock latch(state->latch());
  REPOTXN_RETURN_IF_ERROR(state->CheckNotPurged());
  REPOTXN_ASSIGN_OR_RETURN(const auto inventory, state->Inventory());
  const auto committed =
      inventory ? FilesInInventory(*inventory, stem) : std::vector<BundledFile>();
  if (!committed.empty() && committed != bundle.files)
    return absl::DataLossError(
        absl::StrCat("the bucket's copy of ", stem, " differs from the inventory"));
  if (purpose == Purpose::kRepair) {
    if (committed.empty()) return absl::AbortedError("the pack was removed during its repair");
    REPOTXN_RETURN_IF_ERROR(
        storage::MakeDirectories(files, state->directory() / objects::kPackDirectory));
    REPOTXN_RETURN_IF_ERROR(files.Mark(state->id(), bundle, nullptr));
  }
  absl::Status installed =
      files.Install(state->id(), bundle, directory, /*replaces=*/purpose == Purpose::kRepair);
  if (purpose != Purpose::kRepair) return installed;
  // Even a repair that failed may have replaced some of the files.
  records_->state().packs().Reload(state->id());
  REPOTXN_RETURN_IF_ERROR(installed);
  return files.SyncDirectory(state->directory() / objects::kPackDirectory);
}

absl::Status Downloader::DoWithout(RepositoryState* state, const std::string& stem,
                                   const absl::Status& loss) {
  if (!absl::IsDataLoss(loss)) return loss;
  const storage::MutexLock latch(state->latch());
  REPOTXN_ASSIGN_OR_RETURN(const auto inventory, state->Inventory());
  // That leaves a derived file, a removed pack, and a pack whose loss was accepted.
  if (IsPackStem(stem) && (!inventory || !FilesInInventory(*inventory, stem).empty())) return loss;
  // An older reader gets an error for a removed pack, and must not find it absent.
  if (records_->state().packs().IsRemoved(state->id(), stem.substr(stem.rfind('/') + 1)))
    return absl::OkStatus();
  storage::LogWarning(absl::StrCat("repository ", state->id().ToHex(),
                                   " goes on without a file: ", loss.message()));
  const absl::Status unmarked = records_->files().Unmark(state->id(), stem);
  records_->state().packs().Relist(state->id());
  return unmarked;
}

absl::Status Downloader::Download(const RepositoryId& id, DownloadProgress* progress,
                                  const storage::CancellationToken& cancel) {
  REPOTXN_ASSIGN_OR_RETURN(const auto state, records_->Open(id));
  if (state == nullptr) return absl::OkStatus();
  REPOTXN_ASSIGN_OR_RETURN(const LocalBundles local, records_->files().ListBundles(id));
  std::vector<std::vector<Bundle>> wanted;
  std::atomic<int64_t> linked{0};
  for (const auto& [stem, each] : local) {
    if (!each.is_evicted) continue;
    auto copies = records_->CopiesOf(id, stem);
    if (absl::IsNotFound(copies.status())) continue;
    REPOTXN_RETURN_IF_ERROR(DoWithout(state.get(), stem, copies.status()));
    if (!copies.ok()) continue;
    // This comes before room is made, which could evict the very twin.
    if (Bring(state.get(), *copies, Purpose::kLink, &linked, cancel).ok()) continue;
    progress->total += copies->front().bytes();
    wanted.push_back(*std::move(copies));
  }
  if (linked > 0) REPOTXN_RETURN_IF_ERROR(meter_->Measure(id));
  if (wanted.empty()) return absl::OkStatus();
  // The largest decides how long it takes.
  std::ranges::stable_sort(wanted, std::greater(),
                           [](const auto& copies) { return copies.front().bytes(); });
  REPOTXN_RETURN_IF_ERROR(evictor_->Reserve(progress->total, cancel));
  const size_t threads =
      records_->root().options().background_thread ? kBundlesDownloadedAtOnce : 1;
  absl::Status status = ForEachInParallel(wanted.size(), threads, [&](size_t i) {
    const absl::Status brought =
        Bring(state.get(), wanted[i], Purpose::kUse, &progress->done, cancel);
    return DoWithout(state.get(), wanted[i].front().stem(), brought);
  });
  status.Update(meter_->Measure(id));
  table_->Unreserve(progress->total);
  // Whoever asked for a repository that was purged learns that from its state.
  return state->CheckNotPurged().ok() ? status : absl::OkStatus();
}

std::vector<std::string> Downloader::Restore(const RepositoryId& id,
                                             const std::vector<FileDamage>& damage,
                                             const storage::CancellationToken& cancel) {
  std::vector<std::string> restored;
  const auto state = records_->Open(id).value_or(nullptr);
  if (state == nullptr) return restored;
  table_->Hold({id}, std::nullopt);
  for (auto& [stem, bundle] : records_->ReadUploaded(id).value_or(Bundles())) {
    std::vector<std::string> damaged = FilesOfStem(stem);
    std::erase_if(damaged, [&](const auto& name) {
      return std::ranges::count(damage, name, &FileDamage::file) == 0;
    });
    if (damaged.empty() || !IsPackStem(stem)) continue;
    bundle.modified = records_->root().clock()->Now();
    std::atomic<int64_t> done{0};
    absl::Status status = evictor_->Reserve(bundle.bytes(), cancel);
    if (status.ok()) {
      status = Bring(state.get(), {bundle}, Purpose::kRepair, &done, cancel);
      status.Update(meter_->Measure(id));
      table_->Unreserve(bundle.bytes());
      // A repair that failed half way can leave a marker without its files.
      table_->SetWhole(id, false);
    }
    if (status.ok()) restored.insert(restored.end(), damaged.begin(), damaged.end());
    if (!status.ok())
      storage::LogWarning(absl::StrCat("cannot repair repository ", id.ToHex(),
                                       " from the bucket: ", status.message()));
  }
  table_->Release({id});
  return restored;
}

absl::StatusOr<std::unique_ptr<storage::ReadableFile>> Downloader::Stream(
    const storage::StorePath& path, const storage::CancellationToken& cancel) {
  auto file = records_->files().OpenForRead(path);
  if (!IsEvicted(file.status())) return file;
  const RepositoryFile place = SplitRepositoryFile(path);
  const auto copies = records_->CopiesOf(place.id, StemOfFile(place.name));
  if (absl::IsNotFound(copies.status())) return records_->files().OpenForRead(path);
  REPOTXN_RETURN_IF_ERROR(copies.status());
  const auto unavailable = [&path](const absl::Status& cause) {
    return MarkEvicted(absl::UnavailableError(
        absl::StrCat("cannot read ", path.text(), " from the bucket: ", cause.message())));
  };
  for (const Bundle& copy : *copies) {
    const auto stored = storage::StatObject(*bucket_, copy.object, cancel);
    if (!stored.ok() && !absl::IsNotFound(stored.status())) return unavailable(stored.status());
    if (!stored.ok() || stored->size < copy.bytes()) continue;
    int64_t offset = 0;
    auto each = copy.files.begin();
    for (; each->name != place.name; ++each) offset += each->content.size;
    const std::shared_ptr<storage::Bucket> unowned(std::shared_ptr<void>(), bucket_);
    return std::make_unique<StreamedFile>(
        storage::OpenBucketFile(unowned, copy.object, offset + each->content.size, cancel), offset,
        each->content.size);
  }
  if (const absl::Status ours = bucket_->CheckIsOurs(cancel); !ours.ok()) return unavailable(ours);
  peers_->Suspect(place.id);
  // As for a file that a disk has lost, the inventory shows the damage, and a backup goes on.
  return absl::NotFoundError(absl::StrCat(path.text(), " is missing from the bucket"));
}

}  // namespace repotxn::txn::cache
