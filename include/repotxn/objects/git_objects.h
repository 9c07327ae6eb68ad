// Commits, trees and tags as values, and their encodings. Text is never converted or trimmed when
// it is written. The functions are thread-safe.
#ifndef REPOTXN_OBJECTS_GIT_OBJECTS_H_
#define REPOTXN_OBJECTS_GIT_OBJECTS_H_

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "../objects/object_type.h"
#include "../storage/object_id.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"

namespace repotxn::objects {

// The largest object that a transaction reads or writes.
inline constexpr int64_t kObjectBytesMax = 128 << 20;

struct Identity {
  std::string name = {};
  std::string email = {};
  int64_t time = 0;  // seconds since the Unix epoch
  std::string timezone = "+0000";

  bool operator==(const Identity&) const = default;
};

// A header such as "encoding", "mergetag" or "gpgsig".
struct ExtraHeader {
  std::string name;
  std::string value;  // lines joined by '\n', without indentation or a final newline

  bool operator==(const ExtraHeader&) const = default;
};

struct Commit {
  ObjectId tree = {};
  std::vector<ObjectId> parents = {};
  Identity author = {};
  Identity committer = {};
  std::string message = {};  // by convention ends in a newline
  std::vector<ExtraHeader> extra_headers = {};

  bool operator==(const Commit&) const = default;
};

struct Tag {
  ObjectId target = {};
  ObjectType target_type = ObjectType::kCommit;
  std::string name = {};                // without "refs/tags/"
  std::optional<Identity> tagger = {};  // absent in very old tags; required in new ones
  std::string message = {};             // includes the signature, if any
  std::vector<ExtraHeader> extra_headers = {};

  bool operator==(const Tag&) const = default;
};

enum class EntryMode : uint32_t {
  kDirectory = 0040000,
  kFile = 0100644,
  kExecutable = 0100755,
  kSymlink = 0120000,
  kSubmodule = 0160000,  // names a commit of another repository
};

struct TreeEntry {
  std::string name;
  EntryMode mode = EntryMode::kFile;
  ObjectId oid = {};

  bool operator==(const TreeEntry&) const = default;
};

// Which commits a history lists. The choice and the order are those of `git rev-list`.
struct LogOptions {
  // Lists only the commits that change this file or directory. Renames are not followed.
  std::string path = {};
  int64_t limit = INT64_MAX;
  bool follows_first_parent = false;
  int64_t skip = 0;  // Leaves out so many before it lists the first.
  // Looks at no more commits, listed or not. It bounds the search for a path that seldom changes.
  int64_t visits_max = INT64_MAX;
  // Leaves out these commits and all that they reach, like ^ID. Those do not count as visits. Ids
  // that are empty or zero, as the old value of a new ref is, and trees and blobs exclude nothing.
  std::vector<ObjectId> exclude = {};
};

// How far a commit has moved away from another.
struct AheadBehind {
  int64_t ahead = 0;   // The commits that only it reaches.
  int64_t behind = 0;  // Those that only the other reaches.

  bool operator==(const AheadBehind&) const = default;
};

// A file, symbolic link or submodule that differs between two trees.
struct ChangedFile {
  // A change of the mode is kModified, even from a file to a link or a submodule.
  enum class Kind : uint8_t { kAdded, kDeleted, kModified, kRenamed };

  Kind kind = Kind::kModified;
  std::string path = {};
  std::string old_path = {};  // Only for kRenamed.
  // On the side that lacks the file, the id is empty and the mode is zero.
  ObjectId old_oid = {}, oid = {};
  EntryMode old_mode = {}, mode = {};
  // These are set only if lines were counted. A binary file has no lines.
  int64_t additions = 0, deletions = 0;
  bool is_binary = false;

  bool operator==(const ChangedFile&) const = default;
};

// A change to one path of a tree, such as "src/main.cc".
struct TreeEdit {
  enum class Kind : uint8_t { kPut, kSet, kRemove, kMove, kSetMode };

  // Writes `content` as a blob. Without `mode` it is a regular file, and executable if it replaces
  // an executable one.
  static TreeEdit Put(std::string path, std::string content, std::optional<EntryMode> mode = {});
  // Places an existing blob or tree, or a submodule's commit.
  static TreeEdit Set(std::string path, const ObjectId& oid, EntryMode mode);
  // Removes a file, or a directory with everything in it.
  static TreeEdit Remove(std::string path);
  // Moves a file or a directory to `path`, which must be free.
  static TreeEdit Move(std::string from, std::string path);
  // Makes an existing file or symlink a regular file, an executable or a symlink.
  static TreeEdit SetMode(std::string path, EntryMode mode);

  Kind kind = Kind::kPut;
  std::string path = {};
  std::string content = {};
  ObjectId oid = {};
  std::optional<EntryMode> mode = {};
  std::string from = {};
  // Without a `mode`, the content then does not replace a symlink or a submodule.
  bool keeps_kind = false;
};

// The parsers accept the irregular objects of old histories. Unreadable parts of an identity keep
// their defaults, a repeated author becomes an extra header, and modes are normalized as by
// `git ls-tree`. kDataLoss: the object's links cannot be read.
absl::StatusOr<Commit> ParseCommit(absl::string_view content, ObjectFormat format);
absl::StatusOr<Tag> ParseTag(absl::string_view content, ObjectFormat format);
absl::StatusOr<std::vector<TreeEntry>> ParseTree(absl::string_view content, ObjectFormat format);

// The content of the object; for a commit or tag, also the text to sign. FormatTree() sorts the
// entries. kInvalidArgument: a field is missing or cannot be encoded.
absl::StatusOr<std::string> FormatCommit(const Commit& commit, ObjectFormat format);
absl::StatusOr<std::string> FormatTag(const Tag& tag, ObjectFormat format);
absl::StatusOr<std::string> FormatTree(std::vector<TreeEntry> entries, ObjectFormat format);

// A hole: `referrer` names `missing`, which is nowhere.
struct MissingLink {
  ObjectId referrer;
  ObjectId missing;

  friend auto operator<=>(const MissingLink&, const MissingLink&) = default;
};

}  // namespace repotxn::objects

#endif  // REPOTXN_OBJECTS_GIT_OBJECTS_H_
