#include "services/expunge/reached_objects.h"

#include <algorithm>
#include <memory>
#include <ranges>
#include <string>
#include <utility>

#include "absl/container/flat_hash_set.h"
#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "objects/read/object_links.h"
#include "objects/read/object_set.h"
#include "objects/repack/object_packing.h"
#include "storage/base/checksum.h"
#include "storage/status_macros.h"
#include "txn/format/catalogue.h"
#include "txn/format/layout.h"
#include "txn/staging/live_objects.h"
#include "txn/state/file_hold.h"
#include "txn/transaction.h"
#include "wal/format/reserved_keys.h"

namespace repotxn::txn::expunge {
namespace {

// Known tips only shorten a walk, and each is looked up in every member.
constexpr size_t kKnownTipsMax = 20'000;

class ReachFinder {
 public:
  ReachFinder(const StoreParts& parts, const storage::WaitLimit& limit)
      : parts_(parts), limit_(limit) {}

  absl::StatusOr<std::vector<ObjectId>> Run(const std::vector<NetworkMember>& members,
                                            const std::vector<ObjectId>& roots,
                                            const std::vector<ObjectId>& earlier) {
    found_.insert(earlier.begin(), earlier.end());
    for (const NetworkMember& member : members) REPOTXN_RETURN_IF_ERROR(AddReached(member, roots));
    if (!members.empty()) found_.erase(objects::EmptyTree(members.front().row.format));
    // Git leaves out only some of what an excluded tip reaches, so the refs need a walk of their
    // own. Pools come first, since their history is that of their borrowers too.
    for (const NetworkMember& member : std::views::reverse(members)) {
      if (!found_.empty()) REPOTXN_RETURN_IF_ERROR(RemoveNeeded(member));
    }
    std::vector<ObjectId> sorted(found_.begin(), found_.end());
    std::ranges::sort(sorted);
    return sorted;
  }

 private:
  // A member together with its pools.
  struct View {
    FileHold hold;
    std::unique_ptr<objects::ObjectSet> objects;
    std::shared_ptr<StagedObjects> staged;
    std::vector<ObjectId> tips;
  };

  absl::StatusOr<View> Open(const NetworkMember& member) {
    REPOTXN_RETURN_IF_ERROR(limit_.Check());
    CommittedState& state = *parts_.state;
    View view;
    REPOTXN_ASSIGN_OR_RETURN(
        view.hold, state.Hold(member.chain, {HoldOwner::kUpkeep, {PackUse::kClient, limit_}}));
    const ScopedSnapshot snapshot(state.registry());
    const auto live = state.OpenState(member.id, member.row);
    REPOTXN_RETURN_IF_ERROR(live->CheckRefsAreReadable(snapshot.lsn()));
    REPOTXN_ASSIGN_OR_RETURN(view.tips, AllTips(live.get(), snapshot.lsn()));
    const TransactionId id = parts_.pipeline->NewOwnManifest().transaction_id;
    REPOTXN_ASSIGN_OR_RETURN(view.staged,
                             parts_.stager->StageObjectsToWalk(id, live, snapshot.lsn()));
    std::vector<storage::StorePath> directories;
    directories.reserve(member.chain.size());
    for (const RepositoryId& each : member.chain)
      directories.push_back(layout::RepositoryDirectory(each) / "objects");
    REPOTXN_ASSIGN_OR_RETURN(
        view.objects, objects::ObjectSet::Open(*state.file_system(), directories, member.row.format,
                                               state.packs().Lister()));
    return view;
  }

  absl::Status Walk(const NetworkMember& member, const View& view, std::string revisions,
                    const objects::WalkVisitor& visit) {
    REPOTXN_ASSIGN_OR_RETURN(const std::string directory,
                             parts_.root->file_system()->AbsolutePath(view.staged->directory()));
    return objects::WalkObjects(directory, objects::TextSource(std::move(revisions)),
                                PackingOptions(*parts_.state, member.row.format, limit_), visit);
  }

  absl::Status AddReached(const NetworkMember& member, const std::vector<ObjectId>& roots) {
    if (std::ranges::all_of(roots, [this](const ObjectId& oid) { return done_.contains(oid); }))
      return absl::OkStatus();
    REPOTXN_ASSIGN_OR_RETURN(const View view, Open(member));
    REPOTXN_ASSIGN_OR_RETURN(const bool is_shallow, IsShallow(member, view));
    std::string revisions;
    for (const ObjectId& root : roots) {
      REPOTXN_ASSIGN_OR_RETURN(const bool is_there, view.objects->Holds(root));
      if (!is_there || done_.contains(root)) continue;
      absl::StrAppend(&revisions, root.ToHex(), "\n");
      if (!is_shallow) done_.insert(root);
    }
    if (revisions.empty()) return absl::OkStatus();
    for (const ObjectId& tip : view.tips) absl::StrAppend(&revisions, "^", tip.ToHex(), "\n");
    absl::Status walked =
        Walk(member, view, std::move(revisions), [this](const ObjectId& oid, absl::string_view) {
          found_.insert(oid);
          return absl::OkStatus();
        });
    if (!absl::IsDataLoss(walked)) return walked;
    return absl::DataLossError(absl::StrCat("cannot list the files of the named objects in ",
                                            member.row.path, ": ", walked.message(),
                                            "; name the ids of the files instead"));
  }

