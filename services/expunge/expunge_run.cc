#include "services/expunge/expunge_run.h"

#include <algorithm>
#include <iterator>
#include <map>
#include <ranges>
#include <set>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/strings/str_cat.h"
#include "services/expunge/fork_network.h"
#include "services/expunge/reached_objects.h"
#include "services/replica/other_nodes.h"
#include "storage/base/check.h"
#include "storage/base/sync.h"
#include "storage/status_macros.h"
#include "txn/format/layout.h"
#include "txn/state/file_hold.h"

namespace repotxn::txn::expunge {
namespace {

// A repack keeps what a concurrent push refers to, and the next survey includes that.
constexpr int kRemovalRoundsMin = 3;
// Even without any wait, a cluster needs a round each to commit an entry, to report checkpoints,
// and to trim.
constexpr int kSweepRoundsMin = 4;
constexpr absl::Duration kFirstPause = absl::Milliseconds(20);
constexpr absl::Duration kLongestPause = absl::Seconds(2);
// A checkpoint is silent.
constexpr absl::Duration kStepTimeout = absl::Minutes(1);

class ExpungeRun {
 public:
  ExpungeRun(const StoreParts& parts, NodeSweeper& sweeper, NodeRequest request,
             const ExpungeOptions& options)
      : parts_(parts),
        sweeper_(sweeper),
        request_(std::move(request)),
        options_(options),
        limit_{.cancellation = options.cancellation} {}

  absl::StatusOr<ExpungeReport> Run() {
    REPOTXN_ASSIGN_OR_RETURN(noted_, ReadReachedNote(parts_, named_));
    survey_.reached = noted_;
    REPOTXN_RETURN_IF_ERROR(Survey());
    WarnAboutNames();
    if (!options_.dry_run && survey_.holders.empty()) {
      REPOTXN_RETURN_IF_ERROR(AskAll(Step::kRenewLog));
      REPOTXN_RETURN_IF_ERROR(MakeRoomForDownloads());
      REPOTXN_RETURN_IF_ERROR(Remove());
    }
    if (options_.dry_run || !survey_.holders.empty()) {
      REPOTXN_RETURN_IF_ERROR(Look());
    } else {
      REPOTXN_RETURN_IF_ERROR(Sweep());
    }
    REPOTXN_RETURN_IF_ERROR(ListBackups());
    if (!options_.dry_run && report_.is_gone && report_.backups.empty() &&
        report_.are_backups_searched) {
      REPOTXN_RETURN_IF_ERROR(Note({}));
    }
    REPOTXN_DCHECK(report_.is_gone || options_.dry_run || !report_.holders.empty());
    return std::move(report_);
  }

 private:
  using Kind = ExpungeHolder::Kind;

  // Paces a loop that goes on for at least `rounds_min` rounds, and until it has waited long
  // enough.
  class Patience {
   public:
    Patience(const ExpungeRun* run, int rounds_min) : run_(run), rounds_left_(rounds_min) {}

    bool PauseForNextRound() {
      const absl::Duration left = end_ - storage::MonotonicNow();
      if (--rounds_left_ <= 0 && left <= absl::ZeroDuration()) return false;
      storage::Mutex mutex(storage::MutexRank::kLeaf);
      storage::CondVar woken;
      const storage::CancellationWaker waker(run_->limit_, &mutex, &woken);
      const storage::MutexLock lock(&mutex);
      if (run_->limit_.Check().ok()) woken.WaitFor(&mutex, std::clamp(left, kFirstPause, pause_));
      pause_ = std::min(2 * pause_, kLongestPause);
      return true;
    }

   private:
    const ExpungeRun* const run_;
    int rounds_left_;
    const absl::Duration end_ = storage::MonotonicNow() + run_->options_.wait;
    absl::Duration pause_ = kFirstPause;
  };

  absl::Status Survey() {
    storage::ReportProgress(options_.progress, {"searching the fork network"});
    Patience patience(this, kRemovalRoundsMin);
    absl::StatusOr<NetworkSurvey> survey;
    // The purge of a member aborts a survey.
    do {
      survey = SurveyForkNetwork(parts_, request_.repository, named_, survey_.reached,
                                 options_.cancellation);
    } while (absl::IsAborted(survey.status()) && patience.PauseForNextRound());
    if (absl::IsAborted(survey.status()))
      return absl::UnavailableError("a repository of the fork network is being purged; try again");
    REPOTXN_ASSIGN_OR_RETURN(survey_, std::move(survey));
    std::vector<ObjectId> all;
    std::ranges::merge(named_, survey_.reached, std::back_inserter(all));
    SetSearched(std::move(all));
    return absl::OkStatus();
  }

