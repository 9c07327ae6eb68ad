#include "services/intake/ref_budget.h"

#include <string>
#include <utility>

#include "refs/ref_name.h"
#include "refs/ref_operations.h"
#include "wal/format/manifest_codec.h"

namespace repotxn::txn {
namespace {

constexpr size_t kBudgetBatchRefs = 4096;
// More than what the whole entry has only once, but each batch would count again.
constexpr int64_t kBudgetBatchBytes = 64;

}  // namespace

absl::Status ImportExceedsEntry() {
  return absl::OutOfRangeError(
      "its refs and small files do not fit in one log entry of 256 MiB, so some must be left "
      "out and pushed later");
}

void RefBudget::Add(absl::string_view name, const refs::RefValue& value) {
  // The other refs are few, and are left to the check of the staged transaction.
  if (!value.is_object() || name == refs::kHeadText) return;
  batch_.push_back({{}, std::string(name), {}, refs::RefValue::Object(value.oid()).ToLogged()});
  if (batch_.size() == kBudgetBatchRefs) Bytes();
}

int64_t RefBudget::Bytes() {
  if (batch_.empty()) return bytes_;
  wal::Manifest manifest;
  bytes_ -= wal::EncodedManifestBytes(manifest) + kBudgetBatchBytes;
  manifest.operations = refs::DeriveRefOperations(batch_, {}, {.packed_threshold = 0});
  manifest.note.ref_changes = std::exchange(batch_, {});
  return bytes_ += wal::EncodedManifestBytes(manifest);
}

absl::Status RefBudget::Check() {
  return Bytes() <= wal::kManifestBytesMax ? absl::OkStatus() : ImportExceedsEntry();
}

}  // namespace repotxn::txn
