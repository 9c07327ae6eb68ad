#include "fuzz/scenario/store/consumer.h"

#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "storage/status_macros.h"

namespace repotxn::scenario {
namespace {

constexpr const char* kConsumerName = "scenario";

std::optional<uint64_t> ListedPosition(const txn::Store& store) {
  const std::vector<txn::ConsumerInfo> all = store.ListConsumers();
  return all.empty() ? std::nullopt : std::optional(all.front().acknowledged.value());
}

void AddCatalogueChange(const txn::ConsumedCatalogueChange& change, const RepositoryNames& names,
                        ReportedChanges* report) {
  using enum txn::ConsumedCatalogueChange::Kind;
  const std::string name = names.NameOf(change.repository);
  if (change.kind == kCreated) report->after[name + ":ref:HEAD"] = change.head_target;
  if (change.kind == kGroupRemoved || change.kind == kGroupCreated) {
    report->after["path:" + change.path] = change.kind == kGroupCreated ? kGroupRow : "";
  } else if (change.kind == kLinked || change.kind == kUnlinked) {
    (change.kind == kLinked ? report->linked : report->unlinked)
        .emplace_back(name, names.NameOf(change.pool));
  } else {
    report->after[name + ":repository"] = change.kind == kDeleted ? kDeletedRow : change.path;
  }
}

std::string DeliveredWord(const txn::ConsumedFileChange& change) {
  using enum txn::ConsumedFileChange::Kind;
  if (change.kind != kWritten) return change.kind == kRemoved ? "" : kDirectoryRow;
  return change.content ? WordOf(txn::FileValue{*change.content, change.mode}) : "large";
}

ReportedChanges ChangesOf(const txn::ConsumedEntry& entry, const RepositoryNames& names, int line) {
  ReportedChanges report{.lsn = entry.lsn.value(), .line = line};
  report.transaction = entry.transaction_id.ToHex();
  report.annotations = {entry.actor, entry.origin, absl::StrJoin(entry.push_options, " ")};
  for (const txn::ConsumedCatalogueChange& change : entry.catalogue_changes)
    AddCatalogueChange(change, names, &report);
  for (const txn::ConsumedRefFormatChange& change : entry.ref_format_changes) {
    report.after[names.NameOf(change.repository) + ":format"] =
        change.format == RefFormat::kReftable ? kReftable : "";
  }
  for (const txn::ConsumedFileChange& change : entry.file_changes) {
    report.after[absl::StrCat(names.NameOf(change.repository), ":file:", change.path)] =
        DeliveredWord(change);
  }
  for (const txn::ConsumedRefChange& change : entry.ref_changes) {
    const std::string row = absl::StrCat(names.NameOf(change.repository), ":ref:", change.ref);
    if (!report.after.contains(row)) report.before[row] = OrEmpty(WordOf(change.old_value));
    report.after[row] = OrEmpty(WordOf(change.new_value));
  }
  for (const txn::ConsumedKeyChange& change : entry.key_changes) {
    report.after[absl::StrCat(names.NameOf(change.space), ":key:", change.key)] =
        change.value.value_or("");
  }
  return report;
}

}  // namespace

std::string Consumer::Perform(txn::Store& store, Recorder& recorder, const Call& call) {
  const bool was_certain = std::exchange(is_certain_, false);
  const bool existed = acknowledged_.has_value();
  const uint64_t before = store.committed_lsn().value();
  absl::Status status;
  if (call.verb == Verb::kSubscribe) {
    status = store.CreateConsumer(kConsumerName, {});
    if (status.ok()) acknowledged_ = ListedPosition(store);
    if (status.ok() && (acknowledged_ < before || acknowledged_ > store.committed_lsn().value()))
      recorder.Report({"wrong delivery", call.line, "the consumer does not start at the end"});
  } else if (call.verb == Verb::kUnsubscribe) {
    status = store.DropConsumer(kConsumerName);
    if (status.ok()) acknowledged_.reset();
  } else {
    status = Consume(store, recorder, call.line);
  }
  recorder.Explain(status);
  std::string result = recorder.WordFor(status);
  if (result == kFailed) return result;
  is_certain_ = was_certain;
  const char* expected = existed ? "ok" : "not-found";
  if (call.verb == Verb::kSubscribe) expected = existed ? "already-exists" : "ok";
  if (result != expected) {
    recorder.Report({absl::StrCat("wrong result of ", InfoOf(call.verb).name), call.line,
                     absl::StrCat("it returned \"", result, "\", expected \"", expected, "\"")});
  }
  return result;
}

absl::Status Consumer::Consume(txn::Store& store, Recorder& recorder, int line) {
  const uint64_t committed = store.committed_lsn().value();
  REPOTXN_ASSIGN_OR_RETURN(
      const auto entries,
      store.NextEntries(kConsumerName, {.entries_max = 10'000, .wait = absl::ZeroDuration()}));
  uint64_t last = acknowledged_.value_or(0);
  for (const txn::ConsumedEntry& entry : entries) {
    if (entry.lsn.value() != ++last)
      recorder.Report({"wrong delivery", line, absl::StrCat("LSN ", last, " was not the next")});
    recorder.history().reports.push_back(ChangesOf(entry, recorder.names(), line));
  }
  if (last < committed)
    recorder.Report({"wrong delivery", line, absl::StrCat("LSN ", committed, " did not come")});
  if (entries.empty()) return absl::OkStatus();
  REPOTXN_RETURN_IF_ERROR(store.AcknowledgeEntries(kConsumerName, entries.back().lsn));
  acknowledged_ = last;
  return absl::OkStatus();
}

void Consumer::Resume(txn::Store& store, Recorder& recorder, bool was_clean, int line) {
  const std::optional<uint64_t> found = ListedPosition(store);
  const bool is_right =
      was_clean ? found == acknowledged_
                : found.has_value() == acknowledged_.has_value() && found <= acknowledged_;
  if (is_certain_ && !is_right)
    recorder.Report({"wrong delivery", line, "the restart has changed the consumer's position"});
  acknowledged_ = found;
  is_certain_ = true;
}

}  // namespace repotxn::scenario
