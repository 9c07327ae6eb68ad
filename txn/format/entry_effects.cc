#include "txn/format/entry_effects.h"

#include <algorithm>
#include <map>
#include <set>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "objects/format/derived_path.h"
#include "objects/format/git_path.h"
#include "refs/ref_name.h"
#include "refs/ref_operations.h"
#include "storage/base/check.h"
#include "storage/status_macros.h"
#include "storage/store_path.h"
#include "txn/format/layout.h"
#include "txn/repository_path.h"
#include "wal/format/note_fields.h"

namespace repotxn::txn {
namespace {

absl::Status Malformed(absl::string_view what) {
  return absl::DataLossError(absl::StrCat("malformed manifest: ", what));
}

bool IsPayload(const wal::PayloadFile& file) { return file.size >= 0 && file.sha256.size() == 32; }

absl::Status ValidateMode(uint32_t mode) {
  return (mode & ~uint32_t{0777}) == 0 ? absl::OkStatus() : Malformed("mode of a file");
}

// What a repository borrows from: each once, and never itself.
absl::Status ValidateAlternates(const RepositoryId& id, const std::vector<RepositoryId>& alternates) {
  std::set<RepositoryId> seen = {id};
  for (const RepositoryId& pool : alternates) {
    if (pool.IsZero() || !seen.insert(pool).second) return Malformed("alternates");
  }
  return absl::OkStatus();
}

absl::Status ValidateFacts(const RepositoryId& id, const wal::RowFacts& facts) {
  if (facts.partition == wal::kNameSpacePartition) return Malformed("partition");
  if (facts.format != ObjectFormat::kSha1 && facts.format != ObjectFormat::kSha256) {
    return Malformed("object format");
  }
  return ValidateAlternates(id, facts.alternates);
}

absl::Status ValidateLink(const RepositoryId& member, const RepositoryId& pool,
                          const std::vector<RepositoryId>& alternates) {
  if (member.IsZero() || pool.IsZero() || member == pool) return Malformed("link");
  return ValidateAlternates(member, alternates);
}

absl::Status ValidateKey(const std::string& key) {
  return key.size() < 2 ? Malformed("key") : absl::OkStatus();
}

// An adopted directory is none of the store's own, and what is set aside lies in it.
absl::Status ValidateAdopted(const wal::CreateRepository& op) {
  if (!op.is_adopted()) {
    return op.set_aside.empty() ? absl::OkStatus() : Malformed("paths to set aside");
  }
  if (!CheckAdoptable(op.adopted_from).ok()) return Malformed("directory of an adopted repository");
  for (const std::string& path : op.set_aside) {
    if (path.empty() || !storage::StorePath::Parse(path).ok()) return Malformed("path to set aside");
  }
  return absl::OkStatus();
}

// Judges one operation.
struct OperationValidator {
  const wal::Operation& operation;  // holds the argument of the call

