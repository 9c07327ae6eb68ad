#include "tests/support/memory_sequencer.h"

#include <algorithm>
#include <utility>

#include "storage/base/check.h"
#include "storage/clock.h"
#include "storage/status_macros.h"
#include "wal/replicated/proposal_check.h"

namespace repotxn::testing {
namespace {

constexpr size_t kPastMax = 64;

absl::Status Unknown() { return absl::UnavailableError("the engine did not answer"); }

// The rows of [begin, end), or of `begin` alone.
template <typename Map>
auto Find(Map& rows, const std::string& begin, const std::string& end) {
  const auto first = rows.lower_bound(begin);
  if (!end.empty()) return std::make_pair(first, end <= begin ? first : rows.lower_bound(end));
  return std::make_pair(first, first != rows.end() && first->first == begin ? std::next(first) : first);
}

std::vector<wal::SequencerRow> Answer(const MemoryEngine::Rows& rows, const wal::KeyRange& range) {
  std::vector<wal::SequencerRow> found;
  const auto [first, last] = Find(rows, range.begin, range.end);
  for (auto row = first; row != last; ++row) {
    if (range.limit > 0 && found.size() == static_cast<size_t>(range.limit)) break;
    found.push_back({row->first, row->second});
  }
  return found;
}

std::optional<std::string> ValueOf(const MemoryEngine::Rows& rows, const std::string& key) {
  const auto row = rows.find(key);
  if (row == rows.end()) return std::nullopt;
  return row->second;
}

}  // namespace

class MemoryEngine::Connection final : public wal::Sequencer {
 public:
  Connection(MemoryEngine* engine, std::string node, uint64_t number)
      : engine_(engine), node_(std::move(node)), number_(number) {}
  ~Connection() override { engine_->Disconnect(number_); }

  absl::StatusOr<wal::Decision> Propose(const wal::Proposal& proposal, absl::Duration /*timeout*/) override {
    if (engine_->before_proposal_) engine_->before_proposal_(node_);
    return engine_->Propose(node_, proposal);
  }
  absl::StatusOr<std::vector<wal::SequencerRow>> Read(const wal::KeyRange& range, absl::Duration /*timeout*/) override {
    return engine_->Read(node_, range);
  }
  absl::Status AwaitChange(const std::string& key, const std::optional<std::string>& known,
                           absl::Duration timeout) override {
    return engine_->AwaitChange(node_, key, known, timeout);
  }
  absl::Status Announce(const std::string& key, const std::string& value, absl::Duration time_to_live) override {
    return engine_->Announce(number_, key, value, time_to_live);
  }
  absl::Status Withdraw(const std::string& key) override { return engine_->Withdraw(number_, key); }
  std::string Location() const override { return std::to_string(engine_->location_.load()); }

