#include "objects/write/blob_pack.h"

#include <zlib.h>

#include <memory>
#include <string>
#include <utility>

#include "absl/cleanup/cleanup.h"
#include "objects/child/id_file.h"
#include "objects/format/checksum.h"
#include "objects/format/indexed_pack.h"
#include "storage/base/check.h"
#include "storage/status_macros.h"

namespace repotxn::objects {
namespace {

constexpr size_t kBlobPieceBytes = 256 << 10;

// Appends `content` to `file` as one zlib stream, and returns the size of the content.
absl::StatusOr<size_t> DeflateToFile(const InputSource& content, storage::WritableFile& file) {
  z_stream stream{};
  if (deflateInit(&stream, Z_DEFAULT_COMPRESSION) != Z_OK)
    return absl::ResourceExhaustedError("out of memory while compressing");
  const absl::Cleanup end = [&stream] { deflateEnd(&stream); };
  std::string in(kBlobPieceBytes, '\0'), out(kBlobPieceBytes, '\0');
  size_t total = 0;
  while (true) {
    REPOTXN_ASSIGN_OR_RETURN(const size_t size, content(absl::MakeSpan(in)));
    total += size;
    stream.next_in = reinterpret_cast<Bytef*>(in.data());
    stream.avail_in = static_cast<uInt>(size);
    do {
      stream.next_out = reinterpret_cast<Bytef*>(out.data());
      stream.avail_out = static_cast<uInt>(out.size());
      if (deflate(&stream, size == 0 ? Z_FINISH : Z_NO_FLUSH) == Z_STREAM_ERROR)
        return absl::InternalError("cannot compress a blob");
      REPOTXN_RETURN_IF_ERROR(
          file.Append(absl::string_view(out.data(), out.size() - stream.avail_out)));
    } while (stream.avail_out == 0);
    REPOTXN_DCHECK(stream.avail_in == 0);
    if (size == 0) return total;
  }
}

// Gives the headers, the compressed blob, and then the checksum of both.
class BlobPackReader {
 public:
  BlobPackReader(ObjectFormat format, std::string headers, InputSource compressed)
      : checksum_(format), waiting_(std::move(headers)), compressed_(std::move(compressed)) {
    checksum_.Add(waiting_);
  }

  absl::StatusOr<size_t> Read(absl::Span<char> out) {
    if (waiting_.empty() && compressed_) {
      REPOTXN_ASSIGN_OR_RETURN(const size_t size, compressed_(out));
      checksum_.Add(absl::string_view(out.data(), size));
      if (size > 0) return size;
      compressed_ = nullptr;
      REPOTXN_ASSIGN_OR_RETURN(waiting_, checksum_.Digest());
    }
    const size_t size = waiting_.copy(out.data(), out.size());
    waiting_.erase(0, size);
    return size;
  }

 private:
  Checksum checksum_;
  std::string waiting_;
  InputSource compressed_;
};

}  // namespace

absl::StatusOr<InputSource> PackOneBlob(storage::FileSystem& fs, const storage::StorePath& spool,
                                        ObjectFormat format, const InputSource& content) {
  REPOTXN_ASSIGN_OR_RETURN(const auto file, fs.OpenForWrite(spool, storage::OpenMode::kCreateNew));
  REPOTXN_ASSIGN_OR_RETURN(const size_t size, DeflateToFile(content, *file));
  REPOTXN_RETURN_IF_ERROR(file->Close());
  std::string headers = StartPack();
  // The header of a pack ends in the number of its objects, in big-endian order.
  headers.back() = 1;
  AppendPackEntryHeader(PackEntryKind::kBlob, size, &headers);
  REPOTXN_ASSIGN_OR_RETURN(InputSource compressed, FileSource(fs, spool));
  const auto reader =
      std::make_shared<BlobPackReader>(format, std::move(headers), std::move(compressed));
  return InputSource([reader](absl::Span<char> out) { return reader->Read(out); });
}

}  // namespace repotxn::objects
