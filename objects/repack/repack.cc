#include "objects/repack/repack.h"

#include <algorithm>
#include <limits>
#include <memory>
#include <optional>
#include <utility>

#include "absl/container/flat_hash_map.h"
#include "absl/container/flat_hash_set.h"
#include "absl/functional/function_ref.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "objects/child/id_file.h"
#include "objects/error_detail.h"
#include "objects/format/cruft_times.h"
#include "objects/format/git_path.h"
#include "objects/format/object_hash.h"
#include "objects/format/pack_index.h"
#include "objects/read/file_check.h"
#include "objects/read/object_links.h"
#include "objects/read/object_lookup.h"
#include "objects/read/object_set.h"
#include "objects/read/pack_links.h"
#include "objects/read/pack_table.h"
#include "objects/read/reachability.h"
#include "objects/repack/fresh_deltas.h"
#include "objects/repack/index_coverage.h"
#include "storage/base/checksum.h"
#include "storage/status_macros.h"

namespace repotxn::objects {
namespace {

using storage::StorePath;

// Of a pack's times, which are its index's in size.
constexpr int64_t kTimesBytesMax = int64_t{4} << 30;

// An incremental repack keeps a pack of this size, if it is also kKeptPackGrowth times as large as all smaller ones
// together and at most one part in kKeptGarbageDivisor of it is unreachable.
constexpr int64_t kKeptPackBytesMin = 4 << 20;
constexpr int64_t kKeptPackGrowth = 2;
constexpr int64_t kKeptGarbageDivisor = 8;
// Up to so many objects are cheaper to hash one by one than the packs that hold them.
constexpr size_t kHashedCopiesMax = 10'000;
// pack-objects uses only the end of a path.
constexpr size_t kPathSuffixBytes = 32;

// A search that saves less is not worth a new pack, which every node and backup has to fetch.
constexpr int64_t kSearchGainBytesMin = 2 << 10;

struct ObjectAtPath {
  size_t at = 0;             // in OwnObjects
  absl::string_view path{};  // Its end is enough.
};

enum class Fate : uint8_t { kUnreachable, kReachable, kBorrowed, kExpired };

uint32_t SecondsOf(absl::Time time) {
  const int64_t seconds = absl::ToUnixSeconds(time);
  return static_cast<uint32_t>(std::clamp<int64_t>(seconds, 0, std::numeric_limits<uint32_t>::max()));
}

struct OldPack {
  std::string name;
  std::unique_ptr<PackIndex> index;
  uint32_t time = 0;
  int64_t bytes = 0;
  bool is_kept = false;
  bool is_searched = true;
  std::optional<std::vector<uint32_t>> times;  // of a cruft pack, by row

  uint32_t TimeOf(int64_t row) const { return times ? (*times)[static_cast<size_t>(row)] : time; }
};

absl::StatusOr<OldPack> OpenOldPack(storage::FileSystem& fs, const StorePath& packs, const std::string& name,
                                    ObjectFormat format, std::optional<absl::Time> now) {
  OldPack pack;
  REPOTXN_RETURN_IF_ERROR(VerifyPackFile(fs, packs, name, PathKind::kPackIndex));
  pack.name = name;
  REPOTXN_ASSIGN_OR_RETURN(pack.index, PackIndex::OpenWhole(fs, packs / PackFileName(name, PathKind::kPackIndex), format));
  REPOTXN_ASSIGN_OR_RETURN(const storage::FileInfo info, fs.Stat(packs / PackFileName(name, PathKind::kPack)));
  pack.bytes = info.size;
  pack.time = SecondsOf(now.value_or(info.modified));
  const auto times = storage::ReadFile(fs, packs / PackFileName(name, PathKind::kCruftTimes), kTimesBytesMax);
  if (absl::IsNotFound(times.status())) return pack;
  REPOTXN_RETURN_IF_ERROR(times.status());
  auto parsed = ParseCruftTimes(*times, pack.index->count(), format);
  // Derived: without them it counts as an ordinary pack.
  if (parsed.ok()) pack.times = *std::move(parsed);
  return pack;
}

// The bytes of the entries of `pack` whose objects are chosen. `is_chosen` is called once for each.
absl::StatusOr<int64_t> StoredBytesOf(const OldPack& pack, absl::FunctionRef<bool(const ObjectId&, int64_t row)> is_chosen) {
  std::vector<std::pair<int64_t, bool>> entries;
  REPOTXN_RETURN_IF_ERROR(pack.index->ForEach([&](const ObjectId& oid, int64_t row) -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(const int64_t offset, pack.index->OffsetAt(row));
    entries.emplace_back(offset, is_chosen(oid, row));
    return absl::OkStatus();
  }));
  std::sort(entries.rbegin(), entries.rend());
  int64_t bytes = 0, end = pack.bytes;
  for (const auto& [offset, counts] : entries) {
    if (counts) bytes += end - offset;
    end = offset;
  }
  return bytes;
}

// The repository's own objects, each once.
struct OwnObjects {
  std::vector<ObjectId> ids;  // sorted
  std::vector<Fate> fates;
  std::vector<uint32_t> times;
  std::vector<bool> is_met;  // by the walk from the tips
  std::vector<bool> is_in_kept_pack;
  std::vector<bool> is_searched;  // A searched pack has it.

