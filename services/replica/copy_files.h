// Brings repositories/ up to date during a store copy (services/replica/store_copy.h): private to
// txn/.
//
// The source may be damaged, so other nodes serve as witnesses. A witness whose checkpoint is not
// older than the source's is a voter: redo reaches the same state from its files as from the
// source's, and they can be mixed freely.
//
//   - A file is verified before it replaces anything. If it fails, the other nodes are tried.
//   - A file that the source lacks and a voter has is copied.
//   - Of a file without a checksum, the most common version is taken; this node's counts too.
//   - If no version is the most common, the repository becomes disputed
//     (services/scan/disputes.h).
//   - A source that the operator chose wins ties, and decides disputes from earlier copies.
//   - A file that is damaged everywhere is reported. It does not stop the copy.
//   - Local files that might be the last good copy are moved to `backup` instead of being deleted.
//   - Refs whose files cannot be mixed come whole from one node (services/replica/copy_refs.h).
//
// Thread-compatible. The pointers must outlive it.
#ifndef REPOTXN_TXN_COPY_FILES_H_
#define REPOTXN_TXN_COPY_FILES_H_

#include <functional>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "services/replica/copy_refs.h"
#include "services/replica/copy_session.h"
#include "services/scan/scrub_records.h"
#include "storage/kv/metadata_store.h"

namespace repotxn::txn {

class FileCopier {
 public:
  struct Options {
    bool is_source_chosen = false;
    bool keeps_history = false;  // This node may have commits that no other node has.
    // These repositories are complete already, and are left alone.
    const std::set<RepositoryId>* done = nullptr;
    // Called before each file, with the repository that it is in or zero. An error ends the copy.
    std::function<absl::Status(const RepositoryId&)> before_file;
  };
  // `catalogue` holds the source's rows.
  FileCopier(storage::FileSystem* fs, storage::MetadataStore* catalogue, CopySession* source,
             storage::StorePath backup, Options options)
      : fs_(fs),
        catalogue_(catalogue),
        backup_(std::move(backup)),
        options_(std::move(options)),
        voters_{source},
        refs_(fs, catalogue) {}

  struct Witness {
    CopySession* session = nullptr;
    bool is_current = false;  // Has the source's log, up to the source's position at least.
  };
  struct Result {
    int64_t files_sent = 0;
    int64_t files_kept = 0;
    ScrubRecords::DamageMap damage;
    std::set<CopySession*> used;  // The nodes whose files were taken.
    // One of them stopped holding its refs before they were all taken. Then a migration on that
    // node may have spoiled the copy.
    bool has_unheld_refs = false;
  };
  // Call once. `disputes` are those of any node. Durable on success. Errors: those of the disk and
  // of the source.
  absl::StatusOr<Result> Run(const std::vector<Witness>& witnesses,
                             std::set<RepositoryId> disputes);

 private:
  // Whether the source alone decides on the repository's plain files.
  bool SourceDecides(const RepositoryId& id) const;
  absl::Status Dispute(const RepositoryId& id);
  absl::Status DisputeFilesOnlyOn(CopySession* node);
  // Call before the version of `path` on `origin` is accepted; `local` holds it. The `damaged`
  // nodes have no say.
  absl::Status DisputeIfTied(const storage::StorePath& path, const storage::StorePath& local,
                             const CopySession* origin, const std::string& own_digest,
                             const std::set<CopySession*>& damaged);
  absl::Status AddVoter(CopySession* witness);
  void AddMissingPackFiles();
  absl::Status RemoveOthers(const storage::StorePath& directory);
  absl::Status Bring(const CopiedItem& item);
  absl::Status BringRefs(const RepositoryId& id);
  absl::Status BringFile(const CopiedItem& item, bool exists);
  // The nodes to ask for a file, best first, each with its digest if that is known.
  using Candidates = std::vector<std::pair<CopySession*, std::string>>;
  Candidates Rank(const CopiedItem& item, absl::string_view name, const std::string& own_digest);
  absl::Status Install(const storage::StorePath& from, const storage::StorePath& to,
                       bool keeps_old);
  absl::Status MoveToBackup(const storage::StorePath& path);
  // Deletes the packs and loose objects in the backup whose objects are all in the copy.
  absl::Status PruneBackup();
  bool KeepsPlainFiles(const RepositoryId& id) const;

  storage::FileSystem* const fs_;
  storage::MetadataStore* const catalogue_;
  const storage::StorePath backup_;
  const Options options_;
  std::set<RepositoryId> old_disputes_;  // Of any node, from before this copy.
  std::set<RepositoryId> new_disputes_;
  std::vector<CopySession*> voters_;  // The source is first.
  std::vector<CopySession*> others_;  // Only good for files that are named after their content.
  RefCopier refs_;
  std::map<storage::StorePath, CopiedItem> wanted_;
  std::vector<storage::StorePath> backed_up_;
  Result result_;
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_COPY_FILES_H_
