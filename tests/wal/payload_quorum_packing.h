// States of the payload quorum in three words each, so that millions of them fit into memory.
//
// Which node has which name does not matter to the protocol, nor which proposal: states that differ in names alone are
// packed into the same words. Nodes are packed one by one and sorted; proposals are sorted before, as well as it goes
// without names.
#ifndef REPOTXN_TESTS_WAL_PAYLOAD_QUORUM_PACKING_H_
#define REPOTXN_TESTS_WAL_PAYLOAD_QUORUM_PACKING_H_

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <utility>

#include "storage/base/check.h"
#include "tests/wal/payload_quorum_state.h"

namespace repotxn::wal::payload_quorum {

using PackedState = std::array<uint64_t, 3>;

// Every field with its width in bits, for packing and unpacking.
template <typename NodeType, typename Visit>
void VisitNode(NodeType& node, Visit visit) {
  visit(node.disk, 2);
  visit(node.is_member, 1);
  visit(node.is_owner, 1);
  visit(node.is_member_next, 1);
  visit(node.was_member, 1);
  visit(node.epoch, 3);
  visit(node.head, 2);
  visit(node.applied, 2);
  visit(node.checkpoint, 2);
  visit(node.payload, 3);
  visit(node.acknowledged, 3);
  visit(node.open, 3);
}
template <typename StateType, typename Visit>
void VisitRest(StateType& state, Visit visit) {
  visit(state.epoch, 3);
  visit(state.trim, 2);
  visit(state.head, 2);
  visit(state.trim_asked, 2);
  visit(state.is_change_asked, 1);
  visit(state.changes, 1);
  visit(state.losses, 2);
  visit(state.restores, 1);
  for (auto& proposal : state.proposals) {
    visit(proposal.fate, 3);
    visit(proposal.request, 2);
    visit(proposal.epoch, 3);
    visit(proposal.lsn, 2);
    visit(proposal.request_lsn, 2);
    visit(proposal.is_answered, 1);
  }
}

class FieldWriter {
 public:
  FieldWriter(uint64_t* word, int* at) : word_(word), at_(at) {}
  template <typename Field>
  void operator()(const Field& field, int bits) {
    REPOTXN_DCHECK(static_cast<uint64_t>(field) >> bits == 0);
    *word_ |= static_cast<uint64_t>(field) << *at_;
    *at_ += bits;
  }

 private:
  uint64_t* word_;
  int* at_;
};
class FieldReader {
 public:
  FieldReader(uint64_t word, int* at) : word_(word), at_(at) {}
  template <typename Field>
  void operator()(Field& field, int bits) {
    field = static_cast<Field>(word_ >> *at_ & ((uint64_t{1} << bits) - 1));
    *at_ += bits;
  }

 private:
  uint64_t word_;
  int* at_;
};

// Entries of the log in their order, then the others by what can be told of them without a name.
inline void SortProposals(State* state) {
  std::array<std::pair<uint32_t, size_t>, kProposals> order;
  for (size_t i = 0; i < kProposals; ++i) {
    const Proposal& proposal = state->proposals[i];
    uint32_t copies = 0, acknowledged = 0, open = 0;
    for (const Node& node : state->nodes) {
      copies += Has(node.payload, i) ? 1 : 0;
      acknowledged += Has(node.acknowledged, i) ? 1 : 0;
      open += Has(node.open, i) ? 1 : 0;
    }
    uint32_t key = static_cast<uint32_t>(proposal.fate) << 2 | static_cast<uint32_t>(proposal.request);
    for (const uint32_t more : {proposal.epoch, proposal.request_lsn, acknowledged, copies, open}) {
      key = key << 3 | more;
    }
    order[i] = {proposal.lsn > 0 ? proposal.lsn : key + kProposals + 1, i};
  }
  std::sort(order.begin(), order.end());
  const std::array<Proposal, kProposals> proposals = state->proposals;
  for (size_t i = 0; i < kProposals; ++i) state->proposals[i] = proposals[order[i].second];
  const auto sorted = [&order](ProposalSet set) {
    ProposalSet result = 0;
    for (size_t i = 0; i < kProposals; ++i) result |= Has(set, order[i].second) ? Only(i) : 0;
    return result;
  };
  for (Node& node : state->nodes) {
    node.payload = sorted(node.payload);
    node.acknowledged = sorted(node.acknowledged);
    node.open = sorted(node.open);
  }
}

inline PackedState Pack(State state) {
  SortProposals(&state);
  PackedState packed = {};
  int at = 0;
  VisitRest(state, FieldWriter(&packed[0], &at));
  REPOTXN_DCHECK(at <= 64);
  std::array<uint64_t, kNodes> nodes = {};
  for (size_t i = 0; i < kNodes; ++i) {
    at = 0;
    VisitNode(state.nodes[i], FieldWriter(&nodes[i], &at));
    REPOTXN_DCHECK(at <= 32);
  }
  std::sort(nodes.begin(), nodes.end());
  for (size_t i = 0; i < kNodes; ++i) packed[1 + i / 2] |= nodes[i] << (32 * (i % 2));
  return packed;
}

inline State Unpack(const PackedState& packed) {
  State state;
  int at = 0;
  VisitRest(state, FieldReader(packed[0], &at));
  for (size_t i = 0; i < kNodes; ++i) {
    at = 0;
    VisitNode(state.nodes[i], FieldReader(packed[1 + i / 2] >> (32 * (i % 2)), &at));
  }
  return state;
}

}  // namespace repotxn::wal::payload_quorum

#endif  // REPOTXN_TESTS_WAL_PAYLOAD_QUORUM_PACKING_H_
