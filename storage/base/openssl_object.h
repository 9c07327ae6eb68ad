// Owning pointers to OpenSSL's objects: OpenSslObject<X509, X509_free>.
#ifndef REPOTXN_STORAGE_BASE_OPENSSL_OBJECT_H_
#define REPOTXN_STORAGE_BASE_OPENSSL_OBJECT_H_

#include <memory>

namespace repotxn::storage {

template <auto kFree>
struct OpenSslDeleter {
  template <typename T>
  void operator()(T* object) const {
    kFree(object);
  }
};

template <typename T, auto kFree>
using OpenSslObject = std::unique_ptr<T, OpenSslDeleter<kFree>>;

}  // namespace repotxn::storage

#endif  // REPOTXN_STORAGE_BASE_OPENSSL_OBJECT_H_
