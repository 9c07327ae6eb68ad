// Goal: the scan says that a file is converted exactly if Git's archive has other bytes for it.
#include "server/admin/routes/conversion_scan.h"

#include <array>
#include <random>
#include <string>
#include <tuple>
#include <vector>

#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "gtest/gtest.h"
#include "tests/objects/git_sandbox.h"

namespace repotxn::admin {
namespace {

std::vector<std::string> FilesNearEachRule(unsigned seed) {
  const auto pieces = std::to_array<std::string>(
      {"$Id:", "$Id:", "$Id", "$", "$", " ", " ", "x", "\n", "\n", "\r", "\t", "\x01", "\x1a",
       "\x7f", "\xff", std::string(1, '\0'), std::string(127, 'x')});
  std::vector<std::string> files = {"$Id: x $",
                                    "$Id: x y $",
                                    "$Id:  $",
                                    "$Id:   $",
                                    "$Id:\n$",
                                    std::string(127, 'x') + "\x01\n",
                                    std::string(128, 'x') + "\x01\n",
                                    "\n\x1a",
                                    "\x1a\n"};
  std::mt19937 random(seed);
  while (files.size() < 600) {
    std::string& file = files.emplace_back();
    for (size_t left = 1 + random() % 8; left > 0; --left) file += pieces[random() % pieces.size()];
  }
  return files;
}

TEST(ConversionScanTest, AgreesWithGit) {
  testing::GitSandbox git;
  git.Run("git init -q r && mkdir -p out r/.git/info");
  const std::vector<std::string> files = FilesNearEachRule(/*seed=*/1);
  for (size_t n = 0; n < files.size(); ++n) git.Write(absl::StrCat("r/f", n), files[n]);
  const std::string tree = git.Line("git -C r add . && git -C r write-tree");
  using enum CrlfConversion;
  for (const auto& [attributes, expands_id, line_ends] :
       {std::tuple{"* ident", true, kNone}, std::tuple{"* eol=crlf", false, kAlways},
        std::tuple{"* text=auto eol=crlf", false, kUnlessBinary},
        std::tuple{"* ident text=auto eol=crlf", true, kUnlessBinary}}) {
    git.Write("r/.git/info/attributes", attributes);
    const std::string changed =
        git.Run(absl::StrCat("git -C r archive ", tree, " | tar -x -C out\ndiff -q r out || true"));
    for (size_t n = 0; n < files.size(); ++n) {
      ConversionScan scan(expands_id, line_ends);
      for (size_t at = 0; at < files[n].size() && !scan.is_decided(); at += 2)
        scan.Add(files[n].substr(at, 2));
      EXPECT_EQ(scan.is_converted(), absl::StrContains(changed, absl::StrCat("r/f", n, " ")))
          << attributes << ": " << absl::CEscape(files[n]);
    }
  }
}

}  // namespace
}  // namespace repotxn::admin
