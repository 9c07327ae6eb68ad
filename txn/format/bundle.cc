#include "txn/format/bundle.h"

#include <algorithm>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "objects/format/derived_path.h"
#include "objects/format/git_path.h"
#include "storage/base/check.h"
#include "storage/base/checksum.h"
#include "storage/status_macros.h"
#include "txn/format/catalogue.h"
#include "wal/format/byte_order.h"
#include "wal/format/format_level.h"

namespace repotxn::txn {
namespace {

// No sum of the sizes in a bundle can overflow.
constexpr uint64_t kBundledBytesMax = uint64_t{1} << 60;
// "k/", the partition, and two letters.
constexpr size_t kBucketRowHeadBytes = 12;

class BucketRecordWriter {
 public:
  void Number(uint64_t value) { wal::Append64(value, &bytes_); }
  void Time(absl::Time time) { Number(static_cast<uint64_t>(absl::ToUnixNanos(time))); }
  void Text(absl::string_view text) {
    Number(text.size());
    absl::StrAppend(&bytes_, text);
  }
  std::string Finish() {
    Number(storage::Xxh3(bytes_));
    return std::move(bytes_);
  }

 private:
  std::string bytes_;
};

// After the first fault it returns zeros, so that only Finish() has to be checked.
class BucketRecordReader {
 public:
  explicit BucketRecordReader(absl::string_view bytes) : rest_(bytes.substr(0, bytes.size() - 8)) {
    Require(bytes.size() >= 8 && wal::Load64(bytes, rest_.size()) == storage::Xxh3(rest_));
  }
  bool Require(bool holds) { return is_sound_ = is_sound_ && holds; }
  uint64_t Number(uint64_t max) {
    if (!Require(rest_.size() >= 8 && wal::Load64(rest_, 0) <= max)) return 0;
    return wal::Load64(std::exchange(rest_, rest_.substr(8)), 0);
  }
  int64_t Bytes() { return static_cast<int64_t>(Number(kBundledBytesMax)); }
  size_t Length() { return Number(rest_.size() - 8); }
  absl::Time Time() { return absl::FromUnixNanos(static_cast<int64_t>(Number(UINT64_MAX))); }
  std::string Text() {
    const size_t size = Length();
    return std::string(std::exchange(rest_, rest_.substr(size)).substr(0, size));
  }
  absl::Status Finish() {
    return Require(rest_.empty()) ? absl::OkStatus()
                                  : absl::DataLossError("malformed record of the bucket");
  }

