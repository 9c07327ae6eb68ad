#include "txn/forks/link_proof.h"

#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/container/flat_hash_set.h"
#include "absl/strings/str_cat.h"
#include "objects/error_detail.h"
#include "objects/object_type.h"
#include "storage/base/check.h"
#include "storage/status_macros.h"
#include "txn/forks/borrowers_objects.h"
#include "txn/forks/object_listing.h"
#include "txn/staging/link_graph.h"
#include "txn/staging/object_looks.h"
#include "txn/staging/shallow_rules.h"
#include "txn/staging/visible_objects.h"

namespace repotxn::txn {
namespace {

using Moment = ObjectListing::Moment;

// A damaged file has excused no missing parent, and must stay open to its repair.
absl::StatusOr<Boundary> CommittedCuts(RepositoryState& live, wal::Lsn at) {
  auto cuts = ReadCommittedBoundary(live, at);
  return absl::IsDataLoss(cuts.status()) ? Boundary() : cuts;
}

// What one repository can read at one moment.
class ObjectsInReach {
 public:
  ObjectsInReach(std::vector<const ObjectListing*> chain, Moment moment, Boundary cuts)
      : chain_(std::move(chain)), moment_(moment), cuts_(std::move(cuts)) {}

  const std::vector<const ObjectListing*>& chain() const { return chain_; }
  const Boundary& cuts() const { return cuts_; }

  absl::StatusOr<bool> Has(const ObjectId& oid) const {
    if (oid == objects::EmptyTree(oid.format())) return true;
    for (const ObjectListing* listing : chain_) {
      REPOTXN_ASSIGN_OR_RETURN(const bool has, listing->Has(oid, moment_));
      if (has) return true;
    }
    return false;
  }
  absl::StatusOr<std::set<std::string>> PackChecksums() const {
    std::set<std::string> all;
    for (const ObjectListing* listing : chain_) {
      REPOTXN_ASSIGN_OR_RETURN(auto checksums, listing->PackChecksums(moment_));
      all.merge(checksums);
    }
    return all;
  }
  // Whether it has every pack, loose object and cut of `other`, so that whatever was whole there is
  // whole here. An adopted pack may have any name, so this goes by checksums.
  absl::StatusOr<bool> Covers(const ObjectsInReach& other) const {
    REPOTXN_ASSIGN_OR_RETURN(const auto ours, PackChecksums());
    REPOTXN_ASSIGN_OR_RETURN(const auto theirs, other.PackChecksums());
    if (!absl::c_includes(ours, theirs) || !absl::c_includes(cuts_, other.cuts_)) return false;
    for (const ObjectListing* listing : other.chain_) {
      for (const ObjectId& oid : listing->loose()) {
        REPOTXN_ASSIGN_OR_RETURN(const bool has, Has(oid));
        if (!has) return false;
      }
    }
    return true;
  }
  bool IsCut(const objects::OuterLink& link) const {
    return link.is_parent && cuts_.contains(link.from);
  }
  // Whether it has the link and lacks its target. An empty `from` stands for one of its refs.
  absl::StatusOr<bool> IsBroken(const objects::OuterLink& link) const {
    if (IsCut(link)) return false;
    REPOTXN_ASSIGN_OR_RETURN(const bool has_target, Has(link.to));
    if (has_target) return false;
    return link.from.empty() ? true : Has(link.from);
  }

 private:
  std::vector<const ObjectListing*> chain_;
  Moment moment_;
  Boundary cuts_;
};

// Lists each repository once for all that read from it. It declares no reads, because the proof
// must not abort a transaction that has no conflict.
class ChainListings {
 public:
  explicit ChainListings(const ActiveTransaction& txn) : txn_(txn) {}

