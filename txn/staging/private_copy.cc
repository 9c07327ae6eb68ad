#include "txn/staging/private_copy.h"

#include <algorithm>

#include "absl/strings/str_replace.h"
#include "objects/child/id_file.h"
#include "objects/format/git_path.h"
#include "objects/format/pack_index.h"
#include "objects/git_stream.h"
#include "refs/ref_reader.h"
#include "storage/base/check.h"
#include "storage/status_macros.h"
#include "txn/apply/private_files.h"
#include "txn/disk/leftovers.h"
#include "txn/staging/child_limits.h"

namespace repotxn::txn {
namespace {

constexpr absl::Duration kPackingTimeout = absl::Hours(1);

// The output of `git pack-objects` for `ids`. It has an end only if Git has succeeded.
absl::StatusOr<ByteSource> StartPacking(const objects::GitCommand& command,
                                        const std::shared_ptr<objects::IdFile>& ids,
                                        const storage::WaitLimit& limit) {
  REPOTXN_RETURN_IF_ERROR(ids->Finish());
  REPOTXN_ASSIGN_OR_RETURN(objects::InputSource lines, ids->Lines());
  REPOTXN_ASSIGN_OR_RETURN(
      std::shared_ptr<objects::GitStream> git,
      objects::GitStream::Start(command, std::move(lines), TimeLeft(limit, kPackingTimeout)));
  return ByteSource([ids, git, limit](absl::Span<char> out) mutable -> absl::StatusOr<size_t> {
    if (git == nullptr) return size_t{0};
    REPOTXN_ASSIGN_OR_RETURN(const size_t size, git->Read(out));
    REPOTXN_RETURN_IF_ERROR(limit.Check());
    if (size > 0) return size;
    REPOTXN_ASSIGN_OR_RETURN(const objects::GitResult result, git->Finish());
    if (result.exit_code != 0) return absl::InvalidArgumentError("new objects cannot be packed");
    git = nullptr;
    return size;
  });
}

}  // namespace

bool CopyChanges::is_damaged() const {
  return std::ranges::any_of(paths.foreign, [](const ForeignChange& change) {
    return change.kind == ForeignKind::kAlternates || change.kind == ForeignKind::kUnreadableRef ||
           change.kind == ForeignKind::kKindChanged;
  });
}

PrivateCopy::PrivateCopy(const StoreRoot& root, SnapshotMaker* snapshots,
                         std::shared_ptr<RepositoryState> live, ObjectFormat format)
    : root_(root),
      fs_(*root.file_system()),
      snapshots_(snapshots),
      live_(std::move(live)),
      format_(format),
      path_(snapshots->NewPath()) {}

PrivateCopy::~PrivateCopy() { RemoveTemporary(fs_, path_, root_.leftovers()); }

absl::Status PrivateCopy::Create(absl::string_view head) {
  REPOTXN_ASSIGN_OR_RETURN(absolute_path_, fs_.AbsolutePath(path_));
  if (live_ != nullptr) return snapshots_->MakeObjectsOnly(*live_, path_);
  REPOTXN_RETURN_IF_ERROR(objects::WriteSkeleton(fs_, path_, format_, head));
  REPOTXN_ASSIGN_OR_RETURN(image_, refs::LoadRefImage(fs_, path_, format_));
  return absl::OkStatus();
}

// The analysis cannot see that the caller's latch is that of `live_`.
absl::Status PrivateCopy::LinkAt(wal::Lsn lsn) ABSL_NO_THREAD_SAFETY_ANALYSIS {
  REPOTXN_RETURN_IF_ERROR(snapshots_->LinkAt(live_.get(), lsn, path_));
  REPOTXN_DCHECK(live_->materialized_lsn() == lsn);
  image_ = live_->disk_refs();
  return absl::OkStatus();
}

absl::StatusOr<wal::Lsn> PrivateCopy::LinkNewest() {
  // A copy that only this process reads needs no Create().
  if (absolute_path_.empty()) REPOTXN_RETURN_IF_ERROR(fs_.MakeDirectory(path_));
  return snapshots_->LinkInto(live_.get(), path_, &image_);
}

absl::Status PrivateCopy::CopyFrom(const PrivateCopy& original) {
  image_ = original.image_;
  return CopyTree(fs_, original.path_, path_);
}

absl::Status PrivateCopy::TakeBaseline() {
  REPOTXN_DCHECK(image_ != nullptr);
  REPOTXN_ASSIGN_OR_RETURN(baseline_, ReadDirectoryState(fs_, path_));
  REPOTXN_ASSIGN_OR_RETURN(tables_, refs::RefCopy::Open(fs_, path_, format_, image_.get()));
  return absl::OkStatus();
}

objects::GitCommand PrivateCopy::Command(std::vector<std::string> arguments) const {
  objects::GitCommand command;
  command.repository = absolute_path_;
  command.arguments = std::move(arguments);
  if (live_ != nullptr)
    command.settings = snapshots_->GitSettingsFor(live_->directory() / "objects", format_);
  command.lock_fd = root_.lock_descriptor();
  return command;
}

absl::StatusOr<FileValue> PrivateCopy::ReadFile(const std::string& path) const {
  REPOTXN_ASSIGN_OR_RETURN(const storage::StorePath file, path_.Child(path));
  REPOTXN_ASSIGN_OR_RETURN(const storage::FileInfo info, fs_.Stat(file));
  REPOTXN_ASSIGN_OR_RETURN(std::string content, storage::ReadFile(fs_, file));
  return FileValue{std::move(content), info.mode & 0777};
}

absl::StatusOr<CopyChanges> PrivateCopy::Compare() const {
  CopyChanges changes;
  REPOTXN_ASSIGN_OR_RETURN(changes.state, ReadDirectoryState(fs_, path_));
  if (is_withdrawn_) changes.state["HEAD"] = baseline_.at("HEAD");
  changes.paths = DiffDirectories(baseline_, changes.state, format_, &tables_);
  REPOTXN_ASSIGN_OR_RETURN(auto compared, tables_.Compare(fs_, path_, changes.paths.claimed));
  const bool are_refs_sound = compared.damage.empty();
  if (!are_refs_sound) changes.paths = {};
  const auto kind = are_refs_sound ? ForeignKind::kReservedPath : ForeignKind::kUnreadableRef;
  for (const auto& [path, reason] : are_refs_sound ? compared.strays : compared.damage)
    changes.paths.foreign.push_back({RepositoryId(), kind, path, reason});
  if (!are_refs_sound) return changes;

  changes.tables = std::move(compared.next);
  for (auto& [name, before, after] : compared.changes)
    changes.refs.push_back({std::move(name), std::move(before), std::move(after)});
  // Damage explains a failed read better than the error does.
  if (absl::Status read = CompareRefValues(&changes); !read.ok() && !changes.is_damaged())
    return read;
  return changes;
}

absl::Status PrivateCopy::CompareRefValues(CopyChanges* changes) const {
  const auto report = [changes](const std::string& path) {
    changes->paths.foreign.push_back({RepositoryId(), ForeignKind::kUnreadableRef, path});
  };
  refs::RefReader reader(fs_, path_, format_);
  if (changes->paths.packed_refs_touched) {
    absl::StatusOr<refs::RefListing> listing = reader.List("refs/");
    if (absl::IsDataLoss(listing.status())) report("packed-refs");
    REPOTXN_RETURN_IF_ERROR(listing.status());
    RefValues all;
    for (refs::NamedRef& ref : listing->refs) all.emplace(ref.name.text(), std::move(ref.value));
    std::set<std::string> unlisted = {"HEAD"};
    for (const refs::RefFault& fault : listing->faults) unlisted.insert(fault.name);
    changes->refs = RefChangesTo(all, unlisted);
  }
  std::set<std::string> names = changes->paths.touched_refs;
  names.insert(own_writes_.begin(), own_writes_.end());
  std::erase_if(changes->refs, [&](const auto& ref) { return names.contains(ref.name.text()); });
  for (const std::string& text : names) {
    const absl::StatusOr<refs::RefName> name = refs::RefName::Parse(text);
    if (!name.ok()) continue;  // It is a directory such as refs/heads.
    const absl::StatusOr<refs::RefValue> value = reader.Read(*name);
    if (absl::IsDataLoss(value.status()) || (value.ok() && name->IsHead() && value->is_absent())) {
      report(text);
      continue;
    }
    REPOTXN_RETURN_IF_ERROR(value.status());
    if (const refs::RefValue before = BaselineRef(text); !before.SameAs(*value))
      changes->refs.push_back({*name, before, *value});
  }
  std::ranges::sort(changes->refs, {}, &CapturedRef::name);
  return absl::OkStatus();
}

void PrivateCopy::Accept(CopyChanges changes) {
  REPOTXN_DCHECK(!changes.is_damaged());
  baseline_ = std::move(changes.state);
  tables_ = std::move(changes.tables);
  for (CapturedRef& ref : changes.refs) newer_refs_[ref.name.text()] = std::move(ref.after);
}

refs::RefValue PrivateCopy::BaselineRef(const std::string& name) const {
  if (const auto newer = newer_refs_.find(name); newer != newer_refs_.end()) return newer->second;
  // A damaged ref has no value, and writing it repairs it.
  return image_->Read(name).value_or(refs::RefValue::Absent());
}

std::vector<CapturedRef> PrivateCopy::RefChangesTo(const RefValues& all,
                                                   const std::set<std::string>& damaged) const {
  RefValues before, after;
  const auto compare = [&](const std::string& name) {
    if (damaged.contains(name)) return;
    before[name] = BaselineRef(name);
    if (const auto found = all.find(name); found != all.end()) after.insert(*found);
  };
  // Most refs are the same, and passing over those allocates nothing.
  auto next = all.begin();
  image_->Walk("", "", [&](absl::string_view name, const refs::RefValue& value) {
    for (; next != all.end() && next->first < name; ++next) compare(next->first);
    if (next != all.end() && next->first == name && next->second.SameAs(value)) {
      ++next;
    } else {
      compare(std::string(name));
    }
    return true;
  });
  for (; next != all.end(); ++next) compare(next->first);
  for (const auto& [name, value] : newer_refs_) compare(name);
  return DiffRefs(before, after);
}

void PrivateCopy::NoteOwnWrite(const refs::RefName& name, refs::RefValue value) {
  REPOTXN_DCHECK(!is_withdrawn_);
  newer_refs_[name.text()] = std::move(value);
  own_writes_.insert(name.text());
}

absl::Status PrivateCopy::Withdraw() {
  if (absl::Status removed = fs_.Remove(path_ / "HEAD"); !absl::IsNotFound(removed))
    REPOTXN_RETURN_IF_ERROR(removed);
  is_withdrawn_ = true;
  own_writes_.erase("HEAD");
  return absl::OkStatus();
}

absl::StatusOr<PrivateCopy::Pack> PrivateCopy::PackObjects(const std::vector<std::string>& loose,
                                                           const std::vector<std::string>& packs,
                                                           const std::vector<std::string>& settings,
                                                           const storage::WaitLimit& limit) const {
  const auto open_index = [this](const std::string& stem) {
    const std::string name = objects::PackFilePath(stem, objects::PathKind::kPackIndex);
    return objects::PackIndex::Open(fs_, path_ / name, format_);
  };
  if (loose.empty() && packs.size() == 1) {
    REPOTXN_ASSIGN_OR_RETURN(const auto index, open_index(packs[0]));
    const std::string name = objects::PackFilePath(packs[0], objects::PathKind::kPack);
    REPOTXN_ASSIGN_OR_RETURN(ByteSource bytes, objects::FileSource(fs_, path_ / name));
    return Pack{std::move(bytes), index->count()};
  }
  REPOTXN_ASSIGN_OR_RETURN(const std::shared_ptr<objects::IdFile> ids,
                           objects::IdFile::Create(&fs_, snapshots_->NewPath()));
  for (const std::string& name : loose) {
    REPOTXN_ASSIGN_OR_RETURN(const ObjectId oid,
                             ObjectId::FromHex(absl::StrReplaceAll(name, {{"/", ""}})));
    REPOTXN_RETURN_IF_ERROR(ids->Append(oid));
  }
  for (const std::string& stem : packs) {
    REPOTXN_ASSIGN_OR_RETURN(const auto index, open_index(stem));
    REPOTXN_RETURN_IF_ERROR(
        index->ForEach([&ids](const ObjectId& oid, int64_t) { return ids->Append(oid); }));
  }
  objects::GitCommand command = Command({"pack-objects", "-q", "--stdout", "--delta-base-offset"});
  command.settings.insert(command.settings.end(), settings.begin(), settings.end());
  command.is_check = true;
  command.cancellation = limit.cancellation;
  REPOTXN_ASSIGN_OR_RETURN(ByteSource bytes, StartPacking(command, ids, limit));
  return Pack{std::move(bytes), ids->count()};
}

}  // namespace repotxn::txn
