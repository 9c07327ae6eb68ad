#include "cluster/base/node_report.h"

#include <algorithm>
#include <limits>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "services/scan/copy_stream.h"
#include "storage/status_macros.h"

namespace repotxn::cluster {
namespace {

template <typename T>
using ReportField = std::pair<absl::string_view, T NodeReport::*>;

constexpr ReportField<std::string> kReportTexts[] = {{"fault", &NodeReport::fault},
                                                     {"weakness", &NodeReport::weakness},
                                                     {"not_following", &NodeReport::not_following},
                                                     {"etcd_error", &NodeReport::etcd_error},
                                                     {"copying", &NodeReport::copying}};
constexpr ReportField<bool> kReportFlags[] = {
    {"owner", &NodeReport::is_owner},
    {"refuses_all_writes", &NodeReport::refuses_all_writes},
    {"lacks_space", &NodeReport::lacks_space},
    {"damage", &NodeReport::has_damage},
    {"handed_over", &NodeReport::has_handed_over}};
constexpr ReportField<std::optional<int64_t>> kReportNumbers[] = {
    {"free_bytes", &NodeReport::free_bytes},
    {"staged_bytes", &NodeReport::staged_bytes},
    {"format_level", &NodeReport::format_level},
    {"behind_ms", &NodeReport::behind_ms},
    {"etcd_latency_ms", &NodeReport::etcd_latency_ms},
    {"certificate_expiry", &NodeReport::certificate_expiry}};
constexpr absl::string_view kUnreachableKey = "unreachable";
constexpr absl::string_view kSettingKeyPrefix = "setting/";

// Nodes hold the same data, so a small difference in free space is no reason to move the log.
constexpr int64_t kMoreRoomBytesMin = 8 << 20;

absl::Status ReadReportField(absl::string_view key, absl::string_view value, NodeReport* report) {
  for (const auto& [name, field] : kReportTexts) {
    if (key == name) report->*field = std::string(value);
  }
  for (const auto& [name, field] : kReportFlags) {
    if (key == name) report->*field = true;
  }
  for (const auto& [name, field] : kReportNumbers) {
    if (key != name) continue;
    int64_t number = 0;
    if (!absl::SimpleAtoi(value, &number) || number < 0) {
      return absl::DataLossError(absl::StrCat("invalid node report: expected a number as ", name));
    }
    report->*field = number;
  }
  if (key == kUnreachableKey) {
    const auto node = wal::NodeName::Parse(value);
    if (!node.ok()) return absl::DataLossError("invalid node report: expected a node name");
    report->unreachable.push_back(*node);
  }
  if (absl::ConsumePrefix(&key, kSettingKeyPrefix)) {
    report->settings[std::string(key)] = std::string(value);
  }
  return absl::OkStatus();
}

}  // namespace

int64_t NodeReport::room_bytes() const {
  const int64_t free = free_bytes.value_or(0);
  return free + std::min(staged_bytes.value_or(0), std::numeric_limits<int64_t>::max() - free);
}

std::string EncodeNodeReport(const NodeReport& report) {
  std::string bytes;
  for (const auto& [name, field] : kReportTexts) {
    if (!(report.*field).empty()) txn::AppendCopiedRow(name, report.*field, &bytes);
  }
  for (const auto& [name, field] : kReportFlags) {
    if (report.*field) txn::AppendCopiedRow(name, "", &bytes);
  }
  for (const auto& [name, field] : kReportNumbers) {
    if (const std::optional<int64_t>& number = report.*field) {
      txn::AppendCopiedRow(name, absl::StrCat(*number), &bytes);
    }
  }
  for (const wal::NodeName& node : report.unreachable) {
    txn::AppendCopiedRow(kUnreachableKey, node.text(), &bytes);
  }
  for (const auto& [name, value] : report.settings) {
    txn::AppendCopiedRow(absl::StrCat(kSettingKeyPrefix, name), value, &bytes);
  }
  return bytes;
}

absl::StatusOr<NodeReport> DecodeNodeReport(absl::string_view bytes) {
  NodeReport report;
  auto reader =
      txn::CopyStreamReader::OfRows([&report](absl::string_view key, absl::string_view value) {
        return ReadReportField(key, value, &report);
      });
  REPOTXN_RETURN_IF_ERROR(reader.Feed(bytes));
  REPOTXN_RETURN_IF_ERROR(reader.Finish());
  return report;
}

bool IsBetterOwner(const NodeReport& other, const NodeReport& node) {
  if (!other.fault.empty() || !other.not_following.empty()) return false;
  if (!node.fault.empty()) return true;
  if (!node.has_problem() || other.has_problem()) return false;
  if (node.has_handed_over && other.has_handed_over) return false;
  if (!node.lacks_space || !node.free_bytes || !other.free_bytes) return true;
  return other.room_bytes() - node.room_bytes() > node.room_bytes() / 4 + kMoreRoomBytesMin;
}

}  // namespace repotxn::cluster
