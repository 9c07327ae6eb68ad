#include "locks/derivation.h"

#include <algorithm>
#include <utility>

#include "absl/container/inlined_vector.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "storage/base/check.h"
#include "wal/format/note_fields.h"
#include "wal/format/reserved_keys.h"

namespace repotxn::locks {
namespace {

constexpr absl::string_view kAlternatesPath = "objects/info/alternates";
// Room for those of a transaction that changes a ref or two.
constexpr size_t kLocksOfSmall = 8;

// The same as objects::PackFilePath(), which this folder cannot include. Readers declare that path.
std::string PathOfPack(absl::string_view name) { return absl::StrCat("objects/pack/", name, ".pack"); }

// Calls `visit` with "a/b", "a" and "" for "a/b/c"; with nothing for the root.
template <typename Visit>
void ForEachParent(absl::string_view path, Visit visit) {
  while (!path.empty()) {
    const size_t slash = path.rfind('/');
    path = slash == absl::string_view::npos ? absl::string_view() : path.substr(0, slash);
    visit(path);
  }
}

// The same without the root.
template <typename Visit>
void ForEachGroupAbove(absl::string_view path, Visit visit) {
  ForEachParent(path, [&visit](absl::string_view parent) {
    if (!parent.empty()) visit(parent);
  });
}

// Collects the locks of one transaction. One overload of Add() an operation: the table of the design, row by row.
// Each rule has a planted bug that turns it off; `scripts/fuzz --planted` shows that the fuzzer notices.
class Deriver {
 public:
  explicit Deriver(const RepositoryFacts& facts) : facts_(facts) { locks_.reserve(kLocksOfSmall); }

  void Add(const wal::CreateRepository& op);
  void Add(const wal::RemoveRepository& op);
  void Add(const wal::SetPath& op);
  void Add(const wal::EnsureGroup& op);
  void Add(const wal::RemoveGroup& op);
  void Add(const wal::PutFile& op) {
    if (!REPOTXN_PLANT("derive.file_put")) WriteEntry(op.id, op.path, Effect::kChange);
    if (op.path == kReadOnlySwitchPath && !REPOTXN_PLANT("derive.read_only_switch")) AbortUsers(op.id);
  }
  void Add(const wal::RemoveFile& op) {
    if (!REPOTXN_PLANT("derive.file_remove")) WriteEntry(op.id, op.path, Effect::kDelete);
  }
  void Add(const wal::MakeDirectory& op);
  void Add(const wal::RemoveDirectory& op);
  // Refs lock by name, from the note.
  void Add(const wal::EditPackedRefs& op) { TouchRoot(op.id); }
  void Add(const wal::AddPack& op);
  void Add(const wal::RemovePack& op);
  void Add(const wal::ReplaceDerived& op) {
    if (REPOTXN_PLANT("derive.index_write")) return;
    WriteEntry(op.id, op.path, op.remove ? Effect::kDelete : Effect::kChange);
  }
  void Add(const wal::LinkAlternate& op);
  void Add(const wal::UnlinkAlternate& op);
  void Add(const wal::PutKey& op) {
    // A record of the store must not abort a transaction that has scanned the keys around it.
    if (REPOTXN_PLANT("derive.key_put") || wal::IsReservedKey(op.key)) return;
    Push(Lock::Blind(LockKey::Key(op.partition, op.key)));
  }
  void Add(const wal::DeleteKey& op) {
    if (REPOTXN_PLANT("derive.key_delete") || wal::IsReservedKey(op.key)) return;
    Push(Lock::Blind(LockKey::Key(op.partition, op.key)));
  }

  void Add(const wal::RefChange& change);
  void Add(const wal::ObjectsRemoved& removed);
  void Add(const wal::LoggedInventory& inventory) {
    // The writers under way have read values that the new digest may not contain.
    if (inventory.is_override && !REPOTXN_PLANT("derive.accepted_damage")) AbortUsers(inventory.id);
  }
  void AddRequest(const std::string& request_id) {
    if (REPOTXN_PLANT("derive.request")) return;
    Push(Lock::Exclusive(LockKey::Request(request_id), Effect::kCreate));
  }
  void AddReads(const DeclaredReads& reads);

  std::vector<Lock> Take() { return std::move(locks_); }

