#include "objects/write/closure_check.h"

#include <utility>

#include "absl/status/status.h"
#include "absl/strings/match.h"
#include "objects/error_detail.h"
#include "storage/status_macros.h"

namespace repotxn::objects {
namespace {

constexpr std::pair<TipFaultKind, absl::string_view> kTipFaultNames[] = {{TipFaultKind::kMissing, "tip-exists"},
                                                                         {TipFaultKind::kNotACommit, "tip-is-commit"},
                                                                         {TipFaultKind::kOtherFormat, "tip-format"}};

}  // namespace

absl::Status TipFaultError(TipFaultKind kind) {
  absl::Status status = absl::FailedPreconditionError(TipFaultReason(kind));
  for (const auto& [each, name] : kTipFaultNames) {
    if (each == kind) return WithDetail(status, "fault", name);
  }
  return status;
}

std::optional<TipFaultKind> TipFaultOf(const absl::Status& status) {
  for (const auto& [kind, name] : kTipFaultNames) {
    if (ErrorDetail(status, "fault") == name) return kind;
  }
  return std::nullopt;
}

absl::string_view TipFaultReason(TipFaultKind kind) {
  switch (kind) {
    case TipFaultKind::kMissing:
      return "missing necessary objects";
    case TipFaultKind::kNotACommit:
      return "failed to update ref: non-commit object";
    case TipFaultKind::kOtherFormat:
      return "failed to update ref: wrong object format";
  }
  return "failed to update ref";
}

absl::StatusOr<std::vector<TipFault>> CheckTips(ObjectLookup& lookup, absl::Span<const Tip> tips) {
  std::vector<TipFault> faults;
  for (size_t i = 0; i < tips.size(); ++i) {
    const Tip& tip = tips[i];
    if (tip.oid.empty() || tip.oid.IsZero()) continue;  // a deletion
    if (tip.oid.format() != lookup.format()) {
      faults.push_back({i, TipFaultKind::kOtherFormat});
      continue;
    }
    // Existence alone, which reads less, where any type will do.
    if (!absl::StartsWith(tip.ref_name, "refs/heads/")) {
      REPOTXN_ASSIGN_OR_RETURN(const bool exists, lookup.Exists(tip.oid));
      if (!exists) faults.push_back({i, TipFaultKind::kMissing});
      continue;
    }
    const auto type = lookup.Type(tip.oid);
    if (absl::IsNotFound(type.status())) {
      faults.push_back({i, TipFaultKind::kMissing});
    } else if (!type.ok()) {
      return type.status();
    } else if (*type != ObjectType::kCommit) {
      faults.push_back({i, TipFaultKind::kNotACommit});
    }
  }
  return faults;
}

}  // namespace repotxn::objects
