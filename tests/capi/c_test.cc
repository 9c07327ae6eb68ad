
#include "repotxn/c.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cstring>
#include <fstream>
#include <span>
#include <stdexcept>

#include "absl/strings/str_format.h"
#include "tests/capi/c_support.h"
#include "tests/support/etcd_cluster.h"
#include "tests/support/temp_directory.h"

#define C_OK(call) ASSERT_EQ(Take(call), absl::OkStatus())
#define C_FAILS(call, code) EXPECT_EQ(Take(call).raw_code(), REPOTXN_##code)

namespace repotxn::testing {
namespace {

using ::testing::HasSubstr;

// Built programs depend on these. A structure with a size grows only behind its last field, and an
// element of an array never does.
static_assert(offsetof(repotxn_store_options, reserve_bytes) == 48);
static_assert(offsetof(repotxn_store_options, keep_format_level) == 56);
static_assert(offsetof(repotxn_tx_options, at_least_lsn) == 96);
static_assert(offsetof(repotxn_server_options, before_commit) == 56);
static_assert(offsetof(repotxn_request, context) == 144);
static_assert(offsetof(repotxn_request, http) == 160 && offsetof(repotxn_http, send) == 80);
static_assert(sizeof(repotxn_outcome) == 32 && sizeof(repotxn_ref) == 104);
static_assert(sizeof(repotxn_edit) == 104 && sizeof(repotxn_pushed_ref) == 168);
static_assert(sizeof(repotxn_changed_file) == 208 && offsetof(repotxn_log_options, exclude) == 56);

const repotxn_bytes kKey = Bytes("k"), kMain = Bytes("refs/heads/main");

class CInterfaceTest : public ::testing::Test {
 protected:
  void SetUp() override {
    C_OK(repotxn_store_open(Bytes(directory_.path()), &options_, store_.out()));
    Begin();
    C_OK(repotxn_repository_create(tx_, Bytes("app"), nullptr, &app_));
    tip_.oid = CommitOn(nullptr, "first");
    C_OK(repotxn_ref_update(tx_, app_, kMain, &tip_, nullptr, false));
    C_OK(repotxn_tx_commit(tx_, nullptr));
    Begin();
  }

  void Begin() { C_OK(repotxn_begin(store_, nullptr, tx_.out(), nullptr)); }

  repotxn_oid CommitOn(const repotxn_oid* parent, const char* content) {
    auto commit = Defaults<repotxn_commit>();
    commit.author = {Bytes("Ann"), Bytes("ann@example.org"), 1, {}};
    commit.parents = {parent, parent != nullptr};
    const repotxn_edit edit{Bytes("f"), Bytes(content), {}, false, 0};
    repotxn_oid oid = {};
    EXPECT_TRUE(Take(repotxn_tree_edit(tx_, app_, parent, &edit, 1, &commit.tree)).ok());
    EXPECT_TRUE(Take(repotxn_commit_write(tx_, app_, &commit, &oid)).ok());
    return oid;
  }

