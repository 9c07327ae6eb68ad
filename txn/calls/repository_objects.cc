#include "txn/repository_objects.h"

#include <algorithm>
#include <memory>
#include <type_traits>
#include <utility>

#include "absl/functional/function_ref.h"
#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "objects/config/parsed_config.h"
#include "objects/format/input_errors.h"
#include "objects/read/ancestry.h"
#include "objects/read/commit_log.h"
#include "objects/read/revision.h"
#include "objects/write/checkout_rules.h"
#include "objects/write/object_batch.h"
#include "objects/write/tree_editor.h"
#include "refs/ref_reader.h"
#include "storage/status_macros.h"
#include "txn/calls/object_calls.h"
#include "txn/pack_deltas.h"
#include "txn/staging/active_transaction.h"
#include "txn/staging/delta_records.h"
#include "txn/staging/object_view.h"
#include "txn/staging/transaction_internal.h"
#include "txn/staging/visible_objects.h"
#include "txn/stored_objects.h"
#include "txn/written_objects.h"

namespace repotxn::txn {
namespace {

using objects::ObjectType;

absl::StatusOr<ObjectId> ResolveShortName(Transaction& txn, const RepositoryId& id,
                                          const std::string& name) {
  REPOTXN_ASSIGN_OR_RETURN(const auto ref, FindNamedRef(txn, id, name));
  if (ref) return ref->value.oid();
  if (refs::FindRefNameFault(name) && refs::FindRefNameFault("refs/heads/" + name))
    return objects::InvalidInput("revision", name, "a ref name or a full object id");
  return absl::NotFoundError(absl::StrCat("unknown revision ", objects::QuoteInput(name),
                                          ": expected an existing ref or a full object id"));
}

class TransactionObjects final : public StoredObjects {
 public:
  TransactionObjects(ActiveTransaction& txn, const StagedRepository& repository)
      : txn_(txn), id_(repository.id), format_(repository.format()) {}

  void set_watch(objects::ObjectBatch::Watch watch) { watch_ = std::move(watch); }

  ObjectFormat format() const override { return format_; }

  absl::StatusOr<ObjectId> Resolve(absl::string_view text) override {
    return WithView([&](ObjectView& view) -> absl::StatusOr<ObjectId> {
      REPOTXN_ASSIGN_OR_RETURN(const objects::Revision revision, objects::ParseRevision(text));
      if (const auto oid = ObjectId::FromHex(absl::AsciiStrToLower(revision.name), format_);
          oid.ok()) {
        REPOTXN_RETURN_IF_ERROR(view.Require(*oid).status());
        return objects::FollowRevision(view, *oid, revision);
      }
      REPOTXN_ASSIGN_OR_RETURN(const ObjectId tip,
                               ResolveShortName(txn_.handle(), id_, revision.name));
      REPOTXN_RETURN_IF_ERROR(objects::MustExist(view.Require(tip)).status());
      return objects::FollowRevision(view, tip, revision);
    });
  }

  absl::StatusOr<objects::ObjectInfo> Info(const ObjectId& oid) override {
    return WithView([&](ObjectView& view) { return view.Require(oid); });
  }

  absl::StatusOr<objects::ObjectContent> Read(const ObjectId& oid) override {
    return WithView([&](ObjectView& view) -> absl::StatusOr<objects::ObjectContent> {
      REPOTXN_RETURN_IF_ERROR(view.Require(oid).status());
      return view.Read(oid);
    });
  }

  absl::StatusOr<objects::Tag> ReadTag(const ObjectId& oid) override {
    return ParsePeeled(oid, ObjectType::kTag, objects::ParseTag);
  }

  absl::StatusOr<objects::Commit> ReadCommit(const ObjectId& oid) override {
    return ParsePeeled(oid, ObjectType::kCommit, objects::ParseCommit);
  }

