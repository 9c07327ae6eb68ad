// Reads a whole store into rows, through its API or straight from its files.
#ifndef REPOTXN_FUZZ_SCENARIO_OBSERVER_H_
#define REPOTXN_FUZZ_SCENARIO_OBSERVER_H_

#include <set>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "fuzz/scenario/bucket/stored_packs.h"
#include "fuzz/scenario/history.h"
#include "fuzz/scenario/vocabulary.h"
#include "storage/file_system.h"
#include "txn/store.h"

namespace repotxn::scenario {

absl::StatusOr<Rows> ReadThroughApi(txn::Store& store, const RepositoryNames& names);

// These parse Git's formats themselves, so that they share no mistakes with the library's readers.
absl::StatusOr<Rows> ReadFromDisk(storage::FileSystem& fs, const BucketObjects& bucket,
                                  const RepositoryNames& names);
// The "file:", "format" and "ref:" rows of one bare repository.
absl::StatusOr<Rows> ReadBareRepository(storage::FileSystem& fs,
                                        const storage::StorePath& directory);

// The samples `tips`, and all that they refer to, must be in packs of these object directories or
// of their pools. An evicted pack counts.
absl::Status CheckSamplesAreStored(storage::FileSystem& fs, const BucketObjects& bucket,
                                   const std::vector<storage::StorePath>& directories,
                                   const std::set<std::string>& tips);

// The same for the refs that the files of each repository hold now, without the log and the memory
// of the store. A multi-pack index may name only packs that are there.
absl::Status CheckDirectoriesAreSound(storage::FileSystem& fs, const BucketObjects& bucket);

// Has stock Git walk from the "ref:" and "object:" rows of the repository at an absolute path.
absl::Status WalkWithGit(const std::string& repository, const Rows& rows);
// Has stock Git walk all objects of each live repository in `disk` and verify its indexes.
// In a reftable repository it must also list the same refs.
absl::Status VerifyWithGit(storage::FileSystem& fs, const Rows& disk);

}  // namespace repotxn::scenario

#endif  // REPOTXN_FUZZ_SCENARIO_OBSERVER_H_
