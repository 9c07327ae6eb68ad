// A store whose repositories have the objects of a history, so that refs can be set to them.
#ifndef REPOTXN_BENCH_BENCH_STORE_H_
#define REPOTXN_BENCH_BENCH_STORE_H_

#include <cstdint>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "bench/support/git_peer.h"
#include "storage/id128.h"
#include "storage/object_id.h"
#include "txn/store.h"

namespace repotxn::bench {

// Thread-safe but for Open() and Close().
class BenchStore {
 public:
  // Makes it at `root`, with repositories bench/r0, bench/r1, ... each in a partition of its own.
  // `history` must outlive it.
  static absl::StatusOr<std::unique_ptr<BenchStore>> Make(const History* history,
                                                          const std::string& root, int repositories,
                                                          txn::StoreOptions options = {});

  absl::Status Open();
  // Clean; does nothing when it is closed.
  absl::Status Close();
  txn::Store* operator->() { return store_.get(); }
  txn::Store& store() { return *store_; }

  // Numbers of repositories and commits begin anew behind the last.
  const RepositoryId& id(int64_t repository) const {
    return ids_[static_cast<size_t>(repository) % ids_.size()];
  }
  const ObjectId& Commit(int64_t number) const {
    return history_->commits[static_cast<size_t>(number) % history_->commits.size()];
  }
  int repositories() const { return static_cast<int>(ids_.size()); }
  const std::string& root() const { return root_; }
  // Absolute, for stock Git.
  std::string Directory(int64_t repository) const;

  // Sets one ref in a transaction of its own.
  absl::Status SetRef(int64_t repository, absl::string_view name, const ObjectId& value);

 private:
  BenchStore(const History* history, std::string root, txn::StoreOptions options)
      : history_(history), root_(std::move(root)), options_(std::move(options)) {}

  const History* const history_;
  const std::string root_;
  const txn::StoreOptions options_;
  std::vector<RepositoryId> ids_;
  std::unique_ptr<txn::Store> store_;
};

// Where the files of a repository of the store at `root` are; absolute when `root` is.
std::string DirectoryOf(const std::string& root, const RepositoryId& id);

}  // namespace repotxn::bench

#endif  // REPOTXN_BENCH_BENCH_STORE_H_
