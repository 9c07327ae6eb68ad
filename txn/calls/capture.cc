#include "txn/capture.h"

#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "objects/format/derived_path.h"
#include "objects/format/git_path.h"
#include "refs/ref_copy.h"
#include "storage/base/check.h"
#include "storage/base/status_payload.h"
#include "txn/apply/lent_packs.h"
#include "txn/directory_state.h"
#include "txn/format/entry_effects.h"

namespace repotxn::txn {
namespace {

using objects::PathKind;
using storage::FileKind;

constexpr absl::string_view kForeignUrl = "repotxn/foreign-changes";
constexpr absl::string_view kObjects = "objects/";

bool IsScratch(absl::string_view path) {
  return path == "FETCH_HEAD" || path == "COMMIT_EDITMSG" || path == "TAG_EDITMSG" ||
         path == "NOTES_EDITMSG" || path == "EDIT_DESCRIPTION";
}

// Housekeeping writes the repository's own, so nothing is lost with these.
bool IsDerivedFile(absl::string_view path) {
  const PathKind kind = objects::ClassifyPath(path).kind;
  return objects::DerivedKindOf(path) || kind == PathKind::kPackBitmap || kind == PathKind::kMultiPackChain;
}

class Differ {
 public:
  Differ(const DirectoryState& before, const DirectoryState& after, ObjectFormat format, const refs::RefCopy* refs)
      : before_(before), after_(after), refs_(refs), format_(format) {}

  DirectoryDifference Diff() {
    for (const auto& [path, item] : after_) {
      const auto old = before_.find(path);
      JudgePresent(path, old == before_.end() ? nullptr : &old->second, item);
    }
    for (const auto& [path, item] : before_) {
      if (after_.count(path) == 0) JudgeRemoved(path, item);
    }
    TakePacks();
    return std::move(result_);
  }

 private:
  // A lock file is one wherever it is.
  bool IsClaimed(const std::string& path) const {
    if (refs_ == nullptr || objects::HasLockSuffix(path)) return false;
    if (refs_->Claims(path)) return true;
    // Git never migrates in a directory that exists already, so such a one holds ordinary files.
    const absl::string_view top = absl::string_view(path).substr(0, path.find('/'));
    return top != path && refs::IsMigrationDirectory(top) && !before_.contains(std::string(top));
  }

  void Report(ForeignKind kind, const std::string& path) {
    result_.foreign.push_back(ForeignChange{RepositoryId(), kind, path});
  }

  // Something that stands there afterwards; `old` is what stood there before, or null.
  void JudgePresent(const std::string& path, const DirectoryItem* old, const DirectoryItem& item) {
    const bool is_directory = item.kind == FileKind::kDirectory;
    const bool is_claimed = IsClaimed(path);
    if (is_claimed && (old == nullptr || !IsUntouched(*old, item))) result_.claimed.insert(path);
    if (item.kind == FileKind::kSymlink) return Report(ForeignKind::kSymlink, path);
    if (item.kind == FileKind::kOther) return Report(ForeignKind::kSpecialFile, path);
    if (is_claimed) return;
    if (old != nullptr && old->kind != item.kind) {
      // Where refs live, a file in the place of a directory is a matter of names: a for a/b.
      if (absl::StartsWith(path, "refs/")) return JudgeRefFile(path, is_directory);
      return Report(ForeignKind::kKindChanged, path);
    }
    if (is_directory) {
      if (old == nullptr) JudgeNewDirectory(path);
      return;
    }
    if (old != nullptr && IsUntouched(*old, item)) return;
    if (IsScratch(path) || IsDerivedFile(path)) return;
    // Git renews the time of an object that it would write again, and a local clone links to it.
    const bool is_lent = absl::StartsWith(path, kLentPackPrefix) || objects::ClassifyPath(path).kind == PathKind::kLooseObject;
    if (is_lent && old != nullptr && old->inode == item.inode && old->size == item.size) return;
    // The same inode, and a child has given it another name.
    if (old != nullptr && old->inode == item.inode && item.link_count > 1) {
      return Report(ForeignKind::kWrittenInPlace, path);
    }
    JudgeFile(path);
  }

