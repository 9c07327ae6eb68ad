#include "services/shared/consumer_backlog.h"

#include <algorithm>
#include <map>
#include <memory>
#include <string>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "services/scan/copy_stream.h"
#include "services/shared/shared_state.h"
#include "storage/log.h"
#include "storage/status_macros.h"
#include "txn/format/layout.h"
#include "wal/format/byte_order.h"
#include "wal/log/recovery.h"

namespace repotxn::txn {
namespace {

constexpr absl::string_view kSharedRowsMethod = "shared.rows";
constexpr absl::string_view kBacklogMethod = "shared.backlog";
constexpr absl::string_view kBacklogEntryKey = "entry";
constexpr absl::Duration kBacklogTimeout = absl::Seconds(30);
constexpr size_t kBacklogRequestBytes = 24;
constexpr size_t kBacklogPieceBytes = 256 << 10;
// A record may take a quarter of a segment.
constexpr int64_t kBacklogSegmentBytes = 8 * wal::kReplicatedGroupBytesMax;

// The payload files of an entry that a consumer reads.
std::vector<wal::PayloadFile> ConsumedFiles(const wal::EntryHeader& header,
                                            const wal::Manifest& manifest, bool large_files) {
  std::vector<wal::PayloadFile> files;
  if (header.body_is_payload) {
    wal::PayloadFile& body = files.emplace_back();
    body.index = header.payload_index;
    body.size = header.payload_size;
    body.sha256.assign(header.body_sha256.begin(), header.body_sha256.end());
  }
  for (const wal::Operation& operation : manifest.operations) {
    const auto* const put = std::get_if<wal::PutFile>(&operation);
    if (large_files && put != nullptr && put->content.is_payload()) {
      files.push_back(put->content.payload);
    }
  }
  return files;
}

// Writes the entries of one attempt to a new log. An error of the local disk is also kept in
// local_error(), to tell it from one of the source.
class BacklogWriter {
 public:
  BacklogWriter(storage::FileSystem* fs, wal::LogPosition start) : fs_(fs), last_(start) {}

  absl::Status Open(const storage::StorePath& directory, storage::Random* random) {
    REPOTXN_RETURN_IF_ERROR(storage::RemoveTree(*fs_, directory));
    REPOTXN_RETURN_IF_ERROR(
        wal::BeginLogBehind(fs_, directory, last_, storage::NextUint64(*random)));
    wal::LocalReplicator::Options options;
    options.segment_bytes = kBacklogSegmentBytes;
    options.directory = directory;
    options.random_salt = [random] { return storage::NextUint64(*random); };
    REPOTXN_ASSIGN_OR_RETURN(log_, wal::LocalReplicator::Create(fs_, last_, options));
    return log_->Acquire().status();
  }

  absl::Status Take(absl::string_view key, absl::string_view value) {
    if (key == kBacklogEntryKey) {
      wal::LogRow row;
      row.entry = std::string(value);
      REPOTXN_ASSIGN_OR_RETURN(wal::SealedEntry entry, wal::EntryOfRow(row, last_));
      return Local(AddEntry(std::move(entry)));
    }
    uint32_t index = 0;
    if (group_.empty() || !absl::SimpleAtoi(key, &index)) {
      return absl::DataLossError("copy of the log is malformed");
    }
    return Local(AddPiece(index, value));
  }

  absl::Status Finish(const wal::LogPosition& end) {
    if (last_ != end) return absl::DataLossError("copy of the log does not end where expected");
    REPOTXN_RETURN_IF_ERROR(Local(CloseFile()));
    return Local(WriteGroup());
  }

  const absl::Status& local_error() const { return local_error_; }

 private:
  static storage::StorePath PartialFile() { return layout::Staging() / "copied-payload"; }

  absl::Status Local(absl::Status status) {
    local_error_.Update(status);
    return status;
  }

  absl::Status AddEntry(wal::SealedEntry entry) {
    REPOTXN_RETURN_IF_ERROR(CloseFile());
    const int64_t bytes = wal::EntryRecordBytes(std::ssize(entry.body), std::ssize(entry.dropped));
    if (group_bytes_ + bytes > wal::kReplicatedGroupBytesMax) REPOTXN_RETURN_IF_ERROR(WriteGroup());
    if (!log_->HasSpareSpace()) REPOTXN_RETURN_IF_ERROR(log_->PrepareSpace());
    REPOTXN_RETURN_IF_ERROR(log_->ReserveSpace(bytes));
    last_ = {entry.lsn, entry.chain};
    group_bytes_ += bytes;
    group_.push_back(std::move(entry));
    return absl::OkStatus();
  }

