#include "services/repair/directory_vote.h"

#include <map>

#include "refs/ref_storage.h"
#include "storage/fs/tree_walk.h"
#include "storage/status_macros.h"
#include "txn/format/entry_effects.h"
#include "txn/format/layout.h"

namespace repotxn::txn {

absl::StatusOr<DirectoryNames> ListOrdinaryDirectories(storage::FileSystem& fs,
                                                       const RepositoryId& id) {
  DirectoryNames names;
  storage::TreeWalk walk(fs, layout::RepositoryDirectory(id),
                         {.vanished = storage::Vanished::kMissingOrReplaced});
  while (walk.Next()) {
    if (walk.kind() != storage::FileKind::kDirectory) continue;
    const std::string& name = walk.relative();
    if (walk.depth() == 1 && (!CheckWritablePath(name).ok() || refs::MayBeRefStorage(name))) {
      walk.Prune();
    } else {
      names.insert(name);
    }
  }
  REPOTXN_RETURN_IF_ERROR(walk.status());
  return names;
}

DirectoryNames VoteOnDirectories(const DirectoryNames& own,
                                 const std::vector<DirectoryNames>& peers, int64_t majority,
                                 bool is_damaged) {
  std::map<std::string, int64_t> votes;
  for (const std::string& name : own) votes[name] = 0;
  for (const DirectoryNames& peer : peers) {
    for (const std::string& name : peer) ++votes[name];
  }
  DirectoryNames wanted;
  for (const auto& [name, count] : votes) {
    const int64_t against = std::ssize(peers) - count;
    if (own.contains(name) ? against < majority : count >= majority || (is_damaged && against == 0))
      wanted.insert(name);
  }
  return wanted;
}

absl::Status ChangeDirectories(storage::FileSystem& fs, const RepositoryId& id,
                               const DirectoryNames& own, const DirectoryNames& wanted) {
  const storage::StorePath repository = layout::RepositoryDirectory(id);
  // A directory sorts before those in it.
  for (const std::string& name : std::vector(own.rbegin(), own.rend())) {
    if (wanted.contains(name)) continue;
    const storage::StorePath path = repository / name;
    REPOTXN_ASSIGN_OR_RETURN(const auto entries, fs.List(path));
    if (!entries.empty()) continue;
    REPOTXN_RETURN_IF_ERROR(fs.RemoveDirectory(path));
    REPOTXN_RETURN_IF_ERROR(fs.SyncDirectory(path.Parent()));
  }
  for (const std::string& name : wanted) {
    if (own.contains(name)) continue;
    REPOTXN_ASSIGN_OR_RETURN(const storage::StorePath path, repository.Child(name));
    REPOTXN_RETURN_IF_ERROR(fs.MakeDirectory(path));
    REPOTXN_RETURN_IF_ERROR(fs.SyncDirectory(path.Parent()));
  }
  return absl::OkStatus();
}

}  // namespace repotxn::txn
