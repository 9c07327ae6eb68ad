// Moves the objects of a repository into a pool. Deleting that pool is then refused, with one
// message for the log and one for the user.
//
// usage: example_pool NEW-STORE
#include <filesystem>
#include <iostream>
#include <string>

#include "storage/status_macros.h"
#include "txn/store.h"

namespace {

namespace txn = repotxn::txn;

txn::CommitResult MakePool(txn::Store& store, const txn::RepositoryPath& member,
                           const txn::RepositoryPath& pool) {
  return store.Run({}, [&](txn::Transaction& t) -> absl::Status {
    t.SetActor("ann", "192.0.2.7");
    REPOTXN_ASSIGN_OR_RETURN(const auto id, t.OpenRepository(member));
    return t.CreatePool(id, pool).status();
  });
}

std::string Delete(txn::Store& store, const txn::RepositoryPath& path) {
  const txn::CommitResult result = store.Run({}, [&](txn::Transaction& t) -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(const auto id, t.OpenRepository(path));
    return t.DeleteRepository(id);
  });
  if (result.committed()) return "deleted";
  std::cout << "log: " << result.status.message() << "\n";
  return txn::MessageForClient(result.status);
}

absl::Status Run(const std::string& directory) {
  txn::StoreOptions options;
  options.create_if_missing = true;
  REPOTXN_ASSIGN_OR_RETURN(const auto store, txn::Store::Open(directory, options));
  REPOTXN_ASSIGN_OR_RETURN(const auto app, txn::RepositoryPath::Parse("ann/private"));
  REPOTXN_ASSIGN_OR_RETURN(const auto pool, txn::RepositoryPath::Parse("team/pool"));
  const auto create = [&](txn::Transaction& t) { return t.CreateRepository(app, {}).status(); };
  REPOTXN_RETURN_IF_ERROR(store->Run({}, create).status);
  REPOTXN_RETURN_IF_ERROR(MakePool(*store, app, pool).status);
  const std::string reply = Delete(*store, pool);
  std::cout << "reply: " << reply << "\n";
  return store->Close();
}

}  // namespace

int main(int argc, char** argv) {
  if (argc != 2 || *argv[1] == '\0') {
    std::cerr << "usage: example_pool NEW-STORE\n";
    return 2;
  }
  const absl::Status status = Run(std::filesystem::absolute(argv[1]));
  if (!status.ok()) std::cerr << status << "\n";
  return status.ok() ? 0 : 1;
}
