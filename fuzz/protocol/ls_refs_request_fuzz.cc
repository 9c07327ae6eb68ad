// An `ls-refs` request that is accepted is complete, and means the same when it is written again.
#include <cstdint>
#include <cstdlib>
#include <string>

#include "absl/strings/str_cat.h"
#include "protocol/fetch/ls_refs_request.h"
#include "protocol/wire/pkt_line.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  namespace protocol = repotxn::protocol;
  const std::string input(reinterpret_cast<const char*>(data), size);
  const auto request = protocol::ParseLsRefs(input);
  if (!request) return 0;
  if (request->prefixes.empty() || protocol::ParseLsRefs(input.substr(0, size - 1))) std::abort();

  std::string written;
  protocol::AppendPkt("command=ls-refs", &written);
  protocol::AppendPkt(absl::StrCat("object-format=", ObjectFormatName(request->format)), &written);
  protocol::AppendDelimiter(&written);
  if (request->peel) protocol::AppendPkt("peel", &written);
  if (request->symrefs) protocol::AppendPkt("symrefs", &written);
  if (request->unborn) protocol::AppendPkt("unborn", &written);
  for (const std::string& prefix : request->prefixes) {
    protocol::AppendPkt("ref-prefix " + prefix + (prefix.ends_with('\n') ? "\n" : ""), &written);
  }
  protocol::AppendFlush(&written);
  if (protocol::ParseLsRefs(written) != request) std::abort();
  return 0;
}
