#include "server/admin/routes/hidden_refs.h"

#include "objects/config/parsed_config.h"
#include "protocol/fetch/fetch_policy.h"
#include "refs/ref_reader.h"
#include "storage/status_macros.h"
#include "txn/repository_settings.h"

namespace repotxn::admin {

absl::StatusOr<HiddenRefs> HiddenRefs::For(const Call& call, txn::Transaction& transaction,
                                           const RepositoryId& id) {
  HiddenRefs hidden;
  if (call.right >= Right::kAdmin) return hidden;
  REPOTXN_ASSIGN_OR_RETURN(const objects::ParsedConfig config, txn::ReadSettings(transaction, id));
  REPOTXN_RETURN_IF_ERROR(config.CheckIsComplete());
  REPOTXN_ASSIGN_OR_RETURN(const protocol::FetchPolicy policy,
                           protocol::FetchPolicy::Parse(config, {.hidden_refs = call.hidden_refs}));
  hidden.transaction_ = &transaction;
  hidden.id_ = id;
  hidden.patterns_ = policy.hidden();
  return hidden;
}

bool HiddenRefs::Hides(absl::string_view name) const {
  return objects::IsRefHidden(patterns_, name);
}

absl::StatusOr<bool> HiddenRefs::Hides(const refs::RefName& name,
                                       const refs::RefValue& value) const {
  if (Hides(name.view())) return true;
  if (patterns_.empty() || !value.is_symbolic()) return false;
  absl::Status unreadable;
  const auto read = [&](const refs::RefName& hop) {
    absl::StatusOr<refs::RefValue> found = transaction_->ReadRef(id_, hop);
    unreadable = found.status();
    return found;
  };
  const absl::StatusOr<refs::ResolvedRef> end = refs::ResolveSymbolic(value.target(), read);
  REPOTXN_RETURN_IF_ERROR(unreadable);
  return Hides(value.target().view()) || !end.ok() || Hides(end->name.view());
}

}  // namespace repotxn::admin
