#include "storage/base/checksum.h"

#include <openssl/sha.h>

#include <cstdlib>
#include <cstring>

#include "storage/base/check.h"
#include "xxhash.h"

namespace repotxn::storage {

static_assert(kSha256Bytes == SHA256_DIGEST_LENGTH);
static_assert(sizeof(XXH128_canonical_t) == sizeof(Xxh128));

uint64_t Xxh3(absl::string_view data) { return XXH3_64bits(data.data(), data.size()); }

uint64_t Xxh3Seeded(absl::string_view data, uint64_t seed) {
  return XXH3_64bits_withSeed(data.data(), data.size(), seed);
}

Xxh128 Xxh3Wide(absl::string_view data) {
  XXH128_canonical_t canonical;
  XXH128_canonicalFromHash(&canonical, XXH3_128bits(data.data(), data.size()));
  Xxh128 result;
  std::memcpy(result.bytes.data(), canonical.digest, sizeof(canonical.digest));
  return result;
}

// OpenSSL 3 deprecates these calls, but its EVP interface frees and allocates a context for each
// digest, which costs about as much as hashing a small log entry. That interface also stops working
// at exit, before a store in a global variable is closed.
#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wdeprecated-declarations"

std::array<uint8_t, kSha256Bytes> Sha256Bytes(absl::string_view data) {
  std::array<uint8_t, kSha256Bytes> digest{};
  SHA256_CTX context;
  const bool done = SHA256_Init(&context) == 1 &&
                    SHA256_Update(&context, data.data(), data.size()) == 1 &&
                    SHA256_Final(digest.data(), &context) == 1;
  if (!done) std::abort();  // A wrong digest must not be stored.
  return digest;
}

std::string Sha256(absl::string_view data) {
  const auto digest = Sha256Bytes(data);
  return std::string(reinterpret_cast<const char*>(digest.data()), digest.size());
}

std::string Sha1(absl::string_view data) {
  std::string digest(SHA_DIGEST_LENGTH, '\0');
  auto* const out = reinterpret_cast<unsigned char*>(digest.data());
  SHA_CTX context;
  const bool done = SHA1_Init(&context) == 1 &&
                    SHA1_Update(&context, data.data(), data.size()) == 1 &&
                    SHA1_Final(out, &context) == 1;
  if (!done) std::abort();
  return digest;
}

struct Sha256Stream::Context {
  SHA256_CTX context;

  Context() { Begin(); }
  void Begin() {
    if (SHA256_Init(&context) != 1) std::abort();
  }
};

Sha256Stream::Sha256Stream() : context_(std::make_unique<Context>()) {}
Sha256Stream::~Sha256Stream() = default;
Sha256Stream::Sha256Stream(Sha256Stream&&) noexcept = default;
Sha256Stream& Sha256Stream::operator=(Sha256Stream&&) noexcept = default;

void Sha256Stream::Update(absl::string_view data) {
  REPOTXN_DCHECK(context_ != nullptr);
  if (SHA256_Update(&context_->context, data.data(), data.size()) != 1) std::abort();
}

std::string Sha256Stream::Finish() {
  REPOTXN_DCHECK(context_ != nullptr);
  std::string digest(kSha256Bytes, '\0');
  auto* const out = reinterpret_cast<unsigned char*>(digest.data());
  if (SHA256_Final(out, &context_->context) != 1) std::abort();
  context_->Begin();
  return digest;
}

#pragma GCC diagnostic pop

}  // namespace repotxn::storage
