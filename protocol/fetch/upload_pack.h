// Serves `git fetch` and `git clone`: stock `git upload-pack` in a read snapshot, unless there is
// a shortcut (protocol/fetch/fetch_shortcuts.h).
//
// A stateful session uses one snapshot throughout.
//
// Each stateless request gets the newest state. What an advertisement or an ls-refs showed stays pinned for a
// while; a version-0 request whose want is no tip any more is served from the youngest pinned
// snapshot in which all wants are tips. Other pins are tried for half a second, and then it is refused as Git does.
//
// The request (wants and haves) is held in memory, bounded; the answer (the pack) is streamed. The
// child is killed when the client goes away or takes too long.
//
// Thread-safe.
#ifndef REPOTXN_PROTOCOL_UPLOAD_PACK_H_
#define REPOTXN_PROTOCOL_UPLOAD_PACK_H_

#include <cstddef>
#include <cstdint>
#include <mutex>
#include <optional>
#include <string>
#include <utility>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "absl/time/time.h"
#include "protocol/fetch/fetch_policy.h"
#include "protocol/fetch/fetch_shortcuts.h"
#include "protocol/fetch/pinned_snapshots.h"
#include "protocol/fetch/ref_advertiser.h"
#include "protocol/fetch/request_memory.h"
#include "protocol/options.h"
#include "protocol/request.h"
#include "protocol/result.h"
#include "protocol/stream.h"
#include "services/expunge.h"
#include "storage/clock.h"
#include "txn/repository_path.h"
#include "txn/store.h"

namespace repotxn::protocol {

class UploadPack {
 public:
  // `store` and `clock` must outlive it.
  UploadPack(txn::Store* store, storage::Clock* clock, const UploadPackOptions& options)
      : shortcuts_(store, clock, options),
        store_(store),
        options_(options),
        pins_(clock, options.pin_duration, options.pins_max),
        advertiser_([this](auto files, const auto& path) { Pins().PinFiles(std::move(files), path); }, store, clock),
        requests_(options.request_bytes_max, options.request_bytes_total_max),
        expunge_listener_(store->expunger()->Listen([this](const auto& network) { Forget(network); })) {}

  // As the methods of Server, after authorization.
  Result Serve(const Request& request, Stream& stream);
  Result Advertise(const Request& request, Stream& stream);
  Result ServeStateless(const Request& request, Stream& stream);
  FetchMetrics Metrics() const { return shortcuts_.Metrics(); }
  // Lets go of all pinned snapshots and cached responses; before the store closes.
  void Shutdown() {
    pins_.Clear();
    shortcuts_.Close();
  }

 private:
  // What became of a child.
  enum class ChildEnd : uint8_t {
    kAnswered,    // its output went to the client, as far as the client took it
    kNotOurRef,   // it refused a want; nothing was sent
    kFailed,      // it could not run, or ended without a word; nothing was sent
  };
  struct ChildRun {
    ChildEnd end = ChildEnd::kFailed;
    absl::Status status;
  };
  // The newest state of a request's repository.
  struct Source {
    // Key of the repository's pins: its id, so that a new repository of the same path has none.
    std::string pin_key;
    // Keeps the objects, but neither packs that are merged later nor evicted ones.
    PinnedSnapshots::Snapshot pin;
    FetchPolicy policy;
    // In a stateful session, the version of the repository before the snapshot was taken.
    std::string version = {};
  };
  absl::StatusOr<Source> OpenSource(const Request& request);
  // The directory of `source` with its packs on the disk, for Git to read.
  absl::StatusOr<PinnedSnapshots::Snapshot> WithPacks(const Source& source);
  // The output of upload-pack in `snapshot`. Without a `command` it is the advertisement.
  std::unique_ptr<FetchOutput> ChildOutput(const Request& request,
                                           PinnedSnapshots::Snapshot snapshot,
                                           const FetchPolicy& policy, const std::string* command);
  // Sends `prefix` and `output`. Refused wants are kept from the client only when `holds_refusal`.
  // If the child fails, the repository is scrubbed soon.
  ChildRun Relay(const Request& request, FetchOutput& output, const std::string* command,
                 absl::string_view prefix, bool holds_refusal, Stream& out,
                 std::optional<size_t> length = std::nullopt);
  // Sends the response that `shortcut` has. No value if nothing was sent, and Git has to answer.
  std::optional<absl::Status> TakeShortcut(const Request& request, const std::string& command,
                                           FetchShortcut* shortcut, bool is_stateless, Stream& out);
  // One command of a stateful session; an empty one asks for the capabilities.
  ChildRun RunCommand(const Request& request, const Source& source, std::string& command, Stream& stream);
  // A stateful session of version 0 or 1, and of version 2.
  absl::Status Negotiate(const Request& request, const Source& source, Stream& stream);
  absl::Status ServeCommands(const Request& request, const Source& source, Stream& stream);
  void Pin(const std::string& key, PinnedSnapshots::Snapshot snapshot);
  // For adding a pin: starts their expiry.
  PinnedSnapshots& Pins();
  // Drops all that may hold objects which were expunged from `network`.
  void Forget(const std::vector<txn::RepositoryInfo>& network);

  FetchShortcuts shortcuts_;
  txn::Store* const store_;
  const UploadPackOptions options_;
  PinnedSnapshots pins_;
  RefAdvertiser advertiser_;
  RequestMemory requests_;
  std::shared_ptr<void> expunge_listener_;  // Last, because it calls this object.
};

}  // namespace repotxn::protocol

#endif  // REPOTXN_PROTOCOL_UPLOAD_PACK_H_
