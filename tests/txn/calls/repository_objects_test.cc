// Transaction::Objects(), with stock Git as the oracle.
#include "txn/repository_objects.h"

#include <map>
#include <string>
#include <vector>

#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/str_join.h"
#include "gmock/gmock.h"
#include "tests/objects/pack_builder.h"
#include "tests/runner/labels.h"
#include "tests/support/fault_file_system.h"
#include "tests/txn/repack_world.h"
#include "txn/written_objects.h"

REPOTXN_LABEL("*/0", kNoSanitizer);

namespace repotxn::testing {
namespace {

using objects::EntryMode;
using objects::ObjectType;
using objects::TreeEdit;

class RepositoryObjectsTest : public RepackWorld {
 protected:
  using Code = absl::StatusCode;

  txn::RepositoryObjects& Open(const RepositoryId& id, const txn::BeginOptions& options = {}) {
    txn_ = store().Begin(options).value();
    return *txn_->Objects(id).value();
  }
  void CommitAndFsck(const std::vector<RepositoryId>& others = {}) {
    EXPECT_OK(txn_->Commit().status);
    txn_.reset();
    ExpectSoundAtRest(others);
  }
  static absl::Status Point(txn::Transaction& txn, const RepositoryId& id, const char* ref,
                            const ObjectId& oid) {
    return txn.UpdateRef(
        id, {.name = refs::RefName::Literal(ref), .value = refs::RefValue::Object(oid)});
  }
  objects::Commit CommitOf(const ObjectId& tree, std::vector<ObjectId> parents) const {
    return {tree, std::move(parents), author_, committer_, "m\n"};
  }
  absl::Status PutOnMain(txn::Transaction& txn, const RepositoryId& id, const std::string& path) {
    REPOTXN_ASSIGN_OR_RETURN(auto* odb, txn.Objects(id));
    REPOTXN_ASSIGN_OR_RETURN(const ObjectId tip, odb->Resolve("main"));
    REPOTXN_ASSIGN_OR_RETURN(const ObjectId tree, odb->EditTree(tip, {TreeEdit::Put(path, path)}));
    REPOTXN_ASSIGN_OR_RETURN(const ObjectId commit, odb->WriteCommit(CommitOf(tree, {tip})));
    return Point(txn, id, "HEAD", commit);
  }
  std::string GitIn(const RepositoryId& id, const std::string& command) {
    return git().Line("git -C " + GitStore::Directory(id) + " " + command);
  }
  static std::string RawEntry(const std::string& mode, const std::string& name,
                              const ObjectId& oid) {
    return absl::StrCat(mode, " ", name, std::string(1, '\0'), oid.bytes());
  }
  // Stores an object in the sandbox's repository without any check.
  ObjectId Plant(ObjectType type, const std::string& content) {
    const ObjectId oid = OidOf(type, content, GetParam());
    const std::string directory = "work/.git/objects/" + oid.ToHex().substr(0, 2);
    EXPECT_OK(storage::MakeDirectories(git().fs(), *storage::StorePath::Parse(directory)));
    git().Write(directory + "/" + oid.ToHex().substr(2), Deflated(LooseText(type, content)));
    return oid;
  }

