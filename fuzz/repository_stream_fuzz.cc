// A repository stream: the result does not depend on how it is cut, and it writes only plain files
// below its directory.
#include <cstdint>
#include <cstdlib>

#include "services/intake/stream_format.h"
#include "tests/support/memory_file_system.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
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
