// Checks that the objects of a new pack are well-formed, and that every object they refer to is in
// the pack or the repository and has the stated type. No tree may be nested too deeply.
//
// A commit changes few entries of a tree, so each tree is compared with a reference tree and only
// the entries that differ are looked up. The reference is the tree's delta base or, for a tree that
// was sent whole, the tree at the same path of a stored parent commit. This is sound because a
// reference is either checked here too or is stored, and a stored object has all that it refers to.
// A removed pack gives no reference, and the commit repeats the whole check after a concurrent
// prune.
//
// Entries are compared byte for byte, mode included. Git does not follow an entry with an unknown
// mode, so an id in a stored tree is no proof by itself that the object exists.
//
// Private to the library. Not thread-safe.
#ifndef REPOTXN_OBJECTS_PACK_CONNECTIVITY_H_
#define REPOTXN_OBJECTS_PACK_CONNECTIVITY_H_

#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/container/flat_hash_set.h"
#include "absl/functional/function_ref.h"
#include "absl/strings/string_view.h"
#include "objects/format/raw_tree_entry.h"
#include "objects/object_type.h"
#include "objects/read/object_lookup.h"
#include "storage/object_id.h"

namespace repotxn::objects {

// Each method returns false if the pack is unsound, has a malformed reference, or needs more than
// `links_max` lookups.
class PackConnectivity {
 public:
  // Returns the type of an object in the pack.
  using PackedType = absl::FunctionRef<std::optional<ObjectType>(const ObjectId&)>;

  // `known` is the repository, or null if there is none. It must outlive this object.
  // `checks_content` is that of SmallPackLimits.
  PackConnectivity(ObjectFormat format, ObjectLookup* known, int64_t links_max, bool checks_content)
      : format_(format), known_(known), links_max_(links_max), checks_content_(checks_content) {}

  // `content` must stay valid until Finish() returns.
  bool AddWhole(const ObjectId& oid, ObjectType type, absl::string_view content);
  // `base` is an object of the same type that was added before, or was read from `known`.
  bool AddDelta(const ObjectId& oid, ObjectType type, absl::string_view content,
                absl::string_view base);
  // Optional. Spares reading this delta base from `known` again.
  void AddStoredBase(const ObjectId& oid, ObjectType type, absl::string_view content);
  // Call once, after every object was added.
  bool Finish(PackedType packed_type);

 private:
  // Where a tree was first seen. The root tree of a commit has no parent.
  struct Place {
    ObjectId parent;
    std::string name;
  };
  struct NewCommit {
    ObjectId oid;
    ObjectId tree;
    ObjectId first_parent;
  };

  bool AddLink(const ObjectId& oid, ObjectType type);
  bool AddCommit(const ObjectId& oid, absl::string_view content);
  bool AddTree(const ObjectId& oid, absl::string_view tree, absl::string_view reference);
  bool IsPlainTree(absl::string_view tree, absl::string_view reference);
  void NotePlace(const ObjectId& parent, const RawTreeEntry& entry);
  void KeepDirectories(const ObjectId& oid, std::string entries);
  bool FitsDepthLimit(PackedType packed_type, const ObjectId& stored_parent) const;
  // The first parent commit that is not in the pack, and its tree; empty if there is none.
  ObjectId StoredParent(PackedType packed_type) const;
  ObjectId StoredRoot(const ObjectId& parent) const;
  // The tree below `root` at the path of the new tree `oid`; empty if there is none.
  absl::string_view ReferenceFor(ObjectId oid, const ObjectId& root);
  absl::string_view StoredTree(const ObjectId& oid);
  // Null unless the repository has a small object of that type.
  SharedBytes ReadStored(const ObjectId& oid, ObjectType type) const;

  const ObjectFormat format_;
  ObjectLookup* const known_;
  const int64_t links_max_;
  const bool checks_content_;
  absl::flat_hash_set<std::string> checked_files_;  // Their tree entries.
  absl::flat_hash_map<ObjectId, ObjectType> links_;
  std::vector<ObjectId> parent_commits_;
  absl::flat_hash_map<ObjectId, Place> places_;
  std::vector<std::pair<ObjectId, absl::string_view>> deferred_trees_;
  absl::flat_hash_map<ObjectId, SharedBytes> stored_trees_;
  int64_t reference_bytes_ = 0;  // Of stored trees, counted at each use.

  // For the depth check, which runs after the contents of deltas are freed.
  std::vector<NewCommit> commits_;
  std::vector<ObjectId> new_trees_;
  absl::flat_hash_map<ObjectId, std::string> directories_;
  int64_t directory_bytes_ = 0;
};

}  // namespace repotxn::objects

#endif  // REPOTXN_OBJECTS_PACK_CONNECTIVITY_H_
