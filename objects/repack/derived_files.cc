#include "objects/repack/derived_files.h"

#include <algorithm>
#include <optional>
#include <set>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "objects/child/git_errors.h"
#include "objects/child/id_file.h"
#include "objects/error_detail.h"
#include "objects/format/commit_graph.h"
#include "objects/format/derived_path.h"
#include "objects/format/git_path.h"
#include "objects/format/multi_pack_index.h"
#include "objects/format/raw_commit.h"
#include "objects/format/trailing_checksum.h"
#include "objects/git_child.h"
#include "objects/read/object_graph.h"
#include "objects/read/object_lookup.h"
#include "objects/repack/graph_sealer.h"
#include "objects/repack/index_coverage.h"
#include "objects/repack/pack_bitmap.h"
#include "objects/write/quarantine.h"
#include "storage/base/errno_status.h"
#include "storage/fs/tree_walk.h"
#include "storage/log.h"
#include "storage/status_macros.h"

namespace repotxn::objects {
namespace {

using storage::StorePath;

constexpr size_t kPieceBytes = 256 << 10;

// The trailing checksum of a file, in hex; nothing when it is absent or does not end in it.
absl::StatusOr<std::optional<std::string>> SoundChecksum(storage::FileSystem& fs, const StorePath& path,
                                                         ObjectFormat format) {
  const auto file = fs.OpenForRead(path);
  if (storage::HasVanished(file.status())) return std::nullopt;
  if (!file.ok()) return file.status();
  auto checksum = VerifyTrailingChecksum(**file, path.text(), format);
  if (absl::IsDataLoss(checksum.status())) return std::nullopt;
  if (!checksum.ok()) return checksum.status();
  return *std::move(checksum);
}

std::string BesidePackIndex(absl::string_view hash, PathKind kind) {
  return absl::StrCat(kMultiPackIndex, "-", hash, PackSuffix(kind));
}

// Whether `a` and `b` are there and hold the same bytes.
absl::StatusOr<bool> AreAlike(storage::FileSystem& fs, const StorePath& a, const StorePath& b) {
  const auto file_a = fs.OpenForRead(a), file_b = fs.OpenForRead(b);
  if (storage::HasVanished(file_a.status()) || storage::HasVanished(file_b.status())) return false;
  if (!file_a.ok()) return file_a.status();
  if (!file_b.ok()) return file_b.status();
  REPOTXN_ASSIGN_OR_RETURN(const int64_t size, (*file_a)->Size());
  REPOTXN_ASSIGN_OR_RETURN(const int64_t other_size, (*file_b)->Size());
  if (size != other_size) return false;
  std::string piece_a(kPieceBytes, '\0'), piece_b(kPieceBytes, '\0');
  for (int64_t at = 0; at < size; at += static_cast<int64_t>(kPieceBytes)) {
    REPOTXN_ASSIGN_OR_RETURN(const size_t got_a, (*file_a)->ReadAt(at, absl::MakeSpan(&piece_a[0], kPieceBytes)));
    REPOTXN_ASSIGN_OR_RETURN(const size_t got_b, (*file_b)->ReadAt(at, absl::MakeSpan(&piece_b[0], kPieceBytes)));
    if (absl::string_view(piece_a).substr(0, got_a) != absl::string_view(piece_b).substr(0, got_b)) return false;
  }
  return true;
}

// One writing.
class Writer {
 public:
  Writer(storage::FileSystem& fs, const DerivedFilesRequest& request) : fs_(fs), request_(request) {}

