// Whether a file may leave the disk, as a function of values. Thread-safe.
#ifndef REPOTXN_TXN_PACKS_HOLD_RULES_H_
#define REPOTXN_TXN_PACKS_HOLD_RULES_H_

#include <cstdint>
#include <map>
#include <optional>
#include <vector>

#include "absl/strings/string_view.h"
#include "absl/types/span.h"
#include "storage/id128.h"
#include "wal/lsn.h"

namespace repotxn::txn {

enum class HoldOwner : uint8_t {
  kSnapshot,  // Of a transaction or a short read. It also keeps old versions in memory.
  kTransaction,
  kReader,
  kPush,
  kHook,
  kUpkeep,
  kBackup,
  kNodeCopy,
  kProgram,  // Store::KeepFiles().
  kRecovery,
  kArchive,
  kConsumer,
};

// Within each of the two groups, a strength includes those before it.
enum class HoldStrength : uint8_t {
  // Of repositories.
  kObjects,  // A pack that was only merged into another may go.
  kFiles,    // They may be evicted, and then stay in the bucket.
  kOnDisk,
  // Of the log.
  kEntries,
  kLargeFiles,
  kPayload,
};

absl::string_view HoldOwnerName(HoldOwner owner);
absl::string_view HoldStrengthName(HoldStrength strength);

struct HoldTerms {
  HoldOwner owner = HoldOwner::kReader;
  HoldStrength strength = HoldStrength::kFiles;
  // The hold concerns what the entries after this one remove, or bring as payload.
  wal::Lsn since{};
  // Unset for the whole store.
  std::optional<RepositoryId> repository{};
};

struct FileRemoval {
  enum class Kind : uint8_t {
    kDeletion,  // Of a replaced pack, its copy in the bucket, or a deleted repository.
    kEviction,
    kPayload,
  };

  Kind kind = Kind::kDeletion;
  RepositoryId repository{};  // Not for payload.
  // The entry that removed the file, or to which the payload belongs.
  wal::Lsn lsn{};
  // For a deletion, the last entry by which the repository lost objects.
  wal::Lsn objects_removed = wal::Lsn::Max();
  // For payload, the weakest hold that needs any of its files.
  HoldStrength needed_by = HoldStrength::kPayload;
  // For a deletion, snapshots from this one on find all objects of the file elsewhere.
  wal::Lsn redundant_since = wal::Lsn::Max();
};

// Returns the oldest of `holds` that keeps the file, or nothing if it may go.
std::optional<HoldTerms> FindHolder(const FileRemoval& removal, absl::Span<const HoldTerms> holds);

// FindHolder() for the files of many repositories, each of which visits only the holds that concern
// it.
class HoldsByScope {
 public:
  explicit HoldsByScope(absl::Span<const HoldTerms> holds);
  bool Prevent(const FileRemoval& removal) const;

 private:
  std::map<std::optional<RepositoryId>, std::vector<HoldTerms>> holds_;
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_PACKS_HOLD_RULES_H_
