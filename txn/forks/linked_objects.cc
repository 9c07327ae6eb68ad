#include "txn/forks/linked_objects.h"

#include <cerrno>
#include <map>
#include <memory>
#include <type_traits>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "objects/format/checksum.h"
#include "objects/format/git_path.h"
#include "objects/format/object_hash.h"
#include "objects/format/pack_index.h"
#include "objects/read/file_check.h"
#include "objects/read/object_set.h"
#include "objects/read/pack_set.h"
#include "objects/read/pending_objects.h"
#include "storage/base/check.h"
#include "storage/base/errno_status.h"
#include "storage/log.h"
#include "storage/status_macros.h"
#include "txn/format/layout.h"
#include "txn/format/lost_race.h"
#include "txn/staging/delta_records.h"
#include "txn/staging/live_objects.h"
#include "txn/staging/visible_objects.h"

namespace repotxn::txn {
namespace {

class ObjectLinker {
 public:
  ObjectLinker(ActiveTransaction& txn, const LinkedObjects& request, StagedRepository* to)
      : fs_(txn.fs()),
        txn_(txn),
        request_(request),
        to_(to),
        list_packs_(request.with_staged ? PacksInTransaction(txn) : PacksAtSnapshot(txn)) {}

  absl::Status Run() {
    REPOTXN_ASSIGN_OR_RETURN(excepted_, LastingDirectories(txn_, request_.except));
    if (request_.only != nullptr) unlinked_ = request_.only->needed;
    std::map<RepositoryId, std::vector<ObjectId>> loose;
    for (const RepositoryId& id : request_.from) {
      // Loose objects come first: a merge may pack them meanwhile, and then they are in both lists.
      const storage::StorePath own = layout::RepositoryDirectory(id) / "objects";
      REPOTXN_ASSIGN_OR_RETURN(loose[id], objects::ListLooseObjects(fs_, own, to_->format()));
      std::vector directories = {own};
      if (request_.with_staged) {
        REPOTXN_ASSIGN_OR_RETURN(directories, LastingDirectories(txn_, {id}));
      }
      for (const storage::StorePath& directory : directories) {
        REPOTXN_RETURN_IF_ERROR(ChoosePacks(id, directory / "pack"));
        sources_.push_back(directory);
      }
    }
    if (!unlinked_.empty()) REPOTXN_RETURN_IF_ERROR(ChooseCopiesOfSiblings());
    if (!chosen_.empty()) {
      REPOTXN_RETURN_IF_ERROR(ReplaceDirectory());
      REPOTXN_RETURN_IF_ERROR(Step([this] { return LinkPacks(); }));
    }
    if (request_.only != nullptr) return CopyUnlinked();
    for (const auto& [id, objects] : loose) REPOTXN_RETURN_IF_ERROR(PackLoose(id, objects));
    return absl::OkStatus();
  }

 private:
  struct ChosenPack {
    storage::StorePath directory;
    std::string name;
    PackOrigin origin;
  };

  template <typename Work>
  std::invoke_result_t<Work> Step(Work step) {
    return request_.is_long_step ? txn_.RunLongStep(step) : step();
  }

  bool IsStaged(absl::string_view name) const {
    return absl::c_any_of(to_->packs, [&](const wal::AddPack& pack) { return pack.name == name; });
  }

  absl::StatusOr<std::vector<std::string>> ListPacksIn(const storage::StorePath& packs) const {
    REPOTXN_ASSIGN_OR_RETURN(const objects::SharedPackSet set, list_packs_(packs.Parent()));
    return set->Names();
  }

  absl::StatusOr<bool> IsHeld(const ObjectId& oid) {
    if (held_ == nullptr) {
      REPOTXN_ASSIGN_OR_RETURN(
          held_, objects::ObjectSet::Open(fs_, excepted_, to_->format(), list_packs_));
    }
    return held_->Holds(oid);
  }

  absl::StatusOr<std::unique_ptr<objects::PackIndex>> OpenIndex(const storage::StorePath& packs,
                                                                const std::string& name) const {
    return objects::PackIndex::Open(
        fs_, packs / objects::PackFileName(name, objects::PathKind::kPackIndex), to_->format());
  }

