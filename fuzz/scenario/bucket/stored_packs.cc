#include "fuzz/scenario/bucket/stored_packs.h"

#include <array>
#include <optional>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/strings/match.h"
#include "absl/strings/str_split.h"
#include "fuzz/scenario/store/settings.h"
#include "storage/base/checksum.h"
#include "storage/status_macros.h"

namespace repotxn::scenario {
namespace {

using PackContents = std::array<std::string, 3>;
constexpr std::array<const char*, 3> kPackSuffixes = {".idx", ".pack", ".rev"};

// Each of a pack's files ends with the hash of its other bytes.
bool EndsWithItsHash(absl::string_view file) {
  const ObjectFormat format = CurrentSettings().format;
  if (file.size() <= ObjectIdBytes(format)) return false;
  const absl::string_view body = file.substr(0, file.size() - ObjectIdBytes(format));
  return file.substr(body.size()) ==
         (format == ObjectFormat::kSha1 ? storage::Sha1(body) : storage::Sha256(body));
}

std::optional<PackContents> SplitIfIntact(const std::string& object) {
  const size_t pack = object.find("PACK"), reverse = object.rfind("RIDX");
  if (reverse == std::string::npos || pack > reverse) return std::nullopt;
  const PackContents files = {object.substr(0, pack), object.substr(pack, reverse - pack),
                              object.substr(reverse)};
  return absl::c_all_of(files, EndsWithItsHash) ? std::optional(files) : std::nullopt;
}

StoredPack ReadStoredPack(storage::FileSystem& fs, const BucketObjects& bucket,
                          const storage::StorePath& directory, const std::string& name) {
  StoredPack pack;
  const std::string marker = storage::ReadFile(fs, directory / (name + ".evicted")).value_or("");
  PackContents files;
  for (const auto& [object, bytes] : bucket) {
    const std::vector<absl::string_view> parts = absl::StrSplit(object, '/');
    // The object may have been uploaded for a fork.
    if (!object.ends_with(name)) continue;
    const std::optional<PackContents> copy = SplitIfIntact(bytes);
    if (!copy) continue;
    pack.copies.push_back(object);
    // The store never looks at the objects of an earlier attachment.
    if (absl::StrContains(marker, parts.at(1))) files = *copy;
  }
  pack.is_on_disk = true;
  for (size_t i = 0; i < files.size(); ++i) {
    // The store believes a file that is there, so a copy does not make up for a damaged one.
    const auto local = storage::ReadFile(fs, directory / (name + kPackSuffixes.at(i)));
    if (local.ok()) files.at(i) = *local;
    pack.is_on_disk &= local.ok();
  }
  if (absl::c_all_of(files, EndsWithItsHash)) pack.index = files[0];
  return pack;
}

}  // namespace

absl::StatusOr<StoredPacks> ReadStoredPacks(storage::FileSystem& fs, const BucketObjects& bucket,
                                            const storage::StorePath& objects) {
  REPOTXN_ASSIGN_OR_RETURN(const auto entries, fs.List(objects / "pack"));
  StoredPacks packs;
  for (const storage::DirectoryEntry& entry : entries) {
    const std::string name = entry.name.substr(0, entry.name.rfind('.'));
    if (name.starts_with("pack-") && !packs.contains(name))
      packs[name] = ReadStoredPack(fs, bucket, objects / "pack", name);
  }
  return packs;
}

}  // namespace repotxn::scenario
