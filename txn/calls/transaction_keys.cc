// Transactions over the key space: the embedder's own rows, beside the repositories that they speak of.
//
// In the log and in the tables a key of a repository is "r<id><key>" in the repository's partition, any other "p<key>".
#include <algorithm>
#include <memory>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "storage/kv/metadata_store.h"
#include "storage/status_macros.h"
#include "txn/calls/empty_key_ranges.h"
#include "txn/staging/active_transaction.h"
#include "wal/format/reserved_keys.h"

namespace repotxn::txn {
namespace {

constexpr int kReadKeysAtOnce = 1000;

// Where the keys of a space are.
struct Place {
  wal::PartitionId partition = wal::kNameSpacePartition;
  std::string prefix;

  std::string Of(absl::string_view key) const { return absl::StrCat(prefix, key); }
};

absl::StatusOr<Place> PlaceOf(ActiveTransaction& txn, const KeySpace& space) {
  if (!space.repository) return Place{space.partition, std::string(kKeyPrefixOfPartition)};
  REPOTXN_ASSIGN_OR_RETURN(const StagedRepository* repository, txn.Touch(*space.repository));
  // The repository's root: its keys go with it.
  txn.reads().files.push_back({*space.repository, ""});
  return Place{repository->live != nullptr ? repository->live->partition() : repository->created->partition,
               KeyPrefixOfRepository(*space.repository)};
}

absl::Status CheckKey(absl::string_view key) {
  if (key.empty()) return absl::InvalidArgumentError("key is empty");
  if (wal::IsReservedKeyName(key)) return absl::InvalidArgumentError("key is reserved for the store");
  return key.size() > kKeyBytesMax ? absl::InvalidArgumentError("key is longer than 1 KiB")
                                   : absl::OkStatus();
}

using KeyRows = std::vector<std::pair<std::string, std::string>>;

// Reads the keys of a snapshot in ascending order, a page at a time.
class StoredKeys {
 public:
  StoredKeys(RowSpace* rows, const Place& place, wal::Lsn at, size_t expected)
      : rows_(rows), partition_(KeyOfKeySpace(place.partition, "")), space_(partition_ + place.prefix), at_(at),
        page_size_(static_cast<int>(std::min<size_t>(expected, kReadKeysAtOnce))) {}

  // Returns the first row from `from` on, or null. Each call asks for a key at least as high as the one before.
  absl::StatusOr<Row*> Seek(const std::string& from) {
    while (next_ < page_.size() && page_[next_].key < from) ++next_;
    if (next_ == page_.size() && !is_last_page_) {
      // A scan begins behind its argument, so that key is asked for alone.
      REPOTXN_ASSIGN_OR_RETURN(std::optional<Row> exact, rows_->Get(partition_ + from, at_));
      REPOTXN_ASSIGN_OR_RETURN(page_, rows_->Scan(space_, partition_ + from, at_, page_size_));
      is_last_page_ = std::ssize(page_) < page_size_;
      for (Row& row : page_) row.key.erase(0, partition_.size());
      if (exact) page_.insert(page_.begin(), Row{from, exact->version, std::move(exact->value)});
      next_ = 0;
      page_size_ = std::min(2 * page_size_, kReadKeysAtOnce);
    }
    return next_ < page_.size() ? &page_[next_] : nullptr;
  }

