// The model's rules for fork networks, after txn/fork_network.h.
#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "fuzz/scenario/model/model.h"
#include "fuzz/scenario/sample_objects.h"
#include "fuzz/scenario/store/settings.h"

namespace repotxn::scenario {
namespace {

// Whether the call may use an object, or change the packs, the links or the path of a repository.
bool TouchesObjects(Verb verb) {
  using enum Verb;
  static constexpr Verb kOthers[] = {
      kDescribe,   kAlternates,    kMembers,         kReadRef,       kListRefs,  kScanRefs,
      kSelectRefs, kReadFile,      kPutFile,         kRemoveFile,    kRefFormat, kMigrate,
      kGetKey,     kPutKey,        kPutKeys,         kDeleteKey,     kScanKeys,  kReadAll,
      kSetQuota,   kMakeDirectory, kRemoveDirectory, kListDirectory, kIsSharing, kSetSharing,
      kIsReadOnly, kSetReadOnly};
  return !absl::c_linear_search(kOthers, verb);
}

}  // namespace

bool ModelTransaction::MayBeInWay(const Context& c, const std::string& repository) const {
  RowView staged = view_, committed(&view_.base());
  Names related = NetworkOf(staged, repository);
  related.merge(NetworkOf(committed, repository));
  return absl::c_any_of(record_->calls, [&](const Call& call) {
    return call.begun.tick < c.call.begun.tick && TouchesObjects(call.verb) &&
           absl::c_any_of(call.arguments, [&](const auto& word) { return related.contains(word); });
  });
}

Names ModelTransaction::StoredObjects(const Names& repositories) const {
  Names objects;
  for (const std::string& each : repositories) {
    for (const auto& [object, state] : RowsUnder(view_.base(), each + ":object:")) {
      if (state != kOptionalObject && state == view_.Peek(absl::StrCat(each, ":object:", object)))
        objects.insert(object);
    }
  }
  return objects;
}

std::optional<std::string> ModelTransaction::NetworkPoolOf(const std::string& repository) {
  const std::vector<std::string> pools = PoolsOf(view_, repository);
  const auto pool = absl::c_find_if(pools, IsNetwork);
  return pool == pools.end() ? std::nullopt : std::optional(*pool);
}

std::optional<std::string> ModelTransaction::Join(const Context& c, const std::string& repository) {
  if (auto pool = NetworkPoolOf(repository)) return pool;
  if (IsCreatedHere(repository) || HasWritten(repository + ":pools")) return std::nullopt;
  const Names chain = UseAllObjects(repository);
  const bool is_root = chain.size() == 1;
  const bool relinks = DepthAbove(view_, repository) == kChainLinksMax || !is_root;
  if (relinks) ReadUses(repository);
  if (c.call.result == "refused" && relinks && MayBeInWay(c, repository)) return std::nullopt;

  // If the chain has several pools, the call has said which one it took.
  std::string pool = c.call.arguments.back();
  if (const auto known = absl::c_find_if(chain, IsNetwork); known != chain.end()) {
    if (!chain.contains(pool)) pool = *known;
    Relink(c, repository, pool);
    return pool;
  }
  if (is_root) {
    for (const std::string& user : UsersOf(view_, repository)) {
      if (view_.Peek(user + ":repository") != kDeletedRow &&
          DepthBelow(view_, user) == kChainLinksMax)
        Relink(c, user, repository);
    }
  }
  view_.Put(pool + ":repository", "@network");
  view_.Put(pool + ":ref:HEAD", "refs/heads/main");
  LinkObjects(c, chain, pool, {});
  GiveUpPacks(c, repository);
  Relink(c, repository, pool);
  return pool;
}

void ModelTransaction::MakeRoomBelow(const Context& c, const std::string& source) {
  const Names chain = ChainOf(view_, source);
  if (DepthBelow(view_, source) < kChainLinksMax || chain.size() != kChainLinksMax + 1 ||
      absl::c_none_of(chain, IsNetwork))
    return;
  ReadUses(source);
  if (c.call.result == "refused" && MayBeInWay(c, source)) return;
  Relink(c, source, *absl::c_find_if(chain, [this](const auto& each) {
           return DepthBelow(view_, each) == 1;
         }));
}

Names ModelTransaction::PromisedToHistory(const Context& c, const std::string& member,
                                          const Names& former, const Names& kept) {
  const Names users = UsersOf(view_, member);
  // The ref history is promised what only the former alternates have.
  const Names lent = RequiredObjects(view_, former);
  Names promised;
  for (const std::string& object : RecentlyLogged(view_, users, c.call.ended.clock)) {
    if (lent.contains(object)) AddReachable(object, &promised);
  }
  for (const Names* const others : {&users, &kept}) {
    for (const std::string& object : PossibleObjects(view_, *others)) promised.erase(object);
  }
  return promised;
}

void ModelTransaction::Relink(const Context& c, const std::string& member,
                              const std::string& target) {
  Names former = UseAllObjects(member);
  former.erase(member);
  const Names kept = UseAllObjects(target);
  for (const std::string& each : kept) former.erase(each);
  if (!IsCreatedHere(target) && !former.empty()) {
    const Names users = UsersOf(view_, member);
    LinkObjects(c, former, member, PromisedToHistory(c, member, former, kept), former, users);
    view_.Put(member + ":rewritten", c.Stamp());
  }
  for (const std::string& pool : PoolsOf(view_, member)) view_.Erase(MemberRow(pool, member));
  view_.Put(member + ":pools", target);
  view_.Put(MemberRow(target, member), "live");
  joined_.insert(member);
}

void ModelTransaction::LinkObjects(const Context& c, const Names& from, const std::string& to,
                                   const Names& promised, const Names& former, const Names& users) {
  Names reached = ReachedObjects(view_, users);
  reached.merge(RememberedObjects(view_, users));
  const bool is_bounded = c.check == ObjectCheck::kExact && sight_.is_calm();
  const auto [linked, is_first] = c.memo.linked.try_emplace(to);
  const bool keeps = IsNetwork(to) && IsCreatedHere(to);
  for (const std::string& each : is_first ? from : Names()) {
    for (const auto& [object, state] : RowsUnder(view_.base(), each + ":object:")) {
      if (is_bounded && former.contains(each) && !reached.contains(object)) continue;
      std::string& row = linked->second.try_emplace(object, kOptionalObject).first->second;
      if (keeps && state != kOptionalObject) row = state;
      if (is_bounded && promised.contains(object)) row = c.Stamp();
    }
    for (const SampleObject& sample : SampleObjects()) {
      if (c.check != ObjectCheck::kExact || !sight_.IsSettled({each}, sample.name))
        linked->second.emplace(sample.name, kOptionalObject);
    }
  }
  for (const auto& [object, state] : linked->second) {
    const std::string key = absl::StrCat(to, ":object:", object);
    if (view_.Peek(key).empty() || state == c.Stamp()) view_.Put(key, state);
  }
}

bool ModelTransaction::FeedsPool(const std::string& member, const std::string& pool) {
  const std::string mark = view_.Read(absl::StrCat(member, ":file:", kSharingFile));
  return !mark.empty() && mark != kDirectoryRow && view_.PeekBase(member + ":pools") == pool &&
         !CurrentSettings().is_shallow;
}

void ModelTransaction::GiveUpPacks(const Context& c, const std::string& member) {
  for (const char* row : {":rewritten", ":indexed", ":renewed"}) view_.Read(member + row);
  for (const auto& object : RowsUnder(view_.base(), member + ":object:")) {
    const std::string key = absl::StrCat(member, ":object:", object.first);
    if (!view_.writes().contains(key)) view_.Put(key, kOptionalObject);
  }
  view_.Put(member + ":rewritten", c.Stamp());
  replaced_[member] |= c.call.verb == Verb::kSharePacks;
}

void ModelTransaction::HandOn(const Context& c, const std::string& pool) {
  RowView committed(&view_.base());
  Names from = ChainOf(committed, c[0]);
  from.erase(pool);
  view_.AddReadsOf(committed);
  for (const std::string& each : from) view_.ReadUnder(each + kRemovedRows);
  Names former = from, kept;
  for (const std::string& each : UseAllObjects(c[0])) kept.insert(former.extract(each));
  const bool feeds = FeedsPool(c[0], pool);
  // The fork sees all that its source does. It may rely on the pool for what that has.
  Names promised = StoredObjects(kept);
  for (const std::string& object : PossibleObjects(view_, {pool})) promised.erase(object);
  LinkObjects(c, from, feeds ? pool : c[1], promised, former, kept);
  if (feeds) view_.Put(pool + ":pushed", c.Stamp());
}

std::string ModelTransaction::ApplySharingCall(const Context& c) {
  const std::string row = absl::StrCat(c[0], ":file:", kSharingFile);
  const std::string mark = view_.Read(row);
  const bool is_on = !mark.empty() && mark != kDirectoryRow;
  if (c.call.verb == Verb::kIsSharing) return is_on ? "ok on" : "ok off";
  if (is_on == (c[1] == "on")) return "ok";
  if (!is_on && IsMadeReadOnly(c[0])) return "read-only";
  if (mark == kDirectoryRow) return "refused";
  is_on ? view_.Erase(row) : view_.Put(row, "on");
  return "ok";
}

std::string ModelTransaction::SharePacks(const Context& c) {
  const std::optional<std::string> pool = NetworkPoolOf(c[0]);
  if (!pool || IsCreatedHere(c[0]) || !FeedsPool(c[0], *pool)) return "ok unchanged";
  UseAllObjects(c[0]);
  for (const char* row : {":rewritten", ":indexed", ":renewed"}) view_.Read(c[0] + row);
  // Earlier changes may keep the packs in place. Otherwise it moves all that the snapshot has.
  const Names stored = StoredObjects({c[0]});
  const bool must_move = c.check == ObjectCheck::kExact && changes_ == 0 && !stored.empty();
  if (c.call.result == "ok unchanged" && !must_move) return c.call.result;
  LinkObjects(c, {c[0]}, *pool, stored);
  GiveUpPacks(c, c[0]);
  // The pool may get a pack again that it has, which a merge must not remove unseen.
  for (const char* row : {":pushed", ":rewritten"}) view_.Put(*pool + row, c.Stamp());
  return "ok";
}

}  // namespace repotxn::scenario