  absl::StatusOr<std::vector<objects::TreeEntry>> ReadTree(const ObjectId& oid) override {
    REPOTXN_ASSIGN_OR_RETURN(const objects::TreeListing listing, ListTree(oid));
    return listing.Copy();
  }

  absl::StatusOr<objects::TreeListing> ListTree(const ObjectId& oid) override {
    const auto load = [&](ObjectView& view) -> absl::StatusOr<objects::CachedObject> {
      REPOTXN_ASSIGN_OR_RETURN(const ObjectId peeled, view.RequirePeeled(oid, ObjectType::kTree));
      return objects::MustExist(objects::ShareTree(view, peeled));
    };
    REPOTXN_ASSIGN_OR_RETURN(objects::CachedObject tree, WithView(load));
    const absl::string_view content = *tree.content;
    return objects::TreeListing::Of(content, format_, std::move(tree));
  }

  absl::StatusOr<std::vector<int64_t>> SizesOf(absl::Span<const ObjectId> oids) override {
    return WithView([&](ObjectView& view) -> absl::StatusOr<std::vector<int64_t>> {
      std::vector<int64_t> sizes;
      for (const ObjectId& oid : oids) {
        REPOTXN_ASSIGN_OR_RETURN(const objects::ObjectInfo info, view.Require(oid));
        sizes.push_back(info.size);
      }
      return sizes;
    });
  }

  absl::StatusOr<std::string> ReadBlob(const ObjectId& oid) override {
    return ReadPeeled(oid, ObjectType::kBlob);
  }

  absl::StatusOr<objects::TreeEntry> FindPath(const ObjectId& root,
                                              absl::string_view path) override {
    return WithView([&](ObjectView& view) -> absl::StatusOr<objects::TreeEntry> {
      REPOTXN_RETURN_IF_ERROR(view.Require(root).status());
      return objects::FindTreeEntry(view, root, path);
    });
  }

  absl::StatusOr<std::string> ReadPath(const ObjectId& root, absl::string_view path) override {
    return WithView([&](ObjectView& view) -> absl::StatusOr<std::string> {
      REPOTXN_RETURN_IF_ERROR(view.Require(root).status());
      REPOTXN_ASSIGN_OR_RETURN(const auto entry, objects::FindTreeEntry(view, root, path));
      const bool is_directory = entry.mode == objects::EntryMode::kDirectory;
      if (is_directory || entry.mode == objects::EntryMode::kSubmodule) {
        return absl::FailedPreconditionError(
            absl::StrCat("path ", objects::QuoteInput(path), " is a ",
                         is_directory ? "directory" : "submodule", ": expected a file"));
      }
      return objects::MustExist(objects::LoadContent(view, entry.oid, ObjectType::kBlob));
    });
  }

  absl::StatusOr<std::string> ReadPath(absl::string_view revision,
                                       absl::string_view path) override {
    REPOTXN_ASSIGN_OR_RETURN(const ObjectId root, Resolve(revision));
    return ReadPath(root, path);
  }

  absl::StatusOr<bool> IsAncestor(const ObjectId& ancestor, const ObjectId& descendant) override {
    return WithView([&](ObjectView& view) -> absl::StatusOr<bool> {
      REPOTXN_ASSIGN_OR_RETURN(const ObjectId older,
                               view.RequirePeeled(ancestor, ObjectType::kCommit));
      REPOTXN_ASSIGN_OR_RETURN(const ObjectId newer,
                               view.RequirePeeled(descendant, ObjectType::kCommit));
      return older == newer ? true : objects::Ancestry().IsReached(view, older, {newer});
    });
  }

