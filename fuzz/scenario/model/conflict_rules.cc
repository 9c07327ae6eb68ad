#include "fuzz/scenario/model/conflict_rules.h"

#include <string>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/string_view.h"
#include "absl/strings/strip.h"
#include "fuzz/scenario/model/model_graph.h"
#include "fuzz/scenario/model/row_view.h"
#include "fuzz/scenario/sample_objects.h"

namespace repotxn::scenario {
namespace {

bool IsChildRow(absl::string_view row, const std::string& prefix, const std::string& parent) {
  return absl::ConsumePrefix(&row, parent == "-" ? prefix : absl::StrCat(prefix, parent, "/")) &&
         !absl::StrContains(row, '/');
}

bool ReadsOwnKey(const TransactionRecord& record, const Call& get) {
  return absl::c_any_of(record.calls, [&](const Call& call) {
    return (call.verb == Verb::kPutKey || call.verb == Verb::kDeleteKey) &&
           call.begun.tick < get.begun.tick && call.arguments[0] == get.arguments[0] &&
           call.arguments[1] == get.arguments[1];
  });
}

// Whether the transaction is sure to depend on an object through the call.
bool ReliesOnChain(const TransactionRecord& record, const Call& call, const Rows& snapshot) {
  using enum Verb;
  if (call.verb == kPush || call.verb == kAddPack) return true;
  if (call.verb == kHasObject || call.verb == kReadObject)
    return call.result == "ok yes" && !record.is_read_only;
  if (call.verb != kSetRef && call.verb != kSwapRef && call.verb != kUpdateRef) return false;
  const std::string old =
      RowView(&snapshot).Peek(absl::StrCat(call.arguments[0], ":ref:", call.arguments[1]));
  // A later write may take the update back.
  return FindSample(call.arguments.back()) != nullptr && old != call.arguments.back() &&
         !old.starts_with("refs/") && absl::c_none_of(record.calls, [&](const Call& other) {
           return &other != &call && InfoOf(other.verb).kind == VerbKind::kWrite &&
                  other.verb != kPush && other.verb != kPutKey;
         });
}

bool IsLinkOfChain(const TransactionRecord& record, const std::string& repository,
                   const Rows& snapshot, absl::string_view row) {
  if (!absl::ConsumeSuffix(&row, ":pools")) return false;
  // These calls may shorten the chain.
  const bool is_relinked = absl::c_any_of(record.calls, [](const Call& call) {
    return call.verb == Verb::kUnlink || MayJoinNetwork(call.verb);
  });
  return is_relinked ? row == repository
                     : PeekChain(RowView(&snapshot), repository).contains(std::string(row));
}

}  // namespace

bool MustConflict(const TransactionRecord& record, const Call& call, const Rows& snapshot,
                  const std::string& row, const std::string& value) {
  using enum Verb;
  const std::vector<std::string>& a = call.arguments;
  if (!call.result.starts_with("ok") || a.empty()) return false;
  if (NamesRepository(InfoOf(call.verb).arguments[0], a[0])) {
    if (row == a[0] + ":repository" || (row == a[0] + kReadOnlyRow && !value.empty())) return true;
    if (ReliesOnChain(record, call, snapshot) && IsLinkOfChain(record, a[0], snapshot, row))
      return true;
  }
  switch (call.verb) {
    case kOpen:
    case kBeginOpen:
      return row == "path:" + a[0];
    case kListGroup:
      return IsChildRow(row, "path:", a[0]);
    case kAlternates:
      return row == a[0] + ":pools";
    case kReadRef:
    case kResolve:
    case kSetRef:
    case kSwapRef:
    case kUpdateRef:
    case kGitSetRef:
      return row == absl::StrCat(a[0], ":ref:", a[1]);
    case kRestoreRef:
      return row == absl::StrCat(a[0], ":ref:", a[2]);
    case kRestoreRefs:
      return row.starts_with(a[0] + ":ref:");
    case kListRefs:
    case kScanRefs:
    case kSelectRefs:
      return row.starts_with(absl::StrCat(a[0], ":ref:", a[1] == "-" ? "refs/" : a[1]));
    case kRefFormat:
    case kMigrate:
      return row == a[0] + ":file:config";
    case kReadFile:
    case kPutFile:
    case kRemoveFile:
      return row == absl::StrCat(a[0], ":file:", a[1]);
    case kListDirectory:
      return IsChildRow(row, a[0] + ":file:", a[1]);
    case kGetKey:
      return row == absl::StrCat(a[0], ":key:", a[1]) && !ReadsOwnKey(record, call);
    case kReadAll:
    case kGitReadAll:
      return row.starts_with(a[0] + ":");
    default:
      return false;
  }
}

}  // namespace repotxn::scenario
