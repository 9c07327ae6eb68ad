#include "storage/s3/aws_settings.h"

#include <filesystem>
#include <fstream>

#include "storage/s3/s3_address.h"
#include "tests/storage/bucket/bucket_helpers.h"
#include "tests/support/temp_directory.h"

namespace repotxn::storage::bucket_test {
namespace {

constexpr char kDefaultKeys[] =
    "[default]\naws_access_key_id = id\naws_secret_access_key = hidden\n";

// The settings as one line, or the error.
std::string Loaded(const char* keys, const char* config, AwsVariables variables = {}) {
  const testing::TempDirectory home;
  std::filesystem::create_directory(home.path() + "/.aws");
  std::ofstream(home.path() + "/.aws/credentials") << keys;
  std::ofstream(home.path() + "/.aws/config") << config;
  variables["HOME"] = home.path();
  const absl::StatusOr<AwsSettings> settings = LoadAwsSettings(variables);
  if (!settings.ok()) {
    EXPECT_THAT(settings, StatusIs(Code::kFailedPrecondition));
    EXPECT_THAT(settings.status().ToString(), Not(HasSubstr("hidden")));
    return settings.status().ToString();
  }
  const auto& [id, secret, token] = settings->credentials;
  return absl::StrJoin(
      {id, secret, token, settings->region, settings->endpoint, settings->ca_bundle}, ",");
}

TEST(AwsSettingsTest, VariablesComeBeforeProfiles) {
  const char* const config =
      "[default]\nregion=r1\nendpoint_url=e1\naws_session_token=stale\n"
      "[profile other]\naws_access_key_id=i2\naws_secret_access_key=s2\naws_session_token=t2\n"
      "s3 =\n  region = nested\nca_bundle=c2\nendpoint_url=general\nservices=local\n"
      "[services local]\ns3 =\n  endpoint_url = e2\nsts =\n  endpoint_url = wrong\n";
  EXPECT_EQ(Loaded(kDefaultKeys, config, {{"AWS_REGION", ""}}), "id,hidden,,r1,e1,");
  EXPECT_EQ(Loaded(kDefaultKeys, config, {{"AWS_PROFILE", "other"}}), "i2,s2,t2,us-east-1,e2,c2");
  EXPECT_EQ(Loaded(kDefaultKeys, config,
                   {{"AWS_ACCESS_KEY_ID", "i3"},
                    {"AWS_SECRET_ACCESS_KEY", "s3\n"},
                    {"AWS_SESSION_TOKEN", "t3"},
                    {"AWS_DEFAULT_REGION", "r3"},
                    {"AWS_ENDPOINT_URL", "general"},
                    {"AWS_ENDPOINT_URL_S3", "e3"},
                    {"AWS_CA_BUNDLE", "c3"}}),
            "i3,s3,t3,r3,e3,c3");
}

TEST(AwsSettingsTest, ReadsFilesAsPeopleWriteThem) {
  EXPECT_EQ(
      Loaded("\xEF\xBB\xBF; keys\r\n[ default ]# mine\r\n  AWS_ACCESS_KEY_ID: \"id\" # old\r\n"
             "  aws_secret_access_key\t=\ta#b;c==",
             "[profile default]\nnote = one\n  two\nregion=\xC2\xA0r"),
      "id,a#b;c==,,r,,");
}

TEST(AwsSettingsTest, ErrorsNameTheCause) {
  const std::pair<std::string, const char*> cases[] = {
      {Loaded("", ""), "has no credentials"},
      {Loaded("[default]\nhidden\n", ""), "credentials: line 2"},
      {Loaded("key=hidden\n", ""), "line 1: expected a section"},
      {Loaded(kDefaultKeys, "", {{"AWS_PROFILE", "typo"}}), "profile typo is in neither"},
      {Loaded(kDefaultKeys, "", {{"AWS_SECRET_ACCESS_KEY", "hidden"}}), "lacks AWS_ACCESS_KEY_ID"},
      {Loaded(kDefaultKeys, "", {{"AWS_CONFIG_FILE", "~/.aws"}}), "Is a directory"},
      {Loaded(kDefaultKeys, "[default]\nrole_arn=a"), "role_arn are not supported"},
      {Loaded(kDefaultKeys, "[default]\nservices=a"), "no section [services a]"},
      {Loaded(kDefaultKeys, "[default]\nservices=a\n[services a]\ns3=\nendpoint_url=e"), "indent"},
      {Loaded("", "[default]\nsso_session=a"), "sso_session are not supported"},
      {Loaded("", "[default]\ncredential_process=a"), "credential_process are not supported"},
      {Loaded("", "", {{"AWS_ACCESS_KEY_ID", "a\nb"}, {"AWS_SECRET_ACCESS_KEY", "hidden"}}),
       "printable"},
  };
  for (const auto& [message, cause] : cases) EXPECT_THAT(message, HasSubstr(cause));
}

TEST(S3AddressTest, ChoosesTheStyleOfUrl) {
  const auto url = [](const char* location, const char* endpoint, const char* region = "r") {
    const absl::StatusOr<S3Address> address = ParseS3Address(location, endpoint, region);
    EXPECT_THAT(address.status().ToString(), Not(HasSubstr("hidden")));
    return address.ok() ? S3RequestUrl(*address, "a@1", {}) : "";
  };
  EXPECT_EQ(url("b/p/q", ""), "https://b.s3.r.amazonaws.com/p/q/a%401");
  EXPECT_EQ(url("b.c", "", "cn-north-1"), "https://s3.cn-north-1.amazonaws.com.cn/b.c/a%401");
  EXPECT_EQ(url("b", "http://[::1]:9000/s3/"), "http://[::1]:9000/s3/b/a%401");
  EXPECT_EQ(url("b", "", "r/x"), "");
  for (const char* location : {"", "/p", "id:hidden@b", "b/../c", "b/p?hidden"}) {
    EXPECT_EQ(url(location, ""), "");
  }
  for (const char* endpoint : {"h:1", "ftp://h", "http://", "http://id:hidden@h", "http://h:x"}) {
    EXPECT_EQ(url("b", endpoint), "");
  }
}

}  // namespace
}  // namespace repotxn::storage::bucket_test