  std::optional<size_t> Find(const ObjectId& oid) const {
    const auto at = std::lower_bound(ids.begin(), ids.end(), oid);
    if (at == ids.end() || *at != oid) return std::nullopt;
    return static_cast<size_t>(at - ids.begin());
  }
  std::vector<ObjectId> With(Fate fate) const {
    std::vector<ObjectId> found;
    for (size_t i = 0; i < ids.size(); ++i) {
      if (fates[i] == fate) found.push_back(ids[i]);
    }
    return found;
  }
};

absl::StatusOr<OwnObjects> CollectOwn(const std::vector<OldPack>& packs) {
  OwnObjects own;
  for (const OldPack& pack : packs) {
    REPOTXN_RETURN_IF_ERROR(pack.index->ForEach([&](const ObjectId& oid, int64_t) {
      own.ids.push_back(oid);
      return absl::OkStatus();
    }));
  }
  std::sort(own.ids.begin(), own.ids.end());
  own.ids.erase(std::unique(own.ids.begin(), own.ids.end()), own.ids.end());
  own.fates.assign(own.ids.size(), Fate::kUnreachable);
  own.times.assign(own.ids.size(), 0);
  own.is_met.assign(own.ids.size(), false);
  own.is_in_kept_pack.assign(own.ids.size(), false);
  own.is_searched.assign(own.ids.size(), false);
  for (const OldPack& pack : packs) {
    REPOTXN_RETURN_IF_ERROR(pack.index->ForEach([&](const ObjectId& oid, int64_t row) {
      const size_t at = *own.Find(oid);
      own.times[at] = std::max(own.times[at], pack.TimeOf(row));
      if (pack.is_searched) own.is_searched[at] = true;
      return absl::OkStatus();
    }));
  }
  return own;
}

// Text of revisions for a walk.
void AddRevision(const ObjectId& oid, bool is_excluded, std::string* lines) {
  absl::StrAppend(lines, is_excluded ? "^" : "", oid.ToHex(), "\n");
}

class Repacking {
 public:
  Repacking(storage::FileSystem& fs, const RepackRequest& request, const ObjectPackingOptions& options)
      : fs_(fs), request_(request), options_(options) {}

