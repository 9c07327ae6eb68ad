// Begins a payload together with its directory.
#ifndef REPOTXN_TESTS_SUPPORT_STAGED_PAYLOAD_H_
#define REPOTXN_TESTS_SUPPORT_STAGED_PAYLOAD_H_

#include <memory>

#include "absl/status/statusor.h"
#include "storage/status_macros.h"
#include "wal/log/payload_store.h"

namespace repotxn::testing {

inline absl::StatusOr<std::unique_ptr<wal::StagedPayload>> CreatePayload(wal::PayloadStore& store,
                                                                         const TransactionId& id) {
  std::unique_ptr<wal::StagedPayload> staged = store.Begin(id);
  REPOTXN_RETURN_IF_ERROR(staged->MakeDirectory());
  return staged;
}

}  // namespace repotxn::testing

#endif  // REPOTXN_TESTS_SUPPORT_STAGED_PAYLOAD_H_
