// Creates the repository team/app with its first commit, in one transaction, and prints the commit.
#include <repotxn/c.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

static repotxn_error* create(void* context, repotxn_tx* tx) {
  repotxn_ref_value* tip = context;
  const repotxn_edit file = {.path = REPOTXN_LITERAL("README"), .content = REPOTXN_LITERAL("hi\n")};
  repotxn_commit commit = {.size = sizeof commit, .message = REPOTXN_LITERAL("Add README\n")};
  commit.author.name = REPOTXN_LITERAL("Ann");
  commit.author.email = REPOTXN_LITERAL("ann@example.org");
  commit.author.time = time(NULL);

  repotxn_id app;
  repotxn_error* error = repotxn_repository_create(tx, REPOTXN_LITERAL("team/app"), NULL, &app);
  if (!error) error = repotxn_tree_edit(tx, app, NULL, &file, 1, &commit.tree);
  if (!error) error = repotxn_commit_write(tx, app, &commit, &tip->oid);
  if (error) return error;
  return repotxn_ref_update(tx, app, REPOTXN_LITERAL("refs/heads/main"), tip, NULL, false);
}

int main(int argc, char** argv) {
  if (argc != 2) {
    fputs("usage: first_commit ABSOLUTE-DIRECTORY\n", stderr);
    return 2;
  }
  const repotxn_bytes root = {argv[1], strlen(argv[1])};
  const repotxn_store_options options = {.size = sizeof options, .create_if_missing = true};
  repotxn_store* store;
  repotxn_ref_value tip = {0};
  repotxn_error* error = repotxn_store_open(root, &options, &store);
  if (!error) error = repotxn_run(store, NULL, create, &tip, NULL);
  if (!error) error = repotxn_store_close(store);
  repotxn_store_free(store);
  if (error) {
    // A server would log this, and send error->client_message to its user.
    fprintf(stderr, "%s\n", error->message.data);
    repotxn_free(error);
    return 1;
  }
  puts(tip.oid.hex);
  return 0;
}
