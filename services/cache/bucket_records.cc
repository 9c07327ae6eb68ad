#include "services/cache/bucket_records.h"

#include <algorithm>
#include <utility>

#include "locks/verdict.h"
#include "services/cache/bundle_transfer.h"
#include "storage/base/check.h"
#include "storage/status_macros.h"
#include "txn/state/file_hold.h"

namespace repotxn::txn::cache {
namespace {

constexpr int kRecordsPerPage = 256;
constexpr int kRecordAttemptsMax = 8;

}  // namespace

bool Holdings::Names(const Bundle& bundle) const {
  const std::string stem = bundle.stem();
  return exists &&
         (!inventory || !IsPackStem(stem) || FilesInInventory(*inventory, stem) == bundle.files);
}

const Bundle* Holdings::Uploaded(const std::string& stem) const {
  const auto found = uploaded.find(stem);
  return found != uploaded.end() && Names(found->second) ? &found->second : nullptr;
}

bool Holdings::Awaits(const std::string& stem) const {
  return exists && local.contains(stem) && Uploaded(stem) == nullptr &&
         (!inventory || !IsPackStem(stem) || !FilesInInventory(*inventory, stem).empty());
}

bool Holdings::IsStranded(const std::string& stem) const {
  return IsPackStem(stem) && Awaits(stem) && local.at(stem).is_evicted;
}

void RecordEdit::Put(absl::string_view key, std::string value) {
  keys_[std::string(key)] = std::move(value);
}

void RecordEdit::Delete(absl::string_view key) { keys_[std::string(key)] = std::nullopt; }

void RecordEdit::Record(const RepositoryId& id, const Bundle& bundle) {
  RelyOn(id, bundle);
  Put(UploadedKey(id, bundle.stem()), Encode(bundle));
  if (HasOtherOrigin(bundle.object, id)) Put(SharerKey(id, bundle.object), "");
}

void RecordEdit::Retire(const RepositoryId& id, const Bundle& bundle, absl::Time now) {
  Put(RetiredKey(id, bundle.object), Encode(Retired{now, bundle.bytes(), bundle}));
}

void RecordEdit::RelyOn(const RepositoryId& id, const Bundle& bundle) {
  for (const BundledFile& file : bundle.files) reads_.files.push_back({id, file.name});
}

void RecordEdit::RelyOnKeys(absl::string_view prefix) {
  reads_.key_ranges.push_back(
      {wal::kNameSpacePartition, std::string(prefix), storage::PrefixEnd(prefix)});
}

absl::StatusOr<std::optional<Attachment>> BucketRecords::ReadAttachment(At at) {
  const ScopedSnapshot newest(state_->registry());
  REPOTXN_ASSIGN_OR_RETURN(const auto row, state_->rows()->Get(RowOfBucketKey(kAttachmentKey),
                                                               at.value_or(newest.lsn())));
  if (!row) return std::nullopt;
  return DecodeAttachment(row->value);
}

absl::StatusOr<Attachment> BucketRecords::ReadAttached(At at) {
  REPOTXN_ASSIGN_OR_RETURN(std::optional<Attachment> attachment, ReadAttachment(at));
  if (attachment && attachment->state == Attachment::State::kAttached)
    return *std::move(attachment);
  return absl::FailedPreconditionError(attachment &&
                                               attachment->state == Attachment::State::kDetaching
                                           ? "the bucket is being detached"
                                           : "no bucket is attached");
}

absl::Status BucketRecords::VisitPages(
    absl::string_view prefix, absl::FunctionRef<absl::Status(const std::vector<Row>&)> visit,
    At at) {
  for (std::string after;;) {
    REPOTXN_ASSIGN_OR_RETURN(
        const std::vector<Row> rows,
        state_->rows()->Scan(prefix, after, at.value_or(ScopedSnapshot(state_->registry()).lsn()),
                             kRecordsPerPage));
    if (!rows.empty()) REPOTXN_RETURN_IF_ERROR(visit(rows));
    if (std::ssize(rows) < kRecordsPerPage) return absl::OkStatus();
    after = rows.back().key;
  }
}

absl::Status BucketRecords::VisitRepositories(
    absl::FunctionRef<absl::Status(const RepositoryId&)> visit) {
  return state_->VisitRows("r/", std::nullopt, [&](const Row& row) {
    REPOTXN_ASSIGN_OR_RETURN(const RepositoryId id, RepositoryId::FromBytes(row.key.substr(2)));
    return visit(id);
  });
}

absl::StatusOr<Bundles> BucketRecords::ReadUploaded(const RepositoryId& id, At at) {
  Bundles bundles;
  const auto add = [&bundles](const std::vector<Row>& rows) -> absl::Status {
    for (const Row& row : rows) {
      REPOTXN_ASSIGN_OR_RETURN(const Bundle bundle, DecodeBundle(row.value));
      bundles.emplace(bundle.stem(), bundle);
    }
    return absl::OkStatus();
  };
  REPOTXN_RETURN_IF_ERROR(VisitPages(RowOfBucketKey(UploadedKey(id, "")), add, at));
  return bundles;
}

absl::StatusOr<Holdings> BucketRecords::ReadHoldings(const RepositoryId& id, At at) {
  const ScopedSnapshot newest(state_->registry());
  Holdings holdings;
  REPOTXN_ASSIGN_OR_RETURN(holdings.uploaded, ReadUploaded(id, at.value_or(newest.lsn())));
  REPOTXN_ASSIGN_OR_RETURN(const auto row, state_->RowOf(id, at.value_or(newest.lsn())));
  holdings.exists = row.has_value();
  if (!row) return holdings;
  holdings.partition = row->partition;
  // The row of a repository that is not open is up to date, and a pass over all must not open them.
  const auto open = state_->repositories()->IsOpen(id) ? state_->FindState(id) : nullptr;
  REPOTXN_ASSIGN_OR_RETURN(holdings.inventory,
                           open != nullptr ? open->Inventory() : state_->inventories()->Load(id));
  REPOTXN_ASSIGN_OR_RETURN(holdings.local, files().ListBundles(id));
  return holdings;
}

absl::StatusOr<std::optional<Bundle>> BucketRecords::ReadBundle(const RepositoryId& id,
                                                                const std::string& stem, At at) {
  const ScopedSnapshot newest(state_->registry());
  REPOTXN_ASSIGN_OR_RETURN(
      const auto row,
      state_->rows()->Get(RowOfBucketKey(UploadedKey(id, stem)), at.value_or(newest.lsn())));
  if (!row) return std::nullopt;
  return DecodeBundle(row->value);
}

absl::StatusOr<std::optional<Bundle>> BucketRecords::FindBundle(const RepositoryId& id,
                                                                const std::string& object, At at) {
  REPOTXN_ASSIGN_OR_RETURN(const Bundles uploaded, ReadUploaded(id, at));
  for (const auto& [stem, bundle] : uploaded) {
    if (bundle.object == object) return bundle;
  }
  return std::nullopt;
}

absl::StatusOr<std::set<RepositoryId>> BucketRecords::HoldersOf(const std::string& object, At at) {
  const ScopedSnapshot newest(state_->registry());
  const wal::Lsn lsn = at.value_or(newest.lsn());
  std::set<RepositoryId> holders;
  const auto name = ParseBundleName(object);
  if (!name) return holders;
  const auto add = [&holders](const std::vector<Row>& rows) {
    // The prefix alone is long enough to be split.
    for (const Row& row : rows) holders.insert(SplitBucketRow(row.key)->first);
    return absl::OkStatus();
  };
  REPOTXN_RETURN_IF_ERROR(VisitPages(RowOfBucketKey(SharerKeys(object)), add, lsn));
  REPOTXN_ASSIGN_OR_RETURN(const auto bundle, FindBundle(name->id, object, lsn));
  REPOTXN_ASSIGN_OR_RETURN(const auto retired,
                           state_->rows()->Get(RowOfBucketKey(RetiredKey(name->id, object)), lsn));
  if (bundle || retired) holders.insert(name->id);
  return holders;
}

absl::StatusOr<std::map<RepositoryId, Bundle>> BucketRecords::UsersOf(const std::string& object) {
  REPOTXN_ASSIGN_OR_RETURN(const auto holders, HoldersOf(object));
  std::map<RepositoryId, Bundle> users;
  for (const RepositoryId& id : holders) {
    REPOTXN_ASSIGN_OR_RETURN(auto bundle, FindBundle(id, object));
    if (bundle) users.emplace(id, *std::move(bundle));
  }
  return users;
}

absl::StatusOr<std::vector<Bundle>> BucketRecords::CopiesOf(const RepositoryId& id,
                                                            const std::string& stem) {
  const ScopedSnapshot snapshot(state_->registry());
  const absl::StatusOr<Bundle> marker = files().ReadMarker(id, stem);
  if (!absl::IsDataLoss(marker.status())) REPOTXN_RETURN_IF_ERROR(marker.status());
  std::vector<Bundle> copies;
  const auto add = [&](Bundle copy) {
    if (marker.ok() && copy.files != marker->files) return;
    // An age that is too low only delays a prune.
    copy.modified = marker.ok() ? marker->modified : root_->clock()->Now();
    if (std::ranges::count(copies, copy.object, &Bundle::object) == 0)
      copies.push_back(std::move(copy));
  };
  // After a repair, the record names another object than the marker does.
  REPOTXN_ASSIGN_OR_RETURN(const auto recorded, ReadBundle(id, stem, snapshot.lsn()));
  if (recorded) add(*recorded);
  if (marker.ok()) add(*marker);
  if (copies.empty()) return marker.status();
  const auto add_retired = [&](const std::vector<Row>& rows) -> absl::Status {
    for (const Row& each : rows) {
      REPOTXN_ASSIGN_OR_RETURN(Retired retired, DecodeRetired(each.value));
      if (retired.bundle) add(*std::move(retired.bundle));
    }
    return absl::OkStatus();
  };
  if (!recorded)
    REPOTXN_RETURN_IF_ERROR(
        VisitPages(RowOfBucketKey(RetiredKey(id, "")), add_retired, snapshot.lsn()));
  return copies;
}

absl::Status BucketRecords::Commit(absl::FunctionRef<absl::Status(wal::Lsn at, RecordEdit*)> fill) {
  for (int attempt = 1;; ++attempt) {
    const ScopedSnapshot snapshot(state_->registry());
    RecordEdit edit;
    REPOTXN_RETURN_IF_ERROR(fill(snapshot.lsn(), &edit));
    if (edit.keys_.empty()) return absl::OkStatus();
    edit.reads_.keys.push_back({wal::kNameSpacePartition, std::string(kAttachmentKey)});
    wal::Manifest manifest = pipeline_->NewOwnManifest();
    for (auto& [key, value] : edit.keys_) {
      if (value) {
        manifest.operations.emplace_back(
            wal::PutKey{wal::kNameSpacePartition, key, *std::move(value)});
      } else {
        manifest.operations.emplace_back(wal::DeleteKey{wal::kNameSpacePartition, key});
      }
    }
    REPOTXN_DCHECK(std::ranges::all_of(manifest.operations, wal::IsBucketOperation));
    absl::Status status =
        pipeline_->CommitOwn(manifest, snapshot.lsn(), std::move(edit.reads_)).status;
    if (!absl::IsAborted(status) || attempt == kRecordAttemptsMax) return status;
    if (const auto conflict = locks::ConflictDetailOf(status))
      pipeline_->AwaitWinner(conflict->conflicting_lsn, {});
  }
}

absl::Status BucketRecords::ReplaceAttachment(const std::optional<Attachment>& before,
                                              const Attachment& after) {
  return Commit([&](wal::Lsn at, RecordEdit* edit) -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(const auto now, ReadAttachment(at));
    if ((now ? Encode(*now) : "") != (before ? Encode(*before) : ""))
      return absl::AbortedError("another node has taken over the bucket meanwhile");
    edit->Put(kAttachmentKey, Encode(after));
    return absl::OkStatus();
  });
}