  absl::StatusOr<DerivedFiles> Write() {
    REPOTXN_ASSIGN_OR_RETURN(absolute_, fs_.AbsolutePath(request_.snapshot));
    REPOTXN_RETURN_IF_ERROR(Prepare());
    if (request_.has_commit_graph) {
      REPOTXN_RETURN_IF_ERROR(ShowAlternates(request_.tree_lender));
      REPOTXN_RETURN_IF_ERROR(WriteCommitGraph());
    }
    REPOTXN_RETURN_IF_ERROR(ShowAlternates(std::nullopt));
    REPOTXN_RETURN_IF_ERROR(WritePackIndex());
    if (request_.keeps_old_indexes && !request_.has_commit_graph) REPOTXN_RETURN_IF_ERROR(KeepCommitGraph());
    REPOTXN_RETURN_IF_ERROR(Compare());
    return std::move(result_);
  }

 private:
  // Of `tree_lender` Git gets only the packs, or it would build on that repository's commit-graph.
  absl::Status ShowAlternates(const std::optional<StorePath>& tree_lender) {
    std::vector<StorePath> directories = request_.alternates;
    if (tree_lender) {
      REPOTXN_ASSIGN_OR_RETURN(const std::string packs, fs_.AbsolutePath(*tree_lender / "pack"));
      REPOTXN_RETURN_IF_ERROR(fs_.MakeDirectory(request_.snapshot / "lent"));
      REPOTXN_RETURN_IF_ERROR(fs_.Symlink(packs, request_.snapshot / "lent/pack"));
      directories.push_back(request_.snapshot / "lent");
    }
    return BorrowFrom(fs_, request_.snapshot, directories);
  }

  // The object directory in which Git writes.
  absl::Status Prepare() {
    const StorePath objects = request_.snapshot / "objects";
    for (const std::string& pack : request_.packs) {
      // A cruft pack has times, and a pack made elsewhere has no reverse index.
      for (const PathKind kind : kCruftPackFiles) {
        const std::string name = PackFilePath(pack, kind);
        absl::Status linked = fs_.Link(request_.live / name, request_.snapshot / name);
        if (absl::IsResourceExhausted(linked)) {  // EMLINK: whoever keeps the snapshot keeps the file as well
          REPOTXN_ASSIGN_OR_RETURN(const std::string target, fs_.AbsolutePath(request_.live / name));
          linked = fs_.Symlink(target, request_.snapshot / name);
        }
        const bool is_optional = kind == PathKind::kReverseIndex || kind == PathKind::kCruftTimes;
        if (!linked.ok() && !(is_optional && absl::IsNotFound(linked))) return linked;
      }
    }
    REPOTXN_ASSIGN_OR_RETURN(const auto entries, fs_.List(request_.live / "objects"));
    for (const storage::DirectoryEntry& entry : entries) {
      if (!IsFanOutName(entry.name) || entry.kind != storage::FileKind::kDirectory) continue;
      REPOTXN_ASSIGN_OR_RETURN(const StorePath loose, (request_.live / "objects").Child(entry.name));
      REPOTXN_ASSIGN_OR_RETURN(const std::string target, fs_.AbsolutePath(loose));
      REPOTXN_RETURN_IF_ERROR(fs_.Symlink(target, objects / entry.name));
    }
    return absl::OkStatus();
  }

  absl::StatusOr<GitResult> Run(std::vector<std::string> arguments, std::string input, RunLimits limits = {.timeout = absl::InfiniteDuration()}) {
    GitCommand command;
    command.repository = absolute_;
    command.arguments = std::move(arguments);
    command.environment = {{"GIT_NO_REPLACE_OBJECTS", "1"}};
    // The sealer computes the generations. After a date before 1970, Git may never finish computing them.
    command.settings = {"commitGraph.generationVersion=1"};
    command.lock_fd = request_.lock_fd;
    command.cancellation = request_.cancellation;
    command.program = request_.program;
    limits.timeout = std::min(limits.timeout, request_.timeout);
    return RunGit(command, TextSource(std::move(input)), limits);
  }

  absl::Status Failed(const GitResult& result, absl::string_view what) {
    const absl::Status status = LocalGitFailureOr(result, "write derived files", absl::DataLossError(what));
    return WithDetail(status, "stderr", SanitisedErrors(result.errors, kErrorLinesMax, absolute_));
  }

