#include "objects/repack/object_packing.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "objects/child/git_errors.h"
#include "objects/error_detail.h"
#include "objects/format/git_path.h"
#include "objects/format/pack_index.h"
#include "objects/format/size_thresholds.h"
#include "objects/git_stream.h"
#include "objects/repack/rewrite_check.h"
#include "objects/write/pack_indexer.h"
#include "storage/log.h"
#include "storage/status_macros.h"

namespace repotxn::objects {
namespace {

using storage::StorePath;

// What a child that walks or packs says when it fails: its business is only to read.
absl::Status Failed(const GitResult& result, absl::string_view what, absl::string_view snapshot) {
  const absl::Status status = LocalGitFailureOr(result, "pack objects", absl::DataLossError(what));
  return WithDetail(status, "stderr", SanitisedErrors(result.errors, kErrorLinesMax, snapshot));
}

// Puts objects/pack of a snapshot back to the entries that it had `before`.
void RemoveNewPackFiles(storage::FileSystem& fs, const StorePath& snapshot, const std::vector<storage::DirectoryEntry>& before) {
  const StorePath directory = snapshot / kPackDirectory;
  for (const auto& entry : fs.List(directory).value_or(std::vector<storage::DirectoryEntry>())) {
    if (std::ranges::contains(before, entry.name, &storage::DirectoryEntry::name)) continue;
    const auto path = directory.Child(entry.name);
    // Staging is wiped at open, so a file that stays goes then.
    if (const absl::Status removed = path.ok() ? fs.Remove(*path) : path.status(); !removed.ok())
      storage::LogWarning(absl::StrCat("cannot remove a file of a failed packing: ", removed.message()));
  }
}

// Proves that the finished pack holds exactly the ids asked for.
absl::Status VerifyPack(storage::FileSystem& fs, const StorePath& snapshot,
                        const std::string& pack_name, const IdFile& ids, ObjectFormat format) {
  const StorePath path = snapshot / PackFilePath(pack_name, PathKind::kPackIndex);
  REPOTXN_ASSIGN_OR_RETURN(const auto index, PackIndex::OpenWhole(fs, path, format));
  const auto look_up = [&index](const ObjectId& oid) -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(const auto offset, index->Find(oid));
    if (offset) return absl::OkStatus();
    return WithDetail(absl::DataLossError("an object is damaged"), "oid", oid.ToHex());
  };
  REPOTXN_RETURN_IF_ERROR(ids.ForEach(format, look_up));
  if (index->count() == ids.count()) return absl::OkStatus();
  return absl::InternalError("pack does not contain exactly the requested objects");
}

absl::StatusOr<PackedObjects> PackAndCompare(storage::FileSystem& fs, const StorePath& snapshot, const IdFile& ids,
                                             const PacksInDirectory& sources, const ObjectPackingOptions& options) {
  REPOTXN_ASSIGN_OR_RETURN(const std::string absolute, fs.AbsolutePath(snapshot));
  REPOTXN_ASSIGN_OR_RETURN(const auto before, fs.List(snapshot / kPackDirectory));
  absl::Cleanup undo = [&] { RemoveNewPackFiles(fs, snapshot, before); };
  REPOTXN_ASSIGN_OR_RETURN(InputSource lines, ids.Lines());
  RunLimits limits;
  limits.timeout = options.timeout;
  const GitCommand command = PackCommand(absolute, absolute + "/objects/pack/pack", ids.count(), options);
  REPOTXN_ASSIGN_OR_RETURN(const GitResult result, RunGit(command, std::move(lines), limits));
  if (result.exit_code != 0) return Failed(result, "objects cannot be packed", absolute);
  REPOTXN_ASSIGN_OR_RETURN(const ObjectId checksum,
                           ObjectId::FromHex(absl::StripAsciiWhitespace(result.output), options.format));
  const std::string name = "pack-" + checksum.ToHex();
  REPOTXN_RETURN_IF_ERROR(
      CheckRewrittenPacks(fs, sources, {snapshot / "objects/pack", {name}}, options.format, options.cancellation));
  REPOTXN_RETURN_IF_ERROR(VerifyPack(fs, snapshot, name, ids, options.format));
  std::move(undo).Cancel();
  return PackedObjects{name, ids.count()};
}

}  // namespace

