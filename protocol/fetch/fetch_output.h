// The response to one stateless upload-pack request, read piece by piece. Private to protocol/.
// Thread-compatible.
#ifndef REPOTXN_PROTOCOL_FETCH_OUTPUT_H_
#define REPOTXN_PROTOCOL_FETCH_OUTPUT_H_

#include <cstddef>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <thread>
#include <utility>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "absl/types/span.h"
#include "protocol/fetch/path_mask.h"
#include "storage/child_process.h"
#include "storage/os/bulk_reader.h"

namespace repotxn::protocol {

// A response that has reached kBulkResponseBytes is moved in pieces of up to kBulkPieceBytes.
inline constexpr size_t kBulkResponseBytes = 1 << 20;
inline constexpr size_t kBulkPieceBytes = storage::BulkReader::kPieceBytes;

class FetchOutput {
 public:
  virtual ~FetchOutput() = default;

  // Waits for at least one byte, or returns 0 at the end of a successful response. kUnknown means
  // that Git failed or a pack is unreadable. Only after kDeadlineExceeded may the call be repeated.
  virtual absl::StatusOr<size_t> Read(absl::Span<char> buffer, absl::Time deadline) = 0;
  // The length of the whole response, if it is known already.
  virtual std::optional<size_t> Length() { return std::nullopt; }
};

// The output of a child, which is started by the first Read() and killed by the destructor.
class ChildFetchOutput final : public FetchOutput {
 public:
  using Starter = std::function<absl::StatusOr<std::unique_ptr<storage::ChildProcess>>()>;

  // `start` is kept until the child is gone, so it can own what the child reads.
  // `directory` is where it runs.
  ChildFetchOutput(Starter start, std::string input, std::string directory)
      : start_(std::move(start)), input_(std::move(input)), mask_(std::move(directory)) {}
  ~ChildFetchOutput() override;

  absl::StatusOr<size_t> Read(absl::Span<char> buffer, absl::Time deadline) override;

 private:
  absl::Status Start();

  const Starter start_;
  const std::string input_;
  PathMask mask_;
  std::unique_ptr<storage::ChildProcess> child_;
  std::thread feeder_;
  storage::BulkReader reader_;
};

}  // namespace repotxn::protocol

#endif  // REPOTXN_PROTOCOL_FETCH_OUTPUT_H_
