#include "refs/ref_inspection.h"

#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "refs/loose_refs.h"
#include "refs/packed_refs.h"
#include "refs/reftable/stack.h"
#include "refs/reftable/stubs.h"
#include "storage/status_macros.h"

namespace repotxn::refs {
namespace {

absl::Status InspectStub(storage::FileSystem& fs, const storage::StorePath& repository,
                         absl::string_view name, absl::string_view expected,
                         std::vector<RefFileDamage>* damage) {
  const auto content = storage::ReadFile(fs, repository / name, kLooseRefBytesMax);
  const absl::Status& status = content.status();
  expected = absl::StripAsciiWhitespace(expected);
  if (absl::IsNotFound(status)) {
    damage->push_back({std::string(name), 0, "is missing"});
  } else if (!status.ok() && !absl::IsFailedPrecondition(status) &&
             !absl::IsInvalidArgument(status) && !absl::IsOutOfRange(status)) {
    return status;
  } else if (!status.ok() || absl::StripAsciiWhitespace(*content) != expected) {
    damage->push_back(
        {std::string(name), 0,
         absl::StrCat("is damaged: expected a file with the line \"", expected, "\"")});
  }
  return absl::OkStatus();
}

RefFileDamage DamageOfLoad(const absl::Status& status) {
  RefFileDamage damage = RefFileDamageDetail(status).value_or(
      RefFileDamage{std::string(reftable::kDirectory), 0, std::string(status.message())});
  damage.rule = damage.rule == reftable::kFileIsMissing ? "is missing"
                                                        : absl::StrCat("is damaged: ", damage.rule);
  return damage;
}

}  // namespace

bool IsRefStorage(const RefBackend& backend, absl::string_view name) {
  return name == kHeadText || name == kPackedRefsPath || name == "refs" ||
         absl::StartsWith(name, "refs/") || backend.Owns(name);
}

absl::StatusOr<RefStorageReport> InspectRefStorage(const RefBackend& backend,
                                                   storage::FileSystem& fs,
                                                   const storage::StorePath& repository,
                                                   ObjectFormat format) {
  RefStorageReport report;
  if (!backend.traits().has_linked_files) return report;
  REPOTXN_RETURN_IF_ERROR(
      InspectStub(fs, repository, kHeadText, reftable::kHeadStub, &report.of_markers));
  REPOTXN_RETURN_IF_ERROR(InspectStub(fs, repository, reftable::kBranchesStubPath,
                                      reftable::kBranchesStub, &report.of_markers));
  auto image = backend.Load(fs, repository, format);
  if (absl::IsDataLoss(image.status())) {
    report.of_refs.push_back(DamageOfLoad(image.status()));
    return report;
  }
  REPOTXN_ASSIGN_OR_RETURN(report.image, std::move(image));
  for (const auto& [name, fault] : report.image->faults()) {
    if (!absl::IsDataLoss(fault)) continue;
    // One is enough, because finding its table reads all of them.
    report.of_refs.push_back({FileOfRef(backend, fs, repository, format, name), 0,
                              absl::StrCat("has the invalid ref ", absl::CHexEscape(name))});
    break;
  }
  return report;
}

std::string FileOfRef(const RefBackend& backend, storage::FileSystem& fs,
                      const storage::StorePath& repository, ObjectFormat format,
                      absl::string_view name) {
  std::string file(backend.traits().own_directory);
  const auto stack = reftable::Stack::Load(fs, repository, format);
  if (!stack.ok()) return file;
  for (const reftable::NamedTable& each : stack->tables()) {
    const reftable::TableCursor cursor(*each.table, name);
    if (!cursor.done() && cursor.name() == name) file = reftable::PathOfTable(each.name);
  }
  return file;
}

absl::StatusOr<std::optional<std::string>> FindUnusedNewerRefs(const RefBackend& backend,
                                                               storage::FileSystem& fs,
                                                               const storage::StorePath& repository,
                                                               ObjectFormat format) {
  if (!backend.traits().has_linked_files) return std::nullopt;
  REPOTXN_ASSIGN_OR_RETURN(const auto stack, reftable::Stack::Load(fs, repository, format));
  REPOTXN_ASSIGN_OR_RETURN(const auto entries, fs.List(repository / reftable::kDirectory));
  const std::string next = absl::StrFormat("0x%012x-", stack.next_update_index());
  for (const storage::DirectoryEntry& entry : entries) {
    if (absl::StartsWith(entry.name, next) && reftable::ChecksumInName(entry.name)) {
      return reftable::PathOfTable(entry.name);
    }
  }
  return std::nullopt;
}

}  // namespace repotxn::refs
