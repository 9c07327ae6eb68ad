#include "services/backup_directory/entry_stream.h"

#include <algorithm>
#include <map>
#include <string>
#include <utility>

#include "storage/base/checksum.h"
#include "storage/status_macros.h"
#include "txn/format/entry_effects.h"
#include "txn/format/layout.h"
#include "wal/format/byte_order.h"
#include "wal/format/manifest_codec.h"
#include "wal/format/note_fields.h"
#include "wal/log/payload_store.h"

namespace repotxn::txn::backup {
namespace {

constexpr size_t kEntryPositionBytes = 24;

}  // namespace

absl::Status WritePayloadFile(storage::FileSystem* store, const TransactionId& id,
                              const wal::PayloadFile& file, PieceSink sink) {
  const storage::StorePath path = wal::PayloadPath(layout::Payload(), id, file.index);
  const auto opened = store->OpenForRead(path);
  REPOTXN_RETURN_IF_ERROR(AboutFile(path, opened.status()));
  storage::Sha256Stream digest;
  REPOTXN_RETURN_IF_ERROR(ReadPieces(**opened, file.size, [&](absl::string_view piece) {
    digest.Update(piece);
    return sink(piece);
  }));
  if (digest.Finish() == file.sha256) return absl::OkStatus();
  return AboutFile(path, absl::DataLossError("does not match the digest in the log"));
}

std::vector<wal::PayloadFile> PayloadFilesBeside(const wal::Manifest& manifest) {
  std::map<uint32_t, wal::PayloadFile> by_index;
  for (wal::PayloadFile& file : wal::PayloadFilesOf(manifest)) {
    if (!file.is_inline()) by_index[file.index] = std::move(file);
  }
  std::vector<wal::PayloadFile> files;
  files.reserve(by_index.size());
  for (auto& [index, file] : by_index) files.push_back(std::move(file));
  return files;
}

bool AdoptsDirectory(const wal::Manifest& manifest) {
  static_assert(wal::kNoteFields == 9, "Decide whether a restore can replay the new field.");
  if (std::ranges::any_of(manifest.note.inventories, &wal::LoggedInventory::is_override))
    return true;
  return std::any_of(manifest.operations.begin(), manifest.operations.end(),
                     [](const wal::Operation& operation) {
                       const auto* const create = std::get_if<wal::CreateRepository>(&operation);
                       return create != nullptr && create->is_adopted();
                     });
}

EncodedEntry EncodeStoredEntry(const wal::DecodedEntry& entry) {
  std::string position, records;
  wal::Append64(entry.lsn.value(), &position);
  wal::AppendBytes(entry.chain.view(), &position);
  AppendRecord(position, &records);
  AppendRecord(wal::EncodeManifest(entry.manifest), &records);
  AppendRecord(wal::EncodeDropped(entry.dropped), &records);
  EncodedEntry encoded{
      std::move(records), entry.transaction_id, PayloadFilesBeside(entry.manifest), {}};
  for (const wal::Operation& operation : entry.manifest.operations) {
    const auto* const pack = std::get_if<wal::AddPack>(&operation);
    if (pack == nullptr) continue;
    for (const objects::PathKind kind : objects::kPackFiles)
      encoded.pack_owners.emplace(layout::PayloadFileOf(*pack, kind).index, pack->id);
  }
  return encoded;
}

absl::Status WriteEntry(storage::FileSystem* store, const EncodedEntry& entry, PieceSink sink) {
  REPOTXN_RETURN_IF_ERROR(sink(entry.records));
  for (const wal::PayloadFile& file : entry.payload) {
    REPOTXN_RETURN_IF_ERROR(WritePayloadFile(store, entry.transaction_id, file, sink));
  }
  return absl::OkStatus();
}

absl::StatusOr<wal::DecodedEntry> ReadEntry(PieceReader* in) {
  REPOTXN_ASSIGN_OR_RETURN(const std::string position, in->ReadRecord());
  if (position.size() != kEntryPositionBytes) return absl::DataLossError("malformed log entry");
  wal::DecodedEntry entry;
  entry.lsn = wal::Lsn(wal::Load64(position, 0));
  REPOTXN_ASSIGN_OR_RETURN(entry.chain, wal::ChainChecksum::FromBytes(position.substr(8)));
  REPOTXN_ASSIGN_OR_RETURN(const std::string manifest, in->ReadRecord());
  REPOTXN_ASSIGN_OR_RETURN(entry.manifest, wal::DecodeManifest(manifest));
  REPOTXN_RETURN_IF_ERROR(ValidateManifest(entry.manifest));
  if (AdoptsDirectory(entry.manifest)) return absl::DataLossError("cannot replay an adoption");
  REPOTXN_ASSIGN_OR_RETURN(const std::string dropped, in->ReadRecord());
  REPOTXN_ASSIGN_OR_RETURN(entry.dropped, wal::DecodeDropped(dropped));
  entry.transaction_id = entry.manifest.transaction_id;
  return entry;
}

}  // namespace repotxn::txn::backup
