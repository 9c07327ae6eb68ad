// Owns the open connections and bounds what the idle ones may use. A connection is idle while it
// has no complete request head. Used on the event loop only, except for the counters.
#ifndef REPOTXN_DAEMON_CONNECTION_TABLE_H_
#define REPOTXN_DAEMON_CONNECTION_TABLE_H_

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <list>
#include <memory>

#include "absl/container/flat_hash_map.h"

namespace repotxn::daemon {

class ConnectionTable {
 public:
  class Entry {
   public:
    virtual ~Entry() = default;
    // Must call Remove().
    virtual void Close() = 0;
  };

  // Incomplete heads of all connections may use `head_bytes_max`.
  ConnectionTable(int64_t connections_max, size_t head_bytes_max)
      : connections_max_(connections_max), head_bytes_max_(head_bytes_max) {}

  bool IsFull() const { return size_ >= connections_max_; }
  // Closes the connection that has been idle longest. Returns false if none is idle.
  bool CloseOldestIdle();
  void CloseAll();

  // A new connection is idle.
  void Add(std::shared_ptr<Entry> connection);
  void Remove(Entry* connection);
  void SetIdle(Entry* connection, bool is_idle);
  // Records the size of an incomplete head. May close the oldest ones with such a head, even this.
  void SetHeadBytes(Entry* connection, size_t bytes);

  int64_t size() const { return size_; }
  int64_t dropped() const { return dropped_; }

 private:
  using List = std::list<std::shared_ptr<Entry>>;
  struct Place {
    List::iterator position;
    bool is_idle = true;
    size_t head_bytes = 0;
    std::list<Entry*>::iterator head_position;  // Valid unless head_bytes is 0.
  };

  void Charge(Entry* connection, size_t head_bytes);
  void Drop(Entry* connection);

  const int64_t connections_max_;
  const size_t head_bytes_max_;
  List idle_;  // Oldest first.
  List busy_;
  std::list<Entry*> with_head_;  // Oldest first.
  absl::flat_hash_map<Entry*, Place> places_;
  size_t head_bytes_ = 0;
  std::atomic<int64_t> size_{0};
  std::atomic<int64_t> dropped_{0};
};

}  // namespace repotxn::daemon

#endif  // REPOTXN_DAEMON_CONNECTION_TABLE_H_
