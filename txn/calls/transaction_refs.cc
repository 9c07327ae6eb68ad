// The calls of a transaction that read and update refs.
#include <algorithm>
#include <limits>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "objects/error_detail.h"
#include "objects/write/closure_check.h"
#include "refs/directory_file_rule.h"
#include "refs/ref_walk.h"
#include "storage/status_macros.h"
#include "txn/ref_selection.h"
#include "txn/staging/active_transaction.h"
#include "txn/staging/visible_objects.h"

namespace repotxn::txn {
namespace {

// A ref in the snapshot, declared as read.
absl::StatusOr<refs::RefValue> ReadSnapshotRef(ActiveTransaction& txn,
                                               const StagedRepository& repository,
                                               const refs::RefName& name) {
  if (repository.live == nullptr) {
    // An adoption sets aside a HEAD that is a symbolic link, and then creates it as a ref.
    if (!name.IsHead() || absl::c_linear_search(repository.created->set_aside, "HEAD"))
      return refs::RefValue::Absent();
    REPOTXN_ASSIGN_OR_RETURN(refs::RefName target,
                             refs::RefName::Parse(repository.created->head_target));
    return refs::RefValue::Symbolic(std::move(target));
  }
  // An update reads its ref more than once. A step needs its own list of reads.
  std::vector<locks::DeclaredReads::OfRepository>& read = txn.reads().refs;
  if (read.empty() || read.back().id != repository.id || read.back().name != name.text() ||
      txn.is_in_step()) {
    read.push_back({repository.id, name.text()});
  }
  return repository.live->ReadRef(name, txn.snapshot_lsn());
}

// The refs as the transaction sees them: its snapshot with its own changes. For the D/F rule, whose
// answers need no read keys: the history counts live refs above and below every created name.
class TransactionView final : public refs::ExistingRefs {
 public:
  TransactionView(const StagedRepository* repository, wal::Lsn at)
      : repository_(repository), at_(at) {}

  absl::StatusOr<bool> Exists(absl::string_view name) override {
    const auto parsed = refs::RefName::Parse(name);
    if (!parsed.ok()) return false;  // a prefix like "refs/heads" is no name and cannot exist
    if (repository_->present.contains(parsed->text())) return true;
    if (repository_->absent.contains(parsed->text()) || repository_->live == nullptr) return false;
    const auto value = repository_->live->ReadRef(*parsed, at_);
    if (absl::IsDataLoss(value.status()))
      return false;  // a file without a value is moved out of the way
    if (!value.ok()) return value.status();
    return !value->is_absent();
  }

  absl::StatusOr<std::optional<std::string>> NextBelow(absl::string_view name,
                                                       absl::string_view after) override {
    const std::string prefix = absl::StrCat(name, "/");
    std::optional<std::string> staged;
    std::string from(after.data(), after.size());
    const auto it = repository_->present.upper_bound(std::max(prefix, from));
    if (it != repository_->present.end() && absl::StartsWith(*it, prefix)) staged = *it;
    while (repository_->live != nullptr) {
      REPOTXN_ASSIGN_OR_RETURN(const std::optional<std::string> found,
                               repository_->live->NextRefBelow(name, from, at_));
      if (!found) break;
      if (repository_->absent.count(*found) == 0) {
        return staged && *staged < *found ? staged : found;
      }
      from = *found;
    }
    return staged;
  }

