#include "server/admin/routes/transfer_calls.h"

#include <algorithm>
#include <array>
#include <functional>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "server/admin/base/error_json.h"
#include "server/admin/base/json_fields.h"
#include "server/admin/routes/routes.h"
#include "storage/status_macros.h"
#include "txn/export.h"

namespace repotxn::admin {
namespace {

// In the order of the enumerations.
constexpr std::array<const char*, 3> kImportModeNames = {"import", "dry-run", "check-path"};
constexpr std::array<const char*, 5> kImportVerdictNames = {
    "imported", "importable", "already-there", "path-taken", "refused"};

constexpr std::pair<const char*, bool txn::ImportOptions::*> kImportSwitches[] = {
    {"leave_out", &txn::ImportOptions::leaves_out},
    {"update", &txn::ImportOptions::updates},
    {"overwrite", &txn::ImportOptions::overwrites},
    {"incremental", &txn::ImportOptions::is_incremental}};

Json ObjectIdsToJson(const std::vector<ObjectId>& ids) {
  Json list = Json::array();
  for (const ObjectId& oid : ids) list.push_back(oid.ToHex());
  return list;
}

absl::StatusOr<std::vector<ObjectId>> ObjectIdsFromJson(const Json& list) {
  std::vector<ObjectId> ids;
  for (const Json& item : list) {
    REPOTXN_ASSIGN_OR_RETURN(ids.emplace_back(), ObjectId::FromHex(item.get<std::string>()));
  }
  return ids;
}

Json ImportFindingsToJson(const std::vector<txn::AdoptionFinding>& findings) {
  Json list = Json::array();
  for (const txn::AdoptionFinding& finding : findings) {
    Json& item = list.emplace_back(Json::object());
    SetBytes(item, "path", finding.path);
    item["reason"] = finding.reason;
  }
  return list;
}

std::vector<txn::AdoptionFinding> ImportFindingsFromJson(const Json& list) {
  std::vector<txn::AdoptionFinding> findings;
  for (const Json& item : list)
    findings.push_back({item.at("path").get<std::string>(), item.at("reason").get<std::string>()});
  return findings;
}

absl::StatusOr<Reply> ImportRepository(const Matched& matched) {
  const Call& call = matched.call;
  REPOTXN_ASSIGN_OR_RETURN(const txn::RepositoryPath path, NewPath(matched, matched.owner));
  txn::ImportOptions options;
  const auto mode =
      std::find(kImportModeNames.begin(), kImportModeNames.end(), QueryOr(call, "mode", "import"));
  if (mode == kImportModeNames.end())
    return FieldError("invalid mode: expected import, dry-run or check-path", "mode");
  options.mode = static_cast<txn::ImportMode>(mode - kImportModeNames.begin());
  const std::vector<std::string> lenders =
      absl::StrSplit(QueryOr(call, "lenders", ""), ',', absl::SkipEmpty());
  for (const std::string& lender : lenders) {
    REPOTXN_RETURN_IF_ERROR(call.prefix.Check(lender));
    REPOTXN_ASSIGN_OR_RETURN(options.lenders.emplace_back(), txn::RepositoryPath::Parse(lender));
  }
  if (call.query.contains("ref_format")) {
    const absl::StatusOr<RefFormat> format = ParseRefFormat(QueryOr(call, "ref_format", ""));
    if (!format.ok())
      return FieldError("invalid ref_format: expected files or reftable", "ref_format");
    options.ref_format = *format;
  }
  for (const auto& [name, field] : kImportSwitches) {
    const std::string value = QueryOr(call, name, "false");
    if (value != "true" && value != "false")
      return FieldError("invalid value: expected true or false", name);
    options.*field = value == "true";
  }
  if ((options.overwrites || options.is_incremental) && !options.updates)
    return FieldError("overwrite and incremental need update=true", "update");
  options.keeps_record = true;
  options.is_confined = !call.is_by_operator();
  options.source_id = QueryOr(call, "source_id", "");
  if (!call.input)
    return absl::InvalidArgumentError("expected a repository stream as the request body");
  options.actor = call.actor;
  options.origin = call.origin;
  options.progress = call.progress;
  options.cancellation = call.cancellation;
  const absl::StatusOr<txn::ImportReport> report =
      matched.store.imports()->Import(path, call.input, options);
  if (!report.ok()) {
    Reply failure = ErrorReply(report.status());
    if (absl::IsUnknown(report.status())) failure.body["outcome"] = "unknown";
    return failure;
  }
  Reply reply = {report->verdict == txn::ImportVerdict::kImported ? 201 : 200,
                 ImportReportToJson(*report)};
  if (const absl::Status refusal = report->ToStatus(); !refusal.ok()) {
    reply.status = HttpStatusOf(refusal);
    reply.body["error"] = ErrorToJson(refusal);
  }
  return reply;
}

absl::StatusOr<Reply> ExportRepository(const Matched& matched) {
  const Call& call = matched.call;
  REPOTXN_ASSIGN_OR_RETURN(const txn::RepositoryPath path,
                           txn::RepositoryPath::Parse(matched.owner));
  REPOTXN_ASSIGN_OR_RETURN(const auto exported, txn::OpenExport(matched.store, path,
                                                                {call.progress, call.cancellation,
                                                                 /*allows_stale_reads=*/true}));
  if (!call.output) return absl::InvalidArgumentError("expected a client that takes a download");
  const txn::ByteSource source = exported->source();
  std::string buffer(128 << 10, '\0');
  while (true) {
    REPOTXN_ASSIGN_OR_RETURN(const size_t got, source(absl::MakeSpan(buffer)));
    if (got == 0) return Reply{200, Json{{"path", path.text()}, {"lsn", exported->lsn().value()}}};
    REPOTXN_RETURN_IF_ERROR(call.output(absl::string_view(buffer).substr(0, got)));
  }
}

}  // namespace

Json ImportReportToJson(const txn::ImportReport& report) {
  Json body = Json::object();
  if (!report.source.empty()) SetBytes(body, "source", report.source);
  body["path"] = report.path;
  body["verdict"] = kImportVerdictNames.at(static_cast<size_t>(report.verdict));
  if (!report.id.IsZero()) body["id"] = report.id.ToHex();
  if (report.verdict == txn::ImportVerdict::kImported) body["lsn"] = report.lsn.value();
  body["format"] = std::string(ObjectFormatName(report.format));
  body["ref_format"] = std::string(RefFormatName(report.ref_format));
  body["refs"] = report.refs;
  body["objects"] = report.objects;
  body["lenders"] = report.lenders;
  body["refusals"] = ImportFindingsToJson(report.refusals);
  body["notes"] = ImportFindingsToJson(report.notes);
  body["left_out"] = ImportFindingsToJson(report.left_out);
  if (report.is_update)
    body["changed"] = {{"refs", report.changed_refs}, {"files", report.changed_files}};
  if (report.needs) {
    body["wanted"] = ObjectIdsToJson(report.needs->wanted);
    body["known"] = ObjectIdsToJson(report.needs->known);
  }
  return body;
}

absl::StatusOr<txn::ImportReport> ImportReportFromJson(const Json& body) {
  absl::Status malformed =
      absl::UnavailableError("the server's reply is not the report of an import");
  try {
    const auto verdict = std::find(kImportVerdictNames.begin(), kImportVerdictNames.end(),
                                   body.at("verdict").get<std::string>());
    const auto format = ParseObjectFormat(body.at("format").get<std::string>());
    const auto ref_format = ParseRefFormat(body.value("ref_format", "files"));
    if (verdict == kImportVerdictNames.end() || !format.ok() || !ref_format.ok()) return malformed;
    txn::ImportReport report;
    report.path = body.at("path").get<std::string>();
    report.verdict = static_cast<txn::ImportVerdict>(verdict - kImportVerdictNames.begin());
    report.id = RepositoryId::FromHex(body.value("id", "")).value_or(RepositoryId());
    report.lsn = wal::Lsn(body.value("lsn", uint64_t{0}));
    report.format = *format;
    report.ref_format = *ref_format;
    report.refs = body.at("refs").get<int64_t>();
    report.objects = body.at("objects").get<int64_t>();
    report.lenders = body.at("lenders").get<std::vector<std::string>>();
    report.refusals = ImportFindingsFromJson(body.at("refusals"));
    report.notes = ImportFindingsFromJson(body.at("notes"));
    report.left_out = ImportFindingsFromJson(body.value("left_out", Json::array()));
    report.is_update = body.contains("changed");
    if (report.is_update) {
      report.changed_refs = body.at("changed").at("refs").get<int64_t>();
      report.changed_files = body.at("changed").at("files").get<int64_t>();
    }
    if (body.contains("wanted")) {
      const auto wanted = ObjectIdsFromJson(body.at("wanted"));
      const auto known = ObjectIdsFromJson(body.at("known"));
      if (!wanted.ok() || !known.ok()) return malformed;
      report.needs = {*wanted, *known};
    }
    return report;
  } catch (const Json::exception&) {
    return malformed;
  }
}

Call ImportCall(const txn::RepositoryPath& path, const txn::ByteSource& stream,
                const txn::ImportOptions& options) {
  Call call;
  call.method = "POST";
  call.path = absl::StrCat("repositories/", path.text(), "/-/import");
  call.query["mode"] = kImportModeNames.at(static_cast<size_t>(options.mode));
  for (const txn::RepositoryPath& lender : options.lenders) {
    std::string& list = call.query["lenders"];
    absl::StrAppend(&list, list.empty() ? "" : ",", lender.text());
  }
  if (options.ref_format)
    call.query["ref_format"] = std::string(RefFormatName(*options.ref_format));
  for (const auto& [name, field] : kImportSwitches) {
    if (options.*field) call.query[name] = "true";
  }
  if (!options.source_id.empty()) call.query["source_id"] = options.source_id;
  call.input = std::cref(stream);
  call.progress = options.progress;
  call.cancellation = options.cancellation;
  return call;
}

std::vector<RouteRule> TransferRoutes() {
  using enum Right;
  using enum PrefixRule;
  return {
      {"POST",
       "repositories/-/import",
       ImportRepository,
       kAdmin,
       kOwner,
       {.query = {"mode", "lenders", "ref_format", "leave_out", "update", "overwrite",
                  "incremental", "source_id"},
        .kind = CallKind::kUpload}},
      {"GET",
       "repositories/-/export",
       ExportRepository,
       kAdmin,
       kOwner,
       {.kind = CallKind::kDownload}},
  };
}

}  // namespace repotxn::admin
