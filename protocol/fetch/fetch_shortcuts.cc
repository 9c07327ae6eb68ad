#include "protocol/fetch/fetch_shortcuts.h"

#include <algorithm>
#include <utility>

#include "absl/container/flat_hash_set.h"
#include "absl/hash/hash.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "objects/child/git_program.h"
#include "protocol/fetch/fetch_policy.h"
#include "protocol/fetch/fetch_request.h"
#include "protocol/fetch/git_search.h"
#include "protocol/wire/ref_completer.h"
#include "storage/base/checksum.h"
#include "storage/clock.h"
#include "storage/os/descriptor.h"
#include "storage/status_macros.h"
#include "txn/current_answers.h"
#include "txn/ref_selection.h"
#include "txn/repository_settings.h"
#include "txn/stored_objects.h"

namespace repotxn::protocol {
namespace {

PackCache::Limits PackCacheLimits(const UploadPackOptions& options) {
  PackCache::Limits limits = {.bytes_max = options.cache_bytes_max,
                              .age_max = options.cache_duration};
  limits.files_of_process_max = static_cast<size_t>(storage::DescriptorsMax() / 16);
  return limits;
}

// Whether each want is the value of a ref that the client may see.
absl::StatusOr<bool> AreVisibleTips(txn::Transaction& transaction, const RepositoryId& id,
                                    const FetchPolicy& policy, const std::vector<ObjectId>& wants) {
  absl::flat_hash_set<std::string> missing;
  for (const ObjectId& want : wants) missing.insert(want.ToHex());
  const auto visit = [&](const refs::RefList::Ref& ref) {
    if (missing.contains(ref.hex) && !objects::IsRefHidden(policy.hidden(), ref.name))
      missing.erase(ref.hex);
    return !missing.empty();
  };
  refs::RefList::Override head{"HEAD", {}};
  REPOTXN_ASSIGN_OR_RETURN(head.value, transaction.ReadRef(id, refs::RefName::Head()));
  REPOTXN_RETURN_IF_ERROR(RefCompleter(transaction, id, /*peel=*/false).Complete(&head));
  if (head.value.is_object()) visit({head.name, head.value.oid().ToHex(), "", ""});
  // Most wants are branches or tags, while most refs of a large repository are neither.
  for (const char* const prefix : {"refs/heads/", "refs/tags/", "refs/"}) {
    if (missing.empty()) break;
    REPOTXN_ASSIGN_OR_RETURN(const auto selection, txn::SelectRefs(transaction, id, {prefix}));
    selection.refs.ForEach(visit);
  }
  return missing.empty();
}

// Before 2.40, Git tells the client that it ignores a pool's bitmap, and gives its path on the
// server.
bool WouldWarnOfSecondBitmap(const objects::ObjectLookup& lookup) {
  const std::vector<objects::SharedPackSet> chain = lookup.sets();
  if (chain.size() < 2) return false;
  const auto first = objects::BitmappedPacks::Find(lookup).value_or(std::nullopt);
  return first && !first->IsWithin(chain.back()->objects) &&
         !objects::RequireGit({2, 40}, "a second bitmap").ok();
}

// The server's own response, or Git's if that fails before its first byte. Nothing happens before
// the first Read(), so identical requests that meet in the cache do the work once.
class OwnOrGitOutput final : public FetchOutput {
 public:
  OwnOrGitOutput(OwnFetches* fetches, const FetchShortcut& shortcut,
                 std::unique_ptr<FetchOutput> git, std::atomic<int64_t>* answered)
      : fetches_(fetches), fetch_(shortcut.resolved), git_(std::move(git)), answered_(answered) {}

  // Does that work now, and returns whether Git is not needed.
  bool Prepare() {
    if (!std::exchange(is_prepared_, true)) own_ = fetches_->Stream(*fetch_).value_or(nullptr);
    if (own_ != nullptr) fetch_ = nullptr;
    return own_ != nullptr;
  }

  absl::StatusOr<size_t> Read(absl::Span<char> buffer, absl::Time deadline) override {
    if (!Prepare()) return ReadFromGit(buffer, deadline);
    absl::StatusOr<size_t> size = own_->Read(buffer, deadline);
    if (size.ok() && !std::exchange(has_answered_, true)) ++*answered_;
    if (has_answered_ || absl::IsDeadlineExceeded(size.status())) return size;
    own_.reset();
    return git_->Read(buffer, deadline);
  }

