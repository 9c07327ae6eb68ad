// Which etcd cluster a client belongs to, and which one has answered it last.
//
// A copy of etcd that was restored elsewhere has the same rows and another cluster id. A node that
// took it for the original would elect a second owner there.
//
// Thread-safe.
#ifndef REPOTXN_CLUSTER_ETCD_ETCD_IDENTITY_H_
#define REPOTXN_CLUSTER_ETCD_ETCD_IDENTITY_H_

#include <atomic>
#include <cstdint>

#include "absl/status/status.h"
#include "absl/strings/str_format.h"

namespace repotxn::cluster {

class EtcdIdentity {
 public:
  // From now on only this cluster is believed. With 0, any is.
  void Bind(uint64_t id) { bound_.store(id); }
  uint64_t bound() const { return bound_.load(); }
  // 0 before the first answer.
  uint64_t seen() const { return seen_.load(); }

  // Call it with the cluster id of each answer, which is 0 if the answer has none. kUnavailable:
  // the answer must be ignored.
  absl::Status Check(uint64_t id) {
    if (id == 0) return absl::OkStatus();
    seen_.store(id);
    const uint64_t expected = bound();
    if (expected == 0 || expected == id) return absl::OkStatus();
    return absl::UnavailableError(absl::StrFormat(
        "etcd has the cluster id %x, but this node belongs to the etcd %x: correct the endpoints, "
        "or if etcd was moved, give every node the new ones and run `cluster restore` or call "
        "Recovery::Restore()",
        id, expected));
  }

 private:
  std::atomic<uint64_t> bound_{0};
  std::atomic<uint64_t> seen_{0};
};

}  // namespace repotxn::cluster

#endif  // REPOTXN_CLUSTER_ETCD_ETCD_IDENTITY_H_
