#include "services/housekeeping/repack_record.h"

#include <cstdint>
#include <string>
#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "services/housekeeping/job_transaction.h"
#include "services/housekeeping/repository_sizes.h"
#include "storage/base/check.h"
#include "storage/base/checksum.h"
#include "storage/status_macros.h"
#include "txn/calls/pack_calls.h"
#include "txn/format/catalogue.h"
#include "wal/format/delta_key.h"

namespace repotxn::txn {
namespace {

// No pack has this name.
std::string RepackKey(const RepositoryId& id) {
  return absl::StrCat(KeyPrefixOfRepository(id), wal::kDeltaKeyPrefix, "repack");
}

// It is the same on every node and in a restored store. Nothing without an inventory.
std::optional<std::string> DigestOfContents(CommittedState& state, const RepositoryId& id) {
  const auto inventory = NewestInventory(state, id).value_or(std::nullopt);
  const auto pools = state.AlternatesOf(id, wal::Lsn::Max());
  if (!inventory || !pools.ok()) return std::nullopt;
  std::string contents = inventory->Encode();
  for (const RepositoryId& pool : *pools) contents += pool.ToHex();
  return absl::StrCat(storage::Xxh3(contents));
}

}  // namespace

absl::Status RecordRepack(TransactionManager& transactions, const RepositoryId& id, wal::Lsn seen,
                          const TaskResult& result, const storage::WaitLimit& limit) {
  REPOTXN_DCHECK(result.task == HousekeepingTask::kRepack && result.is_success());
  RunOptions options;
  options.begin.deadline = limit.deadline;
  options.begin.cancellation = limit.cancellation;
  const auto record = [&](Transaction& transaction) {
    ActiveTransaction& txn = MarkAsHousekeeping(transaction);
    return RunPackCall(txn, id, [&](StagedRepository* repository) -> absl::Status {
      // A repack that is asked for again and again must not fill the log.
      const wal::PartitionId partition = repository->live->partition();
      const absl::Duration interval = txn.committed().root().options().repack_interval;
      const auto last =
          FindCurrentRepack(txn.committed(), id, partition, result.started_at - interval);
      if (last && last->had_borrowers == (result.repack.borrowers > 0)) return absl::OkStatus();
      // The digest comes first, so that the checks below notice every change that it includes.
      const std::optional<std::string> digest = DigestOfContents(txn.committed(), id);
      REPOTXN_ASSIGN_OR_RETURN(const auto packs, txn.packs().NewestNames(id));
      const bool has_changed =
          repository->live->changed_lsn() > seen || std::ssize(packs) > result.repack.packs_after;
      if (!digest || has_changed) return absl::OkStatus();
      repository->operations.emplace_back(
          wal::PutKey{partition, RepackKey(id),
                      absl::StrCat(absl::ToUnixMicros(result.started_at), " ",
                                   result.repack.borrowers, " ", *digest)});
      return absl::OkStatus();
    });
  };
  return transactions.Run(options, record).status;
}

std::optional<RepackRecord> FindCurrentRepack(CommittedState& state, const RepositoryId& id,
                                              wal::PartitionId partition, absl::Time after) {
  const std::string key = KeyOfKeySpace(partition, RepackKey(id));
  const std::optional<Row> row = state.rows()->Get(key, wal::Lsn::Max()).value_or(std::nullopt);
  if (!row) return std::nullopt;
  const std::vector<std::string> words = absl::StrSplit(row->value, ' ');
  int64_t micros = 0;
  if (words.size() != 3 || !absl::SimpleAtoi(words[0], &micros)) return std::nullopt;
  const RepackRecord record{absl::FromUnixMicros(micros), words[1] != "0"};
  // A time from a wrong clock would put off pruning until it has come.
  if (record.started_at > state.root().clock()->Now()) return std::nullopt;
  if (record.started_at <= after || DigestOfContents(state, id) != words[2]) return std::nullopt;
  return record;
}

}  // namespace repotxn::txn