  // `id` and all that it borrows from, nearest first.
  absl::StatusOr<std::vector<RepositoryId>> Chain(const RepositoryId& id, Moment moment) {
    return locks::WalkChain(id, [&](const RepositoryId& each) {
      return moment == Moment::kAfter ? PeekPools(txn_, each)
                                      : txn_.committed().AlternatesOf(each, txn_.snapshot_lsn());
    });
  }

  absl::StatusOr<Boundary> Cuts(const RepositoryId& id, Moment moment) {
    const StagedRepository* const staged = txn_.Find(id);
    if (moment == Moment::kAfter && staged != nullptr) {
      if (std::optional<Boundary> cuts = StagedBoundary(*staged)) return *std::move(cuts);
    }
    REPOTXN_ASSIGN_OR_RETURN(const auto row, txn_.RowOf(id));
    if (!row) return Boundary();
    return CommittedCuts(*txn_.committed().OpenState(id, *row), txn_.snapshot_lsn());
  }

  // The caller holds the committed chain of `id`. The result lasts until a listing is forgotten.
  absl::StatusOr<ObjectsInReach> Open(const RepositoryId& id, ObjectFormat format, Moment moment) {
    REPOTXN_ASSIGN_OR_RETURN(const auto ids, Chain(id, moment));
    std::vector<const ObjectListing*> chain;
    for (const RepositoryId& each : ids) {
      auto found = listings_.find(each);
      if (found == listings_.end()) {
        // This also holds the pools that the transaction has linked it to.
        if (txn_.Find(each) != nullptr) REPOTXN_RETURN_IF_ERROR(HoldPacksOf(txn_, {each}));
        REPOTXN_ASSIGN_OR_RETURN(auto listing, ObjectListing::Take(txn_, each, format));
        found = listings_.emplace(each, std::move(listing)).first;
      }
      chain.push_back(&found->second);
    }
    REPOTXN_ASSIGN_OR_RETURN(Boundary cuts, Cuts(id, moment));
    return ObjectsInReach(std::move(chain), moment, std::move(cuts));
  }

  void ForgetAll() { listings_.clear(); }
  void ForgetUnheld() {
    std::erase_if(listings_, [this](const auto& each) { return !txn_.life().Holds(each.first); });
  }

 private:
  const ActiveTransaction& txn_;
  std::map<RepositoryId, ObjectListing> listings_;
};

// Searches one repository for an object that the transaction takes from it.
class LossSearch {
 public:
  // `live` is null for a repository that the transaction creates.
  LossSearch(ActiveTransaction& txn, ChainListings* listings, const RepositoryId& id,
             RepositoryState* live, bool loses_a_pool)
      : txn_(txn), listings_(*listings), id_(id), live_(live), loses_a_pool_(loses_a_pool) {
    REPOTXN_DCHECK(live != nullptr || (staged_ != nullptr && !loses_a_pool));
  }

  absl::StatusOr<std::optional<ObjectId>> Run() {
    REPOTXN_ASSIGN_OR_RETURN(const ObjectsInReach after,
                             listings_.Open(id_, format_, Moment::kAfter));
    // A ref is only ever set to an object that exists, so old damage cannot excuse these.
    for (const ObjectId& tip : staged_ != nullptr ? staged_->refs.NewObjects() : Tips()) {
      REPOTXN_ASSIGN_OR_RETURN(const bool exists, after.Has(tip));
      if (!exists) return tip;
    }
    if (loses_a_pool_) REPOTXN_RETURN_IF_ERROR(SearchKeptRefs(after));
    REPOTXN_RETURN_IF_ERROR(SearchUnlistedCommits(after));
    REPOTXN_RETURN_IF_ERROR(SearchObjects(after));
    for (const objects::OuterLink& link : kept_) {
      REPOTXN_ASSIGN_OR_RETURN(const bool is_old, WasBrokenIn(id_, link));
      if (!is_old) return link.to;
    }
    for (const objects::OuterLink& link : added_) {
      REPOTXN_ASSIGN_OR_RETURN(const bool is_old, WasBrokenInAnySource(link));
      if (!is_old) return link.to;
    }
    return std::nullopt;
  }

