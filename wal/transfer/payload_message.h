// What nodes say to one another about payload files, around the bytes themselves (wal/transfer/payload_copies.h).
//
// Layout. Integers are little-endian.
//
//   Request                                   File of a request, 52 bytes
//   offset  bytes  field                      offset  bytes  field
//        0     16  transaction id                  0      4  index
//       16      8  epoch of the sender             4      8  size
//       24      -  files                          12     32  SHA-256
//                                                 44      8  offset from which on its bytes travel
//
//   Answer to "payload.held": 8 bytes a file of the request, how many bytes of it are there from its start on; all bits
//   set when it is whole.
//
//   "payload.batch": for each transaction, the length of a request (4 bytes), that request with all offsets zero, and the
//   content of its files. The answer has one byte for each, an absl::StatusCode.
//
//   "payload.await": a request without files. The answer is kStillSending, or empty.
//
// A request is valid when its length is possible, indexes ascend strictly, sizes fit an int64_t and no offset lies
// behind the end of its file; an answer when it speaks of each file asked for and of no more bytes than the file has. A
// form that is to say more gets methods with other names: then two releases understand each other, or know that they do
// not.
//
// Thread-safe (pure functions).
#ifndef REPOTXN_WAL_PAYLOAD_MESSAGE_H_
#define REPOTXN_WAL_PAYLOAD_MESSAGE_H_

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "absl/types/span.h"
#include "storage/id128.h"
#include "wal/operation.h"
#include "wal/peer_link.h"

namespace repotxn::wal {

inline constexpr absl::string_view kPayloadHeldMethod = "payload.held";
inline constexpr absl::string_view kPayloadStageMethod = "payload.stage";
inline constexpr absl::string_view kPayloadFetchMethod = "payload.fetch";
inline constexpr absl::string_view kPayloadDiscardMethod = "payload.discard";
inline constexpr absl::string_view kPayloadBatchMethod = "payload.batch";
inline constexpr absl::string_view kPayloadAwaitMethod = "payload.await";
inline constexpr absl::string_view kStillSending = "sending";

// Most files that one request speaks of.
inline constexpr size_t kPayloadRequestFilesMax = 16'384;
inline constexpr size_t kPayloadRequestHeaderBytes = 24;
inline constexpr size_t kPayloadRequestFileBytes = 52;
static_assert(kPayloadRequestHeaderBytes + kPayloadRequestFilesMax * kPayloadRequestFileBytes <= kPeerHeaderBytesMax);

// In an answer: the file is whole and durable.
inline constexpr int64_t kHeldWhole = -1;

// The bytes of a payload file from `offset` on.
struct PayloadRest {
  PayloadFile file;
  int64_t offset = 0;

  int64_t bytes() const { return file.size - offset; }
  friend bool operator==(const PayloadRest&, const PayloadRest&) = default;
};

struct PayloadRequest {
  TransactionId id;
  uint64_t epoch = 0;
  std::vector<PayloadRest> files;  // in strictly ascending order of their index

  friend bool operator==(const PayloadRequest&, const PayloadRequest&) = default;
};

std::string EncodePayloadRequest(const PayloadRequest& request);
// kInvalidArgument unless valid.
absl::StatusOr<PayloadRequest> DecodePayloadRequest(absl::string_view bytes);

struct BatchedPayload {
  PayloadRequest request;
  absl::string_view content;
};

void AppendToBatch(const BatchedPayload& payload, std::string* batch);
// The result points into `batch`. kInvalidArgument unless valid.
absl::StatusOr<std::vector<BatchedPayload>> DecodeBatch(absl::string_view batch);

std::string EncodeHeld(absl::Span<const int64_t> held);
// kInvalidArgument unless it is a valid answer to a question about `files`.
absl::StatusOr<std::vector<int64_t>> DecodeHeld(absl::string_view bytes, absl::Span<const PayloadFile> files);

}  // namespace repotxn::wal

#endif  // REPOTXN_WAL_PAYLOAD_MESSAGE_H_
