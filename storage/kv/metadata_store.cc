#include "storage/kv/metadata_store.h"

#include <algorithm>
#include <atomic>
#include <cstdarg>
#include <cstdio>
#include <utility>

#include "absl/base/thread_annotations.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "rocksdb/cache.h"
#include "rocksdb/db.h"
#include "rocksdb/env.h"
#include "rocksdb/file_system.h"
#include "rocksdb/filter_policy.h"
#include "rocksdb/listener.h"
#include "rocksdb/options.h"
#include "rocksdb/table.h"
#include "storage/base/errno_status.h"
#include "storage/base/status_payload.h"
#include "storage/base/sync.h"
#include "storage/kv/manifest_witness.h"
#include "storage/kv/metadata_damage.h"
#include "storage/kv/rocksdb_env.h"
#include "storage/kv/rocksdb_file_system.h"
#include "storage/kv/rocksdb_status.h"
#include "storage/log.h"
#include "storage/status_macros.h"

namespace repotxn::storage {
namespace {

constexpr size_t kMemtableBytes = 8 << 20;
constexpr double kMemtableFilterShare = 0.01;
constexpr size_t kBlockCacheBytes = 16 << 20;
constexpr size_t kManifestBytesMax = 1 << 20;
constexpr size_t kEditOverheadBytes = 8;  // in a WriteBatch; an estimate
constexpr int kBackgroundJobs = 2;
constexpr int kOpenFilesMax = 256;
constexpr double kFilterBitsPerKey = 10;
// It is fixed, so that a build against RocksDB 7.8 can read the tables of a later one.
constexpr uint32_t kTableFormatVersion = 5;

rocksdb::Slice SliceOf(absl::string_view view) { return rocksdb::Slice(view.data(), view.size()); }
absl::string_view ViewOf(const rocksdb::Slice& slice) {
  return absl::string_view(slice.data(), slice.size());
}

// First failure of one RocksDB instance; sticky. Shared with the listener, which RocksDB may keep a
// little longer than the store.
class Poison {
 public:
  static constexpr absl::string_view kDamageUrl = "repotxn/damaged";

  void Set(const absl::Status& cause) ABSL_LOCKS_EXCLUDED(mutex_) {
    const MutexLock lock(&mutex_);
    if (!status_.ok()) return;
    status_ = WithPayloadsOf(absl::UnavailableError(absl::StrCat("metadata store is poisoned: ", cause.message())), cause);
    if (absl::IsDataLoss(cause)) status_.SetPayload(kDamageUrl, absl::Cord("meta/"));
  }
  absl::Status status() const ABSL_LOCKS_EXCLUDED(mutex_) {
    const MutexLock lock(&mutex_);
    return status_;
  }

 private:
  mutable Mutex mutex_{MutexRank::kLeaf};
  absl::Status status_ ABSL_GUARDED_BY(mutex_);
};

class PoisonOnBackgroundError final : public rocksdb::EventListener {
 public:
  explicit PoisonOnBackgroundError(std::shared_ptr<Poison> poison) : poison_(std::move(poison)) {}
  void OnBackgroundError(rocksdb::BackgroundErrorReason /*reason*/,
                         rocksdb::Status* status) override {
    const absl::Status cause = FromRocksdb(*status, "background work");
    poison_->Set(cause);
    LogError(absl::StrCat("metadata store: ", cause.ToString()));
  }
  // RocksDB would resume by itself after ENOSPC, even if that came from a sync.
  void OnErrorRecoveryBegin(rocksdb::BackgroundErrorReason /*reason*/, rocksdb::Status /*error*/,
                            bool* auto_recovery) override {
    *auto_recovery = false;
  }

