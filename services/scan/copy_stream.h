// What nodes say to each other while a store is copied (services/replica/store_copy.h): the names of the calls, and the streams of two of them.
//
//   copy.list   files, directories and links below repositories/; a directory comes before what is in it
//     offset  bytes  field
//          0      1  kind: 1 file, 2 directory, 3 symbolic link
//          1      4  permission bits, at most 0777
//          5      8  bytes of a file
//         13      -  path below the store's root, a sized field
//          -      -  target of a link, a sized field
//               The body of the request has the ids of repositories to leave out, in 16 bytes each.
//   copy.rows   rows of the metadata store: key and value, two sized fields
//   copy.trees  whole repositories. The body has a row for each with its id as the key and an empty value, and one more with the
//               same key for each file that the caller has, with the file's name. The answer has rows with these keys:
//                 item     one item as in copy.list, of the next repository or of the current one
//                 data     the next bytes of that item
//                 gone     that item has vanished
//                 end      the repository is complete; 8 bytes with the LSN of its inventory now, or none if it could not be read
//
// Integers are little-endian. A sized field is its length in 4 bytes, at most kCopiedFieldBytesMax, and its bytes. Items follow one
// another without gaps, and are cut into pieces anywhere. A stream that ends within one was cut off.
//
// Thread-compatible.
#ifndef REPOTXN_TXN_COPY_STREAM_H_
#define REPOTXN_TXN_COPY_STREAM_H_

#include <cstdint>
#include <functional>
#include <string>
#include <utility>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "absl/time/time.h"
#include "storage/file_system.h"
#include "storage/store_path.h"
#include "wal/peer_link.h"

namespace repotxn::txn {

inline constexpr absl::string_view kCopyBeginMethod = "copy.begin";
inline constexpr absl::string_view kCopyListMethod = "copy.list";
inline constexpr absl::string_view kCopyRowsMethod = "copy.rows";
inline constexpr absl::string_view kCopyDigestMethod = "copy.digest";
inline constexpr absl::string_view kCopyReadMethod = "copy.read";
inline constexpr absl::string_view kCopyEndMethod = "copy.end";
inline constexpr absl::string_view kCopyTreesMethod = "copy.trees";
inline constexpr absl::string_view kTreeItemKey = "item", kTreeDataKey = "data", kTreeGoneKey = "gone", kTreeEndKey = "end";

// A source gives up what it keeps for a node that it has not heard from for so long.
inline constexpr absl::Duration kCopySilenceMax = absl::Minutes(2);

// Longer names and values are not ours.
inline constexpr uint32_t kCopiedFieldBytesMax = 64 << 20;

struct CopiedItem {
  storage::FileKind kind = storage::FileKind::kRegular;  // never kOther
  uint32_t mode = 0;
  int64_t size = 0;
  storage::StorePath path;
  std::string target;

  friend bool operator==(const CopiedItem&, const CopiedItem&) = default;
};

void AppendCopiedItem(const CopiedItem& item, std::string* out);
void AppendCopiedRow(absl::string_view key, absl::string_view value, std::string* out);

// Cuts a stream into its items, whatever pieces it comes in. Memory: an item and a piece.
class CopyStreamReader {
 public:
  // An error of `take` ends the reading with it.
  static CopyStreamReader OfItems(std::function<absl::Status(CopiedItem)> take);
  // What it is given is gone after the call.
  static CopyStreamReader OfRows(std::function<absl::Status(absl::string_view key, absl::string_view value)> take);

  // kDataLoss: malformed, or a path that is not below repositories/.
  absl::Status Feed(absl::string_view bytes);
  // At the end of the stream. kDataLoss: it was cut off.
  absl::Status Finish() const;

 private:
  // Reads one item off the front of what has come, and returns its bytes; 0: it is not whole yet.
  using TakeOne = std::function<absl::StatusOr<size_t>(absl::string_view)>;
  explicit CopyStreamReader(TakeOne take_one) : take_one_(std::move(take_one)) {}

  TakeOne take_one_;
  std::string waiting_;
};

// A stream of `bytes`, which must outlive it.
wal::ByteSource StreamOfBytes(absl::string_view bytes);
// Calls a node, and passes its answer to `reader`. Errors: those of both.
absl::Status CallForStream(wal::PeerLink* link, const wal::NodeName& node, absl::string_view method, absl::string_view header,
                           absl::string_view body, CopyStreamReader reader, absl::Duration timeout);

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_COPY_STREAM_H_
