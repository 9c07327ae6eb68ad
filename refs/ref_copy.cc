// A stack that has lost tables is still well-formed, and would look like a change that deletes or
// rewinds refs. Git only appends tables and merges them, and a merge keeps the update index of each
// record. So a difference counts as a change only if it has an update index that is new.
#include "refs/ref_copy.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "refs/loose_refs.h"
#include "refs/packed_refs.h"
#include "refs/ref_backend.h"
#include "refs/ref_directory.h"
#include "refs/reftable/stack.h"
#include "refs/reftable/stubs.h"
#include "refs/reftable_backend.h"
#include "storage/base/errno_status.h"
#include "storage/status_macros.h"

namespace repotxn::refs {
namespace {

using TableSpan = absl::Span<const reftable::NamedTable>;

// `git refs migrate` builds the new format in a directory of this name with a random suffix.
constexpr absl::string_view kMigrationPrefix = "ref_migration.";
constexpr size_t kMigrationSuffixBytes = 6;
constexpr absl::string_view kOnlyMigrate = "only `repo migrate` changes the ref format";
// A background job may compact the tables while they are read.
constexpr int kCopyLoadAttemptsMax = 3;

// No value unless there is a regular file of an acceptable size.
absl::StatusOr<std::optional<std::string>> ReadCopiedFile(storage::FileSystem& fs,
                                                          const storage::StorePath& file,
                                                          int64_t bytes_max) {
  absl::StatusOr<std::string> content = storage::ReadFile(fs, file, bytes_max);
  if (content.ok()) return std::optional(*std::move(content));
  if (!storage::IsUnusableFile(content.status())) return content.status();
  return std::optional<std::string>();
}

absl::StatusOr<std::optional<storage::FileKind>> KindInCopy(storage::FileSystem& fs,
                                                            const storage::StorePath& directory,
                                                            absl::string_view path) {
  REPOTXN_ASSIGN_OR_RETURN(const storage::StorePath file, directory.Child(path));
  const absl::StatusOr<storage::FileInfo> info = fs.Stat(file);
  if (storage::HasVanished(info.status())) return std::optional<storage::FileKind>();
  REPOTXN_RETURN_IF_ERROR(info.status());
  return std::optional(info->kind);
}

const reftable::NamedTable* TableNamed(TableSpan tables, absl::string_view name) {
  const auto* const found = std::find_if(tables.begin(), tables.end(),
                                         [name](const auto& each) { return each.name == name; });
  return found == tables.end() ? nullptr : found;
}

// The newest record of `name`, which may be a deletion.
std::optional<reftable::Record> NewestRecord(TableSpan tables, absl::string_view name) {
  for (auto each = tables.rbegin(); each != tables.rend(); ++each) {
    const reftable::TableCursor cursor(*each->table, name);
    if (cursor.done() || cursor.name() != name) continue;
    reftable::Record record = cursor.record();
    record.name = name;
    return record;
  }
  return std::nullopt;
}

// What a record names. The peeled id follows from it.
std::pair<bool, absl::string_view> TargetOfRecord(const std::optional<reftable::Record>& record) {
  using Kind = reftable::Record::Kind;
  if (!record || record->kind == Kind::kDeletion) return {false, ""};
  const size_t size = record->value.size() / (record->kind == Kind::kPeeled ? 2 : 1);
  return {record->kind == Kind::kSymbolic, record->value.substr(0, size)};
}

// No value if no ref of a store may have it.
std::optional<RefValue> ValueOfCopiedRecord(const std::optional<reftable::Record>& record) {
  const auto [is_symbolic, target] = TargetOfRecord(record);
  if (is_symbolic) {
    absl::StatusOr<RefName> name = RefName::Parse(target);
    if (!name.ok() || name->IsHead()) return std::nullopt;
    return RefValue::Symbolic(*std::move(name));
  }
  if (target.empty()) return RefValue::Absent();
  const RefValue value = RefValue::Object(ObjectId::FromBytes(target).value_or(ObjectId()));
  return value.is_object() ? std::optional(value) : std::nullopt;
}

// Compares two stacks, neither of them empty, and reads only the tables that they do not share.
class StackDiffer {
 public:
  StackDiffer(TableSpan before, TableSpan after, RefCopy::Comparison* result)
      : before_(before), after_(after), result_(result) {}

