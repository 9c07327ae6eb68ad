// Objects as Git stores them, made without a child: thousands are needed, and fast.
#ifndef REPOTXN_BENCH_GIT_OBJECT_H_
#define REPOTXN_BENCH_GIT_OBJECT_H_

#include <string>

#include "storage/object_id.h"

namespace repotxn::bench {

// The 20 bytes of a SHA-1.
std::string Sha1(const std::string& bytes);
// As zlib does.
std::string Deflate(const std::string& bytes);

struct GitObject {
  ObjectId id;
  std::string bytes;  // header and content
};
// `type`: "blob", "tree", "commit".
GitObject MakeObject(const std::string& type, const std::string& content);

}  // namespace repotxn::bench

#endif  // REPOTXN_BENCH_GIT_OBJECT_H_
