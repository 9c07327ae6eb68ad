#include "objects/format/derived_path.h"

#include <algorithm>

#include "absl/strings/str_split.h"
#include "objects/format/git_path.h"

namespace repotxn::objects {

std::optional<DerivedKind> DerivedKindOf(absl::string_view path) {
  switch (ClassifyPath(path).kind) {
    case PathKind::kCommitGraph: return DerivedKind::kWhole;
    case PathKind::kCommitGraphChain:
    case PathKind::kMultiPackIndex: return DerivedKind::kIndex;
    case PathKind::kCommitGraphLayer:
    case PathKind::kMultiPackPart: return DerivedKind::kPart;
    default: return std::nullopt;
  }
}

std::optional<std::vector<std::string>> ParseCommitGraphChain(absl::string_view text) {
  std::vector<std::string> hashes = absl::StrSplit(text, '\n', absl::SkipEmpty());
  if (hashes.empty() || !std::all_of(hashes.begin(), hashes.end(), FormatOfHash)) return std::nullopt;
  return hashes;
}

int DerivedOrder(DerivedKind kind, bool is_removal) {
  switch (kind) {
    case DerivedKind::kPart: return is_removal ? 4 : 0;
    case DerivedKind::kIndex: return is_removal ? 2 : 1;
    case DerivedKind::kWhole: break;
  }
  // Git reads it in front of the chain: it goes once the chain is there.
  return is_removal ? 3 : 1;
}

}  // namespace repotxn::objects
