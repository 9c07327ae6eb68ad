#include "fuzz/scenario/store/object_readers.h"

#include "absl/strings/str_cat.h"
#include "fuzz/scenario/history.h"
#include "fuzz/scenario/run/scheduler.h"
#include "storage/status_macros.h"
#include "txn/git_operations.h"
#include "txn/repository_objects.h"

namespace repotxn::scenario {
namespace {

template <typename T, typename IsRight>
absl::StatusOr<std::string> Judged(const absl::StatusOr<T>& read, IsRight is_right) {
  if (absl::IsNotFound(read.status())) return "ok no";
  REPOTXN_RETURN_IF_ERROR(read.status());
  return is_right(*read) ? "ok yes" : "the wrong content";
}

absl::StatusOr<std::string> StreamedBlob(txn::Transaction& txn, const RepositoryId& id,
                                         const ObjectId& blob) {
  std::string content;
  REPOTXN_RETURN_IF_ERROR(txn::ReadBlobStream(txn, id, blob, [&](absl::string_view piece) {
    Scheduler::PassSink();
    absl::StrAppend(&content, piece);
    return absl::OkStatus();
  }));
  return content;
}

}  // namespace

absl::StatusOr<std::string> ReadSample(txn::Transaction& txn, const RepositoryId& id,
                                       const SampleObject& sample, const std::string& reader) {
  const bool is_tag = sample.name == "tag";
  if (is_tag && (reader == "blob" || reader == "stream")) return kSkipped;
  const SampleObject& commit = is_tag ? *FindSample(sample.parent) : sample;
  const ObjectId oid = *ObjectId::FromHex(sample.hex);
  const ObjectId blob = *ObjectId::FromBytes(commit.parts.front());
  const auto has_type = [&](const auto& object) {
    return object.type == (is_tag ? objects::ObjectType::kTag : objects::ObjectType::kCommit);
  };
  const auto is_content = [&](const std::string& content) { return content == commit.name; };
  const auto is_entry = [&](const objects::TreeEntry& entry) { return entry.oid == blob; };

  REPOTXN_ASSIGN_OR_RETURN(txn::RepositoryObjects* const git, txn.Objects(id));
  if (reader == "info")
    return Judged(git->Info(oid), [&](const auto& info) {
      return has_type(info) && info.size == std::ssize(sample.content);
    });
  if (reader == "raw")
    return Judged(git->Read(oid), [&](const auto& read) {
      return has_type(read) && read.content == sample.content;
    });
  if (reader == "id")
    return Judged(git->Resolve(sample.hex), [&](const auto& found) { return found == oid; });
  if (reader == "tree")
    return Judged(git->ReadTree(oid),
                  [&](const auto& tree) { return tree.size() == 1 && is_entry(tree[0]); });
  if (reader == "entry") return Judged(git->FindPath(oid, "f"), is_entry);
  if (reader == "path") return Judged(git->ReadPath(oid, "f"), is_content);
  if (reader == "blob") return Judged(git->ReadBlob(blob), is_content);
  if (reader == "stream") return Judged(StreamedBlob(txn, id, blob), is_content);
  if (reader == "ancestor") {
    const ObjectId ancestor =
        *ObjectId::FromHex(sample.parent.empty() ? sample.hex : FindSample(sample.parent)->hex);
    // A tag is the same commit as its target.
    if (!is_tag && ancestor != oid) {
      const absl::StatusOr<bool> reversed =
          git->IsAncestor(/*ancestor=*/oid, /*descendant=*/ancestor);
      if (!reversed.ok() || *reversed) return Judged(reversed, [](bool) { return false; });
    }
    return Judged(git->IsAncestor(ancestor, oid), [](bool is_ancestor) { return is_ancestor; });
  }
  if (is_tag)
    return Judged(git->ReadTag(oid),
                  [&](const auto& tag) { return tag.target.ToHex() == commit.hex; });
  return Judged(git->ReadCommit(oid), [&](const auto& read) {
    return read.message == sample.name + "\n" && read.tree.bytes() == sample.parts[1] &&
           (sample.parent.empty() ||
            (read.parents.size() == 1 && SampleName(read.parents[0].ToHex()) == sample.parent));
  });
}

}  // namespace repotxn::scenario
