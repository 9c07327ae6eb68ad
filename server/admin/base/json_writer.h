// Writes a reply as the text that JsonText() would give for it. For a long listing, a Json costs
// several times as much as finding its items.
//
// Thread-compatible.
#ifndef REPOTXN_ADMIN_BASE_JSON_WRITER_H_
#define REPOTXN_ADMIN_BASE_JSON_WRITER_H_

#include <cstdint>
#include <string>

#include "absl/strings/string_view.h"
#include "server/admin/base/call.h"
#include "storage/object_id.h"

namespace repotxn::admin {

// A `key` needs no escapes. It is empty for the reply itself and for the items of an array.
class JsonWriter {
 public:
  void BeginObject(absl::string_view key = {}) { *Append(key, 1) = '{'; }
  void BeginArray(absl::string_view key) { *Append(key, 1) = '['; }
  void EndObject() { End('}'); }
  void EndArray() { End(']'); }

  // As SetBytes().
  void Bytes(absl::string_view key, absl::string_view bytes);
  void Id(absl::string_view key, const ObjectId& oid);
  void Number(absl::string_view key, int64_t number);
  // All fields of an object.
  void Fields(const Json& object);

  // A reply with the status 200, in the form that `call` takes.
  Reply Finish(const Call& call) &&;

 private:
  // Writes the key, and returns the next `bytes` of the text for the caller to fill.
  char* Append(absl::string_view key, size_t bytes);
  void End(char bracket);

  // Each value ends in a comma, which the end of its object or array takes back.
  std::string text_;
  size_t size_ = 0;  // The rest of `text_` is spare room.
};

}  // namespace repotxn::admin

#endif  // REPOTXN_ADMIN_BASE_JSON_WRITER_H_
