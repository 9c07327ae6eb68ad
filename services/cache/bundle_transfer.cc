#include "services/cache/bundle_transfer.h"

#include <algorithm>
#include <memory>
#include <thread>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "objects/read/file_check.h"
#include "storage/base/check.h"
#include "storage/base/status_payload.h"
#include "storage/base/thread.h"
#include "storage/bucket/bucket_file.h"
#include "storage/bucket/long_command.h"
#include "storage/fs/file_digest.h"
#include "storage/status_macros.h"
#include "txn/format/layout.h"

namespace repotxn::txn::cache {
namespace {

constexpr absl::string_view kRefusedObjectPayload = "repotxn/refused-object";

absl::Status AbsenceAsLoss(const absl::Status& read) {
  if (absl::IsNotFound(read)) return absl::DataLossError("is missing");
  return absl::IsOutOfRange(read) ? absl::DataLossError("is too short") : read;
}

Source FromFiles(storage::FileSystem* fs,
                 const std::function<storage::StorePath(const BundledFile&)>& path_of) {
  return [fs, path_of](const Bundle& bundle, Sink sink) -> absl::Status {
    for (const BundledFile& each : bundle.files) {
      REPOTXN_ASSIGN_OR_RETURN(const auto file, fs->OpenForRead(path_of(each)));
      REPOTXN_ASSIGN_OR_RETURN(const int64_t size, file->Size());
      if (size != each.content.size) return absl::DataLossError("has the wrong size");
      std::string buffer(static_cast<size_t>(std::min<int64_t>(size, 256 << 10)), '\0');
      for (int64_t offset = 0; offset < size; offset += std::ssize(buffer)) {
        REPOTXN_ASSIGN_OR_RETURN(const size_t got, file->ReadAt(offset, absl::MakeSpan(buffer)));
        REPOTXN_RETURN_IF_ERROR(sink(absl::string_view(buffer.data(), got)));
      }
    }
    return absl::OkStatus();
  };
}

storage::StorePath StagedPathOf(const storage::StorePath& directory, const BundledFile& file) {
  return directory / file.name.substr(file.name.rfind('/') + 1);
}

}  // namespace

absl::Status RefusedObjectError(absl::string_view message) {
  return storage::WithFields(absl::UnavailableError(message), kRefusedObjectPayload,
                             {{"refused", "object"}});
}

bool IsRefusedObject(const absl::Status& status) {
  return status.GetPayload(kRefusedObjectPayload).has_value();
}

bool IsFaultOfObject(const absl::Status& status) {
  return absl::IsDataLoss(status) || IsRefusedObject(status);
}

std::optional<BundleName> ParseBundleName(absl::string_view object) {
  const std::vector<std::string> parts = absl::StrSplit(object, '/');
  if (parts.size() != 4) return std::nullopt;
  const auto id = RepositoryId::FromHex(parts[2]);
  if (!id.ok()) return std::nullopt;
  return BundleName{parts[1], *id, parts[3].substr(0, parts[3].find('-'))};
}

bool HasOtherOrigin(absl::string_view object, const RepositoryId& id) {
  const auto name = ParseBundleName(object);
  return name && name->id != id;
}

Source FromBucket(storage::Bucket* bucket, const storage::CancellationToken& cancel) {
  return [bucket, cancel](const Bundle& bundle, Sink sink) {
    absl::Status taken;
    const auto take = [&](absl::string_view bytes) { return taken = sink(bytes); };
    const absl::Status status = bucket->Get(bundle.object, 0, bundle.bytes(), take, cancel);
    REPOTXN_RETURN_IF_ERROR(taken);
    return AbsenceAsLoss(status);
  };
}

Source FromDisk(storage::FileSystem* fs, const RepositoryId& id) {
  return FromFiles(
      fs, [id](const BundledFile& file) { return layout::RepositoryDirectory(id) / file.name; });
}

absl::Status ReadChecked(
    const Bundle& bundle, const Source& source,
    absl::FunctionRef<absl::Status(size_t file, absl::string_view bytes)> take) {
  const auto differs = [] { return absl::DataLossError("differs from what was committed"); };
  size_t file = 0;
  int64_t done = 0;
  storage::Sha256Stream digest;
  const absl::Status read = source(bundle, [&](absl::string_view bytes) -> absl::Status {
    for (; file < bundle.files.size(); ++file) {
      const InventoryItem& content = bundle.files[file].content;
      const absl::string_view piece = bytes.substr(0, static_cast<size_t>(content.size - done));
      bytes.remove_prefix(piece.size());
      digest.Update(piece);
      REPOTXN_RETURN_IF_ERROR(take(file, piece));
      done += std::ssize(piece);
      if (done < content.size) break;
      done = 0;
      if (std::exchange(digest, {}).Finish() != content.sha256() &&
          !REPOTXN_PLANT("cache.unchecked_bytes"))
        return differs();
    }
    return bytes.empty() ? absl::OkStatus() : differs();
  });
  REPOTXN_RETURN_IF_ERROR(read);
  return file == bundle.files.size() ? absl::OkStatus() : differs();
}

absl::Status VerifyObject(storage::Bucket& bucket, const Bundle& bundle,
                          const storage::CancellationToken& cancel,
                          const std::function<absl::Status(int64_t)>& pacer) {
  const auto read = [&] {
    return ReadChecked(bundle, FromBucket(&bucket, cancel), [&](size_t, absl::string_view bytes) {
      return pacer ? pacer(std::ssize(bytes)) : absl::OkStatus();
    });
  };
  absl::Status status = read();
  return absl::IsDataLoss(status) ? read() : status;
}

absl::Status ProbeObject(storage::Bucket& bucket, const Bundle& bundle,
                         const storage::CancellationToken& cancel) {
  const auto drop = [](absl::string_view) { return absl::OkStatus(); };
  return AbsenceAsLoss(bucket.Get(bundle.object, bundle.bytes() - 1, 1, drop, cancel));
}

std::string NewToken(storage::Random& random) { return storage::NewId<StoreId>(random).ToHex(); }

absl::StatusOr<Attachment> NewAttachment(storage::Bucket& bucket, storage::Random& random,
                                         absl::Time now, const storage::CancellationToken& cancel) {
  Attachment attachment;
  attachment.url = bucket.url();
  attachment.generation = NewToken(random);
  attachment.sessions = {NewToken(random)};
  attachment.renewed_at = attachment.swept_at = now;
  REPOTXN_RETURN_IF_ERROR(
      storage::PutBytes(bucket, attachment.claims() + attachment.sessions.back(), "", cancel));
  return attachment;
}

absl::StatusOr<Bundle> DescribeFiles(storage::FileSystem& fs, const RepositoryId& id,
                                     const std::string& stem) {
  Bundle bundle;
  for (std::string& name : FilesOfStem(stem)) {
    const storage::StorePath path = layout::RepositoryDirectory(id) / name;
    REPOTXN_RETURN_IF_ERROR(objects::VerifyObjectFile(fs, path, name));
    REPOTXN_ASSIGN_OR_RETURN(const auto file, fs.OpenForRead(path));
    REPOTXN_ASSIGN_OR_RETURN(
        const storage::FileDigest digest,
        storage::ReadThrough(*file, [](absl::string_view) { return absl::OkStatus(); }));
    bundle.files.push_back({std::move(name), InventoryItem::OfDigest(digest.size, digest.sha256)});
  }
  REPOTXN_DCHECK(!bundle.files.empty());
  return bundle;
}

absl::StatusOr<Bundle> PutBundle(storage::Bucket& bucket, const Attachment& attachment,
                                 storage::Random& random, const RepositoryId& id, Bundle bundle,
                                 const Source& source, const storage::CancellationToken& cancel) {
  const std::string stem = bundle.stem();
  std::string object =
      absl::StrCat(attachment.prefix(), id.ToHex(), "/", attachment.sessions.back(), "-",
                   NewToken(random).substr(0, 16), "-", stem.substr(stem.rfind('/') + 1));
  REPOTXN_ASSIGN_OR_RETURN(const auto upload, bucket.Put(object, cancel));
  REPOTXN_RETURN_IF_ERROR(ReadChecked(
      bundle, source, [&](size_t, absl::string_view bytes) { return upload->Append(bytes); }));
  REPOTXN_RETURN_IF_ERROR(upload->Finish());
  bundle.object = std::move(object);
  return bundle;
}

absl::StatusOr<Bundle> ReadBack(storage::Bucket& bucket, Bundle* put,
                                const storage::CancellationToken& cancel) {
  Bundle bundle = *put;
  // The time comes first, so that it cannot be that of a change after the reading.
  const auto stored = storage::StatObject(bucket, bundle.object, cancel);
  absl::Status verified = stored.status();
  if (stored.ok() && !REPOTXN_PLANT("cache.unverified_upload"))
    verified = VerifyObject(bucket, bundle, cancel);
  if (IsRefusedObject(verified))
    return RefusedObjectError(absl::StrCat("the new object ", verified.message()));
  if (absl::IsDataLoss(verified) || absl::IsNotFound(verified)) {
    // Nothing names the object, and a bucket that damages every upload would collect them.
    REPOTXN_RETURN_IF_ERROR(bucket.Delete(bundle.object, cancel));
    put->object.clear();
    return absl::UnavailableError(
        absl::StrCat(bucket.url(), " did not return ", bundle.object, " as it was uploaded"));
  }
  REPOTXN_RETURN_IF_ERROR(verified);
  bundle.stored_at = stored->modified;
  return bundle;
}

absl::StatusOr<Bundle> UploadBundle(storage::Bucket& bucket, const Attachment& attachment,
                                    storage::Random& random, const RepositoryId& id, Bundle bundle,
                                    const Source& source,
                                    const storage::CancellationToken& cancel) {
  REPOTXN_ASSIGN_OR_RETURN(
      Bundle put, PutBundle(bucket, attachment, random, id, std::move(bundle), source, cancel));
  absl::StatusOr<Bundle> record = ReadBack(bucket, &put, cancel);
  if (!record.ok() && !put.object.empty())
    REPOTXN_RETURN_IF_ERROR(bucket.Delete(put.object, cancel));
  return record;
}

absl::Status WriteBundle(storage::FileSystem& fs, const storage::StorePath& directory,
                         const Bundle& bundle, const Source& source, std::atomic<int64_t>* done) {
  REPOTXN_RETURN_IF_ERROR(storage::RemoveTree(fs, directory));
  REPOTXN_RETURN_IF_ERROR(fs.MakeDirectory(directory));
  std::vector<storage::StorePath> paths;
  std::vector<std::unique_ptr<storage::WritableFile>> files;
  for (const BundledFile& file : bundle.files) {
    paths.push_back(StagedPathOf(directory, file));
    REPOTXN_ASSIGN_OR_RETURN(files.emplace_back(),
                             fs.OpenForWrite(paths.back(), storage::OpenMode::kCreateNew, 0444));
  }
  REPOTXN_RETURN_IF_ERROR(ReadChecked(bundle, source, [&](size_t file, absl::string_view bytes) {
    *done += std::ssize(bytes);
    return files[file]->Append(bytes);
  }));
  for (size_t i = 0; i < files.size(); ++i) {
    REPOTXN_RETURN_IF_ERROR(files[i]->Close());
    REPOTXN_RETURN_IF_ERROR(fs.SetModified(paths[i], bundle.modified));
  }
  // After a crash, a file that has its name is believed.
  return REPOTXN_PLANT("cache.unsynced_download") ? absl::OkStatus() : fs.SyncFiles(paths);
}

absl::StatusOr<std::vector<storage::StorePath>> LinkBundle(storage::FileSystem& fs,
                                                           const storage::StorePath& directory,
                                                           const Bundle& bundle,
                                                           const RepositoryId& twin,
                                                           absl::Time now) {
  REPOTXN_RETURN_IF_ERROR(storage::RemoveTree(fs, directory));
  REPOTXN_RETURN_IF_ERROR(fs.MakeDirectory(directory));
  std::vector<storage::StorePath> paths;
  for (const BundledFile& file : bundle.files) {
    paths.push_back(StagedPathOf(directory, file));
    REPOTXN_RETURN_IF_ERROR(fs.Link(layout::RepositoryDirectory(twin) / file.name, paths.back()));
  }
  // The links are read, because the twin is not held and its names may lead elsewhere by now.
  REPOTXN_RETURN_IF_ERROR(ReadChecked(bundle,
                                      FromFiles(&fs, std::bind_front(StagedPathOf, directory)),
                                      [](size_t, absl::string_view) { return absl::OkStatus(); }));
  for (const storage::StorePath& path : paths) {
    // Links have one time, which must not make the pack look older to any of its repositories.
    REPOTXN_ASSIGN_OR_RETURN(const storage::FileInfo info, fs.Stat(path));
    if (info.modified < bundle.modified)
      REPOTXN_RETURN_IF_ERROR(fs.SetModified(path, std::max(now, bundle.modified)));
  }
  return paths;
}

absl::Status ForEachInParallel(size_t count, size_t threads,
                               absl::FunctionRef<absl::Status(size_t)> work) {
  std::vector<absl::Status> results(count);
  std::atomic<size_t> next{0};
  const auto run = [&] {
    for (size_t i = next++; i < count; i = next++) {
      results[i] = work(i);
      if (!results[i].ok()) next = count;
    }
  };
  const auto help = [&run, is_patient = storage::LongCommand::IsPatient()] {
    std::optional<storage::LongCommand> patient;
    if (is_patient) patient.emplace(true);
    run();
  };
  {
    std::vector<std::jthread> helpers;
    while (helpers.size() + 1 < std::min(count, threads)) {
      if (!storage::AddThread(&helpers, help).ok()) break;
    }
    run();
  }
  for (const absl::Status& result : results) REPOTXN_RETURN_IF_ERROR(result);
  return absl::OkStatus();
}

}  // namespace repotxn::txn::cache
