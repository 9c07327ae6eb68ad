// Tells whether a stream of bytes contains a pack index that lists one of some objects.
//
// The index (objects/format/pack_index.h) may begin anywhere, as it does in a log file or a backup,
// and may be cut short. An id that stands outside an index does not count. Memory is the ids and
// about one piece. Thread-compatible.
#ifndef REPOTXN_OBJECTS_FORMAT_INDEX_SEARCH_H_
#define REPOTXN_OBJECTS_FORMAT_INDEX_SEARCH_H_

#include <cstdint>
#include <string>

#include "absl/strings/string_view.h"
#include "absl/types/span.h"
#include "storage/object_id.h"

namespace repotxn::objects {

class IndexSearch {
 public:
  // `ids` is sorted, not empty and of one format. It must outlive the search.
  explicit IndexSearch(absl::Span<const ObjectId> ids);

  // Takes the next piece, which may end anywhere.
  void Feed(absl::string_view piece);
  bool found() const { return found_; }

 private:
  // Both take bytes off `*rest`, and return false if they need more.
  bool FindIndex(absl::string_view* rest);
  bool ReadId(absl::string_view* rest);

  const absl::Span<const ObjectId> ids_;
  std::string waiting_;
  uint32_t ids_left_ = 0;  // Of the index that is being read.
  ObjectId previous_;
  bool found_ = false;
};

}  // namespace repotxn::objects

#endif  // REPOTXN_OBJECTS_FORMAT_INDEX_SEARCH_H_
