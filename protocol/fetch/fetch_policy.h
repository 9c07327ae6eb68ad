// What a repository's configuration means for a fetch. `git upload-pack` reads most settings
// itself; these are the ones that `git http-backend` would read, and those with another default
// here.
//
// Thread-compatible.
#ifndef REPOTXN_PROTOCOL_FETCH_POLICY_H_
#define REPOTXN_PROTOCOL_FETCH_POLICY_H_

#include <cstddef>
#include <cstdint>
#include <limits>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "objects/config/parsed_config.h"
#include "protocol/request.h"
#include "txn/transaction.h"

namespace repotxn::protocol {

// What one `git upload-pack` child does.
enum class FetchStep : uint8_t { kAdvertise, kOneRequest, kSession };

struct PackerOptions {
  bool searches_deltas = false;  // pack-objects disregards the stored deltas.
  bool is_silent = false;        // The client gets none of its messages.
};

class FetchPolicy {
 public:
  // kFailedPrecondition if a setting has an invalid value.
  static absl::StatusOr<FetchPolicy> Parse(const objects::ParsedConfig& config,
                                           const RequestSettings& request = {});

  // As Parse(), and with RequestSettings::conceals_hidden_refs it also hides the symbolic refs of
  // repository `id` that lead to a hidden ref. That reads all its refs. kFailedPrecondition if HEAD
  // is one of them and the request has a protocol before version 2, in which Git names its target
  // anyway.
  static absl::StatusOr<FetchPolicy> Read(txn::Transaction& txn, const RepositoryId& id,
                                          const objects::ParsedConfig& config,
                                          const Request& request);

  // The patterns of the repository, followed by those of the request.
  const std::vector<std::string>& hidden() const { return hidden_; }

  // Whether a stateless request with a body of `request_bytes` may be served: kPermissionDenied for
  // http.uploadpack, kResourceExhausted for http.maxRequestBuffer.
  absl::Status AdmitStateless(size_t request_bytes) const;

  // False if Git may refuse some filter.
  bool allows_all_filters() const { return allows_filter_ && !restricts_filters_; }

  // Whether a setting that only Git implements shapes the packs.
  bool needs_git() const { return needs_git_; }

  // Settings for the child's command line. None overrides a setting of the repository.
  std::vector<std::string> DefaultsFor(FetchStep step) const;
  // The setting that changes how the child runs pack-objects, or empty if nothing has to change.
  std::string PackObjectsHook(PackerOptions packer) const;
  // The request's settings for the child's command line. A response may be reused only for a
  // request that has the same.
  const std::vector<std::string>& overrides() const { return overrides_; }

 private:
  void Hide(const std::string& pattern);

  bool http_upload_pack_ = true;
  int64_t request_bytes_max_ = std::numeric_limits<int64_t>::max();
  bool allows_filter_ = true;
  bool has_packfile_uris_ = false;
  bool needs_git_ = false;
  bool restricts_filters_ = false;
  bool has_filter_setting_ = false;
  bool has_want_setting_ = false;  // one of uploadpack.allow*SHA1InWant
  std::vector<std::string> hidden_;
  std::vector<std::string> overrides_;
};

}  // namespace repotxn::protocol

#endif  // REPOTXN_PROTOCOL_FETCH_POLICY_H_