 private:
  const std::shared_ptr<Poison> poison_;
};

// Passes RocksDB's warnings and errors to our log.
class RocksdbLogger final : public rocksdb::Logger {
 public:
  RocksdbLogger() : rocksdb::Logger(rocksdb::WARN_LEVEL) {}
  void LogHeader(const char* /*format*/, va_list /*arguments*/) override {}
  void Logv(const char* /*format*/, va_list /*arguments*/) override {}
  void Logv(rocksdb::InfoLogLevel level, const char* format, va_list arguments) override {
    if (level < rocksdb::WARN_LEVEL || level > rocksdb::FATAL_LEVEL) return;
    // RocksDB 7.8 says this of every table that VerifyChecksum() opens.
    if (absl::StrContains(format, "without unique ID")) return;
    // Later versions report their read-ahead for every table as a warning.
    if (absl::StrContains(format, "Tail prefetch size")) return;
    char text[1024];
    std::vsnprintf(text, sizeof(text), format, arguments);
    (level == rocksdb::WARN_LEVEL ? LogWarning : LogError)(absl::StrCat("rocksdb: ", text));
  }
};

rocksdb::Options OptionsFor(rocksdb::Env* env, std::shared_ptr<Poison> poison) {
  rocksdb::Options options;
  options.env = env;
  options.track_and_verify_wals_in_manifest = true;
  options.max_file_opening_threads = 1;
  options.paranoid_checks = true;
  // A crash may leave an unsynced tail with holes, so the log is read up to its first damage. A
  // synced batch lies before every unsynced one, and RocksDB syncs older logs first, so all synced
  // ones are kept; a mode that tolerates only a short last record would refuse to open after such a
  // crash.
  options.wal_recovery_mode = rocksdb::WALRecoveryMode::kPointInTimeRecovery;
  // A failed write ends the use of the instance (I2); no quiet recovery that would call the lost data
  // written.
  options.max_bgerror_resume_count = 0;
  options.listeners.push_back(std::make_shared<PoisonOnBackgroundError>(std::move(poison)));
  options.write_buffer_size = kMemtableBytes;
  // A commit with a given id looks for an earlier outcome, and nearly never finds one.
  options.memtable_whole_key_filtering = true;
  options.memtable_prefix_bloom_size_ratio = kMemtableFilterShare;
  options.max_background_jobs = kBackgroundJobs;
  options.max_open_files = kOpenFilesMax;
  options.level_compaction_dynamic_level_bytes = false;  // Later versions would rearrange the tables.
  options.max_manifest_file_size = kManifestBytesMax;
  options.compression = rocksdb::kNoCompression;  // Mostly ids and digests.
  options.avoid_flush_during_shutdown = true;     // The log has it all.
  options.stats_dump_period_sec = 0;
  options.stats_persist_period_sec = 0;
  options.info_log = std::make_shared<RocksdbLogger>();
  rocksdb::BlockBasedTableOptions table;
  // These are part of the stored format. The defaults of a later RocksDB would give tables that a
  // build against 7.8 takes for damaged.
  table.format_version = kTableFormatVersion;
  table.checksum = rocksdb::kXXH3;
  table.block_cache = rocksdb::NewLRUCache(kBlockCacheBytes);
  table.filter_policy.reset(rocksdb::NewBloomFilterPolicy(kFilterBitsPerKey));
  options.table_factory.reset(rocksdb::NewBlockBasedTableFactory(table));
  return options;
}

// Lets calls in until it is closed, and closes once the last of them has left.
class Gate {
 public:
  // False once closed; else Leave() must follow.
  bool Enter() {
    if ((state_.fetch_add(kCall) & kClosed) == 0) return true;
    Leave();
    return false;
  }
  void Leave() ABSL_LOCKS_EXCLUDED(mutex_) {
    uint64_t state = state_.load();
    while ((state & kClosed) == 0) {
      if (state_.compare_exchange_weak(state, state - kCall)) return;
    }
    // Under the mutex: who closes may destroy us as soon as it sees the last call gone.
    const MutexLock lock(&mutex_);
    state_.fetch_sub(kCall);
    empty_.SignalAll();
  }
  // False when it was closed before.
  bool Close() ABSL_LOCKS_EXCLUDED(mutex_) {
    const bool is_first = (state_.fetch_or(kClosed) & kClosed) == 0;
    const MutexLock lock(&mutex_);
    while (state_.load() != kClosed) empty_.Wait(&mutex_);
    return is_first;
  }

