// ClassifyPath(): the parts of a result agree with each other, with the functions that build names,
// and with refs/ and locks/, which cannot include the classifier.
#include <cstdint>
#include <cstdlib>
#include <string>

#include "absl/strings/match.h"
#include "locks/derivation.h"
#include "objects/format/derived_path.h"
#include "objects/format/git_path.h"
#include "objects/read/file_check.h"
#include "refs/ref_storage.h"
#include "tests/support/require.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  namespace objects = repotxn::objects;
  using objects::PathArea;
  using objects::PathKind;
  const absl::string_view path(reinterpret_cast<const char*>(data), size);
  const objects::GitPath file = objects::ClassifyPath(path);
  const PathArea area = objects::AreaOfPath(path);

  if (file.kind <= PathKind::kPromisor) {
    Require(objects::PackFilePath(file.pack, file.kind) == path);
    Require(!absl::StrContains(file.pack, '/'));
    Require(file.format == objects::FormatOfPackName(file.pack));
  } else {
    Require(file.pack.empty());
  }
  if (const auto oid = objects::LooseObjectOfFile(path)) {
    Require(file.format == oid->format());
    Require("objects/" + oid->ToHex().insert(2, "/") == path);
  }
  // The log accepts these paths, so none may leave its directory.
  if (objects::DerivedKindOf(path)) {
    Require(area == PathArea::kObjects && !absl::StrContains(path, ".."));
  }

  const bool is_lock = file.kind == PathKind::kLock || file.kind == PathKind::kHookLock;
  Require(is_lock == (objects::HasLockSuffix(path) || path == "gc.pid"));
  Require(is_lock || (file.kind <= PathKind::kObjectsOther) == (area == PathArea::kObjects));
  Require(file.kind != PathKind::kTemporary || file.is_temporary);

  Require(repotxn::refs::MayBeRefStorage(path) ==
          (area == PathArea::kRefs || area == PathArea::kReftable));
  Require(is_lock || repotxn::locks::IsRefStorage(path) ==
                         (file.kind == PathKind::kHead || file.kind == PathKind::kLooseRef ||
                          file.kind == PathKind::kPackedRefs));

  // Any name without a slash can be the stem of a pack.
  if (!absl::StrContains(path, '/')) {
    const std::string index = objects::PackFilePath(path, PathKind::kPackIndex);
    const objects::GitPath built = objects::ClassifyPath(index);
    Require(built.kind == PathKind::kPackIndex && built.pack == path);
  }
  return 0;
}
