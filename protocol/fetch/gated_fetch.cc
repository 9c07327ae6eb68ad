#include "protocol/fetch/gated_fetch.h"

#include <optional>
#include <utility>

#include "absl/functional/function_ref.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "protocol/wire/pack_wait.h"
#include "services/bucket_cache.h"
#include "storage/status_macros.h"

namespace repotxn::protocol {
namespace {

// Appends the whole packets of `in` to `out`, after `edit` has seen each payload. An emptied one is
// dropped. Stops after `edit` has returned false.
absl::Status EditPackets(PktDecoder& in, std::string* out,
                         absl::FunctionRef<bool(std::string& payload)> edit) {
  for (bool goes_on = true; goes_on;) {
    REPOTXN_ASSIGN_OR_RETURN(std::optional<Pkt> pkt, in.Next());
    if (!pkt) break;
    if (pkt->kind == PktKind::kData) goes_on = edit(pkt->payload);
    if (!pkt->payload.empty()) AppendPkt(pkt->payload, out);
    if (pkt->kind == PktKind::kFlush) AppendFlush(out);
    if (pkt->kind == PktKind::kDelimiter) AppendDelimiter(out);
    if (pkt->kind == PktKind::kResponseEnd) out->append("0002");
  }
  return absl::OkStatus();
}

// Malformed input is left as it is, for Git to refuse.
std::string EditAllPackets(absl::string_view bytes, absl::FunctionRef<void(std::string&)> edit) {
  PktDecoder decoder;
  decoder.Feed(bytes);
  std::string edited;
  const absl::Status status = EditPackets(decoder, &edited, [edit](std::string& payload) {
    edit(payload);
    return true;
  });
  return status.ok() && decoder.empty() ? edited : std::string(bytes);
}

// Whether a request of version 0 or 1 is answered with NAK and side bands, whatever the objects.
bool IsBandedClone(absl::string_view command, bool* is_quiet) {
  bool has_bands = false, is_done = false, has_more = false;
  EditAllPackets(command, [&](const std::string& payload) {
    const absl::string_view line = absl::StripSuffix(payload, "\n");
    is_done = line == "done";
    has_more |= !is_done && !absl::StartsWith(line, "want ") && !absl::StartsWith(line, "filter ");
    if (!absl::StartsWith(line, "want ")) return;
    for (const absl::string_view word : absl::StrSplit(line, ' ')) {
      has_bands |= word == "side-band" || word == "side-band-64k";
      *is_quiet |= word == "no-progress";
    }
  });
  return has_bands && is_done && !has_more;
}

// Writes NAK before anything else.
class AfterNak final : public Stream {
 public:
  AfterNak(Stream& out, bool* has_written) : out_(out), has_written_(has_written) {}

  absl::StatusOr<size_t> Read(absl::Span<char> buffer) override { return out_.Read(buffer); }
  absl::Status Write(absl::string_view bytes) override {
    return out_.Write(absl::StrCat(std::exchange(*has_written_, true) ? "" : "0008NAK\n", bytes));
  }

 private:
  Stream& out_;
  bool* const has_written_;
};

}  // namespace

std::string WithSidebandAll(absl::string_view capabilities) {
  return EditAllPackets(capabilities, [](std::string& line) {
    // Git sends packfile URIs only if it is asked for the side bands itself.
    if (!line.starts_with("fetch=") || absl::StrContains(line, "sideband-all") ||
        absl::StrContains(line, "packfile-uris"))
      return;
    line = absl::StrCat(absl::StripSuffix(line, "\n"), " sideband-all\n");
  });
}

absl::Status GatedFetch::Open(txn::Store& store, const Request& request, std::string* command) {
  if (!store.cache()->is_in_use()) return absl::OkStatus();
  bool is_quiet = false;
  if (request.version != Version::kV2 && IsBandedClone(*command, &is_quiet)) {
    AfterNak bands(out_, &drops_nak_);
    REPOTXN_ASSIGN_OR_RETURN(packs_, AwaitPacks(store, request, &bands, is_quiet));
    has_bands_ = drops_nak_;
    return absl::OkStatus();
  }
  if (request.version == Version::kV2 && absl::StrContains(*command, "sideband-all")) {
    bool has_uris = false;
    std::string plain = EditAllPackets(*command, [&](std::string& payload) {
      const absl::string_view line = absl::StripSuffix(payload, "\n");
      is_quiet |= line == "no-progress";
      has_uris |= absl::StartsWith(line, "packfile-uris");
      if (line != "sideband-all") return;
      has_bands_ = true;
      payload.clear();
    });
    adds_band_ = has_bands_ && !has_uris;
    if (adds_band_) *command = std::move(plain);
  }
  REPOTXN_ASSIGN_OR_RETURN(packs_,
                           AwaitPacks(store, request, has_bands_ ? &out_ : nullptr, is_quiet));
  return absl::OkStatus();
}

void GatedFetch::SetResponseLength(size_t bytes) {
  if (!has_bands_) out_.SetResponseLength(bytes);
}

absl::Status GatedFetch::Write(absl::string_view bytes) {
  if (!adds_band_ && !drops_nak_) return out_.Write(bytes);
  response_.Feed(bytes);
  std::string banded;
  REPOTXN_RETURN_IF_ERROR(EditPackets(response_, &banded, [this](std::string& line) {
    const bool is_first_of_clone = std::exchange(drops_nak_, false);
    adds_band_ = !is_first_of_clone && absl::StripSuffix(line, "\n") != "packfile";
    if (line.starts_with("ERR ")) {
      line.replace(0, 4, 1, static_cast<char>(Band::kFatal));
    } else if (is_first_of_clone) {
      if (absl::StripSuffix(line, "\n") == "NAK") line.clear();
    } else {
      line.insert(0, 1, static_cast<char>(Band::kData));
    }
    return adds_band_;
  }));
  if (!adds_band_ && !drops_nak_) banded += response_.TakeRest();
  return banded.empty() ? absl::OkStatus() : out_.Write(banded);
}

}  // namespace repotxn::protocol
