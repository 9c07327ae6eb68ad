// Tells from a file's bytes whether the attribute `ident` or CRLF line ends would change it in a
// checkout.
//
// Not thread-safe.
#ifndef REPOTXN_ADMIN_ROUTES_CONVERSION_SCAN_H_
#define REPOTXN_ADMIN_ROUTES_CONVERSION_SCAN_H_

#include <cstdint>

#include "absl/strings/string_view.h"

namespace repotxn::admin {

enum class CrlfConversion : uint8_t { kNone, kUnlessBinary, kAlways };

class ConversionScan {
 public:
  ConversionScan(bool expands_id, CrlfConversion line_ends)
      : expands_id_(expands_id), line_ends_(line_ends) {}

  // Takes the file in pieces of any size.
  void Add(absl::string_view bytes);
  // Whether no further bytes can change the answer.
  bool is_decided() const;
  bool is_converted() const;

 private:
  void FindId(char byte);
  void Count(char byte);

  const bool expands_id_;
  CrlfConversion line_ends_;
  char previous_ = ' ';
  size_t keyword_bytes_ = 0;  // How much of a possible `$Id: ... $` has been read.
  bool has_id_ = false;
  bool has_bare_lf_ = false;
  int64_t printable_ = 0;
  int64_t controls_ = 0;
};

}  // namespace repotxn::admin

#endif  // REPOTXN_ADMIN_ROUTES_CONVERSION_SCAN_H_
