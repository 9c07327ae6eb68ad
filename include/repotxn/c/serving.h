// The Git server and the consumers of the log in C.
// Include <repotxn/c.h>, which has the rules for errors, ownership and threads.
#ifndef REPOTXN_C_SERVING_H_
#define REPOTXN_C_SERVING_H_

#include "objects.h"

#ifdef __cplusplus
extern "C" {
#endif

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
  repotxn_authorize_fn authorize;  // Without it, everyone may fetch, and every actor may push.
  repotxn_push_fn policy;          // Sees the old refs, and may refuse some updates.
  repotxn_push_fn before_commit;   // Sees exactly the updates that will commit.
  repotxn_bytes backup_directory;  // Absolute. The admin API keeps backups in it or below it.
  bool allows_stale_reads;         // A fetch from a cluster node does not catch up.
  bool allows_anonymous_pushes;    // Without `authorize`, a push needs this or an actor.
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

// A request for another node. Here and below, `headers` has names and values in turn.
typedef struct repotxn_forward_info {
  repotxn_bytes url;             // That of the node.
  repotxn_bytes method, target;  // As in repotxn_http.
  repotxn_strings headers;
  bool has_body;
} repotxn_forward_info;

// Sends the request once, with your HTTP client, to the same handler on the other node. Set
// `*unreachable` only if nothing was sent or read. It may run on any thread.
typedef repotxn_error* (*repotxn_send_fn)(void* context, repotxn_forward* forward,
                                          const repotxn_forward_info* info, bool* unreachable);
// These are for that callback, one at a time and from any thread. The first has `stop` called, at
// most once and on any thread, when the callback must give up. `stop` must not block or call the
// library.
repotxn_error* repotxn_forward_on_stop(repotxn_forward* forward, void (*stop)(void* context),
                                       void* context);
// Reads the body of the request, as a repotxn_read_fn does.
repotxn_error* repotxn_forward_read(repotxn_forward* forward, char* buffer, size_t capacity,
                                    size_t* length);
// Pass on the head of the response once, and then its body as it arrives.
repotxn_error* repotxn_forward_start(repotxn_forward* forward, int32_t status,
                                     repotxn_strings headers);
repotxn_error* repotxn_forward_write(repotxn_forward* forward, repotxn_bytes bytes);

// The HTTP side of a request. Its callbacks are required, and get the context of the request.
typedef struct repotxn_http {
  size_t size;
  repotxn_bytes method;
  repotxn_bytes target;  // The encoded path and query, without the prefix of your handler.
  repotxn_strings headers;
  bool has_body;
  // These two run like `write`. The first gives the head of the response, except for a Git session
  // on this node. After the second, break the connection, because the response is incomplete.
  void (*start)(void* context, int32_t status, repotxn_strings headers);
  void (*cut_off)(void* context);
  repotxn_send_fn send;
} repotxn_http;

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
  // the output.
  repotxn_read_fn read;
  repotxn_write_fn write;
  void* context;
  // Ends the session, its hooks and Git, but no blocked read or write. A push that has begun to
  // commit is completed.
  repotxn_cancel* cancel;
  // With this and the two callbacks, a push over HTTP is forwarded to the owner of a cluster. The
  // call is then like repotxn_node_write(), and must not be made inside that.
  const repotxn_http* http;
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
// Answers a request for /api/ (docs/reference/http-api.md) with all the rights of an administrator,
// so check the caller first. It needs `http` and the two callbacks, and ignores `transport`,
// `command`, `path` and `git_protocol`. After an error nothing was written. UNIMPLEMENTED in a
// build that has neither the programs nor cluster support.
repotxn_error* repotxn_serve_admin(repotxn_server* server, const repotxn_request* request);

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
// for each consumer. OUT_OF_RANGE: it has missed entries, and has to be dropped.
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

#endif  // REPOTXN_C_SERVING_H_
