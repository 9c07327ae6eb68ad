// A fetch request and its canonical form mean the same, and a delta between any two inputs applies.
#include <cstdint>
#include <cstdlib>

#include "objects/format/pack_file.h"
#include "protocol/fetch/delta_encoder.h"
#include "protocol/fetch/fetch_request.h"
#include "protocol/fetch/gated_fetch.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  using repotxn::ObjectFormat;
  namespace protocol = repotxn::protocol;
  const absl::string_view input(reinterpret_cast<const char*>(data), size);
  for (const protocol::Version version : {protocol::Version::kV0, protocol::Version::kV2}) {
    for (const ObjectFormat format : {ObjectFormat::kSha1, ObjectFormat::kSha256}) {
      const auto request = protocol::ParseFetchRequest(input, version, format, true);
      if (!request) continue;
      const auto again = protocol::ParseFetchRequest(request->canonical, version, format, false);
      if (!again || again->canonical != request->canonical || again->wants != request->wants ||
          again->haves != request->haves || again->is_plain != request->is_plain ||
          again->shallows != request->shallows || again->depth != request->depth ||
          again->omits_blobs != request->omits_blobs) {
        std::abort();
      }
    }
  }
  const std::string advertised = protocol::WithSidebandAll(input);
  if (protocol::WithSidebandAll(advertised) != advertised) std::abort();
  const absl::string_view base = input.substr(0, size / 2);
  const absl::string_view target = input.substr(size / 2);
  const auto applied =
      repotxn::objects::ApplyDelta(base, protocol::EncodeDelta(base, target), INT32_MAX);
  if (!applied.ok() || *applied != target) std::abort();
  return 0;
}
