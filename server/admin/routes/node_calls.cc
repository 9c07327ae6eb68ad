// The routes that concern the node that is asked: verification and log consumers.
#include "server/admin/routes/node_calls.h"

#include <string>
#include <utility>
#include <vector>

#include "server/admin/base/json_fields.h"
#include "server/admin/routes/routes.h"
#include "services/replica/replica_engine.h"
#include "storage/status_macros.h"
#include "txn/consumers.h"
#include "wal/replicated/sequenced_replicator.h"

namespace repotxn::admin {
namespace {

Json VerifyFindingsToJson(const std::vector<txn::VerifyFinding>& findings) {
  Json list = Json::array();
  for (const txn::VerifyFinding& finding : findings) {
    Json item;
    item["check"] = finding.check;
    SetBytes(item, "subject", finding.subject);
    SetBytes(item, "text", finding.text);
    list.push_back(std::move(item));
  }
  return list;
}

absl::StatusOr<Reply> VerifyNode(const Matched& matched) {
  const Call& call = matched.call;
  txn::VerifyOptions options;
  if (const auto path = call.query.find("repository"); path != call.query.end()) {
    REPOTXN_ASSIGN_OR_RETURN(options.repository, txn::RepositoryPath::Parse(path->second));
  }
  for (const auto& [name, option] : {std::pair{"accept_files", &options.accept_files},
                                     std::pair{"accept_objects", &options.accept_objects}}) {
    const std::string accept = QueryOr(call, name, "false");
    if (accept != "true" && accept != "false") {
      return FieldError("invalid parameter: expected true or false", name);
    }
    *option = accept == "true";
  }
  options.cancellation = call.cancellation;
  options.progress = call.progress;
  REPOTXN_ASSIGN_OR_RETURN(const txn::VerifyReport report, matched.store.Verify(options));
  // Accepted checksums become durable with a checkpoint.
  if (options.accept_files || options.accept_objects) {
    REPOTXN_RETURN_IF_ERROR(matched.store.Checkpoint());
  }
  return ReplyFromThisNode(matched.store, VerifyReportToJson(report));
}

absl::StatusOr<Reply> ListLogConsumers(const Matched& matched) {
  Json list = Json::array();
  for (const txn::ConsumerInfo& consumer : matched.store.ListConsumers()) {
    list.push_back({{"name", consumer.name},
                    {"acknowledged_lsn", consumer.acknowledged.value()},
                    {"dropped", consumer.is_dropped},
                    {"lag_entries", consumer.lag_entries},
                    {"lag_bytes", consumer.lag_bytes}});
  }
  return ReplyFromThisNode(matched.store, {{"consumers", std::move(list)}});
}

absl::StatusOr<Reply> DropLogConsumer(const Matched& matched) {
  REPOTXN_RETURN_IF_ERROR(matched.store.DropConsumer(matched.item));
  return ReplyFromThisNode(matched.store, {{"ok", true}, {"name", matched.item}});
}

}  // namespace

Reply ReplyFromThisNode(txn::Store& store, Json body) {
  if (store.replica() != nullptr)
    body["node"] = txn::ReplicaEngine::Of(&store)->log()->self().plain().text();
  return {200, std::move(body)};
}

Json VerifyReportToJson(const txn::VerifyReport& report) {
  Json document;
  document["ok"] = report.is_healthy();
  document["findings"] = VerifyFindingsToJson(report.findings);
  document["notes"] = VerifyFindingsToJson(report.notes);
  Json looked = Json::object();
  for (const auto& [check, count] : report.examined) looked[check] = count;
  document["looked_at"] = std::move(looked);
  return document;
}

std::vector<RouteRule> NodeRoutes() {
  using enum Right;
  using enum PrefixRule;
  const RouteTraits verify = {.query = {"repository", "accept_files", "accept_objects"},
                              .kind = CallKind::kLong,
                              .is_local = true};
  return {
      {"POST", "verify", VerifyNode, kAdmin, kStore, verify},
      {"GET", "consumers", ListLogConsumers, kRead, kStore, {.is_local = true}},
      {"DELETE", "consumers/*", DropLogConsumer, kAdmin, kStore, {.is_local = true}},
  };
}

}  // namespace repotxn::admin
