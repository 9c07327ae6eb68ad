#include "objects/format/collision_check.h"

#include <git2.h>
#include <gtest/gtest.h>
#include <zlib.h>

namespace repotxn::objects {
namespace {

TEST(CollisionCheckTest, FindsTheDetectionInLibgit2AndNotInAnotherLibrary) {
  EXPECT_TRUE(LibraryDetectsCollisions(git_object_type2string(GIT_OBJECT_BLOB)));
  EXPECT_TRUE(CheckCollisionsAreDetected().ok());
  EXPECT_FALSE(LibraryDetectsCollisions(zlibVersion()));
  // The check's own copy of the message does not count.
  EXPECT_FALSE(LibraryDetectsCollisions("a literal of this program"));
}

}  // namespace
}  // namespace repotxn::objects
