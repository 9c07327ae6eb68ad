#include "cluster/peers/member_directory.h"

#include <algorithm>
#include <set>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "cluster/base/reader_rows.h"
#include "storage/base/check.h"
#include "storage/base/unknown_outcome.h"
#include "storage/kv/metadata_store.h"
#include "storage/log.h"
#include "storage/status_macros.h"

namespace repotxn::cluster {
namespace {

constexpr absl::Duration kMemberTimeout = absl::Seconds(2);

// What is done is what was asked for.
absl::Status DoneOr(const absl::Status& changed) { return absl::IsAlreadyExists(changed) ? absl::OkStatus() : changed; }

absl::Status Refused(const wal::NodeName& node, absl::string_view why) {
  return absl::FailedPreconditionError(absl::StrCat("node ", node.text(), " ", why));
}

absl::StatusOr<wal::NodeName> FindIn(const wal::ReplicaRecord& record, const wal::NodeName& node) {
  for (const wal::NodeName& replica : record.replicas) {
    if (replica == node || replica.plain() == node) return replica;
  }
  return absl::NotFoundError(absl::StrCat("no member is named ", node.text(), "; the members are ", PlainNames(record.replicas)));
}

}  // namespace

std::string PlainNames(const std::vector<wal::NodeName>& nodes) {
  std::set<std::string> names;
  for (const wal::NodeName& node : nodes) names.insert(node.plain().text());
  return absl::StrJoin(names, ", ");
}

MemberDirectory::MemberDirectory(const NodeOptions& options, wal::NodeName self, wal::Sequencer* sequencer, GrpcPeerLink* link)
    : options_(options), self_(std::move(self)), keys_(options.store), sequencer_(sequencer), link_(link) {}

absl::Status MemberDirectory::Announce() {
  const NodeAddresses& own = options_.nodes.at(options_.self);
  return sequencer_->Announce(keys_.node(self_), absl::StrCat(own.peer, " ", own.url), options_.lease);
}

absl::Status MemberDirectory::Withdraw() { return sequencer_->Withdraw(keys_.node(self_)); }

absl::StatusOr<std::map<std::string, std::string>> MemberDirectory::RowsBelow(const std::string& prefix, absl::Duration timeout) {
  REPOTXN_ASSIGN_OR_RETURN(const auto rows, sequencer_->Read({prefix, storage::PrefixEnd(prefix), 0}, timeout));
  std::map<std::string, std::string> named;
  for (const wal::SequencerRow& row : rows) named[row.key.substr(prefix.size())] = row.value;
  return named;
}

absl::Status MemberDirectory::Learn() { return Learn(kMemberTimeout); }

absl::Status MemberDirectory::Learn(absl::Duration timeout) {
  REPOTXN_ASSIGN_OR_RETURN(const auto rows, RowsBelow(keys_.nodes(), timeout));
  std::map<wal::NodeName, NodeAddresses> announced, readers;
  for (const auto& [key, value] : rows) {
    absl::string_view text = key;
    const bool is_reader = absl::ConsumeSuffix(&text, kReaderKeySuffix);
    const auto name = wal::NodeName::Parse(text);
    const std::pair<std::string, std::string> addresses = absl::StrSplit(value, absl::MaxSplits(' ', 1));
    if (name.ok()) (is_reader ? readers : announced)[*name] = {addresses.first, addresses.second};
  }
  {
    const storage::MutexLock lock(&mutex_);
    announced_ = std::move(announced);
    readers_ = std::move(readers);
  }
  return UpdateLink();
}

void MemberDirectory::Remember(std::map<wal::NodeName, NodeAddresses> addresses) {
  {
    const storage::MutexLock lock(&mutex_);
    remembered_ = std::move(addresses);
  }
  // The link was created with the configured addresses, so it accepts at least those.
  const absl::Status updated = UpdateLink();
  REPOTXN_DCHECK(updated.ok());
}

absl::Status MemberDirectory::UpdateLink() {
  GrpcPeerLink::Addresses peers;
  {
    const storage::MutexLock lock(&mutex_);
    for (const auto& [name, addresses] : readers_) peers[name.plain()] = addresses.peer;
    for (const auto& [name, addresses] : remembered_) peers[name] = addresses.peer;
    for (const auto& [name, addresses] : announced_) peers[name.plain()] = addresses.peer;
  }
  GrpcPeerLink::Addresses configured;
  for (const auto& [name, addresses] : options_.nodes) configured[name] = peers[name] = addresses.peer;
  // One that says nonsense of itself is not to cut off the others.
  return link_->SetPeers(peers).ok() ? absl::OkStatus() : link_->SetPeers(configured);
}

std::optional<NodeAddresses> MemberDirectory::AddressesOf(const wal::NodeName& node) const {
  if (const auto known = options_.nodes.find(node.plain()); known != options_.nodes.end()) return known->second;
  const storage::MutexLock lock(&mutex_);
  if (const auto told = announced_.find(node); told != announced_.end()) return told->second;
  if (const auto told = readers_.find(node); told != readers_.end()) return told->second;
  const auto last = remembered_.find(node.plain());
  return last == remembered_.end() ? std::nullopt : std::make_optional(last->second);
}

std::vector<wal::NodeName> MemberDirectory::Announced() const {
  const storage::MutexLock lock(&mutex_);
  std::vector<wal::NodeName> names;
  for (const auto& [name, addresses] : announced_) names.push_back(name);
  return names;
}

std::vector<wal::NodeName> MemberDirectory::Readers() const {
  const storage::MutexLock lock(&mutex_);
  std::vector<wal::NodeName> names;
  for (const auto& [name, addresses] : readers_) names.push_back(name);
  return names;
}

bool MemberDirectory::NamesReader(const wal::NodeName& node) const {
  return absl::c_any_of(Readers(), [&node](const wal::NodeName& name) { return name == node || name.plain() == node; });
}

bool MemberDirectory::IsAlive(const wal::NodeName& node) const {
  const storage::MutexLock lock(&mutex_);
  return announced_.contains(node);
}

absl::StatusOr<MemberDirectory::Positions> MemberDirectory::ReadPositions(absl::Duration timeout) {
  REPOTXN_ASSIGN_OR_RETURN(const auto rows, RowsBelow(keys_.positions(), timeout));
  Positions positions;
  for (const auto& [name, value] : rows) {
    REPOTXN_ASSIGN_OR_RETURN(const wal::LogPosition position, wal::DecodeReplicaPosition(value));
    positions[name] = position.lsn;
  }
  return positions;
}

std::vector<MemberStatus> MemberDirectory::Describe(const std::optional<wal::ReplicaRecord>& record, const Positions& positions) const {
  std::vector<wal::NodeName> names;
  if (record) names = record->replicas;
  {
    const storage::MutexLock lock(&mutex_);
    for (const auto& [name, addresses] : announced_) {
      if (!record || !record->HasReplica(name)) names.push_back(name);
    }
  }
  const std::vector<wal::NodeName> readers = Readers();
  for (const wal::NodeName& name : readers) {
    if (!absl::c_linear_search(names, name)) names.push_back(name);
  }
  for (const auto& [name, addresses] : options_.nodes) {
    const bool is_known = std::any_of(names.begin(), names.end(), [&wanted = name](const auto& one) { return one.plain() == wanted; });
    if (!is_known) names.push_back(name);
  }
  std::vector<MemberStatus> members;
  for (const wal::NodeName& name : names) {
    MemberStatus member{.name = name, .addresses = AddressesOf(name).value_or(NodeAddresses()), .applied_lsn = std::nullopt};
    member.is_alive = IsAlive(name);
    member.is_replica = record && record->HasReplica(name);
    member.is_reader = !member.is_replica && absl::c_linear_search(readers, name);
    member.is_owner = record && record->owner == name;
    member.is_drained = record && record->IsDrained(name);
    if (const auto told = positions.find(name.text()); told != positions.end()) member.applied_lsn = told->second;
    members.push_back(std::move(member));
  }
  return members;
}

absl::StatusOr<wal::ReplicaRecord> MemberDirectory::Record() {
  REPOTXN_RETURN_IF_ERROR(Learn());
  REPOTXN_ASSIGN_OR_RETURN(auto record, replica_->log()->ReadRecord());
  if (!record) return absl::UnavailableError("cluster is not initialized yet");
  return *std::move(record);
}

absl::StatusOr<wal::NodeName> MemberDirectory::Find(const wal::NodeName& node) {
  REPOTXN_ASSIGN_OR_RETURN(const wal::ReplicaRecord record, Record());
  return FindIn(record, node);
}

std::optional<wal::NodeName> MemberDirectory::FindJoining(const wal::ReplicaRecord& record, const wal::NodeName& node) const {
  const storage::MutexLock lock(&mutex_);
  for (const auto& [name, addresses] : announced_) {
    if ((name == node || name.plain() == node) && !record.HasReplica(name) && !readers_.contains(name)) return name;
  }
  return std::nullopt;
}

absl::Status MemberDirectory::Add(const wal::NodeName& node, const NodeAddresses& expected) {
  REPOTXN_ASSIGN_OR_RETURN(const wal::ReplicaRecord record, Record());
  const auto joining = FindJoining(record, node);
  const auto member = FindIn(record, node);
  if (member.ok() && joining) {
    return Refused(node, "is already a member with a different disk: use `cluster replace`");
  }
  if (!member.ok() && !joining) {
    return NotRunning(record, node, "is not running: start it first, with a configuration that names it and this store");
  }
  const NodeAddresses told = AddressesOf(joining ? *joining : *member).value_or(NodeAddresses());
  if (!expected.peer.empty() && expected.peer != told.peer) {
    return Refused(node, absl::StrCat("reports a different peer address: ", told.peer));
  }
  if (!expected.url.empty() && expected.url != told.url) {
    return Refused(node, absl::StrCat("reports a different URL: ", told.url));
  }
  return member.ok() ? absl::OkStatus() : DoneOr(replica_->ChangeMembers({*joining, {}}));
}

absl::Status MemberDirectory::NotRunning(const wal::ReplicaRecord& record, const wal::NodeName& node, absl::string_view why) const {
  if (NamesReader(node)) return Refused(node, "is a reader: restart it without \"reader\" in its cluster file first");
  std::vector<wal::NodeName> joining = Announced();
  std::erase_if(joining, [&](const wal::NodeName& name) { return record.HasReplica(name) || NamesReader(name); });
  return Refused(node, absl::StrCat(why, "; the members are ", PlainNames(record.replicas),
                                    joining.empty() ? "" : "; waiting to join: ", PlainNames(joining)));
}

std::string MemberDirectory::FormerKey(const wal::NodeName& node) const {
  return absl::StrCat(absl::StripSuffix(keys_.nodes(), "node/"), "former/", node.plain().text());
}

absl::StatusOr<std::optional<std::string>> MemberDirectory::SuccessorOf(const wal::NodeName& node) {
  REPOTXN_ASSIGN_OR_RETURN(const auto rows, sequencer_->Read({FormerKey(node), "", 0}, kMemberTimeout));
  if (rows.empty()) return std::optional<std::string>();
  return std::optional(rows.front().value);
}

absl::StatusOr<bool> MemberDirectory::IsFormer(const wal::NodeName& node) {
  REPOTXN_ASSIGN_OR_RETURN(const wal::ReplicaRecord record, Record());
  if (FindIn(record, node.plain()).ok()) return false;
  REPOTXN_ASSIGN_OR_RETURN(const auto successor, SuccessorOf(node));
  return successor.has_value();
}

absl::Status MemberDirectory::Dismiss(const wal::MemberChange& change) {
  // The row is ignored while the node is a member, so it may stay if the change fails.
  wal::Proposal note;
  note.changes = {{FormerKey(change.leaves), change.joins.plain().text(), ""}};
  REPOTXN_RETURN_IF_ERROR(sequencer_->Propose(note, kMemberTimeout).status());
  return DoneOr(replica_->ChangeMembers(change));
}

absl::StatusOr<bool> MemberDirectory::Forget(const wal::ReplicaRecord& record, const wal::NodeName& node, bool is_removed) {
  REPOTXN_DCHECK(!record.HasReplica(node));
  wal::Proposal proposal;
  proposal.expectations = {{keys_.record(), wal::EncodeRecord(record)}, {keys_.node(node), std::nullopt}};
  proposal.changes = {{keys_.position(node), std::nullopt, ""}};
  if (is_removed) {
    proposal.changes.push_back({ReaderKey(keys_, node), std::nullopt, ""});
    proposal.changes.push_back({FormerKey(node), "", ""});
  } else {
    proposal.expectations.push_back({ReaderKey(keys_, node), std::nullopt});
  }
  const absl::StatusOr<wal::Decision> decision = sequencer_->Propose(proposal, kMemberTimeout);
  if (absl::IsUnavailable(decision.status())) return storage::WithUnknownOutcome(decision.status());
  REPOTXN_RETURN_IF_ERROR(decision.status());
  return decision->is_applied;
}

absl::Status MemberDirectory::RemoveReader(const wal::ReplicaRecord& record, const wal::NodeName& node) {
  bool is_removed = false;
  for (const wal::NodeName& name : Readers()) {
    if ((name != node && name.plain() != node) || IsAlive(name)) continue;
    REPOTXN_ASSIGN_OR_RETURN(is_removed, Forget(record, name, /*is_removed=*/true));
    if (!is_removed) return absl::UnavailableError("the nodes changed concurrently; try again");
  }
  return is_removed ? absl::OkStatus() : Refused(node, "is a reader that still runs: stop it, or wait a lease if it has just died");
}

absl::Status MemberDirectory::Remove(const wal::NodeName& node) {
  REPOTXN_ASSIGN_OR_RETURN(const wal::ReplicaRecord record, Record());
  const auto member = FindIn(record, node);
  if (member.ok()) return Dismiss({{}, *member});
  if (FindIn(record, node.plain()).ok()) return member.status();  // With another disk.
  if (NamesReader(node)) return RemoveReader(record, node);
  REPOTXN_ASSIGN_OR_RETURN(const auto successor, SuccessorOf(node));
  return successor ? absl::OkStatus() : member.status();
}

absl::StatusOr<std::optional<wal::MemberChange>> MemberDirectory::PlanReplace(const wal::NodeName& node, const wal::NodeName& by) {
  REPOTXN_ASSIGN_OR_RETURN(const wal::ReplicaRecord record, Record());
  const std::optional<wal::MemberChange> done;
  const auto joining = FindJoining(record, by);
  const auto member = FindIn(record, node);
  const auto successor = FindIn(record, by);
  if (!member.ok()) {
    if (joining || !successor.ok()) return member.status();
    REPOTXN_ASSIGN_OR_RETURN(const auto replaced_by, SuccessorOf(node));
    // The owner replaces a node's lost disk by itself, without leaving a row.
    const bool is_done = node.plain() == by.plain() || replaced_by == by.plain().text();
    if (is_done) return done;
    return member.status();
  }
  if (!joining) {
    if (node == by && IsAlive(*member)) return done;
    return NotRunning(record, by, "is not running or is already a member: start a node with an empty disk first");
  }
  if (node != by && successor.ok()) {
    return Refused(
        by, "is already a member with a different disk: run `cluster replace` on it alone first");
  }
  return std::optional(wal::MemberChange{*joining, *member});
}

absl::Status MemberDirectory::Replace(const wal::NodeName& node, const wal::NodeName& by) {
  REPOTXN_ASSIGN_OR_RETURN(const auto change, PlanReplace(node, by));
  return change ? Dismiss(*change) : absl::OkStatus();
}

absl::Status MemberDirectory::SetDrained(const wal::NodeName& node, bool is_drained) {
  REPOTXN_ASSIGN_OR_RETURN(const wal::NodeName member, Find(node));
  return DoneOr(replica_->SetDrained(member, is_drained));
}

absl::Status MemberDirectory::CheckMayStop(const wal::NodeName& node) {
  REPOTXN_ASSIGN_OR_RETURN(const wal::NodeName member, Find(node));
  return replica_->CheckCanDoWithout(member);
}

absl::Status MemberDirectory::TidyUp() {
  REPOTXN_ASSIGN_OR_RETURN(const wal::ReplicaRecord record, Record());
  for (const wal::NodeName& member : record.replicas) {
    const auto reborn = IsAlive(member) ? std::nullopt : FindJoining(record, member.plain());
    if (!reborn) continue;
    const absl::Status replaced = replica_->ChangeMembers({*reborn, member});
    storage::LogInfo(
        absl::StrCat("node ", member.plain().text(), " lost its disk and ",
                     replaced.ok() ? "has rejoined"
                                   : absl::StrCat("has not rejoined yet: ", replaced.message())));
  }
  REPOTXN_ASSIGN_OR_RETURN(const auto positions, RowsBelow(keys_.positions(), kMemberTimeout));
  for (const auto& [text, position] : positions) {
    const auto name = wal::NodeName::Parse(text);
    if (!name.ok() || record.HasReplica(*name) || IsAlive(*name)) continue;
    REPOTXN_RETURN_IF_ERROR(Forget(record, *name, /*is_removed=*/false).status());
  }
  return absl::OkStatus();
}

}  // namespace repotxn::cluster
