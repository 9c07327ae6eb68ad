#include "services/intake/import_record.h"

#include <limits>
#include <vector>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "objects/config/parsed_config.h"
#include "storage/base/check.h"
#include "storage/base/checksum.h"
#include "storage/kv/metadata_store.h"
#include "storage/status_macros.h"

namespace repotxn::txn {
namespace {

constexpr absl::string_view kImportKeyPrefix = "repotxn/import/";
constexpr size_t kImportDigestBytes = kLeftOutDigest.size();
// An update rewrites only the keys with a changed item, so they are kept small.
constexpr size_t kImportItemsPerKey = 2048;

std::string ShortDigest(absl::string_view text) {
  return absl::BytesToHexString(storage::Sha256(text).substr(0, kImportDigestBytes / 2));
}

auto ScanImportKeys(Transaction& transaction, const RepositoryId& id) {
  return transaction.ScanKeys(KeySpace::OfRepository(id), kImportKeyPrefix,
                              storage::PrefixEnd(kImportKeyPrefix),
                              std::numeric_limits<int>::max());
}

}  // namespace

std::string ImportDigestOf(const refs::RefValue& value) {
  if (value.is_absent()) return "";
  return ShortDigest(value.is_object() ? value.oid().ToHex() : value.target().text());
}

std::string ImportDigestOf(absl::string_view name, const FileState& file) {
  if (file.kind == FileState::Kind::kAbsent) return "";
  if (file.kind == FileState::Kind::kDirectory) return ShortDigest("directory");
  if (name == "config") {
    if (const auto config = objects::ParsedConfig::Parse(*file.content); config.ok()) {
      // The two sides may store their refs differently.
      std::vector settings(config->settings().begin(), config->settings().end());
      std::erase_if(settings, [](const auto& setting) {
        return setting.key == "extensions.refstorage" ||
               setting.key == "core.repositoryformatversion";
      });
      return ShortDigest(objects::FormatConfig(settings));
    }
  }
  return ShortDigest(absl::StrCat((file.mode & 0100) != 0 ? "x" : "-", *file.content));
}

std::string ImportDigestOfSource(absl::string_view source_id) {
  return source_id.empty() ? "" : ShortDigest(source_id);
}

absl::StatusOr<ImportRecord> ImportRecord::Read(Transaction& transaction, const RepositoryId& id) {
  REPOTXN_ASSIGN_OR_RETURN(const auto rows, ScanImportKeys(transaction, id));
  ImportRecord record;
  for (const auto& [key, items] : rows) {
    for (size_t at = 0; at + 2 * kImportDigestBytes <= items.size(); at += 2 * kImportDigestBytes) {
      record.digests_.emplace(items.substr(at, kImportDigestBytes),
                              items.substr(at + kImportDigestBytes, kImportDigestBytes));
    }
  }
  return record;
}

absl::Status ImportRecord::Write(Transaction& transaction, const RepositoryId& id) const {
  size_t digits = 0;
  for (size_t each = digests_.size(); each > kImportItemsPerKey; each /= 16) ++digits;
  std::map<std::string, std::string> rows;
  for (const auto& [name, digest] : digests_) {
    absl::StrAppend(&rows[absl::StrCat(kImportKeyPrefix, "0", name.substr(0, digits))], name,
                    digest);
  }
  const KeySpace space = KeySpace::OfRepository(id);
  REPOTXN_ASSIGN_OR_RETURN(const auto stored, ScanImportKeys(transaction, id));
  for (const auto& [key, items] : stored) {
    const auto row = rows.find(key);
    if (row == rows.end()) {
      REPOTXN_RETURN_IF_ERROR(transaction.DeleteKey(space, key));
    } else if (row->second == items) {
      rows.erase(row);
    }
  }
  for (const auto& [key, items] : rows)
    REPOTXN_RETURN_IF_ERROR(transaction.PutKey(space, key, items));
  return absl::OkStatus();
}

std::string ImportRecord::Find(absl::string_view name) const {
  const auto found = digests_.find(ShortDigest(name));
  return found == digests_.end() ? "" : found->second;
}

void ImportRecord::Set(absl::string_view name, absl::string_view digest) {
  if (digest.empty()) return;
  REPOTXN_DCHECK(digest.size() == kImportDigestBytes);
  digests_[ShortDigest(name)] = std::string(digest);
}

}  // namespace repotxn::txn