  // Chooses the objects that the nodes, the bucket and the backups are searched for.
  void SetSearched(std::vector<ObjectId> objects) {
    if (objects == request_.objects) return;
    bucket_ = {objects};
    request_.objects = std::move(objects);
  }

  absl::Status Note(const std::vector<ObjectId>& reached) {
    if (reached == noted_) return absl::OkStatus();
    noted_ = reached;
    return WriteReachedNote(parts_, named_, reached);
  }

  void WarnAboutNames() {
    for (const ObjectId& oid : survey_.absent) {
      report_.warnings.push_back(
          absl::StrCat("no repository of the fork network has ", oid.ToHex()));
    }
  }

  // The renewal has added a log file, in the space that evicted members need. The old one can go
  // once an entry is in the new one.
  absl::Status MakeRoomForDownloads() {
    if (parts_.state->gate() == nullptr || survey_.targets.empty()) return absl::OkStatus();
    REPOTXN_RETURN_IF_ERROR(CommitEmptyEntry());
    return sweeper_.FreeFiles().status();
  }

  absl::Status Repack(const NetworkSurvey::Target& target) {
    storage::ReportProgress(options_.progress, {"repacking " + target.member.row.path});
    HousekeepingRun run;
    run.tasks = {HousekeepingTask::kRepack, HousekeepingTask::kIndexes};
    if (target.has_loose_objects) run.tasks.push_back(HousekeepingTask::kMergePacks);
    run.cancellation = options_.cancellation;
    run.expire_now = target.objects;
    REPOTXN_ASSIGN_OR_RETURN(const auto results, parts_.housekeeper->Run(target.member.id, run));
    absl::Status status;
    for (const TaskResult& result : results) {
      // Indexes are an optimization, and housekeeping tries again.
      if (result.task != HousekeepingTask::kIndexes) status.Update(result.status);
    }
    return status;
  }

  absl::Status Remove() {
    std::map<std::string, int64_t> removed;
    Patience patience(this, kRemovalRoundsMin);
    while (!survey_.targets.empty() && survey_.holders.empty()) {
      REPOTXN_RETURN_IF_ERROR(Note(survey_.reached));
      bool is_hopeless = false;
      const std::vector<NetworkSurvey::Target> targets = std::move(survey_.targets);
      for (const NetworkSurvey::Target& target : targets) {
        const absl::Status& status = repacks_[target.member.id] = Repack(target);
        REPOTXN_RETURN_IF_ERROR(limit_.Check());
        REPOTXN_RETURN_IF_ERROR(parts_.pipeline->refusal());
        is_hopeless |= !status.ok() && !absl::IsAborted(status);
      }
      REPOTXN_RETURN_IF_ERROR(Survey());
      for (const NetworkSurvey::Target& target : targets) {
        const auto left = std::ranges::find(survey_.targets, target.member.id,
                                            [](const auto& each) { return each.member.id; });
        if (left == survey_.targets.end())
          removed[target.member.row.path] += std::ssize(target.objects);
      }
      if (is_hopeless || survey_.targets.empty() || !patience.PauseForNextRound()) break;
    }
    for (const auto& [path, count] : removed) report_.removals.push_back({path, count});
    return absl::OkStatus();
  }

  // While a search runs, an old transaction can copy from a replaced pack that the search has yet
  // to reach, to a place that it has passed. A search that finds nothing thus proves only that
  // those packs are gone, and the next one meets any such copy.
  absl::Status SearchAndConfirm(absl::FunctionRef<absl::Status()> search) {
    REPOTXN_RETURN_IF_ERROR(search());
    return IsNothingFound() ? search() : absl::OkStatus();
  }

  bool IsNothingFound() const {
    return holders_.empty() && survey_.holders.empty() && survey_.targets.empty();
  }

  absl::Status LookOnce() {
    Patience patience(this, /*rounds_min=*/1);
    request_.lsn = parts_.state->committed_lsn();
    // A node that is up needs a moment to apply the newest entry.
    for (int round = 0; round < 2 * kSweepRoundsMin; ++round) {
      REPOTXN_RETURN_IF_ERROR(AskAll(Step::kLook));
      if (answers_.size() == nodes_.size() || !patience.PauseForNextRound()) break;
    }
    return SearchBucket(/*deletes=*/false);
  }

