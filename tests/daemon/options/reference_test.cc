// The reference pages of the manual agree with the server's options and metrics.
#include <cstdlib>
#include <fstream>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "cluster/node_options.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "server/daemon/base/metrics.h"
#include "server/daemon/options/config_file.h"
#include "server/daemon/options/option_table.h"
#include "tests/daemon/served_store.h"

namespace repotxn::daemon {
namespace reference_test {

using ::testing::HasSubstr;
using Cells = std::vector<std::string>;

std::string SourcePath(const char* path) { return absl::StrCat(REPOTXN_SOURCE_DIR "/", path); }

// Maps each name in backticks in the first cell of a table row to the cells of that row.
std::map<std::string, Cells> RowsByName(absl::string_view page) {
  std::map<std::string, Cells> rows;
  for (absl::string_view line : absl::StrSplit(page, '\n')) {
    if (!absl::ConsumePrefix(&line, "| `")) continue;
    Cells cells = absl::StrSplit(absl::StrReplaceAll(line, {{"`", ""}}), '|');
    for (std::string& cell : cells) absl::StripAsciiWhitespace(&cell);
    for (const absl::string_view name : absl::StrSplit(cells[0], ", ")) {
      EXPECT_TRUE(rows.emplace(name, cells).second) << name << " has two rows";
    }
  }
  return rows;
}

std::string Capitalized(std::string text) {
  text[0] = absl::ascii_toupper(static_cast<unsigned char>(text[0]));
  return text;
}

std::string OptionTables() {
  OptionDraft defaults;
  std::string text, group;
  for (const ServeOption& option : ServeOptions(&defaults)) {
    if (option.group != group) {
      if (!group.empty()) absl::StrAppend(&text, "\n### ", Capitalized(option.group), "\n");
      absl::StrAppend(&text, "\n| Option | Default | Meaning |\n|---|---|---|\n");
      group = option.group;
    }
    const OptionValue& value = option.value;
    absl::StrAppend(&text, "| `--", option.name, value.name.empty() ? "" : " ", value.name, "` |",
                    value.initial.empty() ? "" : absl::StrCat(" `", value.initial, "`"), " | ",
                    Capitalized(option.help), " |\n");
  }
  return text + "\n";
}

// A server that has every metric but those of a cluster.
class ReferenceTest : public testing::ServedStore {
 protected:
  std::string ScrapeMetrics() {
    options_.backup_directory = store_.path() + "/backups";
    options_.archive_log = true;
    options_.events_file = store_.path() + "/events";
    Serve();
    // A request is counted only after its response has been sent.
    RequestMetrics requests;
    requests.End(RequestKind::kProbe, 200, absl::ZeroDuration());
    std::string text = Get("/metrics");
    requests.AppendText(&text);
    return text;
  }
};

TEST_F(ReferenceTest, OptionsAreThoseOfTheTable) {
  const std::string path = SourcePath("docs/reference/options.md");
  ASSERT_OK_AND_ASSIGN(std::string page, ReadTextFile(path));
  const size_t begin = page.find('\n', page.find("<!-- Generated from")) + 1;
  const size_t end = page.find("<!-- End of the generated part");
  ASSERT_TRUE(begin > 0 && end != std::string::npos && begin <= end);
  if (std::getenv("REPOTXN_UPDATE_DOCS") != nullptr) {
    ASSERT_TRUE(std::ofstream(path)
                << page.replace(begin, end - begin, OptionTables()) << std::flush);
    return;
  }
  EXPECT_EQ(page.substr(begin, end - begin), OptionTables())
      << "To update " << path << ", run this test with REPOTXN_UPDATE_DOCS=1";
}

TEST_F(ReferenceTest, PrintedDefaultsMeanTheDefaults) {
  OptionDraft draft;
  const std::vector<ServeOption> before = ServeOptions(&draft);
  const std::string help =
      absl::StrJoin(absl::StrSplit(HelpText(), absl::ByAnyChar(" \n"), absl::SkipEmpty()), " ");
  for (const ServeOption& option : before) {
    if (option.value.initial.empty()) continue;
    EXPECT_OK(option.value.set(option.value.initial)) << option.name;
    EXPECT_THAT(help, HasSubstr(absl::StrCat(option.help, " (", option.value.initial, ")")));
  }
  const std::vector<ServeOption> after = ServeOptions(&draft);
  for (size_t i = 0; i < after.size(); ++i) {
    EXPECT_EQ(after[i].value.initial, before[i].value.initial) << after[i].name;
  }
}

// A default that stood in the packaged file, even in a comment, would not follow the code.
TEST_F(ReferenceTest, PackagedConfigurationRepeatsNoDefault) {
  ASSERT_OK_AND_ASSIGN(const std::string file, ReadTextFile(SourcePath("packaging/repotxnd.conf")));
  int settings = 0;
  for (absl::string_view line : absl::StrSplit(file, '\n')) {
    if (line.empty() || absl::StartsWith(line, "# ")) continue;
    const Cells setting = absl::StrSplit(absl::StripPrefix(line, "#"), " = ");
    OptionDraft draft;
    const std::vector<ServeOption> options = ServeOptions(&draft);
    size_t i = 0;
    while (i < options.size() && options[i].name != setting[0]) ++i;
    ASSERT_LT(i, options.size()) << line;
    EXPECT_OK(options[i].value.set(setting.back())) << line;
    const std::string& initial = options[i].value.initial;
    EXPECT_TRUE(initial.empty() || ServeOptions(&draft)[i].value.initial != initial) << line;
    ++settings;
  }
  EXPECT_GT(settings, 0);
}

// Parses the smallest cluster file, with `key` set to `value`. A key is a path such as "etcd.ca".
absl::StatusOr<cluster::NodeOptions> ClusterFileWith(const std::string& key,
                                                     const std::string& value) {
  const size_t name = key.rfind('.') + 1;
  const auto field_of = [&](absl::string_view parent) {
    return key.substr(0, name) == parent
               ? absl::StrCat(", \"", key.substr(name), "\": \"", value, "\"")
               : "";
  };
  return cluster::ParseNodeOptions(absl::StrCat(
      R"({"store": ")", std::string(32, 'a'), R"(", "node": "a", )",
      R"("nodes": {"a": {"peer": "h:1", "url": "http://h:2")", field_of("nodes.NAME."), "}}, ",
      R"("etcd": {"endpoints": ["https://h:3"])", field_of("etcd."), "}, ", R"("certificates": {)",
      absl::StripPrefix(field_of("certificates."), ","), "}", field_of(""), "}"));
}

TEST_F(ReferenceTest, ClusterFileHasTheDocumentedKeysAndDefaults) {
  // The error about an unknown key lists the known ones.
  std::set<std::string> keys;
  for (const std::string parent : {"", "nodes.NAME.", "etcd.", "certificates."}) {
    const Cells message =
        absl::StrSplit(std::string(ClusterFileWith(parent + "unknown", "").status().message()),
                       "expected one of ");
    ASSERT_EQ(message.size(), 2U) << message[0];
    for (const absl::string_view key : absl::StrSplit(message[1], ", "))
      keys.insert(absl::StrCat(parent, key));
    keys.erase(parent.substr(0, parent.find('.')));
  }

  ASSERT_OK_AND_ASSIGN(const std::string page,
                       ReadTextFile(SourcePath("docs/reference/options.md")));
  const cluster::NodeOptions usual;
  for (const auto& [key, cells] : RowsByName(page.substr(page.find("## Cluster file")))) {
    EXPECT_EQ(keys.erase(key), 1U) << "docs/reference/options.md has the unknown key " << key;
    if (cells[1].empty() || cells[1] == "Required") continue;
    SCOPED_TRACE(key);
    ASSERT_OK_AND_ASSIGN(const cluster::NodeOptions options, ClusterFileWith(key, cells[1]));
    EXPECT_EQ(options.lease, usual.lease);
    EXPECT_EQ(options.etcd_prefix, usual.etcd_prefix);
    EXPECT_EQ(options.etcd_space.retention_bytes, usual.etcd_space.retention_bytes);
    EXPECT_EQ(options.etcd_space.compact, usual.etcd_space.compact);
  }
  EXPECT_THAT(keys, ::testing::IsEmpty()) << "These need rows in docs/reference/options.md";
}

struct Metric {
  std::string help, type;
  std::string labels;  // Such as "{kind,class}", or empty.
};

// Returns the metrics of Prometheus text by name, without the prefix.
std::map<std::string, Metric> ParseMetrics(absl::string_view text) {
  std::map<std::string, Metric> metrics;
  Metric* last = nullptr;
  for (absl::string_view line : absl::StrSplit(text, '\n')) {
    const bool is_help = absl::ConsumePrefix(&line, "# HELP repotxn_");
    if (is_help || absl::ConsumePrefix(&line, "# TYPE repotxn_")) {
      const Cells words = absl::StrSplit(line, absl::MaxSplits(' ', 1));
      last = &metrics[words[0]];
      (is_help ? last->help : last->type) = words[1];
    } else if (last != nullptr && absl::StrContains(line, '{')) {
      Cells names;
      for (const absl::string_view label : absl::StrSplit(line.substr(line.find('{') + 1), ',')) {
        if (!absl::StartsWith(label, "le=")) names.emplace_back(label.substr(0, label.find('=')));
      }
      if (!names.empty()) last->labels = absl::StrCat("{", absl::StrJoin(names, ","), "}");
    }
  }
  return metrics;
}

TEST_F(ReferenceTest, MetricsAreThoseOfTheServer) {
  std::string text = ScrapeMetrics();
  AppendClusterMetrics({}, &text);
  AppendBucketMetrics({.state = txn::CacheStatus::State::kAttached}, &text);
  AppendStatusMetrics({{"damage", "", false}}, &text);
  AppendEtcdMetrics({}, &text);
  AppendReadMetrics(0, 0, &text);

  ASSERT_OK_AND_ASSIGN(const std::string page,
                       ReadTextFile(SourcePath("docs/reference/metrics.md")));
  std::map<std::string, Cells> rows = RowsByName(page);
  for (const auto& [name, metric] : ParseMetrics(text)) {
    const auto row = rows.extract(name + metric.labels);
    if (row.empty()) {
      ADD_FAILURE() << "Add to docs/reference/metrics.md:\n| `" << name << metric.labels << "` | "
                    << absl::StripSuffix(metric.help, ".") << " |";
      continue;
    }
    const bool is_histogram = absl::StartsWith(row.mapped()[1], "Histogram");
    const char* const type = absl::EndsWith(name, "_total") ? "counter" : "gauge";
    EXPECT_EQ(metric.type, is_histogram ? "histogram" : type) << name;
  }
  for (const auto& [name, cells] : rows) {
    ADD_FAILURE() << "Remove from docs/reference/metrics.md: " << name;
  }
}

}  // namespace reference_test
}  // namespace repotxn::daemon
