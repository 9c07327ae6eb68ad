#include "services/backup_directory/directory_index.h"

#include <algorithm>
#include <set>
#include <tuple>
#include <utility>

#include "absl/strings/str_cat.h"
#include "services/backup_directory/frame_io.h"
#include "services/cache/bundle_transfer.h"
#include "storage/status_macros.h"

namespace repotxn::txn::backup {
namespace {

constexpr int64_t kDescriptorBytesMax = 128 << 20;
// Each segment in a bucket costs a round trip, so a long archive is read by several threads.
constexpr size_t kSegmentReadersMax = 16;
constexpr size_t kSegmentsPerReaderMin = 8;
constexpr auto kSegmentFrameBytes = static_cast<int64_t>(kFrameHeaderBytes + kSegmentBytes);

Extent MarksExtent(const SegmentFile& file) {
  const Segment& segment = file.segment;
  const uint64_t bytes = kFrameHeaderBytes + file.entries * kSegmentMarkBytes;
  return {file.name.id, segment.entry_bytes,
          segment.gap == GapReason::kNone ? static_cast<int64_t>(bytes) : 0};
}

absl::Status ReadSegmentEnd(Directory* directory, const StoreId& incarnation, SegmentFile* file) {
  REPOTXN_ASSIGN_OR_RETURN(const auto reader,
                           FrameReader::Open(directory, file->path, file->name.id));
  const int64_t offset = std::max<int64_t>(0, reader->size() - kSegmentFrameBytes);
  Extent extent{file->name.id, offset, kSegmentFrameBytes};
  std::string buffer;
  REPOTXN_ASSIGN_OR_RETURN(const absl::string_view bytes, reader->ReadFrame(&extent, &buffer));
  const absl::StatusOr<Segment> segment = DecodeSegment(bytes);
  REPOTXN_RETURN_IF_ERROR(AboutFile(file->path, segment.status()));
  file->segment = *segment;
  file->entries = segment->last.lsn.value() - segment->before.lsn.value();
  const int64_t marks_end = segment->entry_bytes + MarksExtent(*file).bytes;
  Extent rest{file->name.id, marks_end, offset - marks_end};
  if (segment->has_splices) {
    REPOTXN_ASSIGN_OR_RETURN(const absl::string_view list, reader->ReadFrame(&rest, &buffer));
    auto splices = DecodeSplices(list);
    REPOTXN_RETURN_IF_ERROR(AboutFile(file->path, splices.status()));
    file->splices = *std::move(splices);
  }
  if (segment->incarnation != incarnation || segment->before.lsn.Next() != file->name.first ||
      segment->last.lsn != file->name.last || rest.bytes != 0) {
    return AboutFile(file->path, absl::DataLossError("content does not match the name"));
  }
  return absl::OkStatus();
}

absl::StatusOr<Descriptor> ReadDescriptor(Directory* directory, const std::string& id) {
  REPOTXN_ASSIGN_OR_RETURN(const auto file, directory->OpenForRead(DescriptorPath(id)));
  REPOTXN_ASSIGN_OR_RETURN(const int64_t size, file->Size());
  if (size > kDescriptorBytesMax) return absl::DataLossError("file is too large");
  std::string frame(static_cast<size_t>(size), '\0');
  REPOTXN_ASSIGN_OR_RETURN(const size_t read, file->ReadAt(0, absl::MakeSpan(frame)));
  frame.resize(read);
  REPOTXN_ASSIGN_OR_RETURN(const absl::string_view bytes, DecodeFrame(0, 0, frame));
  REPOTXN_ASSIGN_OR_RETURN(Descriptor descriptor, DecodeDescriptor(bytes));
  if (descriptor.info.id != id) return absl::DataLossError("content does not match the name");
  return descriptor;
}

// Completes `files`, which have only their names.
absl::Status LoadSegmentFiles(Directory* directory, const StoreId& incarnation,
                              std::vector<SegmentFile>& files) {
  const size_t threads = directory->is_bucket() ? std::min(kSegmentReadersMax,
                                                           1 + files.size() / kSegmentsPerReaderMin)
                                                : 1;
  return cache::ForEachInParallel(files.size(), threads, [&](size_t i) -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(files[i], LoadSegmentFile(directory, incarnation, files[i].name));
    return absl::OkStatus();
  });
}

}  // namespace

