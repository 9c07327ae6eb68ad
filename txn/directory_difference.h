// Computes what txn/capture.h describes from two states of a directory. Thread-safe: pure
// functions.
#ifndef REPOTXN_TXN_DIRECTORY_DIFFERENCE_H_
#define REPOTXN_TXN_DIRECTORY_DIFFERENCE_H_

#include <map>
#include <set>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "refs/ref_value.h"
#include "storage/object_id.h"
#include "txn/capture.h"
#include "txn/directory_state.h"

namespace repotxn::txn {

// What differs between two looks at a directory. Whether a replaced file has another content, and a
// touched ref another value, is for whoever can read them. Paths are taken to be those of the files
// ref format.
struct DirectoryDifference {
  std::vector<std::string> put_files, removed_files;               // sorted
  std::vector<std::string> made_directories, removed_directories;  // sorted: parents first
  std::set<std::string> touched_refs;                              // "HEAD", and files below refs/
  bool packed_refs_touched = false;
  std::vector<std::string> loose_objects;  // "aa/bb…", below objects/
  std::vector<std::string> packs;          // stems, below objects/pack/
  std::vector<ForeignChange> foreign;      // without ids
};
DirectoryDifference DiffDirectories(const DirectoryState& before, const DirectoryState& after,
                                    ObjectFormat format);

// Values by ref name, HEAD included; absent refs need not be listed.
using RefValues = std::map<std::string, refs::RefValue>;
// Refs whose values differ, sorted by name. Names that are no ref names are skipped: they are
// foreign.
std::vector<CapturedRef> DiffRefs(const RefValues& before, const RefValues& after);

// kFailedPrecondition that carries the list, and names the first of it for people.
absl::Status ForeignChangesError(const std::vector<ForeignChange>& changes);

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_DIRECTORY_DIFFERENCE_H_