  const repotxn_store_options options_ = SmallStore();
  const TempDirectory directory_;
  OwnedStore store_;
  OwnedTx tx_;
  repotxn_id app_ = {};
  repotxn_ref_value tip_ = {};
};

// Calls each function with `handle`, and zeros for all its other arguments.
template <typename Handle, typename... Functions>
void ExpectInvalid(Handle handle, Functions... functions) {
  const auto call = [&]<typename First, typename... Rest>(repotxn_error* (*f)(First, Rest...)) {
    return Take(f(handle, Rest{}...)).raw_code();
  };
  EXPECT_EQ(std::vector<int>{call(functions)...},
            std::vector<int>(sizeof...(functions), REPOTXN_INVALID_ARGUMENT));
}

TEST_F(CInterfaceTest, NullHandlesAndResultsAreErrors) {
  for (repotxn_tx* tx : std::vector<repotxn_tx*>{nullptr, tx_}) {
    ExpectInvalid(tx, repotxn_tx_commit_async, repotxn_repository_open, repotxn_repository_create,
                  repotxn_repository_fork, repotxn_repository_describe, repotxn_repository_move,
                  repotxn_repository_undelete, repotxn_ref_read, repotxn_ref_list,
                  repotxn_ref_update, repotxn_file_read, repotxn_file_list, repotxn_key_get,
                  repotxn_key_scan, repotxn_resolve, repotxn_object_read, repotxn_object_write,
                  repotxn_blob_read, repotxn_blob_write, repotxn_commit_read, repotxn_commit_write,
                  repotxn_tree_read, repotxn_tree_edit, repotxn_merge, repotxn_copy_commits,
                  repotxn_git, repotxn_ref_scan, repotxn_commit_log);
    ExpectInvalid(tx, repotxn_object_info, repotxn_commit_is_ancestor, repotxn_commit_ahead_behind,
                  repotxn_tag_read, repotxn_tag_write, repotxn_tree_write, repotxn_path_find,
                  repotxn_path_read, repotxn_diff, repotxn_merge_base, repotxn_rebase,
                  repotxn_cherry_pick, repotxn_repository_size, repotxn_pool_create,
                  repotxn_pool_list, repotxn_pool_members, repotxn_network_of, repotxn_network_join,
                  repotxn_network_is_sharing, repotxn_network_share_packs);
  }
  for (repotxn_store* store : std::vector<repotxn_store*>{nullptr, store_}) {
    ExpectInvalid(store, repotxn_node_write, repotxn_run, repotxn_begin, repotxn_new_transaction_id,
                  repotxn_outcome_of, repotxn_outcome_of_request, repotxn_repository_list,
                  repotxn_server_new, repotxn_consumer_create, repotxn_consumer_next,
                  repotxn_network_convert);
  }
  ExpectInvalid(nullptr, repotxn_cancel_new, repotxn_cancel_request, repotxn_store_close,
                repotxn_store_check, repotxn_node_catch_up, repotxn_tx_commit,
                repotxn_repository_delete, repotxn_file_put, repotxn_file_remove, repotxn_key_put,
                repotxn_key_delete, repotxn_push_refuse, repotxn_push_is_fast_forward,
                repotxn_push_new_commits, repotxn_push_print, repotxn_serve, repotxn_consumer_drop,
                repotxn_consumer_acknowledge, repotxn_consumer_claim, repotxn_pool_link,
                repotxn_pool_unlink, repotxn_network_set_sharing);
  ExpectInvalid(repotxn_bytes{nullptr, 1}, repotxn_store_open, repotxn_node_open,
                repotxn_set_git_program);

  repotxn_ref_value* stale = &tip_;
  EXPECT_EQ(Take(repotxn_ref_read(nullptr, app_, kMain, &stale)).message(),
            "invalid tx: expected a pointer, not NULL");
  EXPECT_EQ(stale, nullptr);
}

TEST_F(CInterfaceTest, MalformedValuesStageNothing) {
  repotxn_oid oid, unterminated;
  std::memset(unterminated.hex, 'a', sizeof(unterminated.hex));
  const repotxn_ref_value values[] = {
      {unterminated, {}}, {tip_.oid, kMain}, {{}, Bytes("HEAD")}, {{}, {nullptr, 1}}};
  for (const repotxn_ref_value& value : values) {
    C_FAILS(repotxn_ref_update(tx_, app_, kMain, &value, nullptr, false), INVALID_ARGUMENT);
    C_FAILS(repotxn_ref_update(tx_, app_, kMain, &tip_, &value, false), INVALID_ARGUMENT);
  }
  const repotxn_edit edits[] = {{kKey, kKey, {}, true, 0}, {kKey, kKey, {}, false, 7}};
  for (const repotxn_edit& edit : edits) {
    C_FAILS(repotxn_tree_edit(tx_, app_, nullptr, &edit, 1, &oid), INVALID_ARGUMENT);
  }
  C_FAILS(repotxn_tree_edit(tx_, app_, nullptr, nullptr, 1, &oid), INVALID_ARGUMENT);
  C_FAILS(repotxn_object_write(tx_, app_, 256 + REPOTXN_BLOB, kKey, &oid), INVALID_ARGUMENT);
  const auto overlong = [](void*, char*, size_t capacity, size_t* length) -> repotxn_error* {
    *length = capacity + 1;
    return nullptr;
  };
  C_FAILS(repotxn_blob_write(tx_, app_, overlong, nullptr, &oid), INVALID_ARGUMENT);
  repotxn_outcome outcome;
  C_OK(repotxn_tx_commit(tx_, &outcome));
  EXPECT_EQ(outcome.lsn, 0U);
}

TEST_F(CInterfaceTest, RefsAreScannedInPages) {
  C_OK(repotxn_ref_update(tx_, app_, Bytes("refs/tags/v"), &tip_, nullptr, false));
  Owned<repotxn_refs> page;
  C_OK(repotxn_ref_scan(tx_, app_, {}, {}, 1, page.out()));
  ASSERT_EQ(page->count, 1U);
  EXPECT_EQ(Text(page->items[0].name), Text(kMain));
  EXPECT_STREQ(page->items[0].value.oid.hex, tip_.oid.hex);
  C_OK(repotxn_ref_scan(tx_, app_, {}, kMain, 2, page.out()));
  ASSERT_EQ(page->count, 1U);
  EXPECT_EQ(Text(page->items[0].name), "refs/tags/v");
  C_OK(repotxn_ref_scan(tx_, app_, Bytes("refs/heads/"), kMain, 2, page.out()));
  EXPECT_EQ(page->count, 0U);
  C_FAILS(repotxn_ref_scan(tx_, app_, {}, {}, 0, page.out()), INVALID_ARGUMENT);
  C_FAILS(repotxn_ref_scan(tx_, app_, {}, {nullptr, 1}, 1, page.out()), INVALID_ARGUMENT);
}

TEST_F(CInterfaceTest, OptionsMayBeOlderOrNewerThanTheLibrary) {
  struct {
    repotxn_tx_options known;
    uint64_t later;
  } options = {};
  options.known.read_only = true;
  const auto put = [&](size_t size) {
    options.known.size = size;
    repotxn_error* error = repotxn_begin(store_, &options.known, tx_.out(), nullptr);
    return error != nullptr ? error : repotxn_key_put(tx_, nullptr, kKey, {});
  };
  C_FAILS(put(0), INVALID_ARGUMENT);
  C_OK(put(offsetof(repotxn_tx_options, read_only)));
  C_FAILS(put(sizeof(options)), PERMISSION_DENIED);
  options.later = 1;
  C_FAILS(put(sizeof(options)), UNIMPLEMENTED);
}

TEST_F(CInterfaceTest, HandlesEndAndOutliveTheirStore) {
  C_OK(repotxn_tx_commit(tx_, nullptr));
  C_FAILS(repotxn_key_put(tx_, nullptr, kKey, {}), FAILED_PRECONDITION);
  Begin();
  Owned<repotxn_server, repotxn_server_free> server;
  C_OK(repotxn_server_new(store_, nullptr, server.out()));
  std::string output;
  auto write = [&](repotxn_bytes bytes) -> repotxn_error* {
    output += Text(bytes);
    return nullptr;
  };
  auto request = Defaults<repotxn_request>();
  C_FAILS(repotxn_serve(server, &request, nullptr), INVALID_ARGUMENT);
  request.transport = REPOTXN_HTTP_GET;
  request.command = Bytes("git-upload-pack");
  request.path = Bytes("/app.git");
  request.read = [](void*, char*, size_t, size_t*) -> repotxn_error* { return nullptr; };
  request.write = Invoke<decltype(write), repotxn_bytes>;
  request.context = &write;
  C_OK(repotxn_serve(server, &request, nullptr));
  EXPECT_THAT(output, HasSubstr(tip_.oid.hex));

  C_OK(repotxn_store_close(store_));
  C_FAILS(repotxn_store_check(store_), UNAVAILABLE);
  C_OK(repotxn_store_open(Bytes(directory_.path()), &options_, store_.out()));
  C_FAILS(repotxn_serve(server, &request, nullptr), UNAVAILABLE);
  const auto never = [](void*, const repotxn_outcome*, repotxn_error*) { ADD_FAILURE(); };
  C_FAILS(repotxn_tx_commit_async(tx_, never, nullptr), UNAVAILABLE);
  C_FAILS(repotxn_tx_commit(tx_, nullptr), UNAVAILABLE);
}

TEST_F(CInterfaceTest, RunRetriesAndLetsNoExceptionOut) {
  Owned<repotxn_bytes> value;
  C_OK(repotxn_key_get(tx_, &app_, kKey, value.out()));
  int runs = 0;
  const auto body = [&](repotxn_tx* tx) {
    C_FAILS(repotxn_tx_commit(tx, nullptr), FAILED_PRECONDITION);
    repotxn_tx_free(tx);
    if (++runs == 1) return repotxn_error_new(REPOTXN_ABORTED, {});
    return repotxn_key_put(tx, &app_, kKey, kKey);
  };
  repotxn_outcome winner;
  EXPECT_TRUE(RunBody(store_, body, &winner).ok());
  EXPECT_EQ(winner.attempts, 2);

  C_OK(repotxn_key_delete(tx_, &app_, kKey));
  Owned<repotxn_error> lost;
  *lost.out() = repotxn_tx_commit(tx_, nullptr);
  ASSERT_TRUE(lost && lost->conflict);
  EXPECT_EQ(lost->conflict->winner_lsn, winner.lsn);
  EXPECT_THAT(lost->message.data, ::testing::ContainsRegex("; transaction [0-9a-f]+ .* at LSN"));
  EXPECT_STREQ(lost->client_message.data, lost->conflict->rule.data);

  const auto fails = [](repotxn_tx*) { return repotxn_error_new(0, Bytes("mine")); };
  EXPECT_EQ(RunBody(store_, fails), absl::UnknownError("mine"));
  const auto throws = [](repotxn_tx*) -> repotxn_error* { throw std::runtime_error("thrown"); };
  EXPECT_TRUE(absl::IsInternal(RunBody(store_, throws)));
}

TEST_F(CInterfaceTest, ALogHasAllCommitsUnlessItsOptionsSayOtherwise) {
  const repotxn_oid child = CommitOn(&tip_.oid, "child");
  Owned<repotxn_oids> all, some;
  C_OK(repotxn_commit_log(tx_, app_, &child, nullptr, all.out()));
  ASSERT_EQ(all->count, 2U);
  EXPECT_STREQ(all->items[0].hex, child.hex);
  auto options = Defaults<repotxn_log_options>();
  options.path = Bytes("f");
  options.skip = 1;
  C_OK(repotxn_commit_log(tx_, app_, &child, &options, some.out()));
  ASSERT_EQ(some->count, 1U);
  EXPECT_STREQ(some->items[0].hex, tip_.oid.hex);
}

TEST_F(CInterfaceTest, APathIsReadAndADiffNeedsNoOptions) {
  Owned<repotxn_bytes> content;
  C_OK(repotxn_path_read(tx_, app_, &tip_.oid, Bytes("f"), content.out()));
  EXPECT_STREQ(content->data, "first");
  C_FAILS(repotxn_path_read(tx_, app_, &tip_.oid, Bytes("g"), content.out()), NOT_FOUND);
  Owned<repotxn_diff_result> diff;
  C_OK(repotxn_diff(tx_, app_, nullptr, &tip_.oid, nullptr, diff.out()));
  ASSERT_EQ(diff->count, 1U);
  EXPECT_EQ(diff->files[0].kind, REPOTXN_ADDED);
  EXPECT_STREQ(diff->files[0].old_oid.hex, "");
}

TEST_F(CInterfaceTest, ResultsOutliveTheirStore) {
  const repotxn_oid ours = CommitOn(&tip_.oid, "ours"), theirs = CommitOn(&tip_.oid, "theirs");
  auto check = Defaults<repotxn_merge_options>();
  check.only_checks = true;
  Owned<repotxn_merge_result> merge;
  C_OK(repotxn_merge(tx_, app_, &ours, &theirs, &check, merge.out()));
  Owned<repotxn_commit> commit;
  C_OK(repotxn_commit_read(tx_, app_, &ours, commit.out()));
  Owned<repotxn_tree> tree;
  C_OK(repotxn_tree_read(tx_, app_, &ours, tree.out()));
  Owned<repotxn_object> blob;
  C_OK(repotxn_object_read(tx_, app_, &tree->items[0].oid, blob.out()));
  const repotxn_bytes show[] = {Bytes("show"), Bytes("main:f")};
  Owned<repotxn_git_result> git;
  C_OK(repotxn_git(tx_, app_, {show, 2}, nullptr, git.out()));
  tx_.reset();
  store_.reset();

  ASSERT_EQ(merge->outcome, REPOTXN_CONTENT_CONFLICT);
  EXPECT_STREQ(merge->conflicts.items[0].data, "f");
  EXPECT_STREQ(commit->parents.items[0].hex, tip_.oid.hex);
  EXPECT_STREQ(commit->committer.name.data, "Ann");
  EXPECT_STREQ(tree->items[0].name.data, "f");
  EXPECT_STREQ(blob->content.data, "ours");
  EXPECT_STREQ(git->output.data, "first");
}

TEST_F(CInterfaceTest, CancellationEndsOnlyItsOwnCalls) {
  Owned<repotxn_cancel, repotxn_cancel_free> cancel;
  C_OK(repotxn_cancel_new(cancel.out()));
  auto limited = Defaults<repotxn_tx_options>();
  auto next = Defaults<repotxn_next_options>();
  limited.cancel = next.cancel = cancel;
  C_OK(repotxn_begin(store_, &limited, tx_.out(), nullptr));
  C_OK(repotxn_key_put(tx_, nullptr, kKey, {}));
  C_OK(repotxn_cancel_request(cancel));
  C_FAILS(repotxn_tx_commit(tx_, nullptr), CANCELLED);

  auto start = Defaults<repotxn_consumer_options>();
  start.from_lsn = 1;
  C_OK(repotxn_consumer_create(store_, kKey, &start));
  Owned<repotxn_entries> entries;
  C_FAILS(repotxn_consumer_next(store_, kKey, &next, entries.out()), CANCELLED);
  // This call fails before it has used its interruption up.
  next.entries_max = -1;
  C_FAILS(repotxn_consumer_next(store_, kKey, &next, entries.out()), INVALID_ARGUMENT);
  C_OK(repotxn_consumer_next(store_, kKey, nullptr, entries.out()));
  ASSERT_EQ(entries->items[0]->ref_count, 1U);
  EXPECT_STREQ(entries->items[0]->refs[0].new_value.oid.hex, tip_.oid.hex);
}

TEST_F(CInterfaceTest, AConsumerSeesRepositoriesComeAndGo) {
  C_OK(repotxn_repository_delete(tx_, app_));
  C_OK(repotxn_tx_commit(tx_, nullptr));
  Begin();
  C_OK(repotxn_repository_undelete(tx_, app_, Bytes("group/back")));
  C_OK(repotxn_tx_commit(tx_, nullptr));
  auto start = Defaults<repotxn_consumer_options>();
  start.from_lsn = 1;
  C_OK(repotxn_consumer_create(store_, kKey, &start));

  Owned<repotxn_entries> entries;
  C_OK(repotxn_consumer_next(store_, kKey, nullptr, entries.out()));

  using Change = std::pair<int32_t, std::string>;
  std::vector<Change> changes;
  for (const repotxn_entry* entry : std::span(entries->items, entries->count)) {
    for (const auto& change : std::span(entry->repositories, entry->repository_count)) {
      EXPECT_EQ(std::memcmp(&change.repository, &app_, sizeof app_), 0);
      changes.emplace_back(change.kind, std::string(change.path.data, change.path.length));
    }
  }
  const std::vector<Change> expected = {
      {REPOTXN_CREATED, "app"}, {REPOTXN_REMOVED, ""}, {REPOTXN_MOVED, "group/back"}};
  EXPECT_EQ(changes, expected);
}

TEST_F(CInterfaceTest, PolicyJudgesAPushOverASocket) {
  std::string input;
  for (const char* name : {"refs/tags/a", "refs/tags/b"}) {
    C_OK(repotxn_ref_update(tx_, app_, Bytes(name), &tip_, nullptr, false));
    absl::StrAppendFormat(&input, "0061%s %040d %s", tip_.oid.hex, 0, name);
  }
  input += "0000";
  C_OK(repotxn_tx_commit(tx_, nullptr));
  auto options = Defaults<repotxn_server_options>();
  options.allows_anonymous_pushes = true;
  options.policy = [](void* index, repotxn_push* push, const repotxn_push_info* info) {
    repotxn_free(repotxn_push_refuse(push, *static_cast<size_t*>(index), info->client->path));
    return repotxn_key_put(info->tx, &info->repository, kKey, kKey);
  };
  Owned<repotxn_server, repotxn_server_free> server;
  C_OK(repotxn_server_new(store_, &options, server.out()));

  // The first index names no ref, which must refuse both.
  Owned<repotxn_served> served;
  for (size_t index : {2U, 1U}) {
    int sockets[2];
    ASSERT_EQ(socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, sockets), 0);
    ASSERT_EQ(write(sockets[0], input.data(), input.size()), std::ssize(input));
    auto request = Defaults<repotxn_request>();
    request.transport = REPOTXN_SSH;
    request.command = Bytes("git-receive-pack '/app.git'");
    request.input_fd = request.output_fd = sockets[1];
    request.context = &index;
    EXPECT_EQ(Take(repotxn_serve(server, &request, served.out())).ok(), index == 1);
    for (const int socket : sockets) EXPECT_EQ(close(socket), 0);
    ASSERT_EQ(served->refs.count, 2U);
    EXPECT_EQ(served->refs.items[0].refusal.length == 0, index == 1);
  }
  EXPECT_STREQ(served->refs.items[1].refusal.data, "app");
  EXPECT_EQ(served->outcome->state, REPOTXN_OUTCOME_COMMITTED);
}

TEST(CInterfaceNodeTest, CommitsAndRefusesCallsOnceClosed) {
  const auto etcd = EtcdCluster::Start({});
  if (absl::IsNotFound(etcd.status())) GTEST_SKIP() << "no etcd on this machine";
  ASSERT_TRUE(etcd.ok()) << etcd.status();
  const std::string configuration = absl::StrFormat(
      R"({"store": "%032d", "node": "a", "etcd": {"endpoints": ["%s"]}, "lease": "10s",
          "nodes": {"a": {"peer": "127.0.0.1:%d", "url": "http://127.0.0.1:%d"}}})",
      1, (*etcd)->endpoints()[0], (*etcd)->ClaimPort(), (*etcd)->ClaimPort());
  const TempDirectory directory;
  const repotxn_store_options options = SmallStore();
  auto node = Defaults<repotxn_node_options>();
  node.configuration = Bytes(configuration);
  node.restart = [](void*) { ADD_FAILURE(); };
  OwnedTx tx;
  OwnedStore store;
  C_OK(repotxn_node_open(Bytes(directory.path()), &options, &node, store.out()));
  const auto route = [](void* context, const repotxn_bytes* owner_url, bool*) {
    EXPECT_EQ(owner_url, nullptr);
    const auto put = [](void*, repotxn_tx* t) { return repotxn_key_put(t, nullptr, kKey, kKey); };
    return repotxn_run(static_cast<repotxn_store*>(context), nullptr, put, nullptr, nullptr);
  };
  C_OK(repotxn_node_write(store, route, store));
  C_OK(repotxn_node_catch_up(store, 60'000));
  C_OK(repotxn_begin(store, nullptr, tx.out(), nullptr));
  Owned<repotxn_bytes> value;
  C_OK(repotxn_key_get(tx, nullptr, kKey, value.out()));
  EXPECT_TRUE(value);
  // With a file in its way, the probe of the disk fails.
  ASSERT_TRUE(std::ofstream(directory.path() + "/staging/probe").is_open());
  C_FAILS(repotxn_store_check(store), FAILED_PRECONDITION);

  C_OK(repotxn_store_close(store));
  C_FAILS(repotxn_node_write(store, route, store), UNAVAILABLE);
  C_FAILS(repotxn_node_catch_up(store, 0), UNAVAILABLE);
  C_FAILS(repotxn_store_check(store), UNAVAILABLE);
}

}  // namespace
}  // namespace repotxn::testing