  absl::StatusOr<std::string> ChecksumOf(const storage::StorePath& packs,
                                         const std::string& name) const {
    REPOTXN_ASSIGN_OR_RETURN(const auto index, OpenIndex(packs, name));
    return index->PackChecksum();
  }

  // Releases before 0.8.0 adopted a pack under any name, so a name does not identify the content.
  // The link is named after the checksum, unless it would then replace a different pack.
  absl::StatusOr<std::string> NameOfLink(const std::string& checksum) const {
    std::string name = absl::StrCat("pack-", absl::BytesToHexString(checksum));
    if (to_->live == nullptr) return name;
    const auto there = ChecksumOf(to_->live->directory() / objects::kPackDirectory, name);
    // A damaged pack can only gain from being replaced.
    if (absl::IsNotFound(there.status()) || absl::IsDataLoss(there.status())) return name;
    REPOTXN_RETURN_IF_ERROR(there.status());
    if (*there == checksum) return name;
    REPOTXN_ASSIGN_OR_RETURN(const std::string digest,
                             objects::ChecksumOfBytes(to_->format(), checksum));
    return absl::StrCat("pack-", absl::BytesToHexString(digest));
  }

  absl::StatusOr<bool> IsPackHeld(const storage::StorePath& packs, const std::string& name,
                                  const std::string& checksum) {
    if (excepted_.empty()) return false;
    // A copy nearly always has the same name, which spares most lookups.
    for (const storage::StorePath& directory : excepted_) {
      REPOTXN_ASSIGN_OR_RETURN(const auto names, ListPacksIn(directory / "pack"));
      if (absl::c_linear_search(names, name) &&
          ChecksumOf(directory / "pack", name).value_or("") == checksum)
        return true;
    }
    REPOTXN_ASSIGN_OR_RETURN(const auto index, OpenIndex(packs, name));
    bool is_held = true;
    const absl::Status walked = index->ForEach([&](const ObjectId& oid, int64_t) -> absl::Status {
      REPOTXN_ASSIGN_OR_RETURN(is_held, IsHeld(oid));
      return is_held ? absl::OkStatus() : absl::CancelledError();  // The error ends the walk.
    });
    if (is_held) REPOTXN_RETURN_IF_ERROR(walked);
    return is_held;
  }

  // Whether the pack gives nothing beyond `only`. Its objects then need no copy. An object that the
  // pool has too is no exception: once the pool prunes it, it would count as the member's own.
  absl::StatusOr<bool> TakeIfWanted(const RepositoryId& id, const storage::StorePath& packs,
                                    const std::string& name) {
    if (request_.only == nullptr) return true;
    REPOTXN_ASSIGN_OR_RETURN(const auto index, OpenIndex(packs, name));
    bool is_wanted = true;
    std::vector<ObjectId> brought;
    REPOTXN_RETURN_IF_ERROR(index->ForEach([&](const ObjectId& oid, int64_t) -> absl::Status {
      is_wanted = is_wanted &&
                  (request_.only->needed.contains(oid) || request_.only->adjacent.contains(oid));
      if (is_wanted && unlinked_.contains(oid)) brought.push_back(oid);
      return absl::OkStatus();
    }));
    if (!is_wanted || brought.empty()) return false;
    // Damage in a sibling has to show while its objects can still be copied instead.
    if (!absl::c_linear_search(request_.from, id)) {
      for (const objects::PathKind kind : objects::kPackFiles)
        REPOTXN_RETURN_IF_ERROR(objects::VerifyPackFile(fs_, packs, name, kind));
    }
    for (const ObjectId& oid : brought) unlinked_.erase(oid);
    return true;
  }

  bool NeedsDownload(const RepositoryId& id) const {
    if (txn_.committed().gate() == nullptr) return false;
    const auto set = txn_.packs().Newest(id);
    return set.ok() && absl::c_any_of((*set)->packs, [this](const auto& pack) {
             return !fs_.OpenForRead(pack->file).ok();
           });
  }

