#include "server/cli/verbs/show_reply.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/str_join.h"
#include "absl/strings/strip.h"
#include "server/cli/base/answer.h"
#include "storage/os/standard_streams.h"

namespace repotxn::cli {
namespace {

void WriteLine(const Json& item, const std::vector<std::string>& columns, std::ostream& out) {
  if (!item.is_object()) {
    out << PrintableValue(item) << "\n";
    return;
  }
  const char* separator = "";
  for (size_t i = 0; i < columns.size(); ++i) {
    if (columns[i] == "path" && !item.contains("path")) continue;
    out << std::exchange(separator, "  ")
        << (item.contains(columns[i]) ? PrintableValue(item[columns[i]]) : "-");
  }
  out << "\n";
}

// The list that an answer is.
const Json& ListOf(const AdminVerb& verb, const Json& body) {
  static const Json* const none = new Json(Json::array());
  const Json::json_pointer place(verb.output.list[0] == '/' ? verb.output.list
                                                            : "/" + verb.output.list);
  if (body.contains(place)) return body.at(place);
  return body.contains("tasks") ? body["tasks"] : *none;
}

void WriteText(const AdminVerb& verb, const Json& body, std::ostream& out) {
  if (verb.output.heading != nullptr) out << verb.output.heading(body);
  if (verb.output.write != nullptr) return verb.output.write(body, out);
  if (!verb.output.shown.empty()) {
    const std::string bytes = BytesOfField(body, verb.output.shown);
    // A file's content is exact, except on a terminal.
    out << (verb.output.shown == "content" && !storage::IsOutputTerminal() ? bytes
                                                                           : PrintableLines(bytes));
    return;
  }
  if (!verb.output.list.empty()) {
    for (const Json& item : ListOf(verb, body)) WriteLine(item, verb.output.columns, out);
    return;
  }
  size_t width = 0;
  for (const auto& [name, value] : body.items()) width = std::max(width, name.size());
  for (const auto& [name, value] : body.items()) {
    out << Printable(name) << std::string(width - name.size() + 2, ' ');
    if (!value.is_array()) {
      out << PrintableValue(value) << "\n";
      continue;
    }
    const std::vector<std::string> columns =
        name == "refs" ? std::vector<std::string>{"value", "name"} : verb.output.columns;
    out << value.size();
    // Only on a terminal, because scripts read these lines.
    if (!value.empty() && value.front().is_object() && !columns.empty() &&
        storage::IsOutputTerminal())
      out << "  (" << absl::StrJoin(columns, ", ") << ")";
    out << "\n";
    for (const Json& item : value) {
      out << "  ";
      WriteLine(item, columns, out);
    }
  }
}

// One line: the message and everything that the detail says.
void Complain(const AdminVerb& verb, const Json& body, std::ostream& err) {
  err << "repotxn: ";
  if (body.contains("error") && body["error"].is_object()) {
    const Json& error = body["error"];
    err << PrintableValue(error.value("message", Json("no reason given")));
    const char* separator = " (";
    Json detail = error.value("detail", Json::object());
    // These messages name their subject, and the request's fields are not the user's words.
    if (absl::StartsWith(verb.name(), "backup ") && detail.is_object()) detail.erase("field");
    for (const auto& [name, value] : detail.items()) {
      err << separator << Printable(name) << " " << PrintableValue(value);
      separator = ", ";
    }
    err << (detail.empty() ? "" : ")");
  }
  if (body.contains("repeat")) {
    err << "; repeat the command with the same --request-id";
  } else if (body.contains("ask")) {
    err << "; check with `outcome " << PrintableValue(body.value("transaction_id", Json("ID")))
        << "`";
  }
  err << "\n";
}

ExitCode CodeOf(const admin::Reply& reply) {
  const Json& body = reply.body;
  if (body.contains("error") || !reply.ok()) {
    return body.value("outcome", "") == "unknown" ? ExitCode::kUnknown : ExitCode::kRefused;
  }
  if (!body.value("healthy", true)) return ExitCode::kFoundWrong;
  // `cluster members` has a field of that name too, but only guesses it from the leases.
  if (body.contains("risks") && !body.value("writable", true)) return ExitCode::kFoundWrong;
  const bool is_wrong =
      body.value("damaged", false) || !body.value("identical", true) || !body.value("ok", true);
  // A comparison that has left out a node proves nothing about it.
  const bool is_partial = body.contains("identical") && !body.value("late", Json()).empty();
  return is_wrong || is_partial ? ExitCode::kFoundWrong : ExitCode::kOk;
}

}  // namespace

std::string PrintableValue(const Json& value) {
  if (value.is_string()) return Printable(value.get<std::string>());
  return Printable(std::string(absl::StripSuffix(admin::JsonText(value), "\n")));
}

std::string BytesOfField(const Json& object, const std::string& name) {
  if (object.contains(name + "_hex")) {
    return absl::HexStringToBytes(object[name + "_hex"].get<std::string>());
  }
  return object.value(name, "");
}

void WriteRows(const TextRows& rows, std::ostream& out) {
  std::vector<size_t> widths;
  for (const auto& row : rows) {
    widths.resize(std::max(widths.size(), row.size()));
    for (size_t i = 0; i < row.size(); ++i) widths[i] = std::max(widths[i], row[i].size());
  }
  for (const auto& row : rows) {
    for (size_t i = 0; i + 1 < row.size(); ++i) {
      out << row[i] << std::string(widths[i] - row[i].size() + 2, ' ');
    }
    out << row.back() << "\n";
  }
}

ExitCode ShowReply(const AdminVerb& verb, bool json, const admin::Reply& reply, std::ostream& out,
                   std::ostream& err) {
  const ExitCode code = CodeOf(reply);
  // A refusal that tells how far it came is shown like an answer.
  const bool is_refusal = code != ExitCode::kOk && code != ExitCode::kFoundWrong;
  if (json) {
    WriteJson(out, reply.body);
  } else if (!is_refusal || reply.body.contains(verb.output.list)) {
    WriteText(verb, reply.body, out);
  }
  if (is_refusal) Complain(verb, reply.body, err);
  if (reply.body.contains("warning"))
    err << "repotxn: warning: " << PrintableValue(reply.body["warning"]) << "\n";
  if (!json && !is_refusal && verb.name() == "consumers list" &&
      reply.body.at("consumers").empty() && storage::IsErrorTerminal()) {
    err << "repotxn: there are no consumers\n";
  }
  return code;
}

}  // namespace repotxn::cli
