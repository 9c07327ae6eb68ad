#include "txn/commit/commit_pipeline.h"

#include <algorithm>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "locks/check_result.h"
#include "locks/derivation.h"
#include "storage/base/check.h"
#include "storage/base/unknown_outcome.h"
#include "storage/log.h"
#include "storage/status_macros.h"
#include "txn/commit/conflict_reporter.h"
#include "txn/commit/feature_level.h"
#include "txn/format/catalogue.h"
#include "txn/format/transaction_id.h"
#include "txn/history/history_row.h"
#include "txn/read_only.h"
#include "wal/format/format_level.h"
#include "wal/format/manifest_codec.h"

namespace repotxn::txn {

CommitResult NotCommitted(const TransactionId& id, absl::Status why) {
  CommitResult result;
  result.transaction_id = id;
  result.status = std::move(why);
  return result;
}

CommitPipeline::CommitPipeline(StoreRoot* root, CommittedState* state, NodeRole* role,
                               PayloadManager* payloads, EntryApplier* applier,
                               std::unique_ptr<wal::Replicator> log, const wal::LogTail& tail,
                               wal::LogQueue::Options queue)
    : root_(root),
      state_(state),
      role_(role),
      payloads_(payloads),
      replicator_(std::move(log)),
      partitions_(std::make_unique<PartitionTable>(tail.last)) {
  queue.clock = root_->clock();
  queue.is_shared = !role_->is_only_copy();
  queue.durable_observer = [this](wal::Lsn lsn) {
    log_syncs_.fetch_add(1, std::memory_order_relaxed);
    state_->publisher()->OnDurable(lsn);
  };
  queue_ = std::make_unique<wal::LogQueue>(replicator_.get(), tail, std::move(queue));
  if (const absl::Status outside = role_->CheckNotOutsideCluster(); !outside.ok()) Suspend(outside);
  if (role_->is_replica()) freshness_ = std::make_unique<Freshness>(root_, queue_.get());
  Committer::Options committer;
  committer.admission.queue_max = root_->options().admission_queue_max;
  committer.admission.in_flight_max = root_->options().commits_in_flight_max;
  committer.clock = root_->clock();
  committer.set_time = std::bind_front(&CommitPipeline::SetEntryTime, this);
  committer_ = std::make_unique<Committer>(
      queue_.get(), state_->publisher(), state_->registry(),
      [applier](const PendingCommit& commit) { applier->ApplyCommitted(commit); },
      [this] { return replicator_->PrepareSpace(); }, committer);
  async_ = std::make_unique<AsyncCommits>(
      committer_.get(), AsyncCommits::Options{root_->options().background_thread,
                                              root_->options().commits_in_flight_max});
}

absl::Status CommitPipeline::SplitFootprint(const wal::Manifest& manifest,
                                            const locks::DeclaredReads& reads,
                                            PendingCommit* commit) {
  std::map<RepositoryId, wal::PartitionId> created;
  for (const wal::Operation& operation : manifest.operations) {
    if (const auto* create = std::get_if<wal::CreateRepository>(&operation)) {
      created[create->id] = create->partition;
    }
  }
  absl::Status unknown_repository;
  const wal::Lsn at = commit->snapshot_lsn;
  std::shared_ptr<RepositoryState> last;  // Most transactions ask about one repository only.
  const auto state_of = [&](const RepositoryId& id) {
    if (last == nullptr || last->id() != id) last = state_->repositories()->Find(id);
    return last.get();
  };
  const auto path_of = [&](const RepositoryId& id) -> std::optional<std::string> {
    const auto row = state_->RowOf(id, at);
    unknown_repository.Update(row.status());
    if (!row.ok() || !*row || (*row)->is_removed()) return std::nullopt;
    return (*row)->path;
  };
  const auto alternates_of = [&](const RepositoryId& id) {
    if (created.contains(id)) return std::vector<RepositoryId>();
    RepositoryState* const state = state_of(id);
    auto alternates =
        state != nullptr ? state_->AlternatesOf(state, at) : state_->AlternatesOf(id, at);
    unknown_repository.Update(alternates.status());
    return alternates.ok() ? *std::move(alternates) : std::vector<RepositoryId>();
  };
  const auto is_group = [&](absl::string_view path) {
    const auto row = state_->LookUpPath(path, at);
    unknown_repository.Update(row.status());
    return row.ok() && *row && !(*row)->repository;
  };
  // By reference, so that the functions allocate nothing.
  const locks::RepositoryFacts facts{std::cref(path_of), std::cref(alternates_of),
                                     std::cref(is_group)};
  static_assert(locks::kReadOnlySwitchPath == kReadOnlyMarker);
  std::vector<locks::Lock> derived = locks::DeriveLocks(manifest, reads, facts);
  locks::GroupByPartition(
      std::move(derived),
      [&](const RepositoryId& id) {
        const auto it = created.find(id);
        if (it != created.end()) return it->second;
        if (const RepositoryState* state = state_of(id)) return state->partition();
        const auto row = state_->RowOf(id, at);
        if (row.ok() && *row) return (*row)->partition;
        unknown_repository.Update(
            row.ok() ? absl::InternalError("footprint refers to an unknown repository")
                     : row.status());
        return wal::kNameSpacePartition;
      },
      [&](wal::PartitionId id, std::vector<locks::Lock> group) {
        std::shared_ptr<Partition> pin = partitions_->Pin(id);
        commit->parts.push_back({pin.get(), locks::Footprint(std::move(group)), std::move(pin)});
      });
  return unknown_repository;
}

absl::Status CommitPipeline::RequireFormatLevel(wal::FormatLevel level) {
  if (level <= wal::kBaseFormatLevel) return absl::OkStatus();
  // A node that cannot commit must not raise anything.
  REPOTXN_RETURN_IF_ERROR(refusal());
  REPOTXN_RETURN_IF_ERROR(role_->AgreeOnFormatLevel(level));
  if (role_->is_replica() || level <= noted_feature_level_.load())
    return root_->RaiseFormatLevel(level);
  const storage::MutexLock lock(&feature_mutex_);
  REPOTXN_RETURN_IF_ERROR(RaiseFeatureLevel(*state_->metadata(), level));
  REPOTXN_RETURN_IF_ERROR(root_->RaiseFormatLevel(level));
  noted_feature_level_.store(std::max(noted_feature_level_.load(), level));
  return absl::OkStatus();
}

absl::Status CommitPipeline::TakeOptionalLevel(wal::FormatLevel level) {
  if (role_->is_replica()) {
    absl::Status agreed = role_->AgreeOnOptionalLevel(level);
    // A node that is too old for the compact format still reads inventories and the journal.
    if (absl::IsFailedPrecondition(agreed) && level > wal::kJournalFormatLevel &&
        root_->format_level() < wal::kJournalFormatLevel)
      agreed.Update(role_->AgreeOnOptionalLevel(wal::kJournalFormatLevel));
    return agreed;
  }
  REPOTXN_DCHECK(level == wal::kCompactFormatLevel);
  const storage::MutexLock lock(&feature_mutex_);
  const wal::FormatLevel stored = root_->format_level();
  if (stored >= level) return absl::OkStatus();
  // A write that fails for lack of space would stop the metadata store for a mere optimization.
  REPOTXN_RETURN_IF_ERROR(root_->space()->CheckNotFull());
  REPOTXN_RETURN_IF_ERROR(WriteFeatureLevel(*state_->metadata(), stored));
  return root_->RaiseFormatLevel(level);
}

bool CommitPipeline::IsLevelPauseOver() const {
  return absl::ToInt64Nanoseconds(root_->clock()->Monotonic()) >= optional_level_due_ns_.load();
}

bool CommitPipeline::IsOptionalLevelDue(const PendingCommit& commit) const {
  if (is_compact_.load(std::memory_order_acquire)) return false;
  const wal::FormatLevel level = root_->format_level();
  const bool may_raise = !commit.is_of_store && level < root_->optional_level();
  return (may_raise || level >= wal::kCompactFormatLevel) && IsLevelPauseOver();
}

bool CommitPipeline::TryOptionalLevel() {
  constexpr absl::Duration kPauseMin = absl::Seconds(10);
  const wal::FormatLevel before = root_->format_level();
  const wal::FormatLevel level = std::max(before, root_->optional_level());
  int64_t due = optional_level_due_ns_.load();
  const absl::Duration begun = root_->clock()->Monotonic();
  if (absl::ToInt64Nanoseconds(begun) < due ||
      !optional_level_due_ns_.compare_exchange_strong(due, std::numeric_limits<int64_t>::max()))
    return false;
  if (!TakeOptionalLevel(level).ok()) {
    // A silent node costs a timeout each time, which few commits should have to wait for.
    const absl::Duration spent = root_->clock()->Monotonic() - begun;
    optional_level_due_ns_.store(absl::ToInt64Nanoseconds(begun + std::max(kPauseMin, 30 * spent)));
    return false;
  }
  REPOTXN_DCHECK(root_->format_level() >= level);
  if (level < wal::kCompactFormatLevel) {
    // Another owner may yet raise this node, which then uses the compact format too.
    optional_level_due_ns_.store(due);
    return false;
  }
  // Nobody takes a store without entries back to an earlier release.
  if (before < level && state_->committed_lsn() > wal::Lsn::Zero()) {
    storage::LogInfo(absl::StrCat("raised the store to format level ", wal::kCompactFormatLevel,
                                  ", which release 0.7.0 cannot open"));
  }
  is_compact_.store(true, std::memory_order_release);
  return true;
}

std::string CommitPipeline::EncodeForLog(const wal::Manifest& manifest) const {
  return is_compact_.load() ? wal::EncodeCompactManifest(manifest) : wal::EncodeManifest(manifest);
}

bool CommitPipeline::MayLogInventories() const {
  return !root_->writes_as_first_release() && refusal().ok() &&
         (root_->format_level() >= wal::kInventoryFormatLevel || IsLevelPauseOver());
}

absl::Status CommitPipeline::ForeseeRefusal(const PendingCommit& commit) {
  // On a follower the dry run would report a conflict, so this comes first.
  REPOTXN_RETURN_IF_ERROR(refusal());
  REPOTXN_RETURN_IF_ERROR(commit.limit.Check());
  if (committer_->is_draining()) return absl::UnavailableError("store is closing");
  return committer_->DryRun(commit);
}

absl::StatusOr<bool> CommitPipeline::RaiseLevelsFor(const EntryLevels& levels,
                                                    PendingCommit* commit) {
  const wal::FormatLevel needed = levels.has_optional_inventories
                                      ? std::max(levels.required, wal::kInventoryFormatLevel)
                                      : levels.required;
  const wal::FormatLevel level = root_->format_level();
  bool wants_optional = IsOptionalLevelDue(*commit);
  if (needed > level || wants_optional) {
    if (absl::Status refused = ForeseeRefusal(*commit); !refused.ok()) {
      if (needed > level) return refused;
      // The reservation finds the same, and also tells the next attempt where to stand in line.
      wants_optional = false;
    }
  }
  // This is the only raise that can refuse the commit, so it is the first.
  REPOTXN_RETURN_IF_ERROR(RequireFormatLevel(levels.required));
  const bool has_become_compact = wants_optional && TryOptionalLevel();
  // This node's level is not enough, because an interrupted agreement may have raised it alone.
  if (levels.has_optional_inventories && (root_->format_level() < wal::kInventoryFormatLevel ||
                                          !RequireFormatLevel(wal::kInventoryFormatLevel).ok()))
    return false;
  // An entry is valid in either encoding, and one in a payload file is not worth sending again.
  if (has_become_compact && !commit->prepared.body_is_payload()) {
    REPOTXN_ASSIGN_OR_RETURN(const wal::Manifest manifest,
                             wal::DecodeManifest(commit->prepared.body));
    REPOTXN_ASSIGN_OR_RETURN(commit->prepared, wal::PrepareCompactEntry(manifest));
  }
  return true;
}

absl::Status CommitPipeline::PrepareManifest(const wal::Manifest& manifest,
                                             const locks::DeclaredReads& reads,
                                             std::shared_ptr<TransactionPayload>* payload,
                                             PendingCommit* commit) {
  if (absl::Status valid = ValidateOwnManifest(manifest); !valid.ok()) {
    return absl::InternalError(absl::StrCat("staged a malformed manifest: ", valid.message()));
  }
  auto prepared = is_compact_.load(std::memory_order_acquire) ? wal::PrepareCompactEntry(manifest)
                                                              : wal::PrepareEntry(manifest);
  // A record may fill a quarter of a segment. Nobody can make a prune, a fork or a purge smaller.
  constexpr int64_t kRecordHeadersBytesMax = 1024;
  const int64_t room = root_->options().segment_bytes / 4 - kRecordHeadersBytesMax;
  if (absl::IsResourceExhausted(prepared.status()) ||
      (prepared.ok() && std::ssize(prepared->body) > room &&
       !REPOTXN_PLANT("rest.purge_too_large"))) {
    // Too large to stand in the record: the manifest itself travels as a payload file.
    REPOTXN_RETURN_IF_ERROR(wal::CheckManifestLimits(wal::EncodedManifestBytes(manifest),
                                                     std::ssize(manifest.operations)));
    const std::string encoded = EncodeForLog(manifest);
    if (*payload == nullptr) *payload = payloads_->Of(manifest.transaction_id);
    REPOTXN_ASSIGN_OR_RETURN(const wal::PayloadFile body, (*payload)->AddBytes(encoded));
    prepared = wal::PreparePayloadEntry(manifest.transaction_id, body);
  }
  if (!prepared.ok()) return prepared.status();
  commit->id = manifest.transaction_id;
  commit->prepared = *std::move(prepared);
  REPOTXN_RETURN_IF_ERROR(SplitFootprint(manifest, reads, commit));
  if (*payload == nullptr) return absl::OkStatus();
  return StagePayload(commit->id, **payload);
}

absl::Status CommitPipeline::StagePayload(const TransactionId& id, TransactionPayload& payload) {
  REPOTXN_RETURN_IF_ERROR(payload.Seal());
  std::vector<wal::PayloadFile> files = payload.files();
  if (files.empty()) return absl::OkStatus();
  const absl::Duration begun = root_->clock()->Monotonic();
  absl::Status staged = replicator_->StagePayload(id, files);
  // The commits whose payload has travelled together arrive here together, and share the sync.
  if (staged.ok()) staged = payload.AwaitJournal();
  payload_times_.Add(root_->clock()->Monotonic() - begun);
  return staged;
}

absl::Status CommitPipeline::SetEntryTime(absl::Time time, PendingCommit* commit) {
  // A waiting commit does not keep its manifest, which can be large.
  wal::PreparedEntry& entry = commit->prepared;
  std::string encoded = entry.body;
  if (entry.body_is_payload()) {
    REPOTXN_ASSIGN_OR_RETURN(encoded, payloads_->store()->Read(commit->id, entry.body_payload));
  }
  REPOTXN_ASSIGN_OR_RETURN(wal::Manifest manifest, wal::DecodeManifest(encoded));
  manifest.created_at = time;
  // A purge names the time of the deletion, and a release has both in one entry.
  std::set<RepositoryId> deleted;
  for (wal::Operation& operation : manifest.operations) {
    auto* const removal = std::get_if<wal::RemoveRepository>(&operation);
    if (removal == nullptr) continue;
    if (!removal->purge) {
      deleted.insert(removal->id);
    } else if (deleted.contains(removal->id)) {
      removal->facts.removed_at_ns = absl::ToUnixNanos(time);
    }
  }
  EntryEffects& effects = commit->effects;
  effects.created_at = time;
  effects.keys = ChangesBesideOutcome(manifest);
  effects.outcome = OutcomeRowOf(manifest);
  if (!effects.history.empty()) effects.history = EncodeEntryHistory(manifest);
  encoded = EncodeForLog(manifest);
  if (!entry.body_is_payload()) {
    REPOTXN_ASSIGN_OR_RETURN(entry, wal::PrepareEncodedEntry(commit->id, std::move(encoded)));
    return absl::OkStatus();
  }
  // Like that of an earlier attempt, the old manifest is removed with the rest of the payload.
  const std::shared_ptr<TransactionPayload> payload = payloads_->Of(commit->id);
  REPOTXN_ASSIGN_OR_RETURN(const wal::PayloadFile body, payload->AddBytes(encoded));
  REPOTXN_ASSIGN_OR_RETURN(entry, wal::PreparePayloadEntry(commit->id, body));
  return StagePayload(commit->id, *payload);
}

wal::Manifest CommitPipeline::NewOwnManifest() {
  wal::Manifest manifest;
  manifest.transaction_id = DrawTransactionId(*root_->random(), root_->clock()->Now());
  manifest.created_at = root_->clock()->Now();
  manifest.note.actor = "repotxn";
  return manifest;
}

CommitResult CommitPipeline::CommitOwn(const wal::Manifest& manifest, wal::Lsn snapshot,
                                       locks::DeclaredReads reads,
                                       std::vector<PendingCommit::Packing> packings) {
  const auto commit = std::make_unique<PendingCommit>();
  commit->snapshot_lsn = snapshot;
  commit->packings = std::move(packings);
  commit->is_of_store = true;
  auto payload = payloads_->Of(manifest.transaction_id);
  const auto prepare = [&]() -> absl::Status {
    for (const wal::LoggedInventory& inventory : manifest.note.inventories)
      reads.whole_repositories.push_back(inventory.id);
    REPOTXN_RETURN_IF_ERROR(PrepareManifest(manifest, reads, &payload, commit.get()));
    REPOTXN_RETURN_IF_ERROR(FillEffectsToPublish(manifest, nullptr, &commit->effects));
    return RaiseLevelsFor({.required = wal::FormatLevelOf(manifest)}, commit.get()).status();
  };
  if (absl::Status prepared = prepare(); !prepared.ok()) {
    return NotCommitted(manifest.transaction_id, std::move(prepared));
  }
  commit->actor = ShortName(manifest.note.actor);
  const int64_t manifest_bytes = commit->prepared.body_payload.size;
  CommitResult result = committer_->Commit(commit.get());
  if (result.outcome == CommitOutcome::kNotCommitted) {
    // The store repeats its own work, so nobody would read a longer message.
    ConflictReporter(state_, this)
        .Record({commit->id, commit->actor, commit->snapshot_lsn}, &result.status);
    return result;
  }
  payloads_->KeepPayload(result, payload.get(), manifest.transaction_id, manifest_bytes,
                         /*file_bytes=*/0, /*is_in_place=*/true);
  // Most callers pass on only the status.
  if (!result.committed()) result.status = storage::WithUnknownOutcome(result.status);
  return result;
}

absl::Status CommitPipeline::CheckReadsSince(const locks::DeclaredReads& reads, wal::Lsn since) {
  PendingCommit check;
  check.snapshot_lsn = since;
  REPOTXN_RETURN_IF_ERROR(SplitFootprint(wal::Manifest(), reads, &check));
  return CheckFootprint(check);
}

absl::Status CommitPipeline::CheckFootprint(const PendingCommit& check) {
  if (is_follower() && !check.parts.empty()) {
    // What other nodes have committed is in no history here: it is as if one began behind the
    // newest entry.
    const locks::ConflictHistory followed(role_->LogHead());
    const locks::Footprint& read = check.parts.front().footprint;
    REPOTXN_RETURN_IF_ERROR(locks::ToStatus(followed.Check(read, check.snapshot_lsn), read));
  }
  return committer_->DryRun(check);
}

void CommitPipeline::AwaitWinner(wal::Lsn lsn, const storage::WaitLimit& limit) {
  // Nobody may be on the way to write it, and without threads nobody will if it is detached later.
  if (!root_->options().background_thread) queue_->AwaitDecided(lsn, limit);
  committer_->AdvanceDetached(lsn, limit);
  state_->publisher()->AwaitCommitted(lsn, limit);
}

std::optional<wal::DecodedEntry> CommitPipeline::FindEntry(wal::Lsn lsn) {
  if (root_->is_closed() || lsn > state_->committed_lsn()) return std::nullopt;
  const auto cursor = replicator_->Follow(lsn);
  if (!cursor.ok()) return std::nullopt;
  absl::StatusOr<wal::DecodedEntry> entry = (*cursor)->Next();
  return entry.ok() ? std::optional(*std::move(entry)) : std::nullopt;
}

void CommitPipeline::AwaitPackMerge(const EntryEffects& effects, const storage::WaitLimit& limit) {
  // Who removes packs makes them fewer; and without a thread that merges there is nothing to wait
  // for.
  if (effects.packs.empty() || !effects.removed_packs.empty()) return;
  if (root_->options().packs_added_max == 0 || !root_->options().background_thread) return;
  for (const wal::AddPack& pack : effects.packs) {
    const auto state = state_->repositories()->Find(pack.id);
    if (state != nullptr)
      pack_pressure_.Await(limit, root_->clock(), [&state] { return state->packs_added(); });
  }
}

absl::StatusOr<wal::Lsn> CommitPipeline::PassReadBarrier() {
  REPOTXN_RETURN_IF_ERROR(root_->CheckNotClosed());
  // The committed LSN is read last: it has all that this node has acknowledged, and the log was no
  // other node's at a moment since the question.
  REPOTXN_RETURN_IF_ERROR(read_barrier_.Pass());
  return state_->committed_lsn();
}

absl::Status CommitPipeline::CatchUp(const storage::CancellationToken& cancellation) {
  if (freshness_ == nullptr) return absl::OkStatus();
  return freshness_->CatchUp({.cancellation = cancellation}).status();
}

void CommitPipeline::Resume(const wal::LogTail& tail) {
  if (freshness_ != nullptr) freshness_->BeginTerm(tail.epoch);
  queue_->Resume(tail);
}

absl::Status CommitPipeline::SealIfIdle() {
  const uint64_t committed = state_->committed_lsn().value();
  if (idle_since_.exchange(committed) != committed || !refusal().ok()) return absl::OkStatus();
  return queue_->WriteEmptyGroup(wal::LogQueue::WhenBusy::kGiveUp);
}

absl::Status CommitPipeline::FlushLog() {
  absl::Status written = role_->FlushLog();
  if (!written.ok() && !absl::IsResourceExhausted(written)) {
    Poison(absl::UnavailableError("cannot write to this node's log"));
  }
  return written;
}

void CommitPipeline::AddTo(StoreMetrics* metrics) const {
  metrics->commits = committer_->commits();
  metrics->conflicts = committer_->conflicts();
  metrics->critical_section = committer_->section_times();
  metrics->payload_staged = payload_times_.counts();
  metrics->group_awaited = queue_->wait_times();
  metrics->group_appended = queue_->append_times();
  metrics->entry_applied = committer_->apply_times();
  metrics->log_syncs = log_syncs_.load(std::memory_order_relaxed);
  metrics->commits_waiting = committer_->admission()->waiting();
  metrics->commits_in_flight = committer_->admission()->in_flight();
  metrics->commits_detached = committer_->detached();
  metrics->poisoned = !poison().ok();
}

}  // namespace repotxn::txn
