// The refs of one repository that a caller may not see: below the right admin, those that fetches
// do not show.
//
// A value type that must not outlive its transaction; thread-compatible.
#ifndef REPOTXN_ADMIN_ROUTES_HIDDEN_REFS_H_
#define REPOTXN_ADMIN_ROUTES_HIDDEN_REFS_H_

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "server/admin/base/call.h"
#include "txn/transaction.h"

namespace repotxn::admin {

class HiddenRefs {
 public:
  // Reads nothing for an administrator. Errors: those of txn::ReadSettings(), and
  // kFailedPrecondition if the settings do not tell what is hidden.
  static absl::StatusOr<HiddenRefs> For(const Call& call, txn::Transaction& transaction,
                                        const RepositoryId& id);

  bool Hides(absl::string_view name) const;
  // Also true for a symbolic ref that names a hidden one or leads to one, and, where anything is
  // hidden, for one whose chain is too long. Errors: those of Transaction::ReadRef().
  absl::StatusOr<bool> Hides(const refs::RefName& name, const refs::RefValue& value) const;

 private:
  txn::Transaction* transaction_ = nullptr;
  RepositoryId id_;
  std::vector<std::string> patterns_;
};

}  // namespace repotxn::admin

#endif  // REPOTXN_ADMIN_ROUTES_HIDDEN_REFS_H_
