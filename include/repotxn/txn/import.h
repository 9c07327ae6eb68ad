// Copies repositories into a store while it serves, on one node or in a cluster.
//
// A repository travels as a repository stream. Imports::Import()
// takes one stream; ImportDirectory() and ImportTree() make the streams from a file system, and may
// run on another machine. To copy a repository between two stores:
//
//   REPOTXN_ASSIGN_OR_RETURN(const auto exported, OpenExport(from, path, {}));  // txn/export.h
//   REPOTXN_ASSIGN_OR_RETURN(const ImportReport report,
//                            to.imports()->Import(path, exported->source(), {}));
//   REPOTXN_RETURN_IF_ERROR(report.ToStatus());
//
// Durability: an import is one transaction. A repository that is reported as imported is durable.
// After a crash it is either complete or as it was, and opening the store removes temporary files.
//
// Thread-safe.
#ifndef REPOTXN_TXN_IMPORT_H_
#define REPOTXN_TXN_IMPORT_H_

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "../storage/file_system.h"
#include "../storage/id128.h"
#include "../storage/object_id.h"
#include "../storage/progress.h"
#include "../storage/ref_format.h"
#include "../storage/wait_limit.h"
#include "../txn/adoption.h"
#include "../txn/object_staging.h"
#include "../txn/repository_path.h"
#include "../wal/lsn.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"

namespace repotxn::txn {

class Transaction;

enum class ImportMode : uint8_t {
  kImport,
  kDryRun,     // Does everything except the commit.
  kCheckPath,  // Only checks that the path is free or has the same refs. Needs no objects.
};

struct ImportOptions {
  ImportMode mode = ImportMode::kImport;
  // Repositories of the store that the new one borrows from, in order.
  std::vector<RepositoryPath> lenders{};
  // For the log.
  std::string actor{};
  std::string origin{};
  // Stages more changes, such as keys, in the transaction that creates the repository. May be
  // called more than once.
  std::function<absl::Status(Transaction&, const RepositoryId&)> also_stage{};
  storage::ProgressCallback progress{};
  storage::CancellationToken cancellation{};
  // The ref format of the new repository, if it is not to be that of the source. If either is
  // reftable and Git is older than 2.45, the repository is refused.
  std::optional<RefFormat> ref_format{};
  // The stream is a repository that a store has held. Its objects must be intact and complete, but
  // whatever else would refuse an import is kept, with a note.
  bool is_restore = false;
  // Leaves out the files, settings and refs that would refuse the import, and another server's
  // hooks, and lists them in ImportReport::left_out. Never leaves out the branch that HEAD names.
  bool leaves_out = false;
  // Records what was imported in the repository's keys below "repotxn/import/". Without that record
  // an update cannot tell which side changed a ref, and only creates and fast-forwards refs.
  bool keeps_record = false;
  // If the path has a repository, applies to it what changed in the source since the last import,
  // and keeps what changed only in the store. If both changed the same ref or file, or they share
  // no history, the verdict is kPathTaken and nothing changes. Implies `keeps_record`.
  bool updates = false;
  // Lets the source win in both of those cases.
  bool overwrites = false;
  // The stream has only the objects that ImportReport::needs asked for.
  bool is_incremental = false;
  // Identifies the source in the record. If it differs from that of the last import, an update
  // needs `overwrites` to rewind or delete a ref, or to replace or delete a file. May be empty.
  std::string source_id{};
  // The sender is not trusted with this process's account. A hook, an executable file, or a setting
  // that names a program or an outside path refuses the import, unless the repository already has
  // it.
  bool is_confined = false;
};

enum class ImportVerdict : uint8_t {
  kImported,
  kImportable,  // The result of a dry run or path check that found no obstacle.
  // The path has a repository with the same refs and HEAD, which was not changed. If there are no
  // refs it also has all the objects; a path check cannot tell that, and says kImportable.
  kAlreadyThere,
  kPathTaken,
  kRefused,
};

// An update needs the objects that `wanted` reaches and `known` does not.
struct ImportNeeds {
  std::vector<ObjectId> wanted;
  std::vector<ObjectId> known;
};

struct ImportReport {
  std::string source;  // The directory; empty if only a stream was given.
  std::string path;
  ImportVerdict verdict = ImportVerdict::kRefused;
  RepositoryId id;  // Zero unless kImported or kAlreadyThere.
  wal::Lsn lsn;     // Zero unless kImported.
  ObjectFormat format = ObjectFormat::kSha1;
  int64_t objects = 0;
  int64_t refs = 0;
  std::vector<std::string> lenders;
  // Why it was not imported. Each reason includes a remedy.
  std::vector<AdoptionFinding> refusals;
  // Links that were followed, files that were left out, settings that will have no effect.
  std::vector<AdoptionFinding> notes;
  RefFormat ref_format = RefFormat::kFiles;  // In the store.
  std::vector<AdoptionFinding> left_out{};
  // Whether this was an update of an existing repository. Then `objects` counts the new ones, and
  // kAlreadyThere means that it was up to date.
  bool is_update = false;
  int64_t changed_refs = 0;
  int64_t changed_files = 0;
  // The answer to the path check of an update. Unset if the store needs all objects.
  std::optional<ImportNeeds> needs{};

