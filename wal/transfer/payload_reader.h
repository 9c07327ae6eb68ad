// Payload files as one stream of bytes: those of the first from its offset on, then those of the next.
//
// Externally synchronised by its owner.
#ifndef REPOTXN_WAL_PAYLOAD_READER_H_
#define REPOTXN_WAL_PAYLOAD_READER_H_

#include <cstddef>
#include <memory>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "storage/file_system.h"
#include "storage/id128.h"
#include "wal/log/payload_store.h"
#include "wal/transfer/payload_message.h"

namespace repotxn::wal {

class PayloadReader {
 public:
  // `file_system` and `store` must outlive the reader.
  PayloadReader(storage::FileSystem* file_system, const PayloadStore* store, const TransactionId& id,
                std::vector<PayloadRest> rests)
      : file_system_(file_system), store_(store), id_(id), rests_(std::move(rests)) {}

  // The next bytes, at most kPeerChunkBytesMax; empty at the end. kNotFound: a file is not here; kDataLoss: it is
  // shorter or longer than was said. Digests are for whoever gets the bytes.
  absl::StatusOr<std::string> Next();

 private:
  absl::Status OpenFirst();

  storage::FileSystem* const file_system_;
  const PayloadStore* const store_;
  const TransactionId id_;
  std::vector<PayloadRest> rests_;
  size_t first_ = 0;  // of rests_ that is not at its end
  std::unique_ptr<storage::ReadableFile> file_;
};

}  // namespace repotxn::wal

#endif  // REPOTXN_WAL_PAYLOAD_READER_H_
