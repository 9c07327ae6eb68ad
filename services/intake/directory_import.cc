// ImportDirectory() and ImportTree(): the side of an import that reads the source.
#include <algorithm>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "services/intake/incremental_pack.h"
#include "services/intake/repository_finder.h"
#include "services/intake/source_directory.h"
#include "services/intake/stream_format.h"
#include "storage/base/checksum.h"
#include "storage/status_macros.h"
#include "txn/import.h"

namespace repotxn::txn {
namespace {

using storage::StorePath;

constexpr int kCopyAttemptsMax = 3;
// A chain of lenders in a store is shorter, and a borrower beyond it gets a copy of the objects.
constexpr int kLenderRecursionMax = 16;

ImportReport RefusedImport(std::string reason, ImportVerdict verdict = ImportVerdict::kRefused) {
  ImportReport report;
  report.verdict = verdict;
  report.refusals.push_back({"", std::move(reason)});
  return report;
}

ImportReport UnreadableSource(const absl::Status& status) {
  if (absl::IsFailedPrecondition(status) || absl::IsInvalidArgument(status) ||
      absl::IsAborted(status)) {
    return RefusedImport(std::string(status.message()));
  }
  return RefusedImport(
      absl::StrCat(status.message(), "; make it readable for this user and run the command again"));
}

absl::StatusOr<StorePath> ResolveImportSource(storage::FileSystem& host,
                                              const std::string& directory) {
  absl::StatusOr<StorePath> resolved = ResolveLinks(host, StorePath(), directory);
  if (!absl::IsNotFound(resolved.status())) return resolved;
  return absl::NotFoundError(absl::StrCat("directory ", directory, " does not exist"));
}

// Sends one repository. A fault of the source is a refusal; errors are those of the target.
class RepositorySender {
 public:
  RepositorySender(storage::FileSystem* host, Imports* target,
                   const DirectoryImportOptions& options, AlternateRelocator relocate)
      : host_(host), target_(target), options_(options), relocate_(std::move(relocate)) {}

  absl::StatusOr<ImportReport> Send(const StorePath& directory, const RepositoryPath& path,
                                    const std::vector<RepositoryPath>& lenders) const {
    // Saves sending the objects that an earlier run has imported.
    REPOTXN_ASSIGN_OR_RETURN(const Sent first, SendAs(directory, path, Objects::kNone, {}));
    if (!first.needs_all_objects) return first.report;
    if (!lenders.empty() && !first.report.is_update) {
      REPOTXN_ASSIGN_OR_RETURN(const Sent linked, SendAs(directory, path, Objects::kOwn, lenders));
      // A link is only an optimization, so the verdict is that of a dry run, which cannot link.
      if (linked.report.verdict != ImportVerdict::kRefused) return linked.report;
    }
    REPOTXN_ASSIGN_OR_RETURN(Sent all, SendAs(directory, path, Objects::kOwnAndBorrowed, {}));
    if (!first.cause.empty() && all.report.refusals.empty()) {
      all.report.notes.push_back(
          {"objects", absl::StrCat("all were sent: ", absl::StripAsciiWhitespace(first.cause))});
    }
    return all.report;
  }

 private:
  using Objects = SourceDirectory::Objects;
  using PackOpener = std::function<absl::StatusOr<ByteSource>()>;
  struct Sent {
    ImportReport report;
    bool needs_all_objects = false;
    std::string cause{};  // Why the new objects alone did not do.
  };

