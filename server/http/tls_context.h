// The certificates and settings that TLS connections share. TLS 1.2 is the oldest version spoken.
//
// Immutable and thread-safe. A connection keeps what it needs, so a context may be replaced or
// destroyed at any time.
#ifndef REPOTXN_HTTP_TLS_CONTEXT_H_
#define REPOTXN_HTTP_TLS_CONTEXT_H_

#include <openssl/types.h>

#include <memory>
#include <string>

#include "absl/status/statusor.h"

namespace repotxn::http {

class TlsContext {
 public:
  using Shared = std::shared_ptr<const TlsContext>;

  // Loads a PEM certificate chain and its unencrypted key. Returns kInvalidArgument, naming the
  // file, if one cannot be used or they do not match.
  static absl::StatusOr<Shared> ForServer(const std::string& cert_file,
                                          const std::string& key_file);
  // Trusts the authorities in the PEM file, or those of the system if the name is empty.
  static absl::StatusOr<Shared> ForClient(const std::string& ca_file);

  TlsContext();
  ~TlsContext();
  TlsContext(const TlsContext&) = delete;
  TlsContext& operator=(const TlsContext&) = delete;

  SSL_CTX* get() const { return context_; }

 private:
  SSL_CTX* const context_;
};

// Describes the oldest error that OpenSSL has queued on this thread, and clears the queue.
std::string TakeTlsError();

}  // namespace repotxn::http

#endif  // REPOTXN_HTTP_TLS_CONTEXT_H_
