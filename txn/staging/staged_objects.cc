#include "txn/staging/staged_objects.h"

#include <algorithm>
#include <atomic>
#include <exception>
#include <utility>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "objects/child/pack_threads.h"
#include "objects/format/git_path.h"
#include "objects/read/object_links.h"
#include "objects/repack/pack_filter.h"
#include "objects/write/pack_indexer.h"
#include "objects/write/quarantine.h"
#include "objects/write/repository_skeleton.h"
#include "objects/write/small_pack.h"
#include "storage/base/check.h"
#include "storage/fs/bytes_file.h"
#include "storage/status_macros.h"
#include "txn/format/layout.h"
#include "txn/staging/child_limits.h"
#include "txn/staging/live_objects.h"
#include "txn/apply/private_files.h"
#include "txn/state/committed_state.h"
#include "txn/state/file_hold.h"
#include "txn/packs/pack_keeper.h"

namespace repotxn::txn {
namespace {

// What `source` gives, up to `bytes_max`.
absl::StatusOr<std::string> ReadUpTo(const ByteSource& source, int64_t bytes_max) {
  constexpr size_t kStepBytes = 16 << 10;
  std::string read;
  while (static_cast<int64_t>(read.size()) < bytes_max) {
    const size_t before = read.size();
    const size_t room = std::min(kStepBytes, static_cast<size_t>(bytes_max) - before);
    read.resize(before + room);
    REPOTXN_ASSIGN_OR_RETURN(const size_t got, source(absl::MakeSpan(&read[before], room)));
    read.resize(before + got);
    if (got == 0) break;
  }
  return read;
}

absl::string_view HeldFile(const objects::IndexedPack& pack, objects::PathKind kind) {
  if (kind == objects::PathKind::kPack) return pack.pack;
  return kind == objects::PathKind::kPackIndex ? pack.index : pack.reverse_index;
}

// Null if the files of the pack have to be written before the commit.
PackKeeper::Claim ClaimMemory(const CommittedState* state, TransactionPayload& payload, const objects::IndexedPack& pack) {
  const int64_t sizes[] = {std::ssize(pack.pack), std::ssize(pack.reverse_index), std::ssize(pack.index)};
  if (state == nullptr || !payload.FitsInEntry(sizes[0] + sizes[1] + sizes[2])) return nullptr;
  return state->root().keeper()->TryClaim(sizes, /*needs_disk_space=*/true);
}

}  // namespace

StagedObjects::StagedObjects(const Context& context, const TransactionId& id,
                             std::shared_ptr<RepositoryState> live, ObjectFormat format)
    : context_(context), id_(id), live_(std::move(live)), format_(format) {
  if (context_.registry != nullptr) begun_ = ScopedSnapshot(context_.registry.get()).lsn();
  links_from_ = context_.links_from;
  // After that: what is removed from here on stays on disk, and is met at commit.
  if (!context_.are_links_doubtful || !context_.are_links_doubtful()) links_checked_ = begun_;
}

absl::StatusOr<std::shared_ptr<StagedObjects>> StagedObjects::Create(
    const Context& context, const TransactionId& id, std::shared_ptr<RepositoryState> live,
    ObjectFormat format) {
  // A transaction may stage objects for several repositories.
  static std::atomic<uint64_t> count{0};
  const storage::StorePath directory =
      layout::Staging() / absl::StrCat("objects-", id.ToHex(), "-", count.fetch_add(1));
  std::shared_ptr<StagedObjects> staged(new StagedObjects(context, id, std::move(live), format));
  staged->directory_ = directory;
  auto absolute = context.fs->AbsolutePath(directory);
  if (absolute.ok()) {
    staged->absolute_path_ = *std::move(absolute);
  } else if (!absl::IsUnimplemented(absolute.status())) {
    return absolute.status();
  }
  if (!context.options.waits_with_directory) REPOTXN_RETURN_IF_ERROR(staged->MakeDirectory());
  return staged;
}

absl::Status StagedObjects::UnlessPurged(absl::Status status) const {
  if (!status.ok() && live_ != nullptr) REPOTXN_RETURN_IF_ERROR(live_->CheckNotPurged());
  return status;
}

absl::Status StagedObjects::WriteOutCommittedPacks() const {
  if (!is_directory_made_ || live_ == nullptr || context_.state == nullptr) return absl::OkStatus();
  return UnlessPurged(context_.state->root().keeper()->WriteOutWithPools(live_->id()));
}

absl::Status StagedObjects::MakeDirectory() {
  REPOTXN_RETURN_IF_ERROR(CheckStoreIsOpen());
  if (is_directory_made_) return WriteOutCommittedPacks();
  REPOTXN_RETURN_IF_ERROR(WritePack());
  may_have_files_ = true;
  objects::ObjectSnapshotOptions options;
  options.format = format_;
  options.shallow = context_.options.shallow;
  if (live_ != nullptr) options.live_repository = live_->directory();
  options.has_packs = has_pack();
  REPOTXN_RETURN_IF_ERROR(UnlessPurged(objects::MakeObjectSnapshot(*context_.fs, directory_, options)));
  if (!context_.options.borrowed.empty()) {
    REPOTXN_RETURN_IF_ERROR(objects::BorrowFrom(*context_.fs, directory_, context_.options.borrowed));
  }
  if (live_ != nullptr && context_.registry != nullptr) {
    // Git works here in place of the repository, whose configuration it does not see.
    const std::string threads = objects::PackThreadsConfig(OwnPackThreadsAt(*live_, ScopedSnapshot(context_.registry.get()).lsn()));
    if (!threads.empty()) {
      REPOTXN_RETURN_IF_ERROR(storage::WriteFile(*context_.fs, directory_ / "config", objects::SkeletonConfig(format_) + threads));
    }
  }
  is_directory_made_ = true;
  return absl::OkStatus();
}

StagedObjects::~StagedObjects() {
  const bool is_only_in_memory = held_ && !may_have_files_;
  if (!directory_.IsRoot() && !is_only_in_memory) RemoveTemporary(*context_.fs, directory_, context_.leftovers);
  if (hook_directory_) RemoveTemporary(*context_.fs, *hook_directory_, context_.leftovers);
}

absl::Status StagedObjects::IndexPack(const ByteSource& source, const IndexPackOptions& options) {
  return IndexPackOn(nullptr, source, options);
}

absl::Status StagedObjects::IndexPackOn(const std::shared_ptr<objects::ObjectLookup>& known, const ByteSource& source,
                                        const IndexPackOptions& options) {
  // The source is called while a child and a thread run. An error stops them in order, and then the exception goes on.
  std::exception_ptr thrown;
  const ByteSource guarded = [&](absl::Span<char> out) -> absl::StatusOr<size_t> {
    try {
      return ReadFromSource(source, out);
    } catch (...) {
      thrown = std::current_exception();
      if (thrown == nullptr) throw;  // The thread is being cancelled, which must not be stopped.
    }
    return absl::CancelledError("the source of the pack threw an exception");
  };
  const absl::Status indexed = Index(known, guarded, options);
  if (thrown != nullptr) std::rethrow_exception(thrown);
  return UnlessPurged(indexed);
}

absl::Status StagedObjects::Index(const std::shared_ptr<objects::ObjectLookup>& known, const ByteSource& source,
                                  const IndexPackOptions& options) {
  if (context_.check_space) REPOTXN_RETURN_IF_ERROR(context_.check_space());
  // A transaction is not idle while its objects come, however long a client takes to send them.
  if (context_.registry != nullptr) context_.registry->EnterChild(id_);
  const auto leave = absl::MakeCleanup([this] {
    if (context_.registry != nullptr) context_.registry->LeaveChild(id_, context_.clock->Monotonic());
  });
  std::string head;
  if (context_.small_pack_bytes_max > 0) {
    REPOTXN_ASSIGN_OR_RETURN(head, ReadUpTo(source, context_.small_pack_bytes_max + 1));
    REPOTXN_ASSIGN_OR_RETURN(const bool is_indexed, IndexHere(known, head, options));
    if (is_indexed) {
      REPOTXN_RETURN_IF_ERROR(WriteOutCommittedPacks());
      return CopyPackForHooks();
    }
  }
  REPOTXN_RETURN_IF_ERROR(MakeDirectory());
  objects::PackIndexer::Options indexer;
  indexer.input_bytes_max = options.pack_bytes_max;
  indexer.timeout = TimeLeft(context_.options.limit, options.timeout);
  indexer.cancellation = context_.options.limit.cancellation;
  if (context_.options.streams_blobs) indexer.streamed_bytes_min = kStreamedBlobBytesMin;
  indexer.fsck = options.fsck_objects;
  indexer.on_warnings = options.on_fsck_warnings;
  indexer.refuses_malformed_trees = true;
  indexer.fsck_severities = options.fsck_severities;
  indexer.fsck_skip_files = options.fsck_skip_files;
  if (options.fsck_objects && !options.fsck_skip_list.empty()) {
    // Below objects/, where it cannot be taken for a file of the repository.
    const std::string& name = indexer.fsck_skip_files.emplace_back("objects/info/fsck-skip-list");
    REPOTXN_RETURN_IF_ERROR(
        storage::WriteFile(*context_.fs, directory_ / name, options.fsck_skip_list, 0644));
  }
  indexer.lock_fd = context_.lock_descriptor;
  size_t given = 0;
  const auto whole = [&](absl::Span<char> out) -> absl::StatusOr<size_t> {
    if (given == head.size()) return source(out);
    const size_t n = head.copy(out.data(), out.size(), given);
    given += n;
    return n;
  };
  REPOTXN_ASSIGN_OR_RETURN(const auto stored, known != nullptr ? known : StoredObjects());
  REPOTXN_ASSIGN_OR_RETURN(const std::string name,
                           objects::IndexPushedPack(*context_.fs, directory_, format_, whole, indexer, stored));
  if (name.empty()) return absl::OkStatus();
  UsePack(name);
  return CopyPackForHooks();
}

absl::Status StagedObjects::CopyPackForHooks() {
  if (!hook_directory_) return absl::OkStatus();
  return CopyTree(*context_.fs, directory_ / "objects/pack", *hook_directory_ / "objects/pack");
}

absl::StatusOr<bool> StagedObjects::IndexHere(std::shared_ptr<objects::ObjectLookup> known, absl::string_view pack,
                                              const IndexPackOptions& options) {
  const int64_t bytes_max = std::min(context_.small_pack_bytes_max, options.pack_bytes_max);
  const bool has_fsck_rules =
      !options.fsck_severities.empty() || !options.fsck_skip_list.empty() || !options.fsck_skip_files.empty();
  if ((options.fsck_objects && has_fsck_rules) || static_cast<int64_t>(pack.size()) > bytes_max) return false;
  if (context_.options.shallow && !context_.options.shallow->empty()) return false;
  if (live_ != nullptr) {
    REPOTXN_ASSIGN_OR_RETURN(const objects::ShallowCommits shallow,
                             objects::ReadShallow(*context_.fs, live_->directory(), format_));
    if (!shallow.empty()) return false;
    if (known == nullptr) {
      REPOTXN_ASSIGN_OR_RETURN(known, live_->Objects());
    }
  }
  objects::SmallPackLimits limits;
  limits.pack_bytes_max = bytes_max;
  limits.checks_content = options.fsck_objects;
  auto indexed = objects::IndexSmallPack(pack, format_, known.get(), limits);
  if (!indexed) return false;
  REPOTXN_PROBE("txn.pack_indexed_here");
  if (context_.options.holds_small_pack) {
    REPOTXN_RETURN_IF_ERROR(HoldIfSmall(*std::move(indexed)));
  } else {
    REPOTXN_RETURN_IF_ERROR(StageIndexedPack(indexed->name, indexed->pack, indexed->index, indexed->reverse_index));
  }
  // Nobody is answered from a removed file: unlike those of a child, these looks are not in doubt.
  links_checked_ = begun_;
  return true;
}

absl::Status StagedObjects::HoldIfSmall(objects::IndexedPack pack) {
  if (is_directory_made_ || has_pack() || std::ssize(pack.pack) > context_.small_pack_bytes_max) {
    return StageIndexedPack(pack.name, pack.pack, pack.index, pack.reverse_index);
  }
  REPOTXN_ASSIGN_OR_RETURN(auto index,
                           objects::PackIndex::FromFile(std::make_unique<storage::BytesFile>(pack.index), pack.name, format_));
  REPOTXN_ASSIGN_OR_RETURN(auto file,
                           objects::PackFile::FromFile(std::make_unique<storage::BytesFile>(pack.pack), pack.name, format_));
  REPOTXN_ASSIGN_OR_RETURN(auto open, objects::Pack::FromParts(std::move(index), std::move(file)));
  UsePack(pack.name);
  held_ = HeldPack{std::move(pack), std::move(open)};
  return absl::OkStatus();
}

absl::Status StagedObjects::WritePack() const {
  if (!held_) return absl::OkStatus();
  REPOTXN_DCHECK(!is_directory_made_);
  REPOTXN_RETURN_IF_ERROR(CheckStoreIsOpen());
  // An earlier attempt may have left read-only files.
  REPOTXN_RETURN_IF_ERROR(storage::RemoveTree(*context_.fs, directory_));
  const objects::IndexedPack& files = held_->files;
  REPOTXN_RETURN_IF_ERROR(WritePackFiles(files.name, files.pack, files.index, files.reverse_index));
  held_.reset();
  lookup_ = nullptr;
  return absl::OkStatus();
}

absl::StatusOr<int64_t> StagedObjects::PackBytes() const {
  if (!has_pack()) return 0;
  if (held_) return std::ssize(held_->files.pack);
  REPOTXN_ASSIGN_OR_RETURN(const storage::FileInfo info,
                           context_.fs->Stat(directory_ / objects::PackFilePath(pack_name_, objects::PathKind::kPack)));
  return info.size;
}

absl::Status StagedObjects::StageIndexedPack(absl::string_view name, absl::string_view pack,
                                             absl::string_view index,
                                             absl::string_view reverse_index) {
  REPOTXN_RETURN_IF_ERROR(WritePack());
  REPOTXN_RETURN_IF_ERROR(WritePackFiles(name, pack, index, reverse_index));
  UsePack(std::string(name));
  return absl::OkStatus();
}

absl::Status StagedObjects::WritePackFiles(absl::string_view name, absl::string_view pack, absl::string_view index,
                                           absl::string_view reverse_index) const {
  may_have_files_ = true;
  const storage::StorePath packs = directory_ / "objects/pack";
  if (!is_directory_made_) REPOTXN_RETURN_IF_ERROR(storage::MakeDirectories(*context_.fs, packs));
  const std::pair<objects::PathKind, absl::string_view> files[] = {
      {objects::PathKind::kPack, pack}, {objects::PathKind::kReverseIndex, reverse_index}, {objects::PathKind::kPackIndex, index}};
  for (const auto& [kind, content] : files) {
    REPOTXN_RETURN_IF_ERROR(
        storage::WriteFile(*context_.fs, packs / objects::PackFileName(name, kind), content, 0444));
  }
  return absl::OkStatus();
}

absl::Status StagedObjects::CompleteWithRefs() {
  REPOTXN_RETURN_IF_ERROR(MakeDirectory());
  storage::FileSystem& fs = *context_.fs;
  if (!hook_directory_) {
    // The staged pack becomes a live file by hard link, so a hook must not reach it. The original
    // moves, because callers may hold absolute_path() already.
    const storage::StorePath moved = layout::Staging() / absl::StrCat(directory_.Name(), "-original");
    REPOTXN_RETURN_IF_ERROR(fs.Rename(directory_, moved));
    hook_directory_ = std::exchange(directory_, moved);
    lookup_ = nullptr;
  }
  REPOTXN_RETURN_IF_ERROR(CopyTree(fs, directory_, *hook_directory_));
  if (live_ == nullptr) return absl::OkStatus();
  REPOTXN_RETURN_IF_ERROR(UnlessPurged(context_.snapshots->LinkInto(live_.get(), *hook_directory_).status()));
  // These refs may be newer than the directory.
  REPOTXN_RETURN_IF_ERROR(WriteOutCommittedPacks());
  return BreakHardLinks(fs, *hook_directory_);
}

absl::Status StagedObjects::Seal() {
  if (!has_pack() || is_sealed_) return absl::OkStatus();
  REPOTXN_RETURN_IF_ERROR(CheckStoreIsOpen());
  payload_ = context_.payloads->Of(id_);
  operation_.name = pack_name_;
  const PackKeeper::Claim claim = held_ ? ClaimMemory(context_.state, *payload_, held_->files) : nullptr;
  const auto add = [&](objects::PathKind kind) {
    if (!held_) return payload_->AddLinked(directory_ / objects::PackFilePath(pack_name_, kind));
    const absl::string_view content = HeldFile(held_->files, kind);
    return claim != nullptr ? payload_->AddClaimedFile(content, claim) : payload_->AddPackFile(content);
  };
  for (const objects::PathKind kind : objects::kCruftPackFiles) {
    if (kind == objects::PathKind::kCruftTimes && !is_cruft_) continue;
    REPOTXN_ASSIGN_OR_RETURN(layout::PayloadFileOf(operation_, kind), add(kind));
  }
  REPOTXN_RETURN_IF_ERROR(payload_->Seal());
  is_sealed_ = true;
  return absl::OkStatus();
}

std::shared_ptr<objects::ObjectLookup> StagedObjects::Lookup(
    std::shared_ptr<objects::ObjectLookup> live) {
  if (lookup_ != nullptr && lookup_live_ == live) return lookup_;
  objects::ObjectLookup::Options options;
  options.format = format_;
  lookup_live_ = live;
  if (held_) return lookup_ = objects::ObjectLookup::WithPack(std::move(live), held_->open);
  lookup_ = objects::ObjectLookup::WithQuarantine(std::move(live), context_.fs,
                                                  directory_ / "objects", options);
  return lookup_;
}

absl::StatusOr<std::shared_ptr<objects::ObjectLookup>> StagedObjects::AllObjects() {
  REPOTXN_ASSIGN_OR_RETURN(auto stored, StoredObjects());
  return Lookup(std::move(stored));
}

absl::StatusOr<std::shared_ptr<objects::ObjectLookup>> StagedObjects::StoredObjects() const {
  std::shared_ptr<objects::ObjectLookup> known;
  if (live_ != nullptr) {
    REPOTXN_ASSIGN_OR_RETURN(known, live_->Objects());
  }
  objects::ObjectLookup::Options options;
  options.format = format_;
  for (const storage::StorePath& borrowed : context_.options.borrowed) {
    known = objects::ObjectLookup::WithQuarantine(std::move(known), context_.fs, borrowed, options);
  }
  return known;
}

wal::AddPack StagedObjects::AddPackTo(const RepositoryId& repository) const {
  REPOTXN_DCHECK(is_sealed_ && has_pack());
  wal::AddPack operation = operation_;
  operation.id = repository;
  return operation;
}

}  // namespace repotxn::txn
