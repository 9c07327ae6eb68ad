#include "services/repair/rebuild_rows.h"

#include <map>
#include <optional>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "locks/derivation.h"
#include "objects/config/config_rules.h"
#include "objects/format/git_path.h"
#include "objects/read/alternates.h"
#include "storage/base/check.h"
#include "storage/base/checksum.h"
#include "storage/fs/tree_walk.h"
#include "storage/status_macros.h"
#include "txn/format/layout.h"
#include "txn/read_only.h"
#include "txn/repository_path.h"

namespace repotxn::txn {
namespace {

// The id in a path that ends in "<id>.git".
std::optional<RepositoryId> IdInLastComponent(absl::string_view path) {
  path = absl::StripSuffix(path, "/");
  const auto id =
      RepositoryId::FromHex(absl::StripSuffix(path.substr(path.rfind('/') + 1), ".git"));
  return id.ok() ? std::optional(*id) : std::nullopt;
}

absl::StatusOr<ObjectFormat> ObjectFormatOnDisk(storage::FileSystem& fs,
                                                const storage::StorePath& directory,
                                                const std::string* logged_config) {
  // Pack names come first, because a transaction can replace or remove the config file.
  REPOTXN_ASSIGN_OR_RETURN(const auto packs,
                           storage::ListOrEmpty(fs, directory / objects::kPackDirectory));
  for (const storage::DirectoryEntry& entry : packs) {
    const objects::GitPath file = objects::ClassifyInPacks(entry.name);
    if (file.kind == objects::PathKind::kPack && file.format) return *file.format;
  }
  const auto config =
      logged_config != nullptr ? *logged_config : storage::ReadFile(fs, directory / "config");
  if (!absl::IsNotFound(config.status())) REPOTXN_RETURN_IF_ERROR(config.status());
  ObjectFormat format = ObjectFormat::kSha1;
  const auto settings = objects::ParseConfigEntries(config.value_or(""));
  if (!settings.ok()) return format;
  for (const objects::ConfigEntry& setting : *settings) {
    if (setting.name() == "extensions.objectformat")
      format = ParseObjectFormat(setting.value).value_or(format);
  }
  return format;
}

class RowRebuilder {
 public:
  RowRebuilder(storage::FileSystem* fs, RetainedLog* log, std::vector<std::string>* notes)
      : fs_(*fs), rows_(log->rows), end_(log->end.lsn), notes_(notes) {}

  absl::Status Run() {
    REPOTXN_RETURN_IF_ERROR(ReadDirectories());
    for (auto& [id, repository] : repositories_)
      REPOTXN_RETURN_IF_ERROR(ReadPools(id, &repository));
    REPOTXN_RETURN_IF_ERROR(ReadGroups());
    REPOTXN_RETURN_IF_ERROR(NameNetworkPools());
    NameFromSymlinks();
    KeepTheRestAsDeleted();
    REPOTXN_RETURN_IF_ERROR(CheckLendersAreLive());
    AssignPartitions();
    PutRepositories();
    return absl::OkStatus();
  }

 private:
  struct Repository {
    RepositoryRow row;  // path and partition are empty until they are known
    std::vector<RepositoryId> pools, members;
  };
  struct Symlink {
    RepositoryPath path;
    std::string target;
    absl::Time modified;
  };

  void Put(const std::string& key, std::optional<std::string> value) {
    LoggedRow& row = rows_[key];
    if (row.value != value) row = {end_, std::move(value)};
  }

  bool NamesRepository(const std::string& path) const {
    const auto row = rows_.find(PathKey(path));
    return row != rows_.end() && row->second.value && *row->second.value != Encode(PathRow{});
  }

  // Gives the path, and its ancestors as groups, rows. Fails if other rows contradict that.
  bool Claim(const RepositoryPath& path, const PathRow& row) {
    if (rows_.contains(PathKey(path.text()))) return false;
    const std::vector<std::string> ancestors = path.Ancestors();
    if (absl::c_any_of(ancestors, [this](const auto& each) { return NamesRepository(each); }))
      return false;
    for (const std::string& ancestor : ancestors) Put(PathKey(ancestor), Encode(PathRow{}));
    Put(PathKey(path.text()), Encode(row));
    return true;
  }

  absl::Status ReadDirectories() {
    REPOTXN_ASSIGN_OR_RETURN(const auto parents, fs_.List(layout::RepositoryDirectories()));
    for (const storage::DirectoryEntry& parent : parents) {
      if (parent.kind != storage::FileKind::kDirectory) continue;
      REPOTXN_ASSIGN_OR_RETURN(const auto directory,
                               layout::RepositoryDirectories().Child(parent.name));
      REPOTXN_ASSIGN_OR_RETURN(const auto entries, fs_.List(directory));
      for (const storage::DirectoryEntry& entry : entries) {
        const std::string path = absl::StrCat(directory.text(), "/", entry.name);
        const std::optional<RepositoryId> id = IdInLastComponent(path);
        if (!id || entry.kind != storage::FileKind::kDirectory ||
            layout::RepositoryDirectory(*id).text() != path) {
          notes_->push_back(absl::StrCat("ignored: ", path, " is not a repository directory"));
          continue;
        }
        REPOTXN_ASSIGN_OR_RETURN(repositories_[*id].row, InferRepositoryRow(fs_, rows_, *id));
      }
    }
    return absl::OkStatus();
  }

