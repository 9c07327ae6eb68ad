// The receiver's connection to one node during a store copy (services/replica/store_copy.h):
// private to txn/.
//
// Errors are those of wal::PeerLink::Call() and of the other node's disk. Thread-compatible. The
// link must outlive it.
#ifndef REPOTXN_TXN_COPY_SESSION_H_
#define REPOTXN_TXN_COPY_SESSION_H_

#include <functional>
#include <string>
#include <utility>
#include <vector>

#include "services/scan/copy_stream.h"
#include "wal/format/entry_codec.h"
#include "wal/format/format_level.h"
#include "wal/peer_link.h"

namespace repotxn::txn {

class CopySession {
 public:
  // A witness is only consulted now and then, so its session is renewed when it has expired. The
  // source's must not be: files of its position may be gone by then.
  enum class Role : uint8_t { kSource, kWitness };
  CopySession(wal::PeerLink* link, wal::NodeName node, Role role)
      : link_(link), node_(std::move(node)), role_(role) {}
  ~CopySession();
  CopySession(const CopySession&) = delete;
  CopySession& operator=(const CopySession&) = delete;

  // The node takes a checkpoint. Its files and rows are at least as new as the result.
  absl::StatusOr<wal::LogPosition> Begin();
  // Nothing that was read from the node is newer than the result.
  absl::StatusOr<wal::Lsn> End();
  // After End(): nothing that was read from the node has a higher level.
  wal::FormatLevel format_level() const { return format_level_; }

  absl::StatusOr<std::vector<CopiedItem>> List();
  using RowVisitor = std::function<absl::Status(absl::string_view key, absl::string_view value)>;
  absl::Status VisitRows(absl::string_view prefix, const RowVisitor& visit);
  absl::StatusOr<std::string> Sha256Of(const storage::StorePath& path);
  // Writes the node's file to `to`. Not synced.
  absl::Status Download(const CopiedItem& item, storage::FileSystem& fs,
                        const storage::StorePath& to);

  // Not OK once the node has gone away. All calls then fail at once.
  const absl::Status& health() const { return health_; }
  // Whether the session has expired since List(). The node then no longer holds the listed refs.
  bool was_renewed() const { return was_renewed_; }

 private:
  absl::StatusOr<std::string> Call(absl::string_view method, absl::string_view header,
                                   const wal::ByteSink& reply = {});
  absl::Status ReadStream(absl::string_view method, absl::string_view header,
                          CopyStreamReader reader);

  wal::PeerLink* const link_;
  const wal::NodeName node_;
  const Role role_;
  bool was_renewed_ = false;
  wal::FormatLevel format_level_ = wal::kBaseFormatLevel;
  absl::Status health_ = absl::FailedPreconditionError("the copy has not begun");
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_COPY_SESSION_H_