GitCommand CheckCommand(const std::string& snapshot, std::vector<std::string> arguments,
                        const ObjectPackingOptions& options) {
  GitCommand command;
  command.repository = snapshot;
  command.arguments = std::move(arguments);
  command.is_check = true;
  command.lock_fd = options.lock_fd;
  command.cancellation = options.cancellation;
  return command;
}

GitCommand PackCommand(const std::string& snapshot, const std::string& destination, int64_t objects,
                       const ObjectPackingOptions& options) {
  GitCommand command = CheckCommand(snapshot, {"pack-objects", "-q", "--delta-base-offset", destination}, options);
  command.settings = {"pack.windowMemory=256m", "pack.writeReverseIndex=true"};
  if (options.uses_one_core || !Reaches(objects, Threshold::kThreadedSearchObjects)) command.settings.emplace_back("pack.threads=1");
  if (options.big_file_threshold >= 0) command.settings.push_back(absl::StrCat("core.bigFileThreshold=", options.big_file_threshold));
  if (!options.searches_deltas) command.settings.emplace_back("pack.window=0");
  if (!options.reuses_entries) command.arguments.insert(command.arguments.begin() + 1, "--no-reuse-object");
  return command;
}

absl::StatusOr<PackedObjects> RewritePacks(storage::FileSystem& fs, const StorePath& snapshot, const IdFile& ids,
                                           const StorePath& directory, const std::vector<std::string>& sources,
                                           const ObjectPackingOptions& options) {
  if (ids.count() == 0) return PackedObjects();
  auto packed = PackAndCompare(fs, snapshot, ids, {directory, sources}, options);
  const absl::Status& status = packed.status();
  if (status.ok() || absl::IsCancelled(status) || absl::IsDeadlineExceeded(status) || absl::IsUnavailable(status)) {
    return packed;
  }
  // index-pack handles objects of any size, and gives the verdict on damage.
  return PackIdFile(fs, snapshot, ids, options);
}

absl::StatusOr<PackedObjects> PackIdFile(storage::FileSystem& fs, const StorePath& snapshot,
                                         const IdFile& ids, const ObjectPackingOptions& options) {
  PackedObjects packed;
  if (ids.count() == 0) return packed;
  REPOTXN_ASSIGN_OR_RETURN(const std::string absolute, fs.AbsolutePath(snapshot));
  REPOTXN_ASSIGN_OR_RETURN(const auto before, fs.List(snapshot / kPackDirectory));
  absl::Cleanup undo = [&] { RemoveNewPackFiles(fs, snapshot, before); };
  REPOTXN_ASSIGN_OR_RETURN(InputSource lines, ids.Lines());
  const GitCommand command = PackCommand(absolute, "--stdout", ids.count(), options);
  REPOTXN_ASSIGN_OR_RETURN(const std::unique_ptr<GitStream> packer,
                           GitStream::Start(command, std::move(lines), options.timeout));
  // The packer's failure is told apart from a bad pack: it is asked how it ended before the indexer
  // sees the end of its output.
  const auto source = [&](absl::Span<char> out) -> absl::StatusOr<size_t> {
    REPOTXN_ASSIGN_OR_RETURN(const size_t got, packer->Read(out));
    if (got > 0) return got;
    REPOTXN_ASSIGN_OR_RETURN(const GitResult result, packer->Finish());
    if (result.exit_code != 0) return Failed(result, "objects cannot be packed", absolute);
    return size_t{0};
  };
  PackIndexer::Options indexer;
  indexer.timeout = options.timeout;
  indexer.lock_fd = options.lock_fd;
  indexer.cancellation = options.cancellation;
  indexer.checks_links = options.checks_links;
  REPOTXN_ASSIGN_OR_RETURN(const PackIndexer::Result indexed,
                           PackIndexer(indexer).Index(absolute, options.format, source));
  if (indexed.is_empty) return absl::InternalError("generated pack is unexpectedly empty");
  REPOTXN_RETURN_IF_ERROR(VerifyPack(fs, snapshot, indexed.pack_name, ids, options.format));
  packed.pack_name = indexed.pack_name;
  packed.objects = ids.count();
  std::move(undo).Cancel();
  return packed;
}

