#include "refs/reftable_backend.h"

#include <algorithm>
#include <array>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/strip.h"
#include "refs/files_backend.h"
#include "refs/ref_directory.h"
#include "refs/ref_error.h"
#include "refs/reftable/stack.h"
#include "refs/reftable/stubs.h"
#include "refs/reftable/table_writer.h"
#include "storage/base/check.h"
#include "storage/status_macros.h"

namespace repotxn::refs {
namespace {

using reftable::MergedCursor;
using reftable::NamedTable;
using reftable::Record;
using reftable::Stack;

constexpr absl::string_view kBulkPrefix = "refs/";
constexpr absl::string_view kReftableDirectories[] = {"refs", reftable::kDirectory};

bool PointsToObject(const Record& record) {
  return record.kind == Record::Kind::kObject || record.kind == Record::Kind::kPeeled;
}

// Absent unless the record points to an object.
RefValue ObjectValueOf(const Record& record, ObjectFormat format) {
  if (!PointsToObject(record)) return RefValue::Absent();
  const auto id = [](absl::string_view bytes) {
    return bytes.empty() ? ObjectId() : ObjectId::FromBytes(bytes).value_or(ObjectId());
  };
  const size_t size = ObjectIdBytes(format);
  return RefValue::Object(id(record.value.substr(0, size)), id(record.value.substr(size)));
}

// What keeps a record from being a ref of a store, or OK.
absl::Status FaultOfRecord(const Record& record, ObjectFormat format) {
  const auto damaged = [&record](absl::string_view rule) {
    return RefFileDamageError({std::string(record.name), 0, std::string(rule)});
  };
  if (const auto fault = FindRefNameFault(record.name)) {
    // Names such as ORIG_HEAD keep no objects alive, so nothing is lost without them.
    return absl::StartsWith(record.name, kBulkPrefix)
               ? damaged(fault->rule)
               : RefNameError(record.name, fault->offset, fault->rule);
  }
  if (record.kind == Record::Kind::kSymbolic) {
    const bool is_valid = !FindRefNameFault(record.value) && record.value != kHeadText;
    return is_valid ? absl::OkStatus() : damaged("invalid target of a symbolic ref");
  }
  for (size_t at = 0; at < record.value.size(); at += ObjectIdBytes(format)) {
    if (record.value.find_first_not_of('\0', at) >= at + ObjectIdBytes(format)) {
      return damaged("zero object id");
    }
  }
  return absl::OkStatus();
}

bool IsSingle(absl::string_view name, const RefValue& value) {
  return value.is_symbolic() || name == kHeadText;
}

bool HasTable(const Stack& stack, absl::string_view name) {
  return std::any_of(stack.tables().begin(), stack.tables().end(),
                     [name](const NamedTable& each) { return each.name == name; });
}

// Makes `stack` the directory's. Only its last table is new, unless `is_retry`: a batch that failed
// after it had been written here may have removed others.
absl::Status InstallStack(RefDirectory& directory, const Stack& stack, bool is_retry) {
  for (const NamedTable& each : stack.tables()) {
    const std::string path = reftable::PathOfTable(each.name);
    if (&each != &stack.tables().back()) {
      if (!is_retry) continue;
      REPOTXN_ASSIGN_OR_RETURN(const bool exists,
                               storage::Exists(directory.fs(), directory.path() / path));
      if (exists) continue;
    }
    REPOTXN_RETURN_IF_ERROR(directory.PutSynced(path, each.table->bytes()));
  }
  if (!REPOTXN_PLANT("reftable.list_before_table")) {
    REPOTXN_RETURN_IF_ERROR(directory.SyncDirectory(reftable::kDirectory));
  }
  return directory.PutSynced(reftable::kListPath, stack.list());
}

// Removes the files in reftable/ that are not part of `stack` and that `may_remove` accepts.
absl::Status RemoveUnlisted(RefDirectory& directory, const Stack& stack,
                            absl::FunctionRef<bool(absl::string_view)> may_remove) {
  REPOTXN_ASSIGN_OR_RETURN(const auto entries,
                           directory.fs().List(directory.path() / reftable::kDirectory));
  std::vector<std::string> unlisted;
  for (const storage::DirectoryEntry& entry : entries) {
    std::string path = reftable::PathOfTable(entry.name);
    if (path == reftable::kListPath || HasTable(stack, entry.name)) continue;
    if (may_remove(entry.name)) unlisted.push_back(std::move(path));
  }
  if (unlisted.empty()) return absl::OkStatus();
  if (!REPOTXN_PLANT("reftable.removal_before_list")) {
    REPOTXN_RETURN_IF_ERROR(directory.SyncDirectory(reftable::kDirectory));
  }
  for (const std::string& path : unlisted) {
    REPOTXN_RETURN_IF_ERROR(absl::EndsWith(path, ".ref")
                                ? directory.Remove(path, reftable::kDirectory)
                                : directory.SetAside(path));
  }
  std::erase_if(unlisted, HasChecksumInName);
  return directory.ForgetChecksums(unlisted);
}

// Whether `table` has a change that is newer than `stack` and that `writes` do not repeat.
bool HasUnknownChange(const reftable::Table& table, const Stack& stack,
                      absl::Span<const RefWrite> writes) {
  for (reftable::TableCursor cursor(table, ""); !cursor.done(); cursor.Next()) {
    if (cursor.record().update_index >= stack.next_update_index() &&
        !IsWritten(writes, cursor.name())) {
      return true;
    }
  }
  return false;
}

// A list that has lost its last lines is still valid, and its lost tables look like one that a
// crash left behind. The changes in such a leftover are replayed in `writes`. Any other newer table
// may be the only copy of its refs, so it is set aside. Returns whether there was one.
absl::StatusOr<bool> SetAsideLostTables(RefDirectory& directory, const Stack& stack,
                                        absl::Span<const RefWrite> writes) {
  const storage::StorePath tables = directory.path() / reftable::kDirectory;
  REPOTXN_ASSIGN_OR_RETURN(const auto entries, directory.fs().List(tables));
  bool has_lost = false;
  for (const storage::DirectoryEntry& entry : entries) {
    if (entry.kind != storage::FileKind::kRegular || !absl::EndsWith(entry.name, ".ref") ||
        HasTable(stack, entry.name)) {
      continue;
    }
    REPOTXN_ASSIGN_OR_RETURN(const storage::StorePath path, tables.Child(entry.name));
    REPOTXN_ASSIGN_OR_RETURN(std::string bytes,
                             storage::ReadFile(directory.fs(), path, reftable::kTableBytesMax));
    const auto table = reftable::Table::Parse(std::move(bytes), stack.format());
    if (!table.ok() || !HasUnknownChange(*table, stack, writes)) continue;
    REPOTXN_RETURN_IF_ERROR(directory.SetAside(reftable::PathOfTable(entry.name)));
    has_lost = true;
  }
  return has_lost;
}

class ReftableImage final : public RefImage {
 public:
  ReftableImage(Stack stack, std::shared_ptr<const Singles> singles, Faults faults,
                size_t written_bytes = 0, std::optional<RefDigest> bulk_digest = std::nullopt)
      : RefImage(std::move(singles), std::move(faults), written_bytes),
        stack_(std::move(stack)),
        bulk_digest_(bulk_digest),
        has_damage_(std::any_of(this->faults().begin(), this->faults().end(),
                                [](const auto& fault) { return absl::IsDataLoss(fault.second); })) {
  }

