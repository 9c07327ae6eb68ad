// A repository that arrives as a stream, in a scratch directory of its own:
//
//   repository/   the files of the stream
//   borrowed/     the object directories of its alternates
//   work/         an object snapshot in which Git runs, so that it never reads the stream's config
//
// A fault of the repository is kDataLoss, kFailedPrecondition or kInvalidArgument. Nothing is
// synced, and the caller removes the directory. Thread-compatible.
#ifndef REPOTXN_TXN_TRANSFER_UNPACKED_REPOSITORY_H_
#define REPOTXN_TXN_TRANSFER_UNPACKED_REPOSITORY_H_

#include <functional>
#include <set>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "objects/repack/object_packing.h"
#include "refs/ref_value.h"
#include "services/intake/ref_budget.h"
#include "services/scan/fsck_verdict.h"
#include "storage/file_system.h"
#include "storage/ref_format.h"

namespace repotxn::txn {

class UnpackedRepository {
 public:
  // A pack with .idx and .rev files.
  struct Pack {
    std::string name;         // "pack-<checksum>"
    storage::StorePath stem;  // The path of its files without their suffixes.
    bool is_joined = false;   // Much of it is loose objects, which were packed without their paths.
  };

  // The format in `packing` is ignored.
  UnpackedRepository(storage::FileSystem* fs, const storage::StorePath& scratch,
                     objects::ObjectPackingOptions packing);

  const storage::StorePath& directory() const { return directory_; }

  // Reads the formats and `shallow`. Call it first, once the stream has ended.
  absl::Status LoadFormats();
  // After an error there are no refs. They are first added to `budget`, if there is one, and are
  // not loaded if they exceed it.
  absl::Status LoadRefs(RefBudget* budget = nullptr);
  ObjectFormat format() const { return packing_.format; }
  RefFormat ref_format() const { return ref_format_; }
  // Sorted by name, so HEAD is first.
  const std::vector<refs::NamedRef>& refs() const { return refs_; }
  const std::string& shallow() const { return shallow_; }
  // The objects of the refs, sorted and distinct.
  std::vector<ObjectId> Tips() const;
  // Takes refs other than HEAD out of refs(). Their files stay.
  void ForgetRefs(const std::set<std::string>& names);

  // Makes the config that of a bare repository, without extensions that only restate a default.
  absl::Status AdaptConfig();
  const std::string& config() const { return config_; }
  absl::Status ReplaceConfig(std::string text);
  // Removes all files but the refs, the objects and `shallow`, and writes a `config` that only
  // declares the formats.
  absl::Status RemoveOtherFiles();
  // Lets CompleteObjects() hash the streamed pack without parsing its objects. kInvalidArgument if
  // the stream has other objects.
  absl::Status AcceptUnparsableObjects();
  // Indexing hashes that pack. Any other object would be believed to be what its name says.
  absl::Status CheckHasOnlyUnindexedPack() const;
  // Gives every pack a current index, and copies the borrowed objects that the refs reach.
  absl::Status CompleteObjects();
  // Hashes its own objects, whatever its config says. Requires CompleteObjects().
  absl::StatusOr<FsckVerdict> Fsck();
  // Replaces its own objects by a new pack of those that the refs reach, which Git hashes and
  // parses. Requires CompleteObjects(). After an error the objects cannot be used.
  absl::Status DropUnreachableObjects();
  // Visits its own objects, some of them more than once. Requires CompleteObjects().
  absl::Status ForEachObject(const std::function<absl::Status(const ObjectId&)>& visit) const;
  // Checks that everything the refs reach is there, down to what `known` reaches. Requires
  // CompleteObjects().
  absl::Status CheckConnected(const std::vector<ObjectId>& known = {});
  // Returns packs that hold all its objects except `left_out`, which is sorted. Loose objects and
  // the smallest of many packs are packed anew. The caller must have verified the packs and their
  // indexes.
  absl::StatusOr<std::vector<Pack>> CollectPacks(const std::vector<ObjectId>& left_out);

 private:
  absl::StatusOr<std::vector<std::string>> PackStems() const;
  absl::Status UpgradeIndex(const std::string& stem);
  absl::Status IndexStreamedPack();
  absl::Status CopyBorrowedObjects();
  // Packs what the refs reach, except for the objects in the directories `except`.
  absl::StatusOr<std::string> PackReached(const std::vector<storage::StorePath>& except);
  absl::Status WalkFromRefs(const objects::WalkVisitor& visit,
                            const std::vector<ObjectId>& known = {});
  absl::Status TakeFromWork(const std::string& pack);
  absl::StatusOr<Pack> AddReverseIndex(const std::string& stem);

  storage::FileSystem* const fs_;
  const storage::StorePath directory_;
  const storage::StorePath borrowed_;
  const storage::StorePath work_;
  objects::ObjectPackingOptions packing_;
  RefFormat ref_format_ = RefFormat::kFiles;
  std::vector<refs::NamedRef> refs_;
  std::string config_;
  std::string shallow_;
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_TRANSFER_UNPACKED_REPOSITORY_H_
