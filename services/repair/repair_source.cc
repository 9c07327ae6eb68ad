#include "services/repair/repair_source.h"

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "services/repair/directory_vote.h"
#include "services/scan/copy_stream.h"
#include "services/scan/disputes.h"
#include "services/scan/ref_content.h"
#include "storage/base/checksum.h"
#include "storage/fs/file_digest.h"
#include "storage/status_macros.h"
#include "txn/format/layout.h"
#include "wal/format/byte_order.h"
#include "wal/replicated/replica_rows.h"

namespace repotxn::txn {
namespace {

constexpr absl::string_view kScrubMethods[] = {kScrubDigestMethod, kScrubListMethod,
                                               kScrubReadMethod, kScrubRefsMethod,
                                               kScrubDirectoriesMethod};
constexpr size_t kScrubRefsPieceBytes = 1 << 20;
constexpr absl::Duration kScrubCatchUpTimeout = absl::Seconds(2);

std::string EncodeInventory(const Inventory& inventory) {
  std::string bytes;
  for (const auto& [name, digest] : inventory) AppendCopiedRow(name, digest, &bytes);
  return bytes;
}

}  // namespace

RepairSource::RepairSource(StoreRoot* root, RepositoryInspector* inspector, ReplicaEngine* replica,
                           wal::PeerLink* link)
    : fs_(root->file_system()),
      clock_(root->clock()),
      inspector_(inspector),
      publisher_(inspector->state()->publisher()),
      replica_(replica),
      served_(link) {
  served_.Add(kScrubMethods, [this](const wal::PeerRequest& request, const wal::ByteSource&,
                                    const wal::ByteSink& reply) { return Answer(request, reply); });
}

absl::StatusOr<std::string> RepairSource::Answer(const wal::PeerRequest& request,
                                                 const wal::ByteSink& reply) {
  const absl::string_view header = request.header;
  REPOTXN_ASSIGN_OR_RETURN(const auto id,
                           RepositoryId::FromBytes(header.substr(0, RepositoryId::kBytes)));
  const absl::string_view argument = header.substr(RepositoryId::kBytes);
  if (request.method == kScrubRefsMethod) {
    REPOTXN_RETURN_IF_ERROR(AnswerRefs(id, reply));
    return std::string();
  }
  if (request.method == kScrubDirectoriesMethod) {
    REPOTXN_ASSIGN_OR_RETURN(const DirectoryNames names, ListOrdinaryDirectories(*fs_, id));
    std::string rows;
    for (const std::string& name : names) AppendCopiedRow(name, "", &rows);
    if (!rows.empty()) REPOTXN_RETURN_IF_ERROR(reply(rows));
    return std::string();
  }
  if (request.method == kScrubDigestMethod) {
    REPOTXN_ASSIGN_OR_RETURN(const bool is_disputed, Disputes(fs_).Contains(id));
    return is_disputed ? std::string() : QuickDigest(id);
  }
  if (request.method == kScrubListMethod) {
    if (argument.size() != 8) return absl::InvalidArgumentError("invalid request: expected an LSN");
    return AnswerList(id, wal::Lsn(wal::Load64(argument, 0)), reply);
  }
  REPOTXN_ASSIGN_OR_RETURN(const auto path, layout::RepositoryDirectory(id).Child(argument));
  REPOTXN_ASSIGN_OR_RETURN(const storage::FileInfo info, fs_->Stat(path));
  PackGate* const gate = inspector_->state()->gate();
  REPOTXN_ASSIGN_OR_RETURN(const auto file,
                           gate != nullptr ? gate->Stream(path) : fs_->OpenForRead(path));
  REPOTXN_RETURN_IF_ERROR(storage::ReadThrough(*file, reply).status());
  std::string mode;
  wal::Append32(info.mode, &mode);
  return mode;
}

absl::StatusOr<std::string> RepairSource::AnswerList(const RepositoryId& id, wal::Lsn at_least,
                                                     const wal::ByteSink& reply) {
  REPOTXN_RETURN_IF_ERROR(CatchUp(at_least));
  if (!inspector_->state()->inventories()->is_caught_up())
    REPOTXN_RETURN_IF_ERROR(CatchUpWithLog());
  REPOTXN_ASSIGN_OR_RETURN(const auto state, inspector_->Open(id));
  REPOTXN_ASSIGN_OR_RETURN(const auto inventory, inspector_->TakeExactInventory(state.get()));
  REPOTXN_RETURN_IF_ERROR(inventory.materialized);
  const wal::LogPosition position = publisher_->committed_position();
  REPOTXN_ASSIGN_OR_RETURN(const auto damage, inspector_->Scan(id, ScanDepth::kNames));
  REPOTXN_ASSIGN_OR_RETURN(const bool is_disputed, Disputes(fs_).Contains(id));
  const bool has_refs = inventory.files.at(kRefsItem) != kUnreadableItem;
  const bool is_undamaged =
      !is_disputed && has_refs &&
      absl::c_all_of(damage, [](const FileDamage& one) { return objects::IsObjectFile(one.file); });
  REPOTXN_RETURN_IF_ERROR(reply(EncodeInventory(inventory.files)));
  return absl::StrCat(is_undamaged ? "1" : "0", wal::EncodeReplicaPosition(position));
}

absl::Status RepairSource::AnswerRefs(const RepositoryId& id, const wal::ByteSink& reply) {
  REPOTXN_ASSIGN_OR_RETURN(const auto state, inspector_->Open(id));
  absl::StatusOr<std::string> content;
  {
    const storage::MutexLock latch(state->latch());
    content = ReadRefContent(*fs_, state->directory(), state->format());
  }
  REPOTXN_RETURN_IF_ERROR(content.status());
  for (size_t at = 0; at < content->size(); at += kScrubRefsPieceBytes) {
    REPOTXN_RETURN_IF_ERROR(reply(absl::string_view(*content).substr(at, kScrubRefsPieceBytes)));
  }
  return absl::OkStatus();
}

absl::StatusOr<std::string> RepairSource::QuickDigest(const RepositoryId& id) {
  REPOTXN_ASSIGN_OR_RETURN(const Inventory inventory, inspector_->QuickInventory(id));
  return storage::Sha256(EncodeInventory(inventory));
}

absl::Status RepairSource::CatchUp(wal::Lsn lsn) {
  const storage::WaitLimit limit{.clock = clock_, .deadline = clock_->Now() + kScrubCatchUpTimeout};
  if (replica_->log()->is_owner()) publisher_->AwaitCommitted(lsn, limit);
  while (publisher_->committed_lsn() < lsn && limit.Check().ok()) {
    REPOTXN_ASSIGN_OR_RETURN(const int applied, replica_->Follow());
    if (applied == 0) break;
  }
  if (publisher_->committed_lsn() >= lsn) return absl::OkStatus();
  return absl::UnavailableError(absl::StrCat("node has not reached LSN ", lsn.value()));
}

absl::Status RepairSource::CatchUpWithLog() {
  REPOTXN_ASSIGN_OR_RETURN(const wal::DecidingRows rows, replica_->log()->ReadRows());
  if (!rows.head) return absl::OkStatus();
  REPOTXN_RETURN_IF_ERROR(CatchUp(rows.head->position.lsn));
  inspector_->state()->inventories()->NoteCaughtUp();
  return absl::OkStatus();
}

}  // namespace repotxn::txn
