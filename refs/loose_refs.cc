// Layout of a loose ref.
//
//   file   = hex [space *byte] / "ref:" *space name *space
//   hex    = 40 or 64 digits, by the repository's object format
//   space  = blank / tab / carriage return / newline
//
// What is written: "<hex>\n" or "ref: <name>\n". A file of zeros, an empty one and the zero id are
// damage: they are what a power cut leaves behind a writer that did not sync.
//
// Crash argument. The file is never created in place: it is renamed in from outside the repository,
// so a reader meets the old content or the new one, and redo overwrites it without looking at it.
#include "refs/loose_refs.h"

#include <algorithm>
#include <utility>

#include "absl/strings/match.h"
#include "refs/ref_error.h"
#include "storage/base/check.h"
#include "storage/base/errno_status.h"
#include "storage/fs/tree_walk.h"
#include "storage/status_macros.h"

namespace repotxn::refs {
namespace {

constexpr absl::string_view kSymbolicStart = "ref:";
constexpr absl::string_view kRefsRoot = "refs";

bool IsSpace(char byte) { return byte == ' ' || byte == '\t' || byte == '\n' || byte == '\r'; }

absl::Status Damaged(absl::string_view path, absl::string_view rule) {
  return RefFileDamageError({std::string(path), 0, std::string(rule)});
}

absl::StatusOr<RefValue> ParseSymbolic(absl::string_view target, absl::string_view path) {
  while (!target.empty() && IsSpace(target.front())) target.remove_prefix(1);
  while (!target.empty() && IsSpace(target.back())) target.remove_suffix(1);
  auto name = RefName::Parse(target);
  if (!name.ok() || name->IsHead()) return Damaged(path, "malformed target of a symbolic ref");
  return RefValue::Symbolic(std::move(name).value());
}

// Lists the loose refs that have a prefix.
class LooseRefWalk {
 public:
  LooseRefWalk(storage::FileSystem& fs, const storage::StorePath& repository,
               absl::string_view prefix, ObjectFormat format)
      : fs_(fs), repository_(repository), prefix_(prefix), format_(format) {}

  absl::StatusOr<LooseRefListing> Run() {
    const std::string start = StartDirectory();
    if (start != kRefsRoot && DirectoryFault(start)) return LooseRefListing();
    REPOTXN_ASSIGN_OR_RETURN(const storage::StorePath root, repository_.Child(start));
    storage::TreeWalk walk(
        fs_, root,
        {.vanished = storage::Vanished::kMissingOrReplaced, .needs_root = start == kRefsRoot});
    while (walk.Next()) {
      const std::string name = start + "/" + walk.relative();
      if (walk.kind() == storage::FileKind::kDirectory) {
        if (!ConsiderDirectory(name)) walk.Prune();
      } else if (absl::StartsWith(name, prefix_)) {
        REPOTXN_RETURN_IF_ERROR(TakeFile(name, walk.kind()));
      }
    }
    REPOTXN_RETURN_IF_ERROR(walk.status());
    std::sort(listing_.refs.begin(), listing_.refs.end(),
              [](const NamedRef& a, const NamedRef& b) { return a.name < b.name; });
    std::sort(listing_.faults.begin(), listing_.faults.end(),
              [](const RefFault& a, const RefFault& b) { return a.name < b.name; });
    return std::move(listing_);
  }

 private:
  // The deepest directory that holds every name with the prefix.
  std::string StartDirectory() const {
    if (!absl::StartsWith(prefix_, "refs/")) return std::string(kRefsRoot);
    return std::string(prefix_.substr(0, prefix_.rfind('/')));
  }

  // A directory may be named what a ref may not (refs/heads, a trailing dot): judged is a ref in
  // it.
  static std::optional<RefNameFault> DirectoryFault(absl::string_view directory) {
    return FindRefNameFault(std::string(directory) + "/x");
  }

  // Returns whether the directory may hold such refs.
  bool ConsiderDirectory(const std::string& name) {
    const std::string inside = name + "/";
    if (!absl::StartsWith(inside, prefix_) && !absl::StartsWith(prefix_, inside)) return false;
    const auto fault = DirectoryFault(name);
    if (fault) listing_.faults.push_back(RefFault{name, RefNameError(name, fault->offset, fault->rule)});
    return !fault;
  }

  absl::Status TakeFile(const std::string& text, storage::FileKind kind) {
    auto name = RefName::Parse(text);
    if (!name.ok()) {
      listing_.faults.push_back(RefFault{text, name.status()});
      return absl::OkStatus();
    }
    if (kind != storage::FileKind::kRegular) {
      listing_.faults.push_back(RefFault{text, Damaged(text, "not a regular file")});
      return absl::OkStatus();
    }
    auto value = ReadLooseRef(fs_, repository_, *name, format_);
    if (absl::IsDataLoss(value.status())) {
      listing_.faults.push_back(RefFault{text, value.status()});
      return absl::OkStatus();
    }
    REPOTXN_RETURN_IF_ERROR(value.status());
    if (value->is_absent()) return absl::OkStatus();  // Vanished since it was listed.
    listing_.refs.push_back(NamedRef{std::move(name).value(), std::move(value).value()});
    return absl::OkStatus();
  }

  storage::FileSystem& fs_;
  const storage::StorePath& repository_;
  const absl::string_view prefix_;
  const ObjectFormat format_;
  LooseRefListing listing_;
};

}  // namespace

absl::StatusOr<RefValue> ParseLooseRef(absl::string_view content, ObjectFormat format,
                                       absl::string_view path) {
  if (content.empty()) return Damaged(path, "empty file");
  if (absl::StartsWith(content, kSymbolicStart)) {
    return ParseSymbolic(content.substr(kSymbolicStart.size()), path);
  }
  const size_t digits = 2 * ObjectIdBytes(format);
  const auto oid = ObjectId::FromHex(content.substr(0, digits), format);
  if (!oid.ok() || (content.size() > digits && !IsSpace(content[digits]))) {
    return Damaged(path, "neither an object id nor a symbolic ref");
  }
  if (oid->IsZero()) return Damaged(path, "zero object id");
  return RefValue::Object(*oid);
}

std::string EncodeLooseRef(const RefValue& value) {
  REPOTXN_DCHECK(!value.is_absent());
  if (value.is_symbolic()) return "ref: " + value.target().text() + "\n";
  return value.oid().ToHex() + "\n";
}

absl::StatusOr<RefValue> ReadLooseRef(storage::FileSystem& fs, const storage::StorePath& repository,
                                      const RefName& name, ObjectFormat format) {
  REPOTXN_ASSIGN_OR_RETURN(const storage::StorePath path, repository.Child(name.view()));
  const auto content = storage::ReadFile(fs, path, kLooseRefBytesMax);
  if (storage::HasVanished(content.status())) return RefValue::Absent();
  if (absl::IsOutOfRange(content.status())) return Damaged(name.view(), "file too large");
  REPOTXN_RETURN_IF_ERROR(content.status());
  return ParseLooseRef(*content, format, name.view());
}

absl::StatusOr<LooseRefListing> ListLooseRefs(storage::FileSystem& fs,
                                              const storage::StorePath& repository,
                                              absl::string_view prefix, ObjectFormat format) {
  return LooseRefWalk(fs, repository, prefix, format).Run();
}

}  // namespace repotxn::refs
