#include "txn/apply/file_checksums.h"

#include <algorithm>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "objects/format/git_path.h"
#include "refs/ref_storage.h"
#include "refs/reftable_backend.h"
#include "storage/base/checksum.h"
#include "storage/fs/tree_walk.h"
#include "storage/status_macros.h"
#include "txn/format/damage.h"
#include "txn/format/entry_effects.h"
#include "txn/format/layout.h"
#include "wal/format/byte_order.h"

namespace repotxn::txn {
namespace {

std::string ChecksumKey(const RepositoryId& id, absl::string_view path) {
  return absl::StrCat(kFileChecksumPrefix, id.bytes(), path);
}

std::string SummaryKey(const RepositoryId& id) {
  return absl::StrCat(kFileChecksumPrefix, "refs/", id.bytes());
}

std::string ChecksumValue(absl::string_view content) {
  return absl::StrCat(
      absl::Hex(storage::Xxh3(content) >> 4));  // Short enough to need no allocation.
}

}  // namespace

absl::Status FileChecksums::DropUnlessAt(wal::Lsn applied) {
  const absl::StatusOr<std::string> position = metadata_->Get(kFileChecksumPrefix);
  if (absl::IsNotFound(position.status())) return absl::OkStatus();
  if (!position.ok() || *position == absl::StrCat(applied.value())) return position.status();
  storage::MetadataBatch batch;
  batch.DeleteRange(kFileChecksumPrefix, storage::PrefixEnd(kFileChecksumPrefix));
  return metadata_->Write(batch, storage::MetadataSync::kUnsynced);
}

void FileChecksums::NoteWritten(const RepositoryId& id, absl::string_view path,
                                std::optional<absl::string_view> content) {
  std::string value = content ? ChecksumValue(*content) : "";
  const storage::MutexLock lock(&mutex_);
  unstored_.insert_or_assign(ChecksumKey(id, path), std::move(value));
}

absl::Status FileChecksums::NoteRemoved(const RepositoryId& id,
                                        const std::vector<std::string>& paths) {
  if (paths.empty()) return absl::OkStatus();
  const std::string prefix = ChecksumKey(id, "");
  {
    // Memory first: a checkpoint moves checksums from there to the rows.
    const storage::MutexLock lock(&mutex_);
    for (const std::string& path : paths) {
      if (const auto found = unstored_.find(prefix + path); found != unstored_.end())
        found->second.clear();
    }
  }
  return metadata_->Scan(prefix + paths.front(), prefix + paths.back() + '\0',
                         [&](absl::string_view key, absl::string_view) {
                           key.remove_prefix(prefix.size());
                           if (std::binary_search(paths.begin(), paths.end(), key))
                             NoteWritten(id, key, std::nullopt);
                           return true;
                         });
}

absl::Status FileChecksums::NoteTreeRemoved(const RepositoryId& id, absl::string_view directory) {
  REPOTXN_ASSIGN_OR_RETURN(const Checksums recorded, Recorded(id));
  const std::string top = ChecksumKey(id, directory);
  const std::string below = top + "/";
  const storage::MutexLock lock(&mutex_);
  for (const auto& [key, value] : recorded) {
    if (key == top || absl::StartsWith(key, below)) unstored_[key].clear();
  }
  return absl::OkStatus();
}

void FileChecksums::NoteReplayed(const RepositoryId& id, Replayed replayed) {
  const storage::MutexLock lock(&mutex_);
  Replayed& mark = replayed_[id];
  mark = std::max(mark, replayed);
}

void FileChecksums::ForgetReplayed(const RepositoryId& id) {
  const storage::MutexLock lock(&mutex_);
  replayed_.erase(id);
}

FileChecksums::Replayed FileChecksums::ReplayedIn(const RepositoryId& id) const {
  const storage::MutexLock lock(&mutex_);
  const auto mark = replayed_.find(id);
  return mark == replayed_.end() ? Replayed::kNothing : mark->second;
}

void FileChecksums::NotePurged(const RepositoryId& id) {
  const storage::MutexLock lock(&mutex_);
  purged_.insert(id);
}

void FileChecksums::NoteSummary(const RepositoryId& id, const refs::BulkSummary& summary) {
  std::string value;
  for (const uint64_t field : {summary.checksum, summary.digest.sum, summary.digest.count}) {
    wal::Append64(field, &value);
  }
  const storage::MutexLock lock(&mutex_);
  unstored_.insert_or_assign(SummaryKey(id), std::move(value));
}

std::optional<refs::BulkSummary> FileChecksums::SummaryOf(const RepositoryId& id) {
  const std::string value = ValueOf(SummaryKey(id)).value_or("");
  if (value.size() != 3 * sizeof(uint64_t)) return std::nullopt;
  return refs::BulkSummary{wal::Load64(value, 0), {wal::Load64(value, 8), wal::Load64(value, 16)}};
}

absl::StatusOr<bool> FileChecksums::Matches(const RepositoryId& id, absl::string_view path,
                                            absl::string_view content) {
  if (are_hints_) return true;
  REPOTXN_ASSIGN_OR_RETURN(const std::string known, ValueOf(ChecksumKey(id, path)));
  return known.empty() || known == ChecksumValue(content);
}

absl::StatusOr<std::string> FileChecksums::ValueOf(const std::string& key) {
  {
    const storage::MutexLock lock(&mutex_);
    const auto found = unstored_.find(key);
    if (found != unstored_.end()) return found->second;
  }
  absl::StatusOr<std::string> stored = metadata_->Get(key);
  if (absl::IsNotFound(stored.status())) return std::string();
  return stored;
}

absl::StatusOr<FileChecksums::Checksums> FileChecksums::Recorded(const RepositoryId& id) {
  const std::string begin = ChecksumKey(id, "");
  const std::string end = storage::PrefixEnd(begin);
  Checksums recorded;
  {
    // Memory first: a checkpoint moves checksums from there to the rows.
    const storage::MutexLock lock(&mutex_);
    recorded.insert(unstored_.lower_bound(begin), unstored_.lower_bound(end));
  }
  REPOTXN_RETURN_IF_ERROR(
      metadata_->Scan(begin, end, [&](absl::string_view key, absl::string_view value) {
        recorded.emplace(std::string(key), std::string(value));
        return true;
      }));
  std::erase_if(recorded, [](const auto& row) { return row.second.empty(); });
  return recorded;
}

absl::Status FileChecksums::ReadDirectory(const storage::StorePath& directory,
                                          const std::string& key, Checksums* found) {
  bool has_tables = false;
  storage::TreeWalk walk(*fs_, directory);
  while (walk.Next()) {
    const std::string& name = walk.relative();
    const objects::PathArea area = objects::AreaOfPath(name);
    const bool is_checksummed = area == objects::PathArea::kRefs ? !objects::HasLockSuffix(name)
                                                                 : CheckWritablePath(name).ok();
    if (!is_checksummed) {
      walk.Prune();
    } else if (area == objects::PathArea::kReftable && walk.depth() == 1 &&
               walk.kind() == storage::FileKind::kDirectory) {
      REPOTXN_ASSIGN_OR_RETURN(const auto* backend, refs::RefBackend::Detect(*fs_, directory));
      has_tables = backend->Owns(name);
    } else if (walk.kind() == storage::FileKind::kRegular) {
      if (has_tables && walk.depth() == 2 && refs::HasChecksumInName(name)) continue;
      const absl::StatusOr<std::string> content = storage::ReadFile(*fs_, walk.path());
      if (absl::IsOutOfRange(content.status())) continue;  // Larger than a transaction can write.
      REPOTXN_RETURN_IF_ERROR(content.status());
      found->emplace(key + name, ChecksumValue(*content));
    }
  }
  return walk.status();
}

absl::StatusOr<std::vector<FileDamage>> FileChecksums::Compare(const RepositoryId& id,
                                                               bool accept) {
  const std::string prefix = ChecksumKey(id, "");
  REPOTXN_ASSIGN_OR_RETURN(const Checksums recorded, Recorded(id));
  Checksums found;
  REPOTXN_RETURN_IF_ERROR(ReadDirectory(layout::RepositoryDirectory(id), prefix, &found));
  std::vector<FileDamage> damage;
  for (const auto& [key, expected] : recorded) {
    const std::string& actual = found[key];
    if (actual != expected) {
      damage.push_back(MakeDamage(actual.empty() ? DamageKind::kMissing : DamageKind::kChanged,
                                  key.substr(prefix.size())));
    }
    if (actual == expected || !accept) found.erase(key);
  }
  const storage::MutexLock lock(&mutex_);
  for (auto& [key, value] : found) unstored_.insert_or_assign(key, std::move(value));
  return damage;
}

absl::StatusOr<std::map<std::string, FileChecksums::Difference>> FileChecksums::Differences(
    const RepositoryId& id) {
  REPOTXN_ASSIGN_OR_RETURN(const Checksums recorded, Recorded(id));
  Checksums found;
  REPOTXN_RETURN_IF_ERROR(ReadDirectory(layout::RepositoryDirectory(id), "", &found));
  std::map<std::string, Difference> differences;
  for (const auto& [key, expected] : recorded) {
    const std::string name = key.substr(ChecksumKey(id, "").size());
    const auto actual = found.extract(name);
    if (!actual) differences.emplace(name, Difference::kMissing);
    if (actual && actual.mapped() != expected) differences.emplace(name, Difference::kChanged);
  }
  for (const auto& [name, value] : found) differences.emplace(name, Difference::kUnrecorded);
  return differences;
}

std::vector<FileDamage> FileChecksums::DamageOf(
    const std::map<std::string, Difference>& differences) {
  std::vector<FileDamage> damage;
  for (const auto& [name, difference] : differences) {
    if (difference == Difference::kUnrecorded) continue;
    damage.push_back(MakeDamage(
        difference == Difference::kMissing ? DamageKind::kMissing : DamageKind::kChanged, name));
  }
  return damage;
}

std::vector<FileDamage> FileChecksums::ChangedRefFiles(const RepositoryId& id) {
  const auto differences = Differences(id);
  if (!differences.ok()) return {};
  std::vector<FileDamage> damage = DamageOf(*differences);
  std::erase_if(damage, [](const FileDamage& one) { return !refs::MayBeRefStorage(one.file); });
  return damage;
}

absl::Status FileChecksums::AddRows(wal::Lsn applied, storage::MetadataBatch* batch) {
  std::set<RepositoryId> purged;
  {
    const storage::MutexLock lock(&mutex_);
    purged = purged_;
  }
  for (const RepositoryId& id : purged) {
    REPOTXN_ASSIGN_OR_RETURN(const Checksums recorded, Recorded(id));
    const storage::MutexLock lock(&mutex_);
    for (const auto& [key, value] : recorded) unstored_[key].clear();
    unstored_[SummaryKey(id)].clear();
    purged_.erase(id);
  }
  batch->Put(kFileChecksumPrefix, absl::StrCat(applied.value()));
  const storage::MutexLock lock(&mutex_);
  for (const auto& [key, value] : unstored_)
    value.empty() ? batch->Delete(key) : batch->Put(key, value);
  return absl::OkStatus();
}

void FileChecksums::NoteStored(const storage::MetadataBatch& batch) {
  const storage::MutexLock lock(&mutex_);
  for (const storage::MetadataBatch::Edit& edit : batch.edits()) {
    const auto found = unstored_.find(edit.key);
    if (found != unstored_.end() && found->second == edit.value) unstored_.erase(found);
  }
}

size_t FileChecksums::unstored_count() const {
  const storage::MutexLock lock(&mutex_);
  return unstored_.size();
}

}  // namespace repotxn::txn