  // Without `objects` it checks the path, and then sends what an update needs.
  absl::StatusOr<Sent> SendAs(const StorePath& directory, const RepositoryPath& path,
                              Objects objects, const std::vector<RepositoryPath>& lenders) const {
    ImportOptions request = NewRequest(directory);
    const bool is_check = objects == Objects::kNone;
    if (is_check) request.mode = ImportMode::kCheckPath;
    request.lenders = lenders;
    for (int attempt = 1;; ++attempt) {
      SourceDirectory source(host_, directory,
                             {.objects = objects,
                              .follows_all_links = options_.follows_all_links,
                              .relocate = relocate_,
                              .cancellation = options_.cancellation,
                              .leaves_out = options_.leaves_out});
      absl::Status read = source.Scan();
      if (read.ok()) {
        absl::StatusOr<Sent> sent = Stream(source, nullptr, path, request, &read);
        if (sent.ok() && is_check && sent->report.verdict == ImportVerdict::kImportable) {
          sent->needs_all_objects = true;
          if (sent->report.needs)
            sent = SendNewObjects(source, directory, path, sent->report, &read);
        }
        if (read.ok()) return sent;
      }
      if (absl::IsCancelled(read)) return read;
      if (!absl::IsAborted(read) || attempt == kCopyAttemptsMax)
        return Sent{UnreadableSource(read)};
    }
  }

  absl::StatusOr<Sent> SendNewObjects(SourceDirectory& source, const StorePath& directory,
                                      const RepositoryPath& path, const ImportReport& check,
                                      absl::Status* read) const {
    ImportOptions request = NewRequest(directory);
    request.is_incremental = true;
    // Git starts after the refs have been sent, so that pushes need to pause only for those.
    absl::Status packed;
    const auto open_pack = [&]() -> absl::StatusOr<ByteSource> {
      REPOTXN_ASSIGN_OR_RETURN(const auto directories,
                               source.ObjectDirectories(/*with_borrowed=*/true));
      auto pack =
          OpenIncrementalPack(*host_, directory, directories, check.format, *check.needs, options_);
      packed = pack.status();
      return pack;
    };
    source.Rewind();
    absl::StatusOr<Sent> sent =
        Stream(source, check.needs->wanted.empty() ? PackOpener() : open_pack, path, request, read);
    if ((!packed.ok() && !absl::IsCancelled(packed)) || absl::IsDataLoss(*read)) {
      return Sent{check, true, std::string(std::exchange(*read, absl::OkStatus()).message())};
    }
    // The store may have pruned what it knew, and only a whole copy shows which refs are broken.
    if (sent.ok() && sent->report.verdict == ImportVerdict::kRefused) {
      const auto is_about_objects = [](const AdoptionFinding& refusal) {
        return refusal.path.empty() || refusal.path == "HEAD" || refusal.path.starts_with("refs/");
      };
      sent->needs_all_objects = std::ranges::all_of(sent->report.refusals, is_about_objects);
      sent->cause = "the new ones alone were refused";
    }
    return sent;
  }

  ImportOptions NewRequest(const StorePath& directory) const {
    return {.mode = options_.dry_run ? ImportMode::kDryRun : ImportMode::kImport,
            .cancellation = options_.cancellation,
            .ref_format = options_.ref_format,
            .leaves_out = options_.leaves_out,
            .keeps_record = options_.keeps_record,
            .updates = options_.updates,
            .overwrites = options_.overwrites,
            .source_id = absl::BytesToHexString(storage::Sha256(directory.text()))};
  }

  // Sends the items of `source`, and then the pack if there is one. `read` gets their error.
  absl::StatusOr<Sent> Stream(SourceDirectory& source, PackOpener open_pack,
                              const RepositoryPath& path, ImportOptions request,
                              absl::Status* read) const {
    bool has_sent_items = false;
    StreamEncoder encoder([&]() -> absl::StatusOr<std::optional<StreamItem>> {
      if (has_sent_items) return std::nullopt;
      REPOTXN_ASSIGN_OR_RETURN(std::optional<StreamItem> item, source.Next());
      if (item || !open_pack) return item;
      has_sent_items = true;
      REPOTXN_ASSIGN_OR_RETURN(ByteSource pack, open_pack());
      return StreamItem{std::string(kUnindexedPack), 0644, std::move(pack)};
    });
    request.progress = [&](storage::Progress progress) {
      progress.step = absl::StrCat(path.text(), ": ", progress.step);
      if (progress.unit == storage::Progress::Unit::kBytes)
        progress.total = std::max(progress.done, source.bytes());
      storage::ReportProgress(options_.progress, progress);
    };
    absl::StatusOr<ImportReport> report = target_->Import(
        path, [&encoder](absl::Span<char> out) { return encoder.Read(out); }, request);
    *read = encoder.status();
    REPOTXN_RETURN_IF_ERROR(report.status());
    if (request.mode != ImportMode::kCheckPath) AddSourceNotes(source, &*report);
    return Sent{*std::move(report)};
  }

