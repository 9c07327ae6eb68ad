// Reading what is in commits: files, directories, history, differences and archives.
#include <algorithm>
#include <cstdint>
#include <optional>
#include <stop_token>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/strip.h"
#include "objects/format/commit_encoding.h"
#include "objects/format/input_errors.h"
#include "objects/read/object_graph.h"
#include "server/admin/base/json_fields.h"
#include "server/admin/base/json_writer.h"
#include "server/admin/base/page_token.h"
#include "server/admin/routes/archive_threshold.h"
#include "server/admin/routes/routes.h"
#include "server/admin/routes/shown_content.h"
#include "storage/status_macros.h"
#include "txn/activity.h"
#include "txn/current_answers.h"
#include "txn/object_loan.h"

namespace repotxn::admin {
namespace {

using objects::EntryMode;

constexpr size_t kShownMessageBytesMax = 64 << 10;
constexpr int64_t kLogPageBytes = 4 << 20;
constexpr int64_t kPatchBytesMax = 8 << 20;
constexpr int64_t kDiffEntriesMax = 10'000;
constexpr objects::ChangeLimits kArchiveLimits = {"archive", 250'000, int64_t{4} << 30};
constexpr objects::ChangeLimits kIndexedLimits = {"commit", 1'000'000, int64_t{1} << 40};
// For a walk or a command whose answer is collected in memory.
constexpr absl::Duration kContentTimeout = absl::Minutes(1);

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

absl::Status NotAPageToken() {
  return FieldError("invalid value: expected the `next` of the previous page", "after");
}

struct ContentPage {
  CommitPageToken start;
  int limit = 0;

  static absl::StatusOr<ContentPage> Of(const Call& call, const ShownContent& shown) {
    return Of(call, shown, QueryOr(call, "rev", "HEAD"), QueryOr(call, "after", ""));
  }
  static absl::StatusOr<ContentPage> Of(const Call& call, const ShownContent& shown,
                                        std::string revision, const std::string& after) {
    ContentPage page;
    REPOTXN_ASSIGN_OR_RETURN(page.limit, LimitOf(call));
    if (!after.empty()) {
      const auto token = CommitPageToken::Parse(after);
      if (!token) return NotAPageToken();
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

// One more than asked for tells whether there is a next page.
objects::LogOptions LogOfPage(const ContentPage& page) {
  return {.limit = page.limit + 1, .skip = page.start.skipped};
}

// Writes `commits`, and a `next` that begins with `prefix`, and ends the reply.
absl::StatusOr<Reply> FinishWithCommits(const Call& call, const ShownContent& shown,
                                        const ContentPage& page, const std::vector<ObjectId>& ids,
                                        const std::string& prefix, JsonWriter out) {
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
    WriteShownCommit(oid, objects::InUtf8(std::move(commit), kShownMessageBytesMax), out);
  }
  out.EndArray();
  if (listed < ids.size()) out.Bytes("next", prefix + page.After(listed));
  out.EndObject();
  return std::move(out).Finish(call);
}

absl::StatusOr<Reply> ListCommits(const Call& call, const ShownContent& shown,
                                  const std::string& path) {
  REPOTXN_ASSIGN_OR_RETURN(const ContentPage page, ContentPage::Of(call, shown));
  objects::LogOptions options = LogOfPage(page);
  options.path = path;
  REPOTXN_ASSIGN_OR_RETURN(const std::vector<ObjectId> ids,
                           shown.git().Log(page.start.commit, options));
  JsonWriter out;
  out.BeginObject();
  return FinishWithCommits(call, shown, page, ids, "", std::move(out));
}

// Its `next` is the commit `from`, a dot, and that of a log.
absl::StatusOr<Reply> CompareCommits(const Call& call, const ShownContent& shown,
                                     const std::string& /*path*/) {
  std::string base = QueryOr(call, "from", "HEAD"), after = QueryOr(call, "after", "");
  if (!after.empty()) {
    base = after.substr(0, after.find('.'));
    if (base.size() + 1 >= after.size() || !ObjectId::FromHex(base).ok()) return NotAPageToken();
    after.erase(0, base.size() + 1);
  }
  const auto named = call.query.find("source");
  REPOTXN_ASSIGN_OR_RETURN(
      const ShownContent source,
      shown.OpenSource(named != call.query.end() ? std::optional(named->second) : std::nullopt));
  REPOTXN_ASSIGN_OR_RETURN(const ObjectId from, shown.ResolveCommit(base));
  REPOTXN_ASSIGN_OR_RETURN(const ContentPage page,
                           ContentPage::Of(call, source, QueryOr(call, "to", "HEAD"), after));
  const ObjectId& to = page.start.commit;
  txn::ObjectLoan loan(&shown.transaction(), shown.id(), source.id());
  REPOTXN_RETURN_IF_ERROR(loan.Begin());
  REPOTXN_ASSIGN_OR_RETURN(const auto bases,
                           txn::MergeBase(shown.transaction(), shown.id(), from, to));
  REPOTXN_ASSIGN_OR_RETURN(const objects::AheadBehind counts,
                           shown.git().CountAheadBehind(to, from));
  objects::LogOptions options = LogOfPage(page);
  options.exclude = {from};
  REPOTXN_ASSIGN_OR_RETURN(const std::vector<ObjectId> ids, shown.git().Log(to, options));
  loan.End();
  JsonWriter out;
  out.BeginObject();
  out.Fields({{"from", from.ToHex()},
              {"to", to.ToHex()},
              {"merge_base", bases.empty() ? Json() : Json(bases.front().ToHex())},
              {"ahead", counts.ahead},
              {"behind", counts.behind}});
  return FinishWithCommits(call, source, page, ids, from.ToHex() + ".", std::move(out));
}

Json ChangedFileJson(const objects::ChangedFile& file) {
  constexpr const char* kStatuses[] = {"added", "deleted", "modified", "renamed"};
  const auto octal = [](EntryMode mode) {
    return absl::StrFormat("%06o", std::to_underlying(mode));
  };
  Json item = {{"status", kStatuses[std::to_underlying(file.kind)]}};
  if (!file.old_path.empty()) SetBytes(item, "old_path", file.old_path);
  SetBytes(item, "path", file.path);
  if (!file.old_oid.empty())
    item.update({{"old_mode", octal(file.old_mode)}, {"old_id", file.old_oid.ToHex()}});
  if (!file.oid.empty()) item.update({{"mode", octal(file.mode)}, {"id", file.oid.ToHex()}});
  if (file.is_binary) item["binary"] = true;
  if (!file.is_binary) item.update({{"additions", file.additions}, {"deletions", file.deletions}});
  return item;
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
  const txn::DiffOptions options = {.path = path,
                                    .counts_lines = true,
                                    .makes_patch = patch == "true",
                                    .entries_max = kDiffEntriesMax,
                                    .patch_bytes_max = kPatchBytesMax};
  REPOTXN_ASSIGN_OR_RETURN(
      const txn::DiffResult diff,
      txn::Diff(shown.transaction(), shown.id(), from.value_or(ObjectId()), to, options));
  Json body = {{"from", from.ok() ? Json(from->ToHex()) : Json()},
               {"to", to.ToHex()},
               {"files", Json::array()}};
  for (const objects::ChangedFile& file : diff.files)
    body["files"].push_back(ChangedFileJson(file));
  if (options.makes_patch) SetBytes(body, "patch", diff.patch);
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
  AttributeFiles attributes;
  if (!path.empty()) {
    REPOTXN_RETURN_IF_ERROR(shown.CheckFiles(commit, "", kIndexedLimits, nullptr, &attributes));
  }
  std::vector<LargeFile> large;
  REPOTXN_RETURN_IF_ERROR(shown.CheckFiles(commit, path, kArchiveLimits, &large, &attributes));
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

template <auto kRead, bool kIsTimed = false>
absl::StatusOr<Reply> ServeContent(const Matched& matched) {
  REPOTXN_ASSIGN_OR_RETURN(const std::string path, TreePathOf(matched.call, "path"));
  const Call& call = matched.call;
  txn::BeginOptions begin = txn::LocalReading();
  begin.deadline = call.deadline;
  begin.cancellation = call.cancellation;
  if (kIsTimed) begin.deadline = std::min(begin.deadline, absl::Now() + kContentTimeout);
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
  if (absl::IsDataLoss(body.status()) && !txn::IsEvicted(body.status())) {
    for (const auto& [opened, id] : matched.opened)
      matched.store.SuspectDamage(*txn::RepositoryPath::Parse(opened));
  }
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
      row("repositories/-/compare", ServeContent<CompareCommits, /*kIsTimed=*/true>,
          {"from", "to", "source", "after", "limit"}),
      row("repositories/-/diff", ServeContent<ShowDiff, /*kIsTimed=*/true>,
          {"from", "to", "path", "patch"}),
      row("repositories/-/archive", ServeContent<SendArchive>, {"rev", "path", "format", "prefix"},
          CallKind::kDownload),
  };
}

}  // namespace repotxn::admin
