// Distinct 128-bit identifier types: RepositoryId, TransactionId, StoreId.
//
// Random, never counters, never reused: nothing about an id has to be remembered across a crash. Text form is 32
// lower-case hex digits.
//
// Value types, trivially copyable. Thread-compatible.
#ifndef REPOTXN_STORAGE_ID128_H_
#define REPOTXN_STORAGE_ID128_H_

#include <array>
#include <bit>
#include <compare>
#include <cstdint>
#include <cstring>
#include <string>

#include "../storage/printed.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"

namespace repotxn {

namespace internal {
std::string HexOf(const uint8_t* bytes, size_t size);
// The same into `out`, for listings in which a string for each id would cost more than all else.
void WriteHex(absl::string_view bytes, char* out);
// Decodes exactly 2*size lower- or upper-case hex digits. Returns false on anything else.
bool BytesOfHex(absl::string_view hex, uint8_t* bytes, size_t size);
absl::Status MalformedId(absl::string_view what);
}  // namespace internal

template <typename Tag>
class Id128 {
 public:
  static constexpr size_t kBytes = 16;

  constexpr Id128() = default;
  explicit constexpr Id128(const std::array<uint8_t, kBytes>& bytes) : bytes_(bytes) {}

  // kInvalidArgument unless `bytes` has 16 bytes.
  static absl::StatusOr<Id128> FromBytes(absl::string_view bytes) {
    if (bytes.size() != kBytes) return internal::MalformedId(Tag::kName);
    Id128 id;
    std::memcpy(id.bytes_.data(), bytes.data(), kBytes);
    return id;
  }
  // kInvalidArgument unless `hex` is 32 hex digits.
  static absl::StatusOr<Id128> FromHex(absl::string_view hex) {
    Id128 id;
    if (!internal::BytesOfHex(hex, id.bytes_.data(), kBytes)) return internal::MalformedId(Tag::kName);
    return id;
  }

  std::string ToHex() const { return internal::HexOf(bytes_.data(), kBytes); }
  absl::string_view bytes() const {
    return absl::string_view(reinterpret_cast<const char*>(bytes_.data()), kBytes);
  }
  bool IsZero() const { return *this == Id128(); }
  friend std::ostream& operator<<(std::ostream& out, repotxn::internal::Printed<Id128> id) {
    return out << id.value.ToHex();
  }

  // In the order of the bytes. The defaults would call memcmp().
  friend constexpr bool operator==(const Id128& a, const Id128& b) { return a.halves() == b.halves(); }
  friend constexpr std::strong_ordering operator<=>(const Id128& a, const Id128& b) {
    const Halves x = a.halves(), y = b.halves();
    return x.first != y.first ? Ordered(x.first) <=> Ordered(y.first) : Ordered(x.second) <=> Ordered(y.second);
  }
  template <typename H>
  friend H AbslHashValue(H h, const Id128& id) {
    return H::combine(std::move(h), id.halves().first, id.halves().second);
  }

 private:
  struct Halves {
    uint64_t first, second;
    constexpr bool operator==(const Halves&) const = default;
  };
  constexpr Halves halves() const { return std::bit_cast<Halves>(bytes_); }
  static constexpr uint64_t Ordered(uint64_t half) {
    return std::endian::native == std::endian::little ? __builtin_bswap64(half) : half;
  }

  std::array<uint8_t, kBytes> bytes_{};
};

struct RepositoryIdTag { static constexpr absl::string_view kName = "repository id"; };
struct TransactionIdTag { static constexpr absl::string_view kName = "transaction id"; };
struct StoreIdTag { static constexpr absl::string_view kName = "store id"; };

using RepositoryId = Id128<RepositoryIdTag>;
using TransactionId = Id128<TransactionIdTag>;
using StoreId = Id128<StoreIdTag>;

}  // namespace repotxn

#endif  // REPOTXN_STORAGE_ID128_H_
