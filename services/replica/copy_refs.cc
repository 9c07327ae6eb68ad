#include "services/replica/copy_refs.h"

#include <optional>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "refs/ref_storage.h"
#include "services/scan/damage_scan.h"
#include "storage/base/checksum.h"
#include "storage/base/errno_status.h"
#include "storage/fs/tree_walk.h"
#include "storage/status_macros.h"
#include "txn/format/catalogue.h"
#include "txn/format/layout.h"

namespace repotxn::txn {
namespace {

storage::StorePath StagedRefVersions() { return layout::Staging() / "copied-refs"; }

absl::StatusOr<std::string> DigestOfCopiedRefs(storage::FileSystem& fs,
                                               const storage::StorePath& directory,
                                               ObjectFormat format) {
  REPOTXN_ASSIGN_OR_RETURN(const auto image, refs::LoadRefImage(fs, directory, format));
  for (const auto& [name, fault] : image->faults()) {
    if (absl::IsDataLoss(fault)) return fault;
  }
  if (image->Find("HEAD").is_absent()) return absl::DataLossError("HEAD is missing");
  storage::Sha256Stream digest;
  image->Walk("", "", [&digest](absl::string_view name, const refs::RefValue& value) {
    digest.Update(
        absl::StrCat(name, " ", value.is_object() ? value.oid().ToHex() : value.ToString(), "\n"));
    return true;
  });
  return digest.Finish();
}

absl::Status VisitRegularFiles(storage::FileSystem& fs, const storage::StorePath& path,
                               storage::FileKind kind,
                               absl::FunctionRef<absl::Status(const storage::StorePath&)> visit) {
  if (kind == storage::FileKind::kRegular) return visit(path);
  if (kind != storage::FileKind::kDirectory) return absl::OkStatus();
  storage::TreeWalk walk(fs, path);
  while (walk.Next()) {
    if (walk.kind() == storage::FileKind::kRegular) REPOTXN_RETURN_IF_ERROR(visit(walk.path()));
  }
  return walk.status();
}

}  // namespace

void RefCopier::AddListing(CopySession* node, bool is_voter, const std::vector<CopiedItem>& items) {
  Listing& listing = listings_.emplace_back(Listing{node, is_voter, {}});
  for (const CopiedItem& item : items) {
    const RepositoryFile part = SplitRepositoryFile(item.path);
    if (!refs::MayBeRefStorage(part.name)) continue;
    listing.items[part.id].push_back(item);
    if (is_voter && refs::SuggestsLinkedFiles(part.name, item.kind)) whole_.insert(part.id);
  }
}

bool RefCopier::Covers(const storage::StorePath& path) const {
  if (whole_.empty()) return false;
  const RepositoryFile part = SplitRepositoryFile(path);
  return whole_.contains(part.id) && refs::MayBeRefStorage(part.name);
}

storage::StorePath RefCopier::StagedFor(const CopySession* node) const {
  const auto found =
      absl::c_find_if(listings_, [node](const Listing& each) { return each.node == node; });
  return StagedRefVersions() / absl::StrCat(found - listings_.begin());
}

absl::StatusOr<std::string> RefCopier::DigestOf(const RepositoryId& id,
                                                const storage::StorePath& directory) {
  const auto stored = catalogue_->Get(RepositoryKey(id));
  if (!absl::IsNotFound(stored.status())) {
    REPOTXN_RETURN_IF_ERROR(stored.status());
    REPOTXN_ASSIGN_OR_RETURN(const auto versioned, SplitVersion(*stored));
    REPOTXN_ASSIGN_OR_RETURN(const RepositoryRow row, DecodeRepositoryRow(versioned.second));
    return DigestOfCopiedRefs(*fs_, directory, row.format);
  }
  // The repository is newer than the rows.
  auto digest = DigestOfCopiedRefs(*fs_, directory, ObjectFormat::kSha1);
  return digest.ok() ? digest : DigestOfCopiedRefs(*fs_, directory, ObjectFormat::kSha256);
}

absl::Status RefCopier::FetchFile(CopySession* node, const CopiedItem& item,
                                  const storage::StorePath& to, Choice* counts) {
  const auto own = Sha256OfFile(*fs_, item.path);
  if (own.ok() && node->Sha256Of(item.path).value_or("") == *own && fs_->Link(item.path, to).ok()) {
    ++counts->files_kept;
    return fs_->SetPermissions(to, item.mode);
  }
  ++counts->files_sent;
  return node->Download(item, *fs_, to);
}

absl::StatusOr<std::string> RefCopier::Fetch(const Listing& listing, const RepositoryId& id,
                                             Choice* counts) {
  const auto items = listing.items.find(id);
  if (items == listing.items.end()) return absl::NotFoundError("the node lacks the repository");
  const storage::StorePath staged = StagedFor(listing.node);
  REPOTXN_RETURN_IF_ERROR(storage::MakeDirectories(*fs_, staged));
  for (const CopiedItem& item : items->second) {
    const storage::StorePath to = staged / SplitRepositoryFile(item.path).name;
    if (item.kind == storage::FileKind::kDirectory) {
      REPOTXN_RETURN_IF_ERROR(fs_->MakeDirectory(to, item.mode));
    } else if (item.kind == storage::FileKind::kSymlink) {
      REPOTXN_RETURN_IF_ERROR(fs_->Symlink(item.target, to));
    } else if (absl::Status fetched = FetchFile(listing.node, item, to, counts); !fetched.ok()) {
      if (!storage::HasVanished(fetched) || !listing.node->health().ok()) return fetched;
      // A loose ref that was deleted or packed, or the whole repository has gone.
      REPOTXN_RETURN_IF_ERROR(storage::RemoveTree(*fs_, to));
    }
  }
  if (listing.node->was_renewed()) {
    // A migration may have removed listed files. Only linked files would show that.
    REPOTXN_ASSIGN_OR_RETURN(const refs::RefBackend* const backend,
                             refs::RefBackend::Detect(*fs_, staged));
    if (!backend->traits().has_linked_files) return absl::NotFoundError("the listing is outdated");
  }
  auto digest = DigestOf(id, staged);
  if (digest.ok() || !IndicatesDamage(digest.status())) return digest;
  // Files that left in a purge are no damage. A directory has no digest, but another error.
  absl::Status found = listing.node->Sha256Of(layout::RepositoryDirectory(id)).status();
  if (absl::IsNotFound(found)) return found;
  return absl::IsDataLoss(digest.status()) ? digest.status()
                                           : absl::DataLossError(digest.status().message());
}

bool RefCopier::AreRefsEqual(const RepositoryId& id, size_t nodes) {
  if (equal_.contains(id)) return true;
  if (listings_.size() != nodes || !storage::RemoveTree(*fs_, StagedRefVersions()).ok())
    return false;
  std::set<std::string> digests;
  for (const Listing& listing : listings_) {
    Choice counts;
    const absl::StatusOr<std::string> digest = Fetch(listing, id, &counts);
    if (!digest.ok()) return false;
    digests.insert(*digest);
    if (digests.size() > 1) return false;
  }
  equal_.insert(id);
  return true;
}

absl::StatusOr<RefCopier::Choice> RefCopier::Choose(const RepositoryId& id, bool source_decides) {
  REPOTXN_RETURN_IF_ERROR(storage::RemoveTree(*fs_, StagedRefVersions()));
  const std::string own = DigestOf(id, layout::RepositoryDirectory(id)).value_or("");
  std::map<std::string, size_t> votes;
  if (!own.empty()) votes[own] = 1;
  std::vector<std::pair<std::string, Choice>> sound;  // The voters' versions, with their digests.
  std::map<std::string, size_t> voters_votes = votes;
  std::optional<Choice> damaged;
  absl::Status failure;
  size_t answers = 0;
  for (const Listing& listing : listings_) {
    Choice version{.node = listing.node, .damage = absl::OkStatus()};
    const absl::StatusOr<std::string> digest = Fetch(listing, id, &version);
    REPOTXN_RETURN_IF_ERROR(listings_.front().node->health());
    if (digest.ok()) {
      ++answers;
      ++votes[*digest];
      if (!listing.is_voter) continue;
      sound.emplace_back(*digest, version);
      // The nodes that were not asked could not outnumber this version.
      if (source_decides || 2 * ++voters_votes[*digest] > listings_.size() + 1) break;
    } else if (!listing.is_voter || absl::IsNotFound(digest.status())) {
      continue;
    } else if (absl::IsDataLoss(digest.status())) {
      version.damage = digest.status();
      if (!damaged) damaged = version;
    } else if (listing.node->health().ok()) {
      failure.Update(digest.status());
    }
  }
  if (sound.empty()) {
    if (damaged) return *damaged;
    REPOTXN_RETURN_IF_ERROR(failure);
    return Choice();
  }
  // The first of the best, so the source wins a tie.
  auto [digest, choice] = *absl::c_max_element(sound, [&](const auto& a, const auto& b) {
    return voters_votes[a.first] < voters_votes[b.first];
  });
  choice.equals_own = digest == own;
  // This node may just be behind, so it can agree but not object.
  const size_t different = answers - (votes[digest] - (choice.equals_own ? 1 : 0));
  choice.is_tied = votes[digest] <= different;
  choice.is_opposed = different > 0;
  return choice;
}

absl::Status RefCopier::Install(const RepositoryId& id, const Choice& choice,
                                absl::FunctionRef<absl::Status(const storage::StorePath&)> keep) {
  const storage::StorePath directory = layout::RepositoryDirectory(id);
  REPOTXN_ASSIGN_OR_RETURN(const auto old, fs_->List(directory));
  for (const storage::DirectoryEntry& entry : old) {
    if (!refs::MayBeRefStorage(entry.name)) continue;
    REPOTXN_RETURN_IF_ERROR(VisitRegularFiles(*fs_, directory / entry.name, entry.kind, keep));
    REPOTXN_RETURN_IF_ERROR(storage::RemoveTree(*fs_, directory / entry.name));
  }
  if (choice.node != nullptr) {
    const storage::StorePath staged = StagedFor(choice.node);
    REPOTXN_ASSIGN_OR_RETURN(const auto arrived, fs_->List(staged));
    for (const storage::DirectoryEntry& entry : arrived) {
      REPOTXN_RETURN_IF_ERROR(fs_->Rename(staged / entry.name, directory / entry.name));
    }
  }
  return storage::RemoveTree(*fs_, StagedRefVersions());
}

}  // namespace repotxn::txn
