// Git objects, diffs, merges and Git commands in C.
// Include <repotxn/c.h>, which has the rules for errors, ownership and threads.
#ifndef REPOTXN_C_OBJECTS_H_
#define REPOTXN_C_OBJECTS_H_

#include "store.h"

#ifdef __cplusplus
extern "C" {
#endif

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

typedef struct repotxn_log_options {
  size_t size;
  bool follows_first_parent;
  repotxn_bytes path;  // Lists only the commits that change this file or directory.
  int64_t limit;       // Zero: all.
  int64_t skip;
  int64_t visits_max;    // Looks at no more commits, listed or not. Zero: all.
  repotxn_oids exclude;  // Leaves out these commits and all that they reach. None excludes nothing.
} repotxn_log_options;

typedef struct repotxn_ahead_behind {
  int64_t ahead, behind;
} repotxn_ahead_behind;

typedef struct repotxn_tag {
  size_t size;
  repotxn_oid target;
  int32_t target_type;      // For a new tag, zero is the type that the target has.
  repotxn_bytes name;       // Without "refs/tags/".
  repotxn_identity tagger;  // Very old tags have none, and so no name and address here.
  repotxn_bytes message;    // With the signature, if any.
} repotxn_tag;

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
// A `mode` needs `oid`, or `content` whose pointer is not NULL.
typedef struct repotxn_edit {
  repotxn_bytes path;
  repotxn_bytes content;
  repotxn_oid oid;
  bool remove;
  uint32_t mode;  // 0100644, except that an executable file stays so.
} repotxn_edit;

// Takes a revision such as "main", "v1^{tree}" or "main~2:src/a.c".
repotxn_error* repotxn_resolve(repotxn_tx* tx, repotxn_id repository, repotxn_bytes revision,
                               repotxn_oid* oid);
// For an object of any size.
repotxn_error* repotxn_object_info(repotxn_tx* tx, repotxn_id repository, const repotxn_oid* oid,
                                   int32_t* type, int64_t* size);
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
// Lists the history of `tip` as `git rev-list` does. `options` may be NULL.
repotxn_error* repotxn_commit_log(repotxn_tx* tx, repotxn_id repository, const repotxn_oid* tip,
                                  const repotxn_log_options* options, repotxn_oids** commits);
// A commit is its own ancestor.
repotxn_error* repotxn_commit_is_ancestor(repotxn_tx* tx, repotxn_id repository,
                                          const repotxn_oid* ancestor,
                                          const repotxn_oid* descendant, bool* is_ancestor);
// Counts the commits that only `tip` reaches, and those that only `base` does, each up to `limit`
// unless that is zero.
repotxn_error* repotxn_commit_ahead_behind(repotxn_tx* tx, repotxn_id repository,
                                           const repotxn_oid* tip, const repotxn_oid* base,
                                           int64_t limit, repotxn_ahead_behind* counts);
// Annotated tags. Writing one creates no ref.
repotxn_error* repotxn_tag_read(repotxn_tx* tx, repotxn_id repository, const repotxn_oid* oid,
                                repotxn_tag** tag);
repotxn_error* repotxn_tag_write(repotxn_tx* tx, repotxn_id repository, const repotxn_tag* tag,
                                 repotxn_oid* oid);
// The entries may be in any order.
repotxn_error* repotxn_tree_write(repotxn_tx* tx, repotxn_id repository, repotxn_tree tree,
                                  repotxn_oid* oid);
// The rest take a commit in place of its tree. A `base` that is NULL or none is the empty tree. No
// symlink is followed, and the empty path is the tree itself.
repotxn_error* repotxn_path_find(repotxn_tx* tx, repotxn_id repository, const repotxn_oid* root,
                                 repotxn_bytes path, repotxn_tree_entry** entry);
repotxn_error* repotxn_path_read(repotxn_tx* tx, repotxn_id repository, const repotxn_oid* root,
                                 repotxn_bytes path, repotxn_bytes** content);
repotxn_error* repotxn_tree_read(repotxn_tx* tx, repotxn_id repository, const repotxn_oid* oid,
                                 repotxn_tree** tree);
repotxn_error* repotxn_tree_edit(repotxn_tx* tx, repotxn_id repository, const repotxn_oid* base,
                                 const repotxn_edit* edits, size_t count, repotxn_oid* oid);

// ---- Comparing, merging and running Git (txn/git_operations.h) ----

typedef struct repotxn_diff_options {
  size_t size;
  repotxn_bytes path;    // Compares only this file or directory.
  bool ignores_renames;  // Otherwise Git starts if one file was added and another deleted.
  bool counts_lines;     // This and a patch start Git. A patch implies the counts.
  bool makes_patch;
  int64_t entries_max;      // A million files and directories
  int64_t patch_bytes_max;  // 16 MiB
} repotxn_diff_options;

enum { REPOTXN_ADDED, REPOTXN_DELETED, REPOTXN_MODIFIED, REPOTXN_RENAMED };

typedef struct repotxn_changed_file {
  int32_t kind;
  repotxn_bytes path, old_path;  // The second is empty unless the file was renamed.
  repotxn_oid old_oid, oid;      // None, with a mode of zero, on the side that lacks the file.
  uint32_t old_mode, mode;
  int64_t additions, deletions;
  bool is_binary;
} repotxn_changed_file;

typedef struct repotxn_diff_result {
  const repotxn_changed_file* files;  // Sorted by path.
  size_t count;
  repotxn_bytes patch;
} repotxn_diff_result;

// Compares two trees or commits. A `from` that is NULL or none is the empty tree. For a pull
// request it is the merge base. OUT_OF_RANGE beyond a limit.
repotxn_error* repotxn_diff(repotxn_tx* tx, repotxn_id repository, const repotxn_oid* from,
                            const repotxn_oid* to, const repotxn_diff_options* options,
                            repotxn_diff_result** result);
// The best common ancestors, as from `git merge-base --all`. Unrelated histories have none.
repotxn_error* repotxn_merge_base(repotxn_tx* tx, repotxn_id repository, const repotxn_oid* one,
                                  const repotxn_oid* other, repotxn_oids** bases);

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
  bool allows_unrelated_histories;
} repotxn_merge_options;