  void Diff() {
    size_t shared = 0;
    while (shared < std::min(before_.size(), after_.size()) &&
           before_[shared].table == after_[shared].table) {
      ++shared;
    }
    reftable::MergedCursor old(before_.subspan(shared), "");
    reftable::MergedCursor next(after_.subspan(shared), "");
    while (result_->damage.empty() && !(old.done() && next.done())) {
      const bool in_old = !old.done() && (next.done() || old.record().name <= next.record().name);
      const bool in_next = !next.done() && (old.done() || next.record().name <= old.record().name);
      const absl::string_view name = (in_old ? old : next).record().name;
      Judge(name, in_old ? old.record() : NewestRecord(before_.first(shared), name),
            in_next ? next.record() : NewestRecord(after_.first(shared), name));
      if (in_old) old.Next();
      if (in_next) next.Next();
    }
  }

 private:
  bool IsNew(const std::optional<reftable::Record>& record) const {
    const uint64_t known = before_.back().table->layout().max_update_index;
    if (record) return record->update_index > known;
    // A deletion leaves no record once it is merged with the oldest table.
    const reftable::TableLayout& oldest = after_.front().table->layout();
    return oldest.max_update_index > known &&
           oldest.min_update_index <= before_.front().table->layout().min_update_index;
  }

  void Judge(absl::string_view text, const std::optional<reftable::Record>& old,
             const std::optional<reftable::Record>& next) {
    if (TargetOfRecord(old) == TargetOfRecord(next)) return;
    if (!IsNew(next)) {
      result_->damage.push_back({std::string(reftable::kListPath), "the tables have lost updates"});
      return;
    }
    absl::StatusOr<RefName> name = RefName::Parse(text);
    if (!name.ok() && !absl::StartsWith(text, "refs/")) {
      result_->strays.push_back({std::string(text), "expected HEAD or a ref below refs/"});
      return;
    }
    const std::optional<RefValue> value = ValueOfCopiedRecord(next);
    if (!name.ok() || !value || (name->IsHead() && value->is_absent())) {
      result_->damage.push_back({std::string(text), "expected a valid name and value"});
      return;
    }
    // A damaged record holds no value, and writing the ref repairs it.
    RefValue before = ValueOfCopiedRecord(old).value_or(RefValue::Absent());
    if (!before.SameAs(*value)) {
      result_->changes.push_back({*std::move(name), std::move(before), *value});
    }
  }

  const TableSpan before_, after_;
  RefCopy::Comparison* const result_;
};

// A directory that needs no durability, no checksums and no care for what is in the way.
class ScratchRefDirectory final : public RefDirectory {
 public:
  ScratchRefDirectory(storage::FileSystem& fs, storage::StorePath path)
      : fs_(fs), path_(std::move(path)) {}

  storage::FileSystem& fs() override { return fs_; }
  const storage::StorePath& path() const override { return path_; }

  absl::Status Put(absl::string_view name, absl::string_view content) override {
    REPOTXN_ASSIGN_OR_RETURN(const storage::StorePath file, path_.Child(name));
    REPOTXN_RETURN_IF_ERROR(storage::MakeDirectories(fs_, file.Parent()));
    // A file there may be a hard link to a live one, and a directory is left by deleted refs.
    REPOTXN_RETURN_IF_ERROR(storage::RemoveTree(fs_, file));
    return storage::WriteFile(fs_, file, content);
  }
  absl::Status PutSynced(absl::string_view name, absl::string_view content) override {
    return Put(name, content);
  }
  absl::Status Remove(absl::string_view name, absl::string_view /*kept*/) override {
    return storage::RemoveTree(fs_, path_ / name);
  }
  absl::Status MakeDirectory(absl::string_view name) override {
    return storage::MakeDirectories(fs_, path_ / name);
  }
  absl::Status SetAside(absl::string_view name) override { return Remove(name, ""); }
  absl::Status SyncDirectory(absl::string_view /*name*/) override { return absl::OkStatus(); }
  absl::Status SyncAll() override { return absl::OkStatus(); }

  Replayed replayed() const override { return Replayed::kNothing; }
  absl::StatusOr<bool> MatchesChecksum(absl::string_view /*name*/,
                                       absl::string_view /*content*/) override {
    return true;
  }
  void RecordChecksum(absl::string_view /*name*/, absl::string_view /*content*/) override {}
  absl::Status ForgetChecksums(const std::vector<std::string>& /*names*/) override {
    return absl::OkStatus();
  }
  absl::Status ForgetChecksumsBelow(absl::string_view /*directory*/) override {
    return absl::OkStatus();
  }

