// Provokes the errors that the public headers state. Those that need damage, a cluster or a full
// disk have tests of their own.
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "tests/txn/git_calls_world.h"

namespace repotxn::txn {
namespace {

class StatedErrorsTest : public repotxn::testing::GitCallsWorld {
 protected:
  struct Row {
    Code code;
    const char* text;
    std::function<absl::Status()> call;
  };

  static absl::Status ErrorOf(const absl::Status& status) { return status; }
  static absl::Status ErrorOf(const CommitResult& result) { return result.status; }
  template <typename T>
  static absl::Status ErrorOf(const absl::StatusOr<T>& result) {
    return result.status();
  }
  // Checks a step that only prepares the error.
  template <typename Result>
  static void Given(const Result& result) {
    EXPECT_OK(ErrorOf(result));
  }

  static RepositoryPath At(absl::string_view path) { return repotxn::testing::Path(path); }
  static refs::RefUpdate Update(absl::string_view ref, const ObjectId& oid) {
    return {.name = refs::RefName::Literal(ref), .value = refs::RefValue::Object(oid)};
  }
  RepositoryId Fork(const RepositoryId& source, absl::string_view path) {
    const RepositoryId fork = t_->ForkRepository(source, At(path), {.network = false}).value();
    CommitAndBegin();
    return fork;
  }
  absl::Status BeginAs(const TransactionId& id) {
    BeginOptions options;
    options.transaction_id = id;
    return store().Begin(options).status();
  }
  ObjectId LeaveGarbage() {
    const ObjectId garbage = Objects().WriteBlob("garbage").value();
    CommitAndBegin();
    return garbage;
  }
  void Housekeep(absl::string_view path, const HousekeepingRun& run) {
    ASSERT_OK_AND_ASSIGN(const auto results, store().RunHousekeeping(At(path), run));
    for (const TaskResult& result : results) EXPECT_OK(result.status);
  }
  void Prune(absl::string_view path) { Housekeep(path, {.grace = absl::ZeroDuration()}); }
  bool IsStored(const ObjectId& oid) {
    return store().Begin({}).value()->ObjectExists(id_, oid).value();
  }
};

// Evaluates the expressions in order, in a new transaction. The last one must give the code.
#define STATED(code, ...)                                            \
  Row {                                                              \
    Code::code, #__VA_ARGS__, [&] { return ErrorOf((__VA_ARGS__)); } \
  }

TEST_P(StatedErrorsTest, EachCallGivesItsCode) {
  const RepositoryId plain = Create("team/plain"), founder = Create("founder");
  const RepositoryId deleted = Create("deleted");
  const RepositoryId sha256 =
      t_->CreateRepository(At("sha256"), {.format = ObjectFormat::kSha256}).value();
  Given(t_->PutFile(id_, "dir/file", {}));
  const ObjectId blob = Objects().Resolve("main:a").value();
  const ObjectId topic = Commit(base_, {Edit::Put("d/c", "c")});
  const ObjectId rival = Commit(base_, {Edit::Put("e", "e")});
  const TransactionId used = t_->id();
  CommitAndBegin();
  const RepositoryId network = t_->JoinNetwork(founder).value();
  const RepositoryId fork = Fork(id_, "fork"), orphan = Fork(deleted, "orphan");
  Given(t_->DeleteRepository(orphan));
  CommitAndBegin();
  Given(t_->DeleteRepository(deleted));
  CommitAndBegin();
  Given(store().CreateConsumer("c", {}));
  world_.git().Run(
      "mkdir -p store/in/empty; touch store/in/file; git init -q --bare store/in/bare");

  const std::string top = world_.git().path(), large((1 << 20) + 1, 'x');
  const RepositoryId unknown = RepositoryId::FromHex(std::string(32, '1')).value();
  const ObjectId missing = ObjectId::FromHex(std::string(40, '1')).value();
  const ObjectId foreign = ObjectId::FromHex(std::string(64, '1')).value();
  const refs::RefName head = refs::RefName::Head(),
                      main = refs::RefName::Literal("refs/heads/main");
  const refs::RefValue absent = refs::RefValue::Absent();
  const KeySpace keys = KeySpace::OfStore();
  const wal::Lsn future(1000);
  const auto ignore = [](absl::string_view) { return absl::OkStatus(); };
  const auto staging = [&](const TransactionId& transaction, ObjectFormat format) {
    return store().StageObjects(transaction, At("new"), format).value();
  };
  WriteSnapshot* copy = nullptr;

  const Row rows[] = {
      // Conventions
      STATED(kNotFound, t_->Describe(unknown)),
      STATED(kNotFound, t_->ReadRef(deleted, head)),
      STATED(kInvalidArgument, RepositoryPath::Parse(large)),
      STATED(kInvalidArgument, refs::RefName::Parse("refs/" + large)),
      STATED(kInvalidArgument, t_->PutKey(keys, large, "")),
      STATED(kInvalidArgument, t_->PutKey(keys, "k", large)),
      STATED(kInvalidArgument, t_->PutFile(id_, "f", {std::string(kFileBytesMax + 1, 'x')})),
      STATED(kOutOfRange,
             Objects().WriteTag({.target = base_, .name = "v", .tagger = me_, .message = large})),
      // Opening, and running a transaction
      STATED(kNotFound, Store::Open(top + "/none", {})),
      STATED(kUnavailable, Store::Open(top + "/store", {.lock_wait = absl::ZeroDuration()})),
      STATED(kFailedPrecondition, BeginAs(used)),
      STATED(kFailedPrecondition, BeginAs(t_->id())),
      STATED(kFailedPrecondition, Given(t_->Commit()), t_->Commit()),
      STATED(kInvalidArgument, Given(t_->RunOnce("s", [] { return absl::OkStatus(); })),
             t_->RunOnce("s", [] { return absl::StatusOr<int>(1); })),
      STATED(kAborted, Given(t_->GetKey(keys, "k")),
             Meanwhile([&] { Given(t_->PutKey(keys, "k", "v")); }), t_->Extend()),
      STATED(kPermissionDenied, BeginReadOnly(), t_->PutKey(keys, "k", "v")),
      // Repositories
      STATED(kNotFound, t_->OpenRepository(At("deleted"))),
      STATED(kAlreadyExists, t_->CreateRepository(At("a"), {})),
      STATED(kAlreadyExists, t_->CreateRepository(At("a/b"), {})),
      STATED(kAlreadyExists, t_->MoveRepository(id_, At("team"))),
      STATED(kFailedPrecondition, t_->MoveRepository(Create("new"), At("x"))),
      STATED(kFailedPrecondition, t_->DeleteRepository(Create("new"))),
      STATED(kFailedPrecondition, t_->ForkRepository(Create("new"), At("x"), {.network = false})),
      STATED(kFailedPrecondition, t_->RepackObjects(Create("new"), {})),
      STATED(kFailedPrecondition, t_->CreatePool(Create("new"), At("x"))),
      STATED(kFailedPrecondition, t_->JoinNetwork(Create("new"))),
      STATED(kFailedPrecondition, t_->DeleteRepository(id_)),
      STATED(kFailedPrecondition, Given(t_->UndeleteRepository(deleted, At("x"))),
             t_->DeleteRepository(deleted)),
      STATED(kNotFound, t_->UndeleteRepository(id_, At("x"))),
      STATED(kFailedPrecondition, t_->UndeleteRepository(orphan, At("x"))),
      STATED(kAlreadyExists, t_->EnsureGroup("a/b")),
      STATED(kNotFound, t_->RemoveGroup("none")),
      STATED(kFailedPrecondition, t_->RemoveGroup("team")),
      STATED(kNotFound, t_->ListGroup("none")),
      STATED(kFailedPrecondition, store().PurgeRepository(plain)),
      STATED(kFailedPrecondition, store().PurgeRepository(deleted)),
      // Forks and pools
      STATED(kFailedPrecondition, t_->MoveRepository(network, At("x"))),
      STATED(kFailedPrecondition, t_->DeleteRepository(network)),
      STATED(kFailedPrecondition, t_->ForkRepository(network, At("x"), {.network = false})),
      STATED(kFailedPrecondition, t_->CreatePool(fork, At("x"))),
      STATED(kAlreadyExists, t_->LinkAlternate(fork, id_)),
      STATED(kFailedPrecondition, t_->LinkAlternate(id_, fork)),
      STATED(kFailedPrecondition, t_->LinkAlternate(sha256, id_)),
      STATED(kNotFound, t_->UnlinkAlternate(plain, id_)),
      STATED(kFailedPrecondition, Given(t_->LinkAlternate(fork, plain)),
             t_->UnlinkAlternate(fork, id_)),
      STATED(kFailedPrecondition, Given(t_->LinkAlternate(plain, id_)), t_->JoinNetwork(plain)),
      STATED(kFailedPrecondition, Point("refs/tags/v", base_), t_->JoinNetwork(fork)),
      STATED(kOk, Given(t_->PutFile(fork, "f", {})), t_->JoinNetwork(fork)),
      // Refs
      STATED(kInvalidArgument, t_->ScanRefs(id_, "", "", 0)),
      STATED(kFailedPrecondition,
             t_->UpdateRef(id_, {.name = main, .expected = absent, .value = absent})),
      STATED(kFailedPrecondition, t_->UpdateRef(id_, Update("refs/tags/v", missing))),
      STATED(kFailedPrecondition, t_->UpdateRef(id_, Update("refs/heads/b", blob))),
      STATED(kFailedPrecondition,
             t_->UpdateRef(
                 id_, {.name = head, .value = refs::RefValue::Object(blob), .no_deref = true})),
      STATED(kFailedPrecondition, t_->UpdateRef(id_, Update("refs/heads/main/b", base_))),
      STATED(kInvalidArgument, t_->UpdateRef(id_, {.name = main})),
      STATED(kFailedPrecondition, t_->UpdateRef(id_, {.name = head, .value = absent})),
      STATED(kInvalidArgument,
             t_->UpdateRef(id_, {.name = head, .value = absent, .no_deref = true})),
      STATED(kNotFound, Given(t_->UpdateRef(id_, {.name = main, .value = absent})),
             Objects().Resolve("main")),
      STATED(kInvalidArgument,
             t_->UpdateRef(id_, {.name = main, .value = refs::RefValue::Symbolic(main)})),
      STATED(kInvalidArgument, t_->UpdateRef(id_, Update("refs/tags/v", foreign))),
      STATED(kFailedPrecondition, Given(t_->PutFile(id_, "reftable", {})),
             t_->SetRefFormat(id_, RefFormat::kReftable)),
      // Files and keys
      STATED(kInvalidArgument, t_->ReadFile(id_, "HEAD")),
      STATED(kInvalidArgument, t_->PutFile(id_, "config.lock", {})),
      STATED(kInvalidArgument, t_->PutFile(id_, "config", {"["})),
      STATED(kNotFound, t_->ReadFile(id_, "none")),
      STATED(kNotFound, t_->ReadFile(id_, "dir")),
      STATED(kFailedPrecondition, t_->PutFile(id_, "dir", {})),
      STATED(kFailedPrecondition, t_->PutFile(id_, "dir/file/x", {})),
      STATED(kNotFound, t_->RemoveFile(id_, "none")),
      STATED(kNotFound, t_->RemoveFile(id_, "dir")),
      STATED(kFailedPrecondition, t_->MakeDirectory(id_, "dir/file")),
      STATED(kNotFound, t_->RemoveDirectory(id_, "none")),
      STATED(kFailedPrecondition, t_->RemoveDirectory(id_, "dir")),
      STATED(kFailedPrecondition, t_->RemoveDirectory(id_, "dir/file")),
      STATED(kOk, t_->ListDirectory(id_, "none")),
      STATED(kInvalidArgument, t_->PutKey(keys, "", "v")),
      STATED(kNotFound, t_->GetKey(KeySpace::OfRepository(deleted), "k")),
      STATED(kInvalidArgument, t_->ScanKeys(keys, "", "", 0)),
      // Objects
      STATED(kInvalidArgument,
             t_->AddPack(id_, staging(store().NewTransactionId(), ObjectFormat::kSha1))),
      STATED(kInvalidArgument, t_->AddPack(id_, staging(t_->id(), ObjectFormat::kSha256))),
      STATED(kNotFound, Objects().Resolve("none")),
      STATED(kNotFound, Objects().Read(missing)),
      STATED(kNotFound, Objects().FindPath(base_, "none")),
      STATED(kInvalidArgument, Objects().Resolve("main^{")),
      STATED(kInvalidArgument, Objects().WriteTag({.target = base_, .name = "v"})),
      STATED(kFailedPrecondition, Objects().ReadCommit(blob)),
      STATED(kFailedPrecondition, Objects().WriteTree({{.name = "f", .oid = missing}})),
      STATED(kFailedPrecondition, Objects().ReadPath(topic, "d")),
      STATED(kFailedPrecondition, Objects().EditTree(topic, {Edit::Put("d", "")})),
      STATED(kFailedPrecondition, Objects().EditTree(topic, {Edit::Put("a/x", "")})),
      STATED(kNotFound, Objects().EditTree(topic, {Edit::Remove("none")})),
      // Git operations, and directories for Git
      STATED(kNotFound, ReadBlobStream(*t_, id_, missing, ignore)),
      STATED(kFailedPrecondition, ReadBlobStream(*t_, id_, base_, ignore)),
      STATED(kUnknown,
             WriteBlobStream(*t_, id_, [](auto) { return absl::UnknownError("source"); })),
      STATED(kFailedPrecondition, RunGit(*t_, id_, {"rev-parse", "--verify", "none"})),
      STATED(kResourceExhausted, RunGit(*t_, id_, {"rev-parse", "main"}, {.output_bytes_max = 1})),
      STATED(kInvalidArgument, txn::Merge(*t_, id_, base_, topic, {})),
      STATED(kInvalidArgument, txn::Rebase(*t_, id_, rival, topic, {})),
      STATED(kInvalidArgument, CopyCommits(*t_, id_, sha256, {base_})),
      STATED(kFailedPrecondition, copy = t_->OpenWriteSnapshot({id_}, {}).value(),
             Given(t_->Capture(copy)), t_->Capture(copy)),
      STATED(kOk, store().KeepFilesById(deleted)),
      STATED(kOk, store().KeepFilesById(unknown)),
      // Repacking and housekeeping
      STATED(kFailedPrecondition, Given(t_->MergePacks(id_, {.all = true})),
             t_->MergePacks(id_, {})),
      STATED(kFailedPrecondition, Given(t_->MergePacks(id_, {.all = true})),
             t_->RepackObjects(plain, {})),
      STATED(kFailedPrecondition, Given(t_->RepackObjects(id_, {.expire_now = {rival}})),
             Given(t_->PutFile(plain, "f", {})), t_->Commit()),
      STATED(kInvalidArgument,
             store().RunHousekeeping(At("a"), {.tasks = {HousekeepingTask::kRepack}, .all = true})),
      STATED(kInvalidArgument, store().RunHousekeeping(At("a"), {.aggressive = true})),
      // Consumers
      STATED(kNotFound, store().NextEntries("none", {})),
      STATED(kNotFound, store().AcknowledgeEntries("none", future)),
      STATED(kNotFound, store().InterruptConsumer("none")),
      STATED(kNotFound, store().DropConsumer("none")),
      STATED(kAlreadyExists, store().CreateConsumer("c", {})),
      STATED(kInvalidArgument, store().CreateConsumer("d", {.from = future})),
      STATED(kFailedPrecondition, store().AcknowledgeEntries("c", future)),
      STATED(kCancelled, Given(store().InterruptConsumer("c")), store().NextEntries("c", {})),
      // Adoption and checks
      STATED(kNotFound, store().Adopt("in/none", At("x"), {})),
      STATED(kInvalidArgument, store().Adopt(top, At("x"), {})),
      STATED(kInvalidArgument, store().Adopt("meta", At("x"), {})),
      STATED(kAlreadyExists, store().Adopt("in/bare", At("a"), {})),
      STATED(kFailedPrecondition, store().Adopt("in/file", At("x"), {})),
      STATED(kFailedPrecondition, store().Adopt("in/empty", At("x"), {})),
      STATED(kAlreadyExists, store().Unadopt(plain, "in/bare")),
      STATED(kFailedPrecondition, store().Unadopt(fork, "out")),
      STATED(kFailedPrecondition, store().Unadopt(id_, "out")),
      STATED(kOk, store().CheckFiles(deleted)),
      STATED(kNotFound, store().CheckFiles(unknown)),
      STATED(kOk, store().AcceptDamage(deleted, Accepted::kRefs)),
  };
  for (const Row& row : rows) {
    SCOPED_TRACE(row.text);
    Begin();
    EXPECT_THAT(row.call(), repotxn::testing::StatusIs(row.code));
  }
}

#undef STATED

TEST_P(StatedErrorsTest, MovingAPoolAbortsAWriterOfItsBorrower) {
  const RepositoryId fork = Fork(id_, "fork");
  Given(t_->UpdateRef(fork, Update("refs/tags/v", base_)));
  Meanwhile([&] { Given(t_->MoveRepository(id_, At("moved"))); });
  EXPECT_EQ(t_->Commit().status.code(), Code::kAborted);
}

TEST_P(StatedErrorsTest, APruneOfOtherObjectsAbortsNoUnlink) {
  const ObjectId garbage = LeaveGarbage();
  const RepositoryId fork = Fork(id_, "fork");
  Given(t_->UnlinkAlternate(fork, id_));
  Prune("a");
  EXPECT_FALSE(IsStored(garbage));
  EXPECT_OK(t_->Commit().status);
}

TEST_P(StatedErrorsTest, TheGarbageOfAFounderIsPrunedInItsPool) {
  const ObjectId garbage = LeaveGarbage();
  const RepositoryId pool = t_->JoinNetwork(id_).value();
  CommitAndBegin();
  Prune("a");
  EXPECT_TRUE(IsStored(garbage));
  Prune(t_->Describe(pool).value().path);
  EXPECT_FALSE(IsStored(garbage));
}

TEST_P(StatedErrorsTest, ExpireNowAlonePrunesOnlyTheNamedGarbage) {
  const ObjectId other = Objects().WriteBlob("other").value();
  const ObjectId garbage = LeaveGarbage();
  Housekeep("a", {.expire_now = {garbage, base_}});
  EXPECT_FALSE(IsStored(garbage));
  EXPECT_TRUE(IsStored(other));
  EXPECT_TRUE(IsStored(base_));
}

INSTANTIATE_TEST_SUITE_P(Reference, StatedErrorsTest,
                         ::testing::Values(repotxn::testing::GitCallFormats{}),
                         repotxn::testing::NameOfGitCallFormats);

}  // namespace
}  // namespace repotxn::txn
