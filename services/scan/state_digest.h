// Digests of what a node shows at one LSN, for comparing it with others: private to txn/.
//
// A *part* is the catalogue with all keys, or one repository. Its *items* are rows by their keys; refs, files and packs by their
// names. Every part has a digest of its items, so that two nodes that are alike say 48 bytes a repository. Rows that nodes have for themselves are
// left out (positions, outcomes that were forgotten at different times), and what Git derives.
//
// Thread-safe.
#ifndef REPOTXN_TXN_STATE_DIGEST_H_
#define REPOTXN_TXN_STATE_DIGEST_H_

#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "storage/id128.h"
#include "txn/replica.h"
#include "wal/lsn.h"

namespace repotxn::txn {

class CommittedState;

// Name and SHA-256 of an item.
using DigestedItem = std::pair<std::string, std::string>;
using ItemVisitor = absl::FunctionRef<absl::Status(absl::string_view name, absl::string_view digest)>;

// Names the first item that is not the same in all lists, each in the order of its names; nothing: they are equal.
std::optional<std::string> FirstDifference(const std::vector<std::vector<DigestedItem>>& lists);

class StateDigest {
 public:
  // `at`: a snapshot in use, as long as this object is.
  StateDigest(CommittedState* state, wal::Lsn at) : state_(state), at_(at) {}

  // The ids of at most `limit` repositories behind `after`, in order, with the digest of each. Before all of them, when `after` is
  // empty, comes the catalogue, under 16 zeros. Memory: that of one repository's refs.
  absl::Status VisitParts(absl::string_view after, int limit, ItemVisitor visit) const;
  // At most `limit` items of a part behind `after`, in the order of their names.
  absl::Status VisitItems(absl::string_view part, absl::string_view after, int limit, ItemVisitor visit) const;

 private:
  absl::Status VisitRows(absl::string_view after, int limit, ItemVisitor visit) const;
  absl::StatusOr<std::vector<DigestedItem>> ItemsOf(const RepositoryId& id) const;
  absl::StatusOr<std::string> DigestOf(absl::string_view part) const;

  CommittedState* const state_;
  const wal::Lsn at_;
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_STATE_DIGEST_H_