 private:
  absl::string_view rest_;
  bool is_sound_ = true;
};

}  // namespace

std::string Bundle::stem() const { return StemOfFile(files.front().name); }

int64_t Bundle::bytes() const {
  int64_t sum = 0;
  for (const BundledFile& file : files) sum += file.content.size;
  return sum;
}

std::string Attachment::prefix() const { return absl::StrCat("packs/", generation, "/"); }

std::string StemOfFile(absl::string_view name) {
  const objects::GitPath file = objects::ClassifyPath(name);
  if (file.format && std::ranges::count(objects::kPackFiles, file.kind) > 0)
    return absl::StrCat(objects::kPackDirectory, "/", file.pack);
  return objects::DerivedKindOf(name) && name != objects::kCommitGraphChain ? std::string(name)
                                                                            : "";
}

bool IsPackStem(absl::string_view stem) {
  return absl::ConsumePrefix(&stem, objects::kPackDirectory) && absl::ConsumePrefix(&stem, "/") &&
         objects::FormatOfPackName(stem);
}

std::vector<std::string> FilesOfStem(absl::string_view stem) {
  std::vector<std::string> names;
  if (IsPackStem(stem)) {
    for (const auto kind : objects::kPackFiles) names.push_back(objects::PackFileName(stem, kind));
    std::ranges::sort(names);
  } else if (!stem.empty() && StemOfFile(stem) == stem) {
    names.emplace_back(stem);
  }
  return names;
}

std::vector<BundledFile> FilesInInventory(const RepositoryInventory& inventory,
                                          absl::string_view stem) {
  std::vector<BundledFile> files;
  for (std::string& name : FilesOfStem(stem)) {
    const InventoryItem* const item = inventory.Find(name);
    if (item == nullptr) return {};
    files.push_back({std::move(name), *item});
  }
  return files;
}

std::string Encode(const Bundle& bundle) {
  BucketRecordWriter out;
  out.Text(bundle.object);
  out.Time(bundle.stored_at);
  out.Time(bundle.modified);
  out.Number(bundle.files.size());
  for (const BundledFile& file : bundle.files) {
    out.Text(file.name);
    out.Number(static_cast<uint64_t>(file.content.size));
    out.Text(file.content.sha256());
  }
  return out.Finish();
}

absl::StatusOr<Bundle> DecodeBundle(absl::string_view bytes) {
  BucketRecordReader in(bytes);
  Bundle bundle{in.Text(), in.Time(), in.Time(), {}};
  std::vector<std::string> names(in.Number(std::size(objects::kPackFiles)));
  for (std::string& name : names) {
    name = in.Text();
    const int64_t size = in.Bytes();
    const std::string digest = in.Text();
    if (in.Require(digest.size() == storage::kSha256Bytes))
      bundle.files.push_back({name, InventoryItem::OfDigest(size, digest)});
  }
  in.Require(!names.empty() && names == FilesOfStem(StemOfFile(names.front())));
  REPOTXN_RETURN_IF_ERROR(in.Finish());
  return bundle;
}

std::string Encode(const Retired& retired) {
  BucketRecordWriter out;
  out.Time(retired.since);
  out.Number(static_cast<uint64_t>(retired.bytes));
  out.Text(retired.bundle ? Encode(*retired.bundle) : "");
  return out.Finish();
}

absl::StatusOr<Retired> DecodeRetired(absl::string_view bytes) {
  BucketRecordReader in(bytes);
  Retired retired{in.Time(), in.Bytes()};
  if (const std::string bundle = in.Text(); !bundle.empty()) {
    REPOTXN_ASSIGN_OR_RETURN(retired.bundle, DecodeBundle(bundle));
  }
  REPOTXN_RETURN_IF_ERROR(in.Finish());
  return retired;
}

std::string Encode(const Attachment& attachment) {
  REPOTXN_DCHECK(!attachment.sessions.empty());
  BucketRecordWriter out;
  out.Number(static_cast<uint64_t>(attachment.state));
  for (const auto* text :
       {&attachment.url, &attachment.endpoint, &attachment.generation, &attachment.home})
    out.Text(*text);
  out.Number(attachment.sessions.size());
  for (const std::string& session : attachment.sessions) out.Text(session);
  out.Time(attachment.renewed_at);
  out.Time(attachment.swept_at);
  return out.Finish();
}

absl::StatusOr<Attachment> DecodeAttachment(absl::string_view bytes) {
  using State = Attachment::State;
  BucketRecordReader in(bytes);
  Attachment attachment;
  attachment.state = static_cast<State>(in.Number(static_cast<uint64_t>(State::kDetached)));
  for (auto* text :
       {&attachment.url, &attachment.endpoint, &attachment.generation, &attachment.home})
    *text = in.Text();
  attachment.sessions.resize(in.Length());
  for (std::string& session : attachment.sessions) session = in.Text();
  attachment.renewed_at = in.Time();
  attachment.swept_at = in.Time();
  in.Require(!attachment.sessions.empty() && !attachment.generation.empty());
  REPOTXN_RETURN_IF_ERROR(in.Finish());
  return attachment;
}

std::string UploadedKey(const RepositoryId& id, absl::string_view stem) {
  return absl::StrCat(kUploadedKeys, id.bytes(), stem);
}

std::string RetiredKey(const RepositoryId& id, absl::string_view object) {
  return absl::StrCat(kRetiredKeys, id.bytes(), object);
}

std::string SharerKey(const RepositoryId& id, absl::string_view object) {
  return absl::StrCat(SharerKeys(object), id.bytes());
}

std::string SharerKeys(absl::string_view object) {
  return absl::StrCat(wal::kSharerKeyPrefix, object, "/");
}

std::string RowOfBucketKey(absl::string_view key) {
  REPOTXN_DCHECK(absl::StartsWith(key, wal::kBucketKeyPrefix));
  return KeyOfKeySpace(wal::kNameSpacePartition, key);
}

bool IsBucketRow(absl::string_view row) {
  return absl::StartsWith(row, "k/") &&
         absl::StartsWith(row, RowOfBucketKey(wal::kBucketKeyPrefix));
}

std::optional<std::pair<RepositoryId, std::string>> SplitBucketRow(absl::string_view row) {
  constexpr size_t kEnd = kBucketRowHeadBytes + RepositoryId::kBytes;
  if (!IsBucketRow(row) || row.size() < kEnd) return std::nullopt;
  if (absl::ConsumePrefix(&row, RowOfBucketKey(wal::kSharerKeyPrefix))) {
    const size_t id_at = row.size() - RepositoryId::kBytes;
    return std::pair(*RepositoryId::FromBytes(row.substr(id_at)),
                     std::string(absl::StripSuffix(row.substr(0, id_at), "/")));
  }
  return std::pair(*RepositoryId::FromBytes(row.substr(kBucketRowHeadBytes, RepositoryId::kBytes)),
                   std::string(row.substr(kEnd)));
}

}  // namespace repotxn::txn
