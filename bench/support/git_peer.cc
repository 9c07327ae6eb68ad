#include "bench/support/git_peer.h"

#include <cstdlib>
#include <random>
#include <unistd.h>

#include <filesystem>
#include <system_error>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "absl/time/time.h"
#include "storage/status_macros.h"

namespace repotxn::bench {
namespace {

// A list of a million refs is long.
constexpr storage::CommunicateLimits kLimits = {.stdout_bytes_max = 1 << 30};

absl::Status WriteAll(int fd, absl::string_view bytes) {
  while (!bytes.empty()) {
    const ssize_t n = write(fd, bytes.data(), bytes.size());
    if (n <= 0) return absl::UnavailableError("git does not read");
    bytes.remove_prefix(static_cast<size_t>(n));
  }
  return absl::OkStatus();
}

}  // namespace

storage::ChildOptions GitCommand(const std::vector<std::string>& arguments) {
  storage::ChildOptions options;
  options.argv = {"git", "-c", "gc.auto=0", "-c", "maintenance.auto=false"};
  options.argv.insert(options.argv.end(), arguments.begin(), arguments.end());
  options.environment = {absl::StrCat("PATH=", absl::NullSafeStringView(std::getenv("PATH"))),
                         "LC_ALL=C", "GIT_CONFIG_NOSYSTEM=1", "GIT_CONFIG_GLOBAL=/dev/null"};
  options.stdin_stream = storage::ChildStream::NewPipe();
  options.stdout_stream = storage::ChildStream::NewPipe();
  return options;
}

absl::StatusOr<std::string> RunGit(const std::vector<std::string>& arguments,
                                   absl::string_view input,
                                   const std::vector<std::string>& environment) {
  storage::ChildOptions options = GitCommand(arguments);
  options.environment.insert(options.environment.end(), environment.begin(), environment.end());
  options.stderr_stream = storage::ChildStream::NewPipe();
  REPOTXN_ASSIGN_OR_RETURN(auto child, storage::ChildProcess::Start(options));
  REPOTXN_ASSIGN_OR_RETURN(storage::ChildOutput output,
                           child->Communicate(input, kLimits, absl::Minutes(10)));
  if (!output.exit.ok()) {
    return absl::UnknownError(
        absl::StrCat("git ", arguments.back(), ": ", output.exit.ToString(), ": ", output.err));
  }
  return std::move(output.out);
}

namespace {

absl::StatusOr<History> ImportHistory(const std::string& directory, absl::string_view stream) {
  REPOTXN_RETURN_IF_ERROR(RunGit({"init", "-q", "--bare", "-b", "main", directory}).status());
  const std::string at = absl::StrCat("--git-dir=", directory);
  REPOTXN_RETURN_IF_ERROR(RunGit({at, "fast-import", "--quiet"}, stream).status());
  // Every pack of a store has a reverse index, which older versions of Git write only on request.
  REPOTXN_RETURN_IF_ERROR(RunGit({at, "-c", "pack.writeReverseIndex", "repack", "-adq"}).status());
  REPOTXN_ASSIGN_OR_RETURN(const std::string listed,
                           RunGit({at, "rev-list", "--reverse", "refs/heads/main"}));
  History history{directory, {}};
  for (absl::string_view line : absl::StrSplit(listed, '\n', absl::SkipEmpty())) {
    REPOTXN_ASSIGN_OR_RETURN(ObjectId oid, ObjectId::FromHex(line));
    history.commits.push_back(oid);
  }
  return history;
}

}  // namespace

absl::StatusOr<History> MakeHistory(const std::string& directory, int commits) {
  std::string stream;
  for (int n = 1; n <= commits; ++n) {
    const std::string text = absl::StrCat("line ", n, "\n");
    absl::StrAppend(&stream, "commit refs/heads/main\ncommitter A <a@example.org> ",
                    1'700'000'000 + n, " +0000\ndata ", text.size(), "\n", text,
                    "M 644 inline file\ndata ", text.size(), "\n", text, "\n");
  }
  return ImportHistory(directory, stream);
}

absl::StatusOr<History> MakeHistoryOfFiles(const std::string& directory, int count, size_t bytes) {
  std::string stream =
      "commit refs/heads/main\ncommitter A <a@example.org> 1700000000 +0000\ndata 0\n";
  std::minstd_rand random(1);
  for (int n = 0; n < count; ++n) {
    absl::StrAppend(&stream, "M 644 inline files/", n, "\ndata ", bytes, "\n");
    for (size_t i = 0; i < bytes; ++i) stream += "0123456789abcdef"[random() % 16];
  }
  return ImportHistory(directory, stream);
}

absl::Status CopyPack(const History& history, const std::string& repository_directory) {
  namespace fs = std::filesystem;
  std::error_code error;
  const fs::path target = fs::path(repository_directory) / "objects" / "pack";
  fs::create_directories(target, error);
  fs::copy(fs::path(history.directory) / "objects" / "pack", target,
           fs::copy_options::recursive | fs::copy_options::skip_existing, error);
  if (error) return absl::UnknownError(absl::StrCat("copying a pack: ", error.message()));
  return absl::OkStatus();
}

absl::Status MakeRepository(const History& history, const std::string& repository_directory) {
  REPOTXN_RETURN_IF_ERROR(
      RunGit({"init", "-q", "--bare", "-b", "main", repository_directory}).status());
  return CopyPack(history, repository_directory);
}

absl::StatusOr<std::unique_ptr<GitSession>> GitSession::Start(
    const std::vector<std::string>& arguments) {
  REPOTXN_ASSIGN_OR_RETURN(auto child, storage::ChildProcess::Start(GitCommand(arguments)));
  return std::unique_ptr<GitSession>(new GitSession(std::move(child)));
}

absl::StatusOr<std::string> GitSession::Ask(absl::string_view question, absl::string_view end) {
  REPOTXN_RETURN_IF_ERROR(WriteAll(child_->stdin_descriptor(), question));
  std::string answer;
  while (!absl::EndsWith(answer, end)) {
    char buffer[256];
    const ssize_t n = read(child_->stdout_descriptor(), buffer, sizeof(buffer));
    if (n <= 0) return absl::UnknownError("git ended");
    answer.append(buffer, static_cast<size_t>(n));
  }
  return answer;
}

absl::StatusOr<std::unique_ptr<UpdateRefSession>> UpdateRefSession::Start(
    const std::string& repository_directory) {
  REPOTXN_ASSIGN_OR_RETURN(
      auto git, GitSession::Start({absl::StrCat("--git-dir=", repository_directory), "-c",
                                   "core.fsync=reference", "update-ref", "--stdin"}));
  return std::unique_ptr<UpdateRefSession>(new UpdateRefSession(std::move(git)));
}

absl::Status UpdateRefSession::Set(const std::vector<std::string>& refs, const ObjectId& oid) {
  std::string commands = "start\n";
  for (const std::string& ref : refs) {
    absl::StrAppend(&commands, "update ", ref, " ", oid.ToHex(), "\n");
  }
  return git_->Ask(commands + "commit\n", "commit: ok\n").status();
}

}  // namespace repotxn::bench
