#include "services/replica/uploaded_bundles.h"

#include <string>

#include "storage/clock.h"
#include "storage/status_macros.h"
#include "txn/format/catalogue.h"

namespace repotxn::txn {

absl::StatusOr<std::vector<Bundle>> ReadUploadedBundles(storage::MetadataStore& rows,
                                                        const RepositoryId& id) {
  std::vector<Bundle> bundles;
  const absl::StatusOr<std::string> row = rows.Get(RowOfBucketKey(kAttachmentKey));
  if (absl::IsNotFound(row.status())) return bundles;
  REPOTXN_RETURN_IF_ERROR(row.status());
  REPOTXN_ASSIGN_OR_RETURN(const auto versioned, SplitVersion(*row));
  REPOTXN_ASSIGN_OR_RETURN(const Attachment attachment, DecodeAttachment(versioned.second));
  if (attachment.state != Attachment::State::kAttached) return bundles;
  const auto add = [&bundles](absl::string_view, absl::string_view value) {
    REPOTXN_ASSIGN_OR_RETURN(const auto record, SplitVersion(value));
    REPOTXN_ASSIGN_OR_RETURN(bundles.emplace_back(), DecodeBundle(record.second));
    bundles.back().modified = storage::Clock::System()->Now();
    return absl::OkStatus();
  };
  REPOTXN_RETURN_IF_ERROR(rows.VisitPrefix(RowOfBucketKey(UploadedKey(id, "")), add));
  return bundles;
}

}  // namespace repotxn::txn
