// Consumers: named readers of a store's committed entries, for effects that must follow a commit.
//
// A commit may be followed by work outside the store: a webhook, a search index, a mirror. Done by the committer it is
// lost when the process dies between commit and effect; done in the body it happens for transactions that never commit.
// A consumer reads the log instead. Whatever was committed reaches it, in LSN order, at least once, over restarts and
// crashes.
//
//   store->CreateConsumer("mail", {});                      // once; what is committed from now on
//   while (true) {
//     auto entries = store->NextEntries("mail", {});        // waits
//     if (!entries.ok()) break;                             // closing, interrupted, or dropped
//     for (const ConsumedEntry& entry : *entries) Send(entry);      // must bear being repeated
//     store->AcknowledgeEntries("mail", entries->back().lsn);       // only now
//   }
//
// Position. What a consumer has acknowledged is a durable row of the store. NextEntries() gives what lies behind it:
// without an acknowledgement the same entries again. An acknowledgement is not synced by itself: after a power failure
// the last ones may be gone, and their entries come again; they are never skipped. CreateConsumer() and DropConsumer()
// are durable when they return.
//
// Retention. The log and large manifests are kept until every consumer has acknowledged them. The low-water mark is
// computed from positions that are synced before anything is removed. A consumer that lags by more than
// StoreOptions::consumer_bytes_max is dropped and marked, durably: it holds nothing any more, and NextEntries() tells it
// so (kOutOfRange) until its owner takes note with DropConsumer(). One that is stuck or fails delays no other consumer,
// no commit and no checkpoint.
//
// Loss. A restore from a backup, a rebuild of the catalogue and a node's new copy of the store keep no entries for a local consumer.
// It is then dropped in the same way, and marked as lost. A restore loses replicated consumers too. After a restore or a rebuild,
// and on a member's replacement disk, not all names are known. So for a week from the next CreateConsumer() each name is
// presumed lost, until DropConsumer() has removed it or it is created with ConsumerStart::from.
//
// In a cluster. A consumer belongs to its node, unless it is ConsumerStart::is_replicated. Then every node has it and keeps
// the log for it. An acknowledgement reaches the other nodes within a second or so, and at Close(); a reader on another node
// continues from there. Store::ClaimConsumer() chooses one reader. Calls may wait for the sequencer and the other nodes. If
// those do not answer, the change is made here and published later.
//
// Names of repositories. An entry names repositories by id; the id is what to remember. `path` is a help for people: the
// path that the entry itself gave the repository, else the one of its catalogue row when the entry is delivered, else
// (removed since) empty. Not the row at the entry's own LSN: old versions of rows live as long as a snapshot that needs
// them, and a consumer that pinned one for each entry it has yet to read would hold back memory and the removal of
// files, which a slow consumer must not.
//
// LSNs mean something within one incarnation of a store only: tell Store::incarnation() with them.
#ifndef REPOTXN_TXN_CONSUMERS_H_
#define REPOTXN_TXN_CONSUMERS_H_

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "../refs/ref_value.h"
#include "../storage/id128.h"
#include "../storage/ref_format.h"
#include "../txn/transaction.h"
#include "../wal/lsn.h"
#include "absl/status/status.h"
#include "absl/strings/string_view.h"
#include "absl/time/time.h"

namespace repotxn::txn {

struct ConsumerStart {
  // First entry to be delivered; it must still be in the log. None: what is committed after the call.
  std::optional<wal::Lsn> from{};
  // Deliver the content of files over 64 KiB too. The store then keeps it until it is acknowledged, which counts towards
  // StoreOptions::consumer_bytes_max. Stored with the consumer.
  bool large_files = false;
  // In a cluster, share one position between all nodes; DropConsumer() then acts on all of them. Otherwise the consumer
  // exists on this node alone, and a copy of the store, as by `cluster repair`, drops it. Stored with the consumer.
  bool is_replicated = false;
};

struct NextOptions {
  // Most entries of one answer. Range [1, 10000].
  int entries_max = 100;
  // An answer ends with the entry that brings it to this many bytes, as they stood in the log.
  int64_t bytes_max = 8 << 20;
  // Longest time to wait for the first entry; zero: do not wait.
  absl::Duration wait = absl::InfiniteDuration();
};

// A change of one ref. Values: absent, an object, or (HEAD) a symbolic target.
struct ConsumedRefChange {
  RepositoryId repository;
  std::string path;  // see above; may be empty
  std::string ref;   // bytes; not necessarily UTF-8
  refs::RefValue old_value, new_value;

