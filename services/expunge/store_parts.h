// The objects of an open store that an expunge works with. They outlive whoever holds this.
#ifndef REPOTXN_SERVICES_EXPUNGE_STORE_PARTS_H_
#define REPOTXN_SERVICES_EXPUNGE_STORE_PARTS_H_

#include "services/backup/backup_service.h"
#include "services/cache/cache_service.h"
#include "services/housekeeping/housekeeping.h"
#include "services/replica/replica_engine.h"
#include "services/shared/shared_state.h"
#include "txn/apply/entry_applier.h"
#include "txn/apply/payload_manager.h"
#include "txn/commit/commit_pipeline.h"
#include "txn/retention/checkpointer.h"
#include "txn/retention/consumer_table.h"
#include "txn/staging/object_stager.h"
#include "txn/state/committed_state.h"
#include "txn/state/node_role.h"
#include "txn/state/store_root.h"
#include "wal/peer_link.h"

namespace repotxn::txn::expunge {

struct StoreParts {
  StoreRoot* root = nullptr;
  CommittedState* state = nullptr;
  NodeRole* role = nullptr;
  EntryApplier* applier = nullptr;
  PayloadManager* payloads = nullptr;
  CommitPipeline* pipeline = nullptr;
  ObjectStager* stager = nullptr;
  ConsumerTable* consumers = nullptr;
  Checkpointer* checkpointer = nullptr;
  Housekeeper* housekeeper = nullptr;
  BackupService* backups = nullptr;
  cache::CacheService* cache = nullptr;
  // These three are null on a single node.
  ReplicaEngine* replica = nullptr;
  SharedState* shared = nullptr;
  wal::PeerLink* link = nullptr;
};

}  // namespace repotxn::txn::expunge

#endif  // REPOTXN_SERVICES_EXPUNGE_STORE_PARTS_H_