  const RefBackend& backend() const override { return ReftableBackend(); }
  ObjectFormat object_format() const override { return stack_.format(); }
  // Git does not always store the peeled id of a tag: `git refs migrate` leaves it out.
  bool IsPeelingKnown() const override {
    return std::all_of(stack_.tables().begin(), stack_.tables().end(), [](const NamedTable& each) {
      return reftable::ChecksumInName(each.name).has_value();
    });
  }
  const Stack& stack() const { return stack_; }
  size_t bulk_size() const override {
    size_t records = 0;
    for (const NamedTable& each : stack_.tables()) records += each.table->layout().ref_records;
    return records;
  }
  size_t bulk_bytes() const override {
    size_t bytes = 0;
    for (const NamedTable& each : stack_.tables()) bytes += each.table->bytes().capacity();
    return bytes;
  }

  bool WalkBulkAsText(absl::string_view prefix, TextVisitor visit) const override {
    constexpr char kDigits[] = "0123456789abcdef";
    std::array<char, 4 * ObjectIdBytes(ObjectFormat::kSha256)> hex{};
    const size_t digits = 2 * ObjectIdBytes(object_format());
    if (absl::StartsWith(kBulkPrefix, prefix)) prefix = kBulkPrefix;
    if (!absl::StartsWith(prefix, kBulkPrefix)) return true;
    for (MergedCursor cursor(stack_.tables(), prefix); !cursor.done(); cursor.Next()) {
      const Record record = cursor.record();
      if (!absl::StartsWith(record.name, prefix)) break;
      if (!IsInBulk(record)) continue;
      char* out = hex.data();
      for (const char byte : record.value) {
        *out++ = kDigits[static_cast<uint8_t>(byte) >> 4];
        *out++ = kDigits[static_cast<uint8_t>(byte) & 15];
      }
      const absl::string_view text(hex.data(), 2 * record.value.size());
      if (!visit({record.name, text.substr(0, digits), text.substr(digits)})) return false;
    }
    return true;
  }

