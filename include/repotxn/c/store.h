// Stores, transactions, repositories, refs, files and keys in C.
// Include <repotxn/c.h>, which has the rules for errors, ownership and threads.
#ifndef REPOTXN_C_STORE_H_
#define REPOTXN_C_STORE_H_

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

typedef struct repotxn_store repotxn_store;
typedef struct repotxn_tx repotxn_tx;
typedef struct repotxn_cancel repotxn_cancel;
typedef struct repotxn_server repotxn_server;
typedef struct repotxn_push repotxn_push;
typedef struct repotxn_forward repotxn_forward;

// ---- Values and errors ----

// Any bytes. `data` may be NULL if `length` is 0. In a result or an error, a `data` that is not
// NULL is also terminated by a NUL, which `length` does not count.
typedef struct repotxn_bytes {
  const char* data;
  size_t length;
} repotxn_bytes;

// The bytes of a string literal, in C.
#define REPOTXN_LITERAL(text) ((repotxn_bytes){"" text, sizeof(text) - 1})

typedef struct repotxn_strings {
  const repotxn_bytes* items;
  size_t count;
} repotxn_strings;

// The id of a repository, a transaction or an incarnation of a store. All zeros: none.
typedef struct repotxn_id {
  uint8_t bytes[16];
} repotxn_id;

// A Git object id: 40 or 64 hex digits and a NUL. The empty string: none.
typedef struct repotxn_oid {
  char hex[65];
} repotxn_oid;

// As the new value of a ref, this id deletes it in a repository of either object format.
#define REPOTXN_ZERO_OID "0000000000000000000000000000000000000000"

// The numbers are those of gRPC and Abseil.
enum {
  REPOTXN_CANCELLED = 1,
  REPOTXN_UNKNOWN = 2,
  REPOTXN_INVALID_ARGUMENT = 3,
  REPOTXN_DEADLINE_EXCEEDED = 4,
  REPOTXN_NOT_FOUND = 5,
  REPOTXN_ALREADY_EXISTS = 6,
  REPOTXN_PERMISSION_DENIED = 7,
  REPOTXN_RESOURCE_EXHAUSTED = 8,
  REPOTXN_FAILED_PRECONDITION = 9,
  REPOTXN_ABORTED = 10,
  REPOTXN_OUT_OF_RANGE = 11,
  REPOTXN_UNIMPLEMENTED = 12,
  REPOTXN_INTERNAL = 13,
  REPOTXN_UNAVAILABLE = 14,
  REPOTXN_DATA_LOSS = 15,
  REPOTXN_UNAUTHENTICATED = 16
};

typedef struct repotxn_conflict {
  repotxn_bytes rule;  // Why the two transactions met, for people.
  repotxn_bytes key;   // What they met on. Empty if the snapshot was too old.
  uint64_t snapshot_lsn;
  uint64_t winner_lsn;
  repotxn_id winner;
} repotxn_conflict;

// Only the library creates these.
typedef struct repotxn_error {
  int32_t code;
  repotxn_bytes message;             // For people. It ends with the names and values involved.
  const repotxn_conflict* conflict;  // NULL unless the error is a conflict.
  // For the user of a request. It leaves out other repositories' paths and other users' names.
  repotxn_bytes client_message;
} repotxn_error;

// Makes an error for a callback to return. A code that is not listed above becomes UNKNOWN.
repotxn_error* repotxn_error_new(int32_t code, repotxn_bytes message);
void repotxn_free(void* result);

// Waits for at least one byte, and sets `*length` to the number stored, or to 0 at the end.
typedef repotxn_error* (*repotxn_read_fn)(void* context, char* buffer, size_t capacity,
                                          size_t* length);
// Takes all of `bytes`.
typedef repotxn_error* (*repotxn_write_fn)(void* context, repotxn_bytes bytes);

// ---- The process (storage/log.h, objects/git_child.h) ----

// Such as "1.2.3". Do not free it.
const char* repotxn_version(void);
// Chooses the Git of all stores, instead of the first on PATH. FAILED_PRECONDITION: it is too old.
repotxn_error* repotxn_set_git_program(repotxn_bytes path);

enum { REPOTXN_LOG_INFO, REPOTXN_LOG_WARNING, REPOTXN_LOG_ERROR };
// Runs on any thread, one line at a time, and must not call the library.
typedef void (*repotxn_log_fn)(void* context, int32_t level, repotxn_bytes line);
// Sends diagnostics to `log` until the next call. NULL restores standard error.
repotxn_error* repotxn_set_log(repotxn_log_fn log, void* context);

