#include "services/scan/damage_scan.h"

#include <algorithm>
#include <cerrno>
#include <set>
#include <utility>

#include "absl/strings/match.h"
#include "objects/config/config_rules.h"
#include "objects/format/derived_path.h"
#include "objects/format/git_path.h"
#include "objects/read/object_lookup.h"
#include "refs/loose_refs.h"
#include "refs/packed_refs.h"
#include "services/scan/ref_content.h"
#include "storage/base/checksum.h"
#include "storage/base/errno_status.h"
#include "storage/fs/file_digest.h"
#include "storage/fs/tree_walk.h"
#include "storage/status_macros.h"
#include "txn/apply/ref_storage_check.h"
#include "txn/apply/snapshot_maker.h"
#include "txn/format/damage.h"
#include "txn/packs/pack_gate.h"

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

absl::StatusOr<bool> IsTipMissing(const ObjectId& tip, objects::ObjectLookup& lookup) {
  REPOTXN_ASSIGN_OR_RETURN(const bool exists, lookup.Exists(tip));
  return !exists && tip != objects::EmptyTree(lookup.format());
}

absl::Status CheckTipsExist(storage::FileSystem& fs, const storage::StorePath& repository,
                            absl::string_view name, absl::Span<const std::string> files,
                            objects::ObjectLookup& lookup, std::vector<FileDamage>* damage) {
  REPOTXN_ASSIGN_OR_RETURN(std::string content,
                           storage::ReadFile(fs, repository / name, refs::kPackedRefsBytesMax));
  REPOTXN_ASSIGN_OR_RETURN(const auto tips,
                           ParseTips(name, std::move(content), lookup.format(), files));
  for (const ObjectId& tip : tips) {
    const auto missing = IsTipMissing(tip, lookup);
    // A damaged pack is reported under its own name.
    if (!missing.ok())
      return IndicatesDamage(missing.status()) ? absl::OkStatus() : missing.status();
    if (*missing) {
      damage->push_back(MissingObjectDamage(name, "", tip.ToHex()));
      break;
    }
  }
  return absl::OkStatus();
}

