// A real etcd cluster on 127.0.0.1 for tests: one process a member, data in a temporary directory.
//
//   const auto cluster = EtcdCluster::Start({.members = 3});
//   if (absl::IsNotFound(cluster.status())) GTEST_SKIP() << "no etcd on this machine";
//
// Elections take about half a second. The members die with this object, and with the test's process.
//
// Single-threaded.
#ifndef REPOTXN_TESTS_SUPPORT_ETCD_CLUSTER_H_
#define REPOTXN_TESTS_SUPPORT_ETCD_CLUSTER_H_

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "storage/child_process.h"
#include "storage/os/descriptor.h"
#include "tests/support/temp_directory.h"

namespace repotxn::testing {

struct EtcdClusterOptions {
  size_t members = 1;
  int64_t quota_bytes = 0;  // 0: what etcd comes with
  // Paths of PEM files: with them the members prove who they are to clients, and want the same of them.
  std::string ca_path{};
  std::string certificate_path{};
  std::string key_path{};
};

class EtcdCluster {
 public:
  // Returns when every member answers. kNotFound: there is no etcd on this machine.
  static absl::StatusOr<std::unique_ptr<EtcdCluster>> Start(const EtcdClusterOptions& options);

  // "127.0.0.1:port" of each member.
  std::vector<std::string> endpoints() const;

  // Returns a free loopback port, which no other test chooses while this object lives.
  int ClaimPort();

  // The member that leads; waits until there is one. Aborts when there is none within half a minute.
  size_t Leader();

  // SIGKILL.
  void Kill(size_t member);
  // Starts a killed member on its old data; does not wait until it answers.
  absl::Status Restart(size_t member);
  absl::Status AwaitHealth();
  // SIGSTOP and SIGCONT: connections stay, nobody answers. Pause() returns once every thread has stopped.
  void Pause(size_t member);
  void Resume(size_t member);

 private:
  struct Member {
    int client_port = 0;
    int peer_port = 0;
    int metrics_port = 0;
    std::unique_ptr<storage::ChildProcess> process;
    bool is_paused = false;
  };

  explicit EtcdCluster(const EtcdClusterOptions& options);
  std::vector<std::string> CommandOf(size_t member) const;
  std::string LogPath(size_t member) const;

  const EtcdClusterOptions options_;
  const TempDirectory directory_;
  std::vector<storage::OwnedDescriptor> port_claims_;
  std::vector<Member> members_;
};

}  // namespace repotxn::testing

#endif  // REPOTXN_TESTS_SUPPORT_ETCD_CLUSTER_H_
