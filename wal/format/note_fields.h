// Makes the compiler point out every place that must handle a new field of wal::Note. Each has a
// static_assert on kNoteFields, whose message says what to do there.
#ifndef REPOTXN_WAL_FORMAT_NOTE_FIELDS_H_
#define REPOTXN_WAL_FORMAT_NOTE_FIELDS_H_

#include "wal/operation.h"

namespace repotxn::wal {

struct AnyNoteField {
  template <typename T>
  operator T() const;  // NOLINT(google-explicit-constructor)
};

// An aggregate takes at most as many initializers as it has fields.
template <typename... Fields>
constexpr int CountNoteFields() {
  if constexpr (requires { Note{Fields{}..., AnyNoteField{}}; }) {
    return CountNoteFields<Fields..., AnyNoteField>();
  } else {
    return sizeof...(Fields);
  }
}

inline constexpr int kNoteFields = CountNoteFields<>();

}  // namespace repotxn::wal

#endif  // REPOTXN_WAL_FORMAT_NOTE_FIELDS_H_
