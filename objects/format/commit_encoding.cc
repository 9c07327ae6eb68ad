#include "objects/format/commit_encoding.h"

#include <iconv.h>

#include <algorithm>
#include <cerrno>
#include <cstdint>
#include <string>

#include "absl/strings/match.h"

namespace repotxn::objects {
namespace {

// Returns false, and leaves `*text` unspecified, if it is not valid in `encoding`.
bool ConvertToUtf8(const std::string& encoding, size_t bytes_max, std::string* text) {
  // Git knows this spelling, and the C library does not.
  const bool is_latin1 = absl::EqualsIgnoreCase(encoding, "latin-1");
  iconv_t converter = iconv_open("UTF-8", is_latin1 ? "ISO-8859-1" : encoding.c_str());
  if (reinterpret_cast<intptr_t>(converter) == -1) return false;
  constexpr size_t kGrowthMax = 16;
  std::string converted(std::min(kGrowthMax * text->size(), 2 * bytes_max), '\0');
  char* from = text->data();
  char* to = converted.data();
  size_t left = text->size();
  size_t room = converted.size();
  const bool is_valid = iconv(converter, &from, &left, &to, &room) != SIZE_MAX || errno == E2BIG;
  // Some encodings hold back the last letter, in case an accent follows.
  iconv(converter, nullptr, nullptr, &to, &room);
  iconv_close(converter);
  text->assign(converted.data(), to);
  return is_valid;
}

}  // namespace

Commit InUtf8(Commit commit, size_t bytes_max) {
  const auto header = std::ranges::find(commit.extra_headers, "encoding", &ExtraHeader::name);
  if (header == commit.extra_headers.end()) return commit;
  Commit converted = commit;
  for (std::string* const text :
       {&converted.author.name, &converted.author.email, &converted.committer.name,
        &converted.committer.email, &converted.message}) {
    if (!ConvertToUtf8(header->value, bytes_max, text)) return commit;
  }
  std::erase_if(converted.extra_headers,
                [](const ExtraHeader& each) { return each.name == "encoding"; });
  return converted;
}

}  // namespace repotxn::objects
