#include "objects/write/pack_limits.h"

#include <string>
#include <utility>

#include "absl/container/flat_hash_set.h"
#include "absl/strings/str_cat.h"
#include "objects/format/raw_commit.h"
#include "objects/read/tree_depth.h"
#include "storage/status_macros.h"

namespace repotxn::objects {
namespace {

absl::Status CheckDeltaChains(const PackTable& packs) {
  const std::vector<PackTable::Entry>& entries = packs.entries();
  std::vector<int> depths(entries.size());
  std::vector<size_t> chain;
  for (size_t first = 0; first < entries.size(); ++first) {
    size_t at = first;
    for (; entries[at].is_delta && depths[at] == 0; at = entries[at].base) chain.push_back(at);
    for (int depth = depths[at]; !chain.empty(); chain.pop_back()) depths[chain.back()] = ++depth;
    if (depths[first] >= kDeltaDepthMax) {
      return absl::InvalidArgumentError(
          absl::StrCat("the delta chain of object ", packs.IdOf(entries[first].object).ToHex(),
                       " is too long: expected at most ", kDeltaDepthMax - 1, " deltas"));
    }
  }
  return absl::OkStatus();
}

absl::StatusOr<std::string> ReadWithinLimit(PackTable& packs, ObjectLookup& lookup,
                                            const ObjectId& oid) {
  // The table caches delta bases, but does not read the largest objects.
  if (const auto packed = packs.Find(oid.bytes())) {
    const absl::StatusOr<PackTable::Content> content = packs.Read(*packed);
    if (content.ok()) return **content;
    if (absl::IsCancelled(content.status())) return content.status();
  }
  absl::StatusOr<ObjectContent> object = lookup.ReadAtMost(oid, kLinkingBytesMax);
  if (object.ok()) return std::move(object->content);
  if (!absl::IsOutOfRange(object.status())) return object.status();
  return absl::InvalidArgumentError(absl::StrCat(
      "object ", oid.ToHex(), " is too large: expected a commit, tree or tag of at most ",
      kLinkingBytesMax >> 20, " MiB"));
}

}  // namespace

absl::Status CheckPackLimits(PackTable& packs, ObjectLookup& lookup,
                             const std::vector<ObjectId>& loose) {
  REPOTXN_RETURN_IF_ERROR(CheckDeltaChains(packs));
  const auto read = [&](const ObjectId& oid) { return ReadWithinLimit(packs, lookup, oid); };
  const absl::flat_hash_set<ObjectId> loose_ids(loose.begin(), loose.end());
  std::vector<ObjectId> roots;
  std::vector<ObjectId> trees;
  ObjectId stored_parent;
  const auto note = [&](const ObjectId& oid, ObjectType type) -> absl::Status {
    if (type == ObjectType::kTree) trees.push_back(oid);
    if (type == ObjectType::kTree || type == ObjectType::kBlob) return absl::OkStatus();
    REPOTXN_ASSIGN_OR_RETURN(const std::string content, read(oid));
    const auto on_parent = [&](const ObjectId& parent) {
      if (stored_parent.empty() && !packs.Find(parent.bytes()) && !loose_ids.contains(parent))
        stored_parent = parent;
    };
    RawCommit commit;
    if (ParseRawCommit(content, packs.format(), &commit, on_parent).ok())
      roots.push_back(commit.tree);
    return absl::OkStatus();
  };
  for (uint32_t object = 0; object < packs.count(); ++object)
    REPOTXN_RETURN_IF_ERROR(note(packs.IdOf(object), packs.TypeOf(object)));
  for (const ObjectId& oid : loose) {
    REPOTXN_ASSIGN_OR_RETURN(const ObjectType type, lookup.Type(oid));
    REPOTXN_RETURN_IF_ERROR(note(oid, type));
  }
  return TreeDepthCheck(packs.format(), read).CheckAll(roots, trees, stored_parent);
}

}  // namespace repotxn::objects
