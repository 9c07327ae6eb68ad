#include "txn/staging/move_records.h"

#include <map>
#include <variant>

#include "absl/strings/str_cat.h"
#include "storage/status_macros.h"
#include "txn/format/catalogue.h"
#include "txn/state/committed_state.h"
#include "wal/format/reserved_keys.h"

namespace repotxn::txn {
namespace {

std::string MoveRecordKey(absl::string_view path) {
  return absl::StrCat(kKeyPrefixOfPartition, wal::kMoveKeyPrefix, path);
}

}  // namespace

absl::StatusOr<std::optional<RepositoryId>> ReadMoveRecord(CommittedState& committed,
                                                           absl::string_view path, wal::Lsn at) {
  REPOTXN_ASSIGN_OR_RETURN(
      const std::optional<Row> row,
      committed.rows()->Get(KeyOfKeySpace(wal::kNameSpacePartition, MoveRecordKey(path)), at));
  if (!row) return std::nullopt;
  const absl::StatusOr<RepositoryId> id = RepositoryId::FromHex(row->value);
  if (!id.ok()) return absl::DataLossError(absl::StrCat("malformed record of a move from ", path));
  return *id;
}

void AppendMoveRecords(const std::set<std::string>& recorded,
                       std::vector<wal::Operation>* operations) {
  std::map<std::string, RepositoryId> left;
  std::set<std::string> taken;
  for (const wal::Operation& operation : *operations) {
    if (const auto* const create = std::get_if<wal::CreateRepository>(&operation)) {
      taken.insert(create->path);
    } else if (const auto* const move = std::get_if<wal::SetPath>(&operation)) {
      taken.insert(move->path);
      if (!move->old_path.empty()) left.emplace(move->old_path, move->id);
    }
  }
  for (const auto& [path, id] : left) {
    if (taken.contains(path)) continue;
    operations->push_back(wal::PutKey{wal::kNameSpacePartition, MoveRecordKey(path), id.ToHex()});
  }
  for (const std::string& path : recorded) {
    if (!taken.contains(path)) continue;
    operations->push_back(wal::DeleteKey{wal::kNameSpacePartition, MoveRecordKey(path)});
  }
}

}  // namespace repotxn::txn
