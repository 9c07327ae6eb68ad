// Parses a JSON file that people write, and keeps the line of each value for error messages.
//
// It accepts what storage/text/json_reader.h does, including a comma after the last item.
//
// Pure and thread-safe.
#ifndef REPOTXN_CLUSTER_JSON_FILE_H_
#define REPOTXN_CLUSTER_JSON_FILE_H_

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"

namespace repotxn::cluster {

inline constexpr size_t kJsonFileDepthMax = 8;

struct JsonFileValue {
  enum class Kind : uint8_t { kObject, kArray, kString, kOther };

  Kind kind = Kind::kOther;
  int line = 1;                      // Of its name, if it has one.
  std::string name;                  // Within an object.
  std::string text;                  // Of a string.
  std::string literal;               // Of true, false or an integer that is not negative.
  std::vector<JsonFileValue> items;  // Of an object or array, in order. Names are unique.

  // Returns the field with this name in any letter case, or null. It lives as long as this value.
  const JsonFileValue* Find(absl::string_view field) const;
  // Returns kInvalidArgument with the message "line N: cause".
  absl::Status Error(absl::string_view cause) const;
};

// Returns kInvalidArgument with the message "line N: cause" for a syntax error, for nesting deeper
// than kJsonFileDepthMax, or for two names in an object that differ at most in letter case.
absl::StatusOr<JsonFileValue> ParseJsonFile(absl::string_view bytes);

}  // namespace repotxn::cluster

#endif  // REPOTXN_CLUSTER_JSON_FILE_H_
