#include "txn/format/request_stamp.h"

#include <string>

#include "absl/strings/str_cat.h"
#include "storage/base/checksum.h"

namespace repotxn::txn {
namespace {

constexpr size_t kStampMarkOffset = 9;
constexpr size_t kStampFingerprintOffset = 12;

}  // namespace

TransactionId StampRequest(const TransactionId& drawn, absl::string_view request_id,
                           absl::string_view request) {
  std::string bytes(drawn.bytes().substr(0, kStampMarkOffset));
  bytes += storage::Sha256(absl::StrCat(bytes, request_id));
  bytes.resize(kStampFingerprintOffset);
  bytes += storage::Sha256(absl::StrCat(bytes, request));
  bytes.resize(TransactionId::kBytes);
  return *TransactionId::FromBytes(bytes);
}

bool IsStampOfOtherRequest(const TransactionId& committed, absl::string_view request_id,
                           absl::string_view request) {
  const TransactionId expected = StampRequest(committed, request_id, request);
  return expected != committed && expected.bytes().substr(0, kStampFingerprintOffset) ==
                                      committed.bytes().substr(0, kStampFingerprintOffset);
}

}  // namespace repotxn::txn
