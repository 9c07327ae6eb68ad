// Any bytes given as a message of an expunge, and as a file that it searches.
#include <algorithm>
#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "objects/format/index_search.h"
#include "objects/format/pack_index.h"
#include "services/expunge/messages.h"
#include "storage/base/check.h"
#include "tests/objects/text_file.h"

namespace {

bool IndexSearchFinds(const repotxn::ObjectId& oid, absl::string_view bytes, size_t piece_bytes) {
  const std::vector<repotxn::ObjectId> ids = {oid};
  repotxn::objects::IndexSearch search(ids);
  for (size_t at = 0; at < bytes.size(); at += piece_bytes)
    search.Feed(bytes.substr(at, piece_bytes));
  return search.found();
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  namespace expunge = repotxn::txn::expunge;
  const std::string bytes(reinterpret_cast<const char*>(data), size);
  if (const auto request = expunge::DecodeNodeRequest(bytes); request.ok()) {
    const auto again = expunge::DecodeNodeRequest(expunge::EncodeNodeRequest(*request));
    REPOTXN_DCHECK(again.ok() && again->objects == request->objects && again->lsn == request->lsn);
  }
  if (const auto answer = expunge::DecodeNodeAnswer(bytes); answer.ok()) {
    const auto again = expunge::DecodeNodeAnswer(expunge::EncodeNodeAnswer(*answer));
    REPOTXN_DCHECK(again.ok() && again->holders.size() == answer->holders.size());
  }

  // The answer does not depend on where the pieces end.
  const auto any = *repotxn::ObjectId::FromBytes(std::string(20, 'x'));
  REPOTXN_DCHECK(IndexSearchFinds(any, bytes, 7) == IndexSearchFinds(any, bytes, size + 1));
  // Each id of a valid index is found, at any offset, and no id outside it.
  const auto index = repotxn::objects::PackIndex::FromFile(
      std::make_unique<repotxn::testing::TextFile>(bytes), "fuzz", repotxn::ObjectFormat::kSha1);
  if (!index.ok()) return 0;
  const auto ids = (*index)->Ids(0, 20).value();
  for (size_t i = 0; i < ids.size() && !ids[i].IsZero() && (i == 0 || ids[i - 1] < ids[i]); ++i) {
    REPOTXN_DCHECK(IndexSearchFinds(ids[i], "\xfftOc before" + bytes, 13));
    REPOTXN_DCHECK(!IndexSearchFinds(ids[i], ids[i].bytes(), 13));
  }
  return 0;
}