  static void AddSourceNotes(const SourceDirectory& source, ImportReport* report) {
    report->left_out.insert(report->left_out.begin(), source.left_out().begin(),
                            source.left_out().end());
    report->notes.insert(report->notes.begin(), source.notes().begin(), source.notes().end());
    if (!report->id.IsZero() && absl::IsAborted(source.CheckUnchanged())) {
      report->notes.push_back(
          {"", "the source changed after its refs were read; run it again with --update"});
    }
  }

  storage::FileSystem* const host_;
  Imports* const target_;
  const DirectoryImportOptions& options_;
  const AlternateRelocator relocate_;
};

class TreeImport {
 public:
  TreeImport(storage::FileSystem* host, StorePath root, std::string group, Imports* target,
             const DirectoryImportOptions& options)
      : host_(host),
        root_(std::move(root)),
        group_(std::move(group)),
        options_(options),
        relocate_([this](absl::string_view line) { return Relocate(line); }),
        sender_(host, target, options, relocate_) {}

  absl::StatusOr<std::vector<ImportReport>> Run() {
    REPOTXN_RETURN_IF_ERROR(Search(root_, root_));
    if (found_.empty())
      return absl::NotFoundError(absl::StrCat("no repositories found in /", root_.text()));
    // Forks should borrow from a repository itself rather than from the copy made for a link to it.
    for (const bool is_linked : {false, true}) {
      for (auto& [shown, found] : found_) {
        if (found.objects && (shown != found.at) == is_linked)
          by_objects_.emplace(*found.objects, &found);
      }
    }
    // As in an adoption, tools/build.git and its siblings win against the one tools.git.
    for (auto& [shown, found] : found_) {
      const auto path = PathForFoundRepository(root_, shown, group_);
      if (!path.ok() || !found.git_directory.ok()) continue;
      for (StorePath above = shown.Parent(); above.IsWithin(root_) && above != root_;
           above = above.Parent()) {
        const auto name = above.Parent().Child(absl::StrCat(above.Name(), ".git"));
        const auto rival = name.ok() ? found_.find(*name) : found_.end();
        if (rival != found_.end()) rival->second.is_also_group = true;
      }
    }
    for (auto& [shown, found] : found_) {
      if (!found.is_also_group) REPOTXN_RETURN_IF_ERROR(ImportFound(&found, 0));
    }
    for (auto rest = found_.rbegin(); rest != found_.rend(); ++rest) {
      REPOTXN_RETURN_IF_ERROR(ImportFound(&rest->second, 0));
    }
    return std::move(reports_);
  }

 private:
  struct Found {
    StorePath shown;  // Its place in the tree, through links.
    StorePath at;
    absl::StatusOr<StorePath> git_directory;
    std::optional<StorePath> objects{};
    bool has_begun = false;
    bool is_also_group = false;
    std::optional<RepositoryPath> imported_as{};
  };

