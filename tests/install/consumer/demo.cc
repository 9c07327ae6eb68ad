// Creates one repository in the store at the given directory.
#include <repotxn/version.h>

#include <iostream>
#include <string_view>

#include "storage/clock.h"
#include "txn/store.h"

namespace txn = repotxn::txn;

static_assert(kIsApplicationClock);
static_assert(REPOTXN_VERSION >= 100);

int main(int argc, char** argv) {
  if (argc != 2) return 2;
  if (std::string_view(argv[1]) == "--version") {
    std::cout << REPOTXN_VERSION_STRING << "\n";
    return 0;
  }
  const auto store = txn::Store::Open(argv[1], {.create_if_missing = true});
  if (!store.ok()) {
    std::cerr << store.status() << "\n";
    return 1;
  }
  const txn::CommitResult result = (*store)->Run({}, [](txn::Transaction& t) -> absl::Status {
    const auto id = t.CreateRepository(*txn::RepositoryPath::Parse("team/demo"), {});
    if (!id.ok()) return id.status();
    return t.PutFile(*id, "description", {.content = "made by a transaction\n"});
  });
  std::cout << CommitOutcomeName(result.outcome) << " at LSN " << result.lsn.value() << "\n";
  if (!result.committed()) std::cerr << result.status << "\n";
  return (*store)->Close().ok() && result.committed() ? 0 : 1;
}
