#include "objects/repack/repack_writer.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "objects/child/id_file.h"
#include "objects/format/cruft_times.h"
#include "objects/format/git_path.h"
#include "objects/format/size_thresholds.h"
#include "objects/read/file_check.h"
#include "objects/repack/fresh_deltas.h"
#include "storage/status_macros.h"

namespace repotxn::objects::repack {

absl::StatusOr<RepackedObjects> RepackWriter::Write(std::vector<ObjectAtPath> reachable) {
  absl::Status written = WriteAll(std::move(reachable));
  if (written.ok()) return std::move(result_);
  if (written != result_.put_off) return written;
  const storage::StorePath directory = request_.snapshot / kPackDirectory;
  REPOTXN_ASSIGN_OR_RETURN(const auto files, fs_.List(directory));
  for (const storage::DirectoryEntry& file : files)
    REPOTXN_RETURN_IF_ERROR(fs_.Remove(directory / file.name));
  RepackedObjects nothing;
  nothing.put_off = written;
  return nothing;
}

absl::Status RepackWriter::WriteAll(std::vector<ObjectAtPath> reachable) {
  for (const OldPack& pack : packs_)
    (pack.is_kept ? result_.kept_packs : sources_).push_back(pack.name);
  REPOTXN_ASSIGN_OR_RETURN(result_.reachable_pack,
                           PackOrKeep(Fate::kReachable, std::move(reachable)));
  std::vector<ObjectAtPath> cruft;
  for (size_t at = 0; at < own_.ids.size(); ++at) {
    if (own_.fates[at] == Fate::kUnreachable && !own_.is_in_kept_pack[at]) cruft.push_back({at});
  }
  REPOTXN_ASSIGN_OR_RETURN(result_.cruft_pack, PackOrKeep(Fate::kUnreachable, std::move(cruft)));
  if (!result_.cruft_pack.empty()) REPOTXN_RETURN_IF_ERROR(WriteTimes(result_.cruft_pack));
  for (const OldPack& pack : packs_) {
    if (!pack.is_kept || pack.times || !request_.links_garbage) continue;
    REPOTXN_ASSIGN_OR_RETURN(const int64_t garbage, own_.CountIn(pack, Fate::kUnreachable));
    if (garbage == pack.index->count()) REPOTXN_RETURN_IF_ERROR(LinkAsCruft(pack));
  }
  return absl::OkStatus();
}

absl::StatusOr<std::string> RepackWriter::PackOrKeep(Fate fate, std::vector<ObjectAtPath> objects) {
  const OldPack* same = nullptr;
  if (fate != Fate::kReachable || copies_.objects.empty()) {
    if (objects.empty()) return "";
    REPOTXN_ASSIGN_OR_RETURN(same, FindSame(fate, std::ssize(objects)));
  }
  if (same == nullptr ||
      (!same->is_searched && same->bytes > 2 * SizeAt(Threshold::kSearchGainBytes))) {
    REPOTXN_ASSIGN_OR_RETURN(const PackedObjects packed, WritePack(fate, std::move(objects)));
    if (same == nullptr) return packed.pack_name;
    REPOTXN_ASSIGN_OR_RETURN(
        const storage::FileInfo written,
        fs_.Stat(request_.snapshot / PackFilePath(packed.pack_name, PathKind::kPack)));
    if (Reaches(same->bytes - written.size, Threshold::kSearchGainBytes)) return packed.pack_name;
    result_.searched_packs.push_back(same->name);
  }
  result_.kept_packs.push_back(same->name);
  return "";
}

absl::StatusOr<const OldPack*> RepackWriter::FindSame(Fate fate, int64_t count) const {
  for (const OldPack& pack : packs_) {
    if (pack.index->count() != count || pack.times.has_value() != (fate == Fate::kUnreachable))
      continue;
    bool is_same = true;
    REPOTXN_RETURN_IF_ERROR(pack.index->ForEach([&](const ObjectId& oid, int64_t row) {
      const size_t at = *own_.Find(oid);
      is_same = is_same && own_.fates[at] == fate && !own_.is_in_kept_pack[at] &&
                (!pack.times || pack.TimeOf(row) == own_.times[at]);
      return absl::OkStatus();
    }));
    if (is_same) return &pack;
  }
  return nullptr;
}

absl::StatusOr<PackedObjects> RepackWriter::WritePack(Fate fate,
                                                      std::vector<ObjectAtPath> objects) {
  const auto searched = std::stable_partition(
      objects.begin(), objects.end(),
      [this](const ObjectAtPath& each) { return !own_.is_searched[each.at]; });
  const auto unsearched = static_cast<size_t>(searched - objects.begin());
  const Copies none;
  const Copies& copies = fate == Fate::kReachable ? copies_ : none;
  REPOTXN_ASSIGN_OR_RETURN(const size_t to_search, FindRoom(objects, unsearched, copies));
  result_.has_left_out_search |= to_search < unsearched;
  ObjectPackingOptions options = options_;
  // If all are to be searched, one pass does it.
  if (to_search == objects.size() + copies.objects.size()) options.reuses_entries = false;
  REPOTXN_ASSIGN_OR_RETURN(const auto list,
                           IdFile::Create(&fs_, request_.snapshot / "packed-objects"));
  REPOTXN_ASSIGN_OR_RETURN(const auto fresh,
                           IdFile::Create(&fs_, request_.snapshot / "fresh-objects"));
  for (size_t i = 0; i < objects.size(); ++i) {
    const auto& [at, path] = objects[i];
    REPOTXN_RETURN_IF_ERROR(list->Append(own_.ids[at], path));
    if (options.reuses_entries && i < to_search)
      REPOTXN_RETURN_IF_ERROR(fresh->Append(own_.ids[at], path));
  }
  for (const auto& [oid, path] : copies.objects) REPOTXN_RETURN_IF_ERROR(list->Append(oid, path));
  REPOTXN_RETURN_IF_ERROR(fresh->Finish());
  REPOTXN_RETURN_IF_ERROR(list->Finish());
  return WithFreshDeltas(fs_, request_.snapshot, *fresh, options, [&] {
    if (fate == Fate::kReachable)
      return RewritePacks(fs_, request_.snapshot, *list, request_.objects / "pack", sources_,
                          options);
    // Garbage that Git cannot parse must not stop the repack. The proof of closure checks the
    // links.
    options.checks_links = false;
    return PackIdFile(fs_, request_.snapshot, *list, options);
  });
}

absl::StatusOr<size_t> RepackWriter::FindRoom(Objects objects, size_t fresh, const Copies& copies) {
  if (!request_.before_writing) return fresh;
  const size_t count = objects.size() + copies.objects.size();
  const auto fits = [&](int64_t bytes) {
    result_.put_off = request_.before_writing(bytes + copies.bytes, static_cast<int64_t>(count));
    return result_.put_off.ok();
  };
  // Beside other objects, the fresh ones are first written to a scratch pack.
  const int64_t passes = fresh < count ? 2 : 1;
  REPOTXN_ASSIGN_OR_RETURN(const int64_t stored_fresh, StoredBytes(objects.first(fresh)));
  REPOTXN_ASSIGN_OR_RETURN(const int64_t stored_rest, StoredBytes(objects.subspan(fresh)));
  if (fits(passes * stored_fresh + stored_rest)) return fresh;
  if (when_short_ == WhenShort::kGiveUp) return result_.put_off;
  int64_t least = INT64_MAX;
  if (when_short_ == WhenShort::kLeaveOutSearch || fresh == 0) {
    REPOTXN_ASSIGN_OR_RETURN(least, MeasuredBytes(objects, /*searches=*/false));
    if (fits(least)) return 0;
  }
  if (fresh == 0) return result_.put_off;
  REPOTXN_ASSIGN_OR_RETURN(const int64_t searched,
                           MeasuredBytes(objects.first(fresh), /*searches=*/true));
  const int64_t with_search = passes * searched + stored_rest;
  if (with_search < least && fits(with_search)) return fresh;
  return result_.put_off;
}

absl::StatusOr<int64_t> RepackWriter::StoredBytes(Objects objects) const {
  if (objects.empty()) return 0;
  std::vector<bool> is_uncounted(own_.ids.size());
  for (const ObjectAtPath& object : objects) is_uncounted[object.at] = true;
  const auto take = [&](const ObjectId& oid, int64_t) {
    const size_t at = *own_.Find(oid);
    const bool counts = is_uncounted[at];
    is_uncounted[at] = false;
    return counts;
  };
  int64_t bytes = 0;
  for (const OldPack& pack : packs_) {
    // The objects are all searched or all unsearched, and lie in packs of that kind.
    if (pack.is_kept || pack.is_searched != own_.is_searched[objects.front().at]) continue;
    REPOTXN_ASSIGN_OR_RETURN(const int64_t stored, StoredBytesOf(pack, take));
    bytes += stored;
  }
  return bytes;
}

absl::StatusOr<int64_t> RepackWriter::MeasuredBytes(Objects objects, bool searches) const {
  std::string lines;
  for (const auto& [at, path] : objects)
    absl::StrAppend(&lines, own_.ids[at].ToHex(), " ", path, "\n");
  ObjectPackingOptions options = options_;
  if (searches) options.reuses_entries = false;
  REPOTXN_ASSIGN_OR_RETURN(const std::string snapshot, fs_.AbsolutePath(request_.snapshot));
  return MeasurePack(snapshot, TextSource(std::move(lines)), std::ssize(objects), INT64_MAX,
                     options);
}

absl::Status RepackWriter::LinkAsCruft(const OldPack& pack) {
  const storage::StorePath packs = request_.objects / "pack";
  for (const PathKind kind : kPackFiles) {
    // The entry would give a damaged file a valid digest and carry it to every node.
    REPOTXN_RETURN_IF_ERROR(VerifyPackFile(fs_, packs, pack.name, kind));
    REPOTXN_RETURN_IF_ERROR(fs_.Link(packs / PackFileName(pack.name, kind),
                                     request_.snapshot / PackFilePath(pack.name, kind)));
  }
  result_.linked_cruft_packs.push_back(pack.name);
  return WriteTimes(pack.name);
}

absl::Status RepackWriter::WriteTimes(const std::string& name) {
  const auto file = [&](PathKind kind) { return request_.snapshot / PackFilePath(name, kind); };
  REPOTXN_ASSIGN_OR_RETURN(const auto index,
                           PackIndex::Open(fs_, file(PathKind::kPackIndex), options_.format));
  REPOTXN_ASSIGN_OR_RETURN(const std::string checksum, index->PackChecksum());
  std::vector<uint32_t> times;
  REPOTXN_RETURN_IF_ERROR(index->ForEach([&](const ObjectId& oid, int64_t) {
    times.push_back(own_.times[*own_.Find(oid)]);
    return absl::OkStatus();
  }));
  return storage::WriteFile(fs_, file(PathKind::kCruftTimes),
                            FormatCruftTimes(times, checksum, options_.format), 0444);
}

}  // namespace repotxn::objects::repack
