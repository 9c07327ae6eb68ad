#include "txn/staging/object_view.h"

#include <algorithm>
#include <string>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "objects/error_detail.h"
#include "objects/format/input_errors.h"
#include "storage/base/check.h"
#include "storage/status_macros.h"
#include "txn/staging/link_graph.h"
#include "txn/staging/transaction_internal.h"
#include "txn/staging/visible_objects.h"

namespace repotxn::txn {

ObjectView::~ObjectView() {
  if (kept_ != nullptr && current_)
    *kept_ = {txn_.snapshot_lsn(), std::move(chain_), current_->pack()};
}

absl::Status ObjectView::Open(KeptView* kept) {
  // A write could change the chain, or take the pack away.
  if (txn_.is_read_only()) kept_ = kept;
  std::shared_ptr<const objects::Pack> pack;
  if (kept_ != nullptr && kept_->snapshot == txn_.snapshot_lsn() && !kept_->chain.empty()) {
    chain_.swap(kept_->chain);
    pack = kept_->pack.lock();
  } else {
    REPOTXN_ASSIGN_OR_RETURN(chain_, LinkGraph(txn_).Chain(repository_->id));
  }
  REPOTXN_ASSIGN_OR_RETURN(auto lookup, ObjectsOf(txn_, *repository_));
  if (lookup == nullptr) lookup = objects::ObjectLookup::WithPending(nullptr, nullptr, format());
  current_.emplace(std::move(lookup), std::move(pack));
  return absl::OkStatus();
}

objects::CachedReader& ObjectView::AtSnapshot() {
  if (!at_snapshot_) at_snapshot_.emplace(CommittedObjectsAtSnapshot(txn_, chain_, format()));
  return *at_snapshot_;
}

template <typename T, typename Query>
absl::StatusOr<T> ObjectView::Find(const ObjectId& oid, Query query) {
  REPOTXN_RETURN_IF_ERROR(txn_.limit().Check());
  if (oid.empty() || oid.format() != format()) return objects::CheckInputId("id", oid, format());
  absl::StatusOr<T> found = query(*current_);
  if (absl::IsNotFound(found.status()) && !REPOTXN_PLANT("check.prune_under_reader"))
    found = query(AtSnapshot());
  if (!absl::IsNotFound(found.status())) return found;
  REPOTXN_RETURN_IF_ERROR(CheckNoneWasPurged(txn_, chain_));
  REPOTXN_RETURN_IF_ERROR(CheckNotLeftToPool(txn_, *repository_, oid));
  return objects::WithDetail(
      absl::NotFoundError(absl::StrCat("object ", oid.ToHex(), " does not exist")), "oid",
      oid.ToHex());
}

absl::StatusOr<objects::ObjectInfo> ObjectView::Info(const ObjectId& oid) {
  return Find<objects::ObjectInfo>(
      oid, [&oid](objects::CachedReader& reader) { return reader.Info(oid); });
}

absl::StatusOr<objects::ObjectContent> ObjectView::Read(const ObjectId& oid) {
  auto object = Find<objects::ObjectContent>(oid, [&oid](objects::CachedReader& reader) {
    return reader.Read(oid, objects::kObjectBytesMax);
  });
  if (!absl::IsOutOfRange(object.status())) return object;
  return absl::OutOfRangeError(absl::StrCat("object ", oid.ToHex(),
                                            " or its delta base is too large: expected at most ",
                                            objects::kObjectBytesMax, " bytes"));
}

absl::StatusOr<objects::ObjectInfo> ObjectView::Require(const ObjectId& oid) {
  REPOTXN_ASSIGN_OR_RETURN(const objects::ObjectInfo info, Info(oid));
  if (txn_.is_read_only() || oid == objects::EmptyTree(format())) return info;
  std::vector<ObjectId>& found = repository_->found_objects;
  if (found.empty() || found.back() != oid) found.push_back(oid);
  return info;
}

absl::StatusOr<ObjectId> ObjectView::RequirePeeled(const ObjectId& oid, objects::ObjectType type) {
  REPOTXN_ASSIGN_OR_RETURN(const objects::ObjectInfo info, Require(oid));
  return info.type == type ? oid : objects::PeelTo(*this, oid, type);
}

bool ObjectView::HasPruneSinceBegin() const {
  return absl::c_any_of(chain_, [this](const RepositoryId& id) {
    const auto live = txn_.committed().repositories()->Find(id);
    return live != nullptr && live->objects_removed() > txn_.first_snapshot_lsn();
  });
}

absl::Status ObjectView::ReadShallow() {
  if (shallow_) return absl::OkStatus();
  // Looking for the file takes as long as a short walk. A writer has to declare the read anyway.
  const wal::Lsn snapshot = txn_.snapshot_lsn();
  const auto live =
      txn_.is_read_only() ? txn_.committed().repositories()->Find(repository_->id) : nullptr;
  const wal::Lsn without(live != nullptr ? live->seen_at().without_shallow.load() : 0);
  if (without > wal::Lsn::Zero() && live->changed_lsn() <= std::min(without, snapshot)) {
    shallow_.emplace();
    return absl::OkStatus();
  }
  REPOTXN_ASSIGN_OR_RETURN(const std::string text,
                           ReadContentOrEmpty(txn_, repository_->id, "shallow"));
  if (live != nullptr && text.empty()) live->seen_at().without_shallow.store(snapshot.value());
  shallow_.emplace();
  for (const absl::string_view line : absl::StrSplit(text, '\n', absl::SkipEmpty())) {
    if (const auto oid = ObjectId::FromHex(line, format()); oid.ok()) shallow_->insert(*oid);
  }
  return absl::OkStatus();
}

absl::StatusOr<bool> ObjectView::IsShallow(const ObjectId& commit) {
  REPOTXN_RETURN_IF_ERROR(ReadShallow());
  return shallow_->contains(commit);
}

absl::StatusOr<std::shared_ptr<objects::CommitGraph>> ObjectView::Graph() {
  REPOTXN_RETURN_IF_ERROR(ReadShallow());
  return shallow_->empty() ? current_->lookup().Graph() : nullptr;
}

}  // namespace repotxn::txn
