#include "txn/staging/delta_records.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "objects/format/size_thresholds.h"
#include "storage/base/check.h"
#include "storage/status_macros.h"
#include "txn/format/catalogue.h"
#include "txn/format/layout.h"
#include "wal/format/delta_key.h"

namespace repotxn::txn {
namespace {

constexpr absl::string_view kSearchedRecord = "searched";
constexpr absl::string_view kJoinedRecord = "joined";

std::string OriginKey(const RepositoryId& id, const std::string& pack) {
  return absl::StrCat(KeyPrefixOfRepository(id), wal::kDeltaKeyPrefix, pack);
}

wal::PartitionId OriginPartition(const StagedRepository& repository) {
  REPOTXN_DCHECK(repository.live != nullptr || repository.created.has_value());
  return repository.created ? repository.created->partition : repository.live->partition();
}

// See the layout in objects/format/pack_index.h. The large offsets of a pack above 2 GiB make the
// result a little too high.
int64_t ObjectsInIndexOf(int64_t index_bytes, ObjectFormat format) {
  const auto id_bytes = static_cast<int64_t>(ObjectIdBytes(format));
  return std::max<int64_t>(index_bytes - 1032 - 2 * id_bytes, 0) / (id_bytes + 8);
}

}  // namespace

std::optional<PackOrigin> RecordedOrigin(CommittedState& committed, const RepositoryState& live,
                                         const std::string& pack) {
  const std::string key = KeyOfKeySpace(live.partition(), OriginKey(live.id(), pack));
  const std::optional<Row> row = committed.rows()->Get(key, wal::Lsn::Max()).value_or(std::nullopt);
  if (row && row->value == kSearchedRecord) return PackOrigin::kSearched;
  if (row && row->value == kJoinedRecord) return PackOrigin::kJoined;
  return std::nullopt;
}

PackDeltas DeltasOf(CommittedState& committed, const RepositoryState& live,
                    const std::string& pack) {
  const auto size_of = [&](objects::PathKind kind) {
    const auto info = committed.file_system()->Stat(layout::PackFile(live.id(), pack, kind));
    return info.ok() ? info->size : 0;
  };
  const int64_t count = ObjectsInIndexOf(size_of(objects::PathKind::kPackIndex), live.format());
  const PackOrigin unrecorded = objects::Reaches(count, objects::Threshold::kWholePackObjects)
                                    ? PackOrigin::kUnknown
                                    : PackOrigin::kSmall;
  return {pack, RecordedOrigin(committed, live, pack).value_or(unrecorded), count,
          size_of(objects::PathKind::kPack)};
}

absl::StatusOr<std::vector<PackDeltas>> DeltasOfAll(CommittedState& committed,
                                                    const RepositoryState& live) {
  REPOTXN_ASSIGN_OR_RETURN(const auto names, committed.packs().NewestNames(live.id()));
  std::vector<PackDeltas> packs;
  packs.reserve(names.size());
  for (const std::string& name : names) packs.push_back(DeltasOf(committed, live, name));
  return packs;
}

absl::StatusOr<std::vector<PackDeltas>> DeltasOfChain(CommittedState& committed,
                                                      const RepositoryId& id, wal::Lsn at) {
  std::vector<PackDeltas> packs;
  REPOTXN_ASSIGN_OR_RETURN(const auto chain, committed.ChainOf(id, at));
  for (const RepositoryId& each : chain) {
    REPOTXN_ASSIGN_OR_RETURN(const auto live, committed.StateOf(each, at));
    REPOTXN_ASSIGN_OR_RETURN(const auto own, DeltasOfAll(committed, *live));
    packs.insert(packs.end(), own.begin(), own.end());
  }
  return packs;
}

void StagePack(wal::AddPack pack, PackOrigin origin, StagedRepository* repository) {
  if (origin == PackOrigin::kSearched || origin == PackOrigin::kJoined)
    repository->operations.emplace_back(OriginRecord(*repository, pack.name, origin));
  pack.id = repository->id;
  repository->packs.push_back(std::move(pack));
}

void StagePackRemoval(CommittedState& committed, const std::string& pack,
                      StagedRepository* repository) {
  repository->operations.emplace_back(wal::RemovePack{repository->id, pack});
  if (RecordedOrigin(committed, *repository->live, pack))
    repository->operations.emplace_back(OriginRemoval(*repository, pack));
}

bool IsSmallPack(const wal::AddPack& pack, ObjectFormat format) {
  return !objects::Reaches(ObjectsInIndexOf(pack.index.size, format),
                           objects::Threshold::kWholePackObjects);
}

wal::PutKey OriginRecord(const StagedRepository& repository, const std::string& pack,
                         PackOrigin origin) {
  REPOTXN_DCHECK(origin == PackOrigin::kSearched || origin == PackOrigin::kJoined);
  return {OriginPartition(repository), OriginKey(repository.id, pack),
          std::string(origin == PackOrigin::kSearched ? kSearchedRecord : kJoinedRecord)};
}

wal::DeleteKey OriginRemoval(const StagedRepository& repository, const std::string& pack) {
  return {OriginPartition(repository), OriginKey(repository.id, pack)};
}

absl::Status StageRemovalOfOrigins(CommittedState& committed, wal::Lsn snapshot,
                                   StagedRepository* repository) {
  const std::string prefix =
      KeyOfKeySpace(OriginPartition(*repository), OriginKey(repository->id, ""));
  return committed.VisitRows(prefix, snapshot, [&](const Row& row) {
    repository->operations.emplace_back(OriginRemoval(*repository, row.key.substr(prefix.size())));
    return absl::OkStatus();
  });
}

}  // namespace repotxn::txn
