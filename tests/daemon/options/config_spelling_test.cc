// A configuration file means what its clean form means, or is refused with file, line and cause.
#include <filesystem>
#include <fstream>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "server/daemon/options/server_options.h"
#include "storage/text/setting_value.h"
#include "tests/support/temp_directory.h"

namespace repotxn::daemon {
namespace {

using ::testing::HasSubstr;
using ::testing::StartsWith;

// Returns the options that differ from those of `store = s` and `listen = h:1`, or the error.
std::string MeaningOfConfig(const std::string& text, const std::vector<std::string>& more = {}) {
  std::vector<std::string> words = {"serve", "--config", "base", "--config=my.conf"};
  words.insert(words.end(), more.begin(), more.end());
  const auto line = ParseCommandLine(words, [&](const std::string& path) {
    return absl::StatusOr<std::string>(path == "base" ? "store = s\nlisten = h:1\n" : text);
  });
  if (!line.ok()) return std::string(line.status().message());
  const ServerOptions& got = line->options;
  const ServerOptions usual;
  std::string out;
  const auto note = [&out](const char* name, const auto& value, const auto& expected) {
    if (value != expected) absl::StrAppend(&out, out.empty() ? "" : " ", name, "=", value);
  };
  note("store", got.store, "s");
  note("listen", absl::StrCat(got.http.host, ":", got.http.port), "h:1");
  note("create", got.push.create_on_push, false);
  note("webhook", got.webhook, "");
  note("body", got.http.body_bytes_max, usual.http.body_bytes_max);
  note("timeout", absl::FormatDuration(got.http.request_timeout), "1h");
  note("scrub", absl::FormatDuration(got.store_options.scrub_interval), "168h");
  note("tls", got.tls_cert + got.tls_key + got.tls_ca, "");
  note("log", got.access_log, "-");
  note("open", got.http.open_connections_max, usual.http.open_connections_max);
  note("queue", got.http.queue_length_max, usual.http.queue_length_max);
  note("wait", absl::FormatDuration(got.http.queue_timeout), "5m");
  note("git", got.git_program, "");
  note("hooks", got.push.hooks_directory, "");
  return out;
}

TEST(ConfigSpellingTest, SpellingsOfOneSettingAgree) {
  for (const char* text :
       {"store=d", "\tstore\t=\td\t\r\n", "\ufeffstore = d", "# caf\u00e9\rstore = d\r",
        "; a\n// b\n  # c\n[Server] # d\nstore = d", "Store = d", "STORE: d", "store d",
        "--store=d", "store\u00a0=\u00a0d\u200b", "store = \\\n  d", "store = \"d\"",
        "store = 'd' # it's big", "store = \u201cd\u201d", "store = d\t# a = \"b\"",
        "store = d ; a", "store = d // a", "store = d\u00a0#a"}) {
    EXPECT_EQ(MeaningOfConfig(text), "store=d") << text;
  }
  for (const char* text : {"create-on-push", "create-on-push # a", "CREATE_ON_PUSH = True",
                           "createOnPush: yes", "create-on-push = \"1\""}) {
    EXPECT_EQ(MeaningOfConfig(text), "create=1") << text;
  }
  const std::string home = storage::ExpandHome("~").value_or("");
  for (const char* path : {"~/d", "\"~/d\"", "$HOME/d", "${HOME}/d"}) {
    EXPECT_EQ(MeaningOfConfig(absl::StrCat("store = ", path)), "store=" + home + "/d") << path;
  }
  EXPECT_EQ(MeaningOfConfig("#", {"--store=~/d"}), "store=" + home + "/d");
}

TEST(ConfigSpellingTest, ReadsValues) {
  const std::pair<const char*, const char*> cases[] = {
      {"store = Bob's Data/a#1=\u00e0#2", "store=Bob's Data/a#1=\u00e0#2"},
      {"store = ' $a # \\b'", "store= $a # \\b"},
      {"listen = http://localhost:80/", "listen=localhost:80"},
      {"webhook = \"HTTP://h/x?a=$b;c\"", "webhook=http://h/x?a=$b;c"},
      {"max-body-bytes = 1 GiB # a", "body=1073741824"},
      {"request-timeout = 1d", "timeout=24h"},
      {"scrub-interval = OFF", "scrub=0"},
      {"tls-cert = a\ntls-key = b\ntls-ca = c\nlisten = https://h:1", "tls=abc"},
      {"access-log = Off", "log="},
      {"access-log = -", ""},
      {"access-log = \"a b\"", "log=a b"},
      {"open-connections = 20,000\nqueue-length = 0\nqueue-timeout = 9",
       "open=20000 queue=0 wait=9s"},
      {"git-program = /opt/git\nhooks-directory = h/", "git=/opt/git hooks=h/"},
  };
  for (const auto& [text, meaning] : cases) EXPECT_EQ(MeaningOfConfig(text), meaning) << text;
}

TEST(ConfigSpellingTest, RefusesWhatIsAmbiguous) {
  const std::pair<const char*, const char*> cases[] = {
      {"store = \"d", "closing quote"},
      {"store = d\"", "stray quote"},
      {"store = \"d\" e", "after the closing quote"},
      {"store = \"a\\tb\"", "backslash"},
      {"store = my\\ data", "backslash"},
      {"store = \\\nlisten = h:2", "after a backslash"},
      {"store = \\", "after a backslash"},
      {"store = # later", "value is missing"},
      {"store = ''", "value is missing"},
      {"store", "expected key = value"},
      {"store path = d", "expected key = value"},
      {"store == d", "second separator"},
      {"store = d listen = h:2", "second separator"},
      {"store = d;", "separator"},
      {"store = d# big", "comment"},
      {"store = $DATA/d", "variable"},
      {"store = %APPDATA%/d", "variable"},
      {"store = ~no-such-user/d", "home directory"},
      {"store = <path>", "placeholder"},
      {"store = my\u00a0data", "non-ASCII space"},
      {"store = caf\xe9", "UTF-8"},
      {"store = \223d\224", "UTF-8"},
      {"# caf\xe9", "UTF-8"},
      {"events-file = none", "turn the option off"},
      {"[staging]", "unknown section"},
      {"config = other", "cannot include"},
      {"listen = 8470", "127.0.0.1:8470"},
      {"listen = a:1, b:2", "HOST:PORT"},
      {"max-body-bytes = 1,500 MiB", "comma"},
      {"scrub-interval = 1M", "months"},
      {"scrub-interval = 1m", "months"},
      {"undelete-retention = 6m", "months"},
  };
  for (const auto& [text, cause] : cases) {
    const std::string message = MeaningOfConfig(absl::StrCat("# head\r\n", text));
    EXPECT_THAT(message, StartsWith("configuration file my.conf, line 2: ")) << text;
    EXPECT_THAT(message, HasSubstr(cause)) << text;
  }
  EXPECT_THAT(MeaningOfConfig("pin_time = 1\nPin-Time = 2"), HasSubstr("already set on line 1"));
  EXPECT_THAT(MeaningOfConfig("tls-cert = a"), HasSubstr("together"));
  EXPECT_THAT(MeaningOfConfig("listen = https://h:1"), HasSubstr("needs --tls-cert"));
}

// Release 0.1.0 took quotes and comments as part of the name, and stored repositories there.
TEST(ConfigSpellingTest, RefusesAStoreThatExistsUnderTheLiteralName) {
  const testing::TempDirectory directory;
  const auto make_store = [](const std::string& path) {
    std::filesystem::create_directory(path);
    std::ofstream(path + "/STORE") << "x";
  };
  const std::string clean = directory.path() + "/d";
  const std::string literal = clean + " # big disk";
  EXPECT_EQ(MeaningOfConfig("store = " + literal), "store=" + clean);
  make_store(literal);
  EXPECT_THAT(MeaningOfConfig("store = " + literal), HasSubstr("in single quotes"));
  EXPECT_EQ(MeaningOfConfig("store = '" + literal + "'"), "store=" + literal);
  make_store(clean);
  EXPECT_THAT(MeaningOfConfig("store = " + literal), HasSubstr("in single quotes"));
}

TEST(ConfigSpellingTest, CommandLinesOfTheReleaseKeepTheirMeaning) {
  const std::pair<std::vector<std::string>, const char*> cases[] = {
      {{"--store", "a", "--store=b"}, "store=b"},
      {{"--store", "--listen"}, "store=--listen"},
      {{"--store", "--"}, "store=--"},
      {{"--store", "--a="}, "store=--a="},
      {{"--store", "\"a\" # b"}, "store=\"a\" # b"},
      {{"--store=[a,b]"}, "store=[a,b]"},
      {{"--create-on-push", "--create-on-push=false"}, ""},
      {{"--create-on-push=true"}, "create=1"},
      {{"--create-on-push", "false"}, "unknown option false (see --help)"},
      {{"--create-on-push="}, "invalid value for --create-on-push: expected true or false"},
      {{"--store=", "a"}, "unknown option a (see --help)"},
      {{"--store="}, "invalid value for --store: expected a directory"},
      {{"--stor", "a"}, "unknown option --stor (see --help)"},
  };
  for (const auto& [words, meaning] : cases) EXPECT_EQ(MeaningOfConfig("#", words), meaning);
}

}  // namespace
}  // namespace repotxn::daemon
