// The refs of a repository at one moment, selected by prefix, as a view of the bulk of a RefImage
// and the few refs that override it. Making one costs nothing per ref of the bulk, and walking it
// allocates nothing.
//
// It shares the immutable image and depends on nothing else. Thread-compatible.
#ifndef REPOTXN_REFS_REF_LIST_H_
#define REPOTXN_REFS_REF_LIST_H_

#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/strings/string_view.h"
#include "absl/types/span.h"
#include "refs/ref_image.h"
#include "refs/ref_value.h"

namespace repotxn::refs {

// Sorts `prefixes` and drops those that another covers, so that a name matches at most one.
std::vector<std::string> DisjointPrefixes(std::vector<std::string> prefixes);

class RefList {
 public:
  // A ref that is not in the bulk, or not on disk yet. An absent value hides the bulk's ref.
  struct Override {
    std::string name;
    RefValue value;
    // For whoever replaces a symbolic value with the one it leads to: the end of the chain.
    std::string target = {};
  };
  // The views last as long as the visit.
  struct Ref {
    absl::string_view name;
    absl::string_view hex;         // Empty for a symbolic ref that has not been resolved.
    absl::string_view peeled_hex;  // Empty if it is no annotated tag, or that is not known.
    absl::string_view target;      // Override::target
  };

  // `prefixes` come from DisjointPrefixes().
  RefList(std::shared_ptr<const RefImage> image, std::vector<std::string> prefixes)
      : image_(std::move(image)), prefixes_(std::move(prefixes)) {}

  // Adds refs that take precedence over all so far. They are sorted and match the prefixes.
  void Apply(std::vector<Override> newer);
  absl::Span<Override> overrides() { return absl::MakeSpan(overrides_); }

  // Whether an empty `peeled_hex` in the bulk proves that it is no annotated tag.
  bool IsPackedPeelingKnown() const { return image_->IsPeelingKnown(); }

  // Visits the refs that exist, in order of name, until `visit` returns false. Returns whether it
  // reached the end.
  bool ForEach(absl::FunctionRef<bool(const Ref&)> visit) const;
  bool empty() const {
    return ForEach([](const Ref&) { return false; });
  }

 private:
  std::shared_ptr<const RefImage> image_;
  std::vector<std::string> prefixes_;
  std::vector<Override> overrides_;  // sorted
};

}  // namespace repotxn::refs

#endif  // REPOTXN_REFS_REF_LIST_H_