  bool IsOutsider(const ExpungeHolder& holder) const {
    return holder.kind == Kind::kRepository &&
           std::ranges::none_of(survey_.members,
                                [&](const auto& member) { return member.row.path == holder.name; });
  }

  // An unrelated repository may well have one of the reached files, such as a licence. It is a
  // holder only if it has a named object, and its backups count only then.
  absl::Status ExcuseOutsiders() {
    const auto is_outsider = [this](const ExpungeHolder& holder) { return IsOutsider(holder); };
    if (request_.objects == named_ || std::ranges::none_of(holders_, is_outsider))
      return absl::OkStatus();
    const std::vector<ExpungeHolder> before = std::move(holders_);
    SetSearched(named_);
    REPOTXN_RETURN_IF_ERROR(LookOnce());
    for (const ExpungeHolder& holder : before) {
      const auto is_found_again = [&](const ExpungeHolder& each) {
        return each.kind == holder.kind && each.name == holder.name;
      };
      if (std::ranges::any_of(holders_, is_found_again)) continue;
      if (!IsOutsider(holder)) {
        holders_.push_back(holder);
        continue;
      }
      report_.warnings.push_back(
          absl::StrCat(holder.name,
                       " is outside the fork network, and keeps its own copy of some of the files "
                       "of the named objects"));
    }
    return absl::OkStatus();
  }

  // Reports the holders that a removal would leave.
  absl::Status Look() {
    REPOTXN_RETURN_IF_ERROR(SearchAndConfirm([this] { return LookOnce(); }));
    REPOTXN_RETURN_IF_ERROR(ExcuseOutsiders());
    report_.is_gone = IsNothingFound();
    std::erase_if(holders_, [this](const ExpungeHolder& holder) {
      return (holder.kind == Kind::kLog && !survey_.targets.empty()) || IsAboutTarget(holder);
    });
    report_.holders = survey_.holders;
    for (const ExpungeHolder& holder : holders_) {
      // A node reports a deleted fork as it does any deleted repository.
      const auto is_same = [&](const ExpungeHolder& known) {
        return known.detail == holder.detail;
      };
      if (std::ranges::none_of(survey_.holders, is_same)) report_.holders.push_back(holder);
    }
    if (!options_.dry_run) return absl::OkStatus();
    for (const NetworkSurvey::Target& target : survey_.targets)
      report_.removals.push_back({target.member.row.path, std::ssize(target.objects)});
    return absl::OkStatus();
  }

  absl::Status SweepOnce() {
    REPOTXN_RETURN_IF_ERROR(AskAll(Step::kSweep));
    return SearchBucket(/*deletes=*/true);
  }

  absl::Status Sweep() {
    request_.lsn = parts_.state->committed_lsn();
    Patience patience(this, kSweepRoundsMin);
    const auto may_pass = [](const ExpungeHolder& holder) {
      return holder.kind != Kind::kRepository &&
             !(holder.kind == Kind::kFile && holder.name.starts_with(layout::LostFound().text()));
    };
    do {
      storage::ReportProgress(options_.progress, {"deleting old packs and log files"});
      REPOTXN_RETURN_IF_ERROR(SearchAndConfirm([this] { return SweepOnce(); }));
      if (std::ranges::any_of(answers_, &NodeAnswer::awaits_entry))
        REPOTXN_RETURN_IF_ERROR(CommitEmptyEntry());
    } while (std::ranges::any_of(holders_, may_pass) && patience.PauseForNextRound());
    REPOTXN_RETURN_IF_ERROR(ExcuseOutsiders());

    std::erase_if(holders_, [this](const ExpungeHolder& holder) { return IsAboutTarget(holder); });
    for (const NetworkSurvey::Target& target : survey_.targets) {
      const absl::Status& status = repacks_[target.member.id];
      report_.holders.push_back({Kind::kRepository, target.member.row.path,
                                 status.ok()
                                     ? "other objects there or in a fork still refer to them"
                                     : absl::StrCat("its repack failed: ", status.message())});
    }
    report_.holders.insert(report_.holders.end(), holders_.begin(), holders_.end());
    report_.is_gone = report_.holders.empty();
    return absl::OkStatus();
  }

