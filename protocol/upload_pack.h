// Serves `git fetch` and `git clone`: stock `git upload-pack` in a read snapshot.
//
// A stateful session uses one snapshot throughout.
//
// Each stateless request gets the newest state. What an advertisement or an ls-refs showed stays pinned for a
// while; a version-0 request whose want is no tip any more is served from the youngest pinned
// snapshot that has it, else refused as Git does.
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
#include <string>
#include <utility>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "absl/time/time.h"
#include "protocol/fetch_policy.h"
#include "protocol/options.h"
#include "protocol/pinned_snapshots.h"
#include "protocol/ref_advertiser.h"
#include "protocol/request.h"
#include "protocol/result.h"
#include "protocol/stream.h"
#include "storage/clock.h"
#include "txn/repository_path.h"
#include "txn/store.h"

namespace repotxn::protocol {

class UploadPack {
 public:
  // `store` and `clock` must outlive it.
  UploadPack(txn::Store* store, storage::Clock* clock, const UploadPackOptions& options)
      : store_(store),
        options_(options),
        pins_(clock, options.pin_duration, options.pins_max),
        advertiser_(store, clock, [this](auto files) { Pins().PinFiles(std::move(files)); }) {}

  // As the methods of Server, after authorization.
  Result Serve(const Request& request, Stream& stream);
  Result Advertise(const Request& request, Stream& stream);
  Result ServeStateless(const Request& request, Stream& stream);
  // Lets go of all pinned snapshots; before the store closes.
  void DropPins() { pins_.Clear(); }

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
    PinnedSnapshots::Snapshot snapshot;
    FetchPolicy policy;
  };
  absl::StatusOr<Source> OpenSource(const Request& request);
  // Runs upload-pack in `snapshot`. `prefix` goes before its output. Refused wants are kept from the
  // client only when `holds_refusal`. If the child fails, the repository is scrubbed soon.
  ChildRun RunChild(const Request& request, const txn::SnapshotDirectory& snapshot,
                    const FetchPolicy& policy, bool is_advertisement,
                    const std::string& input, absl::string_view prefix, bool holds_refusal,
                    Stream& out);
  // A stateful session of version 0 or 1, and of version 2.
  absl::Status Negotiate(const Request& request, const Source& source, Stream& stream);
  absl::Status ServeCommands(const Request& request, const Source& source, Stream& stream);
  void Pin(const std::string& key, PinnedSnapshots::Snapshot snapshot);
  // For adding a pin: starts their expiry.
  PinnedSnapshots& Pins();

  txn::Store* const store_;
  const UploadPackOptions options_;
  PinnedSnapshots pins_;
  RefAdvertiser advertiser_;
  std::once_flag expiry_started_;
};

}  // namespace repotxn::protocol

#endif  // REPOTXN_PROTOCOL_UPLOAD_PACK_H_
