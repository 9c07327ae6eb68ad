#include "txn/commit/conflict_text.h"

#include <optional>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "storage/base/clean_text.h"
#include "txn/format/catalogue.h"

namespace repotxn::txn {
namespace {

const char* ConflictKindName(locks::KeyKind kind) {
  using enum locks::KeyKind;
  switch (kind) {
    case kEntry:
      return "file";
    case kChildren:
    case kSubtree:
      return "directory";
    case kRef:
      return "ref";
    case kRefPrefix:
      return "ref prefix";
    case kObjects:
      return "objects";
    case kKey:
      return "key";
    case kKeyRange:
      return "key range";
    case kPathEntry:
    case kPathSubtree:
      return "path";
    case kPathChildren:
      return "group";
    case kLink:
    case kLinksOfMember:
    case kLinksToPool:
      return "link";
    case kRequest:
      return "request";
  }
  return "unknown";
}

std::string QuotedName(const std::string& name) {
  const bool is_text = storage::CleanLine(name) == name;
  return absl::StrCat("'", is_text ? absl::Utf8SafeCHexEscape(name) : absl::CHexEscape(name), "'");
}

// Returns a phrase such as "ref 'refs/heads/main' in team/app".
std::string KeyPhrase(const locks::LockKey& key, RepositoryNamer name_of) {
  using enum locks::KeyKind;
  const auto [kind, repository, name] = DescribeKey(key, name_of);
  const std::string where = repository.empty() ? "" : absl::StrCat(" in ", repository);
  if (key.kind == kLink) return absl::StrCat("the link from ", repository, " to ", name);
  if (key.kind == kLinksOfMember) return absl::StrCat("the links from ", repository);
  if (key.kind == kLinksToPool) return absl::StrCat("the links to ", repository);
  if (key.kind == kObjects) return absl::StrCat("objects", where);
  if (key.kind == kKeyRange && name == "..") return absl::StrCat("all keys", where);
  if (key.bytes.empty()) {
    if (key.kind == kEntry || key.kind == kSubtree) return absl::StrCat("repository ", repository);
    if (key.kind == kRefPrefix) return absl::StrCat("all refs", where);
    if (key.kind == kChildren || key.kind == kPathChildren)
      return absl::StrCat("the top ", kind, where);
  }
  // A repository that was asked for by an unknown id is locked under that id.
  if (absl::string_view hex = key.bytes;
      key.kind == kPathEntry && absl::ConsumePrefix(&hex, "@id/")) {
    if (const auto id = RepositoryId::FromHex(hex); id.ok())
      return absl::StrCat("repository ", name_of(*id));
  }
  // A lock does not tell a file from a directory.
  return absl::StrCat(key.kind == kEntry ? "path" : kind, " ", QuotedName(name), where);
}

const char* WinnerVerb(const ConflictLog::Entry& conflict) {
  const locks::LockKey& written = conflict.written;
  if (written.kind == locks::KeyKind::kObjects) return written.bytes.empty() ? "pruned" : "used";
  // The path of a repository or group is written in the same way by both.
  if (conflict.effect == locks::Effect::kDelete &&
      (written.kind == locks::KeyKind::kPathEntry || written.kind == locks::KeyKind::kPathSubtree))
    return "moved or deleted";
  // An unlink counts as the removal of the alternates file, even if other links remain in it.
  if (conflict.effect == locks::Effect::kDelete)
    return written.bytes == "objects/info/alternates" ? "changed" : "removed";
  const bool is_new = conflict.effect == locks::Effect::kCreate ||
                      conflict.effect == locks::Effect::kEnsure ||
                      (conflict.effect == locks::Effect::kAnnounce && written.IsOfRepository());
  return is_new ? "created" : "changed";
}

}  // namespace

ConflictKey DescribeKey(const locks::LockKey& key, RepositoryNamer name_of) {
  using enum locks::KeyKind;
  ConflictKey described = {ConflictKindName(key.kind), "", key.bytes};
  if (!key.id.IsZero()) described.repository = name_of(key.id);
  if ((key.kind == kEntry || key.kind == kSubtree) && key.bytes.empty()) {
    described.kind = "repository";
  } else if (key.kind == kLink) {
    const auto pool = RepositoryId::FromBytes(key.bytes);
    if (pool.ok()) described.name = name_of(*pool);
  } else if (key.kind == kKey || key.kind == kKeyRange) {
    const std::optional<OwnedKey> first = SplitLoggedKey(key.bytes);
    if (!first) return described;
    described.name = first->key;
    if (key.kind == kKeyRange) {
      // A range without an end reaches to the start of the next key space.
      const std::optional<OwnedKey> end = SplitLoggedKey(key.end);
      absl::StrAppend(&described.name, "..", end ? end->key : "");
    }
    if (first->repository) {
      described.repository = name_of(*first->repository);
    } else if (key.partition != wal::kNameSpacePartition) {
      absl::StrAppend(&described.name, " (partition ", key.partition, ")");
    }
  }
  return described;
}

std::string DescribeLoss(const ConflictLog::Entry& conflict, RepositoryNamer name_of) {
  const std::string key = KeyPhrase(conflict.key, name_of);
  std::string written = KeyPhrase(conflict.written, name_of);
  std::string text = key;
  if (conflict.key.kind == locks::KeyKind::kObjects && !conflict.object.empty()) {
    text = absl::StrCat("object ", conflict.object, " in ", name_of(conflict.key.id));
  } else if (written == key && !conflict.is_winner_widened &&
             conflict.key.kind != locks::KeyKind::kObjects) {
    written = "it";
  }
  const TransactionId& winner = conflict.result.conflicting_transaction;
  const uint64_t lsn = conflict.result.conflicting_lsn.value();
  if (conflict.is_loser_widened)
    absl::StrAppend(&text, " (the locks of this transaction were widened)");
  if (conflict.is_write_unknown && winner.IsZero())
    return absl::StrCat(text, "; the store cannot tell which transaction won, at or before LSN ",
                        lsn);
  absl::StrAppend(&text, "; ", winner.IsZero() ? "a transaction" : "transaction " + winner.ToHex());
  if (!conflict.winner_actor.empty())
    absl::StrAppend(&text, " by ", QuotedName(conflict.winner_actor.text()));
  if (conflict.is_write_unknown)
    return absl::StrCat(text, " won at LSN ", lsn, ", but the store cannot tell with which write");
  if (conflict.is_winner_widened)
    return absl::StrCat(text, " changed so much at LSN ", lsn, " that its lock was widened to ",
                        written);
  return absl::StrCat(text, " ", WinnerVerb(conflict), " ", written,
                      winner.IsZero() ? " at or before LSN " : " at LSN ", lsn);
}

}  // namespace repotxn::txn
