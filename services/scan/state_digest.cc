#include "services/scan/state_digest.h"

#include <algorithm>
#include <limits>
#include <memory>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "objects/format/git_path.h"
#include "refs/ref_error.h"
#include "storage/base/checksum.h"
#include "storage/status_macros.h"
#include "txn/format/inventory.h"
#include "txn/format/layout.h"
#include "txn/state/committed_state.h"
#include "wal/format/byte_order.h"
#include "wal/format/format_level.h"

namespace repotxn::txn {
namespace {

constexpr int kDigestRowsAtOnce = 1000;
// In their order: links, removed ones, keys, pools, paths, repositories. Every row that a log entry makes, but for outcomes.
constexpr absl::string_view kRowPrefixes[] = {"a/", "d/", "k/", "l/", "p/", "r/"};

std::string CatalogueId() { return std::string(RepositoryId::kBytes, '\0'); }

// Refs by their values, files by mode and content: that a ref and a file of one name are told apart is the name's business.
void Add(std::string name, absl::string_view value, std::vector<DigestedItem>* items) {
  items->emplace_back(std::move(name), storage::Sha256(value));
}

absl::Status AddRefs(RepositoryState* live, wal::Lsn at, std::vector<DigestedItem>* items) {
  REPOTXN_ASSIGN_OR_RETURN(const RefFormat format, live->RefFormatAt(at));
  // A node of the first release must compute the same digest for every repository that it can have.
  const bool is_new_format = wal::FormatLevelOf(format) > wal::kBaseFormatLevel;
  if (is_new_format) Add("refs", RefFormatName(format), items);
  const absl::StatusOr<refs::RefValue> head = live->ReadRef(refs::RefName::Head(), at);
  if (is_new_format && refs::RefFileDamageDetail(head.status())) {
    // Unlike an error, a difference names the repository and the node.
    Add("HEAD", head.status().message(), items);
    return absl::OkStatus();
  }
  REPOTXN_RETURN_IF_ERROR(head.status());
  Add("HEAD", head->ToString(), items);
  REPOTXN_ASSIGN_OR_RETURN(const std::vector<refs::NamedRef> refs, live->ListRefs("", at));
  for (const refs::NamedRef& ref : refs) Add(ref.name.text(), ref.value.ToString(), items);
  return absl::OkStatus();
}

// Of its mode, only the executable bit counts.
std::string DigestOfFile(const FileState& file) {
  std::string prefix;
  wal::Append32(IsExecutable(file.mode) ? 0755 : 0644, &prefix);
  storage::Sha256Stream digest;
  digest.Update(prefix);
  if (file.content != nullptr) digest.Update(*file.content);
  return digest.Finish();
}

absl::Status AddFiles(RepositoryState* live, wal::Lsn at, std::vector<DigestedItem>* items) {
  std::vector<std::string> left = {""};
  while (!left.empty()) {
    const std::string directory = std::move(left.back());
    left.pop_back();
    REPOTXN_ASSIGN_OR_RETURN(const std::vector<std::string> names, live->ListDirectory(directory, at));
    for (const std::string& name : names) {
      std::string path = directory.empty() ? name : absl::StrCat(directory, "/", name);
      REPOTXN_ASSIGN_OR_RETURN(const FileState file, live->ReadFile(path, at));
      if (file.kind == FileState::Kind::kDirectory) left.push_back(path);
      items->emplace_back(std::move(path), DigestOfFile(file));
    }
  }
  return absl::OkStatus();
}

// A pack is named by what is in it; its size tells one that was cut.
absl::Status AddPacks(const CommittedState& committed, const RepositoryState& live, wal::Lsn at,
                      std::vector<DigestedItem>* items) {
  // The digest is to show what this disk has.
  committed.packs().Relist(live.id());
  REPOTXN_ASSIGN_OR_RETURN(const auto names, committed.packs().NamesAt(live.id(), at, RemovedPacks::kIncluded));
  for (const std::string& name : names) {
    REPOTXN_ASSIGN_OR_RETURN(const storage::FileInfo info,
                             committed.file_system()->Stat(layout::PackFile(live.id(), name, objects::PathKind::kPack)));
    Add(objects::PackFilePath(name, objects::PathKind::kPack), absl::StrCat(info.size), items);
  }
  return absl::OkStatus();
}

}  // namespace

std::optional<std::string> FirstDifference(const std::vector<std::vector<DigestedItem>>& lists) {
  for (size_t i = 0;; ++i) {
    const auto ends = [i](const auto& list) { return i >= list.size(); };
    if (std::all_of(lists.begin(), lists.end(), ends)) return std::nullopt;
    const auto is_same = [&](const auto& list) { return !ends(list) && !ends(lists.front()) && list[i] == lists.front()[i]; };
    if (std::all_of(lists.begin(), lists.end(), is_same)) continue;
    std::optional<std::string> first;
    for (const auto& list : lists) {
      if (!ends(list) && (!first || list[i].first < *first)) first = list[i].first;
    }
    return first;
  }
}

absl::Status StateDigest::VisitRows(absl::string_view after, int limit, ItemVisitor visit) const {
  int left = limit;
  for (const absl::string_view prefix : kRowPrefixes) {
    if (prefix < after.substr(0, prefix.size())) continue;
    std::string last = absl::StartsWith(after, prefix) ? std::string(after) : "";
    while (left > 0) {
      const int wanted = std::min(left, kDigestRowsAtOnce);
      REPOTXN_ASSIGN_OR_RETURN(const std::vector<Row> rows, state_->rows()->Scan(prefix, last, at_, wanted));
      for (const Row& row : rows) REPOTXN_RETURN_IF_ERROR(visit(row.key, storage::Sha256(row.value)));
      left -= static_cast<int>(rows.size());
      if (rows.size() < static_cast<size_t>(wanted)) break;
      last = rows.back().key;
    }
  }
  return absl::OkStatus();
}

absl::StatusOr<std::vector<DigestedItem>> StateDigest::ItemsOf(const RepositoryId& id) const {
  std::vector<DigestedItem> items;
  REPOTXN_ASSIGN_OR_RETURN(const std::optional<RepositoryRow> row, state_->RowOf(id, at_));
  if (!row) return items;
  const std::shared_ptr<RepositoryState> live = state_->OpenState(id, *row);
  // The refs in memory can be right although the disk is not, and all nodes can have the same damage.
  REPOTXN_ASSIGN_OR_RETURN(const std::vector<FileDamage> damage, live->CompareWithInventory());
  for (const FileDamage& one : damage) items.emplace_back(one.file, kDamagedDigest);
  if (damage.empty()) {
    REPOTXN_RETURN_IF_ERROR(AddRefs(live.get(), at_, &items));
    REPOTXN_RETURN_IF_ERROR(AddFiles(live.get(), at_, &items));
    REPOTXN_RETURN_IF_ERROR(AddPacks(*state_, *live, at_, &items));
  }
  std::sort(items.begin(), items.end());
  return items;
}

absl::Status StateDigest::VisitItems(absl::string_view part, absl::string_view after, int limit, ItemVisitor visit) const {
  if (part == CatalogueId()) return VisitRows(after, limit, visit);
  REPOTXN_ASSIGN_OR_RETURN(const RepositoryId id, RepositoryId::FromBytes(part));
  REPOTXN_ASSIGN_OR_RETURN(const std::vector<DigestedItem> items, ItemsOf(id));
  for (const auto& [name, digest] : items) {
    if (name <= after && !after.empty()) continue;
    if (limit-- == 0) break;
    REPOTXN_RETURN_IF_ERROR(visit(name, digest));
  }
  return absl::OkStatus();
}

absl::StatusOr<std::string> StateDigest::DigestOf(absl::string_view part) const {
  storage::Sha256Stream all;
  bool is_damaged = false;
  REPOTXN_RETURN_IF_ERROR(VisitItems(part, "", std::numeric_limits<int>::max(), [&](absl::string_view name, absl::string_view digest) {
    is_damaged |= digest == kDamagedDigest;
    std::string size;
    wal::Append32(static_cast<uint32_t>(name.size()), &size);
    all.Update(size);
    all.Update(name);
    all.Update(digest);
    return absl::OkStatus();
  }));
  return is_damaged ? std::string(kDamagedDigest) : all.Finish();
}

absl::Status StateDigest::VisitParts(absl::string_view after, int limit, ItemVisitor visit) const {
  if (after.empty()) {
    REPOTXN_ASSIGN_OR_RETURN(const std::string digest, DigestOf(CatalogueId()));
    REPOTXN_RETURN_IF_ERROR(visit(CatalogueId(), digest));
  }
  const std::string last = after.empty() || after == CatalogueId() ? "" : absl::StrCat("r/", after);
  REPOTXN_ASSIGN_OR_RETURN(const std::vector<Row> rows, state_->rows()->Scan("r/", last, at_, limit));
  for (const Row& row : rows) {
    const absl::string_view id = absl::string_view(row.key).substr(2);
    REPOTXN_ASSIGN_OR_RETURN(const std::string digest, DigestOf(id));
    REPOTXN_RETURN_IF_ERROR(visit(id, digest));
  }
  return absl::OkStatus();
}

}  // namespace repotxn::txn
