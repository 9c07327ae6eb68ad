// The hash that ends Git's files: of SHA-1 repositories SHA-1, of SHA-256 ones SHA-256. For checksums alone: ids of objects come
// from objects/format/object_hash.h, which tells forged collisions.
//
// Single-threaded (the thread that feeds it).
#ifndef REPOTXN_OBJECTS_CHECKSUM_H_
#define REPOTXN_OBJECTS_CHECKSUM_H_

#include <memory>
#include <string>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "storage/object_id.h"

namespace repotxn::objects {

class Checksum {
 public:
  explicit Checksum(ObjectFormat format);
  ~Checksum();
  Checksum(const Checksum&) = delete;
  Checksum& operator=(const Checksum&) = delete;

  void Add(absl::string_view bytes);
  // The hash of what was added so far, in bytes; more may be added afterwards. kResourceExhausted: no memory for it.
  absl::StatusOr<std::string> Digest() const;

 private:
  struct State;
  std::unique_ptr<State> state_;
};

// The Digest() of `bytes`.
absl::StatusOr<std::string> ChecksumOfBytes(ObjectFormat format, absl::string_view bytes);
// Ends `*file` with its checksum, and returns that.
absl::StatusOr<std::string> AppendChecksum(ObjectFormat format, std::string* file);

}  // namespace repotxn::objects

#endif  // REPOTXN_OBJECTS_CHECKSUM_H_
