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
      if (again != request) std::abort();
      if (!request->is_plain) continue;
      // The response to a round for the shallow list would be empty without a depth.
      const bool lists_shallows = request->round == protocol::FetchRound::kShallowList;
      if (lists_shallows && (request->depth <= 0 || !request->haves.empty())) std::abort();
      // Nothing may follow a whole request. Only that round can be continued.
      const auto longer =
          protocol::ParseFetchRequest(request->canonical + "0009done\n", version, format, false);
      if ((longer && longer->is_plain) != lists_shallows) std::abort();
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
