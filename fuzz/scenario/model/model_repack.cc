// The model's rules for the calls that rewrite packs: merges, repacks and index writes.
#include <string>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "absl/time/time.h"
#include "fuzz/scenario/model/model.h"

namespace repotxn::scenario {
namespace {

// The objects that a prune of `repository` must keep for its ref history and that of its borrowers.
Names LoggedObjects(const RowView& view, const std::string& repository, const Names& borrowers) {
  Names logged;
  for (const std::string& borrower : borrowers) {
    // It may have been purged, with its history.
    if (view.Peek(borrower + ":repository") == kDeletedRow) continue;
    for (const auto& row : view.PeekUnder(borrower + ":logged:")) logged.insert(row.first);
  }
  for (const std::string& own_copy : PossibleObjects(view, borrowers)) logged.erase(own_copy);
  for (const auto& row : view.PeekUnder(repository + ":logged:")) logged.insert(row.first);
  return logged;
}

// Whether the grace period that began at the time in `row`, if that exists, is over at `clock`.
bool HasGraceEnded(const RowView& view, const std::string& row, absl::Duration clock) {
  absl::Duration first;
  return absl::ParseDuration(view.Peek(row), &first) && clock > first + kGracePeriod;
}

// A pack keeps the times of its objects when it is linked into another repository.
bool MayHaveExpired(const RowView& view, const std::string& object, absl::Duration clock) {
  return absl::c_any_of(RepositoriesIn(view.base()), [&](const std::string& each) {
    return HasGraceEnded(view, absl::StrCat(each, ":first-repack:", object), clock);
  });
}

}  // namespace

std::string ModelTransaction::Maintain(const Context& c) {
  if (IsCreatedHere(c[0])) return "refused";
  UseAllObjects(c[0]);
  view_.Read(c[0] + ":rewritten");
  view_.Read(c[0] + ":indexed");
  // A renewal rewrites a cruft pack if its own pack has the same objects.
  view_.Read(c[0] + ":renewed");
  for (const auto& [repository, is_sure] : replaced_) {
    const bool is_in_way =
        c.call.verb == Verb::kRepack || (c.call.verb == Verb::kMerge && repository == c[0]);
    if (is_in_way && (is_sure || c.call.result == "refused")) return "refused";
  }
  if (c.call.verb == Verb::kRepack) {
    Repack(c);
    return "ok";
  }
  // Whether there is work depends on the layout of the packs, which is not modelled.
  if (c.call.result == "ok unchanged") return c.call.result;
  if (c.call.verb == Verb::kMerge) {
    replaced_[c[0]] = true;
    view_.Put(c[0] + ":rewritten", c.Stamp());
    if (c[1] != "all") return "ok";
  }
  // Of two concurrent full merges, or two concurrent index writes, only one commits.
  const std::string stamp = c[0] + (c.call.verb == Verb::kMerge ? ":merged" : ":indexed");
  std::string result = c.RelyOn({{stamp, view_.Peek(stamp)}}, "ok");
  view_.Put(stamp, c.Stamp());
  return result;
}

bool ModelTransaction::PrunesObjects() const {
  return absl::c_any_of(pruned_, [](const auto& row) { return row.second != kOptionalObject; });
}

void ModelTransaction::Repack(const Context& c) {
  has_repacked_ = true;
  replaced_.emplace(c[0], false);
  // Refs and pushes are not read: they abort a prune only by using an object that it removes.
  const Names users = UsersOf(view_, c[0]);
  for (const std::string& user : users) {
    for (const char* row : {":repository", ":rewritten", ":indexed", ":renewed"})
      view_.Read(user + row);
    view_.Read(user + ":file:config");  // for gc.pruneExpire, which no scenario sets
  }
  Names borrowers = users;
  borrowers.erase(c[0]);
  Names pools = ChainOf(view_, c[0]);
  // It goes by the committed links.
  const bool may_give_up = pools.size() > 1 || !view_.PeekBase(c[0] + ":pools").empty();
  pools.erase(c[0]);
  for (const std::string& pool : pools) view_.Read(pool + ":rewritten");

  const bool keeps_history = c[1] == "history" || c[1] == "recent";
  const bool removes_all = c[1] == "prune" || keeps_history;
  Names used = RequiredObjects(view_, borrowers);
  for (const std::string& object : PossibleObjects(view_, borrowers)) AddReachable(object, &used);
  for (const auto& ref : view_.PeekUnder(c[0] + ":ref:")) AddReachable(ref.second, &used);
  if (keeps_history) {
    used.merge(RememberedObjects(view_, users));
    used.merge(sight_.RememberedBy(users));
  }
  Names kept;
  for (const auto& ref : RowsUnder(view_.base(), c[0] + ":ref:")) AddReachable(ref.second, &kept);
  // The grace period of an object starts at a repack that has seen it.
  const absl::Duration now = c.call.begun.clock;
  const auto note_repack = [&](const std::string& row) {
    if (view_.Peek(row).empty()) view_.Put(row, absl::FormatDuration(now));
  };
  note_repack(c[0] + ":first-repack");
  const bool may_remove =
      removes_all || (c[1] == "expire" && HasGraceEnded(view_, c[0] + ":first-repack", now));
  may_drop_objects_ |= may_remove || may_give_up;
  Names logged = keeps_history ? LoggedObjects(view_, c[0], borrowers) : Names();
  if (c[1] == "recent") {
    // A borrower's recent change promises nothing here if that borrower has the object itself.
    Names recent = RecentlyLogged(view_, borrowers, c.call.ended.clock);
    for (const std::string& own_copy : PossibleObjects(view_, borrowers)) recent.erase(own_copy);
    recent.merge(RecentlyLogged(view_, {c[0]}, c.call.ended.clock));
    std::erase_if(logged, [&](const std::string& object) { return !recent.contains(object); });
  }
  Rows unused;
  // The model does not follow the blobs of write-blob from one repository to another.
  if (may_remove && !view_.Peek(kBlobsRow).empty()) view_.Erase(c[0] + kRemovedRows + "blob");
  for (const auto& [object, stamp] : view_.PeekUnder(c[0] + ":object:")) {
    const std::string key = c[0] + ":object:" + object;
    note_repack(absl::StrCat(c[0], ":first-repack:", object));
    const bool may_go = may_remove && !logged.contains(object) &&
                        (removes_all || MayHaveExpired(view_, object, now));
    if (may_go || !pools.empty()) view_.Put(key, kOptionalObject);
    if (may_remove && !kept.contains(object)) view_.Erase(absl::StrCat(c[0], kRemovedRows, object));
    if (removes_all && !used.contains(object)) unused[key] = stamp;
  }
  const bool is_exact = c.check == ObjectCheck::kExact;
  pruned_ = c.Take(is_exact && sight_.is_calm() && changes_ == 0 ? unused : Rows());
  // Such a row does not show whether a concurrent commit has added the object again.
  if (!is_exact)
    std::erase_if(pruned_, [](const auto& row) { return row.second == kOptionalObject; });
  if (c[1] != "prune") {
    // The new pack holds the objects of the snapshot, so it may bring back ones pruned since.
    const Rows present = view_.PeekUnder(c[0] + ":object:");
    for (const auto& [object, stamp] : c.memo.linked.try_emplace(c[0], present).first->second) {
      if (!present.contains(object)) view_.Put(c[0] + ":object:" + object, kOptionalObject);
    }
  }
  view_.Put(c[0] + ":rewritten", c.Stamp());
  view_.Put(c[0] + ":pruned", c.Stamp());
}

}  // namespace repotxn::scenario