  // A new or replaced file.
  void JudgeFile(const std::string& path) {
    const objects::GitPath file = objects::ClassifyPath(path);
    switch (file.kind) {
      case PathKind::kLock:
      case PathKind::kHookLock: return Report(ForeignKind::kLockFile, path);
      case PathKind::kReflog: return Report(ForeignKind::kReflog, path);
      case PathKind::kAlternates: return Report(ForeignKind::kAlternates, path);
      case PathKind::kHead:
      case PathKind::kLooseRef: return JudgeRefFile(path, false);
      case PathKind::kPackedRefs: result_.packed_refs_touched = true; return;
      case PathKind::kPack:
      case PathKind::kPackIndex:
      case PathKind::kReverseIndex: pack_files_[std::string(file.pack)].insert(file.kind); return;
      case PathKind::kLooseObject:
        if (file.format != format_) break;
        result_.loose_objects.emplace_back(absl::StripPrefix(path, kObjects));
        return;
      default: break;
    }
    if (absl::StartsWith(path, kObjects)) return Report(ForeignKind::kObjectFile, path);
    if (!IsOrdinary(path)) return Report(ForeignKind::kReservedPath, path);
    result_.put_files.push_back(path);
  }

  void JudgeRefFile(const std::string& path, bool is_directory) {
    if (!is_directory && !refs::RefName::Parse(path).ok()) {
      return Report(ForeignKind::kUnreadableRef, path);
    }
    result_.touched_refs.insert(path);
  }

  void JudgeNewDirectory(const std::string& path) {
    // Git makes and leaves empty directories there as it likes; files in them are judged by themselves.
    if (absl::StartsWith(path, "refs/") || absl::StartsWith(path, kObjects) ||
        objects::AreaOfPath(path) == objects::PathArea::kReflogs) {
      return;
    }
    if (!IsOrdinary(path)) return Report(ForeignKind::kReservedPath, path);
    result_.made_directories.push_back(path);
  }

  void JudgeRemoved(const std::string& path, const DirectoryItem& item) {
    const bool is_directory = item.kind == FileKind::kDirectory;
    if (IsClaimed(path)) {
      result_.claimed.insert(path);
      return;
    }
    // A hook's earlier look may have found the lock of a table that Git was still writing.
    if (refs_ != nullptr && refs_->Claims(path)) return;
    if (path == "refs" || path == "objects") return Report(ForeignKind::kReservedPath, path);
    const PathKind kind = objects::ClassifyPath(path).kind;
    if (kind == PathKind::kAlternates) return Report(ForeignKind::kAlternates, path);
    if (absl::StartsWith(path, kObjects) || IsScratch(path)) return;
    if (objects::AreaOfPath(path) == objects::PathArea::kReflogs) {
      if (!is_directory) Report(ForeignKind::kReflog, path);
      return;
    }
    if (kind == PathKind::kHead) return Report(ForeignKind::kUnreadableRef, path);
    if (kind == PathKind::kPackedRefs) {
      result_.packed_refs_touched = true;
    } else if (absl::StartsWith(path, "refs/")) {
      if (!is_directory) result_.touched_refs.insert(path);
    } else if (!IsOrdinary(path)) {
      Report(ForeignKind::kReservedPath, path);
    } else {
      (is_directory ? result_.removed_directories : result_.removed_files).push_back(path);
    }
  }

  // A pack is one with its index; what is left of an unfinished one is named.
  void TakePacks() {
    for (const auto& [stem, kinds] : pack_files_) {
      if (kinds.contains(PathKind::kPack) && kinds.contains(PathKind::kPackIndex)) {
        result_.packs.push_back(stem);
        continue;
      }
      for (const PathKind kind : kinds) Report(ForeignKind::kObjectFile, objects::PackFilePath(stem, kind));
    }
  }