  // Searches the resolved directory `at`, which the tree shows as `shown`.
  absl::Status Search(const StorePath& at, const StorePath& shown) {
    searched_.insert(at);
    REPOTXN_ASSIGN_OR_RETURN(const RepositoryTree tree,
                             FindRepositoriesInTree(*host_, at, options_.cancellation));
    const auto show = [&](const StorePath& path) {
      const absl::string_view below =
          absl::StripPrefix(absl::string_view(path.text()).substr(at.text().size()), "/");
      return below.empty() ? shown : shown.Child(below).value_or(shown);
    };
    for (const StorePath& repository : tree.repositories) {
      AddFound(show(repository), repository, FindGitDirectory(*host_, repository));
    }
    for (const SkippedDirectory& skipped : tree.skipped) {
      if (skipped.kind == SkippedDirectory::Kind::kSymlink) {
        REPOTXN_RETURN_IF_ERROR(SearchLink(skipped.path, show(skipped.path)));
      } else if (skipped.kind == SkippedDirectory::Kind::kWorkTree) {
        AddFound(show(skipped.path), skipped.path, FindGitDirectory(*host_, skipped.path));
      } else {
        AddFound(show(skipped.path), skipped.path, absl::FailedPreconditionError(skipped.reason));
      }
    }
    return absl::OkStatus();
  }

  absl::Status SearchLink(const StorePath& link, const StorePath& shown) {
    const absl::StatusOr<StorePath> target = ResolveLinks(*host_, link.Parent(), link.Name());
    const absl::StatusOr<storage::FileInfo> info =
        target.ok() ? host_->Stat(*target) : target.status();
    absl::Status status = info.status();
    if (status.ok()) {
      if (info->kind != storage::FileKind::kDirectory) return absl::OkStatus();
      if (const auto repository = FindGitDirectory(*host_, *target); repository.ok()) {
        AddFound(shown, *target, repository);
        return absl::OkStatus();
      }
      // The repositories in the tree are found under their own names.
      if (link.IsWithin(*target) || root_.IsWithin(*target) || target->IsWithin(root_) ||
          searched_.contains(*target)) {
        return absl::OkStatus();
      }
      status = Search(*target, shown);
    }
    if (status.ok() || absl::IsCancelled(status)) return status;
    AddFound(
        shown, link,
        absl::FailedPreconditionError(absl::StrCat("cannot follow the symbolic link (",
                                                   status.message(), "); correct or remove it")));
    return absl::OkStatus();
  }

  void AddFound(const StorePath& shown, const StorePath& at,
                const absl::StatusOr<StorePath>& git_directory) {
    Found found{shown, at, git_directory};
    if (git_directory.ok()) {
      if (auto objects = ResolveLinks(*host_, *git_directory, "objects"); objects.ok())
        found.objects = *objects;
    }
    found_.emplace(shown, std::move(found));
  }

  // The repository whose path in the tree is the longest suffix of a stale line.
  std::optional<StorePath> Relocate(absl::string_view line) const {
    line = absl::StripSuffix(absl::StripSuffix(line, "/"), "/objects");
    for (size_t slash = line.find('/'); slash != line.npos; slash = line.find('/', slash + 1)) {
      const auto shown = root_.Child(absl::StripSuffix(line.substr(slash + 1), "/.git"));
      const auto found = shown.ok() ? found_.find(*shown) : found_.end();
      if (found != found_.end()) return found->second.objects;
    }
    return std::nullopt;
  }

  // Imports the lenders first. Returns their paths if all of them are in the store, otherwise none.
  absl::StatusOr<std::vector<RepositoryPath>> ImportLenders(const Found& borrower, int depth) {
    std::vector<RepositoryPath> paths;
    if (!borrower.objects || depth == kLenderRecursionMax) return paths;
    std::vector<AdoptionFinding> repeated_later;
    const auto lenders =
        ReadSourceAlternates(*host_, *borrower.objects, relocate_, &repeated_later);
    if (!lenders.ok()) return paths;
    for (const StorePath& objects : *lenders) {
      const auto lender = by_objects_.find(objects);
      if (lender != by_objects_.end() && !lender->second->is_also_group)
        REPOTXN_RETURN_IF_ERROR(ImportFound(lender->second, depth + 1));
      if (lender == by_objects_.end() || !lender->second->imported_as)
        return std::vector<RepositoryPath>();
      paths.push_back(*lender->second->imported_as);
    }
    return paths;
  }

