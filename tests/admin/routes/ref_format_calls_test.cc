// What the ref format routes report when a directory cannot be written or read.
#include <memory>
#include <optional>
#include <string>

#include "objects/child/git_program.h"
#include "server/admin/routes/admin_api.h"
#include "storage/posix_file_system.h"
#include "tests/support/fault_file_system.h"
#include "tests/support/temp_directory.h"
#include "tests/txn/world.h"
#include "txn/format/layout.h"

namespace repotxn::admin {
namespace {

using repotxn::testing::FileOperation;
using repotxn::testing::IsOk;
using repotxn::testing::World;

class RefFormatCallsTest : public ::testing::Test {
 protected:
  void SetUp() override {
    ASSERT_THAT(world_.OpenOn(&fault_, World::Options()), IsOk());
    broken_ = txn::layout::RepositoryDirectory(world_.Create("broken"));
    sound_ = txn::layout::RepositoryDirectory(world_.Create("sound"));
  }
  void TearDown() override { world_.Drop(); }
  Reply Migrate(const std::string& path) {
    return AdminApi(&world_.store())
        .Handle({.method = "POST",
                 .path = absl::StrCat("repositories/", path, "/-/migrate"),
                 .query = {},
                 .body = R"({"ref_format":"reftable"})",
                 .request_id = "",
                 .actor = "",
                 .origin = ""});
  }
  void Break(std::optional<FileOperation> operation) {
    fault_.AddRule({.operation = operation,
                    .path_prefix = broken_.text(),
                    .status = absl::UnavailableError("input/output error"),
                    .is_sticky = true});
  }
  bool HasTables(const storage::StorePath& directory) {
    return disk_->Stat(directory / "reftable/tables.list").ok();
  }

  const objects::GitRequirementWaiver waiver_;
  World world_;
  repotxn::testing::TempDirectory directory_;
  std::unique_ptr<storage::FileSystem> disk_ =
      storage::OpenPosixFileSystem(directory_.path()).value();
  repotxn::testing::FaultFileSystem fault_{disk_.get()};
  storage::StorePath broken_, sound_;
};

TEST_F(RefFormatCallsTest, AFailedConversionIsAWarningForThatRepositoryAlone) {
  Break(FileOperation::kRename);
  Reply reply = Migrate("broken");
  EXPECT_EQ(reply.status, 200);
  EXPECT_EQ(reply.body["outcome"], "committed");
  EXPECT_THAT(reply.body.value("warning", ""), ::testing::HasSubstr("input/output error"));
  EXPECT_FALSE(HasTables(broken_));

  EXPECT_EQ(Migrate("sound").body.value("warning", ""), "");
  EXPECT_TRUE(HasTables(sound_));

  fault_.ClearRules();
  reply = Migrate("broken");
  EXPECT_EQ(reply.body["changed"], false);
  EXPECT_EQ(reply.body.value("warning", ""), "");
  EXPECT_TRUE(HasTables(broken_));
}

TEST_F(RefFormatCallsTest, AListSurvivesADirectoryThatCannotBeRead) {
  ASSERT_EQ(Migrate("sound").status, 200);
  ASSERT_THAT(world_.store().Close(), IsOk());
  world_.Drop();
  ASSERT_THAT(world_.OpenOn(&fault_, World::Options()), IsOk());
  Break(std::nullopt);
  Call list;
  list.path = "repositories";
  EXPECT_EQ(AdminApi(&world_.store()).Handle(list).body["repositories"].size(), 2u);
  EXPECT_EQ(fault_.fault_count(), 0) << "a plain list must not look at directories";

  list.query["ref_formats"] = "true";
  const Json rows = AdminApi(&world_.store()).Handle(list).body["repositories"];
  EXPECT_EQ(rows.at(0).at("ref_format"), nullptr);
  EXPECT_EQ(rows.at(1).at("ref_format"), "reftable");

  list.query["ref_formats"] = "yes";
  EXPECT_EQ(AdminApi(&world_.store()).Handle(list).status, 400);
}

}  // namespace
}  // namespace repotxn::admin
