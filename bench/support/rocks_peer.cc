#include "bench/support/rocks_peer.h"

#include <dlfcn.h>
#include <rocksdb/options.h>
#include <rocksdb/version.h>

#include <algorithm>
#include <filesystem>
#include <system_error>

#include "absl/strings/str_cat.h"
#include "storage/status_macros.h"

namespace repotxn::bench {
namespace {

// One log is in use while the memtable of the other is flushed.
constexpr size_t kRecycledLogs = 2;
// Sizes from 1 to 64 MiB are equally fast, and a small one shortens the warm-up.
constexpr size_t kMemtableBytes = 4 << 20;

absl::Status ToStatus(const rocksdb::Status& status) {
  return status.ok() ? absl::OkStatus() : absl::UnknownError("RocksDB: " + status.ToString());
}

rocksdb::WriteOptions Synced(bool sync) {
  rocksdb::WriteOptions options;
  options.sync = sync;
  return options;
}

rocksdb::Slice ValueOf(const ObjectId& oid) { return {oid.bytes().data(), oid.bytes().size()}; }

}  // namespace

absl::StatusOr<std::unique_ptr<RocksPeer>> RocksPeer::Open(const std::string& directory, const Options& peer_options) {
  rocksdb::Options options;
  options.create_if_missing = true;
  // With synced writes of one small row, a leader that inserts for its whole group beats waking each writer twice.
  // At 64 threads these settings are about 1.5 times as fast as the defaults.
  options.allow_concurrent_memtable_write = false;
  options.enable_write_thread_adaptive_yield = false;
  options.manual_wal_flush = peer_options.is_batched;
  if (peer_options.recycles_log) {
    options.write_buffer_size = kMemtableBytes;
    options.recycle_log_file_num = kRecycledLogs;
    // Version 7.8 silently turns recycling off in every other mode.
    options.wal_recovery_mode = rocksdb::WALRecoveryMode::kSkipAnyCorruptedRecords;
  }
  rocksdb::OptimisticTransactionDB* db = nullptr;
  const absl::Status opened =
      ToStatus(rocksdb::OptimisticTransactionDB::Open(options, directory, &db));
  if (!opened.ok()) return opened;
  std::unique_ptr<RocksPeer> peer(new RocksPeer(std::unique_ptr<rocksdb::OptimisticTransactionDB>(db), peer_options));
  if (peer_options.recycles_log) REPOTXN_RETURN_IF_ERROR(peer->FillLogs());
  return peer;
}

std::string RocksPeer::Name() {
  // The class SyncPoint exists only without NDEBUG.
  const bool has_assertions = dlsym(RTLD_DEFAULT, "_ZN7rocksdb9SyncPoint11GetInstanceEv") != nullptr;
  return absl::StrCat("RocksDB ", ROCKSDB_MAJOR, ".", ROCKSDB_MINOR, has_assertions ? " with assertions" : "");
}

absl::Status RocksPeer::FillLogs() {
  // Log data takes no room in the memtable, so each file gets longer than one memtable's rows can make it. The pieces
  // are small, because large writes leave large folios in the page cache, which are slower to sync.
  const std::string piece(1024, 'x');
  // The file that a database begins with is never recycled.
  for (size_t log = 0; log <= kRecycledLogs; ++log) {
    for (size_t bytes = 0; bytes < 2 * kMemtableBytes; bytes += piece.size()) {
      rocksdb::WriteBatch batch;
      REPOTXN_RETURN_IF_ERROR(ToStatus(batch.PutLogData(piece)));
      REPOTXN_RETURN_IF_ERROR(ToStatus(db_->Write(Synced(false), &batch)));
      REPOTXN_RETURN_IF_ERROR(ToStatus(db_->FlushWAL(/*sync=*/false)));
    }
    // An empty memtable would not be flushed, and would keep its log.
    REPOTXN_RETURN_IF_ERROR(ToStatus(db_->Put(Synced(true), "filled", "")));
    REPOTXN_RETURN_IF_ERROR(ToStatus(db_->Flush(rocksdb::FlushOptions())));
  }
  return absl::OkStatus();
}

int64_t RocksPeer::LogBytes() const {
  int64_t bytes = 0;
  for (const auto& file : std::filesystem::directory_iterator(db_->GetName())) {
    std::error_code is_gone;
    const auto size = static_cast<int64_t>(file.file_size(is_gone));
    if (!is_gone && file.path().extension() == ".log") bytes += size;
  }
  return bytes;
}

LoadResult RocksPeer::WatchLog(absl::FunctionRef<LoadResult()> load) {
  const int64_t before = LogBytes();
  LoadResult result = load();
  appended_bytes_ += std::max<int64_t>(LogBytes() - before, 0);
  watched_commits_ += result.done;
  return result;
}

absl::Status RocksPeer::CheckLogWasRecycled() const {
  // RocksDB cuts a file to its used length, so the next use may run a little past the end. A commit
  // logs at least 35 bytes, which makes this a bound of 3%.
  if (!options_.recycles_log || appended_bytes_ <= watched_commits_) return absl::OkStatus();
  return absl::FailedPreconditionError(absl::StrCat("RocksDB appended ", appended_bytes_, " bytes to its log in ",
                                                    watched_commits_, " commits: expected it to overwrite old files"));
}

rocksdb::Transaction& RocksPeer::Begin(int thread) {
  std::unique_ptr<rocksdb::Transaction>& transaction = transactions_.at(static_cast<size_t>(thread));
  transaction.reset(db_->BeginTransaction(Synced(!options_.is_batched), {}, transaction.release()));
  return *transaction;
}

absl::Status RocksPeer::SyncBatch() { return ToStatus(db_->FlushWAL(/*sync=*/true)); }

absl::StatusOr<ObjectId> RocksPeer::Get(const std::string& ref) {
  std::string value;
  REPOTXN_RETURN_IF_ERROR(ToStatus(db_->Get(rocksdb::ReadOptions(), ref, &value)));
  return ObjectId::FromBytes(value);
}

absl::Status RocksPeer::Put(const std::string& ref, const ObjectId& value) {
  return ToStatus(db_->Put(Synced(true), ref, ValueOf(value)));
}

absl::Status RocksPeer::PutUnsynced(const std::string& ref, const ObjectId& value) {
  return ToStatus(db_->Put(Synced(false), ref, ValueOf(value)));
}

absl::Status RocksPeer::Transact(int thread, const std::string& ref, const ObjectId& value) {
  rocksdb::Transaction* const transaction = &Begin(thread);
  std::string before;
  const rocksdb::Status read = transaction->GetForUpdate(rocksdb::ReadOptions(), ref, &before);
  if (!read.ok() && !read.IsNotFound()) return ToStatus(read);
  const rocksdb::Status put = transaction->Put(ref, ValueOf(value));
  return ToStatus(put.ok() ? transaction->Commit() : put);
}

absl::Status RocksPeer::Advance(int thread, const std::string& ref, const std::string& other,
                                const absl::flat_hash_map<ObjectId, ObjectId>& successors,
                                int64_t* attempts) {
  while (true) {
    ++*attempts;
    rocksdb::Transaction* const transaction = &Begin(thread);
    std::string value;
    for (const std::string* key : {&other, &ref}) {
      REPOTXN_RETURN_IF_ERROR(ToStatus(transaction->GetForUpdate(rocksdb::ReadOptions(), *key, &value)));
    }
    REPOTXN_ASSIGN_OR_RETURN(const ObjectId old, ObjectId::FromBytes(value));
    REPOTXN_RETURN_IF_ERROR(ToStatus(transaction->Put(ref, ValueOf(successors.at(old)))));
    const rocksdb::Status committed = transaction->Commit();
    if (!committed.IsBusy() && !committed.IsTryAgain()) return ToStatus(committed);
  }
}

}  // namespace repotxn::bench