  absl::StatusOr<ImportReport> SendFound(const Found& found, const RepositoryPath& path,
                                         int depth) {
    REPOTXN_ASSIGN_OR_RETURN(std::vector<RepositoryPath> lenders, ImportLenders(found, depth));
    // A dry run creates nothing, so the store cannot see conflicts within the tree.
    if (const std::string other = CollidingPath(taken_, path); !other.empty()) {
      return RefusedImport(
          absl::StrCat("its path conflicts with the repository ", other, " of this tree; ",
                       options_.updates ? "update" : "import", " it separately, at another path"),
          ImportVerdict::kPathTaken);
    }
    if (options_.dry_run) lenders.clear();
    absl::StatusOr<ImportReport> sent = sender_.Send(*found.git_directory, path, lenders);
    const absl::Status& status = sent.status();
    if (sent.ok() || absl::IsCancelled(status) || absl::IsUnauthenticated(status)) return sent;
    const bool is_about_path = absl::IsInvalidArgument(status) || absl::IsPermissionDenied(status);
    return RefusedImport(absl::StrCat(
        status.message(), is_about_path ? "; import it at a path that is allowed"
                                        : "; run the command again when this is resolved"));
  }

  absl::Status ImportFound(Found* found, int depth) {
    if (std::exchange(found->has_begun, true)) return absl::OkStatus();
    const absl::StatusOr<RepositoryPath> path = PathForFoundRepository(root_, found->shown, group_);
    ImportReport report;
    if (!found->git_directory.ok() || !path.ok()) {
      report = UnreadableSource(found->git_directory.ok() ? path.status()
                                                          : found->git_directory.status());
    } else {
      REPOTXN_ASSIGN_OR_RETURN(report, SendFound(*found, *path, depth));
      if (report.ToStatus().ok() || report.verdict == ImportVerdict::kAlreadyThere) {
        found->imported_as = *path;
        taken_.insert(path->text());
      }
      if (found->shown != found->at)
        report.notes.push_back({"", absl::StrCat("symbolic link to /", found->at.text())});
    }
    report.source = absl::StrCat("/", found->shown.text());
    if (path.ok()) report.path = path->text();
    if (options_.on_report) options_.on_report(report);
    reports_.push_back(std::move(report));
    return absl::OkStatus();
  }

  storage::FileSystem* const host_;
  const StorePath root_;
  const std::string group_;
  const DirectoryImportOptions& options_;
  const AlternateRelocator relocate_;
  const RepositorySender sender_;
  std::set<StorePath> searched_;
  std::map<StorePath, Found> found_;  // by `shown`
  std::map<StorePath, Found*> by_objects_;
  std::set<std::string> taken_;
  std::vector<ImportReport> reports_;
};

}  // namespace

absl::StatusOr<ImportReport> ImportDirectory(storage::FileSystem& host,
                                             const std::string& directory,
                                             const RepositoryPath& path, Imports& target,
                                             const DirectoryImportOptions& options) {
  REPOTXN_ASSIGN_OR_RETURN(const StorePath resolved, ResolveImportSource(host, directory));
  const absl::StatusOr<StorePath> git_directory = FindGitDirectory(host, resolved);
  ImportReport report;
  if (git_directory.ok()) {
    REPOTXN_ASSIGN_OR_RETURN(
        report, RepositorySender(&host, &target, options, nullptr).Send(*git_directory, path, {}));
  } else {
    report = UnreadableSource(git_directory.status());
  }
  report.source = absl::StrCat("/", resolved.text());
  report.path = path.text();
  if (options.on_report) options.on_report(report);
  return report;
}

absl::StatusOr<std::vector<ImportReport>> ImportTree(storage::FileSystem& host,
                                                     const std::string& directory,
                                                     const std::string& group, Imports& target,
                                                     const DirectoryImportOptions& options) {
  if (!group.empty()) REPOTXN_RETURN_IF_ERROR(RepositoryPath::Parse(group).status());
  REPOTXN_ASSIGN_OR_RETURN(StorePath root, ResolveImportSource(host, directory));
  return TreeImport(&host, std::move(root), group, &target, options).Run();
}

}  // namespace repotxn::txn
