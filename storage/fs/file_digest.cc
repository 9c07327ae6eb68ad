#include "storage/fs/file_digest.h"

#include "absl/types/span.h"
#include "storage/base/checksum.h"
#include "storage/status_macros.h"

namespace repotxn::storage {

namespace {
constexpr size_t kFirstBytes = 16 << 10;
constexpr size_t kBytesAtOnce = 256 << 10;
}  // namespace

absl::StatusOr<FileDigest> ReadThrough(const ReadableFile& file, absl::FunctionRef<absl::Status(absl::string_view)> take) {
  Sha256Stream sha256;
  // Most files are small, and a page that is touched is paid for.
  std::string buffer(kFirstBytes, '\0');
  FileDigest result;
  while (true) {
    REPOTXN_ASSIGN_OR_RETURN(const size_t size, file.ReadAt(result.size, absl::MakeSpan(&buffer[0], buffer.size())));
    if (size == 0) break;
    const absl::string_view bytes(buffer.data(), size);
    sha256.Update(bytes);
    REPOTXN_RETURN_IF_ERROR(take(bytes));
    result.size += static_cast<int64_t>(size);
    if (size == kFirstBytes) buffer.resize(kBytesAtOnce);
  }
  result.sha256 = sha256.Finish();
  return result;
}

}  // namespace repotxn::storage
