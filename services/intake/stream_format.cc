#include "services/intake/stream_format.h"

#include <algorithm>
#include <cstring>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "objects/format/git_path.h"
#include "refs/packed_refs.h"
#include "refs/ref_backend.h"
#include "storage/base/big_endian.h"
#include "storage/status_macros.h"
#include "txn/transaction.h"

namespace repotxn::txn {
namespace {

constexpr absl::string_view kStreamGreeting = "repotxn repository 1\n";
constexpr size_t kStreamHeaderBytes = 5;
constexpr int64_t kStreamEntriesMax = 16 << 20;
constexpr int kStreamDepthMax = 600;  // No ref name is as deep.
// Leaves room for the directory in front of the path.
constexpr size_t kStreamPathBytesMax = 3000;
// Files other than refs and objects are held in memory until they are materialized.
constexpr int64_t kStreamHeldEntriesMax = 100'000;
constexpr int64_t kStreamHeldBytesMax = 256 << 20;
constexpr int64_t kStreamPackedRefsBytesMax = 256 << 20;

absl::Status MalformedStream(absl::string_view what) {
  return absl::InvalidArgumentError(absl::StrCat("malformed repository stream: ", what));
}

absl::Status BadStreamPath(absl::string_view path, absl::string_view fault) {
  return MalformedStream(
      absl::StrCat("path \"", absl::CHexEscape(path.substr(0, 200)), "\" ", fault));
}

bool IsAllowedInStream(absl::string_view path, bool is_file) {
  const absl::string_view top = path.substr(0, path.find('/'));
  // These would point Git at another directory.
  if (top == "commondir" || top == ".git") return false;
  if (top != "objects") return true;
  if (!is_file) return false;
  if (path == kUnindexedPack) return true;
  if (absl::ConsumePrefix(&path, absl::StrCat(kBorrowedObjects, "/"))) {
    const size_t slash = path.find('/');
    const absl::string_view number = path.substr(0, slash);
    return slash <= 2 && std::all_of(number.begin(), number.end(), absl::ascii_isdigit) &&
           IsStreamedObjectFile(path.substr(slash + 1));
  }
  return absl::ConsumePrefix(&path, "objects/") && IsStreamedObjectFile(path);
}

}  // namespace

bool IsStreamedObjectFile(absl::string_view path) {
  const objects::PathKind kind = objects::ClassifyInObjects(path).kind;
  return kind == objects::PathKind::kPack || kind == objects::PathKind::kPackIndex ||
         kind == objects::PathKind::kPromisor || kind == objects::PathKind::kLooseObject;
}

absl::StatusOr<ByteSource> OpenByteSource(storage::FileSystem& fs, const storage::StorePath& path) {
  REPOTXN_ASSIGN_OR_RETURN(const std::shared_ptr<storage::ReadableFile> file, fs.OpenForRead(path));
  return ByteSource([file, offset = int64_t{0}](absl::Span<char> out) mutable {
    absl::StatusOr<size_t> got = file->ReadAt(offset, out);
    if (got.ok()) offset += static_cast<int64_t>(*got);
    return got;
  });
}

StreamEncoder::StreamEncoder(ItemSource items)
    : items_(std::move(items)), chunk_(kStreamChunkBytes, '\0'), buffer_(kStreamGreeting) {
  hash_.Update(buffer_);
}

absl::StatusOr<size_t> StreamEncoder::Read(absl::Span<char> out) {
  if (sent_ == buffer_.size() && status_.ok()) status_ = Refill();
  REPOTXN_RETURN_IF_ERROR(status_);
  const size_t bytes = std::min(out.size(), buffer_.size() - sent_);
  std::memcpy(out.data(), buffer_.data() + sent_, bytes);
  sent_ += bytes;
  return bytes;
}

absl::Status StreamEncoder::Refill() {
  buffer_.clear();
  sent_ = 0;
  while (!has_ended_ && buffer_.size() < kStreamChunkBytes / 4) {
    if (content_) {
      REPOTXN_ASSIGN_OR_RETURN(const size_t got, content_(absl::MakeSpan(chunk_)));
      if (got == 0) {
        content_ = nullptr;
      } else {
        AddRecord('C', absl::string_view(chunk_).substr(0, got));
      }
      continue;
    }
    REPOTXN_ASSIGN_OR_RETURN(std::optional<StreamItem> item, items_());
    if (!item) {
      AddRecord('E', hash_.Finish());
      has_ended_ = true;
    } else if (!item->content) {
      AddRecord('D', item->path);
    } else {
      std::string header;
      AppendBigEndian32(item->mode & 0777, &header);
      AddRecord('F', header + item->path);
      content_ = std::move(item->content);
    }
  }
  return absl::OkStatus();
}

void StreamEncoder::AddRecord(char type, absl::string_view payload) {
  const size_t start = buffer_.size();
  buffer_.push_back(type);
  AppendBigEndian32(static_cast<uint32_t>(payload.size()), &buffer_);
  absl::StrAppend(&buffer_, payload);
  if (type != 'E') hash_.Update(absl::string_view(buffer_).substr(start));
}

absl::Status StreamLimits::AddEntry(absl::string_view path) {
  if (is_from_store_) return absl::OkStatus();
  path_ = std::string(path);
  file_bytes_ = 0;
  is_held_in_memory_ = !absl::StartsWith(path, "objects/") && !absl::StartsWith(path, "refs/") &&
                       path != refs::kPackedRefsPath;
  if (path.size() > kStreamPathBytesMax ||
      std::count(path.begin(), path.end(), '/') >= kStreamDepthMax) {
    return absl::InvalidArgumentError(absl::StrCat("a path has more than ", kStreamPathBytesMax,
                                                   " bytes or ", kStreamDepthMax,
                                                   " components; shorten or remove it"));
  }
  if (++entries_ > kStreamEntriesMax)
    return absl::InvalidArgumentError("too many files; run `git gc` first");
  if (is_held_in_memory_ && ++held_entries_ > kStreamHeldEntriesMax) {
    return absl::InvalidArgumentError(
        absl::StrCat("more than ", kStreamHeldEntriesMax,
                     " files that are not refs or objects; move them out of the repository"));
  }
  return absl::OkStatus();
}

absl::Status StreamLimits::AddBytes(int64_t bytes) {
  if (is_from_store_) return absl::OkStatus();
  file_bytes_ += bytes;
  if (path_ == refs::kPackedRefsPath && file_bytes_ > kStreamPackedRefsBytesMax) {
    return absl::InvalidArgumentError(
        "packed-refs is larger than 256 MiB; push the refs in parts instead");
  }
  if (refs::RefBackend::OwnerOf(path_) != nullptr) {
    table_bytes_ += bytes;
    if (table_bytes_ <= kStreamPackedRefsBytesMax) return absl::OkStatus();
    return absl::InvalidArgumentError(
        "reftable/ is larger than 256 MiB; expire the reflogs and run `git pack-refs`, or push the "
        "refs in parts instead");
  }
  if (!is_held_in_memory_) return absl::OkStatus();
  held_bytes_ += bytes;
  if (file_bytes_ <= kFileBytesMax && held_bytes_ <= kStreamHeldBytesMax) return absl::OkStatus();
  return absl::InvalidArgumentError(
      absl::StrCat("file ", absl::CHexEscape(path_),
                   " is too large: expected at most 64 MiB each and 256 MiB in all, "
                   "apart from refs and objects; move it out of the repository"));
}

absl::Status StreamUnpacker::Write(absl::string_view bytes) {
  while (status_.ok() && !bytes.empty()) {
    const absl::string_view part = bytes.substr(0, kStreamChunkBytes);
    bytes.remove_prefix(part.size());
    absl::StrAppend(&buffer_, part);
    status_ = TakeRecords();
  }
  return status_;
}

absl::Status StreamUnpacker::Finish() const {
  REPOTXN_RETURN_IF_ERROR(status_);
  return has_ended_ ? absl::OkStatus() : MalformedStream("it is truncated");
}

absl::Status StreamUnpacker::TakeRecords() {
  absl::string_view rest = buffer_;
  if (!has_begun_) {
    if (absl::StartsWith(kStreamGreeting, rest) && rest != kStreamGreeting) return absl::OkStatus();
    if (!absl::ConsumePrefix(&rest, kStreamGreeting)) {
      return MalformedStream("expected it to start with \"repotxn repository 1\"");
    }
    hash_.Update(kStreamGreeting);
    has_begun_ = true;
  }
  while (!has_ended_ && rest.size() >= kStreamHeaderBytes) {
    const size_t length = LoadBigEndian32(rest.data() + 1);
    if (length > kStreamChunkBytes) return MalformedStream("a record is longer than 256 KiB");
    if (rest.size() < kStreamHeaderBytes + length) break;
    const absl::string_view record = rest.substr(0, kStreamHeaderBytes + length);
    rest.remove_prefix(record.size());
    if (record[0] != 'E') hash_.Update(record);
    REPOTXN_RETURN_IF_ERROR(TakeRecord(record[0], record.substr(kStreamHeaderBytes)));
  }
  if (has_ended_ && !rest.empty()) return MalformedStream("data follows its end");
  buffer_.erase(0, buffer_.size() - rest.size());
  return absl::OkStatus();
}

absl::Status StreamUnpacker::TakeRecord(char type, absl::string_view payload) {
  if (type == 'C') {
    if (file_ == nullptr) return MalformedStream("content without a file");
    REPOTXN_RETURN_IF_ERROR(limits_.AddBytes(std::ssize(payload)));
    return file_->Append(payload);
  }
  if (file_ != nullptr) REPOTXN_RETURN_IF_ERROR(std::exchange(file_, nullptr)->Close());
  switch (type) {
    case 'D':
      return Create(payload, std::nullopt);
    case 'F':
      if (payload.size() < 4 || LoadBigEndian32(payload.data()) > 0777) {
        return MalformedStream("invalid permissions: expected at most 0777");
      }
      return Create(payload.substr(4), LoadBigEndian32(payload.data()));
    case 'E':
      has_ended_ = true;
      return payload == hash_.Finish() ? absl::OkStatus() : MalformedStream("checksum mismatch");
    default:
      return MalformedStream("unknown record type");
  }
}

absl::Status StreamUnpacker::Create(absl::string_view path, std::optional<uint32_t> file_mode) {
  REPOTXN_RETURN_IF_ERROR(limits_.AddEntry(path));
  if (path.empty() || !storage::StorePath::Parse(path).ok()) {
    return BadStreamPath(path, "is invalid: expected a relative path without . or ..");
  }
  if (!IsAllowedInStream(path, file_mode.has_value())) return BadStreamPath(path, "is not allowed");
  REPOTXN_ASSIGN_OR_RETURN(const storage::StorePath target, directory_.Child(path));
  const auto make = [&]() -> absl::Status {
    if (!file_mode) return storage::MakeDirectories(*fs_, target);
    if (target.Parent() != last_parent_)
      REPOTXN_RETURN_IF_ERROR(storage::MakeDirectories(*fs_, target.Parent()));
    last_parent_ = target.Parent();
    const bool is_object = absl::StartsWith(path, "objects/");
    REPOTXN_ASSIGN_OR_RETURN(
        file_, fs_->OpenForWrite(target, storage::OpenMode::kCreateNew, is_object ? 0444 : 0644));
    if (is_object || absl::StartsWith(path, "refs/")) return absl::OkStatus();
    return fs_->SetPermissions(target, *file_mode | 0400);
  };
  absl::Status made = make();
  if (!absl::IsAlreadyExists(made) && !absl::IsFailedPrecondition(made)) return made;
  return BadStreamPath(path, "conflicts with an earlier one");
}

}  // namespace repotxn::txn
