// Owners and conversions for tests that call the C interface.
#ifndef REPOTXN_TESTS_CAPI_C_SUPPORT_H_
#define REPOTXN_TESTS_CAPI_C_SUPPORT_H_

#include <string>
#include <string_view>
#include <utility>

#include "absl/status/status.h"
#include "repotxn/c.h"

namespace repotxn::testing {

template <typename T, auto Free = repotxn_free>
class Owned {
 public:
  Owned() = default;
  Owned(const Owned&) = delete;
  Owned& operator=(const Owned&) = delete;
  ~Owned() { reset(); }

  void reset() { Free(std::exchange(value_, nullptr)); }
  T** out() {
    reset();
    return &value_;
  }
  operator T*() const { return value_; }
  T* operator->() const { return value_; }

 private:
  T* value_ = nullptr;
};
using OwnedStore = Owned<repotxn_store, repotxn_store_free>;
using OwnedTx = Owned<repotxn_tx, repotxn_tx_free>;

inline repotxn_bytes Bytes(std::string_view text) { return {text.data(), text.size()}; }
inline std::string Text(repotxn_bytes bytes) { return {bytes.data, bytes.data + bytes.length}; }

// Frees the error.
inline absl::Status Take(repotxn_error* error) {
  if (error == nullptr) return absl::OkStatus();
  absl::Status status(static_cast<absl::StatusCode>(error->code), Text(error->message));
  repotxn_free(error);
  return status;
}

template <typename T>
T Defaults() {
  T options = {};
  options.size = sizeof(T);
  return options;
}

inline repotxn_store_options SmallStore() {
  auto options = Defaults<repotxn_store_options>();
  options.create_if_missing = true;
  options.segment_bytes = 1 << 20;
  options.reserve_bytes = options.housekeeping_interval_ms = -1;
  return options;
}

// Passes a lambda as a callback, with its address as the context.
template <typename Lambda, typename... Arguments>
auto Invoke(void* context, Arguments... arguments) {
  return (*static_cast<Lambda*>(context))(arguments...);
}

template <typename Body>
absl::Status RunBody(repotxn_store* store, Body body, repotxn_outcome* outcome = nullptr) {
  return Take(repotxn_run(store, nullptr, Invoke<Body, repotxn_tx*>, &body, outcome));
}

}  // namespace repotxn::testing

#endif  // REPOTXN_TESTS_CAPI_C_SUPPORT_H_