  absl::Status ReadPools(const RepositoryId& id, Repository* repository) {
    const storage::StorePath own = layout::RepositoryDirectory(id) / "objects";
    const storage::StorePath file = own / "info/alternates";
    const auto text = storage::ReadFile(fs_, file);
    if (absl::IsNotFound(text.status())) return absl::OkStatus();
    REPOTXN_RETURN_IF_ERROR(text.status());
    const auto targets = objects::ParseAlternates(*text, own, fs_.AbsolutePath({}).value_or(""));
    if (!targets.ok()) {
      // Without the link, a repack of the pool would remove objects that this repository needs.
      return absl::DataLossError(absl::StrCat(file.text(),
                                              " is damaged: ", targets.status().message(),
                                              "; correct it and run rebuild-catalogue again"));
    }
    for (const storage::StorePath& target : *targets) {
      const auto pool = target.IsRoot() ? std::nullopt : IdInLastComponent(target.Parent().text());
      if (!pool || !repositories_.contains(*pool)) {
        notes_->push_back(absl::StrCat("damaged: ", file.text(), " refers to ", target.text(),
                                       ", which is not a repository in this store"));
      } else if (!absl::c_linear_search(repository->pools, *pool)) {
        repository->pools.push_back(*pool);
        repositories_.at(*pool).members.push_back(id);
      }
    }
    return absl::OkStatus();
  }

  absl::Status ReadGroups() {
    storage::TreeWalk walk(fs_, layout::Repositories());
    while (walk.Next()) {
      absl::string_view name = walk.relative();
      const bool is_link =
          walk.kind() == storage::FileKind::kSymlink && absl::ConsumeSuffix(&name, ".git");
      const auto path = RepositoryPath::Parse(name);
      if (!path.ok()) {
        walk.Prune();
      } else if (is_link) {
        REPOTXN_ASSIGN_OR_RETURN(std::string target, fs_.ReadLink(walk.path()));
        REPOTXN_ASSIGN_OR_RETURN(const storage::FileInfo info, fs_.Stat(walk.path()));
        symlinks_.push_back({*path, std::move(target), info.modified});
      } else if (walk.kind() == storage::FileKind::kDirectory) {
        groups_.push_back(*path);
      }
    }
    return walk.status();
  }

  // A pool has its path on the last line of its read-only marker. Under any other name, it would be
  // served. One that was deleted has no members, so the store removes it again.
  absl::Status NameNetworkPools() {
    for (auto& [id, repository] : repositories_) {
      if (!repository.row.path.empty()) continue;
      const auto marker = storage::ReadFile(fs_, layout::RepositoryDirectory(id) / kReadOnlyMarker);
      if (absl::IsNotFound(marker.status())) continue;
      REPOTXN_RETURN_IF_ERROR(marker.status());
      const std::string path = locks::PathOfNetworkPool(id);
      if (marker->ends_with(path + "\n") && Claim(*RepositoryPath::Parse(path), PathRow{id}))
        repository.row.path = path;
    }
    return absl::OkStatus();
  }

  void NameFromSymlinks() {
    // If a move left two symlinks to one repository, the newer is its path.
    absl::c_stable_sort(symlinks_,
                        [](const auto& a, const auto& b) { return a.modified > b.modified; });
    std::vector<std::string> stale;
    for (const Symlink& link : symlinks_) {
      if (rows_.contains(PathKey(link.path.text()))) continue;
      const std::optional<RepositoryId> id = IdInLastComponent(link.target);
      const auto found = id ? repositories_.find(*id) : repositories_.end();
      if (found != repositories_.end() && found->second.row.path.empty() &&
          Claim(link.path, PathRow{id})) {
        found->second.row.path = link.path.text();
        continue;
      }
      stale.push_back(link.path.text());
      notes_->push_back(
          absl::StrCat("removed: stale symlink ", link.path.text(), ".git -> ", link.target));
    }
    for (const RepositoryPath& group : groups_) Claim(group, PathRow{});
    for (const std::string& path : stale) rows_.try_emplace(PathKey(path));
  }