 private:
  using Tips = std::vector<ObjectId>;
  using Links = std::vector<objects::OuterLink>;

  static absl::Status Try(const ObjectsInReach& after, const objects::OuterLink& link,
                          Links* broken) {
    REPOTXN_ASSIGN_OR_RETURN(const bool exists, after.Has(link.to));
    if (!exists) broken->push_back(link);
    return absl::OkStatus();
  }

  absl::Status SearchKeptRefs(const ObjectsInReach& after) {
    auto all = live_->ListRefs("", txn_.snapshot_lsn());
    const auto head = live_->ReadRef(refs::RefName::Head(), txn_.snapshot_lsn());
    if (absl::IsDataLoss(all.status())) return absl::OkStatus();
    REPOTXN_RETURN_IF_ERROR(all.status());
    if (!absl::IsDataLoss(head.status())) REPOTXN_RETURN_IF_ERROR(head.status());
    if (head.ok()) all->push_back({refs::RefName::Head(), *head});
    for (const refs::NamedRef& ref : *all) {
      const refs::RefValue value =
          staged_ != nullptr ? staged_->refs.Staged(ref.name).value_or(ref.value) : ref.value;
      if (value.is_object()) REPOTXN_RETURN_IF_ERROR(Try(after, {{}, value.oid()}, &kept_));
    }
    return absl::OkStatus();
  }

  // A pool is whole under its own `shallow` file, but Git does not read that for a borrower.
  absl::Status SearchUnlistedCommits(const ObjectsInReach& after) {
    REPOTXN_ASSIGN_OR_RETURN(Boundary unlisted, listings_.Cuts(id_, Moment::kBefore));
    REPOTXN_ASSIGN_OR_RETURN(const auto chain, listings_.Chain(id_, Moment::kAfter));
    for (const RepositoryId& each : chain) {
      REPOTXN_ASSIGN_OR_RETURN(Boundary listed, listings_.Cuts(each, Moment::kAfter));
      unlisted.merge(listed);
    }
    std::erase_if(unlisted, [&](const ObjectId& oid) { return after.cuts().contains(oid); });
    if (unlisted.empty()) return absl::OkStatus();
    std::vector<storage::StorePath> directories;
    for (const ObjectListing* listing : after.chain()) {
      for (storage::StorePath& each : listing->Directories())
        directories.push_back(std::move(each));
    }
    const auto lookup = LookupOver(txn_.committed(), directories, format_, txn_.packs().Lister());
    for (const ObjectId& commit : unlisted) {
      REPOTXN_RETURN_IF_ERROR(txn_.limit().Check());
      REPOTXN_ASSIGN_OR_RETURN(const bool is_visible, after.Has(commit));
      if (!is_visible) continue;
      const auto parents = lookup->CommitParents(commit);
      if (objects::IsUnreadable(parents.status()) || absl::IsFailedPrecondition(parents.status()))
        continue;
      REPOTXN_RETURN_IF_ERROR(parents.status());
      for (const ObjectId& parent : *parents)
        REPOTXN_RETURN_IF_ERROR(Try(after, {commit, parent, /*is_parent=*/true}, &kept_));
    }
    return absl::OkStatus();
  }

  // The pool of a new network takes all that its founder could read.
  absl::StatusOr<std::set<std::string>> PacksTakenWhole(const ObjectsInReach& after) {
    for (const auto& [id, founder] : txn_.changes().repositories) {
      if (live_ != nullptr || !founder.joins_network || founder.alternates != std::vector{id_})
        continue;
      REPOTXN_ASSIGN_OR_RETURN(const auto before, listings_.Open(id, format_, Moment::kBefore));
      REPOTXN_ASSIGN_OR_RETURN(const bool covers, after.Covers(before));
      if (covers) return before.PackChecksums();
    }
    return std::set<std::string>();
  }

