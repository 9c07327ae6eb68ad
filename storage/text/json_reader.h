// Reads JSON that people write or that comes from an untrusted source.
//
// Besides strict JSON, accepts a byte order mark and comments (`//` and `/* */`). Copying or
// printing a value recurses once per level of nesting, and inserting a field takes time linear in
// the size of its object, so both are limited while the text is read.
//
// Built only with the programs or the cluster, which need nlohmann_json. No installed header may
// include this one. Thread-safe.
#ifndef REPOTXN_STORAGE_TEXT_JSON_READER_H_
#define REPOTXN_STORAGE_TEXT_JSON_READER_H_

#include <cstddef>
#include <expected>
#include <map>
#include <string>

#include "absl/strings/string_view.h"
#include "nlohmann/json_fwd.hpp"

namespace repotxn::storage {

inline constexpr size_t kJsonObjectFieldsMax = 256;

// The line of each value below the root of a document, until the document is changed. The line of a
// field is that of its name.
using JsonLines = std::map<const nlohmann::ordered_json*, int>;

struct JsonReadOptions {
  size_t depth_max = 0;  // Of nested arrays and objects.
  // Two names in an object that differ only in letter case are duplicates.
  bool ignore_name_case = false;
  JsonLines* lines = nullptr;  // Filled if it is set.
};

struct JsonFault {
  std::string message;     // Starts with "line N", and does not quote the input.
  std::string field = {};  // The name of a duplicate field.
};

// Returns the document or its first fault. Takes time linear in the size of `text`.
std::expected<nlohmann::ordered_json, JsonFault> ReadJson(absl::string_view text,
                                                          const JsonReadOptions& options);

}  // namespace repotxn::storage

#endif  // REPOTXN_STORAGE_TEXT_JSON_READER_H_
