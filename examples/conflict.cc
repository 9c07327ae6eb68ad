// The example of README.md: one transaction that changes two repositories, and then two
// transactions that conflict.
//
// usage: example_conflict NEW-STORE
#include <filesystem>
#include <iostream>

#include "storage/status_macros.h"
#include "txn/store.h"

namespace {

namespace txn = repotxn::txn;

absl::Status Run(const std::string& directory) {
  txn::StoreOptions options;
  options.create_if_missing = true;
  REPOTXN_ASSIGN_OR_RETURN(const auto store, txn::Store::Open(directory, options));
  REPOTXN_ASSIGN_OR_RETURN(const auto app_path, txn::RepositoryPath::Parse("team/app"));
  REPOTXN_ASSIGN_OR_RETURN(const auto pool_path, txn::RepositoryPath::Parse("team/pool"));

  repotxn::RepositoryId app;
  repotxn::RepositoryId pool;
  const txn::CommitResult created = store->Run({}, [&](txn::Transaction& t) -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(app, t.CreateRepository(app_path, {}));
    REPOTXN_ASSIGN_OR_RETURN(pool, t.CreateRepository(pool_path, {}));
    return t.PutFile(app, "description", {.content = "Our application\n"});
  });
  REPOTXN_RETURN_IF_ERROR(created.status);  // If it is OK, all three changes are durable.

  REPOTXN_ASSIGN_OR_RETURN(const auto deletion, store->Begin({}));
  REPOTXN_ASSIGN_OR_RETURN(const auto link, store->Begin({}));
  REPOTXN_RETURN_IF_ERROR(deletion->DeleteRepository(pool));
  link->SetActor("ann", "example");
  REPOTXN_RETURN_IF_ERROR(link->LinkAlternate(app, pool));
  REPOTXN_RETURN_IF_ERROR(link->Commit().status);
  std::cout << deletion->Commit().status.message() << "\n";

  return store->Close();
}

}  // namespace

int main(int argc, char** argv) {
  if (argc != 2 || *argv[1] == '\0') {
    std::cerr << "usage: example_conflict NEW-STORE\n";
    return 2;
  }
  const absl::Status status = Run(std::filesystem::absolute(argv[1]));
  if (!status.ok()) std::cerr << status << "\n";
  return status.ok() ? 0 : 1;
}
