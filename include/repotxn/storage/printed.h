// The parameter type of the library's stream operators.
//
// Reaching such an operator takes a conversion. Any operator<< that a program has written for the
// same type is therefore the better match, and neither clashes with ours nor is displaced by it.
#ifndef REPOTXN_STORAGE_PRINTED_H_
#define REPOTXN_STORAGE_PRINTED_H_

#include <ostream>

namespace repotxn::internal {

template <typename T>
struct Printed {
  Printed(const T& printed) : value(printed) {}  // NOLINT(google-explicit-constructor)

  const T& value;
};

}  // namespace repotxn::internal

#endif  // REPOTXN_STORAGE_PRINTED_H_
