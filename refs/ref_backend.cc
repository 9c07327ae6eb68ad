#include "refs/ref_backend.h"

#include <string>

#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "refs/files_backend.h"
#include "refs/loose_refs.h"
#include "refs/reftable/stack.h"
#include "refs/reftable/stubs.h"
#include "refs/reftable_backend.h"
#include "storage/status_macros.h"

namespace repotxn::refs {
namespace {

absl::Status CheckNothingIsLost(const RefImage& from, absl::Span<const RefWrite> writes) {
  for (const auto& [name, fault] : from.faults()) {
    if (!absl::IsDataLoss(fault) || IsWritten(writes, name)) continue;
    return absl::DataLossError(absl::StrCat("cannot change the ref format: ", name, " is damaged"));
  }
  if (from.singles().contains("HEAD") || IsWritten(writes, kHeadText)) return absl::OkStatus();
  return absl::DataLossError("cannot change the ref format: HEAD is missing");
}

}  // namespace

const RefBackend& RefBackend::Of(RefFormat format) {
  return format == RefFormat::kReftable ? ReftableBackend() : FilesBackend();
}

const RefBackend* RefBackend::OwnerOf(absl::string_view path) {
  const RefBackend& backend = ReftableBackend();
  const bool is_inside = absl::ConsumePrefix(&path, backend.traits().own_directory) &&
                         (path.empty() || path.front() == '/');
  return is_inside ? &backend : nullptr;
}

absl::StatusOr<const RefBackend*> RefBackend::Detect(storage::FileSystem& fs,
                                                     const storage::StorePath& repository) {
  REPOTXN_ASSIGN_OR_RETURN(const bool has_stubs, reftable::HasStubs(fs, repository));
  return has_stubs ? &ReftableBackend() : &FilesBackend();
}

absl::StatusOr<std::shared_ptr<const RefImage>> LoadRefImage(
    storage::FileSystem& fs, const storage::StorePath& repository, ObjectFormat format,
    const std::optional<BulkSummary>& known) {
  REPOTXN_ASSIGN_OR_RETURN(const RefBackend* const backend, RefBackend::Detect(fs, repository));
  REPOTXN_ASSIGN_OR_RETURN(auto image, backend->Load(fs, repository, format, known));
  const std::string head(kHeadText);
  if (image->singles().contains(head) || image->faults().contains(head)) return image;
  // A reftable repository without both stubs must not pass for an empty one and take updates.
  if (!fs.Stat(repository / reftable::kListPath).ok()) return image;
  return reftable::StackDamage(kHeadText, "file is missing, and reftable/ has a list of tables");
}

std::shared_ptr<const RefImage> EmptyRefImage(ObjectFormat format) {
  return ImageOfPackedRefs(PackedRefs(format));
}

absl::StatusOr<std::shared_ptr<const RefImage>> ConvertRefs(const RefImage& from,
                                                            absl::Span<const RefWrite> writes,
                                                            TagPeeler peel, const RefBackend& to,
                                                            RefDirectory& directory) {
  REPOTXN_RETURN_IF_ERROR(CheckNothingIsLost(from, writes));
  const bool is_peeling_known = from.IsPeelingKnown();
  return to.Rewrite(directory, from.object_format(), [&](auto add) {
    absl::Status status;
    const auto* write = writes.begin();
    // Values from the log are already peeled.
    const auto add_write = [&] {
      if (!write->state->value.is_absent()) add(*write->name, write->state->value);
      ++write;
    };
    from.Walk("", "", [&](absl::string_view name, const RefValue& value) {
      while (write != writes.end() && name.compare(*write->name) > 0) add_write();
      if (write != writes.end() && *write->name == name) return true;
      // Both formats promise that every annotated tag has its peeled id.
      const bool may_be_tag = value.is_object() && value.peeled().empty() &&
                              (!is_peeling_known || from.singles().contains(std::string(name)));
      const absl::StatusOr<ObjectId> peeled = may_be_tag ? peel(value.oid()) : value.peeled();
      status = peeled.status();
      if (status.ok()) add(name, may_be_tag ? RefValue::Object(value.oid(), *peeled) : value);
      return status.ok();
    });
    while (status.ok() && write != writes.end()) add_write();
    return status;
  });
}

bool HasHead(storage::FileSystem& fs, const storage::StorePath& repository, ObjectFormat format) {
  const absl::StatusOr<RefValue> head = ReadLooseRef(fs, repository, RefName::Head(), format);
  return (head.ok() && !head->is_absent()) || reftable::HasStubs(fs, repository).value_or(false);
}

absl::Status PrepareForSkeleton(storage::FileSystem& fs, const storage::StorePath& repository) {
  return reftable::RemoveBranchesStub(fs, repository);
}

}  // namespace repotxn::refs
