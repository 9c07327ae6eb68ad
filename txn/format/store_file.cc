#include "txn/format/store_file.h"

#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"

namespace repotxn::txn {
namespace {

constexpr absl::string_view kFormatLine = "repotxn store, format 1";
constexpr absl::string_view kStoreFileDamaged = "STORE is damaged: restore it from its copy meta/STORE";

}  // namespace

std::string StoreFileContent(const StoreId& id, const StoreId& incarnation) {
  return absl::StrCat(kFormatLine, "\nid ", id.ToHex(), "\nincarnation ", incarnation.ToHex(), "\n");
}

absl::StatusOr<std::pair<StoreId, StoreId>> ParseStoreFile(const std::string& content) {
  const std::vector<std::string> lines = absl::StrSplit(content, '\n');
  absl::string_view level_text = lines[0];
  int level = 0;
  if (!absl::ConsumePrefix(&level_text, "repotxn store, format ") || !absl::SimpleAtoi(level_text, &level) ||
      (level <= 1 && lines[0] != kFormatLine)) {
    return absl::DataLossError(kStoreFileDamaged);
  }
  if (lines[0] != kFormatLine) return absl::UnimplementedError("store has a newer format level: written by a newer version");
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
