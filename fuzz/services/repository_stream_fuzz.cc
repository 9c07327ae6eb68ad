// A repository stream: the result does not depend on how it is cut, and it writes only plain files
// below its directory.
#include <cstdint>
#include <cstdlib>
#include <string>

#include "services/intake/stream_format.h"
#include "services/scan/fsck_verdict.h"
#include "tests/support/memory_file_system.h"

// The objects of a stream are judged by `git fsck`, which quotes from them. Nothing that it prints
// may hide a line about damage, or leave a failure unexplained.
static void CheckAsFsckOutput(const std::string& text) {
  using repotxn::txn::JudgeFsck;
  const auto [damage, missing, unparsable, notes] = JudgeFsck({1, text, text});
  if (damage.empty() && missing.empty() && unparsable.empty() && notes.empty()) std::abort();
  const std::string errors = text + "\nerror: packed 01 from a.pack is corrupt\n" + text;
  if (JudgeFsck({4, text, errors}).damage.empty()) std::abort();
}

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  CheckAsFsckOutput(std::string(reinterpret_cast<const char*>(data), size));
  const absl::string_view stream(reinterpret_cast<const char*>(data), size);
  const auto directory = repotxn::storage::StorePath::Literal("unpacked");
  const auto unpack = [&](size_t piece) {
    repotxn::testing::MemoryFileSystem fs;
    if (!fs.MakeDirectory(directory).ok()) std::abort();
    repotxn::txn::StreamUnpacker unpacker(&fs, directory);
    for (size_t at = 0; at < size && unpacker.Write(stream.substr(at, piece)).ok();) at += piece;
    const absl::Status status = unpacker.Finish();
    if (!status.ok() && !absl::IsInvalidArgument(status)) std::abort();
    if (fs.List({})->size() != 1 || fs.Stat(directory / "objects/info/alternates").ok())
      std::abort();
    return status.ok() ? fs.DumpTree() : "refused";
  };
  if (unpack(size) != unpack(3)) std::abort();
  return 0;
}
