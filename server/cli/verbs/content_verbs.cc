// The `content` verbs, and `batch`.
#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "server/cli/base/answer.h"
#include "server/cli/verbs/show_reply.h"
#include "server/cli/verbs/verb_context.h"
#include "server/cli/verbs/verb_groups.h"
#include "storage/os/host_paths.h"
#include "storage/os/standard_streams.h"
#include "storage/posix_file_system.h"
#include "storage/status_macros.h"
#include "storage/text/text_file.h"

namespace repotxn::cli {
namespace {

// Content is exact, except on a terminal, which it could otherwise drive.
void WriteContent(const std::string& bytes, std::ostream& out) {
  out << (storage::IsOutputTerminal() ? PrintableLines(bytes) : bytes);
}

absl::StatusOr<admin::Call> CallOfVerb(const VerbContext& context) {
  return context.command().admin->call(context.arguments());
}

Outcome RunContentDownload(VerbContext& context) {
  if (context.command().json) {
    return context.Show(
        absl::InvalidArgumentError("--json is not valid for a command that prints a file"));
  }
  absl::StatusOr<admin::Call> call = CallOfVerb(context);
  if (!call.ok()) return context.Show(call.status());
  call->output = [&context](absl::string_view bytes) {
    WriteContent(std::string(bytes), context.out());
    return context.out() ? absl::OkStatus() : absl::CancelledError("cannot write the output");
  };
  const absl::StatusOr<admin::Reply> reply = context.Send(*std::move(call));
  // The program reports lost output itself, with the exit code for that.
  if (!context.out() || (reply.ok() && reply->ok())) return {ExitCode::kOk, {}};
  return context.Show(reply);
}

void WriteCommitLines(const Json& body, std::ostream& out) {
  for (const Json& commit : body.at("commits")) {
    const std::string message = BytesOfField(commit, "message");
    out << PrintableValue(commit.at("id")) << "  " << PrintableValue(commit.at("author").at("time"))
        << "  " << Printable(BytesOfField(commit.at("author"), "name")) << "  "
        << Printable(message.substr(0, message.find('\n'))) << "\n";
  }
}

void WriteComparison(const Json& body, std::ostream& out) {
  const Json& base = body.at("merge_base");
  out << PrintableValue(body.at("ahead")) << " ahead, " << PrintableValue(body.at("behind"))
      << " behind, " << (base.is_null() ? "no merge base" : "merge base " + PrintableValue(base))
      << "\n";
  WriteCommitLines(body, out);
}

absl::StatusOr<admin::Call> DiffCall(const AdminArguments& arguments) {
  const VerbCall diff("GET", "repositories/$1/-/diff",
                      {{"path", "$2"}, {"from", "--from"}, {"to", "--rev"}});
  REPOTXN_ASSIGN_OR_RETURN(admin::Call call, diff(arguments));
  if (arguments.options.contains("no-patch")) call.query["patch"] = "false";
  return call;
}

void WriteDiff(const Json& body, std::ostream& out) {
  if (body.contains("patch")) return WriteContent(BytesOfField(body, "patch"), out);
  for (const Json& file : body.at("files"))
    out << PrintableValue(file.at("status")) << "  " << Printable(BytesOfField(file, "path"))
        << "\n";
}

// The fields that the options of a commit or merge give.
absl::StatusOr<Json> BranchFields(const AdminArguments& arguments) {
  Json body = Json::object();
  for (const char* const name : {"message", "start", "method", "source"}) {
    if (arguments.options.contains(name)) body.update(BytesField(name, arguments.Option(name)));
  }
  if (arguments.options.contains("old")) body["expected"] = arguments.Option("old");
  if (!arguments.options.contains("author")) return body;
  const std::string author = arguments.Option("author");
  std::pair<absl::string_view, absl::string_view> parts =
      absl::StrSplit(author, absl::MaxSplits('<', 1));
  if (!absl::ConsumeSuffix(&parts.second, ">"))
    return absl::InvalidArgumentError("invalid value for --author: expected 'NAME <EMAIL>'");
  body["author"] = BytesField("name", std::string(absl::StripAsciiWhitespace(parts.first)));
  body["author"].update(BytesField("email", std::string(parts.second)));
  return body;
}

// Base64 is shorter than hexadecimal digits, and than the escapes of control characters.
void SetContent(const std::string& content, Json& change) {
  const bool is_text = storage::IsUtf8(content) && !absl::StrContains(content, '\0');
  change[is_text ? "content" : "content_base64"] = is_text ? content : absl::Base64Escape(content);
}

// A file that has the same path here and in the commit gets its kind too, as from `git add`.
absl::Status AddLocalFile(const std::string& path, Json& change) {
  REPOTXN_ASSIGN_OR_RETURN(const storage::StorePath file, storage::StorePath::Parse(path));
  REPOTXN_ASSIGN_OR_RETURN(const auto here, storage::OpenPosixFileSystem("."));
  REPOTXN_ASSIGN_OR_RETURN(const storage::FileInfo info, here->Stat(file));
  const bool is_link = info.kind == storage::FileKind::kSymlink;
  REPOTXN_ASSIGN_OR_RETURN(const std::string content,
                           is_link ? here->ReadLink(file) : ReadLocalFile(path));
  SetContent(content, change);
  change["mode"] = is_link ? "120000" : (info.mode & 0100) != 0 ? "100755" : "100644";
  return absl::OkStatus();
}

// Where FILE=LOCAL-FILE is split. FILE may have equals signs too if LOCAL-FILE starts with / or ./.
size_t SignOfCopy(absl::string_view operand) {
  const size_t marked = std::min(operand.find("=./"), operand.find("=/"));
  return marked != absl::string_view::npos ? marked : operand.find('=');
}

// The length of the word and colon that begin a change without content, or zero.
size_t KindOfChangeBytes(absl::string_view operand) {
  for (const absl::string_view kind : {"move:", "mode:", "submodule:"}) {
    if (absl::StartsWith(operand, kind) && absl::StrContains(operand, '=')) return kind.size();
  }
  return absl::StartsWith(operand, "delete:") ? operand.find(':') + 1 : 0;
}

// Whether the whole operand names a local file, whose name may look like another kind of change.
absl::StatusOr<bool> NamesLocalFile(const std::string& operand) {
  if (!storage::HostPathExists(operand)) return false;
  std::string other;
  if (const size_t kind = KindOfChangeBytes(operand); kind > 0) {
    other = absl::StrCat(operand.substr(0, kind), "./", operand.substr(kind));
  } else if (const size_t sign = SignOfCopy(operand);
             sign != operand.npos && !operand.starts_with("./") &&
             storage::HostPathExists(operand.substr(sign + 1))) {
    other = absl::StrCat(operand.substr(0, sign), "=./", operand.substr(sign + 1));
  }
  if (other.empty()) return true;
  return absl::InvalidArgumentError(absl::StrCat("ambiguous change ", operand, ": expected ./",
                                                 operand, " to add that file, or else ", other));
}

// For move:FILE=NEW-FILE, mode:FILE=MODE and submodule:FILE=ID.
absl::StatusOr<Json> ChangeWithoutContent(absl::string_view kind, absl::string_view rest) {
  const bool is_move = kind == "move";
  const size_t sign =
      is_move ? rest.find(absl::StrContains(rest, "=./") ? "=./" : "=") : rest.rfind('=');
  if (is_move && !absl::StrContains(rest, "=./") && sign != rest.rfind('=')) {
    return absl::InvalidArgumentError(
        absl::StrCat("ambiguous change move:", rest, ": expected ./ before the new name"));
  }
  const std::string path(absl::StripPrefix(rest.substr(0, sign), "./"));
  const std::string value(absl::StripPrefix(rest.substr(sign + 1), "./"));
  Json change = BytesField("path", is_move ? value : path);
  change.update(is_move ? BytesField("from", path) : BytesField(std::string(kind), value));
  return change;
}

absl::StatusOr<Json> ChangeOfOperand(absl::string_view operand) {
  REPOTXN_ASSIGN_OR_RETURN(const bool is_file, NamesLocalFile(std::string(operand)));
  const bool is_deletion = absl::ConsumePrefix(&operand, "delete:");
  if (const size_t kind = KindOfChangeBytes(operand); kind > 0 && !is_deletion)
    return ChangeWithoutContent(operand.substr(0, kind - 1), operand.substr(kind));
  const size_t sign = is_file || is_deletion ? absl::string_view::npos : SignOfCopy(operand);
  const std::string path(absl::StripPrefix(operand.substr(0, sign), "./"));
  Json change = BytesField("path", path);
  if (is_deletion) {
    change["delete"] = true;
  } else if (sign != absl::string_view::npos) {
    REPOTXN_ASSIGN_OR_RETURN(const std::string content,
                             ReadLocalFile(std::string(operand.substr(sign + 1))));
    SetContent(content, change);
  } else if (const absl::Status added = AddLocalFile(path, change); !added.ok()) {
    return absl::InvalidArgumentError(
        absl::StrCat("cannot add ", path, " (", added.message(),
                     "): expected a file below the working directory, FILE=LOCAL-FILE, "
                     "delete:FILE, move:FILE=NEW-FILE, mode:FILE=MODE or submodule:FILE=ID"));
  }
  return change;
}

void WarnOfLineEnds(const Json& change, std::ostream& err) {
  std::string content = change.value("content", "");
  if (change.contains("content_base64"))
    absl::Base64Unescape(change.value("content_base64", ""), &content);
  if (!absl::StrContains(content, "\r\n") || absl::StrContains(content, '\0')) return;
  err << "warning: " << Printable(BytesOfField(change, "path"))
      << " keeps its CRLF line ends; if it has the attribute `text`, clones will show it as "
         "modified\n";
}

absl::StatusOr<std::string> CommitBody(VerbContext& context) {
  const AdminArguments& arguments = context.arguments();
  if (!arguments.options.contains("message") || !arguments.options.contains("author"))
    return absl::InvalidArgumentError("content commit needs --message and --author");
  REPOTXN_ASSIGN_OR_RETURN(Json body, BranchFields(arguments));
  body.update(BytesField("branch", arguments.Operand(1)));
  for (size_t i = 2; i < arguments.operands.size(); ++i) {
    REPOTXN_ASSIGN_OR_RETURN(body["changes"].emplace_back(), ChangeOfOperand(arguments.Operand(i)));
    WarnOfLineEnds(body["changes"].back(), context.err());
  }
  return admin::JsonText(body);
}

absl::StatusOr<std::string> MergeBody(VerbContext& context) {
  const AdminArguments& arguments = context.arguments();
  REPOTXN_ASSIGN_OR_RETURN(Json body, BranchFields(arguments));
  body.update(BytesField("from", arguments.Operand(1)));
  body.update(BytesField("into", arguments.Operand(2)));
  if (arguments.options.contains("dry-run")) body["dry_run"] = true;
  if (arguments.options.contains("parent")) {
    int parent = 0;
    if (!absl::SimpleAtoi(arguments.Option("parent"), &parent))
      return absl::InvalidArgumentError("invalid value for --parent: expected a number, such as 1");
    body["parent"] = parent;
  }
  return admin::JsonText(body);
}

absl::StatusOr<std::string> BatchBody(VerbContext& context) {
  return ReadLocalFile(context.arguments().Operand(0));
}

// Prints what hooks have said and where a write has failed, and takes that out of `body`.
void WritePushDetails(Json& body, std::ostream& err) {
  const std::string messages = BytesOfField(body, "messages");
  for (const absl::string_view line : absl::StrSplit(messages, '\n', absl::SkipEmpty()))
    err << "remote: " << Printable(std::string(line)) << "\n";
  body.erase("messages");
  body.erase("messages_hex");
  const bool is_hex = body.contains("conflicts_hex");
  for (const Json& item : body.value(is_hex ? "conflicts_hex" : "conflicts", Json::array())) {
    const std::string path = item.get<std::string>();
    err << "conflict: " << Printable(is_hex ? absl::HexStringToBytes(path) : path) << "\n";
  }
  for (const char* const kind : {"operation", "precondition", "stopped_at"}) {
    if (body.contains(kind)) body["error"]["detail"][kind] = body[kind];
  }
}

// The body is made only when the verb runs, because a local file may be a pipe.
template <auto kBody>
Outcome RunPushVerb(VerbContext& context) {
  const auto send = [&context]() -> absl::StatusOr<admin::Reply> {
    REPOTXN_ASSIGN_OR_RETURN(admin::Call call, CallOfVerb(context));
    REPOTXN_ASSIGN_OR_RETURN(call.body, kBody(context));
    if (call.body.size() > admin::kBodyBytesMax) {
      return absl::InvalidArgumentError(
          absl::StrCat("the request is too large: expected at most ", admin::kBodyBytesMax,
                       " bytes, where binary content counts a third more; push it with Git"));
    }
    REPOTXN_ASSIGN_OR_RETURN(admin::Reply reply, context.Send(std::move(call)));
    if (!context.command().json) WritePushDetails(reply.body, context.err());
    return reply;
  };
  return context.Show(send());
}

}  // namespace

VerbGroup ContentVerbs() {
  constexpr VerbTarget kEither = VerbTarget::kStoreOrServer;
  const VerbCall::Parameter rev = {"rev", "--rev"};
  const VerbCall::Parameter path = {"path", "$2"};
  const std::vector<VerbCall::Parameter> page = {rev, path, {"limit", "--limit"}};
  std::vector<AdminVerb> verbs = {
      {{{"content", "raw"}, "print a file of a commit", {"PATH", "FILE"}, 2, {"rev"}},
       {"GET", "repositories/$1/-/raw", {rev, path}},
       {},
       kEither,
       RunContentDownload},
      {{{"content", "tree"},
        "list a directory of a commit: mode, id, size, name",
        {"PATH", "DIRECTORY"},
        1,
        {"rev", "limit"}},
       {"GET", "repositories/$1/-/tree", page},
       {"entries", {"mode", "id", "size", "name"}, "after"}},
      {{{"content", "log"},
        "list commits, newest first: id, time, author, subject",
        {"PATH", "FILE"},
        1,
        {"rev", "limit"}},
       {"GET", "repositories/$1/-/log", page},
       {.list = "commits", .page = "after", .write = WriteCommitLines}},
      {{{"content", "compare"},
        "count how far TO is ahead of FROM and behind it, and list its new commits",
        {"PATH", "FROM", "TO"},
        3,
        {"source", "limit"}},
       {"GET",
        "repositories/$1/-/compare",
        {{"from", "$2"}, {"to", "$3"}, {"source", "--source"}, {"limit", "--limit"}}},
       {.list = "commits",
        .page = "after",
        .write = WriteComparison,
        .repeated = {"from", "to", "merge_base", "ahead", "behind"}}},
      {{{"content", "diff"},
        "print the changes of a commit, or those since --from",
        {"PATH", "FILE"},
        1,
        {"rev", "from", "no-patch"}},
       DiffCall,
       {.write = WriteDiff}},
      {{{"content", "archive"},
        "write the files of a commit to standard output",
        {"PATH", "DIRECTORY"},
        1,
        {"rev", "format", "prefix"}},
       {"GET",
        "repositories/$1/-/archive",
        {rev, path, {"format", "--format"}, {"prefix", "--prefix"}}},
       {},
       kEither,
       RunContentDownload},
      {{{"content", "commit"},
        "commit to a branch; a CHANGE is FILE, FILE=LOCAL-FILE, delete:FILE, move:FILE=NEW-FILE, "
        "mode:FILE=MODE or submodule:FILE=ID",
        {"PATH", "BRANCH", "CHANGE..."},
        3,
        {"message", "author", "start", "old", "request-id"}},
       {"POST", "repositories/$1/-/commits"},
       {},
       kEither,
       RunPushVerb<CommitBody>},
      {{{"content", "merge"},
        "merge the revision FROM into the branch INTO",
        {"PATH", "FROM", "INTO"},
        3,
        {"source", "method", "parent", "message", "author", "old", "dry-run", "request-id"}},
       {"POST", "repositories/$1/-/merge"},
       {},
       kEither,
       RunPushVerb<MergeBody>},
      {{{"batch"},
        "commit the writes in a JSON file as one transaction",
        {"LOCAL-FILE"},
        1,
        {"request-id"}},
       {"POST", "batch"},
       {.columns = {"operation", "commit"}},
       kEither,
       RunPushVerb<BatchBody>},
  };
  return {
      std::move(verbs),
      {{"rev", "REVISION", "a branch, tag or full commit id, with any ~N or ^N (HEAD)"},
       {"from", "REVISION", "compare with this commit (the first parent)"},
       {"no-patch", "", "only list the changed files"},
       {"format", "tar|tar.gz|zip", "the kind of archive (tar)"},
       {"prefix", "DIRECTORY", "put the files into this directory"},
       {"message", "TEXT", "the commit message"},
       {"author", "IDENTITY", "the author and committer, as 'NAME <EMAIL>'"},
       {"start", "REVISION", "where the branch begins if it does not exist"},
       {"source", "SOURCE-PATH", "the repository that has the new commits, such as a fork"},
       {"parent", "N", "the parent of a merge that is picked or reverted, usually 1"},
       {"method", "METHOD", "merge, squash, fast-forward, rebase, cherry-pick or revert (merge)"}}};
}

}  // namespace repotxn::cli
