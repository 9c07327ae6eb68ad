#include "objects/repack/rewrite_check.h"

#include <libdeflate.h>

#include <algorithm>
#include <cstdint>

#include "absl/container/flat_hash_set.h"
#include "objects/error_detail.h"
#include "objects/format/git_path.h"
#include "objects/format/object_hash.h"
#include "objects/read/file_check.h"
#include "objects/read/pack_table.h"
#include "storage/base/checksum.h"
#include "storage/status_macros.h"

namespace repotxn::objects {
namespace {

constexpr int64_t kFingerprintPieceBytes = 256 << 10;

// Reads the entries of a table in order, through one buffer.
class EntryScanner {
 public:
  EntryScanner(const PackTable& table, const storage::WaitLimit& limit)
      : table_(table), limit_(limit) {}

  // Covers all that determines the entry's object, but not where the entry and its base lie.
  // Also computes the CRC of the entry unless `crc` is null.
  absl::StatusOr<uint64_t> Fingerprint(const PackTable::Entry& entry, uint32_t* crc) {
    const auto type = static_cast<uint64_t>(entry.type.value_or(ObjectType{}));
    uint64_t hash = storage::Xxh3Seeded(table_.IdOf(entry.object).bytes(),
                                        static_cast<uint64_t>(entry.size) << 3 | type);
    if (entry.is_delta) {
      hash = storage::Xxh3Seeded(table_.IdOf(table_.entries()[entry.base].object).bytes(), hash);
    }
    // Pieces are counted from the end of the header, whose length may differ between copies.
    size_t skipped = entry.header_bytes;
    for (int64_t at = entry.offset; at < entry.end; skipped = 0) {
      const int64_t end =
          std::min(entry.end, at + static_cast<int64_t>(skipped) + kFingerprintPieceBytes);
      REPOTXN_ASSIGN_OR_RETURN(const absl::string_view piece, Read(entry.pack, at, end));
      hash = storage::Xxh3Seeded(piece.substr(skipped), hash);
      if (crc != nullptr) {
        *crc = libdeflate_crc32(*crc, piece.data(), piece.size());
      }
      at = end;
    }
    return hash;
  }

 private:
  absl::StatusOr<absl::string_view> Read(uint32_t pack, int64_t begin, int64_t end) {
    if (pack != pack_ || end > buffer_end_) {
      REPOTXN_RETURN_IF_ERROR(limit_.Check());
      REPOTXN_ASSIGN_OR_RETURN(const size_t got,
                               table_.file(pack).ReadAt(begin, absl::MakeSpan(buffer_)));
      pack_ = pack;
      buffer_begin_ = begin;
      buffer_end_ = begin + static_cast<int64_t>(got);
      if (end > buffer_end_) return absl::DataLossError("pack is truncated");
    }
    return absl::string_view(buffer_.data() + (begin - buffer_begin_),
                             static_cast<size_t>(end - begin));
  }

  const PackTable& table_;
  const storage::WaitLimit& limit_;
  std::string buffer_ = std::string(2 * kFingerprintPieceBytes, '\0');
  uint32_t pack_ = 0;
  int64_t buffer_begin_ = 0;
  int64_t buffer_end_ = 0;
};

absl::Status VerifyPackAndIndex(storage::FileSystem& fs, const storage::StorePath& directory,
                                const std::string& name, const storage::WaitLimit& limit) {
  const ReadPacer cancel = [&limit](int64_t) { return limit.Check(); };
  REPOTXN_RETURN_IF_ERROR(VerifyPackFile(fs, directory, name, PathKind::kPackIndex, cancel));
  return VerifyPackFile(fs, directory, name, PathKind::kPack, cancel);
}

absl::Status AddFingerprints(storage::FileSystem& fs, const storage::StorePath& directory,
                             const std::string& name, ObjectFormat format,
                             const storage::WaitLimit& limit,
                             absl::flat_hash_set<uint64_t>* known) {
  REPOTXN_ASSIGN_OR_RETURN(const auto table,
                           PackTable::Open(fs, directory, {name}, format, limit.cancellation));
  EntryScanner scanner(*table, limit);
  std::vector<uint64_t> fingerprints;
  for (const PackTable::Entry& entry : table->entries()) {
    REPOTXN_ASSIGN_OR_RETURN(fingerprints.emplace_back(), scanner.Fingerprint(entry, nullptr));
  }
  // After the scan, so that damage that appears during it is seen.
  const absl::Status verified = VerifyPackAndIndex(fs, directory, name, limit);
  if (verified.ok()) known->insert(fingerprints.begin(), fingerprints.end());
  return absl::IsDataLoss(verified) ? absl::OkStatus() : verified;
}

}  // namespace

absl::Status CheckRewrittenPacks(storage::FileSystem& fs, const PacksInDirectory& sources,
                                 const PacksInDirectory& output, ObjectFormat format,
                                 const storage::CancellationToken& cancellation) {
  const storage::WaitLimit limit{.cancellation = cancellation};
  absl::flat_hash_set<uint64_t> known;
  for (const std::string& name : sources.names) {
    REPOTXN_RETURN_IF_ERROR(AddFingerprints(fs, sources.directory, name, format, limit, &known));
  }
  REPOTXN_ASSIGN_OR_RETURN(
      const auto table, PackTable::Open(fs, output.directory, output.names, format, cancellation));
  if (table->count() != table->entries().size()) {
    return absl::DataLossError("rewritten pack holds an object twice");
  }
  EntryScanner scanner(*table, limit);
  for (const PackTable::Entry& entry : table->entries()) {
    const ObjectId& oid = table->IdOf(entry.object);
    uint32_t crc = 0;
    REPOTXN_ASSIGN_OR_RETURN(const uint64_t fingerprint, scanner.Fingerprint(entry, &crc));
    bool is_intact = crc == entry.crc;
    if (is_intact && !known.contains(fingerprint)) {
      REPOTXN_ASSIGN_OR_RETURN(const PackTable::Content content, table->Read(entry.object));
      REPOTXN_ASSIGN_OR_RETURN(const ObjectId hashed,
                               HashKnownObject(format, table->TypeOf(entry.object), *content));
      is_intact = hashed == oid;
    }
    if (!is_intact) {
      return WithDetail(absl::DataLossError("an object is damaged"), "oid", oid.ToHex());
    }
  }
  for (const std::string& name : output.names) {
    REPOTXN_RETURN_IF_ERROR(VerifyPackAndIndex(fs, output.directory, name, limit));
    REPOTXN_RETURN_IF_ERROR(VerifyPackFile(fs, output.directory, name, PathKind::kReverseIndex));
  }
  return absl::OkStatus();
}

}  // namespace repotxn::objects