  absl::StatusOr<RepackedObjects> Run() {
    REPOTXN_ASSIGN_OR_RETURN(snapshot_, fs_.AbsolutePath(request_.snapshot));
    for (const std::string& name : request_.packs) {
      REPOTXN_ASSIGN_OR_RETURN(OldPack pack, OpenOldPack(fs_, request_.objects / "pack", name, options_.format, request_.now));
      pack.is_searched = !std::ranges::binary_search(request_.unsearched, name);
      packs_.push_back(std::move(pack));
    }
    REPOTXN_ASSIGN_OR_RETURN(own_, CollectOwn(packs_));
    REPOTXN_RETURN_IF_ERROR(MarkBorrowed());
    REPOTXN_ASSIGN_OR_RETURN(exclusions_, ExcludeBorrowedHistory());
    REPOTXN_RETURN_IF_ERROR(MarkReachable());
    KeepYoungBorrowed();
    REPOTXN_RETURN_IF_ERROR(MarkExpired());
    RepackedObjects result;
    result.borrowed = own_.With(Fate::kBorrowed);
    result.expired = own_.With(Fate::kExpired);
    if (request_.is_incremental) {
      REPOTXN_RETURN_IF_ERROR(KeepIndexedPacks());
      REPOTXN_RETURN_IF_ERROR(KeepLargePacks());
    }
    for (const OldPack& pack : packs_) (pack.is_kept ? result.kept_packs : sources_).push_back(pack.name);
    REPOTXN_RETURN_IF_ERROR(PackReachable(&result));
    REPOTXN_RETURN_IF_ERROR(PackCruft(&result));
    REPOTXN_RETURN_IF_ERROR(ProveClosure(result));
    REPOTXN_RETURN_IF_ERROR(VerifyRemainingCopies(result));
    return result;
  }

 private:
  // An object is dropped when a kept pack or a pool has it too. That copy has not been read, and may be damaged.
  absl::Status VerifyRemainingCopies(const RepackedObjects& result) {
    if (result.kept_packs.size() == packs_.size()) return absl::OkStatus();
    const ReadPacer cancel = [this](int64_t) { return storage::WaitLimit{.cancellation = options_.cancellation}.Check(); };
    for (const std::string& name : result.kept_packs) {
      REPOTXN_RETURN_IF_ERROR(VerifyPackFile(fs_, request_.objects / "pack", name, PathKind::kPack, cancel));
    }
    if (result.borrowed.empty() || AreIntactInAlternates(result.borrowed)) return absl::OkStatus();
    for (const StorePath& pool : request_.alternates) {
      REPOTXN_RETURN_IF_ERROR(VerifyFilesHolding(fs_, pool, result.borrowed, cancel));
    }
    return absl::OkStatus();
  }

  // False also if it cannot tell.
  bool AreIntactInAlternates(const std::vector<ObjectId>& ids) const {
    if (!request_.stays_out_of_alternates || ids.size() > kHashedCopiesMax) return false;
    std::shared_ptr<ObjectLookup> lookup;
    for (const StorePath& pool : request_.alternates) {
      lookup = ObjectLookup::WithQuarantine(std::move(lookup), &fs_, pool,
                                            {.format = options_.format, .is_condemned = options_.is_condemned});
    }
    return std::all_of(ids.begin(), ids.end(), [&](const ObjectId& oid) {
      const auto object = lookup->Read(oid);
      return object.ok() && HashObject(options_.format, object->type, object->content).value_or(ObjectId()) == oid;
    });
  }

  // Revisions that exclude the borrowed parents of own commits. An alternate has all that they reach, so no object that is
  // only here can be hidden by them.
  absl::StatusOr<std::string> ExcludeBorrowedHistory() const {
    std::string lines;
    if (!request_.stays_out_of_alternates || request_.is_chain_shallow || borrowed_ == nullptr) return lines;
    absl::flat_hash_set<ObjectId> boundary;
    const auto visit = [&](const ObjectId&, ObjectType type, absl::Span<const ObjectId> links) -> absl::Status {
      if (type == ObjectType::kTree) return absl::OkStatus();
      // The first link of a commit is its tree.
      for (const ObjectId& link : links.subspan(type == ObjectType::kCommit && !links.empty() ? 1 : 0)) {
        REPOTXN_ASSIGN_OR_RETURN(const bool is_borrowed, borrowed_->Holds(link));
        if (is_borrowed && !own_.Find(link) && boundary.insert(link).second) AddRevision(link, /*is_excluded=*/true, &lines);
      }
      return storage::WaitLimit{.cancellation = options_.cancellation}.Check();
    };
    for (const std::string& name : request_.packs) {
      const absl::Status read = VisitPackLinks(fs_, request_.objects / "pack", name, options_.format, ShallowCommits(), visit);
      // With fewer exclusions the walk only takes longer, and it gives the verdict on any damage.
      if (absl::IsCancelled(read)) return read;
    }
    return lines;
  }

