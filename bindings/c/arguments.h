// Checks the arguments of the C interface and converts them. Thread-compatible.
#ifndef REPOTXN_CAPI_ARGUMENTS_H_
#define REPOTXN_CAPI_ARGUMENTS_H_

#include <array>
#include <initializer_list>
#include <string>
#include <utility>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "absl/types/span.h"
#include "objects/git_objects.h"
#include "refs/ref_value.h"
#include "repotxn/c.h"
#include "storage/ref_format.h"
#include "txn/git_operations.h"

namespace repotxn::capi {

// An argument that must not be null.
struct Required {
  template <typename T>
  Required(const char* parameter, T* pointer) : name(parameter), is_given(pointer != nullptr) {}
  Required(const char* parameter, repotxn_bytes bytes)
      : name(parameter), is_given(bytes.data != nullptr || bytes.length == 0) {}
  // A result is cleared here, so that it is null whichever check fails.
  template <typename T>
  Required(const char* parameter, T** result) : name(parameter), is_given(result != nullptr) {
    if (is_given) *result = nullptr;
  }

  const char* name;
  bool is_given;
};

// The boundary: runs `body` if all of `required` are given, and turns an exception into an error.
repotxn_error* Call(std::initializer_list<Required> required,
                    absl::FunctionRef<absl::Status()> body) noexcept;

// For bytes that Call() has checked.
inline absl::string_view View(repotxn_bytes bytes) { return {bytes.data, bytes.length}; }
inline RepositoryId RepositoryOf(const repotxn_id& id) {
  return RepositoryId(std::to_array(id.bytes));
}
// A null callback gives an empty function.
txn::ByteSource SourceOf(repotxn_read_fn read, void* context);
txn::ByteSink SinkOf(repotxn_write_fn write, void* context);

// Converts structures. After a bad field it returns a harmless value and keeps the first error, so
// check status() before using anything.
class Input {
 public:
  const absl::Status& status() const { return status_; }
  bool Expect(bool holds, const char* name, absl::string_view expected);

  // A structure that starts with its size, as this version declares it.
  template <typename T>
  T Sized(const char* name, const T* given) {
    T known = {};
    if (given != nullptr) CopySized(name, given, &known, sizeof(T));
    return known;
  }
  template <typename T>
  absl::Span<const T> Array(const char* name, const T* items, size_t count) {
    return {items, Expect(items != nullptr || count == 0, name, "a pointer, not NULL") ? count : 0};
  }
  template <typename T>
  T Parsed(absl::StatusOr<T> value) {
    status_.Update(value.status());
    return std::move(value).value_or(T());
  }

  std::string Text(const char* name, repotxn_bytes bytes);
  std::vector<std::string> Strings(const char* name, repotxn_strings strings);
  ObjectId Oid(const char* name, const repotxn_oid& oid);
  std::vector<ObjectId> Oids(const char* name, repotxn_oids oids);
  objects::Identity Identity(const repotxn_identity& who);
  refs::RefValue RefValue(const char* name, const repotxn_ref_value& value);
  // The author and the committer.
  std::pair<objects::Identity, objects::Identity> Identities(const repotxn_identity& author,
                                                             const repotxn_identity& committer);
  ObjectFormat ObjectFormatOf(int32_t format);
  RefFormat RefFormatOf(int32_t format);
  // In these two, 0 is `fallback` and -1 is zero.
  int64_t Number(const char* name, int64_t number, int64_t fallback);
  absl::Duration Duration(const char* name, int64_t milliseconds, absl::Duration fallback);
  // Here 0 is `fallback` too, but -1 is refused, because callers would take it for "no limit".
  absl::Duration Timeout(int64_t milliseconds, absl::Duration fallback = absl::InfiniteDuration());

 private:
  void CopySized(const char* name, const void* given, void* known, size_t known_size);

  absl::Status status_;
};

}  // namespace repotxn::capi

#endif  // REPOTXN_CAPI_ARGUMENTS_H_