  // Whether a file of a repository may have this path, and it does not look like a child's scratch file.
  static bool IsOrdinary(const std::string& path) {
    return CheckWritablePath(path).ok() && !objects::ClassifyPath(path).is_temporary;
  }

  const DirectoryState& before_;
  const DirectoryState& after_;
  const refs::RefCopy* const refs_;  // may be null
  const ObjectFormat format_;
  std::map<std::string, std::set<PathKind>> pack_files_;  // by stem
  DirectoryDifference result_;
};

}  // namespace

absl::string_view ForeignKindText(ForeignKind kind) {
  switch (kind) {
    case ForeignKind::kSymlink: return "symlink";
    case ForeignKind::kSpecialFile: return "special file";
    case ForeignKind::kLockFile: return "lock file";
    case ForeignKind::kReflog: return "reflog";
    case ForeignKind::kObjectFile: return "object file";
    case ForeignKind::kAlternates: return "alternates";
    case ForeignKind::kWrittenInPlace: return "written in place";
    case ForeignKind::kKindChanged: return "kind changed";
    case ForeignKind::kReservedPath: return "reserved path";
    case ForeignKind::kUnreadableRef: return "unreadable ref";
    case ForeignKind::kConfiguration: return "configuration";
    case ForeignKind::kTooLarge: return "too large";
  }
  return "unknown";
}

absl::Status ForeignChangesError(const std::vector<ForeignChange>& changes) {
  REPOTXN_DCHECK(!changes.empty());
  std::vector<storage::StatusField> fields;
  for (const ForeignChange& change : changes) {
    fields.push_back({"repository", change.id.ToHex()});
    fields.push_back({"kind", absl::StrCat(ForeignKindText(change.kind), " (", static_cast<int>(change.kind), ")")});
    fields.push_back({"path", change.path});
  }
  absl::Status status = absl::FailedPreconditionError(
      absl::StrCat("write snapshot contains a change that cannot be captured: ",
                   ForeignKindText(changes[0].kind), changes[0].reason.empty() ? "" : ": ",
                   changes[0].reason));
  return storage::WithFields(std::move(status), kForeignUrl, fields);
}

std::vector<ForeignChange> ForeignChangesOf(const absl::Status& status) {
  const auto fields = storage::FieldsOf(status, kForeignUrl);
  std::vector<ForeignChange> changes;
  for (size_t i = 0; i + 3 <= fields.size(); i += 3) {
    const auto id = RepositoryId::FromHex(fields[i].value);
    const absl::string_view text = absl::StripSuffix(fields[i + 1].value, ")");
    int kind = 0;
    if (!id.ok() || !absl::SimpleAtoi(text.substr(text.rfind('(') + 1), &kind)) return {};
    changes.push_back(ForeignChange{*id, static_cast<ForeignKind>(kind), fields[i + 2].value});
  }
  return changes;
}

DirectoryDifference DiffDirectories(const DirectoryState& before, const DirectoryState& after,
                                    ObjectFormat format, const refs::RefCopy* refs) {
  return Differ(before, after, format, refs).Diff();
}

std::vector<CapturedRef> DiffRefs(const RefValues& before, const RefValues& after) {
  std::vector<CapturedRef> refs;
  const auto add = [&refs](const std::string& name, const refs::RefValue& old, const refs::RefValue& next) {
    if (old.SameAs(next)) return;
    auto parsed = refs::RefName::Parse(name);
    if (parsed.ok()) refs.push_back(CapturedRef{*std::move(parsed), old, next});
  };
  auto old = before.begin();
  for (const auto& [name, value] : after) {
    for (; old != before.end() && old->first < name; ++old) {
      add(old->first, old->second, refs::RefValue::Absent());
    }
    const bool was_there = old != before.end() && old->first == name;
    add(name, was_there ? old->second : refs::RefValue::Absent(), value);
    if (was_there) ++old;
  }
  for (; old != before.end(); ++old) add(old->first, old->second, refs::RefValue::Absent());
  return refs;
}

}  // namespace repotxn::txn