// A commit replaces the chain without a lock, so a layer only counts as missing if the chain still
// names it afterwards.
absl::Status CheckLayersExist(storage::FileSystem& fs, const storage::StorePath& repository,
                              std::vector<FileDamage>* damage) {
  const storage::StorePath path = repository / objects::kCommitGraphChain;
  REPOTXN_ASSIGN_OR_RETURN(const std::string chain, storage::ReadFile(fs, path));
  for (const std::string& hash :
       objects::ParseCommitGraphChain(chain).value_or(std::vector<std::string>())) {
    REPOTXN_ASSIGN_OR_RETURN(const bool exists,
                             storage::Exists(fs, repository / objects::LayerPath(hash)));
    if (exists) continue;
    REPOTXN_ASSIGN_OR_RETURN(const std::string now, storage::ReadFile(fs, path));
    if (now != chain) continue;
    damage->push_back(MakeDamage(DamageKind::kMissingLayer, objects::kCommitGraphChain, hash));
    break;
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
    for (const auto kind : objects::kPackFiles) required.insert(objects::PackFilePath(pack, kind));
  }
  std::vector<FileDamage> damage;
  for (const std::string& name : required) {
    if (!std::binary_search(names.begin(), names.end(), name))
      damage.push_back(MakeDamage(DamageKind::kMissing, name));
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

// Adds the first ref of `image` whose object is missing. `lookup` is null if objects/ is.
absl::Status CollectMissingTip(storage::FileSystem& fs, const storage::StorePath& repository,
                               const refs::RefImage& image, objects::ObjectLookup* lookup,
                               std::vector<FileDamage>* damage) {
  absl::Status status;
  image.Walk("", "", [&](absl::string_view name, const refs::RefValue& value) {
    for (const ObjectId& tip : {value.oid(), value.peeled()}) {
      if (tip.empty()) continue;
      const absl::StatusOr<bool> missing = lookup == nullptr ? true : IsTipMissing(tip, *lookup);
      status = missing.status();
      if (!status.ok()) return false;
      if (!*missing) continue;
      damage->push_back(MissingObjectDamage(
          refs::FileOfRef(image.backend(), fs, repository, image.object_format(), name), name,
          tip.ToHex()));
      return false;
    }
    return true;
  });
  // A damaged pack is reported under its own name.
  return IndicatesDamage(status) ? absl::OkStatus() : status;
}

void CollectRefFiles(const std::vector<refs::RefFileDamage>& found,
                     std::vector<FileDamage>* damage) {
  for (const refs::RefFileDamage& one : found) AddUnnamed({DamageOfRefStorage(one)}, damage);
}

// An unreadable HEAD is reported when it is checked as a file.
absl::StatusOr<const refs::RefBackend*> BackendForScan(storage::FileSystem& fs,
                                                       const storage::StorePath& repository) {
  auto backend = refs::RefBackend::Detect(fs, repository);
  return IndicatesDamage(backend.status()) ? nullptr : backend;
}

absl::StatusOr<Inventory> DigestFiles(storage::FileSystem& fs, const storage::StorePath& repository,
                                      const std::vector<std::string>& names) {
  Inventory inventory;
  for (const std::string& name : names) {
    const auto digest =
        objects::IsObjectFile(name) ? std::string() : Sha256OfFile(fs, repository / name);
    if (!digest.ok() && !IndicatesDamage(digest.status())) return digest.status();
    inventory.emplace(name, digest.value_or(kUnreadableItem));
  }
  return inventory;
}

}  // namespace

bool IndicatesDamage(const absl::Status& status) {
  // A shortage says nothing about a file, whichever code it has been given on its way.
  const int error = storage::ErrnoOf(status);
  if (error == ENOMEM || error == EAGAIN || error == EMFILE || error == ENFILE) return false;
  return !status.ok() && !absl::IsResourceExhausted(status) && !absl::IsCancelled(status) &&
         !absl::IsDeadlineExceeded(status) && !absl::IsAborted(status);
}

absl::StatusOr<std::vector<std::string>> ListRepositoryFiles(storage::FileSystem& fs,
                                                             const storage::StorePath& repository,
                                                             PackFilter is_live) {
  std::vector<std::string> names;
  storage::TreeWalk walk(fs, repository, {.vanished = storage::Vanished::kMissingOrReplaced});
  while (walk.Next()) {
    const std::string& name = walk.relative();
    // Nodes vote on this list, so it must equal that of a released node, which leaves out tmp_*.
    if (walk.depth() == 1 && name != "objects" &&
        (IsLeftOutOfSnapshots(name) || objects::ClassifyPath(name).is_temporary)) {
      walk.Prune();
      continue;
    }
    if (walk.kind() != storage::FileKind::kRegular) continue;
    if (absl::StartsWith(name, "objects/") && name != kAlternatesFile &&
        !objects::IsObjectFile(name))
      continue;
    const std::string pack = objects::PackOfFile(name);
    if (pack.empty() || is_live(pack)) names.push_back(name);
  }
  REPOTXN_RETURN_IF_ERROR(walk.status());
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
                                  ? objects::CheckRepositoryConfig(content)
                                  : ParseTips(name, content, ObjectFormat::kSha1).status();
  // A setting that the store refuses to use is not damage.
  if (parsed.ok() || absl::IsFailedPrecondition(parsed)) return absl::OkStatus();
  return IndicatesDamage(parsed) ? absl::DataLossError(parsed.message()) : parsed;
}

absl::StatusOr<std::vector<FileDamage>> FindStructuralDamage(storage::FileSystem& fs,
                                                             const storage::StorePath& repository,
                                                             ObjectFormat format,
                                                             PackFilter is_live, bool is_settled) {
  const auto names = ListRepositoryFiles(fs, repository, is_live);
  if (IndicatesDamage(names.status()))
    return std::vector<FileDamage>{{kWholeDirectory, std::string(names.status().message())}};
  REPOTXN_RETURN_IF_ERROR(names.status());
  std::vector<FileDamage> damage = FindMissingFiles(*names, format);
  const auto lookup = objects::ObjectLookup::Open(&fs, repository / "objects", {.format = format});
  REPOTXN_RETURN_IF_ERROR(CollectDamage(kAlternatesFile, lookup.status(), &damage));
  REPOTXN_ASSIGN_OR_RETURN(const refs::RefBackend* const backend, BackendForScan(fs, repository));
  const bool skips_refs = backend != nullptr && backend->traits().has_linked_files;
  for (const std::string& name : *names) {
    absl::Status status;
    if (skips_refs && refs::IsRefStorage(*backend, name)) {
      // Only an I/O error, for which loading the refs would not name the file.
      status = Sha256OfFile(fs, repository / name).status();
    } else if (name == objects::kCommitGraphChain) {
      status = CheckLayersExist(fs, repository, &damage);
    } else if (HoldsRefs(name) && lookup.ok()) {
      status = CheckTipsExist(fs, repository, name, *names, **lookup, &damage);
    } else if (name != "HEAD" && HoldsRefs(name) && absl::IsNotFound(lookup.status())) {
      status = absl::DataLossError("the object directory is missing");
    } else if (!objects::IsObjectFile(name)) {
      status = VerifyRepositoryFile(fs, repository / name, name);
    }
    REPOTXN_RETURN_IF_ERROR(CollectDamage(name, status, &damage));
  }
  if (backend == nullptr) {
    if (damage.empty()) damage.push_back({"HEAD", "cannot read the ref format"});
    return damage;
  }
  const auto report = CheckRefStorage(*backend, fs, repository, format);
  if (!report.ok()) {
    if (!damage.empty()) return damage;
    REPOTXN_RETURN_IF_ERROR(CollectDamage(kWholeDirectory, report.status(), &damage));
    return damage;
  }
  CollectRefFiles(report->of_refs, &damage);
  if (is_settled) CollectRefFiles(report->of_markers, &damage);
  if (report->image != nullptr && (lookup.ok() || absl::IsNotFound(lookup.status()))) {
    REPOTXN_RETURN_IF_ERROR(CollectMissingTip(fs, repository, *report->image,
                                              lookup.ok() ? lookup->get() : nullptr, &damage));
  }
  return damage;
}

bool IsMendedByRestore(const FileDamage& damage) {
  return damage.file == kAlternatesFile || IsDerivedDamage(damage);
}

bool IsDerivedDamage(const FileDamage& damage) {
  return objects::DerivedKindOf(damage.file) ||
         objects::ClassifyPath(damage.file).kind == objects::PathKind::kPackBitmap;
}

bool IsIndexOfIntactPack(absl::string_view name, const std::vector<FileDamage>& damage) {
  using objects::PathKind;
  const objects::GitPath file = objects::ClassifyPath(name);
  if (file.kind != PathKind::kPackIndex && file.kind != PathKind::kReverseIndex) return false;
  const std::string pack = objects::PackFilePath(file.pack, PathKind::kPack);
  return std::ranges::count(damage, pack, &FileDamage::file) == 0;
}

absl::StatusOr<Inventory> TakeInventory(storage::FileSystem& fs,
                                        const storage::StorePath& repository, ObjectFormat format,
                                        PackFilter is_live) {
  REPOTXN_ASSIGN_OR_RETURN(auto names, ListRepositoryFiles(fs, repository, is_live));
  REPOTXN_ASSIGN_OR_RETURN(const refs::RefBackend* backend, BackendForScan(fs, repository));
  if (backend == nullptr) backend = &refs::RefBackend::Of(RefFormat::kFiles);
  std::erase_if(names, [&](const std::string& name) { return refs::IsRefStorage(*backend, name); });
  REPOTXN_ASSIGN_OR_RETURN(Inventory inventory, DigestFiles(fs, repository, names));
  const absl::StatusOr<std::string> content = ReadRefContent(fs, repository, format);
  if (!content.ok() && (!IndicatesDamage(content.status()) || IsEvicted(content.status())))
    return content.status();
  inventory.emplace(kRefsItem, content.ok() ? storage::Sha256(*content) : kUnreadableItem);
  return inventory;
}

absl::StatusOr<std::string> Sha256OfFile(storage::FileSystem& fs, const storage::StorePath& path,
                                         const objects::ReadPacer& pacer) {
  REPOTXN_ASSIGN_OR_RETURN(const auto file, fs.OpenForRead(path));
  const auto pace = [&](absl::string_view bytes) {
    return pacer ? pacer(std::ssize(bytes)) : absl::OkStatus();
  };
  REPOTXN_ASSIGN_OR_RETURN(storage::FileDigest digest, storage::ReadThrough(*file, pace));
  return std::move(digest.sha256);
}

}  // namespace repotxn::txn