  const objects::Identity author_{"A", "a@example.org", 1700000000};
  const objects::Identity committer_{"C", "c@example.org", 1700000000};
  std::unique_ptr<txn::Transaction> txn_;
};

TEST_P(RepositoryObjectsTest, CountsTheDistinctContentOfAnEditBeforeItCopies) {
  auto& odb = Open(id_);
  // The first edit would fail, so its error shows that the count has passed.
  std::vector<TreeEdit> edits = {TreeEdit::Remove("absent")};
  for (const char fill : {'a', 'b', 'c', 'd', 'd'}) {
    edits.push_back(TreeEdit::Put(std::to_string(edits.size()), std::string(103 << 20, fill)));
  }
  EXPECT_THAT(odb.EditTree({}, edits), StatusIs(absl::StatusCode::kNotFound));
  edits.back().content.back() = 'e';
  EXPECT_THAT(odb.EditTree({}, edits), StatusIs(absl::StatusCode::kOutOfRange));
}

TEST_P(RepositoryObjectsTest, NamesTheEntryThatHasAZeroId) {
  const ObjectFormat format = Oid(2).format();
  const auto tree =
      objects::FormatTree({{"vendored", EntryMode::kSubmodule, ObjectId::Zero(format)}}, format);
  EXPECT_THAT(std::string(tree.status().message()), ::testing::HasSubstr("vendored"));
}

TEST_P(RepositoryObjectsTest, WritesTheSameIdsAsGitInOnePack) {
  const ObjectId expected = git().Oid("cd work; git checkout -q " + commits_[2] + R"(
    git rm -qr d0 d1; mkdir -p a/b; printf x >a/b/c; printf x >a.c; printf y >d1; chmod +x d1
    ln -s a a0; cp -r d2 copy; printf x >copy/g; git add .; git commit -qm m
    git tag -m t v; git rev-parse v)");
  auto& odb = Open(id_);
  ASSERT_OK_AND_ASSIGN(
      const ObjectId tree,
      odb.EditTree(Oid(2),
                   {TreeEdit::Remove("d0/f"), TreeEdit::Remove("d1"), TreeEdit::Put("a/b/c", "x"),
                    TreeEdit::Put("a.c", "x"), TreeEdit::Put("d1", "x", EntryMode::kExecutable),
                    TreeEdit::Put("d1", "y"), TreeEdit::Put("a0", "a", EntryMode::kSymlink),
                    TreeEdit::Set("copy", odb.Resolve("main:d2").value(), EntryMode::kDirectory),
                    TreeEdit::Put("copy/g", "x")}));
  ASSERT_OK_AND_ASSIGN(const ObjectId commit, odb.WriteCommit(CommitOf(tree, {Oid(2)})));
  ASSERT_OK(Point(*txn_, id_, "HEAD", commit));
  const objects::Tag tag{commit, ObjectType::kCommit, "v", committer_, "t\n"};
  ASSERT_EQ(odb.WriteTag(tag).value(), expected);
  ASSERT_OK(Point(*txn_, id_, "refs/tags/v", expected));
  EXPECT_EQ(odb.ReadTag(expected).value(), tag);
  EXPECT_EQ(odb.ReadPath("v", "a/b/c").value(), "x");
  EXPECT_EQ(odb.WriteTree(odb.ReadTree(expected).value()).value(), tree);
  EXPECT_FALSE(store().Begin({}).value()->ObjectExists(id_, commit).value());
  CommitAndFsck();
  EXPECT_EQ(GitIn(id_, "rev-parse v"), expected.ToHex());
  EXPECT_EQ(Files("*.pack", id_), "2\n");
}

TEST_P(RepositoryObjectsTest, AgreesWithGitOnRevisionsAndAncestry) {
  // Random merges with random clocks.
  SeededRandom random(7);
  std::vector<ObjectId> all = {Oid(0), Oid(1), Oid(2)};
  auto* odb = &Open(id_);
  while (all.size() < 16) {
    const size_t split = 1 + random.Below(all.size() - 1);
    auto commit = CommitOf(odb->Resolve("main:").value(), {all[split], all[random.Below(split)]});
    commit.committer.time = static_cast<int64_t>(random.Below(1000));
    all.push_back(odb->WriteCommit(commit).value());
  }
  const ObjectId inner = odb->WriteTag({all[14], ObjectType::kCommit, "i", author_}).value();
  ASSERT_OK(Point(*txn_, id_, "refs/tags/v",
                  odb->WriteTag({inner, ObjectType::kTag, "v", author_}).value()));
  ASSERT_OK(Point(*txn_, id_, "refs/heads/w", all[13]));
  ASSERT_OK(Point(*txn_, id_, "refs/remotes/o/HEAD", all[12]));
  ASSERT_OK(Point(*txn_, id_, "HEAD", all[15]));
  CommitAndFsck();

  std::vector<std::string> revisions;
  for (const char* name : {"HEAD", "@", "main", "v", "heads/w", "refs/tags/v", "o", "heads",
                           "main/x", "none", commits_[1].c_str()}) {
    for (const char* suffix : {"",          "~",       "~0",
                               "~2",        "~99",     "^",
                               "^0",        "^2",      "^3",
                               "^^2~",      "^{}",     "^{tag}",
                               "^{commit}", "^{tree}", "^{blob}",
                               "^{object}", "^{x}",    "^{tree",
                               "^{tree}~",  "~-1",     "~99999999999999999999",
                               ":",         ":d0",     ":d0/",
                               "~:d0/f",    ":d0/f/",  ":d0/f/g",
                               ":/d0",      ":x"})
      revisions.push_back(absl::StrCat(name, suffix));
  }
  git().Write("revisions", absl::StrJoin(revisions, "\n") + "\n");
  const std::vector<std::string> answers =
      absl::StrSplit(GitIn(id_, "cat-file --batch-check='%(objectname)' <revisions"), '\n');
  ASSERT_EQ(answers.size(), revisions.size());
  odb = &Open(id_);
  for (size_t i = 0; i < revisions.size(); ++i) {
    const auto oid = odb->Resolve(revisions[i]);
    EXPECT_EQ(oid.ok() ? oid->ToHex() : revisions[i] + " missing", answers[i]) << revisions[i];
  }
  for (const ObjectId& descendant : all) {
    const std::string history = GitIn(id_, "rev-list " + descendant.ToHex());
    for (const ObjectId& ancestor : all)
      EXPECT_EQ(odb->IsAncestor(ancestor, descendant).value(),
                absl::StrContains(history, ancestor.ToHex()));
  }
}

TEST_P(RepositoryObjectsTest, RefusesWhatStrictFsckRejects) {
  auto& odb = Open(id_);
  // By the object that fsck would blame.
  std::map<ObjectId, std::pair<std::string, absl::Status>> verdicts;
  const auto offer = [&](ObjectType type, const std::string& content) {
    verdicts[Plant(type, content)] = {content, odb.Write(type, content).status()};
  };
  const auto offer_file = [&](const std::string& name, const std::string& content) {
    const ObjectId oid = Plant(ObjectType::kBlob, content);
    Plant(ObjectType::kTree, RawEntry("100644", name, oid));
    verdicts[oid] = {content, odb.EditTree({}, {TreeEdit::Put(name, content)}).status()};
  };
  const ObjectId blob = odb.Resolve("main:d0/f").value();
  const ObjectId tree = odb.Resolve("main:d0").value();
  for (const char* prefix : {"", "a\\", "\xe2\x80\x8c"}) {
    for (const char* name : {".", ".git", ".GiT", "git~1", "git~2", ".gitmodules", "GITMOD~4",
                             "gitmod~5", "gi7eba~9", "gi7~1234", "~1000000"}) {
      for (const char* suffix : {"", ".", " . ", ":x", "\\x", "/x", "x", "\xff", "\xc3\xa9",
                                 "\xef\xbb\xbf", "\xef\xbf\xbf", "\xc0\x80"})
        offer(ObjectType::kTree, RawEntry("120000", absl::StrCat(prefix, name, suffix), blob));
    }
  }
  const std::string a = RawEntry("100644", "a", blob);
  const std::string between = RawEntry("100644", "a.b", blob);
  const std::string directory = RawEntry("40000", "a", tree);
  for (const std::string& content :
       {a + a, between + a, between + directory, absl::StrCat(a, between, directory),
        RawEntry("040000", "a", tree), RawEntry("160000", "a", ObjectId::Zero(GetParam()))})
    offer(ObjectType::kTree, content);
  for (const char* url :
       {"-x", "../a", "../:a", "./..//a", ".//a", "./a%0Ab", "git://h/%0a", "ssh://h/%0a",
        "https://h/a", "https:///a", "https://u@/a", "https://u:p@h", "http::h/a", "http::://h",
        "ftp::ftp://h", "https://h/a\\nb", "u@h:a", "\"-\"x"})
    offer_file(".gitmodules", absl::StrCat("[submodule \"a\"]\nurl = ", url, "\n"));
  for (const char* text :
       {"[submodule \"../a\"]\nx\n", "[submodule \"a\\\\..\"]\nx\n", "[submodule \"a..b\"]\nx\n",
        "[submodule \"\"]\nx\n", "[submodule...]\nx\n", "[submodule. \".\"]\nx\n",
        "[SubModule.a]\nPath=-a\n", "[submodule]\npath=-a\n", "[submodule \"a\"]\r\nupdate=!x\r\n",
        "[submodule \"a\"]\nupdate=none"})
    offer_file(".gitmodules", text);
  offer_file(".gitattributes", std::string(2047, 'a') + "\n");
  offer_file(".gitattributes", std::string(2048, 'a') + "\n");
  offer_file("GITATT~1", std::string(2048, 'b'));
  const std::string head = absl::StrCat("tree ", tree.ToHex(), "\nauthor A <a> 1 +0000\n");
  for (const char* who : {"A <a> 0 -0000", "A <> 1 +9999", "<a> 1 +0000", "A<a> 1 +0000",
                          "A> <a> 1 +0000", "A <a<b> 1 +0000", "A <a>1 +0000", "A <a> 01 +0000",
                          "A <a> -1 +0000", "A <a> 9223372036854775808 +0000", "A <a> 1 0000",
                          "A <a> 1 +000", "A <a> 1 +00000", "A <a> 1", "A"}) {
    offer(ObjectType::kCommit, absl::StrCat(head, "committer ", who, "\n\nm"));
    offer(ObjectType::kTag,
          absl::StrCat("object ", tree.ToHex(), "\ntype tree\ntag v\ntagger ", who, "\n"));
  }
  const std::string headers = head + "committer C <c> 1 +0000\n";
  for (const std::string& content : {head, headers, headers + "x", headers + '\n' + '\0'})
    offer(ObjectType::kCommit, content);

  const std::string errors = git().Run("git -C work fsck --strict 2>&1 | grep ^error");
  for (const auto& [oid, verdict] : verdicts) {
    EXPECT_THAT(
        verdict.second,
        StatusIs(absl::StrContains(errors, oid.ToHex()) ? Code::kInvalidArgument : Code::kOk))
        << absl::CHexEscape(verdict.first);
  }
}

TEST_P(RepositoryObjectsTest, FailedCallsChangeNothing) {
  auto& odb = Open(id_);
  const ObjectId tree = odb.Resolve("main:").value();
  const std::pair<TreeEdit, Code> edits[] = {
      {TreeEdit::Remove("d0/none"), Code::kNotFound},
      {TreeEdit::Put("d0", ""), Code::kFailedPrecondition},
      {TreeEdit::Put("d0/f/g", ""), Code::kFailedPrecondition},
      {TreeEdit::Put("a//b", ""), Code::kInvalidArgument},
      {TreeEdit::Put("a/.git/b", ""), Code::kInvalidArgument},
      {TreeEdit::Put(".gitmodules/a", ""), Code::kInvalidArgument},
      {TreeEdit::Put(".gitmodules", "[broken"), Code::kInvalidArgument},
      {TreeEdit::Put("a", "", EntryMode{0100600}), Code::kInvalidArgument},
      {TreeEdit::Set("a", {}, EntryMode::kDirectory), Code::kInvalidArgument},
      {TreeEdit::Set("a", tree, EntryMode::kFile), Code::kFailedPrecondition},
      {TreeEdit::Set("a", Oid(7), EntryMode::kFile), Code::kFailedPrecondition}};
  for (const auto& [edit, code] : edits)
    EXPECT_THAT(odb.EditTree(tree, {TreeEdit::Put("new", "new"), edit}), StatusIs(code))
        << edit.path;
  EXPECT_THAT(odb.WriteCommit(CommitOf(tree, {Oid(7)})), StatusIs(Code::kFailedPrecondition));
  EXPECT_THAT(odb.WriteCommit(CommitOf(Oid(0), {})), StatusIs(Code::kFailedPrecondition));
  EXPECT_THAT(odb.WriteCommit({tree, {}, author_, {"C <c> 1 +0000\nx", "c"}}),
              StatusIs(Code::kInvalidArgument));
  EXPECT_THAT(odb.WriteCommit({tree, {}, author_, author_, std::string(1 << 20, 'm')}),
              StatusIs(absl::StatusCode::kOutOfRange));
  EXPECT_THAT(odb.WriteTag({tree, ObjectType::kCommit, "v", author_}),
              StatusIs(Code::kFailedPrecondition));
  for (const char* name : {"", "a..b", "a b", "a.lock", "a//b", "/a", "a/", "a\x7f"})
    EXPECT_THAT(odb.WriteTag({tree, ObjectType::kTree, name, author_}),
                StatusIs(Code::kInvalidArgument))
        << name;
  EXPECT_THAT(odb.ReadPath("main", "d0"), StatusIs(Code::kFailedPrecondition));
  EXPECT_THAT(odb.ReadCommit(Oid(7)), StatusIs(Code::kNotFound));
  EXPECT_THAT(odb.ReadBlob({}), StatusIs(Code::kInvalidArgument));
  EXPECT_THAT(odb.Resolve("main@{1}"), StatusIs(Code::kInvalidArgument));
  const wal::Lsn before = store().committed_lsn();
  EXPECT_OK(txn_->Commit().status);
  EXPECT_EQ(store().committed_lsn(), before);
  EXPECT_THAT(odb.Resolve("main"), StatusIs(Code::kFailedPrecondition));
  txn::BeginOptions read_only;
  read_only.access = txn::Access::kReadOnly;
  EXPECT_THAT(Open(id_, read_only).WriteBlob(""), StatusIs(Code::kPermissionDenied));
}

TEST_P(RepositoryObjectsTest, ReadsSignedAndIrregularHistory) {
  const ObjectId tree =
      Plant(ObjectType::kTree, RawEntry("100664", "f", Plant(ObjectType::kBlob, "x")));
  const ObjectId old =
      Plant(ObjectType::kCommit,
            "tree " + tree.ToHex() + "\nauthor A<a> <b>  05 +051800\ncommitter <c>\n");
  const ObjectId tip =
      Plant(ObjectType::kCommit,
            absl::StrCat("tree ", tree.ToHex(), "\nparent ", old.ToHex(),
                         "\nauthor \xe9 <a> 1 -0000\ncommitter C <c> 2 +0530\nencoding ISO-8859-1\n"
                         "mergetag object x\n \n parent y\ngpgsig BEGIN\n \n END\n \n\n\n\xe9"));
  const ObjectId tag =
      Plant(ObjectType::kTag, "object " + tip.ToHex() + "\ntype commit\ntag v\n\nold\n");
  ASSERT_OK(world_.Push("work", tag.ToHex(), "r", "refs/tags/v"));
  auto& odb = Open(id_);
  EXPECT_EQ(odb.ReadTag(tag).value().tagger, std::nullopt);
  EXPECT_EQ(odb.ReadCommit(old).value().author, (objects::Identity{"A", "a", 5, "+051800"}));
  ASSERT_OK_AND_ASSIGN(const objects::Commit commit, odb.ReadCommit(tag));
  EXPECT_EQ(commit.extra_headers,
            (std::vector<objects::ExtraHeader>{{"encoding", "ISO-8859-1"},
                                               {"mergetag", "object x\n\nparent y"},
                                               {"gpgsig", "BEGIN\n\nEND\n"}}));
  EXPECT_EQ(odb.WriteCommit(commit).value(), tip);
  EXPECT_EQ(odb.EditTree(tag, {}).value(),
            git().Oid("cd work; git ls-tree " + tree.ToHex() + " | git mktree"));
}

TEST_P(RepositoryObjectsTest, RetriesAMergeOfAStagedPushWhenTheBranchMoves) {
  {
    const Pushing push = Stage(4, 2);
    const auto result = store().Run({push.begin}, [&](txn::Transaction& txn) -> absl::Status {
      REPOTXN_ASSIGN_OR_RETURN(auto* odb, txn.Objects(id_));
      REPOTXN_RETURN_IF_ERROR(txn.AddPack(id_, push.staging));
      REPOTXN_ASSIGN_OR_RETURN(const ObjectId tip, odb->Resolve("main"));
      if (txn.previous_conflict().ok())
        REPOTXN_RETURN_IF_ERROR(
            world_.Do([&](auto& other) { return PutOnMain(other, id_, "raced"); }));
      REPOTXN_ASSIGN_OR_RETURN(const auto entry, odb->FindPath(Oid(4), "d4"));
      REPOTXN_ASSIGN_OR_RETURN(const ObjectId tree,
                               odb->EditTree(tip, {TreeEdit::Set("d4", entry.oid, entry.mode)}));
      REPOTXN_ASSIGN_OR_RETURN(const ObjectId merge,
                               odb->WriteCommit(CommitOf(tree, {tip, Oid(4)})));
      return Point(txn, id_, "refs/heads/merged", merge);
    });
    EXPECT_OK(result.status);
    EXPECT_EQ(result.attempts, 2);
  }
  ExpectSoundAtRest();
  EXPECT_EQ(GitIn(id_, "ls-tree --name-only merged"), "d0\nd1\nd2\nd4\nraced");
}

TEST_P(RepositoryObjectsTest, WritesToNewRepositoriesForksAndPools) {
  Open(id_);
  ASSERT_OK(PutOnMain(*txn_, id_, "pooled"));
  const RepositoryId pool = txn_->CreatePool(id_, Path("pool")).value();
  ASSERT_OK(PutOnMain(*txn_, id_, "borrowed"));
  CommitAndFsck({pool});
  Open(id_);
  const RepositoryId fork = txn_->ForkRepository(id_, Path("fork"), {.network = false}).value();
  ASSERT_OK(Point(*txn_, fork, "HEAD", txn_->Objects(id_).value()->Resolve("main").value()));
  ASSERT_OK(PutOnMain(*txn_, fork, "own"));
  const RepositoryId fresh = txn_->CreateRepository(Path("fresh"), {GetParam()}).value();
  auto& odb = *txn_->Objects(fresh).value();
  EXPECT_THAT(odb.Resolve("HEAD"), StatusIs(Code::kNotFound));
  EXPECT_THAT(odb.Read(Oid(0)), StatusIs(Code::kNotFound));
  ASSERT_OK(Point(*txn_, fresh, "HEAD",
                  odb.WriteCommit(CommitOf(objects::EmptyTree(GetParam()), {})).value()));
  CommitAndFsck({pool, fork, fresh});
  EXPECT_EQ(GitIn(fork, "ls-tree --name-only main"), "borrowed\nd0\nd1\nd2\nown\npooled");
}

TEST_P(RepositoryObjectsTest, StopsAtShallowCommits) {
  git().Run("git clone -q --bare --depth 2 file://$PWD/work store/incoming.git");
  ASSERT_OK(store().Adopt("incoming.git", Path("shallow"), {}));
  const RepositoryId id = Made([](auto& txn) { return txn.OpenRepository(Path("shallow")); });
  auto& odb = Open(id);
  ASSERT_OK(PutOnMain(*txn_, id, "new"));
  EXPECT_EQ(odb.Resolve("main~2").value(), Oid(6));
  EXPECT_THAT(odb.Resolve("main~3"), StatusIs(Code::kNotFound));
  ASSERT_OK_AND_ASSIGN(const objects::Commit boundary, odb.ReadCommit(Oid(6)));
  EXPECT_EQ(boundary.parents, std::vector{Oid(5)});
  EXPECT_THAT(odb.WriteCommit(CommitOf(boundary.tree, {Oid(5)})),
              StatusIs(Code::kFailedPrecondition));
  EXPECT_FALSE(
      odb.IsAncestor(odb.WriteCommit(CommitOf(boundary.tree, {})).value(), Oid(7)).value());
  CommitAndFsck({id});
}

TEST_P(RepositoryObjectsTest, EachReaderSeesTheShallowCommitsOfItsSnapshot) {
  txn::BeginOptions reading;
  reading.access = txn::Access::kReadOnly;
  std::vector<std::pair<std::unique_ptr<txn::Transaction>, bool>> readers;
  for (const bool is_cut : {false, true, false, true}) {
    if (!readers.empty()) {
      ASSERT_OK(store()
                    .Run({},
                         [&](txn::Transaction& t) {
                           return is_cut ? t.PutFile(id_, "shallow", {Oid(1).ToHex() + "\n"})
                                         : t.RemoveFile(id_, "shallow");
                         })
                    .status);
    }
    readers.emplace_back(store().Begin(reading).value(), is_cut);
    // Each reader comes both before and after every other.
    for (size_t turn = 0; turn < readers.size() * readers.size(); ++turn) {
      for (const size_t each : {turn / readers.size(), turn % readers.size()}) {
        const auto& [reader, sees_cut] = readers[each];
        EXPECT_THAT(reader->Objects(id_).value()->IsAncestor(Oid(0), Oid(2)),
                    IsOkAndHolds(!sees_cut));
      }
    }
    ASSERT_OK(store().Checkpoint());
  }
}

TEST_P(RepositoryObjectsTest, OfAWriteAndAPruneOfItsBaseOneWins) {
  for (const bool prune_first : {true, false}) {
    LeaveBehind();
    ASSERT_OK(Open(id_).EditTree(Oid(4), {TreeEdit::Put("new", "new")}));
    const auto prune = StageRepack(id_);
    EXPECT_OK((prune_first ? prune : txn_)->Commit().status);
    EXPECT_THAT((prune_first ? txn_ : prune)->Commit().status, StatusIs(Code::kAborted));
  }
  txn_.reset();
  ExpectSoundAtRest();
}

INSTANTIATE_TEST_SUITE_P(Formats, RepositoryObjectsTest,
                         ::testing::Values(ObjectFormat::kSha1, ObjectFormat::kSha256));

TEST(LooseObjectsTest, StayReadableBehindWrittenOnes) {
  World world;
  ASSERT_OK(world.Open());
  const RepositoryId id = world.Create("r");
  const auto txn = world.Begin();
  ASSERT_OK_AND_ASSIGN(auto* odb, txn->Objects(id));
  ASSERT_OK(odb->WriteBlob("new"));
  EXPECT_EQ(odb->ReadCommit(MakeCommit(3).oid).value().message, "3\n");
}

TEST(SmallObjectsTest, AreCheckedAndCommittedWithoutADirectory) {
  World world;
  FaultFileSystem fs(&world.fs());
  txn::StoreOptions options = World::Options();
  options.small_pack_bytes_max = 1000;
  ASSERT_OK(world.OpenOn(&fs, options));
  const RepositoryId id = world.Create("r");
  for (const size_t bytes : {size_t{900}, size_t{1000}}) {
    std::string content(bytes, '\0');
    for (char& byte : content) byte = static_cast<char>(world.random().Below(256));
    const int64_t before = fs.CallCount(FileOperation::kMakeDirectory);
    const auto txn = world.Begin();
    EXPECT_OK(txn->Objects(id).value()->WriteBlob(content));
    // A larger pack is checked by Git, which cannot run on this disk.
    if (bytes < 1000) {
      EXPECT_OK(txn::IndexWrittenObjects(*txn, id, {}));
    }
    EXPECT_OK(txn->Commit().status);
    EXPECT_EQ(fs.CallCount(FileOperation::kMakeDirectory) == before, bytes < 1000);
  }
  world.Drop();
}

TEST(LargeObjectsTest, HeadersAreLimited) {
  std::string commit = absl::StrCat("tree ", std::string(40, '1'), "\n");
  for (int i = 0; i < 1 << 19; ++i) commit += "a\n";
  EXPECT_OK(objects::ParseCommit(commit, ObjectFormat::kSha1).status());
  EXPECT_THAT(objects::ParseCommit(commit + "a\n", ObjectFormat::kSha1),
              StatusIs(absl::StatusCode::kOutOfRange));
}

TEST(LargeObjectsTest, ACommitOfATreeThatGitCannotWalkIsRefused) {
  GitStore world(ObjectFormat::kSha256);
  const RepositoryId id = world.Create("r");
  const absl::Status status = world.Do([&](txn::Transaction& txn) -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(auto* odb, txn.Objects(id));
    objects::Commit commit;
    commit.author = commit.committer = {"A", "a@example.org", 1};
    commit.tree = objects::EmptyTree(ObjectFormat::kSha256);
    for (int level = 0; level <= 2048; ++level) {
      if (level == 2048) commit.parents = {odb->WriteCommit(commit).value()};
      REPOTXN_ASSIGN_OR_RETURN(commit.tree,
                               odb->WriteTree({{"d", EntryMode::kDirectory, commit.tree}}));
    }
    return odb->WriteCommit(commit).status();
  });
  EXPECT_THAT(status.ToString(), ::testing::HasSubstr("at most 2048 levels"));
}

TEST(LargeObjectsTest, MoveToDiskAndStayReadable) {
  GitStore world(ObjectFormat::kSha256);
  const RepositoryId id = world.Create("r");
  const std::string large(33 << 20, 'x');
  ASSERT_OK(world.Do([&](txn::Transaction& txn) -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(auto* odb, txn.Objects(id));
    REPOTXN_ASSIGN_OR_RETURN(const ObjectId blob, odb->WriteBlob(large));
    REPOTXN_ASSIGN_OR_RETURN(const ObjectId tree, odb->WriteTree({{"f", EntryMode::kFile, blob}}));
    EXPECT_EQ(world.git().Line("find store/staging -name '*.pack' | wc -l"), "1");
    EXPECT_TRUE(odb->ReadPath(tree, "f").value() == large);
    return absl::OkStatus();
  }));
  world.Close();
  EXPECT_EQ(
      world.git().Line("git -C " + GitStore::Directory(id) + " count-objects -v | grep in-pack"),
      "in-pack: 2");
}

}  // namespace
}  // namespace repotxn::testing
