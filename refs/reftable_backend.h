// The ref backend for Git's reftable format. The whole stack is kept in memory.
//
// A batch writes one table, already merged with those below it as far as geometric compaction
// demands, and then replaces tables.list. The table, its name and the new list are durable before
// the list is renamed into place, and that rename is durable before any table is removed. A crash
// therefore always leaves a complete stack, and a damaged one is never a crash's doing. Tables that
// a crash leaves outside the list are removed by the next batch.
//
// Reflogs are not kept: a merge drops the log records of tables that Git wrote. It also does not
// add peeled ids that they lack, so a stack from Git has to go through ConvertRefs() before a
// batch.
#ifndef REPOTXN_REFS_REFTABLE_BACKEND_H_
#define REPOTXN_REFS_REFTABLE_BACKEND_H_

#include "absl/strings/string_view.h"
#include "refs/ref_backend.h"

namespace repotxn::refs {

namespace reftable {
class Stack;
}  // namespace reftable

const RefBackend& ReftableBackend();

// The tables of an image of this backend, or null. They live as long as the image.
const reftable::Stack* StackOfImage(const RefImage& image);

// Whether `path`, inside a repository, is a table whose name contains its checksum. Loading the
// refs verifies such a file, so it needs no checksum elsewhere.
bool HasChecksumInName(absl::string_view path);

}  // namespace repotxn::refs

#endif  // REPOTXN_REFS_REFTABLE_BACKEND_H_