absl::Status BucketRecords::Redate(const RepositoryId& id, const Bundle& checked,
                                   absl::Time stored_at) {
  REPOTXN_RETURN_IF_ERROR(refusal());
  const std::string key = UploadedKey(id, checked.stem());
  Bundle redated = checked;
  redated.stored_at = stored_at;
  return Commit([&](wal::Lsn at, RecordEdit* edit) -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(const Holdings holdings, ReadHoldings(id, at));
    const Bundle* const recorded = holdings.Uploaded(checked.stem());
    if (recorded == nullptr || *recorded != checked) return absl::OkStatus();
    edit->RelyOnKeys(key);
    edit->Record(id, redated);
    return absl::OkStatus();
  });
}

absl::StatusOr<std::shared_ptr<RepositoryState>> BucketRecords::Open(const RepositoryId& id) {
  REPOTXN_ASSIGN_OR_RETURN(const auto row,
                           state_->RowOf(id, ScopedSnapshot(state_->registry()).lsn()));
  return row ? state_->OpenState(id, *row) : nullptr;
}

std::string BucketRecords::NameOf(const RepositoryId& id) {
  const auto row = state_->RowOf(id, ScopedSnapshot(state_->registry()).lsn());
  return row.ok() && *row ? (*row)->path : id.ToHex();
}

}  // namespace repotxn::txn::cache
