#include "protocol/wire/pkt_reader.h"

#include "storage/status_macros.h"

namespace repotxn::protocol {

absl::StatusOr<std::optional<Pkt>> PktReader::Next() {
  while (true) {
    REPOTXN_ASSIGN_OR_RETURN(std::optional<Pkt> pkt, decoder_.Next());
    if (pkt) return pkt;
    REPOTXN_ASSIGN_OR_RETURN(const size_t size, stream_->Read(absl::MakeSpan(buffer_)));
    if (size == 0 && decoder_.empty()) return pkt;
    if (size == 0) return absl::InvalidArgumentError("the input ends inside a packet");
    decoder_.Feed(absl::string_view(buffer_.data(), size));
  }
}

}  // namespace repotxn::protocol