absl::StatusOr<SegmentFile> LoadSegmentFile(Directory* directory, const StoreId& incarnation,
                                            const SegmentName& name) {
  SegmentFile file{SegmentPath(incarnation, name), name, {}, ""};
  absl::Status read = ReadSegmentEnd(directory, incarnation, &file);
  if (absl::IsUnimplemented(read)) return read;
  REPOTXN_RETURN_IF_ERROR(directory->outage());
  file.problem = std::string(read.message());
  return file;
}

absl::StatusOr<std::vector<SegmentMark>> ReadSegmentMarks(Directory* directory,
                                                          const SegmentFile& file) {
  REPOTXN_ASSIGN_OR_RETURN(auto reader, FrameReader::Open(directory, file.path, file.name.id));
  const Extent extent = MarksExtent(file);
  PieceReader in(std::move(reader), extent);
  REPOTXN_ASSIGN_OR_RETURN(const std::string bytes,
                           in.Read(extent.bytes - static_cast<int64_t>(kFrameHeaderBytes)));
  return DecodeSegmentMarks(bytes);
}

absl::StatusOr<DirectoryIndex> DirectoryIndex::Load(Directory* directory, Scope scope) {
  DirectoryIndex index(directory);
  REPOTXN_ASSIGN_OR_RETURN(auto names, directory->List(CompletedDirectory(), ""));
  for (const std::string& name : names) {
    if (const auto id = ParseDescriptorName(name + ".backup")) index.completed_.insert(*id);
  }
  std::set<std::string> ids = index.completed_;
  REPOTXN_ASSIGN_OR_RETURN(names, directory->List(BackupsDirectory(), ""));
  for (const std::string& name : names) {
    if (const auto id = ParseDescriptorName(name)) ids.insert(*id);
    if (const auto note = ParseHistoryNoteName(name)) index.notes_.push_back(*note);
  }
  // This listing also spares a bucket a request for the size of each file.
  REPOTXN_ASSIGN_OR_RETURN(names, directory->List(DataDirectory(), ""));
  for (const std::string& name : names) {
    if (const auto id = ParseDataName(name)) index.data_files_.push_back(*id);
  }
  for (const std::string& id : ids) REPOTXN_RETURN_IF_ERROR(index.LoadBackup(id));
  std::sort(index.backups_.begin(), index.backups_.end(), [](const auto& a, const auto& b) {
    return std::tie(a.sequence, a.info.id) < std::tie(b.sequence, b.info.id);
  });
  REPOTXN_ASSIGN_OR_RETURN(names, directory->List(DamagedDirectory(), ""));
  for (const std::string& name : names) {
    if (const auto id = ParseFileId(name)) index.marks_.emplace(*id, "");
  }
  REPOTXN_ASSIGN_OR_RETURN(index.claims_, HistoryClaims::Load(directory));
  if (scope != Scope::kBackups) REPOTXN_RETURN_IF_ERROR(index.LoadArchive(scope));
  REPOTXN_RETURN_IF_ERROR(directory->outage());
  return index;
}

absl::Status DirectoryIndex::LoadBackup(const std::string& id) {
  absl::StatusOr<Descriptor> descriptor = ReadDescriptor(directory_, id);
  absl::Status status = AboutFile(DescriptorPath(id), descriptor.status());
  if (absl::IsUnimplemented(status)) return status;
  if (!status.ok()) {
    unreadable_[id] = std::string(status.message());
    return absl::OkStatus();
  }
  for (const auto& [file, use] : descriptor->data) {
    if (data_sizes_.contains(file)) continue;
    data_sizes_.emplace(file, directory_->SizeOf(DataPath(file)));
  }
  backups_.push_back(*std::move(descriptor));
  return absl::OkStatus();
}

