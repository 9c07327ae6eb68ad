// Reads objects within the budget of one fetch. Private to protocol/. Not thread-safe.
#ifndef REPOTXN_PROTOCOL_FETCH_FETCH_READER_H_
#define REPOTXN_PROTOCOL_FETCH_FETCH_READER_H_

#include <cstdint>
#include <memory>

#include "absl/status/statusor.h"
#include "objects/read/bitmapped_packs.h"
#include "objects/read/object_lookup.h"
#include "protocol/fetch/fetch_memos.h"

namespace repotxn::protocol {

struct FetchBudget {
  int64_t read_bytes = 0;  // Inflated.
  size_t pack_bytes = 0;   // Of the entries that are built in memory.
};

// The error of a fetch that has exceeded its budget: kOutOfRange.
absl::Status FetchIsLarge();

// The memos answer for all repositories, so ask only for objects that this one is known to have.
class FetchObjectReader {
 public:
  // The arguments must outlive the reader.
  FetchObjectReader(objects::ObjectLookup* lookup, CommitMemo* commits, EntryMemo* entries,
                    const FetchBudget& budget)
      : lookup_(lookup), commits_(commits), entries_(entries), budget_(budget) {}

  // Reads the objects of `packs` through their table, which remembers the bases of deltas.
  absl::Status Prefer(const objects::BitmappedPacks* packs);

  absl::StatusOr<objects::ObjectContent> Read(const ObjectId& oid);
  // kUnimplemented for an object of another type.
  absl::StatusOr<CommitMemo::Entry> ReadCommit(const ObjectId& oid);
  absl::StatusOr<EntryMemo::Pointer> ReadCompressed(const ObjectId& oid);
  // Null if the delta would not be much smaller than the object.
  absl::StatusOr<EntryMemo::Pointer> ReadDelta(const ObjectId& oid, const ObjectId& base);
  absl::StatusOr<ContentSketch> ReadSketch(const ObjectId& oid);
  // Accounts for `bytes` of inflated data.
  absl::Status Charge(int64_t bytes);

  objects::ObjectLookup& lookup() const { return *lookup_; }
  const FetchBudget& budget() const { return budget_; }

 private:
  using Content = std::shared_ptr<const objects::ObjectContent>;

  // For what goes into the memo. kDataLoss if the content does not have that id.
  absl::StatusOr<Content> ReadVerified(const ObjectId& oid);
  absl::StatusOr<objects::ObjectContent> ReadUncharged(const ObjectId& oid);

  objects::ObjectLookup* const lookup_;
  CommitMemo* const commits_;
  EntryMemo* const entries_;
  const FetchBudget budget_;
  const objects::PackTable* table_ = nullptr;
  std::unique_ptr<objects::PackTable::Reader> table_reader_;
  // The target of one delta is often the base of a later one.
  absl::flat_hash_map<ObjectId, Content> verified_;
  size_t verified_bytes_ = 0;
  int64_t bytes_ = 0;
  int commits_read_ = 0;
};

}  // namespace repotxn::protocol

#endif  // REPOTXN_PROTOCOL_FETCH_FETCH_READER_H_
