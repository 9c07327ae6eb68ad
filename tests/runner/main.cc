// The main function of every GoogleTest program. `PROGRAM --ctest FOLDER FILE` runs no test, but
// writes CTest's definitions of them all to FILE.
#include <fnmatch.h>

#include <fstream>
#include <iostream>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/types/span.h"
#include "gmock/gmock.h"
#include "tests/runner/labels.h"

namespace repotxn::testing::label {
namespace {

// Starting a process takes longer than the median test, so the tests of a suite share one.
constexpr size_t kBatchSize = 25;

struct Rule {
  std::string_view file;
  const char* pattern;
  unsigned labels;
  bool has_matched = false;
};

struct Variant {
  unsigned label;
  const char* prefix;
  const char* environment;
};

constexpr Variant kVariants[] = {
    {0, "", ""},
    {kAlsoReftable, "Reftable.", "REPOTXN_TEST_REF_FORMAT=reftable"},
    {kAlsoWithoutIntentQueue, "IntentQueueOff.", "REPOTXN_TEST_INTENT_QUEUE=off"},
    {kAlsoWithoutSmallPacks, "SmallPacksOff.", "REPOTXN_TEST_SMALL_PACKS=off"}};

std::vector<Rule>& Rules() {
  static std::vector<Rule> rules;
  return rules;
}

unsigned LabelsOf(const char* file, const std::string& name) {
  unsigned labels = 0;
  for (Rule& rule : Rules()) {
    if (rule.file != file || fnmatch(rule.pattern, name.c_str(), 0) != 0) continue;
    rule.has_matched = true;
    labels |= rule.labels;
  }
  return labels;
}

// Returns the names of the tests that run in `variant`, by the text of their CTest labels.
std::map<std::string, std::vector<std::string>> GroupByLabels(const ::testing::TestSuite& suite,
                                                              const Variant& variant) {
  std::map<std::string, std::vector<std::string>> groups;
  for (int i = 0; i < suite.total_test_count(); ++i) {
    const ::testing::TestInfo& test = *suite.GetTestInfo(i);
    const std::string name = absl::StrCat(suite.name(), ".", test.name());
    unsigned labels = LabelsOf(test.file(), name);
    if ((labels & kStartedByScript) != 0 || absl::StrContains(name, "DISABLED_")) continue;
    if (variant.label != 0) {
      if ((labels & variant.label) == 0) continue;
      labels |= kSlow | kNoSanitizer;
    }
    const std::string text = absl::StrCat("unit", (labels & kThreads) != 0 ? ";threads" : "",
                                          (labels & kSlow) != 0 ? ";slow" : "",
                                          (labels & kNoSanitizer) != 0 ? ";no-sanitizer" : "");
    groups[text].push_back(name);
  }
  return groups;
}

void DefineSuite(const char* program, const char* folder, const ::testing::TestSuite& suite,
                 const Variant& variant, std::ostream& out) {
  int batch = 0;
  for (const auto& [labels, tests] : GroupByLabels(suite, variant)) {
    for (size_t first = 0; first < tests.size(); first += kBatchSize) {
      std::string name = absl::StrCat(folder, "/", variant.prefix, suite.name());
      if (++batch > 1) absl::StrAppend(&name, ".", batch);
      out << "add_test(" << name << " [[" << program << "]] --gtest_filter="
          << absl::StrJoin(absl::MakeSpan(tests).subspan(first, kBatchSize), ":") << ")\n"
          << "set_tests_properties(" << name << " PROPERTIES TIMEOUT 900 LABELS [[" << folder << ";"
          << labels << "]] ENVIRONMENT [[" << variant.environment << "]])\n";
    }
  }
}

bool WriteDefinitions(const char* program, const char* folder, const char* path) {
  std::ofstream out(path);
  const ::testing::UnitTest& all = *::testing::UnitTest::GetInstance();
  for (int i = 0; i < all.total_test_suite_count(); ++i) {
    for (const Variant& variant : kVariants) {
      DefineSuite(program, folder, *all.GetTestSuite(i), variant, out);
    }
  }
  bool is_ok = out.flush().good();
  if (!is_ok) std::cerr << "cannot write " << path << "\n";
  for (const Rule& rule : Rules()) {
    if (rule.has_matched) continue;
    std::cerr << rule.file << ": the label for \"" << rule.pattern << "\" matches no test here\n";
    is_ok = false;
  }
  return is_ok;
}

}  // namespace

bool Register(const char* file, const char* pattern, unsigned labels) {
  Rules().push_back({file, pattern, labels});
  return true;
}

}  // namespace repotxn::testing::label

int main(int argc, char** argv) {
  ::testing::InitGoogleMock(&argc, argv);
  if (argc == 4 && std::string_view(argv[1]) == "--ctest") {
    return repotxn::testing::label::WriteDefinitions(argv[0], argv[2], argv[3]) ? 0 : 1;
  }
  const int status = RUN_ALL_TESTS();
  // GoogleTest calls it a success when a mistyped filter leaves nothing to run.
  if (GTEST_FLAG_GET(filter) != "*" &&
      ::testing::UnitTest::GetInstance()->test_to_run_count() == 0) {
    std::cerr << "no test matches the filter; " << argv[0] << " --gtest_list_tests lists them\n";
    return 1;
  }
  return status;
}
