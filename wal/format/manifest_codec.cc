#include "wal/format/manifest_codec.h"

#include <utility>

#include "absl/container/inlined_vector.h"
#include "absl/strings/str_cat.h"
#include "google/protobuf/arena.h"
#include "google/protobuf/unknown_field_set.h"
#include "storage/base/check.h"
#include "storage/base/checksum.h"
#include "storage/status_macros.h"
#include "wal/format/format_level.h"
#include "wal/format/manifest.pb.h"
#include "wal/format/message_buffer.h"
#include "wal/format/note_fields.h"
#include "wal/format/ref_derivation.h"

namespace repotxn::wal {
namespace {

using google::protobuf::Arena;

// What a change of one ref takes.
constexpr size_t kSmallManifestBytes = 384;

// A full encoding is less than this many times as long as the compact one, so short manifests need not be measured.
constexpr int64_t kExpansionMax = 16;

absl::Status Malformed() { return absl::DataLossError("encoded manifest is malformed"); }

// --- Encoding. What equals its default is left out, so that one value has one encoding. ---

void Encode(const PayloadFile& file, MessageBuffer* out) {
  using M = pb::PayloadFile;
  out->Number(M::kIndexFieldNumber, file.index);
  out->Number(M::kSizeFieldNumber, static_cast<uint64_t>(file.size));
  out->Bytes(M::kSha256FieldNumber, file.sha256);
  out->Bytes(M::kInlineBytesFieldNumber, file.inline_bytes);
}

template <typename Message>
void EncodeContent(const FileContent& content, MessageBuffer* out) {
  using M = pb::FileContent;
  if (!content.is_payload() && content.inline_bytes.empty()) return;
  out->Message(Message::kContentFieldNumber, [&] {
    if (content.is_payload()) {
      out->Message(M::kPayloadFieldNumber, [&] { Encode(content.payload, out); });
    } else {
      out->Bytes(M::kInlineBytesFieldNumber, content.inline_bytes);
    }
  });
}

void Encode(const PackedRef& ref, MessageBuffer* out) {
  using M = pb::PackedRef;
  out->Bytes(M::kNameFieldNumber, ref.name);
  out->Bytes(M::kOidFieldNumber, ref.oid);
  out->Bytes(M::kPeeledFieldNumber, ref.peeled);
}

void Encode(const RowFacts& facts, MessageBuffer* out) {
  using M = pb::RowFacts;
  out->Number(M::kPartitionFieldNumber, facts.partition);
  out->Number(M::kFormatFieldNumber, static_cast<uint32_t>(facts.format));
  for (const RepositoryId& id : facts.alternates) out->Element(M::kAlternatesFieldNumber, id.bytes());
  out->Signed(M::kRemovedAtNsFieldNumber, facts.removed_at_ns);
}

// Writes one operation as the member of Operation.kind that it is.
struct OperationEncoder {
  MessageBuffer* out;

