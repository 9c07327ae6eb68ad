// Other accounts cannot read the files that a server writes beside its store.
#include <filesystem>
#include <string>

#include "gtest/gtest.h"
#include "tests/daemon/served_store.h"

namespace repotxn::testing {
namespace {

using PrivateFilesTest = ServedStore;

TEST_F(PrivateFilesTest, OthersHaveNoAccessToWhatAServerCreates) {
  using std::filesystem::perms;
  options_.access_log = store_.path() + "/logs/access.log";
  options_.events_file = store_.path() + "/events";
  options_.backup_directory = store_.path() + "/backups";

  ASSERT_NO_FATAL_FAILURE(Serve());

  for (const std::string& path : {options_.store, options_.access_log, store_.path() + "/logs",
                                  options_.events_file, options_.backup_directory}) {
    EXPECT_EQ(std::filesystem::status(path).permissions() & perms::others_all, perms::none) << path;
  }
}

}  // namespace
}  // namespace repotxn::testing
