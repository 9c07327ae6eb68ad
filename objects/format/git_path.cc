#include "objects/format/git_path.h"

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "storage/base/check.h"

namespace repotxn::objects {
namespace {

constexpr absl::string_view kLayerPrefix = "info/commit-graphs/graph-";
constexpr absl::string_view kLayerSuffix = ".graph";

bool HasOnlyHexDigits(absl::string_view text) {
  for (const char c : text) {
    if ((c < '0' || c > '9') && (c < 'a' || c > 'f')) return false;
  }
  return true;
}

std::optional<ObjectFormat> FormatOfDigits(size_t digits) {
  if (digits == 40) return ObjectFormat::kSha1;
  return digits == 64 ? std::optional(ObjectFormat::kSha256) : std::nullopt;
}

// Git names a quarantine tmp_objdir-incoming-*; old versions name it incoming-*.
bool HasTemporaryComponent(absl::string_view path) {
  while (!absl::StartsWith(path, "tmp_") && !absl::StartsWith(path, ".tmp-") &&
         !absl::StartsWith(path, "incoming-")) {
    const size_t slash = path.find('/');
    if (slash == absl::string_view::npos) return false;
    path.remove_prefix(slash + 1);
  }
  return true;
}

GitPath ClassifyUnknownInObjects(absl::string_view path) {
  if (HasLockSuffix(path)) return {PathKind::kLock};
  if (HasTemporaryComponent(path)) return {.kind = PathKind::kTemporary, .is_temporary = true};
  return {PathKind::kObjectsOther};
}

}  // namespace

PathArea AreaOfPath(absl::string_view path) {
  const absl::string_view top = path.substr(0, path.find('/'));
  if (top == "objects") return PathArea::kObjects;
  if (top == "refs" || top == "HEAD" || top == "packed-refs") return PathArea::kRefs;
  if (top == "reftable") return PathArea::kReftable;
  if (top == "logs") return PathArea::kReflogs;
  if (top == "FETCH_HEAD" || top == "gc.pid") return PathArea::kGitState;
  return top == "hooks" || top == "custom_hooks" ? PathArea::kHooks : PathArea::kOther;
}

GitPath ClassifyPath(absl::string_view path) {
  if (absl::ConsumePrefix(&path, "objects/")) return ClassifyInObjects(path);
  const PathArea area = AreaOfPath(path);
  if (area == PathArea::kHooks && HasLockSuffix(path)) return {PathKind::kHookLock};
  if (HasLockSuffix(path) || path == "gc.pid") return {PathKind::kLock};
  if (area == PathArea::kObjects) return {PathKind::kObjectsOther};
  if (area == PathArea::kReftable) return {PathKind::kReftable};
  if (area == PathArea::kReflogs) return {PathKind::kReflog};
  if (path == "refs" || absl::StartsWith(path, "refs/")) return {PathKind::kLooseRef};
  if (path == "HEAD") return {PathKind::kHead};
  if (path == "packed-refs") return {PathKind::kPackedRefs};
  if (path == "FETCH_HEAD") return {PathKind::kFetchHead};
  if (path == "gc.log" || path == "packed-refs.new") return {PathKind::kLeftover};
  return {.is_temporary = absl::StartsWith(path, "tmp_") && !absl::StrContains(path, '/')};
}

GitPath ClassifyInObjects(absl::string_view path) {
  if (absl::ConsumePrefix(&path, "pack/")) return ClassifyInPacks(path);
  if (path.find('/') == 2 && IsFanOutName(path.substr(0, 2)) && HasOnlyHexDigits(path.substr(3))) {
    const auto format = FormatOfDigits(path.size() - 1);
    if (format) return {.kind = PathKind::kLooseObject, .format = format};
  }
  if (path == "info/alternates") return {PathKind::kAlternates};
  if (path == "info/http-alternates") return {PathKind::kHttpAlternates};
  if (path == "info/commit-graph") return {PathKind::kCommitGraph};
  if (path == "info/commit-graphs/commit-graph-chain") return {PathKind::kCommitGraphChain};
  absl::string_view hash = path;
  if (absl::ConsumePrefix(&hash, kLayerPrefix) && absl::ConsumeSuffix(&hash, kLayerSuffix)) {
    const auto format = FormatOfHash(hash);
    if (format) return {.kind = PathKind::kCommitGraphLayer, .format = format};
  }
  return ClassifyUnknownInObjects(path);
}

GitPath ClassifyInPacks(absl::string_view path) {
  if (path == "multi-pack-index") return {PathKind::kMultiPackIndex};
  const absl::string_view top = path.substr(0, path.find('/'));
  for (auto i = static_cast<int>(PathKind::kPack);
       top.size() == path.size() && i <= static_cast<int>(PathKind::kPromisor); ++i) {
    const auto kind = static_cast<PathKind>(i);
    absl::string_view stem = path;
    if (!absl::ConsumeSuffix(&stem, PackSuffix(kind))) continue;
    absl::string_view hash = stem;
    if ((kind == PathKind::kPackBitmap || kind == PathKind::kReverseIndex) &&
        absl::ConsumePrefix(&hash, "multi-pack-index-") && FormatOfHash(hash)) {
      return {.kind = PathKind::kMultiPackPart, .format = FormatOfHash(hash)};
    }
    return {kind, stem, FormatOfPackName(stem), HasTemporaryComponent(stem)};
  }
  const GitPath unknown = ClassifyUnknownInObjects(path);
  const bool is_chain = top == "multi-pack-index.d" && unknown.kind == PathKind::kObjectsOther;
  return is_chain ? GitPath{PathKind::kMultiPackChain} : unknown;
}

bool HasLockSuffix(absl::string_view path) { return absl::EndsWith(path, ".lock"); }

bool IsFanOutName(absl::string_view name) { return name.size() == 2 && HasOnlyHexDigits(name); }

std::optional<ObjectFormat> FormatOfHash(absl::string_view hex) {
  return HasOnlyHexDigits(hex) ? FormatOfDigits(hex.size()) : std::nullopt;
}

std::optional<ObjectFormat> FormatOfPackName(absl::string_view pack) {
  return absl::ConsumePrefix(&pack, "pack-") ? FormatOfHash(pack) : std::nullopt;
}

std::string PackFileName(absl::string_view pack, PathKind kind) {
  REPOTXN_DCHECK(kind <= PathKind::kPromisor);
  return absl::StrCat(pack, PackSuffix(kind));
}

std::string PackFilePath(absl::string_view pack, PathKind kind) {
  REPOTXN_DCHECK(kind <= PathKind::kPromisor);
  return absl::StrCat("objects/pack/", pack, PackSuffix(kind));
}

std::string LayerPath(absl::string_view hash) {
  return absl::StrCat("objects/", kLayerPrefix, hash, kLayerSuffix);
}

}  // namespace repotxn::objects
