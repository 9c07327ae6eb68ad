// The scrubbing calls of Store.
#include <memory>
#include <utility>

#include "storage/status_macros.h"
#include "txn/engine/store_core.h"
#include "txn/scrub/scrub_worker.h"
#include "txn/store.h"

namespace repotxn::txn {

void Store::StartScrubber() {
  StoreCore& core = *core_;
  auto inspector = std::make_unique<RepositoryInspector>(
      core.file_system(), core.rows(), core.repositories_.get(), core.registry(), &core.condemned(),
      core.materializer_.get(), core.checksums_.get());
  std::unique_ptr<PeerRepair> peers;
  if (core.replica() != nullptr) {
    peers = std::make_unique<PeerRepair>(core.file_system(), core.clock(), inspector.get(),
                                         core.registry(), core.snapshots(), core.publisher(),
                                         core.replica(), core.environment_.replication->link);
  }
  ScrubWorker::Options options;
  if (core.options().background_thread) options.interval = core.options().scrub_interval;
  options.bytes_per_second = core.options().scrub_bytes_per_second;
  scrub_ =
      std::make_unique<ScrubWorker>(options, core.file_system(), core.clock(), core.metadata_.get(),
                                    std::move(inspector), std::move(peers));
}

absl::StatusOr<ScrubReport> Store::Scrub(const ScrubRequest& request) {
  if (!request.repository) return scrub_->Run(std::nullopt, request);
  REPOTXN_ASSIGN_OR_RETURN(const RepositoryId id, IdOf(*request.repository));
  return scrub_->Run(id, request);
}

absl::StatusOr<RepositoryScrub> Store::ScrubStatus(const RepositoryPath& path) {
  REPOTXN_ASSIGN_OR_RETURN(const RepositoryId id, IdOf(path));
  return scrub_->scrubber().StatusOf(id);
}

ScrubOverview Store::ScrubStatus() { return scrub_->scrubber().Overview(); }

void Store::SuspectDamage(const RepositoryPath& path) {
  if (const auto id = IdOf(path); id.ok()) scrub_->Suspect(*id);
}

void Store::NoteFetched(const RepositoryPath& path) {
  if (const auto id = IdOf(path); id.ok()) scrub_->Offer(*id);
}

}  // namespace repotxn::txn
