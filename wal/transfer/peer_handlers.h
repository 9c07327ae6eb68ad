// Who answers which method on a node: what every implementation of PeerLink needs.
//
// Thread-safe.
#ifndef REPOTXN_WAL_PEER_HANDLERS_H_
#define REPOTXN_WAL_PEER_HANDLERS_H_

#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>

#include "absl/base/thread_annotations.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "storage/base/sync.h"
#include "wal/peer_link.h"

namespace repotxn::wal {

class PeerHandlers {
 public:
  // As PeerLink::Serve(). Calls of the handler that was there are called off, then waited for.
  void Set(absl::string_view method, PeerLink::Handler handler) ABSL_LOCKS_EXCLUDED(mutex_);

  // Runs the handler on this thread. `call_off` may be called meanwhile, from another thread and more than once, and
  // must not come back here: from then on `body` and `reply` have to fail. kUnimplemented: nobody answers the method.
  absl::StatusOr<std::string> Answer(const PeerRequest& request, const ByteSource& body, const ByteSink& reply,
                                     const std::function<void()>& call_off) ABSL_LOCKS_EXCLUDED(mutex_);

 private:
  struct Served {
    explicit Served(PeerLink::Handler answer) : handler(std::move(answer)) {}
    const PeerLink::Handler handler;
    // One for each call under way.
    std::set<const std::function<void()>*> running;
  };

  storage::Mutex mutex_{storage::MutexRank::kLeaf};
  storage::CondVar ended_;
  std::map<std::string, std::shared_ptr<Served>, std::less<>> served_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace repotxn::wal

#endif  // REPOTXN_WAL_PEER_HANDLERS_H_
