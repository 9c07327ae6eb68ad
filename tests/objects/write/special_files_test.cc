#include "objects/write/special_files.h"

#include "gtest/gtest.h"

namespace repotxn::objects {
namespace {

TEST(SpecialFilesTest, ANameEndsWhereGitFindsNoCharacter) {
  for (const char* name : {".git\u200cmodules\ufeff", ".gitmodules\xef\xbf\xbex",
                           ".gitmodules\xef\xbf\xbfx", ".gitmodules\xffx", ".gitmodules\xc0\xaf",
                           ".gitmodules\xed\xa0\x80", ".gitmodules\xe2\x80"}) {
    EXPECT_TRUE(IsDotGitmodules(name)) << name;
  }
  for (const char* name : {".gitmodules\ufffd", ".gitmodules\U0001ffff", ".git\xffmodules"}) {
    EXPECT_FALSE(IsDotGitmodules(name)) << name;
  }
}

}  // namespace
}  // namespace repotxn::objects
