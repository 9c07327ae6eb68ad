#include "objects/format/checksum.h"

#include <openssl/evp.h>

#include <array>

namespace repotxn::objects {
namespace {

struct FreeContext {
  void operator()(EVP_MD_CTX* context) const { EVP_MD_CTX_free(context); }
};
using Context = std::unique_ptr<EVP_MD_CTX, FreeContext>;

}  // namespace

struct Checksum::State {
  Context context{EVP_MD_CTX_new()};
  bool is_ready = false;
};

Checksum::Checksum(ObjectFormat format) : state_(std::make_unique<State>()) {
  const EVP_MD* const hash = format == ObjectFormat::kSha1 ? EVP_sha1() : EVP_sha256();
  state_->is_ready = state_->context != nullptr && EVP_DigestInit_ex(state_->context.get(), hash, nullptr) == 1;
}

Checksum::~Checksum() = default;

void Checksum::Add(absl::string_view bytes) {
  state_->is_ready = state_->is_ready && EVP_DigestUpdate(state_->context.get(), bytes.data(), bytes.size()) == 1;
}

absl::StatusOr<std::string> Checksum::Digest() const {
  // Of a copy, so that the stream may go on.
  const Context copy(EVP_MD_CTX_new());
  std::array<unsigned char, EVP_MAX_MD_SIZE> digest;
  unsigned int size = 0;
  const bool is_done = state_->is_ready && copy != nullptr && EVP_MD_CTX_copy_ex(copy.get(), state_->context.get()) == 1 &&
                       EVP_DigestFinal_ex(copy.get(), digest.data(), &size) == 1;
  if (!is_done) return absl::ResourceExhaustedError("out of memory while hashing");
  return std::string(reinterpret_cast<const char*>(digest.data()), size);
}

}  // namespace repotxn::objects
