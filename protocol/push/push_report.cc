#include "protocol/push/push_report.h"

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "protocol/wire/pkt_line.h"

namespace repotxn::protocol {
namespace {

// Refusals that Git gives before it begins to write refs.
constexpr absl::string_view kEarlyRefusals[] = {
    reason::kBadName, reason::kDeletionProhibited, reason::kCurrentBranch, reason::kNonFastForward,
    reason::kUpdateHookDeclined};

// Follows the "ok" line of `name`.
void AppendRewrites(const std::string& name, const std::vector<RefRewrite>& rewrites,
                    std::string* lines) {
  for (const RefRewrite& rewrite : rewrites) {
    if (&rewrite != &rewrites.front()) AppendPkt(absl::StrCat("ok ", name, "\n"), lines);
    const auto option = [lines](absl::string_view key, absl::string_view value) {
      AppendPkt(absl::StrCat("option ", key, " ", value, "\n"), lines);
    };
    if (!rewrite.name.empty()) option("refname", rewrite.name);
    if (rewrite.old_value) option("old-oid", rewrite.old_value->ToHex());
    if (rewrite.new_value) option("new-oid", rewrite.new_value->ToHex());
    if (rewrite.is_forced) AppendPkt("option forced-update\n", lines);
  }
}

std::string ReportLines(const PushReport& report, const PushCapabilities& capabilities) {
  std::string lines;
  AppendPkt(report.unpack_error.empty()
                ? "unpack ok\n"
                : absl::StrCat("unpack ", CleanLine(report.unpack_error), "\n"),
            &lines);
  for (const RefReport& ref : report.refs) {
    // The name is sent back as it came, the client looks it up; it holds no newline or blank that
    // could forge another line, or is cut at it.
    const std::string name = ref.name.substr(0, ref.name.find_first_of(std::string("\n\0 ", 3)));
    AppendPkt(ref.ok() ? absl::StrCat("ok ", name, "\n")
                       : absl::StrCat("ng ", name, " ", CleanLine(ref.refusal), "\n"),
              &lines);
    if (ref.ok() && capabilities.report_status_v2) AppendRewrites(name, ref.rewrites, &lines);
  }
  AppendFlush(&lines);
  return lines;
}

}  // namespace

void PushReport::RefuseAll(absl::string_view why) {
  for (RefReport& ref : refs) {
    if (ref.ok()) ref.refusal = std::string(why.data(), why.size());
  }
}

bool PushReport::HasRefusal() const {
  for (const RefReport& ref : refs) {
    if (!ref.ok()) return true;
  }
  return false;
}

bool PushReport::Narrow(bool is_atomic) {
  for (RefReport& ref : refs) {
    if (ref.ok() && ref.alias_of) ref.refusal = refs[*ref.alias_of].refusal;
  }
  if (is_atomic && HasRefusal()) {
    const bool is_early = absl::c_any_of(refs, [](const RefReport& ref) {
      return absl::c_linear_search(kEarlyRefusals, ref.refusal);
    });
    RefuseAll(is_early ? reason::kAtomicRefused : reason::kAtomicFailed);
  }
  return absl::c_any_of(refs, [](const RefReport& ref) { return ref.ok(); });
}

std::string EncodePushReport(const PushReport& report, const PushCapabilities& capabilities) {
  std::string out;
  if (!capabilities.side_band_64k) {
    return capabilities.wants_report() ? ReportLines(report, capabilities) : out;
  }
  for (const RefReport& ref : report.refs) {
    if (!ref.detail.empty()) {
      AppendBand(Band::kProgress, absl::StrCat(CleanLine(ref.detail), "\n"), &out);
    }
  }
  if (capabilities.wants_report()) AppendBand(Band::kData, ReportLines(report, capabilities), &out);
  AppendFlush(&out);
  return out;
}

std::string EncodeFatal(absl::string_view text) {
  std::string out;
  AppendBand(Band::kFatal, absl::StrCat(CleanLine(text), "\n"), &out);
  return out;
}

}  // namespace repotxn::protocol
