#include "services/expunge/file_search.h"

#include <algorithm>
#include <map>
#include <set>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "objects/format/git_path.h"
#include "objects/format/index_search.h"
#include "objects/format/pack_index.h"
#include "objects/read/file_check.h"
#include "objects/read/object_reader.h"
#include "objects/read/object_set.h"
#include "services/backup_directory/data_files.h"
#include "services/backup_directory/directory_index.h"
#include "services/backup_directory/frame_io.h"
#include "storage/fs/tree_walk.h"
#include "storage/status_macros.h"
#include "txn/packs/pack_gate.h"

namespace repotxn::txn::expunge {
namespace {

constexpr size_t kSearchedPieceBytes = 256 << 10;
// A pack lacks its index for a moment while a commit puts it in place, or a merge deletes it.
constexpr int kPackListingsMax = 20;
constexpr absl::Duration kPackListingPause = absl::Milliseconds(5);

// A large pack is a file of its own, and reading it would find no index.
bool BeginsPack(absl::string_view bytes) { return absl::StartsWith(bytes, "PACK"); }

bool IsLooseObjectOf(const std::vector<ObjectId>& objects, const storage::StorePath& path) {
  const auto oid = ObjectId::FromHex(absl::StrCat(path.Parent().Name(), path.Name()));
  return oid.ok() && std::ranges::binary_search(objects, *oid);
}

absl::StatusOr<bool> FramesHold(backup::Directory* directory, const std::vector<ObjectId>& objects,
                                const FileSearch::Pace& pace, const storage::StorePath& path,
                                backup::FileId id) {
  REPOTXN_ASSIGN_OR_RETURN(const auto file, backup::FrameReader::Open(directory, path, id));
  objects::IndexSearch search(objects);
  std::string buffer;
  for (backup::Extent rest{id, 0, file->size()}; rest.bytes > 0 && !search.found();) {
    REPOTXN_RETURN_IF_ERROR(pace());
    const bool is_first = rest.offset == 0;
    REPOTXN_ASSIGN_OR_RETURN(const absl::string_view content, file->ReadFrame(&rest, &buffer));
    if (is_first && BeginsPack(content) && file->size() > backup::kBundleFileBytesMax) break;
    search.Feed(content);
  }
  return search.found();
}

absl::StatusOr<bool> HasLooseObject(backup::Directory* directory,
                                    const std::vector<ObjectId>& objects,
                                    const FileSearch::Pace& pace,
                                    const backup::Descriptor& backup) {
  for (const bool is_bulk : {false, true}) {
    const auto in = backup::DataReader::OpenStream(directory, is_bulk ? backup.bulk : backup.files);
    while (true) {
      REPOTXN_RETURN_IF_ERROR(pace());
      REPOTXN_ASSIGN_OR_RETURN(const bool at_end, in->AtEnd());
      if (at_end) break;
      REPOTXN_ASSIGN_OR_RETURN(const std::string record, in->ReadRecord());
      REPOTXN_ASSIGN_OR_RETURN(const backup::Item item, backup::DecodeItem(record));
      if (IsLooseObjectOf(objects, item.file.path)) return true;
      REPOTXN_RETURN_IF_ERROR(in->Skip(is_bulk ? 0 : item.file.size));
    }
  }
  return false;
}

}  // namespace

FileSearch::FileSearch(storage::FileSystem* fs, const std::vector<ObjectId>* objects, Pace pace)
    : fs_(fs), objects_(*objects), pace_(std::move(pace)) {}

absl::StatusOr<bool> FileSearch::FileHolds(const storage::StorePath& path) {
  if (IsLooseObjectOf(objects_, path)) return true;
  const auto file = fs_->OpenForRead(path);
  if (absl::IsNotFound(file.status()) || IsEvicted(file.status())) return false;
  REPOTXN_RETURN_IF_ERROR(file.status());
  objects::IndexSearch search(objects_);
  std::string buffer(kSearchedPieceBytes, '\0');
  for (int64_t offset = 0; !search.found();) {
    REPOTXN_RETURN_IF_ERROR(pace_());
    REPOTXN_ASSIGN_OR_RETURN(const size_t size, (*file)->ReadAt(offset, absl::MakeSpan(buffer)));
    if (size == 0 || (offset == 0 && BeginsPack(buffer))) break;
    search.Feed(absl::string_view(buffer.data(), size));
    offset += static_cast<int64_t>(size);
  }
  return search.found();
}

absl::StatusOr<bool> FileSearch::HasUnnamedObjects(const storage::StorePath& path) {
  const objects::GitPath name = objects::ClassifyInPacks(path.Name());
  if (name.kind == objects::PathKind::kPack) {
    // A repair keeps damaged files, and a damaged index may have lost the very id.
    const absl::Status index =
        objects::VerifyPackFile(*fs_, path.Parent(), name.pack, objects::PathKind::kPackIndex);
    return !index.ok();
  }
  // Git gives these names to packs and loose objects while it writes them.
  if (absl::StartsWith(path.Name(), "tmp_")) return true;
  REPOTXN_ASSIGN_OR_RETURN(const auto file, fs_->OpenForRead(path));
  std::string start(4, '\0');
  REPOTXN_RETURN_IF_ERROR(file->ReadAt(0, absl::MakeSpan(start)).status());
  return BeginsPack(start);
}

absl::StatusOr<std::vector<storage::StorePath>> FileSearch::InTree(
    const storage::StorePath& directory, bool with_unnamed) {
  std::vector<storage::StorePath> found;
  storage::TreeWalk walk(*fs_, directory, {.vanished = storage::Vanished::kMissingOrReplaced});
  while (walk.Next()) {
    if (walk.kind() != storage::FileKind::kRegular) continue;
    REPOTXN_ASSIGN_OR_RETURN(bool holds, FileHolds(walk.path()));
    if (!holds && with_unnamed) {
      REPOTXN_ASSIGN_OR_RETURN(holds, HasUnnamedObjects(walk.path()));
    }
    if (holds) found.push_back(walk.path());
  }
  REPOTXN_RETURN_IF_ERROR(walk.status());
  return found;
}

absl::StatusOr<bool> FileSearch::IndexLists(const storage::StorePath& path) {
  REPOTXN_RETURN_IF_ERROR(pace_());
  const auto index = objects::PackIndex::Open(*fs_, path, objects_.front().format());
  // The owner searches the bucket once for all nodes.
  if (IsEvicted(index.status())) return false;
  REPOTXN_RETURN_IF_ERROR(index.status());
  return (*index)->HasAnyOf(objects_);
}

absl::StatusOr<std::vector<storage::StorePath>> FileSearch::InPacks(
    const storage::StorePath& packs) {
  using objects::PathKind;
  std::vector<storage::StorePath> found;
  std::set<std::string> searched;
  for (int listing = 1;; ++listing) {
    std::set<storage::StorePath> without_index;
    REPOTXN_ASSIGN_OR_RETURN(const auto entries, storage::ListOrEmpty(*fs_, packs));
    for (const storage::DirectoryEntry& entry : entries) {
      const objects::GitPath name = objects::ClassifyInPacks(entry.name);
      if (name.kind != PathKind::kPack && name.kind != PathKind::kPackIndex) continue;
      if (searched.contains(std::string(name.pack))) continue;
      const storage::StorePath index =
          packs / objects::PackFileName(name.pack, PathKind::kPackIndex);
      const absl::StatusOr<bool> lists = IndexLists(index);
      if (absl::IsNotFound(lists.status())) {
        without_index.insert(packs / objects::PackFileName(name.pack, PathKind::kPack));
        continue;
      }
      REPOTXN_RETURN_IF_ERROR(lists.status());
      searched.emplace(name.pack);
      if (*lists) found.push_back(index);
    }
    if (without_index.empty() || listing == kPackListingsMax) {
      found.insert(found.end(), without_index.begin(), without_index.end());
      return found;
    }
    // The next listing also has the pack that has replaced a deleted one.
    absl::SleepFor(kPackListingPause);
  }
}

absl::StatusOr<std::vector<storage::StorePath>> FileSearch::InObjects(
    const storage::StorePath& directory) {
  REPOTXN_ASSIGN_OR_RETURN(std::vector<storage::StorePath> found, InPacks(directory / "pack"));
  REPOTXN_RETURN_IF_ERROR(objects::VisitLooseObjects(
      *fs_, directory, objects_.front().format(), [&](const ObjectId& oid) {
        if (std::ranges::binary_search(objects_, oid))
          found.push_back(directory / objects::LooseObjectName(oid));
        return absl::OkStatus();
      }));
  return found;
}

absl::StatusOr<std::vector<std::string>> SearchBackups(backup::Directory* directory,
                                                       const std::vector<ObjectId>& objects,
                                                       const FileSearch::Pace& pace) {
  using backup::DirectoryIndex;
  using backup::DirectorySession;
  REPOTXN_ASSIGN_OR_RETURN(const auto session, directory->Begin(DirectorySession::Purpose::kRead));
  REPOTXN_ASSIGN_OR_RETURN(const auto index,
                           DirectoryIndex::Load(directory, DirectoryIndex::Scope::kAll));
  // What is damaged may still hold the objects.
  const auto may_hold = [](const absl::StatusOr<bool>& holds) {
    return absl::IsDataLoss(holds.status()) ? absl::StatusOr<bool>(true) : holds;
  };
  std::vector<std::string> found;
  // A backup counts even if it needs only other parts of a data file, since it keeps that file.
  std::map<backup::FileId, bool> data;
  for (const backup::Descriptor& each : index.backups()) {
    REPOTXN_ASSIGN_OR_RETURN(bool holds, may_hold(HasLooseObject(directory, objects, pace, each)));
    for (auto use = each.data.begin(); use != each.data.end() && !holds; ++use) {
      const backup::FileId id = use->first;
      if (!data.contains(id)) {
        REPOTXN_ASSIGN_OR_RETURN(
            data[id], may_hold(FramesHold(directory, objects, pace, backup::DataPath(id), id)));
      }
      holds = data[id];
    }
    if (holds) found.push_back(each.info.id);
  }
  for (const auto& [id, problem] : index.unreadable()) found.push_back(id);
  for (const auto& [incarnation, segments] : index.archive()) {
    for (const backup::SegmentFile& file : segments) {
      REPOTXN_ASSIGN_OR_RETURN(const bool holds, may_hold(FramesHold(directory, objects, pace,
                                                                     file.path, file.name.id)));
      if (holds)
        found.push_back(
            absl::StrCat("archive ", file.name.first.value(), "-", file.name.last.value()));
    }
  }
  REPOTXN_RETURN_IF_ERROR(session->Confirm());
  return found;
}

}  // namespace repotxn::txn::expunge
