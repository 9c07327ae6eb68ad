#include "server/cli/verbs/verb_groups.h"

#include <algorithm>
#include <utility>

#include "absl/algorithm/container.h"
#include "server/cli/base/verb_syntax.h"
#include "storage/base/check.h"

namespace repotxn::cli {
namespace {

// The groups merged into one.
VerbGroup MergeVerbGroups() {
  VerbGroup all = {{}, CommonVerbOptions()};
  for (const auto rows : {BasicVerbs, ContentVerbs, SetupVerbs, TransferVerbs, RefHistoryVerbs,
                          ExpungeVerbs, BackupVerbs, BucketVerbs, ActivityVerbs}) {
    VerbGroup group = rows();
    for (const admin::OptionSpec& option : group.options) {
      for (AdminVerb& verb : group.verbs) {
        if (absl::c_linear_search(verb.options, option.name)) verb.own_options.push_back(option);
      }
      const auto known = absl::c_find_if(
          all.options, [&](const admin::OptionSpec& other) { return other.name == option.name; });
      if (known == all.options.end()) {
        all.options.push_back(option);
      } else {
        REPOTXN_DCHECK(known->value_name.empty() == option.value_name.empty());
      }
    }
    for (AdminVerb& verb : group.verbs) {
      // Help lists the verbs that share their first word together.
      const auto last = std::find_if(all.verbs.rbegin(), all.verbs.rend(), [&](const auto& other) {
        return other.words.front() == verb.words.front();
      });
      all.verbs.insert(last == all.verbs.rend() ? all.verbs.end() : last.base(), std::move(verb));
    }
  }
  return all;
}

const VerbGroup& VerbTable() {
  static const VerbGroup* const table = new VerbGroup(MergeVerbGroups());
  return *table;
}

}  // namespace

const std::vector<AdminVerb>& AdminVerbs() { return VerbTable().verbs; }
const std::vector<admin::OptionSpec>& VerbOptions() { return VerbTable().options; }

}  // namespace repotxn::cli