  absl::Status MarkBorrowed() {
    if (request_.alternates.empty()) return absl::OkStatus();
    REPOTXN_ASSIGN_OR_RETURN(borrowed_,
                             ObjectSet::Open(fs_, request_.alternates, options_.format, options_.is_condemned));
    const auto is_condemned_or_cruft = [this](const StorePath& file) {
      if (options_.is_condemned && options_.is_condemned(file)) return true;
      const GitPath name = ClassifyInPacks(file.Name());
      if (name.kind != PathKind::kPack) return false;
      return storage::Exists(fs_, file.Parent() / PackFileName(name.pack, PathKind::kCruftTimes)).value_or(true);
    };
    REPOTXN_ASSIGN_OR_RETURN(const auto ordinary,
                             ObjectSet::Open(fs_, request_.alternates, options_.format, is_condemned_or_cruft));
    for (size_t i = 0; i < own_.ids.size(); ++i) {
      REPOTXN_ASSIGN_OR_RETURN(const bool is_borrowed, borrowed_->Holds(own_.ids[i]));
      if (!is_borrowed) continue;
      if (std::binary_search(request_.never_borrowed.begin(), request_.never_borrowed.end(), own_.ids[i])) continue;
      if (IsYoung(i)) {
        has_young_borrowed_ = true;
        // If a ref leaves the object during this repack, only the alternate's older cruft time would remain.
        REPOTXN_ASSIGN_OR_RETURN(const bool is_ordinary, ordinary->Holds(own_.ids[i]));
        if (!is_ordinary) continue;
      }
      own_.fates[i] = Fate::kBorrowed;
    }
    return absl::OkStatus();
  }

  bool IsYoung(size_t i) const {
    if (request_.expire_before == absl::InfiniteFuture()) return false;
    return request_.expire_before == absl::InfinitePast() || own_.times[i] >= SecondsOf(request_.expire_before);
  }

  // Step 1; the names go with the ids to the packer.
  absl::Status MarkReachable() {
    std::string lines;
    const bool walks_all = request_.is_chain_shallow || has_young_borrowed_;
    for (const ObjectId& tip : request_.tips) {
      const bool is_own = own_.Find(tip).has_value();
      bool is_borrowed = false;
      if (borrowed_ != nullptr) {
        REPOTXN_ASSIGN_OR_RETURN(is_borrowed, borrowed_->Holds(tip));
      }
      if (!is_own && !is_borrowed && tip == EmptyTree(options_.format)) continue;  // needs nothing to be there
      if (is_borrowed && !walks_all) continue;
      if (is_borrowed && !is_own && request_.stays_out_of_alternates && !request_.is_chain_shallow) continue;
      if (!is_own && !is_borrowed) return WithDetail(absl::DataLossError("a referenced object is missing"), "oid", tip.ToHex());
      AddRevision(tip, /*is_excluded=*/false, &lines);
      roots_.push_back(tip);
    }
    if (lines.empty()) return absl::OkStatus();
    if (request_.alternates.empty() && !request_.is_chain_shallow) {
      absl::Status walked = WalkInProcess();
      if (walked.ok() || absl::IsCancelled(walked)) return walked;
      // What was marked so far is reachable, so Git only adds to it.
    }
    lines += exclusions_;
    return WalkObjects(snapshot_, TextSource(std::move(lines)), options_, [&](const ObjectId& oid, absl::string_view path) {
      if (const auto at = own_.Find(oid)) Meet(*at, path);
      return absl::OkStatus();
    });
  }

