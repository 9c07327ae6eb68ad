#include "daemon/options/store_option_table.h"

#include <cstdint>
#include <optional>
#include <string>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "services/scan/offline_options.h"
#include "storage/status_macros.h"
#include "storage/text/setting_value.h"

namespace repotxn::daemon {
namespace {

constexpr const char* kHousekeepingGroup = "housekeeping and retention";
constexpr int kHousekeepingWorkersMax = 64;

// How an option spells a time of zero. For a retention time, `off` could also mean "never remove".
enum class ZeroTime : uint8_t { kRefused, kNumber, kNumberOrOff };

absl::StatusOr<absl::Duration> ParseLongTime(const std::string& value, ZeroTime zero,
                                             bool is_retention) {
  if (zero == ZeroTime::kNumberOrOff && absl::EqualsIgnoreCase(value, "off")) {
    return absl::ZeroDuration();
  }
  if (is_retention && absl::EqualsIgnoreCase(value, "forever")) return txn::kRetentionMax;
  // Whoever writes 14 for a retention time means days, and would lose data with seconds.
  const auto bare = is_retention ? storage::BareNumber::kRefused : storage::BareNumber::kSeconds;
  absl::StatusOr<absl::Duration> time = storage::ParseTimeSpan(value, txn::kRetentionMax, bare);
  if (!time.ok()) {
    return absl::InvalidArgumentError(
        absl::StrCat(time.status().message(), is_retention ? ", or forever" : "",
                     zero == ZeroTime::kNumberOrOff ? ", or off" : ""));
  }
  if (*time == absl::ZeroDuration() && zero == ZeroTime::kRefused) {
    return absl::InvalidArgumentError("expected a duration above zero");
  }
  return time;
}

using LongTimeField = std::optional<absl::Duration> HousekeepingSettings::*;

ServeOption LongTimeOption(const char* name, const char* help, LongTimeField field, ZeroTime zero,
                           bool is_retention) {
  return {{name, "TIME", help, kHousekeepingGroup},
          ServeOption::Kind::kValue,
          [=](const std::string& value, OptionDraft& draft) -> absl::Status {
            REPOTXN_ASSIGN_OR_RETURN(draft.options.housekeeping.*field,
                                     ParseLongTime(value, zero, is_retention));
            return absl::OkStatus();
          }};
}

ServeOption IntervalOption(const char* name, const char* help, LongTimeField field, ZeroTime zero) {
  return LongTimeOption(name, help, field, zero, /*is_retention=*/false);
}

ServeOption RetentionOption(const char* name, const char* help, LongTimeField field,
                            ZeroTime zero) {
  return LongTimeOption(name, help, field, zero, /*is_retention=*/true);
}

absl::Status SetHousekeepingWorkers(const std::string& value, OptionDraft& draft) {
  REPOTXN_ASSIGN_OR_RETURN(const int64_t count,
                           storage::ParseCount(value, 1, kHousekeepingWorkersMax));
  draft.options.housekeeping.concurrency = static_cast<int>(count);
  return absl::OkStatus();
}

absl::Status SetConsumerLogBytes(const std::string& value, OptionDraft& draft) {
  REPOTXN_ASSIGN_OR_RETURN(draft.options.housekeeping.consumer_bytes_max,
                           storage::ParseByteSize(value));
  return absl::OkStatus();
}

}  // namespace

void AddHousekeepingOptions(std::vector<ServeOption>* table) {
  using S = HousekeepingSettings;
  using enum ZeroTime;
  table->insert(
      table->end(),
      {IntervalOption("housekeeping-interval",
                      "time between rounds over the repositories, or `off` (1h)", &S::interval,
                      kNumberOrOff),
       {{"housekeeping-concurrency", "N", "repositories that are maintained at once (1)",
         kHousekeepingGroup},
        ServeOption::Kind::kValue,
        SetHousekeepingWorkers},
       IntervalOption("repack-interval", "least time between two repacks of a repository (1d)",
                      &S::repack_interval, kNumber),
       IntervalOption("indexes-interval", "how long a new pack may stay out of the indexes (1d)",
                      &S::indexes_interval, kNumber),
       RetentionOption("unreachable-grace", "how long unreachable objects are kept (14d)",
                       &S::unreachable_grace, kNumber),
       RetentionOption("undelete-retention", "how long deleted repositories are kept (1d)",
                       &S::undelete_retention, kNumber),
       RetentionOption("outcome-retention", "how long outcomes and request ids are kept (1d)",
                       &S::outcome_retention, kRefused),
       RetentionOption("ref-history-retention",
                       "how long changes of refs are kept; `off` records none (90d)",
                       &S::ref_history_retention, kNumberOrOff),
       RetentionOption(
           "ref-history-objects",
           "how long the objects that such a change names are kept (as --unreachable-grace)",
           &S::ref_history_objects_kept, kNumber),
       {{"max-consumer-bytes", "SIZE", "log kept for a consumer before it is dropped (1 GiB)",
         kHousekeepingGroup},
        ServeOption::Kind::kValue,
        SetConsumerLogBytes}});
}

void ApplyHousekeepingOptions(const HousekeepingSettings& settings, txn::StoreOptions* store) {
  const auto apply = [](const auto& setting, auto& option) {
    if (setting) option = *setting;
  };
  apply(settings.interval, store->housekeeping_interval);
  apply(settings.concurrency, store->housekeeping_concurrency);
  apply(settings.repack_interval, store->repack_interval);
  apply(settings.indexes_interval, store->indexes_interval);
  apply(settings.unreachable_grace, store->unreachable_grace);
  apply(settings.undelete_retention, store->undelete_retention);
  apply(settings.outcome_retention, store->outcome_retention);
  apply(settings.ref_history_retention, store->ref_history_retention);
  apply(settings.ref_history_objects_kept, store->ref_history_objects_kept);
  apply(settings.consumer_bytes_max, store->consumer_bytes_max);
}

}  // namespace repotxn::daemon
