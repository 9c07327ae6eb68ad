// What the `option` steps of a scenario choose. They hold for the whole run, wherever they stand.
#ifndef REPOTXN_FUZZ_SCENARIO_STORE_SETTINGS_H_
#define REPOTXN_FUZZ_SCENARIO_STORE_SETTINGS_H_

#include <cstdint>
#include <optional>

#include "fuzz/scenario/language.h"
#include "storage/base/check.h"
#include "storage/object_id.h"

namespace repotxn::scenario {

// The bound on waiting packs with `few-packs`. A sample pack takes three blocks of 4 KiB, so two
// fit, which is enough for background work to write one.
inline constexpr int64_t kFewPacksBytes = 28 << 10;
// The same with `no-waiting`. No pack fits.
inline constexpr int64_t kNoWaitingBytes = 11 << 10;

struct Settings {
  bool has_grace = false;
  bool has_tight_memory = false;
  bool has_few_packs = false;
  bool has_no_waiting = false;
  bool has_reserve = false;
  bool escalates_early = false;
  // The commit c1 has a parent that exists nowhere, and every repository lists it in `shallow`.
  bool is_shallow = false;
  bool has_hooks = false;
  bool has_bucket = false;
  bool has_small_cache = false;
  bool checks_rest = true;
  ObjectFormat format = ObjectFormat::kSha1;

  // The bound on waiting packs is a share of the overlay, so their options shrink that too.
  bool has_small_overlay() const { return has_tight_memory || has_few_packs || has_no_waiting; }
};

// Those of the scenario that runs, or else the defaults.
const Settings& CurrentSettings();

// Makes the settings of a scenario current for its lifetime. At most one exists at a time.
class ScopedSettings {
 public:
  explicit ScopedSettings(const Scenario& scenario);
  ~ScopedSettings();
  ScopedSettings(const ScopedSettings&) = delete;
  ScopedSettings& operator=(const ScopedSettings&) = delete;

 private:
  std::optional<PlantedBug> early_escalation_;
};

}  // namespace repotxn::scenario

#endif  // REPOTXN_FUZZ_SCENARIO_STORE_SETTINGS_H_