  absl::StatusOr<std::shared_ptr<const RefImage>> Write(RefDirectory& directory,
                                                        absl::Span<const RefWrite> writes,
                                                        bool is_retry) const override {
    const uint64_t index = stack_.next_update_index();
    reftable::TableWriter writer({object_format(), index, index});
    std::shared_ptr<Singles> changed;  // copied only if the batch changes a single
    Faults left = faults();
    for (const auto& [name, state] : writes) {
      writer.Add(*name, state->value);
      left.erase(*name);
      const bool is_single = IsSingle(*name, state->value);
      if (!is_single && !singles().contains(*name)) continue;
      if (changed == nullptr) changed = std::make_shared<Singles>(singles());
      changed->erase(*name);
      if (is_single) changed->emplace(*name, state->value);
    }
    REPOTXN_ASSIGN_OR_RETURN(Stack next, stack_.With(std::move(writer).Finish()));

    // The checksum does not follow the edit of a damaged list, or the damage would go unnoticed.
    // After a crash the list may be newer than its checksum.
    bool is_trusted = directory.replayed() != RefDirectory::Replayed::kNothing;
    if (const bool is_first_batch = written_bytes() == 0; is_first_batch) {
      REPOTXN_ASSIGN_OR_RETURN(const bool has_lost, SetAsideLostTables(directory, stack_, writes));
      is_trusted = is_trusted && !has_lost;
    }
    if (!is_trusted) {
      REPOTXN_ASSIGN_OR_RETURN(is_trusted,
                               directory.MatchesChecksum(reftable::kListPath, stack_.list()));
    }
    REPOTXN_RETURN_IF_ERROR(InstallStack(directory, next, is_retry));
    REPOTXN_RETURN_IF_ERROR(RemoveUnlisted(directory, next, [&](absl::string_view name) {
      return HasTable(stack_, name) || (is_trusted && absl::EndsWith(name, ".ref"));
    }));
    if (is_trusted) directory.RecordChecksum(reftable::kListPath, next.list());
    const size_t written = next.tables().back().table->bytes().size();
    return std::make_shared<const ReftableImage>(
        std::move(next), changed != nullptr ? changed : shared_singles(), std::move(left), written);
  }

  absl::StatusOr<std::string> FindChangedFile(storage::FileSystem& fs,
                                              const storage::StorePath& repository,
                                              int64_t bytes_max) const override {
    REPOTXN_ASSIGN_OR_RETURN(const bool has_stubs, reftable::HasStubs(fs, repository));
    if (!has_stubs) return std::string(kHeadText);
    REPOTXN_ASSIGN_OR_RETURN(
        const bool has_list,
        HasContent(fs, repository / reftable::kListPath, stack_.list(), reftable::kTableBytesMax));
    if (!has_list) return std::string(reftable::kListPath);
    for (const NamedTable& each : stack_.tables()) {
      std::string path = reftable::PathOfTable(each.name);
      REPOTXN_ASSIGN_OR_RETURN(const bool has_table,
                               HasContent(fs, repository / path, each.table->bytes(), bytes_max));
      if (!has_table) return path;
    }
    return std::string();
  }

