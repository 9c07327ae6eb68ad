// The readers of a scenario, which keep the files of some repositories on disk.
#ifndef REPOTXN_FUZZ_SCENARIO_STORE_READERS_H_
#define REPOTXN_FUZZ_SCENARIO_STORE_READERS_H_

#include <memory>
#include <set>
#include <string>
#include <vector>

#include "fuzz/scenario/bucket/pack_check.h"
#include "fuzz/scenario/run/disk.h"
#include "fuzz/scenario/run/recorder.h"
#include "txn/store.h"

namespace repotxn::scenario {

class Readers {
 public:
  // The arguments must outlive it.
  Readers(txn::Store* store, const Disk* disk, Recorder* recorder)
      : store_(*store), disk_(*disk), recorder_(*recorder) {}

  // Performs `hold`, `read-snapshot` or `pin`. `path` was that of the repository at `seen_at`.
  std::string Add(const Call& call, const std::string& path, wal::Lsn seen_at);
  // Performs `hold-all`, which keeps packs from deletion but not from eviction.
  std::string AddForAll(const Call& call);
  // The packs that each reader began with must still be there, and the objects of its refs. Another
  // process cannot read those that wait in memory.
  void CheckPacks(int line);
  // Each snapshot directory must still show what it did at first, with all its objects.
  void Drop(int line);
  // A purge on demand does not wait for readers.
  void NotePurge(const RepositoryId& id) { purged_.insert(id); }

  // The repositories that readers hold, and those that these may borrow from.
  const std::set<RepositoryId>& in_use() const { return in_use_; }
  bool holds_all() const { return holds_all_; }

 private:
  struct Reader {
    std::shared_ptr<const void> hold;
    const txn::SnapshotDirectory* directory = nullptr;
    RepositoryId id = {};
    Rows shown = {};
    Verb verb = Verb::kHoldAll;
    std::vector<NamedPacks> packs = {};
    std::set<RepositoryId> chain = {};
    std::set<std::string> tips = {};  // The samples that its refs name.
    absl::Duration begun = {};
  };

  absl::Status NoteInUse(const RepositoryId& id, std::set<RepositoryId>* chain);
  absl::Status NotePacks(Reader* reader);
  absl::Status NoteTips(Reader* reader);
  absl::Status CheckObjects(const Reader& reader);
  absl::Status CheckDirectory(const Reader& reader);

  txn::Store& store_;
  const Disk& disk_;
  Recorder& recorder_;
  std::vector<Reader> readers_;
  std::set<RepositoryId> in_use_, purged_;
  bool holds_all_ = false;
};

}  // namespace repotxn::scenario

#endif  // REPOTXN_FUZZ_SCENARIO_STORE_READERS_H_
