// The decoders of a store's records about its bucket accept or reject any bytes. They accept only
// one encoding of each record, and no file that cannot be part of a bundle.
#include <cstdint>
#include <string>

#include "services/cache/bundle_transfer.h"
#include "storage/base/checksum.h"
#include "tests/support/require.h"
#include "txn/format/bundle.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  namespace txn = repotxn::txn;
  const std::string input(reinterpret_cast<const char*>(data), size);
  // A fuzzer does not find the checksum by itself.
  std::string sealed = input;
  const uint64_t checksum = repotxn::storage::Xxh3(input);
  for (int shift = 0; shift < 64; shift += 8) sealed += static_cast<char>(checksum >> shift);
  for (const std::string& bytes : {input, sealed}) {
    if (const auto bundle = txn::DecodeBundle(bytes); bundle.ok()) {
      Require(txn::Encode(*bundle) == bytes && bundle->bytes() >= 0 && !bundle->stem().empty());
      for (const auto& file : bundle->files) Require(txn::StemOfFile(file.name) == bundle->stem());
    }
    if (const auto retired = txn::DecodeRetired(bytes); retired.ok())
      Require(txn::Encode(*retired) == bytes);
    if (const auto attachment = txn::DecodeAttachment(bytes); attachment.ok())
      Require(txn::Encode(*attachment) == bytes && !attachment->sessions.empty());
  }
  Require(!txn::SplitBucketRow(input) || txn::IsBucketRow(input));
  if (const auto name = txn::cache::ParseBundleName(input))
    Require(name->session.find_first_of("/-") == std::string::npos);
  return 0;
}