absl::StatusOr<int64_t> MeasurePack(const std::string& snapshot, InputSource lines, int64_t objects, int64_t bytes_max,
                                    const ObjectPackingOptions& options) {
  REPOTXN_ASSIGN_OR_RETURN(const std::unique_ptr<GitStream> packer,
                           GitStream::Start(PackCommand(snapshot, "--stdout", objects, options), std::move(lines), options.timeout));
  std::vector<char> buffer(64 << 10);
  int64_t bytes = 0;
  for (size_t got = 1; got > 0; bytes += static_cast<int64_t>(got)) {
    if (bytes > bytes_max) return bytes;
    REPOTXN_ASSIGN_OR_RETURN(got, packer->Read(absl::MakeSpan(buffer)));
  }
  REPOTXN_ASSIGN_OR_RETURN(const GitResult result, packer->Finish());
  if (result.exit_code != 0) return Failed(result, "objects cannot be packed", snapshot);
  return bytes;
}

absl::Status ScanLinksIn(storage::FileSystem& fs, const StorePath& snapshot, const ObjectPackingOptions& options,
                         InputSource ids, const LinkVisitor& visit) {
  LinkScan scan;
  REPOTXN_ASSIGN_OR_RETURN(scan.repository, fs.AbsolutePath(snapshot));
  REPOTXN_ASSIGN_OR_RETURN(scan.shallow, ReadShallow(fs, snapshot, options.format));
  scan.format = options.format;
  scan.timeout = options.timeout;
  scan.lock_fd = options.lock_fd;
  scan.cancellation = options.cancellation;
  return ScanLinks(scan, std::move(ids), visit);
}

absl::Status WalkObjects(const std::string& snapshot, InputSource revisions, const ObjectPackingOptions& options,
                         const WalkVisitor& visit) {
  REPOTXN_ASSIGN_OR_RETURN(const std::unique_ptr<GitStream> walk,
                           GitStream::Start(CheckCommand(snapshot, {"rev-list", "--objects", "--stdin"}, options),
                                            std::move(revisions), options.timeout));
  const size_t hex_bytes = 2 * ObjectIdBytes(options.format);
  std::string line;
  for (;;) {
    REPOTXN_ASSIGN_OR_RETURN(const bool has_line, walk->ReadShortenedLine(&line));
    if (!has_line) break;
    const absl::string_view text = line;
    REPOTXN_ASSIGN_OR_RETURN(const ObjectId oid, ObjectId::FromHex(text.substr(0, hex_bytes), options.format));
    REPOTXN_RETURN_IF_ERROR(visit(oid, text.size() > hex_bytes ? text.substr(hex_bytes + 1) : ""));
  }
  REPOTXN_ASSIGN_OR_RETURN(const GitResult result, walk->Finish());
  if (result.exit_code == 0) return absl::OkStatus();
  return Failed(result, "an object that the repository needs is missing or damaged", snapshot);
}

absl::StatusOr<PackedObjects> PackObjects(storage::FileSystem& fs, const StorePath& snapshot,
                                          const std::vector<ObjectId>& ids,
                                          const ObjectPackingOptions& options) {
  REPOTXN_ASSIGN_OR_RETURN(const auto list, IdFile::Create(&fs, snapshot / "listed-objects"));
  for (const ObjectId& oid : ids) REPOTXN_RETURN_IF_ERROR(list->Append(oid));
  REPOTXN_RETURN_IF_ERROR(list->Finish());
  return PackIdFile(fs, snapshot, *list, options);
}

}  // namespace repotxn::objects
