// The entries of a tree by their numbers, as views of its content. If the cache has the tree with
// its index, making one reads no entry.
//
// Private to the library. Immutable and thread-safe.
#ifndef REPOTXN_OBJECTS_READ_TREE_LISTING_H_
#define REPOTXN_OBJECTS_READ_TREE_LISTING_H_

#include <cstdint>
#include <cstring>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "objects/git_objects.h"
#include "objects/read/object_cache.h"
#include "storage/base/check.h"

namespace repotxn::objects {

class TreeListing {
 public:
  struct Entry {
    absl::string_view name;  // A NUL follows it.
    EntryMode mode;
    absl::string_view id;
  };

  // `owner` is the object whose content is `tree`, which the listing then keeps alive. If it is
  // empty, the caller has to. kDataLoss if the tree is malformed.
  static absl::StatusOr<TreeListing> Of(absl::string_view tree, ObjectFormat format,
                                        CachedObject owner = {});

  const SharedBytes& content() const { return owner_.content; }
  size_t size() const { return owner_.entries->size(); }

  Entry operator[](size_t n) const {
    const std::vector<uint32_t>& starts = *owner_.entries;
    REPOTXN_DCHECK(n < starts.size());
    const char* const begin = tree_.data() + starts[n];
    const char* const id =
        tree_.data() + (n + 1 < starts.size() ? starts[n + 1] : tree_.size()) - id_bytes_;
    // Most entries are plain files. Every entry is longer than this mode.
    const auto [mode, name] =
        std::memcmp(begin, "100644 ", 7) == 0 ? Head{EntryMode::kFile, begin + 7} : ParseHead(n);
    return {{name, static_cast<size_t>(id - 1 - name)}, mode, {id, id_bytes_}};
  }

  // Up to `limit` entries, after the first `skip`.
  std::vector<TreeEntry> Copy(size_t skip = 0, size_t limit = SIZE_MAX) const;

 private:
  struct Head {
    EntryMode mode;
    const char* name;
  };

  TreeListing(absl::string_view tree, ObjectFormat format, CachedObject owner);
  Head ParseHead(size_t n) const;

  absl::string_view tree_;
  ObjectFormat format_;
  size_t id_bytes_;
  CachedObject owner_;  // It always has `entries`, also for a tree that is out of order.
};

}  // namespace repotxn::objects

#endif  // REPOTXN_OBJECTS_READ_TREE_LISTING_H_