  absl::Status operator()(const wal::CreateRepository& op) const {
    if (op.id.IsZero() || op.partition == wal::kNameSpacePartition) return Malformed("repository");
    if (!RepositoryPath::Parse(op.path).ok()) return Malformed("path of a repository");
    if (op.format != ObjectFormat::kSha1 && op.format != ObjectFormat::kSha256) {
      return Malformed("object format");
    }
    const auto head = refs::RefName::Parse(op.head_target);
    if (!head.ok() || head->IsHead()) return Malformed("target of HEAD");
    return ValidateAdopted(op);
  }
  absl::Status operator()(const wal::RemoveRepository& op) const {
    if (op.id.IsZero() || !RepositoryPath::Parse(op.path).ok()) return Malformed("repository");
    if (op.purge != (op.facts.removed_at_ns != 0)) return Malformed("time of a removal");
    if (!op.released_to.empty() && (!op.purge || !CheckAdoptable(op.released_to).ok())) {
      return Malformed("directory of a released repository");
    }
    return ValidateFacts(op.id, op.facts);
  }
  absl::Status operator()(const wal::SetPath& op) const {
    if (op.id.IsZero() || !RepositoryPath::Parse(op.path).ok()) return Malformed("repository");
    if (op.old_path.empty() ? op.facts.removed_at_ns == 0
                            : op.facts.removed_at_ns != 0 || !RepositoryPath::Parse(op.old_path).ok()) {
      return Malformed("former path of a repository");
    }
    return ValidateFacts(op.id, op.facts);
  }
  absl::Status operator()(const wal::RemoveGroup& op) const {
    return RepositoryPath::Parse(op.path).ok() ? absl::OkStatus() : Malformed("path of a group");
  }
  absl::Status operator()(const wal::LinkAlternate& op) const {
    REPOTXN_RETURN_IF_ERROR(ValidateLink(op.member, op.pool, op.alternates));
    return absl::c_linear_search(op.alternates, op.pool) ? absl::OkStatus() : Malformed("alternates");
  }
  absl::Status operator()(const wal::UnlinkAlternate& op) const {
    REPOTXN_RETURN_IF_ERROR(ValidateLink(op.member, op.pool, op.alternates));
    return !absl::c_linear_search(op.alternates, op.pool) ? absl::OkStatus() : Malformed("alternates");
  }
  absl::Status operator()(const wal::PutKey& op) const { return ValidateKey(op.key); }
  absl::Status operator()(const wal::DeleteKey& op) const { return ValidateKey(op.key); }
  absl::Status operator()(const wal::EnsureGroup& op) const {
    return RepositoryPath::Parse(op.path).ok() ? absl::OkStatus() : Malformed("path of a group");
  }
  absl::Status operator()(const wal::PutFile& op) const {
    if (absl::Status s = ValidateMode(op.mode); !s.ok()) return s;
    if (op.content.is_payload() && !IsPayload(op.content.payload)) return Malformed("payload");
    return refs::IsRefOperation(operation) || CheckWritablePath(op.path).ok() ? absl::OkStatus()
                                                                      : Malformed("path of a file");
  }
  absl::Status operator()(const wal::RemoveFile& op) const {
    return refs::IsRefOperation(operation) || CheckWritablePath(op.path).ok() ? absl::OkStatus()
                                                                      : Malformed("path of a file");
  }
  absl::Status operator()(const wal::MakeDirectory& op) const {
    return CheckWritablePath(op.path).ok() ? absl::OkStatus() : Malformed("path of a directory");
  }
  absl::Status operator()(const wal::RemoveDirectory& op) const {
    return CheckWritablePath(op.path).ok() ? absl::OkStatus() : Malformed("path of a directory");
  }
  // Compared with the note, line by line, by VerifyRefOperations.
  absl::Status operator()(const wal::EditPackedRefs&) const { return absl::OkStatus(); }
  absl::Status operator()(const wal::AddPack& op) const {
    if (!objects::FormatOfPackName(op.name)) return Malformed("name of a pack");
    return IsPayload(op.pack) && IsPayload(op.index) && IsPayload(op.reverse_index) &&
                   (!op.is_cruft() || IsPayload(op.cruft_times))
               ? absl::OkStatus()
               : Malformed("payload of a pack");
  }
  absl::Status operator()(const wal::RemovePack& op) const {
    return objects::FormatOfPackName(op.name) ? absl::OkStatus() : Malformed("name of a pack");
  }
  absl::Status operator()(const wal::ReplaceDerived& op) const {
    if (!objects::DerivedKindOf(op.path)) return Malformed("path of a derived file");
    if (!op.content.inline_bytes.empty()) return Malformed("content of a derived file");
    const bool is_sound = op.remove ? !op.content.is_payload() : IsPayload(op.content.payload);
    return is_sound ? absl::OkStatus() : Malformed("payload of a derived file");
  }
};

absl::Status ValidateAllButRefs(const wal::Manifest& manifest) {
  static_assert(wal::kNoteFields == 9, "Validate the new field.");
  if (manifest.transaction_id.IsZero()) return Malformed("transaction id");
  for (const wal::Operation& operation : manifest.operations) {
    REPOTXN_RETURN_IF_ERROR(std::visit(OperationValidator{operation}, operation));
  }
  for (const wal::ObjectsRemoved& removed : manifest.note.objects_removed) {
    if (removed.id.IsZero() || removed.oids.empty()) return Malformed("removed objects");
    for (const std::string& oid : removed.oids) {
      if (!ObjectId::FromBytes(oid).ok()) return Malformed("id of a removed object");
    }
  }
  RepositoryId previous;
  for (const wal::RefFormatChange& change : manifest.note.ref_formats) {
    if (!(previous < change.id) || !CheckIsRefFormat(change.format).ok()) return Malformed("change of a ref format");
    previous = change.id;
  }
  return manifest.note.inventories.empty() ? absl::OkStatus() : ValidateInventories(manifest);
}

class EffectsBuilder {
 public:
  RepositoryEffects& Of(const RepositoryId& id) {
    auto place = std::lower_bound(repositories_.begin(), repositories_.end(), id,
                                  [](const RepositoryEffects& effects, const RepositoryId& other) { return effects.id < other; });
    if (place == repositories_.end() || place->id != id) {
      place = repositories_.emplace(place);
      place->id = id;
    }
    return *place;
  }
  // The directories that a path needs: made with it when they are missing, so they have versions like anything else.
  void AddParents(const RepositoryId& id, const std::string& path) {
    for (size_t slash = path.find('/'); slash != std::string::npos; slash = path.find('/', slash + 1)) {
      Of(id).files.emplace_back(path.substr(0, slash),
                                FileState{FileState::Kind::kDirectory, 0755, nullptr});
    }
  }
  std::vector<RepositoryEffects> Take() { return std::move(repositories_); }

