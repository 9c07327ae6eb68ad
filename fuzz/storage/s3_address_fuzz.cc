// The lines are a location, an endpoint, a region and an object name. Those that are accepted make
// a clean URL and a path below the directory of a bucket. No request is sent.
#include <cstddef>
#include <cstdint>
#include <vector>

#include "absl/strings/str_split.h"
#include "storage/bucket/bucket_rules.h"
#include "storage/s3/s3_address.h"
#include "storage/store_path.h"
#include "tests/support/require.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  namespace storage = repotxn::storage;
  const std::string text(reinterpret_cast<const char*>(data), size);
  std::vector<std::string> lines = absl::StrSplit(text, '\n');
  lines.resize(4);
  if (storage::CheckObjectName(lines[3]).ok()) Require(storage::StorePath::Parse(lines[3]).ok());
  const auto address = storage::ParseS3Address(lines[0], lines[1], lines[2]);
  if (!address.ok()) return 0;
  const std::string url = storage::S3RequestUrl(*address, lines[3], {{"prefix", text}});
  Require(url.starts_with(address->origin + "/") && url.find_first_of("@#& \r\n") == url.npos);
  return 0;
}
