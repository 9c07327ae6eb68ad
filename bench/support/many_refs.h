// Repositories with very many refs, made by hand: equal ones for both sides.
#ifndef REPOTXN_BENCH_MANY_REFS_H_
#define REPOTXN_BENCH_MANY_REFS_H_

#include <cstdint>
#include <memory>
#include <string>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "bench/support/git_peer.h"
#include "storage/id128.h"
#include "txn/store.h"

namespace repotxn::bench {

inline constexpr int64_t kRefsADirectory = 1000;

// Name of ref `number`; sorted as the numbers are.
std::string RefAt(int64_t number);
// The directory that it is in, with a slash at the end.
std::string DirectoryOfRef(int64_t number);

// Makes a bare repository with the objects of the history and refs 0 to `refs` - 1 in packed-refs.
absl::Status MakePacked(const History& history, const std::string& directory, int64_t refs);

// A store with one repository that stock Git has made.
struct Adopted {
  std::unique_ptr<txn::Store> store;
  RepositoryId id;
  std::string directory;  // absolute
};
// `make` fills the directory that it is given.
absl::StatusOr<Adopted> Adopt(const std::string& root, const txn::StoreOptions& options,
                              absl::FunctionRef<absl::Status(const std::string&)> make);

}  // namespace repotxn::bench

#endif  // REPOTXN_BENCH_MANY_REFS_H_
