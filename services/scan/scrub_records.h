// The scrubber's durable records: private to txn/.
//
// They are rows of the metadata store that belong to this node. They are not in the log and are not
// copied to other nodes. Losing them only repeats work, so a malformed row counts as absent.
//
//   scrub/v/<id>   when the repository was last found undamaged, in seconds since 1970
//   scrub/d/<id>   its damage (services/scan/stored_damage.h)
//   scrub/cursor   the id of the last repository that the background pass visited
//   scrub/pass     when the last pass ended
//
// Changes to the damage are synced. Other writes become durable with the next synced one, at the
// latest at a checkpoint. Errors are those of the metadata store, which must outlive this object.
// Thread-safe.
#ifndef REPOTXN_TXN_SCRUB_RECORDS_H_
#define REPOTXN_TXN_SCRUB_RECORDS_H_

#include <map>
#include <optional>
#include <vector>

#include "absl/status/statusor.h"
#include "storage/kv/metadata_store.h"
#include "txn/scrub.h"

namespace repotxn::txn {

inline constexpr absl::string_view kScrubRowPrefix = "scrub/";

class ScrubRecords {
 public:
  explicit ScrubRecords(storage::MetadataStore* metadata) : metadata_(metadata) {}

  std::optional<absl::Time> VerifiedAt(const RepositoryId& id);
  absl::Status SetVerifiedAt(const RepositoryId& id, absl::Time time);

  using DamageMap = std::map<RepositoryId, std::vector<FileDamage>>;
  absl::StatusOr<DamageMap> LoadDamage();
  absl::Status SetDamage(const RepositoryId& id, const std::vector<FileDamage>& damage);

  // Zero at the start of a pass.
  RepositoryId Cursor();
  absl::Status SetCursor(const RepositoryId& id);
  std::optional<absl::Time> PassCompletedAt();
  absl::Status SetPassCompletedAt(absl::Time time);

  // Deletes the times of purged repositories: those between two that are adjacent in the catalogue.
  absl::Status ForgetBetween(const RepositoryId& id, const std::optional<RepositoryId>& next);

 private:
  std::optional<absl::Time> GetTime(absl::string_view key);
  absl::Status Put(absl::string_view key, absl::string_view value);

  storage::MetadataStore* const metadata_;
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_SCRUB_RECORDS_H_
