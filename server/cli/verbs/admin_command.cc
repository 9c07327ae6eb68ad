// RunAdminVerb(): sends the call of a verb and shows its answer.
#include <algorithm>
#include <string>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "server/cli/base/answer.h"
#include "server/cli/verbs/show_reply.h"
#include "server/cli/verbs/verb_context.h"
#include "storage/os/host_file.h"
#include "storage/status_macros.h"

namespace repotxn::cli {
namespace {

using admin::Reply;

constexpr int kPageMax = 1000;

// All pages of a list as one answer; the first refusal ends it.
absl::StatusOr<Reply> SendPages(VerbContext& context, const AdminVerb& verb, admin::Call call) {
  int left = 0;  // 0: no bound
  const auto limit = call.query.find("limit");
  if (limit != call.query.end() && !absl::SimpleAtoi(limit->second, &left)) left = 0;
  const bool is_bounded = left > 0;
  Reply all;
  for (const std::string& field : verb.output.repeated) all.body[field] = Json();
  all.body[verb.output.list] = Json::array();
  while (true) {
    call.query["limit"] = absl::StrCat(is_bounded ? std::min(left, kPageMax) : kPageMax);
    REPOTXN_ASSIGN_OR_RETURN(Reply page, context.Send(call));
    if (!page.ok()) return page;
    for (const std::string& field : verb.output.repeated) all.body[field] = page.body.at(field);
    for (Json& item : page.body[verb.output.list]) all.body[verb.output.list].push_back(std::move(item));
    left -= static_cast<int>(page.body[verb.output.list].size());
    if (!page.body.contains("next") || (is_bounded && left <= 0)) {
      for (const char* const field : {"next", "next_hex"}) {
        if (page.body.contains(field)) all.body[field] = page.body[field];
      }
      return all;
    }
    call.query[verb.output.page] = BytesOfField(page.body, "next");
  }
}

// What `repo show` shows beside the row: all refs.
absl::Status AddRefs(VerbContext& context, const CommandLine& command, Reply& reply) {
  const AdminVerb& list = *FindAdminVerb({"refs", "list"});
  REPOTXN_ASSIGN_OR_RETURN(admin::Call call, list.call(command.arguments));
  REPOTXN_ASSIGN_OR_RETURN(Reply refs, SendPages(context, list, std::move(call)));
  if (!refs.ok()) {
    reply = std::move(refs);
  } else {
    reply.body["refs"] = std::move(refs.body["refs"]);
  }
  return absl::OkStatus();
}

absl::StatusOr<Reply> Send(VerbContext& context, const CommandLine& command) {
  const AdminVerb& verb = *command.admin;
  REPOTXN_ASSIGN_OR_RETURN(admin::Call call, verb.call(command.arguments));
  if (!verb.output.page.empty()) return SendPages(context, verb, std::move(call));
  REPOTXN_ASSIGN_OR_RETURN(Reply reply, context.Send(call));
  if (reply.ok() && verb.words == std::vector<std::string>{"repo", "show"}) {
    REPOTXN_RETURN_IF_ERROR(AddRefs(context, command, reply));
  }
  return reply;
}

// Replaces --content-of by what is in the file.
absl::Status ReadContent(AdminArguments& arguments) {
  const auto option = arguments.options.find(std::string(kContentOf));
  if (option == arguments.options.end()) return absl::OkStatus();
  REPOTXN_ASSIGN_OR_RETURN(std::string content, ReadLocalFile(option->second));
  arguments.options.erase(option);
  arguments.operands.push_back(std::move(content));
  return absl::OkStatus();
}

}  // namespace

absl::StatusOr<std::string> ReadLocalFile(const std::string& path) {
  absl::StatusOr<std::string> content = storage::ReadHostFile(path, admin::kBodyBytesMax);
  if (!content.ok()) return absl::InvalidArgumentError(content.status().message());
  return content;
}

Outcome RunAdminVerb(CommandLine command, const std::string& root, std::ostream& out, std::ostream& err) {
  if (absl::Status read = ReadContent(command.arguments); !read.ok()) return {ExitCode::kUsage, read};
  VerbContext context(command, root, out, err);
  try {
    const AdminVerb& verb = *command.admin;
    return context.Close(verb.run != nullptr ? verb.run(context) : context.Show(Send(context, command)));
  } catch (const Json::exception& error) {
    // Valid JSON with a field of the wrong type, for example from another service.
    return context.Close(Outcome::CannotOpen(
        absl::UnavailableError(absl::StrCat("cannot read the server's response: ", error.what()))));
  }
}

}  // namespace repotxn::cli
