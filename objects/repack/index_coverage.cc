#include "objects/repack/index_coverage.h"

#include <algorithm>
#include <cstdint>

#include "objects/format/git_path.h"
#include "objects/format/multi_pack_index.h"
#include "objects/format/pack_file.h"
#include "objects/format/size_thresholds.h"

namespace repotxn::objects {

std::vector<std::string> PacksOfCurrentIndex(storage::FileSystem& fs,
                                             const storage::StorePath& repository,
                                             const std::vector<std::string>& packs,
                                             ObjectFormat format) {
  const storage::StorePath path = repository / kMultiPackIndex;
  const auto file = fs.OpenForRead(path);
  if (!file.ok()) return {};
  const auto names = ReadPackNames(**file, path.text(), format);
  if (!names.ok() || Reaches(std::ssize(*names), Threshold::kRewrittenIndexPacks)) return {};
  size_t found = 0;
  int64_t covered = 0;
  int64_t uncovered = 0;
  for (const std::string& name : packs) {
    const auto pack = PackFile::Open(fs, repository / PackFilePath(name, PathKind::kPack), format);
    if (!pack.ok()) return {};
    const bool is_named = std::binary_search(names->begin(), names->end(), name);
    found += is_named ? 1 : 0;
    (is_named ? covered : uncovered) += (*pack)->count();
  }
  const bool is_current = found == names->size() &&
                          Reaches(covered, Threshold::kKeptIndexObjects) &&
                          covered >= kCoveredRatioMin * uncovered;
  return is_current ? *names : std::vector<std::string>();
}

}  // namespace repotxn::objects
