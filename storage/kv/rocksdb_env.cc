#include "storage/kv/rocksdb_env.h"

#include <condition_variable>
#include <deque>
#include <functional>
#include <mutex>
#include <optional>
#include <system_error>
#include <thread>
#include <utility>
#include <vector>

#include "rocksdb/convenience.h"
#include "rocksdb/db.h"
#include "rocksdb/env.h"
#include "rocksdb/file_system.h"
#include "rocksdb/filter_policy.h"
#include "rocksdb/sst_file_reader.h"
#include "rocksdb/sst_file_writer.h"
#include "rocksdb/table.h"
#include "rocksdb/version.h"
#include "storage/base/check.h"
#include "storage/base/thread.h"
#include "storage/status_macros.h"

namespace repotxn::storage {
namespace {

// One thread that runs jobs in order. It uses no storage::Mutex, because RocksDB adds jobs under
// its own mutex, where a test's scheduler must not pause the caller.
class RocksdbJobs {
 public:
  ~RocksdbJobs() {
    if (!thread_.joinable()) return;
    Add(nullptr);
    thread_.join();
  }

  absl::Status Start() {
    return storage::StartThread(&thread_, [this] { Run(); });
  }

  // An empty job ends the thread.
  void Add(std::function<void()> job) {
    REPOTXN_DCHECK(thread_.joinable());
    const std::lock_guard lock(mutex_);
    jobs_.push_back(std::move(job));
    added_.notify_one();
  }

 private:
  void Run() {
    while (const std::function<void()> job = Take()) job();
  }

  std::function<void()> Take() {
    std::unique_lock lock(mutex_);
    added_.wait(lock, [this] { return !jobs_.empty(); });
    std::function<void()> job = std::move(jobs_.front());
    jobs_.pop_front();
    return job;
  }

  std::mutex mutex_;
  std::condition_variable added_;
  std::deque<std::function<void()>> jobs_;
  std::thread thread_;
};

class EnvWithOwnThreads final : public rocksdb::EnvWrapper {
 public:
  explicit EnvWithOwnThreads(std::unique_ptr<rocksdb::Env> base) : EnvWrapper(std::move(base)) {
    // Otherwise file calls would pass through an adapter that loses details of their errors.
    file_system_ = target()->GetFileSystem();
    system_clock_ = target()->GetSystemClock();
  }

  absl::Status StartThreads() {
    REPOTXN_RETURN_IF_ERROR(flushes_.Start());
    return compactions_.Start();
  }

  const char* Name() const override { return "repotxn"; }
  void Schedule(void (*function)(void*), void* argument, Priority priority, void* /*tag*/,
                void (* /*unschedule*/)(void*)) override {
    (priority == HIGH ? flushes_ : compactions_).Add([function, argument] { function(argument); });
  }
  // A closing database waits for the jobs that stay scheduled, and they return at once.
  int UnSchedule(void* /*tag*/, Priority /*priority*/) override { return 0; }
  int GetBackgroundThreads(Priority priority) override {
    return priority == HIGH || priority == LOW ? 1 : 0;
  }
  void SetBackgroundThreads(int /*number*/, Priority /*priority*/) override {}
  void IncBackgroundThreadsIfNeeded(int /*number*/, Priority /*priority*/) override {}

