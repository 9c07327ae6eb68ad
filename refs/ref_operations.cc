#include "refs/ref_operations.h"

#include <algorithm>
#include <map>
#include <optional>
#include <set>
#include <utility>
#include <variant>

#include "absl/container/flat_hash_set.h"
#include "absl/container/inlined_vector.h"
#include "refs/ref_name.h"
#include "refs/ref_value.h"
#include "storage/status_macros.h"
#include "wal/format/ref_derivation.h"

namespace repotxn::refs {
namespace {

using Kind = wal::LoggedRefValue::Kind;
using wal::NotePart;
using wal::PartDerivation;

bool IsHeadName(const std::string& name) { return name == kHeadText; }

bool IsLargeBatch(const NotePart& part, size_t threshold) {
  const auto updates =
      std::count_if(part.changes.begin(), part.changes.end(),
                    [](const wal::RefChange* change) { return wal::IsPackableChange(*change); });
  return static_cast<size_t>(updates) > threshold;
}

absl::Status Malformed(absl::string_view what) { return absl::DataLossError(what); }

// The status of RefValue::FromLogged(), without building the value of a plain object id.
absl::Status CheckValue(const wal::LoggedRefValue& value) {
  const size_t size = value.bytes.size();
  const bool is_plain_id =
      value.kind == Kind::kObject && value.peeled.empty() &&
      (size == ObjectIdBytes(ObjectFormat::kSha1) || size == ObjectIdBytes(ObjectFormat::kSha256)) &&
      value.bytes.find_first_not_of('\0') != std::string::npos;
  return is_plain_id ? absl::OkStatus() : RefValue::FromLogged(value).status();
}

absl::Status CheckChange(const wal::RefChange& change) {
  if (FindRefNameFault(change.name)) return Malformed("malformed ref name in a ref change");
  REPOTXN_RETURN_IF_ERROR(CheckValue(change.old_value));
  REPOTXN_RETURN_IF_ERROR(CheckValue(change.new_value));
  if (IsHeadName(change.name) && change.new_value.kind == Kind::kAbsent) {
    return Malformed("ref change deletes HEAD");
  }
  return absl::OkStatus();
}

absl::Status CheckPacking(const wal::RefsPacked& packing) {
  if (packing.refs.empty()) return Malformed("ref packing is empty");
  const std::string* last = nullptr;
  for (const wal::PackedRef& ref : packing.refs) {
    if (last != nullptr && !(*last < ref.name)) return Malformed("packed refs are not sorted");
    last = &ref.name;
    if (IsHeadName(ref.name) || FindRefNameFault(ref.name)) {
      return Malformed("malformed name of a packed ref");
    }
    const wal::LoggedRefValue value{Kind::kObject, ref.oid, ref.peeled};
    REPOTXN_RETURN_IF_ERROR(RefValue::FromLogged(value).status());
  }
  return absl::OkStatus();
}

}  // namespace

std::vector<wal::Operation> DeriveRefOperations(absl::Span<const wal::RefChange> ref_changes,
                                                absl::Span<const wal::RefsPacked> refs_packed,
                                                const RefOperationOptions& options) {
  std::vector<wal::Operation> operations;
  // Most entries write one loose ref, which needs no grouping or sorting.
  if (ref_changes.size() == 1 && refs_packed.empty() && options.packed_threshold > 0 && wal::IsPackableChange(ref_changes[0])) {
    operations.reserve(1);
    wal::AppendLooseRef(ref_changes[0], &operations);
    return operations;
  }
  for (const NotePart& part : wal::PartsOfNote(ref_changes, refs_packed)) {
    const PartDerivation derivation(part, IsLargeBatch(part, options.packed_threshold));
    if (operations.empty()) operations.reserve(derivation.size());
    derivation.AppendTo(&operations);
  }
  return operations;
}

bool IsRefOperation(const wal::Operation& operation) {
  return wal::RefRepositoryOf(operation).has_value();
}

absl::Status VerifyRefNote(const wal::Note& note) {
  for (const wal::RefChange& change : note.ref_changes) {
    REPOTXN_RETURN_IF_ERROR(CheckChange(change));
  }
  std::set<RepositoryId> packed_repositories;
  for (const wal::RefsPacked& packing : note.refs_packed) {
    REPOTXN_RETURN_IF_ERROR(CheckPacking(packing));
    if (!packed_repositories.insert(packing.id).second) {
      return Malformed("duplicate ref packing for a repository");
    }
  }
  if (note.ref_changes.size() + note.refs_packed.size() <= 1) return absl::OkStatus();  // nothing can be there twice
  for (const NotePart& part : wal::PartsOfNote(note.ref_changes, note.refs_packed)) {
    absl::flat_hash_set<absl::string_view> names;
    for (const wal::RefChange* change : part.changes) {
      if (!names.insert(change->name).second) return Malformed("duplicate change to a ref");
    }
    for (const wal::PackedRef* ref : part.packed) {
      if (names.contains(ref->name)) return Malformed("ref both changed and packed");
    }
  }
  return absl::OkStatus();
}

absl::Status VerifyRefOperations(const wal::Manifest& manifest) {
  const wal::NoteParts parts = wal::PartsOfNote(manifest.note.ref_changes, manifest.note.refs_packed);
  REPOTXN_RETURN_IF_ERROR(VerifyRefNote(manifest.note));
  absl::InlinedVector<absl::InlinedVector<const wal::Operation*, 2>, 1> operations(parts.size());
  for (const wal::Operation& operation : manifest.operations) {
    const auto id = wal::RefRepositoryOf(operation);
    if (!id) continue;
    const std::optional<size_t> part = wal::FindNotePart(parts, *id);
    if (!part) return Malformed("ref operations without a ref change");
    operations[*part].push_back(&operation);
  }
  for (size_t i = 0; i < parts.size(); ++i) {
    if (!PartDerivation(parts[i], false).Equals(operations[i]) &&
        !PartDerivation(parts[i], true).Equals(operations[i])) {
      return Malformed("ref operations differ from the ref changes");
    }
  }
  return absl::OkStatus();
}

RefPlacements::RefPlacements(const wal::Manifest& manifest) {
  for (const wal::Operation& operation : manifest.operations) {
    if (const auto* edit = std::get_if<wal::EditPackedRefs>(&operation)) {
      edits_.emplace(edit->id, edit);
    }
  }
}

RefPlacement RefPlacements::Of(const wal::RefChange& change) const {
  if (change.new_value.kind == Kind::kAbsent) return RefPlacement::kAbsent;
  const auto edit = edits_.find(change.id);
  if (edit == edits_.end()) return RefPlacement::kLoose;
  const std::vector<wal::PackedRef>& set = edit->second->set;
  const auto line = std::lower_bound(
      set.begin(), set.end(), change.name,
      [](const wal::PackedRef& ref, const std::string& name) { return ref.name < name; });
  return line != set.end() && line->name == change.name ? RefPlacement::kPacked
                                                        : RefPlacement::kLoose;
}

}  // namespace repotxn::refs
