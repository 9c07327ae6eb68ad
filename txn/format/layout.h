// Where things stand below a store's root.
//
//   STORE  NODE  CLEAN  LOCK  RESERVE  RESERVE.d/  log/  payload/  staging/  snapshots/  pending-delete/  lost-found/  meta/
//   repositories/@id/<aa>/<id>.git   the directory of a repository; aa = first two hex digits of its id
//   repositories/<path>.git          relative symlink to it, for people and stock Git
#ifndef REPOTXN_TXN_LAYOUT_H_
#define REPOTXN_TXN_LAYOUT_H_

#include <optional>
#include <string>

#include "absl/strings/string_view.h"
#include "objects/format/git_path.h"
#include "storage/id128.h"
#include "storage/store_path.h"

namespace repotxn::txn {

struct RepositoryFile {
  RepositoryId id;
  std::string name;  // Empty if the path is not inside a repository.
};
// Splits repositories/@id/<aa>/<id>.git/<name>.
RepositoryFile SplitRepositoryFile(const storage::StorePath& path);
// The id of the repository whose directory is `path`, or nothing for any other path.
std::optional<RepositoryId> RepositoryOfDirectory(const storage::StorePath& path);

}  // namespace repotxn::txn

namespace repotxn::txn::layout {

inline storage::StorePath StoreFile() { return storage::StorePath::Literal("STORE"); }
// Whose disk it is, of a store on several nodes (cluster/etcd/disk_name.h).
inline storage::StorePath NodeFile() { return storage::StorePath::Literal("NODE"); }
// The etcd prefix of the node's cluster, unless that is the default.
inline storage::StorePath EtcdPrefixFile() { return storage::StorePath::Literal("ETCD_PREFIX"); }
inline storage::StorePath CleanMarker() { return storage::StorePath::Literal("CLEAN"); }
// While a copy of another node's store is being made here, and when one is wanted.
inline storage::StorePath CopyMarker() { return storage::StorePath::Literal("COPY"); }
inline storage::StorePath ReserveFile() { return storage::StorePath::Literal("RESERVE"); }
inline storage::StorePath InodeReserve() { return storage::StorePath::Literal("RESERVE.d"); }
inline storage::StorePath PackReserve() { return InodeReserve() / "packs"; }
inline storage::StorePath LockFile() { return storage::StorePath::Literal("LOCK"); }
inline storage::StorePath Repositories() { return storage::StorePath::Literal("repositories"); }
inline storage::StorePath Log() { return storage::StorePath::Literal("log"); }
inline storage::StorePath Payload() { return storage::StorePath::Literal("payload"); }
inline storage::StorePath Staging() { return storage::StorePath::Literal("staging"); }
inline storage::StorePath Snapshots() { return storage::StorePath::Literal("snapshots"); }
inline storage::StorePath PendingDelete() { return storage::StorePath::Literal("pending-delete"); }
inline storage::StorePath LostFound() { return storage::StorePath::Literal("lost-found"); }
inline storage::StorePath Metadata() { return storage::StorePath::Literal("meta"); }

// repositories/@id
inline storage::StorePath RepositoryDirectories() { return storage::StorePath::Literal("repositories/@id"); }
// repositories/@id/<aa>/<id>.git
storage::StorePath RepositoryDirectory(const RepositoryId& id);
// repositories/@id/<aa>/<id>.git/objects/pack/<name><suffix>
storage::StorePath PackFile(const RepositoryId& id, absl::string_view name, absl::string_view suffix);
inline storage::StorePath PackFile(const RepositoryId& id, absl::string_view name, objects::PathKind kind) {
  return PackFile(id, name, objects::PackSuffix(kind));
}
// The member of a wal::AddPack for `kind`, which is one of objects::kCruftPackFiles.
template <typename AddPack>
auto& PayloadFileOf(AddPack& pack, objects::PathKind kind) {
  if (kind == objects::PathKind::kPack) return pack.pack;
  if (kind == objects::PathKind::kPackIndex) return pack.index;
  return kind == objects::PathKind::kReverseIndex ? pack.reverse_index : pack.cruft_times;
}
// lost-found/adopt-<id>: what the adoption of a repository set aside.
storage::StorePath AdoptionTrash(const RepositoryId& id);
// repositories/<path>.git
storage::StorePath RepositoryLink(absl::string_view path);
// What the symlink at RepositoryLink(path) says: relative to the directory that holds it.
std::string RepositoryLinkTarget(absl::string_view path, const RepositoryId& id);

}  // namespace repotxn::txn::layout

#endif  // REPOTXN_TXN_LAYOUT_H_