  // Adds to holders_. A round retires the old packs, and the next finds them behind the checkpoint
  // of every node.
  absl::Status SearchBucket(bool deletes) {
    const absl::Status searched = parts_.cache->Search(&bucket_, deletes, options_.cancellation);
    REPOTXN_RETURN_IF_ERROR(limit_.Check());
    if (!searched.ok())
      holders_.push_back({Kind::kFile, "in the bucket", std::string(searched.message())});
    // A removal would delete these.
    const Kind kind = deletes || survey_.targets.empty() ? Kind::kFile : Kind::kLog;
    for (const auto& [object, obstacle] : bucket_.left) {
      if (obstacle.empty()) {
        holders_.push_back(
            {kind, object, "it stays in the bucket until no reader, backup or node can need it"});
      } else {
        holders_.push_back({Kind::kFile, object, obstacle});
      }
    }
    // The packs that the removal would replace are not retired yet.
    if (!bucket_.obstacle.empty() && !deletes && !survey_.targets.empty())
      WarnOnce("copies in the bucket may stay: " + bucket_.obstacle);
    for (const RepositoryId& id : bucket_.repositories) {
      REPOTXN_ASSIGN_OR_RETURN(
          const auto row, parts_.state->RowOf(id, ScopedSnapshot(parts_.state->registry()).lsn()));
      if (!row || std::ranges::count(holders_, row->path, &ExpungeHolder::name) > 0) continue;
      holders_.push_back({Kind::kRepository, row->path,
                          row->is_removed() ? DeletedForkHolder(id, *row).detail
                                            : "it has its own copy; run an expunge there too"});
    }
    for (const std::string& prefix : std::exchange(bucket_.other_prefixes, {})) {
      WarnOnce(absl::StrCat(prefix,
                            " was not searched: it belongs to another store, or to this one before "
                            "a restore or detachment"));
    }
    return absl::OkStatus();
  }

  void WarnOnce(std::string warning) {
    if (!std::ranges::contains(report_.warnings, warning))
      report_.warnings.push_back(std::move(warning));
  }

  absl::Status CommitEmptyEntry() {
    const ScopedSnapshot snapshot(parts_.state->registry());
    return parts_.pipeline->CommitOwn(parts_.pipeline->NewOwnManifest(), snapshot.lsn()).status;
  }

  absl::Status ListBackups() {
    storage::ReportProgress(options_.progress, {"searching the backups"});
    REPOTXN_RETURN_IF_ERROR(AskAll(Step::kListBackups));
    if (options_.backup_directory != parts_.backups->directory())
      SearchBackupDirectory(options_.backup_directory, request_.objects, Pace(),
                            &answers_.emplace_back());
    REPOTXN_RETURN_IF_ERROR(limit_.Check());
    report_.are_backups_searched = holders_.empty();
    for (const NodeAnswer& answer : answers_) {
      for (const std::string& backup : answer.backups) {
        if (!std::ranges::contains(report_.backups, backup)) report_.backups.push_back(backup);
      }
      for (const std::string& warning : answer.warnings) WarnOnce(warning);
      report_.are_backups_searched &= answer.warnings.empty();
    }
    for (const ExpungeHolder& node : holders_)
      WarnOnce(absl::StrCat("the backups of node ", node.name, " were not searched"));
    return absl::OkStatus();
  }

  bool IsAboutTarget(const ExpungeHolder& holder) const {
    return holder.kind == Kind::kRepository &&
           std::ranges::any_of(survey_.targets, [&](const auto& target) {
             return target.member.row.path == holder.name;
           });
  }

  static bool IsSame(const ExpungeHolder& a, const ExpungeHolder& b) {
    return std::tie(a.kind, a.name, a.detail) == std::tie(b.kind, b.name, b.detail);
  }

  FileSearch::Pace Pace() const {
    return [this] { return limit_.Check(); };
  }

  // This node comes first, so that the others see what it has trimmed. Nodes that are joining
  // count.
  absl::Status ListNodes() {
    nodes_ = {wal::NodeName()};
    if (parts_.replica == nullptr) return absl::OkStatus();
    wal::SequencedReplicator& log = *parts_.replica->log();
    REPOTXN_ASSIGN_OR_RETURN(const auto others, ReadOtherNodes(log));
    nodes_ = {log.self()};
    nodes_.insert(nodes_.end(), others.begin(), others.end());
    return absl::OkStatus();
  }