  // Makes the repository's commit-graph the best so far, if all of its files are sound and sealed.
  absl::Status TakeTrustedGraph() {
    const auto graph = CommitGraph::Open(&fs_, request_.live, request_.format, SealAge::kOutdated);
    const absl::Status& status = graph.status();
    if (storage::HasVanished(status) || absl::IsFailedPrecondition(status) || absl::IsDataLoss(status)) return absl::OkStatus();
    REPOTXN_RETURN_IF_ERROR(status);
    SealedGraph trusted{.files = {}, .missing_filters = (*graph)->missing_filters()};
    for (const std::string& hash : (*graph)->LayerHashes()) {
      const StorePath path = request_.live / trusted.files.emplace_back(LayerPath(hash));
      REPOTXN_ASSIGN_OR_RETURN(const auto checksum, SoundChecksum(fs_, path, request_.format));
      if (checksum != hash) return absl::OkStatus();
      REPOTXN_ASSIGN_OR_RETURN(const auto file, fs_.OpenForRead(path));
      REPOTXN_ASSIGN_OR_RETURN(const bool is_sealed, IsSealedLayer(*file, request_.live, request_.format, SealAge::kOutdated));
      if (!is_sealed) return absl::OkStatus();
    }
    if ((*graph)->age() == SealAge::kOutdated) {
      // This keeps the filters, which take most of the time of a new graph.
      const absl::Status sealed = SealGraphOf(request_.live);
      return absl::IsDataLoss(sealed) ? absl::OkStatus() : sealed;
    }
    trusted.files.emplace_back(kCommitGraphChain);
    graph_ = std::move(trusted);
    return absl::OkStatus();
  }

  // Gives Git `files` of the best graph so far, in place of whatever an earlier run has left.
  absl::Status ShowGraph(const std::vector<std::string>& files) {
    REPOTXN_RETURN_IF_ERROR(storage::RemoveTree(fs_, request_.snapshot / kCommitGraphs));
    if (!files.empty()) REPOTXN_RETURN_IF_ERROR(storage::MakeDirectories(fs_, request_.snapshot / kCommitGraphs));
    for (const std::string& file : files) REPOTXN_RETURN_IF_ERROR(fs_.Link(graph_directory_ / file, request_.snapshot / file));
    return absl::OkStatus();
  }

  // A few small trees can describe billions of paths, so filters get limits that follow the real size of the objects.
  absl::StatusOr<RunLimits> LimitsForFilters() {
    constexpr int64_t kIndexBytesPerSecond = 64 << 10;  // About 2,000 objects.
    std::vector<StorePath> directories = request_.alternates;
    directories.push_back(request_.live / "objects");
    if (request_.tree_lender) directories.push_back(*request_.tree_lender);
    RunLimits limits = {.timeout = absl::Seconds(10), .address_space_bytes_max = uint64_t{1} << 30};
    for (const StorePath& directory : directories) {
      REPOTXN_ASSIGN_OR_RETURN(const auto entries, storage::ListOrEmpty(fs_, directory / "pack", storage::Vanished::kMissingOrReplaced));
      for (const storage::DirectoryEntry& entry : entries) {
        const int64_t bytes = fs_.Stat(directory / "pack" / entry.name).value_or(storage::FileInfo()).size;
        const bool is_index = absl::EndsWith(entry.name, ".idx");
        if (is_index) limits.timeout += absl::Seconds(bytes) / kIndexBytesPerSecond;
        limits.address_space_bytes_max += static_cast<uint64_t>(bytes) * (is_index ? 32 : 2);
      }
    }
    return limits;
  }

  absl::StatusOr<GitResult> RunGraphWrite(absl::string_view split, int64_t filters_max, const RunLimits& limits) {
    std::vector<std::string> arguments = {"commit-graph", "write", std::string(split), "--changed-paths", "--no-progress",
                                          absl::StrCat("--max-new-filters=", std::min<int64_t>(filters_max, INT32_MAX))};
    if (!request_.has_all_commits) arguments.push_back("--stdin-commits");
    return Run(std::move(arguments), request_.has_all_commits ? "" : RevisionLines(request_.tips), limits);
  }