// ---- Cancellation (storage/wait_limit.h) ----

repotxn_error* repotxn_cancel_new(repotxn_cancel** cancel);
// Cancels all that was or will be given this handle. Not for signal handlers.
repotxn_error* repotxn_cancel_request(repotxn_cancel* cancel);
// Cancels nothing. Transactions that were begun with it may go on.
void repotxn_cancel_free(repotxn_cancel* cancel);

// ---- Stores (txn/store.h) ----

// The numbers are as in txn::StoreOptions, where -1 here stands for zero there.
typedef struct repotxn_store_options {
  size_t size;
  bool create_if_missing;
  int64_t lock_wait_ms;              // 10 seconds
  int64_t housekeeping_interval_ms;  // 1 hour
  int64_t undelete_retention_ms;     // 24 hours
  int64_t segment_bytes;             // 64 MiB
  int64_t reserve_bytes;             // 32 MiB
  int64_t keep_format_level;         // Nonzero turns take_compact_format off.
} repotxn_store_options;

// Opens the store in the absolute directory `root`, and recovers it after a crash. It turns off
// Abseil's deadlock detection for the process. NOT_FOUND: there is no store. UNAVAILABLE: it is
// open elsewhere. DATA_LOSS: it is damaged.
repotxn_error* repotxn_store_open(repotxn_bytes root, const repotxn_store_options* options,
                                  repotxn_store** store);
// Ends open transactions, waits for the callbacks of asynchronous commits, and brings the
// repositories on disk up to date. May be repeated. Close every store before exit().
repotxn_error* repotxn_store_close(repotxn_store* store);
// Closes it first if necessary, and logs an error of that.
void repotxn_store_free(repotxn_store* store);
// Returns why a write would fail now, such as a full disk or a cluster without an owner.
repotxn_error* repotxn_store_check(repotxn_store* store);

// ---- Cluster nodes (cluster/node.h, cluster/write_router.h, cluster/read_index.h) ----

typedef struct repotxn_node_options {
  size_t size;
  repotxn_bytes configuration;  // Required: the JSON text of a cluster file.
  // Required. Runs at most once, on a thread of the node and before closing it has returned, if it
  // has to be closed and opened again. Leave that to another thread.
  void (*restart)(void* context);
  void* context;
  repotxn_cancel* cancel;  // Ends the copying of the store from another node.
} repotxn_node_options;

// Opens a replica, without waiting for an owner. UNIMPLEMENTED in a build without cluster support.
repotxn_error* repotxn_node_open(repotxn_bytes root, const repotxn_store_options* options,
                                 const repotxn_node_options* node, repotxn_store** store);

// Commits here if `owner_url` is NULL, and otherwise sends the request there. Set `*unreachable`
// only if nothing was sent: the callback then runs again, possibly with another owner.
typedef repotxn_error* (*repotxn_route_fn)(void* context, const repotxn_bytes* owner_url,
                                           bool* unreachable);
// Waits for an owner and returns the result of `route`. A store outside a cluster is its own owner.
// Closing a node waits for `route`, which must neither close it nor call this function again.
// UNAVAILABLE: no owner was reached.
repotxn_error* repotxn_node_write(repotxn_store* store, repotxn_route_fn route, void* context);
// Waits until reads here see every acknowledged write. Transactions, listings and fetches do so by
// themselves. Returns at once outside a cluster. UNAVAILABLE: etcd is down and a member does not
// answer, or the node cannot catch up within the timeout (default: 10 seconds).
repotxn_error* repotxn_node_catch_up(repotxn_store* store, int64_t timeout_ms);

// ---- Transactions (txn/transaction.h, txn/outcome.h) ----

typedef struct repotxn_tx_options {
  size_t size;
  bool read_only;
  int32_t retries;     // Of repotxn_run(). The default is 3, and -1 is none.
  int64_t timeout_ms;  // From the call, over all attempts. By default there is none.
  repotxn_cancel* cancel;
  repotxn_bytes actor, origin;  // Who and from where, for the log.
  repotxn_bytes request_id;     // A second commit with it returns the outcome of the first.
  repotxn_id transaction_id;    // From repotxn_new_transaction_id().
  uint64_t at_least_lsn;        // Begins once this entry is visible here.
  bool allows_stale_reads;      // A read-only transaction on a cluster node does not catch up.
} repotxn_tx_options;

