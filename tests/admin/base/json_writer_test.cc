#include "server/admin/base/json_writer.h"

#include <string>
#include <utility>
#include <vector>

#include "gtest/gtest.h"

namespace repotxn::admin {
namespace {

TEST(JsonWriterTest, WritesWhatTheLibraryDoesForEveryByte) {
  std::vector<std::string> texts = {"",
                                    "é€😀",
                                    "\xed\xa0\x80",
                                    "\xc0\x80",
                                    "\xf4\x90\x80\x80",
                                    "é\r\n",
                                    "\xe2\x82",
                                    std::string(5000, '"'),
                                    std::string(5000, '\1')};
  for (int byte = 0; byte < 256; ++byte) texts.push_back({'a', static_cast<char>(byte), 'b'});
  const std::string hex = "00ff0a9fa0197f80123456789abcdef0fedcba98765432100102030405060708";

  Json expected = {{"none", Json::array()}, {"ids", {hex, hex.substr(0, 40)}}};
  JsonWriter out;
  out.BeginObject();
  out.BeginArray("none");
  out.EndArray();
  out.BeginArray("ids");
  for (const size_t digits : {64u, 40u}) out.Id({}, *ObjectId::FromHex(hex.substr(0, digits)));
  out.EndArray();
  out.BeginArray("items");
  for (const std::string& text : texts) {
    Json item;
    SetBytes(item, "text", text);
    item["size"] = std::ssize(text) - 1;
    expected["items"].push_back(item);
    out.BeginObject();
    out.Bytes("text", text);
    out.Number("size", std::ssize(text) - 1);
    out.EndObject();
  }
  out.EndArray();
  const Json more = {{"a", true}, {"b", "c"}};
  expected.update(more);
  out.Fields(more);
  out.EndObject();

  Call call;
  const Reply parsed = JsonWriter(out).Finish(call);
  EXPECT_EQ(JsonText(parsed.body), JsonText(expected));
  EXPECT_EQ(parsed.text, "");
  call.takes_text = true;
  EXPECT_EQ(std::move(out).Finish(call).text, JsonText(expected));
}

}  // namespace
}  // namespace repotxn::admin
