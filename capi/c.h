// The C interface of repotxn, in C99. Include it as <repotxn/c.h> and link librepotxn.so.
// docs/library/languages.md is the guide. Each section names the C++ header that it wraps, whose
// limits and errors apply.
//
// Errors. A function that can fail returns a repotxn_error, or NULL on success. No exception leaves
// the library. A call that fails stages nothing. These codes are common to all calls:
//   INVALID_ARGUMENT     A handle or a required pointer is NULL, or a value is malformed.
//   NOT_FOUND            The repository, file, object or consumer does not exist.
//   FAILED_PRECONDITION  The transaction has ended.
//   PERMISSION_DENIED    A write in a read-only transaction.
//   ABORTED              A conflict, or the store ended the transaction. Begin a new one.
//   UNAVAILABLE          The store is closed or has failed, or this node does not own the log.
//   CANCELLED, DEADLINE_EXCEEDED  As set in repotxn_tx_options.
//
// Ownership. Arguments are borrowed until the call returns. You own each error, and whatever is
// returned through a `**` parameter, which is set to NULL on failure. Free a handle with its own
// function. Free anything else with one repotxn_free(), which also frees all that it points to.
// Handles and results may be freed in any order, and freeing NULL does nothing. A handle that has
// ended gives errors; one that was freed must not be used.
//
// Callbacks. They run on the calling thread before the call returns, unless stated otherwise, and
// must not longjmp() or end their thread. Their arguments are valid until they return. They return
// NULL, or an error from any function here, which the library then owns.
//
// Threads. A transaction or a push takes one call at a time, from any thread. Everything else is
// thread-safe, except that nothing may be freed during a call that uses it.
//
// Growth. Set the `size` of a structure that has one to its sizeof, and unused fields to zero,
// which selects their defaults. NULL options are all defaults. Later versions add fields at the end
// of these, and of results that are not array elements. A library refuses fields that it does not
// know with UNIMPLEMENTED, unless they are zero.
#ifndef REPOTXN_C_H_
#define REPOTXN_C_H_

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
// Waits until reads here see every acknowledged write; while etcd is down, those of the nodes that
// answer. Returns at once outside a cluster. UNAVAILABLE after the timeout (default: 10 seconds).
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
} repotxn_tx_options;

