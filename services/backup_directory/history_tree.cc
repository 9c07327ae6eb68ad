#include "services/backup_directory/history_tree.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "storage/status_macros.h"

namespace repotxn::txn::backup {
namespace {

constexpr size_t kHistoriesShownMax = 6;

// Released versions let a cluster node back up its empty store while it waited for the real one.
// The first incarnation of a cluster is its store id.
std::set<std::string> BackupsOfEmptyNodes(const DirectoryIndex& index) {
  std::set<std::string> ids;
  std::set<StoreId> families_with_entries;
  for (const Descriptor& backup : index.backups()) {
    if (backup.end.lsn > wal::Lsn::Zero()) {
      families_with_entries.insert(backup.family);
    } else if (families_with_entries.contains(backup.info.incarnation)) {
      ids.insert(backup.info.id);
    }
  }
  return ids;
}

// The record of a gap has no chain to tell whose it is. One that an abandoned history spans is
// either that history's, or made good by a later backup of the remaining one.
bool IsAbandonedGap(const DirectoryIndex& index, const SegmentFile& file) {
  const Segment& gap = file.segment;
  const auto spans = [&](const HistoryNote& note) {
    return note.kind == HistoryNote::Kind::kAbandoned && note.incarnation == gap.incarnation &&
           note.shared <= gap.before.lsn && gap.before.lsn <= note.position.lsn;
  };
  const auto is_later = [&](const Descriptor& backup) {
    return backup.info.incarnation == gap.incarnation && backup.info.time > gap.written_at;
  };
  return file.problem.empty() && std::ranges::any_of(index.notes(), spans) &&
         std::ranges::any_of(index.backups(), is_later);
}

// Leaves the incarnation with the points `chosen`, or else with those that are not abandoned.
void NarrowToHistory(const HistoryTree& tree, const StoreId& incarnation,
                     const std::optional<PositionSet>& chosen, DirectoryIndex* index) {
  const auto is_kept = [&](const wal::LogPosition& position) {
    return chosen ? chosen->contains(position) : !tree.points().at(position).is_abandoned;
  };
  index->ExcludeBackups([&](const Descriptor& backup) {
    return backup.info.incarnation == incarnation && !is_kept(backup.end);
  });
  index->ExcludeSegments(incarnation, [&](SegmentFile& file) {
    if (!file.has_entries()) {
      if (!chosen) return IsAbandonedGap(*index, file);
      return chosen->empty() || file.name.first > chosen->rbegin()->lsn;
    }
    // Histories may part in the middle of a segment, whose first entries both then need.
    std::optional<wal::LogPosition> last = file.segment.last;
    while (last && last->lsn >= file.name.first && !is_kept(*last)) {
      last = tree.points().at(*last).parent;
    }
    if (!last || last->lsn < file.name.first) return true;
    file.name.last = last->lsn;
    file.segment.last = *last;
    file.segment.last_time = tree.points().at(*last).time;
    return false;
  });
}

}  // namespace

HistoryTree::HistoryTree(Directory* directory, const DirectoryIndex& index,
                         const StoreId& incarnation, std::set<wal::Lsn> cuts)
    : directory_(directory), index_(index), incarnation_(incarnation) {
  for (const HistoryNote& note : index.notes()) {
    if (note.incarnation != incarnation) continue;
    notes_.push_back(note);
    cuts.insert({note.shared, note.position.lsn});
  }
  for (const Descriptor& backup : index.backups()) {
    if (backup.info.incarnation != incarnation) continue;
    cuts.insert(backup.end.lsn);
    points_[backup.end].backup = backup.info.id;
    points_[backup.end].time = backup.info.time;
  }
  for (const SegmentFile& file : index.SegmentsOf(incarnation)) {
    if (file.has_entries()) cuts.insert({file.segment.before.lsn, file.name.last});
  }
  for (const SegmentFile& file : index.SegmentsOf(incarnation)) {
    if (file.has_entries()) AddSegment(file, cuts);
  }
  for (const HistoryNote& note : notes_) {
    if (note.kind != HistoryNote::Kind::kAbandoned || !points_.contains(note.position)) continue;
    for (std::optional at = note.position; at && at->lsn > note.shared; at = points_[*at].parent) {
      points_[*at].is_abandoned = true;
    }
  }
}

std::vector<SegmentMark> HistoryTree::MarksOf(const SegmentFile& file) const {
  return ReadSegmentMarks(directory_, file).value_or(std::vector<SegmentMark>());
}

void HistoryTree::AddSegment(const SegmentFile& file, const std::set<wal::Lsn>& cuts) {
  wal::LogPosition parent = file.segment.before;
  const auto link = [&](const wal::LogPosition& position, absl::Time time) {
    points_[parent].is_tip = false;
    Point& point = points_[position];
    point.parent = std::exchange(parent, position);
    point.time = time;
  };
  // Most segments overlap nothing, and cost no further read. `cuts` has the end of each.
  auto cut = cuts.lower_bound(file.name.first);
  const auto marks = *cut < file.name.last ? MarksOf(file) : std::vector<SegmentMark>();
  for (; !marks.empty() && *cut < file.name.last; ++cut) {
    const SegmentMark& mark = marks[cut->value() - file.name.first.value()];
    link({*cut, mark.chain}, mark.time);
  }
  link(file.segment.last, file.segment.last_time);
}

void HistoryTree::AddLine(const wal::LogPosition& position, PositionSet* line) const {
  for (std::optional at = position; at && line->insert(*at).second;) {
    const auto point = points_.find(*at);
    at = point == points_.end() ? std::nullopt : point->second.parent;
  }
}

PositionSet HistoryTree::TipsFrom(const wal::LogPosition& start) const {
  const bool is_abandoned = points_.at(start).is_abandoned;
  PositionSet reached = {start}, tips = {start};
  for (const auto& [position, point] : points_) {
    if (!point.parent || !reached.contains(*point.parent)) continue;
    if (point.is_abandoned && !is_abandoned) continue;
    reached.insert(position);
    tips.insert(position);
    tips.erase(*point.parent);
  }
  return tips;
}

// Two chains differ at the given LSN. The segments that hold it may show that they parted earlier.
wal::Lsn HistoryTree::FirstDifference(wal::Lsn differing) const {
  wal::Lsn first = differing;
  std::map<wal::Lsn, wal::ChainChecksum> chains;
  for (const SegmentFile& file : index_.SegmentsOf(incarnation_)) {
    if (!file.has_entries() || file.name.first > differing || file.name.last < differing ||
        points_.at(file.segment.last).is_abandoned) {
      continue;
    }
    wal::Lsn lsn = file.name.first;
    for (const SegmentMark& mark : MarksOf(file)) {
      if (chains.emplace(lsn, mark.chain).first->second != mark.chain) first = std::min(first, lsn);
      lsn = lsn.Next();
    }
  }
  return first;
}

std::optional<wal::Lsn> HistoryTree::LastSharedLsn() const {
  std::optional<wal::Lsn> shared;
  wal::Lsn previous;
  for (const auto& [position, point] : points_) {
    if (point.is_abandoned || position.lsn == wal::Lsn::Zero()) continue;
    if (std::exchange(previous, position.lsn) != position.lsn) continue;
    shared = FirstDifference(position.lsn).Previous();
    break;
  }
  for (const HistoryNote& note : notes_) {
    if (note.kind != HistoryNote::Kind::kSplit) continue;
    shared = std::min(note.shared, shared.value_or(note.shared));
  }
  return shared;
}

absl::Time HistoryTree::FirstTimeAfter(wal::Lsn shared) const {
  absl::Time first = absl::InfiniteFuture();
  for (const Descriptor& backup : index_.backups()) {
    if (backup.info.incarnation != incarnation_ || backup.end.lsn <= shared) continue;
    first = std::min(first, backup.info.time);
  }
  for (const SegmentFile& file : index_.SegmentsOf(incarnation_)) {
    if (!file.has_entries() || file.name.first > shared.Next() || file.name.last <= shared)
      continue;
    const std::vector<SegmentMark> marks = MarksOf(file);
    if (marks.empty()) return absl::InfinitePast();
    first = std::min(first, marks[shared.Next().value() - file.name.first.value()].time);
  }
  return first;
}

std::string HistoryTree::NameOf(const wal::LogPosition& position) const {
  return incarnation_.ToHex().substr(0, 4) + position.chain.ToHex().substr(0, 12);
}

std::optional<HistorySplit> HistoryTree::FindSplit() const {
  const std::optional<wal::Lsn> shared = LastSharedLsn();
  if (!shared) return std::nullopt;
  HistorySplit split{incarnation_, *shared, FirstTimeAfter(*shared), {}};
  for (const auto& [position, point] : points_) {
    // The history of a store that has written nothing since ends at the shared point itself.
    const bool is_end = position.lsn == *shared ? TipsFrom(position).size() == 1
                                                : position.lsn > *shared && point.is_tip;
    if (!is_end) continue;
    split.histories.push_back(
        {NameOf(position), incarnation_, position.lsn, point.time, point.is_abandoned});
  }
  return split;
}

std::optional<PositionSet> HistoryTree::Select(const RestoreOptions& options) const {
  std::optional<wal::LogPosition> named;
  if (options.history.empty()) {
    for (const Descriptor& backup : index_.backups()) {
      const BackupInfo& info = backup.info;
      if (info.id == options.backup && info.incarnation == incarnation_) named = backup.end;
    }
  } else {
    for (const auto& [position, point] : points_) {
      if (NameOf(position) == options.history) named = position;
    }
  }
  if (!named) return std::nullopt;
  const bool is_abandoned = points_.at(*named).is_abandoned;
  wal::Lsn shared = LastSharedLsn().value_or(wal::Lsn::Max());
  for (const HistoryNote& note : notes_) {
    if (is_abandoned) shared = std::min(shared, note.shared);
  }
  // A history may have grown since it was listed. A backup names one only if no other shares it.
  const PositionSet tips = TipsFrom(*named);
  const bool has_one_tip = named->lsn != shared && tips.size() == 1;
  if (options.history.empty() && !is_abandoned && (named->lsn < shared || !has_one_tip)) {
    return std::nullopt;
  }
  PositionSet line;
  AddLine(has_one_tip ? *tips.begin() : *named, &line);
  for (const auto& [position, point] : points_) {
    if (position.lsn <= shared && !point.is_abandoned) line.insert(position);
  }
  return line;
}

absl::StatusOr<DirectoryIndex> LoadHistories(Directory* directory, DirectoryIndex::Scope scope,
                                             const RestoreOptions& choice) {
  REPOTXN_ASSIGN_OR_RETURN(DirectoryIndex index, DirectoryIndex::Load(directory, scope));
  const std::set<std::string> empty = BackupsOfEmptyNodes(index);
  index.ExcludeBackups([&](const Descriptor& backup) {
    return empty.contains(backup.info.id) && backup.info.id != choice.backup;
  });
  std::set<StoreId> incarnations;
  for (const Descriptor& backup : index.backups()) incarnations.insert(backup.info.incarnation);
  for (const auto& [incarnation, files] : index.archive()) incarnations.insert(incarnation);
  bool is_found = choice.history.empty();
  for (const StoreId& incarnation : incarnations) {
    const HistoryTree tree(directory, index, incarnation);
    std::optional<PositionSet> chosen = tree.Select(choice);
    if (chosen) {
      is_found = true;
    } else if (!choice.history.empty()) {
      chosen.emplace();
    } else if (auto split = tree.FindSplit()) {
      index.AddSplit(*std::move(split));
    } else {
      for (const auto& [position, point] : tree.points()) {
        if (!point.is_tip || !point.is_abandoned) continue;
        index.AddAbandoned({tree.NameOf(position), incarnation, position.lsn, point.time, true});
      }
    }
    NarrowToHistory(tree, incarnation, chosen, &index);
  }
  REPOTXN_RETURN_IF_ERROR(directory->outage());
  if (is_found) return index;
  return absl::NotFoundError(absl::StrCat("the directory has no history ", choice.history,
                                          ": expected a name that `backup list` shows"));
}

std::string DescribeSplit(const HistorySplit& split) {
  std::string text =
      absl::StrCat("copies of the store have different histories after LSN ", split.shared.value());
  const size_t count = split.histories.size();
  for (size_t i = 0; i < std::min(count, kHistoriesShownMax); ++i) {
    const BackupHistory& history = split.histories[count - 1 - i];
    absl::StrAppend(&text, i == 0 ? ": " : ", ", history.name, " to LSN ", history.last.value(),
                    absl::FormatTime(" (%FT%TZ)", history.last_time, absl::UTCTimeZone()));
  }
  if (count > kHistoriesShownMax) absl::StrAppend(&text, ", and more in `backup list`");
  return text +
         ". Stop the other copies and run `backup create --supersede` on the store to keep, or "
         "restore one with --history NAME";
}

}  // namespace repotxn::txn::backup
