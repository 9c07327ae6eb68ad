#include "protocol/fetch/fetch_relay.h"

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "absl/time/clock.h"
#include "storage/os/descriptor.h"
#include "storage/os/timed_write.h"
#include "storage/status_macros.h"

namespace repotxn::protocol {
namespace {

constexpr size_t kChildPieceBytes = 64 << 10;
constexpr absl::Duration kChildExitWait = absl::Seconds(1);
// How long to wait for room in the child's input before looking at its output again.
constexpr absl::Duration kChildInputWait = absl::Milliseconds(10);

// "ACK <id>" without a status word, which only a client without multi_ack gets while negotiating.
bool IsPlainAck(absl::string_view line) {
  return absl::ConsumePrefix(&line, "ACK ") && !absl::StrContains(line, " ");
}

// Returns the next piece of the child's output; empty at its end.
absl::StatusOr<std::string> ReadPiece(storage::ChildProcess& child, PathMask& mask,
                                      absl::Time deadline) {
  REPOTXN_RETURN_IF_ERROR(AwaitChild(child.stdout_descriptor(), deadline));
  std::string piece(kChildPieceBytes, '\0');
  REPOTXN_ASSIGN_OR_RETURN(
      const size_t size, storage::ReadDescriptor(child.stdout_descriptor(), absl::MakeSpan(piece)));
  piece.resize(size);
  mask.Apply(absl::MakeSpan(piece));
  return piece;
}

}  // namespace

absl::Status FetchTookTooLong() { return absl::DeadlineExceededError("the fetch timed out"); }

absl::Status AwaitChild(int descriptor, absl::Time deadline) {
  const absl::Duration left = deadline - absl::Now();
  REPOTXN_ASSIGN_OR_RETURN(const bool is_readable, storage::WaitReadable(descriptor, left));
  return is_readable && left > absl::ZeroDuration() ? absl::OkStatus() : FetchTookTooLong();
}

absl::Status CheckExit(storage::ChildProcess& child) {
  const absl::StatusOr<storage::ExitStatus> exit = child.Wait(kChildExitWait);
  if (!exit.ok() || exit->ok()) return absl::OkStatus();
  return absl::UnknownError(absl::StrCat("git upload-pack failed: ", exit->ToString()));
}

absl::Status FetchRequestTooLarge(size_t bytes_max) {
  return absl::ResourceExhaustedError(
      absl::StrCat("the fetch request is too large; expected at most ", bytes_max, " bytes"));
}

absl::Status FetchRelay::Run() {
  const absl::StatusOr<bool> has_wants = RelayWants();
  if (!has_wants.ok()) return SendError(has_wants.status(), *client_);
  if (!*has_wants) return absl::OkStatus();
  if (const absl::Status status = RelayHaves(); !status.ok()) return SendError(status, *client_);
  return RelayPack();
}

absl::StatusOr<bool> FetchRelay::RelayWants() {
  REPOTXN_RETURN_IF_ERROR(ForwardUntil([this] { return flushes_ >= 1; }));
  bool deepens = false;
  while (true) {
    REPOTXN_ASSIGN_OR_RETURN(const std::optional<Pkt> pkt, reader_.Next());
    if (bytes_received_ == 0 && (!pkt || pkt->kind == PktKind::kFlush)) return false;
    REPOTXN_RETURN_IF_ERROR(SendToChild(pkt));
    if (pkt->kind == PktKind::kFlush) break;
    if (absl::StartsWith(pkt->payload, "deepen")) deepens = true;
  }
  if (deepens) REPOTXN_RETURN_IF_ERROR(ForwardUntil([this] { return flushes_ >= 2; }));
  return true;
}

absl::Status FetchRelay::RelayHaves() {
  int64_t rounds = 0;
  while (true) {
    REPOTXN_ASSIGN_OR_RETURN(const std::optional<Pkt> pkt, reader_.Next());
    REPOTXN_RETURN_IF_ERROR(SendToChild(pkt));
    if (absl::StripSuffix(pkt->payload, "\n") == "done") return absl::OkStatus();
    if (pkt->kind != PktKind::kFlush) continue;
    ++rounds;
    // After a plain ACK the child is silent until "done".
    REPOTXN_RETURN_IF_ERROR(ForwardUntil([&] { return naks_ >= rounds || has_plain_ack_; }));
  }
}

absl::Status FetchRelay::RelayPack() {
  has_child_finished_ = true;
  child_->CloseStdin();
  while (true) {
    REPOTXN_ASSIGN_OR_RETURN(const std::string piece, ReadPiece(*child_, mask_, deadline_));
    if (piece.empty()) return CheckExit(*child_);
    REPOTXN_RETURN_IF_ERROR(client_->Write(piece));
  }
}

absl::Status FetchRelay::SendToChild(const std::optional<Pkt>& pkt) {
  if (!pkt || (pkt->kind != PktKind::kData && pkt->kind != PktKind::kFlush)) {
    return absl::InvalidArgumentError("incomplete fetch request: expected wants, haves and done");
  }
  std::string bytes;
  pkt->kind == PktKind::kFlush ? AppendFlush(&bytes) : AppendPkt(pkt->payload, &bytes);
  bytes_received_ += bytes.size();
  if (bytes_received_ > bytes_max_) return FetchRequestTooLarge(bytes_max_);

  for (absl::string_view rest = bytes; !rest.empty();) {
    if (absl::Now() >= deadline_) return FetchTookTooLong();
    // The child acknowledges haves as they arrive, and stops reading when its output is full.
    REPOTXN_ASSIGN_OR_RETURN(
        const bool has_output,
        storage::WaitReadable(child_->stdout_descriptor(), absl::ZeroDuration()));
    if (has_output) REPOTXN_RETURN_IF_ERROR(ForwardPiece());
    const absl::StatusOr<size_t> size =
        storage::WriteSomeWithin(child_->stdin_descriptor(), rest, kChildInputWait);
    if (!size.ok()) {
      // A child that has stopped reading says why on its output.
      REPOTXN_RETURN_IF_ERROR(RelayPack());
      return size.status();
    }
    rest.remove_prefix(*size);
  }
  return absl::OkStatus();
}

absl::Status FetchRelay::ForwardPiece() {
  REPOTXN_ASSIGN_OR_RETURN(const std::string piece, ReadPiece(*child_, mask_, deadline_));
  if (piece.empty()) {
    has_child_finished_ = true;
    REPOTXN_RETURN_IF_ERROR(CheckExit(*child_));
    return absl::UnknownError("git upload-pack exited during the negotiation");
  }
  REPOTXN_RETURN_IF_ERROR(client_->Write(piece));
  output_.Feed(piece);
  while (true) {
    REPOTXN_ASSIGN_OR_RETURN(const std::optional<Pkt> pkt, output_.Next());
    if (!pkt) return absl::OkStatus();
    if (pkt->kind == PktKind::kFlush) ++flushes_;
    if (pkt->payload == "NAK\n") ++naks_;
    if (IsPlainAck(pkt->payload)) has_plain_ack_ = true;
  }
}

absl::Status FetchRelay::ForwardUntil(absl::FunctionRef<bool()> condition) {
  while (!condition()) REPOTXN_RETURN_IF_ERROR(ForwardPiece());
  return absl::OkStatus();
}

}  // namespace repotxn::protocol