 private:
  storage::FileSystem& fs_;
  const storage::StorePath path_;
};

// Reports the stubs among `touched` that are no longer stubs.
absl::Status CheckCopiedStubs(storage::FileSystem& fs, const storage::StorePath& directory,
                              const std::set<std::string>& touched, RefCopy::Comparison* result) {
  for (const auto& [path, stub] :
       {std::pair(absl::string_view(kHeadText), reftable::kHeadStub),
        std::pair(reftable::kBranchesStubPath, reftable::kBranchesStub)}) {
    if (!touched.contains(std::string(path))) continue;
    REPOTXN_ASSIGN_OR_RETURN(const auto content,
                             ReadCopiedFile(fs, directory / path, kLooseRefBytesMax));
    if (content && absl::StripAsciiWhitespace(*content) == absl::StripAsciiWhitespace(stub)) {
      continue;
    }
    result->damage.push_back(
        {std::string(path),
         absl::StrCat("the file must not change in a reftable repository; ", kOnlyMigrate)});
  }
  return absl::OkStatus();
}

}  // namespace

// The tables of a copy, oldest first. There is at least one.
class RefCopy::Tables {
 public:
  // Takes the tables of `known` from memory, but compares those whose paths are in `touched`.
  // kDataLoss if the stack is damaged.
  static absl::StatusOr<std::shared_ptr<const Tables>> Load(storage::FileSystem& fs,
                                                            const storage::StorePath& directory,
                                                            ObjectFormat format, TableSpan known,
                                                            const std::set<std::string>& touched) {
    REPOTXN_ASSIGN_OR_RETURN(const auto list, ReadCopiedFile(fs, directory / reftable::kListPath,
                                                             reftable::kTableBytesMax));
    REPOTXN_ASSIGN_OR_RETURN(const auto names, reftable::ParseTableList(list.value_or("")));
    if (names.empty()) return reftable::StackDamage(reftable::kListPath, "no table is listed");
    auto loaded = std::make_shared<Tables>();
    loaded->format_ = format;
    for (const std::string& name : names) {
      const reftable::NamedTable* const same = TableNamed(known, name);
      std::shared_ptr<const reftable::Table> table = same != nullptr ? same->table : nullptr;
      const std::string path = reftable::PathOfTable(name);
      if (same == nullptr || touched.contains(path)) {
        REPOTXN_ASSIGN_OR_RETURN(table, loaded->Read(fs, directory, path, table));
      }
      if (!loaded->tables_.empty() && table->layout().min_update_index <=
                                          loaded->tables_.back().table->layout().max_update_index) {
        return reftable::StackDamage(reftable::kListPath, "update indexes do not ascend");
      }
      loaded->tables_.push_back({name, std::move(table)});
    }
    return loaded;
  }

  // Fills `result` from the difference between these tables and those in `directory`.
  absl::Status Compare(storage::FileSystem& fs, const storage::StorePath& directory,
                       const std::set<std::string>& touched, Comparison* result) const {
    auto loaded = Load(fs, directory, format_, tables_, touched);
    for (int i = 1; i < kCopyLoadAttemptsMax && absl::IsDataLoss(loaded.status()); ++i) {
      loaded = Load(fs, directory, format_, tables_, touched);
    }
    if (absl::IsDataLoss(loaded.status())) {
      result->damage.push_back(
          {std::string(reftable::kDirectory), std::string(loaded.status().message())});
      return absl::OkStatus();
    }
    REPOTXN_ASSIGN_OR_RETURN(result->next.tables_, std::move(loaded));
    const Tables& next = *result->next.tables_;
    StackDiffer(tables_, next.tables_, result).Diff();
    if (!result->damage.empty()) return absl::OkStatus();
    REPOTXN_RETURN_IF_ERROR(FindUnlisted(fs, directory, next, result));
    return next.FindStrays(fs, directory, touched, result);
  }

 private:
  // A table never changes under its name, so the file must equal `same` if there is one.
  absl::StatusOr<std::shared_ptr<const reftable::Table>> Read(
      storage::FileSystem& fs, const storage::StorePath& directory, const std::string& path,
      const std::shared_ptr<const reftable::Table>& same) const {
    REPOTXN_ASSIGN_OR_RETURN(auto bytes,
                             ReadCopiedFile(fs, directory / path, reftable::kTableBytesMax));
    if (!bytes) return reftable::StackDamage(path, reftable::kFileIsMissing);
    if (same != nullptr) {
      if (*bytes != same->bytes()) return reftable::StackDamage(path, "file was overwritten");
      return same;
    }
    absl::StatusOr<reftable::Table> table = reftable::Table::Parse(*std::move(bytes), format_);
    if (!table.ok()) return reftable::StackDamage(path, table.status().message());
    return std::make_shared<const reftable::Table>(*std::move(table));
  }

