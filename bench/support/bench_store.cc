#include "bench/support/bench_store.h"

#include "absl/strings/str_cat.h"
#include "refs/ref_name.h"
#include "refs/ref_value.h"
#include "storage/status_macros.h"
#include "txn/format/layout.h"

namespace repotxn::bench {

std::string DirectoryOf(const std::string& root, const RepositoryId& id) {
  return absl::StrCat(root, "/", txn::layout::RepositoryDirectory(id).text());
}

absl::StatusOr<std::unique_ptr<BenchStore>> BenchStore::Make(const History* history,
                                                             const std::string& root,
                                                             int repositories,
                                                             txn::StoreOptions options) {
  options.create_if_missing = true;
  std::unique_ptr<BenchStore> made(new BenchStore(history, root, std::move(options)));
  REPOTXN_RETURN_IF_ERROR(made->Open());
  const auto created = made->store_->Run({}, [&](txn::Transaction& txn) -> absl::Status {
    made->ids_.clear();
    for (int i = 0; i < repositories; ++i) {
      REPOTXN_ASSIGN_OR_RETURN(const auto path,
                               txn::RepositoryPath::Parse(absl::StrCat("bench/r", i)));
      REPOTXN_ASSIGN_OR_RETURN(const RepositoryId id, txn.CreateRepository(path, {}));
      made->ids_.push_back(id);
    }
    return absl::OkStatus();
  });
  REPOTXN_RETURN_IF_ERROR(created.status);
  // A file that appears in a live repository is nobody's: only while the store is closed.
  REPOTXN_RETURN_IF_ERROR(made->Close());
  for (int i = 0; i < repositories; ++i) {
    REPOTXN_RETURN_IF_ERROR(CopyPack(*history, made->Directory(i)));
  }
  REPOTXN_RETURN_IF_ERROR(made->Open());
  return made;
}

absl::Status BenchStore::Open() {
  if (store_ != nullptr) return absl::OkStatus();
  REPOTXN_ASSIGN_OR_RETURN(store_, txn::Store::Open(root_, options_));
  return absl::OkStatus();
}

absl::Status BenchStore::Close() {
  if (store_ == nullptr) return absl::OkStatus();
  const absl::Status closed = store_->Close();
  store_.reset();
  return closed;
}

std::string BenchStore::Directory(int64_t repository) const {
  return DirectoryOf(root_, id(repository));
}

absl::Status BenchStore::SetRef(int64_t repository, absl::string_view name, const ObjectId& value) {
  const refs::RefUpdate update{.name = refs::RefName::Literal(name),
                               .value = refs::RefValue::Object(value)};
  return store_
      ->Run({}, [&](txn::Transaction& txn) { return txn.UpdateRef(id(repository), update); })
      .status;
}

}  // namespace repotxn::bench