 private:
  // Only the waits for Git count as its cost, not those for the client.
  absl::StatusOr<size_t> ReadFromGit(absl::Span<char> buffer, absl::Time deadline) {
    const absl::Duration begun = storage::MonotonicNow();
    absl::StatusOr<size_t> size = git_->Read(buffer, deadline);
    git_time_ += storage::MonotonicNow() - begun;
    if (size.ok() && *size == 0 && fetch_ != nullptr)
      fetches_->Charge(*std::exchange(fetch_, nullptr), git_time_);
    return size;
  }

  OwnFetches* const fetches_;
  std::shared_ptr<const ResolvedFetch> fetch_;
  // It holds a snapshot, which keeps the packs of `own_` too.
  const std::unique_ptr<FetchOutput> git_;
  std::unique_ptr<FetchOutput> own_;
  std::atomic<int64_t>* const answered_;
  bool is_prepared_ = false;
  bool has_answered_ = false;
  absl::Duration git_time_;
};

}  // namespace

struct FetchShortcuts::View {
  std::unique_ptr<txn::Transaction> transaction;
  RepositoryId id;
  txn::StoredObjects* objects = nullptr;
  // Empty if a commit has just changed the repository.
  std::string version;
};

FetchShortcuts::FetchShortcuts(txn::Store* store, storage::Clock* clock,
                               const UploadPackOptions& options)
    : store_(store),
      has_cache_(options.cache_bytes_max > 0),
      cache_(clock, PackCacheLimits(options)) {}

absl::StatusOr<FetchShortcuts::View> FetchShortcuts::OpenView(const txn::RepositoryPath& path) {
  txn::BeginOptions begin = txn::LocalReading();
  View view;
  REPOTXN_ASSIGN_OR_RETURN(view.transaction, store_->Begin(begin));
  REPOTXN_ASSIGN_OR_RETURN(view.id, view.transaction->OpenRepository(path));
  REPOTXN_ASSIGN_OR_RETURN(view.objects, txn::StoredObjects::Of(*view.transaction, view.id));
  view.version = view.objects->Version().value_or("");
  return view;
}

std::string FetchShortcuts::CurrentVersion(const Request& request) {
  const absl::StatusOr<View> view = OpenView(request.path);
  return view.ok() ? view->version : "";
}

absl::StatusOr<PackerOptions> FetchShortcuts::PackerFor(const txn::RepositoryPath& path,
                                                        Version version, absl::string_view input) {
  REPOTXN_ASSIGN_OR_RETURN(const View view, OpenView(path));
  REPOTXN_ASSIGN_OR_RETURN(const auto packs, txn::ListPackDeltas(*view.transaction, view.id));
  REPOTXN_ASSIGN_OR_RETURN(const auto lookup, view.objects->Lookup());
  PackerOptions packer{.is_silent = WouldWarnOfSecondBitmap(*lookup)};
  if (!HasJoinedPacks(packs)) return packer;
  const FetchRequest request =
      ParseFetchRequest(input, version, view.objects->format(), /*accepts_session_id=*/true)
          .value_or(FetchRequest());
  packer.searches_deltas =
      IsMostlyUnsearched(packs) || AsksOnlyForUnsearched(request, packs, *lookup);
  return packer;
}

std::string FetchShortcuts::DamageVersion() {
  // Git copies damaged objects unchecked, and a repair is not a commit.
  const txn::ScrubOverview scrub = store_->ScrubStatus();
  return absl::StrCat(" ", scrub.repositories_damaged, " ", scrub.files_repaired);
}

absl::Status FetchShortcuts::Search(const Request& request, absl::string_view input,
                                    const std::string* session_version, FetchShortcut* shortcut) {
  REPOTXN_ASSIGN_OR_RETURN(shortcut->files, txn::KeepFilesInProcess(*store_, request.path));
  REPOTXN_ASSIGN_OR_RETURN(const View view, OpenView(request.path));
  REPOTXN_ASSIGN_OR_RETURN(const objects::ParsedConfig config,
                           txn::ReadSettings(*view.transaction, view.id));
  REPOTXN_RETURN_IF_ERROR(config.CheckIsComplete());
  REPOTXN_ASSIGN_OR_RETURN(const FetchPolicy policy,
                           FetchPolicy::Read(*view.transaction, view.id, config, request));
  if (session_version == nullptr) {
    REPOTXN_RETURN_IF_ERROR(policy.AdmitStateless(input.size()));
  } else if (view.version.empty() || view.version != *session_version) {
    return absl::OkStatus();
  }
  REPOTXN_ASSIGN_OR_RETURN(const bool has_session_ids, config.Bool("transfer.advertisesid", false));
  std::optional<FetchRequest> fetch =
      ParseFetchRequest(input, request.version, view.objects->format(), has_session_ids);
  if (!fetch) return absl::OkStatus();
  shortcut->lsn = view.transaction->snapshot_lsn();

  if (policy.needs_git() || (fetch->omits_blobs && !policy.allows_all_filters()))
    fetch->is_plain = false;
  // Version 2 may want any object. Before it, Git accepts a visible tip under all settings, and is
  // left to judge the other wants. This precedes the cache, whose plain responses outlast the refs.
  if (fetch->is_plain && request.version != Version::kV2) {
    REPOTXN_ASSIGN_OR_RETURN(fetch->is_plain,
                             AreVisibleTips(*view.transaction, view.id, policy, fetch->wants));
  }
  if (auto resolved = ResolvedFetch::Of(*view.transaction, view.id, *fetch); resolved.ok()) {
    resolved->files = shortcut->files;
    if (auto response = own_.Answer(*resolved); response.ok()) {
      shortcut->response = *std::move(response);
      ++answered_;
      return absl::OkStatus();
    }
    REPOTXN_ASSIGN_OR_RETURN(resolved->packs, txn::ListPackDeltas(*view.transaction, view.id));
    shortcut->resolved = std::make_shared<ResolvedFetch>(*std::move(resolved));
  }
  if (!has_cache_ || (shortcut->resolved == nullptr && view.version.empty()))
    return absl::OkStatus();
  const std::string damage = DamageVersion();
  shortcut->version = view.version + damage;
  // The hidden refs decide which wants Git accepts. A pattern cannot hold a newline.
  PackCache::Key key = {
      view.id.ToHex(), shortcut->version,
      absl::StrCat(static_cast<int>(request.version), storage::Sha256(fetch->canonical),
                   storage::Sha256(absl::StrJoin(policy.overrides(), "\n")))};
  if (shortcut->resolved != nullptr) {
    // Under a name of their own, these are not dropped with the responses of an old version.
    key.repository += " plain";
    key.version = storage::Sha256(objects::FormatConfig(config.settings())) + damage;
    key.request += shortcut->resolved->Digest();
  }
  shortcut->wants = std::move(fetch->wants);
  shortcut->cached = cache_.Find(key);
  shortcut->key = std::move(key);
  return absl::OkStatus();
}

FetchShortcut FetchShortcuts::Find(const Request& request, absl::string_view input,
                                   const std::string* session_version) {
  FetchShortcut shortcut;
  // The ordinary path meets the same error and reports it.
  if (!Search(request, input, session_version, &shortcut).ok()) return {};
  return shortcut;
}

absl::StatusOr<bool> FetchShortcuts::MayCache(const Request& request,
                                              const FetchShortcut& shortcut) {
  // An unchanged version proves that the snapshot shows it.
  REPOTXN_ASSIGN_OR_RETURN(const View view, OpenView(request.path));
  if (view.version.empty() || view.version + DamageVersion() != shortcut.version) return false;
  // Git also finds pruned objects for as long as older readers keep their packs on disk.
  REPOTXN_ASSIGN_OR_RETURN(const auto lookup, view.objects->Lookup());
  for (const ObjectId& want : shortcut.wants) {
    REPOTXN_ASSIGN_OR_RETURN(const bool exists, lookup->Exists(want));
    if (!exists) return false;
  }
  return true;
}

bool FetchShortcuts::IsRepeated(const PackCache::Key& key) {
  const size_t hash = absl::Hash<PackCache::Key>()(key);
  return recent_keys_[hash % recent_keys_.size()].exchange(hash) == hash;
}

std::unique_ptr<FetchOutput> FetchShortcuts::Share(const Request& request,
                                                   const FetchShortcut& shortcut,
                                                   const txn::SnapshotDirectory& snapshot,
                                                   std::unique_ptr<FetchOutput> output) {
  const bool may_cache = shortcut.key && MayCache(request, shortcut).value_or(false);
  if (shortcut.resolved != nullptr) {
    auto own = std::make_unique<OwnOrGitOutput>(&own_, shortcut, std::move(output), &answered_);
    // Storing a copy of stored packs costs as much as making it, which pays only if it is repeated.
    const bool is_copy = !shortcut.resolved->request.is_shallow();
    if (may_cache && is_copy && !IsRepeated(*shortcut.key) && own->Prepare()) return own;
    output = std::move(own);
  }
  if (!may_cache) return output;
  return cache_.Add(*shortcut.key, snapshot.absolute_path(), std::move(output));
}

FetchMetrics FetchShortcuts::Metrics() const {
  FetchMetrics metrics = {.answered_in_process = answered_};
  cache_.AddTo(&metrics);
  return metrics;
}

}  // namespace repotxn::protocol