 private:
  MemoryEngine* const engine_;
  const std::string node_;
  const uint64_t number_;
};

std::unique_ptr<wal::Sequencer> MemoryEngine::Connect(const std::string& node) {
  const storage::MutexLock lock(&mutex_);
  const uint64_t number = ++connection_count_;
  connections_.emplace(number, node);
  return std::make_unique<Connection>(this, node, number);
}

void MemoryEngine::Disconnect(uint64_t connection) {
  const storage::MutexLock lock(&mutex_);
  const bool reaches = Reaches(connection);
  std::vector<wal::SequencerChange> taken_away;
  for (auto next = announcements_.begin(); next != announcements_.end();) {
    const auto announced = next++;
    if (announced->second.connection != connection) continue;
    announced->second.connection = 0;
    if (!reaches) continue;
    taken_away.push_back({announced->first, std::nullopt, ""});
    announcements_.erase(announced);
  }
  connections_.erase(connection);
  Change(taken_away);
}

// Faults.

void MemoryEngine::MeetNext(const std::string& node, ProposalFault fault) {
  const storage::MutexLock lock(&mutex_);
  nodes_[node].faults.push_back(fault);
}

void MemoryEngine::SetChances(const std::string& node, const FaultChances& chances) {
  const storage::MutexLock lock(&mutex_);
  nodes_[node].chances = chances;
}

void MemoryEngine::CutOff(const std::string& node) {
  const storage::MutexLock lock(&mutex_);
  RenewAnnouncements();
  nodes_[node].is_cut_off = true;
  changed_.SignalAll();
}

void MemoryEngine::Reconnect(const std::string& node) {
  const storage::MutexLock lock(&mutex_);
  nodes_[node].is_cut_off = false;
  RenewAnnouncements();
}

void MemoryEngine::SetReadAge(const std::string& node, size_t changes) {
  const storage::MutexLock lock(&mutex_);
  nodes_[node].read_age = changes;
}

void MemoryEngine::SetFull(bool is_full) {
  const storage::MutexLock lock(&mutex_);
  is_full_ = is_full;
  RenewAnnouncements();
}

size_t MemoryEngine::late_count() {
  const storage::MutexLock lock(&mutex_);
  return late_.size();
}

void MemoryEngine::Arrive(size_t index) {
  const storage::MutexLock lock(&mutex_);
  ArriveLocked(index);
}

void MemoryEngine::ArriveLocked(size_t index) {
  REPOTXN_DCHECK(index < late_.size());
  const auto arriving = late_.begin() + static_cast<std::ptrdiff_t>(index);
  const wal::Proposal proposal = std::move(*arriving);
  late_.erase(arriving);
  IgnoreBecause(Apply(proposal).status(), "nobody waits for the answer");
}

ProposalFault MemoryEngine::DrawFault(Node* node) {
  if (!node->faults.empty()) {
    const ProposalFault fault = node->faults.front();
    node->faults.pop_front();
    return fault;
  }
  const FaultChances& chances = node->chances;
  auto drawn = static_cast<int>(random_.Below(1000));
  for (const auto& [chance, fault] : {std::pair(chances.answer_lost, ProposalFault::kAnswerLost),
                                      std::pair(chances.lost, ProposalFault::kLost),
                                      std::pair(chances.delayed, ProposalFault::kDelayed),
                                      std::pair(chances.repeated, ProposalFault::kRepeated),
                                      std::pair(chances.echoed, ProposalFault::kEchoed)}) {
    if (drawn < chance) return fault;
    drawn -= chance;
  }
  return ProposalFault::kNone;
}

// Proposals and hints.

absl::StatusOr<wal::Decision> MemoryEngine::Propose(const std::string& node_name, const wal::Proposal& proposal) {
  REPOTXN_RETURN_IF_ERROR(wal::CheckProposal(proposal));
  const storage::MutexLock lock(&mutex_);
  Node& node = nodes_[node_name];
  if (!late_.empty() && random_.Below(1000) < static_cast<uint64_t>(node.chances.arrival)) {
    ArriveLocked(random_.Below(late_.size()));
  }
  if (node.is_cut_off) return Unknown();
  const ProposalFault fault = DrawFault(&node);
  if (fault == ProposalFault::kDelayed) late_.push_back(proposal);
  if (fault == ProposalFault::kDelayed || fault == ProposalFault::kLost) return Unknown();
  absl::StatusOr<wal::Decision> decision = Apply(proposal);
  if (fault == ProposalFault::kAnswerLost) return Unknown();
  if (fault == ProposalFault::kRepeated) return Apply(proposal);
  if (fault == ProposalFault::kEchoed) late_.push_back(proposal);
  return decision;
}

absl::StatusOr<wal::Decision> MemoryEngine::Apply(const wal::Proposal& proposal) {
  const auto is_put = [](const wal::SequencerChange& change) { return change.value.has_value(); };
  const bool has_put = std::any_of(proposal.changes.begin(), proposal.changes.end(), is_put);
  if (is_full_ && has_put) return absl::ResourceExhaustedError("the engine has no space left");
  wal::Decision decision;
  decision.is_applied =
      std::all_of(proposal.expectations.begin(), proposal.expectations.end(), [this](const wal::Expectation& expected) {
        mutex_.AssertHeld();
        return ValueOf(rows_, expected.key) == expected.value;
      });
  const size_t rows_before = rows_.size();
  if (decision.is_applied) Change(proposal.changes);
  if (rows_before > rows_.size() + largest_deletion_) largest_deletion_ = rows_before - rows_.size();
  for (const wal::KeyRange& range : proposal.reads) decision.reads.push_back(Answer(rows_, range));
  return decision;
}

void MemoryEngine::Change(const std::vector<wal::SequencerChange>& changes) {
  if (changes.empty()) return;
  Undo undo;
  for (const wal::SequencerChange& change : changes) {
    if (change.value.has_value()) {
      undo.emplace_back(change.key, ValueOf(rows_, change.key));
      rows_[change.key] = *change.value;
      continue;
    }
    const auto [first, last] = Find(rows_, change.key, change.end);
    for (auto row = first; row != last; ++row) undo.emplace_back(row->first, row->second);
    rows_.erase(first, last);
  }
  past_.push_back(std::move(undo));
  if (past_.size() > kPastMax) past_.pop_front();
  changed_.SignalAll();
}

absl::StatusOr<std::vector<wal::SequencerRow>> MemoryEngine::Read(const std::string& node_name,
                                                                  const wal::KeyRange& range) {
  if (range.begin.empty()) return absl::InvalidArgumentError("a range begins with an empty key");
  const storage::MutexLock lock(&mutex_);
  const Node& node = nodes_[node_name];
  if (node.is_cut_off) return Unknown();
  const auto [first, last] = Find(rows_, range.begin, range.end);
  keys_visited_ += static_cast<size_t>(std::distance(first, last));
  size_t age = node.read_age;
  if (random_.Below(1000) < static_cast<uint64_t>(node.chances.stale_read)) age += random_.Below(past_.size() + 1);
  age = std::min(age, past_.size());
  if (age == 0) return Answer(rows_, range);
  Rows rows = rows_;
  for (auto undo = past_.rbegin(); undo != past_.rbegin() + static_cast<std::ptrdiff_t>(age); ++undo) {
    for (const auto& [key, value] : *undo) {
      if (value.has_value()) {
        rows[key] = *value;
      } else {
        rows.erase(key);
      }
    }
  }
  return Answer(rows, range);
}

absl::Status MemoryEngine::AwaitChange(const std::string& node, const std::string& key,
                                       const std::optional<std::string>& known, absl::Duration timeout) {
  if (waiting_ == Waiting::kNever) {
    const storage::MutexLock lock(&mutex_);
    return nodes_[node].is_cut_off ? Unknown() : absl::OkStatus();
  }
  storage::Clock* const clock = storage::Clock::System();
  const absl::Duration deadline = clock->Monotonic() + timeout;
  const storage::MutexLock lock(&mutex_);
  while (!nodes_[node].is_cut_off) {
    const absl::Duration rest = deadline - clock->Monotonic();
    if (ValueOf(rows_, key) != known || rest <= absl::ZeroDuration()) return absl::OkStatus();
    changed_.WaitFor(&mutex_, rest);
  }
  return Unknown();
}

// Announcements.

bool MemoryEngine::Reaches(uint64_t connection) {
  const auto found = connections_.find(connection);
  return found != connections_.end() && !nodes_[found->second].is_cut_off;
}

absl::Status MemoryEngine::Announce(uint64_t connection, const std::string& key, const std::string& value,
                                    absl::Duration time_to_live) {
  REPOTXN_RETURN_IF_ERROR(wal::CheckProposal({{}, {{key, value, ""}}, {}}));
  const storage::MutexLock lock(&mutex_);
  announcements_[key] = {connection, value, time_to_live, now_};
  if (!Reaches(connection) || is_full_) return Unknown();
  Change({{key, value, ""}});
  return absl::OkStatus();
}

absl::Status MemoryEngine::Withdraw(uint64_t connection, const std::string& key) {
  const storage::MutexLock lock(&mutex_);
  const auto announced = announcements_.find(key);
  if (announced == announcements_.end() || announced->second.connection != connection) return absl::OkStatus();
  if (!Reaches(connection)) {
    announced->second.connection = 0;
    return Unknown();
  }
  announcements_.erase(announced);
  Change({{key, std::nullopt, ""}});
  return absl::OkStatus();
}

void MemoryEngine::RenewAnnouncements() {
  std::vector<wal::SequencerChange> changes;
  for (auto next = announcements_.begin(); next != announcements_.end();) {
    const auto announced = next++;
    const auto& [key, announcement] = *announced;
    if (Reaches(announcement.connection)) {
      announced->second.seen = now_;
      if (!is_full_ && ValueOf(rows_, key) != announcement.value) changes.push_back({key, announcement.value, ""});
    } else if (now_ - announcement.seen >= announcement.time_to_live) {
      if (rows_.count(key) > 0) changes.push_back({key, std::nullopt, ""});
      if (announcement.connection == 0) announcements_.erase(announced);
    }
  }
  Change(changes);
}

void MemoryEngine::AdvanceTime(absl::Duration by) {
  const storage::MutexLock lock(&mutex_);
  now_ += by;
  RenewAnnouncements();
}

// Backups.

std::shared_ptr<const MemoryEngine::Backup> MemoryEngine::TakeBackup() {
  const storage::MutexLock lock(&mutex_);
  auto backup = std::make_shared<Backup>();
  backup->rows = rows_;
  for (const auto& [key, announcement] : announcements_) backup->announced.emplace(key, announcement.time_to_live);
  return backup;
}

void MemoryEngine::Restore(const Backup& backup) {
  const storage::MutexLock lock(&mutex_);
  rows_ = backup.rows;
  past_.clear();
  for (const auto& [key, time_to_live] : backup.announced) {
    announcements_.try_emplace(key, Announcement{0, "", time_to_live, now_});
  }
  RenewAnnouncements();
  changed_.SignalAll();
}

MemoryEngine::Rows MemoryEngine::rows() {
  const storage::MutexLock lock(&mutex_);
  return rows_;
}

}  // namespace repotxn::testing
