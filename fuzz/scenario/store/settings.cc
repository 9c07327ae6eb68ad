#include "fuzz/scenario/store/settings.h"

namespace repotxn::scenario {
namespace {

Settings current_settings;

}  // namespace

const Settings& CurrentSettings() { return current_settings; }

ScopedSettings::ScopedSettings(const Scenario& scenario) {
  current_settings = {
      .has_grace = HasOption(scenario, "grace"),
      .has_tight_memory = HasOption(scenario, "tight-memory"),
      .has_few_packs = HasOption(scenario, "few-packs"),
      .has_no_waiting = HasOption(scenario, "no-waiting"),
      .has_reserve = HasOption(scenario, "reserve"),
      .escalates_early = HasOption(scenario, "escalate"),
      .is_shallow = HasOption(scenario, "shallow"),
      .has_hooks = HasOption(scenario, "hooks"),
      .has_bucket = HasOption(scenario, "bucket") || HasOption(scenario, "small-cache"),
      .has_small_cache = HasOption(scenario, "small-cache"),
      .checks_rest = !HasOption(scenario, "no-rest"),
      .format = HasOption(scenario, "sha256") ? ObjectFormat::kSha256 : ObjectFormat::kSha1};
  // Git's check needs the evicted packs, which the last checks download.
  current_settings.checks_rest |= current_settings.has_bucket;
  if (current_settings.escalates_early) early_escalation_.emplace("locks.escalate_early");
}

ScopedSettings::~ScopedSettings() { current_settings = {}; }

}  // namespace repotxn::scenario