  absl::Status WalkInProcess() {
    REPOTXN_ASSIGN_OR_RETURN(const auto table, PackTable::Open(fs_, request_.objects / "pack", request_.packs,
                                                               options_.format, options_.cancellation));
    if (table->count() != own_.ids.size()) return absl::DataLossError("a pack index changed while it was read");
    // Both list the same ids in the same order.
    std::vector<uint32_t> places(table->count());
    for (uint32_t at = 0; at < table->count(); ++at) places[table->by_id()[at]] = at;
    return ReachabilityWalk(table.get(), [&](uint32_t object, absl::string_view path) { Meet(places[object], path); })
        .VisitAll(roots_);
  }

  void Meet(size_t at, absl::string_view path) {
    own_.is_met[at] = true;
    if (own_.fates[at] != Fate::kUnreachable) return;
    own_.fates[at] = Fate::kReachable;
    reachable_.push_back(at);
    path = path.substr(0, path.find('\n'));
    absl::StrAppend(&paths_, path.substr(path.size() - std::min(path.size(), kPathSuffixBytes)), "\n");
  }

  // The bytes of the unreachable objects in an ordinary pack. Nothing if the pack has to be rewritten: it holds an object
  // that must go, or it is a cruft pack whose objects or times have changed.
  absl::StatusOr<std::optional<int64_t>> GarbageIn(const OldPack& pack) const {
    bool can_stay = true;
    const auto is_garbage = [&](const ObjectId& oid, int64_t row) {
      const size_t at = *own_.Find(oid);
      const bool is_unreachable = own_.fates[at] == Fate::kUnreachable;
      if (pack.times) {
        can_stay = can_stay && is_unreachable && pack.TimeOf(row) == own_.times[at];
        return false;
      }
      can_stay = can_stay && (own_.fates[at] == Fate::kReachable || (is_unreachable && !request_.collects_all_garbage));
      return is_unreachable;
    };
    REPOTXN_ASSIGN_OR_RETURN(const int64_t garbage, StoredBytesOf(pack, is_garbage));
    return can_stay ? std::optional(garbage) : std::nullopt;
  }

  // Keeps all of `packs` or none.
  absl::Status KeepIfWorthIt(const std::vector<OldPack*>& packs) {
    int64_t bytes = 0, garbage = 0;
    for (const OldPack* pack : packs) bytes += pack->bytes;
    if (bytes < kKeptPackBytesMin || !std::ranges::all_of(packs, &OldPack::is_searched)) return absl::OkStatus();
    for (const OldPack* pack : packs) {
      REPOTXN_ASSIGN_OR_RETURN(const std::optional<int64_t> more, GarbageIn(*pack));
      if (!more) return absl::OkStatus();
      garbage += *more;
    }
    if (garbage > bytes / kKeptGarbageDivisor) return absl::OkStatus();
    for (OldPack* pack : packs) {
      pack->is_kept = true;
      REPOTXN_RETURN_IF_ERROR(pack->index->ForEach([&](const ObjectId& oid, int64_t) {
        own_.is_in_kept_pack[*own_.Find(oid)] = true;
        return absl::OkStatus();
      }));
    }
    return absl::OkStatus();
  }

  // Removing any one of them would remove the multi-pack-index and its bitmap.
  absl::Status KeepIndexedPacks() {
    const std::vector<std::string> names = PacksOfCurrentIndex(fs_, request_.objects.Parent(), request_.packs, options_.format);
    std::vector<OldPack*> indexed;
    for (OldPack& pack : packs_) {
      if (std::binary_search(names.begin(), names.end(), pack.name)) indexed.push_back(&pack);
    }
    return KeepIfWorthIt(indexed);
  }

  absl::Status KeepLargePacks() {
    std::vector<OldPack*> others;
    for (OldPack& pack : packs_) {
      if (!pack.is_kept) others.push_back(&pack);
    }
    std::stable_sort(others.begin(), others.end(), [](const OldPack* a, const OldPack* b) { return a->bytes < b->bytes; });
    int64_t smaller_ordinary = 0, smaller_cruft = 0;
    for (OldPack* pack : others) {
      int64_t& smaller = pack->times ? smaller_cruft : smaller_ordinary;
      if (pack->bytes >= kKeptPackGrowth * smaller) REPOTXN_RETURN_IF_ERROR(KeepIfWorthIt({pack}));
      smaller += pack->bytes;
    }
    return absl::OkStatus();
  }

