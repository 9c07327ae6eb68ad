#include "cluster/risks.h"

#include <algorithm>

#include "absl/strings/str_cat.h"

namespace repotxn::cluster {

std::optional<size_t> LeastPayloadCopies(const wal::ReplicaRecord& record, const wal::ReplicaViews& views,
                                         absl::Span<const PayloadRow> rows) {
  std::optional<size_t> least;
  for (const PayloadRow& row : rows) {
    const auto has_it = [&](const wal::NodeName& node) {
      const auto view = views.find(node);
      const bool has_acknowledged = std::find(row.holders.begin(), row.holders.end(), node) != row.holders.end();
      return view != views.end() && (has_acknowledged || view->second.committed.lsn >= row.lsn);
    };
    const auto copies = static_cast<size_t>(std::count_if(record.replicas.begin(), record.replicas.end(), has_it));
    if (!least || copies < *least) least = copies;
  }
  return least;
}

std::vector<std::string> RisksOf(const Survey& survey) {
  if (!survey.rows.record) return {"the store has no replicas yet, or the sequencer has lost them"};
  std::vector<std::string> risks;
  const wal::ReplicaRecord& record = *survey.rows.record;
  const auto answers = [&survey](const wal::NodeName& node) { return survey.views.contains(node); };
  const auto answering = std::count_if(record.replicas.begin(), record.replicas.end(), answers);
  const absl::Status may_own = wal::CheckMayOwn(survey.rows, survey.views);
  if (absl::IsUnavailable(may_own) && static_cast<size_t>(answering) < record.majority()) {
    risks.emplace_back("no majority of the nodes answers: nothing can be written");
  } else if (!may_own.ok()) {
    risks.emplace_back(may_own.message());
  }
  if (survey.payload_copies_min && *survey.payload_copies_min < record.majority()) {
    risks.push_back(absl::StrCat("committed payload is on ", *survey.payload_copies_min,
                                 " of the nodes that answer, and no other"));
  }
  const wal::Lsn trim = survey.rows.trim ? survey.rows.trim->lsn : wal::Lsn::Zero();
  for (const wal::NodeName& node : record.replicas) {
    const auto view = survey.views.find(node);
    if (view == survey.views.end()) {
      risks.push_back(absl::StrCat("node ", node.text(), " does not answer"));
    } else if (view->second.committed.lsn < trim) {
      risks.push_back(absl::StrCat("node ", node.text(), " was away for longer than the log is kept, and needs a copy"));
    }
  }
  if (record.owner.IsNone()) risks.emplace_back("no node owns the log");
  return risks;
}

}  // namespace repotxn::cluster
