#include "server/admin/routes/shown_content.h"

#include <algorithm>
#include <array>
#include <climits>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "objects/format/input_errors.h"
#include "objects/read/cached_reader.h"
#include "objects/read/revision.h"
#include "objects/read/tree_zip.h"
#include "protocol/fetch/fetch_policy.h"
#include "protocol/fetch/fetch_reader.h"
#include "protocol/push/push_judge.h"
#include "refs/ref_reader.h"
#include "storage/status_macros.h"
#include "txn/ref_selection.h"
#include "txn/repository_settings.h"

namespace repotxn::admin {
namespace {

// Counts what differs between two trees, and stops at the limits.
class ChangeCount {
 public:
  // The entries of one name in both trees. An absent one has an empty id.
  using Pair = std::array<objects::TreeEntry, 2>;

  ChangeCount(std::shared_ptr<objects::ObjectLookup> lookup, const ChangeLimits& limits,
              std::vector<LargeFile>* large, AttributeFiles* attributes)
      : reader_(std::move(lookup)), limits_(limits), large_(large), attributes_(attributes) {}

  absl::Status Run(const Pair& roots) {
    for (open_ = {{roots, 0}}; !open_.empty();) {
      const auto [pair, parent_bytes] = std::move(open_.back());
      open_.pop_back();
      // The walk is depth-first, so the last path begins with that of the parent.
      path_.resize(parent_bytes);
      absl::StrAppend(&path_, path_.empty() ? "" : "/", pair[pair[0].oid.empty() ? 1 : 0].name);
      REPOTXN_RETURN_IF_ERROR(Visit(pair));
      if (entries_ <= limits_.entries && bytes_ <= limits_.bytes) continue;
      return absl::ResourceExhaustedError(absl::StrCat(
          "the ", limits_.what, " is too large: expected at most ", limits_.entries,
          " files and directories of ", limits_.bytes >> 20, " MiB; ask for a path, or clone"));
    }
    return absl::OkStatus();
  }

 private:
  absl::Status Visit(const Pair& pair) {
    std::array<ObjectId, 2> trees;
    for (size_t side = 0; side < pair.size(); ++side) {
      const objects::TreeEntry& entry = pair[side];
      if (entry.oid.empty()) continue;
      // The name may be a whole path. Git takes attributes from a blob of any mode.
      const bool has_attributes =
          attributes_ != nullptr && absl::EndsWith(entry.name, ".gitattributes");
      if (has_attributes) attributes_->emplace(entry.oid, 0);
      if (entry.mode == objects::EntryMode::kSubmodule) continue;
      REPOTXN_ASSIGN_OR_RETURN(const objects::ObjectInfo info,
                               objects::MustExist(reader_.Info(entry.oid)));
      bytes_ += info.size;
      if (large_ != nullptr && info.type == objects::ObjectType::kBlob &&
          info.size > kLargeFileBytes) {
        if (path_.size() > PATH_MAX)
          return absl::ResourceExhaustedError(absl::StrCat(
              "the path of a large file is too long: expected at most ", PATH_MAX, " bytes"));
        large_->push_back({path_, entry.oid, info.size});
      }
      if (has_attributes) (*attributes_)[entry.oid] = info.size;
      if (entry.mode == objects::EntryMode::kDirectory) trees[side] = entry.oid;
    }
    const auto add = [&](const std::array<objects::RawTreeEntry, 2>& entries) {
      if (objects::IsSameEntry(entries[0], entries[1])) return true;
      const auto copy = [](const objects::RawTreeEntry& raw) -> objects::TreeEntry {
        return {std::string(raw.name), objects::EntryMode{raw.standard_mode()}, IdOfEntry(raw)};
      };
      open_.emplace_back(Pair{copy(entries[0]), copy(entries[1])}, path_.size());
      return ++entries_ <= limits_.entries;
    };
    protocol::LookupSource source(&reader_.lookup());
    return objects::ZipTrees(source, trees, add).status();
  }

  objects::CachedReader reader_;
  const ChangeLimits& limits_;
  std::vector<LargeFile>* const large_;
  AttributeFiles* const attributes_;
  std::vector<std::pair<Pair, size_t>> open_;  // Each with the length of its parent's path.
  std::string path_;
  int64_t entries_ = 0;
  int64_t bytes_ = 0;
};

}  // namespace

absl::StatusOr<ShownContent> ShownContent::Open(const Matched& matched,
                                                txn::Transaction& transaction) {
  ShownContent shown(&matched, &transaction);
  REPOTXN_ASSIGN_OR_RETURN(shown.id_, OpenOwner(matched, transaction));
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
    REPOTXN_ASSIGN_OR_RETURN(const auto ref,
                             txn::FindNamedRef(*transaction_, id_, parsed.name, hidden_));
    REPOTXN_ASSIGN_OR_RETURN(const bool is_shown, ref ? IsShown(ref->name) : false);
    if (is_shown) return git_->Resolve(ref->name.text() + revision.substr(parsed.name.size()));
    if (!ref && parsed.name == "HEAD")
      return absl::NotFoundError("the branch of HEAD has no commit yet");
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

absl::StatusOr<bool> ShownContent::IsShown(const refs::RefName& name) const {
  if (hidden_.empty() || matched_->call.right >= Right::kAdmin) return true;
  const auto read = [this](const refs::RefName& hop) { return transaction_->ReadRef(id_, hop); };
  REPOTXN_ASSIGN_OR_RETURN(const refs::ResolvedRef end, refs::ResolveSymbolic(name, read));
  return !objects::IsRefHidden(hidden_, end.name.view());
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

absl::Status ShownContent::CheckChanges(const ObjectId& from, const ObjectId& to,
                                        const std::string& path, const ChangeLimits& limits,
                                        std::vector<LargeFile>* large,
                                        AttributeFiles* attributes) const {
  ChangeCount::Pair roots;
  for (size_t side = 0; side < roots.size(); ++side) {
    absl::StatusOr<objects::TreeEntry> entry = git_->FindPath(side == 0 ? from : to, path);
    if (absl::IsNotFound(entry.status())) continue;
    REPOTXN_ASSIGN_OR_RETURN(roots[side], std::move(entry));
    roots[side].name = path;
  }
  REPOTXN_ASSIGN_OR_RETURN(const auto lookup, git_->Lookup());
  return ChangeCount(lookup, limits, large, attributes).Run(roots);
}

absl::Status WithSizeCode(absl::Status status) {
  return absl::IsOutOfRange(status) ? absl::ResourceExhaustedError(status.message())
                                    : std::move(status);
}

}  // namespace repotxn::admin