  // Nobody needs it here, so nothing would keep it there: its grace is counted here.
  void KeepYoungBorrowed() {
    if (!has_young_borrowed_) return;
    for (size_t i = 0; i < own_.ids.size(); ++i) {
      if (own_.fates[i] == Fate::kBorrowed && !own_.is_met[i] && IsYoung(i)) own_.fates[i] = Fate::kUnreachable;
    }
  }

  // Steps 2 and 3.
  absl::Status MarkExpired() {
    if (request_.expire_before == absl::InfinitePast() && request_.expiring.empty()) return absl::OkStatus();
    const bool expires_all = request_.expire_before == absl::InfiniteFuture();
    const uint32_t cut_off = SecondsOf(request_.expire_before);
    std::string young;
    bool has_old = false;
    for (size_t i = 0; i < own_.ids.size(); ++i) {
      if (own_.fates[i] != Fate::kUnreachable) continue;
      if ((expires_all || own_.times[i] < cut_off || std::ranges::binary_search(request_.expiring, own_.ids[i])) &&
          !std::binary_search(request_.unexpiring.begin(), request_.unexpiring.end(), own_.ids[i])) {
        own_.fates[i] = Fate::kExpired;
        has_old = true;
      } else {
        AddRevision(own_.ids[i], /*is_excluded=*/false, &young);
      }
    }
    if (!has_old || young.empty()) return absl::OkStatus();
    for (const ObjectId& root : roots_) AddRevision(root, /*is_excluded=*/true, &young);
    young += exclusions_;
    const absl::Status walked =
        WalkObjects(snapshot_, TextSource(std::move(young)), options_, [&](const ObjectId& oid, absl::string_view) {
          const auto at = own_.Find(oid);
          if (at && own_.fates[*at] == Fate::kExpired) own_.fates[*at] = Fate::kUnreachable;
          return absl::OkStatus();
        });
    return absl::IsDataLoss(walked) ? KeepWhatYoungGarbageNeeds() : walked;
  }

  // Git stops at a commit or tag that is cut short, but its links can still be read. Unlike Git's walk, this reads the
  // expired objects too.
  absl::Status KeepWhatYoungGarbageNeeds() {
    absl::flat_hash_map<ObjectId, std::vector<size_t>> expired_links;
    REPOTXN_RETURN_IF_ERROR(ScanUnreachableAnd(
        Fate::kExpired, [&](const ObjectId& oid, ObjectType, absl::Span<const ObjectId> links) {
          for (const ObjectId& link : links) {
            const auto at = own_.Find(link);
            if (at && own_.fates[*at] == Fate::kExpired) expired_links[oid].push_back(*at);
          }
          return absl::OkStatus();
        }));
    std::vector<ObjectId> kept = own_.With(Fate::kUnreachable);
    for (size_t i = 0; i < kept.size(); ++i) {
      for (const size_t at : expired_links[kept[i]]) {
        if (std::exchange(own_.fates[at], Fate::kUnreachable) == Fate::kExpired) kept.push_back(own_.ids[at]);
      }
    }
    return absl::OkStatus();
  }

