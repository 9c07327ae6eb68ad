#include "txn/format/store_file.h"

#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "storage/status_macros.h"

namespace repotxn::txn {
namespace {

constexpr absl::string_view kFormatPrefix = "repotxn store, format ";
constexpr absl::string_view kStoreFileDamaged = "STORE is damaged: restore it from its copy meta/STORE";

}  // namespace

std::string StoreFileContent(const StoreId& id, const StoreId& incarnation, wal::FormatLevel level) {
  return absl::StrCat(kFormatPrefix, level, "\nid ", id.ToHex(), "\nincarnation ", incarnation.ToHex(), "\n");
}

absl::StatusOr<wal::FormatLevel> StoreFileLevel(absl::string_view content) {
  absl::string_view text = content.substr(0, content.find('\n'));
  wal::FormatLevel level = 0;
  if (!absl::ConsumePrefix(&text, kFormatPrefix) || !absl::SimpleAtoi(text, &level)) {
    return absl::DataLossError(kStoreFileDamaged);
  }
  if (level > wal::kNewestFormatLevel) return absl::UnimplementedError("store has a newer format level: written by a newer version");
  if (level < wal::kBaseFormatLevel || text != absl::StrCat(level)) return absl::DataLossError(kStoreFileDamaged);
  return level;
}

absl::StatusOr<std::pair<StoreId, StoreId>> ParseStoreFile(const std::string& content) {
  REPOTXN_RETURN_IF_ERROR(StoreFileLevel(content).status());
  const std::vector<std::string> lines = absl::StrSplit(content, '\n');
  if (lines.size() != 4 || !absl::StartsWith(lines[1], "id ") ||
      !absl::StartsWith(lines[2], "incarnation ")) {
    return absl::DataLossError(kStoreFileDamaged);
  }
  const auto id = StoreId::FromHex(absl::string_view(lines[1]).substr(3));
  const auto incarnation = StoreId::FromHex(absl::string_view(lines[2]).substr(12));
  if (!id.ok() || !incarnation.ok()) return absl::DataLossError(kStoreFileDamaged);
  return std::make_pair(*id, *incarnation);
}

}  // namespace repotxn::txn
