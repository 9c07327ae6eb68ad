#include "txn/commit/winning_write.h"

#include <algorithm>
#include <map>
#include <string>

#include "absl/strings/match.h"
#include "absl/strings/strip.h"

namespace repotxn::txn {
namespace {

constexpr size_t kWritesPerHoldOfMutex = 1000;

bool IsAtOrBelow(absl::string_view name, absl::string_view top) {
  return top.empty() || (absl::ConsumePrefix(&name, top) && (name.empty() || name[0] == '/'));
}

bool ExplainsLoss(const locks::WrittenKey& write, const locks::LockKey& key,
                  locks::ConflictRule rule) {
  using enum locks::KeyKind;
  if (key.kind == kLinksToPool) return write.kind == kLink && write.name == key.id.bytes();
  if (write.id != key.id) return false;
  if (write.kind == kKeyRange) {
    return (key.kind == kKey || key.kind == kKeyRange) &&
           (key.bytes.empty() || absl::StartsWith(key.bytes, write.name));
  }
  if (write.kind == kRefPrefix) {
    if (key.kind == kRef)
      return absl::StartsWith(key.bytes, write.name) || IsAtOrBelow(write.name, key.bytes);
    if (key.kind == kRefPrefix)
      return absl::StartsWith(key.bytes, write.name) || absl::StartsWith(write.name, key.bytes);
    return key.kind == kSubtree && key.bytes.empty();
  }
  const bool is_path = key.IsOfRepository()
                           ? write.kind == kEntry || write.kind == kSubtree
                           : write.kind == kPathEntry || write.kind == kPathSubtree;
  if (rule == locks::ConflictRule::kAncestorRemoved)
    return is_path && write.effect != locks::Effect::kEnsure && IsAtOrBelow(key.bytes, write.name);
  if (rule == locks::ConflictRule::kRefAbove)
    return write.kind == kRef && write.effect != locks::Effect::kDelete &&
           IsAtOrBelow(key.bytes, write.name);
  if (rule == locks::ConflictRule::kRefBelow)
    return write.kind == kRef && IsAtOrBelow(write.name, key.bytes);
  switch (key.kind) {
    case kRefPrefix:
      return write.kind == kRef && absl::StartsWith(write.name, key.bytes);
    case kKeyRange:
      return write.kind == kKey && write.name >= key.bytes &&
             (key.end.empty() || write.name < key.end);
    case kLinksOfMember:
      return write.kind == kLink;
    case kSubtree:
    case kPathSubtree:
      return (is_path || write.kind == kRef || write.kind == kObjects) &&
             IsAtOrBelow(write.name, key.bytes);
    case kChildren:
    case kPathChildren:
      return is_path && write.name != key.bytes && IsAtOrBelow(write.name, key.bytes) &&
             write.name.find('/', key.bytes.size() + 1) == absl::string_view::npos;
    default:
      return write.kind == key.kind && write.name == key.bytes;
  }
}

template <typename Visit>
void ForEachWriteBetween(Partition& partition, wal::Lsn after, wal::Lsn last, const Visit& visit) {
  while (after < last) {
    const storage::MutexLock lock(&partition.mutex);
    after = partition.history.ForEachWriteIn(after, last, kWritesPerHoldOfMutex, visit);
  }
}

}  // namespace

bool WinningWrite::may_be_widened() const {
  using enum locks::KeyKind;
  return key.kind == kRefPrefix || key.kind == kKeyRange || key.kind == kPathSubtree ||
         (key.kind == kSubtree && effect == locks::Effect::kChange);
}

std::optional<WinningWrite> FindWinningWrite(Partition& partition, const locks::LockKey& key,
                                             const locks::CheckResult& lost) {
  // A ref below a new one is in its way only while it exists, so the last write there may be
  // harmless.
  const bool is_blocked = lost.rule == locks::ConflictRule::kRefBelow;
  std::map<locks::LockKey, WinningWrite> writes;
  const auto note = [&](wal::Lsn lsn, const locks::WrittenKey& write) {
    if (!ExplainsLoss(write, key, lost.rule)) return;
    const locks::LockKey written{write.kind, key.partition, write.id, std::string(write.name), ""};
    if (is_blocked && write.effect == locks::Effect::kDelete) {
      writes.erase(written);
    } else if (is_blocked || writes.empty() || writes.rbegin()->first.kind != write.kind) {
      writes.try_emplace(written, WinningWrite{lsn, written, write.effect});
    }
  };
  ForEachWriteBetween(partition, is_blocked ? lost.snapshot_lsn : lost.conflicting_lsn.Previous(),
                      lost.conflicting_lsn, note);
  if (writes.empty()) return std::nullopt;
  // An exact lock says more than a widened one, and a ref more about a push than its pack.
  return std::ranges::min_element(writes, {},
                                  [](const auto& each) {
                                    return std::pair(each.second.may_be_widened(),
                                                     each.first.kind != locks::KeyKind::kRef);
                                  })
      ->second;
}

std::vector<WinningWrite> FindPossibleWrites(Partition& partition, const locks::LockKey& key,
                                             const locks::CheckResult& lost) {
  std::vector<WinningWrite> possible;
  bool is_removed = false;
  const auto note = [&](wal::Lsn lsn, const locks::WrittenKey& write) {
    const bool explains = ExplainsLoss(write, key, lost.rule);
    if (!explains && !ExplainsLoss(write, key, locks::ConflictRule::kAncestorRemoved)) return;
    const WinningWrite found{
        lsn, {write.kind, key.partition, write.id, std::string(write.name), ""}, write.effect};
    if (explains && !found.may_be_widened()) {
      possible = {found};
      is_removed = write.effect == locks::Effect::kDelete;
    } else if (!is_removed && (possible.empty() || possible.back().lsn != lsn)) {
      possible.push_back(found);
    }
  };
  ForEachWriteBetween(partition, lost.snapshot_lsn, lost.conflicting_lsn, note);
  return possible;
}

}  // namespace repotxn::txn
