#include "server/admin/base/redaction.h"

#include <string>

#include "gtest/gtest.h"

namespace repotxn::admin {
namespace {

TEST(RedactionTest, TakesOutRefsAndIdsOfBothFormats) {
  for (const std::string& id : {std::string(40, 'a'), std::string(64, '7')}) {
    EXPECT_EQ(WithoutRefsAndIds("in team/prefs/a, refs/x/it's,\"b\": expected " + id + "."),
              "in team/prefs/a, refs/...: expected <id>.");
    EXPECT_EQ(WithoutRefsAndIds("objects/ab/" + id.substr(2)), "objects/ab/<id>");
    EXPECT_EQ(WithoutRefsAndIds("pack-" + id + ".idx"), "pack-" + id + ".idx");
  }
  EXPECT_EQ(WithoutRefsAndIds("/srv/a.git/refs/x/y is bad"), "/srv/a.git/refs/... is bad");
}

TEST(RedactionTest, KeepsWhatNamesARepositoryAndDropsHexTwins) {
  const std::string repository_id(32, 'b');
  Json item = {{"id", repository_id}, {"path", "refs/app"}};
  SetBytes(item, "file", "refs/heads/\xff");
  Json document = {{"damage", Json::array({item})}};
  RemoveRefsAndIds(document);
  EXPECT_EQ(document["damage"][0],
            (Json{{"id", repository_id}, {"path", "refs/app"}, {"file", "refs/..."}}));
}

}  // namespace
}  // namespace repotxn::admin