enum {
  REPOTXN_OUTCOME_NOT_COMMITTED,  // It had no effect and never will.
  REPOTXN_OUTCOME_COMMITTED,      // It is durable and visible.
  REPOTXN_OUTCOME_UNKNOWN,        // Repeat the request id, or else ask repotxn_outcome_of().
  REPOTXN_OUTCOME_PENDING         // It is still running.
};

// Nothing is durable before a commit. The functions that take an outcome fill it even if they fail,
// because an error alone does not mean that nothing was committed.
typedef struct repotxn_outcome {
  int32_t state;
  int32_t attempts;
  uint64_t lsn;  // 0 if it changed nothing.
  repotxn_id transaction_id;
} repotxn_outcome;

// The library owns `tx`: committing it is an error, and freeing it does nothing.
typedef repotxn_error* (*repotxn_body_fn)(void* context, repotxn_tx* tx);
// Runs `body` and commits, and does so again after ABORTED. Any other error of the body aborts the
// transaction and is returned. Returns NULL only if it committed. `outcome` may be NULL.
repotxn_error* repotxn_run(repotxn_store* store, const repotxn_tx_options* options,
                           repotxn_body_fn body, void* context, repotxn_outcome* outcome);
// The same, and sets `*is_repeat` if the outcome is that of an earlier call with the same request
// or transaction id. Nothing that `body` has staged or computed was stored then. After
// repotxn_begin(), a repeat is a committed outcome with another transaction's id.
repotxn_error* repotxn_run_request(repotxn_store* store, const repotxn_tx_options* options,
                                   repotxn_body_fn body, void* context, repotxn_outcome* outcome,
                                   bool* is_repeat);
// The newest entry that is visible here. After a commit that changed nothing, it is the
// `at_least_lsn` with which another node shows the result.
repotxn_error* repotxn_committed_lsn(repotxn_store* store, uint64_t* lsn);

// Begins a transaction without retries. `id` gets its id, and may be NULL.
repotxn_error* repotxn_begin(repotxn_store* store, const repotxn_tx_options* options,
                             repotxn_tx** tx, repotxn_id* id);
// Begins the first attempt of a run, for tasks that share threads and so commit asynchronously. It
// overtakes no writer that stands in line for one of its keys. If this call, the body or the commit
// gives ABORTED, free the transaction and call repotxn_run() with the same options.
repotxn_error* repotxn_begin_first_attempt(repotxn_store* store, const repotxn_tx_options* options,
                                           repotxn_tx** tx, repotxn_id* id);
// In a cluster, call it before you refuse a request because of a value that you have read, unless
// repotxn_run() runs the transaction. ABORTED: the snapshot was too old. UNAVAILABLE: it may be.
repotxn_error* repotxn_tx_confirm(repotxn_tx* tx);
// Ends the transaction. Returns NULL only if it committed. `outcome` may be NULL.
repotxn_error* repotxn_tx_commit(repotxn_tx* tx, repotxn_outcome* outcome);
// Gets the results of repotxn_tx_commit(), and owns `error`. These callbacks run one at a time on a
// thread of the store. They must not wait for each other, or close or free the store.
typedef void (*repotxn_done_fn)(void* context, const repotxn_outcome* outcome,
                                repotxn_error* error);
// Ends the transaction without waiting for the disk. If it returns NULL, `done` runs exactly once,
// possibly before that; otherwise never. The transaction may be freed as soon as the call returns.
repotxn_error* repotxn_tx_commit_async(repotxn_tx* tx, repotxn_done_fn done, void* context);
// Aborts it unless it has ended.
void repotxn_tx_free(repotxn_tx* tx);

repotxn_error* repotxn_new_transaction_id(repotxn_store* store, repotxn_id* id);
// These two fail only if the outcome stays unknown; with OUT_OF_RANGE if it has expired. "Not
// committed" is final and durable. `issued_at_ms` is the Unix time of the id's first use.
repotxn_error* repotxn_outcome_of(repotxn_store* store, repotxn_id id, repotxn_outcome* outcome);
repotxn_error* repotxn_outcome_of_request(repotxn_store* store, repotxn_bytes request_id,
                                          int64_t issued_at_ms, repotxn_outcome* outcome);

// ---- Repositories (txn/transaction.h) ----

enum { REPOTXN_SHA1 = 1, REPOTXN_SHA256 = 2 };
enum { REPOTXN_REF_FILES = 1, REPOTXN_REFTABLE = 2 };

