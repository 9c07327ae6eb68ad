#include "txn/apply/short_lived_packs.h"

#include <algorithm>

#include "objects/format/git_path.h"
#include "txn/format/layout.h"

namespace repotxn::txn {

void ShortLivedPacks::Note(const wal::DecodedEntry& entry) {
  for (const wal::Operation& operation : entry.manifest.operations) {
    if (const auto* pack = std::get_if<wal::RemovePack>(&operation))
      removals_[pack->id].packs[pack->name] = entry.lsn;
    const auto* const purge = std::get_if<wal::RemoveRepository>(&operation);
    // A directory that is given back keeps its packs.
    if (purge != nullptr && purge->purge && purge->released_to.empty())
      removals_[purge->id] = {entry.lsn, {}};
  }
}

bool ShortLivedPacks::Contains(const wal::AddPack& pack, wal::Lsn lsn) const {
  const auto is_inline = [&pack](objects::PathKind kind) {
    return layout::PayloadFileOf(pack, kind).is_inline();
  };
  const auto found = removals_.find(pack.id);
  if (found == removals_.end() || std::ranges::none_of(objects::kCruftPackFiles, is_inline))
    return false;
  const auto removal = found->second.packs.find(pack.name);
  return found->second.purge > lsn ||
         (removal != found->second.packs.end() && removal->second > lsn);
}

void ShortLivedPacks::LeaveOut(wal::AddPack* pack, wal::Lsn lsn) const {
  if (!Contains(*pack, lsn)) return;
  for (const objects::PathKind kind : objects::kCruftPackFiles) {
    wal::PayloadFile& file = layout::PayloadFileOf(*pack, kind);
    if (file.is_inline()) file = {};
  }
}

}  // namespace repotxn::txn
