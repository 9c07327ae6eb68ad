// A store with one repository, for tests of txn/git_operations.h. The parameter chooses the object
// format and the ref format. The branch main has one commit with the files "a" and "b".
#ifndef REPOTXN_TESTS_TXN_GIT_CALLS_WORLD_H_
#define REPOTXN_TESTS_TXN_GIT_CALLS_WORLD_H_

#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "gmock/gmock.h"
#include "tests/support/current_git.h"
#include "tests/txn/git_store.h"
#include "txn/git_operations.h"

namespace repotxn::testing {

struct GitCallFormats {
  ObjectFormat objects = ObjectFormat::kSha1;
  RefFormat refs = RefFormat::kFiles;
};
inline constexpr GitCallFormats kGitCallFormats[] = {{ObjectFormat::kSha1, RefFormat::kFiles},
                                                     {ObjectFormat::kSha256, RefFormat::kReftable}};
inline std::string NameOfGitCallFormats(const ::testing::TestParamInfo<GitCallFormats>& info) {
  return absl::StrCat(info.param.objects == ObjectFormat::kSha1 ? "Sha1" : "Sha256",
                      info.param.refs == RefFormat::kFiles ? "Files" : "Reftable");
}

class GitCallsWorld : public ::testing::TestWithParam<GitCallFormats> {
 protected:
  using Code = absl::StatusCode;
  using Edit = objects::TreeEdit;

  void SetUp() override {
    if (GetParam().refs == RefFormat::kReftable && !current_.emplace().ok())
      GTEST_SKIP() << CurrentGit::kMissing;
    Begin();
    id_ = Create("a");
    base_ = Commit({}, {Edit::Put("a", "1\n2\n3\n4\n5\n"), Edit::Put("b", "b\n")});
    Point("refs/heads/main", base_);
    CommitAndBegin();
  }

  txn::Store& store() { return world_.store(); }
  void Begin(const txn::BeginOptions& options = {}) { t_ = store().Begin(options).value(); }
  void BeginReadOnly() {
    txn::BeginOptions options;
    options.access = txn::Access::kReadOnly;
    Begin(options);
  }
  void CommitAndBegin() {
    ASSERT_OK(t_->Commit().status);
    Begin();
  }
  // Commits what `body` does with `t_` in a transaction of its own.
  void Meanwhile(absl::FunctionRef<void()> body) {
    std::unique_ptr<txn::Transaction> waiting = std::move(t_);
    Begin();
    body();
    EXPECT_OK(t_->Commit().status);
    t_ = std::move(waiting);
  }

  RepositoryId Create(absl::string_view path) {
    return t_
        ->CreateRepository(Path(path),
                           {.format = GetParam().objects, .ref_format = GetParam().refs})
        .value();
  }
  txn::RepositoryObjects& Objects() { return *t_->Objects(id_).value(); }
  ObjectId Commit(const ObjectId& parent, const std::vector<Edit>& edits,
                  const std::string& message = "m\n") {
    objects::Commit commit{Objects().EditTree(parent, edits).value(), {}, me_, me_, message};
    if (!parent.empty()) commit.parents.push_back(parent);
    return Objects().WriteCommit(commit).value();
  }
  // An empty id deletes.
  void Point(absl::string_view ref, const ObjectId& oid) {
    const auto value = oid.empty() ? refs::RefValue::Absent() : refs::RefValue::Object(oid);
    ASSERT_OK(t_->UpdateRef(id_, {.name = Ref(ref), .value = value}));
  }
  ObjectId Tip(absl::string_view ref) { return t_->ReadRef(id_, Ref(ref)).value().oid(); }

  // What Git prints, without the last newline, or the error.
  std::string Git(std::vector<std::string> arguments, const txn::GitOptions& options = {}) {
    const auto run = txn::RunGit(*t_, id_, std::move(arguments), options);
    if (!run.ok()) return run.status().ToString();
    return std::string(absl::StripTrailingAsciiWhitespace(run->output));
  }
  std::string RefNames() { return Git({"for-each-ref", "--format=%(refname)"}); }
  static txn::GitOptions Staging() {
    return {.stages_changes = true,
            .settings = {"user.name=Forge", "user.email=forge@example.org"}};
  }
  // Commits, and has Git check the repository in a new transaction.
  void CommitAndFsck() {
    CommitAndBegin();
    EXPECT_OK(txn::RunGit(*t_, id_, {"fsck", "--strict", "--no-dangling"}));
  }
  // What is left once the snapshots that nobody uses have expired.
  std::string Temporaries() {
    for (int round = 0; round < 100 && store().Metrics().snapshots_live > 0; ++round)
      EXPECT_OK(store().RunBackgroundWork());
    return world_.git().Run("find store/snapshots store/staging -mindepth 1");
  }

  std::optional<CurrentGit> current_;
  GitStore world_{GetParam().objects};
  std::unique_ptr<txn::Transaction> t_;
  const objects::Identity me_{"Forge", "forge@example.org", 1700000000};
  RepositoryId id_;
  ObjectId base_;
};

}  // namespace repotxn::testing

#endif  // REPOTXN_TESTS_TXN_GIT_CALLS_WORLD_H_