 private:
  static constexpr uint64_t kClosed = 1, kCall = 2;
  std::atomic<uint64_t> state_{0};
  Mutex mutex_{MutexRank::kInnermost};
  CondVar empty_;
};

// The call that a gate let in, for as long as it lasts.
class GatedCall {
 public:
  explicit GatedCall(Gate* gate) : gate_(gate->Enter() ? gate : nullptr) {}
  ~GatedCall() {
    if (gate_ != nullptr) gate_->Leave();
  }
  GatedCall(const GatedCall&) = delete;
  GatedCall& operator=(const GatedCall&) = delete;
  absl::Status status() const {
    return gate_ != nullptr ? absl::OkStatus() : absl::UnavailableError("metadata store is closed");
  }

 private:
  Gate* const gate_;
};

absl::Status VerifyTables(rocksdb::DB& db) {
  if (db.VerifyChecksum().ok()) return absl::OkStatus();
  // RocksDB 7.8 ignores a failed stat here and then reports corruption. Real damage shows twice.
  const FileFailureWatch files;
  return files.Explain(db.VerifyChecksum(), "verify");
}

// One opening of the database.
struct Instance {
  const std::shared_ptr<Poison> poison = std::make_shared<Poison>();
  std::unique_ptr<rocksdb::Env> env;  // outlives db
  std::unique_ptr<rocksdb::DB> db;
  bool is_read_only = false;
};

// Resumes by opening the database again, which is recovery as after a kill. A read-only instance
// serves reads in between, for however long the disk stays full.
class RocksdbMetadataStore final : public MetadataStore {
 public:
  RocksdbMetadataStore(FileSystem* fs, StorePath directory, const OpenOptions& options)
      : fs_(fs), directory_(std::move(directory)), options_(options) {}

  absl::Status Start() {
    const MutexLock write(&write_mutex_);
    REPOTXN_RETURN_IF_ERROR(OpenInstance(options_.start_read_only, options_.create_if_missing));
    return options_.start_read_only ? VerifyTables(*Current()->db) : absl::OkStatus();
  }

  absl::StatusOr<std::string> Get(absl::string_view key) override {
    const GatedCall call(&gate_);
    REPOTXN_RETURN_IF_ERROR(call.status());
    std::string value;
    const FileFailureWatch files;
    REPOTXN_RETURN_IF_ERROR(
        files.Explain(Current()->db->Get(rocksdb::ReadOptions(), SliceOf(key), &value), "get"));
    return value;
  }

  absl::Status Write(const MetadataBatch& batch, MetadataSync sync) override;
  absl::Status Scan(absl::string_view begin, absl::string_view end, const Visitor& visit) override;

  absl::Status Sync() override {
    const GatedCall call(&gate_);
    REPOTXN_RETURN_IF_ERROR(call.status());
    const MutexLock write(&write_mutex_);
    if (Current()->is_read_only && failed_ == nullptr && written_ == 0 && CanResume()) return SyncInheritedLog();
    REPOTXN_RETURN_IF_ERROR(Health());
    return Checked(Current()->db->SyncWAL(), "sync");
  }

  absl::Status Flush() override {
    const GatedCall call(&gate_);
    REPOTXN_RETURN_IF_ERROR(call.status());
    const MutexLock write(&write_mutex_);
    REPOTXN_RETURN_IF_ERROR(Health());
    rocksdb::DB& db = *Current()->db;
    rocksdb::FlushOptions options;
    options.allow_write_stall = true;
    const rocksdb::Status flushed = db.Flush(options);
    if (options_.is_synchronous) {
      REPOTXN_RETURN_IF_ERROR(Checked(db.PauseBackgroundWork(), "pause"));
      REPOTXN_RETURN_IF_ERROR(Checked(db.ContinueBackgroundWork(), "continue"));
    }
    REPOTXN_RETURN_IF_ERROR(Checked(flushed, "flush"));
    return Health();
  }

