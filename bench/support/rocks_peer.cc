#include "bench/support/rocks_peer.h"

#include <rocksdb/options.h>
#include <rocksdb/utilities/transaction.h>

#include "storage/status_macros.h"

namespace repotxn::bench {
namespace {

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

absl::StatusOr<std::unique_ptr<RocksPeer>> RocksPeer::Open(const std::string& directory) {
  rocksdb::Options options;
  options.create_if_missing = true;
  // With synced writes of one small row, a leader that inserts for its whole group beats waking each writer twice.
  // At 64 threads these settings are about 1.5 times as fast as the defaults.
  options.allow_concurrent_memtable_write = false;
  options.enable_write_thread_adaptive_yield = false;
  rocksdb::OptimisticTransactionDB* db = nullptr;
  const absl::Status opened =
      ToStatus(rocksdb::OptimisticTransactionDB::Open(options, directory, &db));
  if (!opened.ok()) return opened;
  return std::unique_ptr<RocksPeer>(
      new RocksPeer(std::unique_ptr<rocksdb::OptimisticTransactionDB>(db)));
}

absl::Status RocksPeer::Put(const std::string& ref, const ObjectId& value) {
  return ToStatus(db_->Put(Synced(true), ref, ValueOf(value)));
}

absl::Status RocksPeer::PutUnsynced(const std::string& ref, const ObjectId& value) {
  return ToStatus(db_->Put(Synced(false), ref, ValueOf(value)));
}

absl::Status RocksPeer::Transact(const std::string& ref, const ObjectId& value) {
  const std::unique_ptr<rocksdb::Transaction> transaction(db_->BeginTransaction(Synced(true)));
  std::string before;
  const rocksdb::Status read = transaction->GetForUpdate(rocksdb::ReadOptions(), ref, &before);
  if (!read.ok() && !read.IsNotFound()) return ToStatus(read);
  const rocksdb::Status put = transaction->Put(ref, ValueOf(value));
  return ToStatus(put.ok() ? transaction->Commit() : put);
}

absl::Status RocksPeer::Advance(const std::string& ref, const std::string& other,
                                const absl::flat_hash_map<ObjectId, ObjectId>& successors,
                                int64_t* attempts) {
  while (true) {
    ++*attempts;
    const std::unique_ptr<rocksdb::Transaction> transaction(db_->BeginTransaction(Synced(true)));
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