  absl::Status ChooseCopiesOfSiblings() {
    for (const RepositoryId& id : txn_.stager().recent_copies().HoldersOf(request_.from.front())) {
      REPOTXN_ASSIGN_OR_RETURN(const auto row, txn_.RowOf(id));
      // A sibling's trouble must not fail this repository.
      if (unlinked_.empty() || id == to_->id || !row || row->is_removed() || NeedsDownload(id) ||
          !CheckDirectoriesAreWhole(txn_, id).ok())
        continue;
      const absl::Status chosen =
          ChoosePacks(id, layout::RepositoryDirectory(id) / objects::kPackDirectory);
      if (!chosen.ok())
        storage::LogWarning(absl::StrCat("cannot share the packs of repository ", id.ToHex(), ": ",
                                         chosen.message()));
    }
    return absl::OkStatus();
  }

  absl::Status CopyUnlinked() {
    // Below this, deltas would not save a disk block, and starting Git would be most of the work.
    constexpr int64_t kPlainCopyBytesMax = 8 << 10;
    if (unlinked_.empty()) return absl::OkStatus();
    std::vector<ObjectId> wanted(unlinked_.begin(), unlinked_.end());
    absl::c_sort(wanted);
    const auto lookup = LookupOver(txn_.committed(), sources_, to_->format(), list_packs_);
    objects::PendingObjects few;
    for (const ObjectId& oid : wanted) {
      auto object = lookup->ReadAtMost(oid, kPlainCopyBytesMax);
      if (absl::IsOutOfRange(object.status()) || few.memory_bytes() > kPlainCopyBytesMax) {
        txn_.stager().recent_copies().Note(request_.from.front(), to_->id);
        return PackWithGit(request_.borrower, wanted);
      }
      REPOTXN_RETURN_IF_ERROR(object.status());
      REPOTXN_ASSIGN_OR_RETURN(const ObjectId hashed,
                               objects::HashObject(to_->format(), object->type, object->content));
      if (hashed != oid)
        return absl::DataLossError(absl::StrCat("object ", oid.ToHex(), " is damaged"));
      few.Add(oid, *std::move(object));
    }
    REPOTXN_ASSIGN_OR_RETURN(const objects::IndexedPack pack, few.ToPack(to_->format()));
    // The commit may check the links of the pack, which end where the history is cut.
    REPOTXN_ASSIGN_OR_RETURN(const FileState shallow,
                             request_.borrower->ReadFile("shallow", txn_.snapshot_lsn()));
    REPOTXN_ASSIGN_OR_RETURN(
        auto staged, txn_.StageObjects(nullptr, to_->format(),
                                       {.shallow = shallow.content ? *shallow.content : ""}));
    REPOTXN_RETURN_IF_ERROR(
        staged->StageIndexedPack(pack.name, pack.pack, pack.index, pack.reverse_index));
    return StagePacked({pack.name, pack.objects}, std::move(staged), PackOrigin::kJoined, to_);
  }

  absl::Status ChoosePacks(const RepositoryId& id, const storage::StorePath& packs) {
    REPOTXN_ASSIGN_OR_RETURN(const auto row, txn_.RowOf(id));
    REPOTXN_ASSIGN_OR_RETURN(const auto names, ListPacksIn(packs));
    for (const std::string& name : names) {
      REPOTXN_ASSIGN_OR_RETURN(const std::string checksum, ChecksumOf(packs, name));
      REPOTXN_ASSIGN_OR_RETURN(const std::string link, NameOfLink(checksum));
      if (IsStaged(link)) continue;
      REPOTXN_ASSIGN_OR_RETURN(const bool is_held, IsPackHeld(packs, name, checksum));
      if (is_held) continue;
      REPOTXN_ASSIGN_OR_RETURN(const bool is_wanted, TakeIfWanted(id, packs, name));
      if (!is_wanted) continue;
      const auto origin =
          row ? RecordedOrigin(txn_.committed(), *txn_.committed().OpenState(id, *row), name)
              : std::nullopt;
      chosen_.try_emplace(link, ChosenPack{packs, name, origin.value_or(PackOrigin::kUnknown)});
    }
    return absl::OkStatus();
  }

