#include "objects/read/tree_depth.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "objects/format/raw_commit.h"
#include "objects/format/raw_tree_entry.h"
#include "storage/base/check.h"
#include "storage/status_macros.h"

namespace repotxn::objects {
namespace {

constexpr size_t kKeptReferenceBytesMax = 16 << 20;

}  // namespace

std::string DirectoryEntriesOf(absl::string_view tree, ObjectFormat format) {
  std::string directories;
  for (RawTreeEntry entry; ParseRawTreeEntry(tree, format, &entry);
       tree.remove_prefix(entry.bytes.size())) {
    if (entry.is_tree()) directories.append(entry.bytes.data(), entry.bytes.size());
  }
  return directories;
}

absl::StatusOr<std::string> TreeDepthCheck::ReadDirectories(const ObjectId& tree) const {
  if (tree.empty()) return "";
  const absl::StatusOr<std::string> content = read_(tree);
  if (absl::IsNotFound(content.status())) return "";
  REPOTXN_RETURN_IF_ERROR(content.status());
  return DirectoryEntriesOf(*content, format_);
}

// A reference only saves work, so one that cannot be read is no error.
const std::string& TreeDepthCheck::ReadReference(const ObjectId& tree) {
  if (reference_bytes_ > kKeptReferenceBytesMax) {
    references_.clear();
    reference_bytes_ = 0;
  }
  const auto [kept, is_new] = references_.try_emplace(tree);
  if (is_new) {
    kept->second = ReadDirectories(tree).value_or("");
    reference_bytes_ += kept->second.size();
  }
  return kept->second;
}

ObjectId TreeDepthCheck::RootOf(const ObjectId& stored_commit) {
  if (stored_commit.empty()) return {};
  const auto [root, is_new] = stored_roots_.try_emplace(stored_commit);
  if (!is_new) return root->second;
  const std::string content = read_(stored_commit).value_or("");
  RawCommit commit;
  if (!ParseRawCommit(content, format_, &commit, [](const ObjectId&) {}).ok()) return {};
  heights_.try_emplace(commit.tree, Height{kTreeDepthMax, false});
  return root->second = commit.tree;
}

absl::Status TreeDepthCheck::Check(const ObjectId& tree, const ObjectId& stored_commit) {
  if (heights_.contains(tree)) return absl::OkStatus();
  REPOTXN_ASSIGN_OR_RETURN(const std::string directories, ReadDirectories(tree));
  if (directories.empty()) return absl::OkStatus();
  path_.clear();
  waiting_ = 0;
  REPOTXN_RETURN_IF_ERROR(Enter({tree, RootOf(stored_commit)}, directories, false));
  while (!path_.empty()) REPOTXN_RETURN_IF_ERROR(Step());
  REPOTXN_DCHECK(waiting_ == 0 && heights_.at(tree).levels <= kTreeDepthMax);
  return absl::OkStatus();
}

absl::Status TreeDepthCheck::CheckAll(const std::vector<ObjectId>& roots,
                                      const std::vector<ObjectId>& trees,
                                      const ObjectId& stored_commit) {
  for (const ObjectId& root : roots) REPOTXN_RETURN_IF_ERROR(Check(root, stored_commit));
  for (const ObjectId& tree : trees) REPOTXN_RETURN_IF_ERROR(Check(tree));
  return absl::OkStatus();
}

absl::Status TreeDepthCheck::Enter(const Subtree& tree, absl::string_view directories,
                                   bool needs_exact_height) {
  path_.push_back({tree.oid, needs_exact_height});
  if (directories.empty()) return absl::OkStatus();
  const int room = kTreeDepthMax - static_cast<int>(path_.size());
  if (room < 0) {
    return absl::InvalidArgumentError(absl::StrCat("tree ", path_.front().oid.ToHex(),
                                                   " is too deep: expected at most ", kTreeDepthMax,
                                                   " levels of directories"));
  }
  const std::string& reference = ReadReference(needs_exact_height ? ObjectId() : tree.reference);
  absl::flat_hash_map<absl::string_view, ObjectId> references;
  RawTreeEntry entry;
  for (absl::string_view rest = reference; ParseRawTreeEntry(rest, format_, &entry);
       rest.remove_prefix(entry.bytes.size())) {
    const ObjectId& stored = references[entry.name] = *ObjectId::FromBytes(entry.id);
    heights_.try_emplace(stored, Height{room, false});
  }
  for (; ParseRawTreeEntry(directories, format_, &entry);
       directories.remove_prefix(entry.bytes.size())) {
    if (++waiting_ > kWaitingSubtreesMax) {
      return absl::InvalidArgumentError(
          absl::StrCat("tree ", path_.front().oid.ToHex(), " is too wide: expected at most ",
                       kWaitingSubtreesMax, " subdirectories in the directories of one path"));
    }
    const auto stored = references.find(entry.name);
    path_.back().waiting.push_back(
        {*ObjectId::FromBytes(entry.id), stored != references.end() ? stored->second : ObjectId()});
  }
  return absl::OkStatus();
}

absl::Status TreeDepthCheck::Step() {
  Frame& frame = path_.back();
  if (frame.waiting.empty()) {
    heights_[frame.oid] = frame.height;
    path_.pop_back();
    return absl::OkStatus();
  }
  const Subtree next = frame.waiting.back();
  const auto known = heights_.find(next.oid);
  const bool is_known = known != heights_.end();
  if (is_known && known->second.levels + std::ssize(path_) <= kTreeDepthMax &&
      (known->second.is_exact || !frame.needs_exact_height)) {
    frame.height.levels = std::max(frame.height.levels, known->second.levels + 1);
    frame.height.is_exact = frame.height.is_exact && known->second.is_exact;
    frame.waiting.pop_back();
    --waiting_;
    return absl::OkStatus();
  }
  // A bound that is too high may be loose, so the tree is measured. If it really is too deep, that
  // walk ends at the limit. Otherwise the next step of this frame finds a height that fits.
  REPOTXN_ASSIGN_OR_RETURN(const std::string directories, ReadDirectories(next.oid));
  return Enter(next, directories, is_known || frame.needs_exact_height);
}

}  // namespace repotxn::objects
