#include "fuzz/scenario/store/captured_edits.h"

#include <filesystem>

#include "absl/cleanup/cleanup.h"
#include "fuzz/scenario/check/observer.h"
#include "fuzz/scenario/sample_objects.h"
#include "fuzz/scenario/vocabulary.h"
#include "storage/status_macros.h"
#include "txn/capture.h"
#include "txn/git_operations.h"
#include "txn/write_snapshot.h"

namespace repotxn::scenario {
namespace {

// A lock on the whole repository would hide one that a capture lacks.
absl::StatusOr<txn::WriteSnapshot*> OpenUntracked(txn::Transaction& txn, const RepositoryId& id) {
  return txn.OpenWriteSnapshot({id}, {.tracking = txn::ReadTracking::kCommand});
}

// Returns whether the directory has changed.
absl::StatusOr<bool> EditSnapshot(storage::FileSystem& fs, txn::WriteSnapshot& snapshot,
                                  const RepositoryId& id, const Call& call) {
  const std::string& name = call.arguments[1];
  const auto git = [&](std::vector<std::string> words, std::string input) -> absl::StatusOr<bool> {
    REPOTXN_ASSIGN_OR_RETURN(
        const objects::GitResult result,
        snapshot.Run(snapshot.Command(id, std::move(words)), std::move(input)));
    return result.exit_code == 0;
  };
  if (call.verb == Verb::kCaptureObject)
    return git({"unpack-objects", "-q"}, FindSample(name)->full_pack);
  REPOTXN_ASSIGN_OR_RETURN(Rows shown, ReadBareRepository(fs, snapshot.path(id)));
  if (call.verb == Verb::kCaptureDeletion) {
    if (name == "HEAD" || !shown.contains("ref:" + name)) return false;
    return git({"update-ref", "--no-deref", "-d", name}, "");
  }
  if (!IsCapturedPath(name)) return false;
  const std::string& old = shown["file:" + name];
  if (old == kDirectoryRow) return false;
  const storage::StorePath path = snapshot.path(id) / name;
  if (call.verb == Verb::kCaptureRemoval) return fs.Remove(path).ok();
  if (old == call.arguments[2] || !storage::MakeDirectories(fs, path.Parent()).ok()) return false;
  const txn::FileValue file = FileOf(call.arguments[2]);
  if (!storage::WriteFile(fs, path, file.content).ok()) return false;
  std::filesystem::permissions(absl::StrCat(snapshot.absolute_path(id), "/", name),
                               static_cast<std::filesystem::perms>(file.mode));
  return true;
}

}  // namespace

absl::StatusOr<std::string> CaptureEdit(storage::FileSystem& fs, txn::Transaction& txn,
                                        const RepositoryId& id, const Call& call) {
  // A file in a directory always has a mode.
  if (call.verb == Verb::kCaptureFile && call.arguments[2] == kModeless) return kSkipped;
  REPOTXN_ASSIGN_OR_RETURN(txn::WriteSnapshot* const snapshot, OpenUntracked(txn, id));
  // The transaction may go on after an error, and could not commit with a change that is left.
  absl::Cleanup discard = [&] { txn.Discard(snapshot).IgnoreError(); };
  REPOTXN_ASSIGN_OR_RETURN(const bool is_changed, EditSnapshot(fs, *snapshot, id, call));
  if (!is_changed) return "ok unchanged";
  REPOTXN_ASSIGN_OR_RETURN(const auto captured, txn.Capture(snapshot));
  std::move(discard).Cancel();
  // Git unpacks only the objects that it lacks.
  return call.verb == Verb::kCaptureObject && captured.front().new_objects == 0 ? "ok unchanged"
                                                                                : "ok";
}

absl::StatusOr<std::string> MakeStrayEdit(storage::FileSystem& fs, txn::Transaction& txn,
                                          const RepositoryId& id, const std::string& how) {
  const bool discards = how.starts_with("discarded-");
  // No step can give a ref or a file these names, so each edit is a change.
  if (how.ends_with("command")) {
    REPOTXN_RETURN_IF_ERROR(
        txn::RunGit(txn, id, {"symbolic-ref", "refs/stray.edit/x", "refs/heads/main"},
                    {.tracking = txn::ReadTracking::kCommand, .discards_changes = discards})
            .status());
    return "ok";
  }
  REPOTXN_ASSIGN_OR_RETURN(txn::WriteSnapshot* const snapshot, OpenUntracked(txn, id));
  REPOTXN_RETURN_IF_ERROR(storage::WriteFile(fs, snapshot->path(id) / "stray.edit", "x"));
  if (discards) REPOTXN_RETURN_IF_ERROR(txn.Discard(snapshot));
  return "ok";
}

}  // namespace repotxn::scenario
