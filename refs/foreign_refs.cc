#include "refs/foreign_refs.h"

#include <optional>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "refs/loose_refs.h"
#include "refs/packed_refs.h"
#include "refs/ref_backend.h"
#include "refs/ref_copy.h"
#include "refs/ref_error.h"
#include "refs/reftable/stack.h"
#include "refs/reftable/stubs.h"
#include "storage/base/errno_status.h"
#include "storage/fs/tree_walk.h"
#include "storage/status_macros.h"

namespace repotxn::refs {
namespace {

// -1 if nothing is there.
absl::StatusOr<int64_t> SizeOfForeignFile(storage::FileSystem& fs, const storage::StorePath& path) {
  const absl::StatusOr<storage::FileInfo> info = fs.Stat(path);
  if (storage::IsUnusableFile(info.status())) return -1;
  REPOTXN_RETURN_IF_ERROR(info.status());
  return info->size;
}

RefFinding DescribeForeignDamage(std::string name, const absl::Status& status, RefFormat format) {
  const std::optional<RefFileDamage> damage = RefFileDamageDetail(status);
  if (damage && damage->line > 0 && name == kPackedRefsPath) {
    return {std::move(name),
            absl::StrCat("line ", damage->line, ": ", damage->rule,
                         "; correct that line, and keep the others"),
            /*has_remedy=*/true};
  }
  if (format == RefFormat::kFiles || !damage) {
    return {std::move(name), std::string(status.message())};
  }
  if (RefBackend::OwnerOf(name) != nullptr) {
    return {std::move(name),
            absl::StrCat("damaged: ", damage->rule, "; restore the repository from a backup"),
            /*has_remedy=*/true};
  }
  return {std::move(name),
          absl::StrCat("a store cannot hold this ref: ", damage->rule,
                       "; change or delete it with `git update-ref`"),
          /*has_remedy=*/true};
}

void SortForeignFaults(const RefImage& image, ForeignRefs* refs) {
  for (const auto& [name, fault] : image.faults()) {
    if (absl::IsDataLoss(fault) ||
        (absl::StartsWith(name, "refs/") && !absl::EndsWith(name, ".lock"))) {
      refs->faults.push_back(DescribeForeignDamage(name, fault, image.backend().format()));
    } else if (!absl::StartsWith(name, "refs/")) {
      refs->dropped.push_back({name, "not kept: a store has no refs outside refs/ but HEAD"});
    }
  }
  if (refs->faults.empty() && !image.singles().contains(std::string(kHeadText))) {
    refs->faults.push_back({std::string(kHeadText), "HEAD is missing"});
  }
}

absl::StatusOr<std::vector<std::string>> ListedForeignTables(storage::FileSystem& fs,
                                                             const storage::StorePath& repository) {
  REPOTXN_ASSIGN_OR_RETURN(const std::string list,
                           storage::ReadFile(fs, repository / reftable::kListPath));
  return reftable::ParseTableList(list);
}

// Tables that a store wrote have only refs.
absl::StatusOr<bool> HasForeignOriginals(storage::FileSystem& fs,
                                         const storage::StorePath& repository) {
  REPOTXN_ASSIGN_OR_RETURN(const auto listed, ListedForeignTables(fs, repository));
  REPOTXN_ASSIGN_OR_RETURN(const auto entries, fs.List(repository / reftable::kDirectory));
  const auto is_ours = [](const std::string& name) {
    return reftable::ChecksumInName(name).has_value();
  };
  return entries.size() != listed.size() + 1 || !absl::c_all_of(listed, is_ours);
}

// A name that is merely too long for a store is served by Git, so it must not be dropped.
bool IsNameThatGitIgnores(absl::string_view name) {
  const std::optional<RefNameFault> fault = FindRefNameFault(name);
  if (name == kHeadText) return true;
  if (!fault) return false;
  const size_t component = name.substr(0, fault->offset).rfind('/') + 1;
  const size_t component_end = std::min(name.find('/', component), name.size());
  return name.size() <= kRefNameBytesMax && component_end - component <= kRefComponentBytesMax;
}

RefFinding IgnoredRef(absl::string_view name, absl::string_view content, ObjectFormat format) {
  const auto value = ParseLooseRef(content, format, name);
  if (!value.ok()) return {std::string(name), "not a ref"};
  return {std::string(name), "not a valid ref name; its value is " + value->ToString()};
}

}  // namespace

bool IsHiddenAmongRefs(absl::string_view path) {
  return absl::StartsWith(path, "refs/") && absl::StrContains(path, "/.");
}

std::string WithoutInvalidPackedNames(absl::string_view text, ObjectFormat format,
                                      std::vector<RefFinding>* removed) {
  const size_t digits = 2 * ObjectIdBytes(format);
  std::string kept;
  kept.reserve(text.size());
  bool is_removed = false;
  for (size_t end = 0; (end = text.find('\n')) != text.npos; text.remove_prefix(end + 1)) {
    const absl::string_view line = text.substr(0, end);
    // A peeled line goes with the ref before it.
    if (!absl::StartsWith(line, "^")) {
      // CRLF line ends and zeroed blocks are damage to valid refs, for the parser to report.
      is_removed = line.size() > digits + 1 && line[digits] == ' ' &&
                   IsNameThatGitIgnores(line.substr(digits + 1)) && line.back() != '\r' &&
                   !absl::StrContains(line, '\0') &&
                   ObjectId::FromHex(line.substr(0, digits), format).ok();
      if (is_removed) removed->push_back(IgnoredRef(line.substr(digits + 1), line, format));
    }
    if (!is_removed) absl::StrAppend(&kept, line, "\n");
  }
  absl::StrAppend(&kept, text);
  return kept;
}

absl::StatusOr<std::vector<RefFinding>> RemoveRefsThatGitIgnores(storage::FileSystem& fs,
                                                                 const storage::StorePath& copy,
                                                                 ObjectFormat format) {
  std::vector<RefFinding> removed;
  const storage::StorePath packed = copy / kPackedRefsPath;
  REPOTXN_ASSIGN_OR_RETURN(const std::string text,
                           storage::ReadOrEmpty(fs, packed, kPackedRefsBytesMax));
  const std::string kept = WithoutInvalidPackedNames(text, format, &removed);
  if (!removed.empty()) {
    REPOTXN_RETURN_IF_ERROR(fs.Remove(packed));
    REPOTXN_RETURN_IF_ERROR(storage::WriteFile(fs, packed, kept));
  }
  storage::TreeWalk walk(fs, copy / "refs", {.revisits_directories = true});
  while (walk.Next()) {
    const std::string name = "refs/" + walk.relative();
    if (walk.kind() == storage::FileKind::kDirectory) {
      if (walk.is_revisit() && IsNameThatGitIgnores(name + "/x")) {
        REPOTXN_RETURN_IF_ERROR(fs.RemoveDirectory(walk.path()));
      }
    } else if (name != reftable::kBranchesStubPath && IsNameThatGitIgnores(name)) {
      const auto content = storage::ReadFile(fs, walk.path(), kLooseRefBytesMax);
      removed.push_back(IgnoredRef(name, content.value_or(""), format));
      REPOTXN_RETURN_IF_ERROR(fs.Remove(walk.path()));
    }
  }
  REPOTXN_RETURN_IF_ERROR(walk.status());
  return removed;
}

std::string DescribeFormatMismatch(RefFormat declared) {
  return declared == RefFormat::kFiles
             ? "the directory is laid out for reftable, but config declares the files format; if "
               "reftable/ has the refs, set extensions.refStorage to reftable and "
               "core.repositoryFormatVersion to 1"
             : "config declares the reftable format, but HEAD is not its placeholder; if reftable/ "
               "has the refs, write `ref: refs/heads/.invalid` to HEAD, otherwise unset "
               "extensions.refStorage";
}

absl::StatusOr<ForeignRefs> ReadForeignRefs(storage::FileSystem& fs,
                                            const storage::StorePath& repository,
                                            ObjectFormat format, RefFormat declared) {
  ForeignRefs refs;
  const bool has_tables = declared == RefFormat::kReftable;
  REPOTXN_ASSIGN_OR_RETURN(const RefBackend* const backend, RefBackend::Detect(fs, repository));
  // The stub in refs/heads alone is no proof: it may be the file of a ref with that name.
  REPOTXN_ASSIGN_OR_RETURN(const bool has_head_stub, reftable::HasHeadStub(fs, repository));
  if (backend->format() != declared || has_head_stub != has_tables) {
    refs.faults.push_back({"config", DescribeFormatMismatch(declared), /*has_remedy=*/true});
    return refs;
  }
  auto image = backend->Load(fs, repository, format);
  if (absl::IsDataLoss(image.status())) {
    const std::string file = RefFileDamageDetail(image.status()).value_or(RefFileDamage()).file;
    refs.faults.push_back(DescribeForeignDamage(file, image.status(), declared));
    return refs;
  }
  REPOTXN_RETURN_IF_ERROR(image.status());
  SortForeignFaults(**image, &refs);
  if (refs.faults.empty()) refs.image = *std::move(image);
  if (has_tables) {
    REPOTXN_ASSIGN_OR_RETURN(refs.has_originals, HasForeignOriginals(fs, repository));
  }
  return refs;
}

absl::StatusOr<std::vector<RefFinding>> FindMigrationLeftovers(storage::FileSystem& fs,
                                                               const storage::StorePath& repository,
                                                               RefFormat declared) {
  std::vector<RefFinding> found;
  const auto add = [&](absl::string_view name) {
    found.push_back(
        {std::string(name),
         absl::StrCat("refs that Git ignores in a repository of the ", RefFormatName(declared),
                      " format, as `git refs migrate` may leave them; check that `git "
                      "for-each-ref` lists all refs, then remove this")});
  };
  REPOTXN_ASSIGN_OR_RETURN(const auto entries, fs.List(repository));
  for (const storage::DirectoryEntry& entry : entries) {
    // Git deletes the old refs before it moves the new ones out of this directory.
    if (entry.kind != storage::FileKind::kDirectory || !IsMigrationDirectory(entry.name)) continue;
    REPOTXN_ASSIGN_OR_RETURN(const storage::StorePath directory, repository.Child(entry.name));
    REPOTXN_ASSIGN_OR_RETURN(const auto inside, fs.List(directory));
    const auto holds_refs = [](const storage::DirectoryEntry& each) {
      return each.name == kHeadText || each.name == "refs" || each.name == kPackedRefsPath ||
             each.name == reftable::kDirectory;
    };
    if (absl::c_any_of(inside, holds_refs)) add(entry.name);
  }
  const absl::string_view other =
      declared == RefFormat::kFiles ? reftable::kListPath : kPackedRefsPath;
  REPOTXN_ASSIGN_OR_RETURN(const int64_t bytes, SizeOfForeignFile(fs, repository / other));
  if (bytes > 0) add(other);
  if (declared == RefFormat::kFiles) return found;
  // Only the names matter, so the object format does not.
  REPOTXN_ASSIGN_OR_RETURN(const LooseRefListing loose,
                           ListLooseRefs(fs, repository, "refs/", ObjectFormat::kSha1));
  for (const NamedRef& ref : loose.refs) add(ref.name.view());
  for (const RefFault& fault : loose.faults) {
    if (fault.name != reftable::kBranchesStubPath && !absl::EndsWith(fault.name, ".lock")) {
      add(fault.name);
    }
  }
  return found;
}

// The copy of the list is made last. Until it exists, the stack in the repository is the original.
absl::Status KeepOriginalRefs(storage::FileSystem& fs, const storage::StorePath& repository,
                              const storage::StorePath& kept,
                              absl::FunctionRef<absl::Status(absl::Status)> note_sync) {
  REPOTXN_ASSIGN_OR_RETURN(const bool is_done, storage::Exists(fs, kept / reftable::kListPath));
  REPOTXN_ASSIGN_OR_RETURN(const bool has_stubs, reftable::HasStubs(fs, repository));
  const storage::StorePath from = repository / reftable::kDirectory;
  const storage::StorePath to = kept / reftable::kDirectory;
  // A process may have been killed before its last sync.
  if (is_done) return note_sync(fs.SyncDirectory(to));
  if (!has_stubs) return absl::OkStatus();
  REPOTXN_RETURN_IF_ERROR(storage::MakeDirectories(fs, to));
  REPOTXN_RETURN_IF_ERROR(note_sync(fs.SyncDirectory(kept)));
  REPOTXN_ASSIGN_OR_RETURN(const auto listed, ListedForeignTables(fs, repository));
  REPOTXN_ASSIGN_OR_RETURN(const auto entries, fs.List(from));
  // Not by link: the files may belong to another user.
  const auto copy = [&fs](const storage::StorePath& source, const storage::StorePath& target) {
    const auto bytes = storage::ReadFile(fs, source, reftable::kTableBytesMax);
    return bytes.ok() ? storage::WriteFile(fs, target, *bytes) : bytes.status();
  };
  for (const storage::DirectoryEntry& entry : entries) {
    if (reftable::PathOfTable(entry.name) == reftable::kListPath) continue;
    REPOTXN_ASSIGN_OR_RETURN(const storage::StorePath source, from.Child(entry.name));
    REPOTXN_ASSIGN_OR_RETURN(const storage::StorePath target, to.Child(entry.name));
    REPOTXN_RETURN_IF_ERROR(absl::c_linear_search(listed, entry.name) ? copy(source, target)
                                                                      : fs.Rename(source, target));
  }
  const storage::StorePath unfinished = to / "tables.list.adopting";
  REPOTXN_RETURN_IF_ERROR(copy(repository / reftable::kListPath, unfinished));
  REPOTXN_RETURN_IF_ERROR(note_sync(fs.SyncAll()));
  REPOTXN_RETURN_IF_ERROR(fs.Rename(unfinished, kept / reftable::kListPath));
  return note_sync(fs.SyncDirectory(to));
}

}  // namespace repotxn::refs
