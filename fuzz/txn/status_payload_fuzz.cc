// Status payloads: any bytes can be parsed, and any bytes survive as a value.
#include <cstdint>
#include <cstdlib>
#include <string>

#include "absl/strings/cord.h"
#include "locks/check_result.h"
#include "locks/verdict.h"
#include "storage/base/status_payload.h"
#include "txn/format/lost_race.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  namespace locks = repotxn::locks;
  namespace storage = repotxn::storage;
  const std::string bytes(reinterpret_cast<const char*>(data), size);
  absl::Status status = absl::AbortedError("");
  status.SetPayload(locks::kConflictPayloadUrl, absl::Cord(bytes));

  const auto conflict = locks::ConflictDetailOf(status);
  if (conflict && locks::ConflictDetailOf(locks::ToStatus(*conflict)) != conflict) std::abort();

  absl::Status marked = absl::AbortedError("");
  storage::SetPayloadText(marked, repotxn::txn::kLostRacePayload, bytes);
  if (const auto race = repotxn::txn::TakeLostRace(&marked)) {
    marked = repotxn::txn::WithLostRace(marked, *race);
    const auto again = repotxn::txn::TakeLostRace(&marked);
    if (!again || again->key != race->key || again->written != race->written) std::abort();
  }

  auto fields = storage::FieldsOf(status, locks::kConflictPayloadUrl);
  fields.insert(fields.end(), 2, {"input", bytes});
  if (storage::FieldsOf(storage::WithFields(status, "url", fields), "url") != fields) std::abort();
  return 0;
}
