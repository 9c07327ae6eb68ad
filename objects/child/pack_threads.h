// Decides how many threads Git may use for a pack. Thread-safe.
#ifndef REPOTXN_OBJECTS_CHILD_PACK_THREADS_H_
#define REPOTXN_OBJECTS_CHILD_PACK_THREADS_H_

#include <cstdint>
#include <string>

#include "absl/functional/function_ref.h"
#include "absl/strings/string_view.h"

namespace repotxn::objects {

// A repository's own pack.threads. `read` returns the content of one of its files, or nothing.
// The result is 0, Git's word for automatic, if the setting is absent, invalid or unreadable,
// because it changes no result and must not stop the repair of a repository.
int64_t OwnPackThreads(absl::FunctionRef<std::string(absl::string_view name)> read);
// The same for the Git directory at an absolute path.
int64_t OwnPackThreadsIn(const std::string& directory);

// "pack.threads=N", with the lower of `own` and the limit of this process.
std::string PackThreadsSetting(int64_t own);
// The lines that carry `own` into the `config` of a scratch repository. Empty for 0.
std::string PackThreadsConfig(int64_t own);

}  // namespace repotxn::objects

#endif  // REPOTXN_OBJECTS_CHILD_PACK_THREADS_H_
