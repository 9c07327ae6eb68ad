// Takes what would refuse an import out of the private copy, for ImportOptions::leaves_out. The
// survey decides what that is, and runs again afterwards.
//
// Each function appends what it took out to `left_out`. Errors are those of the disk. Thread-safe
// (no state).
#ifndef REPOTXN_SERVICES_INTAKE_IMPORT_BLOCKERS_H_
#define REPOTXN_SERVICES_INTAKE_IMPORT_BLOCKERS_H_

#include <vector>

#include "absl/status/status.h"
#include "services/intake/unpacked_repository.h"
#include "txn/adoption_plan.h"

namespace repotxn::txn {

// Removes loose refs that cannot be read, and loads the others. Requires LoadFormats().
absl::Status LeaveOutUnreadableRefs(storage::FileSystem& fs, UnpackedRepository& copy,
                                    std::vector<AdoptionFinding>* left_out);

// Removes files, settings and the hooks of other servers.
absl::Status LeaveOutFiles(storage::FileSystem& fs, UnpackedRepository& copy,
                           std::vector<AdoptionFinding>* left_out);

// Forgets the refs that `refusals` names, and empties it. Does nothing unless all of them are refs,
// and both the branch of HEAD and some history stay: without those the import would be no copy.
void LeaveOutRefs(UnpackedRepository& copy, std::vector<AdoptionFinding>* refusals,
                  std::vector<AdoptionFinding>* left_out);

// The refs that cannot exist beside another, as refs/heads/a/b cannot beside refs/heads/a.
std::vector<AdoptionFinding> FindShadowedRefs(const UnpackedRepository& copy);

// `reason` up to its remedy.
std::string WithoutRemedy(absl::string_view reason);

}  // namespace repotxn::txn

#endif  // REPOTXN_SERVICES_INTAKE_IMPORT_BLOCKERS_H_