absl::Status DirectoryIndex::LoadArchive(Scope scope) {
  std::map<StoreId, wal::Lsn> starts;
  for (const Descriptor& backup : backups_) {
    if (scope == Scope::kAll || !ProblemOf(backup, Marked::kAvoid).empty()) continue;
    starts[backup.info.incarnation] = backup.end.lsn;
  }
  const auto add = [&](const storage::StorePath& path) {
    const auto name = ParseSegmentName(path.Name());
    const storage::StorePath history = path.Parent().Parent();
    const auto incarnation = StoreId::FromHex(history.Name());
    if (!name || !incarnation.ok() || history.Parent() != ArchiveDirectory()) {
      return absl::OkStatus();
    }
    const auto start = starts.find(*incarnation);
    if (scope == Scope::kAll || (start != starts.end() && name->last > start->second)) {
      archive_[*incarnation].emplace_back().name = *name;
    }
    return absl::OkStatus();
  };
  REPOTXN_RETURN_IF_ERROR(directory_->Walk(ArchiveDirectory(), add));
  for (auto& [incarnation, files] : archive_) {
    std::sort(files.begin(), files.end(), [](const auto& a, const auto& b) {
      return std::tie(a.name.first, a.name.last, a.name.id) <
             std::tie(b.name.first, b.name.last, b.name.id);
    });
    REPOTXN_RETURN_IF_ERROR(LoadSegmentFiles(directory_, incarnation, files));
  }
  return absl::OkStatus();
}

void DirectoryIndex::ExcludeBackups(absl::FunctionRef<bool(const Descriptor&)> excludes) {
  for (Descriptor& backup : std::exchange(backups_, {})) {
    auto& list = excludes(backup) ? excluded_backups_ : backups_;
    list.push_back(std::move(backup));
  }
}

void DirectoryIndex::ExcludeSegments(const StoreId& incarnation,
                                     absl::FunctionRef<bool(SegmentFile&)> excludes) {
  auto files = archive_.extract(incarnation);
  if (files.empty()) return;
  for (SegmentFile& file : files.mapped()) {
    auto& list = excludes(file) ? excluded_segments_ : archive_[incarnation];
    list.push_back(std::move(file));
  }
}

bool DirectoryIndex::IsReplaced(const StoreId& incarnation) const {
  if (backups_.empty()) return false;
  const StoreId current = claims_.current().value_or(backups_.back().info.incarnation);
  return current != incarnation && std::ranges::any_of(backups_, [&](const Descriptor& backup) {
           return backup.info.incarnation == current;
         });
}

bool DirectoryIndex::IsConfirmed(const Descriptor& backup) const {
  return !directory_->is_bucket() || completed_.contains(backup.info.id);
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
  const auto marks = ReadSegmentMarks(directory_, file);
  return marks.ok() &&
         (*marks)[position.lsn.value() - file.name.first.value()].chain == position.chain;
}

Route DirectoryIndex::Follow(const Descriptor& backup, Marked marked) const {
  Route route{&backup, {}, backup.end, backup.info.time};
  const std::vector<SegmentFile>& files = SegmentsOf(backup.info.incarnation);
  const auto is_marked = [this](const SegmentFile& file) {
    return marks_.contains(file.name.id) ||
           std::ranges::any_of(file.splices, [this](const Splice& splice) {
             return marks_.contains(splice.source.id);
           });
  };
  const auto rank = [&](const SegmentFile* file) {
    return std::tuple(!is_marked(*file), file->segment.written_at, file->name.last);
  };
  std::vector<const SegmentFile*> candidates;
  for (auto next = files.begin();;) {
    for (; next != files.end() && next->name.first <= route.end.lsn.Next(); ++next) {
      const bool is_avoided = marked == Marked::kAvoid && is_marked(*next);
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
  listing.histories = abandoned_;
  for (const HistorySplit& split : splits_) {
    listing.histories.insert(listing.histories.end(), split.histories.begin(),
                             split.histories.end());
  }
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