 private:
  void Push(Lock&& lock) { locks_.push_back(std::move(lock)); }
  // Push(Lock::Shared(...)) without moving the key, for the locks that most transactions take.
  Lock& PushShared(KeyKind kind, const RepositoryId& id, absl::string_view name) {
    Lock& lock = locks_.emplace_back();
    lock.key.kind = kind;
    lock.key.id = id;
    if (!name.empty()) lock.key.bytes.append(name.data(), name.size());
    return lock;
  }
  void TouchRoot(const RepositoryId& id) {
    if (touched_ == id) return;  // mostly the same again and again
    touched_ = id;
    root_at_ = locks_.size();
    are_alternates_read_ = false;
    PushShared(KeyKind::kEntry, id, "").meets = Meets::kAllButEnsures;
  }
  // Every transaction reads the root of each repository that it uses, so this aborts the writers under way. Unlike a lock on
  // the subtree, it does not lose to those that commit first.
  void AbortUsers(const RepositoryId& id) { Push(Lock::Exclusive(LockKey::Root(id))); }
  void PassParents(const RepositoryId& id, absl::string_view path) {
    if (REPOTXN_PLANT("derive.parent_directories")) return;
    ForEachParent(path, [this, &id](absl::string_view parent) {
      Push(Lock::Passed(LockKey::Entry(id, parent)));
    });
  }
  void WriteEntry(const RepositoryId& id, absl::string_view path, Effect effect);
  void ReadChildren(const RepositoryId& id, absl::string_view path) {
    if (!REPOTXN_PLANT("derive.directory_list")) Push(Lock::Shared(LockKey::Children(id, path)));
  }
  void ReadGroupChildren(absl::string_view path) {
    if (!REPOTXN_PLANT("derive.group_list")) Push(Lock::Shared(LockKey::PathChildren(path)));
  }
  void ReadMembers(const RepositoryId& pool) {
    if (!REPOTXN_PLANT("derive.members_read")) Push(Lock::Shared(LockKey::LinksToPool(pool)));
  }
  void ReadAlternates(const RepositoryId& id) {
    TouchRoot(id);
    if (REPOTXN_PLANT("derive.alternates_read") || std::exchange(are_alternates_read_, true)) return;
    PushShared(KeyKind::kEntry, id, kAlternatesPath);
  }
  void WriteLink(const RepositoryId& member, const RepositoryId& pool, Effect effect) {
    if (effect == Effect::kCreate ? REPOTXN_PLANT("derive.member_add") : REPOTXN_PLANT("derive.member_remove")) return;
    Push(Lock::Exclusive(LockKey::Link(member, pool), effect));
  }
  void PassGroup(absl::string_view path) {
    if (!REPOTXN_PLANT("derive.parent_groups")) Push(Lock::Passed(LockKey::PathEntry(path)));
  }
  void TakePath(const RepositoryId& id, absl::string_view path);
  void EnsureGroup(absl::string_view path);
  void EnsureGroupsAbove(absl::string_view path);
  void ReadAlternatesOfChain(const RepositoryId& id);
  void AnnounceUse(const RepositoryId& pool) {
    if (!REPOTXN_PLANT("derive.borrowed_use")) Push(Lock::Announced(LockKey::BorrowedObjects(pool)));
  }
  void LeavePath(const RepositoryId& id);