  absl::StatusOr<std::vector<ObjectId>> Log(const ObjectId& tip,
                                            const objects::LogOptions& given) override {
    objects::LogOptions options = given;
    std::erase_if(options.exclude, [](const ObjectId& oid) { return oid.empty() || oid.IsZero(); });
    return WithView([&](ObjectView& view) -> absl::StatusOr<std::vector<ObjectId>> {
      REPOTXN_ASSIGN_OR_RETURN(const ObjectId commit, view.RequirePeeled(tip, ObjectType::kCommit));
      for (const ObjectId& oid : options.exclude)
        REPOTXN_RETURN_IF_ERROR(view.Require(oid).status());
      if (options.skip == 0) return objects::ListHistory(view, commit, options);
      REPOTXN_ASSIGN_OR_RETURN(const std::string shallow, ReadContentOrEmpty(txn_, id_, "shallow"));
      return objects::ListHistoryPage(view, commit, options,
                                      txn_.committed().packs().open_packs()->cache(),
                                      absl::StrCat(id_.bytes(), shallow));
    });
  }

  absl::StatusOr<objects::AheadBehind> CountAheadBehind(const ObjectId& tip, const ObjectId& base,
                                                        int64_t limit) override {
    return WithView([&](ObjectView& view) -> absl::StatusOr<objects::AheadBehind> {
      REPOTXN_ASSIGN_OR_RETURN(const ObjectId one, view.RequirePeeled(tip, ObjectType::kCommit));
      REPOTXN_ASSIGN_OR_RETURN(const ObjectId other, view.RequirePeeled(base, ObjectType::kCommit));
      return objects::Ancestry().CountAheadBehind(view, one, other, limit);
    });
  }

  absl::Status ReadWith(absl::FunctionRef<absl::Status(objects::ObjectSource&)> read) override {
    const auto body = [&](ObjectView& view) -> absl::StatusOr<bool> {
      REPOTXN_RETURN_IF_ERROR(read(view));
      return true;
    };
    return WithView(body).status();
  }

  void ForgetPools() override { kept_ = {}; }

  absl::StatusOr<bool> IsReached(const ObjectId& commit, absl::Span<const ObjectId> tips) override {
    return WithView([&](ObjectView& view) -> absl::StatusOr<bool> {
      const absl::StatusOr<objects::ObjectInfo> info = view.Require(commit);
      if (!absl::IsNotFound(info.status())) REPOTXN_RETURN_IF_ERROR(info.status());
      if (!info.ok() || info->type != ObjectType::kCommit) return false;
      return objects::Ancestry().IsReached(view, commit, tips);
    });
  }

  absl::StatusOr<ObjectId> Write(ObjectType type, absl::string_view content) override {
    has_whole_trees_ |= type == ObjectType::kTree;
    return WithBatch([&](objects::ObjectBatch& batch) -> absl::StatusOr<ObjectId> {
      REPOTXN_ASSIGN_OR_RETURN(const ObjectId oid, batch.Add(type, content));
      if (type == ObjectType::kCommit && has_whole_trees_) {
        REPOTXN_ASSIGN_OR_RETURN(const auto commit, objects::ParseCommit(content, format_));
        REPOTXN_RETURN_IF_ERROR(objects::CheckNewEntries(batch, commit));
      }
      return oid;
    });
  }

  absl::StatusOr<ObjectId> WriteBlob(absl::string_view content) override {
    return Write(ObjectType::kBlob, content);
  }

  absl::StatusOr<ObjectId> WriteTree(std::vector<objects::TreeEntry> entries) override {
    REPOTXN_ASSIGN_OR_RETURN(const std::string content,
                             objects::FormatTree(std::move(entries), format_));
    return Write(ObjectType::kTree, content);
  }

  absl::StatusOr<ObjectId> WriteCommit(const objects::Commit& commit) override {
    REPOTXN_ASSIGN_OR_RETURN(const std::string content, objects::FormatCommit(commit, format_));
    return Write(ObjectType::kCommit, content);
  }

  absl::StatusOr<ObjectId> WriteTag(const objects::Tag& tag) override {
    REPOTXN_ASSIGN_OR_RETURN(const std::string content, objects::FormatTag(tag, format_));
    return Write(ObjectType::kTag, content);
  }

