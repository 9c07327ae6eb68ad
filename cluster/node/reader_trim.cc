#include "cluster/node/reader_trim.h"

#include <utility>

#include "absl/algorithm/container.h"
#include "storage/status_macros.h"
#include "wal/replicated/replica_proposals.h"

namespace repotxn::cluster {

absl::Status ReaderTrim::Run(const std::vector<wal::NodeName>& readers, absl::Duration now) {
  const auto record = log_->record();
  if (readers.empty() || !record || now < noted_at_ + patience_) return absl::OkStatus();
  REPOTXN_ASSIGN_OR_RETURN(std::vector<wal::ReplicaPosition> positions, log_->ReadPositions());
  std::erase_if(positions, [&](const wal::ReplicaPosition& told) {
    return !record->HasReplica(told.node) && absl::c_linear_search(readers, told.node);
  });
  REPOTXN_ASSIGN_OR_RETURN(const wal::LogPosition trim, log_->ReadTrim());
  REPOTXN_ASSIGN_OR_RETURN(positions,
                           log_->WithoutDiverged(*record, trim.lsn, std::move(positions)));
  const wal::LogPosition target = wal::TrimTarget(*record, std::move(positions), /*force=*/false);
  // A node that has come since may need more of the log.
  const absl::Status trimmed =
      log_->TrimTo(*record, trim, target.lsn < noted_.lsn ? target : noted_);
  if (!absl::IsAborted(trimmed)) REPOTXN_RETURN_IF_ERROR(trimmed);
  noted_ = target;
  noted_at_ = now;
  return absl::OkStatus();
}

}  // namespace repotxn::cluster
