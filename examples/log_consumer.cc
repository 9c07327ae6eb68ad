// Prints what has been committed to a store since the last run. The first run only subscribes.
//
//   example_log_consumer /absolute/path/of/store
#include <iostream>

#include "absl/strings/escaping.h"
#include "storage/status_macros.h"
#include "txn/store.h"

namespace {

namespace txn = repotxn::txn;

const char* Name(txn::ConsumedCatalogueChange::Kind kind) {
  using Kind = txn::ConsumedCatalogueChange::Kind;
  switch (kind) {
    case Kind::kGroupRemoved:
      return "group-removed";
    case Kind::kGroupCreated:
      return "group-created";
    case Kind::kCreated:
      return "created";
    case Kind::kAdopted:
      return "adopted";
    case Kind::kUndeleted:
      return "undeleted";
    case Kind::kMoved:
      return "moved";
    case Kind::kUnlinked:
      return "unlinked";
    case Kind::kLinked:
      return "linked";
    case Kind::kDeleted:
      return "deleted";
    case Kind::kPurged:
      return "purged";
    case Kind::kUnadopted:
      return "unadopted";
  }
  return "unknown";
}

absl::Status Print(const txn::ConsumedEntry& entry) {
  std::cout << "entry " << entry.lsn.value() << "\n";
  for (const txn::ConsumedCatalogueChange& change : entry.catalogue_changes) {
    std::cout << Name(change.kind) << " "
              << (change.path.empty() ? change.repository.ToHex() : change.path) << "\n";
  }
  for (const txn::ConsumedRefFormatChange& change : entry.ref_format_changes) {
    std::cout << "ref format " << RefFormatName(change.format) << "\n";
  }
  for (const txn::ConsumedRefChange& change : entry.ref_changes) {
    std::cout << "ref " << change.ref << " " << change.new_value.ToString() << "\n";
  }
  for (const txn::ConsumedFileChange& change : entry.file_changes) {
    std::cout << "file " << absl::CEscape(change.path);
    if (change.content) std::cout << " " << change.content->size() << " bytes";
    std::cout << (change.kind == txn::ConsumedFileChange::Kind::kRemoved ? " removed\n" : "\n");
  }
  for (const txn::ConsumedKeyChange& change : entry.key_changes) {
    std::cout << "key " << absl::CEscape(change.key)
              << (change.value ? "=" + absl::CEscape(*change.value) : " deleted") << "\n";
  }
  return std::cout.flush() ? absl::OkStatus() : absl::UnavailableError("cannot write the output");
}

absl::Status CatchUp(txn::Store& store) {
  absl::Status created = store.CreateConsumer("printer", {.large_files = true});
  if (!created.ok() && !absl::IsAlreadyExists(created)) return created;
  while (true) {
    // A server would wait here, on a thread of its own.
    REPOTXN_ASSIGN_OR_RETURN(const auto entries,
                             store.NextEntries("printer", {.wait = absl::ZeroDuration()}));
    if (entries.empty()) return absl::OkStatus();
    for (const txn::ConsumedEntry& entry : entries) REPOTXN_RETURN_IF_ERROR(Print(entry));
    // Acknowledge last: a crash then repeats entries instead of losing them.
    REPOTXN_RETURN_IF_ERROR(store.AcknowledgeEntries("printer", entries.back().lsn));
  }
}

absl::Status Run(const char* root) {
  REPOTXN_ASSIGN_OR_RETURN(const auto store, txn::Store::Open(root, {}));
  REPOTXN_RETURN_IF_ERROR(CatchUp(*store));
  return store->Close();
}

}  // namespace

int main(int argc, char** argv) {
  if (argc != 2) {
    std::cerr << "usage: " << argv[0] << " STORE\n";
    return 2;
  }
  const absl::Status status = Run(argv[1]);
  if (!status.ok()) std::cerr << status << "\n";
  return status.ok() ? 0 : 1;
}