 private:
  // For a record below refs/. A table can hold any bytes as a name, and readers trust the bulk.
  bool IsInBulk(const Record& record) const {
    return PointsToObject(record) && !(has_damage_ && faults().contains(std::string(record.name)));
  }

  RefValue FindInBulk(absl::string_view name) const override {
    const Record record = stack_.Find(name);
    if (!absl::StartsWith(name, kBulkPrefix) || !IsInBulk(record)) return RefValue::Absent();
    return ObjectValueOf(record, object_format());
  }

  void WalkBulk(absl::string_view from, Visitor visit) const override {
    for (MergedCursor cursor(stack_.tables(), std::max(from, kBulkPrefix)); !cursor.done();
         cursor.Next()) {
      const Record record = cursor.record();
      if (!absl::StartsWith(record.name, kBulkPrefix)) return;
      const RefValue value =
          IsInBulk(record) ? ObjectValueOf(record, object_format()) : RefValue::Absent();
      if (!visit(record.name, value)) return;
    }
  }

  RefDigest DigestBulk() const override {
    return bulk_digest_ ? *bulk_digest_ : RefImage::DigestBulk();
  }

  const Stack stack_;
  const std::optional<RefDigest> bulk_digest_;  // Loading visits every record anyway.
  const bool has_damage_;
};

class ReftableRefBackend final : public RefBackend {
 public:
  const Traits& traits() const override {
    static constexpr Traits kTraits{RefFormat::kReftable, {2, 45}, false, reftable::kDirectory,
                                    kReftableDirectories, true};
    return kTraits;
  }

  absl::StatusOr<std::shared_ptr<const RefImage>> LoadImage(
      storage::FileSystem& fs, const storage::StorePath& repository, ObjectFormat format,
      const std::optional<BulkSummary>& /*known*/) const override {
    REPOTXN_ASSIGN_OR_RETURN(Stack stack, Stack::Load(fs, repository, format));
    // Every repository has a HEAD, so the stack has lost tables, and other refs with them.
    if (stack.Find(kHeadText).kind == Record::Kind::kDeletion) {
      return reftable::StackDamage(reftable::kListPath, "no table contains HEAD");
    }
    auto singles = std::make_shared<RefImage::Singles>();
    RefImage::Faults faults;
    RefDigest bulk;
    for (MergedCursor cursor(stack.tables(), ""); !cursor.done(); cursor.Next()) {
      const Record record = cursor.record();
      if (record.kind == Record::Kind::kDeletion) continue;
      if (absl::Status fault = FaultOfRecord(record, format); !fault.ok()) {
        faults.emplace(record.name, std::move(fault));
      } else if (record.kind == Record::Kind::kSymbolic) {
        REPOTXN_ASSIGN_OR_RETURN(RefName target, RefName::Parse(record.value));
        singles->emplace(record.name, RefValue::Symbolic(std::move(target)));
      } else if (record.name == kHeadText) {
        singles->emplace(record.name, ObjectValueOf(record, format));
      } else {
        bulk.AddObject(record.name, record.value.substr(0, ObjectIdBytes(format)));
      }
    }
    return std::make_shared<const ReftableImage>(std::move(stack), std::move(singles),
                                                 std::move(faults), 0, bulk);
  }

