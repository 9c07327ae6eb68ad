#include "fuzz/scenario/check/state_check.h"

#include "absl/algorithm/container.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "fuzz/scenario/model/model_graph.h"

namespace repotxn::scenario {
namespace {

std::string OwnerOf(const std::string& key) { return key.substr(0, key.find(':')); }

// The rows that the API shows, or that the disk holds outside the metadata store.
Rows Comparable(Rows rows, bool is_of_disk, const Names& hidden) {
  std::erase_if(rows, [&](const auto& row) {
    const std::string& key = row.first;
    if (!IsVisibleRow(key) || hidden.contains(OwnerOf(key))) return true;
    // The pool of a network shows only in the links and objects of its members.
    if (IsNetwork(key) || key.starts_with(absl::StrCat("member:", kNetworkName)) ||
        (is_of_disk && key.starts_with("path:@")))
      return true;
    if (!is_of_disk) return row.second == kDeletedRow;
    return key.starts_with("member:") || absl::StrContains(key, ":key:") ||
           key.ends_with(":repository");
  });
  return rows;
}

std::string DescribeDifference(const Rows& expected, const Rows& found) {
  Rows both = expected;
  both.insert(found.begin(), found.end());
  std::string text;
  for (const auto& row : both) {
    const std::string is = RowView(&found).Peek(row.first);
    const std::string should = RowView(&expected).Peek(row.first);
    if (is != should)
      absl::StrAppend(&text, text.empty() ? "" : "; ", row.first, " is ", OrDash(is), ", expected ",
                      OrDash(should));
  }
  return text;
}

std::optional<Finding> CheckObjects(const Rows& rows, const Observation& observation,
                                    const Names& purged) {
  RowView model(&rows);
  const RowView disk(&observation.rows);
  for (const std::string& repository : RepositoriesIn(rows)) {
    const Names chain = ChainOf(model, repository);
    if (absl::c_any_of(chain, [&](const std::string& each) { return purged.contains(each); }))
      continue;
    // What is on disk must be complete too, reachable or not: a later push may build on it.
    Names required = RequiredObjects(model, {repository});
    required.merge(RequiredObjects(disk, {repository}));
    const Names present = PossibleObjects(disk, chain);
    for (const std::string& object : required) {
      if (!present.contains(object))
        return Finding{
            "lost object", observation.line,
            absl::StrCat(repository, " needs ", object, ", which is in no pack on its chain")};
    }
    // A pruned pack can stay on the disk for a while, so until then only lookups check this.
    if (rows.contains(repository + ":pruned") && !observation.is_at_rest) continue;
    const Names allowed = PossibleObjects(model, {repository});
    for (const std::string& object : PossibleObjects(disk, {repository})) {
      if (!allowed.contains(object))
        return Finding{
            "leaked object", observation.line,
            absl::StrCat(repository, " has ", object, ", which it neither had nor reaches")};
    }
  }
  return std::nullopt;
}

std::optional<Finding> CheckListOfDeleted(const Rows& model, const Observation& observation) {
  for (const std::string& repository : RepositoriesIn(model)) {
    const bool is_deleted = model.at(repository + ":repository") == kDeletedRow &&
                            !model.contains(repository + ":purged");
    const bool is_listed = observation.rows.contains(repository + kListedAsDeletedRow);
    if (is_listed == is_deleted || IsNetwork(repository) ||
        (is_deleted && MayBePurged(model, repository, observation.at.clock)))
      continue;
    return Finding{"wrong state", observation.line,
                   absl::StrCat(repository, is_listed ? " is" : " is not", " listed as deleted")};
  }
  return std::nullopt;
}

// Adds to the rows of `report` the lists of pools that its links lead to.
Rows WithLinks(const Rows& before, const ReportedChanges& report) {
  RowView view(&before);
  const auto change = [&](const std::pair<std::string, std::string>& link, bool is_added) {
    std::vector<std::string> pools = PoolsOf(view, link.first);
    std::erase(pools, link.second);
    if (is_added) pools.push_back(link.second);
    view.Put(link.first + ":pools", absl::StrJoin(pools, " "));
  };
  for (const auto& link : report.unlinked) change(link, false);
  for (const auto& link : report.linked) change(link, true);
  Rows rows = report.after;
  for (const auto& write : view.writes()) rows[write.first] = view.Peek(write.first);
  return rows;
}

}  // namespace

bool IsVisibleRow(const std::string& key) {
  const absl::string_view rest = absl::string_view(key).substr(key.find(':'));
  return key.starts_with("path:") || key.starts_with("member:") || rest == ":repository" ||
         rest == ":pools" || rest == ":format" || absl::StartsWith(rest, ":file:") ||
         absl::StartsWith(rest, ":ref:") || absl::StartsWith(rest, ":key:");
}

std::optional<Finding> CheckObservation(const Rows& model, const Observation& observation) {
  if (!observation.repository.empty()) {
    Rows expected = RowsUnder(model, observation.repository + ":");
    std::erase_if(expected, [](const auto& row) {
      return row.first != "format" && !row.first.starts_with("file:") &&
             !row.first.starts_with("ref:");
    });
    if (expected == observation.rows) return std::nullopt;
    return Finding{"wrong snapshot", observation.line,
                   DescribeDifference(expected, observation.rows)};
  }
  Names hidden;
  for (const std::string& repository : RepositoriesIn(model)) {
    const std::string row = repository + ":repository";
    if (model.contains(repository + ":purged")) hidden.insert(repository);
    if (observation.rows.contains(row)) continue;
    if (model.at(row) != kDeletedRow && !IsNetwork(repository)) continue;
    if (!observation.is_of_disk || MayBePurged(model, repository, observation.at.clock))
      hidden.insert(repository);
  }
  const Rows expected = Comparable(model, observation.is_of_disk, hidden);
  const Rows found = Comparable(observation.rows, observation.is_of_disk, {});
  if (expected != found)
    return Finding{observation.is_of_disk ? "wrong files on disk" : "wrong state", observation.line,
                   DescribeDifference(expected, found)};
  return observation.is_of_disk ? CheckObjects(model, observation, hidden)
                                : CheckListOfDeleted(model, observation);
}

std::optional<Finding> CheckReport(const Rows& before, const Rows& after, bool is_modelled,
                                   const ReportedChanges& report) {
  if (report.is_creation) {
    const std::string row = report.repository + ":repository";
    if (!before.contains(row) && after.contains(row)) return std::nullopt;
    return Finding{"wrong ref history", report.line, "it does not start at the creation"};
  }
  const auto covered = [&](Rows rows) {
    std::erase_if(rows, [&](const auto& row) {
      const auto& [key, value] = row;
      if (value.empty() || (!report.repository.empty() && OwnerOf(key) != report.repository))
        return true;
      if (absl::StrContains(key, ":ref:")) return false;
      // The other rows of paths and members follow from those of the repositories.
      if (key.starts_with("member:") || (key.starts_with("path:") && value != kGroupRow))
        return true;
      return !is_modelled || !IsVisibleRow(key) || IsNetwork(key);
    });
    // A consumer does not get the content of a large file.
    for (auto& [key, value] : rows) {
      if (value.starts_with("large")) value = "large";
    }
    return rows;
  };
  const auto difference = [&](const Rows& reported, const Rows& expected) {
    Rows rows = reported;
    rows.insert(before.begin(), before.end());
    return DescribeDifference(covered(expected), covered(std::move(rows)));
  };
  const std::string text =
      difference(report.before, before) + difference(WithLinks(before, report), after);
  if (text.empty()) return std::nullopt;
  return Finding{report.repository.empty() ? "wrong delivery" : "wrong ref history", report.line,
                 absl::StrCat("at LSN ", report.lsn, ", ", text)};
}

}  // namespace repotxn::scenario