  absl::StatusOr<GitResult> AddLayer(int64_t filters_max, const RunLimits& limits) {
    REPOTXN_RETURN_IF_ERROR(ShowGraph(graph_.files));
    REPOTXN_ASSIGN_OR_RETURN(GitResult added, RunGraphWrite("--split", filters_max, limits));
    if (added.exit_code == 0 || added.was_killed() || graph_.files.empty() || filters_max > 0) return added;
    // Whatever is wrong with those that were there: from nothing.
    REPOTXN_RETURN_IF_ERROR(ShowGraph({}));
    return RunGraphWrite("--split", filters_max, limits);
  }

  absl::StatusOr<uint64_t> ReadWalkTime(ObjectLookup& objects, const ObjectId& commit) const {
    if (request_.cancellation.stop_requested()) return absl::CancelledError("sealing the commit-graph was cancelled");
    const absl::StatusOr<ObjectContent> object = MustExist(objects.Read(commit));
    // One commit that is too large to read must not cost the repository its graph.
    if (absl::IsOutOfRange(object.status())) return kGraphTimeMax;
    REPOTXN_RETURN_IF_ERROR(object.status());
    return WalkTimeOf(object->content, request_.format);
  }

  // Seals the graph in the directory `from`, and makes it the best so far.
  absl::Status SealGraphOf(const StorePath& from) {
    const StorePath sealed = request_.snapshot / absl::StrCat("sealed-", ++sealings_);
    REPOTXN_ASSIGN_OR_RETURN(const auto objects, ObjectLookup::Open(&fs_, request_.live / "objects", {.format = request_.format}));
    const auto time_of = [&](const ObjectId& commit) { return ReadWalkTime(*objects, commit); };
    auto graph = SealGraph(fs_, {.format = request_.format, .owner = request_.live, .from = from, .to = sealed, .time_of = time_of});
    // There is no commit. Or its base is a layer that a pool has got meanwhile, and may lose again.
    if (absl::IsNotFound(graph.status())) graph = SealedGraph();
    REPOTXN_ASSIGN_OR_RETURN(graph_, std::move(graph));
    const StorePath before = std::exchange(graph_directory_, sealed);
    return before == request_.live ? absl::OkStatus() : storage::RemoveTree(fs_, before);
  }

  // Git computes filters only for the layers that it writes. A run that fails loses only its own work.
  absl::Status CompleteFilters(const RunLimits& limits) {
    for (int64_t count = request_.new_filters_max, missing = INT64_MAX; graph_.missing_filters > 0 && graph_.missing_filters < missing;) {
      missing = graph_.missing_filters;
      count = std::min<int64_t>(2 * count, INT32_MAX);
      REPOTXN_RETURN_IF_ERROR(ShowGraph(graph_.files));
      const absl::StatusOr<GitResult> tried = RunGraphWrite("--split=replace", count, limits);
      if (!absl::IsDeadlineExceeded(tried.status())) REPOTXN_RETURN_IF_ERROR(tried.status());
      if (tried.ok() && tried->exit_code == 0) REPOTXN_RETURN_IF_ERROR(SealGraphOf(request_.snapshot));
    }
    return absl::OkStatus();
  }