  // OK for kImported, kImportable and an update that had nothing to do; kFailedPrecondition for
  // kRefused; otherwise kAlreadyExists.
  absl::Status ToStatus() const;
};

// Owned by the store: see Store::imports().
class Imports {
 public:
  virtual ~Imports() = default;

  // Reads a repository stream to its end, verifies the repository by the rules of adoption, and
  // creates it at `path`. Trusts nothing in the stream. Only an update changes a repository.
  // A repository that cannot be imported is a verdict, not an error.
  //
  // Errors: kInvalidArgument for a malformed or incomplete stream; kResourceExhausted; kCancelled;
  // those of `stream` and of Transaction::Commit(). kUnknown if the outcome of the commit is: call
  // again, and the verdict is kAlreadyThere if it succeeded.
  virtual absl::StatusOr<ImportReport> Import(const RepositoryPath& path, const ByteSource& stream,
                                              const ImportOptions& options) = 0;
};

struct DirectoryImportOptions {
  bool dry_run = false;
  // Follows every symbolic link. Otherwise a link may leave the repository only for objects, refs
  // and hooks, so that a repository cannot pull in other files of the user who imports it.
  bool follows_all_links = false;
  // Called with each report as soon as it is final.
  std::function<void(const ImportReport&)> on_report{};
  storage::ProgressCallback progress{};
  storage::CancellationToken cancellation{};
  std::optional<RefFormat> ref_format{};  // These five are as in ImportOptions.
  bool leaves_out = false;
  bool keeps_record = false;
  bool updates = false;
  bool overwrites = false;
  // An update runs Git in a few small files below this directory, to pack the new objects. Without
  // one, it sends all objects and says so in a note.
  std::string scratch_directory{};
};

// Imports the repository in `directory`, which is bare, a work tree or its `.git`. The copy has the
// borrowed objects that its refs need, and no alternates.
//
// `host` is rooted where absolute links and alternates start, normally at "/", and `directory` is
// relative to that root. Nothing in `host` is written. `target` may forward to a remote store.
//
// Errors: kNotFound if `directory` does not exist; those of Imports::Import().
absl::StatusOr<ImportReport> ImportDirectory(storage::FileSystem& host,
                                             const std::string& directory,
                                             const RepositoryPath& path, Imports& target,
                                             const DirectoryImportOptions& options);

// Imports every repository below `directory`, each in a transaction of its own, at its relative
// path below `group` (which may be empty). A repository that borrows from others in the tree is
// linked to them. An error with one repository is reported as its refusal.
//
// Errors: kNotFound if `directory` does not exist or has no repositories; kInvalidArgument for a
// malformed `group`; kCancelled and kUnauthenticated, after which the repositories that were
// reported as imported stay.
absl::StatusOr<std::vector<ImportReport>> ImportTree(storage::FileSystem& host,
                                                     const std::string& directory,
                                                     const std::string& group, Imports& target,
                                                     const DirectoryImportOptions& options);

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_IMPORT_H_