  absl::Status SearchObjects(const ObjectsInReach& after) {
    const ObjectListing& own = *after.chain().front();
    if (own.is_empty() || (!loses_a_pool_ && staged_->packs.empty())) return absl::OkStatus();
    REPOTXN_ASSIGN_OR_RETURN(const std::set<std::string> whole, PacksTakenWhole(after));
    // Trees name the same objects again and again.
    absl::flat_hash_set<ObjectId> tried;
    const auto into = [&](Links* broken) {
      return [&, broken](const objects::OuterLink& link) {
        const bool is_new = !after.IsCut(link) && tried.insert(link.to).second;
        return is_new ? Try(after, link, broken) : absl::OkStatus();
      };
    };
    return txn_.RunLongStep([&]() -> absl::Status {
      if (loses_a_pool_) REPOTXN_RETURN_IF_ERROR(own.VisitKeptLinks(into(&kept_)));
      return own.VisitAddedLinks(whole, into(&added_));
    });
  }

  absl::StatusOr<bool> WasBrokenIn(const RepositoryId& id, const objects::OuterLink& link) {
    auto found = before_.find(id);
    if (found == before_.end()) {
      REPOTXN_ASSIGN_OR_RETURN(auto before, listings_.Open(id, format_, Moment::kBefore));
      found = before_.emplace(id, std::move(before)).first;
    }
    return found->second.IsBroken(link);
  }

  // An added pack may have come from any repository of the transaction, with its damage.
  absl::StatusOr<bool> WasBrokenInAnySource(const objects::OuterLink& link) {
    for (const auto& [id, source] : txn_.changes().repositories) {
      if (source.live == nullptr || source.format() != format_) continue;
      REPOTXN_ASSIGN_OR_RETURN(const bool was_broken, WasBrokenIn(id, link));
      if (was_broken) return true;
    }
    return false;
  }

  ActiveTransaction& txn_;
  ChainListings& listings_;
  const RepositoryId id_;
  RepositoryState* const live_;
  const bool loses_a_pool_;
  const StagedRepository* const staged_ = txn_.Find(id_);
  const ObjectFormat format_ = live_ != nullptr ? live_->format() : staged_->format();

  // The links without a target: of what the repository had, and of the packs that it gets.
  Links kept_, added_;
  std::map<RepositoryId, ObjectsInReach> before_;
};

class LinkProof {
 public:
  explicit LinkProof(ActiveTransaction& txn) : txn_(txn), listings_(txn) {}

  absl::Status Run() {
    // These are all whose chains get shorter. The calls have declared their packs, refs and links
    // as read.
    std::set<RepositoryId> losers;
    for (const auto& [id, staged] : txn_.changes().repositories) {
      if (!staged.has_operation<wal::UnlinkAlternate>() || KeepsEverything(staged).value_or(false))
        continue;
      REPOTXN_ASSIGN_OR_RETURN(auto borrowers,
                               txn_.committed().BorrowersOf(id, txn_.snapshot_lsn()));
      losers.merge(borrowers);
      losers.insert(id);
    }
    for (const RepositoryId& id : losers) REPOTXN_RETURN_IF_ERROR(Prove(id, /*loses_a_pool=*/true));
    for (const auto& [id, staged] : txn_.changes().repositories) {
      if (!losers.contains(id) && MayNameMore(staged))
        REPOTXN_RETURN_IF_ERROR(Prove(id, /*loses_a_pool=*/false));
    }
    REPOTXN_PROBE("txn.proof_ended");
    return absl::OkStatus();
  }

 private:
  // This holds for the founder of a network, whose borrowers then need no reading. After an error
  // the full search runs, and gives the verdict.
  absl::StatusOr<bool> KeepsEverything(const StagedRepository& staged) {
    if (!staged.joins_network) return false;
    REPOTXN_ASSIGN_OR_RETURN(const auto before,
                             listings_.Open(staged.id, staged.format(), Moment::kBefore));
    REPOTXN_ASSIGN_OR_RETURN(const auto after,
                             listings_.Open(staged.id, staged.format(), Moment::kAfter));
    return after.Covers(before);
  }