 private:
  RowSpace* const rows_;
  const std::string partition_, space_;  // Both are prefixes of the keys of rows.
  const wal::Lsn at_;
  int page_size_;
  std::vector<Row> page_;
  size_t next_ = 0;
  bool is_last_page_ = false;
};

// The first `limit` keys in [from, to) as the transaction sees them.
absl::StatusOr<KeyRows> MergeKeys(const ActiveTransaction& txn, const Place& place, const std::string& from, const std::string& to,
                                  size_t limit) {
  const EmptyKeyRanges* const empty = txn.changes().empty_keys.get();
  StoredKeys stored(txn.committed().rows(), place, txn.snapshot_lsn(), limit);
  const EmptyKeyRanges::Key end{place.partition, to};
  KeyRows rows;
  for (EmptyKeyRanges::Key at{place.partition, from}; rows.size() < limit; at.second.push_back('\0')) {
    if (empty != nullptr) at = empty->Skip(at);
    if (at >= end) break;
    REPOTXN_ASSIGN_OR_RETURN(Row* const row, stored.Seek(at.second));
    const auto staged = txn.changes().keys.lower_bound(at);
    at.second = row != nullptr ? row->key : to;
    const bool is_staged = staged != txn.changes().keys.end() && staged->first <= at;
    if (is_staged) at = staged->first;
    if (at >= end) break;
    std::optional<std::string> value = is_staged ? staged->second : std::move(row->value);
    if (value && !wal::IsReservedKey(at.second)) rows.emplace_back(at.second.substr(place.prefix.size()), *std::move(value));
  }
  return rows;
}

}  // namespace

absl::StatusOr<std::optional<std::string>> Transaction::GetKey(const KeySpace& space,
                                                               absl::string_view key) {
  return active_->Read([&]() -> absl::StatusOr<std::optional<std::string>> {
    REPOTXN_RETURN_IF_ERROR(CheckKey(key));
    REPOTXN_ASSIGN_OR_RETURN(const Place place, PlaceOf(*active_, space));
    const std::string name = place.Of(key);
    const auto staged = active_->changes().keys.find({place.partition, name});
    if (staged != active_->changes().keys.end()) {
      ++active_->changes().reads_of_staged;
      return staged->second;
    }
    active_->reads().keys.push_back({place.partition, name});
    REPOTXN_ASSIGN_OR_RETURN(std::optional<Row> row,
                             active_->committed().rows()->Get(KeyOfKeySpace(place.partition, name), active_->snapshot_lsn()));
    return row ? std::optional<std::string>(std::move(row->value)) : std::nullopt;
  });
}

absl::Status Transaction::PutKey(const KeySpace& space, absl::string_view key, absl::string_view value) {
  return active_->Write([&]() -> absl::Status {
    REPOTXN_RETURN_IF_ERROR(CheckKey(key));
    if (value.size() > kValueBytesMax) return absl::InvalidArgumentError("value is larger than 1 MiB");
    REPOTXN_ASSIGN_OR_RETURN(const Place place, PlaceOf(*active_, space));
    active_->changes().keys[{place.partition, place.Of(key)}] = std::string(value.data(), value.size());
    if (const auto& empty = active_->changes().empty_keys) empty->Remove({place.partition, place.Of(key)});
    return absl::OkStatus();
  });
}

absl::Status Transaction::DeleteKey(const KeySpace& space, absl::string_view key) {
  return active_->Write([&]() -> absl::Status {
    REPOTXN_RETURN_IF_ERROR(CheckKey(key));
    REPOTXN_ASSIGN_OR_RETURN(const Place place, PlaceOf(*active_, space));
    active_->changes().keys[{place.partition, place.Of(key)}] = std::nullopt;
    return absl::OkStatus();
  });
}

absl::StatusOr<std::vector<std::pair<std::string, std::string>>> Transaction::ScanKeys(
    const KeySpace& space, absl::string_view first, absl::string_view end, int limit) {
  return active_->Read([&]() -> absl::StatusOr<std::vector<std::pair<std::string, std::string>>> {
    if (limit <= 0) {
      return absl::InvalidArgumentError("invalid scan limit: expected a positive number");
    }
    REPOTXN_ASSIGN_OR_RETURN(const Place place, PlaceOf(*active_, space));
    const std::string from = place.Of(first);
    const std::string to = end.empty() ? storage::PrefixEnd(place.prefix) : place.Of(end);
    REPOTXN_ASSIGN_OR_RETURN(KeyRows rows, MergeKeys(*active_, place, from, to, static_cast<size_t>(limit)));
    // Only its own deletions can make a transaction pass over the same keys again and again.
    if (!active_->changes().keys.empty()) {
      std::shared_ptr<EmptyKeyRanges>& empty = active_->changes().empty_keys;
      if (empty == nullptr) empty = std::make_shared<EmptyKeyRanges>();
      std::string gap = from;
      for (const auto& [key, value] : rows) {
        empty->Add({place.partition, std::move(gap)}, {place.partition, place.Of(key)});
        gap = place.Of(key) + '\0';
      }
      if (std::ssize(rows) < limit) empty->Add({place.partition, std::move(gap)}, {place.partition, to});
    }
    // What a cut-off scan did not look at is not read.
    std::string read_end = to;
    if (static_cast<int>(rows.size()) >= limit) {
      read_end = place.Of(rows.back().first);
      read_end.push_back('\0');
    }
    active_->reads().key_ranges.push_back({place.partition, from, std::move(read_end)});
    return rows;
  });
}

}  // namespace repotxn::txn