  // Git removes a table that it has merged before it releases the table's lock. One that is still
  // there was cut from the list.
  absl::Status FindUnlisted(storage::FileSystem& fs, const storage::StorePath& directory,
                            const Tables& next, Comparison* result) const {
    for (const reftable::NamedTable& each : tables_) {
      if (TableNamed(next.tables_, each.name) != nullptr) continue;
      std::string path = reftable::PathOfTable(each.name);
      REPOTXN_ASSIGN_OR_RETURN(const auto lock,
                               KindInCopy(fs, directory, absl::StrCat(path, ".lock")));
      REPOTXN_ASSIGN_OR_RETURN(const auto table, KindInCopy(fs, directory, path));
      if (table && !lock) result->damage.push_back({std::move(path), "table is no longer listed"});
    }
    return absl::OkStatus();
  }

  absl::Status FindStrays(storage::FileSystem& fs, const storage::StorePath& directory,
                          const std::set<std::string>& touched, Comparison* result) const {
    std::set<std::string> own = {std::string(kHeadText), std::string(reftable::kBranchesStubPath),
                                 std::string(reftable::kListPath)};
    for (const reftable::NamedTable& each : tables_) own.insert(reftable::PathOfTable(each.name));
    for (const std::string& path : touched) {
      if (own.contains(path)) continue;
      REPOTXN_ASSIGN_OR_RETURN(const auto kind, KindInCopy(fs, directory, path));
      if (kind != storage::FileKind::kRegular) continue;
      result->strays.push_back({path, "Git does not read this file in a reftable repository"});
    }
    return absl::OkStatus();
  }

  ObjectFormat format_ = ObjectFormat::kSha1;
  std::vector<reftable::NamedTable> tables_;
};

absl::StatusOr<RefCopy> RefCopy::Open(storage::FileSystem& fs, const storage::StorePath& directory,
                                      ObjectFormat format, const RefImage* live) {
  RefCopy copy;
  REPOTXN_ASSIGN_OR_RETURN(const bool has_stubs, reftable::HasStubs(fs, directory));
  if (!has_stubs) return copy;
  const reftable::Stack* const stack = live != nullptr ? StackOfImage(*live) : nullptr;
  const TableSpan known = stack != nullptr ? TableSpan(stack->tables()) : TableSpan();
  REPOTXN_ASSIGN_OR_RETURN(copy.tables_, Tables::Load(fs, directory, format, known, {}));
  return copy;
}

bool RefCopy::Claims(absl::string_view path) const {
  const absl::string_view top = path.substr(0, path.find('/'));
  if (tables_ == nullptr) return false;
  return top == kHeadText || top == "refs" || top == kPackedRefsPath || top == reftable::kDirectory;
}

absl::StatusOr<RefCopy::Comparison> RefCopy::Compare(storage::FileSystem& fs,
                                                     const storage::StorePath& directory,
                                                     const std::set<std::string>& touched) const {
  Comparison result;
  result.next = *this;
  const auto migration = touched.lower_bound(std::string(kMigrationPrefix));
  if (migration != touched.end() && absl::StartsWith(*migration, kMigrationPrefix)) {
    result.damage.push_back({*migration, std::string(kOnlyMigrate)});
  } else if (tables_ == nullptr) {
    REPOTXN_ASSIGN_OR_RETURN(const bool has_stubs, reftable::HasStubs(fs, directory));
    if (has_stubs) result.damage.push_back({std::string(kHeadText), std::string(kOnlyMigrate)});
  } else if (!touched.empty()) {
    REPOTXN_RETURN_IF_ERROR(CheckCopiedStubs(fs, directory, touched, &result));
    if (!result.damage.empty()) return result;
    REPOTXN_RETURN_IF_ERROR(tables_->Compare(fs, directory, touched, &result));
  }
  return result;
}

bool IsMigrationDirectory(absl::string_view name) {
  return absl::StartsWith(name, kMigrationPrefix) &&
         name.size() == kMigrationPrefix.size() + kMigrationSuffixBytes;
}

absl::StatusOr<std::shared_ptr<const RefImage>> WriteCopiedRefs(
    storage::FileSystem& fs, const storage::StorePath& directory,
    std::shared_ptr<const RefImage> image, const std::map<std::string, RefState>& changes,
    RefFormat to, TagPeeler peel) {
  std::vector<RefWrite> writes;
  for (const auto& [name, state] : changes) {
    if (!image->Find(name).SameAs(state.value) || image->faults().contains(name))
      writes.push_back({&name, &state});
  }
  ScratchRefDirectory scratch(fs, directory);
  if (image->backend().format() != to)
    return ConvertRefs(*image, writes, peel, RefBackend::Of(to), scratch);
  if (writes.empty()) return image;
  return image->Write(scratch, writes, /*is_retry=*/false);
}

}  // namespace repotxn::refs
