#include "txn/packs/hold_rules.h"

#include <iterator>

namespace repotxn::txn {
namespace {

bool HoldPrevents(const HoldTerms& hold, const FileRemoval& removal) {
  if (hold.repository && *hold.repository != removal.repository) return false;
  switch (removal.kind) {
    case FileRemoval::Kind::kDeletion:
      if (hold.strength > HoldStrength::kOnDisk || hold.since >= removal.lsn) return false;
      if (hold.strength != HoldStrength::kObjects) return true;
      // A snapshot follows its own links, and every other holder the newest.
      return hold.since < (hold.owner == HoldOwner::kSnapshot ? removal.redundant_since
                                                              : removal.objects_removed);
    case FileRemoval::Kind::kEviction:
      return hold.strength == HoldStrength::kOnDisk;
    case FileRemoval::Kind::kPayload:
      return hold.strength >= removal.needed_by && hold.since < removal.lsn;
  }
  return true;
}

}  // namespace

std::optional<HoldTerms> FindHolder(const FileRemoval& removal, absl::Span<const HoldTerms> holds) {
  const HoldTerms* oldest = nullptr;
  for (const HoldTerms& hold : holds) {
    if (HoldPrevents(hold, removal) && (oldest == nullptr || hold.since < oldest->since))
      oldest = &hold;
  }
  return oldest != nullptr ? std::optional(*oldest) : std::nullopt;
}

HoldsByScope::HoldsByScope(absl::Span<const HoldTerms> holds) {
  for (const HoldTerms& hold : holds) holds_[hold.repository].push_back(hold);
}

bool HoldsByScope::Prevent(const FileRemoval& removal) const {
  for (const auto& scope : {std::optional<RepositoryId>(), std::optional(removal.repository)}) {
    const auto found = holds_.find(scope);
    if (found != holds_.end() && FindHolder(removal, found->second)) return true;
  }
  return false;
}

absl::string_view HoldOwnerName(HoldOwner owner) {
  constexpr absl::string_view kNames[] = {
      "snapshot", "transaction", "reader",  "push",     "hook",        "maintenance task",
      "backup",   "node copy",   "program", "recovery", "log archive", "consumer"};
  static_assert(std::size(kNames) == static_cast<size_t>(HoldOwner::kConsumer) + 1);
  return kNames[static_cast<size_t>(owner)];
}

absl::string_view HoldStrengthName(HoldStrength strength) {
  constexpr absl::string_view kNames[] = {"objects",     "files",       "files on disk",
                                          "log entries", "large files", "payload"};
  static_assert(std::size(kNames) == static_cast<size_t>(HoldStrength::kPayload) + 1);
  return kNames[static_cast<size_t>(strength)];
}

}  // namespace repotxn::txn
