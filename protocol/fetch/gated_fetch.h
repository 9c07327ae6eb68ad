// One fetch command on its way through the gate of the store's cache.
//
// A response has side bands only from its pack on, which is too late to tell of a download. So an
// evicted repository offers Git's capability sideband-all. This class takes that argument out of
// the command, and adds the side band to the response, so that nothing behind it has to know.
//
// Versions 0 and 1 lack that capability. But a clone is always answered with NAK and then side
// bands, so this class sends the NAK early and drops the real one. The answer to any other of their
// requests depends on the objects.
//
// Thread-compatible. `out` must outlive it.
#ifndef REPOTXN_PROTOCOL_FETCH_GATED_FETCH_H_
#define REPOTXN_PROTOCOL_FETCH_GATED_FETCH_H_

#include <memory>
#include <string>

#include "absl/status/statusor.h"
#include "protocol/request.h"
#include "protocol/stream.h"
#include "protocol/wire/pkt_line.h"
#include "txn/store.h"

namespace repotxn::protocol {

// Adds sideband-all to a version-2 advertisement, unless it has that already.
std::string WithSidebandAll(absl::string_view capabilities);

class GatedFetch final : public Stream {
 public:
  explicit GatedFetch(Stream& out) : out_(out) {}

  // Waits for the packs, and keeps them while this object exists. Then answer `*command`, which it
  // may change, on this stream. Errors: those of AwaitPacks().
  absl::Status Open(txn::Store& store, const Request& request, std::string* command);

  absl::StatusOr<size_t> Read(absl::Span<char> buffer) override { return out_.Read(buffer); }
  absl::Status Write(absl::string_view bytes) override;
  void BeginResponse() override { out_.BeginResponse(); }
  void SetResponseLength(size_t bytes) override;

 private:
  Stream& out_;
  std::shared_ptr<const void> packs_;
  bool has_bands_ = false;
  bool adds_band_ = false;  // Until the pack begins.
  bool drops_nak_ = false;
  PktDecoder response_;
};

}  // namespace repotxn::protocol

#endif  // REPOTXN_PROTOCOL_FETCH_GATED_FETCH_H_