 private:
  std::vector<RepositoryEffects> repositories_;  // sorted by id
};

// Parts before what names them, removals last.
void SortDerived(std::vector<wal::ReplaceDerived>* derived) {
  if (derived->empty()) return;
  if (REPOTXN_PLANT("txn.chain_before_its_layers")) {
    std::reverse(derived->begin(), derived->end());
    return;
  }
  const auto order = [](const wal::ReplaceDerived& op) {
    return objects::DerivedOrder(*objects::DerivedKindOf(op.path), op.remove);
  };
  std::stable_sort(derived->begin(), derived->end(),
                   [&order](const auto& a, const auto& b) { return order(a) < order(b); });
}

absl::Status AddRefEffects(const wal::Manifest& manifest, EffectsBuilder* builder) {
  const refs::RefPlacements placements(manifest);
  for (const wal::RefChange& change : manifest.note.ref_changes) {
    RefState state;
    REPOTXN_ASSIGN_OR_RETURN(state.value, refs::RefValue::FromLogged(change.new_value));
    state.is_packed = placements.Of(change) == refs::RefPlacement::kPacked;
    builder->Of(change.id).refs.emplace_back(change.name, std::move(state));
  }
  for (const wal::RefsPacked& packing : manifest.note.refs_packed) {
    for (const wal::PackedRef& ref : packing.refs) {
      REPOTXN_ASSIGN_OR_RETURN(const ObjectId oid, ObjectId::FromBytes(ref.oid));
      ObjectId peeled;
      if (!ref.peeled.empty()) {
        REPOTXN_ASSIGN_OR_RETURN(peeled, ObjectId::FromBytes(ref.peeled));
      }
      builder->Of(packing.id)
          .refs.emplace_back(ref.name, RefState{refs::RefValue::Object(oid, peeled), true});
    }
  }
  return absl::OkStatus();
}

absl::Status AddFileEffects(const wal::Operation& operation, const ContentReader& read_content,
                            EffectsBuilder* builder) {
  if (const auto* put = std::get_if<wal::PutFile>(&operation)) {
    FileState state{FileState::Kind::kFile, put->mode, nullptr};
    builder->AddParents(put->id, put->path);
    if (put->content.is_payload()) {
      REPOTXN_ASSIGN_OR_RETURN(state.content, read_content(*put));
    } else {
      state.content = std::make_shared<const std::string>(put->content.inline_bytes);
    }
    builder->Of(put->id).files.emplace_back(put->path, std::move(state));
  } else if (const auto* remove = std::get_if<wal::RemoveFile>(&operation)) {
    builder->Of(remove->id).files.emplace_back(remove->path, FileState{});
  } else if (const auto* make = std::get_if<wal::MakeDirectory>(&operation)) {
    builder->AddParents(make->id, make->path);
    builder->Of(make->id).files.emplace_back(
        make->path, FileState{FileState::Kind::kDirectory, 0755, nullptr});
  } else if (const auto* rmdir = std::get_if<wal::RemoveDirectory>(&operation)) {
    builder->Of(rmdir->id).files.emplace_back(rmdir->path, FileState{});
  }
  return absl::OkStatus();
}

}  // namespace

absl::Status CheckWritablePath(absl::string_view path) {
  const auto parsed = storage::StorePath::Parse(path);
  if (!parsed.ok()) return parsed.status();
  if (path.empty()) return absl::InvalidArgumentError("file path is empty");
  switch (objects::AreaOfPath(path)) {
    case objects::PathArea::kObjects:
    case objects::PathArea::kRefs:
    case objects::PathArea::kReflogs:
    case objects::PathArea::kGitState:
      return absl::InvalidArgumentError("path is reserved for refs, objects or git itself");
    default: break;
  }
  for (const absl::string_view component : absl::StrSplit(path, '/')) {
    if (objects::HasLockSuffix(component)) {
      return absl::InvalidArgumentError("path ends in .lock");
    }
  }
  return absl::OkStatus();
}

absl::Status CheckAdoptable(absl::string_view source) {
  const auto path = storage::StorePath::Parse(source);
  if (!path.ok()) return path.status();
  const absl::Status ours = absl::InvalidArgumentError("directory is reserved by the store");
  if (path->IsRoot()) return ours;
  for (const storage::StorePath& directory :
       {layout::Log(), layout::Payload(), layout::Staging(), layout::Snapshots(),
        layout::PendingDelete(), layout::Metadata(), layout::RepositoryDirectories()}) {
    if (path->IsWithin(directory) || directory.IsWithin(*path)) return ours;
  }
  return *path == layout::LostFound() ? ours : absl::OkStatus();
}

absl::Status ValidateManifest(const wal::Manifest& manifest) {
  REPOTXN_RETURN_IF_ERROR(ValidateAllButRefs(manifest));
  return refs::VerifyRefOperations(manifest);
}

absl::Status ValidateOwnManifest(const wal::Manifest& manifest) {
  REPOTXN_RETURN_IF_ERROR(ValidateAllButRefs(manifest));
  // A file operation that has strayed below refs/ would make the entry unreadable. A sole operation is the derived one.
  if (manifest.operations.size() != 1 || manifest.note.ref_changes.empty()) return refs::VerifyRefOperations(manifest);
  REPOTXN_RETURN_IF_ERROR(refs::VerifyRefNote(manifest.note));
  REPOTXN_DCHECK(refs::VerifyRefOperations(manifest).ok());
  return absl::OkStatus();
}

absl::Status FillEffectsToPublish(const wal::Manifest& manifest, const ContentReader& read_content, EntryEffects* effects) {
  static_assert(wal::kNoteFields == 9, "Turn the new field into effects, if it changes files.");
  REPOTXN_DCHECK(effects->repositories.empty() && effects->keys.empty() && !effects->has_directory_work());
  effects->created_at = manifest.created_at;
  EffectsBuilder builder;
  int unlinks = 0;
  for (const wal::Operation& operation : manifest.operations) {
    if (const auto* create = std::get_if<wal::CreateRepository>(&operation)) {
      effects->created.push_back(*create);
    } else if (const auto* pack = std::get_if<wal::AddPack>(&operation)) {
      effects->packs.push_back(*pack);
    } else if (const auto* removed = std::get_if<wal::RemovePack>(&operation)) {
      effects->removed_packs.push_back(*removed);
    } else if (const auto* derived = std::get_if<wal::ReplaceDerived>(&operation)) {
      effects->derived.push_back(*derived);
    } else if (const auto* link = std::get_if<wal::LinkAlternate>(&operation)) {
      effects->alternates.push_back(ChangedAlternates{link->member, link->alternates});
    } else if (const auto* unlink = std::get_if<wal::UnlinkAlternate>(&operation)) {
      // Before all links, so that the files on disk never form a cycle or too long a chain.
      effects->alternates.insert(effects->alternates.begin() + unlinks++, ChangedAlternates{unlink->member, unlink->alternates});
      effects->has_unlink = true;
    } else if (const auto* remove = std::get_if<wal::RemoveRepository>(&operation)) {
      if (remove->purge) effects->purged.push_back(remove->id);
      if (!remove->released_to.empty()) effects->released.emplace_back(remove->id, remove->released_to);
    } else if (const auto* moved = std::get_if<wal::SetPath>(&operation)) {
      effects->has_undeletion |= moved->old_path.empty();
    } else if (!refs::IsRefOperation(operation)) {
      REPOTXN_RETURN_IF_ERROR(AddFileEffects(operation, read_content, &builder));
    }
  }
  for (const wal::ObjectsRemoved& removed : manifest.note.objects_removed) {
    effects->objects_removed.push_back(removed.id);
  }
  SortDerived(&effects->derived);
  REPOTXN_RETURN_IF_ERROR(AddRefEffects(manifest, &builder));
  for (const wal::RefFormatChange& change : manifest.note.ref_formats) builder.Of(change.id).ref_format = change.format;
  effects->repositories = builder.Take();
  effects->keys = ChangesBesideOutcome(manifest);
  effects->outcome = OutcomeRowOf(manifest);
  effects->inventories = InventoryChanges(manifest);
  return absl::OkStatus();
}

absl::Status FillEffects(const wal::Manifest& manifest, const ContentReader& read_content, EntryEffects* effects) {
  REPOTXN_RETURN_IF_ERROR(FillEffectsToPublish(manifest, read_content, effects));
  effects->keys.emplace_back(TransactionKey(manifest.transaction_id), Encode(*effects->outcome));
  effects->outcome.reset();
  return absl::OkStatus();
}

absl::StatusOr<EntryEffects> MakeEffects(const wal::Manifest& manifest,
                                         const ContentReader& read_content) {
  EntryEffects effects;
  REPOTXN_RETURN_IF_ERROR(FillEffects(manifest, read_content, &effects));
  return effects;
}

std::set<RepositoryId> DirectoriesOf(const EntryEffects& effects) {
  std::set<RepositoryId> ids(effects.purged.begin(), effects.purged.end());
  for (const wal::CreateRepository& created : effects.created) ids.insert(created.id);
  for (const wal::AddPack& pack : effects.packs) ids.insert(pack.id);
  for (const wal::ReplaceDerived& derived : effects.derived) ids.insert(derived.id);
  for (const ChangedAlternates& changed : effects.alternates) ids.insert(changed.id);
  return ids;
}

void DropPackedRefs(absl::Span<const wal::DroppedRef> dropped, EntryEffects* effects) {
  std::set<std::pair<RepositoryId, absl::string_view>> names;
  for (const wal::DroppedRef& ref : dropped) names.emplace(ref.id, ref.name);
  for (RepositoryEffects& repository : effects->repositories) {
    std::erase_if(repository.refs, [&](const std::pair<std::string, RefState>& ref) {
      return ref.second.is_packed && names.count({repository.id, ref.first}) > 0;
    });
  }
}

}  // namespace repotxn::txn
