#include "protocol/wire/pack_wait.h"

#include <cstdint>
#include <stop_token>
#include <string>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "protocol/wire/pkt_line.h"
#include "services/bucket_cache.h"
#include "storage/base/clean_text.h"
#include "storage/base/client_message.h"

namespace repotxn::protocol {

absl::StatusOr<std::shared_ptr<const void>> AwaitPacks(txn::Store& store, const Request& request,
                                                       Stream* bands, bool is_quiet) {
  if (!store.cache()->is_in_use()) return nullptr;
  constexpr absl::Duration kInterval = absl::Milliseconds(500);
  storage::CancellationSource gone;
  const std::stop_callback on_cancel(request.cancellation, [&gone] { gone.request_stop(); });
  const auto send = [&](Band band, absl::string_view text) {
    // An empty message shows nothing, and keeps a proxy from ending the connection.
    std::string packet;
    AppendPkt(absl::StrCat(std::string(1, static_cast<char>(band)),
                           is_quiet && band == Band::kProgress ? "" : text),
              &packet);
    if (!bands->Write(packet).ok()) gone.request_stop();
  };
  int64_t total = 0;  // Zero until something is shown.
  const auto show = [&](int64_t done, absl::string_view end) {
    constexpr double kMebibyte = 1 << 20;
    send(Band::kProgress,
         absl::StrFormat("Fetching packs from object storage: %3d%% (%.1f/%.1f MiB)%s",
                         100 * done / total, static_cast<double>(done) / kMebibyte,
                         static_cast<double>(total) / kMebibyte, end));
  };
  storage::Clock* const clock = storage::Clock::System();
  absl::Duration due = clock->Monotonic() + kInterval;
  const auto report = [&](const storage::Progress& progress) {
    if (bands == nullptr || clock->Monotonic() < due) return;
    due = clock->Monotonic() + kInterval;
    total = progress.total;
    show(progress.done, "\r");
  };
  auto hold =
      store.cache()->Hold(request.path, request.deadline, {gone.get_token(), std::ref(report)});
  if (absl::IsNotFound(hold.status())) return nullptr;
  if (total > 0 && hold.ok()) show(total, ", done.\n");
  if (total > 0 && !hold.ok())
    send(Band::kFatal, storage::CleanLine(storage::ClientMessage(hold.status())));
  return hold;
}

}  // namespace repotxn::protocol
