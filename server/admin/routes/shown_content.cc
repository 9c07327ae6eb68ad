#include "server/admin/routes/shown_content.h"

#include <algorithm>
#include <climits>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "objects/error_detail.h"
#include "objects/format/input_errors.h"
#include "objects/read/revision.h"
#include "objects/read/tree_zip.h"
#include "protocol/fetch/fetch_policy.h"
#include "protocol/push/push_judge.h"
#include "storage/status_macros.h"
#include "txn/ref_selection.h"
#include "txn/repository_settings.h"

namespace repotxn::admin {

absl::StatusOr<ShownContent> ShownContent::Open(const Matched& matched,
                                                txn::Transaction& transaction) {
  REPOTXN_ASSIGN_OR_RETURN(const RepositoryId id, OpenOwner(matched, transaction));
  return Open(matched, transaction, id);
}

absl::StatusOr<ShownContent> ShownContent::OpenSource(
    const std::optional<std::string>& path) const {
  if (!path) return *this;
  const absl::StatusOr<txn::RepositoryPath> parsed = txn::RepositoryPath::Parse(*path);
  if (!parsed.ok()) return objects::WithDetail(parsed.status(), "field", "source");
  REPOTXN_ASSIGN_OR_RETURN(const RepositoryId id, OpenSame(*matched_, *transaction_, *parsed));
  REPOTXN_ASSIGN_OR_RETURN(ShownContent source, Open(*matched_, *transaction_, id));
  REPOTXN_RETURN_IF_ERROR(source.fetchable());
  return source;
}

absl::StatusOr<ShownContent> ShownContent::Open(const Matched& matched,
                                                txn::Transaction& transaction,
                                                const RepositoryId& id) {
  ShownContent shown(&matched, &transaction);
  shown.id_ = id;
  REPOTXN_ASSIGN_OR_RETURN(shown.git_, txn::StoredObjects::Of(transaction, shown.id_));
  REPOTXN_ASSIGN_OR_RETURN(const objects::ParsedConfig config,
                           txn::ReadSettings(transaction, shown.id_));
  REPOTXN_RETURN_IF_ERROR(config.CheckIsComplete());
  REPOTXN_ASSIGN_OR_RETURN(
      const protocol::FetchPolicy policy,
      protocol::FetchPolicy::Parse(config, {.hidden_refs = matched.call.hidden_refs}));
  shown.hidden_ = policy.hidden();
  shown.fetchable_ = policy.AdmitStateless(0);
  shown.names_programs_ = std::ranges::any_of(config.settings(), [](const auto& setting) {
    return setting.key.starts_with("filter.") || setting.key.starts_with("tar.") ||
           setting.key.starts_with("gpg.");
  });
  return shown;
}

absl::StatusOr<ObjectId> ShownContent::Resolve(const std::string& revision) const {
  REPOTXN_ASSIGN_OR_RETURN(const objects::Revision parsed, objects::ParseRevision(revision));
  const auto oid = ObjectId::FromHex(absl::AsciiStrToLower(parsed.name), git_->format());
  if (!oid.ok()) {
    // As in a fetch, an administrator sees a symbolic ref that leads to a hidden one.
    absl::Span<const std::string> targets;
    if (matched_->call.right < Right::kAdmin) targets = hidden_;
    REPOTXN_ASSIGN_OR_RETURN(const auto ref,
                             txn::FindNamedRef(*transaction_, id_, parsed.name, hidden_, targets));
    if (ref) return git_->Resolve(ref->name.text() + revision.substr(parsed.name.size()));
    if (parsed.name == "HEAD") return absl::NotFoundError("the branch of HEAD has no commit yet");
  }
  if (hidden_.empty()) return git_->Resolve(revision);
  if (oid.ok()) {
    REPOTXN_ASSIGN_OR_RETURN(const bool is_reached, IsReached(*oid));
    if (is_reached) return git_->Resolve(revision);
  }
  return absl::NotFoundError(absl::StrCat(
      "unknown revision ", objects::QuoteInput(parsed.name),
      ": expected a ref that fetches show, or the full id of a commit that one reaches"));
}

absl::StatusOr<ObjectId> ShownContent::ResolveCommit(const std::string& revision) const {
  REPOTXN_ASSIGN_OR_RETURN(const ObjectId oid, Resolve(revision));
  return git_->Resolve(oid.ToHex() + "^{commit}");
}

absl::StatusOr<bool> ShownContent::IsReached(const ObjectId& oid) const {
  // A write that read all refs itself would conflict with every push.
  REPOTXN_ASSIGN_OR_RETURN(const auto reader, BeginRead(matched_->store, matched_->call));
  REPOTXN_ASSIGN_OR_RETURN(txn::StoredObjects* const git, txn::StoredObjects::Of(*reader, id_));
  // Most ids are in the history of HEAD, which spares the list of all refs.
  REPOTXN_ASSIGN_OR_RETURN(const refs::RefValue head,
                           protocol::ReadResolved(*reader, id_, refs::RefName::Head()));
  if (head.is_object() && !objects::IsRefHidden(hidden_, "HEAD")) {
    if (head.oid() == oid) return true;
    REPOTXN_ASSIGN_OR_RETURN(const bool is_reached, git->IsReached(oid, {head.oid()}));
    if (is_reached) return true;
  }
  REPOTXN_ASSIGN_OR_RETURN(const txn::RefSelection all, txn::SelectRefs(*reader, id_, {""}));
  const std::string hex = oid.ToHex();
  std::vector<ObjectId> tips;
  const bool is_no_tip = all.refs.ForEach([&](const refs::RefList::Ref& ref) {
    const auto tip = ObjectId::FromHex(ref.peeled_hex.empty() ? ref.hex : ref.peeled_hex);
    if (!tip.ok() || objects::IsRefHidden(hidden_, ref.name)) return true;
    tips.push_back(*tip);
    return ref.hex != hex;
  });
  return is_no_tip ? git->IsReached(oid, tips) : true;
}

absl::StatusOr<std::string> ShownContent::RunGit(std::vector<std::string> arguments,
                                                 const std::string& path,
                                                 txn::GitOptions options) const {
  arguments.emplace_back("--");
  if (!path.empty()) arguments.push_back(path);
  options.environment.emplace_back("GIT_LITERAL_PATHSPECS", "1");
  options.environment.emplace_back("GIT_NO_REPLACE_OBJECTS", "1");
  // With `true`, a repository could turn replace refs on again in Git 2.39.
  options.settings.emplace_back("core.useReplaceRefs=false");
  // Whatever such a program writes has to land in the view.
  if (!names_programs_) {
    REPOTXN_ASSIGN_OR_RETURN(const auto direct, txn::EnvironmentOfLiveObjects(*transaction_, id_));
    options.environment.insert(options.environment.end(), direct.begin(), direct.end());
  }
  REPOTXN_ASSIGN_OR_RETURN(txn::GitRun run,
                           txn::RunGit(*transaction_, id_, std::move(arguments), options));
  return std::move(run.output);
}

absl::Status ShownContent::CheckFiles(const ObjectId& commit, const std::string& path,
                                      const objects::ChangeLimits& limits,
                                      std::vector<LargeFile>* large,
                                      AttributeFiles* attributes) const {
  REPOTXN_ASSIGN_OR_RETURN(const objects::TreeEntry root, git_->FindPath(commit, ""));
  return git_->ReadWith([&](objects::ObjectSource& source) {
    objects::TreeDiff diff(&source, limits);
    const auto count = [&](const std::string& at,
                           const objects::TreeDiff::Pair& pair) -> absl::Status {
      const objects::RawTreeEntry& entry = pair[1];
      const ObjectId oid = IdOfEntry(entry);
      REPOTXN_ASSIGN_OR_RETURN(const int64_t size, entry.is_blob() ? diff.CountBlob(oid) : 0);
      // The name may be a whole path. Git takes attributes from a blob of any mode.
      if (absl::EndsWith(entry.name, ".gitattributes")) {
        int64_t& known = (*attributes)[oid];
        known = std::max(known, size);
      }
      if (large == nullptr || size <= kLargeFileBytes) return absl::OkStatus();
      if (at.size() > PATH_MAX) {
        return absl::ResourceExhaustedError(absl::StrCat(
            "the path of a large file is too long: expected at most ", PATH_MAX, " bytes"));
      }
      large->push_back({at, oid, size});
      return absl::OkStatus();
    };
    return diff.Run({ObjectId(), root.oid}, path, count);
  });
}

absl::Status WithSizeCode(absl::Status status) {
  return absl::IsOutOfRange(status) ? absl::ResourceExhaustedError(status.message())
                                    : std::move(status);
}

}  // namespace repotxn::admin