  absl::StatusOr<NodeAnswer> Ask(const wal::NodeName& node, const NodeRequest& request) {
    if (node == nodes_.front()) return sweeper_.Run(request, Pace());
    // A commit may reach more objects than fit into one request.
    NodeRequest part = request;
    NodeAnswer all;
    for (const auto objects : request.objects | std::views::chunk(kExpungedObjectsMax)) {
      part.objects.assign(objects.begin(), objects.end());
      REPOTXN_ASSIGN_OR_RETURN(const NodeAnswer answer, CallNode(node, part));
      all.awaits_entry |= answer.awaits_entry;
      std::ranges::copy(answer.holders, std::back_inserter(all.holders));
      std::ranges::copy(answer.backups, std::back_inserter(all.backups));
      std::ranges::copy(answer.warnings, std::back_inserter(all.warnings));
      if (part.step == Step::kRenewLog) break;
    }
    return all;
  }

  absl::StatusOr<NodeAnswer> CallNode(const wal::NodeName& node, const NodeRequest& request) {
    const auto answer = parts_.link->Call(
        node, kExpungeMethod, EncodeNodeRequest(request), {},
        [this](absl::string_view) { return limit_.Check(); }, kStepTimeout);
    REPOTXN_RETURN_IF_ERROR(answer.status());
    return DecodeNodeAnswer(*answer);
  }

  // A node that has missed an earlier step does it first. Without its own renewal, this run would
  // rely on that of an earlier one.
  absl::StatusOr<NodeAnswer> AskInOrder(const wal::NodeName& node, Step step) {
    if (step == Step::kSweep && !renewed_.contains(node))
      REPOTXN_RETURN_IF_ERROR(AskFor(node, Step::kRenewLog).status());
    return AskFor(node, step == Step::kSweep && !swept_.contains(node) ? Step::kFirstSweep : step);
  }

  absl::StatusOr<NodeAnswer> AskFor(const wal::NodeName& node, Step step) {
    request_.step = step;
    absl::StatusOr<NodeAnswer> answer = Ask(node, request_);
    if (answer.ok() && step == Step::kRenewLog) renewed_.insert(node);
    if (answer.ok() && step == Step::kFirstSweep) swept_.insert(node);
    return answer;
  }

  // Sets answers_ and holders_. A node that fails is a holder, unless it is the only one.
  absl::Status AskAll(Step step) {
    REPOTXN_RETURN_IF_ERROR(ListNodes());
    answers_.clear();
    holders_.clear();
    for (const wal::NodeName& node : nodes_) {
      absl::StatusOr<NodeAnswer> answer = AskInOrder(node, step);
      REPOTXN_RETURN_IF_ERROR(limit_.Check());
      const std::string name = node.plain().text();
      if (!answer.ok()) {
        // A later sweep renews a log that was too busy.
        if (node.IsNone() && !absl::IsAborted(answer.status())) return answer.status();
        holders_.push_back({Kind::kNode, name, std::string(answer.status().message())});
        continue;
      }
      for (const ExpungeHolder& holder : answer->holders) {
        auto known =
            std::ranges::find_if(holders_, [&](const auto& each) { return IsSame(each, holder); });
        if (known == holders_.end()) known = holders_.insert(known, holder);
        if (!name.empty() && (known->nodes.empty() || known->nodes.back() != name))
          known->nodes.push_back(name);
      }
      answers_.push_back(*std::move(answer));
    }
    return absl::OkStatus();
  }

  const StoreParts& parts_;
  NodeSweeper& sweeper_;
  NodeRequest request_;
  const ExpungeOptions& options_;
  const storage::WaitLimit limit_;
  const std::vector<ObjectId> named_ = request_.objects;
  std::vector<ObjectId> noted_;  // As ReadReachedNote() would return them.
  NetworkSurvey survey_;
  cache::BucketSearch bucket_{request_.objects};
  std::map<RepositoryId, absl::Status> repacks_;  // The last result of each.
  std::set<wal::NodeName> renewed_, swept_;
  // Of the last step that the nodes were asked for.
  std::vector<wal::NodeName> nodes_;
  std::vector<NodeAnswer> answers_;
  std::vector<ExpungeHolder> holders_;
  ExpungeReport report_;
};

}  // namespace

absl::StatusOr<ExpungeReport> RunExpunge(const StoreParts& parts, NodeSweeper& sweeper,
                                         NodeRequest request, const ExpungeOptions& options) {
  return ExpungeRun(parts, sweeper, std::move(request), options).Run();
}

}  // namespace repotxn::txn::expunge
