// The parser of commits. It neither copies nor allocates, and its views point into the commit. It
// accepts the irregular commits of old histories; the rules for new ones are in object_rules.h.
//
// Private to the library. Thread-safe.
#ifndef REPOTXN_OBJECTS_FORMAT_RAW_COMMIT_H_
#define REPOTXN_OBJECTS_FORMAT_RAW_COMMIT_H_

#include <charconv>
#include <cstddef>
#include <cstdint>
#include <cstring>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/string_view.h"
#include "absl/strings/strip.h"
#include "storage/object_id.h"
#include "storage/status_macros.h"

namespace repotxn::objects {

// As rfind(), which takes one byte at a time.
inline size_t FindLast(absl::string_view text, char byte) {
  const void* const found = text.empty() ? nullptr : memrchr(text.data(), byte, text.size());
  return found == nullptr ? absl::string_view::npos
                          : static_cast<size_t>(static_cast<const char*>(found) - text.data());
}

// The time that an author, committer or tagger line shows, or zero if it has none. Some tools wrote
// two addresses, so it is the number after the last '>'.
inline int64_t IdentityTime(absl::string_view identity) {
  const size_t close = FindLast(identity, '>');
  if (close == absl::string_view::npos) return 0;
  const absl::string_view date =
      absl::StripPrefix(absl::StripLeadingAsciiWhitespace(identity.substr(close + 1)), "+");
  int64_t time = 0;
  std::from_chars(date.data(), date.data() + date.size(), time);
  return time;
}

struct RawCommit {
  ObjectId tree;
  absl::string_view rest;  // The headers after the parents, and the message.

  // The time by which every walk orders the commit, as current Git reads it. It is unsigned, so a
  // date before 1970 is later than all others. It is zero unless the committer's line follows the
  // author's, which follows the links.
  uint64_t WalkTime() const {
    constexpr size_t kNone = absl::string_view::npos;
    const size_t author_end = rest.find('\n');
    if (!absl::StartsWith(rest, "author") || author_end == kNone) return 0;
    const absl::string_view next = rest.substr(author_end + 1);
    const size_t end = next.find('\n');
    if (!absl::StartsWith(next, "committer") || end == kNone) return 0;
    const size_t close = FindLast(next.substr(0, end), '>');
    if (close == kNone) return 0;
    absl::string_view date = next.substr(next.find_first_not_of(" \t\r", close + 1));
    const bool is_negative = absl::ConsumePrefix(&date, "-");
    uint64_t time = 0;
    const std::errc error = std::from_chars(date.data(), date.data() + date.size(), time).ec;
    if (error == std::errc::result_out_of_range) return UINT64_MAX;
    return is_negative ? 0 - time : time;
  }
};

// Decodes the tree and calls `on_parent(oid)` for each parent, in order. As in Git, only the lines
// directly after the tree name parents.
//
// kDataLoss: a link is malformed. `commit->rest` then starts at its line, and `commit->tree` is
// empty if that line is the first.
template <typename OnParent>
absl::Status ParseRawCommit(absl::string_view content, ObjectFormat format, RawCommit* commit,
                            const OnParent& on_parent) {
  const size_t digits = 2 * ObjectIdBytes(format);
  *commit = {ObjectId(), content};
  for (absl::string_view keyword = "tree "; absl::ConsumePrefix(&content, keyword);
       keyword = "parent ") {
    const auto oid = ObjectId::FromHex(content.substr(0, digits), format);
    if (!oid.ok() || !absl::StartsWith(content.substr(digits), "\n")) {
      return absl::DataLossError("commit is malformed");
    }
    if (commit->tree.empty()) {
      commit->tree = *oid;
    } else {
      on_parent(*oid);
    }
    content.remove_prefix(digits + 1);
    commit->rest = content;
    // Git ignores a rest that is too short for a whole parent line.
    if (content.size() <= absl::string_view("parent ").size() + digits) break;
  }
  return commit->tree.empty() ? absl::DataLossError("commit is malformed") : absl::OkStatus();
}

// RawCommit::WalkTime() of `content`. It has the errors of ParseRawCommit().
inline absl::StatusOr<uint64_t> WalkTimeOf(absl::string_view content, ObjectFormat format) {
  RawCommit commit;
  REPOTXN_RETURN_IF_ERROR(ParseRawCommit(content, format, &commit, [](const ObjectId&) {}));
  return commit.WalkTime();
}

}  // namespace repotxn::objects

#endif  // REPOTXN_OBJECTS_FORMAT_RAW_COMMIT_H_