enum {
  REPOTXN_OUTCOME_NOT_COMMITTED,  // It had no effect and never will.
  REPOTXN_OUTCOME_COMMITTED,      // It is durable and visible.
  REPOTXN_OUTCOME_UNKNOWN,        // Ask repotxn_outcome_of() later.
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

// Begins a transaction without retries. `id` gets its id, and may be NULL.
repotxn_error* repotxn_begin(repotxn_store* store, const repotxn_tx_options* options,
                             repotxn_tx** tx, repotxn_id* id);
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
  bool network;                  // The source joins a fork network first.
  int32_t ref_format;            // That of the source.
  repotxn_strings ref_prefixes;  // The refs to copy: "refs/heads/" and "refs/tags/".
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
// An absent `value` deletes the ref. `expected` may be NULL. A symbolic ref is followed unless
// `no_deref`. FAILED_PRECONDITION: the old value differs, or the object is missing.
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
// Creates missing parents. The default mode is 0644.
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

// ---- Objects (txn/repository_objects.h) ----
// FAILED_PRECONDITION: an object has the wrong type, or a new one names a missing one.

enum { REPOTXN_COMMIT = 1, REPOTXN_TREE = 2, REPOTXN_BLOB = 3, REPOTXN_TAG = 4 };

typedef struct repotxn_object {
  int32_t type;
  repotxn_bytes content;
} repotxn_object;

typedef struct repotxn_oids {
  const repotxn_oid* items;
  size_t count;
} repotxn_oids;

typedef struct repotxn_identity {
  repotxn_bytes name, email;
  int64_t time;            // Unix time in seconds.
  repotxn_bytes timezone;  // "+0000"
} repotxn_identity;

// For a signature or another header, use the raw object.
typedef struct repotxn_commit {
  size_t size;
  repotxn_oid tree;
  repotxn_oids parents;
  repotxn_identity author;
  repotxn_identity committer;  // Without a name and an address: the author.
  repotxn_bytes message;
} repotxn_commit;

typedef struct repotxn_tree_entry {
  repotxn_bytes name;
  uint32_t mode;  // 0100644, 0100755, 0120000, 0040000 or 0160000, as in Git.
  repotxn_oid oid;
} repotxn_tree_entry;

typedef struct repotxn_tree {
  const repotxn_tree_entry* items;
  size_t count;
} repotxn_tree;

// Give at most one of `content`, `oid` and `remove`. With none, it writes an empty file.
typedef struct repotxn_edit {
  repotxn_bytes path;
  repotxn_bytes content;
  repotxn_oid oid;
  bool remove;
  uint32_t mode;  // 0100644, except that `content` keeps a file executable.
} repotxn_edit;

// Takes a revision such as "main", "v1^{tree}" or "main~2:src/a.c".
repotxn_error* repotxn_resolve(repotxn_tx* tx, repotxn_id repository, repotxn_bytes revision,
                               repotxn_oid* oid);
// Raw objects. OUT_OF_RANGE above 128 MiB.
repotxn_error* repotxn_object_read(repotxn_tx* tx, repotxn_id repository, const repotxn_oid* oid,
                                   repotxn_object** object);
repotxn_error* repotxn_object_write(repotxn_tx* tx, repotxn_id repository, int32_t type,
                                    repotxn_bytes content, repotxn_oid* oid);
// Blobs of any size. The callbacks must not change or end the transaction.
repotxn_error* repotxn_blob_read(repotxn_tx* tx, repotxn_id repository, const repotxn_oid* oid,
                                 repotxn_write_fn write, void* context);
repotxn_error* repotxn_blob_write(repotxn_tx* tx, repotxn_id repository, repotxn_read_fn read,
                                  void* context, repotxn_oid* oid);
repotxn_error* repotxn_commit_read(repotxn_tx* tx, repotxn_id repository, const repotxn_oid* oid,
                                   repotxn_commit** commit);
repotxn_error* repotxn_commit_write(repotxn_tx* tx, repotxn_id repository,
                                    const repotxn_commit* commit, repotxn_oid* oid);
// These two take a commit in place of its tree. A `base` that is NULL or none is the empty tree.
repotxn_error* repotxn_tree_read(repotxn_tx* tx, repotxn_id repository, const repotxn_oid* oid,
                                 repotxn_tree** tree);
repotxn_error* repotxn_tree_edit(repotxn_tx* tx, repotxn_id repository, const repotxn_oid* base,
                                 const repotxn_edit* edits, size_t count, repotxn_oid* oid);

// ---- Merging and running Git (txn/git_operations.h) ----

enum { REPOTXN_MERGE_COMMIT, REPOTXN_SQUASH, REPOTXN_FAST_FORWARD_ONLY };
enum {
  REPOTXN_MERGED,
  REPOTXN_UP_TO_DATE,
  REPOTXN_CONTENT_CONFLICT,
  REPOTXN_NOT_FAST_FORWARD,
  REPOTXN_UNRELATED
};

typedef struct repotxn_merge_options {
  size_t size;
  int32_t method;
  bool only_checks;                    // Reports the outcome and stages nothing.
  repotxn_identity author, committer;  // As in repotxn_commit.
  repotxn_bytes message;
} repotxn_merge_options;

typedef struct repotxn_merge_result {
  int32_t outcome;
  repotxn_oid commit;         // The new tip, after REPOTXN_MERGED and REPOTXN_UP_TO_DATE.
  repotxn_strings conflicts;  // Paths.
} repotxn_merge_result;

// Merges `theirs` into `ours`, and moves no ref. A content conflict is a result, not an error.
repotxn_error* repotxn_merge(repotxn_tx* tx, repotxn_id repository, const repotxn_oid* ours,
                             const repotxn_oid* theirs, const repotxn_merge_options* options,
                             repotxn_merge_result** result);
// Stages in `to` what `tip` reaches in `from`, as before a merge from a fork.
repotxn_error* repotxn_copy_commits(repotxn_tx* tx, repotxn_id from, repotxn_id to,
                                    const repotxn_oid* tip);

typedef struct repotxn_git_options {
  size_t size;
  bool stages_changes;          // Otherwise what the command changes is discarded.
  bool allows_failure;          // Otherwise an exit code other than 0 is FAILED_PRECONDITION.
  repotxn_bytes checkout;       // A revision to check out in a temporary work tree.
  repotxn_strings environment;  // "NAME=value"
  repotxn_strings settings;     // "section.key=value"
  int64_t timeout_ms;           // 10 minutes
  repotxn_read_fn input;
  repotxn_write_fn output;  // Without it, up to 16 MiB of output are returned.
  void* context;
} repotxn_git_options;

typedef struct repotxn_git_result {
  int32_t exit_code;
  repotxn_bytes output, errors;
} repotxn_git_result;

// Runs Git on the transaction's view. What Git reads is not checked at the commit, so read the refs
// that matter yourself. Put names that users chose behind "--end-of-options".
repotxn_error* repotxn_git(repotxn_tx* tx, repotxn_id repository, repotxn_strings arguments,
                           const repotxn_git_options* options, repotxn_git_result** result);

// ---- Serving pushes and fetches (protocol/server.h, protocol/pending_push.h) ----

// A parsed request, as callbacks see it.
typedef struct repotxn_client {
  bool is_push;
  repotxn_bytes path, actor, origin;
} repotxn_client;

typedef struct repotxn_pushed_ref {
  repotxn_bytes name;
  repotxn_oid old_oid, new_oid;  // None for a creation and for a deletion, respectively.
  repotxn_bytes refusal;         // Empty if it is accepted.
} repotxn_pushed_ref;

typedef struct repotxn_pushed_refs {
  const repotxn_pushed_ref* items;
  size_t count;
} repotxn_pushed_refs;

typedef struct repotxn_push_info {
  const repotxn_client* client;
  repotxn_tx* tx;  // As in repotxn_body_fn. It sees the pushed objects, and commits with them.
  repotxn_id repository;
  repotxn_pushed_refs refs;
  repotxn_strings push_options;
  int64_t pack_bytes;
} repotxn_push_info;

// Both get the context of the request. An error refuses the request, and Git shows its message. A
// push callback runs again if the transaction is retried.
typedef repotxn_error* (*repotxn_authorize_fn)(void* context, const repotxn_client* client);
typedef repotxn_error* (*repotxn_push_fn)(void* context, repotxn_push* push,
                                          const repotxn_push_info* info);

// `index` counts in repotxn_push_info.refs. After a refusal the other refs go on, unless the push
// is atomic. A refusal that fails refuses the whole push.
repotxn_error* repotxn_push_refuse(repotxn_push* push, size_t index, repotxn_bytes why);
repotxn_error* repotxn_push_is_fast_forward(repotxn_push* push, size_t index, bool* result);
// The commits that the ref's new value reaches and no ref of the repository does, parents first.
repotxn_error* repotxn_push_new_commits(repotxn_push* push, size_t index, repotxn_oids** commits);
// Shows "remote:" lines to the user.
repotxn_error* repotxn_push_print(repotxn_push* push, repotxn_bytes text);

typedef struct repotxn_server_options {
  size_t size;
  bool create_on_push;
  int32_t create_format;           // REPOTXN_SHA1
  int64_t pack_bytes_max;          // 4 GiB
  repotxn_bytes hooks_directory;   // Hooks for every repository.
  repotxn_authorize_fn authorize;  // Without it, everyone may read and write.
  repotxn_push_fn policy;          // Sees the old refs, and may refuse some updates.
  repotxn_push_fn before_commit;   // Sees exactly the updates that will commit.
} repotxn_server_options;

// Share one server among all sessions. Free it before you close the store, to release its caches.
repotxn_error* repotxn_server_new(repotxn_store* store, const repotxn_server_options* options,
                                  repotxn_server** server);
void repotxn_server_free(repotxn_server* server);

enum {
  REPOTXN_GIT_DAEMON,  // A git:// connection, which itself names the service and the path.
  REPOTXN_SSH,         // An SSH session.
  REPOTXN_HTTP_GET,    // The body of the response to GET info/refs.
  REPOTXN_HTTP_POST    // The decompressed body of a POST, and the body of its response.
};

typedef struct repotxn_request {
  size_t size;
  int32_t transport;
  // SSH: such as "git-upload-pack '/app.git'". HTTP: "git-upload-pack" or "git-receive-pack".
  repotxn_bytes command;
  repotxn_bytes path;          // HTTP: such as "/app.git".
  repotxn_bytes git_protocol;  // The variable GIT_PROTOCOL, or the header Git-Protocol.
  repotxn_bytes actor, origin;
  repotxn_strings hidden_refs;  // More values of transfer.hideRefs.
  int64_t timeout_ms;           // By default there is none. It interrupts no callback or hook.
  // Either two descriptors, which stay open and may be the same socket. `output_fd` is not 0.
  int32_t input_fd, output_fd;
  // Or two callbacks. They run one at a time on any thread, and must not call the store or buffer
  // the output. To cancel a session, make them fail.
  repotxn_read_fn read;
  repotxn_write_fn write;
  void* context;
} repotxn_request;

typedef struct repotxn_served {
  repotxn_pushed_refs refs;
  const repotxn_outcome* outcome;  // NULL if there was nothing to commit.
} repotxn_served;

// Serves one request. A push is durable before the client is told so. A refused ref is not an
// error. Over HTTP, answer with the error yourself if nothing was written. `served` may be NULL. It
// may be set even on failure, because a push can commit although its report cannot be sent.
repotxn_error* repotxn_serve(repotxn_server* server, const repotxn_request* request,
                             repotxn_served** served);

// ---- Consumers (txn/consumers.h) ----

typedef struct repotxn_consumer_options {
  size_t size;
  bool is_replicated;  // All nodes of a cluster share its position.
  uint64_t from_lsn;   // The next entry to be committed.
} repotxn_consumer_options;

typedef struct repotxn_next_options {
  size_t size;
  int32_t entries_max;  // 100
  int64_t wait_ms;      // For the first entry. The default is for ever, and -1 is not at all.
  repotxn_cancel* cancel;
} repotxn_next_options;

enum { REPOTXN_CREATED, REPOTXN_REMOVED, REPOTXN_MOVED };

typedef struct repotxn_repository_change {
  int32_t kind;  // An undeleted repository counts as moved.
  repotxn_id repository;
  repotxn_bytes path;
} repotxn_repository_change;

typedef struct repotxn_ref_change {
  repotxn_id repository;
  repotxn_bytes path, name;  // The path of the repository may be empty.
  repotxn_ref_value old_value, new_value;
} repotxn_ref_change;

typedef struct repotxn_file_change {
  repotxn_id repository;
  repotxn_bytes path;  // Of a file or a directory.
  bool is_removed;
} repotxn_file_change;

typedef struct repotxn_key_change {
  repotxn_id repository;  // None for a key outside the repositories.
  repotxn_bytes key, value;
  bool is_deleted;
} repotxn_key_change;

// One committed transaction. The store's own are included, and have no changes.
typedef struct repotxn_entry {
  uint64_t lsn;
  repotxn_id incarnation;  // LSNs of different incarnations do not compare.
  repotxn_id transaction_id;
  int64_t time_ms;  // Unix time.
  repotxn_bytes actor, origin;
  repotxn_strings push_options;
  const repotxn_repository_change* repositories;
  size_t repository_count;
  const repotxn_ref_change* refs;
  size_t ref_count;
  const repotxn_file_change* files;
  size_t file_count;
  const repotxn_key_change* keys;
  size_t key_count;
} repotxn_entry;

typedef struct repotxn_entries {
  const repotxn_entry* const* items;
  size_t count;
} repotxn_entries;

// Creating and dropping are durable on return. ALREADY_EXISTS: the name is taken.
repotxn_error* repotxn_consumer_create(repotxn_store* store, repotxn_bytes name,
                                       const repotxn_consumer_options* options);
repotxn_error* repotxn_consumer_drop(repotxn_store* store, repotxn_bytes name);
// The entries after the acknowledged one, in order; none if the wait ran out. One call at a time
// for each consumer. OUT_OF_RANGE: it lagged too far, and has to be dropped.
repotxn_error* repotxn_consumer_next(repotxn_store* store, repotxn_bytes name,
                                     const repotxn_next_options* options,
                                     repotxn_entries** entries);
// Durable at the next checkpoint. Until then, a crash may deliver the entries again.
repotxn_error* repotxn_consumer_acknowledge(repotxn_store* store, repotxn_bytes name, uint64_t lsn);
// Makes this node the reader of a replicated consumer; call it before handling each entry. A lease
// of 0 gives the claim up. FAILED_PRECONDITION: another node has it.
repotxn_error* repotxn_consumer_claim(repotxn_store* store, repotxn_bytes name, int64_t lease_ms);

#ifdef __cplusplus
}  // extern "C"
#endif

#endif  // REPOTXN_C_H_