  absl::Status Close() override {
    const absl::Status synced = Health().ok() ? Sync() : Health();
    if (!gate_.Close()) return absl::FailedPreconditionError("metadata store is already closed");
    const absl::Status closed = FromRocksdb(Current()->db->Close(), "close");
    return synced.ok() ? closed : synced;
  }

  absl::Status Health() const override {
    REPOTXN_RETURN_IF_ERROR(permanent_->status());
    return Current()->poison->status();
  }
  bool CanResume() const override { return permanent_->status().ok(); }
  absl::Status Resume() override;

 private:
  std::shared_ptr<Instance> Current() const {
    const MutexLock lock(&current_mutex_);
    return current_;
  }
  absl::Status OpenInstance(bool is_read_only, bool may_create) ABSL_EXCLUSIVE_LOCKS_REQUIRED(write_mutex_);
  // A store that starts read-only shows the batches that a killed process had not synced.
  absl::Status SyncInheritedLog() {
    REPOTXN_ASSIGN_OR_RETURN(const auto entries, fs_->List(directory_));
    absl::Status synced;
    for (const DirectoryEntry& entry : entries) {
      if (entry.name.ends_with(".log")) synced.Update(fs_->SyncFile(directory_ / entry.name));
    }
    synced.Update(fs_->SyncDirectory(directory_));
    if (!synced.ok()) permanent_->Set(synced);
    return synced;
  }
  // Poisons on failure, and then answers with the poison.
  absl::Status Checked(const rocksdb::Status& status, absl::string_view operation) {
    if (status.ok()) return absl::OkStatus();
    Current()->poison->Set(FromRocksdb(status, operation));
    return Health();
  }

