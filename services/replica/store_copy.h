// A whole store, copied from another node that goes on serving meanwhile: for a node that is new, has lost its disk, or was away
// for longer than the others keep the log [hard case B19].
//
// What is copied is not the state of one moment, and need not be. The source says how far its applied position is, P, after a
// checkpoint: everything up to P is in its files and rows. Files may be newer when they are read; whatever changed them stands in
// an entry behind P, and the receiver applies all entries behind P afterwards, which ends in the same state from whatever it
// finds (design of redo). So nobody waits on the source. The receiver must answer nothing before it has got as far as the source
// was when the copy ended: CopiedStore::complete_at.
//
//   source:   begin   checkpoint; what is removed from now on stays on disk until the copy ends; P
//             rows    of the metadata store, those with the prefix in the header
//             trees   whole repositories, many in one stream
//             list    every other file, directory and link below repositories/. It and `trees` read through a view
//                     (txn/apply/copy_view.h), as do the next two
//             digest  of one file
//             read    one file
//             end     lets go; so does silence for two minutes, or another begin of the same node
//   receiver: 1  rows and position P, into staging/. Die here: nothing has changed.
//             2  COPY, synced. Die from here on: no store opens here, and the copy begins again; what was brought is kept.
//                Then the repositories that their inventories vouch for (services/replica/copy_repositories.h), and the other files
//                that differ, each verified, and from another node if the source's is damaged (services/replica/copy_files.h)
//             3  the rows replace meta/; a log that ends at P, with what consumers have yet to read
//                (services/shared/consumer_backlog.h), replaces log/; payload/ stays: it may be what this node has acknowledged [A8]
//             4  STORE; everything synced; COPY removed, synced. Die here: whole, or begun again.
//
// Streams: a row is key and value, each behind its length (4 bytes, little-endian); an item of the list is kind (1: file 1,
// directory 2, link 3), mode (4), size (8), path and target, each behind its length.
//
// CopySource is thread-safe.
#ifndef REPOTXN_TXN_STORE_COPY_H_
#define REPOTXN_TXN_STORE_COPY_H_

#include <atomic>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "storage/base/sync.h"
#include "storage/file_system.h"
#include "storage/random.h"
#include "storage/wait_limit.h"
#include "txn/state/file_hold.h"
#include "txn/state/store_root.h"
#include "txn/store.h"
#include "wal/format/entry_codec.h"
#include "wal/node_name.h"
#include "wal/peer_link.h"
#include "wal/transfer/peer_handlers.h"

namespace repotxn::txn {

class Checkpointer;
class CommittedState;
class CopyView;
class CopyViews;
class ReplicaEngine;

// Answers other nodes while the store is open.
class CopySource {
 public:
  CopySource(CommittedState* state, CopyViews* views, Checkpointer* checkpointer, ReplicaEngine* replica,
             wal::PeerLink* link);
  // Lets copies go of which nothing was heard for so long. Now and then.
  void EndSilent() ABSL_LOCKS_EXCLUDED(mutex_);
  // Copies that other nodes have begun of this one.
  int64_t begun() const { return begun_.load(std::memory_order_relaxed); }