  // The old pack that holds just the `count` objects of `fate`, cruft or not, with their times; null: none.
  absl::StatusOr<const OldPack*> FindSame(Fate fate, int64_t count) const {
    for (const OldPack& pack : packs_) {
      if (pack.index->count() != count || pack.times.has_value() != (fate == Fate::kUnreachable)) continue;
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

  // The reachable objects that are in no kept pack, in the order of the walk.
  std::vector<ObjectAtPath> ReachableToPack() const {
    std::vector<ObjectAtPath> objects;
    absl::string_view paths = paths_;
    for (const size_t at : reachable_) {
      const absl::string_view path = paths.substr(0, paths.find('\n'));
      paths.remove_prefix(path.size() + 1);
      if (!own_.is_in_kept_pack[at]) objects.push_back({at, path});
    }
    return objects;
  }

  // Only `objects` count, so that a repack which would free a full disk is not refused.
  absl::Status AnnounceWrite(const std::vector<ObjectAtPath>& objects, bool has_scratch_pack) const {
    if (!request_.before_writing) return absl::OkStatus();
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
      if (pack.is_kept) continue;
      REPOTXN_ASSIGN_OR_RETURN(const int64_t stored, StoredBytesOf(pack, take));
      bytes += has_scratch_pack && !pack.is_searched ? 2 * stored : stored;
    }
    return request_.before_writing(bytes, std::ssize(objects));
  }

  // Packs `objects`, and searches those that no searched pack has.
  absl::StatusOr<PackedObjects> Write(Fate fate, std::vector<ObjectAtPath> objects) {
    const auto unsearched_end =
        std::stable_partition(objects.begin(), objects.end(), [this](const ObjectAtPath& each) { return !own_.is_searched[each.at]; });
    ObjectPackingOptions options = options_;
    // If all are to be searched, one pass does it.
    if (unsearched_end == objects.end()) options.reuses_entries = false;
    REPOTXN_RETURN_IF_ERROR(AnnounceWrite(objects, /*has_scratch_pack=*/options.reuses_entries));
    REPOTXN_ASSIGN_OR_RETURN(const auto list, IdFile::Create(&fs_, request_.snapshot / "packed-objects"));
    REPOTXN_ASSIGN_OR_RETURN(const auto fresh, IdFile::Create(&fs_, request_.snapshot / "fresh-objects"));
    for (auto each = objects.begin(); each != objects.end(); ++each) {
      REPOTXN_RETURN_IF_ERROR(list->Append(own_.ids[each->at], each->path));
      if (options.reuses_entries && each < unsearched_end) REPOTXN_RETURN_IF_ERROR(fresh->Append(own_.ids[each->at], each->path));
    }
    REPOTXN_RETURN_IF_ERROR(fresh->Finish());
    REPOTXN_RETURN_IF_ERROR(list->Finish());
    return WithFreshDeltas(fs_, request_.snapshot, *fresh, options, [&] {
      if (fate == Fate::kReachable) return RewritePacks(fs_, request_.snapshot, *list, request_.objects / "pack", sources_, options);
      // Garbage that Git cannot parse must not stop the repack. ProveClosure() checks the links.
      options.checks_links = false;
      return PackIdFile(fs_, request_.snapshot, *list, options);
    });
  }

  // Returns the name of a new pack of `objects`, which are of `fate`; empty if an old pack serves.
  absl::StatusOr<std::string> PackOrKeep(Fate fate, std::vector<ObjectAtPath> objects, RepackedObjects* result) {
    if (objects.empty()) return "";
    REPOTXN_ASSIGN_OR_RETURN(const OldPack* const same, FindSame(fate, std::ssize(objects)));
    if (same == nullptr || (!same->is_searched && same->bytes > 2 * kSearchGainBytesMin)) {
      REPOTXN_ASSIGN_OR_RETURN(const PackedObjects packed, Write(fate, std::move(objects)));
      if (same == nullptr) return packed.pack_name;
      REPOTXN_ASSIGN_OR_RETURN(const storage::FileInfo written, fs_.Stat(request_.snapshot / PackFilePath(packed.pack_name, PathKind::kPack)));
      if (same->bytes - written.size >= kSearchGainBytesMin) return packed.pack_name;
      result->searched_packs.push_back(same->name);
    }
    result->kept_packs.push_back(same->name);
    return "";
  }

  absl::Status PackReachable(RepackedObjects* result) {
    result->reachable = std::ssize(reachable_);
    REPOTXN_ASSIGN_OR_RETURN(result->reachable_pack, PackOrKeep(Fate::kReachable, ReachableToPack(), result));
    return absl::OkStatus();
  }

  absl::Status PackCruft(RepackedObjects* result) {
    std::vector<ObjectId> ids = own_.With(Fate::kUnreachable);
    result->cruft = static_cast<int64_t>(ids.size());
    std::erase_if(ids, [this](const ObjectId& oid) -> bool { return own_.is_in_kept_pack[*own_.Find(oid)]; });
    std::vector<ObjectAtPath> objects;
    objects.reserve(ids.size());
    for (const ObjectId& oid : ids) objects.push_back({*own_.Find(oid)});
    REPOTXN_ASSIGN_OR_RETURN(const std::string name, PackOrKeep(Fate::kUnreachable, std::move(objects), result));
    if (name.empty()) return absl::OkStatus();
    const StorePath packs = request_.snapshot / "objects/pack";
    REPOTXN_ASSIGN_OR_RETURN(
        const auto index, PackIndex::Open(fs_, packs / PackFileName(name, PathKind::kPackIndex), options_.format));
    REPOTXN_ASSIGN_OR_RETURN(const std::string checksum, index->PackChecksum());
    std::vector<uint32_t> times;
    times.reserve(ids.size());
    for (const ObjectId& oid : ids) times.push_back(own_.times[*own_.Find(oid)]);
    REPOTXN_RETURN_IF_ERROR(storage::WriteFile(fs_, packs / PackFileName(name, PathKind::kCruftTimes),
                                               FormatCruftTimes(times, checksum, options_.format), 0444));
    result->cruft_pack = name;
    return absl::OkStatus();
  }

  // Reads the links of the unreachable objects and those of the `other` fate.
  absl::Status ScanUnreachableAnd(Fate other, const LinkVisitor& visit) {
    const auto kept = IdFile::Create(&fs_, request_.snapshot / "kept-objects");
    REPOTXN_RETURN_IF_ERROR(kept.status());
    for (size_t i = 0; i < own_.ids.size(); ++i) {
      if (own_.fates[i] == other || own_.fates[i] == Fate::kUnreachable) {
        REPOTXN_RETURN_IF_ERROR((*kept)->Append(own_.ids[i]));
      }
    }
    REPOTXN_RETURN_IF_ERROR((*kept)->Finish());
    LinkScan scan;
    scan.repository = snapshot_;
    scan.format = options_.format;
    scan.timeout = options_.timeout;
    scan.lock_fd = options_.lock_fd;
    scan.cancellation = options_.cancellation;
    scan.program = options_.program;
    REPOTXN_ASSIGN_OR_RETURN(scan.shallow, ReadShallow(fs_, request_.snapshot, options_.format));
    REPOTXN_ASSIGN_OR_RETURN(InputSource lines, (*kept)->Lines());
    return ScanLinks(scan, std::move(lines), visit);
  }

  // Step 5.
  absl::Status ProveClosure(const RepackedObjects& result) {
    if (result.expired.empty()) return absl::OkStatus();
    return ScanUnreachableAnd(Fate::kReachable, [&](const ObjectId& oid, ObjectType, absl::Span<const ObjectId> links) {
      for (const ObjectId& link : links) {
        const auto at = own_.Find(link);
        if (at && own_.fates[*at] == Fate::kExpired) {
          return WithDetail(
              absl::InternalError("a retained object refers to one that would be removed"), "oid",
              oid.ToHex());
        }
      }
      return absl::OkStatus();
    });
  }

  storage::FileSystem& fs_;
  const RepackRequest& request_;
  const ObjectPackingOptions& options_;
  std::string snapshot_;
  std::vector<OldPack> packs_;
  OwnObjects own_;
  std::unique_ptr<ObjectSet> borrowed_;  // null: nothing is
  bool has_young_borrowed_ = false;
  std::string exclusions_;               // for every walk
  std::vector<ObjectId> roots_;          // tips that were walked from
  std::vector<size_t> reachable_;        // places in own_, in the order of the walk
  std::string paths_;                    // one line for each of them
  std::vector<std::string> sources_;     // packs that an incremental repack does not keep
};

}  // namespace

absl::StatusOr<RepackedObjects> RepackObjects(storage::FileSystem& fs, const RepackRequest& request,
                                              const ObjectPackingOptions& options) {
  return Repacking(fs, request, options).Run();
}

}  // namespace repotxn::objects
