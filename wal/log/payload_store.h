// The files of entries beside the log: payload/<transaction id>/<n>.
//
// Named by transaction, not by LSN, so that nothing has to be renamed once the LSN is known.
// Staging writes them with no lock held, syncs the files, their directory *and* payload/, and only
// then may the entry that names them be committed. They are removed when a checkpoint covers the
// entry, or at open when the transaction is not in the log.
//
// Small files (the pack of a push, with its indexes) travel in the entry as well. These are never
// synced here: a sync of a new file costs more than the commit. The sync of the log makes them
// durable, recovery writes them anew from the entry, and the checkpoint that covers it syncs them.
// A payload that has only what AddInline() took needs no directory.
//
// In a cluster no entry carries files. There a journal does the same for small payload
// (wal/log/payload_journal.h).
//
// Protocol of a StagedPayload
//   1. Begin() and MakeDirectory() make the directory.
//        Die here: an unknown transaction's directory, removed at open.
//   2. AddBytes(), AddLinked().
//        Die here: the same.
//   3. Seal() syncs files, directory, payload/; those that travel in the entry it leaves alone.
//      With a journal it adds small files to that instead, and AwaitJournal() has to follow.
//        Die here: the same, whatever of it survived.
//   4. The entry is committed. From here on the files are durable and belong to the log.
//        Die here: of the small files anything may be left, also under the names that they
//        have got since; recovery replaces them before anybody reads.
//   Or Discard(), when it is known that the entry never will be.
//
// Errors of all calls: those of storage::FileSystem. kFailedPrecondition when called in the wrong
// state. A failed Seal() is final: the payload may only be discarded.
#ifndef REPOTXN_WAL_PAYLOAD_STORE_H_
#define REPOTXN_WAL_PAYLOAD_STORE_H_

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "storage/file_system.h"
#include "storage/id128.h"
#include "storage/store_path.h"
#include "wal/format/entry_codec.h"
#include "wal/operation.h"

namespace repotxn::wal {

class PayloadJournal;
struct JournalGroup;

// What is linked into a repository must not be writable.
inline constexpr uint32_t kPayloadPermissions = 0444;

// payload/<hex>/<index> below `root`.
storage::StorePath PayloadPath(const storage::StorePath& root, const TransactionId& id,
                               uint32_t index);

// The payload of one transaction while it is staged. Externally synchronised by the transaction.
// Dropping it without Seal() leaves the files to Discard() or to the next open; the destructor does
// no I/O.
class StagedPayload {
 public:
  StagedPayload(const StagedPayload&) = delete;
  StagedPayload& operator=(const StagedPayload&) = delete;

  const TransactionId& id() const { return id_; }
  bool has_directory() const { return has_directory_; }
  // Must precede the calls that write a file. kAlreadyExists when a payload of this transaction is there.
  absl::Status MakeDirectory();
  // Whether so many more bytes can travel in the entry.
  bool FitsInline(int64_t bytes) const { return bytes > 0 && bytes <= inline_bytes_left_; }
  // Adds content that fits to the entry alone, and writes nothing.
  absl::StatusOr<PayloadFile> AddInline(absl::string_view content);
  // Writes `content`, too large for the entry, as the next file. Digest and size are those of the argument.
  absl::StatusOr<PayloadFile> AddBytes(absl::string_view content);
  // Hard-links a finished file of the store (a pack in a snapshot) as the next file and reads it
  // once for its digest. The source must not be written any more; it may be removed.
  absl::StatusOr<PayloadFile> AddLinked(const storage::StorePath& source);

  const std::vector<PayloadFile>& files() const { return files_; }
  storage::StorePath path(const PayloadFile& file) const;

  // Durability: on OK the files added so far and their names survive a power failure, inline ones
  // once the entry does. More may be added afterwards and need another Seal(). With nothing new
  // it does nothing. Cost: one sync of all new files, two of directories; none when all are inline.
  absl::Status Seal();
  // In a store with a journal, what Seal() promises holds only after this. The later it is called,
  // the more transactions share the sync. A failure is final.
  absl::Status AwaitJournal();
  // Removes what was staged. May be called in any state, also after Seal() when the entry is known
  // not to be in the log.
  absl::Status Discard();

