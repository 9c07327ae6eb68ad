#include "server/daemon/cluster/host_link.h"

#include <openssl/hmac.h>
#include <openssl/sha.h>

#include <algorithm>
#include <utility>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "server/daemon/base/access.h"
#include "server/daemon/cluster/url_forwarding.h"
#include "storage/random.h"
#include "storage/status_macros.h"

namespace repotxn::daemon {
namespace {

// Its header is empty, or the name of a node that the receiver probes in turn.
constexpr absl::string_view kHostProbeMethod = "http.host_probe";
constexpr const char* kOriginHeader = "repotxn-origin";
constexpr const char* kDelegatedHeader = "repotxn-delegated";
constexpr const char* kSignatureHeader = "repotxn-signature";

// Empty if OpenSSL fails.
std::string SignatureOf(const std::string& key, const HttpRequest& request) {
  const std::string text =
      absl::StrCat(request.Header(kOriginHeader), "\n", request.Header(kDelegatedHeader), "\n",
                   request.Header(kForwardedHeader));
  std::string digest(SHA256_DIGEST_LENGTH, '\0');
  const unsigned char* const made =
      HMAC(EVP_sha256(), key.data(), static_cast<int>(key.size()),
           reinterpret_cast<const unsigned char*>(text.data()), text.size(),
           reinterpret_cast<unsigned char*>(digest.data()), nullptr);
  return made != nullptr ? absl::BytesToHexString(digest) : "";
}

}  // namespace

HostLink::HostLink(cluster::GrpcPeerLink* link, absl::Duration probe_timeout)
    : link_(link), key_(SHA256_DIGEST_LENGTH, '\0') {
  storage::SystemRandom()->Fill(key_.data(), key_.size());
  const auto answer = [this, probe_timeout](const wal::PeerRequest& call, const wal::ByteSource&,
                                            const wal::ByteSink&) -> absl::StatusOr<std::string> {
    if (call.header.empty()) return key_;
    REPOTXN_ASSIGN_OR_RETURN(const wal::NodeName onward, wal::NodeName::Parse(call.header));
    REPOTXN_RETURN_IF_ERROR(Probe(onward, {}, probe_timeout, {}).status());
    return key_;
  };
  link_->Serve(kHostProbeMethod, answer);
}

HostLink::~HostLink() { link_->Serve(kHostProbeMethod, nullptr); }

absl::StatusOr<std::string> HostLink::Probe(const wal::NodeName& node, const wal::NodeName& onward,
                                            absl::Duration timeout,
                                            const storage::CancellationToken& cancellation) const {
  const std::string header = onward.IsNone() ? std::string() : std::string(onward.text());
  return link_->CallUnlessCancelled(node, kHostProbeMethod, header, {}, {}, timeout, cancellation);
}

void HostLink::Sign(const std::string& key, HttpRequest* request) {
  // A host may give any bytes as the origin.
  request->headers[kOriginHeader] = absl::Base64Escape(request->peer);
  request->headers[kDelegatedHeader] = request->is_delegated ? "1" : "0";
  request->headers[kSignatureHeader] = SignatureOf(key, *request);
}

void HostLink::Accept(HttpRequest* request) const {
  std::string origin;
  const absl::string_view signature = request->Header(kSignatureHeader);
  if (signature.empty() || !EqualInConstantTime(signature, SignatureOf(key_, *request)) ||
      !absl::Base64Unescape(request->Header(kOriginHeader), &origin)) {
    request->headers.erase(kForwardedHeader);
    return;
  }
  request->peer = std::move(origin);
  request->hops = static_cast<int>(std::ranges::count(request->Header(kForwardedHeader), ',')) + 1;
  request->is_delegated = request->Header(kDelegatedHeader) == "1";
}

}  // namespace repotxn::daemon
