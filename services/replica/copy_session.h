// The receiver's connection to one node during a store copy (services/replica/store_copy.h):
// private to txn/.
//
// Errors are those of wal::PeerLink::Call() and of the other node's disk. Thread-compatible. The
// link must outlive it.
#ifndef REPOTXN_TXN_COPY_SESSION_H_
#define REPOTXN_TXN_COPY_SESSION_H_

#include <atomic>
#include <functional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "services/scan/copy_stream.h"
#include "storage/base/check.h"
#include "storage/id128.h"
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

  // Everything but the directories of `skipped`.
  absl::StatusOr<std::vector<CopiedItem>> List(const std::set<RepositoryId>& skipped);
  using RowVisitor = std::function<absl::Status(absl::string_view key, absl::string_view value)>;
  absl::Status VisitRows(absl::string_view prefix, const RowVisitor& visit);
  absl::StatusOr<std::string> Sha256Of(const storage::StorePath& path);
  // Writes the node's file to `to`. Not synced.
  absl::Status Download(const CopiedItem& item, storage::FileSystem& fs,
                        const storage::StorePath& to);

  // These two may be called from any thread, beside all other calls. They do not affect health().
  absl::Status ReadTrees(absl::string_view request, const RowVisitor& visit) const;
  // Whether the session was begun, and the node has forgotten it. Asking keeps it from expiring.
  bool IsSessionLost() const { return was_begun_ && absl::IsFailedPrecondition(Probe()); }

  // Of the files that Download() has written.
  int64_t bytes_downloaded() const { return bytes_downloaded_; }
  // Not OK once the node has gone away. All calls then fail at once.
  const absl::Status& health() const { return health_; }
  // Whether the session has expired since List(). The node then no longer holds the listed refs.
  bool was_renewed() const { return was_renewed_; }

 private:
  // kInvalidArgument if the session is alive, since that rejects the empty path.
  absl::Status Probe() const;
  absl::StatusOr<std::string> Call(absl::string_view method, absl::string_view header,
                                   const wal::ByteSink& reply = {}, absl::string_view body = "");
  absl::Status ReadStream(absl::string_view method, absl::string_view header,
                          absl::string_view body, CopyStreamReader reader);

  wal::PeerLink* const link_;
  const wal::NodeName node_;
  const Role role_;
  std::atomic<bool> was_begun_ = false;  // And not ended.
  bool was_renewed_ = false;
  int64_t bytes_downloaded_ = 0;
  wal::FormatLevel format_level_ = wal::kBaseFormatLevel;
  absl::Status health_ = absl::FailedPreconditionError("the copy has not begun");
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_COPY_SESSION_H_