  void operator()(const CreateRepository& op) const {
    using M = pb::CreateRepository;
    out->Message(pb::Operation::kCreateRepositoryFieldNumber, [&] {
      EncodePath<M>(op);
      out->Number(M::kPartitionFieldNumber, op.partition);
      out->Number(M::kFormatFieldNumber, static_cast<uint32_t>(op.format));
      out->Bytes(M::kHeadTargetFieldNumber, op.head_target);
      out->Bytes(M::kAdoptedFromFieldNumber, op.adopted_from);
      for (const std::string& path : op.set_aside) out->Element(M::kSetAsideFieldNumber, path);
    });
  }
  void operator()(const RemoveRepository& op) const {
    using M = pb::RemoveRepository;
    out->Message(pb::Operation::kRemoveRepositoryFieldNumber, [&] {
      EncodePath<M>(op);
      out->Message(M::kFactsFieldNumber, [&] { Encode(op.facts, out); });
      out->Number(M::kPurgeFieldNumber, op.purge ? 1 : 0);
      out->Bytes(M::kReleasedToFieldNumber, op.released_to);
    });
  }
  void operator()(const SetPath& op) const {
    using M = pb::SetPath;
    out->Message(pb::Operation::kSetPathFieldNumber, [&] {
      EncodePath<M>(op);
      out->Bytes(M::kOldPathFieldNumber, op.old_path);
      out->Message(M::kFactsFieldNumber, [&] { Encode(op.facts, out); });
    });
  }
  void operator()(const EnsureGroup& op) const {
    out->Message(pb::Operation::kEnsureGroupFieldNumber,
                 [&] { out->Bytes(pb::EnsureGroup::kPathFieldNumber, op.path); });
  }
  void operator()(const RemoveGroup& op) const {
    out->Message(pb::Operation::kRemoveGroupFieldNumber,
                 [&] { out->Bytes(pb::RemoveGroup::kPathFieldNumber, op.path); });
  }
  void operator()(const PutFile& op) const {
    using M = pb::PutFile;
    out->Message(pb::Operation::kPutFileFieldNumber, [&] {
      EncodePath<M>(op);
      out->Number(M::kModeFieldNumber, op.mode);
      EncodeContent<M>(op.content, out);
    });
  }
  void operator()(const RemoveFile& op) const {
    out->Message(pb::Operation::kRemoveFileFieldNumber, [&] { EncodePath<pb::RemoveFile>(op); });
  }
  void operator()(const MakeDirectory& op) const {
    out->Message(pb::Operation::kMakeDirectoryFieldNumber, [&] { EncodePath<pb::MakeDirectory>(op); });
  }
  void operator()(const RemoveDirectory& op) const {
    out->Message(pb::Operation::kRemoveDirectoryFieldNumber, [&] { EncodePath<pb::RemoveDirectory>(op); });
  }
  void operator()(const EditPackedRefs& op) const {
    using M = pb::EditPackedRefs;
    out->Message(pb::Operation::kEditPackedRefsFieldNumber, [&] {
      out->Bytes(M::kIdFieldNumber, op.id.bytes());
      for (const PackedRef& ref : op.set) out->Message(M::kSetFieldNumber, [&] { Encode(ref, out); });
      for (const std::string& name : op.remove) out->Element(M::kRemoveFieldNumber, name);
    });
  }
  void operator()(const AddPack& op) const {
    using M = pb::AddPack;
    out->Message(pb::Operation::kAddPackFieldNumber, [&] {
      out->Bytes(M::kIdFieldNumber, op.id.bytes());
      out->Bytes(M::kNameFieldNumber, op.name);
      const auto encode = [&](int field, const PayloadFile& file) {
        if (!file.sha256.empty()) out->Message(field, [&] { Encode(file, out); });
      };
      encode(M::kPackFieldNumber, op.pack);
      encode(M::kIndexFieldNumber, op.index);
      encode(M::kReverseIndexFieldNumber, op.reverse_index);
      encode(M::kCruftTimesFieldNumber, op.cruft_times);
    });
  }
  void operator()(const RemovePack& op) const {
    using M = pb::RemovePack;
    out->Message(pb::Operation::kRemovePackFieldNumber, [&] {
      out->Bytes(M::kIdFieldNumber, op.id.bytes());
      out->Bytes(M::kNameFieldNumber, op.name);
    });
  }
  void operator()(const ReplaceDerived& op) const {
    using M = pb::ReplaceDerived;
    out->Message(pb::Operation::kReplaceDerivedFieldNumber, [&] {
      EncodePath<M>(op);
      out->Number(M::kRemoveFieldNumber, op.remove ? 1 : 0);
      EncodeContent<M>(op.content, out);
    });
  }
  void operator()(const LinkAlternate& op) const {
    out->Message(pb::Operation::kLinkAlternateFieldNumber, [&] { EncodeLink<pb::LinkAlternate>(op); });
  }
  void operator()(const UnlinkAlternate& op) const {
    out->Message(pb::Operation::kUnlinkAlternateFieldNumber, [&] { EncodeLink<pb::UnlinkAlternate>(op); });
  }
  void operator()(const PutKey& op) const {
    using M = pb::PutKey;
    out->Message(pb::Operation::kPutKeyFieldNumber, [&] {
      out->Number(M::kPartitionFieldNumber, op.partition);
      out->Bytes(M::kKeyFieldNumber, op.key);
      out->Bytes(M::kValueFieldNumber, op.value);
    });
  }
  void operator()(const DeleteKey& op) const {
    using M = pb::DeleteKey;
    out->Message(pb::Operation::kDeleteKeyFieldNumber, [&] {
      out->Number(M::kPartitionFieldNumber, op.partition);
      out->Bytes(M::kKeyFieldNumber, op.key);
    });
  }

