// Builds the results and errors that the C interface hands out. Thread-compatible.
#ifndef REPOTXN_CAPI_RESULTS_H_
#define REPOTXN_CAPI_RESULTS_H_

#include <cstddef>
#include <cstring>
#include <memory>
#include <memory_resource>
#include <string>
#include <type_traits>
#include <vector>

#include "absl/status/status.h"
#include "absl/strings/string_view.h"
#include "refs/ref_value.h"
#include "repotxn/c.h"
#include "storage/base/check.h"
#include "storage/id128.h"
#include "storage/object_id.h"
#include "txn/outcome.h"

namespace repotxn::capi {

// All the memory of one result. Its address stands directly before the structure that the caller
// gets, which is how a single repotxn_free() serves every type.
struct ResultMemory {
  std::pmr::monotonic_buffer_resource arena;
  // Of an error, so that one which a callback passes on keeps its payloads.
  absl::Status status;
  // An object's content that the result points into. Others may share it.
  std::shared_ptr<const std::string> content;
};

// What it returns lives as long as it does, or after Release() until repotxn_free().
class Output {
 public:
  repotxn_bytes Bytes(absl::string_view bytes);
  repotxn_strings Strings(const std::vector<std::string>& strings);
  repotxn_oids Oids(const std::vector<ObjectId>& oids);
  repotxn_ref_value RefValue(const refs::RefValue& value);
  // Keeps `content` alive in place of a copy. A result can hold one.
  repotxn_bytes Hold(std::shared_ptr<const std::string> content);

  template <typename T>
  T* Copy(const T& value) {
    return new (Allocate(sizeof(T))) T(value);
  }

  template <typename From, typename Convert>
  auto* Array(const From& from, Convert convert) {
    using T = decltype(convert(from[0]));
    const size_t count = from.size();
    T* const items = std::pmr::polymorphic_allocator<T>(&memory_->arena).allocate(count);
    for (size_t i = 0; i < count; ++i) new (items + i) T(convert(from[i]));
    return items;
  }

  // Gives everything to the caller. Nothing may be added afterwards.
  template <typename T>
  T* Release(const T& root) {
    static_assert(std::is_trivial_v<T> && alignof(T) <= alignof(void*));
    auto** const owner = static_cast<ResultMemory**>(Allocate(sizeof(void*) + sizeof(T)));
    *owner = memory_.release();
    return new (owner + 1) T(root);
  }

 private:
  void* Allocate(size_t bytes) {
    REPOTXN_DCHECK(memory_ != nullptr);
    return memory_->arena.allocate(bytes, alignof(void*));
  }

  std::unique_ptr<ResultMemory> memory_ = std::make_unique<ResultMemory>();
};

template <typename Tag>
repotxn_id ToC(const Id128<Tag>& id) {
  repotxn_id result;
  static_assert(sizeof(result.bytes) == Id128<Tag>::kBytes);
  std::memcpy(result.bytes, id.bytes().data(), sizeof(result.bytes));
  return result;
}
// The zero id becomes none.
repotxn_oid ToC(const ObjectId& oid);
repotxn_outcome ToC(const txn::CommitResult& result);
inline repotxn_bytes Borrow(absl::string_view bytes) { return {bytes.data(), bytes.size()}; }

// Stores an id or a number in `*result`, or returns the error.
template <typename Value, typename Result>
absl::Status Deliver(const absl::StatusOr<Value>& value, Result* result) {
  if (!value.ok()) return value.status();
  if constexpr (std::is_same_v<Value, Result>) {
    *result = *value;
  } else {
    *result = ToC(*value);
  }
  return absl::OkStatus();
}

// Null for OK.
repotxn_error* NewError(const absl::Status& status) noexcept;
// Allocates nothing.
repotxn_error* OutOfMemory() noexcept;
// Frees what a callback has returned.
absl::Status TakeError(repotxn_error* error);

}  // namespace repotxn::capi

#endif  // REPOTXN_CAPI_RESULTS_H_
