#include "objects/format/whole_zlib.h"

#include <libdeflate.h>

#include <array>
#include <atomic>
#include <utility>

#include "absl/cleanup/cleanup.h"

namespace repotxn::objects {
namespace {

struct FreeCodec {
  void operator()(libdeflate_compressor* codec) const { libdeflate_free_compressor(codec); }
  void operator()(libdeflate_decompressor* codec) const { libdeflate_free_decompressor(codec); }
};

// Making a compressor costs as much as compressing a small object. One takes up to 650 KiB, so a
// few are shared by all threads. The slots take no lock, which a fork could leave held, and are
// never destroyed.
class BorrowedCompressor {
 public:
  explicit BorrowedCompressor(Effort effort) : slots_(SlotsOf(effort)) {
    for (size_t i = 0; i < slots_.size() && codec_ == nullptr; ++i)
      codec_ = slots_[i].exchange(nullptr);
    if (codec_ == nullptr) codec_ = libdeflate_alloc_compressor(static_cast<int>(effort));
  }
  ~BorrowedCompressor() {
    for (size_t i = 0; i < slots_.size() && codec_ != nullptr; ++i)
      codec_ = slots_[i].exchange(codec_);
    FreeCodec()(codec_);
  }
  BorrowedCompressor(const BorrowedCompressor&) = delete;
  BorrowedCompressor& operator=(const BorrowedCompressor&) = delete;

  libdeflate_compressor* get() const { return codec_; }

 private:
  using Slots = std::array<std::atomic<libdeflate_compressor*>, 4>;
  static Slots& SlotsOf(Effort effort) {
    static Slots usual, fastest;
    return effort == Effort::kUsual ? usual : fastest;
  }

  Slots& slots_;
  libdeflate_compressor* codec_ = nullptr;
};

}  // namespace

std::optional<std::string> InflateWhole(absl::string_view input, size_t size, size_t* used) {
  // Reuse keeps the tables of the fixed Huffman code, which most small deltas use.
  // The pointer stays usable after the cleanup, which precedes the destructors of global variables.
  thread_local libdeflate_decompressor* codec = nullptr;
  thread_local const absl::Cleanup free_codec = [] { FreeCodec()(std::exchange(codec, nullptr)); };
  if (codec == nullptr) codec = libdeflate_alloc_decompressor();
  if (codec == nullptr) return std::nullopt;
  std::string out(size, '\0');
  const libdeflate_result result = libdeflate_zlib_decompress_ex(codec, input.data(), input.size(),
                                                                 out.data(), size, used, nullptr);
  if (result != LIBDEFLATE_SUCCESS) return std::nullopt;
  return out;
}

bool AppendDeflated(absl::string_view bytes, std::string* out, Effort effort) {
  const BorrowedCompressor codec(effort);
  if (codec.get() == nullptr) return false;
  const size_t before = out->size();
  const size_t room = libdeflate_zlib_compress_bound(codec.get(), bytes.size());
  out->resize(before + room);
  const size_t size =
      libdeflate_zlib_compress(codec.get(), bytes.data(), bytes.size(), out->data() + before, room);
  out->resize(before + size);
  return size > 0;
}

}  // namespace repotxn::objects
