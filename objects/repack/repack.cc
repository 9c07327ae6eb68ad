#include "objects/repack/repack.h"

#include <algorithm>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <utility>

#include "absl/container/flat_hash_map.h"
#include "absl/container/flat_hash_set.h"
#include "absl/functional/function_ref.h"
#include "absl/strings/str_cat.h"
#include "objects/error_detail.h"
#include "objects/format/git_path.h"
#include "objects/format/object_hash.h"
#include "objects/format/pack_index.h"
#include "objects/format/size_thresholds.h"
#include "objects/read/file_check.h"
#include "objects/read/object_links.h"
#include "objects/read/object_lookup.h"
#include "objects/read/object_set.h"
#include "objects/read/pack_table.h"
#include "objects/read/reachability.h"
#include "objects/repack/index_coverage.h"
#include "objects/repack/path_hints.h"
#include "objects/repack/repack_writer.h"
#include "objects/repack/unused_copies.h"
#include "objects/repack/whole_history.h"
#include "storage/base/check.h"
#include "storage/status_macros.h"

namespace repotxn::objects {
namespace {

using repack::Fate;
using repack::ObjectAtPath;
using repack::OldPack;
using repack::WhenShort;
using storage::StorePath;

// An incremental repack keeps a large pack if it is kKeptPackGrowth times as large as all smaller ones
// together and at most one part in kKeptGarbageDivisor of it is unreachable.
constexpr int64_t kKeptPackGrowth = 2;
constexpr int64_t kKeptGarbageDivisor = 8;

bool Goes(Fate fate) { return fate == Fate::kExpired || fate == Fate::kBorrowed; }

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
      REPOTXN_ASSIGN_OR_RETURN(OldPack pack, repack::OpenOldPack(fs_, request_.objects / "pack", name, options_.format, request_.now));
      pack.is_searched = !std::ranges::binary_search(request_.unsearched, name);
      packs_.push_back(std::move(pack));
    }
    REPOTXN_ASSIGN_OR_RETURN(own_, CollectOwn(packs_));
    REPOTXN_RETURN_IF_ERROR(MarkBorrowed());
    REPOTXN_RETURN_IF_ERROR(MarkReachable());
    REPOTXN_RETURN_IF_ERROR(KeepWholeHistory());
    REPOTXN_RETURN_IF_ERROR(KeepYoungBorrowed());
    REPOTXN_RETURN_IF_ERROR(MarkExpired());
    REPOTXN_ASSIGN_OR_RETURN(const int64_t replaced_garbage, LeaveOutReplacedPacks());
    if (request_.is_incremental) {
      REPOTXN_RETURN_IF_ERROR(KeepIndexedPacks());
      REPOTXN_RETURN_IF_ERROR(KeepLargePacks());
      REPOTXN_RETURN_IF_ERROR(KeepPacksOfGarbage(SizeAt(Threshold::kKeptPackBytes)));
    }
    REPOTXN_ASSIGN_OR_RETURN(RepackedObjects result, Write(WhenShort::kGiveUp));
    if (!result.put_off.ok() && (!copies_.objects.empty() || !held_copies_.empty())) {
      // The copies only make clones faster, so they wait for room and hold up nothing else.
      copies_ = {};
      for (const size_t at : held_copies_) {
        if (!own_.is_in_kept_pack[at]) own_.fates[at] = Fate::kBorrowed;
      }
      REPOTXN_ASSIGN_OR_RETURN(result, Write(WhenShort::kGiveUp));
    }
    if (!result.put_off.ok()) {
      if (!request_.does_what_fits) return result.put_off;
      const bool removes = std::ranges::any_of(own_.fates, Goes);
      REPOTXN_ASSIGN_OR_RETURN(result, removes ? RemoveWhatFits() : RewriteWhatFits());
    }
    result.borrowed = own_.With(Fate::kBorrowed);
    result.expired = own_.With(Fate::kExpired);
    result.copied = std::ssize(copies_.objects);
    result.reachable = std::ranges::count(own_.fates, Fate::kReachable) + result.copied;
    result.cruft = std::ranges::count(own_.fates, Fate::kUnreachable) - replaced_garbage;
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

  std::shared_ptr<ObjectLookup> LookupOf(const StorePath& directory, std::shared_ptr<ObjectLookup> next) const {
    return ObjectLookup::WithQuarantine(std::move(next), &fs_, directory, {.format = options_.format, .list_packs = options_.list_packs});
  }

