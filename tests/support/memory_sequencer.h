// The engine of wal/sequencer.h in memory: one order of proposals for any number of connections, and every fault that
// the contract allows.
//
//   MemoryEngine engine(MemoryEngine::Waiting::kNever, seed);
//   const std::unique_ptr<wal::Sequencer> a = engine.Connect("a");
//   engine.MeetNext("a", ProposalFault::kAnswerLost);
//
// Deterministic: with Waiting::kNever nothing waits, no clock is read and no thread is started, so that one thread can
// play all nodes; what is left to chance follows the seed. Time is virtual, and only announcements know it.
//
// How a node ends: to destroy its connection takes its announcements away at once, as a process that ends in order
// does. After CutOff() it cannot, and they lapse: that is a crash. A node that comes back connects again under its
// name.
//
// Thread-safe. The engine must outlive its connections.
#ifndef REPOTXN_TESTS_SUPPORT_MEMORY_SEQUENCER_H_
#define REPOTXN_TESTS_SUPPORT_MEMORY_SEQUENCER_H_

#include <cstddef>
#include <atomic>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "storage/base/sync.h"
#include "tests/support/seeded_random.h"
#include "wal/sequencer.h"

namespace repotxn::testing {

// What can happen to a proposal on its way.
enum class ProposalFault : uint8_t {
  kNone,
  kAnswerLost,  // applied; the caller hears "unknown"
  kLost,        // never arrives; "unknown"
  kDelayed,     // "unknown"; arrives later, after others
  kRepeated,    // arrives twice; the caller hears the second answer
  kEchoed,      // applied and answered; arrives once more later
};

// Of a thousand calls of a node, how many meet what.
struct FaultChances {
  int answer_lost = 0;
  int lost = 0;
  int delayed = 0;
  int repeated = 0;
  int echoed = 0;
  int arrival = 0;     // of something that is late, before the call
  int stale_read = 0;  // Read() tells what was there some changes ago
};

class MemoryEngine {
 public:
  using Rows = std::map<std::string, std::string>;

  // Whether AwaitChange() waits for a change, or returns at once because nobody else could make one.
  enum class Waiting : uint8_t { kForChange, kNever };

  explicit MemoryEngine(Waiting waiting = Waiting::kForChange, uint64_t seed = 1) : waiting_(waiting), random_(seed) {}

  // Connections of one name share a network: faults are the node's.
  std::unique_ptr<wal::Sequencer> Connect(const std::string& node) ABSL_LOCKS_EXCLUDED(mutex_);

  // The node's next proposal that no earlier call of this spoke of.
  void MeetNext(const std::string& node, ProposalFault fault) ABSL_LOCKS_EXCLUDED(mutex_);
  // Proposals of which MeetNext() did not speak, and reads, from now on.
  void SetChances(const std::string& node, const FaultChances& chances) ABSL_LOCKS_EXCLUDED(mutex_);
  // Everything of the node is kUnavailable at once.
  void CutOff(const std::string& node) ABSL_LOCKS_EXCLUDED(mutex_);
  void Reconnect(const std::string& node) ABSL_LOCKS_EXCLUDED(mutex_);
  // Read() of the node tells what was there this many changes ago (at most 64).
  void SetReadAge(const std::string& node, size_t changes) ABSL_LOCKS_EXCLUDED(mutex_);
  // `action` gets the name of each node that is about to propose, and may use the engine. Only for tests with one thread.
  void BeforeProposal(std::function<void(const std::string&)> action) { before_proposal_ = std::move(action); }
  // Without space no proposal with a put is applied.
  void SetFull(bool is_full) ABSL_LOCKS_EXCLUDED(mutex_);

  // Proposals that are late: how many, and the arrival of one of them, counted from the oldest.
  size_t late_count() ABSL_LOCKS_EXCLUDED(mutex_);
  void Arrive(size_t index) ABSL_LOCKS_EXCLUDED(mutex_);

  // Moves virtual time on: announcements lapse whose connection was away for their time to live.
  void AdvanceTime(absl::Duration by) ABSL_LOCKS_EXCLUDED(mutex_);

