#include "objects/format/index_search.h"

#include <algorithm>

#include "storage/base/big_endian.h"
#include "storage/base/check.h"

namespace repotxn::objects {
namespace {

// The magic number and the version.
constexpr absl::string_view kSearchedIndexStart("\xfftOc\0\0\0\2", 8);
constexpr size_t kSearchedHeaderBytes = kSearchedIndexStart.size() + size_t{256} * 4;

}  // namespace

IndexSearch::IndexSearch(absl::Span<const ObjectId> ids) : ids_(ids) {
  REPOTXN_DCHECK(!ids.empty() && std::is_sorted(ids.begin(), ids.end()));
}

void IndexSearch::Feed(absl::string_view piece) {
  if (found_) return;
  waiting_.append(piece.data(), piece.size());
  absl::string_view rest = waiting_;
  while (!found_ && (ids_left_ > 0 ? ReadId(&rest) : FindIndex(&rest))) {
  }
  waiting_.erase(0, waiting_.size() - rest.size());
}

bool IndexSearch::FindIndex(absl::string_view* rest) {
  const size_t start = rest->find(kSearchedIndexStart);
  if (start == absl::string_view::npos) {
    rest->remove_prefix(rest->size() - std::min(rest->size(), kSearchedIndexStart.size() - 1));
    return false;
  }
  rest->remove_prefix(start);
  if (rest->size() < kSearchedHeaderBytes) return false;
  uint32_t count = 0;
  for (size_t at = kSearchedIndexStart.size(); at < kSearchedHeaderBytes; at += 4) {
    const uint32_t next = LoadBigEndian32(rest->data() + at);
    if (next < count) {
      // The fanout of an index never falls. A real one may begin within these bytes.
      rest->remove_prefix(1);
      return true;
    }
    count = next;
  }
  rest->remove_prefix(kSearchedHeaderBytes);
  ids_left_ = count;
  previous_ = ObjectId();
  return true;
}

bool IndexSearch::ReadId(absl::string_view* rest) {
  const size_t size = ids_.front().bytes().size();
  if (rest->size() < size) return false;
  const ObjectId id = *ObjectId::FromBytes(rest->substr(0, size));
  if (id <= previous_) {
    // The index was cut short, or is of the other format.
    ids_left_ = 0;
    return true;
  }
  found_ = std::binary_search(ids_.begin(), ids_.end(), id);
  previous_ = id;
  rest->remove_prefix(size);
  --ids_left_;
  return true;
}

}  // namespace repotxn::objects
