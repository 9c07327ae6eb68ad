// A repository's pack.threads also reaches the children that work in a scratch repository.
#include <filesystem>
#include <fstream>
#include <string>

#include "absl/cleanup/cleanup.h"
#include "gmock/gmock.h"
#include "objects/child/git_program.h"
#include "objects/git_child.h"
#include "tests/protocol/session/protocol_fixture.h"

namespace repotxn::protocol {
namespace {

class OwnPackThreadsTest : public ProtocolTest {};

TEST_F(OwnPackThreadsTest, HoldsForPushesHooksFetchesAndRepacks) {
  Succeeds("work", {"push", "host:app", "main"});
  // With its own pack.window, a repository is fetched through Git.
  Configure("[pack]\nthreads = 1\nwindow = 5\n");
  PutHook("post-receive", "git update-ref refs/tags/note $(echo x | git hash-object -w --stdin)");
  const std::string git = objects::GitProgram(), spy = git_.Tree("spy");
  std::ofstream(spy) << "#!/bin/sh\necho \"$*\" >>" << git_.Tree("calls") << "\nexec " << git
                     << " \"$@\"\n";
  std::filesystem::permissions(spy, std::filesystem::perms::owner_all);
  ASSERT_OK(objects::SetGitProgram(spy));
  const absl::Cleanup restore = [&] { EXPECT_OK(objects::SetGitProgram(git)); };
  CommitLargeFile();
  Succeeds("work", {"push", "host:app", "main"});
  Succeeds("work", {"clone", "--bare", "host:app", "../copy"});
  ChangeApp([](txn::Transaction& txn, const RepositoryId& id) {
    return txn.RepackObjects(id, {}).status();
  });
  for (const std::string verb : {"index-pack", "pack-objects", "upload-pack"}) {
    EXPECT_EQ(
        Shell("work", "grep -v advertise-refs ../calls | sed -n 's/.*pack.threads=\\(.\\).* " +
                          verb + " .*/\\1/p' | sort -u"),
        "1\n")
        << verb;
  }
}

}  // namespace
}  // namespace repotxn::protocol
