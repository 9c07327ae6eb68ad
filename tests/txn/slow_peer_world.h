// A store with little memory for old versions, in which one repository is used slowly beside
// another.
#ifndef REPOTXN_TESTS_TXN_SLOW_PEER_WORLD_H_
#define REPOTXN_TESTS_TXN_SLOW_PEER_WORLD_H_

#include <memory>
#include <string>

#include "gmock/gmock.h"
#include "tests/txn/git_store.h"
#include "txn/repository_objects.h"

namespace repotxn::testing {

class SlowPeerWorld {
 protected:
  using Code = absl::StatusCode;

  SlowPeerWorld() {
    txn::StoreOptions options = GitStore::WithoutHistoryObjects();
    options.old_versions_bytes_max = 1 << 20;
    world_.Close();
    disk_ = storage::OpenPosixFileSystem(world_.git().path() + "/store").value();
    world_.OpenOn(disk_.get(), &clock_, options);
    own_ = world_.Create("own");
    other_ = world_.Create("other");
  }

  txn::Store& store() { return world_.store(); }
  ObjectId Write(const RepositoryId& id, const std::string& content) {
    ObjectId blob;
    EXPECT_OK(world_.Do([&](txn::Transaction& t) {
      blob = t.Objects(id).value()->WriteBlob(content).value();
      return t.UpdateRef(id, {.name = Ref("refs/tags/t"), .value = refs::RefValue::Object(blob)});
    }));
    return blob;
  }
  void Merge(const RepositoryId& id) {
    EXPECT_OK(world_.Do([&](auto& t) { return t.MergePacks(id, {.all = true}).status(); }));
  }
  void Prune(const RepositoryId& id) {
    const txn::RepackOptions all{.expire_before = absl::InfiniteFuture(),
                                 .history_since = absl::InfiniteFuture()};
    EXPECT_OK(world_.Do([&](auto& t) { return t.RepackObjects(id, all).status(); }));
  }
  // Each keeps 64 KiB for an older snapshot.
  void Overwrite(int times) {
    for (int i = 0; i < times; ++i) {
      const std::string value = absl::StrCat(i, std::string(64 << 10, 'v'));
      EXPECT_OK(world_.Do([&](auto& t) { return t.PutKey(txn::KeySpace::OfStore(), "k", value); }));
      EXPECT_OK(store().RunBackgroundWork());
    }
  }
  int PacksOf(const RepositoryId& id) {
    EXPECT_OK(store().RunBackgroundWork());
    world_.WritePacks();
    return std::stoi(
        world_.git().Line("find " + GitStore::Directory(id) + " -name '*.pack' | wc -l"));
  }

  ScriptedClock clock_;
  std::unique_ptr<storage::FileSystem> disk_;
  GitStore world_{ObjectFormat::kSha256};
  RepositoryId own_, other_;
  std::unique_ptr<txn::Transaction> t_;
};

}  // namespace repotxn::testing

#endif  // REPOTXN_TESTS_TXN_SLOW_PEER_WORLD_H_
