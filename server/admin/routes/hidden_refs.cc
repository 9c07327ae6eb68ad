#include "server/admin/routes/hidden_refs.h"

#include "objects/config/parsed_config.h"
#include "protocol/fetch/fetch_policy.h"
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
  hidden.patterns_ = policy.hidden();
  return hidden;
}

bool HiddenRefs::Hides(absl::string_view name) const {
  return objects::IsRefHidden(patterns_, name);
}

bool HiddenRefs::Hides(const refs::RefName& name, const refs::RefValue& value) const {
  return Hides(name.view()) || (value.is_symbolic() && Hides(value.target().view()));
}

}  // namespace repotxn::admin
