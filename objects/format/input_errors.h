// Errors that quote a caller's input. Private to the library. Thread-safe.
#ifndef REPOTXN_OBJECTS_INPUT_ERRORS_H_
#define REPOTXN_OBJECTS_INPUT_ERRORS_H_

#include <string>

#include "absl/status/status.h"
#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/string_view.h"
#include "storage/object_id.h"

namespace repotxn::objects {

// Escaped and shortened, so that it is safe to log.
inline std::string QuoteInput(absl::string_view text) {
  constexpr size_t kShownBytes = 200;
  return absl::StrCat("\"", absl::CHexEscape(text.substr(0, kShownBytes)),
                      text.size() > kShownBytes ? "...\"" : "\"");
}

inline absl::Status InvalidInput(absl::string_view what, absl::string_view text,
                                 absl::string_view expected) {
  return absl::InvalidArgumentError(
      absl::StrCat("invalid ", what, " ", QuoteInput(text), ": expected ", expected));
}

inline absl::Status CheckInputId(absl::string_view what, const ObjectId& oid, ObjectFormat format) {
  if (!oid.empty() && !oid.IsZero() && oid.format() == format) return absl::OkStatus();
  return InvalidInput(what, oid.ToHex(),
                      absl::StrCat("a nonzero ", ObjectFormatName(format), " object id"));
}

inline absl::Status CheckEntryId(absl::string_view name, const ObjectId& oid, ObjectFormat format) {
  absl::Status valid = CheckInputId("tree entry id", oid, format);
  if (valid.ok()) return valid;
  return {valid.code(), absl::StrCat(valid.message(), " for ", QuoteInput(name))};
}

}  // namespace repotxn::objects

#endif  // REPOTXN_OBJECTS_INPUT_ERRORS_H_
