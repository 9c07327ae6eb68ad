#include "cluster/etcd/etcd_sequencer.h"

#include <algorithm>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "cluster/etcd/etcd_announcer.h"
#include "cluster/etcd/etcd_client.h"
#include "cluster/etcd/etcd_messages.h"
#include "storage/clock.h"
#include "storage/status_macros.h"
#include "wal/replicated/proposal_check.h"

namespace repotxn::cluster {
namespace {

// For what has no time limit of its own.
constexpr absl::Duration kDefaultTimeout = absl::Seconds(5);

// What one member of the cluster held at one moment.
class MemberView {
 public:
  MemberView(EtcdClient* client, size_t member) : client_(client), member_(member) {}

  absl::StatusOr<std::vector<wal::SequencerRow>> Rows(const wal::KeyRange& range) {
    etcdserverpb::RangeRequest request = EncodeRange(range);
    request.set_revision(revision_);
    REPOTXN_ASSIGN_OR_RETURN(auto response, client_->RangeAt(member_, request, kDefaultTimeout));
    if (revision_ == 0) revision_ = response.header().revision();
    return DecodeRows(std::move(response));
  }
  // Whether `key` has this value; none: whether [key, end) is empty.
  absl::StatusOr<bool> Shows(const std::string& key, const std::string& end, const std::optional<std::string>& value) {
    REPOTXN_ASSIGN_OR_RETURN(const auto rows, Rows({key, end, /*limit=*/1}));
    return value.has_value() ? !rows.empty() && rows.front().value == *value : rows.empty();
  }