typedef struct repotxn_create_options {
  size_t size;
  bool may_exist;         // Returns the repository at the path, if there is one.
  int32_t object_format;  // REPOTXN_SHA1
  int32_t ref_format;     // REPOTXN_REF_FILES. Reftables need Git 2.45.
  repotxn_bytes head;     // "refs/heads/main"
} repotxn_create_options;

typedef struct repotxn_fork_options {
  size_t size;
  bool network;                  // The source joins a fork network first, as it does by default.
  int32_t ref_format;            // That of the source.
  repotxn_strings ref_prefixes;  // The refs to copy: "refs/heads/" and "refs/tags/".
  // Borrows from the source itself, unless that is in a network. The fork can then read, by id, all
  // that the source gets later. It excludes `network`.
  bool plain;
} repotxn_fork_options;

typedef struct repotxn_repository {
  repotxn_id id;
  repotxn_bytes path;
  int32_t object_format;
} repotxn_repository;

typedef struct repotxn_repositories {
  const repotxn_repository* items;
  size_t count;
} repotxn_repositories;

// An id needs no freeing, and stays valid in later transactions. A new path that is taken gives
// ALREADY_EXISTS.
repotxn_error* repotxn_repository_open(repotxn_tx* tx, repotxn_bytes path, repotxn_id* id);
repotxn_error* repotxn_repository_create(repotxn_tx* tx, repotxn_bytes path,
                                         const repotxn_create_options* options, repotxn_id* id);
repotxn_error* repotxn_repository_fork(repotxn_tx* tx, repotxn_id source, repotxn_bytes path,
                                       const repotxn_fork_options* options, repotxn_id* id);
repotxn_error* repotxn_repository_describe(repotxn_tx* tx, repotxn_id id,
                                           repotxn_repository** repository);
repotxn_error* repotxn_repository_move(repotxn_tx* tx, repotxn_id id, repotxn_bytes path);
// FAILED_PRECONDITION: a fork outside a network borrows its objects.
repotxn_error* repotxn_repository_delete(repotxn_tx* tx, repotxn_id id);
repotxn_error* repotxn_repository_undelete(repotxn_tx* tx, repotxn_id id, repotxn_bytes path);
// Up to `limit` committed repositories whose paths start with `prefix` and sort after `after`.
repotxn_error* repotxn_repository_list(repotxn_store* store, repotxn_bytes prefix,
                                       repotxn_bytes after, int32_t limit,
                                       repotxn_repositories** repositories);

typedef struct repotxn_size {
  int64_t own_bytes, borrowed_bytes;
} repotxn_size;

// The newest committed size (txn/quota.h).
repotxn_error* repotxn_repository_size(repotxn_tx* tx, repotxn_id id, repotxn_size* size);

// ---- Pools and fork networks (txn/transaction.h, txn/fork_network.h) ----

typedef struct repotxn_ids {
  const repotxn_id* items;
  size_t count;
} repotxn_ids;

// Creates a repository with all objects of `member` and no refs, and links the member to it.
repotxn_error* repotxn_pool_create(repotxn_tx* tx, repotxn_id member, repotxn_bytes path,
                                   repotxn_id* pool);
// Lets `member` borrow the objects of `pool`. ALREADY_EXISTS: it does.
repotxn_error* repotxn_pool_link(repotxn_tx* tx, repotxn_id member, repotxn_id pool);
// Copies what the member needs of the pool, and removes the link. NOT_FOUND: there is none.
repotxn_error* repotxn_pool_unlink(repotxn_tx* tx, repotxn_id member, repotxn_id pool);
// What `member` borrows from directly, and the repositories that borrow from `pool` directly.
repotxn_error* repotxn_pool_list(repotxn_tx* tx, repotxn_id member, repotxn_ids** pools);
repotxn_error* repotxn_pool_members(repotxn_tx* tx, repotxn_id pool, repotxn_ids** members);

// The pool of the repository's fork network, or none.
repotxn_error* repotxn_network_of(repotxn_tx* tx, repotxn_id id, repotxn_id* pool);
// Joins the network that the repository borrows from, or founds one.
repotxn_error* repotxn_network_join(repotxn_tx* tx, repotxn_id id, repotxn_id* pool);
// A sharing member gives its objects to the pool, where every member can read them by id.
repotxn_error* repotxn_network_is_sharing(repotxn_tx* tx, repotxn_id id, bool* is_sharing);
repotxn_error* repotxn_network_set_sharing(repotxn_tx* tx, repotxn_id id, bool is_sharing);
// Does now what housekeeping does for a sharing member, and counts the packs that it has moved.
repotxn_error* repotxn_network_share_packs(repotxn_tx* tx, repotxn_id id, int64_t* packs);
// Makes one network of the tree of plain forks that `path` is in. Each joins in a durable
// transaction of its own, so another call continues after an error. `cancel` may be NULL.
repotxn_error* repotxn_network_convert(repotxn_store* store, repotxn_bytes path,
                                       repotxn_cancel* cancel, repotxn_id* pool);

