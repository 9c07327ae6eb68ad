#include "services/intake/adoption_repairs.h"

#include <set>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "objects/child/git_errors.h"
#include "objects/config/config_rules.h"
#include "objects/format/git_path.h"
#include "objects/git_child.h"
#include "objects/read/alternates.h"
#include "objects/repack/object_packing.h"
#include "refs/foreign_refs.h"
#include "storage/fs/tree_walk.h"
#include "storage/os/host_programs.h"
#include "storage/posix_file_system.h"
#include "storage/status_macros.h"
#include "txn/transaction.h"

namespace repotxn::txn {
namespace {

using storage::FileKind;
using storage::StorePath;

// Bounds on what the links of one repository may bring in. They also end a loop of links.
constexpr int kCopiedDepthMax = 16;
constexpr size_t kCopiedFilesMax = 1000;
constexpr int64_t kRepairedFileBytesMax = 1 << 20;

bool MayBeCopiedFromLink(absl::string_view path) {
  return objects::AreaOfPath(path) == objects::PathArea::kHooks || path == "description" ||
         path == "info/exclude" || path == "info/attributes";
}

absl::StatusOr<std::string> ReadFileHeader(storage::FileSystem& fs, const StorePath& path) {
  REPOTXN_ASSIGN_OR_RETURN(const auto file, fs.OpenForRead(path));
  std::string header(8, '\0');
  REPOTXN_RETURN_IF_ERROR(file->ReadAt(0, absl::MakeSpan(header)).status());
  return header;
}

// Whether worktrees/<name> at `directory` belongs to a checkout that Gitaly made for a rebase.
bool IsGitalyWorkTree(storage::FileSystem& fs, const StorePath& directory) {
  const auto file = directory.Child("gitdir");
  if (!file.ok()) return false;
  const std::string gitdir = storage::ReadFile(fs, *file, kRepairedFileBytesMax).value_or("");
  return absl::StrContains(gitdir, "/gitlab-worktree/") || absl::StrContains(gitdir, "/+gitaly/");
}

// The target of a link in a tree that is on no disk, where only relative links mean anything.
absl::StatusOr<StorePath> ResolveLinkInTree(storage::FileSystem& fs, const StorePath& link) {
  REPOTXN_ASSIGN_OR_RETURN(const std::string text, fs.ReadLink(link));
  StorePath at = link.Parent();
  for (const absl::string_view part : absl::StrSplit(text, '/')) {
    if (part == ".") continue;
    REPOTXN_ASSIGN_OR_RETURN(at, part == ".." ? at.Parent() : at.Child(part));
  }
  return at;
}

bool IsNeedlessExtension(const objects::ConfigEntry& setting) {
  return (setting.name() == "extensions.refstorage" && setting.value == "files") ||
         setting.name() == "extensions.noop-v1" ||
         setting.name() == "extensions.relativeworktrees" ||
         setting.name() == "extensions.submodulepathconfig";
}

// The settings of `config` that matter, one on each line, and the number of the others.
std::pair<std::string, int> SplitOffNeedlessExtensions(const std::string& config) {
  const auto settings = objects::ParseConfigEntries(config);
  std::pair<std::string, int> split = {"", settings.ok() ? 0 : -1};
  if (!settings.ok()) return split;
  for (const objects::ConfigEntry& setting : *settings) {
    if (IsNeedlessExtension(setting)) {
      ++split.second;
    } else {
      absl::StrAppend(&split.first, setting.name(), "=", setting.value, "\n");
    }
  }
  return split;
}

absl::Status LinkTreeExcept(storage::FileSystem& fs, const StorePath& from, const StorePath& to,
                            const std::set<StorePath>& left_out) {
  storage::TreeWalk walk(fs, from, {.visits_root = true});
  while (walk.Next()) {
    REPOTXN_ASSIGN_OR_RETURN(const StorePath target, walk.PathBelow(to));
    if (left_out.contains(walk.path())) {
      walk.Prune();
    } else {
      REPOTXN_RETURN_IF_ERROR(walk.kind() == FileKind::kDirectory
                                  ? storage::MakeDirectories(fs, target)
                                  : fs.Link(walk.path(), target));
    }
  }
  return walk.status();
}

absl::Status WriteCurrentPackIndex(storage::FileSystem& fs, const StorePath& repository,
                                   const std::string& stem, absl::Duration timeout,
                                   int lock_descriptor) {
  const std::string pack = objects::PackFilePath(stem, objects::PathKind::kPack);
  REPOTXN_ASSIGN_OR_RETURN(const std::string directory, fs.AbsolutePath(repository));
  const objects::GitCommand command = objects::CheckCommand(
      directory, {"index-pack", "--index-version=2", "--no-rev-index", directory + "/" + pack},
      {.lock_fd = lock_descriptor});
  REPOTXN_ASSIGN_OR_RETURN(const objects::GitResult result,
                           objects::RunGit(command, nullptr, {.timeout = timeout}));
  if (result.exit_code == 0) return absl::OkStatus();
  return objects::LocalGitFailureOr(result, "index the pack",
                                    absl::DataLossError(absl::StrCat("Git cannot index ", pack)));
}

}  // namespace

std::string WithoutNeedlessExtensions(const std::string& config) {
  auto [kept, needless] = SplitOffNeedlessExtensions(config);
  if (needless <= 0) return config;
  std::vector<absl::string_view> lines = absl::StrSplit(config, '\n');
  // Git's syntax has continued lines, so the parser confirms that each removal changes nothing
  // else.
  for (size_t i = lines.size(); i-- > 0;) {
    const std::string line = absl::AsciiStrToLower(absl::StripAsciiWhitespace(lines[i]));
    if (!line.starts_with("refstorage") && !line.starts_with("noop-v1") &&
        !line.starts_with("relativeworktrees") && !line.starts_with("submodulepathconfig")) {
      continue;
    }
    std::vector<absl::string_view> fewer = lines;
    fewer.erase(fewer.begin() + static_cast<std::ptrdiff_t>(i));
    if (SplitOffNeedlessExtensions(absl::StrJoin(fewer, "\n")) != std::pair(kept, needless - 1)) {
      continue;
    }
    lines = std::move(fewer);
    --needless;
  }
  return absl::StrJoin(lines, "\n");
}

absl::StatusOr<AdoptionRepairs> RepairPlanner::Plan(const StorePath& repository) {
  AdoptionRepairs repairs;
  REPOTXN_RETURN_IF_ERROR(PlanBelow(repository, &repairs));
  REPOTXN_ASSIGN_OR_RETURN(const bool has_head, storage::Exists(*fs_, repository / "HEAD"));
  REPOTXN_ASSIGN_OR_RETURN(const bool has_refs, storage::Exists(*fs_, repository / "refs"));
  REPOTXN_ASSIGN_OR_RETURN(const bool has_objects, storage::Exists(*fs_, repository / "objects"));
  repairs.lacks_directories = has_head && (!has_refs || !has_objects);
  return repairs;
}

absl::Status RepairPlanner::PlanBelow(const StorePath& repository, AdoptionRepairs* repairs) {
  storage::TreeWalk walk(*fs_, repository);
  while (walk.Next()) {
    const std::string& path = walk.relative();
    const bool is_work_tree = walk.depth() == 2 && path.starts_with("worktrees/");
    if (path == "gitlab-worktree" || (is_work_tree && IsGitalyWorkTree(*fs_, walk.path()))) {
      repairs->set_aside.push_back({path, "temporary work trees of GitLab"});
      walk.Prune();
    } else if (refs::IsHiddenAmongRefs(path)) {
      repairs->set_aside.push_back({path, "not a ref"});
      walk.Prune();
    } else if (walk.kind() == FileKind::kSymlink) {
      REPOTXN_RETURN_IF_ERROR(PlanLink(walk.path(), path, repairs));
    } else if (walk.kind() == FileKind::kRegular) {
      REPOTXN_RETURN_IF_ERROR(PlanFile(walk.path(), path, repairs));
    } else if (walk.kind() == FileKind::kOther) {
      repairs->refusals.push_back({path, "special file", RefusalKind::kSpecialFile});
    }
  }
  return walk.status();
}

absl::Status RepairPlanner::PlanFile(const StorePath& file, const std::string& path,
                                     AdoptionRepairs* repairs) {
  if (path == "config") {
    REPOTXN_ASSIGN_OR_RETURN(const std::string text,
                             storage::ReadFile(*fs_, file, kRepairedFileBytesMax));
    auto repaired = std::make_shared<const std::string>(WithoutNeedlessExtensions(text));
    if (*repaired == text) return absl::OkStatus();
    REPOTXN_ASSIGN_OR_RETURN(const storage::FileInfo info, fs_->Stat(file));
    repairs->files[path] = {FileState::Kind::kFile, info.mode & 0777, std::move(repaired)};
    repairs->notes.push_back({path,
                              "extensions that have no effect here, such as refStorage=files, "
                              "are removed, because older versions of Git refuse them"});
  } else if (path == objects::kMultiPackIndex) {
    REPOTXN_ASSIGN_OR_RETURN(const std::string header, ReadFileHeader(*fs_, file));
    if (!header.starts_with("MIDX\1")) {
      repairs->set_aside.push_back({path, "not a version 1 multi-pack index"});
    }
  } else if (const auto name = objects::ClassifyPath(path);
             name.kind == objects::PathKind::kPackIndex) {
    REPOTXN_ASSIGN_OR_RETURN(const std::string header, ReadFileHeader(*fs_, file));
    if (header.starts_with("\377tOc")) return absl::OkStatus();
    REPOTXN_ASSIGN_OR_RETURN(const StorePath pack, file.Parent().Child(objects::PackFileName(
                                                       name.pack, objects::PathKind::kPack)));
    REPOTXN_ASSIGN_OR_RETURN(const bool has_pack, storage::Exists(*fs_, pack));
    if (!has_pack) return absl::OkStatus();
    repairs->reindexed_packs.emplace_back(name.pack);
    repairs->set_aside.push_back({path, "old or damaged pack index, rebuilt from its pack"});
  }
  return absl::OkStatus();
}

absl::Status RepairPlanner::PlanLink(const StorePath& link, const std::string& path,
                                     AdoptionRepairs* repairs) {
  REPOTXN_ASSIGN_OR_RETURN(const std::string text, fs_->ReadLink(link));
  // Git reads a link whose text is a ref name as a symbolic ref, wherever that path would lead.
  if (const auto target = refs::RefName::Parse(text);
      target.ok() && !target->IsHead() && refs::RefName::Parse(path).ok()) {
    repairs->symbolic_refs.emplace(path, *target);
    repairs->set_aside.push_back({path, "symbolic link, replaced by a symbolic ref"});
    return absl::OkStatus();
  }
  if (!MayBeCopiedFromLink(path)) {
    repairs->refusals.push_back({path, "symbolic link", RefusalKind::kSymbolicLink});
    return absl::OkStatus();
  }
  const size_t notes_before = repairs->notes.size();
  // A dangling hook is refused too: the move may have broken the link, and with it a guard.
  if (const absl::Status copied = PlanCopy(*fs_, link, path, 0, repairs); !copied.ok()) {
    repairs->notes.resize(notes_before);
    repairs->refusals.push_back(
        {path,
         absl::StrCat("cannot copy the target of this link, ", text, ": ", copied.message(),
                      "; correct the link, replace it with a copy, or remove it"),
         RefusalKind::kExplained});
    return absl::OkStatus();
  }
  repairs->set_aside.push_back({path, "symbolic link, replaced by a copy of its target"});
  return absl::OkStatus();
}

absl::Status RepairPlanner::PlanCopy(storage::FileSystem& fs, const StorePath& from,
                                     const std::string& path, int depth, AdoptionRepairs* repairs) {
  if (depth > kCopiedDepthMax || repairs->files.size() >= kCopiedFilesMax) {
    return absl::FailedPreconditionError("the links form a loop or lead to too many files");
  }
  REPOTXN_RETURN_IF_ERROR(CheckWritablePath(path));
  REPOTXN_ASSIGN_OR_RETURN(const storage::FileInfo info, fs.Stat(from));
  if (info.kind == FileKind::kSymlink) {
    // The text of a link may be relative or name another link, and so hide what is copied.
    const auto note = [&](absl::string_view target) {
      repairs->notes.push_back(
          {path, absl::StrCat("copied from ", target, "; later changes there have no effect")});
    };
    const auto absolute = fs.AbsolutePath(from);
    if (absl::IsUnimplemented(absolute.status())) {
      REPOTXN_ASSIGN_OR_RETURN(const StorePath target, ResolveLinkInTree(fs, from));
      note(target.text());
      return PlanCopy(fs, target, path, depth + 1, repairs);
    }
    REPOTXN_RETURN_IF_ERROR(absolute.status());
    const std::string real = storage::ResolvedPath(*absolute);
    if (real == *absolute) return absl::NotFoundError("it does not exist or cannot be reached");
    const size_t name = real.rfind('/') + 1;
    REPOTXN_ASSIGN_OR_RETURN(const auto host, storage::OpenPosixFileSystem(real.substr(0, name)));
    REPOTXN_ASSIGN_OR_RETURN(const StorePath target, StorePath::Parse(real.substr(name)));
    note(real);
    return PlanCopy(*host, target, path, depth + 1, repairs);
  }
  if (info.kind == FileKind::kDirectory) {
    repairs->files[path] = {FileState::Kind::kDirectory, 0755, nullptr};
    REPOTXN_ASSIGN_OR_RETURN(const auto entries, fs.List(from));
    for (const storage::DirectoryEntry& entry : entries) {
      REPOTXN_ASSIGN_OR_RETURN(const StorePath child, from.Child(entry.name));
      REPOTXN_RETURN_IF_ERROR(
          PlanCopy(fs, child, absl::StrCat(path, "/", entry.name), depth + 1, repairs));
    }
    return absl::OkStatus();
  }
  if (info.kind != FileKind::kRegular) return absl::FailedPreconditionError("it is a special file");
  // Every reader of the repository can read the copy, so a link must not pull in a key or a token.
  if ((info.mode & 0115) == 0 && info.size > 0) {
    return absl::FailedPreconditionError(
        absl::StrCat(from.Name(), " is private and not executable, so it may be a secret"));
  }
  REPOTXN_ASSIGN_OR_RETURN(std::string bytes, storage::ReadFile(fs, from, kFileBytesMax));
  const auto content = std::make_shared<const std::string>(std::move(bytes));
  // The store's user owns the copy, so it needs the rights that anyone had on the original.
  const uint32_t mode = (info.mode & 0777) | ((info.mode & 0111) != 0 ? 0500 : 0400);
  repairs->files[path] = {FileState::Kind::kFile, mode,
                          contents_.emplace(*content, content).first->second};
  return absl::OkStatus();
}

absl::Status BuildStandIn(storage::FileSystem& fs, const StorePath& repository,
                          const AdoptionRepairs& repairs, const std::vector<StorePath>& lenders,
                          const StorePath& target, absl::Duration timeout, int lock_descriptor) {
  // A file that is written below must not be a hard link to the source.
  std::set<StorePath> left_out = {repository / "objects/info/alternates"};
  for (const AdoptionFinding& finding : repairs.set_aside)
    left_out.insert(repository / finding.path);
  for (const auto& [path, state] : repairs.files) {
    REPOTXN_ASSIGN_OR_RETURN(StorePath file, repository.Child(path));
    left_out.insert(std::move(file));
  }
  // The survey then reports the pack as one that has to be staged again, with its new index.
  for (const std::string& stem : repairs.reindexed_packs) {
    left_out.insert(repository / objects::PackFilePath(stem, objects::PathKind::kReverseIndex));
  }
  REPOTXN_RETURN_IF_ERROR(LinkTreeExcept(fs, repository, target, left_out));
  REPOTXN_RETURN_IF_ERROR(storage::MakeDirectories(fs, target / "refs"));
  REPOTXN_RETURN_IF_ERROR(storage::MakeDirectories(fs, target / "objects/info"));
  for (const auto& [path, state] : repairs.files) {
    REPOTXN_ASSIGN_OR_RETURN(const StorePath file, target.Child(path));
    REPOTXN_RETURN_IF_ERROR(state.kind == FileState::Kind::kDirectory
                                ? fs.MakeDirectory(file)
                                : storage::WriteFile(fs, file, *state.content, state.mode));
  }
  for (const auto& [name, ref] : repairs.symbolic_refs) {
    REPOTXN_ASSIGN_OR_RETURN(const StorePath file, target.Child(name));
    REPOTXN_RETURN_IF_ERROR(storage::WriteFile(fs, file, absl::StrCat("ref: ", ref.text(), "\n")));
  }
  for (const std::string& stem : repairs.reindexed_packs) {
    REPOTXN_RETURN_IF_ERROR(WriteCurrentPackIndex(fs, target, stem, timeout, lock_descriptor));
  }
  if (lenders.empty()) return absl::OkStatus();
  std::vector<StorePath> borrowed;
  borrowed.reserve(lenders.size());
  for (const StorePath& lender : lenders) borrowed.push_back(lender / "objects");
  return storage::WriteFile(fs, target / "objects/info/alternates",
                            objects::FormatAlternates(target / "objects", borrowed));
}

}  // namespace repotxn::txn
