// What a repository's own configuration allows in a push. docs/reference/git-settings.md lists the settings.
//
// Thread-compatible.
#ifndef REPOTXN_PROTOCOL_PUSH_POLICY_H_
#define REPOTXN_PROTOCOL_PUSH_POLICY_H_

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "absl/time/time.h"
#include "objects/config/parsed_config.h"
#include "protocol/request.h"
#include "storage/id128.h"
#include "txn/object_staging.h"
#include "txn/transaction.h"

namespace repotxn::protocol {

struct PushPolicy {
  bool deny_deletes = false;            // receive.denyDeletes
  bool deny_non_fast_forwards = false;  // receive.denyNonFastForwards
  bool deny_delete_current = true;      // receive.denyDeleteCurrent; Git refuses by default
  bool fsck_objects = false;            // receive.fsckObjects, else transfer.fsckObjects
  // transfer.hideRefs and receive.hideRefs in file order; '!' shows again what an earlier line hid.
  std::vector<std::string> hidden;
  // The patterns for fetches, with RequestSettings::conceals_hidden_refs. Either list hides a ref.
  std::vector<std::string> unfetchable = {};

  bool warn_delete_current = false;    // receive.denyDeleteCurrent = warn
  bool http_receive_pack = true;       // http.receivepack; applies to stateless requests only
  int64_t input_bytes_max = 0;         // receive.maxInputSize; 0 is no limit
  bool advertise_atomic = true;        // receive.advertiseAtomic
  bool advertise_push_options = true;  // receive.advertisePushOptions
  bool advertise_session_id = false;   // transfer.advertiseSID
  bool advertise_ofs_delta = true;     // repack.useDeltaBaseOffset
  bool shallow_update = false;         // receive.shallowUpdate
  bool update_server_info = false;     // receive.updateServerInfo
  // receive.keepAlive. Zero sends none; unset leaves it to the server's option.
  std::optional<absl::Duration> keep_alive = {};
  // core.hooksPath with ~ expanded. A relative path starts at the repository.
  std::optional<std::string> hooks_path = {};
  std::vector<std::string> proc_receive_refs = {};  // receive.procReceiveRefs
  std::string fsck_severities = {};                 // receive.fsck.<id>, as "id=severity,..."
  std::vector<std::string> fsck_skip_lists = {};    // receive.fsck.skipList, paths like hooks_path
  bool advise_ignored_hook = true;                  // advice.ignoredHook

  // kFailedPrecondition if one of these settings has an invalid value or the configuration includes
  // another file, because the push may be one that it is meant to forbid.
  static absl::StatusOr<PushPolicy> Parse(const objects::ParsedConfig& config);

  // Puts the settings of one request on top of the repository's.
  void Override(const RequestSettings& settings);

  // The last pattern that is the name or a directory of it decides. `target` is where a symbolic ref leads.
  bool IsHidden(absl::string_view name, absl::string_view target = "") const;
  // Whether a command goes to the proc-receive hook instead of updating its ref.
  bool IsForProcReceive(absl::string_view name, bool is_create, bool is_delete) const;

  // Sets the content checks in `options` and lowers its size limit to receive.maxInputSize. Skip
  // lists inside the repository are read in `transaction`; a missing one is kFailedPrecondition.
  absl::Status ApplyTo(txn::Transaction& transaction, const RepositoryId& id,
                       txn::IndexPackOptions* options) const;
};

}  // namespace repotxn::protocol

#endif  // REPOTXN_PROTOCOL_PUSH_POLICY_H_
