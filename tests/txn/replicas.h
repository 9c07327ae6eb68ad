// Several nodes of one store in one thread: each a World of its own, over one sequencer and one network in memory.
#ifndef REPOTXN_TESTS_TXN_REPLICAS_H_
#define REPOTXN_TESTS_TXN_REPLICAS_H_

#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "services/replica/replica_engine.h"
#include "services/replica/store_copy.h"
#include "tests/support/fault_file_system.h"
#include "tests/support/memory_peer_link.h"
#include "tests/support/memory_sequencer.h"
#include "tests/txn/world.h"
#include "txn/format/layout.h"
#include "txn/format/store_file.h"
#include "txn/state/store_root.h"

namespace repotxn::testing {

inline wal::NodeName Node(size_t number) { return *wal::NodeName::Parse(absl::StrCat("n", number)); }

class Replicas {
 public:
  explicit Replicas(size_t count, uint64_t seed = 1)
      : engine_(MemoryEngine::Waiting::kNever, seed), store_id_(*StoreId::FromHex(std::string(32, 'a'))) {
    for (size_t i = 0; i < count; ++i) {
      nodes_.push_back(std::make_unique<Member>(seed + i));
      names_.push_back(Node(i));
    }
  }

  // All open, node 0 the owner of a new store.
  absl::Status Found() {
    for (size_t i = 0; i < nodes_.size(); ++i) REPOTXN_RETURN_IF_ERROR(Open(i));
    REPOTXN_RETURN_IF_ERROR(replica(0).Found(names_));
    return replica(0).TakeOver();
  }
  // Founds the cluster from the store on the disk of node 0, which the others copy.
  absl::Status FoundFromDisk() {
    REPOTXN_ASSIGN_OR_RETURN(const std::string text, storage::ReadFile(world(0).fs(), txn::layout::StoreFile()));
    REPOTXN_ASSIGN_OR_RETURN(const auto ids, txn::ParseStoreFile(text));
    store_id_ = ids.first;
    for (size_t i = 0; i < nodes_.size(); ++i) REPOTXN_RETURN_IF_ERROR(Open(i));
    REPOTXN_RETURN_IF_ERROR(replica(0).Found(names_));
    for (size_t i = 1; i < nodes_.size(); ++i) {
      Crash(i);
      REPOTXN_RETURN_IF_ERROR(Copy(i, 0).status());
      REPOTXN_RETURN_IF_ERROR(Open(i));
    }
    return replica(0).TakeOver();
  }
  // Call it after LoseDisk() and before the node opens.
  void MarkAsReplacement(size_t node) {
    Connect(node);
    nodes_[node]->replication.replaces_disk = true;
  }
  // Call it after Grow() and before the node opens.
  void MakeReader(size_t node) {
    Connect(node);
    nodes_[node]->replication.is_reader = true;
  }
  // Nodes that are opened from now on give repositories no inventory, and take no level that no commit needs.
  void KeepNoInventories() { keeps_inventories_ = false; }
  void KeepInventories() { keeps_inventories_ = true; }
  // The node answers that it reads no level above `level`, until it is opened again.
  void LetRead(size_t node, wal::FormatLevel level) {
    link(node)->Serve("format.newest_level", [level](const auto&...) { return absl::StatusOr<std::string>(absl::StrCat(level)); });
  }
  // Founds a store at level 1, as old releases did. The nodes then run with today's defaults.
  absl::Status FoundAtBaseLevel() {
    KeepNoInventories();
    for (size_t i = 0; i < nodes_.size(); ++i) REPOTXN_RETURN_IF_ERROR(Open(i));
    REPOTXN_RETURN_IF_ERROR(replica(0).Found(names_));
    KeepInventories();
    for (size_t i = 0; i < nodes_.size(); ++i) {
      world(i).Drop();
      REPOTXN_RETURN_IF_ERROR(Open(i));
    }
    return replica(0).TakeOver();
  }
  // Nodes that are opened from now on do not raise the format level to that of the compact format.
  void TakeNoCompactFormat() { takes_compact_format_ = false; }
  absl::Status Open(size_t node, txn::StoreOptions options = World::Options()) {
    options.take_compact_format &= takes_compact_format_;
    Member& member = *nodes_[node];
    if (member.link == nullptr) Connect(node);
    member.faulty.push_back(std::make_unique<FaultFileSystem>(&member.world.fs()));
    txn::Environment environment{&faulty(node), &member.world.clock(), &member.world.random(), &member.replication};
    environment.writes_as_first_release = !keeps_inventories_;
    return member.world.OpenIn(environment, options);
  }
  // Makes the disk of a node that is not open a copy of another's.
  absl::StatusOr<txn::CopiedStore> Copy(size_t node, size_t from, const std::vector<wal::NodeName>& witnesses = {}) {
    Member& member = *nodes_[node];
    if (member.link == nullptr) Connect(node);
    return txn::CopyStore(&member.world.fs(), &member.world.random(), member.replication, names_[from], {.witnesses = witnesses});
  }
  // The node ends as by a power failure; Open() brings it back with what was durable.
  void Crash(size_t node, const CrashOptions& options = {CrashSurvival::kNothing}) {
    Member& member = *nodes_[node];
    auto clone = member.world.fs().CrashClone(options);
    // What it still says while it is taken down reaches nobody.
    engine_.CutOff(names_[node].text());
    network_.SetDown(names_[node], true);
    member.world.Drop();
    member.old_disks.push_back(std::exchange(member.world.owned_fs(), std::move(clone)));
    member.link.reset();
    member.sequencer.reset();
    engine_.Reconnect(names_[node].text());
    network_.SetDown(names_[node], false);
  }

