// The layout of transaction ids: six bytes of milliseconds since 1970, most significant first, and
// 80 random bits. An id thus tells whether its outcome can still be known. Private to txn/.
#ifndef REPOTXN_TXN_TRANSACTION_ID_H_
#define REPOTXN_TXN_TRANSACTION_ID_H_

#include <array>
#include <cstdint>
#include <cstring>

#include "absl/time/time.h"
#include "storage/base/big_endian.h"
#include "storage/id128.h"
#include "storage/random.h"

namespace repotxn::txn {

inline constexpr size_t kTransactionIdTimeBytes = 6;

inline TransactionId LowestIdDrawnAt(absl::Time time) {
  std::array<uint8_t, TransactionId::kBytes> bytes{};
  int64_t milliseconds = absl::ToUnixMillis(time);
  for (size_t i = kTransactionIdTimeBytes; i-- > 0; milliseconds >>= 8)
    bytes[i] = static_cast<uint8_t>(milliseconds & 0xff);
  return TransactionId(bytes);
}

inline TransactionId DrawTransactionId(storage::Random& random, absl::Time now) {
  std::array<uint8_t, TransactionId::kBytes> bytes{};
  random.Fill(bytes.data(), bytes.size());
  std::memcpy(bytes.data(), LowestIdDrawnAt(now).bytes().data(), kTransactionIdTimeBytes);
  return TransactionId(bytes);
}

inline absl::Time DrawnAt(const TransactionId& id) {
  return absl::FromUnixMillis(
      static_cast<int64_t>(LoadBigEndian(id.bytes().substr(0, kTransactionIdTimeBytes))));
}

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_TRANSACTION_ID_H_
