#include "protocol/fetch/path_mask.h"

#include <initializer_list>
#include <string>

#include "gtest/gtest.h"
#include "protocol/wire/pkt_line.h"

namespace repotxn::protocol {
namespace {

std::string PacketsOf(std::initializer_list<absl::string_view> payloads) {
  std::string bytes = "0001";
  for (const absl::string_view payload : payloads) AppendPkt(payload, &bytes);
  return bytes + "0000";
}

void ExpectMasked(const std::string& output, const std::string& expected) {
  for (size_t step = 1; step <= output.size(); ++step) {
    std::string bytes = output;
    PathMask mask("/my store/snapshots/1");
    for (size_t at = 0; at < bytes.size(); at += step)
      mask.Apply(absl::MakeSpan(bytes).subspan(at, step));
    ASSERT_EQ(bytes, expected) << step;
  }
}

TEST(PathMaskTest, HidesTheStoreInMessagesThatAreCutAnywhere) {
  ExpectMasked(
      PacketsOf({"\2(stored in /my st", "\1x", "\2ore/repositories/p)\n", "\3/my store/x"}),
      PacketsOf({"\2(stored in ******", "\1x", "\2****repositories/p)\n", "\3**********x"}));
}

TEST(PathMaskTest, ChangesNothingElse) {
  const std::string banded = PacketsOf({"ref /my store", "\1 /my store", "\2Counting (1/2)\r"});
  ExpectMasked(banded, banded);
  const std::string raw = PacketsOf({"NAK\n"}) + "PACK" + PacketsOf({"\2 /my store"});
  ExpectMasked(raw, raw);
}

}  // namespace
}  // namespace repotxn::protocol