  absl::Status RemoveNeeded(const NetworkMember& member) {
    REPOTXN_ASSIGN_OR_RETURN(const View view, Open(member));
    std::string revisions;
    for (const ObjectId& tip : view.tips) {
      if (!known_tips_.contains(tip)) absl::StrAppend(&revisions, tip.ToHex(), "\n");
    }
    if (revisions.empty()) return absl::OkStatus();
    for (const ObjectId& tip : known_tips_) {
      REPOTXN_ASSIGN_OR_RETURN(const bool is_there, view.objects->Holds(tip));
      if (is_there) absl::StrAppend(&revisions, "^", tip.ToHex(), "\n");
    }
    REPOTXN_RETURN_IF_ERROR(
        Walk(member, view, std::move(revisions), [this](const ObjectId& oid, absl::string_view) {
          found_.erase(oid);
          return absl::OkStatus();
        }));
    REPOTXN_ASSIGN_OR_RETURN(const bool is_shallow, IsShallow(member, view));
    for (const ObjectId& tip : view.tips) {
      if (!is_shallow && known_tips_.size() < kKnownTipsMax) known_tips_.insert(tip);
    }
    return absl::OkStatus();
  }

  // The same commit reaches more in a member whose history is not cut.
  absl::StatusOr<bool> IsShallow(const NetworkMember& member, const View& view) {
    REPOTXN_ASSIGN_OR_RETURN(const objects::ShallowCommits cuts,
                             objects::ReadShallow(*parts_.root->file_system(),
                                                  view.staged->directory(), member.row.format));
    return !cuts.empty();
  }

  const StoreParts& parts_;
  const storage::WaitLimit& limit_;
  absl::flat_hash_set<ObjectId> found_;
  // The roots and the tips whose whole history has been walked.
  absl::flat_hash_set<ObjectId> done_, known_tips_;
};

std::string JoinedIdBytes(const std::vector<ObjectId>& ids) {
  std::string bytes;
  for (const ObjectId& oid : ids) absl::StrAppend(&bytes, oid.bytes());
  return bytes;
}

std::string NotePieceKey(const std::vector<ObjectId>& named, size_t piece) {
  return absl::StrCat(kKeyPrefixOfPartition, wal::kExpungeKeyPrefix,
                      absl::BytesToHexString(storage::Sha256(JoinedIdBytes(named))), "/", piece);
}

// A note is cut into pieces of the size that any other value may have.
absl::StatusOr<std::vector<std::string>> ReadNotePieces(const StoreParts& parts,
                                                        const std::vector<ObjectId>& named,
                                                        wal::Lsn at) {
  std::vector<std::string> pieces;
  while (true) {
    const std::string key =
        KeyOfKeySpace(wal::kNameSpacePartition, NotePieceKey(named, pieces.size()));
    REPOTXN_ASSIGN_OR_RETURN(std::optional<Row> row, parts.state->rows()->Get(key, at));
    if (!row) return pieces;
    pieces.push_back(std::move(row->value));
  }
}

}  // namespace

absl::StatusOr<std::vector<ObjectId>> FindReachedObjects(const StoreParts& parts,
                                                         const std::vector<NetworkMember>& members,
                                                         const std::vector<ObjectId>& roots,
                                                         const std::vector<ObjectId>& earlier,
                                                         const storage::WaitLimit& limit) {
  return ReachFinder(parts, limit).Run(members, roots, earlier);
}

absl::StatusOr<std::vector<ObjectId>> ReadReachedNote(const StoreParts& parts,
                                                      const std::vector<ObjectId>& named) {
  const ScopedSnapshot snapshot(parts.state->registry());
  REPOTXN_ASSIGN_OR_RETURN(const auto pieces, ReadNotePieces(parts, named, snapshot.lsn()));
  const std::string note = absl::StrJoin(pieces, "");
  const size_t size = named.front().bytes().size();
  if (note.size() % size != 0) return absl::DataLossError("malformed note of an earlier expunge");
  std::vector<ObjectId> reached;
  for (size_t at = 0; at < note.size(); at += size) {
    REPOTXN_ASSIGN_OR_RETURN(reached.emplace_back(), ObjectId::FromBytes(note.substr(at, size)));
  }
  return reached;
}

absl::Status WriteReachedNote(const StoreParts& parts, const std::vector<ObjectId>& named,
                              const std::vector<ObjectId>& reached) {
  const ScopedSnapshot snapshot(parts.state->registry());
  REPOTXN_ASSIGN_OR_RETURN(const auto former, ReadNotePieces(parts, named, snapshot.lsn()));
  wal::Manifest manifest = parts.pipeline->NewOwnManifest();
  const std::string note = JoinedIdBytes(reached);
  size_t piece = 0;
  for (size_t at = 0; at < note.size(); at += kValueBytesMax) {
    manifest.operations.emplace_back(wal::PutKey{
        wal::kNameSpacePartition, NotePieceKey(named, piece++), note.substr(at, kValueBytesMax)});
  }
  while (piece < former.size())
    manifest.operations.emplace_back(
        wal::DeleteKey{wal::kNameSpacePartition, NotePieceKey(named, piece++)});
  if (manifest.operations.empty()) return absl::OkStatus();
  return parts.pipeline->CommitOwn(manifest, snapshot.lsn()).status;
}

}  // namespace repotxn::txn::expunge
