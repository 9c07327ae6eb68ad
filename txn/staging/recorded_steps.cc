#include "txn/staging/recorded_steps.h"

#include <array>
#include <cstddef>
#include <iterator>
#include <tuple>
#include <utility>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/cleanup/cleanup.h"
#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "storage/base/check.h"
#include "storage/base/client_message.h"
#include "txn/staging/manifest_builder.h"
#include "txn/staging/staged_changes.h"

namespace repotxn::txn {
namespace {

using locks::DeclaredReads;

constexpr std::tuple kReadLists = {&DeclaredReads::files,
                                   &DeclaredReads::directories,
                                   &DeclaredReads::refs,
                                   &DeclaredReads::ref_prefixes,
                                   &DeclaredReads::whole_repositories,
                                   &DeclaredReads::keys,
                                   &DeclaredReads::key_ranges,
                                   &DeclaredReads::repository_paths,
                                   &DeclaredReads::groups,
                                   &DeclaredReads::request_ids,
                                   &DeclaredReads::links_to_pools,
                                   &DeclaredReads::parent_groups};
using ReadCounts = std::array<ptrdiff_t, std::tuple_size_v<decltype(kReadLists)>>;
static_assert(sizeof(DeclaredReads) == ReadCounts().size() * sizeof(std::vector<std::string>),
              "List each kind of read.");

ReadCounts CountReads(const DeclaredReads& reads) {
  return std::apply([&](auto... list) { return ReadCounts{std::ssize(reads.*list)...}; },
                    kReadLists);
}

// Appends the reads of `from` to `to`, without the first `skipped` of each kind.
void AppendReads(const DeclaredReads& from, const ReadCounts& skipped, DeclaredReads* to) {
  size_t kind = 0;
  const auto append = [&](auto list) {
    REPOTXN_DCHECK(skipped[kind] <= std::ssize(from.*list));
    const auto first = (from.*list).begin() + skipped[kind++];
    (to->*list).insert((to->*list).end(), first, (from.*list).end());
  };
  std::apply([&](auto... list) { (append(list), ...); }, kReadLists);
}

bool HasListing(const DeclaredReads& reads) {
  return !reads.directories.empty() || !reads.ref_prefixes.empty() ||
         !reads.whole_repositories.empty() || !reads.key_ranges.empty() || !reads.groups.empty();
}

}  // namespace

void RecordedSteps::Record(const std::string& name, absl::FunctionRef<std::any()> action,
                           StagedChanges* changes) {
  REPOTXN_DCHECK(!Has(name));
  const ReadCounts before = CountReads(changes->reads);
  const int64_t staged_before = changes->reads_of_staged;
  // The step must declare these reads itself, even if the transaction has done so earlier.
  changes->alternates_read.clear();
  ++running_;
  const absl::Cleanup leave = [this] { --running_; };
  Step step;
  step.result = action();

  DeclaredReads reads;
  AppendReads(changes->reads, before, &reads);
  // What the transaction has staged may follow from anything that it had read by then.
  if (changes->reads_of_staged > staged_before || (HasListing(reads) && !ChangesNothing(*changes)))
    reads = changes->reads;
  if (CountReads(reads) != ReadCounts()) step.reads = std::move(reads);
  steps_.insert_or_assign(name, std::move(step));
}

absl::Status RecordedSteps::Use(const std::string& name, std::any* result) {
  const Step& step = steps_.at(name);
  if (step.outdated.ok()) {
    *result = step.result;
    return absl::OkStatus();
  }
  ForbidRetry();
  refusal_ = storage::WithHostText(
      absl::AbortedError("a step of RunOnce() has read something that may have changed since"),
      absl::StrCat(": step '", absl::Utf8SafeCHexEscape(name), "': ", step.outdated.message()));
  return refusal_;
}

void RecordedSteps::CheckAll(ReadCheck check, wal::Lsn since) {
  for (auto& [name, step] : steps_) {
    if (!step.reads) continue;
    step.outdated = check(*step.reads, since);
    if (step.outdated.ok()) continue;
    if (!step.reads->whole_repositories.empty()) {
      step.outdated = absl::AbortedError(
          absl::StrCat(step.outdated.message(),
                       "; it has read a whole repository, so run Git outside of the step, or with "
                       "ReadTracking::kCommand"));
    }
    step.reads.reset();
  }
}

void RecordedSteps::EndAttempt(SnapshotRegistry* registry, wal::Lsn snapshot, ReadCheck check) {
  if (absl::c_none_of(steps_, [](const auto& each) { return each.second.reads.has_value(); }))
    return;
  // The new snapshot comes first, so that the check covers every entry up to it.
  checked_.emplace(registry);
  CheckAll(check, snapshot);
}

void RecordedSteps::BeginAttempt(ReadCheck check, locks::DeclaredReads* reads) {
  if (!checked_) return;
  CheckAll(check, checked_->lsn());
  checked_.reset();
  for (const auto& [name, step] : steps_) {
    if (step.reads) AppendReads(*step.reads, {}, reads);
  }
}

}  // namespace repotxn::txn
