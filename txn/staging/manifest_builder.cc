#include "txn/staging/manifest_builder.h"

#include <algorithm>
#include <iterator>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "refs/ref_operations.h"
#include "storage/base/check.h"
#include "storage/status_macros.h"
#include "txn/staging/delta_records.h"
#include "txn/staging/move_records.h"
#include "wal/format/manifest_codec.h"
#include "wal/format/note_fields.h"

namespace repotxn::txn {
namespace {

template <typename T>
void MoveToEnd(std::vector<T> from, std::vector<T>* to) {
  if (to->empty()) return to->swap(from);
  to->insert(to->end(), std::make_move_iterator(from.begin()), std::make_move_iterator(from.end()));
}

// Content above the inline bound becomes a payload file. Without `payload` it is left out.
absl::StatusOr<wal::FileContent> ContentOf(const std::string& bytes, TransactionPayload* payload) {
  wal::FileContent content;
  if (payload == nullptr) return content;
  if (static_cast<int64_t>(bytes.size()) <= wal::kInlineContentBytesMax) {
    content.inline_bytes = bytes;
    return content;
  }
  REPOTXN_ASSIGN_OR_RETURN(content.payload, payload->AddBytes(bytes));
  return content;
}

absl::Status AppendFileOperations(const StagedRepository& repository, TransactionPayload* payload,
                                  std::vector<wal::Operation>* operations) {
  for (const auto& [path, state] : repository.files) {
    switch (state.kind) {
      case FileState::Kind::kFile: {
        REPOTXN_ASSIGN_OR_RETURN(wal::FileContent content, ContentOf(*state.content, payload));
        operations->push_back(wal::PutFile{repository.id, path, state.mode, std::move(content)});
        break;
      }
      case FileState::Kind::kDirectory:
        if (state.replaces_file) operations->push_back(wal::RemoveFile{repository.id, path});
        operations->push_back(wal::MakeDirectory{repository.id, path});
        break;
      case FileState::Kind::kAbsent:
        // A removed directory is staged with its mode cleared (Transaction::RemoveDirectory).
        if (state.mode == 0) {
          operations->push_back(wal::RemoveDirectory{repository.id, path});
        } else {
          operations->push_back(wal::RemoveFile{repository.id, path});
        }
        break;
    }
  }
  return absl::OkStatus();
}

// Packs are named by their content, so two calls may stage the same one, or one that another call removes. An entry names a
// pack once, and the addition wins because its caller relies on the objects. `first` is where the repository's operations begin.
void NameEachPackOnce(size_t first, std::vector<wal::Operation>* operations) {
  if (REPOTXN_PLANT("check.unlink_added_pack")) return;
  std::set<std::string> added;
  const auto erase_if = [&](auto is_dropped) {
    const auto begin = operations->begin() + static_cast<ptrdiff_t>(first);
    operations->erase(std::remove_if(begin, operations->end(), is_dropped), operations->end());
  };
  erase_if([&added](const wal::Operation& operation) {
    const auto* const pack = std::get_if<wal::AddPack>(&operation);
    return pack != nullptr && !added.insert(pack->name).second;
  });
  erase_if([&added](const wal::Operation& operation) {
    const auto* const removal = std::get_if<wal::RemovePack>(&operation);
    return removal != nullptr && added.contains(removal->name);
  });
}

}  // namespace

bool ChangesNothing(const StagedChanges& changes) {
  static_assert(wal::kNoteFields == 9, "A commit that stages only the new field must be logged.");
  if (!changes.groups.empty() || !changes.removed_groups.empty() || !changes.keys.empty() ||
      changes.fences_request) {
    return false;
  }
  for (const auto& [id, repository] : changes.repositories) {
    if (repository.created || !repository.operations.empty() || !repository.packs.empty() ||
        !repository.files.empty() || repository.has_new_objects() ||
        repository.refs.has_changes()) {
      return false;
    }
  }
  return true;
}

absl::StatusOr<wal::Manifest> BuildManifest(const ActiveTransaction& txn, TransactionPayload* payload) {
  static_assert(wal::kNoteFields == 9, "Emit the new field.");
  const StoreRoot& root = txn.committed().root();
  const StagedChanges& changes = txn.changes();
  // The manifest gets a copy of every value, which is not worth making for one that will be refused.
  int64_t key_bytes = 0;
  for (const auto& [key, value] : changes.keys) key_bytes += std::ssize(key.second) + (value ? std::ssize(*value) : 0);
  REPOTXN_RETURN_IF_ERROR(wal::CheckManifestLimits(key_bytes, std::ssize(changes.keys)));
  wal::Manifest manifest;
  manifest.transaction_id = txn.id();
  manifest.request_id = changes.request_id;
  manifest.created_at = changes.created_at ? *changes.created_at : root.clock()->Now();
  manifest.note.actor = changes.actor;
  manifest.note.origin = changes.origin;
  manifest.note.push_options = changes.push_options;
  manifest.note.fences_request = changes.fences_request;
  for (const std::string& group : changes.removed_groups) {
    manifest.operations.push_back(wal::RemoveGroup{group});
  }
  for (const std::string& group : changes.groups) {
    manifest.operations.push_back(wal::EnsureGroup{group});
  }
  refs::RefOperationOptions options, direct_options;
  options.packed_threshold = static_cast<size_t>(root.options().direct_pack_refs_min);
  direct_options.packed_threshold = 0;
  std::vector<wal::Operation> of_refs;
  for (const auto& [id, repository] : changes.repositories) {
    const size_t first = manifest.operations.size();
    if (repository.created) manifest.operations.push_back(*repository.created);
    manifest.operations.insert(manifest.operations.end(), repository.operations.begin(), repository.operations.end());
    REPOTXN_RETURN_IF_ERROR(AppendFileOperations(repository, payload, &manifest.operations));
    if (repository.objects != nullptr && repository.objects->has_pack()) {
      manifest.operations.push_back(repository.objects->AddPackTo(id));
      if (!IsSmallPack(std::get<wal::AddPack>(manifest.operations.back()), repository.format())) {
        manifest.operations.push_back(OriginRecord(repository, repository.objects->pack_name(), PackOrigin::kSearched));
      }
    }
    manifest.operations.insert(manifest.operations.end(), repository.packs.begin(), repository.packs.end());
    if (!repository.packs.empty() || repository.removes_packs()) NameEachPackOnce(first, &manifest.operations);
    if (!repository.removed_objects.empty()) {
      wal::ObjectsRemoved& removed = manifest.note.objects_removed.emplace_back();
      removed.id = id;
      for (const ObjectId& oid : repository.removed_objects) removed.oids.emplace_back(oid.bytes());
    }
    if (repository.ref_format) manifest.note.ref_formats.push_back({id, *repository.ref_format});
    std::vector<wal::RefChange> changed = repository.refs.Changes(id);
    // Refs of a fork go straight to packed-refs: they are many, and alike in many forks. So do those that the next
    // background round would pack anyway.
    const bool is_direct =
        repository.is_fork || (repository.live != nullptr && repository.live->IsCrowded(root.options().loose_refs_max));
    MoveToEnd(refs::DeriveRefOperations(changed, {}, is_direct ? direct_options : options), &of_refs);
    MoveToEnd(std::move(changed), &manifest.note.ref_changes);
  }
  if (!changes.paths.empty()) AppendMoveRecords(changes.paths_moved_from, &manifest.operations);
  for (const auto& [key, value] : changes.keys) {
    if (value) {
      manifest.operations.push_back(wal::PutKey{key.first, key.second, *value});
    } else {
      manifest.operations.push_back(wal::DeleteKey{key.first, key.second});
    }
  }
  MoveToEnd(std::move(of_refs), &manifest.operations);
  return manifest;
}

}  // namespace repotxn::txn