  absl::StatusOr<ObjectId> EditTree(const ObjectId& base,
                                    absl::Span<const objects::TreeEdit> edits) override {
    for (const objects::TreeEdit& edit : edits)
      has_whole_trees_ |= edit.mode == objects::EntryMode::kDirectory || !edit.from.empty();
    return WithBatch([&](objects::ObjectBatch& batch) -> absl::StatusOr<ObjectId> {
      const ObjectId start = base.empty() ? objects::EmptyTree(format_) : base;
      REPOTXN_ASSIGN_OR_RETURN(const ObjectId tree,
                               objects::PeelTo(batch, start, ObjectType::kTree));
      return objects::ApplyTreeEdits(tree, edits, &batch);
    });
  }

  absl::StatusOr<std::shared_ptr<objects::ObjectLookup>> Lookup() override {
    return LookupFor(txn_.id());
  }

  absl::StatusOr<std::shared_ptr<objects::ObjectLookup>> LookupFor(
      const TransactionId& holder) override {
    const auto open = [&]() -> absl::StatusOr<std::shared_ptr<objects::ObjectLookup>> {
      REPOTXN_ASSIGN_OR_RETURN(const auto live, txn_.committed().StateOf(id_, txn_.snapshot_lsn()));
      REPOTXN_RETURN_IF_ERROR(live->CheckReadable());
      REPOTXN_RETURN_IF_ERROR(HoldPacksOf(txn_, {id_}, PackReader::kThisProcess));
      // It is used after this call.
      const auto held =
          std::make_shared<std::pair<FileHold, std::shared_ptr<objects::ObjectLookup>>>();
      REPOTXN_ASSIGN_OR_RETURN(held->first,
                               txn_.committed().Hold({id_}, {.strength = HoldStrength::kFiles}));
      held->first.BindTo(holder, HoldEnd::kAbort);
      REPOTXN_ASSIGN_OR_RETURN(held->second, live->Objects());
      return std::shared_ptr<objects::ObjectLookup>(held, held->second.get());
    };
    return txn_.Read(open, &id_);
  }

  absl::StatusOr<std::string> Version() override {
    const ActiveCall call(txn_);
    REPOTXN_RETURN_IF_ERROR(call.CheckOpen());
    REPOTXN_ASSIGN_OR_RETURN(const RepositoryInfo info, txn_.handle().Describe(id_));
    std::string version = absl::StrCat(info.version.value());
    REPOTXN_ASSIGN_OR_RETURN(const auto chain, txn_.ChainAtSnapshot(id_));
    for (const RepositoryId& id : chain) {
      REPOTXN_ASSIGN_OR_RETURN(const auto live, txn_.committed().StateOf(id, txn_.snapshot_lsn()));
      const wal::Lsn changed = std::max(live->changed_lsn(), live->objects_removed());
      if (changed > txn_.snapshot_lsn())
        return absl::AbortedError("the repository has changed since the snapshot");
      absl::StrAppend(&version, " ", id.ToHex(), "@", changed.value());
    }
    return version;
  }

 private:
  template <typename Body>
  std::invoke_result_t<Body, ObjectView&> WithView(Body body) {
    return txn::WithView(txn_, id_, body, &kept_);
  }

  absl::StatusOr<ObjectId> WithBatch(
      absl::FunctionRef<absl::StatusOr<ObjectId>(objects::ObjectBatch&)> body) {
    REPOTXN_RETURN_IF_ERROR(PrepareToWrite(txn_, id_));
    return WithView([&](ObjectView& view) -> absl::StatusOr<ObjectId> {
      objects::ObjectBatch batch(&view, watch_);
      REPOTXN_ASSIGN_OR_RETURN(const ObjectId oid, body(batch));
      StageBatch(txn_, id_, std::move(batch));
      return oid;
    });
  }

  absl::StatusOr<std::string> ReadPeeled(const ObjectId& oid, ObjectType type) {
    return WithView([&](ObjectView& view) -> absl::StatusOr<std::string> {
      REPOTXN_ASSIGN_OR_RETURN(const ObjectId peeled, view.RequirePeeled(oid, type));
      return objects::MustExist(objects::LoadContent(view, peeled, type));
    });
  }

