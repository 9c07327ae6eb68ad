#include "cluster/etcd/disk_name.h"

#include <algorithm>
#include <optional>
#include <string>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "cluster/etcd/etcd_options.h"
#include "storage/base/clean_text.h"
#include "storage/status_macros.h"
#include "txn/format/layout.h"
#include "txn/format/store_file.h"

namespace repotxn::cluster {
namespace {

constexpr absl::Duration kNamingTimeout = absl::Seconds(5);

absl::StatusOr<bool> IsFounded(wal::Sequencer* sequencer, const wal::ReplicaKeys& keys, const wal::NodeName& node) {
  wal::Proposal proposal;
  proposal.expectations = {{keys.record(), std::nullopt}};
  proposal.changes = {{keys.barrier(), node.text(), ""}};
  REPOTXN_ASSIGN_OR_RETURN(const wal::Decision decision, sequencer->Propose(proposal, kNamingTimeout));
  return !decision.is_applied;
}

storage::StorePath SavedNameFile() { return txn::layout::Metadata() / "NODE"; }

// None if the file is missing or damaged.
wal::NodeName ReadDiskName(storage::FileSystem& fs, const storage::StorePath& path) {
  const std::string content = storage::ReadFile(fs, path, wal::NodeName::kBytesMax + 1).value_or("");
  if (!absl::EndsWith(content, "\n")) return {};
  return wal::NodeName::Parse(absl::StripSuffix(content, "\n")).value_or(wal::NodeName());
}

}  // namespace

absl::StatusOr<wal::NodeName> NameOfDisk(storage::FileSystem* file_system, wal::Sequencer* sequencer,
                                         const wal::ReplicaKeys& keys, const wal::NodeName& node, storage::Random* random) {
  const storage::StorePath path = txn::layout::NodeFile();
  const wal::NodeName saved = ReadDiskName(*file_system, SavedNameFile());
  if (saved.plain() == node && ReadDiskName(*file_system, path).plain() != node) {
    REPOTXN_RETURN_IF_ERROR(storage::WriteFileSynced(*file_system, path, absl::StrCat(saved.text(), "\n")));
    REPOTXN_RETURN_IF_ERROR(file_system->SyncDirectory(storage::StorePath()));
  }
  const absl::StatusOr<std::string> content = storage::ReadFile(*file_system, path, wal::NodeName::kBytesMax + 1);
  if (!content.ok() && !absl::IsNotFound(content.status())) return content.status();
  const auto known = wal::NodeName::Parse(absl::StripSuffix(content.value_or(""), "\n"));
  if (known.ok() && absl::EndsWith(*content, "\n")) {
    if (known->plain() == node) return *known;
    return absl::FailedPreconditionError(absl::StrCat("this directory belongs to node ", known->plain().text(),
                                                      ": a new node needs an empty directory"));
  }
  // A store without the file is the one that the others are to copy. Who cannot be read any more is somebody else from now on.
  REPOTXN_ASSIGN_OR_RETURN(const bool has_store, storage::Exists(*file_system, txn::layout::StoreFile()));
  // If the saved name cannot be read either, this may be a later disk of the node, which must not pass for its first.
  REPOTXN_ASSIGN_OR_RETURN(const bool had_name, storage::Exists(*file_system, SavedNameFile()));
  bool is_other_disk = content.ok() || (had_name && saved.IsNone());
  if (!is_other_disk && !has_store) {
    REPOTXN_ASSIGN_OR_RETURN(is_other_disk, IsFounded(sequencer, keys, node));
  }
  const wal::NodeName name = is_other_disk ? node.WithDisk(static_cast<uint32_t>(storage::NextUint64(*random))) : node;
  REPOTXN_RETURN_IF_ERROR(storage::WriteFileSynced(*file_system, path, absl::StrCat(name.text(), "\n")));
  REPOTXN_RETURN_IF_ERROR(file_system->SyncDirectory(storage::StorePath()));
  return name;
}

bool ReplacesLostDisk(storage::FileSystem* file_system, wal::Sequencer* sequencer, const wal::ReplicaKeys& keys,
                      const wal::NodeName& name) {
  if (name == name.plain() || ReadDiskName(*file_system, SavedNameFile()) == name) return false;
  const auto rows = sequencer->Read({keys.record(), "", 0}, kNamingTimeout);
  if (!rows.ok() || rows->empty()) return true;
  const absl::StatusOr<wal::ReplicaRecord> record = wal::DecodeRecord(rows->front().value);
  return !record.ok() || std::ranges::any_of(record->replicas, [&](const wal::NodeName& member) {
    return member != name && member.plain() == name.plain();
  });
}

absl::Status SaveDiskName(storage::FileSystem* file_system, const wal::NodeName& name) {
  if (ReadDiskName(*file_system, SavedNameFile()) == name) return absl::OkStatus();
  return storage::WriteFile(*file_system, SavedNameFile(), absl::StrCat(name.text(), "\n"));
}

absl::Status CheckDiskIsOfStore(storage::FileSystem* file_system, const StoreId& store) {
  bool names_other = false;
  for (const storage::StorePath& path : {txn::layout::StoreFile(), txn::layout::Metadata() / "STORE"}) {
    const auto ids = txn::ParseStoreFile(storage::ReadFile(*file_system, path).value_or(""));
    if (ids.ok() && ids->first == store) return absl::OkStatus();
    names_other = names_other || ids.ok();
  }
  if (names_other) {
    return absl::FailedPreconditionError(
        "the store id in this directory does not match the cluster's; to form a cluster from this "
        "store, set \"store\" in every node's cluster file to the id line of its file STORE, as `cluster init "
        "NEW-DIRECTORY --store-id ID` does");
  }
  REPOTXN_ASSIGN_OR_RETURN(const bool is_node, storage::Exists(*file_system, txn::layout::NodeFile()));
  const auto repositories = file_system->List(txn::layout::RepositoryDirectories());
  if (is_node || absl::IsNotFound(repositories.status())) return absl::OkStatus();
  if (!repositories.ok() || repositories->empty()) return repositories.status();
  return absl::FailedPreconditionError("this directory has repositories but no readable STORE or NODE; a new node needs an empty one");
}

absl::Status BindDiskToEtcdPrefix(storage::FileSystem* file_system, const std::string& prefix) {
  const storage::StorePath path = txn::layout::EtcdPrefixFile();
  const absl::StatusOr<std::string> content = storage::ReadFile(*file_system, path);
  if (!content.ok() && !absl::IsNotFound(content.status())) return content.status();
  const absl::string_view recorded = content.ok() ? absl::StripAsciiWhitespace(*content) : kDefaultEtcdPrefix;
  if (recorded == prefix) return absl::OkStatus();
  REPOTXN_ASSIGN_OR_RETURN(const bool is_node, storage::Exists(*file_system, txn::layout::NodeFile()));
  if (is_node || !ReadDiskName(*file_system, SavedNameFile()).IsNone()) {
    return absl::FailedPreconditionError(storage::CleanLine(
        absl::StrCat("this directory belongs to a cluster with the etcd prefix ", recorded, ", but the cluster file has ", prefix,
                     "; correct the file, or empty the directory if the node has never joined its cluster")));
  }
  REPOTXN_RETURN_IF_ERROR(storage::WriteFileSynced(*file_system, path, absl::StrCat(prefix, "\n")));
  return file_system->SyncDirectory(storage::StorePath());
}

}  // namespace repotxn::cluster
