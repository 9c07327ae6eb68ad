// Reads objects within the budget of one fetch. Private to protocol/. Not thread-safe.
#ifndef REPOTXN_PROTOCOL_FETCH_FETCH_READER_H_
#define REPOTXN_PROTOCOL_FETCH_FETCH_READER_H_

#include <cstdint>
#include <memory>

#include "absl/status/statusor.h"
#include "objects/read/bitmapped_packs.h"
#include "objects/read/commit_table.h"
#include "objects/read/object_lookup.h"
#include "protocol/fetch/fetch_memos.h"

namespace repotxn::protocol {

struct FetchBudget {
  int64_t read_bytes = 0;  // Inflated.
  size_t pack_bytes = 0;   // Of the entries that are built in memory.
};

inline constexpr uint32_t kFetchCommitsWalkedMax = 16384;

// The error of a fetch that has exceeded its budget: kOutOfRange.
absl::Status FetchIsLarge();

// The objects of a lookup, which must outlive it. It takes no commit for shallow.
class LookupSource : public objects::ObjectSource {
 public:
  explicit LookupSource(objects::ObjectLookup* lookup) : lookup_(lookup) {}

  objects::ObjectLookup& lookup() const { return *lookup_; }
  ObjectFormat format() const override { return lookup_->format(); }
  absl::StatusOr<objects::ObjectInfo> Info(const ObjectId& oid) override {
    return lookup_->Info(oid);
  }
  absl::StatusOr<objects::ObjectContent> Read(const ObjectId& oid) override {
    return lookup_->Read(oid);
  }
  absl::StatusOr<bool> IsShallow(const ObjectId&) override { return false; }
  absl::StatusOr<std::shared_ptr<objects::CommitGraph>> Graph() override {
    return lookup_->Graph();
  }

 private:
  objects::ObjectLookup* const lookup_;
};

// The memos answer for all repositories, so ask only for objects that this one is known to have.
class FetchObjectReader final : public LookupSource {
 public:
  // The arguments must outlive the reader.
  FetchObjectReader(objects::ObjectLookup* lookup, CommitMemo* headers, EntryMemo* entries,
                    const FetchBudget& budget)
      : LookupSource(lookup), headers_(headers), entries_(entries), budget_(budget) {}

  // Reads the objects of `packs` through their table, which remembers the bases of deltas.
  absl::Status Prefer(const objects::BitmappedPacks* packs);

  absl::StatusOr<objects::ObjectContent> Read(const ObjectId& oid) override;
  // Asks the commit-graph, then the memo, and only then reads. Errors: those of CommitTable.
  absl::StatusOr<objects::CommitHeader> ReadCommit(const ObjectId& oid);
  absl::StatusOr<EntryMemo::Pointer> ReadCompressed(const ObjectId& oid);
  // Null if the delta would not be much smaller than the object.
  absl::StatusOr<EntryMemo::Pointer> ReadDelta(const ObjectId& oid, const ObjectId& base);
  absl::StatusOr<ContentSketch> ReadSketch(const ObjectId& oid);
  // Accounts for `bytes` of inflated data.
  absl::Status Charge(int64_t bytes);

  // For a walk with this reader as its source.
  objects::CommitTable& commits() { return commits_; }
  const FetchBudget& budget() const { return budget_; }

 private:
  using Content = std::shared_ptr<const objects::ObjectContent>;

  absl::StatusOr<objects::CommitHeader> ReadHeader(const ObjectId& commit) override;
  // For what goes into the memo. kDataLoss if the content does not have that id.
  absl::StatusOr<Content> ReadVerified(const ObjectId& oid);
  absl::StatusOr<objects::ObjectContent> ReadUncharged(const ObjectId& oid);

  CommitMemo* const headers_;
  EntryMemo* const entries_;
  const FetchBudget budget_;
  objects::CommitTable commits_;
  const objects::PackTable* table_ = nullptr;
  std::unique_ptr<objects::PackTable::Reader> table_reader_;
  // The target of one delta is often the base of a later one.
  absl::flat_hash_map<ObjectId, Content> verified_;
  size_t verified_bytes_ = 0;
  int64_t bytes_ = 0;
  uint32_t commits_read_ = 0;
};

}  // namespace repotxn::protocol

#endif  // REPOTXN_PROTOCOL_FETCH_FETCH_READER_H_
