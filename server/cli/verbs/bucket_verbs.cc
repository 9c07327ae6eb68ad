// The `bucket` verbs.
#include "server/cli/verbs/bucket_verbs.h"

#include <cstdint>
#include <ostream>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "server/admin/base/backup_paths.h"
#include "server/cli/base/answer.h"
#include "server/cli/base/progress_line.h"
#include "server/cli/verbs/verb_context.h"
#include "server/cli/verbs/verb_groups.h"

namespace repotxn::cli {
namespace {

std::string BucketField(const Json& body, const char* name) {
  return PrintableValue(body.at(name));
}

std::string BucketSize(const Json& body, const char* name) {
  return ProgressAmount(body.at(name).get<int64_t>(), storage::Progress::Unit::kBytes);
}

std::string BucketPlace(const Json& body) {
  return absl::StrCat(BucketField(body, "url"), "/", BucketField(body, "prefix"));
}

std::string HitRateText(const Json& status) {
  const auto hits = status.at("hits").get<double>();
  const double all = hits + status.at("misses").get<double>();
  return all == 0 ? "no requests yet"
                  : absl::StrFormat("%.1f %% (%.0f of %.0f)", 100 * hits / all, hits, all);
}

std::string ClaimText(const Json& status) {
  if (status.at("unclaimed_bytes") != 0)
    return BucketSize(status, "unclaimed_bytes") + " wait for `bucket claim` to be deleted";
  return status.at("is_claimed").get<bool>() ? "held" : "none; inherited objects stay";
}

void WriteBucketStatus(const Json& body, std::ostream& out) {
  TextRows rows = BucketSummaryRows(body);
  if (body.contains("node")) rows.insert(rows.begin(), {"this node", BucketField(body, "node")});
  if (!body.value("prefix", "").empty()) {
    rows.push_back({"objects", BucketPlace(body)});
    rows.push_back({"claim", ClaimText(body)});
    rows.push_back({"waiting requests", BucketField(body, "waiting")});
    rows.push_back(
        {"since the start", absl::StrCat(BucketSize(body, "uploaded_bytes"), " uploaded, ",
                                         BucketSize(body, "downloaded_bytes"), " downloaded, ",
                                         BucketSize(body, "evicted_bytes"), " evicted, ",
                                         BucketSize(body, "deleted_bytes"), " deleted")});
  }
  if (body.contains("path")) {
    const bool is_cached = body.at("is_cached").get<bool>();
    rows.push_back(
        {"repository", BucketField(body, "path") + (is_cached ? " is cached" : " is evicted")});
  }
  for (const Json& problem : body.at("problems"))
    rows.push_back({"problem", PrintableValue(problem)});
  WriteRows(rows, out);
}

void WriteBucketUploaded(const Json& body, std::ostream& out) {
  out << "uploaded " << BucketSize(body, "uploaded_bytes") << "\n";
}

void WriteBucketEvicted(const Json& body, std::ostream& out) {
  if (body.at("evicted_bytes") == 0) {
    out << BucketField(body, "path") << " is already evicted";
  } else {
    out << "evicted " << BucketSize(body, "evicted_bytes") << " of " << BucketField(body, "path");
  }
  out << (body.contains("node") ? " from node " + BucketField(body, "node") : "") << "\n";
}

void WriteBucketAttached(const Json& body, std::ostream& out) {
  out << "attached; packs go to " << BucketPlace(body) << "\n";
}

void WriteBucketClaimed(const Json& body, std::ostream& out) {
  if (body.at("claimed").get<bool>()) {
    out << "claimed " << BucketPlace(body) << "\n"
        << "Inherited objects are deleted only until the store is closed.\n";
    return;
  }
  out << "This store would delete all that it does not need from " << BucketPlace(body) << "\n"
      << "Any other copy of the store would lose the packs that it has evicted.\n"
      << "Nothing has changed. If no other copy is needed, add --confirm "
      << BucketField(body, "digest") << "\n";
}

void WriteBucketDetached(const Json& body, std::ostream& out) {
  out << "detached; all packs are on disk again\n"
      << "Remove --bucket and --cache-size from the configuration of every node.\n"
      << "Unless a copy of this store needs them, you can delete the objects below "
      << BucketPlace(body) << "\n";
}

Outcome RunBucketAttach(VerbContext& context) {
  const CommandLine& command = context.command();
  if (context.arguments().options.contains("bucket")) {
    const absl::Status usable =
        command.server.empty()
            ? admin::CheckPackBucket(context.arguments().Option("bucket"), command.bucket_endpoint,
                                     context.root())
            : absl::InvalidArgumentError(
                  "--bucket needs --store: a server attaches the bucket of its configuration");
    if (!usable.ok()) return {ExitCode::kUsage, usable};
  }
  return context.Show(context.Send(*command.admin->call(context.arguments())));
}

}  // namespace

TextRows BucketSummaryRows(const Json& status) {
  const std::string state = BucketField(status, "state");
  if (state == "none") return {{"bucket", state}};
  TextRows rows = {{"bucket", absl::StrCat(BucketField(status, "url"), " (", state, ")")}};
  if (state == "detached") return rows;
  const std::string limit = status.at("cache_bytes_max") == 0
                                ? " (no limit)"
                                : " of " + BucketSize(status, "cache_bytes_max");
  const char* const bound = status.at("is_measured").get<bool>() ? "" : "at least ";
  rows.push_back(
      {"cache", absl::StrCat(bound, BucketSize(status, "cached_bytes"), limit,
                             "; repositories: ", BucketField(status, "cached_repositories"))});
  rows.push_back({"hit rate", HitRateText(status)});
  rows.push_back({"upload backlog", bound + BucketSize(status, "backlog_bytes")});
  return rows;
}

VerbGroup BucketVerbs() {
  std::vector<AdminVerb> verbs = {
      {{{"bucket", "status"},
        "show the bucket, this node's cache, and whether PATH is cached",
        {"PATH"},
        0,
        {}},
       {"GET", "bucket", {{"repository", "$1"}}},
       {.write = WriteBucketStatus}},
      {{{"bucket", "upload"}, "upload all packs now, settled or not", {}, 0, {}},
       {"POST", "bucket/upload"},
       {.write = WriteBucketUploaded}},
      {{{"bucket", "evict"},
        "remove a repository's uploaded packs from this node's disk",
        {"PATH"},
        1,
        {}},
       {"POST", "bucket/evict", {}, {{"repository", "$1"}}},
       {.write = WriteBucketEvicted}},
      {{{"bucket", "attach"}, "attach the bucket now, even if it was detached", {}, 0, {"bucket"}},
       {"POST", "bucket/attach"},
       {.write = WriteBucketAttached},
       VerbTarget::kStoreOrServer,
       RunBucketAttach},
      {{{"bucket", "claim"},
        "let this process delete what others have uploaded; other copies lose data",
        {},
        0,
        {"confirm"}},
       {"POST", "bucket/claim", {}, {{"confirm", "--confirm"}}},
       {.write = WriteBucketClaimed}},
      {{{"bucket", "detach"},
        "bring all packs back to every node, and stop using the bucket",
        {},
        0,
        {}},
       {"POST", "bucket/detach"},
       {.write = WriteBucketDetached}},
  };
  return {
      std::move(verbs),
      {{"bucket", "URL", "with --store, the bucket to attach (the one used last)"},
       {"confirm", "DIGEST", "claim the bucket; without it, only print the risk and its DIGEST"}}};
}

}  // namespace repotxn::cli
