// A digest of a set of refs that depends on neither their order nor the format that stores them.
//
// It is the sum, modulo 2^64, of one XXH3 hash for each ref, over its name and its object id or
// target. Peeled ids are left out. A change can therefore be applied in constant time, and the
// changes of an entry can be summed up before it commits. It detects accidents, not forgery.
//
// The hash is part of the stored format. Value type; thread-compatible.
#ifndef REPOTXN_REFS_REF_DIGEST_H_
#define REPOTXN_REFS_REF_DIGEST_H_

#include <cstdint>

#include "absl/strings/string_view.h"
#include "refs/ref_value.h"
#include "wal/operation.h"

namespace repotxn::refs {

struct RefDigest {
  uint64_t sum = 0;
  uint64_t count = 0;  // It wraps in the digest of a change that deletes refs.

  // Adds a ref that points to the object with these id bytes.
  void AddObject(absl::string_view name, absl::string_view oid);
  // Either value may be absent.
  void Replace(absl::string_view name, const RefValue& before, const RefValue& after);
  void Apply(const wal::RefChange& change);

  RefDigest& operator+=(const RefDigest& other) {
    sum += other.sum;
    count += other.count;
    return *this;
  }
  friend bool operator==(const RefDigest&, const RefDigest&) = default;
};

// Says that a file with this checksum is well-formed, and that its refs have this digest. That is a
// fact about bytes, so a summary can be useless but never out of date.
struct BulkSummary {
  uint64_t checksum = 0;
  RefDigest digest;

  friend bool operator==(const BulkSummary&, const BulkSummary&) = default;
};

}  // namespace repotxn::refs

#endif  // REPOTXN_REFS_REF_DIGEST_H_
