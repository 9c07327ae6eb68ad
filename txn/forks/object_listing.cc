#include "txn/forks/object_listing.h"

#include <map>
#include <optional>
#include <set>
#include <utility>
#include <variant>

#include "absl/algorithm/container.h"
#include "objects/format/git_path.h"
#include "objects/read/object_set.h"
#include "storage/base/check.h"
#include "storage/status_macros.h"
#include "txn/format/layout.h"

namespace repotxn::txn {

ObjectListing::ObjectListing(const ActiveTransaction& txn, const RepositoryId& id,
                             ObjectFormat format)
    : txn_(txn), id_(id), format_(format), objects_(layout::RepositoryDirectory(id) / "objects") {}

absl::StatusOr<ObjectListing> ObjectListing::Take(const ActiveTransaction& txn,
                                                  const RepositoryId& id, ObjectFormat format) {
  ObjectListing listing(txn, id, format);
  const StagedRepository* const staged = txn.Find(id);
  if (staged == nullptr || !staged->created) REPOTXN_RETURN_IF_ERROR(listing.ListCommitted(staged));
  // No call sees the objects of a directory that is being adopted.
  if (staged != nullptr && !(staged->created && staged->created->is_adopted()))
    REPOTXN_RETURN_IF_ERROR(listing.ListStaged(*staged));
  return listing;
}

absl::Status ObjectListing::ListCommitted(const StagedRepository* staged) {
  // Loose objects come first: a merge may pack them meanwhile, and then they are in both lists.
  REPOTXN_ASSIGN_OR_RETURN(const auto loose,
                           objects::ListLooseObjects(txn_.fs(), objects_, format_));
  loose_.insert(loose.begin(), loose.end());
  std::set<std::string> removed;
  if (staged != nullptr) {
    for (const wal::Operation& operation : staged->operations) {
      if (const auto* pack = std::get_if<wal::RemovePack>(&operation)) removed.insert(pack->name);
    }
  }
  REPOTXN_ASSIGN_OR_RETURN(const std::vector<std::string> names, txn_.packs().NewestNames(id_));
  for (const std::string& name : names) {
    REPOTXN_RETURN_IF_ERROR(
        AddPack(objects_, name, removed.contains(name) ? Fate::kRemoved : Fate::kKept));
  }
  return absl::OkStatus();
}

absl::Status ObjectListing::ListStaged(const StagedRepository& staged) {
  REPOTXN_DCHECK(staged.pending_objects == nullptr && staged.unlink.spares == nullptr);
  std::map<std::string, const StagedObjects*> stagings;
  for (const StagedObjects* staging : staged.stagings()) {
    REPOTXN_RETURN_IF_ERROR(staging->WritePack());
    stagings.emplace(staging->pack_name(), staging);
  }
  if (staged.objects != nullptr && staged.objects->has_pack()) {
    REPOTXN_RETURN_IF_ERROR(AddPack(staged.objects->directory() / "objects",
                                    staged.objects->pack_name(), Fate::kPushed));
  }
  // Only what the entry names will be stored, whatever else the staging directories have.
  for (const wal::AddPack& pack : staged.packs) {
    const auto found = stagings.find(pack.name);
    const StagedObjects* const staging =
        found != stagings.end() ? found->second : staged.pooled_packs.get();
    if (REPOTXN_NEVER(staging == nullptr)) return absl::InternalError("a staged pack has no files");
    REPOTXN_RETURN_IF_ERROR(AddPack(staging->directory() / "objects", pack.name, Fate::kAdded));
  }
  return absl::OkStatus();
}

absl::Status ObjectListing::AddPack(const storage::StorePath& objects, const std::string& name,
                                    Fate fate) {
  auto index = objects::PackIndex::Open(
      txn_.fs(), objects / "pack" / objects::PackFileName(name, objects::PathKind::kPackIndex),
      format_);
  const bool is_committed = fate == Fate::kKept || fate == Fate::kRemoved;
  if (is_committed && objects::IsUnreadable(index.status())) return absl::OkStatus();
  REPOTXN_RETURN_IF_ERROR(index.status());
  REPOTXN_ASSIGN_OR_RETURN(std::string checksum, (*index)->PackChecksum());
  packs_.push_back({objects, name, std::move(checksum), fate, *std::move(index)});
  return absl::OkStatus();
}

absl::StatusOr<bool> ObjectListing::Has(const ObjectId& oid, Moment moment) const {
  if (loose_.contains(oid)) return true;
  for (const Pack& pack : packs_) {
    if (!pack.IsThere(moment)) continue;
    const auto offset = pack.index->Find(oid);
    if (objects::IsUnreadable(offset.status())) continue;
    REPOTXN_RETURN_IF_ERROR(offset.status());
    if (offset->has_value()) return true;
  }
  return false;
}

absl::StatusOr<std::set<std::string>> ObjectListing::PackChecksums(Moment moment) const {
  std::optional<std::vector<std::string>> old;
  REPOTXN_ASSIGN_OR_RETURN(const auto row, txn_.RowOf(id_));
  if (row && moment == Moment::kBefore) {
    auto listed = txn_.packs().NamesAt(id_, txn_.snapshot_lsn());
    // After a merge, a newer pack may have objects of the snapshot.
    if (!absl::IsAborted(listed.status())) REPOTXN_RETURN_IF_ERROR(listed.status());
    if (listed.ok()) old = *std::move(listed);
  }
  std::set<std::string> checksums;
  for (const Pack& pack : packs_) {
    if (pack.IsThere(moment) && (!old || absl::c_binary_search(*old, pack.name)))
      checksums.insert(pack.checksum);
  }
  return checksums;
}

std::vector<storage::StorePath> ObjectListing::Directories() const {
  std::set<storage::StorePath> all;
  if (!loose_.empty()) all.insert(objects_);
  for (const Pack& pack : packs_) all.insert(pack.objects);
  return {all.begin(), all.end()};
}

absl::Status ObjectListing::VisitKeptLinks(objects::OuterLinkVisitor visit) const {
  for (const ObjectId& oid : loose_) {
    REPOTXN_RETURN_IF_ERROR(txn_.limit().Check());
    REPOTXN_RETURN_IF_ERROR(objects::VisitLooseLinks(txn_.fs(), objects_, oid, visit));
  }
  return VisitPacks(Fate::kKept, {}, visit);
}

absl::Status ObjectListing::VisitAddedLinks(const std::set<std::string>& except,
                                            objects::OuterLinkVisitor visit) const {
  return VisitPacks(Fate::kAdded, except, visit);
}

absl::Status ObjectListing::VisitPacks(Fate fate, const std::set<std::string>& except,
                                       objects::OuterLinkVisitor visit) const {
  for (const Pack& pack : packs_) {
    if (pack.fate != fate || except.contains(pack.checksum)) continue;
    REPOTXN_PROBE("txn.proof_read_a_pack");
    const auto opened =
        objects::Pack::OpenForPass(txn_.fs(), pack.objects / "pack", pack.name, format_);
    if (fate == Fate::kKept && objects::IsUnreadable(opened.status())) continue;
    REPOTXN_RETURN_IF_ERROR(opened.status());
    // Even an added pack can have old damage, since a taken one is only compared with its checksum.
    REPOTXN_RETURN_IF_ERROR(
        objects::VisitOuterLinks(**opened, objects::OnUnreadable::kSkip, txn_.limit(), visit));
  }
  return absl::OkStatus();
}

}  // namespace repotxn::txn
