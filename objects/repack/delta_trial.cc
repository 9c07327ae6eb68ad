#include "objects/repack/delta_trial.h"

#include <algorithm>
#include <numeric>
#include <utility>

#include "objects/format/git_path.h"
#include "objects/read/object_reader.h"
#include "storage/status_macros.h"

namespace repotxn::objects {
namespace {

// The sample consists of runs of objects that Git would compare with each other.
constexpr int64_t kTrialRuns = 32;
constexpr size_t kTrialRunObjects = 256;
constexpr int64_t kTrialRunBytes = 1 << 20;
// Less is not worth a new pack, which every node and backup has to fetch.
constexpr double kTrialGainMin = 0.03;
constexpr int64_t kTrialGainBytesMin = 2 << 10;

struct TrialRun {
  size_t begin = 0;
  size_t end = 0;
  int64_t bytes = 0;
  int64_t weight = 1;
};

// The bytes that each of `objects` takes in a pack that holds exactly them.
absl::StatusOr<std::vector<int64_t>> StoredSizes(storage::FileSystem& fs,
                                                 const storage::StorePath& directory,
                                                 const std::string& name,
                                                 const std::vector<ObjectAtPath>& objects,
                                                 ObjectFormat format) {
  REPOTXN_ASSIGN_OR_RETURN(const auto pack, Pack::Open(fs, directory, name, format));
  std::vector<std::pair<int64_t, size_t>> places(objects.size());
  for (size_t i = 0; i < objects.size(); ++i) {
    REPOTXN_ASSIGN_OR_RETURN(const auto offset, pack->index().Find(*objects[i].oid));
    if (!offset) return absl::DataLossError("a pack index changed while it was read");
    places[i] = {*offset, i};
  }
  std::sort(places.rbegin(), places.rend());
  std::vector<int64_t> sizes(objects.size());
  int64_t end = pack->file().size();
  for (const auto& [offset, i] : places) sizes[i] = std::exchange(end, offset) - offset;
  return sizes;
}

// The runs are spread evenly over the bytes, so that a single wasteful file is found too.
std::vector<TrialRun> ChooseTrialRuns(const std::vector<int64_t>& sizes) {
  const int64_t step = std::reduce(sizes.begin(), sizes.end()) / kTrialRuns + 1;
  std::vector<TrialRun> runs;
  int64_t passed = step / 2;
  for (size_t at = 0; at < sizes.size();) {
    TrialRun run{.begin = at};
    // Even the largest objects need some others to be compared with.
    while (at < std::min(sizes.size(), run.begin + kTrialRunObjects) &&
           (run.bytes < kTrialRunBytes || at < run.begin + 4)) {
      run.bytes += sizes[at++];
    }
    run.end = at;
    run.weight = (passed + run.bytes) / step - passed / step;
    passed += run.bytes;
    if (run.weight > 0) runs.push_back(run);
  }
  return runs;
}

// The share of the pack's bytes that a full search is likely to save.
absl::StatusOr<double> EstimateGain(storage::FileSystem& fs, const storage::StorePath& snapshot,
                                    const storage::StorePath& directory, const std::string& name,
                                    std::vector<ObjectAtPath> objects,
                                    ObjectPackingOptions options) {
  // Git groups objects by the end of their path.
  std::stable_sort(objects.begin(), objects.end(), [](const auto& a, const auto& b) {
    return std::lexicographical_compare(a.path.rbegin(), a.path.rend(), b.path.rbegin(),
                                        b.path.rend());
  });
  REPOTXN_ASSIGN_OR_RETURN(const auto before,
                           StoredSizes(fs, directory, name, objects, options.format));
  const std::vector<TrialRun> runs = ChooseTrialRuns(before);
  std::vector<ObjectAtPath> sample;
  REPOTXN_ASSIGN_OR_RETURN(const auto list, IdFile::Create(&fs, snapshot / "sampled-objects"));
  for (const TrialRun& run : runs) {
    for (size_t i = run.begin; i < run.end; ++i) {
      sample.push_back(objects[i]);
      REPOTXN_RETURN_IF_ERROR(list->Append(*objects[i].oid, objects[i].path));
    }
  }
  REPOTXN_RETURN_IF_ERROR(list->Finish());
  options.checks_links = false;
  REPOTXN_ASSIGN_OR_RETURN(const PackedObjects trial,
                           RewritePacks(fs, snapshot, *list, directory, {}, options));
  REPOTXN_ASSIGN_OR_RETURN(const auto after, StoredSizes(fs, snapshot / kPackDirectory,
                                                         trial.pack_name, sample, options.format));
  double gain = 0;
  size_t next = 0;
  for (const TrialRun& run : runs) {
    int64_t saved = run.bytes;
    for (size_t i = run.begin; i < run.end; ++i) saved -= after[next++];
    // A run grows if its bases lie outside the sample, which says nothing about the others.
    if (saved > 0) gain += static_cast<double>(saved * run.weight) / static_cast<double>(run.bytes);
  }
  return gain / kTrialRuns;
}

}  // namespace

absl::StatusOr<std::string> ShrinkPack(
    storage::FileSystem& fs, const storage::StorePath& snapshot,
    const storage::StorePath& directory, const std::string& name, std::vector<ObjectAtPath> objects,
    ObjectPackingOptions options,
    absl::FunctionRef<absl::StatusOr<PackedObjects>(const ObjectPackingOptions&)> pack_again) {
  REPOTXN_ASSIGN_OR_RETURN(const storage::FileInfo before,
                           fs.Stat(directory / PackFileName(name, PathKind::kPack)));
  if (before.size < 2 * kTrialGainBytesMin) return name;
  options.reuses_entries = false;
  // A smaller pack is its own sample.
  if (objects.size() > kTrialRuns * kTrialRunObjects || before.size > kTrialRuns * kTrialRunBytes) {
    REPOTXN_ASSIGN_OR_RETURN(const double gain, EstimateGain(fs, snapshot, directory, name,
                                                             std::move(objects), options));
    if (gain < kTrialGainMin) return name;
  }
  REPOTXN_ASSIGN_OR_RETURN(const PackedObjects packed, pack_again(options));
  REPOTXN_ASSIGN_OR_RETURN(const storage::FileInfo after,
                           fs.Stat(snapshot / PackFilePath(packed.pack_name, PathKind::kPack)));
  // Half of the estimate's threshold, so that a near miss is not searched again at every repack.
  const auto wanted = static_cast<int64_t>(static_cast<double>(before.size) * kTrialGainMin / 2);
  return before.size - after.size >= std::max(wanted, kTrialGainBytesMin) ? packed.pack_name : name;
}

}  // namespace repotxn::objects
