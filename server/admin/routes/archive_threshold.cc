#include "server/admin/routes/archive_threshold.h"

#include <algorithm>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "server/admin/routes/conversion_scan.h"
#include "storage/status_macros.h"
#include "txn/calls/tree_attributes.h"
#include "txn/repository_settings.h"

namespace repotxn::admin {
namespace {

constexpr int64_t kConvertedBytesMax = 128 << 20;
// Git's default threshold, above which it converts nothing either.
constexpr int64_t kGitStreamsAboveBytes = 512 << 20;
constexpr int64_t kSearchedAttributeBytesMax = 8 << 20;

bool LastSettingIs(const objects::ParsedConfig& config, absl::string_view key,
                   absl::string_view value) {
  bool is_equal = false;
  for (const auto& setting : config.settings()) {
    if (setting.key == key)
      is_equal = absl::EqualsIgnoreCase(setting.value.value_or("true"), value);
  }
  return is_equal;
}

// When a checkout writes CRLF, by gitattributes(5).
CrlfConversion LineEndsOf(txn::PathAttributes& attributes, const objects::ParsedConfig& config) {
  const std::string& text = attributes[attributes["text"].empty() ? "crlf" : "text"];
  if (text == "unset" || attributes["eol"] == "lf") return CrlfConversion::kNone;
  if (attributes["eol"] == "crlf")
    return text == "auto" ? CrlfConversion::kUnlessBinary : CrlfConversion::kAlways;
  if (text == "input" || LastSettingIs(config, "core.autocrlf", "input"))
    return CrlfConversion::kNone;
  const bool wants_crlf = config.Bool("core.autocrlf", false).value_or(true) ||
                          (!text.empty() && LastSettingIs(config, "core.eol", "crlf"));
  if (!wants_crlf) return CrlfConversion::kNone;
  return text == "set" ? CrlfConversion::kAlways : CrlfConversion::kUnlessBinary;
}

// A pattern such as `* ident` also matches binary files in which there is nothing to convert.
absl::StatusOr<bool> MayBeConverted(const ShownContent& shown, const ObjectId& blob,
                                    txn::PathAttributes& attributes,
                                    const objects::ParsedConfig& config) {
  const std::string encoding = absl::AsciiStrToLower(attributes["working-tree-encoding"]);
  const std::string filter = "filter." + attributes["filter"];
  if (config.Has(filter + ".smudge") || config.Has(filter + ".process") ||
      !(encoding.empty() || encoding == "unset" || encoding == "utf-8" || encoding == "utf8")) {
    return true;
  }
  ConversionScan scan(attributes["ident"] == "set", LineEndsOf(attributes, config));
  if (scan.is_decided()) return false;
  const absl::Status read =
      txn::ReadBlobStream(shown.transaction(), shown.id(), blob, [&scan](absl::string_view bytes) {
        scan.Add(bytes);
        return scan.is_decided() ? absl::CancelledError("the rest is not needed")
                                 : absl::OkStatus();
      });
  if (!scan.is_decided()) REPOTXN_RETURN_IF_ERROR(read);
  return scan.is_converted();
}

std::vector<std::string> PathAndDirectories(const std::string& path) {
  std::vector<std::string> paths = {path};
  for (size_t at = path.find('/'); at != std::string::npos; at = path.find('/', at + 1))
    paths.push_back(path.substr(0, at + 1));
  return paths;
}

}  // namespace

absl::StatusOr<int64_t> ChooseArchiveThreshold(const ShownContent& shown, const ObjectId& commit,
                                               std::vector<LargeFile> files) {
  if (files.empty()) return kLargeFileBytes;
  std::ranges::stable_sort(files, std::greater(), &LargeFile::size);
  std::vector<std::string> paths;
  for (const LargeFile& file : files) {
    for (std::string& path : PathAndDirectories(file.path)) paths.push_back(std::move(path));
  }
  REPOTXN_ASSIGN_OR_RETURN(auto attributes,
                           txn::ReadTreeAttributes(shown.transaction(), shown.id(), commit, paths));
  REPOTXN_ASSIGN_OR_RETURN(const objects::ParsedConfig config,
                           txn::ReadSettings(shown.transaction(), shown.id()));
  const auto is_left_out = [&attributes](const std::string& path) {
    return attributes[path]["export-ignore"] == "set";
  };
  for (const LargeFile& file : files) {
    if (std::ranges::any_of(PathAndDirectories(file.path), is_left_out)) continue;
    // With `export-subst`, Git loads a file of any size, whatever the threshold.
    if (attributes[file.path]["export-subst"] == "set") {
      if (file.size <= kConvertedBytesMax) continue;
    } else {
      if (file.size > kGitStreamsAboveBytes) continue;
      REPOTXN_ASSIGN_OR_RETURN(const bool is_converted,
                               MayBeConverted(shown, file.oid, attributes[file.path], config));
      if (!is_converted) continue;
      if (file.size <= kConvertedBytesMax) return file.size;
    }
    return absl::ResourceExhaustedError(
        absl::StrCat("the file '", file.path,
                     "' is too large to convert as its attributes ask: expected at most ",
                     kConvertedBytesMax >> 20, " MiB; ask for another path, or clone"));
  }
  return kLargeFileBytes;
}

bool MayExpandPlaceholders(const ShownContent& shown, const AttributeFiles& files) {
  constexpr absl::string_view kAttribute = "export-subst";
  int64_t bytes = 0;
  for (const auto& [oid, size] : files) {
    if (bytes + size > kSearchedAttributeBytesMax) return true;
    const absl::StatusOr<objects::ObjectContent> file = shown.git().Read(oid);
    if (!file.ok() || absl::StrContains(file->content, kAttribute)) return true;
    bytes += std::ssize(file->content);
  }
  const absl::StatusOr<txn::FileValue> own =
      shown.transaction().ReadFile(shown.id(), "info/attributes");
  if (absl::IsNotFound(own.status())) return false;
  return !own.ok() || absl::StrContains(own->content, kAttribute);
}

int64_t ArchiveAllocationBytesMax(const std::vector<LargeFile>& files) {
  // Git cannot stream a delta, and loads its base too, with one more byte. By default it makes no
  // deltas against larger files.
  int64_t bytes = kGitStreamsAboveBytes + 1;
  for (const LargeFile& file : files) bytes = std::max(bytes, 2 * file.size);
  return bytes;
}

}  // namespace repotxn::admin
