#include "objects/read/tree_listing.h"

#include <algorithm>
#include <memory>
#include <string>
#include <utility>

#include "objects/format/raw_tree_entry.h"

namespace repotxn::objects {

TreeListing::TreeListing(absl::string_view tree, ObjectFormat format, CachedObject owner)
    : tree_(tree), format_(format), id_bytes_(ObjectIdBytes(format)), owner_(std::move(owner)) {}

absl::StatusOr<TreeListing> TreeListing::Of(absl::string_view tree, ObjectFormat format,
                                            CachedObject owner) {
  REPOTXN_DCHECK(owner.content == nullptr || owner.content->data() == tree.data());
  if (owner.entries != nullptr) return TreeListing(tree, format, std::move(owner));
  std::vector<uint32_t> starts;
  starts.reserve(tree.size() / ObjectIdBytes(format));
  RawTreeEntry entry;
  for (size_t at = 0; at < tree.size(); at += entry.bytes.size()) {
    if (at > UINT32_MAX || !ParseRawTreeEntry(tree.substr(at), format, &entry) ||
        entry.name.empty())
      return absl::DataLossError("tree is malformed");
    starts.push_back(static_cast<uint32_t>(at));
  }
  owner.entries = std::make_shared<const std::vector<uint32_t>>(std::move(starts));
  return TreeListing(tree, format, std::move(owner));
}

TreeListing::Head TreeListing::ParseHead(size_t n) const {
  RawTreeEntry entry;
  [[maybe_unused]] const bool is_parsed =
      ParseRawTreeEntry(tree_.substr((*owner_.entries)[n]), format_, &entry);
  REPOTXN_DCHECK(is_parsed);
  return {static_cast<EntryMode>(entry.standard_mode()), entry.name.data()};
}

// It is flattened, and builds each name and id in its place, because a call or a move for each
// would take as long as the rest.
[[gnu::flatten]] std::vector<TreeEntry> TreeListing::Copy(size_t skip, size_t limit) const {
  struct Name {
    operator std::string() const { return {text.data(), text.size()}; }
    absl::string_view text;
  };
  const size_t count = std::min(limit, size() - std::min(skip, size()));
  const ObjectId zero = ObjectId::Zero(format_);
  std::vector<TreeEntry> entries;
  entries.reserve(count);
  for (size_t n = 0; n < count; ++n) {
    const Entry entry = (*this)[skip + n];
    const ObjectId& oid = entries.emplace_back(Name{entry.name}, entry.mode, zero).oid;
    char* const id = const_cast<char*>(oid.bytes().data());
    // Copies of a constant size need no call. They overlap unless there are 32 bytes.
    for (const size_t at : {size_t{0}, entry.id.size() - 16})
      std::memcpy(id + at, entry.id.data() + at, 16);
  }
  return entries;
}

}  // namespace repotxn::objects
