#include "services/replica/copy_session.h"

#include "absl/strings/str_cat.h"
#include "storage/base/checksum.h"
#include "storage/log.h"
#include "storage/status_macros.h"
#include "wal/format/byte_order.h"
#include "wal/replicated/replica_rows.h"

namespace repotxn::txn {
namespace {

constexpr absl::Duration kCopyCallTimeout = absl::Seconds(30);
constexpr absl::Duration kCopyProbeTimeout = absl::Seconds(2);

}  // namespace

CopySession::~CopySession() {
  if (!health_.ok()) return;
  if (const absl::Status ended = End().status(); !ended.ok()) {
    storage::LogWarning(absl::StrCat("cannot end the copy session on node ", node_.text(),
                                     "; it will expire: ", ended.message()));
  }
}

absl::StatusOr<wal::LogPosition> CopySession::Begin() {
  const auto position = link_->Call(node_, kCopyBeginMethod, absl::StrCat(wal::kNewestFormatLevel),
                                    {}, {}, kCopyCallTimeout);
  health_ = position.status();
  REPOTXN_RETURN_IF_ERROR(health_);
  was_begun_ = true;
  return wal::DecodeReplicaPosition(*position);
}

absl::StatusOr<wal::Lsn> CopySession::End() {
  REPOTXN_ASSIGN_OR_RETURN(const std::string end,
                           Call(kCopyEndMethod, absl::StrCat(wal::kNewestFormatLevel)));
  health_ = absl::FailedPreconditionError("the copy has ended");
  was_begun_ = false;
  // The level follows the LSN unless it is the base level.
  if (end.size() == 12) format_level_ = wal::Load32(end, 8);
  if ((end.size() != 8 && end.size() != 12) || format_level_ > wal::kNewestFormatLevel) {
    return absl::DataLossError("copy of the store is malformed");
  }
  return wal::Lsn(wal::Load64(end, 0));
}

absl::StatusOr<std::string> CopySession::Call(absl::string_view method, absl::string_view header,
                                              const wal::ByteSink& reply, absl::string_view body) {
  REPOTXN_RETURN_IF_ERROR(health_);
  auto answer = link_->Call(node_, method, header, StreamOfBytes(body), reply, kCopyCallTimeout);
  if (!absl::IsUnavailable(answer.status()) && !absl::IsFailedPrecondition(answer.status()))
    return answer;
  // An unreadable file has the same codes as a lost session.
  if (absl::IsInvalidArgument(Probe())) return answer;
  health_ = answer.status();
  if (role_ == Role::kSource || !absl::IsFailedPrecondition(health_) || !Begin().ok())
    return answer;
  was_renewed_ = true;
  return link_->Call(node_, method, header, StreamOfBytes(body), reply, kCopyCallTimeout);
}

absl::Status CopySession::ReadStream(absl::string_view method, absl::string_view header,
                                     absl::string_view body, CopyStreamReader reader) {
  const wal::ByteSink feed = [&reader](absl::string_view bytes) { return reader.Feed(bytes); };
  REPOTXN_RETURN_IF_ERROR(Call(method, header, feed, body).status());
  return reader.Finish();
}

absl::Status CopySession::ReadTrees(absl::string_view request, const RowVisitor& visit) const {
  return CallForStream(link_, node_, kCopyTreesMethod, "", request, CopyStreamReader::OfRows(visit),
                       kCopyCallTimeout);
}

absl::Status CopySession::Probe() const {
  return link_->Call(node_, kCopyDigestMethod, "", {}, {}, kCopyProbeTimeout).status();
}

absl::StatusOr<std::vector<CopiedItem>> CopySession::List(const std::set<RepositoryId>& skipped) {
  std::string ids;
  for (const RepositoryId& id : skipped) absl::StrAppend(&ids, id.bytes());
  std::vector<CopiedItem> items;
  const auto add = [&](CopiedItem item) {
    items.push_back(std::move(item));
    return absl::OkStatus();
  };
  REPOTXN_RETURN_IF_ERROR(ReadStream(kCopyListMethod, "", ids, CopyStreamReader::OfItems(add)));
  was_renewed_ = false;
  return items;
}

absl::Status CopySession::VisitRows(absl::string_view prefix, const RowVisitor& visit) {
  return ReadStream(kCopyRowsMethod, prefix, "", CopyStreamReader::OfRows(visit));
}

absl::StatusOr<std::string> CopySession::Sha256Of(const storage::StorePath& path) {
  return Call(kCopyDigestMethod, path.text());
}

absl::Status CopySession::Download(const CopiedItem& item, storage::FileSystem& fs,
                                   const storage::StorePath& to) {
  REPOTXN_RETURN_IF_ERROR(storage::RemoveTree(fs, to));
  REPOTXN_ASSIGN_OR_RETURN(const auto file, fs.OpenForWrite(to, storage::OpenMode::kCreateNew));
  storage::Sha256Stream digest;
  const wal::ByteSink append = [&](absl::string_view bytes) {
    digest.Update(bytes);
    bytes_downloaded_ += std::ssize(bytes);
    return file->Append(bytes);
  };
  REPOTXN_ASSIGN_OR_RETURN(const std::string sent, Call(kCopyReadMethod, item.path.text(), append));
  REPOTXN_RETURN_IF_ERROR(file->Close());
  if (sent != digest.Finish()) {
    return absl::DataLossError("received file does not match its digest");
  }
  return fs.SetPermissions(to, item.mode);
}

}  // namespace repotxn::txn