  absl::Status WriteCommitGraph() {
    if (request_.tips.empty() && !request_.has_all_commits) return absl::OkStatus();
    REPOTXN_RETURN_IF_ERROR(TakeTrustedGraph());
    REPOTXN_ASSIGN_OR_RETURN(const RunLimits filter_limits, LimitsForFilters());
    absl::StatusOr<GitResult> tried = AddLayer(request_.new_filters_max, filter_limits);
    // One signal may have any cause. Only a second is put down to the filters.
    if (tried.ok() && tried->was_killed()) tried = AddLayer(request_.new_filters_max, filter_limits);
    // The graph must not fail for its filters, which a later run can add.
    const bool omits_filters = tried.ok() ? tried->exit_code != 0 && !CauseOfGitErrors(tried->errors).mentions_local_error
                                          : absl::IsDeadlineExceeded(tried.status());
    if (omits_filters) tried = AddLayer(0, {.timeout = absl::InfiniteDuration()});
    REPOTXN_ASSIGN_OR_RETURN(const GitResult written, std::move(tried));
    if (written.exit_code != 0) return Failed(written, "cannot write the commit-graph");
    REPOTXN_RETURN_IF_ERROR(SealGraphOf(request_.snapshot));
    if (request_.completes_filters && !omits_filters) REPOTXN_RETURN_IF_ERROR(CompleteFilters(filter_limits));
    result_.missing_path_filters = graph_.missing_filters;
    if (graph_.missing_filters > 0 && (request_.completes_filters || omits_filters)) {
      storage::LogWarning(absl::StrCat("Git did not compute ", graph_.missing_filters, " changed-path filters of ", request_.live.text(),
                                       " within its limits of time and memory; until it does, the history of a file is slower"));
    }
    WantGraph();
    return ShowGraph(graph_.files);
  }

  absl::Status KeepCommitGraph() {
    REPOTXN_RETURN_IF_ERROR(TakeTrustedGraph());
    WantGraph();
    return graph_directory_ == request_.live ? absl::OkStatus() : ShowGraph(graph_.files);
  }

  void WantGraph() {
    wanted_.insert(graph_.files.begin(), graph_.files.end());
    result_.has_commit_graph = !graph_.files.empty();
  }

  // Whether the multi-pack-index of the repository may stay; it is wanted then. `for_bitmap`: however few packs it covers.
  absl::StatusOr<bool> KeepPackIndex(bool for_bitmap = false) {
    const bool has_bitmap = request_.has_bitmap || for_bitmap;
    const StorePath path = request_.live / kMultiPackIndex;
    REPOTXN_ASSIGN_OR_RETURN(const auto checksum, SoundChecksum(fs_, path, request_.format));
    if (!checksum) return false;
    REPOTXN_ASSIGN_OR_RETURN(const auto file, fs_.OpenForRead(path));
    const auto names = ReadPackNames(*file, path.text(), request_.format);
    std::vector<std::string> packs = request_.packs;
    std::sort(packs.begin(), packs.end());
    if (!names.ok()) return false;
    if (!std::includes(packs.begin(), packs.end(), names->begin(), names->end())) return false;
    if (*names != packs && !for_bitmap) {
      if (!request_.is_incremental) return false;
      if (PacksOfCurrentIndex(fs_, request_.live, packs, request_.format).empty()) return false;
    }
    const std::string bitmap = BesidePackIndex(*checksum, PathKind::kPackBitmap);
    if (has_bitmap) {
      REPOTXN_ASSIGN_OR_RETURN(const auto sound, SoundChecksum(fs_, request_.live / bitmap, request_.format));
      if (!sound) return false;
      const std::string reverse = BesidePackIndex(*checksum, PathKind::kReverseIndex);
      REPOTXN_ASSIGN_OR_RETURN(const bool has_reverse, storage::Exists(fs_, request_.live / reverse));
      if (has_reverse) {
        REPOTXN_ASSIGN_OR_RETURN(const auto is_sound, SoundChecksum(fs_, request_.live / reverse, request_.format));
        if (!is_sound) return false;
        wanted_.insert(reverse);
      }
      wanted_.insert(bitmap);
    }
    wanted_.insert(std::string(kMultiPackIndex));
    result_.has_multi_pack_index = true;
    result_.has_bitmap = has_bitmap;
    return true;
  }

