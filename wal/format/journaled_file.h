// The records of a payload journal (wal/log/payload_journal.h). A file is a sequence of them, and
// ends at the first one that is not valid. Files are never reused, so no record can be stale.
//
//   offset  bytes  field (integers are little-endian)
//        0      8  XXH3 of the rest of the record
//        8     16  transaction id
//       24      4  index of the payload file
//       28      4  size of the content; all bits set if the record revokes the file's earlier ones
//       32      -  content, as it is, so that an expunge finds the index of a pack in it
//
// Thread-safe (pure functions).
#ifndef REPOTXN_WAL_FORMAT_JOURNALED_FILE_H_
#define REPOTXN_WAL_FORMAT_JOURNALED_FILE_H_

#include <cstdint>
#include <optional>
#include <string>

#include "absl/strings/string_view.h"
#include "storage/id128.h"

namespace repotxn::wal {

struct JournaledFile {
  TransactionId id;
  uint32_t index = 0;
  std::optional<absl::string_view> content;  // A revocation has none.
};

void AppendJournaledFile(const JournaledFile& record, std::string* out);
// Removes the first record from `*bytes`, into which the result points. Returns nothing unless they
// begin with a valid one.
std::optional<JournaledFile> ConsumeJournaledFile(absl::string_view* bytes);

}  // namespace repotxn::wal

#endif  // REPOTXN_WAL_FORMAT_JOURNALED_FILE_H_