 private:
  const StagedRepository* const repository_;
  const wal::Lsn at_;
};

// The value to stage for a ref: checked to exist, and peeled when it is an annotated tag.
absl::StatusOr<refs::RefValue> CheckTip(ActiveTransaction& txn, const StagedRepository& repository,
                                        const refs::RefName& name, const refs::RefValue& value) {
  if (value.is_absent()) return refs::RefValue::Absent();
  if (!value.is_object()) return value;
  REPOTXN_ASSIGN_OR_RETURN(const auto objects, ObjectsOf(txn, repository));
  const auto missing = [&]() -> absl::Status {
    REPOTXN_RETURN_IF_ERROR(CheckNotLeftToPool(txn, repository, value.oid()));
    return objects::WithDetail(objects::TipFaultError(objects::TipFaultKind::kMissing), "tip",
                               value.oid().ToHex());
  };
  if (objects == nullptr) return missing();
  if (!name.IsHead() && !name.IsBranch()) {
    // Any type will do, and to peel it is to find it: one look proves both.
    const auto peeled = objects->Peel(value.oid());
    if (absl::IsNotFound(peeled.status()) &&
        objects::ErrorDetail(peeled.status(), "oid") == value.oid().ToHex()) {
      return missing();
    }
    if (!peeled.ok()) return peeled.status();
    return refs::RefValue::Object(value.oid(), peeled->tags > 0 ? peeled->oid : ObjectId());
  }
  const auto type = objects->Type(value.oid());
  if (absl::IsNotFound(type.status())) return missing();
  if (!type.ok()) return type.status();
  if (*type != objects::ObjectType::kCommit) {
    return objects::TipFaultError(objects::TipFaultKind::kNotACommit);
  }
  return refs::RefValue::Object(value.oid());  // a commit: nothing to peel
}

// Declares the refs that would block the creation of `name`. The history checks them by itself only
// for a creation that reaches the commit.
void DeclareBlockersRead(StagedChanges* changes, const RepositoryId& id, const std::string& name) {
  for (size_t slash = name.find('/'); slash != std::string::npos;
       slash = name.find('/', slash + 1)) {
    changes->reads.refs.push_back({id, name.substr(0, slash)});
  }
  changes->reads.ref_prefixes.push_back({id, name + "/"});
}

}  // namespace

absl::StatusOr<refs::RefValue> Transaction::ReadRef(const RepositoryId& id,
                                                    const refs::RefName& name) {
  return active_->ReadRepository(
      id, [&](StagedRepository* repository) -> absl::StatusOr<refs::RefValue> {
        if (auto staged = repository->refs.Staged(name)) {
          ++active_->changes().reads_of_staged;
          return *std::move(staged);
        }
        absl::StatusOr<refs::RefValue> value = ReadSnapshotRef(*active_, *repository, name);
        // A caller may copy the result to another ref.
        if (value.ok() && value->is_unset()) *value = refs::RefValue::Absent();
        return value;
      });
}

absl::StatusOr<std::vector<std::pair<refs::RefName, refs::RefValue>>> Transaction::ListRefs(
    const RepositoryId& id, absl::string_view prefix) {
  return ScanRefs(id, prefix, "", std::numeric_limits<int>::max());
}

absl::StatusOr<std::vector<std::pair<refs::RefName, refs::RefValue>>> Transaction::ScanRefs(
    const RepositoryId& id, absl::string_view prefix, absl::string_view after, int limit) {
  using Listed = std::pair<refs::RefName, refs::RefValue>;
  return active_->Read([&]() -> absl::StatusOr<std::vector<Listed>> {
    if (limit <= 0)
      return absl::InvalidArgumentError("invalid scan limit: expected a positive number");
    REPOTXN_ASSIGN_OR_RETURN(StagedRepository * repository, active_->Touch(id));
    const auto count = static_cast<size_t>(limit);
    const std::string from = std::string(after) + '\0';  // No string sorts between the two.
    const auto walk_snapshot = [&](refs::RefStaging::Visitor visit) {
      if (repository->live == nullptr) return absl::OkStatus();
      active_->reads().ref_prefixes.push_back({id, std::string(prefix)});
      return repository->live->WalkRefs(prefix, from, count, active_->snapshot_lsn(), visit);
    };
    return refs::CollectRefs<Listed>(count, [&](refs::RefStaging::Visitor visit) {
      return repository->refs.Walk(prefix, from, walk_snapshot, visit);
    });
  });
}

absl::StatusOr<RefSelection> SelectRefs(Transaction& transaction, const RepositoryId& id,
                                        std::vector<std::string> prefixes) {
  ActiveTransaction& txn = ActiveTransaction::Of(transaction);
  return txn.ReadRepository(id, [&](StagedRepository* repository) -> absl::StatusOr<RefSelection> {
    prefixes = refs::DisjointPrefixes(std::move(prefixes));
    absl::StatusOr<RefSelection> selection =
        repository->live != nullptr
            ? repository->live->SelectRefs(prefixes, txn.snapshot_lsn())
            : RefSelection{refs::RefList(refs::EmptyRefImage(repository->format()), prefixes)};
    if (!selection.ok()) return selection;
    std::vector<refs::RefList::Override> staged;
    for (const std::string& prefix : prefixes) {
      for (const refs::RefName& name : repository->refs.StagedNamesWith(prefix)) {
        if (!name.IsHead()) staged.push_back({name.text(), *repository->refs.Staged(name)});
      }
    }
    std::sort(staged.begin(), staged.end(),
              [](const auto& a, const auto& b) { return a.name < b.name; });
    selection->refs.Apply(std::move(staged));
    if (repository->live != nullptr) {
      for (std::string& prefix : prefixes)
        txn.reads().ref_prefixes.push_back({id, std::move(prefix)});
    }
    return selection;
  });
}

absl::Status Transaction::UpdateRef(const RepositoryId& id, const refs::RefUpdate& update) {
  const auto stage = [&]() -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(StagedRepository * repository, active_->TouchToChange(id));
    if (update.value.is_unset()) {
      return absl::InvalidArgumentError(
          "the new value of the ref is missing or has an empty object id, as after a failed merge: "
          "expected an object id, "
          "or for a deletion RefValue::Absent() or the zero id");
    }
    if (update.value.is_object() && update.value.oid().format() != repository->format()) {
      return absl::InvalidArgumentError("object id does not match the repository's object format");
    }
    ObjectId old_tip;
    const auto lookup = [&](const refs::RefName& name) -> absl::StatusOr<refs::RefValue> {
      auto value = ReadSnapshotRef(*active_, *repository, name);
      // A damaged file holds no value: writing the ref is what repairs it. That does not hold for
      // packed-refs or a table. Nor with an inventory, whose digest has the value that was lost.
      if (absl::IsDataLoss(value.status()) && repository->live->disk_refs() != nullptr &&
          !repository->live->SummaryOfInventory().value_or(InventorySummary())) {
        value = refs::RefValue::Absent();
      }
      if (value.ok() && value->is_object()) old_tip = value->oid();
      return value;
    };
    const auto current = [&](const refs::RefName& name) {
      auto staged = repository->refs.Staged(name);
      return staged ? absl::StatusOr<refs::RefValue>(*std::move(staged)) : lookup(name);
    };
    // The checks come first and staging last, so that an error stages nothing. They judge the name
    // that is written.
    std::optional<refs::RefName> behind_symbolic;
    absl::StatusOr<refs::RefValue> before = current(update.name);
    if (!before.ok()) return before.status();
    if (before->is_symbolic() && !update.no_deref && !update.value.is_symbolic()) {
      if (update.value.is_absent()) {
        return absl::FailedPreconditionError(
            "the ref to delete is symbolic: expected the name of its target, or no_deref to delete "
            "the symbolic ref itself");
      }
      REPOTXN_ASSIGN_OR_RETURN(refs::ResolvedRef resolved,
                               refs::ResolveSymbolic(update.name, current));
      behind_symbolic = std::move(resolved.name);
      before = std::move(resolved.value);
    }
    const refs::RefName& target = behind_symbolic ? *behind_symbolic : update.name;
    if (update.value.is_symbolic() && update.value.target() == target) {
      return absl::InvalidArgumentError("symbolic ref cannot point to itself");
    }
    REPOTXN_ASSIGN_OR_RETURN(const refs::RefValue& checked,
                             CheckTip(*active_, *repository, target, update.value));
    const bool is_absent = update.value.is_absent();
    const bool is_created = !is_absent && !target.IsHead() && before->is_absent();
    if (is_created) {
      TransactionView view(repository, active_->snapshot_lsn());
      REPOTXN_ASSIGN_OR_RETURN(const auto conflict, refs::FindDirectoryFileConflict(
                                                        absl::MakeConstSpan(&target, 1), {}, view));
      if (conflict) {
        // Whoever goes on without this ref relies on what stood in its way.
        active_->reads().refs.push_back({id, conflict->blocked_by});
        return refs::DirectoryFileError(*conflict);
      }
    }
    REPOTXN_RETURN_IF_ERROR(repository->refs.StageAt(target, *before, update.expected, checked));
    if (!old_tip.empty()) repository->dropped_tips.push_back(old_tip);
    if (is_created) {
      repository->absent.erase(target.text());
      repository->present.insert(target.text());
    } else if (is_absent) {
      if (repository->present.erase(target.text()) > 0) {
        if (const auto first = lookup(target); first.ok() && first->is_absent()) {
          DeclareBlockersRead(&active_->changes(), id, target.text());
        }
      }
      repository->absent.insert(target.text());
    }
    return absl::OkStatus();
  };
  return active_->Write(stage, &id);
}

}  // namespace repotxn::txn
