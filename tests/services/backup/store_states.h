// Describes live and restored stores as text, so that tests of backups can compare them.
#ifndef REPOTXN_TESTS_SERVICES_BACKUP_STORE_STATES_H_
#define REPOTXN_TESTS_SERVICES_BACKUP_STORE_STATES_H_

#include <memory>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "gmock/gmock.h"
#include "storage/base/checksum.h"
#include "tests/txn/world.h"
#include "txn/backup.h"
#include "txn/ref_history.h"

namespace repotxn::txn::backup_test {

using storage::StorePath;
using testing::CrashSurvival;
using ::testing::IsEmpty;
using testing::MemoryFileSystem;
using testing::World;

// Everything that a reader can see of the store, except objects.
inline std::string StateOf(Store& store) {
  const auto txn = store.Begin({}).value();
  std::string text = absl::StrCat("lsn ", txn->snapshot_lsn().value(), "\n");
  const auto add_keys = [&](const KeySpace& space) {
    const auto keys = txn->ScanKeys(space, "", "", 1000).value();
    for (const auto& [key, value] : keys) {
      absl::StrAppend(&text, " key ", key, " ", storage::Xxh3(value), "\n");
    }
  };
  add_keys(KeySpace::OfStore());
  const auto live = store.ListRepositories("", "", 1000).value();
  for (const RepositoryInfo& info : live) {
    absl::StrAppend(&text, info.path, " ", info.id.ToHex(), "\n");
    const auto refs = txn->ListRefs(info.id, "").value();
    for (const auto& [name, value] : refs) {
      absl::StrAppend(&text, " ", name.text(), " ", value.ToString(), "\n");
    }
    for (const char* path : {"config", "extra", "extra/inner", "hooks/update"}) {
      const auto file = txn->ReadFile(info.id, path);
      if (!file.ok()) continue;
      absl::StrAppend(&text, " ", path, " ", file->mode, " ", storage::Xxh3(file->content), "\n");
    }
    add_keys(KeySpace::OfRepository(info.id));
    const RefLogPage log = store.ref_history()->Log(info.id, {.limit = 1000}).value();
    for (const RefLogEntry& entry : log.entries) {
      absl::StrAppend(&text, " log ", entry.lsn.value(), " ", entry.change.name.text(), "\n");
    }
  }
  const auto deleted = store.ListDeletedRepositories().value();
  for (const RepositoryInfo& info : deleted) absl::StrAppend(&text, "deleted ", info.path, "\n");
  return text;
}

inline std::string StateOfClosed(storage::FileSystem* fs) {
  testing::ScriptedClock clock;  // At the real time, the ref history would have expired.
  StoreOptions options = World::Options();
  options.create_if_missing = false;
  options.segment_bytes = 64 << 10;
  const auto store = Store::Open(Environment{fs, &clock}, options);
  if (!store.ok()) return store.status().ToString();
  return (*store)->recovery_report().was_clean ? StateOf(**store) : "not closed cleanly";
}

// The restored state, or the error.
inline std::string Restored(storage::FileSystem* directory, const RestoreOptions& options = {}) {
  MemoryFileSystem target;
  const auto report = RestoreBackup(directory, &target, options);
  if (report.ok()) return StateOfClosed(&target);
  EXPECT_THAT(target.List(StorePath()).value(), IsEmpty());
  return report.status().ToString();
}

inline std::vector<StorePath> FilesBelow(storage::FileSystem& fs, const StorePath& directory = {}) {
  std::vector<StorePath> files;
  for (const auto& entry : fs.List(directory).value_or(std::vector<storage::DirectoryEntry>())) {
    const StorePath path = directory / entry.name;
    const auto below = entry.kind == storage::FileKind::kDirectory ? FilesBelow(fs, path)
                                                                   : std::vector<StorePath>{path};
    files.insert(files.end(), below.begin(), below.end());
  }
  return files;
}

inline std::unique_ptr<MemoryFileSystem> CopyOf(const MemoryFileSystem& fs) {
  return fs.CrashClone({CrashSurvival::kEverything});
}

inline StoreOptions ArchivingOptions() {
  StoreOptions options = World::Options();
  options.segment_bytes = 64 << 10;
  options.loose_refs_max = 1;
  options.archive_directory = "/dev/null/archive";  // Tests give a file system in its place.
  return options;
}

}  // namespace repotxn::txn::backup_test

#endif  // REPOTXN_TESTS_SERVICES_BACKUP_STORE_STATES_H_