 private:
  EtcdClient* const client_;
  const size_t member_;
  int64_t revision_ = 0;  // 0: that of the first look
};

// What became of a proposal to which a member said "no space".
//
// etcd says so before it has looked at a transaction, and also when it has applied one and found that the database
// passed its quota meanwhile; with several writers that is the rule. In the second case the member that answered had
// applied it, and shows that: all its changes, or at least that an expectation does not hold any more. All changes
// there: the answer is that to a second sending (Q2). Nothing of it there: `refusal`, which says "not applied". Any
// other error: unknown.
absl::StatusOr<wal::Decision> JudgeRefusal(const wal::Proposal& proposal, const absl::Status& refusal,
                                           const EtcdClient::Route& route, EtcdClient* client) {
  MemberView view(client, route.member);
  bool is_there = !proposal.changes.empty();
  for (size_t i = 0; is_there && i < proposal.changes.size(); ++i) {
    const wal::SequencerChange& change = proposal.changes[i];
    REPOTXN_ASSIGN_OR_RETURN(is_there, view.Shows(change.key, change.end, change.value));
  }
  wal::Decision decision;
  for (size_t i = 0; is_there && i < proposal.reads.size(); ++i) {
    REPOTXN_ASSIGN_OR_RETURN(decision.reads.emplace_back(), view.Rows(proposal.reads[i]));
  }
  if (is_there) return decision;
  // An earlier sending may still arrive, and find space.
  if (!route.was_direct) {
    return absl::UnavailableError("an earlier attempt to send the proposal may still be applied");
  }
  for (const wal::Expectation& expected : proposal.expectations) {
    REPOTXN_ASSIGN_OR_RETURN(const bool holds, view.Shows(expected.key, "", expected.value));
    if (!holds) return absl::UnavailableError("the proposal may have been applied and then overwritten");
  }
  return refusal;
}

absl::StatusOr<wal::Decision> Decide(const wal::Proposal& proposal, absl::Duration timeout, EtcdClient* client) {
  EtcdClient::Route route;
  absl::StatusOr<etcdserverpb::TxnResponse> response = client->Txn(EncodeProposal(proposal), timeout, &route);
  if (absl::IsResourceExhausted(response.status())) {
    absl::StatusOr<wal::Decision> judged = JudgeRefusal(proposal, response.status(), route, client);
    if (judged.ok() || absl::IsResourceExhausted(judged.status())) return judged;
    return absl::UnavailableError("etcd has no space left, and may have applied the proposal");
  }
  if (!response.ok()) return response.status();
  return DecodeDecision(proposal, *std::move(response));
}

}  // namespace

bool HasEtcdStaleReadFix(absl::string_view version) {
  const std::vector<absl::string_view> parts = absl::StrSplit(version, absl::ByAnyChar(".-+"));
  int major = 0;
  int minor = 0;
  int patch = 0;
  if (parts.size() < 3 || !absl::SimpleAtoi(parts[0], &major) ||
      !absl::SimpleAtoi(parts[1], &minor) || !absl::SimpleAtoi(parts[2], &patch)) {
    return false;
  }
  const int first_fixed = minor == 4 ? 42 : minor == 5 ? 28 : minor == 6 ? 9 : 0;
  // A candidate for the first release with the fix may still lack it.
  if (absl::StrContains(version, '-')) --patch;
  return major > 3 || (major == 3 && minor >= 4 && patch >= first_fixed);
}

absl::StatusOr<std::unique_ptr<EtcdSequencer>> EtcdSequencer::Create(const EtcdOptions& options) {
  REPOTXN_RETURN_IF_ERROR(CheckEtcdOptions(options));
  return std::unique_ptr<EtcdSequencer>(new EtcdSequencer(options));
}

EtcdSequencer::EtcdSequencer(const EtcdOptions& options)
    : prefix_(options.prefix),
      endpoints_(options.endpoints.size()),
      client_(std::make_unique<EtcdClient>(options)),
      announcer_(std::make_unique<EtcdAnnouncer>(client_.get())) {}
EtcdSequencer::~EtcdSequencer() = default;

absl::StatusOr<wal::Decision> EtcdSequencer::Propose(const wal::Proposal& proposal, absl::Duration timeout) {
  REPOTXN_RETURN_IF_ERROR(wal::CheckProposal(proposal));
  absl::StatusOr<wal::Decision> decision = Decide(prefix_.Apply(proposal), timeout, client_.get());
  if (!decision.ok()) return Explain(decision.status());
  for (size_t i = 0; i < proposal.reads.size(); ++i) prefix_.Remove(proposal.reads[i], &decision->reads[i]);
  return decision;
}

absl::StatusOr<std::vector<wal::SequencerRow>> EtcdSequencer::Read(const wal::KeyRange& range, absl::Duration timeout) {
  auto response = client_->Range(EncodeRange(prefix_.Apply(range)), timeout);
  if (!response.ok()) return Explain(response.status());
  std::vector<wal::SequencerRow> rows = DecodeRows(*std::move(response));
  prefix_.Remove(range, &rows);
  return rows;
}

absl::StatusOr<std::vector<std::vector<wal::SequencerRow>>> EtcdSequencer::ReadMany(const std::vector<wal::KeyRange>& ranges,
                                                                                    absl::Duration timeout) {
  etcdserverpb::TxnRequest request;
  for (const wal::KeyRange& range : ranges) {
    *request.add_success()->mutable_request_range() = EncodeRange(prefix_.Apply(range));
  }
  auto response = client_->Txn(request, timeout, nullptr);
  // Above its quota, etcd before 3.4.20 and 3.5.7 refuses even a transaction that only reads.
  if (absl::IsResourceExhausted(response.status())) return Sequencer::ReadMany(ranges, timeout);
  if (!response.ok()) return Explain(response.status());
  if (response->responses_size() != request.success_size()) {
    return absl::UnavailableError("etcd response does not match the request");
  }
  std::vector<std::vector<wal::SequencerRow>> reads;
  for (etcdserverpb::ResponseOp& read : *response->mutable_responses()) {
    reads.push_back(DecodeRows(std::move(*read.mutable_response_range())));
    prefix_.Remove(ranges[reads.size() - 1], &reads.back());
  }
  return reads;
}

absl::StatusOr<std::vector<std::vector<wal::SequencerRow>>> EtcdSequencer::ReadCurrent(const std::vector<wal::KeyRange>& ranges,
                                                                                       absl::Duration timeout) {
  return are_reads_current_ ? ReadMany(ranges, timeout) : Sequencer::ReadCurrent(ranges, timeout);
}

absl::Status EtcdSequencer::CheckAccess(const std::string& key, absl::Duration timeout) {
  const absl::Status status = client_->Range(EncodeRange({prefix_.Apply(key), "", 0}), timeout).status();
  return {status.code(), Explain(status).message()};
}

absl::Duration EtcdSequencer::latency() const { return client_->latency(); }
EtcdIdentity* EtcdSequencer::identity() { return client_->identity(); }

std::string EtcdSequencer::Location() const {
  const EtcdIdentity& ids = *client_->identity();
  return absl::StrCat(absl::Hex(ids.bound() != 0 ? ids.bound() : ids.seen()), " ", prefix_.text());
}

absl::Status EtcdSequencer::Explain(const absl::Status& status) const {
  if (!absl::IsPermissionDenied(status)) return status;
  if (!absl::StrContains(status.message(), "permission denied")) return absl::UnavailableError(status.message());
  return absl::UnavailableError(absl::StrCat(status.message(), ": it needs readwrite on the key prefix ", prefix_.text()));
}

absl::Status EtcdSequencer::AwaitChange(const std::string& key, const std::optional<std::string>& known,
                                        absl::Duration timeout) {
  storage::Clock* const clock = storage::Clock::System();
  const absl::Duration deadline = clock->Monotonic() + timeout;
  auto response = client_->Range(EncodeRange({prefix_.Apply(key), "", 0}), timeout);
  if (!response.ok()) return Explain(response.status());
  // Every change behind what was read, so that none between the read and the watch is lost.
  const int64_t next_revision = response->header().revision() + 1;
  const std::vector<wal::SequencerRow> rows = DecodeRows(*std::move(response));
  if (rows.empty() ? known.has_value() : rows.front().value != known) return absl::OkStatus();
  const absl::Duration rest = deadline - clock->Monotonic();
  if (rest <= absl::ZeroDuration()) return absl::OkStatus();
  return Explain(client_->AwaitEvent(prefix_.Apply(key), next_revision, rest));
}

absl::StatusOr<std::unique_ptr<RowWatch>> EtcdSequencer::Watch(const wal::KeyRange& range, absl::Duration timeout) {
  const wal::KeyRange moved = prefix_.Apply(range);
  auto watch = client_->WatchPuts(moved.begin, moved.end, timeout);
  if (!watch.ok()) return Explain(watch.status());
  return prefix_.Remove(range, *std::move(watch));
}

absl::Status EtcdSequencer::Announce(const std::string& key, const std::string& value, absl::Duration time_to_live) {
  // What etcd would refuse for ever must not stand in the way of the other rows.
  REPOTXN_RETURN_IF_ERROR(wal::CheckProposal({{}, {{key, value, ""}}, {}}));
  return announcer_->Announce(prefix_.Apply(key), value, time_to_live);
}

const EtcdContact& EtcdSequencer::contact() const { return announcer_->contact(); }

absl::Status EtcdSequencer::Withdraw(const std::string& key) { return Explain(announcer_->Withdraw(prefix_.Apply(key))); }

absl::StatusOr<SpaceUse> EtcdSequencer::Space() {
  const std::vector<etcdserverpb::StatusResponse> members = client_->AskMembers();
  // Any member may come to lead or to answer, so one that does not tell its version counts as old.
  const auto has_fix = [](const auto& member) { return HasEtcdStaleReadFix(member.version()); };
  are_reads_current_ = members.size() == endpoints_ && std::ranges::all_of(members, has_fix);
  if (members.empty()) return absl::UnavailableError("no etcd member is reachable");
  SpaceUse use;
  for (const etcdserverpb::StatusResponse& member : members) {
    use.file_bytes = std::max(use.file_bytes, member.dbsize());
    use.used_bytes = std::max(use.used_bytes, member.dbsizeinuse());
    use.revision = std::max(use.revision, member.header().revision());
    if (member.dbsizequota() > 0 && (use.quota_bytes == 0 || member.dbsizequota() < use.quota_bytes)) {
      use.quota_bytes = member.dbsizequota();
    }
  }
  for (const char* const alarm : {"CORRUPT", "NOSPACE"}) {
    const auto has_alarm = [alarm](const etcdserverpb::StatusResponse& member) {
      return std::any_of(member.errors().begin(), member.errors().end(),
                         [alarm](const std::string& error) { return absl::StrContains(error, alarm); });
    };
    if (std::any_of(members.begin(), members.end(), has_alarm)) use.alarms.emplace_back(alarm);
  }
  use.is_full = !use.alarms.empty() && use.alarms.back() == "NOSPACE";
  return use;
}

absl::StatusOr<int64_t> EtcdSequencer::Revision() {
  // Any read tells it. A user may be allowed to read only below the prefix.
  const wal::KeyRange range = prefix_.Apply(wal::KeyRange{"/repotxn/revision", "", 0});
  REPOTXN_ASSIGN_OR_RETURN(const auto response, client_->Range(EncodeRange(range), kDefaultTimeout));
  return response.header().revision();
}

absl::Status EtcdSequencer::CompactBehind(int64_t revisions) {
  // A user may lack the permission for either.
  const absl::StatusOr<SpaceUse> use = Space();
  REPOTXN_ASSIGN_OR_RETURN(const int64_t current, use.ok() ? absl::StatusOr<int64_t>(use->revision) : Revision());
  const int64_t revision = current - revisions;
  if (revision <= 0) return absl::OkStatus();
  const absl::Status status = client_->Compact(revision, kDefaultTimeout);
  // Out of range: somebody else was here, and went further.
  return absl::IsOutOfRange(status) ? absl::OkStatus() : status;
}

}  // namespace repotxn::cluster
