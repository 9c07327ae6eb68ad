// An accepted token of a directory or log is short, and names a commit only by its full id. Any
// name comes back from its token, and both ways of writing a reply give the same text for it.
#include <cstdint>
#include <cstdlib>
#include <string>
#include <utility>

#include "server/admin/base/json_writer.h"
#include "server/admin/base/page_token.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  namespace admin = repotxn::admin;
  const std::string text(reinterpret_cast<const char*>(data), size);
  if (const auto token = admin::CommitPageToken::Parse(text)) {
    if (size > 75 || token->skipped < 0 || !text.starts_with(token->commit.ToHex() + ".") ||
        token->commit.empty())
      std::abort();
  }
  if (admin::NameOfPageToken(text).size() > size) std::abort();

  admin::Json body;
  admin::SetBytes(body, "name", text);
  admin::Json next;
  admin::SetPageToken(next, text);
  body.update(next);
  admin::JsonWriter out;
  out.BeginObject();
  out.Bytes("name", text);
  out.Fields(next);
  out.EndObject();
  admin::Call call;
  call.takes_text = true;
  const std::string written = std::move(out).Finish(call).text;
  if (written != admin::JsonText(body)) std::abort();
  if (admin::NameOfPageToken(admin::Json::parse(written)["next"].get<std::string>()) != text)
    std::abort();
  return 0;
}