  friend bool operator==(const ConsumedRefChange&, const ConsumedRefChange&) = default;
};

// A change to the repositories, their links or the groups. An entry lists them in the order of `Kind`. They take effect
// together, so two repositories may swap paths.
struct ConsumedCatalogueChange {
  enum class Kind : uint8_t {
    kGroupRemoved,  // Children before parents.
    kGroupCreated,  // Parents before children. The group may exist already.
    kCreated,       // Also a fork or a pool. Its refs and files are changes of the same entry.
    kAdopted,       // Its refs and files are not in the log: read them in a transaction.
    kUndeleted,
    kMoved,
    kUnlinked,
    kLinked,     // `pool` is appended to the repository's alternates.
    kDeleted,    // It keeps its refs, files, keys and links, and can be undeleted.
    kPurged,     // A deleted repository is gone. Its keys are deleted by the same entry.
    kUnadopted,  // Like kPurged, but Store::Unadopt() moved the directory out.
  };
  Kind kind = Kind::kCreated;
  RepositoryId repository{};  // Zero for a group.
  std::string path{};         // After the entry, or the last path it had. Empty for kLinked and kUnlinked.
  std::string old_path{};     // kMoved.
  RepositoryId pool{};        // kLinked and kUnlinked.
  ObjectFormat format = ObjectFormat::kSha1;  // kCreated and kAdopted.
  uint64_t partition = 0;                     // kCreated and kAdopted.
  std::string head_target{};                  // kCreated.

  friend bool operator==(const ConsumedCatalogueChange&, const ConsumedCatalogueChange&) = default;
};

// A change to a file or directory of a repository, other than refs and objects. Apply them in the order listed: removals,
// children first, and then the others, parents first.
struct ConsumedFileChange {
  enum class Kind : uint8_t {
    kWritten,           // Replaces a file or an empty directory.
    kDirectoryCreated,  // Replaces a file. An existing directory keeps its content.
    kRemoved,           // A file or an empty directory. It may be absent already.
  };
  Kind kind = Kind::kWritten;
  RepositoryId repository{};
  std::string path{};  // Inside the repository. Any bytes.
  // The rest is for kWritten.
  uint32_t mode = 0;
  int64_t size = 0;
  // Always set up to 64 KiB. Above that it needs ConsumerStart::large_files, and is unset if the store no longer has it,
  // as for an entry that was checkpointed before the consumer was created.
  std::optional<std::string> content{};

  friend bool operator==(const ConsumedFileChange&, const ConsumedFileChange&) = default;
};

// The last PutKey() or DeleteKey() of a key in a transaction.
struct ConsumedKeyChange {
  KeySpace space{};
  std::string key{};
  std::optional<std::string> value{};  // Unset: deleted. It may be absent already.
};

// A repository stores its refs in `format` from this entry on. A new or adopted repository has one unless its format is
// kFiles. No ref changes through it; the new `config` of a migration is a file change of the same entry.
struct ConsumedRefFormatChange {
  RepositoryId repository{};
  RefFormat format = RefFormat::kFiles;

  friend bool operator==(const ConsumedRefFormatChange&, const ConsumedRefFormatChange&) = default;
};

// One committed transaction. Those of the store's own, which pack refs and change no value, are delivered too, without
// changes, so that LSNs are dense.
struct ConsumedEntry {
  wal::Lsn lsn;
  TransactionId transaction_id;
  absl::Time created_at;
  std::string actor, origin;
  std::vector<std::string> push_options;
  std::vector<ConsumedRefChange> ref_changes;
  std::vector<ConsumedCatalogueChange> catalogue_changes{};
  std::vector<ConsumedFileChange> file_changes{};
  std::vector<ConsumedKeyChange> key_changes{};
  std::vector<ConsumedRefFormatChange> ref_format_changes{};
  // With `lsn`, it names the entry for ever. It differs from Store::incarnation() if a cluster has accepted a loss since.
  StoreId incarnation{};
};

struct ConsumerInfo {
  std::string name;
  wal::Lsn acknowledged;
  bool is_dropped = false;  // lagged too far; waits for DropConsumer()
  // What it has yet to acknowledge; bytes of log, about.
  int64_t lag_entries = 0;
  int64_t lag_bytes = 0;
  bool large_files = false;  // from ConsumerStart
  bool is_lost = false;      // dropped by a copy, restore or rebuild of the store, and not for its lag
};

// 1 to 64 characters of [A-Za-z0-9._-]; kInvalidArgument otherwise.
absl::Status CheckConsumerName(absl::string_view name);

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_CONSUMERS_H_
