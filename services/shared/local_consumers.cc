#include "services/shared/local_consumers.h"

#include "services/shared/shared_table.h"
#include "storage/status_macros.h"
#include "txn/retention/consumer_table.h"
#include "txn/retention/log_holds.h"

namespace repotxn::txn {

absl::StatusOr<std::vector<wal::ConsumerPosition>> LocalConsumers(storage::MetadataStore* metadata,
                                                                  const wal::Positions& positions) {
  ConsumerTable consumers(metadata, positions);
  SharedTable replicated(metadata, &consumers, storage::Clock::System(), {}, [](bool) {});
  REPOTXN_RETURN_IF_ERROR(replicated.Load());
  std::vector<wal::ConsumerPosition> local = positions.consumers;
  std::erase_if(local, [&](const wal::ConsumerPosition& consumer) {
    return IsLogHold(consumer) || replicated.FindByConsumer(consumer.name);
  });
  return local;
}

}  // namespace repotxn::txn
