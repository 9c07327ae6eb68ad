#include "cluster/node_options.h"

#include <string>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "storage/text/setting_value.h"
#include "tests/support/status_matchers.h"

namespace repotxn::cluster {
namespace {

using testing::IsOk;
using testing::StatusIs;

constexpr const char* kValid = R"({
  "store": "0123456789abcdef0123456789abcdef", "node": "b", "lease": "4s",
  "nodes": {"a": {"peer": "10.0.0.1:7400", "url": "http://10.0.0.1:8470"},
            "b": {"peer": "10.0.0.2:7400", "url": "http://10.0.0.2:8470"}},
  "etcd": {"endpoints": ["127.0.0.1:2379"]},
  "certificates": {"ca": "ca.pem", "certificate": "b.pem", "key": "b.key"}})";

TEST(NodeOptionsTest, ReadsEveryField) {
  const auto options = ParseNodeOptions(kValid);

  ASSERT_THAT(options, IsOk());
  EXPECT_EQ(options->store.ToHex(), "0123456789abcdef0123456789abcdef");
  EXPECT_EQ(options->self.text(), "b");
  EXPECT_EQ(options->lease, absl::Seconds(4));
  ASSERT_EQ(options->names().size(), 2u);
  EXPECT_EQ(options->nodes.at(options->self).peer, "10.0.0.2:7400");
  EXPECT_EQ(options->nodes.at(options->self).url, "http://10.0.0.2:8470");
  EXPECT_EQ(options->endpoints, std::vector<std::string>{"127.0.0.1:2379"});
  EXPECT_EQ(options->certificates.key, "b.key");
  EXPECT_TRUE(options->etcd_certificates.ca.empty());
}

TEST(NodeOptionsTest, RefusesWhatItDoesNotUnderstand) {
  const std::pair<const char*, const char*> changes[] = {
      {"\"lease\": \"4s\"", "\"lesae\": \"4s\""},
      {"\"4s\"", "4"},
      {"\"4s\"", "\"0.5s\""},
      {"\"4s\"", "\"6m\""},
      {"\"b\",", "\"c\","},
      {"\"b\",", "\"../b\","},
      {"0123456789abcdef01", "xyz"},
      {"\"a\":", "\"A\":"},
      {"http://10.0.0.1", "ftp://10.0.0.1"},
      {"\"peer\"", "\"pear\""},
      {"[\"127.0.0.1:2379\"]", "[]"},
      {"[\"127.0.0.1:2379\"]", "[1]"},
      {", \"key\": \"b.key\"", ""},
      {"{", ""},
      {"\"a\":", "\"a.01234567\":"},
      {"127.0.0.1:2379", "http://10.0.0.1"},
      {"\"lease\"", "\"reader\""},
  };
  for (const auto& [from, to] : changes) {
    const std::string text = absl::StrReplaceAll(kValid, {{from, to}});
    ASSERT_NE(text, kValid) << from;
    EXPECT_THAT(ParseNodeOptions(text), StatusIs(absl::StatusCode::kInvalidArgument)) << text;
  }
}

TEST(NodeOptionsTest, ReadsAFileAsPeopleWriteIt) {
  const std::string text =
      "\ufeff// \"b\"\r\n{ // the second node\r\n"
      "\"Store\": \"0123456789ABCDEF0123456789abcdef\", \"NODE\": \"B\", /* a\r\n b */\r\n"
      "\"nodes\": {\"b\": {\"Peer\": \"h:1 \", \"URL\": \"HTTPS://h:2/#\"}}, \"lease\": \"1 min\",\r\n"
      "\"etcd\": {\"endpoints\": [\"h:3\"], \"ca\": \"~/ca\", \"certificate\": \"\\\"//\", \"key\": \"k\"}}";
  const auto options = ParseNodeOptions(text);

  ASSERT_THAT(options, IsOk());
  EXPECT_EQ(options->store.ToHex(), "0123456789abcdef0123456789abcdef");
  EXPECT_EQ(options->nodes.at(options->self).peer, "h:1");
  EXPECT_EQ(options->nodes.at(options->self).url, "https://h:2/#");
  EXPECT_EQ(options->lease, absl::Minutes(1));
  EXPECT_EQ(options->endpoints, std::vector<std::string>{"h:3"});
  EXPECT_EQ(options->etcd_certificates.ca, storage::ExpandHome("~/ca").value_or(""));
  EXPECT_EQ(options->etcd_certificates.certificate, "\"//");

  std::string utf16 = "\xff\xfe";
  for (const char c : std::string(kValid)) utf16 += {c, '\0'};
  EXPECT_THAT(ParseNodeOptions(utf16).status().ToString(), ::testing::HasSubstr("line 1: the text is not UTF-8"));
}

