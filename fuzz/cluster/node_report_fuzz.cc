// A node's report about itself: whatever decodes is the same after another encoding.
#include <cstdint>
#include <cstdlib>

#include "cluster/base/node_report.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  using repotxn::cluster::DecodeNodeReport;
  const auto report = DecodeNodeReport({reinterpret_cast<const char*>(data), size});
  if (!report.ok()) return 0;
  const auto again = DecodeNodeReport(repotxn::cluster::EncodeNodeReport(*report));
  if (!again.ok() || *again != *report) std::abort();
  if (repotxn::cluster::IsBetterOwner(*report, *report)) std::abort();
  return 0;
}
