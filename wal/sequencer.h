// The ordered store of small values on which the nodes of a replicated store agree: etcd, or a fake of it in tests.
//
// Consensus is not ours. What is asked of an engine is one thing: a Proposal, which compares some values and, when all
// are as expected, changes some, atomically and in one order for all nodes. Everything that has to be decided is
// decided by that call and by comparing our own values (epoch, LSN, configuration), never by a plain read, a watch, a
// lease or a revision of the engine; those are hints, which save time and may lie.
//
// Contract (one conformance suite for every implementation)
//   Q1  Proposals are applied in one order, each as a whole or not at all.
//   Q2  kUnavailable is *unknown*: it may have been applied, may be later, or never. Every proposal of ours may be sent
//       again as it is, also by the implementation inside one call: whoever made it applied the first time finds its
//       own values in what the second answer shows. So "not applied" means: look whose values are there. It takes that
//       an expectation that has become false stays false (our values only grow), or that nothing changes by applying
//       it twice.
//   Q3  After any other error it was not applied, and never will be. That is said of this call: one before it, of the
//       same proposal, that ended unknown stays unknown.
//   Q4  Keys and values are bytes; an absent key is different from one with an empty value.
//
// Thread-safe.
#ifndef REPOTXN_WAL_SEQUENCER_H_
#define REPOTXN_WAL_SEQUENCER_H_

#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "absl/time/time.h"

namespace repotxn::wal {

struct SequencerRow {
  std::string key;
  std::string value;

  friend bool operator==(const SequencerRow&, const SequencerRow&) = default;
};

// What a key is expected to hold; nothing: to be absent.
struct Expectation {
  std::string key;
  std::optional<std::string> value;
};

// Puts a value, or deletes the keys in [key, end): `key` alone when `end` is empty. A key is never empty.
struct SequencerChange {
  std::string key;
  std::optional<std::string> value;
  std::string end;
};

// Rows in [begin, end), in the order of their keys; `begin` alone when `end` is empty.
struct KeyRange {
  std::string begin;
  std::string end;
  int limit = 0;  // 0: all
};

// Its limits are those of wal/replicated/proposal_check.h.
struct Proposal {
  std::vector<Expectation> expectations;  // at most 120
  std::vector<SequencerChange> changes;   // at most 120; none puts a key that another one puts or deletes
  std::vector<KeyRange> reads;            // at most 8; answered in either case, as it is after the changes
};

struct Decision {
  bool is_applied = false;                       // all expectations held
  std::vector<std::vector<SequencerRow>> reads;  // one for each of the proposal's
};

class Sequencer {
 public:
  virtual ~Sequencer() = default;

  // Errors
  //   kUnavailable        unknown, Q2. The engine could not be reached, or did not answer within `timeout`.
  //   kResourceExhausted  the engine has no space left; not applied. Read() goes on, and so do proposals without a put.
  //   kInvalidArgument    the proposal is too large; not applied.
  virtual absl::StatusOr<Decision> Propose(const Proposal& proposal, absl::Duration timeout) = 0;

  // A hint: what the range held at some time. kUnavailable.
  virtual absl::StatusOr<std::vector<SequencerRow>> Read(const KeyRange& range, absl::Duration timeout) = 0;
  // Read() of each range, in order. An engine may answer them all in one round trip.
  virtual absl::StatusOr<std::vector<std::vector<SequencerRow>>> ReadMany(const std::vector<KeyRange>& ranges,
                                                                          absl::Duration timeout);
  // No hint: what at most 8 ranges held at one moment after the call began. By default it is a proposal that changes
  // nothing. kUnavailable.
  virtual absl::StatusOr<std::vector<std::vector<SequencerRow>>> ReadCurrent(const std::vector<KeyRange>& ranges,
                                                                             absl::Duration timeout);

  // Returns when `key` holds something else than `known`, when `timeout` has passed, or for nothing: look again. A
  // hint. kUnavailable at once, or after a moment, when the engine cannot be reached.
  virtual absl::Status AwaitChange(const std::string& key, const std::optional<std::string>& known,
                                   absl::Duration timeout) = 0;

  // Shows `value` at `key` for as long as this object lives and reaches the engine, and at most `time_to_live` longer
  // (an engine may count in whole seconds, and a little late). A second call replaces value and time. Who calls it for
  // a key is its only writer. A lapsed row is put again by itself. kUnavailable: not there yet; it is tried again in
  // the background. kInvalidArgument: too large for a proposal.
  virtual absl::Status Announce(const std::string& key, const std::string& value, absl::Duration time_to_live) = 0;
  // Takes it away at once.
  virtual absl::Status Withdraw(const std::string& key) = 0;

  // Tells these rows from a copy of them elsewhere. Once a proposal has been applied, it is the same on every node. It does no
  // I/O. With the default, a copy of the cluster is not recognized as such by its bucket.
  virtual std::string Location() const { return ""; }
};

}  // namespace repotxn::wal

#endif  // REPOTXN_WAL_SEQUENCER_H_
