#include "services/repair/peer_copies.h"

#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "services/repair/repair_source.h"
#include "services/scan/copy_stream.h"
#include "storage/base/check.h"
#include "storage/status_macros.h"
#include "wal/format/byte_order.h"
#include "wal/replicated/replica_rows.h"

namespace repotxn::txn {
namespace {

constexpr absl::Duration kScrubTransferTimeout = absl::Seconds(30);

}  // namespace

absl::StatusOr<DirectoryNames> AskForDirectories(wal::PeerLink* link, const wal::NodeName& node,
                                                 const RepositoryId& id) {
  DirectoryNames names;
  const auto add = [&names](absl::string_view name, absl::string_view) {
    names.emplace(name);
    return absl::OkStatus();
  };
  REPOTXN_RETURN_IF_ERROR(CallForStream(link, node, kScrubDirectoriesMethod, id.bytes(), "",
                                        CopyStreamReader::OfRows(add), kScrubDigestTimeout));
  return names;
}

absl::Status PeerCopies::Add(const wal::NodeName& node, wal::Lsn lsn,
                             absl::FunctionRef<absl::Status(const wal::LogPosition&)> check) {
  PeerListing listing;
  listing.node = node;
  auto reader = CopyStreamReader::OfRows([&](absl::string_view name, absl::string_view digest) {
    listing.files.emplace(name, digest);
    return state_->directory().Child(name).status();
  });
  std::string header(state_->id().bytes());
  wal::Append64(lsn.value(), &header);
  const wal::ByteSink feed = [&](absl::string_view bytes) { return reader.Feed(bytes); };
  REPOTXN_ASSIGN_OR_RETURN(const std::string answer, link_->Call(node, kScrubListMethod, header, {},
                                                                 feed, kScrubTransferTimeout));
  REPOTXN_RETURN_IF_ERROR(reader.Finish());
  if (!listing.files.contains(kRefsItem)) {
    return absl::DataLossError("invalid response: expected a digest of the refs");
  }
  listing.directories = AskForDirectories(link_, node, state_->id());
  listing.is_undamaged = absl::StartsWith(answer, "1");
  REPOTXN_ASSIGN_OR_RETURN(const wal::LogPosition theirs,
                           wal::DecodeReplicaPosition(absl::ClippedSubstr(answer, 1)));
  REPOTXN_RETURN_IF_ERROR(check(theirs));
  peers_.push_back(std::move(listing));
  return absl::OkStatus();
}

int64_t PeerCopies::CountWith(const std::string& name) const {
  return absl::c_count_if(peers_,
                          [&](const PeerListing& peer) { return peer.files.contains(name); });
}

absl::Status PeerCopies::Fetch(const PeerListing& peer, const std::string& name,
                               const storage::StorePath& to) {
  REPOTXN_DCHECK(peer.files.contains(name));
  REPOTXN_RETURN_IF_ERROR(storage::MakeDirectories(*fs_, to.Parent()));
  REPOTXN_RETURN_IF_ERROR(storage::RemoveTree(*fs_, to));
  REPOTXN_ASSIGN_OR_RETURN(const auto file, fs_->OpenForWrite(to, storage::OpenMode::kCreateNew));
  const wal::ByteSink append = [&](absl::string_view bytes) -> absl::Status {
    REPOTXN_RETURN_IF_ERROR(pacer_(0));
    return file->Append(bytes);
  };
  const std::string header = absl::StrCat(state_->id().bytes(), name);
  REPOTXN_ASSIGN_OR_RETURN(const std::string mode, link_->Call(peer.node, kScrubReadMethod, header,
                                                               {}, append, kScrubTransferTimeout));
  if (mode.size() != 4) return absl::DataLossError("invalid response: expected a file mode");
  REPOTXN_RETURN_IF_ERROR(fs_->SetPermissions(to, wal::Load32(mode, 0) & 0777));
  REPOTXN_RETURN_IF_ERROR(file->Sync());
  REPOTXN_RETURN_IF_ERROR(file->Close());
  REPOTXN_ASSIGN_OR_RETURN(const auto inventory, state_->Inventory());
  const InventoryItem* const item = inventory && IsPackItem(name) ? inventory->Find(name) : nullptr;
  if (item == nullptr && objects::IsObjectFile(name))
    return objects::VerifyObjectFile(*fs_, to, name, [&](int64_t) { return pacer_(0); });
  REPOTXN_ASSIGN_OR_RETURN(const std::string digest, Sha256OfFile(*fs_, to));
  if (item != nullptr) {
    if (digest == item->sha256()) return absl::OkStatus();
    return absl::DataLossError(absl::StrCat(name, " is damaged on node ", peer.node.text()));
  }
  return digest == peer.files.at(name) ? absl::OkStatus()
                                       : absl::AbortedError("file changed on the other node");
}

absl::Status PeerCopies::FetchFromAny(const std::string& name,
                                      const std::optional<std::string>& digest,
                                      const storage::StorePath& to) {
  absl::Status status = absl::UnavailableError(absl::StrCat("no reachable node has ", name));
  for (const PeerListing& peer : peers_) {
    const auto theirs = peer.files.find(name);
    if (theirs == peer.files.end() || (digest && theirs->second != *digest)) continue;
    status = Fetch(peer, name, to);
    if (status.ok()) break;
  }
  return status;
}

absl::StatusOr<std::string> PeerCopies::FetchRefs(const PeerListing& peer) {
  std::string content;
  const wal::ByteSink append = [&](absl::string_view bytes) {
    absl::StrAppend(&content, bytes);
    return pacer_(0);
  };
  REPOTXN_RETURN_IF_ERROR(link_
                              ->Call(peer.node, kScrubRefsMethod, state_->id().bytes(), {}, append,
                                     kScrubTransferTimeout)
                              .status());
  return content;
}

}  // namespace repotxn::txn
