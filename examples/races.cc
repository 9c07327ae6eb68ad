// Five races between transactions: on a write target, a parent path, an alternates file and an
// object, and a packing of refs that conflicts with nothing. It prints how each one ends.
//
// usage: example_races NEW-STORE
#include <filesystem>
#include <functional>
#include <iostream>
#include <string>

#include "storage/status_macros.h"
#include "txn/store.h"

namespace {

namespace refs = repotxn::refs;
namespace txn = repotxn::txn;
using Body = std::function<absl::Status(txn::Transaction&)>;

// Stages `loser`, commits `winner` in the meantime, and prints the result of the loser's commit.
absl::Status Race(txn::Store& store, const Body& loser, const Body& winner) {
  REPOTXN_ASSIGN_OR_RETURN(const auto slow, store.Begin({}));
  REPOTXN_RETURN_IF_ERROR(loser(*slow));
  const txn::CommitResult won = store.Run({}, [&](txn::Transaction& t) {
    t.SetActor("ann", "example");
    return winner(t);
  });
  REPOTXN_RETURN_IF_ERROR(won.status);
  std::cout << slow->Commit().status.message() << "\n";
  return absl::OkStatus();
}

refs::RefUpdate Tag(const std::string& name, const repotxn::ObjectId& object) {
  return {.name = refs::RefName::Literal("refs/tags/" + name),
          .expected = std::nullopt,
          .value = refs::RefValue::Object(object)};
}

absl::Status Run(txn::Store& store) {
  REPOTXN_ASSIGN_OR_RETURN(const auto app_path, txn::RepositoryPath::Parse("team/app"));
  REPOTXN_ASSIGN_OR_RETURN(const auto fork_path, txn::RepositoryPath::Parse("team/fork"));
  repotxn::RepositoryId app;
  repotxn::RepositoryId fork;
  repotxn::ObjectId tagged;
  repotxn::ObjectId unreachable;
  const txn::CommitResult created = store.Run({}, [&](txn::Transaction& t) -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(app, t.CreateRepository(app_path, {}));
    REPOTXN_ASSIGN_OR_RETURN(auto* objects, t.Objects(app));
    REPOTXN_ASSIGN_OR_RETURN(tagged, objects->WriteBlob("tagged"));
    REPOTXN_ASSIGN_OR_RETURN(unreachable, objects->WriteBlob("unreachable"));
    REPOTXN_RETURN_IF_ERROR(t.UpdateRef(app, Tag("v1", tagged)));
    return t.PutFile(app, "custom/note", {.content = "one"});
  });
  REPOTXN_RETURN_IF_ERROR(created.status);
  const txn::CommitResult forked = store.Run({}, [&](txn::Transaction& t) -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(fork, t.ForkRepository(app, fork_path, {.network = false}));
    return absl::OkStatus();
  });
  REPOTXN_RETURN_IF_ERROR(forked.status);

  // A write target: the file is removed. Then a parent path: its directory is removed.
  const Body write = [&](auto& t) { return t.PutFile(app, "custom/note", {.content = "two"}); };
  const Body remove_file = [&](auto& t) { return t.RemoveFile(app, "custom/note"); };
  const Body remove_parent = [&](auto& t) { return t.RemoveDirectory(app, "custom"); };
  REPOTXN_RETURN_IF_ERROR(Race(store, write, remove_file));
  REPOTXN_RETURN_IF_ERROR(Race(store, write, remove_parent));

  // An alternates file: the fork tags a borrowed object, but stops borrowing.
  const Body tag_borrowed = [&](auto& t) { return t.UpdateRef(fork, Tag("v2", unreachable)); };
  const Body unlink = [&](auto& t) { return t.UnlinkAlternate(fork, app); };
  REPOTXN_RETURN_IF_ERROR(Race(store, tag_borrowed, unlink));

  // An object: a prune removes what the tag was going to keep.
  const Body tag = [&](auto& t) { return t.UpdateRef(app, Tag("v2", unreachable)); };
  const Body prune = [&](auto& t) {
    return t.RepackObjects(app, {.expire_before = absl::InfiniteFuture()}).status();
  };
  REPOTXN_RETURN_IF_ERROR(Race(store, tag, prune));

  // No conflict: a tag is deleted although it has moved into packed-refs meanwhile.
  REPOTXN_ASSIGN_OR_RETURN(const auto deletion, store.Begin({}));
  const auto none = repotxn::ObjectId::Zero(tagged.format());
  REPOTXN_RETURN_IF_ERROR(deletion->UpdateRef(app, Tag("v1", none)));
  const txn::HousekeepingRun pack_refs{.tasks = {txn::HousekeepingTask::kPackRefs}};
  REPOTXN_RETURN_IF_ERROR(store.RunHousekeeping(app_path, pack_refs).status());
  const txn::CommitResult deleted = deletion->Commit();
  std::cout << deleted.status << " at LSN " << deleted.lsn << "\n";

  return store.Close();
}

}  // namespace

int main(int argc, char** argv) {
  if (argc != 2 || *argv[1] == '\0') {
    std::cerr << "usage: example_races NEW-STORE\n";
    return 2;
  }
  txn::StoreOptions options;
  options.create_if_missing = true;
  // Without housekeeping in the background, each run prints the same LSNs.
  options.background_thread = false;
  const auto store = txn::Store::Open(std::filesystem::absolute(argv[1]), options);
  const absl::Status status = store.ok() ? Run(**store) : store.status();
  if (!status.ok()) std::cerr << status << "\n";
  return status.ok() ? 0 : 1;
}
