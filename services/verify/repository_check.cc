#include "services/verify/repository_check.h"

#include <algorithm>
#include <map>
#include <memory>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "absl/strings/string_view.h"
#include "absl/strings/strip.h"
#include "objects/child/git_program.h"
#include "objects/git_child.h"
#include "objects/read/alternates.h"
#include "services/intake/adoption_survey.h"
#include "storage/status_macros.h"
#include "txn/apply/ref_storage_check.h"
#include "txn/format/layout.h"

namespace repotxn::txn::verify {
namespace {

constexpr int kDifferencesMax = 20;
constexpr int kFsckLinesMax = 20;

class GitRunner {
 public:
  GitRunner(std::string repository, int lock_fd, storage::CancellationToken cancellation)
      : repository_(std::move(repository)), lock_fd_(lock_fd), cancellation_(std::move(cancellation)) {}

  absl::StatusOr<objects::GitResult> Run(std::vector<std::string> arguments) const {
    objects::GitCommand command;
    command.repository = repository_;
    command.arguments = std::move(arguments);
    command.is_check = true;
    command.lock_fd = lock_fd_;
    command.cancellation = cancellation_;
    objects::RunLimits limits;
    limits.timeout = absl::Hours(6);
    limits.output_bytes_max = int64_t{1} << 30;
    limits.error_bytes_max = int64_t{1} << 20;
    return objects::RunGit(command, objects::TextSource(""), limits);
  }

