// What a path in a Git directory is, and the names of the files of a pack.
//
// Only the name is judged: nothing is read, and a directory is classified like a file of its name.
// Paths are relative to the Git directory. <hex> is 40 or 64 lower-case digits.
//
// Nothing here fails. Thread-safe (pure). The views in a result point into the argument.
#ifndef REPOTXN_OBJECTS_FORMAT_GIT_PATH_H_
#define REPOTXN_OBJECTS_FORMAT_GIT_PATH_H_

#include <cstdint>
#include <optional>
#include <string>

#include "absl/strings/string_view.h"
#include "storage/object_id.h"

namespace repotxn::objects {

// The part of a Git directory that a path lies in. Its first component decides.
enum class PathArea : uint8_t {
  kObjects,   // objects
  kRefs,      // HEAD, packed-refs and refs
  kReftable,  // reftable, which holds ordinary files unless the repository has that ref format
  kReflogs,   // logs
  kGitState,  // FETCH_HEAD and gc.pid, which Git rewrites in place
  kHooks,     // hooks and custom_hooks
  kOther,
};

enum class PathKind : uint8_t {
  // objects/pack/<stem><suffix>. Git reads a pack under any stem, even one that looks temporary.
  kPack,
  kPackIndex,
  kReverseIndex,
  kCruftTimes,
  kPackBitmap,
  kKeep,
  kPromisor,

  kLooseObject,
  kAlternates,
  kHttpAlternates,
  kMultiPackIndex,
  kMultiPackPart,   // objects/pack/multi-pack-index-<hex>.bitmap and .rev
  kMultiPackChain,  // objects/pack/multi-pack-index.d and everything below it
  kCommitGraph,
  kCommitGraphChain,
  kCommitGraphLayer,
  kTemporary,     // in objects: an unfinished file, or a quarantine and everything below it
  kObjectsOther,  // objects, its directories and the rest, such as objects/info/packs

  kHead,
  kPackedRefs,
  kLooseRef,  // refs and everything below it; the name need not be valid
  kReftable,  // reftable and everything below it
  kReflog,    // logs and everything below it

  kLock,      // gc.pid, and <name>.lock in every area but kHooks
  kHookLock,  // <name>.lock among hooks, such as Gemfile.lock. It is data, since Git locks no hook.
  kFetchHead,
  kLeftover,  // gc.log and packed-refs.new, which a Git command that failed leaves behind
  kOrdinary,
};

struct GitPath {
  PathKind kind = PathKind::kOrdinary;
  // The stem of a file of a pack; otherwise empty.
  absl::string_view pack = {};
  // Set if the name has a hash where Git puts one: pack-<hex>, a loose object, a layer or a part.
  std::optional<ObjectFormat> format = {};
  // Whether the name looks temporary. Besides kTemporary, that is true of a file of a pack that
  // still has the name it was written under, and of an ordinary tmp_* at the top.
  bool is_temporary = false;
};

inline constexpr absl::string_view kPackDirectory = "objects/pack";
inline constexpr absl::string_view kMultiPackIndex = "objects/pack/multi-pack-index";
inline constexpr absl::string_view kCommitGraph = "objects/info/commit-graph";
inline constexpr absl::string_view kCommitGraphs = "objects/info/commit-graphs";
inline constexpr absl::string_view kCommitGraphChain =
    "objects/info/commit-graphs/commit-graph-chain";

PathArea AreaOfPath(absl::string_view path);
GitPath ClassifyPath(absl::string_view path);
// The same for a path that is relative to an object directory, or to its pack directory.
GitPath ClassifyInObjects(absl::string_view path);
GitPath ClassifyInPacks(absl::string_view path);

// Whether the last component is named like a lock file. No transaction writes such a path.
bool HasLockSuffix(absl::string_view path);
// Whether an entry of an object directory has the name of a directory of loose objects.
bool IsFanOutName(absl::string_view name);
// The format of <hex>, and of pack-<hex>. Nothing for any other text.
std::optional<ObjectFormat> FormatOfHash(absl::string_view hex);
std::optional<ObjectFormat> FormatOfPackName(absl::string_view pack);

// The files that every pack of a store has, and those of a cruft pack, in the order in which they
// are put in place. The index comes last, because Git takes a pack for complete when it sees one.
inline constexpr PathKind kPackFiles[] = {PathKind::kPack, PathKind::kReverseIndex,
                                          PathKind::kPackIndex};
inline constexpr PathKind kCruftPackFiles[] = {PathKind::kPack, PathKind::kReverseIndex,
                                               PathKind::kCruftTimes, PathKind::kPackIndex};

// Whether `kind` is a file of a pack that ends in a checksum. Keep and promisor files have none.
constexpr bool IsPackContent(PathKind kind) { return kind <= PathKind::kPackBitmap; }

// These require that `kind` is one of the files of a pack.
constexpr absl::string_view PackSuffix(PathKind kind) {
  constexpr absl::string_view kByKind[] = {".pack",   ".idx",  ".rev",     ".mtimes",
                                           ".bitmap", ".keep", ".promisor"};
  return kByKind[static_cast<size_t>(kind)];
}
std::string PackFileName(absl::string_view pack, PathKind kind);  // <pack><suffix>
std::string PackFilePath(absl::string_view pack, PathKind kind);  // objects/pack/<pack><suffix>

// The path of the commit-graph layer with this hash.
std::string LayerPath(absl::string_view hash);

}  // namespace repotxn::objects

#endif  // REPOTXN_OBJECTS_FORMAT_GIT_PATH_H_
