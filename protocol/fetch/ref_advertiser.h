// Answers `ls-refs` and the advertisements of a fetch from committed state in memory, with the
// bytes that `git upload-pack` would send. It needs no snapshot directory and no subprocess, except
// to learn the capabilities (protocol/fetch/capability_cache.h).
//
// It declines whatever it is not sure of, and every error. Nothing has been sent then, and the
// caller gives the request to Git.
//
// Thread-safe.
#ifndef REPOTXN_PROTOCOL_REF_ADVERTISER_H_
#define REPOTXN_PROTOCOL_REF_ADVERTISER_H_

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "protocol/fetch/capability_cache.h"
#include "protocol/request.h"
#include "protocol/result.h"
#include "protocol/stream.h"
#include "storage/clock.h"
#include "txn/store.h"

namespace repotxn::protocol {

class RefAdvertiser {
 public:
  // Gets the result of Store::PinObjectsOf() from before each stateless listing, to keep the
  // objects that the client may ask for next.
  using PathPinner = std::function<void(std::shared_ptr<const wal::Lsn>, const std::string& path)>;
  using FilePinner = std::function<void(std::shared_ptr<const wal::Lsn>)>;

  // The snapshot directory that will serve the client's next request. The answer must match it.
  struct Session {
    std::string repository;  // its id in hex
    wal::Lsn lsn;
  };

  // `store` and `clock` must outlive it.
  RefAdvertiser(txn::Store* store, storage::Clock* clock, FilePinner pin)
      : RefAdvertiser([pin = std::move(pin)](auto files, const auto&) { pin(std::move(files)); },
                      store, clock) {}
  RefAdvertiser(PathPinner pin, txn::Store* store, storage::Clock* clock)
      : store_(store), pin_(std::move(pin)), capabilities_(clock) {}

  // For an authorized request. `command` is a whole version 2 request, or no value for the
  // advertisement. `session` is null for a stateless version 2 request. Earlier versions get only
  // the smart HTTP advertisement, with its header, and need a `session`. Returns no value if it
  // declines.
  std::optional<Result> Answer(const Request& request, std::optional<absl::string_view> command,
                               const Session* session, Stream& out);

 private:
  struct Reading;

  absl::StatusOr<Reading> BeginReading(const Request& request,
                                       std::optional<absl::string_view> command, bool is_stateless);
  // May move the snapshot of the transaction forward.
  absl::StatusOr<std::string> LearnCapabilities(const Request& request, const Reading& reading);

  txn::Store* const store_;
  const PathPinner pin_;
  CapabilityCache capabilities_;
};

}  // namespace repotxn::protocol

#endif  // REPOTXN_PROTOCOL_REF_ADVERTISER_H_
