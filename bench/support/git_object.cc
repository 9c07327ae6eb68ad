#include "bench/support/git_object.h"

#include <openssl/sha.h>
#include <zlib.h>

#include <utility>

#include "absl/strings/str_cat.h"

namespace repotxn::bench {

std::string Sha1(const std::string& bytes) {
  std::string digest(SHA_DIGEST_LENGTH, '\0');
  SHA1(reinterpret_cast<const unsigned char*>(bytes.data()), bytes.size(),
       reinterpret_cast<unsigned char*>(&digest[0]));
  return digest;
}

std::string Deflate(const std::string& bytes) {
  uLongf size = compressBound(bytes.size());
  std::string out(size, '\0');
  compress(reinterpret_cast<Bytef*>(&out[0]), &size, reinterpret_cast<const Bytef*>(bytes.data()),
           bytes.size());
  out.resize(size);
  return out;
}

GitObject MakeObject(const std::string& type, const std::string& content) {
  std::string bytes = absl::StrCat(type, " ", content.size()) + std::string(1, '\0') + content;
  const ObjectId id = *ObjectId::FromBytes(Sha1(bytes));
  return GitObject{id, std::move(bytes)};
}

}  // namespace repotxn::bench
