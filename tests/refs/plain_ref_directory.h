// A RefDirectory on any file system, with its checksums in a map. Temporary files and obstacles go
// to the root of the file system. Single-threaded.
#ifndef REPOTXN_TESTS_REFS_PLAIN_REF_DIRECTORY_H_
#define REPOTXN_TESTS_REFS_PLAIN_REF_DIRECTORY_H_

#include <map>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "refs/ref_directory.h"
#include "storage/status_macros.h"

namespace repotxn::testing {

class PlainRefDirectory final : public refs::RefDirectory {
 public:
  explicit PlainRefDirectory(storage::FileSystem& fs) : fs_(fs) {}

  storage::FileSystem& fs() override { return fs_; }
  const storage::StorePath& path() const override { return path_; }
  storage::StorePath PathOf(absl::string_view name) const {
    return name.empty() ? path_ : path_.Child(name).value();
  }

  absl::Status Put(absl::string_view name, absl::string_view content) override {
    REPOTXN_RETURN_IF_ERROR(ClearTemporary());
    REPOTXN_RETURN_IF_ERROR(storage::WriteFile(fs_, temporary_, content));
    return MoveTemporaryTo(PathOf(name));
  }
  absl::Status PutSynced(absl::string_view name, absl::string_view content) override {
    REPOTXN_RETURN_IF_ERROR(ClearTemporary());
    REPOTXN_RETURN_IF_ERROR(storage::WriteFileSynced(fs_, temporary_, content));
    return MoveTemporaryTo(PathOf(name));
  }
  absl::Status Remove(absl::string_view name, absl::string_view kept) override {
    const auto info = fs_.Stat(PathOf(name));
    if (absl::IsFailedPrecondition(info.status())) return absl::OkStatus();
    if (info.ok() && info->kind == storage::FileKind::kDirectory) return absl::OkStatus();
    return storage::RemoveEmptyParents(fs_, PathOf(name), PathOf(kept));
  }
  absl::Status MakeDirectory(absl::string_view name) override {
    const auto info = fs_.Stat(PathOf(name));
    if (info.ok() && info->kind != storage::FileKind::kDirectory) {
      REPOTXN_RETURN_IF_ERROR(SetAside(name));
    }
    return storage::MakeDirectories(fs_, PathOf(name));
  }
  absl::Status SetAside(absl::string_view name) override {
    set_aside_.emplace_back(name);
    return fs_.Rename(PathOf(name),
                      storage::StorePath::Parse(absl::StrCat("aside-", set_aside_.size())).value());
  }
  absl::Status SyncDirectory(absl::string_view name) override {
    return fs_.SyncDirectory(PathOf(name));
  }
  absl::Status SyncAll() override { return fs_.SyncAll(); }

  Replayed replayed() const override { return replayed_; }
  void set_replayed(Replayed replayed) { replayed_ = replayed; }
  absl::StatusOr<bool> MatchesChecksum(absl::string_view name, absl::string_view content) override {
    const auto recorded = recorded_.find(std::string(name));
    return recorded == recorded_.end() || recorded->second == content;
  }
  void RecordChecksum(absl::string_view name, absl::string_view content) override {
    recorded_[std::string(name)] = std::string(content);
  }
  absl::Status ForgetChecksums(const std::vector<std::string>& names) override {
    for (const std::string& name : names) recorded_.erase(name);
    return absl::OkStatus();
  }
  absl::Status ForgetChecksumsBelow(absl::string_view directory) override {
    const std::string prefix = absl::StrCat(directory, "/");
    std::erase_if(recorded_, [&](const auto& each) { return each.first.starts_with(prefix); });
    return absl::OkStatus();
  }

  // The content that each checksum stands for.
  const std::map<std::string, std::string>& recorded() const { return recorded_; }
  const std::vector<std::string>& set_aside() const { return set_aside_; }

 private:
  // After a crash it can be a second name of the file that was renamed last.
  absl::Status ClearTemporary() { return storage::RemoveTree(fs_, temporary_); }

  absl::Status MoveTemporaryTo(const storage::StorePath& target) {
    REPOTXN_RETURN_IF_ERROR(storage::MakeDirectories(fs_, target.Parent()));
    return fs_.Rename(temporary_, target);
  }

  storage::FileSystem& fs_;
  const storage::StorePath path_ = storage::StorePath::Literal("r.git");
  const storage::StorePath temporary_ = storage::StorePath::Literal("temporary");
  std::map<std::string, std::string> recorded_;
  std::vector<std::string> set_aside_;
  Replayed replayed_ = Replayed::kNothing;
};

}  // namespace repotxn::testing

#endif  // REPOTXN_TESTS_REFS_PLAIN_REF_DIRECTORY_H_