  absl::Status WriteGroup() {
    group_bytes_ = 0;
    absl::Status status;
    const wal::AppendOutcome outcome = log_->Append(std::exchange(group_, {}))->Wait(&status);
    return outcome == wal::AppendOutcome::kCommitted ? absl::OkStatus() : status;
  }

  absl::Status AddPiece(uint32_t index, absl::string_view bytes) {
    const auto path = wal::PayloadPath(layout::Payload(), group_.back().transaction_id, index);
    if (path != path_) REPOTXN_RETURN_IF_ERROR(CloseFile());
    if (file_ == nullptr) {
      path_ = path;
      REPOTXN_RETURN_IF_ERROR(storage::RemoveTree(*fs_, PartialFile()));
      REPOTXN_ASSIGN_OR_RETURN(file_,
                               fs_->OpenForWrite(PartialFile(), storage::OpenMode::kCreateNew));
    }
    return file_->Append(bytes);
  }

  // The file that it replaces may count towards a majority, so it is synced before the rename.
  absl::Status CloseFile() {
    if (file_ == nullptr) return absl::OkStatus();
    REPOTXN_RETURN_IF_ERROR(file_->Sync());
    REPOTXN_RETURN_IF_ERROR(std::exchange(file_, nullptr)->Close());
    REPOTXN_RETURN_IF_ERROR(storage::MakeDirectories(*fs_, path_.Parent()));
    return fs_->Rename(PartialFile(), path_);
  }