TEST(NodeOptionsTest, NamesFileLineAndCause) {
  const struct {
    const char *from, *to, *message;
  } cases[] = {
      {"\"lease\"", "\"Node\"", "line 2: duplicate field, already set on line 2: Node"},
      {"\"b\": {", "\"a\": {", "line 4: duplicate field, already set on line 3: a"},
      {"\"etcd\"", "\"ectd\"", "line 5: the file has an unknown field ectd"},
      {"\"node\": \"b\",", "", "line 1: the field node is missing"},
      {"\"4s\"", "\"4\"", "line 2: invalid lease"},
      {"10.0.0.2:7400", "http://10.0.0.2:7400", "line 4: invalid peer"},
      {"127.0.0.1:2379", "a:1,b:2", "line 5: invalid etcd endpoint"},
      {"]},", "]}", "line 6, column 16: invalid JSON: unexpected string literal"},
      {"\"ca.pem\"", "\u201cca.pem\u201d",
       "line 6, column 26: invalid JSON: unexpected character; expected plain double quotes"},
      {"[\"127.0.0.1:2379\"]", "[,]", "line 5, column 26: invalid JSON"},
      {"\"]}", "\",]}", "line 5, column 43: invalid JSON: an item is missing, or a comma follows"},
      {"\"etcd\"", "/* \"etcd\"", "line 6, column 76: invalid JSON: invalid comment"},
  };
  for (const auto& [from, to, message] : cases) {
    const auto options = ParseNodeOptionsFile("b.json", absl::StrReplaceAll(kValid, {{from, to}}));
    EXPECT_THAT(std::string(options.status().message()),
                ::testing::StartsWith(std::string("node configuration b.json, ") + message));
  }
}

TEST(NodeOptionsTest, ChecksTheEtcdSettingsTogether) {
  const struct {
    const char *endpoint, *fields, *error;  // No error: accepted.
  } cases[] = {
      {"https://etcd:2379/", "", ""},
      {"HTTP://[::1]:2379", "", ""},
      {"etcd:2379", R"(, "ca": "c")", ""},
      {"https://etcd:2379", R"(, "certificate": "c", "key": "k")", ""},
      {"etcd:2379", R"(, "ca": "c", "user": "u", "password": "s3cret")", ""},
      {"https://etcd:2379", R"(, "user": "u", "password_file": "p")", ""},
      {"http://etcd:2379", R"(, "user": "u", "password": "s3cret")", ""},
      {"127.0.0.2:2379", R"(, "user": "u", "password": "s3cret")", ""},
      {"127.example.org:2379", R"(, "user": "u", "password": "s3cret")", "in clear text"},
      {"etcd:2379", "", "write http://HOST:PORT to allow"},
      {"10.0.0.1:2379", "", "in clear text"},
      {"dns:///etcd:2379", "", "in clear text"},
      {"ipv4:10.0.0.1:2379,127.0.0.1:2379", "", "in clear text"},
      {R"(https://a:2379", "b:2379)", "", "in clear text"},
      {"http://etcd:2379", "", ""},
      {"localhost:2379", "", ""},
      {"[::1]:2379", "", ""},
      {"unix:/run/etcd", "", ""},
      {"https://u:s3cret@etcd:2379", "", "without a user or a path"},
      {"https://etcd:2379/v3", "", "without a user or a path"},
      {"http://etcd:2379", R"(, "ca": "c")", "expected https://"},
      {"etcd:2379", R"(, "ca": "c", "key": "k")", "both certificate and key"},
      {"localhost:2379", R"(, "user": "u:s3cret")", "either password or password_file"},
      {"localhost:2379", R"(, "user": "u", "password": "s3cret", "password_file": "p")",
       "either password"},
      {"localhost:2379", R"(, "password": "s3cret")", "needs a user"},
      {"localhost:2379", R"(, "user": "u", "password": 1234)", "not a string"},
      {"localhost:2379", R"(, "user": "u", "password": "s3cret\q")", "invalid JSON"},
      {"etcd:2379", R"(, "prefix": "/a b/")", "invalid etcd prefix"},
  };
  for (const auto& [endpoint, fields, error] : cases) {
    const std::string etcd = absl::StrCat(endpoint, "\"]", fields);
    const absl::Status status =
        ParseNodeOptions(absl::StrReplaceAll(kValid, {{"127.0.0.1:2379\"]", etcd}})).status();
    EXPECT_EQ(status.ok(), *error == '\0') << etcd << status;
    EXPECT_THAT(status.ToString(), ::testing::HasSubstr(error)) << etcd;
    EXPECT_THAT(status.ToString(), ::testing::Not(::testing::HasSubstr("s3cret")));
  }
}

TEST(NodeOptionsTest, KeepsAPasswordAsItIsAndCompletesAPrefix) {
  const auto options = ParseNodeOptions(
      absl::StrReplaceAll(kValid, {{"]}", R"(], "ca": "c", "user": "u", "password": " a#//b ", "prefix": "/team"})"}}));

  ASSERT_THAT(options, IsOk());
  EXPECT_EQ(options->etcd_password, " a#//b ");
  EXPECT_EQ(options->etcd_prefix, "/team/");
  EXPECT_EQ(ParseNodeOptions(kValid)->etcd_prefix, "/repotxn/");
}

TEST(NodeOptionsTest, RefusesDeepNesting) {
  const std::string deep = std::string(100'000, '[') + std::string(100'000, ']');
  const auto options =
      ParseNodeOptions(absl::StrReplaceAll(kValid, {{"[\"127.0.0.1:2379\"]", deep}}));
  EXPECT_THAT(options.status().ToString(), ::testing::HasSubstr("nested too deeply"));
}

}  // namespace
}  // namespace repotxn::cluster