  // False also if it cannot tell.
  bool AreIntactInAlternates(const std::vector<ObjectId>& ids) const {
    if (!request_.stays_out_of_alternates || Reaches(std::ssize(ids), Threshold::kUnhashedCopies)) return false;
    std::shared_ptr<ObjectLookup> lookup;
    for (const StorePath& pool : request_.alternates) lookup = LookupOf(pool, std::move(lookup));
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
      // The first link of a commit is its tree.
      for (const ObjectId& link : links.subspan(type == ObjectType::kCommit && !links.empty() ? 1 : 0)) {
        REPOTXN_ASSIGN_OR_RETURN(const bool is_borrowed, borrowed_->Holds(link));
        if (is_borrowed && !own_.Find(link) && boundary.insert(link).second) AddRevision(link, /*is_excluded=*/true, &lines);
      }
      return storage::WaitLimit{.cancellation = options_.cancellation}.Check();
    };
    const auto table = PackTable::Open(fs_, request_.objects / "pack", request_.packs, options_.format, options_.cancellation);
    const absl::Status read = table.ok() ? (*table)->VisitLinks(/*with_trees=*/false, visit) : table.status();
    // With fewer exclusions the walk only takes longer, and it gives the verdict on any damage.
    if (absl::IsCancelled(read)) return read;
    return lines;
  }

  absl::Status MarkBorrowed() {
    if (request_.alternates.empty()) return absl::OkStatus();
    REPOTXN_ASSIGN_OR_RETURN(borrowed_,
                             ObjectSet::Open(fs_, request_.alternates, options_.format, options_.list_packs));
    const PackLister without_cruft = Hiding(OrDirectory(fs_, options_.list_packs), &ListedPack::is_cruft);
    REPOTXN_ASSIGN_OR_RETURN(const auto ordinary,
                             ObjectSet::Open(fs_, request_.alternates, options_.format, without_cruft));
    for (size_t i = 0; i < own_.ids.size(); ++i) {
      REPOTXN_ASSIGN_OR_RETURN(const bool is_borrowed, borrowed_->Holds(own_.ids[i]));
      if (!is_borrowed) continue;
      if (std::binary_search(request_.never_borrowed.begin(), request_.never_borrowed.end(), own_.ids[i])) continue;
      if (request_.keeps_copies) {
        young_borrowed_.push_back(i);
        continue;
      }
      if (IsYoung(i)) {
        young_borrowed_.push_back(i);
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
    return request_.expire_before == absl::InfinitePast() || own_.times[i] >= repack::SecondsOf(request_.expire_before);
  }

  // Step 1; the names go with the ids to the packer.
  absl::Status MarkReachable() {
    may_outgrow_ = request_.whole_history_bytes_max > 0 && borrowed_ != nullptr && !request_.is_chain_shallow &&
                   Reaches(std::ranges::count(own_.fates, Fate::kUnreachable), Threshold::kOutgrowingObjects);
    const bool walks_all = request_.is_chain_shallow || !young_borrowed_.empty() || may_outgrow_;
    is_listed_.assign(own_.ids.size(), false);
    for (const ObjectId& tip : request_.tips) {
      const bool is_own = own_.Find(tip).has_value();
      bool is_borrowed = false;
      if (borrowed_ != nullptr) {
        REPOTXN_ASSIGN_OR_RETURN(is_borrowed, borrowed_->Holds(tip));
      }
      if (!is_own && !is_borrowed && tip == EmptyTree(options_.format)) continue;  // needs nothing to be there
      if (is_borrowed && !walks_all) continue;
      if (!is_own && may_outgrow_) beyond_.insert(tip);
      if (is_borrowed && !is_own && request_.stays_out_of_alternates && !request_.is_chain_shallow) continue;
      if (!is_own && !is_borrowed) return WithDetail(absl::DataLossError("a referenced object is missing"), "oid", tip.ToHex());
      roots_.push_back(tip);
    }
    if (roots_.empty()) return absl::OkStatus();
    if (!request_.is_chain_shallow) {
      absl::Status walked = WalkInProcess();
      if (walked.ok()) return MeetCopiesOfBorrowed();
      if (absl::IsCancelled(walked)) return walked;
      // What was marked so far is reachable, so Git only adds to it. But the walk has not finished the trees that it met.
      own_.is_met.assign(own_.ids.size(), false);
      may_outgrow_ = false;
    }
    REPOTXN_ASSIGN_OR_RETURN(exclusions_, ExcludeBorrowedHistory());
    return WalkWithGit();
  }

  // The walk has ended at the alternates. Beyond them it would find only copies of their objects, which are kept while they are
  // young and seem unreachable. Most are the bases of thin pushes, and lie in the trees of the first borrowed commits.
  absl::Status MeetCopiesOfBorrowed() {
    const auto are_all_met = [this] { return std::ranges::all_of(young_borrowed_, [this](size_t at) -> bool { return own_.is_met[at]; }); };
    std::string trees;
    for (const ObjectId& commit : boundary_) absl::StrAppend(&trees, commit.ToHex(), "^{tree}\n");
    if (!are_all_met() && !trees.empty()) REPOTXN_RETURN_IF_ERROR(WalkLines(std::move(trees)));
    return request_.stays_out_of_alternates || are_all_met() ? absl::OkStatus() : WalkFrom(roots_);
  }

  // Git would list the trees and files that borrowers name first and without their paths, so they get a walk of their own.
  absl::Status WalkWithGit() {
    const auto lookup = LookupOf(request_.objects, nullptr);
    std::vector<ObjectId> history, contents;
    for (const ObjectId& root : roots_) {
      const ObjectType type = own_.Find(root) ? lookup->Type(root).value_or(ObjectType::kCommit) : ObjectType::kCommit;
      (type == ObjectType::kTree || type == ObjectType::kBlob ? contents : history).push_back(root);
    }
    REPOTXN_RETURN_IF_ERROR(WalkFrom(history));
    std::erase_if(contents, [this](const ObjectId& oid) -> bool { return own_.is_met[*own_.Find(oid)]; });
    return WalkFrom(contents);
  }

  absl::Status WalkFrom(const std::vector<ObjectId>& roots) {
    return roots.empty() ? absl::OkStatus() : WalkLines(RevisionLines(roots) + exclusions_);
  }

  absl::Status WalkLines(std::string lines) {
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
    ReachabilityWalk walk(table.get(), [&](uint32_t object, absl::string_view path) { Meet(places[object], path); });
    walk.EndAt([this](const ObjectId& oid, ObjectType type) {
      if (type == ObjectType::kCommit) boundary_.insert(oid);
      if (may_outgrow_) beyond_.insert(oid);
      return borrowed_ != nullptr && borrowed_->Holds(oid).value_or(false);
    });
    std::vector<ObjectId> own_roots = roots_;
    std::erase_if(own_roots, [this](const ObjectId& root) { return !own_.Find(root); });
    return walk.VisitAll(own_roots);
  }

  void Meet(size_t at, absl::string_view path) {
    own_.is_met[at] = true;
    if (is_listed_[at]) return;
    is_listed_[at] = true;
    if (own_.fates[at] == Fate::kUnreachable) own_.fates[at] = Fate::kReachable;
    reachable_.push_back(at);
    absl::StrAppend(&paths_, PathHint(path, options_), "\n");
  }

  absl::Status KeepWholeHistory() {
    if (!may_outgrow_) return absl::OkStatus();
    auto copies = PlanWholeHistory(snapshot_, request_.whole_history_bytes_max, options_, packs_, own_, beyond_,
                                   [this](size_t at, absl::string_view path) { Meet(at, path); });
    // Damage in an alternate must not stop the upkeep of its borrowers.
    if (absl::IsDataLoss(copies.status())) return absl::OkStatus();
    if (!copies.ok() || !*copies) return copies.status();
    copies_ = **std::move(copies);
    for (const size_t at : reachable_) {
      if (std::exchange(own_.fates[at], Fate::kReachable) == Fate::kBorrowed) held_copies_.push_back(at);
    }
    return absl::OkStatus();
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
    if (!Reaches(bytes, Threshold::kKeptPackBytes) || !std::ranges::all_of(packs, &OldPack::is_searched)) return absl::OkStatus();
    for (const OldPack* pack : packs) {
      REPOTXN_ASSIGN_OR_RETURN(const std::optional<int64_t> more, GarbageIn(*pack));
      if (!more) return absl::OkStatus();
      garbage += *more;
    }
    if (garbage > bytes / kKeptGarbageDivisor) return absl::OkStatus();
    for (OldPack* pack : packs) REPOTXN_RETURN_IF_ERROR(Keep(pack));
    return absl::OkStatus();
  }

  // All objects of the pack stay with it.
  absl::Status Keep(OldPack* pack) {
    pack->is_kept = true;
    return pack->index->ForEach([&](const ObjectId& oid, int64_t row) {
      const size_t at = *own_.Find(oid);
      // A cruft pack does not stand in for a younger copy, or the object would expire early.
      if (!pack->times || pack->TimeOf(row) == own_.times[at]) own_.is_in_kept_pack[at] = true;
      if (Goes(own_.fates[at])) own_.fates[at] = own_.is_met[at] ? Fate::kReachable : Fate::kUnreachable;
      return absl::OkStatus();
    });
  }

  // Unlike a kept pack, a replaced one cannot stand in for a copy in another pack. Returns the number of unreachable objects
  // that are left out.
  absl::StatusOr<int64_t> LeaveOutReplacedPacks() {
    if (request_.replaced_packs.empty()) return 0;
    REPOTXN_DCHECK(!request_.is_incremental && !request_.does_what_fits);
    own_.is_in_kept_pack.assign(own_.ids.size(), true);
    for (OldPack& pack : packs_) {
      pack.is_kept = std::ranges::find(request_.replaced_packs, pack.name) != request_.replaced_packs.end();
      if (pack.is_kept) continue;
      REPOTXN_RETURN_IF_ERROR(pack.index->ForEach([this](const ObjectId& oid, int64_t) {
        own_.is_in_kept_pack[*own_.Find(oid)] = false;
        return absl::OkStatus();
      }));
    }
    int64_t garbage = 0;
    for (size_t at = 0; at < own_.ids.size(); ++at) {
      if (own_.is_in_kept_pack[at] && own_.fates[at] == Fate::kUnreachable) ++garbage;
    }
    return garbage;
  }

  absl::Status KeepPacksOfGarbage(int64_t bytes_min) {
    for (OldPack& pack : packs_) {
      if (!request_.links_garbage || pack.is_kept || pack.bytes < bytes_min) continue;
      REPOTXN_ASSIGN_OR_RETURN(const int64_t garbage, own_.CountIn(pack, Fate::kUnreachable));
      if (garbage == pack.index->count()) REPOTXN_RETURN_IF_ERROR(Keep(&pack));
    }
    return absl::OkStatus();
  }

  // Removing any one of them would remove the multi-pack-index and its bitmap.
  absl::Status KeepIndexedPacks() {
    std::vector<std::string> all = request_.packs;
    all.insert(all.end(), request_.linked_packs.begin(), request_.linked_packs.end());
    const std::vector<std::string> names = PacksOfCurrentIndex(fs_, request_.objects.Parent(), all, options_.format);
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
  absl::Status KeepYoungBorrowed() {
    if (request_.keeps_copies) return absl::OkStatus();
    const auto is_cruft_there = [this](size_t i) { return own_.fates[i] == Fate::kUnreachable; };
    if (request_.sheds_unused_copies && request_.knows_dropped_tips && std::ranges::any_of(young_borrowed_, is_cruft_there)) {
      REPOTXN_ASSIGN_OR_RETURN(const std::vector<bool> is_older, OlderThanCruftOfAlternates(fs_, request_, options_));
      for (const size_t i : young_borrowed_) {
        if (is_cruft_there(i) && is_older.at(i)) own_.fates[i] = Fate::kBorrowed;
      }
    }
    std::erase_if(young_borrowed_, [this](size_t i) { return own_.fates[i] != Fate::kBorrowed || own_.is_met[i]; });
    std::vector<bool> is_used(own_.ids.size(), true);
    if (request_.sheds_unused_copies && !request_.is_chain_shallow && !young_borrowed_.empty()) {
      auto reached = ReachedByUnexpiring();
      if (!absl::IsDataLoss(reached.status())) {
        REPOTXN_ASSIGN_OR_RETURN(is_used, std::move(reached));
      }
    }
    for (const size_t i : young_borrowed_) {
      if (is_used[i] || std::ranges::binary_search(request_.expiring, own_.ids[i])) own_.fates[i] = Fate::kUnreachable;
    }
    return absl::OkStatus();
  }

  // Marks at least those own objects that an own one of `unexpiring` leads to and the tips do not.
  absl::StatusOr<std::vector<bool>> ReachedByUnexpiring() {
    std::vector<bool> is_reached(own_.ids.size());
    std::string lines;
    for (const ObjectId& oid : request_.unexpiring) {
      if (const auto at = own_.Find(oid); at && !own_.is_met[*at]) AddRevision(oid, /*is_excluded=*/false, &lines);
    }
    if (!lines.empty()) REPOTXN_RETURN_IF_ERROR(WalkGarbage(std::move(lines), [&](size_t at) { is_reached[at] = true; }));
    return is_reached;
  }

  // Shows the own objects that the revisions in `lines` lead to. It may leave out the reachable ones.
  absl::Status WalkGarbage(std::string lines, absl::FunctionRef<void(size_t at)> visit) {
    for (const ObjectId& root : roots_) AddRevision(root, /*is_excluded=*/true, &lines);
    if (exclusions_.empty()) {
      REPOTXN_ASSIGN_OR_RETURN(exclusions_, ExcludeBorrowedHistory());
    }
    lines += exclusions_;
    return WalkObjects(snapshot_, TextSource(std::move(lines)), options_, [&](const ObjectId& oid, absl::string_view) {
      if (const auto at = own_.Find(oid)) visit(*at);
      return absl::OkStatus();
    });
  }

  // Steps 2 and 3.
  absl::Status MarkExpired() {
    if (request_.expire_before == absl::InfinitePast() && request_.expiring.empty()) return absl::OkStatus();
    const bool expires_all = request_.expire_before == absl::InfiniteFuture();
    const uint32_t cut_off = repack::SecondsOf(request_.expire_before);
    std::string young;
    bool has_old = false;
    for (size_t i = 0; i < own_.ids.size(); ++i) {
      if (own_.fates[i] != Fate::kUnreachable) continue;
      const bool is_kept_copy = request_.keeps_copies && std::ranges::binary_search(young_borrowed_, i);
      const bool is_old = !is_kept_copy && (expires_all || own_.times[i] < cut_off);
      if ((is_old || std::ranges::binary_search(request_.expiring, own_.ids[i])) &&
          !std::binary_search(request_.unexpiring.begin(), request_.unexpiring.end(), own_.ids[i])) {
        own_.fates[i] = Fate::kExpired;
        has_old = true;
      } else {
        AddRevision(own_.ids[i], /*is_excluded=*/false, &young);
      }
    }
    if (!has_old || young.empty()) return absl::OkStatus();
    const absl::Status walked = WalkGarbage(std::move(young), [this](size_t at) {
      if (own_.fates[at] == Fate::kExpired) own_.fates[at] = Fate::kUnreachable;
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

  // The reachable objects that are in no kept pack, in the order of the walk.
  std::vector<ObjectAtPath> ReachableToPack() const {
    std::vector<ObjectAtPath> objects;
    absl::string_view paths = paths_;
    for (const size_t at : reachable_) {
      const absl::string_view path = paths.substr(0, paths.find('\n'));
      paths.remove_prefix(path.size() + 1);
      if (own_.fates[at] == Fate::kReachable && !own_.is_in_kept_pack[at]) objects.push_back({at, path});
    }
    return objects;
  }

  absl::StatusOr<RepackedObjects> Write(WhenShort when_short) {
    return repack::RepackWriter(fs_, request_, options_, packs_, own_, copies_, when_short).Write(ReachableToPack());
  }

  // Keeps one pack after the other, those with the most to be copied first, until the rest can be written. `first` is the
  // attempt with all of them.
  absl::StatusOr<RepackedObjects> KeepUntilItFits(RepackedObjects first, WhenShort when_short) {
    const absl::Status put_off = first.put_off;
    RepackedObjects result = std::move(first);
    while (!result.put_off.ok()) {
      std::multimap<int64_t, OldPack*, std::greater<>> by_cost;
      int64_t total = 0;
      for (OldPack& pack : packs_) {
        if (pack.is_kept) continue;
        const auto stays = [this](const ObjectId& oid, int64_t) { return !Goes(own_.fates[*own_.Find(oid)]); };
        REPOTXN_ASSIGN_OR_RETURN(const int64_t bytes, StoredBytesOf(pack, stays));
        by_cost.emplace(bytes, &pack);
        total += bytes;
      }
      if (total == 0) return put_off;
      // An attempt may cost a whole search, so each leaves out at least half of the bytes.
      int64_t kept = 0;
      for (auto next = by_cost.begin(); 2 * kept < total; ++next) {
        REPOTXN_RETURN_IF_ERROR(Keep(next->second));
        kept += next->first;
      }
      if (std::ranges::count(own_.fates, Fate::kExpired) > 0) REPOTXN_RETURN_IF_ERROR(KeepWhatYoungGarbageNeeds());
      REPOTXN_ASSIGN_OR_RETURN(result, Write(when_short));
    }
    result.put_off = put_off;
    return result;
  }

  // Rewrites only the packs from which an object goes.
  absl::StatusOr<RepackedObjects> RemoveWhatFits() {
    for (OldPack& pack : packs_) {
      REPOTXN_ASSIGN_OR_RETURN(const int64_t expired, own_.CountIn(pack, Fate::kExpired));
      REPOTXN_ASSIGN_OR_RETURN(const int64_t borrowed, own_.CountIn(pack, Fate::kBorrowed));
      if (expired + borrowed == 0) REPOTXN_RETURN_IF_ERROR(Keep(&pack));
    }
    REPOTXN_ASSIGN_OR_RETURN(RepackedObjects first, Write(WhenShort::kLeaveOutSearch));
    return KeepUntilItFits(std::move(first), WhenShort::kLeaveOutSearch);
  }

  // No object goes, but a search may shrink the packs, and garbage has to begin to age.
  absl::StatusOr<RepackedObjects> RewriteWhatFits() {
    REPOTXN_RETURN_IF_ERROR(KeepPacksOfGarbage(/*bytes_min=*/0));
    REPOTXN_ASSIGN_OR_RETURN(RepackedObjects first, Write(WhenShort::kMeasure));
    if (first.put_off.ok()) return first;
    // Only the search can gain anything now.
    for (OldPack& pack : packs_) {
      if (pack.is_searched) REPOTXN_RETURN_IF_ERROR(Keep(&pack));
    }
    REPOTXN_ASSIGN_OR_RETURN(RepackedObjects second, request_.unsearched.size() == packs_.size() ? first : Write(WhenShort::kMeasure));
    REPOTXN_ASSIGN_OR_RETURN(RepackedObjects result, KeepUntilItFits(std::move(second), WhenShort::kMeasure));
    result.put_off = first.put_off;
    return result;
  }

  // Reads the links of the unreachable objects and those of the `other` fate.
  absl::Status ScanUnreachableAnd(Fate other, const LinkVisitor& visit) {
    // The list is not stored, so that a prune which writes no pack needs no room.
    std::string lines;
    for (size_t i = 0; i < own_.ids.size(); ++i) {
      if (own_.fates[i] == other || own_.fates[i] == Fate::kUnreachable) AddRevision(own_.ids[i], /*is_excluded=*/false, &lines);
    }
    return ScanLinksIn(fs_, request_.snapshot, options_, TextSource(std::move(lines)), visit);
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
  repack::OwnObjects own_;
  std::unique_ptr<ObjectSet> borrowed_;  // null: nothing is
  std::vector<size_t> young_borrowed_;   // places in own_
  std::set<ObjectId> boundary_;          // borrowed commits at which the walk in this process has ended
  std::string exclusions_;               // for Git's walks
  std::vector<ObjectId> roots_;          // tips that were walked from
  std::vector<size_t> reachable_;        // places in own_, in the order of the walk
  std::string paths_;                    // one line for each of them
  std::vector<bool> is_listed_;          // in reachable_, which also has objects that are given up
  bool may_outgrow_ = false;
  std::set<ObjectId> beyond_;            // with may_outgrow_, all borrowed objects at which the walk has ended
  repack::Copies copies_;
  std::vector<size_t> held_copies_;      // places in own_ that stay only for the sake of a whole history
};

}  // namespace

absl::StatusOr<RepackedObjects> RepackObjects(storage::FileSystem& fs, const RepackRequest& request,
                                              const ObjectPackingOptions& options) {
  return Repacking(fs, request, options).Run();
}

}  // namespace repotxn::objects