  // An earlier call's directory is left as it is, so that the caller can go back to it.
  absl::Status ReplaceDirectory() {
    txn_.changes().payload = txn_.stager().PayloadOf(txn_.id());
    REPOTXN_ASSIGN_OR_RETURN(auto fresh, txn_.StageObjects(nullptr, to_->format()));
    if (to_->pooled_packs != nullptr) {
      const storage::StorePath old = to_->pooled_packs->directory() / objects::kPackDirectory;
      REPOTXN_ASSIGN_OR_RETURN(const auto entries, fs_.List(old));
      for (const storage::DirectoryEntry& entry : entries) {
        REPOTXN_RETURN_IF_ERROR(
            fs_.Link(old / entry.name, fresh->directory() / objects::kPackDirectory / entry.name));
      }
    }
    to_->pooled_packs = std::move(fresh);
    return absl::OkStatus();
  }

  absl::Status LinkPacks() {
    const storage::StorePath target = to_->pooled_packs->directory() / objects::kPackDirectory;
    for (const auto& [link, source] : chosen_) {
      REPOTXN_DCHECK(!IsStaged(link));
      wal::AddPack pack;
      pack.name = link;
      for (const objects::PathKind kind : objects::kPackFiles) {
        REPOTXN_RETURN_IF_ERROR(txn_.limit().Check());
        const storage::StorePath file = source.directory / objects::PackFileName(source.name, kind);
        // The entry would give a damaged file a valid digest and carry it to every node.
        REPOTXN_RETURN_IF_ERROR(objects::VerifyPackFile(fs_, source.directory, source.name, kind));
        REPOTXN_ASSIGN_OR_RETURN(layout::PayloadFileOf(pack, kind),
                                 txn_.changes().payload->AddLinked(file));
        REPOTXN_RETURN_IF_ERROR(fs_.Link(file, target / objects::PackFileName(link, kind)));
      }
      StagePack(std::move(pack), source.origin, to_);
    }
    return absl::OkStatus();
  }

  absl::Status PackLoose(const RepositoryId& id, const std::vector<ObjectId>& loose) {
    std::vector<ObjectId> wanted;
    for (const ObjectId& oid : loose) {
      REPOTXN_ASSIGN_OR_RETURN(const bool is_held, IsHeld(oid));
      if (!is_held) wanted.push_back(oid);
    }
    if (wanted.empty()) return absl::OkStatus();
    REPOTXN_ASSIGN_OR_RETURN(const auto row, txn_.RowOf(id));
    if (!row) return LostToPurge("an alternate was purged concurrently", id);
    return PackWithGit(txn_.committed().OpenState(id, *row), wanted);
  }

  absl::Status PackWithGit(const std::shared_ptr<RepositoryState>& from,
                           const std::vector<ObjectId>& wanted) {
    REPOTXN_ASSIGN_OR_RETURN(auto staged, txn_.StageObjects(from, to_->format()));
    const auto options = PackingOptions(txn_.committed(), to_->format(), txn_.limit());
    const auto pack = [&] {
      return objects::PackObjects(fs_, staged->directory(), wanted, options);
    };
    REPOTXN_ASSIGN_OR_RETURN(const objects::PackedObjects packed, Step(pack));
    return StagePacked(packed, std::move(staged), PackOrigin::kJoined, to_);
  }

  storage::FileSystem& fs_;
  ActiveTransaction& txn_;
  const LinkedObjects& request_;
  StagedRepository* const to_;
  const objects::PackLister list_packs_;
  std::vector<storage::StorePath> sources_, excepted_;
  absl::flat_hash_set<ObjectId> unlinked_;    // Those of `only` that no chosen pack has.
  std::unique_ptr<objects::ObjectSet> held_;  // Those of `excepted_`, opened on demand.
  std::map<std::string, ChosenPack> chosen_;  // By the name of the link.
};

}  // namespace

absl::Status StageLinkedObjects(ActiveTransaction& txn, const LinkedObjects& request,
                                StagedRepository* to) {
  REPOTXN_RETURN_IF_ERROR(HoldPacksOf(txn, request.from));
  REPOTXN_RETURN_IF_ERROR(HoldPacksOf(txn, request.except));
  const absl::Status linked = ObjectLinker(txn, request, to).Run();
  // The packs are held, so a missing file is damage. kNotFound would deny the repository.
  return storage::ErrnoOf(linked) == ENOENT ? absl::DataLossError(linked.message()) : linked;
}

}  // namespace repotxn::txn
