#include "txn/calls/tree_attributes.h"

#include "absl/strings/str_split.h"
#include "storage/status_macros.h"
#include "txn/calls/git_runner.h"
#include "txn/repository_settings.h"
#include "txn/staging/transaction_internal.h"

namespace repotxn::txn {

absl::StatusOr<std::map<std::string, PathAttributes>> ReadTreeAttributes(
    Transaction& transaction, const RepositoryId& id, const ObjectId& commit,
    const std::vector<std::string>& paths) {
  constexpr int64_t kOutputBytesMax = 64 << 20;
  std::string input;
  for (const std::string& path : paths) input.append(path).push_back('\0');
  std::string output;
  REPOTXN_ASSIGN_OR_RETURN(const objects::ParsedConfig config, ReadSettings(transaction, id));
  ActiveTransaction& txn = ActiveTransaction::Of(transaction);
  const auto ask = [&]() -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(const auto scratch,
                             ObjectScratch::Make(txn, id, /*reads_history=*/false));
    REPOTXN_ASSIGN_OR_RETURN(const std::string own, ReadContentOrEmpty(txn, id, "info/attributes"));
    storage::FileSystem& fs = txn.fs();
    REPOTXN_RETURN_IF_ERROR(storage::MakeDirectories(fs, scratch.directory() / "info"));
    REPOTXN_RETURN_IF_ERROR(storage::WriteFile(fs, scratch.directory() / "info/attributes", own));
    // Git 2.39 takes attributes from an index, but not from a tree.
    REPOTXN_RETURN_IF_ERROR(scratch.Run(scratch.Command({"read-tree", commit.ToHex()})).status());
    objects::GitCommand command =
        scratch.Command({"check-attr", "--cached", "--all", "--stdin", "-z"});
    if (config.Bool("core.ignorecase", false).value_or(false))
      command.settings.emplace_back("core.ignoreCase=true");
    REPOTXN_ASSIGN_OR_RETURN(const objects::GitResult result,
                             StreamGit(txn, command, objects::TextSource(input), kOwnCommandTimeout,
                                       StringSink(&output, kOutputBytesMax)));
    return CheckGitSucceeded(command, result);
  };
  REPOTXN_RETURN_IF_ERROR(txn.Read(ask, &id));
  const std::vector<std::string> fields = absl::StrSplit(output, '\0');
  std::map<std::string, PathAttributes> found;
  for (size_t at = 0; at + 2 < fields.size(); at += 3)
    found[fields[at]][fields[at + 1]] = fields[at + 2];
  return found;
}

}  // namespace repotxn::txn
