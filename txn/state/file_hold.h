// The one way to keep packs. Whoever reads them, or lets Git read them, has a FileHold, usually
// from CommittedState::Hold(). txn/packs/hold_rules.h says what it keeps. Thread-compatible.
#ifndef REPOTXN_TXN_STATE_FILE_HOLD_H_
#define REPOTXN_TXN_STATE_FILE_HOLD_H_

#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "txn/packs/hold_rules.h"
#include "txn/state/snapshot_registry.h"

namespace repotxn::txn {

// A hold since this LSN keeps no replaced pack. It only keeps the current ones from eviction.
inline constexpr wal::Lsn kCurrentFiles = wal::Lsn::Max();

class FileHold {
 public:
  // Holds nothing.
  FileHold() = default;
  // Holds the files of the whole store since the newest committed LSN, and downloads nothing. The
  // registry must outlive it.
  FileHold(SnapshotRegistry* registry, HoldOwner owner);
  // Holds exactly `repositories`. The caller has a hold on them that is not newer than
  // `terms.since`. It may outlive the store.
  FileHold(SnapshotRegistry* registry, std::vector<RepositoryId> repositories,
           const HoldTerms& terms);
  FileHold(FileHold&& other) noexcept : state_(std::exchange(other.state_, {})) {}
  FileHold& operator=(FileHold&& other) noexcept;
  ~FileHold();

  // Completes a hold of files on the disk with the result of PackGate::Hold().
  void SetPin(std::shared_ptr<const void> pin);
  // Lets a hold of repositories end with the transaction `id`, even if the host never returns to
  // destroy it. Whoever reads under it must then expect missing packs, and discard the result.
  void BindTo(const TransactionId& id, HoldEnd end);
  // For several owners, and for the public calls. The result points to lsn().
  std::shared_ptr<const wal::Lsn> Share() &&;

  wal::Lsn lsn() const { return state_.terms.since; }
  const std::vector<RepositoryId>& repositories() const { return state_.repositories; }

 private:
  struct State {
    SnapshotRegistry* registry = nullptr;
    std::shared_ptr<SnapshotRegistry> shared_registry;
    HoldTerms terms;
    std::vector<RepositoryId> repositories;  // Empty for the whole store.
    std::shared_ptr<const void> pin;
    std::optional<SnapshotRegistry::BoundKey> bound;
  };

  State state_;
};

// A hold that also lets its owner read rows, refs and files at lsn().
class ScopedSnapshot : public FileHold {
 public:
  explicit ScopedSnapshot(SnapshotRegistry* registry) : FileHold(registry, HoldOwner::kSnapshot) {}
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_STATE_FILE_HOLD_H_
