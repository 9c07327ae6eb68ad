#include "refs/ref_digest.h"

#include "storage/base/checksum.h"

namespace repotxn::refs {
namespace {

uint64_t HashOfRef(absl::string_view name, absl::string_view value, bool is_symbolic) {
  // A target can have the same bytes as an object id.
  return storage::Xxh3Seeded(name, storage::Xxh3(value) + (is_symbolic ? 1 : 0));
}

RefDigest DigestOfRef(absl::string_view name, const RefValue& value) {
  if (value.is_absent()) return {};
  if (value.is_symbolic()) return {HashOfRef(name, value.target().view(), true), 1};
  return {HashOfRef(name, value.oid().bytes(), false), 1};
}

RefDigest DigestOfRef(absl::string_view name, const wal::LoggedRefValue& value) {
  using Kind = wal::LoggedRefValue::Kind;
  if (value.kind == Kind::kAbsent) return {};
  return {HashOfRef(name, value.bytes, value.kind == Kind::kSymbolic), 1};
}

RefDigest ChangeOfDigest(const RefDigest& before, const RefDigest& after) {
  return {after.sum - before.sum, after.count - before.count};
}

}  // namespace

void RefDigest::AddObject(absl::string_view name, absl::string_view oid) {
  *this += {HashOfRef(name, oid, false), 1};
}

void RefDigest::Replace(absl::string_view name, const RefValue& before, const RefValue& after) {
  *this += ChangeOfDigest(DigestOfRef(name, before), DigestOfRef(name, after));
}

void RefDigest::Apply(const wal::RefChange& change) {
  *this += ChangeOfDigest(DigestOfRef(change.name, change.old_value),
                          DigestOfRef(change.name, change.new_value));
}

}  // namespace repotxn::refs
