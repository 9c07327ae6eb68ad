#include "txn/maintenance/damage_scan.h"

#include <algorithm>
#include <set>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "objects/derived_path.h"
#include "objects/git_child.h"
#include "objects/object_lookup.h"
#include "refs/loose_refs.h"
#include "refs/packed_refs.h"
#include "storage/file_digest.h"
#include "storage/status_macros.h"
#include "txn/apply/snapshot_maker.h"

namespace repotxn::txn {
namespace {

bool HoldsRefs(absl::string_view name) {
  return name == "HEAD" || name == refs::kPackedRefsPath ||
         (absl::StartsWith(name, "refs/") && refs::RefName::Parse(name).ok());
}

// The objects that a file of refs names. A packed ref that one of `files` (sorted) overrides is
// left out: its object may have been pruned.
absl::StatusOr<std::vector<ObjectId>> ParseTips(absl::string_view name, std::string content,
                                                ObjectFormat format,
                                                absl::Span<const std::string> files = {}) {
  std::vector<ObjectId> tips;
  if (name != refs::kPackedRefsPath) {
    REPOTXN_ASSIGN_OR_RETURN(const refs::RefValue value, refs::ParseLooseRef(content, format));
    if (value.is_object()) tips.push_back(value.oid());
    return tips;
  }
  REPOTXN_ASSIGN_OR_RETURN(const auto packed, refs::PackedRefs::Parse(std::move(content), format));
  for (size_t i = 0; i < packed.size(); ++i) {
    const refs::PackedRefs::Entry entry = packed.At(i);
    if (std::binary_search(files.begin(), files.end(), entry.name)) continue;
    tips.push_back(entry.oid);
    if (!entry.peeled.empty()) tips.push_back(entry.peeled);
  }
  return tips;
}

absl::Status CheckTipsExist(storage::FileSystem& fs, const storage::StorePath& repository,
                            absl::string_view name, absl::Span<const std::string> files,
                            objects::ObjectLookup& lookup) {
  REPOTXN_ASSIGN_OR_RETURN(std::string content,
                           storage::ReadFile(fs, repository / name, refs::kPackedRefsBytesMax));
  REPOTXN_ASSIGN_OR_RETURN(const auto tips,
                           ParseTips(name, std::move(content), lookup.format(), files));
  for (const ObjectId& tip : tips) {
    const auto exists = lookup.Exists(tip);
    // A damaged pack is reported under its own name.
    if (!exists.ok()) return IndicatesDamage(exists.status()) ? absl::OkStatus() : exists.status();
    if (!*exists && tip != objects::EmptyTree(lookup.format())) {
      return absl::DataLossError(absl::StrCat("refers to the missing object ", tip.ToHex()));
    }
  }
  return absl::OkStatus();
}

// A commit replaces the chain without a lock, so a layer only counts as missing if the chain still
// names it afterwards.
absl::Status CheckLayersExist(storage::FileSystem& fs, const storage::StorePath& repository) {
  const storage::StorePath path = repository / objects::kCommitGraphChain;
  REPOTXN_ASSIGN_OR_RETURN(const std::string chain, storage::ReadFile(fs, path));
  for (const std::string& hash :
       objects::ParseCommitGraphChain(chain).value_or(std::vector<std::string>())) {
    REPOTXN_ASSIGN_OR_RETURN(const bool exists,
                             storage::Exists(fs, repository / objects::LayerPath(hash)));
    if (exists) continue;
    REPOTXN_ASSIGN_OR_RETURN(const std::string now, storage::ReadFile(fs, path));
    if (now == chain)
      return absl::DataLossError(absl::StrCat("refers to the missing layer ", hash));
  }
  return absl::OkStatus();
}

std::vector<FileDamage> FindMissingFiles(const std::vector<std::string>& names,
                                         ObjectFormat format) {
  std::set<std::string> required = {"HEAD"};
  // SHA-1 is Git's default, so a transaction may remove the config of such a repository.
  if (format != ObjectFormat::kSha1) required.insert("config");
  for (const std::string& name : names) {
    const std::string pack = objects::PackOfFile(name);
    if (pack.empty()) continue;
    for (const absl::string_view suffix : objects::kPackSuffixes) {
      required.insert(absl::StrCat("objects/pack/", pack, suffix));
    }
  }
  std::vector<FileDamage> damage;
  for (const std::string& name : required) {
    if (!std::binary_search(names.begin(), names.end(), name))
      damage.push_back({name, "file is missing"});
  }
  return damage;
}

// Adds the result of reading a listed file to `damage`. Returns errors that are not the file's.
absl::Status CollectDamage(absl::string_view name, const absl::Status& status,
                           std::vector<FileDamage>* damage) {
  if (status.ok() || absl::IsNotFound(status)) return absl::OkStatus();
  if (!IndicatesDamage(status)) return status;
  damage->push_back({std::string(name), std::string(status.message())});
  return absl::OkStatus();
}

}  // namespace

bool IndicatesDamage(const absl::Status& status) {
  return !status.ok() && !absl::IsResourceExhausted(status) && !absl::IsCancelled(status) &&
         !absl::IsDeadlineExceeded(status) && !absl::IsAborted(status);
}

absl::StatusOr<std::vector<std::string>> ListRepositoryFiles(storage::FileSystem& fs,
                                                             const storage::StorePath& repository,
                                                             PackFilter is_live) {
  std::vector<std::string> names;
  std::vector<storage::StorePath> directories = {repository};
  while (!directories.empty()) {
    const storage::StorePath directory = std::move(directories.back());
    directories.pop_back();
    const auto entries = fs.List(directory);
    if (absl::IsNotFound(entries.status()) || absl::IsFailedPrecondition(entries.status()))
      continue;
    REPOTXN_RETURN_IF_ERROR(entries.status());
    for (const storage::DirectoryEntry& entry : *entries) {
      if (directory == repository && entry.name != "objects" && IsLeftOutOfSnapshots(entry.name))
        continue;
      REPOTXN_ASSIGN_OR_RETURN(const storage::StorePath path, directory.Child(entry.name));
      if (entry.kind == storage::FileKind::kDirectory) directories.push_back(path);
      if (entry.kind != storage::FileKind::kRegular) continue;
      std::string name = path.text().substr(repository.text().size() + 1);
      if (absl::StartsWith(name, "objects/") && name != kAlternatesFile &&
          !objects::IsObjectFile(name))
        continue;
      const std::string pack = objects::PackOfFile(name);
      if (pack.empty() || is_live(pack)) names.push_back(std::move(name));
    }
  }
  std::sort(names.begin(), names.end());
  return names;
}

absl::Status VerifyRepositoryFile(storage::FileSystem& fs, const storage::StorePath& path,
                                  absl::string_view name, const objects::ReadPacer& pacer) {
  if (objects::IsObjectFile(name)) return objects::VerifyObjectFile(fs, path, name, pacer);
  if (name != "config" && !HoldsRefs(name)) return Sha256OfFile(fs, path).status();
  REPOTXN_ASSIGN_OR_RETURN(const std::string content,
                           storage::ReadFile(fs, path, refs::kPackedRefsBytesMax));
  if (name != "config" && ParseTips(name, content, ObjectFormat::kSha256).ok())
    return absl::OkStatus();
  const absl::Status parsed = name == "config"
                                  ? objects::ParseRepositoryConfig(content).status()
                                  : ParseTips(name, content, ObjectFormat::kSha1).status();
  // A setting that the store refuses to use is not damage.
  if (parsed.ok() || absl::IsFailedPrecondition(parsed)) return absl::OkStatus();
  return absl::DataLossError(parsed.message());
}

absl::StatusOr<std::vector<FileDamage>> FindStructuralDamage(storage::FileSystem& fs,
                                                             const storage::StorePath& repository,
                                                             ObjectFormat format,
                                                             PackFilter is_live) {
  const auto names = ListRepositoryFiles(fs, repository, is_live);
  if (IndicatesDamage(names.status()))
    return std::vector<FileDamage>{{".", std::string(names.status().message())}};
  REPOTXN_RETURN_IF_ERROR(names.status());
  std::vector<FileDamage> damage = FindMissingFiles(*names, format);
  const auto lookup = objects::ObjectLookup::Open(&fs, repository / "objects", {.format = format});
  REPOTXN_RETURN_IF_ERROR(CollectDamage(kAlternatesFile, lookup.status(), &damage));
  for (const std::string& name : *names) {
    absl::Status status;
    if (name == objects::kCommitGraphChain) {
      status = CheckLayersExist(fs, repository);
    } else if (HoldsRefs(name) && lookup.ok()) {
      status = CheckTipsExist(fs, repository, name, *names, **lookup);
    } else if (name != "HEAD" && HoldsRefs(name) && absl::IsNotFound(lookup.status())) {
      status = absl::DataLossError("the object directory is missing");
    } else if (!objects::IsObjectFile(name)) {
      status = VerifyRepositoryFile(fs, repository / name, name);
    }
    REPOTXN_RETURN_IF_ERROR(CollectDamage(name, status, &damage));
  }
  return damage;
}

absl::StatusOr<std::vector<FileDamage>> FindChecksumDamage(storage::FileSystem& fs,
                                                           const storage::StorePath& repository,
                                                           PackFilter is_live,
                                                           const objects::ReadPacer& pacer) {
  std::vector<FileDamage> damage;
  const auto names = ListRepositoryFiles(fs, repository, is_live);
  if (IndicatesDamage(names.status())) return damage;  // FindStructuralDamage() reports it.
  REPOTXN_RETURN_IF_ERROR(names.status());
  for (const std::string& name : *names) {
    if (!objects::IsObjectFile(name)) continue;
    REPOTXN_RETURN_IF_ERROR(CollectDamage(
        name, objects::VerifyObjectFile(fs, repository / name, name, pacer), &damage));
  }
  return damage;
}

absl::StatusOr<Inventory> TakeInventory(storage::FileSystem& fs,
                                        const storage::StorePath& repository, PackFilter is_live) {
  REPOTXN_ASSIGN_OR_RETURN(const auto names, ListRepositoryFiles(fs, repository, is_live));
  Inventory inventory;
  for (const std::string& name : names) {
    const auto digest =
        objects::IsObjectFile(name) ? std::string() : Sha256OfFile(fs, repository / name);
    if (!digest.ok() && !IndicatesDamage(digest.status())) return digest.status();
    inventory.emplace(name, digest.value_or("unreadable"));
  }
  return inventory;
}

absl::StatusOr<std::string> Sha256OfFile(storage::FileSystem& fs, const storage::StorePath& path) {
  REPOTXN_ASSIGN_OR_RETURN(const auto file, fs.OpenForRead(path));
  REPOTXN_ASSIGN_OR_RETURN(
      storage::FileDigest digest,
      storage::ReadThrough(*file, [](absl::string_view) { return absl::OkStatus(); }));
  return std::move(digest.sha256);
}

}  // namespace repotxn::txn
