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
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "absl/types/span.h"
#include "storage/base/sync.h"
#include "wal/peer_link.h"

namespace repotxn::wal {

// The error of a call to a node that has the method, or may have it, but does not serve it now. It is kUnavailable, and the node has
// done nothing. A process that answers so has lost what it kept in memory, or is about to.
absl::Status StartingOrStoppingError();
bool IsStartingOrStopping(const absl::Status& status);
// The payload of the kUnavailable with which a link refuses a node because of its release.
inline constexpr absl::string_view kTooOldMark = "repotxn/too-old";
// Whether a call has failed for one of these two reasons. The node runs then, so its data must not be given up.
inline bool IsOfRunningNode(const absl::Status& status) { return IsStartingOrStopping(status) || status.GetPayload(kTooOldMark); }

// Serves methods on `link`, which must outlive it, until it is destroyed. That waits for the calls under way, so declare it after
// the members that the handlers use. Not thread-safe.
class ServedMethods {
 public:
  explicit ServedMethods(PeerLink* link) : link_(link) {}
  ServedMethods(const ServedMethods&) = delete;
  ServedMethods& operator=(const ServedMethods&) = delete;
  ~ServedMethods();

  void Add(absl::Span<const absl::string_view> methods, const PeerLink::Handler& handler);
  // For a method that uses neither stream, and needs only the header of the request.
  void AddPlain(absl::string_view method, std::function<absl::StatusOr<std::string>(const std::string& header)> answer);

 private:
  PeerLink* const link_;
  std::vector<std::string> methods_;
};

class PeerHandlers {
 public:
  // As PeerLink::Serve(). Calls of the handler that was there are called off, then waited for.
  void Set(absl::string_view method, PeerLink::Handler handler) ABSL_LOCKS_EXCLUDED(mutex_);
  // From now on the node lacks every method that Set() has never named, with or without a handler.
  void EndStart() ABSL_LOCKS_EXCLUDED(mutex_);

  // Runs the handler on this thread. `call_off` may be called meanwhile, from another thread and more than once, and
  // must not come back here: from then on `body` and `reply` have to fail. Without a handler: kUnimplemented if the node
  // lacks the method, and otherwise StartingOrStoppingError().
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
  bool is_starting_ ABSL_GUARDED_BY(mutex_) = true;
  // Null for a method without a handler.
  std::map<std::string, std::shared_ptr<Served>, std::less<>> served_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace repotxn::wal

#endif  // REPOTXN_WAL_PEER_HANDLERS_H_