 private:
  RocksdbJobs flushes_;
  RocksdbJobs compactions_;
};

void CloseWithoutTimer(std::unique_ptr<rocksdb::DB> db) {
  try {
    rocksdb::CancelAllBackgroundWork(db.get(), /*wait=*/false);
  } catch (const std::system_error&) {  // NOLINT(bugprone-empty-catch)
    // The timer believes that it runs, and joins its previous thread a second time. That has
    // stopped it, so the destructor will not throw the same.
  }
}

absl::StatusOr<rocksdb::Status> OpenDatabase(const rocksdb::Options& options,
                                             const std::string& name, bool is_read_only,
                                             std::unique_ptr<rocksdb::DB>* db) {
  // These overloads give us all that a failed opening has made, and start no thread to read.
  const std::vector<rocksdb::ColumnFamilyDescriptor> families = {
      {rocksdb::kDefaultColumnFamilyName, options}};
  std::vector<rocksdb::ColumnFamilyHandle*> handles;
#if ROCKSDB_MAJOR >= 11
  std::unique_ptr<rocksdb::DB> opened;
#else
  rocksdb::DB* opened = nullptr;
#endif
  absl::StatusOr<rocksdb::Status> result;
  try {
    result = is_read_only ? rocksdb::DB::OpenForReadOnly(options, name, families, &handles, &opened)
                          : rocksdb::DB::Open(options, name, families, &handles, &opened);
  } catch (const std::system_error&) {
    // The last step of an opening starts the timer thread of the process.
    result = NoteFailedStart();
  }
  *db = std::unique_ptr<rocksdb::DB>(std::exchange(opened, nullptr));
  if (*db == nullptr) return result;
  for (const rocksdb::ColumnFamilyHandle* handle : handles) delete handle;
  if (!result.ok()) CloseWithoutTimer(std::move(*db));
  return result;
}

// Keeps RocksDB's timer thread running while it exists. Since 9.11 an opening that cannot start
// that thread destroys its database before CloseWithoutTimer() can help, which ends the process.
// So an empty database in memory, which stays ours, starts the thread first.
class RunningTimer {
 public:
  absl::Status Start() {
    rocksdb::Options options;
    options.env = &env_;
    options.compression = rocksdb::kNoCompression;
    options.info_log_level = rocksdb::HEADER_LEVEL;
    options.max_file_opening_threads = 1;
    options.stats_dump_period_sec = options.stats_persist_period_sec = 0;
    // Neither a repair, which creates the database here, nor a reader starts the timer.
    rocksdb::Status status = rocksdb::WriteStringToFile(&env_, "", "/db/000001.log");
    if (status.ok()) status = rocksdb::RepairDB("/db", options);
    if (status.ok()) {
      REPOTXN_ASSIGN_OR_RETURN(status, OpenDatabase(options, "/db", /*is_read_only=*/true, &db_));
    }
    // After a failure the timer seems to run until it is stopped, which no other opening may see.
    static std::mutex starting;
    const std::lock_guard lock(starting);
    try {
      if (status.ok()) status = db_->SetDBOptions({{"stats_dump_period_sec", "86400"}});
    } catch (const std::system_error&) {
      CloseWithoutTimer(std::move(db_));
      return NoteFailedStart();
    }
    // If a later RocksDB refuses one of these steps, the opening starts the timer itself.
    REPOTXN_DCHECK(status.ok());
    return absl::OkStatus();
  }

 private:
  EnvWithOwnThreads env_{
      std::unique_ptr<rocksdb::Env>(rocksdb::NewMemEnv(rocksdb::Env::Default()))};
  std::unique_ptr<rocksdb::DB> db_;
};

// Opens a missing database, and writes and reads one table, all in memory and without a thread. The
// priority puts this before the constructors of the host's global variables.
__attribute__((constructor(101))) void ConstructRocksdbStatics() {
  EnvWithOwnThreads env(std::unique_ptr<rocksdb::Env>(rocksdb::NewMemEnv(rocksdb::Env::Default())));
  rocksdb::BlockBasedTableOptions table;
  table.no_block_cache = true;
  table.filter_policy.reset(rocksdb::NewBloomFilterPolicy(1));
  rocksdb::Options options;
  options.env = &env;
  options.compression = rocksdb::kNoCompression;
  options.info_log_level = rocksdb::HEADER_LEVEL;
  options.table_factory.reset(rocksdb::NewBlockBasedTableFactory(table));
  std::unique_ptr<rocksdb::DB> missing;
  [[maybe_unused]] const bool is_refused =
      !OpenDatabase(options, "/db", /*is_read_only=*/false, &missing)->ok();
  rocksdb::SstFileWriter writer(rocksdb::EnvOptions(), options);
  [[maybe_unused]] const bool is_read = writer.Open("/table").ok() && writer.Put("k", "").ok() &&
                                        writer.Finish().ok() &&
                                        rocksdb::SstFileReader(options).Open("/table").ok();
  REPOTXN_DCHECK(is_refused && is_read);
}

}  // namespace

absl::StatusOr<std::unique_ptr<rocksdb::Env>> NewRocksdbEnv(
    const std::shared_ptr<rocksdb::FileSystem>& file_system, bool is_read_only) {
  auto env = std::make_unique<EnvWithOwnThreads>(rocksdb::NewCompositeEnv(file_system));
  if (!is_read_only) REPOTXN_RETURN_IF_ERROR(env->StartThreads());
  return std::unique_ptr<rocksdb::Env>(std::move(env));
}

absl::StatusOr<rocksdb::Status> OpenRocksdb(const rocksdb::Options& options,
                                            const std::string& name, bool is_read_only,
                                            std::unique_ptr<rocksdb::DB>* db) {
  constexpr bool kDestroysFailedDatabase = ROCKSDB_MAJOR * 100 + ROCKSDB_MINOR >= 911;
  std::optional<RunningTimer> timer;
  if (kDestroysFailedDatabase && !is_read_only) REPOTXN_RETURN_IF_ERROR(timer.emplace().Start());
  return OpenDatabase(options, name, is_read_only, db);
}

}  // namespace repotxn::storage
