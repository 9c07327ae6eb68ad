// What one entry changes, as versions to publish and directory work to do. Pure.
//
// Made once, while staging or in recovery, so that publication only moves values. Refs come from the note alone, files
// from the file operations alone (which the caller has verified to say the same: refs::VerifyRefOperations).
#ifndef REPOTXN_TXN_ENTRY_EFFECTS_H_
#define REPOTXN_TXN_ENTRY_EFFECTS_H_

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/types/span.h"
#include "refs/ref_state.h"
#include "refs/ref_value.h"
#include "storage/id128.h"
#include "txn/format/catalogue.h"
#include "txn/format/inventory.h"
#include "wal/operation.h"

namespace repotxn::txn {

class RepositoryState;

using RefState = refs::RefState;

// A file or directory of a repository at one LSN. Content is shared, never copied.
struct FileState {
  enum class Kind : uint8_t { kAbsent, kFile, kDirectory };
  Kind kind = Kind::kAbsent;
  uint32_t mode = 0644;
  std::shared_ptr<const std::string> content;  // of a file
  // Of a directory: a file at its path was removed by a transaction and may still be on disk.
  bool replaces_file = false;

  // This state as the successor of `before` at the same path.
  FileState After(const FileState& before) const {
    return {kind, mode, content, kind == Kind::kDirectory && (before.kind != Kind::kDirectory || before.replaces_file)};
  }
};
inline int64_t StateBytes(const FileState& state) {
  return state.content == nullptr ? 0 : static_cast<int64_t>(state.content->size());
}

struct RepositoryEffects {
  RepositoryId id;
  std::vector<std::pair<std::string, RefState>> refs;
  std::vector<std::pair<std::string, FileState>> files;
  std::optional<RefFormat> ref_format = std::nullopt;  // if the entry sets it
};

// All that a repository borrows from after the entry, in the order of its alternates file.
struct ChangedAlternates {
  RepositoryId id;
  std::vector<RepositoryId> alternates;
};

struct EntryEffects {
  std::vector<RepositoryEffects> repositories;  // sorted by id
  KeyChanges keys;
  // Directory work, done after the entry is durable and before it is published.
  std::vector<wal::CreateRepository> created;
  std::vector<wal::AddPack> packs;
  // In the order in which they are done, whatever the manifest's (objects/format/derived_path.h).
  std::vector<wal::ReplaceDerived> derived;
  std::vector<ChangedAlternates> alternates;
  // They leave when the entry is published; no directory work.
  std::vector<wal::RemovePack> removed_packs;
  // Repositories that have lost objects, whose packs are among those removed.
  std::vector<RepositoryId> objects_removed;
  std::vector<RepositoryId> purged;
  // Those of `purged` whose directories are given back, and where to.
  std::vector<std::pair<RepositoryId, std::string>> released;
  absl::Time created_at;
  bool has_unlink = false;
  // Set when the work is deferred: publication drops these states, but a release still has to write their changes.
  std::vector<std::shared_ptr<RepositoryState>> released_states = {};
  // For the ref history; filled in by HistoryTable::Encode().
  std::string history = {};
  std::vector<InventoryChange> inventories = {};  // sorted by id
  bool has_undeletion = false;
  std::optional<OutcomeRow> outcome = std::nullopt;  // Set by FillEffectsToPublish() alone.
  // Every object of `removed_packs` stays in its repository. The log does not say so, so only a local commit sets it.
  bool only_merges_packs = false;

  bool has_directory_work() const {
    return !created.empty() || !packs.empty() || !derived.empty() || !alternates.empty() || !purged.empty();
  }
};

// Whole validation of a manifest before its first effect: every name, path, mode, id and value; operations that are
// specified but not applied by this version are kUnimplemented, everything else that is wrong is kDataLoss.
absl::Status ValidateManifest(const wal::Manifest& manifest);
// The same for one whose ref operations this process has just derived from its note.
absl::Status ValidateOwnManifest(const wal::Manifest& manifest);

// Gives the content of a file that does not stand in its operation (above the inline bound).
using ContentReader = std::function<absl::StatusOr<std::shared_ptr<const std::string>>(const wal::PutFile&)>;
// The manifest is valid.
absl::StatusOr<EntryEffects> MakeEffects(const wal::Manifest& manifest, const ContentReader& read_content);
// The same in place, which saves a commit two moves. `*effects` must be empty, and is incomplete after an error.
absl::Status FillEffects(const wal::Manifest& manifest, const ContentReader& read_content, EntryEffects* effects);
// The same, but the row of the outcome is in `outcome` and not the last of `keys`, so a commit need not encode it.
absl::Status FillEffectsToPublish(const wal::Manifest& manifest, const ContentReader& read_content, EntryEffects* effects);

// The repositories whose directories the entry changes before it is published.
std::set<RepositoryId> DirectoriesOf(const EntryEffects& effects);

// Takes names out of the packing part of `effects`, as wal::DroppedRef says.
void DropPackedRefs(absl::Span<const wal::DroppedRef> dropped, EntryEffects* effects);

// Whether callers may write `path` of a repository as a file: not HEAD, packed-refs, refs/, objects/, logs/, FETCH_HEAD,
// *.lock, gc.pid, nothing malformed. kInvalidArgument says why.
absl::Status CheckWritablePath(absl::string_view path);

// Whether the directory `source` below the store's root may become a repository: none of the store's own, none that
// holds one. kInvalidArgument says why. Directories in lost-found/ and below repositories/ may.
absl::Status CheckAdoptable(absl::string_view source);

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_ENTRY_EFFECTS_H_