  // Back to an older state, as from a backup: what was applied since is gone, what is late still arrives.
  struct Backup;
  std::shared_ptr<const Backup> TakeBackup() ABSL_LOCKS_EXCLUDED(mutex_);
  void Restore(const Backup& backup) ABSL_LOCKS_EXCLUDED(mutex_);

  // From now on the rows pass for a copy in another engine.
  void Move() { ++location_; }

  // What is there now.
  Rows rows() ABSL_LOCKS_EXCLUDED(mutex_);
  // The most rows that one proposal has removed.
  size_t largest_deletion() const { return largest_deletion_; }
  // The keys in the ranges of all calls of Read(). etcd visits each of them, whatever the limit.
  size_t keys_visited() const { return keys_visited_; }

 private:
  class Connection;

  std::function<void(const std::string&)> before_proposal_;
  std::atomic<int> location_{0};
  std::atomic<size_t> largest_deletion_{0};
  std::atomic<size_t> keys_visited_{0};

  struct Node {
    bool is_cut_off = false;
    size_t read_age = 0;
    std::deque<ProposalFault> faults;
    FaultChances chances;
  };
  struct Announcement {
    uint64_t connection = 0;  // 0: nobody's any more
    std::string value;
    absl::Duration time_to_live;
    absl::Duration seen;  // when its connection last reached the engine
  };
  // What a key held before a change.
  using Undo = std::vector<std::pair<std::string, std::optional<std::string>>>;

  // What the calls of a connection do.
  absl::StatusOr<wal::Decision> Propose(const std::string& node, const wal::Proposal& proposal)
      ABSL_LOCKS_EXCLUDED(mutex_);
  absl::StatusOr<std::vector<wal::SequencerRow>> Read(const std::string& node, const wal::KeyRange& range)
      ABSL_LOCKS_EXCLUDED(mutex_);
  absl::Status AwaitChange(const std::string& node, const std::string& key, const std::optional<std::string>& known,
                           absl::Duration timeout) ABSL_LOCKS_EXCLUDED(mutex_);
  absl::Status Announce(uint64_t connection, const std::string& key, const std::string& value,
                        absl::Duration time_to_live) ABSL_LOCKS_EXCLUDED(mutex_);
  absl::Status Withdraw(uint64_t connection, const std::string& key) ABSL_LOCKS_EXCLUDED(mutex_);
  void Disconnect(uint64_t connection) ABSL_LOCKS_EXCLUDED(mutex_);

  ProposalFault DrawFault(Node* node) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  absl::StatusOr<wal::Decision> Apply(const wal::Proposal& proposal) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void ArriveLocked(size_t index) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void Change(const std::vector<wal::SequencerChange>& changes) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  bool Reaches(uint64_t connection) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void RenewAnnouncements() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  const Waiting waiting_;
  SeededRandom random_;

  storage::Mutex mutex_{storage::MutexRank::kLeaf};
  storage::CondVar changed_;  // a row, or who reaches the engine
  Rows rows_ ABSL_GUARDED_BY(mutex_);
  std::deque<Undo> past_ ABSL_GUARDED_BY(mutex_);  // newest last
  std::deque<wal::Proposal> late_ ABSL_GUARDED_BY(mutex_);
  std::map<std::string, Node> nodes_ ABSL_GUARDED_BY(mutex_);
  std::map<uint64_t, std::string> connections_ ABSL_GUARDED_BY(mutex_);  // to their nodes
  uint64_t connection_count_ ABSL_GUARDED_BY(mutex_) = 0;
  std::map<std::string, Announcement> announcements_ ABSL_GUARDED_BY(mutex_);
  absl::Duration now_ ABSL_GUARDED_BY(mutex_);
  bool is_full_ ABSL_GUARDED_BY(mutex_) = false;
};

struct MemoryEngine::Backup {
  Rows rows;
  std::map<std::string, absl::Duration> announced;  // keys and their times to live
};

}  // namespace repotxn::testing

#endif  // REPOTXN_TESTS_SUPPORT_MEMORY_SEQUENCER_H_