  static bool MayNameMore(const StagedRepository& staged) {
    // Adoption has its own check, and its objects are not in the store yet.
    if (staged.created && staged.created->is_adopted()) return false;
    return !staged.packs.empty() || staged.refs.has_new_objects() || staged.alternates ||
           staged.files.contains("shallow");
  }

  absl::Status Prove(const RepositoryId& id, bool loses_a_pool) {
    REPOTXN_RETURN_IF_ERROR(txn_.limit().Check());
    const absl::StatusOr<std::optional<ObjectId>> lost = Search(id, loses_a_pool);
    listings_.ForgetUnheld();
    if (lost.ok() && !lost->has_value()) return absl::OkStatus();
    // The directories are not versioned, so after a conflict they may show anything.
    REPOTXN_RETURN_IF_ERROR(txn_.Validate());
    REPOTXN_RETURN_IF_ERROR(lost.status());
    REPOTXN_PROBE("txn.proof_found_a_loss");
    const std::string oid = lost->value_or(ObjectId()).ToHex();
    const absl::Status refusal = absl::FailedPreconditionError(
        absl::StrCat("the transaction would leave a repository without object ", oid,
                     ", which one of its refs or objects names"));
    return ConflictOr(txn_, id, objects::WithDetail(refusal, "oid", oid));
  }

  absl::StatusOr<std::optional<ObjectId>> Search(const RepositoryId& id, bool loses_a_pool) {
    FileHold hold;
    std::shared_ptr<RepositoryState> live;
    if (const StagedRepository* const staged = txn_.Find(id)) {
      live = staged->live;
    } else {
      REPOTXN_ASSIGN_OR_RETURN(hold, HoldBorrower(txn_, id));
      REPOTXN_ASSIGN_OR_RETURN(const auto row, txn_.RowOf(id));
      if (!row) return std::nullopt;
      live = txn_.committed().OpenState(id, *row);
    }
    const auto search = [&] {
      return LossSearch(txn_, &listings_, id, live.get(), loses_a_pool).Run();
    };
    REPOTXN_ASSIGN_OR_RETURN(const std::optional<ObjectId> lost, search());
    if (!lost) return std::nullopt;
    // A pack may have moved to a pool between the listing of that pool and the one of its member.
    listings_.ForgetAll();
    return search();
  }

  ActiveTransaction& txn_;
  ChainListings listings_;
};

absl::StatusOr<bool> DropsLinkOrLine(const StagedRepository& staged, wal::Lsn at) {
  if (staged.has_operation<wal::UnlinkAlternate>()) return true;
  if (staged.live == nullptr || staged.files.empty()) return false;
  const std::optional<Boundary> after = StagedBoundary(staged);
  if (!after) return false;
  REPOTXN_ASSIGN_OR_RETURN(const Boundary before, CommittedCuts(*staged.live, at));
  return !absl::c_includes(*after, before);
}

}  // namespace

absl::Status ProveNothingIsLost(ActiveTransaction& txn) {
  if (REPOTXN_PLANT("txn.drop_without_proof")) return absl::OkStatus();
  for (const auto& [id, staged] : txn.changes().repositories) {
    REPOTXN_ASSIGN_OR_RETURN(const bool drops, DropsLinkOrLine(staged, txn.snapshot_lsn()));
    if (!drops) continue;
    // This refusal says better what is wrong with a prune beside such a change.
    REPOTXN_RETURN_IF_ERROR(CheckRepackIsAlone(txn.changes()));
    return LinkProof(txn).Run();
  }
  return absl::OkStatus();
}

}  // namespace repotxn::txn