  template <typename Message, typename Op>
  void EncodePath(const Op& op) const {
    out->Bytes(Message::kIdFieldNumber, op.id.bytes());
    out->Bytes(Message::kPathFieldNumber, op.path);
  }
  template <typename Message, typename Op>
  void EncodeLink(const Op& op) const {
    out->Bytes(Message::kMemberFieldNumber, op.member.bytes());
    out->Bytes(Message::kPoolFieldNumber, op.pool.bytes());
    for (const RepositoryId& id : op.alternates) out->Element(Message::kAlternatesFieldNumber, id.bytes());
  }
};

void Encode(int field, const LoggedRefValue& value, MessageBuffer* out) {
  using M = pb::RefValue;
  if (value.kind == LoggedRefValue::Kind::kAbsent && value.bytes.empty() && value.peeled.empty()) return;
  out->Message(field, [&] {
    out->Number(M::kKindFieldNumber, static_cast<uint32_t>(value.kind));
    out->Bytes(M::kBytesFieldNumber, value.bytes);
    out->Bytes(M::kPeeledFieldNumber, value.peeled);
  });
}

void Encode(const Note& note, MessageBuffer* out) {
  static_assert(kNoteFields == 9, "Give the new field a message in manifest.proto, and encode it.");
  using M = pb::Note;
  for (const RefChange& change : note.ref_changes) {
    out->Message(M::kRefChangesFieldNumber, [&] {
      out->Bytes(pb::RefChange::kIdFieldNumber, change.id.bytes());
      out->Bytes(pb::RefChange::kNameFieldNumber, change.name);
      Encode(pb::RefChange::kOldValueFieldNumber, change.old_value, out);
      Encode(pb::RefChange::kNewValueFieldNumber, change.new_value, out);
    });
  }
  for (const RefsPacked& packed : note.refs_packed) {
    out->Message(M::kRefsPackedFieldNumber, [&] {
      out->Bytes(pb::RefsPacked::kIdFieldNumber, packed.id.bytes());
      for (const PackedRef& ref : packed.refs) {
        out->Message(pb::RefsPacked::kRefsFieldNumber, [&] { Encode(ref, out); });
      }
    });
  }
  for (const ObjectsRemoved& removed : note.objects_removed) {
    out->Message(M::kObjectsRemovedFieldNumber, [&] {
      out->Bytes(pb::ObjectsRemoved::kIdFieldNumber, removed.id.bytes());
      for (const std::string& oid : removed.oids) out->Element(pb::ObjectsRemoved::kOidsFieldNumber, oid);
    });
  }
  out->Bytes(M::kActorFieldNumber, note.actor);
  out->Bytes(M::kOriginFieldNumber, note.origin);
  for (const std::string& option : note.push_options) out->Element(M::kPushOptionsFieldNumber, option);
  out->Number(M::kFencesRequestFieldNumber, note.fences_request ? 1 : 0);
  for (const RefFormatChange& change : note.ref_formats) {
    out->Message(M::kRefFormatsFieldNumber, [&] {
      out->Bytes(pb::RefFormatChange::kIdFieldNumber, change.id.bytes());
      out->Number(pb::RefFormatChange::kFormatFieldNumber, static_cast<uint32_t>(change.format));
    });
  }
  for (const LoggedInventory& inventory : note.inventories) {
    out->Message(M::kInventoriesFieldNumber, [&] {
      out->Bytes(pb::LoggedInventory::kIdFieldNumber, inventory.id.bytes());
      out->Bytes(pb::LoggedInventory::kContentFieldNumber, inventory.content);
      out->Number(pb::LoggedInventory::kIsOverrideFieldNumber, inventory.is_override ? 1 : 0);
    });
  }
}

// --- Decoding. Takes strings out of the parsed message instead of copying them. ---

template <typename Id>
bool Decode(const std::string& bytes, Id* id) {
  absl::StatusOr<Id> decoded = Id::FromBytes(absl::string_view(bytes.data(), bytes.size()));
  if (!decoded.ok()) return false;
  *id = *decoded;
  return true;
}

bool Decode(pb::PayloadFile* from, PayloadFile* file) {
  if (from->sha256().size() != storage::kSha256Bytes || from->size() > INT64_MAX) return false;
  file->index = from->index();
  file->size = static_cast<int64_t>(from->size());
  file->sha256 = std::move(*from->mutable_sha256());
  file->inline_bytes = std::move(*from->mutable_inline_bytes());
  return !file->is_inline() || file->inline_bytes.size() == from->size();
}

template <typename Message>
bool DecodeContent(Message* from, FileContent* content) {
  if (!from->has_content()) return true;
  pb::FileContent* const parsed = from->mutable_content();
  content->inline_bytes = std::move(*parsed->mutable_inline_bytes());
  if (!parsed->has_payload()) return true;
  return content->inline_bytes.empty() && Decode(parsed->mutable_payload(), &content->payload);
}

void Decode(pb::PackedRef* from, PackedRef* ref) {
  ref->name = std::move(*from->mutable_name());
  ref->oid = std::move(*from->mutable_oid());
  ref->peeled = std::move(*from->mutable_peeled());
}

template <typename Op, typename Message>
bool DecodePath(Message* from, Op* op) {
  op->path = std::move(*from->mutable_path());
  return Decode(from->id(), &op->id);
}
template <typename Message>
bool DecodeAlternates(const Message& from, std::vector<RepositoryId>* ids) {
  ids->resize(static_cast<size_t>(from.alternates_size()));
  for (int i = 0; i < from.alternates_size(); ++i) {
    if (!Decode(from.alternates(i), &(*ids)[static_cast<size_t>(i)])) return false;
  }
  return true;
}
template <typename Message>
bool DecodeFacts(const Message& from, RowFacts* facts) {
  if (!from.has_facts() || (from.facts().format() != 1 && from.facts().format() != 2)) return false;
  facts->partition = from.facts().partition();
  facts->format = static_cast<ObjectFormat>(from.facts().format());
  facts->removed_at_ns = from.facts().removed_at_ns();
  return DecodeAlternates(from.facts(), &facts->alternates);
}
template <typename Op, typename Message>
bool DecodeLink(const Message& from, Op* op) {
  return Decode(from.member(), &op->member) && Decode(from.pool(), &op->pool) &&
         DecodeAlternates(from, &op->alternates);
}

bool DecodeOp(pb::CreateRepository* from, CreateRepository* op) {
  if (from->format() != 1 && from->format() != 2) return false;
  op->partition = from->partition();
  op->format = static_cast<ObjectFormat>(from->format());
  op->head_target = std::move(*from->mutable_head_target());
  op->adopted_from = std::move(*from->mutable_adopted_from());
  for (std::string& path : *from->mutable_set_aside()) op->set_aside.push_back(std::move(path));
  return DecodePath(from, op);
}
bool DecodeOp(pb::RemoveRepository* from, RemoveRepository* op) {
  op->purge = from->purge();
  op->released_to = std::move(*from->mutable_released_to());
  return DecodePath(from, op) && DecodeFacts(*from, &op->facts);
}
bool DecodeOp(pb::SetPath* from, SetPath* op) {
  op->old_path = std::move(*from->mutable_old_path());
  return DecodePath(from, op) && DecodeFacts(*from, &op->facts);
}
bool DecodeOp(pb::EnsureGroup* from, EnsureGroup* op) {
  op->path = std::move(*from->mutable_path());
  return true;
}
bool DecodeOp(pb::RemoveGroup* from, RemoveGroup* op) {
  op->path = std::move(*from->mutable_path());
  return true;
}
bool DecodeOp(pb::PutFile* from, PutFile* op) {
  op->mode = from->mode();
  return DecodePath(from, op) && DecodeContent(from, &op->content);
}
bool DecodeOp(pb::RemoveFile* from, RemoveFile* op) { return DecodePath(from, op); }
bool DecodeOp(pb::MakeDirectory* from, MakeDirectory* op) { return DecodePath(from, op); }
bool DecodeOp(pb::RemoveDirectory* from, RemoveDirectory* op) { return DecodePath(from, op); }
bool DecodeOp(pb::EditPackedRefs* from, EditPackedRefs* op) {
  op->set.resize(static_cast<size_t>(from->set_size()));
  for (int i = 0; i < from->set_size(); ++i) {
    Decode(from->mutable_set(i), &op->set[static_cast<size_t>(i)]);
  }
  op->remove.reserve(static_cast<size_t>(from->remove_size()));
  for (std::string& name : *from->mutable_remove()) op->remove.push_back(std::move(name));
  return Decode(from->id(), &op->id);
}
bool DecodeOp(pb::AddPack* from, AddPack* op) {
  op->name = std::move(*from->mutable_name());
  return Decode(from->id(), &op->id) && (!from->has_pack() || Decode(from->mutable_pack(), &op->pack)) &&
         (!from->has_index() || Decode(from->mutable_index(), &op->index)) &&
         (!from->has_reverse_index() || Decode(from->mutable_reverse_index(), &op->reverse_index)) &&
         (!from->has_cruft_times() || Decode(from->mutable_cruft_times(), &op->cruft_times));
}
bool DecodeOp(pb::RemovePack* from, RemovePack* op) {
  op->name = std::move(*from->mutable_name());
  return Decode(from->id(), &op->id);
}
bool DecodeOp(pb::ReplaceDerived* from, ReplaceDerived* op) {
  op->remove = from->remove();
  return DecodePath(from, op) && DecodeContent(from, &op->content);
}
bool DecodeOp(pb::LinkAlternate* from, LinkAlternate* op) { return DecodeLink(*from, op); }
bool DecodeOp(pb::UnlinkAlternate* from, UnlinkAlternate* op) { return DecodeLink(*from, op); }
bool DecodeOp(pb::PutKey* from, PutKey* op) {
  op->partition = from->partition();
  op->key = std::move(*from->mutable_key());
  op->value = std::move(*from->mutable_value());
  return true;
}
bool DecodeOp(pb::DeleteKey* from, DeleteKey* op) {
  op->partition = from->partition();
  op->key = std::move(*from->mutable_key());
  return true;
}

template <typename Op, typename Message>
bool DecodeAs(Message* from, Operation* out) {
  return DecodeOp(from, &out->emplace<Op>());
}

absl::StatusOr<bool> Decode(pb::Operation* from, Operation* out) {
  switch (from->kind_case()) {
    case pb::Operation::kPutFile:
      return DecodeAs<PutFile>(from->mutable_put_file(), out);
    case pb::Operation::kRemoveFile:
      return DecodeAs<RemoveFile>(from->mutable_remove_file(), out);
    case pb::Operation::kEditPackedRefs:
      return DecodeAs<EditPackedRefs>(from->mutable_edit_packed_refs(), out);
    case pb::Operation::kAddPack:
      return DecodeAs<AddPack>(from->mutable_add_pack(), out);
    case pb::Operation::kPutKey:
      return DecodeAs<PutKey>(from->mutable_put_key(), out);
    case pb::Operation::kDeleteKey:
      return DecodeAs<DeleteKey>(from->mutable_delete_key(), out);
    case pb::Operation::kMakeDirectory:
      return DecodeAs<MakeDirectory>(from->mutable_make_directory(), out);
    case pb::Operation::kRemoveDirectory:
      return DecodeAs<RemoveDirectory>(from->mutable_remove_directory(), out);
    case pb::Operation::kRemovePack:
      return DecodeAs<RemovePack>(from->mutable_remove_pack(), out);
    case pb::Operation::kReplaceDerived:
      return DecodeAs<ReplaceDerived>(from->mutable_replace_derived(), out);
    case pb::Operation::kCreateRepository:
      return DecodeAs<CreateRepository>(from->mutable_create_repository(), out);
    case pb::Operation::kRemoveRepository:
      return DecodeAs<RemoveRepository>(from->mutable_remove_repository(), out);
    case pb::Operation::kSetPath:
      return DecodeAs<SetPath>(from->mutable_set_path(), out);
    case pb::Operation::kEnsureGroup:
      return DecodeAs<EnsureGroup>(from->mutable_ensure_group(), out);
    case pb::Operation::kRemoveGroup:
      return DecodeAs<RemoveGroup>(from->mutable_remove_group(), out);
    case pb::Operation::kLinkAlternate:
      return DecodeAs<LinkAlternate>(from->mutable_link_alternate(), out);
    case pb::Operation::kUnlinkAlternate:
      return DecodeAs<UnlinkAlternate>(from->mutable_unlink_alternate(), out);
    case pb::Operation::kRefOperations:  // It stands for several, so the caller expands it.
    case pb::Operation::KIND_NOT_SET:
      break;
  }
  if (from->GetReflection()->GetUnknownFields(*from).empty()) return false;
  return absl::UnimplementedError("manifest contains an unknown operation: written by a newer version");
}

// For a message that is not in our encoding. Checksums rule out damage, so a field that this version
// does not know comes from a newer one.
absl::Status MalformedOrNewer(google::protobuf::Message* parsed) {
  const size_t size = parsed->ByteSizeLong();
  parsed->DiscardUnknownFields();
  if (parsed->ByteSizeLong() == size) return Malformed();
  return absl::UnimplementedError("log entry has an unknown field: written by a newer version");
}

bool Decode(pb::RefValue* from, LoggedRefValue* value) {
  if (from->kind() > static_cast<uint32_t>(LoggedRefValue::Kind::kSymbolic)) return false;
  value->kind = static_cast<LoggedRefValue::Kind>(from->kind());
  value->bytes = std::move(*from->mutable_bytes());
  value->peeled = std::move(*from->mutable_peeled());
  return true;
}

bool Decode(pb::RefChange* from, RefChange* change) {
  change->name = std::move(*from->mutable_name());
  return Decode(from->id(), &change->id) &&
         (!from->has_old_value() || Decode(from->mutable_old_value(), &change->old_value)) &&
         (!from->has_new_value() || Decode(from->mutable_new_value(), &change->new_value));
}

bool Decode(pb::Note* from, Note* note) {
  static_assert(kNoteFields == 9, "Decode the new field.");
  for (pb::RefChange& change : *from->mutable_ref_changes()) {
    if (!Decode(&change, &note->ref_changes.emplace_back())) return false;
  }
  for (pb::RefsPacked& packed : *from->mutable_refs_packed()) {
    RefsPacked& to = note->refs_packed.emplace_back();
    if (!Decode(packed.id(), &to.id)) return false;
    for (pb::PackedRef& ref : *packed.mutable_refs()) Decode(&ref, &to.refs.emplace_back());
  }
  for (pb::ObjectsRemoved& removed : *from->mutable_objects_removed()) {
    ObjectsRemoved& to = note->objects_removed.emplace_back();
    if (!Decode(removed.id(), &to.id)) return false;
    for (std::string& oid : *removed.mutable_oids()) to.oids.push_back(std::move(oid));
  }
  note->actor = std::move(*from->mutable_actor());
  note->origin = std::move(*from->mutable_origin());
  for (std::string& option : *from->mutable_push_options()) {
    note->push_options.push_back(std::move(option));
  }
  note->fences_request = from->fences_request();
  for (const pb::RefFormatChange& change : from->ref_formats()) {
    RefFormatChange& to = note->ref_formats.emplace_back();
    if (!Decode(change.id(), &to.id) || (change.format() != 1 && change.format() != 2)) return false;
    to.format = static_cast<RefFormat>(change.format());
  }
  for (pb::LoggedInventory& inventory : *from->mutable_inventories()) {
    LoggedInventory& to = note->inventories.emplace_back();
    if (!Decode(inventory.id(), &to.id)) return false;
    to.content = std::move(*inventory.mutable_content());
    to.is_override = inventory.is_override();
  }
  return true;
}

// Appends what `omitted` stands for. A part is emptied by its use, so that repeating it cannot multiply the manifest.
bool ExpandRefOperations(const pb::RefOperations& omitted, NoteParts* parts, std::vector<Operation>* operations) {
  if (omitted.repository() >= parts->size()) return false;
  NotePart& part = (*parts)[omitted.repository()];
  const PartDerivation derivation(part, omitted.is_large_batch());
  part.changes.clear();
  part.packed.clear();
  if (derivation.size() == 0 || operations->size() + derivation.size() > static_cast<size_t>(kManifestOperationsMax)) return false;
  derivation.AppendTo(operations);
  return true;
}

absl::Status DecodeParsed(pb::Manifest* from, Manifest* manifest, bool* is_compact) {
  if (from->operations_size() > kManifestOperationsMax) return Malformed();
  if (!Decode(from->transaction_id(), &manifest->transaction_id)) return Malformed();
  manifest->request_id = std::move(*from->mutable_request_id());
  manifest->created_at = absl::FromUnixNanos(from->created_at_ns());
  manifest->operations.reserve(static_cast<size_t>(from->operations_size()));
  if (from->has_note() && !Decode(from->mutable_note(), &manifest->note)) return Malformed();
  NoteParts parts;
  for (pb::Operation& operation : *from->mutable_operations()) {
    if (operation.has_ref_operations()) {
      if (!std::exchange(*is_compact, true)) parts = PartsOfNote(manifest->note.ref_changes, manifest->note.refs_packed);
      if (!ExpandRefOperations(operation.ref_operations(), &parts, &manifest->operations)) return Malformed();
      continue;
    }
    REPOTXN_ASSIGN_OR_RETURN(const bool decoded,
                             Decode(&operation, &manifest->operations.emplace_back()));
    if (!decoded) return Malformed();
  }
  return std::ssize(manifest->operations) > kManifestOperationsMax ? Malformed() : absl::OkStatus();
}

bool Same(const std::string& a, absl::string_view b) {
  return absl::string_view(a.data(), a.size()) == b;
}

absl::Status NewerManifest() {
  return absl::UnimplementedError("manifest has a newer format level: written by a newer version");
}

}  // namespace

namespace {

// Consecutive operations that a compact manifest leaves out.
struct Omission {
  size_t first = 0, count = 0;
  size_t part = 0;
  bool is_large_batch = false;
};
using Omissions = absl::InlinedVector<Omission, 1>;  // in the order of the operations

// Operations are left out only after a comparison with what the decoder will derive, so any manifest survives unchanged.
Omissions FindOmissions(const Manifest& manifest) {
  Omissions omissions;
  if (manifest.note.ref_changes.empty() && manifest.note.refs_packed.empty()) return omissions;
  const NoteParts parts = PartsOfNote(manifest.note.ref_changes, manifest.note.refs_packed);
  // Only a repository's first ref operation can begin an omission, which keeps the work linear.
  absl::InlinedVector<bool, 1> was_tried(parts.size(), false);
  const absl::Span<const Operation> operations = manifest.operations;
  for (size_t i = 0; i < operations.size(); ++i) {
    const std::optional<RepositoryId> id = RefRepositoryOf(operations[i]);
    const std::optional<size_t> part = id ? FindNotePart(parts, *id) : std::nullopt;
    if (!part || std::exchange(was_tried[*part], true)) continue;
    for (const bool is_large_batch : {false, true}) {
      const PartDerivation derivation(parts[*part], is_large_batch);
      if (derivation.size() == 0 || !derivation.IsPrefixOf(operations.subspan(i))) continue;
      omissions.push_back({i, derivation.size(), *part, is_large_batch});
      i += derivation.size() - 1;
      break;
    }
  }
  return omissions;
}

void Encode(const Omission& omission, MessageBuffer* out) {
  out->Message(pb::Operation::kRefOperationsFieldNumber, [&] {
    out->Number(pb::RefOperations::kRepositoryFieldNumber, omission.part);
    out->Number(pb::RefOperations::kIsLargeBatchFieldNumber, omission.is_large_batch ? 1 : 0);
  });
}

// Calls `goes_on` after each operation, and returns false as soon as that does.
template <typename GoesOn>
bool WriteManifest(const Manifest& manifest, absl::Span<const Omission> omissions, MessageBuffer& out, const GoesOn& goes_on) {
  using M = pb::Manifest;
  static_assert(kNewestFormatLevel == kCompactFormatLevel, "A compact manifest may need the new level.");
  out.Number(M::kFormatLevelFieldNumber, omissions.empty() ? FormatLevelOf(manifest) : kCompactFormatLevel);
  out.Bytes(M::kTransactionIdFieldNumber, manifest.transaction_id.bytes());
  out.Bytes(M::kRequestIdFieldNumber, manifest.request_id);
  out.Signed(M::kCreatedAtNsFieldNumber, absl::ToUnixNanos(manifest.created_at));
  for (size_t i = 0; i < manifest.operations.size();) {
    if (!omissions.empty() && omissions.front().first == i) {
      out.Message(M::kOperationsFieldNumber, [&] { Encode(omissions.front(), &out); });
      i += omissions.front().count;
      omissions.remove_prefix(1);
    } else {
      out.Message(M::kOperationsFieldNumber, [&] { std::visit(OperationEncoder{&out}, manifest.operations[i]); });
      ++i;
    }
    if (!goes_on()) return false;
  }
  REPOTXN_DCHECK(omissions.empty());
  if (manifest.note != Note{}) out.Message(M::kNoteFieldNumber, [&] { Encode(manifest.note, &out); });
  return goes_on();
}

bool IsFullEncodingWithin(const Manifest& manifest, size_t compact_bytes, int64_t bytes_max) {
  return static_cast<int64_t>(compact_bytes) <= bytes_max / kExpansionMax || EncodedManifestBytes(manifest) <= bytes_max;
}

}  // namespace

std::string EncodeManifest(const Manifest& manifest) { return *EncodeManifestWithin(manifest, INT64_MAX); }

std::optional<std::string> EncodeManifestWithin(const Manifest& manifest, int64_t bytes_max) {
  MessageBuffer out(kSmallManifestBytes);
  if (!WriteManifest(manifest, {}, out, [&] { return out.size() <= bytes_max; })) return std::nullopt;
  return out.Finish();
}

std::string EncodeCompactManifest(const Manifest& manifest) { return *EncodeCompactManifestWithin(manifest, INT64_MAX); }

std::optional<std::string> EncodeCompactManifestWithin(const Manifest& manifest, int64_t bytes_max) {
  const Omissions omissions = FindOmissions(manifest);
  MessageBuffer out(kSmallManifestBytes);
  if (!WriteManifest(manifest, omissions, out, [&] { return out.size() <= bytes_max; })) return std::nullopt;
  std::string bytes = out.Finish();
  if (!omissions.empty() && !IsFullEncodingWithin(manifest, bytes.size(), bytes_max)) return std::nullopt;
  return bytes;
}

int64_t EncodedManifestBytes(const Manifest& manifest) {
  MessageBuffer out(kSmallManifestBytes);
  int64_t bytes = 0;
  WriteManifest(manifest, {}, out, [&] {
    bytes += out.size();
    out.Clear();
    return true;
  });
  return bytes;
}

absl::Status CheckManifestLimits(int64_t bytes, int64_t operations) {
  if (bytes <= kManifestBytesMax && operations <= kManifestOperationsMax) return absl::OkStatus();
  return absl::ResourceExhaustedError(absl::StrCat("transaction is too large: expected a log entry of at most ", kManifestBytesMax,
                                                   " bytes and ", kManifestOperationsMax, " operations"));
}

absl::StatusOr<Manifest> DecodeManifest(absl::string_view bytes) {
  FormatLevel level = 0;
  return DecodeManifestAndLevel(bytes, &level);
}

absl::StatusOr<Manifest> DecodeManifestAndLevel(absl::string_view bytes, FormatLevel* needed) {
  if (bytes.empty() || static_cast<int64_t>(bytes.size()) > kManifestBytesMax) return Malformed();
  Arena arena;
  pb::Manifest* const parsed = pb::Manifest::default_instance().New(&arena);
  if (!parsed->ParseFromArray(bytes.data(), static_cast<int>(bytes.size()))) return Malformed();
  const FormatLevel level = parsed->format_level();
  if (level > kNewestFormatLevel) return NewerManifest();
  if (level < kBaseFormatLevel) return Malformed();
  Manifest manifest;
  bool is_compact = false;
  REPOTXN_RETURN_IF_ERROR(DecodeParsed(parsed, &manifest, &is_compact));
  // Its writer needed the level for something that this version does not see in it.
  if (!is_compact && level > FormatLevelOf(manifest)) return NewerManifest();
  // The only accepted encoding is ours: unknown fields, other orders and spelt-out defaults end
  // here.
  if (!Same(is_compact ? EncodeCompactManifest(manifest) : EncodeManifest(manifest), bytes)) return MalformedOrNewer(parsed);
  // The archive stores the full encoding, which must be readable too.
  if (is_compact && !IsFullEncodingWithin(manifest, bytes.size(), kManifestBytesMax)) return Malformed();
  *needed = level;
  return manifest;
}

std::string EncodeDropped(const std::vector<DroppedRef>& dropped) {
  using M = pb::DroppedList;
  if (dropped.empty()) return std::string();
  MessageBuffer out(kSmallManifestBytes);
  out.Number(M::kFormatLevelFieldNumber, kManifestFormatLevel);
  for (const DroppedRef& ref : dropped) {
    out.Message(M::kRefsFieldNumber, [&] {
      out.Bytes(pb::DroppedRef::kIdFieldNumber, ref.id.bytes());
      out.Bytes(pb::DroppedRef::kNameFieldNumber, ref.name);
    });
  }
  return out.Finish();
}

absl::StatusOr<std::vector<DroppedRef>> DecodeDropped(absl::string_view bytes) {
  std::vector<DroppedRef> dropped;
  if (bytes.empty()) return dropped;
  if (static_cast<int64_t>(bytes.size()) > kDroppedBytesMax) return Malformed();
  Arena arena;
  pb::DroppedList* const parsed = pb::DroppedList::default_instance().New(&arena);
  if (!parsed->ParseFromArray(bytes.data(), static_cast<int>(bytes.size()))) return Malformed();
  if (parsed->format_level() > kManifestFormatLevel) {
    return absl::UnimplementedError("dropped list has a newer format level: written by a newer version");
  }
  dropped.reserve(static_cast<size_t>(parsed->refs_size()));
  for (pb::DroppedRef& ref : *parsed->mutable_refs()) {
    DroppedRef& to = dropped.emplace_back();
    if (!Decode(ref.id(), &to.id)) return Malformed();
    to.name = std::move(*ref.mutable_name());
  }
  if (!Same(EncodeDropped(dropped), bytes)) return MalformedOrNewer(parsed);
  return dropped;
}

std::vector<PayloadFile> PayloadFilesOf(const Manifest& manifest) {
  static_assert(kNoteFields == 9, "List any payload files of the new field.");
  std::vector<PayloadFile> files;
  const auto add = [&files](const PayloadFile& file) {
    if (!file.sha256.empty()) files.push_back(file);
  };
  for (const Operation& operation : manifest.operations) {
    if (const auto* put = std::get_if<PutFile>(&operation)) {
      add(put->content.payload);
    } else if (const auto* derived = std::get_if<ReplaceDerived>(&operation)) {
      add(derived->content.payload);
    } else if (const auto* pack = std::get_if<AddPack>(&operation)) {
      for (const PayloadFile* file : {&pack->pack, &pack->index, &pack->reverse_index, &pack->cruft_times}) add(*file);
    }
  }
  return files;
}

}  // namespace repotxn::wal
