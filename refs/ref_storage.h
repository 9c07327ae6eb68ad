// The paths inside a repository in which some backend keeps refs. Thread-safe.
#ifndef REPOTXN_REFS_REF_STORAGE_H_
#define REPOTXN_REFS_REF_STORAGE_H_

#include "absl/strings/string_view.h"
#include "refs/ref_backend.h"
#include "refs/reftable/stubs.h"
#include "storage/file_system.h"

namespace repotxn::refs {

// Whether `path` can be part of the refs in any format. That includes ordinary files in the
// directory of a backend that the repository does not use.
inline bool MayBeRefStorage(absl::string_view path) {
  const absl::string_view top = path.substr(0, path.find('/'));
  return top == "HEAD" || top == "refs" || top == "packed-refs" ||
         RefBackend::OwnerOf(top) != nullptr;
}

// Whether such an entry suggests a backend with Traits::has_linked_files. Unlike
// RefBackend::Detect(), it needs only a listing, and errs towards true.
inline bool SuggestsLinkedFiles(absl::string_view path, storage::FileKind kind) {
  const RefBackend* const owner = RefBackend::OwnerOf(path);
  if (owner != nullptr) return owner->traits().has_linked_files;
  return kind == storage::FileKind::kRegular && path == reftable::kBranchesStubPath;
}

}  // namespace repotxn::refs

#endif  // REPOTXN_REFS_REF_STORAGE_H_
