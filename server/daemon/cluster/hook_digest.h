// The digest by which the members of a cluster compare their hooks.
//
// Thread-safe.
#ifndef REPOTXN_DAEMON_CLUSTER_HOOK_DIGEST_H_
#define REPOTXN_DAEMON_CLUSTER_HOOK_DIGEST_H_

#include <map>
#include <string>

#include "absl/base/thread_annotations.h"
#include "storage/base/sync.h"
#include "storage/clock.h"
#include "storage/os/host_file.h"

namespace repotxn::daemon {

class HookDigest {
 public:
  // `directory` may be empty. `clock` must outlive this object.
  HookDigest(std::string directory, storage::Clock* clock);

  // Covers the hooks as they are now, and is empty if there are none. It is asked for several times
  // a second, and a hook may be a large program, so a file is read again only after a change.
  std::string Get() ABSL_LOCKS_EXCLUDED(mutex_);

 private:
  struct File {
    storage::HostFileStamp stamp;
    std::string digest;
  };
  using Files = std::map<std::string, File>;

  // Takes the digest from `known` if it still holds, and adds to `kept` what may be used again.
  std::string OfFile(const std::string& path, const Files& known, Files& kept) const;

  const std::string directory_;
  storage::Clock* const clock_;
  storage::Mutex mutex_{storage::MutexRank::kLeaf};
  Files files_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace repotxn::daemon

#endif  // REPOTXN_DAEMON_CLUSTER_HOOK_DIGEST_H_
