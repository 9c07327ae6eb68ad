// Recognizes files of other Git servers that will not work as they did. Thread-safe (no state).
#ifndef REPOTXN_TXN_MAINTENANCE_ADOPTION_NOTES_H_
#define REPOTXN_TXN_MAINTENANCE_ADOPTION_NOTES_H_

#include <vector>

#include "storage/file_system.h"
#include "txn/adoption_plan.h"

namespace repotxn::txn {

// The server without which the file `name` of `repository` fails as a hook. Empty if none is known,
// or if the file is not an active hook.
absl::string_view ServerNeededByHook(storage::FileSystem& fs, const storage::StorePath& repository,
                                     const std::string& name);

// Appends a note for each such file in `repository`, and for each password in its `config`. A file
// that cannot be read gets none.
void AddSiteNotes(storage::FileSystem& fs, const storage::StorePath& repository,
                  const AdoptionListing& listing, std::vector<AdoptionFinding>* notes);

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_MAINTENANCE_ADOPTION_NOTES_H_
