#include "objects/format/checksum.h"

#include <openssl/sha.h>

// OpenSSL's EVP interface stops working at exit, before a store in a global variable is closed.
#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wdeprecated-declarations"

namespace repotxn::objects {

struct Checksum::State {
  bool is_sha1 = false;
  bool is_ready = false;
  SHA_CTX sha1;
  SHA256_CTX sha256;
};

Checksum::Checksum(ObjectFormat format) : state_(std::make_unique<State>()) {
  state_->is_sha1 = format == ObjectFormat::kSha1;
  state_->is_ready = (state_->is_sha1 ? SHA1_Init(&state_->sha1) : SHA256_Init(&state_->sha256)) == 1;
}

Checksum::~Checksum() = default;

void Checksum::Add(absl::string_view bytes) {
  state_->is_ready &= (state_->is_sha1 ? SHA1_Update(&state_->sha1, bytes.data(), bytes.size())
                                       : SHA256_Update(&state_->sha256, bytes.data(), bytes.size())) == 1;
}

absl::StatusOr<std::string> Checksum::Digest() const {
  // Of a copy, so that the stream may go on.
  State copy = *state_;
  std::string digest(copy.is_sha1 ? SHA_DIGEST_LENGTH : SHA256_DIGEST_LENGTH, '\0');
  auto* const out = reinterpret_cast<unsigned char*>(digest.data());
  if (copy.is_ready && (copy.is_sha1 ? SHA1_Final(out, &copy.sha1) : SHA256_Final(out, &copy.sha256)) == 1) return digest;
  return absl::InternalError("cannot compute a checksum");
}

absl::StatusOr<std::string> ChecksumOfBytes(ObjectFormat format, absl::string_view bytes) {
  Checksum hash(format);
  hash.Add(bytes);
  return hash.Digest();
}

absl::StatusOr<std::string> AppendChecksum(ObjectFormat format, std::string* file) {
  absl::StatusOr<std::string> digest = ChecksumOfBytes(format, *file);
  if (digest.ok()) file->append(*digest);
  return digest;
}

}  // namespace repotxn::objects

#pragma GCC diagnostic pop
