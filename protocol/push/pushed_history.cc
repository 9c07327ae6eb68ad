#include "protocol/push/pushed_history.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "objects/read/cached_reader.h"
#include "protocol/push/push_judge.h"
#include "storage/log.h"
#include "storage/status_macros.h"
#include "txn/current_answers.h"
#include "txn/ref_selection.h"
#include "txn/staged_pack.h"
#include "txn/stored_objects.h"

namespace repotxn::protocol {
namespace {

// The largest commit or tag that a push may bring.
constexpr int64_t kPushedCommitBytesMax = 256 << 20;
// How many commits the walk of the refs goes on after their times say that it is over.
constexpr int kCommitsPastTheEnd = 100;

// The caller's argument names an object that does not exist.
absl::Status MissingFromPush(const absl::Status& status) {
  if (!absl::IsNotFound(status)) return status;
  return absl::FailedPreconditionError(
      "the ancestry of a pushed commit cannot be read: an object is missing");
}

}  // namespace

absl::StatusOr<std::unique_ptr<PushedHistory>> PushedHistory::Open(Context context) {
  std::unique_ptr<PushedHistory> history(new PushedHistory(std::move(context)));
  const PushedObjects& given = *history->context_.pushed;
  history->shallow_.insert(given.shallow_roots.begin(), given.shallow_roots.end());
  if (given.repository) REPOTXN_RETURN_IF_ERROR(history->OpenRepository());
  REPOTXN_ASSIGN_OR_RETURN(history->objects_, txn::LookupWithStagedPack(*given.staging));
  // Any commit of a new fork may be an old one, so only its refs can tell.
  if (!given.first_refs.empty()) history->stored_ = history->objects_;
  return history;
}

absl::Status PushedHistory::OpenRepository() {
  REPOTXN_ASSIGN_OR_RETURN(reader_, context_.store->Begin(txn::LocalReading()));
  REPOTXN_ASSIGN_OR_RETURN(txn::StoredObjects * stored,
                           txn::StoredObjects::Of(*reader_, *context_.pushed->repository));
  REPOTXN_ASSIGN_OR_RETURN(stored_, stored->LookupFor(context_.push->id()));
  on_abort_.emplace(context_.push->cancellation(), [store = context_.store, id = reader_->id()] {
    const absl::Status cancelled = store->activity()->Cancel(id);
    // The reader may have ended already, also with its store.
    if (cancelled.ok() || absl::IsNotFound(cancelled) || absl::IsUnavailable(cancelled)) return;
    storage::LogWarning(absl::StrCat("an aborted push keeps its snapshot: ", cancelled.message()));
  });
  REPOTXN_RETURN_IF_ERROR(context_.push->Check());
  const absl::StatusOr<txn::FileValue> file =
      reader_->ReadFile(*context_.pushed->repository, "shallow");
  if (absl::IsNotFound(file.status())) return absl::OkStatus();
  REPOTXN_RETURN_IF_ERROR(file.status());
  for (const absl::string_view line : absl::StrSplit(file->content, '\n')) {
    if (const auto oid = ObjectId::FromHex(line, format()); oid.ok()) shallow_.insert(*oid);
  }
  return absl::OkStatus();
}

absl::StatusOr<objects::ObjectInfo> PushedHistory::Info(const ObjectId& oid) {
  REPOTXN_RETURN_IF_ERROR(context_.check());
  return objects_->Info(oid);
}

absl::StatusOr<objects::ObjectContent> PushedHistory::Read(const ObjectId& oid) {
  REPOTXN_RETURN_IF_ERROR(context_.check());
  return objects::CachedReader(objects_).Read(oid, kPushedCommitBytesMax);
}

absl::StatusOr<bool> PushedHistory::Has(const ObjectId& commit) {
  if (stored_ == nullptr) return false;
  return stored_->Exists(commit);
}

absl::StatusOr<std::vector<ObjectId>> PushedHistory::Tips(Refs which) {
  const RepositoryId id = context_.pushed->repository.value_or(RepositoryId());
  std::vector<ObjectId> values;
  if (reader_ == nullptr) {
    for (const auto& [name, value] : context_.pushed->first_refs) {
      if (value.is_object()) values.push_back(value.oid());
    }
  } else if (which == Refs::kLikely) {
    // The old values in the commands are only the client's claim.
    std::vector<refs::RefName> names = {refs::RefName::Head()};
    for (const PushCommand& command : context_.request->commands) {
      auto name = refs::RefName::Parse(command.name);
      if (name.ok() && !command.is_create()) names.push_back(*std::move(name));
    }
    for (const refs::RefName& name : names) {
      REPOTXN_ASSIGN_OR_RETURN(const refs::RefValue value, ReadResolved(*reader_, id, name));
      if (value.is_object()) values.push_back(value.oid());
    }
  } else {
    REPOTXN_ASSIGN_OR_RETURN(const txn::RefSelection all, txn::SelectRefs(*reader_, id, {""}));
    all.refs.ForEach([&](const refs::RefList::Ref& ref) {
      // A symbolic ref has no value here, and its target is listed too.
      if (const auto oid = ObjectId::FromHex(ref.hex, format()); oid.ok()) values.push_back(*oid);
      return true;
    });
  }
  std::sort(values.begin(), values.end());
  values.erase(std::unique(values.begin(), values.end()), values.end());
  std::vector<ObjectId> commits;
  for (const ObjectId& value : values) {
    REPOTXN_RETURN_IF_ERROR(context_.check());
    const absl::StatusOr<objects::ObjectLookup::Peeled> peeled = stored_->Peel(value);
    // The ref was deleted and its objects were pruned after the snapshot.
    if (absl::IsNotFound(peeled.status())) continue;
    REPOTXN_RETURN_IF_ERROR(peeled.status());
    if (peeled->type == objects::ObjectType::kCommit) commits.push_back(peeled->oid);
  }
  return commits;
}

absl::StatusOr<bool> PushedHistory::IsAncestor(const ObjectId& ancestor,
                                               const ObjectId& descendant) {
  const absl::StatusOr<bool> is_ancestor = ancestry_.IsAncestor(*this, ancestor, descendant);
  REPOTXN_RETURN_IF_ERROR(MissingFromPush(is_ancestor.status()));
  return *is_ancestor;
}

absl::StatusOr<std::vector<ObjectId>> PushedHistory::NewCommits(absl::Span<const ObjectId> tips) {
  std::vector<ObjectId> commits;
  for (const ObjectId& tip : tips) {
    const absl::StatusOr<objects::ObjectLookup::Peeled> peeled = objects_->Peel(tip);
    REPOTXN_RETURN_IF_ERROR(MissingFromPush(peeled.status()));
    if (peeled->type == objects::ObjectType::kCommit) commits.push_back(peeled->oid);
  }
  auto listed = commits_.Run(*this, [&] { return ListNew(commits); });
  if (!listed.ok()) difference_.reset();
  return listed;
}

absl::StatusOr<std::vector<ObjectId>> PushedHistory::ListNew(absl::Span<const ObjectId> commits) {
  if (!difference_ || difference_->is_outdated()) {
    difference_.emplace(&commits_,
                        objects::CommitDifference::Limits{.older_max = kCommitsPastTheEnd});
    had_refs_ = Refs::kNone;
  }
  // A commit that the repository does not have is new. One that it has may be new too, because it
  // may be borrowed, or left over from a refused ref. Only for those are the refs walked.
  REPOTXN_RETURN_IF_ERROR(
      difference_->Want(commits, [this](const ObjectId& oid) { return Has(oid); }));
  for (const Refs which : {Refs::kLikely, Refs::kAll}) {
    if (difference_->is_in_doubt() && had_refs_ < which) {
      REPOTXN_ASSIGN_OR_RETURN(const std::vector<ObjectId> tips, Tips(which));
      REPOTXN_RETURN_IF_ERROR(difference_->Have(tips));
      had_refs_ = which;
    }
    REPOTXN_RETURN_IF_ERROR(difference_->Walk([](uint32_t) { return absl::OkStatus(); }));
  }
  return difference_->ListParentsFirst(commits);
}

}  // namespace repotxn::protocol
