#include "server/daemon/options/option_value.h"

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "services/scan/offline_options.h"
#include "storage/status_macros.h"
#include "storage/text/setting_value.h"

namespace repotxn::daemon {
namespace {

constexpr absl::Duration kOptionDay = absl::Hours(24);

struct TimeSyntax {
  absl::Duration max;
  ZeroValue zero;
  bool is_retention = false;
};

absl::StatusOr<absl::Duration> ParseOptionTime(const std::string& text, TimeSyntax syntax) {
  const bool takes_off = syntax.zero == ZeroValue::kOff || syntax.zero == ZeroValue::kNumberOrOff;
  const bool takes_0 = syntax.zero == ZeroValue::kNumber || syntax.zero == ZeroValue::kNumberOrOff;
  if (takes_off && absl::EqualsIgnoreCase(text, "off")) return absl::ZeroDuration();
  if (syntax.is_retention && absl::EqualsIgnoreCase(text, "forever")) return syntax.max;
  // Whoever writes 14 for a retention time means days, and would lose data with seconds.
  absl::StatusOr<absl::Duration> time = storage::ParseTimeSpan(
      text, syntax.max,
      syntax.is_retention ? storage::BareNumber::kRefused : storage::BareNumber::kSeconds);
  if (time.ok() && (takes_0 || *time > absl::ZeroDuration())) return time;
  return absl::InvalidArgumentError(
      absl::StrCat(time.ok() ? "expected a duration above zero" : time.status().message(),
                   syntax.is_retention ? ", or forever" : "", takes_off ? ", or off" : ""));
}

// `Field` is absl::Duration, or an optional one.
template <typename Field>
OptionValue BindTime(Field* field, TimeSyntax syntax) {
  OptionValue value{"TIME", "", [field, syntax](const std::string& text) -> absl::Status {
                      REPOTXN_ASSIGN_OR_RETURN(*field, ParseOptionTime(text, syntax));
                      return absl::OkStatus();
                    }};
  if (const std::optional<absl::Duration> time = *field) {
    value.initial = *time % kOptionDay == absl::ZeroDuration()
                        ? absl::StrCat(*time / kOptionDay, "d")
                        : absl::FormatDuration(*time);
    if (*time == absl::ZeroDuration() && syntax.zero != ZeroValue::kNumber) value.initial = "off";
  }
  return value;
}

std::string ExactSizeText(int64_t bytes) {
  const char* unit = "";
  for (const char* const larger : {" KiB", " MiB", " GiB", " TiB"}) {
    if (bytes == 0 || bytes % 1024 != 0) break;
    bytes /= 1024;
    unit = larger;
  }
  return absl::StrCat(bytes, unit);
}

OptionValue BindPath(std::string* field, bool is_directory) {
  const auto set = [field, is_directory](const std::string& text) {
    if (text.empty() || (!is_directory && text.back() == '/')) {
      return absl::InvalidArgumentError(is_directory ? "expected a directory" : "expected a file");
    }
    *field = text;
    return absl::OkStatus();
  };
  return {is_directory ? "DIR" : "FILE", *field, set, OptionValue::Kind::kPath};
}

}  // namespace

OptionValue SwitchValue(bool* field) {
  return {"", *field ? "on" : "off", [field](const std::string& text) -> absl::Status {
            REPOTXN_ASSIGN_OR_RETURN(*field, storage::ParseSwitch(text));
            return absl::OkStatus();
          }};
}

OptionValue CountValue(int* field, int min, int max) {
  const auto set = [field, min, max](const std::string& text) -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(const int64_t count, storage::ParseCount(text, min, max));
    *field = static_cast<int>(count);
    return absl::OkStatus();
  };
  return {"N", absl::StrCat(*field), set, OptionValue::Kind::kPlain,
          absl::StrCat(min, " to ", max)};
}

OptionValue SizeValue(int64_t* field) {
  return {"SIZE", ExactSizeText(*field), [field](const std::string& text) -> absl::Status {
            REPOTXN_ASSIGN_OR_RETURN(*field, storage::ParseByteSize(text));
            return absl::OkStatus();
          }};
}

OptionValue SizeOrOffValue(int64_t* field) {
  const auto set = [field](const std::string& text) {
    const bool is_off = !storage::ParseSwitch(text).value_or(true);
    const absl::StatusOr<int64_t> bytes = is_off ? 0 : storage::ParseByteSize(text);
    if (!bytes.ok()) {
      return absl::InvalidArgumentError(absl::StrCat(bytes.status().message(), "; or 0 or off"));
    }
    *field = *bytes;
    return absl::OkStatus();
  };
  return {"SIZE", ExactSizeText(*field), set};
}

OptionValue TimeValue(absl::Duration* field, ZeroValue zero) {
  return BindTime(field, {30 * kOptionDay, zero});
}

OptionValue LongTimeValue(absl::Duration* field, ZeroValue zero) {
  return BindTime(field, {txn::kRetentionMax, zero});
}

OptionValue RetentionValue(absl::Duration* field, ZeroValue zero) {
  return BindTime(field, {txn::kRetentionMax, zero, /*is_retention=*/true});
}

OptionValue RetentionValue(std::optional<absl::Duration>* field, ZeroValue zero) {
  return BindTime(field, {txn::kRetentionMax, zero, /*is_retention=*/true});
}

OptionValue FileValue(std::string* field) { return BindPath(field, /*is_directory=*/false); }

OptionValue DirectoryValue(std::string* field) { return BindPath(field, /*is_directory=*/true); }

OptionValue DirectoryOrBucketValue(std::string* field) {
  OptionValue value = DirectoryValue(field);
  value.kind = OptionValue::Kind::kPathOrUrl;
  return value;
}

OptionValue LogDestinationValue(std::string* field) {
  const auto set = [field](const std::string& text) {
    if (text.empty() || text.back() == '/') {
      return absl::InvalidArgumentError("expected a file, - for standard error, or off");
    }
    *field = text;
    if (IsLogKeyword(text)) *field = storage::ParseSwitch(text).value_or(true) ? "-" : "";
    return absl::OkStatus();
  };
  return {"FILE", field->empty() ? "off" : *field, set, OptionValue::Kind::kLogDestination};
}

bool IsLogKeyword(const std::string& text) {
  return text == "-" || absl::EqualsIgnoreCase(text, "stderr") || storage::ParseSwitch(text).ok();
}

}  // namespace repotxn::daemon
