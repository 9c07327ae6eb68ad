// Reading what is in commits: files, directories, history, differences and archives.
#include <iconv.h>

#include <algorithm>
#include <cerrno>
#include <cstdint>
#include <stop_token>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "objects/format/input_errors.h"
#include "objects/read/object_graph.h"
#include "server/admin/base/diff_output.h"
#include "server/admin/base/json_fields.h"
#include "server/admin/base/json_writer.h"
#include "server/admin/base/page_token.h"
#include "server/admin/routes/archive_threshold.h"
#include "server/admin/routes/routes.h"
#include "server/admin/routes/shown_content.h"
#include "storage/status_macros.h"
#include "txn/activity.h"
#include "txn/current_answers.h"

namespace repotxn::admin {
namespace {

using objects::EntryMode;

constexpr size_t kShownMessageBytesMax = 64 << 10;
constexpr int64_t kLogPageBytes = 4 << 20;
constexpr size_t kDiffOutputBytesMax = 8 << 20;
constexpr ChangeLimits kDiffLimits = {"diff", 10'000, int64_t{1} << 30};
constexpr ChangeLimits kArchiveLimits = {"archive", 250'000, int64_t{4} << 30};
constexpr ChangeLimits kIndexedLimits = {"commit", 1'000'000, int64_t{1} << 40};
// For a command whose answer is collected in memory.
constexpr absl::Duration kContentGitTimeout = absl::Minutes(1);

// A path inside a tree, without a slash at its end. Empty if the parameter is absent.
absl::StatusOr<std::string> TreePathOf(const Call& call, const std::string& name) {
  std::string path(absl::StripSuffix(QueryOr(call, name, ""), "/"));
  if (path.empty() || (objects::SplitTreePath(path).ok() && !absl::StrContains(path, '\0')))
    return path;
  return FieldError("invalid path: expected names between slashes, none of them empty, . or ..",
                    name);
}

absl::Status CheckTakesDownload(const Call& call) {
  if (call.output) return absl::OkStatus();
  return absl::InvalidArgumentError("this route gives a download, which the caller does not take");
}

absl::StatusOr<Reply> SendRawFile(const Call& call, const ShownContent& shown,
                                  const std::string& path) {
  REPOTXN_RETURN_IF_ERROR(CheckTakesDownload(call));
  if (path.empty()) return FieldError("missing required parameter", "path");
  REPOTXN_ASSIGN_OR_RETURN(const ObjectId root, shown.Resolve(QueryOr(call, "rev", "HEAD")));
  REPOTXN_ASSIGN_OR_RETURN(const objects::TreeEntry entry, shown.git().FindPath(root, path));
  if (entry.mode == EntryMode::kDirectory || entry.mode == EntryMode::kSubmodule)
    return objects::InvalidInput("path", path, "a file, not a directory or submodule");
  REPOTXN_RETURN_IF_ERROR(txn::EndWithNextStream(shown.transaction(), shown.id()));
  REPOTXN_RETURN_IF_ERROR(
      txn::ReadBlobStream(shown.transaction(), shown.id(), entry.oid, call.output));
  return Reply{200, {{"id", entry.oid.ToHex()}}};
}

struct ContentPage {
  CommitPageToken start;
  int limit = 0;

  static absl::StatusOr<ContentPage> Of(const Call& call, const ShownContent& shown) {
    ContentPage page;
    REPOTXN_ASSIGN_OR_RETURN(page.limit, LimitOf(call));
    std::string revision = QueryOr(call, "rev", "HEAD");
    if (const std::string given = QueryOr(call, "after", ""); !given.empty()) {
      const auto token = CommitPageToken::Parse(given);
      if (!token)
        return FieldError("invalid value: expected the `next` of the previous page", "after");
      page.start.skipped = token->skipped;
      revision = token->commit.ToHex();
    }
    REPOTXN_ASSIGN_OR_RETURN(page.start.commit, shown.ResolveCommit(revision));
    return page;
  }

  std::string After(size_t listed) const {
    return CommitPageToken{start.commit, start.skipped + static_cast<int32_t>(listed)}.ToString();
  }
};

bool IsBlobEntry(const objects::TreeEntry& entry) {
  return entry.mode != EntryMode::kDirectory && entry.mode != EntryMode::kSubmodule;
}

absl::StatusOr<Reply> ListTree(const Call& call, const ShownContent& shown,
                               const std::string& path) {
  REPOTXN_ASSIGN_OR_RETURN(const ContentPage page, ContentPage::Of(call, shown));
  REPOTXN_ASSIGN_OR_RETURN(const objects::TreeEntry tree,
                           shown.git().FindPath(page.start.commit, path));
  if (tree.mode != EntryMode::kDirectory) return objects::InvalidInput("path", path, "a directory");
  REPOTXN_ASSIGN_OR_RETURN(const objects::TreeListing listing, shown.git().ListTree(tree.oid));
  const auto skipped = static_cast<size_t>(page.start.skipped);
  const std::vector<objects::TreeEntry> entries =
      listing.Copy(skipped, static_cast<size_t>(page.limit));
  std::vector<ObjectId> blobs;
  for (const objects::TreeEntry& entry : entries) {
    if (IsBlobEntry(entry)) blobs.push_back(entry.oid);
  }
  REPOTXN_ASSIGN_OR_RETURN(const auto sizes, objects::MustExist(shown.git().SizesOf(blobs)));
  JsonWriter out;
  out.BeginObject();
  out.Id("commit", page.start.commit);
  out.Id("id", tree.oid);
  if (skipped + entries.size() < listing.size()) out.Bytes("next", page.After(entries.size()));
  out.BeginArray("entries");
  auto size = sizes.begin();
  for (const objects::TreeEntry& entry : entries) {
    out.BeginObject();
    out.Bytes("name", entry.name);
    out.Bytes("type", IsBlobEntry(entry)                    ? "blob"
                      : entry.mode == EntryMode::kDirectory ? "tree"
                                                            : "commit");
    char octal[6];
    for (int n = 0; n < 6; ++n)
      octal[5 - n] = static_cast<char>('0' + (static_cast<uint32_t>(entry.mode) >> 3 * n & 7));
    out.Bytes("mode", {octal, sizeof octal});
    out.Id("id", entry.oid);
    if (IsBlobEntry(entry)) out.Number("size", *size++);
    out.EndObject();
  }
  out.EndArray();
  out.EndObject();
  return std::move(out).Finish(call);
}

absl::string_view ShownPart(absl::string_view text) {
  return text.substr(0, kShownMessageBytesMax);
}

void WriteIdentity(absl::string_view role, const objects::Identity& identity, JsonWriter& out) {
  out.BeginObject(role);
  out.Bytes("name", ShownPart(identity.name));
  out.Bytes("email", ShownPart(identity.email));
  // Git writes a zone as hours and minutes, such as -0730.
  int zone = 0;
  if (!absl::SimpleAtoi(identity.timezone, &zone) || zone <= -2400 || zone >= 2400) zone = 0;
  out.Bytes("time", absl::FormatTime(absl::RFC3339_sec, absl::FromUnixSeconds(identity.time),
                                     absl::FixedTimeZone(zone / 100 * 3600 + zone % 100 * 60)));
  out.EndObject();
}

// Returns false, and leaves `*text` unspecified, if it is not valid in `encoding`. Stops once it
// has more than is shown.
bool ConvertToUtf8(const std::string& encoding, std::string* text) {
  // Git knows this spelling, and the C library does not.
  const bool is_latin1 = absl::EqualsIgnoreCase(encoding, "latin-1");
  iconv_t converter = iconv_open("UTF-8", is_latin1 ? "ISO-8859-1" : encoding.c_str());
  if (reinterpret_cast<intptr_t>(converter) == -1) return false;
  constexpr size_t kGrowthMax = 16;
  std::string converted(std::min(kGrowthMax * text->size(), 2 * kShownMessageBytesMax), '\0');
  char* from = text->data();
  char* to = converted.data();
  size_t left = text->size();
  size_t room = converted.size();
  const bool is_valid = iconv(converter, &from, &left, &to, &room) != SIZE_MAX || errno == E2BIG;
  // Some encodings hold back the last letter, in case an accent follows.
  iconv(converter, nullptr, nullptr, &to, &room);
  iconv_close(converter);
  text->assign(converted.data(), to);
  return is_valid;
}

// As in `git log`, a commit that cannot be converted is shown as it is stored.
objects::Commit InUtf8(objects::Commit commit) {
  const auto header =
      std::ranges::find(commit.extra_headers, "encoding", &objects::ExtraHeader::name);
  if (header == commit.extra_headers.end()) return commit;
  objects::Commit converted = commit;
  for (std::string* const text :
       {&converted.author.name, &converted.author.email, &converted.committer.name,
        &converted.committer.email, &converted.message}) {
    if (!ConvertToUtf8(header->value, text)) return commit;
  }
  return converted;
}

void WriteShownCommit(const ObjectId& oid, const objects::Commit& commit, JsonWriter& out) {
  out.BeginObject();
  out.Id("id", oid);
  out.Id("tree", commit.tree);
  out.BeginArray("parents");
  for (const ObjectId& parent : commit.parents) out.Id({}, parent);
  out.EndArray();
  WriteIdentity("author", commit.author, out);
  WriteIdentity("committer", commit.committer, out);
  out.Bytes("message", ShownPart(commit.message));
  if (commit.message.size() > kShownMessageBytesMax) out.Fields({{"truncated", true}});
  out.EndObject();
}

absl::StatusOr<Reply> ListCommits(const Call& call, const ShownContent& shown,
                                  const std::string& path) {
  REPOTXN_ASSIGN_OR_RETURN(const ContentPage page, ContentPage::Of(call, shown));
  // One more than asked for tells whether there is a next page.
  const objects::LogOptions options{
      .path = path, .limit = page.limit + 1, .skip = page.start.skipped};
  REPOTXN_ASSIGN_OR_RETURN(const std::vector<ObjectId> ids,
                           shown.git().Log(page.start.commit, options));
  JsonWriter out;
  out.BeginObject();
  out.BeginArray("commits");
  size_t listed = 0;
  for (int64_t bytes = 0;
       listed < ids.size() && std::cmp_less(listed, page.limit) && bytes <= kLogPageBytes;
       ++listed) {
    const ObjectId& oid = ids[listed];
    REPOTXN_ASSIGN_OR_RETURN(const objects::ObjectContent object,
                             objects::MustExist(shown.git().Read(oid)));
    REPOTXN_ASSIGN_OR_RETURN(objects::Commit commit,
                             objects::ParseCommit(object.content, oid.format()));
    bytes += std::ssize(object.content);
    WriteShownCommit(oid, InUtf8(std::move(commit)), out);
  }
  out.EndArray();
  if (listed < ids.size()) out.Bytes("next", page.After(listed));
  out.EndObject();
  return std::move(out).Finish(call);
}

absl::StatusOr<Reply> ShowDiff(const Call& call, const ShownContent& shown,
                               const std::string& path) {
  const std::string patch = QueryOr(call, "patch", "true");
  if (patch != "true" && patch != "false")
    return FieldError("invalid value: expected true or false", "patch");
  REPOTXN_ASSIGN_OR_RETURN(const ObjectId to, shown.ResolveCommit(QueryOr(call, "to", "HEAD")));
  const bool has_from = call.query.contains("from");
  const absl::StatusOr<ObjectId> from =
      has_from ? shown.ResolveCommit(call.query.at("from")) : shown.git().Resolve(to.ToHex() + "^");
  if (has_from || !absl::IsNotFound(from.status())) REPOTXN_RETURN_IF_ERROR(from.status());
  const ObjectId base = from.value_or(objects::EmptyTree(to.format()));
  REPOTXN_RETURN_IF_ERROR(shown.CheckChanges(base, to, path, kDiffLimits));

  std::vector<std::string> command = {"diff-tree",     "-r",           "-z",
                                      "--raw",         "--numstat",    "--find-renames",
                                      "--no-ext-diff", "--no-textconv"};
  if (patch == "true") command.emplace_back("--patch");
  command.insert(command.end(), {base.ToHex(), to.ToHex()});
  std::string output;
  const auto collect = [&output](absl::string_view bytes) {
    absl::StrAppend(&output, bytes);
    if (output.size() <= kDiffOutputBytesMax) return absl::OkStatus();
    return absl::ResourceExhaustedError(absl::StrCat("the patch is too large: expected at most ",
                                                     kDiffOutputBytesMax >> 20,
                                                     " MiB; ask for a path, or for no patch"));
  };
  const txn::GitOptions options = {
      .output = collect, .timeout = kContentGitTimeout, .settings = {"core.bigFileThreshold=8m"}};
  REPOTXN_RETURN_IF_ERROR(shown.RunGit(std::move(command), path, options).status());
  Json body = {{"from", from.ok() ? Json(from->ToHex()) : Json()}, {"to", to.ToHex()}};
  absl::string_view rest = output;
  REPOTXN_ASSIGN_OR_RETURN(body["files"], TakeChangedFiles(&rest));
  if (patch == "true") SetBytes(body, "patch", std::string(rest));
  return Reply{200, std::move(body)};
}

absl::StatusOr<Reply> SendArchive(const Call& call, const ShownContent& shown,
                                  const std::string& path) {
  REPOTXN_RETURN_IF_ERROR(CheckTakesDownload(call));
  const std::string format = QueryOr(call, "format", "tar");
  if (format != "tar" && format != "tar.gz" && format != "zip")
    return FieldError("invalid format: expected tar, tar.gz or zip", "format");
  REPOTXN_ASSIGN_OR_RETURN(const std::string prefix, TreePathOf(call, "prefix"));
  REPOTXN_ASSIGN_OR_RETURN(const ObjectId commit,
                           shown.ResolveCommit(QueryOr(call, "rev", "HEAD")));
  REPOTXN_RETURN_IF_ERROR(shown.git().FindPath(commit, path).status());
  // Git reads the whole tree into an index, whatever the path.
  const ObjectId none = objects::EmptyTree(commit.format());
  AttributeFiles attributes;
  if (!path.empty()) {
    REPOTXN_RETURN_IF_ERROR(
        shown.CheckChanges(none, commit, "", kIndexedLimits, nullptr, &attributes));
  }
  std::vector<LargeFile> large;
  REPOTXN_RETURN_IF_ERROR(
      shown.CheckChanges(none, commit, path, kArchiveLimits, &large, &attributes));
  const bool may_expand = MayExpandPlaceholders(shown, attributes);
  // Git takes zero for no limit.
  const std::string allocation = absl::StrCat(may_expand ? ArchiveAllocationBytesMax(large) : 0);
  REPOTXN_ASSIGN_OR_RETURN(const int64_t threshold,
                           ChooseArchiveThreshold(shown, commit, std::move(large)));
  REPOTXN_RETURN_IF_ERROR(txn::EndWithNextStream(shown.transaction(), shown.id()));
  // The request's deadline limits it. The settings choose Git's own gzip, and stream large files.
  const txn::GitOptions options = {.output = call.output,
                                   .timeout = absl::Hours(24),
                                   .environment = {{"GIT_ALLOC_LIMIT", allocation}},
                                   .settings = {"tar.tar.gz.command=git archive gzip",
                                                absl::StrCat("core.bigFileThreshold=", threshold)}};
  REPOTXN_RETURN_IF_ERROR(
      shown
          .RunGit({"archive", "--format=" + format,
                   absl::StrCat("--prefix=", prefix, prefix.empty() ? "" : "/"), commit.ToHex()},
                  path, options)
          .status());
  return Reply{200, {{"commit", commit.ToHex()}}};
}

// With `kIsTimed`, the read starts no Git, whose timeout bounds the others.
template <auto kRead, bool kIsTimed = false>
absl::StatusOr<Reply> ServeContent(const Matched& matched) {
  REPOTXN_ASSIGN_OR_RETURN(const std::string path, TreePathOf(matched.call, "path"));
  const Call& call = matched.call;
  txn::BeginOptions begin = txn::LocalReading();
  begin.deadline = call.deadline;
  begin.cancellation = call.cancellation;
  if (kIsTimed) begin.deadline = std::min(begin.deadline, absl::Now() + kContentGitTimeout);
  // A download may wait for its client for long, and an abort has to reach it there.
  std::shared_ptr<txn::TrackedTransaction> download;
  if (call.cut_off) {
    begin.transaction_id = matched.store.NewTransactionId();
    download = matched.store.activity()->TrackAs(begin.transaction_id, call.actor, call.origin);
    download->SetStage("sending");
  }
  const std::stop_callback on_abort(
      download != nullptr ? download->cancellation() : storage::CancellationToken(), call.cut_off);
  REPOTXN_ASSIGN_OR_RETURN(const auto transaction, matched.store.Begin(begin));
  REPOTXN_ASSIGN_OR_RETURN(const ShownContent shown, ShownContent::Open(matched, *transaction));
  REPOTXN_RETURN_IF_ERROR(shown.fetchable());
  absl::StatusOr<Reply> body = kRead(matched.call, shown, path);
  if (absl::IsDataLoss(body.status()) && !txn::IsEvicted(body.status()))
    matched.store.SuspectDamage(*txn::RepositoryPath::Parse(matched.owner));
  REPOTXN_RETURN_IF_ERROR(WithSizeCode(body.status()));
  return body;
}

}  // namespace

std::vector<RouteRule> ContentRoutes() {
  const auto row = [](const char* resource, auto handler, std::vector<const char*> query,
                      CallKind kind = CallKind::kShort) {
    const RouteTraits traits = {.query = std::move(query), .kind = kind, .is_content = true};
    return RouteRule{"GET", resource, handler, Right::kRead, PrefixRule::kOwner, traits};
  };
  return {
      row("repositories/-/raw", ServeContent<SendRawFile>, {"rev", "path"}, CallKind::kDownload),
      row("repositories/-/tree", ServeContent<ListTree>, {"rev", "path", "after", "limit"}),
      row("repositories/-/log", ServeContent<ListCommits, /*kIsTimed=*/true>,
          {"rev", "path", "after", "limit"}),
      row("repositories/-/diff", ServeContent<ShowDiff>, {"from", "to", "path", "patch"}),
      row("repositories/-/archive", ServeContent<SendArchive>, {"rev", "path", "format", "prefix"},
          CallKind::kDownload),
  };
}

}  // namespace repotxn::admin
