#include "refs/ref_staging.h"
#include "txn/calls/answer_check.h"
#include "txn/staging/active_transaction.h"
#include "txn/calls/stream_wait.h"
#include "txn/calls/transaction_committer.h"
#include "txn/commit/outcome_table.h"

#include <algorithm>
#include <limits>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "objects/error_detail.h"
#include "objects/write/closure_check.h"
#include "objects/write/repository_skeleton.h"
#include "refs/directory_file_rule.h"
#include "refs/ref_backend.h"
#include "refs/ref_walk.h"
#include "storage/base/check.h"
#include "storage/status_macros.h"
#include "txn/fork_network.h"
#include "txn/format/layout.h"
#include "txn/format/not_found.h"
#include "txn/ref_selection.h"
#include "txn/staging/call_errors.h"
#include "txn/staging/file_rules.h"
#include "txn/staging/link_graph.h"
#include "txn/staging/manifest_builder.h"
#include "txn/staging/shallow_rules.h"
#include "txn/staging/transaction_internal.h"
#include "txn/staging/visible_objects.h"
#include "wal/format/note_fields.h"

namespace repotxn::txn {
namespace {

// A ref in the snapshot, declared as read.
absl::StatusOr<refs::RefValue> ReadSnapshotRef(ActiveTransaction& txn, const StagedRepository& repository,
                                               const refs::RefName& name) {
  if (repository.live == nullptr) {
    // An adoption sets aside a HEAD that is a symbolic link, and then creates it as a ref.
    if (!name.IsHead() || absl::c_linear_search(repository.created->set_aside, "HEAD")) return refs::RefValue::Absent();
    REPOTXN_ASSIGN_OR_RETURN(refs::RefName target, refs::RefName::Parse(repository.created->head_target));
    return refs::RefValue::Symbolic(std::move(target));
  }
  // An update reads its ref more than once. A step needs its own list of reads.
  std::vector<locks::DeclaredReads::OfRepository>& read = txn.reads().refs;
  if (read.empty() || read.back().id != repository.id || read.back().name != name.text() || txn.is_in_step()) {
    read.push_back({repository.id, name.text()});
  }
  return repository.live->ReadRef(name, txn.snapshot_lsn());
}

// The refs as the transaction sees them: its snapshot with its own changes. For the D/F rule, whose answers need no
// read keys: the history counts live refs above and below every created name.
class TransactionView final : public refs::ExistingRefs {
 public:
  TransactionView(const StagedRepository* repository, wal::Lsn at) : repository_(repository), at_(at) {}

