// Checksums of the repository files for which Git keeps none: refs, packed-refs, config, hooks and
// everything else outside objects/, except tables that carry their own. Private to txn/.
//
// The materializer reports what it writes. The checksums become rows "m/sum/<id><path>" together
// with the next applied position; after a crash, recovery writes the newer files again. The rows
// are local and disposable. They are dropped if a version that does not maintain them has moved the
// applied position.
//
// The row "m/sum/refs/<id>" has the newest refs::BulkSummary of a repository with many refs: its
// checksum, sum and count, of 8 bytes each, little endian. Release 0.8.0 ignores it.
//
// Thread-safe. Calls for one repository are ordered by its latch, or precede its first use. The
// arguments of the constructor must outlive the object.
#ifndef REPOTXN_TXN_FILE_CHECKSUMS_H_
#define REPOTXN_TXN_FILE_CHECKSUMS_H_

#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "refs/ref_digest.h"
#include "refs/ref_directory.h"
#include "storage/base/sync.h"
#include "storage/file_system.h"
#include "storage/id128.h"
#include "storage/kv/metadata_store.h"
#include "txn/scrub.h"
#include "wal/lsn.h"

namespace repotxn::txn {

inline constexpr absl::string_view kFileChecksumPrefix = "m/sum/";

class FileChecksums {
 public:
  // On a node of a cluster, copies and repairs replace files unnoticed. Its checksums are only
  // hints, which name the file once the inventory has shown that the refs are wrong.
  FileChecksums(storage::FileSystem* fs, storage::MetadataStore* metadata, bool are_hints = false)
      : fs_(fs), metadata_(metadata), are_hints_(are_hints) {}

  bool are_hints() const { return are_hints_; }

  // Drops the rows unless they were written with this applied position.
  absl::Status DropUnlessAt(wal::Lsn applied);

  // No content: the file was removed.
  void NoteWritten(const RepositoryId& id, absl::string_view path,
                   std::optional<absl::string_view> content);
  // For many sorted paths, most of which never had a file.
  absl::Status NoteRemoved(const RepositoryId& id, const std::vector<std::string>& paths);
  // `directory` and everything below it.
  absl::Status NoteTreeRemoved(const RepositoryId& id, absl::string_view directory);
  void NotePurged(const RepositoryId& id);
  void NoteSummary(const RepositoryId& id, const refs::BulkSummary& summary);
  // Nothing if there is none, or its row cannot be read.
  std::optional<refs::BulkSummary> SummaryOf(const RepositoryId& id);
  // False if the file is known to have had other content.
  absl::StatusOr<bool> Matches(const RepositoryId& id, absl::string_view path,
                               absl::string_view content);
  // Marks a repository in which recovery replays changes of refs, until its next batch. Marks only
  // rise.
  using Replayed = refs::RefDirectory::Replayed;
  void NoteReplayed(const RepositoryId& id, Replayed replayed);
  void ForgetReplayed(const RepositoryId& id);
  Replayed ReplayedIn(const RepositoryId& id) const;

  // Returns each file that is missing or changed. A file without a checksum gets one, and with
  // `accept` so does a changed one. The repository must be materialized.
  absl::StatusOr<std::vector<FileDamage>> Compare(const RepositoryId& id, bool accept);
  // The same comparison by file name, without recording anything. Without the latch, a file that is
  // being written may be reported.
  enum class Difference : uint8_t { kMissing, kChanged, kUnrecorded };
  absl::StatusOr<std::map<std::string, Difference>> Differences(const RepositoryId& id);
  // Those of `differences` that are damage.
  static std::vector<FileDamage> DamageOf(const std::map<std::string, Difference>& differences);

  // The files of the refs among them. Empty if they cannot be read.
  std::vector<FileDamage> ChangedRefFiles(const RepositoryId& id);

  // Adds the rows for `applied` to `batch`. Call NoteStored() once the batch is durable.
  absl::Status AddRows(wal::Lsn applied, storage::MetadataBatch* batch);
  void NoteStored(const storage::MetadataBatch& batch);
  size_t unstored_count() const;

 private:
  // By row key. An empty value stands for a removed file.
  using Checksums = std::map<std::string, std::string>;

  // Empty if there is none.
  absl::StatusOr<std::string> ValueOf(const std::string& key);
  absl::StatusOr<Checksums> Recorded(const RepositoryId& id);
  absl::Status ReadDirectory(const storage::StorePath& directory, const std::string& key,
                             Checksums* found);

  storage::FileSystem* const fs_;
  storage::MetadataStore* const metadata_;
  const bool are_hints_;
  mutable storage::Mutex mutex_{storage::MutexRank::kLeaf};
  Checksums unstored_ ABSL_GUARDED_BY(mutex_);
  std::map<RepositoryId, Replayed> replayed_ ABSL_GUARDED_BY(mutex_);
  std::set<RepositoryId> purged_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_FILE_CHECKSUMS_H_
