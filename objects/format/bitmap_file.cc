#include "objects/format/bitmap_file.h"

#include <bit>

#include "absl/strings/match.h"
#include "storage/base/big_endian.h"
#include "storage/base/check.h"
#include "storage/status_macros.h"

namespace repotxn::objects {
namespace {

constexpr size_t kBitmapHeaderBytes = 12;
constexpr size_t kBitmapSetHeaderBytes = 6;
constexpr int kBitmapTypeSets = 4;
// The counts of bits and of words come before the words, and the last marker's place after them.
constexpr size_t kEwahFrameBytes = 12;

absl::Status MalformedBitmap() { return absl::DataLossError("bitmap is malformed"); }

absl::StatusOr<std::vector<uint64_t>> ConsumeEwah(absl::string_view* rest) {
  if (rest->size() < kEwahFrameBytes) return MalformedBitmap();
  const size_t count = LoadBigEndian32(rest->data() + 4);
  if (count > (rest->size() - kEwahFrameBytes) / 8) return MalformedBitmap();
  std::vector<uint64_t> words(count);
  for (size_t i = 0; i < count; ++i) words[i] = LoadBigEndian64(rest->data() + 8 + 8 * i);
  rest->remove_prefix(kEwahFrameBytes + 8 * count);
  size_t marker = 0;
  while (marker < count) marker += 1 + (words[marker] >> 33);
  if (marker != count) return MalformedBitmap();
  return words;
}

// Git may pad a set with empty words, so whatever lies beyond `out` is ignored.
void XorEwah(const std::vector<uint64_t>& words, std::vector<uint64_t>& out) {
  size_t at = 0;
  for (size_t i = 0; i < words.size() && at < out.size();) {
    const uint64_t marker = words[i++];
    const size_t run_end = at + static_cast<uint32_t>(marker >> 1);
    for (; (marker & 1) != 0 && at < run_end && at < out.size(); ++at) out[at] = ~out[at];
    at = run_end;
    for (uint64_t left = marker >> 33; left > 0 && at < out.size(); --left) out[at++] ^= words[i++];
  }
}

}  // namespace

std::vector<uint32_t> ObjectBits::List() const {
  std::vector<uint32_t> members;
  for (uint32_t i = 0; i < words.size(); ++i) {
    for (uint64_t word = words[i]; word != 0; word &= word - 1)
      members.push_back(i * 64 + static_cast<uint32_t>(std::countr_zero(word)));
  }
  return members;
}

absl::StatusOr<BitmapFile> BitmapFile::Parse(absl::string_view file, ObjectFormat format,
                                             uint32_t objects) {
  const size_t hash_bytes = ObjectIdBytes(format);
  if (file.size() < kBitmapHeaderBytes + 2 * hash_bytes || !absl::StartsWith(file, "BITM"))
    return MalformedBitmap();
  // The lowest flag promises that the sets are complete. The others announce trailing sections.
  if ((LoadBigEndian32(file.data() + 4) & 0xffff0001) != 0x00010001)
    return absl::UnimplementedError("unsupported bitmap: expected version 1 with full closure");
  const uint32_t count = LoadBigEndian32(file.data() + 8);
  BitmapFile parsed;
  parsed.objects_ = objects;
  parsed.index_checksum_ = std::string(file.substr(kBitmapHeaderBytes, hash_bytes));
  file.remove_prefix(kBitmapHeaderBytes + hash_bytes);
  file.remove_suffix(hash_bytes);
  for (int i = 0; i < kBitmapTypeSets; ++i) REPOTXN_RETURN_IF_ERROR(ConsumeEwah(&file).status());
  for (uint32_t i = 0; i < count; ++i) {
    if (file.size() < kBitmapSetHeaderBytes) return MalformedBitmap();
    Set& set = parsed.sets_.emplace_back();
    set.row = LoadBigEndian32(file.data());
    set.xor_distance = static_cast<uint8_t>(file[4]);
    if (set.row >= objects || set.xor_distance > i) return MalformedBitmap();
    file.remove_prefix(kBitmapSetHeaderBytes);
    REPOTXN_ASSIGN_OR_RETURN(set.words, ConsumeEwah(&file));
  }
  return parsed;
}

void BitmapFile::AddTo(size_t set, ObjectBits* bits) const {
  std::vector<uint64_t> words = ObjectBits(objects_).words;
  REPOTXN_DCHECK(words.size() == bits->words.size());
  for (;; set -= sets_[set].xor_distance) {
    XorEwah(sets_[set].words, words);
    if (sets_[set].xor_distance == 0) break;
  }
  if (objects_ % 64 != 0) words.back() &= (uint64_t{1} << (objects_ % 64)) - 1;
  for (size_t i = 0; i < words.size(); ++i) bits->words[i] |= words[i];
}

}  // namespace repotxn::objects
