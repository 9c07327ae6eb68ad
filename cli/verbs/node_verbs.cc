#include "cli/verbs/node_verbs.h"

#include <cstdint>
#include <map>
#include <ostream>
#include <string>
#include <vector>

#include "cli/base/answer.h"
#include "cli/verbs/show_reply.h"
#include "txn/verify.h"

namespace repotxn::cli {
namespace {

absl::StatusOr<admin::Call> VerifyNodeCall(const AdminArguments& arguments) {
  admin::Call call;
  call.method = "POST";
  call.path = "verify";
  if (!arguments.operands.empty()) call.query["repository"] = arguments.Operand(0);
  if (arguments.options.contains("accept-files")) call.query["accept_files"] = "true";
  return call;
}

std::vector<txn::VerifyFinding> FindingsFromJson(const Json& list) {
  std::vector<txn::VerifyFinding> findings;
  for (const Json& item : list) {
    findings.push_back(
        {BytesOfField(item, "check"), BytesOfField(item, "subject"), BytesOfField(item, "text")});
  }
  return findings;
}

void WriteVerifyReply(const Json& body, std::ostream& out) {
  txn::VerifyReport report;
  report.findings = FindingsFromJson(body.at("findings"));
  report.notes = FindingsFromJson(body.at("notes"));
  report.examined = body.at("looked_at").get<std::map<std::string, int64_t>>();
  if (body.contains("node")) out << "checked node " << PrintableValue(body["node"]) << "\n";
  WriteFindings(out, report);
}

void WriteConsumerList(const Json& body, std::ostream& out) {
  for (const Json& consumer : body.at("consumers")) {
    out << PrintableValue(consumer.at("name")) << "  acknowledged LSN "
        << PrintableValue(consumer.at("acknowledged_lsn")) << "  behind by "
        << PrintableValue(consumer.at("lag_entries")) << " entries, "
        << PrintableValue(consumer.at("lag_bytes")) << " bytes"
        << (consumer.value("dropped", false) ? "  DROPPED" : "") << "\n";
  }
}

void WriteDroppedConsumer(const Json& body, std::ostream& out) {
  out << "removed consumer " << PrintableValue(body.at("name")) << "\n";
}

std::map<Verb, AdminVerb> MakeAdminForms() {
  std::map<Verb, AdminVerb> forms;
  const auto add = [&](Verb verb, const VerbCall& call, decltype(VerbOutput::write) write) {
    for (const StoreVerb& known : StoreVerbs()) {
      if (known.verb != verb) continue;
      forms.emplace(verb, AdminVerb{static_cast<const VerbSyntax&>(known), call, {.write = write}});
    }
  };
  add(Verb::kVerify, VerifyNodeCall, WriteVerifyReply);
  add(Verb::kConsumersList, {"GET", "consumers"}, WriteConsumerList);
  add(Verb::kConsumersDrop, {"DELETE", "consumers/$1"}, WriteDroppedConsumer);
  return forms;
}

}  // namespace

const AdminVerb* AdminFormOf(Verb verb) {
  static const auto* const forms = new std::map<Verb, AdminVerb>(MakeAdminForms());
  const auto found = forms->find(verb);
  return found == forms->end() ? nullptr : &found->second;
}

}  // namespace repotxn::cli