  absl::StatusOr<std::shared_ptr<const RefImage>> Rewrite(RefDirectory& directory,
                                                          ObjectFormat format,
                                                          Content content) const override {
    reftable::TableWriter writer({.format = format});
    auto singles = std::make_shared<RefImage::Singles>();
    REPOTXN_RETURN_IF_ERROR(content([&](absl::string_view name, const RefValue& value) {
      writer.Add(name, value);
      if (IsSingle(name, value)) singles->emplace(name, value);
    }));
    REPOTXN_RETURN_IF_ERROR(RequireHead(*singles));
    REPOTXN_ASSIGN_OR_RETURN(Stack stack, Stack(format).With(std::move(writer).Finish()));
    REPOTXN_RETURN_IF_ERROR(WriteAll(directory, stack));

    REPOTXN_RETURN_IF_ERROR(directory.ForgetChecksums({std::string(kPackedRefsPath)}));
    REPOTXN_RETURN_IF_ERROR(directory.ForgetChecksumsBelow("refs"));
    REPOTXN_RETURN_IF_ERROR(directory.ForgetChecksumsBelow(reftable::kDirectory));
    directory.RecordChecksum(kHeadText, reftable::kHeadStub);
    directory.RecordChecksum(reftable::kBranchesStubPath, reftable::kBranchesStub);
    directory.RecordChecksum(reftable::kListPath, stack.list());
    return std::make_shared<const ReftableImage>(std::move(stack), std::move(singles),
                                                 RefImage::Faults());
  }

 private:
  static absl::Status WriteAll(RefDirectory& directory, const Stack& stack) {
    storage::FileSystem& fs = directory.fs();
    const storage::StorePath& path = directory.path();
    REPOTXN_ASSIGN_OR_RETURN(const bool has_stubs, reftable::HasStubs(fs, path));
    if (!has_stubs) {
      // A stray file at refs/heads would pass for a stub as soon as reftable/ exists.
      REPOTXN_RETURN_IF_ERROR(directory.MakeDirectory(reftable::kBranchesStubPath));
      // An interrupted conversion or a redone creation may have replaced the stubs without a sync.
      // A crash must not bring them back once their tables are gone.
      REPOTXN_RETURN_IF_ERROR(directory.SyncDirectory("refs"));
      REPOTXN_RETURN_IF_ERROR(directory.SyncDirectory(""));
      // Left by an interrupted conversion, or ordinary files whose removal is in the log.
      REPOTXN_RETURN_IF_ERROR(storage::RemoveTree(fs, path / reftable::kDirectory));
    }
    REPOTXN_RETURN_IF_ERROR(InstallStack(directory, stack, /*is_retry=*/false));
    REPOTXN_RETURN_IF_ERROR(directory.SyncDirectory(reftable::kDirectory));
    REPOTXN_RETURN_IF_ERROR(directory.SyncDirectory(""));
    REPOTXN_RETURN_IF_ERROR(directory.PutSynced(kHeadText, reftable::kHeadStub));
    if (!REPOTXN_PLANT("reftable.cleanup_before_stub")) {
      REPOTXN_RETURN_IF_ERROR(directory.SyncDirectory(""));
    }

    REPOTXN_RETURN_IF_ERROR(
        RemoveUnlisted(directory, stack, [](absl::string_view) { return true; }));
    REPOTXN_RETURN_IF_ERROR(directory.Remove(kPackedRefsPath, ""));
    REPOTXN_RETURN_IF_ERROR(RemoveLooseRefs(directory, stack.format(), {}));
    REPOTXN_ASSIGN_OR_RETURN(const auto entries, fs.List(path / "refs"));
    for (const storage::DirectoryEntry& entry : entries) {
      if (entry.kind != storage::FileKind::kDirectory) continue;
      REPOTXN_ASSIGN_OR_RETURN(const auto emptied, (path / "refs").Child(entry.name));
      REPOTXN_RETURN_IF_ERROR(storage::RemoveTree(fs, emptied));
    }
    return directory.Put(reftable::kBranchesStubPath, reftable::kBranchesStub);
  }
};

}  // namespace

const RefBackend& ReftableBackend() {
  // Never destroyed, because a store in a global variable uses it while the process exits.
  static const auto* const backend = new ReftableRefBackend;
  return *backend;
}

const Stack* StackOfImage(const RefImage& image) {
  const auto* const own = dynamic_cast<const ReftableImage*>(&image);
  return own != nullptr ? &own->stack() : nullptr;
}

bool HasChecksumInName(absl::string_view path) {
  return absl::ConsumePrefix(&path, reftable::kDirectory) && absl::ConsumePrefix(&path, "/") &&
         reftable::ChecksumInName(path).has_value();
}

}  // namespace repotxn::refs
