#include "services/intake/unpacked_repository.h"

#include <algorithm>
#include <functional>
#include <map>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "objects/child/git_errors.h"
#include "objects/config/config_rules.h"
#include "objects/config/parsed_config.h"
#include "objects/config/ref_format_config.h"
#include "objects/format/checksum.h"
#include "objects/format/git_path.h"
#include "objects/format/pack_index.h"
#include "objects/read/alternates.h"
#include "objects/read/object_set.h"
#include "objects/write/pack_indexer.h"
#include "objects/write/quarantine.h"
#include "objects/write/repository_skeleton.h"
#include "refs/foreign_refs.h"
#include "refs/ref_backend.h"
#include "refs/ref_inspection.h"
#include "services/intake/adoption_repairs.h"
#include "services/intake/adoption_survey.h"
#include "services/intake/stream_format.h"
#include "storage/base/big_endian.h"
#include "storage/base/check.h"
#include "storage/fs/tree_walk.h"
#include "storage/status_macros.h"
#include "txn/pack_deltas.h"

namespace repotxn::txn {
namespace {

using storage::StorePath;

// Each pack slows down every lookup, and is three payload files of the entry.
constexpr size_t kImportedPacksMax = 32;

absl::Status DamagedRef(absl::string_view name, const absl::Status& fault) {
  if (!absl::IsDataLoss(fault) && !absl::IsInvalidArgument(fault)) return fault;
  return absl::DataLossError(absl::StrCat(name, ": ", fault.message()));
}

// `stem` is a path from the file system's root.
StorePath FileOfStem(const std::string& stem, objects::PathKind kind) {
  return StorePath() / objects::PackFileName(stem, kind);
}

}  // namespace

UnpackedRepository::UnpackedRepository(storage::FileSystem* fs, const StorePath& scratch,
                                       objects::ObjectPackingOptions packing)
    : fs_(fs),
      directory_(scratch / "repository"),
      borrowed_(scratch / "borrowed"),
      work_(scratch / "work"),
      packing_(std::move(packing)) {
  packing_.timeout = absl::Hours(24);
  packing_.format = ObjectFormat::kSha1;
}

absl::Status UnpackedRepository::LoadFormats() {
  for (const char* name : {"objects/info", "objects/pack", "refs"}) {
    REPOTXN_RETURN_IF_ERROR(storage::MakeDirectories(*fs_, directory_ / name));
  }
  REPOTXN_ASSIGN_OR_RETURN(config_, storage::ReadOrEmpty(*fs_, directory_ / "config"));
  REPOTXN_ASSIGN_OR_RETURN(shallow_, storage::ReadOrEmpty(*fs_, directory_ / "shallow"));
  // The survey reports a config that is malformed or declares an unknown format.
  const auto config = objects::ParsedConfig::Parse(config_);
  if (absl::IsInvalidArgument(config.status())) return absl::OkStatus();
  REPOTXN_RETURN_IF_ERROR(config.status());
  for (const auto& [key, value] : config->settings()) {
    if (key == "extensions.objectformat") {
      packing_.format = ParseObjectFormat(value.value_or("")).value_or(ObjectFormat::kSha1);
    } else if (key == "extensions.refstorage") {
      ref_format_ = ParseRefFormat(value.value_or("")).value_or(RefFormat::kFiles);
    }
  }
  return absl::OkStatus();
}

absl::Status UnpackedRepository::LoadRefs(RefBudget* budget) {
  refs_.clear();
  REPOTXN_ASSIGN_OR_RETURN(const refs::ForeignRefs read,
                           refs::ReadForeignRefs(*fs_, directory_, format(), ref_format_));
  if (!read.faults.empty()) {
    return DamagedRef(read.faults[0].name, absl::DataLossError(read.faults[0].reason));
  }
  if (budget != nullptr) {
    read.image->Walk("", "", [&](absl::string_view text, const refs::RefValue& value) {
      budget->Add(text, value);
      return true;
    });
    REPOTXN_RETURN_IF_ERROR(budget->Check());
  }
  refs_.reserve(read.image->singles().size() + read.image->bulk_size());
  absl::Status status;
  read.image->Walk("", "", [&](absl::string_view text, const refs::RefValue& value) {
    absl::StatusOr<refs::RefName> name = refs::RefName::Parse(text);
    status = DamagedRef(text, name.status());
    if (!status.ok()) return false;
    // The peeled value is not trusted.
    refs_.push_back(
        {*std::move(name), value.is_object() ? refs::RefValue::Object(value.oid()) : value});
    return true;
  });
  // A part of the refs could be taken for the whole of another repository.
  if (!status.ok()) refs_.clear();
  return status;
}

std::vector<ObjectId> UnpackedRepository::Tips() const {
  std::set<ObjectId> tips;
  for (const refs::NamedRef& ref : refs_) {
    if (ref.value.is_object()) tips.insert(ref.value.oid());
  }
  return {tips.begin(), tips.end()};
}

void UnpackedRepository::ForgetRefs(const std::set<std::string>& names) {
  REPOTXN_DCHECK(!names.contains("HEAD"));
  std::erase_if(refs_, [&](const refs::NamedRef& ref) { return names.contains(ref.name.text()); });
}

absl::Status UnpackedRepository::RemoveOtherFiles() {
  REPOTXN_ASSIGN_OR_RETURN(const auto listed, fs_->List(directory_));
  for (const storage::DirectoryEntry& item : listed) {
    if (item.name == "objects" || item.name == "shallow" ||
        refs::IsRefStorage(refs::RefBackend::Of(ref_format_), item.name))
      continue;
    REPOTXN_RETURN_IF_ERROR(storage::RemoveTree(*fs_, directory_ / item.name));
  }
  REPOTXN_ASSIGN_OR_RETURN(
      config_, objects::ConfigWithRefFormat(objects::SkeletonConfig(format()), ref_format_));
  return storage::WriteFile(*fs_, directory_ / "config", config_);
}

absl::Status UnpackedRepository::CheckHasOnlyUnindexedPack() const {
  storage::TreeWalk walk(*fs_, directory_ / "objects", {.vanished = storage::Vanished::kMissing});
  while (walk.Next()) {
    const std::string path = absl::StrCat("objects/", walk.relative());
    if (walk.kind() == storage::FileKind::kDirectory || path == kUnindexedPack) continue;
    return absl::InvalidArgumentError(
        absl::StrCat("the export has ", path, ": expected only ", kUnindexedPack));
  }
  return walk.status();
}

absl::Status UnpackedRepository::AcceptUnparsableObjects() {
  packing_.checks_links = false;
  return CheckHasOnlyUnindexedPack();
}

absl::Status UnpackedRepository::AdaptConfig() {
  const auto entries = objects::ParseConfigEntries(config_);
  // The survey reports a config that is malformed, or that this cannot edit.
  if (!entries.ok()) return absl::OkStatus();
  std::vector<std::string> lines = absl::StrSplit(config_, '\n');
  for (const objects::ConfigEntry& entry : *entries) {
    if (entry.section != "core" || entry.has_subsection || entry.line < 1 ||
        entry.line > std::ssize(lines))
      continue;
    std::string& line = lines[static_cast<size_t>(entry.line) - 1];
    if (!absl::StartsWithIgnoreCase(absl::StripLeadingAsciiWhitespace(line), entry.key) ||
        line.ends_with('\\'))
      continue;
    if (entry.key == "worktree") line.clear();
    if (entry.key == "bare" && objects::ConfigBool(entry.value) == false) line = "\tbare = true";
  }
  const std::string edited = WithoutNeedlessExtensions(absl::StrJoin(lines, "\n"));
  return edited == config_ ? absl::OkStatus() : ReplaceConfig(edited);
}

absl::Status UnpackedRepository::ReplaceConfig(std::string text) {
  config_ = std::move(text);
  REPOTXN_RETURN_IF_ERROR(fs_->Remove(directory_ / "config"));
  return storage::WriteFile(*fs_, directory_ / "config", config_);
}

absl::Status UnpackedRepository::CompleteObjects() {
  REPOTXN_RETURN_IF_ERROR(
      objects::MakeObjectSnapshot(*fs_, work_, {.format = format(), .shallow = shallow_}));
  std::vector<StorePath> visible = {directory_ / "objects"};
  REPOTXN_ASSIGN_OR_RETURN(const bool borrows,
                           storage::Exists(*fs_, directory_ / kBorrowedObjects));
  if (borrows) {
    REPOTXN_RETURN_IF_ERROR(fs_->Rename(directory_ / kBorrowedObjects, borrowed_));
    REPOTXN_ASSIGN_OR_RETURN(const auto lenders, fs_->List(borrowed_));
    for (const storage::DirectoryEntry& lender : lenders)
      visible.push_back(borrowed_ / lender.name);
  }
  REPOTXN_RETURN_IF_ERROR(
      storage::WriteFile(*fs_, work_ / "objects/info/alternates",
                         objects::FormatAlternates(work_ / "objects", visible)));
  REPOTXN_ASSIGN_OR_RETURN(const std::vector<std::string> stems, PackStems());
  for (const std::string& stem : stems) REPOTXN_RETURN_IF_ERROR(UpgradeIndex(stem));
  REPOTXN_RETURN_IF_ERROR(IndexStreamedPack());
  return borrows ? CopyBorrowedObjects() : absl::OkStatus();
}

// Paths from the file system's root, without a suffix.
absl::StatusOr<std::vector<std::string>> UnpackedRepository::PackStems() const {
  const StorePath packs = directory_ / "objects/pack";
  REPOTXN_ASSIGN_OR_RETURN(const auto listed, fs_->List(packs));
  std::vector<std::string> stems;
  for (const storage::DirectoryEntry& item : listed) {
    const objects::GitPath file = objects::ClassifyInPacks(item.name);
    if (file.kind != objects::PathKind::kPack) continue;
    std::string stem = absl::StrCat(packs.text(), "/", file.pack);
    REPOTXN_ASSIGN_OR_RETURN(
        const bool has_index,
        storage::Exists(*fs_, FileOfStem(stem, objects::PathKind::kPackIndex)));
    if (has_index) stems.push_back(std::move(stem));
  }
  return stems;
}

absl::Status UnpackedRepository::UpgradeIndex(const std::string& stem) {
  const StorePath index = FileOfStem(stem, objects::PathKind::kPackIndex);
  REPOTXN_ASSIGN_OR_RETURN(const ByteSource source, OpenByteSource(*fs_, index));
  std::string magic(4, '\0');
  REPOTXN_RETURN_IF_ERROR(source(absl::MakeSpan(magic)).status());
  if (magic == "\377tOc") return absl::OkStatus();
  REPOTXN_RETURN_IF_ERROR(fs_->Remove(index));
  REPOTXN_ASSIGN_OR_RETURN(const std::string work, fs_->AbsolutePath(work_));
  REPOTXN_ASSIGN_OR_RETURN(const std::string pack,
                           fs_->AbsolutePath(FileOfStem(stem, objects::PathKind::kPack)));
  const objects::GitCommand command = objects::CheckCommand(work, {"index-pack", pack}, packing_);
  REPOTXN_ASSIGN_OR_RETURN(const objects::GitResult result,
                           objects::RunGit(command, nullptr, {.timeout = packing_.timeout}));
  if (result.exit_code == 0) return absl::OkStatus();
  const std::string activity = absl::StrCat("index the pack of ", index.Name());
  const std::string errors = objects::SanitisedErrors(result.errors, 1, work);
  return objects::LocalGitFailureOr(
      result, activity, absl::DataLossError(absl::StrCat("cannot ", activity, ": ", errors)));
}

absl::Status UnpackedRepository::IndexStreamedPack() {
  const StorePath pack = directory_ / kUnindexedPack;
  absl::StatusOr<ByteSource> source = OpenByteSource(*fs_, pack);
  if (!source.ok()) return absl::IsNotFound(source.status()) ? absl::OkStatus() : source.status();
  objects::PackIndexer::Options options;
  options.checks_links = packing_.checks_links;
  options.timeout = packing_.timeout;
  options.lock_fd = packing_.lock_fd;
  options.cancellation = packing_.cancellation;
  REPOTXN_ASSIGN_OR_RETURN(const std::string work, fs_->AbsolutePath(work_));
  REPOTXN_ASSIGN_OR_RETURN(const auto indexed,
                           objects::PackIndexer(options).Index(work, format(), *std::move(source)));
  REPOTXN_RETURN_IF_ERROR(fs_->Remove(pack));
  return TakeFromWork(indexed.pack_name);
}

absl::StatusOr<std::string> UnpackedRepository::PackReached(const std::vector<StorePath>& except) {
  REPOTXN_ASSIGN_OR_RETURN(const auto excepted, objects::ObjectSet::Open(*fs_, except, format()));
  REPOTXN_RETURN_IF_ERROR(storage::RemoveTree(*fs_, work_ / "reached-objects"));
  REPOTXN_ASSIGN_OR_RETURN(const auto needed,
                           objects::IdFile::Create(fs_, work_ / "reached-objects"));
  REPOTXN_RETURN_IF_ERROR(
      WalkFromRefs([&](const ObjectId& oid, absl::string_view name) -> absl::Status {
        REPOTXN_ASSIGN_OR_RETURN(const bool is_excepted, excepted->Holds(oid));
        return is_excepted ? absl::OkStatus() : needed->Append(oid, name);
      }));
  REPOTXN_RETURN_IF_ERROR(needed->Finish());
  REPOTXN_ASSIGN_OR_RETURN(const objects::PackedObjects packed,
                           objects::PackIdFile(*fs_, work_, *needed, packing_));
  return packed.pack_name;
}

absl::Status UnpackedRepository::DropUnreachableObjects() {
  const StorePath own = directory_ / "objects";
  REPOTXN_ASSIGN_OR_RETURN(const auto lenders, objects::ResolveChain(*fs_, own));
  REPOTXN_ASSIGN_OR_RETURN(const std::string pack, PackReached(lenders));
  REPOTXN_ASSIGN_OR_RETURN(const auto listed, fs_->List(own));
  for (const storage::DirectoryEntry& item : listed) {
    if (item.name != "info") REPOTXN_RETURN_IF_ERROR(storage::RemoveTree(*fs_, own / item.name));
  }
  REPOTXN_RETURN_IF_ERROR(fs_->MakeDirectory(own / "pack"));
  return TakeFromWork(pack);
}

absl::Status UnpackedRepository::CopyBorrowedObjects() {
  REPOTXN_ASSIGN_OR_RETURN(const std::string pack, PackReached({directory_ / "objects"}));
  REPOTXN_RETURN_IF_ERROR(TakeFromWork(pack));
  REPOTXN_RETURN_IF_ERROR(fs_->Remove(work_ / "objects/info/alternates"));
  REPOTXN_RETURN_IF_ERROR(
      storage::WriteFile(*fs_, work_ / "objects/info/alternates",
                         objects::FormatAlternates(work_ / "objects", {directory_ / "objects"})));
  return storage::RemoveTree(*fs_, borrowed_);
}

absl::StatusOr<FsckVerdict> UnpackedRepository::Fsck() {
  // Most updates of a site bring nothing, and should start no program.
  REPOTXN_ASSIGN_OR_RETURN(const auto folders, fs_->List(directory_ / "objects"));
  REPOTXN_ASSIGN_OR_RETURN(const auto stems, PackStems());
  const auto is_fan_out = [](const auto& folder) { return objects::IsFanOutName(folder.name); };
  if (stems.empty() && std::ranges::none_of(folders, is_fan_out)) return FsckVerdict();
  // Git would hash the lenders too, which the store has verified. It does not miss their objects,
  // because the snapshot has no refs.
  const StorePath lenders = directory_ / "objects/info/alternates";
  REPOTXN_ASSIGN_OR_RETURN(const bool has_lenders, storage::Exists(*fs_, lenders));
  if (has_lenders) REPOTXN_RETURN_IF_ERROR(fs_->Rename(lenders, work_ / "lenders"));
  AdoptOptions options;
  options.timeout = packing_.timeout;
  options.cancellation = packing_.cancellation;
  absl::StatusOr<FsckVerdict> verdict = RunFsck(*fs_, work_, options, packing_.lock_fd);
  if (has_lenders) REPOTXN_RETURN_IF_ERROR(fs_->Rename(work_ / "lenders", lenders));
  return verdict;
}

absl::Status UnpackedRepository::ForEachObject(
    const std::function<absl::Status(const ObjectId&)>& visit) const {
  REPOTXN_ASSIGN_OR_RETURN(const std::vector<ObjectId> loose,
                           objects::ListLooseObjects(*fs_, directory_ / "objects", format()));
  for (const ObjectId& oid : loose) REPOTXN_RETURN_IF_ERROR(visit(oid));
  REPOTXN_ASSIGN_OR_RETURN(const std::vector<std::string> stems, PackStems());
  for (const std::string& stem : stems) {
    REPOTXN_ASSIGN_OR_RETURN(
        const auto index,
        objects::PackIndex::Open(*fs_, FileOfStem(stem, objects::PathKind::kPackIndex), format()));
    REPOTXN_RETURN_IF_ERROR(
        index->ForEach([&visit](const ObjectId& oid, int64_t) { return visit(oid); }));
  }
  return absl::OkStatus();
}

absl::Status UnpackedRepository::CheckConnected(const std::vector<ObjectId>& known) {
  // As with Fsck(), Git cannot look at a file system without a disk.
  if (absl::IsUnimplemented(fs_->AbsolutePath(work_).status())) return absl::OkStatus();
  return WalkFromRefs([](const ObjectId&, absl::string_view) { return absl::OkStatus(); }, known);
}

absl::Status UnpackedRepository::WalkFromRefs(const objects::WalkVisitor& visit,
                                              const std::vector<ObjectId>& known) {
  std::string tips = objects::RevisionLines(Tips(), known);
  if (tips.empty()) return absl::OkStatus();
  REPOTXN_ASSIGN_OR_RETURN(const std::string work, fs_->AbsolutePath(work_));
  return objects::WalkObjects(work, objects::TextSource(std::move(tips)), packing_, visit);
}

absl::Status UnpackedRepository::TakeFromWork(const std::string& pack) {
  if (pack.empty()) return absl::OkStatus();
  for (const objects::PathKind kind : objects::kPackFiles) {
    const std::string file = objects::PackFilePath(pack, kind);
    REPOTXN_RETURN_IF_ERROR(fs_->Rename(work_ / file, directory_ / file));
  }
  return absl::OkStatus();
}

absl::StatusOr<std::vector<UnpackedRepository::Pack>> UnpackedRepository::CollectPacks(
    const std::vector<ObjectId>& left_out) {
  REPOTXN_ASSIGN_OR_RETURN(const std::vector<std::string> stems, PackStems());
  std::multimap<int64_t, std::string, std::greater<>> by_size;
  for (const std::string& stem : stems) {
    REPOTXN_ASSIGN_OR_RETURN(const storage::FileInfo info,
                             fs_->Stat(FileOfStem(stem, objects::PathKind::kPack)));
    by_size.emplace(info.size, stem);
  }
  REPOTXN_ASSIGN_OR_RETURN(std::vector<ObjectId> rest,
                           objects::ListLooseObjects(*fs_, directory_ / "objects", format()));
  const int64_t loose = std::ssize(rest);
  std::map<std::string, Pack> kept;
  for (const auto& [size, stem] : by_size) {
    REPOTXN_ASSIGN_OR_RETURN(
        const auto index,
        objects::PackIndex::Open(*fs_, FileOfStem(stem, objects::PathKind::kPackIndex), format()));
    bool is_kept = kept.size() < kImportedPacksMax && index->count() > 0;
    for (auto oid = left_out.begin(); is_kept && oid != left_out.end(); ++oid) {
      REPOTXN_ASSIGN_OR_RETURN(const auto offset, index->Find(*oid));
      is_kept = !offset.has_value();
    }
    if (is_kept) {
      REPOTXN_ASSIGN_OR_RETURN(const Pack pack, AddReverseIndex(stem));
      kept.emplace(pack.name, pack);
      continue;
    }
    REPOTXN_RETURN_IF_ERROR(index->ForEach([&rest](const ObjectId& oid, int64_t) {
      rest.push_back(oid);
      return absl::OkStatus();
    }));
  }
  std::sort(rest.begin(), rest.end());
  rest.erase(std::unique(rest.begin(), rest.end()), rest.end());
  std::erase_if(rest, [&](const ObjectId& oid) {
    return std::binary_search(left_out.begin(), left_out.end(), oid);
  });
  REPOTXN_ASSIGN_OR_RETURN(const objects::PackedObjects packed,
                           objects::PackObjects(*fs_, work_, rest, packing_));
  if (!packed.pack_name.empty()) {
    kept.emplace(packed.pack_name,
                 Pack{packed.pack_name, work_ / "objects/pack" / packed.pack_name,
                      packed.objects - loose <= kSearchedPerUnsearchedMax * loose});
  }
  std::vector<Pack> packs;
  packs.reserve(kept.size());
  for (auto& [name, pack] : kept) packs.push_back(std::move(pack));
  return packs;
}

// Git writes a reverse index only by indexing the whole pack again. The layout is in
// gitformat-pack(5).
absl::StatusOr<UnpackedRepository::Pack> UnpackedRepository::AddReverseIndex(
    const std::string& stem) {
  REPOTXN_ASSIGN_OR_RETURN(const auto index,
                           objects::PackIndex::OpenWhole(
                               *fs_, FileOfStem(stem, objects::PathKind::kPackIndex), format()));
  std::vector<std::pair<int64_t, uint32_t>> rows;
  rows.reserve(static_cast<size_t>(index->count()));
  for (int64_t row = 0; row < index->count(); ++row) {
    REPOTXN_ASSIGN_OR_RETURN(const int64_t offset, index->OffsetAt(row));
    rows.emplace_back(offset, static_cast<uint32_t>(row));
  }
  std::sort(rows.begin(), rows.end());
  std::string file = "RIDX";
  AppendBigEndian32(1, &file);
  AppendBigEndian32(format() == ObjectFormat::kSha1 ? 1 : 2, &file);
  for (const auto& [offset, row] : rows) AppendBigEndian32(row, &file);
  REPOTXN_ASSIGN_OR_RETURN(const std::string pack_checksum, index->PackChecksum());
  file += pack_checksum;
  REPOTXN_RETURN_IF_ERROR(objects::AppendChecksum(format(), &file).status());
  const StorePath reverse = FileOfStem(stem, objects::PathKind::kReverseIndex);
  REPOTXN_RETURN_IF_ERROR(storage::RemoveTree(*fs_, reverse));
  REPOTXN_RETURN_IF_ERROR(storage::WriteFile(*fs_, reverse, file, 0444));
  REPOTXN_ASSIGN_OR_RETURN(StorePath path, StorePath::Parse(stem));
  return Pack{absl::StrCat("pack-", absl::BytesToHexString(pack_checksum)), std::move(path)};
}

}  // namespace repotxn::txn