  storage::FileSystem* const fs_;
  wal::LogPosition last_;
  std::unique_ptr<wal::LocalReplicator> log_;
  std::vector<wal::SealedEntry> group_;
  int64_t group_bytes_ = 0;
  std::unique_ptr<storage::WritableFile> file_;
  storage::StorePath path_;
  absl::Status local_error_;
};

// The newest version of each row, from whoever answers.
SharedRows CollectSharedRows(const Replication& replication,
                             const std::vector<wal::NodeName>& nodes) {
  SharedRows merged;
  const std::string prefix = wal::ReplicaKeys(replication.store).shared();
  std::vector<wal::SequencerRow> found =
      replication.sequencer->Read({prefix, storage::PrefixEnd(prefix), 0}, kBacklogTimeout)
          .value_or(std::vector<wal::SequencerRow>());
  const auto add = [&found](absl::string_view key, absl::string_view value) {
    found.push_back({std::string(key), std::string(value)});
    return absl::OkStatus();
  };
  for (const wal::NodeName& node : nodes) {
    const absl::Status called = CallForStream(replication.link, node, kSharedRowsMethod, "", "",
                                              CopyStreamReader::OfRows(add), kBacklogTimeout);
    if (called.ok()) continue;
    storage::LogInfo(
        absl::StrCat("cannot read the consumers of node ", node.text(), ": ", called.message()));
  }
  for (const wal::SequencerRow& each : found) {
    for (const auto& [key, row] : DecodeSharedRows({each}, prefix)) {
      merged[key] = MergeSharedRows(merged[key], row);
    }
  }
  return merged;
}

}  // namespace

BacklogSource::BacklogSource(SharedTable* table, wal::SequencedReplicator* log,
                             wal::PayloadStore* payloads, wal::PeerLink* link)
    : log_(log), payloads_(payloads), served_(link) {
  served_.Add({kSharedRowsMethod},
              [table](const wal::PeerRequest&, const wal::ByteSource&,
                      const wal::ByteSink& reply) -> absl::StatusOr<std::string> {
                std::string out;
                for (const auto& [key, row] : table->Rows()) {
                  AppendCopiedRow(key, EncodeSharedRow(row), &out);
                }
                if (!out.empty()) REPOTXN_RETURN_IF_ERROR(reply(out));
                return std::string();
              });
  served_.Add({kBacklogMethod},
              [this](const wal::PeerRequest& request, const wal::ByteSource&,
                     const wal::ByteSink& reply) -> absl::StatusOr<std::string> {
                REPOTXN_RETURN_IF_ERROR(SendEntries(request.header, reply));
                return std::string();
              });
}

absl::Status BacklogSource::SendEntries(absl::string_view request, const wal::ByteSink& reply) {
  if (request.size() != kBacklogRequestBytes ||
      wal::Load64(request, 0) >= wal::Load64(request, 8)) {
    return absl::InvalidArgumentError("invalid backlog request: expected a range of LSNs");
  }
  const wal::Lsn after(wal::Load64(request, 0)), last(wal::Load64(request, 8));
  const wal::Lsn files_after(wal::Load64(request, 16));
  REPOTXN_ASSIGN_OR_RETURN(const auto cursor, log_->FollowBytes(after.Next()));
  std::string out;
  const auto send = [&](absl::string_view key, absl::string_view value) {
    absl::Status sent;
    if (out.size() >= kBacklogPieceBytes) sent = reply(std::exchange(out, {}));
    AppendCopiedRow(key, value, &out);
    return sent;
  };
  for (wal::Lsn lsn = after.Next(); lsn <= last; lsn = lsn.Next()) {
    wal::LogRow row;
    REPOTXN_ASSIGN_OR_RETURN(row.entry, cursor->Next());
    REPOTXN_ASSIGN_OR_RETURN(const wal::EntryHeader header, wal::HeaderOfRow(row));
    REPOTXN_ASSIGN_OR_RETURN(const wal::DecodedEntry entry, payloads_->Decode(header, row.entry));
    REPOTXN_RETURN_IF_ERROR(send(kBacklogEntryKey, row.entry));
    for (const wal::PayloadFile& file : ConsumedFiles(header, entry.manifest, lsn > files_after)) {
      const auto content = payloads_->Read(entry.transaction_id, file);
      // Content that was freed before the consumer existed is not delivered here either.
      const bool is_manifest = header.body_is_payload && file.index == header.payload_index;
      if (absl::IsNotFound(content.status()) && !is_manifest) continue;
      REPOTXN_RETURN_IF_ERROR(content.status());
      for (size_t at = 0; at < content->size(); at += kBacklogPieceBytes) {
        REPOTXN_RETURN_IF_ERROR(send(absl::StrCat(file.index),
                                     absl::string_view(*content).substr(at, kBacklogPieceBytes)));
      }
    }
  }
  return reply(out);
}

absl::StatusOr<ConsumerBacklog> CopyConsumerBacklog(storage::FileSystem* fs,
                                                    storage::Random* random,
                                                    const Replication& replication,
                                                    const std::vector<wal::NodeName>& nodes,
                                                    const wal::LogPosition& end,
                                                    const storage::StorePath& directory) {
  ConsumerBacklog backlog{CollectSharedRows(replication, nodes), end.lsn};
  std::map<wal::Lsn, wal::LogPosition> starts;
  wal::Lsn files_after = wal::Lsn::Max();
  for (const auto& [key, row] : backlog.rows) {
    if (!absl::StartsWith(key, kSharedConsumerPrefix) || row.is_removed || row.is_dropped) continue;
    if (row.position.lsn < end.lsn) starts[row.position.lsn] = row.position;
    if (row.large_files) files_after = std::min(files_after, row.position.lsn);
  }
  for (const auto& [lsn, start] : starts) {
    std::string request;
    for (const wal::Lsn each : {lsn, end.lsn, files_after}) wal::Append64(each.value(), &request);
    for (const wal::NodeName& node : nodes) {
      BacklogWriter writer(fs, start);
      REPOTXN_RETURN_IF_ERROR(writer.Open(directory, random));
      const auto take = [&writer](absl::string_view key, absl::string_view value) {
        return writer.Take(key, value);
      };
      const absl::Status read = CallForStream(replication.link, node, kBacklogMethod, request, "",
                                              CopyStreamReader::OfRows(take), kBacklogTimeout);
      if (read.ok() && writer.Finish(end).ok()) {
        backlog.log_start = lsn;
        return backlog;
      }
      REPOTXN_RETURN_IF_ERROR(writer.local_error());
    }
    storage::LogWarning(absl::StrCat("no reachable node has the log after LSN ", lsn.value(),
                                     ", which a consumer has yet to read"));
  }
  REPOTXN_RETURN_IF_ERROR(storage::RemoveTree(*fs, directory));
  REPOTXN_RETURN_IF_ERROR(wal::BeginLogBehind(fs, directory, end, storage::NextUint64(*random)));
  return backlog;
}

}  // namespace repotxn::txn