  // A repository without a name was deleted before the log's start, or lost its symlink. The two
  // look alike, so it is neither served nor purged until an administrator decides.
  void KeepTheRestAsDeleted() {
    for (auto& [id, repository] : repositories_) {
      if (!repository.row.path.empty()) continue;
      repository.row.path = absl::StrCat("recovered/", id.ToHex());
      repository.row.removed_at_ns = kRemovedUntilNamed;
      Put(RemovedKey(kRemovedUntilNamed, id), "");
      notes_->push_back(absl::StrCat("unnamed: ", id.ToHex(),
                                     " was deleted or lost its symlink, and is not served; use "
                                     "`repo undelete ID PATH` or `repo purge ID`"));
    }
  }

  // A live repository cannot borrow from a deleted one, and reviving that would serve it.
  absl::Status CheckLendersAreLive() const {
    for (const auto& [id, repository] : repositories_) {
      if (repository.row.is_removed()) continue;
      for (const RepositoryId& pool : repository.pools) {
        const RepositoryRow& lender = repositories_.at(pool).row;
        if (!lender.is_removed()) continue;
        const std::string& path = repository.row.path;
        const std::string remedy =
            lender.removed_at_ns == kRemovedUntilNamed
                ? absl::StrCat("has lost its name: in the store, run `ln -s ",
                               layout::RepositoryLinkTarget("NAME", pool), " ",
                               layout::RepositoryLink("NAME").text(), "` with a free NAME")
                : absl::StrCat("is deleted: remove the stale symlink ",
                               layout::RepositoryLink(path).text());
        return absl::FailedPreconditionError(absl::StrCat(path, " borrows objects from repository ",
                                                          pool.ToHex(), ", which ", remedy,
                                                          ", and run rebuild-catalogue again"));
      }
    }
    return absl::OkStatus();
  }

  void AssignPartitions() {
    // A repository's keys are found only in the partition in which they were logged.
    const size_t prefix_bytes = KeyOfKeySpace(0, "").size();
    for (auto it = rows_.lower_bound("k/"); it != rows_.end() && absl::StartsWith(it->first, "k/");
         ++it) {
      const std::optional<OwnedKey> key = SplitLoggedKey(it->first.substr(prefix_bytes));
      if (!key || !key->repository || !repositories_.contains(*key->repository)) continue;
      repositories_.at(*key->repository).row.partition = PartitionOfKeyRow(it->first);
    }
    for (auto& [id, repository] : repositories_) {
      if (repository.row.partition != wal::kNameSpacePartition) SharePartition(repository);
    }
    for (auto& [id, repository] : repositories_) {
      if (repository.row.partition != wal::kNameSpacePartition) continue;
      repository.row.partition = storage::Xxh3(id.bytes()) | 1;
      SharePartition(repository);
    }
  }

  // Forks and pools share a partition. Any assignment is correct; this one takes the fewest locks.
  void SharePartition(const Repository& first) {
    std::vector<const Repository*> left = {&first};
    while (!left.empty()) {
      const Repository* const next = left.back();
      left.pop_back();
      for (const auto* linked : {&next->pools, &next->members}) {
        for (const RepositoryId& id : *linked) {
          Repository& other = repositories_.at(id);
          if (other.row.partition != wal::kNameSpacePartition) continue;
          other.row.partition = first.row.partition;
          left.push_back(&other);
        }
      }
    }
  }

  void PutRepositories() {
    for (const auto& [id, repository] : repositories_) {
      REPOTXN_DCHECK(!repository.row.path.empty() &&
                     repository.row.partition != wal::kNameSpacePartition);
      Put(RepositoryKey(id), Encode(repository.row));
      if (!repository.pools.empty()) Put(AlternatesKey(id), EncodeIds(repository.pools));
      for (const RepositoryId& pool : repository.pools)
        Put(LinkKey(pool, id), repository.row.is_removed() ? "D" : "L");
    }
  }

  storage::FileSystem& fs_;
  LoggedRows& rows_;
  const wal::Lsn end_;
  std::vector<std::string>* const notes_;
  std::map<RepositoryId, Repository> repositories_;
  std::vector<Symlink> symlinks_;
  std::vector<RepositoryPath> groups_;
};

}  // namespace

absl::StatusOr<RepositoryRow> InferRepositoryRow(storage::FileSystem& fs, const LoggedRows& rows,
                                                 const RepositoryId& id,
                                                 const std::string* config) {
  const auto logged = rows.find(RepositoryKey(id));
  if (logged != rows.end() && logged->second.value)
    return DecodeRepositoryRow(*logged->second.value);
  RepositoryRow row;
  REPOTXN_ASSIGN_OR_RETURN(row.format,
                           ObjectFormatOnDisk(fs, layout::RepositoryDirectory(id), config));
  return row;
}

absl::Status CompleteRowsFromDisk(storage::FileSystem* fs, RetainedLog* log,
                                  std::vector<std::string>* notes) {
  return RowRebuilder(fs, log, notes).Run();
}

}  // namespace repotxn::txn
