// Reads JSON that people write or that comes from an untrusted source.
//
// Besides strict JSON, accepts what DecodeText() does and, outside strings, comments (`//`,
// `/* */`, `#`), non-ASCII spaces and literals in any letter case. Copying or printing a value
// recurses once per level of nesting, and inserting a field takes time linear in the size of its
// object, so both are limited while the text is read.
//
// Built only with the programs or the cluster, which need nlohmann_json. No installed header may
// include this one. Thread-safe.
#ifndef REPOTXN_STORAGE_TEXT_JSON_READER_H_
#define REPOTXN_STORAGE_TEXT_JSON_READER_H_

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "absl/strings/string_view.h"
#include "nlohmann/json_fwd.hpp"

namespace repotxn::storage {

inline constexpr size_t kJsonObjectFieldsMax = 256;

struct JsonReadOptions {
  absl::string_view subject = "the text";  // What messages call it.
  size_t depth_max = 0;                    // Of nested arrays and objects.
  bool allow_trailing_commas = false;
  // Two names in an object that differ only in letter case are duplicates.
  bool ignore_name_case = false;
  // If set, receives the line of every value, in the order in which they begin. The line of a field
  // is that of its name.
  std::vector<int>* lines = nullptr;
};

struct JsonFault {
  enum class Kind : uint8_t { kEncoding, kSyntax, kLimit, kDuplicateField };

  Kind kind = Kind::kSyntax;
  // Does not quote the input. For kEncoding it starts with "line N: ".
  std::string cause;
  int line = 0;            // From 1. Not for kEncoding.
  size_t column = 0;       // From 1. Only for kSyntax.
  std::string field = {};  // The name of a duplicate field,
  int first_line = 0;      // and where it first appeared.
};

// Sets `*value`, or returns the first fault. Takes time linear in the size of `text`.
[[nodiscard]] std::optional<JsonFault> ReadJson(absl::string_view text,
                                                const JsonReadOptions& options,
                                                nlohmann::ordered_json* value);

}  // namespace repotxn::storage

#endif  // REPOTXN_STORAGE_TEXT_JSON_READER_H_