 private:
  const std::string repository_;
  const int lock_fd_;
  const storage::CancellationToken cancellation_;
};

absl::Status CheckFsck(const GitRunner& git, const std::string& path, Findings& findings,
                       absl::string_view hidden_prefix = "") {
  findings.Looked("fsck");
  REPOTXN_ASSIGN_OR_RETURN(
      const objects::GitResult result,
      git.Run({"fsck", "--full", "--strict", "--no-dangling", "--no-progress"}));
  const std::string text = absl::StrCat(result.output, "\n", result.errors);
  const std::vector<std::string> damage = DamageInFsckOutput(text);
  int told = 0;
  for (const std::string& line : damage) {
    if (++told > kFsckLinesMax) break;
    findings.Add("fsck", path, absl::StrReplaceAll(line, {{hidden_prefix, ""}}));
  }
  if (result.exit_code == 0 || !damage.empty()) return absl::OkStatus();
  if (absl::StrContains(text, "error in ")) {
    findings.AddNote("fsck", path, "contains objects that fail Git's strict checks");
  } else if (IsFsckComplaintAboutHead(text)) {
    findings.AddNote("fsck", path, "HEAD points to a ref that is not a branch");
  } else {
    findings.Add("fsck", path, absl::StrCat("git fsck exited with status ", result.exit_code));
  }
  return absl::OkStatus();
}

// HEAD and refs as stock Git reads them, one "name value" a line.
absl::StatusOr<std::string> ListingOfGit(const GitRunner& git) {
  std::string listing;
  REPOTXN_ASSIGN_OR_RETURN(objects::GitResult head, git.Run({"symbolic-ref", "-q", "HEAD"}));
  if (head.exit_code == 0) {
    listing = absl::StrCat("HEAD ref: ", head.output);
  } else {
    REPOTXN_ASSIGN_OR_RETURN(head, git.Run({"rev-parse", "--verify", "-q", "HEAD"}));
    listing = absl::StrCat("HEAD ", head.output);
  }
  REPOTXN_ASSIGN_OR_RETURN(
      const objects::GitResult refs,
      git.Run(
          {"for-each-ref",
           "--format=%(refname) %(if)%(symref)%(then)ref: %(symref)%(else)%(objectname)%(end)"}));
  if (refs.exit_code != 0) {
    return absl::DataLossError(
        absl::StrCat("git for-each-ref exited with status ", refs.exit_code));
  }
  return absl::StrCat(listing, refs.output);
}

// The same as a read transaction sees them. Symbolic refs that lead nowhere are left out below
// refs/, as Git does.
absl::StatusOr<std::string> ListingOfTransaction(txn::Store& store,
                                                 const txn::RepositoryInfo& row) {
  REPOTXN_ASSIGN_OR_RETURN(const txn::RepositoryPath path,
                           txn::RepositoryPath::Parse(row.path));
  txn::BeginOptions options;
  options.repositories = {path};
  options.access = txn::Access::kReadOnly;
  REPOTXN_ASSIGN_OR_RETURN(const auto transaction, store.Begin(options));
  REPOTXN_ASSIGN_OR_RETURN(const refs::RefValue head,
                           transaction->ReadRef(row.id, refs::RefName::Head()));
  REPOTXN_ASSIGN_OR_RETURN(const auto refs, transaction->ListRefs(row.id, ""));
  return RefListing(head, refs);
}

absl::Status CheckGitReadsFormat(storage::FileSystem& fs, const storage::StorePath& repository) {
  REPOTXN_ASSIGN_OR_RETURN(const auto* backend, refs::RefBackend::Detect(fs, repository));
  return RequireGitFor(backend->format());
}

std::map<std::string, std::string> ByName(const std::string& listing) {
  std::map<std::string, std::string> values;
  for (const absl::string_view line : absl::StrSplit(listing, '\n', absl::SkipEmpty())) {
    const std::pair<absl::string_view, absl::string_view> parts =
        absl::StrSplit(line, absl::MaxSplits(' ', 1));
    values[std::string(parts.first)] = std::string(parts.second);
  }
  return values;
}

}  // namespace

std::vector<std::string> DamageInFsckOutput(const std::string& output) {
  static constexpr absl::string_view kHarmless[] = {
      "error in commit ", "error in tree ",     "error in tag ",
      "error in blob ",   "warning in commit ", "warning in tree ",
      "warning in tag ",  "warning in blob ",   "notice: ",
      "dangling ",        "unreachable ",       "root ",
      "tagged ",          "Checking ",          "hint: "};
  std::vector<std::string> damage;
  for (absl::string_view line : absl::StrSplit(output, '\n')) {
    line = absl::StripTrailingAsciiWhitespace(line);
    if (line.empty()) continue;
    bool harmless = IsFsckComplaintAboutHead(line);
    for (const absl::string_view prefix : kHarmless)
      harmless = harmless || absl::StartsWith(line, prefix);
    if (!harmless) damage.push_back(std::string(line));
  }
  return damage;
}

void CompareRefListings(const std::string& repository, const std::string& seen_by_git,
                        const std::string& seen_by_transaction, Findings& findings) {
  const std::map<std::string, std::string> git = ByName(seen_by_git);
  std::map<std::string, std::string> transaction = ByName(seen_by_transaction);
  findings.Looked("refs", static_cast<int64_t>(transaction.size()));
  int told = 0;
  const auto tell = [&](const std::string& name, const std::string& text) {
    if (++told <= kDifferencesMax) findings.Add("refs", repository, absl::StrCat(name, ": ", text));
  };
  for (const auto& [name, value] : git) {
    const auto found = transaction.find(name);
    if (found == transaction.end()) {
      tell(name, absl::StrCat("git sees ", value, ", a transaction does not see it"));
      continue;
    }
    if (found->second != value) {
      tell(name, absl::StrCat("git sees ", value, ", a transaction sees ", found->second));
    }
    transaction.erase(found);
  }
  for (const auto& [name, value] : transaction) {
    tell(name, absl::StrCat("a transaction sees ", value, ", git does not see it"));
  }
}

std::string RefListing(const refs::RefValue& head,
                       const std::vector<std::pair<refs::RefName, refs::RefValue>>& refs) {
  std::map<std::string, const refs::RefValue*> by_name = {{"HEAD", &head}};
  for (const auto& [name, value] : refs) by_name[name.text()] = &value;
  std::string listing;
  for (const auto& [name, value] : by_name) {
    const refs::RefValue* target = value;
    const refs::RefValue* shown = value;
    // Git reads at most five refs of a chain, and shows the name of the last one.
    for (int read = 1; read < 5 && target != nullptr && target->is_symbolic(); ++read) {
      shown = target;
      const auto found = by_name.find(target->target().text());
      target = found == by_name.end() ? nullptr : found->second;
    }
    if (name != "HEAD" && (target == nullptr || target->is_symbolic())) continue;
    absl::StrAppend(&listing, name, " ", shown->ToString(), "\n");
  }
  return listing;
}

void CheckChecksums(txn::Store& store, const txn::RepositoryInfo& row, bool accept, Findings& findings) {
  const auto changed = store.CheckFiles(row.id, accept);
  if (!changed.ok()) return findings.Add("checksums", row.path, changed.status().message());
  for (const std::string& text : *changed) {
    accept ? findings.AddNote("checksums", row.path, text + "; accepted") : findings.Add("checksums", row.path, text);
  }
}

bool CheckRefFiles(storage::FileSystem& fs, const txn::RepositoryInfo& row, Findings& findings) {
  const auto damage = DescribeRefStorageDamage(fs, txn::layout::RepositoryDirectory(row.id), row.format);
  const std::vector<std::string> texts =
      damage.ok() ? *damage : std::vector<std::string>{std::string(damage.status().message())};
  for (const std::string& text : texts) {
    const auto mentions = [&](const Finding& finding) { return absl::StrContains(finding.text, text); };
    if (std::none_of(findings.list().begin(), findings.list().end(), mentions)) findings.Add("refs", row.path, text);
  }
  return texts.empty();
}

absl::Status CheckCopyWithGit(const std::string& directory, const std::string& path, const std::string& listing,
                              const storage::CancellationToken& cancellation, Findings& findings) {
  // Git reads nothing but the copy, so it need not hold the store's lock.
  const GitRunner git(directory, /*lock_fd=*/-1, cancellation);
  REPOTXN_RETURN_IF_ERROR(CheckFsck(git, path, findings, directory + "/"));
  const auto seen_by_git = ListingOfGit(git);
  if (absl::IsDataLoss(seen_by_git.status())) {
    findings.Add("refs", path, seen_by_git.status().message());
    return absl::OkStatus();
  }
  REPOTXN_RETURN_IF_ERROR(seen_by_git.status());
  CompareRefListings(path, *seen_by_git, listing, findings);
  return absl::OkStatus();
}

absl::Status CheckRepository(storage::FileSystem& fs, txn::Store& store,
                             const txn::RepositoryInfo& row,
                             const storage::CancellationToken& cancellation, Findings& findings) {
  REPOTXN_RETURN_IF_ERROR(CheckRepositoryFiles(fs, row, findings));
  if (!CheckRefFiles(fs, row, findings)) return absl::OkStatus();
  REPOTXN_RETURN_IF_ERROR(CheckGitReadsFormat(fs, txn::layout::RepositoryDirectory(row.id)));
  REPOTXN_ASSIGN_OR_RETURN(std::string absolute,
                           fs.AbsolutePath(txn::layout::RepositoryDirectory(row.id)));
  const GitRunner git(std::move(absolute), store.lock_descriptor(), cancellation);
  REPOTXN_RETURN_IF_ERROR(CheckFsck(git, row.path, findings));
  const auto seen_by_git = ListingOfGit(git);
  if (!seen_by_git.ok()) {
    findings.Add("refs", row.path, seen_by_git.status().message());
    return absl::OkStatus();
  }
  REPOTXN_ASSIGN_OR_RETURN(const std::string seen_by_transaction, ListingOfTransaction(store, row));
  CompareRefListings(row.path, *seen_by_git, seen_by_transaction, findings);
  return absl::OkStatus();
}

absl::Status CheckDeletedRepository(storage::FileSystem& fs, txn::Store& store,
                                    const txn::RepositoryInfo& row,
                                    const storage::CancellationToken& cancellation, Findings& findings) {
  const storage::StorePath directory = txn::layout::RepositoryDirectory(row.id);
  const absl::Status chain = objects::ResolveChain(fs, directory / "objects").status();
  if (absl::IsFailedPrecondition(chain)) {
    findings.AddNote("deleted", row.path, absl::StrCat("not checked: ", chain.message()));
    return absl::OkStatus();
  }
  REPOTXN_RETURN_IF_ERROR(CheckRepositoryFiles(fs, row, findings));
  if (!CheckRefFiles(fs, row, findings)) return absl::OkStatus();
  REPOTXN_RETURN_IF_ERROR(CheckGitReadsFormat(fs, directory));
  REPOTXN_ASSIGN_OR_RETURN(std::string absolute, fs.AbsolutePath(directory));
  return CheckFsck(GitRunner(std::move(absolute), store.lock_descriptor(), cancellation), row.path, findings);
}

}  // namespace repotxn::txn::verify