typedef struct repotxn_rebase_options {
  size_t size;
  bool only_checks;
  repotxn_identity committer;
  repotxn_oid upstream;  // The commits that this one reaches are left out. None: `onto`.
} repotxn_rebase_options;

typedef struct repotxn_cherry_pick_options {
  size_t size;
  bool only_checks;
  bool reverts;    // Undoes the commit. The committer is then the author too.
  int32_t parent;  // A merge needs it: 1 is the branch that was merged into.
  repotxn_identity committer;
  repotxn_bytes message;  // That of the commit, or for a revert the one that Git proposes.
} repotxn_cherry_pick_options;

typedef struct repotxn_merge_result {
  int32_t outcome;
  repotxn_oid commit;         // The new tip, after REPOTXN_MERGED and REPOTXN_UP_TO_DATE.
  repotxn_strings conflicts;  // Paths.
  repotxn_oid stopped_at;  // After a conflict in a rebase or pick: the commit that did not apply.
} repotxn_merge_result;

// Merges `theirs` into `ours`, and moves no ref. A content conflict is a result, not an error.
repotxn_error* repotxn_merge(repotxn_tx* tx, repotxn_id repository, const repotxn_oid* ours,
                             const repotxn_oid* theirs, const repotxn_merge_options* options,
                             repotxn_merge_result** result);
// These two make their commits on top of `onto`, and have the same results.
repotxn_error* repotxn_rebase(repotxn_tx* tx, repotxn_id repository, const repotxn_oid* onto,
                              const repotxn_oid* head, const repotxn_rebase_options* options,
                              repotxn_merge_result** result);
repotxn_error* repotxn_cherry_pick(repotxn_tx* tx, repotxn_id repository, const repotxn_oid* onto,
                                   const repotxn_oid* commit,
                                   const repotxn_cherry_pick_options* options,
                                   repotxn_merge_result** result);
// Stages in `to` what `tip` reaches in `from`, as before a merge from a fork.
repotxn_error* repotxn_copy_commits(repotxn_tx* tx, repotxn_id from, repotxn_id to,
                                    const repotxn_oid* tip);

typedef struct repotxn_git_options {
  size_t size;
  bool stages_changes;          // Otherwise a change of the repository is FAILED_PRECONDITION.
  bool allows_failure;          // Otherwise an exit code other than 0 is FAILED_PRECONDITION.
  repotxn_bytes checkout;       // A revision to check out in a temporary work tree.
  repotxn_strings environment;  // "NAME=value"
  repotxn_strings settings;     // "section.key=value"
  int64_t timeout_ms;           // 10 minutes
  repotxn_read_fn input;
  repotxn_write_fn output;  // Without it, up to 16 MiB of output are returned.
  void* context;
  bool discards_changes;  // Drops what the command changes, instead of failing.
  bool tracks_command;    // Only what the command changes, and what you read yourself, is read.
} repotxn_git_options;

typedef struct repotxn_git_result {
  int32_t exit_code;
  repotxn_bytes output, errors;
} repotxn_git_result;

// Runs Git on the transaction's view. The whole repository counts as read, so a commit that writes
// conflicts with any change of it. Put names that users chose behind "--end-of-options".
repotxn_error* repotxn_git(repotxn_tx* tx, repotxn_id repository, repotxn_strings arguments,
                           const repotxn_git_options* options, repotxn_git_result** result);

#ifdef __cplusplus
}  // extern "C"
#endif

#endif  // REPOTXN_C_OBJECTS_H_