  // Its disk is gone: it begins with an empty one, under another name, as a node that is no member.
  void LoseDisk(size_t node) {
    UseDisk(node, std::make_unique<MemoryFileSystem>());
    names_[node] = names_[node].WithDisk(++disks_);
  }
  // One more node with an empty disk, not open yet; returns its number.
  size_t Grow() {
    nodes_.push_back(std::make_unique<Member>(nodes_.size() + 1));
    names_.push_back(Node(nodes_.size() - 1));
    return nodes_.size() - 1;
  }
  // As the sequencer has it now.
  wal::ReplicaRecord record() {
    for (const auto& [key, value] : engine_.rows()) {
      if (absl::EndsWith(key, "/record")) return *wal::DecodeRecord(value);
    }
    return {};
  }
  void UseDisk(size_t node, std::unique_ptr<MemoryFileSystem> disk) {
    Crash(node);
    Member& member = *nodes_[node];
    member.old_disks.push_back(std::exchange(member.world.owned_fs(), std::move(disk)));
  }

  // Follows until there is nothing more.
  absl::Status Follow(size_t node) {
    while (true) {
      REPOTXN_ASSIGN_OR_RETURN(const int applied, replica(node).Follow());
      if (applied == 0) return absl::OkStatus();
    }
  }
  absl::Status FollowAll() {
    for (size_t i = 0; i < nodes_.size(); ++i) REPOTXN_RETURN_IF_ERROR(Follow(i));
    return absl::OkStatus();
  }
  // A repository made by `owner`, with the objects on every node.
  RepositoryId Create(size_t owner, absl::string_view path) {
    const RepositoryId id = world(owner).Create(path);
    EXPECT_THAT(FollowAll(), IsOk());
    for (size_t i = 0; i < nodes_.size(); ++i) {
      for (int n = 0; i != owner && n < 10; ++n) world(i).PutObject(id, MakeCommit(n));
    }
    return id;
  }

  // Its disk as the node sees it, until it is opened again.
  FaultFileSystem& faulty(size_t node) { return *nodes_[node]->faulty.back(); }
  wal::PeerLink* link(size_t node) { return nodes_[node]->link.get(); }
  World& world(size_t node) { return nodes_[node]->world; }
  txn::ReplicaEngine& replica(size_t node) { return *txn::ReplicaEngine::Of(&world(node).store()); }
  MemoryEngine& engine() { return engine_; }
  MemoryNetwork& network() { return network_; }
  const std::vector<wal::NodeName>& names() const { return names_; }
  size_t size() const { return nodes_.size(); }

 private:
  void Connect(size_t node) {
    Member& member = *nodes_[node];
    member.sequencer = engine_.Connect(names_[node].text());
    member.link = network_.Connect(names_[node]);
    member.replication = {store_id_, names_[node], member.sequencer.get(), member.link.get()};
  }

  struct Member {
    explicit Member(uint64_t seed) : world(seed) {}
    std::unique_ptr<wal::Sequencer> sequencer;
    std::unique_ptr<wal::PeerLink> link;
    txn::Replication replication;
    std::vector<std::unique_ptr<MemoryFileSystem>> old_disks;
    std::vector<std::unique_ptr<FaultFileSystem>> faulty;  // the last one; files of those before may be open
    World world;
  };

  bool keeps_inventories_ = true;
  bool takes_compact_format_ = true;
  MemoryEngine engine_;
  MemoryNetwork network_;
  StoreId store_id_;
  std::vector<wal::NodeName> names_;
  std::vector<std::unique_ptr<Member>> nodes_;
  uint32_t disks_ = 0;  // that are lost
};

}  // namespace repotxn::testing

#endif  // REPOTXN_TESTS_TXN_REPLICAS_H_
