// Brings the refs of some repositories whole during a store copy (services/replica/copy_files.h):
// private to txn/.
//
// Nodes have different tables for the same refs, so their files can be neither compared nor mixed.
// If any voter lists such files for a repository, all of its ref storage (refs/ref_storage.h) comes
// from one node. The rules are those for single files, applied to the loaded refs.
//
// Thread-compatible. The pointers must outlive it.
#ifndef REPOTXN_TXN_REPLICATION_COPY_REFS_H_
#define REPOTXN_TXN_REPLICATION_COPY_REFS_H_

#include <map>
#include <set>
#include <string>
#include <vector>

#include "absl/functional/function_ref.h"
#include "services/replica/copy_session.h"
#include "storage/kv/metadata_store.h"

namespace repotxn::txn {

class RefCopier {
 public:
  // `catalogue` holds the source's rows.
  RefCopier(storage::FileSystem* fs, storage::MetadataStore* catalogue)
      : fs_(fs), catalogue_(catalogue) {}

  // Call it for the source first. A node that is no voter can only object.
  void AddListing(CopySession* node, bool is_voter, const std::vector<CopiedItem>& items);
  // The repositories whose refs come whole, and whether `path` is part of those refs.
  const std::set<RepositoryId>& repositories() const { return whole_; }
  bool Covers(const storage::StorePath& path) const;

  // Whether `nodes` nodes have listed the repository, and all have the same sound refs. Their files
  // may still differ after a migration. Downloads all of them the first time.
  bool AreRefsEqual(const RepositoryId& id, size_t nodes);

  struct Choice {
    CopySession* node = nullptr;  // Null if no voter has the refs.
    absl::Status damage;          // Not OK if every voter's are damaged.
    bool is_tied = false;         // No more nodes agree with the choice than disagree.
    bool is_opposed = false;      // Some node disagrees.
    bool equals_own = false;      // This node has the same refs already.
    int64_t files_sent = 0, files_kept = 0;
  };
  // Downloads versions into staging/ until one has a majority. With `source_decides`, the source's
  // is taken unless it is damaged. Errors: those of the disk and of the nodes.
  absl::StatusOr<Choice> Choose(const RepositoryId& id, bool source_decides);
  // Replaces this node's ref storage by the last choice. `keep` may move an old file away first.
  // Not synced.
  absl::Status Install(const RepositoryId& id, const Choice& choice,
                       absl::FunctionRef<absl::Status(const storage::StorePath&)> keep);

 private:
  struct Listing {
    CopySession* node = nullptr;
    bool is_voter = false;
    std::map<RepositoryId, std::vector<CopiedItem>> items;
  };
  // Downloads the node's ref storage and returns DigestOf() it. kNotFound if the node no longer has
  // the repository.
  absl::StatusOr<std::string> Fetch(const Listing& listing, const RepositoryId& id, Choice* counts);
  absl::Status FetchFile(CopySession* node, const CopiedItem& item, const storage::StorePath& to,
                         Choice* counts);
  // Depends only on names and values. kDataLoss if the refs are damaged.
  absl::StatusOr<std::string> DigestOf(const RepositoryId& id, const storage::StorePath& directory);
  storage::StorePath StagedFor(const CopySession* node) const;

  storage::FileSystem* const fs_;
  storage::MetadataStore* const catalogue_;
  std::vector<Listing> listings_;
  std::set<RepositoryId> whole_;
  std::set<RepositoryId> equal_;
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_REPLICATION_COPY_REFS_H_
