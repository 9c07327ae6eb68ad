#include "services/replica/memory_rows.h"

#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "storage/status_macros.h"

namespace repotxn::txn {
namespace {

constexpr absl::string_view kLogHistoryKey = "m/history";
constexpr absl::string_view kReplicaMemoryKey = "m/cluster";
constexpr absl::string_view kNodeMarkKey = "m/node";

}  // namespace

absl::StatusOr<std::string> MemoryRows::Read(absl::string_view key) {
  const absl::StatusOr<std::string> value = metadata_->Get(key);
  if (absl::IsNotFound(value.status())) return std::string();
  REPOTXN_RETURN_IF_ERROR(value.status());
  return absl::StartsWith(*value, store_.bytes()) ? value->substr(StoreId::kBytes) : std::string();
}

absl::StatusOr<wal::ReplicaMemory> MemoryRows::LoadMemory() {
  const storage::MutexLock lock(&mutex_);
  REPOTXN_ASSIGN_OR_RETURN(const std::string value, Read(kReplicaMemoryKey));
  if (!value.empty()) {
    REPOTXN_ASSIGN_OR_RETURN(saved_, wal::DecodeReplicaMemory(value));
  }
  return saved_;
}

absl::StatusOr<wal::LogHistory> MemoryRows::LoadHistory() {
  REPOTXN_ASSIGN_OR_RETURN(const std::string value, Read(kLogHistoryKey));
  return value.empty() ? wal::LogHistory() : wal::LogHistory::Decode(value);
}

absl::Status MemoryRows::SaveMemory(absl::FunctionRef<wal::ReplicaMemory()> current) {
  const storage::MutexLock lock(&mutex_);
  wal::ReplicaMemory memory = current();
  if (memory == saved_) return absl::OkStatus();
  storage::MetadataBatch batch;
  batch.Put(kReplicaMemoryKey, absl::StrCat(store_.bytes(), wal::EncodeReplicaMemory(memory)));
  REPOTXN_RETURN_IF_ERROR(metadata_->Write(batch, storage::MetadataSync::kSynced));
  saved_ = std::move(memory);
  return absl::OkStatus();
}

void MemoryRows::AddHistory(const wal::LogHistory& history, storage::MetadataBatch* rows) const {
  rows->Put(kLogHistoryKey, absl::StrCat(store_.bytes(), history.Encode()));
  rows->Put(kNodeMarkKey, absl::StrCat(store_.bytes(), "node"));
}

absl::StatusOr<bool> MemoryRows::WasNode() {
  REPOTXN_ASSIGN_OR_RETURN(const std::string value, Read(kNodeMarkKey));
  return !value.empty();
}

absl::Status MemoryRows::ForgetBeingNode() {
  REPOTXN_ASSIGN_OR_RETURN(wal::ReplicaMemory memory, LoadMemory());
  memory.era = 0;
  REPOTXN_RETURN_IF_ERROR(SaveMemory([&memory] { return memory; }));
  storage::MetadataBatch batch;
  batch.Delete(kNodeMarkKey);
  return metadata_->Write(batch, storage::MetadataSync::kSynced);
}

}  // namespace repotxn::txn
