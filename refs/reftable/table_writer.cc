#include "refs/reftable/table_writer.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "storage/base/check.h"

namespace repotxn::refs::reftable {
namespace {

constexpr size_t kRestartInterval = 16;
// With fewer blocks a reader is as fast without an index.
constexpr size_t kIndexedBlocksMin = 4;

}  // namespace

TableWriter::TableWriter(const Options& options) : options_(options) {
  REPOTXN_DCHECK(options.min_update_index <= options.max_update_index);
  REPOTXN_DCHECK(options.block_bytes <= size_t{64} << 10);
  AppendHeader();
}

void TableWriter::AppendHeader() {
  const bool is_sha1 = options_.format == ObjectFormat::kSha1;
  absl::StrAppend(&out_, kMagic);
  out_.push_back(is_sha1 ? '\1' : '\2');
  AppendBigEndian(options_.block_bytes, 3, &out_);
  AppendBigEndian(options_.min_update_index, 8, &out_);
  AppendBigEndian(options_.max_update_index, 8, &out_);
  if (!is_sha1) absl::StrAppend(&out_, kSha256Id);
}

void TableWriter::Add(const Record& record) {
  REPOTXN_DCHECK(record.name > key_);
  REPOTXN_DCHECK(record.update_index >= options_.min_update_index &&
                 record.update_index <= options_.max_update_index);
  value_.clear();
  AppendVarint(record.update_index - options_.min_update_index, &value_);
  if (record.kind == Record::Kind::kSymbolic) AppendVarint(record.value.size(), &value_);
  value_.append(record.value.begin(), record.value.end());
  AddRecord(kRefBlock, record.name, static_cast<uint8_t>(record.kind), value_);
}

void TableWriter::Add(absl::string_view name, const RefValue& value) {
  const uint64_t index = options_.max_update_index;
  if (value.is_absent()) return Add({name, index, Record::Kind::kDeletion, {}});
  if (value.is_symbolic()) {
    return Add({name, index, Record::Kind::kSymbolic, value.target().view()});
  }
  const ObjectId oid = value.oid();
  const ObjectId peeled = value.peeled();
  if (peeled.empty()) return Add({name, index, Record::Kind::kObject, oid.bytes()});
  Add({name, index, Record::Kind::kPeeled, absl::StrCat(oid.bytes(), peeled.bytes())});
}

void TableWriter::AddRecord(char block_type, absl::string_view key, uint8_t type,
                            absl::string_view value) {
  if (records_ == 0) BeginBlock(block_type);
  const size_t begin = out_.size();
  const bool is_restart = records_ % kRestartInterval == 0;
  const auto differs = std::mismatch(key.begin(), key.end(), key_.begin(), key_.end()).first;
  const size_t shared = is_restart ? 0 : static_cast<size_t>(differs - key.begin());
  AppendVarint(shared, &out_);
  AppendVarint((key.size() - shared) << 3 | type, &out_);
  out_.append(key.data() + shared, key.size() - shared);
  out_.append(value.data(), value.size());
  const size_t trailer = restarts_.size() + (is_restart ? 3 : 0) + 2;
  if (out_.size() - block_begin_ + trailer > options_.block_bytes &&
      !REPOTXN_STOP_IF(records_ == 0)) {
    out_.resize(begin);
    EndBlock();
    return AddRecord(block_type, key, type, value);
  }
  if (is_restart) AppendBigEndian(begin - block_begin_, 3, &restarts_);
  key_.assign(key.data(), key.size());
  ++records_;
}

void TableWriter::BeginBlock(char type) {
  // Only the last block stays unpadded, which keeps small tables small.
  if (length_offset_ != 0) {
    block_begin_ += options_.block_bytes;
    out_.resize(block_begin_);
  }
  out_.push_back(type);
  length_offset_ = out_.size();
  out_.append(3, '\0');
}

void TableWriter::EndBlock() {
  if (records_ == 0) return;
  out_.append(restarts_);
  AppendBigEndian(restarts_.size() / 3, 2, &out_);
  std::string length;
  AppendBigEndian(out_.size() - block_begin_, 3, &length);
  std::copy(length.begin(), length.end(), &out_[length_offset_]);
  blocks_.push_back({block_begin_, key_});
  restarts_.clear();
  records_ = 0;
}

std::string TableWriter::Finish() && {
  EndBlock();
  const bool has_index = blocks_.size() >= kIndexedBlocksMin;
  while (has_index && blocks_.size() > 1) {
    const std::vector<Block> level = std::exchange(blocks_, {});
    for (const Block& block : level) {
      value_.clear();
      AppendVarint(block.position, &value_);
      AddRecord(kIndexBlock, block.last_key, 0, value_);
    }
    EndBlock();
    REPOTXN_DCHECK(blocks_.size() < level.size());
  }
  const size_t footer = out_.size();
  AppendHeader();
  AppendBigEndian(has_index ? blocks_.front().position : 0, 8, &out_);
  out_.append(size_t{4} * 8, '\0');  // the positions of the object and log sections
  AppendBigEndian(FooterChecksum(absl::string_view(out_).substr(footer)), 4, &out_);
  return std::move(out_);
}

}  // namespace repotxn::refs::reftable