  template <typename T>
  absl::StatusOr<T> ParsePeeled(const ObjectId& oid, ObjectType type,
                                absl::StatusOr<T> (*parse)(absl::string_view, ObjectFormat)) {
    const auto load = [&](ObjectView& view) -> absl::StatusOr<objects::SharedBytes> {
      REPOTXN_ASSIGN_OR_RETURN(const ObjectId peeled, view.RequirePeeled(oid, type));
      return objects::MustExist(objects::ShareContent(view, peeled, type));
    };
    REPOTXN_ASSIGN_OR_RETURN(const objects::SharedBytes content, WithView(load));
    return parse(*content, format_);
  }

  ActiveTransaction& txn_;
  const RepositoryId id_;
  const ObjectFormat format_;
  objects::ObjectBatch::Watch watch_;
  KeptView kept_;
  // EditTree() checks each path that it adds. Of a tree that was written or placed whole, only a
  // commit shows where its entries are and which of them are new.
  bool has_whole_trees_ = false;
};

}  // namespace

absl::StatusOr<std::optional<refs::NamedRef>> FindNamedRef(
    Transaction& transaction, const RepositoryId& id, const std::string& name,
    absl::Span<const std::string> hidden, absl::Span<const std::string> hidden_targets) {
  const auto read = [&](const refs::RefName& ref) { return transaction.ReadRef(id, ref); };
  std::optional<refs::NamedRef> found;
  for (const std::string& candidate : objects::RefsNamedBy(name)) {
    const auto ref = refs::RefName::Parse(candidate);
    if (!ref.ok() || objects::IsRefHidden(hidden, candidate)) continue;
    REPOTXN_ASSIGN_OR_RETURN(const refs::ResolvedRef resolved, refs::ResolveSymbolic(*ref, read));
    if (!resolved.value.is_object() || objects::IsRefHidden(hidden_targets, resolved.name.view()))
      continue;
    if (!found) found = {*ref, resolved.value};
    if (resolved.value.SameAs(found->value)) continue;
    return absl::InvalidArgumentError(absl::StrCat("ambiguous revision ", objects::QuoteInput(name),
                                                   ": expected ", found->name.text(), " or ",
                                                   candidate));
  }
  return found;
}

absl::StatusOr<RepositoryObjects*> Transaction::Objects(const RepositoryId& id) {
  return active_->ReadRepository(
      id, [&](StagedRepository* repository) -> absl::StatusOr<RepositoryObjects*> {
        if (repository->objects_handle == nullptr)
          repository->objects_handle = std::make_shared<TransactionObjects>(*active_, *repository);
        return repository->objects_handle.get();
      });
}

absl::StatusOr<StoredObjects*> StoredObjects::Of(Transaction& transaction, const RepositoryId& id) {
  REPOTXN_ASSIGN_OR_RETURN(RepositoryObjects * handle, transaction.Objects(id));
  return static_cast<TransactionObjects*>(handle);
}

absl::Status WatchWrittenObjects(Transaction& transaction, const RepositoryId& id,
                                 objects::ObjectBatch::Watch watch) {
  REPOTXN_ASSIGN_OR_RETURN(RepositoryObjects * handle, transaction.Objects(id));
  static_cast<TransactionObjects*>(handle)->set_watch(std::move(watch));
  return absl::OkStatus();
}

absl::StatusOr<std::vector<PackDeltas>> ListPackDeltas(Transaction& transaction,
                                                       const RepositoryId& id) {
  ActiveTransaction& txn = ActiveTransaction::Of(transaction);
  return txn.ReadRepository(id, [&](StagedRepository*) {
    return DeltasOfChain(txn.committed(), id, txn.snapshot_lsn());
  });
}

}  // namespace repotxn::txn