  absl::StatusOr<bool> HasBitmapOfItsOwn(const std::string& pack) {
    return storage::Exists(fs_, request_.live / PackFilePath(pack, PathKind::kPackBitmap));
  }

  absl::Status WritePackIndex() {
    if (request_.packs.empty()) return absl::OkStatus();
    if (request_.keeps_old_indexes && !request_.has_bitmap) {
      REPOTXN_ASSIGN_OR_RETURN(const bool keeps_old, KeepPackIndex(/*for_bitmap=*/true));
      if (keeps_old) return absl::OkStatus();
    }
    if (request_.packs.size() == 1) {
      REPOTXN_ASSIGN_OR_RETURN(const bool has_bitmap, HasBitmapOfItsOwn(request_.packs[0]));
      result_.has_bitmap = has_bitmap;
      if (has_bitmap || !request_.has_bitmap) return absl::OkStatus();
    }
    REPOTXN_ASSIGN_OR_RETURN(const bool is_kept, KeepPackIndex());
    if (is_kept) return absl::OkStatus();
    std::vector<std::string> arguments = {"multi-pack-index", "write", "--no-progress"};
    if (request_.has_bitmap) {
      const auto built = BuildBitmappedIndex(fs_, request_.snapshot / kPackDirectory, request_.packs, request_.tips,
                                             request_.format, request_.cancellation, request_.has_bitmap_of_all_commits);
      if (built.ok()) return WriteBuiltPackIndex(*built);
      if (absl::IsCancelled(built.status())) return built.status();
      const std::string name = "tips-of-bitmap";
      REPOTXN_RETURN_IF_ERROR(storage::WriteFile(fs_, request_.snapshot / name, RevisionLines(request_.tips)));
      std::vector<std::string> with_bitmap = arguments;
      with_bitmap.push_back("--bitmap");
      with_bitmap.push_back(absl::StrCat("--refs-snapshot=", absolute_, "/", name));
      REPOTXN_ASSIGN_OR_RETURN(const GitResult written, Run(std::move(with_bitmap), ""));
      if (written.exit_code == 0) return NotePackIndex();
      // A killed child says nothing, and leaves its lock.
      if (written.was_killed()) return Failed(written, "cannot write the multi-pack-index");
      // Tips reach objects that lie loose or in a pool: there can be no new bitmap until they are packed here.
      REPOTXN_RETURN_IF_ERROR(RemoveWrittenPackIndex());
      REPOTXN_ASSIGN_OR_RETURN(const bool keeps_old, request_.keeps_old_indexes ? KeepPackIndex(/*for_bitmap=*/true) : false);
      if (keeps_old || request_.packs.size() == 1) return absl::OkStatus();
    }
    REPOTXN_ASSIGN_OR_RETURN(const GitResult written, Run(std::move(arguments), ""));
    if (written.exit_code != 0) return Failed(written, "cannot write the multi-pack-index");
    return NotePackIndex();
  }

  absl::Status WriteBuiltPackIndex(const BitmappedIndex& built) {
    REPOTXN_RETURN_IF_ERROR(storage::WriteFile(fs_, request_.snapshot / kMultiPackIndex, built.index));
    REPOTXN_RETURN_IF_ERROR(
        storage::WriteFile(fs_, request_.snapshot / BesidePackIndex(built.checksum, PathKind::kPackBitmap), built.bitmap, 0444));
    return NotePackIndex();
  }

  absl::StatusOr<std::vector<std::string>> WrittenPackIndex() {
    REPOTXN_ASSIGN_OR_RETURN(std::vector<std::string> all, ListDerivedFiles(fs_, request_.snapshot));
    std::erase_if(all, [](const std::string& path) { return !absl::StartsWith(path, kMultiPackIndex); });
    return all;
  }

  absl::Status RemoveWrittenPackIndex() {
    REPOTXN_ASSIGN_OR_RETURN(const std::vector<std::string> written, WrittenPackIndex());
    for (const std::string& path : written) REPOTXN_RETURN_IF_ERROR(fs_.Remove(request_.snapshot / path));
    return absl::OkStatus();
  }

