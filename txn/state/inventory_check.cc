#include "txn/state/inventory_check.h"

#include <algorithm>
#include <limits>
#include <utility>

#include "absl/strings/str_cat.h"
#include "refs/ref_backend.h"
#include "refs/ref_error.h"
#include "refs/reftable/stack.h"
#include "storage/base/check.h"
#include "storage/base/client_message.h"
#include "storage/base/errno_status.h"
#include "storage/status_macros.h"
#include "txn/format/damage.h"
#include "txn/format/layout.h"
#include "txn/state/usability.h"

namespace repotxn::txn {
namespace {

constexpr size_t kItemFindingsMax = 64;

absl::StatusOr<std::optional<DamageKind>> CompareItemOnDisk(storage::FileSystem& fs,
                                                            const storage::StorePath& path,
                                                            const InventoryItem& item,
                                                            bool reads_content) {
  const absl::StatusOr<storage::FileInfo> info = fs.Stat(path);
  if (storage::HasVanished(info.status())) return DamageKind::kMissing;
  REPOTXN_RETURN_IF_ERROR(info.status());
  if (info->kind != storage::FileKind::kRegular) return DamageKind::kMissing;
  const std::optional<DamageKind> kind = CompareItem(item, {info->size, info->mode});
  if (kind || !reads_content) return kind;
  REPOTXN_ASSIGN_OR_RETURN(const std::string content, storage::ReadFile(fs, path));
  return CompareItem(item, {.sha256 = storage::Sha256(content)});
}

// The finding for an error of loading refs, or the error if it is no damage.
absl::StatusOr<FileDamage> DamageOfUnloadableRefs(const absl::Status& status) {
  if (const auto detail = refs::RefFileDamageDetail(status)) {
    if (detail->rule == refs::reftable::kFileIsMissing)
      return MakeDamage(DamageKind::kMissing, detail->file);
    return FileDamage{detail->file, detail->line == 0
                                        ? detail->rule
                                        : absl::StrCat("line ", detail->line, ": ", detail->rule)};
  }
  if (!absl::IsDataLoss(status) && !storage::HasVanished(status)) return status;
  return FileDamage{kAllRefs, std::string(status.message())};
}

}  // namespace

std::optional<DamageKind> CompareItem(const InventoryItem& item, const FoundItem& found) {
  if (found.size && *found.size != item.size) return DamageKind::kChanged;
  if (found.mode && item.is_executable && !IsExecutable(*found.mode))
    return DamageKind::kNotExecutable;
  if (found.sha256 && *found.sha256 != item.sha256()) return DamageKind::kChanged;
  return std::nullopt;
}

bool IsReadByComparison(absl::string_view path, const InventoryItem& item) {
  return !IsPackItem(path) && item.size <= kComparedContentBytesMax;
}

absl::StatusOr<std::vector<FileDamage>> CompareItems(storage::FileSystem& fs,
                                                     const storage::StorePath& directory,
                                                     const ExpectedDirectory& expected) {
  std::vector<FileDamage> damage;
  for (const auto& [name, item] : expected.inventory.items()) {
    if (damage.size() == kItemFindingsMax) break;
    const bool is_pack = IsPackItem(name);
    if (is_pack ? !expected.has_packs : expected.unwritten_files.contains(name)) continue;
    const bool is_sample = name.starts_with("hooks/") && name.ends_with(".sample") &&
                           std::ranges::count(name, '/') == 1;
    if (is_sample && !expected.has_samples && !expected.suspects.contains(name)) continue;
    const bool reads_content =
        IsReadByComparison(name, item) || (!is_pack && expected.suspects.contains(name));
    REPOTXN_ASSIGN_OR_RETURN(const storage::StorePath path, directory.Child(name));
    REPOTXN_ASSIGN_OR_RETURN(const auto kind, CompareItemOnDisk(fs, path, item, reads_content));
    if (kind) damage.push_back(MakeDamage(*kind, name));
  }
  return damage;
}

std::vector<FileDamage> CompareRefs(const refs::RefImage& image, const ExpectedDirectory& expected,
                                    RefComparison comparison) {
  refs::RefDigest found = image.Digest(/*trusts_summary=*/comparison != RefComparison::kEachRef);
  for (const auto& [name, value] : expected.unwritten_refs) {
    found.Replace(name, image.Read(name).value_or(refs::RefValue()), value);
  }
  std::vector<FileDamage> damage;
  if (found == expected.inventory.refs) return damage;
  for (const auto& [name, fault] : image.faults()) {
    if (!absl::IsDataLoss(fault) || expected.unwritten_refs.contains(name)) continue;
    if (damage.size() < kItemFindingsMax) damage.push_back(*DamageOfUnloadableRefs(fault));
  }
  if (!damage.empty()) return damage;
  if (image.Find("HEAD").is_absent() && !expected.unwritten_refs.contains("HEAD")) {
    return {MakeDamage(DamageKind::kMissing, "HEAD")};
  }
  const uint64_t count = expected.inventory.refs.count;
  return {MakeDamage(DamageKind::kWrongRefs, kAllRefs,
                     found.count == count
                         ? "have other values than were committed"
                         : absl::StrCat("are ", found.count, ", but ", count, " were committed"))};
}

absl::StatusOr<ComparedDirectory> CompareDirectory(
    storage::FileSystem& fs, const storage::StorePath& directory, ObjectFormat format,
    const ExpectedDirectory& expected, const KnownRefs& known, RefComparison comparison,
    absl::FunctionRef<std::vector<FileDamage>()> changed_ref_files) {
  REPOTXN_DCHECK(comparison != RefComparison::kSizes || known.is_right);
  std::shared_ptr<const refs::RefImage> image = known.image;
  std::string changed;
  if (image != nullptr && !known.has_unfinished_batch) {
    const int64_t bytes_max = comparison == RefComparison::kSizes
                                  ? kQuickRefFileBytesMax
                                  : std::numeric_limits<int64_t>::max();
    // Loading tells whether an error is damage.
    changed = image->FindChangedFile(fs, directory, bytes_max).value_or(kAllRefs);
  }
  std::vector<FileDamage> damage;
  if (image == nullptr || !changed.empty()) {
    auto loaded =
        refs::LoadRefImage(fs, directory, format,
                           comparison == RefComparison::kEachRef ? std::nullopt : known.summary);
    if (!loaded.ok()) {
      REPOTXN_ASSIGN_OR_RETURN(damage.emplace_back(), DamageOfUnloadableRefs(loaded.status()));
    }
    image = std::move(loaded).value_or(nullptr);
  }
  if (image != nullptr) damage = CompareRefs(*image, expected, comparison);

  ComparedDirectory result{{}, image, damage.empty()};
  if (!damage.empty() && image != known.image && (known.is_right || image == nullptr)) {
    result = {{}, known.image, known.is_right};
  }
  // A table can seem to be missing because an older list names it.
  if (!damage.empty() && (damage.front().file == kAllRefs || image == nullptr)) {
    std::vector<FileDamage> named = changed_ref_files();
    std::erase_if(named, [&expected](const FileDamage& one) {
      return expected.unwritten_refs.contains(one.file) || expected.inventory.Find(one.file);
    });
    if (named.empty() && known.is_right && !changed.empty()) {
      named.push_back(MakeDamage(DamageKind::kChanged, changed));
    }
    const std::string first = damage.front().file;
    if (first == kAllRefs && !named.empty()) damage.clear();
    std::erase_if(named, [&first](const FileDamage& one) { return one.file == first; });
    damage.insert(damage.begin(), named.begin(), named.end());
  }
  REPOTXN_ASSIGN_OR_RETURN(result.damage, CompareItems(fs, directory, expected));
  result.damage.insert(result.damage.begin(), damage.begin(), damage.end());
  return result;
}

absl::Status NotCaughtUpError() {
  return absl::UnavailableError("this node cannot check the repository until it has caught up");
}

absl::Status BlockedError(const RepositoryId& id, const FileDamage& damage, bool is_replica) {
  absl::Status blocked = absl::DataLossError(absl::StrCat(
      "repository is damaged: ", layout::RepositoryDirectory(id).text(), "/", DamageLine(damage),
      is_replica ? "; this node repairs it from the others: try again, or see `scrub status`"
                 : "; put the file back and run `scrub run`, restore the repository from a backup, "
                   "or accept the change with `verify --accept-",
      is_replica                ? ""
      : IsPackItem(damage.file) ? "objects`"
                                : "files`"));
  if (damage.file.starts_with("refs/")) {
    // The ref may be hidden from clients.
    blocked = storage::WithHostMessage(
        absl::DataLossError("repository is damaged: a ref cannot be read; see `scrub status`"),
        blocked.message());
  }
  return MarkUnusable(Unusable::kReadsBlocked, std::move(blocked));
}

}  // namespace repotxn::txn
