#include "wal/transfer/payload_message.h"

#include "storage/base/check.h"
#include "storage/base/checksum.h"
#include "storage/status_macros.h"
#include "wal/format/byte_order.h"

namespace repotxn::wal {
namespace {

static_assert(kPayloadRequestHeaderBytes == TransactionId::kBytes + 8);
static_assert(kPayloadRequestFileBytes == 4 + 8 + storage::kSha256Bytes + 8);

absl::Status MalformedMessage() { return absl::InvalidArgumentError("malformed payload transfer message"); }

PayloadRest DecodeFile(absl::string_view bytes) {
  PayloadRest rest;
  rest.file.index = Load32(bytes, 0);
  rest.file.size = static_cast<int64_t>(Load64(bytes, 4));
  rest.file.sha256 = std::string(bytes.substr(12, storage::kSha256Bytes));
  rest.offset = static_cast<int64_t>(Load64(bytes, 44));
  return rest;
}

}  // namespace

std::string EncodePayloadRequest(const PayloadRequest& request) {
  REPOTXN_DCHECK(request.files.size() <= kPayloadRequestFilesMax);
  std::string bytes;
  bytes.reserve(kPayloadRequestHeaderBytes + request.files.size() * kPayloadRequestFileBytes);
  AppendBytes(request.id.bytes(), &bytes);
  Append64(request.epoch, &bytes);
  for (const PayloadRest& rest : request.files) {
    REPOTXN_DCHECK(rest.file.sha256.size() == storage::kSha256Bytes);
    Append32(rest.file.index, &bytes);
    Append64(static_cast<uint64_t>(rest.file.size), &bytes);
    AppendBytes(rest.file.sha256, &bytes);
    Append64(static_cast<uint64_t>(rest.offset), &bytes);
  }
  return bytes;
}

absl::StatusOr<PayloadRequest> DecodePayloadRequest(absl::string_view bytes) {
  if (bytes.size() < kPayloadRequestHeaderBytes) return MalformedMessage();
  const size_t files = (bytes.size() - kPayloadRequestHeaderBytes) / kPayloadRequestFileBytes;
  if (files > kPayloadRequestFilesMax ||
      bytes.size() != kPayloadRequestHeaderBytes + files * kPayloadRequestFileBytes) {
    return MalformedMessage();
  }
  PayloadRequest request;
  request.id = *TransactionId::FromBytes(bytes.substr(0, TransactionId::kBytes));
  request.epoch = Load64(bytes, TransactionId::kBytes);
  request.files.reserve(files);
  for (size_t i = 0; i < files; ++i) {
    PayloadRest rest = DecodeFile(bytes.substr(kPayloadRequestHeaderBytes + i * kPayloadRequestFileBytes));
    const bool is_next = request.files.empty() || request.files.back().file.index < rest.file.index;
    if (!is_next || rest.offset < 0 || rest.offset > rest.file.size) return MalformedMessage();
    request.files.push_back(std::move(rest));
  }
  return request;
}

void AppendToBatch(const BatchedPayload& payload, std::string* batch) {
  const std::string request = EncodePayloadRequest(payload.request);
  Append32(static_cast<uint32_t>(request.size()), batch);
  AppendBytes(request, batch);
  AppendBytes(payload.content, batch);
}

absl::StatusOr<std::vector<BatchedPayload>> DecodeBatch(absl::string_view batch) {
  std::vector<BatchedPayload> payloads;
  do {
    if (batch.size() < 4 || Load32(batch, 0) > batch.size() - 4) return MalformedMessage();
    const size_t request_bytes = Load32(batch, 0);
    REPOTXN_ASSIGN_OR_RETURN(PayloadRequest request, DecodePayloadRequest(batch.substr(4, request_bytes)));
    batch.remove_prefix(4 + request_bytes);
    size_t bytes = 0;
    for (const PayloadRest& rest : request.files) {
      if (rest.offset != 0 || static_cast<uint64_t>(rest.file.size) > batch.size() - bytes) return MalformedMessage();
      bytes += static_cast<size_t>(rest.file.size);
    }
    payloads.push_back({std::move(request), batch.substr(0, bytes)});
    batch.remove_prefix(bytes);
  } while (!batch.empty());
  return payloads;
}

std::string EncodeHeld(absl::Span<const int64_t> held) {
  std::string bytes;
  bytes.reserve(8 * held.size());
  for (const int64_t count : held) Append64(static_cast<uint64_t>(count), &bytes);
  return bytes;
}

absl::StatusOr<std::vector<int64_t>> DecodeHeld(absl::string_view bytes, absl::Span<const PayloadFile> files) {
  if (bytes.size() != 8 * files.size()) return MalformedMessage();
  std::vector<int64_t> held;
  held.reserve(files.size());
  for (size_t i = 0; i < files.size(); ++i) {
    held.push_back(static_cast<int64_t>(Load64(bytes, 8 * i)));
    if (held.back() < kHeldWhole || held.back() > files[i].size) return MalformedMessage();
  }
  return held;
}

}  // namespace repotxn::wal