  FileSystem* const fs_;
  const StorePath directory_;
  const OpenOptions options_;
  const std::shared_ptr<Poison> permanent_ = std::make_shared<Poison>();
  Gate gate_;
  Mutex write_mutex_{MutexRank::kMetadata};
  // RocksDB's sequence number after the last successful write.
  uint64_t written_ ABSL_GUARDED_BY(write_mutex_) = 0;
  // Holds RocksDB's lock file until its last reader has left.
  std::shared_ptr<Instance> failed_ ABSL_GUARDED_BY(write_mutex_);
  mutable Mutex current_mutex_{MutexRank::kLeaf};
  std::shared_ptr<Instance> current_ ABSL_GUARDED_BY(current_mutex_);
};

absl::Status RocksdbMetadataStore::OpenInstance(bool is_read_only, bool may_create) {
  if (!may_create) REPOTXN_RETURN_IF_ERROR(CheckManifest(*fs_, directory_));
  auto instance = std::make_shared<Instance>();
  instance->is_read_only = is_read_only;
  const auto file_system =
      NewRocksdbFileSystem(fs_, [poison = instance->poison, permanent = permanent_](const absl::Status& cause) {
        (IsFailedSync(cause) ? permanent : poison)->Set(cause);
      });
  REPOTXN_ASSIGN_OR_RETURN(instance->env, NewRocksdbEnv(file_system, is_read_only));
  rocksdb::Options options = OptionsFor(instance->env.get(), instance->poison);
  options.create_if_missing = may_create;
  const std::string name = absl::StrCat("/", directory_.text());
  if (is_read_only) {
    options.max_open_files = -1;  // The next instance may delete tables that this one reads.
  } else {
    REPOTXN_RETURN_IF_ERROR(RemoveManifestWitness(*fs_, directory_));
  }
  const FileFailureWatch files;
  REPOTXN_ASSIGN_OR_RETURN(const rocksdb::Status opened, OpenRocksdb(options, name, is_read_only, &instance->db));
  // If every file that exists could be read, RocksDB has refused their content. It names a missing
  // table by LevelDB's suffix, which it tries last.
  const bool is_of_content = opened.IsCorruption() || opened.IsPathNotFound() || opened.IsNotFound() ||
                             opened.IsInvalidArgument() || opened.IsNotSupported();
  if (is_read_only && is_of_content && !files.has_failure()) {
    return absl::DataLossError(absl::StrReplaceAll(opened.ToString(), {{".ldb", ".sst"}}));
  }
  REPOTXN_RETURN_IF_ERROR(files.Explain(opened, "open metadata store"));
  // A failed sync that RocksDB passed over, or keeps for the first write, is the caller's now.
  REPOTXN_RETURN_IF_ERROR(permanent_->status());
  REPOTXN_RETURN_IF_ERROR(instance->poison->status());
  if (instance->db->GetLatestSequenceNumber() < written_) {
    const absl::Status lost = absl::DataLossError("the log of the metadata store has lost a batch");
    permanent_->Set(lost);
    return lost;
  }
  if (is_read_only) instance->poison->Set(absl::UnavailableError("it is not open for writing"));
  const MutexLock lock(&current_mutex_);
  current_.swap(instance);
  return absl::OkStatus();
}

absl::Status RocksdbMetadataStore::Resume() {
  if (Health().ok()) return absl::OkStatus();
  const GatedCall call(&gate_);
  REPOTXN_RETURN_IF_ERROR(call.status());
  const MutexLock write(&write_mutex_);
  if (absl::Status health = Health(); health.ok() || !CanResume()) return health;
  if (!Current()->is_read_only) {
    failed_ = Current();
    REPOTXN_RETURN_IF_ERROR(FromRocksdb(failed_->db->PauseBackgroundWork(), "pause"));
    REPOTXN_RETURN_IF_ERROR(OpenInstance(/*is_read_only=*/true, /*may_create=*/false));
  }
  // Otherwise a damaged table would fail the next compaction again.
  if (failed_ != nullptr && IsStoppedByDamage(failed_->poison->status())) {
    const absl::Status verified = VerifyTables(*Current()->db);
    if (absl::IsDataLoss(verified)) permanent_->Set(verified);
    REPOTXN_RETURN_IF_ERROR(verified);
  }
  if (failed_.use_count() > 1) return absl::UnavailableError("metadata store cannot resume until its readers finish");
  failed_.reset();
  REPOTXN_RETURN_IF_ERROR(permanent_->status());
  return OpenInstance(/*is_read_only=*/false, /*may_create=*/false);
}

absl::Status RocksdbMetadataStore::Write(const MetadataBatch& batch, MetadataSync sync) {
  const GatedCall call(&gate_);
  REPOTXN_RETURN_IF_ERROR(call.status());
  // One writer at a time: the store above has one, and RocksDB's own grouping of writers would gain it nothing.
  const MutexLock write(&write_mutex_);
  REPOTXN_RETURN_IF_ERROR(Health());
  size_t bytes = 0;
  for (const MetadataBatch::Edit& edit : batch.edits()) bytes += edit.key.size() + edit.value.size() + kEditOverheadBytes;
  rocksdb::WriteBatch edits(bytes);
  for (const MetadataBatch::Edit& edit : batch.edits()) {
    rocksdb::Status status;
    switch (edit.kind) {
      case MetadataBatch::Edit::Kind::kPut:
        status = edits.Put(edit.key, edit.value);
        break;
      case MetadataBatch::Edit::Kind::kDelete:
        status = edits.Delete(edit.key);
        break;
      case MetadataBatch::Edit::Kind::kDeleteRange:
        status = edits.DeleteRange(edit.key, edit.value);
        break;
    }
    // Nothing has been written yet: a batch past RocksDB's limits is no reason to poison.
    REPOTXN_RETURN_IF_ERROR(FromRocksdb(status, "build batch"));
  }
  rocksdb::WriteOptions options;
  options.sync = sync == MetadataSync::kSynced;
  rocksdb::DB& db = *Current()->db;
  REPOTXN_RETURN_IF_ERROR(Checked(db.Write(options, &edits), "write"));
  written_ = db.GetLatestSequenceNumber();
  return absl::OkStatus();
}

absl::Status RocksdbMetadataStore::Scan(absl::string_view begin, absl::string_view end,
                                        const Visitor& visit) {
  const GatedCall call(&gate_);
  REPOTXN_RETURN_IF_ERROR(call.status());
  rocksdb::ReadOptions options;
  const rocksdb::Slice bound = SliceOf(end);
  if (!end.empty()) options.iterate_upper_bound = &bound;
  const std::shared_ptr<Instance> instance = Current();
  const FileFailureWatch files;
  const std::unique_ptr<rocksdb::Iterator> it(instance->db->NewIterator(options));
  for (it->Seek(SliceOf(begin)); it->Valid(); it->Next()) {
    if (!visit(ViewOf(it->key()), ViewOf(it->value()))) break;
  }
  return files.Explain(it->status(), "scan");
}

absl::Status MakeDurableDirectory(FileSystem* fs, const StorePath& directory) {
  if (directory.IsRoot()) return absl::OkStatus();
  const absl::Status made = fs->MakeDirectory(directory);
  if (!absl::IsAlreadyExists(made)) REPOTXN_RETURN_IF_ERROR(made);
  // Also when it was there: whoever made it may have died before this. RocksDB syncs what is in the
  // directory, not its name.
  return fs->SyncDirectory(directory.Parent());
}

}  // namespace

void MetadataBatch::Put(absl::string_view key, absl::string_view value) {
  edits_.push_back({Edit::Kind::kPut, std::string(key), std::string(value)});
}

void MetadataBatch::Delete(absl::string_view key) {
  edits_.push_back({Edit::Kind::kDelete, std::string(key), std::string()});
}

void MetadataBatch::DeleteRange(absl::string_view begin, absl::string_view end) {
  if (begin >= end) return;
  edits_.push_back({Edit::Kind::kDeleteRange, std::string(begin), std::string(end)});
}

absl::StatusOr<std::unique_ptr<MetadataStore>> MetadataStore::Open(FileSystem* fs,
                                                                   const StorePath& directory) {
  return OpenWith(fs, directory, {.create_if_missing = true});
}

absl::StatusOr<std::unique_ptr<MetadataStore>> MetadataStore::OpenWith(FileSystem* fs, const StorePath& directory,
                                                                       const OpenOptions& options) {
  if (options.create_if_missing) REPOTXN_RETURN_IF_ERROR(MakeDurableDirectory(fs, directory));
  auto store = std::make_unique<RocksdbMetadataStore>(fs, directory, options);
  REPOTXN_RETURN_IF_ERROR(store->Start());
  return store;
}

absl::Status MetadataStore::VisitPrefix(absl::string_view prefix, absl::FunctionRef<absl::Status(absl::string_view, absl::string_view)> visit) {
  absl::Status visited;
  const auto take = [&](absl::string_view key, absl::string_view value) { return (visited = visit(key, value)).ok(); };
  REPOTXN_RETURN_IF_ERROR(Scan(prefix, PrefixEnd(prefix), take));
  return visited;
}

std::string PrefixEnd(absl::string_view prefix) {
  std::string end(prefix);
  while (!end.empty() && static_cast<unsigned char>(end.back()) == 0xff) end.pop_back();
  if (!end.empty()) end.back() = static_cast<char>(static_cast<unsigned char>(end.back()) + 1);
  return end;
}

bool IsStoppedByDamage(const absl::Status& health) { return health.GetPayload(Poison::kDamageUrl).has_value(); }

}  // namespace repotxn::storage
