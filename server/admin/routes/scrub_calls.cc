// The scrubber: what it has found, and running it now.
#include <optional>
#include <string>
#include <vector>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "server/admin/routes/routes.h"
#include "storage/status_macros.h"

namespace repotxn::admin {
namespace {

absl::StatusOr<std::optional<txn::RepositoryPath>> ScrubbedPath(const Call& call) {
  if (!call.query.contains("repository")) {
    REPOTXN_RETURN_IF_ERROR(call.prefix.CheckWholeStore());
    return std::nullopt;
  }
  REPOTXN_RETURN_IF_ERROR(call.prefix.Check(call.query.at("repository")));
  REPOTXN_ASSIGN_OR_RETURN(auto path, txn::RepositoryPath::Parse(call.query.at("repository")));
  return path;
}

// Sets `field` to the time or to null. Returns the same for people.
std::string SetScrubTime(Json& body, const std::string& field,
                         const std::optional<absl::Time>& time) {
  std::string text =
      time ? absl::FormatTime(absl::RFC3339_sec, *time, absl::UTCTimeZone()) : "never";
  body[field] = time ? Json(text) : Json();
  return text;
}

// Adds "damage", "damaged" and a "summary" that ends in `last_line`.
void AddScrubFindings(const std::vector<txn::RepositoryScrub>& repositories,
                      const absl::Status& metadata, const std::string& last_line, Json& body) {
  Json list = Json::array();
  std::string summary;
  if (!metadata.ok()) {
    list.push_back({{"file", "meta/"}, {"problem", std::string(metadata.message())}});
    absl::StrAppend(&summary, "damaged: meta/: ", absl::CHexEscape(metadata.message()), "\n");
  }
  for (const txn::RepositoryScrub& repository : repositories) {
    for (const txn::FileDamage& damage : repository.damage) {
      Json item = {{"id", repository.id.ToHex()}, {"path", repository.path}};
      SetBytes(item, "file", damage.file);
      item["problem"] = damage.problem;
      list.push_back(std::move(item));
      absl::StrAppend(
          &summary, "damaged: repository ",
          absl::CHexEscape(absl::StrCat(repository.path, ", ", damage.file, ": ", damage.problem)),
          "\n");
    }
  }
  body["damaged"] = !list.empty();
  body["damage"] = std::move(list);
  body["summary"] = absl::StrCat(summary, last_line, "\n");
}

absl::StatusOr<Reply> ShowScrub(const Matched& matched) {
  REPOTXN_ASSIGN_OR_RETURN(const auto path, ScrubbedPath(matched.call));
  Reply reply;
  if (path) {
    REPOTXN_ASSIGN_OR_RETURN(const txn::RepositoryScrub status, matched.store.ScrubStatus(*path));
    reply.body["path"] = status.path;
    const std::string time = SetScrubTime(reply.body, "verified_at", status.verified_at);
    AddScrubFindings({status}, absl::OkStatus(), "last verified: " + time, reply.body);
    return reply;
  }
  const txn::ScrubOverview overview = matched.store.ScrubStatus();
  const std::string time =
      SetScrubTime(reply.body, "pass_completed_at", overview.pass_completed_at);
  reply.body["repositories_checked"] = overview.repositories_checked;
  reply.body["repositories_damaged"] = overview.repositories_damaged;
  reply.body["files_repaired"] = overview.files_repaired;
  AddScrubFindings(overview.damaged, overview.metadata,
                   absl::StrCat("damaged repositories: ", overview.repositories_damaged,
                                "; last complete pass: ", time),
                   reply.body);
  return reply;
}

absl::StatusOr<Reply> RunScrub(const Matched& matched) {
  txn::ScrubRequest request;
  REPOTXN_ASSIGN_OR_RETURN(request.repository, ScrubbedPath(matched.call));
  request.deadline = matched.call.deadline;
  request.cancellation = matched.call.cancellation;
  request.progress = matched.call.progress;
  REPOTXN_ASSIGN_OR_RETURN(txn::ScrubReport report, matched.store.Scrub(request));
  // The report of one repository also carries the state of the store's metadata.
  if (!matched.call.prefix.is_whole_store()) report.metadata = absl::OkStatus();
  if (!report.is_complete && report.metadata.ok()) {
    return absl::DeadlineExceededError(
        absl::StrCat("the request timed out after ", report.repositories_checked,
                     " repositories; see `scrub status` for their results"));
  }
  Reply reply;
  reply.body["repositories_checked"] = report.repositories_checked;
  reply.body["repositories_damaged"] = report.damaged.size();
  reply.body["files_repaired"] = report.files_repaired;
  AddScrubFindings(report.damaged, report.metadata,
                   absl::StrCat("repositories checked: ", report.repositories_checked,
                                "; damaged: ", report.damaged.size(),
                                "; files repaired: ", report.files_repaired),
                   reply.body);
  return reply;
}

}  // namespace

std::vector<RouteRule> ScrubRoutes() {
  using enum Right;
  using enum PrefixRule;
  const RouteTraits run = {.query = {"repository"},
                           .kind = CallKind::kLong,
                           .on_repeat = OnRepeat::kRunAgain,
                           .is_local = true};
  return {
      {"GET", "scrub", ShowScrub, kRead, kHandler, {.query = {"repository"}, .is_local = true}},
      {"POST", "scrub", RunScrub, kAdmin, kHandler, run},
  };
}

}  // namespace repotxn::admin
