#include "services/backup/directory_index.h"

#include <algorithm>
#include <set>
#include <tuple>
#include <utility>

#include "absl/strings/str_cat.h"
#include "services/backup/directory_session.h"
#include "services/backup/frame_io.h"
#include "storage/fs/tree_walk.h"
#include "storage/status_macros.h"

namespace repotxn::txn::backup {
namespace {

constexpr int64_t kDescriptorBytesMax = 128 << 20;
constexpr auto kSegmentFrameBytes = static_cast<int64_t>(kFrameHeaderBytes + kSegmentBytes);

Extent MarksExtent(const SegmentFile& file) {
  const Segment& segment = file.segment;
  const uint64_t entries = segment.last.lsn.value() - segment.before.lsn.value();
  const uint64_t bytes = kFrameHeaderBytes + entries * kSegmentMarkBytes;
  return {file.name.id, segment.entry_bytes,
          segment.gap == GapReason::kNone ? static_cast<int64_t>(bytes) : 0};
}

absl::Status ReadSegmentEnd(storage::FileSystem* fs, const StoreId& incarnation,
                            SegmentFile* file) {
  REPOTXN_ASSIGN_OR_RETURN(const auto reader, FrameReader::Open(fs, file->path, file->name.id));
  const int64_t offset = std::max<int64_t>(0, reader->size() - kSegmentFrameBytes);
  Extent extent{file->name.id, offset, kSegmentFrameBytes};
  std::string buffer;
  REPOTXN_ASSIGN_OR_RETURN(const absl::string_view bytes, reader->ReadFrame(&extent, &buffer));
  const absl::StatusOr<Segment> segment = DecodeSegment(bytes);
  REPOTXN_RETURN_IF_ERROR(AboutFile(file->path, segment.status()));
  file->segment = *segment;
  if (segment->incarnation != incarnation || segment->before.lsn.Next() != file->name.first ||
      segment->last.lsn != file->name.last ||
      segment->entry_bytes + MarksExtent(*file).bytes != offset) {
    return AboutFile(file->path, absl::DataLossError("content does not match the name"));
  }
  return absl::OkStatus();
}

absl::StatusOr<Descriptor> ReadDescriptor(storage::FileSystem* fs, const std::string& id) {
  REPOTXN_ASSIGN_OR_RETURN(const std::string frame,
                           storage::ReadFile(*fs, DescriptorPath(id), kDescriptorBytesMax));
  REPOTXN_ASSIGN_OR_RETURN(const absl::string_view bytes, DecodeFrame(0, 0, frame));
  REPOTXN_ASSIGN_OR_RETURN(Descriptor descriptor, DecodeDescriptor(bytes));
  if (descriptor.info.id != id) return absl::DataLossError("content does not match the name");
  return descriptor;
}

}  // namespace

absl::StatusOr<SegmentFile> LoadSegmentFile(storage::FileSystem* fs, const StoreId& incarnation,
                                            const SegmentName& name) {
  SegmentFile file{SegmentPath(incarnation, name), name, {}, ""};
  const absl::Status read = ReadSegmentEnd(fs, incarnation, &file);
  if (absl::IsUnimplemented(read)) return read;
  file.problem = std::string(read.message());
  return file;
}

absl::StatusOr<std::vector<SegmentMark>> ReadSegmentMarks(storage::FileSystem* fs,
                                                          const SegmentFile& file) {
  REPOTXN_ASSIGN_OR_RETURN(auto reader, FrameReader::Open(fs, file.path, file.name.id));
  const Extent extent = MarksExtent(file);
  PieceReader in(std::move(reader), extent);
  REPOTXN_ASSIGN_OR_RETURN(const std::string bytes,
                           in.Read(extent.bytes - static_cast<int64_t>(kFrameHeaderBytes)));
  return DecodeSegmentMarks(bytes);
}

absl::StatusOr<DirectoryIndex> DirectoryIndex::Load(storage::FileSystem* fs, Scope scope) {
  DirectoryIndex index(fs);
  std::set<std::string> ids;
  for (const auto& [directory, suffix] :
       {std::pair(CompletedDirectory(), ".backup"), std::pair(BackupsDirectory(), "")}) {
    REPOTXN_ASSIGN_OR_RETURN(const auto entries, storage::ListOrEmpty(*fs, directory));
    for (const storage::DirectoryEntry& entry : entries) {
      if (const auto id = ParseDescriptorName(entry.name + suffix)) ids.insert(*id);
    }
  }
  for (const std::string& id : ids) REPOTXN_RETURN_IF_ERROR(index.LoadBackup(id));
  std::sort(index.backups_.begin(), index.backups_.end(), [](const auto& a, const auto& b) {
    return std::tie(a.sequence, a.info.id) < std::tie(b.sequence, b.info.id);
  });
  REPOTXN_ASSIGN_OR_RETURN(const auto marks, storage::ListOrEmpty(*fs, DamagedDirectory()));
  for (const storage::DirectoryEntry& entry : marks) {
    if (const auto id = ParseFileId(entry.name)) index.marks_.emplace(*id, "");
  }
  REPOTXN_ASSIGN_OR_RETURN(index.claims_, HistoryClaims::Load(fs));
  if (scope == Scope::kBackups) return index;
  REPOTXN_ASSIGN_OR_RETURN(const auto histories, storage::ListOrEmpty(*fs, ArchiveDirectory()));
  for (const storage::DirectoryEntry& entry : histories) {
    const auto incarnation = StoreId::FromHex(entry.name);
    if (incarnation.ok()) REPOTXN_RETURN_IF_ERROR(index.LoadHistory(*incarnation));
  }
  return index;
}

absl::Status DirectoryIndex::LoadBackup(const std::string& id) {
  absl::StatusOr<Descriptor> descriptor = ReadDescriptor(fs_, id);
  absl::Status status = AboutFile(DescriptorPath(id), descriptor.status());
  if (absl::IsUnimplemented(status)) return status;
  if (!status.ok()) {
    unreadable_[id] = std::string(status.message());
    return absl::OkStatus();
  }
  for (const auto& [file, use] : descriptor->data) {
    if (data_sizes_.contains(file)) continue;
    const auto info = fs_->Stat(DataPath(file));
    data_sizes_.emplace(file, info.ok() ? absl::StatusOr<int64_t>(info->size) : info.status());
  }
  backups_.push_back(*std::move(descriptor));
  return absl::OkStatus();
}

absl::Status DirectoryIndex::LoadHistory(const StoreId& incarnation) {
  const storage::StorePath directory = ArchiveDirectory() / incarnation.ToHex();
  REPOTXN_ASSIGN_OR_RETURN(const auto buckets, storage::ListOrEmpty(*fs_, directory));
  std::vector<SegmentFile> files;
  for (const storage::DirectoryEntry& bucket : buckets) {
    if (bucket.kind != storage::FileKind::kDirectory) continue;
    REPOTXN_ASSIGN_OR_RETURN(const auto entries,
                             storage::ListOrEmpty(*fs_, directory / bucket.name));
    for (const storage::DirectoryEntry& entry : entries) {
      const auto name = ParseSegmentName(entry.name);
      if (!name) continue;
      REPOTXN_ASSIGN_OR_RETURN(files.emplace_back(), LoadSegmentFile(fs_, incarnation, *name));
    }
  }
  std::sort(files.begin(), files.end(),
            [](const auto& a, const auto& b) { return a.name.first < b.name.first; });
  if (!files.empty()) archive_[incarnation] = std::move(files);
  return absl::OkStatus();
}

bool DirectoryIndex::has_several_families() const {
  return std::any_of(backups_.begin(), backups_.end(), [this](const Descriptor& backup) {
    return backup.family != backups_.front().family;
  });
}

const std::vector<SegmentFile>& DirectoryIndex::SegmentsOf(const StoreId& incarnation) const {
  static const auto* const kNone = new std::vector<SegmentFile>();
  const auto found = archive_.find(incarnation);
  return found == archive_.end() ? *kNone : found->second;
}

std::string DirectoryIndex::MarkOf(FileId id, const storage::StorePath& path) const {
  const auto mark = marks_.find(id);
  if (mark == marks_.end()) return "";
  return mark->second.empty() ? path.text() + ": verification found it damaged" : mark->second;
}

std::string DirectoryIndex::ProblemOfData(FileId id, int64_t size, Marked marked) const {
  const absl::StatusOr<int64_t>& found = data_sizes_.at(id);
  if (!found.ok()) return std::string(AboutFile(DataPath(id), found.status()).message());
  if (*found != size) {
    return absl::StrCat(DataPath(id).text(), ": has ", *found, " bytes, expected ", size);
  }
  return marked == Marked::kAvoid ? MarkOf(id, DataPath(id)) : "";
}

std::string DirectoryIndex::ProblemOf(const Descriptor& backup, Marked marked) const {
  for (const auto& [id, use] : backup.data) {
    std::string problem = ProblemOfData(id, use.size, marked);
    if (!problem.empty()) return problem;
  }
  return "";
}

std::string DirectoryIndex::ProblemOfSegment(const SegmentFile& file) const {
  return file.problem.empty() ? MarkOf(file.name.id, file.path) : file.problem;
}

BackupInfo DirectoryIndex::InfoOf(const Descriptor& backup) const {
  BackupInfo info = backup.info;
  info.problem = ProblemOf(backup, Marked::kAvoid);
  return info;
}

// Compares chains, because a plain copy of a store, or a cluster that has given up entries, keeps
// its incarnation but writes other entries at the same LSNs.
bool DirectoryIndex::Continues(const SegmentFile& file, const wal::LogPosition& position) const {
  const wal::LogPosition& before = file.segment.before;
  if (before.lsn == position.lsn) return before == position;
  const auto marks = ReadSegmentMarks(fs_, file);
  return marks.ok() &&
         (*marks)[position.lsn.value() - file.name.first.value()].chain == position.chain;
}

Route DirectoryIndex::Follow(const Descriptor& backup, Marked marked) const {
  Route route{&backup, {}, backup.end, backup.info.time};
  const std::vector<SegmentFile>& files = SegmentsOf(backup.info.incarnation);
  const auto rank = [this](const SegmentFile* file) {
    return std::tuple(!marks_.contains(file->name.id), file->segment.written_at, file->name.last);
  };
  std::vector<const SegmentFile*> candidates;
  for (auto next = files.begin();;) {
    for (; next != files.end() && next->name.first <= route.end.lsn.Next(); ++next) {
      const bool is_avoided = marked == Marked::kAvoid && marks_.contains(next->name.id);
      if (next->has_entries() && !is_avoided) candidates.push_back(&*next);
    }
    std::erase_if(candidates, [&](const auto* file) { return file->name.last <= route.end.lsn; });
    const SegmentFile* best = nullptr;
    for (const SegmentFile* file : candidates) {
      if ((best == nullptr || rank(file) > rank(best)) && Continues(*file, route.end)) best = file;
    }
    if (best == nullptr) return route;
    route.segments.push_back(best);
    route.end = best->segment.last;
    route.end_time = std::max(route.end_time, best->segment.last_time);
  }
}

bool DirectoryIndex::Reaches(const Route& route, const wal::LogPosition& position) const {
  if (position.lsn <= route.backup->end.lsn) return position == route.backup->end;
  for (const SegmentFile* file : route.segments) {
    if (position.lsn == file->name.last) return position == file->segment.last;
    if (position.lsn < file->name.last) return Continues(*file, position);
  }
  return false;
}

std::optional<Obstacle> DirectoryIndex::ObstacleAfter(const Route& route) const {
  const StoreId& incarnation = route.backup->info.incarnation;
  const wal::Lsn first = route.end.lsn.Next();
  std::optional<Obstacle> obstacle;
  for (const SegmentFile& file : SegmentsOf(incarnation)) {
    if (file.name.last < first) continue;
    Obstacle found{{incarnation, first, file.name.last, ProblemOfSegment(file)}, false, true};
    if (file.name.first > first) {
      found.has_file = false;
      found.is_damage = file.segment.has_predecessor;
      found.gap.last = file.name.first.Previous();
      found.gap.reason = found.is_damage
                             ? absl::StrCat("the file before ", file.path.text(), " is missing")
                             : GapReasonText(GapReason::kNone);
    } else if (!found.gap.reason.empty()) {
      found.is_damage = true;
    } else if (file.segment.gap != GapReason::kNone) {
      found.gap.reason = GapReasonText(file.segment.gap);
    } else {
      found.gap.reason = file.path.text() + " does not continue the entries before it";
    }
    obstacle = std::move(found);
    break;
  }
  for (const Descriptor& backup : backups_) {
    if (backup.info.incarnation != incarnation || backup.end.lsn < first) continue;
    if (!obstacle) {
      obstacle = Obstacle{{incarnation, first, backup.end.lsn, GapReasonText(GapReason::kNone)}};
    }
    obstacle->gap.last = std::min(obstacle->gap.last, backup.end.lsn);
  }
  return obstacle;
}

std::vector<Route> DirectoryIndex::Routes() const {
  std::vector<Route> routes;
  for (const Descriptor& backup : backups_) {
    const bool is_covered = std::any_of(routes.begin(), routes.end(), [&](const Route& route) {
      return route.backup->info.incarnation == backup.info.incarnation &&
             Reaches(route, backup.end);
    });
    if (is_covered || !ProblemOf(backup, Marked::kAvoid).empty()) continue;
    routes.push_back(Follow(backup, Marked::kAvoid));
  }
  return routes;
}

BackupListing DirectoryIndex::List() const {
  BackupListing listing;
  std::set<StoreId> backed_up;
  for (const Descriptor& backup : backups_) {
    listing.backups.push_back(InfoOf(backup));
    backed_up.insert(backup.info.incarnation);
    if (backup.info.damaged_source.empty()) continue;
    listing.problems.push_back(absl::StrCat(DescriptorPath(backup.info.id).text(), ": ",
                                            backup.info.damaged_source,
                                            " was already damaged in the store"));
  }
  for (const Route& route : Routes()) {
    const BackupInfo& info = route.backup->info;
    listing.ranges.push_back(
        {info.incarnation, info.lsn, route.end.lsn, info.time, route.end_time});
    if (!archive_.contains(info.incarnation)) continue;
    if (const auto obstacle = ObstacleAfter(route)) listing.gaps.push_back(obstacle->gap);
  }
  for (const auto& [id, problem] : unreadable_) listing.problems.push_back(problem);
  for (const auto& [incarnation, files] : archive_) {
    for (const SegmentFile& file : files) {
      std::string problem = ProblemOfSegment(file);
      if (!problem.empty()) listing.problems.push_back(std::move(problem));
    }
    if (backed_up.contains(incarnation)) continue;
    listing.problems.push_back(absl::StrCat("archive/", incarnation.ToHex(),
                                            ": cannot be restored without a backup to start from"));
  }
  return listing;
}

std::string DescribeGap(const ArchiveGap& gap) {
  const std::string entries =
      gap.first == gap.last
          ? absl::StrCat("entry ", gap.first.value(), " is")
          : absl::StrCat("entries ", gap.first.value(), " to ", gap.last.value(), " are");
  return absl::StrCat(entries, " not in the archive: ", gap.reason);
}

}  // namespace repotxn::txn::backup
