#include "objects/write/checkout_rules.h"

#include <string>
#include <utility>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/container/flat_hash_map.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "objects/format/input_errors.h"
#include "objects/format/raw_tree_entry.h"
#include "objects/read/tree_zip.h"
#include "storage/status_macros.h"

namespace repotxn::objects {
namespace {

// These are Linux's NAME_MAX, and its PATH_MAX without the final NUL.
constexpr size_t kCheckoutNameBytesMax = 255;
constexpr size_t kCheckoutPathBytesMax = 4095;

std::string CheckoutLimit(size_t bytes) {
  return absl::StrCat("at most ", bytes, " bytes, or no clone could check it out");
}

class NewEntryWalk {
 public:
  NewEntryWalk(ObjectSource* source, const Commit* commit) : source_(*source), commit_(*commit) {}

  absl::Status Run() {
    waiting_.push_back({.tree = commit_.tree});
    if (!commit_.parents.empty()) {
      waiting_.back().reference =
          PeelTo(source_, commit_.parents.front(), ObjectType::kTree).value_or(ObjectId());
    }
    while (!waiting_.empty()) {
      const Directory directory = std::move(waiting_.back());
      waiting_.pop_back();
      REPOTXN_RETURN_IF_ERROR(Visit(directory));
    }
    return absl::OkStatus();
  }

 private:
  struct Directory {
    ObjectId tree = {};
    ObjectId reference = {};  // The first parent's tree at the same path, or empty.
    size_t name_at = 0;       // The length of the path above it.
    std::string name = {};    // With a final slash, or empty for the root.
  };

  absl::Status Visit(const Directory& directory) {
    path_.resize(directory.name_at);
    path_ += directory.name;
    const size_t name_at = path_.size();
    REPOTXN_ASSIGN_OR_RETURN(const SharedBytes content,
                             MustExist(ShareContent(source_, directory.tree, ObjectType::kTree)));
    // A reference only saves work, so one that cannot be read is no error.
    SharedBytes reference;
    if (!directory.reference.empty())
      reference = ShareContent(source_, directory.reference, ObjectType::kTree).value_or(nullptr);
    absl::flat_hash_map<absl::string_view, RawTreeEntry> old_entries;
    RawTreeEntry entry;
    for (absl::string_view rest = reference ? *reference : absl::string_view();
         ParseRawTreeEntry(rest, source_.format(), &entry); rest.remove_prefix(entry.bytes.size()))
      old_entries.emplace(entry.name, entry);

    for (absl::string_view rest = *content; ParseRawTreeEntry(rest, source_.format(), &entry);
         rest.remove_prefix(entry.bytes.size())) {
      const RawTreeEntry& old = old_entries[entry.name];
      if (IsSameEntry(entry, old)) continue;
      path_.resize(name_at);
      absl::StrAppend(&path_, entry.name);
      REPOTXN_RETURN_IF_ERROR(Check(entry, /*has_new_name=*/old.name.empty()));
      if (!entry.is_tree()) continue;
      // A few trees can describe countless paths, and of a tree's places only the longest matters.
      size_t& longest = longest_paths_[IdOfEntry(entry)];
      if (longest >= path_.size()) continue;
      longest = path_.size();
      waiting_.push_back({IdOfEntry(entry), old.is_tree() ? IdOfEntry(old) : ObjectId(), name_at,
                          absl::StrCat(entry.name, "/")});
    }
    return absl::OkStatus();
  }

  // Judges the entry at `path_`.
  absl::Status Check(const RawTreeEntry& entry, bool has_new_name) {
    absl::Status name = has_new_name ? CheckNewName(entry.name, path_) : absl::OkStatus();
    absl::Status target;
    if (entry.standard_mode() == static_cast<uint32_t>(EntryMode::kSymlink))
      target = CheckNewLinkTarget(source_, IdOfEntry(entry), path_);
    if (name.ok() && target.ok()) return absl::OkStatus();
    const auto has_it = [&](const ObjectId& parent) {
      const absl::StatusOr<TreeEntry> old = FindTreeEntry(source_, parent, path_);
      return old.ok() &&
             (target.ok() || (old->mode == EntryMode::kSymlink && old->oid == IdOfEntry(entry)));
    };
    if (absl::c_any_of(commit_.parents, has_it)) return absl::OkStatus();
    return target.ok() ? name : target;
  }

  ObjectSource& source_;
  const Commit& commit_;
  std::vector<Directory> waiting_;
  // The walk is depth-first, so this starts with the path above each waiting directory.
  std::string path_;
  absl::flat_hash_map<ObjectId, size_t> longest_paths_;
};

}  // namespace

absl::Status CheckNewName(absl::string_view name, absl::string_view path) {
  if (name.size() > kCheckoutNameBytesMax)
    return InvalidInput("file name", name, CheckoutLimit(kCheckoutNameBytesMax));
  if (path.size() > kCheckoutPathBytesMax)
    return InvalidInput("path", path, CheckoutLimit(kCheckoutPathBytesMax));
  return absl::OkStatus();
}

absl::Status CheckNewLinkTarget(ObjectSource& source, const ObjectId& blob,
                                absl::string_view path) {
  constexpr absl::string_view kWhat = "target of the symbolic link";
  REPOTXN_ASSIGN_OR_RETURN(const ObjectInfo info, MustExist(source.Info(blob)));
  if (std::cmp_greater(info.size, kCheckoutPathBytesMax))
    return InvalidInput(kWhat, path, CheckoutLimit(kCheckoutPathBytesMax));
  REPOTXN_ASSIGN_OR_RETURN(const std::string target,
                           MustExist(LoadContent(source, blob, ObjectType::kBlob)));
  if (target.empty() || absl::StrContains(target, '\0'))
    return InvalidInput(kWhat, path, "a nonempty path without NUL");
  return absl::OkStatus();
}

absl::Status CheckNewEntries(ObjectSource& source, const Commit& commit) {
  return NewEntryWalk(&source, &commit).Run();
}

}  // namespace repotxn::objects
