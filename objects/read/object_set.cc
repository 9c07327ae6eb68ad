#include "objects/read/object_set.h"

#include <string>

#include "absl/hash/hash.h"
#include "absl/strings/str_cat.h"
#include "objects/format/git_path.h"
#include "objects/object_type.h"
#include "storage/fs/tree_walk.h"
#include "storage/status_macros.h"

namespace repotxn::objects {
namespace {

using storage::FileKind;
using storage::StorePath;

constexpr int64_t kIdsOfSetAtOnce = 1024;

}  // namespace

absl::Status VisitLooseObjects(storage::FileSystem& fs, const StorePath& objects, ObjectFormat format,
                               absl::FunctionRef<absl::Status(const ObjectId&)> visit) {
  REPOTXN_ASSIGN_OR_RETURN(const auto entries, storage::ListOrEmpty(fs, objects));
  for (const storage::DirectoryEntry& entry : entries) {
    if (entry.kind != FileKind::kDirectory || !IsFanOutName(entry.name)) continue;
    REPOTXN_ASSIGN_OR_RETURN(const auto files, storage::ListOrEmpty(fs, objects / entry.name));
    for (const storage::DirectoryEntry& file : files) {
      const auto oid = ObjectId::FromHex(absl::StrCat(entry.name, file.name), format);
      if (!oid.ok() || file.kind != FileKind::kRegular) continue;
      REPOTXN_RETURN_IF_ERROR(visit(*oid));
    }
  }
  return absl::OkStatus();
}

absl::StatusOr<std::vector<ObjectId>> ListLooseObjects(
    storage::FileSystem& fs, const StorePath& objects, ObjectFormat format) {
  std::vector<ObjectId> loose;
  REPOTXN_RETURN_IF_ERROR(VisitLooseObjects(fs, objects, format, [&](const ObjectId& oid) -> absl::Status {
    if (loose.size() >= kLooseObjectsMax) {
      return absl::ResourceExhaustedError("too many loose objects; pack them first");
    }
    loose.push_back(oid);
    return absl::OkStatus();
  }));
  return loose;
}

absl::StatusOr<std::unique_ptr<ObjectSet>> ObjectSet::Open(
    storage::FileSystem& fs, const std::vector<StorePath>& directories, ObjectFormat format,
    const PackLister& list_packs) {
  std::unique_ptr<ObjectSet> set(new ObjectSet);
  set->format_ = format;
  const PackLister list = OrDirectory(fs, list_packs);
  for (const StorePath& directory : directories) {
    REPOTXN_ASSIGN_OR_RETURN(SharedPackSet listed, list(directory));
    if (listed->has_loose_objects) {
      REPOTXN_ASSIGN_OR_RETURN(const std::vector<ObjectId> loose, ListLooseObjects(fs, directory, format));
      set->loose_.insert(loose.begin(), loose.end());
      // Those that have gone meanwhile are in a newer pack.
      REPOTXN_ASSIGN_OR_RETURN(listed, list(directory));
    }
    for (const std::string& name : listed->Names()) {
      REPOTXN_ASSIGN_OR_RETURN(set->packs_.emplace_back(),
                               PackIndex::Open(fs, directory / "pack" / PackFileName(name, PathKind::kPackIndex), format));
    }
  }
  return set;
}

absl::StatusOr<bool> ObjectSet::Contains(const ObjectId& oid) const {
  if (oid == EmptyTree(format_)) return true;
  return Holds(oid);
}

absl::StatusOr<bool> ObjectSet::Holds(const ObjectId& oid) const {
  if (oid.format() != format_) {
    return absl::InvalidArgumentError("object id has the wrong object format");
  }
  if (loose_.contains(oid)) return true;
  for (const std::unique_ptr<PackIndex>& pack : packs_) {
    REPOTXN_ASSIGN_OR_RETURN(const auto offset, pack->Find(oid));
    if (offset) return true;
  }
  return false;
}

int64_t ObjectSet::count() const {
  int64_t count = static_cast<int64_t>(loose_.size());
  for (const std::unique_ptr<PackIndex>& pack : packs_) count += pack->count();
  return count;
}

ObjectSet::Cursor::Cursor(const ObjectSet* set) : set_(set), loose_(set->loose_.begin()) {}

absl::StatusOr<std::vector<ObjectId>> ObjectSet::Cursor::Next(int64_t n) {
  while (pack_ < set_->packs_.size()) {
    const PackIndex& pack = *set_->packs_[pack_];
    if (row_ == pack.count()) {
      ++pack_;
      row_ = 0;
      continue;
    }
    REPOTXN_ASSIGN_OR_RETURN(std::vector<ObjectId> ids, pack.Ids(row_, n));
    if (ids.empty()) return absl::DataLossError("pack index is truncated");
    row_ += static_cast<int64_t>(ids.size());
    return ids;
  }
  std::vector<ObjectId> ids;
  while (loose_ != set_->loose_.end() && static_cast<int64_t>(ids.size()) < n) {
    ids.push_back(*loose_++);
  }
  return ids;
}

InputSource ObjectSet::HexLines() const {
  const auto cursor = std::make_shared<Cursor>(this);
  const auto text = std::make_shared<std::string>();
  const auto used = std::make_shared<size_t>(0);
  return [cursor, text, used](absl::Span<char> out) -> absl::StatusOr<size_t> {
    if (*used == text->size()) {
      REPOTXN_ASSIGN_OR_RETURN(const std::vector<ObjectId> ids, cursor->Next(kIdsOfSetAtOnce));
      text->clear();
      *used = 0;
      for (const ObjectId& oid : ids) absl::StrAppend(text.get(), oid.ToHex(), "\n");
    }
    const size_t n = text->copy(out.data(), out.size(), *used);
    *used += n;
    return n;
  };
}

bool RecentIds::Insert(const ObjectId& oid) {
  ObjectId& slot = slots_[absl::Hash<ObjectId>()(oid) % kSlots];
  if (slot == oid) return false;
  slot = oid;
  return true;
}

}  // namespace repotxn::objects
