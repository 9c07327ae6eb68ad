// RocksDB as a peer: what a general store of keys takes to make the same rows durable.
//
// A row a ref: its name and its object id. No check of objects, no repository to write.
//
// Thread-safe.
#ifndef REPOTXN_BENCH_ROCKS_PEER_H_
#define REPOTXN_BENCH_ROCKS_PEER_H_

#include <rocksdb/utilities/optimistic_transaction_db.h>

#include <memory>
#include <string>
#include <utility>

#include "absl/container/flat_hash_map.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "storage/object_id.h"

namespace repotxn::bench {

class RocksPeer {
 public:
  static absl::StatusOr<std::unique_ptr<RocksPeer>> Open(const std::string& directory);

  // One synced put.
  absl::Status Put(const std::string& ref, const ObjectId& value);
  // A synced transaction that reads the ref and sets it.
  absl::Status Transact(const std::string& ref, const ObjectId& value);
  // Like Transact(), but reads `other` too and sets `ref` to the successor of its value. Retries
  // after a conflict, and counts the attempts.
  absl::Status Advance(const std::string& ref, const std::string& other,
                       const absl::flat_hash_map<ObjectId, ObjectId>& successors, int64_t* attempts);
  // A put that is in the log and not synced.
  absl::Status PutUnsynced(const std::string& ref, const ObjectId& value);

 private:
  explicit RocksPeer(std::unique_ptr<rocksdb::OptimisticTransactionDB> db) : db_(std::move(db)) {}
  const std::unique_ptr<rocksdb::OptimisticTransactionDB> db_;
};

}  // namespace repotxn::bench

#endif  // REPOTXN_BENCH_ROCKS_PEER_H_
