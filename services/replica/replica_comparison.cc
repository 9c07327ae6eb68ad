#include "services/replica/replica_comparison.h"

#include <algorithm>
#include <memory>

#include "services/replica/replica_engine.h"
#include "services/scan/copy_stream.h"
#include "storage/status_macros.h"
#include "txn/state/committed_state.h"
#include "txn/state/file_hold.h"
#include "txn/state/store_root.h"
#include "wal/format/byte_order.h"

namespace repotxn::txn {
namespace {

constexpr absl::string_view kPauseMethod = "digest.pause";
// As its header: only tell the LSN, and go on following.
constexpr absl::string_view kWithoutPause = "go on";
constexpr absl::string_view kOpenMethod = "digest.open";
// After the LSN in its header, this asks a node of 0.8.0 to digest only the executable bit of a mode, as later ones always do.
constexpr char kOnlyExecutableBit[] = "x";
constexpr absl::string_view kPartsMethod = "digest.parts";
constexpr absl::string_view kItemsMethod = "digest.items";
constexpr absl::string_view kCloseMethod = "digest.close";

constexpr absl::Duration kStandMax = absl::Seconds(10);
constexpr absl::Duration kDigestSilenceMax = absl::Minutes(2);
constexpr absl::Duration kSnapshotMax = absl::Minutes(10);
constexpr absl::Duration kStandTimeout = absl::Seconds(20);
constexpr absl::Duration kDigestTimeout = absl::Minutes(1);
constexpr int kPartsAtOnce = 1000;
constexpr int kItemsAtOnce = 10'000;
constexpr size_t kPartBytes = RepositoryId::kBytes;
// A node may have gone on because the pause was over.
constexpr int kTriesMax = 3;
constexpr int kCatchUpRoundsMax = 4;

std::string EncodeLsn(wal::Lsn lsn) {
  std::string bytes;
  wal::Append64(lsn.value(), &bytes);
  return bytes;
}

absl::StatusOr<wal::Lsn> DecodeLsn(absl::string_view bytes) {
  if (bytes.size() < 8) return absl::InvalidArgumentError("invalid request: expected an LSN");
  return wal::Lsn(wal::Load64(bytes, 0));
}

// The digest that each list has under `name`, or "".
std::vector<std::string> DigestsOfItem(const std::vector<std::vector<DigestedItem>>& lists, absl::string_view name) {
  std::vector<std::string> digests;
  for (const std::vector<DigestedItem>& list : lists) {
    const auto found = std::find_if(list.begin(), list.end(), [&](const auto& item) { return item.first == name; });
    digests.push_back(found == list.end() ? "" : found->second);
  }
  return digests;
}

}  // namespace

ReplicaComparison::ReplicaComparison(CommittedState* state, ReplicaEngine* replica, wal::PeerLink* link)
    : state_(state), replica_(replica), link_(link) {
  served_.Add({kPauseMethod, kOpenMethod, kPartsMethod, kItemsMethod, kCloseMethod},
              [this](const wal::PeerRequest& request, const wal::ByteSource&, const wal::ByteSink& reply) { return Answer(request, reply); });
}

// The side that is asked.

absl::StatusOr<std::string> ReplicaComparison::Answer(const wal::PeerRequest& request, const wal::ByteSink& reply) {
  if (request.method == kPauseMethod) {
    // Until a node has once reached the end of the log, it cannot tell damage from a disk that is ahead of its log.
    for (int round = 0; round < kCatchUpRoundsMax && !state_->inventories()->is_caught_up(); ++round) {
      if (replica_->Follow().value_or(0) == 0) break;
    }
    return EncodeLsn(replica_->PauseFollowing(request.header == kWithoutPause ? absl::ZeroDuration() : kStandMax));
  }
  if (request.method == kOpenMethod) {
    REPOTXN_ASSIGN_OR_RETURN(const wal::Lsn at, Open(request.from, request.header));
    return EncodeLsn(at);
  }
  if (request.method == kCloseMethod) {
    const storage::MutexLock lock(&mutex_);
    snapshots_.erase(request.from);
    return std::string();
  }
  REPOTXN_ASSIGN_OR_RETURN(const Snapshot snapshot, Hear(request.from));
  const StateDigest digest(state_, snapshot.held->lsn());
  const auto send = [&reply](absl::string_view name, absl::string_view value) {
    std::string item;
    AppendCopiedRow(name, value, &item);
    return reply(item);
  };
  if (request.method == kPartsMethod) {
    REPOTXN_RETURN_IF_ERROR(digest.VisitParts(request.header, kPartsAtOnce, send));
    return std::string();
  }
  if (request.header.size() < kPartBytes) {
    return absl::InvalidArgumentError("invalid comparison request: expected a part to compare");
  }
  const absl::string_view header = request.header;
  REPOTXN_RETURN_IF_ERROR(digest.VisitItems(header.substr(0, kPartBytes), header.substr(kPartBytes), kItemsAtOnce, send));
  return std::string();
}

absl::StatusOr<wal::Lsn> ReplicaComparison::Open(const wal::NodeName& asker, absl::string_view header) {
  REPOTXN_ASSIGN_OR_RETURN(const wal::Lsn wanted, DecodeLsn(header));
  std::shared_ptr<ScopedSnapshot> held;
  const auto enter = [&] { held = std::make_shared<ScopedSnapshot>(state_->registry()); };
  if (replica_->log()->is_owner()) {
    if (!state_->publisher()->AwaitCommitted(
            wanted, {.clock = state_->root().clock(), .deadline = state_->root().clock()->Now() + kStandMax})) {
      return absl::UnavailableError("owner has not published its newest entries yet");
    }
    enter();
  } else {
    REPOTXN_RETURN_IF_ERROR(replica_->StandAt(wanted, enter));
  }
  const absl::Duration now = state_->root().clock()->Monotonic();
  const storage::MutexLock lock(&mutex_);
  snapshots_[asker] = {held, now, now};
  return held->lsn();
}

absl::StatusOr<ReplicaComparison::Snapshot> ReplicaComparison::Hear(const wal::NodeName& asker) {
  const storage::MutexLock lock(&mutex_);
  const auto found = snapshots_.find(asker);
  if (found == snapshots_.end()) return absl::FailedPreconditionError("comparison has expired or was not started");
  found->second.heard_at = state_->root().clock()->Monotonic();
  return found->second;
}

void ReplicaComparison::EndSilent() {
  const absl::Duration now = state_->root().clock()->Monotonic();
  const storage::MutexLock lock(&mutex_);
  std::erase_if(snapshots_, [now](const auto& item) {
    return now - item.second.heard_at > kDigestSilenceMax || now - item.second.taken_at > kSnapshotMax;
  });
}

// The side that asks.

absl::StatusOr<std::string> ReplicaComparison::Ask(const wal::NodeName& node, absl::string_view method, absl::string_view header,
                                                   const wal::ByteSink& reply) {
  const absl::Duration timeout = reply ? kDigestTimeout : kStandTimeout;
  if (node != replica_->log()->self()) return link_->Call(node, method, header, {}, reply, timeout);
  return Answer({std::string(method), node, std::string(header)}, reply);
}

absl::StatusOr<std::vector<DigestedItem>> ReplicaComparison::AskForItems(const wal::NodeName& node, absl::string_view method,
                                                                         absl::string_view header) {
  std::vector<DigestedItem> items;
  CopyStreamReader reader = CopyStreamReader::OfRows([&items](absl::string_view name, absl::string_view digest) {
    items.emplace_back(name, digest);
    return absl::OkStatus();
  });
  REPOTXN_RETURN_IF_ERROR(Ask(node, method, header, [&reader](absl::string_view bytes) { return reader.Feed(bytes); }).status());
  REPOTXN_RETURN_IF_ERROR(reader.Finish());
  return items;
}

absl::Status ReplicaComparison::OpenAll(const std::vector<wal::NodeName>& nodes, ComparedReplicas* compared) {
  REPOTXN_ASSIGN_OR_RETURN(const auto record, replica_->log()->ReadRecord());
  const wal::NodeName owner = record ? record->owner : wal::NodeName();
  // The owner first: whoever it is found to be, it tells the others where.
  std::vector<wal::NodeName> there;
  for (const wal::NodeName& node : nodes) {
    const auto told = Ask(node, kPauseMethod, "", {});
    const auto lsn = told.ok() ? DecodeLsn(*told) : told.status();
    if (!lsn.ok()) {
      compared->late.push_back({node, std::nullopt, lsn.status()});
      continue;
    }
    compared->lsn = std::max(compared->lsn, *lsn);
    there.insert(node == owner ? there.begin() : there.end(), node);
  }
  for (const wal::NodeName& node : there) {
    const auto told = Ask(node, kOpenMethod, EncodeLsn(compared->lsn) + kOnlyExecutableBit, {});
    const auto lsn = told.ok() ? DecodeLsn(*told) : told.status();
    if (absl::IsAborted(lsn.status())) return lsn.status();
    if (lsn.ok()) {
      compared->lsn = *lsn;
      compared->nodes.push_back(node);
      continue;
    }
    const auto stands = Ask(node, kPauseMethod, kWithoutPause, {});
    const auto at = stands.ok() ? DecodeLsn(*stands) : stands.status();
    compared->late.push_back({node, at.ok() ? std::optional(*at) : std::nullopt, lsn.status()});
  }
  return absl::OkStatus();
}

absl::Status ReplicaComparison::Compare(ComparedReplicas* compared) {
  std::string after;
  while (true) {
    std::vector<std::vector<DigestedItem>> parts;
    for (const wal::NodeName& node : compared->nodes) {
      REPOTXN_ASSIGN_OR_RETURN(parts.emplace_back(), AskForItems(node, kPartsMethod, after));
    }
    std::optional<std::string> part = FirstDifference(parts);
    for (const auto& [name, digest] : parts.front()) {
      if (!part && digest == kDamagedDigest) part = name;
    }
    if (part) {
      REPOTXN_ASSIGN_OR_RETURN(compared->difference, Explain(*compared, *part, DigestsOfItem(parts, *part)));
      return absl::OkStatus();
    }
    if (parts.front().size() < static_cast<size_t>(kPartsAtOnce)) return absl::OkStatus();
    after = parts.front().back().first;
  }
}

absl::StatusOr<ReplicaDifference> ReplicaComparison::Explain(const ComparedReplicas& compared, const std::string& part,
                                                             const std::vector<std::string>& digests) {
  ReplicaDifference difference;
  if (part != std::string(kPartBytes, '\0')) {
    REPOTXN_ASSIGN_OR_RETURN(difference.repository, RepositoryId::FromBytes(part));
    REPOTXN_ASSIGN_OR_RETURN(const auto row, state_->RowOf(*difference.repository, state_->committed_lsn()));
    if (row) difference.path = row->path;
  }
  const auto group_by = [&](const std::vector<std::string>& of_nodes) {
    for (size_t i = 0; i < of_nodes.size(); ++i) difference.nodes[of_nodes[i]].push_back(compared.nodes[i]);
    return difference;
  };
  if (const auto damaged = std::find(digests.begin(), digests.end(), kDamagedDigest); damaged != digests.end()) {
    const wal::NodeName& node = compared.nodes[static_cast<size_t>(damaged - digests.begin())];
    REPOTXN_ASSIGN_OR_RETURN(const std::vector<DigestedItem> files, AskForItems(node, kItemsMethod, part));
    if (files.empty() || files.front().second != kDamagedDigest) {
      return absl::AbortedError("a repository was repaired during the comparison");
    }
    difference.item = files.front().first;
    return group_by(digests);
  }
  std::string after;
  while (true) {
    std::vector<std::vector<DigestedItem>> items;
    for (const wal::NodeName& node : compared.nodes) {
      REPOTXN_ASSIGN_OR_RETURN(items.emplace_back(), AskForItems(node, kItemsMethod, part + after));
    }
    const auto first = FirstDifference(items);
    if (!first && !items.front().empty()) {
      after = items.front().back().first;
      continue;
    }
    difference.item = first.value_or("");
    return group_by(DigestsOfItem(items, difference.item));
  }
}

absl::StatusOr<ComparedReplicas> ReplicaComparison::Run(const std::vector<wal::NodeName>& nodes) {
  absl::StatusOr<ComparedReplicas> compared;
  for (int i = 0; i < kTriesMax; ++i) {
    compared = ComparedReplicas();
    absl::Status done = OpenAll(nodes, &*compared);
    if (done.ok() && compared->nodes.size() < 2) {
      done = absl::UnavailableError("fewer than two nodes are available to compare");
    }
    if (done.ok()) done = Compare(&*compared);
    for (const wal::NodeName& node : compared->nodes) IgnoreBecause(Ask(node, kCloseMethod, "", {}).status(), "silence ends it as well");
    if (done.ok()) return compared;
    compared = done;
    if (!absl::IsAborted(done)) break;
  }
  return compared;
}

}  // namespace repotxn::txn