  absl::Status NotePackIndex() {
    REPOTXN_ASSIGN_OR_RETURN(const std::vector<std::string> written, WrittenPackIndex());
    for (const std::string& path : written) {
      wanted_.insert(path);
      result_.has_multi_pack_index |= path == kMultiPackIndex;
      result_.has_bitmap |= absl::EndsWith(path, PackSuffix(PathKind::kPackBitmap));
    }
    return absl::OkStatus();
  }

  absl::Status Compare() {
    for (const std::string& path : wanted_) {
      const StorePath source = request_.snapshot / path;
      REPOTXN_ASSIGN_OR_RETURN(const bool is_written, storage::Exists(fs_, source));
      if (!is_written) continue;  // kept as it is
      REPOTXN_ASSIGN_OR_RETURN(const bool is_alike, AreAlike(fs_, source, request_.live / path));
      if (!is_alike) result_.changes.push_back({path, source, false});
    }
    REPOTXN_ASSIGN_OR_RETURN(const std::vector<std::string> there, ListDerivedFiles(fs_, request_.live));
    for (const std::string& path : there) {
      if (wanted_.count(path) == 0) result_.changes.push_back({path, StorePath(), true});
    }
    return absl::OkStatus();
  }

  storage::FileSystem& fs_;
  const DerivedFilesRequest& request_;
  std::string absolute_;
  std::set<std::string> wanted_;  // derived files of the repository afterwards
  DerivedFiles result_;
  // The best commit-graph so far, and the directory that has its files.
  SealedGraph graph_;
  StorePath graph_directory_ = request_.live;
  int sealings_ = 0;
};

}  // namespace

bool LacksPathFilters(storage::FileSystem& fs, const StorePath& repository) {
  constexpr size_t kGraphHeaderBytes = 8, kGraphChunkEntryBytes = 12, kGraphChunksMax = 16;
  const auto chain = storage::ReadFile(fs, repository / kCommitGraphChain, kCommitGraphChainBytesMax);
  const auto hashes = chain.ok() ? ParseCommitGraphChain(*chain) : std::nullopt;
  // Git gives a new layer filters if the one below has them, so the first one tells.
  const bool is_chain = hashes && !hashes->empty();
  const auto file = fs.OpenForRead(is_chain ? repository / LayerPath(hashes->front()) : repository / kCommitGraph);
  std::string head(kGraphHeaderBytes + kGraphChunksMax * kGraphChunkEntryBytes, '\0');
  if (!file.ok() || !(*file)->ReadAt(0, absl::MakeSpan(head)).ok()) return false;
  for (size_t at = kGraphHeaderBytes; at < head.size(); at += kGraphChunkEntryBytes) {
    if (head.compare(at, 4, "BDAT") == 0) return false;
  }
  return true;
}

absl::StatusOr<DerivedFiles> WriteDerivedFiles(storage::FileSystem& fs, const DerivedFilesRequest& request) {
  return Writer(fs, request).Write();
}

absl::StatusOr<std::vector<std::string>> ListDerivedFiles(storage::FileSystem& fs, const StorePath& live) {
  std::vector<std::string> found;
  for (const absl::string_view directory : {absl::string_view("objects/info"), kCommitGraphs, kPackDirectory}) {
    REPOTXN_ASSIGN_OR_RETURN(const auto entries,
                             storage::ListOrEmpty(fs, live / directory, storage::Vanished::kMissingOrReplaced));
    for (const storage::DirectoryEntry& entry : entries) {
      std::string path = absl::StrCat(directory, "/", entry.name);
      if (entry.kind != storage::FileKind::kDirectory && DerivedKindOf(path)) found.push_back(std::move(path));
    }
  }
  std::sort(found.begin(), found.end());
  return found;
}

}  // namespace repotxn::objects
