#include "services/intake/source_directory.h"

#include <algorithm>
#include <set>

#include "absl/algorithm/container.h"
#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "objects/format/git_path.h"
#include "objects/git_child.h"
#include "objects/read/alternates.h"
#include "services/intake/import_blockers.h"
#include "storage/fs/tree_walk.h"
#include "storage/status_macros.h"
#include "txn/fork_network.h"
#include "txn/read_only.h"

namespace repotxn::txn {
namespace {

using storage::FileKind;
using storage::StorePath;

constexpr int kLinkHopsMax = 40;
// Links to directories can make a small tree look arbitrarily large.
constexpr int kDirectoryLinksMax = 1000;

absl::Status SourceChanged() {
  return absl::AbortedError(
      "the repository changed during the copy; stop its writers and run the command again");
}

absl::Status ChangedIfGone(const absl::Status& status) {
  return absl::IsNotFound(status) ? SourceChanged() : status;
}

absl::Status SourceFault(absl::string_view name, absl::string_view reason) {
  return absl::FailedPreconditionError(absl::StrCat(name, ": ", reason));
}

bool IsSourceHookPath(absl::string_view name) {
  return objects::AreaOfPath(name) == objects::PathArea::kHooks;
}

bool IsSourceRefPath(absl::string_view name) {
  return name == "refs" || name == "packed-refs" || absl::StartsWith(name, "refs/");
}

bool HasHeadAndObjects(storage::FileSystem& host, const StorePath& directory) {
  return absl::c_all_of(std::initializer_list<absl::string_view>{"HEAD", "objects"},
                        [&](absl::string_view name) {
                          const auto child = directory.Child(name);
                          return child.ok() && host.Stat(*child).ok();
                        });
}

bool HoldsServerHook(storage::FileSystem& host, const StorePath& directory) {
  return absl::c_any_of(std::initializer_list<absl::string_view>{"pre-receive", "update",
                                                                 "post-receive", "post-update"},
                        [&](absl::string_view name) {
                          const auto hook = directory.Child(name);
                          const auto info = hook.ok() ? host.Stat(*hook) : hook.status();
                          return info.ok() && info->kind != FileKind::kDirectory &&
                                 (info->mode & 0111) != 0;
                        });
}

}  // namespace

absl::StatusOr<StorePath> ResolveLinks(storage::FileSystem& host, StorePath base,
                                       absl::string_view path) {
  std::vector<std::string> waiting;  // in reverse order
  const auto push = [&](absl::string_view text) {
    if (absl::StartsWith(text, "/")) base = StorePath();
    const std::vector<std::string> parts = absl::StrSplit(text, '/', absl::SkipEmpty());
    waiting.insert(waiting.end(), parts.rbegin(), parts.rend());
  };
  push(path);
  for (int hops = 0; !waiting.empty();) {
    const std::string part = std::move(waiting.back());
    waiting.pop_back();
    if (part == "..") base = base.Parent();
    if (part == "." || part == "..") continue;
    REPOTXN_ASSIGN_OR_RETURN(StorePath child, base.Child(part));
    REPOTXN_ASSIGN_OR_RETURN(const storage::FileInfo info, host.Stat(child));
    if (info.kind != FileKind::kSymlink) {
      base = std::move(child);
      continue;
    }
    if (++hops > kLinkHopsMax) return absl::FailedPreconditionError("symbolic links form a loop");
    REPOTXN_ASSIGN_OR_RETURN(const std::string target, host.ReadLink(child));
    push(target);
  }
  return base;
}

absl::StatusOr<StorePath> FindGitDirectory(storage::FileSystem& host, const StorePath& directory) {
  if (HasHeadAndObjects(host, directory)) return directory;
  absl::StatusOr<StorePath> inner = ResolveLinks(host, directory, ".git");
  if (inner.ok() && HasHeadAndObjects(host, *inner)) return inner;
  if (!inner.ok() && !absl::IsNotFound(inner.status()) &&
      !absl::IsFailedPrecondition(inner.status()))
    return inner;
  if (!inner.ok() && ResolveLinks(host, directory, "HEAD").ok()) {
    return absl::FailedPreconditionError("has no objects directory; restore it from a backup");
  }
  return absl::FailedPreconditionError(
      inner.ok() ? "its .git is not a complete repository; for a linked work tree or a submodule, "
                   "import the "
                   "directory that `git rev-parse --git-common-dir` prints"
                 : "not a Git repository: expected HEAD and objects in it; for a directory of "
                   "repositories, use --tree");
}

absl::StatusOr<std::vector<StorePath>> ReadSourceAlternates(storage::FileSystem& host,
                                                            const StorePath& objects,
                                                            const AlternateRelocator& relocate,
                                                            std::vector<AdoptionFinding>* notes) {
  std::vector<StorePath> lenders;
  const absl::StatusOr<StorePath> file = ResolveLinks(host, objects, "info/alternates");
  if (absl::IsNotFound(file.status())) return lenders;
  REPOTXN_RETURN_IF_ERROR(file.status());
  REPOTXN_ASSIGN_OR_RETURN(const std::string text,
                           storage::ReadFile(host, *file, objects::kAlternatesBytesMax));
  for (const absl::string_view written : absl::StrSplit(text, '\n', absl::SkipEmpty())) {
    if (written[0] == '#') continue;
    std::string line;
    const bool is_quoted = written.size() > 1 && written.front() == '"' && written.back() == '"';
    if (!is_quoted || !absl::CUnescape(written.substr(1, written.size() - 2), &line))
      line = std::string(written);
    absl::StatusOr<StorePath> lender = ResolveLinks(host, objects, line);
    // Git skips an alternate that it cannot open. The copy is refused if it then lacks objects.
    if (!lender.ok()) {
      const std::optional<StorePath> moved = relocate ? relocate(line) : std::nullopt;
      notes->push_back({"objects/info/alternates",
                        moved ? absl::StrCat("cannot open ", line, "; using /", moved->text())
                              : absl::StrCat("cannot open ", line,
                                             "; correct the line if objects are missing")});
      if (!moved) continue;
      lender = *moved;
    }
    if (*lender != objects && !absl::c_linear_search(lenders, *lender)) lenders.push_back(*lender);
  }
  return lenders;
}

absl::Status SourceDirectory::Scan() {
  REPOTXN_RETURN_IF_ERROR(ChangedIfGone(ScanFiles()));
  files_ = entries_.size();
  return options_.objects == Objects::kNone ? absl::OkStatus() : ChangedIfGone(ScanAllObjects());
}

absl::Status SourceDirectory::ScanFiles() {
  // The directories above the current entry, each with whether it holds a server's hooks.
  std::vector<std::pair<StorePath, bool>> above = {{directory_, false}};
  storage::TreeWalk walk(*host_, directory_);
  while (walk.Next()) {
    if (options_.cancellation.stop_requested())
      return absl::CancelledError("the copy was cancelled");
    above.resize(walk.depth());
    walk.Prune();  // ScanFile() decides, after a link has been followed.
    Entry entry{walk.relative(), walk.path(), {}};
    if (IsLeftOut(entry.name)) continue;
    REPOTXN_ASSIGN_OR_RETURN(entry.info, host_->Stat(entry.at));
    const bool is_link = entry.info.kind == FileKind::kSymlink;
    if (is_link && (entry.name == "HEAD" || absl::StartsWith(entry.name, "refs/"))) {
      REPOTXN_ASSIGN_OR_RETURN(const std::string target, host_->ReadLink(entry.at));
      if (absl::StartsWith(target, "refs/")) {
        entry.symbolic_ref = target;
        REPOTXN_RETURN_IF_ERROR(Add(std::move(entry)));
        continue;
      }
    }
    const size_t notes_before = notes_.size();
    absl::Status followed = FollowLink(&entry);
    if (absl::c_any_of(above, [&entry](const auto& each) { return each.first == entry.at; }))
      followed = SourceFault(entry.name + "/", "symbolic links form a loop; remove the link");
    const absl::StatusOr<bool> descends =
        followed.ok() ? ScanFile(entry, above.back().second && !is_link) : followed;
    if (!descends.ok()) {
      REPOTXN_RETURN_IF_ERROR(LeaveOut(entry.name, descends.status()));
      notes_.resize(notes_before);
    }
    if (!descends.value_or(false)) continue;
    above.emplace_back(entry.at, IsSourceHookPath(entry.name) && HoldsServerHook(*host_, entry.at));
    walk.DescendInto(entry.at);
  }
  return walk.status();
}

absl::StatusOr<bool> SourceDirectory::ScanFile(const Entry& entry, bool is_in_hooks_directory) {
  const bool is_directory = entry.info.kind == FileKind::kDirectory;
  if (entry.name == "commondir" || entry.name == ".git") {
    return SourceFault(entry.name,
                       "redirects Git to another directory; import that directory instead");
  }
  if (entry.info.kind == FileKind::kOther)
    return SourceFault(entry.name, "special file; remove it");
  // Refs are safe to follow: anything else in their place makes the import fail.
  if (IsForeign(entry.at) && !IsSourceRefPath(entry.name)) {
    const bool is_part_of_hook = is_directory || is_in_hooks_directory ||
                                 (entry.info.mode & 0111) != 0 || entry.info.size == 0;
    if (!IsSourceHookPath(entry.name) || !is_part_of_hook) {
      return SourceFault(
          entry.name,
          absl::StrCat("a symbolic link leads outside the repository, to /", entry.at.text(),
                       "; remove the link, or use --follow-links if that may be copied"));
    }
  }
  if (is_directory && !options_.is_snapshot && !IsSourceRefPath(entry.name) &&
      entry.at != directory_ && HasHeadAndObjects(*host_, entry.at)) {
    notes_.push_back({entry.name, "not copied: it is another repository"});
    return false;
  }
  if (options_.leaves_out && !IsSourceRefPath(entry.name)) {
    // Once the stream has begun, it is too late to leave out what cannot be read.
    REPOTXN_RETURN_IF_ERROR(is_directory ? host_->List(entry.at).status()
                                         : host_->OpenForRead(entry.at).status());
  }
  REPOTXN_RETURN_IF_ERROR(Add(entry));
  return is_directory;
}

absl::Status SourceDirectory::FollowLink(Entry* entry) {
  if (entry->info.kind != FileKind::kSymlink) return absl::OkStatus();
  const absl::StatusOr<StorePath> target =
      ResolveLinks(*host_, entry->at.Parent(), entry->at.Name());
  if (!target.ok()) {
    return SourceFault(entry->name,
                       absl::StrCat("cannot follow the symbolic link (", target.status().message(),
                                    "); correct or remove it"));
  }
  entry->at = *target;
  REPOTXN_ASSIGN_OR_RETURN(entry->info, host_->Stat(entry->at));
  if (entry->info.kind == FileKind::kDirectory && ++links_ > kDirectoryLinksMax) {
    return SourceFault(entry->name,
                       "too many symbolic links to directories; replace them with copies");
  }
  notes_.push_back({entry->name, absl::StrCat("symbolic link; copied from /", entry->at.text())});
  return absl::OkStatus();
}

absl::Status SourceDirectory::LeaveOut(const std::string& name, absl::Status fault) {
  const objects::PathArea area = objects::AreaOfPath(name);
  const bool is_needed = area == objects::PathArea::kRefs || area == objects::PathArea::kReftable ||
                         name == "config" || name == "shallow" || name == "commondir";
  const bool is_lasting = absl::IsFailedPrecondition(fault) || absl::IsInvalidArgument(fault) ||
                          absl::IsPermissionDenied(fault);
  if (!options_.leaves_out || is_needed || !is_lasting) return fault;
  left_out_.push_back({name, WithoutRemedy(absl::StripPrefix(fault.message(), name + ": "))});
  return absl::OkStatus();
}

bool SourceDirectory::IsLeftOut(const std::string& name) {
  if (name == "objects" || name == kReadOnlyMarker || name == kSharingMarker) return true;
  // An earlier release let a transaction write these two, which no stream may have.
  if (options_.is_snapshot) return name == "commondir" || name == ".git";
  constexpr std::pair<absl::string_view, absl::string_view> kNoted[] = {
      {"logs", "reflogs are not used"},
      {"lfs", "Git LFS is not served; keep these files on an LFS server"},
      {"worktrees", "a bare repository has no work trees"},
      {"modules", "import each submodule as a repository of its own"}};
  for (const auto& [left_out, reason] : kNoted) {
    if (name != left_out) continue;
    notes_.push_back({name, absl::StrCat("not copied: ", reason)});
    return true;
  }
  const objects::PathKind kind = objects::ClassifyPath(name).kind;
  // The last three belong to a work tree.
  return kind == objects::PathKind::kLock || kind == objects::PathKind::kFetchHead ||
         kind == objects::PathKind::kLeftover || name == "index" ||
         name == "fsmonitor--daemon.ipc" || absl::StartsWith(name, "sharedindex.");
}

bool SourceDirectory::IsForeign(const StorePath& at) const {
  return !options_.follows_all_links && !at.IsWithin(directory_);
}

absl::Status SourceDirectory::ScanAllObjects() {
  REPOTXN_ASSIGN_OR_RETURN(const auto chain,
                           ObjectDirectories(options_.objects == Objects::kOwnAndBorrowed));
  for (size_t i = 0; i < chain.size(); ++i) {
    REPOTXN_RETURN_IF_ERROR(
        ScanObjects(chain[i], i == 0 ? "objects/" : absl::StrCat(kBorrowedObjects, "/", i, "/")));
  }
  return absl::OkStatus();
}

absl::StatusOr<std::vector<StorePath>> SourceDirectory::ObjectDirectories(bool with_borrowed) {
  Entry own{"objects", directory_ / "objects", {}};
  REPOTXN_ASSIGN_OR_RETURN(own.info, host_->Stat(own.at));
  REPOTXN_RETURN_IF_ERROR(FollowLink(&own));
  std::vector<StorePath> chain = {own.at};
  for (size_t i = 0; with_borrowed && i < chain.size(); ++i) {
    REPOTXN_ASSIGN_OR_RETURN(const auto lenders,
                             ReadSourceAlternates(*host_, chain[i], options_.relocate, &notes_));
    for (const StorePath& lender : lenders) {
      if (absl::c_linear_search(chain, lender)) continue;
      if (std::ssize(chain) > objects::kAlternatesCountMax) {
        return SourceFault("objects/info/alternates",
                           "too many alternates; run `git repack -a` and remove the file");
      }
      notes_.push_back({"objects/info/alternates", absl::StrCat("borrows from /", lender.text())});
      chain.push_back(lender);
    }
  }
  return chain;
}

// Packs are listed last, so that an object which `git gc` moves meanwhile is seen at least once.
absl::Status SourceDirectory::ScanObjects(const StorePath& at, const std::string& prefix) {
  REPOTXN_ASSIGN_OR_RETURN(const auto listed, host_->List(at));
  for (const storage::DirectoryEntry& item : listed) {
    if (item.name.size() == 2 || item.name == "pack")
      REPOTXN_RETURN_IF_ERROR(ScanObjectFiles(at, prefix, item.name));
  }
  return absl::OkStatus();
}

absl::Status SourceDirectory::ScanObjectFiles(const StorePath& at, const std::string& prefix,
                                              const std::string& folder) {
  if (options_.cancellation.stop_requested()) return absl::CancelledError("the copy was cancelled");
  Entry parent{prefix + folder, {}, {}};
  REPOTXN_ASSIGN_OR_RETURN(parent.at, at.Child(folder));
  REPOTXN_ASSIGN_OR_RETURN(parent.info, host_->Stat(parent.at));
  REPOTXN_RETURN_IF_ERROR(FollowLink(&parent));
  if (parent.info.kind != FileKind::kDirectory) return absl::OkStatus();
  REPOTXN_ASSIGN_OR_RETURN(const auto listed, host_->List(parent.at));
  std::set<std::string> names;
  for (const storage::DirectoryEntry& item : listed) names.insert(item.name);
  for (const std::string& name : names) {
    if (!IsStreamedObjectFile(absl::StrCat(folder, "/", name))) continue;
    const absl::string_view stem = objects::ClassifyInPacks(name).pack;
    // Git ignores half a pack.
    if (folder == "pack" &&
        (!names.contains(objects::PackFileName(stem, objects::PathKind::kPack)) ||
         !names.contains(objects::PackFileName(stem, objects::PathKind::kPackIndex))))
      continue;
    Entry entry{absl::StrCat(parent.name, "/", name), {}, {}};
    REPOTXN_ASSIGN_OR_RETURN(entry.at, parent.at.Child(name));
    REPOTXN_ASSIGN_OR_RETURN(entry.info, host_->Stat(entry.at));
    REPOTXN_RETURN_IF_ERROR(FollowLink(&entry));
    if (entry.info.kind != FileKind::kRegular)
      return SourceFault(entry.name, "not a regular file; remove it");
    REPOTXN_RETURN_IF_ERROR(Add(std::move(entry)));
  }
  return absl::OkStatus();
}

absl::Status SourceDirectory::Add(Entry entry) {
  StreamLimits limits = limits_;  // A file that is left out must not count.
  REPOTXN_RETURN_IF_ERROR(limits.AddEntry(entry.name));
  if (entry.info.kind == FileKind::kRegular) {
    REPOTXN_RETURN_IF_ERROR(limits.AddBytes(entry.info.size));
    bytes_ += entry.info.size;
  }
  limits_ = std::move(limits);
  entries_.push_back(std::move(entry));
  return absl::OkStatus();
}

absl::StatusOr<std::optional<StreamItem>> SourceDirectory::Next() {
  if (options_.cancellation.stop_requested()) return absl::CancelledError("the copy was cancelled");
  if (next_ == files_) REPOTXN_RETURN_IF_ERROR(CheckUnchanged());
  if (next_ == entries_.size()) return std::optional<StreamItem>();
  const Entry& entry = entries_[next_++];
  StreamItem item{entry.name};
  if (!entry.symbolic_ref.empty()) {
    item.content = objects::TextSource(absl::StrCat("ref: ", entry.symbolic_ref, "\n"));
  } else if (entry.info.kind == FileKind::kRegular) {
    absl::StatusOr<ByteSource> content = OpenByteSource(*host_, entry.at);
    REPOTXN_RETURN_IF_ERROR(ChangedIfGone(content.status()));
    item.mode = entry.info.mode;
    item.content = *std::move(content);
  }
  return std::optional<StreamItem>(std::move(item));
}

absl::Status SourceDirectory::CheckUnchanged() const {
  SourceDirectory again(host_, directory_, options_);
  REPOTXN_RETURN_IF_ERROR(ChangedIfGone(again.ScanFiles()));
  const auto is_same = [](const Entry& a, const Entry& b) {
    if (a.name != b.name || a.info.kind != b.info.kind) return false;
    return a.info.kind == FileKind::kDirectory ||
           (a.info.size == b.info.size && a.info.modified == b.info.modified &&
            a.info.inode == b.info.inode);
  };
  const bool is_unchanged =
      again.entries_.size() == files_ &&
      std::equal(again.entries_.begin(), again.entries_.end(), entries_.begin(), is_same);
  return is_unchanged ? absl::OkStatus() : SourceChanged();
}

}  // namespace repotxn::txn
