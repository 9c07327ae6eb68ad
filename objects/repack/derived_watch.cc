#include "objects/repack/derived_watch.h"

#include <memory>
#include <set>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "objects/format/commit_graph.h"
#include "objects/format/derived_path.h"
#include "objects/format/git_path.h"
#include "objects/format/multi_pack_index.h"
#include "objects/format/trailing_checksum.h"
#include "objects/read/alternates.h"
#include "objects/repack/derived_files.h"
#include "storage/fs/tree_walk.h"
#include "storage/log.h"
#include "storage/status_macros.h"

namespace repotxn::objects {
namespace {

using storage::StorePath;

// Some megabytes; more repositories than that are read again.
constexpr size_t kVerdictsMax = 64 << 10;

}  // namespace

std::vector<std::string> DerivedWatch::SettingsFor(const StorePath& objects, ObjectFormat format) {
  bool has_foreign_graph = false;
  if (!IsAllSound(objects, format, &has_foreign_graph)) return {"core.commitGraph=false", "core.multiPackIndex=false", "pack.useBitmaps=false"};
  if (has_foreign_graph) return {"core.commitGraph=false"};
  return {};
}

bool DerivedWatch::HasDamage(const StorePath& objects, ObjectFormat format) {
  bool has_foreign_graph = false;
  return !IsAllSound(objects, format, &has_foreign_graph);
}

bool DerivedWatch::IsAllSound(const StorePath& objects, ObjectFormat format, bool* has_foreign_graph) {
  std::vector<StorePath> directories = {objects};
  const auto chain = ResolveChain(*fs_, objects);
  bool are_sound = chain.ok();
  if (chain.ok()) directories.insert(directories.end(), chain->begin(), chain->end());
  for (size_t i = 0; are_sound && i < directories.size(); ++i) {
    const auto sound = AreSound(directories[i], format, has_foreign_graph);
    are_sound = sound.ok() && *sound;
  }
  return are_sound;
}

absl::StatusOr<bool> DerivedWatch::AreSound(const StorePath& objects, ObjectFormat format, bool* has_foreign_graph) {
  const StorePath repository = objects.Parent();
  REPOTXN_ASSIGN_OR_RETURN(std::vector<std::string> files, ListDerivedFiles(*fs_, repository));
  std::set<std::string> packs;
  REPOTXN_ASSIGN_OR_RETURN(const auto entries, storage::ListOrEmpty(*fs_, objects / "pack"));
  for (const storage::DirectoryEntry& entry : entries) {
    const GitPath file = ClassifyInPacks(entry.name);
    if (file.kind == PathKind::kPackBitmap && absl::StartsWith(file.pack, "pack-")) {
      files.push_back(PackFilePath(file.pack, file.kind));
    }
    if (file.kind == PathKind::kPackIndex) packs.emplace(file.pack);
  }
  for (const std::string& file : files) {
    if (file == kCommitGraphChain) {
      REPOTXN_ASSIGN_OR_RETURN(const bool is_sound, IsChainSound(repository));
      if (!is_sound) return false;
      continue;
    }
    const auto verdict = VerdictOn(repository / file, format);
    if (absl::IsNotFound(verdict.status())) continue;  // replaced meanwhile
    REPOTXN_RETURN_IF_ERROR(verdict.status());
    if (!verdict->is_sound) return false;
    *has_foreign_graph |= verdict->is_foreign_graph;
    for (const std::string& pack : verdict->packs) {
      if (packs.contains(pack)) continue;
      // Added with its index since the listing, or gone.
      REPOTXN_ASSIGN_OR_RETURN(const bool is_there, storage::Exists(*fs_, repository / PackFilePath(pack, PathKind::kPackIndex)));
      if (!is_there) return false;
    }
  }
  return true;
}

absl::StatusOr<bool> DerivedWatch::IsChainSound(const StorePath& repository) {
  const auto chain = storage::ReadFile(*fs_, repository / kCommitGraphChain, kCommitGraphChainBytesMax);
  if (absl::IsNotFound(chain.status())) return true;
  if (absl::IsOutOfRange(chain.status())) return false;
  REPOTXN_RETURN_IF_ERROR(chain.status());
  const auto hashes = ParseCommitGraphChain(*chain);
  if (!hashes) return false;
  for (const std::string& hash : *hashes) {
    REPOTXN_ASSIGN_OR_RETURN(const bool is_there, storage::Exists(*fs_, repository / LayerPath(hash)));
    if (!is_there) return false;
  }
  return true;
}

absl::StatusOr<DerivedWatch::Verdict> DerivedWatch::VerdictOn(const StorePath& path, ObjectFormat format) {
  REPOTXN_ASSIGN_OR_RETURN(const storage::FileInfo info, fs_->Stat(path));
  {
    const storage::MutexLock lock(&mutex_);
    const auto known = verdicts_.find(path);
    if (known != verdicts_.end() && IsSameFile(known->second.info, info)) return known->second;
  }
  REPOTXN_ASSIGN_OR_RETURN(Verdict verdict, Judge(path, format));
  verdict.info = info;
  if (!verdict.is_sound) {
    storage::LogWarning(absl::StrCat("ignoring a damaged file until it is rewritten: ", path.text()));
  }
  const storage::MutexLock lock(&mutex_);
  if (verdicts_.size() >= kVerdictsMax) verdicts_.clear();
  verdicts_[path] = verdict;
  return verdict;
}

// Damage is a verdict; what keeps from reading is not.
absl::StatusOr<DerivedWatch::Verdict> DerivedWatch::Judge(const StorePath& path, ObjectFormat format) {
  REPOTXN_ASSIGN_OR_RETURN(const auto file, fs_->OpenForRead(path));
  Verdict verdict;
  absl::Status status = VerifyTrailingChecksum(*file, path.text(), format).status();
  // Git ends at once over what it says in its first bytes.
  if (status.ok() && path.Name() == "multi-pack-index") {
    auto names = ReadPackNames(*file, path.text(), format);
    status = names.status();
    if (names.ok()) verdict.packs = *std::move(names);
  }
  if (absl::IsDataLoss(status) || absl::IsUnimplemented(status)) return verdict;
  REPOTXN_RETURN_IF_ERROR(status);
  if (absl::EndsWith(path.text(), ".graph")) {
    // The path is <repository>/objects/info/commit-graphs/<layer>.
    REPOTXN_ASSIGN_OR_RETURN(const bool is_sealed, IsSealedLayer(*file, path.Parent().Parent().Parent().Parent(), format));
    verdict.is_foreign_graph = !is_sealed;
  }
  verdict.is_foreign_graph |= absl::EndsWith(path.text(), kCommitGraph);
  verdict.is_sound = true;
  return verdict;
}

}  // namespace repotxn::objects
