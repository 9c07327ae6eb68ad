// Keeps RocksDB independent of the state of the process. Private to storage/.
//
// RocksDB's default threads are shared by the process. They are missing after a fork, and stop
// before the host's global variables are destroyed, so a flush would wait for ever. Each database
// therefore has its own.
//
// RocksDB also has static variables that it constructs on first use. Those would be destroyed
// before a global variable that holds a store. Linking this file constructs them before main()
// instead.
#ifndef REPOTXN_STORAGE_KV_ROCKSDB_ENV_H_
#define REPOTXN_STORAGE_KV_ROCKSDB_ENV_H_

#include <memory>
#include <string>

#include "absl/status/statusor.h"

namespace rocksdb {
class DB;
class Env;
class FileSystem;
class Status;
struct Options;
}  // namespace rocksdb

namespace repotxn::storage {

// The environment of one database, which it must outlive. A database that `is_read_only` has no
// background work and gets no threads. kResourceExhausted if a thread cannot be started.
absl::StatusOr<std::unique_ptr<rocksdb::Env>> NewRocksdbEnv(
    const std::shared_ptr<rocksdb::FileSystem>& file_system, bool is_read_only);

// DB::Open() or DB::OpenForReadOnly(), whose parameters depend on the version of RocksDB.
// kResourceExhausted if RocksDB cannot start a thread, after which nothing stays open or locked.
absl::StatusOr<rocksdb::Status> OpenRocksdb(const rocksdb::Options& options,
                                            const std::string& name, bool is_read_only,
                                            std::unique_ptr<rocksdb::DB>* db);

}  // namespace repotxn::storage

#endif  // REPOTXN_STORAGE_KV_ROCKSDB_ENV_H_