// ---- Refs, files and keys (txn/transaction.h) ----

// An object, or the target of a symbolic ref. With neither, the ref is absent.
typedef struct repotxn_ref_value {
  repotxn_oid oid;
  repotxn_bytes target;
} repotxn_ref_value;

typedef struct repotxn_ref {
  repotxn_bytes name;
  repotxn_ref_value value;
} repotxn_ref;

typedef struct repotxn_refs {
  const repotxn_ref* items;
  size_t count;
} repotxn_refs;

// Names are full, such as "refs/heads/main". An absent ref is not an error.
repotxn_error* repotxn_ref_read(repotxn_tx* tx, repotxn_id repository, repotxn_bytes name,
                                repotxn_ref_value** value);
repotxn_error* repotxn_ref_list(repotxn_tx* tx, repotxn_id repository, repotxn_bytes prefix,
                                repotxn_refs** refs);
// A page of that list: up to `limit` refs whose names sort after `after`, which is empty for the
// first page. A shorter page is the last. INVALID_ARGUMENT: `limit` is not positive.
repotxn_error* repotxn_ref_scan(repotxn_tx* tx, repotxn_id repository, repotxn_bytes prefix,
                                repotxn_bytes after, int32_t limit, repotxn_refs** refs);
// The id REPOTXN_ZERO_OID deletes the ref. `expected` may be NULL. A symbolic ref is followed
// unless `no_deref`, which its deletion requires. FAILED_PRECONDITION: the old value differs, or
// the object is missing. INVALID_ARGUMENT: `value` is empty, as after a failed merge.
repotxn_error* repotxn_ref_update(repotxn_tx* tx, repotxn_id repository, repotxn_bytes name,
                                  const repotxn_ref_value* value, const repotxn_ref_value* expected,
                                  bool no_deref);

// A file of the bare repository, such as "config", and not of a commit.
typedef struct repotxn_file {
  repotxn_bytes content;
  uint32_t mode;
} repotxn_file;

repotxn_error* repotxn_file_read(repotxn_tx* tx, repotxn_id repository, repotxn_bytes path,
                                 repotxn_file** file);
// Creates missing parents. With a `mode` of 0, an existing file keeps its own, and a new one has
// 0644, or 0755 if it is a hook. A hook that is not executable needs a mode.
repotxn_error* repotxn_file_put(repotxn_tx* tx, repotxn_id repository, repotxn_bytes path,
                                repotxn_bytes content, uint32_t mode);
repotxn_error* repotxn_file_remove(repotxn_tx* tx, repotxn_id repository, repotxn_bytes path);
repotxn_error* repotxn_file_list(repotxn_tx* tx, repotxn_id repository, repotxn_bytes directory,
                                 repotxn_strings** names);

typedef struct repotxn_row {
  repotxn_bytes key, value;
} repotxn_row;

typedef struct repotxn_rows {
  const repotxn_row* items;
  size_t count;
} repotxn_rows;

// Your own data. Keys belong to `repository`, or to the store if that is NULL. An absent key is not
// an error, and sets `*value` to NULL.
repotxn_error* repotxn_key_get(repotxn_tx* tx, const repotxn_id* repository, repotxn_bytes key,
                               repotxn_bytes** value);
repotxn_error* repotxn_key_put(repotxn_tx* tx, const repotxn_id* repository, repotxn_bytes key,
                               repotxn_bytes value);
repotxn_error* repotxn_key_delete(repotxn_tx* tx, const repotxn_id* repository, repotxn_bytes key);
// Up to `limit` rows in [first, end), in order. An empty `end` is no bound.
repotxn_error* repotxn_key_scan(repotxn_tx* tx, const repotxn_id* repository, repotxn_bytes first,
                                repotxn_bytes end, int32_t limit, repotxn_rows** rows);

#ifdef __cplusplus
}  // extern "C"
#endif

#endif  // REPOTXN_C_STORE_H_
