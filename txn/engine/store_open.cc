// Opening a store: the steps are in txn/engine/store_core.h.
#include <algorithm>
#include <bit>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "storage/errno_status.h"
#include "storage/lock_holders.h"
#include "storage/log.h"
#include "storage/status_macros.h"
#include "txn/apply/empty_directories.h"
#include "txn/apply/payload_recovery.h"
#include "txn/apply/set_aside.h"
#include "txn/engine/store_core.h"
#include "txn/format/layout.h"
#include "txn/format/store_file.h"
#include "txn/replication/membership.h"
#include "txn/replication/node_directory.h"
#include "txn/staging/release.h"
#include "txn/state/open_checks.h"
#include "wal/format/manifest_codec.h"

namespace repotxn::txn {
namespace {

constexpr absl::Duration kLockPoll = absl::Milliseconds(20);
// Room for the store's own commits, which bypass admission: one for each thread that packs refs or purges.
constexpr uint64_t kOwnCommitsMax = 4000;

std::vector<storage::StorePath> TopDirectories() {
  return {layout::Repositories(), layout::Repositories() / "@id", layout::Log(),
          layout::Payload(),      layout::Staging(),              layout::Snapshots(),
          layout::PendingDelete(), layout::LostFound(),           layout::Metadata()};
}

absl::Status ReplaceMissingLog(storage::FileSystem* fs, const wal::LogPosition& applied, storage::Random* random) {
  const auto segments = fs->List(layout::Log());
  if (segments.ok() ? !segments->empty() : !absl::IsNotFound(segments.status())) return segments.status();
  storage::LogWarning("log/ is missing or empty; the store was closed cleanly, so a new log is started");
  return wal::BeginLogBehind(fs, layout::Log(), applied, storage::NextUint64(*random));
}

wal::RecoveryChecks LogChecks(storage::FileSystem* fs, storage::MetadataStore* metadata, bool is_replica) {
  wal::RecoveryChecks checks;
  checks.entry = [fs, is_replica](const wal::DecodedEntry& entry) {
    REPOTXN_RETURN_IF_ERROR(ValidateManifest(entry.manifest));
    if (is_replica) return absl::OkStatus();  // It fetches damaged payload from its peers.
    for (const wal::Operation& operation : entry.manifest.operations) {
      const auto* const put = std::get_if<wal::PutFile>(&operation);
      if (put == nullptr || !put->content.is_payload()) continue;
      REPOTXN_RETURN_IF_ERROR(PayloadRecovery(fs, entry.transaction_id).ReadContent(*put).status());
    }
    return absl::OkStatus();
  };
  // The log of a replica may lag behind its rows: the sequencer has the rest.
  if (is_replica) return checks;
  checks.plan = [fs, metadata](const wal::RecoveryPlan& plan) {
    if (plan.first_needed == 0) {
      const auto repositories = fs->List(layout::RepositoryDirectories());
      if (!absl::IsNotFound(repositories.status())) REPOTXN_RETURN_IF_ERROR(repositories.status());
      if (repositories.ok() && !repositories->empty()) return absl::DataLossError("log/ has no segment although repositories exist");
    }
    return CheckLogReachesRows(*metadata, plan.end.lsn);
  };
  return checks;
}

}  // namespace

StoreCore::StoreCore(const Environment& environment, std::unique_ptr<storage::FileSystem> owned,
                     const StoreOptions& options)
    : owned_file_system_(std::move(owned)),
      environment_(environment),
      options_(options),
      fs_(environment.file_system),
      housekeeper_(std::make_unique<Housekeeper>(this)) {}

StoreCore::~StoreCore() {
  if (absl::Status closed = Close(); !closed.ok()) {
    storage::LogError(absl::StrCat("store was not closed cleanly: ", closed.message()));
  }
}

absl::StatusOr<std::unique_ptr<StoreCore>> StoreCore::Open(
    const Environment& environment, std::unique_ptr<storage::FileSystem> owned_file_system,
    const StoreOptions& options) {
  std::unique_ptr<StoreCore> core(
      new StoreCore(environment, std::move(owned_file_system), options));
  core->is_closed_ = true;  // nothing to close until everything is there
  REPOTXN_RETURN_IF_ERROR(core->OpenRoot());
  if (absl::Status opened = core->OpenLog(); !opened.ok()) {
    if (!core->space_.NoteFailure(opened)) return opened;
    // The reserve is gone now, so this happens only once.
    owned_file_system = std::move(core->owned_file_system_);
    core.reset();
    return Open(environment, std::move(owned_file_system), options);
  }
  core->space_.Update();
  core->is_closed_ = false;
  core->StartBackground();
  return core;
}

absl::Status StoreCore::LockRoot() {
  storage::Mutex mutex(storage::MutexRank::kLeaf);
  storage::CondVar never;
  const absl::Duration until = environment_.clock->Monotonic() + options_.lock_wait;
  while (true) {
    auto lock = fs_->Lock(layout::LockFile(), absl::StrCat(storage::CurrentProcessId(), "\n"));
    if (lock.ok()) {
      lock_ = *std::move(lock);
      lock_descriptor_.store(lock_->descriptor());
      return absl::OkStatus();
    }
    if (!absl::IsUnavailable(lock.status()) || environment_.clock->Monotonic() >= until) {
      return lock.status();
    }
    // A process that ends, or its last Git child, gives no signal: look again.
    const storage::MutexLock wait(&mutex);
    never.WaitFor(&mutex, kLockPoll);
  }
}

void StoreCore::ReleaseLock() {
  lock_descriptor_.store(-1);
  lock_.reset();
}

absl::Status StoreCore::CreateRoot() {
  // Only an empty root, or what a creation that died left: empty directories of ours.
  REPOTXN_ASSIGN_OR_RETURN(const auto entries, fs_->List(storage::StorePath()));
  for (const storage::DirectoryEntry& entry : entries) {
    const auto ours = TopDirectories();
    const bool is_ours = std::any_of(ours.begin(), ours.end(), [&](const storage::StorePath& path) {
      return path.text() == entry.name;
    });
    const bool is_known = entry.name == layout::LockFile().text() || entry.name == layout::NodeFile().text();
    if (!is_ours && !is_known && entry.name != "lost+found") {
      return absl::FailedPreconditionError("directory is neither empty nor a store");
    }
  }
  for (const storage::StorePath& directory : TopDirectories()) {
    REPOTXN_RETURN_IF_ERROR(storage::MakeDirectories(*fs_, directory));
  }
  // Replicas are one store.
  const Replication* const replication = environment_.replication;
  store_id_ = replication != nullptr ? replication->store : storage::NewId<StoreId>(*environment_.random);
  incarnation_ = replication != nullptr ? replication->store : storage::NewId<StoreId>(*environment_.random);
  const storage::StorePath temporary = layout::Staging() / "STORE";
  REPOTXN_RETURN_IF_ERROR(storage::WriteFileSynced(*fs_, temporary, StoreFileContent(store_id_, incarnation_)));
  REPOTXN_RETURN_IF_ERROR(fs_->SyncDirectory(layout::Repositories()));
  REPOTXN_RETURN_IF_ERROR(fs_->SyncDirectory(storage::StorePath()));
  REPOTXN_RETURN_IF_ERROR(fs_->Rename(temporary, layout::StoreFile()));
  return fs_->SyncDirectory(storage::StorePath());
}

absl::Status StoreCore::WipeTemporary() {
  // Renamed first, so that a child that outlived its daemon loses the names it knows before anything is removed.
  for (const storage::StorePath& directory : {layout::Staging(), layout::Snapshots()}) {
    REPOTXN_ASSIGN_OR_RETURN(const auto entries, fs_->List(directory));
    int number = 0;
    for (const storage::DirectoryEntry& entry : entries) {
      const storage::StorePath path = directory / entry.name;
      storage::StorePath wiped = path;
      if (!absl::StartsWith(entry.name, "wiped-")) {
        do {
          wiped = directory / absl::StrCat("wiped-", number++);
        } while (fs_->Stat(wiped).ok());
        REPOTXN_RETURN_IF_ERROR(fs_->Rename(path, wiped));
      }
      REPOTXN_RETURN_IF_ERROR(storage::RemoveTree(*fs_, wiped));
    }
  }
  return absl::OkStatus();
}

absl::Status StoreCore::OpenRoot() {
  REPOTXN_ASSIGN_OR_RETURN(const bool wants_copy, WantsCopy(fs_));
  if (wants_copy) return absl::FailedPreconditionError("this node needs a copy of the store of another one");
  REPOTXN_ASSIGN_OR_RETURN(bool is_store, storage::Exists(*fs_, layout::StoreFile()));
  REPOTXN_ASSIGN_OR_RETURN(bool has_data, HasStoreData(*fs_));
  if (!is_store && has_data) return absl::DataLossError("STORE is missing: restore it from its copy meta/STORE");
  if (!is_store && !options_.create_if_missing) return absl::NotFoundError("no store here");
  REPOTXN_RETURN_IF_ERROR(LockRoot());
  if (!has_data) {
    // The previous holder of the lock may have created the store.
    REPOTXN_ASSIGN_OR_RETURN(is_store, storage::Exists(*fs_, layout::StoreFile()));
    if (is_store) {
      REPOTXN_ASSIGN_OR_RETURN(has_data, HasStoreData(*fs_));
    }
  }
  if (!is_store) REPOTXN_RETURN_IF_ERROR(CreateRoot());
  REPOTXN_ASSIGN_OR_RETURN(const std::string content, storage::ReadFile(*fs_, layout::StoreFile(), 4096));
  REPOTXN_ASSIGN_OR_RETURN(const auto ids, ParseStoreFile(content));
  if (has_data) REPOTXN_RETURN_IF_ERROR(CheckStoreFileCopy(*fs_, content));
  store_id_ = ids.first;
  incarnation_ = ids.second;
  if (environment_.replication != nullptr && store_id_ != environment_.replication->store) {
    return absl::FailedPreconditionError("this directory holds another store than the one that is replicated");
  }
  // Of a store that one node had before: all nodes tell the same.
  if (environment_.replication != nullptr) incarnation_ = store_id_;
  if (environment_.replication == nullptr) outside_cluster_ = CheckNotNodeDirectory(*fs_);
  if (!absl::IsFailedPrecondition(outside_cluster_)) REPOTXN_RETURN_IF_ERROR(outside_cluster_);
  REPOTXN_RETURN_IF_ERROR(ExplainMetadataDamage(OpenMetadata(!has_data)));
  // On several nodes entries go through the sequencer, which is made for small ones. And a record has to fit into a quarter of a
  // segment, with room for what else it says.
  const int64_t inline_bytes_max = std::min(wal::kInlineContentBytesMax, options_.segment_bytes / 16);
  payload_store_ = std::make_unique<wal::PayloadStore>(fs_, layout::Payload(),
                                                       environment_.replication == nullptr ? inline_bytes_max : 0);
  payloads_ = std::make_unique<TransactionPayloads>(payload_store_.get(), [this](const TransactionId& id) {
    if (!is_closed_.load()) replicator_->DiscardPayload(id);
  });
  return absl::OkStatus();
}

absl::Status StoreCore::OpenMetadata(bool is_new) {
  const storage::MetadataStore::OpenOptions options{
      .create_if_missing = is_new, .start_read_only = !is_new, .is_synchronous = !options_.background_thread};
  REPOTXN_ASSIGN_OR_RETURN(metadata_, environment_.open_metadata
                                          ? environment_.open_metadata()
                                          : storage::MetadataStore::Open(fs_, layout::Metadata(), options));
  return absl::OkStatus();
}

absl::Status StoreCore::PrepareForWriting() {
  REPOTXN_ASSIGN_OR_RETURN(const auto entries, fs_->List(storage::StorePath()));
  const auto has = [&entries](const storage::StorePath& directory) {
    return std::any_of(entries.begin(), entries.end(), [&](const auto& entry) { return entry.name == directory.text(); });
  };
  // These are normally empty, so a copy that has dropped them has dropped others too.
  if (!has(layout::Staging()) || !has(layout::PendingDelete())) {
    REPOTXN_RETURN_IF_ERROR(RestoreEmptyDirectories(*fs_, *metadata_));
  }
  for (const storage::StorePath& directory : TopDirectories()) {
    if (!has(directory)) REPOTXN_RETURN_IF_ERROR(storage::MakeDirectories(*fs_, directory));
  }
  REPOTXN_RETURN_IF_ERROR(WipeTemporary());
  REPOTXN_RETURN_IF_ERROR(metadata_->Resume());
  if (!environment_.open_metadata) {
    REPOTXN_ASSIGN_OR_RETURN(const std::string content, storage::ReadFile(*fs_, layout::StoreFile()));
    REPOTXN_RETURN_IF_ERROR(WriteStoreFileCopy(*fs_, content));
  }
  return payload_store_->Initialize();
}

void StoreCore::MakeReplicator(std::unique_ptr<wal::LocalReplicator> local) {
  if (environment_.replication == nullptr) {
    replicator_ = std::move(local);
    return;
  }
  const Replication& replication = *environment_.replication;
  wal::PayloadCopies::Options copies;
  copies.is_needed = [this](const TransactionId& id) { return payload_retention_.Has(id) || payloads_->IsHeld(id); };
  // Without threads of its own everything happens on the caller's.
  if (!options_.background_thread) copies.calls.threads = 0;
  payload_copies_ = std::make_unique<wal::PayloadCopies>(replication.link, fs_, payload_store_.get(), std::move(copies));
  wal::SequencedReplicator::Options options;
  options.store = replication.store;
  options.self = replication.self;
  auto sequenced = std::make_unique<wal::SequencedReplicator>(replication.sequencer, payload_copies_.get(),
                                                              payload_store_.get(), std::move(local), std::move(options));
  replica_ = std::make_unique<Replica>(this, sequenced.get());
  replicator_ = std::move(sequenced);
}

absl::Status StoreCore::OpenLog() {
  bool may_drop_log = false;  // it holds nothing that is not also elsewhere
  {
    const storage::MutexLock lock(&checkpoint_mutex_);
    REPOTXN_ASSIGN_OR_RETURN(wal::Positions positions, ConsumerTable::Load(metadata_.get()));
    REPOTXN_ASSIGN_OR_RETURN(recovery_report_.was_clean, CheckCleanMarker(*fs_, positions.applied));
    may_drop_log = recovery_report_.was_clean && wal::LowWaterMark(positions) == positions.applied &&
                   environment_.replication == nullptr && outside_cluster_.ok();
    if (may_drop_log) REPOTXN_RETURN_IF_ERROR(ReplaceMissingLog(fs_, positions.applied, environment_.random));
    checkpointed_at_ = environment_.clock->Monotonic();
    applied_lsn_ = positions.applied.lsn.value();
    wal::LocalReplicator::Options options;
    options.segment_bytes = options_.segment_bytes;
    options.directory = layout::Log();
    options.payload_directory = layout::Payload();
    options.random_salt = [this] { return storage::NextUint64(*environment_.random); };
    options.durable = positions.applied;
    options.checks = LogChecks(fs_, metadata_.get(), environment_.replication != nullptr || !outside_cluster_.ok());
    REPOTXN_ASSIGN_OR_RETURN(
        auto local, wal::LocalReplicator::Create(fs_, wal::LowWaterMark(positions), options));
    MakeReplicator(std::move(local));
    consumers_ = std::make_unique<ConsumerTable>(metadata_.get(), std::move(positions));
  }
  rows_ = std::make_unique<RowSpace>(metadata_.get());
  outcome_expiry_ = std::make_unique<OutcomeExpiry>(options_.outcome_retention, clock(), metadata_.get(), rows_.get(),
                                                    &empty_commits_, &live_);
  REPOTXN_RETURN_IF_ERROR(outcome_expiry_->Load(wal::Lsn(applied_lsn_.load())));
  const absl::StatusOr<wal::LogTail> acquired = replicator_->Acquire();
  if (may_drop_log && absl::IsDataLoss(acquired.status())) {
    return absl::DataLossError(absl::StrCat(acquired.status().message(),
                                            ". The store was closed cleanly: move log/ out of it to start a new log"));
  }
  REPOTXN_ASSIGN_OR_RETURN(const wal::LogTail tail, acquired);
  REPOTXN_RETURN_IF_ERROR(PrepareForWriting());
  recovery_report_.torn_bytes_cut = replicator_->torn_bytes();
  if (recovery_report_.torn_bytes_cut > 0) {
    storage::LogWarning(absl::StrCat("cut a torn tail of ", recovery_report_.torn_bytes_cut,
                                     " bytes off the log"));
  }

  repositories_ = std::make_unique<RepositoryTable>(fs_, &condemned_);
  publisher_ = std::make_unique<Publisher>(
      wal::LogPosition{tail.last, tail.chain},
      [this](const PendingCommit& commit) { PublishEntry(commit.effects, commit.ticket.lsn()); },
      std::bit_ceil(static_cast<uint64_t>(options_.commits_in_flight_max) + kOwnCommitsMax));
  registry_ = std::make_shared<SnapshotRegistry>(publisher_->committed_lsn_cell());
  partitions_ = std::make_unique<PartitionTable>(tail.last);
  if (replica_ == nullptr && outside_cluster_.ok()) {
    checksums_ = std::make_unique<FileChecksums>(fs_, metadata_.get());
    REPOTXN_RETURN_IF_ERROR(checksums_->DropUnlessAt(wal::Lsn(applied_lsn_.load())));
  }
  materializer_ =
      std::make_unique<Materializer>(fs_, repositories_.get(), rows_.get(), registry_.get(), checksums_.get());
  deferred_ = std::make_unique<DeferredWork>(repositories_.get(), clock(), std::bind_front(&StoreCore::DoDirectoryWork, this));
  if (absl::Status emptied = materializer_->EmptyPendingDelete(); !emptied.ok()) {
    storage::LogError(absl::StrCat("what was purged takes space still: ", emptied.message()));
  }
  REPOTXN_RETURN_IF_ERROR(LoadTail(tail.last));
  REPOTXN_RETURN_IF_ERROR(RemoveDeadPayload());

  wal::LogQueue::Options queue;
  queue.clock = environment_.clock;
  queue.is_shared = !outside_cluster_.ok();
  if (replica_ != nullptr) {
    queue.is_shared = true;
    queue.group_entries_max = wal::kReplicatedGroupEntriesMax;
    queue.group_bytes_max = wal::kReplicatedGroupBytesMax;
  }
  queue.durable_observer = [this](wal::Lsn lsn) {
    log_syncs_.fetch_add(1, std::memory_order_relaxed);
    publisher_->OnDurable(lsn);
  };
  queue.space_observer = [this] { WakeBackground(); };
  queue_ = std::make_unique<wal::LogQueue>(replicator_.get(), tail, std::move(queue));
  if (!outside_cluster_.ok()) queue_->Suspend(outside_cluster_);
  Committer::Options committer;
  committer.admission.queue_max = options_.admission_queue_max;
  committer.admission.in_flight_max = options_.commits_in_flight_max;
  committer.clock = environment_.clock;
  committer_ = std::make_unique<Committer>(
      queue_.get(), publisher_.get(), registry_.get(),
      [this](const PendingCommit& commit) {
        deferred_->DoOrDefer(commit.effects, commit.id, commit.ticket.lsn());
        return absl::OkStatus();
      },
      [this] { return replicator_->PrepareSpace(); }, committer);
  snapshots_ = std::make_unique<SnapshotMaker>(fs_, materializer_.get(), publisher_.get(),
                                               registry_.get(),
                                               storage::NextUint64(*environment_.random));
  if (replica_ != nullptr) {
    REPOTXN_RETURN_IF_ERROR(MarkNodeDirectory(*fs_, environment_.replication->self));
    REPOTXN_RETURN_IF_ERROR(KeepCommittedPayload());
    copy_source_ = std::make_unique<CopySource>(this, environment_.replication->link);
    comparison_ = std::make_unique<ReplicaComparison>(this, environment_.replication->link);
    membership_ = std::make_unique<Membership>(this, environment_.replication->link);
  }
  if (const absl::Status removed = fs_->Remove(layout::CleanMarker()); !absl::IsNotFound(removed)) {
    REPOTXN_RETURN_IF_ERROR(removed);
    REPOTXN_RETURN_IF_ERROR(fs_->SyncDirectory(storage::StorePath()));
  }
  // The background work makes the spare segment once there is room.
  const absl::Status prepared = replicator_->PrepareSpace();
  return storage::IsOutOfSpace(prepared) ? absl::OkStatus() : prepared;
}

absl::StatusOr<EntryEffects> StoreCore::MakeEffectsOf(const wal::DecodedEntry& entry) {
  return MakeEffects(entry.manifest,
                     [&](const wal::PutFile& put) { return PayloadRecovery(fs_, entry.transaction_id).ReadContent(put); });
}

absl::StatusOr<std::vector<std::shared_ptr<RepositoryState>>> StoreCore::OpenStatesOf(const EntryEffects& effects,
                                                                                      wal::Lsn at) {
  std::set<RepositoryId> ids = DirectoriesOf(effects);
  ids.insert(effects.objects_removed.begin(), effects.objects_removed.end());
  for (const RepositoryEffects& changed : effects.repositories) ids.insert(changed.id);
  std::vector<std::shared_ptr<RepositoryState>> states;
  for (const RepositoryId& id : ids) {
    if (states.emplace_back(repositories_->Find(id)) != nullptr) continue;
    REPOTXN_ASSIGN_OR_RETURN(const auto row, RowOf(id, at));
    if (row) states.back() = repositories_->Get(id, *row);
  }
  return states;
}

absl::Status StoreCore::LoadEntry(const wal::DecodedEntry& entry) {
  for (const wal::PayloadFile& file : wal::PayloadFilesOf(entry.manifest)) {
    if (!file.is_inline() || REPOTXN_PLANT("txn.skip_payload_restore")) continue;
    REPOTXN_RETURN_IF_ERROR(payload_store_->Restore(entry.transaction_id, file));
  }
  // What was damaged here meanwhile the others have.
  if (replica_ != nullptr) REPOTXN_RETURN_IF_ERROR(replica_->log()->BringPayload(entry));
  REPOTXN_ASSIGN_OR_RETURN(EntryEffects effects, MakeEffectsOf(entry));
  DropPackedRefs(entry.dropped, &effects);
  DropWorkOfReleased(*repositories_, &effects);
  if (replica_ == nullptr) {
    REPOTXN_RETURN_IF_ERROR(PayloadRecovery(fs_, entry.transaction_id).Repair(&effects, &condemned_, &recovery_report_.damage));
    for (const RepositoryEffects& changed : effects.repositories) {
      if (checksums_ == nullptr) break;
      const auto edits_packed_refs = [](const auto& ref) { return ref.second.is_packed || ref.second.value.is_absent(); };
      if (std::any_of(changed.refs.begin(), changed.refs.end(), edits_packed_refs)) checksums_->SetReplayed(changed.id, true);
    }
  }
  REPOTXN_ASSIGN_OR_RETURN(const auto opened, OpenStatesOf(effects, entry.lsn));
  // A release needs the repository's state, which publication drops.
  const bool releases = !effects.released.empty();
  if (releases) deferred_->DoOrDefer(effects, entry.transaction_id, entry.lsn);
  PublishEntry(effects, entry.lsn);
  payload_retention_.Note(entry.lsn, entry.transaction_id, entry.body_payload_bytes);
  if (!releases) deferred_->DoOrDefer(effects, entry.transaction_id, entry.lsn);
  ++recovery_report_.entries_redone;
  return absl::OkStatus();
}

absl::Status StoreCore::LoadCondemned() {
  absl::Status damage;
  REPOTXN_RETURN_IF_ERROR(metadata_->Scan(kCondemnedPrefix, storage::PrefixEnd(kCondemnedPrefix),
                                          [&](absl::string_view key, absl::string_view value) {
                                            const auto row = DecodeCondemnedKey(key);
                                            const auto split = SplitVersion(value);
                                            damage.Update(row.status());
                                            damage.Update(split.status());
                                            if (damage.ok()) condemned_.Condemn({row->id, row->pack, split->first});
                                            return damage.ok();
                                          }));
  return damage;
}

absl::Status StoreCore::LoadSetAside(wal::Lsn applied) {
  std::vector<RepositoryEffects> all;
  absl::Status damage;
  REPOTXN_RETURN_IF_ERROR(metadata_->Scan(kSetAsidePrefix, storage::PrefixEnd(kSetAsidePrefix),
                                          [&](absl::string_view key, absl::string_view value) {
                                            auto effects = DecodeSetAside(key, value);
                                            damage = effects.status();
                                            if (effects.ok()) all.push_back(*std::move(effects));
                                            return damage.ok();
                                          }));
  REPOTXN_RETURN_IF_ERROR(damage);
  const storage::MutexLock lock(&checkpoint_mutex_);
  for (const RepositoryEffects& effects : all) {
    set_aside_.insert(effects.id);
    REPOTXN_ASSIGN_OR_RETURN(const auto row, RowOf(effects.id, applied));
    const auto state = row ? repositories_->Get(effects.id, *row) : repositories_->Find(effects.id);
    if (state == nullptr) continue;  // purged
    storage::LogWarning(absl::StrCat("repository ", effects.id.ToHex(), " was set aside; its changes are written again"));
    state->Publish(effects, applied);
    repositories_->MarkDirty(effects.id);
    if (checksums_ != nullptr) checksums_->SetReplayed(effects.id, true);
  }
  return absl::OkStatus();
}

absl::Status StoreCore::LoadTail(wal::Lsn last) {
  wal::Lsn applied(applied_lsn_.load());
  materialized_lsn_ = applied.value();
  REPOTXN_RETURN_IF_ERROR(LoadCondemned());
  REPOTXN_RETURN_IF_ERROR(OpenReleasedInTail(*fs_, *replicator_, applied, last, repositories_.get()));
  REPOTXN_RETURN_IF_ERROR(LoadSetAside(applied));
  // Nobody is older any more, and nobody may be answered from them [hard case A6]. Those of the tail go with its rows.
  REPOTXN_RETURN_IF_ERROR(UnlinkCondemned());
  // Those that could not be: whether objects went with them is not remembered.
  for (const CondemnedFiles::Pack& pack : condemned_.RemovedUpTo(applied)) {
    REPOTXN_ASSIGN_OR_RETURN(const auto row, RowOf(pack.id, applied));
    if (row) repositories_->Get(pack.id, *row)->NoteObjectsRemoved(pack.lsn);
  }
  if (last <= applied) return absl::OkStatus();
  REPOTXN_ASSIGN_OR_RETURN(auto cursor, replicator_->Follow(applied.Next()));
  while (applied < last) {
    REPOTXN_ASSIGN_OR_RETURN(const wal::DecodedEntry entry, cursor->Next());
    REPOTXN_RETURN_IF_ERROR(LoadEntry(entry));
    applied = entry.lsn;
  }
  return absl::OkStatus();
}

absl::StatusOr<bool> StoreCore::KeepManifestPayload(const TransactionId& id, wal::Lsn low_water_mark) {
  REPOTXN_ASSIGN_OR_RETURN(const wal::Resolution found, replicator_->Resolve(id));
  if (found.state != wal::ProposalState::kCommitted || found.lsn <= low_water_mark) return false;
  REPOTXN_ASSIGN_OR_RETURN(const auto cursor, replicator_->Follow(found.lsn));
  const auto entry = cursor->Next();
  if (entry.ok() && entry->body_payload_bytes == 0) return false;
  // A manifest that cannot be read is told to the consumer that wants it; it must not keep the store shut.
  payload_retention_.Note(found.lsn, id, entry.ok() ? entry->body_payload_bytes : 1);
  return true;
}

absl::Status StoreCore::KeepCommittedPayload() {
  REPOTXN_ASSIGN_OR_RETURN(const std::vector<TransactionId> ids, payload_store_->List());
  const absl::flat_hash_set<TransactionId> kept = payload_retention_.ids();
  for (const TransactionId& id : ids) {
    if (kept.contains(id)) continue;
    REPOTXN_ASSIGN_OR_RETURN(const auto row, rows_->Get(TransactionKey(id), publisher_->committed_lsn()));
    if (row) payload_retention_.Note(row->version, id, /*manifest_bytes=*/0);
  }
  return absl::OkStatus();
}

absl::Status StoreCore::RemoveDeadPayload() {
  // Another node may have committed what is not in this one's log yet [hard case A8]: Replica::RemoveDeadPayload().
  if (replica_ != nullptr || !outside_cluster_.ok()) return absl::OkStatus();
  const wal::Lsn mark = wal::LowWaterMark(consumers_->positions()).lsn;
  REPOTXN_ASSIGN_OR_RETURN(const std::vector<TransactionId> ids, payload_store_->List());
  const absl::flat_hash_set<TransactionId> of_tail = payload_retention_.ids();
  for (const TransactionId& id : ids) {
    if (of_tail.contains(id)) continue;
    REPOTXN_ASSIGN_OR_RETURN(const bool is_kept, KeepManifestPayload(id, mark));
    if (!is_kept) REPOTXN_RETURN_IF_ERROR(payload_store_->Remove(id));
  }
  return absl::OkStatus();
}

}  // namespace repotxn::txn
