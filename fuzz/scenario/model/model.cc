#include "fuzz/scenario/model/model.h"

#include "absl/algorithm/container.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "fuzz/scenario/model/model_trees.h"
#include "fuzz/scenario/sample_objects.h"
#include "fuzz/scenario/store/settings.h"

namespace repotxn::scenario {
namespace {

constexpr int kSymbolicHopsMax = 4;

bool IsSymbolic(const std::string& value) { return value.starts_with("refs/"); }

Rows WithPrefixes(Rows rows, const std::vector<std::string>& prefixes) {
  std::erase_if(rows, [&](const auto& row) {
    return absl::c_none_of(
        prefixes, [&](const std::string& prefix) { return row.first.starts_with(prefix); });
  });
  return rows;
}

bool MayShareCommitWithPrune(Verb verb) {
  using enum Verb;
  static constexpr Verb kVerbs[] = {kPutKey,   kPutKeys,     kDeleteKey,
                                    kSetQuota, kEnsureGroup, kRemoveGroup};
  return absl::c_linear_search(kVerbs, verb);
}

// The result of a restore that has to change these refs.
std::string RestoreResult(const Call& call, const Rows& changed) {
  return call.listing.empty() || call.listing == ListResult(changed) ? "ok" : ListResult(changed);
}

}  // namespace

const Rows& ModelTransaction::Context::Take(const Rows& rows) const {
  if (!memo.taken) memo.taken = rows;
  return *memo.taken;
}

std::string ModelTransaction::Context::RelyOn(const Rows& rows, const std::string& result) const {
  if (!memo.relied_on) memo.relied_on = rows;
  return *memo.relied_on == rows ? result : "a result that rests on other contents";
}

std::string ModelTransaction::Context::Stamp() const { return absl::StrCat(call.begun.tick); }

ModelTransaction::ModelTransaction(const Rows* base, const TransactionRecord* record, PastRows past)
    : view_(base), record_(record), past_(std::move(past)) {
  if (!record->request.empty()) view_.Read("request:" + record->request);
}

bool ModelTransaction::IsLive(const std::string& repository) {
  const std::string path = view_.Read(repository + ":repository");
  if (path.empty() || path == kDeletedRow) return false;
  // An abort may name a commit that took this path, or removed its group, after the repository had
  // left it.
  view_.Read("path:" + path);
  for (const std::string& group : ParentsOf("path:" + path)) view_.ReadParent(group);
  return true;
}

bool ModelTransaction::IsCreatedHere(const std::string& repository) const {
  return view_.PeekBase(repository + ":repository").empty();
}

bool ModelTransaction::HasWritten(const std::string& prefix) const {
  const auto write = view_.writes().lower_bound(prefix);
  return write != view_.writes().end() && write->first.starts_with(prefix);
}

std::string ModelTransaction::Apply(const Call& call, CallMemo* memo, ObjectCheck check) {
  const VerbInfo& info = InfoOf(call.verb);
  if (record_->is_read_only && info.kind == VerbKind::kWrite) {
    // The client reads the ref format first, to choose the content.
    if (call.verb == Verb::kPutFile && call.arguments[1] == "config" && IsLive(call.arguments[0]))
      ReadFormat(view_, call.arguments[0]);
    return "read-only";
  }
  if (!info.arguments.empty() && call.verb != Verb::kUndelete) {
    const std::string& first = call.arguments[0];
    if (NamesRepository(info.arguments[0], first) && !IsLive(first)) return "not-found";
    if (info.arguments[0] == Argument::kRepository && IsNetwork(first)) {
      // The store removes a pool by entries of its own.
      view_.ReadUnder(MemberRow(first, ""));
      if (call.result == "not-found" && MayBePurged(view_.base(), first, call.ended.clock))
        return "not-found";
    }
  }
  const Context context{call, *memo, check};
  if (IsDeniedAtOnce(context)) return "read-only";
  std::string result = Dispatch(context);
  if (info.kind == VerbKind::kWrite && result.starts_with("ok")) {
    if (!MayShareCommitWithPrune(call.verb)) ++changes_;
    if (info.arguments[0] == Argument::kRepository) written_to_.insert(call.arguments[0]);
  }
  return result;
}

std::string ModelTransaction::Dispatch(const Context& c) {
  using enum Verb;
  switch (c.call.verb) {
    case kOpen:
    case kEnsure:
    case kEnsureAs: {
      const std::string found = view_.Read("path:" + c[c.call.verb == kOpen ? 0 : 1]);
      if (!found.empty() && found != kGroupRow && IsLive(found)) return "ok " + found;
      if (c.call.verb == kOpen) return "not-found";
      return Create(c[0], c[1], c.call.verb == kEnsureAs ? c[2] : kFiles);
    }
    case kBeginOpen: {
      const std::string found = view_.Read("path:" + c[0]);
      return !found.empty() && found != kGroupRow && IsLive(found) ? "ok" : "not-found";
    }
    case kDescribe:
      return "ok " + view_.Read(c[0] + ":repository");
    case kCreate:
      return Create(c[0], c[1]);
    case kCreateAs:
      return Create(c[0], c[1], c[2]);
    case kRefFormat:
      return "ok " + ReadFormat(view_, c[0]);
    case kMigrate:
      return Migrate(view_, c[0], c[1]);
    case kDelete:
      return RelyOnContents(c, Delete(c[0]));
    case kMove:
      return RelyOnContents(c, Move(c[0], c[1]));
    case kUndelete:
      return Undelete(c);
    case kEnsureGroup:
    case kRemoveGroup:
    case kListGroup:
      return ApplyGroupCall(view_, c.call);
    case kLink:
      return Link(c[0], c[1]);
    case kUnlink:
      return Unlink(c);
    case kAlternates:
      return NamesResult(PoolsOf(view_, c[0]));
    case kMembers:
      return NamesResult(LiveMembersOf(view_, c[0]));
    case kFork:
    case kForkAs:
    case kForkRefs:
    case kForkNetwork:
      return Fork(c);
    case kJoinNetwork: {
      const std::optional<std::string> pool = Join(c, c[0]);
      return pool ? "ok " + *pool : "refused";
    }
    case kSharePacks:
      return SharePacks(c);
    case kPool:
      return Pool(c);
    case kPush:
    case kAddPack:
      return Push(c);
    case kWriteObject:
      return WriteObject(c);
    case kResolve:
      return Resolve(c);
    case kWriteBlob:
      view_.Put(kBlobsRow, "written");
      ChainOf(view_, c[0]);
      for (const char* row : {":pushed", ":rewritten"}) view_.Put(c[0] + row, c.Stamp());
      return "ok";
    case kSetSharing:
    case kIsSharing:
      return ApplySharingCall(c);
    case kReadObject:
    case kHasObject:
      return LookUp(c);
    case kMerge:
    case kRepack:
    case kWriteIndexes:
      return Maintain(c);
    case kReadRef:
      return "ok " + OrDash(view_.Read(c[0] + ":ref:" + c[1]));
    case kListRefs:
    case kScanRefs:
    case kSelectRefs:
      return ListRefs(c);
    case kSetRef:
      return SetRef(c, OrEmpty(c[2]), std::nullopt);
    case kSwapRef:
    case kUpdateRef:
      return SetRef(c, OrEmpty(c[3]), IsUnsetTarget(c[2]) ? "" : OrEmpty(c[2]));
    case kReadFile:
    case kPutFile:
    case kRemoveFile:
    case kMakeDirectory:
    case kRemoveDirectory:
    case kListDirectory:
      return ApplyFileCall(view_, c.call);
    case kGetKey:
    case kPutKey:
    case kPutKeys:
    case kDeleteKey:
    case kScanKeys:
      return ApplyKeyCall(view_, c.call);
    case kReadAll:
      return ReadAll(c, "ok");
    case kSnapshot:
      return Snapshot(c);
    case kCapture:
      return Capture(c);
    case kRestoreRef:
    case kRestoreRefs:
      return RestoreRefs(c);
    case kSetReadOnly:
      return SetReadOnly(c);
    case kIsReadOnly:
      return view_.Read(c[0] + kReadOnlyRow).empty() ? "ok off" : "ok on";
    // These change no row. The checker judges what the first two promise.
    case kExtend:
    case kDryRun:
    case kAnnotate:
      return "ok";
    case kOnce:
      if (once_.empty()) once_ = c[0];
      return "ok " + once_;
    default:
      return ApplyHostCall(c);
  }
}

void ModelTransaction::Commit() {
  if (!record_->request.empty()) view_.Put("request:" + record_->request, "used");
  for (const std::string& repository : written_to_) {
    const char* const log = IsCreatedHere(repository) ? ":first:" : ":logged:";
    for (const auto& [key, write] : RowWrites(view_.writes())) {
      if (!key.starts_with(repository + ":ref:") || view_.Peek(key) == view_.PeekBase(key))
        continue;
      for (const std::string& value : {view_.PeekBase(key), view_.Peek(key)}) {
        if (FindSample(value) != nullptr)
          view_.Put(absl::StrCat(repository, log, value),
                    absl::FormatDuration(record_->commit.begun.clock));
      }
    }
  }
  for (const auto& [key, stamp] : pruned_) {
    if (view_.PeekBase(key) == stamp && (stamp != kOptionalObject || changes_ == 1))
      view_.Erase(key);
  }
  DropUnusedSpares();
}

void ModelTransaction::DropUnusedSpares() {
  if (spares_.empty()) return;
  RowView without = view_;
  for (const auto& [object, members] : spares_) {
    for (const std::string& member : members) {
      const std::string key = absl::StrCat(member, ":object:", object);
      if (view_.Peek(key) == kOptionalObject) without.Erase(key);
    }
  }
  for (const auto& [object, members] : spares_) {
    for (const std::string& member : members) {
      if (!ReachedObjects(without, UsersOf(without, member)).contains(object))
        view_.Erase(absl::StrCat(member, ":object:", object));
    }
  }
}

bool ModelTransaction::MayBeRefused() const {
  if (has_stray_edit_) return true;
  if ((may_drop_objects_ && changes_ > 1) || (has_foreign_pack_ && has_doubtful_base_)) return true;
  return !sight_.is_calm() && absl::c_any_of(bases_, [this](const auto& base) {
    return has_doubtful_base_ || sight_.MayMiss(view_, base.first, base.second);
  });
}

bool ModelTransaction::MustBeRefused() const {
  return PrunesObjects() && absl::c_any_of(view_.writes(), [this](const auto& write) {
           const std::string& key = write.first;
           return (absl::StrContains(key, ":ref:") || absl::StrContains(key, ":file:")) &&
                  view_.Peek(key) != view_.PeekBase(key);
         });
}

const Call* ModelTransaction::FindLostLookup() const {
  for (const Call* const lookup : found_) {
    const bool may_be_dropped = absl::c_any_of(record_->calls, [&](const Call& later) {
      return later.begun.tick > lookup->begun.tick && later.result == "ok" &&
             (later.verb == Verb::kRepack || later.verb == Verb::kUnlink);
    });
    const Names chain = PeekChain(view_, lookup->arguments[0]);
    if (!may_be_dropped && !PossibleObjects(view_, chain).contains(lookup->arguments[1]))
      return lookup;
  }
  return nullptr;
}

bool ModelTransaction::IsSwitchedOn(const std::string& repository) const {
  return !view_.PeekBase(repository + kReadOnlyRow).empty() &&
         !view_.writes().contains(repository + kReadOnlyRow);
}

bool ModelTransaction::MayBeDenied() const {
  return absl::c_any_of(written_to_, [this](const auto& each) { return IsSwitchedOn(each); });
}

bool ModelTransaction::MustBeDenied() const {
  RowView base(&view_.base());
  for (const std::string& repository : written_to_) {
    if (!IsSwitchedOn(repository)) continue;
    const Names objects = PossibleObjects(base, ChainOf(base, repository));
    for (const auto& [key, value] : view_.PeekUnder(repository + ":object:")) {
      if (value != kOptionalObject && !objects.contains(key)) return true;
    }
    for (const char* kind : {":ref:", ":file:"}) {
      auto before = base.PeekUnder(repository + kind);
      const auto after = view_.PeekUnder(repository + kind);
      // A read-only repository may stop sharing.
      if (!after.contains(kSharingFile)) before.erase(kSharingFile);
      if (after != before) return true;
    }
    if (!joined_.contains(repository) &&
        view_.Peek(repository + ":pools").size() > base.Peek(repository + ":pools").size())
      return true;
  }
  return false;
}

std::string ModelTransaction::SetReadOnly(const Context& c) {
  const std::string marker = c[0] + kReadOnlyRow;
  made_read_only_.erase(c[0]);
  if (c[1] == "on") made_read_only_.insert(c[0]);
  if (view_.Read(marker).empty() == (c[1] == "off")) return "ok";
  if (c[1] == "off") {
    view_.Erase(marker);
    return "ok";
  }
  view_.Put(marker, "on");
  // This aborts every transaction that uses the repository.
  view_.Put(c[0] + ":repository", view_.Peek(c[0] + ":repository"));
  return "ok";
}

void ModelTransaction::Place(const std::string& repository, const std::string& path) {
  // Creating, moving and undeleting conflict with every write inside the repository.
  view_.ReadUnder(repository + ":");
  EnsureGroupsAbove(view_, path);
  view_.Put("path:" + path, repository);
  view_.Put(repository + ":repository", path);
}

std::string ModelTransaction::Create(const std::string& repository, const std::string& path,
                                     const std::string& format) {
  if (!IsPathFree(view_, path)) return "already-exists";
  Place(repository, path);
  view_.Put(repository + ":ref:HEAD", "refs/heads/main");
  PutFormat(view_, repository, format);
  if (CurrentSettings().is_shallow) view_.Put(repository + ":file:shallow", "c1");
  return "ok " + repository;
}

std::string ModelTransaction::Delete(const std::string& repository) {
  const std::string row = repository + ":repository";
  if (IsCreatedHere(repository) || view_.PeekBase(row) == kDeletedRow ||
      !LiveMembersOf(view_, repository).empty())
    return "refused";
  view_.ReadUnder(repository + ":");
  view_.Erase("path:" + view_.Peek(row));
  view_.Put(row, kDeletedRow);
  view_.Put(repository + ":deleted-at", absl::FormatDuration(record_->commit.begun.clock));
  for (const std::string& pool : PoolsOf(view_, repository))
    view_.Put(MemberRow(pool, repository), kDeletedRow);
  return "ok";
}

std::string ModelTransaction::Move(const std::string& repository, const std::string& path) {
  if (IsCreatedHere(repository)) return "refused";
  const std::string from = view_.Peek(repository + ":repository");
  if (from == path) return "ok";
  if (!IsPathFree(view_, path, from)) return "already-exists";
  view_.Erase("path:" + from);
  Place(repository, path);
  return "ok";
}

std::string ModelTransaction::RelyOnContents(const Context& c, const std::string& result) {
  const std::string row = c[0] + ":repository";
  // A later move may bring it back, and otherwise relies on the same.
  const bool is_moved_again = absl::c_any_of(record_->calls, [&](const Call& later) {
    return later.begun.tick > c.call.begun.tick && later.verb == Verb::kMove &&
           later.result == "ok" && later.arguments[0] == c[0];
  });
  if (result != "ok" || is_moved_again || view_.Peek(row) == view_.PeekBase(row)) return result;
  return c.RelyOn(WithPrefixes(RowsUnder(view_.base(), c[0] + ":"), {"file:", "ref:"}), result);
}

std::string ModelTransaction::Undelete(const Context& c) {
  const bool is_live = IsLive(c[0]);
  if (view_.PeekBase(c[0] + ":repository") != kDeletedRow || !view_.Peek(c[0] + ":purged").empty())
    return "not-found";
  if (is_live) return "refused";
  if (c.call.result == "not-found" && MayBePurged(view_.base(), c[0], c.call.ended.clock))
    return "not-found";
  if (!IsPathFree(view_, c[1])) return "already-exists";
  const std::vector<std::string> pools = PoolsOf(view_, c[0]);
  if (!absl::c_all_of(pools, [this](const std::string& pool) { return IsLive(pool); }))
    return "refused";
  if (pools.size() == 1) MakeRoomBelow(c, pools.front());
  if (DepthAbove(view_, c[0]) + DepthBelow(view_, c[0]) > kChainLinksMax) return "refused";
  Place(c[0], c[1]);
  view_.Erase(c[0] + ":deleted-at");
  for (const std::string& pool : pools) view_.Put(MemberRow(pool, c[0]), "live");
  return "ok";
}

std::string ModelTransaction::Link(const std::string& member, const std::string& pool) {
  if (!IsLive(pool)) return "not-found";
  std::vector<std::string> pools = PoolsOf(view_, member);
  if (absl::c_linear_search(pools, pool)) return "already-exists";
  if (DepthAbove(view_, member) + 1 + DepthBelow(view_, pool) > kChainLinksMax ||
      ChainOf(view_, pool).contains(member))
    return "refused";
  pools.push_back(pool);
  view_.Put(member + ":pools", absl::StrJoin(pools, " "));
  view_.Put(MemberRow(pool, member), "live");
  linked_.insert(member);
  return "ok";
}

std::string ModelTransaction::Unlink(const Context& c) {
  const std::string &member = c[0], &pool = c[1];
  std::vector<std::string> pools = PoolsOf(view_, member);
  if (std::erase(pools, pool) == 0) return "not-found";
  if (HasWritten(member + ":pools")) return "refused";
  const Names users = ReadUses(member), chain = UseAllObjects(member);
  Names reached = ReachedObjects(view_, users);
  reached.merge(RememberedObjects(view_, users));
  Rows seen;
  for (const std::string& object : PossibleObjects(view_, chain)) {
    if (reached.contains(object) || !sight_.is_calm()) seen[object] = kOptionalObject;
  }
  if (c.check == ObjectCheck::kExact && sight_.is_calm() && changes_ == 0) {
    Names kept;
    for (const std::string& other : pools) kept.merge(PeekChain(view_, other));
    for (const std::string& object : PromisedToHistory(c, member, PeekChain(view_, pool), kept))
      seen[object] = c.Stamp();
  }
  // The copy is made from the packs of the snapshot, so it may have objects that were pruned since.
  Rows copied = c.Take(seen);
  copied.merge(seen);
  for (const auto& [object, state] : copied) {
    const std::string key = absl::StrCat(member, ":object:", object);
    if (view_.Peek(key).empty()) view_.Put(key, state);
  }
  for (const std::string& object : named_) {
    const std::string key = absl::StrCat(member, ":object:", object);
    const bool may_be_seen = c.check != ObjectCheck::kExact ||
                             PossibleObjects(view_, ChainOf(view_, pool)).contains(object);
    if (!may_be_seen || !view_.Peek(key).empty()) continue;
    view_.Put(key, kOptionalObject);
    spares_[object].insert(member);
  }
  if (IsNetwork(pool)) {
    // The member leaves its unused copies of the pool's objects behind.
    for (const std::string& object : PossibleObjects(view_, {pool})) {
      const std::string key = absl::StrCat(member, ":object:", object);
      if (!view_.Peek(key).empty() && !view_.writes().contains(key))
        view_.Put(key, kOptionalObject);
    }
  }
  view_.Put(member + ":rewritten", "unlinked");
  view_.Put(member + ":pools", absl::StrJoin(pools, " "));
  if (pools.empty()) view_.Erase(member + ":pools");
  view_.Erase(MemberRow(pool, member));
  return "ok";
}

std::string ModelTransaction::Fork(const Context& c) {
  if (IsCreatedHere(c[0]) || IsForkRefused(c)) return "refused";
  const std::string format = c.call.verb == Verb::kForkAs ? c[3] : ReadFormat(view_, c[0]);
  ChainOf(view_, c[0]);
  if (!IsPathFree(view_, c[2])) return "already-exists";
  std::optional<std::string> pool = NetworkPoolOf(c[0]);
  if (!pool && (c.call.verb == Verb::kForkNetwork || DepthBelow(view_, c[0]) == kChainLinksMax)) {
    pool = Join(c, c[0]);
    if (!pool) return "refused";
  }
  std::string result = Create(c[1], c[2], format);
  if (pool) HandOn(c, *pool);
  Link(c[1], pool.value_or(c[0]));
  view_.Read(c[0] + ":file:config");  // for hideRefs, which no scenario sets
  std::vector<std::string> prefixes = {"HEAD", "refs/heads/", "refs/tags/"};
  if (c.call.verb == Verb::kForkRefs) prefixes = {"HEAD", OrEmpty(c[3])};
  for (const auto& [name, value] :
       c.Take(WithPrefixes(RowsUnder(view_.base(), c[0] + ":ref:"), prefixes))) {
    UseObject(c[0], value);
    if (FindSample(value) != nullptr) view_.Put(c[1] + ":first:" + value, "yes");
    if (name != "HEAD" || IsSymbolic(value)) view_.Put(c[1] + ":ref:" + name, value);
  }
  return result;
}

std::string ModelTransaction::Pool(const Context& c) {
  if (IsCreatedHere(c[0]) || !PoolsOf(view_, c[0]).empty()) return "refused";
  if (!IsPathFree(view_, c[2])) return "already-exists";
  if (c.call.result == "missing-object" && !bases_.empty()) return c.call.result;
  if (IsMadeReadOnly(c[0])) return "read-only";
  if (DepthAbove(view_, c[0]) == kChainLinksMax) return "refused";
  Rows objects = view_.PeekUnder(c[0] + ":object:");
  for (const SampleObject& sample : SampleObjects()) {
    if (c.check != ObjectCheck::kExact || !sight_.IsSettled({c[0]}, sample.name))
      objects.emplace(sample.name, kOptionalObject);
  }
  std::string result = Create(c[1], c[2]);
  for (const auto& [object, state] : c.Take(objects)) view_.Put(c[1] + ":object:" + object, state);
  Link(c[0], c[1]);
  return result;
}

Names ModelTransaction::UseObject(const std::string& repository, const std::string& object) {
  Names chain = ChainOf(view_, repository);
  Names reached;
  AddReachable(object, &reached);
  named_.insert(reached.begin(), reached.end());
  for (const std::string& each : chain) {
    for (const std::string& needed : reached) view_.Read(absl::StrCat(each, kRemovedRows, needed));
  }
  return chain;
}

Names ModelTransaction::UseAllObjects(const std::string& repository) {
  Names chain = ChainOf(view_, repository);
  for (const std::string& each : chain) view_.ReadUnder(each + kRemovedRows);
  return chain;
}

Names ModelTransaction::ReadUses(const std::string& repository) {
  Names users = UsersOf(view_, repository);
  for (const std::string& user : users) {
    view_.ReadUnder(user + ":ref:");
    for (const char* row : {":repository", ":pushed", ":rewritten", ":indexed", ":renewed"})
      view_.Read(user + row);
  }
  return users;
}

bool ModelTransaction::Sees(const std::string& repository, const std::string& object, bool observed,
                            ObjectCheck check) {
  UseObject(repository, object);
  if (check != ObjectCheck::kExact) return observed;
  // The model counts the base of a thin pack as present, but it may never have been there.
  if (!observed && has_foreign_pack_ && has_doubtful_base_) return false;
  const bool was_found = absl::c_any_of(found_, [&](const Call* lookup) {
    return lookup->arguments[0] == repository && lookup->arguments[1] == object;
  });
  if (was_found && !has_repacked_ && sight_.is_calm()) return true;
  return observed ? sight_.MayFind(view_, repository, object)
                  : !sight_.MayMiss(view_, repository, object);
}

bool ModelTransaction::Reads(const Context& c, const std::string& repository,
                             const std::string& object, bool observed) {
  const bool is_seen = Sees(repository, object, observed, c.check);
  // Only the commit notices a new ref to an object that the transaction prunes.
  if (c.check != ObjectCheck::kExact ||
      (has_repacked_ && c.call.snapshot != record_->first_snapshot))
    return is_seen;
  Names reached;
  for (const std::string& each : PeekChain(view_, repository)) {
    for (const auto& ref : RowsUnder(view_.base(), each + ":ref:"))
      AddReachable(ref.second, &reached);
  }
  return is_seen || reached.contains(object);
}

std::string ModelTransaction::LookUp(const Context& c) {
  const bool was_found = c.call.result == "ok yes";
  if (c.call.verb == Verb::kReadObject ? !Reads(c, c[0], c[1], was_found)
                                       : !Sees(c[0], c[1], was_found, c.check))
    return "ok no";
  found_.push_back(&c.call);
  return "ok yes";
}

void ModelTransaction::AddObject(const Context& c, const std::string& object) {
  const bool is_new = !sight_.MayFind(view_, c[0], object);
  has_added_ |= is_new;
  if (is_new && c.check == ObjectCheck::kExact) given_objects_.insert(c[0]);
  view_.Put(c[0] + ":object:" + object, c.Stamp());
  view_.Put(c[0] + ":pushed", c.Stamp());
}

std::string ModelTransaction::Push(const Context& c) {
  const std::string& parent = FindSample(c[1])->parent;
  const bool is_thin = c[2] == "thin" && !parent.empty();
  const bool was_found = c.call.result != "missing-object";
  // A pack is indexed outside the transaction, against the committed repository at that path.
  // The commit checks again.
  const Names chain = ChainOf(view_, c[0]);
  const bool is_elsewhere =
      c.call.verb == Verb::kAddPack || changes_ > 0 || !sight_.IsSettled(chain, parent);
  // Git also finds what a prune or an unlink has dropped, until the packs are deleted.
  const bool has_dropped = absl::c_any_of(chain, [this](const std::string& each) {
    return !view_.Peek(each + ":pruned").empty() || !view_.Peek(each + ":rewritten").empty();
  });
  const bool is_open = is_elsewhere || (has_dropped && was_found);
  if (is_thin && !Sees(c[0], parent, was_found, is_open ? ObjectCheck::kAny : c.check))
    return "missing-object";
  if (IsMadeReadOnly(c[0])) return "read-only";
  if (!pushed_to_.insert(c[0]).second) return "refused";
  if (is_thin) {
    bases_.emplace_back(c[0], parent);
    has_doubtful_base_ |= !RequiredObjects(view_, chain).contains(parent);
    has_foreign_pack_ |= is_elsewhere || has_dropped;
  }
  // It may be a pack that the repository has already, which a merge must not remove unseen.
  if (!view_.Peek(c[0] + ":object:" + c[1]).empty()) view_.Put(c[0] + ":rewritten", c.Stamp());
  Names objects = {c[1]};
  if (!is_thin) AddReachable(c[1], &objects);
  for (const std::string& object : objects) AddObject(c, object);
  return "ok";
}

std::string ModelTransaction::WriteObject(const Context& c) {
  const std::string& parent = FindSample(c[1])->parent;
  ChainOf(view_, c[0]);
  if (!parent.empty() && !Reads(c, c[0], parent, c.call.result != "missing-object"))
    return "missing-object";
  if (IsMadeReadOnly(c[0])) return "read-only";
  if (!view_.Peek(c[0] + ":object:" + c[1]).empty()) view_.Put(c[0] + ":rewritten", c.Stamp());
  AddObject(c, c[1]);
  return "ok " + c[1];
}

std::string ModelTransaction::Resolve(const Context& c) {
  std::string value = c[1];
  for (int hops = 0; hops <= kSymbolicHopsMax; ++hops) {
    value = view_.Read(absl::StrCat(c[0], ":ref:", value));
    UseObject(c[0], value);
    if (!IsSymbolic(value)) return value.empty() ? "not-found" : "ok " + value;
  }
  return "refused";
}

std::string ModelTransaction::ListRefs(const Context& c) {
  view_.ReadUnder(c[0] + ":ref:" + OrEmpty(c[1]));
  Rows refs = WithPrefixes(view_.PeekUnder(c[0] + ":ref:"), {c[1] == "-" ? "refs/" : c[1]});
  for (auto& [name, value] : refs) {
    if (c.call.verb == Verb::kSelectRefs && IsSymbolic(value)) value = "-";
  }
  if (c.call.verb == Verb::kScanRefs) {
    refs.erase(refs.begin(), refs.upper_bound(OrEmpty(c[2])));
    while (std::ssize(refs) > std::stoi(c[3])) refs.erase(std::prev(refs.end()));
  }
  return ListResult(refs);
}

// With `expected`, a symbolic ref is written itself, except by update-ref. A deletion follows none.
std::string ModelTransaction::SetRef(const Context& c, const std::string& value,
                                     const std::optional<std::string>& expected) {
  // Git has run the checks below before its change is staged.
  const bool is_checked_first = c.call.verb == Verb::kGitSetRef;
  if (IsMadeReadOnly(c[0]) && !is_checked_first) return "read-only";
  if (IsUnsetTarget(value)) return "invalid";
  const std::string refs = c[0] + ":ref:";
  std::string name = c[1];
  const bool follows = !expected || c.call.verb == Verb::kUpdateRef;
  for (int hops = 0; IsSymbolic(view_.Read(refs + name)) && follows && !IsSymbolic(value); ++hops) {
    if (hops == kSymbolicHopsMax || value.empty()) return "refused";
    name = view_.Peek(absl::StrCat(refs, name));
  }
  if (value == name || (name == "HEAD" && value.empty())) return "invalid";
  if (FindSample(value) != nullptr) {
    if (!Sees(c[0], value, c.call.result != "missing-object", c.check)) return "missing-object";
    if (value == "tag" && (name == "HEAD" || name.starts_with("refs/heads/"))) return "refused";
  }
  const std::string key = refs + name;
  if (!value.empty() && view_.Peek(key).empty()) {
    bool is_blocked = !view_.ReadUnder(key + "/").empty();
    for (const std::string& parent : ParentsOf(key)) is_blocked |= !view_.Read(parent).empty();
    if (is_blocked) return "refused";
  }
  if (expected && *expected != view_.Peek(key)) return "refused";
  if (IsMadeReadOnly(c[0]) && value != view_.Peek(key)) return "read-only";
  WriteRef(c[0], name, value);
  return "ok";
}

void ModelTransaction::WriteRef(const std::string& repository, const std::string& name,
                                const std::string& value) {
  const std::string key = absl::StrCat(repository, ":ref:", name);
  const std::string old = view_.PeekBase(key);
  // If the old value is in a cruft pack, the commit adds a pack with that object.
  if (CurrentSettings().has_grace && FindSample(old) != nullptr &&
      absl::c_any_of(UseObject(repository, old), [this](const std::string& each) {
        return !view_.Peek(each + ":pruned").empty();
      })) {
    view_.Put(repository + ":renewed", "maybe");
    const std::string object = absl::StrCat(repository, ":object:", old);
    if (view_.Peek(object).empty()) view_.Put(object, kOptionalObject);
  }
  if (value == view_.Peek(key)) return;
  if (value.empty()) {
    view_.Erase(key);
  } else {
    view_.Put(key, value);
  }
}

std::string ModelTransaction::RestoreRefs(const Context& c) {
  Rows wanted = view_.ReadUnder(c[0] + ":ref:");
  if (!past_) return "ok";
  const uint64_t point = std::stoul(c.call.arguments.back());
  const Rows& then = past_(point);
  if (!then.contains(c[0] + ":repository")) return "refused";
  if (c.call.verb == Verb::kRestoreRef) return RestoreRef(c, then, point);
  for (auto& ref : wanted) ref.second.clear();
  for (const auto& [name, value] : RowsUnder(then, c[0] + ":ref:")) wanted[name] = value;
  std::erase_if(wanted, [&](const auto& ref) {
    return view_.Peek(c[0] + ":ref:" + ref.first) == ref.second;
  });
  for (const auto& [name, value] : wanted) {
    if (FindSample(value) != nullptr && !Sees(c[0], value, c.call.result != "refused", c.check))
      return "refused";
  }
  if (IsMadeReadOnly(c[0]) && !wanted.empty()) return "read-only";
  for (const auto& [name, value] : wanted) WriteRef(c[0], name, value);
  return RestoreResult(c.call, wanted);
}

std::string ModelTransaction::RestoreRef(const Context& c, const Rows& then, uint64_t point) {
  const std::string row = c[0] + ":ref:" + c[2], value = RowView(&then).Peek(row);
  if (value == view_.Peek(row)) {
    for (uint64_t lsn = point; lsn <= c.call.snapshot; ++lsn) {
      if (past_(lsn).contains(row)) return RestoreResult(c.call, {});
    }
    return "not-found";
  }
  if (FindSample(value) != nullptr && !Sees(c[0], value, c.call.result != "refused", c.check))
    return "refused";
  Call swap = c.call;
  swap.arguments = {c[0], c[2]};
  const std::string result = SetRef({swap, c.memo, ObjectCheck::kAny}, value, view_.Peek(row));
  return result == "ok" ? RestoreResult(c.call, {{c[2], value}}) : result;
}

std::string ModelTransaction::ReadAll(const Context& c, const std::string& result) {
  return c.RelyOn(
      WithPrefixes(view_.ReadUnder(c[0] + ":"), {"file:", "ref:", "key:", "pools", "pushed"}),
      result);
}

std::string ModelTransaction::Snapshot(const Context& c) {
  const Rows& shown =
      c.Take(WithPrefixes(view_.PeekUnder(c[0] + ":"), {"file:", "format", "ref:"}));
  snapshot_refs_[c[0]] = RowsUnder(shown, "ref:");
  return c[1] == "whole" ? ReadAll(c, ListResult(shown)) : ListResult(shown);
}

std::string ModelTransaction::Capture(const Context& c) {
  const std::string before = snapshot_refs_[c[0]][c[1]];
  view_.Read(c[0] + ":ref:" + c[1]);
  return before == c[2] ? "ok" : SetRef(c, c[2], before);
}

}  // namespace repotxn::scenario