 private:
  friend class PayloadStore;
  enum class State : uint8_t { kOpen, kSealed, kFailed, kDiscarded };
  StagedPayload(storage::FileSystem* file_system, storage::StorePath root, const TransactionId& id,
                int64_t inline_bytes_max, PayloadJournal* journal)
      : file_system_(file_system), root_(std::move(root)), id_(id), inline_bytes_left_(inline_bytes_max), journal_(journal) {}
  // The size up to which the next file is kept in memory for the journal.
  int64_t JournalRoom() const;
  storage::StorePath Directory() const;
  absl::Status SealFiles();
  // A sealed payload takes more files until it is sealed again; a failed or discarded one does not.
  absl::Status Reopen();

  storage::FileSystem* const file_system_;
  const storage::StorePath root_;
  const TransactionId id_;
  State state_ = State::kOpen;
  bool has_directory_ = false;
  std::vector<PayloadFile> files_;
  size_t synced_files_ = 0;
  int64_t inline_bytes_left_;
  PayloadJournal* const journal_;  // may be null
  // Of the files since the last Seal(), except those that had no room.
  std::string unsealed_content_;
  std::vector<std::shared_ptr<JournalGroup>> groups_;
};

// Thread-safe. Lifetime: `file_system` must outlive the store and what it stages.
class PayloadStore {
 public:
  // `inline_bytes_max`: of one transaction's linked files, those that fit into so many bytes travel
  // in its entry, in the order in which they are added.
  explicit PayloadStore(storage::FileSystem* file_system,
                        storage::StorePath root = storage::StorePath::Literal("payload"),
                        int64_t inline_bytes_max = 0)
      : file_system_(file_system), root_(std::move(root)), inline_bytes_max_(inline_bytes_max) {}

  // Before anything is staged, and only if no file travels in an entry.
  void set_journal(std::shared_ptr<PayloadJournal> journal) { journal_ = std::move(journal); }
  // Null if there is none.
  PayloadJournal* journal() const { return journal_.get(); }

  // Makes payload/ itself, durably; what exists is fine. At open, before anything is staged.
  absl::Status Initialize();
  // Touches no file yet.
  std::unique_ptr<StagedPayload> Begin(const TransactionId& id);
  // Transactions that have a directory here, sorted. Other names are left alone and not listed.
  absl::StatusOr<std::vector<TransactionId>> List();
  // Removes a transaction's directory; absent is fine. Not synced: what comes back after a crash is
  // removed again.
  absl::Status Remove(const TransactionId& id);
  // Writes an inline file anew, as another file than the one that was there: what a crash left of
  // that one may be anything, and may have other names. Not synced.
  absl::Status Restore(const TransactionId& id, const PayloadFile& file);
  // Reads a file and compares size and SHA-256. kDataLoss when they differ, kNotFound when it is
  // absent.
  absl::StatusOr<std::string> Read(const TransactionId& id, const PayloadFile& file);
  // Makes the file at `path` durable and compares what the device gives, not the page cache: for bytes that were found
  // there. A sync of theirs may have failed before we came, and the next one would report success. Not the name.
  // `on_read` is called after every 256 KiB.
  absl::Status SyncAndVerify(const storage::StorePath& path, const PayloadFile& file,
                             absl::FunctionRef<void()> on_read);
  // Decodes the `bytes` of an entry, whose manifest may be a payload file. Errors of Read() and DecodeEntry().
  absl::StatusOr<DecodedEntry> Decode(const EntryHeader& header, absl::string_view bytes);

  storage::StorePath path(const TransactionId& id, uint32_t index) const {
    return PayloadPath(root_, id, index);
  }
  storage::FileSystem& file_system() const { return *file_system_; }
  const storage::StorePath& root() const { return root_; }

 private:
  storage::FileSystem* const file_system_;
  const storage::StorePath root_;
  const int64_t inline_bytes_max_;
  std::shared_ptr<PayloadJournal> journal_;
};

}  // namespace repotxn::wal

#endif  // REPOTXN_WAL_PAYLOAD_STORE_H_
