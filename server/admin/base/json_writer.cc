#include "server/admin/base/json_writer.h"

#include <algorithm>
#include <cstring>
#include <utility>

#include "absl/strings/str_cat.h"
#include "storage/base/check.h"
#include "storage/id128.h"
#include "storage/text/text_file.h"

namespace repotxn::admin {

char* JsonWriter::Append(absl::string_view key, size_t bytes) {
  const size_t begin = size_;
  size_ += (key.empty() ? 0 : key.size() + 3) + bytes;
  if (size_ > text_.size()) text_.resize(std::max<size_t>(2 * size_, 512));
  char* out = text_.data() + begin;
  if (key.empty()) return out;
  *out++ = '"';
  std::memcpy(out, key.data(), key.size());
  std::copy_n("\":", 2, out + key.size());
  return out + key.size() + 2;
}

void JsonWriter::End(char bracket) {
  REPOTXN_DCHECK(size_ > 0);
  if (text_[size_ - 1] == ',') --size_;
  char* const out = Append({}, 2);
  out[0] = bracket;
  out[1] = ',';
}

void JsonWriter::Bytes(absl::string_view key, absl::string_view bytes) {
  REPOTXN_DCHECK(!key.empty());
  const size_t before = size_;
  char* out = Append(key, 2 * bytes.size() + 3);
  bool is_ascii = true, is_usual = true;
  *out++ = '"';
  for (const char c : bytes) {
    const auto byte = static_cast<uint8_t>(c);
    is_ascii &= byte < 0x80;
    if (byte >= ' ' && c != '"' && c != '\\') {
      *out++ = c;
      continue;
    }
    is_usual &= byte >= ' ' || c == '\n' || c == '\t';
    *out++ = '\\';
    *out++ = c == '\n' ? 'n' : c == '\t' ? 't' : c;
  }
  std::copy_n("\",", 2, out);
  size_ = static_cast<size_t>(out + 2 - text_.data());
  if (is_usual && (is_ascii || storage::IsUtf8(bytes))) return;
  // Other control characters and invalid UTF-8 are rare, so the library writes those.
  size_ = before;
  Json fields;
  SetBytes(fields, key, std::string(bytes));
  Fields(fields);
}

void JsonWriter::Id(absl::string_view key, const ObjectId& oid) {
  const size_t digits = 2 * oid.bytes().size();
  char* const out = Append(key, digits + 3);
  *out = '"';
  repotxn::internal::WriteHex(oid.bytes(), out + 1);
  std::copy_n("\",", 2, out + 1 + digits);
}

void JsonWriter::Number(absl::string_view key, int64_t number) {
  const absl::AlphaNum digits(number);
  char* const out = Append(key, digits.size() + 1);
  *std::copy_n(digits.data(), digits.size(), out) = ',';
}

void JsonWriter::Fields(const Json& object) {
  REPOTXN_DCHECK(object.is_object() && !object.empty());
  const std::string text = JsonText(object);
  // The braces and the newline are left out.
  *std::copy(text.begin() + 1, text.end() - 2, Append({}, text.size() - 2)) = ',';
}

Reply JsonWriter::Finish(const Call& call) && {
  text_.resize(size_);
  REPOTXN_DCHECK(text_.ends_with("},"));
  text_.back() = '\n';
  if (call.takes_text) return {.text = std::move(text_)};
  return {.body = Json::parse(text_)};
}

}  // namespace repotxn::admin
