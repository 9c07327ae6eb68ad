#include "protocol/wire/ref_completer.h"

#include "refs/ref_reader.h"
#include "storage/status_macros.h"

namespace repotxn::protocol {

absl::Status RefCompleter::Complete(refs::RefList::Override* ref) {
  if (ref->value.is_symbolic()) REPOTXN_RETURN_IF_ERROR(Follow(ref));
  if (!peel_ || !ref->value.is_object() || !ref->value.peeled().empty()) return absl::OkStatus();
  if (trusts_branches_ && !refs::MayPointToTag(ref->target.empty() ? ref->name : ref->target))
    return absl::OkStatus();
  const ObjectId oid = ref->value.oid();
  const auto [known, is_new] = peeled_.try_emplace(oid);
  if (is_new) {
    REPOTXN_ASSIGN_OR_RETURN(txn::RepositoryObjects* const objects, txn_.Objects(id_));
    REPOTXN_ASSIGN_OR_RETURN(known->second, objects->Resolve(oid.ToHex() + "^{}"));
  }
  if (known->second != oid) ref->value = refs::RefValue::Object(oid, known->second);
  return absl::OkStatus();
}

absl::Status RefCompleter::Follow(refs::RefList::Override* ref) {
  REPOTXN_ASSIGN_OR_RETURN(const refs::RefName name, refs::RefName::Parse(ref->name));
  absl::Status read;
  const auto resolved = refs::ResolveSymbolic(name, [&](const refs::RefName& hop) {
    absl::StatusOr<refs::RefValue> value = txn_.ReadRef(id_, hop);
    read.Update(value.status());
    return value;
  });
  ref->value = resolved.ok() ? resolved->value : refs::RefValue::Absent();
  if (resolved.ok()) ref->target = resolved->name.text();
  return read;
}

}  // namespace repotxn::protocol
