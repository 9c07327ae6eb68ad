#include "objects/write/pack_connectivity.h"

#include <algorithm>
#include <iterator>

#include "objects/format/raw_commit.h"
#include "objects/format/reference_cursor.h"
#include "objects/git_objects.h"
#include "objects/read/object_links.h"
#include "objects/read/tree_depth.h"
#include "objects/write/object_rules.h"
#include "objects/write/special_files.h"
#include "storage/status_macros.h"

namespace repotxn::objects {
namespace {

// Below this size, looking up every entry costs less than reading a reference.
constexpr size_t kDeferredTreeBytesMin = 512;
// Beyond these bounds a tree has no reference, and all of its entries are looked up.
constexpr int64_t kReferenceBytesMax = 4 << 20;
constexpr size_t kReferenceDepthMax = 64;
constexpr size_t kReferenceNameBytesMax = 255;
// A pack whose depth check needs more memory is left to Git.
constexpr int64_t kDirectoryBytesMax = 16 << 20;
// So is one with more versions of .gitmodules and .gitattributes to read.
constexpr size_t kCheckedFilesMax = 64;

ObjectId TargetOf(const RawTreeEntry& entry) { return *ObjectId::FromBytes(entry.id); }

ObjectId FindSubtree(absl::string_view tree, absl::string_view name, ObjectFormat format) {
  for (RawTreeEntry entry; ParseRawTreeEntry(tree, format, &entry);
       tree.remove_prefix(entry.bytes.size())) {
    if (entry.is_tree() && entry.name == name) return TargetOf(entry);
  }
  return {};
}

}  // namespace

bool PackConnectivity::AddWhole(const ObjectId& oid, ObjectType type, absl::string_view content) {
  // Only a reference shows that a special file is unchanged.
  const bool needs_reference = checks_content_ || content.size() >= kDeferredTreeBytesMin;
  if (type != ObjectType::kTree || !needs_reference || known_ == nullptr)
    return AddDelta(oid, type, content, "");
  // Its path is known only when the trees above it have been added.
  deferred_trees_.emplace_back(oid, content);
  for (RawTreeEntry entry; ParseRawTreeEntry(content, format_, &entry);
       content.remove_prefix(entry.bytes.size())) {
    NotePlace(oid, entry);
  }
  return true;
}

bool PackConnectivity::AddDelta(const ObjectId& oid, ObjectType type, absl::string_view content,
                                absl::string_view base) {
  if (type == ObjectType::kTree) return AddTree(oid, content, base);
  if (checks_content_ && !CheckNewObject(type, content, format_).ok()) return false;
  if (type == ObjectType::kCommit) return AddCommit(oid, content);
  if (type == ObjectType::kBlob) return true;
  const auto target = ParseTagTarget(content, format_);
  return target.ok() && IsCompleteTag(content, format_) && AddLink(target->oid, target->type);
}

bool PackConnectivity::AddCommit(const ObjectId& oid, absl::string_view content) {
  RawCommit commit;
  ObjectId first_parent;
  bool is_sound = true;
  const absl::Status parsed =
      ParseRawCommit(content, format_, &commit, [&](const ObjectId& parent) {
        if (first_parent.empty()) first_parent = parent;
        if (is_sound && !links_.contains(parent)) parent_commits_.push_back(parent);
        is_sound = is_sound && AddLink(parent, ObjectType::kCommit);
      });
  // Git cannot parse a commit that ends with its last link.
  if (!parsed.ok() || !is_sound || commit.rest.empty()) return false;
  places_.try_emplace(commit.tree);
  commits_.push_back({oid, commit.tree, first_parent});
  return AddLink(commit.tree, ObjectType::kTree);
}

void PackConnectivity::AddStoredBase(const ObjectId& oid, ObjectType type,
                                     absl::string_view content) {
  if (type == ObjectType::kTree) KeepDirectories(oid, DirectoryEntriesOf(content, format_));
}

void PackConnectivity::KeepDirectories(const ObjectId& oid, std::string entries) {
  if (directory_bytes_ > kDirectoryBytesMax) return;
  directory_bytes_ += std::ssize(directories_[oid] = std::move(entries));
}

bool PackConnectivity::FitsDepthLimit(PackedType packed_type, const ObjectId& stored_parent) const {
  if (directory_bytes_ > kDirectoryBytesMax) return false;
  const auto read = [this](const ObjectId& oid) -> absl::StatusOr<std::string> {
    if (const auto kept = directories_.find(oid); kept != directories_.end()) return kept->second;
    const auto stored = stored_trees_.find(oid);
    if (stored != stored_trees_.end() && stored->second != nullptr) return *stored->second;
    if (known_ == nullptr) return "";
    REPOTXN_ASSIGN_OR_RETURN(const CachedObject object,
                             known_->ReadCached(oid, kDirectoryBytesMax));
    return *object.content;
  };
  // A topic branch has little in common with the branch that merges it, so each commit is compared
  // with the stored one that it descends from. Git sends parents after their children.
  TreeDepthCheck check(format_, read);
  absl::flat_hash_map<ObjectId, ObjectId> references;
  for (auto commit = commits_.rbegin(); commit != commits_.rend(); ++commit) {
    ObjectId reference = commit->first_parent;
    if (reference.empty() || packed_type(reference)) {
      const auto inherited = references.find(reference);
      reference = inherited != references.end() ? inherited->second : stored_parent;
    }
    references[commit->oid] = reference;
    if (!check.Check(commit->tree, reference).ok()) return false;
  }
  return check.CheckAll({}, new_trees_, {}).ok();
}

bool PackConnectivity::AddLink(const ObjectId& oid, ObjectType type) {
  return links_.try_emplace(oid, type).first->second == type && std::ssize(links_) <= links_max_;
}

bool PackConnectivity::AddTree(const ObjectId& oid, absl::string_view tree,
                               absl::string_view reference) {
  if (checks_content_ && !IsPlainTree(tree, reference)) return false;
  new_trees_.push_back(oid);
  std::string directories;
  ReferenceCursor unchanged(reference, format_);
  for (RawTreeEntry entry; !tree.empty(); tree.remove_prefix(entry.bytes.size())) {
    if (!ParseRawTreeEntry(tree, format_, &entry) || entry.name.empty()) return false;
    if (entry.is_tree()) directories.append(entry.bytes.data(), entry.bytes.size());
    if (unchanged.Consume(entry) || entry.is_gitlink()) continue;
    NotePlace(oid, entry);
    if (!AddLink(TargetOf(entry), entry.is_tree() ? ObjectType::kTree : ObjectType::kBlob))
      return false;
  }
  KeepDirectories(oid, std::move(directories));
  // Git stops checking a tree one entry before a malformed one, so such a reference proves nothing.
  return unchanged.Finish();
}

// The reference may have been stored without these checks. So, as in Git, they also cover the
// entries and special files that did not change.
bool PackConnectivity::IsPlainTree(absl::string_view tree, absl::string_view reference) {
  ReferenceCursor unchanged(reference, format_);
  const auto is_plain = [&](const RawTreeEntry& entry) {
    const std::string name(entry.name);
    if (entry.mode == static_cast<uint32_t>(EntryMode::kSymlink)) return IsPlainSymlinkName(name);
    const bool is_modules = IsDotGitmodules(name);
    const bool is_attributes = IsDotGitattributes(name);
    if (!is_modules && !is_attributes) return true;
    if (!unchanged.Consume(entry)) return false;
    if (!checked_files_.emplace(entry.bytes).second) return true;
    const SharedBytes file = ReadStored(TargetOf(entry), ObjectType::kBlob);
    return file != nullptr && checked_files_.size() <= kCheckedFilesMax &&
           (!is_modules || CheckGitmodules(*file).ok()) &&
           (!is_attributes || CheckGitattributes(*file).ok());
  };
  std::vector<RawTreeEntry> unusual;
  return CheckNewTree(tree, format_, &unusual).ok() &&
         std::all_of(unusual.begin(), unusual.end(), is_plain);
}

void PackConnectivity::NotePlace(const ObjectId& parent, const RawTreeEntry& entry) {
  if (!entry.is_tree() || entry.name.size() > kReferenceNameBytesMax) return;
  if (std::ssize(places_) >= links_max_) return;
  places_.try_emplace(TargetOf(entry), Place{parent, std::string(entry.name)});
}

ObjectId PackConnectivity::StoredParent(PackedType packed_type) const {
  const auto parent = std::find_if(parent_commits_.begin(), parent_commits_.end(),
                                   [&](const ObjectId& oid) { return !packed_type(oid); });
  return parent != parent_commits_.end() ? *parent : ObjectId();
}

ObjectId PackConnectivity::StoredRoot(const ObjectId& parent) const {
  if (parent.empty()) return {};
  const SharedBytes commit = ReadStored(parent, ObjectType::kCommit);
  if (commit == nullptr) return {};
  const auto links = ParseTypedLinks(ObjectType::kCommit, *commit, format_);
  return links.ok() ? links->front().oid : ObjectId();
}

absl::string_view PackConnectivity::ReferenceFor(ObjectId oid, const ObjectId& root) {
  std::vector<absl::string_view> path;  // Innermost name first.
  for (;;) {
    const auto place = places_.find(oid);
    if (place == places_.end() || path.size() == kReferenceDepthMax) return {};
    if (place->second.parent.empty()) break;
    path.emplace_back(place->second.name);
    oid = place->second.parent;
  }
  absl::string_view tree = StoredTree(root);
  for (auto name = path.rbegin(); name != path.rend(); ++name)
    tree = StoredTree(FindSubtree(tree, *name, format_));
  return tree;
}

absl::string_view PackConnectivity::StoredTree(const ObjectId& oid) {
  if (oid.empty() || reference_bytes_ > kReferenceBytesMax) return {};
  const auto [tree, is_new] = stored_trees_.try_emplace(oid);
  if (is_new) tree->second = ReadStored(oid, ObjectType::kTree);
  if (tree->second == nullptr) return {};
  reference_bytes_ += std::ssize(*tree->second);
  return *tree->second;
}

SharedBytes PackConnectivity::ReadStored(const ObjectId& oid, ObjectType type) const {
  if (known_ == nullptr) return nullptr;
  const auto object = known_->ReadCached(oid, kContentBytesMax);
  return object.ok() && object->type == type ? object->content : nullptr;
}

bool PackConnectivity::Finish(PackedType packed_type) {
  const ObjectId parent = StoredParent(packed_type);
  const ObjectId root = deferred_trees_.empty() ? ObjectId() : StoredRoot(parent);
  for (const auto& [oid, tree] : deferred_trees_) {
    if (!AddTree(oid, tree, ReferenceFor(oid, root))) return false;
  }
  const bool is_connected = std::all_of(links_.begin(), links_.end(), [&](const auto& link) {
    const auto& [oid, type] = link;
    if (const auto packed = packed_type(oid)) return *packed == type;
    if (oid == EmptyTree(format_)) return type == ObjectType::kTree;
    if (known_ == nullptr) return false;
    const auto stored = known_->Type(oid);
    return stored.ok() && *stored == type;
  });
  return is_connected && FitsDepthLimit(packed_type, parent);
}

}  // namespace repotxn::objects