 private:
  struct Copy {
    FileHold hold;
    absl::Duration heard_at;
    std::shared_ptr<CopyView> view;  // opened after the rows
  };
  absl::StatusOr<std::string> Answer(const wal::PeerRequest& request, const wal::ByteSource& body, const wal::ByteSink& reply);
  absl::StatusOr<std::string> Begin(const wal::PeerRequest& request) ABSL_LOCKS_EXCLUDED(mutex_);
  absl::StatusOr<std::string> End(const wal::PeerRequest& request) ABSL_LOCKS_EXCLUDED(mutex_);
  // kFailedPrecondition unless the node has begun a copy.
  absl::Status Hear(const wal::PeerRequest& request) ABSL_LOCKS_EXCLUDED(mutex_);
  absl::Status SendRows(absl::string_view prefix, const wal::ByteSink& reply);
  // The view of the node's copy. It is opened if there is none, or with `anew`.
  absl::StatusOr<std::shared_ptr<CopyView>> ViewOf(const wal::NodeName& node, bool anew) ABSL_LOCKS_EXCLUDED(mutex_);
  absl::Status SendList(const wal::PeerRequest& request, const wal::ByteSource& body, const wal::ByteSink& reply);
  absl::Status SendTrees(const wal::PeerRequest& request, const wal::ByteSource& body, const wal::ByteSink& reply);
  absl::StatusOr<wal::Lsn> InventoryLsnOf(const RepositoryId& id);
  // Its digest; the bytes go to `reply` when there is one.
  absl::StatusOr<std::string> ReadThrough(const wal::PeerRequest& request, const wal::ByteSink& reply) ABSL_LOCKS_EXCLUDED(mutex_);

  CommittedState* const state_;
  CopyViews* const views_;
  Checkpointer* const checkpointer_;
  ReplicaEngine* const replica_;
  std::atomic<int64_t> begun_{0};
  storage::Mutex mutex_{storage::MutexRank::kSnapshot};
  std::map<wal::NodeName, Copy> copies_ ABSL_GUARDED_BY(mutex_);
  wal::ServedMethods served_;
};

struct CopiedStore {
  wal::LogPosition position;  // P: this node follows from there
  wal::Lsn complete_at;       // reads are right from here on
  int64_t files_sent = 0;
  int64_t files_kept = 0;     // that were here already
  int64_t files_damaged = 0;  // no node had a good copy; Store::ScrubStatus() names them
};

struct CopyProgress {
  int64_t repositories = 0;       // 0 until the rows have arrived
  int64_t repositories_done = 0;
  int64_t bytes = 0;              // of files, received so far
};

struct CopyOptions {
  // What is damaged or missing on the source is taken from one of these. Each of them takes a checkpoint too.
  std::vector<wal::NodeName> witnesses = {};
  // Repositories are copied by so many threads at once. With 1, the caller's thread does it.
  int streams = 1;
  // Ends the copy with kCancelled between two files. A call that is under way has to be ended through the link.
  storage::CancellationToken cancellation = {};
  // Called often, by one thread at a time. It must not block.
  std::function<void(const CopyProgress&)> progress = nullptr;
};

// Makes `file_system`, the root of a store that is not open, a copy of the store of `from`. Holds LOCK meanwhile.
//
// Errors: kUnavailable the node cannot be reached, or has gone away: call again, of any node; kFailedPrecondition another process
// holds the root; those of the disk.
absl::StatusOr<CopiedStore> CopyStore(storage::FileSystem* file_system, storage::Random* random,
                                      const Replication& replication, const wal::NodeName& from, const CopyOptions& options);

// Whether a copy is unfinished, or wanted, here.
absl::StatusOr<bool> WantsCopy(storage::FileSystem* file_system);
// From the next opening on, of `from` when it can be had there. Synced.
absl::Status AskForCopy(storage::FileSystem* file_system, const wal::NodeName& from = {});
// The same for a damaged store. Unless its log ends where the source's does, the copy keeps log/, meta/ and the files that it
// replaces in lost-found/. So does a copy over an existing store for which neither function was called.
absl::Status AskForCopyAfterDamage(storage::FileSystem* file_system);
// The same for a store whose log may have entries that the source lacks.
absl::Status AskForCopyKeepingLog(storage::FileSystem* file_system, const wal::NodeName& from);
// The same for a sound store whose log is known to be a prefix of the cluster's. The copy does not read repositories whose
// inventory is unchanged.
absl::Status AskToCatchUp(storage::FileSystem* file_system);
// Whose copy is wanted; none: anybody's.
absl::StatusOr<wal::NodeName> WantedSource(storage::FileSystem* file_system);

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_STORE_COPY_H_
