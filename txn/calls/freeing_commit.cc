#include "txn/calls/freeing_commit.h"

#include <algorithm>
#include <variant>

#include "objects/read/ancestry.h"
#include "txn/staging/manifest_builder.h"
#include "txn/staging/object_view.h"
#include "wal/format/delta_key.h"
#include "wal/format/note_fields.h"

namespace repotxn::txn {
namespace {

bool IsDeletionOrRewind(ActiveTransaction& txn, const wal::RefChange& change) {
  using Kind = wal::LoggedRefValue::Kind;
  if (change.new_value.kind == Kind::kAbsent) return true;
  if (change.new_value.kind != Kind::kObject || change.old_value.kind != Kind::kObject)
    return false;
  const auto from = ObjectId::FromBytes(change.old_value.bytes);
  const auto to = ObjectId::FromBytes(change.new_value.bytes);
  ObjectView view(txn, &txn.changes().repositories.at(change.id));
  return from.ok() && to.ok() && view.Open().ok() &&
         objects::Ancestry().IsAncestor(view, *to, *from).value_or(false);
}

// The operations that write refs pass here, and are judged by the note.
bool AddsNothing(const StagedChanges& changes, const wal::Operation& operation) {
  if (const auto* put = std::get_if<wal::PutFile>(&operation))
    return !changes.repositories.at(put->id).files.contains(put->path);
  if (const auto* pack = std::get_if<wal::AddPack>(&operation)) {
    const StagedRepository& repository = changes.repositories.at(pack->id);
    return repository.removes_packs() && repository.objects == nullptr &&
           repository.written_packs.empty();
  }
  if (const auto* derived = std::get_if<wal::ReplaceDerived>(&operation))
    return derived->remove || changes.repositories.at(derived->id).removes_packs();
  if (const auto* key = std::get_if<wal::PutKey>(&operation)) return wal::IsDeltaKey(key->key);
  return std::holds_alternative<wal::EditPackedRefs>(operation) ||
         std::holds_alternative<wal::RemoveRepository>(operation) ||
         std::holds_alternative<wal::RemoveGroup>(operation) ||
         std::holds_alternative<wal::RemoveFile>(operation) ||
         std::holds_alternative<wal::RemoveDirectory>(operation) ||
         std::holds_alternative<wal::RemovePack>(operation) ||
         std::holds_alternative<wal::DeleteKey>(operation);
}

}  // namespace

bool OnlyFreesSpace(ActiveTransaction& txn) {
  static_assert(wal::kNoteFields == 9, "Decide whether a full disk admits the new field.");
  // A job of housekeeping has set aside the room for what it adds.
  if (txn.job() != nullptr) return true;
  const auto outline = BuildManifest(txn, nullptr);
  return outline.ok() && outline->note.ref_formats.empty() &&
         std::ranges::all_of(outline->operations,
                             [&](const auto& each) { return AddsNothing(txn.changes(), each); }) &&
         std::ranges::all_of(outline->note.ref_changes,
                             [&](const auto& each) { return IsDeletionOrRewind(txn, each); });
}

}  // namespace repotxn::txn
