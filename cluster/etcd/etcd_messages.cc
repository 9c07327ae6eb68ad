#include "cluster/etcd/etcd_messages.h"

#include <string>
#include <utility>

namespace repotxn::cluster {
namespace {

using etcdserverpb::Compare;
using etcdserverpb::RangeRequest;
using etcdserverpb::TxnRequest;

// The end of a range as etcd reads it: it takes a single NUL for "all keys from here on". A range that ends at or
// before its begin is empty with us, and so it is with etcd when it ends where it begins.
const std::string& RangeEnd(const std::string& begin, const std::string& end) {
  return !end.empty() && end <= begin ? begin : end;
}

void Expect(const wal::Expectation& expected, Compare* compare) {
  compare->set_key(expected.key);
  compare->set_result(Compare::EQUAL);
  if (expected.value.has_value()) {
    // Fails for an absent key, also when the value is empty.
    compare->set_target(Compare::VALUE);
    compare->set_value(*expected.value);
  } else {
    compare->set_target(Compare::CREATE);
    compare->set_create_revision(0);
  }
}

void Delete(const std::string& key, const std::string& end, TxnRequest* request) {
  auto* deletion = request->add_success()->mutable_request_delete_range();
  deletion->set_key(key);
  deletion->set_range_end(RangeEnd(key, end));
}

// Some key that the proposal speaks of: a user of etcd may be allowed to touch no other.
std::string AnyKey(const wal::Proposal& proposal) {
  if (!proposal.expectations.empty()) return proposal.expectations.front().key;
  if (!proposal.reads.empty()) return proposal.reads.front().begin;
  return std::string(1, '\0');
}

}  // namespace

TxnRequest EncodeProposal(const wal::Proposal& proposal) {
  TxnRequest request;
  for (const wal::Expectation& expected : proposal.expectations) Expect(expected, request.add_compare());
  for (const wal::SequencerChange& change : proposal.changes) {
    if (change.value.has_value()) {
      auto* put = request.add_success()->mutable_request_put();
      put->set_key(change.key);
      put->set_value(*change.value);
    } else {
      Delete(change.key, change.end, &request);
    }
  }
  if (proposal.changes.empty()) {
    const std::string key = AnyKey(proposal);
    Delete(key, /*end=*/key, &request);  // an empty range: deletes nothing
  }
  // Operations of a branch are done in their order, each sees those before it.
  for (const wal::KeyRange& read : proposal.reads) {
    *request.add_success()->mutable_request_range() = EncodeRange(read);
    *request.add_failure()->mutable_request_range() = EncodeRange(read);
  }
  return request;
}

absl::StatusOr<wal::Decision> DecodeDecision(const wal::Proposal& proposal, etcdserverpb::TxnResponse response) {
  const size_t changes = !response.succeeded() ? 0 : proposal.changes.empty() ? 1 : proposal.changes.size();
  if (static_cast<size_t>(response.responses_size()) != changes + proposal.reads.size()) {
    return absl::UnavailableError("etcd response does not match the request");
  }
  wal::Decision decision;
  decision.is_applied = response.succeeded();
  for (size_t i = 0; i < proposal.reads.size(); ++i) {
    auto* read = response.mutable_responses(static_cast<int>(changes + i));
    if (!read->has_response_range()) {
      return absl::UnavailableError("etcd response does not match the request");
    }
    decision.reads.push_back(DecodeRows(std::move(*read->mutable_response_range())));
  }
  return decision;
}

RangeRequest EncodeRange(const wal::KeyRange& range) {
  RangeRequest request;
  request.set_key(range.begin);
  request.set_range_end(RangeEnd(range.begin, range.end));
  request.set_limit(range.limit);
  return request;
}

std::vector<wal::SequencerRow> DecodeRows(etcdserverpb::RangeResponse response) {
  std::vector<wal::SequencerRow> rows;
  rows.reserve(static_cast<size_t>(response.kvs_size()));
  for (auto& row : *response.mutable_kvs()) {
    rows.push_back({std::move(*row.mutable_key()), std::move(*row.mutable_value())});
  }
  return rows;
}

}  // namespace repotxn::cluster
