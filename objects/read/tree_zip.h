// Reads several trees side by side. Private to the library. As thread-safe as the source.
#ifndef REPOTXN_OBJECTS_READ_TREE_ZIP_H_
#define REPOTXN_OBJECTS_READ_TREE_ZIP_H_

#include <array>

#include "objects/error_detail.h"
#include "objects/format/raw_tree_entry.h"
#include "objects/read/object_graph.h"
#include "storage/status_macros.h"

namespace repotxn::objects {

// Empty for an entry that is absent.
inline ObjectId IdOfEntry(const RawTreeEntry& entry) {
  return entry.id.empty() ? ObjectId() : *ObjectId::FromBytes(entry.id);
}

inline bool IsSameEntry(const RawTreeEntry& a, const RawTreeEntry& b) {
  return a.id == b.id && a.standard_mode() == b.standard_mode();
}

// Gives `visit` the entries of each name in Git's order, a directory apart from a file, until it
// returns false. Returns whether it never did. An empty id stands for the empty tree. The entries
// last until this returns. Errors: those of object_graph.h and of `visit`.
template <size_t kTrees, typename Visit>
absl::StatusOr<bool> ZipTrees(ObjectSource& source, const std::array<ObjectId, kTrees>& trees,
                              Visit visit) {
  const ObjectFormat format = source.format();
  std::array<SharedBytes, kTrees> contents;
  std::array<absl::string_view, kTrees> rests;
  for (size_t n = 0; n < kTrees; ++n) {
    if (trees[n].empty()) continue;
    REPOTXN_ASSIGN_OR_RETURN(contents[n],
                             MustExist(ShareContent(source, trees[n], ObjectType::kTree)));
    rests[n] = *contents[n];
  }
  while (true) {
    std::array<RawTreeEntry, kTrees> entries;
    RawTreeEntry least;
    for (size_t n = 0; n < kTrees; ++n) {
      if (rests[n].empty()) continue;
      // Most entries are the same in all trees, and comparing is cheaper than parsing.
      if (!least.name.empty() && rests[n].substr(0, least.bytes.size()) == least.bytes) {
        entries[n] = least;
        continue;
      }
      if (!ParseRawTreeEntry(rests[n], format, &entries[n]) || entries[n].name.empty())
        return WithDetail(absl::DataLossError("tree is malformed"), "oid", trees[n].ToHex());
      if (least.name.empty() || SortsBefore(entries[n], least)) least = entries[n];
    }
    if (least.name.empty()) return true;
    for (size_t n = 0; n < kTrees; ++n) {
      if (entries[n].name != least.name || entries[n].is_tree() != least.is_tree()) entries[n] = {};
      rests[n].remove_prefix(entries[n].bytes.size());
    }
    REPOTXN_ASSIGN_OR_RETURN(const bool goes_on, absl::StatusOr<bool>(visit(entries)));
    if (!goes_on) return false;
  }
}

}  // namespace repotxn::objects

#endif  // REPOTXN_OBJECTS_READ_TREE_ZIP_H_