  const RepositoryFacts& facts_;
  std::vector<Lock> locks_;
  std::optional<RepositoryId> touched_;  // the last whose root was
  size_t root_at_ = 0;                   // index of the root lock of `touched_`
  bool are_alternates_read_ = false;     // of `touched_`
  // Repositories whose chain was read; pushes of many refs name one repository again and again.
  absl::InlinedVector<RepositoryId, 2> chains_read_;
};

void Deriver::WriteEntry(const RepositoryId& id, absl::string_view path, Effect effect) {
  TouchRoot(id);
  if (IsRefStorage(path)) return;
  Push(Lock::Exclusive(LockKey::Entry(id, path), effect));
  PassParents(id, path);
  if (path != "config" || facts_.alternates_of(id).empty()) return;
  // The settings of a member can forbid pruning. Any other pool reads those of each borrower.
  const auto chain = WalkChain(id, facts_.alternates_of);
  for (const RepositoryId& pool : *chain) {
    if (IsNetworkPool(pool, facts_.path_of(pool).value_or(""))) AnnounceUse(pool);
  }
}

// No group lists the pool of a network, so its path is locked under its id.
LockKey KeyOfPath(const RepositoryId& id, absl::string_view path) {
  return IsNetworkPool(id, path) ? LockKey::PathEntry(PathOfId(id)) : LockKey::PathEntry(path);
}

void Deriver::TakePath(const RepositoryId& id, absl::string_view path) {
  if (!REPOTXN_PLANT("derive.path_take")) Push(Lock::Exclusive(KeyOfPath(id, path), Effect::kCreate));
  EnsureGroupsAbove(path);
}

// A group that exists is not written, so a listing of its parent is not disturbed.
void Deriver::EnsureGroup(absl::string_view path) {
  if (facts_.is_group && facts_.is_group(path)) return PassGroup(path);
  if (!REPOTXN_PLANT("derive.group_create")) Push(Lock::Ensured(LockKey::PathEntry(path)));
}

// A repository needs the groups above it and makes them when they are missing. Because the group rows are locks, a
// repository at a prefix of the path, or below it, is met without a rule of its own.
void Deriver::EnsureGroupsAbove(absl::string_view path) {
  ForEachGroupAbove(path, [this](absl::string_view group) {
    EnsureGroup(group);
  });
}

void Deriver::ReadAlternatesOfChain(const RepositoryId& id) {
  if (REPOTXN_PLANT("derive.chain_of_new_objects")) return;
  if (std::find(chains_read_.begin(), chains_read_.end(), id) != chains_read_.end()) return;
  chains_read_.push_back(id);
  if (facts_.alternates_of(id).empty()) return ReadAlternates(id);
  const auto chain = WalkChain(id, facts_.alternates_of);
  for (const RepositoryId& each : *chain) {
    ReadAlternates(each);
    if (each != id) AnnounceUse(each);
  }
}

// The path that a deletion or a move gives up.
void Deriver::LeavePath(const RepositoryId& id) {
  if (REPOTXN_PLANT("derive.path_leave")) return;
  const std::optional<std::string> path = facts_.path_of(id);
  if (!path.has_value()) return;
  Push(Lock::Exclusive(KeyOfPath(id, *path), Effect::kDelete));
  ForEachGroupAbove(*path, [this](absl::string_view group) {
    PassGroup(group);
  });
}

void Deriver::Add(const wal::CreateRepository& op) {
  TakePath(op.id, op.path);
  if (REPOTXN_PLANT("derive.repository_create")) return;
  Push(Lock::Exclusive(LockKey::Root(op.id), Effect::kCreate));
  Push(Lock::Exclusive(LockKey::PathEntry(PathOfId(op.id)), Effect::kCreate));
}

void Deriver::Add(const wal::RemoveRepository& op) {
  if (!REPOTXN_PLANT("derive.repository_delete")) Push(Lock::Exclusive(LockKey::Subtree(op.id, ""), Effect::kDelete));
  LeavePath(op.id);
  // Who borrows from it must not appear meanwhile; its own links go with it.
  ReadMembers(op.id);
  for (const RepositoryId& pool : facts_.alternates_of(op.id)) {
    WriteLink(op.id, pool, Effect::kDelete);
  }
}

void Deriver::Add(const wal::SetPath& op) {
  if (!REPOTXN_PLANT("derive.repository_move")) Push(Lock::Exclusive(LockKey::Subtree(op.id, "")));
  LeavePath(op.id);
  TakePath(op.id, op.path);
  if (!op.old_path.empty()) return;
  // It was removed: the links that went with it come back, to pools that must still be there.
  for (const RepositoryId& pool : op.facts.alternates) {
    ReadAlternatesOfChain(pool);
    AnnounceUse(pool);
    WriteLink(op.id, pool, Effect::kCreate);
  }
}

void Deriver::Add(const wal::EnsureGroup& op) {
  EnsureGroup(op.path);
  EnsureGroupsAbove(op.path);
}

void Deriver::Add(const wal::RemoveGroup& op) {
  if (!REPOTXN_PLANT("derive.group_remove")) Push(Lock::Exclusive(LockKey::PathEntry(op.path), Effect::kDelete));
  ReadGroupChildren(op.path);
  ForEachGroupAbove(op.path, [this](absl::string_view group) {
    PassGroup(group);
  });
}

void Deriver::Add(const wal::MakeDirectory& op) {
  TouchRoot(op.id);
  if (IsRefStorage(op.path)) return;
  if (!REPOTXN_PLANT("derive.directory_create")) Push(Lock::Ensured(LockKey::Entry(op.id, op.path)));
  PassParents(op.id, op.path);
}

void Deriver::Add(const wal::RemoveDirectory& op) {
  if (!REPOTXN_PLANT("derive.directory_remove")) WriteEntry(op.id, op.path, Effect::kDelete);
  if (IsRefStorage(op.path)) return;
  ReadChildren(op.id, op.path);
}

void Deriver::Add(const wal::AddPack& op) {
  TouchRoot(op.id);
  const std::string path = PathOfPack(op.name);
  if (!REPOTXN_PLANT("derive.pack_add")) Push(Lock::Announced(LockKey::Entry(op.id, path)));
  ReadAlternatesOfChain(op.id);
}

// A removal meets an addition of the same pack after its snapshot, so that it names only packs that it has seen.
void Deriver::Add(const wal::RemovePack& op) {
  const std::string path = PathOfPack(op.name);
  if (!REPOTXN_PLANT("derive.pack_remove")) WriteEntry(op.id, path, Effect::kDelete);
  // A borrower that gives up its own copies relies on those of its pools.
  if (!facts_.alternates_of(op.id).empty()) ReadAlternatesOfChain(op.id);
}

void Deriver::Add(const wal::LinkAlternate& op) {
  if (!REPOTXN_PLANT("derive.link")) WriteEntry(op.member, kAlternatesPath, Effect::kChange);
  ReadAlternatesOfChain(op.pool);
  AnnounceUse(op.pool);
  WriteLink(op.member, op.pool, Effect::kCreate);
}

void Deriver::Add(const wal::UnlinkAlternate& op) {
  if (!REPOTXN_PLANT("derive.unlink")) WriteEntry(op.member, kAlternatesPath, Effect::kDelete);
  TouchRoot(op.pool);
  WriteLink(op.member, op.pool, Effect::kDelete);
}

void Deriver::Add(const wal::RefChange& change) {
  if (REPOTXN_PLANT("derive.ref_write")) return;
  using Kind = wal::LoggedRefValue::Kind;
  const bool was_live = change.old_value.kind != Kind::kAbsent;
  const bool is_live = change.new_value.kind != Kind::kAbsent;
  TouchRoot(change.id);
  // Before the ref, which is the order of a footprint and spares it the sorting.
  if (change.new_value.kind == Kind::kObject) ReadAlternatesOfChain(change.id);
  Lock& lock = PushShared(KeyKind::kRef, change.id, change.name);
  if (!was_live && !is_live) return;  // found to be absent, left absent
  lock.mode = LockMode::kExclusive;
  lock.effect = !was_live ? Effect::kCreate : !is_live ? Effect::kDelete : Effect::kChange;
}

void Deriver::Add(const wal::ObjectsRemoved& removed) {
  TouchRoot(removed.id);
  if (!REPOTXN_PLANT("derive.objects_removed")) Push(Lock::Announced(LockKey::Objects(removed.id)));
}

void Deriver::AddReads(const DeclaredReads& reads) {
  for (const auto& read : reads.files) {
    if (read.name == kAlternatesPath) {
      ReadAlternates(read.id);
      continue;
    }
    if (read.name == kUsesByBorrowers) {
      Push(Lock::Shared(LockKey::BorrowedObjects(read.id)));
      continue;
    }
    if (read.name.empty() ? REPOTXN_PLANT("derive.repository_read") : REPOTXN_PLANT("derive.file_read")) continue;
    TouchRoot(read.id);
    if (read.name.empty()) {
      locks_[root_at_].meets = Meets::kAll;
    } else if (!IsRefStorage(read.name)) {
      Push(Lock::Shared(LockKey::Entry(read.id, read.name)));
    }
  }
  for (const auto& read : reads.directories) {
    TouchRoot(read.id);
    if (IsRefStorage(read.name)) continue;
    Push(Lock::Shared(LockKey::Entry(read.id, read.name)));
    ReadChildren(read.id, read.name);
  }
  for (const auto& read : reads.refs) {
    if (REPOTXN_PLANT("derive.ref_read")) continue;
    TouchRoot(read.id);
    // Every lock on a ref includes the read.
    const LockKey& last = locks_.back().key;
    if (last.kind == KeyKind::kRef && last.id == read.id && last.bytes == read.name) continue;
    PushShared(KeyKind::kRef, read.id, read.name);
  }
  for (const auto& read : reads.ref_prefixes) {
    if (REPOTXN_PLANT("derive.ref_list")) continue;
    TouchRoot(read.id);
    Push(Lock::Shared(LockKey::RefPrefix(read.id, read.name)));
  }
  for (const RepositoryId& id : reads.whole_repositories) {
    if (REPOTXN_PLANT("derive.whole_read")) continue;
    TouchRoot(id);
    Push(Lock::Shared(LockKey::Subtree(id, "")));
  }
  for (const auto& read : reads.keys) {
    if (REPOTXN_PLANT("derive.key_read")) continue;
    Push(Lock::Shared(LockKey::Key(read.partition, read.key)));
  }
  for (const auto& read : reads.key_ranges) {
    if (REPOTXN_PLANT("derive.key_scan")) continue;
    Push(Lock::Shared(
        LockKey::KeyRange(read.partition, read.first, read.end)));
  }
  for (const std::string& path : reads.repository_paths) {
    if (REPOTXN_PLANT("derive.path_read")) continue;
    Push(Lock::Shared(LockKey::PathEntry(path)));
    if (!absl::StartsWith(path, kNetworkPathPrefix)) continue;
    const absl::StatusOr<RepositoryId> pool = RepositoryId::FromHex(path.substr(kNetworkPathPrefix.size()));
    if (pool.ok()) Push(Lock::Shared(KeyOfPath(*pool, path)));
  }
  for (const std::string& group : reads.groups) {
    PassGroup(group);
    ReadGroupChildren(group);
  }
  for (const std::string& group : reads.parent_groups) PassGroup(group);
  for (const std::string& request_id : reads.request_ids) {
    Push(Lock::Shared(LockKey::Request(request_id)));
  }
  for (const RepositoryId& pool : reads.links_to_pools) {
    ReadMembers(pool);
  }
}

}  // namespace

std::vector<Lock> DeriveLocks(absl::Span<const wal::Operation> operations, const wal::Note& note,
                              const std::string& request_id, const DeclaredReads& reads,
                              const RepositoryFacts& facts) {
  static_assert(wal::kNoteFields == 9, "Derive the locks of the new field.");
  Deriver deriver(facts);
  for (const wal::Operation& operation : operations) {
    std::visit([&deriver](const auto& op) { deriver.Add(op); }, operation);
  }
  for (const wal::RefChange& change : note.ref_changes) deriver.Add(change);
  for (const wal::ObjectsRemoved& removed : note.objects_removed) deriver.Add(removed);
  for (const wal::LoggedInventory& inventory : note.inventories) deriver.Add(inventory);
  if (!request_id.empty()) deriver.AddRequest(request_id);
  deriver.AddReads(reads);
  return deriver.Take();
}

std::vector<Lock> DeriveLocks(const wal::Manifest& manifest, const DeclaredReads& reads,
                              const RepositoryFacts& facts) {
  return DeriveLocks(manifest.operations, manifest.note, manifest.request_id, reads, facts);
}

std::string PathOfId(const RepositoryId& id) { return absl::StrCat("@id/", id.ToHex()); }

std::string PathOfNetworkPool(const RepositoryId& id) { return absl::StrCat(kNetworkPathPrefix, id.ToHex()); }

bool IsNetworkPool(const RepositoryId& id, absl::string_view path) {
  return absl::StartsWith(path, kNetworkPathPrefix) && path == PathOfNetworkPool(id);
}

bool IsRefStorage(absl::string_view path) {
  return path == "HEAD" || path == "packed-refs" || path == "refs" ||
         absl::StartsWith(path, "refs/");
}

}  // namespace repotxn::locks