  absl::StatusOr<bool> Exists(absl::string_view name) override {
    const auto parsed = refs::RefName::Parse(name);
    if (!parsed.ok()) return false;  // a prefix like "refs/heads" is no name and cannot exist
    if (repository_->present.contains(parsed->text())) return true;
    if (repository_->absent.contains(parsed->text()) || repository_->live == nullptr) return false;
    const auto value = repository_->live->ReadRef(*parsed, at_);
    if (absl::IsDataLoss(value.status())) return false;  // a file without a value is moved out of the way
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
absl::StatusOr<refs::RefValue> CheckTip(ActiveTransaction& txn, const StagedRepository& repository, const refs::RefName& name,
                                        const refs::RefValue& value) {
  if (value.is_absent()) return refs::RefValue::Absent();
  if (!value.is_object()) return value;
  REPOTXN_ASSIGN_OR_RETURN(const auto objects, ObjectsOf(txn, repository));
  const auto missing = [&]() -> absl::Status {
    REPOTXN_RETURN_IF_ERROR(CheckNotLeftToPool(txn, repository, value.oid()));
    return objects::WithDetail(objects::TipFaultError(objects::TipFaultKind::kMissing), "tip", value.oid().ToHex());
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

// The only entry of a new repository that the file calls can see.
constexpr const char* kSkeletonFile = "config";

// A path as the transaction sees it. Declares no read.
absl::StatusOr<FileState> PeekFile(const ActiveTransaction& txn, const StagedRepository& repository, const std::string& path) {
  static_assert(wal::kNoteFields == 9, "Show a staged change of files here and in ListDirectory().");
  const auto staged = repository.files.find(path);
  if (staged != repository.files.end()) return staged->second;
  if (repository.live != nullptr) return repository.live->ReadFile(path, txn.snapshot_lsn());
  // Refuses a path that is too long to be materialized, as reading a live repository does.
  REPOTXN_RETURN_IF_ERROR(layout::RepositoryDirectory(repository.id).Child(path).status());
  if (path != kSkeletonFile) return FileState{};
  return FileState{FileState::Kind::kFile, 0644,
                   std::make_shared<const std::string>(objects::SkeletonConfig(repository.format()))};
}

absl::StatusOr<FileState> ReadStagedFile(ActiveTransaction& txn, const StagedRepository& repository, const std::string& path) {
  if (repository.live != nullptr && !repository.files.contains(path)) {
    txn.reads().files.push_back({repository.id, path});
  } else {
    ++txn.changes().reads_of_staged;
  }
  return PeekFile(txn, repository, path);
}

// Stages `state` at `path`, and each missing parent as a directory, so that the parent has an operation and a lock of its
// own. Parents are not declared as read: two transactions may create the same one.
absl::Status StageWithParents(ActiveTransaction& txn, StagedRepository* repository, const std::string& path,
                              const FileState& state) {
  std::vector<std::string> missing;
  for (size_t slash = path.find('/'); slash != std::string::npos; slash = path.find('/', slash + 1)) {
    std::string parent = path.substr(0, slash);
    REPOTXN_ASSIGN_OR_RETURN(const FileState found, PeekFile(txn, *repository, parent));
    if (found.kind == FileState::Kind::kFile) {
      txn.reads().files.push_back({repository->id, std::move(parent)});
      return absl::FailedPreconditionError("a parent of the path is a file");
    }
    if (found.kind == FileState::Kind::kAbsent) missing.push_back(std::move(parent));
  }
  for (const std::string& parent : missing) REPOTXN_RETURN_IF_ERROR(CheckDirectoryCreation(parent));
  if (state.kind == FileState::Kind::kDirectory) REPOTXN_RETURN_IF_ERROR(CheckDirectoryCreation(path));
  const auto stage = [repository](const std::string& at, const FileState& next) {
    const auto [staged, is_first] = repository->files.try_emplace(at, next);
    if (!is_first) staged->second = next.After(staged->second);
  };
  for (const std::string& parent : missing) stage(parent, FileState{FileState::Kind::kDirectory, 0755, nullptr});
  stage(path, state);
  return absl::OkStatus();
}

// Only the rules for `config` depend on the ref format, so no other file declares it as read.
absl::StatusOr<RepositoryFormats> FormatsForFile(ActiveTransaction& txn, const StagedRepository& repository,
                                                 absl::string_view path) {
  RepositoryFormats formats{repository.format()};
  if (path != "config") return formats;
  REPOTXN_ASSIGN_OR_RETURN(formats.refs, RefFormatOf(txn, repository));
  return formats;
}

// Declares the refs that would block the creation of `name`. The history checks them by itself only for a creation that
// reaches the commit.
void DeclareBlockersRead(StagedChanges* changes, const RepositoryId& id, const std::string& name) {
  for (size_t slash = name.find('/'); slash != std::string::npos; slash = name.find('/', slash + 1)) {
    changes->reads.refs.push_back({id, name.substr(0, slash)});
  }
  changes->reads.ref_prefixes.push_back({id, name + "/"});
}

}  // namespace

Transaction::Transaction(TransactionCommitter* committer, std::unique_ptr<ActiveTransaction> active)
    : committer_(committer), active_(std::move(active)) {
  active_->handle_ = this;
}

Transaction::~Transaction() { Abort(); }

const TransactionId& Transaction::id() const { return active_->id(); }
wal::Lsn Transaction::snapshot_lsn() const { return active_->snapshot_lsn(); }

const absl::Status& Transaction::previous_conflict() const { return active_->attempt().previous_conflict; }

absl::Status Transaction::Extend() {
  return active_->Read([&] { return active_->ExtendSnapshot(); });
}

absl::StatusOr<RepositoryId> Transaction::OpenRepository(const RepositoryPath& path) {
  return active_->Call([&](const ActiveCall& call) -> absl::StatusOr<RepositoryId> {
    REPOTXN_RETURN_IF_ERROR(call.CheckOpen());
    call.MarkAsDeciding();
    if (active_->changes().paths.count(path.text()) == 0) {
      active_->reads().repository_paths.push_back(path.text());
    }
    REPOTXN_ASSIGN_OR_RETURN(const auto row, LookUp(*active_, path.text()));
    // No server may offer the pool of a fork network under a name of its own.
    if (!row || !row->repository || locks::IsNetworkPool(*row->repository, path.text())) {
      return RepositoryNotFound(path);
    }
    REPOTXN_RETURN_IF_ERROR(active_->Touch(*row->repository).status());
    return *row->repository;
  });
}

absl::StatusOr<refs::RefValue> Transaction::ReadRef(const RepositoryId& id, const refs::RefName& name) {
  return active_->ReadRepository(id, [&](StagedRepository* repository) -> absl::StatusOr<refs::RefValue> {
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
    if (limit <= 0) return absl::InvalidArgumentError("invalid scan limit: expected a positive number");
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

absl::StatusOr<RefSelection> SelectRefs(Transaction& transaction, const RepositoryId& id, std::vector<std::string> prefixes) {
  ActiveTransaction& txn = ActiveTransaction::Of(transaction);
  return txn.ReadRepository(id, [&](StagedRepository* repository) -> absl::StatusOr<RefSelection> {
    prefixes = refs::DisjointPrefixes(std::move(prefixes));
    absl::StatusOr<RefSelection> selection = repository->live != nullptr
                                                 ? repository->live->SelectRefs(prefixes, txn.snapshot_lsn())
                                                 : RefSelection{refs::RefList(refs::EmptyRefImage(repository->format()), prefixes)};
    if (!selection.ok()) return selection;
    std::vector<refs::RefList::Override> staged;
    for (const std::string& prefix : prefixes) {
      for (const refs::RefName& name : repository->refs.StagedNamesWith(prefix)) {
        if (!name.IsHead()) staged.push_back({name.text(), *repository->refs.Staged(name)});
      }
    }
    std::sort(staged.begin(), staged.end(), [](const auto& a, const auto& b) { return a.name < b.name; });
    selection->refs.Apply(std::move(staged));
    if (repository->live != nullptr) {
      for (std::string& prefix : prefixes) txn.reads().ref_prefixes.push_back({id, std::move(prefix)});
    }
    return selection;
  });
}

absl::Status Transaction::UpdateRef(const RepositoryId& id, const refs::RefUpdate& update) {
  const auto stage = [&]() -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(StagedRepository * repository, active_->TouchToChange(id));
    if (update.value.is_unset()) {
      return absl::InvalidArgumentError(
          "the new value of the ref is missing or has an empty object id, as after a failed merge: expected an object id, "
          "or for a deletion RefValue::Absent() or the zero id");
    }
    if (update.value.is_object() && update.value.oid().format() != repository->format()) {
      return absl::InvalidArgumentError("object id does not match the repository's object format");
    }
    ObjectId old_tip;
    const auto lookup = [&](const refs::RefName& name) -> absl::StatusOr<refs::RefValue> {
      auto value = ReadSnapshotRef(*active_, *repository, name);
      // A damaged file holds no value: writing the ref is what repairs it. That does not hold for packed-refs or a table.
      // Nor with an inventory, whose digest has the value that was lost.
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
    // The checks come first and staging last, so that an error stages nothing. They judge the name that is written.
    std::optional<refs::RefName> behind_symbolic;
    absl::StatusOr<refs::RefValue> before = current(update.name);
    if (!before.ok()) return before.status();
    if (before->is_symbolic() && !update.no_deref && !update.value.is_symbolic()) {
      if (update.value.is_absent()) {
        return absl::FailedPreconditionError(
            "the ref to delete is symbolic: expected the name of its target, or no_deref to delete the symbolic ref itself");
      }
      REPOTXN_ASSIGN_OR_RETURN(refs::ResolvedRef resolved, refs::ResolveSymbolic(update.name, current));
      behind_symbolic = std::move(resolved.name);
      before = std::move(resolved.value);
    }
    const refs::RefName& target = behind_symbolic ? *behind_symbolic : update.name;
    if (update.value.is_symbolic() && update.value.target() == target) {
      return absl::InvalidArgumentError("symbolic ref cannot point to itself");
    }
    REPOTXN_ASSIGN_OR_RETURN(const refs::RefValue& checked, CheckTip(*active_, *repository, target, update.value));
    const bool is_absent = update.value.is_absent();
    const bool is_created = !is_absent && !target.IsHead() && before->is_absent();
    if (is_created) {
      TransactionView view(repository, active_->snapshot_lsn());
      REPOTXN_ASSIGN_OR_RETURN(const auto conflict, refs::FindDirectoryFileConflict(absl::MakeConstSpan(&target, 1), {}, view));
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

absl::StatusOr<FileValue> Transaction::ReadFile(const RepositoryId& id, absl::string_view path) {
  return active_->Read([&]() -> absl::StatusOr<FileValue> {
    REPOTXN_RETURN_IF_ERROR(CheckWritablePath(path));
    REPOTXN_ASSIGN_OR_RETURN(StagedRepository * repository, active_->Touch(id));
    REPOTXN_RETURN_IF_ERROR(CheckIsNotRefStorage(*active_, *repository, path));
    REPOTXN_ASSIGN_OR_RETURN(const FileState state, ReadStagedFile(*active_, *repository, std::string(path.data(), path.size())));
    if (state.kind != FileState::Kind::kFile) return FileNotFound(id, path);
    return FileValue{*state.content, state.mode};
  });
}

absl::Status Transaction::PutFile(const RepositoryId& id, absl::string_view path, FileValue value) {
  return active_->Write([&]() -> absl::Status {
    REPOTXN_RETURN_IF_ERROR(CheckWritablePath(path));
    if ((value.mode_if_new() & ~uint32_t{0777}) != 0) return absl::InvalidArgumentError("mode of a file");
    if (static_cast<int64_t>(value.content.size()) > kFileBytesMax) {
      return absl::InvalidArgumentError("file content is larger than 64 MiB");
    }
    REPOTXN_ASSIGN_OR_RETURN(StagedRepository * repository, active_->TouchToChange(id));
    REPOTXN_RETURN_IF_ERROR(CheckIsNotRefStorage(*active_, *repository, path));
    const std::string text(path.data(), path.size());
    REPOTXN_ASSIGN_OR_RETURN(const FileState before, ReadStagedFile(*active_, *repository, text));
    if (before.kind == FileState::Kind::kDirectory) {
      return absl::FailedPreconditionError("path is a directory");
    }
    if (value.mode == FileValue::kUnsetMode) {
      const auto old_mode = before.kind == FileState::Kind::kFile ? std::optional(before.mode) : std::nullopt;
      REPOTXN_ASSIGN_OR_RETURN(value.mode, DefaultFileMode(path, value.content, old_mode));
    }
    value.mode = value.mode_if_new();
    const auto read_old = [&before] { return before.kind == FileState::Kind::kFile ? *before.content : std::string(); };
    REPOTXN_ASSIGN_OR_RETURN(const RepositoryFormats formats, FormatsForFile(*active_, *repository, path));
    REPOTXN_RETURN_IF_ERROR(CheckFileWrite(path, value.content, value.mode, formats, read_old));
    if (path == "shallow") REPOTXN_RETURN_IF_ERROR(CheckShallowChange(*active_, repository, value.content));
    return StageWithParents(
        *active_, repository, text,
        FileState{FileState::Kind::kFile, value.mode, std::make_shared<const std::string>(std::move(value.content))});
  });
}

absl::Status Transaction::RemoveFile(const RepositoryId& id, absl::string_view path) {
  return active_->Write([&]() -> absl::Status {
    REPOTXN_RETURN_IF_ERROR(CheckWritablePath(path));
    // Clearing the sharing mark only withholds objects from others, which must always be possible.
    REPOTXN_ASSIGN_OR_RETURN(StagedRepository * repository,
                             path == kSharingMarker ? active_->Touch(id) : active_->TouchToChange(id));
    REPOTXN_RETURN_IF_ERROR(CheckIsNotRefStorage(*active_, *repository, path));
    const std::string text(path.data(), path.size());
    REPOTXN_ASSIGN_OR_RETURN(const FileState before, ReadStagedFile(*active_, *repository, text));
    if (before.kind != FileState::Kind::kFile) return FileNotFound(id, path);
    REPOTXN_ASSIGN_OR_RETURN(const RepositoryFormats formats, FormatsForFile(*active_, *repository, path));
    REPOTXN_RETURN_IF_ERROR(CheckFileRemoval(path, formats));
    if (path == "shallow") REPOTXN_RETURN_IF_ERROR(CheckShallowChange(*active_, repository, ""));
    repository->files[text] = FileState{};
    return absl::OkStatus();
  });
}

absl::Status Transaction::MakeDirectory(const RepositoryId& id, absl::string_view path) {
  return active_->Write([&]() -> absl::Status {
    REPOTXN_RETURN_IF_ERROR(CheckWritablePath(path));
    REPOTXN_ASSIGN_OR_RETURN(StagedRepository * repository, active_->TouchToChange(id));
    REPOTXN_RETURN_IF_ERROR(CheckIsNotRefStorage(*active_, *repository, path));
    const std::string text(path.data(), path.size());
    // Not a declared read: making a directory that is there commutes with making it.
    REPOTXN_ASSIGN_OR_RETURN(const FileState before, PeekFile(*active_, *repository, text));
    if (before.kind == FileState::Kind::kFile) {
      active_->reads().files.push_back({id, text});
      return absl::FailedPreconditionError("path is a file");
    }
    return StageWithParents(*active_, repository, text, FileState{FileState::Kind::kDirectory, 0755, nullptr});
  });
}

absl::Status Transaction::RemoveDirectory(const RepositoryId& id, absl::string_view path) {
  return active_->Write([&]() -> absl::Status {
    REPOTXN_RETURN_IF_ERROR(CheckWritablePath(path));
    REPOTXN_ASSIGN_OR_RETURN(StagedRepository * repository, active_->TouchToChange(id));
    REPOTXN_RETURN_IF_ERROR(CheckIsNotRefStorage(*active_, *repository, path));
    const std::string text(path.data(), path.size());
    REPOTXN_ASSIGN_OR_RETURN(const FileState before, ReadStagedFile(*active_, *repository, text));
    REPOTXN_ASSIGN_OR_RETURN(const std::vector<std::string> names, ListDirectory(id, path));
    if (before.kind == FileState::Kind::kFile) return absl::FailedPreconditionError("path is a file");
    if (!names.empty()) return absl::FailedPreconditionError("directory is not empty");
    if (before.kind == FileState::Kind::kAbsent) return absl::NotFoundError("directory does not exist");
    repository->files[text] = FileState{FileState::Kind::kAbsent, 0, nullptr};
    return absl::OkStatus();
  });
}

absl::StatusOr<std::vector<std::string>> Transaction::ListDirectory(const RepositoryId& id,
                                                                   absl::string_view path) {
  return active_->Read([&]() -> absl::StatusOr<std::vector<std::string>> {
    if (!path.empty()) REPOTXN_RETURN_IF_ERROR(CheckWritablePath(path));
    REPOTXN_ASSIGN_OR_RETURN(StagedRepository * repository, active_->Touch(id));
    REPOTXN_RETURN_IF_ERROR(CheckIsNotRefStorage(*active_, *repository, path));
    std::set<std::string> names;
    if (repository->live != nullptr) {
      active_->reads().directories.push_back({id, std::string(path.data(), path.size())});
      REPOTXN_ASSIGN_OR_RETURN(const auto listed, repository->live->ListDirectory(path, active_->snapshot_lsn()));
      names.insert(listed.begin(), listed.end());
    } else if (path.empty()) {
      names.insert(kSkeletonFile);
    }
    const std::string prefix = path.empty() ? "" : absl::StrCat(path, "/");
    for (auto it = repository->files.lower_bound(prefix); it != repository->files.end(); ++it) {
      const auto& [staged, state] = *it;
      if (!absl::StartsWith(staged, prefix)) break;
      const std::string rest = staged.substr(prefix.size());
      const size_t slash = rest.find('/');
      if (state.kind != FileState::Kind::kAbsent) {
        names.insert(rest.substr(0, slash));
      } else if (slash == std::string::npos) {
        names.erase(rest);
      }
    }
    return std::vector<std::string>(names.begin(), names.end());
  });
}

absl::Status Transaction::ReadWholeRepository(const RepositoryId& id) {
  return active_->ReadRepository(id, [&](const StagedRepository* repository) -> absl::Status {
    active_->reads().whole_repositories.push_back(id);
    DeclareAllKeysRead(&active_->changes(), *repository, id);
    return absl::OkStatus();
  });
}

absl::StatusOr<bool> Transaction::ObjectExists(const RepositoryId& id, const ObjectId& oid) {
  return active_->ReadRepository(id, [&](StagedRepository* repository) -> absl::StatusOr<bool> {
    REPOTXN_ASSIGN_OR_RETURN(const auto objects, ObjectsOf(*active_, *repository));
    if (objects == nullptr) return false;
    REPOTXN_ASSIGN_OR_RETURN(const bool exists, objects->Exists(oid));
    // A purge on demand does not wait, and may have taken the directory away during the call.
    if (!exists && repository->live != nullptr) REPOTXN_RETURN_IF_ERROR(repository->live->CheckNotPurged());
    if (!exists) REPOTXN_RETURN_IF_ERROR(CheckNotLeftToPool(*active_, *repository, oid));
    if (!exists || active_->is_read_only()) return exists;
    repository->found_objects.push_back(oid);
    // Declares where it was looked for.
    REPOTXN_RETURN_IF_ERROR(LinkGraph(*active_).Chain(id).status());
    return exists;
  });
}

absl::Status Transaction::AddPack(const RepositoryId& id, std::shared_ptr<ObjectStaging> staging) {
  return active_->ChangeRepository(id, [&](StagedRepository* repository) -> absl::Status {
    auto staged = std::dynamic_pointer_cast<StagedObjects>(std::move(staging));
    if (staged == nullptr) {
      return absl::InvalidArgumentError("staged objects belong to another store");
    }
    if (staged->transaction_id() != active_->id()) {
      return absl::InvalidArgumentError("staged objects belong to another transaction");
    }
    if (staged->format() != repository->format()) {
      return absl::InvalidArgumentError("pack does not match the repository's object format");
    }
    if (!staged->has_pack()) return absl::OkStatus();
    if (repository->objects != nullptr && repository->objects != staged) {
      return absl::FailedPreconditionError("repository already has a staged pack");
    }
    REPOTXN_RETURN_IF_ERROR(staged->Seal());
    auto previous = std::exchange(repository->objects, std::move(staged));
    const size_t needed = repository->needed_objects.size();
    absl::Status checked = CheckShallowPack(*active_, repository);
    if (!checked.ok()) {
      repository->objects = std::move(previous);
      repository->needed_objects.resize(needed);
    }
    return checked;
  });
}

void Transaction::SetActor(absl::string_view actor, absl::string_view origin) {
  if (active_->is_in_step()) active_->attempt().steps.ForbidRetry();
  active_->changes().actor = std::string(actor.data(), actor.size());
  active_->changes().origin = std::string(origin.data(), origin.size());
  active_->record()->SetActor(actor, origin);
}

void Transaction::SetPushOptions(std::vector<std::string> options) {
  if (active_->is_in_step()) active_->attempt().steps.ForbidRetry();
  active_->changes().push_options = std::move(options);
}

absl::Status Transaction::RunOnceErased(absl::string_view step, absl::FunctionRef<std::any()> action,
                                        std::any* result) {
  return active_->Read([&]() -> absl::Status {
    RecordedSteps& steps = active_->attempt().steps;
    const std::string name(step.data(), step.size());
    if (!steps.Has(name)) {
      const auto run = [&] { steps.Record(name, action, &active_->changes()); };
      // An inner step must not hide what the outer one has changed so far.
      if (!steps.is_running()) {
        for (const auto& snapshot : active_->write_snapshots()) REPOTXN_RETURN_IF_ERROR(snapshot->NoteStepBegins());
      }
      REPOTXN_RETURN_IF_ERROR(AwaitStep(*active_, run));
      for (const auto& snapshot : active_->write_snapshots()) {
        if (snapshot->MayHaveChangedInStep()) steps.ForbidRetry();
      }
    }
    return steps.Use(name, result);
  });
}

absl::Status Transaction::DryRun() {
  return active_->Read([&]() -> absl::Status {
    if (ChangesNothing(active_->changes()) || REPOTXN_PLANT("check.dry_run")) return absl::OkStatus();
    REPOTXN_RETURN_IF_ERROR(active_->pipeline().refusal());
    return active_->Validate();
  });
}

absl::Status Transaction::Confirm() {
  return active_->Call([&](const ActiveCall& call) { return active_->ConfirmReads(call.HoldsSnapshot()); });
}

absl::StatusOr<std::vector<std::string>> Transaction::DescribeLocks() {
  return active_->Read([&]() -> absl::StatusOr<std::vector<std::string>> {
    PendingCommit commit;
    REPOTXN_RETURN_IF_ERROR(active_->DeriveFootprint(&commit));
    std::vector<std::string> described;
    for (const PendingCommit::Part& part : commit.parts) {
      for (const locks::Lock& lock : part.footprint.locks()) described.push_back(lock.ToString());
    }
    return described;
  });
}

namespace {

// The result of a commit that cannot start because of `why`. An earlier call may have committed the transaction.
CommitResult RefusedCommit(const ActiveTransaction& txn, const absl::Status& why) {
  CommitResult result = txn.attempt().result.value_or(NotCommitted(txn.id(), why));
  if (txn.attempt().is_detached) {
    BeginOptions same_id;
    same_id.transaction_id = txn.id();
    result = txn.outcomes().ResultOfRefusedRun(same_id, /*holds_id=*/false, why);
    if (result.outcome == CommitOutcome::kPending) result.outcome = CommitOutcome::kUnknown;
  }
  result.status = why;
  return result;
}

// Run() does this itself, after its last attempt.
CommitResult WithEarlierCommit(const ActiveTransaction& txn, CommitResult result) {
  if (txn.is_attempt()) return result;
  return ConfirmNotCommitted(std::move(result), txn.outcomes(), txn.freshness(), txn.changes().request_id,
                             txn.is_id_given() ? txn.id() : TransactionId());
}

// A replicated log rejects an entry when another node may own it, and that node may have committed the request. The thread
// of the callbacks must not wait to find out.
AsyncCommits::Callback DoubtingRejection(AsyncCommits::Callback done) {
  return [done = std::move(done)](CommitResult result) {
    if (result.outcome == CommitOutcome::kNotCommitted) result.outcome = CommitOutcome::kUnknown;
    if (done) done(result);
  };
}

}  // namespace

CommitResult Transaction::Commit() {
  const ActiveCall call(*active_);
  if (const absl::Status& open = call.CheckOpen(); !open.ok()) {
    return RefusedCommit(*active_, ReportCallError(*active_, open, /*holds_snapshot=*/false));
  }
  CommitResult result = committer_->CommitChanges(*active_);
  active_->End(result.outcome == CommitOutcome::kUnknown);
  active_->attempt().result = WithEarlierCommit(*active_, std::move(result));
  return *active_->attempt().result;
}

void Transaction::CommitAsync(std::function<void(const CommitResult&)> done) {
  AsyncCommits* const async = active_->pipeline().async();
  CommitResult result;
  result.transaction_id = active_->id();
  if (async->is_abandoned()) {
    // The store has been destroyed, so nobody else would run the callback or wait for it.
    result.status = active_->committed().root().CheckNotClosed();
    REPOTXN_DCHECK(!result.status.ok());
    return AsyncCommits::Call(done, RefusedCommit(*active_, result.status));
  }
  if (const absl::Status started = async->StartThreads(); !started.ok()) {
    result = RefusedCommit(*active_, started);
    if (!active_->has_ended()) active_->attempt().result = result;
    Abort();
    return AsyncCommits::Call(done, result);
  }
  std::unique_ptr<PendingCommit> commit;
  {
    const ActiveCall call(*active_);
    async->Enter(active_->limit());
    result.status = call.CheckOpen();
    if (result.status.ok()) {
      if (active_->is_attempt()) {
        result.status = absl::FailedPreconditionError(
            "CommitAsync() cannot be called inside Store::Run(); use Store::Begin()");
      } else {
        commit = committer_->StartCommit(*active_, &result);
      }
      if (commit == nullptr) {
        active_->attempt().result = result = WithEarlierCommit(*active_, result);
      } else if (active_->freshness() != nullptr && (active_->is_id_given() || !active_->changes().request_id.empty())) {
        done = DoubtingRejection(std::move(done));
      }
      active_->End(/*outcome_unknown=*/false);
    } else {
      result = RefusedCommit(*active_, ReportCallError(*active_, result.status, /*holds_snapshot=*/false));
    }
  }
  // From here on the callback may run and destroy this transaction.
  if (commit != nullptr) {
    async->Submit(std::move(commit), std::move(done));
  } else {
    async->Complete(std::move(done), result);
  }
}

void Transaction::Abort() {
  if (!active_->has_ended()) active_->End(false);
}

}  // namespace repotxn::txn
