// RocksDB as a peer: what a general store of keys takes to make the same rows durable.
//
// A row a ref: its name and its object id. No check of objects, no repository to write.
//
// Thread-safe.
#ifndef REPOTXN_BENCH_ROCKS_PEER_H_
#define REPOTXN_BENCH_ROCKS_PEER_H_

#include <rocksdb/utilities/optimistic_transaction_db.h>
#include <rocksdb/utilities/transaction.h>

#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "bench/support/load.h"
#include "storage/object_id.h"

namespace repotxn::bench {

class RocksPeer {
 public:
  struct Options {
    // Threads are numbered from 0, and each reuses one transaction object.
    int threads = 1;
    // Overwrites old log files, as repotxn does. By default RocksDB appends, so that each sync also
    // commits the file system's journal.
    bool recycles_log = true;
    // Writes stay in memory until SyncBatch(), although other transactions can already read them.
    bool is_batched = false;
  };
  // With `recycles_log`, first writes until there are old log files to overwrite.
  static absl::StatusOr<std::unique_ptr<RocksPeer>> Open(const std::string& directory, const Options& options);

  // The library's version, and whether it was built with assertions, which slow it.
  static std::string Name();

  // One synced put.
  absl::Status Put(const std::string& ref, const ObjectId& value);
  // A synced transaction that reads the ref and sets it.
  absl::Status Transact(int thread, const std::string& ref, const ObjectId& value);
  // Like Transact(), but reads `other` too and sets `ref` to the successor of its value. Retries
  // after a conflict, and counts the attempts.
  absl::Status Advance(int thread, const std::string& ref, const std::string& other,
                       const absl::flat_hash_map<ObjectId, ObjectId>& successors, int64_t* attempts);
  // A put that is in the log and not synced.
  absl::Status PutUnsynced(const std::string& ref, const ObjectId& value);
  absl::Status SyncBatch();
  absl::StatusOr<ObjectId> Get(const std::string& ref);

  // Runs `load`, and notes how much the log files grow meanwhile. One thread at a time may call it.
  LoadResult WatchLog(absl::FunctionRef<LoadResult()> load);
  // Fails if the watched loads appended to a log that they should have overwritten.
  absl::Status CheckLogWasRecycled() const;

 private:
  RocksPeer(std::unique_ptr<rocksdb::OptimisticTransactionDB> db, const Options& options)
      : options_(options), db_(std::move(db)), transactions_(static_cast<size_t>(options.threads)) {}
  rocksdb::Transaction& Begin(int thread);
  absl::Status FillLogs();
  int64_t LogBytes() const;

  const Options options_;
  const std::unique_ptr<rocksdb::OptimisticTransactionDB> db_;
  std::vector<std::unique_ptr<rocksdb::Transaction>> transactions_;
  int64_t watched_commits_ = 0;
  int64_t appended_bytes_ = 0;
};

}  // namespace repotxn::bench

#endif  // REPOTXN_BENCH_ROCKS_PEER_H_
